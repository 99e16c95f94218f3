/* Read repair. Merges pages that differ and computes the mutations that each replica lacks.
 *
 * All pages must come from the same command with the same `now`, so that expired cells are
 * tombstones in all of them and purgeable tombstones are in none.
 *
 * Invariants:
 *  1. The merged page extends only to the smallest end among the pages. The next page reads the
 *     rest again. No row is therefore missed because one replica used up its limit on rows that
 *     another has deleted (short read protection).
 *  2. A replica's page merged with its difference equals the merged data within those bounds.
 *  3. A difference omits the cells that the replica already has, with two exceptions. A row whose
 *     clustering values are represented differently (1.0, 1.00) is sent whole. So is a materialized
 *     view row with a view liveness cell (MODEL_COLUMN_VIEW_LIVENESS). The merge keeps only the
 *     versions with the latest such cell, and would discard either the difference or the cells that
 *     it omits. */
#include "model/row/mutation.h"
#include "replication/read/read_private.h"

#define GROWN_ROWS_MAX 4096 /* the row limit at which repli_grow_row_limit() stops */

/* Rows. */

static bool is_same_cell(const struct model_cell *a, const struct model_cell *b)
{
    unsigned ignored_flags = MODEL_CELL_OWN_TS; /* this flag affects only the encoding */
    return (a->flags & ~ignored_flags) == (b->flags & ~ignored_flags) && a->ts == b->ts &&
           a->ttl == b->ttl && a->local_s == b->local_s && base_slice_equal(a->value, b->value) &&
           base_slice_equal(a->path_original, b->path_original);
}

/* Adds the cells of `merged` that `replica_version` lacks or has in another version. Sets *any if
 * there is one. */
static int put_lacking_cells(struct model_row_builder *b, const struct model_row *merged,
                             const struct model_row *replica_version, bool *any)
{
    struct model_cells in = model_cells_begin(merged),
                       on_replica = model_cells_begin(replica_version);
    struct model_cell cell, other;
    int more, more_other = model_cells_next(&on_replica, &other);
    while ((more = model_cells_next(&in, &cell)) > 0) {
        while (more_other > 0 && model_cell_order(&other, &cell) < 0)
            more_other = model_cells_next(&on_replica, &other);
        if (more_other > 0 && model_cell_order(&other, &cell) == 0 && is_same_cell(&other, &cell))
            continue;
        BASE_TRY(model_row_put_cell(b, &cell));
        *any = true;
    }
    return more < 0 || more_other < 0 ? BASE_E_CORRUPT : BASE_OK;
}

static bool is_same_liveness(const struct model_row *a, const struct model_row *b)
{
    return model_row_liveness_ts(a) == model_row_liveness_ts(b) && a->ttl == b->ttl &&
           a->expires_s == b->expires_s;
}

/* Appends a row with the parts of `merged` that `replica_version` (which may be empty) lacks.
 * Appends nothing if there are none. */
static int put_lacking_row(struct base_slice merged, struct base_slice replica_version,
                           struct base_buf *out)
{
    struct model_row row, on_replica;
    size_t start = out->len;

    if (!merged.len || base_slice_equal(merged, replica_version))
        return BASE_OK;
    if (!replica_version.len)
        return base_buf_put_slice(out, merged);
    if (!model_row_decode(merged, &row) || !model_row_decode(replica_version, &on_replica))
        return BASE_E_CORRUPT;
    if (!base_slice_equal(row.originals, on_replica.originals))
        return base_buf_put_slice(out, merged);

    struct model_row_builder b;
    bool any = false;
    BASE_TRY(model_row_begin(&b, out, row.row_ts));

    if ((row.flags & MODEL_ROW_LIVENESS) && !is_same_liveness(&row, &on_replica)) {
        any = true;
        BASE_TRY(model_row_put_liveness(&b, row.ttl, row.expires_s));
    }
    if (!model_deletion_is_none(row.deletion) &&
        !model_deletion_equal(row.deletion, on_replica.deletion)) {
        any = true;
        BASE_TRY(model_row_put_deletion(&b, row.deletion));
    }

