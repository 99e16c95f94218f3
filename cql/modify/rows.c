/* Validation of rows that a client has encoded (rows.h).
 *
 * Invariants:
 *  1. No encoded key or row of the client's is stored. Each is decoded to values, and built again
 *     as a statement would build it.
 *  2. A row is checked like the statement that could have written it: an INSERT if it has a row
 *     marker, a DELETE if it has only tombstones, and otherwise an UPDATE of an existing row.
 *  3. No replica can purge a tombstone until gc_grace_seconds after its arrival, less
 *     EXPIRED_MARKER_AGE_S for a row marker. */
#include "cql/modify/rows.h"

#include "base/json.h"
#include "cql/auth/requirements.h"
#include "cql/core/guard.h"
#include "cql/exec.h"
#include "cql/expr/tree.h"
#include "cql/modify/modify_private.h"
#include "model/row/cell_path.h"
#include "model/row/index_terms.h"
#include "model/schema/schema.h"
#include "model/type/key.h"

enum {
    /* A partition's rows continue in another mutation after this many bytes, which keeps the
     * messages, hints and view updates of a large write short. */
    MUTATION_SIZE = 64 << 10,
    /* A row marker has no form that is dead at all times. One that arrives expired is dated this
     * long ago, so that a reader whose clock is behind does not see the row. */
    EXPIRED_MARKER_AGE_S = 60,
};

/* The cells of one column in the client's row. */
struct column_cells {
    const struct model_column *column;
    struct model_cells cells; /* positioned before the first */
};

struct validator {
    struct cqli_update *update;
    struct cqli_modify modify; /* the statement of invariant 2 */
    struct base_err *err;
    struct cqli_partition *partition; /* the mutation that is being filled, or NULL */
    size_t partition_size;
    struct base_slice pk, pkey;   /* of that mutation */
    struct base_slice *values;    /* has room for the key columns */
    struct column_cells *columns; /* has room for all columns */
    struct base_buf decoded, encoded, row;
    int64_t ts_min, ts_max;
    struct base_err first_fault;
    /* Only for whole mutations: */
    bool is_whole;
    bool is_ahead;    /* as in struct cql_requirement */
    int64_t shift_us; /* is subtracted from every timestamp */
};

static int refuse(struct validator *v, const char *text)
{
    return base_err_set(v->err, BASE_E_INVALID, "%s", text);
}

/* Checks a value like a bound one, except that it must be normalized already. It may also be empty
 * where only INSERT JSON can make it so. */
static int check_value(struct validator *v, const struct model_type *type, struct base_slice value)
{
    struct base_slice normal;
    if (!value.len)
        return model_value_validate(type, value, v->err);

    BASE_TRY(cqli_value_check_and_normalize(v->update->eval.arena, type, value, &normal, v->err));
    return normal.data == value.data || base_slice_equal(normal, value)
               ? BASE_OK
               : refuse(v, "the value is not in its normalized form");
}

/* Keys. */

static int set_partition_key(struct validator *v, struct base_slice pk)
{
    const struct model_table *table = v->modify.table;
    struct base_buf pkey;
    v->pk.len = 0; /* After a failure, no partition is current. */
    if (!pk.len)
        return refuse(v, "Key may not be empty");
    BASE_TRY(model_key_check_length(pk.len, v->err));
    BASE_TRY(model_pk_split(pk, v->values, table->partition_key_count, v->err));
    for (size_t i = 0; i < table->partition_key_count; i++)
        BASE_TRY(check_value(v, table->columns[i].type, v->values[i]));

    base_buf_init_in_arena(&pkey, v->update->eval.arena, MODEL_PKEY_LEN_MAX);
    BASE_TRY(cqli_check_alloc(v->err, model_pkey_put(pk, &pkey)));
    v->pkey = base_buf_view(&pkey);
    v->partition = NULL;
    BASE_TRY(cqli_authorize_partition(v->update->run->exec, table, v->pkey, v->is_ahead));
    return cqli_check_alloc(v->err, base_arena_copy(v->update->eval.arena, pk, &v->pk));
}

