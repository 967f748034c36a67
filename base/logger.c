#include "base/logger.h"

#include <errno.h>
#include <fcntl.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/uio.h>
#include <time.h>
#include <unistd.h>

#include "base/text.h"

bool logger_level_parse(const char *text, enum log_level *ret_level)
{
    static const struct {
        const char *name;
        enum log_level level;
    } names[] = {{"debug", LOG_LEVEL_DEBUG}, {"info", LOG_LEVEL_INFO},   {"warn", LOG_LEVEL_WARN},
                 {"error", LOG_LEVEL_ERROR}, {"panic", LOG_LEVEL_ERROR}, {"fatal", LOG_LEVEL_ERROR}};

    for (size_t i = 0; i < sizeof(names) / sizeof(names[0]); i++) {
        if (strcmp(text, names[i].name) == 0) {
            *ret_level = names[i].level;
            return true;
        }
    }
    return false;
}

/* ---- where to ---- */

static int open_output(const char *name, size_t len, char *text, size_t size)
{
    static const struct {
        const char *name;
        int fd;
    } known[] = {{"default", STDERR_FILENO},
                 {"stderr", STDERR_FILENO},
                 {"stdout", STDOUT_FILENO},
                 {"systemd/journal", STDERR_FILENO}};
    char path[4096];
    int fd;

    for (size_t i = 0; i < sizeof(known) / sizeof(known[0]); i++)
        if (strlen(known[i].name) == len && memcmp(known[i].name, name, len) == 0)
            return known[i].fd;
    if (len >= sizeof(path))
        return -ENAMETOOLONG;
    memcpy(path, name, len);
    path[len] = '\0';
    fd = open(path, O_WRONLY | O_APPEND | O_CREAT | O_CLOEXEC | O_NOCTTY | O_NONBLOCK, 0640);
    if (fd >= 0)
        return fd;
    fd = -errno;
    snprintf(text, size, "%.900s: %s", path, strerror(errno));
    return fd;
}

int logger_open(struct logger *l, const char *outputs, char *ret_text, size_t text_size)
{
    l->n_outputs = 0;
    while (outputs != NULL && *outputs != '\0') {
        size_t len = strcspn(outputs, ",");
        int fd = l->n_outputs < LOG_OUTPUTS_MAX ? 0 : -E2BIG;

        if (fd < 0)
            snprintf(ret_text, text_size, "at most %d outputs", LOG_OUTPUTS_MAX);
        else if (len > 0)
            fd = open_output(outputs, len, ret_text, text_size);
        if (fd < 0)
            return fd;
        if (len > 0)
            l->outputs[l->n_outputs++] = fd;
        outputs += len + (outputs[len] == ',');
    }
    return 0;
}

static const char variable[] = "QUORUMFS_LOG"; /* "json,2,5": the form, then descriptors */

void logger_bequeath(const struct logger *l)
{
    char text[16 * (LOG_OUTPUTS_MAX + 1)];
    size_t len = (size_t)snprintf(text, sizeof(text), "%s", l->json ? "json" : "text");

    for (unsigned i = 0; i < l->n_outputs; i++) {
        fcntl(l->outputs[i], F_SETFD, 0);
        len += (size_t)snprintf(text + len, sizeof(text) - len, ",%d", l->outputs[i]);
    }
    setenv(variable, text, 1);
}

void logger_inherit(struct logger *l)
{
    const char *at = getenv(variable);

    if (at == NULL)
        return;
    l->json = strncmp(at, "json", 4) == 0;
    l->n_outputs = 0;
    while ((at = strchr(at, ',')) != NULL && l->n_outputs < LOG_OUTPUTS_MAX) {
        char *end;
        long fd = strtol(++at, &end, 10);

        if (end == at || (*end != ',' && *end != '\0') || fd < 1 || fd > 65535 || fcntl((int)fd, F_GETFD) < 0)
            continue;
        if (fd > STDERR_FILENO)
            fcntl((int)fd, F_SETFD, FD_CLOEXEC);
        l->outputs[l->n_outputs++] = (int)fd;
    }
}

/* ---- lines ---- */

