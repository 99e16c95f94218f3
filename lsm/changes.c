/* Change data capture in the store (lsm/cdc/changes.h, docs/design/feeds.md).
 *
 * A writer copies its mutations to the buffers of their tables while it appends them to the commit
 * log. To drain a table is to take its buffer, sync the commit log, append the changes to the
 * table's log and save the log's state. lsm/cdc/README.md lists the invariants. */
#include "base/assert_locked.h"
#include "base/clock.h"
#include "base/log.h"
#include "lsm/cdc/load.h"
#include "lsm/commitlog/commitlog.h"
#include "lsm/core/record.h"
#include "lsm/store_private.h"
#include "model/row/mutation.h"

#define DRAIN_DELAY_NS LSMI_POLL_NS
#define WRITER_WAIT_NS UINT64_C(50000)
/* How long a log that cannot be written delays its table's flushes and truncations. */
#define FAILURE_GRACE_NS (60 * LSMI_SECOND_NS)

/* Returns the position for a change that is captured now and follows `last`. */
static uint64_t choose_position(const struct lsmi_changes *changes, uint64_t last)
{
    const int64_t us = base_clock_wall(changes->clock).us;
    const uint64_t now =
        us > 0 && (uint64_t)us < LSMI_POSITION_STORED_MAX / 1024 ? (uint64_t)us * 1000 : 0;
    return now > last ? now : last + 1;
}

/* Draining. */

/* A drain is urgent if a write, a load or a flush waits for it (lsmi_capture_append). */
enum urgency { ROUTINE, URGENT };

/* Moves the table's pending changes to `sealed`, and sets the state that they lead to. On return,
 * their rows are visible and durable. */
static int seal_pending(struct lsm_table *table, struct lsmi_capture_mark *end,
                        struct base_err *err)
{
    struct lsm_store *store = table->store;
    struct lsmi_changes *changes = &store->changes;
    struct lsmi_capture *c = &table->capture;
    int rc = BASE_OK;

    pthread_mutex_lock(&changes->capture_lock);
    const bool is_replayed = store->replayed;
    const unsigned generation = changes->generation;
    changes->generation ^= 1;
    /* The end of the last write, and not the log's position: the sync below does not cover the
     * marks that follow it, and a crash could uncover the record of a refused write there. */
    uint64_t upto = is_replayed ? lsmi_log_get_end(store->log) : lsmi_store_position(store);
    if (!is_replayed && upto < changes->replayed_upto)
        upto = changes->replayed_upto;
    *end = (struct lsmi_capture_mark){c->last, upto, c->schema};

    if (c->sealed.len == 0) {
        const struct base_buf empty = c->sealed;
        c->sealed = c->pending;
        c->pending = empty;
    } else if ((rc = base_buf_put_slice(&c->sealed, base_buf_view(&c->pending))) == BASE_OK) {
        base_buf_reset(&c->pending);
    }
    pthread_mutex_unlock(&changes->capture_lock);

    if (rc != BASE_OK)
        rc = base_err_no_memory(err, NULL);
    else if (is_replayed)
        rc = lsmi_log_sync(store->log, upto, err);
    while (atomic_load(&changes->writers[generation]) > 0)
        base_executor_wait(store->options.executor, WRITER_WAIT_NS);
    /* A stopped store may have groups in its commit log that it has not applied. */
    return rc == BASE_OK && is_replayed && c->sealed.len ? lsmi_log_check_usable(store->log, err)
                                                         : rc;
}

static int write_pending(struct lsm_table *table, uint64_t upto_min, enum urgency urgency,
                         struct base_err *err)
{
    struct lsmi_changes *changes = &table->store->changes;
    struct lsmi_capture *c = &table->capture;
    struct lsmi_change_log *log = c->log;
    struct lsmi_capture_mark end;

    if (log->is_load_committed)
        BASE_TRY(lsmi_change_log_adopt_load(log, err));
    BASE_TRY(seal_pending(table, &end, err));
    if (end.captured_upto < upto_min)
        end.captured_upto = upto_min;

    const size_t size = c->sealed.len;
    int rc = lsmi_capture_append(changes, c, &end, urgency == URGENT, err);
    if (c->sealed.len < size || rc == BASE_OK) {
        const int saved = lsmi_change_log_save(log, rc == BASE_OK ? err : NULL);
        rc = rc == BASE_OK ? saved : rc;
    }

    lsmi_changes_count_space(changes);
    /* Only a busy table keeps its buffer. */
    if (!c->sealed.len && (c->sealed.cap > 2 * LSMI_CHANGE_BUFFER_MAX || size < c->sealed.cap / 8))
        base_buf_fini(&c->sealed);
    return rc == BASE_OK ? lsmi_changes_enforce_limit(changes, err) : rc;
}

static void schedule_drain(struct lsm_store *store);

static void note_failure(struct lsm_store *store, const struct base_err *cause)
{
    struct lsmi_changes *changes = &store->changes;
    pthread_mutex_lock(&changes->status_lock);
    base_err_copy(&changes->failure, cause);
    pthread_mutex_unlock(&changes->status_lock);
    if (!atomic_exchange(&changes->is_failing, true))
        base_logf(store->options.log, BASE_LOG_ERROR, "%s; retrying", base_err_text(cause));
    schedule_drain(store);
}

