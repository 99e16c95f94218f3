/* The virtual table module: creates, connects, renames and drops tables.
 *
 * A table in the definition form lists its columns. One in the attach form only names an existing
 * CQL table, and uses the definition that is stored with it. A shadow table in the SQLite database
 * records its columns.
 *
 * 1. xConnect never fails because the data is unavailable. The columns then come from the
 *    definition's text or the shadow table, and the first use reports the error. DROP, RENAME and
 *    .schema work without the node.
 * 2. xDestroy never removes data, because a ROLLBACK may restore the table. An owned table is
 *    removed after the commit (vtab/schema/owned.c), and one of a mirror by the commit
 *    (vtab/schema/drops.c). Any other is only detached.
 * 3. Columns are declared in the order that they had when the table was created, which the
 *    definition or the shadow table records. Columns that were added later follow
 *    (vtabi_list_columns). */
#include "vtab/module.h"
#include "features/admin/admin.h"
#include "model/schema/database.h"
#include "model/sql/text/alter.h"
#include "model/sql/text/times.h"
#include "node/query/create_table.h"
#include "node/query/owned_tables.h"
#include "vtab/backup/backup.h"
#include "vtab/connection/mixed.h"
#include "vtab/connection/pragmas.h"
#include "vtab/connection/txn.h"
#include "vtab/pages/vfs.h"
#include "vtab/plan/cost.h"
#include "vtab/schema/aliases.h"
#include "vtab/schema/drops.h"
#include "vtab/schema/inline_indexes.h"
#include "vtab/schema/lifetime.h"
#include "vtab/schema/mirror.h"
#include "vtab/schema/owned.h"
#include "vtab/schema/partitioned.h"
#include "vtab/schema/registry.h"
#include "vtab/schema/steps.h"
#include "vtab/sqlite/peek.h"
#include "vtab/sqlite/statement.h"
#include "vtab/write/write.h"

/* Create and connect. */

static void writer_for_each_buffer(struct vtabi_writer *writer, void (*apply)(struct base_buf *buf))
{
    struct base_buf *bufs[] = {&writer->value,
                               &writer->pk,
                               &writer->pkey,
                               &writer->ckey,
                               &writer->originals,
                               &writer->row,
                               &writer->static_row,
                               &writer->mutation,
                               &writer->old_key,
                               &writer->columns.lists,
                               &writer->columns.merged,
                               &writer->columns.text,
                               &writer->deferred.mutations,
                               &writer->deferred.is_default};

    for (size_t i = 0; i < BASE_COUNT(bufs); i++)
        apply(bufs[i]);
}

static void writer_buf_init(struct base_buf *buf)
{
    base_buf_init(buf, VTABI_BUF_MAX);
}

static void table_free(struct vtabi_table *table)
{
    struct vtabi_table **at = &table->host->tables;
    while (*at != table)
        at = &(*at)->next;
    *at = table->next;

    vtabi_end_statement_rows(table, true);
    vtabi_txn_leave(table);
    vtabi_cursor_free(table->spare_cursor);

    vtabi_key_set_clear(&table->updated_keys);
    vtabi_key_set_clear(&table->replaced_keys);
    vtabi_key_set_clear(&table->static_increments);
    vtabi_binding_release(table->binding);
    writer_for_each_buffer(table->writer, base_buf_fini);
    base_arena_fini(&table->arena);
    base_arena_fini(&table->constraint_arena);

    sqlite3_free(table->schema);
    sqlite3_free(table->name);
    vtabi_host_release(table->host);
    sqlite3_free(table);
}

static struct vtabi_table *table_new(struct vtabi_host *host, const char *const *argv)
{
    struct vtabi_table *table = sqlite3_malloc64(sizeof *table + sizeof *table->writer);
    if (!table)
        return NULL;

    *table = (struct vtabi_table){.host = host, .next = host->tables, .scan_consistency = -1};
    host->tables = table;
    vtabi_host_acquire(host);

    base_arena_init(&table->arena);
    base_arena_init(&table->constraint_arena);
    table->writer = (struct vtabi_writer *)(table + 1);
    *table->writer = (struct vtabi_writer){0};
    writer_for_each_buffer(table->writer, writer_buf_init);
    base_buf_init_shared(&table->writer->mutation, VTABI_BUF_MAX);

    table->schema = sqlite3_mprintf("%s", argv[1]);
    table->name = sqlite3_mprintf("%s", argv[2]);
    if (!table->schema || !table->name) {
        table_free(table);
        return NULL;
    }
    return table;
}

/* Returns the definition's columns in CQL, for the user-defined types that exist now. */
static int translate_columns(struct vtabi_table *table, const struct sql_definition *definition,
                             struct base_slice *out, struct base_err *err)
{
    BASE_TRY(node_refresh_schema(table->site->session, false, err));
    struct model_schema *schema = node_schema(table->site->node);
    int rc = sql_definition_resolve_types(&table->arena, definition, schema, out, err);
    model_schema_release(schema);
    return rc;
}

/* Returns true if the definition is in an attached database, takes its keyspace from that
 * database's name, and the store or cluster of the open site has no such keyspace. */
