/* tls/: handshakes good and refused, each bad file with its text, files that change, floods, and each failing call.
 * wrap: SSL_new BIO_new SSL_CTX_new SSL_CTX_use_certificate SSL_CTX_use_PrivateKey X509_STORE_add_cert BIO_meth_new SSL_write_ex */
#include <errno.h>
#include <fcntl.h>
#include <malloc.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>
#include <cmocka.h>

#include "tests/unit/certs.h"
#include "tests/unit/temp_dir.h"
#include "tls/impl.h"

/* ---- faults: the n-th wrapped call of a run fails ---- */

static int fault_at, fault_count; /* 0: none */

static bool fault(void)
{
    return fault_at != 0 && ++fault_count == fault_at;
}

SSL *__real_SSL_new(SSL_CTX *ctx);
BIO *__real_BIO_new(const BIO_METHOD *m);
SSL_CTX *__real_SSL_CTX_new(const SSL_METHOD *m);
int __real_SSL_CTX_use_certificate(SSL_CTX *ctx, X509 *x);
int __real_SSL_CTX_use_PrivateKey(SSL_CTX *ctx, EVP_PKEY *key);
int __real_X509_STORE_add_cert(X509_STORE *s, X509 *x);
BIO_METHOD *__real_BIO_meth_new(int type, const char *name);
int __real_SSL_write_ex(SSL *ssl, const void *data, size_t len, size_t *ret);
SSL *__wrap_SSL_new(SSL_CTX *ctx);
BIO *__wrap_BIO_new(const BIO_METHOD *m);
SSL_CTX *__wrap_SSL_CTX_new(const SSL_METHOD *m);
int __wrap_SSL_CTX_use_certificate(SSL_CTX *ctx, X509 *x);
int __wrap_SSL_CTX_use_PrivateKey(SSL_CTX *ctx, EVP_PKEY *key);
int __wrap_X509_STORE_add_cert(X509_STORE *s, X509 *x);
BIO_METHOD *__wrap_BIO_meth_new(int type, const char *name);
int __wrap_SSL_write_ex(SSL *ssl, const void *data, size_t len, size_t *ret);

SSL *__wrap_SSL_new(SSL_CTX *ctx)
{
    return fault() ? NULL : __real_SSL_new(ctx);
}

BIO *__wrap_BIO_new(const BIO_METHOD *m)
{
    return fault() ? NULL : __real_BIO_new(m);
}

SSL_CTX *__wrap_SSL_CTX_new(const SSL_METHOD *m)
{
    return fault() ? NULL : __real_SSL_CTX_new(m);
}

int __wrap_SSL_CTX_use_certificate(SSL_CTX *ctx, X509 *x)
{
    return fault() ? 0 : __real_SSL_CTX_use_certificate(ctx, x);
}

int __wrap_SSL_CTX_use_PrivateKey(SSL_CTX *ctx, EVP_PKEY *key)
{
    return fault() ? 0 : __real_SSL_CTX_use_PrivateKey(ctx, key);
}

int __wrap_X509_STORE_add_cert(X509_STORE *s, X509 *x)
{
    return fault() ? 0 : __real_X509_STORE_add_cert(s, x);
}

BIO_METHOD *__wrap_BIO_meth_new(int type, const char *name)
{
    return fault() ? NULL : __real_BIO_meth_new(type, name);
}

int __wrap_SSL_write_ex(SSL *ssl, const void *data, size_t len, size_t *ret)
{
    return fault() ? 0 : __real_SSL_write_ex(ssl, data, len, ret);
}

/* ---- a directory with an authority and what it has signed ---- */

struct place {
    char dir[100];
    struct cert ca, other_ca, server, client;
    char ca_file[160], other_file[160], cert[160], key[160], client_cert[160], client_key[160], path[160];
    char told[1024];
    int told_count;
    enum tls_report told_last;
};

static const char *in_place(struct place *p, const char *name)
{
    snprintf(p->path, sizeof(p->path), "%s/%s", p->dir, name);
    return p->path;
}

static void on_report(void *ctx, enum tls_report what, const char *text)
{
    struct place *p = ctx;

    p->told_count++;
    p->told_last = what;
    snprintf(p->told, sizeof(p->told), "%s", text);
}

