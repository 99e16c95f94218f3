/* The state of a connection, and the functions that the files of this directory share. They fail
 * as protocol.h describes. */
#ifndef FEATURES_PAGES_PROTOCOL_PROTOCOL_PRIVATE_H
#define FEATURES_PAGES_PROTOCOL_PROTOCOL_PRIVATE_H

#include <pthread.h>

#include "features/pages/protocol/cache.h"
#include "features/pages/protocol/format.h"
#include "features/pages/protocol/scratch.h"

#define PAGESI_MS UINT64_C(1000000) /* in nanoseconds */
/* Times of the servers that disagree by more than this show that their clock has been set. */
#define PAGESI_CLOCK_SKEW_MAX_MS UINT64_C(5000)

static inline uint64_t pagesi_min(uint64_t a, uint64_t b)
{
    return a < b ? a : b;
}

static inline uint64_t pagesi_max(uint64_t a, uint64_t b)
{
    return a > b ? a : b;
}

/* The leader's promise that a commit stays the latest. The connection shares it with its tasks. Its
 * times are from pages_config.lease_clock. */
struct pagesi_lease {
    pthread_mutex_t mutex;
    uint64_t id; /* of the current or next lease */
    uint64_t commit_id, until_ns, used_ns;
    uint64_t trip_ns; /* of the latest request to the leader, without the time that it was held */
    bool is_watched;  /* PAGES_TASK_KEEP_LEASE renews it and answers a recall */
};

/* One thread's access to the cluster, and the registers as it has last read or written them. */
struct pagesi_head {
    const struct pages_config *config;
    struct pages_store *store;
    bool retries;      /* it sleeps and repeats failed requests; a background task does not */
    bool is_impatient; /* it soon stops repeating a request that is refused as UNAVAILABLE */
    bool is_replaced;  /* it has found a different history */
    bool is_complete;  /* the latest read included `waitlist` and `history` */
    /* It accepts registers that disagree, and ignores the horizon. */
    bool is_salvaging;
    uint64_t read_ns; /* when that read began */
    /* The duration of a read, which paces the waiters. It falls at once and rises slowly. */
    uint64_t latency_ns;
    uint64_t new_id; /* if not 0, the database's ID from this connection's next commit on */
    struct model_db_state state;
    struct model_db_waitlist waitlist;
    struct model_db_history history;

    /* For requests to the leader. */
    struct pagesi_lease *lease;
    struct model_db_ticket ticket; /* of the latest pages_lock(), or of the task's step */
    bool keeps_ticket; /* the next state has that ticket only for the next transaction */
    bool is_kept;      /* the leader has served the latest of them, with this reply */
    struct model_db_reply reply;
    bool is_unclaimed; /* the leader regards the ticket as kept for the next transaction */
    /* The ticket waits at the leader, which takes a turn back unless an AWAIT has reported it. */
    bool is_queued;
    uint64_t swap_ns; /* the duration of the latest SWAP */
};

/* A salvage that has found no state creates one with this ID. Real IDs are odd. */
#define PAGESI_LOST_ID 2u

/* Returns true if a salvage must do without checksums, because their seed is lost. */
static inline bool pagesi_has_lost_id(const struct pagesi_head *head)
{
    return head->is_salvaging && head->state.database_id % 2 == 0;
}

/* A commit, as the map of a checkpoint and the patches of the log after it. */
struct pagesi_snapshot {
    struct model_db_tip tip;
    uint64_t size, time_us;
    struct pagesi_entry *record;                /* of tip.base; NULL before the first checkpoint */
    struct pagesi_entry *path[PAGESI_ROOT + 1]; /* the node that was last used on each level */

    struct pagesi_entry *log[MODEL_DB_LOG_COMMITS_MAX];
    size_t log_bytes;
    struct pagesi_patch *patches; /* of the whole log, from which they borrow */
    size_t patch_count, patch_capacity;
    /* A hash table with linear probing: 1 + the index of a block's newest patch, or 0. */
    uint16_t newest[2 * PAGESI_LOG_BLOCKS_MAX];
    size_t patched_blocks;
};

