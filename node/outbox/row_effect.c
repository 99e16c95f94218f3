/* The effects of a commit on single rows (row_effect.h). */
#include "node/outbox/row_effect.h"

#include "lsm/lsm.h"
#include "model/type/key.h"
#include "node/client.h"
#include "node/core/core.h"
#include "node/outbox/outbox.h"
#include "node/serial/commit_order.h"
#include "node/session/session.h"

/* A row, what a commit writes to it, and what the store has of it. */
struct meeting {
    struct base_slice pkey, ckey;
    struct base_slice written, stored; /* encoded; `stored` may be empty */
    struct model_deletion cover;       /* the stored partition or range deletion over the row */
};

static int describe_failure(int rc, struct base_err *err)
{
    return base_err_explain(err, rc, "record the changes");
}

void nodei_effects_init(struct nodei_effects *e, struct node_session *session,
                        const struct model_table *table, nodei_effect_fn *emit)
{
    *e = (struct nodei_effects){.session = session,
                                .table = table,
                                .emit = emit,
                                .bound_us = nodei_get_timestamp_bound(session, table)};
    base_arena_init(&e->arena);
    base_buf_init(&e->start, SIZE_MAX / 2);
}

void nodei_effects_fini(struct nodei_effects *e)
{
    base_arena_fini(&e->arena);
    base_buf_fini(&e->start);
}

/* Versions of a row. All are allocated in e->arena, and an empty slice stands for no row. */

static struct model_row_stats measure(struct base_slice row)
{
    struct model_row_stats stats = MODEL_ROW_STATS_INIT;
    if (row.len)
        (void)!model_row_stats(row, &stats); /* a merge reports a corrupt row */
    return stats;
}

static bool has_values(struct model_row_stats stats)
{
    return stats.permanent_count || stats.expiring_count;
}

static int make_deletion(struct nodei_effects *e, struct model_deletion deletion,
                         struct base_slice *out)
{
    struct model_row_builder builder;
    struct base_buf row;
    base_buf_init_in_arena(&row, &e->arena, SIZE_MAX / 2);
    BASE_TRY(model_row_begin(&builder, &row, deletion.ts));
    BASE_TRY(model_row_put_deletion(&builder, deletion));

    model_row_end(&builder);
    *out = base_buf_view(&row);
    return BASE_OK;
}

/* Sets *out to the merge of `count` versions under `cover`, without tombstones. */
static int merge_values(struct nodei_effects *e, const struct base_slice *versions, size_t count,
                        struct model_deletion cover, struct base_slice *out)
{
    const struct model_purge values_only = {.live_only = true};
    struct base_buf merged, values;
    base_buf_init_in_arena(&merged, &e->arena, SIZE_MAX / 2);
    base_buf_init_in_arena(&values, &e->arena, SIZE_MAX / 2);

    if (count)
        BASE_TRY(model_row_merge(versions, count, cover, &merged));
    if (merged.len)
        BASE_TRY(model_row_purge(base_buf_view(&merged), &values_only, &values, NULL, NULL));
    *out = base_buf_view(&values);
    return BASE_OK;
}

/* Adds the cells that only `after` has, and a tombstone for each that only `before` has. */
static int put_changed_cells(const struct model_row *before, const struct model_row *after,
                             struct model_row_builder *out)
{
    struct model_cells old_cells = model_cells_begin(before), new_cells = model_cells_begin(after);
    struct model_cell old = {0}, new = {0};
    bool has_old = model_cells_next(&old_cells, &old) > 0;
    bool has_new = model_cells_next(&new_cells, &new) > 0;

    while (has_old || has_new) {
        const int order = !has_new ? -1 : !has_old ? 1 : model_cell_order(&old, &new);
        const struct model_cell tombstone = {.column = old.column,
                                             .flags = MODEL_CELL_DEAD,
                                             .ts = old.ts,
                                             .path = old.path,
                                             .path_original = old.path_original};
        if (order != 0 || model_cell_compare(&old, &new) != 0)
            BASE_TRY(model_row_put_cell(out, order < 0 ? &tombstone : &new));

        if (order <= 0)
            has_old = model_cells_next(&old_cells, &old) > 0;
        if (order >= 0)
            has_new = model_cells_next(&new_cells, &new) > 0;
    }
    return BASE_OK;
}

/* Sets *out to a row that turns the values `before` into the values `after`. It has no deletion
 * that could reach the values which stay, even if it is sent with later timestamps. */
