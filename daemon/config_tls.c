/* The flags of TLS: what they must be together, the certificates that are made, contexts of the files. */
#include "daemon/config_impl.h"

#include <errno.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>

#include "tls/tls.h"

/* The same flags twice: of clients, and of peers with a prefix. */
struct names {
    enum flag cert, key, ca, auth, automatic, hostname, cn, crl, listen;
    const char *prefix, *fixture;
};

static const struct names peer_names = {
    FLAG_PEER_CERT,     FLAG_PEER_KEY, FLAG_PEER_CA,     FLAG_PEER_AUTH, FLAG_PEER_AUTO,
    FLAG_PEER_HOSTNAME, FLAG_PEER_CN,  FLAG_PEER_CRL,  FLAG_LISTEN_PEER, "peer-", "peer",
};
static const struct names client_names = {
    FLAG_CLIENT_CERT,     FLAG_CLIENT_KEY, FLAG_CLIENT_CA,     FLAG_CLIENT_AUTH, FLAG_CLIENT_AUTO,
    FLAG_CLIENT_HOSTNAME, FLAG_CLIENT_CN,  FLAG_CLIENT_CRL,  FLAG_LISTEN_CLIENT, "", "client",
};

static bool speaks_tls(const struct url *u)
{
    return u->scheme == URL_HTTPS || u->scheme == URL_UNIXS;
}

static bool any_tls(const struct config_urls *urls)
{
    for (size_t i = 0; i < urls->count; i++)
        if (speaks_tls(&urls->urls[i]))
            return true;
    return false;
}

static int take_path(struct parse *p, enum flag f, char **ret_path)
{
    if (p->value[f] == NULL || p->value[f][0] == '\0')
        return 0;
    return config_absolute(p, p->value[f], ret_path);
}

static int use_fixture(struct parse *p, const struct names *n, struct config_tls *t)
{
    if (asprintf(&t->cert_file, "%s/fixtures/%s/cert.pem", p->c.data_dir, n->fixture) < 0) {
        t->cert_file = NULL;
        return config_refuse(p, "out of memory");
    }
    if (asprintf(&t->key_file, "%s/fixtures/%s/key.pem", p->c.data_dir, n->fixture) < 0) {
        t->key_file = NULL;
        return config_refuse(p, "out of memory");
    }
    return 0;
}

/* Whether the API server listens with TLS for plain HTTP or for monitors. */
static bool other_urls_have_tls(const struct parse *p)
{
    static const char *const flags[] = {"listen-client-http-urls", "listen-metrics-urls"};

    for (size_t i = 0; i < sizeof(flags) / sizeof(flags[0]); i++) {
        const char *urls = p->value[config_find(flags[i], strlen(flags[i]))];

        if (urls != NULL && (strcasestr(urls, "https:") != NULL || strcasestr(urls, "unixs:") != NULL))
            return true;
    }
    return false;
}

/* Certificates restrict only the URLs that have TLS. A plain URL beside those is common, for local tools, and gets a warning. */
static int check_restrictions(struct parse *p, const struct names *n, const struct config_urls *listen, struct config_tls *t)
{
    const enum flag lists[] = {n->hostname, n->cn};
    const char *flag = t->client_cert_auth ? config_flag_name(n->auth) : t->crl_file != NULL ? config_flag_name(n->crl) : NULL;
    char url[URL_TEXT_MAX_BYTES];

    for (size_t i = 0; i < 2; i++) {
        if (p->value[lists[i]] == NULL)
            continue;
        flag = config_flag_name(lists[i]);
        if (!tls_names_are_valid(p->value[lists[i]]))
            return config_refuse(p, "--%s: '%.300s' contains a name that is empty or too long", flag, p->value[lists[i]]);
    }
    if (flag == NULL || (n == &client_names && !p->c.sidecar))
        return 0;
    if (!any_tls(listen) && !(n == &client_names && other_urls_have_tls(p))) {
        t->unenforced = flag;
        return 0;
    }
    for (size_t i = 0; i < listen->count; i++) {
        url_format(&listen->urls[i], url, sizeof(url));
        if (!speaks_tls(&listen->urls[i]) &&
            config_note(p, LOG_LEVEL_WARN, "%s has no TLS, so it accepts connections in spite of --%s", url, flag) < 0)
            return -EINVAL;
    }
    return 0;
}

