/* config_yaml.h - a configuration file as a tree, with the meaning that etcd's YAML reader gives to anchors, tags and numbers.
 *
 * Process: supervisor.  Thread: one.  Errors: -EINVAL with a text in the parse, which names the file and the line.
 * Memory: the tree lives until config_yaml_fini().  Units: lines count from 1. */
#ifndef DAEMON_CONFIG_YAML_H
#define DAEMON_CONFIG_YAML_H

#include "base/arena.h"
#include "daemon/config_impl.h"

enum config_node_kind {
    CONFIG_NULL,
    CONFIG_PLAIN,  /* a scalar that can be a number or the merge key */
    CONFIG_STRING, /* a scalar that is quoted or tagged as text */
    CONFIG_LIST,
    CONFIG_MAP,
};

/* An alias is the node of its anchor, so a node can have several parents. There are no cycles. */
struct config_node {
    enum config_node_kind kind;
    size_t line, end_line;
    struct slice text;                /* of a scalar */
    const struct config_node **items; /* of a list; of a map, keys and values in turn */
    size_t n_items;
};

struct config_yaml {
    struct parse *p;
    struct arena arena;
    uint8_t *data;
    size_t len;
    struct config_anchor *anchors; /* the newest first */
    size_t n_anchors;
    const struct config_node *documents; /* a list */
};

/* Call config_yaml_fini() also after an error. */
int config_yaml_read(struct parse *p, const char *path, struct config_yaml *ret_yaml);
void config_yaml_fini(struct config_yaml *y);
/* line 0: the error is of no line. */
int config_yaml_refuse(struct parse *p, size_t line, const char *format, ...) __attribute__((format(printf, 3, 4)));
/* Refuses the file if a character that only looks like a space follows a key's colon, up to that line. 0: there is none. */
int config_yaml_refuse_false_blank(const struct config_yaml *y, size_t last_line);
/* Writes a whole number in any of YAML's notations (0x10, 0o20, 020, 0b10000, 1_6, 1.6e1) in decimal. False: it is none. */
#define CONFIG_NUMBER_BYTES 24
bool config_yaml_number(struct slice text, char out[CONFIG_NUMBER_BYTES]);

#endif
