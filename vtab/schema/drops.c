/* DROP TABLE in a mirror (drops.h).
 *
 * SQLite does not report every rollback of a statement, so a DROP counts only while sqlite_schema
 * lacks the definition. Nothing but a rollback can bring that back: RENAME is refused, and so is a
 * CREATE of the same name. */
#include "vtab/schema/drops.h"

#include "node/query/alter_table.h"
#include "vtab/connection/txn.h"
#include "vtab/schema/mirror.h"

static bool was_copied(const struct vtabi_site *site, struct base_uuid id)
{
    const struct base_buf *ids = &site->copied_ids;
    for (size_t at = 0; at < ids->len; at += sizeof id)
        if (memcmp(ids->data + at, &id, sizeof id) == 0)
            return true;
    return ids->failure != BASE_OK; /* the list is incomplete */
}

static bool is_being_copied(const struct vtabi_table *table)
{
    const struct vtabi_host *host = table->host;
    for (const struct vtabi_table *target = host->tables; target; target = target->next)
        if (target->joined && strcmp(target->name, table->name) != 0 &&
            vtabi_table_classify_write(target).is_insert)
            return true;

    /* A copy in a temporary table ends with the connection. */
    return sqlite3_txn_state(host->db, "temp") == SQLITE_TXN_WRITE &&
           !vtabi_table_classify_write(table).is_direct && vtabi_is_copying(host->db);
}

void vtabi_drops_note_read(const struct vtabi_table *table)
{
    const struct base_uuid id = table->binding->table->id;
    if (sqlite3_txn_state(table->host->db, NULL) == SQLITE_TXN_WRITE &&
        !was_copied(table->site, id) && is_being_copied(table))
        base_buf_add(&table->site->copied_ids, &id, sizeof id);
}

static void remove_entry(struct vtabi_drop **at)
{
    struct vtabi_drop *drop = *at;
    *at = drop->earlier;
    sqlite3_free(drop->schema);
    sqlite3_free(drop->sql_name);
    sqlite3_free(drop->cql_name);
    sqlite3_free(drop);
}

static int add_entry(const struct vtabi_table *table, const struct model_table *found,
                     struct base_err *err)
{
    struct vtabi_site *site = table->site;
    BASE_TRY(vtabi_txn_enlist(site, err)); /* a dropped table gets no xSync */
    struct vtabi_drop *drop = sqlite3_malloc64(sizeof *drop);
    if (!drop)
        return base_err_no_memory(err, NULL);

    *drop = (struct vtabi_drop){.earlier = site->drops,
                                .table_id = found->id,
                                .truncated_us = found->truncated_us,
                                .schema = sqlite3_mprintf("%s", table->schema),
                                .sql_name = sqlite3_mprintf("%s", table->name),
                                .cql_name = vtabi_strdup(found->name)};
    site->drops = drop;
    if (drop->schema && drop->sql_name && drop->cql_name)
        return BASE_OK;

    remove_entry(&site->drops);
    return base_err_no_memory(err, NULL);
}

int vtabi_drops_add(struct vtabi_table *table, struct base_err *err)
{
    struct model_schema *schema;
    const struct model_table *found;
    BASE_ASSERT(table->is_mirrored);
    BASE_TRY(vtabi_site_open(table->site, NULL, 0, false, err));
    if (!vtabi_site_can(table->site, VTABI_DROP_ATOMICALLY))
        BASE_TRY(node_refresh_schema(table->site->session, true, err));

    int rc = vtabi_table_look_up(table, &schema, &found, err);
    if (rc == BASE_OK)
        rc = add_entry(table, found, err);
    model_schema_release(schema);
    return rc == BASE_E_NOTFOUND ? BASE_OK : rc; /* another client has dropped it */
}

int vtabi_drops_check_create(const struct vtabi_table *table, struct base_err *err)
{
    for (const struct vtabi_drop *drop = table->site->drops; drop; drop = drop->earlier)
        if (sqlite3_stricmp(drop->sql_name, table->name) == 0)
            return base_err_set(err, BASE_E_INVALID,
                                "cannot create table %s: the name of a dropped table is free only "
                                "after COMMIT, and " VTABI_NO_REBUILD,
                                table->name);
    return BASE_OK;
}

int vtabi_drops_update(struct vtabi_site *site, struct base_err *err)
{
    for (struct vtabi_drop **at = &site->drops; *at;) {
        sqlite3_stmt *row;
        BASE_TRY(
            vtabi_prepare(site->host->db, &row, err,
                          "SELECT sql FROM \"%w\".sqlite_schema WHERE type = 'table' AND name = %Q",
                          (*at)->schema, (*at)->sql_name));
        if (sqlite3_step(row) == SQLITE_ROW &&
            vtabi_defines_ringlet_table(sqlite3_column_text(row, 0)))
            remove_entry(at);
        else
            at = &(*at)->earlier;
        BASE_TRY(vtabi_finalize(site->host->db, row, BASE_OK, err));
    }
    return BASE_OK;
}

