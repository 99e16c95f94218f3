/* Hinted handoff state shared by hints.c (storage) and hint_dispatch.c (delivery).
 *
 * A hint is a row of the table repl_hints_table_id. The partition key is the target's host id. The
 * clustering key is the hint's creation time, taken from this node's strictly increasing
 * timestamps, so keys are unique and sort in creation order. The row's only cell holds the creation
 * time, the mutation count and the mutations. It expires after the smallest gc_grace_seconds of the
 * mutations' tables. */
#ifndef REPLICATION_WRITE_HINTS_PRIVATE_H
#define REPLICATION_WRITE_HINTS_PRIVATE_H

#include <sys/queue.h>

#include "model/type/key.h"
#include "replication/core/core.h"

#define REPLI_HINT_CKEY_LEN 10   /* MODEL_KEY_NEXT, 8 bytes of time, position byte */
#define REPLI_HINT_PASSES_MAX 4u /* hosts that hints are delivered to concurrently */

/* The hints for one target host. A pass is one run of delivery over all of them. */
struct repli_hint_host {
    struct base_hash_entry by_id;
    struct repli_hint_host *next; /* in repli_hints.hosts */
    struct base_uuid host_id;
    uint8_t pkey_storage[REPLI_INTERNAL_PKEY_MAX];
    struct base_slice pkey;
    uint64_t bytes, count; /* stored hints; may include some that have expired */
    uint64_t generation;   /* incremented for each hint stored */
    int64_t expiry_s;      /* lower bound of its hints' expiry times */
    int64_t oldest_us;     /* lower bound of their creation times, if `count` is not 0 */
    STAILQ_HEAD(, repli_hint_put) puts; /* writes in flight, ascending by key */
    struct repli_hint_pass *pass;       /* the delivery pass in progress, or NULL */
    bool waiting;                       /* waiting for one of the other passes to end */
    bool counting;                      /* a recount is in progress */
    bool needs_count;                   /* a corrupt SSTable has made `count` unreliable */
    uint64_t rejected_bytes;            /* of a message that was too large for the host, or 0 */
    unsigned fails;                     /* consecutive failed passes */
    struct repli_timer timer;           /* next delivery attempt */
};
struct repli_hints {
    /* Hosts stay until the subsystem closes. Loops use the list, because the work for one host can
     * add another, which may reorder the hash table. */
    struct repli_hint_host *hosts;
    struct base_hash_table hosts_by_id;
    /* hints being sent to another member for storage */
    LIST_HEAD(, repli_forwarded_hint) forwarded;
    bool scanned, paused; /* the startup count is complete; delivery is paused */
    /* The last epoch that changed range ownership, and a time shortly after this node learned of it
     * (or started). Older hints may have the wrong target, so they are sent to all current
     * replicas. */
    uint64_t placement_epoch;
    int64_t placement_changed_us;
    uint64_t pending_bytes;     /* size of the hint writes in flight */
    unsigned passes;            /* delivery passes in progress */
    uint64_t throttle_until_ns; /* no hints are sent before this time */
    /* These recount the hints of single hosts (after expiry) and of all hosts, respectively. */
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

/* Returns the hint state for a target host, or NULL if there is none. */
struct repli_hint_host *repli_hint_host_find(const struct repl *repl, struct base_uuid host_id);
/* Encodes the clustering key of the hint created at `created_us` (position MODEL_KEY_AT), or the
 * slice bound just before or after it (MODEL_KEY_BEFORE, MODEL_KEY_AFTER). */
void repli_hint_ckey(uint8_t out[REPLI_HINT_CKEY_LEN], int64_t created_us,
                     enum model_key_byte position);
/* Decodes the creation time from a hint's clustering key. Returns false if the key is malformed. */
bool repli_hint_ckey_get(struct base_slice ckey, int64_t *created_us);
/* Returns a creation time below which no hint write for `host` is in flight or will start. Hints
 * below it can be read and then deleted as one range. Sets *all if no write is in flight, so that
 * every hint is below the result. */
int64_t repli_hint_watermark(struct repl *repl, const struct repli_hint_host *host, bool *all);
/* Subtracts `count` hints and `bytes` from the host's totals, stopping at zero. */
void repli_hint_subtract(struct repl *repl, struct repli_hint_host *host, uint64_t count,
                         uint64_t bytes);
/* Returns the bytes that a hint counts towards hints_size_max. */
static inline uint64_t repli_hint_cost(size_t value_len)
{
    return value_len + REPLI_HINT_CKEY_LEN;
}

/* Starts a delivery pass for `host` if it has hints that can be delivered now. If too many passes
 * are in progress, it starts when one of them ends. */
void repli_hint_dispatch(struct repl *repl, struct repli_hint_host *host);
/* Schedules a delivery pass in `after_ns`, unless one is already running or scheduled, or delivery
 * is not possible now. */
void repli_hint_dispatch_soon(struct repl *repl, struct repli_hint_host *host, uint64_t after_ns);
/* Calls repli_hint_dispatch() for every host that has no attempt scheduled. */
void repli_hint_dispatch_all(struct repl *repl);
/* Cancels and frees the host's delivery pass, if any, at shutdown. */
void repli_hint_pass_close(struct repl *repl, struct repli_hint_host *host);

#endif
