/* The way to the node: its socket, proposals and barriers that are waited for, and the store it names. */
#include <errno.h>
#include <glob.h>
#include <limits.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "proto/command.h"
#include "store/damage.h"
#include "tools/ctl.h"

#define CONNECT_WAIT_MS 2000 /* a node that is being restarted comes back within this; else it is said to be away */
#define LOOK_WAIT_MS 5000    /* for a look at the current directory */

uint64_t ctl_deadline(const struct ctl *c)
{
    return client_now_ms() + c->opts->timeout_ms;
}

/* What the operator does next; NULL: the status says enough. */
static const char *next_step(uint16_t status)
{
    switch (status) {
    case STATUS_FUTURE_REVISION:
        return "'quorumctl status' shows the current revision";
    case STATUS_COMPACTED:
        return "'quorumctl log dump' begins with the oldest available revision";
    case STATUS_NO_SPACE: /* perhaps for this value alone */
        return "'quorumctl status' shows what is left of the quota: delete unneeded keys, or raise --quota-backend-bytes";
    case STATUS_NO_LEADER:
    case STATUS_TIMEOUT:
    case STATUS_UNHEALTHY:
        return "run 'quorumctl status' for the cause";
    case STATUS_INVALID_REQUEST:
    case STATUS_UNIMPLEMENTED:
        return "an older node does not know every command; 'quorumctl status' shows its version";
    case STATUS_NOT_CAPABLE:
        return "a member runs an older version; 'quorumctl status --all' shows which one";
    case STATUS_TOO_LARGE:
        return "a key has at most 16384 bytes, a request 1.5 MiB; 'quorumctl apply' writes larger files";
    case STATUS_LEASE_NOT_FOUND:
        return "'quorumctl lease list' shows all leases";
    case STATUS_MEMBER_NOT_FOUND:
    case STATUS_BAD_TRANSFEREE:
        return "'quorumctl member list' shows all members and their IDs";
    case STATUS_PEER_URL_EXISTS:
        return "'quorumctl member list' shows the URLs of all members";
    case STATUS_BAD_MEMBER_URLS:
        return "example of a peer URL: http://10.0.0.4:2380";
    case STATUS_NOT_ENOUGH_STARTED:
        return "'quorumctl status' shows which members must be started first";
    case STATUS_TOO_MANY_LEARNERS:
        return "promote or remove the other first, or raise --max-learners of the members";
    case STATUS_LEARNER_NOT_READY:
        return "'quorumctl top' shows how far it lags behind";
    case STATUS_USER_NOT_FOUND:
        return "'quorumctl user list' shows all users";
    case STATUS_ROLE_NOT_FOUND:
        return "'quorumctl role list' shows all roles";
    case STATUS_ROLE_NOT_GRANTED:
        return "'quorumctl user get NAME' shows the granted roles";
    case STATUS_PERMISSION_NOT_GRANTED:
        return "'quorumctl role get NAME' shows the granted permissions";
    case STATUS_AUTH_INVALID_CHANGE:
        return "root and its role stay while authentication is enabled; the END of a range comes after its KEY";
    case STATUS_ROOT_USER_NOT_FOUND:
        return "create it with 'quorumctl user add root'";
    default:
        return NULL;
    }
}

int ctl_fail_status(uint16_t status)
{
    const char *next = next_step(status);

    return next == NULL ? ctl_fail("%s", status_text(status)) : ctl_fail("%s (%s)", status_text(status), next);
}

struct nodes_here {
    size_t n;
    char sockets[2][NAME_MAX + sizeof("/node.sock")]; /* of the first two */
};

static int look_here(const void *arg, void *ret)
{
    struct nodes_here *here = ret;
    glob_t found = {0};

    if (glob("*.quorumfs/node.sock", 0, NULL, &found) == 0)
        here->n = found.gl_pathc;
    for (size_t i = 0; i < here->n && i < 2; i++)
        snprintf(here->sockets[i], sizeof(here->sockets[i]), "%s", found.gl_pathv[i]);
    globfree(&found);
    return 0;
}

