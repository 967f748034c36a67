/* quorumctl status: whether all is well and else what to do, in five lines, and one for mounts; or all figures. */
#include <errno.h>
#include <math.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/text.h"
#include "tools/ctl_name.h"
#include "tools/ctl_status.h"

#define FAR_BEHIND 5000 /* entries that a member has not applied: not a moment's delay any more */
#define STANDS_MS 5000  /* the same of one that takes no entries */
#define SLOW_SYNC_MS 250
#define ROUND_TRIPS_AN_ELECTION 4 /* at least: docs/operations.md */
#define CLOCK_MS 1000   /* by which clocks may differ */
#define CLOCK_FAR_MS 3600000 /* so much can be the cause of other faults */

/* ---- asking ---- */

struct answer {
    bool done;
    uint16_t status;
    struct bytes *json;
    struct ctl *ctl;
};

static void on_status(void *arg, uint16_t status, struct slice json)
{
    struct answer *a = arg;

    a->done = true;
    a->status = status;
    bytes_append(a->json, json);
}

static bool is_answered(void *ctx)
{
    struct answer *a = ctx;

    return a->done || a->ctl->refused;
}

uint16_t ctl_ask_status(struct ctl *c, uint64_t within_ms, struct bytes *json)
{
    struct answer a = {.ctl = c, .json = json};
    const uint64_t until_ms = client_now_ms() + within_ms;
    int64_t ticket = client_status(c->client, until_ms, on_status, &a);

    if (ticket < 0)
        return STATUS_TOO_MANY_REQUESTS;
    if (client_wait(c->client, is_answered, &a, until_ms + 1000) < 0) {
        client_cancel(c->client, ticket);
        return STATUS_TIMEOUT;
    }
    return a.done ? a.status : STATUS_PERMISSION_DENIED;
}

/* ---- reading ---- */

const char *figure_text(const json_t *object, const char *name)
{
    const char *text = json_string_value(json_object_get(object, name));

    return text != NULL ? text : "";
}

double figure_number(const json_t *object, const char *name)
{
    return json_number_value(json_object_get(object, name));
}

bool figure_is(const json_t *object, const char *name)
{
    return json_is_true(json_object_get(object, name));
}

/* It tells its name when it is started. */
static bool was_started(const json_t *member)
{
    return *figure_text(member, "name") != '\0';
}

const char *status_member_name(const json_t *member)
{
    return was_started(member) ? figure_text(member, "name") : figure_text(member, "id");
}

/* Those that have never run come last. */
static int order_members(const void *a, const void *b)
{
    const json_t *one = *(const json_t *const *)a, *other = *(const json_t *const *)b;

    if (was_started(one) != was_started(other))
        return was_started(one) ? -1 : 1;
    return strcmp(status_member_name(one), status_member_name(other));
}

size_t status_members(const json_t *status, const json_t *ret_members[STATUS_MEMBERS_MAX])
{
    const json_t *all = json_object_get(status, "members");
    size_t n = json_array_size(all);

    n = n < STATUS_MEMBERS_MAX ? n : STATUS_MEMBERS_MAX;
    for (size_t i = 0; i < n; i++)
        ret_members[i] = json_array_get(all, i);
    qsort(ret_members, n, sizeof(ret_members[0]), order_members);
    return n;
}

double status_round_trip_ms(const json_t *status, const char *id)
{
    json_t *peer, *count;
    double n = 0, sum = 0;
    size_t i, j;

    json_array_foreach(json_object_get(status, "peers"), i, peer)
    {
        const json_t *trips = json_object_get(peer, "round_trips");

        if (strcmp(figure_text(peer, "id"), id) != 0)
            continue;
        sum = figure_number(trips, "sum_ns");
        json_array_foreach(json_object_get(trips, "counts"), j, count)
            n += json_number_value(count);
    }
    return n != 0 && sum > 0 ? sum / n / 1e6 : -1;
}

/* ---- all figures ---- */

static void print_json_value(struct ctl_out *o, const json_t *v)
{
    char *text;

    if (json_is_string(v)) {
        const struct slice s = slice_make(json_string_value(v), json_string_length(v));

        if (text_is_shown(s))
            bytes_append(&o->buf, s);
        else
            ctl_out_name(o, s);
        return;
    }
    text = json_dumps(v, JSON_ENCODE_ANY | JSON_COMPACT);
    ctl_out_text(o, "%s", text != NULL ? text : "?");
    free(text);
}

