/* The SQL function ringlet_alter, and its statements on columns (docs/decisions/0114).
 *
 * A statement runs inside a savepoint of its own. It adds edits to the transaction
 * (vtab/table/edits.h), rewrites the table's row in sqlite_schema, and makes SQLite connect the
 * table again. SQLite rolls all of that back together. */
#include "vtab/functions/alter.h"

#include <stdarg.h>

#include "base/consistency.h"
#include "base/hex.h"
#include "base/json.h"
#include "model/schema/sql_definition.h"
#include "vtab/sqlite/statement.h"
#include "vtab/sqlite/token.h"
#include "vtab/write/write.h"

/* Tables. */

static const char *copy_text(struct vtabi_alter *a, sqlite3_stmt *row, int column)
{
    const char *text = (const char *)sqlite3_column_text(row, column);
    return text ? base_arena_strdup(&a->arena, base_slice_str(text)) : NULL;
}

static bool has_node_option(const char *sql)
{
    struct base_slice rest = base_slice_str(sql && strcasestr(sql, "node") ? sql : "");
    for (struct base_slice token, last = {0}; (token = vtabi_next_token(&rest)).len; last = token)
        if (vtabi_token_is(token, "=") && vtabi_token_is(vtabi_strip_quotes(last), "node"))
            return true;
    return false;
}

/* Adds the matching tables of one database at *end, and advances that. PRAGMA table_list would
 * connect every virtual table. */
static int list_database(struct vtabi_alter *a, const char *schema, const char *name,
                         struct vtabi_table_name ***end)
{
    sqlite3_stmt *row;
    int rc = vtabi_prepare(a->host->db, &row, a->err,
                           "SELECT name, type = 'table' AND rootpage = 0, sql FROM "
                           "\"%w\".sqlite_schema WHERE name = coalesce(%Q, name) COLLATE NOCASE "
                           "AND type IN ('table', 'view')",
                           schema, name);

    while (rc == BASE_OK && sqlite3_step(row) == SQLITE_ROW) {
        const struct vtabi_table_name item = {
            .schema = schema,
            .name = copy_text(a, row, 0),
            .is_virtual = sqlite3_column_int(row, 1),
            .has_usual_link = strcmp(schema, "temp") != 0 &&
                              !has_node_option((const char *)sqlite3_column_text(row, 2))};
        if (!item.name || !(**end = base_arena_alloc(&a->arena, sizeof item))) {
            rc = base_err_no_memory(a->err, NULL);
        } else {
            ***end = item;
            *end = &(**end)->next;
        }
    }
    return vtabi_finalize(a->host->db, row, rc, a->err);
}

int vtabi_alter_list_tables(struct vtabi_alter *a, const char *schema, const char *name,
                            struct vtabi_table_name **out)
{
    sqlite3_stmt *row;
    *out = NULL;
    int rc = vtabi_prepare(a->host->db, &row, a->err,
                           "SELECT name FROM pragma_database_list WHERE name = coalesce(%Q, name) "
                           "COLLATE NOCASE ORDER BY name <> 'temp', seq",
                           schema);

    while (rc == BASE_OK && sqlite3_step(row) == SQLITE_ROW)
        rc = (schema = copy_text(a, row, 0)) ? list_database(a, schema, name, &out)
                                             : base_err_no_memory(a->err, NULL);
    return vtabi_finalize(a->host->db, row, rc, a->err);
}

static void close_table(struct vtabi_alter *a)
{
    sqlite3_finalize(a->pin);
    model_schema_release(a->schema);
    a->pin = NULL;
    a->schema = NULL;
    a->table = NULL;
}

void vtabi_alter_fini(struct vtabi_alter *a)
{
    close_table(a);
    base_arena_fini(&a->arena);
}

