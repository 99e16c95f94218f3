/* Reconciliation (Cassandra's Cells.reconcile and Rows.merge): choosing between cells, merging
 * versions of a row, and applying expiry and purging to the result (docs/architecture.md).
 * Memtables, compaction, coordinators, repair and hints all use this implementation. Spans (span.c)
 * apply the same rules to single cells, and tests/sim/world.c compares the two.
 *
 * Malformed input is detected by row.c and reported as CORRUPT.
 *
 * Invariants:
 *  1. Reconciliation is a maximum over a total order (liveness, deletions, cells) or a per-host
 *     maximum (counters), and only the greatest deletion determines what is shadowed. Merging is
 *     therefore commutative, associative and idempotent.
 *  2. Results are written in one canonical form (`struct emitter`), so equal content yields equal
 *     bytes.
 *  3. Among rows with a view liveness cell (MODEL_COLUMN_VIEW_LIVENESS), the later cell wins
 *     together with its whole row. Rows with equal ones merge normally. These cells are totally
 *     ordered, so the three properties of invariant 1 still hold.
 *  4. Only model_row_purge() depends on the current time. A merge gives the same result whenever it
 *     runs. */
#include "model/row/row.h"
#include "model/schema/table.h"

#define VERSIONS_MAX 16 /* more versions are merged in groups, which invariant 1 allows */

static int compare_i64(int64_t a, int64_t b)
{
    return (a > b) - (a < b);
}

/* Precedence. */

/* Returns >0 if `a` wins, which is the opposite of model_cell_compare()'s convention. */
static int cell_rank(const struct model_cell *a, const struct model_cell *b)
{
    uint8_t kinds = a->flags | b->flags;
    bool a_dead = a->flags & MODEL_CELL_DEAD, b_dead = b->flags & MODEL_CELL_DEAD;

    /* A deleted counter stays deleted, whatever the timestamps are. */
    if (BASE_UNLIKELY((kinds & MODEL_CELL_COUNTER) && a_dead != b_dead))
        return a_dead ? 1 : -1;

    if (a->ts != b->ts)
        return a->ts > b->ts ? 1 : -1;

    /* With equal timestamps, a tombstone wins over an expiring cell, and that over a permanent
     * one. */
    if (kinds & (MODEL_CELL_DEAD | MODEL_CELL_EXPIRING)) {
        if (a_dead != b_dead)
            return a_dead ? 1 : -1;
        bool a_expiring = a->flags & MODEL_CELL_EXPIRING,
             b_expiring = b->flags & MODEL_CELL_EXPIRING;
        if (a_expiring != b_expiring)
            return a_expiring ? 1 : -1;
        if (a->local_s != b->local_s)
            return compare_i64(a->local_s, b->local_s);
        if (a->ttl != b->ttl)
            return a->ttl < b->ttl ? 1 : -1;
    }

    int c = base_slice_compare(a->value, b->value);
    return c ? c : base_slice_compare(a->path_original, b->path_original);
}

int model_cell_compare(const struct model_cell *a, const struct model_cell *b)
{
    return -cell_rank(a, b);
}

struct liveness {
    int64_t ts; /* MODEL_TS_NONE if there is no liveness */
    int64_t expires_s;
    int32_t ttl; /* 0: does not expire */
};

static struct liveness liveness_of(const struct model_row *row)
{
    return (struct liveness){model_row_liveness_ts(row), row->expires_s, row->ttl};
}

/* Follows Cassandra's LivenessInfo.supersedes. As for cells, the smaller TTL breaks the last
 * tie. */
static bool liveness_supersedes(const struct liveness *a, const struct liveness *b)
{
    if (a->ts != b->ts)
        return a->ts > b->ts;
    if ((a->ttl != 0) != (b->ttl != 0))
        return a->ttl != 0;
    if (a->expires_s != b->expires_s)
        return a->expires_s > b->expires_s;
    return a->ttl < b->ttl;
}

/* Writing a result. */

/* Writes a row in canonical form. The header is deferred until the first cell or the end, because
 * `row_ts` is the timestamp of the liveness, or else of the first cell, or else of the deletion. */