static int take_one(struct parse *p, const struct names *n, const struct config_urls *listen, struct config_tls *t)
{
    if (take_path(p, n->cert, &t->cert_file) < 0 || take_path(p, n->key, &t->key_file) < 0 ||
        take_path(p, n->ca, &t->ca_file) < 0 || take_path(p, n->crl, &t->crl_file) < 0)
        return -EINVAL;
    if (n == &peer_names && (take_path(p, FLAG_PEER_CLIENT_CERT, &t->client_cert_file) < 0 ||
                             take_path(p, FLAG_PEER_CLIENT_KEY, &t->client_key_file) < 0))
        return -EINVAL;
    t->client_cert_auth = config_is_set(p, n->auth);
    t->auto_tls = config_is_set(p, n->automatic) && t->cert_file == NULL && t->key_file == NULL; /* files have precedence */
    t->allowed_hostname = p->value[n->hostname];
    t->allowed_cn = p->value[n->cn];
    t->cipher_suites = p->value[FLAG_CIPHERS];
    t->min_version = config_value(p, FLAG_TLS_MIN);
    t->max_version = p->value[FLAG_TLS_MAX];
    t->any_name = t->allowed_hostname != NULL || t->allowed_cn != NULL || config_is_set(p, FLAG_PEER_ANY_NAME);
    if (t->max_version != NULL && strcasecmp(t->min_version, t->max_version) > 0)
        return config_refuse(p, "--tls-min-version %s is above --tls-max-version %s", t->min_version, t->max_version);
    if ((t->cert_file == NULL) != (t->key_file == NULL))
        return config_refuse(p, "--%scert-file and --%skey-file must be used together", n->prefix, n->prefix);
    if ((t->client_cert_file == NULL) != (t->client_key_file == NULL))
        return config_refuse(p, "--peer-client-cert-file and --peer-client-key-file must be used together");
    if (t->client_cert_auth && t->ca_file == NULL)
        return config_refuse(p, "--%sclient-cert-auth needs --%strusted-ca-file", n->prefix, n->prefix);
    if (t->crl_file != NULL && t->ca_file == NULL)
        return config_refuse(p, "--%s needs --%strusted-ca-file", config_flag_name(n->crl), n->prefix);
    if ((t->allowed_hostname != NULL || t->allowed_cn != NULL) && t->ca_file == NULL)
        return config_refuse(p, "--%s needs --%strusted-ca-file",
                             config_flag_name(t->allowed_hostname != NULL ? n->hostname : n->cn), n->prefix);
    if (any_tls(listen) && t->cert_file == NULL && !t->auto_tls)
        return config_refuse(p, "--%s: '%s': TLS needs --%scert-file and --%skey-file, or --%sauto-tls",
                             config_flag_name(n->listen), listen->text, n->prefix, n->prefix, n->prefix);
    if (check_restrictions(p, n, listen, t) < 0)
        return -EINVAL;
    t->unused = (t->cert_file != NULL || t->ca_file != NULL || t->auto_tls) && !any_tls(listen);
    return t->auto_tls ? use_fixture(p, n, t) : 0;
}

int config_take_tls(struct parse *p)
{
    int rc;

    p->c.cert_days = (unsigned)config_number(p, FLAG_CERT_YEARS) * TLS_SELF_SIGNED_DAYS;
    rc = take_one(p, &peer_names, &p->c.listen_peer, &p->c.peer_tls);

    return rc < 0 ? rc : take_one(p, &client_names, &p->c.listen_client, &p->c.client_tls);
}

void config_tls_fini(struct config_tls *t)
{
    free(t->cert_file);
    free(t->key_file);
    free(t->client_cert_file);
    free(t->client_key_file);
    free(t->ca_file);
    free(t->crl_file);
}

/* ---- files ---- */

