/* quorumctl apply, rollback, edit and atomically: a tree becomes another in one revision, unless others changed it. */
#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "tools/ctl_change.h"

#define TRIES 10 /* of atomically, unless --tries says otherwise */

static int tell_revision(struct ctl *c, int64_t revision)
{
    ctl_out_text(&c->out, "revision %" PRId64 "\n", revision);
    return ctl_out_flush(&c->out);
}

/* Tells what changes, then does it. */
static int carry_out(struct changes *s)
{
    struct ctl *c = s->ctl;
    enum change_outcome outcome = CHANGED;
    int64_t revision = 0;
    size_t at = 0;
    int rc = c->out.json && !c->opts->dry_run ? 0 : changes_tell(s, 0);

    if (rc == 0 && c->opts->show_diff && !c->out.json)
        rc = changes_show(s);
    while (rc == 0 && !c->opts->dry_run && at < s->n && outcome == CHANGED) {
        rc = changes_commit(s, c->opts->batches, &at, &revision, &outcome);
        if (rc == 0 && outcome == CHANGED && !c->out.json)
            rc = tell_revision(c, revision);
    }
    if (rc == 0 && outcome == CHANGED_BY_OTHERS) {
        changes_tell_others(s, at);
        return -1;
    }
    return rc == 0 && c->out.json && !c->opts->dry_run ? changes_tell(s, revision) : rc;
}

static int turn_into(struct tree *from, struct tree *to, bool whole)
{
    struct changes s;
    int rc;

    to->root = from->root; /* a diff names both sides so */
    ctl_tell_left_out(to);
    rc = changes_find(from, to, whole, &s);
    if (rc == 0)
        rc = carry_out(&s);
    changes_fini(&s);
    return rc;
}

int ctl_apply(struct ctl *c)
{
    struct tree from = {0}, to = {0};
    struct slice root;
    int rc;

    if (tree_root_of(c->opts->args[1], &root) < 0)
        return -1;
    rc = tree_load_local(c->opts->args[0], &to);
    if (rc == 0 && to.items[0].type != S_IFDIR)
        rc = ctl_fail("%s is not a directory: use 'quorumctl put' to write a file", to.dir);
    if (rc == 0)
        rc = tree_load(c, root, 0, &from);
    if (rc == 0 && from.n != 0 && from.items[0].type != S_IFDIR)
        rc = ctl_fail("%s is a file in the cluster, but %s is a directory", c->opts->args[1], to.dir);
    if (rc == 0 && c->opts->owners && !from.can_protect)
        rc = ctl_fail("--owners requires cluster version 0.4: upgrade all members first");
    if (rc == 0)
        rc = turn_into(&from, &to, c->opts->prune);
    tree_fini(&from);
    tree_fini(&to);
    return rc;
}

int ctl_rollback(struct ctl *c)
{
    struct tree from = {0}, to = {0};
    struct slice root;
    int rc;

    if (c->opts->rev == 0)
        return ctl_fail("rollback requires --rev N, the revision to restore: 'quorumctl log %s' lists the revisions",
                        c->opts->args[0]);
    if (tree_root_of(c->opts->args[0], &root) < 0)
        return -1;
    rc = tree_load(c, root, c->opts->rev, &to);
    if (rc == 0 && to.n == 0)
        rc = ctl_fail("%s did not exist at revision %" PRId64, c->opts->args[0], c->opts->rev);
    if (rc == 0)
        rc = tree_load(c, root, 0, &from);
    if (rc == 0)
        rc = turn_into(&from, &to, true);
    tree_fini(&from);
    tree_fini(&to);
    return rc;
}

/* ---- atomically ---- */

/* The top directory gets its mode and its ACLs too, so that new files inherit its default ACL and a change of it is noticed. */
static int write_copy(struct tree *from, const char *dir)
{
    if (mkdir(dir, 0700) < 0)
        return ctl_fail("cannot create %s: %s", dir, strerror(errno));
    return local_write(from, dir, 0, NULL, NULL) < 0 ? -1 : local_protect_dir(from, &from->items[0], dir, 0, 0777);
}

/* 0: done, or nothing to do; 1: others were faster, and may be told. */
static int try_command(struct ctl *c, struct slice root, const char *dir, bool last)
{
    struct tree from = {0}, to = {0};
    struct changes s = {0};
    enum change_outcome outcome = CHANGED;
    int64_t revision = 0;
    size_t at = 0;
    int rc = tree_load(c, root, 0, &from), status;

    if (rc == 0 && (from.n == 0 || from.items[0].type != S_IFDIR))
        rc = ctl_fail("%s is not a directory in the cluster", c->opts->args[0]);
    if (rc == 0)
        rc = write_copy(&from, dir);
    tree_rest(&from);
    if (rc == 0) {
        status = local_run(dir, c->opts->args + 1);
        if (status != 0)
            rc = status < 0 ? -1 : ctl_fail("%s exited with status %d: nothing was changed", c->opts->args[1], status);
    }
    if (rc == 0)
        rc = tree_load_local(dir, &to);
    to.is_copy = true;
    if (rc == 0)
        rc = changes_find(&from, &to, true, &s);
    if (rc == 0 && s.n != 0)
        rc = changes_commit(&s, false, &at, &revision, &outcome);
    if (rc == 0 && outcome == CHANGED_BY_OTHERS) {
        if (last)
            changes_tell_others(&s, 0);
        rc = 1;
    } else if (rc == 0) {
        rc = changes_tell(&s, revision);
        if (rc == 0 && revision != 0 && !c->out.json)
            rc = tell_revision(c, revision);
    }
    changes_fini(&s);
    tree_fini(&from);
    tree_fini(&to);
    return rc;
}

