/* The copies that SQLite itself makes (copies.h).
 *
 * SQLite tells no extension of a copy, so each file has a layer that recognizes the commit of one:
 *  - The target of VACUUM INTO is the last database of a connection that runs that statement.
 *  - Only the backup API commits without a statement. Its source is the file that this thread has
 *    last begun to read, and still reads.
 *
 * Before that commit, the new store is staged and the old one is moved aside, so a failure leaves
 * the target as it was, and a crash leaves it without a store. The new store gets its name
 * afterwards. A target in WAL mode has no event before its commit, and has all steps after. */
#include "vtab/backup/copies.h"

#include <stdio.h>

#include "features/backup/backup.h"
#include "vtab/backup/backup.h"
#include "vtab/schema/table.h"
#include "vtab/sqlite/methods.h"

enum { WAL_WRITE_LOCK = 0, WAL_FIRST_READ_LOCK = 3 };

struct watch {
    struct vtabi_layer layer; /* must be first */
    struct watch *next, **previous;
    sqlite3 **db;    /* the connection that is using the file; NULL until SQLite has named it */
    sqlite3 *loader; /* `db` points here if the file was open before the extension was loaded */
    /* While the file is being read, the address of that thread's `read_count`, and its value. */
    uint64_t *_Atomic thread;
    uint64_t read_number;
    bool is_exclusive; /* with this lock, SQLite takes no other to read */
    /* The state of a write transaction. */
    bool is_reserved, has_tried;
    struct copy *copy;
};

struct copy {
    struct vtab_instant source;
    struct backup_store_copy *store;
    bool is_vacuum;
    /* The source is in a transaction of the application, so it may be unrelated to the backup. The
     * target then proves it by having this registry. */
    bool is_guess;
    uint64_t registry_hash;
};

static const char watch_kind[] = "copies";
static struct watch *watches;
static _Thread_local uint64_t read_count;

/* Locks or unlocks `watches`. A build of SQLite without threads has no routines for that. */
static void lock_list(bool locks)
{
    if (sqlite3_api->mutex_alloc)
        (locks ? sqlite3_mutex_enter
               : sqlite3_mutex_leave)(sqlite3_mutex_alloc(SQLITE_MUTEX_STATIC_VFS3));
}

static struct watch *get_watch(const sqlite3_file *file)
{
    return (struct watch *)vtabi_layer_find(file, watch_kind);
}

/* In a shared cache, the file can outlive the connection that has loaded the extension. */
static sqlite3 *get_connection(const struct watch *w)
{
    return !w->db || (w->loader && !vtabi_host_find(w->loader)) ? NULL : *w->db;
}

/* Returns the name of the file in its connection, or NULL. */
static const char *find_schema(sqlite3 *db, const struct watch *w)
{
    const char *schema;
    for (int i = 0; (schema = vtabi_get_schema_name(db, i)); i++)
        if (vtabi_get_file(db, schema) == w->layer.file)
            break;
    return schema;
}

/* Recognizing a copy. */

/* Every commit asks this, so it stops at the first statement that is running. */
static bool is_idle(sqlite3 *db)
{
    sqlite3_stmt *statement = sqlite3_next_stmt(db, NULL);
    while (statement && !sqlite3_stmt_busy(statement))
        statement = sqlite3_next_stmt(db, statement);
    return !statement;
}

/* Sets the database that this thread has last begun to read, and still reads. */
static void find_source(const struct watch *target, struct vtab_instant *out)
{
    uint64_t latest = 0;
    lock_list(true);
    for (const struct watch *w = watches; w; w = w->next) {
        sqlite3 *db = w != target && w->thread == &read_count && w->read_number > latest
                          ? get_connection(w)
                          : NULL;
        sqlite3_mutex *lock = db && sqlite3_api->db_mutex ? sqlite3_db_mutex(db) : NULL;
        if (!db || (lock && sqlite3_mutex_try(lock) != SQLITE_OK))
            continue;

        const char *schema = find_schema(db, w);
        if (schema && sqlite3_txn_state(db, schema) == SQLITE_TXN_READ) {
            *out = (struct vtab_instant){.db = db, .schema = schema};
            latest = w->read_number;
        }
        if (lock)
            sqlite3_mutex_leave(lock);
    }
    lock_list(false);
}

