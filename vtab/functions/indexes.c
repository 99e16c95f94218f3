/* ringlet_alter's CREATE INDEX and DROP INDEX, and the table-valued function ringlet_indexes.
 *
 * A table stores its SQL indexes as they were declared. Each is served by a CQL index of its first column, which all
 * SQL indexes that start with that column share. It is created unless the column has one or cannot
 * have one, and is dropped with the last of them (vtab/table/edits.c). */
#include "vtab/functions/alter.h"

#include <stdio.h>

#include "base/json.h"
#include "model/schema/sql_definition.h"
#include "node/query/owned_tables.h"
#include "vtab/write/write.h"

/* Finding indexes. */

static const struct vtabi_index *find_sql_index(const struct vtabi_alter *a)
{
    const struct vtabi_index *index = a->indexes;
    while (index && !base_slice_equal_nocase(index->name, a->statement.index.name))
        index = index->next;
    return index;
}

static const struct model_index *find_cql_index(const struct vtabi_alter *a)
{
    for (size_t i = 0; i < a->found->index_count; i++)
        if (base_slice_equal_nocase(a->found->indexes[i].name, a->statement.index.name))
            return &a->found->indexes[i];
    return NULL;
}

/* Returns a table of the open table's store or cluster that may have the statement's index, or NULL
 * if none has. */
static const struct model_table *find_possible_holder(const struct vtabi_alter *a)
{
    const struct base_slice name = a->statement.index.name;
    for (size_t t = 0; t < a->schema->table_count; t++) {
        const struct model_table *table = a->schema->tables_by_id[t];
        bool is_found = vtabi_indexes_may_list(
            model_options_get(&table->options.extensions, MODEL_SQL_INDEXES_KEY), name);
        for (size_t i = 0; i < table->index_count; i++)
            is_found |= base_slice_equal_nocase(table->indexes[i].name, name);
        if (is_found)
            return table;
    }
    return vtabi_edits_list_index(a->table->link, name) ? a->found : NULL;
}

/* Moves the table that is named after `holder`, if any, to the front of the list at *at. */
static void move_to_front(struct vtabi_table_name **at, const struct model_table *holder)
{
    struct vtabi_table_name **from = at, *moved;
    while (*from && (strcmp((*from)->schema, (*at)->schema) != 0 ||
                     !node_may_be_named_after(holder->name, (*from)->name)))
        from = &(*from)->next;
    if (!(moved = *from))
        return;

    *from = moved->next;
    moved->next = *at;
    *at = moved;
}

/* Connecting every table would be slow, so the first of each database is used to search the schema
 * of its store or cluster. */
int vtabi_alter_find_index(struct vtabi_alter *a, const char *schema,
                           const struct vtabi_table_name **out)
{
    struct vtabi_table_name *name;
    const char *searched = NULL;
    bool may_exist = true;
    BASE_TRY(vtabi_alter_list_tables(a, schema, NULL, &name));

    for (; (*out = name) != NULL; name = name->next) {
        if (!may_exist && name->schema == searched && name->has_usual_link)
            continue;

        /* A table that does not exist or may not be used has no index, but one that cannot be
         * reached may have. */
        const int rc = vtabi_alter_open(a, name);
        if (rc == BASE_OK && a->table && (find_sql_index(a) || find_cql_index(a)))
            return BASE_OK;
        if (rc != BASE_E_NOTFOUND && rc != BASE_E_UNAUTHORIZED && rc != BASE_E_INVALID &&
            rc != BASE_E_STALE)
            BASE_TRY(rc);

        if (rc == BASE_OK && a->table && name->has_usual_link && name->schema != searched) {
            const struct model_table *holder = find_possible_holder(a);
            searched = name->schema;
            if ((may_exist = holder != NULL))
                move_to_front(&name->next, holder);
        }
    }
    return BASE_OK;
}

struct base_slice vtabi_alter_find_dependent_index(const struct vtabi_alter *a,
                                                   const struct model_column *column)
{
    const struct model_table *table = a->found;
    for (const struct vtabi_index *index = a->indexes; index; index = index->next)
        if (vtabi_index_uses_column(index, column->name))
            return index->name;

    /* An index that distance_metric= has declared is a part of its column. */
    for (const struct model_index *i = table->indexes; i < table->indexes + table->index_count; i++)
        if (i->column == column->id && !model_sql_is_own_index(i) &&
            !vtabi_get_declaration(a->table, column)->metric)
            return i->name;
    return (struct base_slice){0};
}