static int find_socket(const struct ctl_options *opts, char *ret_path, size_t size)
{
    const char *path = opts->socket != NULL ? opts->socket : getenv("QUORUMFS_SOCKET");
    uint64_t wait_ms = opts->timeout_ms < LOOK_WAIT_MS ? opts->timeout_ms : LOOK_WAIT_MS;
    struct nodes_here here = {0};

    if (path == NULL || *path == '\0') {
        int rc = ctl_apart(look_here, NULL, client_now_ms() + wait_ms, &here, sizeof(here));

        if (rc == -ETIMEDOUT)
            return ctl_fail("the current directory does not respond; it may be in a mount that hangs. Change to another "
                            "directory, or use --socket");
        if (rc < 0)
            return ctl_fail("cannot look for a node in the current directory: %s", strerror(-rc));
        if (here.n > 1)
            return ctl_fail("there are several nodes in the current directory: choose one with --socket (%s, %s, ...)",
                            here.sockets[0], here.sockets[1]);
        path = here.n == 1 ? here.sockets[0] : "/var/lib/quorumfs/node.sock";
    }
    if ((size_t)snprintf(ret_path, size, "%s", path) >= size)
        return ctl_fail("the socket path is too long: %s", path);
    return 0;
}

static void on_refused(void *ctx, const char *text)
{
    struct ctl *c = ctx;

    c->refused = true;
    ctl_fail("rejected by the node: %s", text);
}

static bool is_connected(void *ctx)
{
    struct ctl *c = ctx;

    return c->refused || client_connected(c->client);
}

/* A node does not answer while it repairs its store, which lies beside its socket. Returns -1 after it has said so. */
static int fail_if_repairing(const char *socket)
{
    const char *slash = strrchr(socket, '/');
    struct damage_record damage;
    char dir[PATH_MAX];

    snprintf(dir, sizeof(dir), "%.*sstore", slash != NULL ? (int)(slash + 1 - socket) : 0, socket);
    damage_read(dir, &damage);
    if (!damage_is_being_repaired(&damage))
        return 0;
    return ctl_fail("the node at %s does not serve until it has repaired its key-value store (%s)%s; see its log", socket,
                    damage.last.text, damage.step == DAMAGE_FETCH ? ", for which it needs another member" : "");
}

int ctl_open(const struct ctl_options *opts, struct ctl *c)
{
    struct client_callbacks callbacks = {.ctx = c, .on_refused = on_refused};
    uint64_t wait_ms = opts->timeout_ms < CONNECT_WAIT_MS ? opts->timeout_ms : CONNECT_WAIT_MS;
    char text[sizeof(c->socket) + 100];
    int rc;

    *c = (struct ctl){.opts = opts, .out = {.json = opts->json, .hex = opts->hex}};
    c->out.terminal = isatty(STDOUT_FILENO) == 1;
    if (find_socket(opts, c->socket, sizeof(c->socket)) < 0)
        return -1;
    if (client_check_path(c->socket, text, sizeof(text)) < 0)
        return ctl_fail("%s", text);
    if (access(c->socket, F_OK) < 0 && errno == ENOENT)
        return fail_if_repairing(c->socket) < 0 ? -1 :
               ctl_fail("no node is running at %s: start it, or select another node with --socket or $QUORUMFS_SOCKET",
                        c->socket);
    if (access(c->socket, W_OK) < 0)
        return ctl_fail("cannot use %s: %s%s", c->socket, strerror(errno),
                        errno == EACCES ? " (access requires root, the node's user or its group)" : "");
    rc = client_open(c->socket, "quorumctl", &callbacks, &c->client);
    if (rc < 0)
        return ctl_fail("cannot use %s: %s", c->socket, strerror(-rc));
    if (client_wait(c->client, is_connected, c, client_now_ms() + wait_ms) < 0)
        return fail_if_repairing(c->socket) < 0 ? -1 :
               ctl_fail("the node at %s does not respond: it is stopped or still starting; see its log", c->socket);
    return c->refused ? -1 : 0;
}

void ctl_close(struct ctl *c)
{
    client_close(c->client);
    store_close(c->store);
    bytes_fini(&c->out.buf);
}