struct emitter {
    struct base_buf *out;
    struct model_row_builder builder;
    struct liveness liveness;
    struct model_deletion deletion;
    struct base_slice originals;
    bool begun;
};

static int emit_header(struct emitter *e, int64_t row_ts)
{
    bool live = e->liveness.ts != MODEL_TS_NONE;
    BASE_TRY(model_row_begin(&e->builder, e->out, live ? e->liveness.ts : row_ts));
    e->begun = true;
    if (live)
        BASE_TRY(model_row_put_liveness(&e->builder, e->liveness.ttl, e->liveness.expires_s));
    BASE_TRY(model_row_put_deletion(&e->builder, e->deletion));
    return model_row_put_originals(&e->builder, e->originals);
}

static int emit_cell(struct emitter *e, const struct model_cell *cell)
{
    if (BASE_UNLIKELY(!e->begun))
        BASE_TRY(emit_header(e, cell->ts));
    uint8_t special =
        MODEL_CELL_DEAD | MODEL_CELL_EXPIRING | MODEL_CELL_COMPLEX_DELETION | MODEL_CELL_COUNTER;
    if (!(cell->flags & special) && cell->ts == e->builder.row_ts && cell->path.len == 0)
        return model_row_put_value(&e->builder, cell->column, cell->value);
    return model_row_put_cell(&e->builder, cell);
}

static int emit_end(struct emitter *e)
{
    if (!e->begun) {
        if (e->liveness.ts == MODEL_TS_NONE && model_deletion_is_none(e->deletion))
            return BASE_OK;
        BASE_TRY(emit_header(e, e->deletion.ts));
    }
    model_row_end(&e->builder);
    return BASE_OK;
}

/* Merging versions. */

/* A cursor over the cells of one version of the row. */
struct version {
    struct model_row row;
    struct model_cells cells;
    struct model_cell cell; /* the next cell, if more > 0 */
    int more;               /* the result of model_cells_next() */
    bool started;           /* a previous cell has been read */
};

struct row_merger {
    struct version versions[VERSIONS_MAX];
    size_t count;
    bool is_view_row; /* a version has the hidden cell that keeps a materialized view's row alive */
    struct model_deletion row_deletion;    /* greater of covering and the row deletion */
    struct model_deletion column_deletion; /* `row_deletion`, or the column's complex deletion */
    uint32_t column;
    struct emitter emitter;
    struct base_buf counter; /* partial result of a counter merge */
};

/* Advances to the version's next cell. Returns CORRUPT if it is malformed or out of order, which
 * would produce a wrong merge. The delta encoding already guarantees that columns ascend. */
static int version_advance(struct version *v)
{
    uint32_t last_column = v->cell.column;
    uint8_t last_flags = v->cell.flags;
    struct base_slice last_path = v->cell.path;
    v->more = model_cells_next(&v->cells, &v->cell);
    if (BASE_UNLIKELY(v->more > 0 && v->cell.column == last_column && v->started)) {
        if ((v->cell.flags & MODEL_CELL_COMPLEX_DELETION) ||
            (!(last_flags & MODEL_CELL_COMPLEX_DELETION) &&
             base_slice_compare(last_path, v->cell.path) >= 0))
            return BASE_E_CORRUPT;
    }
    v->started = true;
    return v->more < 0 ? BASE_E_CORRUPT : BASE_OK;
}

/* Finds the newest content of a version, which is the last that a deletion would shadow. Cells and
 * liveness are ranked as deletions at their timestamps that lose ties to real deletions. */
static int find_newest_content(const struct model_row *row, struct model_deletion *strongest)
{
    *strongest =
        model_deletion_max(row->deletion, (struct model_deletion){model_row_liveness_ts(row), -1});
    struct model_cells it = model_cells_begin(row);
    struct model_cell cell;
    int more;
    while ((more = model_cells_next(&it, &cell)) > 0) {
        int64_t local_s = cell.flags & MODEL_CELL_COMPLEX_DELETION ? cell.local_s : -1;
        *strongest = model_deletion_max(*strongest, (struct model_deletion){cell.ts, local_s});
    }
    return more == 0 ? BASE_OK : BASE_E_CORRUPT;
}

