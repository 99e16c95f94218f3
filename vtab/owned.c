/* Owned tables: what DDL statements record, and what happens when their transaction ends.
 *
 * A table is removed from the store in exactly three cases, and only if it has this database as its
 * owner:
 *  1. A committed record says that it was dropped.
 *  2. This connection created it, and its record was rolled back. If a COMMIT had failed before
 *     that, the table must also be empty: xSync has applied the transaction's writes, which may
 *     have moved the only copy of some rows to it.
 *  3. It has no record, no definition and no rows, and a statement that holds the database's write
 *     lock finds it.
 *
 * Tools that empty or drop all tables of a database do that to the registry too. A definition then
 * finds its table by name, and DROP and RENAME write its record again.
 *
 * SQLite calls xCommit only after the database has committed, but SQL must not run there. The
 * registry is therefore read in xSync, when nothing can change it before the commit. */
#include "vtab/vtab_private.h"

#include "vtab/owned/reconcile.h"
#include "vtab/sqlite/token.h"
#include "vtab/sqlite/value.h"

#define KEYSPACE BASE_SLICE_LIT(NODE_DEFAULT_KEYSPACE)

/* What the transaction has done to the owned tables of one database in one link. */
struct vtabi_owned_changes {
    struct vtabi_owned_changes *next;
    struct base_arena arena; /* holds the strings and the records */
    const char *schema, *owner;
    pid_t pid;               /* a child of fork() must not act on its parent's changes */
    struct base_buf created; /* array of struct base_uuid: the tables of case 2 */
    /* array of struct vtabi_cql_name: the names that will mean another table after the commit */
    struct base_buf unsettled_names;
    struct vtabi_records records; /* the registry at the latest xSync */
    bool is_prepared;             /* `records` is set */
    bool is_in_doubt; /* a COMMIT has failed after xSync since a table in `created` was created */
};

/* Returns the string that identifies a database as the owner of tables in the link's store, or NULL
 * if memory is exhausted. A database cannot choose it: it follows from where the file is. */
static const char *make_owner(const struct vtabi_link *link, const char *schema,
                              struct base_arena *arena)
{
    const char *file = sqlite3_db_filename(link->host->db, schema);
    if (file && file[0])
        return base_arena_strdup(arena,
                                 base_slice_str(vtabi_is_own_directory(link, schema) ? "." : file));
    char *text = sqlite3_mprintf("%s:%llx", schema, (unsigned long long)link->host->random_id);
    const char *owner = text ? base_arena_strdup(arena, base_slice_str(text)) : NULL;
    sqlite3_free(text);
    return owner;
}

static void log_failure(const struct vtabi_link *link, int rc, const struct base_err *err)
{
    if (rc != BASE_OK)
        sqlite3_log(SQLITE_WARNING, "ringlet: cannot drop or rename a table in %s yet: %s",
                    link->dir, base_err_message(err, rc));
}

/* The changes of a transaction. */

static void free_changes(struct vtabi_owned_changes *changes)
{
    base_buf_fini(&changes->created);
    base_buf_fini(&changes->unsettled_names);
    base_arena_fini(&changes->arena);
    sqlite3_free(changes);
}

void vtabi_owned_free(struct vtabi_link *link)
{
    while (link->owned_changes) {
        struct vtabi_owned_changes *changes = link->owned_changes;
        link->owned_changes = changes->next;
        free_changes(changes);
    }
}

/* Returns the link's entry for the database, or the NULL pointer at the end of the list. */
static struct vtabi_owned_changes **find_changes(struct vtabi_link *link, const char *schema)
{
    struct vtabi_owned_changes **at = &link->owned_changes;
    while (*at && sqlite3_stricmp((*at)->schema, schema) != 0)
        at = &(*at)->next;
    return at;
}

/* Returns the link's entry for the database, adding it if necessary, or NULL if memory is
 * exhausted. */
