/* One file in which each writer has a block of its own, with a counter. Meanwhile the file is renamed, and gains and loses other
 * names. It always has a name, so its descriptors never become stale. */
#include "tests/fssim/scene.h"

#define WRITERS 4
#define BLOCK_BYTES 4 /* "007\n" */

struct block {
    const struct process *writer;
    unsigned written, accepted, committed; /* counters: given to write(); taken by it; in the cluster */
};

static struct block blocks[WRITERS];
static const char *const names[] = {"data", "data.moved", "alias"};

static unsigned counter_of(const struct content *c, size_t block)
{
    require(c->len == WRITERS * BLOCK_BYTES && strlen(c->bytes) == c->len, "the file of blocks is damaged: '%s'", c->bytes);
    return (unsigned)atoi(c->bytes + block * BLOCK_BYTES);
}

static void changed(const struct change *change)
{
    struct committed_file f;

    require(committed_read(&blocks_scene, names[0], &f) || committed_read(&blocks_scene, names[1], &f), "the file has disappeared");
    for (size_t i = 0; i < WRITERS; i++) {
        const unsigned counter = counter_of(&f.content, i);

        require(counter >= blocks[i].committed && counter <= blocks[i].written, "block %zu went from %u to %u", i,
                blocks[i].committed, counter);
        blocks[i].committed = counter;
    }
}

static void acknowledge(const struct block *b)
{
    require(b->committed == b->written, "block %td is acknowledged at %u, but %u is committed", b - blocks, b->written, b->committed);
    met(MET_blocks_acknowledged);
}

/* A descriptor shows its own writes, and what was committed before it was opened. */
static int read_back(struct file *f, const struct block *mine, const struct block at_open[WRITERS])
{
    struct content content;
    const int rc = sys_read(f, 0, &content);

    for (size_t i = 0; rc >= 0 && i < WRITERS; i++) {
        const unsigned least = &blocks[i] == mine && is_untroubled(f->process) ? mine->written : at_open[i].committed;

        require(counter_of(&content, i) >= least, "a writer reads %u in block %zu, which had %u", counter_of(&content, i), i, least);
    }
    return rc < 0 ? rc : 0;
}

static void write_blocks(struct process *p)
{
    struct block *b = blocks, at_open[WRITERS];
    const uint64_t first_name = random_below(COUNT_OF(names));
    struct file *f;
    char text[16];
    int rc = -ENOENT, closed;

    while (b->writer != p)
        b++;
    memcpy(at_open, blocks, sizeof(blocks));
    tolerate(p, ENOENT);
    for (size_t i = 0; i < COUNT_OF(names) && rc == -ENOENT; i++)
        rc = sys_open(p, names[(first_name + i) % COUNT_OF(names)], O_RDWR, &f);
    tolerate(p, 0);
    if (rc < 0)
        return;
    for (uint64_t left = random_between(1, 3); left > 0 && rc == 0; left--) {
        think();
        snprintf(text, sizeof(text), "%03u\n", ++b->written);
        rc = sys_write(f, (size_t)(b - blocks) * BLOCK_BYTES, text);
        b->accepted = rc == 0 ? b->written : b->accepted;
        think();
        if (rc == 0 && chance(40) && (rc = sys_fsync(f)) == 0)
            acknowledge(b);
        if (rc == 0 && chance(40))
            rc = read_back(f, b, at_open);
    }
    closed = sys_close(f);
    if (rc == 0 && closed == 0 && close_commits(p))
        acknowledge(b);
}

static void change_names(struct process *p)
{
    tolerate(p, ENOENT, EEXIST);
    if (chance(60) && sys_rename(p, names[0], names[1], 0) == -ENOENT)
        sys_rename(p, names[1], names[0], 0);
    if (chance(40) && sys_unlink(p, names[2]) == -ENOENT && sys_link(p, names[0], names[2]) == -ENOENT)
        sys_link(p, names[1], names[2]);
    if (chance(10))
        sys_chmod(p, names[0], chance(50) ? 0666 : 0766);
}

static void end(void)
{
    for (size_t i = 0; i < WRITERS; i++)
        require(blocks[i].committed >= blocks[i].accepted || !is_untroubled(blocks[i].writer), "block %zu has lost a write", i);
}

static void begin(void)
{
    committed_create(&blocks_scene, names[0], "000\n000\n000\n000\n");
    for (size_t i = 0; i < WRITERS; i++)
        blocks[i].writer = scene_program(&blocks_scene, "writer", -1, (unsigned)random_between(1, 3), write_blocks);
    for (uint64_t n = random_below(3); n > 0; n--)
        scene_program(&blocks_scene, "mv", -1, 5, change_names);
}

const struct scene blocks_scene = {"blocks", begin, changed, end};