#define STATUS_NAME_WIDTH 24 /* of the longest */

/* One a line. */
static void print_objects(struct ctl_out *o, const json_t *objects, const char *name)
{
    json_t *object, *value;
    const char *key;
    size_t i;

    json_array_foreach(objects, i, object)
    {
        ctl_out_text(o, "%s", name);
        json_object_foreach(object, key, value)
        {
            ctl_out_text(o, "  %s=", key);
            print_json_value(o, value);
        }
        ctl_out_text(o, "\n");
    }
}

/* What the node says, whatever it is: members and mounts one a line, everything else by name. */
static void print_all(struct ctl_out *o, const json_t *status)
{
    const char *key;
    json_t *value;

    json_object_foreach((json_t *)status, key, value)
    {
        if (json_is_array(value) && json_is_object(json_array_get(value, 0)))
            continue;
        ctl_out_text(o, "%-*s ", STATUS_NAME_WIDTH, key);
        print_json_value(o, value);
        ctl_out_text(o, "\n");
    }
    print_objects(o, json_object_get(status, "members"), "member");
    print_objects(o, json_object_get(status, "mounts"), "mount");
}

/* ---- five lines ---- */

struct in_store { /* no pointers: it comes from another process */
    uint64_t logical_bytes, quota_bytes;
    unsigned alarms; /* 1 << type */
};

struct report {
    const json_t *status;
    double election_ms; /* --election-timeout */
    const json_t *members[STATUS_MEMBERS_MAX];
    size_t n_members;
    struct in_store store;
    bool has_store;
    char wrong[512], next[512]; /* the worst comes first; next is about that one */
};

static void __attribute__((format(printf, 3, 4))) wrong(struct report *r, const char *what, const char *format, ...)
{
    size_t at = strlen(r->wrong);
    va_list ap;

    snprintf(r->wrong + at, sizeof(r->wrong) - at, "%s%s", at != 0 ? "; " : "", what);
    if (at != 0)
        return;
    va_start(ap, format);
    vsnprintf(r->next, sizeof(r->next), format, ap);
    va_end(ap);
}

static int look_into_store(const void *arg, void *ret)
{
    struct ctl *c = *(struct ctl *const *)arg;
    struct in_store *in = ret;
    struct store_read *read = NULL;
    struct store_meta meta;
    struct alarm *alarms;
    struct arena arena;
    size_t n = 0;

    arena_init(&arena);
    if (ctl_store(c) < 0 || store_read_begin(c->store, &read) < 0 || store_read_meta(read, &meta) < 0)
        return -1;
    *in = (struct in_store){.logical_bytes = meta.logical_bytes, .quota_bytes = meta.quota_bytes};
    if (store_alarms(read, &arena, &alarms, &n) == 0)
        for (size_t i = 0; i < n; i++)
            in->alarms |= 1u << alarms[i].type;
    store_read_end(read);
    store_close(c->store); /* of this process: else its place among the readers stays taken */
    return 0;
}

/* Readers write to a mapped file, so one on a disk that stands still waits, and no signal ends it. */
static void read_store(struct ctl *c, struct report *r, uint64_t until_ms)
{
    const double waits_ms = figure_number(r->status, "disk_waits_ms");
    int rc = waits_ms == 0 ? ctl_apart(look_into_store, &c, until_ms, &r->store, sizeof(r->store)) : -EAGAIN;
    char text[128];

    r->has_store = rc == 0;
    if (waits_ms != 0) {
        snprintf(text, sizeof(text), "the disk of this node has not finished a write for %.0f s", waits_ms / 1000);
        wrong(r, text, "check the disk of %.300s; the node continues by itself", figure_text(r->status, "disk_waits_in"));
    } else if (rc == -ETIMEDOUT) {
        wrong(r, "the disk of this node does not respond", "check the disk of %.300s; the node continues by itself",
              client_get_info(c->client)->store_dir);
    }
}

/* What the node has seen of that member's connections; NULL: it has not met it. */
static const json_t *peer_of(const json_t *status, const json_t *member)
{
    const json_t *peer;
    size_t i;

    json_array_foreach(json_object_get(status, "peers"), i, peer)
        if (strcmp(figure_text(peer, "id"), figure_text(member, "id")) == 0)
            return peer;
    return NULL;
}

