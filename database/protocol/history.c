/* Retention and garbage collection. The horizon moves from one checkpoint to the next. The objects
 * that this checkpoint has replaced are then deleted, and so are the chunks between the two, which
 * hold the older record and the uploads of failed writers.
 *
 * 1. The horizon reaches a checkpoint only when the retention time has passed on the servers'
 *    clock, counted from a reading that was taken after that checkpoint was committed. Only a
 *    purge overrides this.
 * 2. A collector deletes only what the history register has listed, and records its progress
 *    afterwards. Any number of collectors can therefore run, pause or die. */
#include "database/protocol/protocol_private.h"

#define RECHECK_MS UINT64_C(60000)     /* another client may shorten the retention time */
#define PURGE_GRACE_NS (1000 * DBI_MS) /* lets short transactions finish with their snapshots */
#define BACKOFF_NS (2000 * DBI_MS)     /* after a failure, or when another collector is at work */

static bool is_deleting(const struct dbi_history *history)
{
    return history->garbage.chunk || history->sweep_from < history->sweep_to;
}

/* Returns the delay until the next step if the time is `now_ms`, or DB_NEVER. */
static uint64_t get_delay_ns(const struct dbi_head *head, uint64_t now_ms)
{
    const struct dbi_history *history = &head->history;
    if (!is_deleting(history) && history->horizon == head->state.tip.base.sequence)
        return DB_NEVER;
    return dbi_min(dbi_max(history->due_ms, now_ms) - now_ms, RECHECK_MS) * DBI_MS;
}

/* Deletes the objects in the first part of next->garbage, and moves on to the next part. */
static int delete_garbage(struct dbi_head *head, struct dbi_history *next)
{
    struct dbi_wanted wanted = {next->garbage, dbi_position(DBI_GARBAGE, 0)};
    struct dbi_entry *part;
    struct db_ref refs[1 + DB_BATCH_MAX];
    BASE_TRY(dbi_load(head, next->horizon, &wanted, 1, &part, NULL));

    const size_t count = part->len <= sizeof refs ? part->len / sizeof *refs : 0;
    memcpy(refs, part->data, count * sizeof *refs);
    dbi_cache_discard(head->config->cache, part);
    if (count < 2)
        return BASE_E_CORRUPT;

    qsort(refs + 1, count - 1, sizeof *refs, dbi_compare_refs);
    if (refs[1].chunk == 0 || refs[count - 1].chunk >= next->garbage.chunk)
        return BASE_E_CORRUPT;

    next->garbage = refs[0];
    return head->store->ops->delete_objects(head->store, refs + 1, count - 1, NULL);
}

static int delete_batch(struct dbi_head *head, struct dbi_history *next)
{
    const uint64_t first = next->sweep_from;
    const size_t count = dbi_min(next->sweep_to - first, head->config->limits->batch_objects);
    next->sweep_from += count;

    if (count > 0)
        BASE_TRY(head->store->ops->delete_chunks(head->store, first, count, NULL));
    return next->garbage.chunk ? delete_garbage(head, next) : BASE_OK;
}

/* Copies the fixed part of the record of the first checkpoint after `sequence`. */
static int read_next_record(struct dbi_head *head, struct dbi_link latest, uint64_t sequence,
                            struct dbi_checkpoint *out)
{
    struct dbi_entry *entry;
    BASE_TRY(dbi_find_checkpoint(head, latest, sequence + 1, &entry, NULL));
    *out = *dbi_get_record(entry);
    dbi_cache_release(head->config->cache, entry);
    return BASE_OK;
}

/* Moves the horizon to the next checkpoint, or else notes when that is due. */
static int advance_horizon(struct dbi_head *head, uint64_t now_ms, struct dbi_history *next)
{
    const struct dbi_link latest = head->state.tip.base;
    struct dbi_checkpoint record, successor = {.previous_seen_ms = next->seen_ms};
    BASE_TRY(read_next_record(head, latest, next->horizon, &record));
    if (record.sequence < latest.sequence)
        BASE_TRY(read_next_record(head, latest, record.sequence, &successor));

    /* The readings are rounded down, hence the additional millisecond. */
    next->due_ms = successor.previous_seen_ms + next->retention_s * 1000 + 1;
    if (now_ms < next->due_ms && record.sequence > next->purged)
        return BASE_OK;

    next->due_ms = 0;
    next->horizon = record.sequence;
    next->garbage = record.garbage;
    next->sweep_from = dbi_max(1, record.earlier[0].record.chunk);
    next->sweep_to = record.first_chunk;
    return BASE_OK;
}

