/* mount.h - one mount: what its files share. fs/README.md shows how they fit together.
 *
 * Process: the mount's front end. It makes no system call on its own mount, ever.
 * Thread:  one: the loop of mount_run(). Nothing here blocks.
 * Errors:  negative errno; what goes to the kernel is a positive one (errno_of()).
 * Memory:  a struct waiting lives from its request until its reply.
 * Units:   milliseconds of CLOCK_MONOTONIC; revisions. */
#ifndef FS_MOUNT_H
#define FS_MOUNT_H

#define FUSE_USE_VERSION 314
#include <fuse_lowlevel.h>

#include "base/arena.h"
#include "base/logger.h"
#include "fs/echo_names.h"
#include "fs/buffer.h"
#include "fs/echo.h"
#include "fs/echo_pace.h"
#include "fs/init_flags.h"
#include "fs/inspect.h"
#include "fs/locks.h"
#include "fs/name.h"
#include "fs/mount_options.h"
#include "fs/report.h"
#include "fs/rights.h"
#include "fs/virtual.h"
#include "client/client.h"
#include "store/store.h"

#define INODE_RANGE 1024             /* numbers asked for at once */
#define DIRTY_MAX_MS 30000           /* what was written is committed after this, without a FLUSH */
#define APPENDED_MAX_MS 500          /* and what was appended after this: others follow logs that are never closed */
#define LEADER_RETRY_MS 50           /* between attempts while an election may be under way */
#define BUSY_MAX_MS 300000           /* for which a change is tried again that the cluster has no room for yet */
#define SENDING_MAX_BYTES (8u * 1024 * 1024) /* of content under way to the cluster at once; one larger file alone */
#define CONTENT_BYTES_PER_MS 256     /* the least that disks and network take: by so much a file has more time */
#define STALE_TRIES 32               /* of one change of a name that others keep changing */
#define STALE_OPENS 1024             /* remembered at once; past it the kernel's second try may meet the same */
#define STALE_LOOKUPS 64             /* After this many lookups, a thread is no longer in its second try. */
#define STALE_AGAIN_MS 1000          /* For this long, the barrier of a lookup in the second try also serves the open(). */
#define WALKS 512                    /* threads whose lookups are remembered at once */
#define WALK_STEPS 32                /* lookups of each, the last ones */
#define WALK_PAUSE_MS 10000          /* after which the next request of a thread is taken for another call */
#define WALK_REPEAT_MS 20            /* for which events wait at most while a path is resolved again */
#define INTERRUPT_AFTER_MS 1000      /* a wait this long answers EINTR when its caller gets a signal */
#define REQUESTS_PER_TURN 64         /* of the kernel, before the other descriptors get their turn */
#define DIRECTORY_MAX_NAMES 4000000  /* in one listing; E2BIG past it */
#define LINKS_MAX_NAMES 1000         /* of a directory whose links are counted; past it it has 1, which says that nobody knows */
#define EXPECT_MAX 4096              /* files with user.quorumfs.expect_revision set; ENOSPC past it */
#define CACHED_S 1.0                 /* for which the kernel keeps attributes, if nothing changes */
#define CACHED_AGAIN_MS 2            /* between attempts to tell it of a change */
#define CACHED_UNTOLD_MS 1000        /* by then it has made the node, or will not */
#define KEPT_MAX_BYTES (64u * 1024 * 1024) /* of dead files that are held; ESTALE past it */
#define REFUSALS_MAX 8192            /* Failed commits are remembered for this many files. */
#define SELVES_NAME "%:self"         /* in the root, for the helper alone; no key has that name */
#define CONTENT_MAX_BYTES (512u * 1024 * 1024) /* of all copies that read-only handles hold; ENFILE past it */

struct condition;
struct mount;
struct waiting;
struct walk;

/* What users see of a node, from the store at one revision, with this mount's defaults filled in. */
struct view {
    struct seen seen; /* type 0: nothing there */
    uint32_t mode, uid, gid;
    uint64_t size;
    uint64_t links;   /* names of a file; 0: one */
    int64_t mtime_ns, ctime_ns;
    int64_t rev;      /* of the last change */
    uint32_t has;     /* enum attr_mask: what is kept rather than a default */
    bool by_names;    /* mtime_ns is when a name came into the directory or went from it: nobody set it */
};

struct stale_open {
    pid_t tid;      /* 0: of another name space */
    unsigned lookups;
    uint64_t node;  /* id of the dead file that was to be opened; 0: none */
    uint64_t name;  /* its hash */
    uint64_t found; /* id of what a lookup led to since */
    bool in_doubt;  /* The kernel may keep a former name of that node, by which a later call can come to it (named.h). */
    uint64_t refused_ms, at_ms; /* at_ms: of the refusal or the last lookup */
};