int vtabi_alter_open(struct vtabi_alter *a, const struct vtabi_table_name *name)
{
    close_table(a);
    if (!name || !name->is_virtual)
        return BASE_OK;

    BASE_TRY(vtabi_prepare(a->host->db, &a->pin, a->err, "SELECT 1 FROM \"%w\".\"%w\"",
                           name->schema, name->name));
    if (!(a->table = vtabi_table_find(a->host, name->schema, name->name)))
        return BASE_OK;

    /* Binding opens the link. The lookup needs no valid declaration. */
    const int rc = vtabi_table_bind_for_plan(a->table, a->err);
    BASE_TRY(a->table->is_outdated ? BASE_OK : rc);
    BASE_TRY(node_refresh_schema(a->table->link->session, false, a->err));
    BASE_TRY(vtabi_table_look_up(a->table, &a->schema, &a->found, a->err));
    return vtabi_indexes_read(&a->arena, a->found, &a->indexes, a->err);
}

static int reload(struct vtabi_alter *a)
{
    return vtabi_host_reload_tables(a->host)
               ? BASE_OK
               : base_err_set(a->err, BASE_E_INVALID, "cannot reload the schema: %s",
                              sqlite3_errmsg(a->host->db));
}

int vtabi_alter_reopen(struct vtabi_alter *a, const struct vtabi_table_name *name)
{
    BASE_TRY(reload(a));
    BASE_TRY(vtabi_alter_open(a, name));
    return a->table ? vtabi_table_bind(a->table, a->err)
                    : base_err_set(a->err, BASE_E_CONFLICT, "table %s was replaced; try again",
                                   name->name);
}

/* Edits. */

int vtabi_alter_edit(struct vtabi_alter *a, enum node_edit_kind kind, uint32_t id,
                     struct base_slice name, enum vtabi_edit_role role)
{
    const struct node_edit edit = {.kind = kind, .table_id = a->found->id, .id = id, .name = name};
    return vtabi_edits_add(a->table->link, edit, role, a->err);
}

int vtabi_alter_set_entry(struct vtabi_alter *a, const char *key, struct base_buf *value,
                          uint32_t indexed_column)
{
    BASE_TRY(base_err_explain(a->err, base_buf_end(value), "ringlet_alter"));

    const struct node_edit edit = {.kind = NODE_EDIT_SET_ENTRY,
                                   .table_id = a->found->id,
                                   .id = indexed_column,
                                   .name = base_slice_str(key),
                                   .old_value =
                                       model_options_get(&a->found->options.extensions, key),
                                   .value = base_buf_view(value)};
    return vtabi_edits_add(a->table->link, edit,
                           indexed_column ? VTABI_EDIT_INDEX : VTABI_EDIT_PLAIN, a->err);
}

static struct base_buf make_buffer(struct vtabi_alter *a)
{
    struct base_buf buf;
    base_buf_init_in_arena(&buf, &a->arena, VTABI_BUF_MAX);
    return buf;
}

int vtabi_alter_run_cql(struct vtabi_alter *a, const char *format, ...)
{
    struct base_buf result = make_buffer(a);
    va_list arguments;
    va_start(arguments, format);
    char *text = sqlite3_vmprintf(format, arguments);
    va_end(arguments);

    const int rc = text ? node_cql(a->table->link->session, base_slice_str(text), &result, a->err)
                        : base_err_no_memory(a->err, NULL);
    sqlite3_free(text);
    return rc;
}

/* Stores the new definition, and adds the old one to those that a CREATE may state. */
static int store_definition(struct vtabi_alter *a, const struct vtabi_definition *old,
                            const struct vtabi_definition *changed)
{
    struct base_buf text = make_buffer(a), history = make_buffer(a), none = make_buffer(a);
    base_buf_add_slice(&text, changed->stored_text);
    BASE_TRY(vtabi_alter_set_entry(a, MODEL_SQL_DEFINITION_KEY, &text, 0));

    base_buf_add_slice(&history,
                       model_options_get(&a->found->options.extensions, MODEL_SQL_HISTORY_KEY));
    model_sql_put_item(base_slice_str(vtabi_definition_hash(old).text), &history);
    BASE_TRY(vtabi_alter_set_entry(a, MODEL_SQL_HISTORY_KEY, &history, 0));
    return vtabi_alter_set_entry(a, MODEL_SQL_DROPPED_KEY, &none, 0);
}

/* Makes the Arrow type that a frame has recorded for a column follow it to its new name, or removes
 * it if that is empty. A key column is recorded by its position. */
