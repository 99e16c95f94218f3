/* Fences: key ranges of a table in which this store may have lost data
 * (docs/design/storage.md#corruption). The keys let replicas compare what they have lost.
 * Everything else treats their tokens as fenced entirely.
 *
 * Reads, compactions, index builds, exports, the background scrubber and lsm_verify all detect
 * unreadable blocks (a bad checksum, a short file, EIO). A missing or unreadable SSTable is
 * detected when its table is opened. A fence then goes through these states:
 *
 *  1. Pending. The corrupt file is still part of the table and is left unchanged. The fence covers
 *     the tokens of the unreadable block, or the whole file if its index is unreadable. It holds in
 *     memory at once and is recorded in the manifest in the background. The store tries once to
 *     rewrite the file without loss (the fault may be in its index or footer, or transient); if
 *     that succeeds, the fence disappears.
 *  2. Salvaged. After lsm_fences_salvage, the file is replaced by a copy of its readable blocks.
 *     The same manifest edit replaces its pending fences by fences, with new ids, that cover
 *     the keys that were lost. The store never takes this step by itself, because it may
 *     hold the only copy of the data. lsm_table_discard takes it, but sets the file aside.
 *  3. Cleared, by lsm_fence_clear once the caller has written the range again from other replicas,
 *     or by lsm_scrub, which accepts the loss. Truncating or dropping a table clears its fences.
 *
 * While a range is fenced:
 *  - lsm_read and lsm_export_open fail with CORRUPT if they touch it. The message names the table,
 *    the range and `scrub`. A range read first returns the partitions that precede the fence.
 *  - Writes and imports are accepted, and compaction continues, but it purges no tombstone there.
 *
 * All functions are thread-safe. They may block on the disk unless they are marked [loop]. */
#ifndef LSM_FENCE_H
#define LSM_FENCE_H

#include "lsm/core/fence.h"
#include "lsm/lsm.h"

/* The maximum number of salvaged fences of a table, and of pending fences of an SSTable. Beyond it,
 * a new fence is merged with its nearest neighbour. */
enum { LSM_FENCES_MAX = 256 };

/* Copies up to `max` fences of all tables to `out` and returns how many exist, which may be more.
 * The fences of one table are adjacent. Costs one atomic load when there are none. [loop] */
size_t lsm_fences_list(struct lsm_store *store, struct lsm_fence *out, size_t max);
/* Returns whether a fence of the table overlaps the tokens [first, last]. Costs one atomic load
 * when the store has no fences. [loop] */
bool lsm_is_fenced(struct lsm_store *store, struct base_uuid table_id, int64_t first, int64_t last);
/* Sets the function that is called whenever the list of fences has changed, or removes it (NULL).
 * It runs on any thread, possibly under the store's locks, and must neither block nor call the
 * store. The previous function is not running and will not be called once this returns. [loop] */
void lsm_fences_watch(struct lsm_store *store, void (*changed)(void *ctx), void *ctx);

/* Permits the store to discard the unreadable blocks behind the table's present pending fences, and
 * starts that in the background, ahead of other compactions. Call it when other replicas can supply
 * the data. If they may lack some of it, pass `keep`: each corrupt file is then first linked into
 * LSM_SET_ASIDE_DIR. Repeating the call is harmless. Failures (a full disk) are retried. [loop] */
void lsm_fences_salvage(struct lsm_store *store, struct base_uuid table_id, bool keep);

/* Adds a salvaged fence over [first, last] for loss that the caller knows of. It is durable on
 * success. If only the manifest could not be written (NOSPACE, IO), the fence holds in memory and
 * is written in the background. Other errors: NOTFOUND (no such table), INVALID (first > last),
 * READONLY, NOMEM. */
BASE_MUST int lsm_fence_add(struct lsm_store *store, struct base_uuid table_id, int64_t first,
                            int64_t last, struct base_err *err);

/* Makes all earlier writes to the table durable, then durably removes `keys` from the salvaged
 * fence `id` and marks their tokens as unrepaired. `keys` lies within the fence; NULL means all of
 * it. What is left of the fence gets new ids. Returns NOTFOUND if the table or the id no longer
 * exists: list the fences again, and fetch again whatever is still fenced. Returns BUSY for a
 * pending fence, and LIMIT if splitting the fence would exceed LSM_FENCES_MAX. After any error the
 * fence remains. */
BASE_MUST int lsm_fence_clear(struct lsm_store *store, struct base_uuid table_id, uint64_t id,
                              const struct model_key_range *keys, struct base_err *err);