static void place_open(struct place *p)
{
    memset(p, 0, sizeof(*p));
    temp_dir(p->dir, sizeof(p->dir), "tls");
    p->ca = cert_make(NULL, (struct cert_spec){.cn = "authority", .is_ca = true});
    p->other_ca = cert_make(NULL, (struct cert_spec){.cn = "another authority", .is_ca = true});
    p->server = cert_make(&p->ca, (struct cert_spec){.cn = "server", .names = "DNS:localhost,DNS:*.example.org,IP:127.0.0.1,IP:::1"});
    p->client = cert_make(&p->ca, (struct cert_spec){.cn = "client", .names = "DNS:client.example.org"});
    strcpy(p->ca_file, in_place(p, "ca.pem"));
    strcpy(p->other_file, in_place(p, "other.pem"));
    strcpy(p->cert, in_place(p, "cert.pem"));
    strcpy(p->key, in_place(p, "key.pem"));
    strcpy(p->client_cert, in_place(p, "client.pem"));
    strcpy(p->client_key, in_place(p, "client-key.pem"));
    cert_write(&p->ca, p->ca_file);
    cert_write(&p->other_ca, p->other_file);
    cert_write(&p->server, p->cert);
    cert_write_key(&p->server, p->key);
    cert_write(&p->client, p->client_cert);
    cert_write_key(&p->client, p->client_key);
}

static void place_close(struct place *p)
{
    char command[160];

    cert_free(&p->ca);
    cert_free(&p->other_ca);
    cert_free(&p->server);
    cert_free(&p->client);
    snprintf(command, sizeof(command), "rm -rf '%s'", p->dir);
    assert_int_equal(system(command), 0);
}

static struct tls_options server_options(struct place *p)
{
    return (struct tls_options){.cert_file = p->cert, .key_file = p->key, .report = on_report, .ctx = p};
}

static struct tls_options client_options(struct place *p)
{
    return (struct tls_options){.ca_file = p->ca_file};
}

static struct tls_context *open_context(struct tls_options o)
{
    struct tls_context *c = NULL;
    char text[TLS_TEXT_MAX_BYTES] = "";

    if (tls_context_open(&o, &c, text, sizeof(text)) < 0)
        fail_msg("%s", text);
    return c;
}

/* ---- two ends and the wires between them ---- */

struct pair {
    struct tls_context *server_context, *client_context;
    struct tls_conn *server, *client;
    struct bytes to_server, to_client, server_plain, client_plain;
    int server_rc, client_rc;
};

static void pair_open(struct pair *w, struct tls_options server, struct tls_options client, const char *host)
{
    memset(w, 0, sizeof(*w));
    w->server_context = open_context(server);
    w->client_context = open_context(client);
    assert_int_equal(tls_conn_new(w->server_context, TLS_SERVER, NULL, &w->server), 0);
    assert_int_equal(tls_conn_new(w->client_context, TLS_CLIENT, host, &w->client), 0);
    assert_int_equal(tls_conn_start(w->server, &w->to_client), 0);
    assert_int_equal(tls_conn_start(w->client, &w->to_server), 0);
}

static void pair_close(struct pair *w)
{
    tls_conn_free(w->server);
    tls_conn_free(w->client);
    tls_context_close(w->server_context);
    tls_context_close(w->client_context);
    bytes_fini(&w->to_server);
    bytes_fini(&w->to_client);
    bytes_fini(&w->server_plain);
    bytes_fini(&w->client_plain);
}

/* Carries what is on a wire to its end, in pieces of at most step bytes. */
static int carry(struct tls_conn *t, struct bytes *wire, struct bytes *plain, struct bytes *back, size_t step)
{
    int rc = 0;

    for (size_t at = 0; rc == 0 && at < wire->len;) {
        size_t n = wire->len - at < step ? wire->len - at : step;

        rc = tls_conn_feed(t, slice_make(wire->data + at, n), plain, back);
        at += n;
    }
    bytes_reset(wire);
    return rc;
}

static void turn(struct pair *w, size_t step)
{
    while (w->to_server.len + w->to_client.len != 0) {
        if (w->to_server.len != 0 && w->server_rc == 0)
            w->server_rc = carry(w->server, &w->to_server, &w->server_plain, &w->to_client, step);
        bytes_reset(&w->to_server);
        if (w->to_client.len != 0 && w->client_rc == 0)
            w->client_rc = carry(w->client, &w->to_client, &w->client_plain, &w->to_server, step);
        bytes_reset(&w->to_client);
    }
}

static void expect_why(const struct tls_conn *t, const char *part)
{
    if (strstr(tls_conn_why(t), part) == NULL)
        fail_msg("'%s' does not say '%s'", tls_conn_why(t), part);
}

