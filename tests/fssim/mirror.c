#include "tests/fssim/mirror.h"

struct mirror {
    char names[LISTING_MAX][NAME_BYTES]; /* an empty string is a free place */
};

static char *find(struct mirror *m, const char *name)
{
    for (size_t i = 0; i < LISTING_MAX; i++)
        if (strcmp(m->names[i], name) == 0)
            return m->names[i];
    return NULL;
}

void mirror_notify(const struct kernel_inode *dir, const char *name, bool exists)
{
    char *place = dir->mirror != NULL ? find(dir->mirror, name) : NULL;

    if (dir->mirror == NULL || (place == NULL && !exists))
        return;
    place = place != NULL ? place : find(dir->mirror, "");
    require(place != NULL, "a watcher was told of too many names");
    snprintf(place, NAME_BYTES, "%s", exists ? name : "");
}

void mirror_start(const struct scene *s, struct process *p)
{
    const struct committed_file *files;
    const size_t n = committed_list(s, &files);

    p->cwd->mirror = world_alloc(sizeof(struct mirror));
    for (size_t i = 0; i < n; i++)
        mirror_notify(p->cwd, files[i].name, true);
}

void mirror_check(const struct scene *s, const struct process *p)
{
    const struct committed_file *files;
    const size_t n = committed_list(s, &files);
    struct mirror *m = p->cwd->mirror;

    for (size_t i = 0; i < n; i++)
        require(find(m, files[i].name) != NULL, "the watcher on machine %d was not told that %s exists", p->machine->number,
                files[i].name);
    for (size_t i = 0; i < LISTING_MAX; i++)
        require(m->names[i][0] == '\0' || committed_has(s, m->names[i]), "the watcher on machine %d was not told that %s is gone",
                p->machine->number, m->names[i]);
    met(MET_mirrors_compared);
}
