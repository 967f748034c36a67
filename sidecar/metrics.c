/* metrics.c - /metrics in Prometheus' text format; docs/metrics.md lists what it says. */
#include "sidecar/large.h"
#include "sidecar/pages.h"

#include <dirent.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/resource.h>
#include <time.h>
#include <unistd.h>

static const char *const code_names[] = {
    "OK",           "Canceled",          "Unknown",            "InvalidArgument", "DeadlineExceeded", "NotFound",
    "AlreadyExists", "PermissionDenied", "ResourceExhausted",  "FailedPrecondition", "Aborted",       "OutOfRange",
    "Unimplemented", "Internal",         "Unavailable",        "DataLoss",        "Unauthenticated",
};

/* ---- /metrics ---- */

void metrics_family(struct bytes *out, const char *name, const char *type, const char *help)
{
    page_put(out, "# HELP %s %s\n# TYPE %s %s\n", name, help, name, type);
}

void metrics_single(struct bytes *out, const char *name, const char *type, const char *help, uint64_t value)
{
    metrics_family(out, name, type, help);
    page_put(out, "%s %llu\n", name, (unsigned long long)value);
}

static void memory(struct bytes *out)
{
    unsigned long size = 0, resident = 0, shared = 0;
    FILE *f = fopen("/proc/self/statm", "re");
    unsigned long page = (unsigned long)sysconf(_SC_PAGESIZE);

    if (f == NULL)
        return;
    if (fscanf(f, "%lu %lu %lu", &size, &resident, &shared) == 3) {
        metrics_single(out, "process_virtual_memory_bytes", "gauge", "Address space, the map of the store included.",
                       size * page);
        metrics_single(out, "process_resident_memory_bytes", "gauge", "Resident memory, the map of the store included.",
               resident * page);
        metrics_single(out, "quorumfs_grpc_anonymous_memory_bytes", "gauge", "Resident memory without files and maps.",
               (resident - shared) * page);
    }
    fclose(f);
}

static void label_method(struct bytes *out, const struct grpc_method *m)
{
    const char *slash = strrchr(m->path, '/');

    page_put(out, "grpc_method=\"%s\",grpc_service=\"%.*s\",grpc_type=\"%s\"", slash + 1, (int)(slash - m->path - 1),
             m->path + 1, m->kind == GRPC_UNARY ? "unary" : m->asks_once ? "server_stream" : "bidi_stream");
}

/* One counter of each method, `at` bytes into its sums. */
static void by_method(const struct figures *f, struct bytes *out, const char *name, const char *help, size_t at)
{
    metrics_family(out, name, "counter", help);
    for (size_t i = 0; i < f->n_methods; i++) {
        uint64_t v;

        memcpy(&v, (const uint8_t *)&f->methods[i].sums + at, sizeof v);
        page_put(out, "%s{", name);
        label_method(out, f->methods[i].method);
        page_put(out, "} %llu\n", (unsigned long long)v);
    }
}

static void durations(const struct grpc_method_counts *m, struct bytes *out)
{
    uint64_t below = 0;

    for (size_t class = 0; class <= GRPC_CLASSES; class++) {
        below += m->sums.by_class[class];
        page_put(out, "grpc_server_handling_seconds_bucket{");
        label_method(out, m->method);
        if (class < GRPC_CLASSES)
            page_put(out, ",le=\"%g\"} %llu\n", grpc_class_ms(class) / 1000.0, (unsigned long long)below);
        else
            page_put(out, ",le=\"+Inf\"} %llu\n", (unsigned long long)below);
    }
    page_put(out, "grpc_server_handling_seconds_sum{");
    label_method(out, m->method);
    page_put(out, "} %.9f\ngrpc_server_handling_seconds_count{", (double)m->sums.took_ns / 1e9);
    label_method(out, m->method);
    page_put(out, "} %llu\n", (unsigned long long)below);
}

