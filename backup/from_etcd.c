/* Three ways through the file: its digest; every row, for what is damaged or has no place here; and only then the rows
 * into a new store. */
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <openssl/evp.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "backup/backup.h"
#include "backup/notes.h"
#include "backup/users.h"
#include "etcdfile/bolt.h"
#include "etcdfile/rows.h"
#include "proto/etcd.h"
#include "store/import.h"

#define BLOCK_BYTES 512
#define BUFFER_BYTES (1u << 20)
#define NAMED_MAX 10                  /* keys that are told one by one */
#define CHANGES_MAX (4u << 20)        /* of one revision that are compared with each other */
#define PROGRESS_ROWS 4096

struct backup_in {
    struct backup_in_options options;
    char path[PATH_MAX];
    int fd;
    struct bolt bolt;
    struct store_import *import;
    char *text; /* of the call that runs */
    size_t text_size;
    /* of the file */
    int64_t compacted, revision;
    uint64_t rows, leases, refused;
    struct notes_state state; /* zeros: it says nothing of them */
    int64_t time_ns; /* of the newest note: what etcd has changed is not older */
    struct notes_reader notes;
    struct event note; /* the next one, if has_note */
    struct slice note_value;
    bool has_note;
    uint64_t rows_done; /* in the present way through it */
    /* hashes of the keys that the present revision changes */
    int64_t changes_rev;
    uint64_t *changes;
    size_t n_changes, changes_cap;
};

static int __attribute__((format(printf, 3, 4))) fail(struct backup_in *j, int rc, const char *format, ...)
{
    va_list args;

    va_start(args, format);
    vsnprintf(j->text, j->text_size, format, args);
    va_end(args);
    return rc;
}

static void begin_progress(struct backup_in *j, const char *what)
{
    progress_begin(j->options.progress, what);
    j->rows_done = 0;
}

static void show_row(struct backup_in *j)
{
    if (++j->rows_done % PROGRESS_ROWS == 0)
        progress_count(j->options.progress, j->rows_done, j->rows);
}

static void __attribute__((format(printf, 2, 3))) tell(struct backup_in *j, const char *format, ...)
{
    char text[512];
    va_list args;

    va_start(args, format);
    vsnprintf(text, sizeof(text), format, args);
    va_end(args);
    progress_end(j->options.progress);
    if (j->options.tell != NULL)
        j->options.tell(j->options.arg, text);
}

/* A failure of the file's reader, with the place that it names. */
static int fail_file(struct backup_in *j, int rc)
{
    if (rc == -EUCLEAN && j->bolt.fault[0] != '\0')
        return fail(j, rc, "%s is damaged: %s", j->path, j->bolt.fault);
    return fail(j, rc, "%s: %s", j->path, rc == -ENOTSUP ? "unsupported version of the bbolt format" : strerror(-rc));
}

/* ---- the file ---- */

static int read_file(void *ctx, uint64_t at, void *out, size_t len)
{
    const struct backup_in *j = ctx;
    uint8_t *p = out;

    while (len > 0) {
        ssize_t n = pread(j->fd, p, len, (off_t)at);

        if (n < 0 && errno == EINTR)
            continue;
        if (n <= 0)
            return n < 0 ? -errno : -EIO; /* its length was looked at: somebody has cut it since */
        p += n;
        at += (uint64_t)n;
        len -= (size_t)n;
    }
    return 0;
}

#define MAGIC_AT 16
#define MAGIC "\xed\xda\x0c\xed"

bool backup_is_etcd(const char *path)
{
    int fd = open(path, O_RDONLY | O_CLOEXEC);
    uint8_t head[4];
    bool is = false;

    if (fd < 0)
        return false;
    for (off_t at = 0; !is && at <= 65536; at = at == 0 ? 4096 : at * 2) /* the second head, if the first is damaged */
        is = pread(fd, head, sizeof(head), at + MAGIC_AT) == sizeof(head) && memcmp(head, MAGIC, sizeof(head)) == 0;
    close(fd);
    return is;
}