static bool lacks_implied_keyspace(const struct vtabi_table *table,
                                   const struct sql_definition *definition)
{
    struct model_schema *schema = node_schema(table->site->node);
    const bool exists = model_schema_keyspace(schema, table->keyspace) != NULL;
    model_schema_release(schema);
    return !exists && definition->omits_keyspace &&
           !base_slice_equal(table->keyspace, BASE_SLICE_LIT(NODE_DEFAULT_KEYSPACE));
}

/* Returns true if the definition is of the kind that owns its table. The site must be open. */
static bool can_own_table(const struct vtabi_table *table, const struct sql_definition *definition)
{
    if (!table->is_anonymous || !vtabi_site_can(table->site, VTABI_OWN_TABLES))
        return false;
    const char *file = vtabi_get_path(table->host->db, table->schema);
    return strcmp(table->schema, "main") == 0 || table->is_temporary ||
           (file && lacks_implied_keyspace(table, definition));
}

/* Creates the CQL table of a definition that does not own it, or checks that the existing one
 * matches. */
static int create_or_compare(struct vtabi_table *table, const struct sql_definition *definition,
                             struct base_err *err)
{
    struct node_definition cql = {.keyspace = table->keyspace,
                                  .name = table->cql_name,
                                  .columns = definition->columns,
                                  .with = definition->with,
                                  .sql = definition->stored_text,
                                  .refusal = definition->generator_error};
    if (table->is_mirrored) {
        cql.sql_name = table->name;
        cql.sql_options = sql_definition_get_own_options(definition);
        if (!cql.refusal)
            BASE_TRY(admin_create_keyspace(table->site->session, table->host->keyspace, err));
    }

    bool exists;
    BASE_TRY(vtabi_steps_create(table->site, cql, &exists, err));
    if (!exists)
        return BASE_OK;
    if (table->is_mirrored && !vtabi_is_running(table->host->db, "CREATE VIRTUAL TABLE IF"))
        return base_err_set(err, BASE_E_EXISTS, "table %s already exists", table->name);

    struct model_schema *schema;
    const struct model_table *found;
    int rc = vtabi_table_look_up(table, &schema, &found, err);
    if (rc == BASE_OK && !table->is_mirrored)
        rc = vtabi_check_definition(table, definition, schema, found, err);
    model_schema_release(schema);
    return rc;
}

/* Opens the site. In the definition form, also creates or finds the CQL table. */
static int create_in_node(struct vtabi_table *table, struct sql_definition definition,
                          struct base_err *err)
{
    /* A definition that can only attach an existing table must not create a store either. */
    int rc = vtabi_site_open(table->site, NULL, 0, !definition.generator_error, err);
    if (rc == BASE_E_NOTFOUND && definition.generator_error)
        return base_err_set(err, BASE_E_INVALID, "%s", definition.generator_error);
    BASE_TRY(rc);

    const bool owns = can_own_table(table, &definition);
    if (owns)
        table->keyspace = definition.keyspace = BASE_SLICE_LIT(NODE_DEFAULT_KEYSPACE);
    if (!definition.attach)
        BASE_TRY(translate_columns(table, &definition, &definition.columns, err));

    if (owns)
        return vtabi_owned_create(table, &definition, err);

    if (table->is_anonymous && !table->is_mirrored)
        BASE_TRY(vtabi_owned_prepare_attach(table, err));
    if (table->is_mirrored)
        BASE_TRY(vtabi_drops_check_create(table, err));
    BASE_TRY(vtabi_owned_check_alias(table, err));
    if (definition.attach)
        return BASE_OK;

    if (!table->is_mirrored)
        BASE_TRY(vtabi_lifetime_check_shared(table, err));
    rc = create_or_compare(table, &definition, err);
    if (rc == BASE_E_NOTFOUND && lacks_implied_keyspace(table, &definition))
        return base_err_set(
            err, rc,
            "Keyspace '%.*s' doesn't exist, and a table of the attached database %s "
            "uses it by default; create that keyspace, or add keyspace='" NODE_DEFAULT_KEYSPACE
            "' to the definition",
            BASE_SLICE_ARG(table->keyspace), table->schema);
    return rc;
}

/* Opens the site for xConnect. If the site is a cluster that is not connected yet and the shadow
 * table records the columns, returns CLOSED instead, so that the caller declares the recorded
 * columns without any network I/O. A shadow table that lacks the collations is not enough, because
 * only the cluster can supply them. */
static int connect_to_node(struct vtabi_table *table, const struct sql_definition *definition,
                           const struct vtabi_shadow *shadow, struct base_err *err)
{
    if (table->site->location && !table->site->node && shadow->count && !shadow->lacks_collations)
        return base_err_set(err, BASE_E_CLOSED, "%s is not connected yet", table->site->dir);

    BASE_TRY(vtabi_site_open(table->site, NULL, 0, false, err));
    if (!table->is_owned && can_own_table(table, definition))
        BASE_TRY(vtabi_owned_find_lost_record(table, err));

    if (!table->is_owned)
        return BASE_OK;

    table->keyspace = BASE_SLICE_LIT(NODE_DEFAULT_KEYSPACE);
    struct model_schema *schema = node_schema(table->site->node);
    const struct model_table *found = vtabi_owned_find(table, table->site, schema);
    const struct node_cql_name name = node_make_preferred_name(table->name, table->id);
    const bool is_misnamed = found && !base_slice_equal(found->name, base_slice_str(name.text));
    model_schema_release(schema);

    if (is_misnamed || !table->site->is_recovered)
        vtabi_owned_recover(table->site, table->schema);
    return BASE_OK;
}

