/* The SQL function ringlet_alter, and its statements on columns (docs/design/schema.md).
 *
 * A statement on a partitioned table has three steps:
 *  1. It derives the schema change, and rewrites sqlite_schema in a transaction of its own.
 *  2. It makes that one change in the store or the cluster. This is the commit point.
 *  3. It reloads the schema, and commits the database file.
 * An altered table obeys its stored definition, so it is complete even if step 3 is lost.
 *
 * Inside a transaction, step 2 only makes a draft (steps.h), and the caller's COMMIT commits
 * both. */
#include "vtab/schema/alter.h"

#include "base/c_locale.h"
#include "base/json.h"
#include "model/schema/legacy.h"
#include "model/schema/outbox.h"
#include "model/schema/sql_definition.h"
#include "model/sql/text/token.h"
#include "node/query/keyspace.h"
#include "node/session/ddl.h"
#include "vtab/connection/txn.h"
#include "vtab/schema/inline_indexes.h"
#include "vtab/schema/mirror.h"
#include "vtab/schema/partitioned.h"
#include "vtab/schema/steps.h"
#include "vtab/sqlite/statement.h"

/* This change of the schema locks a file, and makes its other connections declare their tables
 * again after the commit. It takes the name of the database twice. */
#define NOTIFY "CREATE VIEW \"%w\".ringlet_notify AS SELECT 1; DROP VIEW \"%w\".ringlet_notify"

/* Tables. */

static const char *copy_text(struct vtabi_alter *a, sqlite3_stmt *row, int column)
{
    const char *text = (const char *)sqlite3_column_text(row, column);
    return text ? base_arena_strdup(&a->arena, base_slice_str(text)) : NULL;
}

static bool has_node_option(const char *sql)
{
    struct base_slice rest = base_slice_str(sql && base_strcasestr(sql, "node") ? sql : "");
    for (struct base_slice token, last = {0}; (token = sql_next_token(&rest)).len; last = token)
        if (sql_token_is(token, "=") && sql_token_is(sql_strip_quotes(last), "node"))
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
            .has_usual_site = strcmp(schema, "temp") != 0 &&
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
    const bool has_mirror = a->host->partitioned && sqlite3_stricmp(schema, "main") == 0;
    int rc = vtabi_prepare(a->host->db, &row, a->err,
                           "SELECT name FROM pragma_database_list WHERE name COLLATE NOCASE IN "
                           "(coalesce(%Q, name), %Q) ORDER BY name <> 'temp', seq",
                           schema, has_mirror ? VTABI_PARTITIONED : NULL);

    while (rc == BASE_OK && sqlite3_step(row) == SQLITE_ROW) {
        if ((schema = copy_text(a, row, 0)) && strcmp(schema, NODE_BARRIER_SCHEMA) == 0)
            break;
        rc = schema ? list_database(a, schema, name, &out) : base_err_no_memory(a->err, NULL);
    }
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

    /* Binding opens the site. The lookup needs no valid declaration. */
    const int rc = vtabi_table_bind_for_plan(a->table, a->err);
    BASE_TRY(a->table->is_outdated ? BASE_OK : rc);
    BASE_TRY(node_refresh_schema(a->table->site->session, false, a->err));
    BASE_TRY(vtabi_table_look_up(a->table, &a->schema, &a->found, a->err));
    return sql_indexes_read(&a->arena, a->found, &a->indexes, a->err);
}

static int reload(struct vtabi_alter *a)
{
    return vtabi_host_reload_tables(a->host)
               ? BASE_OK
               : base_err_set(a->err, BASE_E_INVALID, "cannot reload the schema: %s",
                              sqlite3_errmsg(a->host->db));
}

/* Declares the table again, and binds it. */
static int reopen(struct vtabi_alter *a, const struct vtabi_table_name *name)
{
    BASE_TRY(reload(a));
    BASE_TRY(vtabi_alter_open(a, name));
    if (!a->table)
        return base_err_set(a->err, BASE_E_CONFLICT, "table %s was replaced; try again",
                            name->name);
    return vtabi_table_bind(a->table, a->err);
}

