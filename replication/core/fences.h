/* The fences of the local store, as replication sees them (docs/design/storage.md#healing).
 *
 * A fence quarantines a key range of a table in which this replica may have lost data, for example
 * in a corrupt SSTable. This file keeps a copy of the store's list. The subsystems react to changes
 * in their `on_fences` function. To heal a fence is to fetch its range from other replicas again
 * and then clear it, which replication/repair/heal.c does. */
#ifndef REPLICATION_CORE_FENCES_H
#define REPLICATION_CORE_FENCES_H

#include "replication/core/core.h"

struct ring_move;

/* One of the store's fences, with the progress of healing it. */
struct repli_fence {
    struct repl_fence range;
    bool is_new;      /* it was not in the previous list; meaningful during `on_fences` */
    bool is_released; /* the lost data is restored, so `keys_to_clear` may be cleared */
    bool is_blocked;  /* healing waits for a replica or for the operator */
    /* The keys to take out of quarantine: all of the fence, unless every replica has lost some.
     * Those before `next` have been refetched. This progress survives failed attempts, but not a
     * restart. */
    struct model_key_range keys_to_clear;
    struct model_key_bound next;
    unsigned failures; /* consecutive failed attempts */
    uint64_t retry_ns; /* monotonic time of the next attempt */
};

/* Reads the store's list into `repl->fences`, keeps the state of the fences that remain, and
 * notifies the subsystems if the list has changed. Invalidates pointers into the list. */
void repli_fences_refresh(struct repl *repl);
/* Call every subsystem's `on_fences`, either immediately or after a short delay and a refresh of
 * the list. */
void repli_fences_notify(struct repl *repl);
void repli_fences_notify_later(struct repl *repl);
/* Returns the fence with this id, or NULL. */
struct repli_fence *repli_fence_find(const struct repl *repl, uint64_t id);
/* Returns whether any token range of the table is fenced. */
bool repli_table_has_fence(const struct repl *repl, struct base_uuid table_id);
/* Returns whether the table has fences that are all expected to heal soon. Refreshes the list. */
bool repli_fences_are_healing(struct repl *repl, struct base_uuid table_id);
/* Returns whether the new replicas of a pending range (`move`, which may be NULL) may inherit the
 * fences of the replica that they stream from. Streaming normally waits for the source to heal. If
 * the source is the only replica, it has nowhere to refetch the data from, and streaming would wait
 * forever. The new replica then fences the keys in its own store, so that the move can finish. This
 * function checks only the replica sets: there must be a single source, and it must remain a
 * replica. */
bool repli_can_move_inherit_fences(const struct ring_move *move);

#endif
