#include "tools/ctl_top_screen.h"

#include <poll.h>
#include <signal.h>
#include <stdarg.h>
#include <stdio.h>
#include <sys/ioctl.h>
#include <sys/mman.h>
#include <sys/signalfd.h>
#include <unistd.h>

#include "base/text.h"

#define CHARACTER_BYTES 4

/* ---- taking and giving back ---- */

static int hold_signals(void)
{
    static const int held[] = {SIGINT, SIGTERM, SIGHUP, SIGQUIT, SIGTSTP, SIGWINCH};
    sigset_t set;

    sigemptyset(&set);
    for (size_t i = 0; i < sizeof(held) / sizeof(held[0]); i++)
        sigaddset(&set, held[i]);
    sigprocmask(SIG_BLOCK, &set, NULL);
    return signalfd(-1, &set, SFD_CLOEXEC | SFD_NONBLOCK);
}

/* A second screen without a cursor and without wrapping: a line that wraps moves all others. */
static void enter(struct screen *s)
{
    struct termios raw = s->usual;

    raw.c_lflag &= ~(tcflag_t)(ICANON | ECHO);
    tcsetattr(STDIN_FILENO, TCSANOW, &raw);
    ctl_out_text(s->out, "\033[?1049h\033[?25l\033[?7l\033[2J");
    ctl_out_flush_raw(s->out);
}

static void leave(struct screen *s)
{
    tcsetattr(STDIN_FILENO, TCSANOW, &s->usual);
    ctl_out_text(s->out, "\033[?7h\033[?25h\033[?1049l");
    ctl_out_flush_raw(s->out);
}

static void keep_errors(struct screen *s)
{
    int kept = memfd_create("errors", MFD_CLOEXEC);

    s->errors = kept >= 0 ? dup(STDERR_FILENO) : -1;
    if (s->errors >= 0)
        dup2(kept, STDERR_FILENO);
    if (kept >= 0)
        close(kept);
}

static void forget_errors(const struct screen *s)
{
    if (s->errors >= 0 && lseek(STDERR_FILENO, 0, SEEK_SET) == 0 && ftruncate(STDERR_FILENO, 0) < 0)
        return; /* they are read once, and a few more do no harm */
}

static void return_errors(struct screen *s, bool failed)
{
    char text[1024];
    ssize_t n;

    if (s->errors < 0)
        return;
    n = failed ? pread(STDERR_FILENO, text, sizeof(text), 0) : 0;
    dup2(s->errors, STDERR_FILENO);
    close(s->errors);
    if (n > 0)
        fwrite(text, 1, (size_t)n, stderr);
}

int screen_open(struct screen *s, struct ctl_out *out)
{
    *s = (struct screen){.out = out, .signals = -1, .errors = -1};
    if (!isatty(STDOUT_FILENO) || tcgetattr(STDIN_FILENO, &s->usual) < 0)
        return ctl_fail("top requires a terminal; for scripts, use 'quorumctl status -o json'");
    bytes_init(&s->text);
    s->signals = hold_signals();
    keep_errors(s);
    enter(s);
    return 0;
}

void screen_close(struct screen *s, bool failed)
{
    leave(s);
    return_errors(s, failed);
    if (s->signals >= 0)
        close(s->signals);
    bytes_fini(&s->text);
}

/* ---- a picture ---- */

void screen_begin(struct screen *s)
{
    struct winsize size = {0};

    if (ioctl(STDOUT_FILENO, TIOCGWINSZ, &size) < 0 || size.ws_col == 0 || size.ws_row == 0)
        size = (struct winsize){.ws_col = 80, .ws_row = 24};
    s->columns = size.ws_col < SCREEN_COLUMNS_MAX ? size.ws_col : SCREEN_COLUMNS_MAX;
    s->rows = size.ws_row;
    s->line = 0;
    bytes_reset(&s->text);
    bytes_append(&s->text, slice_from_str("\033[H"));
    forget_errors(s);
}

int screen_rows_left(const struct screen *s)
{
    return s->rows - 1 > s->line ? s->rows - 1 - s->line : 0;
}

static void put(struct screen *s, const char *text)
{
    const uint8_t *p = (const uint8_t *)text;
    size_t left = strlen(text);

    bytes_append(&s->text, slice_from_str("\033[K"));
    for (int column = 0; left > 0 && column < s->columns; column++) {
        size_t n = text_shown_length(p, left);

        bytes_append(&s->text, n != 0 ? slice_make(p, n) : slice_from_str("?"));
        n = n != 0 ? n : 1;
        p += n;
        left -= n;
    }
}

void screen_line(struct screen *s, const char *format, ...)
{
    char text[SCREEN_COLUMNS_MAX * CHARACTER_BYTES + 1];
    va_list ap;

    if (screen_rows_left(s) == 0)
        return;
    va_start(ap, format);
    vsnprintf(text, sizeof(text), format, ap);
    va_end(ap);
    put(s, text);
    bytes_append(&s->text, slice_from_str("\r\n"));
    s->line++;
}

int screen_show(struct screen *s, const char *bottom)
{
    while (screen_rows_left(s) > 0)
        screen_line(s, "%s", "");
    put(s, bottom);
    bytes_append(&s->out->buf, bytes_slice(&s->text));
    return ctl_out_flush_raw(s->out);
}

/* ---- keys ---- */

static int take_signal(struct screen *s)
{
    struct signalfd_siginfo info;

    if (read(s->signals, &info, sizeof(info)) != sizeof(info))
        return SCREEN_END;
    if (info.ssi_signo == SIGTSTP) { /* until the shell lets us go on */
        leave(s);
        raise(SIGSTOP);
        enter(s);
    }
    return info.ssi_signo == SIGTSTP || info.ssi_signo == SIGWINCH ? SCREEN_RESIZED : SCREEN_END;
}

int screen_wait(struct screen *s, struct client *client, uint64_t until_ms)
{
    for (;;) {
        struct pollfd p[3] = {{STDIN_FILENO, POLLIN, 0}, {client_fd(client), POLLIN, 0}, {s->signals, POLLIN, 0}};
        uint64_t now_ms = client_now_ms();
        uint8_t key;

        if (poll(p, 3, now_ms < until_ms ? (int)(until_ms - now_ms) : 0) < 0)
            continue;
        if (p[2].revents != 0)
            return take_signal(s);
        if (p[0].revents != 0)
            return read(STDIN_FILENO, &key, 1) == 1 ? key : SCREEN_END;
        if (p[1].revents != 0)
            client_process(client);
        if (client_now_ms() >= until_ms)
            return SCREEN_DUE;
    }
}
