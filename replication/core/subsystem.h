/* Lifecycle and event hooks of a replication subsystem. Each subsystem is an entry of the table in
 * replication/replication.c, so a new one needs a directory and a line in that table.
 *
 * Any hook may be NULL. All hooks run on the event loop's thread, inside an event. A hook that
 * applies only to members or only to coordinator-only nodes must check that itself. */
#ifndef REPLICATION_CORE_SUBSYSTEM_H
#define REPLICATION_CORE_SUBSYSTEM_H

#include "base/bytes.h"

struct base_degraded;
struct repl;
struct repl_inbound;

struct repli_subsystem {
    /* Called in table order, while `repl->initial` is set. */
    int (*open)(struct repl *repl, struct base_err *err);
    void (*start)(struct repl *repl);
    /* `drain` completes the work in progress; no more client requests arrive after it. `is_idle`
     * returns false while background work is running. */
    void (*drain)(struct repl *repl);
    bool (*is_idle)(const struct repl *repl);
    /* Called in reverse table order, even if the subsystem was not opened. */
    void (*close)(struct repl *repl);
    /* Handles a peer's request for one of this subsystem's verbs. It has not expired. */
    void (*handle)(struct repl *repl, struct repl_inbound *in);
    /* Called after new ring and schema snapshots have taken effect. */
    void (*on_epoch)(struct repl *repl);
    /* Reports that the node `host_id` is at `epoch`, which need not be later than the local
     * epoch. */
    void (*peer_epoch)(struct repl *repl, struct base_uuid host_id, uint64_t epoch);
    /* Report that a peer has come back up, and that a message could not be delivered to a peer. */
    void (*on_alive)(struct repl *repl, struct base_uuid host_id);
    void (*on_undelivered)(struct repl *repl, struct base_uuid host_id);
    /* Called when the store's fences (key ranges in which it may have lost data, see fences.h) have
     * changed. Also called before `start` if there are any. */
    void (*on_fences)(struct repl *repl);
    /* Called before a request is admitted. */
    void (*on_request)(struct repl *repl);
    /* Adds the subsystem's degraded states (base/health/degraded.h). Called once a second, on
     * members only. */
    void (*report_degraded)(const struct repl *repl, struct base_degraded *report);
    /* Called after too few replicas responded at `since_ns`. Returns true while the subsystem is
     * checking whether its view of the members was outdated. The caller then polls again later. */
    bool (*await_liveness)(struct repl *repl, uint64_t since_ns);
};

/* Iterates over the subsystems that implement the hook `function`. */
#define REPLI_EACH_SUBSYSTEM(repl, subsystem, function)                                            \
    for (const struct repli_subsystem *const *at_ = (repl)->subsystems, *subsystem;                \
         (subsystem = *at_); at_++)                                                                \
        if (subsystem->function)

#endif