/* Sets the source if the file is the target of the connection's VACUUM INTO. */
static void find_vacuumed(sqlite3 *db, const struct watch *target, struct vtab_instant *out)
{
    const char *schema = find_schema(db, target);
    if (!schema || sqlite3_strglob("vacuum_*", schema) != 0 || !vtabi_is_running(db, "VACUUM"))
        return;

    for (int i = 0; !out->db && (schema = vtabi_get_schema_name(db, i)); i++)
        if (sqlite3_txn_state(db, schema) == SQLITE_TXN_READ)
            *out = (struct vtab_instant){.db = db, .schema = schema};
}

/* Returns the path of the file if it is receiving a copy of a file with an embedded store, and then
 * describes that copy. Otherwise it returns NULL. It runs no SQL. */
static const char *recognize_copy(const struct watch *w, struct copy *out)
{
    sqlite3 *db = vtabi_is_copying_pages ? NULL : get_connection(w);
    *out = (struct copy){.is_vacuum = db && !sqlite3_get_autocommit(db)};
    if (out->is_vacuum)
        find_vacuumed(db, w, &out->source);
    else if (db && is_idle(db))
        find_source(w, &out->source);

    sqlite3 *source = out->source.db;
    const char *schema = source ? find_schema(db, w) : NULL,
               *to = schema ? vtabi_get_path(db, schema) : NULL;
    const struct vtabi_host *host = to ? vtabi_host_find(source) : NULL;
    if (!to || !(host || vtabi_host_find(db)))
        return NULL;

    /* A main database without a file has the connection's temporary store. */
    const char *from = vtabi_get_path(source, out->source.schema);
    const struct vtabi_site *site = host ? host->default_site : NULL;
    if (!from && (!host || strcmp(out->source.schema, "main") != 0))
        return NULL;
    if (!from && !site)
        for (site = host->sites; site && !(site->temporary && site->node);)
            site = site->next;
    if (!from && !site)
        return NULL;

    char beside[VTABI_PATH_SIZE], target_dir[VTABI_PATH_SIZE];
    snprintf(beside, sizeof beside, "%s" VTABI_STORE_SUFFIX, from ? from : "");
    snprintf(target_dir, sizeof target_dir, "%s" VTABI_STORE_SUFFIX, to);
    const char *dir = site ? site->dir : beside;

    out->is_guess = !out->is_vacuum && (!sqlite3_get_autocommit(source) || !is_idle(source));
    const bool is_embedded = site ? !site->location && vtabi_site_can(site, VTABI_OWN_TABLES)
                                  : backup_is_data_directory(dir);
    return is_embedded && !vtabi_is_same_directory(dir, target_dir) ? to : NULL;
}

/* Making it. */

static int report(int rc, const struct base_err *err)
{
    if (rc == BASE_OK)
        return SQLITE_OK;

    /* BUSY would invite another step, which a backup that has copied all pages cannot take. */
    const int code = rc == BASE_E_NOSPACE ? SQLITE_FULL : SQLITE_IOERR;
    sqlite3_log(code, "ringlet: cannot copy the partitioned tables: %s; see ringlet_backup()",
                base_err_message(err, rc));
    return code;
}

static void end_copy(struct watch *w)
{
    if (!w->copy)
        return;
    backup_store_copy_close(w->copy->store);
    vtab_instant_close(&w->copy->source);
    free(w->copy);
    w->copy = NULL;
}

static int stage_store(struct copy *c, const char *path, bool is_committed, struct base_err *err)
{
    BASE_TRY(vtab_instant_open(&c->source, false, err));
    BASE_TRY(
        backup_store_copy_open(c->source.session, path, VTABI_STORE_SUFFIX, true, &c->store, err));

    /* No failure may leave the new file with the old store. */
    if (is_committed && !c->is_guess)
        BASE_TRY(backup_store_copy_remove_old(c->store, true, err));
    c->registry_hash = vtabi_hash_registry(c->source.db, c->source.schema);
    BASE_TRY(vtabi_backup_stage(&c->source, c->store, false, &(uint64_t){0}, err));
    return c->is_guess ? BASE_OK : backup_store_copy_remove_old(c->store, is_committed, err);
}