/* Makes the table's captured changes durable, and records that its log covers the commit log at
 * least up to `upto`, a position that the commit log has reached. */
static int drain_table(struct lsm_table *table, uint64_t upto, enum urgency urgency,
                       struct base_err *err)
{
    BASE_ASSERT_LOCKED(&table->store->changes.io_lock);

    struct lsm_store *store = table->store;
    struct lsmi_capture *c = &table->capture;
    struct base_err cause = {0};
    pthread_mutex_lock(&store->changes.capture_lock);
    const bool has_pending = c->pending.len > 0;
    pthread_mutex_unlock(&store->changes.capture_lock);

    const bool is_due = has_pending || c->sealed.len || c->log->is_unsaved ||
                        c->log->is_load_committed || c->log->saved.captured_upto < upto;
    const int rc = is_due ? write_pending(table, upto, urgency, &cause) : BASE_OK;
    if (rc == BASE_OK) {
        c->failing_since_ns = 0;
        return BASE_OK;
    }

    struct lsmi_desc *desc = lsmi_desc_acquire(table);
    /* NOTFOUND would mean that the table is gone. */
    base_err_wrap(&cause, rc == BASE_E_NOTFOUND ? BASE_E_IO : rc,
                  "cannot write the change log of %s", desc->desc.name);
    lsmi_desc_release(desc);

    if (!c->failing_since_ns)
        c->failing_since_ns = lsmi_now_ns(store) + 1;
    note_failure(store, &cause);
    base_err_copy(err, &cause);
    return cause.code;
}

/* Drains every table, and returns the first error. */
static int drain_all(struct lsm_store *store, enum urgency urgency, struct base_err *err)
{
    BASE_ASSERT_LOCKED(&store->changes.io_lock);

    struct lsmi_changes *changes = &store->changes;
    int first = BASE_OK;
    for (struct lsmi_change_log *log = changes->logs; log; log = log->next) {
        const int rc =
            log->table ? drain_table(log->table, 0, urgency, first ? NULL : err) : BASE_OK;
        first = first ? first : rc;
    }
    BASE_TRY(first);
    atomic_store(&changes->must_drain, false);
    if (atomic_exchange(&changes->is_failing, false))
        base_logf(store->options.log, BASE_LOG_INFO, "the change logs can be written again");
    return BASE_OK;
}

/* Saves a change of state that a replay could not restore. If that fails, the tables that capture
 * changes refuse writes until it succeeds. */
static void require_drain(struct lsm_store *store)
{
    BASE_ASSERT_LOCKED(&store->changes.io_lock);
    atomic_store(&store->changes.must_drain, true);
    (void)!drain_all(store, ROUTINE, NULL);
}

static uint64_t choose_drain_delay(struct lsmi_changes *changes)
{
    return atomic_load(&changes->is_failing)                                       ? LSMI_SECOND_NS
           : atomic_load(&changes->buffered_bytes) >= changes->buffer_size_max / 4 ? 0
                                                                                   : DRAIN_DELAY_NS;
}

static enum base_step drain_step(struct base_job *job)
{
    struct lsm_store *store = BASE_CONTAINER(job, struct lsm_store, drain_job.base);
    struct lsmi_changes *changes = &store->changes;
    if (!atomic_load(&store->closing)) {
        pthread_mutex_lock(&changes->io_lock);
        (void)!drain_all(store, ROUTINE, NULL);
        pthread_mutex_unlock(&changes->io_lock);
    }

    atomic_store(&store->drain_job.is_posted, false);
    /* After the commit log has stopped, no retry can succeed. */
    if (!atomic_load(&store->closing) &&
        (atomic_load(&changes->buffered_bytes) || atomic_load(&changes->is_failing)) &&
        lsmi_log_check_usable(store->log, NULL) == BASE_OK &&
        !atomic_exchange(&store->drain_job.is_posted, true)) {
        job->delay_ns = choose_drain_delay(changes);
        return BASE_STEP_WAIT;
    }

    lsmi_job_done(store);
    return BASE_STEP_DONE;
}

static void schedule_drain(struct lsm_store *store)
{
    struct lsmi_changes *changes = &store->changes;
    if (atomic_load(&store->drain_job.is_posted) || !store->replayed ||
        atomic_load(&store->closing) || atomic_exchange(&store->drain_job.is_posted, true))
        return;
    store->drain_job.base.delay_ns = choose_drain_delay(changes);
    lsmi_job_post(store, &store->drain_job.base);
}