/* Replaces *ckey and *originals by the encodings that a statement builds from their values. */
static int rebuild_clustering(struct validator *v, struct base_slice *ckey,
                              struct base_slice *originals)
{
    const struct model_table *table = v->modify.table;
    const struct model_column *columns = table->columns + table->partition_key_count;
    const struct base_slice given = *ckey;
    struct base_reader in = base_reader(originals->len ? *originals : given);
    bool is_empty;
    uint8_t position = 0;

    base_buf_reset(&v->decoded);
    for (size_t i = 0; i < table->clustering_count; i++) {
        const size_t start = v->decoded.len;
        if (!originals->len) {
            BASE_TRY(model_ckey_get(columns[i].type, columns[i].descending, &in, &v->decoded,
                                    &is_empty, &position, v->err));
            v->values[i].len = v->decoded.len - start;
        } else if (!base_get_bytes(&in, &v->values[i])) {
            return refuse(v, "the original clustering values are malformed");
        }
    }

    /* The buffer has stopped moving only now. */
    for (size_t i = 0, at = 0; i < table->clustering_count; at += v->values[i++].len) {
        if (!originals->len)
            v->values[i].data = v->decoded.len ? v->decoded.data + at : NULL;
        BASE_TRY(check_value(v, columns[i].type, v->values[i]));
    }

    *originals = (struct base_slice){0};
    BASE_TRY(cqli_update_build_ckey(v->update, v->values, ckey, originals));
    return base_slice_equal(*ckey, given) ? BASE_OK : refuse(v, "the clustering key is malformed");
}

/* Cells. */

/* Checks the path of a cell of a multi-cell column, and its value. *key is set to the element of a
 * set or the key of a map. */
static int check_element(struct validator *v, const struct model_type *type,
                         struct model_cell *cell, struct base_slice *key)
{
    const bool is_live = model_cell_is_live(cell);
    bool is_exact = true;
    uint16_t field;
    if (type->kind == MODEL_TYPE_UDT) {
        if (!model_path_get_field(cell->path, &field) || field >= type->param_count ||
            cell->path_original.len)
            return refuse(v, "the type has no such field");
        return is_live ? check_value(v, type->params[field], cell->value) : BASE_OK;
    }

    const bool is_list = type->kind == MODEL_TYPE_LIST;
    struct base_slice element;
    base_buf_reset(&v->decoded);
    base_buf_reset(&v->encoded);
    BASE_TRY(model_path_get(type, cell, &v->decoded, &element, v->err));
    BASE_TRY(check_value(v, is_list ? model_type_scalar(MODEL_TYPE_TIMEUUID) : type->params[0],
                         element));
    BASE_TRY(model_path_put(type, element, &v->encoded, &is_exact, v->err));
    if (!base_slice_equal(base_buf_view(&v->encoded), cell->path) || (is_list && !element.len) ||
        (is_exact && cell->path_original.len) || (type->kind == MODEL_TYPE_SET && cell->value.len))
        return refuse(v, "an element is malformed");

    if (!is_list)
        *key = element;
    return is_live && type->kind != MODEL_TYPE_SET
               ? check_value(v, type->params[type->param_count - 1], cell->value)
               : BASE_OK;
}

/* Replaces the shards of a counter cell by one increment, which the leader adds to its own. */
static int rebuild_increment(struct validator *v, struct model_cell *cell)
{
    struct cql_ports *ports = v->update->run->exec->ports;
    uint8_t host[16];
    int64_t total;
    if (!model_counter_total(cell->value, &total))
        return refuse(v, "the counter is malformed");

    ports->ops->random(ports, host, sizeof host);
    base_buf_reset(&v->encoded);
    BASE_TRY(cqli_check_alloc(v->err, model_counter_put(host, 1, total, &v->encoded)));
    cell->value = base_buf_view(&v->encoded);
    return BASE_OK;
}

