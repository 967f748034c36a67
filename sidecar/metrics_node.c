/* metrics_node.c - the node's own figures in /metrics, from its status (docs/formats/socket.md, "STATUS_REPLY"). A node of
 * another version may lack some: then their names are not there. */
#include "sidecar/pages.h"

#include <jansson.h>

static uint64_t number_of(const json_t *object, const char *name)
{
    const json_t *v = json_object_get(object, name);

    return json_is_integer(v) ? (uint64_t)json_integer_value(v) : 0;
}

static void number(const json_t *status, struct bytes *out, const char *key, const char *name, const char *type, const char *help)
{
    if (json_is_integer(json_object_get(status, key)))
        metrics_single(out, name, type, help, number_of(status, key));
}

/* ---- histograms: {"first_ns":N,"sum_ns":N,"counts":[...]}, each class up to twice the last ---- */

/* label: "" or one with a comma behind it. */
static void samples(const json_t *h, struct bytes *out, const char *name, const char *label)
{
    const json_t *counts = json_object_get(h, "counts");
    double bound_s = (double)number_of(h, "first_ns") / 1e9;
    size_t n = json_array_size(counts), label_len = strlen(label);
    unsigned long long below = 0;

    for (size_t i = 0; i < n; i++, bound_s *= 2) {
        below += (unsigned long long)json_integer_value(json_array_get(counts, i));
        if (i + 1 < n)
            page_put(out, "%s_bucket{%sle=\"%.6g\"} %llu\n", name, label, bound_s, below);
        else
            page_put(out, "%s_bucket{%sle=\"+Inf\"} %llu\n", name, label, below);
    }
    if (json_array_size(counts) == 0)
        page_put(out, "%s_bucket{%sle=\"+Inf\"} 0\n", name, label);
    if (label_len != 0) {
        page_put(out, "%s_sum{%.*s} %.9f\n", name, (int)label_len - 1, label, (double)number_of(h, "sum_ns") / 1e9);
        page_put(out, "%s_count{%.*s} %llu\n", name, (int)label_len - 1, label, below);
    } else {
        page_put(out, "%s_sum %.9f\n%s_count %llu\n", name, (double)number_of(h, "sum_ns") / 1e9, name, below);
    }
}

static void histogram(const json_t *status, struct bytes *out, const char *key, const char *name, const char *help)
{
    const json_t *h = json_object_get(status, key);

    if (!json_is_object(h))
        return;
    metrics_family(out, name, "histogram", help);
    samples(h, out, name, "");
}

/* ---- other members: a member alone has one sample without a label, so that an alert on it finds data ---- */

static void of_peers(const json_t *peers, struct bytes *out, const char *key, const char *name, const char *label,
                     const char *help)
{
    metrics_family(out, name, "counter", help);
    for (size_t i = 0; i < json_array_size(peers); i++) {
        const json_t *peer = json_array_get(peers, i);
        const char *id = json_string_value(json_object_get(peer, "id"));

        if (id != NULL)
            page_put(out, "%s{%s=\"%.16s\"} %llu\n", name, label, id, (unsigned long long)number_of(peer, key));
    }
    if (json_array_size(peers) == 0)
        page_put(out, "%s 0\n", name);
}

static void peers_clocks(const json_t *peers, struct bytes *out)
{
    static const char name[] = "quorumfs_node_peer_clock_seconds";
    bool begun = false;

    for (size_t i = 0; i < json_array_size(peers); i++) {
        const json_t *peer = json_array_get(peers, i), *clock = json_object_get(peer, "clock_ms");
        const char *id = json_string_value(json_object_get(peer, "id"));

        if (id == NULL || clock == NULL)
            continue;
        if (!begun)
            metrics_family(out, name, "gauge", "How far a member's clock is ahead of this node's, at least.");
        begun = true;
        page_put(out, "%s{To=\"%.16s\"} %.3f\n", name, id, json_number_value(clock) / 1000);
    }
}

