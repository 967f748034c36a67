/* raft/config_file: etcd's files as people save them give the same node, or a message with line and cause. */
#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>
#include <cmocka.h>

#include "daemon/config.h"
#include "tests/unit/temp_dir.h"

struct fixture {
    char dir[64], path[128], text[1024];
    struct config c;
};

static int set_up(void **state)
{
    struct fixture *f = calloc(1, sizeof(*f));

    assert_non_null(f);
    temp_dir(f->dir, sizeof(f->dir), "quorumfs-config");
    snprintf(f->path, sizeof(f->path), "%s/conf", f->dir);
    *state = f;
    return 0;
}

static int tear_down(void **state)
{
    struct fixture *f = *state;

    unlink(f->path);
    rmdir(f->dir);
    free(f);
    return 0;
}

static int parse_bytes(struct fixture *f, const void *data, size_t len)
{
    char *argv[] = {"--config-file", f->path};
    FILE *file = fopen(f->path, "we");

    assert_non_null(file);
    assert_int_equal(fwrite(data, 1, len, file), len);
    assert_int_equal(fclose(file), 0);
    f->text[0] = '\0';
    return config_parse(2, argv, &f->c, f->text, sizeof(f->text));
}

static int parse(struct fixture *f, const char *content)
{
    return parse_bytes(f, content, strlen(content));
}

static const char whole[] = "# a member\n"
                            "name: infra0\n"
                            "data-dir: /d\n"
                            "heartbeat-interval: 200\n"
                            "election-timeout: 2000\n"
                            "listen-client-urls: http://10.0.1.10:2379,http://127.0.0.1:2379\n"
                            "advertise-client-urls: http://10.0.1.10:2379\n"
                            "cors:\n"
                            "peer-transport-security:\n"
                            "  cert-file: /c\n"
                            "  key-file: /k\n"
                            "  trusted-ca-file: /a\n"
                            "  client-cert-auth: true\n"
                            "  allowed-cn: [m]\n"
                            "cipher-suites: [\n"
                            "  TLS_A,\n"
                            "  TLS_B\n"
                            "]\n"
                            "watch-progress-notify-interval: 5000000000\n"
                            "mount: [/m, '/n,ro']\n"
                            "quota-backend-bytes: \"8589934592\"\n";

static void check_whole(struct fixture *f)
{
    assert_string_equal(f->c.name, "infra0");
    assert_string_equal(f->c.data_dir, "/d");
    assert_int_equal(f->c.heartbeat_ms, 200);
    assert_int_equal(f->c.election_ms, 2000);
    assert_int_equal(f->c.listen_client.count, 2);
    assert_string_equal(f->c.peer_tls.cert_file, "/c");
    assert_string_equal(f->c.peer_tls.ca_file, "/a");
    assert_string_equal(f->c.peer_tls.allowed_cn, "m");
    assert_true(f->c.peer_tls.client_cert_auth);
    assert_null(f->c.client_tls.cert_file);
    assert_string_equal(f->c.client_tls.cipher_suites, "TLS_A,TLS_B");
    assert_int_equal(f->c.n_sidecar_words, 1);
    assert_string_equal(f->c.sidecar_words[0], "--watch-progress-notify-interval=5000000000ns");
    assert_int_equal(f->c.n_mounts, 2);
    assert_string_equal(f->c.mounts[1].options, "ro");
    assert_true(f->c.quota_bytes == 8589934592);
}

static void etcds_keys_and_ours_make_a_node(void **state)
{
    struct fixture *f = *state;
    struct config node;

    assert_int_equal(parse(f, whole), 0);
    check_whole(f);
    assert_int_equal(config_parse_words((int)f->c.n_words, f->c.words, &node, f->text, sizeof(f->text)), 0);
    config_fini(&f->c);
    f->c = node; /* the node's process sees the same */
    check_whole(f);
    config_fini(&f->c);
}

