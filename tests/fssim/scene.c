/* The course of a seed, and what all scenes share. */
#include "tests/fssim/scene.h"

#include "tests/fssim/mirror.h"

#define STAGES_MAX 2
#define PLAY_MAX_US (1800 * SECOND)
#define PATH_BYTES 96

/* A scene that is being played. Its directory is /NAME or /NAME.moved. */
struct stage {
    const struct scene *scene;
    bool ready;
    struct process *watchers[MACHINES];
};

struct program {
    const struct scene *scene;
    struct process *process;
    unsigned rounds;
    void (*round)(struct process *p);
};

static const struct scene *const scenes[] = {&log_scene, &log_scene, &replace_scene, &swap_scene, &ledger_scene, &blocks_scene,
                                             &queue_scene, &note_scene, &random_scene};
static struct stage stages[STAGES_MAX];
static size_t n_stages;
static unsigned n_running;
static bool playing;
static uint64_t think_us;
static struct task *director;

/* ---- the committed state ---- */

static const char *directory_name(const struct scene *s, bool moved, char name[NAME_BYTES])
{
    snprintf(name, NAME_BYTES, "%s%s", s->name, moved ? ".moved" : "");
    return name;
}

static bool has_moved(const struct scene *s)
{
    char path[PATH_BYTES];
    struct node_stat st;

    snprintf(path, sizeof(path), "/%s", s->name);
    must(store_stat(cluster_newest(), slice_from_str(path), &st));
    return st.type == NODE_NONE;
}

/* name NULL: the directory itself. */
static struct slice key_of(const struct scene *s, const char *name, char path[PATH_BYTES])
{
    char directory[NAME_BYTES];

    snprintf(path, PATH_BYTES, "/%s%s%s", directory_name(s, has_moved(s), directory), name != NULL ? "/" : "",
             name != NULL ? name : "");
    return slice_from_str(path);
}

static void operate(uint16_t kind, struct file_op op)
{
    require(cluster_operate(&(struct command){.kind = kind, .file = op}) == STATUS_OK, "a scene cannot make its files");
}

void committed_create(const struct scene *s, const char *name, const char *text)
{
    char path[PATH_BYTES];

    operate(COMMAND_FILE_WRITE, (struct file_op){.path = key_of(s, name, path), .value = slice_from_str(text),
                                                 .flags = FILE_CREATE, .attrs = {.has = ATTR_MODE, .mode = S_IFREG | 0666}});
}

void committed_link(const struct scene *s, const char *from, const char *to)
{
    char path[PATH_BYTES], path2[PATH_BYTES];

    operate(COMMAND_FILE_RENAME, (struct file_op){.path = key_of(s, from, path), .path2 = key_of(s, to, path2), .flags = FILE_LINK});
}

static bool read_key(struct slice key, struct committed_file *f)
{
    struct node_stat st;
    struct slice value;
    struct arena arena;

    must(store_stat(cluster_newest(), key, &st));
    f->ino = 0;
    f->revision = 0;
    f->content.len = 0;
    f->content.bytes[0] = '\0';
    if (st.type != NODE_FILE)
        return false;
    arena_init(&arena);
    must(store_value(cluster_newest(), key, &arena, &value));
    require(value.len <= CONTENT_BYTES, "%.*s has grown to %zu bytes", (int)key.len, (const char *)key.data, value.len);
    f->ino = st.ino;
    f->revision = st.mod.main;
    f->content.len = value.len;
    if (value.len != 0)
        memcpy(f->content.bytes, value.data, value.len);
    f->content.bytes[value.len] = '\0';
    arena_fini(&arena);
    return true;
}

bool committed_has(const struct scene *s, const char *name)
{
    char path[PATH_BYTES];
    struct node_stat st;

    must(store_stat(cluster_newest(), key_of(s, name, path), &st));
    return st.type != NODE_NONE;
}

bool committed_read(const struct scene *s, const char *name, struct committed_file *ret_file)
{
    char path[PATH_BYTES];

    return read_key(key_of(s, name, path), ret_file);
}

struct listing {
    char directory[PATH_BYTES];
    size_t count;
    struct committed_file files[LISTING_MAX];
};

static int add_file(void *ctx, const struct store_child *child)
{
    struct listing *l = ctx;
    struct committed_file *f = &l->files[l->count];
    char path[PATH_BYTES + NAME_BYTES];

    require(l->count < LISTING_MAX, "%s has too many files", l->directory);
    snprintf(f->name, sizeof(f->name), "%.*s", (int)child->component.len, (const char *)child->component.data);
    snprintf(path, sizeof(path), "%s/%s", l->directory, f->name);
    l->count += read_key(slice_from_str(path), f);
    return 0;
}