/* CQL drops a table by its name, which another client may have given to a new table. Over
 * cassandra:// that table has the same local ID, but another `truncated_us`. */
static int check_not_replaced(const struct vtabi_site *site, const struct vtabi_drop *drop,
                              struct base_err *err)
{
    BASE_TRY(node_refresh_schema(site->session, true, err));
    struct model_schema *schema = node_schema(site->node);
    const struct model_table *found = model_schema_table(
        schema, base_slice_str(site->host->keyspace), base_slice_str(drop->cql_name));
    const bool is_replaced = found && found->truncated_us != drop->truncated_us;
    model_schema_release(schema);

    if (is_replaced)
        return base_err_set(
            err, BASE_E_CONFLICT,
            "another client has replaced or changed table %s; run DROP again to delete the new one",
            drop->sql_name);
    return BASE_OK;
}

int vtabi_drops_prepare_commit(struct vtabi_site *site, struct base_err *err)
{
    BASE_TRY(vtabi_drops_update(site, err));

    for (const struct vtabi_drop *drop = site->drops; drop; drop = drop->earlier) {
        const bool is_copied = was_copied(site, drop->table_id);
        if (is_copied || site->host->has_failed_rebuild)
            return base_err_set(err, BASE_E_INVALID,
                                "cannot drop table %s after %s: " VTABI_NO_REBUILD
                                ", or delete its rows with ringlet_cql('DROP TABLE ...')",
                                drop->sql_name,
                                is_copied ? "copying it" : "a failed CREATE or copy");
        if (!vtabi_site_can(site, VTABI_DROP_ATOMICALLY))
            BASE_TRY(check_not_replaced(site, drop, err));
    }
    return BASE_OK;
}

static int drop_with_cql(const struct vtabi_site *site, const char *name, struct base_err *err)
{
    BASE_AUTO_BUF(result, VTABI_BUF_MAX);
    char cql[512];
    sqlite3_snprintf(sizeof cql, cql, "DROP TABLE IF EXISTS \"%w\".\"%w\"", site->host->keyspace,
                     name);

    return node_cql(site->session, base_slice_str(cql), &result, err);
}

/* Calls node_drop_tables() or node_check_drop() with the IDs of the tables. */
static int pass_ids(const struct vtabi_site *site, bool is_trial, struct base_err *err)
{
    BASE_AUTO_BUF(ids, VTABI_BUF_MAX);
    for (const struct vtabi_drop *drop = site->drops; drop; drop = drop->earlier)
        base_buf_add(&ids, &drop->table_id, sizeof drop->table_id);
    BASE_TRY(base_err_explain(err, base_buf_end(&ids), "DROP TABLE"));

    return (is_trial ? node_check_drop : node_drop_tables)(
        site->session, (const struct base_uuid *)ids.data, ids.len / sizeof(struct base_uuid), err);
}

int vtabi_drops_defer(struct vtabi_site *site, struct base_err *err)
{
    site->drops->is_deferred = true;
    return pass_ids(site, true, err);
}

int vtabi_drops_commit(struct vtabi_site *site, struct base_err *err)
{
    if (!vtabi_site_can(site, VTABI_DROP_ATOMICALLY)) {
        for (const struct vtabi_drop *drop = site->drops; drop; drop = drop->earlier) {
            BASE_TRY(drop_with_cql(site, drop->cql_name, err));
            site->has_stored = true;
        }
    } else if (!site->drops->is_deferred) {
        BASE_TRY(pass_ids(site, false, err));
        site->has_stored = true;
    }
    return BASE_OK;
}

void vtabi_drops_end(struct vtabi_site *site, bool is_committed)
{
    struct base_err err;
    base_err_clear(&err);
    if (is_committed && site->drops && site->drops->is_deferred &&
        pass_ids(site, false, &err) != BASE_OK)
        sqlite3_log(SQLITE_WARNING, "ringlet: table %s may remain, so drop it again: %s",
                    site->drops->sql_name, base_err_text(&err));

    while (site->drops)
        remove_entry(&site->drops);
}

bool vtabi_drops_contain(const struct vtabi_site *site, struct base_uuid id)
{
    const struct vtabi_drop *drop = site->drops;
    while (drop && !base_uuid_equal(drop->table_id, id))
        drop = drop->earlier;
    return drop != NULL;
}
