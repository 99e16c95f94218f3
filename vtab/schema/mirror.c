/* A database that mirrors a keyspace (mirror.h).
 *
 * The rows of sqlite_schema are written directly, so a table costs nothing but its text until a
 * statement uses it. The connection's own CREATE and DROP change those rows as in any database. */
#include "vtab/schema/mirror.h"

#include <stdio.h>

#include "base/checksum.h"
#include "features/backup/backup.h"
#include "model/schema/database.h"
#include "model/schema/sql_definition.h"
#include "model/schema/table_options.h"
#include "model/sql/text/alter.h"
#include "model/sql/text/token.h"
#include "node/query/keyspace.h"
#include "node/query/verdicts.h"
#include "vtab/schema/inline_indexes.h"
#include "vtab/schema/partitioned.h"
#include "vtab/schema/steps.h"

/* Names. */

static struct base_slice get_entry(const struct model_table *table, const char *key)
{
    return model_options_get(&table->options.extensions, key);
}

static struct node_cql_name copy_cql_name(const struct model_table *table)
{
    struct node_cql_name name;
    snprintf(name.text, sizeof name.text, "%.*s", BASE_SLICE_ARG(table->name));
    return name;
}

/* A recorded name does not count once a restore has given the table another. */
struct base_slice vtabi_get_sql_name(const struct model_table *table)
{
    const struct base_slice recorded = get_entry(table, NODE_SQL_NAME_KEY);
    if (model_is_database_table(table->name))
        return BASE_SLICE_LIT("");

    char *text = recorded.len ? vtabi_strdup(recorded) : NULL;
    const bool is_valid = text && node_may_be_named_after(table->name, text);
    sqlite3_free(text);
    if (is_valid)
        return recorded;

    const bool is_staged =
        backup_get_mark(table).len && model_sql_has_prefix(table->name, BACKUP_STAGED_PREFIX);
    return is_staged ? BASE_SLICE_LIT("") : table->name;
}

static struct base_slice get_visible_name(const struct vtabi_host *host,
                                          const struct model_table *table)
{
    return vtabi_steps_hide(host->default_site, table) ? BASE_SLICE_LIT("")
                                                       : vtabi_get_sql_name(table);
}

/* Returns the table that SQL calls `name`, or NULL. Of several tables whose names differ only in
 * case, it returns the one in lower case, or else the first (but see vtabi_is_ambiguous()). */
static const struct model_table *find_table(const struct vtabi_host *host,
                                            const struct model_schema *schema,
                                            struct base_slice keyspace, const char *name)
{
    const struct base_slice wanted = base_slice_str(name);
    const struct node_cql_name usual = node_make_preferred_name(name, (struct base_uuid){{0}});
    const struct model_table *table =
        model_schema_table(schema, keyspace, base_slice_str(usual.text));
    if (table && base_slice_equal_nocase(get_visible_name(host, table), wanted))
        return table;

    const struct model_keyspace *all = model_schema_keyspace(schema, keyspace);
    for (size_t i = 0; all && i < all->table_count; i++) {
        table = all->tables[i];
        if ((base_slice_equal_nocase(table->name, wanted) ||
             base_slice_equal_nocase(get_entry(table, NODE_SQL_NAME_KEY), wanted)) &&
            base_slice_equal_nocase(get_visible_name(host, table), wanted))
            return table;
    }
    return NULL;
}

/* Returns the CQL name of the table that SQL calls `sql_name`, or the one that it would get. */
static struct node_cql_name get_cql_name(const struct vtabi_host *host, const char *sql_name)
{
    struct model_schema *schema = node_schema(host->default_site->node);
    const struct model_table *table =
        find_table(host, schema, base_slice_str(host->keyspace), sql_name);
    const struct node_cql_name name =
        table ? copy_cql_name(table) : node_make_shared_name(sql_name);
    model_schema_release(schema);
    return name;
}