static void bytes_pass_both_ways_however_they_are_cut(void **state)
{
    struct place p;
    struct pair w;
    unsigned seed = getenv("SEED") != NULL ? (unsigned)atoi(getenv("SEED")) : (unsigned)time(NULL);
    static uint8_t data[200000];

    print_message("seed %u\n", seed);
    srand(seed);
    place_open(&p);
    for (size_t i = 0; i < sizeof(data); i++)
        data[i] = (uint8_t)rand();
    for (size_t step = 1; step < 70000; step = step * 3 + 1) {
        size_t n = (size_t)rand() % sizeof(data), half = n / 2;

        pair_open(&w, server_options(&p), client_options(&p), step % 2 ? "localhost" : "127.0.0.1");
        turn(&w, step);
        assert_true(tls_conn_established(w.server) && tls_conn_established(w.client));
        assert_int_equal(tls_conn_send(w.client, slice_make(data, half), &w.to_server), 0);
        assert_int_equal(tls_conn_send(w.client, slice_make(data + half, n - half), &w.to_server), 0);
        assert_int_equal(tls_conn_send(w.server, slice_make(data, n), &w.to_client), 0);
        turn(&w, step);
        assert_int_equal(w.server_plain.len, n);
        assert_int_equal(w.client_plain.len, n);
        assert_true(n == 0 || memcmp(w.server_plain.data, data, n) == 0);
        assert_true(n == 0 || memcmp(w.client_plain.data, data, n) == 0);
        tls_conn_end(w.client, &w.to_server);
        turn(&w, step);
        assert_int_equal(w.server_rc, -ECONNRESET);
        assert_int_equal(tls_conn_send(w.server, slice_from_str("still heard"), &w.to_client), 0);
        turn(&w, step);
        assert_int_equal(w.client_plain.len, n + 11);
        pair_close(&w);
    }
    place_close(&p);
}

static void a_changed_byte_ends_the_connection(void **state)
{
    struct place p;
    struct pair w;

    place_open(&p);
    pair_open(&w, server_options(&p), client_options(&p), "localhost");
    turn(&w, 65536);
    tls_conn_send(w.client, slice_from_str("put"), &w.to_server);
    w.to_server.data[w.to_server.len - 1] ^= 1;
    turn(&w, 65536);
    assert_int_equal(w.server_rc, -EPROTO);
    assert_int_equal(w.server_plain.len, 0);
    assert_int_equal(w.client_rc, -EPROTO);
    expect_why(w.client, "the other side closed the connection: bad record mac");
    assert_int_equal(tls_conn_feed(w.server, slice_from_str("x"), &w.server_plain, &w.to_client), -EPROTO);
    assert_int_equal(tls_conn_send(w.server, slice_from_str("x"), &w.to_client), -EPROTO);
    pair_close(&w);
    place_close(&p);
}

static void what_is_no_tls_is_called_so(void **state)
{
    static const struct {
        const char *bytes, *why;
    } cases[] = {{"GET /health HTTP/1.1\r\nHost: x\r\n\r\n", "the other side uses plain HTTP"},
                 {"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n", "the other side does not use TLS"},
                 {"QFSP\x01\x02\x03\x04\x05\x06\x07\x08", "the other side does not use TLS"}};
    struct place p;
    struct tls_context *c;

    place_open(&p);
    c = open_context(server_options(&p));
    for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
        struct bytes plain, out;
        struct tls_conn *t;

        bytes_init(&plain);
        bytes_init(&out);
        assert_int_equal(tls_conn_new(c, TLS_SERVER, NULL, &t), 0);
        assert_int_equal(tls_conn_feed(t, slice_from_str(cases[i].bytes), &plain, &out), -EPROTO);
        expect_why(t, cases[i].why);
        assert_int_equal(plain.len, 0);
        tls_conn_free(t);
        bytes_fini(&plain);
        bytes_fini(&out);
    }
    tls_context_close(c);
    place_close(&p);
}

/* ---- who is let in ---- */

struct refusal {
    const char *name, *server_why, *client_why; /* a why that is NULL: that side accepts */
    struct cert_spec server, client; /* cn NULL: the usual one; for client none at all */
    bool server_wants, wrong_ca, wrong_client_ca, other_signs_client, no_client_ca, has_two;
    const char *host, *allowed_hostname, *allowed_cn;
};

