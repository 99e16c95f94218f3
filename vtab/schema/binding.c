/* Binds tables. A binding maps a virtual table's columns to one snapshot of the CQL schema.
 *
 * 1. No row is read or written through a declaration whose types or collations differ from the
 *    schema's.
 * 2. SQLite does not recompile a statement when the CQL table is dropped and created again, so a
 *    plan runs only with a binding that has the key_layout for which the plan was made. A statement
 *    that fails with another plan is prepared again for its next run. */
#include "base/checksum.h"
#include "features/admin/admin.h"
#include "model/schema/sql_definition.h"
#include "model/sql/text/times.h"
#include "node/query/verdicts.h"
#include "vtab/connection/txn.h"
#include "vtab/schema/owned.h"
#include "vtab/schema/steps.h"
#include "vtab/schema/table.h"

#define OPEN_ERROR_LIFETIME_US 1000000 /* a statement that runs later tries to connect again */

struct vtabi_binding *vtabi_binding_acquire(struct vtabi_binding *binding)
{
    BASE_ASSERT(binding->refs > 0 && binding->schema); /* README.md, invariant 1 */
    binding->refs++;
    return binding;
}

void vtabi_binding_release(struct vtabi_binding *binding)
{
    if (!binding || --binding->refs)
        return;
    admin_replicas_close(binding->replicas);
    model_schema_release(binding->schema);
    sqlite3_free(binding);
}

/* Allocates a binding and its arrays in one block. */
static struct vtabi_binding *binding_alloc(const struct vtabi_table *table,
                                           const struct model_table *schema)
{
    size_t n = (size_t)(table->first_user_column + table->column_count),
           ids = schema->next_column_id;
    size_t ints = schema->partition_key_count + schema->clustering_count + ids + n;
    struct vtabi_binding *b = sqlite3_malloc64(sizeof *b + n * sizeof b->columns[0] +
                                               ids * sizeof b->sql_types[0] + ints * sizeof(int));
    if (!b)
        return NULL;

    *b = (struct vtabi_binding){.refs = 1, .table = schema, .id_count = schema->next_column_id};
    b->columns = memset(b + 1, 0, n * sizeof b->columns[0]);
    b->sql_types = (const struct model_type **)(b->columns + n);
    b->partition = (int *)(b->sql_types + ids);
    b->clustering = b->partition + schema->partition_key_count;
    b->declared_by_id = b->clustering + schema->clustering_count;
    b->cells = b->declared_by_id + ids;

    for (size_t i = 0; i < ids; i++)
        b->declared_by_id[i] = -1;
    for (size_t i = 0; i < schema->column_count; i++)
        b->sql_types[schema->columns[i].id] = schema->columns[i].type;
    return b;
}

bool vtabi_table_is_found_by_id(const struct vtabi_table *table, const struct model_table *found)
{
    return table->is_owned && base_uuid_equal(found->id, table->id);
}

/* Returns the remedy for a declaration that remains wrong. In a mirror, DROP deletes the rows. */
static const char *get_last_remedy(const struct vtabi_table *table)
{
    if (table->is_mirrored)
        return "; if the error remains, make the application's CREATE statement match the table";
    return "; if the error remains, DROP the virtual table, which keeps its data, and create it "
           "again";
}

/* Returns STALE if the column was declared to SQLite with another type or collation than its CQL
 * type needs. */
static int check_declaration(const struct vtabi_table *table, const struct model_table *found,
                             const struct sql_declared_column *declared,
                             const struct model_column *column, struct base_err *err)
{
    if (vtabi_is_declared_as(declared, column->type))
        return BASE_OK;
    const char *sql_type = sql_storage_class(column->type),
               *collation = sql_collation_name(column->type);
    return base_err_set(err, BASE_E_STALE,
                        "column %s.%.*s is declared as %s COLLATE %s, but %.*s.%.*s needs %s "
                        "COLLATE %s: open the database again%s",
                        table->name, BASE_SLICE_ARG(column->name), declared->sql_type,
                        declared->collation, BASE_SLICE_ARG(table->keyspace),
                        BASE_SLICE_ARG(table->cql_name), sql_type, collation,
                        vtabi_table_is_found_by_id(table, found) ? "" : get_last_remedy(table));
}