/* Keeps the original clustering values (the client's bytes, where the clustering key does not
 * preserve them) of the version with the newest content. That version survives as long as any
 * content does, so the choice does not depend on the order in which deletions arrive. */
static int merge_originals(struct row_merger *m)
{
    struct model_deletion best = MODEL_DELETION_NONE;
    for (size_t i = 0; i < m->count; i++) {
        const struct model_row *row = &m->versions[i].row;
        struct model_deletion strongest;
        BASE_TRY(find_newest_content(row, &strongest));
        if (i == 0 || model_deletion_supersedes(strongest, best) ||
            (model_deletion_equal(strongest, best) &&
             base_slice_compare(row->originals, m->emitter.originals) > 0)) {
            best = strongest;
            m->emitter.originals = row->originals;
        }
    }
    return BASE_OK;
}

/* Decodes the versions, positions each at its first cell, and merges their liveness and row
 * deletions into the emitter. `covering` is the partition or range deletion over the row. */
static int merge_headers(struct row_merger *m, const struct base_slice *encoded,
                         struct model_deletion covering)
{
    struct emitter *e = &m->emitter;
    e->liveness = (struct liveness){.ts = MODEL_TS_NONE};
    e->deletion = MODEL_DELETION_NONE;
    uint8_t flags = 0;

    for (size_t i = 0; i < m->count; i++) {
        struct version *v = &m->versions[i];
        if (!model_row_decode(encoded[i], &v->row))
            return BASE_E_CORRUPT;
        v->cells = model_cells_begin(&v->row);
        v->cell.column = 0;
        v->cell.flags = 0;
        v->cell.path = (struct base_slice){0};
        v->started = false;
        BASE_TRY(version_advance(v));
        m->is_view_row |= v->more > 0 && v->cell.column == MODEL_COLUMN_VIEW_LIVENESS;

        struct liveness liveness = liveness_of(&v->row);
        if (liveness_supersedes(&liveness, &e->liveness))
            e->liveness = liveness;
        e->deletion = model_deletion_max(e->deletion, v->row.deletion);
        flags |= v->row.flags;
    }

    /* A row deletion is kept only if it supersedes the covering one. */
    m->row_deletion = covering;
    if (model_deletion_supersedes(e->deletion, covering))
        m->row_deletion = e->deletion;
    else
        e->deletion = MODEL_DELETION_NONE;
    if (e->liveness.ts <= m->row_deletion.ts)
        e->liveness = (struct liveness){.ts = MODEL_TS_NONE};
    m->column_deletion = m->row_deletion;
    return flags & MODEL_ROW_ORIGINALS ? merge_originals(m) : BASE_OK;
}

/* Compares view liveness cells by timestamp, then by path. */
static int view_liveness_rank(const struct model_cell *a, const struct model_cell *b)
{
    return a->ts != b->ts ? compare_i64(a->ts, b->ts) : base_slice_compare(a->path, b->path);
}

/* Keeps only the versions with the latest view liveness cell, or none if `covering` shadows it. */
static int merge_view_rows(struct row_merger *m, const struct base_slice *encoded,
                           struct model_deletion covering)
{
    struct base_slice latest[VERSIONS_MAX];
    struct model_cell liveness_cell = {0};
    size_t n = 0;

    for (size_t i = 0; i < m->count; i++) {
        const struct version *v = &m->versions[i];
        if (v->more <= 0 || v->cell.column != MODEL_COLUMN_VIEW_LIVENESS)
            continue;
        int rank = n ? view_liveness_rank(&v->cell, &liveness_cell) : 1;
        if (rank > 0) {
            liveness_cell = v->cell;
            n = 0;
        }
        if (rank >= 0)
            latest[n++] = encoded[i];
    }

    BASE_ASSERT(n > 0);
    m->count = n;
    int rc = merge_headers(m, latest, covering);
    m->column_deletion = MODEL_DELETION_NONE; /* the row deletion applies only to the other cells */

