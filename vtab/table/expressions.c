/* Declares the expressions of a table in a sandbox (expressions.h). Each text is prepared as a
 * single CREATE TABLE, so an expression that escapes its parentheses can only change that table. */
#include "vtab/table/expressions.h"

#include "model/schema/sql_definition.h"
#include "model/sql/column.h"
#include "vtab/sqlite/sandbox.h"
#include "vtab/sqlite/token.h"
#include "vtab/table/migration.h"

/* Functions. */

/* Implements ringlet_store(id, value). */
static void store_function(sqlite3_context *context, int argc, sqlite3_value **argv)
{
    const struct vtabi_evaluator *e = sqlite3_user_data(context);
    (void)argc;
    if (e->store)
        e->store(e->store_arg, context, sqlite3_value_int64(argv[0]), argv[1]);
}

/* Implements ringlet_encode(0, term…), which returns NULL if a term is NULL. Otherwise two results
 * are equal exactly if their terms are. The encoding is stored (docs/formats/catalog.md). */
static void encode_function(sqlite3_context *context, int argc, sqlite3_value **argv)
{
    struct base_buf key;
    bool has_null = false;
    base_buf_init(&key, VTABI_BUF_MAX);

    for (int i = 0; i < argc; i++) {
        int type = sqlite3_value_type(argv[i]);
        union {
            double real;
            int64_t integer;
        } n = {sqlite3_value_double(argv[i])};
        const void *bytes = NULL;
        has_null |= type == SQLITE_NULL;

        if (type == SQLITE_TEXT || type == SQLITE_BLOB) {
            bytes = sqlite3_value_blob(argv[i]);
            n.integer = sqlite3_value_bytes(argv[i]);
            base_buf_record(&key, bytes || !n.integer ? BASE_OK : BASE_E_NOMEM);
        } else if (type == SQLITE_INTEGER ||
                   (n.real < 0x1p63 && n.real == (double)sqlite3_value_int64(argv[i]))) {
            type = SQLITE_INTEGER;
            n.integer = sqlite3_value_int64(argv[i]);
        }

        base_buf_add_u8(&key, (uint8_t)type);
        base_buf_add_le64(&key, (uint64_t)n.integer);
        base_buf_add(&key, bytes, bytes ? (size_t)n.integer : 0);
    }

    if (base_buf_end(&key) != BASE_OK)
        sqlite3_result_error_nomem(context);
    else if (!has_null)
        sqlite3_result_blob64(context, key.data, key.len, SQLITE_TRANSIENT);
    base_buf_fini(&key);
}

/* The sandbox. */

/* The caller calls fini_evaluator() even after a failure. */
static int init_evaluator(struct vtabi_evaluator *e, struct vtabi_host *host, struct base_err *err)
{
    const int flags = SQLITE_UTF8 | SQLITE_DETERMINISTIC | SQLITE_INNOCUOUS;
    *e = (struct vtabi_evaluator){0};
    base_arena_init(&e->arena);
    base_arena_init(&e->row_arena);
    BASE_TRY(vtabi_sandbox_open(host->db, &host->is_in_expression, &e->db, err));

    return sqlite3_create_function(e->db, "ringlet_store", 2, flags | SQLITE_RESULT_SUBTYPE, e,
                                   store_function, NULL, NULL) == SQLITE_OK &&
                   sqlite3_create_function(e->db, "ringlet_encode", -1, flags, NULL,
                                           encode_function, NULL, NULL) == SQLITE_OK
               ? BASE_OK
               : base_err_no_memory(err, NULL);
}

static void fini_evaluator(struct vtabi_evaluator *e)
{
    sqlite3_finalize(e->insert);
    sqlite3_close(e->db);
    base_arena_fini(&e->arena);
    base_arena_fini(&e->row_arena);
}

/* Returns INVALID if SQLite refuses the column's DEFAULT, as for a subquery. Only an expression
 * that has passed this test may be used in a SELECT. */
static int check_default(const struct vtabi_evaluator *e,
                         const struct vtabi_declared_column *column, struct base_err *err)
{
    sqlite3_stmt *create;
    if (column->default_value.kind != VTABI_DEFAULT_EXPRESSION)
        return BASE_OK;

    BASE_TRY(vtabi_prepare(e->db, &create, err, "CREATE TABLE t(\"%.*w\" DEFAULT %.*s)",
                           BASE_SLICE_ARG(vtabi_get_sql_name(column)),
                           BASE_SLICE_ARG(column->default_value.expression)));
    return vtabi_finalize(e->db, create, BASE_OK, err);
}