/* The schema change. */

int vtabi_alter_set_entry(struct vtabi_alter *a, const char *key, struct base_buf *value)
{
    BASE_ASSERT(a->change.entry_count < NODE_ALTERATION_ENTRIES_MAX);
    a->change.entries[a->change.entry_count++] =
        (struct model_option){base_slice_str(key), base_buf_view(value)};
    return base_err_explain(a->err, base_buf_end(value), "ringlet_alter");
}

static struct base_buf make_buffer(struct vtabi_alter *a)
{
    struct base_buf buf;
    base_buf_init_in_arena(&buf, &a->arena, VTABI_BUF_MAX);
    return buf;
}

int vtabi_alter_take_text(struct vtabi_alter *a, char *text, const char **out)
{
    *out = text ? base_arena_strdup(&a->arena, base_slice_str(text)) : NULL;
    sqlite3_free(text);
    return *out ? BASE_OK : base_err_no_memory(a->err, NULL);
}

/* Stores the new definition, and adds the old one to those that a CREATE may state. */
static int store_definition(struct vtabi_alter *a, const struct sql_definition *old,
                            const struct sql_definition *changed)
{
    struct base_buf text = make_buffer(a), history = make_buffer(a), none = make_buffer(a);
    base_buf_add_slice(&text, changed->stored_text);
    BASE_TRY(vtabi_alter_set_entry(a, MODEL_SQL_DEFINITION_KEY, &text));

    base_buf_add_slice(&history,
                       model_options_get(&a->found->options.extensions, MODEL_SQL_HISTORY_KEY));
    model_sql_put_item(base_slice_str(sql_definition_hash(old).text), &history);
    BASE_TRY(vtabi_alter_set_entry(a, MODEL_SQL_HISTORY_KEY, &history));
    return vtabi_alter_set_entry(a, MODEL_SQL_DROPPED_KEY, &none);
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
    if (!is_found)
        return BASE_OK;
    return vtabi_alter_set_entry(a, MODEL_SQL_ARROW_TYPES_KEY, &json);
}

/* The database file. */

/* A table's row in sqlite_schema. */
struct schema_row {
    sqlite3_int64 rowid;
    const char *sql;
    size_t prefix_len;         /* of `sql`, up to its opening parenthesis */
    struct sql_definition own; /* the arguments that follow */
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

    struct base_slice rest = base_slice_str(out->sql);
    sql_skip_past(&rest, "(");
    out->prefix_len = strlen(out->sql) - rest.len;
    const uint8_t *end = memrchr(rest.data, ')', rest.len);
    rest.len = end ? (size_t)(end - rest.data) : 0;
    return sql_definition_parse_columns(&a->arena, rest, &out->own, a->err);
}

/* Replaces the row with that of an object without storage. SQLite has no statement for this. */
static int write_schema_row(struct vtabi_alter *a, const struct schema_row *row, const char *type,
                            const char *name, struct base_slice sql)
{
    sqlite3 *db = a->host->db;
    const struct vtabi_protection protection = vtabi_unprotect_schema(db);
    const int rc =
        vtabi_exec(db, a->err,
                   "UPDATE \"%w\".sqlite_schema SET type = %Q, name = %Q, tbl_name = %Q, "
                   "sql = '%.*q' WHERE rowid = %lld",
                   a->table->schema, type, name, name, BASE_SLICE_ARG(sql), row->rowid);
    vtabi_protect_schema(db, protection);
    return rc;
}

/* Sets *out to the quoted columns of the table if a view or trigger in `schema` or in `other` may
 * use it, and otherwise to NULL. */
