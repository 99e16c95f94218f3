/* The extension's entry point, which `.load ringlet` calls.
 *
 * 1. Loading the extension twice into one connection changes nothing.
 * 2. Only one copy of SQLite per process can use the extension. A second API table is rejected,
 *    because there is a single global pointer to it.
 * 3. The library is never unloaded (SQLITE_OK_LOAD_PERMANENTLY), because the nodes' threads run its
 *    code.
 * 4. Loading takes no lock on a database file. Python holds its interpreter lock meanwhile, so a
 *    wait would also stop the thread that could release the file. */
#include <sqlite3ext.h>
#include <stdatomic.h>

SQLITE_EXTENSION_INIT1

#include "vtab/backup/copies.h"
#include "vtab/backup/dump.h"
#include "vtab/connection/decision.h"
#include "vtab/connection/open.h"
#include "vtab/connection/pragmas.h"
#include "vtab/connection/txn.h"
#include "vtab/extension.h"
#include "vtab/functions/functions.h"
#include "vtab/module.h"
#include "vtab/pages/dispatch.h"
#include "vtab/pages/link.h"
#include "vtab/schema/aliases.h"
#include "vtab/sqlite/collation.h"
#include "vtab/sqlite/peek.h"
#include "vtab/sqlite/time.h"
#include "vtab/sqlite/vector.h"

/* Tests whether the extension was loaded into this connection before. */
static bool is_loaded(sqlite3 *db)
{
    /* The list of collations is much shorter than that of functions. A listed collation proves
     * nothing, because the schema may merely name it. */
    if (vtabi_pragma_contains(db, "main", "collation_list", 1, "BINARY") &&
        !vtabi_pragma_contains(db, "main", "collation_list", 1, SQL_DATETIME_COLLATION))
        return false;
    if (vtabi_pragma_contains(db, "main", "function_list", 0, "ringlet_version"))
        return true;

    /* Builds with SQLITE_OMIT_INTROSPECTION_PRAGMAS lack that pragma. This is the last resort,
     * because newer versions of SQLite load the schema for any SELECT. */
    sqlite3_stmt *statement = NULL;
    const int rc = sqlite3_prepare_v2(db, "SELECT ringlet_version()", -1, &statement, NULL);
    sqlite3_finalize(statement);
    return rc == SQLITE_OK;
}

/* Stores the pointer to SQLite's API table. It is written only once, because the threads of other
 * connections may be reading it; a concurrent loader spins for the few instructions that this
 * takes. Returns false if the stored pointer belongs to another copy of SQLite. */
static bool set_api_once(const sqlite3_api_routines *api)
{
    enum { UNSET, BEING_SET, SET };
    static atomic_int state = UNSET;
    int expected = UNSET;
    if (atomic_compare_exchange_strong(&state, &expected, BEING_SET)) {
        SQLITE_EXTENSION_INIT2(api)
        atomic_store(&state, SET);
    }
    while (atomic_load(&state) != SET)
        ;
    return sqlite3_api == api;
}

/* SQLite 3.51 to 3.53.0 run EXISTS as a join, and then count each of its matches against OFFSET, so
 * that pages repeat rows. Only the testing interface can turn that optimization off. Its numbers
 * are valid for these versions alone. */
static void disable_exists_to_join(sqlite3 *db)
{
    enum { TESTCTRL_GETOPT = 16, EXISTS_TO_JOIN = 0x40000000 };
    unsigned disabled = 0;
    if (sqlite3_libversion_number() < 3051000 || sqlite3_libversion_number() > 3053000)
        return;

    sqlite3_test_control(TESTCTRL_GETOPT, db, &disabled);
    sqlite3_test_control(SQLITE_TESTCTRL_OPTIMIZATIONS, db, disabled | EXISTS_TO_JOIN);
}

/* Registers the modules, collations and functions. Returns a SQLite result code. */
static int register_all(struct vtabi_host *host)
{
    BASE_TRY(vtabi_module_register(host));
    BASE_TRY(vtabi_collations_register(host->db));
    BASE_TRY(vtabi_time_functions_register(host->db));
    BASE_TRY(vtabi_vector_functions_register(host->db));
    BASE_TRY(vtabi_functions_register(host));
    return vtabi_txn_register_enlist_table(host);
}

