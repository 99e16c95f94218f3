/* A member's budget of disk space (space.h).
 *
 * Ordinary writes may use the free space that remains once the reserve is complete. A write needs
 * twice its size, for the commit log and for the flush. */
#include "node/cluster/space.h"

#include "base/clock.h"
#include "lsm/cdc/changes.h"
#include "lsm/lsm.h"
#include "node/os/reserve.h"

#define MIB (INT64_C(1) << 20)
#define SECOND_NS UINT64_C(1000000000)

#define MEASUREMENT_BYTES (MIB / 2)
#define MEASUREMENT_NS (SECOND_NS / 10)
#define REFUSAL_MEASUREMENT_NS (SECOND_NS / 5000)
#define REFUSAL_NS (30 * SECOND_NS)   /* for which a refused write marks the disk as full */
#define SHORTAGE_NS (600 * SECOND_NS) /* for which reclaiming outlasts a shortage */

static int64_t at_most(uint64_t bytes, int64_t limit)
{
    return bytes < (uint64_t)limit ? (int64_t)bytes : limit;
}

static uint64_t get_now_ns(const struct nodei_stages *work)
{
    return base_clock_mono(work->node->clock).ns;
}

/* Resizes the reserve and updates the budget. Returns true if the disk is nearly full. */
static bool measure(struct nodei_stages *work)
{
    struct node *node = work->node;
    struct nodei_space *space = &work->space;
    struct lsm_stats stats;
    const bool is_first = !space->measured_ns;
    space->unmeasured_bytes = 0;
    space->measured_ns = get_now_ns(work);
    lsm_get_stats(node->store, &stats);

    /* The reserve covers flushes, the commit log, the checkpoint of a purge, and compactions. */
    const int64_t unflushed = (int64_t)stats.memtable_bytes;
    const uint64_t data = stats.disk_bytes + stats.memtable_bytes;
    const int64_t checkpoint =
        data < 32 * MIB ? at_most(data, 8 * MIB) : at_most(data / 4, 32 * MIB);
    const int64_t spare = 4 * MIB + checkpoint + at_most(data / 16, 1024 * MIB);
    const int64_t target = unflushed + spare;
    const uint64_t reserved = nodei_reserve_resize(&node->owner_fs.reserve, (uint64_t)target);

    const uint64_t free_bytes = node_posix_fs()->ops->get_free_space(node_posix_fs(), node->dir);
    const int64_t headroom =
        at_most(free_bytes, INT64_MAX / 2) - MIB / 2 - (target - at_most(reserved, target));
    space->headroom = headroom;
    space->overdraft = spare - spare / 4;

    /* The state lasts for at least a second, so that it does not change with each write. */
    const uint64_t refused_ns = space->refused_ns;
    const uint64_t duration_ns = headroom < space->refused_bytes ? REFUSAL_NS : SECOND_NS;
    const bool is_full = refused_ns && space->measured_ns < refused_ns + duration_ns;
    lsm_set_disk_full(node->store, is_full, 0);

    /* A flush releases the commit log, which holds a second copy of the memtables. A restart does
     * that too, and so may hide a shortage. */
    const bool is_short = is_full || headroom < 2 * unflushed;
    if (is_short || (is_first && headroom < (int64_t)data))
        space->short_until_ns = space->measured_ns + SHORTAGE_NS;
    node->owner_fs.reserve.kept =
        nodei_space_is_short(work) ? (uint64_t)(unflushed + MIB) : UINT64_MAX;
    return is_short;
}

static bool fits(const struct nodei_space *space, size_t bytes, bool may_use_reserve)
{
    const int64_t needed = 2 * (int64_t)(bytes + space->queued_bytes + space->unmeasured_bytes);
    return needed <= space->headroom + (may_use_reserve ? space->overdraft : 0);
}

bool nodei_space_suffices(struct repl_store *store, size_t bytes, bool may_use_reserve)
{
    struct nodei_stages *work = BASE_CONTAINER(store, struct nodei_stages, store);
    if (fits(&work->space, bytes, may_use_reserve))
        return true;

    /* Space that has just been freed must count. */
    if (get_now_ns(work) > work->space.measured_ns + REFUSAL_MEASUREMENT_NS)
        (void)measure(work);
    return fits(&work->space, bytes, may_use_reserve);
}

void nodei_space_note_refusal(struct repl_store *store, size_t bytes)
{
    struct nodei_stages *work = BASE_CONTAINER(store, struct nodei_stages, store);
    work->space.refused_bytes = 2 * (int64_t)bytes;
    work->space.refused_ns = get_now_ns(work);
    work->space.short_until_ns = work->space.refused_ns + SHORTAGE_NS;
    lsm_set_disk_full(work->node->store, true, 1);
}

int nodei_space_check_feed(struct repl_store *store, struct base_uuid table_id,
                           struct base_err *err)
{
    struct nodei_stages *work = BASE_CONTAINER(store, struct nodei_stages, store);
    node_enter_store(work->writer.session);
    struct lsm_table *table = lsm_table_find(work->node->store, table_id);
    const int rc = table ? lsm_changes_check_space(table, err) : BASE_OK;
    node_leave_store(work->writer.session);
    return rc;
}

static bool never_wait(void *ctx, double fraction)
{
    (void)ctx, (void)fraction;
    return false;
}

void nodei_space_note_write(struct nodei_stages *work, size_t bytes)
{
    struct nodei_space *space = &work->space;
    const bool has_grown =
        atomic_fetch_add(&space->unmeasured_bytes, bytes) + bytes > MEASUREMENT_BYTES;
    if (!has_grown && space->measured_ns && get_now_ns(work) < space->measured_ns + MEASUREMENT_NS)
        return;

    /* A fast writer would be refused before the next call of nodei_space_reclaim(). */
    if (measure(work) && has_grown)
        (void)!lsm_flush(work->node->store, NULL, &(struct lsm_wait){never_wait, NULL}, NULL);
}

bool nodei_space_is_short(const struct nodei_stages *work)
{
    return get_now_ns(work) < work->space.short_until_ns;
}

void nodei_space_reclaim(struct nodei_stages *work)
{
    lsm_reclaim_space(work->node->store, measure(work));
}