static int move_arrow_type(struct vtabi_alter *a, struct base_slice name,
                           struct base_slice new_name)
{
    struct base_buf json = make_buffer(a), key = make_buffer(a);
    struct base_json_walk walk;
    bool has_more, is_found = false;
    base_json_walk_begin(&walk, model_table_get_arrow_types(a->found));

    while (base_json_walk_next(&walk, &has_more, NULL) == BASE_OK && has_more) {
        base_buf_reset(&key);
        base_buf_record(&json, base_json_unescape(&walk.key, &key));
        if (key.len && key.data[0] == '.' &&
            base_slice_equal(base_slice(key.data + 1, key.len - 1), name)) {
            is_found = true;
            if (!new_name.len)
                continue;
            key.len = 1;
            base_buf_record(&json, base_buf_put_slice(&key, new_name));
        }

        base_buf_add_u8(&json, json.len ? ',' : '{');
        base_buf_record(&json, base_json_put_string(&json, base_buf_view(&key)));
        base_buf_addf(&json, ":%.*s", BASE_SLICE_ARG(walk.value));
    }

    base_buf_add_str(&json, json.len ? "}" : "{}");
    return is_found ? vtabi_alter_set_entry(a, MODEL_SQL_ARROW_TYPES_KEY, &json, 0) : BASE_OK;
}

/* The database file. */

/* A table's row in sqlite_schema. */
struct schema_row {
    sqlite3_int64 rowid;
    const char *sql;
    size_t prefix_len;           /* of `sql`, up to its opening parenthesis */
    struct vtabi_definition own; /* the arguments that follow */
};

static int read_schema_row(struct vtabi_alter *a, struct schema_row *out)
{
    sqlite3_stmt *row;
    BASE_TRY(vtabi_prepare(a->host->db, &row, a->err,
                           "SELECT rowid, sql FROM \"%w\".sqlite_schema WHERE type = 'table' AND "
                           "name = %Q",
                           a->table->schema, a->table->name));
    out->sql = sqlite3_step(row) == SQLITE_ROW ? copy_text(a, row, 1) : NULL;
    out->rowid = sqlite3_column_int64(row, 0);
    BASE_TRY(vtabi_finalize(a->host->db, row, out->sql ? BASE_OK : BASE_E_NOMEM, a->err));
    if (a->table->attached)
        return BASE_OK;

    struct base_slice rest = base_slice_str(out->sql), token;
    while ((token = vtabi_next_token(&rest)).len && !vtabi_token_is(token, "("))
        ;
    out->prefix_len = strlen(out->sql) - rest.len;
    const uint8_t *end = memrchr(rest.data, ')', rest.len);
    rest.len = end ? (size_t)(end - rest.data) : 0;
    return vtabi_definition_parse_columns(&a->arena, rest, &out->own, a->err);
}

/* Replaces the row with that of an object without storage. SQLite has no statement for this. */
static int write_schema_row(struct vtabi_alter *a, const struct schema_row *row, const char *type,
                            const char *name, struct base_slice sql)
{
    sqlite3 *db = a->host->db;
    int is_defensive = 0, is_writable = 0;
    sqlite3_db_config(db, SQLITE_DBCONFIG_DEFENSIVE, -1, &is_defensive);
    sqlite3_db_config(db, SQLITE_DBCONFIG_WRITABLE_SCHEMA, -1, &is_writable);

    sqlite3_db_config(db, SQLITE_DBCONFIG_DEFENSIVE, 0, NULL);
    sqlite3_db_config(db, SQLITE_DBCONFIG_WRITABLE_SCHEMA, 1, NULL);
    const int rc =
        vtabi_exec(db, a->err,
                   "UPDATE \"%w\".sqlite_schema SET type = %Q, name = %Q, tbl_name = %Q, "
                   "sql = '%.*q' WHERE rowid = %lld",
                   a->table->schema, type, name, name, BASE_SLICE_ARG(sql), row->rowid);
    sqlite3_db_config(db, SQLITE_DBCONFIG_WRITABLE_SCHEMA, is_writable, NULL);
    sqlite3_db_config(db, SQLITE_DBCONFIG_DEFENSIVE, is_defensive, NULL);
    return rc;
}

