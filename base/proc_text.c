#include "base/proc_text.h"

#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

size_t proc_text(pid_t thread, const char *file, char *text, size_t size)
{
    char path[64];
    ssize_t n = 0;
    int fd;

    snprintf(path, sizeof(path), "/proc/%d/%s", (int)thread, file);
    fd = thread > 0 ? open(path, O_RDONLY | O_CLOEXEC) : -1;
    if (fd >= 0) {
        n = read(fd, text, size - 1);
        close(fd);
    }
    n = n > 0 ? n : 0;
    text[n] = 0;
    return (size_t)n;
}

const char *proc_text_after(const char *text, const char *label)
{
    const char *at = strstr(text, label);

    return at != NULL ? at + strlen(label) : "";
}
