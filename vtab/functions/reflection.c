/* The table-valued functions ringlet_indexes, ringlet_columns and ringlet_definition, which
 * describe a table as it is now. PRAGMA table_info cannot show a virtual table's constraints, and
 * sqlite_schema lacks the changes that CQL or another database file has made. */
#include "base/json.h"
#include "model/schema/sql_definition.h"
#include "model/sql/text/token.h"
#include "vtab/functions/functions.h"
#include "vtab/schema/alter.h"

struct element_cursor {
    struct vtabi_function_cursor base; /* must be first */
    struct vtabi_alter alter;
    struct sql_definition definition;
    const struct sql_element *element; /* the current row */
    const struct sql_index *index;     /* that of ringlet_indexes */
};

/* Initializes `a`, and opens the table that the arguments (table [, schema]) of the cursor's
 * function name. The caller must finalize `a` if a->host has been set. */
static int open_argument(struct vtabi_alter *a, const struct vtabi_function_cursor *cursor,
                         int argc, sqlite3_value **argv, struct base_err *err)
{
    struct vtabi_table_name *name;
    const char *table = argc ? (const char *)sqlite3_value_text(argv[0]) : NULL;
    if (!table)
        return base_err_set(err, BASE_E_INVALID, "%s(table [, schema])", cursor->function->name);

    *a = (struct vtabi_alter){.host = cursor->host, .err = err};
    base_arena_init(&a->arena);
    BASE_TRY(vtabi_alter_list_tables(a, argc > 1 ? (const char *)sqlite3_value_text(argv[1]) : NULL,
                                     table, &name));
    return vtabi_alter_open(a, name);
}

static int start_listing(void *cursor, int argc, sqlite3_value **argv, struct base_err *err)
{
    struct element_cursor *c = cursor;
    struct vtabi_alter *a = &c->alter;
    BASE_TRY(open_argument(a, &c->base, argc, argv, err));
    if (!a->table)
        return BASE_OK;

    /* A table that stores no definition may have one in this database file. */
    BASE_TRY(sql_definition_parse_stored(&a->arena, a->found, &c->definition, err));
    if (!c->definition.column_count && a->table->definition_declared.len)
        BASE_TRY(sql_definition_parse_columns(&a->arena, a->table->definition_declared,
                                              &c->definition, err));
    BASE_TRY(sql_definition_complete(&a->arena, a->schema, a->found, &c->definition, err));
    BASE_TRY(sql_definition_spell_floats(&a->arena, a->found, &c->definition, err));

    c->definition.allows_filtering = a->table->allows_filtering;
    c->definition.long_names_only = a->table->long_names_only;
    c->definition.last_write_wins |= a->table->last_write_wins;
    return sql_definition_update_options(&a->arena, a->found, &c->definition, err);
}

static int advance_listing(void *cursor, struct base_err *err)
{
    struct element_cursor *c = cursor;
    (void)err;

    do
        c->element = c->element ? c->element->next : c->definition.elements;
    while (c->element && c->element->kind != SQL_ELEMENT_COLUMN &&
           c->base.function == &vtabi_columns_function);

    c->base.has_row = c->element != NULL;
    return BASE_OK;
}

static void stop_listing(void *cursor)
{
    struct element_cursor *c = cursor;
    if (c->alter.host)
        vtabi_alter_fini(&c->alter);
}

/* Returns the literal or the expression in parentheses that follows `keyword` in the definition of
 * a column, or an empty slice. */
static struct base_slice find_operand(struct base_slice text, const char *keyword)
{
    const uint8_t *start = NULL;
    struct base_slice previous = {0}, token = sql_next_token(&text), next;

    for (int depth = 0; (next = sql_next_token(&text)).len; previous = token, token = next) {
        /* The first token is the column's name, and MASKED WITH DEFAULT has no operand. */
        if (!depth && previous.len && sql_token_is(token, keyword) &&
            !sql_token_is(previous, "with"))
            start = next.data;

        depth += sql_token_is(next, "(") - sql_token_is(next, ")");
        if (start && !depth && (!text.len || text.data[0] == ' ' || strchr(")'", next.data[0])))
            return base_slice(start, (size_t)(next.data + next.len - start));
    }
    return (struct base_slice){0};
}

