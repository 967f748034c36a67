#include "sidecar/options.h"

#include "base/password.h"
#include "sidecar/limits.h"

#include "base/duration.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>

/* The range of the flags for budgets. Half of the least one holds the largest request. */
#define BUDGET_MIN_BYTES (32u << 20)
#define BUDGET_MAX_BYTES (1ull << 40)

static const char usage[] =
    "usage: quorumfs-grpc --socket PATH [--listen-client-urls URLS] [options]\n"
    "\n"
    "Serves etcd's v3 API for the quorumfs node at the socket PATH. Normally started by quorumfsd.\n"
    "\n"
    "  --socket PATH                         the node's local socket (DATA/node.sock)\n"
    "  --listen-client-urls URLS             URLs to listen on for clients; default http://localhost:2379\n"
    "  --listen-client-http-urls URLS        URLs to listen on for HTTP without gRPC; the URLs above then serve only gRPC\n"
    "  --listen-metrics-urls URLS            additional URLs to listen on, only for /metrics and the health checks\n"
    "  --socket-reuse-port                   share the ports with other processes that use this flag\n"
    "  --max-request-bytes N                 maximum size of a request; default 1572864, at most 8388608\n"
    "  --max-txn-ops N                       maximum number of operations in a transaction; default 128, at most 10000\n"
    "  --advertise-client-urls URLS          URLs at which clients reach this member, as published by the node\n"
    "  --name NAME                           accepted and ignored\n"
    "  --enable-grpc-gateway=false           disable the JSON API below /v3/\n"
    "  --ui=false                            disable the web page below /ui/\n"
    "  --cors ORIGINS                        origins from which browsers may use the API, like https://example.com; * for all\n"
    "  --host-whitelist NAMES                host names accepted in plain HTTP requests; default any\n"
    "  --cert-file, --key-file PATH          certificate with its chain, and private key, in PEM format, for https URLs\n"
    "  --trusted-ca-file PATH                CA certificates; clients must present a certificate signed by one of them\n"
    "  --client-cert-auth                    require client certificates; implied by --trusted-ca-file\n"
    "  --client-cert-allowed-hostname NAMES  require client certificates to be valid for one of these host names\n"
    "  --client-cert-allowed-cn NAMES        require client certificates to have one of these common names\n"
    "  --client-crl-file PATH                reject client certificates revoked by this list (CRL)\n"
    "  --cipher-suites NAMES                 comma-separated; default OpenSSL's choice\n"
    "  --tls-min-version, --tls-max-version V  TLS1.2 or TLS1.3\n"
    "  --grpc-loops N                        number of threads that serve clients; default 1\n"
    "  --grpc-keepalive-min-time D           disconnect clients that send pings more often than this; default 5s\n"
    "  --grpc-keepalive-interval D           ping clients that have been silent for this long; default 2h\n"
    "  --grpc-keepalive-timeout D            disconnect clients that do not answer a ping within this time; default 20s\n"
    "  --auth-token SPEC                     token type: simple (default), or jwt,sign-method=M,pub-key=F,priv-key=F,ttl=D\n"
    "  --auth-token-ttl S                    seconds after which an unused simple token expires; default 300\n"
    "  --bcrypt-cost N                       bcrypt cost for hashing passwords, 4 to 31; default 10\n"
    "  --log-level LEVEL                     debug, info, warn, error; default info\n"
    "  --warning-unary-request-duration D    warn about calls that take longer than this; 0: never; default 300ms\n"
    "  --max-concurrent-streams N            maximum number of concurrent streams per connection; default 10000\n"
    "  --max-unread-bytes N                  memory for answers that clients have not read; default 536870912\n"
    "  --max-open-request-bytes N            memory for requests that are being served; default 268435456\n"
    "  --max-watch-bytes N                   memory for watches; default 1073741824\n"
    "  --incomplete-request-timeout D        end requests that stay incomplete for this long; default 30s, at least 1s\n"
    "  --watch-progress-notify-interval D    interval of progress notifications to idle watches; default 10m, at least 100ms\n"
    "  --help, --version\n";

const char *options_usage(void)
{
    return usage;
}

/* 0 is never, of what happens after a while. */
static int parse_duration(const char *name, const char *value, uint64_t *ret_ms)
{
    bool is_notice = strcmp(name, "watch-progress-notify-interval") == 0;

    if (duration_parse_ms(value, ret_ms) < 0 || (is_notice && *ret_ms < 100))
        return -EINVAL;
    if (*ret_ms < 1000 && strcmp(name, "incomplete-request-timeout") == 0)
        return -EINVAL;
    if (*ret_ms == 0 && strcmp(name, "grpc-keepalive-interval") == 0)
        *ret_ms = UINT64_MAX / 4;
    return 0;
}

static int parse_url_list(const char *name, const char *value, struct url *urls, size_t *n_urls, char *text, size_t text_size)
{
    struct slice bad;
    const char *why;

    if (url_list_parse_any_port(slice_from_str(value), urls, URL_LIST_MAX, n_urls, &bad, &why) < 0) {
        snprintf(text, text_size, "--%s: %.*s: %s", name, (int)bad.len, (const char *)bad.data, why);
        return -EINVAL;
    }
    return 0;
}

