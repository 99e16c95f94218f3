/* Keeps a copy of the local store's list of fences, and notifies the subsystems when it changes.
 *
 * A fence quarantines a key range of a table in which this replica may have lost data, for example
 * in a corrupt SSTable. Healing (replication/repair/heal.c) fetches the range from other replicas
 * again and then removes the fence. Each entry of the copy also records the progress of that work:
 * the keys to restore, and the next key to fetch. */
#include "replication/core/fences.h"

#include <stdlib.h>

#include "replication/core/subsystem.h"
#include "replication/replication.h"
#include "ring/members.h"

#define RETRY_NS UINT64_C(100000000)

struct repli_fence *repli_fence_find(const struct repl *repl, uint64_t id)
{
    for (size_t i = 0; i < repl->fence_count; i++)
        if (repl->fences[i].range.id == id)
            return &repl->fences[i];
    return NULL;
}

bool repli_table_has_fence(const struct repl *repl, struct base_uuid table_id)
{
    for (size_t i = 0; i < repl->fence_count; i++)
        if (base_uuid_equal(repl->fences[i].range.table_id, table_id))
            return true;
    return false;
}

void repli_fences_notify(struct repl *repl)
{
    if (repl->closing)
        return;
    REPLI_EACH_SUBSYSTEM (repl, subsystem, on_fences)
        subsystem->on_fences(repl);
    for (size_t i = 0; i < repl->fence_count; i++)
        repl->fences[i].is_new = false;
}

static void reload_timer_fired(struct repl *repl, struct repli_timer *timer)
{
    (void)timer;
    repl_on_fences(repl);
}

void repli_fences_notify_later(struct repl *repl)
{
    repli_timer_start(repl, &repl->fences_timer, reload_timer_fired, RETRY_NS);
}

/* Reloads the store's list of fences and returns whether it has changed. A known fence keeps its
 * progress, and a new one starts at its first key. On failure, keeps the old list and schedules a
 * retry. */
static bool reload_fences(struct repl *repl)
{
    struct repl_fence *listed = NULL;
    size_t count = 0;

    if (!repl->ports.list_fences || repl->closing)
        return false;

    int rc = repl->ports.list_fences(repl->ports.ctx, &listed, &count);
    struct repli_fence *fences = count ? calloc(count, sizeof *fences) : NULL;
    if (rc != BASE_OK || (count && !fences)) {
        free(listed);
        free(fences);
        repli_fences_notify_later(repl);
        return false;
    }

    bool changed = count != repl->fence_count;
    for (size_t i = 0; i < count; i++) {
        const struct repli_fence *known = repli_fence_find(repl, listed[i].id);
        fences[i] = known ? *known
                          : (struct repli_fence){.range = listed[i],
                                                 .keys_to_clear = listed[i].keys,
                                                 .next = listed[i].keys.first};
        fences[i].is_new = !known;
        changed |= !known;
    }

    free(listed);
    free(repl->fences);
    repl->fences = fences;
    repl->fence_count = count;
    return changed;
}

void repli_fences_refresh(struct repl *repl)
{
    if (reload_fences(repl))
        repli_fences_notify(repl);
}

void repl_on_fences(struct repl *repl)
{
    repli_event_begin(repl);
    /* Notify the subsystems even if the list is unchanged: `scrub` may have added a fence and
     * removed it again since the last call. */
    (void)reload_fences(repl);
    repli_fences_notify(repl);
    repli_event_end(repl);
}

/* Returns whether the table has fences, none of which is blocked waiting for a replica or for the
 * operator. */
bool repli_fences_are_healing(struct repl *repl, struct base_uuid table_id)
{
    bool any = false;
    repli_fences_refresh(repl);
    for (size_t i = 0; i < repl->fence_count; i++) {
        if (!base_uuid_equal(repl->fences[i].range.table_id, table_id))
            continue;
        if (repl->fences[i].is_blocked)
            return false;
        any = true;
    }
    return any;
}

/* Returns whether the new replicas of a pending range may take over the fences of the replica that
 * they stream from. Streaming normally waits for a fenced source to heal, but a sole replica has
 * nowhere to refetch from. The new replica then fences the keys in its own store so that the move
 * can finish, and later fetches what the source can still read. This requires that the range has a
 * single previous replica, that this member remains a replica, and that some new replica has yet to
 * stream the range. */
bool repli_can_move_inherit_fences(const struct ring_move *move)
{
    return move && move->from.count == 1 && move->lacking.count > 0 &&
           ring_set_has(&move->to, move->from.members[0]);
}
