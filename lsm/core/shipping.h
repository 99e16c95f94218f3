/* Log shipping, as with PostgreSQL's WAL archive (docs/design/backups.md#continuous-backups). This
 * header is part of the store's public interface (lsm/lsm.h), and lsm/transfer/shipping.c
 * implements it.
 *
 * While a store ships its commit log, it logs every write and every truncation, and retains
 * segments that it no longer needs itself. A saved snapshot, followed by the log from any earlier
 * cursor up to a later mark, then has the rows of the store at that mark, except for those of
 * lsm_import_commit(). Shipping continues after a restart. The functions are thread-safe and may
 * block. Marking, reading and applying require a store that has been replayed. */
#ifndef LSM_CORE_SHIPPING_H
#define LSM_CORE_SHIPPING_H

#include "base/bytes.h"

struct lsm_store;

/* The start of a record in the commit log. */
struct lsm_log_cursor {
    uint64_t position;
    uint64_t check; /* differs in another log, and after shipping has been stopped */
};

/* Returns whether the store ships its log. It does not block. */
bool lsm_is_shipping(struct lsm_store *store);
/* Durably starts shipping, unless the store ships already. */
BASE_MUST int lsm_shipping_start(struct lsm_store *store, struct base_err *err);
/* Durably stops shipping, which invalidates all cursors and frees the retained segments. It needs
 * no disk space. Call it before a change of the rows that the log does not record. */
BASE_MUST int lsm_shipping_stop(struct lsm_store *store, struct base_err *err);
/* Waits for the writes in progress, and sets *out to a cursor that follows all writes so far. */
BASE_MUST int lsm_shipping_mark(struct lsm_store *store, struct lsm_log_cursor *out,
                                struct base_err *err);

/* Syncs the log, appends the changes from *cursor toward the mark at `upto` to `out`, and advances
 * *cursor. It reads about 1 MiB at most, and appends one compressed frame (docs/formats/backup.md),
 * or nothing if there was no change. The reader still needs the log from position `needed` on.
 * Returns STALE if the store cannot supply the log from *cursor on, and LIMIT if `out` is full. */
BASE_MUST int lsm_shipping_read(struct lsm_store *store, struct lsm_log_cursor *cursor,
                                uint64_t upto, uint64_t needed, struct base_buf *out,
                                struct base_err *err);
/* Frees the segments that no reader has needed since the last call, if there was a reader. Stops
 * shipping after `idle_calls_max` calls without one. Returns whether the store still ships.
 *
 * Whatever readers need, the retained segments take at most four times commitlog_total_size, and a
 * quarter of the disk space that would otherwise be free. */
bool lsm_shipping_expire(struct lsm_store *store, unsigned idle_calls_max);

/* Applies consecutive frames of another store to the tables that are open in this one, without
 * logging them. The frames are untrusted. Returns CORRUPT, or an error of lsm_write(). */
BASE_MUST int lsm_shipping_apply(struct lsm_store *store, struct base_slice frames,
                                 struct base_err *err);

#endif
