/* The partitioned tables beside a replicated database (partitioned.h).
 *
 * Much of this code runs inside a method of a file, where the host's connection must not be used.
 * It reads and builds databases through private connections instead. */
#include "vtab/schema/partitioned.h"

#include "vtab/connection/txn.h"
#include "vtab/pages/vfs.h"
#include "vtab/schema/aliases.h"
#include "vtab/schema/mirror.h"
#include "vtab/sqlite/header.h"
#include "vtab/sqlite/peek.h"
#include "vtab/sqlite/statement.h"

#define IS_TABLE "type IN ('table', 'view')"

/* This database has the table ringlet_enlist, but only in the transactions that need it. The
 * eponymous table of that name belongs to the main database, so a write of it would take a turn. */
#define ENLIST_SCHEMA "ringlet_enlist"

static const char mirror_kind[] = "mirror", enlist_kind[] = ENLIST_SCHEMA;

struct vtabi_partitioned {
    struct vtabi_layer layer;        /* on the mirror's file; must be first */
    struct vtabi_layer enlist_layer; /* on the file of ENLIST_SCHEMA */
    struct vtabi_host *host;

    /* The keyspace's tables have this hash at this epoch. It is 0 if there are none. */
    uint64_t epoch, hash;
    /* The file was built for this hash with this schema cookie. Both are 0 while it is empty. */
    uint64_t built_hash;
    uint32_t built_cookie;
    uint32_t encoding;     /* in the header of the main database */
    bool has_enlist_table; /* in the file of ENLIST_SCHEMA */
    bool has_placeholder;
    bool is_past; /* the main database is a past commit, so the mirror has no tables */
    struct base_buf definitions; /* see vtabi_mirror_fill() */

    /* The names that have both kinds of table, each followed by a NUL, at this hash and this schema
     * cookie of the main database. */
    struct base_buf collisions;
    uint64_t verified_hash;
    uint32_t verified_cookie;
    bool lacks_notice; /* at that hash and cookie, the main database needs VTABI_NOTICE */
};

/* Returns a field of the header of a locked database, or 0 if it cannot be read. */
static uint32_t read_field(sqlite3_file *file, int offset)
{
    uint8_t bytes[4];
    return file->pMethods->xRead(file, bytes, 4, offset) == SQLITE_OK ? base_get_be32(bytes) : 0;
}

/* Updates p->hash, at least to the start of the main database's transaction unless `needs_latest`
 * is set. An outage is left for the statement to report. */
static void follow_keyspace(struct vtabi_partitioned *p, bool needs_latest)
{
    const struct vtabi_site *site = p->host->default_site;
    p->host->is_in_vfs = true;
    if (needs_latest || !vtabi_file_has_checked_schema(vtabi_file_find(p->host->db, "main")))
        (void)!node_refresh_schema(site->session, false, NULL);
    p->host->is_in_vfs = false;

    const uint64_t epoch = node_schema_epoch(site->node);
    if (epoch != p->epoch && !p->is_past)
        p->hash = vtabi_mirror_hash(p->host);
    p->epoch = epoch;
}

/* The files in memory. */

/* Copies the file of `source` over `file`, with counters that make SQLite reload it. */
static int copy_image(sqlite3 *source, sqlite3_file *file)
{
    sqlite3_file *from = vtabi_get_file(source, "main");
    sqlite3_int64 size;
    BASE_TRY(from->pMethods->xFileSize(from, &size));
    uint8_t *image = sqlite3_malloc64((sqlite3_uint64)size);
    int code = image ? from->pMethods->xRead(from, image, (int)size, 0) : SQLITE_IOERR_NOMEM;

    if (code == SQLITE_OK) {
        base_put_be32(image + VTAB_HEADER_COUNTER_AT, read_field(file, VTAB_HEADER_COUNTER_AT) + 1);
        base_put_be32(image + VTAB_HEADER_VALID_FOR_AT,
                      read_field(file, VTAB_HEADER_COUNTER_AT) + 1);
        base_put_be32(image + VTAB_HEADER_COOKIE_AT, read_field(file, VTAB_HEADER_COOKIE_AT) + 1);
        code = file->pMethods->xWrite(file, image, (int)size, 0);
    }
    sqlite3_free(image);
    return code;
}

