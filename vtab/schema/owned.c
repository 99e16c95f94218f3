/* Owned tables: what DDL statements record, and what happens when their transaction ends.
 *
 * A table is removed from the store in exactly three cases, and only if it has this database as its
 * owning database:
 *  1. A committed record says that it was dropped.
 *  2. This connection created it, and its record is gone when the transaction ends. If a COMMIT
 *     was attempted, the table must also be empty. xSync has then applied the transaction's writes,
 *     which may have moved the only copy of some rows to it, and the record may have been deleted
 *     rather than rolled back.
 *  3. It is marked as uncommitted, has no record, no rows and no definition that attaches it, and a
 *     statement that holds the database's write lock finds it.
 *
 * The records include those that vtabi_read_ownership() infers after the registry was emptied.
 *
 * SQLite calls xCommit only after the database has committed, but SQL must not run there. The
 * registry is therefore read in xSync, when nothing can change it before the commit. */
#include "vtab/schema/owned.h"

#include "features/push/push.h"
#include "model/schema/outbox.h"
#include "model/sql/text/token.h"
#include "node/query/create_table.h"
#include "node/query/owned_tables.h"
#include "vtab/connection/memory.h"
#include "vtab/connection/txn.h"
#include "vtab/schema/drops.h"
#include "vtab/schema/lifetime.h"
#include "vtab/schema/ownership.h"
#include "vtab/schema/reconcile.h"
#include "vtab/schema/steps.h"
#include "vtab/sqlite/peek.h"

#define KEYSPACE BASE_SLICE_LIT(NODE_DEFAULT_KEYSPACE)

/* What the transaction has done to the owned tables of one database in one site. An entry also
 * exists while the store is known to lag behind the committed registry. */
struct vtabi_owned_changes {
    struct vtabi_owned_changes *next;
    struct base_arena arena; /* holds the strings and the records */
    const char *schema, *owning_db;
    pid_t pid;                    /* a child of fork() must not act on its parent's changes */
    struct base_buf created;      /* array of struct base_uuid: the tables of case 2 */
    struct vtabi_records records; /* the registry at the latest xSync */
    bool is_prepared;             /* `records` is set */
    bool is_in_doubt; /* a COMMIT has failed after xSync since a table in `created` was created */
};

const char *vtabi_identify_database(const struct vtabi_site *site, const char *schema,
                                    struct base_arena *arena)
{
    const char *file = vtabi_get_path(site->host->db, schema);
    if (file)
        return vtabi_is_own_directory(site, schema)
                   ? "."
                   : vtabi_make_relative_path(node_dir(site->node), file, arena);
    /* A forked child has its own copy of a database without a file, and so counts as another
     * one. */
    const struct vtabi_host *host = site->host;
    const unsigned long long id =
        (strcmp(schema, "main") == 0 ? host->memory->random_id : host->random_id) +
        (uint64_t)getpid();
    char *text = sqlite3_mprintf("%s:%llx", schema, id);
    const char *owning_db = text ? base_arena_strdup(arena, base_slice_str(text)) : NULL;
    sqlite3_free(text);
    return owning_db;
}

const struct model_table *vtabi_owned_find(const struct vtabi_table *table,
                                           const struct vtabi_site *site,
                                           const struct model_schema *schema)
{
    const struct model_table *found = node_find_by_original_id(schema, table->id);
    if (found)
        return found;
    const struct node_cql_name name = node_make_preferred_name(table->name, table->id);
    found = model_schema_table(schema, KEYSPACE, base_slice_str(name.text));
    if (!found || !vtabi_site_can(site, VTABI_OWN_TABLES) || node_is_restored_table(found))
        return found;
    /* A table that this database owns belongs to a later definition, which the connection's
     * snapshot or an older copy of the file does not have. */
    BASE_AUTO_ARENA(arena);
    const char *owning_db = vtabi_identify_database(site, table->schema, &arena);
    const bool is_copy = owning_db && !node_is_owned_by(found, owning_db);
    return is_copy ? found : NULL;
}

int vtabi_owned_fail_not_found(const struct vtabi_table *table, struct base_err *err)
{
    return base_err_set(err, BASE_E_NOTFOUND,
                        "the data of table %s are not in %s; if that was restored from a "
                        "backup that is older than the table, drop the table and create it "
                        "again; if another connection has replaced the table, retry in a new "
                        "transaction; otherwise restore the table, or open the data directory "
                        "that belongs to this database file; " VTABI_COPY_ADVICE,
                        table->name, table->site->dir);
}

static void log_failure(const struct vtabi_site *site, int rc, const struct base_err *err)
{
    if (rc != BASE_OK)
        sqlite3_log(SQLITE_WARNING, "ringlet: cannot drop or rename a table in %s yet: %s",
                    site->dir, base_err_message(err, rc));
}

