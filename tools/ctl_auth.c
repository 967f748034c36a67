/* auth, user, role: who may do what. Output as etcdctl's.
 *
 * Whoever can open the node's socket is root here and shows no password. So this is also the way back in when root's is lost:
 * quorumctl user passwd root. */
#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/random.h>
#include <termios.h>
#include <unistd.h>

#include "base/password.h"
#include "store/auth.h"
#include "tools/ctl_name.h"

/* ---- passwords ---- */

/* A line of standard input, without an echo if that is a terminal. */
static int read_line(const char *prompt, char *out, size_t size)
{
    const bool asks = isatty(STDIN_FILENO) == 1;
    struct termios before, quiet;
    struct slice line;
    size_t n = 0;
    ssize_t got;
    char c = '\0';

    if (asks) {
        fputs(prompt, stderr);
        if (tcgetattr(STDIN_FILENO, &before) < 0)
            return ctl_fail("the terminal: %s", strerror(errno));
        quiet = before;
        quiet.c_lflag &= ~(tcflag_t)ECHO;
        tcsetattr(STDIN_FILENO, TCSAFLUSH, &quiet);
    }
    while ((got = read(STDIN_FILENO, &c, 1)) == 1 && c != '\n')
        if (n + 1 < size)
            out[n++] = c;
    line = password_line(slice_make(out, n));
    memmove(out, line.data, line.len);
    out[line.len] = '\0';
    if (asks) {
        tcsetattr(STDIN_FILENO, TCSAFLUSH, &before);
        fputc('\n', stderr);
    }
    return got < 0 ? ctl_fail("standard input: %s", strerror(errno)) : 0;
}

static int ask_password(const char *user, char *password, size_t size)
{
    char prompt[AUTH_NAME_MAX_BYTES + 64], again[PASSWORD_LINE_BYTES + 1];
    bool same;

    snprintf(prompt, sizeof prompt, "Password of %s: ", user);
    if (read_line(prompt, password, size) < 0)
        return -1;
    if (isatty(STDIN_FILENO) != 1)
        return 0;
    snprintf(prompt, sizeof prompt, "Type password of %s again for confirmation: ", user);
    if (read_line(prompt, again, sizeof again) < 0)
        return -1;
    same = strcmp(password, again) == 0;
    explicit_bzero(again, sizeof again);
    return same ? 0 : ctl_fail("the passwords do not match");
}

/* given: behind the name's colon, or NULL. */
static int make_hash(const char *user, const char *given, char hash[PASSWORD_HASH_BYTES + 1])
{
    char asked[PASSWORD_LINE_BYTES + 1];
    int rc;

    if (given == NULL && ask_password(user, asked, sizeof asked) < 0)
        return -1;
    if (*(given != NULL ? given : asked) == '\0')
        return ctl_fail("the password is empty (it is read from standard input; 'user add --no-password' adds a user who "
                        "authenticates by certificate)");
    rc = password_hash(slice_from_str(given != NULL ? given : asked), PASSWORD_COST_DEFAULT, hash);
    explicit_bzero(asked, sizeof asked);
    if (rc == -E2BIG)
        return ctl_fail("the password is longer than %d bytes", PASSWORD_MAX_BYTES);
    return rc < 0 ? ctl_fail("cannot hash the password: %s", strerror(-rc)) : 0;
}

/* ---- changes ---- */

static int change(struct ctl *c, uint16_t kind, const struct auth_op *op)
{
    struct command cmd = {.kind = kind, .auth = *op};
    struct result result;
    struct arena arena;
    int rc;

    arena_init(&arena);
    rc = ctl_propose(c, &cmd, &arena, &result);
    arena_fini(&arena);
    return rc;
}

/* Says what was done; with JSON that is an empty object. */
static int done(struct ctl *c, const char *format, const char *first, const char *second)
{
    if (c->opts->json)
        ctl_out_text(&c->out, "{}\n");
    else
        ctl_out_text(&c->out, format, first, second);
    return ctl_out_flush(&c->out);
}