/* The commits after the snapshot that have arrived from the log, by slot. */
struct pagesi_incoming {
    struct pagesi_entry *commits[MODEL_DB_LOG_COMMITS_MAX];
    unsigned from, to; /* all other elements are NULL */
    uint64_t sequence; /* of the newest */
    unsigned expected; /* how many the next transaction requests with the state */
};

/* The pattern of recent reads, from which read.c decides what to prefetch. */
struct pagesi_read_pattern {
    uint32_t announced[PAGES_PREFETCH_MAX];
    size_t announced_count;
    uint32_t miss_count;
    struct pagesi_leaf_misses {
        uint32_t block, latest; /* of the latest miss; `latest` is a value of miss_count */
        uint32_t count;         /* the misses since the whole leaf was fetched */
        uint32_t run;           /* how many in a row were close to their predecessor */
    } leaves[256];

    uint32_t hot[PAGES_PREFETCH_MAX / 2]; /* the blocks that writers will probably need */
    size_t hot_count;
    uint64_t warmed_sequence; /* of the checkpoint for which pagesi_warm_up() has fetched them */
    bool has_read_clock;      /* it has read the servers' clock too */
};

enum pagesi_phase {
    PAGESI_NO_TICKET,
    PAGESI_WAITING, /* inside pages_lock() */
    PAGESI_HOLDING, /* in a write transaction; the deadline is that of the next renewal */
    PAGESI_IDLE,    /* the ticket is kept for the next pages_lock(), until the deadline */
};

/* The state of a loop that repeats a request. It starts zeroed. */
struct pagesi_retry {
    unsigned count;
    uint64_t deadline_ns;
};

/* A holder that has been silent for this long may be dead, and is then evicted. */
#define PAGESI_SUSPICION_NS (1000 * PAGESI_MS)
#define PAGESI_EVICTION_NS (2000 * PAGESI_MS)

/* A call that waits for the turn. */
struct pagesi_waiter {
    int position; /* as from pagesi_find_ticket(), or else `place` */
    int place;    /* the position that the leader has reported, or -1 */
    bool polls;   /* there is no leader */
    uint64_t poll_due_ns;
    struct pagesi_retry retry;
    bool precedes_snapshot;
    bool expects_commits; /* so a commit of another writer is no reason to call on_busy */

    /* For pages_wait(). */
    bool has_slept;          /* the latest call of on_busy has called it */
    uint64_t slept_until_ns; /* the start of the wait, plus its sleeps */
    int rc;
    struct base_err *err;
};

/* The connection's part in the queue of writers. */
struct pagesi_turn {
    uint64_t connection_id;

    /* PAGES_TASK_KEEP_TURN shares these. */
    pthread_mutex_t mutex;
    enum pagesi_phase phase;
    uint64_t deadline_ns;
    uint64_t serial;    /* of the current or next ticket; the earlier ones are abandoned */
    uint64_t withdrawn; /* the tickets below this serial have left the queue */

    bool is_locked;
    bool is_in_series;                       /* pages_lock() came soon after the previous turn */
    uint64_t began_ns, ended_ns, typical_ns; /* of the connection's turns */
    uint64_t arrived_ns;                     /* when the ticket began to wait, or 0 */
    uint64_t behind_ns;                      /* when it was last seen without the turn */
    struct pagesi_waiter *waiter;            /* inside pages_lock() */

    uint64_t crowded_until_ns; /* until which duels of swaps are the likely cause of a silence */

    /* What the polls have shown of the holder. */
    uint64_t progress, watched_ns, stalled_ns;
    uint64_t swap_count; /* the sum of the versions of the state and the waitlist */
    unsigned reprieves;  /* how often contention has excused its present silence */
    bool has_probed;     /* a probe during that silence has found no contention */
    bool has_seen_progress;

    /* A writer outside the queue sends no swap before `due_ns`. This outlasts BUSY. */
    struct pagesi_backoff {
        uint64_t window_ns, due_ns; /* the delay was drawn from the window */
        /* When the writer last estimated the load, and the head's counters at that time. */
        uint64_t checked_ns, joined, sequence;
    } backoff;
};

