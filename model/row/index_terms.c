/* Extraction of secondary index terms (model/row/index_terms.h).
 *
 * Invariants:
 *  1. Every row that can match a filter has the filter's term, because equal values encode to equal
 *     bytes (model_order_encode()) and both sides are truncated to the same length.
 *     Truncation preserves the order of terms, but may make them equal, so a truncated bound is
 *     always inclusive.
 *  2. The path of a collection's cell is already its element or key as a clustering component. */
#include "model/row/index_terms.h"

#include <stdatomic.h>

#include "model/row/cell_path.h"
#include "model/row/rank.h"
#include "model/schema/index_options.h"
#include "model/schema/sasi.h"
#include "model/text/analyzer.h"
#include "model/type/key.h"

#define SCRATCH_LEN_MAX ((size_t)1 << 30)

/* One index and the column that it covers. */
struct index_def {
    uint32_t id, column;
    enum model_column_kind kind;
    uint32_t position; /* of a key column, within the partition key or the clustering key */
    enum model_index_target target;
    uint8_t analysis;
    struct base_slice delimiter; /* if not empty, each token of a value is a term */
    const struct model_type *type;
    const struct model_type *term_type; /* for ENTRIES, the type of the map's values */
    struct model_vector_index vector;   /* its metric is NONE unless this is a vector index */
};
struct model_indexer {
    atomic_int refs;
    struct base_arena arena;
    struct index_def *entries; /* ascending by id */
    size_t count;
    size_t partition_key_count;
    struct model_column *clustering;          /* only `type` and `descending` are set */
    size_t clustering_used;                   /* number of components up to the last indexed one */
    bool has_index[MODEL_COLUMN_REGULAR + 1]; /* which kinds of column have terms */
};

/* Construction. */

/* Inserts a copy of the index's definition in id order. Returns false if memory is exhausted. */
static bool add_index(struct model_indexer *ix, const struct model_table *table,
                      const struct model_index *index)
{
    const struct model_column *column = model_table_column_by_id(table, index->column);
    BASE_ASSERT(column);

    struct index_def index_def = {.id = index->id,
                                  .column = column->id,
                                  .kind = column->kind,
                                  .position = column->position,
                                  .target = index->target,
                                  .analysis = index->analysis,
                                  .type = model_type_copy(&ix->arena, column->type)};
    const struct base_slice delimiter = model_sasi_get(index).delimiter;
    if (!index_def.type ||
        (delimiter.len && base_arena_copy(&ix->arena, delimiter, &index_def.delimiter) != BASE_OK))
        return false;

    index_def.term_type = model_index_get_term_type(
        index_def.type, index->target == MODEL_INDEX_ENTRIES ? MODEL_INDEX_VALUES : index->target);
    index_def.vector = (struct model_vector_index){
        column->id, model_type_get_float_dimensions(column->type), index->metric};

    size_t at = ix->count++;
    for (; at > 0 && ix->entries[at - 1].id > index_def.id; at--)
        ix->entries[at] = ix->entries[at - 1];
    ix->entries[at] = index_def;

    ix->has_index[column->kind] |= !index->metric;
    if (column->kind == MODEL_COLUMN_CLUSTERING && column->position >= ix->clustering_used)
        ix->clustering_used = column->position + 1;
    return true;
}

int model_indexer_new(const struct model_table *table, struct model_indexer **out,
                      struct base_err *err)
{
    *out = NULL;
    if (table->index_count == 0)
        return BASE_OK;

    struct model_indexer *ix = calloc(1, sizeof *ix);
    if (!ix)
        return base_err_no_memory(err, "indexes");
    atomic_init(&ix->refs, 1);
    base_arena_init(&ix->arena);

    ix->partition_key_count = table->partition_key_count;
    ix->entries = base_arena_zalloc(&ix->arena, table->index_count * sizeof *ix->entries);
    ix->clustering =
        base_arena_zalloc(&ix->arena, (table->clustering_count + 1) * sizeof *ix->clustering);
    bool ok = ix->entries && ix->clustering;