/* The changes of a transaction. */

static void free_changes(struct vtabi_owned_changes *changes)
{
    base_buf_fini(&changes->created);
    base_arena_fini(&changes->arena);
    sqlite3_free(changes);
}

void vtabi_owned_free(struct vtabi_site *site)
{
    while (site->owned_changes) {
        struct vtabi_owned_changes *changes = site->owned_changes;
        site->owned_changes = changes->next;
        free_changes(changes);
    }
}

/* Returns the site's entry for the database, or the NULL pointer at the end of the list. */
static struct vtabi_owned_changes **find_changes(struct vtabi_site *site, const char *schema)
{
    struct vtabi_owned_changes **at = &site->owned_changes;
    while (*at && sqlite3_stricmp((*at)->schema, schema) != 0)
        at = &(*at)->next;
    return at;
}

/* Returns the site's entry for the database, adding it if necessary, or NULL if memory is
 * exhausted. */
static struct vtabi_owned_changes *get_changes(struct vtabi_site *site, const char *schema)
{
    struct vtabi_owned_changes **at = find_changes(site, schema);
    struct vtabi_owned_changes *changes = *at ? *at : sqlite3_malloc64(sizeof *changes);
    if (*at || !changes)
        return changes;
    *changes = (struct vtabi_owned_changes){.pid = getpid()};
    base_arena_init(&changes->arena);
    base_buf_init(&changes->created, VTABI_BUF_MAX);
    changes->schema = base_arena_strdup(&changes->arena, base_slice_str(schema));
    changes->owning_db = vtabi_identify_database(site, schema, &changes->arena);
    if (changes->schema && changes->owning_db)
        return *at = changes;
    free_changes(changes);
    return NULL;
}

/* Reads the records of the database `schema`, as the transaction sees them. */
static int read_records(const struct vtabi_site *site, const char *schema, const char *owning_db,
                        struct base_arena *arena, struct vtabi_records *out, struct base_err *err)
{
    struct model_schema *store = node_schema(site->node);
    sqlite3 *reader = vtabi_peek_begin(site->host->db, schema);
    const int rc =
        vtabi_read_ownership(reader, schema, store, owning_db, site->steps, arena, out, err);
    vtabi_peek_end(site->host->db, reader);
    model_schema_release(store);
    return rc;
}

static bool was_created(const struct vtabi_owned_changes *changes, struct base_uuid id)
{
    for (size_t at = 0; at < changes->created.len; at += sizeof id)
        if (memcmp(changes->created.data + at, &id, sizeof id) == 0)
            return true;
    return false;
}

/* Names that CQL cannot use yet. They are derived from the registry on each use, because SQLite
 * does not report every ROLLBACK TO that undoes a DDL statement. */

/* Returns true if the CQL text contains the name, with or without quotes. */
static bool contains_name(struct base_slice text, struct base_slice name)
{
    for (struct base_slice token; (token = sql_next_token(&text)).len;) {
        if (token.len > 2 && token.data[0] == '"')
            token = base_slice(token.data + 1, token.len - 2);
        if (base_slice_equal_nocase(token, name))
            return true;
    }
    return false;
}

static int check_name_unused(struct base_slice text, struct base_slice name, struct base_err *err)
{
    if (!contains_name(text, name))
        return BASE_OK;
    return base_err_set(err, BASE_E_INVALID,
                        "cannot use the CQL name %.*s: a table of that name has been dropped or "
                        "renamed in SQL, which the store sees only after COMMIT; commit first, or "
                        "open the database for writing if it is read-only",
                        BASE_SLICE_ARG(name));
}

/* Returns INVALID if the CQL text names `table` although that is about to be dropped or renamed, or
 * contains the name that it is about to get. */
static int check_table_settled(const struct vtabi_owned_changes *changes,
                               const struct vtabi_records *records, const struct model_table *table,
                               struct base_slice text, struct base_err *err)
{
    const struct vtabi_record *record = vtabi_find_record(records, table);
    if (!record && (changes->is_in_doubt || !was_created(changes, table->id)))
        return BASE_OK; /* an orphan, which stays */
    if (!record || !record->name)
        return check_name_unused(text, table->name, err);
    const struct node_cql_name preferred = node_make_preferred_name(record->name, record->id);
    if (base_slice_equal(table->name, base_slice_str(preferred.text)))
        return BASE_OK;
    const int rc = check_name_unused(text, base_slice_str(preferred.text), err);
    const struct node_cql_name provisional = node_make_provisional_name(record->name, record->id);
    return rc != BASE_OK || base_slice_equal(table->name, base_slice_str(provisional.text))
               ? rc
               : check_name_unused(text, table->name, err);
}

