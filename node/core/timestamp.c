/* Persists upper limits on server-assigned write timestamps, so that they keep increasing across
 * restarts (base/timestamp/timestamp.h). The durable limit survives a crash of the machine. It is
 * in the catalog, and a background job renews it early, so only the first timestamp after a start
 * or a long pause waits for a sync. The short limit is closer to the clock, so a restart after a
 * crash of the process has less time to wait. It is in an unsynced file of its own, and is valid
 * only until the machine reboots.
 *
 * The file may be stale, for example after its disk was unplugged. That matters only if the clock
 * has also stepped back, so the catalog records the clock offset: how far the timestamps are ahead
 * of the monotonic clock. The offset changes only at a reboot or a step
 * (docs/design/storage.md#small-devices).
 *
 * Several processes may use one data directory. Its owner holds the lock and persists the limits.
 * The others take timestamps from a counter in memory that they share with the owner.
 *
 * Invariants:
 *  1. A timestamp is returned only when both limits are greater. If a limit cannot be written, the
 *     failure is logged and the timestamp is returned anyway; the store will reject writes for the
 *     same reason.
 *  2. The short limit is written after the clock offset that covers it, and before the durable
 *     limit that is derived from it.
 *  3. last_us only grows while it is in use. timestamp_floors.c keeps it out of the tables if it is
 *     far ahead of the clock.
 *  4. Two counters are never in use at once. If the owner dies and its successor starts a new
 *     counter, another process may still have the old one mapped. Such a process therefore holds a
 *     lease: it issues timestamps only within LEASE_US of a request to the owner. A new owner whose
 *     clock is behind the reserved timestamps waits that long before it issues any, so all leases
 *     on the old counter have expired by then. */
#include "base/timestamp/timestamp.h"
#include "base/checksum.h"
#include "base/fs.h"
#include "base/log.h"
#include "base/timestamp/trusted_time.h"
#include "cql/exec.h"
#include "node/client.h"
#include "node/core/core.h"

#include <errno.h>
#include <stdio.h>
#include <time.h>

#define LEASE_US INT64_C(10000)
#define OFFSET_KEY "timestamp_offset_us"
#define OFFSET_MARGIN_US INT64_C(10000) /* keeps jitter from causing a sync */
#define SHORT_LIMIT_FILE "catalog/timestamp"
#define SHORT_LIMIT_LEN 16 /* le64 limit, le64 checksum (docs/formats/data_directory.md) */

/* The checksum includes the boot id, so a limit from an earlier boot counts as corrupt. */
static void encode_short_limit(const struct node *node, int64_t limit_us,
                               uint8_t out[SHORT_LIMIT_LEN])
{
    base_put_le64(out, (uint64_t)limit_us);
    base_put_le64(out + 8, node->timestamps.boot);
    base_put_le64(out + 8, base_checksum(out, SHORT_LIMIT_LEN));
}

/* Saves the short limit. On failure the file is removed, and the next start relies on the durable
 * limit. */
static void write_short_limit(struct node *node, int64_t limit_us)
{
    char path[NODE_PATH_LEN_MAX];
    uint8_t bytes[SHORT_LIMIT_LEN];
    struct base_file *file;
    snprintf(path, sizeof path, "%s/" SHORT_LIMIT_FILE, node->dir);
    encode_short_limit(node, limit_us, bytes);
    int rc = base_fs_open(node->fs, path, BASE_OPEN_WRITE | BASE_OPEN_CREATE, &file, NULL);
    if (rc == BASE_OK)
        rc = base_file_write(file, 0, bytes, sizeof bytes, NULL);
    base_file_close(file);
    if (rc != BASE_OK)
        (void)base_fs_remove(node->fs, path, NULL);
    atomic_store(&node->timestamps.short_us, limit_us);
}

/* Returns false if there is no valid short limit. */
static bool read_short_limit(struct node *node, int64_t *limit_us)
{
    uint8_t bytes[SHORT_LIMIT_LEN] = {0}, expected[SHORT_LIMIT_LEN];
    const bool is_read = nodei_read_file(node, SHORT_LIMIT_FILE, bytes, sizeof bytes);
    *limit_us = (int64_t)base_get_le64(bytes);
    encode_short_limit(node, *limit_us, expected);
    return is_read && node->timestamps.boot && memcmp(bytes, expected, sizeof bytes) == 0 &&
           *limit_us < INT64_MAX / 2;
}