    for (size_t i = 0; ok && i < table->clustering_count; i++) {
        const struct model_column *column = &table->columns[table->partition_key_count + i];
        ix->clustering[i].type = model_type_copy(&ix->arena, column->type);
        ix->clustering[i].descending = column->descending;
        ok = ix->clustering[i].type != NULL;
    }

    for (size_t i = 0; ok && i < table->index_count; i++)
        ok = add_index(ix, table, &table->indexes[i]);

    if (!ok) {
        model_indexer_release(ix);
        return base_err_no_memory(err, "indexes");
    }
    *out = ix;
    return BASE_OK;
}

struct model_indexer *model_indexer_acquire(struct model_indexer *ix)
{
    if (ix)
        atomic_fetch_add_explicit(&ix->refs, 1, memory_order_relaxed);
    return ix;
}

void model_indexer_release(struct model_indexer *ix)
{
    if (!ix || atomic_fetch_sub_explicit(&ix->refs, 1, memory_order_acq_rel) > 1)
        return;
    base_arena_fini(&ix->arena);
    free(ix);
}

size_t model_indexer_count(const struct model_indexer *ix)
{
    return ix->count;
}

uint32_t model_indexer_id(const struct model_indexer *ix, size_t index)
{
    BASE_ASSERT(index < ix->count);
    return ix->entries[index].id;
}

bool model_indexer_is_partition_level(const struct model_indexer *ix, size_t index)
{
    BASE_ASSERT(index < ix->count);
    return ix->entries[index].kind == MODEL_COLUMN_PARTITION_KEY ||
           ix->entries[index].kind == MODEL_COLUMN_STATIC;
}

const struct model_vector_index *model_indexer_get_vector(const struct model_indexer *ix,
                                                          size_t index)
{
    BASE_ASSERT(index < ix->count);
    const struct index_def *e = &ix->entries[index];
    return e->vector.metric && e->kind == MODEL_COLUMN_REGULAR ? &e->vector : NULL;
}

bool model_indexer_has_key_terms(const struct model_indexer *ix)
{
    return ix->has_index[MODEL_COLUMN_PARTITION_KEY];
}

/* Validation of values. */

/* Returns true for a legacy index. Cassandra stores those as tables keyed by the indexed value, so
 * the key size limit applies. */
static bool is_legacy_index(const struct model_index *index)
{
    return index->index_class.len == 0;
}

/* Computes the length of the key that a legacy index would use: the value, the element, the map
 * key, or a composite of key and value. */
static int indexed_len(const struct model_type *type, enum model_index_target target,
                       const struct model_cell *cell, struct base_buf *scratch, size_t *len)
{
    struct base_slice element;
    bool indexes_path = target == MODEL_INDEX_KEYS || target == MODEL_INDEX_ENTRIES ||
                        (target == MODEL_INDEX_VALUES && type->kind == MODEL_TYPE_SET);
    *len = cell->value.len;
    if (!indexes_path)
        return BASE_OK;
    base_buf_reset(scratch);
    int rc = model_path_get(type, cell, scratch, &element, NULL);
    *len = target == MODEL_INDEX_ENTRIES ? element.len + cell->value.len + 6 : element.len;
    return rc;
}

/* Returns INVALID if an index on the cell's column cannot hold its value. */
static int check_cell(const struct model_table *table, const struct model_cell *cell,
                      struct base_buf *scratch, struct base_err *err)
{
    for (size_t i = 0; i < table->index_count; i++) {
        const struct model_index *index = &table->indexes[i];
        const struct model_column *column = model_table_column_by_id(table, cell->column);
        size_t len;
        if (index->column != cell->column || !column)
            continue;

        if (index->metric && model_nearest_check(index->metric, column->type->dimension,
                                                 cell->value, err) != BASE_OK)
            return base_err_wrap(err, BASE_E_INVALID, "column %.*s", BASE_SLICE_ARG(column->name));

        if (!is_legacy_index(index))
            continue;
        int rc = indexed_len(column->type, index->target, cell, scratch, &len);
        if (rc != BASE_OK)
            return base_err_set(err, rc, "index %.*s: %s", BASE_SLICE_ARG(index->name),
                                base_err_describe(rc));
        if (len >= MODEL_KEY_LEN_MAX)
            return base_err_set(err, BASE_E_INVALID,
                                "Cannot index value of size %zu for index %.*s on %.*s.%.*s(%.*s) "
                                "(maximum allowed size=%d)",
                                len, BASE_SLICE_ARG(index->name), BASE_SLICE_ARG(table->keyspace),
                                BASE_SLICE_ARG(table->name), BASE_SLICE_ARG(column->name),
                                MODEL_KEY_LEN_MAX);
    }
    return BASE_OK;
}