static int make_difference(struct nodei_effects *e, struct base_slice before,
                           struct base_slice after, struct base_slice *out)
{
    struct model_row old = {0}, new = {0};
    if ((before.len && !model_row_decode(before, &old)) ||
        (after.len && !model_row_decode(after, &new)))
        return BASE_E_CORRUPT;

    /* Only a marker that has expired can remove another without deleting the row. */
    const bool had_marker = old.flags & MODEL_ROW_LIVENESS;
    const bool has_marker = new.flags &MODEL_ROW_LIVENESS;
    const bool is_same_marker =
        had_marker && old.row_ts == new.row_ts &&old.expires_s == new.expires_s;
    struct model_row_builder builder;
    struct base_buf row;
    base_buf_init_in_arena(&row, &e->arena, SIZE_MAX / 2);
    BASE_TRY(model_row_begin(&builder, &row, has_marker ? new.row_ts : old.row_ts));
    if (has_marker && !is_same_marker)
        BASE_TRY(model_row_put_liveness(&builder, new.ttl, new.expires_s));
    if (had_marker && !has_marker)
        BASE_TRY(model_row_put_liveness(&builder, 1, 1));

    if (new.originals.len)
        BASE_TRY(model_row_put_originals(&builder, new.originals));
    BASE_TRY(put_changed_cells(&old, &new, &builder));
    model_row_end(&builder);
    *out = base_buf_view(&row);
    return BASE_OK;
}

static int find_effect(struct nodei_effects *e, struct meeting m, struct base_slice *out)
{
    const struct base_slice versions[] = {m.written, m.stored};
    const struct model_row_stats written = measure(m.written);
    struct base_slice before, after;
    *out = (struct base_slice){0};
    if (m.cover.local_s == NODE_OUTBOX_FREED_S)
        m.cover = MODEL_DELETION_NONE;

    BASE_TRY(merge_values(e, &m.stored, m.stored.len > 0, m.cover, &before));
    if (!before.len && !has_values(written))
        return BASE_OK;

    /* A static row cannot have a row deletion. */
    const bool is_newest = written.ts_min > measure(m.stored).ts_max && written.ts_min > m.cover.ts;
    if (is_newest && (m.ckey.len || !(m.written.data[0] & MODEL_ROW_DELETION))) {
        *out = m.written;
        return BASE_OK;
    }

    BASE_TRY(merge_values(e, versions, m.stored.len ? 2 : 1, m.cover, &after));
    return before.len && !after.len && m.ckey.len
               ? make_deletion(e, (struct model_deletion){measure(before).ts_max, 0}, out)
               : make_difference(e, before, after, out);
}

/* Returns true if the row's marker or one of its cells has this timestamp. */
static bool has_timestamp(struct base_slice encoded, int64_t ts)
{
    struct model_row row;
    if (!encoded.len || !model_row_decode(encoded, &row))
        return false;

    struct model_cells cells = model_cells_begin(&row);
    for (struct model_cell cell; model_cells_next(&cells, &cell) > 0;)
        if (cell.ts == ts)
            return true;
    return row.flags & MODEL_ROW_LIVENESS && row.row_ts == ts;
}

/* Returns true if the row has a marker, and does not replace what is stored. */
static bool is_insert(struct base_slice row)
{
    return (row.data[0] & (MODEL_ROW_LIVENESS | MODEL_ROW_DELETION)) == MODEL_ROW_LIVENESS;
}

static int test_new(struct nodei_effects *e, struct meeting m, bool *is_new)
{
    const struct model_purge live = {.now_s = node_now_s(e->session->node), .live_only = true};
    struct base_slice values;
    struct base_buf row;
    base_buf_init_in_arena(&row, &e->arena, SIZE_MAX / 2);

    BASE_TRY(merge_values(e, &m.stored, m.stored.len > 0, m.cover, &values));
    if (values.len)
        BASE_TRY(model_row_purge(values, &live, &row, NULL, NULL));
    *is_new = !row.len;
    return BASE_OK;
}

static int emit_effect(struct nodei_effects *e, struct meeting m, struct base_err *err)
{
    struct base_slice effect;
    BASE_TRY(describe_failure(find_effect(e, m, &effect), err));
    if (!effect.len)
        return BASE_OK;

    const struct model_row_stats stats = measure(effect);
    e->is_backfill = !stats.tombstone_count && stats.ts_min == stats.ts_max &&
                     has_timestamp(m.stored, stats.ts_max);
    if (is_insert(m.written))
        BASE_TRY(describe_failure(test_new(e, m, &e->is_new), err));

    const int rc = e->emit(e, m.pkey, m.ckey, effect, err);
    e->is_backfill = e->is_new = false;
    return rc;
}