/* A member was made the whole cluster by --force-new-cluster while this one was lost. Whatever else is wrong comes from that. */
static bool was_left_behind(struct report *r)
{
    char text[160];

    for (size_t i = 0; i < r->n_members; i++) {
        const json_t *m = r->members[i];

        if (!figure_is(peer_of(r->status, m), "left_us_behind"))
            continue;
        snprintf(text, sizeof(text), "the cluster went on without this node: %.64s was started with --force-new-cluster",
                 status_member_name(m));
        wrong(r, text,
              "stop this node, delete its data directory, run 'quorumctl member add' at %.64s, and start this node with the "
              "flags that it prints. Changes that only this node has are lost", status_member_name(m));
        return true;
    }
    return false;
}

/* The same, seen from the cluster that went on. */
static void check_left_behind(struct report *r)
{
    json_t *lost;
    char text[512];
    size_t i;

    json_array_foreach(json_object_get(r->status, "left_behind"), i, lost)
    {
        const char *urls = *figure_text(lost, "peer_urls") != '\0' ? figure_text(lost, "peer_urls") : "URL";

        snprintf(text, sizeof(text), "a member from before --force-new-cluster has come back: %.64s at %.255s",
                 figure_text(lost, "id"), urls);
        wrong(r, text,
              "stop that node, delete its data directory, run 'quorumctl member add NAME --peer-urls %.255s' here, and start "
              "it with the flags that this prints", urls);
    }
}

/* The same ones, in any order. */
static bool same_urls(const char *a, const char *b)
{
    if (strlen(a) != strlen(b))
        return false;
    for (size_t len; *a != '\0'; a += len + (a[len] == ',')) {
        len = strcspn(a, ",");
        if (memmem(b, strlen(b), a, len) == NULL)
            return false;
    }
    return true;
}

/* Where the cluster knows this node, if it was started with other URLs; else NULL. */
static const char *former_urls(const struct report *r)
{
    const char *own = figure_text(r->status, "own_peer_urls");

    for (size_t i = 0; i < r->n_members; i++) {
        const char *known = figure_text(r->members[i], "peer_urls");

        if (strcmp(figure_text(r->members[i], "id"), figure_text(r->status, "member_id")) == 0)
            return *own == '\0' || same_urls(own, known) ? NULL : known;
    }
    return NULL;
}

/* Members that reach this node, itself among them. An older node does not tell. */
static size_t heard_voters(const struct report *r)
{
    size_t n = 0;

    for (size_t i = 0; i < r->n_members; i++) {
        const json_t *peer = peer_of(r->status, r->members[i]);

        n += figure_is(r->members[i], "voter") && (json_object_get(peer, "heard") == NULL || figure_is(peer, "heard"));
    }
    return n;
}

