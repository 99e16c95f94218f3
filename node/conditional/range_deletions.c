/* Range tombstones in place of many row deletions (range_deletions.h). A *run* is the rows that one
 * read for a DELETE has found in one partition.
 *
 * Invariants:
 *  1. No stored row lay between two rows of a run when it was read. A partition that the
 *     transaction has written therefore gets no run, since a rollback could reveal rows in it.
 *  2. A tombstone is older than the read, and no newer than the newest value that it is meant to
 *     remove. CQL does not reveal the time of a row marker, so only the first holds if many rows
 *     have no value. */
#include "node/conditional/range_deletions.h"

#include "base/consistency.h"
#include "base/container/hash_table.h"
#include "model/row/times.h"
#include "model/type/key.h"
#include "node/backend/backends.h"
#include "node/buffer/buffer.h"
#include "node/conditional/dependencies.h"
#include "node/session/read.h"
#include "node/session/session.h"

#define SIZE_BYTES_MAX ((size_t)64 << 20) /* of all runs; further rows are deleted one by one */
#define IN_FLIGHT_US 100000 /* a write may still be in flight for this long after its timestamp */

struct run_row {
    struct run_row *next;
    struct base_slice ckey;
    int64_t written_us; /* of its newest value, or MODEL_TS_UNKNOWN */
};

struct run {
    struct base_hash_entry entry;
    struct base_uuid table_id;
    struct base_slice pkey;
    struct run_row *first, **end; /* `end` is NULL if the run takes no more rows */
    size_t count;
    int64_t began_us;
};

struct nodei_runs {
    struct base_arena arena, current_arena;
    struct base_hash_table long_runs; /* those of at least NODEI_RANGE_ROWS_MIN rows, in `arena` */
    struct run *current;              /* is in `current_arena` until it is long; may be NULL */
};

/* Noting. */

static struct run *find_run(const struct nodei_runs *all, struct base_uuid table_id,
                            struct base_slice pkey)
{
    const uint64_t hash = nodei_hash_partition(table_id, pkey);
    BASE_HASH_FOREACH_MATCH (struct run, run, &all->long_runs, hash, entry)
        if (base_uuid_equal(run->table_id, table_id) && base_slice_equal(run->pkey, pkey))
            return run;
    return NULL;
}

/* These two return false if memory runs out. */
static bool begin_run(struct nodei_runs *all, struct base_arena *arena, struct run head)
{
    struct run *run = all->current = base_arena_alloc(arena, sizeof *run);
    if (!run)
        return false;

    *run = (struct run){.table_id = head.table_id, .end = &run->first, .began_us = head.began_us};
    return base_arena_copy(arena, head.pkey, &run->pkey) == BASE_OK;
}

static bool append_row(struct run *run, struct base_arena *arena, struct run_row values)
{
    struct run_row *row = base_arena_zalloc(arena, sizeof *row);
    if (!row || base_arena_copy(arena, values.ckey, &row->ckey) != BASE_OK)
        return false;

    row->written_us = values.written_us;
    *run->end = row;
    run->end = &row->next;
    run->count++;
    return true;
}

/* Moves the current run, which has just become long, to the others. */
static bool keep_run(struct nodei_runs *all)
{
    const struct run *short_run = all->current;
    struct run *earlier = find_run(all, short_run->table_id, short_run->pkey);
    if (earlier)
        base_hash_remove(&all->long_runs, &earlier->entry);

    bool is_copied = begin_run(all, &all->arena, *short_run);
    for (const struct run_row *row = short_run->first; is_copied && row; row = row->next)
        is_copied = append_row(all->current, &all->arena, *row);
    if (is_copied)
        base_hash_insert(&all->long_runs, &all->current->entry,
                         nodei_hash_partition(short_run->table_id, short_run->pkey));
    return is_copied;
}

