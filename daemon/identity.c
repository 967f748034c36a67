#include "daemon/identity.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <fts.h>
#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/file.h>
#include <sys/random.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/crc32c.h"
#include "store/command.h"

static int __attribute__((format(printf, 4, 5))) say(int rc, char *text, size_t size, const char *format, ...)
{
    va_list ap;

    va_start(ap, format);
    vsnprintf(text, size, format, ap);
    va_end(ap);
    return rc;
}

/* ---- the file ---- */

void identity_encode(const struct identity *id, struct bytes *out)
{
    char text[IDENTITY_MAX_BYTES];
    int n = snprintf(text, sizeof(text), "quorumfs-data %u\ncluster %016" PRIx64 "\nmember %016" PRIx64 "\n", id->format,
                     id->cluster_id, id->member_id);
    uint32_t crc;

    if (id->format > 1)
        n += snprintf(text + n, sizeof(text) - (size_t)n,
                      "data %016" PRIx64 "\ninstance %016" PRIx64 "\nbegin %s\n", id->data_id, id->instance,
                      id->joined ? "joined" : "new");
    n += snprintf(text + n, sizeof(text) - (size_t)n, "name %s\n", id->name);
    crc = crc32c(0, text, (size_t)n);

    n += snprintf(text + n, sizeof(text) - (size_t)n, "crc32c %08x\n", crc);
    bytes_raw(out, text, (size_t)n);
}

/* The line at *at, which must begin with key and a blank; without its newline. */
static bool take_line(const char **at, const char *key, const char **ret_value, size_t *ret_len)
{
    const char *end = strchr(*at, '\n');
    size_t len = strlen(key);

    if (end == NULL || strncmp(*at, key, len) != 0 || (*at)[len] != ' ')
        return false;
    *ret_value = *at + len + 1;
    *ret_len = (size_t)(end - *ret_value);
    *at = end + 1;
    return true;
}

static bool take_hex(const char **at, const char *key, size_t digits, uint64_t *ret_v)
{
    const char *value;
    uint64_t v = 0;
    size_t len;

    if (!take_line(at, key, &value, &len) || len != digits)
        return false;
    for (size_t i = 0; i < len; i++) {
        if (memchr("0123456789abcdef", value[i], 16) == NULL)
            return false;
        v = v << 4 | (uint64_t)(value[i] <= '9' ? value[i] - '0' : value[i] - 'a' + 10);
    }
    *ret_v = v;
    return true;
}

static bool take_begin(const char **at, struct identity *id)
{
    const char *value;
    size_t len;

    if (!take_hex(at, "data", 16, &id->data_id) || !take_hex(at, "instance", 16, &id->instance) ||
        !take_line(at, "begin", &value, &len) || id->data_id == 0)
        return false;
    id->joined = len == 6 && memcmp(value, "joined", 6) == 0;
    return id->joined || (len == 3 && memcmp(value, "new", 3) == 0);
}

int identity_decode(struct slice in, struct identity *ret_id)
{
    char text[IDENTITY_MAX_BYTES + 1];
    struct identity id = {.format = 0};
    const char *at = text, *value;
    uint64_t crc;
    size_t len;

    if (in.len == 0 || in.len > IDENTITY_MAX_BYTES || memchr(in.data, 0, in.len) != NULL)
        return -EBADMSG;
    memcpy(text, in.data, in.len);
    text[in.len] = '\0';
    if (!take_line(&at, "quorumfs-data", &value, &len) || len == 0 || len > 9)
        return -EBADMSG;
    for (size_t i = 0; i < len; i++) {
        if (value[i] < '0' || value[i] > '9')
            return -EBADMSG;
        id.format = id.format * 10 + (uint32_t)(value[i] - '0');
    }
    if (id.format > IDENTITY_FORMAT)
        return -EPROTONOSUPPORT; /* the rest is that format's business */
    if (id.format == 0 || !take_hex(&at, "cluster", 16, &id.cluster_id) || !take_hex(&at, "member", 16, &id.member_id))
        return -EBADMSG;
    id.data_id = id.cluster_id;
    if (id.format > 1 && !take_begin(&at, &id))
        return -EBADMSG;
    if (!take_line(&at, "name", &value, &len) || len == 0 || len > CONFIG_NAME_MAX_BYTES)
        return -EBADMSG;
    memcpy(id.name, value, len);
    len = (size_t)(at - text);
    if (!take_hex(&at, "crc32c", 8, &crc) || *at != '\0' || crc != crc32c(0, text, len) || id.cluster_id == 0 ||
        id.member_id == 0)
        return -EBADMSG;
    *ret_id = id;
    return 0;
}