/* Returns INVALID if SQLite has opened the path of a link as a local file. */
static int check_local_file(sqlite3 *db, struct base_err *err)
{
    const char *path = vtabi_get_path(db, "main");
    sqlite3_file *file = NULL;
    if (!path || sqlite3_file_control(db, "main", SQLITE_FCNTL_FILE_POINTER, &file) != SQLITE_OK ||
        !file->pMethods)
        return BASE_OK;

    if (!vtabi_is_link(file))
        return vtab_link_refuse_marked(path, err);
    return base_err_set(err, BASE_E_INVALID,
                        "the database is a link, which was opened before Ringlet was loaded; open "
                        "it again (`.open FILE` in the sqlite3 shell), or use `ringlet run`");
}

/* SQLite calls this for every new connection of the process. */
static int open_replicated(sqlite3 *db, char **message, const sqlite3_api_routines *api)
{
    struct base_err err = {0};
    if (!vtabi_file_find(db, "main"))
        return SQLITE_OK;

    const int code = sqlite3_ringlet_init(db, message, api);
    if (code != SQLITE_OK_LOAD_PERMANENTLY)
        return code;

    const int rc = vtabi_open_main(vtabi_host_find(db), &err);
    if (rc == BASE_OK)
        return SQLITE_OK;
    *message =
        sqlite3_mprintf("cannot open the replicated database: %s", base_err_message(&err, rc));
    return SQLITE_CANTOPEN;
}

int sqlite3_ringlet_init(sqlite3 *db, char **message, const sqlite3_api_routines *api)
{
    if (!set_api_once(api)) {
        *message =
            api->mprintf("ringlet is already loaded by another copy of SQLite in this process");
        return SQLITE_ERROR;
    }

    if (sqlite3_libversion_number() < 3038000) {
        *message = sqlite3_mprintf("ringlet requires SQLite 3.38 or later (this is %s)",
                                   sqlite3_libversion());
        return SQLITE_ERROR;
    }

    /* Another copy of the library may have been loaded, but not into a replicated database. */
    if (vtabi_host_find(db) || (!vtabi_file_find(db, "main") && is_loaded(db)))
        return SQLITE_OK_LOAD_PERMANENTLY;

    vtabi_watch_copies(db);
    vtabi_decision_share_sqlite();
    BASE_TRY(vtabi_vfs_register(vtabi_resolve_attached));
    BASE_TRY(sqlite3_auto_extension((void (*)(void))open_replicated));

    struct base_err err;
    base_err_clear(&err);
    if (check_local_file(db, &err) != BASE_OK) {
        *message = sqlite3_mprintf("%s", err.text);
        return SQLITE_ERROR;
    }

    disable_exists_to_join(db);
    struct vtabi_host *host = vtabi_host_new(db);
    if (!host)
        return SQLITE_NOMEM;
    vtabi_host_acquire(host); /* for the module; on failure SQLite calls the destructor */
    const int rc = register_all(host);
    vtabi_pragmas_watch(host, "main");
    if (rc == SQLITE_OK && !vtabi_file_find(db, "main"))
        vtabi_watch_dumps(db);

    /* Only a local store needs `temp`, and opening it makes PRAGMA temp_store fail in BEGIN. */
    if (rc == SQLITE_OK && sqlite3_get_autocommit(db) && !vtabi_file_find(db, "main"))
        vtabi_open_temp_database(db);
    vtabi_host_release(host);
    return rc == SQLITE_OK ? SQLITE_OK_LOAD_PERMANENTLY : rc;
}

const char *vtab_describe_error(sqlite3 *db)
{
    return vtabi_describe_error(db);
}

void vtab_imply_keyspace(sqlite3 *db, const char *keyspace)
{
    vtabi_host_find(db)->implied_keyspace = keyspace;
}

void vtab_permit_transient_tables(sqlite3 *db)
{
    struct vtabi_host *host = vtabi_host_find(db);
    if (host)
        host->permits_transient_tables = true;
}

struct vtab_row_counts *vtab_get_row_counts(sqlite3 *db)
{
    return &vtabi_host_find(db)->row_counts;
}

int vtab_restore_aliases(sqlite3 *db)
{
    struct vtabi_host *host = vtabi_host_find(db);
    return host->partitioned ? vtabi_sqlite_code(vtabi_aliases_update(host)) : SQLITE_OK;
}

int vtab_confine(sqlite3 *db)
{
    struct vtabi_host *host = vtabi_host_find(db);
    host->confined = true;
    return vtabi_functions_confine(host);
}