int model_index_check_row(const struct model_table *table, struct base_slice encoded,
                          struct base_err *err)
{
    struct model_row row;
    struct model_cell cell;
    int rc = BASE_OK, more = 0;
    if (table->index_count == 0 || !encoded.len ||
        (encoded.len < MODEL_KEY_LEN_MAX / 2 && !model_table_has_vector_index(table)))
        return BASE_OK;
    if (!model_row_decode(encoded, &row))
        return base_err_set(err, BASE_E_CORRUPT, "corrupt row");
    BASE_AUTO_BUF(scratch, SCRATCH_LEN_MAX);
    struct model_cells it = model_cells_begin(&row);
    while (rc == BASE_OK && (more = model_cells_next(&it, &cell)) > 0)
        if (model_cell_is_live(&cell))
            rc = check_cell(table, &cell, &scratch, err);
    return more < 0 ? base_err_set(err, BASE_E_CORRUPT, "corrupt row") : rc;
}

int model_index_check_operand(const struct model_table *table, uint32_t column,
                              struct base_slice operand, struct base_err *err)
{
    for (size_t i = 0; operand.len > MODEL_KEY_LEN_MAX && i < table->index_count; i++)
        if (table->indexes[i].column == column && is_legacy_index(&table->indexes[i]))
            return base_err_set(err, BASE_E_INVALID,
                                "Index expression values may not be larger than 64K");
    return BASE_OK;
}

/* Terms. */

/* Appends `value` as a clustering component, truncating a long string to the term limit. */
static int put_component(const struct model_type *type, struct base_slice value,
                         struct base_buf *out)
{
    /* An empty tuple or UDT means that every field is null. */
    bool fields = model_type_has_fields(type);
    bool string = model_type_is_string(type);
    if (value.len == 0 && !fields)
        return base_buf_put_u8(out, MODEL_KEY_NEXT_EMPTY);
    if (string && value.len > MODEL_INDEX_TERM_LEN_MAX)
        value.len = MODEL_INDEX_TERM_LEN_MAX;
    BASE_TRY(base_buf_put_u8(out, MODEL_KEY_NEXT));
    return model_order_encode(type, value, out, NULL, NULL);
}

/* Like put_component(), but applies the index's analysis first. */
static int put_analyzed(const struct index_def *e, struct base_slice value, struct base_buf *out)
{
    if (!e->analysis)
        return put_component(e->term_type, value, out);
    BASE_AUTO_BUF(analyzed, SIZE_MAX);
    BASE_TRY(model_analyze_text(e->analysis, value, &analyzed));
    return put_component(e->term_type, base_buf_view(&analyzed), out);
}

static struct base_slice truncate_term(struct base_slice term)
{
    if (term.len > MODEL_INDEX_TERM_LEN_MAX)
        term.len = MODEL_INDEX_TERM_LEN_MAX;
    return term;
}

int model_index_make_term(const struct model_type *type, struct base_slice value,
                          struct base_buf *out)
{
    base_buf_reset(out);
    BASE_TRY(put_component(type, value, out));
    out->len = truncate_term(base_buf_view(out)).len;
    return BASE_OK;
}

static int emit_term(const struct model_index_emit *emit, size_t index, const struct index_def *e,
                     struct base_slice value)
{
    base_buf_reset(emit->scratch);
    int rc = put_analyzed(e, value, emit->scratch);
    if (rc != BASE_OK) /* the value is corrupt or too long, so no filter can match it */
        return rc == BASE_E_NOMEM ? rc : BASE_OK;
    return emit->fn(emit->ctx, index, truncate_term(base_buf_view(emit->scratch)));
}