static const struct refusal refusals[] = {
    {.name = "good"},
    {.name = "address", .host = "127.0.0.1"},
    {.name = "address of IPv6", .host = "::1"},
    {.name = "wildcard", .host = "a.example.org"},
    {.name = "wildcard of one label", .host = "a.b.example.org", .client_why = "hostname mismatch"},
    {.name = "another host", .host = "elsewhere", .client_why = "hostname mismatch"},
    {.name = "another address", .host = "127.0.0.2", .client_why = "IP address mismatch"},
    {.name = "a common name is no host name", .server = {.cn = "localhost", .names = "DNS:x"}, .client_why = "hostname mismatch"},
    {.name = "wrong authority", .wrong_ca = true, .client_why = "unable to get local issuer certificate", .server_why = "unknown CA"},
    {.name = "expired", .server = {"server", "DNS:localhost", NULL, -7200, -3600, false}, .client_why = "has expired",
     .server_why = "certificate expired"},
    {.name = "not yet", .server = {"server", "DNS:localhost", NULL, 3600, 7200, false}, .client_why = "not yet valid"},
    {.name = "for clients only", .server = {.cn = "server", .names = "DNS:localhost", .usage = "clientAuth"},
     .client_why = "unsuitable certificate purpose"},
    {.name = "mutual", .server_wants = true, .client = {.cn = "client"}},
    {.name = "mutual, one for servers and one for clients", .server_wants = true, .client = {.cn = "client", .usage = "clientAuth"},
     .has_two = true},
    {.name = "mutual, none shown", .server_wants = true, .server_why = "the other side sent no certificate", .client_why = "certificate required"},
    {.name = "mutual, of another authority", .server_wants = true, .client = {.cn = "client"}, .other_signs_client = true,
     .server_why = "certificate verification failed: unable to get local issuer certificate (client)", .client_why = "unknown CA"},
    {.name = "mutual, expired", .server_wants = true, .client = {"client", NULL, NULL, -7200, -3600, false},
     .server_why = "certificate verification failed: certificate has expired (client)", .client_why = "certificate expired"},
    {.name = "mutual, for servers only", .server_wants = true, .client = {.cn = "client", .usage = "serverAuth"},
     .server_why = "unsuitable certificate purpose", .client_why = ""},
    {.name = "allowed host", .server_wants = true, .client = {.cn = "client", .names = "DNS:one.example.org"}, .allowed_hostname = "one.example.org"},
    {.name = "host not allowed", .server_wants = true, .client = {.cn = "client", .names = "DNS:two.example.org"},
     .allowed_hostname = "one.example.org", .server_why = "not valid for the allowed host name one.example.org", .client_why = ""},
    {.name = "allowed name", .server_wants = true, .client = {.cn = "root"}, .allowed_cn = "root"},
    {.name = "last of a list", .server_wants = true, .client = {.cn = "b"}, .allowed_cn = "a,b"},
    {.name = "host of a list", .server_wants = true, .client = {.cn = "c", .names = "DNS:b"}, .allowed_hostname = "a,b,c"},
    {.name = "name with a comma", .server_wants = true, .client = {.cn = "Doe, J"}, .allowed_cn = "a,Doe\\, J"},
    {.name = "half a name", .server_wants = true, .client = {.cn = "Doe"}, .allowed_cn = "a,Doe\\, J",
     .server_why = "not the allowed name", .client_why = ""},
    {.name = "the list as a name", .server_wants = true, .client = {.cn = "a,b"}, .allowed_cn = "a,b",
     .server_why = "not the allowed name", .client_why = ""},
    {.name = "name not allowed", .server_wants = true, .client = {.cn = "toor"}, .allowed_cn = "root",
     .server_why = "the common name of the certificate is not the allowed name root", .client_why = ""},
};

static void judge_one(struct place *p, const struct refusal *r)
{
    struct tls_options server = server_options(p), client = client_options(p);
    struct cert own = {NULL}, shown = {NULL};
    struct pair w;

    print_message("  %s\n", r->name);
    if (r->server.cn != NULL) {
        own = cert_make(&p->ca, r->server);
        cert_write(&own, p->cert);
        cert_write_key(&own, p->key);
    } else {
        cert_write(&p->server, p->cert);
        cert_write_key(&p->server, p->key);
    }
    if (r->client.cn != NULL) {
        shown = cert_make(r->other_signs_client ? &p->other_ca : &p->ca, r->client);
        cert_write(&shown, p->client_cert);
        cert_write_key(&shown, p->client_key);
        *(r->has_two ? &client.client_cert_file : &client.cert_file) = p->client_cert;
        *(r->has_two ? &client.client_key_file : &client.key_file) = p->client_key;
    }
    if (r->has_two) {
        client.cert_file = p->cert;
        client.key_file = p->key;
    }
    if (r->server_wants)
        server.ca_file = p->ca_file;
    server.client_cert_auth = r->server_wants;
    server.allowed_hostname = r->allowed_hostname;
    server.allowed_cn = r->allowed_cn;
    if (r->wrong_ca)
        client.ca_file = p->other_file;
    pair_open(&w, server, client, r->host != NULL ? r->host : "localhost");
    turn(&w, 65536);
    if (r->server_why != NULL)
        expect_why(w.server, r->server_why);
    if (r->client_why != NULL)
        expect_why(w.client, r->client_why);
    assert_int_equal(w.server_rc, r->server_why != NULL || r->client_why != NULL ? -EPROTO : 0);
    assert_int_equal(w.client_rc, r->server_why != NULL || r->client_why != NULL ? -EPROTO : 0);
    if (w.server_rc == 0) {
        char name[64];

        assert_true(tls_conn_established(w.server) && tls_conn_established(w.client));
        assert_int_equal(tls_conn_has_cert(w.server), r->server_wants);
        assert_true(tls_conn_has_cert(w.client));
        assert_true(tls_conn_cert_is_for(w.client, "localhost") && !tls_conn_cert_is_for(w.client, "remotehost"));
        assert_int_equal(tls_conn_common_name(w.server, name, sizeof(name)), r->server_wants);
        assert_true(!r->server_wants || strcmp(name, r->client.cn) == 0);
    }
    pair_close(&w);
    cert_free(&own);
    cert_free(&shown);
}