/* Sets the table's columns to those in the node's schema, allocated in the table's arena. */
static int get_schema_columns(struct vtabi_table *table, const struct sql_definition *definition,
                              const struct vtabi_shadow *recorded, struct base_err *err)
{
    struct model_schema *schema;
    const struct model_table *found;
    int rc = vtabi_table_look_up(table, &schema, &found, err);
    if (rc == BASE_OK) {
        const bool may_be_replaced = !table->attached && !vtabi_table_is_found_by_id(table, found);
        table->declared =
            vtabi_list_columns(table, schema, found, *definition, recorded, may_be_replaced);
        rc = table->declared ? BASE_OK : base_err_no_memory(err, NULL);
    }
    model_schema_release(schema);
    return rc;
}

/* Appends a "did you mean" suggestion to the error, if there is one. */
static void append_spelling_suggestion(const struct vtabi_table *table,
                                       const struct sql_definition *definition,
                                       struct base_err *err)
{
    struct model_schema *schema =
        table->site && table->site->node ? node_schema(table->site->node) : NULL;
    sql_definition_suggest_spelling(definition, schema, err);
    model_schema_release(schema);
}

/* Sets the site of a table that is being created or connected, unless it has no access to it. */
static int resolve_initial_site(struct vtabi_table *table, bool create, struct base_err *err)
{
    struct vtabi_site *site;
    BASE_TRY(vtabi_host_resolve_table_site(table, &site, err));
    if (create && table->node_spec.len && site->origin < VTABI_ORIGIN_CREATE)
        site->origin = VTABI_ORIGIN_CREATE;
    const enum vtabi_access access = vtabi_get_access(site, table->schema);
    if (access == VTABI_ACCESS_NONE || (access == VTABI_ACCESS_DIRECT && !table->node_spec.len))
        return vtabi_refuse_access(site, err);
    table->site = site;
    table->may_use_site = access == VTABI_ACCESS_FULL;
    table->is_direct_only = access == VTABI_ACCESS_DIRECT;
    return BASE_OK;
}

/* Sets the columns to declare: the node's if it is available, otherwise, for xConnect, those
 * that the definition or the shadow table records. */
static int find_columns(struct vtabi_table *table, const struct sql_definition *definition,
                        bool create, struct base_err *err)
{
    struct vtabi_shadow recorded = {.columns = definition->declared,
                                    .count = definition->column_count};
    if (definition->attach && !create)
        BASE_TRY(vtabi_shadow_read(table, &recorded, err));

    /* Only the CQL type shows whether an earlier release has created such a column. */
    for (int i = 0; i < recorded.count; i++)
        recorded.lacks_collations |= model_sql_is_datetime_us(recorded.columns[i].type);

    int rc = resolve_initial_site(table, create, err);
    if (rc == BASE_OK && create)
        rc = create_in_node(table, *definition, err);
    else if (rc == BASE_OK)
        rc = connect_to_node(table, definition, &recorded, err);
    if (rc == BASE_OK)
        rc = get_schema_columns(table, definition, &recorded, err);
    if (rc == BASE_OK) {
        vtabi_lifetime_claim(table, create);
        return rc;
    }

    if (create) {
        append_spelling_suggestion(table, definition, err);
    } else if (recorded.count) {
        table->declared = recorded.columns;
        table->column_count = recorded.count;
        rc = BASE_OK;
    } else if (rc == BASE_E_NOTFOUND && table->site && table->site->node) {
        /* The CQL table was dropped, and a database without a file has no shadow table. SQLite
         * cannot drop a table that it cannot connect, so a placeholder is declared. */
        table->column_count = 1;
        table->declared = base_arena_alloc(&table->arena, sizeof *table->declared);
        if (!table->declared)
            return base_err_no_memory(err, NULL);
        *table->declared = (struct sql_declared_column){
            .name = BASE_SLICE_LIT("missing_table"), .sql_type = "TEXT", .collation = "BINARY"};
        rc = BASE_OK;
    }
    return rc;
}

/* Tests whether the table uses the data directory that belongs to its own database. Like an FTS5
 * table, it then gives that database's views and triggers no access to anything outside it, and can
 * be declared SQLITE_VTAB_INNOCUOUS. */
static bool is_self_contained(const struct vtabi_table *table)
{
    const char *file = vtabi_get_path(table->host->db, table->schema);
    return table->site && table->site->node && !table->node_spec.len &&
           !table->host->default_site && (file || strcmp(table->schema, "main") == 0);
}

/* Sets the keyspace of a definition that names none. One in a file means the same table on every
 * connection, and a temporary table is private to its connection. */