static void check_members(struct report *r)
{
    const char *former = former_urls(r);
    const char *refusal = "";
    size_t voters = 0, there = 0;
    char text[128];

    for (size_t i = 0; i < r->n_members; i++) {
        const json_t *peer = peer_of(r->status, r->members[i]);

        voters += figure_is(r->members[i], "voter");
        there += figure_is(r->members[i], "voter") && figure_is(r->members[i], "connected");
        if (!figure_is(r->members[i], "connected") && *figure_text(peer, "refusal") != '\0')
            refusal = figure_text(peer, "refusal");
    }
    if (!figure_is(r->status, "has_quorum") && was_left_behind(r))
        return;
    if (!figure_is(r->status, "has_quorum")) {
        if (there > voters / 2 && heard_voters(r) <= voters / 2)
            snprintf(text, sizeof(text), "no leader: other members cannot connect to this node");
        else
            snprintf(text, sizeof(text), "no leader: %zu of %zu voting members are there, so nothing can be written", there,
                     voters);
        if (there <= voters / 2 && *refusal != '\0')
            wrong(r, text, "the others run, but they and this node do not accept each other. Remove the cause: %s", refusal);
        else if (there <= voters / 2 && former != NULL)
            wrong(r, text,
                  "start the others, if they do not run. This node is at %.100s, but the cluster knows it at %.100s. If most "
                  "members have moved like this, start them at their old addresses again, and move them one by one: see "
                  "'quorumctl member update'", figure_text(r->status, "own_peer_urls"), former);
        else if (there <= voters / 2)
            wrong(r, text, "start the others: %zu have to run. If they are lost for good, see --force-new-cluster of quorumfsd",
                  voters / 2 + 1);
        else if (heard_voters(r) <= voters / 2)
            wrong(r, text,
                  "make this node reachable for them at %.300s: check --listen-peer-urls, the firewall and the address",
                  figure_text(r->status, "own_peer_urls"));
        else
            wrong(r, text,
                  "wait for the election. If it does not succeed, the members cannot reach each other's peer URLs. If this node "
                  "has moved to another address, run 'quorumctl member update' at another member");
    }
    for (size_t i = 0; i < r->n_members; i++) {
        const json_t *m = r->members[i], *peer = peer_of(r->status, m);

        if (figure_is(peer, "left_us_behind")) {
            snprintf(text, sizeof(text), "%.64s has a cluster of its own by --force-new-cluster", status_member_name(m));
            wrong(r, text,
                  "decide which of the two clusters to keep. Stop the nodes of the other one, delete their data directories, "
                  "and add them again with 'quorumctl member add'");
        } else if (!figure_is(m, "connected") && *figure_text(peer, "refusal") != '\0') {
            snprintf(text, sizeof(text), "%.64s and this node do not accept each other", status_member_name(m));
            wrong(r, text, "remove the cause: %s", figure_text(peer, "refusal"));
        } else if (!figure_is(m, "connected") && *figure_text(peer, "elsewhere") != '\0') {
            snprintf(text, sizeof(text), "%.64s has moved to another address", status_member_name(m));
            wrong(r, text, "quorumctl member update %s --peer-urls %s", figure_text(m, "id"), figure_text(peer, "elsewhere"));
        } else if (!figure_is(m, "connected") && !was_started(m)) {
            snprintf(text, sizeof(text), "the new member at %.64s has not started yet", figure_text(m, "peer_urls"));
            wrong(r, text,
                  "start it with the flags that 'quorumctl member add' printed, or take it back: quorumctl member remove %s",
                  figure_text(m, "id"));
        } else if (!figure_is(m, "connected") && figure_is(peer, "silent")) {
            snprintf(text, sizeof(text), "%.64s does not respond", status_member_name(m));
            wrong(r, text, "run 'quorumctl status' there: it says whether the node waits for its disk");
        } else if (!figure_is(m, "connected") && figure_is(peer, "heard")) {
            snprintf(text, sizeof(text), "%.64s runs, but this node cannot connect to it", status_member_name(m));
            wrong(r, text,
                  "make it reachable from here at %.300s (%s): check --listen-peer-urls there, the firewall and the address",
                  figure_text(m, "peer_urls"), figure_text(peer, "failure"));
        } else if (!figure_is(m, "connected")) {
            const char *failure = figure_text(peer, "failure");
            const bool answers = *failure == '\0' || strcasecmp(failure, "connection refused") == 0; /* the machine does */

            snprintf(text, sizeof(text), "%.64s is away", status_member_name(m));
            if (answers)
                wrong(r, text, "start it again; if it is lost for good: quorumctl member remove %s", figure_text(m, "id"));
            else
                wrong(r, text,
                      "see whether its machine runs, and why this node cannot connect to %.200s (%s). If it is lost for good: "
                      "quorumctl member remove %s", figure_text(m, "peer_urls"), failure, figure_text(m, "id"));
        } else if (figure_number(m, "stands_ms") >= STANDS_MS) {
            snprintf(text, sizeof(text), "%.64s has written nothing for %.0f s", status_member_name(m),
                     figure_number(m, "stands_ms") / 1000);
            wrong(r, text, "run 'quorumctl status' there: it says whether the node waits for its disk");
        } else if (figure_number(m, "lag") > FAR_BEHIND) {
            snprintf(text, sizeof(text), "%.64s is %.0f entries behind", status_member_name(m), figure_number(m, "lag"));
            wrong(r, text, "wait until it has caught up. If it does not, check its disk and network ('quorumctl top' there)");
        }
    }
    check_left_behind(r);
}