int lsmi_changes_make_room(struct lsm_store *store, struct base_err *err)
{
    struct lsmi_changes *changes = &store->changes;
    int rc;

    pthread_mutex_lock(&changes->io_lock);
    /* The directory and the state file of a new log also need space. */
    while ((rc = drain_all(store, URGENT, err)) == BASE_E_NOSPACE &&
           lsmi_changes_discard_oldest(changes, NULL) == BASE_OK)
        ;
    if (rc == BASE_E_NOSPACE && !lsmi_changes_needs_drain(changes)) /* a part has fitted */
        rc = BASE_OK;
    if (rc == BASE_OK)
        base_err_clear(err);
    pthread_mutex_unlock(&changes->io_lock);

    if (rc == BASE_OK || rc == BASE_E_NOMEM)
        return rc;
    if (lsmi_log_check_usable(store->log, err) != BASE_OK)
        return BASE_E_STOPPED;

    atomic_fetch_add(&changes->refused_writes, 1);
    if (rc == BASE_E_NOSPACE)
        return base_err_wrap(err, rc,
                             "tables with cdc = true accept no writes until the disk of "
                             "cdc_raw_directory has space; free some, or release consumed changes "
                             "with `ringlet cdc trim`");
    return base_err_wrap(err, BASE_E_UNAVAILABLE,
                         "tables with cdc = true accept no writes until the disk of "
                         "cdc_raw_directory works again");
}

int lsmi_changes_save_upto(struct lsm_table *table, uint64_t upto, struct base_err *err)
{
    struct lsm_store *store = table->store;
    struct lsmi_capture *c = &table->capture;
    if (!atomic_load(&c->is_on))
        return BASE_OK;
    pthread_mutex_lock(&store->changes.io_lock);
    int rc = c->log && (!c->log->is_durable || c->log->saved.captured_upto < upto)
                 ? drain_table(table, upto, URGENT, err)
                 : BASE_OK;
    /* The changes stay in memory. If a crash loses them, the next start raises the floor. */
    if (rc != BASE_OK && lsmi_now_ns(store) + 1 - c->failing_since_ns >= FAILURE_GRACE_NS)
        rc = BASE_OK;
    pthread_mutex_unlock(&store->changes.io_lock);
    return rc;
}

/* Capturing. */

/* Returns the epoch that new changes carry. It comes from lsm_changes_note_schema, so that all
 * replicas agree on it. The table's own epoch equals the schema's only until the replay ends. */
static uint64_t get_truncated_epoch(struct lsm_table *table)
{
    return table->capture.schema.is_known || table->store->replayed
               ? table->capture.schema.truncated_epoch
               : atomic_load(&table->truncated_epoch);
}

/* Appends a change for which the space is reserved, at `position` or later, and returns its size.
 * The caller holds capture_lock. */
static size_t capture_change(struct lsm_table *table, uint64_t position, struct lsm_change change)
{
    struct lsmi_capture *c = &table->capture;
    const size_t before = c->pending.len;
    change.position = position > c->last ? position : c->last + 1;
    change.truncated_epoch = get_truncated_epoch(table);
    lsmi_change_put(&c->pending, c->last, &change);
    c->last = change.position;
    c->unmarked_bytes += c->pending.len - before;
    return c->pending.len - before;
}

static int refuse_write(struct lsm_table *table, uint64_t size_bytes, struct base_err *err)
{
    struct lsmi_desc *desc = lsmi_desc_acquire(table);
    const int rc =
        lsmi_changes_refuse_write(&table->store->changes, desc->desc.name, size_bytes, err);
    lsmi_desc_release(desc);
    return rc;
}

int lsm_changes_check_space(struct lsm_table *table, struct base_err *err)
{
    struct lsmi_changes *changes = &table->store->changes;
    if (!atomic_load(&table->capture.may_block))
        return BASE_OK;
    if (lsmi_changes_needs_drain(changes) && lsmi_changes_get_failure(changes, err))
        return base_err_wrap(err, BASE_E_NOSPACE, "the buffers of the change logs are full");
    return lsmi_changes_has_space(changes, 0, false) ? BASE_OK : refuse_write(table, 0, err);
}

static struct base_slice get_mutation(const struct lsmi_write_group *group, size_t i)
{
    const uint8_t *end =
        i + 1 < group->count ? group->entries[i + 1].start : group->bytes.data + group->bytes.len;
    return base_slice(group->entries[i].start, (size_t)(end - group->entries[i].start));
}

int lsmi_changes_admit(struct lsm_store *store, const struct lsmi_write_group *group,
                       bool is_decided, struct base_err *err)
{
    BASE_ASSERT_READ_LOCKED(&store->write_gate);

    if (!store->changes.blocks_writes ||
        lsmi_changes_has_space(&store->changes, group->bytes.len, is_decided))
        return BASE_OK;
    struct lsm_table *blocking = NULL;
    size_t size = 0;
    for (size_t i = 0; i < group->count; i++)
        if (atomic_load(&group->entries[i].table->capture.may_block)) {
            blocking = group->entries[i].table;
            size += get_mutation(group, i).len;
        }
    return !blocking || lsmi_changes_has_space(&store->changes, size, is_decided)
               ? BASE_OK
               : refuse_write(blocking, size, err);
}

static bool reserve_buffers(const struct lsmi_write_group *group)
{
    bool ok = true;
    for (size_t i = 0; i < group->count; i++) {
        struct lsmi_capture *c = &group->entries[i].table->capture;
        if (c->log) {
            c->reserved += LSMI_CHANGE_OVERHEAD_MAX + get_mutation(group, i).len;
            ok = ok && base_buf_reserve(&c->pending, c->reserved) == BASE_OK;
        }
    }
    return ok;
}