enum contents { NO_TABLES, ENLIST_TABLE, KEYSPACE_TABLES };

/* Replaces the contents of an unlocked file. Returns an SQLite result code. */
static int rebuild(const struct vtabi_partitioned *p, sqlite3_file *file, enum contents contents)
{
    static const char *const encodings[] = {"UTF-8", "UTF-8", "UTF-16le", "UTF-16be"};
    const int flags = SQLITE_OPEN_READWRITE | SQLITE_OPEN_CREATE | SQLITE_OPEN_PRIVATECACHE;
    sqlite3 *db = NULL;

    p->host->is_in_vfs = true; /* vtabi_mirror_fill() may wait for the server */
    const bool is_built =
        sqlite3_open_v2("image", &db, flags, "memdb") == SQLITE_OK &&
        sqlite3_db_config(db, SQLITE_DBCONFIG_DEFENSIVE, 0, NULL) == SQLITE_OK &&
        vtabi_exec(
            db, NULL,
            "PRAGMA encoding = %Q; PRAGMA writable_schema = 1; CREATE VIEW v AS SELECT 1; "
            "DROP VIEW v; INSERT INTO sqlite_schema SELECT 'table', n, n, 0, 'CREATE VIRTUAL "
            "TABLE ' || n || ' USING ' || n FROM (SELECT 'ringlet_enlist' AS n) WHERE %d",
            encodings[p->encoding % BASE_COUNT(encodings)], contents == ENLIST_TABLE) == BASE_OK &&
        (contents != KEYSPACE_TABLES ||
         vtabi_mirror_fill(db, p->host, base_buf_view(&p->definitions), NULL) == BASE_OK);
    p->host->is_in_vfs = false;

    const int code = is_built ? copy_image(db, file) : SQLITE_IOERR_NOMEM;
    sqlite3_close(db);
    return code;
}

/* Implements xLock for ENLIST_SCHEMA. */
static int lock_enlist_schema(sqlite3_file *file, int level)
{
    struct vtabi_partitioned *p =
        BASE_CONTAINER(vtabi_layer_find(file, enlist_kind), struct vtabi_partitioned, enlist_layer);
    const bool is_enlisting = p->host->enlisting_site != NULL;
    if (level == SQLITE_LOCK_SHARED && is_enlisting != p->has_enlist_table) {
        BASE_TRY(rebuild(p, file, is_enlisting ? ENLIST_TABLE : NO_TABLES));
        p->has_enlist_table = is_enlisting;
    }
    return p->enlist_layer.inner->xLock(file, level);
}

/* Implements xLock for the mirror. When a transaction begins, it replaces a file that is out of
 * date or that the connection has changed. */
static int lock_mirror(sqlite3_file *file, int level)
{
    struct vtabi_partitioned *p = (struct vtabi_partitioned *)vtabi_layer_find(file, mirror_kind);
    if (level != SQLITE_LOCK_SHARED)
        return p->layer.inner->xLock(file, level);

    follow_keyspace(p, false);
    if (p->hash != p->built_hash || read_field(file, VTAB_HEADER_COOKIE_AT) != p->built_cookie) {
        BASE_TRY(rebuild(p, file, p->is_past ? NO_TABLES : KEYSPACE_TABLES));
        if (!p->is_past && vtabi_aliases_update(p->host) != BASE_OK)
            return SQLITE_IOERR_NOMEM;
        p->built_hash = p->hash;
        p->built_cookie = read_field(file, VTAB_HEADER_COOKIE_AT);
    }
    return p->layer.inner->xLock(file, level);
}

