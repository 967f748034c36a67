#include "tests/fssim/mirror.h"

#include <stdio.h>

#define EXEMPT_MAX 256

struct copy {
    char name[NAME_BYTES];
    bool is_listed;  /* The last event has said that the name exists. */
    bool is_changed; /* An event has come since the last read began. */
    bool is_read;    /* The last read has found a file with this content. */
    struct content content;
};

struct mirror {
    struct process *process;
    struct task *copier; /* NULL if the mirror does not copy */
    bool is_reading;
    size_t count;
    struct copy *copies[LISTING_MAX];
};

static uint64_t exempt[EXEMPT_MAX];
static size_t n_exempt;

static struct copy *copy_of(struct mirror *m, const char *name)
{
    for (size_t i = 0; i < m->count; i++)
        if (strcmp(m->copies[i]->name, name) == 0)
            return m->copies[i];
    require(m->count < LISTING_MAX, "a watcher was told of too many names");
    m->copies[m->count] = world_alloc(sizeof(struct copy));
    snprintf(m->copies[m->count]->name, NAME_BYTES, "%s", name);
    return m->copies[m->count++];
}

/* ---- events ---- */

static struct copy *receive(struct mirror *m, const char *name)
{
    struct copy *c = copy_of(m, name);

    c->is_changed = m->copier != NULL;
    task_wake(m->copier);
    return c;
}

void mirror_notify(const struct kernel_inode *dir, const char *name, bool exists)
{
    if (dir->mirror != NULL)
        receive(dir->mirror, name)->is_listed = exists;
}

void mirror_modified(const struct kernel_inode *file)
{
    if (file->watcher != NULL)
        receive(file->watcher, file->name);
}

/* ---- copying ---- */

static struct copy *next_changed(const struct mirror *m)
{
    for (size_t i = 0; i < m->count; i++)
        if (m->copies[i]->is_changed)
            return m->copies[i];
    return NULL;
}

static void run_copier(void *arg)
{
    struct mirror *m = arg;

    while (!m->process->cwd->session->aborted) {
        struct copy *c = next_changed(m);
        int rc;

        if (c == NULL) {
            task_wait_until(NEVER);
            continue;
        }
        think();
        c->is_changed = false;
        m->is_reading = true;
        rc = read_file(m->process, c->name, &c->content);
        m->is_reading = false;
        c->is_read = rc >= 0;
        if (rc < 0 && rc != -ENOENT && rc != -EISDIR) {
            c->is_changed = true;
            task_sleep(300 * MS);
        }
    }
}

void mirror_start(const struct scene *s, struct process *p)
{
    struct mirror *m = world_alloc(sizeof(*m));
    const struct committed_file *files;
    const size_t n = committed_list(s, &files);

    m->process = p;
    p->cwd->mirror = m;
    for (size_t i = 0; i < n; i++) {
        struct copy *c = copy_of(m, files[i].name);

        c->is_listed = c->is_read = true;
        c->content = files[i].content;
    }
    tolerate(p, ENOENT, EISDIR);
    if (chance(50))
        m->copier = task_start(run_copier, m, NULL);
}

bool mirror_is_busy(const struct process *p)
{
    const struct mirror *m = p->cwd->mirror;

    return !p->cwd->session->aborted && (m->is_reading || next_changed(m) != NULL);
}

/* ---- checks ---- */

static bool is_exempt(uint64_t ino)
{
    for (size_t i = 0; i < n_exempt; i++)
        if (exempt[i] == ino)
            return true;
    return false;
}

void mirror_exempt(uint64_t ino)
{
    require(n_exempt < EXEMPT_MAX, "too many files have got a second name");
    if (!is_exempt(ino))
        exempt[n_exempt++] = ino;
}

static void check_content(const struct scene *s, const struct copy *c, int machine)
{
    struct committed_file f;

    if (!committed_read(s, c->name, &f)) {
        require(!c->is_read, "the watcher on machine %d has read %s, and was not told that it is gone", machine, c->name);
        return;
    }
    require(c->is_read, "the watcher on machine %d has not found %s, and was not told that it is there", machine, c->name);
    require(is_exempt(f.ino) || (c->content.len == f.content.len && memcmp(c->content.bytes, f.content.bytes, f.content.len) == 0),
            "the watcher on machine %d has read '%.80s' in %s, and was not told that it is '%.80s'", machine, c->content.bytes,
            c->name, f.content.bytes);
    met(MET_copies_compared);
}

void mirror_check(const struct scene *s, const struct process *p)
{
    const struct committed_file *files;
    const size_t n = committed_list(s, &files);
    const int machine = p->machine->number;
    struct mirror *m = p->cwd->mirror;

    for (size_t i = 0; i < n; i++)
        require(copy_of(m, files[i].name)->is_listed, "the watcher on machine %d was not told that %s exists", machine,
                files[i].name);
    for (size_t i = 0; i < m->count; i++) {
        const struct copy *c = m->copies[i];

        require(!c->is_listed || committed_has(s, c->name), "the watcher on machine %d was not told that %s is gone", machine,
                c->name);
        if (m->copier != NULL)
            check_content(s, c, machine);
    }
    met(MET_mirrors_compared);
}