static int list_used_columns(struct vtabi_alter *a, const char *schema, const char *other,
                             const char **out)
{
    sqlite3_stmt *query;
    BASE_TRY(
        vtabi_prepare(a->host->db, &query, a->err,
                      "SELECT group_concat(printf('\"%%w\"', name)) FROM pragma_table_xinfo(%Q, "
                      "%Q) WHERE EXISTS (SELECT 1 FROM (SELECT type, name, sql FROM "
                      "\"%w\".sqlite_schema UNION SELECT type, name, sql FROM %s.sqlite_schema) "
                      "WHERE type IN ('view', 'trigger') AND name <> '" VTABI_NOTICE "' AND "
                      "instr(lower(sql), lower(%Q)))",
                      a->table->name, a->table->schema, schema, other, a->table->name));
    *out = sqlite3_step(query) == SQLITE_ROW ? copy_text(a, query, 0) : NULL;
    return vtabi_finalize(a->host->db, query, BASE_OK, a->err);
}

/* Lets SQLite check and rewrite the views and triggers that may use the column, by running the
 * statement on an ordinary table that takes the place of the virtual one. The caller must write
 * the row again. */
static int alter_stand_in(struct vtabi_alter *a, const struct schema_row *row)
{
    sqlite3 *db = a->host->db;
    const struct sql_statement *s = &a->statement;
    const char *schema = a->table->schema, *name = a->table->name, *columns = NULL;

    /* The stored views and triggers of a mirror's table are in the main database. */
    if (a->table->is_mirrored)
        BASE_TRY(list_used_columns(a, "main", "main", &columns));
    if (columns) {
        schema = "main";
    } else {
        BASE_TRY(list_used_columns(a, schema, "temp", &columns));
        if (!columns)
            return BASE_OK;
        BASE_TRY(write_schema_row(a, row, "view", "ringlet_altered",
                                  BASE_SLICE_LIT("CREATE VIEW ringlet_altered AS SELECT 1")));
    }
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

    const bool renames = s->kind == SQL_RENAME_COLUMN;
    return vtabi_exec(
        db, a->err, "ALTER TABLE \"%w\".\"%w\" %s COLUMN \"%w\" %s %.*s; DROP TABLE \"%w\".\"%w\"",
        schema, name, renames ? "RENAME" : "DROP", s->column.data, renames ? "TO" : "",
        BASE_SLICE_ARG(s->text), schema, name);
}

/* Makes the row state the new definition. */
static int update_file(struct vtabi_alter *a, const struct schema_row *row,
                       const struct sql_definition *definition)
{
    struct base_buf arguments = make_buffer(a), sql = make_buffer(a);
    sql_definition_put_arguments(definition, &row->own, &arguments);
    base_buf_record(&sql, base_buf_end(&arguments));
    if (a->table->attached)
        base_buf_add_str(&sql, row->sql);
    else
        base_buf_addf(&sql, "%.*s%.*s)", (int)row->prefix_len, row->sql,
                      BASE_SLICE_ARG(base_buf_view(&arguments)));
    BASE_TRY(base_err_explain(a->err, base_buf_end(&sql), "ringlet_alter"));

    return write_schema_row(a, row, "table", a->table->name, base_buf_view(&sql));
}

/* Columns. */

/* Returns the way to make a change that ringlet_alter cannot make. */
static const char *get_remedy(const struct vtabi_alter *a)
{
    return vtabi_site_can(a->table->site, VTABI_OWN_TABLES)
               ? "rebuild the table, or use copy and switch"
               : "use copy and switch";
}

/* Returns INVALID unless `column`, which may be NULL, can have this name. */
static int check_new_name(const struct vtabi_alter *a, const struct model_column *column,
                          struct base_slice name)
{
    const struct model_column *twin = sql_find_column(a->found, name);
    return twin && twin != column
               ? base_err_set(a->err, BASE_E_INVALID, "duplicate column name: %.*s",
                              BASE_SLICE_ARG(name))
               : BASE_OK;
}