/* Lets SQLite check and rewrite the views and triggers that may use the column, by running the
 * statement on an ordinary table that takes the place of the virtual one. The caller must write
 * the row again. */
static int alter_stand_in(struct vtabi_alter *a, const struct schema_row *row, const char *text)
{
    sqlite3 *db = a->host->db;
    const char *schema = a->table->schema, *name = a->table->name;
    sqlite3_stmt *query;
    BASE_TRY(
        vtabi_prepare(db, &query, a->err,
                      "SELECT group_concat(printf('\"%%w\"', name)) FROM pragma_table_xinfo(%Q, "
                      "%Q) WHERE EXISTS (SELECT 1 FROM (SELECT type, sql FROM "
                      "\"%w\".sqlite_schema UNION ALL SELECT type, sql FROM temp.sqlite_schema) "
                      "WHERE type IN ('view', 'trigger') AND instr(lower(sql), lower(%Q)))",
                      name, schema, schema, name));
    const char *columns = sqlite3_step(query) == SQLITE_ROW ? copy_text(a, query, 0) : NULL;
    BASE_TRY(vtabi_finalize(db, query, BASE_OK, a->err));
    if (!columns)
        return BASE_OK;

    BASE_TRY(write_schema_row(a, row, "view", "ringlet_altered",
                              BASE_SLICE_LIT("CREATE VIEW ringlet_altered AS SELECT 1")));
    BASE_TRY(reload(a));

    /* The stand-in is created under a fixed name, by which an authorizer can recognize it. A legacy
     * RENAME does not resolve the views, whose table is missing at this point. */
    int is_legacy = 0;
    sqlite3_db_config(db, SQLITE_DBCONFIG_LEGACY_ALTER_TABLE, -1, &is_legacy);
    sqlite3_db_config(db, SQLITE_DBCONFIG_LEGACY_ALTER_TABLE, 1, NULL);
    const int rc = vtabi_exec(db, a->err,
                              "CREATE TABLE \"%w\".ringlet_stand_in(%s); "
                              "ALTER TABLE \"%w\".ringlet_stand_in RENAME TO \"%w\"",
                              schema, columns, schema, name);
    sqlite3_db_config(db, SQLITE_DBCONFIG_LEGACY_ALTER_TABLE, is_legacy, NULL);
    BASE_TRY(rc);

    return vtabi_exec(db, a->err, "%s\n; DROP TABLE \"%w\".\"%w\"", text, schema, name);
}

/* Makes the row state the new definition, and declares the table accordingly. */
static int update_file(struct vtabi_alter *a, const struct vtabi_table_name *name,
                       const struct schema_row *row, const struct vtabi_definition *definition)
{
    struct base_buf arguments = make_buffer(a), sql = make_buffer(a);
    vtabi_definition_put_arguments(definition, &row->own, &arguments);
    base_buf_record(&sql, base_buf_end(&arguments));
    if (a->table->attached)
        base_buf_add_str(&sql, row->sql);
    else
        base_buf_addf(&sql, "%.*s%.*s)", (int)row->prefix_len, row->sql,
                      BASE_SLICE_ARG(base_buf_view(&arguments)));
    BASE_TRY(base_err_explain(a->err, base_buf_end(&sql), "ringlet_alter"));

    BASE_TRY(write_schema_row(a, row, "table", a->table->name, base_buf_view(&sql)));
    BASE_TRY(vtabi_alter_reopen(a, name));
    BASE_TRY(vtabi_shadow_drop(a->table, a->err));
    return vtabi_shadow_create(a->table, a->err);
}

/* Columns. */

/* Returns INVALID unless `column`, which may be NULL, can have this name. */
static int check_new_name(const struct vtabi_alter *a, const struct model_column *column,
                          struct base_slice name)
{
    const struct model_column *twin = vtabi_find_sql_column(a->found, name);
    return twin && twin != column
               ? base_err_set(a->err, BASE_E_INVALID, "duplicate column name: %.*s",
                              BASE_SLICE_ARG(name))
               : BASE_OK;
}