int lsmi_changes_begin_write(struct lsm_store *store, const struct lsmi_write_group *group,
                             uint64_t *position, unsigned *generation, struct base_err *err)
{
    BASE_ASSERT_READ_LOCKED(&store->write_gate);

    struct lsmi_changes *changes = &store->changes;
    const uint64_t now = choose_position(changes, 0), threshold = changes->buffer_size_max / 4;
    size_t size = 0;

    pthread_mutex_lock(&changes->capture_lock);
    const int rc = reserve_buffers(group) ? lsmi_log_append(store->log, group->bytes,
                                                            (uint32_t)group->count, position, err)
                                          : base_err_no_memory(err, "write");

    for (size_t i = 0; i < group->count; i++) {
        struct lsm_table *table = group->entries[i].table;
        table->capture.reserved = 0;
        if (rc == BASE_OK && table->capture.log)
            size +=
                capture_change(table, now, (struct lsm_change){.bytes = get_mutation(group, i)});
    }

    for (size_t i = 0; rc == BASE_OK && i < group->count; i++)
        if (group->entries[i].table->capture.log)
            lsmi_capture_add_mark(changes, &group->entries[i].table->capture,
                                  *position + lsmi_record_size(group->bytes.len));

    *generation = changes->generation;
    if (rc == BASE_OK)
        atomic_fetch_add(&changes->writers[*generation], 1);
    const uint64_t before = atomic_fetch_add(&changes->buffered_bytes, size);
    pthread_mutex_unlock(&changes->capture_lock);

    /* Once the buffers are a quarter full, the drain job runs without its delay. */
    if (BASE_UNLIKELY(before < threshold && before + size >= threshold) &&
        base_executor_withdraw(store->options.executor, &store->drain_job.base)) {
        store->drain_job.base.delay_ns = 0;
        base_executor_post(store->options.executor, &store->drain_job.base);
    }
    schedule_drain(store);
    return rc;
}

int lsmi_changes_replay_group(struct lsm_store *store, uint64_t position, uint64_t end,
                              struct base_slice group, struct base_err *err)
{
    struct lsmi_changes *changes = &store->changes;
    struct base_reader in = base_reader(group);
    struct model_mutation m;
    int rc = BASE_OK;

    if (!changes->has_replay_work)
        return BASE_OK;
    /* Reserve first, so that no drain can save a part of the group. */
    const uint64_t now = choose_position(changes, 0);
    pthread_mutex_lock(&changes->capture_lock);
    for (int pass = 0; pass < 2; pass++, in = base_reader(group))
        for (const uint8_t *at = in.next; base_reader_left(&in) && model_mutation_decode(&in, &m);
             at = in.next) {
            struct lsm_table *table = lsmi_table_lookup(store, m.table_id);
            if (!table || !table->capture.log || position < table->capture.replay_from)
                continue;
            const struct lsm_change change = {.bytes = base_slice(at, (size_t)(in.next - at))};
            struct lsmi_capture *c = &table->capture;
            c->reserved = pass ? 0 : c->reserved + LSMI_CHANGE_OVERHEAD_MAX + change.bytes.len;
            if (rc == BASE_OK && !pass && base_buf_reserve(&c->pending, c->reserved) != BASE_OK)
                rc = base_err_no_memory(err, "capture changes");
            if (rc == BASE_OK && pass)
                atomic_fetch_add(&changes->buffered_bytes, capture_change(table, now, change));
        }

    if (rc == BASE_OK)
        changes->replayed_upto = end;
    while (rc == BASE_OK && base_reader_left(&in) && model_mutation_decode(&in, &m)) {
        struct lsm_table *table = lsmi_table_lookup(store, m.table_id);
        if (table && table->capture.log && position >= table->capture.replay_from)
            lsmi_capture_add_mark(changes, &table->capture, end);
    }
    pthread_mutex_unlock(&changes->capture_lock);

    /* If the drain fails, the size of the commit log limits the buffers. */
    if (atomic_load(&changes->buffered_bytes) >= changes->buffer_size_max &&
        !atomic_load(&changes->is_failing)) {
        pthread_mutex_lock(&changes->io_lock);
        (void)!drain_all(store, ROUTINE, NULL);
        pthread_mutex_unlock(&changes->io_lock);
    }
    return rc;
}

/* Captures the changes that lead to `schema`. An empty definition leaves the last one unchanged. */
static int note_schema(struct lsm_table *table, const struct lsm_changes_schema *schema,
                       struct base_err *err)
{
    struct lsmi_changes *changes = &table->store->changes;
    struct lsmi_capture *c = &table->capture;
    const bool has_definition = schema->definition.len > 0;
    const uint64_t now = choose_position(changes, 0);
    uint8_t digest[BASE_DIGEST_LEN];
    size_t size = 0;
    base_digest(schema->definition.data, schema->definition.len, digest);

    pthread_mutex_lock(&changes->capture_lock);
    const bool is_first = has_definition && !c->schema.is_known;
    const int rc =
        base_buf_reserve(&c->pending, 2 * LSMI_CHANGE_OVERHEAD_MAX + schema->definition.len);