struct mount {
    struct mount_options opt;
    size_t own_file_bytes; /* opt.max_file_bytes as it was given: the node may allow less */
    struct logger log;
    struct fuse_session *session;
    struct init_flags init;
    bool init_answered;
    bool takes_privileges; /* the WRITE at hand does: init_flags_takes_privileges() */
    uint64_t n_answers;    /* to the kernel's requests */
    struct client *client;
    struct store *store;
    struct store_read *read; /* at revision V, what every request sees */
    uint64_t epoch, wanted_epoch;
    int64_t revision, wanted_revision;
    bool welcomed, stopping, refused;

    struct tail *tail;       /* while tail_advance() is at work */

    struct inode_table inodes;
    struct announce announce;
    struct inode *selves;   /* held: the directory of echo_self.c */
    struct echo echo;
    struct pace pace;
    struct inspect_queue inspect;
    struct buffer_budget buffers;
    size_t content_bytes;
    size_t n_handles;       /* of files, without the helper's */
    struct report report;
    struct changer_memory changers[CHANGERS]; /* by thread */
    struct condition *conditions;
    size_t n_conditions;
    uint64_t last_condition; /* its number */
    uint64_t next_sweep_ms, next_renew_ms, next_wake_ms;

    uint64_t n_waits;       /* that there have been */
    struct list parked;     /* struct waiting: all of them */
    struct list answered;   /* struct waiting: answered by the node, to go on when V has come so far */
    struct list delayed;    /* struct waiting: to be tried again, since there was no leader */
    struct list crowded;    /* struct waiting: with content to be sent when less is under way */
    size_t sending_bytes;
    struct list interrupted;
    uint64_t ino_next, ino_end, spare_next, spare_end;
    bool ino_asked;
    struct list ino_waiters;
    bool root_making;
    struct list root_waiters; /* struct waiting: for the directory that is mounted, which nothing has made yet */

    struct virtual_tree virtual; /* .quorumfs */
    struct lock_session locks;
    struct rights rights;     /* of the user whom it is bound to */
    struct list appending;    /* struct inode: to be committed within APPENDED_MAX_MS */
    struct list untold;       /* struct inode: the kernel is to be told of a change (cached.c) */

    struct list closed;       /* struct waiting: for files to be committed by themselves; behind.c begins it */
    size_t n_closed;          /* in it */
    size_t n_drains;          /* requests that wait for what was closed before them */

    struct refusal *refusals;
    size_t n_refusals;

    struct stale_open stale[STALE_OPENS]; /* calls that the kernel is doing again, the oldest first */
    size_t n_stale;

    struct walk *walks[WALKS]; /* by thread (walk.h) */
    struct {
        uint64_t since_ms, until_ms;
        uint64_t echoes;      /* before it */
    } walk_pause;             /* of the helper, while the kernel resolves a path again */

    struct list starting;     /* struct waiting: opens of programs that the helper has open for writing */
    struct {
        unsigned programs;    /* that were opened to be executed, and not read yet */
        uint64_t since_ms;
        uint64_t echoes;      /* before it */
    } pause;                  /* of the helper, for programs that are being started */

    uint64_t overlay_lost, echoes, echo_retries;
    bool cannot_forget; /* the kernel, what nobody uses (unused.h) */
    bool names_turn; /* of the helper: not the next step's */
    uint64_t leaderless_since_ms; /* 0: there is one */
};

/* ---- mount.c: life and loop ---- */

int mount_open(struct mount *m, const struct mount_options *options);
/* Returns when it was unmounted or asked to stop: 0, or -errno when something broke. */
int mount_run(struct mount *m);
/* The part of mount_run() that follows the mounting: serves m->session until it ends or signal_fd has a signal, and unmounts.
 * It waits only in poll(2), which is where tests/fssim takes over. */
int mount_serve(struct mount *m, int signal_fd);
void mount_close(struct mount *m);

/* ---- nodes.c: what all files need ---- */

int64_t mount_now_ns(void);
int errno_of(int rc); /* positive, for the kernel; from a negative errno */
/* Of either table. */
void nodes_release(struct mount *m, struct inode *i);
/* The node that a view says has the name, held once; made if it is not known yet. NULL without memory. */
struct inode *nodes_get(struct mount *m, struct inode *dir, struct slice name, const struct seen *seen);
/* A new file has met another one under its name, which v shows. It becomes that file if its handles may open it; returns false
 * if they may not. */
bool nodes_adopt(struct mount *m, struct inode *i, const struct view *v);
/* The node has lost its name: it becomes dead, with attributes and content kept for its handles. */
void nodes_detach(struct mount *m, struct inode *i);

/* ---- heir.c: names of open files ---- */

