/* Retention and garbage collection. The horizon moves from one checkpoint to the next. The objects
 * that this checkpoint has replaced are then deleted, and so are the chunks between the two, which
 * hold the older record and the uploads of failed writers.
 *
 * 1. The horizon reaches a checkpoint only when the retention time has passed on the servers'
 *    clock, counted from a reading that was taken after that checkpoint was committed. Only a
 *    purge overrides this.
 * 2. A collector deletes only what the history register has listed, and records its progress
 *    afterwards. Any number of collectors can therefore run, pause or die.
 * 3. No lost object and no reading of a clock that was ahead stops the collector. It skips a
 *    lost record, finds garbage without its list, and replaces a reading that lies in the future
 *    with a later one. Only the record and the map of the latest checkpoint are indispensable. */
#include "base/scoped.h"
#include "features/pages/protocol/protocol_private.h"

#define RECHECK_MS UINT64_C(60000)        /* another client may shorten the retention time */
#define PURGE_GRACE_NS (1000 * PAGESI_MS) /* lets short transactions finish with their snapshots */
#define BACKOFF_NS (2000 * PAGESI_MS) /* after a failure, or when another collector is at work */

/* Returns the delay until the next step if the time is `now_ms`, or PAGES_NEVER. */
static uint64_t get_delay_ns(const struct pagesi_head *head, uint64_t now_ms)
{
    const struct model_db_history *history = &head->history;
    if (!model_db_is_deleting(history) && history->horizon == head->state.tip.base.sequence)
        return PAGES_NEVER;
    return pagesi_min(pagesi_max(history->due_ms, now_ms) - now_ms, RECHECK_MS) * PAGESI_MS;
}

/* Deletes the objects in the first part of next->garbage, and moves on to the next part. */
static int delete_garbage(struct pagesi_head *head, struct model_db_history *next)
{
    struct pagesi_wanted wanted = {next->garbage, pagesi_position(PAGESI_GARBAGE, 0), NULL};
    struct pagesi_entry *part;
    BASE_SCOPED(struct model_db_ref, refs, 1 + PAGES_BATCH_MAX, NULL);
    BASE_TRY(pagesi_load(head, next->horizon, &wanted, 1, &part, NULL));

    const size_t count =
        part->len <= (1 + PAGES_BATCH_MAX) * sizeof *refs ? part->len / sizeof *refs : 0;
    memcpy(refs, part->data, count * sizeof *refs);
    pagesi_cache_discard(head->config->cache, part);
    if (count < 2)
        return BASE_E_CORRUPT;

    qsort(refs + 1, count - 1, sizeof *refs, pagesi_compare_refs);
    if (refs[1].chunk == 0 || refs[count - 1].chunk >= next->garbage.chunk)
        return BASE_E_CORRUPT;

    BASE_TRY(head->store->ops->delete_objects(head->store, refs + 1, count - 1, NULL));
    next->garbage = refs[0];
    return BASE_OK;
}

/* Finds the earliest checkpoint after `sequence` whose record can be reached and has no reading
 * after `limit_ms`, or else the latest one. Copies the fixed part of its record. */
static int find_earliest(struct pagesi_head *head, uint64_t sequence, uint64_t limit_ms,
                         struct model_db_link *found, struct pagesi_checkpoint *record)
{
    struct pagesi_entry *entry;
    *found = head->state.tip.base;
    BASE_TRY(pagesi_load_checkpoint(head, *found, &entry, NULL));
    *record = *pagesi_get_record(entry);
    pagesi_cache_release(head->config->cache, entry);

    for (unsigned level = PAGESI_SKIP_LEVELS; level > 0;) {
        const struct model_db_link link = record->earlier[level - 1];
        entry = NULL;
        const int rc =
            link.sequence > sequence ? pagesi_load_checkpoint(head, link, &entry, NULL) : BASE_OK;
        if (rc != BASE_OK && rc != BASE_E_CORRUPT)
            return rc;

        if (entry && pagesi_get_record(entry)->previous_seen_ms <= limit_ms) {
            *found = link;
            *record = *pagesi_get_record(entry);
        } else {
            level--;
        }
        pagesi_cache_release(head->config->cache, entry);
    }
    return BASE_OK;
}