static void choose_keyspace(const struct vtabi_table *table, struct sql_definition *definition)
{
    const char *implied = table->host->implied_keyspace;
    const bool is_private =
        strcmp(table->schema, "temp") == 0 && !definition->names_table && !definition->attach;
    const char *file = sqlite3_db_filename(table->host->db, table->schema);
    if (!implied || is_private || definition->node_spec.len || (file && file[0])) {
        definition->keyspace = BASE_SLICE_LIT(NODE_DEFAULT_KEYSPACE);
    } else {
        definition->keyspace = base_slice_str(implied);
        definition->omits_keyspace = false;
    }
}

/* Does the work of xCreate, if `create` is set, or of xConnect: parses the definition, finds the
 * columns and declares them to SQLite. */
static int table_setup(struct vtabi_table *table, int argc, const char *const *argv, bool create,
                       struct base_err *err)
{
    struct sql_definition definition;
    BASE_TRY(sql_definition_parse(&table->arena, argc, argv, &definition, err));

    if (create && definition.ignored_text_error)
        return base_err_set(err, BASE_E_SYNTAX, "%s", definition.ignored_text_error);
    if (create && definition.removed_constraint)
        return base_err_set(err, BASE_E_INVALID, SQL_CONSTRAINT_REFUSAL,
                            definition.removed_constraint);
    for (int i = 0; create && i < definition.column_count; i++)
        BASE_TRY(sql_check_visible(&definition.declared[i], err));

    /* A definition gets into a replicated file only by a copy of pages, and can only be dropped. */
    const bool is_replicated = vtabi_file_find(table->host->db, table->schema) != NULL;
    if (create || !is_replicated)
        BASE_TRY(vtabi_mirror_resolve(table, &definition, err));
    if (model_is_database_table(definition.table))
        return base_err_set(err, BASE_E_INVALID,
                            "the name %.*s is reserved for the pages of the replicated database",
                            BASE_SLICE_ARG(definition.table));
    if (is_replicated && table->is_mirrored)
        return vtabi_partitioned_move(table, &definition, err);
    if (create)
        BASE_TRY(vtabi_partitioned_check_name(table, table->name, err));

    if (!definition.keyspace.len)
        choose_keyspace(table, &definition);

    table->keyspace = definition.keyspace;
    table->cql_name = definition.table;
    table->node_spec = definition.node_spec;
    table->is_renamable = definition.names_table;
    table->attached = definition.attach;
    table->long_names_only = definition.long_names_only;
    table->allows_filtering = definition.allows_filtering;
    table->last_write_wins = table->declares_last_write_wins = definition.last_write_wins;
    table->rejects_duplicates = definition.rejects_duplicates;
    table->removed_constraint = definition.removed_constraint;
    if (!table->is_mirrored)
        table->definition_to_store = definition.stored_text;
    table->is_anonymous = definition.omits_keyspace && !definition.names_table &&
                          !definition.attach && !is_replicated;
    table->is_temporary = table->is_anonymous && strcmp(table->schema, "temp") == 0;

    const struct base_slice own_keyspace = base_slice_str(table->host->keyspace);
    if (own_keyspace.len && !base_slice_equal(table->keyspace, own_keyspace) &&
        !table->is_temporary)
        BASE_TRY(vtabi_check_admin(table->host, "a table of another keyspace", err));

    if (!create && table->is_anonymous && !table->is_mirrored) {
        sqlite3 *reader = vtabi_peek_begin(table->host->db, table->schema);
        const int rc = vtabi_registry_find(reader, table->schema, table->name, &table->is_owned,
                                           &table->id, err);
        vtabi_peek_end(table->host->db, reader);
        BASE_TRY(rc);
    }

    BASE_TRY(find_columns(table, &definition, create, err));
    BASE_TRY(vtabi_declare_table(table, err));
    if (!create)
        return BASE_OK;

    if (table->attached)
        BASE_TRY(vtabi_shadow_create(table, err));
    else
        BASE_TRY(vtabi_create_declared_indexes(table, err));
    BASE_TRY(vtabi_create_inline_indexes(table, &definition, err));

    /* The record of an owned table without node= has its own notice. */
    if (vtabi_get_path(table->host->db, table->schema) &&
        (!table->is_owned || table->node_spec.len))
        BASE_TRY(vtabi_registry_put_notice(table->host->db, table->schema, err));

    if (table->is_mirrored && !table->attached)
        BASE_TRY(vtabi_partitioned_remember(table, definition.arguments, err));
    if (table->is_mirrored)
        BASE_TRY(vtabi_aliases_update(table->host));
    if (table->definition_to_store.len)
        vtabi_store_definition(table);
    return vtabi_txn_join(table, err); /* a created table gets no xBegin */
}

/* Keeps a script that goes on after a failed CREATE from dropping the table that it was rebuilding.
 * A transaction needs an open site for that, which a refused definition may not have yet. */
static void note_failed_create(struct vtabi_table *table)
{
    if (!table->site && !sqlite3_get_autocommit(table->host->db) &&
        resolve_initial_site(table, false, NULL) == BASE_OK)
        (void)!vtabi_site_open(table->site, NULL, 0, false, NULL);
    vtabi_txn_note_failed_copy(table);
}