static int run_step(struct dbi_head *head, uint64_t *now_ms)
{
    BASE_TRY(dbi_read_registers(head, NULL));
    if (get_delay_ns(head, 0) == DB_NEVER)
        return BASE_OK;

    struct dbi_history next = head->history;
    BASE_TRY(dbi_get_server_time(head, now_ms, NULL));
    if (next.seen_sequence < head->state.tip.base.sequence) {
        next.seen_sequence = head->state.tip.base.sequence;
        next.seen_ms = *now_ms;
    }

    if (is_deleting(&next))
        BASE_TRY(delete_batch(head, &next));
    else if (*now_ms >= next.due_ms)
        BASE_TRY(advance_horizon(head, *now_ms, &next));

    BASE_ASSERT(next.version == head->history.version);
    if (memcmp(&next, &head->history, sizeof next) == 0)
        return BASE_OK;
    return dbi_swap(head, DB_SLOT_HISTORY, &next, BASE_SLICE_LIT(""), NULL);
}

uint64_t dbi_collect(struct dbi_head *head)
{
    uint64_t now_ms = 0;
    BASE_ASSERT(!head->retries);
    return run_step(head, &now_ms) == BASE_OK ? get_delay_ns(head, now_ms) : BACKOFF_NS;
}

void dbi_continue_collection(struct db_connection *db, size_t step_count)
{
    struct db_host *host = db->config.host;
    const uint64_t now_ns = dbi_now_ns(&db->config);
    if (step_count == 0 && now_ns < db->next_collection_check_ns)
        return;
    db->next_collection_check_ns = now_ns + BACKOFF_NS;

    uint64_t delay_ns = step_count ? 0 : get_delay_ns(&db->head, dbi_get_wall_ms(&db->config));
    db->head.retries = false;
    for (; step_count > 0 && delay_ns == 0 && host->ops->sleep(host, 0); step_count--)
        delay_ns = dbi_collect(&db->head);
    db->head.retries = true;

    if (delay_ns != DB_NEVER)
        (void)host->ops->schedule(host, DB_TASK_COLLECT, delay_ns, NULL);
}

/* Publishes the purge, after which any collector continues it, or else performs its next step. */
static int run_purge_step(struct dbi_head *head, uint64_t sequence, struct base_err *err)
{
    if (head->history.purged >= sequence && !head->history.due_ms)
        return base_err_explain(err, run_step(head, &(uint64_t){0}), "delete the history");

    BASE_TRY(dbi_read_registers(head, err));
    struct dbi_history next = head->history;
    next.purged = dbi_max(next.purged, sequence);
    next.due_ms = 0;
    return dbi_swap(head, DB_SLOT_HISTORY, &next, BASE_SLICE_LIT(""), err);
}

int dbi_delete_history(struct db_connection *db, struct base_err *err)
{
    struct dbi_head *head = &db->head;
    const uint64_t sequence = db->snapshot.tip.sequence;
    BASE_TRY(dbi_sleep(&db->config, PURGE_GRACE_NS, err));

    struct dbi_retry retry = {0};
    while (head->history.horizon < sequence + is_deleting(&head->history)) {
        const uint64_t version = head->history.version;
        int rc = run_purge_step(head, sequence, err);

        /* A failure does not count if another collector has made progress. */
        if (rc == BASE_OK || head->history.version != version)
            retry = (struct dbi_retry){0};
        else if (!dbi_should_retry(head, &retry, &rc, err))
            return rc;
    }
    return BASE_OK;
}

int db_get_retention(struct db_connection *db, uint32_t *seconds, struct base_err *err)
{
    BASE_TRY(dbi_read_registers(&db->head, err));
    *seconds = (uint32_t)db->head.history.retention_s;
    return BASE_OK;
}

int db_set_retention(struct db_connection *db, uint32_t seconds, struct base_err *err)
{
    struct dbi_head *head = &db->head;
    struct dbi_retry retry = {0};
    int rc;
    BASE_TRY(dbi_prepare_write(head, err));

    do {
        BASE_TRY(dbi_read_registers(head, err));
        if (head->history.retention_s == seconds && retry.count == 0)
            return BASE_OK;

        struct dbi_history next = head->history;
        next.retention_s = seconds;
        next.due_ms = 0;
        rc = dbi_swap(head, DB_SLOT_HISTORY, &next, BASE_SLICE_LIT(""), err);
    } while (dbi_should_retry(head, &retry, &rc, err));

    if (rc == BASE_OK)
        dbi_continue_collection(db, 1);
    return rc;
}