/* The node that stands for i: itself, or, if it is a file with other names, that of the name by which it is in use here. If it
 * has lost its own, that of another one. NULL for NULL. */
struct inode *heir_of(struct mount *m, struct inode *i);
/* Returns a node of the same file that has lost its name and gets an heir when its commit has ended, or NULL. */
struct inode *heir_awaited(const struct mount *m, const struct inode *i);
/* A dead socket or FIFO that has another name gets that, in place of the node that had it. False: it is something else, or has
 * no other name. */
bool heir_gives_name(struct mount *m, struct inode *i);

/* ---- view.c: the committed name space ---- */

/* Where an inode stands; -ESTALE when it is dead. */
int view_place(const struct mount *m, const struct inode *i, struct name_place *ret_place);
/* The same as if top, a node above it, were the mount's root. */
int view_place_below(const struct mount *m, const struct inode *top, const struct inode *i, struct name_place *ret_place);
int view_place_of(const struct mount *m, const struct inode *dir, struct slice name, struct name_place *ret_place);
/* What is at a place. 0 also when there is nothing (type 0). */
int view_at(const struct mount *m, struct store_read *r, const struct name_place *place, struct view *ret_view);
/* What users see under a name: the store's, or a file that is not committed yet. -EINVAL: it is no name. */
int view_name(const struct mount *m, const struct inode *dir, struct slice name, struct view *ret_view);
/* Committed content of the node, in arena. -ENOENT. */
int view_content(const struct mount *m, struct store_read *r, const struct name_place *place, struct arena *arena,
                 struct slice *ret_content);
/* Attributes as the kernel gets them: of a live node, with what is written and not committed. */
int view_stat(const struct mount *m, const struct inode *i, struct stat *ret_stat);
/* What is written to the node and not committed. */
void view_add_written(const struct inode *i, struct view *v);
void view_fill(const struct mount *m, const struct view *v, struct stat *ret_stat);
void view_stat_dead(const struct inode *i, bool linked, struct stat *ret_stat);
/* Calls emit for each name in a directory but . and .., in no particular order. */
typedef int (*view_name_fn)(void *ctx, struct slice name, const struct view *view);
int view_list(const struct mount *m, struct store_read *r, const struct inode *dir, view_name_fn emit, void *ctx);
/* The same of another time. */
struct view_source {
    struct store_read *r;
    const struct store_old *old; /* at its revision */
    bool ever;                   /* all that there is and was: types alone */
};
int view_at_source(const struct mount *m, const struct view_source *s, const struct name_place *place, struct view *ret_view);
int view_list_source(const struct mount *m, const struct view_source *s, const struct name_place *place, view_name_fn emit,
                     void *ctx);
/* 1 if nothing users see is in the directory, 0 if something is. */
int view_is_empty(const struct mount *m, const struct inode *dir);

/* ---- cached.c: attributes that the kernel keeps ---- */

/* For how many seconds it may keep those that a LOOKUP or GETATTR is answered with. The others (CREATE, MKDIR, SETATTR, ...)
 * never carry a time: the kernel takes these answers even when it was told of a change since. */
double cached_for(struct mount *m, struct inode *i);
/* What view_stat() says of the node has changed, or it is opened. */
void cached_end(struct mount *m, struct inode *i);
/* Part of that: the content has, or is about to. except: the kernel's node through which it does; NULL: none. */
void cached_pages_end(struct mount *m, const struct inode *i, const struct inode *except);
void cached_names_changed(struct mount *m, struct inode *dir, bool of_file); /* of_file: none of a directory in it */
void cached_end_below(struct mount *m, struct inode *i); /* of it and all that is known below it */
/* For the loop: tells again what the kernel did not know yet. */
void cached_again(struct mount *m);
int cached_timeout_ms(const struct mount *m);

/* ---- stale.c: calls that the kernel repeats ---- */

/* The request is about to be answered with ESTALE. opened is the dead file that it was to open, or NULL. */
void stale_refused(struct mount *m, fuse_req_t req, const struct inode *opened);
/* Returns whether the kernel may be repeating a call of the request's thread. */
bool stale_repeats(struct mount *m, fuse_req_t req);
/* Returns whether a lookup has to wait for a barrier for that reason. */
bool stale_looks_again(struct mount *m, fuse_req_t req, struct slice name);
/* Such a lookup has passed its barrier. found is NULL if the name does not exist. */
void stale_looked_up(struct mount *m, fuse_req_t req, struct slice name, const struct inode *found);
/* Returns whether the node is what such a lookup of the request's thread has found; of any thread, if req is NULL. */
bool stale_has_found(struct mount *m, fuse_req_t req, const struct inode *node);
/* Returns whether an open() gets the node even if it has lost its name. *ret_confirmed says that it needs no barrier. */
bool stale_opened_again(struct mount *m, fuse_req_t req, const struct inode *node, bool *ret_confirmed);
/* The request is the last one of its system call. */
void stale_end(struct mount *m, fuse_req_t req);

