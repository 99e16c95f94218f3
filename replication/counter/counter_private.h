/* Counter updates: the interface between their coordinator (coordinator.c) and the leader, the
 * replica that applies them (leader.c). */
#ifndef REPLICATION_COUNTER_COUNTER_PRIVATE_H
#define REPLICATION_COUNTER_COUNTER_PRIVATE_H

#include "model/schema/schema.h"
#include "replication/core/core.h"
#include "replication/counter/counter.h"

struct repli_counter_task;

/* The result of a counter update at its leader. */
struct repli_counter_result {
    int rc;
    /* On failure, true if the update may still have been applied; false if it never will be. */
    bool maybe_applied;
    unsigned required, received, alive, failures; /* replica counts, as in repl_outcome */
    /* The leader's uptime in µs if it rejected the request because it has restarted, and otherwise
     * 0. A request that was sent longer ago than this may have been applied before the restart. */
    uint64_t uptime_us;
    struct base_slice text; /* error message */
};

extern const struct repli_counter_result repli_counter_no_memory; /* the result for NOMEM */

/* One counter mutation that is queued or being applied at its leader. */
struct repli_counter_update {
    struct repli_counter_update *next;
    struct base_slice mutation;
    struct base_shared *bytes; /* buffer that holds `mutation`; NULL if the message holds it */
    struct base_uuid table_id;
    struct base_slice pkey;
    bool has_only_increments; /* the mutation has no deletions, so it can be merged with others */
    int consistency;
    bool is_synced; /* model_write.is_synced */
    uint64_t deadline_ns;
    size_t admitted; /* bytes charged to admission control */
    /* The requester: a peer (`in`) or a local client (`task`). `task` becomes NULL if the client is
     * answered first. */
    struct repl_inbound *in;
    struct repli_counter_task *task;
};

/* The leaders that have failed to apply an update, oldest first. */
struct repli_failed_leaders {
    size_t count;
    struct base_uuid host_ids[4];
};

/* This bit of a COUNTER message's level asks for a synced write. */
enum { REPLI_COUNTER_SYNCED = 0x80 };

/* Validates `mutation`, decodes it into *m, checks that the consistency level can be met, and sets
 * *leader to the member index of its leader.
 *
 * The candidates are the live read replicas that count towards the level. This node is preferred,
 * then the nearest. A host in `failed` (may be NULL) is chosen only if there is no other. Returns
 * OK, or INVALID, NOTFOUND, UNAVAILABLE or NOMEM with `outcome` filled in. */
BASE_MUST int repli_counter_find_leader(struct repl *repl, struct base_slice mutation,
                                        int consistency, const struct repli_failed_leaders *failed,
                                        struct model_mutation *m, int *leader,
                                        struct repl_outcome *outcome);

/* Applies a counter update with this node as its leader. Takes ownership of `update` (from malloc)
 * and its contents, even on failure. The result is reported by a reply to the peer or through
 * repli_counter_end_task(), possibly before this function returns. */
void repli_counter_lead(struct repl *repl, struct repli_counter_update *update);
/* Reports the result of one mutation to its coordinator, which retries it if that is safe and
 * useful, and otherwise continues or completes the request. */
void repli_counter_end_task(struct repl *repl, struct repli_counter_task *task,
                            const struct repli_counter_result *result);

#endif