/* ---- the directory ---- */

static bool is_there(const struct config *c, const char *name)
{
    char path[4096];
    struct stat st;

    snprintf(path, sizeof(path), "%s/%s", c->data_dir, name);
    return lstat(path, &st) == 0;
}

static const char restoring[] = "restoring";

/* Of a member's directory that has no good identity. */
static int say_lost(const struct config *c, const char *how, char *text, size_t size)
{
    return say(-EUCLEAN, text, size,
               "data directory %s: the file 'identity' is %s. Restore it from a copy of this directory, or remove the member "
               "from the cluster, delete its data directory and add the member again. If it was the only member, run 'quorumctl "
               "snapshot restore' with its newest store/checkpoint-* file", c->data_dir, how);
}

/* What may lie in a directory that is new to us: the traces of a first start that got no further, and a file system's. */
static bool may_be_new(const char *name)
{
    static const char *const names[] = {".", "..", "lock", "token", "identity.tmp", "fixtures", "lost+found"};

    for (size_t i = 0; i < sizeof(names) / sizeof(names[0]); i++)
        if (strcmp(name, names[i]) == 0)
            return true;
    return false;
}

/* For a first start, which may_share: the files of others, for example certificates, can stay where they are. */
static int find_others(const struct config *c, bool may_share, char *text, size_t size)
{
    DIR *dir = opendir(c->data_dir);
    struct dirent *e;
    int rc = 0;

    if (dir == NULL)
        return say(-errno, text, size, "data directory %s: %s", c->data_dir, strerror(errno));
    while (rc == 0 && (e = readdir(dir)) != NULL) {
        if (may_be_new(e->d_name) || (c->wal_dir != NULL && strcmp(e->d_name, "raft") == 0))
            continue;
        if (may_share)
            rc = say(1, text, size, "data directory %s is new, but contains '%s'. Files that are not quorumfs's stay as they are",
                     c->data_dir, e->d_name);
        else
            rc = say(-EUCLEAN, text, size,
                     "data directory %s contains '%s' but no file 'identity': it is not a quorumfs data directory",
                     c->data_dir, e->d_name);
    }
    closedir(dir);
    return rc;
}

/* Nothing may be given away of a directory with somebody else's files. */
static int look_inside(const struct config *c, bool may_share, char *text, size_t size)
{
    if (is_there(c, "member/wal") || is_there(c, "member/snap"))
        return say(-EEXIST, text, size,
                   "data directory %s belongs to etcd and cannot be used. To migrate, restore an etcd snapshot with 'quorumctl "
                   "snapshot restore'", c->data_dir);
    if (is_there(c, "identity"))
        return 0;
    if (is_there(c, restoring))
        return c->restore != NULL ? 0 :
               say(-EUCLEAN, text, size,
                   "data directory %s: restoring a backup was interrupted or failed. Run 'quorumctl snapshot restore' again, or "
                   "delete the directory to start without the backup", c->data_dir);
    if (is_there(c, "store") || (c->wal_dir == NULL && is_there(c, "raft")))
        return say_lost(c, "missing", text, size);
    return find_others(c, may_share && c->restore == NULL, text, size);
}

/* The directory and what an earlier run as root left in it. */
static int give_away(const struct config *c, int uid, int gid, char *text, size_t size)
{
    char *paths[] = {c->data_dir, NULL};
    FTS *walk;
    FTSENT *e;
    int rc = 0;

    walk = fts_open(paths, FTS_PHYSICAL | FTS_NOCHDIR | FTS_XDEV, NULL);
    if (walk == NULL)
        return say(-errno, text, size, "data directory %s: %s", c->data_dir, strerror(errno));
    while (rc == 0 && (e = fts_read(walk)) != NULL)
        if (e->fts_info != FTS_DP && lchown(e->fts_path, (uid_t)uid, (gid_t)gid) < 0)
            rc = say(-errno, text, size,
                     "data directory %s: cannot change the owner of %s to the user quorumfs: %s. Start quorumfsd as that user",
                     c->data_dir, e->fts_path, strerror(errno));
    fts_close(walk);
    if (rc == 0 && chmod(c->data_dir, 0750) < 0)
        rc = say(-errno, text, size, "data directory %s: %s", c->data_dir, strerror(errno));
    return rc;
}

