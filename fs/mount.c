/* The mount's life: helper first, then /dev/fuse, the client's line and the loop that serves all three. */
#include "fs/mount.h"

#include <errno.h>
#include <fcntl.h>
#include <malloc.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/signalfd.h>
#include <sys/sysmacros.h>
#include <unistd.h>

#include "fs/condition.h"
#include "fs/read_only.h"
#include "fs/ready.h"
#include "fs/refusal.h"
#include "fs/walk.h"

#define RENEW_MS 1000       /* an idle mount lets go of its snapshot, whose pages could not be used again; no later than a
                             * compaction begins to free some (NODE_REMOVAL_HOLD_PHYSICAL_MS) */
#define RENEW_REMOVING_MS 20 /* and so often while it does */
#define STOP_COMMIT_MS 2000 /* for what is dirty, when asked to stop */
#define STOP_LOCKS_MS 500   /* for the end of the lock session */
#define STOP_HELPER_MS 2000 /* for the helper's last command */
#define LARGE_BYTES (256 * 1024) /* such blocks of memory go back to the system at once, as those of a long listing */
#define FIRST_STORE_MS 15000 /* for the node's welcome and its store */

/* ---- the client's notices ---- */

/* --max-file-bytes, from the node's status. No text in there looks like the name: a quote in a text has a backslash before it. */
static void on_first_status(void *arg, uint16_t status, struct slice json)
{
    static const char name[] = ",\"max_file_bytes\":";
    struct mount *m = arg;
    const uint8_t *at = status == STATUS_OK ? memmem(json.data, json.len, name, strlen(name)) : NULL;
    size_t most = 0;

    if (status != STATUS_OK)
        return;
    for (at = at != NULL ? at + strlen(name) : json.data + json.len; at < json.data + json.len && *at >= '0' && *at <= '9'; at++)
        most = most * 10 + (size_t)(*at - '0');
    m->opt.max_file_bytes = most != 0 && most < m->own_file_bytes ? most : m->own_file_bytes;
}

static void on_connected(void *ctx, const struct client_info *info)
{
    struct mount *m = ctx;

    client_status(m->client, client_now_ms() + m->opt.timeout_ms, on_first_status, m);
    m->welcomed = true;
    if (info->another && m->store != NULL && !store_is_at(m->store, info->store_dir))
        m->epoch = 0; /* the store is opened again, and compared */
    client_revision(m->client, &m->wanted_epoch, &m->wanted_revision);
    wait_leader_changed(m);
    log_debug(&m->log, "connected to node %s", info->name);
}

static void on_disconnected(void *ctx)
{
    struct mount *m = ctx;

    log_warn(&m->log, "lost the connection to the node; retrying");
}

static void on_revision(void *ctx, uint64_t epoch, int64_t revision)
{
    struct mount *m = ctx;

    m->wanted_epoch = epoch;
    m->wanted_revision = revision;
}

static void on_leader(void *ctx, uint64_t leader, uint64_t term)
{
    wait_leader_changed(ctx);
}

static void on_refused(void *ctx, const char *text)
{
    struct mount *m = ctx;

    log_error(&m->log, "rejected by the node: %s", text);
    m->refused = true;
}

static void on_absent(void *ctx, int error)
{
    const struct mount *m = ctx;

    log_warn(&m->log, "cannot connect to the node at %s: %s; retrying", m->opt.node, strerror(-error));
}

/* ---- opening ---- */

enum first { FIRST_NONE, FIRST_ASKED, FIRST_PASSED, FIRST_FAILED };

static void on_first_barrier(void *arg, uint16_t status, uint64_t epoch, int64_t revision)
{
    *(enum first *)arg = status == STATUS_OK ? FIRST_PASSED : FIRST_FAILED;
}

/* Until the node has said where its store is, the store can be read, and the node has passed a barrier: it may still be filling
 * its store from the log, and a mount that began in the past would tell of all of it. Without a leader that wait has the bound
 * of all others, then the mount begins with what there is. Nobody can use it yet. */
