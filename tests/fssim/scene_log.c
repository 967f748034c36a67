/* A log to which programs on all machines append numbered lines, while it is rotated, truncated, linked and followed. No file is
 * ever removed, so only a truncation may make a line disappear. */
#include "tests/fssim/scene.h"

#define LINES_MAX 128
#define LINE_BYTES 5 /* "L007\n" */
#define APPENDED_WITHIN_US (1200 * MS)
#define FOLLOWERS_MAX 8

struct line {
    const struct process *writer;
    const struct file *file;
    uint64_t written_us;
    bool accepted;  /* write() has succeeded */
    bool committed; /* it is or was in the cluster */
    bool present;
    bool cuttable;  /* a truncation on its own machine may have removed it before its commit */
};

struct follower {
    const struct process *process;
    struct content seen;
};

static struct {
    struct line lines[LINES_MAX];
    unsigned n_lines, n_rotations;
    const struct process *truncator;
    unsigned open_truncations; /* calls that may still take effect */
    unsigned n_cuts;
    bool has_alias, stops;
    struct follower followers[FOLLOWERS_MAX];
    unsigned n_followers;
} model;

/* Marks the lines of a content in seen. They must be whole, new, and in the order in which their descriptor wrote them. */
static void parse(const struct content *c, const char *where, bool seen[LINES_MAX])
{
    require(c->len % LINE_BYTES == 0, "%s has a torn line: %s", where, c->bytes);
    for (size_t at = 0; at < c->len; at += LINE_BYTES) {
        const unsigned n = (unsigned)atoi(c->bytes + at + 1);

        require(c->bytes[at] == 'L' && c->bytes[at + LINE_BYTES - 1] == '\n' && n < model.n_lines, "%s has a torn line: %s",
                where, c->bytes);
        require(!seen[n], "line %u is repeated in %s: %s", n, where, c->bytes);
        for (unsigned later = n + 1; later < model.n_lines; later++)
            require(!seen[later] || model.lines[later].file != model.lines[n].file, "line %u follows line %u in %s", n, later, where);
        seen[n] = true;
    }
}

static bool is_first_name(const struct committed_file *files, size_t i)
{
    for (size_t before = 0; before < i; before++)
        if (files[before].ino == files[i].ino)
            return false;
    return true;
}

static void changed(const struct change *change)
{
    const bool may_cut = model.open_truncations != 0 && change->machine == model.truncator->machine->number;
    const struct committed_file *files;
    const size_t n_files = committed_list(&log_scene, &files);
    bool seen[LINES_MAX] = {false};

    for (size_t i = 0; i < n_files; i++)
        if (is_first_name(files, i))
            parse(&files[i].content, "the committed log", seen);
    for (unsigned n = 0; n < model.n_lines; n++) {
        struct line *l = &model.lines[n];

        require(seen[n] || !l->present || may_cut, "the committed line %u has disappeared", n);
        require(!seen[n] || l->present || !l->committed, "line %u is back after a truncation", n);
        require(!seen[n] || l->committed || l->writer->machine->delayed || !is_untroubled(l->writer) ||
                    now_us() < l->written_us + APPENDED_WITHIN_US, "the appended line %u was not committed within a second", n);
        model.n_cuts += l->present && !seen[n];
        l->present = seen[n];
        l->committed = l->committed || seen[n];
    }
}

static bool may_be_cut(const struct line *l)
{
    return l->cuttable || (model.open_truncations != 0 && l->writer->machine == model.truncator->machine);
}

/* The program was told that its lines from that one on are committed. */
static void acknowledge(const struct file *f, unsigned from)
{
    for (unsigned n = from; n < model.n_lines; n++) {
        const struct line *l = &model.lines[n];

        if (l->file != f || !l->accepted)
            continue;
        require(l->committed || may_be_cut(l), "line %u is acknowledged but not committed", n);
        met(MET_lines_acknowledged);
    }
}

static int append_line(struct file *f)
{
    struct line *l = &model.lines[model.n_lines];
    char text[16];
    int rc;

    snprintf(text, sizeof(text), "L%03u\n", model.n_lines++);
    *l = (struct line){.writer = f->process, .file = f, .written_us = now_us()};
    rc = sys_write(f, 0, text);
    l->accepted = rc == 0;
    l->written_us = now_us();
    return rc;
}

static void append(struct process *p)
{
    const bool by_alias = model.has_alias && chance(40), is_daemon = chance(30);
    const unsigned first = model.n_lines;
    struct file *f;
    int rc, closed;

    tolerate(p, by_alias ? ENOENT : 0);
    rc = sys_open(p, by_alias ? "alias" : "log", O_WRONLY | O_APPEND | (by_alias ? 0 : O_CREAT), &f);
    tolerate(p, 0);
    if (rc < 0)
        return;
    for (uint64_t left = random_between(1, 3); left > 0 && rc == 0; left--) {
        rc = append_line(f);
        if (model.stops && chance(10))
            faults_stop_while_lagging(p->machine);
        task_sleep(is_daemon ? random_below(3 * SECOND / 2) : 0);
        think();
        if (rc == 0 && chance(30) && (rc = sys_fsync(f)) == 0)
            acknowledge(f, first);
    }
    closed = sys_close(f);
    if (rc == 0 && closed == 0 && close_commits(p))
        acknowledge(f, first);
}