static struct vtabi_owned_changes *get_changes(struct vtabi_link *link, const char *schema)
{
    struct vtabi_owned_changes **at = find_changes(link, schema);
    struct vtabi_owned_changes *changes = *at ? *at : sqlite3_malloc64(sizeof *changes);
    if (*at || !changes)
        return changes;
    *changes = (struct vtabi_owned_changes){.pid = getpid()};
    base_arena_init(&changes->arena);
    base_buf_init(&changes->created, VTABI_BUF_MAX);
    base_buf_init(&changes->unsettled_names, VTABI_BUF_MAX);
    changes->schema = base_arena_strdup(&changes->arena, base_slice_str(schema));
    changes->owner = make_owner(link, schema, &changes->arena);
    if (changes->schema && changes->owner)
        return *at = changes;
    free_changes(changes);
    return NULL;
}

static bool has_record(const struct vtabi_records *records, struct base_uuid id)
{
    for (size_t i = 0; i < records->count; i++)
        if (base_uuid_equal(records->items[i].id, id))
            return true;
    return false;
}

static bool was_created(const struct vtabi_owned_changes *changes, struct base_uuid id)
{
    for (size_t at = 0; at < changes->created.len; at += sizeof id)
        if (memcmp(changes->created.data + at, &id, sizeof id) == 0)
            return true;
    return false;
}

static int add_unsettled_name(struct vtabi_owned_changes *changes, const char *sql_name,
                              struct base_uuid id, struct base_err *err)
{
    const struct vtabi_cql_name name = vtabi_make_preferred_name(sql_name, id);
    return base_buf_put(&changes->unsettled_names, &name, sizeof name) == BASE_OK
               ? BASE_OK
               : base_err_no_memory(err, NULL);
}

int vtabi_owned_check_cql(const struct vtabi_link *link, struct base_slice text,
                          struct base_err *err)
{
    for (const struct vtabi_owned_changes *c = link->owned_changes; c; c = c->next) {
        struct base_slice rest = text, token;
        while (link->joined_count && (token = vtabi_next_token(&rest)).len) {
            if (token.len > 2 && token.data[0] == '"')
                token = base_slice(token.data + 1, token.len - 2);
            for (size_t at = 0; at < c->unsettled_names.len; at += sizeof(struct vtabi_cql_name))
                if (vtabi_token_is(token, (const char *)c->unsettled_names.data + at))
                    return base_err_set(err, BASE_E_INVALID,
                                        "cannot use the name %.*s in CQL: this transaction has "
                                        "dropped or renamed a table of that name, which CQL sees "
                                        "only after COMMIT; commit first",
                                        BASE_SLICE_ARG(token));
        }
    }
    return BASE_OK;
}

/* DDL statements. */

/* Returns true only if the table is known to exist and to have no rows. */
static bool is_empty_table(const struct vtabi_link *link, struct base_uuid id)
{
    struct base_schema *schema = node_schema(link->node);
    const struct base_table *table = base_schema_table_by_id(schema, id);
    bool is_empty = false;
    const bool is_known =
        table && node_test_table_empty(link->node, table, &is_empty, NULL) == BASE_OK;
    base_schema_release(schema);
    return is_known && is_empty;
}

/* Returns false only if the database is known to have no virtual table named `name`. The name
 * `claimed` does not count, because the running statement is giving it to another table. */
static bool may_have_definition(const struct vtabi_table *table, struct base_slice name,
                                const char *claimed)
{
    sqlite3_stmt *statement;
    if (vtabi_prepare(table->host->db, &statement, NULL,
                      "SELECT 1 FROM \"%w\".sqlite_schema WHERE type = 'table' AND rootpage = 0 "
                      "AND name = '%.*q' COLLATE NOCASE AND name <> %Q",
                      table->schema, BASE_SLICE_ARG(name), claimed) != BASE_OK)
        return true;
    const bool is_absent = sqlite3_step(statement) == SQLITE_DONE;
    sqlite3_finalize(statement);
    return !is_absent;
}

/* Removes the tables of case 3, which a crash has left, and the records of dropped tables that the
 * store no longer has. `claimed` is the name that `table` is about to get. */