struct pages_connection {
    struct pages_config config;
    struct pagesi_head head;
    struct pagesi_snapshot snapshot;
    struct pagesi_incoming incoming;
    struct pagesi_read_pattern pattern;
    struct pagesi_turn turn;
    struct pagesi_lease lease;
    void (*on_upload)(uint64_t offset, uint64_t size); /* may be NULL */
    bool is_vouched_for;                               /* see pages_is_vouched_for() */
    bool has_given_up; /* pages_begin_in_turn() has taken the snapshot without the turn */
    bool has_written;  /* the previous transaction has had the turn */

    /* The write transaction. Every block between the snapshot's size and `size` is in `changes`. */
    struct pages_scratch changes;
    uint64_t size;

    uint64_t next_collection_check_ns;
};

static inline uint64_t pagesi_now_ns(const struct pages_config *config)
{
    return base_clock_mono(config->host->clock).ns;
}

/* The client's wall clock only ever decides when to send a request. */
static inline uint64_t pagesi_get_wall_ms(const struct pages_config *config)
{
    return (uint64_t)base_clock_wall(config->host->clock).us / 1000;
}

/* head.c */

/* Returns true, after a delay, if a request that has returned *rc should be repeated. Otherwise it
 * leaves the final result in *rc. A swap that has lost a race counts as a transient failure. */
bool pagesi_should_retry(struct pagesi_head *head, struct pagesi_retry *retry, int *rc,
                         struct base_err *err);
/* Starts the deadline that all requests for one read share, unless it is running. The function that
 * repeats the read restores head->store->deadline_ns when it ends. */
void pagesi_note_failed_read(struct pagesi_head *head);
/* Returns INTERRUPTED if the application has cancelled the work. */
BASE_MUST int pagesi_sleep(const struct pages_config *config, uint64_t ns, struct base_err *err);
/* These set `err`, and return CORRUPT, CONFLICT and CLOSED. */
int pagesi_report_damage(const char *what, struct base_err *err);
int pagesi_report_lost_turn(struct base_err *err);
int pagesi_report_replaced(struct pagesi_head *head, struct base_err *err);

BASE_MUST int pagesi_prepare_write(struct pagesi_head *head, struct base_err *err);
BASE_MUST int pagesi_get_server_time(struct pagesi_head *head, uint64_t *now_ms,
                                     struct base_err *err);
/* Updates the registers that `read` selects, and passes only the rows of the log to its
 * callback. */
BASE_MUST int pagesi_read_head(struct pagesi_head *head, struct pages_head_read read,
                               struct base_err *err);
BASE_MUST int pagesi_read_registers(struct pagesi_head *head, struct base_err *err);
/* Does the same with the rows of a leader's reply. `rows` receives those after the registers, and
 * may be NULL. Returns an error without a message, and keeps the registers, if they are invalid. */
BASE_MUST int pagesi_take_rows(struct pagesi_head *head, struct base_reader in,
                               const struct pages_head_read *rows);
/* The checkpoint of a purge writes this to every row of the log. */
#define PAGESI_ERASED BASE_SLICE_LIT("-")
/* Makes one attempt to replace a register with `value`, whose version it sets. `commit` is empty,
 * or is the newest commit of a new state, or PAGESI_ERASED. Returns the store's result. A leader
 * may change the queue of the new state. */
BASE_MUST int pagesi_swap(struct pagesi_head *head, enum model_db_slot slot, void *value,
                          struct base_slice commit, struct base_err *err);

/* leader.c */

/* Makes one attempt at a request, whose ticket and leases it sets, and updates the head from the
 * reply. `rows` receives the rows after the registers, and may be NULL. Returns BUSY, without a
 * message, if the caller must use the head itself. */
BASE_MUST int pagesi_call_leader(struct pagesi_head *head, struct model_db_request *request,
                                 const struct pages_head_read *rows, struct base_err *err);
