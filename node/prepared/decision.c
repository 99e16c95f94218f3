/* Reads the decision on a prepared transaction from its database file (slot.h).
 *
 * Only SQLite may open that file, because closing a descriptor releases all POSIX locks that the
 * process has on it. SQLite also undoes the commit of a writer that has died. */
#include <dlfcn.h>
#include <errno.h>
#include <sys/stat.h>

#include "base/scoped.h"
#include "node/core/core.h"
#include "node/prepared/slot.h"
#include "node/session/sync.h"

enum { OPEN_READONLY = 0x1, OPEN_READWRITE = 0x2, OPEN_PRIVATECACHE = 0x40000 };
enum { CODE_BUSY = 5, CODE_PROTOCOL = 15 };

static _Atomic(const struct node_sqlite *) host_routines;

void node_use_sqlite(const struct node_sqlite *routines)
{
    host_routines = routines;
}

/* Returns false if the process has no SQLite and cannot load one. */
static bool find_routines(struct node_sqlite *out)
{
    if (host_routines) {
        *out = *host_routines;
        return true;
    }

    void *library = dlopen("libsqlite3.so.0", RTLD_NOW);
    return library && (*(void **)&out->open = dlsym(library, "sqlite3_open_v2")) &&
           (*(void **)&out->exec = dlsym(library, "sqlite3_exec")) &&
           (*(void **)&out->close = dlsym(library, "sqlite3_close"));
}

static int note_row(void *has_row, int count, char **values, char **names)
{
    (void)count, (void)values, (void)names;
    *(bool *)has_row = true;
    return 0;
}

/* Returns an SQLite result code, or -1 if there is no SQLite. */
static int query_file(const char *path, int flags, uint64_t id, bool *is_committed)
{
    struct node_sqlite sqlite;
    struct sqlite3 *db = NULL;
    char sql[256];
    bool has_registry = false;
    if (!find_routines(&sqlite))
        return -1;

    int code = sqlite.open(path, &db, flags | OPEN_PRIVATECACHE, NULL);
    if (!code)
        code = sqlite.exec(db,
                           "PRAGMA trusted_schema = 0; BEGIN; SELECT 1 FROM sqlite_schema WHERE "
                           "name = 'ringlet_owned_tables' AND rootpage > 0",
                           note_row, &has_registry, NULL);

    snprintf(sql, sizeof sql,
             "SELECT 1 FROM ringlet_owned_tables WHERE node = '" NODE_DECISION_FORMAT "'",
             (unsigned long long)id);
    if (!code && has_registry)
        code = sqlite.exec(db, sql, note_row, is_committed, NULL);
    sqlite.close(db);
    return code;
}

/* SQLite has synced the file itself. Its commit is a change of the WAL or of the journal. */
static int sync_commit(char *path, struct base_err *err)
{
    const size_t len = strlen(path);
    memcpy(path + len, "-wal", sizeof "-wal");
    BASE_TRY(node_sync_path(path, err));
    memcpy(path + len, "-journal", sizeof "-journal");
    BASE_TRY(node_sync_path(path, err));
    memcpy(strrchr(path, '/'), "/.", sizeof "/.");
    return node_sync_path(path, err);
}

int nodei_read_decision(const struct node *node, const struct nodei_intent *intent,
                        bool *is_committed, struct base_err *err)
{
    BASE_SCOPED(char, path, NODE_PATH_LEN_MAX + sizeof "-journal", err);
    const char *suffix = strrchr(node->dir, '-');
    if (base_slice_equal(intent->file, BASE_SLICE_LIT(".")) && suffix && !strchr(suffix, '/'))
        snprintf(path, NODE_PATH_LEN_MAX, "%.*s", (int)(suffix - node->dir), node->dir);
    else
        snprintf(path, NODE_PATH_LEN_MAX, "%s/%.*s", node->dir, BASE_SLICE_ARG(intent->file));

    struct stat st;
    *is_committed = false;
    if (stat(path, &st) == 0 ? !S_ISREG(st.st_mode) : errno == ENOENT)
        return BASE_OK;

    const int code = query_file(path, node->is_secondary ? OPEN_READONLY : OPEN_READWRITE,
                                intent->id, is_committed);
    if (code)
        return base_err_set(err,
                            code == CODE_BUSY || code == CODE_PROTOCOL ? BASE_E_BUSY : BASE_E_IO,
                            "a COMMIT was interrupted, and only %s has its outcome, but cannot be "
                            "read (SQLite's code %d); use a partitioned table of that file in SQL",
                            path, code);
    return *is_committed && !node->is_secondary ? sync_commit(path, err) : BASE_OK;
}