/* The characters of ASCII as UTF-16. */
static size_t widen(const char *text, bool big, bool mark, uint8_t *out)
{
    size_t n = 0;

    if (mark) {
        out[n++] = big ? 0xfe : 0xff;
        out[n++] = big ? 0xff : 0xfe;
    }
    for (; *text != '\0'; text++) {
        out[n + !big] = 0;
        out[n + big] = (uint8_t)*text;
        n += 2;
    }
    return n;
}

static void as_other_systems_save_it_it_is_the_same(void **state)
{
    struct fixture *f = *state;
    uint8_t bytes[4 * sizeof(whole)];
    size_t n = 0;

    for (int i = 0; i < 4; i++) {
        n = widen(whole, i & 1, i & 2, bytes);
        assert_int_equal(parse_bytes(f, bytes, n), 0);
        check_whole(f);
        config_fini(&f->c);
    }
    memcpy(bytes, "\xef\xbb\xbf", 3);
    n = 3;
    for (const char *s = whole; *s != '\0'; s++) {
        if (*s == '\n')
            bytes[n++] = '\r';
        bytes[n++] = (uint8_t)*s;
    }
    assert_int_equal(parse_bytes(f, bytes, n), 0);
    check_whole(f);
    config_fini(&f->c);
}

static void json_and_other_spellings_are_the_same(void **state)
{
    struct fixture *f = *state;

    assert_int_equal(parse(f, "{\n\t\"name\": \"infra0\",\n\t\"Data-Dir\": \"\\/d\", \"ELECTION_TIMEOUT\": \"2000\",\n"
                              "\t\"peer-transport-security\": {\"auto-tls\": true}\n}"), 0);
    assert_string_equal(f->c.name, "infra0");
    assert_string_equal(f->c.data_dir, "/d");
    assert_int_equal(f->c.election_ms, 2000);
    assert_true(f->c.peer_tls.auto_tls);
    config_fini(&f->c);
    assert_int_equal(parse(f, "name: \xc2\xa0infra0\xc2\xa0\nno-sidecar: Yes\ninitial-cluster: ''\n"), 0);
    assert_string_equal(f->c.name, "infra0");
    assert_false(f->c.sidecar);
    config_fini(&f->c);
    assert_int_equal(parse(f, "# nothing\n"), 0);
    assert_string_equal(f->c.name, "default");
    config_fini(&f->c);
}

