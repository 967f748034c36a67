/* ctl_name.h - names that others chose, as a terminal may show them.
 *
 * Process: quorumctl.
 * Thread:  one.
 * Errors:  none; without memory the output's buffer says so.
 * Memory:  appends to the output.
 * Units:   bytes. */
#ifndef TOOLS_CTL_NAME_H
#define TOOLS_CTL_NAME_H

#include "tools/ctl.h"

/* As it is if it is one plain word, else in quotes, with escapes. */
void ctl_out_name(struct ctl_out *o, struct slice name);
/* A string of JSON; what is no UTF-8 stands as if each byte were a character. */
void ctl_out_json_string(struct ctl_out *o, struct slice text);

#endif
