/* buffer.h - what was written to a file through this mount and is not committed yet: one for each inode.
 *
 * Process: the mount's front end.
 * Thread:  its loop.
 * Errors:  -EFBIG past the file size limit, -ENOSPC past the mount's limit for all buffers, -ENOMEM.
 * Memory:  owns its bytes; a budget shared by all buffers of a mount counts them.
 * Units:   bytes; nanoseconds since 1970, milliseconds of CLOCK_MONOTONIC.
 *
 * There is a buffer while there is something to commit. It starts as a copy of the committed content (or empty, after
 * O_TRUNC) and is what all local handles read and stat meanwhile. When another node commits the file, what was written here stays
 * and the rest is replaced. Content that takes several commands to send is lent to whoever sends it: the next change is made to a
 * copy. */
#ifndef FS_BUFFER_H
#define FS_BUFFER_H

#include "client/client.h"
#include "fs/changer.h"
#include "fs/spans.h"
#include "store/command.h"

#define BUFFERS_MAX_BYTES (256u * 1024 * 1024) /* of all write buffers of one mount */

struct waiting;

struct buffer_budget {
    size_t used_bytes, max_bytes;
};

/* Content on its way to the cluster, before the commit that names it (ahead.h). */
struct ahead {
    size_t bytes, sent, asked; /* of the content: all, those that the cluster has, and with those that are under way */
    int64_t lease;             /* that keeps them; 0: nothing is there */
    int64_t base_rev;          /* buffer_builds_on() then */
    uint64_t kept_ms;          /* when it was last prolonged */
    unsigned tries;            /* that were in vain */
    bool was_full;             /* the last one, as the quota was */
    void (*then)(struct waiting *c, int error);
};

/* A commit whose answer did not come in time. It may take effect later; what was written is not to be committed once more. */
struct doubt {
    struct client_number number; /* zeros: there is none */
    struct command cmd;          /* without its content */
    uint64_t changes;
    uint64_t condition; /* the number of its condition, or 0 */
};

/* What was written under locks (fence.h). */
struct fenced {
    int64_t lease;
    uint64_t changes;     /* The last change under a lock had this number. */
    pid_t thread;         /* It was made by this thread. */
    struct spans appends; /* These of all the bytes that were ever appended to the buffer; all, after any other change. */
};

struct buffer {
    struct buffer_budget *budget;
    uint8_t *data;       /* from absent_bytes on */
    size_t absent_bytes; /* the committed content of absent_rev begins with them; read when somebody asks for them */
    int64_t absent_rev;
    size_t size, cap;
    uint8_t *lent; /* the data that somebody reads; NULL: nobody does */
    size_t lent_cap;
    struct ahead ahead;
    struct doubt doubt; /* what that has is sent, until it is known whether it is committed */
    bool dirty;
    bool written;      /* changed by more than O_TRUNC: FLUSH commits */
    bool closed;       /* it will be committed by itself (behind.c) */
    bool untouched;    /* of a new file that was opened without O_TRUNC: were somebody else's there, it would be that one */
    bool append_only;  /* all changes since the base were appended: committed as an append */
    size_t base_bytes; /* of the committed content that it started with */
    int64_t base_rev;  /* of that content; 0: not known */
    struct spans written_at; /* since that, but for what the commit under way has, */
    struct spans sent;       /* which is this */
    size_t least, least_sent; /* the file is to have that much, whoever makes it so; and by the commit under way */
    size_t appended;         /* bytes at the end, which come behind what others have appended; */
    size_t appended_sent;    /* of these, in the commit under way */
    bool overtaken;          /* another node has committed the file since that */
    bool never_parts;        /* the cluster has refused what was written without the rest */
    bool withheld;           /* A reader has not got the appended lines, because their commit had failed. */
    uint64_t overtaken_ms;   /* since then each commit found another one before it; 0: none did */
    unsigned misplaced;      /* commits in a row that did not find the file (misplaced.h) */
    uint64_t changes;   /* counts up, so that a commit knows whether more was written meanwhile */
    uint64_t committed; /* the changes up to there */
    int64_t mtime_ns;  /* shown before the commit */
    struct attrs attrs; /* set meanwhile, to be committed with the content; ATTR_MTIME: an explicit one */
    struct slice acl;   /* of a new file: the access list that it inherited when it was created. Owned; empty: none */
    uint64_t dirty_since_ms;
    struct changer by; /* who wrote last */
    struct fenced fenced;
    uint64_t appended_ever; /* the number of bytes, including committed ones */
    uint64_t reported;      /* A caller has been told that the commit of the changes up to this number failed. */
    bool unwanted;          /* It has only been truncated at open, and the first write has failed, so it is not committed. */
    bool creating;          /* A command that creates the file is under way or in doubt. */
};