/* Statements. */

/* Stores the list of indexes without `removed` and with `added`. One of them is NULL. */
static int store_indexes(struct vtabi_alter *a, const struct vtabi_index *removed,
                         const struct vtabi_index *added)
{
    struct base_buf list;
    base_buf_init_in_arena(&list, &a->arena, VTABI_BUF_MAX);
    for (const struct vtabi_index *index = a->indexes; index; index = index->next)
        if (index != removed)
            vtabi_index_put(index, &list);
    if (added)
        vtabi_index_put(added, &list);

    const struct model_column *first =
        vtabi_find_sql_column(a->found, (added ? added : removed)->columns[0]);
    return vtabi_alter_set_entry(a, MODEL_SQL_INDEXES_KEY, &list, first ? first->id : 0);
}

/* Gives a column a CQL index at once, unless it has one or cannot have one. */
static int create_cql_index(struct vtabi_alter *a, const struct model_column *column)
{
    const struct model_table *table = a->found;
    bool is_needed = model_index_is_valid_target(table, column, MODEL_INDEX_VALUE) &&
                     !model_table_has_counters(table) && column->type->kind != MODEL_TYPE_VECTOR;
    for (size_t i = 0; i < table->index_count; i++)
        is_needed &= table->indexes[i].column != column->id || table->indexes[i].analysis;
    if (!is_needed)
        return BASE_OK;

    char stem[MODEL_SHORT_NAME_LEN_MAX];
    snprintf(stem, sizeof stem, MODEL_SQL_INDEX_PREFIX "%.32s", a->statement.index.name.data);
    const struct node_cql_name name = node_make_provisional_name(stem, vtabi_make_random_uuid());

    /* CQL knows the column by the name that it had before the transaction's edits. */
    struct model_schema *schema = node_schema(a->table->link->node);
    const struct model_table *stored = model_schema_table_by_id(schema, table->id);
    const struct model_column *target =
        stored ? model_table_column_by_id(stored, column->id) : NULL;
    const int rc =
        vtabi_alter_run_cql(a, "CREATE INDEX %s ON \"%.*w\".\"%.*w\" (\"%.*w\")", name.text,
                            BASE_SLICE_ARG(table->keyspace), BASE_SLICE_ARG(table->name),
                            BASE_SLICE_ARG((target ? target : column)->name));
    model_schema_release(schema);
    return rc;
}

int vtabi_alter_create_index(struct vtabi_alter *a)
{
    const struct vtabi_index *index = &a->statement.index;
    uint32_t *ids = base_arena_zalloc(&a->arena, index->column_count * sizeof *ids);
    if (!ids)
        return base_err_no_memory(a->err, NULL);
    if (index->is_unique)
        return base_err_set(a->err, BASE_E_INVALID, VTABI_CONSTRAINT_REFUSAL, "a UNIQUE index");
    if (find_sql_index(a))
        return a->statement.is_conditional
                   ? BASE_OK
                   : base_err_set(a->err, BASE_E_EXISTS, "index %.*s already exists",
                                  BASE_SLICE_ARG(index->name));

    for (size_t i = 0; i < index->column_count; i++) {
        const struct model_column *column = vtabi_find_sql_column(a->found, index->columns[i]);
        if (!column && index->columns[i].len)
            return base_err_set(a->err, BASE_E_INVALID, "no such column: %.*s",
                                BASE_SLICE_ARG(index->columns[i]));
        ids[i] = column ? column->id : 0;
    }

    /* SQLite checks the expressions and the condition, which only a UNIQUE index evaluates. */
    sqlite3_stmt *query;
    BASE_TRY(vtabi_prepare(a->host->db, &query, a->err,
                           "SELECT 1 FROM \"%w\".\"%w\" %.*s ORDER BY %.*s", a->table->schema,
                           a->table->name, BASE_SLICE_ARG(index->condition),
                           BASE_SLICE_ARG(index->terms)));
    sqlite3_finalize(query);

    BASE_TRY(store_indexes(a, NULL, index));
    return ids[0] ? create_cql_index(a, model_table_column_by_id(a->found, ids[0])) : BASE_OK;
}

int vtabi_alter_drop_index(struct vtabi_alter *a)
{
    const struct base_slice name = a->statement.index.name;
    const struct vtabi_index *index = find_sql_index(a);
    const struct model_index *cql = find_cql_index(a);
    if (!index && cql)
        return vtabi_alter_edit(a, NODE_EDIT_DROP_INDEX, cql->id, name, VTABI_EDIT_PLAIN);
    if (!index)
        return a->statement.is_conditional
                   ? BASE_OK
                   : base_err_set(a->err, BASE_E_INVALID, "no such index: %.*s",
                                  BASE_SLICE_ARG(name));

    return store_indexes(a, index, NULL);
}