size_t committed_list(const struct scene *s, const struct committed_file **ret_files)
{
    static struct listing l;

    l.count = 0;
    must(store_list(cluster_newest(), key_of(s, NULL, l.directory), slice_make(NULL, 0), add_file, &l));
    *ret_files = l.files;
    return l.count;
}

/* A creation that was sent twice leaves two files with one inode number. */
static void check_numbers(const struct scene *s)
{
    const struct committed_file *files;
    const size_t n = committed_list(s, &files);
    uint64_t links;

    for (size_t i = 0; i < n; i++) {
        must(store_link_count(cluster_newest(), files[i].ino, &links));
        for (size_t k = 0; k < i && links < 2; k++)
            require(files[k].ino != files[i].ino, "%s and %s are two files with one inode number", files[k].name, files[i].name);
    }
}

static void tell_scenes(const struct change *change)
{
    const struct command *c = change->command;
    struct committed_file linked;

    if (c->kind == COMMAND_FILE_RENAME && (c->file.flags & FILE_LINK) != 0 && read_key(c->file.path2, &linked))
        mirror_exempt(linked.ino);
    for (size_t i = 0; i < n_stages; i++) {
        if (stages[i].ready && c->kind == COMMAND_FILE_WRITE && (c->file.flags & FILE_CREATE) != 0)
            check_numbers(stages[i].scene);
        if (stages[i].ready && stages[i].scene->changed != NULL)
            stages[i].scene->changed(change);
    }
}

/* ---- programs ---- */

void think(void)
{
    if (chance(60))
        task_sleep(random_duration(think_us));
}

bool close_commits(const struct process *p)
{
    return !p->machine->options.commit_at_fsync;
}

bool is_untroubled(const struct process *p)
{
    return p->machine->troubles == 0;
}

int read_file(struct process *p, const char *path, struct content *ret_content)
{
    struct file *f;
    int rc = sys_open(p, path, O_RDONLY, &f);

    if (rc < 0)
        return rc;
    rc = sys_read(f, 0, ret_content);
    sys_close(f);
    return rc;
}

int write_file(struct process *p, const char *path, int flags, const char *text, bool syncs)
{
    struct file *f;
    int rc = sys_open(p, path, O_WRONLY | flags, &f), closed;

    if (rc < 0)
        return rc;
    rc = sys_write(f, 0, text);
    think();
    if (rc == 0 && syncs)
        rc = sys_fsync(f);
    closed = sys_close(f);
    return rc < 0 ? rc : closed;
}

static void enter_directory(const struct scene *s, struct process *p)
{
    char name[NAME_BYTES];

    while (p->cwd == NULL || p->cwd->session->aborted)
        if (sys_chdir(p, directory_name(s, has_moved(s), name)) < 0)
            task_sleep(100 * MS);
}

static void run_program(void *arg)
{
    const struct program *program = arg;

    while (!playing)
        task_sleep(5 * MS);
    for (unsigned round = 0; round < program->rounds; round++) {
        enter_directory(program->scene, program->process);
        task_sleep(random_duration(2 * think_us));
        program->round(program->process);
    }
    sys_leave(program->process);
    playing = --n_running != 0;
    task_wake(director);
}

struct process *scene_program(const struct scene *s, const char *name, int machine, unsigned rounds,
                              void (*round)(struct process *p))
{
    struct program *program = world_alloc(sizeof(*program));

    *program = (struct program){s, process_new(name, &machines[machine >= 0 ? (uint64_t)machine : random_below(MACHINES)]),
                                rounds, round};
    n_running++;
    task_start(run_program, program, NULL);
    return program->process;
}

/* Programs must not notice that their working directory is moved. */
static void move_directory(struct process *p)
{
    const struct scene *s = stages[0].scene;
    const bool moved = has_moved(s);
    char from[NAME_BYTES], to[NAME_BYTES];

    tolerate(p, ENOENT, ESTALE); /* an earlier move may take effect late */
    think();
    if (sys_chdir(p, "") == 0)
        sys_rename(p, directory_name(s, moved, from), directory_name(s, !moved, to), 0);
    sys_leave(p);
}

/* ---- a seed ---- */

static void begin_stage(const struct scene *s)
{
    struct stage *stage = &stages[n_stages++];
    char path[PATH_BYTES];

    snprintf(path, sizeof(path), "/%s", s->name);
    operate(COMMAND_FILE_MKDIR, (struct file_op){.path = slice_from_str(path), .attrs = {.has = ATTR_MODE, .mode = S_IFDIR | 0777}});
    stage->scene = s;
    s->begin();
    stage->ready = true;
}