/* The directory's own name. A parent that this user may not read belongs to others, and so does its sync. */
static void sync_name(const struct config *c)
{
    char path[4096];
    int fd;

    snprintf(path, sizeof(path), "%s/..", c->data_dir);
    fd = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (fd < 0)
        return;
    fsync(fd);
    close(fd);
}

int identity_prepare(const struct config *c, int uid, int gid, char *ret_text, size_t text_size)
{
    mode_t mode = gid >= 0 ? 0750 : 0700;
    struct stat st;
    bool is_own;
    int rc;

    if (mkdir(c->data_dir, mode) == 0) {
        if (chmod(c->data_dir, mode) < 0) /* whatever the umask is */
            return say(-errno, ret_text, text_size, "data directory %s: %s", c->data_dir, strerror(errno));
        sync_name(c);
    } else if (errno != EEXIST) {
        return say(-errno, ret_text, text_size, "cannot create data directory %s: %s", c->data_dir, strerror(errno));
    }
    if (stat(c->data_dir, &st) < 0)
        return say(-errno, ret_text, text_size, "data directory %s: %s", c->data_dir, strerror(errno));
    if (!S_ISDIR(st.st_mode))
        return say(-ENOTDIR, ret_text, text_size, "data directory %s: %s", c->data_dir, strerror(ENOTDIR));
    is_own = uid < 0 || (st.st_uid == (uid_t)uid && st.st_gid == (gid_t)gid);
    rc = look_inside(c, is_own, ret_text, text_size);
    if (rc < 0 || is_own)
        return rc;
    return give_away(c, uid, gid, ret_text, text_size);
}

static int cannot_write(const struct config *c, int rc, char *ret_text, size_t text_size)
{
    return say(rc, ret_text, text_size, "cannot write to data directory %s: %s%s", c->data_dir, strerror(-rc),
               rc == -EROFS ? ". After a disk error the kernel makes it so: see dmesg, check the disk, and mount it again" : "");
}

int identity_lock(const struct config *c, int *ret_fd, char *ret_text, size_t text_size)
{
    char path[4096];
    int fd;

    snprintf(path, sizeof(path), "%s/lock", c->data_dir);
    fd = open(path, O_RDWR | O_CREAT | O_CLOEXEC | O_NOFOLLOW, 0600);
    if (fd < 0)
        return cannot_write(c, -errno, ret_text, text_size);
    if (flock(fd, LOCK_EX | LOCK_NB) < 0) {
        int rc = errno == EWOULDBLOCK ? -EBUSY : -errno;

        close(fd);
        return say(rc, ret_text, text_size, "data directory %s is in use by another process", c->data_dir);
    }
    *ret_fd = fd;
    return 0;
}

/* Of a directory's own files, and its directories of that prefix. */
static int look_at_rights(const struct config *c, const char *dir, const char *below, char *text, size_t size)
{
    char path[4096];
    struct dirent *e;
    struct stat st;
    int rc = 0;
    DIR *d;

    snprintf(path, sizeof(path), "%s/%s", c->data_dir, dir);
    d = opendir(path);
    if (d == NULL)
        return errno == ENOENT ? 0 : say(-errno, text, size, "data directory %s: %s: %s", c->data_dir, dir, strerror(errno));
    while (rc == 0 && (e = readdir(d)) != NULL) {
        char name[512];
        bool enters;

        snprintf(name, sizeof(name), "%s/%s", dir, e->d_name);
        if (fstatat(dirfd(d), e->d_name, &st, 0) < 0 || strcmp(e->d_name, "..") == 0)
            continue;
        enters = S_ISDIR(st.st_mode) && below != NULL && strncmp(e->d_name, below, strlen(below)) == 0;
        if (!S_ISREG(st.st_mode) && !enters && strcmp(e->d_name, ".") != 0)
            continue;
        if (faccessat(dirfd(d), e->d_name, R_OK | W_OK, AT_EACCESS) < 0)
            rc = say(-errno, text, size,
                     "data directory %s: user %u cannot read and write %s (%s). To change the owner: chown -R %u:%u %s",
                     c->data_dir, geteuid(), name, strerror(errno), geteuid(), getegid(), c->data_dir);
        else if (enters)
            rc = look_at_rights(c, name, NULL, text, size);
    }
    closedir(d);
    return rc;
}