/* Implements xFileControl. It refuses to commit objects that the next image would lack. */
static int control_mirror(sqlite3_file *file, int op, void *arg)
{
    const struct vtabi_partitioned *p =
        (const struct vtabi_partitioned *)vtabi_layer_find(file, mirror_kind);
    if (op != SQLITE_FCNTL_SYNC || read_field(file, VTAB_HEADER_COOKIE_AT) == p->built_cookie)
        return p->layer.inner->xFileControl(file, op, arg);

    BASE_AUTO_BUF(names, VTABI_BUF_MAX);
    const int rc = vtabi_peek_names(
        file,
        "tbl_name NOT GLOB 'sqlite_*' AND tbl_name <> 'ringlet_owned_tables' AND "
        "sql NOT LIKE 'CREATE VIRTUAL%ringlet%' AND sql NOT LIKE '%" VTABI_UNSERVED "%'",
        &names, NULL);
    return rc == BASE_OK && names.len ? SQLITE_AUTH : SQLITE_OK;
}

/* Collisions. */

/* Appends the names in the main database `file` that partitioned tables have too. Sets
 * *lacks_notice if there are partitioned tables, but no VTABI_NOTICE. If there are triggers, it
 * also updates the aliases, because a statement with only their tables does not lock the mirror.
 * Other databases get no alias this early, or SQLite would use it and not load the mirror. */
static int list_collisions(const struct vtabi_partitioned *p, sqlite3_file *file,
                           struct base_buf *out, bool *lacks_notice, struct base_err *err)
{
    BASE_AUTO_BUF(names, VTABI_BUF_MAX);
    BASE_AUTO_BUF(triggers, VTABI_BUF_MAX);
    int rc = p->hash ? vtabi_peek_names(file, IS_TABLE, &names, err) : BASE_OK;
    if (rc == BASE_OK && !p->is_past && (p->hash || p->host->aliases)) {
        BASE_TRY(vtabi_peek_names(file, "type = 'trigger' LIMIT 1", &triggers, err));
        p->host->has_triggers = triggers.len > 0;
        if (p->host->has_triggers)
            rc = base_err_explain(err, vtabi_aliases_update(p->host), "add aliases");
    }
    *lacks_notice = p->hash > 1; /* 1 stands for an empty keyspace of Cassandra */

    for (size_t at = 0, size; rc == BASE_OK && at < names.len; at += size) {
        const char *name = (const char *)names.data + at;
        size = strlen(name) + 1;
        *lacks_notice &= sqlite3_stricmp(name, VTABI_NOTICE) != 0;
        if (vtabi_mirror_has_table(p->host, name))
            rc = base_buf_put(out, name, size);
    }
    return rc;
}

/* Adds VTABI_NOTICE to the pages that SQLite has written for a commit, unless they have no object.
 * The new counters make SQLite load them at its next lock, so nothing is done while another
 * statement would keep this one. */
static int add_notice(const struct vtabi_partitioned *p, sqlite3_file *file, struct base_err *err)
{
    BASE_AUTO_BUF(names, VTABI_BUF_MAX);
    BASE_TRY(vtabi_peek_names(file, "1 LIMIT 1", &names, err));
    if (!names.len || vtabi_running_statement_count(p->host->db) > 1)
        return BASE_OK;

    char *sql =
        sqlite3_mprintf("PRAGMA writable_schema = 1; BEGIN; " VTABI_INSERT_NOTICE
                        "; PRAGMA schema_version = %d; COMMIT",
                        VTABI_NOTICE_SQL, (int)(read_field(file, VTAB_HEADER_COOKIE_AT) + 1));
    const int rc = sql ? vtabi_edit_file(file, sql, err) : base_err_no_memory(err, NULL);
    sqlite3_free(sql);
    return rc;
}

/* Adds VTABI_NOTICE to the overlay of a snapshot. Its schema cookie is far from the snapshot's, so
 * that SQLite cannot mistake the next change of the schema for the overlay. */