    BASE_TRY(model_row_put_originals(&b, row.originals));
    BASE_TRY(put_lacking_cells(&b, &row, &on_replica, &any));

    /* If nothing is lacking, or the row must be sent whole, the row that was begun is discarded. */
    if (any && !model_row_has_view_liveness(&row)) {
        model_row_end(&b);
        return BASE_OK;
    }
    out->len = start;
    return any ? base_buf_put_slice(out, merged) : BASE_OK;
}

/* Appends a row of tombstones for the parts of `merged` that are live, older than `horizon_s` and
 * absent from `others` (which may be empty) in every version. Appends nothing if there are none.
 *
 * The row of a materialized view is erased as a whole, by a tombstone for its view liveness cell,
 * because the merge ignores a version without that cell. If `others` lacks the row, the age of that
 * cell decides. */
static int put_row_erasure(struct base_slice merged, struct base_slice others, int64_t horizon_s,
                           struct base_buf *out)
{
    struct model_row row, other_row = {0};
    if (!merged.len)
        return BASE_OK;
    if (!model_row_decode(merged, &row) || (others.len && !model_row_decode(others, &other_row)))
        return BASE_E_CORRUPT;

    /* A row's liveness has no tombstone of its own. A later one that has expired replaces it. */
    struct model_row_builder b;
    const bool is_view_row = model_row_has_view_liveness(&row);
    const bool erases_liveness = (row.flags & ~other_row.flags & MODEL_ROW_LIVENESS) &&
                                 !is_view_row && row.row_ts / 1000000 < horizon_s;
    BASE_TRY(model_row_begin(&b, out, row.row_ts + erases_liveness));
    if (erases_liveness)
        BASE_TRY(model_row_put_liveness(&b, 1, REPL_ERASURE_S));

    struct model_cells in = model_cells_begin(&row), on_others = model_cells_begin(&other_row);
    struct model_cell cell, other,
        tombstone = {.flags = MODEL_CELL_DEAD, .local_s = REPL_ERASURE_S};
    int more_other = model_cells_next(&on_others, &other);
    while (model_cells_next(&in, &cell) > 0) {
        while (more_other > 0 && model_cell_order(&other, &cell) < 0)
            more_other = model_cells_next(&on_others, &other);
        const bool is_surplus = model_cell_is_live(&cell) && cell.ts / 1000000 < horizon_s &&
                                (more_other <= 0 || model_cell_order(&other, &cell) != 0);

        if (!is_view_row || cell.column == MODEL_COLUMN_VIEW_LIVENESS) {
            tombstone.column = cell.column;
            tombstone.ts = cell.ts;
            tombstone.path = cell.path;
        }
        if (is_surplus)
            BASE_TRY(model_row_put_cell(&b, &tombstone));
        if (is_view_row && (is_surplus || !others.len))
            break;
    }

    model_row_end(&b);
    return BASE_OK;
}

/* Partitions. */

/* A cursor over one of the two inputs of a comparison. */
struct side {
    struct model_source *source;
    struct model_partition partition;
    struct model_item item;
    struct model_deletion open; /* the range tombstone that covers the current position */
};

/* A row that the replica lacks. */
struct missing_row {
    struct base_slice ckey;
    size_t at, len; /* the row's location in `rows`, which may be reallocated */
};

/* The state of repli_repair_compute_difference(). */
struct difference {
    struct base_uuid table_id;
    bool reversed;
    /* If this is not 0, the result consists of the rows of put_row_erasure() for this horizon. */
    int64_t erasure_horizon_s;
    struct side merged, replica_version;
    bool replica_has_partition; /* `replica_version` has the current partition */
    struct base_arena arena;    /* holds copies of keys */
    /* Arrays of struct model_range_deletion and of struct missing_row, and the encoded rows, which
     * begin with the static row. */
    struct base_buf ranges, missing_rows, rows;
    /* The range tombstone that `replica_version` lacks at the current position, and the key where
     * that began. */
    struct model_deletion missing_tombstone;
    struct base_slice missing_since;
    struct base_err *err;
};

