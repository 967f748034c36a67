/* The faults of a seed. Each seed enables only some kinds, so that each kind also occurs without the troubles of the others, which
 * would excuse too many errors. */
#include "tests/fssim/scene.h"

#define FAULTS_MAX 12

static uint64_t last_until_us; /* the end of the fault that lasts longest */
static uint64_t full_since_us = NEVER, full_until_us;

uint64_t faults_full_since_us(void)
{
    return full_since_us;
}

/* Returns when the fault ends. While the sum of a machine's stalls stays well below timeout=, they excuse no error. */
static uint64_t stall(struct machine *machine, uint64_t duration_us, const char *what)
{
    const uint64_t until_us = now_us() + duration_us;

    note("machine %d: %s for %.3f s", machine->number, what, (double)duration_us / (double)SECOND);
    machine->delayed = true;
    machine->stalled_us += duration_us;
    if (machine->stalled_us > machine->options.timeout_ms * MS / 2)
        machine->troubles |= TROUBLE_UNREACHABLE;
    last_until_us = until_us > last_until_us ? until_us : last_until_us;
    return until_us;
}

static uint64_t stall_duration(void)
{
    return chance(40) ? random_duration(SECOND) : chance(60) ? random_between(SECOND, 3 * SECOND / 2) : random_between(2, 13) * SECOND;
}

static void pause_node(struct machine *machine)
{
    node_pause(machine->node, stall(machine, stall_duration(), "the node stands still"));
}

static void lag_node(struct machine *machine)
{
    node_lag(machine->node, stall(machine, stall_duration(), "the log comes late"));
}

static void pause_front_end(struct machine *machine)
{
    task_freeze(machine->front_end, stall(machine, stall_duration(), "the front end stands still"));
}

static void cut_off(struct machine *machine)
{
    machine->troubles |= TROUBLE_UNREACHABLE;
    node_cut_off(machine->node, stall(machine, stall_duration(), "the node is cut off"));
}

static void disconnect(struct machine *machine)
{
    stall(machine, 100 * MS, "the node's socket is closed");
    node_disconnect(machine->node);
}

static void compact(struct machine *machine)
{
    cluster_compact();
}

/* The compaction takes rows that the mount has not read. */
static void overtake(struct machine *machine)
{
    const uint64_t duration_us = random_between(20 * MS, 900 * MS);

    task_freeze(machine->front_end, stall(machine, duration_us, "the front end stands still"));
    task_sleep(duration_us - 10 * MS);
    cluster_compact();
}

void faults_stop_while_lagging(struct machine *machine)
{
    node_lag(machine->node, stall(machine, random_between(2100 * MS, 2800 * MS), "the log comes late"));
    machine_terminate(machine);
}

static void set_alarm(int action)
{
    cluster_operate(&(struct command){.kind = COMMAND_ALARM, .alarm = {.action = action, .type = ALARM_NOSPACE, .member_id = 1}});
}

static void fill_quota(struct machine *machine)
{
    for (int i = 0; i < MACHINES; i++)
        machines[i].troubles |= TROUBLE_FULL;
    full_until_us = now_us() + random_duration(4 * SECOND);
    if (full_since_us != NEVER)
        return;
    note("the alarm NOSPACE is raised");
    set_alarm(ALARM_ACTIVATE);
    full_since_us = now_us();
}

static void make_room(void)
{
    if (full_since_us == NEVER)
        return;
    note("the alarm NOSPACE is cleared");
    full_since_us = NEVER;
    set_alarm(ALARM_DEACTIVATE);
}

static void revoke_locks(struct machine *machine)
{
    cluster_revoke_leases(machine->number);
}

static void forget_inodes(struct machine *machine)
{
    if (machine->session != NULL)
        dcache_shrink(machine->session, 70);
}

static void set_request_faults(struct machine *machine)
{
    struct node_faults f = {0};

    f.refused = chance(15) ? 8 : 0;
    f.unknown = chance(25) ? 15 : 0;
    f.unanswered = chance(8) ? 6 : 0;
    f.too_large = chance(10) ? 25 : 0;
    machine->delayed = f.refused != 0 || f.unknown != 0;
    machine->troubles |= f.too_large != 0 ? TROUBLE_FULL : 0;
    if (f.unanswered != 0 || (machine->delayed && machine->options.timeout_ms < 10000))
        machine->troubles |= TROUBLE_UNREACHABLE;
    node_set_faults(machine->node, f);
}

void faults_inject(const bool *goes_on)
{
    static void (*const kinds[])(struct machine *) = {pause_node, lag_node, pause_front_end, cut_off, disconnect, compact, overtake,
                                                      fill_quota, revoke_locks, forget_inodes, machine_terminate, machine_kill};
    void (*enabled[COUNT_OF(kinds)])(struct machine *);
    const uint64_t pace_us = chance(50) ? 300 * MS : 3 * SECOND;
    size_t n_enabled = 0;

    for (size_t i = 0; i < COUNT_OF(kinds); i++)
        if (chance(20))
            enabled[n_enabled++] = kinds[i];
    for (int i = 0; i < MACHINES; i++)
        set_request_faults(&machines[i]);
    for (unsigned n = 0; *goes_on; n++) {
        task_sleep(n < FAULTS_MAX ? random_below(pace_us >> random_below(4)) + 1 : SECOND);
        if (now_us() >= full_until_us)
            make_room();
        if (n_enabled != 0 && n < FAULTS_MAX && *goes_on) {
            struct machine *machine = &machines[random_below(MACHINES)];

            enabled[random_below(n_enabled)](machine);
        }
    }
    make_room();
    for (int i = 0; i < MACHINES; i++)
        node_set_faults(machines[i].node, (struct node_faults){0});
    if (last_until_us > now_us())
        task_sleep(last_until_us - now_us());
}