static void calls(const struct figures *f, struct bytes *out)
{
    by_method(f, out, "grpc_server_started_total", "Calls started, by method.", offsetof(struct grpc_method_sums, started));
    by_method(f, out, "grpc_server_msg_received_total", "Messages received, by method.",
              offsetof(struct grpc_method_sums, messages_received));
    by_method(f, out, "grpc_server_msg_sent_total", "Messages sent, by method.",
              offsetof(struct grpc_method_sums, messages_sent));
    /* Zeros too: a rate needs the value before the first one. */
    metrics_family(out, "grpc_server_handled_total", "counter", "Calls ended, by method and code.");
    for (size_t i = 0; i < f->n_methods; i++) {
        for (size_t code = 0; code < sizeof code_names / sizeof code_names[0]; code++) {
            page_put(out, "grpc_server_handled_total{grpc_code=\"%s\",", code_names[code]);
            label_method(out, f->methods[i].method);
            page_put(out, "} %llu\n", (unsigned long long)f->methods[i].sums.by_code[code]);
        }
    }
    metrics_family(out, "grpc_server_handling_seconds", "histogram", "Duration of calls from start to end.");
    for (size_t i = 0; i < f->n_methods; i++)
        durations(&f->methods[i], out);
}

static void watches(const struct figures *f, struct bytes *out)
{
    const struct feed_counters *c = &f->feed;

    metrics_single(out, "etcd_debugging_mvcc_watcher_total", "gauge", "Watches.", c->watches);
    metrics_single(out, "etcd_debugging_mvcc_watch_stream_total", "gauge", "Watch streams.", c->streams);
    metrics_single(out, "etcd_debugging_mvcc_slow_watcher_total", "gauge", "Watches that lag behind the newest revision.",
                   c->lagging);
    metrics_single(out, "etcd_debugging_mvcc_events_total", "counter", "Events sent to watches.", c->events_sent);
    metrics_single(out, "quorumfs_grpc_watch_messages_total", "counter", "WatchResponses with events.", c->messages_sent);
    metrics_single(out, "quorumfs_grpc_watch_fell_behind_total", "counter",
           "Times that a watch was paused because its stream was full.", c->fell_behind);
    metrics_single(out, "quorumfs_grpc_watch_compacted_total", "counter",
                   "Watches cancelled because their next revision was compacted.",
           c->compacted);
    metrics_single(out, "quorumfs_grpc_watch_slices_live_total", "counter", "Slices of the log read for live watches.",
           c->slices_live);
    metrics_single(out, "quorumfs_grpc_watch_slices_sweep_total", "counter", "Slices of the log read by the sweep.",
           c->slices_sweep);
    metrics_single(out, "quorumfs_grpc_watch_key_jobs_total", "counter", "Rounds of catching up single keys.", c->key_jobs);
}

static void connections(const struct figures *f, struct bytes *out)
{
    const struct grpc_counters *c = &f->grpc;

    metrics_single(out, "quorumfs_grpc_connections", "gauge", "Open client connections.", c->conns_open);
    metrics_single(out, "quorumfs_grpc_connections_accepted_total", "counter", "Connections accepted.", c->conns_accepted);
    metrics_single(out, "quorumfs_grpc_connections_refused_total", "counter", "Connections closed at the limit.",
                   c->conns_refused);
    metrics_single(out, "quorumfs_grpc_streams", "gauge", "Open calls of streaming methods.", c->streams_open);
    metrics_single(out, "quorumfs_grpc_calls", "gauge", "Open HTTP/2 streams of any kind.", c->calls_open);
    metrics_single(out, "quorumfs_grpc_unknown_methods_total", "counter", "Calls of unknown methods.",
                   c->unknown_methods);
    metrics_single(out, "quorumfs_grpc_resets_received_total", "counter", "RST_STREAM frames received.", c->resets_received);
    metrics_single(out, "quorumfs_grpc_goaways_sent_total", "counter", "GOAWAY frames sent.", c->goaways_sent);
    metrics_single(out, "quorumfs_grpc_throttled_total", "counter", "Times that a connection used up its work budget.",
                   c->throttled);
    metrics_single(out, "quorumfs_grpc_ping_strikes_total", "counter", "Pings received sooner than allowed.", c->ping_strikes);
    metrics_single(out, "quorumfs_grpc_deadline_exceeded_total", "counter", "Calls ended at their deadline.",
                   c->deadline_exceeded);
    metrics_single(out, "quorumfs_grpc_connections_tls_total", "counter", "TLS connections, successful or not.", c->conns_tls);
    metrics_single(out, "quorumfs_grpc_tls_failed_total", "counter", "TLS connections that failed.", c->tls_failed);
    metrics_single(out, "quorumfs_grpc_connections_silent_total", "counter",
                   "Connections closed because a ping was not answered.",
           c->conns_silent);
    metrics_single(out, "quorumfs_grpc_messages_decompressed_total", "counter", "Compressed requests received.",
           c->messages_decompressed);
    metrics_single(out, "etcd_network_client_grpc_received_bytes_total", "counter", "Bytes received from clients.",
                   c->bytes_in);
    metrics_single(out, "etcd_network_client_grpc_sent_bytes_total", "counter", "Bytes sent to clients.", c->bytes_out);
    metrics_single(out, "quorumfs_grpc_input_bytes", "gauge", "Bytes of partially received messages.", c->input_bytes);
    metrics_single(out, "quorumfs_grpc_output_bytes", "gauge", "Bytes of responses and events that wait to be sent.",
           c->output_bytes);
    metrics_single(out, "quorumfs_grpc_pending_bytes", "gauge", "Bytes of requests in progress at the node.", f->pending_bytes);
}

