/* Every flag that there is, ours and etcd's, with the texts of --help. A new flag is a row here, and a line where it is read: in
 * config*.c, or in sidecar/options.c for one of FATE_SIDECAR. */
#include "daemon/config_impl.h"

#include <stdio.h>

#include "base/help.h"
#include "base/nearest.h"

#pragma GCC diagnostic ignored "-Wmissing-field-initializers" /* what a row leaves out is 0 */
/* clang-format off */
static const struct flag_row rows[] = {
    [FLAG_NAME] = {"name", "default", "NAME", "name of this member", GROUP_MEMBER},
    [FLAG_DATA_DIR] = {"data-dir", NULL, "DIR", "data directory (NAME.quorumfs)", GROUP_MEMBER},
    [FLAG_WAL_DIR] = {"wal-dir", NULL, "DIR",
        "separate directory for the Raft log, for example on another disk; to be given from the first start on", GROUP_MEMBER},
    [FLAG_LISTEN_CLIENT] = {"listen-client-urls", "http://localhost:2379", "URLS", "URLs to listen on for clients",
        GROUP_MEMBER},
    [FLAG_ADVERTISE_CLIENT] = {"advertise-client-urls", "http://localhost:2379", "URLS",
        "URLs at which clients reach this member", GROUP_MEMBER},
    [FLAG_LISTEN_PEER] = {"listen-peer-urls", "http://localhost:2380", "URLS", "URLs to listen on for other members",
        GROUP_MEMBER},
    [FLAG_ADVERTISE_PEER] = {"initial-advertise-peer-urls", "http://localhost:2380", "URLS",
        "URLs at which other members reach this member", GROUP_CLUSTER},
    [FLAG_CLUSTER] = {"initial-cluster", NULL, "NAME=URL,...",
        "all members of a new cluster (only this member, with its --initial-advertise-peer-urls)", GROUP_CLUSTER},
    [FLAG_STATE] = {"initial-cluster-state", "new", "STATE", "new to start a new cluster, existing to join one", GROUP_CLUSTER},
    [FLAG_TOKEN] = {"initial-cluster-token", "etcd-cluster", "TEXT", "distinguishes clusters that have the same members",
        GROUP_CLUSTER},
    [FLAG_HEARTBEAT] = {"heartbeat-interval", "100", "MS", "interval between heartbeats of the leader", GROUP_CLUSTER},
    [FLAG_ELECTION] = {"election-timeout", "1000", "MS", "time without a heartbeat after which members elect a new leader",
        GROUP_CLUSTER},
    [FLAG_MAX_LEARNERS] = {"max-learners", "1", "N", "maximum number of learners", GROUP_CLUSTER},
    [FLAG_STRICT] = {"strict-reconfig-check", "true", NULL, "reject membership changes that could lose the quorum",
        GROUP_CLUSTER, KIND_SWITCH},
    [FLAG_FORCE_NEW] = {"force-new-cluster", NULL, NULL,
        "start a new cluster of this member alone, with its data; only for use when all other members are permanently lost",
        GROUP_CLUSTER, KIND_SWITCH},
    [FLAG_COMPACTION_MODE] = {"auto-compaction-mode", "periodic", "MODE",
        "periodic or revision: how --auto-compaction-retention is counted", GROUP_STORE},
    [FLAG_COMPACTION_RETENTION] = {"auto-compaction-retention", NULL, "VALUE",
        "history to keep: a number of hours, a duration like 90m, or a number of revisions; 0: all. "
        "Without this flag, old history is compacted when the quota is nearly full", GROUP_STORE},
    [FLAG_QUOTA] = {"quota-backend-bytes", "0", "BYTES",
        "storage quota of the cluster; 0: keep the current one, 2 GiB for a new cluster; negative: no quota", GROUP_STORE},
    [FLAG_SNAPSHOT_BYTES] = {"snapshot-bytes", "67108864", "BYTES",
        "write a checkpoint when the log has grown by this much since the last one, and by at least the size of that "
        "checkpoint", GROUP_STORE},
    [FLAG_SNAPSHOT_COUNT] = {"snapshot-count", "0", "N", "also write a checkpoint after this many log entries; 0: only by size",
        GROUP_STORE},
    [FLAG_CATCHUP] = {"snapshot-catchup-entries", "5000", "N",
        "log entries to keep before a checkpoint, for members that lag behind", GROUP_STORE},
    [FLAG_SNAPSHOT_RATE] = {"snapshot-rate-bytes", "67108864", "N",
        "maximum rate, in bytes per second, for sending a checkpoint to another member; 0: no limit", GROUP_STORE},
    [FLAG_DEFRAGMENT] = {"defragment-free-bytes", "67108864", "BYTES",
        "defragment the store automatically when at least this much of its file, and most of it, is free; 0: never",
        GROUP_STORE, KIND_NUMBER, FATE_NODE, 0, INT64_MAX},
    [FLAG_VALUES_ONCE] = {"store-values-once", NULL, NULL,
        "keep no copy of values of 65 to 512 bytes beside their keys: the store is smaller, and long lists are slower",
        GROUP_STORE, KIND_SWITCH},
    [FLAG_READER_TIMEOUT] = {"reader-timeout", "30", "S",
        "warn about a process that has read one snapshot of the store for this long; after twice this time, restart it if it "
        "is a front end of this node; 0: never", GROUP_STORE},
    [FLAG_CLIENT_CERT] = {"cert-file", NULL, "PATH", "certificate for https client URLs, in PEM format", GROUP_TLS},
    [FLAG_CLIENT_KEY] = {"key-file", NULL, "PATH", "private key of --cert-file", GROUP_TLS},
    [FLAG_CLIENT_CA] = {"trusted-ca-file", NULL, "PATH",
        "CA certificates; clients must present a certificate signed by one of them", GROUP_TLS},
    [FLAG_CLIENT_AUTH] = {"client-cert-auth", NULL, NULL,
        "require client certificates; needs --trusted-ca-file, which implies it", GROUP_TLS, KIND_SWITCH},
    [FLAG_CLIENT_HOSTNAME] = {"client-cert-allowed-hostname", NULL, "NAMES",
        "require client certificates to be valid for one of these host names, comma-separated", GROUP_TLS},
    [FLAG_CLIENT_CN] = {"client-cert-allowed-cn", NULL, "NAMES",
        "require client certificates to have one of these common names, comma-separated", GROUP_TLS},
    [FLAG_CLIENT_CRL] = {"client-crl-file", NULL, "PATH", "reject client certificates revoked by this list (CRL)", GROUP_TLS},
    [FLAG_CLIENT_AUTO] = {"auto-tls", NULL, NULL,
        "serve clients with a self-signed certificate, which is created in the data directory", GROUP_TLS, KIND_SWITCH},
    [FLAG_PEER_CERT] = {"peer-cert-file", NULL, "PATH", "certificate for https peer URLs, in PEM format", GROUP_TLS},
    [FLAG_PEER_KEY] = {"peer-key-file", NULL, "PATH", "private key of --peer-cert-file", GROUP_TLS},
    [FLAG_PEER_CLIENT_CERT] = {"peer-client-cert-file", NULL, "PATH",
        "certificate to present when connecting to other members (--peer-cert-file)", GROUP_TLS},
    [FLAG_PEER_CLIENT_KEY] = {"peer-client-key-file", NULL, "PATH", "private key of --peer-client-cert-file", GROUP_TLS},
    [FLAG_PEER_CA] = {"peer-trusted-ca-file", NULL, "PATH",
        "CA certificates; other members must present a certificate signed by one of them", GROUP_TLS},
    [FLAG_PEER_AUTH] = {"peer-client-cert-auth", NULL, NULL,
        "require peer certificates; needs --peer-trusted-ca-file, which implies it", GROUP_TLS, KIND_SWITCH},
    [FLAG_PEER_HOSTNAME] = {"peer-cert-allowed-hostname", NULL, "NAMES",
        "accept peer certificates valid for one of these host names, instead of a host of the member's peer URLs", GROUP_TLS},
    [FLAG_PEER_CN] = {"peer-cert-allowed-cn", NULL, "NAMES",
        "accept peer certificates with one of these common names, instead of a host of the member's peer URLs", GROUP_TLS},
    [FLAG_PEER_ANY_NAME] = {"peer-skip-client-san-verification", NULL, NULL,
        "do not check for which hosts peer certificates are valid", GROUP_TLS, KIND_SWITCH},
    [FLAG_PEER_CRL] = {"peer-crl-file", NULL, "PATH", "reject peer certificates revoked by this list (CRL)", GROUP_TLS},
    [FLAG_PEER_AUTO] = {"peer-auto-tls", NULL, NULL,
        "connect members with self-signed certificates, which are created in the data directory", GROUP_TLS, KIND_SWITCH},
    [FLAG_CERT_YEARS] = {"self-signed-cert-validity", "1", "YEARS",
        "how long certificates created by --auto-tls and --peer-auto-tls are valid", GROUP_TLS, KIND_NUMBER, FATE_NODE, 1, 100},
    [FLAG_CIPHERS] = {"cipher-suites", NULL, "NAMES",
        "TLS cipher suites for clients and peers, comma-separated (OpenSSL's default)", GROUP_TLS},
    [FLAG_TLS_MIN] = {"tls-min-version", "TLS1.2", "TLS1.2|TLS1.3", "minimum TLS version for clients and peers", GROUP_TLS,
        KIND_CHOICE, FATE_BOTH},
    [FLAG_TLS_MAX] = {"tls-max-version", NULL, "TLS1.2|TLS1.3", "maximum TLS version for clients and peers (OpenSSL's default)",
        GROUP_TLS, KIND_CHOICE, FATE_BOTH},
    [FLAG_MAX_REQUEST] = {"max-request-bytes", "1572864", "BYTES", "maximum size of a client request; at most 8388608",
        GROUP_CLIENTS, KIND_NUMBER, FATE_BOTH, 1024},
    [FLAG_MAX_TXN_OPS] = {"max-txn-ops", "128", "N", "maximum number of operations in a transaction; at most 10000",
        GROUP_CLIENTS, KIND_NUMBER, FATE_BOTH, 1},
    [FLAG_MAX_FILE] = {"max-file-bytes", "0", "BYTES",
        "maximum size of files written through this member's mounts, at most 67108864; 0: each mount has its own limit",
        GROUP_STORE, KIND_NUMBER, FATE_NODE, 0, STAGE_TAKE_MAX_BYTES},
    [FLAG_REUSE_PORT] = {"socket-reuse-port", NULL, NULL,
        "share the listening ports with other processes that use this flag (SO_REUSEPORT)", GROUP_MEMBER, KIND_SWITCH,
        FATE_BOTH},
    [FLAG_COMPACTION_ROWS] = {"compaction-batch-limit", "1000", "N",
        "revisions to remove at a time during a compaction, at most", GROUP_STORE, KIND_NUMBER,
        FATE_NODE, 1, 100000},
    [FLAG_COMPACTION_SLEEP] = {"compaction-sleep-interval", "10ms", "D", "pause between these batches", GROUP_STORE,
        KIND_DURATION, FATE_NODE, 0, 60000},
    [FLAG_WARN_APPLY] = {"warning-apply-duration", "100ms", "D",
        "warn about changes that take longer than this to apply; 0: never", GROUP_LOG, KIND_DURATION},
    [FLAG_GATES] = {"feature-gates", NULL, "NAME=BOOL,...",
        "etcd's feature gates are accepted but have no effect; the log gives the reason", GROUP_LOG},
    [FLAG_LOG_LEVEL] = {"log-level", "info", "LEVEL", "debug, info, warn or error", GROUP_LOG},
    [FLAG_LOG_FORMAT] = {"log-format", "text", "text|console|json", "console is the same as text; json uses etcd's keys",
        GROUP_LOG, KIND_CHOICE},
    [FLAG_LOG_OUTPUTS] = {"log-outputs", "stderr", "OUTPUTS", "log destinations, comma-separated: stderr, stdout or files",
        GROUP_LOG},
    [FLAG_CONFIG_FILE] = {"config-file", NULL, "PATH",
        "read the flags from this YAML or JSON file; other flags and environment variables are then ignored", GROUP_OURS,
        KIND_TEXT, FATE_ACTION},
    [FLAG_MOUNT] = {"mount", NULL, "DIR[,OPTION...]", "mount the keys at this directory; may be repeated", GROUP_OURS},
    [FLAG_NO_SIDECAR] = {"no-sidecar", NULL, NULL, "do not serve etcd's API", GROUP_OURS, KIND_SWITCH},
    [FLAG_NO_SANDBOX] = {"no-sandbox", NULL, NULL, "do not restrict the node and the API server with seccomp and Landlock",
        GROUP_OURS, KIND_SWITCH},
    [FLAG_RESTORE] = {"restore-snapshot", NULL, "FILE", "create a new data directory from this backup, and exit", GROUP_OURS,
        KIND_TEXT, FATE_ACTION},
    [FLAG_SKIP_HASH] = {"skip-hash-check", NULL, NULL,
        "with --restore-snapshot: accept an etcd snapshot without a hash, or with a wrong one", GROUP_OURS, KIND_SWITCH,
        FATE_ACTION},
    [FLAG_BUMP_REVISION] = {"bump-revision", "0", "N",
        "with --restore-snapshot: increase the revision by N, which must exceed the number of revisions written since the "
        "backup", GROUP_OURS, KIND_NUMBER, FATE_ACTION, 0, 1000000000000000},
    [FLAG_MARK_COMPACTED] = {"mark-compacted", NULL, NULL,
        "with --bump-revision: mark the revisions before as compacted, so that watchers notice the restore", GROUP_OURS,
        KIND_SWITCH, FATE_ACTION},
    [FLAG_VERSION] = {"version", NULL, NULL, "print the version and exit", GROUP_OURS, KIND_SWITCH, FATE_ACTION},
    [FLAG_HELP] = {"help", NULL, NULL, "print this help and exit", GROUP_OURS, KIND_SWITCH, FATE_ACTION},

    /* ---- the sidecar's ---- */
    {"max-concurrent-streams", NULL, "N", "maximum number of concurrent streams per client connection (10000)", GROUP_CLIENTS,
        KIND_NUMBER, FATE_SIDECAR, 1, UINT32_MAX},
    {"max-unread-bytes", NULL, "N", "memory for answers that clients have not read (536870912)", GROUP_CLIENTS, KIND_NUMBER,
        FATE_SIDECAR, 32u << 20, 1ull << 40},
    {"max-open-request-bytes", NULL, "N", "memory for requests of clients that are being served (268435456)", GROUP_CLIENTS,
        KIND_NUMBER, FATE_SIDECAR, 32u << 20, 1ull << 40},
    {"max-watch-bytes", NULL, "N", "memory for the watches of clients (1073741824)", GROUP_CLIENTS, KIND_NUMBER, FATE_SIDECAR,
        32u << 20, 1ull << 40},
    {"incomplete-request-timeout", NULL, "D", "end requests of clients that stay incomplete for this long (30s)", GROUP_CLIENTS,
        KIND_DURATION, FATE_SIDECAR, 1000, UINT32_MAX},
    {"grpc-loops", NULL, "N", "number of threads that serve clients (1)", GROUP_CLIENTS, KIND_NUMBER, FATE_SIDECAR, 1, 64},
    {"grpc-keepalive-min-time", NULL, "D", "disconnect clients that send pings more often than this (5s)", GROUP_CLIENTS,
        KIND_DURATION, FATE_SIDECAR},
    {"grpc-keepalive-interval", NULL, "D", "ping clients that have been silent for this long; 0: never (2h)", GROUP_CLIENTS,
        KIND_DURATION, FATE_SIDECAR},
    {"grpc-keepalive-timeout", NULL, "D", "disconnect clients that do not answer a ping within this time (20s)", GROUP_CLIENTS,
        KIND_DURATION, FATE_SIDECAR},
    {"auth-token", NULL, "SPEC",
        "type of the tokens issued to users: simple, or jwt,sign-method=M,pub-key=F,priv-key=F,ttl=D (simple)", GROUP_CLIENTS,
        KIND_TEXT, FATE_SIDECAR},
    {"auth-token-ttl", NULL, "S", "seconds after which an unused simple token expires (300)", GROUP_CLIENTS, KIND_NUMBER,
        FATE_SIDECAR, 1, UINT32_MAX},
    {"bcrypt-cost", NULL, "N", "bcrypt cost for hashing passwords (10)", GROUP_CLIENTS, KIND_NUMBER, FATE_SIDECAR, 4, 31},
    {"watch-progress-notify-interval", NULL, "D", "interval of progress notifications to idle watches (10m)", GROUP_CLIENTS,
        KIND_DURATION, FATE_SIDECAR, 100},

    {"listen-client-http-urls", NULL, "URLS",
        "URLs to listen on for HTTP without gRPC; --listen-client-urls then serves only gRPC", GROUP_CLIENTS, KIND_URLS,
        FATE_SIDECAR},
    {"listen-metrics-urls", NULL, "URLS", "additional URLs to listen on, only for /metrics, /health, /livez and /readyz",
        GROUP_CLIENTS, KIND_URLS, FATE_SIDECAR},
    {"metrics", "basic", "basic|extensive", "accepted for compatibility with etcd: all metrics are always served",
        GROUP_CLIENTS, KIND_CHOICE},
    {"warning-unary-request-duration", NULL, "D", "warn about calls that take longer than this; 0: never (300ms)", GROUP_LOG,
        KIND_DURATION, FATE_SIDECAR},
    {"enable-grpc-gateway", "true", NULL, "serve etcd's JSON API below /v3/", GROUP_CLIENTS, KIND_SWITCH, FATE_SIDECAR},
    {"ui", "true", NULL, "serve the web page below /ui/", GROUP_CLIENTS, KIND_SWITCH, FATE_SIDECAR},
    {"cors", NULL, "ORIGINS",
        "origins from which browsers may use the API, comma-separated, like https://example.com; * for all", GROUP_CLIENTS,
        KIND_TEXT, FATE_SIDECAR},
    {"host-whitelist", NULL, "NAMES", "host names accepted in plain HTTP requests (any)", GROUP_CLIENTS, KIND_TEXT,
        FATE_SIDECAR},

    /* ---- etcd's, of things that are otherwise here ---- */
    {"backend-batch-interval", NULL, "D", "changes are committed immediately", 0, KIND_DURATION, FATE_IDLE},
    {"backend-batch-limit", NULL, "N", "changes are committed immediately", 0, KIND_TEXT, FATE_IDLE},
    {"backend-bbolt-freelist-type", NULL, "TYPE", "the store is LMDB, not bbolt", 0, KIND_TEXT, FATE_IDLE},
    {"bootstrap-defrag-threshold-megabytes", NULL, "N", "the store reuses free pages; see --defragment-free-bytes", 0,
        KIND_TEXT, FATE_IDLE},
    {"client-cert-file", NULL, "PATH", "members do not connect to client URLs", 0, KIND_TEXT, FATE_IDLE},
    {"client-key-file", NULL, "PATH", "members do not connect to client URLs", 0, KIND_TEXT, FATE_IDLE},
    {"compact-hash-check-time", NULL, "D", "members do not compare their data automatically; use etcdctl endpoint hashkv", 0,
        KIND_DURATION, FATE_LESS},
    {"corrupt-check-time", NULL, "D", "members do not compare their data automatically; use etcdctl endpoint hashkv", 0,
        KIND_DURATION, FATE_LESS},
    {"discovery", "", "URL", "discovery services are not supported; list the members in --initial-cluster", 0, KIND_TEXT,
        FATE_REFUSED},
    {"discovery-endpoints", "", "URLS", "discovery services are not supported; list the members in --initial-cluster", 0,
        KIND_TEXT, FATE_REFUSED},
    {"discovery-token", "", "TEXT", "discovery services are not supported; list the members in --initial-cluster", 0, KIND_TEXT,
        FATE_REFUSED},
    {"discovery-srv", "", "DOMAIN", "discovery by DNS is not supported; list the members in --initial-cluster", 0, KIND_TEXT,
        FATE_REFUSED},
    {"discovery-srv-name", NULL, "TEXT", "discovery by DNS is not supported", 0, KIND_TEXT, FATE_IDLE},
    {"discovery-cacert", NULL, "PATH", "discovery services are not supported", 0, KIND_TEXT, FATE_IDLE},
    {"discovery-cert", NULL, "PATH", "discovery services are not supported", 0, KIND_TEXT, FATE_IDLE},
    {"discovery-dial-timeout", NULL, "D", "discovery services are not supported", 0, KIND_DURATION, FATE_IDLE},
    {"discovery-fallback", NULL, "TEXT", "discovery services are not supported", 0, KIND_TEXT, FATE_IDLE},
    {"discovery-insecure-skip-tls-verify", NULL, NULL, "discovery services are not supported", 0, KIND_SWITCH, FATE_IDLE},
    {"discovery-insecure-transport", NULL, NULL, "discovery services are not supported", 0, KIND_SWITCH, FATE_IDLE},
    {"discovery-keepalive-time", NULL, "D", "discovery services are not supported", 0, KIND_DURATION, FATE_IDLE},
    {"discovery-keepalive-timeout", NULL, "D", "discovery services are not supported", 0, KIND_DURATION, FATE_IDLE},
    {"discovery-key", NULL, "PATH", "discovery services are not supported", 0, KIND_TEXT, FATE_IDLE},
    {"discovery-password", NULL, "TEXT", "discovery services are not supported", 0, KIND_TEXT, FATE_IDLE},
    {"discovery-proxy", NULL, "URL", "discovery services are not supported", 0, KIND_TEXT, FATE_IDLE},
    {"discovery-request-timeout", NULL, "D", "discovery services are not supported", 0, KIND_DURATION, FATE_IDLE},
    {"discovery-user", NULL, "TEXT", "discovery services are not supported", 0, KIND_TEXT, FATE_IDLE},
    {"distributed-tracing-address", NULL, "ADDRESS", "distributed tracing is not supported", 0, KIND_TEXT, FATE_IDLE},
    {"distributed-tracing-instance-id", NULL, "TEXT", "distributed tracing is not supported", 0, KIND_TEXT, FATE_IDLE},
    {"distributed-tracing-sampling-rate", NULL, "N", "distributed tracing is not supported", 0, KIND_TEXT, FATE_IDLE},
    {"distributed-tracing-service-name", NULL, "TEXT", "distributed tracing is not supported", 0, KIND_TEXT, FATE_IDLE},
    {"enable-distributed-tracing", NULL, NULL, "distributed tracing is not supported", 0, KIND_SWITCH, FATE_LESS},
    {"downgrade-check-time", NULL, "D", "members announce their version immediately", 0, KIND_DURATION, FATE_IDLE},
    {"enable-pprof", NULL, NULL, "Go profiles are not available", 0, KIND_SWITCH, FATE_IDLE},
    {"initial-election-tick-advance", NULL, NULL, "a starting member always waits a full election timeout for a leader", 0,
        KIND_SWITCH, FATE_IDLE},
    {"logger", "zap", "zap", "accepted for compatibility with etcd; see --log-format", GROUP_LOG, KIND_CHOICE},
    {"enable-log-rotation", NULL, NULL, "use logrotate(8) with copytruncate", 0, KIND_SWITCH, FATE_LESS},
    {"log-rotation-config-json", NULL, "JSON", "use logrotate(8) with copytruncate", 0, KIND_TEXT, FATE_IDLE},
    {"max-snapshots", NULL, "N", "old checkpoints are removed once a newer one is on disk", 0, KIND_TEXT, FATE_IDLE},
    {"max-wals", NULL, "N", "log files are removed once a checkpoint covers them", 0, KIND_TEXT, FATE_IDLE},
    {"memory-mlock", NULL, NULL, "the store is read through the system's page cache", 0, KIND_SWITCH, FATE_IDLE},
    {"pre-vote", NULL, NULL, "pre-vote is always enabled", 0, KIND_SWITCH, FATE_IDLE},
    {"raft-read-timeout", NULL, "D", "unreachable peers are detected by missing heartbeats", 0, KIND_DURATION, FATE_IDLE},
    {"raft-write-timeout", NULL, "D", "unreachable peers are detected by missing heartbeats", 0, KIND_DURATION, FATE_IDLE},
    {"socket-reuse-address", NULL, NULL, "SO_REUSEADDR is always set", 0, KIND_SWITCH, FATE_IDLE},
    {"unsafe-no-fsync", NULL, NULL, "writes are always synced to disk before they are acknowledged", 0, KIND_SWITCH, FATE_IDLE},
    {"v2-deprecation", NULL, "STATE", "the v2 API is not supported", 0, KIND_TEXT, FATE_IDLE},

    /* ---- of etcd 3.6 and before ---- */
    {"experimental-compact-hash-check-enabled", NULL, NULL,
        "members do not compare their data automatically; use etcdctl endpoint hashkv", 0, KIND_SWITCH, FATE_LESS},
    {"experimental-enable-lease-checkpoint", NULL, NULL, "the remaining time of leases is always kept when the leader changes",
        0, KIND_SWITCH, FATE_IDLE},
    {"experimental-enable-lease-checkpoint-persist", NULL, NULL,
        "the remaining time of leases is always kept when the leader changes", 0, KIND_SWITCH, FATE_IDLE},
    {"experimental-initial-corrupt-check", NULL, NULL, "checksums of the log and of checkpoints are always verified", 0,
        KIND_SWITCH, FATE_IDLE},
    {"experimental-stop-grpc-service-on-defrag", NULL, NULL, "clients are served during a defragmentation", 0, KIND_SWITCH,
        FATE_IDLE},
    {"experimental-txn-mode-write-with-shared-buffer", NULL, NULL, "the store has no write buffer", 0, KIND_SWITCH, FATE_IDLE},
    {"enable-v2", NULL, NULL, "the v2 API is not supported", 0, KIND_SWITCH, FATE_LESS},
    {"debug", NULL, NULL, "use --log-level debug", 0, KIND_SWITCH, FATE_IDLE},
    {"log-package-levels", NULL, "TEXT", "use --log-level", 0, KIND_TEXT, FATE_IDLE},
    {"proxy", "off", "MODE", "proxy mode is not supported", 0, KIND_TEXT, FATE_REFUSED},
    {"proxy-dial-timeout", NULL, "MS", "proxy mode is not supported", 0, KIND_TEXT, FATE_IDLE},
    {"proxy-failure-wait", NULL, "MS", "proxy mode is not supported", 0, KIND_TEXT, FATE_IDLE},
    {"proxy-read-timeout", NULL, "MS", "proxy mode is not supported", 0, KIND_TEXT, FATE_IDLE},
    {"proxy-refresh-interval", NULL, "MS", "proxy mode is not supported", 0, KIND_TEXT, FATE_IDLE},
    {"proxy-write-timeout", NULL, "MS", "proxy mode is not supported", 0, KIND_TEXT, FATE_IDLE},
};
/* clang-format on */