/* ---- reads ---- */

struct names {
    struct ctl *ctl;
    size_t n;
};

static int show_name(void *ctx, struct slice name)
{
    struct names *names = ctx;
    struct ctl_out *o = &names->ctl->out;

    if (o->json) {
        ctl_out_text(o, names->n++ > 0 ? "," : "");
        ctl_out_json_string(o, name);
    } else {
        ctl_out_key_line(o, name);
    }
    return 0;
}

typedef int (*list_fn)(struct store_read *r, store_auth_name_fn emit, void *ctx);

/* Behind a barrier, in a snapshot of the store. */
static int begin_read(struct ctl *c, struct store_read **ret_read)
{
    if (ctl_barrier(c) < 0 || ctl_store(c) < 0)
        return -1;
    return store_read_begin(c->store, ret_read) < 0 ? ctl_fail("reading the store failed") : 0;
}

static int list(struct ctl *c, const char *what, list_fn each)
{
    struct names names = {c, 0};
    struct store_read *r;
    int rc;

    if (begin_read(c, &r) < 0)
        return -1;
    if (c->opts->json)
        ctl_out_text(&c->out, "{\"%s\":[", what);
    rc = each(r, show_name, &names);
    if (c->opts->json)
        ctl_out_text(&c->out, "]}\n");
    store_read_end(r);
    return rc < 0 ? ctl_fail("cannot read the store: %s", strerror(-rc)) : ctl_out_flush(&c->out);
}

static void show_user(struct ctl_out *o, const struct auth_user *user)
{
    if (!o->json) {
        ctl_out_text(o, "User: ");
        ctl_out_key(o, user->name);
        ctl_out_text(o, "\nRoles:");
        for (size_t i = 0; i < user->n_roles; i++) {
            ctl_out_text(o, " ");
            ctl_out_key(o, user->roles[i]);
        }
        ctl_out_text(o, "\n");
        return;
    }
    ctl_out_text(o, "{\"roles\":[");
    for (size_t i = 0; i < user->n_roles; i++) {
        ctl_out_text(o, i > 0 ? "," : "");
        ctl_out_json_string(o, user->roles[i]);
    }
    ctl_out_text(o, "]}\n");
}

static void show_range(struct ctl_out *o, const struct auth_permission *p)
{
    bool open = p->range_end.len == 1 && p->range_end.data[0] == 0;

    ctl_out_text(o, "\t");
    ctl_out_quoted(o, p->key);
    if (open)
        ctl_out_text(o, " and all behind it");
    else if (p->range_end.len > 0) {
        ctl_out_text(o, " to before ");
        ctl_out_quoted(o, p->range_end);
    }
    ctl_out_text(o, "\n");
}

static void show_role(struct ctl_out *o, const struct auth_role *role)
{
    static const char *const access[] = {"READ", "WRITE", "READWRITE"};

    if (!o->json) {
        ctl_out_text(o, "Role ");
        ctl_out_key(o, role->name);
        ctl_out_text(o, "\n");
        for (int what = AUTH_READ; what <= AUTH_WRITE; what++) {
            ctl_out_text(o, what == AUTH_READ ? "KV Read:\n" : "KV Write:\n");
            for (size_t i = 0; i < role->n_permissions; i++)
                if (role->permissions[i].access == what || role->permissions[i].access == AUTH_READWRITE)
                    show_range(o, &role->permissions[i]);
        }
        return;
    }
    ctl_out_text(o, "{\"perm\":[");
    for (size_t i = 0; i < role->n_permissions; i++) {
        const struct auth_permission *p = &role->permissions[i];

        ctl_out_text(o, "%s{\"permType\":\"%s\",\"key\":", i > 0 ? "," : "", access[p->access % 3]);
        ctl_out_base64(o, p->key);
        ctl_out_text(o, ",\"range_end\":");
        ctl_out_base64(o, p->range_end);
        ctl_out_text(o, "}");
    }
    ctl_out_text(o, "]}\n");
}

