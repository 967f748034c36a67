#include "fs/misplaced.h"

static bool changes_names(const struct command *cmd)
{
    switch (cmd->kind) {
    case COMMAND_FILE_WRITE:
        return (cmd->file.flags & FILE_CREATE) != 0;
    case COMMAND_FILE_MKDIR:
    case COMMAND_FILE_SYMLINK:
    case COMMAND_FILE_UNLINK:
    case COMMAND_FILE_RMDIR:
    case COMMAND_FILE_RENAME:
        return true;
    default:
        return false;
    }
}

/* 0, which stands for any, also if it cannot be read. */
static uint64_t directory_of(const struct mount *m, struct slice path)
{
    uint64_t ino;

    return store_parent_ino(m->read, path, &ino) == 0 ? ino : 0;
}

void misplaced_guard(const struct mount *m, struct command *cmd)
{
    struct store_meta meta;

    if (!changes_names(cmd) || store_read_meta(m->read, &meta) < 0 || meta.cluster_version < VERSION_0_3)
        return;
    cmd->file.dir_ino = directory_of(m, cmd->file.path);
    cmd->file.dir_ino2 = cmd->kind == COMMAND_FILE_RENAME ? directory_of(m, cmd->file.path2) : 0;
}

bool misplaced_tries_again(struct waiting *w, int error, unsigned *tries)
{
    if (error == 0 || (w->status != STATUS_STALE && w->status != STATUS_NO_ENTRY) || *tries >= STALE_TRIES ||
        client_now_ms() >= w->deadline_ms)
        return false;
    ++*tries;
    w->status = STATUS_OK; /* a later error may have another cause than an answer */
    return true;
}

bool misplaced_follows(struct waiting *w, int error)
{
    struct inode *heir;

    if (!misplaced_tries_again(w, error, &w->tries))
        return false;
    heir = heir_of(w->m, w->node);
    inode_hold(heir);
    inode_release(&w->m->inodes, w->node);
    w->node = heir;
    return true;
}