#define N_ROWS (sizeof(rows) / sizeof(rows[0]))
_Static_assert(N_ROWS <= FLAG_ROWS_MAX, "a parse has room for all");

const struct flag_row *config_row(size_t i)
{
    return i < N_ROWS ? &rows[i] : NULL;
}

const char *config_flag_name(enum flag f)
{
    return rows[f].name;
}

bool config_restricts(int f)
{
    switch (f) {
    case FLAG_CLIENT_CA:
    case FLAG_CLIENT_AUTH:
    case FLAG_CLIENT_HOSTNAME:
    case FLAG_CLIENT_CN:
    case FLAG_CLIENT_CRL:
    case FLAG_PEER_CA:
    case FLAG_PEER_AUTH:
    case FLAG_PEER_HOSTNAME:
    case FLAG_PEER_CN:
    case FLAG_PEER_CRL:
    case FLAG_CIPHERS:
    case FLAG_TLS_MIN:
        return true;
    default:
        return strcmp(rows[f].name, "host-whitelist") == 0;
    }
}

/* ---- names ---- */

static int find(const char *name, size_t len)
{
    for (size_t i = 0; i < N_ROWS; i++) {
        size_t at = 0;

        while (at < len && rows[i].name[at] != '\0' && nearest_fold(name[at]) == rows[i].name[at])
            at++;
        if (at == len && rows[i].name[at] == '\0')
            return (int)i;
    }
    return -1;
}