static int remove_leftovers(const struct vtabi_table *table, const char *claimed,
                            struct vtabi_link *link, const struct vtabi_owned_changes *changes,
                            const struct vtabi_records *records, struct base_err *err)
{
    struct base_schema *schema = node_schema(link->node);
    int rc = BASE_OK;
    for (size_t i = 0; rc == BASE_OK && i < records->count; i++)
        if (!records->items[i].name && !base_schema_table_by_id(schema, records->items[i].id))
            rc = vtabi_registry_purge(link->host->db, table->schema, records->items[i].id,
                                      table->node_spec, err);
    for (size_t i = 0; rc == BASE_OK && i < schema->table_count; i++) {
        const struct base_table *orphan = schema->tables_by_id[i];
        if (node_is_table_owner(orphan, changes->owner) && !has_record(records, orphan->id) &&
            !was_created(changes, orphan->id) &&
            !may_have_definition(table, orphan->name, claimed) && is_empty_table(link, orphan->id))
            rc = node_drop_owned_table(link->node, orphan->id, changes->owner, err);
    }
    base_schema_release(schema);
    return rc;
}

/* Returns true if `holder` belongs to temp and `table` to main, or the reverse. These databases may
 * share a store and have tables of the same name. */
static bool is_owned_by_sibling(const struct vtabi_table *table, const struct vtabi_link *link,
                                const struct base_table *holder, struct base_arena *arena)
{
    const char *owner = make_owner(link, table->is_temporary ? "main" : "temp", arena);
    return owner && node_is_table_owner(holder, owner);
}

/* Prepares to give the virtual table `table` the SQL name `name`. Sets *is_free if the preferred
 * CQL name is free now. Returns EXISTS if it belongs to a table that this database does not know,
 * because it would then never become free. */
static int claim_name(const struct vtabi_table *table, struct vtabi_link *link,
                      const struct vtabi_owned_changes *changes, const char *name, bool *is_free,
                      struct base_err *err)
{
    struct base_arena arena;
    struct vtabi_records records;
    base_arena_init(&arena);
    /* SQLite has checked that no table has the name, so a record with it has lost its definition.
     */
    int rc = vtabi_registry_forget(link->host->db, table->schema, name, err);
    if (rc == BASE_OK)
        rc = vtabi_registry_read(link->host->db, table->schema, &arena, &records, err);
    if (rc == BASE_OK)
        rc = remove_leftovers(table, name, link, changes, &records, err);
    const struct vtabi_cql_name preferred = vtabi_make_preferred_name(name, table->id);
    struct base_schema *schema = node_schema(link->node);
    const struct base_table *holder =
        base_schema_table(schema, KEYSPACE, base_slice_str(preferred.text));
    *is_free = !holder;
    if (rc == BASE_OK && holder && !has_record(&records, holder->id) &&
        !was_created(changes, holder->id) && !is_owned_by_sibling(table, link, holder, &arena))
        rc = base_err_set(err, BASE_E_EXISTS,
                          "table " NODE_DEFAULT_KEYSPACE ".%s already exists in %s, but no "
                          "definition in this database owns it; keep its rows with USING "
                          "ringlet(" NODE_DEFAULT_KEYSPACE ".%s), or delete them with SELECT "
                          "ringlet_cql('DROP TABLE " NODE_DEFAULT_KEYSPACE ".%s')",
                          preferred.text, link->dir, preferred.text, preferred.text);
    base_schema_release(schema);
    base_arena_fini(&arena);
    return rc;
}

static struct base_uuid make_table_id(void)
{
    struct base_uuid id;
    node_random(&id, sizeof id);
    id.b[6] = (uint8_t)((id.b[6] & 0x0f) | 0x40); /* version 4 */
    id.b[8] = (uint8_t)((id.b[8] & 0x3f) | 0x80);
    return id;
}