int vtabi_alter_create_column(struct vtabi_alter *a, struct vtabi_definition added, uint32_t *id)
{
    char text[sizeof MODEL_SQL_PENDING_PREFIX + 12] = MODEL_SQL_PENDING_PREFIX;
    base_hex_print(base_slice(vtabi_make_random_uuid().bytes, 6), text + strlen(text));
    const struct base_slice pending = base_slice_str(text), name = added.declared->name;
    struct base_slice cql;
    BASE_TRY(vtabi_definition_rename(&a->arena, &added, name, pending, a->err));
    added.keyspace = a->found->keyspace;
    added.table = a->found->name;
    BASE_TRY(vtabi_definition_resolve_types(&a->arena, &added, a->schema, &cql, a->err));

    BASE_TRY(vtabi_alter_run_cql(a, "ALTER TABLE \"%.*w\".\"%.*w\" ADD %.*s",
                                 BASE_SLICE_ARG(a->found->keyspace), BASE_SLICE_ARG(a->found->name),
                                 BASE_SLICE_ARG(cql)));
    struct model_schema *schema = node_schema(a->table->link->node);
    const struct model_table *table = model_schema_table_by_id(schema, a->found->id);
    const struct model_column *column = table ? model_table_column(table, pending) : NULL;
    *id = column ? column->id : 0;
    model_schema_release(schema);
    if (!*id)
        return base_err_set(a->err, BASE_E_CONFLICT, "another connection has altered %s; try again",
                            a->table->name);

    BASE_TRY(vtabi_alter_edit(a, NODE_EDIT_RENAME_COLUMN, *id, name, VTABI_EDIT_NEW_COLUMN));
    return added.declared->metric
               ? vtabi_create_vector_index(a->table, a->found, added.declared, a->err)
               : BASE_OK;
}

/* Sets *fill_id to the id of the new column if the existing rows must be filled or checked. */
static int add_column(struct vtabi_alter *a, struct vtabi_definition *definition, uint32_t *fill_id)
{
    struct vtabi_definition added;
    uint32_t id;
    BASE_TRY(check_new_name(a, NULL, a->statement.column));
    if (!a->statement.has_type)
        return base_err_set(a->err, BASE_E_INVALID,
                            "column %.*s requires a type, such as TEXT, INTEGER, REAL or BLOB",
                            BASE_SLICE_ARG(a->statement.column));

    BASE_TRY(vtabi_definition_parse_columns(&a->arena, a->statement.text, &added, a->err));
    const char *problem = added.elements->next           ? "near \",\": syntax error"
                          : added.declared->key_position ? "Cannot add a PRIMARY KEY column"
                          : added.generator_error        ? added.generator_error
                                                         : added.ignored_text_error;
    if (added.removed_constraint)
        return base_err_set(a->err, BASE_E_INVALID, VTABI_CONSTRAINT_REFUSAL,
                            added.removed_constraint);
    if (problem)
        return base_err_set(a->err, BASE_E_INVALID, "%s", problem);
    BASE_TRY(vtabi_check_visible(added.declared, a->err));
    BASE_TRY(vtabi_definition_add(&a->arena, definition, a->statement.text, a->err));

    /* A row that another connection is about to insert would lack the value. */
    const bool needs_value =
        added.declared->is_not_null || added.declared->default_value.kind != VTABI_DEFAULT_NONE;
    if (needs_value)
        BASE_TRY(vtabi_edits_raise_fence(a->table, a->err));
    BASE_TRY(vtabi_alter_create_column(a, added, &id));
    *fill_id = needs_value ? id : 0;
    return BASE_OK;
}

int vtabi_alter_hide_column(struct vtabi_alter *a, const struct model_column *column)
{
    struct base_buf orphan = make_buffer(a);
    model_sql_put_orphan_name(column->id, column->name, &orphan);
    BASE_TRY(base_err_explain(a->err, base_buf_end(&orphan), "ringlet_alter"));
    return vtabi_alter_edit(a, NODE_EDIT_HIDE_COLUMN, column->id, base_buf_view(&orphan),
                            VTABI_EDIT_PLAIN);
}