struct wait {
    struct ctl *ctl;
    bool done;
    uint16_t status;
    uint64_t epoch;
    int64_t revision;
    struct arena *arena;
    struct slice body;
    int error;
};

static bool is_done(void *ctx)
{
    struct wait *w = ctx;

    return w->done || w->ctl->refused;
}

/* The request ends by its own deadline; the margin only keeps a fault of ours from becoming a wait for ever. */
static int await(struct wait *w)
{
    if (client_wait(w->ctl->client, is_done, w, ctl_deadline(w->ctl) + 1000) < 0)
        return ctl_fail_status(STATUS_TIMEOUT);
    return w->ctl->refused ? -1 : 0;
}

static void on_answer(void *arg, const struct client_answer *answer)
{
    struct wait *w = arg;

    w->done = true;
    w->status = answer->status;
    w->revision = answer->revision;
    w->error = arena_copy(w->arena, answer->body, &w->body);
}

/* A repeated command's answer is kept only if it is short (SESSION_BODY_MAX_BYTES), and an answer that was not kept
 * looks like one that says "nothing": so only what needs no long answer is repeated, and who sends a FILE_TXN sees to it that
 * "nothing" means one thing. */
static unsigned flags_of(const struct command *cmd)
{
    bool short_answer = (cmd->kind == COMMAND_PUT && !cmd->put.prev_kv) ||
                        (cmd->kind == COMMAND_DELETE_RANGE && !cmd->del.prev_kv) || cmd->kind == COMMAND_FILE_TXN ||
                        cmd->kind == COMMAND_LEASE_GRANT;

    return short_answer ? CLIENT_RETRY : 0;
}

int ctl_propose_status(struct ctl *c, const struct command *cmd, struct arena *arena, struct result *ret_result,
                       uint16_t *ret_status)
{
    struct wait w = {.ctl = c, .arena = arena};
    struct result res;

    *ret_status = command_check(cmd);
    if (*ret_status != STATUS_OK)
        return 0;
    if (client_propose(c->client, cmd, flags_of(cmd), ctl_deadline(c), on_answer, &w) < 0)
        return ctl_fail("out of memory");
    if (await(&w) < 0)
        return -1;
    *ret_status = w.status;
    if (w.status != STATUS_OK)
        return 0;
    if (w.error < 0 || result_decode(cmd->kind, w.body, arena, &res) < 0)
        return ctl_fail("received an invalid response from the node");
    res.revision = w.revision;
    *ret_result = res;
    return 0;
}

int ctl_propose(struct ctl *c, const struct command *cmd, struct arena *arena, struct result *ret_result)
{
    uint16_t status;
    int rc = ctl_propose_status(c, cmd, arena, ret_result, &status);

    return rc < 0 || status == STATUS_OK ? rc : ctl_fail_status(status);
}

static void on_barrier(void *arg, uint16_t status, uint64_t epoch, int64_t revision)
{
    struct wait *w = arg;

    w->done = true;
    w->status = status;
    w->epoch = epoch;
    w->revision = revision;
}

int ctl_barrier(struct ctl *c)
{
    struct wait w = {.ctl = c};

    if (c->opts->local)
        return 0;
    if (client_barrier(c->client, ctl_deadline(c), on_barrier, &w) < 0)
        return ctl_fail("out of memory");
    if (await(&w) < 0)
        return -1;
    return w.status == STATUS_OK ? 0 : ctl_fail_status(w.status);
}

int ctl_store(struct ctl *c)
{
    const struct client_info *info = client_get_info(c->client);
    struct store_options options = {0};
    uint64_t epoch;
    int64_t revision;
    int rc;

    client_revision(c->client, &epoch, &revision);
    if (c->store != NULL && (store_epoch(c->store) >= epoch || c->reads != 0))
        return 0;
    store_close(c->store);
    c->store = NULL;
    rc = store_open(info->store_dir, &options, &c->store);
    if (rc < 0)
        return ctl_fail("cannot open the store in %s: %s", info->store_dir, strerror(-rc));
    if (store_epoch(c->store) < epoch)
        return ctl_fail("the store in %s is older than the revision reported by the node", info->store_dir);
    return 0;
}