/* ---- kept.c: dead files that are held ---- */

/* The file has died. Its content is of the given revision, and the key still has it at revision at. */
void kept_add(struct mount *m, struct inode *i, struct slice key, int64_t revision, int64_t at);
/* A new file has died with its content discarded. Who has just looked it up finds it empty. */
void kept_empty(struct mount *m, struct inode *i);
/* What was written to a dead file becomes its content when nobody writes to it any more, before its buffer goes. */
void kept_written(struct mount *m, struct inode *i);
/* -ESTALE: it is not to be had any more. */
int kept_content(struct store_read *r, const struct inode *i, struct arena *arena, struct slice *ret_content);
/* Copies from the old snapshot what the mount's snapshot lacks: all content before revision oldest. */
void kept_save(struct mount *m, struct store_read *old, int64_t oldest);

/* ---- tail.c: from one revision to the next ---- */

/* Reads on to the newest revision and notes what watchers have to be told. */
int tail_advance(struct mount *m);

/* ---- wait.c: requests that are answered later ---- */

enum wait_state { WAIT_IDLE, WAIT_BARRIER, WAIT_ANSWER, WAIT_DELAYED, WAIT_ANSWERED, WAIT_OTHER };

typedef void (*wait_then)(struct waiting *w, int error); /* error: positive errno; must reply or wait again */

struct waiting {
    struct list all, link;
    struct list interrupted;
    struct mount *m;
    fuse_req_t req;      /* NULL: nobody is to be told (commits at RELEASE) */
    enum wait_state state;
    wait_then then;
    wait_then again;     /* of WAIT_OTHER: what goes on */
    int64_t ticket;
    uint64_t number;     /* of those that there have been */
    uint64_t started_ms, deadline_ms, retry_ms;
    bool closed;         /* in mount.closed */
    bool behind;         /* for the commit of what was closed: nobody waits, so it may take long */
    bool drains;         /* for those up to the number after */
    bool on_commit;      /* for the end of a commit of its node */
    uint64_t after;      /* what was closed before this request: that number; 0: not looked at */
    bool for_write;      /* no leader means EROFS, soon */
    bool optional;       /* a barrier that is not waited for without a leader */
    bool row_seen;       /* its row was read from the log: it has succeeded, whatever becomes of the answer */
    bool abandoned;      /* The mount stops and has cancelled the proposal, which may still take effect. */
    uint16_t status;
    int order_error;     /* A commit that the request has waited for has failed with this (refusal.h). */
    int64_t fence;       /* The content of its command was written under this lease (fence.h). */
    struct client_number doubt;   /* of a proposal whose answer did not come: it may still take effect */
    struct client_number settles; /* it asks what became of that one; cmd says what it was */
    int64_t revision;    /* of the answer */
    uint64_t result_ino, result_size;
    struct command cmd;  /* its slices are in arena */
    struct arena arena;
    /* of the request, as each needs them */
    struct inode *node, *dir, *dir2; /* held */
    struct inode *exchanged;         /* held: it changes places with node */
    struct slice name, name2;        /* in arena */
    struct fuse_file_info fi;
    struct inspection inspection;
    struct walk *walk;   /* in arena: how its caller has come to the nodes; NULL: not known */
    size_t sending_bytes; /* of its content, that are under way */
    unsigned refusals;   /* since the cluster had too much to do */
    unsigned tries;      /* of a change whose names were others' when it arrived */
    bool asked;          /* a barrier has been passed for it: below .quorumfs, or before ENOTEMPTY */
    bool took_revision;  /* of the answer: the command changed something, at that revision */
    uint64_t changes;    /* of the node's buffer: up to there it is to be committed */
    uint64_t loses;      /* id of the file whose name the command removes, or gives to another; 0: none */
    struct {             /* create, mkdir, mknod, symlink */
        uint64_t ino;    /* 0: it has none yet */
        uint32_t mode, uid, gid;
        bool closed;     /* by mknod: nobody gets a handle */
        wait_then go;    /* makes the command */
    } make;
    struct {
        bool again;      /* The kernel repeats the call, so it must not fail with ESTALE. */
        bool held;       /* a dead node, by somebody who has it and did not come to it by a name */
        bool waited;     /* It has waited for the commit that was under way. */
        wait_then go;    /* It goes on there after its truncation is committed. */
    } open;
    struct {
        unsigned flags;
        bool committed;  /* the content, before the name changes */
        bool overtaken;  /* The cluster has refused it with the content, because another node has changed the file. */
    } rename;
    struct {
        struct stat attr;
        int to_set;
    } setattr;
    struct {
        size_t tail_bytes; /* that it adds, if it is an append */
        int64_t builds_on; /* revision: what others have written since is not to be undone; 0: any */
        uint64_t condition; /* the number of the one that the command carries, or 0 */
        struct command *refused; /* in arena: a barrier forgets the command */
    } commit;
    struct {
        bool removes;
        size_t written; /* what is answered to a WRITE; 0: it is none */
    } xattr;
    struct {
        size_t size;
        off_t offset;
    } read;
    struct {
        int mode;
        off_t offset, length;
    } allocate;
    struct { /* ops_lock.c */
        bool granted, queued, signalled;
        bool releasing; /* It has marked the locks of its owner as being released. */
        bool converts; /* the owner may have another lock already */
        uint64_t token;
        int thread;
        int commit_error;        /* of what was written under it; the caller is told */
        struct waiting *partner; /* a lock and its cancellation */
        struct lock_op *query;   /* F_GETLK's, in arena: a barrier forgets the command */
        uint64_t last;           /* of an unlock: the newest request for a lock before it */
    } lock;
};

