/* proc_text.h - the beginning of a file of /proc about another process.
 *
 * Process: any. Some of these files wait for locks of that process (cmdline, environ, maps, mem, stat, syscall).
 * Thread:  any.
 * Errors:  a file that cannot be read is empty.
 * Memory:  the caller's.
 * Units:   bytes. */
#ifndef BASE_PROC_TEXT_H
#define BASE_PROC_TEXT_H

#include <stddef.h>
#include <sys/types.h>

/* Reads /proc/THREAD/FILE into text and terminates it. Returns its length; size - 1 means that the file may be longer. */
size_t proc_text(pid_t thread, const char *file, char *text, size_t size);
/* What follows the first occurrence of label in text, or "". */
const char *proc_text_after(const char *text, const char *label);

#endif