    if (rc == BASE_OK && schema->truncated_epoch > c->schema.truncated_epoch) {
        const struct lsm_change change = {LSM_CHANGE_TRUNCATE, .epoch = schema->truncated_epoch};
        c->schema.truncated_epoch = schema->truncated_epoch;
        size += is_first ? 0 : capture_change(table, now, change);
    }

    if (rc == BASE_OK && has_definition && memcmp(digest, c->schema.digest, sizeof digest) != 0) {
        const struct lsm_change change = {LSM_CHANGE_SCHEMA, .epoch = schema->epoch,
                                          .bytes = schema->definition};
        memcpy(c->schema.digest, digest, sizeof digest);
        c->schema.is_known = true;
        size += is_first ? 0 : capture_change(table, now, change);
    }

    const bool has_new_quorum =
        rc == BASE_OK && schema->quorum && schema->quorum != c->schema.quorum;
    if (has_new_quorum) {
        if (c->schema.quorum && schema->quorum > c->schema.quorum)
            c->schema.raised_epoch = schema->epoch;
        c->schema.quorum = schema->quorum;
    }

    atomic_fetch_add(&changes->buffered_bytes, size);
    const bool is_changed = size || is_first || has_new_quorum;
    if (is_changed) {
        c->log->is_unsaved = true;
        atomic_store(&changes->must_drain, true);
    }
    pthread_mutex_unlock(&changes->capture_lock);

    if (is_changed)
        require_drain(table->store);
    return rc == BASE_OK ? rc : base_err_no_memory(err, "capture a schema change");
}

int lsm_changes_note_schema(struct lsm_table *table, const struct lsm_changes_schema *schema,
                            struct base_err *err)
{
    if (!atomic_load(&table->capture.is_on))
        return BASE_OK;
    pthread_mutex_lock(&table->store->changes.io_lock);
    const int rc = table->capture.log ? note_schema(table, schema, err) : BASE_OK;
    pthread_mutex_unlock(&table->store->changes.io_lock);
    return rc;
}

/* Starting and ending capture. */

/* Records that the log may lack changes, so that all existing cursors are refused. No writer may be
 * capturing changes. */
static void record_gap(struct lsm_table *table, uint64_t captured_upto, const char *cause)
{
    BASE_ASSERT_LOCKED(&table->store->changes.io_lock);

    struct lsmi_changes *changes = &table->store->changes;
    struct lsmi_capture *c = &table->capture;
    struct lsmi_desc *desc = lsmi_desc_acquire(table);
    base_logf(table->store->options.log, BASE_LOG_WARN,
              "the change log of %s may be incomplete, because %s; its consumers must start again",
              desc->desc.name, cause);
    lsmi_desc_release(desc);
    atomic_fetch_sub(&changes->buffered_bytes, c->pending.len + c->sealed.len);
    c->pending.len = c->sealed.len = c->mark_count = 0;
    c->last = choose_position(changes, c->last);
    c->log->state.load = (struct lsmi_change_load){0};
    c->log->is_load_committed = false;
    c->log->state.captured_upto = c->replay_from = captured_upto;
    lsmi_change_log_raise_floor(c->log, c->last);
    atomic_store(&changes->must_drain, true);
}

/* Decides whether a load that a crash interrupted has committed, and detects the writes that were
 * flushed without being captured. */
static void recover_log(struct lsm_table *table)
{
    BASE_ASSERT_LOCKED(&table->store->manifest_lock);
    BASE_ASSERT_LOCKED(&table->store->changes.io_lock);

    const struct lsmi_manifest *manifest = &table->store->manifest;
    struct lsmi_change_log *log = table->capture.log;
    const struct lsmi_change_load load = log->state.load;

    /* While the state file names the load's SSTable, no other one may get its ID. */
    if (table->store->next_id <= load.sstable_id)
        table->store->next_id = load.sstable_id + 1;

    log->is_load_committed = load.sstable_id && lsmi_manifest_find(manifest, load.sstable_id);
    if (log->is_load_committed)
        table->capture.last = load.base + load.count;
    else
        log->state.load = (struct lsmi_change_load){0};

    if (log->state.captured_upto < table->replay_from)
        record_gap(table, table->replay_from, "writes were flushed without being captured");
    else if (load.sstable_id && !log->is_load_committed &&
             manifest->next_id != load.next_sstable_id)
        record_gap(table, log->state.captured_upto, "the outcome of a bulk load is unknown");

    lsmi_change_log_remove_loads(log, 0);
}

/* Removes the log that *link points to. */
static void remove_log(struct lsm_store *store, struct lsmi_change_log **link)
{
    BASE_ASSERT_LOCKED(&store->changes.io_lock);

    struct lsmi_change_log *log = *link;
    struct base_err err = {0};
    *link = log->next;
    if (lsmi_change_log_remove(log, &err) != BASE_OK)
        base_logf(store->options.log, BASE_LOG_WARN,
                  "cannot remove a change log until the next start: %s", err.text);
    lsmi_change_log_free(log);
}