struct waiting *wait_new(struct mount *m, fuse_req_t req, wait_then then);
void wait_free(struct waiting *w);
int wait_names(struct waiting *w, struct inode *dir, const char *name, struct inode *dir2, const char *name2);
/* Each goes on in w->then, later, exactly once. */
void wait_barrier(struct waiting *w);
void wait_propose(struct waiting *w); /* w->cmd */
void wait_propose_later(struct waiting *w); /* again, after LEADER_RETRY_MS and with new time for it */
/* A barrier also where reads do not ask for one: what the last answer was about is in V then. */
void wait_newest(struct waiting *w);
/* Puts it at the end of a list; whoever owns that lets it go on. */
void wait_park(struct waiting *w, enum wait_state state, struct list *in);
/* Ends a wait whose ticket was cancelled. A proposal that has not been refused is abandoned. */
void wait_end(struct waiting *w, int error);
void wait_settle(struct mount *m); /* runs what is due; called by the loop */
int wait_timeout_ms(const struct mount *m);
void wait_leader_changed(struct mount *m);
/* Those of a list that are WAIT_OTHER go on in again(), each once: who waits there again is left for the next time. */
void wait_go_on_all(struct list *from, int error);
/* Replies with an error and frees. */
void wait_fail(struct waiting *w, int error);
/* The parked own proposal that made a row, or NULL; with NULL and true: an own one already answered. */
bool wait_is_own(struct mount *m, int64_t revision, uint64_t session, uint64_t sequence);
/* Its proposal has taken effect: the answer says so, or its row was read before the answer has come. */
bool wait_has_succeeded(const struct waiting *w);
/* A number for a new node; -EAGAIN: w waits for more and goes on in then(). */
int wait_ino(struct waiting *w, uint64_t *ret_ino);
void wait_ask_inodes(struct mount *m);

/* ---- starting.c: programs that are started while the helper tells of them ---- */

/* False: it is to be executed, and the helper has it open for writing; w goes on in then() when it has not. */
bool starting_may_open(struct waiting *w, wait_then then);
void starting_opened(struct mount *m, struct handle *h);
void starting_read(struct mount *m, struct handle *h); /* or closed */
uint64_t starting_until_ms(const struct mount *m); /* the helper gets no command before; 0: none is being started */

/* ---- root.c: the directory that is mounted ---- */

/* w wants to make something in it and it is not there: true, and w goes on in then() when it is. */
bool root_wait(struct waiting *w);

/* ---- commit.c: from a write buffer to the cluster ---- */

/* The node's buffer, made from what is committed if there is none (empty if it is to be truncated). */
int commit_buffer(struct mount *m, struct inode *i, bool truncate, struct buffer **ret_buffer);
/* One that only appends are written to, so that they cost what they add. commit_buffer() reads the rest. */
int commit_append_buffer(struct mount *m, struct inode *i, struct buffer **ret_buffer);
void commit_drop_buffer(struct inode *i);
/* The log has a change of the file that its buffer lacks. */
void commit_overtake(struct inode *i);
/* Returns whether the buffer may hide a later commit of another node, because the outcome of its own commit is unknown. */
bool commit_is_contended(const struct inode *i);
/* Others have changed the file: the buffer is what it has now, with what was written here. */
int commit_follow(struct mount *m, struct inode *i);
/* The lock session has ended: discards what was written under its locks. */
void commit_discard_fenced(struct mount *m);
/* The commit has failed, and a later attempt would do harm. Discards the content; its writers get the error. */
void commit_discard(struct mount *m, struct inode *i, int error);
/* A writer, a commit, or what stood for one has ended. If it was the last: what is left is committed, or dropped if that
 * can no longer be. So a buffer is there only while somebody writes to the node or a proposal holds it, and an inode that the
 * kernel forgets has none. The caller holds i. */
