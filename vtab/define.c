/* Table definitions: parses the arguments of CREATE VIRTUAL TABLE and builds the declaration for
 * SQLite.
 *
 * A definition with columns is in the definition form, and one that only names an existing CQL
 * table is in the attach form.
 *
 * SQLite splits arguments at every comma outside parentheses and quotes, including those inside <>.
 * The arguments are therefore joined and split again by CQL's rules. Each item is an option (name =
 * 'value'), the name of an existing table to attach (lab.readings), or a column definition. */
#include "base/schema/schema.h"
#include "vtab/sqlite/collation.h"
#include "vtab/sqlite/token.h"
#include "vtab/vtab_private.h"

#include <ctype.h>
#include <stdio.h>

/* Takes the text up to the next comma outside all brackets, without surrounding blanks and
 * comments. Returns false at the end. */
static bool next_item(struct base_slice *text, struct base_slice *item)
{
    if (text->len == 0)
        return false;
    struct base_slice token = vtabi_next_token(text);
    *item = base_slice(token.data, 0);
    for (int depth = 0; token.len && !(token.data[0] == ',' && depth <= 0);
         token = vtabi_next_token(text)) {
        const uint8_t c = token.data[0];
        depth += (c == '(' || c == '<') - (c == ')' || c == '>');
        item->len = (size_t)(token.data + token.len - item->data);
    }
    return true;
}

/* Copies a token's text to the arena, removing its quotes and unescaping doubled quotes. If `fold`
 * is set, an unquoted word is converted to lower case. */
static int unquote(struct base_arena *arena, struct base_slice token, bool fold,
                   struct base_slice *out, struct base_err *err)
{
    bool quoted = token.len >= 2 && (token.data[0] == '\'' || token.data[0] == '"');
    uint8_t *text = base_arena_alloc(arena, token.len + 1);
    size_t len = 0;
    if (!text)
        return base_err_no_memory(err, NULL);
    for (size_t i = quoted ? 1 : 0; i < token.len - (quoted ? 1 : 0); i++) {
        uint8_t c = token.data[i];
        text[len++] = fold && !quoted ? (uint8_t)tolower(c) : c;
        i += quoted && c == token.data[0];
    }
    text[len] = 0;
    *out = base_slice(text, len);
    return BASE_OK;
}

static bool is_identifier(struct base_slice token)
{
    return token.len &&
           (token.data[0] == '"' || (vtabi_is_word_byte(token.data[0]) && !isdigit(token.data[0])));
}

/* Argument parsing. */

/* Parses name = 'value'. Returns false if the item is not an option. */
static bool parse_option(struct base_slice item, struct base_slice *name, struct base_slice *value)
{
    struct base_slice rest = item;
    *name = vtabi_next_token(&rest);
    struct base_slice equals = vtabi_next_token(&rest);
    *value = vtabi_next_token(&rest);
    return name->len && vtabi_token_is(equals, "=") && value->len;
}

static int set_option(struct base_arena *arena, struct base_slice name, struct base_slice value,
                      struct vtabi_definition *out, struct base_err *err)
{
    if (vtabi_token_is(name, "allow_filtering")) {
        out->allows_filtering = vtabi_token_is(value, "1");
        if (out->allows_filtering || vtabi_token_is(value, "0"))
            return BASE_OK;
        return base_err_set(err, BASE_E_INVALID, "option allow_filtering must be 0 or 1");
    }
    if (value.data[0] != '\'' && value.data[0] != '"')
        return base_err_set(err, BASE_E_INVALID, "option %.*s requires a quoted value",
                            BASE_SLICE_ARG(name));
    if (vtabi_token_is(name, "short_names")) {
        out->long_names_only = vtabi_token_is(value, "'no'");
        if (out->long_names_only || vtabi_token_is(value, "'yes'"))
            return BASE_OK;
        return base_err_set(err, BASE_E_INVALID, "short_names: 'yes' or 'no'");
    }
    if (vtabi_token_is(name, "keyspace"))
        return unquote(arena, value, false, &out->keyspace, err);
    if (vtabi_token_is(name, "with"))
        return unquote(arena, value, false, &out->with, err);
    if (vtabi_token_is(name, "table")) {
        out->names_table = true;
        return unquote(arena, value, false, &out->table, err);
    }
    if (!vtabi_token_is(name, "node"))
        return base_err_set(
            err, BASE_E_INVALID,
            "unknown option %.*s; valid options: keyspace, table, with, node and short_names",
            BASE_SLICE_ARG(name));
    int rc = unquote(arena, value, false, &out->node_spec, err);
    if (rc == BASE_OK && out->node_spec.len == 0)
        rc = base_err_set(err, BASE_E_INVALID,
                          "option node is empty; specify a directory or a cluster URL, "
                          "http://HOST:PORT[,HOST:PORT…]");
    return rc;
}

