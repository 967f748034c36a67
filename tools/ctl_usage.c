/* What quorumctl's help says: all of it, or what belongs to one command. Errors of usage quote it. */
#include "base/help.h"
#include "tools/ctl.h"

#define COLUMN 29 /* of the descriptions */

static const char head[] = "quorumctl - inspect and change a quorumfs cluster through one of its nodes\n"
                           "\n"
                           "  quorumctl [OPTIONS] COMMAND [ARGUMENTS]\n"
                           "\n";
static const char tail[] =
    "\n"
    "  --socket PATH              socket of the node; default: $QUORUMFS_SOCKET, the only *.quorumfs/node.sock in the current "
    "directory, or /var/lib/quorumfs/node.sock\n"
    "  -o, --output text|json     output format; JSON has keys and values in base64\n"
    "  --hex                      print keys and values with \\x escapes\n"
    "  --timeout SECONDS          default 10, for db and snapshot 600; watch has no timeout\n"
    "  -h, --help  --version\n";

static const struct {
    const char *command; /* NULL: a blank line */
    const char *syntax, *text;
} parts[] = {
    {"status", "status",
     "health of the cluster and, if there is a problem, how to solve it; --all shows all figures"},
    {"top", "top",
     "live view of members, writes, reads, disk, watches, file locks and mounts"},
    {NULL, NULL, NULL},
    {"log", "log PATH",
     "changes to a file or in a directory, with their time and author: --limit N"},
    {"diff", "diff PATH [REV [REV]]",
     "differences between two revisions, since one revision, or made by the last change"},
    {"export", "export PATH DIR",
     "copy files to a local directory: --rev N, --owners copies owners and groups too"},
    {"large", "large [BYTES]",
     "list keys with values above the default limit of clients, or above BYTES, largest first: --limit N --consistency"},
    {"apply", "apply DIR PATH",
     "make the files below PATH match a local directory, in one revision: --dry-run lists the changes, --diff shows their "
     "content, --prune removes files that DIR does not have, --batches uses several revisions for large changes, "
     "--owners copies owners and groups too"},
    {"rollback", "rollback PATH --rev N",
     "restore a file or directory as it was at revision N, in one revision: --dry-run --diff --batches"},
    {"edit", "edit PATH",
     "edit a file with $EDITOR; it is saved only if nobody else has changed it"},
    {"atomically", "atomically PATH -- COMMAND",
     "run COMMAND in a copy of the directory, and save all its changes in one revision: --tries N"},
    {NULL, NULL, NULL},
    {"get", "get KEY [END]",
     "read keys: --prefix --from-key --rev N --limit N --sort-by key|version|create|modify|value --order ascend|descend "
     "--keys-only --print-value-only --count-only --consistency linearizable|local"},
    {"put", "put KEY [VALUE]",
     "write a key; without VALUE, read it from standard input: --prev-kv --lease HEX --ignore-value --ignore-lease"},
    {"del", "del KEY [END]",
     "delete keys: --prefix --from-key --prev-kv"},
    {"txn", "txn",
     "run a transaction from standard input: compares, operations if they succeed, operations if they fail, each part ended "
     "by an empty line; or JSON with -o json"},
    {"watch", "watch KEY [END]",
     "print changes as they happen: --prefix --from-key --rev N --prev-kv"},
    {"fs", "fs ls PATH",
     "list a directory as a mount shows it: --rev N --consistency"},
    {"fs", "fs cat PATH",
     "print a file: --rev N --consistency"},
    {"fs", "fs history PATH",
     "list the revisions of a file: --limit N --consistency"},
    {"compact", "compact REV",
     "discard the history before revision REV"},
    {"alarm", "alarm list",
     "list the alarms that block writes"},
    {"alarm", "alarm disarm",
     "clear them"},
    {"lease", "lease list",
     "list leases"},
    {"lease", "lease keys ID",
     "list the keys of a lease"},
    {"lease", "lease revoke ID",
     "end a lease, and delete its keys"},
    {"lock", "lock list",
     "list file locks, with their holders and waiters"},
    {"member", "member list",
     "list the members: ID, state, name, peer URLs, client URLs, and whether it is a learner"},
    {"member", "member add NAME --peer-urls URL[,URL...] [--learner]",
     "add a member, and print what to start it with; a learner has no vote until it is promoted"},
    {"member", "member promote ID",
     "give a learner a vote. ID is a member's ID or its name"},
    {"member", "member update ID --peer-urls URL[,URL...]",
     "change the URLs at which the others reach a member"},
    {"member", "member remove ID",
     "remove a member, which then stops"},
    {"move-leader", "move-leader ID",
     "transfer leadership to the member with this ID or name"},
    {NULL, NULL, NULL},
    {"auth", "auth enable",
     "from now on, clients of etcd's API need a user; 'user add root' comes first"},
    {"auth", "auth disable",
     "everybody may read and write everything again"},
    {"auth", "auth replace-secret",
     "replace the secret that signs simple tokens; all clients log in again"},
    {"auth", "auth status",
     "whether it is enabled"},
    {"user", "user list",
     "list the users"},
    {"user", "user add NAME",
     "add a user; the password is asked for, or read from standard input; --no-password: for one with a certificate"},
    {"user", "user passwd NAME",
     "change a password"},
    {"user", "user get NAME",
     "show the roles of a user"},
    {"user", "user delete NAME",
     "delete a user"},
    {"user", "user grant-role NAME ROLE",
     "give a role to a user"},
    {"user", "user revoke-role NAME ROLE",
     "take it back"},
    {"role", "role list",
     "list the roles"},
    {"role", "role add NAME",
     "add a role, which may do nothing yet"},
    {"role", "role get NAME",
     "show what a role may do"},
    {"role", "role delete NAME",
     "delete a role"},
    {"role", "role grant-permission NAME read|write|readwrite KEY [END]",
     "let a role use a key, or a range of keys: --prefix --from-key"},
    {"role", "role revoke-permission NAME KEY [END]",
     "take that back, with the same KEY, END and options"},
    {NULL, NULL, NULL},
    {"log", "log dump",
     "dump the change log of the node's store: --from N --limit N"},
    {"db", "db stat",
     "statistics of the node's store; here and below also of --data-dir DIR, or of a checkpoint --file FILE"},
    {"db", "db check",
     "check the store's consistency"},
    {"db", "db dump [keys|log|dirs|gone|leases|members]",
     "dump rows of the store: --values; log: --from N"},
    {"db", "db defragment",
     "return free space in the node's store file to the disk, while the node runs"},
    {"snapshot", "snapshot save FILE",
     "save a backup of the cluster; with --format etcd, etcd can restore it too"},
    {"snapshot", "snapshot status FILE",
     "verify a backup"},
    {"snapshot", "snapshot restore FILE ...",
     "create a new data directory from a backup; followed by flags of quorumfsd"},
    {"version", "version",
     "show the version of quorumctl"},
    {"help", "help [COMMAND]",
     "show this help or that of a command, like COMMAND --help; see also 'man quorumctl'"},
};

