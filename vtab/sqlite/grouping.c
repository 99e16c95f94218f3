/* A safe wrapper of sqlite3_vtab_distinct() (grouping.h).
 *
 * For GROUP BY k ORDER BY k, SQLite 3.40 reports that grouping suffices, and then relies on the
 * rows being sorted. SQLite 3.55 asks for sorted rows. Instead of trusting version numbers, this
 * file prepares such statements on a table of its own and observes what SQLite reports. */
#include "vtab/sqlite/grouping.h"

#include "base/bytes.h"

SQLITE_EXTENSION_INIT3

enum { GROUP_BY = 1, DISTINCT = 2 }; /* results of sqlite3_vtab_distinct() */

struct probe {
    sqlite3_vtab base; /* must be first */
    unsigned reported; /* bit n is set if sqlite3_vtab_distinct() has returned n */
};

static int probe_connect(sqlite3 *db, void *probe, int argc, const char *const *argv,
                         sqlite3_vtab **out, char **message)
{
    (void)argc, (void)argv, (void)message;
    *out = probe;
    return sqlite3_declare_vtab(db, "CREATE TABLE x(k, id PRIMARY KEY) WITHOUT ROWID");
}

static int probe_best_index(sqlite3_vtab *vtab, sqlite3_index_info *info)
{
    ((struct probe *)vtab)->reported |= 1u << (sqlite3_vtab_distinct(info) & 7);
    return SQLITE_OK;
}

static int probe_disconnect(sqlite3_vtab *vtab)
{
    (void)vtab;
    return SQLITE_OK;
}

/* Returns the results of sqlite3_vtab_distinct() for statements that need sorted rows, as a bit
 * mask. All bits are set if the probe fails. */
static unsigned find_unreliable_results(void)
{
    static const sqlite3_module module = {
        .xConnect = probe_connect, .xBestIndex = probe_best_index, .xDisconnect = probe_disconnect};
    static const char *const statements[] = {
        "SELECT k, count(*) FROM probe GROUP BY k ORDER BY k",
        "SELECT k, count(*) FROM probe GROUP BY k ORDER BY k DESC",
        "SELECT DISTINCT k FROM probe ORDER BY k",
        "SELECT DISTINCT k FROM probe ORDER BY k DESC",
    };

    struct probe probe = {0};
    sqlite3 *db = NULL;
    int rc = sqlite3_open_v2(":memory:", &db, SQLITE_OPEN_READWRITE, NULL);
    if (rc == SQLITE_OK)
        rc = sqlite3_create_module(db, "probe", &module, &probe);

    for (size_t i = 0; rc == SQLITE_OK && i < BASE_COUNT(statements); i++) {
        sqlite3_stmt *statement = NULL;
        rc = sqlite3_prepare_v2(db, statements[i], -1, &statement, NULL);
        sqlite3_finalize(statement);
    }

    sqlite3_close(db);
    return rc == SQLITE_OK ? probe.reported : ~0u;
}

bool vtabi_needs_only_grouping(struct vtabi_grouping *grouping, sqlite3_index_info *info)
{
    const int need = sqlite3_vtab_distinct(info);
    if (need != GROUP_BY && need != DISTINCT)
        return false;
    if (!grouping->is_probed)
        *grouping = (struct vtabi_grouping){true, find_unreliable_results()};
    return !(grouping->unreliable >> need & 1);
}
