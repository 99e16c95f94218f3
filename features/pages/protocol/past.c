/* Point-in-time reads, and the stamps by which they find a commit
 * (docs/design/ordinary-tables.md#history).
 *
 * A past snapshot is a checkpoint and a prefix of the log that followed it. The next checkpoint has
 * archived that log. Such a snapshot is an ancestor of the present, so pages_begin() can leave
 * it. */
#include <inttypes.h>

#include "features/pages/protocol/protocol_private.h"

#define READING_PERIOD_US 300000000u /* for which a process uses one reading of the clock */
#define READING_ERROR_MAX_US 250000u /* a slower reading serves only one commit */
#define CLOCK_STEP_US 50000u         /* a step of the client's clock that needs a new reading */
#define CLOCK_SKEW_MAX_US (1000 * PAGESI_CLOCK_SKEW_MAX_MS)

/* Stamps. */

/* Estimates the servers' time as the client's time plus an offset. The cache holds the offset under
 * a key that changes with each period, and when the clock is set or the machine is suspended. A
 * large offset is not cached, because the servers' clock may be about to be corrected. */
static int estimate_time(struct pages_connection *db, bool uses_cache, uint64_t *now_us,
                         struct base_err *err)
{
    const struct pages_config *config = &db->config;
    const uint64_t wall_us = (uint64_t)base_clock_wall(config->host->clock).us;
    const uint64_t mono_us = pagesi_now_ns(config) / 1000;
    const struct pagesi_key key = {~config->cache_scope, (wall_us - mono_us) / CLOCK_STEP_US,
                                   mono_us / READING_PERIOD_US};

    struct pagesi_entry *offset = uses_cache ? pagesi_cache_find(config->cache, key) : NULL;
    if (offset) {
        *now_us = wall_us + base_get_le64(offset->data);
    } else {
        uint64_t server_ms;
        BASE_TRY(pagesi_get_server_time(&db->head, &server_ms, err));

        /* The reading gives only bounds. Within them, the client's clock is the best estimate.
         * Otherwise the upper bound keeps a commit out of the times before it. */
        const uint64_t error_us = pagesi_now_ns(config) / 1000 - mono_us;
        *now_us = server_ms * 1000 + 999;
        if (wall_us >= server_ms * 1000 - error_us)
            *now_us = pagesi_min(wall_us, *now_us);
        offset = pagesi_entry_new(&(uint64_t){*now_us - wall_us}, sizeof(uint64_t));
        if (offset && error_us < READING_ERROR_MAX_US &&
            pagesi_max(*now_us, wall_us) - pagesi_min(*now_us, wall_us) < CLOCK_SKEW_MAX_US)
            pagesi_cache_insert(config->cache, key, offset);
    }

    pagesi_cache_release(config->cache, offset);
    return BASE_OK;
}

int pagesi_make_stamp(struct pages_connection *db, struct pages_stamp *out, struct base_err *err)
{
    /* A time that goes back begins an era, which takes a new reading to justify. */
    const uint64_t parent_us = db->snapshot.time_us;
    BASE_TRY(estimate_time(db, true, &out->time_us, err));
    if (out->time_us + CLOCK_SKEW_MAX_US < parent_us)
        BASE_TRY(estimate_time(db, false, &out->time_us, err));
    if (out->time_us + CLOCK_SKEW_MAX_US >= parent_us)
        out->time_us = pagesi_max(out->time_us, parent_us + 1);

    out->restored_us = db->head.store->restored_us;
    memcpy(out->client, db->config.host->name, MODEL_DB_NAME_SIZE);

    out->written = db->changes.in_memory.count * PAGES_BLOCK_SIZE;
    for (size_t i = 0; i < db->changes.spilled.len; i++)
        out->written +=
            (unsigned)__builtin_popcount(db->changes.spilled.data[i]) * PAGES_BLOCK_SIZE;
    return BASE_OK;
}

/* Moving the snapshot back. */

static bool is_after(uint64_t sequence, uint64_t time_us, struct pages_point point)
{
    return point.sequence ? sequence > point.sequence : time_us > point.time_us;
}

int pagesi_replay_commit(struct pages_connection *db, struct base_slice bytes, struct base_err *err)
{
    struct pagesi_entry *commit = pagesi_entry_new(bytes.data, bytes.len);
    const int rc = commit ? pagesi_prepare_append(&db->snapshot, commit) : BASE_E_NOMEM;
    if (rc != BASE_OK) {
        pagesi_cache_release(db->config.cache, commit);
        return base_err_explain(err, rc, "read an archived commit");
    }

    commit->key.checksum = pagesi_compute_checksum(&db->head, pagesi_position(PAGESI_COMMIT, 0),
                                                   bytes.data, bytes.len);
    pagesi_append_commit(&db->snapshot, commit);
    return BASE_OK;
}

