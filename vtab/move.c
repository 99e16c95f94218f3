/* The plan for moving a file's partitioned tables into a keyspace (move.h). */
#include "vtab/move.h"

#include "cql/auth/permission.h"
#include "model/schema/database.h"
#include "model/schema/hidden.h"
#include "model/schema/legacy.h"
#include "model/schema/outbox.h"
#include "model/schema/sql_definition.h"
#include "model/schema/table_changes.h"
#include "model/sql/text/token.h"
#include "node/query/keyspace.h"
#include "vtab/schema/mirror.h"
#include "vtab/schema/partitioned.h"
#include "vtab/sqlite/peek.h"

/* The plan's schema is not shared, so its parts may be changed. */
#define EDIT(type, pointer) ((struct type *)(uintptr_t)(pointer))

static void note(struct base_buf *list, bool applies, struct base_slice name, const char *text)
{
    if (applies)
        base_buf_addf(list, "  %.*s: %s\n", BASE_SLICE_ARG(name), text);
}

/* The store. */

static void rename_type(const struct model_type *type, struct base_slice keyspace)
{
    if (type->kind == MODEL_TYPE_UDT)
        EDIT(model_type, type)->keyspace = keyspace;
    for (uint32_t i = 0; i < type->param_count; i++)
        rename_type(type->params[i], keyspace);
}

/* Returns true if SQL shows the columns in another order than CQL does. */
static bool has_own_order(const struct model_table *table)
{
    for (size_t i = 1; i < table->column_count; i++)
        if (table->columns[i - 1].id > table->columns[i].id)
            return true;
    return false;
}

static int plan_table(struct vtab_move_plan *plan, struct model_table *table)
{
    const bool is_cassandra = node_is_cql_only(node_session_node(plan->to));
    const bool is_over_cql = node_is_foreign(node_session_node(plan->to));
    const bool is_shared = !node_is_owned_by(table, ".") &&
                           !node_is_abandoned_table(table, node_dir(node_session_node(plan->from)));

    note(&plan->obstacles, table->needs_upgrade, table->name, MODEL_LEGACY_REMEDY);
    note(&plan->obstacles, is_shared || model_is_database_table(table->name), table->name,
         "it belongs to another database; give that one a store of its own");
    note(&plan->obstacles, model_table_get_outbox(plan->schema, table), table->name,
         "it is pushed; send its backlog, and run `ringlet push --forget`");

    note(&plan->losses, table->options.cdc, table->name, "its change feed starts again");
    note(&plan->losses, is_over_cql && table->options.transactional, table->name,
         "it is transactional, so cassandra:// replaces its write times");
    note(&plan->losses,
         is_cassandra && !model_table_has_column_order(table) && has_own_order(table), table->name,
         "over plain CQL, SELECT * returns the key first, and the other columns by name");
    return node_remove_owning_db(&plan->schema->arena, table);
}

/* The source still finds the tables by their IDs. */
static void rename_keyspace(struct model_keyspace *keyspace, struct base_slice name)
{
    keyspace->name = name;
    for (size_t i = 0; i < keyspace->type_count; i++) {
        EDIT(model_user_type, &keyspace->types[i])->keyspace = name;
        rename_type(keyspace->types[i].type, name);
    }

    for (size_t i = 0; i < keyspace->table_count; i++) {
        struct model_table *table = EDIT(model_table, keyspace->tables[i]);
        table->keyspace = name;
        for (size_t c = 0; c < table->column_count; c++)
            rename_type(table->columns[c].type, name);
    }
}

/* Checks the keyspace's tables, and renames it. */
static int plan_keyspace(struct vtab_move_plan *plan, struct model_keyspace *keyspace,
                         const struct vtabi_host *target, bool is_resumed)
{
    for (size_t i = 0; i < keyspace->table_count; i++)
        BASE_TRY(plan_table(plan, EDIT(model_table, keyspace->tables[i])));
    rename_keyspace(keyspace, base_slice_str(target->keyspace));

    struct model_schema *existing = node_schema(target->default_site->node);
    for (size_t i = 0; i < keyspace->table_count; i++) {
        const struct model_table *table = keyspace->tables[i];
        for (size_t c = 0; c < table->column_count; c++) {
            const struct model_type *type = table->columns[c].type;
            plan->needs_all_replicas |=
                is_resumed && node_is_foreign(target->default_site->node) &&
                (type->kind == MODEL_TYPE_LIST || type->kind == MODEL_TYPE_COUNTER);
        }
        note(&plan->obstacles,
             !is_resumed && model_schema_table(existing, keyspace->name, table->name), table->name,
             "the target has a partitioned table of this name; drop or rename one of them");
    }
    model_schema_release(existing);
    return BASE_OK;
}