static void rotate(struct process *p)
{
    char name[NAME_BYTES];

    tolerate(p, ENOENT);
    snprintf(name, sizeof(name), "log.%u", ++model.n_rotations);
    if (sys_rename(p, "log", name, 0) == 0)
        met(MET_logs_rotated);
}

/* A truncation takes effect before truncate(2) returns, so it cannot remove a line that is committed later. */
static void cut(struct process *p)
{
    int rc;

    tolerate(p, ENOENT);
    model.open_truncations++;
    rc = sys_truncate(p, "log", 0);
    for (unsigned n = 0; n < model.n_lines; n++)
        model.lines[n].cuttable = may_be_cut(&model.lines[n]);
    /* A truncation whose outcome is unknown may still take effect. */
    model.open_truncations -= rc != -ETIMEDOUT && rc != -ENOTCONN;
    if (rc == 0)
        met(MET_logs_truncated);
}

static void toggle_alias(struct process *p)
{
    tolerate(p, ENOENT, EEXIST);
    if (sys_unlink(p, "alias") == -ENOENT)
        sys_link(p, "log", "alias");
}

/* open() shows all that was committed before it. */
static void read_all(struct process *p)
{
    const unsigned cuts = model.n_cuts;
    bool before[LINES_MAX] = {false}, shown[LINES_MAX] = {false};
    struct committed_file then, now;
    struct content content;

    tolerate(p, ENOENT);
    committed_read(&log_scene, "log", &then);
    if (read_file(p, "log", &content) < 0)
        return;
    parse(&content, "what was read", shown);
    if (!committed_read(&log_scene, "log", &now) || now.ino != then.ino || cuts != model.n_cuts || model.open_truncations != 0)
        return;
    parse(&then.content, "the committed log", before);
    for (unsigned n = 0; n < model.n_lines; n++)
        require(shown[n] || !before[n], "a reader misses line %u, which was committed before its open()", n);
}

/* As tail -f: reads on from where it stopped. */
static void follow(struct process *p)
{
    struct follower *me = &model.followers[model.n_followers++];
    struct content more;
    struct file *f;
    struct stat st;

    me->process = p;
    tolerate(p, ENOENT);
    if (sys_open(p, "log", O_RDONLY, &f) < 0)
        return;
    for (int looks = 0; looks < 8 && sys_fstat(f, &st) == 0; looks++) {
        while (sys_read(f, me->seen.len, &more) > 0) {
            require(me->seen.len + more.len < CONTENT_BYTES, "a follower reads without end");
            memcpy(me->seen.bytes + me->seen.len, more.bytes, more.len);
            me->seen.len += more.len;
        }
        think();
    }
    sys_close(f);
}

static void check_follower(const struct follower *me)
{
    const struct committed_file *files;
    const size_t n_files = committed_list(&log_scene, &files);

    if (me->seen.len == 0 || !is_untroubled(me->process))
        return;
    met(MET_lines_followed);
    for (size_t i = 0; i < n_files; i++)
        if (strncmp(files[i].content.bytes, me->seen.bytes, me->seen.len) == 0)
            return;
    fail("a follower on machine %d has read %s, and no log begins so", me->process->machine->number, me->seen.bytes);
}

static void end(void)
{
    for (unsigned n = 0; n < model.n_lines; n++) {
        const struct line *l = &model.lines[n];

        require(l->committed || !l->accepted || may_be_cut(l) || !is_untroubled(l->writer), "line %u was never committed", n);
    }
    for (unsigned i = 0; i < model.n_followers; i++)
        check_follower(&model.followers[i]);
}

static void begin(void)
{
    if (chance(70))
        committed_create(&log_scene, "log", "");
    for (uint64_t n = random_between(2, 4); n > 0; n--)
        scene_program(&log_scene, "appender", -1, (unsigned)random_between(2, 4), append);
    if (chance(50))
        scene_program(&log_scene, "logrotate", -1, (unsigned)random_between(2, 6), rotate);
    model.stops = chance(10);
    model.has_alias = chance(30);
    if (model.has_alias)
        scene_program(&log_scene, "ln", -1, 5, toggle_alias);
    if (chance(30))
        model.truncator = scene_program(&log_scene, "truncator", -1, 3, cut);
    else if (chance(60))
        scene_program(&log_scene, "tail", -1, 2, follow);
    if (chance(50))
        scene_program(&log_scene, "cat", -1, 5, read_all);
}

const struct scene log_scene = {"log", begin, changed, end};