    if (rc == BASE_OK && liveness_cell.ts <= covering.ts) {
        m->count = 0;
        m->emitter.liveness = (struct liveness){.ts = MODEL_TS_NONE};
        m->emitter.deletion = MODEL_DELETION_NONE;
    }
    return rc;
}

/* Merges the shards of two live counter cells and keeps the greater timestamp. */
static int merge_counter(struct row_merger *m, struct model_cell *into,
                         const struct model_cell *other)
{
    struct base_buf merged;
    base_buf_init(&merged, m->emitter.out->len_max);
    int rc = model_counter_merge(into->value, other->value, &merged);
    if (rc != BASE_OK) {
        base_buf_fini(&merged);
        return rc;
    }
    base_buf_fini(&m->counter);
    m->counter = merged;
    if (other->ts > into->ts)
        into->ts = other->ts;
    into->value = base_buf_view(&m->counter);
    return BASE_OK;
}

/* Applies the group's greatest complex deletion to the column, and emits it, if it supersedes the
 * deletion that covers the row. */
static int merge_complex_deletion(struct row_merger *m, struct version *const *group, size_t n)
{
    struct model_deletion strongest = MODEL_DELETION_NONE;
    for (size_t i = 0; i < n; i++) {
        const struct model_cell *cell = &group[i]->cell;
        strongest = model_deletion_max(strongest, (struct model_deletion){cell->ts, cell->local_s});
    }
    if (!model_deletion_supersedes(strongest, m->row_deletion))
        return BASE_OK;
    m->column_deletion = strongest;
    struct model_cell cell = {.column = m->column,
                              .flags = MODEL_CELL_COMPLEX_DELETION,
                              .ts = strongest.ts,
                              .local_s = strongest.local_s};
    return emit_cell(&m->emitter, &cell);
}

/* Reconciles `n` cells with the same column and path, and emits the winner unless a deletion
 * shadows it. */
static int merge_group(struct row_merger *m, struct version *const *group, size_t n)
{
    const struct model_cell *first = &group[0]->cell;
    if (first->column != m->column) {
        m->column = first->column;
        m->column_deletion = m->row_deletion;
    }

    if (BASE_UNLIKELY(first->flags & MODEL_CELL_COMPLEX_DELETION))
        return merge_complex_deletion(m, group, n);

    const struct model_cell *winner = NULL;
    struct model_cell counter;
    for (size_t i = 0; i < n; i++) {
        const struct model_cell *cell = &group[i]->cell;
        if (cell->ts <= m->column_deletion.ts)
            continue;
        if (!winner) {
            winner = cell;
        } else if (BASE_UNLIKELY(winner->flags & cell->flags & MODEL_CELL_COUNTER)) {
            if (winner != &counter)
                counter = *winner;
            BASE_TRY(merge_counter(m, &counter, cell));
            winner = &counter;
        } else if (cell_rank(cell, winner) > 0) {
            winner = cell;
        }
    }

    return winner ? emit_cell(&m->emitter, winner) : BASE_OK;
}

/* Merges the cells of all versions in order, grouping those with the same column and path. */
static int merge_cells(struct row_merger *m)
{
    struct version *live[VERSIONS_MAX], *group[VERSIONS_MAX];
    size_t live_count = 0;

    for (size_t i = 0; i < m->count; i++) {
        if (m->versions[i].more > 0)
            live[live_count++] = &m->versions[i];
    }

    while (live_count > 0) {
        /* Find the versions whose next cell comes first. */
        size_t n = 1;
        group[0] = live[0];
        for (size_t i = 1; i < live_count; i++) {
            int c = model_cell_order(&live[i]->cell, &group[0]->cell);
            if (c < 0)
                n = 0;
            if (c <= 0)
                group[n++] = live[i];
        }

        BASE_TRY(merge_group(m, group, n));
        for (size_t i = 0; i < n; i++)
            BASE_TRY(version_advance(group[i]));

        /* Versions without further cells drop out. */
        size_t left = 0;
        for (size_t i = 0; i < live_count; i++) {
            if (live[i]->more > 0)
                live[left++] = live[i];
        }
        live_count = left;
    }
    return BASE_OK;
}