static void wrong_ones_are_named_with_their_line(void **state)
{
    struct fixture *f = *state;
    static const struct {
        const char *content, *says;
    } cases[] = {
        {"name: a\ndatadir: /d\n", "conf:2: unknown setting datadir: did you mean data-dir?"},
        {"peer-transport-security:\n  cert-fil: /d\n", "conf:2: unknown setting cert-fil: did you mean peer-cert-file?"},
        {"name: a\n\nelection-timeout: soon\n", "conf:3: --election-timeout: 'soon'"},
        {"name: a\nelection-timeout: 1.5\n", "conf:2: --election-timeout: '1.5'"},
        {"name: a\nName: b\n", "conf:2: duplicate setting Name: already set in line 1"},
        {"client-transport-security:\n  only-friends: true\n", "conf:2: unknown setting only-friends in client-transport-security"},
        {"client-transport-security:\n  name: a\n", "conf:2: unknown setting name in client-transport-security"},
        {"client-transport-security:\n  peer-auto-tls: true\n", "conf:2: unknown setting peer-auto-tls in client-"},
        {"x: &x {only-friends: }\npeer-transport-security: {<<: *x}\n", "conf:1: unknown setting only-friends in peer-"},
        {"client-transport-securty:\n  allowed-cn: [a]\n", "conf:1: unknown setting client-transport-securty: did you mean client-t"},
        {"client-transport-security:\nallowed-cn: [a]\n", "conf:2: allowed-cn must be indented below"},
        {"ClientTLSInfo: {CRLFile: /l}\n", "conf:1: ClientTLSInfo is not supported"},
        {"peer-transport-security:\n  allowed-cn: ['']\n", "conf:2: peer-cert-allowed-cn: the list contains an empty name"},
        {"peer-trusted-ca-file: /a\npeer-cert-allowed-cn: a,,b\n", "conf:2: --peer-cert-allowed-cn: 'a,,b' contains a name that is empty"},
        {"peer-transport-security:\n  allowed-cn: [a]\n  allowed-cn: []\n", "conf:3: duplicate setting allowed-cn: already set in line 2"},
        {"peer-transport-security: {allowed-cn: [a]}\npeer-transport-security: {}\n", "conf:2: duplicate setting peer-transport-security"},
        {"host-whitelist: a\n<<: {host-whitelist: '*'}\n", "conf:2: duplicate setting host-whitelist: already set in line 1; put <<"},
        {"name: a\n---\nhost-whitelist: a\n", "conf:3: host-whitelist is behind ---"},
        {"client-transport-security:\n  allowed-cn: [a]\n", "conf:2: --client-cert-allowed-cn needs --trusted-ca-file"},
        {"discovery-config:\n  client:\n    endpoints: [http://h:1]\n", "conf:3: --discovery-endpoints: discovery services are not"},
        {"<<: *a\n", "conf:1: the alias *a has no anchor"},
        {"&a {<<: *a}\n", "conf:1: the alias *a is inside its own anchor"},
        {"<<: a\n", "conf:1: << needs a section"},
        {"name: !!binary '*'\n", "conf:1: the value with the tag !!binary is not base64"},
        {"a: &a {<<: [{}, {}, {}]}\nb: &b {<<: [*a, *a, *a, *a, *a, *a]}\nc: &c {<<: [*b, *b, *b, *b, *b, *b]}\n"
         "d: &d {<<: [*c, *c, *c, *c, *c, *c]}\n<<: [*d, *d, *d, *d, *d, *d]\n", "too many settings or merges"},
        {"name: a\n\tdata-dir: /d\n", "conf:2: the line is indented by a tab"},
        {"name: a\ndata-dir: /d\xe9t\xe9\n", "conf:2: invalid character"},
        {"name: \xe2\x80\x9cinfra0\xe2\x80\x9d\n", "conf:1: name: "},
        {"name:\xc2\xa0"
         "a\ndata-dir: /d\n", "conf:1: no-break space (U+00A0) after the colon"},
        {"# a:\xc2\xa0"
         "b\nname: a\ndata-dir:\xe2\x80\x8b/d", "conf:3: invisible character (U+200B) after the colon"},
        {"name:\xe3\x80\x80"
         "a\n", "conf:1: invisible character (U+3000)"},
        {"peer-transport-security:\n  cert-file:\xc2\xa0/c\n", "conf:2: no-break space (U+00A0)"},
        {"# a:\xc2\xa0"
         "b\n- name\n", "conf:2: expected lines of the form"},
        {"name: 'a:\xc2\xa0"
         "b'\nx: y: z\n", "conf:2: mapping values"},
        {"name: [a\n", "conf:"},
        {"- name\n", "conf:1: expected lines of the form"},
        {"name: {a: b}\n", "conf:1: name: expected a value"},
        {"peer-transport-security: yes\n", "conf:1: peer-transport-security: expected a section"},
        {"version: true\n", "conf:1: version can be set only on the command line"},
        {"discovery: https://discovery.example/x\n", "conf:1: --discovery: discovery services are not supported"},
        {"client-transport-security:\n  client-cert-auth: true\n", "conf:2: --client-cert-auth needs --trusted-ca-file"},
    };

    for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++)
        if (parse(f, cases[i].content) != -EINVAL || strstr(f->text, cases[i].says) == NULL)
            fail_msg("'%s': '%s'", cases[i].content, f->text);
}

static bool notes(const struct config *c, const char *text)
{
    for (size_t i = 0; i < c->n_notes; i++)
        if (strstr(c->notes[i].text, text) != NULL)
            return true;
    return false;
}