static int parse_urls(struct options *o, const char *value, char *text, size_t text_size)
{
    return parse_url_list("listen-client-urls", value, o->urls, &o->n_urls, text, text_size);
}

/* Flags of plain HTTP; 1: it is none of them. */
static int set_web(struct options *o, const char *name, const char *value, char *text, size_t text_size)
{
    if (strcmp(name, "listen-client-http-urls") == 0)
        return value[0] != '\0' ? parse_url_list(name, value, o->http_urls, &o->n_http_urls, text, text_size) : 0;
    if (strcmp(name, "listen-metrics-urls") == 0)
        return value[0] != '\0' ? parse_url_list(name, value, o->metrics_urls, &o->n_metrics_urls, text, text_size) : 0;
    if (strcmp(name, "advertise-client-urls") == 0)
        return value[0] != '\0' ? parse_url_list(name, value, o->advertised, &o->n_advertised, text, text_size) : 0;
    if (strcmp(name, "cors") == 0)
        o->cors = value;
    else if (strcmp(name, "host-whitelist") == 0)
        o->hosts = value;
    else if (strcmp(name, "enable-grpc-gateway") == 0)
        o->gateway = strcmp(value, "false") != 0;
    else if (strcmp(name, "ui") == 0)
        o->ui = strcmp(value, "false") != 0;
    else
        return 1;
    return 0;
}

static int set_level(struct options *o, const char *value, char *text, size_t text_size)
{
    if (logger_level_parse(value, &o->log_level))
        return 0;
    snprintf(text, text_size, "--log-level: '%s' is not one of debug, info, warn, error", value);
    return -EINVAL;
}

static int set_streams(struct options *o, const char *value, char *text, size_t text_size)
{
    char *end;
    unsigned long n = strtoul(value, &end, 10);

    if (*end != '\0' || n == 0) {
        snprintf(text, text_size, "--max-concurrent-streams: %s is not a number above 0", value);
        return -EINVAL;
    }
    o->max_streams = n < SERVER_STREAMS_MAX ? (uint32_t)n : SERVER_STREAMS_MAX; /* etcd's default is 4294967295 */
    return 0;
}

static int set_loops(struct options *o, const char *value, char *text, size_t text_size)
{
    char *end;
    unsigned long n = strtoul(value, &end, 10);

    if (*end != '\0' || n == 0 || n > LOOPS_MAX) {
        snprintf(text, text_size, "--grpc-loops: 1 to %d", LOOPS_MAX);
        return -EINVAL;
    }
    o->loops = (unsigned)n;
    return 0;
}

static int set_number(const char *name, const char *value, uint64_t low, uint64_t high, uint64_t *ret_number, char *text,
                      size_t text_size)
{
    char *end;
    unsigned long long n = strtoull(value, &end, 10);

    if (end == value || *end != '\0' || value[0] == '-' || n < low || n > high) {
        snprintf(text, text_size, "--%s: %llu to %llu", name, (unsigned long long)low, (unsigned long long)high);
        return -EINVAL;
    }
    *ret_number = n;
    return 0;
}

static int set_limit(const char *name, const char *value, size_t most, size_t *ret_limit, char *text, size_t text_size)
{
    char *end;
    unsigned long n = strtoul(value, &end, 10);

    if (*end != '\0' || n == 0) {
        snprintf(text, text_size, "--%s: %s is not a number above 0", name, value);
        return -EINVAL;
    }
    *ret_limit = n < most ? n : most;
    return 0;
}

static bool is_switch(const char *name)
{
    return strcmp(name, "client-cert-auth") == 0 || strcmp(name, "ui") == 0 || strcmp(name, "enable-grpc-gateway") == 0 ||
           strcmp(name, "socket-reuse-port") == 0;
}