int vtabi_owned_create(struct vtabi_table *table, struct base_slice columns, struct base_slice with,
                       struct base_err *err)
{
    struct vtabi_link *link = table->link;
    struct vtabi_owned_changes *changes = get_changes(link, table->schema);
    bool is_free = false;
    table->id = make_table_id();
    int rc = changes ? node_prepare_write(link->session, err) : base_err_no_memory(err, NULL);
    if (rc == BASE_OK)
        rc = claim_name(table, link, changes, table->name, &is_free, err);
    if (rc == BASE_OK && !is_free)
        rc = add_unsettled_name(changes, table->name, table->id, err);
    if (rc == BASE_OK)
        rc = vtabi_registry_add(link->host->db, table->schema, table->name, table->id,
                                table->node_spec, err);
    if (rc == BASE_OK && base_buf_put(&changes->created, &table->id, sizeof table->id) != BASE_OK)
        rc = base_err_no_memory(err, NULL);
    if (rc != BASE_OK)
        return rc;
    const struct vtabi_cql_name name = is_free
                                           ? vtabi_make_preferred_name(table->name, table->id)
                                           : vtabi_make_provisional_name(table->name, table->id);
    table->is_owned = true;
    return node_create_owned_table(link->session, table->id, changes->owner,
                                   base_slice_str(name.text), columns, with, err);
}

void vtabi_owned_cancel_create(struct vtabi_table *table)
{
    struct base_err err = {0};
    struct vtabi_owned_changes *changes = *find_changes(table->link, table->schema);
    BASE_ASSERT(changes && was_created(changes, table->id));
    changes->created.len -= sizeof table->id;
    log_failure(table->link,
                node_drop_owned_table(table->link->node, table->id, changes->owner, &err), &err);
}

int vtabi_owned_reclaim(struct vtabi_table *table, struct base_err *err)
{
    const struct vtabi_link *link = table->link;
    if (!link || !link->node || !node_is_standalone(link->node))
        return BASE_OK;
    struct base_arena arena;
    struct vtabi_records records;
    base_arena_init(&arena);
    struct base_schema *schema = node_schema(link->node);
    const struct base_table *found = base_schema_table(schema, table->keyspace, table->cql_name);
    const char *owner = make_owner(link, table->schema, &arena);
    int rc = owner ? BASE_OK : base_err_no_memory(err, NULL);
    if (rc == BASE_OK && found && node_is_table_owner(found, owner)) {
        rc = vtabi_registry_read(link->host->db, table->schema, &arena, &records, err);
        table->is_owned = rc == BASE_OK && !has_record(&records, found->id);
        table->id = found->id;
    }
    base_schema_release(schema);
    base_arena_fini(&arena);
    return rc;
}

int vtabi_owned_change(struct vtabi_table *table, struct vtabi_link *link, const char *name,
                       struct base_err *err)
{
    sqlite3 *db = table->host->db;
    struct vtabi_owned_changes *changes = link ? get_changes(link, table->schema) : NULL;
    bool is_free;
    int rc = link && !changes ? base_err_no_memory(err, NULL) : BASE_OK;
    if (rc == BASE_OK && link)
        rc = vtabi_txn_enlist(link, err); /* `table` itself will get no xSync */
    if (rc == BASE_OK)                    /* the record may have been deleted */
        rc = vtabi_registry_add(db, table->schema, table->name, table->id, table->node_spec, err);
    if (rc == BASE_OK && name)
        rc = link ? claim_name(table, link, changes, name, &is_free, err)
                  : vtabi_registry_forget(db, table->schema, name, err);
    if (rc == BASE_OK && link)
        rc = add_unsettled_name(changes, table->name, table->id, err);
    if (rc == BASE_OK && link && name)
        rc = add_unsettled_name(changes, name, table->id, err);
    return rc == BASE_OK ? vtabi_registry_update(db, table->schema, table->id, name, err) : rc;
}

/* The end of a transaction. */

int vtabi_owned_prepare_commit(struct vtabi_link *link, struct base_err *err)
{
    sqlite3 *db = link->host->db;
    int rc = BASE_OK;
    for (struct vtabi_owned_changes *c = link->owned_changes; c && rc == BASE_OK; c = c->next) {
        /* An entry may be left from an earlier transaction. */
        if (sqlite3_txn_state(db, c->schema) != SQLITE_TXN_WRITE)
            continue;
        c->is_in_doubt |= c->is_prepared; /* COMMIT is being retried */
        rc = vtabi_registry_read(db, c->schema, &c->arena, &c->records, err);
        c->is_prepared = rc == BASE_OK;
    }
    return rc;
}