int identity_usable(const struct config *c, char *ret_text, size_t text_size)
{
    int rc = look_at_rights(c, "raft", NULL, ret_text, text_size);

    return rc == 0 ? look_at_rights(c, "store", "env.", ret_text, text_size) : rc;
}

/* ---- what the flags say of a directory that is in use ---- */

static int write_all(int fd, struct slice s)
{
    while (s.len != 0) {
        ssize_t n = write(fd, s.data, s.len);

        if (n < 0 && errno != EINTR)
            return -errno;
        if (n > 0)
            s = slice_make(s.data + n, s.len - (size_t)n);
    }
    return 0;
}

/* Its value if that flag was given. */
static const char *given(const struct config *c, const char *flag)
{
    size_t len = strlen(flag);

    for (size_t i = 0; i < c->n_words; i++)
        if (strncmp(c->words[i], flag, len) == 0 && c->words[i][len] == '=')
            return c->words[i] + len + 1;
    return NULL;
}

/* In a file of its own, since programs of 0.2 take no further line in the identity. */
static int write_token(const struct config *c, int dir)
{
    int fd = openat(dir, "token", O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC | O_NOFOLLOW, 0600), rc;

    if (fd < 0)
        return -errno;
    rc = write_all(fd, slice_from_str(c->token));
    if (rc == 0 && fsync(fd) < 0)
        rc = -errno;
    close(fd);
    return rc;
}

/* Of a directory that began with this program, and with its cluster; false: it is not known. */
static bool read_token(const struct config *c, char *ret_token, size_t size)
{
    char path[4096];
    ssize_t n;
    int fd;

    snprintf(path, sizeof(path), "%s/token", c->data_dir);
    fd = open(path, O_RDONLY | O_CLOEXEC | O_NOFOLLOW);
    n = fd >= 0 ? read(fd, ret_token, size) : -1;
    if (fd >= 0)
        close(fd);
    if (n < 0 || (size_t)n == size)
        return false;
    ret_token[n] = '\0';
    return true;
}

/* --initial-cluster has this directory's member, and it is another one than --name. */
static bool is_anothers(const struct config *c, const struct identity *id)
{
    for (size_t i = 0; i < c->n_members; i++)
        if (i != c->self && (c->members[i].id == id->member_id || strcmp(c->members[i].name, id->name) == 0))
            return true;
    return false;
}

/* The --initial- flags count at the first start; later the membership may have changed, and they with it. What can still be told
 * is that a directory was taken for another one. */
static int check_flags(const struct config *c, const struct identity *id, char *text, size_t size)
{
    const char *token = given(c, "--initial-cluster-token");
    char own[IDENTITY_MAX_BYTES];

    if (token != NULL && read_token(c, own, sizeof(own)) && strcmp(token, own) != 0)
        return say(-EXDEV, text, size,
                   "data directory %s belongs to another cluster: its --initial-cluster-token was '%s', not '%s'",
                   c->data_dir, own, token);
    if (is_anothers(c, id))
        return say(-EXDEV, text, size,
                   "data directory %s belongs to another member of the cluster, '%s'. Each member needs its own: restore this "
                   "member's, or remove the member and add it again with an empty one", c->data_dir, id->name);
    return 0;
}

static int read_identity(const struct config *c, struct identity *ret_id, char *ret_text, size_t text_size)
{
    char path[4096];
    uint8_t data[IDENTITY_MAX_BYTES + 1];
    ssize_t n;
    int fd, rc;

    snprintf(path, sizeof(path), "%s/identity", c->data_dir);
    fd = open(path, O_RDONLY | O_CLOEXEC | O_NOFOLLOW);
    if (fd < 0)
        return errno == ENOENT ? -ENOENT : say(-errno, ret_text, text_size, "%s: %s", path, strerror(errno));
    n = read(fd, data, sizeof(data));
    if (n < 0)
        rc = say(-errno, ret_text, text_size, "%s: %s", path, strerror(errno));
    else
        rc = identity_decode(slice_make(data, (size_t)n), ret_id);
    close(fd);
    if (rc == -EPROTONOSUPPORT)
        return say(rc, ret_text, text_size, "data directory %s has a newer format than this version of quorumfsd supports (%d)",
                   c->data_dir, IDENTITY_FORMAT);
    if (rc == -EBADMSG)
        return say_lost(c, "damaged", ret_text, text_size);
    return rc;
}