static const char *print_span(double s, char *out, size_t size)
{
    snprintf(out, size, "%.*f %s", s < 10 ? 1 : 0, s < 120 ? s : s < 2 * 3600 ? s / 60 : s < 2 * 86400 ? s / 3600 : s / 86400,
             s < 120 ? "seconds" : s < 2 * 3600 ? "minutes" : s < 2 * 86400 ? "hours" : "days");
    return out;
}

/* A clock that most others differ from in the same way is itself the wrong one. */
static void check_clocks(struct report *r, bool far)
{
    static const char service[] = "run a time service such as chrony on every machine ('timedatectl' shows whether one runs)";
    double off_ms[STATUS_MEMBERS_MAX], most_ms = 0;
    size_t compared = 0, ahead = 0, behind = 0;
    char text[160], span[32];

    for (size_t i = 0; i < r->n_members; i++) {
        const json_t *clock = json_object_get(peer_of(r->status, r->members[i]), "clock_ms");

        off_ms[i] = json_number_value(clock);
        compared += clock != NULL;
        ahead += off_ms[i] >= CLOCK_MS;
        behind += off_ms[i] <= -CLOCK_MS;
        most_ms = fabs(off_ms[i]) > fabs(most_ms) ? off_ms[i] : most_ms;
    }
    if ((fabs(most_ms) >= CLOCK_FAR_MS) != far)
        return;
    if (2 * ahead > compared + 1 || 2 * behind > compared + 1) {
        snprintf(text, sizeof(text), "the clock of this node is %s %s those of other members",
                 print_span(fabs(most_ms) / 1000, span, sizeof(span)), most_ms > 0 ? "behind" : "ahead of");
        wrong(r, text, "set the clock here, and %s", service);
        return;
    }
    for (size_t i = 0; i < r->n_members; i++) {
        if (fabs(off_ms[i]) < CLOCK_MS)
            continue;
        snprintf(text, sizeof(text), "the clock of %.64s is %s %s this node's", status_member_name(r->members[i]),
                 print_span(fabs(off_ms[i]) / 1000, span, sizeof(span)), off_ms[i] > 0 ? "ahead of" : "behind");
        wrong(r, text, "set the clock %s, and %s", compared > 1 ? "there" : "that is wrong", service);
    }
}

/* Connections that stand go on, so nobody notices before the next restart. */
static void check_certificates(struct report *r, bool expired)
{
    json_t *one;
    char text[300], span[32];
    size_t i;

    json_array_foreach(json_object_get(r->status, "certificates"), i, one)
    {
        const double left_s = figure_number(one, "left_s");

        if (!figure_is(one, "soon") || (left_s <= 0) != expired)
            continue;
        snprintf(text, sizeof(text), "the certificate %.200s %s%s", figure_text(one, "file"),
                 expired ? "has expired" : "expires in ", expired ? "" : print_span(left_s, span, sizeof(span)));
        wrong(r, text, figure_is(one, "automatic") ? "restart this node, which then makes a new one" :
              "replace the file with 'mv', and its key. New connections use them at once, without a restart");
    }
}

/* What works, but is slow, or will not go on when a member dies. */
static void check_speed(struct report *r)
{
    const double sync_ms = figure_number(r->status, "log_sync_ms");
    const json_t *farthest = NULL;
    double most_ms = 0;
    char text[200];

    if (sync_ms >= SLOW_SYNC_MS) {
        snprintf(text, sizeof(text), "the disk of this node is slow: a sync takes %.0f ms", sync_ms);
        wrong(r, text,
              "see what else uses the disk ('iostat -x 1'), or use a faster one. A write waits for the disks of a majority");
    }
    for (size_t i = 0; i < r->n_members; i++) {
        const double ms = status_round_trip_ms(r->status, figure_text(r->members[i], "id"));

        if (ms <= most_ms || !figure_is(r->members[i], "connected"))
            continue;
        farthest = r->members[i];
        most_ms = ms;
    }
    if (farthest == NULL || most_ms * ROUND_TRIPS_AN_ELECTION <= r->election_ms)
        return;
    most_ms = (double)((unsigned long)(most_ms + 99) / 100 * 100);
    snprintf(text, sizeof(text), "the round trip to %.64s is too long for an election timeout of %.0f ms",
             status_member_name(farthest), r->election_ms);
    wrong(r, text, "start all members with --heartbeat-interval %.0f --election-timeout %.0f, or make the network faster",
          most_ms, 10 * most_ms);
}

