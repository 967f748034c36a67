/* repair.c - what follows when the key space is found to be damaged. The steps are those of store/damage.h:
 *
 *   REPAIRED -> REBUILD   the node finds damage, and stops; its next process makes the store from a checkpoint and the log
 *   REPAIRED -> FETCH     a majority contradicts the node, whose checkpoints may hold the same wrong results
 *   REPAIRED -> KEPT      the only member has nothing to rebuild from; it serves what is left, and reports the damage
 *   REBUILD  -> FETCH     no checkpoint is whole, or the rebuilt store fails at the same place
 *   FETCH    -> REBUILD   another member's checkpoint has arrived (rescue.c)
 *   REBUILD  -> REPAIRED  the new store has applied all that the old one had, so that no read goes back in time
 *
 * The log, the term and the vote are never touched. To the other members a repair is a restart. */
#include "raft/node_state.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>

#include "store/scrub.h"
#include "store/writer.h"

/* Returns 0 if it is not known. */
static size_t count_members(struct slice membership)
{
    struct core_member members[NODE_MAX_MEMBERS];
    size_t count = 0;

    return core_membership_read(membership, members, NODE_MAX_MEMBERS, &count) == 0 ? count : 0;
}

/* Before the core runs, this asks whatever is left beside the store: the log, a checkpoint's trailer, the command line. */
static bool has_other_members(struct node *n)
{
    struct checkpoint_info info;
    struct slice membership;
    struct log_entry e;
    struct arena arena;
    size_t count = n->config.alone ? 1 : n->started ? core_members(n->core, NULL, 0) : 0;

    arena_init(&arena);
    for (uint64_t i = log_last_index(n->log); count == 0 && i >= log_first_index(n->log); i--) {
        arena_reset(&arena);
        if (log_get(n->log, i, &arena, &e) == 0 && e.type == LOG_ENTRY_MEMBERSHIP)
            count = count_members(e.payload);
    }
    if (count == 0 && checkpoint_latest(n->store_dir, &info) == 0 && checkpoint_membership(info.path, &arena, &membership) == 0)
        count = count_members(membership);
    arena_fini(&arena);
    return count != 0 ? count > 1 : n->config.joined || n->config.n_members > 1;
}

static bool can_rebuild(const struct node *n)
{
    const uint64_t first = log_first_index(n->log);

    return first == 1 || checkpoint_is_enough(n->store_dir, first - 1, true);
}

/* A failure costs the report and the order of the steps; the mark of the store still makes the next start rebuild it. */
static int write_record(struct node *n)
{
    int rc = damage_write(n->store_dir, &n->repair.record);

    if (rc < 0 && n->config.logger != NULL)
        log_warn(n->config.logger, "cannot write %s/DAMAGE: %s", n->store_dir, strerror(-rc));
    return rc;
}

/* ---- a finding ---- */

/* Sums that are wrong again in the first pass after a rebuild, although every row is whole, point to a fault of the program.
 * It would be the same on every member, and must not keep them all restarting. */
static bool is_false_alarm(const struct node *n, const struct damage *found)
{
    return found->kind == DAMAGE_SUMS && n->repair.rebuilt && (n->scrubbing.passes == 0 || n->repair.miscounts) &&
           strcmp(found->text, n->repair.record.last.text) == 0;
}

static void keep_damage(struct node *n, const struct damage *found)
{
    struct damage_record *r = &n->repair.record;

    n->scrubbing.hurried = false;
    if (r->step != DAMAGE_KEPT)
        damage_count(n->store_dir, found, r);
    r->step = DAMAGE_KEPT;
    write_record(n);
    if (n->config.logger != NULL)
        log_error(n->config.logger,
                  "the key-value store is damaged: %s. There is no whole checkpoint and no other member to repair it from, so "
                  "answers may be wrong and no checkpoint is written. Restore a backup, and check the disk", found->text);
}

/* Returns -EBADE, with the reason in text, if the node is to stop so that its next start repairs the store. */
static int decide(struct node *n, const struct damage *found, bool must_stop, char *text, size_t text_size)
{
    struct damage_record *r = &n->repair.record;
    const bool same_place = must_stop && n->repair.rebuilt && (!n->started || strcmp(found->text, r->last.text) == 0);
    bool has_others;

    if (is_false_alarm(n, found)) {
        if (n->config.logger != NULL)
            log_warn(n->config.logger, "%s, also after a rebuild: all rows are whole, so they are counted again", found->text);
        n->repair.miscounts = n->scrubbing.recount = true;
        scrubbing_hurry(n);
        return 0;
    }
    has_others = has_other_members(n);
    if (!has_others && (same_place || !can_rebuild(n))) {
        keep_damage(n, found);
        snprintf(text, text_size, "%s", must_stop ? found->text : "");
        return must_stop ? -EUCLEAN : 0;
    }
    if (r->step == DAMAGE_REPAIRED || n->applied_index > r->least_index)
        r->least_index = n->applied_index;
    damage_count(n->store_dir, found, r);
    r->step = has_others && (found->kind == DAMAGE_RESULTS || same_place) ? DAMAGE_FETCH : DAMAGE_REBUILD;
    write_record(n);
    store_distrust(n->store);
    snprintf(text, text_size, "the key-value store is damaged: %s. This member restarts to repair it. Check the disk",
             found->text);
    return -EBADE;
}

