/* config_impl.h - what the files of the command line's reader share.
 *
 * Process: supervisor, node.  Thread: one.  Errors: -EINVAL with a text in the parse.  Memory: values live in the
 * config's words.  Units: milliseconds. */
#ifndef DAEMON_CONFIG_IMPL_H
#define DAEMON_CONFIG_IMPL_H

#include "daemon/config.h"

enum flag { /* in the order of --help */
    FLAG_NAME,
    FLAG_DATA_DIR,
    FLAG_WAL_DIR,
    FLAG_LISTEN_CLIENT,
    FLAG_ADVERTISE_CLIENT,
    FLAG_LISTEN_PEER,
    FLAG_ADVERTISE_PEER,
    FLAG_CLUSTER,
    FLAG_STATE,
    FLAG_TOKEN,
    FLAG_HEARTBEAT,
    FLAG_ELECTION,
    FLAG_MAX_LEARNERS,
    FLAG_STRICT,
    FLAG_FORCE_NEW,
    FLAG_COMPACTION_MODE,
    FLAG_COMPACTION_RETENTION,
    FLAG_QUOTA,
    FLAG_SNAPSHOT_BYTES,
    FLAG_SNAPSHOT_COUNT,
    FLAG_CATCHUP,
    FLAG_SNAPSHOT_RATE,
    FLAG_DEFRAGMENT,
    FLAG_VALUES_ONCE,
    FLAG_READER_TIMEOUT,
    FLAG_CLIENT_CERT,
    FLAG_CLIENT_KEY,
    FLAG_CLIENT_CA,
    FLAG_CLIENT_AUTH,
    FLAG_CLIENT_HOSTNAME,
    FLAG_CLIENT_CN,
    FLAG_CLIENT_CRL,
    FLAG_CLIENT_AUTO,
    FLAG_PEER_CERT,
    FLAG_PEER_KEY,
    FLAG_PEER_CLIENT_CERT,
    FLAG_PEER_CLIENT_KEY,
    FLAG_PEER_CA,
    FLAG_PEER_AUTH,
    FLAG_PEER_HOSTNAME,
    FLAG_PEER_CN,
    FLAG_PEER_ANY_NAME,
    FLAG_PEER_CRL,
    FLAG_PEER_AUTO,
    FLAG_CERT_YEARS,
    FLAG_CIPHERS,
    FLAG_TLS_MIN,
    FLAG_TLS_MAX,
    FLAG_MAX_REQUEST,
    FLAG_MAX_TXN_OPS,
    FLAG_MAX_FILE,
    FLAG_REUSE_PORT,
    FLAG_COMPACTION_ROWS,
    FLAG_COMPACTION_SLEEP,
    FLAG_WARN_APPLY,
    FLAG_GATES,
    FLAG_LOG_LEVEL,
    FLAG_LOG_FORMAT,
    FLAG_LOG_OUTPUTS,
    FLAG_CONFIG_FILE,
    FLAG_MOUNT,
    FLAG_NO_SIDECAR,
    FLAG_NO_SANDBOX,
    FLAG_RESTORE,
    FLAG_SKIP_HASH,
    FLAG_BUMP_REVISION,
    FLAG_MARK_COMPACTED,
    FLAG_VERSION,
    FLAG_HELP,
    FLAGS,
};

/* Which flags there are, what each takes, and who acts on it: the table of config_table.c. The flags above have a row of
 * their own number; those that no code here reads stand behind them and have none. */
enum flag_kind {
    KIND_TEXT,     /* checked by who reads it */
    KIND_SWITCH,   /* true or false; true without a value on the command line */
    KIND_CHOICE,   /* one of those in the row's `what`, with | between them */
    KIND_URLS,
    KIND_NUMBER,   /* from least to most */
    KIND_DURATION, /* of milliseconds from least to most; a bare number in a file is nanoseconds, as etcd has it */
};