int node_txn_note_deletable(struct node_session *session, const struct model_table *table,
                            const struct model_live_row *row, bool is_first, int64_t began_us,
                            struct base_err *err)
{
    struct nodei_runs *all = session->conditional.runs;
    if (!all) {
        if (!(all = session->conditional.runs = calloc(1, sizeof *all)))
            return base_err_no_memory(err, "read");
        base_arena_init(&all->arena);
        base_arena_init(&all->current_arena);
        all->long_runs.arena = &all->arena;
    }

    bool is_noted = true;
    if (is_first || !all->current || !base_uuid_equal(all->current->table_id, table->id) ||
        !base_slice_equal(all->current->pkey, row->pkey)) {
        base_arena_reset(&all->current_arena);
        is_noted =
            begin_run(all, &all->current_arena,
                      (struct run){.table_id = table->id, .pkey = row->pkey, .began_us = began_us});
        if (is_noted && nodei_may_have_written(session, row->pkey))
            all->current->end = NULL; /* invariant 1 */
    }

    struct run *run = all->current;
    struct run_row added = {.ckey = row->ckey};
    if (is_noted && run->end && row->ckey.len && all->arena.size_bytes < SIZE_BYTES_MAX &&
        model_row_get_times(row->row, &(int64_t){0}, &added.written_us))
        is_noted =
            append_row(run, run->count < NODEI_RANGE_ROWS_MIN ? &all->current_arena : &all->arena,
                       added) &&
            (run->count != NODEI_RANGE_ROWS_MIN || keep_run(all));
    else if (is_noted)
        run->end = NULL;

    if (!is_noted)
        all->current = NULL;
    return is_noted ? BASE_OK : base_err_no_memory(err, "read");
}

bool nodei_may_delete_ranges(const struct node_session *session)
{
    return session->conditional.runs && session->conditional.runs->long_runs.count;
}

void nodei_forget_deletable(struct node_session *session)
{
    struct nodei_runs *all = session->conditional.runs;
    if (all) {
        base_arena_fini(&all->arena);
        base_arena_fini(&all->current_arena);
    }
    free(all);
    session->conditional.runs = NULL;
}

/* Writing. */

/* Sets *ts_us to the time of the rows' tombstone (invariant 2). Returns false unless they are
 * adjacent rows of the run. */
static bool choose_time(const struct run *run, const struct nodei_deleted_rows *deleted,
                        int64_t *ts_us)
{
    const struct run_row *row = run->first;
    size_t undated_count = 0;
    while (row && !base_slice_equal(row->ckey, deleted->rows[0].ckey))
        row = row->next;

    *ts_us = MODEL_TS_UNKNOWN;
    for (size_t i = 0; i < deleted->count; i++, row = row->next) {
        if (!row || !base_slice_equal(row->ckey, deleted->rows[i].ckey))
            return false;
        undated_count += row->written_us == MODEL_TS_UNKNOWN;
        *ts_us = row->written_us > *ts_us ? row->written_us : *ts_us;
    }

    if (undated_count >= NODEI_RANGE_ROWS_MIN && *ts_us < run->began_us - IN_FLIGHT_US)
        *ts_us = run->began_us - IN_FLIGHT_US;
    *ts_us = *ts_us < run->began_us ? *ts_us : run->began_us;
    return true;
}

/* Sets *out to the positions around the rows [from, upto), which `keys` then holds. */
static int get_bounds(const struct nodei_deleted_rows *deleted, size_t from, size_t upto,
                      struct base_buf *keys, struct model_range *out)
{
    const struct base_slice first = deleted->rows[from].ckey, last = deleted->rows[upto - 1].ckey;
    base_buf_add_slice(keys, first);
    base_buf_add_slice(keys, last);
    BASE_TRY(base_buf_end(keys));

    keys->data[first.len - 1] = MODEL_KEY_BEFORE;
    keys->data[keys->len - 1] = MODEL_KEY_AFTER;
    *out = (struct model_range){{keys->data, first.len}, {keys->data + first.len, last.len}};
    return BASE_OK;
}

/* Appends the deletion of the rows [from, upto). CQL cannot express every range across ascending
 * and descending columns, so such a range is halved. */