/* Starts an erasure, which removes cells from a fenced range without leaving tombstones. `group`
 * is a concatenation of mutations of the table, and is copied. Their tombstones name the cells, and
 * must have the deletion time LSM_ERASURE_S. The call flushes the table. The SSTables that overlap
 * the mutations are then rewritten in the background, and lsm_read_salvaged returns BUSY for these
 * tokens until that is complete.
 *
 * An erasure is not durable, and may also remove a concurrent write with an old timestamp. The
 * caller must therefore fetch the range again before it clears the fence. Returns BUSY if the table
 * has another erasure, a garbage collection or an upgrade. Other errors: NOTFOUND, READONLY, NOMEM,
 * and those of lsm_flush. */
#define LSM_ERASURE_S 0
BASE_MUST int lsm_erase(struct lsm_store *store, struct base_uuid table_id, struct base_slice group,
                        struct base_err *err);

/* Like lsm_read with keep_tombstones, but also returns what is left inside salvaged fences, and
 * purges no tombstone. The result may lack any row or tombstone there, so it is only fit for
 * merging with other replicas. Returns BUSY if the command touches a pending fence or an
 * erasure. */
BASE_MUST int lsm_read_salvaged(struct lsm_table *table, const struct model_read *cmd,
                                struct model_source *reuse, struct model_source **out,
                                struct base_err *err);

/* Like lsm_replay, but a corrupt or missing part of the commit log is not an error. Nothing says
 * which keys it held, so all tokens of every open table are fenced. The readable records are then
 * applied and flushed, and the log is discarded. */
BASE_MUST int lsm_replay_salvaging(struct lsm_store *store, struct base_err *err);

/* Verification and scrubbing. */

struct lsm_verify_report {
    uint64_t sstables, index_files, bytes; /* that were checked */
    uint64_t corrupt_sstables;             /* missing ones included */
    uint64_t corrupt_index_files;          /* they are rebuilt in the background */
};
/* Reads all SSTables and index files of the table from disk, unthrottled, and fences what is
 * unreadable. Adds its findings to *report; corruption is not an error. Returns INTERRUPTED if
 * `wait` (may be NULL) asks for it, and NOTFOUND if there is no such table. */
BASE_MUST int lsm_verify(struct lsm_store *store, struct base_uuid table_id,
                         const struct lsm_wait *wait, struct lsm_verify_report *report,
                         struct base_err *err);

/* Verifies the table, salvages its corrupt SSTables, and clears all its fences without replacing
 * the lost data. Rows in those ranges may then be missing or out of date, and deleted rows may
 * return. Calls `lost` for each fence that it has cleared, in token order. Only an operator may ask
 * for this. Errors: as lsm_verify, READONLY, and those of writing (NOSPACE, IO). */
BASE_MUST int lsm_scrub(struct lsm_store *store, struct base_uuid table_id,
                        const struct lsm_wait *wait, struct lsm_verify_report *report,
                        void (*lost)(void *ctx, const struct lsm_fence *fence), void *ctx,
                        struct base_err *err);

/* Returns the position after the last write in the commit log, or 0 before the replay. The log is
 * durable up to it once lsm_close has succeeded. Positions never decrease over restarts. The caller
 * saves the position outside the store and passes it to lsm_expect_log_end at the next start. */
uint64_t lsm_get_log_end(struct lsm_store *store);
/* Tells the replay how far the commit log is known to reach. By itself, a replay cannot distinguish
 * a last segment that was shortened or deleted from one that a crash left unfinished. After this
 * call it reports CORRUPT if the log ends before `position`, unless that position's segment has
 * been flushed and is no longer needed. `position` is 0 or an earlier, durable result of
 * lsm_get_log_end. Call it before lsm_replay. */
void lsm_expect_log_end(struct lsm_store *store, uint64_t position);

/* Starts one pass of the background scrubber, which does what lsm_verify does for all tables at
 * about `rate_bytes_s` (> 0). Does nothing during a pass, in a read-only store, or without memory.
 * The store has no timer, so its caller decides when a pass is due. [loop] */
void lsm_scrubber_start(struct lsm_store *store, uint64_t rate_bytes_s);
/* Ends the current pass soon, and interrupts running calls of lsm_verify and lsm_scrub. [loop] */
void lsm_scrubber_cancel(struct lsm_store *store);
struct lsm_scrubber_stats {
    bool running;
    uint64_t pass_bytes, pass_bytes_total; /* progress of the current or the last pass */
    uint64_t passes, bytes;                /* completed and checked since the store was opened */
    uint64_t corrupt_files; /* SSTables and index files found by any means since then */
};
void lsm_scrubber_get_stats(struct lsm_store *store, struct lsm_scrubber_stats *stats); /* [loop] */

#endif
