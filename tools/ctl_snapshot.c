/* snapshot save, status, restore. */
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "backup/backup.h"
#include "store/checkpoint.h"
#include "tools/ctl_data.h"

/* ---- save ---- */

struct answer {
    struct ctl *ctl;
    bool done;
    uint16_t status;
    char path[PATH_MAX];
};

static void on_done(void *arg, const struct socket_maintain_done *m)
{
    struct answer *a = arg;

    a->done = true;
    a->status = m->status;
    snprintf(a->path, sizeof(a->path), "%.*s", (int)m->path.len, (const char *)m->path.data);
}

static bool is_done(void *ctx)
{
    struct answer *a = ctx;

    return a->done || a->ctl->refused;
}

int ctl_data_ask(struct ctl_data *d, uint8_t op, char *ret_path, size_t size)
{
    struct socket_maintain m = {.op = op, .arg = op == SOCKET_MAINTAIN_CHECKPOINT ? APPLY_VERSION : 0};
    struct answer a = {.ctl = &d->ctl};

    if (ctl_open(&d->opts, &d->ctl) < 0)
        return -1;
    if (client_maintain(d->ctl.client, &m, ctl_deadline(&d->ctl), on_done, &a) < 0)
        return ctl_fail("out of memory");
    if (client_wait(d->ctl.client, is_done, &a, ctl_deadline(&d->ctl) + 1000) < 0)
        return ctl_fail_status(STATUS_TIMEOUT);
    if (d->ctl.refused)
        return -1;
    if (a.status != STATUS_OK)
        return ctl_fail_status(a.status);
    snprintf(ret_path, size, "%s", a.path);
    return 0;
}

static int write_all(int fd, const char *data, size_t len)
{
    while (len > 0) {
        ssize_t n = write(fd, data, len);

        if (n < 0 && errno != EINTR)
            return -errno;
        data += n > 0 ? n : 0;
        len -= n > 0 ? (size_t)n : 0;
    }
    return 0;
}

/* The checkpoint at path as a backup of etcd. */
static int convert(const char *path, int to)
{
    struct backup_out *out = NULL;
    char *buffer = malloc(1 << 20);
    struct progress progress;
    uint64_t total = 0, done = 0;
    size_t len = 0;
    int rc = buffer == NULL ? -ENOMEM : backup_out_open(path, &out);

    progress_begin(&progress, "saving");
    while (rc == 0)
        rc = backup_out_count(out, &total);
    do {
        if (rc >= 0)
            rc = backup_out_read(out, buffer, 1 << 20, &len);
        if (rc == 0)
            rc = write_all(to, buffer, len);
        done += len;
        progress_bytes(&progress, done, total);
    } while (rc == 0 && len == 1 << 20);
    progress_end(&progress);
    backup_out_close(out);
    free(buffer);
    if (rc == 0 && fsync(to) < 0)
        rc = -errno;
    return rc;
}

static int copy_bytes(int from, int to)
{
    char *buffer = malloc(1 << 20);
    struct progress progress;
    struct stat st;
    uint64_t done = 0;
    int rc = buffer == NULL ? -ENOMEM : fstat(from, &st) < 0 ? -errno : 0;

    progress_begin(&progress, "saving");
    while (rc == 0) {
        ssize_t n = read(from, buffer, 1 << 20);

        if (n < 0 && errno == EINTR)
            continue;
        if (n <= 0) {
            rc = n < 0 ? -errno : 0;
            break;
        }
        rc = write_all(to, buffer, (size_t)n);
        done += (uint64_t)n;
        progress_bytes(&progress, done, (uint64_t)st.st_size);
    }
    progress_end(&progress);
    free(buffer);
    if (rc == 0 && fsync(to) < 0)
        rc = -errno;
    return rc;
}

/* Whole or not at all. */
static int copy_file(const char *from, const char *to, bool etcd, struct checkpoint_info *ret_info)
{
    char part[PATH_MAX];
    int in, out, rc;

    if ((size_t)snprintf(part, sizeof(part), "%s.part", to) >= sizeof(part))
        return ctl_fail("%s: the path is too long", to);
    in = open(from, O_RDONLY | O_CLOEXEC);
    if (in < 0)
        return ctl_fail("%s: %s", from, strerror(errno));
    out = open(part, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0600);
    if (out < 0) {
        rc = ctl_fail("%s: %s", part, strerror(errno));
        close(in);
        return rc;
    }
    rc = etcd ? convert(from, out) : copy_bytes(in, out);
    close(in);
    if (close(out) < 0 && rc == 0)
        rc = -errno;
    if (rc == 0 && !etcd)
        rc = checkpoint_verify_rows(part, ret_info);
    if (rc == 0 && rename(part, to) < 0)
        rc = -errno;
    if (rc < 0) {
        unlink(part);
        return ctl_fail("%s: %s", to, strerror(-rc));
    }
    snprintf(ret_info->path, sizeof(ret_info->path), "%s", to);
    return 0;
}