static int emit_value(const struct model_index_emit *emit, size_t index, const struct index_def *e,
                      struct base_slice value)
{
    if (!e->delimiter.len)
        return emit_term(emit, index, e, value);
    for (struct base_slice token; model_take_token(&value, e->delimiter, &token);)
        BASE_TRY(emit_term(emit, index, e, token));
    return BASE_OK;
}

/* Emits the term of a set element or map key. */
static int emit_path(const struct model_index_emit *emit, size_t index, const struct index_def *e,
                     const struct model_cell *cell)
{
    struct base_slice element;
    if (!e->analysis)
        return emit->fn(emit->ctx, index, truncate_term(cell->path));
    BASE_AUTO_BUF(decoded, SCRATCH_LEN_MAX);
    int rc = model_path_get(e->type, cell, &decoded, &element, NULL);
    if (rc == BASE_OK)
        rc = emit_value(emit, index, e, element);
    else if (rc != BASE_E_NOMEM) /* the path is corrupt, so no filter can match it */
        rc = BASE_OK;
    return rc;
}

/* Emits the term of a live cell of the indexed column. */
static int emit_cell(const struct model_index_emit *emit, size_t index, const struct index_def *e,
                     const struct model_cell *cell)
{
    if (e->vector.metric)
        return BASE_OK;
    if (e->target == MODEL_INDEX_KEYS ||
        (e->target == MODEL_INDEX_VALUES && e->type->kind == MODEL_TYPE_SET))
        return emit_path(emit, index, e, cell);
    if (e->target != MODEL_INDEX_ENTRIES)
        return emit_value(emit, index, e, cell->value);
    int rc = base_buf_set(emit->scratch, cell->path);
    if (rc == BASE_OK)
        rc = put_component(e->term_type, cell->value, emit->scratch);
    if (rc != BASE_OK)
        return rc == BASE_E_NOMEM ? rc : BASE_OK;
    return emit->fn(emit->ctx, index, truncate_term(base_buf_view(emit->scratch)));
}

/* Emits the terms of the row's indexed columns of `kind`. Sets `*live` to whether the row has
 * liveness or a cell that is not a tombstone. */
static int emit_cells(const struct model_indexer *ix, enum model_column_kind kind,
                      const struct model_row *row, bool *live, const struct model_index_emit *emit)
{
    struct model_cells it = model_cells_begin(row);
    struct model_cell cell;
    int more, rc = BASE_OK;
    *live = row->flags & MODEL_ROW_LIVENESS;
    while (rc == BASE_OK && (more = model_cells_next(&it, &cell)) != 0) {
        if (more < 0)
            return BASE_E_CORRUPT;
        if (!model_cell_is_live(&cell))
            continue;
        *live = true;
        for (size_t i = 0; i < ix->count && rc == BASE_OK; i++)
            if (ix->entries[i].column == cell.column && ix->entries[i].kind == kind)
                rc = emit_cell(emit, i, &ix->entries[i], &cell);
    }
    return rc;
}

int model_indexer_emit_static_terms(const struct model_indexer *ix, struct base_slice encoded,
                                    const struct model_index_emit *emit)
{
    struct model_row row;
    bool live;
    if (!ix->has_index[MODEL_COLUMN_STATIC] || encoded.len == 0)
        return BASE_OK;
    return model_row_decode(encoded, &row) ? emit_cells(ix, MODEL_COLUMN_STATIC, &row, &live, emit)
                                           : BASE_E_CORRUPT;
}