static void certificates_are_judged_and_the_reason_is_said(void **state)
{
    struct place p;

    place_open(&p);
    for (size_t i = 0; i < sizeof(refusals) / sizeof(refusals[0]); i++)
        judge_one(&p, &refusals[i]);
    place_close(&p);
}

static void alpn_chooses_h2(void **state)
{
    struct place p;
    struct pair w;
    struct tls_options server, client;

    place_open(&p);
    server = server_options(&p);
    client = client_options(&p);
    pair_open(&w, server, client, "localhost");
    turn(&w, 65536);
    assert_false(tls_conn_http2(w.server));
    pair_close(&w);
    server.http2 = client.http2 = true;
    pair_open(&w, server, client, "localhost");
    turn(&w, 65536);
    assert_true(tls_conn_http2(w.server) && tls_conn_http2(w.client));
    pair_close(&w);
    place_close(&p);
}

/* ---- files ---- */

static void write_text(const char *path, const char *text, size_t len)
{
    FILE *f = cert_open(path);

    assert_int_equal(fwrite(text, 1, len, f), len);
    fclose(f);
}

static void expect_refused(struct tls_options o, int error, const char *file, const char *part)
{
    struct tls_context *c = NULL;
    char text[TLS_TEXT_MAX_BYTES] = "";

    assert_int_equal(tls_context_open(&o, &c, text, sizeof(text)), error);
    assert_null(c);
    if (strstr(text, part) == NULL || (file != NULL && strstr(text, file) == NULL))
        fail_msg("'%s' does not say '%s' of %s", text, part, file != NULL ? file : "nothing");
}

static void each_bad_file_has_its_text(void **state)
{
    static char large[TLS_FILE_MAX_BYTES + 1];
    struct place p;
    struct tls_options o;
    FILE *f;

    place_open(&p);
    o = server_options(&p);
    o.ca_file = p.ca_file;
    o.key_file = NULL;
    expect_refused(o, -EINVAL, NULL, "only the certificate is set");
    o.cert_file = NULL;
    o.key_file = p.key;
    expect_refused(o, -EINVAL, NULL, "only the key");
    o = server_options(&p);
    o.client_cert_auth = true;
    expect_refused(o, -EINVAL, NULL, "requires a trusted CA file");
    o.client_cert_auth = false;
    for (int which = 0; which < 3; which++) {
        const char *bad = in_place(&p, "bad");

        o.cert_file = which == 0 ? bad : p.cert;
        o.key_file = which == 1 ? bad : p.key;
        o.ca_file = which == 2 ? bad : p.ca_file;
        remove(bad);
        expect_refused(o, -ENOENT, bad, "No such file");
        mkdir(bad, 0700);
        expect_refused(o, -EINVAL, bad, "not a regular file");
        rmdir(bad);
        mkfifo(bad, 0600); /* must not be waited for */
        expect_refused(o, -EINVAL, bad, "not a regular file");
        write_text(bad, "", 0);
        expect_refused(o, -EINVAL, bad, which == 1 ? "no private key" : "no certificate");
        write_text(bad, "-----BEGIN NOTHING-----\nAA==\n-----END NOTHING-----\n", 51);
        expect_refused(o, -EINVAL, bad, which == 1 ? "no private key" : "no certificate");
        write_text(bad, large, sizeof(large));
        expect_refused(o, -EINVAL, bad, "larger than");
        remove(bad);
        if (which == 1)
            cert_write(&p.server, bad);
        else
            cert_write_key(&p.server, bad);
        expect_refused(o, -EINVAL, bad, which == 1 ? "no private key" : "no certificate");
        if (which != 1) {
            cert_write(&p.server, bad);
            f = fopen(bad, "a");
            fputs("-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n", f);
            fclose(f);
            expect_refused(o, -EINVAL, bad, "certificate 2 is damaged");
        }
    }
    if (geteuid() == 0) { /* as a node that root has started: the directory is root's */
        assert_int_equal(seteuid(65534), 0);
        expect_refused(server_options(&p), -EACCES, NULL, "Permission denied for user ID 65534");
        assert_int_equal(seteuid(0), 0);
    }
    o = server_options(&p);
    o.key_file = p.client_key;
    expect_refused(o, -EINVAL, p.client_key, "does not match the certificate");
    f = cert_open(p.key);
    assert_int_equal(PEM_write_PKCS8PrivateKey(f, p.server.key, EVP_aes_128_cbc(), "secret", 6, NULL, NULL), 1);
    fclose(f);
    o.key_file = p.key;
    expect_refused(o, -EINVAL, p.key, "encrypted with a passphrase");
    place_close(&p);
}