/* ringlet_indexes. */

enum { COLUMN_NAME, COLUMN_UNIQUE, COLUMN_ORIGIN, COLUMN_COLUMNS, COLUMN_SQL, RESULT_COUNT };

struct index_cursor {
    struct vtabi_function_cursor base; /* must be first */
    struct vtabi_alter alter;
    const struct vtabi_index *index; /* the current row */
};

/* Adds an index that no CREATE INDEX of SQL has declared at *end, and advances that. */
static int append_index(struct vtabi_alter *a, struct vtabi_index ***end, struct vtabi_index index,
                        const struct model_column *const *columns)
{
    index.columns = base_arena_alloc(&a->arena, index.column_count * sizeof *index.columns);
    if (!index.columns || !(**end = base_arena_alloc(&a->arena, sizeof index)))
        return base_err_no_memory(a->err, NULL);

    for (size_t i = 0; i < index.column_count; i++)
        index.columns[i] = columns[i]->name;
    ***end = index;
    *end = &(**end)->next;
    return BASE_OK;
}

/* Adds the UNIQUE constraints of the definition and the indexes of CQL to a->indexes. */
static int append_other_indexes(struct vtabi_alter *a)
{
    const struct model_table *table = a->found;
    struct vtabi_index **end = &a->indexes;
    while (*end)
        end = &(*end)->next;

    for (const struct model_index *i = table->indexes; i < table->indexes + table->index_count;
         i++) {
        const struct model_column *column = model_table_column_by_id(table, i->column);
        if (!model_sql_is_own_index(i) && !model_sql_is_hidden_column(column))
            BASE_TRY(append_index(a, &end, (struct vtabi_index){.name = i->name, .column_count = 1},
                                  &column));
    }
    return BASE_OK;
}

int vtabi_alter_open_argument(struct vtabi_alter *a, const struct vtabi_function_cursor *cursor,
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
    struct index_cursor *c = cursor;
    BASE_TRY(vtabi_alter_open_argument(&c->alter, &c->base, argc, argv, err));
    return c->alter.table ? append_other_indexes(&c->alter) : BASE_OK;
}

static int advance_listing(void *cursor, struct base_err *err)
{
    struct index_cursor *c = cursor;
    (void)err;
    c->index = c->index ? c->index->next : c->alter.indexes;
    c->base.has_row = c->index != NULL;
    return BASE_OK;
}

static void stop_listing(void *cursor)
{
    struct index_cursor *c = cursor;
    if (c->alter.host)
        vtabi_alter_fini(&c->alter);
}

/* Adds the columns as a JSON array, spelled as the table declares them. An expression is null. */
static void put_columns(const struct index_cursor *c, struct base_buf *out)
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
                         out, is_declared ? vtabi_get_sql_name(&table->declared[column]) : name));
        else
            base_buf_add_str(out, "null");
    }
    base_buf_add_u8(out, ']');
}

static int get_listing_column(void *cursor, sqlite3_context *context, int column)
{
    struct index_cursor *c = cursor;
    const struct vtabi_index *index = c->index;
    struct base_buf *out = &c->base.scratch;
    base_buf_reset(out);

    if (column == COLUMN_NAME) {
        base_buf_add_slice(out, index->name);
    } else if (column == COLUMN_UNIQUE) {
        sqlite3_result_int(context, index->is_unique);
    } else if (column == COLUMN_ORIGIN) {
        base_buf_add_str(out, index->body.len ? "c" : index->is_unique ? "u" : "cql");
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
 * INDEX, `u` for a UNIQUE of the definition, which has no name, and `cql` for an index of CQL. */
const struct vtabi_table_function vtabi_indexes_function = {
    .name = "ringlet_indexes",
    .allows_restricted = true,
    .columns = "name TEXT, \"unique\" INTEGER, origin TEXT, columns TEXT, sql TEXT, "
               "\"table\" HIDDEN, schema HIDDEN",
    .result_count = RESULT_COUNT,
    .argument_count = 2,
    .estimated_cost = 100,
    .estimated_rows = 5,
    .cursor_size = sizeof(struct index_cursor),
    .start = start_listing,
    .next = advance_listing,
    .get_column = get_listing_column,
    .stop = stop_listing,
};