static int digest_file(struct backup_in *j, uint64_t bytes, uint8_t *ret_digest)
{
    EVP_MD_CTX *ctx = EVP_MD_CTX_new();
    uint8_t *buffer = malloc(BUFFER_BYTES);
    int rc = ctx == NULL || buffer == NULL || EVP_DigestInit_ex(ctx, EVP_sha256(), NULL) != 1 ? -ENOMEM : 0;

    for (uint64_t at = 0; rc == 0 && at < bytes; at += BUFFER_BYTES) {
        size_t n = bytes - at < BUFFER_BYTES ? (size_t)(bytes - at) : BUFFER_BYTES;

        rc = read_file(j, at, buffer, n);
        if (rc == 0 && EVP_DigestUpdate(ctx, buffer, n) != 1)
            rc = -EIO;
        progress_bytes(j->options.progress, at, bytes);
    }
    if (rc == 0 && EVP_DigestFinal_ex(ctx, ret_digest, NULL) != 1)
        rc = -EIO;
    EVP_MD_CTX_free(ctx);
    free(buffer);
    return rc;
}

/* etcd's client puts the digest behind the pages, which are a multiple of a block. */
static int check_digest(struct backup_in *j, uint64_t *bytes)
{
    uint8_t expected[BACKUP_DIGEST_BYTES], found[EVP_MAX_MD_SIZE];
    const bool has_one = *bytes % BLOCK_BYTES == BACKUP_DIGEST_BYTES;
    int rc;

    if (has_one)
        *bytes -= BACKUP_DIGEST_BYTES;
    if (j->options.skip_hash)
        return 0;
    if (!has_one)
        return fail(j, -EUCLEAN,
                    "%s has no hash at its end: it is truncated, or it was copied from a member's data directory (then use "
                    "--skip-hash-check)", j->path);
    rc = read_file(j, *bytes, expected, sizeof(expected));
    if (rc == 0)
        rc = digest_file(j, *bytes, found);
    if (rc < 0)
        return fail_file(j, rc);
    return memcmp(expected, found, sizeof(expected)) == 0 ? 0 :
           fail(j, -EUCLEAN, "%s is damaged: the hash does not match (to restore it anyway, use --skip-hash-check)", j->path);
}

static int open_file(struct backup_in *j)
{
    struct bolt_source source = {.read = read_file, .ctx = j};
    struct stat st;
    int rc;

    j->fd = open(j->path, O_RDONLY | O_CLOEXEC);
    if (j->fd < 0 || fstat(j->fd, &st) < 0)
        return fail(j, -errno, "%s: %s", j->path, strerror(errno));
    source.bytes = (uint64_t)st.st_size;
    rc = check_digest(j, &source.bytes);
    if (rc < 0)
        return rc;
    rc = bolt_open(&j->bolt, &source);
    return rc < 0 ? fail_file(j, rc) : 0;
}

/* ---- every row of a bucket ---- */

typedef int (*row_fn)(struct backup_in *j, struct slice key, struct slice value);

static int each_row(struct backup_in *j, const char *bucket, bool is_needed, row_fn emit)
{
    struct bolt_cursor *c;
    struct slice key, value;
    int rc = bolt_bucket(&j->bolt, slice_from_str(bucket), &c);

    if (rc == -ENOENT)
        return !is_needed ? 0 : fail(j, -EUCLEAN, "%s is a bbolt database, but not from etcd: it has no bucket '%s'", j->path,
                                     bucket);
    if (rc < 0)
        return fail_file(j, rc);
    while ((rc = bolt_next(c, &key, &value)) == 1) {
        rc = emit(j, key, value);
        if (rc < 0)
            break;
    }
    bolt_cursor_free(c);
    return rc < 0 && j->text[0] == '\0' ? fail_file(j, rc) : rc;
}