static void a_chain_is_sent_as_a_whole(void **state)
{
    struct place p;
    struct pair w;
    struct cert middle, leaf;
    FILE *f;

    place_open(&p);
    middle = cert_make(&p.ca, (struct cert_spec){.cn = "middle", .is_ca = true});
    leaf = cert_make(&middle, (struct cert_spec){.cn = "leaf", .names = "DNS:localhost"});
    f = cert_open(p.cert);
    PEM_write_X509(f, leaf.x);
    PEM_write_X509(f, middle.x);
    fclose(f);
    cert_write_key(&leaf, p.key);
    pair_open(&w, server_options(&p), client_options(&p), "localhost");
    turn(&w, 65536);
    assert_int_equal(w.client_rc, 0);
    assert_true(tls_conn_established(w.client));
    pair_close(&w);
    cert_free(&middle);
    cert_free(&leaf);
    place_close(&p);
}

/* ---- files that change ---- */

static long serial_seen(struct place *p, struct tls_context *server)
{
    struct pair w = {.server_context = server, .client_context = open_context(client_options(p))};
    long serial;

    assert_int_equal(tls_conn_new(server, TLS_SERVER, NULL, &w.server), 0);
    assert_int_equal(tls_conn_new(w.client_context, TLS_CLIENT, "localhost", &w.client), 0);
    assert_int_equal(tls_conn_start(w.client, &w.to_server), 0);
    turn(&w, 65536);
    assert_int_equal(w.client_rc, 0);
    serial = ASN1_INTEGER_get(X509_get0_serialNumber(SSL_get0_peer_certificate(w.client->ssl)));
    w.server_context = NULL;
    pair_close(&w);
    return serial;
}

static void changed_files_are_taken_by_new_connections_and_broken_ones_are_not(void **state)
{
    struct place p;
    struct tls_context *c;
    struct cert next;
    long first;

    place_open(&p);
    c = open_context(server_options(&p));
    first = serial_seen(&p, c);
    assert_int_equal(serial_seen(&p, c), first);
    assert_int_equal(p.told_count, 0);
    next = cert_make(&p.ca, (struct cert_spec){.cn = "server", .names = "DNS:localhost"});
    cert_write(&next, p.cert); /* the key is still the old one: half of a change */
    assert_int_equal(serial_seen(&p, c), first);
    assert_int_equal(p.told_count, 1);
    assert_int_equal(p.told_last, TLS_KEPT_OLD);
    assert_non_null(strstr(p.told, "does not match"));
    assert_non_null(strstr(p.told, "keeping the previous certificates"));
    assert_int_equal(serial_seen(&p, c), first);
    assert_int_equal(p.told_count, 1); /* once */
    cert_write_key(&next, p.key);
    assert_true(serial_seen(&p, c) > first);
    assert_int_equal(p.told_last, TLS_RELOADED);
    assert_int_equal(p.told_count, 2);
    remove(p.cert);
    assert_true(serial_seen(&p, c) > first);
    assert_int_equal(p.told_count, 3);
    assert_non_null(strstr(p.told, "No such file"));
    cert_free(&next);
    next = cert_make(&p.ca, (struct cert_spec){"server", "DNS:localhost", NULL, -7200, -3600, false});
    cert_write(&next, p.cert);
    cert_write_key(&next, p.key);
    tls_context_refresh(c);
    assert_int_equal(p.told_count, 5);
    assert_int_equal(p.told_last, TLS_BAD_DATE);
    assert_non_null(strstr(p.told, "expired on"));
    tls_context_close(c);
    cert_free(&next);
    place_close(&p);
}

/* ---- certificates of one's own ---- */

