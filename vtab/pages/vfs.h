/* The VFS "ringlet". A file whose name is a URL, as in file:http://HOST:PORT/KEYSPACE?vfs=ringlet,
 * is the replicated database of that keyspace, and so is a link (link.h) that holds the URL.
 *
 * SQLite does not say whether it opens a main database or attaches one, and a VFS cannot return a
 * message. xOpen therefore contacts nothing, and the file is connected later. */
#ifndef VTAB_PAGES_VFS_H
#define VTAB_PAGES_VFS_H

#include "features/pages/store.h"
#include "vtab/sqlite/value.h"

/* Extended result codes (docs/reference/ordinary-tables.md). SQLite discards the pages of a failed
 * commit only after SQLITE_IOERR or SQLITE_FULL. */
enum {
    VTABI_IOERR_UNAVAILABLE = SQLITE_IOERR | 100 << 8,
    VTABI_IOERR_UNKNOWN_OUTCOME = SQLITE_IOERR | 101 << 8,
    VTABI_IOERR_TURN_LOST = SQLITE_IOERR | 102 << 8,
    VTABI_IOERR_SNAPSHOT_TOO_OLD = SQLITE_IOERR | 103 << 8,
    VTABI_IOERR_REPLACED = SQLITE_IOERR | 104 << 8,
    VTABI_IOERR_PARTIAL_COMMIT = SQLITE_IOERR | 105 << 8,
    VTABI_IOERR_NAME_COLLISION = SQLITE_IOERR | 106 << 8,
};

/* This ends the message of an operation that a restricted connection refuses. */
#define VTABI_NEEDS_ADMIN                                                                          \
    ": this connection lacks the administrative functions; use `ringlet sql`, or open it with "    \
    "the option admin=1"

/* An open replicated database. It belongs to one connection, whose mutex protects it. */
struct vtabi_file;

/* A file that is to be connected. */
struct vtabi_file_request {
    struct vtabi_file *file;
    sqlite3 *db;
    const char *name; /* the URL, from which sqlite3_uri_parameter() can read */
    const char *link; /* the path of the link that holds it, or NULL */
};

/* Checks that the connection may use the file, and fills *out. The caller releases out->node. It
 * may be called inside xLock. */
typedef int vtabi_resolve_fn(const struct vtabi_file_request *request,
                             struct pages_store_config *out, struct base_err *err);

/* Registers the VFS for the process and makes SQLite's own recognize links, unless that has been
 * done. `resolve_attached` serves the files that are used without vtabi_file_connect(). Returns an
 * SQLite result code. */
int vtabi_vfs_register(vtabi_resolve_fn *resolve_attached);

/* Returns true once the process has opened a link, or `ringlet run` has tried to. */
bool vtabi_vfs_serves_links(void);

/* Returns the file of the database `schema`, or NULL if that is not a replicated database. */
struct vtabi_file *vtabi_file_find(sqlite3 *db, const char *schema);
/* Connects a file before its first use. Fails like `resolve` or pages_client_open(). */
BASE_MUST int vtabi_file_connect(struct vtabi_file *file, vtabi_resolve_fn *resolve,
                                 struct base_err *err);

/* Installs the callback of sqlite3_profile(), which times the statements within the transactions of
 * the main database. Call it only while `db` is being opened, before the application can have
 * installed its own. */
void vtabi_profile_statements(sqlite3 *db);

/* Makes the file refuse the administrative pragmas from now on. */
void vtabi_file_restrict(struct vtabi_file *file);

/* Examines the file through `handle`, after it has taken a snapshot or before it commits. It must
 * not use the connection. An error fails that operation; EXISTS is a collision of names. What it
 * writes to a snapshot is the overlay, which only this file shows until a transaction stores it. */
typedef int vtabi_check_fn(sqlite3 *db, sqlite3_file *handle, bool is_commit, struct base_err *err);
/* Returns true if the keyspace has partitioned tables that SQLite has yet to load. It has the same
 * restriction. */
typedef bool vtabi_new_names_fn(sqlite3 *db, sqlite3_file *handle);
void vtabi_file_set_check(struct vtabi_file *file, vtabi_check_fn *check,
                          vtabi_new_names_fn *has_new_names);
/* Discards the overlay, if any. Only the check of a snapshot may call it. */
void vtabi_file_drop_overlay(struct vtabi_file *file);

/* Returns true if the file's write transaction has changed a page, even if it has since rolled back
 * to a savepoint. `schema_cookie` is the current one. A CREATE VIRTUAL TABLE that has restored the
 * cookie does not count, and neither does BEGIN IMMEDIATE in an empty database. */
bool vtabi_file_has_changes(const struct vtabi_file *file, uint32_t schema_cookie);
/* Returns true if the file shows a past commit (docs/history.md). */
bool vtabi_file_is_past(const struct vtabi_file *file);
/* Returns true if the file, which may be NULL, is in a transaction whose snapshot has shown the
 * node's schema to be current. */
bool vtabi_file_has_checked_schema(const struct vtabi_file *file);
/* Returns false if the file's URI has durability=unchecked. */
bool vtabi_file_checks_durability(const struct vtabi_file *file);
/* Calls pages_confirm_turn() for a file in a write transaction. */
BASE_MUST int vtabi_file_confirm_turn(struct vtabi_file *file, struct base_err *err);
/* Makes PRAGMA data_version change, if the application reads it. Call it for a new snapshot. */
void vtabi_file_renew_data_version(struct vtabi_file *file);
/* Records that the current transaction has committed rows of partitioned tables. If the file's own
 * commit then fails, the result is VTABI_IOERR_PARTIAL_COMMIT. */
void vtabi_file_note_committed_rows(struct vtabi_file *file);

/* Returns the message of the calling thread's latest failure in any replicated database, or "".
 * PRAGMA ringlet_error returns that of one file. */
const char *vtabi_vfs_get_last_error(void);
/* Returns that message if the connection's current error has that failure's code, or else
 * sqlite3_errmsg(). */
const char *vtabi_describe_error(sqlite3 *db);

#endif
