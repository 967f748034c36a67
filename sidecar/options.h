/* options.h - the command line of quorumfs-grpc.
 *
 * Process: quorumfs-grpc.
 * Thread:  one, at start.
 * Errors:  -EINVAL with a text for the operator.
 * Memory:  strings are those of argv.
 * Units:   milliseconds. */
#ifndef SIDECAR_OPTIONS_H
#define SIDECAR_OPTIONS_H

#include "base/logger.h"
#include "base/url.h"
#include "proto/command.h"

enum options_action { OPTIONS_RUN, OPTIONS_HELP, OPTIONS_VERSION };

struct options {
    enum options_action action;
    const char *socket_path;
    struct url urls[URL_LIST_MAX];
    size_t n_urls;
    enum log_level log_level;
    uint32_t max_streams;          /* 0: the default */
    unsigned loops;                /* event loops */
    const char *cert_file, *key_file, *ca_file, *crl_file, *allowed_hostname, *allowed_cn, *cipher_suites; /* NULL: none */
    bool client_cert_auth;
    uint64_t keepalive_min_ms, keepalive_interval_ms, keepalive_timeout_ms; /* 0: the defaults */
    const char *auth_token;  /* NULL: the default */
    uint64_t auth_token_ttl_s;
    uint64_t bcrypt_cost;    /* 0: the default, of both */
    uint64_t progress_interval_ms; /* of watches with progress_notify */
    /* plain HTTP: web.h */
    const char *cors, *hosts; /* NULL: none, any */
    bool gateway, ui;
    struct url metrics_urls[URL_LIST_MAX];
    size_t n_metrics_urls;
    struct command_limits limits;
    uint64_t slow_ms; /* calls that take longer are told of; 0: none */
    uint64_t unread_bytes, open_request_bytes, watch_bytes; /* limits of budgets */
    uint64_t incomplete_ms;
    bool reuse_port;
    const char *tls_min, *tls_max; /* NULL: none given */
    struct url advertised[URL_LIST_MAX], http_urls[URL_LIST_MAX]; /* http_urls: --listen-client-http-urls */
    size_t n_advertised, n_http_urls;
};

int options_parse(int argc, char *const *argv, struct options *ret_options, char *ret_text, size_t text_size);
const char *options_usage(void);

#endif