static int wait_for_store(struct mount *m, int signal_fd)
{
    uint64_t deadline_ms = client_now_ms() + FIRST_STORE_MS, barrier_ms = 0;
    enum first first = FIRST_NONE;
    int64_t ticket = 0;
    bool said = false;

    for (;;) {
        struct pollfd p[2] = {{client_fd(m->client), POLLIN, 0}, {signal_fd, POLLIN, 0}};

        client_process(m->client);
        if (m->refused)
            return -EPERM;
        if (m->welcomed && (first == FIRST_NONE || first == FIRST_FAILED)) {
            if (barrier_ms == 0)
                barrier_ms = client_now_ms() + m->opt.timeout_ms;
            ticket = client_barrier(m->client, barrier_ms, on_first_barrier, &first);
            first = ticket > 0 ? FIRST_ASKED : FIRST_FAILED;
        }
        if (m->welcomed && (first == FIRST_PASSED || client_now_ms() >= barrier_ms) && tail_advance(m) == 0) {
            if (first == FIRST_ASKED)
                client_cancel(m->client, ticket);
            return 0;
        }
        if (p[1].revents != 0)
            return -EINTR;
        if (client_now_ms() > deadline_ms && !said) {
            log_warn(&m->log, "waiting for the node at %s to become ready", m->opt.node);
            said = true;
        }
        poll(p, 2, 100);
        if (p[1].revents != 0)
            return -EINTR;
    }
}

/* The number of our mount, from the kernel's list: asking the mount itself would be a call on it. */
static int find_device(const char *mountpoint, uint32_t *ret_device)
{
    FILE *f = fopen("/proc/self/mountinfo", "re");
    char *line = NULL;
    size_t cap = 0;
    int rc = -ENOENT;

    if (f == NULL)
        return -errno;
    while (getline(&line, &cap, f) > 0) {
        unsigned major_number, minor_number;
        char *at, *out;
        int offset = 0;

        if (sscanf(line, "%*d %*d %u:%u %*s %n", &major_number, &minor_number, &offset) < 2 || offset == 0)
            continue;
        at = out = line + offset;
        while (*at != 0 && *at != ' ') { /* spaces and the like are written \040 */
            if (*at == '\\' && at[1] >= '0' && at[1] <= '3' && at[2] != 0 && at[3] != 0) {
                *out++ = (char)((at[1] - '0') << 6 | (at[2] - '0') << 3 | (at[3] - '0'));
                at += 4;
            } else {
                *out++ = *at++;
            }
        }
        if (*at == ' ' && (size_t)(out - (line + offset)) == strlen(mountpoint) &&
            memcmp(line + offset, mountpoint, strlen(mountpoint)) == 0) {
            *ret_device = (uint32_t)makedev(major_number, minor_number); /* the last one is on top */
            rc = 0;
        }
    }
    free(line);
    fclose(f);
    return rc;
}

/* Commas separate options, so one in a name has a backslash before it. */
static void append_escaped(struct bytes *b, const char *text)
{
    for (; *text != 0; text++) {
        if (*text == ',' || *text == '\\')
            bytes_u8(b, '\\');
        bytes_u8(b, (uint8_t)*text);
    }
}

static void append_text(struct bytes *b, const char *text)
{
    bytes_append(b, slice_from_str(text));
}

bool mount_is_shown_read_only(const struct mount *m)
{
    return m->opt.read_only && (m->opt.no_events || geteuid() == 0);
}

/* Only before the kernel gets its first answer: whoever opens something there waits for that. */
static void lift_read_only(struct mount *m)
{
    const int rc = mount_is_shown_read_only(m) && !m->opt.no_events ? read_only_lift(m->opt.mountpoint) : 0;

    if (rc == 0)
        return;
    m->opt.no_events = true;
    log_warn(&m->log, "%s: this read-only mount raises no events for changes on other nodes: %s", m->opt.mountpoint,
             strerror(-rc));
}

static void choose_kernel(struct mount *m)
{
    const char *release = getenv(INIT_FLAGS_VARIABLE);
    bool forgets = true;

    if (release == NULL)
        return;
    if (init_flags_as_on(&m->init, release, &forgets))
        log_info(&m->log, "uses no more of the kernel than Linux %s has (" INIT_FLAGS_VARIABLE ")", release);
    else
        log_warn(&m->log, "ignoring " INIT_FLAGS_VARIABLE ": '%.100s' is no release of Linux", release);
    m->cannot_forget = !forgets;
}