static int show_notice(sqlite3_file *file, struct base_err *err)
{
    enum { COOKIE_DISTANCE = 1000000 };
    char *sql = sqlite3_mprintf(
        "BEGIN; CREATE VIEW " VTABI_NOTICE " AS SELECT 1; PRAGMA writable_schema = 1; UPDATE "
        "sqlite_schema SET sql = %Q WHERE name = '" VTABI_NOTICE "' AND type = 'view'; "
        "PRAGMA schema_version = %d; COMMIT",
        VTABI_NOTICE_SQL, (int)(read_field(file, VTAB_HEADER_COOKIE_AT) + COOKIE_DISTANCE));
    const int rc = sql ? vtabi_edit_file(file, sql, err) : base_err_no_memory(err, NULL);
    sqlite3_free(sql);
    return rc;
}

/* Refuses a commit that adds a collision. One that removes some of several must succeed. */
static int check_commit(struct vtabi_partitioned *p, sqlite3_file *file, struct base_err *err)
{
    BASE_AUTO_BUF(found, VTABI_BUF_MAX);
    int rc = list_collisions(p, file, &found, &p->lacks_notice, err);
    if (rc == BASE_OK && found.len > p->collisions.len)
        rc = base_err_set(err, BASE_E_EXISTS,
                          "a partitioned table named %s already exists, which CREATE TABLE IF NOT "
                          "EXISTS cannot see; omit the CREATE, or choose another name",
                          (const char *)found.data + p->collisions.len);
    return rc == BASE_OK && p->lacks_notice ? add_notice(p, file, err) : rc;
}

/* Updates p->collisions for a new snapshot, and shows the notice if that lacks it. */
static int verify_snapshot(struct vtabi_partitioned *p, sqlite3_file *file, struct base_err *err)
{
    struct vtabi_file *main_file = vtabi_file_find(p->host->db, "main");
    if (p->hash <= 1)
        vtabi_file_drop_overlay(main_file);
    else
        vtabi_file_renew_data_version(main_file); /* any partitioned row may have changed */

    const uint32_t cookie = read_field(file, VTAB_HEADER_COOKIE_AT);
    if (cookie == p->verified_cookie && p->hash == p->verified_hash && !p->lacks_notice)
        return BASE_OK;

    base_buf_reset(&p->collisions);
    BASE_TRY(list_collisions(p, file, &p->collisions, &p->lacks_notice, err));
    if (p->lacks_notice && show_notice(file, err) != BASE_OK) {
        vtabi_file_drop_overlay(main_file);
        return base_err_no_memory(err, NULL);
    }

    p->verified_cookie = read_field(file, VTAB_HEADER_COOKIE_AT);
    p->lacks_notice &= p->verified_cookie == cookie; /* a page was unreadable, so try again */
    p->verified_hash = p->hash;
    return BASE_OK;
}

/* Implements vtabi_check_fn. CQL can give a partitioned table the name of an ordinary one, which
 * SQLite would then prefer. A VFS is called only for the first statement of a transaction, so
 * explicit transactions are refused too. */
