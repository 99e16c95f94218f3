/* Transactions that write both kinds of table (mixed.h). */
#include "vtab/connection/mixed.h"

#include "node/session/sync.h"
#include "vtab/connection/open.h"
#include "vtab/schema/drops.h"

#define BOTH_KINDS "a transaction that writes both ordinary and partitioned tables is not atomic"

/* Returns the next replicated database after number *at, which starts at -1, that has a write
 * transaction. Returns NULL at the end. */
static struct vtabi_file *next_file(sqlite3 *db, int *at)
{
    const char *schema;
    struct vtabi_file *file = NULL;
    while (!file && vtabi_may_have_databases() && (schema = vtabi_get_schema_name(db, ++*at)))
        if (sqlite3_txn_state(db, schema) == SQLITE_TXN_WRITE)
            file = vtabi_file_find(db, schema);
    return file;
}

/* Returns the first replicated database that the transaction has changed, or NULL. */
static struct vtabi_file *find_changed_file(sqlite3 *db)
{
    struct vtabi_file *file;
    for (int at = -1, cookie; (file = next_file(db, &at));)
        if (vtabi_get_schema_cookie(db, vtabi_get_schema_name(db, at), &cookie, NULL) != BASE_OK ||
            vtabi_file_has_changes(file, (uint32_t)cookie))
            break;
    return file;
}

bool vtabi_writes_database(const struct vtabi_host *host)
{
    if (sqlite3_get_autocommit(host->db))
        return next_file(host->db, &(int){-1}) != NULL;
    return find_changed_file(host->db) != NULL;
}

static int refuse(bool deletes, struct base_err *err)
{
    return base_err_set(err, BASE_E_INVALID, BOTH_KINDS ", so it cannot %s; use two transactions",
                        deletes ? "delete partitioned rows or columns" : "be in unlogged mode");
}

int vtabi_mixed_check_write(const struct vtabi_site *site, bool deletes, struct base_err *err)
{
    if (site->temporary)
        return BASE_OK;

    /* The commit finds a deletion that precedes the first change, as in an INSTEAD OF trigger. */
    const bool is_refused = site->host->unlogged ? vtabi_writes_database(site->host)
                                                 : deletes && find_changed_file(site->host->db);
    return is_refused ? refuse(deletes, err) : BASE_OK;
}

static int check_site(struct vtabi_site *site, bool checks_servers, struct base_err *err)
{
    if (site->drops && !vtabi_site_can(site, VTABI_DROP_ATOMICALLY))
        return refuse(true, err);
    if (site->drops)
        BASE_TRY(vtabi_drops_defer(site, err));
    if (site->host->unlogged && (site->has_updated || site->has_cql_write))
        return refuse(false, err);

    const int rc = node_txn_prepare_barrier(site->session, checks_servers, err);
    if (rc == BASE_E_CONDITION)
        return refuse(true, err);
    return rc == BASE_OK ? rc : base_err_wrap(err, rc, BOTH_KINDS);
}

int vtabi_mixed_commit(struct vtabi_site *site, vtabi_apply_fn *apply, struct base_err *err)
{
    sqlite3 *db = site->host->db;
    struct vtabi_file *changed = find_changed_file(db), *file;
    for (struct vtabi_site *each = site->host->sites; changed && each; each = each->next)
        if (each->joined_count && !each->temporary)
            BASE_TRY(check_site(each, vtabi_file_checks_durability(changed), err));

    /* The next writer may have reused the rowids from which these rows have their keys. */
    if (changed)
        BASE_TRY(vtabi_file_confirm_turn(changed, err));

    node_session_set_synced(site->session, changed != NULL);
    const int rc = apply(site, err);
    node_session_set_synced(site->session, false);

    for (int at = -1; site->has_stored && (file = next_file(db, &at));)
        vtabi_file_note_committed_rows(file);
    if (rc == BASE_OK && changed)
        return node_sync(site->session, err);
    return rc;
}