/* Reading the stored rows. */

/* Opens the stored rows of a partition in `range`, or only its static row if that is NULL. `cmd`
 * must outlive *out, which the caller closes if the result is OK. */
static int open_stored(struct nodei_effects *e, struct base_slice pkey,
                       const struct model_range *range, struct model_read *cmd,
                       struct model_source **out, struct model_partition *partition,
                       struct base_err *err)
{
    *cmd = MODEL_READ_INIT;
    cmd->table_id = e->table->id;
    cmd->pkey = pkey;
    cmd->slices = (struct model_slices){range, range != NULL};
    BASE_TRY(nodei_read_stored(e->session, cmd, true, out, err));

    const int rc = (*out)->ops->partition(*out, partition, err);
    if (rc != BASE_OK)
        (*out)->ops->close(*out);
    if (!partition->pkey.len)
        *partition = (struct model_partition){.deletion = MODEL_DELETION_NONE};
    return rc;
}

/* Emits the effect of a written row, or of the static row if `ckey` is empty. */
static int add_row(struct nodei_effects *e, struct base_slice pkey, struct base_slice ckey,
                   struct base_slice row, struct base_err *err)
{
    const struct model_row_stats stats = measure(row);
    if (has_values(stats) && stats.ts_min > e->bound_us && !is_insert(row))
        return e->emit(e, pkey, ckey, row, err);

    const struct model_range range = {ckey, ckey};
    struct model_read cmd;
    struct model_source *stored;
    struct model_partition partition;
    BASE_TRY(open_stored(e, pkey, ckey.len ? &range : NULL, &cmd, &stored, &partition, err));

    struct meeting m = {pkey, ckey, row, .cover = partition.deletion};
    struct model_item item = {.kind = MODEL_ITEM_MARKER};
    int rc = BASE_OK;
    while (rc == BASE_OK && partition.pkey.len && item.kind == MODEL_ITEM_MARKER)
        if ((rc = stored->ops->next(stored, &item, err)) == BASE_OK &&
            item.kind == MODEL_ITEM_MARKER)
            m.cover = model_deletion_max(m.cover, item.after);

    if (!ckey.len)
        m.stored = partition.static_row;
    else if (item.kind == MODEL_ITEM_ROW)
        m.stored = item.row;
    if (rc == BASE_OK)
        rc = emit_effect(e, m, err);

    stored->ops->close(stored);
    base_arena_reset(&e->arena);
    return rc;
}

/* Emits the effect of `deletion` on one stored row, which no stored deletion shadows. */
static int delete_row(struct nodei_effects *e, struct base_slice pkey, struct base_slice ckey,
                      struct base_slice stored, struct model_deletion deletion,
                      struct base_err *err)
{
    struct meeting m = {pkey, ckey, .stored = stored, .cover = MODEL_DELETION_NONE};
    int rc = describe_failure(make_deletion(e, deletion, &m.written), err);
    if (rc == BASE_OK)
        rc = emit_effect(e, m, err);

    base_arena_reset(&e->arena);
    return rc;
}

/* Emits the effects of deleting `range`. An unlimited range includes the static row if
 * `is_partition` is set. */
static int delete_range(struct nodei_effects *e, struct base_slice pkey, struct model_range range,
                        bool is_partition, struct model_deletion deletion, struct base_err *err)
{
    struct model_read cmd;
    struct model_source *stored;
    struct model_partition partition;
    if (model_deletion_is_none(deletion))
        return BASE_OK;
    BASE_TRY(open_stored(e, pkey, &range, &cmd, &stored, &partition, err));

    struct model_item item;
    int rc = is_partition
                 ? delete_row(e, pkey, (struct base_slice){0}, partition.static_row, deletion, err)
                 : BASE_OK;
    while (rc == BASE_OK && partition.pkey.len &&
           (rc = stored->ops->next(stored, &item, err)) == BASE_OK && item.kind != MODEL_ITEM_END)
        if (item.kind == MODEL_ITEM_ROW)
            rc = delete_row(e, pkey, item.ckey, item.row, deletion, err);

    stored->ops->close(stored);
    return rc;
}

/* Commits. */

/* Emits the effects of the open range deletion up to and including `item`, and notes where its rest
 * begins. A written row thus follows the deletion of its stored version. */
static int advance_range(struct nodei_effects *e, struct base_slice pkey,
                         struct model_deletion open, const struct model_item *item,
                         struct base_err *err)
{
    const struct model_range range = {base_buf_view(&e->start), item->ckey};
    if (base_slice_compare(range.lo, range.hi) < 0)
        BASE_TRY(delete_range(e, pkey, range, false, open, err));

