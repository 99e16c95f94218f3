/* Frees the rows that the cluster has and that are older than --keep (device.h).
 *
 * A row's age is known from its timestamps as long as the clock has never been slow. Otherwise it
 * counts from the first mark that covers them, which is never too early.
 *
 * Each step locks the table, so a row cannot change between its test and its deletion. The commit
 * also writes the outbox, and is therefore not recorded there. */
#include "features/push/device.h"

#include "base/checksum.h"
#include "model/type/key.h"

enum { STEP_ROWS = 4096, FILTER_BITS = 1 << 20 };

void pushi_add_mark(struct pushi_state *state, int64_t ts_us, int64_t keep_us)
{
    const int64_t now_us = state->calendar.current.cluster_us;
    struct pushi_mark *marks = state->marks;
    while (marks[0].cluster_us && marks[0].cluster_us <= now_us - keep_us) {
        state->aged_ts_us = marks[0].ts_us;
        memmove(marks, marks + 1, sizeof state->marks - sizeof *marks);
        marks[PUSHI_MARKS_MAX - 1] = (struct pushi_mark){0};
    }

    size_t count = 0;
    while (count < PUSHI_MARKS_MAX && marks[count].cluster_us)
        count++;
    if (count < PUSHI_MARKS_MAX &&
        (!count || now_us - marks[count - 1].cluster_us >= keep_us / PUSHI_MARKS_PER_KEEP))
        marks[count] = (struct pushi_mark){ts_us, now_us};
}

struct sweep {
    struct pushi_device *device;
    int64_t cutoff_us; /* by the cluster's clock */
    /* A Bloom filter of the rows in the rejects, and in the entries before `filtered_end`. A false
     * match keeps a row until the next scan, which has another seed. */
    uint8_t unsent[FILTER_BITS / 8];
    uint64_t seed;
    int64_t filtered_end;
    /* The step: */
    struct base_buf position, deletions;
    size_t deletion_count, seen_rows, freed_rows;
    /* The consecutive rows that one tombstone will free. `pkey` is empty if there are none. */
    struct base_buf pkey, first, last;
    int64_t newest_us;
};

/* Rows with unsent changes. */

static size_t find_bit(const struct sweep *s, int64_t key_hash)
{
    return base_checksum_seeded(&key_hash, sizeof key_hash, s->seed) % FILTER_BITS;
}

static int note_unsent(void *sweep, int64_t key_hash, struct base_slice data)
{
    struct sweep *s = sweep;
    const size_t bit = find_bit(s, key_hash);
    (void)data;
    s->unsent[bit / 8] |= (uint8_t)(1 << bit % 8);
    return BASE_OK;
}

static int note_entry(void *sweep, int64_t position, struct base_slice data)
{
    struct sweep *s = sweep;
    struct base_reader in = base_reader(data);
    struct node_clocks clocks;
    if (!node_outbox_get_numbers(&in, &clocks, sizeof clocks))
        return BASE_E_CORRUPT;

    for (struct pushi_change change; base_reader_left(&in);) {
        if (!pushi_get_change(&in, &change))
            return BASE_E_CORRUPT;
        (void)note_unsent(s, pushi_hash_keys(change.pkey, change.ckey), change.row);
    }

    s->filtered_end = position + (int64_t)data.len;
    return BASE_OK;
}

/* Deleting. */

/* Returns true if the row may be freed, and sets *newest_us to its latest timestamp. */
static bool is_old(const struct sweep *s, struct base_slice pkey, struct base_slice ckey,
                   struct base_slice row, int64_t *newest_us)
{
    const struct pushi_state *state = &s->device->state;
    const size_t bit = find_bit(s, pushi_hash_keys(pkey, ckey));
    struct model_row_stats stats = MODEL_ROW_STATS_INIT;
    if (s->unsent[bit / 8] & 1 << bit % 8 || !model_row_stats(row, &stats))
        return false;

    *newest_us = stats.ts_max;
    return (state->aged_ts_us && stats.ts_max <= state->aged_ts_us) ||
           (!state->calendar.was_slow && stats.ts_max >= PUSHI_EARLIEST_US &&
            stats.ts_max <= s->cutoff_us);
}

/* Appends the tombstone for the consecutive rows. If they are all that their partition can have, or
 * only its static row, it deletes the partition. */
static void end_run(struct sweep *s)
{
    if (!s->pkey.len)
        return;

    const bool is_range = s->first.len > 1;
    const struct model_range_deletion range = {
        base_buf_view(&s->first), base_buf_view(&s->last), {s->newest_us, NODE_OUTBOX_FREED_S}};
    if (is_range) {
        s->first.data[s->first.len - 1] = MODEL_KEY_BEFORE;
        s->last.data[s->last.len - 1] = MODEL_KEY_AFTER;
    }

    base_buf_record(&s->deletions,
                    model_mutation_put(&s->deletions, s->device->table->id, base_buf_view(&s->pkey),
                                       is_range ? MODEL_DELETION_NONE : range.deletion,
                                       (struct base_slice){0}, &range, is_range, NULL, 0));
    s->deletion_count++;
    base_buf_reset(&s->pkey);
}