/* Saves the clock offset if it has changed, and then waits for a sync. */
static void save_clock_offset(struct node *node, int64_t last_us)
{
    struct nodei_timestamps *t = &node->timestamps;
    const int64_t mono_us = (int64_t)(base_clock_mono(node->clock).ns / 1000);
    const int64_t wall_us = base_clock_wall(node->clock).us;
    const int64_t offset_us = (last_us > wall_us ? last_us : wall_us) - mono_us;
    if (offset_us <= t->offset_us && offset_us + BASE_TIMESTAMP_SHORT_US > t->offset_us)
        return;

    /* After a failure, the next start finds the short limit too high and uses the durable one. */
    t->offset_us = offset_us + OFFSET_MARGIN_US;
    (void)!cat_local_put_i64(node->catalog, OFFSET_KEY, t->offset_us, NULL);
}

/* Raises a stale short limit to the time that the previous run's clock would show now. Discards a
 * limit that this clock cannot have produced. */
static void correct_short_limit(struct node *node, struct base_timestamp_limits *limits)
{
    int64_t *offset_us = &node->timestamps.offset_us;
    int64_t now_us = base_clock_wall(node->clock).us;

    /* Release 0.5.0 has saved no offset. */
    if (cat_local_get_i64(node->catalog, OFFSET_KEY, offset_us, NULL) == BASE_OK &&
        *offset_us < INT64_MAX / 2)
        now_us = (int64_t)(base_clock_mono(node->clock).ns / 1000) + *offset_us;

    if (limits->short_us > base_timestamp_reserve_short(now_us))
        limits->has_short = false;
    else if (limits->short_us < now_us && limits->short_us < limits->durable_us)
        limits->short_us = now_us < limits->durable_us ? now_us : limits->durable_us;
}

/* Raises the durable limit in the catalog if the short limit has come close to it. Waits for a
 * sync. */
static void renew_durable_limit(struct node *node)
{
    struct nodei_timestamps *t = &node->timestamps;
    struct base_err err = {0};
    pthread_mutex_lock(&t->durable_mutex);
    const int64_t before = atomic_load(&t->durable_us);
    const int64_t limit = base_timestamp_reserve_durable(atomic_load(&t->short_us), before);
    if (limit != before &&
        cat_local_put_i64(node->catalog, NODE_TIMESTAMP_FLOOR_KEY, limit, &err) != BASE_OK)
        base_logf(node->log, BASE_LOG_WARN,
                  "cannot save the timestamp limit; timestamps may repeat if this machine crashes "
                  "and the clock goes back: %s",
                  err.text);
    atomic_store(&t->durable_us, limit);
    pthread_mutex_unlock(&t->durable_mutex);
}

static enum base_step renewal_step(struct base_job *job)
{
    struct node *node = BASE_CONTAINER(job, struct node, timestamps.renewal);
    renew_durable_limit(node);
    while (atomic_exchange(&node->timestamps.has_unsaved_floors, false))
        nodei_floors_save(node);
    atomic_store(&node->timestamps.renewal_posted, false);
    return BASE_STEP_DONE;
}

static void renewal_cancelled(struct base_job *job)
{
    struct node *node = BASE_CONTAINER(job, struct node, timestamps.renewal);
    atomic_store(&node->timestamps.renewal_posted, false);
}

void nodei_timestamps_renew(struct node *node)
{
    struct nodei_timestamps *t = &node->timestamps;
    struct nodei_shared_state *b = node->shared_state;

    pthread_mutex_lock(&t->mutex);
    const int64_t last = atomic_load(&b->last_us);
    if (last >= atomic_load(&b->limit_us)) {
        const int64_t limit = base_timestamp_reserve_short(last);
        const int64_t durable = atomic_load(&t->durable_us);
        (void)!nodei_begin_generation(node, NULL); /* a write tries again and reports a failure */
        save_clock_offset(node, last);
        write_short_limit(node, limit);
        if (limit > durable)
            renew_durable_limit(node);
        else if (base_timestamp_reserve_durable(limit, durable) != durable &&
                 !atomic_exchange(&t->renewal_posted, true))
            base_executor_post(node->executor, &t->renewal);
        atomic_store(&b->limit_us, limit);
    }
    pthread_mutex_unlock(&t->mutex);
}