void commit_rest(struct mount *m, struct inode *i);
/* Commits what the node has, and goes on in w->then when it is on a majority's disks; at once if there is nothing. */
void commit_start(struct waiting *w, struct inode *i);
/* The same with nobody to tell. */
void commit_quietly(struct mount *m, struct inode *i);
/* Goes on in w->again when no proposal with the node's content is under way any more; true: later. */
bool commit_busy(struct waiting *w, struct inode *i, wait_then again);
/* The command of c has carried the buffer of c->node and has got no answer. The next commit first asks for its outcome. */
void commit_doubt(const struct waiting *c);
/* What stood for a commit of the node (a rename that carried its content) has ended. */
void commit_ended(struct mount *m, struct inode *i, int error);
/* Lines were appended. */
void commit_soon(struct mount *m, struct inode *i);
void commit_sweep(struct mount *m); /* what has been dirty for long */
int commit_timeout_ms(const struct mount *m);
bool commit_any(const struct mount *m);
/* The kernel knows of the option ro. It does not if an ordinary user has mounted and wants events, which the helper could not
 * raise then: commit_possible() alone refuses to write. */
bool mount_is_shown_read_only(const struct mount *m);

/* w waits for the end of a commit and has no more time. */
void commit_late(struct waiting *w);
/* One that nobody waits for, as the wait with that number. */
void commit_launch_behind(struct mount *m, struct inode *i, uint64_t number);

/* ---- admit.c: whether a change can be committed, decided when it is made ---- */

/* EROFS when there has been no leader for longer than an election takes; else 0. */
int commit_possible(const struct mount *m);
/* Returns the error of an alarm under which the cluster takes no content, or 0. */
int admit_content(const struct mount *m);
/* Returns the error with which a change of the file's content has to fail, or 0. h is NULL for a call with a path. */
int admit_change(struct mount *m, fuse_req_t req, struct inode *i, struct handle *h);
/* The request has changed the file's buffer. It has appended that many bytes; 0 stands for any other change. */
void admit_changed(struct mount *m, fuse_req_t req, struct inode *i, struct handle *h, size_t appended_bytes);
/* Returns whether a truncation has to be committed before its call returns, because the file is open for appending. */
bool admit_is_log(const struct inode *i);
/* Returns whether a change up to that offset has to wait for a commit. It would give appended lines a fixed offset, at which they
 * would overwrite the lines that other nodes append meanwhile. */
bool admit_pins_appends(const struct mount *m, const struct inode *i, uint64_t end);

/* ---- behind.c: commit=fsync ---- */

/* The file is committed by itself soon. False: somebody has to wait for it, as the option is not set or too much waits. */
bool behind_close(struct mount *m, struct inode *i);
/* What was closed before this request is sent now, but for these nodes. */
void behind_first(struct waiting *w, const struct inode *but, const struct inode *but2);
/* After that: true: it is not committed yet, and w goes on in again() when it is. */
bool behind_wait(struct waiting *w, wait_then again);
/* The same, but if one of those commits has failed, the request fails and w is freed. but is a file that it removes, or NULL. */
bool behind_holds_up(struct waiting *w, const struct inode *but, wait_then again);
void behind_work(struct mount *m); /* what is due; called by the loop */
int behind_timeout_ms(const struct mount *m);
/* Answers when all that was closed is committed. */
void behind_sync(struct mount *m, fuse_req_t req);
/* Unmounted: what was closed is committed, for as long as a request would wait. */
void behind_end(struct mount *m);

/* ---- ops_*.c ---- */

struct handle { /* of a file */
    struct list link;   /* of node->handles */
    struct inode *node; /* held: has the content, the locks and what was written */
    struct inode *opened; /* held: the kernel's; by another name of the file, or by one that it has lost, it is not node */
    struct caller *opener; /* of a file that is not committed: somebody else may make it first. Else NULL */
    bool echo;          /* the helper's: RELEASE carries no pid to know it by */
    bool writes;
    bool paged;         /* through the kernel's page cache: ops_choose_caching() */
    bool starts;        /* a program that the kernel has not read yet */
    bool wrote;         /* It has changed the node's buffer. */
    bool wrote_fenced;  /* It has done so under a lock. */
    int error;          /* What it wrote was discarded with this error (refusal.h). */
    int flags;          /* of open() */
    uint64_t rights;    /* rights.changes when they were found to be enough */
    uint8_t *content;   /* of a read-only handle: the revision found at open */
    size_t content_len;
    struct rev source;  /* of long content instead: the row that has it, where each part is read when needed. main 0: none */
    uint64_t source_bytes;
    int64_t rev;
    uint64_t grants;    /* of locks to this mount, when content was read */
    bool eof_seen;
    uint64_t read_to;   /* where the last read ended */
    bool read_all;      /* it and those before it followed each other from the start on */
    uint64_t asked;     /* node->asked then */
};