/* Sets plan->schema to a private copy of the source's. */
static int copy_schema(struct vtab_move_plan *plan, struct base_err *err)
{
    struct model_schema *store = node_schema(node_session_node(plan->from));
    BASE_AUTO_BUF(bytes, VTABI_BUF_MAX);
    int rc = model_schema_encode(store, &bytes);
    if (rc == BASE_OK)
        rc = model_schema_decode(base_buf_view(&bytes), &plan->schema, err);
    model_schema_release(store);
    return rc;
}

static int plan_store(struct vtab_move_plan *plan, const struct vtabi_host *target, bool is_resumed,
                      struct base_err *err)
{
    BASE_TRY(copy_schema(plan, err));

    struct model_keyspace *chosen = NULL;
    for (size_t i = 0; i < plan->schema->keyspace_count; i++) {
        const struct model_keyspace *keyspace = &plan->schema->keyspaces[i];
        if (!keyspace->table_count || cql_keyspace_is_system(keyspace->name))
            continue;
        note(&plan->obstacles, chosen, keyspace->name,
             "only one keyspace can move; use `ringlet copy` for the others, and drop them");
        chosen = EDIT(model_keyspace, keyspace);
    }

    plan->schema->keyspaces = chosen;
    plan->schema->keyspace_count = chosen != NULL;
    return chosen ? plan_keyspace(plan, chosen, target, is_resumed) : BASE_OK;
}

/* The file. */

/* Returns true if the name of a connected partitioned table follows `word` in a stored text. */
static bool names_partitioned(const struct vtabi_host *host, struct base_slice sql,
                              const char *word)
{
    while (sql_skip_past(&sql, word)) {
        struct base_slice rest = sql, token = sql_next_token(&rest);
        if (sql_is_one_of(token, "= from"))
            token = sql_next_token(&rest);
        for (const struct vtabi_table *t = host->tables; t; t = t->next)
            if (sql_may_be_name(token, base_slice_str(t->name)))
                return true;
    }
    return false;
}

/* Records in the schema what only the file knows of a table. */
static int plan_definition(struct vtab_move_plan *plan, struct vtabi_table *table,
                           struct base_err *err)
{
    const struct base_slice name = base_slice_str(table->name);
    note(&plan->obstacles, table->node_spec.len, name,
         "it has node=; copy its rows to a table without that option, or define it in temp");
    if (table->node_spec.len)
        return BASE_OK;

    BASE_TRY(vtabi_table_bind(table, err));
    const struct base_uuid id = table->binding->table->id;
    struct model_table *moved =
        plan->schema ? EDIT(model_table, model_schema_table_by_id(plan->schema, id)) : NULL;
    if (!moved)
        return base_err_set(err, BASE_E_INVALID, "%s is not in the store; drop it", table->name);

    const struct sql_definition own = {.allows_filtering = table->allows_filtering,
                                       .long_names_only = table->long_names_only};
    const struct base_slice options = base_slice_str(sql_definition_get_own_options(&own));
    note(&plan->obstacles,
         !base_slice_equal(moved->name, name) && !node_may_be_named_after(moved->name, table->name),
         name, "its CQL table has another name; rename it to that, or define it in temp");
    note(&plan->obstacles,
         node_is_cql_only(node_session_node(plan->to)) && !model_short_name_valid(name), name,
         VTABI_NAME_REFUSAL);
    note(&plan->losses,
         !model_table_get_sql_definition(moved).len && (options.len || !table->attached), name,
         "the options and constraints of its SQL definition are lost");

    plan->has_definitions = true;
    BASE_TRY(node_set_sql_name(&plan->schema->arena, moved, table->name));
    return model_options_set(&plan->schema->arena, &moved->options.extensions,
                             BASE_SLICE_LIT(NODE_SQL_OPTIONS_KEY), options);
}