/* Removes the tables of case 2, and makes the store agree with the committed `records`. */
static void apply_changes(const struct vtabi_link *link, const struct vtabi_owned_changes *changes,
                          const struct vtabi_records *records)
{
    struct base_err err = {0};
    struct base_uuid id;
    int rc = BASE_OK;
    if (changes->pid != getpid() || !link->node)
        return;
    for (size_t at = 0; rc == BASE_OK && at < changes->created.len; at += sizeof id) {
        memcpy(&id, changes->created.data + at, sizeof id);
        if (!has_record(records, id) && (!changes->is_in_doubt || is_empty_table(link, id)))
            rc = node_drop_owned_table(link->node, id, changes->owner, &err);
    }
    if (rc == BASE_OK)
        rc = vtabi_reconcile(link->node, records, changes->owner, &err);
    log_failure(link, rc, &err);
}

void vtabi_owned_end_transaction(struct vtabi_link *link, bool is_committed)
{
    for (struct vtabi_owned_changes **at = &link->owned_changes, *changes; (changes = *at);) {
        /* A COMMIT that fails after xSync may have taken effect nevertheless, if the cause was an
         * I/O error. The new tables then stay until the registry has been read again. */
        const bool is_known =
            is_committed ? changes->is_prepared : !changes->is_prepared && !changes->is_in_doubt;
        if (is_known)
            apply_changes(link, changes,
                          is_committed ? &changes->records : &(struct vtabi_records){0});
        if (is_known || !changes->created.len) {
            *at = changes->next;
            free_changes(changes);
            continue;
        }
        changes->is_in_doubt = true;
        changes->is_prepared = false;
        base_buf_reset(&changes->unsettled_names);
        link->is_recovered = false;
        at = &changes->next;
    }
}

/* Recovery. */

/* Returns true if the connection sees only committed data. With a shared cache and PRAGMA
 * read_uncommitted, it would see the open transactions of other connections. */
static bool reads_committed_data(sqlite3 *db)
{
    sqlite3_stmt *pragma;
    if (vtabi_prepare(db, &pragma, NULL, "PRAGMA read_uncommitted") != BASE_OK)
        return false;
    const bool is_off = sqlite3_step(pragma) == SQLITE_ROW && sqlite3_column_int(pragma, 0) == 0;
    sqlite3_finalize(pragma);
    return is_off;
}

/* Sets *records to the committed registry, and returns true if the store lags behind it. */
static bool find_unfinished_changes(struct vtabi_link *link, struct vtabi_owned_changes *changes,
                                    struct vtabi_records *records)
{
    struct base_schema *schema = node_schema(link->node);
    bool owns_tables = false, lags = changes->created.len > 0;
    for (size_t i = 0; !owns_tables && i < schema->table_count; i++)
        owns_tables = node_is_table_owner(schema->tables_by_id[i], changes->owner);
    const bool is_read =
        owns_tables && vtabi_registry_read(link->host->db, changes->schema, &changes->arena,
                                           records, NULL) == BASE_OK;
    for (size_t i = 0; is_read && !lags && i < records->count; i++)
        lags = vtabi_needs_reconciling(schema, &records->items[i], changes->owner);
    base_schema_release(schema);
    return is_read && lags;
}

void vtabi_owned_recover(struct vtabi_link *link, const char *schema)
{
    sqlite3 *db = link->host->db;
    struct vtabi_records records;
    if (!node_is_standalone(link->node) || !sqlite3_get_autocommit(db) || link->joined_count ||
        sqlite3_txn_state(db, NULL) == SQLITE_TXN_WRITE)
        return;
    struct vtabi_owned_changes *changes = get_changes(link, schema);
    if (!changes)
        return;
    link->is_recovered = true;
    if (find_unfinished_changes(link, changes, &records) && reads_committed_data(db) &&
        sqlite3_db_readonly(db, schema) == 0 && vtabi_check_writable(link, NULL) == BASE_OK)
        apply_changes(link, changes, &records);
    *find_changes(link, schema) = changes->next;
    free_changes(changes);
}