int model_indexer_emit_key_terms(const struct model_indexer *ix, struct base_slice pkey,
                                 const struct model_index_emit *emit)
{
    if (!ix->has_index[MODEL_COLUMN_PARTITION_KEY])
        return BASE_OK;

    struct base_slice inline_values[8], *values = inline_values;
    struct base_buf pk;
    int emit_rc = BASE_OK;
    base_buf_init(&pk, SCRATCH_LEN_MAX);
    if (ix->partition_key_count > BASE_COUNT(inline_values) &&
        !(values = calloc(ix->partition_key_count, sizeof *values)))
        return BASE_E_NOMEM;

    int rc = model_pkey_decode(pkey, &pk, NULL);
    if (rc == BASE_OK)
        rc = model_pk_split(base_buf_view(&pk), values, ix->partition_key_count, NULL);
    for (size_t i = 0; i < ix->count && rc == BASE_OK && emit_rc == BASE_OK; i++)
        if (ix->entries[i].kind == MODEL_COLUMN_PARTITION_KEY)
            emit_rc = emit_value(emit, i, &ix->entries[i], values[ix->entries[i].position]);

    base_buf_fini(&pk);
    if (values != inline_values)
        free(values);
    if (rc == BASE_E_NOMEM) /* a key that is invalid for this table has no terms */
        return rc;
    return emit_rc;
}

/* Emits the terms of the indexed clustering columns, decoding only up to the last of them. */
static int emit_clustering(const struct model_indexer *ix, struct base_slice ckey,
                           const struct model_index_emit *emit)
{
    struct base_reader in = base_reader(ckey);
    struct base_buf value;
    int rc = BASE_OK;

    base_buf_init(&value, SCRATCH_LEN_MAX);
    for (size_t k = 0; k < ix->clustering_used && rc == BASE_OK; k++) {
        bool empty;
        uint8_t position;
        base_buf_reset(&value);
        rc = model_ckey_get(ix->clustering[k].type, ix->clustering[k].descending, &in, &value,
                            &empty, &position, NULL);
        if (rc != BASE_OK ||
            position != 0) { /* not a valid row key for this table, so no filter matches */
            rc = rc == BASE_E_NOMEM ? rc : BASE_OK;
            break;
        }

        for (size_t i = 0; i < ix->count && rc == BASE_OK; i++)
            if (ix->entries[i].kind == MODEL_COLUMN_CLUSTERING && ix->entries[i].position == k)
                rc = emit_value(emit, i, &ix->entries[i], base_buf_view(&value));
    }
    base_buf_fini(&value);
    return rc;
}

int model_indexer_emit_row_terms(const struct model_indexer *ix, struct base_slice ckey,
                                 struct base_slice encoded, const struct model_index_emit *emit)
{
    struct model_row row;
    bool live;
    if (!ix->has_index[MODEL_COLUMN_REGULAR] && !ix->has_index[MODEL_COLUMN_CLUSTERING])
        return BASE_OK;
    if (!model_row_decode(encoded, &row))
        return BASE_E_CORRUPT;
    BASE_TRY(emit_cells(ix, MODEL_COLUMN_REGULAR, &row, &live, emit));
    if (ix->has_index[MODEL_COLUMN_CLUSTERING] && live)
        BASE_TRY(emit_clustering(ix, ckey, emit));
    return BASE_OK;
}

/* Sets *may_be_null if the row's cell of the column can hide a value without supplying one, or if
 * another part of the row can survive a deletion that the cell does not survive. */
static int check_null(const struct index_def *e, const struct model_row *row, bool *may_be_null)
{
    int64_t newest_ts = row->flags & MODEL_ROW_LIVENESS ? row->row_ts : MODEL_TS_NONE,
            value_ts = MODEL_TS_NONE;
    struct model_cells it = model_cells_begin(row);
    struct model_cell cell;
    int more;

    *may_be_null = true;
    while ((more = model_cells_next(&it, &cell)) > 0) {
        if (model_cell_is_live(&cell) && cell.ts > newest_ts)
            newest_ts = cell.ts;

        if (cell.column != e->column)
            continue;
        if (!model_cell_is_live(&cell) || (cell.flags & MODEL_CELL_EXPIRING) ||
            model_rank_is_null(e->type, cell.value))
            return BASE_OK;
        value_ts = cell.ts;
    }

    *may_be_null = value_ts < newest_ts;
    return more < 0 ? BASE_E_CORRUPT : BASE_OK;
}