static int create_or_connect(sqlite3 *db, void *aux, int argc, const char *const *argv,
                             sqlite3_vtab **out, char **message, bool create)
{
    struct base_err err = {0};
    struct vtabi_table *table = table_new(aux, argv);
    *out = NULL;
    if (!table)
        return SQLITE_NOMEM;

    vtabi_pragmas_watch(table->host, table->schema);
    int rc = table_setup(table, argc, argv, create, &err);

    /* Recent versions of SQLite load no schema beside another statement. They would repeat the
     * CREATE with the table of this attempt, and IF NOT EXISTS would then do nothing. */
    if (rc == BASE_E_STALE && create && vtabi_running_statement_count(db) > 1)
        rc = base_err_set(&err, BASE_E_INVALID,
                          "cannot create %s, because the schema has changed while another "
                          "statement is running; finish that statement, and try again",
                          table->name);

    if (rc != BASE_OK) {
        *message = sqlite3_mprintf("%s", err.text[0] ? err.text : base_err_describe(rc));
        if (create && table->is_owned)
            vtabi_owned_cancel_create(table);
        if (create)
            note_failed_create(table);
        const bool may_repeat = !create || table->is_mirrored;
        table_free(table);

        /* If another connection has changed the database's schema, SQLite must load it again.
         * Recent versions do not do so for the statements that xCreate runs. */
        return may_repeat && rc == BASE_E_STALE ? SQLITE_SCHEMA : vtabi_sqlite_code(rc);
    }

    table->is_new = create;
    table->host->has_failed_rebuild &= !create;
    (void)sqlite3_vtab_config(db, SQLITE_VTAB_CONSTRAINT_SUPPORT, 1);
    if (table->is_direct_only) {
        (void)sqlite3_vtab_config(db, SQLITE_VTAB_DIRECTONLY);
    } else if (is_self_contained(table)) {
        (void)sqlite3_vtab_config(db, SQLITE_VTAB_INNOCUOUS);
        table->innocuous_site = table->site;
    }

    *out = &table->base;
    return SQLITE_OK;
}

static int module_create(sqlite3 *db, void *aux, int argc, const char *const *argv,
                         sqlite3_vtab **out, char **message)
{
    return create_or_connect(db, aux, argc, argv, out, message, true);
}

static int module_connect(sqlite3 *db, void *aux, int argc, const char *const *argv,
                          sqlite3_vtab **out, char **message)
{
    return create_or_connect(db, aux, argc, argv, out, message, false);
}

/* Implements xConnect for an alias, with the definition that the mirror has or is about to get. */
static int connect_alias(sqlite3 *db, void *aux, int argc, const char *const *argv,
                         sqlite3_vtab **out, char **message)
{
    struct vtabi_alias *alias = aux;
    struct base_err err = {0};
    (void)argc;
    if (vtabi_alias_connect(alias, argv[1], argv[2], &err) != BASE_OK) {
        *message = sqlite3_mprintf("%s", err.text);
        return SQLITE_ERROR;
    }

    char *arguments = vtabi_partitioned_get_arguments(alias->host, alias->name);
    if (!arguments)
        return SQLITE_NOMEM;
    const char *const own[] = {"ringlet", VTABI_PARTITIONED, alias->name, arguments};
    const int code = module_connect(db, alias->host, 3 + !!arguments[0], own, out, message);
    sqlite3_free(arguments);
    BASE_TRY(code);

    /* The table belongs to the keyspace of the schema that uses it (see is_self_contained()). */
    ((struct vtabi_table *)*out)->alias = alias;
    return sqlite3_vtab_config(db, SQLITE_VTAB_INNOCUOUS);
}

static int module_disconnect(sqlite3_vtab *vtab)
{
    table_free((struct vtabi_table *)vtab);
    return SQLITE_OK;
}

/* Returns INVALID for the RENAME of a table in the cluster `site`. After a DROP it is the last step
 * of a rebuild, whose other steps must then not commit. */
static int refuse_rename(const struct vtabi_table *table, struct vtabi_site *site,
                         struct base_err *err)
{
    site->has_refused_rebuild |= site->has_dropped;
    return base_err_set(err, BASE_E_INVALID, "cannot rename table %s: " VTABI_NO_REBUILD,
                        table->name);
}

/* Renames an owned table, or drops it if `name` is NULL. This works without the store. In a cluster
 * DROP only detaches the table, and RENAME is refused. */
static int change_owned_table(struct vtabi_table *table, const char *name, struct base_err *err)
{
    struct vtabi_site *site;
    BASE_TRY(vtabi_host_resolve_table_site(table, &site, err));
    const bool is_open = !site->location &&
                         vtabi_get_access(site, table->schema) != VTABI_ACCESS_NONE &&
                         vtabi_site_open(site, NULL, 0, false, NULL) == BASE_OK;
    const bool is_cluster = site->location || (is_open && !vtabi_site_can(site, VTABI_OWN_TABLES));
    if (is_cluster && name)
        return refuse_rename(table, site, err);
    if (is_cluster)
        return vtabi_owned_detach(table, err);

    const bool may_change = is_open && vtabi_check_files_writable(site, NULL) == BASE_OK;
    return vtabi_owned_change(table, may_change ? site : NULL, name, err);
}