static int add_column(struct vtabi_alter *a, struct sql_definition *definition)
{
    struct sql_definition added;
    BASE_TRY(check_new_name(a, NULL, a->statement.column));
    if (!a->statement.has_type)
        return base_err_set(a->err, BASE_E_INVALID,
                            "column %.*s requires a type, such as TEXT, INTEGER, REAL or BLOB",
                            BASE_SLICE_ARG(a->statement.column));

    BASE_TRY(sql_definition_parse_columns(&a->arena, a->statement.text, &added, a->err));
    const char *problem = added.elements->next           ? "near \",\": syntax error"
                          : added.declared->key_position ? "Cannot add a PRIMARY KEY column"
                                                         : added.ignored_text_error;
    if (problem)
        return base_err_set(a->err, BASE_E_INVALID, "%s", problem);
    BASE_TRY(sql_check_visible(added.declared, a->err));

    /* Even an empty table may be receiving rows from clients that do not know the column. */
    if (added.declared->is_not_null || added.declared->default_value.kind != SQL_DEFAULT_NONE)
        return base_err_set(a->err, BASE_E_INVALID,
                            "cannot add column %.*s with DEFAULT or NOT NULL, because existing "
                            "rows would have NULL; omit that, or %s",
                            BASE_SLICE_ARG(a->statement.column), get_remedy(a));

    BASE_TRY(sql_definition_add(&a->arena, definition, a->statement.text, a->err));

    struct base_slice cql;
    added.keyspace = a->found->keyspace;
    added.table = a->found->name;
    BASE_TRY(sql_definition_resolve_types(&a->arena, &added, a->schema, &cql, a->err));
    if (added.declared->metric)
        BASE_TRY(vtabi_alter_take_text(a, vtabi_format_vector_index(a->found, added.declared),
                                       &a->change.create_index));

    char *text =
        sqlite3_mprintf("ALTER TABLE \"%.*w\".\"%.*w\" ADD %.*s", BASE_SLICE_ARG(added.keyspace),
                        BASE_SLICE_ARG(added.table), BASE_SLICE_ARG(cql));
    return vtabi_alter_take_text(a, text, &a->change.add_column);
}

static int drop_column(struct vtabi_alter *a, struct sql_definition *definition,
                       const struct model_column *column)
{
    const struct base_slice name = a->statement.column,
                            index = vtabi_alter_find_dependent_index(a, column);
    if (model_column_is_key(column))
        return base_err_set(a->err, BASE_E_INVALID, "cannot drop PRIMARY KEY column: \"%.*s\"",
                            BASE_SLICE_ARG(name));
    if (index.len || sql_definition_uses_column(definition, name))
        return base_err_set(a->err, BASE_E_INVALID,
                            "error in %s %.*s after drop column: no such column: %.*s",
                            index.len ? "index" : "table",
                            BASE_SLICE_ARG(index.len ? index : base_slice_str(a->table->name)),
                            BASE_SLICE_ARG(name));
    if (!node_may_drop_column(a->found, column))
        return base_err_set(
            a->err, BASE_E_INVALID,
            "cannot drop column %.*s, because it is a user type that is not frozen, "
            "or its table has materialized views or COMPACT STORAGE; %s",
            BASE_SLICE_ARG(name), get_remedy(a));

    BASE_TRY(sql_definition_rename(&a->arena, definition, name, BASE_SLICE_LIT(""), a->err));
    a->change.column = column;
    return move_arrow_type(a, column->name, BASE_SLICE_LIT(""));
}