static int start_capture(struct lsm_table *table, struct base_err *err)
{
    BASE_ASSERT_LOCKED(&table->store->manifest_lock);
    BASE_ASSERT_LOCKED(&table->store->changes.io_lock);

    struct lsm_store *store = table->store;
    struct lsmi_changes *changes = &store->changes;
    struct lsmi_capture *c = &table->capture;
    struct lsmi_change_log *log =
        store->replayed ? NULL : lsmi_changes_find_own_log(changes, table->id);
    if (!log) {
        struct base_uuid id;
        store->options.random->ops->fill(store->options.random, id.bytes, sizeof id.bytes);
        if (!(log = lsmi_changes_add_log(changes, table->id, id)))
            return base_err_no_memory(err, "capture changes");
    }

    lsmi_lock_exclusive(store);
    if (!log->is_durable) {
        log->state.captured_upto =
            store->replayed ? lsmi_store_position(store) : table->replay_from;
        log->state.is_optional = !store->replayed;
        atomic_store(&changes->must_drain, true);
    }

    log->table = table;
    log->capture = c;
    c->log = log;
    c->last = log->state.last;
    c->schema = log->state.schema;
    c->replay_from = log->state.captured_upto;

    base_buf_init(&c->pending, SIZE_MAX / 2);
    base_buf_init(&c->sealed, SIZE_MAX / 2);
    atomic_store(&c->may_block, changes->blocks_writes && !log->state.is_optional);
    atomic_store(&c->bounds.is_known, false);
    atomic_store(&c->is_on, true);
    lsmi_unlock_exclusive(store);

    if (store->replayed)
        return BASE_OK;
    changes->has_replay_work = true;
    if (log->is_durable) {
        recover_log(table);
    } else if (table->replay_from || table->version->sstable_count) {
        /* The replay cannot capture what was flushed or loaded while the table had no log. */
        c->last = choose_position(changes, c->last);
        lsmi_change_log_raise_floor(log, c->last);
    }
    return BASE_OK;
}

int lsmi_changes_start(struct lsm_table *table, struct base_err *err)
{
    struct lsm_store *store = table->store;
    struct lsmi_changes *changes = &store->changes;
    if (!changes->is_configured || store->options.read_only || atomic_load(&table->capture.is_on))
        return BASE_OK;

    if (changes->is_disabled) {
        struct lsmi_desc *desc = lsmi_desc_acquire(table);
        base_logf(store->options.log, BASE_LOG_WARN,
                  "%s has cdc = true, but captures no changes because cdc_enabled is false",
                  desc->desc.name);
        lsmi_desc_release(desc);
        return BASE_OK;
    }

    if (changes->open_error.code && !store->replayed)
        return base_err_set(err, changes->open_error.code,
                            "cannot open the change logs: %s; repair cdc_raw_directory, or set "
                            "cdc_enabled to false",
                            changes->open_error.text);

    pthread_mutex_lock(&store->manifest_lock);
    pthread_mutex_lock(&changes->io_lock);
    const int rc = start_capture(table, err);
    pthread_mutex_unlock(&store->manifest_lock);
    if (rc == BASE_OK && store->replayed)
        require_drain(store);
    pthread_mutex_unlock(&changes->io_lock);
    return rc;
}

static void stop_capture(struct lsm_table *table)
{
    BASE_ASSERT_LOCKED(&table->store->changes.io_lock);

    struct lsmi_capture *c = &table->capture;
    BASE_ASSERT(c->log->table == table);
    lsmi_lock_exclusive(table->store);
    c->log->table = NULL;
    c->log->capture = NULL;
    c->log = NULL;
    atomic_store(&c->is_on, false);
    atomic_store(&c->may_block, false);
    lsmi_unlock_exclusive(table->store);
    atomic_fetch_sub(&table->store->changes.buffered_bytes, c->pending.len + c->sealed.len);
    base_buf_fini(&c->pending);
    base_buf_fini(&c->sealed);
    free(c->marks);
    c->marks = NULL;
    c->mark_count = c->mark_cap = c->unmarked_bytes = 0;
    c->failing_since_ns = 0;
}

void lsmi_changes_stop(struct lsm_table *table)
{
    struct lsmi_changes *changes = &table->store->changes;
    if (!atomic_load(&table->capture.is_on))
        return;
    pthread_mutex_lock(&changes->io_lock);
    stop_capture(table);
    for (struct lsmi_change_log **link = &changes->logs; *link;)
        if (base_uuid_equal((*link)->table_id, table->id))
            remove_log(table->store, link);
        else
            link = &(*link)->next;
    lsmi_changes_count_space(changes);
    pthread_mutex_unlock(&changes->io_lock);
}

int lsmi_changes_note_salvage(struct lsm_store *store, struct base_err *err)
{
    pthread_mutex_lock(&store->changes.io_lock);
    for (struct lsmi_change_log *log = store->changes.logs; log; log = log->next)
        if (log->table)
            record_gap(log->table, log->state.captured_upto, "the commit log is corrupt");
    const int rc = drain_all(store, ROUTINE, err);
    pthread_mutex_unlock(&store->changes.io_lock);
    return rc;
}