bool ops_is_echo(struct mount *m, fuse_req_t req);
struct inode *ops_inode(struct mount *m, fuse_ino_t id);
/* The node that a request is about: users mean the file, the helper means what had that name. */
struct inode *ops_meant(struct mount *m, fuse_req_t req, fuse_ino_t id);
/* Nobody has the node open here, so a request about it comes from a system call with a path. */
bool ops_is_by_path(const struct inode *i);
void ops_init(void *userdata, struct fuse_conn_info *conn);
/* What the helper is told of a node: what watchers believe, also where it has lost its name for users. Returns cached_for(). */
double ops_echo_stat(struct mount *m, struct inode *i, struct stat *ret_stat);
/* Replies with an entry for the node and counts the kernel's reference. keep_s: cached_for(), or 0. */
void ops_reply_entry(struct mount *m, fuse_req_t req, struct inode *i, const struct stat *attr, double keep_s);
void ops_reply_create(struct mount *m, fuse_req_t req, struct inode *i, const struct stat *attr, struct fuse_file_info *fi);
/* Begins a wait for a request with a handle. NULL: the request has been answered with ENOMEM. */
struct waiting *ops_wait_on_handle(fuse_req_t req, const struct fuse_file_info *fi, wait_then then);
/* echo: it is for the helper. */
struct handle *ops_new_handle(struct mount *m, struct inode *i, int flags, bool echo);
void ops_free_handle(struct mount *m, struct handle *h);
/* Says whether read(2) and write(2) bypass the kernel's page cache. All handles of a node share its pages, while each reader has
 * its own revision. And the kernel sends what is written from a page, which it cuts if an answer to another process says that
 * the file has become shorter. Before Linux 6.6 such a handle cannot be mapped for writing, so there O_RDWR uses the page cache.
 * So does who opens the file only for writing after that: before 6.6 the pages do not learn of a write that bypasses them,
 * and a page that was changed through a mapping is written whole, over it. */
void ops_choose_caching(const struct mount *m, struct handle *h, struct fuse_file_info *fi);
/* Who opens a file that is not committed yet is remembered. -ENOMEM. */
int ops_note_opener(struct handle *h, fuse_req_t req);
/* Whether all who have the node open could open what has the name now. */
bool ops_may_adopt(const struct mount *m, const struct inode *i, const struct view *v);
/* Whether the caller could. The kernel does not ask where it takes a name for a new one. */
bool ops_may_open(const struct mount *m, fuse_req_t req, const struct view *v, int flags);
/* The content of a read-only handle: what is newest now. */
int ops_load_content(struct mount *m, struct handle *h);
/* The next snapshot may not have what handles read from this one. */
void ops_save_content(struct mount *m, struct store_read *old, struct store_read *new);
const struct fuse_lowlevel_ops *ops_table(void); /* dispatch.c */
/* The end of a command that made w->name, a node numbered w->make.ino: replies to the caller. */
void ops_made(struct waiting *w, int error);
void ops_names_changed(struct mount *m, struct inode *dir); /* by a file that is not committed: the directory's times move */
/* After each step to a new revision: files that unlink or rename of this mount has removed count as removed here at once. Until
 * that request is answered they would be taken for another node's doing, and their close() would fail. */
void ops_names_lost(struct mount *m);
/* Mode and owner of a node that the request makes in dir. */
void ops_owner(struct waiting *w, const struct inode *dir, mode_t mode);