static int advance(struct difference *d, struct side *side)
{
    return side->source->ops->next(side->source, &side->item, d->err);
}

/* Appends the difference between two versions of a row to d->rows. */
static int put_row(struct difference *d, struct base_slice merged,
                   struct base_slice replica_version)
{
    return d->erasure_horizon_s
               ? put_row_erasure(merged, replica_version, d->erasure_horizon_s, &d->rows)
               : put_lacking_row(merged, replica_version, &d->rows);
}

/* Updates the range tombstone that `replica_version` lacks, after either side has passed a marker
 * at `at`. Records the previous one if it ends here. */
static int track_missing_tombstone(struct difference *d, struct base_slice at)
{
    struct model_deletion on_replica =
        d->replica_has_partition
            ? model_deletion_max(d->replica_version.partition.deletion, d->replica_version.open)
            : MODEL_DELETION_NONE;
    struct model_deletion missing_tombstone = model_deletion_supersedes(d->merged.open, on_replica)
                                                  ? d->merged.open
                                                  : MODEL_DELETION_NONE;
    if (model_deletion_equal(missing_tombstone, d->missing_tombstone))
        return BASE_OK;

    struct base_slice here;
    int rc = base_arena_copy(&d->arena, at, &here);
    if (rc == BASE_OK && !model_deletion_is_none(d->missing_tombstone)) {
        struct model_range_deletion range = {d->reversed ? here : d->missing_since,
                                             d->reversed ? d->missing_since : here,
                                             d->missing_tombstone};
        rc = base_buf_put(&d->ranges, &range, sizeof range);
    }

    d->missing_tombstone = missing_tombstone;
    d->missing_since = here;
    return rc;
}

/* Records the parts of a merged row that the replica lacks, if any. */
static int record_missing_row(struct difference *d, struct base_slice ckey,
                              struct base_slice merged, struct base_slice replica_version)
{
    size_t at = d->rows.len;
    BASE_TRY(put_row(d, merged, replica_version));
    if (d->rows.len == at)
        return BASE_OK;
    struct missing_row missing_row = {.at = at, .len = d->rows.len - at};
    BASE_TRY(base_arena_copy(&d->arena, ckey, &missing_row.ckey));
    return base_buf_put(&d->missing_rows, &missing_row, sizeof missing_row);
}

/* Updates the side's open range tombstone as it moves past its current marker. */
static void pass_marker(struct difference *d, struct side *side)
{
    side->open = d->reversed ? side->item.before : side->item.after;
}

/* Iterates over both sides of a partition in step, recording the rows and range tombstones that
 * `replica_version` lacks. */
static int diff_items(struct difference *d)
{
    struct side *merged = &d->merged, *replica = &d->replica_version;

    BASE_TRY(advance(d, merged));
    if (d->replica_has_partition)
        BASE_TRY(advance(d, replica));

    for (;;) {
        const bool merged_has_more = merged->item.kind != MODEL_ITEM_END;
        const bool replica_has_more =
            d->replica_has_partition && replica->item.kind != MODEL_ITEM_END;
        if (!merged_has_more && !replica_has_more)
            return BASE_OK;

        /* The order is negative if the merged item comes first, and 0 if the keys are equal. */
        int order = merged_has_more ? -1 : 1;
        if (merged_has_more && replica_has_more)
            order =
                (d->reversed ? -1 : 1) * base_slice_compare(merged->item.ckey, replica->item.ckey);
        const struct model_item first = order <= 0 ? merged->item : replica->item;

        if (first.kind == MODEL_ITEM_MARKER) {
            if (order <= 0)
                pass_marker(d, merged);
            if (order >= 0)
                pass_marker(d, replica);
            BASE_TRY(track_missing_tombstone(d, first.ckey));
        } else if (order <= 0) {
            BASE_TRY(record_missing_row(d, first.ckey, first.row,
                                        order == 0 ? replica->item.row : (struct base_slice){0}));
        }

        if (order <= 0)
            BASE_TRY(advance(d, merged));
        if (order >= 0)
            BASE_TRY(advance(d, replica));
    }
}