/* Does so with a LEAVE, which also shows that the present ticket is in use. */
int pagesi_report_to_leader(struct pagesi_head *head);
/* Returns true if a lease shows that the snapshot and the head have the latest commit. */
bool pagesi_use_lease(struct pages_connection *db, bool needs_watch);
/* Gives up the lease, unless `id` is neither 0 nor its ID. */
void pagesi_release_lease(struct pagesi_head *head, uint64_t id);
/* Performs one step of PAGES_TASK_KEEP_LEASE. */
uint64_t pagesi_keep_lease(struct pagesi_head *head);

/* objects.c */

struct pagesi_wanted {
    struct model_db_ref ref;
    uint64_t position;
    struct pagesi_entry *
        *pin; /* if not NULL, pagesi_load() may store a reference to a companion here */
};
int pagesi_compare_refs(const void *a, const void *b);
uint64_t pagesi_compute_checksum(const struct pagesi_head *head, uint64_t position,
                                 const void *data, size_t len);
/* Returns true if the object has the checksum in its key. */
bool pagesi_is_intact(const struct pagesi_head *head, uint64_t position,
                      const struct pages_object *object);
struct pagesi_key pagesi_make_key(const struct pagesi_head *head, uint64_t position,
                                  uint64_t checksum);
/* Sets *out to a reference to the first of up to PAGES_PREFETCH_MAX objects. If it has to be
 * fetched, the others are fetched into the cache with it, and the array is reordered. The objects
 * belong to the checkpoint whose sequence is `checkpoint`. */
BASE_MUST int pagesi_load(struct pagesi_head *head, uint64_t checkpoint,
                          struct pagesi_wanted *wanted, size_t count, struct pagesi_entry **out,
                          struct base_err *err);
/* Loads a record and validates it. */
BASE_MUST int pagesi_load_checkpoint(struct pagesi_head *head, struct model_db_link link,
                                     struct pagesi_entry **out, struct base_err *err);
/* Loads the record of the first checkpoint at or after `sequence`, which is 1 to from.sequence. */
BASE_MUST int pagesi_find_checkpoint(struct pagesi_head *head, struct model_db_link from,
                                     uint64_t sequence, struct pagesi_entry **out,
                                     struct base_err *err);
/* Returns the record in a validated entry, or that of the empty database for NULL. */
const struct pagesi_checkpoint *pagesi_get_record(const struct pagesi_entry *entry);

/* snapshot.c */

/* Moves the snapshot to a checkpoint, and takes the reference to its record. */
void pagesi_reset_snapshot(struct pages_connection *db, struct model_db_link link,
                           struct pagesi_entry *record);
/* Checks that a commit can follow the snapshot, and reserves the memory to append it. Returns
 * CORRUPT if it is malformed, LIMIT if the log is too full, or NOMEM. */
BASE_MUST int pagesi_prepare_append(struct pagesi_snapshot *snapshot,
                                    const struct pagesi_entry *commit);
/* Moves the snapshot to a commit that has been offered to the cache, and takes the reference. */
void pagesi_append_commit(struct pagesi_snapshot *snapshot, struct pagesi_entry *commit);
/* Returns the newest patch of the block, or NULL. */
const struct pagesi_patch *pagesi_find_patch(struct pagesi_snapshot *snapshot, uint32_t block);

/* Initializes `out` with the log in the format of PAGESI_ARCHIVE. The caller frees it in any
 * case. */
BASE_MUST int pagesi_encode_archive(const struct pagesi_snapshot *snapshot, struct base_buf *out,
                                    struct base_err *err);

/* past.c */

/* Fills in the stamp of the transaction's commit. It rarely needs a request. */
BASE_MUST int pagesi_make_stamp(struct pages_connection *db, struct pages_stamp *out,
                                struct base_err *err);

/* Moves the snapshot to the checkpoint `base`, and then through its archived log up to `point`. */
BASE_MUST int pagesi_replay(struct pages_connection *db, struct model_db_link base,
                            struct base_slice archive, struct pages_point point,
                            struct base_err *err);