int model_indexer_emit_null_terms(const struct model_indexer *ix, struct base_slice encoded,
                                  const struct model_index_emit *emit)
{
    static const uint8_t term = MODEL_RANK_NULL;
    struct model_row row;
    if (!model_row_decode(encoded, &row))
        return BASE_E_CORRUPT;
    for (size_t i = 0; i < ix->count; i++) {
        const struct index_def *e = &ix->entries[i];
        bool may_be_null;
        if (e->kind != MODEL_COLUMN_REGULAR || e->analysis || e->delimiter.len ||
            !model_type_is_scalar(e->type))
            continue;
        BASE_TRY(check_null(e, &row, &may_be_null));
        if (may_be_null)
            BASE_TRY(emit->fn(emit->ctx, i, base_slice(&term, 1)));
    }
    return BASE_OK;
}

/* Lookup. */

bool model_index_is_lower_bound(enum model_filter_op op)
{
    return op == MODEL_FILTER_GT || op == MODEL_FILTER_GE;
}

static bool is_bound(enum model_filter_op op)
{
    return model_index_is_lower_bound(op) || op == MODEL_FILTER_LT || op == MODEL_FILTER_LE;
}

bool model_index_bounds_same_column(const struct model_filter *a, const struct model_filter *b)
{
    return a->column == b->column && is_bound(a->op) && is_bound(b->op);
}

bool model_index_supports_match(const struct model_index *index, enum model_filter_op op)
{
    static const enum model_filter_op matches[] = {
        [MODEL_INDEX_VALUE] = MODEL_FILTER_EQ,
        [MODEL_INDEX_FULL] = MODEL_FILTER_EQ,
        [MODEL_INDEX_VALUES] = MODEL_FILTER_CONTAINS,
        [MODEL_INDEX_KEYS] = MODEL_FILTER_CONTAINS_KEY,
        [MODEL_INDEX_ENTRIES] = MODEL_FILTER_ENTRY,
    };
    return !index->metric && op == matches[index->target] && !model_sasi_get(index).delimiter.len;
}

static bool index_serves(const struct model_index *index, struct base_slice delimiter,
                         const struct model_type *type, const struct model_filter *filter)
{
    const enum model_filter_op op = filter->op;
    if (index->column != filter->column ||
        (filter->analysis && filter->analysis != index->analysis))
        return false;
    if (op == MODEL_FILTER_LIKE)
        return index->target == MODEL_INDEX_VALUE && model_type_is_textual(type) &&
               filter->analysis == index->analysis &&
               base_slice_equal(filter->element, delimiter) &&
               !model_like_parse(filter->operand).any_start;
    if (delimiter.len)
        return false;
    return model_index_supports_match(index, op) ||
           (index->target == MODEL_INDEX_VALUE && type->param_count == 0 &&
            (op == MODEL_FILTER_IN || (is_bound(op) && !index->analysis)));
}

const struct model_index *model_index_find(const struct model_table *table,
                                           const struct model_filter *filter)
{
    const struct model_column *column = model_table_column_by_id(table, filter->column);
    for (size_t i = 0; column && i < table->index_count; i++)
        if (index_serves(&table->indexes[i], model_sasi_get(&table->indexes[i]).delimiter,
                         column->type, filter))
            return &table->indexes[i];
    return NULL;
}

const struct model_index *model_index_find_ordered(const struct model_table *table,
                                                   const struct model_column *column)
{
    if (!model_rank_supports(column) || column->kind == MODEL_COLUMN_STATIC)
        return NULL;
    return model_index_find(table,
                            &(struct model_filter){.column = column->id, .op = MODEL_FILTER_GE});
}

/* Sets *out to the term of the filter's operand, in the arena. */
static int make_term(const struct index_def *e, const struct model_filter *filter,
                     struct base_arena *arena, struct base_slice *out)
{
    struct base_buf term;
    base_buf_init_in_arena(&term, arena, SCRATCH_LEN_MAX);
    if (e->target == MODEL_INDEX_ENTRIES)
        BASE_TRY(put_component(e->type->params[0], filter->element, &term));
    const int rc = put_analyzed(e, filter->operand, &term);
    *out = truncate_term(base_buf_view(&term));
    return rc;
}