static int status_etcd(struct ctl_data *d, const char *path)
{
    struct progress progress;
    const struct backup_in_options options = {.progress = &progress};
    struct backup_in_info info;
    struct backup_in *in;
    char text[1024];

    if (backup_in_open(&options, path, &in, text, sizeof(text)) < 0)
        return ctl_fail("%s", text);
    backup_in_info(in, &info);
    backup_in_close(in);
    if (d->opts.json) {
        ctl_out_text(&d->ctl.out, "{\"file\":");
        ctl_out_quoted(&d->ctl.out, slice_from_str(path));
    }
    ctl_out_text(&d->ctl.out, d->opts.json ?
                 ",\"format\":\"etcd\",\"revision\":%lld,\"compacted\":%lld,\"changes\":%llu,\"leases\":%llu,\"bytes\":%llu}\n" :
                 "a backup in etcd's format: revision %lld, compacted %lld, %llu changes, %llu leases, %llu bytes\n",
                 (long long)info.revision, (long long)info.compacted, (unsigned long long)info.changes,
                 (unsigned long long)info.leases, (unsigned long long)info.bytes);
    return ctl_out_flush(&d->ctl.out);
}

static void show(struct ctl_data *d, const struct checkpoint_info *info)
{
    if (d->opts.json)
        ctl_checkpoint_json(&d->ctl.out, info);
    else
        ctl_checkpoint_line(&d->ctl.out, info);
    if (d->opts.json)
        ctl_out_text(&d->ctl.out, "\n");
}

static int save(struct ctl_data *d)
{
    struct checkpoint_info info;
    char path[PATH_MAX];

    if (ctl_data_ask(d, SOCKET_MAINTAIN_CHECKPOINT, path, sizeof(path)) < 0 || copy_file(path, d->words[2], d->etcd, &info) < 0)
        return -1;
    if (d->etcd)
        return status_etcd(d, d->words[2]);
    show(d, &info);
    return ctl_out_flush(&d->ctl.out);
}

/* ---- status ---- */

static int status(struct ctl_data *d)
{
    struct checkpoint_info info;
    int rc;

    if (backup_is_etcd(d->words[2]))
        return status_etcd(d, d->words[2]);
    rc = checkpoint_verify_rows(d->words[2], &info);
    if (rc < 0)
        return ctl_fail("%s: %s", d->words[2], rc == -EUCLEAN ? "damaged, or not a quorumfs backup" :
                        rc == -EPROTONOSUPPORT ? "written by a newer version of quorumfs" : strerror(-rc));
    show(d, &info);
    return ctl_out_flush(&d->ctl.out);
}

/* ---- restore ---- */

/* What makes data directories is quorumfsd; it knows members and clusters. The one beside this program, or that of the PATH. */
static int restore(struct ctl_data *d)
{
    char self[PATH_MAX - 16], beside[PATH_MAX];
    ssize_t n = readlink("/proc/self/exe", self, sizeof(self) - 1);
    char **argv = calloc(d->n_rest + 4, sizeof(*argv));
    char *slash;

    if (argv == NULL)
        return ctl_fail("out of memory");
    argv[0] = (char *)"quorumfsd";
    argv[1] = (char *)"--restore-snapshot";
    argv[2] = (char *)d->words[2];
    memcpy(argv + 3, d->rest, d->n_rest * sizeof(*argv));
    self[n > 0 ? n : 0] = '\0';
    slash = strrchr(self, '/');
    if (slash != NULL) {
        slash[1] = '\0';
        snprintf(beside, sizeof(beside), "%squorumfsd", self);
        if (access(beside, X_OK) == 0)
            execv(beside, argv);
    }
    execvp("quorumfsd", argv);
    ctl_fail("cannot run quorumfsd: %s", strerror(errno));
    free(argv);
    return -1;
}

int ctl_snapshot(struct ctl_data *d)
{
    const char *what = d->n_words > 1 ? d->words[1] : NULL;

    if (what == NULL || (strcmp(what, "save") != 0 && strcmp(what, "status") != 0 && strcmp(what, "restore") != 0))
        return ctl_fail_verb("snapshot", what);
    if (d->n_words != 3)
        return ctl_fail_usage("snapshot", what);
    return what[0] == 'r' ? restore(d) : strcmp(what, "save") == 0 ? save(d) : status(d);
}
