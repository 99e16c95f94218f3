/* Checkpoints, from which backups are made (docs/design/backups.md). As in RocksDB, a checkpoint is
 * a data directory of its own, DIR/checkpoints/ID, whose SSTables are hard links. It has the node's
 * data at one instant, and is removed unless its lease is renewed.
 *
 * The caller chooses the ID, of up to BACKUPI_CHECKPOINT_ID_LEN_MAX letters, digits and hyphens.
 * The functions are thread-safe. The node must own its directory until the call returns. A cluster
 * member does so while it serves requests, and in any other node the caller holds owner_lock. */
#ifndef FEATURES_BACKUP_LOCAL_CHECKPOINT_H
#define FEATURES_BACKUP_LOCAL_CHECKPOINT_H

#include "base/bytes.h"

struct base_err;
struct base_json_writer;
struct node;

#define BACKUP_CHECKPOINTS_DIR "checkpoints"
enum {
    BACKUPI_CHECKPOINT_ID_LEN_MAX = 64,
    BACKUPI_CHECKPOINTS_MAX = 16,
    BACKUPI_CHECKPOINT_LEASE_S = 600,
    BACKUP_INTERVAL_MAX_S = 600, /* between the points of a continuous backup */
};

enum backup_checkpoint_kind {
    BACKUP_CHECKPOINT_FILES,
    /* Only a position in the commit log, which the node then ships
     * (docs/design/backups.md#continuous-backups). Writing such a checkpoint yields its description
     * and ends it. */
    BACKUP_CHECKPOINT_MARK,
};

/* Fixes the checkpoint's instant, and sets *epoch to its metadata epoch. With
 * `holds_writes`, writes then wait until backup_checkpoint_resume() or for one second. Returns
 * BUSY, which is temporary, if a hold cannot begin at once. Returns CORRUPT if the node has lost
 * data, EXISTS if the ID is in use, and LIMIT if there are too many checkpoints. */
BASE_MUST int backup_checkpoint_begin(struct node *node, const char *id,
                                      enum backup_checkpoint_kind kind, bool holds_writes,
                                      uint64_t *epoch, struct base_err *err);
/* Returns how long a backup should wait before it asks for a hold. Apart from a burst of four
 * seconds, a node holds its writes for at most a tenth of the time. */
uint64_t backup_get_hold_delay_ns(struct node *node);
/* Lets writes continue. Returns TIMEOUT if they already have. */
BASE_MUST int backup_checkpoint_resume(struct node *node, const char *id, struct base_err *err);
/* Creates the directory of a checkpoint that began within the last minute, and writes its
 * description (docs/formats/backup.md) as a JSON object. Returns NOTFOUND if there is no such
 * checkpoint. After a failure the checkpoint is gone, and the object may be unfinished. */
BASE_MUST int backup_checkpoint_write(struct node *node, const char *id,
                                      struct base_json_writer *json, struct base_err *err);
/* Appends a piece of a file of a written checkpoint to `out`: `len` bytes from `offset`, or fewer
 * at the end of the file. `name` is untrusted. Returns SYNTAX if it could lead out of the
 * checkpoint, and NOTFOUND if there is no such file. The caller need not hold owner_lock. */
BASE_MUST int backup_checkpoint_read(struct node *node, const char *id, const char *name,
                                     uint64_t offset, size_t len, struct base_buf *out,
                                     struct base_err *err);
/* Reads the commit log of a running member as lsm_shipping_read() does. Fills the empty buffer
 * `out` with a frame, if there was a change, and then the next position and check (le64 each). The
 * buffer stays empty if the log does not continue at that cursor. Without `knows_gains`, any gain
 * of a range (node/core/gains.h) ends the log. All numbers are untrusted. */
BASE_MUST int backup_checkpoint_read_log(struct node *node, uint64_t position, uint64_t check,
                                         uint64_t upto, uint64_t needed, bool knows_gains,
                                         struct base_buf *out, struct base_err *err);
/* Extends the lease to BACKUPI_CHECKPOINT_LEASE_S from now. Returns NOTFOUND if it has expired. */
BASE_MUST int backup_checkpoint_renew(struct node *node, const char *id, struct base_err *err);
/* Removes the checkpoint, in whatever state it is. An unknown ID is not an error. */
BASE_MUST int backup_checkpoint_end(struct node *node, const char *id, struct base_err *err);
/* The catalog's entry that says whether a continuous backup is expected (features/admin/monitor.h).
 * It is zero in a checkpoint, because nothing follows a restored store. */
#define BACKUP_FOLLOWING_KEY "following"
/* Durably records the time of the node's last backup, in seconds since 1970. */
BASE_MUST int backup_set_last_backup_s(struct node *node, int64_t time_s, struct base_err *err);
/* Returns the time of the node's last backup in seconds since 1970, or 0 if there was none. It
 * does not block. */
int64_t backup_get_last_backup_s(struct node *node);

/* Removes the checkpoints and log segments that have expired, and returns whether any remain. */
bool backupi_checkpoints_sweep(struct node *node);
/* Abandons the checkpoints that are not yet written, so that the store can be closed. */
void backup_checkpoints_abandon(struct node *node);

#endif