static int get_column_property(void *cursor, sqlite3_context *context, int index)
{
    const struct element_cursor *c = cursor;
    const struct sql_declared_column *listed = &c->definition.declared[c->base.rowid];
    const struct model_column *column = sql_find_listed_column(c->alter.found, listed);
    const struct base_slice text = c->element->text,
                            texts[] = {sql_get_column_name(listed), listed->source_type,
                                       find_operand(text, "default"), find_operand(text, "as"),
                                       text};
    const int numbers[] = {listed->is_not_null, (int)listed->key_position,
                           column && column->kind == MODEL_COLUMN_PARTITION_KEY,
                           column && column->descending};

    if ((size_t)index >= BASE_COUNT(texts))
        sqlite3_result_int(context, numbers[(size_t)index - BASE_COUNT(texts)]);
    else if (texts[index].len)
        vtabi_set_text_result(context, MODEL_SQL_TEXT, texts[index]);
    return SQLITE_OK;
}

static int get_element_property(void *cursor, sqlite3_context *context, int index)
{
    static const char *const kinds[] = {[SQL_ELEMENT_OPTION] = "option",
                                        [SQL_ELEMENT_COLUMN] = "column",
                                        [SQL_ELEMENT_CONSTRAINT] = "constraint"};
    const struct sql_element *element = ((struct element_cursor *)cursor)->element;

    vtabi_set_text_result(context, MODEL_SQL_TEXT,
                          index ? element->text : base_slice_str(kinds[element->kind]));
    return SQLITE_OK;
}

#define ARGUMENTS ", \"table\" HIDDEN, schema HIDDEN"
#define SHARED_MEMBERS                                                                             \
    .argument_count = 2, .estimated_cost = 100, .estimated_rows = 10,                              \
    .cursor_size = sizeof(struct element_cursor), .start = start_listing, .next = advance_listing, \
    .stop = stop_listing

/** `ringlet_columns(table [, schema])`: Lists the columns of a Ringlet table in order: `name`, the
 * declared `type`, the SQL text of the `default`, of the `generated` expression and of the whole
 * column (`sql`), `not_null`, the position in the primary `key` (from 1, or 0), and whether it is
 * in the `partition` key or `descending`. */
const struct vtabi_table_function vtabi_columns_function = {
    .name = "ringlet_columns",
    .allows_restricted = true,
    .columns =
        "name TEXT, type TEXT, \"default\" TEXT, generated TEXT, sql TEXT, not_null INTEGER, "
        "key INTEGER, \"partition\" INTEGER, descending INTEGER" ARGUMENTS,
    .result_count = 9,
    .get_column = get_column_property,
    SHARED_MEMBERS,
};

/** `ringlet_definition(table [, schema])`: Lists the arguments of a CREATE VIRTUAL TABLE that makes
 * a table like this one, without its indexes and its location. The result has the columns `kind`
 * (`column`, `constraint` or `option`) and `sql`. */
const struct vtabi_table_function vtabi_definition_function = {
    .name = "ringlet_definition",
    .allows_restricted = true,
    .columns = "kind TEXT, sql TEXT" ARGUMENTS,
    .result_count = 2,
    .get_column = get_element_property,
    SHARED_MEMBERS,
};

/* ringlet_indexes. */

enum { COLUMN_NAME, COLUMN_UNIQUE, COLUMN_ORIGIN, COLUMN_COLUMNS, COLUMN_SQL, RESULT_COUNT };

/* Adds the indexes that CQL has created to a->indexes. */
static int append_cql_indexes(struct vtabi_alter *a)
{
    struct sql_index **end = &a->indexes;
    while (*end)
        end = &(*end)->next;

    for (size_t i = 0; i < a->found->index_count; i++) {
        const struct model_index *index = &a->found->indexes[i];
        const struct model_column *column = model_table_column_by_id(a->found, index->column);
        if (model_sql_is_own_index(index) || model_sql_is_hidden_column(column))
            continue;

        if (!(*end = base_arena_alloc(&a->arena, sizeof **end)))
            return base_err_no_memory(a->err, NULL);
        **end =
            (struct sql_index){.name = index->name, .columns = &column->name, .column_count = 1};
        end = &(*end)->next;
    }
    return BASE_OK;
}