static int check_names(sqlite3 *db, sqlite3_file *file, bool is_commit, struct base_err *err)
{
    /* In shared-cache mode, the file may be another connection's main database. */
    const struct vtabi_host *host = vtabi_host_find(db);
    if (!host || !host->partitioned || vtabi_get_file(db, "main") != file)
        return BASE_OK;

    struct vtabi_partitioned *p = host->partitioned;
    p->encoding = read_field(file, VTAB_HEADER_ENCODING_AT);
    const bool has_same_cookie = read_field(file, VTAB_HEADER_COOKIE_AT) == p->verified_cookie;
    if (is_commit && has_same_cookie && !p->lacks_notice)
        return BASE_OK;

    follow_keyspace(p, is_commit);
    if (is_commit)
        return check_commit(p, file, err);

    /* SQLite is either about to load the schema, or to notice that it has been reset. After a
     * failed prepare it tries again only if a database has a new cookie, which a reset would
     * hide. */
    const bool has_new_cookie = !has_same_cookie || p->hash != p->built_hash;
    if (vtabi_aliases_are_outdated(host) && vtabi_is_loading_schema(db))
        vtabi_aliases_reconnect(p->host);
    else if (vtabi_aliases_are_outdated(host) && sqlite3_txn_state(db, NULL) == SQLITE_TXN_NONE &&
             (!has_new_cookie || vtabi_running_statement_count(db)))
        vtabi_host_reset_schema(p->host);

    BASE_TRY(verify_snapshot(p, file, err));

    const char *names = (const char *)p->collisions.data;
    for (size_t at = 0; at < p->collisions.len; at += strlen(names + at) + 1)
        if (vtabi_may_use_unqualified(p->host->db, names + at))
            return base_err_set(
                err, BASE_E_EXISTS,
                "%s is the name of both an ordinary and a partitioned table; outside "
                "a transaction, rename or drop main.%s, or drop " VTABI_PARTITIONED ".%s",
                names + at, names + at, names + at);
    return BASE_OK;
}

/* Implements vtabi_new_names_fn. */
static bool has_new_names(sqlite3 *db, sqlite3_file *file)
{
    const struct vtabi_host *host = vtabi_host_find(db);
    if (!host || !host->partitioned || vtabi_get_file(db, "main") != file)
        return false;

    follow_keyspace(host->partitioned, true);
    return host->partitioned->hash != host->partitioned->built_hash;
}

/* Returns EXISTS if the database `schema` has a table or a view called `name`. */
static int check_unused(sqlite3 *db, const char *schema, const char *name, struct base_err *err)
{
    sqlite3_stmt *row;
    int rc = vtabi_prepare(db, &row, err,
                           "SELECT 1 FROM %s.sqlite_schema WHERE " IS_TABLE " AND "
                           "name = %Q COLLATE NOCASE",
                           schema, name);
    if (rc == BASE_OK && sqlite3_step(row) == SQLITE_ROW)
        rc = base_err_set(err, BASE_E_EXISTS, "table %s.%s already exists", schema, name);
    return vtabi_finalize(db, row, rc, err);
}

/* Returns EXISTS if the latest commit of the main database has a table or a view called `name`. */
static int check_unused_in_main(sqlite3 *db, const char *name, struct base_err *err)
{
    /* An earlier snapshot may lack the name. Only the turn proves that it is still the latest. */
    if (sqlite3_txn_state(db, "main") == SQLITE_TXN_READ) {
        const struct vtabi_protection protection = vtabi_unprotect_schema(db);
        const int locked = vtabi_exec(db, err, "DELETE FROM main.sqlite_schema WHERE 0");
        vtabi_protect_schema(db, protection);
        BASE_TRY(locked);
    }

    int rc = check_unused(db, "main", name, err);
    if (rc != BASE_E_STALE)
        return rc;

    /* Recent versions of SQLite reload no schema inside xCreate. The transaction cannot
     * have changed a stale one, and the query has locked the file, so that is up to date. */
    BASE_AUTO_BUF(names, VTABI_BUF_MAX);
    char *condition = sqlite3_mprintf(IS_TABLE " AND name = %Q COLLATE NOCASE", name);
    rc = vtabi_peek_names(vtabi_get_file(db, "main"), condition, &names, err);
    if (rc == BASE_OK && names.len)
        rc = base_err_set(err, BASE_E_EXISTS, "table main.%s already exists", name);
    sqlite3_free(condition);
    return rc;
}

int vtabi_partitioned_check_name(const struct vtabi_table *table, const char *name,
                                 struct base_err *err)
{
    if (table->is_mirrored && node_is_cql_only(table->host->default_site->node) &&
        !model_short_name_valid(base_slice_str(name)))
        return base_err_set(err, BASE_E_INVALID, "table %s: " VTABI_NAME_REFUSAL, name);

