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
    BASE_TRY(cqli_authorize_partition(v->update->run->exec, table, v->pkey, false));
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

static int check_cell(struct validator *v, const struct model_type *type, struct model_cell *cell,
                      struct base_slice *key)
{
    const bool is_complex = cell->flags & (MODEL_CELL_PATH | MODEL_CELL_COMPLEX_DELETION);
    if (cell->flags & MODEL_CELL_COUNTER || is_complex != model_type_is_multicell(type))
        return refuse(v, "a cell does not suit the column's type");

    if (cell->path.len)
        return check_element(v, type, cell, key);
    return model_cell_is_live(cell) ? check_value(v, type, cell->value) : BASE_OK;
}

/* Checks an expiry time. An expired cell counts as deleted since its TTL began, so the TTL is
 * shortened to what remains of it if that is necessary for invariant 3. */
static int date_expiry(struct validator *v, int64_t expires_s, int32_t *ttl)
{
    const int64_t remaining_s = expires_s - v->update->now_s;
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
            BASE_TRY(date_expiry(v, cell.local_s, &cell.ttl));
        else
            cell.local_s = v->update->now_s;

        if (cqli_has_guardrails(v->update->run->exec))
            cqli_measure_built_cell(&usage, from.column->type, &cell, key.len);
        cell.column = from.column->id;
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
            cell.column && cell.column < in->column_count ? in->columns[cell.column] : NULL;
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
        BASE_TRY(date_expiry(v, row.expires_s, &row.ttl));
    if (row.expires_s < now_s - EXPIRED_MARKER_AGE_S)
        row.expires_s = now_s - EXPIRED_MARKER_AGE_S;
    row.deletion.local_s = now_s;

    base_buf_reset(&v->row);
    BASE_TRY(cqli_check_alloc(v->err, model_row_begin_like(&b, &v->row, &row)));
    BASE_TRY(put_cells(v, in, &row, &b));
    model_row_end(&b);
    return BASE_OK;
}

static int collect_row(struct validator *v, struct base_slice ckey, struct base_slice row)
{
    struct cqli_mutations *collector = &v->update->run->mutations;
    const struct cqli_row_part *last = v->partition ? v->partition->last_row : NULL;
    if (!v->partition || !ckey.len || v->partition_size > MUTATION_SIZE ||
        (last && base_slice_compare(last->ckey, ckey) >= 0)) {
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
    if (limits) {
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
    if (rc == BASE_OK || rc == BASE_E_NOMEM || rc == BASE_E_VERSION)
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

int cqli_rows_collect(struct cqli_run *run, const struct cqli_modify *m)
{
    struct cql_exec *exec = run->exec;
    const size_t count = m->table->column_count;
    struct cqli_update u = {
        .eval = {.arena = exec->arena, .now_us = run->now_us, .err = &exec->err},
        .now_s = run->now_us / 1000000,
        .run = run};
    struct validator v = {.update = &u,
                          .modify = *m,
                          .err = &exec->err,
                          .values = base_arena_alloc(exec->arena, count * sizeof *v.values),
                          .columns = base_arena_alloc(exec->arena, count * sizeof *v.columns),
                          .ts_min = INT64_MAX,
                          .ts_max = INT64_MIN};
    if (!v.values || !v.columns)
        return base_err_no_memory(v.err, NULL);

    u.modify = &v.modify;
    base_buf_init(&v.decoded, MODEL_PATH_LEN_MAX);
    base_buf_init(&v.encoded, CQLI_WRITE_LEN_MAX);
    base_buf_init(&v.row, CQLI_WRITE_LEN_MAX);
    const int rc = read_rows(&v);
    base_buf_fini(&v.decoded);
    base_buf_fini(&v.encoded);
    base_buf_fini(&v.row);
    return rc;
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