/* Appends a copy of a commit, which has at least its header, to the snapshot. */
BASE_MUST int pagesi_replay_commit(struct pages_connection *db, struct base_slice bytes,
                                   struct base_err *err);

/* begin.c */

/* Reads the first `register_count` registers, and the next `commit_count` slots of the log. */
BASE_MUST int pagesi_poll(struct pages_connection *db, unsigned register_count,
                          unsigned commit_count, struct base_err *err);
/* Works like pagesi_call_leader(), and also receives the commits that the connection lacks. */
BASE_MUST int pagesi_poll_leader(struct pages_connection *db, struct model_db_request request,
                                 struct base_err *err);
void pagesi_drop_incoming(struct pages_connection *db);
/* Looks up the ID of the commit after the snapshot. The head must have shown that there is one. */
BASE_MUST int pagesi_find_successor(struct pages_connection *db, uint64_t *id,
                                    struct base_err *err);

/* read.c */

/* Looks up an object in the map of the snapshot's checkpoint, which must cover `block`. */
BASE_MUST int pagesi_find_ref(struct pages_connection *db, unsigned level, uint32_t block,
                              struct model_db_ref *out, struct base_err *err);
/* Sets *out to a reference to a block of the snapshot. */
BASE_MUST int pagesi_get_block(struct pages_connection *db, uint32_t block,
                               struct pagesi_entry **out, struct base_err *err);

/* References that keep prefetched objects in a cache of any size. `count` starts at 0. There is
 * room for one call of each of the next two functions, and pagesi_unpin() must follow in any
 * case. */
struct pagesi_pins {
    size_t count;
    struct pagesi_entry *entries[5 * PAGES_PREFETCH_MAX];
};
/* Pins the nodes of the map above up to PAGES_PREFETCH_MAX blocks, with one fetch for each
 * level. */
BASE_MUST int pagesi_pin_map(struct pages_connection *db, const uint32_t *blocks, size_t count,
                             struct pagesi_pins *pins, struct base_err *err);
/* Pins all that pagesi_get_block() needs for those blocks, and ignores any beyond the snapshot. */
BASE_MUST int pagesi_pin_blocks(struct pages_connection *db, const uint32_t *blocks, size_t count,
                                struct pagesi_pins *pins, struct base_err *err);
void pagesi_unpin(struct pages_connection *db, struct pagesi_pins *pins);

/* Remembers the blocks that the snapshot's log has changed most, unless that log is empty. */
void pagesi_note_hot_blocks(struct pages_connection *db);
/* Spares a waiting writer the fetches during its turn. It moves the snapshot as pages_begin_again()
 * does, and fetches the hot blocks once for each checkpoint. It may read all registers again. It
 * ignores errors, so pages_begin_again() must follow before the snapshot is used. */
void pagesi_warm_up(struct pages_connection *db);

/* turn.c */

/* Returns the number of writers, and the one at a position. The head must be complete. */
size_t pagesi_count_writers(const struct pagesi_head *head);
const struct model_db_ticket *pagesi_get_writer(const struct pagesi_head *head, size_t position);
/* Returns the position of a ticket, which is 0 for the holder, or -1 if it is not in the queue. */
int pagesi_find_ticket(const struct pagesi_head *head, struct model_db_ticket ticket);
/* Sets *next to the head's state with the waitlist admitted, and without the tickets that the
 * connection of `ticket` had before it. */
void pagesi_draft_state(const struct pagesi_head *head, struct model_db_ticket ticket,
                        struct model_db_state *next);

/* Makes a drafted state show the waiters that its holder is alive. */
void pagesi_mark_renewed(const struct pagesi_head *head, struct model_db_state *next);