int ctl_atomically(struct ctl *c)
{
    int64_t tries = c->opts->tries != 0 ? c->opts->tries : TRIES;
    struct slice root;
    char dir[512], copy[520];
    int rc = 1;

    if (tree_root_of(c->opts->args[0], &root) < 0)
        return -1;
    for (int64_t i = 1; rc == 1 && i <= tries; i++) {
        if (local_make_temporary(dir, sizeof(dir)) < 0)
            return -1;
        snprintf(copy, sizeof(copy), "%s/copy", dir); /* The directory above it keeps other users out. */
        rc = try_command(c, root, copy, i == tries);
        local_remove(dir);
    }
    return rc == 0 ? 0 : -1;
}

/* ---- edit ---- */

static int run_editor(const char *file)
{
    const char *editor = getenv("VISUAL");
    char command[1024];
    char *words[] = {"sh", "-c", command, "sh", (char *)(uintptr_t)file, NULL};
    int status;

    if (editor == NULL || *editor == '\0')
        editor = getenv("EDITOR");
    if (editor == NULL || *editor == '\0') {
        if (isatty(STDIN_FILENO) != 1)
            return ctl_fail("edit requires a terminal, or an $EDITOR that works without one");
        editor = "vi";
    }
    if ((size_t)snprintf(command, sizeof(command), "%s \"$1\"", editor) >= sizeof(command))
        return ctl_fail("$EDITOR is too long");
    status = local_run(NULL, words);
    return status <= 0 ? status : ctl_fail("the editor exited with status %d: nothing was changed", status);
}

/* What the user wrote against what is there now. */
static void show_both(struct ctl *c, struct slice root, const char *file)
{
    char theirs[1000], label[1000];
    char *const ours = (char *)(uintptr_t)file;
    char *const words[] = {"diff", "-u", "--label", label, "--label", ours, "--", theirs, ours, NULL};
    struct tree now;

    snprintf(theirs, sizeof(theirs), "%s.now", file);
    snprintf(label, sizeof(label), "%s (current version)", c->opts->args[0]);
    if (tree_load(c, root, 0, &now) == 0 && now.n == 1 && now.items[0].type == S_IFREG &&
        local_write(&now, theirs, 0, NULL, NULL) == 0) {
        local_show(&c->out, NULL, words);
        unlink(theirs);
    }
    tree_fini(&now);
}

/* ret_keep: the file has what is nowhere else. */
static int edit(struct ctl *c, struct tree *from, const char *file, bool *ret_keep)
{
    enum change_outcome outcome = CHANGED;
    struct changes s = {0};
    struct tree to = {0};
    int64_t revision = 0;
    size_t at = 0;
    int rc = from->n != 0 ? local_write(from, file, 0, NULL, NULL) : 0;

    tree_rest(from);
    if (rc == 0)
        rc = run_editor(file);
    if (rc < 0)
        return -1;
    if (from->n == 0 && access(file, F_OK) < 0)
        return ctl_fail("nothing was written");
    *ret_keep = true;
    rc = tree_load_local(file, &to);
    if (rc == 0 && to.items[0].type != S_IFREG)
        rc = ctl_fail("%s is no longer a file", file);
    if (rc == 0) {
        to.items[0].mode = from->n != 0 ? from->items[0].mode : to.items[0].mode & tree_default_mode(S_IFREG);
        rc = changes_find(from, &to, false, &s);
    }
    if (rc == 0 && s.n != 0)
        rc = changes_commit(&s, false, &at, &revision, &outcome);
    if (rc == 0 && outcome == CHANGED_BY_OTHERS) {
        changes_tell_others(&s, 0);
        show_both(c, from->root, file);
        rc = -1;
    } else if (rc == 0) {
        *ret_keep = false;
        rc = changes_tell(&s, revision);
        if (rc == 0 && revision != 0 && !c->out.json)
            rc = tell_revision(c, revision);
    }
    changes_fini(&s);
    tree_fini(&to);
    return rc;
}

int ctl_edit(struct ctl *c)
{
    const char *name;
    struct tree from = {0};
    struct slice root;
    bool keep = false;
    char dir[512], file[800];
    int rc;

    if (tree_root_of(c->opts->args[0], &root) < 0)
        return -1;
    if (root.len == 0)
        return ctl_fail("edit requires a file");
    rc = tree_load(c, root, 0, &from);
    if (rc == 0 && from.n != 0 && from.items[0].type != S_IFREG)
        rc = ctl_fail("%s is not a file: use 'quorumctl atomically' to change a directory", c->opts->args[0]);
    if (rc == 0)
        rc = local_make_temporary(dir, sizeof(dir));
    if (rc == 0) {
        name = (const char *)memrchr(root.data, '/', root.len) + 1;
        snprintf(file, sizeof(file), "%s/%.*s", dir, (int)((const char *)root.data + root.len - name), name);
        rc = edit(c, &from, file, &keep);
        if (keep)
            ctl_fail("your changes were saved in %s", file);
        else
            local_remove(dir);
    }
    tree_fini(&from);
    return rc;
}