static int get(struct ctl *c, const char *name, bool is_role)
{
    struct auth_user user;
    struct auth_role role;
    struct store_read *r;
    struct arena arena;
    int rc;

    if (begin_read(c, &r) < 0)
        return -1;
    arena_init(&arena);
    rc = is_role ? store_auth_role(r, slice_from_str(name), &arena, &role)
                 : store_auth_user(r, slice_from_str(name), &arena, &user);
    if (rc == -ENOENT)
        rc = ctl_fail_status(is_role ? STATUS_ROLE_NOT_FOUND : STATUS_USER_NOT_FOUND);
    else if (rc < 0)
        rc = ctl_fail("cannot read the store: %s", strerror(-rc));
    else if (is_role)
        show_role(&c->out, &role);
    else
        show_user(&c->out, &user);
    store_read_end(r);
    arena_fini(&arena);
    return rc < 0 ? -1 : ctl_out_flush(&c->out);
}

/* ---- auth ---- */

/* As etcdctl does: root gets the role root on the way. */
static int enable(struct ctl *c)
{
    uint8_t secret[AUTH_SECRET_BYTES];
    const struct slice root = slice_from_str(AUTH_ROOT);
    const struct auth_op op = {.user = root, .role = root, .secret = slice_make(secret, sizeof secret)};
    struct auth_user user;
    struct store_read *r;
    struct arena arena;
    int rc;

    if (getrandom(secret, sizeof secret, 0) != sizeof secret)
        return ctl_fail("cannot get random numbers");
    if (begin_read(c, &r) < 0)
        return -1;
    arena_init(&arena);
    rc = store_auth_user(r, root, &arena, &user);
    arena_fini(&arena);
    store_read_end(r);
    if (rc == 0 && change(c, COMMAND_USER_GRANT_ROLE, &op) < 0)
        return -1;
    return change(c, COMMAND_AUTH_ENABLE, &op) < 0 ? -1 : done(c, "Authentication Enabled\n", NULL, NULL);
}

static int replace_secret(struct ctl *c)
{
    uint8_t secret[AUTH_SECRET_BYTES];
    const struct auth_op op = {.secret = slice_make(secret, sizeof secret)};

    if (getrandom(secret, sizeof secret, 0) != sizeof secret)
        return ctl_fail("cannot get random numbers");
    return change(c, COMMAND_AUTH_SECRET, &op) < 0 ? -1 : done(c, "Token Secret Replaced\n", NULL, NULL);
}

static int show_status(struct ctl *c)
{
    struct auth_state state;
    struct store_read *r;
    int rc;

    if (begin_read(c, &r) < 0)
        return -1;
    rc = store_auth_state(r, &state);
    store_read_end(r);
    if (rc < 0)
        return ctl_fail("cannot read the store: %s", strerror(-rc));
    ctl_out_text(&c->out,
                 c->opts->json ? "{\"enabled\":%s,\"authRevision\":%" PRIu64 "}\n"
                               : "Authentication Status: %s\nAuthRevision: %" PRIu64 "\n",
                 state.enabled ? "true" : "false", state.revision);
    explicit_bzero(&state, sizeof state);
    return ctl_out_flush(&c->out);
}

int ctl_auth(struct ctl *c)
{
    const char *what = c->opts->args[0];

    if (strcmp(what, "enable") == 0)
        return enable(c);
    if (strcmp(what, "disable") == 0)
        return change(c, COMMAND_AUTH_DISABLE, &(struct auth_op){0}) < 0 ? -1 : done(c, "Authentication Disabled\n", NULL, NULL);
    if (strcmp(what, "replace-secret") == 0)
        return replace_secret(c);
    return show_status(c);
}

/* ---- user ---- */

