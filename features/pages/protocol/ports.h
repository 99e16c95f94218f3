/* The ports of the replicated database's protocol
 * (docs/design/ordinary-tables.md#the-commit-protocol). features/pages/store.h and
 * features/pages/client.h implement them for a real cluster and process, and tests/sim simulates
 * them.
 *
 * All calls block. The protocol holds no mutex during a call. */
#ifndef FEATURES_PAGES_PROTOCOL_PORTS_H
#define FEATURES_PAGES_PROTOCOL_PORTS_H

#include "base/bytes.h"
#include "base/clock.h"
#include "base/fs.h"
#include "model/database/messages.h"

enum { PAGES_BATCH_MAX = 1024 }; /* the most objects or chunks in one call of a store */

struct pages_object {
    struct model_db_ref ref;
    struct base_slice data; /* usually 4 KiB, and at most about 2 MiB */
};

/* A read of the slots [0, register_count) and [log_slot, log_slot + log_count). */
struct pages_head_read {
    unsigned register_count; /* 1 to MODEL_DB_SLOT_LOG */
    unsigned log_slot, log_count;
    bool is_serial; /* SERIAL instead of QUORUM */
    /* Receives each row that exists, in ascending order. `data` is valid during the call. */
    void (*on_row)(void *ctx, unsigned slot, struct base_slice data);
    void *ctx;
};

/* A conditional write of one register, and of rows of the log with it. */
struct pages_swap {
    enum model_db_slot slot;
    struct base_slice expected; /* empty if the register must not exist */
    struct base_slice data;
    unsigned log_slot;
    struct base_slice log_data; /* at most 512 KiB; empty if the log does not change */
    bool fills_log; /* every slot of the log gets `log_data`, which is then a single byte */
};

/* A read of objects. */
struct pages_fetch {
    const struct model_db_ref *refs; /* distinct, and sorted by chunk */
    size_t count;
    /* 0 reads any one replica. n reads only the n-th replica of each chunk, as far as the store can
     * choose. PAGES_FETCH_QUORUM reads a quorum. */
    unsigned replica;
    /* Receives each object that exists, in any order, and may receive others too. */
    void (*on_object)(void *ctx, const struct pages_object *object);
    void *ctx;
    bool is_whole; /* read all objects of the chunks, whatever the checksums in `refs` */
};
#define PAGES_FETCH_QUORUM UINT32_MAX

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
struct pages_store {
    const struct pages_store_ops *ops;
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
    /* The protocol sets this for pages_begin_local(). read_head() then asks only the client's data
     * centre, and may miss any write. It returns CONFIG if all replicas are in one data centre. */
    bool is_local;
    /* The servers let concurrent swaps wait for each other, so some succeed even in a crowd. */
    bool queues_swaps;
    /* If not 0, a swap with a larger row of the log might take so long that the writer loses its
     * turn. The store adjusts this to the speed of its link. */
    size_t log_bytes_max;
};
struct pages_store_ops {
    /* Creates the keyspace and the tables if they are missing. Returns CONFIG if writes would not
     * be durable. It is called before each write transaction, so it must usually send nothing. */
    int (*prepare_write)(struct pages_store *store, struct base_err *err);
    int (*read_head)(struct pages_store *store, const struct pages_head_read *read,
                     struct base_err *err);
    /* Returns CONDITION if the register does not have the expected value. */
    int (*swap)(struct pages_store *store, const struct pages_swap *swap, struct base_err *err);

    /* Returns the keyspace's total replication factor. */
    unsigned (*count_replicas)(struct pages_store *store);
    /* After an error, some objects may have been delivered. */
    int (*fetch)(struct pages_store *store, const struct pages_fetch *fetch, struct base_err *err);
    /* These three need not be atomic. Their arrays are sorted by chunk. */
    int (*put)(struct pages_store *store, const struct pages_object *objects, size_t count,
               struct base_err *err);
    int (*delete_objects)(struct pages_store *store, const struct model_db_ref *refs, size_t count,
                          struct base_err *err);
    int (*delete_chunks)(struct pages_store *store, uint64_t first, size_t count,
                         struct base_err *err);

    /* Reads the servers' clock during the call, in milliseconds since 1970. The result does not
     * depend on any clock of the client. */
    int (*get_time)(struct pages_store *store, uint64_t *now_ms, struct base_err *err);

    /* Sends a request to the database's leader, and appends the reply. Returns BUSY, without any
     * effect, if there is no leader or it declines; the protocol then uses `read_head` and `swap`.
     * Otherwise it fails as they do. NULL if the store never has a leader. */
    int (*call_leader)(struct pages_store *store, const struct model_db_request *request,
                       struct base_buf *reply, struct base_err *err);
};

/* The background tasks of a connection. Each has a thread and a store of its own. */
enum pages_task {
    PAGES_TASK_KEEP_TURN,
    PAGES_TASK_COLLECT,
    PAGES_TASK_KEEP_LEASE,
    PAGES_TASK_COUNT
};
#define PAGES_NEVER UINT64_MAX

/* The process in which a connection runs. The tasks use only the clock and the generator. */
struct pages_host {
    const struct pages_host_ops *ops;
    struct base_clock *clock;
    struct base_random *random;
    char name[MODEL_DB_NAME_SIZE]; /* identifies the process to operators; padded with zeros */
};
struct pages_host_ops {
    /* Sleeps for `ns`, which may be 0. Returns false if the application has cancelled the work. */
    bool (*sleep)(struct pages_host *host, uint64_t ns);
    /* Has pages_run_task() called within `delay_ns`, or as soon after that as a call in progress
     * has returned. Fails if the task's thread cannot be started. */
    int (*schedule)(struct pages_host *host, enum pages_task task, uint64_t delay_ns,
                    struct base_err *err);
    /* Opens an empty, sparse file that is deleted when it is closed. Only its `read`, `write` and
     * `close` are used. */
    int (*open_temporary)(struct pages_host *host, struct base_file **out, struct base_err *err);
};

#endif
