/* Tests a new row of a computed table, and derives its values (vtab/table/expressions.h). The
 * expressions see each value as a query would return it, after its conversion to the column's
 * type. */
#include "vtab/write/write.h"

#include "vtab/table/expressions.h"

struct computation {
    struct vtabi_write *write;
    struct vtabi_evaluator *evaluator;
    struct base_slice *values; /* serialized, by column id */
    struct vtabi_row results;  /* decodes `values` */
    int rc;                    /* the error of store_value() */
};

static int get_sql_value(const struct vtabi_write *w, struct vtabi_row *row,
                         const struct model_column *c, struct model_sql_value *out)
{
    const int index = w->binding->declared_by_id[c->id] - w->table->first_user_column;
    return vtabi_row_get_sql_value(
        row, c, index < 0 ? VTABI_FORMAT_STANDARD : w->table->declared[index].format, out, w->err);
}

/* Sets the serialized value of a derived column from `in`, which is not NULL. Sets *out to the
 * result of reading it back. */
static int convert_value(struct computation *c, const struct model_column *stored,
                         sqlite3_value *in, struct model_sql_value *out)
{
    struct vtabi_write *w = c->write;
    struct base_buf *value = &w->writer->value;
    const size_t start = value->len;
    const int column = w->binding->declared_by_id[stored->id]; /* negative for an index */
    int rc;
    if (column < 0) {
        vtabi_value_get(in, out);
        rc = model_value_from_sql(stored->type, out, value, w->err);
    } else {
        vtabi_apply_affinity(w, column, in, out);
        if ((rc = vtabi_serialize_new_value(w, column, out)) != BASE_OK)
            vtabi_wrap_write_error(w, column, rc);
    }

    if (rc == BASE_OK)
        rc =
            base_arena_copy(&c->evaluator->row_arena,
                            base_slice(value->len ? value->data + start : NULL, value->len - start),
                            &c->values[stored->id]);
    value->len = start;
    return rc == BASE_OK ? get_sql_value(w, &c->results, stored, out) : rc;
}

/* Implements vtabi_evaluator.store. */
static void store_value(void *arg, sqlite3_context *context, sqlite3_int64 id, sqlite3_value *in)
{
    struct computation *c = arg;
    struct model_sql_value out;
    if (id < 0 || id >= c->write->binding->id_count || !c->evaluator->is_derived[id] ||
        sqlite3_value_type(in) == SQLITE_NULL)
        return;

    c->rc = convert_value(c, model_table_column_by_id(c->write->schema, (uint32_t)id), in, &out);
    if (c->rc == BASE_OK)
        vtabi_set_result(context, &out);
    else
        sqlite3_result_error(context, "", 0);
}

static int bind_value(sqlite3_stmt *insert, int number, const struct model_sql_value *value)
{
    if (value->kind == MODEL_SQL_NULL)
        return sqlite3_bind_null(insert, number);
    if (value->kind == MODEL_SQL_INTEGER)
        return sqlite3_bind_int64(insert, number, value->integer);
    if (value->kind == MODEL_SQL_REAL)
        return sqlite3_bind_double(insert, number, value->real);

    const char *bytes = value->bytes.len ? (const char *)value->bytes.data : "";
    return value->kind == MODEL_SQL_BLOB
               ? sqlite3_bind_blob64(insert, number, bytes, value->bytes.len, SQLITE_TRANSIENT)
               : sqlite3_bind_text64(insert, number, bytes, value->bytes.len, SQLITE_TRANSIENT,
                                     SQLITE_UTF8);
}

/* Inserts the row into the sandbox's table. c->values supplies the column `added`. */
static int evaluate(struct computation *c, struct vtabi_row *row, const struct model_column *added)
{
    struct vtabi_write *w = c->write;
    struct vtabi_evaluator *e = c->evaluator;
    for (int i = 0; i < e->input_count; i++) {
        struct model_sql_value value;
        BASE_TRY(get_sql_value(w, e->inputs[i] == added ? &c->results : row, e->inputs[i], &value));
        if (bind_value(e->insert, i + 1, &value) != SQLITE_OK)
            return vtabi_convert_error(e->db, w->err);
    }

    e->store = store_value;
    e->store_arg = c;
    sqlite3_step(e->insert);
    e->store = NULL;
    if (sqlite3_reset(e->insert) == SQLITE_OK || c->rc != BASE_OK)
        return c->rc;

    const int code = sqlite3_extended_errcode(e->db);
    if (code == SQLITE_CONSTRAINT_CHECK || code == SQLITE_CONSTRAINT_NOTNULL)
        w->sqlite_rc = code;
    return vtabi_convert_error(e->db, w->err);
}

int vtabi_compute_row(struct vtabi_write *w, const struct model_live_row *live,
                      const struct model_column *added, struct base_slice added_value)
{
    struct computation c = {.write = w};
    BASE_TRY(vtabi_get_evaluator(w->table, w->binding, &c.evaluator, w->err));

    struct base_arena *arena = &c.evaluator->row_arena;
    base_arena_reset(arena);
    c.values = base_arena_zalloc(arena, w->binding->id_count * sizeof *c.values);
    if (!c.values ||
        (added_value.data && base_arena_copy(arena, added_value, &c.values[added->id]) != BASE_OK))
        return base_err_no_memory(w->err, NULL);
    w->derived_values = c.values;
    w->is_derived = c.evaluator->is_derived;

    struct vtabi_row row;
    BASE_TRY(vtabi_row_init(&row, w->binding));
    int rc = vtabi_row_init(&c.results, w->binding);
    if (rc == BASE_OK) {
        row.live = *live;
        c.results.live.values = c.values;
        rc = evaluate(&c, &row, added);
        vtabi_row_fini(&c.results);
    }

    vtabi_row_fini(&row);
    return rc;
}