/* Narrows the range by a lower or upper bound. */
static void apply_bound(struct model_term_range *range, enum model_filter_op op,
                        struct base_slice term)
{
    const bool is_lower = model_index_is_lower_bound(op),
               is_strict = (op == MODEL_FILTER_GT || op == MODEL_FILTER_LT) &&
                           term.len < MODEL_INDEX_TERM_LEN_MAX;
    struct base_slice *bound = is_lower ? &range->lo : &range->hi;
    bool *excludes = is_lower ? &range->excludes_lo : &range->excludes_hi;
    const int tighter = !bound->len ? 1
                        : is_lower  ? base_slice_compare(term, *bound)
                                    : base_slice_compare(*bound, term);
    if (tighter < 0)
        return;
    *excludes = is_strict || (tighter == 0 && *excludes);
    *bound = term;
}

/* Builds the lookup of one term, or of the range between all bounds on the filter's column. */
static int build_range(const struct index_def *e, const struct model_read *cmd,
                       const struct model_filter *filter, struct base_arena *arena,
                       struct model_index_lookup *out)
{
    struct model_term_range *range = out->ranges = base_arena_zalloc(arena, sizeof *range);
    if (!range)
        return BASE_E_NOMEM;

    if (!is_bound(filter->op)) {
        BASE_TRY(make_term(e, filter, arena, &range->lo));
        range->hi = range->lo;
    }
    for (size_t i = 0; i < cmd->filter_count; i++) {
        struct base_slice term;
        if (!model_index_bounds_same_column(&cmd->filters[i], filter))
            continue;
        BASE_TRY(make_term(e, &cmd->filters[i], arena, &term));
        apply_bound(range, cmd->filters[i].op, term);
    }

    /* Bounds that contradict each other leave no range. */
    const int order =
        range->lo.len && range->hi.len ? base_slice_compare(range->lo, range->hi) : -1;
    out->range_count = order < 0 || (order == 0 && !range->excludes_lo && !range->excludes_hi);
    return BASE_OK;
}

/* Sets *range to the terms that match a pattern that does not start with a wildcard. */
static int make_prefix_range(const struct index_def *e, struct model_like like,
                             struct base_arena *arena, struct model_term_range *range)
{
    const struct index_def unanalyzed = {.target = e->target, .term_type = e->term_type};
    struct base_buf text;
    base_buf_init_in_arena(&text, arena, SCRATCH_LEN_MAX);
    BASE_TRY(model_analyze_text(e->analysis, like.text, &text));
    struct model_filter bound = {.operand = base_buf_view(&text)};
    BASE_TRY(make_term(&unanalyzed, &bound, arena, &range->lo));
    if (like.any_end)
        BASE_TRY(base_buf_put_u8(&text, 0xff)); /* greater than every byte of UTF-8 */
    bound.operand = base_buf_view(&text);
    return make_term(&unanalyzed, &bound, arena, &range->hi);
}

/* Builds the lookup of LIKE. If the pattern has several tokens, one range covers them all. */
static int build_prefix_range(const struct index_def *e, const struct model_filter *filter,
                              struct base_arena *arena, struct model_index_lookup *out)
{
    struct model_like like = model_like_parse(filter->operand);
    struct model_term_range *range = out->ranges = base_arena_zalloc(arena, sizeof *range);
    if (!range)
        return BASE_E_NOMEM;

    if (!e->delimiter.len) {
        out->range_count = 1;
        return make_prefix_range(e, like, arena, range);
    }

    for (struct base_slice rest = like.text; model_take_token(&rest, e->delimiter, &like.text);) {
        struct model_term_range part = {0};
        BASE_TRY(make_prefix_range(e, like, arena, &part));
        if (!out->range_count || base_slice_compare(part.lo, range->lo) < 0)
            range->lo = part.lo;
        if (base_slice_compare(part.hi, range->hi) > 0)
            range->hi = part.hi;
        out->range_count = 1;
    }
    return BASE_OK;
}