bool vtabi_mirror_has_table(const struct vtabi_host *host, const char *sql_name)
{
    struct model_schema *schema = node_schema(host->default_site->node);
    const bool exists = find_table(host, schema, base_slice_str(host->keyspace), sql_name) != NULL;
    model_schema_release(schema);
    return exists;
}

void vtabi_mirror_list_names(const struct vtabi_host *host, struct base_buf *out)
{
    struct model_schema *schema = node_schema(host->default_site->node);
    const struct model_keyspace *all =
        model_schema_keyspace(schema, base_slice_str(host->keyspace));
    struct node_verdict unused;
    for (size_t i = 0; all && i < all->table_count; i++)
        if (get_visible_name(host, all->tables[i]).len &&
            !vtabi_is_ambiguous(all, all->tables[i], &unused))
            base_buf_addf(out, "%.*s%c", BASE_SLICE_ARG(get_visible_name(host, all->tables[i])), 0);
    model_schema_release(schema);
}

int vtabi_mirror_resolve(struct vtabi_table *table, struct sql_definition *definition,
                         struct base_err *err)
{
    const struct vtabi_host *host = table->host;
    /* CREATE in a replicated main database moves its table to the mirror. */
    table->is_mirrored = (host->keyspace[0] && strcmp(table->schema, "main") == 0) ||
                         vtabi_is_partitioned_schema(host, table->schema);
    if (!table->is_mirrored)
        return BASE_OK;

    BASE_TRY(node_refresh_schema(host->default_site->session, false, err));
    const struct node_cql_name name = get_cql_name(host, table->name);
    if (definition->node_spec.len ||
        (definition->names_table &&
         !base_slice_equal(definition->table, base_slice_str(name.text))) ||
        !(definition->omits_keyspace ||
          base_slice_equal(definition->keyspace, base_slice_str(host->keyspace))))
        return base_err_set(err, BASE_E_INVALID,
                            "the main database is the keyspace %s, so table %s cannot name another "
                            "keyspace, another table or a node; omit these, or create it in temp",
                            host->keyspace, table->name);

    definition->omits_keyspace = true;
    definition->names_table = false;
    definition->keyspace = base_slice_str(host->keyspace);
    return base_arena_copy(&table->arena, base_slice_str(name.text), &definition->table) == BASE_OK
               ? BASE_OK
               : base_err_no_memory(err, NULL);
}

/* Writing sqlite_schema. */

bool vtabi_defines_ringlet_table(const unsigned char *sql)
{
    struct base_slice rest = base_slice_str(sql ? (const char *)sql : "");
    sql_skip_past(&rest, "using");
    return sql_token_is(sql_strip_quotes(sql_next_token(&rest)), "ringlet");
}

int vtabi_delete_definitions(sqlite3 *db, struct base_err *err)
{
    sqlite3_stmt *row;
    sqlite3_str *rowids = sqlite3_str_new(NULL);
    int rc = vtabi_prepare(
        db, &row, err,
        "SELECT rowid, sql FROM main.sqlite_schema WHERE type = 'table' AND rootpage = 0");
    while (rc == BASE_OK && sqlite3_step(row) == SQLITE_ROW)
        if (vtabi_defines_ringlet_table(sqlite3_column_text(row, 1)))
            sqlite3_str_appendf(rowids, ", %lld", sqlite3_column_int64(row, 0));
    rc = vtabi_finalize(db, row, rc, err);

    if (rc == BASE_OK && sqlite3_str_errcode(rowids) != SQLITE_OK)
        rc = base_err_no_memory(err, NULL);
    if (rc == BASE_OK)
        rc = vtabi_exec(db, err, "DELETE FROM main.sqlite_schema WHERE rowid IN (NULL%s)",
                        sqlite3_str_value(rowids));
    sqlite3_free(sqlite3_str_finish(rowids));
    return rc;
}

/* Returns the table's stored definition, or else its entry in `list`. An entry is the ID of a
 * table, its arguments and a NUL. */