static int start_indexes(void *cursor, int argc, sqlite3_value **argv, struct base_err *err)
{
    struct element_cursor *c = cursor;
    BASE_TRY(open_argument(&c->alter, &c->base, argc, argv, err));
    if (!c->alter.table)
        return BASE_OK;
    return append_cql_indexes(&c->alter);
}

static int advance_indexes(void *cursor, struct base_err *err)
{
    struct element_cursor *c = cursor;
    (void)err;
    c->index = c->index ? c->index->next : c->alter.indexes;
    c->base.has_row = c->index != NULL;
    return BASE_OK;
}

/* Adds the columns as a JSON array, spelled as the table declares them. An expression is null. */
static void put_columns(const struct element_cursor *c, struct base_buf *out)
{
    const struct vtabi_table *table = c->alter.table;
    for (size_t i = 0; i < c->index->column_count; i++) {
        const struct base_slice name = c->index->columns[i];
        const int column = vtabi_find_column(table, name) - table->first_user_column;
        const bool is_declared = column >= 0 && column < table->column_count;

        base_buf_add_str(out, i ? "," : "[");
        if (name.len)
            base_buf_record(
                out, base_json_put_string(
                         out, is_declared ? sql_get_column_name(&table->declared[column]) : name));
        else
            base_buf_add_str(out, "null");
    }
    base_buf_add_u8(out, ']');
}

static int get_index_property(void *cursor, sqlite3_context *context, int column)
{
    struct element_cursor *c = cursor;
    const struct sql_index *index = c->index;
    struct base_buf *out = &c->base.scratch;
    base_buf_reset(out);

    if (column == COLUMN_NAME) {
        base_buf_add_slice(out, index->name);
    } else if (column == COLUMN_UNIQUE) {
        sqlite3_result_int(context, index->is_unique);
    } else if (column == COLUMN_ORIGIN) {
        base_buf_add_str(out, index->body.len ? "c" : "cql");
    } else if (column == COLUMN_COLUMNS) {
        put_columns(c, out);
    } else if (index->body.len) {
        base_buf_add_str(out, index->is_unique ? "CREATE UNIQUE INDEX " : "CREATE INDEX ");
        base_buf_record(out, model_put_quoted(out, index->name));
        base_buf_add_str(out, " ON ");
        base_buf_record(out, model_put_quoted(out, base_slice_str(c->alter.table->name)));
        base_buf_addf(out, " %.*s", BASE_SLICE_ARG(index->body));
    }

    if (base_buf_end(out) != BASE_OK)
        return SQLITE_NOMEM;
    if (out->len)
        vtabi_set_text_result(context, column == COLUMN_COLUMNS ? MODEL_SQL_JSON : MODEL_SQL_TEXT,
                              base_buf_view(out));
    return SQLITE_OK;
}

/** `ringlet_indexes(table [, schema])`: Lists the indexes of a Ringlet table, with the columns
 * `name`, `unique`, `origin`, `columns` (a JSON array) and `sql`. The origin is `c` for CREATE
 * INDEX, and `cql` for an index of CQL. */
const struct vtabi_table_function vtabi_indexes_function = {
    .name = "ringlet_indexes",
    .allows_restricted = true,
    .columns = "name TEXT, \"unique\" INTEGER, origin TEXT, columns TEXT, sql TEXT" ARGUMENTS,
    .result_count = RESULT_COUNT,
    .argument_count = 2,
    .estimated_cost = 100,
    .estimated_rows = 5,
    .cursor_size = sizeof(struct element_cursor),
    .start = start_indexes,
    .next = advance_indexes,
    .get_column = get_index_property,
    .stop = stop_listing,
};