int pagesi_replay(struct pages_connection *db, struct model_db_link base, struct base_slice archive,
                  struct pages_point point, struct base_err *err)
{
    struct pagesi_entry *record = NULL;
    if (base.sequence > 0)
        BASE_TRY(pagesi_load_checkpoint(&db->head, base, &record, err));
    pagesi_reset_snapshot(db, base, record);

    for (struct base_reader in = base_reader(archive); base_reader_left(&in) > 0;) {
        struct base_slice bytes;
        struct pagesi_commit header;
        if (!base_get_bytes(&in, &bytes) || bytes.len < sizeof header)
            return pagesi_report_damage("an archived commit", err);
        memcpy(&header, bytes.data, sizeof header);
        if (is_after(header.sequence, header.stamp.time_us, point))
            break;
        BASE_TRY(pagesi_replay_commit(db, bytes, err));
    }
    return BASE_OK;
}

/* Follows the skip list from *record, which is after `point`, to the first such checkpoint. It
 * stops before the oldest commit, whose archive has expired. */
static int find_next_checkpoint(struct pages_connection *db, struct pages_point point,
                                struct pagesi_checkpoint *record, struct base_err *err)
{
    for (unsigned level = PAGESI_SKIP_LEVELS; level > 0;) {
        const struct model_db_link link = record->earlier[level - 1];
        struct pagesi_entry *entry = NULL;
        if (link.sequence > pagesi_max(pages_get_oldest(db), point.sequence)) {
            /* Shorter links may lead to the point without passing a lost record. */
            const int rc = pagesi_load_checkpoint(&db->head, link, &entry, err);
            if (rc != BASE_OK && rc != BASE_E_STALE && (rc != BASE_E_CORRUPT || level == 1))
                return rc;
        }

        if (entry && is_after(link.sequence, pagesi_get_record(entry)->stamp.time_us, point))
            *record = *pagesi_get_record(entry);
        else
            level--;
        pagesi_cache_release(db->config.cache, entry);
    }
    return BASE_OK;
}

/* Moves the snapshot back to `point`. If that is not retained, it may stop at another commit. */
static int rewind_snapshot(struct pages_connection *db, struct pages_point point,
                           struct base_err *err)
{
    struct pagesi_checkpoint record = *pagesi_get_record(db->snapshot.record);
    if (!is_after(record.sequence, record.stamp.time_us, point)) {
        struct base_buf log;
        int rc = pagesi_encode_archive(&db->snapshot, &log, err);
        if (rc == BASE_OK)
            rc = pagesi_replay(db, db->snapshot.tip.base, base_buf_view(&log), point, err);
        base_buf_fini(&log);
        return rc;
    }

    BASE_TRY(find_next_checkpoint(db, point, &record, err));
    if (!record.archive.chunk)
        return pagesi_replay(db, record.earlier[0], BASE_SLICE_LIT(""), point, err);

    struct pagesi_wanted wanted = {record.archive, pagesi_position(PAGESI_ARCHIVE, 0), NULL};
    struct pagesi_entry *log;
    BASE_TRY(pagesi_load(&db->head, record.earlier[0].sequence, &wanted, 1, &log, err));
    const int rc =
        pagesi_replay(db, record.earlier[0], base_slice(log->data, log->len), point, err);
    pagesi_cache_discard(db->config.cache, log);
    return rc;
}

uint64_t pages_get_oldest(const struct pages_connection *db)
{
    return pagesi_max(1, pagesi_max(db->head.history.horizon, db->head.history.purged));
}

/* Takes a snapshot of the present, and checks that `point` is not after it. */
static int begin_after(struct pages_connection *db, struct pages_point point, uint64_t *now_ms,
                       struct base_err *err)
{
    BASE_TRY(pages_begin(db, err));
    BASE_TRY(pagesi_get_server_time(&db->head, now_ms, err));

    if (point.sequence > pages_get_sequence(db) || point.time_us / 1000 > *now_ms)
        return base_err_set(err, BASE_E_NOTFOUND,
                            "that %s is in the future; the latest commit is %" PRIu64,
                            point.sequence ? "commit" : "time", pages_get_sequence(db));
    return BASE_OK;
}

/* Returns NOTFOUND if a wrong clock leaves it open whether the snapshot was current at `time_us`.
 * That is so if the next commit is dated after a later one or in the future, or if the clock has
 * shown that time twice. `latest` and `latest_us` describe the present. */