static int rename_column(struct vtabi_alter *a, struct sql_definition *definition,
                         const struct model_column *column)
{
    const struct base_slice name = a->statement.column;
    const ptrdiff_t position = sql_definition_find_column(definition, column->name,
                                                          sql_get_key_position(a->found, column)) -
                               definition->declared;
    const int rc = check_new_name(a, column, a->statement.new_name);
    if (rc != BASE_OK)
        return base_err_wrap(a->err, rc, "error in table %s after rename", a->table->name);
    BASE_TRY(sql_definition_rename(&a->arena, definition, name, a->statement.text, a->err));
    BASE_TRY(sql_check_visible(&definition->declared[position], a->err));

    struct base_buf list = make_buffer(a);
    for (struct sql_index *index = a->indexes; index; index = index->next) {
        struct base_buf body = make_buffer(a);
        sql_index_put_renamed(index, name, a->statement.text, &body);
        base_buf_record(&list, base_buf_end(&body));
        index->body = base_buf_view(&body);
        sql_index_put(index, &list);
    }
    BASE_TRY(vtabi_alter_set_entry(a, MODEL_SQL_INDEXES_KEY, &list));

    a->change.column = column;
    a->change.new_name = definition->declared[position].name;
    return move_arrow_type(a, column->name, a->change.new_name);
}

/* Sets the default TTL of later writes, in the stored definition and in the file's `own`. */
static int set_ttl(struct vtabi_alter *a, struct sql_definition *definition,
                   struct sql_definition *own)
{
    struct sql_definition alone;
    BASE_TRY(sql_definition_parse_columns(&a->arena, BASE_SLICE_LIT("k INT PRIMARY KEY"), &alone,
                                          a->err));
    BASE_TRY(sql_definition_set_ttl(&a->arena, &alone, a->statement.text, a->err));
    BASE_TRY(sql_definition_set_ttl(&a->arena, definition, a->statement.text, a->err));
    if (own->column_count)
        BASE_TRY(sql_definition_set_ttl(&a->arena, own, a->statement.text, a->err));

    char *text = sqlite3_mprintf("ALTER TABLE \"%.*w\".\"%.*w\" WITH %.*s",
                                 BASE_SLICE_ARG(a->found->keyspace), BASE_SLICE_ARG(a->found->name),
                                 BASE_SLICE_ARG(alone.with));
    return vtabi_alter_take_text(a, text, &a->change.add_column);
}

/* Implements step 1 for ADD, DROP or RENAME COLUMN and for SET ttl. */
static int alter_columns(struct vtabi_alter *a)
{
    const struct sql_statement *s = &a->statement;
    struct schema_row row = {0};
    struct sql_definition old, definition;
    BASE_TRY(read_schema_row(a, &row));
    BASE_TRY(sql_definition_parse_stored(&a->arena, a->found, &old, a->err));
    if (!old.column_count && !a->table->attached)
        BASE_TRY(sql_definition_parse_columns(&a->arena, row.own.stored_text, &old, a->err));

    /* The new text would silently lack a constraint of release 0.5.0. */
    if (old.removed_constraint || (a->table->removed_constraint && !a->table->follows_stored))
        return base_err_set(a->err, BASE_E_INVALID, "cannot alter table %s: " MODEL_LEGACY_REMEDY,
                            a->table->name);

    definition = old;
    BASE_TRY(sql_definition_complete(&a->arena, a->schema, a->found, &definition, a->err));

    const struct model_column *column = sql_find_column(a->found, s->column);
    if (s->kind == SQL_ADD_COLUMN) {
        BASE_TRY(add_column(a, &definition));
    } else if (s->kind == SQL_SET_TTL) {
        BASE_TRY(set_ttl(a, &definition, &row.own));
    } else if (!column) {
        return base_err_set(a->err, BASE_E_INVALID, "no such column: \"%.*s\"",
                            BASE_SLICE_ARG(s->column));
    } else {
        if (s->kind == SQL_DROP_COLUMN)
            BASE_TRY(drop_column(a, &definition, column));
        else
            BASE_TRY(rename_column(a, &definition, column));
        BASE_TRY(alter_stand_in(a, &row));
    }

    BASE_TRY(store_definition(a, &old, &definition));
    return update_file(a, &row, &definition);
}

/* Statements. */

/* Returns INVALID if the statement adds what no partitioned table can have. This precedes the other
 * checks, whose remedies would not help. */