static int check_cell(struct validator *v, const struct model_type *type, struct model_cell *cell,
                      struct base_slice *key)
{
    const bool is_complex = cell->flags & (MODEL_CELL_PATH | MODEL_CELL_COMPLEX_DELETION);
    const bool is_counter = type->kind == MODEL_TYPE_COUNTER && model_cell_is_live(cell);
    if (!(cell->flags & MODEL_CELL_COUNTER) == is_counter ||
        is_complex != model_type_is_multicell(type) ||
        (is_counter && cell->flags & MODEL_CELL_EXPIRING))
        return refuse(v, "a cell does not suit the column's type");

    if (is_counter)
        return rebuild_increment(v, cell);
    if (cell->path.len)
        return check_element(v, type, cell, key);
    return model_cell_is_live(cell) ? check_value(v, type, cell->value) : BASE_OK;
}

/* Checks an expiry time. An expired cell counts as deleted since its TTL began, so the TTL is
 * shortened to what remains of it if that is necessary for invariant 3. */
static int date_expiry(struct validator *v, int64_t *expires_s, int32_t *ttl)
{
    if (v->is_whole && *expires_s > v->update->now_s + *ttl + CQL_ROWS_AHEAD_MAX_S)
        *expires_s = v->update->now_s + *ttl;

    const int64_t remaining_s = *expires_s - v->update->now_s;
    if (remaining_s > *ttl + CQL_ROWS_AHEAD_MAX_S)
        return refuse(v, "the expiry time is further ahead than the TTL allows");

    if (remaining_s > 0 && remaining_s < *ttl && remaining_s < v->modify.table->options.gc_grace_s)
        *ttl = (int32_t)remaining_s;
    return BASE_OK;
}

/* Checks the cells of one column, and appends them. Expired cells stay as they are, because
 * constraints tell them from nulls. */
static int put_column(struct validator *v, struct column_cells from, struct model_row_builder *b)
{
    struct cqli_column_usage usage = {0};
    struct model_cell cell;
    uint32_t id = 0;
    while (model_cells_next(&from.cells, &cell) > 0 && (!id || cell.column == id)) {
        struct base_slice key = {0};
        id = cell.column;
        BASE_TRY(check_cell(v, from.column->type, &cell, &key));
        if (cell.flags & MODEL_CELL_EXPIRING)
            BASE_TRY(date_expiry(v, &cell.local_s, &cell.ttl));
        else
            cell.local_s = v->update->now_s;

        if (cqli_has_guardrails(v->update->run->exec))
            cqli_measure_built_cell(&usage, from.column->type, &cell, key.len);
        cell.column = from.column->id;
        cell.ts -= v->shift_us;
        BASE_TRY(cqli_check_alloc(v->err, model_row_put_cell(b, &cell)));
    }
    return cqli_has_guardrails(v->update->run->exec)
               ? cqli_guard_column(v->update->run->exec, from.column, &usage)
               : BASE_OK;
}

static int compare_column_ids(const void *a, const void *b)
{
    const struct column_cells *x = a, *y = b;
    return (x->column->id > y->column->id) - (x->column->id < y->column->id);
}

/* Appends the cells of `row` in the order of the table's column IDs. */
static int put_cells(struct validator *v, const struct cql_row *in, const struct model_row *row,
                     struct model_row_builder *b)
{
    const enum model_column_kind kind = in->ckey.len ? MODEL_COLUMN_REGULAR : MODEL_COLUMN_STATIC;
    struct model_cells cells = model_cells_begin(row), before = cells;
    struct model_cell cell;
    size_t count = 0;
    for (; model_cells_next(&cells, &cell) > 0; before = cells) {
        const struct model_column *column =
            v->is_whole ? model_table_column_by_id(v->modify.table, cell.column)
            : cell.column && cell.column < in->column_count ? in->columns[cell.column]
                                                            : NULL;
        if (!column && v->is_whole && model_table_find_dropped(v->modify.table, cell.column))
            continue;
        if (!column || column->kind != kind)
            return refuse(v, "a cell belongs to no column of its row");
        if (cell.column != before.column)
            v->columns[count++] = (struct column_cells){column, before};
    }