/* systemd.exec(5): JOURNAL_STREAM names the device and inode of what it connected to the journal. */
static bool is_journal(int fd)
{
    const char *stream = getenv("JOURNAL_STREAM");
    unsigned long long device, inode;
    struct stat st;

    return stream != NULL && sscanf(stream, "%llu:%llu", &device, &inode) == 2 && fstat(fd, &st) == 0 && st.st_dev == device &&
           st.st_ino == inode;
}

static void write_line(const struct logger *l, enum log_level level, const char *line, size_t len)
{
    static const int standard[] = {STDERR_FILENO};
    static const char *const priorities[] = {"<7>", "<6>", "<4>", "<3>"}; /* sd-daemon(3); the journal takes them off */
    const int *fds = l->n_outputs != 0 ? l->outputs : standard;

    for (unsigned i = 0; i < (l->n_outputs != 0 ? l->n_outputs : 1); i++) {
        const struct iovec parts[] = {{(char *)priorities[level], 3}, {(char *)line, len}};
        const int skip = is_journal(fds[i]) ? 0 : 1;

        if (writev(fds[i], parts + skip, 2 - skip) < 0)
            continue; /* lost there */
    }
}

/* A character of UTF-8 that has n bytes, at most 3. */
static unsigned character_at(const uint8_t *p, size_t n)
{
    if (n == 1)
        return p[0];
    return n == 2 ? (p[0] & 0x1fu) << 6 | (p[1] & 0x3fu) : (p[0] & 0xfu) << 12 | (p[1] & 0x3fu) << 6 | (p[2] & 0x3fu);
}

/* text as the inside of a text of JSON; what has no room is left out. */
static size_t escape(const char *text, char *out, size_t size)
{
    size_t len = 0;

    while (*text != '\0' && len + 7 < size) {
        const uint8_t *p = (const uint8_t *)text;
        const size_t n = utf8_length(p, strnlen(text, 4));

        if (n == 0)
            len += (size_t)snprintf(out + len, size - len, "\\ufffd");
        else if (text_shown_length(p, n) == 0 || *text == '"' || *text == '\\')
            len += (size_t)snprintf(out + len, size - len, "\\u%04x", character_at(p, n));
        else
            memcpy(out + len, text, n), len += n;
        text += n != 0 ? n : 1;
    }
    return len;
}

static const char *const level_names[] = {"debug", "info", "warn", "error"};

static void write_json(const struct logger *l, enum log_level level, const char *seconds, long ns, const char *caller,
                       const char *text)
{
    char line[2 * LOG_LINE_BYTES];
    size_t len = (size_t)snprintf(
        line, sizeof(line), "{\"level\":\"%s\",\"ts\":\"%s.%06ldZ\",\"logger\":\"%.64s\",\"caller\":\"%.100s\",\"msg\":\"",
        level_names[level], seconds, ns / 1000, l->program != NULL ? l->program : "quorumfs", caller);

    len += escape(text, line + len, sizeof(line) - len - 4);
    memcpy(line + len, "\"}\n", 3);
    write_line(l, level, line, len + 3);
}

static void write_text(const struct logger *l, enum log_level level, const char *seconds, long ns, char *text)
{
    char line[LOG_LINE_BYTES];
    size_t len = (size_t)snprintf(line, sizeof(line), "%s.%03ldZ %-5s %.64s: ", seconds, ns / 1000000, level_names[level],
                                  l->program != NULL ? l->program : "quorumfs");

    for (char *p = text; (p = strpbrk(p, "\n\r")) != NULL; p++) /* an outside text cannot forge a second line */
        *p = ' ';
    len += text_escape(slice_from_str(text), line + len, sizeof(line) - 1 - len);
    line[len++] = '\n';
    write_line(l, level, line, len);
}

void logger_line_at(const struct logger *l, enum log_level level, const char *caller, const char *format, ...)
{
    char text[LOG_LINE_BYTES], seconds[32];
    struct timespec now;
    struct tm tm;
    va_list ap;

    if (l == NULL || level < l->level)
        return;
    clock_gettime(CLOCK_REALTIME, &now);
    gmtime_r(&now.tv_sec, &tm);
    strftime(seconds, sizeof(seconds), "%Y-%m-%dT%H:%M:%S", &tm);
    va_start(ap, format);
    vsnprintf(text, sizeof(text), format, ap);
    va_end(ap);
    if (l->json)
        write_json(l, level, seconds, now.tv_nsec, caller, text);
    else
        write_text(l, level, seconds, now.tv_nsec, text);
}