static int check_supported(struct vtabi_alter *a)
{
    const struct sql_statement *s = &a->statement;
    struct sql_definition added = {0};
    if (s->kind == SQL_ADD_COLUMN && s->has_type)
        BASE_TRY(sql_definition_parse_columns(&a->arena, s->text, &added, a->err));

    const char *constraint = s->index.is_unique ? "a UNIQUE index" : added.removed_constraint;
    if (constraint)
        return base_err_set(a->err, BASE_E_INVALID, SQL_CONSTRAINT_REFUSAL, constraint);
    if (added.generator_error)
        return base_err_set(a->err, BASE_E_INVALID, "%s", added.generator_error);
    return BASE_OK;
}

/* Returns INVALID if the open table cannot be altered now, or READONLY. */
static int check_alterable(const struct vtabi_alter *a)
{
    const char *reason;
    if (!sqlite3_get_autocommit(a->host->db) &&
        (a->table->is_mirrored || a->found->view_count ||
         model_table_get_outbox(a->schema, a->found) || !vtabi_steps_can_alter(a->table->site)))
        reason =
            "ringlet_alter cannot change a table that is shared, is pushed or has materialized "
            "views inside a transaction; COMMIT first";
    else if (!vtabi_is_select_without_table(a->host->db))
        reason = "a statement uses a table; finish the other statements, and call ringlet_alter in "
                 "a SELECT without FROM";
    else if (a->statement.kind == SQL_RENAME_TABLE)
        return BASE_OK; /* xRename decides */
    else if (a->found->needs_upgrade)
        reason = "it is read-only; " MODEL_LEGACY_REMEDY;
    else if (a->found->view)
        reason = "it is a materialized view";
    else
        return node_prepare_write(a->table->site->session, a->err);

    return base_err_set(a->err, BASE_E_INVALID, "cannot alter table %s: %s", a->table->name,
                        reason);
}

/* Implements steps 1 and 2. */
static int change_table(struct vtabi_alter *a, const struct vtabi_table_name *name, bool is_draft)
{
    BASE_TRY(vtabi_exec(a->host->db, a->err, NOTIFY, name->schema, name->schema));
    BASE_TRY(node_refresh_schema(a->table->site->session, true, a->err));
    BASE_TRY(reopen(a, name));

    a->change.table = a->found;
    if (a->statement.kind == SQL_CREATE_INDEX)
        BASE_TRY(vtabi_alter_create_index(a));
    else if (a->statement.kind == SQL_DROP_INDEX)
        BASE_TRY(vtabi_alter_drop_index(a));
    else
        BASE_TRY(alter_columns(a));

    BASE_TRY(vtabi_shadow_drop(a->table, a->err));
    if (is_draft)
        return vtabi_steps_alter(a->table->site, &a->change, a->err);
    BASE_TRY(vtabi_txn_lock_files(a->host, a->err));
    return node_alter_table(a->table->site->session, &a->change, a->err);
}

/* Makes the table's row list the indexes that it has now. */
static int list_indexes(struct vtabi_alter *a, const struct vtabi_table_name *name)
{
    struct schema_row row = {0};
    BASE_TRY(vtabi_alter_open(a, name));
    BASE_TRY(a->table ? read_schema_row(a, &row) : BASE_E_CONFLICT);

    struct base_buf sql = make_buffer(a);
    const struct base_slice text =
        vtabi_list_inline_indexes(&a->arena, a->found, row.own.arguments);
    base_buf_addf(&sql, "%.*s%.*s)", (int)row.prefix_len, row.sql, BASE_SLICE_ARG(text));
    BASE_TRY(base_err_explain(a->err, base_buf_end(&sql), "ringlet_alter"));
    return write_schema_row(a, &row, "table", a->table->name, base_buf_view(&sql));
}

/* Implements step 3. Another client may already have altered the table again, so this step must not
 * depend on a binding. Only a shadow table needs the new declaration now. */