    qsort(v->columns, count, sizeof *v->columns, compare_column_ids);
    for (size_t i = 0; i < count; i++) {
        const int rc = put_column(v, v->columns[i], b);
        if (rc != BASE_OK)
            return base_err_wrap(v->err, rc, "column %.*s",
                                 BASE_SLICE_ARG(v->columns[i].column->name));
    }
    return BASE_OK;
}

/* Rows. */

/* Copies v->row to the arena, with tombstones in place of its expired cells. */
static int copy_row(struct validator *v, bool has_expired, struct base_slice *out)
{
    struct model_row row;
    struct model_row_builder b;
    struct model_cell cell;
    if (!has_expired || !model_row_decode(base_buf_view(&v->row), &row))
        return base_arena_copy(v->update->eval.arena, base_buf_view(&v->row), out);

    base_buf_reset(&v->encoded);
    BASE_TRY(model_row_begin_like(&b, &v->encoded, &row));
    for (struct model_cells cells = model_cells_begin(&row); model_cells_next(&cells, &cell) > 0;) {
        if (cell.flags & MODEL_CELL_EXPIRING && cell.local_s <= v->update->now_s) {
            cell.flags = MODEL_CELL_DEAD;
            cell.local_s = v->update->now_s;
        }
        BASE_TRY(model_row_put_cell(&b, &cell));
    }
    model_row_end(&b);
    return base_arena_copy(v->update->eval.arena, base_buf_view(&v->encoded), out);
}

static struct model_deletion date_deletion(const struct validator *v, struct model_deletion given)
{
    return model_deletion_is_none(given)
               ? given
               : (struct model_deletion){given.ts - v->shift_us, v->update->now_s};
}

/* Builds v->row from the client's row, and sets *ckey to its key. */
static int rebuild_row(struct validator *v, const struct cql_row *in, struct model_row row,
                       struct base_slice *ckey)
{
    const int64_t now_s = v->update->now_s;
    struct model_row_builder b;
    *ckey = in->ckey;
    if (ckey->len)
        BASE_TRY(rebuild_clustering(v, ckey, &row.originals));

    if (!model_table_writes_row_markers(v->modify.table))
        row.flags &= (uint8_t)~MODEL_ROW_LIVENESS;
    if (row.ttl)
        BASE_TRY(date_expiry(v, &row.expires_s, &row.ttl));
    if (row.expires_s < now_s - EXPIRED_MARKER_AGE_S)
        row.expires_s = now_s - EXPIRED_MARKER_AGE_S;

    struct model_row head = row;
    head.row_ts -= v->shift_us;
    head.deletion = date_deletion(v, row.deletion);
    base_buf_reset(&v->row);
    BASE_TRY(cqli_check_alloc(v->err, model_row_begin_like(&b, &v->row, &head)));
    BASE_TRY(put_cells(v, in, &row, &b));
    model_row_end(&b);
    return BASE_OK;
}

static int collect_row(struct validator *v, struct base_slice ckey, struct base_slice row)
{
    struct cqli_mutations *collector = &v->update->run->mutations;
    const struct cqli_row_part *last = v->partition ? v->partition->last_row : NULL;
    if (!v->is_whole && (v->modify.rows->are_new || v->modify.rows->required_count)) {
        /* A transaction has one mutation for each partition. */
        BASE_TRY(cqli_mutations_find_or_add_partition(collector, v->modify.table, v->pkey,
                                                      &v->partition));
    } else if (!v->partition ||
               (!v->is_whole && (!ckey.len || v->partition_size > MUTATION_SIZE ||
                                 (last && base_slice_compare(last->ckey, ckey) >= 0)))) {
        BASE_TRY(
            cqli_mutations_append_partition(collector, v->modify.table, v->pkey, &v->partition));
        v->partition_size = 0;
    }

    v->partition_size += ckey.len + row.len;
    return ckey.len ? cqli_mutations_add_row(collector, v->partition, ckey, row)
                    : cqli_mutations_add_static_row(collector, v->partition, row);
}

