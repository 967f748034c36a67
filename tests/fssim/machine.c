#include "tests/fssim/machine.h"

#include <poll.h>
#include <stdlib.h>

#include "fs/check.h"
#include "tests/fssim/kernel.h"

#define SETTLE_MAX_US (60 * SECOND)

struct machine machines[MACHINES];

/* This stands for the start of mount_run(), which needs a real kernel. */
static void wait_for_store(struct mount *m)
{
    while (!m->welcomed) {
        poll(&(struct pollfd){client_fd(m->client), POLLIN, 0}, 1, 100);
        client_process(m->client);
    }
    must(tail_advance(m));
}

static void run_front_end(void *arg)
{
    struct machine *machine = arg;
    struct mount *m = malloc(sizeof(*m));

    require(m != NULL, "out of memory");
    machine->signalled = false;
    machine->inspected = 0;
    machine->mount = m;
    must(mount_open(m, &machine->options));
    wait_for_store(m);
    m->init.default_permissions = m->init.may_map = m->cannot_forget = true;
    m->session = kernel_mount(machine);
    if (!m->opt.no_events)
        helper_start(machine);
    note("machine %d has mounted", machine->number);
    must(mount_serve(m, FD_SIGNALS));
    mount_close(m);
    free(m);
    machine->mount = NULL;
    note("the front end of machine %d has ended", machine->number);
}

static void supervise(void *arg)
{
    struct machine *machine = arg;

    for (;;) {
        machine->front_end = task_start(run_front_end, machine, machine);
        do
            task_sleep(700 * MS);
        while (machine->mount != NULL);
    }
}

void machine_start(int number)
{
    struct machine *machine = &machines[number];

    machine->number = number;
    machine->options = (struct mount_options){
        .mountpoint = "/mnt", .node = "node.sock", .prefix = "/", .umask = 022, .max_file_bytes = FILE_MAX_BYTES,
        .event_rate = 10000, .log_level = LOG_LEVEL_WARN,
    };
    machine->options.timeout_ms = chance(50) ? 10000 : 2000;
    machine->options.lock_ttl_s = chance(70) ? 2 : 10;
    machine->options.commit_at_fsync = chance(40);
    machine->options.no_events = chance(50);
    note("machine %d: timeout=%d,lock_ttl=%d,commit=%s,events=%s", number, (int)(machine->options.timeout_ms / 1000),
         (int)machine->options.lock_ttl_s, machine->options.commit_at_fsync ? "fsync" : "close",
         machine->options.no_events ? "off" : "on");
    machine->node = node_start(machine);
    task_start(supervise, machine, NULL);
}

void machine_terminate(struct machine *machine)
{
    if (machine->session == NULL)
        return;
    note("the front end of machine %d gets SIGTERM", machine->number);
    met(MET_mounts_stopped);
    machine->troubles |= TROUBLE_STOPPED;
    machine->signalled = true;
    task_wake(machine->front_end);
}

void machine_kill(struct machine *machine)
{
    if (machine->session == NULL)
        return;
    note("the front end of machine %d is killed", machine->number);
    met(MET_mounts_killed);
    machine->troubles |= TROUBLE_STOPPED;
    task_kill(machine->front_end);
    kernel_abort(machine->session);
    node_disconnect(machine->node);
    machine->has_socket = false;
    machine->mount = NULL;
}

void machine_check(struct machine *machine)
{
    const struct mount *m = machine->mount;
    const char *broken = mount_check(m);

    if (broken == NULL && m->revision != machine->checked_revision)
        broken = mount_check_names(m);
    machine->checked_revision = m->revision;
    require(broken == NULL, "mount_check() on machine %d: %s", machine->number, broken);
}

/* NULL: nothing. */
static const char *leftover(const struct mount *m)
{
    if (!list_empty(&m->parked))
        return "a request";
    if (m->n_handles != 0 || m->content_bytes != 0)
        return "a handle";
    if (m->buffers.used_bytes != 0)
        return "a write buffer";
    if (m->locks.n_marks != 0)
        return "a lock";
    if (m->announce.count != 0 || m->announce.n_steps != 0)
        return "a change that is not announced";
    return NULL;
}

void machine_check_idle(const struct machine *machine)
{
    const uint64_t until_us = now_us() + SETTLE_MAX_US;

    while (machine->session == NULL || leftover(machine->mount) != NULL) {
        require(now_us() < until_us, "the idle mount of machine %d still has %s", machine->number,
                machine->session != NULL ? leftover(machine->mount) : "not started");
        task_sleep(300 * MS);
    }
}