static int open_session(struct mount *m)
{
    const struct mount_options *o = &m->opt;
    bool root = geteuid() == 0;
    struct bytes options;
    int rc;

    m->init.default_permissions = root || o->allow_other;
    m->init.longest_s = init_flags_longest_s();
    choose_kernel(m);
    bytes_init(&options);
    append_text(&options, "subtype=quorumfs,fsname=");
    append_escaped(&options, o->source != NULL ? o->source : "quorumfs"); /* by which mount(8) knows that it is mounted */
    append_text(&options, o->allow_other ? ",allow_other" : "");
    /* As root, or for others, the kernel checks modes; alone, one's own mount is one's own, and the helper, which has no
     * privileges then, must be able to repeat what others did. */
    append_text(&options, root || o->allow_other ? ",default_permissions" : "");
    append_text(&options, mount_is_shown_read_only(m) ? ",ro" : "");
    append_text(&options, o->no_exec ? ",noexec" : "");
    append_text(&options, o->no_atime ? ",noatime" : "");
    bytes_u8(&options, 0);
    rc = bytes_status(&options);
    if (rc == 0) {
        char *argv[] = {"quorumfs", "-o", (char *)options.data, NULL};
        struct fuse_args args = FUSE_ARGS_INIT(3, argv);

        m->session = fuse_session_new(&args, ops_table(), sizeof(struct fuse_lowlevel_ops), m);
        fuse_opt_free_args(&args); /* the library has put a copy of its own there */
        rc = m->session == NULL ? -EINVAL : 0;
    }
    bytes_fini(&options);
    if (rc == 0 && fuse_session_mount(m->session, o->mountpoint) != 0)
        rc = -ENODEV;
    if (rc == 0)
        lift_read_only(m);
    if (rc == 0)
        rc = fcntl(fuse_session_fd(m->session), F_SETFL, O_NONBLOCK) < 0 ? -errno : 0;
    if (rc == 0)
        rc = init_flags_watch(m->session);
    if (rc == 0)
        rc = find_device(o->mountpoint, &m->echo.device);
    return rc;
}

int mount_open(struct mount *m, const struct mount_options *options)
{
    const struct client_callbacks callbacks = {m, on_connected, on_disconnected, on_revision, on_leader, on_refused,
                                               on_absent};
    int rc;

    *m = (struct mount){.opt = *options, .own_file_bytes = options->max_file_bytes, .log = {options->log_level, "quorumfs"}};
    m->buffers.max_bytes = BUFFERS_MAX_BYTES;
    rights_init(&m->rights);
    m->echo.fd = -1;
    list_init(&m->parked);
    list_init(&m->answered);
    list_init(&m->delayed);
    list_init(&m->crowded);
    list_init(&m->interrupted);
    list_init(&m->ino_waiters);
    locks_init(&m->locks, ops_lock_calls());
    list_init(&m->untold);
    list_init(&m->appending);
    list_init(&m->starting);
    list_init(&m->root_waiters);
    inspect_init(m);
    rc = inode_table_init(&m->inodes);
    if (rc == 0)
        rc = virtual_init(m);
    if (rc == 0)
        rc = announce_init(&m->announce);
    if (rc == 0)
        rc = self_init(m);
    if (rc == 0)
        rc = client_open(m->opt.node, "quorumfs", &callbacks, &m->client);
    return rc;
}

void mount_close(struct mount *m)
{
    if (m->session != NULL)
        fuse_session_destroy(m->session);
    client_close(m->client);
    echo_reap(&m->echo);
    inspect_fini(m);
    announce_fini(&m->announce, &m->inodes);
    for (size_t s = 0; m->inodes.by_id != NULL && s < m->inodes.size; s++)
        for (struct inode *i = m->inodes.by_id[s]; i != NULL; i = i->id_next)
            commit_drop_buffer(i);
    locks_fini(m);
    refusal_fini(m);
    condition_fini(m);
    inode_table_fini(&m->inodes);
    virtual_fini(m);
    walk_fini(m);
    rights_fini(&m->rights);
    store_read_end(m->read);
    if (m->store != NULL)
        store_close(m->store);
}

/* ---- the loop ---- */

/* Who has been answered often has the next request within microseconds. To look for it a few times costs less than to sleep and
 * to be woken by it, if it comes; on a busy machine it does not, since the asker waits for a processor too. So it is tried as
 * long as it succeeds, and now and then. */
struct luck {
    unsigned level, missed; /* 0: the last tries have failed; chances that have been missed since */
};

#define LUCK_MAX 8
#define LUCK_CHANCES 64 /* at level 0, of which one is taken */
#define LOOKS 24        /* for the request after an answer: some microseconds */
#define LATE_COSTS 8    /* so many requests that were there already: the other descriptors wait as long for one that came late */

static bool luck_tries(struct luck *l)
{
    if (l->level == 0 && ++l->missed < LUCK_CHANCES)
        return false;
    l->missed = 0;
    return true;
}

static void luck_learn(struct luck *l, bool success)
{
    if (!success)
        l->level /= 2;
    else if (l->level < LUCK_MAX)
        l->level++;
}

struct kernel_line {
    struct fuse_buf buf;
    uint64_t n_answers;  /* when it was last looked for a request */
    bool came_late;      /* the last request: it was not there at the first look */
    struct luck after_answer, beside; /* beside: others ask while a request waits for its answer */
};