#define N_PARTS (sizeof(parts) / sizeof(parts[0]))

void ctl_usage(struct bytes *out, const char *command, size_t width)
{
    char line[512];

    help_fold(out, head, COLUMN, width);
    for (size_t i = 0; i < N_PARTS; i++) {
        if (command != NULL && (parts[i].command == NULL || strcmp(parts[i].command, command) != 0))
            continue;
        if (parts[i].command == NULL) {
            bytes_u8(out, '\n');
            continue;
        }
        if (strlen(parts[i].syntax) < COLUMN - 2)
            snprintf(line, sizeof(line), "  %-*s %s", COLUMN - 3, parts[i].syntax, parts[i].text);
        else
            snprintf(line, sizeof(line), "  %s\n%*s%s", parts[i].syntax, COLUMN, "", parts[i].text);
        help_fold(out, line, COLUMN, width);
    }
    help_fold(out, tail, COLUMN, width);
}

/* What follows if the text begins with these words; else NULL. */
static const char *behind(const char *text, const char *words)
{
    const size_t len = strlen(words);

    return strncmp(text, words, len) == 0 && (text[len] == ' ' || text[len] == '\0') ? text + len + (text[len] == ' ') : NULL;
}

int ctl_fail_verb(const char *command, const char *verb)
{
    char verbs[256] = "", one[32];
    size_t at = 0;

    for (size_t i = 0; i < N_PARTS && at < sizeof(verbs); i++) {
        const char *rest = parts[i].command != NULL ? behind(parts[i].syntax, command) : NULL;

        if (rest == NULL || *rest < 'a' || *rest > 'z')
            continue;
        snprintf(one, sizeof(one), "%.*s", (int)strcspn(rest, " "), rest);
        at += (size_t)snprintf(verbs + at, sizeof(verbs) - at, "%s%s", at != 0 ? ", " : "", one);
    }
    return verb != NULL ? ctl_fail("%s: unknown command '%s' (expected %s)", command, verb, verbs)
                        : ctl_fail("%s needs a command: %s (see 'quorumctl help %s')", command, verbs, command);
}

int ctl_fail_usage(const char *command, const char *verb)
{
    char name[64], usage[512] = "";
    size_t at = 0;

    snprintf(name, sizeof(name), verb != NULL ? "%s %s" : "%s", command, verb);
    for (size_t i = 0; i < N_PARTS && at < sizeof(usage); i++)
        if (parts[i].command != NULL && behind(parts[i].syntax, name) != NULL)
            at += (size_t)snprintf(usage + at, sizeof(usage) - at, "%s%s", at != 0 ? " | " : "", parts[i].syntax);
    if (at == 0)
        return ctl_fail_verb(command, verb);
    return ctl_fail("usage: quorumctl %s (see 'quorumctl help %s')", usage, command);
}