/* One counter of each budget, `at` bytes into its counters. */
static void by_budget(const struct app *app, const struct figures *f, struct bytes *out, const char *name, const char *type,
                      const char *help, size_t at)
{
    metrics_family(out, name, type, help);
    for (unsigned b = 0; b < GRPC_BUDGETS; b++) {
        uint64_t v;

        memcpy(&v, (const uint8_t *)&f->grpc.budgets[b] + at, sizeof v);
        page_put(out, "%s{budget=\"%s\"} %llu\n", name, grpc_budget_name(app->grpc, b), (unsigned long long)v);
    }
}

static void budgets(const struct app *app, const struct figures *f, struct bytes *out)
{
    by_budget(app, f, out, "quorumfs_grpc_budget_used", "gauge", "Bytes or places of a budget that clients hold.",
              offsetof(struct grpc_budget_counters, used));
    by_budget(app, f, out, "quorumfs_grpc_budget_limit", "gauge", "The limit of a budget.",
              offsetof(struct grpc_budget_counters, limit));
    by_budget(app, f, out, "quorumfs_grpc_budget_exhausted", "gauge", "Threads in which a budget is used up.",
              offsetof(struct grpc_budget_counters, exhausted));
    by_budget(app, f, out, "quorumfs_grpc_budget_refused_total", "counter", "Requests that a budget had no room for.",
              offsetof(struct grpc_budget_counters, refused));
    by_budget(app, f, out, "quorumfs_grpc_budget_shed_total", "counter", "Connections closed to make room in a budget.",
              offsetof(struct grpc_budget_counters, shed));
    metrics_single(out, "quorumfs_grpc_requests_incomplete_total", "counter", "Requests ended because they stayed incomplete.",
                   f->grpc.requests_incomplete);
    metrics_single(out, "quorumfs_grpc_connections_mute_total", "counter", "Connections closed because they made no request.",
                   f->grpc.conns_mute);
}

/* ---- the node ---- */

/* These come from the node's file, because the node does not answer during a repair. */
static void damage(struct app *app, struct bytes *out)
{
    struct damage_record record;

    node_line_damage(app->line, &record);
    metrics_single(out, "quorumfs_node_damaged", "gauge", "Whether the store is damaged and cannot be repaired.",
                   record.step == DAMAGE_KEPT);
    metrics_single(out, "quorumfs_node_repairing", "gauge", "Whether the node is repairing its store.",
                   damage_is_being_repaired(&record));
    metrics_single(out, "quorumfs_node_damage_found_total", "counter", "Times that damage was found in this data directory.",
                   record.count);
}