static struct base_slice find_definition(const struct model_table *table, struct base_slice list)
{
    struct base_slice found = model_table_get_sql_definition(table), text;
    for (size_t at = 0; !found.len && at < list.len; at += sizeof table->id + text.len + 1) {
        text = base_slice_str((const char *)list.data + at + sizeof table->id);
        if (memcmp(list.data + at, &table->id, sizeof table->id) == 0)
            found = text;
    }
    return found;
}

int vtabi_mirror_add_definition(const struct vtabi_host *host, const char *sql_name,
                                struct base_slice arguments, struct base_buf *definitions)
{
    BASE_TRY(base_buf_reserve(definitions, sizeof(struct base_uuid) + arguments.len + 2));
    struct model_schema *schema = node_schema(host->default_site->node);
    const struct model_table *table =
        find_table(host, schema, base_slice_str(host->keyspace), sql_name);
    if (table && !find_definition(table, base_buf_view(definitions)).len) {
        base_buf_add(definitions, &table->id, sizeof table->id);
        base_buf_addf(definitions, "%.*s%c", BASE_SLICE_ARG(arguments), 0);
    }
    model_schema_release(schema);
    return BASE_OK;
}

static struct base_slice correct_columns_and_options(struct base_arena *arena, struct node *node,
                                                     const struct model_schema *schema,
                                                     const struct model_table *table,
                                                     struct sql_definition old)
{
    struct base_slice text = old.arguments;
    struct sql_definition now = old;
    if (old.removed_constraint || sql_definition_complete(arena, schema, table, &now, NULL))
        return text;
    text = now.arguments;

    /* The normal form has no options that locate the table. */
    if (old.names_table || old.node_spec.len || !old.omits_keyspace)
        return text;

    /* The defaults of another server would show as options. */
    struct model_table shown = *table;
    if (node_is_cql_only(node)) {
        model_table_options_default(&shown.options);
        shown.options.default_time_to_live_s = table->options.default_time_to_live_s;
    }
    return sql_definition_update_options(arena, &shown, &now, NULL) ||
                   base_slice_equal(now.with, old.with)
               ? text
               : now.arguments;
}

struct base_slice vtabi_correct_definition(struct base_arena *arena, struct node *node,
                                           const struct model_schema *schema,
                                           const struct model_table *table,
                                           struct sql_definition old)
{
    return vtabi_list_inline_indexes(arena, table,
                                     correct_columns_and_options(arena, node, schema, table, old));
}

/* Returns the table's arguments, or NULL if memory is exhausted. They are empty, which is the
 * attach form, if it has no definition. */
static char *get_arguments(struct node *node, const struct model_schema *schema,
                           const struct model_table *table, struct base_slice definitions)
{
    BASE_AUTO_ARENA(arena);
    struct base_slice text = table ? find_definition(table, definitions) : BASE_SLICE_LIT("");
    if (!text.len)
        return sqlite3_mprintf("");

    const struct base_slice options = get_entry(table, NODE_SQL_OPTIONS_KEY);
    struct sql_definition old;
    if (!(model_table_get_sql_definition(table).len
              ? sql_definition_parse_stored(&arena, table, &old, NULL)
              : sql_definition_parse_columns(&arena, text, &old, NULL)))
        text = vtabi_correct_definition(&arena, node, schema, table, old);
    return sqlite3_mprintf("%.*s%s%.*s", BASE_SLICE_ARG(text), options.len ? ", " : "",
                           BASE_SLICE_ARG(options));
}

char *vtabi_get_arguments(struct node *node, const struct model_schema *schema,
                          const struct model_table *table)
{
    return get_arguments(node, schema, table, BASE_SLICE_LIT(""));
}

char *vtabi_mirror_get_arguments(const struct vtabi_host *host, const char *sql_name,
                                 struct base_slice definitions)
{
    struct model_schema *schema = node_schema(host->default_site->node);
    char *text = get_arguments(host->default_site->node, schema,
                               find_table(host, schema, base_slice_str(host->keyspace), sql_name),
                               definitions);
    model_schema_release(schema);
    return text;
}