static int drop_column(struct vtabi_alter *a, struct vtabi_definition *definition,
                       const struct model_column *column)
{
    const struct base_slice name = a->statement.column,
                            index = vtabi_alter_find_dependent_index(a, column);
    if (model_column_is_key(column) || (index.data && !index.len))
        return base_err_set(a->err, BASE_E_INVALID, "cannot drop %s column: \"%.*s\"",
                            model_column_is_key(column) ? "PRIMARY KEY" : "UNIQUE",
                            BASE_SLICE_ARG(name));
    if (index.len || vtabi_definition_uses_column(definition, name))
        return base_err_set(a->err, BASE_E_INVALID,
                            "error in %s %.*s after drop column: no such column: %.*s",
                            index.len ? "index" : "table",
                            BASE_SLICE_ARG(index.len ? index : base_slice_str(a->table->name)),
                            BASE_SLICE_ARG(name));
    if (!node_can_drop_column(a->found, column))
        return base_err_set(
            a->err, BASE_E_INVALID,
            "cannot drop column %.*s, because it is a user type that is not frozen, "
            "or its table has materialized views or COMPACT STORAGE; rebuild the "
            "table",
            BASE_SLICE_ARG(name));

    BASE_TRY(vtabi_definition_rename(&a->arena, definition, name, BASE_SLICE_LIT(""), a->err));
    BASE_TRY(move_arrow_type(a, column->name, BASE_SLICE_LIT("")));
    return vtabi_alter_hide_column(a, column);
}

static int rename_column(struct vtabi_alter *a, struct vtabi_definition *definition,
                         const struct model_column *column)
{
    const struct base_slice name = a->statement.column;
    const ptrdiff_t position =
        vtabi_definition_find_column(definition, column->name,
                                     vtabi_get_key_position(a->found, column)) -
        definition->declared;
    const int rc = check_new_name(a, column, a->statement.new_name);
    if (rc != BASE_OK)
        return base_err_wrap(a->err, rc, "error in table %s after rename", a->table->name);
    BASE_TRY(vtabi_definition_rename(&a->arena, definition, name, a->statement.text, a->err));
    BASE_TRY(vtabi_check_visible(&definition->declared[position], a->err));

    struct base_buf list = make_buffer(a);
    for (struct vtabi_index *index = a->indexes; index; index = index->next) {
        struct base_buf body = make_buffer(a);
        vtabi_index_put_renamed(index, name, a->statement.text, &body);
        base_buf_record(&list, base_buf_end(&body));
        index->body = base_buf_view(&body);
        vtabi_index_put(index, &list);
    }
    BASE_TRY(vtabi_alter_set_entry(a, MODEL_SQL_INDEXES_KEY, &list, 0));

    const struct base_slice cql_name = definition->declared[position].name;
    BASE_TRY(move_arrow_type(a, column->name, cql_name));
    return vtabi_alter_edit(a, NODE_EDIT_RENAME_COLUMN, column->id, cql_name, VTABI_EDIT_PLAIN);
}

/* Executes ADD, DROP or RENAME COLUMN, whose text is `text`. */
static int alter_columns(struct vtabi_alter *a, const struct vtabi_table_name *name,
                         const char *text)
{
    const struct vtabi_statement *s = &a->statement;
    struct schema_row row = {0};
    struct vtabi_definition old, definition;
    BASE_TRY(read_schema_row(a, &row));
    BASE_TRY(vtabi_definition_parse_stored(&a->arena, a->found, &old, a->err));
    if (!old.column_count && !a->table->attached)
        BASE_TRY(vtabi_definition_parse_columns(&a->arena, row.own.stored_text, &old, a->err));
    definition = old;
    BASE_TRY(vtabi_definition_complete(&a->arena, a->schema, a->found, &definition, a->err));

    const struct model_column *column = vtabi_find_sql_column(a->found, s->column);
    uint32_t fill_id = 0;
    if (s->kind == VTABI_ADD_COLUMN) {
        BASE_TRY(add_column(a, &definition, &fill_id));
    } else if (!column) {
        return base_err_set(a->err, BASE_E_INVALID, "no such column: \"%.*s\"",
                            BASE_SLICE_ARG(s->column));
    } else {
        BASE_TRY(s->kind == VTABI_DROP_COLUMN ? drop_column(a, &definition, column)
                                              : rename_column(a, &definition, column));
        BASE_TRY(alter_stand_in(a, &row, text));
    }

    BASE_TRY(store_definition(a, &old, &definition));
    BASE_TRY(update_file(a, name, &row, &definition));
    return fill_id ? vtabi_backfill(a->table, fill_id, a->err) : BASE_OK;
}