/* Parses an item that consists only of a table name, such as "lab.readings" or "readings". Sets
 * *is_attach to false for any other item. */
static int parse_attach(struct base_arena *arena, struct base_slice item, bool *is_attach,
                        struct vtabi_definition *out, struct base_err *err)
{
    struct base_slice rest = item;
    struct base_slice first = vtabi_next_token(&rest), dot = vtabi_next_token(&rest),
                      second = vtabi_next_token(&rest);
    struct base_slice more = vtabi_next_token(&rest);
    *is_attach =
        is_identifier(first) &&
        ((dot.len == 0) || (vtabi_token_is(dot, ".") && is_identifier(second) && !more.len));
    if (!*is_attach)
        return BASE_OK;
    out->attach = true;
    out->names_table = true;
    int rc = BASE_OK;
    if (dot.len)
        rc = unquote(arena, first, true, &out->keyspace, err);
    return rc == BASE_OK ? unquote(arena, dot.len ? second : first, true, &out->table, err) : rc;
}

/* Joins the module's arguments with commas. The first three, which name the module, database and
 * table, are skipped. */
static int join_arguments(struct base_arena *arena, int argc, const char *const *argv,
                          struct base_slice *out, struct base_err *err)
{
    struct base_buf joined;
    base_buf_init(&joined, VTABI_BUF_MAX);
    int rc = BASE_OK;
    for (int i = 3; i < argc && rc == BASE_OK; i++) {
        if (i > 3)
            rc = base_buf_put_u8(&joined, ',');
        if (rc == BASE_OK)
            rc = base_buf_put_str(&joined, argv[i]);
    }
    if (rc == BASE_OK)
        rc = base_arena_copy(arena, base_buf_view(&joined), out);
    base_buf_fini(&joined);
    return rc == BASE_OK ? rc : base_err_set(err, rc, "arguments: %s", base_err_describe(rc));
}

/* Fills in the names that the definition omits from SQLite's table and database names. They are
 * converted to lower case, as CQL does for unquoted names. */
static int apply_default_names(struct base_arena *arena, const char *const *argv,
                               struct vtabi_definition *out, struct base_err *err)
{
    int rc = BASE_OK;
    if (out->table.len == 0)
        rc = unquote(arena, base_slice_str(argv[2]), true, &out->table, err);
    if (rc != BASE_OK || out->keyspace.len)
        return rc;
    if (strcmp(argv[1], "main") != 0 && strcmp(argv[1], "temp") != 0)
        return unquote(arena, base_slice_str(argv[1]), true, &out->keyspace, err);
    return base_err_set(
        err, BASE_E_INVALID,
        "no keyspace specified; use ringlet(keyspace='…', …) or ringlet(keyspace.%s)", argv[2]);
}

