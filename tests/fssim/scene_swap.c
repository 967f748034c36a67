/* Compare-and-swap with user.quorumfs.expect_revision, against programs that change the same file in every other way. A condition
 * belongs to a mount, so each machine has one writer. Each attempt gives the file a size of its own, by which it is recognized. */
#include "tests/fssim/scene.h"

#define ATTEMPTS_MAX 64
#define EXPECT "user.quorumfs.expect_revision"

struct attempt {
    int64_t expected; /* 0: it has no condition */
    bool committed;
};

static struct {
    struct attempt attempts[ATTEMPTS_MAX]; /* by size; 0 is unused */
    unsigned n_attempts;
    int64_t revision; /* of "value"; 0: there is no such file */
    bool has_alias;
} model;

/* A timer or SIGTERM has committed the truncation of open() by itself. That commit has met the condition and ended it. */
static void end_conditions(void)
{
    for (unsigned size = 1; size <= model.n_attempts; size++)
        if (model.attempts[size].expected == model.revision)
            model.attempts[size].expected = 0;
}

static void changed(const struct change *change)
{
    struct committed_file f;
    struct attempt *a;

    committed_read(&swap_scene, "value", &f);
    require(f.content.len <= model.n_attempts, "value has a size that nobody gave it: %s", f.content.bytes);
    a = &model.attempts[f.content.len];
    require(a->committed || a->expected == 0 || a->expected == model.revision,
            "attempt %zu expected revision %lld and was committed over revision %lld", f.content.len, (long long)a->expected,
            (long long)model.revision);
    if (f.content.len == 0 && f.revision != model.revision && (change->command->file.flags & FILE_EXPECT_REV) != 0)
        end_conditions();
    a->committed = true;
    model.revision = f.revision;
}

static unsigned new_attempt(int64_t expected, char text[ATTEMPTS_MAX])
{
    const unsigned size = ++model.n_attempts;

    model.attempts[size].expected = expected;
    memset(text, 'a' + (int)size % 26, size);
    text[size] = '\0';
    return size;
}

/* The name by which the file was opened is removed before the commit. */
static int write_by_lost_name(struct process *p, const char *name, const char *revision, const char *text)
{
    struct file *f;
    int rc = sys_open(p, name, O_WRONLY, &f), closed;

    if (rc < 0)
        return rc;
    rc = sys_setxattr(p, name, EXPECT, revision);
    think();
    if (rc == 0)
        rc = sys_unlink(p, name);
    think();
    if (rc == 0)
        rc = sys_write(f, 0, text);
    closed = sys_close(f);
    return rc < 0 ? rc : closed;
}

static void swap(struct process *p)
{
    struct content revision;
    char text[ATTEMPTS_MAX], alias[NAME_BYTES];
    unsigned size;
    int rc;

    tolerate(p, ENOENT, ESTALE, ENODATA, EEXIST);
    snprintf(alias, sizeof(alias), "alias.%d", p->machine->number);
    if (model.has_alias && sys_link(p, "value", alias) < 0)
        return;
    if (sys_getxattr(p, "value", "user.quorumfs.revision", &revision) < 0 || atoll(revision.bytes) == 0)
        return;
    think();
    size = new_attempt(atoll(revision.bytes), text);
    if (model.has_alias) {
        rc = write_by_lost_name(p, alias, revision.bytes, text);
    } else if ((rc = sys_setxattr(p, "value", EXPECT, revision.bytes)) == 0) {
        think();
        rc = chance(25) ? sys_truncate(p, "value", size) : write_file(p, "value", O_CREAT | O_TRUNC, text, chance(20));
    }
    require(rc < 0 || model.attempts[size].committed, "attempt %u has succeeded and is not committed", size);
    if (rc == 0 || rc == -ESTALE)
        met(rc == 0 ? MET_conditions_met : MET_conditions_failed);
    if (rc < 0 && model.has_alias)
        sys_unlink(p, alias);
}

static void overwrite(struct process *p)
{
    const uint64_t way = model.has_alias ? 0 : random_below(3);
    char text[ATTEMPTS_MAX], name[NAME_BYTES];

    tolerate(p, ENOENT, ESTALE);
    snprintf(name, sizeof(name), "new.%u", new_attempt(0, text));
    if (way == 1 && write_file(p, name, O_CREAT | O_TRUNC, text, false) == 0)
        sys_rename(p, name, "value", 0);
    if (way == 2 && sys_unlink(p, "value") == 0)
        think();
    if (way != 1)
        write_file(p, "value", O_CREAT | O_TRUNC, text, false);
}

static void begin(void)
{
    struct committed_file f;

    committed_create(&swap_scene, "value", "");
    committed_read(&swap_scene, "value", &f);
    model.revision = f.revision;
    model.has_alias = chance(30);
    scene_program(&swap_scene, "swapper", 0, 5, swap);
    scene_program(&swap_scene, "overwriter", 1, 5, overwrite);
    scene_program(&swap_scene, "swapper", 2, (unsigned)random_below(5), swap);
}

const struct scene swap_scene = {"swap", begin, changed, NULL};