void nodei_timestamps_save_floors_soon(struct node *node)
{
    struct nodei_timestamps *t = &node->timestamps;
    atomic_store(&t->has_unsaved_floors, true);
    if (node->catalog && !atomic_exchange(&t->renewal_posted, true))
        base_executor_post(node->executor, &t->renewal);
}

static void report_clock_wait(struct node *node, int64_t wait_us)
{
    char reason[200];
    snprintf(reason, sizeof reason,
             "waiting %lld ms for the clock to pass the timestamps that the previous run reserved: "
             "it did not stop cleanly, and catalog/timestamp is missing or outdated",
             (long long)(wait_us / 1000));
    base_logf(node->log, wait_us > 1000000 ? BASE_LOG_WARN : BASE_LOG_INFO, "%s", reason);
    if (node->report_wait)
        node->report_wait(reason);
}

/* Sets the counter so that it continues after the timestamps of the previous run. Sleeps first if
 * the clock has to catch up with them. If they are too far ahead to wait for, it sleeps only for
 * LEASE_US (invariant 4). */
static void resume_timestamps(struct node *node, struct base_timestamp_limits limits)
{
    const int64_t wall_us = base_clock_wall(node->clock).us;
    const struct base_timestamp_start start = base_timestamp_resume(limits, wall_us);
    const int64_t wait_us = start.last_us > wall_us + start.wait_us ? LEASE_US : start.wait_us;
    struct timespec left = {(time_t)(wait_us / 1000000), (long)(wait_us % 1000000 * 1000)};
    if (start.wait_us > BASE_TIMESTAMP_SHORT_US)
        report_clock_wait(node, start.wait_us);
    else if (start.last_us > wall_us + 1000000 && !base_timestamp_is_ahead(start.last_us, wall_us))
        base_logf(node->log, BASE_LOG_WARN,
                  "write timestamps continue %lld s ahead of the clock, because the clock was "
                  "ahead during a previous run",
                  (long long)((start.last_us - wall_us) / 1000000));
    while (wait_us && nanosleep(&left, &left) != 0 && errno == EINTR)
        continue;
    if (atomic_load(&node->shared_state->last_us) < start.last_us)
        atomic_store(&node->shared_state->last_us, start.last_us);
}

int nodei_timestamps_open(struct node *node, struct base_err *err)
{
    struct nodei_timestamps *t = &node->timestamps;
    struct base_timestamp_limits limits = {0};
    const bool is_stored = !node->temporary && !node->coordinator_only;

    if (is_stored) {
        char boot_id[NODE_BOOT_ID_SIZE];
        int rc =
            cat_local_get_i64(node->catalog, NODE_TIMESTAMP_FLOOR_KEY, &limits.durable_us, err);
        if (nodei_allow_missing(rc, err) != BASE_OK)
            return base_err_wrap(err, rc, "timestamp floor");
        t->boot = node_read_boot_id(boot_id) ? base_checksum(boot_id, strlen(boot_id)) : 0;
        limits.has_short = read_short_limit(node, &limits.short_us);
        correct_short_limit(node, &limits);
    }

    pthread_mutex_init(&t->mutex, NULL);
    pthread_mutex_init(&t->durable_mutex, NULL);
    atomic_init(&t->short_us, 0);
    atomic_init(&t->durable_us, limits.durable_us);

    /* Statements that are forwarded to Cassandra get timestamps without regard to their tables. */
    if (!is_stored)
        atomic_store(&node->shared_state->has_floors,
                     !node->location || node->location->protocol != NODE_PROTOCOL_NATIVE);

    /* If the shared state comes from an owner of the stored generation, it already holds the exact
     * last timestamp. */
    if (!node->identity.generation ||
        atomic_load(&node->shared_state->generation) != node->identity.generation)
        resume_timestamps(node, limits);
    atomic_store(&node->shared_state->generation, node->identity.generation);
    atomic_store(&node->shared_state->limit_us, is_stored ? 0 : INT64_MAX);

    atomic_init(&t->renewal_posted, false);
    t->renewal = (struct base_job){.step = renewal_step,
                                   .cancelled = renewal_cancelled,
                                   .name = "timestamp floor",
                                   .lane = BASE_LANE_FLUSH};
    return BASE_OK;
}