static void what_a_file_leaves_without_effect_is_named(void **state)
{
    struct fixture *f = *state;
    char *argv[] = {"--name", "a", "--config-file", f->path, "--version=false"};

    setenv("ETCD_DATA_DIR", "/e", 1);
    assert_int_equal(parse(f, "data-dir: /d\nx-note: mine\nlisten-client-urls: http://10.0.0.1:2379\n"), 0);
    assert_true(notes(&f->c, "conf:2: ignoring unknown setting x-note"));
    assert_true(notes(&f->c, "not advertise-client-urls")); /* as etcd takes it */
    config_fini(&f->c);
    assert_int_equal(config_parse(5, argv, &f->c, f->text, sizeof(f->text)), 0);
    assert_string_equal(f->c.name, "default");
    assert_string_equal(f->c.data_dir, "/d");
    assert_true(notes(&f->c, "--name is ignored"));
    assert_true(notes(&f->c, "ETCD_DATA_DIR is ignored"));
    config_fini(&f->c);
    unsetenv("ETCD_DATA_DIR");
    setenv("ETCD_CONFIG_FILE", f->path, 1);
    assert_int_equal(config_parse(0, argv, &f->c, f->text, sizeof(f->text)), 0);
    assert_string_equal(f->c.data_dir, "/d");
    config_fini(&f->c);
    setenv("ETCD_CONFIG_FILE", "/nowhere", 1);
    assert_int_equal(config_parse(0, argv, &f->c, f->text, sizeof(f->text)), -EINVAL);
    assert_string_equal(f->text, "/nowhere: No such file or directory");
    unsetenv("ETCD_CONFIG_FILE");
}

static void a_restriction_is_obeyed_or_refused(void **state)
{
    struct fixture *f = *state;
    char *argv[] = {"--config-file", f->path, "--client-cert-auth"};

    assert_int_equal(parse(f, "trusted-ca-file: /a\n"), 0);
    config_fini(&f->c);
    assert_int_equal(config_parse(3, argv, &f->c, f->text, sizeof(f->text)), -EINVAL);
    assert_non_null(strstr(f->text, "--client-cert-auth would be ignored"));
    setenv("ETCD_HOST_WHITELIST", "a", 1);
    assert_int_equal(parse(f, "name: a\n"), -EINVAL);
    assert_non_null(strstr(f->text, "ETCD_HOST_WHITELIST would be ignored"));
    assert_int_equal(parse(f, "host-whitelist: a\n"), 0);
    config_fini(&f->c);
    unsetenv("ETCD_HOST_WHITELIST");
    setenv("ETCD_PEER_CERT_ALLOWED_CNS", "a", 1);
    assert_int_equal(config_parse(0, argv, &f->c, f->text, sizeof(f->text)), -EINVAL);
    assert_non_null(strstr(f->text, "did you mean ETCD_PEER_CERT_ALLOWED_CN?"));
    unsetenv("ETCD_PEER_CERT_ALLOWED_CNS");

    assert_int_equal(parse(f, "client-transport-security: {trusted-ca-file: /a, allowed-cn: [a]}\n"), 0);
    assert_int_equal(config_tls_check(&f->c, f->text, sizeof(f->text)), -EINVAL);
    assert_non_null(strstr(f->text, "--client-cert-allowed-cn cannot be enforced"));
    config_fini(&f->c);
    assert_int_equal(parse(f, "listen-client-urls: https://h:1,http://h:2\n"
                              "client-transport-security: {auto-tls: true, trusted-ca-file: /a, allowed-cn: [a]}\n"), 0);
    assert_true(notes(&f->c, "http://h:2 has no TLS") && !notes(&f->c, "https://h:1 has"));
    config_fini(&f->c);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(etcds_keys_and_ours_make_a_node, set_up, tear_down),
        cmocka_unit_test_setup_teardown(as_other_systems_save_it_it_is_the_same, set_up, tear_down),
        cmocka_unit_test_setup_teardown(json_and_other_spellings_are_the_same, set_up, tear_down),
        cmocka_unit_test_setup_teardown(wrong_ones_are_named_with_their_line, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_restriction_is_obeyed_or_refused, set_up, tear_down),
        cmocka_unit_test_setup_teardown(what_a_file_leaves_without_effect_is_named, set_up, tear_down),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