static int decode_row(struct backup_in *j, struct slice key, struct slice value, struct etcdfile_revision *rev, struct kv *kv)
{
    int rc = etcdfile_revision_decode(key, rev);

    if (rc < 0)
        return fail(j, rc, "%s is damaged: invalid revision in the bucket 'key'", j->path);
    rc = etcd_kv_decode(value, kv);
    if (rc == 0 && !rev->is_deletion && kv->key.len > 0 &&
        (kv->mod_revision != rev->main || kv->version < 1 || kv->create_revision < 1 || kv->create_revision > kv->mod_revision))
        rc = -EUCLEAN; /* of a deletion the key is all there is */
    return rc == 0 ? 0 : fail(j, rc, "%s is damaged: invalid key or value at revision %" PRId64 " (%" PRId64 ")", j->path,
                              rev->main, rev->sub);
}

/* ---- looking through it ---- */

static void refuse(struct backup_in *j, const struct etcdfile_revision *rev, struct slice key, const char *why)
{
    if (++j->refused <= NAMED_MAX)
        tell(j, "revision %" PRId64 ", key %.*s%s: %s", rev->main, (int)(key.len < 80 ? key.len : 80), (const char *)key.data,
             key.len > 80 ? "..." : "", why);
}

static int compare_u64(const void *a, const void *b)
{
    const uint64_t x = *(const uint64_t *)a, y = *(const uint64_t *)b;

    return (x > y) - (x < y);
}

/* Every key has one value in a revision here. */
static void end_revision(struct backup_in *j)
{
    const struct etcdfile_revision rev = {.main = j->changes_rev};

    if (j->n_changes > 1)
        qsort(j->changes, j->n_changes, sizeof(j->changes[0]), compare_u64);
    for (size_t i = 1; i < j->n_changes; i++)
        if (j->changes[i] == j->changes[i - 1]) {
            refuse(j, &rev, slice_from_str("(any)"), "changed twice in one revision");
            break;
        }
    j->n_changes = 0;
}

static int note_change(struct backup_in *j, int64_t main, struct slice key)
{
    uint64_t hash = 0xcbf29ce484222325;

    if (main != j->changes_rev)
        end_revision(j);
    j->changes_rev = main;
    if (j->n_changes == CHANGES_MAX)
        return 0;
    if (j->n_changes == j->changes_cap) {
        size_t cap = j->changes_cap == 0 ? 1024 : j->changes_cap * 2;
        uint64_t *changes = realloc(j->changes, cap * sizeof(*changes));

        if (changes == NULL)
            return -ENOMEM;
        j->changes = changes;
        j->changes_cap = cap;
    }
    for (size_t i = 0; i < key.len; i++)
        hash = (hash ^ key.data[i]) * 0x100000001b3;
    j->changes[j->n_changes++] = hash;
    return 0;
}

static int look_at_row(struct backup_in *j, struct slice key, struct slice value)
{
    struct etcdfile_revision rev;
    struct kv kv;
    int rc = decode_row(j, key, value, &rev, &kv);

    if (rc < 0)
        return rc;
    if (++j->rows % PROGRESS_ROWS == 0)
        progress_count(j->options.progress, j->rows, 0);
    j->revision = rev.main;
    if (kv.key.len == 0) /* etcdutl's, after --bump-revision: a revision that belongs to no key */
        return 0;
    if (kv.key.len > KEY_MAX_BYTES)
        refuse(j, &rev, kv.key, "the key is longer than 16384 bytes");
    else if (kv.value.len > STAGE_TAKE_MAX_BYTES)
        refuse(j, &rev, kv.key, "the value is longer than 64 MiB");
    return note_change(j, rev.main, kv.key);
}

static int look_at_meta(struct backup_in *j, struct slice key, struct slice value)
{
    struct etcdfile_revision rev;

    if (!slice_equal(key, slice_from_str("finishedCompactRev")) && !slice_equal(key, slice_from_str("scheduledCompactRev")))
        return 0;
    if (etcdfile_revision_decode(value, &rev) < 0)
        return fail(j, -EUCLEAN, "%s is damaged: invalid compacted revision in the bucket 'meta'", j->path);
    if (rev.main > j->compacted)
        j->compacted = rev.main;
    return 0;
}