static void check_integrity(struct report *r)
{
    char text[300];

    if (figure_is(r->status, "damaged")) {
        snprintf(text, sizeof(text), "the key-value store of this node is damaged: %.200s",
                 figure_text(r->status, "last_damage"));
        wrong(r, text, "restore a backup, and check the disk. The node has nothing to repair the store from");
    }
    for (size_t i = 0; i < r->n_members; i++) {
        if (!figure_is(r->members[i], "differs"))
            continue;
        snprintf(text, sizeof(text), "%.64s and this node have different data", status_member_name(r->members[i]));
        wrong(r, text, "start all members, so that a majority can decide. If that does not help, replace one of the two");
    }
}

static void check_node(struct report *r)
{
    const char *error = figure_text(r->status, "checkpoint_error");
    char text[128];

    if ((r->store.alarms & 1u << ALARM_CORRUPT) != 0)
        wrong(r, "members have different data", "run 'quorumctl db check' on each, and replace the one that differs");
    if (figure_is(r->status, "disk_full"))
        wrong(r, "the disk of this node is full",
              "free disk space (df -h), or files (df -i); the node then continues automatically");
    if ((r->store.alarms & 1u << ALARM_NOSPACE) != 0)
        wrong(r, "the storage quota is reached, and the cluster accepts no more data",
              "delete unneeded keys, or raise --quota-backend-bytes; the cluster then continues automatically");
    if (figure_number(r->status, "lag") > FAR_BEHIND)
        wrong(r, "this node has not applied all changes yet",
              "wait until it has caught up. Reads from this node take longer until then");
    if (*error != '\0') {
        snprintf(text, sizeof(text), "the last checkpoint failed: %.64s", error);
        wrong(r, text, "check the node's disk (df -h, df -i) and its log; the Raft log grows until a checkpoint succeeds");
    }
    if (figure_number(r->status, "older_mounts") != 0)
        wrong(r, "a mount of this node runs an older version, which cannot read every file",
              "unmount and remount everything that was mounted before the upgrade");
    if (figure_number(r->status, "readers_pinning") != 0)
        wrong(r, "a process holds an old snapshot of the store",
              "check for a hanging process; the store's file grows until it releases the snapshot");
}

static void check_stalls(struct report *r)
{
    const double apply_ms = figure_number(r->status, "apply_stalls_ms"), api_ms = figure_number(r->status, "api_silent_ms");
    char text[300];

    if (apply_ms != 0) {
        snprintf(text, sizeof(text), "this node has been applying one batch of changes for %.0f s", apply_ms / 1000);
        wrong(r, text, "check the node's disk ('iostat -x 1') and free memory; its writes and reads wait meanwhile");
    }
    if (api_ms != 0) {
        snprintf(text, sizeof(text), "the API server of this node has stalled for %.0f s", api_ms / 1000);
        wrong(r, text, "see whether quorumfs-grpc is stopped or waits for the disk. If you kill it, it is restarted");
    } else if (*figure_text(r->status, "api_budgets") != '\0') {
        snprintf(text, sizeof(text), "clients of this node have used up a budget: %.200s", figure_text(r->status, "api_budgets"));
        wrong(r, text, "find the client in the node's log, or raise the limit (see 'Budgets' in grpc.md)");
    }
}

static void print_members(struct ctl_out *o, const struct report *r)
{
    ctl_out_text(o, "members    ");
    for (size_t i = 0; i < r->n_members; i++) {
        const json_t *m = r->members[i];

        ctl_out_text(o, "%s%s%s%s", i != 0 ? ", " : "", status_member_name(m), figure_is(m, "leader") ? " (leads)" : "",
                     figure_is(m, "connected") ? "" : was_started(m) ? " (away)" : " (not started)");
        if (!figure_is(m, "voter"))
            ctl_out_text(o, " (learner)");
    }
    ctl_out_text(o, "\n");
}