uint64_t identity_new_instance(void)
{
    uint64_t v = 0;

    while (v == 0 || v > UINT64_MAX / 2)
        if (getrandom(&v, sizeof(v), 0) != sizeof(v))
            v = 0;
    return v;
}

int identity_check(const struct config *c, struct identity *ret_id, bool *ret_new, char *ret_text, size_t text_size)
{
    struct identity id;
    int rc;

    rc = look_inside(c, true, ret_text, text_size);
    if (rc < 0)
        return rc;
    rc = read_identity(c, &id, ret_text, text_size);
    if (rc == -ENOENT) {
        id = (struct identity){.format = IDENTITY_FORMAT_NEW, .joined = c->existing, .instance = identity_new_instance()};
        if (!c->existing) {
            id.cluster_id = id.data_id = c->cluster_id;
            id.member_id = c->members[c->self].id;
        }
        snprintf(id.name, sizeof(id.name), "%s", c->name);
        *ret_id = id;
        *ret_new = true;
        return 0;
    }
    if (rc < 0)
        return rc;
    /* "existing" says not to look at them. Those of a restore are another cluster's, and it takes no directory in use anyway. */
    if (!c->existing && c->restore == NULL) {
        rc = check_flags(c, &id, ret_text, text_size);
        if (rc < 0)
            return rc;
    }
    *ret_id = id;
    *ret_new = false;
    return 0;
}

int identity_restore_begun(const struct config *c, char *ret_text, size_t text_size)
{
    int dir = open(c->data_dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC), fd, rc = 0;

    fd = dir >= 0 ? openat(dir, restoring, O_WRONLY | O_CREAT | O_CLOEXEC | O_NOFOLLOW, 0600) : -1;
    if (fd < 0 || fsync(fd) < 0 || fsync(dir) < 0)
        rc = cannot_write(c, -errno, ret_text, text_size);
    if (fd >= 0)
        close(fd);
    if (dir >= 0)
        close(dir);
    return rc;
}

int identity_create(const struct config *c, const struct identity *id, char *ret_text, size_t text_size)
{
    int dir = open(c->data_dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC), fd = -1, rc = 0;
    struct bytes b;

    bytes_init(&b);
    identity_encode(id, &b);
    if (bytes_status(&b) < 0) {
        rc = -ENOMEM;
        goto done;
    }
    fd = dir >= 0 ? openat(dir, "identity.tmp", O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC | O_NOFOLLOW, 0600) : -1;
    if (fd < 0) {
        rc = -errno;
        goto done;
    }
    rc = id->joined || is_there(c, "identity") ? 0 : write_token(c, dir); /* who joins need not have been told the right one */
    if (rc == 0)
        rc = write_all(fd, bytes_slice(&b));
    if (rc == 0 && (fsync(fd) < 0 || renameat(dir, "identity.tmp", dir, "identity") < 0 || fsync(dir) < 0))
        rc = -errno;
    if (rc == 0)
        unlinkat(dir, restoring, 0); /* it may stay: the identity says more */
done:
    if (fd >= 0)
        close(fd);
    if (dir >= 0)
        close(dir);
    bytes_fini(&b);
    if (rc < 0)
        return cannot_write(c, rc, ret_text, text_size);
    return 0;
}

uint32_t identity_format_for(uint32_t cluster_version)
{
    if (cluster_version >= VERSION_0_4)
        return IDENTITY_FORMAT_0_4;
    return cluster_version >= VERSION_0_3 ? IDENTITY_FORMAT_0_3 : IDENTITY_FORMAT_NEW;
}

int identity_reach(const struct config *c, uint32_t cluster_version, struct identity *id, char *ret_text, size_t text_size)
{
    if (cluster_version < VERSION_0_3 || id->format >= identity_format_for(cluster_version))
        return 0;
    id->format = identity_format_for(cluster_version);
    return identity_create(c, id, ret_text, text_size);
}

bool identity_force(struct identity *id)
{
    if (id->cluster_id != id->data_id)
        return false;
    if (id->format < IDENTITY_FORMAT_NEW)
        id->format = IDENTITY_FORMAT_NEW;
    id->cluster_id = identity_new_instance();
    if (id->instance == 0)
        id->instance = identity_new_instance();
    return true;
}

uint64_t identity_former_cluster(const struct identity *id)
{
    return id->cluster_id != id->data_id ? id->data_id : 0;
}