int vtabi_owned_check_cql(struct vtabi_site *site, struct base_slice text, struct base_err *err)
{
    BASE_TRY(vtabi_drops_update(site, err));
    for (const struct vtabi_drop *drop = site->drops; drop; drop = drop->earlier)
        BASE_TRY(check_name_unused(text, base_slice_str(drop->cql_name), err));

    int rc = BASE_OK;
    for (const struct vtabi_owned_changes *c = site->owned_changes; c && rc == BASE_OK;
         c = c->next) {
        if (sqlite3_txn_state(site->host->db, c->schema) < 0)
            continue; /* the database has been detached */

        struct model_schema *store = node_schema(site->node);
        BASE_AUTO_ARENA(arena);
        struct vtabi_records records;
        rc = read_records(site, c->schema, c->owning_db, &arena, &records, err);
        for (size_t i = 0; rc == BASE_OK && i < store->table_count; i++)
            if (node_is_owned_by(store->tables_by_id[i], c->owning_db))
                rc = check_table_settled(c, &records, store->tables_by_id[i], text, err);

        model_schema_release(store);
    }
    return rc;
}

int vtabi_owned_check_alias(const struct vtabi_table *table, struct base_err *err)
{
    const struct base_slice keyspace =
        table->site->drops ? base_slice_str(table->host->keyspace) : KEYSPACE;
    if (table->is_owned || !base_slice_equal(table->keyspace, keyspace))
        return BASE_OK;
    const int rc = vtabi_owned_check_cql(table->site, table->cql_name, err);
    return rc == BASE_OK ? rc : base_err_wrap(err, rc, "table %s", table->name);
}

/* DDL statements. */

/* Returns true only if the table is known to exist and to have no rows. */
static bool is_empty_table(const struct vtabi_site *site, struct base_uuid id)
{
    struct model_schema *schema = node_schema(site->node);
    const struct model_table *table = model_schema_table_by_id(schema, id);
    bool is_empty = false;
    const bool is_known =
        table && node_test_table_empty(site->node, table, &is_empty, NULL) == BASE_OK;
    model_schema_release(schema);
    return is_known && is_empty;
}

/* Removes the tables of case 3, which a crash has left, and the records of dropped tables that the
 * store no longer has. */
static int remove_leftovers(const struct vtabi_table *table, struct vtabi_site *site,
                            const struct vtabi_owned_changes *changes,
                            const struct vtabi_records *records, struct base_err *err)
{
    struct model_schema *schema = node_schema(site->node);
    int rc = BASE_OK;
    for (size_t i = 0; rc == BASE_OK && i < records->count; i++)
        if (!records->items[i].name && !model_schema_table_by_id(schema, records->items[i].id))
            rc = vtabi_registry_purge(site->host->db, table->schema, records->items[i].id,
                                      table->node_spec, err);
    for (size_t i = 0; rc == BASE_OK && i < schema->table_count; i++) {
        const struct model_table *orphan = schema->tables_by_id[i];
        if (vtabi_is_orphan(orphan, records, changes->owning_db) &&
            !was_created(changes, orphan->id) &&
            !vtabi_may_be_attached(site->host->db, table->schema, orphan) &&
            is_empty_table(site, orphan->id))
            rc = node_drop_owned_table(site->node, orphan->id, changes->owning_db, err);
    }
    model_schema_release(schema);
    return rc;
}

/* Returns true if `holder` belongs to temp and `table` to main, or the reverse. These databases may
 * share a store and have tables of the same name. */
static bool is_owned_by_sibling(const struct vtabi_table *table, const struct vtabi_site *site,
                                const struct model_table *holder, struct base_arena *arena)
{
    const char *owning_db =
        vtabi_identify_database(site, table->is_temporary ? "main" : "temp", arena);
    return owning_db && node_is_owned_by(holder, owning_db);
}

static int fail_name_taken(const struct vtabi_site *site, const struct model_table *holder,
                           const char *reason, struct base_err *err)
{
    return base_err_set(err, BASE_E_EXISTS,
                        "table " NODE_DEFAULT_KEYSPACE ".%.*s already exists in %s, and %s; keep "
                        "its rows with USING ringlet(" NODE_DEFAULT_KEYSPACE ".%.*s), or delete "
                        "them with SELECT ringlet_cql('DROP TABLE " NODE_DEFAULT_KEYSPACE ".%.*s')",
                        BASE_SLICE_ARG(holder->name), site->dir, reason,
                        BASE_SLICE_ARG(holder->name), BASE_SLICE_ARG(holder->name));
}

/* Returns true if the table's database may take over `stored` from another owning database, or from
 * none. A database without a file may not, unless the store ends with it. */
static bool may_take_over(const struct vtabi_table *table, const struct vtabi_site *site,
                          const struct model_table *stored)
{
    const char *file = vtabi_get_path(table->host->db, table->schema);
    return (file || site->temporary) && !table->is_temporary && !stored->view &&
           node_is_abandoned_table(stored, node_dir(site->node));
}