/* Returns whether merging the two rows yields exactly `newer`. This is the fast path for a row that
 * was overwritten completely. It requires no deletions, no dead or expiring cells, one timestamp
 * per row, and every column of `older` to be present in `newer`. */
static bool fully_overwrites(struct base_slice newer, struct base_slice older,
                             struct model_deletion covering)
{
    struct model_row n, o;
    if (!model_row_decode(newer, &n) || !model_row_decode(older, &o) || model_row_is_empty(&n) ||
        ((n.flags | o.flags) & ~MODEL_ROW_LIVENESS) || n.row_ts <= o.row_ts ||
        n.row_ts <= covering.ts || (o.flags & ~n.flags))
        return false;

    struct model_cells n_cells = model_cells_begin(&n), o_cells = model_cells_begin(&o);
    struct model_cell n_cell = {0}, o_cell;
    int more, n_more = model_cells_next(&n_cells, &n_cell);
    while ((more = model_cells_next(&o_cells, &o_cell)) > 0) {
        while (n_more > 0 && n_cell.column < o_cell.column && !(n_cell.flags & ~MODEL_CELL_EMPTY))
            n_more = model_cells_next(&n_cells, &n_cell);
        if (n_more <= 0 || n_cell.column != o_cell.column ||
            ((n_cell.flags | o_cell.flags) & ~MODEL_CELL_EMPTY))
            return false;
    }

    while (n_more > 0) /* scan the remaining cells only to detect corruption */
        n_more = model_cells_next(&n_cells, &n_cell);
    return more == 0 && n_more == 0;
}

/* Merges at most VERSIONS_MAX versions and appends the result to `out`. */
static int merge_versions(const struct base_slice *encoded, size_t n,
                          struct model_deletion covering, struct base_buf *out)
{
    struct row_merger m;
    m.count = n;
    m.is_view_row = false;
    m.column = 0;
    m.emitter.out = out;
    m.emitter.begun = false;
    m.emitter.originals = (struct base_slice){0};
    base_buf_init(&m.counter, out->len_max);

    size_t start = out->len;
    int rc = merge_headers(&m, encoded, covering);
    if (rc == BASE_OK && BASE_UNLIKELY(m.is_view_row))
        rc = merge_view_rows(&m, encoded, covering);
    if (rc == BASE_OK)
        rc = merge_cells(&m);
    if (rc == BASE_OK)
        rc = emit_end(&m.emitter);

    if (rc != BASE_OK)
        out->len = start;
    base_buf_fini(&m.counter);
    return rc;
}

/* Merges more than VERSIONS_MAX versions, as two halves, so that each cell is copied only a
 * logarithmic number of times. This is rare enough to allow heap allocation. */
static int merge_in_halves(const struct base_slice *encoded, size_t n,
                           struct model_deletion covering, struct base_buf *out)
{
    /* The limit of `out` does not apply yet, because the other half may delete most of the row.
     * The length of the versions bounds these buffers. */
    BASE_AUTO_BUF(first, SIZE_MAX / 2);
    BASE_AUTO_BUF(second, SIZE_MAX / 2);
    BASE_TRY(model_row_merge(encoded, n / 2, MODEL_DELETION_NONE, &first));
    BASE_TRY(model_row_merge(encoded + n / 2, n - n / 2, MODEL_DELETION_NONE, &second));

    const struct base_slice halves[] = {base_buf_view(&first), base_buf_view(&second)};
    const size_t count = (size_t)(first.len > 0) + (second.len > 0);
    return count ? merge_versions(halves + !first.len, count, covering, out) : BASE_OK;
}

int model_row_merge(const struct base_slice *versions, size_t n, struct model_deletion covering,
                    struct base_buf *out)
{
    BASE_ASSERT(n >= 1);
    if (n == 2) {
        if (fully_overwrites(versions[0], versions[1], covering))
            return base_buf_put_slice(out, versions[0]);
        if (fully_overwrites(versions[1], versions[0], covering))
            return base_buf_put_slice(out, versions[1]);
    }
    return n <= VERSIONS_MAX ? merge_versions(versions, n, covering, out)
                             : merge_in_halves(versions, n, covering, out);
}

