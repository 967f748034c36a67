/* Transactions as SQLite makes them: under a lock on the database, a program writes a journal, changes the database and removes the
 * journal. Each transaction runs with a user id of its own, so that the log says which one has made a change. */
#include "tests/fssim/scene.h"

#define TRANSACTIONS_MAX 64
#define FIRST_UID 1000

struct transaction {
    const struct process *process;
    unsigned sessions_lost; /* of its machine, before it asked for the lock */
    bool failed;            /* one of its calls has, so that it may have unlocked before a commit */
    bool committed;         /* its content of the database */
};

static struct {
    struct transaction transactions[TRANSACTIONS_MAX]; /* 0 stands for the first content */
    unsigned n_transactions;
    enum lock_call call;
    bool has_alias;
} model;

struct holder_search {
    uint32_t pid;
    bool found;
};

static int find_holder(void *ctx, const struct lock_op *lock, uint64_t token)
{
    struct holder_search *search = ctx;

    search->found = search->found || (!lock->wait && lock->pid == search->pid);
    return 0;
}

static bool has_lock(const struct transaction *t)
{
    struct holder_search search = {.pid = (uint32_t)t->process->ctx.pid};

    must(store_locks(cluster_newest(), find_holder, &search));
    return search.found;
}

/* After a failed call, the journal may be committed after the unlock. So may the database, if the mount has stopped. */
static bool may_come_late(const struct transaction *t, const struct change *change)
{
    const struct machine *machine = t->process->machine;
    const struct slice path = change->command->file.path;

    return t->failed && machine->sessions_lost == t->sessions_lost &&
           (memmem(path.data, path.len, "journal", 7) != NULL || (machine->troubles & TROUBLE_STOPPED) != 0);
}

static void changed(const struct change *change)
{
    const struct transaction *t = change->uid > FIRST_UID ? &model.transactions[change->uid - FIRST_UID] : NULL;
    struct committed_file db;
    unsigned number;

    require(t == NULL || has_lock(t) || may_come_late(t, change), "transaction %u has changed %.*s without its lock",
            change->uid - FIRST_UID, (int)change->command->file.path.len, (const char *)change->command->file.path.data);
    require(committed_read(&ledger_scene, "db", &db) && sscanf(db.content.bytes, "T%u", &number) == 1 &&
                number <= model.n_transactions, "the database is damaged: '%s'", db.content.bytes);
    model.transactions[number].committed = true;
}

/* Whoever has the lock reads what is committed, also through a descriptor that was open before. */
static int read_database(struct transaction *t, struct file *f)
{
    struct committed_file before, after;
    struct content content;
    int rc;

    committed_read(&ledger_scene, "db", &before);
    rc = sys_read(f, 0, &content);
    committed_read(&ledger_scene, "db", &after);
    if (rc >= 0 && has_lock(t) && before.revision == after.revision && is_untroubled(t->process))
        require(strcmp(content.bytes, after.content.bytes) == 0, "the holder of the lock reads '%s', but '%s' is committed",
                content.bytes, after.content.bytes);
    return rc < 0 ? rc : 0;
}

static int change_database(struct transaction *t, struct file *db, struct file *reader)
{
    struct process *p = db->process;
    const bool journals = chance(70);
    char text[16];
    int rc = read_database(t, reader != NULL ? reader : db);

    snprintf(text, sizeof(text), "T%03u\n", (unsigned)(t - model.transactions));
    think();
    if (rc == 0 && journals)
        rc = write_file(p, "journal", O_CREAT | O_TRUNC, text, chance(50));
    think();
    if (rc == 0)
        rc = sys_write(db, 0, text);
    think();
    if (rc == 0 && chance(50) && (rc = sys_fsync(db)) == 0)
        require(t->committed, "fsync() has returned, but the database is not committed");
    if (rc == 0 && chance(15))
        rc = sys_truncate(p, "db", strlen(text));
    if (rc == 0 && journals)
        rc = chance(70) ? sys_unlink(p, "journal") : sys_rename(p, "journal", "journal.old", 0);
    if (chance(3)) { /* The mount learns of the loss before the unlock. */
        cluster_revoke_leases(p->machine->number);
        task_sleep(SECOND);
    }
    think();
    return rc;
}

static void run_locked(struct transaction *t, struct file **db, struct file *reader)
{
    struct process *p = (*db)->process;
    int rc;

    p->ctx.uid = FIRST_UID + (uid_t)(t - model.transactions);
    /* Without its lock, the process may meet the journal of another one. */
    tolerate(p, ENOENT, ESTALE);
    rc = change_database(t, *db, reader);
    require((rc != -ENOENT && rc != -ESTALE) || (machines[0].troubles | machines[1].troubles | machines[2].troubles) != 0,
            "the journal was changed under the holder of the lock");
    tolerate(p, 0);
    t->failed = true; /* until the unlock has succeeded */
    if (chance(60)) {
        rc = sys_unlock(*db, model.call) < 0 ? -1 : rc;
    } else {
        rc = sys_close(*db) < 0 || (model.call == BY_FLOCK && !close_commits(p)) ? -1 : rc;
        *db = NULL;
    }
    t->failed = rc < 0;
    require(t->failed || t->committed, "the unlock has succeeded, but the database is not committed");
    met(!t->failed ? MET_transactions_done : MET_locks_lost);
    p->ctx.uid = 1;
}

static void transact(struct process *p)
{
    struct transaction *t = &model.transactions[++model.n_transactions];
    struct file *db, *reader = NULL;

    *t = (struct transaction){.process = p, .sessions_lost = p->machine->sessions_lost};
    tolerate(p, EAGAIN, EINTR, model.has_alias ? ENOENT : 0);
    if (sys_open(p, model.has_alias && chance(50) ? "alias" : "db", O_RDWR, &db) < 0)
        return;
    if (chance(30))
        sys_open(p, "db", O_RDONLY, &reader);
    if (sys_lock(db, model.call, chance(15) ? 0 : chance(30) ? random_duration(SECOND) : 60 * SECOND) == 0)
        run_locked(t, &db, reader);
    if (db != NULL)
        sys_close(db);
    if (reader != NULL)
        sys_close(reader);
}

static void toggle_alias(struct process *p)
{
    tolerate(p, ENOENT, EEXIST);
    if (sys_unlink(p, "alias") == -ENOENT)
        sys_link(p, "db", "alias");
}

static void begin(void)
{
    committed_create(&ledger_scene, "db", "T000\n");
    model.call = chance(50) ? BY_FLOCK : BY_FCNTL;
    model.has_alias = chance(30);
    if (model.has_alias) {
        committed_link(&ledger_scene, "db", "alias");
        scene_program(&ledger_scene, "ln", -1, 4, toggle_alias);
    }
    for (uint64_t n = random_between(2, 3); n > 0; n--)
        scene_program(&ledger_scene, "sqlite", -1, (unsigned)random_between(2, 3), transact);
}

const struct scene ledger_scene = {"ledger", begin, changed, NULL};