/* Stages the store, if the transaction is a copy. */
static int begin_copy(struct watch *w, bool is_committed, struct base_err *err)
{
    struct copy found;
    const char *path = recognize_copy(w, &found);
    if (!path)
        return BASE_OK;
    if (!(w->copy = malloc(sizeof found)))
        return base_err_no_memory(err, NULL);
    *w->copy = found;

    /* Without BEGIN, the source's first statement would end the snapshot that was copied. */
    const bool begins = sqlite3_get_autocommit(found.source.db) && !found.is_guess;
    int rc = begins ? vtabi_exec(found.source.db, err, "BEGIN") : BASE_OK;
    if (rc == BASE_OK)
        rc = stage_store(w->copy, path, is_committed, err);
    if (begins)
        (void)!vtabi_exec(found.source.db, NULL, "COMMIT");

    if (rc != BASE_OK)
        end_copy(w);
    return rc;
}

/* Replaces the pages of the target, which are older than the store, with the staged ones. */
static int replace_pages(const struct copy *c, sqlite3 *target, struct base_err *err)
{
    sqlite3 *staged = NULL;
    int rc = vtabi_open_private(backup_store_copy_get_file(c->store), &staged, err);
    if (rc == BASE_OK)
        rc = vtabi_copy_pages(staged, "main", target, err);
    sqlite3_close(staged);

    if (rc == BASE_OK && c->is_vacuum)
        rc = vtabi_exec(target, err, "PRAGMA journal_mode = DELETE; VACUUM");
    return rc;
}

/* Examines the committed target, and corrects it if necessary. Returns NOTFOUND if it is the copy
 * of another database. The file's exclusive lock is given up meanwhile. */
static int review_target(struct watch *w, struct base_err *err)
{
    const struct copy *c = w->copy;
    sqlite3 *db = get_connection(w), *target = NULL;
    if (w->is_reserved)
        w->layer.inner->xUnlock(w->layer.file, SQLITE_LOCK_NONE);

    int rc = vtabi_open_private(vtabi_get_path(db, find_schema(db, w)), &target, err);
    if (rc == BASE_OK)
        rc = vtabi_exec(target, err, "SELECT count(*) FROM sqlite_master");
    if (rc == BASE_OK && c->is_guess && vtabi_hash_registry(target, "main") != c->registry_hash)
        rc = BASE_E_NOTFOUND;
    if (rc == BASE_OK && c->source.is_contended)
        rc = replace_pages(c, target, err);
    sqlite3_close(target);

    if (w->is_reserved && w->layer.inner->xLock(w->layer.file, SQLITE_LOCK_SHARED) == SQLITE_OK)
        w->layer.inner->xLock(w->layer.file, SQLITE_LOCK_EXCLUSIVE);
    return rc;
}

static int finish_copy(struct watch *w, struct base_err *err)
{
    const struct copy *c = w->copy;
    int rc = c->is_guess || c->source.is_contended ? review_target(w, err) : BASE_OK;
    if (rc == BASE_OK)
        rc = backup_store_copy_publish(c->store, err);
    else if (rc == BASE_E_NOTFOUND)
        rc = BASE_OK;
    else
        (void)!backup_store_copy_remove_old(c->store, true, NULL);

    end_copy(w);
    return rc;
}

/* The methods. */

static int control_file(sqlite3_file *file, int op, void *arg)
{
    struct watch *w = get_watch(file);
    struct base_err err;
    if (op == SQLITE_FCNTL_PDB)
        w->db = arg;

    /* A rollback syncs too, and that of a hot journal has no RESERVED lock. */
    const bool has_committed = op == SQLITE_FCNTL_COMMIT_PHASETWO;
    if (!w->has_tried && (has_committed || (op == SQLITE_FCNTL_SYNC && w->is_reserved))) {
        w->has_tried = true;
        base_err_clear(&err);
        BASE_TRY(report(begin_copy(w, has_committed, &err), &err));
    }

    if (has_committed) {
        w->has_tried = false;
        base_err_clear(&err);
        BASE_TRY(report(w->copy ? finish_copy(w, &err) : BASE_OK, &err));
    }
    return w->layer.inner->xFileControl(file, op, arg);
}