/* Statements. */

/* Returns INVALID if the open table cannot be altered, or READONLY. */
static int check_alterable(const struct vtabi_alter *a)
{
    const struct vtabi_link *link = a->table->link;
    const char *reason = a->found->view ? "it is a materialized view"
                         : node_is_foreign(link->node)
                             ? "cassandra:// cannot change its stored definition; connect with "
                               "http://, or use ringlet_cql"
                             : NULL;
    return reason ? base_err_set(a->err, BASE_E_INVALID, "cannot alter table %s: %s",
                                 a->table->name, reason)
                  : node_prepare_write(link->session, a->err);
}

/* Executes the statement on a Ringlet table, inside the savepoint. */
static int alter_table(struct vtabi_alter *a, const struct vtabi_table_name *name, const char *text)
{
    sqlite3 *db = a->host->db;
    struct vtabi_link *link = a->table->link;

    /* A change of the schema locks the file, and makes its other connections declare their tables
     * again after the commit. The second savepoint tells the link how deep the statement is. */
    BASE_TRY(vtabi_exec(db, a->err,
                        "CREATE VIEW \"%w\".ringlet_notify AS SELECT 1; "
                        "DROP VIEW \"%w\".ringlet_notify",
                        name->schema, name->schema));
    BASE_TRY(vtabi_txn_enlist(link, a->err));
    BASE_TRY(check_alterable(a));
    BASE_TRY(vtabi_exec(db, a->err, "SAVEPOINT ringlet_edit"));
    BASE_TRY(node_refresh_schema(link->session, true, a->err));
    BASE_TRY(vtabi_alter_reopen(a, name));

    if (a->statement.kind == VTABI_REINDEX)
        return BASE_OK;
    if (a->statement.kind < VTABI_RENAME_TABLE)
        return alter_columns(a, name, text);
    BASE_TRY(a->statement.kind == VTABI_CREATE_INDEX ? vtabi_alter_create_index(a)
                                                     : vtabi_alter_drop_index(a));
    return vtabi_alter_reopen(a, name);
}

static int alter_in_savepoint(struct vtabi_alter *a, const struct vtabi_table_name *name,
                              const char *text)
{
    sqlite3 *db = a->host->db;
    const bool commits = sqlite3_get_autocommit(db);
    if (!vtabi_is_select_without_table(db))
        return base_err_set(
            a->err, BASE_E_INVALID,
            "cannot alter table %s while a statement uses a table; finish the other "
            "statements, and call ringlet_alter in a SELECT without FROM",
            name->name);
    BASE_TRY(vtabi_exec(db, a->err, "SAVEPOINT ringlet_alter"));

    int rc = alter_table(a, name, text);
    if (rc == BASE_OK)
        rc = vtabi_exec(db, a->err, "RELEASE ringlet_alter");
    if (rc != BASE_OK)
        (void)!vtabi_exec(db, NULL, "%s",
                          commits ? "ROLLBACK"
                                  : "ROLLBACK TO ringlet_alter; RELEASE ringlet_alter");
    return rc;
}

/* Returns EXISTS if the name of the new index is taken in the database `schema`. Sets *is_done
 * instead if the statement allows that. */