int vtabi_definition_parse(struct base_arena *arena, int argc, const char *const *argv,
                           struct vtabi_definition *out, struct base_err *err)
{
    struct base_slice text, item;
    struct base_buf columns;
    *out = (struct vtabi_definition){0};
    int rc = join_arguments(arena, argc, argv, &text, err);
    base_buf_init(&columns, VTABI_BUF_MAX);
    while (rc == BASE_OK && next_item(&text, &item)) {
        struct base_slice name, value;
        bool is_attach = false;
        if (item.len == 0)
            continue;
        if (parse_option(item, &name, &value)) {
            rc = set_option(arena, name, value, out, err);
            continue;
        }
        rc = parse_attach(arena, item, &is_attach, out, err);
        if (rc == BASE_OK && !is_attach && columns.len)
            rc = base_buf_put(&columns, ", ", 2);
        if (rc == BASE_OK && !is_attach)
            rc = base_buf_put_slice(&columns, item);
    }
    if (rc == BASE_OK)
        rc = base_arena_copy(arena, base_buf_view(&columns), &out->columns);
    if (rc == BASE_OK)
        rc = apply_default_names(arena, argv, out, err);
    if (rc == BASE_OK && out->columns.len == 0)
        out->attach = true;
    if (rc == BASE_OK && out->attach && out->columns.len)
        rc = base_err_set(err, BASE_E_SYNTAX,
                          "%.*s: a name without a type attaches an existing table and cannot be "
                          "combined with columns; a column requires a type",
                          BASE_SLICE_ARG(out->table));
    base_buf_fini(&columns);
    return rc;
}

/* Deriving columns from the definition's text. */

const char *vtabi_sql_type(const struct base_type *type)
{
    const enum base_sql_kind sql = base_type_traits[type->kind]->sql;
    return sql == BASE_SQL_INTEGER ? "INTEGER"
           : sql == BASE_SQL_REAL  ? "REAL"
           : sql == BASE_SQL_BLOB  ? "BLOB"
                                   : "TEXT";
}

/* Returns the type of a column definition, without a trailing STATIC or PRIMARY KEY. */
static struct base_slice extract_type_text(struct base_slice rest)
{
    struct base_slice scan = rest, token;
    while ((token = vtabi_next_token(&scan)).len)
        if (vtabi_token_is(token, "static") || vtabi_token_is(token, "primary"))
            return base_slice(rest.data, (size_t)(token.data - rest.data));
    return rest;
}

int vtabi_definition_parse_columns(struct base_arena *arena, struct base_slice definitions,
                                   struct vtabi_declared_column **out, int *count,
                                   struct base_err *err)
{
    struct base_slice text = definitions, item;
    size_t n = 0;
    *count = 0;
    while (next_item(&text, &item))
        n++;
    *out = base_arena_alloc(arena, (n + 1) * sizeof **out);
    if (!*out)
        return base_err_no_memory(err, NULL);
    text = definitions;
    while (next_item(&text, &item)) {
        const struct base_type *type;
        struct base_slice rest = item, name = vtabi_next_token(&rest), peek = rest;
        if (!is_identifier(name) ||
            (vtabi_token_is(name, "primary") && vtabi_token_is(vtabi_next_token(&peek), "key")))
            continue;
        struct vtabi_declared_column *column = &(*out)[(*count)++];
        int rc = unquote(arena, name, true, &column->name, err);
        if (rc != BASE_OK)
            return rc;
        /* A type that does not parse without the schema is user-defined, and is declared as
         * TEXT. */
        rc = base_type_parse(arena, extract_type_text(rest), NULL, &type, NULL);
        column->sql_type = rc == BASE_OK ? vtabi_sql_type(type) : "TEXT";
        column->collation = rc == BASE_OK ? vtabi_collation_name(type) : "BINARY";
    }
    return BASE_OK;
}

/* The declaration. */

/* Appends `name`, prefixed with "ringlet_" as often as needed to differ from every user column. */
static int put_unique_name(const struct vtabi_declared_column *columns, int count, const char *name,
                           struct base_buf *out)
{
    size_t start = out->len, name_len = strlen(name);
    int rc = BASE_OK;
    for (bool taken = true; rc == BASE_OK && taken;) {
        struct base_slice free_name;
        taken = false;
        rc = base_buf_put(out, name, name_len);
        free_name = base_slice(out->data + start, out->len - start);
        for (int i = 0; rc == BASE_OK && i < count && !taken; i++)
            taken = base_slice_equal_nocase(columns[i].name, free_name);
        if (taken) {
            out->len -= name_len;
            rc = base_buf_put(out, "ringlet_", 8);
        }
    }
    return rc;
}