/* Performs one step in place of a lost list. Returns CORRUPT if the horizon's map is lost too. */
static int delete_unlisted(struct pagesi_head *head, struct model_db_history *next)
{
    struct model_db_link link;
    struct pagesi_checkpoint record;
    BASE_TRY(find_earliest(head, next->horizon - 1, UINT64_MAX, &link, &record));
    if (link.sequence != next->horizon || next->garbage.chunk > link.record.chunk)
        return BASE_E_CORRUPT;

    next->garbage.checksum = 0;
    return pagesi_delete_unlisted(head, record.root, &next->garbage.chunk);
}

static int delete_batch(struct pagesi_head *head, struct model_db_history *next)
{
    const uint64_t first = next->sweep_from;
    const size_t count = pagesi_min(next->sweep_to - first, head->config->limits->batch_objects);
    next->sweep_from += count;

    if (count > 0)
        BASE_TRY(head->store->ops->delete_chunks(head->store, first, count, NULL));
    if (!next->garbage.chunk)
        return BASE_OK;

    const int rc = next->garbage.checksum ? delete_garbage(head, next) : BASE_E_CORRUPT;
    return rc == BASE_E_CORRUPT ? delete_unlisted(head, next) : rc;
}

/* Moves the horizon to the next checkpoint, or else notes when that is due. */
static int advance_horizon(struct pagesi_head *head, uint64_t now_ms, struct model_db_history *next)
{
    const uint64_t limit_ms = now_ms + PAGESI_CLOCK_SKEW_MAX_MS;
    struct model_db_link link, later_link;
    struct pagesi_checkpoint record, later;
    BASE_TRY(find_earliest(head, next->horizon, UINT64_MAX, &link, &record));
    BASE_TRY(find_earliest(head, link.sequence, limit_ms, &later_link, &later));
    const bool has_reading = later.sequence > link.sequence && later.previous_seen_ms <= limit_ms;

    /* The readings are rounded down, hence the additional millisecond. */
    next->due_ms =
        (has_reading ? later.previous_seen_ms : next->seen_ms) + next->retention_s * 1000 + 1;
    if (now_ms < next->due_ms && record.sequence > next->purged)
        return BASE_OK;

    const bool is_listed = !next->garbage.chunk && record.earlier[0].sequence == next->horizon;
    next->due_ms = 0;
    next->horizon = record.sequence;
    next->garbage = is_listed ? record.garbage : (struct model_db_ref){link.record.chunk, 0};
    next->sweep_from = pagesi_max(1, record.earlier[0].record.chunk);
    next->sweep_to = record.first_chunk;
    return BASE_OK;
}

static int run_step(struct pagesi_head *head, uint64_t *now_ms)
{
    BASE_TRY(pagesi_read_registers(head, NULL));
    if (get_delay_ns(head, 0) == PAGES_NEVER)
        return BASE_OK;

    const uint64_t latest = head->state.tip.base.sequence;
    struct model_db_history next = head->history;
    BASE_TRY(pagesi_get_server_time(head, now_ms, NULL));
    if (next.seen_sequence < latest || next.seen_ms > *now_ms + PAGESI_CLOCK_SKEW_MAX_MS) {
        next.seen_sequence = latest;
        next.seen_ms = *now_ms;
    }
    if (model_db_is_deleting(&next) ||
        next.due_ms > *now_ms + next.retention_s * 1000 + 1 + PAGESI_CLOCK_SKEW_MAX_MS)
        next.due_ms = 0;

    /* If the horizon's map is lost, the next checkpoint's map determines what is garbage. */
    const bool deletes = model_db_is_deleting(&next);
    int rc = deletes ? delete_batch(head, &next) : BASE_OK;
    if (deletes ? rc == BASE_E_CORRUPT && next.horizon < latest : *now_ms >= next.due_ms)
        rc = advance_horizon(head, *now_ms, &next);
    BASE_TRY(rc);

    /* The search for a lost object reads the registers again. */
    if (next.version != head->history.version || next.horizon > latest)
        return BASE_E_CONDITION;
    if (memcmp(&next, &head->history, sizeof next) == 0)
        return BASE_OK;
    return pagesi_swap(head, MODEL_DB_SLOT_HISTORY, &next, BASE_SLICE_LIT(""), NULL);
}