static int set_password(struct ctl *c, char *name, bool add)
{
    char hash[PASSWORD_HASH_BYTES + 1], *colon = add ? strchr(name, ':') : NULL;
    struct auth_op op = {.no_password = add && c->opts->no_password};

    if (colon != NULL)
        *colon = '\0';
    op.user = slice_from_str(name);
    if (!op.no_password) {
        if (make_hash(name, colon != NULL ? colon + 1 : NULL, hash) < 0)
            return -1;
        op.hash = slice_from_str(hash);
    }
    if (change(c, add ? COMMAND_USER_ADD : COMMAND_USER_PASSWORD, &op) < 0)
        return -1;
    return done(c, add ? "User %s created\n" : "Password updated\n", name, NULL);
}

int ctl_user(struct ctl *c)
{
    char **args = c->opts->args;
    const char *what = args[0], *user = c->opts->n_args > 1 ? args[1] : "", *role = c->opts->n_args > 2 ? args[2] : "";
    struct auth_op op = {.user = slice_from_str(user), .role = slice_from_str(role)};

    if (strcmp(what, "list") == 0)
        return list(c, "users", store_auth_users);
    if (strcmp(what, "add") == 0)
        return set_password(c, args[1], true);
    if (strcmp(what, "passwd") == 0)
        return set_password(c, args[1], false);
    if (strcmp(what, "get") == 0)
        return get(c, user, false);
    if (strcmp(what, "delete") == 0)
        return change(c, COMMAND_USER_DELETE, &op) < 0 ? -1 : done(c, "User %s deleted\n", user, NULL);
    if (strcmp(what, "grant-role") == 0)
        return change(c, COMMAND_USER_GRANT_ROLE, &op) < 0 ? -1 : done(c, "Role %s is granted to user %s\n", role, user);
    return change(c, COMMAND_USER_REVOKE_ROLE, &op) < 0 ? -1 : done(c, "Role %s is revoked from user %s\n", role, user);
}

/* ---- role ---- */

static int parse_access(const char *text, int *ret_access)
{
    static const char *const words[] = {"read", "write", "readwrite"};

    for (int i = AUTH_READ; i <= AUTH_READWRITE; i++) {
        if (strcasecmp(words[i], text) == 0) {
            *ret_access = i;
            return 0;
        }
    }
    return ctl_fail("invalid permission '%s' (expected read, write or readwrite)", text);
}

/* first: which argument is the key. */
static int change_permission(struct ctl *c, uint16_t kind, size_t first, struct auth_op *op)
{
    struct ctl_options range = *c->opts;
    struct op_delete keys;
    struct arena arena;
    int rc;

    range.args += first;
    range.n_args -= first;
    arena_init(&arena);
    rc = ctl_delete_from(&range, &arena, &keys);
    if (rc == 0) {
        op->permission.key = keys.key;
        op->permission.range_end = keys.range_end;
        rc = change(c, kind, op);
    }
    arena_fini(&arena);
    return rc < 0 ? -1 : done(c, "Role %s updated\n", c->opts->args[1], NULL);
}

int ctl_role(struct ctl *c)
{
    char **args = c->opts->args;
    const char *what = args[0], *role = c->opts->n_args > 1 ? args[1] : "";
    struct auth_op op = {.role = slice_from_str(role)};

    if (strcmp(what, "list") == 0)
        return list(c, "roles", store_auth_roles);
    if (strcmp(what, "add") == 0)
        return change(c, COMMAND_ROLE_ADD, &op) < 0 ? -1 : done(c, "Role %s created\n", role, NULL);
    if (strcmp(what, "delete") == 0)
        return change(c, COMMAND_ROLE_DELETE, &op) < 0 ? -1 : done(c, "Role %s deleted\n", role, NULL);
    if (strcmp(what, "get") == 0)
        return get(c, role, true);
    if (strcmp(what, "grant-permission") == 0)
        return parse_access(args[2], &op.permission.access) < 0 ? -1 : change_permission(c, COMMAND_ROLE_GRANT, 3, &op);
    return change_permission(c, COMMAND_ROLE_REVOKE, 2, &op);
}