const char *const vtabi_hidden_names[VTABI_HIDDEN_KINDS][VTABI_HIDDEN_NAMES] = {
    [VTABI_ALLOW_FILTERING] = {"ringlet_allow_filtering", "allow_filtering"},
    [VTABI_CONSISTENCY] = {"ringlet_consistency", "consistency"},
    [VTABI_TTL] = {"ringlet_ttl", "ttl"},
    [VTABI_WRITETIME] = {"ringlet_writetime", "writetime"},
};

/* Returns true if a user column has this name, ignoring case. */
static bool has_column_named(const struct vtabi_declared_column *columns, int count,
                             const char *name)
{
    int i = 0;
    while (i < count && !base_slice_equal_nocase(columns[i].name, base_slice_str(name)))
        i++;
    return i < count;
}

/* Appends the hidden columns to the declaration, numbering them from *next and advancing it. */
static int declare_hidden_columns(struct vtabi_table *table,
                                  const struct vtabi_declared_column *columns, int count, int *next,
                                  struct base_buf *sql)
{
    int rc = BASE_OK;
    for (int i = 0; rc == BASE_OK && i < VTABI_HIDDEN_KINDS; i++) {
        const char *long_name = vtabi_hidden_names[i][0], *short_name = vtabi_hidden_names[i][1];
        rc = put_unique_name(columns, count, long_name, sql);
        if (rc == BASE_OK)
            rc = base_buf_printf(sql, " HIDDEN, ");
        table->hidden[i][0] = (*next)++;
        table->hidden[i][1] = -1;
        if (table->long_names_only || has_column_named(columns, count, short_name) || rc != BASE_OK)
            continue;
        rc = base_buf_printf(sql, "%s HIDDEN, ", short_name);
        table->hidden[i][1] = (*next)++;
    }
    return rc;
}

/* Sets table->allow_filtering_name, the name of the allow_filtering column that error messages
 * use. */
static int set_allow_filtering_name(struct vtabi_table *table,
                                    const struct vtabi_declared_column *columns, int count,
                                    struct base_err *err)
{
    struct base_buf name;
    base_buf_init(&name, VTABI_BUF_MAX);
    const bool has_short_name = table->hidden[VTABI_ALLOW_FILTERING][1] >= 0;
    int rc = put_unique_name(columns, count,
                             vtabi_hidden_names[VTABI_ALLOW_FILTERING][has_short_name], &name);
    uint8_t *copy = rc == BASE_OK ? base_arena_alloc(&table->arena, name.len) : NULL;
    if (copy) {
        memcpy(copy, name.data, name.len);
        table->allow_filtering_name = base_slice(copy, name.len);
    }
    base_buf_fini(&name);
    return copy ? BASE_OK : base_err_no_memory(err, NULL);
}

/* With more user columns than this, the hidden columns are declared first. The planner detects a
 * use of allow_filtering in SQLite's colUsed mask, which has separate bits only for the first 63
 * columns. */
#define WIDE_COLUMNS (61 - VTABI_HIDDEN_KINDS * VTABI_HIDDEN_NAMES)

int vtabi_declare_table(struct vtabi_table *table, const struct vtabi_declared_column *columns,
                        int count, struct base_err *err)
{
    struct base_buf sql;
    bool wide = count > WIDE_COLUMNS;
    int next = 0;
    base_buf_init(&sql, VTABI_BUF_MAX);
    int rc = base_buf_printf(&sql, "CREATE TABLE x(");
    if (rc == BASE_OK && wide)
        rc = declare_hidden_columns(table, columns, count, &next, &sql);
    table->column_count = count;
    table->first_user_column = next;
    next += count;
    for (int i = 0; rc == BASE_OK && i < count; i++) {
        rc = base_put_quoted(&sql, columns[i].name);
        if (rc == BASE_OK)
            rc = base_buf_printf(&sql, " %s COLLATE %s, ", columns[i].sql_type,
                                 columns[i].collation);
    }
    if (rc == BASE_OK && !wide)
        rc = declare_hidden_columns(table, columns, count, &next, &sql);
    table->row_image_column = next++;
    if (rc == BASE_OK)
        rc = put_unique_name(columns, count, "ringlet_row_image", &sql);
    if (rc == BASE_OK)
        rc = base_buf_printf(&sql, " BLOB HIDDEN, ");
    table->row_key_column = next;
    if (rc == BASE_OK)
        rc = put_unique_name(columns, count, "ringlet_key", &sql);
    if (rc == BASE_OK)
        rc = base_buf_printf(&sql, " BLOB HIDDEN PRIMARY KEY) WITHOUT ROWID%c", 0);
    if (rc == BASE_OK && sqlite3_declare_vtab(table->host->db, (const char *)sql.data) != SQLITE_OK)
        rc = base_err_set(err, BASE_E_INVALID, "%s", sqlite3_errmsg(table->host->db));
    else if (rc != BASE_OK)
        rc = base_err_set(err, rc, "cannot build the table declaration: %s", base_err_describe(rc));
    base_buf_fini(&sql);
    return rc == BASE_OK ? set_allow_filtering_name(table, columns, count, err) : rc;
}