static int make_one(const struct config *c, const struct config_tls *t, const char *fixture, const struct config_urls *listen,
                    const struct config_urls *advertised, char *text, size_t size)
{
    char dir[PATH_MAX], cert[PATH_MAX], key[PATH_MAX], why[TLS_TEXT_MAX_BYTES];
    const char *hosts[2 * URL_LIST_MAX];
    size_t n = 0;
    int rc;

    if (!t->auto_tls)
        return 0;
    for (size_t i = 0; i < listen->count; i++)
        if (listen->urls[i].port != 0)
            hosts[n++] = listen->urls[i].host;
    for (size_t i = 0; i < advertised->count; i++)
        if (advertised->urls[i].port != 0)
            hosts[n++] = advertised->urls[i].host;
    snprintf(dir, sizeof(dir), "%s/fixtures/%s", c->data_dir, fixture);
    rc = tls_self_signed(dir, hosts, n, c->cert_days, cert, key, sizeof(cert), why, sizeof(why));
    if (rc < 0)
        snprintf(text, size, "auto-tls: %s", why);
    return rc;
}

int config_tls_make(const struct config *c, char *ret_text, size_t text_size)
{
    int rc = make_one(c, &c->peer_tls, "peer", &c->listen_peer, &c->advertise_peer, ret_text, text_size);

    return rc < 0 ? rc : make_one(c, &c->client_tls, "client", &c->listen_client, &c->advertise_client, ret_text, text_size);
}

static void on_report(void *ctx, enum tls_report what, const char *text)
{
    const struct logger *logger = ctx;

    if (what == TLS_RELOADED)
        log_info(logger, "reloaded certificates: %s", text);
    else
        log_warn(logger, "%s", text);
}

static int open_one(const struct config_tls *t, const char *prefix, const struct logger *logger, struct tls_context **ret_tls,
                    char *text, size_t size)
{
    struct tls_options o = {
        .cert_file = t->cert_file,
        .key_file = t->key_file,
        .client_cert_file = t->client_cert_file,
        .client_key_file = t->client_key_file,
        .ca_file = t->ca_file,
        .crl_file = t->crl_file,
        .cipher_suites = t->cipher_suites,
        .min_version = t->min_version,
        .max_version = t->max_version,
        .allowed_hostname = t->allowed_hostname,
        .allowed_cn = t->allowed_cn,
        .client_cert_auth = t->client_cert_auth,
        .trust_any_server = t->auto_tls,
        .report = logger != NULL ? on_report : NULL,
        .ctx = (void *)(uintptr_t)logger,
    };
    char why[TLS_TEXT_MAX_BYTES];
    int rc = tls_context_open(&o, ret_tls, why, sizeof(why));

    if (rc < 0)
        snprintf(text, size, "--%scert-file and related flags: %s", prefix, why);
    return rc;
}

bool config_tls_wanted(const struct config *c)
{
    const struct config_tls *t = &c->peer_tls;

    if (t->cert_file != NULL || t->ca_file != NULL || any_tls(&c->listen_peer))
        return true;
    for (size_t i = 0; i < c->n_members; i++)
        if (strstr(c->members[i].peer_urls, "https://") != NULL)
            return true;
    return false;
}

int config_tls_open_peer(const struct config *c, const struct logger *logger, struct tls_context **ret_tls, char *ret_text,
                         size_t text_size)
{
    return open_one(&c->peer_tls, "peer-", logger, ret_tls, ret_text, text_size);
}

int config_tls_open_client(const struct config *c, const struct logger *logger, struct tls_context **ret_tls, char *ret_text,
                           size_t text_size)
{
    return open_one(&c->client_tls, "", logger, ret_tls, ret_text, text_size);
}

int config_tls_check(const struct config *c, char *ret_text, size_t text_size)
{
    struct tls_context *tls;
    const bool of_peers = c->peer_tls.unenforced != NULL;
    int rc = 0;

    if (of_peers || c->client_tls.unenforced != NULL) {
        snprintf(ret_text, text_size, "--%s cannot be enforced, because no URL of --listen-%s-urls is https",
                 of_peers ? c->peer_tls.unenforced : c->client_tls.unenforced, of_peers ? "peer" : "client");
        return -EINVAL;
    }
    if (config_tls_wanted(c)) {
        rc = config_tls_open_peer(c, NULL, &tls, ret_text, text_size);
        if (rc == 0)
            tls_context_close(tls);
    }
    if (rc == 0 && c->sidecar && c->client_tls.cert_file != NULL) {
        rc = config_tls_open_client(c, NULL, &tls, ret_text, text_size);
        if (rc == 0)
            tls_context_close(tls);
    }
    return rc;
}
