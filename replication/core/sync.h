/* Sync barriers: waiting until acknowledged writes would survive a power cut.
 *
 * A store acknowledges a write once it is in the commit log, which the periodic mode syncs later.
 * A record that protects a write (an accepted Paxos value, a batchlog entry, a hint) may therefore
 * not be deleted on the strength of an acknowledgment. Its owner collects the acknowledgments in a
 * barrier, and deletes the record only if the barrier succeeds
 * (docs/design/storage.md#sync-barriers).
 *
 * All functions must be called inside an event. */
#ifndef REPLICATION_CORE_SYNC_H
#define REPLICATION_CORE_SYNC_H

#include "replication/core/core.h"
#include "replication/core/subsystem.h"

/* Identifies the process that acknowledged a write. A later process of the same node may have lost
 * the write, so its sync proves nothing. A generation of 0 stands for the current process. */
struct repli_receipt {
    struct base_uuid host_id;
    uint32_t generation;
};
static inline struct repli_receipt repli_own_receipt(const struct repl *repl)
{
    return (struct repli_receipt){repl->config.host_id, repl->config.generation};
}
static inline struct repli_receipt repli_receipt_of(const struct base_message *reply)
{
    return (struct repli_receipt){reply->sender, reply->generation};
}

/* A barrier. The caller owns it and must zero it before first use. Once a receipt has been added,
 * it must stay valid until its callback runs, or until the node closes. It can then be reused. */
struct repli_sync {
    void (*done)(struct repl *repl, struct repli_sync *sync, int rc);
    size_t pending; /* receipts whose nodes have not synced yet */
    int rc;         /* the first error */
    bool is_urgent;
};

/* A lazy barrier waits up to this long for others, with which it shares its messages and syncs. */
#define REPLI_SYNC_LAZY_NS UINT64_C(10000000)
enum repli_sync_pace { REPLI_SYNC_LAZY, REPLI_SYNC_URGENT };

/* Adds to the barrier everything that the receipt's process has acknowledged so far. */
void repli_sync_add(struct repl *repl, struct repli_sync *sync, struct repli_receipt receipt);
/* Does that for the current process of every live member. */
void repli_sync_add_members(struct repl *repl, struct repli_sync *sync);

/* Calls `done` once, possibly before returning. Its `rc` is OK if all the added writes are durable,
 * STALE if one of their nodes has restarted, CLOSED if this node is closing, or else the error of
 * a request or a sync. A peer has one to four write timeouts to respond. */
void repli_sync_wait(struct repl *repl, struct repli_sync *sync, enum repli_sync_pace pace,
                     void (*done)(struct repl *repl, struct repli_sync *sync, int rc));

/* Makes the lazy barriers that are waiting now start their syncs at once. */
void repli_sync_hurry(struct repl *repl);
/* Reports that a peer's process has synced its commit log for a request that was sent at `sent_ns`.
 * That covers the receipts which were added earlier, and may complete their barriers. */
void repli_sync_credit(struct repl *repl, struct repli_receipt receipt, uint64_t sent_ns);

/* Waits urgently, like repli_sync_wait(), for the local writes that have completed so far. */
void repli_sync_local(struct repl *repl, struct repli_sync *sync,
                      void (*done)(struct repl *repl, struct repli_sync *sync, int rc));

/* Returns a monotonic time such that all local writes that completed before it are durable. */
uint64_t repli_sync_get_durable_ns(const struct repl *repl);

/* It must be closed before the subsystems that own barriers, because it completes them. */
extern const struct repli_subsystem repli_sync_subsystem;

#endif