/* Frees `arguments`, and returns them in parentheses. The result is empty if they are, or if SQLite
 * cannot parse them, because one malformed row would make it refuse the whole schema. It is NULL if
 * memory is exhausted. */
static char *enclose_arguments(sqlite3 *db, char *arguments)
{
    char *text = arguments && arguments[0] ? sqlite3_mprintf("(%z)", arguments) : arguments;
    if (!text || !text[0])
        return text;

    /* SQLite only parses this statement, because the table exists. */
    sqlite3_stmt *probe;
    const int rc = vtabi_prepare(db, &probe, NULL,
                                 "CREATE VIRTUAL TABLE IF NOT EXISTS main.sqlite_master USING "
                                 "ringlet%s",
                                 text);
    sqlite3_finalize(probe);
    if (rc == BASE_OK)
        return text;

    sqlite3_free(text);
    return rc == BASE_E_NOMEM ? NULL : sqlite3_mprintf("");
}

static int insert_row(sqlite3_stmt *insert, const struct vtabi_host *host,
                      const struct model_schema *schema, const struct model_table *table,
                      struct base_slice definitions, struct base_err *err)
{
    sqlite3 *db = sqlite3_db_handle(insert);
    char *name = vtabi_strdup(get_visible_name(host, table)),
         *arguments = enclose_arguments(
             db, get_arguments(host->default_site->node, schema, table, definitions));

    /* After a space, the shell's .schema would insert the name of the mirror, which no file has. */
    char *sql = name && arguments ? sqlite3_mprintf("CREATE VIRTUAL TABLE\t\"%w\" USING ringlet%s",
                                                    name, arguments)
                                  : NULL;
    int rc = sql ? BASE_OK : base_err_no_memory(err, NULL);

    if (sql && name[0] && sqlite3_strnicmp(name, "sqlite_", strlen("sqlite_")) != 0 &&
        find_table(host, schema, table->keyspace, name) == table) {
        sqlite3_bind_text(insert, 1, name, -1, SQLITE_STATIC);
        sqlite3_bind_text(insert, 2, sql, -1, SQLITE_STATIC);
        if (sqlite3_step(insert) != SQLITE_DONE)
            rc = base_err_set(err, BASE_E_INVALID, "cannot add table %s to the mirror: %s", name,
                              sqlite3_errmsg(db));
        sqlite3_reset(insert);
    }

    sqlite3_free(sql);
    sqlite3_free(arguments);
    sqlite3_free(name);
    return rc;
}

bool vtabi_is_ambiguous(const struct model_keyspace *keyspace, const struct model_table *table,
                        struct node_verdict *out)
{
    *out = (struct node_verdict){table->keyspace, .name = table->name, .is_missing = true,
                                 .has_rows = true,
                                 .reason = "another table's name differs only in case"};
    for (size_t i = 0; i < keyspace->table_count; i++)
        if (keyspace->tables[i] != table &&
            base_slice_equal_nocase(keyspace->tables[i]->name, table->name))
            return true;
    return false;
}

/* Inserts the view for a table that SQL cannot serve, unless its name is taken or reserved. */
static int insert_unserved(void *db, const struct node_verdict *v, struct base_err *err)
{
    if (!v->is_missing || !v->has_rows || !model_name_valid(v->name))
        return BASE_OK;

    char *sql = sqlite3_mprintf("CREATE VIEW \"%.*w\" AS " VTABI_UNSERVED_QUERY,
                                BASE_SLICE_ARG(v->name), BASE_SLICE_ARG(v->name), v->reason);
    const int rc =
        !sql ? BASE_E_NOMEM
             : vtabi_exec(db, err,
                          "INSERT INTO main.sqlite_schema SELECT 'view', n, n, 0, %Q FROM "
                          "(SELECT %.*Q AS n) WHERE lower(n) NOT GLOB 'sqlite_*' AND "
                          "lower(n) NOT IN (SELECT lower(name) FROM main.sqlite_schema)",
                          sql, BASE_SLICE_ARG(v->name));
    sqlite3_free(sql);
    return rc;
}