/* Returns a fingerprint of the primary key. The high half is a hash of the key columns. The low
 * half holds the exact counts of partition key and clustering columns, because they decide how many
 * arguments xFilter reads. */
static uint64_t compute_key_layout(const struct vtabi_binding *b)
{
    const size_t partition_count = b->table->partition_key_count,
                 clustering_count = b->table->clustering_count;
    uint64_t hash = 0;
    for (size_t i = 0; i < partition_count + clustering_count; i++) {
        const struct model_column *column = &b->table->columns[i];
        const uint64_t parts[] = {hash, (uint64_t)b->declared_by_id[column->id], column->type->kind,
                                  column->descending};
        hash = base_checksum(parts, sizeof parts);
    }
    return hash << 32 | partition_count << 16 | clustering_count;
}

/* Maps the declared columns to those of b->table by name. Returns STALE if a column's type or the
 * primary key no longer matches the declaration. */
static int binding_fill(struct vtabi_binding *b, const struct vtabi_table *table,
                        struct base_err *err)
{
    size_t keys = 0;
    if (table->has_other_key)
        return base_err_set(err, BASE_E_STALE,
                            "table %s is declared with another primary key than %.*s.%.*s has: "
                            "open the database again%s",
                            table->name, BASE_SLICE_ARG(table->keyspace),
                            BASE_SLICE_ARG(table->cql_name), get_last_remedy(table));

    b->is_strict = sql_is_strict(b->schema, b->table);
    for (int i = 0; i < table->column_count; i++) {
        const struct model_column *c = model_table_column(b->table, table->declared[i].name);
        int column = i + table->first_user_column;
        b->columns[column] = c;
        if (!c)
            continue;

        BASE_TRY(check_declaration(table, b->table, &table->declared[i], c, err));
        BASE_ASSERT(c->id < b->id_count);
        b->declared_by_id[c->id] = column;
        b->sql_types[c->id] = sql_choose_type(b->schema, b->table, c, &table->declared[i]);
        b->has_static |= c->kind == MODEL_COLUMN_STATIC;
        if (c->kind == MODEL_COLUMN_PARTITION_KEY)
            b->partition[c->position] = column;
        if (c->kind == MODEL_COLUMN_CLUSTERING)
            b->clustering[c->position] = column;
        keys += sql_get_key_position(b->table, c) > 0;
    }

    for (uint32_t id = 0; id < b->id_count; id++) {
        const int column = b->declared_by_id[id];
        if (column >= 0 && !sql_get_key_position(b->table, b->columns[column]))
            b->cells[b->cell_count++] = column;
    }

    const int sql_key = table->sql_key_column;
    if (keys != b->table->partition_key_count + b->table->clustering_count ||
        (sql_key >= 0 && !vtabi_can_be_sql_key(b->table, b->columns[sql_key])))
        return base_err_set(err, BASE_E_STALE,
                            "the primary key of %.*s.%.*s has changed; open the database again",
                            BASE_SLICE_ARG(table->keyspace), BASE_SLICE_ARG(table->cql_name));

    for (size_t i = keys + b->table->static_count; i < b->table->column_count; i++)
        b->has_undeclared |= b->declared_by_id[b->table->columns[i].id] < 0 &&
                             !model_sql_is_hidden_column(&b->table->columns[i]);
    b->key_layout = compute_key_layout(b);
    return BASE_OK;
}

/* Returns NOTFOUND with the reason if the verdict concerns the table whose name is at `ctx`. */
static int explain_absence(void *ctx, const struct node_verdict *v, struct base_err *err)
{
    if (!v->is_missing || !v->has_rows || !base_slice_equal(v->name, *(struct base_slice *)ctx))
        return BASE_OK;
    return base_err_set(err, BASE_E_NOTFOUND,
                        "SQL cannot serve table %.*s.%.*s: %s; read it with ringlet_query()",
                        BASE_SLICE_ARG(v->keyspace), BASE_SLICE_ARG(v->name), v->reason);
}

