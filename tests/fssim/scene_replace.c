/* A file that always exists and is only ever replaced whole, by a temporary file and a rename. Others read it, or hold it and open
 * it again after it was replaced. Beside it, a shell writes a file in place and ignores the result of close(). */
#include "tests/fssim/scene.h"

#define VERSIONS_MAX 64

static struct {
    unsigned n_versions;
    unsigned order[VERSIONS_MAX]; /* the place of a version among those that "conf" has had; 0: it has never had it */
    unsigned current, n_ordered;
} model;

static const char *text_of(unsigned version, char text[32])
{
    snprintf(text, 32, "version %02u, all of it\n", version);
    return text;
}

static unsigned version_of(const struct content *c, const char *who)
{
    char text[32];

    for (unsigned version = 0; version < model.n_versions; version++)
        if (c->len == strlen(text_of(version, text)) && strcmp(c->bytes, text) == 0)
            return version;
    fail("%s has '%s' in conf, which is no whole version", who, c->bytes);
}

static void changed(const struct change *change)
{
    struct committed_file conf;
    unsigned version;

    require(committed_read(&replace_scene, "conf", &conf), "conf has disappeared");
    version = version_of(&conf.content, "the cluster");
    require(version == model.current || model.order[version] == 0, "version %u of conf has come back", version);
    if (version != model.current)
        model.order[version] = ++model.n_ordered;
    model.current = version;
}

static void replace(struct process *p)
{
    const unsigned version = model.n_versions++;
    const int flags = O_CREAT | (chance(50) ? O_EXCL : O_TRUNC);
    char name[NAME_BYTES], text[32];
    int rc;

    snprintf(name, sizeof(name), "conf.%u", version);
    tolerate(p, 0);
    rc = write_file(p, name, flags, text_of(version, text), chance(20));
    think();
    tolerate(p, LOST_FILE);
    if (rc == 0 && (rc = sys_rename(p, name, "conf", 0)) == 0) {
        require(model.order[version] != 0, "rename() has returned, but conf has never had version %u", version);
        met(MET_files_replaced);
    }
    tolerate(p, ENOENT);
    if (rc < 0 && !outcome_is_unknown(rc))
        sys_unlink(p, name);
}

static void read_newest(struct process *p)
{
    const unsigned before = model.current;
    struct content content;
    unsigned version;

    if (read_file(p, "conf", &content) < 0)
        return;
    version = version_of(&content, "a reader");
    require(model.order[version] >= model.order[before], "a reader got version %u after %u was committed", version, before);
}

static void hold(struct process *p)
{
    struct content first, second;
    struct file *f, *again;

    if (sys_open(p, "conf", O_RDONLY, &f) < 0)
        return;
    task_sleep(random_duration(3 * SECOND));
    if (sys_read(f, 0, &first) >= 0 && sys_reopen(f, O_RDONLY, &again) == 0) {
        if (sys_read(again, 0, &second) >= 0)
            require(version_of(&first, "a holder") == version_of(&second, "a holder"), "a held file has changed");
        met(MET_held_files_opened);
        sys_close(again);
    }
    sys_close(f);
}

/* echo x > note: while NOSPACE is raised, open() or write() must fail. The node needs a moment to learn of the alarm. */
static void echo(struct process *p)
{
    const uint64_t started_us = now_us();
    struct file *f;
    int rc = sys_open(p, "note", O_WRONLY | O_CREAT | O_TRUNC, &f);

    if (rc == 0) {
        rc = sys_write(f, 0, "x\n");
        require(rc < 0 || faults_full_since_us() >= started_us, "a shell has written although NOSPACE was raised before");
        sys_close(f);
    }
    if (rc == -ENOSPC)
        met(MET_writes_refused_early);
}

static void begin(void)
{
    char text[32];

    committed_create(&replace_scene, "conf", text_of(model.n_versions++, text));
    model.order[0] = ++model.n_ordered;
    if (chance(50)) { /* conf is older than the last compaction */
        committed_create(&replace_scene, "note", "");
        cluster_compact();
    }
    for (uint64_t n = random_between(1, 2); n > 0; n--)
        scene_program(&replace_scene, "installer", -1, (unsigned)random_between(3, 10), replace);
    for (uint64_t n = random_between(1, 3); n > 0; n--)
        scene_program(&replace_scene, "cat", -1, 8, read_newest);
    if (chance(50))
        scene_program(&replace_scene, "holder", -1, 2, hold);
    if (chance(40))
        scene_program(&replace_scene, "shell", -1, 4, echo);
}

const struct scene replace_scene = {"replace", begin, changed, NULL};