/* Of each what is not at rest. */
static void print_mounts(struct ctl_out *o, const json_t *mounts)
{
    static const struct {
        const char *name, *one, *many;
    } figures[] = {
        {"open_files", "file open", "files open"},
        {"locks", "lock", "locks"},
        {"uncommitted", "file to commit", "files to commit"},
        {"backlog", "event to raise", "events to raise"},
    };
    json_t *mount;
    size_t i;

    json_array_foreach(mounts, i, mount)
    {
        const char *before = " (";

        ctl_out_text(o, i == 0 ? "mounts     " : ", ");
        ctl_out_name(o, slice_from_str(figure_text(mount, "path")));
        for (size_t f = 0; f < sizeof(figures) / sizeof(figures[0]); f++) {
            const double n = figure_number(mount, figures[f].name);

            if (n == 0)
                continue;
            ctl_out_text(o, "%s%.0f %s", before, n, n == 1 ? figures[f].one : figures[f].many);
            before = ", ";
        }
        ctl_out_text(o, *before == ',' ? ")" : "");
    }
    if (json_array_size(mounts) != 0)
        ctl_out_text(o, "\n");
}

static void print_report(struct ctl_out *o, const struct report *r)
{
    const json_t *s = r->status;

    if (*r->wrong != '\0')
        ctl_out_text(o, "NOT WELL   %s\ndo this    %s\n", r->wrong, r->next);
    else
        ctl_out_text(o, "all well   the cluster takes reads and writes\n");
    print_members(o, r);
    ctl_out_text(o, "this node  %s, revision %.0f, ", figure_text(s, "name"), figure_number(s, "revision"));
    if (figure_number(s, "lag") > 0)
        ctl_out_text(o, "%.0f entries to apply\n", figure_number(s, "lag"));
    else
        ctl_out_text(o, "up to date\n");
    print_mounts(o, json_object_get(s, "mounts"));
    if (!r->has_store)
        ctl_out_text(o, "data       cannot be read from here\n");
    else if (r->store.quota_bytes != 0)
        ctl_out_text(o, "data       %.1f MiB of a quota of %.0f MiB\n", (double)r->store.logical_bytes / 1048576,
                     (double)r->store.quota_bytes / 1048576);
    else
        ctl_out_text(o, "data       %.1f MiB, no quota\n", (double)r->store.logical_bytes / 1048576);
    if (figure_number(s, "damage_found_total") != 0 && !figure_is(s, "damaged"))
        ctl_out_text(o, "repairs    %.0f, the last one because %s\n", figure_number(s, "damage_found_total"),
                     figure_text(s, "last_damage"));
    if (*r->wrong == '\0')
        ctl_out_text(o, "version    %s, the cluster's is %s\n", figure_text(s, "version"),
                     *figure_text(s, "cluster_version") != '\0' ? figure_text(s, "cluster_version") : "not known yet");
}

static void print_five_lines(struct ctl *c, const json_t *status, uint64_t until_ms)
{
    const struct client_info *info = client_get_info(c->client);
    struct report r = {.status = status, .election_ms = info != NULL ? (double)info->election_ms : INFINITY};

    r.n_members = status_members(status, r.members);
    read_store(c, &r, until_ms);
    check_clocks(&r, true);
    check_certificates(&r, true);
    check_integrity(&r);
    check_members(&r);
    check_node(&r);
    check_stalls(&r);
    check_speed(&r);
    check_clocks(&r, false);
    check_certificates(&r, false);
    print_report(&c->out, &r);
}

int ctl_status(struct ctl *c)
{
    const uint64_t until_ms = ctl_deadline(c) - c->opts->timeout_ms / 4; /* the rest is for what comes behind */
    json_t *status = NULL;
    struct bytes json;
    uint16_t outcome;
    int rc = -1;

    bytes_init(&json);
    outcome = ctl_ask_status(c, c->opts->timeout_ms, &json);
    if (c->refused)
        goto done;
    if (outcome != STATUS_OK) {
        ctl_fail("%s (see the node's log)", status_text(outcome));
        goto done;
    }
    status = json_loadb((const char *)json.data, json.len, 0, NULL);
    if (!json_is_object(status)) {
        ctl_fail("received an invalid status from the node");
        goto done;
    }
    if (c->out.json) {
        bytes_append(&c->out.buf, bytes_slice(&json));
        if (json.data[json.len - 1] != '\n')
            ctl_out_text(&c->out, "\n");
    } else if (c->opts->all) {
        print_all(&c->out, status);
    } else {
        print_five_lines(c, status, until_ms);
    }
    rc = ctl_out_flush(&c->out);
done:
    json_decref(status);
    bytes_fini(&json);
    return rc;
}