static int fail_table_not_found(const struct vtabi_table *table, struct base_err *err)
{
    if (table->is_owned && vtabi_site_can(table->site, VTABI_OWN_TABLES))
        return vtabi_owned_fail_not_found(table, err);

    struct base_slice name = table->cql_name;
    if (node_list_verdicts(table->site->session, table->keyspace, explain_absence, &name, err) ==
        BASE_E_NOTFOUND)
        return BASE_E_NOTFOUND;

    const int rc = base_err_set(err, BASE_E_NOTFOUND, "table %.*s.%.*s does not exist in %s",
                                BASE_SLICE_ARG(table->keyspace), BASE_SLICE_ARG(table->cql_name),
                                table->site->dir);
    return table->node_spec.len ? rc : vtabi_suggest_connect(table->site, rc, err);
}

/* Returns the CQL table in `schema`, or NULL. */
static const struct model_table *find_in_schema(const struct vtabi_table *table,
                                                const struct model_schema *schema)
{
    if (table->is_owned)
        return vtabi_owned_find(table, table->site, schema);
    const struct model_table *found = model_schema_table(schema, table->keyspace, table->cql_name);
    return found && !vtabi_steps_hide(table->site, found) ? found : NULL;
}

int vtabi_table_look_up(const struct vtabi_table *table, struct model_schema **schema,
                        const struct model_table **found, struct base_err *err)
{
    *found = NULL;
    BASE_TRY(vtabi_steps_get_schema(table->site, schema, err));
    *found = find_in_schema(table, *schema);
    if (!*found) {
        BASE_TRY(node_refresh_schema(table->site->session, true, err));
        model_schema_release(*schema);
        BASE_TRY(vtabi_steps_get_schema(table->site, schema, err));
        *found = find_in_schema(table, *schema);
    }

    if (!*found)
        return fail_table_not_found(table, err);
    return BASE_OK;
}

/* Finds the table's site again and checks access to it, because ringlet_open or ringlet_connect may
 * have changed the default site. A table that used its database's own data directory was declared
 * SQLITE_VTAB_INNOCUOUS, so the views and triggers of that file may use it even when PRAGMA
 * trusted_schema is off. In that mode the table must not switch to another site, or they would
 * reach data that do not belong to the file. */
static int resolve_site(struct vtabi_table *table, struct base_err *err)
{
    struct vtabi_site *site;
    int trusted = 0;

    BASE_TRY(vtabi_host_resolve_table_site(table, &site, err));
    BASE_TRY(vtabi_check_access(table, site, err));

    sqlite3_db_config(table->host->db, SQLITE_DBCONFIG_TRUSTED_SCHEMA, -1, &trusted);
    if (!trusted && table->innocuous_site && table->innocuous_site != site)
        return base_err_set(err, BASE_E_STALE,
                            "table %s was connected to %s and cannot move to %s while PRAGMA "
                            "trusted_schema is off: open the database again",
                            table->name, table->innocuous_site->dir, site->dir);

    /* Drop the binding. bind_table() checks only its epoch, and another store may have a different
     * schema at the same epoch. */
    if (site != table->site) {
        vtabi_binding_release(table->binding);
        table->binding = NULL;
    }

    table->site = site;
    table->may_use_site = true;
    return BASE_OK;
}

struct vtabi_table *vtabi_table_find(struct vtabi_host *host, const char *schema, const char *name)
{
    struct vtabi_table *table = host->tables;
    while (table && (table->alias || sqlite3_stricmp(table->schema, schema) ||
                     sqlite3_stricmp(table->name, name)))
        table = table->next;
    return table;
}

/* Opens the site, waiting at most once per statement for a cluster that is unreachable. SQLite
 * calls xBestIndex, often several times, and then xBegin or xFilter. The first of these calls saves
 * its error in the site, and the others repeat it. The saved error is discarded by the call that
 * reports it to the user, or after OPEN_ERROR_LIFETIME_US. */
static int open_site_once(struct vtabi_site *site, bool is_planning, struct base_err *err)
{
    if (BASE_LIKELY(site->node || !site->location))
        return vtabi_site_open(site, NULL, 0, false, err);
    const int64_t age_us = node_wall_us() - site->open_failed_us;
    if (age_us < 0 || age_us > OPEN_ERROR_LIFETIME_US) {
        base_err_clear(&site->open_error);
        const int rc = vtabi_site_open(site, NULL, 0, false, &site->open_error);
        if (rc == BASE_OK)
            return rc;
        site->open_error.code = rc;
        site->open_failed_us = node_wall_us();
    }
    const int rc = base_err_code(&site->open_error);
    if (!is_planning || rc == BASE_E_INTERRUPTED)
        site->open_failed_us = 0;
    return base_err_set(err, rc, "%s", base_err_message(&site->open_error, rc));
}