    const int rc = table->is_mirrored ? check_unused_in_main(table->host->db, name, err) : BASE_OK;
    if (rc == BASE_OK || sqlite3_extended_errcode(table->host->db) != VTABI_IOERR_UNAVAILABLE)
        return rc;

    return base_err_set(
        err, BASE_E_UNAVAILABLE,
        "cannot check that no ordinary table is named %s, because no majority of the "
        "database's replicas responds; check the nodes, or use ringlet_cql(), which skips this "
        "check",
        name);
}

/* Attaching. */

int vtabi_partitioned_attach(struct vtabi_host *host, struct base_err *err)
{
    sqlite3 *db = host->db;
    struct vtabi_partitioned *p = host->partitioned = sqlite3_malloc64(sizeof *p);
    if (!p)
        return base_err_no_memory(err, NULL);
    *p = (struct vtabi_partitioned){
        .host = host, .definitions.len_max = VTABI_BUF_MAX, .collisions.len_max = VTABI_BUF_MAX};
    p->is_past = vtabi_file_is_past(vtabi_file_find(db, "main"));
    vtabi_file_set_check(vtabi_file_find(db, "main"), check_names, has_new_names);

    /* A malformed database must open, as a local one does, so that it can be replaced. One that
     * has lost pages opens only for `ringlet db`, because others need this error's remedy. */
    sqlite3_file *file;
    const int code = vtabi_attach_memory_file(db, VTABI_PARTITIONED, &file) & 0xff;
    const bool is_for_salvage = sqlite3_extended_errcode(db) == SQLITE_IOERR_DATA &&
                                sqlite3_uri_boolean(sqlite3_db_filename(db, "main"), "_salvage", 0);
    if (code == SQLITE_CORRUPT || code == SQLITE_NOTADB || is_for_salvage)
        return vtabi_exec(db, err, "");
    if (code != SQLITE_OK)
        return base_err_set(err, BASE_E_IO, "%s", vtabi_describe_error(db));
    if (!file || !vtabi_layer_add(&p->layer, file, mirror_kind))
        return base_err_set(err, BASE_E_INVALID, "this SQLite cannot deserialize a database");

    p->layer.methods.xLock = lock_mirror;
    p->layer.methods.xFileControl = control_mirror;

    /* SQLite 3.38 has already loaded the empty schema. */
    (void)!check_unused(db, VTABI_PARTITIONED, "", NULL);
    return BASE_OK;
}

void vtabi_partitioned_free(struct vtabi_host *host)
{
    if (!host->partitioned)
        return;
    base_buf_fini(&host->partitioned->definitions);
    base_buf_fini(&host->partitioned->collisions);
    sqlite3_free(host->partitioned);
}

bool vtabi_is_partitioned_schema(const struct vtabi_host *host, const char *schema)
{
    return host->partitioned && vtabi_layer_find(vtabi_get_file(host->db, schema), mirror_kind);
}

uint64_t vtabi_partitioned_get_hash(const struct vtabi_host *host)
{
    return host->partitioned->hash;
}

bool vtabi_partitioned_find(const struct vtabi_host *host, const char *name)
{
    if (!vtabi_mirror_has_table(host, name))
        follow_keyspace(host->partitioned, true);
    return vtabi_mirror_has_table(host, name);
}

char *vtabi_partitioned_get_arguments(const struct vtabi_host *host, const char *name)
{
    return vtabi_mirror_get_arguments(host, name, base_buf_view(&host->partitioned->definitions));
}

/* Statements. */

void vtabi_partitioned_note_drop(const struct vtabi_table *table)
{
    vtabi_aliases_note_drop(table->host, table->name);
    table->host->partitioned->built_hash = 0; /* the next lock updates the aliases */
}