int config_find(const char *name, size_t len)
{
    static const char before[] = "experimental-", other_catchup[] = "experimental-snapshot-catch-up-entries";
    size_t skip = sizeof(before) - 1;
    int f = find(name, len);

    if (f >= 0 || len <= skip)
        return f;
    for (size_t i = 0; i < skip; i++)
        if (nearest_fold(name[i]) != before[i])
            return -1;
    if (len == sizeof(other_catchup) - 1 && strncasecmp(name, other_catchup, len) == 0)
        return FLAG_CATCHUP;
    return find(name + skip, len - skip);
}

const char *config_suggest(const char *name, size_t len)
{
    struct nearest n = nearest_to(name, len);

    for (size_t i = 0; i < N_ROWS; i++)
        nearest_try(&n, rows[i].name);
    return n.word;
}

/* ---- --help ---- */

#define HELP_COLUMN 39

static void print_row(const struct flag_row *r, FILE *out)
{
    char name[128], line[768];

    snprintf(name, sizeof(name), "--%s%s%s", r->name, r->what != NULL ? " " : "", r->what != NULL ? r->what : "");
    snprintf(line, sizeof(line), r->initial != NULL ? "  %-*s %s (%s)" : "  %-*s %s", HELP_COLUMN - 3, name, r->help, r->initial);
    help_print(line, HELP_COLUMN, out);
}