static int look_at_lease(struct backup_in *j, struct slice key, struct slice value)
{
    struct etcdfile_lease lease;

    if (etcdfile_lease_decode(value, &lease) < 0 || lease.id == 0 || lease.ttl_s > LEASE_TTL_MAX_S)
        return fail(j, -EUCLEAN, "%s is damaged: invalid lease", j->path);
    j->leases++;
    return 0;
}

static int look_at_alarm(struct backup_in *j, struct slice key, struct slice value)
{
    tell(j, "skipped an alarm of an etcd member");
    return 0;
}

/* The bucket of our own. */
static int look_at_note(struct backup_in *j, struct slice key, struct slice value)
{
    int rc = 0;

    if (key.data[0] == 's')
        rc = notes_state_decode(value, &j->state);
    return rc < 0 ? fail(j, -EUCLEAN, "%s is damaged: the bucket '" NOTES_BUCKET "'", j->path) : 0;
}

static int survey(struct backup_in *j)
{
    int rc = each_row(j, "meta", true, look_at_meta);

    if (rc == 0)
        rc = each_row(j, "key", true, look_at_row);
    if (rc == 0)
        rc = each_row(j, "lease", false, look_at_lease);
    if (rc == 0)
        rc = each_row(j, "alarm", false, look_at_alarm);
    if (rc == 0)
        rc = each_row(j, NOTES_BUCKET, false, look_at_note);
    if (rc < 0)
        return rc;
    end_revision(j);
    if (j->refused > 0)
        return fail(j, -EFBIG, "%s: %" PRIu64 " changes exceed the limits of quorumfs (the first ones are listed). Shorten or "
                               "delete these keys in etcd, compact it, and save a new snapshot", j->path, j->refused);
    return 0;
}

/* ---- into a store ---- */

static int next_note(struct backup_in *j)
{
    int rc = notes_next(&j->notes, &j->note, &j->note_value);

    j->has_note = rc == 1;
    if (rc == 1 && j->note.time_ns > j->time_ns)
        j->time_ns = j->note.time_ns;
    return rc < 0 ? fail(j, rc, "%s is damaged: the bucket '" NOTES_BUCKET "'", j->path) : 0;
}

static int fail_row(struct backup_in *j, int rc, const struct event *e)
{
    if (rc == -EUCLEAN)
        return fail(j, rc, "%s is damaged: revision %" PRId64 " of %.*s contradicts earlier revisions", j->path, e->rev.main,
                    (int)(e->key.len < 80 ? e->key.len : 80), (const char *)e->key.data);
    return rc < 0 ? fail(j, rc, "cannot create the key-value store: %s", strerror(-rc)) : 0;
}

static int compare_revs(struct rev a, struct rev b)
{
    return a.main != b.main ? (a.main > b.main) - (a.main < b.main) : (a.sub > b.sub) - (a.sub < b.sub);
}

/* What etcd does not have and came before rev: changes of directories, renames. A key that it does not have any more has
 * been compacted there since. */
static int take_notes_before(struct backup_in *j, struct rev rev)
{
    int rc = 0;

    while (rc == 0 && j->has_note && compare_revs(j->note.rev, rev) < 0) {
        if (!event_is_public(&j->note) && (j->note.kind != EVENT_RENAME || j->note.rev.main > j->compacted))
            rc = fail_row(j, store_import_row(j->import, &j->note, j->note_value), &j->note);
        if (rc == 0)
            rc = next_note(j);
    }
    return rc;
}