void ops_lookup(fuse_req_t req, fuse_ino_t parent, const char *name);
void ops_forget(fuse_req_t req, fuse_ino_t id, uint64_t nlookup);
void ops_getattr(fuse_req_t req, fuse_ino_t id, struct fuse_file_info *fi);
void ops_setattr(fuse_req_t req, fuse_ino_t id, struct stat *attr, int to_set, struct fuse_file_info *fi);
void ops_readlink(fuse_req_t req, fuse_ino_t id);
void ops_statfs(fuse_req_t req, fuse_ino_t id);
void ops_fallocate(fuse_req_t req, fuse_ino_t id, int mode, off_t offset, off_t length, struct fuse_file_info *fi);
void ops_getxattr(fuse_req_t req, fuse_ino_t id, const char *name, size_t size);
void ops_listxattr(fuse_req_t req, fuse_ino_t id, size_t size);
void ops_setxattr(fuse_req_t req, fuse_ino_t id, const char *name, const char *value, size_t size, int flags);
void ops_removexattr(fuse_req_t req, fuse_ino_t id, const char *name);
/* Answers the first write to a file since it was opened or committed, by which it loses its capabilities. */
void xattr_reply_write(fuse_req_t req, struct inode *i, size_t size);
void ops_getlk(fuse_req_t req, fuse_ino_t id, struct fuse_file_info *fi, struct flock *lock);
void ops_setlk(fuse_req_t req, fuse_ino_t id, struct fuse_file_info *fi, struct flock *lock, int sleep);
void ops_flock(fuse_req_t req, fuse_ino_t id, struct fuse_file_info *fi, int op);
const struct lock_calls *ops_lock_calls(void);
/* Commits, releases all locks of that kind that the owner has of the node, and tells req, if there is one, what the commit ended
 * with. */
void ops_lock_release(struct mount *m, fuse_req_t req, struct inode *i, uint64_t owner, int kind);
void ops_create(fuse_req_t req, fuse_ino_t parent, const char *name, mode_t mode, struct fuse_file_info *fi);
void ops_open(fuse_req_t req, fuse_ino_t id, struct fuse_file_info *fi);
void ops_read(fuse_req_t req, fuse_ino_t id, size_t size, off_t off, struct fuse_file_info *fi);
void ops_write(fuse_req_t req, fuse_ino_t id, const char *data, size_t size, off_t off, struct fuse_file_info *fi);
void ops_flush(fuse_req_t req, fuse_ino_t id, struct fuse_file_info *fi);
void ops_fsync(fuse_req_t req, fuse_ino_t id, int datasync, struct fuse_file_info *fi);
void ops_release(fuse_req_t req, fuse_ino_t id, struct fuse_file_info *fi);
void ops_link(fuse_req_t req, fuse_ino_t id, fuse_ino_t parent, const char *name);
void ops_mkdir(fuse_req_t req, fuse_ino_t parent, const char *name, mode_t mode);
void ops_mknod(fuse_req_t req, fuse_ino_t parent, const char *name, mode_t mode, dev_t rdev);
void ops_symlink(fuse_req_t req, const char *target, fuse_ino_t parent, const char *name);
void ops_unlink(fuse_req_t req, fuse_ino_t parent, const char *name);
void ops_rmdir(fuse_req_t req, fuse_ino_t parent, const char *name);
void ops_rename(fuse_req_t req, fuse_ino_t parent, const char *name, fuse_ino_t parent2, const char *name2, unsigned flags);
void ops_opendir(fuse_req_t req, fuse_ino_t id, struct fuse_file_info *fi);
void ops_readdir(fuse_req_t req, fuse_ino_t id, size_t size, off_t off, struct fuse_file_info *fi);
void ops_releasedir(fuse_req_t req, fuse_ino_t id, struct fuse_file_info *fi);
void ops_fsyncdir(fuse_req_t req, fuse_ino_t id, int datasync, struct fuse_file_info *fi);

/* ---- echo_self.c: watches on a file, not on its directory ---- */

int self_init(struct mount *m);
/* A request of a user changes that node: the kernel tells its watchers. */
void self_changed(fuse_req_t req, fuse_ino_t id);
/* A row is about the name of i. by_itself: of a change made here, so its directory's watchers are told by the kernel. */
void self_tell(struct mount *m, struct inode *i, bool by_itself, bool content);
/* What a name in that directory stands for; NULL: the kernel has forgotten it. */
struct inode *self_node(const struct mount *m, struct slice name);

/* ---- echo_plan.c: what the helper is to do next; and answering it ---- */

/* Gives the helper its next command if it is idle and something is to be told. */
void echo_plan_next(struct mount *m);
void echo_plan_done(struct mount *m, int error); /* the helper's answer, negative errno */
int echo_plan_timeout_ms(struct mount *m);
/* 0, or until when who got a lock waits: the helper is telling of a file whose pages the kernel keeps. */
uint64_t echo_plan_pages_until_ms(const struct mount *m, uint64_t now_ms);
void echo_plan_lookup(struct mount *m, fuse_req_t req, struct inode *dir, struct slice name);
/* CREATE, MKDIR, MKNOD, SYMLINK of the helper: fi not NULL for CREATE. */
void echo_plan_made(struct mount *m, fuse_req_t req, struct inode *dir, struct slice name, struct fuse_file_info *fi);
void echo_plan_removed(struct mount *m, fuse_req_t req, struct inode *dir, struct slice name);
void echo_plan_renamed(struct mount *m, fuse_req_t req, struct inode *dir, struct slice name, struct inode *dir2,
                       struct slice name2);

#endif