    BASE_TRY(describe_failure(base_buf_set(&e->start, item->ckey), err));
    if (item->kind == MODEL_ITEM_ROW)
        e->start.data[e->start.len - 1] = MODEL_KEY_AFTER;
    return BASE_OK;
}

static int add_partition(struct nodei_effects *e, struct model_source *written,
                         const struct model_partition *partition, struct base_err *err)
{
    const struct base_slice pkey = partition->pkey;
    BASE_TRY(delete_range(e, pkey, model_slices_all.ranges[0], true, partition->deletion, err));
    if (partition->static_row.len)
        BASE_TRY(add_row(e, pkey, (struct base_slice){0}, partition->static_row, err));

    for (struct model_deletion open = MODEL_DELETION_NONE;;) {
        struct model_item item;
        BASE_TRY(written->ops->next(written, &item, err));
        if (item.kind == MODEL_ITEM_END)
            return BASE_OK;

        if (item.kind == MODEL_ITEM_MARKER || !model_deletion_is_none(open))
            BASE_TRY(advance_range(e, pkey, open, &item, err));
        if (item.kind == MODEL_ITEM_MARKER)
            open = item.after;
        else
            BASE_TRY(add_row(e, pkey, item.ckey, item.row, err));
    }
}

int nodei_effects_add_source(struct nodei_effects *e, struct model_source *written,
                             struct base_err *err)
{
    for (;;) {
        struct model_partition partition;
        BASE_TRY(written->ops->partition(written, &partition, err));
        if (!partition.pkey.len)
            return BASE_OK;
        BASE_TRY(add_partition(e, written, &partition, err));
    }
}

/* Returns true if each mutation of the table is its own effect: it writes values to one row, and is
 * newer than all that precedes it. */
static bool is_plain(const struct nodei_effects *e, struct base_slice mutations)
{
    struct base_reader in = base_reader(mutations);
    int64_t newest_us = e->bound_us;
    for (struct model_mutation m; base_reader_left(&in) && model_mutation_decode(&in, &m);) {
        struct base_slice ckey, row;
        if (!base_uuid_equal(m.table_id, e->table->id))
            continue;
        if (m.row_count != 1 || m.range_count || m.static_row.len ||
            !model_deletion_is_none(m.deletion) || !model_mutation_next_row(&m.rows, &ckey, &row))
            return false;

        const struct model_row_stats stats = measure(row);
        if (!has_values(stats) || stats.ts_min <= newest_us)
            return false;
        newest_us = stats.ts_max;
    }
    return true;
}

/* Merges the mutations in `overlay`, which settles their order among each other. */
static int add_overlay(struct nodei_effects *e, struct lsm_overlay *overlay, struct base_err *err)
{
    const struct model_merge_options options = {.keep_tombstones = true,
                                                .purge.purgeable_ts = MODEL_TS_NONE};
    struct model_read all = MODEL_READ_INIT;
    struct model_source *rows, *merged;
    all.table_id = e->table->id;
    all.slices = model_slices_all;
    BASE_TRY(lsm_overlay_read(overlay, &all, &rows, err));
    BASE_TRY(model_merge_open(&rows, 1, &options, &merged, err));

    const int rc = nodei_effects_add_source(e, merged, err);
    merged->ops->close(merged);
    return rc;
}

int nodei_effects_add_group(struct nodei_effects *e, struct base_slice mutations,
                            struct base_err *err)
{
    struct lsm_overlay *overlay = NULL;
    if (!is_plain(e, mutations) && !(overlay = lsm_overlay_new()))
        return describe_failure(BASE_E_NOMEM, err);

    struct base_reader in = base_reader(mutations);
    struct model_mutation m;
    int rc = BASE_OK;
    for (const uint8_t *start = in.next;
         rc == BASE_OK && base_reader_left(&in) && model_mutation_decode(&in, &m);
         start = in.next) {
        struct base_slice ckey, row;
        if (!base_uuid_equal(m.table_id, e->table->id))
            continue;
        if (overlay)
            rc = lsm_overlay_apply(overlay, base_slice(start, (size_t)(in.next - start)), err);
        else if (model_mutation_next_row(&m.rows, &ckey, &row))
            rc = add_row(e, m.pkey, ckey, row, err);
    }

    if (rc == BASE_OK && overlay)
        rc = add_overlay(e, overlay, err);
    if (overlay)
        lsm_overlay_release(overlay);
    return rc;
}
