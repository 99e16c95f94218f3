/* Hinted handoff state shared by hints.c (storage) and hint_dispatch.c (delivery).
 *
 * A hint is a row of the table repl_hints_table_id, and a queue of hints is a partition. Each
 * target host has a main queue, which receives all its new hints, and whose key is the host id.
 * Hints that the host does not accept move to a table queue, which holds those of one table, so
 * that they delay no others.
 *
 * The clustering key is the hint's creation time, taken from this node's strictly increasing
 * timestamps, so keys are unique and sort in creation order. The row's only cell holds the creation
 * time, the mutation count and the mutations. It expires after the smallest gc_grace_seconds of the
 * mutations' tables. */
#ifndef REPLICATION_WRITE_HINTS_PRIVATE_H
#define REPLICATION_WRITE_HINTS_PRIVATE_H

#include <sys/queue.h>

#include "model/type/key.h"
#include "replication/core/core.h"
#include "replication/write/write_private.h"

#define REPLI_HINT_CKEY_LEN 10   /* MODEL_KEY_NEXT, 8 bytes of time, position byte */
#define REPLI_HINT_PASSES_MAX 4u /* queues that are delivered concurrently */

/* A queue of hints for one target host. A pass is one run of delivery over all of them. */
struct repli_hint_queue {
    struct base_hash_entry by_key;
    struct repli_hint_queue *next; /* in repli_hints.queues */
    struct base_uuid key, host_id;
    struct base_uuid table_id; /* zero for a main queue */
    uint8_t pkey_storage[REPLI_INTERNAL_PKEY_MAX];
    struct base_slice pkey;
    uint64_t bytes, count;  /* stored hints; may include some that have expired */
    uint64_t pending_bytes; /* size of its writes in flight */
    uint64_t generation;    /* incremented for each hint stored */
    int64_t expiry_s;       /* lower bound of its hints' expiry times */
    int64_t oldest_us;      /* lower bound of their creation times, if `count` is not 0 */
    STAILQ_HEAD(, repli_hint_put) puts; /* writes in flight, ascending by key */
    struct repli_hint_pass *pass;       /* the delivery pass in progress, or NULL */
    uint64_t turn;                      /* its rank while it waits for another pass to end, or 0 */
    bool counting;                      /* a recount is in progress */
    bool needs_count;                   /* corruption or a clock step may have changed `count` */
    uint64_t rejected_bytes;            /* of a message that the host has rejected, or 0 */
    unsigned fails;                     /* failed passes since the last progress */
    struct repli_timer timer;           /* next delivery attempt */
    /* The hints up to this key have failed repeatedly. A main queue moves them to table queues, and
     * a table queue sends them one at a time. */
    int64_t suspect_upto_us;
    /* The hints up to this key may have been moved here from before a change of ownership. */
    int64_t misplaced_upto_us;
    struct repli_retry retry; /* of the last write to all replicas */
    /* When the queue counts as stalled unless it makes progress first; 0 if nothing has failed. */
    uint64_t stalled_ns;
    int rc;          /* the last failure */
    char cause[256]; /* its text */
};
struct repli_hints {
    /* Queues stay until the subsystem closes. Loops use the list, because the work for one queue
     * can add another, which may reorder the hash table. */
    struct repli_hint_queue *queues;
    struct base_hash_table queues_by_key;
    /* hints being sent to another member for storage */
    LIST_HEAD(, repli_forwarded_hint) forwarded;
    bool scanned, paused; /* the startup count is complete; delivery is paused */
    /* The last epoch that changed range ownership, and a time shortly after this node learned of it
     * (or started). Older hints may have the wrong target, so they are sent to all current
     * replicas. */
    uint64_t placement_epoch;
    int64_t placement_changed_us;
    uint64_t table_bytes;       /* size of the hints in table queues */
    uint64_t pending_bytes;     /* size of the hint writes in flight */
    unsigned passes;            /* delivery passes in progress */
    uint64_t throttle_until_ns; /* no hints are sent before this time */
    /* These recount the hints of single queues (after expiry) and of all queues, respectively. */
    struct repli_timer expiry_timer, scan_timer;
    /* The lags of the data centres, their saved part, and the write that saves it (lag.c). */
    struct repl_lag lags[REPL_LAGS_MAX];
    struct repli_timer lag_timer;
    uint8_t saved_lags[REPL_MISSED_LEN];
    struct repl_meta_op lags_put;
    bool is_saving_lags;
    size_t staying_count; /* the members that were not LEAVING in the previous epoch */
};

