/* State and functions shared by the files of streaming: range_streamer.c (fetches pending ranges),
 * session.c (imports their rows), blocks_out.c (sends SSTable blocks), finalize.c (completes range
 * movements), decommission.c (the final step of leaving), log_handover.c (hands over change logs)
 * and streaming.c (lifecycle). */
#ifndef REPLICATION_STREAMING_STREAMING_PRIVATE_H
#define REPLICATION_STREAMING_STREAMING_PRIVATE_H

#include "replication/core/core.h"
#include "replication/metadata/metadata.h"

#define REPLI_ECHOES_MAX 32
/* The state of the streaming subsystem. A copy is the transfer of one token range of one keyspace
 * to this node. */
struct repli_streaming {
    struct repli_copy *copies;                  /* sorted by keyspace and token; disjoint */
    size_t active;                              /* running copies and stream sessions */
    struct ring_state *ring;                    /* the snapshot that the copies are based on */
    LIST_HEAD(, repli_stream_session) sessions; /* incoming stream sessions */
    struct repli_blocks_out *out;               /* the sending side */
    /* The host IDs of the members that have reported a rollback since `copies` was last empty. */
    struct base_buf distrusted;
    uint64_t warn_at_ns; /* no unavailable source is logged before this monotonic time */
    /* The encoded progress of the copies, and the version that was last passed to the catalog. */
    struct base_buf progress, saved;
    struct repl_meta_op put;
    bool is_saving; /* `put` is pending */
    /* `start_timer` starts queued copies. `announce_timer` proposes RING_CHANGE_READY, the metadata
     * log entry that says that this node has the data of some ranges. */
    struct repli_timer start_timer, announce_timer;
    struct repli_topology_proposal ready; /* the READY proposal for the copied ranges */
    struct repli_timer finalize_timer;    /* checks for ranges that can be finalized */
    uint64_t waited_ns;                   /* time spent waiting to finalize in this epoch */
    /* The RING_CHANGE_FINALIZED proposal, which stops writes to the previous replicas of streamed
     * ranges. */
    struct repli_topology_proposal finalized;
    /* ECHO requests, each of which checks that a previous replica of a range has reached this
     * node's epoch. */
    struct repli_call echoes[REPLI_ECHOES_MAX];
    struct repli_timer decommission_timer;
    struct repli_log_handover *log_handover; /* NULL until a decommission needs it */
    struct repli_topology_proposal removal;  /* the proposal that removes this node from the ring */
    struct repl_streaming_stats stats;
};

/* Fetching the ranges that this node lacks (range_streamer.c). */
void repli_range_streamer_open(struct repl *repl);
/* Updates the list of copies to match the current snapshot. */
void repli_range_streamer_on_epoch(struct repl *repl);
void repli_range_streamer_close(struct repl *repl);

/* Sending blocks to other nodes (blocks_out.c). */
BASE_MUST int repli_blocks_open(struct repl *repl, struct base_err *err);
void repli_blocks_handle(struct repl *repl, struct repl_inbound *in);
void repli_blocks_close(struct repl *repl);

/* Fill `out` with up to `max` incoming or outgoing streams respectively, and return their
 * number. */
size_t repli_blocks_list_incoming(const struct repl *repl, struct repl_stream *out, size_t max);
size_t repli_blocks_list_outgoing(const struct repl *repl, struct repl_stream *out, size_t max);

/* Finalizing the ranges that have been streamed completely (finalize.c). */
void repli_finalize_on_epoch(struct repl *repl);
void repli_finalize_close(struct repl *repl);

/* The final step of decommission (decommission.c). */
void repli_decommission_on_epoch(struct repl *repl);
void repli_decommission_close(struct repl *repl);

/* Starts or continues handing this leaving node's change logs to other members (log_handover.c).
 * Returns true once they all have been adopted. Call it only after the node's last write. */
bool repli_hand_over_logs(struct repl *repl);
/* After repli_hand_over_logs has returned true, returns the epoch of the handover. Returns 0 if
 * the cluster has no change feeds yet, or if this node had no log of a table with cdc = true. */
uint64_t repli_get_log_handover_epoch(const struct repl *repl);
void repli_log_handover_close(struct repl *repl);

#endif