static bool was_answered(const struct mount *m, const struct kernel_line *line)
{
    return m->n_answers != line->n_answers;
}

/* The request that may follow; -EAGAIN: none did. */
static int receive_next(struct mount *m, struct kernel_line *line)
{
    const bool answered = was_answered(m, line);
    int n = fuse_session_receive_buf(m->session, &line->buf);

    line->came_late = n == -EAGAIN;
    for (int looks = answered ? LOOKS : 0; n == -EAGAIN && looks > 0; looks--)
        n = fuse_session_receive_buf(m->session, &line->buf);
    luck_learn(answered ? &line->after_answer : &line->beside, n > 0);
    line->n_answers = m->n_answers;
    return n;
}

/* waits: one does. */
static int serve_kernel(struct mount *m, struct kernel_line *line, bool waits)
{
    int n;

    line->came_late = false;
    n = waits ? fuse_session_receive_buf(m->session, &line->buf) : receive_next(m, line);
    for (int left = REQUESTS_PER_TURN; n > 0;) {
        line->n_answers = m->n_answers;
        rights_renew(m);
        client_hold(m->client); /* what was closed before goes along with what is asked for now */
        fuse_session_process_buf(m->session, &line->buf);
        client_release(m->client);
        left -= line->came_late ? LATE_COSTS : 1;
        if (left <= 0 || fuse_session_exited(m->session) ||
            !luck_tries(was_answered(m, line) ? &line->after_answer : &line->beside))
            return 0;
        n = receive_next(m, line);
    }
    return n == -EAGAIN || n == -EINTR ? 0 : n;
}

static void serve_helper(struct mount *m)
{
    int error;
    int rc;

    if (m->echo.fd < 0)
        return;
    while ((rc = echo_receive(&m->echo, &error)) == 0)
        echo_plan_done(m, error);
    if (rc == -EPIPE) {
        bool busy = m->echo.busy;

        if (!m->stopping)
            log_warn(&m->log, "the helper process that raises inotify events has ended");
        echo_reap(&m->echo);
        if (busy)
            echo_plan_done(m, -EPIPE);
    }
}

static int earliest(int a, int b)
{
    return a < 0 ? b : b < 0 ? a : a < b ? a : b;
}

/* The snapshot stays one of the revision that users see: what a name was at that revision has to be read when the next one
 * comes. */
static void renew(struct mount *m)
{
    const uint64_t now_ms = client_now_ms();

    if (now_ms < m->next_renew_ms)
        return;
    tail_advance(m);
    m->next_renew_ms = now_ms + (store_read_removing(m->read) ? RENEW_REMOVING_MS : RENEW_MS);
}

static int renew_timeout_ms(const struct mount *m)
{
    const uint64_t now_ms = client_now_ms();

    return now_ms < m->next_renew_ms ? (int)(m->next_renew_ms - now_ms) : 0;
}

/* Does the work that is due, without waiting. Returns the milliseconds until more is due. */
static int step(struct mount *m)
{
    int timeout_ms;

    renew(m);
    inode_pack_idle(&m->inodes);
    wait_settle(m);
    virtual_work(m);
    locks_work(m);
    commit_sweep(m);
    echo_plan_next(m);
    cached_again(m);
    report_work(m);
    timeout_ms = earliest(wait_timeout_ms(m), echo_plan_timeout_ms(m));
    timeout_ms = earliest(timeout_ms, earliest(renew_timeout_ms(m), report_timeout_ms(m)));
    timeout_ms = earliest(timeout_ms, earliest(cached_timeout_ms(m), commit_timeout_ms(m)));
    timeout_ms = earliest(timeout_ms, inspect_timeout_ms(m));
    return earliest(timeout_ms, earliest(virtual_timeout_ms(m), locks_timeout_ms(m)));
}

/* One turn: what is due, then what is readable, waiting at most limit_ms for it. */
static int turn(struct mount *m, struct kernel_line *line, int signal_fd, int limit_ms)
{
    const int timeout_ms = earliest(step(m), limit_ms);
    struct pollfd p[5] = {{fuse_session_fd(m->session), POLLIN, 0}, {client_fd(m->client), POLLIN, 0},
                          {signal_fd, POLLIN, 0}, {m->echo.fd, POLLIN, 0}, {inspector_fd(&m->inspect.inspector), POLLIN, 0}};
    const bool follows = was_answered(m, line) && luck_tries(&line->after_answer);
    const int n = poll(p, 5, follows ? 0 : timeout_ms);
    int rc = 0;

    if (n < 0)
        return errno == EINTR ? 0 : -errno;
    if (p[2].revents != 0) {
        struct signalfd_siginfo info;

        if (read(signal_fd, &info, sizeof(info)) == sizeof(info))
            m->stopping = true;
    }
    if (p[0].revents != 0 || (follows && n == 0))
        rc = serve_kernel(m, line, p[0].revents != 0);
    if (p[1].revents != 0 || !list_empty(&m->parked))
        client_process(m->client);
    if (p[3].revents != 0)
        serve_helper(m);
    inspect_work(m, p[4].revents != 0);
    return rc;
}