/* Adds SQL without the qualifiers of its columns, because a table may have several names. */
static void put_unqualified(struct base_slice text, struct base_buf *out)
{
    while (text.len) {
        const uint8_t *from = text.data;
        const struct base_slice token = vtabi_next_token(&text);
        struct base_slice rest = text;
        const bool has_dot = vtabi_token_is(vtabi_next_token(&rest), ".");
        const bool is_qualifier =
            has_dot && vtabi_is_name(token) &&
            vtabi_is_name(vtabi_next_token(&(struct base_slice){rest.data, rest.len}));

        base_buf_add(out, from, (size_t)((is_qualifier ? token.data : text.data) - from));
        text = is_qualifier ? rest : text;
    }
}

static void put_column(const struct vtabi_declared_column *column, uint32_t id,
                       struct base_buf *sql)
{
    const struct base_slice type =
        column->written_type.len ? column->written_type : base_slice_str(column->sql_type);
    base_buf_add_str(sql, ", ");
    base_buf_record(sql, model_put_quoted(sql, vtabi_get_sql_name(column)));
    base_buf_addf(sql, " \"%.*s\" COLLATE %s", BASE_SLICE_ARG(type), column->collation);

    if (column->generated.len)
        base_buf_addf(sql, " AS (ringlet_store(%u, %.*s)) STORED%s", (unsigned)id,
                      BASE_SLICE_ARG(column->generated), column->is_not_null ? " NOT NULL" : "");
}

/* Adds the hidden column of an index. Its terms are evaluated only if its condition holds. */
static void put_index(const struct vtabi_index *index, uint32_t id, struct base_buf *sql)
{
    struct base_slice condition = index->condition;
    vtabi_next_token(&condition); /* WHERE */

    base_buf_addf(sql, ", \"ringlet index %u\" AS (ringlet_store(%u, CASE WHEN ", (unsigned)id,
                  (unsigned)id);
    put_unqualified(index->condition.len ? condition : BASE_SLICE_LIT("1"), sql);
    base_buf_addf(sql, " THEN ringlet_encode(0%.*s) END)) STORED",
                  BASE_SLICE_ARG(index->expressions));
}

/* Creates the sandbox's table from `columns`, and the CHECKs of the definition. It has the name of
 * the virtual table for the sake of SQLite's messages, and a key that every row shares. */
static int create_table(const struct vtabi_evaluator *e, const struct vtabi_table *table,
                        const struct vtabi_definition *definition, struct base_buf *columns,
                        struct base_err *err)
{
    if (!node_is_standalone(table->link->node) && !vtabi_can_migrate(table->link))
        return base_err_set(err, BASE_E_INVALID,
                            "%s: " MODEL_SQL_COMPUTED_FEATURES " need http://, and a cluster whose "
                            "members all run release 0.5.0 or later",
                            table->name);

    put_unqualified(definition->checks, columns);
    BASE_TRY(base_err_explain(err, base_buf_end(columns), "declare the expressions"));

    sqlite3_stmt *create;
    BASE_TRY(vtabi_prepare(e->db, &create, err,
                           "CREATE TABLE \"%w\"(\"ringlet row\" PRIMARY KEY%.*s) WITHOUT ROWID",
                           table->name, BASE_SLICE_ARG(base_buf_view(columns))));
    sqlite3_step(create);
    return vtabi_finalize(e->db, create, BASE_OK, err);
}

/* The evaluator of a binding. */

const struct model_column *vtabi_find_index_column(const struct model_table *table,
                                                   struct base_slice index_name)
{
    const size_t len = strlen(MODEL_SQL_UNIQUE_PREFIX);
    for (const struct model_column *c = table->columns; c < table->columns + table->column_count;
         c++)
        if (model_sql_is_index_column(c) &&
            base_slice_equal(base_slice(c->name.data + len, c->name.len - len), index_name))
            return c;
    return NULL;
}

/* Adds the columns of a complete definition to `sql`, and sorts them into inputs and derived
 * ones. */
static int put_columns(struct vtabi_evaluator *e, const struct vtabi_table *table,
                       const struct vtabi_binding *binding,
                       const struct vtabi_definition *definition, struct base_buf *sql,
                       struct base_err *err)
{
    for (int i = 0; i < definition->column_count; i++) {
        const struct vtabi_declared_column *listed = &definition->declared[i];
        const struct model_column *column = vtabi_find_listed_column(binding->table, listed);
        if (!column || (listed->generated.len && binding->declared_by_id[column->id] < 0))
            return base_err_set(err, BASE_E_STALE,
                                "table %s has other columns by now; open the database again",
                                table->name);

        put_column(listed, column->id, sql);
        e->is_derived[column->id] = listed->generated.len > 0;
        if (!listed->generated.len)
            e->inputs[e->input_count++] = column;
    }
    return BASE_OK;
}