static void self_signed_ones_are_made_once_and_renewed(void **state)
{
    static const char *const hosts[] = {"localhost", "127.0.0.1", "::1"};
    struct place p;
    struct pair w;
    struct tls_options server = {NULL}, client = {NULL};
    struct cert old;
    char cert[200], key[200], dir[200], text[TLS_TEXT_MAX_BYTES] = "";
    struct stat before, after;

    place_open(&p);
    snprintf(dir, sizeof(dir), "%s/fixtures/peer", p.dir);
    assert_int_equal(tls_self_signed(dir, hosts, 3, TLS_SELF_SIGNED_DAYS, cert, key, sizeof(cert), text, sizeof(text)), 0);
    assert_int_equal(stat(key, &before), 0);
    assert_int_equal(before.st_mode & 0777, 0600);
    server.cert_file = client.ca_file = cert; /* it vouches for itself */
    server.key_file = key;
    for (int i = 0; i < 3; i++) {
        pair_open(&w, server, client, hosts[i]);
        turn(&w, 65536);
        assert_int_equal(w.client_rc, 0);
        pair_close(&w);
    }
    client.ca_file = NULL;
    client.trust_any_server = true;
    pair_open(&w, server, client, "any.host");
    turn(&w, 65536);
    assert_true(tls_conn_established(w.client));
    assert_false(tls_conn_has_cert(w.client)); /* shown, but by nobody vouched for */
    pair_close(&w);
    assert_int_equal(tls_self_signed(dir, hosts, 3, TLS_SELF_SIGNED_DAYS, cert, key, sizeof(cert), text, sizeof(text)), 0);
    assert_int_equal(stat(key, &after), 0);
    assert_int_equal(before.st_ino, after.st_ino);
    old = cert_make(NULL, (struct cert_spec){"old", "DNS:localhost", NULL, -7200, 3600, false});
    cert_write(&old, cert);
    cert_write_key(&old, key);
    assert_int_equal(tls_self_signed(dir, hosts, 3, TLS_SELF_SIGNED_DAYS, cert, key, sizeof(cert), text, sizeof(text)), 0);
    client = (struct tls_options){.ca_file = cert};
    pair_open(&w, server, client, "::1");
    turn(&w, 65536);
    assert_int_equal(w.client_rc, 0);
    pair_close(&w);
    write_text(cert, "nonsense", 8);
    assert_int_equal(tls_self_signed(dir, hosts, 3, TLS_SELF_SIGNED_DAYS, cert, key, sizeof(cert), text, sizeof(text)), -EINVAL);
    assert_non_null(strstr(text, "no certificate in PEM form"));
    snprintf(dir, sizeof(dir), "%s/ca.pem/fixtures", p.dir);
    assert_int_equal(tls_self_signed(dir, hosts, 3, TLS_SELF_SIGNED_DAYS, cert, key, sizeof(cert), text, sizeof(text)), -ENOTDIR);
    assert_non_null(strstr(text, dir));
    cert_free(&old);
    place_close(&p);
}

/* ---- floods and memory ---- */

static void keys_changed_again_and_again_end_the_connection(void **state)
{
    struct place p;
    struct pair w;
    int n = 0;

    place_open(&p);
    pair_open(&w, server_options(&p), client_options(&p), "localhost");
    turn(&w, 65536);
    while (w.server_rc == 0 && n < 1000) {
        assert_int_equal(SSL_key_update(w.client->ssl, SSL_KEY_UPDATE_REQUESTED), 1);
        assert_int_equal(tls_conn_send(w.client, slice_from_str("x"), &w.to_server), 0);
        turn(&w, 65536);
        n++;
    }
    assert_int_equal(w.server_rc, -EPROTO);
    expect_why(w.server, "updates its keys too often");
    assert_int_equal(n, TLS_REKEY_FREE + 1);
    pair_close(&w);
    place_close(&p);
}

static void an_idle_connection_takes_little_memory(void **state)
{
    enum { COUNT = 100 };
    struct place p;
    struct pair w, all[COUNT];
    struct mallinfo2 before, after;

    place_open(&p);
    pair_open(&w, server_options(&p), client_options(&p), "localhost"); /* warms what OpenSSL keeps once */
    turn(&w, 65536);
    memset(all, 0, sizeof(all));
    before = mallinfo2();
    for (int i = 0; i < COUNT; i++) {
        struct pair *q = &all[i];

        assert_int_equal(tls_conn_new(w.server_context, TLS_SERVER, NULL, &q->server), 0);
        assert_int_equal(tls_conn_new(w.client_context, TLS_CLIENT, "localhost", &q->client), 0);
        assert_int_equal(tls_conn_start(q->client, &q->to_server), 0);
        turn(q, 65536);
        assert_int_equal(tls_conn_send(q->client, slice_from_str("hello"), &q->to_server), 0);
        assert_int_equal(tls_conn_send(q->server, slice_from_str("hello"), &q->to_client), 0);
        turn(q, 65536);
        tls_conn_free(q->client);
        q->client = NULL;
        bytes_fini(&q->to_server);
        bytes_fini(&q->to_client);
        bytes_fini(&q->server_plain);
        bytes_fini(&q->client_plain);
    }
    after = mallinfo2();
    if (before.uordblks != 0) { /* 0 under a sanitizer's allocator */
        print_message("%zu bytes a connection\n", (after.uordblks - before.uordblks) / COUNT);
        /* 15 kB with OpenSSL 3.0, 29 kB with 3.5; buffers that are not released would be 16 KiB each */
        assert_true((after.uordblks - before.uordblks) / COUNT < (OPENSSL_VERSION_NUMBER < 0x30200000L ? 20000 : 36000));
    }
    for (int i = 0; i < COUNT; i++)
        pair_close(&all[i]);
    pair_close(&w);
    place_close(&p);
}