/* Loads the saved lags from repl->initial. */
void repli_lag_open(struct repl *repl);
/* Takes over what the members that are leaving owe to other data centres. */
void repli_lag_inherit(struct repl *repl);

static inline bool repli_hint_is_table_queue(const struct repli_hint_queue *queue)
{
    return !base_uuid_equal(queue->table_id, (struct base_uuid){0});
}
/* Returns the host's queue for the table if it has hints and its last attempt has failed, and
 * otherwise NULL. */
const struct repli_hint_queue *repli_hint_find_blocked(const struct repl *repl,
                                                       struct base_uuid host_id,
                                                       struct base_uuid table_id);
/* Starts writing a hint of a main queue, all of whose mutations belong to `table_id`, to that
 * table's queue. The hint needs no share of the space, because it replaces its original.
 * `is_misplaced` means that ownership may have changed since the original was stored. hint->done is
 * called, possibly before this function returns, only if the result is OK. */
BASE_MUST int repli_hint_move(struct repl *repl, const struct repli_hint *hint,
                              struct base_uuid table_id, bool is_misplaced);
/* Encodes the clustering key of the hint created at `created_us` (position MODEL_KEY_AT), or the
 * slice bound just before or after it (MODEL_KEY_BEFORE, MODEL_KEY_AFTER). */
void repli_hint_ckey(uint8_t out[REPLI_HINT_CKEY_LEN], int64_t created_us,
                     enum model_key_byte position);
/* Decodes the creation time from a hint's clustering key. Returns false if the key is malformed. */
bool repli_hint_ckey_get(struct base_slice ckey, int64_t *created_us);
/* Returns a creation time below which no hint write for `queue` is in flight or will start. Hints
 * below it can be read and then deleted as one range. Sets *all if no write is in flight, so that
 * every hint is below the result. */
int64_t repli_hint_watermark(struct repl *repl, const struct repli_hint_queue *queue, bool *all);
/* Subtracts `count` hints and `bytes` from the queue's totals, stopping at zero. */
void repli_hint_subtract(struct repl *repl, struct repli_hint_queue *queue, uint64_t count,
                         uint64_t bytes);
/* Returns the bytes that a hint counts towards hints_size_max. */
static inline uint64_t repli_hint_cost(size_t value_len)
{
    return value_len + REPLI_HINT_CKEY_LEN;
}

/* Starts a delivery pass for `queue` if it has hints that can be delivered now. If too many passes
 * are in progress, it starts when one of them ends. */
void repli_hint_dispatch(struct repl *repl, struct repli_hint_queue *queue);
/* Schedules a delivery pass in `after_ns`, unless one is already running or scheduled, or delivery
 * is not possible now. */
void repli_hint_dispatch_soon(struct repl *repl, struct repli_hint_queue *queue, uint64_t after_ns);
/* Calls repli_hint_dispatch() for every queue that has no attempt scheduled. */
void repli_hint_dispatch_all(struct repl *repl);
/* Cancels and frees the queue's delivery pass, if any, at shutdown. */
void repli_hint_pass_close(struct repl *repl, struct repli_hint_queue *queue);
/* Adds BASE_DEGRADED_HINTS_STALLED for each queue that could be delivered but has kept failing. */
void repli_hints_report_degraded(const struct repl *repl, struct base_degraded *report);

#endif