/* Prepares e->insert from the definition and the indexes that the bound table stores. */
static int prepare_insert(struct vtabi_evaluator *e, const struct vtabi_table *table,
                          const struct vtabi_binding *binding, struct base_err *err)
{
    struct vtabi_definition definition;
    struct vtabi_index *indexes;
    BASE_TRY(vtabi_definition_parse_stored(&e->arena, binding->table, &definition, err));
    BASE_TRY(
        vtabi_definition_complete(&e->arena, binding->schema, binding->table, &definition, err));
    BASE_TRY(vtabi_indexes_read(&e->arena, binding->table, &indexes, err));

    e->inputs = base_arena_alloc(&e->arena, (size_t)definition.column_count * sizeof *e->inputs);
    e->is_derived = base_arena_zalloc(&e->arena, binding->id_count * sizeof *e->is_derived);
    if (!e->inputs || !e->is_derived)
        return base_err_no_memory(err, NULL);

    struct base_buf sql;
    base_buf_init_in_arena(&sql, &e->arena, VTABI_BUF_MAX);
    BASE_TRY(put_columns(e, table, binding, &definition, &sql, err));
    for (const struct vtabi_index *index = indexes; index; index = index->next) {
        const struct model_column *column = vtabi_find_index_column(binding->table, index->name);
        if (column) {
            put_index(index, column->id, &sql);
            e->is_derived[column->id] = true;
        }
    }
    BASE_TRY(create_table(e, table, &definition, &sql, err));

    base_buf_reset(&sql);
    for (int i = 0; i < e->input_count; i++)
        base_buf_add_str(&sql, ", ?");
    BASE_TRY(base_err_explain(err, base_buf_end(&sql), "declare the expressions"));
    return vtabi_prepare(e->db, &e->insert, err, "REPLACE INTO \"%w\" VALUES (0%.*s)", table->name,
                         BASE_SLICE_ARG(base_buf_view(&sql)));
}

int vtabi_get_evaluator(struct vtabi_table *table, struct vtabi_binding *binding,
                        struct vtabi_evaluator **out, struct base_err *err)
{
    if ((*out = binding->evaluator))
        return BASE_OK;
    if (!(binding->evaluator = sqlite3_malloc64(sizeof *binding->evaluator)))
        return base_err_no_memory(err, NULL);

    int rc = init_evaluator(binding->evaluator, table->host, err);
    for (int i = 0; rc == BASE_OK && i < table->column_count; i++)
        rc = check_default(binding->evaluator, &table->declared[i], err);
    if (rc == BASE_OK && binding->is_computed)
        rc = prepare_insert(binding->evaluator, table, binding, err);

    if (rc != BASE_OK)
        vtabi_discard_evaluator(binding);
    *out = binding->evaluator;
    return rc;
}

void vtabi_discard_evaluator(struct vtabi_binding *binding)
{
    if (binding->evaluator)
        fini_evaluator(binding->evaluator);
    sqlite3_free(binding->evaluator);
    binding->evaluator = NULL;
}

/* New expressions. */

int vtabi_try_default(struct vtabi_table *table, const struct vtabi_declared_column *column,
                      struct base_err *err)
{
    if (column->default_value.kind != VTABI_DEFAULT_EXPRESSION)
        return BASE_OK;

    struct vtabi_evaluator e;
    sqlite3_stmt *query = NULL;
    int rc = init_evaluator(&e, table->host, err);
    if (rc == BASE_OK)
        rc = check_default(&e, column, err);
    if (rc == BASE_OK)
        rc = vtabi_prepare(e.db, &query, err, "SELECT %.*s",
                           BASE_SLICE_ARG(column->default_value.expression));

    if (rc == BASE_OK && sqlite3_step(query) == SQLITE_ROW && column->type &&
        sqlite3_column_type(query, 0) != SQLITE_NULL) {
        struct model_sql_value value;
        vtabi_value_get(sqlite3_column_value(query, 0), &value);
        rc = model_sql_to_column(column->type, &value, &table->writer.value, err);
    }

    rc = vtabi_finalize(e.db, query, rc, err);
    fini_evaluator(&e);
    return rc == BASE_OK ? rc
                         : base_err_wrap(err, rc, "column %.*s: invalid DEFAULT",
                                         BASE_SLICE_ARG(column->written_name));
}

int vtabi_try_expressions(struct vtabi_table *table, const struct vtabi_definition *definition,
                          const struct vtabi_index *index, struct base_err *err)
{
    if (!definition->is_computed && !index)
        return BASE_OK;
    if (definition->has_static_or_counter || definition->last_write_wins)
        return base_err_set(err, BASE_E_INVALID,
                            "%s: " MODEL_SQL_COMPUTED_FEATURES " need checked writes of whole "
                            "rows; remove them, or the static columns, counters or last_write_wins",
                            table->name);

    struct vtabi_evaluator e;
    struct base_buf sql;
    int rc = init_evaluator(&e, table->host, err);
    base_buf_init_in_arena(&sql, &e.arena, VTABI_BUF_MAX);
    for (int i = 0; i < definition->column_count; i++)
        put_column(&definition->declared[i], 0, &sql);
    if (index)
        put_index(index, 0, &sql);

    if (rc == BASE_OK)
        rc = create_table(&e, table, definition, &sql, err);
    fini_evaluator(&e);
    return rc;
}