/* A change as etcd has it, with what the notes say of it. */
static int take_row(struct backup_in *j, struct slice key, struct slice value)
{
    struct event e = {.kind = EVENT_PUT};
    struct etcdfile_revision rev;
    struct kv kv;
    int rc = decode_row(j, key, value, &rev, &kv);

    show_row(j);
    if (rc == 0)
        rc = take_notes_before(j, (struct rev){rev.main, rev.sub});
    if (rc < 0 || kv.key.len == 0)
        return rc;
    if (j->has_note && compare_revs(j->note.rev, (struct rev){rev.main, rev.sub}) == 0 &&
        (j->note.kind == EVENT_DELETE) == rev.is_deletion) {
        e = j->note;
        rc = next_note(j);
    } else {
        e.kind = rev.is_deletion ? EVENT_DELETE : EVENT_PUT;
        e.create = (struct rev){kv.create_revision, IMPORT_NO_SUB};
        e.time_ns = j->time_ns;
    }
    e.rev = (struct rev){rev.main, rev.sub};
    e.version = kv.version;
    e.lease = kv.lease;
    e.key = kv.key;
    return rc == 0 ? fail_row(j, store_import_row(j->import, &e, kv.value), &e) : rc;
}

static int take_xattr(struct backup_in *j, struct slice key, struct slice value)
{
    struct slice name;
    uint64_t ino;
    int rc = key.data[0] == 'x' ? notes_xattr_decode(key, &ino, &name) : 1;

    if (rc == 0)
        rc = store_import_xattr(j->import, ino, name, value);
    return rc < 0 ? fail(j, rc, "%s is damaged: invalid extended attribute", j->path) : 0;
}

static int take_link(struct backup_in *j, struct slice key, struct slice value)
{
    struct export_link link;
    int rc = key.data[0] == 'y' ? notes_link_decode(key, value, &link) : 1;

    if (rc == 0)
        rc = store_import_link(j->import, &link);
    return rc < 0 ? fail(j, rc, "%s is damaged: invalid hard link", j->path) : 0;
}

static int take_dir_time(struct backup_in *j, struct slice key, struct slice value)
{
    struct export_dir_time time;
    int rc = key.data[0] == 'z' ? notes_dir_time_decode(key, value, &time) : 1;

    if (rc == 0)
        rc = store_import_dir_time(j->import, &time);
    return rc < 0 ? fail(j, rc, "%s is damaged: invalid time of a directory", j->path) : 0;
}

static void tell_of_user(void *arg, const char *text)
{
    tell(arg, "%s", text);
}

static int take_users(struct backup_in *j)
{
    int rc = users_from_etcd(&j->bolt, j->import, &(struct users_report){tell_of_user, j});

    if (rc == -EINVAL)
        return fail(j, rc, "%s: a user or role cannot be restored; change it in etcd and save a new backup", j->path);
    return rc < 0 ? fail_file(j, rc) : 0;
}

/* Before all rows, which follow its rules. */
static int take_version(struct backup_in *j)
{
    const struct command cmd = {.kind = COMMAND_CLUSTER_VERSION, .cluster_version = {j->state.version}};
    int rc;

    if (j->state.version > APPLY_VERSION)
        return fail(j, -EPROTONOSUPPORT,
                    "%s was saved by a cluster of version %u.%u, which is newer than this version of quorumfs", j->path,
                    j->state.version >> 16, j->state.version & 0xffff);
    rc = j->state.version != 0 ? store_import_command(j->import, &cmd) : 0;

    return rc < 0 ? fail(j, rc, "cannot set the cluster version: %s", strerror(-rc)) : 0;
}

static int take_quota(struct backup_in *j)
{
    const struct command cmd = {.kind = COMMAND_QUOTA_SET, .quota = {j->state.quota_bytes}};
    int rc = j->state.quota_bytes != 0 ? store_import_command(j->import, &cmd) : 0;

    return rc < 0 ? fail(j, rc, "cannot set the quota: %s", strerror(-rc)) : 0;
}