uint64_t pagesi_collect(struct pagesi_head *head)
{
    uint64_t now_ms = 0;
    BASE_ASSERT(!head->retries);
    return run_step(head, &now_ms) == BASE_OK ? get_delay_ns(head, now_ms) : BACKOFF_NS;
}

void pagesi_continue_collection(struct pages_connection *db, size_t step_count)
{
    struct pages_host *host = db->config.host;
    const uint64_t now_ns = pagesi_now_ns(&db->config);
    if (step_count == 0 && now_ns < db->next_collection_check_ns)
        return;
    db->next_collection_check_ns = now_ns + BACKOFF_NS;

    uint64_t delay_ns = step_count ? 0 : get_delay_ns(&db->head, pagesi_get_wall_ms(&db->config));
    db->head.retries = false;
    for (; step_count > 0 && delay_ns == 0 && host->ops->sleep(host, 0); step_count--)
        delay_ns = pagesi_collect(&db->head);
    db->head.retries = true;

    if (delay_ns != PAGES_NEVER)
        (void)host->ops->schedule(host, PAGES_TASK_COLLECT, delay_ns, NULL);
}

/* Publishes the purge, after which any collector continues it, or else performs its next step. */
static int run_purge_step(struct pagesi_head *head, uint64_t sequence, struct base_err *err)
{
    if (head->history.purged >= sequence && !head->history.due_ms) {
        const int rc = run_step(head, &(uint64_t){0});
        return rc == BASE_E_CORRUPT ? pagesi_report_damage("the map of the latest commit", err)
                                    : base_err_explain(err, rc, "delete the history");
    }

    BASE_TRY(pagesi_read_registers(head, err));
    struct model_db_history next = head->history;
    next.purged = pagesi_max(next.purged, sequence);
    next.due_ms = 0;
    return pagesi_swap(head, MODEL_DB_SLOT_HISTORY, &next, BASE_SLICE_LIT(""), err);
}

int pagesi_delete_history(struct pages_connection *db, struct base_err *err)
{
    struct pagesi_head *head = &db->head;
    const uint64_t sequence = db->snapshot.tip.base.sequence;
    BASE_TRY(pagesi_sleep(&db->config, PURGE_GRACE_NS, err));

    struct pagesi_retry retry = {0};
    while (head->history.horizon < sequence + model_db_is_deleting(&head->history)) {
        const uint64_t version = head->history.version;
        int rc = run_purge_step(head, sequence, err);

        /* A failure does not count if another collector has made progress. */
        if (rc == BASE_OK || head->history.version != version)
            retry = (struct pagesi_retry){0};
        else if (!pagesi_should_retry(head, &retry, &rc, err))
            return rc;
    }
    return BASE_OK;
}

/* The size of the history. */

struct history_totals {
    uint64_t objects;                        /* replaced blocks and nodes of the map */
    uint64_t commits;                        /* archived ones */
    uint64_t sampled_commits, sampled_bytes; /* of the archives that were fetched */
};

/* Adds what the checkpoint at *link has replaced, and moves *link to the previous one. */
static int measure_checkpoint(struct pagesi_head *head, struct model_db_link *link,
                              struct history_totals *totals, struct base_err *err)
{
    enum { SAMPLE_BYTES = 16 << 20 };
    struct pagesi_entry *entry;
    BASE_TRY(pagesi_load_checkpoint(head, *link, &entry, err));
    const struct pagesi_checkpoint record = *pagesi_get_record(entry);
    const uint64_t commits = record.sequence - record.earlier[0].sequence - 1;
    pagesi_cache_release(head->config->cache, entry);
    *link = record.earlier[0];
    totals->commits += commits;