void lsmi_changes_finish_replay(struct lsm_store *store)
{
    struct lsmi_changes *changes = &store->changes;
    const uint64_t position = lsmi_store_position(store);

    pthread_mutex_lock(&changes->io_lock);
    for (struct lsmi_change_log **link = &changes->logs, *log; (log = *link);) {
        const struct lsm_table *table = lsm_table_find(store, log->table_id);
        const bool is_wanted = table && table->capture.log;
        if (log->table && log->state.captured_upto > position)
            record_gap(log->table, position, "the store is older than the log");
        if (log->table || (is_wanted && log->is_durable && log->state.is_adopted)) {
            link = &log->next;
            continue;
        }

        if (is_wanted && !log->is_durable)
            base_logf(store->options.log, BASE_LOG_WARN,
                      "removing a change log in %s whose state file is missing or corrupt",
                      changes->config.root);
        remove_log(store, link);
    }

    lsmi_changes_count_space(changes);
    require_drain(store);
    pthread_mutex_unlock(&changes->io_lock);
}

void lsmi_changes_init(struct lsm_store *store)
{
    pthread_mutex_init(&store->changes.io_lock, NULL);
    pthread_mutex_init(&store->changes.capture_lock, NULL);
    pthread_mutex_init(&store->changes.status_lock, NULL);
    store->changes.buffer_size_max = LSMI_CHANGE_BUFFER_MAX;
    lsmi_store_job_init(&store->drain_job, store, "change logs", BASE_LANE_FLUSH, drain_step);
    store->drain_job.base.is_timer = true;
}

int lsm_changes_configure(struct lsm_store *store, const struct lsm_changes_options *options,
                          struct base_err *err)
{
    BASE_ASSERT(!store->changes.is_configured && store->tables.count == 0);
    return lsmi_changes_open(&store->changes, &store->options, options, err);
}

void lsmi_changes_close(struct lsm_store *store)
{
    pthread_mutex_lock(&store->changes.io_lock);
    if (store->replayed) /* after a failure, the next replay captures the rest */
        (void)!drain_all(store, ROUTINE, NULL);
    for (struct lsmi_change_log *log = store->changes.logs; log; log = log->next)
        if (log->table)
            stop_capture(log->table);
    pthread_mutex_unlock(&store->changes.io_lock);
}

void lsmi_changes_fini(struct lsm_store *store)
{
    lsmi_change_logs_free(store->changes.logs);
    pthread_mutex_destroy(&store->changes.io_lock);
    pthread_mutex_destroy(&store->changes.capture_lock);
    pthread_mutex_destroy(&store->changes.status_lock);
}

/* Loads. */

int lsmi_changes_open_load(struct lsm_table *table, uint64_t sstable_id,
                           struct lsmi_load_changes **out, struct base_err *err)
{
    struct lsmi_changes *changes = &table->store->changes;
    struct lsmi_capture *c = &table->capture;
    *out = NULL;
    if (!atomic_load(&c->is_on))
        return BASE_OK;

    pthread_mutex_lock(&changes->io_lock);
    int rc = atomic_load(&c->may_block) && !lsmi_changes_has_space(changes, 0, false)
                 ? refuse_write(table, 0, err)
                 : BASE_OK;
    if (rc == BASE_OK && c->log)
        rc = drain_table(table, 0, URGENT, err);
    if (rc == BASE_OK && c->log &&
        !(*out = lsmi_load_changes_new(c->log, sstable_id, get_truncated_epoch(table),
                                       changes->size_max, !atomic_load(&c->may_block))))
        rc = base_err_no_memory(err, "capture changes");
    pthread_mutex_unlock(&changes->io_lock);
    return rc;
}

int lsmi_changes_prepare_load(struct lsm_table *table, struct lsmi_load_changes *load,
                              uint64_t *total_bytes, struct base_err *err)
{
    BASE_ASSERT_LOCKED(&table->store->manifest_lock);
    BASE_ASSERT_LOCKED(&table->store->changes.io_lock);
    BASE_ASSERT_WRITE_LOCKED(&table->store->write_gate);

    struct lsmi_changes *changes = &table->store->changes;
    struct lsmi_capture *c = &table->capture;
    if (!c->log)
        return BASE_OK;
    if (!load || load->is_orphaned || !base_uuid_equal(load->files->id, c->log->id) ||
        load->truncated_epoch != get_truncated_epoch(table))
        return base_err_set(err, BASE_E_CONFLICT,
                            "a table was truncated or its cdc option was set during the commit; "
                            "nothing was written: run the transaction again");

    /* A load whose writes have all lost to newer ones has no changes. It is not recorded, because
     * the log would then end at a position that no segment has. */
    if (!load->is_oversized && !load->files->state.last)
        return BASE_OK;

    if (atomic_load(&c->may_block)) {
        *total_bytes +=
            load->is_oversized ? 2 * changes->size_max : lsmi_change_log_get_size(load->files);
        if (!lsmi_changes_has_space(changes, *total_bytes, false))
            return refuse_write(table, *total_bytes, err);
    }

    BASE_TRY(drain_table(table, 0, URGENT, err));
    load->is_recorded = true;
    c->log->state.load =
        (struct lsmi_change_load){.sstable_id = load->files->load_id,
                                  .next_sstable_id = table->store->manifest.next_id,
                                  .base = choose_position(changes, c->last),
                                  .count = load->is_oversized ? 0 : load->files->state.last,
                                  .is_discarded = load->is_oversized};
    c->log->is_unsaved = true;
    return lsmi_change_log_save(c->log, err);
}