/* Examines a row of the query in vtab_plan_move(). */
static int plan_object(struct vtab_move_plan *plan, struct vtabi_host *host,
                       const struct vtabi_host *target, sqlite3_stmt *row, struct base_err *err)
{
    const char *name = (const char *)sqlite3_column_text(row, 0);
    const unsigned char *sql = sqlite3_column_text(row, 1);
    const bool is_virtual = sqlite3_column_int(row, 2), is_table = sqlite3_column_int(row, 3);
    if (!name || !sql)
        return base_err_no_memory(err, NULL);

    if (is_virtual && vtabi_defines_ringlet_table(sql)) {
        struct vtabi_table *table = vtabi_table_find(host, "main", name);
        if (table)
            return plan_definition(plan, table, err);
        BASE_TRY(vtabi_exec(host->db, err, "PRAGMA main.table_info(%Q)", name));
        return base_err_set(err, BASE_E_BUSY, "the schema is changing; stop the application");
    }

    bool is_taken = vtabi_mirror_has_table(target, name);
    for (size_t i = 0; plan->schema && i < plan->schema->table_count; i++)
        is_taken |= sql_token_is(plan->schema->tables_by_id[i]->name, name) &&
                    !cql_keyspace_is_system(plan->schema->tables_by_id[i]->keyspace);
    note(&plan->obstacles, is_table && is_taken, base_slice_str(name),
         "the store or the target has a partitioned table of this name; rename one of them");

    const struct base_slice text = base_slice_str((const char *)sql);
    note(&plan->obstacles, is_virtual && names_partitioned(host, text, "content"),
         base_slice_str(name), "its content is a partitioned table; name a view of that instead");
    note(&plan->obstacles, sqlite3_column_int(row, 4) && names_partitioned(host, text, "delete"),
         base_slice_str(name),
         "it deletes partitioned rows when an ordinary table changes, which a cluster cannot do "
         "atomically; drop it, and delete them in a transaction of their own");
    return BASE_OK;
}

int vtab_plan_move(sqlite3 *source, sqlite3 *target, bool has_store, bool is_resumed,
                   struct vtab_move_plan *plan, struct base_err *err)
{
    struct vtabi_host *from = vtabi_host_find(source), *to = vtabi_host_find(target);
    struct vtabi_site *site;
    model_schema_release(plan->schema);
    plan->schema = NULL;
    base_buf_init_in_arena(&plan->obstacles, &plan->arena, VTABI_BUF_MAX);
    plan->losses = plan->obstacles;

    plan->to = to->default_site->session;
    BASE_TRY(node_refresh_schema(plan->to, true, err));
    BASE_TRY(vtabi_exec(source, err, "PRAGMA main.table_list")); /* connects the virtual tables */

    if (has_store) {
        BASE_TRY(vtabi_host_open_default_site(from, false, &site, err));
        vtabi_store_definitions(site, "main");
        plan->from = site->session;
        BASE_TRY(plan_store(plan, to, is_resumed, err));
    }

    sqlite3_stmt *row;
    int rc = vtabi_prepare(source, &row, err,
                           "SELECT name, sql, type = 'table' AND rootpage = 0, type <> 'trigger', "
                           "type = 'trigger' AND lower(tbl_name) IN (SELECT lower(name) FROM "
                           "main.sqlite_schema WHERE type = 'table') "
                           "FROM main.sqlite_schema WHERE type <> 'index'");
    while (rc == BASE_OK && sqlite3_step(row) == SQLITE_ROW)
        rc = plan_object(plan, from, to, row, err);
    if (base_buf_end(&plan->obstacles) || base_buf_end(&plan->losses))
        rc = base_err_no_memory(err, NULL);
    return vtabi_finalize(source, row, rc, err);
}

bool vtab_has_only_definitions(sqlite3 *source)
{
    struct vtabi_host *host = vtabi_host_find(source);
    sqlite3_stmt *row = NULL;
    if (vtabi_exec(source, NULL, "PRAGMA main.table_list") == BASE_OK) /* connects the tables */
        (void)!vtabi_prepare(
            source, &row, NULL,
            "SELECT iif(type = 'table', name, NULL), iif(name GLOB '*_columns', substr(name, 1, "
            "length(name) - 8), NULL) FROM "
            "main.sqlite_schema WHERE name NOT GLOB 'sqlite_*' AND name <> 'ringlet_owned_tables'");

    /* An object is either a definition, or the shadow table of one in the attach form. */
    bool is_definition = true;
    while (is_definition && sqlite3_step(row) == SQLITE_ROW) {
        const char *name = (const char *)sqlite3_column_text(row, 0),
                   *stem = (const char *)sqlite3_column_text(row, 1);
        const struct vtabi_table *owner = stem ? vtabi_table_find(host, "main", stem) : NULL;
        is_definition =
            name && (vtabi_table_find(host, "main", name) || (owner && owner->attached));
    }

    return row && sqlite3_finalize(row) == SQLITE_OK && is_definition &&
           vtabi_pragma_contains(source, "main", "user_version", 0, "0") &&
           vtabi_pragma_contains(source, "main", "application_id", 0, "0");
}