/* Records `name` as the SQL name of the table. SQLite has checked that no other table has that
 * name, so an existing record with it has lost its definition. */
static int record_name(const struct vtabi_table *table, const char *name, struct base_err *err)
{
    sqlite3 *db = table->host->db;
    BASE_TRY(vtabi_registry_forget(db, table->schema, name, err));
    const struct base_slice place = BASE_SLICE_LIT(
        "The rows of this partitioned table are in FILE-ringlet/, and are missing from copies that "
        "are made without Ringlet's extension. Save them with ringlet_backup().");
    return vtabi_registry_put(db, table->schema, table->id, name, false,
                              table->node_spec.len ? table->node_spec : place, err);
}

/* Makes a new definition use `holder`, a table of its name that was restored or copied, or whose
 * database file was lost. A ROLLBACK removes only the record. */
static int adopt_table(struct vtabi_table *table, const struct sql_definition *definition,
                       const char *owning_db, const struct model_schema *schema,
                       const struct model_table *holder, struct base_err *err)
{
    const struct vtabi_site *site = table->site;
    const bool is_own = node_is_owned_by(holder, owning_db);

    if (!is_own && (table->is_temporary || !node_is_abandoned_table(holder, node_dir(site->node))))
        return fail_name_taken(site, holder, "belongs to another database", err);

    BASE_TRY(vtabi_lifetime_check_claim(table, holder, err));
    int rc = vtabi_check_definition(table, definition, schema, holder, err);
    if (rc == BASE_E_EXISTS && err)
        return base_err_set(err, rc,
                            "%s; to delete the table and its rows, run SELECT ringlet_cql('DROP "
                            "TABLE " NODE_DEFAULT_KEYSPACE ".%.*s')",
                            base_err_text(err), BASE_SLICE_ARG(holder->name));
    BASE_TRY(rc);

    if (!is_own && !may_take_over(table, site, holder))
        return vtabi_registry_forget(table->host->db, table->schema, table->name, err);

    table->is_owned = true;
    table->id = is_own ? node_get_original_id(holder) : node_make_adopted_id(holder, table->name);
    BASE_TRY(record_name(table, table->name, err));
    return is_own ? BASE_OK : node_adopt_table(site->node, holder->id, owning_db, table->id, err);
}

/* Returns false if `table` is NULL, or if a frame has created it and no definition has used it.
 * The record of a detached table of its name then refers to an earlier one. */
static bool may_have_been_detached(const struct model_table *table)
{
    return table &&
           (model_table_get_sql_definition(table).len || !model_table_get_arrow_types(table).len);
}

/* The outcomes of reserve_name(). */
enum name_state {
    NAME_FREE,    /* no table has the preferred CQL name */
    NAME_PENDING, /* a table that is being dropped or renamed has it, or one of temp or main */
    NAME_ADOPTED, /* the definition uses the table that has it */
};

/* Records `name` as the SQL name of the table, and makes its CQL name available, now or at the
 * commit. `definition` is NULL for a RENAME. An orphan, which a failed migration leaves, is set
 * aside. Returns EXISTS if the name would never become free, and the table that has it cannot be
 * adopted. After a failure, SQLite undoes the record with the statement. */
static int reserve_name(struct vtabi_table *table, struct vtabi_site *site, const char *name,
                        const struct sql_definition *definition, enum name_state *state,
                        struct base_err *err)
{
    const struct vtabi_owned_changes *changes = *find_changes(site, table->schema);
    const char *owning_db = changes->owning_db;
    const struct model_table *holder = NULL;
    sqlite3 *db = table->host->db;
    BASE_AUTO_ARENA(arena);
    struct vtabi_records records;

    int rc = record_name(table, name, err);
    if (rc == BASE_OK)
        rc = read_records(site, table->schema, owning_db, &arena, &records, err);
    if (rc == BASE_OK)
        rc = remove_leftovers(table, site, changes, &records, err);

    struct model_schema *schema = node_schema(site->node);
    if (rc == BASE_OK)
        rc = vtabi_find_namesake(schema, &records, name, &holder, err);
    if (rc == BASE_OK && definition)
        rc = vtabi_registry_check_detached(db, table->schema, &records, table->cql_name,
                                           table->node_spec, may_have_been_detached(holder), err);