/* The shadow table NAME_columns, which records the declared columns of a table that was created in
 * the attach form, ringlet(keyspace.table), in a database file. It lets xConnect declare the table
 * when the store or the cluster is not available.
 *
 * Invariants:
 *  1. A table counts as the shadow table only if its CREATE statement is the one that
 *     vtabi_shadow_create writes. Any other object of that name is the user's and is never read,
 *     changed or dropped.
 *  2. The module has no xShadowName. That method sees only the suffix, so SQLite would also treat a
 *     user's NAME_columns beside a table in the definition form as ours and, in defensive mode,
 *     refuse to create or write it. The rows are therefore untrusted: they are validated here, and
 *     vtabi_table_bind compares the declaration with the real schema before any row is read.
 *  3. The `type` of a TEXT column includes its collation ("TEXT COLLATE ringlet_decimal"). Release
 *     0.2.0 wrote a bare "TEXT", and reads every type that it does not know as TEXT. */

#define SHADOW_DEFINITION "(position INTEGER PRIMARY KEY, name TEXT NOT NULL, type TEXT NOT NULL)"
#define TEXT_COLLATE "TEXT COLLATE "
#define COLUMNS_MAX 32767 /* the hard limit of SQLite */

/* What has the name NAME_columns: nothing, our shadow table, or an object of the user. */
enum occupant { OCCUPANT_NONE, OCCUPANT_SHADOW, OCCUPANT_USER };

/* Returns true if the table should have a shadow table. */
static bool needs_shadow_table(const struct vtabi_table *table)
{
    const char *file = sqlite3_db_filename(table->host->db, table->schema);
    return table->attached && file && file[0];
}

/* Determines what kind of object is named NAME_columns. Tables, views and indexes share one
 * case-insensitive namespace; triggers have their own. */
static int find_occupant(const struct vtabi_table *table, const char *name, enum occupant *out,
                         struct base_err *err)
{
    sqlite3 *db = table->host->db;
    sqlite3_stmt *statement;
    *out = OCCUPANT_NONE;
    int rc = vtabi_prepare(db, &statement, err,
                           "SELECT type = 'table' AND sql = 'CREATE TABLE \"' || replace(name, "
                           "'\"', '\"\"') || '\"" SHADOW_DEFINITION
                           "' FROM \"%w\".sqlite_schema WHERE type <> 'trigger' AND name = "
                           "'%q_columns' COLLATE NOCASE",
                           table->schema, name);
    if (rc != BASE_OK)
        return rc;
    if (sqlite3_step(statement) == SQLITE_ROW)
        *out = sqlite3_column_int(statement, 0) ? OCCUPANT_SHADOW : OCCUPANT_USER;
    return vtabi_finalize(db, statement, err);
}

static int fail_collision(const char *operation, const struct vtabi_table *table, const char *name,
                          struct base_err *err)
{
    return base_err_set(err, BASE_E_EXISTS,
                        "cannot %s table %s: the name %s_columns is needed for its shadow table, "
                        "but another object in database %s has it; rename or drop that object",
                        operation, table->name, name, table->schema);
}