static int check_clock(struct pages_connection *db, uint64_t time_us, struct model_db_tip latest,
                       uint64_t latest_us, uint64_t now_ms, struct base_err *err)
{
    const uint64_t sequence = pages_get_sequence(db);
    uint64_t bound_us = now_ms * 1000;
    bool is_suspect = latest_us > bound_us + CLOCK_SKEW_MAX_US, is_ambiguous = false;

    for (struct model_db_link link = latest.base; link.sequence >= pages_get_oldest(db);) {
        struct pagesi_entry *entry;
        const int rc = pagesi_load_checkpoint(&db->head, link, &entry, err);
        if (rc == BASE_E_STALE || rc == BASE_E_CORRUPT)
            break; /* the search has passed all later eras, so this is an earlier one */
        BASE_TRY(rc);

        const struct pagesi_checkpoint *record = pagesi_get_record(entry);
        if (record->number % PAGESI_ERA_NUMBERS == 0 && link.sequence > sequence) {
            bound_us = pagesi_min(bound_us, record->stamp.time_us);
            is_suspect = true;
        } else if (record->number % PAGESI_ERA_NUMBERS == 0) {
            is_ambiguous |=
                time_us / 1000 < record->previous_seen_ms && record->previous_seen_ms <= now_ms;
        }
        link = record->earlier[PAGESI_SKIP_LEVELS - 1];
        pagesi_cache_release(db->config.cache, entry);
    }

    if (is_suspect && sequence < latest.sequence && time_us > db->snapshot.time_us) {
        struct pages_commit_info next;
        BASE_TRY(pages_describe_commit(db, sequence + 1, &next, err));
        BASE_TRY(pages_begin_at(db, (struct pages_point){.sequence = sequence}, err));
        is_ambiguous |= next.stamp.time_us > bound_us + CLOCK_SKEW_MAX_US;
    }
    if (!is_ambiguous)
        return BASE_OK;
    return base_err_set(err, BASE_E_NOTFOUND,
                        "the servers' clock was wrong around that time, so choose a commit by its "
                        "number; the last one with an earlier time is commit %" PRIu64,
                        sequence);
}

/* Returns STALE if the snapshot is the last commit of a backup that was restored after `time_us`.
 * The restore has discarded any commits between the two. */
static int check_continuity(struct pages_connection *db, uint64_t time_us, uint64_t latest,
                            struct base_err *err)
{
    const uint64_t sequence = pages_get_sequence(db);
    struct pages_commit_info chosen, next = {.stamp.restored_us = db->head.store->restored_us};
    if (time_us >= next.stamp.restored_us || time_us == db->snapshot.time_us)
        return BASE_OK;

    BASE_TRY(pages_describe_commit(db, sequence, &chosen, err));
    if (sequence < latest)
        BASE_TRY(pages_describe_commit(db, sequence + 1, &next, err));
    if (next.stamp.restored_us != chosen.stamp.restored_us && time_us < next.stamp.restored_us)
        return base_err_set(err, BASE_E_STALE,
                            "that time is not retained, because a backup was restored later; the "
                            "backup ends with commit %" PRIu64,
                            sequence);
    return pages_begin_at(db, (struct pages_point){.sequence = sequence}, err);
}

int pages_begin_at(struct pages_connection *db, struct pages_point point, struct base_err *err)
{
    const struct pagesi_snapshot *snapshot = &db->snapshot;
    uint64_t now_ms = 0;
    BASE_ASSERT(!db->turn.is_locked);
    if (!point.sequence || point.sequence > snapshot->tip.sequence)
        BASE_TRY(begin_after(db, point, &now_ms, err));

    const struct model_db_tip latest = snapshot->tip;
    const uint64_t latest_us = snapshot->time_us;
    db->is_vouched_for = false;
    int rc = pagesi_read_registers(&db->head, err);
    if (rc == BASE_OK && is_after(snapshot->tip.sequence, snapshot->time_us, point))
        rc = rewind_snapshot(db, point, err);
    if (rc != BASE_OK && rc != BASE_E_STALE)
        return rc;

    /* The cache may still hold what has expired, so the register decides. */
    if (snapshot->tip.sequence >= pagesi_max(pages_get_oldest(db), point.sequence) &&
        !is_after(snapshot->tip.sequence, snapshot->time_us, point)) {
        if (point.sequence)
            return BASE_OK;
        BASE_TRY(check_clock(db, point.time_us, latest, latest_us, now_ms, err));
        return check_continuity(db, point.time_us, latest.sequence, err);
    }
    if (pages_get_oldest(db) == 1)
        return base_err_set(err, BASE_E_NOTFOUND, "that time is before the first commit");
    return base_err_set(
        err, BASE_E_STALE,
        "that state is no longer retained: the history begins at commit %" PRIu64
        "; `ringlet db status` shows its time. Choose a later one, or restore a backup",
        pages_get_oldest(db));
}

int pages_describe_commit(struct pages_connection *db, uint64_t sequence,
                          struct pages_commit_info *out, struct base_err *err)
{
    const struct pagesi_snapshot *snapshot = &db->snapshot;
    if (sequence < snapshot->tip.base.sequence || sequence > snapshot->tip.sequence)
        BASE_TRY(pages_begin_at(db, (struct pages_point){.sequence = sequence}, err));

    const struct pagesi_checkpoint *record = pagesi_get_record(snapshot->record);
    *out = (struct pages_commit_info){sequence, record->size, record->stamp};
    if (sequence > record->sequence) {
        const struct pagesi_commit *c =
            (void *)snapshot->log[sequence - record->sequence - 1]->data;
        *out = (struct pages_commit_info){sequence, c->size, c->stamp};
    }
    return BASE_OK;
}