static int set(struct options *o, const char *name, const char *value, char *text, size_t text_size)
{
    const struct {
        const char *name;
        const char **text;
    } texts[] = {{"socket", &o->socket_path},         {"cert-file", &o->cert_file},
                 {"key-file", &o->key_file},          {"trusted-ca-file", &o->ca_file},
                 {"client-cert-allowed-hostname", &o->allowed_hostname},
                 {"client-cert-allowed-cn", &o->allowed_cn},
                 {"client-crl-file", &o->crl_file},   {"cipher-suites", &o->cipher_suites},
                 {"auth-token", &o->auth_token},
                 {"tls-min-version", &o->tls_min},    {"tls-max-version", &o->tls_max}};
    const struct {
        const char *name;
        uint64_t *ms;
    } durations[] = {{"grpc-keepalive-min-time", &o->keepalive_min_ms},
                     {"grpc-keepalive-interval", &o->keepalive_interval_ms},
                     {"grpc-keepalive-timeout", &o->keepalive_timeout_ms},
                     {"watch-progress-notify-interval", &o->progress_interval_ms},
                     {"incomplete-request-timeout", &o->incomplete_ms},
                     {"warning-unary-request-duration", &o->slow_ms}};
    int rc;

    for (size_t i = 0; i < sizeof texts / sizeof texts[0]; i++) {
        if (strcmp(name, texts[i].name) == 0) {
            *texts[i].text = value;
            return 0;
        }
    }
    for (size_t i = 0; i < sizeof durations / sizeof durations[0]; i++) {
        if (strcmp(name, durations[i].name) == 0) {
            if (parse_duration(name, value, durations[i].ms) == 0)
                return 0;
            snprintf(text, text_size, "--%s: '%s' is not a duration, or is too short", name, value);
            return -EINVAL;
        }
    }
    if (strcmp(name, "listen-client-urls") == 0)
        return parse_urls(o, value, text, text_size);
    if (strcmp(name, "log-level") == 0)
        return set_level(o, value, text, text_size);
    if (strcmp(name, "max-concurrent-streams") == 0)
        return set_streams(o, value, text, text_size);
    if (strcmp(name, "grpc-loops") == 0)
        return set_loops(o, value, text, text_size);
    if (strcmp(name, "auth-token-ttl") == 0)
        return set_number(name, value, 1, UINT32_MAX, &o->auth_token_ttl_s, text, text_size);
    if (strcmp(name, "bcrypt-cost") == 0)
        return set_number(name, value, PASSWORD_COST_MIN, PASSWORD_COST_MAX, &o->bcrypt_cost, text, text_size);
    if (strcmp(name, "max-unread-bytes") == 0)
        return set_number(name, value, BUDGET_MIN_BYTES, BUDGET_MAX_BYTES, &o->unread_bytes, text, text_size);
    if (strcmp(name, "max-open-request-bytes") == 0)
        return set_number(name, value, BUDGET_MIN_BYTES, BUDGET_MAX_BYTES, &o->open_request_bytes, text, text_size);
    if (strcmp(name, "max-watch-bytes") == 0)
        return set_number(name, value, BUDGET_MIN_BYTES, BUDGET_MAX_BYTES, &o->watch_bytes, text, text_size);
    if (strcmp(name, "max-request-bytes") == 0)
        return set_limit(name, value, REQUEST_LIMIT_BYTES, &o->limits.request_bytes, text, text_size);
    if (strcmp(name, "max-txn-ops") == 0)
        return set_limit(name, value, TXN_LIMIT_OPS, &o->limits.txn_ops, text, text_size);
    if (strcmp(name, "socket-reuse-port") == 0) {
        o->reuse_port = strcmp(value, "false") != 0;
        return 0;
    }
    if (strcmp(name, "client-cert-auth") == 0) {
        o->client_cert_auth = strcmp(value, "false") != 0;
        return 0;
    }
    if (strcmp(name, "name") == 0)
        return 0;
    rc = set_web(o, name, value, text, text_size);
    if (rc <= 0)
        return rc;
    snprintf(text, text_size, "unknown option --%s", name);
    return -EINVAL;
}

int options_parse(int argc, char *const *argv, struct options *ret_options, char *ret_text, size_t text_size)
{
    struct options o = {.log_level = LOG_LEVEL_INFO, .progress_interval_ms = WATCH_PROGRESS_INTERVAL_MS, .loops = 1,
                        .limits = {REQUEST_MAX_BYTES, TXN_MAX_OPS}, .slow_ms = CALL_SLOW_MS,
                        .unread_bytes = SERVER_OUTPUT_MAX_BYTES, .open_request_bytes = SERVER_REQUESTS_MAX_BYTES,
                        .watch_bytes = SERVER_WATCHES_MAX_BYTES, .incomplete_ms = REQUEST_INCOMPLETE_SECONDS * 1000,
                        .gateway = true, .ui = true};
    int rc = parse_urls(&o, "http://localhost:2379", ret_text, text_size);

    for (int i = 0; i < argc && rc == 0 && o.action == OPTIONS_RUN; i++) {
        const char *word = argv[i], *value = strchr(word, '=');
        char name[64];

        while (*word == '-')
            word++;
        if (word == argv[i] || (size_t)snprintf(name, sizeof name, "%.*s", (int)strcspn(word, "="), word) >= sizeof name) {
            snprintf(ret_text, text_size, "unexpected argument %.80s", argv[i]);
            return -EINVAL;
        }
        if (strcmp(name, "help") == 0) {
            o.action = OPTIONS_HELP;
        } else if (strcmp(name, "version") == 0) {
            o.action = OPTIONS_VERSION;
        } else if (value == NULL && is_switch(name)) {
            rc = set(&o, name, "true", ret_text, text_size);
        } else if (value == NULL && i + 1 == argc) {
            snprintf(ret_text, text_size, "--%s needs a value", name);
            return -EINVAL;
        } else {
            rc = set(&o, name, value != NULL ? value + 1 : argv[++i], ret_text, text_size);
        }
    }
    if (rc == 0 && o.action == OPTIONS_RUN && o.socket_path == NULL) {
        snprintf(ret_text, text_size, "--socket is missing");
        rc = -EINVAL;
    }
    if (rc == 0)
        *ret_options = o;
    return rc;
}