/* Implements xDestroy. It refuses to detach a table that the current transaction has written.
 * SQLite calls neither xSync nor xRollback for a dropped table, so those writes would be lost or
 * would survive a ROLLBACK. */
static int module_destroy(sqlite3_vtab *vtab)
{
    struct vtabi_table *table = (struct vtabi_table *)vtab;
    struct base_err err = {0};
    if (table->joined && table->wrote && !table->is_mirrored &&
        !(table->is_owned && vtabi_site_can(table->site, VTABI_OWN_TABLES)))
        return SQLITE_LOCKED;

    int rc = vtabi_txn_prepare_drop(table, &err);
    if (rc == BASE_OK)
        rc = vtabi_lifetime_note_change(table, true, &err);
    if (rc == BASE_OK && table->is_mirrored)
        rc = vtabi_drops_add(table, &err);
    else if (rc == BASE_OK && table->is_owned)
        rc = change_owned_table(table, NULL, &err);
    else if (rc == BASE_OK && table->is_anonymous)
        rc = vtabi_owned_detach(table, &err);
    if (rc == BASE_OK)
        rc = vtabi_shadow_drop(table, &err);
    if (rc != BASE_OK) {
        /* SQLite discards the message of xDestroy and shows only the text of the result code. */
        sqlite3_log(SQLITE_ERROR, "%s", err.text);
        return rc == BASE_E_EXISTS ? SQLITE_CONSTRAINT_VTAB : vtabi_sqlite_code(rc);
    }

    if (table->is_mirrored)
        vtabi_partitioned_note_drop(table);
    vtabi_txn_note_drop(table->host);
    table_free(table);
    return SQLITE_OK;
}

static int module_rename(sqlite3_vtab *vtab, const char *name)
{
    struct vtabi_table *table = (struct vtabi_table *)vtab;
    struct base_err err = {0};
    struct vtabi_site *site = table->site;
    if (!table->is_renamable && site &&
        (site->location || (site->node && !vtabi_site_can(site, VTABI_OWN_TABLES))))
        return vtabi_report_status(vtab, refuse_rename(table, site, &err), &err);

    if (!table->is_renamable && !table->is_owned) {
        base_err_set(&err, BASE_E_INVALID,
                     "%s is named after %.*s.%.*s: to use another name, create it with "
                     "table='%.*s' or attach "
                     "%.*s.%.*s",
                     table->name, BASE_SLICE_ARG(table->keyspace), BASE_SLICE_ARG(table->cql_name),
                     BASE_SLICE_ARG(table->cql_name), BASE_SLICE_ARG(table->keyspace),
                     BASE_SLICE_ARG(table->cql_name));
        return vtabi_report_status(vtab, BASE_E_INVALID, &err);
    }

    char *copy = sqlite3_mprintf("%s", name);
    if (!copy)
        return SQLITE_NOMEM;

    int rc = vtabi_lifetime_note_change(table, false, &err);
    if (rc == BASE_OK && table->is_owned)
        rc = change_owned_table(table, name, &err);
    else if (rc == BASE_OK)
        rc = vtabi_shadow_rename(table, name, &err);
    if (rc != BASE_OK) {
        sqlite3_free(copy);
        return vtabi_report_status(vtab, rc, &err);
    }

    sqlite3_free(table->name);
    table->name = copy;
    return SQLITE_OK;
}

/* Refuses a write through a read-only connection. SQLite has checked PRAGMA query_only and the
 * database that holds the table, but that may be `temp` or an in-memory schema. */
static int prepare_for_writes(struct vtabi_table *table, struct base_err *err)
{
    BASE_TRY(vtabi_table_bind(table, err));
    BASE_TRY(vtabi_check_files_writable(table->site, err));
    BASE_TRY(node_enable_writes(table->site->node, err));
    if (BASE_UNLIKELY(table->site->drops != NULL))
        BASE_TRY(vtabi_owned_check_alias(table, err));

    if (BASE_UNLIKELY(table->binding->has_unusable_constraints))
        BASE_TRY(vtabi_load_constraints(table, table->binding, err));
    if (BASE_UNLIKELY(table->definition_to_store.len) && vtabi_store_definition(table))
        vtabi_store_definitions(table->site, table->schema);

    if (!table->has_warned &&
        (table->has_warned = node_describe_floor(table->site->node, table->binding->table, err)))
        sqlite3_log(SQLITE_WARNING, "ringlet: %s", base_err_text(err));
    return BASE_OK;
}

/* Sets table->may_write, and returns a SQLite result code. */
static int check_write(struct vtabi_table *table)
{
    struct base_err err;
    base_err_clear(&err);
    const int rc = prepare_for_writes(table, &err);
    table->may_write = rc == BASE_OK;
    return vtabi_report_status(&table->base, rc, &err);
}

/* Returns the result for a statement that has failed with `rc`. If the cause is an outdated
 * declaration, SQLite connects the table again. SQLITE_SCHEMA then makes it repeat the statement,
 * which is correct only if that has neither written nor returned a row. */
