/* Finds an instant at which a database file and its store agree (docs/design/backups.md).
 *
 * The caller fixes the store's checkpoint between vtab_instant_begin() and vtab_instant_end(), and
 * repeats all three steps after STALE. */
#ifndef VTAB_BACKUP_INSTANT_H
#define VTAB_BACKUP_INSTANT_H

#include "base/bytes.h"
#include "base/err.h"

struct sqlite3;

/* The caller sets the first three members, which are borrowed, and zeroes the others. */
struct vtab_instant {
    struct sqlite3 *db;
    const char *schema;
    const char *dir; /* the store, or NULL for the one that the database uses */

    struct node_session *session; /* on the store */
    /* A commit has spoiled the snapshot of `db`, so the snapshot is that of `reader`. */
    bool is_contended;
    struct sqlite3 *reader, *gate; /* private connections to the file, or NULL */
    struct vtabi_host *host;       /* of `reader` */
    struct sqlite3_stmt *pin;      /* keeps the snapshot */
};

/* Opens the store, and sets `session`. `creates` allows a store that does not exist yet. */
BASE_MUST int vtab_instant_open(struct vtab_instant *instant, bool creates, struct base_err *err);
/* Takes a snapshot of the file, unless `db` has one. After STALE, it also tries for a fifth of a
 * second to take the write lock, which delays writers until vtab_instant_end(). */
BASE_MUST int vtab_instant_begin(struct vtab_instant *instant, struct base_err *err);
/* Returns STALE if a transaction has changed both the file and the store since the snapshot. */
BASE_MUST int vtab_instant_end(struct vtab_instant *instant, struct base_err *err);
/* Writes the snapshot to the new file `path`, with the original's permissions, and syncs it. */
BASE_MUST int vtab_instant_save(struct vtab_instant *instant, const char *path,
                                struct base_err *err);
/* Ends the snapshot, for which commits wait outside WAL mode. */
void vtab_instant_release(struct vtab_instant *instant);
void vtab_instant_close(struct vtab_instant *instant);

/* Returns CONFIG, with the remedy, if the main database has a table with node=, whose rows a copy
 * of the file and its store would lack. Sets *has_tables if it has any other partitioned table. The
 * connection must have the extension. */
BASE_MUST int vtab_check_one_store(struct sqlite3 *db, bool *has_tables, struct base_err *err);

/* The rest serves this directory. */

/* Returns a hash of the registry, which every commit of both kinds changes, or 0 without one. */
uint64_t vtabi_hash_registry(struct sqlite3 *db, const char *schema);
/* Copies the database `schema` of `source` over the main database of `target`. */
BASE_MUST int vtabi_copy_pages(struct sqlite3 *source, const char *schema, struct sqlite3 *target,
                               struct base_err *err);
/* Opens a private connection to a file. The caller closes *out even after a failure. */
BASE_MUST int vtabi_open_private(const char *path, struct sqlite3 **out, struct base_err *err);
/* This is set while the thread is in vtabi_copy_pages(). */
extern _Thread_local bool vtabi_is_copying_pages;

#endif