/* Expiry and purging. */

struct row_purger {
    const struct model_purge *purge;
    struct model_row row;
    struct liveness liveness; /* the row's liveness after purging */
    struct model_deletion deletion;
    struct model_deletion column_deletion; /* shadows the current column's cells */
    uint32_t column;
    size_t drop_filter_at; /* cursor in purge->drop_filters; earlier entries have smaller ids */
    bool view_row_dead;    /* the view liveness cell is dead, so drop all other cells */
    bool changed, live;
    uint32_t dead_cells; /* those that count for model_purge.tombstone_count */
};

static bool can_purge(const struct model_purge *purge, int64_t ts, int64_t local_s)
{
    return purge->live_only || (local_s < purge->gc_before_s && ts < purge->purgeable_ts);
}

/* Resets the per-row state, and applies expiry and purging to the row's liveness and deletion. */
static void purge_header(struct row_purger *p)
{
    const struct model_row *row = &p->row;
    p->deletion = row->deletion;
    p->column_deletion = row->deletion;
    p->column = 0;
    p->drop_filter_at = 0;
    p->view_row_dead = false;

    p->liveness = liveness_of(row);
    bool expired = p->liveness.ttl != 0 && p->liveness.expires_s <= p->purge->now_s;
    if ((row->flags & MODEL_ROW_LIVENESS) &&
        (p->liveness.ts <= row->deletion.ts ||
         (expired && can_purge(p->purge, p->liveness.ts, p->liveness.expires_s)))) {
        p->liveness = (struct liveness){.ts = MODEL_TS_NONE};
        p->changed = true;
    }
    if (p->liveness.ts != MODEL_TS_NONE && !expired)
        p->live = true;

    if ((row->flags & MODEL_ROW_DELETION) &&
        can_purge(p->purge, row->deletion.ts, row->deletion.local_s)) {
        p->deletion = MODEL_DELETION_NONE;
        p->changed = true;
    }
}

/* Returns whether the cell must be removed because its column was dropped. Cells must be passed in
 * column order. */
static bool is_dropped(struct row_purger *p, const struct model_cell *cell)
{
    const struct model_purge *purge = p->purge;
    while (p->drop_filter_at < purge->drop_filter_count &&
           purge->drop_filters[p->drop_filter_at].id < cell->column)
        p->drop_filter_at++;
    const struct model_drop_filter *drop_filters = &purge->drop_filters[p->drop_filter_at];
    return p->drop_filter_at < purge->drop_filter_count && drop_filters->id == cell->column &&
           (cell->ts <= drop_filters->ts_max || !(drop_filters->is_readded || purge->keep_newer));
}

/* Returns whether to keep the cell, and converts it to a tombstone if it has expired. */
static bool purge_plain_cell(struct row_purger *p, struct model_cell *cell)
{
    if (BASE_UNLIKELY(p->purge->drop_filter_count) && is_dropped(p, cell)) {
        p->changed = true;
        return false;
    }

    if (cell->column != p->column) {
        p->column = cell->column;
        p->column_deletion = p->row.deletion;
    }

    struct model_deletion complex = {cell->ts, cell->local_s};
    bool shadowed =
        cell->flags & MODEL_CELL_COMPLEX_DELETION
            ? !model_deletion_supersedes(complex, p->column_deletion) /* as in the merge */
            : cell->ts <= p->column_deletion.ts;
    if (shadowed) {
        p->changed = true;
        return false;
    }
    if (cell->flags & MODEL_CELL_COMPLEX_DELETION)
        p->column_deletion = complex;

    /* An expired cell becomes a tombstone that dates from the time of its write. */
    if ((cell->flags & MODEL_CELL_EXPIRING) && cell->local_s <= p->purge->now_s) {
        int64_t written_s = cell->local_s - cell->ttl;
        *cell = (struct model_cell){.column = cell->column,
                                    .flags = MODEL_CELL_DEAD,
                                    .ts = cell->ts,
                                    .local_s = written_s > 0 ? written_s : 0,
                                    .path = cell->path,
                                    .path_original = cell->path_original};
        p->changed = true;
    }

    if (model_cell_is_live(cell)) {
        p->live = true;
        return true;
    }

    /* The NULLs of a live INSERT cost a read no more than its values do. */
    const bool is_inserted_null = cell->ts == p->liveness.ts && p->live;
    p->dead_cells += !(cell->flags & MODEL_CELL_COMPLEX_DELETION) && !is_inserted_null &&
                     cell->local_s >= p->purge->gc_before_s;
    if (!can_purge(p->purge, cell->ts, cell->local_s))
        return true;
    p->changed = true;
    return false;
}