enum flag_fate {
    FATE_NODE,    /* read here */
    FATE_ACTION,  /* likewise; says what to do instead of running: counts beside a configuration file */
    FATE_SIDECAR, /* handed to quorumfs-grpc as it is */
    FATE_BOTH,    /* read here, and handed on */
    FATE_IDLE,    /* taken, and answered by one line: what it asks for is so anyway, or has no counterpart */
    FATE_LESS,    /* likewise, by a warning: something that was asked for is not there */
    FATE_REFUSED, /* to go on would be a lie; but for the value `initial`, which asks for nothing */
};

enum flag_group { GROUP_MEMBER, GROUP_CLUSTER, GROUP_STORE, GROUP_TLS, GROUP_CLIENTS, GROUP_LOG, GROUP_OURS, GROUPS };

struct flag_row {
    const char *name;
    const char *initial; /* the default; NULL: follows from others or none */
    const char *what;    /* the value's name in --help; NULL: a switch */
    const char *help;    /* of one without effect or refused: why */
    enum flag_group group;
    enum flag_kind kind;
    enum flag_fate fate;
    uint64_t least, most; /* most 0: no limit */
};

#define FLAG_ROWS_MAX 256

enum flag_source { SOURCE_NONE, SOURCE_WORD, SOURCE_ENVIRONMENT, SOURCE_FILE };

struct flag_origin {
    enum flag_source source;
    int line;      /* of the file */
    bool is_etcds; /* ETCD_..., not QUORUMFS_... */
};

struct parse {
    struct config c;
    const char *value[FLAG_ROWS_MAX]; /* in c.words; NULL: not given */
    struct flag_origin origin[FLAG_ROWS_MAX];
    const char *mounts[CONFIG_MOUNTS_MAX];
    size_t n_mounts;
    char *text;
    size_t text_size;
};

/* ---- config_table.c ---- */
const struct flag_row *config_row(size_t i); /* NULL behind the last */
/* The row of that name, in any letter case, with _ for - too; -1: none. Etcd's older names lead to today's. */
int config_find(const char *name, size_t len);
/* The name that was probably meant; NULL: none is near. */
const char *config_suggest(const char *name, size_t len);
const char *config_flag_name(enum flag f);
/* Whether the flag keeps somebody out. Such a flag is never ignored: it is obeyed, or the node does not start. */
bool config_restricts(int f);

/* ---- config_flags.c ---- */
/* Says why not; where the flag that the text names came from a file or the environment, that too. -EINVAL. */
int config_refuse(struct parse *p, const char *format, ...) __attribute__((format(printf, 2, 3)));
/* One line for the operator, when the program starts. */
int config_note(struct parse *p, enum log_level level, const char *format, ...) __attribute__((format(printf, 3, 4)));
const char *config_value(const struct parse *p, enum flag f); /* given, or the default, which may be NULL */
bool config_is_set(const struct parse *p, enum flag f);       /* a switch */
int config_set(struct parse *p, int f, const char *value, size_t len, struct flag_origin origin);
int config_read_words(struct parse *p, int argc, char *const *argv);
/* The environment, for what the command line leaves open; or a configuration file instead of both, if they name one. */
int config_read_sources(struct parse *p);
/* Of a number, or a duration in milliseconds, behind config_settle(). */
uint64_t config_number(const struct parse *p, enum flag f);
/* Kinds and fates of what was given; what has no effect is forgotten, and the words that are left are those that count. */
int config_settle(struct parse *p);

/* ---- config_file.c ---- */
int config_read_file(struct parse *p, const char *path);

/* ---- config.c ---- */
int config_absolute(struct parse *p, const char *path, char **ret_path);

/* ---- config_gates.c ---- */
int config_take_gates(struct parse *p); /* --feature-gates */

/* ---- config_upkeep.c ---- */
int config_take_upkeep(struct parse *p);

/* ---- config_tls.c ---- */
int config_take_tls(struct parse *p); /* after the URLs and the data directory */
void config_tls_fini(struct config_tls *t);

#endif