static int take_lease(struct backup_in *j, struct slice key, struct slice value)
{
    struct lease_checkpoint item;
    struct etcdfile_lease lease;
    struct command cmd = {.kind = COMMAND_LEASE_GRANT};
    int rc = etcdfile_lease_decode(value, &lease);

    cmd.lease = (struct lease_op){.id = lease.id, .ttl_s = lease.ttl_s};
    if (rc == 0)
        rc = store_import_command(j->import, &cmd);
    if (rc == 0 && lease.remaining_s > 0) {
        item = (struct lease_checkpoint){lease.id, lease.remaining_s};
        cmd = (struct command){.kind = COMMAND_LEASE_CHECKPOINT, .checkpoint = {&item, 1}};
        rc = store_import_command(j->import, &cmd);
    }
    return rc < 0 ? fail(j, rc, "cannot create lease %016" PRIx64 ": %s", (uint64_t)lease.id, strerror(-rc)) : 0;
}

static int make(struct backup_in *j, const char *dir, struct checkpoint_info *ret_info)
{
    const struct store_import_options options = {.bytes = j->bolt.source.bytes, .compacted = j->compacted,
                                                 .next_inode = j->state.next_inode};
    int rc = store_import_open(dir, &options, &j->import);

    if (rc < 0)
        return fail(j, rc, "%s: %s", dir, strerror(-rc));
    rc = take_version(j);
    if (rc == 0)
        rc = each_row(j, "lease", false, take_lease);
    if (rc == 0)
        rc = notes_open(&j->notes, &j->bolt);
    if (rc == 0)
        rc = next_note(j);
    if (rc == 0)
        rc = each_row(j, "key", true, take_row);
    if (rc == 0)
        rc = take_notes_before(j, (struct rev){INT64_MAX, 0});
    if (rc == 0)
        rc = each_row(j, NOTES_BUCKET, false, take_xattr);
    if (rc == 0)
        rc = each_row(j, NOTES_BUCKET, false, take_link);
    if (rc == 0)
        rc = each_row(j, NOTES_BUCKET, false, take_dir_time);
    if (rc == 0)
        rc = take_users(j);
    if (rc == 0)
        rc = take_quota(j);
    notes_close(&j->notes);
    if (rc < 0)
        return rc;
    rc = store_import_finish(j->import, j->revision, ret_info);
    return rc < 0 ? fail(j, rc, "cannot create the key-value store: %s", strerror(-rc)) : 0;
}

static void use_text(struct backup_in *j, char *text, size_t size)
{
    text[0] = '\0';
    j->text = text;
    j->text_size = size;
}

int backup_in_open(const struct backup_in_options *options, const char *path, struct backup_in **ret_in, char *ret_text,
                   size_t text_size)
{
    struct backup_in *j = calloc(1, sizeof(*j));
    int rc = 0;

    if (j == NULL)
        return -ENOMEM;
    j->options = *options;
    j->fd = -1;
    use_text(j, ret_text, text_size);
    if ((size_t)snprintf(j->path, sizeof(j->path), "%s", path) >= sizeof(j->path))
        rc = fail(j, -ENAMETOOLONG, "the path is too long");
    begin_progress(j, "checking the hash");
    if (rc == 0)
        rc = open_file(j);
    progress_end(j->options.progress);
    begin_progress(j, "checking the changes");
    if (rc == 0)
        rc = survey(j);
    progress_end(j->options.progress);
    if (rc < 0)
        backup_in_close(j);
    else
        *ret_in = j;
    return rc;
}

void backup_in_info(const struct backup_in *j, struct backup_in_info *ret_info)
{
    *ret_info = (struct backup_in_info){.revision = j->revision > j->compacted ? j->revision : j->compacted,
                                        .compacted = j->compacted,
                                        .changes = j->rows,
                                        .leases = j->leases,
                                        .bytes = j->bolt.source.bytes};
}

int backup_in_make(struct backup_in *j, const char *dir, struct checkpoint_info *ret_info, char *ret_text, size_t text_size)
{
    int rc;

    use_text(j, ret_text, text_size);
    begin_progress(j, "importing the changes");
    rc = make(j, dir, ret_info);
    progress_end(j->options.progress);
    store_import_close(j->import);
    j->import = NULL;
    return rc;
}

void backup_in_close(struct backup_in *j)
{
    if (j == NULL)
        return;
    if (j->fd >= 0)
        close(j->fd);
    free(j->changes);
    free(j);
}