static int visit_row(void *sweep, const struct model_live_row *row)
{
    struct sweep *s = sweep;
    int64_t newest_us;
    const bool is_freed =
        is_old(s, row->pkey, row->ckey, row->ckey.len ? row->row : row->static_row, &newest_us);
    if (!is_freed || !base_slice_equal(row->pkey, base_buf_view(&s->pkey)))
        end_run(s);

    if (is_freed && !s->pkey.len) {
        BASE_TRY(base_buf_set(&s->pkey, row->pkey));
        BASE_TRY(base_buf_set(&s->first, row->ckey));
        s->newest_us = newest_us;
    }
    if (is_freed) {
        BASE_TRY(base_buf_set(&s->last, row->ckey));
        s->newest_us = newest_us > s->newest_us ? newest_us : s->newest_us;
        s->freed_rows++;
    }
    return ++s->seen_rows < STEP_ROWS ? BASE_OK : PUSHI_STOP;
}

static int ignore_row(void *ctx, const struct model_live_row *row)
{
    (void)ctx, (void)row;
    return PUSHI_STOP;
}

static int free_some_rows(struct sweep *s, struct base_err *err)
{
    struct pushi_device *d = s->device;
    base_buf_reset(&s->deletions);
    s->deletion_count = s->seen_rows = s->freed_rows = 0;

    /* Reading any row takes the lock, after which the outbox has all changes of the table. */
    BASE_TRY(node_txn_begin(d->session, err));
    d->isolation = NODE_ISOLATION_LOCK_TABLES;
    BASE_TRY(base_buf_set(&s->first, base_buf_view(&s->position)));
    BASE_TRY(pushi_scan_table(d, &s->first, 0, ignore_row, NULL, err));
    BASE_TRY(
        pushi_read_outbox(d, NODE_OUTBOX_ENTRIES, s->filtered_end, INT64_MAX, note_entry, s, err));

    BASE_TRY(pushi_scan_table(d, &s->position, 0, visit_row, s, err));
    end_run(s);
    BASE_TRY(base_err_explain(err, base_buf_end(&s->deletions), "free the old rows"));
    if (!s->deletion_count)
        return BASE_OK;

    const struct model_write spec = {.mutations = base_buf_view(&s->deletions),
                                     .mutation_count = s->deletion_count};
    BASE_TRY(node_write_rows(d->session, d->table, &spec, NODE_WRITE_GIVEN_TIMESTAMP, err));
    d->state.has_freed = true;
    d->state.uncompacted_rows += (int64_t)s->freed_rows;
    return pushi_save(d, &d->state, err);
}

int pushi_free_old_rows(struct pushi_device *d, int64_t keep_us,
                        int (*count)(void *ctx, uint64_t rows), void *ctx, struct base_err *err)
{
    const int64_t cutoff_us = d->state.calendar.current.cluster_us - keep_us;
    if (cutoff_us - d->state.freed_upto_us < keep_us / PUSHI_MARKS_PER_KEEP)
        return BASE_OK;

    struct sweep *s = calloc(1, sizeof *s);
    if (!s)
        return base_err_no_memory(err, "free the old rows");
    struct base_buf *buffers[] = {&s->position, &s->deletions, &s->pkey, &s->first, &s->last};
    for (size_t i = 0; i < BASE_COUNT(buffers); i++)
        base_buf_init(buffers[i], SIZE_MAX / 2);
    s->device = d;
    s->cutoff_us = cutoff_us;
    s->seed = (uint64_t)d->state.serial;
    s->filtered_end = d->state.acked;

    int64_t kept_rows = 0;
    int rc = pushi_read_outbox(d, NODE_OUTBOX_REJECTS, 0, INT64_MAX, note_unsent, s, err);
    for (bool has_more = true; rc == BASE_OK && has_more; has_more = s->position.len > 0) {
        rc = free_some_rows(s, err);
        pushi_abandon(d);
        kept_rows += (int64_t)(s->seen_rows - s->freed_rows);
        if (rc == BASE_OK)
            rc = count(ctx, s->freed_rows);
    }

    if (rc == BASE_OK)
        d->state.freed_upto_us = cutoff_us;

    /* A compaction then copies at most two rows for each that was freed. */
    if (rc == BASE_OK && d->state.uncompacted_rows >= STEP_ROWS + kept_rows / 2 &&
        pushi_compact(d, d->table))
        d->state.uncompacted_rows = 0;

    for (size_t i = 0; i < BASE_COUNT(buffers); i++)
        base_buf_fini(buffers[i]);
    free(s);
    return rc;
}