static int put_range(struct node_session *session, const struct nodei_deleted_rows *deleted,
                     size_t from, size_t upto, struct model_deletion deletion, struct base_buf *out,
                     size_t *count)
{
    BASE_AUTO_BUF(keys, SIZE_MAX / 2);
    struct model_range bounds;
    const size_t start = out->len, middle = from + (upto - from) / 2;
    BASE_TRY(get_bounds(deleted, from, upto, &keys, &bounds));
    BASE_TRY(model_mutation_put(
        out, deleted->table->id, deleted->pkey, MODEL_DELETION_NONE, (struct base_slice){0},
        &(struct model_range_deletion){bounds.lo, bounds.hi, deletion}, 1, NULL, 0));

    const struct model_write spec = {.mutations = base_slice(out->data + start, out->len - start)};
    if (middle == from ||
        session->node->backend->check_conditional(session, &spec, NULL) == BASE_OK) {
        ++*count;
        return BASE_OK;
    }

    out->len = start;
    BASE_TRY(put_range(session, deleted, from, middle, deletion, out, count));
    return put_range(session, deleted, middle, upto, deletion, out, count);
}

int nodei_put_range_deletions(struct node_session *session,
                              const struct nodei_deleted_rows *deleted, struct base_buf *out,
                              size_t *count)
{
    const struct run *run = find_run(session->conditional.runs, deleted->table->id, deleted->pkey);
    struct model_deletion deletion = {.local_s = node_now_s(session->node)};
    return run && choose_time(run, deleted, &deletion.ts)
               ? put_range(session, deleted, 0, deleted->count, deletion, out, count)
               : BASE_OK;
}

/* Appends a mutation for each of the rows that the open read still finds. */
static int put_survivors(struct node_read *read, const struct nodei_deleted_rows *deleted,
                         struct base_buf *out, size_t *count, struct base_err *err)
{
    for (struct model_live_row row;;) {
        BASE_TRY(node_read_next(read, &row, err));
        if (!row.pkey.len)
            return BASE_OK;

        const struct model_mutation_row_part *part =
            bsearch(&(struct model_mutation_row_part){.ckey = row.ckey}, deleted->rows,
                    deleted->count, sizeof *part, model_mutation_compare_row_parts);
        if (part && model_mutation_put_row(out, deleted->table->id, deleted->pkey, part->ckey,
                                           part->row) != BASE_OK)
            return base_err_no_memory(err, "commit");
        *count += part != NULL;
    }
}

int nodei_delete_survivors(struct node_session *session, const struct nodei_deleted_rows *deleted,
                           int consistency, struct base_err *err)
{
    static const uint32_t no_columns[1];
    BASE_AUTO_BUF(keys, SIZE_MAX / 2);
    BASE_AUTO_BUF(mutations, SIZE_MAX / 2);
    struct model_range bounds;
    if (get_bounds(deleted, 0, deleted->count, &keys, &bounds) != BASE_OK)
        return base_err_no_memory(err, "commit");

    struct model_read cmd = MODEL_READ_INIT;
    cmd.table_id = deleted->table->id;
    cmd.epoch = node_schema_epoch(session->node);
    cmd.pkey = deleted->pkey;
    cmd.slices = (struct model_slices){&bounds, 1};
    cmd.columns = no_columns;

    struct model_write spec = {.consistency = consistency};
    struct node_read *read = NULL;
    int rc = nodei_read_open(session, deleted->table, &cmd,
                             consistency == BASE_CL_ANY ? BASE_CL_ONE : consistency,
                             NODEI_READ_COMMITTED, NULL, &read, err);
    if (rc == BASE_OK)
        rc = put_survivors(read, deleted, &mutations, &spec.mutation_count, err);
    node_read_free(read);

    spec.mutations = base_buf_view(&mutations);
    return rc == BASE_OK && spec.mutation_count
               ? nodei_txn_send(session, &(struct node_write_request){.spec = &spec}, err)
               : rc;
}