static void node(struct app *app, struct slice json, struct bytes *out)
{
    struct client *client = node_line_client(app->line);
    bool connected = node_line_connected(app->line);
    uint64_t leader = client != NULL && connected ? client_leader(client) : 0;

    metrics_single(out, "etcd_server_has_leader", "gauge", "Whether the node knows a leader.", leader != 0);
    metrics_single(out, "etcd_server_is_leader", "gauge", "Whether the node is the leader.",
           leader != 0 && leader == node_line_member_id(app->line));
    metrics_single(out, "etcd_server_is_learner", "gauge", "Whether the node is a learner.", app->learner);
    metrics_single(out, "etcd_server_leader_changes_seen_total", "counter", "Leader changes seen by this process.",
           app->leader_changes);
    metrics_single(out, "quorumfs_grpc_node_connected", "gauge", "Whether the connection to the node is up.", connected);
    metrics_family(out, "etcd_server_id", "gauge", "The member's id.");
    page_put(out, "etcd_server_id{server_id=\"%llx\"} 1\n", (unsigned long long)node_line_member_id(app->line));
    metrics_family(out, "etcd_server_version", "gauge", "The version of etcd whose API this is.");
    page_put(out, "etcd_server_version{server_version=\"%s\"} 1\n", ETCD_API_VERSION);
    metrics_family(out, "etcd_cluster_version", "gauge", "The cluster version reported to clients.");
    page_put(out, "etcd_cluster_version{cluster_version=\"%.3s\"} 1\n", ETCD_CLUSTER_VERSION);
    metrics_family(out, "quorumfs_grpc_version", "gauge", "The version of this program.");
    page_put(out, "quorumfs_grpc_version{version=\"%s\"} 1\n", QUORUMFS_VERSION);
    damage(app, out);
    metrics_node(json, out);
}

static void store(struct app *app, struct bytes *out)
{
    struct store_read *r = node_line_read(app->line);
    struct store_meta m;
    uint64_t keys, dirs;

    if (r == NULL || store_read_meta(r, &m) < 0)
        return;
    if (store_count(r, &keys, &dirs) == 0)
        metrics_single(out, "etcd_debugging_mvcc_keys_total", "gauge", "Keys.", keys);
    /* What the quota limits: the file has free pages that are used again, and is compared with nothing. */
    metrics_single(out, "etcd_mvcc_db_total_size_in_bytes", "gauge",
                   "Size of keys, values and their history, which the quota limits.",
                   m.logical_bytes);
    metrics_single(out, "etcd_mvcc_db_total_size_in_use_in_bytes", "gauge", "The same value: no defragmentation is needed.",
                   m.logical_bytes);
    metrics_single(out, "quorumfs_store_logical_bytes", "gauge", "The same value.", m.logical_bytes);
    metrics_single(out, "quorumfs_store_file_bytes", "gauge", "Size of the store's file.", m.db_bytes);
    metrics_single(out, "quorumfs_store_file_used_bytes", "gauge", "Bytes in use in the store's file.", m.db_bytes_in_use);
    metrics_family(out, "etcd_server_quota_backend_bytes", "gauge", "The quota.");
    if (m.quota_bytes != 0)
        page_put(out, "etcd_server_quota_backend_bytes %llu\n", (unsigned long long)m.quota_bytes);
    else
        page_put(out, "etcd_server_quota_backend_bytes +Inf\n");
    metrics_single(out, "etcd_debugging_mvcc_current_revision", "gauge", "The newest revision.", (uint64_t)m.revision);
    metrics_single(out, "etcd_debugging_mvcc_compact_revision", "gauge", "The revision of the last compaction.",
           (uint64_t)m.compacted);
    metrics_single(out, "quorumfs_store_removed_revision", "gauge",
                   "Revision before which a running compaction has removed history.",
           (uint64_t)m.removal.main);
}

/* ---- health checks ---- */

static void health(const struct figures *f, struct bytes *out)
{
    static const char *const types[] = {"livez", "readyz"}, *const results[] = {"success", "error"};
    const struct health_counters *c = &f->health;

    metrics_single(out, "etcd_server_health_success", "counter", "Successful requests of /health.", c->success);
    metrics_single(out, "etcd_server_health_failures", "counter", "Failed requests of /health.", c->failures);
    metrics_family(out, "etcd_server_healthcheck", "gauge", "Whether the last check passed.");
    for (size_t t = 0; t < 2; t++)
        for (size_t i = 0; i < HEALTH_CHECKS; i++)
            if (c->checks[t][i][0] + c->checks[t][i][1] > 0)
                page_put(out, "etcd_server_healthcheck{name=\"%s\",type=\"%s\"} %d\n", health_check_name((enum health_check)i),
                         types[t], !c->failing[t][i]);
    metrics_family(out, "etcd_server_healthchecks_total", "counter", "Health checks by result.");
    for (size_t t = 0; t < 2; t++)
        for (size_t i = 0; i < HEALTH_CHECKS; i++)
            for (size_t r = 0; r < 2; r++)
                if (c->checks[t][i][r] > 0)
                    page_put(out, "etcd_server_healthchecks_total{name=\"%s\",status=\"%s\",type=\"%s\"} %llu\n",
                             health_check_name((enum health_check)i), results[r], types[t],
                             (unsigned long long)c->checks[t][i][r]);
}