static void peers_figures(const json_t *peers, struct bytes *out)
{
    static const char round_trips[] = "etcd_network_peer_round_trip_time_seconds";

    if (!json_is_array(peers))
        return;
    of_peers(peers, out, "sent_bytes", "etcd_network_peer_sent_bytes_total", "To", "Bytes sent to a member.");
    of_peers(peers, out, "received_bytes", "etcd_network_peer_received_bytes_total", "From", "Bytes received from a member.");
    of_peers(peers, out, "frames_dropped", "etcd_network_peer_sent_failures_total", "To",
             "Messages to a member that were dropped: no connection, or the queue was full.");
    peers_clocks(peers, out);
    metrics_family(out, round_trips, "histogram", "Round-trip time to a member.");
    for (size_t i = 0; i < json_array_size(peers); i++) {
        const json_t *peer = json_array_get(peers, i);
        const char *id = json_string_value(json_object_get(peer, "id"));
        char label[32];

        if (id == NULL)
            continue;
        snprintf(label, sizeof label, "To=\"%.16s\",", id);
        samples(json_object_get(peer, "round_trips"), out, round_trips, label);
    }
    if (json_array_size(peers) == 0)
        samples(NULL, out, round_trips, "");
}

/* ---- mounts and certificates ---- */

static void put_label(struct bytes *out, const char *text)
{
    for (; *text != '\0'; text++) {
        if (*text == '"' || *text == '\\' || *text == '\n')
            bytes_u8(out, '\\');
        bytes_u8(out, *text == '\n' ? 'n' : (uint8_t)*text);
    }
}

/* One figure for each of a list, told apart by a text of its own. */
static void each_by_text(const json_t *list, const char *label, const char *text, const char *figure, const char *name,
                         const char *help, struct bytes *out)
{
    json_t *one;
    size_t i;

    if (json_array_size(list) != 0)
        metrics_family(out, name, "gauge", help);
    json_array_foreach(list, i, one)
    {
        const char *value = json_string_value(json_object_get(one, text));

        page_put(out, "%s{%s=\"", name, label);
        put_label(out, value != NULL ? value : "");
        page_put(out, "\"} %lld\n", (long long)json_integer_value(json_object_get(one, figure)));
    }
}

/* ---- all ---- */

static void consensus(const json_t *status, struct bytes *out)
{
    number(status, out, "commit_index", "etcd_server_proposals_committed_total", "gauge",
           "Index of the last entry that was committed.");
    number(status, out, "applied_index", "etcd_server_proposals_applied_total", "gauge",
           "Index of the last entry that was applied.");
    number(status, out, "proposals_waiting", "etcd_server_proposals_pending", "gauge", "Proposals in progress at the node.");
    number(status, out, "proposals_failed_total", "etcd_server_proposals_failed_total", "counter",
           "Proposals that failed: no leader, or timeout.");
    number(status, out, "slow_applies_total", "etcd_server_slow_apply_total", "counter",
           "Changes that took longer to apply than --warning-apply-duration.");
    number(status, out, "barriers_waiting", "quorumfs_node_barriers_pending", "gauge",
           "Linearizable reads in progress at the node.");
    number(status, out, "barriers_failed_total", "etcd_server_read_indexes_failed_total", "counter",
           "Linearizable reads that failed: no leader, or timeout.");
}

static void changes(const json_t *status, struct bytes *out)
{
    number(status, out, "puts_total", "etcd_mvcc_put_total", "counter", "Puts applied.");
    number(status, out, "deletes_total", "etcd_mvcc_delete_total", "counter", "Deletes applied.");
    number(status, out, "txns_total", "etcd_mvcc_txn_total", "counter", "Transactions applied.");
    number(status, out, "leases_granted_total", "etcd_debugging_lease_granted_total", "counter", "Leases granted.");
    number(status, out, "leases_revoked_total", "etcd_debugging_lease_revoked_total", "counter", "Leases revoked or expired.");
    number(status, out, "leases_expired_total", "etcd_debugging_server_lease_expired_total", "counter", "Leases expired.");
    number(status, out, "leases_renewed_total", "etcd_debugging_lease_renewed_total", "counter", "Renewals as the leader.");
    number(status, out, "peer_frames_dropped", "etcd_server_heartbeat_send_failures_total", "counter",
           "Heartbeats and other messages to members that could not be sent.");
}