static int add_row(struct validator *v, const struct cql_row *in, const struct model_row *given,
                   const struct model_row_stats *stats)
{
    const struct cql_limits *limits = v->update->run->exec->ports->limits;
    const int64_t now_us = v->update->eval.now_us;
    if (limits && !v->is_whole) {
        BASE_TRY(cql_timestamp_check(limits, v->modify.table, stats->ts_min, now_us, v->err));
        BASE_TRY(cql_timestamp_check(limits, v->modify.table, stats->ts_max, now_us, v->err));
        base_err_clear(v->err); /* read_rows() warns once for all rows. */
    }

    struct base_slice ckey, row;
    if (!v->pk.len || !base_slice_equal(v->pk, in->pk))
        BASE_TRY(set_partition_key(v, in->pk));
    BASE_TRY(rebuild_row(v, in, *given, &ckey));

    v->modify.kind = given->flags & MODEL_ROW_LIVENESS                 ? CQL_INSERT
                     : stats->expiring_count || stats->permanent_count ? CQL_UPDATE
                                                                       : CQL_DELETE;
    if (v->modify.table->has_checks)
        BASE_TRY(cqli_update_check_row(v->update, v->pkey, ckey, base_buf_view(&v->row)));

    const bool has_expired = stats->expiring_count && stats->local_s_min <= v->update->now_s;
    BASE_TRY(cqli_check_alloc(v->err, copy_row(v, has_expired, &row)));
    BASE_TRY(model_index_check_row(v->modify.table, row, v->err));
    return collect_row(v, ckey, row);
}

/* Marks `rc` as a row fault, unless the node is its cause. */
static int blame_rows(struct validator *v, int rc)
{
    if (rc == BASE_OK || rc == BASE_E_NOMEM || rc == BASE_E_VERSION || rc == BASE_E_UNAVAILABLE)
        return rc;
    v->modify.rows->is_row_fault = true;
    return rc == BASE_E_UNAUTHORIZED ? rc : refuse(v, base_err_text(v->err));
}

int cql_rows_put_fault(struct base_buf *faults, struct base_slice pk, struct base_slice ckey,
                       struct base_slice reason)
{
    while (!base_utf8_valid(reason)) /* A long message may end inside a character. */
        reason.len--;

    base_buf_add_bytes(faults, pk);
    base_buf_add_bytes(faults, ckey);
    base_buf_add_bytes(faults, reason);
    return base_buf_end(faults);
}

/* Lists the row if `rc` is its fault. Returns OK if the following rows are to be checked. */
static int list_fault(struct validator *v, const struct cql_row *in, int rc)
{
    struct base_buf *faults = &v->modify.rows->faults;
    rc = blame_rows(v, rc);
    if (rc != BASE_E_INVALID && rc != BASE_E_UNAUTHORIZED)
        return rc;

    if (!faults->len)
        base_err_copy(&v->first_fault, v->err);
    BASE_TRY(cql_rows_put_fault(faults, in->pk, in->ckey, base_slice_str(base_err_text(v->err))));
    base_err_clear(v->err);
    return faults->len < CQL_ROWS_FAULT_BYTES_MAX ? BASE_OK : rc;
}

static int visit_row(void *ctx, const struct cql_row *in)
{
    struct validator *v = ctx;
    struct model_row_stats stats = MODEL_ROW_STATS_INIT;
    struct model_row row;
    if (!(in->ckey.len ? model_row_check(in->row) : model_row_check_static(in->row)) ||
        !model_row_decode(in->row, &row) || row.flags & MODEL_ROW_LATER ||
        !model_row_stats(in->row, &stats))
        return list_fault(v, in, refuse(v, "the row is malformed"));

    const int64_t ahead_max_us = CQL_ROWS_AHEAD_MAX_S * INT64_C(1000000);
    if (stats.ts_max > v->update->eval.now_us + ahead_max_us &&
        stats.ts_max > v->modify.rows->write_us + ahead_max_us)
        return base_err_set(v->err, BASE_E_INVALID,
                            "the timestamp %lld is more than %d seconds ahead of this node's clock "
                            "(%lld); check the clocks of the cluster and of the client",
                            (long long)stats.ts_max, CQL_ROWS_AHEAD_MAX_S,
                            (long long)v->update->eval.now_us);
    v->ts_min = stats.ts_min < v->ts_min ? stats.ts_min : v->ts_min;
    v->ts_max = stats.ts_max > v->ts_max ? stats.ts_max : v->ts_max;
    return list_fault(v, in, add_row(v, in, &row, &stats));
}