/* Builds the lookup of the values of IN. Analysis and truncation can reorder or merge them. */
static int build_term_list(const struct index_def *e, const struct model_filter *in,
                           struct base_arena *arena, struct model_index_lookup *out)
{
    struct base_slice *values;
    size_t count;
    BASE_TRY(model_filter_get_values(in, e->type, arena, &values, &count));
    for (size_t i = 0; i < count; i++)
        BASE_TRY(make_term(e, &(struct model_filter){.operand = values[i]}, arena, &values[i]));
    out->range_count = model_values_sort(model_type_scalar(MODEL_TYPE_BLOB), values, count);
    if (!(out->ranges = base_arena_alloc(arena, (count + 1) * sizeof *out->ranges)))
        return BASE_E_NOMEM;
    for (size_t i = 0; i < out->range_count; i++)
        out->ranges[i] = (struct model_term_range){.lo = values[i], .hi = values[i]};
    return BASE_OK;
}

int model_indexer_find_lookup(const struct model_indexer *ix, const struct model_read *cmd,
                              size_t at, struct base_arena *arena, struct model_index_lookup *out)
{
    const struct model_filter *filter = &cmd->filters[at];
    for (size_t i = 0; i < ix->count; i++) {
        const struct index_def *e = &ix->entries[i];
        const struct model_index index = {
            .column = e->column, .target = e->target, .analysis = e->analysis};
        if (e->vector.metric || !index_serves(&index, e->delimiter, e->type, filter) ||
            (cmd->pkey.len && model_indexer_is_partition_level(ix, i)))
            continue;

        *out = (struct model_index_lookup){.index = i};
        const int rc = filter->op == MODEL_FILTER_IN     ? build_term_list(e, filter, arena, out)
                       : filter->op == MODEL_FILTER_LIKE ? build_prefix_range(e, filter, arena, out)
                                                         : build_range(e, cmd, filter, arena, out);
        if (rc == BASE_OK || rc == BASE_E_NOMEM) /* an operand without a term needs a scan */
            return rc;
    }

    *out = (struct model_index_lookup){0};
    return BASE_OK;
}

bool model_index_lookup_is_single(const struct model_index_lookup *lookup)
{
    return lookup->range_count == 1 && lookup->ranges[0].lo.len &&
           base_slice_equal(lookup->ranges[0].lo, lookup->ranges[0].hi);
}

bool model_index_lookup_has_term(const struct model_index_lookup *lookup, struct base_slice term)
{
    for (size_t from = 0, upto = lookup->range_count; from < upto;) {
        const size_t middle = from + (upto - from) / 2;
        const struct model_term_range *range = &lookup->ranges[middle];
        if (base_slice_compare(term, range->lo) < (int)range->excludes_lo)
            upto = middle;
        else if (range->hi.len && base_slice_compare(range->hi, term) < (int)range->excludes_hi)
            from = middle + 1;
        else
            return true;
    }
    return false;
}

/* Returns whether a filter on the column selects rows rather than whole partitions. */
static bool is_row_level(const struct model_column *column)
{
    return column->kind == MODEL_COLUMN_REGULAR || column->kind == MODEL_COLUMN_CLUSTERING;
}

bool model_index_can_narrow(const struct model_table *table, const struct model_read *cmd,
                            const struct model_filter *filter)
{
    return model_index_find(table, filter) &&
           (!cmd->pkey.len || is_row_level(model_table_column_by_id(table, filter->column)));
}

const struct model_filter *model_index_choose_filter(const struct model_table *table,
                                                     const struct model_read *cmd)
{
    const struct model_filter *partition_filter = NULL;
    for (size_t i = 0; i < cmd->filter_count && !cmd->no_index; i++) {
        if (!model_index_can_narrow(table, cmd, &cmd->filters[i]))
            continue;
        if (is_row_level(model_table_column_by_id(table, cmd->filters[i].column)))
            return &cmd->filters[i];
        if (!partition_filter)
            partition_filter = &cmd->filters[i];
    }
    return partition_filter;
}