/* Wakes PAGES_TASK_KEEP_TURN, which sleeps during PAGESI_WAITING. Only the first call can fail. */
int pagesi_schedule_turn_task(struct pages_connection *db, struct base_err *err);
/* Enters PAGESI_WAITING, with the kept ticket or a new one. */
BASE_MUST int pagesi_take_ticket(struct pages_connection *db, struct base_err *err);
/* Enters PAGESI_HOLDING or PAGESI_IDLE, with a deadline in `ns`. */
void pagesi_enter_phase(struct pages_connection *db, enum pagesi_phase phase, uint64_t ns);
/* Enters PAGESI_NO_TICKET. The task withdraws the ticket unless it has left the queue already. */
void pagesi_abandon_ticket(struct pages_connection *db, bool has_left);
/* Performs one step of PAGES_TASK_KEEP_TURN. Returns 0 if it has lost a race. Without `may_wait`,
 * it withdraws abandoned tickets at once, wherever they are in the queue. */
uint64_t pagesi_keep_turn(struct pagesi_turn *turn, struct pagesi_head *head, bool may_wait);

/* A change of the state by the holder of the turn. */
struct pagesi_change {
    uint64_t chunk_count;           /* to reserve */
    const struct model_db_tip *tip; /* a new commit, or NULL */
    struct base_slice commit;       /* its row in the log, unless it is a checkpoint */
    bool ends_turn;
    bool may_have_applied; /* is set if an attempt had an unknown outcome */
};
/* Returns CONFLICT if the head shows another holder, or a commit after the snapshot. */
BASE_MUST int pagesi_check_turn(const struct pages_connection *db, struct base_err *err);
/* Repeats the swap until it succeeds or pagesi_check_turn() fails. No attempt can take effect after
 * either. */
BASE_MUST int pagesi_change_state(struct pages_connection *db, struct pagesi_change *change,
                                  struct base_err *err);
/* Unlocks the connection after an attempt to end its turn. */
void pagesi_finish_turn(struct pages_connection *db, bool has_succeeded);

/* wait.c and poll.c. These need db->turn.waiter. */

/* Updates the waiter's position from the head, and measures for how long the holder has shown no
 * sign of life. */
void pagesi_watch_holder(struct pages_connection *db);
/* Returns for how long the holder must be silent before this waiter evicts it. */
uint64_t pagesi_get_eviction_timeout_ns(const struct pages_connection *db);
/* Returns true, and sets *next, if the waiter must remove its own abandoned ticket from the front
 * of the queue. With `may_evict` it also does so to create the state or to evict a dead holder. */
bool pagesi_draft_unblocking(const struct pages_connection *db, bool may_evict,
                             struct model_db_state *next);

BASE_MUST int pagesi_begin_polling(struct pages_connection *db, bool needs_read,
                                   struct base_err *err);
/* Makes the next request that brings the turn closer, or sleeps until `deadline_ns`. */
BASE_MUST int pagesi_poll_for_turn(struct pages_connection *db, uint64_t deadline_ns,
                                   struct base_err *err);
/* Returns true if that request would be the waiter's arrival. */
bool pagesi_can_arrive(const struct pages_connection *db);

/* checkpoint.c */

/* Uploads the transaction as a checkpoint, without committing it. Sets *record to a reference, and
 * *garbage_parts to the length of its list of garbage. */
BASE_MUST int pagesi_upload_checkpoint(struct pages_connection *db, struct model_db_link *link,
                                       struct pagesi_entry **record, size_t *garbage_parts,
                                       struct base_err *err);

/* lost.c */

/* Deletes what the map at `root`, which is the horizon's, lacks in some chunks just before *end.
 * Lowers *end to the first of them, or to 0 if none precedes that. Returns CORRUPT if a node of the
 * map is lost. */
BASE_MUST int pagesi_delete_unlisted(struct pagesi_head *head, struct model_db_ref root,
                                     uint64_t *end);

/* history.c */

/* Performs one step of garbage collection. Returns the delay until the next, or PAGES_NEVER. */
uint64_t pagesi_collect(struct pagesi_head *head);
/* Performs up to `step_count` steps that are due, and schedules the task for the rest. */
void pagesi_continue_collection(struct pages_connection *db, size_t step_count);
/* Deletes the history before the snapshot's checkpoint. */
BASE_MUST int pagesi_delete_history(struct pages_connection *db, struct base_err *err);

#endif