static int read_rows(struct validator *v)
{
    struct cql_exec *exec = v->update->run->exec;
    if (cqli_has_guardrails(exec))
        BASE_TRY(cqli_guard_consistency(exec, MODEL_GUARD_WRITE_CONSISTENCY, false));

    base_buf_init_in_arena(&v->modify.rows->faults, exec->arena, CQLI_WRITE_LEN_MAX);
    const int rc = v->modify.rows->read(v->modify.rows, v->modify.table, visit_row, v, v->err);
    if (v->first_fault.code)
        return base_err_set(v->err, v->first_fault.code, "%s", v->first_fault.text);
    if (rc != BASE_OK || !v->partition)
        return rc;

    v->modify.rows->has_rows = true;
    v->modify.rows->ts_max_us = v->ts_max;
    v->update->ts = v->ts_min;
    BASE_TRY(blame_rows(v, cqli_update_check_timestamp(v->update)));
    v->update->ts = v->ts_max;
    return v->ts_max == v->ts_min ? BASE_OK : blame_rows(v, cqli_update_check_timestamp(v->update));
}

/* Initializes *v and *u for rows of m->table. Their memory is in the collector's arena. */
static int begin_validator(struct validator *v, struct cqli_update *u, struct cqli_run *run,
                           const struct cqli_modify *m)
{
    struct base_arena *arena = run->mutations.arena;
    const size_t count = m->table->column_count;
    *u = (struct cqli_update){
        .modify = &v->modify,
        .eval = {.arena = arena, .now_us = run->now_us, .err = &run->exec->err},
        .now_s = run->now_us / 1000000,
        .run = run};
    *v = (struct validator){.update = u,
                            .modify = *m,
                            .err = &run->exec->err,
                            .values = base_arena_alloc(arena, count * sizeof *v->values),
                            .columns = base_arena_alloc(arena, count * sizeof *v->columns),
                            .ts_min = INT64_MAX,
                            .ts_max = INT64_MIN};

    base_buf_init_in_arena(&v->decoded, arena, MODEL_PATH_LEN_MAX);
    base_buf_init_in_arena(&v->encoded, arena, CQLI_WRITE_LEN_MAX);
    base_buf_init_in_arena(&v->row, arena, CQLI_WRITE_LEN_MAX);
    return v->values && v->columns ? BASE_OK : base_err_no_memory(v->err, NULL);
}

int cqli_rows_collect(struct cqli_run *run, const struct cqli_modify *m)
{
    struct cqli_update u;
    struct validator v;
    BASE_TRY(begin_validator(&v, &u, run, m));
    return read_rows(&v);
}

int cql_prepare_rows(struct base_arena *arena, const struct model_schema *schema,
                     const struct model_table *table, struct cql_rows *rows,
                     const struct cql_prepared **out, struct base_err *err)
{
    struct {
        struct cql_prepared prepared;
        struct cql_statement statement;
        struct cqli_modify modify;
    } *p = base_arena_alloc(arena, sizeof *p);
    if (!p)
        return base_err_no_memory(err, NULL);

    /* Authorization and the audit log see an INSERT into the table. */
    p->statement = (struct cql_statement){
        .kind = CQL_INSERT, .target = {.keyspace = table->keyspace, .name = table->name}};
    p->modify = (struct cqli_modify){.kind = CQL_INSERT, .table = table, .rows = rows};
    p->prepared = (struct cql_prepared){.kind = CQL_INSERT,
                                        .statement = &p->statement,
                                        .table = table,
                                        .modify = &p->modify,
                                        .schema = schema};
    *out = &p->prepared;
    return BASE_OK;
}