static int recover_declaration(struct vtabi_table *table, int rc, bool is_before_writes)
{
    const bool may_repeat = is_before_writes || vtabi_is_first_step_of_query(table->host->db);
    if (table->is_outdated && vtabi_host_reset_schema(table->host) && may_repeat)
        return SQLITE_SCHEMA;
    return vtabi_txn_note_result(table, rc);
}

static int module_filter(sqlite3_vtab_cursor *cursor, int plan_number, const char *plan, int argc,
                         sqlite3_value **argv)
{
    const int rc = vtabi_cursor_filter(cursor, plan_number, plan, argc, argv);
    if (BASE_LIKELY(rc == SQLITE_OK))
        return rc;

    /* The LIMIT of a write is evaluated before any row changes, and SQLite now knows the table. */
    struct vtabi_table *table = (struct vtabi_table *)cursor->pVtab;
    const bool may_repeat = table->has_rowid_plan;
    table->has_rowid_plan = false;
    return may_repeat ? SQLITE_SCHEMA : recover_declaration(table, rc, false);
}

/* Returns a SQLite result code, which is SQLITE_OK if the running statement may use an alias. */
static int check_alias(struct vtabi_table *table,
                       int (*check)(struct vtabi_table *, struct base_err *), bool is_before_writes)
{
    struct base_err err;
    base_err_clear(&err);
    const int rc = vtabi_report_status(&table->base, check(table, &err), &err);
    return rc == SQLITE_OK ? rc : recover_declaration(table, rc, is_before_writes);
}

static int open_alias(sqlite3_vtab *vtab, sqlite3_vtab_cursor **out)
{
    BASE_TRY(check_alias((struct vtabi_table *)vtab, vtabi_alias_check_use, false));
    return vtabi_cursor_open(vtab, out);
}

static int filter_alias(sqlite3_vtab_cursor *cursor, int plan_number, const char *plan, int argc,
                        sqlite3_value **argv)
{
    struct base_err err;
    base_err_clear(&err);
    BASE_TRY(vtabi_report_status(
        cursor->pVtab, vtabi_alias_check_read((struct vtabi_table *)cursor->pVtab, &err), &err));
    return module_filter(cursor, plan_number, plan, argc, argv);
}

/* The slow-query log times a write outside BEGIN from xBegin, and a COMMIT from xSync. */
static int module_begin(sqlite3_vtab *vtab)
{
    struct vtabi_table *table = (struct vtabi_table *)vtab;
    table->write_usage = (struct vtabi_usage){0};
    if (sqlite3_get_autocommit(table->host->db))
        vtabi_usage_begin(&table->write_usage, table->site);

    if (table->alias)
        BASE_TRY(check_alias(table, vtabi_alias_check_write, true));
    const int rc = check_write(table);
    if (rc != SQLITE_OK)
        return recover_declaration(table, rc, true);
    return vtabi_txn_begin(vtab);
}

static int module_sync(sqlite3_vtab *vtab)
{
    struct vtabi_table *table = (struct vtabi_table *)vtab;
    if (!table->write_usage.began_ns && table->write_usage.rows)
        vtabi_usage_begin(&table->write_usage, table->site);
    vtabi_end_statement_rows(table, false);
    return vtabi_txn_sync(vtab);
}

static int module_commit(sqlite3_vtab *vtab)
{
    struct vtabi_table *table = (struct vtabi_table *)vtab;
    const int rc = vtabi_txn_commit(vtab);
    const uint64_t rows = table->write_usage.rows;
    vtabi_usage_end(&table->write_usage, table, "write", NULL);
    vtabi_review_sizes_after_commit(table, rows);
    return rc;
}

static int module_rollback(sqlite3_vtab *vtab)
{
    struct vtabi_table *table = (struct vtabi_table *)vtab;
    vtabi_end_statement_rows(table, true);
    const int rc = vtabi_txn_rollback(vtab);
    table->write_usage.has_failed = true;
    vtabi_usage_end(&table->write_usage, table, "write", NULL);
    return rc;
}

static int module_savepoint(sqlite3_vtab *vtab, int level)
{
    vtabi_end_statement_rows((struct vtabi_table *)vtab, false);
    return vtabi_txn_savepoint(vtab, level);
}

static int module_release(sqlite3_vtab *vtab, int level)
{
    vtabi_end_statement_rows((struct vtabi_table *)vtab, false);
    return vtabi_txn_release(vtab, level);
}

static int module_rollback_to(sqlite3_vtab *vtab, int level)
{
    vtabi_end_statement_rows((struct vtabi_table *)vtab, true);
    return vtabi_txn_rollback_to(vtab, level);
}

/* Implements xUpdate. SQLite does not call xBegin for a table that was created in the current
 * transaction, so the first write to such a table does that work here. */