/* Like purge_plain_cell(), but drops every cell that follows a dead or removed view liveness
 * cell. */
static bool purge_cell(struct row_purger *p, struct model_cell *cell)
{
    if (BASE_LIKELY(cell->column != MODEL_COLUMN_VIEW_LIVENESS && !p->view_row_dead))
        return purge_plain_cell(p, cell);
    bool stays = cell->column == MODEL_COLUMN_VIEW_LIVENESS;
    if (stays) {
        p->column_deletion = MODEL_DELETION_NONE; /* as in merge_view_rows() */
        stays = purge_plain_cell(p, cell);
    }
    p->changed |= !stays;
    p->view_row_dead |= !stays || (cell->flags & MODEL_CELL_DEAD);
    return stays;
}

/* First pass, which determines whether the row would change and whether it is live. Writes
 * nothing. */
static int purge_scan(struct row_purger *p)
{
    p->changed = p->live = false;
    purge_header(p);
    if (!(p->row.flags & (MODEL_ROW_MORTAL | MODEL_ROW_DELETION)) && !p->purge->drop_filter_count) {
        p->live = p->live || p->row.cells.len > 0;
        return BASE_OK;
    }
    struct model_cells it = model_cells_begin(&p->row);
    struct model_cell cell;
    int more;
    while ((more = model_cells_next(&it, &cell)) > 0)
        (void)purge_cell(p, &cell);
    return more == 0 ? BASE_OK : BASE_E_CORRUPT;
}

/* Second pass, which appends what remains of the row to `out`. */
static int purge_write(struct row_purger *p, struct base_buf *out)
{
    purge_header(p);
    struct emitter e = {.out = out,
                        .liveness = p->liveness,
                        .deletion = p->deletion,
                        .originals = p->row.originals};
    struct model_cells it = model_cells_begin(&p->row);
    struct model_cell cell;
    int more;

    while ((more = model_cells_next(&it, &cell)) > 0)
        if (purge_cell(p, &cell))
            BASE_TRY(emit_cell(&e, &cell));
    return more < 0 ? BASE_E_CORRUPT : emit_end(&e);
}

/* Returns the row's contribution to model_purge.tombstone_count. Call it after purge_scan(). */
static uint32_t count_tombstones(const struct row_purger *p)
{
    const struct model_row *row = &p->row;
    const int64_t gc_before_s = p->purge->gc_before_s;
    if (p->dead_cells || p->live)
        return p->dead_cells;
    return ((row->flags & MODEL_ROW_DELETION) && row->deletion.local_s >= gc_before_s) ||
           ((row->flags & MODEL_ROW_LIVENESS_TTL) && row->expires_s >= gc_before_s);
}

int model_row_purge(struct base_slice encoded, const struct model_purge *purge,
                    struct base_buf *out, bool *changed, bool *live)
{
    struct row_purger p = {.purge = purge};
    size_t start = out->len;
    if (!model_row_decode(encoded, &p.row))
        return BASE_E_CORRUPT;

    /* The first pass finds out whether anything changes, so that an intact row need not be
     * copied. */
    int rc = purge_scan(&p);
    bool is_live = p.live;
    if (purge->tombstone_count)
        *purge->tombstone_count += count_tombstones(&p);
    if (rc == BASE_OK && (p.changed || !changed) && !(purge->live_only && !is_live))
        rc = purge_write(&p, out);

    if (rc != BASE_OK) {
        out->len = start;
        is_live = p.changed = false;
    }

    if (changed)
        *changed = p.changed;
    if (live)
        *live = is_live;
    return rc;
}