    /* The lists include the archive. */
    struct pagesi_wanted wanted = {record.garbage, pagesi_position(PAGESI_GARBAGE, 0), NULL};
    for (size_t skipped = 1 + (commits > 0); wanted.ref.chunk; skipped = 1) {
        BASE_TRY(pagesi_sleep(head->config, 0, err));
        BASE_TRY(pagesi_load(head, link->sequence, &wanted, 1, &entry, err));
        const size_t count = entry->len / sizeof wanted.ref;
        totals->objects += pagesi_max(count, skipped) - skipped;
        wanted.ref = count ? *(const struct model_db_ref *)(const void *)entry->data
                           : (struct model_db_ref){0};
        pagesi_cache_discard(head->config->cache, entry);
    }

    wanted = (struct pagesi_wanted){record.archive, pagesi_position(PAGESI_ARCHIVE, 0), NULL};
    if (commits > 0 && totals->sampled_bytes < SAMPLE_BYTES) {
        BASE_TRY(pagesi_load(head, link->sequence, &wanted, 1, &entry, err));
        totals->sampled_commits += commits;
        totals->sampled_bytes += entry->len;
        pagesi_cache_discard(head->config->cache, entry);
    }
    return BASE_OK;
}

int pages_measure_history(struct pages_connection *db, uint64_t *bytes, struct base_err *err)
{
    enum { CHECKPOINTS_MAX = 2048 };
    struct pagesi_head *head = &db->head;
    struct history_totals totals = {0};
    BASE_TRY(pages_begin(db, err));
    BASE_TRY(pagesi_read_registers(head, err));

    const uint64_t latest = db->snapshot.tip.base.sequence;
    struct model_db_link link = db->snapshot.tip.base;
    for (unsigned i = 0; i < CHECKPOINTS_MAX && link.sequence > head->history.horizon; i++) {
        const uint64_t sequence = link.sequence;
        BASE_TRY(pagesi_sleep(&db->config, 0, err));
        const int rc = measure_checkpoint(head, &link, &totals, err);
        if (rc != BASE_OK && rc != BASE_E_STALE && rc != BASE_E_CORRUPT)
            return rc;
        if (link.sequence == sequence)
            break;
    }
    base_err_clear(err);

    /* What was not measured is assumed to resemble the rest. */
    double sum = (double)totals.objects * PAGES_BLOCK_SIZE +
                 (double)totals.sampled_bytes * (double)totals.commits /
                     (double)pagesi_max(1, totals.sampled_commits);
    if (link.sequence > head->history.horizon && link.sequence < latest)
        sum *= (double)(latest - head->history.horizon) / (double)(latest - link.sequence);
    *bytes = (uint64_t)sum + db->snapshot.log_bytes;
    return BASE_OK;
}

int pages_get_retention(struct pages_connection *db, uint32_t *seconds, struct base_err *err)
{
    BASE_TRY(pagesi_read_registers(&db->head, err));
    *seconds = (uint32_t)db->head.history.retention_s;
    return BASE_OK;
}

int pages_set_retention(struct pages_connection *db, uint32_t seconds, struct base_err *err)
{
    struct pagesi_head *head = &db->head;
    struct pagesi_retry retry = {0};
    int rc;
    BASE_TRY(pagesi_prepare_write(head, err));

    do {
        BASE_TRY(pagesi_read_registers(head, err));
        if (head->history.retention_s == seconds && retry.count == 0)
            return BASE_OK;

        struct model_db_history next = head->history;
        next.retention_s = seconds;
        next.due_ms = 0;
        rc = pagesi_swap(head, MODEL_DB_SLOT_HISTORY, &next, BASE_SLICE_LIT(""), err);
    } while (pagesi_should_retry(head, &retry, &rc, err));

    if (rc == BASE_OK)
        pagesi_continue_collection(db, 1);
    return rc;
}