int vtab_plan_export(sqlite3 *source, sqlite3 *target, struct vtab_move_plan *plan,
                     char keyspace[MODEL_SHORT_NAME_LEN_MAX + 1], struct base_err *err)
{
    const struct vtabi_host *from = vtabi_host_find(source);
    struct vtabi_site *site;
    BASE_TRY(vtabi_host_open_default_site(vtabi_host_find(target), true, &site, err));
    plan->from = from->default_site->session;
    plan->to = site->session;
    if (from->keyspace[0]) {
        strcpy(keyspace, from->keyspace);
        return node_refresh_schema(plan->from, true, err);
    }

    BASE_TRY(copy_schema(plan, err));
    struct model_keyspace *chosen =
        EDIT(model_keyspace, model_schema_keyspace(plan->schema, base_slice_str(keyspace)));
    if (!chosen)
        return base_err_set(err, BASE_E_NOTFOUND, "keyspace %s has been dropped", keyspace);

    for (size_t i = 0; i < chosen->table_count; i++)
        BASE_TRY(node_remove_owning_db(&plan->schema->arena, EDIT(model_table, chosen->tables[i])));
    rename_keyspace(chosen, BASE_SLICE_LIT(NODE_DEFAULT_KEYSPACE));
    plan->schema->keyspaces = chosen;
    plan->schema->keyspace_count = 1;
    strcpy(keyspace, NODE_DEFAULT_KEYSPACE);
    return BASE_OK;
}

/* The definition form adopts the table. One that has no definition is attached. */
static int define_table(struct vtabi_site *site, const struct model_schema *schema,
                        const struct model_table *table, struct base_err *err)
{
    const struct base_slice name = vtabi_get_sql_name(table);
    char *arguments = vtabi_get_arguments(site->node, schema, table);
    if (arguments && !arguments[0])
        arguments = sqlite3_mprintf("%z\"%.*w\".\"%.*w\"", arguments,
                                    BASE_SLICE_ARG(table->keyspace), BASE_SLICE_ARG(table->name));

    const int rc = arguments ? vtabi_exec(site->host->db, err,
                                          "CREATE VIRTUAL TABLE \"%.*w\" USING ringlet(%s)",
                                          BASE_SLICE_ARG(name), arguments)
                             : base_err_no_memory(err, NULL);
    sqlite3_free(arguments);
    return rc;
}

int vtab_define_tables(sqlite3 *db, struct base_err *err)
{
    struct vtabi_site *site;
    BASE_TRY(vtabi_host_open_default_site(vtabi_host_find(db), false, &site, err));
    BASE_TRY(vtabi_exec(db, err, "BEGIN; DROP VIEW IF EXISTS " VTABI_NOTICE));

    struct model_schema *schema = node_schema(site->node);
    const struct model_keyspace *all =
        model_schema_keyspace(schema, BASE_SLICE_LIT(NODE_DEFAULT_KEYSPACE));
    int rc = BASE_OK;
    for (size_t i = 0; rc == BASE_OK && all && i < all->table_count; i++)
        if (vtabi_get_sql_name(all->tables[i]).len && !model_table_is_hidden(all->tables[i]))
            rc = define_table(site, schema, all->tables[i], err);
    model_schema_release(schema);
    return rc == BASE_OK ? vtabi_exec(db, err, "COMMIT") : rc;
}

int vtab_remove_definitions(sqlite3 *copy, struct base_err *err)
{
    BASE_TRY(vtabi_exec(copy, err,
                        "PRAGMA synchronous = OFF; PRAGMA journal_mode = OFF; PRAGMA "
                        "writable_schema = ON; PRAGMA main.table_list"));
    for (struct vtabi_table *table = vtabi_host_find(copy)->tables; table; table = table->next)
        BASE_TRY(vtabi_shadow_drop(table, err));

    BASE_TRY(vtabi_exec(copy, err, "DROP TABLE IF EXISTS main.ringlet_owned_tables"));
    BASE_TRY(vtabi_delete_definitions(copy, err));
    return vtabi_exec(copy, err, VTABI_INSERT_NOTICE, VTABI_NOTICE_SQL);
}
