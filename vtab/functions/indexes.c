/* ringlet_alter's CREATE INDEX and DROP INDEX, and the table-valued function ringlet_indexes.
 *
 * A table stores its SQL indexes as they were declared. Each is served by a CQL index, which all SQL
 * indexes of that column share, and which is dropped with the last of them. An index of release
 * 0.5.0 may have further terms and a condition, which have no effect. */
#include "vtab/functions/alter.h"

#include <stdio.h>

#include "base/json.h"
#include "model/schema/sql_definition.h"
#include "node/query/owned_tables.h"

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
    return NULL;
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

/* Stores the list of indexes without `removed` and with `added`. Either may be NULL. */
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
    return vtabi_alter_set_entry(a, MODEL_SQL_INDEXES_KEY, &list);
}

/* Returns INVALID unless a CQL index of `column` does all that the statement asks for. */
static int check_index(const struct vtabi_alter *a, const struct model_column *column)
{
    const struct vtabi_index *index = &a->statement.index;
    const char *reason;

    if (!index->is_plain)
        reason = "an index of a partitioned table has one column, and no expression, COLLATE, DESC "
                 "or WHERE; index a single column";
    else if (!column)
        return base_err_set(a->err, BASE_E_INVALID, "no such column: %.*s",
                            BASE_SLICE_ARG(index->columns[0]));
    else if (column->type->kind == MODEL_TYPE_VECTOR || model_type_is_multicell(column->type))
        reason =
            "a vector or a collection needs an index of its own kind; create it with ringlet_cql";
    else if (model_table_has_counters(a->found) ||
             !model_index_is_valid_target(a->found, column, MODEL_INDEX_VALUE))
        reason = "the whole partition key, a duration and a counter table cannot be indexed; omit "
                 "the index";
    else
        return BASE_OK;

    return base_err_set(a->err, BASE_E_INVALID,
                        "cannot create index %.*s: %s, or use an ordinary table",
                        BASE_SLICE_ARG(index->name), reason);
}

int vtabi_alter_create_index(struct vtabi_alter *a)
{
    const struct model_table *table = a->found;
    const struct vtabi_index *index = &a->statement.index;
    const struct model_column *column = vtabi_find_sql_column(table, index->columns[0]);
    if (find_sql_index(a) && a->statement.is_conditional)
        return BASE_OK;
    if (find_sql_index(a))
        return base_err_set(a->err, BASE_E_EXISTS, "index %.*s already exists",
                            BASE_SLICE_ARG(index->name));
    BASE_TRY(check_index(a, column));
    BASE_TRY(store_indexes(a, NULL, index));

    for (size_t i = 0; i < table->index_count; i++)
        if (table->indexes[i].column == column->id && !table->indexes[i].analysis)
            return BASE_OK;

    char stem[MODEL_SHORT_NAME_LEN_MAX];
    snprintf(stem, sizeof stem, MODEL_SQL_INDEX_PREFIX "%.32s", index->name.data);
    const struct node_cql_name name = node_make_provisional_name(stem, vtabi_make_random_uuid());
    char *text = sqlite3_mprintf("CREATE INDEX %s ON \"%.*w\".\"%.*w\" (\"%.*w\")", name.text,
                                 BASE_SLICE_ARG(table->keyspace), BASE_SLICE_ARG(table->name),
                                 BASE_SLICE_ARG(column->name));
    return vtabi_alter_take_text(a, text, &a->change.create_index);
}

/* Returns the CQL index that exists only to serve `index`, or NULL. */
static const struct model_index *find_unshared_index(const struct vtabi_alter *a,
                                                     const struct vtabi_index *index)
{
    const struct model_table *table = a->found;
    const struct model_column *column = vtabi_find_sql_column(table, index->columns[0]);
    for (const struct vtabi_index *other = a->indexes; other; other = other->next)
        if (other != index && vtabi_find_sql_column(table, other->columns[0]) == column)
            return NULL;

    for (size_t i = 0; column && i < table->index_count; i++)
        if (table->indexes[i].column == column->id && model_sql_is_own_index(&table->indexes[i]))
            return &table->indexes[i];
    return NULL;
}

int vtabi_alter_drop_index(struct vtabi_alter *a)
{
    const struct vtabi_index *index = find_sql_index(a);
    const struct model_index *cql = index ? find_unshared_index(a, index) : find_cql_index(a);
    if (!index && !cql && !a->statement.is_conditional)
        return base_err_set(a->err, BASE_E_INVALID, "no such index: %.*s",
                            BASE_SLICE_ARG(a->statement.index.name));

    a->change.dropped_index_id = cql ? cql->id : 0;
    return store_indexes(a, index, NULL);
}

/* ringlet_indexes. */

enum { COLUMN_NAME, COLUMN_UNIQUE, COLUMN_ORIGIN, COLUMN_COLUMNS, COLUMN_SQL, RESULT_COUNT };

struct index_cursor {
    struct vtabi_function_cursor base; /* must be first */
    struct vtabi_alter alter;
    const struct vtabi_index *index; /* the current row */
};

/* Adds the indexes that CQL has created to a->indexes. */
static int append_cql_indexes(struct vtabi_alter *a)
{
    struct vtabi_index **end = &a->indexes;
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
            (struct vtabi_index){.name = index->name, .columns = &column->name, .column_count = 1};
        end = &(*end)->next;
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
    if (!c->alter.table)
        return BASE_OK;
    return append_cql_indexes(&c->alter);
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