    if (rc != BASE_OK || !holder) {
        *state = NAME_FREE;
    } else if (node_is_owned_by(holder, owning_db)
                   ? vtabi_find_record(&records, holder) != NULL
                   : (site->temporary && node_is_owned_table(holder)) ||
                         is_owned_by_sibling(table, site, holder, &arena)) {
        *state = NAME_PENDING;
    } else if (vtabi_may_be_attached(db, table->schema, holder)) {
        rc = base_err_set(err, BASE_E_EXISTS,
                          "table " NODE_DEFAULT_KEYSPACE ".%.*s already exists in %s, and another "
                          "virtual table is attached to it; choose another name",
                          BASE_SLICE_ARG(holder->name), site->dir);
    } else if (vtabi_is_orphan(holder, &records, owning_db)) {
        *state = NAME_FREE;
        rc = vtabi_set_orphan_aside(site->node, holder, owning_db, err);
    } else {
        *state = NAME_ADOPTED;
        rc = definition
                 ? adopt_table(table, definition, owning_db, schema, holder, err)
                 : fail_name_taken(site, holder, "no definition in this database owns it", err);
    }

    model_schema_release(schema);
    return rc;
}

struct base_uuid vtabi_make_random_uuid(void)
{
    struct base_uuid id;
    node_random(&id, sizeof id);
    id.bytes[6] = (uint8_t)((id.bytes[6] & 0x0f) | 0x40); /* version 4 */
    id.bytes[8] = (uint8_t)((id.bytes[8] & 0x3f) | 0x80);
    return id;
}

int vtabi_owned_create(struct vtabi_table *table, const struct sql_definition *definition,
                       struct base_err *err)
{
    struct vtabi_site *site = table->site;
    struct vtabi_owned_changes *changes = get_changes(site, table->schema);
    enum name_state state = NAME_FREE;

    table->id = vtabi_make_random_uuid();
    if (!changes)
        return base_err_no_memory(err, NULL);

    BASE_TRY(node_prepare_write(site->session, err));
    BASE_TRY(reserve_name(table, site, table->name, definition, &state, err));
    if (state == NAME_PENDING) /* its name does not show that the table belongs to the definition */
        BASE_TRY(vtabi_steps_add_record(site, table, table->id, table->name, false, err));
    if (state == NAME_ADOPTED)
        return BASE_OK;

    if (base_buf_put(&changes->created, &table->id, sizeof table->id) != BASE_OK)
        return base_err_no_memory(err, NULL);

    const struct node_cql_name name = state == NAME_FREE
                                          ? node_make_preferred_name(table->name, table->id)
                                          : node_make_provisional_name(table->name, table->id);
    /* Outside a transaction the table needs no mark. If the CREATE does not commit, the table stays
     * empty, and the next attempt adopts it. */
    const struct node_definition cql = {.keyspace = KEYSPACE,
                                        .name = base_slice_str(name.text),
                                        .columns = definition->columns,
                                        .with = definition->with,
                                        .sql = definition->stored_text,
                                        .refusal = definition->generator_error,
                                        .sql_name = table->name,
                                        .sql_options = sql_definition_get_own_options(definition),
                                        .owning_db = changes->owning_db,
                                        .id = table->id,
                                        .is_uncommitted = !sqlite3_get_autocommit(table->host->db)};

    bool exists;
    table->is_owned = true;
    BASE_TRY(node_create_table(site->session, &cql, &exists, err));
    return exists
               ? base_err_set(err, BASE_E_EXISTS,
                              "table " NODE_DEFAULT_KEYSPACE ".%s was created meanwhile; try again",
                              name.text)
               : BASE_OK;
}

int vtabi_owned_detach(const struct vtabi_table *table, struct base_err *err)
{
    sqlite3 *db = table->host->db;
    BASE_TRY(vtabi_registry_forget(db, table->schema, table->name, err));
    return base_slice_equal(table->keyspace, KEYSPACE)
               ? vtabi_registry_put_detached(db, table->schema, table->cql_name, table->node_spec,
                                             err)
               : BASE_OK;
}

int vtabi_owned_prepare_attach(const struct vtabi_table *table, struct base_err *err)
{
    if (!model_short_name_valid(table->cql_name))
        return base_err_set(err, BASE_E_INVALID,
                            "the name %s is too long or not valid in CQL; "
                            "add table='NAME' to the definition "
                            "(ringlet_tables lists the names of copied tables)",
                            table->name);

    struct model_schema *schema = node_schema(table->site->node);
    const struct model_table *stored = model_schema_table(schema, table->keyspace, table->cql_name);
    BASE_AUTO_ARENA(arena);
    struct vtabi_records records;

    int rc = vtabi_registry_forget(table->host->db, table->schema, table->name, err);
    if (rc == BASE_OK)
        rc = vtabi_registry_read(table->host->db, table->schema, &arena, &records, err);

    if (rc == BASE_OK && stored && vtabi_find_record(&records, stored))
        rc = base_err_set(
            err, BASE_E_EXISTS,
            "the CQL table %.*s.%.*s belongs to a table that was renamed or dropped, which the "
            "store could not complete before it joined a cluster; choose another name",
            BASE_SLICE_ARG(stored->keyspace), BASE_SLICE_ARG(stored->name));
    if (rc == BASE_OK && base_slice_equal(table->keyspace, KEYSPACE))
        rc =
            vtabi_registry_check_detached(table->host->db, table->schema, &records, table->cql_name,
                                          table->node_spec, may_have_been_detached(stored), err);

    model_schema_release(schema);
    return rc;
}