int vtabi_shadow_create(const struct vtabi_table *table,
                        const struct vtabi_declared_column *columns, int count,
                        struct base_err *err)
{
    sqlite3 *db = table->host->db;
    enum occupant occupant;
    if (!needs_shadow_table(table))
        return BASE_OK;
    int rc = find_occupant(table, table->name, &occupant, err);
    if (rc == BASE_OK && occupant != OCCUPANT_NONE)
        rc = fail_collision("create", table, table->name, err);
    if (rc == BASE_OK)
        rc = vtabi_exec(db, err, "CREATE TABLE \"%w\".\"%w_columns\"" SHADOW_DEFINITION,
                        table->schema, table->name);
    const sqlite3_int64 last_rowid = sqlite3_last_insert_rowid(db);
    for (int i = 0; rc == BASE_OK && i < count; i++) {
        const bool is_text = strcmp(columns[i].sql_type, "TEXT") == 0;
        rc = vtabi_exec(db, err, "INSERT INTO \"%w\".\"%w_columns\" VALUES(%d, '%.*q', '%q%q')",
                        table->schema, table->name, i, BASE_SLICE_ARG(columns[i].name),
                        is_text ? TEXT_COLLATE : columns[i].sql_type,
                        is_text ? columns[i].collation : "");
    }
    sqlite3_set_last_insert_rowid(db, last_rowid);
    return rc;
}

/* Sets the type and the collation of a column to our own static strings, whatever `text` holds.
 * Returns false if the text does not determine the collation. */
static bool parse_type(const char *text, struct vtabi_declared_column *column)
{
    static const char *const types[] = {"INTEGER", "REAL", "BLOB"};
    column->collation = "BINARY";
    for (size_t i = 0; i < BASE_COUNT(types); i++) {
        column->sql_type = types[i];
        if (strcmp(text, types[i]) == 0)
            return true;
    }
    column->sql_type = "TEXT";
    if (strncmp(text, TEXT_COLLATE, strlen(TEXT_COLLATE)) != 0)
        return false;
    for (enum base_type_kind kind = 0; kind < BASE_TYPE_LIST; kind++) {
        const struct base_type *type = base_type_scalar(kind);
        if (type && strcmp(text + strlen(TEXT_COLLATE), vtabi_collation_name(type)) == 0) {
            column->collation = vtabi_collation_name(type);
            return true;
        }
    }
    return false;
}

/* Reads and validates the rows of the shadow table. */
static int read_shadow_columns(struct vtabi_table *table, struct vtabi_shadow *out,
                               struct base_err *err)
{
    sqlite3 *db = table->host->db;
    sqlite3_stmt *statement;
    int rc = vtabi_prepare(db, &statement, err,
                           "SELECT name, type, (SELECT count(*) FROM \"%w\".\"%w_columns\") FROM "
                           "\"%w\".\"%w_columns\" ORDER BY position",
                           table->schema, table->name, table->schema, table->name);
    if (rc != BASE_OK)
        return rc;
    sqlite3_int64 total = 0;
    while (rc == BASE_OK && sqlite3_step(statement) == SQLITE_ROW) {
        const char *name = (const char *)sqlite3_column_text(statement, 0);
        const char *type = (const char *)sqlite3_column_text(statement, 1);
        if (!out->columns) {
            total = sqlite3_column_int64(statement, 2);
            if (total > 0 && total <= COLUMNS_MAX)
                out->columns =
                    base_arena_zalloc(&table->arena, (size_t)total * sizeof *out->columns);
        }
        if (!name || !type || total > COLUMNS_MAX || out->count >= total) {
            rc = base_err_set(err, BASE_E_CORRUPT, "shadow table %s_columns is corrupt",
                              table->name);
        } else if (!out->columns || base_arena_copy(&table->arena, base_slice_str(name),
                                                    &out->columns[out->count].name) != BASE_OK) {
            rc = base_err_no_memory(err, NULL);
        } else {
            out->lacks_collations |= !parse_type(type, &out->columns[out->count++]);
        }
    }
    if (rc == BASE_OK)
        return vtabi_finalize(db, statement, err);
    sqlite3_finalize(statement);
    return rc;
}