/* Appends the recorded rows and tombstones as one mutation and increments *count, unless there are
 * none. */
static int put_partition(struct difference *d, struct model_deletion deletion,
                         struct base_slice static_row, struct base_buf *out, size_t *count)
{
    const struct missing_row *missing_rows = (const void *)d->missing_rows.data;
    const struct model_range_deletion *ranges = (const void *)d->ranges.data;
    size_t n = d->missing_rows.len / sizeof *missing_rows,
           range_count = d->ranges.len / sizeof *ranges;

    if (d->erasure_horizon_s) {
        deletion = MODEL_DELETION_NONE;
        range_count = 0;
    }
    if (model_deletion_is_none(deletion) && !static_row.len && !n && !range_count)
        return BASE_OK;

    struct model_mutation_row_part *rows = base_arena_alloc(&d->arena, (n + 1) * sizeof *rows);
    if (!rows)
        return BASE_E_NOMEM;
    for (size_t i = 0; i < n; i++) { /* ascending, even for a reversed read */
        const struct missing_row *missing_row = &missing_rows[d->reversed ? n - 1 - i : i];
        rows[i] = (struct model_mutation_row_part){
            missing_row->ckey, base_slice(d->rows.data + missing_row->at, missing_row->len)};
    }

    ++*count;
    return model_mutation_put(out, d->table_id, d->merged.partition.pkey, deletion, static_row,
                              ranges, range_count, rows, n);
}

/* Appends the mutation that `replica_version` lacks for the current partition of `merged`, if
 * any. */
static int diff_partition(struct difference *d, struct base_buf *out, size_t *count)
{
    const struct model_partition none = {.deletion = MODEL_DELETION_NONE};
    const struct model_partition *m = &d->merged.partition;
    const struct model_partition *t =
        d->replica_has_partition ? &d->replica_version.partition : &none;
    base_arena_reset(&d->arena);
    base_buf_reset(&d->ranges);
    base_buf_reset(&d->missing_rows);
    base_buf_reset(&d->rows);
    d->missing_tombstone = d->merged.open = d->replica_version.open = MODEL_DELETION_NONE;
    BASE_TRY(put_row(d, m->static_row, t->static_row));
    const size_t static_len = d->rows.len;
    BASE_TRY(diff_items(d));
    return put_partition(
        d, model_deletion_supersedes(m->deletion, t->deletion) ? m->deletion : MODEL_DELETION_NONE,
        base_slice(d->rows.data, static_len), out, count);
}

/* Compares the two sources of `d`, which has only its arguments set, and closes them. */
static int compute_difference(struct difference d, struct base_buf *out, size_t *count)
{
    struct base_err *err = d.err;

    base_arena_init(&d.arena);
    base_buf_init(&d.ranges, REPLI_BODY_SIZE_MAX);
    base_buf_init(&d.missing_rows, REPLI_BODY_SIZE_MAX);
    base_buf_init(&d.rows, REPLI_BODY_SIZE_MAX);
    *count = 0;

    struct side *m = &d.merged, *t = &d.replica_version;
    int rc = t->source->ops->partition(t->source, &t->partition, err);
    while (rc == BASE_OK &&
           (rc = m->source->ops->partition(m->source, &m->partition, err)) == BASE_OK &&
           m->partition.pkey.len) {
        while (rc == BASE_OK && t->partition.pkey.len &&
               base_slice_compare(t->partition.pkey, m->partition.pkey) < 0)
            rc = t->source->ops->partition(t->source, &t->partition, err);
        d.replica_has_partition =
            t->partition.pkey.len && base_slice_equal(t->partition.pkey, m->partition.pkey);
        if (rc == BASE_OK)
            rc = diff_partition(&d, out, count);
    }

    m->source->ops->close(m->source);
    t->source->ops->close(t->source);
    base_arena_fini(&d.arena);
    base_buf_fini(&d.ranges);
    base_buf_fini(&d.missing_rows);
    base_buf_fini(&d.rows);
    return base_err_explain(err, rc, "read repair");
}