void vtabi_owned_cancel_create(struct vtabi_table *table)
{
    struct base_err err = {0};
    struct vtabi_owned_changes *changes = *find_changes(table->site, table->schema);
    if (!was_created(changes, table->id))
        return; /* it was adopted */
    BASE_ASSERT(changes->created.len % sizeof table->id == 0);
    changes->created.len -= sizeof table->id;
    log_failure(table->site,
                node_drop_owned_table(table->site->node, table->id, changes->owning_db, &err),
                &err);
}

/* Sets *is_own if the definition may drop or rename `stored`, the table that it uses. A restored or
 * copied table must match the definition, and must not have the record of another one. The
 * definition takes over a table that no other database owns. */
static int test_ownership(struct vtabi_table *table, const struct vtabi_site *site,
                          const char *owning_db, const struct model_table *stored, bool *is_own,
                          struct base_err *err)
{
    *is_own = node_is_owned_by(stored, owning_db);
    if (!*is_own && may_take_over(table, site, stored) &&
        vtabi_table_bind_for_plan(table, NULL) == BASE_OK) {
        *is_own = true;
        BASE_TRY(node_prepare_write(site->session, err));
        return node_adopt_table(site->node, stored->id, owning_db, table->id, err);
    }

    if (!*is_own || base_uuid_equal(stored->id, table->id))
        return BASE_OK;

    BASE_AUTO_ARENA(arena);
    struct vtabi_records records;
    const int rc = read_records(site, table->schema, owning_db, &arena, &records, err);
    *is_own = rc == BASE_OK &&
              (base_uuid_equal(node_get_original_id(stored), table->id) ||
               !vtabi_find_record(&records, stored)) &&
              vtabi_table_bind_for_plan(table, NULL) == BASE_OK;
    return rc;
}

/* Sets *id to the ID for the record of a DROP or RENAME, if the definition owns a table. Returns
 * INVALID for a RENAME if it uses a table that it does not own, whose CQL name would not follow. */
static int choose_record_id(struct vtabi_table *table, const struct vtabi_site *site,
                            const char *owning_db, bool is_drop, struct base_uuid *id,
                            struct base_err *err)
{
    struct model_schema *schema = node_schema(site->node);
    const struct model_table *stored = vtabi_owned_find(table, site, schema);
    bool is_own = false;
    int rc = stored ? test_ownership(table, site, owning_db, stored, &is_own, err) : BASE_OK;

    if (is_own && is_drop)
        *id = stored->id;
    else if (is_own && node_is_owned_by(stored, owning_db)) /* it has not just been taken over */
        *id = node_get_original_id(stored);
    else if (rc == BASE_OK && stored && is_drop)
        rc = vtabi_registry_put_detached(table->host->db, table->schema, table->cql_name,
                                         table->node_spec, err);
    else if (rc == BASE_OK && stored && !is_own)
        rc = base_err_set(err, BASE_E_INVALID,
                          "cannot rename table %s: its data in %s do not match its definition, or "
                          "belong to a database file at another path; copy the rows to a new table",
                          table->name, site->dir);

    model_schema_release(schema);
    return rc;
}

static int record_change(struct vtabi_table *table, struct vtabi_site *site, const char *name,
                         struct base_err *err)
{
    struct vtabi_owned_changes *changes = site ? get_changes(site, table->schema) : NULL;
    struct base_uuid id = table->id;
    enum name_state state;
    if (site && !changes)
        return base_err_no_memory(err, NULL);
    if (site)
        BASE_TRY(choose_record_id(table, site, changes->owning_db, !name, &id, err));
    if (!base_uuid_equal(id, table->id))
        BASE_TRY(vtabi_registry_forget(table->host->db, table->schema, table->name, err));
    if (site)
        BASE_TRY(vtabi_txn_enlist(site, err)); /* `table` itself will get no xSync */

    if (name) {
        table->id = id;
        BASE_TRY(site ? reserve_name(table, site, name, NULL, &state, err)
                      : record_name(table, name, err));
    } else {
        BASE_TRY(vtabi_registry_put(table->host->db, table->schema, id, table->name, true,
                                    table->node_spec, err));
    }
    return site ? vtabi_steps_add_record(site, table, id, name ? name : table->name, !name, err)
                : BASE_OK;
}