int vtabi_shadow_read(struct vtabi_table *table, struct vtabi_shadow *out, struct base_err *err)
{
    enum occupant occupant = OCCUPANT_NONE;
    *out = (struct vtabi_shadow){0};
    int rc =
        needs_shadow_table(table) ? find_occupant(table, table->name, &occupant, err) : BASE_OK;
    if (rc == BASE_OK && occupant == OCCUPANT_SHADOW)
        rc = read_shadow_columns(table, out, err);
    if (rc != BASE_OK)
        *out = (struct vtabi_shadow){0};
    return rc;
}

int vtabi_shadow_rename(const struct vtabi_table *table, const char *name, struct base_err *err)
{
    enum occupant before, after;
    if (!needs_shadow_table(table))
        return BASE_OK;
    int rc = find_occupant(table, table->name, &before, err);
    if (rc == BASE_OK)
        rc = find_occupant(table, name, &after, err);
    if (rc != BASE_OK)
        return rc;
    if (before == OCCUPANT_USER || after != OCCUPANT_NONE)
        return fail_collision("rename", table, before == OCCUPANT_USER ? table->name : name, err);
    if (before == OCCUPANT_NONE)
        return BASE_OK;
    return vtabi_exec(table->host->db, err,
                      "ALTER TABLE \"%w\".\"%w_columns\" RENAME TO \"%w_columns\"", table->schema,
                      table->name, name);
}

int vtabi_shadow_drop(const struct vtabi_table *table, struct base_err *err)
{
    enum occupant occupant = OCCUPANT_NONE;
    int rc =
        needs_shadow_table(table) ? find_occupant(table, table->name, &occupant, err) : BASE_OK;
    if (rc != BASE_OK || occupant == OCCUPANT_NONE)
        return rc;
    if (occupant == OCCUPANT_USER)
        return fail_collision("drop", table, table->name, err);
    return vtabi_exec(table->host->db, err, "DROP TABLE \"%w\".\"%w_columns\"", table->schema,
                      table->name);
}

/* Spelling suggestions. */

/* Offers the names of all columns, keyspaces, types and table options, and of the tables in the
 * definition's keyspace, as corrections for the misspelled word in `n`. */
static void offer_spelling_candidates(struct base_nearest *n,
                                      const struct vtabi_definition *definition,
                                      const struct base_schema *schema)
{
    struct base_slice text = definition->columns, item;
    while (next_item(&text, &item))
        base_nearest_offer(n, vtabi_next_token(&item));
    for (size_t k = 0; schema && k < schema->keyspace_count; k++) {
        const struct base_keyspace *keyspace = &schema->keyspaces[k];
        base_nearest_offer(n, keyspace->name);
        for (size_t t = 0; t < keyspace->table_count; t++)
            if (base_slice_equal(keyspace->name, definition->keyspace))
                base_nearest_offer(n, keyspace->tables[t]->name);
    }
    for (size_t i = 0; i < BASE_TYPE_KINDS; i++)
        if (base_type_traits[i] && base_type_traits[i]->name)
            base_nearest_offer(n, base_slice_str(base_type_traits[i]->name));
    for (size_t i = 0; i < base_table_option_count; i++)
        base_nearest_offer(n, base_slice_str(base_table_option_list[i].name));
}

void vtabi_definition_suggest_spelling(const struct vtabi_definition *definition,
                                       const struct base_schema *schema, struct base_err *err)
{
    const char *text = base_err_text(err);
    const uint8_t *p = (const uint8_t *)text, *end = p + strlen(text);
    for (uint8_t before = 0; p < end; before = *p++) {
        const uint8_t *word = p;
        while (p < end && vtabi_is_word_byte(*p))
            p++;
        struct base_nearest n = base_nearest_begin(base_slice(word, (size_t)(p - word)));
        if ((before == '\'' || before == '.') && n.word.len > 1)
            offer_spelling_candidates(&n, definition, schema);
        if (n.found.len && n.distance > 0) {
            base_err_set(err, base_err_code(err), "%s: did you mean %.*s?", text,
                         BASE_SLICE_ARG(n.found));
            return;
        }
        if (p == end)
            return;
    }
}
