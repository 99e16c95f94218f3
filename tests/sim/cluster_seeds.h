/* The scenarios of cluster_sim and its regression seeds. */
#ifndef TESTS_SIM_CLUSTER_SEEDS_H
#define TESTS_SIM_CLUSTER_SEEDS_H

#include <stdint.h>

/* The scenario that a run plays in addition to its faults. It is random, or set by --scene NAME. */
enum scene {
    SCENE_DRAWN,
    SCENE_NONE,
    SCENE_RECOVER,
    SCENE_AWAY,
    SCENE_REGISTERS,
    SCENE_LEFT_OUT,
    SCENE_REGAIN,
    SCENE_OLD_COPY,
    SCENE_DROP_DC, /* this one and later ones are never drawn */
    SCENE_INDEXES,
    SCENE_FEED,
    SCENE_POWER,
    SCENE_DATABASE,
    SCENE_SURVEYS,
    SCENE_HELD_DATABASE,
    SCENE_REGIONS,
    SCENE_QUEUE,
    SCENE_STALL_FAULTS, /* this one and later ones are those of stall/stall.h */
    SCENE_STALL_JOIN,
    SCENE_STALL_BACKLOG,
    SCENE_STALL_VIEW,
    SCENE_STALL_FEED,
    SCENE_STALL_HINTS,
    SCENE_STALL_LINK,
    SCENE_STALL_ROUNDS,
    SCENE_STALL_OVERLOAD,
    SCENE_STALLS,
    SCENES
};
static const char *const scene_names[SCENES] = {
    "drawn",        "none",           "recover",       "away",       "registers",   "left_out",
    "regain",       "old_copy",       "drop_dc",       "indexes",    "feed",        "power",
    "database",     "surveys",        "held_database", "regions",    "queue",       "stall_faults",
    "stall_join",   "stall_backlog",  "stall_view",    "stall_feed", "stall_hints", "stall_link",
    "stall_rounds", "stall_overload", "stalls"};

/* Seeds that once failed, each with its bug. A seed yields a different run when the option
 * generator changes, so each bug also has a unit test where possible. */
static const uint64_t regressions[] = {
    4, /* A range read resumed among the rows of its last partition (model/page/page.c). */
    /* Hints were never removed after their deletion had failed
     * (replication/write/hint_dispatch.c). */
    254, 325,
    /* When one of the two tables of a batch was dropped, the other mutations for the same replicas
     * were lost (replication/write/plan.c). */
    283,
    /* A range read that restarted after a schema change omitted the rows that it had already read
     * (replication/read/range.c). */
    1054,
    /* A node kept using the old address of a member that was up
     * (replication/metadata/locate.c). */
    875,
    /* A truncation discarded hints and batchlog entries by the time they were stored, not by their
     * timestamps (replication/write/deferred_mutations.c). */
    1626,
    /* A page that resumed within a partition lacked the partition tombstone
     * (model/page/page_write.c). */
    3810,
    /* An IF NOT EXISTS write that was delivered twice reported the second time that the row existed
     * (replication/lwt/single_replica.c). */
    1548,
    /* An ACCEPT arrived after its round's DONE, and reads waited for the round again
     * (replication/paxos/prune.c). */
    998,
    /* A restarted node that had already responded was briefly marked down when other nodes gossiped
     * its restart (replication/gossip/gossip.c). */
    22104,
    4322, /* A write whose sync had failed was read, and then lost in a power cut (lsm/write.c). */
};

/* Regression seeds that need a particular scenario. */
static const struct {
    uint64_t seed;
    enum scene scene;
} scene_regressions[] = {
    /* When hints covered two tables and one was dropped at that moment, the other table's hints
     * were wrongly considered stored (replication/write/replica.c). */
    {295, SCENE_NONE},
    /* A member removed by quorum recovery received the recovery's first entry in a late message and
     * adopted its state (replication/metadata/learner.c). */
    {41, SCENE_RECOVER},
    /* At replication factor 1, clock skew made a conditional write older than the data that it
     * replaced. Also, just after the factor had dropped to 1, a write did not wait for previously
     * chosen values (replication/lwt/single_replica.c). */
    {35, SCENE_REGISTERS},
    {506, SCENE_REGISTERS},
    /* A member left between PREPARE and ACCEPT. A condition was evaluated
     * (replication/paxos/proposer.c) on an acceptor's rows that lacked a chosen value
     * (replication/paxos/acceptor.c). */
    {58, SCENE_REGISTERS},
    {278, SCENE_REGISTERS},
    {761, SCENE_REGISTERS},
    /* Streaming continued just after its range had stopped moving
     * (replication/streaming/range_streamer.c). */
    {817, SCENE_REGISTERS},
    /* a corrupt block held the tombstones of finished batches, and their rows were not found again
     * (replication/write/batchlog.c) */
    {3878, SCENE_DRAWN},
    {4784, SCENE_DRAWN},
    {4938, SCENE_DRAWN},
    /* A view kept a row whose outdated base row was lost (replication/repair/view_check.c). */
    {3200, SCENE_DRAWN},
    /* a member that had just started reported its own wrong clock as the cluster's time
     * (replication/gossip/clock_skew.c) */
    {4839, SCENE_DRAWN},
    /* The writes of a data centre that was removed from a keyspace were not handed over. */
    {1, SCENE_DROP_DC},
    /* Imported blocks did not update views (replication/streaming/session.c). */
    {86, SCENE_DRAWN},
    /* The checker expected hints for a write while its coordinator was still delaying it. */
    {3216, SCENE_DRAWN},
    {3485, SCENE_DRAWN},
    /* A write at ANY was acknowledged by only a departing replica (replication/write/plan.c). */
    {465, SCENE_DRAWN},
    /* The checker expected a purged value to shadow a later write with a lower timestamp. */
    {869, SCENE_DRAWN},
    /* A write that had stopped the commit log was replayed after a TRUNCATE (lsm/table.c). */
    {4867, SCENE_DRAWN},
    /* A restarted source reused an export number and sent another table's blocks (lsm/store.c). */
    {1516, SCENE_DRAWN},
};

/* The seeds above failed before the simulator varied compaction and caches, and run without either.
 * These failed later, but before the workload WL_INDEXES existed, and run without that. */
static const uint64_t storage_regressions[] = {
    /* A recovering acceptor waited forever for the completion of a value that only it held
     * (replication/paxos/recovery.c). */
    1028,
    /* Hints for a moving range multiplied (replication/write/hint_dispatch.c). */
    1589,
    /* A node that stopped during a series of transactions crashed
     * (replication/paxos/transaction.c). */
    281,
    /* The checker attributed a row to a write after a TRUNCATE, although an earlier write with the
     * same timestamp had created it. */
    1870,
    /* The checker expected a client to write although two members were 12 seconds apart. */
    2635,
};

/* These seeds run like any other. A seed that fails today belongs here, because the other lists
 * change what their seeds draw. */
static const uint64_t recent_regressions[] = {
    /* A node that had yet to join never noticed the restart of the only member
     * (replication/gossip/gossip.c). */
    1736,
    /* The confirmation of a promise took longer than a timeout because of its key, and was repeated
     * for ever (replication/paxos/round.c). */
    2323,
    /* After a step of the clock, the count of a queue of hints reached zero too early
     * (replication/write/hint_dispatch.c). */
    1867,
    /* Repairs outdated every attempt to send a large key in tiny pieces (draw_repairs()). */
    3795,
};

#endif