static int check_index_name(struct vtabi_alter *a, const char *schema, bool *is_done)
{
    const char *name = (const char *)a->statement.index.name.data;
    const struct vtabi_table_name *holder;
    sqlite3_stmt *row;
    BASE_TRY(
        vtabi_prepare(a->host->db, &row, a->err,
                      "SELECT type = 'index' FROM \"%w\".sqlite_schema WHERE type <> 'trigger' "
                      "AND name = %Q COLLATE NOCASE",
                      schema, name));
    const bool exists = sqlite3_step(row) == SQLITE_ROW,
               is_table = exists && !sqlite3_column_int(row, 0);
    BASE_TRY(vtabi_finalize(a->host->db, row, BASE_OK, a->err));
    if (is_table)
        return base_err_set(a->err, BASE_E_EXISTS, "there is already a table named %s", name);

    BASE_TRY(vtabi_alter_find_index(a, schema, &holder));
    *is_done = exists || holder;
    return *is_done && !a->statement.is_conditional
               ? base_err_set(a->err, BASE_E_EXISTS, "index %s already exists", name)
               : BASE_OK;
}

/* Takes the write locks of the files that the statement may change, before it reads them. SQLite
 * does not call the busy handler for a transaction that has read. A local main database is always
 * among them because of vtabi_txn_enlist(). Errors other than BUSY are left to the statement. */
static int lock_files(struct vtabi_alter *a)
{
    sqlite3 *db = a->host->db;
    const struct vtabi_statement *s = &a->statement;
    const char *schema;

    for (int i = 0; (schema = vtabi_get_schema_name(db, i)) != NULL; i++) {
        const char *file = sqlite3_db_filename(db, schema);
        if (!file || !file[0] || sqlite3_txn_state(db, schema) != SQLITE_TXN_NONE)
            continue;

        const bool may_change =
            (i == 0 && !a->host->partitioned) ||
            (s->schema ? sqlite3_stricmp(schema, s->schema) == 0
                       : !s->table || !sqlite3_table_column_metadata(db, schema, s->table, NULL,
                                                                     NULL, NULL, NULL, NULL, NULL));

        /* This pragma begins a write without changing rows or the schema. */
        if (may_change &&
            vtabi_exec(db, NULL, "PRAGMA \"%w\".incremental_vacuum(1)", schema) == BASE_E_BUSY)
            return vtabi_convert_error(db, a->err);
    }
    return BASE_OK;
}

static int run_statement(struct vtabi_alter *a, const char *text)
{
    const struct vtabi_statement *s = &a->statement;
    const struct vtabi_table_name *name = NULL;
    struct vtabi_table_name *tables;
    bool is_done = false;
    BASE_TRY(vtabi_statement_parse(&a->arena, base_slice_str(text), &a->statement, a->err));
    if (!sqlite3_get_autocommit(a->host->db))
        BASE_TRY(lock_files(a));

    if (s->kind == VTABI_DROP_INDEX) {
        BASE_TRY(vtabi_alter_find_index(a, s->schema, &name));
    } else if (s->kind != VTABI_RENAME_TABLE) {
        BASE_TRY(vtabi_alter_list_tables(a, s->schema, s->table, &tables));
        name = tables;
    }
    if (name && s->kind == VTABI_CREATE_INDEX)
        BASE_TRY(check_index_name(a, name->schema, &is_done));
    if (is_done)
        return BASE_OK;

    BASE_TRY(vtabi_alter_open(a, name));
    if (a->table && s->kind == VTABI_REINDEX && !sqlite3_get_autocommit(a->host->db))
        return base_err_set(a->err, BASE_E_INVALID,
                            "REINDEX cannot run in a transaction; COMMIT first");
    if (a->table)
        return alter_in_savepoint(a, name, text);

    /* SQLite does the rest itself, or reports that the table or the index does not exist. */
    const int rc = vtabi_exec(a->host->db, a->err, "%s", text);
    return rc != BASE_OK && sqlite3_extended_errcode(a->host->db) == SQLITE_CONSTRAINT_UNIQUE
               ? BASE_E_CONDITION
               : rc;
}

int vtabi_run_alter(struct vtabi_host *host, const char *text, struct base_err *err)
{
    struct vtabi_alter a = {.host = host, .err = err};
    base_arena_init(&a.arena);
    const int rc = run_statement(&a, text);
    vtabi_alter_fini(&a);
    return rc;
}