static void act(struct node *n, const struct damage *found, bool must_stop)
{
    char text[512];
    int rc = n->failed ? 0 : decide(n, found, must_stop, text, sizeof(text));

    if (rc < 0)
        node_fail(n, rc, "%s", text);
}

void repair_found(struct node *n, const struct damage *found)
{
    act(n, found, false);
}

void repair_unreadable(struct node *n, const char *what)
{
    struct damage found;

    damage_say(&found, DAMAGE_ROWS, "%s", what);
    act(n, &found, true);
}

void repair_not_needed(struct node *n)
{
    if (n->repair.record.step != DAMAGE_KEPT)
        return;
    n->repair.record.step = DAMAGE_REPAIRED;
    write_record(n);
    if (n->config.logger != NULL)
        log_info(n->config.logger, "the key-value store is no longer damaged");
}

/* ---- at a start ---- */

static int read_applied(struct node *n, uint64_t *ret_index, uint64_t *ret_term)
{
    struct store_read *read = NULL;
    struct store_meta meta;
    int rc = store_read_begin(n->store, &read);

    if (rc == 0)
        rc = store_read_meta(read, &meta);
    if (rc == 0) {
        *ret_index = meta.applied_index;
        *ret_term = meta.applied_term;
    }
    store_read_end(read);
    return rc;
}

int repair_at_start(struct node *n, const struct damage *found, bool must_stop, char *text, size_t text_size)
{
    uint64_t index = 0, term = 0;

    if (read_applied(n, &index, &term) == 0 && log_term_at(n->log, index) == term) /* else the log may hold other entries */
        n->applied_index = index;
    return decide(n, found, must_stop, text, text_size);
}

int repair_prepare(struct node *n)
{
    struct damage_record *r = &n->repair.record;

    damage_read(n->store_dir, r);
    if (r->step != DAMAGE_FETCH || !n->config.alone)
        return 0;
    r->step = DAMAGE_REBUILD; /* the operator says that the other members are lost */
    return write_record(n);
}

int repair_without_store(struct node *n, char *text, size_t text_size)
{
    struct damage_record *r = &n->repair.record;
    const uint64_t first = log_first_index(n->log);
    struct damage found;

    if (r->step != DAMAGE_FETCH && !has_other_members(n))
        return -ENODATA;
    if (r->step != DAMAGE_FETCH && r->step != DAMAGE_REBUILD) {
        damage_say(&found, DAMAGE_ROWS, "the store cannot be used, and no checkpoint of this member is whole");
        damage_count(n->store_dir, &found, r);
        r->least_index = 0;
    }
    if (r->least_index < first - 1)
        r->least_index = first - 1;
    r->step = DAMAGE_FETCH;
    if (write_record(n) < 0)
        return -ENODATA;
    snprintf(text, text_size, "repairing the key-value store (%s): asking the other members for a checkpoint", r->last.text);
    return -EREMOTE;
}

/* A checkpoint of another member may be of a term that this member has not seen. A log without any term was lost. */
static int learn_term(struct node *n, uint64_t term)
{
    const uint64_t own = log_hard_state(n->log).term;

    return own != 0 && own < term ? log_set_hard_state(n->log, (struct log_hard_state){.term = term}) : 0;
}

int repair_finish(struct node *n, char *text, size_t text_size)
{
    struct damage_record *r = &n->repair.record;
    const uint64_t last = log_last_index(n->log);
    uint64_t index = 0, term = 0;
    struct damage found;
    int rc;

    if (r->step != DAMAGE_REBUILD && !store_was_damaged(n->store))
        return 0;
    if (r->step != DAMAGE_REBUILD) {
        damage_say(&found, DAMAGE_ROWS, "the store could not be opened");
        damage_count(n->store_dir, &found, r);
        r->least_index = 0;
    }
    n->repair.rebuilt = true;
    rc = read_applied(n, &index, &term);
    if (rc == 0)
        rc = learn_term(n, term);
    if (rc == 0 && index + 1 >= log_first_index(n->log))
        rc = apply_again(n, index, r->least_index < last ? r->least_index : last);
    if (rc == -EUCLEAN) {
        damage_say(&found, DAMAGE_ROWS, "the log cannot be applied to the rebuilt store");
        return repair_at_start(n, &found, true, text, text_size);
    }
    if (rc < 0 && rc != -ENOSPC && rc != -EFBIG) { /* the running node knows how to wait for room */
        snprintf(text, text_size, "cannot repair the key-value store in %s: %s", n->store_dir, strerror(-rc));
        return rc;
    }
    r->step = DAMAGE_REPAIRED;
    write_record(n);
    if (n->config.logger != NULL)
        log_info(n->config.logger, "repaired the key-value store (%s)", r->last.text);
    return 0;
}