int repli_repair_compute_difference(struct base_uuid table_id, bool reversed,
                                    struct model_source *merged,
                                    struct model_source *replica_version, struct base_buf *out,
                                    size_t *count, struct base_err *err)
{
    const struct difference d = {.table_id = table_id,
                                 .reversed = reversed,
                                 .merged = {.source = merged},
                                 .replica_version = {.source = replica_version},
                                 .err = err};
    return compute_difference(d, out, count);
}

int repli_compute_erasure(struct repli_fetch *f, struct base_buf *out)
{
    struct difference d = {
        .table_id = f->table->id, .erasure_horizon_s = f->request.gc_before_s, .err = &f->err};
    size_t count;
    if (d.erasure_horizon_s <= REPL_ERASURE_S)
        return BASE_OK;

    BASE_TRY(
        model_page_open_source(base_buf_view(&f->merged), false, NULL, &d.merged.source, d.err));
    const int rc =
        repli_merge_pages(f, REPLI_PAGES_REMOTE, &f->end, &d.replica_version.source, d.err);
    if (rc == BASE_OK)
        return compute_difference(d, out, &count);

    model_source_close(d.merged.source);
    return rc;
}

int repli_diff_page(struct base_uuid table_id, bool reversed, struct base_slice page,
                    const struct model_page_end *end, struct model_source *replica_version,
                    struct base_buf *out, size_t *count, struct base_err *err)
{
    static const struct model_merge_options keep = {.keep_tombstones = true};
    struct model_source *merged;
    if (!replica_version)
        BASE_TRY(model_merge_open(NULL, 0, &keep, &replica_version, err));
    const int rc = model_page_open_source(page, reversed, end, &merged, err);
    if (rc == BASE_OK)
        return repli_repair_compute_difference(table_id, reversed, merged, replica_version, out,
                                               count, err);
    replica_version->ops->close(replica_version);
    return rc;
}

/* Merging the pages of a fetch. */

/* The merged page may extend only to the smallest end, because beyond it the rows of at least one
 * replica are unknown (invariant 1). */
struct model_page_end repli_find_smallest_page_end(const struct repli_fetch *f, size_t *n)
{
    struct model_page_end least = {0};
    *n = 0;
    for (const struct repli_contact *c = f->contacts; c; c = c->next) {
        if (!repli_contact_has_page(c))
            continue;
        if (++*n == 1 || model_page_end_compare(&c->end, &least, f->request.cmd.reversed) < 0)
            least = c->end;
    }
    if (f->by_row_keys && f->row_keys_more) { /* no keys after this position were requested */
        struct model_page_end end = {
            .more = true, .pkey = f->row_keys_end.pkey, .ckey = f->row_keys_end.ckey};
        if (model_page_end_compare(&end, &least, f->request.cmd.reversed) < 0)
            least = end;
    }
    return least;
}

int repli_merge_pages(const struct repli_fetch *f, enum repli_pages which,
                      const struct model_page_end *end, struct model_source **out,
                      struct base_err *err)
{
    const struct model_read *cmd = &f->request.cmd;
    struct model_source **sources = calloc(f->member_count, sizeof *sources);
    size_t opened = 0;
    int rc = sources ? BASE_OK : base_err_no_memory(err, "read repair");

    for (struct repli_contact *c = f->contacts; rc == BASE_OK && c; c = c->next) {
        if (!repli_contact_has_page(c) ||
            (which != REPLI_PAGES_ALL && c->self != (which == REPLI_PAGES_LOCAL)))
            continue;
        rc = model_page_open_source(base_buf_view(&c->page), cmd->reversed, end, &sources[opened],
                                    err);
        opened += rc == BASE_OK;
    }

