/* The ports of the replicated database's protocol (docs/decisions/0131). features/pages/store.h and
 * features/pages/client.h implement them for a real cluster and process, and tests/sim simulates them.
 *
 * All calls block. The protocol holds no mutex during a call. */
#ifndef FEATURES_PAGES_PROTOCOL_PORTS_H
#define FEATURES_PAGES_PROTOCOL_PORTS_H

#include "base/bytes.h"
#include "base/clock.h"
#include "base/fs.h"
#include "model/database/messages.h"

enum { DB_BATCH_MAX = 1024 }; /* the most objects or chunks in one call of a store */

struct db_object {
    struct db_ref ref;
    struct base_slice data; /* usually 4 KiB, and at most about 2 MiB */
};

/* A read of the slots [0, register_count) and [log_slot, log_slot + log_count). */
struct db_head_read {
    unsigned register_count; /* 1 to DB_SLOT_LOG */
    unsigned log_slot, log_count;
    bool is_serial; /* SERIAL instead of QUORUM */
    /* Receives each row that exists, in ascending order. `data` is valid during the call. */
    void (*on_row)(void *ctx, unsigned slot, struct base_slice data);
    void *ctx;
};

/* A conditional write of one register, and of rows of the log with it. */
struct db_swap {
    enum db_slot slot;
    struct base_slice expected; /* empty if the register must not exist */
    struct base_slice data;
    unsigned log_slot;
    struct base_slice log_data; /* at most 512 KiB; empty if the log does not change */
    bool fills_log; /* every slot of the log gets `log_data`, which is then a single byte */
};

/* A read of objects. */
struct db_fetch {
    const struct db_ref *refs; /* distinct, and sorted by chunk */
    size_t count;
    /* 0 reads any one replica. n reads only the n-th replica of each chunk, as far as the store can
     * choose. DB_FETCH_QUORUM reads a quorum. */
    unsigned replica;
    /* Receives each object that exists, in any order, and may receive others too. */
    void (*on_object)(void *ctx, const struct db_object *object);
    void *ctx;
    bool is_whole; /* read all objects of the chunks, whatever the checksums in `refs` */
};
#define DB_FETCH_QUORUM UINT32_MAX

/* The two tables of one database, for use by one thread at a time. Tables that do not exist read as
 * empty. An acknowledged write is durable on a quorum, and a later read of a quorum sees it.
 *
 * A store stays with the tables whose head it has read. Once they have been replaced, `read_head`
 * returns CLOSED and writes fail, so that no commit refers to an upload that a restore has undone.
 *
 * The protocol repeats a call that returns UNAVAILABLE, OVERLOADED, or a code whose outcome is
 * BASE_OUTCOME_MAYBE. After such a code, a write may take effect at any later time. Any other error
 * of `swap` means that it never will. Full disks make `put` and a swap with one row of the log
 * return NOSPACE, while the other calls continue to work. */
struct db_store {
    const struct db_store_ops *ops;
    /* When a backup was restored to these tables, in microseconds since 1970, or else 0. The first
     * successful read_head() sets it. */
    uint64_t restored_us;
    /* When the protocol will stop repeating the read that is failing, on the host's monotonic
     * clock, or else 0. The protocol sets it, and a call should not last much longer. */
    uint64_t deadline_ns;
    /* The replicas may have lost rows, so a head without a state is damaged and not new. Each
     * read_head() sets this. */
    bool is_unchecked;
    /* The protocol sets this while it uploads a commit that frees space. A full disk then does not
     * refuse `put` at once. */
    bool is_urgent;
    /* If not 0, a swap with a larger row of the log might take so long that the writer loses its
     * turn. The store adjusts this to the speed of its link. */
    size_t log_bytes_max;
};
struct db_store_ops {
    /* Creates the keyspace and the tables if they are missing. Returns CONFIG if writes would not
     * be durable. It is called before each write transaction, so it must usually send nothing. */
    int (*prepare_write)(struct db_store *store, struct base_err *err);
    int (*read_head)(struct db_store *store, const struct db_head_read *read, struct base_err *err);
    /* Returns CONDITION if the register does not have the expected value. */
    int (*swap)(struct db_store *store, const struct db_swap *swap, struct base_err *err);

    /* Returns the keyspace's total replication factor. */
    unsigned (*count_replicas)(struct db_store *store);
    /* After an error, some objects may have been delivered. */
    int (*fetch)(struct db_store *store, const struct db_fetch *fetch, struct base_err *err);
    /* These three need not be atomic. Their arrays are sorted by chunk. */
    int (*put)(struct db_store *store, const struct db_object *objects, size_t count,
               struct base_err *err);
    int (*delete_objects)(struct db_store *store, const struct db_ref *refs, size_t count,
                          struct base_err *err);
    int (*delete_chunks)(struct db_store *store, uint64_t first, size_t count,
                         struct base_err *err);

    /* Reads the servers' clock during the call, in milliseconds since 1970. The result does not
     * depend on any clock of the client. */
    int (*get_time)(struct db_store *store, uint64_t *now_ms, struct base_err *err);

    /* Sends a request to the database's keeper, and appends the reply. Returns BUSY, without any
     * effect, if there is no keeper or it declines; the protocol then uses `read_head` and `swap`.
     * Otherwise it fails as they do. NULL if the store never has a keeper. */
    int (*call_keeper)(struct db_store *store, const struct model_db_request *request,
                       struct base_buf *reply, struct base_err *err);
};

/* The background tasks of a connection. Each has a thread and a store of its own. */
enum db_task { DB_TASK_KEEP_TURN, DB_TASK_COLLECT, DB_TASK_KEEP_LEASE, DB_TASK_COUNT };
#define DB_NEVER UINT64_MAX

/* The process in which a connection runs. The tasks use only the clock and the generator. */
struct db_host {
    const struct db_host_ops *ops;
    struct base_clock *clock;
    struct base_random *random;
    char name[DB_NAME_SIZE]; /* identifies the process to operators; padded with zeros */
};
struct db_host_ops {
    /* Sleeps for `ns`, which may be 0. Returns false if the application has cancelled the work. */
    bool (*sleep)(struct db_host *host, uint64_t ns);
    /* Has db_run_task() called within `delay_ns`, or as soon after that as a call in progress has
     * returned. Fails if the task's thread cannot be started. */
    int (*schedule)(struct db_host *host, enum db_task task, uint64_t delay_ns,
                    struct base_err *err);
    /* Opens an empty, sparse file that is deleted when it is closed. Only its `read`, `write` and
     * `close` are used. */
    int (*open_temporary)(struct db_host *host, struct base_file **out, struct base_err *err);
};

#endif