static void note_read(struct watch *w, bool is_reading)
{
    w->read_number = ++read_count;
    atomic_store_explicit(&w->thread, is_reading ? &read_count : NULL, memory_order_release);
}

static int lock_file(sqlite3_file *file, int level)
{
    struct watch *w = get_watch(file);
    BASE_TRY(w->layer.inner->xLock(file, level));
    note_read(w, true);
    w->is_exclusive |= level == SQLITE_LOCK_EXCLUSIVE;
    w->is_reserved |= level == SQLITE_LOCK_RESERVED;
    return SQLITE_OK;
}

static int unlock_file(sqlite3_file *file, int level)
{
    struct watch *w = get_watch(file);
    end_copy(w);
    w->is_exclusive = w->is_reserved = w->has_tried = false;
    if (level == SQLITE_LOCK_NONE)
        note_read(w, false);
    return w->layer.inner->xUnlock(file, level);
}

/* A WAL's write lock is the last chance to refuse a copy over a database that is in use. */
static int lock_wal(sqlite3_file *file, int first, int count, int flags)
{
    struct watch *w = get_watch(file);
    if (first >= WAL_FIRST_READ_LOCK && (flags & SQLITE_SHM_SHARED))
        note_read(w, (flags & SQLITE_SHM_LOCK) || w->is_exclusive);

    if (first == WAL_WRITE_LOCK && (flags & SQLITE_SHM_LOCK)) {
        struct copy copy;
        struct base_err err;
        base_err_clear(&err);
        w->has_tried = false;
        const char *path = recognize_copy(w, &copy);
        if (path && !copy.is_guess)
            BASE_TRY(report(backup_check_store_unused(path, VTABI_STORE_SUFFIX, &err), &err));
    }
    return w->layer.inner->xShmLock(file, first, count, flags);
}

static int close_file(sqlite3_file *file)
{
    struct watch *w = get_watch(file);
    end_copy(w);
    lock_list(true);
    if ((*w->previous = w->next))
        w->next->previous = w->previous;
    lock_list(false);

    const int code = w->layer.inner->xClose(file);
    free(w);
    return code;
}

/* Returns the new watch of a local file, or NULL if it has one already or cannot have one. */
static struct watch *watch_file(sqlite3_file *file)
{
    if (get_watch(file) ||
        file->pMethods->xFileControl(file, VTABI_FCNTL_IS_REPLICATED, NULL) == SQLITE_OK)
        return NULL;
    struct watch *w = calloc(1, sizeof *w);
    if (!w || !vtabi_layer_add(&w->layer, file, watch_kind)) {
        free(w);
        return NULL;
    }

    w->layer.methods.xFileControl = control_file;
    w->layer.methods.xLock = lock_file;
    w->layer.methods.xUnlock = unlock_file;
    w->layer.methods.xShmLock = w->layer.methods.xShmLock ? lock_wal : NULL;
    w->layer.methods.xClose = close_file;

    lock_list(true);
    if ((w->next = watches))
        watches->previous = &w->next;
    *(w->previous = &watches) = w;
    lock_list(false);
    return w;
}

static int (*open_unwatched)(sqlite3_vfs *, const char *, sqlite3_file *, int, int *);

static int open_file(sqlite3_vfs *vfs, const char *name, sqlite3_file *file, int flags, int *out)
{
    BASE_TRY(open_unwatched(vfs, name, file, flags, out));
    if (name && (flags & SQLITE_OPEN_MAIN_DB) && !strstr(name, VTABI_MEMORY_PREFIX))
        watch_file(file);
    return SQLITE_OK;
}

void vtabi_watch_copies(sqlite3 *db)
{
    sqlite3_vfs *vfs = sqlite3_vfs_find("unix");
    lock_list(true);
    if (vfs && !open_unwatched) {
        open_unwatched = vfs->xOpen;
        vfs->xOpen = open_file;
    }
    lock_list(false);

    sqlite3_file *file = vtabi_get_path(db, "main") ? vtabi_get_file(db, "main") : NULL;
    struct watch *w = file && file->pMethods ? watch_file(file) : NULL;
    if (w) {
        w->loader = db;
        w->db = &w->loader;
        note_read(w, true); /* it may have its lock already */
    }
}