    struct model_merge_options options = {
        .reversed = cmd->reversed,
        .keep_tombstones = true,
        .purge = {.now_s = cmd->now_s,
                  .gc_before_s = f->request.gc_before_s,
                  .purgeable_ts = INT64_MAX},
    };
    if (rc == BASE_OK) {
        rc = model_merge_open(sources, opened, &options, out, err);
    } else {
        model_sources_close(sources, opened);
    }

    free(sources);
    return rc;
}

/* Writes `source` into f->merged as a page that ends at `end` at the latest, and sets f->end. */
static int write_merged(struct repli_fetch *f, struct model_source *source,
                        const struct model_page_end *end, struct base_err *err)
{
    const struct model_read *cmd = &f->request.cmd;
    struct model_page_limits limits = MODEL_PAGE_LIMITS_NONE;
    struct model_page_writer w;

    limits.count_static_only = f->request.limits.count_static_only;
    /* The replicas' rows are merged now, so the per-partition limit can be applied. */
    limits.partition_rows_max = f->partition_rows_max;

    base_buf_reset(&f->merged);
    model_page_begin(&w, cmd->reversed, cmd->now_s, f->request.gc_before_s, &limits, &f->merged);
    int rc = model_page_add(&w, source, f->request.after_pkey, f->request.rows_before, err);
    if (rc == BASE_OK)
        rc = model_page_finish(&w, end, err);
    else
        model_page_abandon(&w);

    if (rc == BASE_OK && !model_page_check(base_buf_view(&f->merged), cmd->reversed, &f->end))
        rc = base_err_set(err, BASE_E_CORRUPT,
                          "read repair: merging the replicas' pages produced an invalid page");
    return rc;
}

/* Stores in the contact's `repair` buffer the mutations that its page lacks relative to
 * f->merged. */
static int diff_contact_page(struct repli_fetch *f, struct repli_contact *c, struct base_err *err)
{
    bool reversed = f->request.cmd.reversed;
    struct model_source *own;
    BASE_TRY(model_page_open_source(base_buf_view(&c->page), reversed, &f->end, &own, err));
    base_buf_reset(&c->repair);
    return repli_diff_page(f->table->id, reversed, base_buf_view(&f->merged), NULL, own, &c->repair,
                           &c->repair_count, err);
}

int repli_repair_merge(struct repli_fetch *f, bool repair, struct base_err *err)
{
    size_t n;
    struct model_page_end end = repli_find_smallest_page_end(f, &n);
    struct model_source *merged;
    BASE_ASSERT(n >= f->required);
    BASE_TRY(repli_merge_pages(f, REPLI_PAGES_ALL, &end, &merged, err));
    int rc = write_merged(f, merged, &end, err);
    merged->ops->close(merged);
    if (rc == BASE_OK && f->end.more && f->end.rows < f->request.limits.rows_max)
        f->repl->stats.short_reads++;
    for (struct repli_contact *c = f->contacts; rc == BASE_OK && c; c = c->next) {
        c->repair_count = 0;
        if (repair && repli_contact_has_page(c) &&
            !base_slice_equal(base_buf_view(&c->page), base_buf_view(&f->merged)))
            rc = diff_contact_page(f, c, err);
    }
    return rc;
}

uint64_t repli_grow_row_limit(const struct repli_fetch *f, uint64_t rows_min)
{
    return f->differed && rows_min < GROWN_ROWS_MAX ? 2 * rows_min : rows_min;
}

bool repli_pages_equal(struct repli_fetch *f, struct repli_contact *page)
{
    for (struct repli_contact *c = f->contacts; c; c = c->next) {
        if (c == page || c->state != REPLI_CONTACT_RESPONDED)
            continue;
        if (!page->has_digest) {
            model_page_digest(base_buf_view(&page->page), page->digest);
            page->has_digest = true;
        }
        if (c->has_page && !c->has_digest) {
            model_page_digest(base_buf_view(&c->page), c->digest);
            c->has_digest = true;
        }
        if (memcmp(page->digest, c->digest, sizeof page->digest) != 0)
            return false;
    }
    return true;
}