void config_print_usage(FILE *out)
{
    struct bytes idle;

    help_print("Usage: quorumfsd [--FLAG VALUE | --FLAG=VALUE]...\nRuns a member of a quorumfs cluster. Flags have the names and "
               "defaults of etcd's. Defaults are in parentheses.", 0, out);
    for (int group = 0; group < GROUPS; group++) {
        fputc('\n', out);
        for (size_t i = 0; i < N_ROWS; i++)
            if (rows[i].fate <= FATE_BOTH && (int)rows[i].group == group)
                print_row(&rows[i], out);
    }
    help_print("\nEach flag can also be set by an environment variable: --data-dir by QUORUMFS_DATA_DIR or ETCD_DATA_DIR.\n\n"
               "These flags of etcd are accepted but have no effect; the log gives the reason:", 0, out);
    bytes_init(&idle);
    bytes_u8(&idle, ' ');
    for (size_t i = 0; i < N_ROWS; i++) {
        if (rows[i].fate == FATE_IDLE || rows[i].fate == FATE_LESS) {
            bytes_u8(&idle, ' ');
            bytes_append(&idle, slice_from_str(rows[i].name));
        }
    }
    bytes_u8(&idle, '\0');
    if (bytes_status(&idle) == 0)
        help_print((const char *)idle.data, 2, out);
    bytes_fini(&idle);
}