static void complaints_are_few_and_different_ones_are_heard(void **state)
{
    struct tls_complaints c = {0};
    uint64_t untold = 7;
    char why[32];

    assert_true(tls_complaint_is_due(&c, 1000, "a", &untold));
    assert_int_equal(untold, 0);
    for (int i = 0; i < 100; i++)
        assert_false(tls_complaint_is_due(&c, 1000 + (uint64_t)i, "a", &untold));
    assert_true(tls_complaint_is_due(&c, 1100, "b", &untold));
    assert_int_equal(untold, 100);
    for (int i = 2; i < 100; i++) {
        snprintf(why, sizeof(why), "reason %d", i);
        assert_int_equal(tls_complaint_is_due(&c, 1200, why, &untold), i < TLS_COMPLAINTS_MAX);
    }
    assert_false(tls_complaint_is_due(&c, 1000 + TLS_COMPLAINTS_MS - 1, "a", &untold));
    assert_true(tls_complaint_is_due(&c, 1000 + TLS_COMPLAINTS_MS, "a", &untold));
    assert_int_equal(untold, 100 - TLS_COMPLAINTS_MAX + 1);
    assert_false(tls_complaint_is_due(&c, 1000 + TLS_COMPLAINTS_MS, "a", &untold));
}

/* ---- each failing call ---- */

/* A whole life: files, two connections, bytes. 0, or the first error. */
static int live(struct place *p)
{
    struct tls_options server = server_options(p), client = client_options(p);
    struct pair w;
    char text[TLS_TEXT_MAX_BYTES] = "";
    int rc;

    memset(&w, 0, sizeof(w));
    server.ca_file = p->ca_file;
    client.cert_file = p->client_cert;
    client.key_file = p->client_key;
    rc = tls_context_open(&server, &w.server_context, text, sizeof(text));
    if (rc == 0)
        rc = tls_context_open(&client, &w.client_context, text, sizeof(text));
    assert_true((rc == 0) == (text[0] == '\0'));
    if (rc == 0)
        rc = tls_conn_new(w.server_context, TLS_SERVER, NULL, &w.server);
    if (rc == 0)
        rc = tls_conn_new(w.client_context, TLS_CLIENT, "localhost", &w.client);
    if (rc == 0) {
        assert_int_equal(tls_conn_start(w.client, &w.to_server), 0);
        turn(&w, 65536);
        assert_int_equal(w.server_rc, 0);
        rc = tls_conn_send(w.client, slice_from_str("hello"), &w.to_server);
    }
    pair_close(&w);
    return rc;
}

static void each_failing_call_is_an_error_and_leaves_nothing(void **state)
{
    struct place p;
    int n = 1;

    place_open(&p);
    for (;; n++) {
        fault_at = n;
        fault_count = 0;
        if (live(&p) == 0)
            break;
        assert_true(fault_count >= n);
        assert_true(n < 100);
    }
    assert_true(fault_count < n);
    fault_at = 0;
    print_message("%d calls failed in turn\n", n - 1);
    assert_true(n > 10);
    place_close(&p);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(bytes_pass_both_ways_however_they_are_cut),
        cmocka_unit_test(a_changed_byte_ends_the_connection),
        cmocka_unit_test(what_is_no_tls_is_called_so),
        cmocka_unit_test(certificates_are_judged_and_the_reason_is_said),
        cmocka_unit_test(alpn_chooses_h2),
        cmocka_unit_test(each_bad_file_has_its_text),
        cmocka_unit_test(a_chain_is_sent_as_a_whole),
        cmocka_unit_test(changed_files_are_taken_by_new_connections_and_broken_ones_are_not),
        cmocka_unit_test(self_signed_ones_are_made_once_and_renewed),
        cmocka_unit_test(keys_changed_again_and_again_end_the_connection),
        cmocka_unit_test(an_idle_connection_takes_little_memory),
        cmocka_unit_test(complaints_are_few_and_different_ones_are_heard),
        cmocka_unit_test(each_failing_call_is_an_error_and_leaves_nothing),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