void nodei_timestamps_close(struct node *node)
{
    struct nodei_timestamps *t = &node->timestamps;
    struct nodei_shared_state *b = node->shared_state;
    struct base_err err = {0};
    BASE_ASSERT(!atomic_load(&t->renewal_posted));

    if (atomic_load(&t->short_us) != 0) {
        atomic_store(&b->limit_us, 0); /* other processes must contact the next owner */
        if (node->settings.is_cluster_member || nodei_uses_floors(node))
            nodei_floors_save(node);
        const int64_t next = atomic_load(&b->last_us) + 1;
        if (cat_local_put_i64(node->catalog, NODE_TIMESTAMP_FLOOR_KEY, next, &err) == BASE_OK)
            write_short_limit(node, next);
        else
            base_logf(node->log, BASE_LOG_WARN,
                      "the next start may wait some seconds for reserved timestamps: %s", err.text);
    }

    pthread_mutex_destroy(&t->mutex);
    pthread_mutex_destroy(&t->durable_mutex);
}

/* Raises the limit, either locally or by a request to the process that owns the directory. */
static void raise_limit(struct node *node)
{
    /* The read lock keeps the owner from changing during the renewal. Locking fails if this thread
     * holds the write lock because it is taking the directory over, and no further lock is needed
     * then. Once that thread has opened the store, it has no other owner to ask. */
    const bool is_locked = pthread_rwlock_rdlock(&node->owner_lock) == 0;
    const struct node_remote_owner_ops *remote_owner =
        is_locked || !node->store ? atomic_load(&node->remote_owner) : NULL;
    if (!remote_owner)
        nodei_timestamps_renew(node);
    if (is_locked)
        pthread_rwlock_unlock(&node->owner_lock);
    if (remote_owner)
        remote_owner->renew_timestamps(node);
}

/* Renews an expired lease (invariant 4). The request switches this process to the current owner's
 * shared memory. */
static void renew_lease(struct node *node)
{
    const uint64_t now_ns = base_clock_mono(node->clock).ns;
    if (now_ns < atomic_load(&node->timestamps.lease_end_ns))
        return;
    raise_limit(node);
    atomic_store(&node->timestamps.lease_end_ns, now_ns + LEASE_US * 1000);
}

/* Returns a timestamp greater than all earlier ones. Unless `reads_clock` is set, it only
 * increments the last one. */
static int64_t take_timestamp(struct node *node, bool reads_clock)
{
    struct nodei_shared_state *b = node->shared_state;
    if (atomic_load_explicit(&node->remote_owner, memory_order_relaxed))
        renew_lease(node);

    const int64_t wall_us = reads_clock ? base_clock_wall(node->clock).us : 0;
    const int64_t next = base_timestamp_next(&b->last_us, wall_us);
    if (BASE_UNLIKELY(next >= atomic_load(&b->limit_us)))
        raise_limit(node);

    if (BASE_UNLIKELY(reads_clock && base_timestamp_is_ahead(next, wall_us)) &&
        atomic_load(&b->has_floors) && !nodei_uses_floors(node) &&
        !atomic_exchange(&b->uses_floors, 1) && node->log && !atomic_load(&node->remote_owner))
        nodei_floors_report(node, NULL);
    return next;
}

int64_t node_timestamp(struct node *node)
{
    return take_timestamp(node, true);
}

int64_t node_cluster_timestamp(struct node *node)
{
    const int64_t own_us = node_date_write(node, NULL, node_timestamp(node));
    const int64_t reference_us = atomic_load(&node->shared_state->reference_us);
    if (!node->coordinator_only || !base_reference_is_known(reference_us))
        return own_us;
    const int64_t cluster_us = (int64_t)(base_clock_mono(node->clock).ns / 1000) + reference_us;
    return cluster_us < own_us ? cluster_us : own_us;
}

int64_t nodei_take_sequence(struct node *node)
{
    const int64_t reference_us = atomic_load(&node->shared_state->reference_us);
    return take_timestamp(node, reference_us != BASE_REFERENCE_UNCONFIRMED);
}

int node_timestamp_check(struct node *node, const struct model_table *table, int64_t ts_us,
                         struct base_err *err)
{
    struct base_err warning = {0};
    int rc = cql_timestamp_check(&node->cql_limits, table, ts_us, base_clock_wall(node->clock).us,
                                 &warning);
    return rc == BASE_OK ? BASE_OK : base_err_set(err, rc, "%s", warning.text);
}

int64_t node_now_s(struct node *node)
{
    return base_clock_wall_s(node->clock);
}