static int commit_file(struct vtabi_alter *a, const struct vtabi_table_name *name)
{
    BASE_TRY(reload(a));
    if (a->table->attached && !a->table->is_mirrored) {
        BASE_TRY(vtabi_alter_open(a, name));
        BASE_TRY(a->table ? vtabi_shadow_create(a->table, a->err) : BASE_E_CONFLICT);
    } else if (!a->table->is_mirrored) {
        BASE_TRY(list_indexes(a, name));
    }
    return vtabi_exec(a->host->db, a->err, "RELEASE ringlet_alter");
}

/* Executes the statement on the open partitioned table, as a part of the caller's transaction. */
static int draft_table(struct vtabi_alter *a, const struct vtabi_table_name *name)
{
    BASE_TRY(vtabi_txn_enlist(a->table->site, a->err));
    BASE_TRY(vtabi_exec(a->host->db, a->err, "SAVEPOINT ringlet_alter"));

    int rc = change_table(a, name, true);
    if (rc == BASE_OK)
        rc = commit_file(a, name);
    if (rc != BASE_OK)
        (void)!vtabi_exec(a->host->db, NULL, "ROLLBACK TO ringlet_alter; RELEASE ringlet_alter");
    return rc;
}

/* Executes the statement on the open partitioned table. */
static int alter_table(struct vtabi_alter *a, const struct vtabi_table_name *name)
{
    if (!sqlite3_get_autocommit(a->host->db))
        return draft_table(a, name);

    const char *used = NULL;
    if (a->table->is_mirrored &&
        (a->statement.kind == SQL_DROP_COLUMN || a->statement.kind == SQL_RENAME_COLUMN))
        BASE_TRY(list_used_columns(a, "main", "main", &used));
    BASE_TRY(vtabi_exec(a->host->db, a->err, "SAVEPOINT ringlet_alter"));

    /* alter_stand_in() will write the main database. SQLite waits for that lock only in a
     * transaction that has not read it. */
    int rc = used ? vtabi_exec(a->host->db, a->err, NOTIFY, "main", "main") : BASE_OK;
    if (rc == BASE_OK)
        rc = change_table(a, name, false);

    /* After step 2, the error's code must not invite a retry. */
    if (rc == BASE_OK && commit_file(a, name) != BASE_OK)
        rc =
            base_err_wrap(a->err, BASE_E_UNKNOWN,
                          "table %s is altered, but its database file was not updated", name->name);
    if (rc != BASE_OK)
        (void)!vtabi_exec(a->host->db, NULL, "ROLLBACK");

    if (rc == BASE_OK && a->change.create_index)
        rc =
            node_await_indexes(a->table->site->session, a->found->keyspace, a->found->name, a->err);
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
 * does not call the busy handler for a transaction that has read. Errors other than BUSY are left
 * to the statement. */
static int lock_files(struct vtabi_alter *a)
{
    sqlite3 *db = a->host->db;
    const struct sql_statement *s = &a->statement;
    const char *schema;

    for (int i = 0; (schema = vtabi_get_schema_name(db, i)) != NULL; i++) {
        const char *file = sqlite3_db_filename(db, schema);
        if (!file || !file[0] || sqlite3_txn_state(db, schema) != SQLITE_TXN_NONE)
            continue;

        const bool may_change =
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
    const struct sql_statement *s = &a->statement;
    const struct vtabi_table_name *name = NULL;
    struct vtabi_table_name *tables;
    bool is_done = false;
    BASE_TRY(sql_statement_parse(&a->arena, base_slice_str(text), &a->statement, a->err));
    if (!sqlite3_get_autocommit(a->host->db))
        BASE_TRY(lock_files(a));

    if (s->kind == SQL_DROP_INDEX) {
        BASE_TRY(vtabi_alter_find_index(a, s->schema, &name));
    } else {
        BASE_TRY(vtabi_alter_list_tables(a, s->schema, s->table, &tables));
        name = tables;
    }
    if (name && s->kind == SQL_CREATE_INDEX)
        BASE_TRY(check_index_name(a, name->schema, &is_done));

    BASE_TRY(vtabi_alter_open(a, name));
    if (a->table)
        BASE_TRY(check_supported(a));
    if (is_done)
        return BASE_OK;

    if (a->table)
        BASE_TRY(check_alterable(a));
    if (a->table && s->kind != SQL_RENAME_TABLE)
        return alter_table(a, name);

    /* SQLite does the rest itself, or reports that the table or the index does not exist. */
    close_table(a);
    const int rc = vtabi_exec(a->host->db, a->err, "%s", text);
    return rc != BASE_OK && sqlite3_extended_errcode(a->host->db) == SQLITE_CONSTRAINT_UNIQUE
               ? BASE_E_CONDITION
               : rc;
}

/* Rewrites the row of a table that the file owns, if CQL has made that untrue. */
static int correct_row(struct vtabi_alter *a, const struct vtabi_table_name *name)
{
    struct schema_row row = {0};
    BASE_TRY(vtabi_alter_open(a, name));
    if (!a->table || !a->table->is_owned)
        return BASE_OK;

    /* CQL may also have replaced the stored definition, which then gives the columns' SQL types. */
    struct sql_definition stored;
    struct base_buf merged = make_buffer(a);
    BASE_TRY(read_schema_row(a, &row));
    BASE_TRY(sql_definition_parse_stored(&a->arena, a->found, &stored, a->err));
    if (!stored.column_count || stored.removed_constraint || row.own.removed_constraint)
        return BASE_OK;

    const bool is_same =
        !strcmp(sql_definition_hash(&stored).text, sql_definition_hash(&row.own).text);
    sql_definition_put_arguments(&stored, &row.own, &merged);
    BASE_TRY(base_buf_end(&merged));
    BASE_TRY(sql_definition_parse_columns(
        &a->arena, is_same ? row.own.arguments : base_buf_view(&merged), &stored, a->err));
    const struct base_slice text =
        vtabi_correct_definition(&a->arena, a->table->site->node, a->schema, a->found, stored);
    if (base_slice_equal(text, row.own.arguments))
        return BASE_OK;

    struct base_buf sql = make_buffer(a);
    base_buf_addf(&sql, "%.*s%.*s)", (int)row.prefix_len, row.sql, BASE_SLICE_ARG(text));
    BASE_TRY(base_buf_end(&sql));
    int rc = vtabi_exec(a->host->db, a->err, "BEGIN; " NOTIFY, "main", "main");
    if (rc == BASE_OK)
        rc = write_schema_row(a, &row, "table", name->name, base_buf_view(&sql));
    (void)!vtabi_exec(a->host->db, NULL, rc == BASE_OK ? "COMMIT" : "ROLLBACK");
    if (!sqlite3_get_autocommit(a->host->db))
        (void)!vtabi_exec(a->host->db, NULL, "ROLLBACK");
    return reload(a);
}

void vtabi_correct_schema(struct vtabi_host *host)
{
    struct vtabi_alter a = {.host = host, .err = &(struct base_err){0}};
    struct vtabi_table_name *name = NULL;
    if (!vtabi_get_path(host->db, "main") || !sqlite3_get_autocommit(host->db) ||
        !vtabi_is_select_without_table(host->db))
        return;

    base_arena_init(&a.arena);
    (void)!vtabi_alter_list_tables(&a, "main", NULL, &name);
    for (; name; name = name->next)
        if (name->has_usual_site)
            (void)!correct_row(&a, name);
    vtabi_alter_fini(&a);
}

int vtabi_run_alter(struct vtabi_host *host, const char *text, struct base_err *err)
{
    struct vtabi_alter a = {.host = host, .err = err};
    base_arena_init(&a.arena);
    const int rc = run_statement(&a, text);
    vtabi_alter_fini(&a);
    return rc;
}