static void checkpoints(const json_t *status, struct bytes *out)
{
    number(status, out, "checkpoint_index", "quorumfs_node_checkpoint_index", "gauge",
           "Log index of the newest checkpoint.");
    number(status, out, "checkpoint_bytes", "quorumfs_node_checkpoint_bytes", "gauge", "Size of the newest checkpoint.");
    number(status, out, "checkpoint_log_bytes", "quorumfs_node_checkpoint_log_bytes", "gauge",
           "Bytes of the log applied since the newest checkpoint.");
    number(status, out, "checkpoints_total", "quorumfs_node_checkpoints_total", "counter",
           "Checkpoints written by the node's process.");
    number(status, out, "checkpoints_failed_total", "quorumfs_node_checkpoints_failed_total", "counter",
           "Checkpoints that the node's process failed to write.");
}

static void integrity(const json_t *status, struct bytes *out)
{
    const json_t *member;
    size_t i, differing = 0;

    json_array_foreach(json_object_get(status, "members"), i, member)
    {
        differing += json_is_true(json_object_get(member, "differs"));
    }
    metrics_single(out, "quorumfs_node_members_differing", "gauge", "Members whose results of applying differ from this node's.",
                   differing);
    number(status, out, "scrub_passes_total", "quorumfs_node_scrub_passes_total", "counter",
           "Complete checks of the store by the node's process.");
}

void metrics_node(struct slice json, struct bytes *out)
{
    json_t *status = json.len > 0 ? json_loadb((const char *)json.data, json.len, 0, NULL) : NULL;

    metrics_single(out, "quorumfs_node_responding", "gauge", "Whether the node has answered for this page.",
                   json_is_object(status));
    if (json_is_object(status)) {
        changes(status, out);
        metrics_single(out, "quorumfs_node_apply_stall_seconds", "gauge", "How long applying has stalled.",
                       number_of(status, "apply_stalls_ms") / 1000);
        consensus(status, out);
        checkpoints(status, out);
        integrity(status, out);
        metrics_single(out, "quorumfs_node_disk_full", "gauge", "Whether the node waits for free disk space.",
                       json_is_true(json_object_get(status, "disk_full")));
        metrics_single(out, "quorumfs_node_disk_wait_seconds", "gauge", "How long a write has waited for the disk.",
                       number_of(status, "disk_waits_ms") / 1000);
        number(status, out, "readers_pinning", "quorumfs_node_readers_pinning", "gauge",
               "Processes that hold an old snapshot of the store.");
        number(status, out, "log_written_bytes", "etcd_disk_wal_write_bytes_total", "gauge", "Bytes written to the log.");
        histogram(status, out, "log_syncs", "etcd_disk_wal_fsync_duration_seconds", "Duration of log syncs.");
        histogram(status, out, "log_writes", "etcd_disk_wal_write_duration_seconds", "Duration of log writes.");
        histogram(status, out, "store_commits", "etcd_disk_backend_commit_duration_seconds",
                  "Duration of commits of store transactions.");
        peers_figures(json_object_get(status, "peers"), out);
        each_by_text(json_object_get(status, "mounts"), "mount", "path", "backlog", "quorumfs_node_mount_backlog",
                     "Names whose inotify events a mount of this node has not raised yet.", out);
        each_by_text(json_object_get(status, "certificates"), "file", "file", "left_s", "quorumfs_node_certificate_left_seconds",
                     "Time until a certificate of the node expires; negative after that.", out);
    }
    json_decref(status);
}