static bool goes_on(const struct mount *m, int rc)
{
    return rc == 0 && !fuse_session_exited(m->session);
}

/* In this order: what was written is committed, waits end, the helper finishes its command, and only then the loop ends. */
static int stop(struct mount *m, struct kernel_line *line, int signal_fd)
{
    uint64_t until_ms = client_now_ms() + STOP_COMMIT_MS;
    int rc = 0;

    while (goes_on(m, rc) && commit_any(m) && client_now_ms() < until_ms)
        rc = turn(m, line, signal_fd, 50);
    locks_end(m);
    until_ms = client_now_ms() + 200; /* the answers to what is parked, if they are on their way */
    while (goes_on(m, rc) && !list_empty(&m->parked) && client_now_ms() < until_ms)
        rc = turn(m, line, signal_fd, 20);
    for (int i = 0; goes_on(m, rc) && !list_empty(&m->parked) && i < 1000; i++) {
        struct waiting *w = LIST_ITEM(m->parked.next, struct waiting, all);

        if (w->ticket != 0)
            client_cancel(m->client, w->ticket);
        wait_end(w, ETIMEDOUT);
    }
    echo_stop(&m->echo);
    until_ms = client_now_ms() + STOP_HELPER_MS;
    while (goes_on(m, rc) && m->echo.fd >= 0 && client_now_ms() < until_ms)
        rc = turn(m, line, signal_fd, 20);
    return rc;
}

/* Unmounted: others need not wait for the locks until the lease ends. */
static void end_locks(struct mount *m)
{
    uint64_t until_ms = client_now_ms() + STOP_LOCKS_MS;

    locks_end(m);
    while (!list_empty(&m->parked) && client_now_ms() < until_ms) {
        struct pollfd p = {client_fd(m->client), POLLIN, 0};

        poll(&p, 1, 20);
        client_process(m->client);
        wait_settle(m);
    }
}

int mount_serve(struct mount *m, int signal_fd)
{
    struct kernel_line line = {0};
    int rc = 0;

    wait_ask_inodes(m);
    for (uint64_t said_ms = 0; goes_on(m, rc) && !m->stopping;) {
        ready_alive(m->opt.timeout_ms, &said_ms);
        rc = turn(m, &line, signal_fd, -1);
    }
    if (m->stopping)
        rc = stop(m, &line, signal_fd);
    ready_loop_ended();
    log_info(&m->log, "unmounting %s (%llu repeated changes, %llu retries)", m->opt.mountpoint, (unsigned long long)m->echoes,
             (unsigned long long)m->echo_retries);
    fuse_session_unmount(m->session);
    behind_end(m);
    end_locks(m);
    free(line.buf.mem);
    return rc;
}

int mount_run(struct mount *m)
{
    sigset_t signals;
    int signal_fd, rc;

    mallopt(M_MMAP_THRESHOLD, LARGE_BYTES); /* else the library raises it with each of them */
    sigemptyset(&signals);
    sigaddset(&signals, SIGTERM);
    sigaddset(&signals, SIGINT);
    sigaddset(&signals, SIGHUP);
    sigprocmask(SIG_BLOCK, &signals, NULL);
    signal(SIGPIPE, SIG_IGN);
    signal_fd = signalfd(-1, &signals, SFD_CLOEXEC | SFD_NONBLOCK);
    if (signal_fd < 0)
        return -errno;
    rc = m->opt.no_events ? 0 : echo_start(&m->echo, m->opt.mountpoint, mount_is_shown_read_only(m));
    if (rc == 0)
        rc = wait_for_store(m, signal_fd);
    if (rc == 0)
        rc = rights_login(m);
    if (rc == 0)
        rc = open_session(m);
    if (rc < 0)
        goto done;
    ready_fuse(minor(m->echo.device));
    ready_done();
    log_info(&m->log, "mounted %s, revision %lld", m->opt.mountpoint, (long long)m->revision);
    rc = mount_serve(m, signal_fd);
done:
    if (rc == -EINTR)
        rc = 0;
    close(signal_fd);
    return rc;
}