/* Whole mutations. */

/* Checks that a bound of a range tombstone consists of valid values. */
static int check_bound(struct validator *v, struct base_slice bound)
{
    const struct model_table *table = v->modify.table;
    const struct model_column *column = table->columns + table->partition_key_count;
    struct base_reader in = base_reader(bound);
    uint8_t position = 0;
    bool is_empty;

    for (size_t i = 0; i < table->clustering_count && base_reader_left(&in) > 1; i++, column++) {
        base_buf_reset(&v->decoded);
        BASE_TRY(model_ckey_get(column->type, column->descending, &in, &v->decoded, &is_empty,
                                &position, v->err));
        BASE_TRY(model_value_validate(column->type, base_buf_view(&v->decoded), v->err));
        if (position)
            break;
    }
    return !position && base_reader_left(&in) == 1 ? BASE_OK : refuse(v, "a range is malformed");
}

static int add_deletions(struct validator *v, struct model_mutation *m)
{
    struct model_range_deletion range;
    v->partition->deletion = date_deletion(v, m->deletion);

    for (uint64_t i = 0; i < m->range_count && model_mutation_next_range(&m->ranges, &range); i++) {
        BASE_TRY(check_bound(v, range.lo));
        BASE_TRY(check_bound(v, range.hi));
        BASE_TRY(cqli_mutations_add_range_tombstone(&v->update->run->mutations, v->partition,
                                                    range.lo, range.hi,
                                                    date_deletion(v, range.deletion)));
    }
    return BASE_OK;
}

static int add_encoded_row(struct validator *v, struct base_slice ckey, struct base_slice encoded)
{
    struct model_row_stats stats = MODEL_ROW_STATS_INIT;
    struct model_row row;
    if (!model_row_decode(encoded, &row) || row.flags & MODEL_ROW_LATER ||
        !model_row_stats(encoded, &stats))
        return refuse(v, "the row is malformed");
    return add_row(v, &(struct cql_row){v->pk, ckey, .row = encoded}, &row, &stats);
}

/* Checks the range of a mutation's timestamps after the shift, and sets v->is_ahead. */
static int check_timestamps(struct validator *v, const struct model_mutation *m)
{
    struct cqli_update *u = v->update;
    if (!model_mutation_get_timestamp_range(m, &v->ts_min, &v->ts_max) || v->ts_min > v->ts_max)
        return BASE_OK;
    if (__builtin_sub_overflow(v->ts_min, v->shift_us, &u->ts))
        return refuse(v, "the timestamps are too far apart");
    BASE_TRY(cqli_update_check_timestamp(u));

    u->ts = v->ts_max - v->shift_us;
    v->is_ahead = u->ts > u->eval.now_us + CQL_WRITE_AHEAD_MAX_S * INT64_C(1000000);
    return v->ts_max == v->ts_min ? BASE_OK : cqli_update_check_timestamp(u);
}

/* Adds one well-formed mutation to run->mutations. */
static int collect_mutation(struct cqli_run *run, const struct model_table *table,
                            struct model_mutation *m, int64_t shift_us)
{
    struct cql_rows encoded_by_client;
    struct base_slice ckey, row;
    struct cqli_update u;
    struct validator v;
    BASE_TRY(begin_validator(&v, &u, run,
                             &(struct cqli_modify){.table = table, .rows = &encoded_by_client}));
    v.is_whole = true;
    v.shift_us = shift_us;

    BASE_TRY(check_timestamps(&v, m));
    BASE_TRY(model_pkey_decode(m->pkey, &v.row, v.err));
    BASE_TRY(set_partition_key(&v, base_buf_view(&v.row)));
    if (!base_slice_equal(v.pkey, m->pkey))
        return refuse(&v, "the partition key is malformed");
    BASE_TRY(cqli_guard_replica_disks(run->exec, table, v.pkey));