static int module_update(sqlite3_vtab *vtab, int argc, sqlite3_value **argv, sqlite3_int64 *rowid)
{
    struct vtabi_table *table = (struct vtabi_table *)vtab;
    int rc = SQLITE_OK;
    if (BASE_UNLIKELY(!table->may_write) && (rc = check_write(table)) == SQLITE_OK)
        rc = vtabi_txn_begin_created(vtab);

    /* Outside BEGIN, the result is the same for all rows. */
    if (rc == SQLITE_OK && (argc == 1 || table->host->unlogged) &&
        !(table->wrote && sqlite3_get_autocommit(table->host->db))) {
        struct base_err err;
        base_err_clear(&err);
        rc = vtabi_report_status(vtab, vtabi_mixed_check_write(table->site, argc == 1, &err), &err);
    }
    if (rc == SQLITE_OK)
        rc = vtabi_update(vtab, argc, argv, rowid);
    table->has_statement_write = true;
    table->write_usage.rows += rc == SQLITE_OK;
    vtabi_count_rows(&table->host->row_counts.written, rc == SQLITE_OK);
    if (BASE_LIKELY(rc == SQLITE_OK))
        return rc;
    return vtabi_txn_note_result(table, rc);
}

/* Implements xIntegrity for a table in a data directory. A cluster is not contacted. */
static int module_check_integrity(sqlite3_vtab *vtab, const char *schema, const char *name,
                                  int flags, char **problem)
{
    struct vtabi_table *table = (struct vtabi_table *)vtab;
    struct vtabi_site *site;
    struct base_err err = {0};
    (void)flags; /* quick_check reads every page of an ordinary table, too */
    int rc = vtabi_host_resolve_table_site(table, &site, &err);
    if (rc == BASE_OK && site->location)
        return SQLITE_OK;
    if (rc == BASE_OK && (rc = vtabi_table_bind_for_plan(table, &err)) == BASE_OK) {
        struct vtabi_binding *binding = vtabi_binding_acquire(table->binding);
        rc = vtabi_verify_table(table->site->session, binding->table, &err);
        vtabi_binding_release(binding);
    }
    if (rc == BASE_OK || rc == BASE_E_INTERRUPTED || rc == BASE_E_NOMEM)
        return vtabi_report_status(vtab, rc, &err);
    *problem = sqlite3_mprintf("ringlet table %s.%s: %s", schema, name, base_err_message(&err, rc));
    return *problem ? SQLITE_OK : SQLITE_NOMEM;
}

/* SQLite 3.44 added xIntegrity as the last method. It is supplied even if the headers are older,
 * because the host's SQLite may be newer. */
static const struct {
    sqlite3_module methods;
#if SQLITE_VERSION_NUMBER < 3044000
    int (*xIntegrity)(sqlite3_vtab *, const char *, const char *, int, char **);
#endif
} module = {
    .methods =
        {
            .iVersion = 4,
            .xCreate = module_create,
            .xConnect = module_connect,
            .xBestIndex = vtabi_best_index,
            .xDisconnect = module_disconnect,
            .xDestroy = module_destroy,
            .xOpen = vtabi_cursor_open,
            .xClose = vtabi_cursor_close,
            .xFilter = module_filter,
            .xNext = vtabi_cursor_next,
            .xEof = vtabi_cursor_eof,
            .xColumn = vtabi_cursor_column,
            .xRowid = vtabi_cursor_rowid,
            .xUpdate = module_update,
            .xBegin = module_begin,
            .xSync = module_sync,
            .xCommit = module_commit,
            .xRollback = module_rollback,
            .xRename = module_rename,
            .xSavepoint = module_savepoint,
            .xRelease = module_release,
            .xRollbackTo = module_rollback_to,
        },
#if SQLITE_VERSION_NUMBER < 3044000
    .xIntegrity = module_check_integrity,
#else
    .methods.xIntegrity = module_check_integrity,
#endif
};

/* A transaction calls xBegin only once, so each row is checked. */
static int update_alias(sqlite3_vtab *vtab, int argc, sqlite3_value **argv, sqlite3_int64 *rowid)
{
    struct vtabi_table *table = (struct vtabi_table *)vtab;
    BASE_TRY(check_alias(table, vtabi_alias_check_write, false));
    if (!table->has_statement_write)
        BASE_TRY(check_alias(table, vtabi_alias_check_use, false));
    return module_update(vtab, argc, argv, rowid);
}

/* Without xCreate, SQLite makes a table of the module's own name. */
static const sqlite3_module alias_module = {
    .iVersion = 2,
    .xConnect = connect_alias,
    .xBestIndex = vtabi_best_index,
    .xDisconnect = module_disconnect,
    .xOpen = open_alias,
    .xClose = vtabi_cursor_close,
    .xFilter = filter_alias,
    .xNext = vtabi_cursor_next,
    .xEof = vtabi_cursor_eof,
    .xColumn = vtabi_cursor_column,
    .xRowid = vtabi_cursor_rowid,
    .xUpdate = update_alias,
    .xBegin = module_begin,
    .xSync = module_sync,
    .xCommit = module_commit,
    .xRollback = module_rollback,
    .xSavepoint = module_savepoint,
    .xRelease = module_release,
    .xRollbackTo = module_rollback_to,
};

int vtabi_module_register(struct vtabi_host *host)
{
    host->alias_module = &alias_module;
    return sqlite3_create_module_v2(host->db, "ringlet", &module.methods, host, vtabi_host_release);
}
