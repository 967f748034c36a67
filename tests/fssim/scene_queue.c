/* A queue by rename. Producers publish items; consumers claim one by renaming it, copy it to a result, and remove it. So from its
 * publication on, some file always has an item's content. */
#include "tests/fssim/scene.h"

#define ITEMS_MAX 12

struct item {
    bool published; /* the cluster has had it under its public name */
    const struct process *claimer;
};

static struct item items[ITEMS_MAX];
static unsigned n_items;

static const char *text_of(unsigned item, char text[NAME_BYTES])
{
    snprintf(text, NAME_BYTES, "content of item %u\n", item);
    return text;
}

static const char *name_of(const char *state, unsigned item, char name[NAME_BYTES])
{
    snprintf(name, NAME_BYTES, "%s.%u", state, item);
    return name;
}

static void changed(const struct change *change)
{
    const struct committed_file *files;
    const size_t n_files = committed_list(&queue_scene, &files);
    char text[NAME_BYTES], name[NAME_BYTES];

    for (unsigned item = 0; item < n_items; item++) {
        bool kept = false;

        text_of(item, text);
        name_of("ready", item, name);
        for (size_t i = 0; i < n_files; i++) {
            kept = kept || strcmp(files[i].content.bytes, text) == 0;
            items[item].published = items[item].published || strcmp(files[i].name, name) == 0;
        }
        require(kept || !items[item].published, "no file has the content of item %u", item);
    }
}

/* By a rename, or as in a maildir by a link and an unlink. */
static void produce(struct process *p)
{
    const unsigned item = n_items++;
    char text[NAME_BYTES], draft[NAME_BYTES], ready[NAME_BYTES];
    const bool links = chance(40);
    int rc;

    tolerate(p, 0);
    name_of("ready", item, ready);
    if (write_file(p, name_of("draft", item, draft), O_CREAT | (chance(50) ? O_EXCL : 0), text_of(item, text), chance(20)) < 0)
        return;
    think();
    tolerate(p, LOST_FILE);
    rc = links ? sys_link(p, draft, ready) : sys_rename(p, draft, ready, RENAME_NOREPLACE);
    require(rc < 0 || items[item].published, "item %u is acknowledged but not committed", item);
    if (rc == 0 && links)
        sys_unlink(p, draft);
}

static void consume(struct process *p)
{
    const unsigned item = (unsigned)random_below(n_items + 1);
    const bool was_there = items[item].published && items[item].claimer == NULL;
    char text[NAME_BYTES], ready[NAME_BYTES], mine[NAME_BYTES], result[NAME_BYTES];
    struct committed_file still;
    struct content content;
    int rc;

    tolerate(p, ENOENT);
    snprintf(mine, sizeof(mine), "claimed.%u.%d", item, (int)p->ctx.pid % 1000);
    rc = sys_rename(p, name_of("ready", item, ready), mine, 0);
    require(rc != -ENOENT || !was_there || !committed_read(&queue_scene, ready, &still), "%s exists and was not found", ready);
    if (rc < 0)
        return;
    require(items[item].claimer == NULL, "item %u was claimed twice", item);
    items[item].claimer = p;
    met(MET_items_claimed);
    tolerate(p, 0);
    if (read_file(p, mine, &content) < 0)
        return;
    require(strcmp(content.bytes, text_of(item, text)) == 0, "item %u has the content '%s'", item, content.bytes);
    if (write_file(p, name_of("result", item, result), O_CREAT | (chance(50) ? O_EXCL : O_TRUNC), text, false) < 0)
        return;
    think();
    sys_unlink(p, mine);
}

static void begin(void)
{
    for (uint64_t n = random_between(1, 2); n > 0; n--)
        scene_program(&queue_scene, "producer", -1, (unsigned)random_between(2, 3), produce);
    for (uint64_t n = random_between(2, 3); n > 0; n--)
        scene_program(&queue_scene, "consumer", -1, 8, consume);
}

const struct scene queue_scene = {"queue", begin, changed, NULL};
