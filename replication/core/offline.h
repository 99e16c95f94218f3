/* Recovery without a running cluster, for restores (docs/design/backups.md) and for a standalone
 * store that follows a node.
 *
 * The input is the stores of some members at one instant, which include a replica of every quorum.
 * The functions find the mutations that the members would write after a restart from that state.
 * They change no store, and may report a mutation that a store already has, or report it twice. */
#ifndef REPLICATION_CORE_OFFLINE_H
#define REPLICATION_CORE_OFFLINE_H

#include "base/bytes.h"

struct model_read;
struct model_schema;
struct model_source;
struct model_table;
struct ring_state;

struct repl_offline {
    const struct model_schema *schema;
    const struct ring_state *ring; /* of the same epoch */
    int64_t now_s;                 /* the instant of the stores, in seconds since 1970 */
    /* For each keyspace of `schema`, the value of ring_placement.repaired_s. */
    const int64_t *repaired_s;
    const struct base_slice *dcs; /* the data centre of each node */
    size_t node_count;
    /* Opens a source of the live rows of an internal table. It is closed before `cmd` goes out of
     * scope. */
    int (*read)(void *ctx, size_t node, const struct model_read *cmd, struct model_source **out,
                struct base_err *err);
    /* Returns whether the node served reads of the token. */
    bool (*is_replica)(void *ctx, size_t node, const struct model_table *table, int64_t token);
    /* Receives one valid mutation of `table`. An error ends the recovery and is returned. */
    int (*apply)(void *ctx, const struct model_table *table, struct base_slice mutation,
                 struct base_err *err);
    /* Unless it is NULL, receives after all calls of `apply` the `count` mutations of an internal
     * table that remove the accepted Paxos values. */
    int (*discard)(void *ctx, struct base_slice mutations, size_t count, struct base_err *err);
    /* Unless it is NULL, receives the table of each missing part because of which a transaction is
     * not applied. That verdict is uncertain if the nodes lack a quorum of the table. */
    void (*report_missing_part)(void *ctx, const struct model_table *table);
    void *ctx;
};

/* Applies the batchlog entries and hints that are still valid. Returns CORRUPT if one is
 * malformed. */
BASE_MUST int repl_offline_replay_deferred(const struct repl_offline *cluster,
                                           struct base_err *err);
/* Applies the Paxos values that may have been chosen and are not known to be written, with all
 * parts of a transaction or none. Returns CORRUPT if a value is malformed, and LIMIT if a node has
 * more than 1 GiB of them. */
BASE_MUST int repl_offline_complete_paxos(const struct repl_offline *cluster, struct base_err *err);

#endif