/* ---- the process ---- */

static unsigned open_files(void)
{
    DIR *dir = opendir("/proc/self/fd");
    unsigned n = 0;

    if (dir == NULL)
        return 0;
    while (readdir(dir) != NULL)
        n++;
    closedir(dir);
    return n > 3 ? n - 3 : 0; /* without ".", ".." and the directory itself */
}

/* Field 22 of the process's stat, in ticks since the machine's start; behind the name, which may hold anything. */
static uint64_t started_s(void)
{
    FILE *f = fopen("/proc/self/stat", "re");
    char line[1024] = "";
    const char *at = NULL;
    struct timespec now, up;
    unsigned long long ticks = 0;

    if (f == NULL)
        return 0;
    if (fgets(line, sizeof line, f) != NULL)
        at = strrchr(line, ')');
    fclose(f);
    if (at == NULL || sscanf(at + 1, " %*c %*d %*d %*d %*d %*d %*u %*u %*u %*u %*u %*u %*u %*d %*d %*d %*d %*d %*d %llu",
                             &ticks) != 1)
        return 0;
    clock_gettime(CLOCK_REALTIME, &now);
    clock_gettime(CLOCK_BOOTTIME, &up);
    return (uint64_t)(now.tv_sec - up.tv_sec) + ticks / (unsigned long long)sysconf(_SC_CLK_TCK);
}

static void process(struct bytes *out)
{
    struct rusage usage;
    struct rlimit limit;

    if (getrusage(RUSAGE_SELF, &usage) == 0) {
        metrics_family(out, "process_cpu_seconds_total", "counter", "User and system CPU time in seconds.");
        page_put(out, "process_cpu_seconds_total %.3f\n",
                 (double)(usage.ru_utime.tv_sec + usage.ru_stime.tv_sec) +
                     (double)(usage.ru_utime.tv_usec + usage.ru_stime.tv_usec) / 1e6);
    }
    metrics_single(out, "process_start_time_seconds", "gauge", "Start time of the process in seconds since 1970.", started_s());
    metrics_single(out, "process_open_fds", "gauge", "Open file descriptors.", open_files());
    if (getrlimit(RLIMIT_NOFILE, &limit) == 0)
        metrics_single(out, "process_max_fds", "gauge", "Maximum number of open file descriptors.", limit.rlim_cur);
    memory(out);
}

static void large_values(const struct app *app, struct bytes *out)
{
    uint64_t count, largest;

    if (app->large == NULL)
        return;
    large_counts(app->large, &count, &largest);
    metrics_single(out, "quorumfs_large_values", "gauge", "Keys with values above --max-request-bytes, which clients cannot put.",
                   count);
    metrics_single(out, "quorumfs_largest_value_bytes", "gauge", "Size of the largest of these values.", largest);
}

static void services(const struct figures *f, struct bytes *out)
{
    uint64_t ranges = 0;

    for (size_t i = 0; i < f->n_methods; i++)
        if (f->methods[i].method == &kv_range || f->methods[i].method == &kv_range_stream)
            ranges += f->methods[i].sums.by_code[GRPC_OK];
    metrics_single(out, "etcd_mvcc_range_total", "counter", "Ranges answered.", ranges);
    metrics_single(out, "quorumfs_grpc_lock_waiters", "gauge", "Calls of Lock and Campaign that wait for their turn.",
                   f->turns);
    metrics_single(out, "quorumfs_grpc_keepalives_pending", "gauge", "LeaseKeepAlive requests in progress.",
                   f->beats);
    metrics_single(out, "quorumfs_grpc_snapshots", "gauge", "Snapshots being written or sent.", f->snapshots);
}

void metrics_write(struct app *app, const struct figures *f, struct slice json, struct bytes *out)
{
    node(app, json, out);
    store(app, out);
    large_values(app, out);
    if (f->methods != NULL) {
        watches(f, out);
        services(f, out);
        connections(f, out);
        budgets(app, f, out);
        calls(f, out);
        health(f, out);
    }
    process(out);
}