static void begin_stages(const char *only)
{
    const struct scene *first = scenes[random_below(COUNT_OF(scenes))], *second = scenes[random_below(COUNT_OF(scenes))];

    for (size_t i = 0; only != NULL && i < COUNT_OF(scenes); i++)
        first = strcmp(scenes[i]->name, only) == 0 ? scenes[i] : first;
    require(only == NULL || strcmp(first->name, only) == 0, "there is no scene %s", only);
    begin_stage(first);
    if (only == NULL && second != first && chance(15))
        begin_stage(second);
    if (chance(20))
        scene_program(first, "mv", -1, (unsigned)random_between(1, 3), move_directory);
}

static void start_watchers(struct stage *stage)
{
    for (int i = 0; i < MACHINES; i++) {
        if (machines[i].options.no_events)
            continue;
        stage->watchers[i] = process_new("inotifywait", &machines[i]);
        enter_directory(stage->scene, stage->watchers[i]);
        mirror_start(stage->scene, stage->watchers[i]);
    }
}

/* A watch ends with its mount. */
static void check_watchers(const struct stage *stage)
{
    for (int i = 0; i < MACHINES; i++)
        if (stage->watchers[i] != NULL && (machines[i].troubles & TROUBLE_STOPPED) == 0)
            mirror_check(stage->scene, stage->watchers[i]);
}

static bool is_any_watcher_busy(void)
{
    for (size_t s = 0; s < n_stages; s++)
        for (int i = 0; i < MACHINES; i++)
            if (stages[s].watchers[i] != NULL && mirror_is_busy(stages[s].watchers[i]))
                return true;
    return false;
}

/* Once all is quiet, each mount shows exactly what is committed. */
static void compare_mount(const struct scene *s, struct process *p)
{
    const struct committed_file *files;
    const size_t n = committed_list(s, &files);
    struct content content;

    enter_directory(s, p);
    for (size_t i = 0; i < n; i++)
        if (read_file(p, files[i].name, &content) >= 0)
            require(content.len == files[i].content.len && memcmp(content.bytes, files[i].content.bytes, content.len) == 0,
                    "machine %d shows '%s' in %s, but '%s' is committed", p->machine->number, content.bytes, files[i].name,
                    files[i].content.bytes);
    sys_leave(p);
}

static int refuse_lock(void *ctx, const struct lock_op *lock, uint64_t token)
{
    *(bool *)ctx = true;
    return 1;
}

/* The locks of a mount that was killed end with their lease. */
static void wait_until_idle(void)
{
    const uint64_t until_us = now_us() + 30 * SECOND;

    for (int i = 0; i < MACHINES; i++)
        machine_check_idle(&machines[i]);
    for (;;) {
        bool locked = false;

        must(store_locks(cluster_newest(), refuse_lock, &locked));
        if (!locked)
            return;
        require(now_us() < until_us, "the cluster has a lock although all programs have ended");
        task_sleep(SECOND);
    }
}

/* The last commit of one machine gives work to the others and to their watchers. */
static void wait_until_quiet(void)
{
    int64_t revision;

    do {
        require(now_us() < PLAY_MAX_US, "the mounts or their watchers do not come to rest");
        revision = store_read_revision(cluster_newest());
        task_sleep(300 * MS); /* for the last RELEASE, and for the log to reach each node */
        wait_until_idle();
    } while (revision != store_read_revision(cluster_newest()) || is_any_watcher_busy());
}

static void run_faults(void *ended)
{
    faults_inject(&playing);
    *(bool *)ended = true;
    task_wake(director);
}

void scenes_play(const char *store_directory, const char *only)
{
    static const uint64_t paces_us[] = {5 * MS, 50 * MS, 500 * MS, 2 * SECOND};
    bool faults_ended = false;

    director = task_current();
    think_us = paces_us[random_below(COUNT_OF(paces_us))];
    cluster_open(store_directory, tell_scenes);
    begin_stages(only);
    for (int i = 0; i < MACHINES; i++)
        machine_start(i);
    for (int i = 0; i < MACHINES; i++)
        while (machines[i].session == NULL)
            task_sleep(5 * MS);
    for (size_t s = 0; s < n_stages; s++)
        start_watchers(&stages[s]);
    playing = true;
    task_start(run_faults, &faults_ended, NULL);
    while (!faults_ended) {
        require(now_us() < PLAY_MAX_US, "%u programs hang", n_running);
        task_wait_until(PLAY_MAX_US);
    }
    note("all programs and faults have ended");
    wait_until_quiet();
    for (size_t s = 0; s < n_stages; s++) {
        if (stages[s].scene->end != NULL)
            stages[s].scene->end();
        check_watchers(&stages[s]);
        for (int i = 0; i < MACHINES; i++)
            compare_mount(stages[s].scene, process_new("cat", &machines[i]));
    }
}