/* Returns the error for a table whose lookup has failed with `rc`. An open transaction may still
 * see the definition of a table that was dropped. One that was never found may belong to a copy. */
static int explain_missing(const struct vtabi_table *table, int rc, struct base_err *err)
{
    if (rc == BASE_E_NOTFOUND && table->binding && table->is_owned &&
        node_session_has_snapshot(table->site->session))
        return base_err_set(err, BASE_E_CONFLICT,
                            "%s was dropped during this transaction: ROLLBACK, and run the "
                            "transaction again",
                            table->name);

    if (rc != BASE_E_NOTFOUND || table->binding || table->is_owned ||
        !vtabi_site_can(table->site, VTABI_OWN_TABLES))
        return rc;
    return base_err_set(err, rc, "%s; " VTABI_COPY_ADVICE, base_err_message(err, rc));
}

/* Opens the table's site and replaces its binding if the schema epoch has changed. `is_planning` is
 * set for a call from xBestIndex. */
static int bind_table(struct vtabi_table *table, bool is_planning, struct base_err *err)
{
    if (BASE_UNLIKELY(!table->may_use_site || !table->site->node))
        BASE_TRY(resolve_site(table, err));
    BASE_TRY(open_site_once(table->site, is_planning, err));

    struct vtabi_binding *old = table->binding;
    if (BASE_LIKELY(old && old->schema->epoch == node_schema_epoch(table->site->node)))
        return BASE_OK;

    struct model_schema *schema;
    const struct model_table *found;
    int rc = vtabi_table_look_up(table, &schema, &found, err);
    struct vtabi_binding *binding = found ? binding_alloc(table, found) : NULL;
    if (!binding) {
        model_schema_release(schema);
        return found ? base_err_no_memory(err, NULL) : explain_missing(table, rc, err);
    }

    binding->schema = model_schema_extract(schema, found);
    model_schema_release(schema);
    rc = binding->schema ? vtabi_check_declared_columns(table, found, err)
                         : base_err_no_memory(err, NULL);
    if (rc == BASE_OK)
        rc = binding_fill(binding, table, err);
    if (rc == BASE_OK && old && !base_uuid_equal(old->table->id, found->id))
        rc = vtabi_txn_check_unread(table, err);
    if (rc == BASE_OK)
        binding->has_unusable_constraints = vtabi_load_constraints(table, binding, NULL) != BASE_OK;
    if (rc != BASE_OK) {
        vtabi_binding_release(binding);
        return rc;
    }

    vtabi_binding_release(old);
    table->binding = binding;
    return BASE_OK;
}

int vtabi_table_bind(struct vtabi_table *table, struct base_err *err)
{
    int rc = bind_table(table, false, err);
    /* In a cluster only a write does this, because a schema change may have to wait for nodes. */
    if (BASE_UNLIKELY(table->definition_to_store.len) && rc == BASE_OK && !table->is_direct_only &&
        vtabi_site_can(table->site, VTABI_ALTER_LOCALLY)) {
        if (vtabi_store_definition(table))
            vtabi_store_definitions(table->site, table->schema);
        rc = bind_table(table, false, err);
    }
    if (BASE_UNLIKELY(rc != BASE_OK))
        vtabi_host_expire_plans(table->host);
    else if (BASE_UNLIKELY(table->site->owned_changes != NULL))
        return vtabi_owned_check_alias(table, err);
    return rc;
}

int vtabi_table_bind_for_plan(struct vtabi_table *table, struct base_err *err)
{
    return bind_table(table, true, err);
}

struct base_slice vtabi_column_name(const struct vtabi_table *table, int column)
{
    int index = column - table->first_user_column;
    BASE_ASSERT(index >= 0 && index < table->column_count);
    return sql_get_column_name(&table->declared[index]);
}

const struct sql_declared_column *vtabi_get_declaration(const struct vtabi_table *table,
                                                        const struct model_column *column)
{
    BASE_ASSERT(column->id < table->binding->id_count);
    const int index = table->binding->declared_by_id[column->id] - table->first_user_column;
    BASE_ASSERT(index >= 0 && index < table->column_count); /* README.md, invariant 2 */
    return &table->declared[index];
}
