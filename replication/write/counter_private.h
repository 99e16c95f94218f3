/* Additions to counters, between their coordinator (counter.c) and the replica that carries them
 * out (counter_leader.c). */
#ifndef REPLICATION_WRITE_COUNTER_PRIVATE_H
#define REPLICATION_WRITE_COUNTER_PRIVATE_H

#include "replication/write/write_private.h"

struct repli_counting_part;

/* How an addition ended at its leader. */
struct repli_counted {
    int rc;
    /* not OK: it may have been counted all the same. Else nothing happened, and nothing will */
    bool maybe;
    unsigned required, received, alive, failures; /* replicas, as in an outcome */
    /* not 0: what came before this many µs may have been carried out, by another process */
    uint64_t began_us;
    struct base_slice text;
};

/* One mutation that waits for its leader, or is being carried out there. */
struct repli_addition {
    struct repli_addition *next;
    struct base_slice mutation;
    struct base_shared *bytes; /* what it lies in; NULL: the message */
    struct base_uuid table_id;
    struct base_slice pkey;
    bool only_adds;
    int consistency;
    uint64_t deadline_ns;
    size_t admitted;
    /* who asked: a peer, or a client here, who may have been answered since (NULL) */
    struct repl_inbound *in;
    struct repli_counting_part *part;
};

/* The leaders that have failed to apply an addition, oldest first. */
struct repli_failed_leaders {
    size_t count;
    struct base_uuid host_ids[4];
};

/* Where a partition's additions can be carried out: the living members that are read for it and
 * count at the level, ours first, then the nearest. *leader: its index; one of `failed` (may be
 * NULL) only if there is no other. Checks the mutation, and whether the level can be met. INVALID,
 * NOTFOUND, UNAVAILABLE, NOMEM with the outcome filled. */
BASE_MUST int repli_counter_find(struct repl *repl, struct base_slice mutation, int consistency,
                                 const struct repli_failed_leaders *failed, struct base_mutation *m,
                                 int *leader, struct repl_outcome *outcome);

/* Carry it out here. Takes the addition over (from malloc) and what it holds, also on failure; its
 * end comes by the reply, or by repli_counting_ended, maybe before this returns. */
void repli_counter_lead(struct repl *repl, struct repli_addition *addition);
void repli_counting_ended(struct repl *repl, struct repli_counting_part *part,
                          const struct repli_counted *how);

BASE_MUST int repli_counters_open(struct repli_counters **out);
void repli_counters_close(struct repl *repl, struct repli_counters *counters);
BASE_MUST int repli_counter_leader_open(struct repl *repl, struct repli_counter_leader **out);
void repli_counter_leader_close(struct repl *repl, struct repli_counter_leader *leader);
/* Abandons this node's counter shard, whose latest value may be among the lost data. */
void repli_counter_leader_on_fences(struct repl *repl);
/* Owners have changed: what we take over we may have had before. */
void repli_counter_leader_on_epoch(struct repl *repl, struct repli_counter_leader *leader);

#endif