const char *vtabi_partitioned_choose_enlist_schema(struct vtabi_host *host)
{
    sqlite3 *db = host->db;
    if (!host->partitioned || sqlite3_txn_state(db, "main") == SQLITE_TXN_WRITE)
        return "main";

    struct vtabi_layer *layer = &host->partitioned->enlist_layer;
    sqlite3_file *file = NULL;
    if (!vtabi_get_file(db, ENLIST_SCHEMA) && !vtabi_attach_memory_file(db, ENLIST_SCHEMA, &file) &&
        file && vtabi_layer_add(layer, file, enlist_kind))
        layer->methods.xLock = lock_enlist_schema;

    /* The transaction may have locked that database earlier, without the table. */
    const int rc = check_unused(db, ENLIST_SCHEMA, "ringlet_enlist", NULL);
    return rc == BASE_E_EXISTS ? ENLIST_SCHEMA : "main";
}

int vtabi_partitioned_remember(const struct vtabi_table *table, struct base_slice arguments,
                               struct base_err *err)
{
    struct vtabi_partitioned *p = table->host->partitioned;
    const size_t len = p->definitions.len;
    if (vtabi_mirror_add_definition(table->host, table->name, arguments, &p->definitions))
        return base_err_no_memory(err, NULL);

    if (p->definitions.len != len)
        p->built_hash = 0;
    return BASE_OK;
}

/* Undoes what CREATE VIRTUAL TABLE has written to the main database, and repeats it in the mirror.
 * The last step restores the schema cookie. SQLite reloads the schema at its next use after that
 * pragma, which would free the table that it is creating, so no statement may follow here. */
static int move_definition(struct vtabi_table *table, const struct sql_definition *definition,
                           struct base_err *err)
{
    sqlite3 *db = table->host->db;
    const bool may_exist = definition->attach || vtabi_is_running(db, "CREATE VIRTUAL TABLE IF");
    int cookie;
    if (!sqlite3_get_autocommit(db)) /* the placeholder gets no xRelease */
        BASE_TRY(vtabi_txn_enlist(table->host->default_site, err));

    BASE_TRY(vtabi_exec(
        db, err, "DELETE FROM main.sqlite_schema WHERE type = 'table' AND name = %Q", table->name));
    if (may_exist && !definition->attach)
        BASE_TRY(vtabi_partitioned_remember(table, definition->arguments, err));
    BASE_TRY(vtabi_exec(
        db, err, "CREATE VIRTUAL TABLE %s " VTABI_PARTITIONED ".\"%w\" USING ringlet(%.*s)",
        may_exist ? "IF NOT EXISTS" : "", table->name, BASE_SLICE_ARG(definition->arguments)));

    /* Outside BEGIN the table exists now, whatever becomes of the main database's commit. */
    if (sqlite3_get_autocommit(db))
        vtabi_file_note_committed_rows(vtabi_file_find(db, "main"));

    BASE_TRY(vtabi_get_schema_cookie(db, "main", &cookie, err));
    return vtabi_exec(db, err, "PRAGMA main.schema_version = %lld", cookie - 1LL);
}

int vtabi_partitioned_move(struct vtabi_table *table, const struct sql_definition *definition,
                           struct base_err *err)
{
    sqlite3 *db = table->host->db;
    if (sqlite3_declare_vtab(db, "CREATE TABLE x(moved)") != SQLITE_OK)
        return vtabi_convert_error(db, err);

    const struct vtabi_protection protection = vtabi_unprotect_schema(db);
    const int rc = move_definition(table, definition, err);
    vtabi_protect_schema(db, protection);

    table->host->partitioned->lacks_notice = true; /* the commit finds out whether it does */

    /* Inside BEGIN, SQLite also remembers the table of a statement that has failed. */
    table->host->partitioned->has_placeholder = rc == BASE_OK || !sqlite3_get_autocommit(db);
    return rc;
}

void vtabi_partitioned_finish_move(struct vtabi_host *host)
{
    if (!host->partitioned || !host->partitioned->has_placeholder)
        return;

    /* After a failure, the next statement that uses the main database has the same effect. */
    host->partitioned->has_placeholder = false;
    (void)!check_unused(host->db, "main", "", NULL);
}