int vtabi_owned_change(struct vtabi_table *table, struct vtabi_site *site, const char *name,
                       struct base_err *err)
{
    const struct base_uuid recorded_id = table->id;
    const int rc = record_change(table, site, name, err);
    if (rc != BASE_OK)
        table->id = recorded_id; /* SQLite undoes the new record with the statement */
    return rc;
}

int vtabi_owned_find_lost_record(struct vtabi_table *table, struct base_err *err)
{
    BASE_AUTO_ARENA(arena);
    struct vtabi_records records;
    const char *owning_db = vtabi_identify_database(table->site, table->schema, &arena);
    const int rc = owning_db
                       ? read_records(table->site, table->schema, owning_db, &arena, &records, err)
                       : base_err_no_memory(err, NULL);
    const struct vtabi_record *record =
        owning_db && rc == BASE_OK ? vtabi_records_find_name(&records, table->name) : NULL;
    if (record) {
        table->is_owned = true;
        table->id = record->id;
    }
    return rc;
}

/* The end of a transaction. */

/* Returns true if a table in `records` takes the name of `dropped`, as in a rebuild. */
static bool has_heir(const struct vtabi_records *records, const struct model_table *dropped)
{
    for (size_t i = 0; i < records->count; i++)
        if (records->items[i].name &&
            node_may_be_named_after(dropped->name, records->items[i].name))
            return true;
    return false;
}

/* Refuses a commit that drops a pushed table which has unsent changes or an heir. This must precede
 * the writes, which a later failure would not undo. */
static int check_pushed_drops(struct vtabi_site *site, const struct vtabi_records *records,
                              struct base_err *err)
{
    struct model_schema *schema = node_schema(site->node);
    int rc = BASE_OK;
    for (size_t i = 0; rc == BASE_OK && i < records->count; i++) {
        const struct model_table *table = model_schema_table_by_id(schema, records->items[i].id);
        if (!records->items[i].name && model_table_get_outbox(schema, table) &&
            !model_table_is_dropping(table))
            rc = has_heir(records, table) ? model_outbox_refuse_replacement(table, err)
                                          : push_check_sent(site->session, table, err);
    }

    model_schema_release(schema);
    return rc;
}

/* Writes the records that the transaction has made and then removed, since a crash may follow. */
static int restore_records(const struct vtabi_site *site, struct vtabi_owned_changes *changes,
                           struct base_err *err)
{
    sqlite3 *db = site->host->db;
    struct vtabi_records stored;
    BASE_TRY(vtabi_registry_read(db, changes->schema, &changes->arena, &stored, err));

    for (const struct vtabi_step *s = site->steps; s; s = s->earlier) {
        const struct vtabi_record *record = vtabi_records_find_id(&changes->records, s->id);
        if (s->kind == VTABI_STEP_RECORD && record && !vtabi_records_find_id(&stored, s->id))
            BASE_TRY(vtabi_registry_put(db, changes->schema, s->id,
                                        record->name ? record->name : s->name, !record->name,
                                        s->node_spec, err));
    }
    return BASE_OK;
}

int vtabi_owned_prepare_commit(struct vtabi_site *site, struct base_err *err)
{
    sqlite3 *db = site->host->db;
    int rc = BASE_OK;
    for (struct vtabi_owned_changes *c = site->owned_changes; c && rc == BASE_OK; c = c->next) {
        /* An entry may be left from an earlier transaction. */
        if (sqlite3_txn_state(db, c->schema) != SQLITE_TXN_WRITE)
            continue;
        c->is_in_doubt |= c->is_prepared; /* COMMIT is being retried */
        rc = read_records(site, c->schema, c->owning_db, &c->arena, &c->records, err);
        if (rc == BASE_OK && site->steps)
            rc = restore_records(site, c, err);
        if (rc == BASE_OK)
            rc = check_pushed_drops(site, &c->records, err);
        if (rc == BASE_OK) /* the transaction may have copied a table that it drops */
            rc = node_session_lock_reads(site->session, err);
        c->is_prepared = rc == BASE_OK;
    }
    return rc;
}

int vtabi_owned_mark_drops(struct vtabi_site *site, struct base_err *err)
{
    for (const struct vtabi_owned_changes *c = site->owned_changes; c; c = c->next)
        for (size_t i = 0; c->is_prepared && !site->temporary && i < c->records.count; i++)
            if (!c->records.items[i].name)
                BASE_TRY(
                    node_set_dropping(site->node, c->records.items[i].id, c->owning_db, true, err));
    return BASE_OK;
}

/* Only the write lock proves that the DROP has failed. Without it, another connection may have set
 * the mark and be about to commit. */