int vtabi_mirror_fill(sqlite3 *db, const struct vtabi_host *host, struct base_slice definitions,
                      struct base_err *err)
{
    sqlite3_stmt *insert;
    struct model_schema *schema = node_schema(host->default_site->node);
    const struct model_keyspace *keyspace =
        model_schema_keyspace(schema, base_slice_str(host->keyspace));
    int rc = vtabi_prepare(db, &insert, err,
                           "INSERT INTO main.sqlite_schema VALUES ('table', ?1, ?1, 0, ?2)");
    for (size_t i = 0; rc == BASE_OK && keyspace && i < keyspace->table_count; i++) {
        struct node_verdict verdict;
        rc = vtabi_is_ambiguous(keyspace, keyspace->tables[i], &verdict)
                 ? insert_unserved(db, &verdict, err)
                 : insert_row(insert, host, schema, keyspace->tables[i], definitions, err);
    }

    /* These views only improve an error, so the mirror is usable without them. */
    if (rc == BASE_OK && keyspace)
        (void)!node_list_verdicts(host->default_site->session, keyspace->name, insert_unserved, db,
                                  &(struct base_err){0});
    model_schema_release(schema);
    sqlite3_finalize(insert);
    return rc;
}

/* Detecting changes. */

static uint64_t mix(uint64_t hash, struct base_slice bytes)
{
    return base_checksum_seeded(bytes.data, bytes.len, hash);
}

static uint64_t mix_option(uint64_t hash, const struct model_table *table,
                           const struct model_table_option *option)
{
    const union model_table_option_ref value = model_table_option_get_ref(&table->options, option);
    if (option->kind == MODEL_OPTION_TEXT)
        return mix(hash, *value.text);
    if (option->kind == MODEL_OPTION_BOOL)
        return mix(hash, base_slice(value.flag, sizeof *value.flag));
    if (option->kind == MODEL_OPTION_I32)
        return mix(hash, base_slice(value.i32, sizeof *value.i32));
    if (option->kind != MODEL_OPTION_MAP)
        return mix(hash, base_slice(value.number, sizeof *value.number));

    for (size_t i = 0; value.map != &table->options.extensions && i < value.map->count; i++)
        hash = mix(mix(hash, value.map->items[i].key), value.map->items[i].value);
    return hash;
}

uint64_t vtabi_mirror_hash(const struct vtabi_host *host)
{
    struct model_schema *schema = node_schema(host->default_site->node);
    const struct model_keyspace *keyspace =
        model_schema_keyspace(schema, base_slice_str(host->keyspace));

    /* A keyspace of Cassandra that seems empty may have tables that SQL cannot serve. */
    uint64_t hash =
        keyspace && !keyspace->table_count && node_is_cql_only(host->default_site->node);
    for (size_t t = 0; keyspace && t < keyspace->table_count; t++) {
        const struct model_table *table = keyspace->tables[t];
        const struct base_slice name = get_visible_name(host, table);
        if (!name.len)
            continue;

        hash = mix(mix(hash, name), base_slice(table->id.bytes, sizeof table->id.bytes));
        hash = mix(mix(hash, model_table_get_sql_definition(table)),
                   get_entry(table, NODE_SQL_OPTIONS_KEY));
        for (size_t i = 0; i < table->column_count; i++)
            hash = mix(mix(hash + table->columns[i].id, table->columns[i].name),
                       table->columns[i].check);
        hash = mix(hash, get_entry(table, MODEL_SQL_INDEXES_KEY));
        for (size_t i = 0; i < table->index_count; i++)
            hash = mix(hash + table->indexes[i].id, table->indexes[i].name);
        for (size_t i = 0; i < model_table_option_count; i++)
            hash = mix_option(hash, table, &model_table_option_list[i]);
    }
    model_schema_release(schema);
    return hash;
}