void lsmi_changes_end_load(struct lsm_table *table, struct lsmi_load_changes *load,
                           enum lsmi_load_outcome outcome)
{
    BASE_ASSERT_LOCKED(&table->store->manifest_lock);
    BASE_ASSERT_LOCKED(&table->store->changes.io_lock);
    BASE_ASSERT_WRITE_LOCKED(&table->store->write_gate);

    struct lsmi_capture *c = &table->capture;
    if (!load || !load->is_recorded)
        return;
    if (outcome == LSMI_LOAD_COMMITTED) {
        c->last = c->log->state.load.base + c->log->state.load.count;
        c->log->is_load_committed = true;
        atomic_fetch_add(&table->store->changes.discarded_bytes, load->discarded_bytes);
    } else if (outcome == LSMI_LOAD_FAILED) {
        c->log->state.load = (struct lsmi_change_load){0};
        c->log->is_unsaved = true;
    } else {
        record_gap(table, c->log->state.captured_upto, "the outcome of a bulk load is unknown");
    }
    require_drain(table->store);
    /* The files must stay if the state file may still name them. */
    load->is_recorded = c->log->is_load_committed || c->log->is_unsaved;
}

/* Reading. */

/* Brings the table's logs up to date, or sets *is_incomplete if the disk is too full for that. */
static int refresh_logs(struct lsm_store *store, struct base_uuid table_id, bool *is_incomplete,
                        struct base_err *err)
{
    BASE_ASSERT_LOCKED(&store->changes.io_lock);

    struct lsmi_changes *changes = &store->changes;
    if (store->options.read_only && changes->is_configured) {
        lsmi_change_logs_free(changes->logs);
        return lsmi_change_logs_open(&changes->config, &changes->logs, err);
    }
    for (struct lsmi_change_log *log = changes->logs; log; log = log->next)
        if (log->table && base_uuid_equal(log->table_id, table_id)) {
            /* The consumer must be able to read and trim what fills the disk. */
            const int rc = drain_table(log->table, 0, ROUTINE, err);
            *is_incomplete = rc == BASE_E_NOSPACE && log->is_durable;
            if (!*is_incomplete)
                return rc;
            base_err_clear(err);
        }
    return BASE_OK;
}

int lsm_changes_list_logs(struct lsm_store *store, struct base_uuid table_id,
                          int (*visit)(void *ctx, const struct lsm_change_log *log), void *ctx,
                          struct base_err *err)
{
    struct lsm_change_log *found = NULL;
    size_t count = 0, cap = 0;
    bool is_incomplete = false;

    pthread_mutex_lock(&store->changes.io_lock);
    int rc = refresh_logs(store, table_id, &is_incomplete, err);
    for (struct lsmi_change_log *log = store->changes.logs; rc == BASE_OK && log; log = log->next) {
        if (!log->is_durable || !base_uuid_equal(log->table_id, table_id))
            continue;
        if (base_array_reserve((void **)&found, &cap, count + 1, sizeof *found) == BASE_OK)
            found[count++] = (struct lsm_change_log){log->id,
                                                     log->saved.floor,
                                                     log->saved.last,
                                                     lsmi_change_log_get_size(log),
                                                     log->saved.schema.truncated_epoch,
                                                     log->saved.is_adopted,
                                                     is_incomplete && log->table,
                                                     log->saved.schema.raised_epoch};
        else
            rc = base_err_no_memory(err, "list change logs");
    }
    pthread_mutex_unlock(&store->changes.io_lock);

    if (rc == BASE_OK && store->changes.is_disabled)
        rc = base_err_set(err, BASE_E_CONFIG,
                          "the node captures no changes; start it with cdc_enabled set to true");
    else if (rc == BASE_OK && count == 0)
        rc = base_err_set(err, BASE_E_NOTFOUND, "the table has no change log on this node");

    for (size_t i = 0; rc == BASE_OK && i < count; i++)
        rc = visit(ctx, &found[i]);
    free(found);
    return rc;
}

int lsm_changes_export(struct lsm_store *store, const struct lsm_changes_at *at, size_t size_max,
                       struct base_buf *piece, uint64_t *next, struct base_err *err)
{
    struct lsmi_change_log *log;
    BASE_TRY(lsmi_changes_lock_log(&store->changes, at, &log, err));
    int rc = log->table ? drain_table(log->table, 0, ROUTINE, err) : BASE_OK;
    if (rc == BASE_OK)
        rc = lsmi_change_log_export(log, at->position, size_max, piece, next, err);
    pthread_mutex_unlock(&store->changes.io_lock);
    return rc;
}

void lsm_changes_get_stats(struct lsm_store *store, struct lsm_changes_stats *stats)
{
    struct lsmi_changes *changes = &store->changes;
    *stats = (struct lsm_changes_stats){.size_bytes = atomic_load(&changes->disk_bytes),
                                        .discarded_bytes = atomic_load(&changes->discarded_bytes),
                                        .refused_writes = atomic_load(&changes->refused_writes)};
}