int vtabi_owned_cancel_drop(struct vtabi_table *table, struct base_err *err)
{
    if (!table->is_owned || !model_table_is_dropping(table->binding->table) ||
        sqlite3_txn_state(table->host->db, table->schema) != SQLITE_TXN_WRITE)
        return BASE_OK;

    BASE_AUTO_ARENA(arena);
    const char *owning_db = vtabi_identify_database(table->site, table->schema, &arena);
    BASE_TRY(owning_db ? node_set_dropping(table->site->node, table->binding->table->id, owning_db,
                                           false, err)
                       : base_err_no_memory(err, NULL));
    return vtabi_table_bind(table, err);
}

/* Removes the tables of case 2, and makes the store agree with the committed `records`. */
static void apply_changes(const struct vtabi_site *site, const struct vtabi_owned_changes *changes,
                          const struct vtabi_records *records)
{
    struct base_err err = {0};
    struct base_uuid id;
    if (changes->pid != getpid() || !site->node)
        return;

    /* The store's changes are durable at once, whereas a power loss may still undo the commit that
     * decided them. The definitions would then come back without their tables. */
    int rc = site->temporary ? BASE_OK : vtabi_sync_database(site->host->db, changes->schema, &err);
    for (size_t at = 0; rc == BASE_OK && at < changes->created.len; at += sizeof id) {
        memcpy(&id, changes->created.data + at, sizeof id);
        if (!vtabi_records_find_id(records, id) &&
            ((!changes->is_prepared && !changes->is_in_doubt) || is_empty_table(site, id)))
            rc = node_drop_owned_table(site->node, id, changes->owning_db, &err);
    }
    if (rc == BASE_OK)
        rc = vtabi_reconcile(site->node, records, changes->owning_db, &err);
    log_failure(site, rc, &err);
}

void vtabi_owned_end_transaction(struct vtabi_site *site, bool is_committed)
{
    BASE_ASSERT(site->joined_count == 1); /* README.md, invariant 3 */
    for (struct vtabi_owned_changes **at = &site->owned_changes, *changes; (changes = *at);) {
        /* A COMMIT that fails after xSync may have taken effect nevertheless, if the cause was an
         * I/O error. The new tables then stay until the registry has been read again. */
        const bool is_known =
            is_committed ? changes->is_prepared : !changes->is_prepared && !changes->is_in_doubt;

        if (is_known)
            apply_changes(site, changes,
                          is_committed ? &changes->records : &(struct vtabi_records){0});
        if (is_known || !changes->created.len) {
            *at = changes->next;
            free_changes(changes);
            continue;
        }

        changes->is_in_doubt = true;
        changes->is_prepared = false;
        site->is_recovered = false;
        at = &changes->next;
    }
}

/* Recovery. */

/* Returns true if the connection sees only committed data. With a shared cache and PRAGMA
 * read_uncommitted, it would see the open transactions of other connections. */
static bool reads_committed_data(sqlite3 *db)
{
    return vtabi_pragma_contains(db, "main", "read_uncommitted", 0, "0");
}

/* Sets *records to the committed registry, and returns true if the store lags behind it. */
static bool find_unfinished_changes(struct vtabi_site *site, struct vtabi_owned_changes *changes,
                                    struct vtabi_records *records)
{
    struct model_schema *schema = node_schema(site->node);
    bool owns_tables = false, lags = changes->created.len > 0;
    for (size_t i = 0; !owns_tables && i < schema->table_count; i++)
        owns_tables = node_is_owned_by(schema->tables_by_id[i], changes->owning_db);
    const bool is_read = owns_tables && read_records(site, changes->schema, changes->owning_db,
                                                     &changes->arena, records, NULL) == BASE_OK;
    for (size_t i = 0; is_read && !lags && i < records->count; i++)
        lags = vtabi_needs_reconciling(schema, &records->items[i], changes->owning_db);
    model_schema_release(schema);
    return is_read && lags;
}

void vtabi_owned_recover(struct vtabi_site *site, const char *schema)
{
    sqlite3 *db = site->host->db;
    struct vtabi_records records;

    const bool is_in_transaction = !sqlite3_get_autocommit(db) || site->joined_count ||
                                   sqlite3_txn_state(db, NULL) == SQLITE_TXN_WRITE;
    if (!vtabi_site_can(site, VTABI_OWN_TABLES) ||
        (is_in_transaction && *find_changes(site, schema)))
        return;

    struct vtabi_owned_changes *changes = get_changes(site, schema);
    if (!changes)
        return;

    const bool lags = find_unfinished_changes(site, changes, &records);
    site->is_recovered = !(lags && is_in_transaction);
    if (lags &&
        (is_in_transaction || !reads_committed_data(db) || sqlite3_db_readonly(db, schema) != 0 ||
         vtabi_check_writable(site, NULL) != BASE_OK))
        return; /* the entry stays, so that CQL cannot use the affected names */

    if (lags)
        apply_changes(site, changes, &records);
    *find_changes(site, schema) = changes->next;
    free_changes(changes);
}