    BASE_TRY(cqli_mutations_append_partition(&run->mutations, table, v.pkey, &v.partition));
    BASE_TRY(add_deletions(&v, m));
    if (m->static_row.len)
        BASE_TRY(add_encoded_row(&v, (struct base_slice){0}, m->static_row));
    for (uint64_t i = 0; i < m->row_count && model_mutation_next_row(&m->rows, &ckey, &row); i++)
        BASE_TRY(add_encoded_row(&v, ckey, row));
    return BASE_OK;
}

/* Checks the form and the tables of the mutations, and sets *shift_us to the amount by which those
 * whose timestamps the client cannot choose are too far ahead. */
static int survey_mutations(const struct cqli_run *run, struct base_reader in, bool is_plain,
                            size_t serial_count, int64_t *shift_us)
{
    struct base_err *err = &run->exec->err;
    bool has_counters = false;
    int64_t oldest, newest;

    for (size_t i = 0; base_reader_left(&in); i++) {
        const struct model_table *table;
        struct model_mutation m;
        if (!model_mutation_decode(&in, &m) || !model_mutation_check(&m) ||
            !model_mutation_get_timestamp_range(&m, &oldest, &newest) ||
            !(table = model_schema_table_by_id(run->exec->prepared->schema, m.table_id)))
            return base_err_set(err, BASE_E_INVALID, "a mutation is malformed");
        if (table->view)
            return base_err_set(err, BASE_E_INVALID, "Cannot directly modify a materialized view");

        /* Only a plain write of counters adds increments up. Any other would store them. */
        has_counters |= i == 0 && is_plain && model_table_has_counters(table);
        if (has_counters != model_table_has_counters(table))
            return base_err_set(err, BASE_E_INVALID,
                                "Counter and non-counter mutations cannot exist in the same batch, "
                                "nor counters in a conditional write or a transaction");

        if (table->options.transactional && !is_plain && i >= serial_count)
            return base_err_set(err, BASE_E_INVALID,
                                "a write to a transactional table cannot keep its timestamps");
        if ((i < serial_count || table->options.transactional) &&
            newest > run->now_us + CQL_WRITE_AHEAD_MAX_S * INT64_C(1000000) &&
            newest - run->now_us > *shift_us)
            *shift_us = newest - run->now_us;
    }
    return BASE_OK;
}

int cql_rebuild_mutations(struct cql_exec *exec, struct base_slice mutations, bool is_plain,
                          size_t serial_count, struct base_buf *out)
{
    struct cqli_run *run = base_arena_alloc(exec->arena, sizeof *run);
    struct base_reader in = base_reader(mutations);
    struct model_mutation m;
    int64_t shift_us = 0;
    if (!run || base_buf_reserve(out, mutations.len) != BASE_OK)
        return base_err_no_memory(&exec->err, NULL);

    memset(run, 0, offsetof(struct cqli_run, write));
    run->exec = exec;
    run->now_us = exec->ports->ops->now_us(exec->ports);
    int rc = survey_mutations(run, in, is_plain, serial_count, &shift_us);

    struct base_arena scratch;
    base_arena_init(&scratch);
    for (size_t i = 0; rc == BASE_OK && model_mutation_decode(&in, &m); i++) {
        const struct model_table *table =
            model_schema_table_by_id(exec->prepared->schema, m.table_id);
        base_arena_reset(&scratch);
        run->mutations =
            (struct cqli_mutations){.arena = &scratch, .keep_empty = true, .err = &exec->err};

        rc = collect_mutation(run, table, &m,
                              i < serial_count || table->options.transactional ? shift_us : 0);
        if (rc == BASE_OK)
            rc = cqli_mutations_encode(&run->mutations, out, &(size_t){0});
    }

    base_arena_fini(&scratch);
    return rc == BASE_E_CORRUPT ? base_err_wrap(&exec->err, BASE_E_INVALID, "write") : rc;
}