/* Starts with a copy of the base. */
int buffer_new(struct buffer_budget *budget, struct slice base, struct buffer **ret_buffer);
/* To append to a long file: its committed content, of that length and revision, stays where it is. */
int buffer_new_behind(struct buffer_budget *budget, uint64_t absent_bytes, int64_t rev, struct buffer **ret_buffer);
/* What was absent, the content's beginning; or all of a shorter one, if that revision is not to be had any more. */
int buffer_fill(struct buffer *b, struct slice content);
void buffer_free(struct buffer *b); /* NULL is fine */

/* The write at offset; a hole before it is zeros. */
int buffer_write(struct buffer *b, uint64_t offset, struct slice data, size_t max_bytes);
/* The write of an O_APPEND handle: at the end, wherever the kernel thought that was. */
int buffer_append(struct buffer *b, struct slice data, size_t max_bytes);
int buffer_truncate(struct buffer *b, uint64_t size, size_t max_bytes);
/* The content as it is now stays where it is until it is given back. */
struct slice buffer_lend(struct buffer *b);
void buffer_take_back(struct buffer *b);
/* Zeros behind the end, if it is before size; others may have written more there. */
int buffer_reach(struct buffer *b, uint64_t size, size_t max_bytes);
/* Zeros from start up to end, as far as there is content. Without memory for a copy it is lent no longer. */
void buffer_zero(struct buffer *b, uint64_t start, uint64_t end);
/* O_TRUNC at open: a change that FLUSH does not commit. */
void buffer_clear(struct buffer *b);
/* Marks a change of content at a time; an mtime given before it no longer holds. */
void buffer_touch(struct buffer *b, int64_t now_ns, uint64_t now_ms);
/* The last change was made under a lock. It has appended that many bytes; 0 stands for any other change. */
void buffer_fence(struct buffer *b, int64_t lease, pid_t thread, size_t appended_bytes);
/* Returns the lease that the next commit depends on, or 0. */
int64_t buffer_fence_lease(const struct buffer *b);
/* Removes what was appended under locks. Returns false if nothing would remain, or if the rest may depend on it. No commit may be
 * under way. */
bool buffer_remove_fenced(struct buffer *b);
/* Returns where the appended bytes begin whose offset is not final, because other nodes' appends can still get before them. */
size_t buffer_placed_bytes(const struct buffer *b);
/* The revision without which the content would undo what others have written; 0: none. */
int64_t buffer_builds_on(const struct buffer *b);
/* A commit has begun, of the content up to there; and it has ended. */
void buffer_sending(struct buffer *b, size_t end);
void buffer_sent(struct buffer *b, bool is_committed);
/* The committed content is another one now: what was written stays in its place, what was appended is behind it. The content's
 * data may be NULL if the buffer's beginning is absent. */
int buffer_follow(struct buffer *b, struct slice content, int64_t rev);
/* Takes over what was written to the same file and is not committed, except where this one was written to: that is newer.
 * Nothing of it is absent. */
int buffer_take_over(struct buffer *b, const struct buffer *older, size_t max_bytes);
/* Another node has committed the file, and what it wrote is to be seen here: now, unless something is just being appended. */
bool buffer_is_overtaken(const struct buffer *b);
/* It is the committed content with something behind it. */
bool buffer_has_grown(const struct buffer *b);
/* Nothing of it is absent. */
struct slice buffer_content(const struct buffer *b);
/* What a commit appends, if append_only. */
struct slice buffer_tail(const struct buffer *b);
/* What was written, without the rest, as base/parts.h has it: how long that is, and itself. */
size_t buffer_parts_len(const struct buffer *b);
void buffer_parts(const struct buffer *b, uint8_t *out);
/* Where the file ends because it was cut there; PARTS_NO_END: nowhere. *ret_expects: or because it was shorter at base_rev. */
uint64_t buffer_cut(const struct buffer *b, bool *ret_expects);

#endif
