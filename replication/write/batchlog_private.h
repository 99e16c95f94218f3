/* Batchlog state shared by batchlog.c (storing entries, the startup scan, deletion) and
 * batchlog_replay.c (replaying batches that their coordinator did not complete). */
#ifndef REPLICATION_WRITE_BATCHLOG_PRIVATE_H
#define REPLICATION_WRITE_BATCHLOG_PRIVATE_H

#include <sys/queue.h>

#include "replication/write/write_private.h"

/* A batchlog entry that is in the local store or is being written to it. */
struct repli_batchlog_entry {
    struct base_hash_entry by_id;
    TAILQ_ENTRY(repli_batchlog_entry) replay_link;
    uint8_t id[REPLI_BATCH_ID_LEN];
    uint64_t stored_ns;     /* when this process wrote it, or 0 */
    uint64_t due_ns;        /* when it is replayed */
    uint64_t applied_epoch; /* epoch at which its mutations were written together with it, or 0 */
    size_t new_len;         /* of its mutations until its replay is first scheduled, or 0 */
    uint64_t backoff_ns;    /* the pause after its last failed replay, or 0 */
    uint64_t retry_ns;      /* the end of that pause */
    struct repli_retry retry;
    bool listed;       /* it is in the replay list */
    bool is_postponed; /* its replay has once yielded to that of another member */
    bool stored;       /* the row is in the store */
    bool done;         /* after BATCH_DONE or a replay: it is to be deleted */
    bool busy;         /* a store operation or a replay is in progress */
    /* in the list of entries that are being deleted together */
    struct repli_batchlog_entry *next_deleted;
};
struct repli_batchlog {
    struct base_hash_table entries;                                  /* all entries, by id */
    TAILQ_HEAD(repli_replay_list, repli_batchlog_entry) replay_list; /* ascending by due_ns */
    unsigned replays;                                                /* replays in progress */
    bool is_scanned; /* `entries` includes those of earlier runs */
    /* These start the next replay and the next scan, respectively. */
    struct repli_timer timer, scan_timer;
};

extern const uint8_t repli_batchlog_ckey[1]; /* clustering key of an entry's only row */

/* Schedules the replay of the entry, usually in twice the write timeout. */
void repli_batchlog_schedule_replay(struct repl *repl, struct repli_batchlog_entry *entry);
/* Removes the entry from the replay list, if it is in it. */
void repli_batchlog_cancel_replay(struct repli_batchlog *subsystem,
                                  struct repli_batchlog_entry *entry);
/* Deletes the entry's row, then frees the entry. If the deletion fails, the entry returns to the
 * replay list. The entry must be stored and not busy. */
void repli_batchlog_delete_entry(struct repl *repl, struct repli_batchlog_entry *entry);

/* Arms the replay timer for the first entry of the replay list, unless the node is closing or the
 * limit of concurrent replays is reached. */
void repli_batchlog_arm_replay_timer(struct repl *repl);
/* Handles the replay timer: starts replaying the first entry if it is due. */
void repli_batchlog_replay_due(struct repl *repl, struct repli_timer *timer);

#endif
