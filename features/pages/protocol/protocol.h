/* A file with strictly serializable transactions, stored in a cluster
 * (docs/design/ordinary-tables.md#the-commit-protocol). The protocol knows nothing of SQLite.
 *
 * A transaction is pages_begin() and reads. To write, it continues with pages_lock(), writes, and
 * pages_commit() or pages_unlock(). A snapshot holds nothing in the cluster, so it needs no end.
 *
 * One thread at a time may use a connection, apart from pages_run_task(). A call repeats requests
 * that fail transiently for pages_limits.retry_ns. Besides NOMEM and the errors of the ports, it
 * returns:
 *
 *   UNAVAILABLE  The cluster has not responded in that time. Nothing was committed.
 *   CORRUPT      No replica has an intact copy of something that is needed.
 *   STALE        The snapshot is older than the history. A new transaction can succeed.
 *   CLOSED       The database was dropped, or replaced by one with a different history. Every later
 *                transaction of this connection fails too.
 *   VERSION      The database has a newer format.
 *   INTERRUPTED  The host has cancelled the call. Nothing was committed. */
#ifndef FEATURES_PAGES_PROTOCOL_PROTOCOL_H
#define FEATURES_PAGES_PROTOCOL_PROTOCOL_H

#include "features/pages/protocol/ports.h"

enum { PAGES_BLOCK_SIZE = 4096, PAGES_PREFETCH_MAX = 256 };
#define PAGES_SIZE_MAX (UINT64_C(1) << 40)
#define PAGES_RETENTION_DEFAULT_S 86400u

/* A cache of verified objects, for any number of databases. It is thread-safe. Objects that are in
 * use count against its limit but are not freed; a connection uses up to 2 MiB for the log. */
struct pages_cache;
/* Returns NULL if memory is exhausted. */
struct pages_cache *pages_cache_new(size_t bytes_max);
/* All connections that use the cache must have been freed. */
void pages_cache_free(struct pages_cache *cache);
void pages_cache_set_limit(struct pages_cache *cache, size_t bytes_max);
size_t pages_cache_get_limit(struct pages_cache *cache);
/* These bracket fork(). */
void pages_cache_lock(struct pages_cache *cache);
void pages_cache_unlock(struct pages_cache *cache);

/* Thresholds that a simulation lowers. None may exceed its default, and clients need not agree. */
struct pages_limits {
    unsigned log_commits;   /* the commits between two checkpoints */
    unsigned memory_blocks; /* the changed blocks that a transaction keeps in memory */
    unsigned batch_objects; /* the objects in one upload or step of garbage collection; >= 1 */
    uint64_t retry_ns;
};
extern const struct pages_limits pages_default_limits;

/* Everything that this points to must outlive the connection. */
struct pages_config {
    struct pages_store *store;
    struct pages_host *host;
    struct pages_cache *cache;
    uint64_t cache_scope; /* connections share cached objects only if this is equal */
    const struct pages_limits *limits;
    /* Times the connection's leases. Its monotonic time must also advance while the machine is
     * suspended. If it is NULL, nothing that the connection reads depends on any clock. */
    struct base_clock *lease_clock;
};

struct pages_connection;
/* Creates a connection without any request. Returns NULL if memory is exhausted. */
struct pages_connection *pages_connection_new(const struct pages_config *config);
/* Frees a connection without any request. No task may be running. Call pages_leave() first. */
void pages_connection_free(struct pages_connection *db);
/* Discards uncommitted writes, and makes one attempt to leave the queue of writers and to give up
 * the lease. */
void pages_leave(struct pages_connection *db);
/* Makes the copy of a connection in a forked child independent of its parent's turn and lease. A
 * write transaction that was open can then only fail. */
void pages_reset_in_child(struct pages_connection *db);

/* Performs one step of a background task, concurrently with any other call. Returns the nanoseconds
 * after which it must be called again, or PAGES_NEVER. */
uint64_t pages_run_task(struct pages_connection *db, enum pages_task task,
                        struct pages_store *store);

/* Reading. */

/* Takes a snapshot that has every commit acknowledged before the call. A database that does not
 * exist is empty. It sends no request while the connection has a lease. After a failure there is no
 * snapshot. The connection must not be locked. */
BASE_MUST int pages_begin(struct pages_connection *db, struct base_err *err);
/* Works like pages_begin() for a transaction whose pages_lock() has just returned CONFLICT. The
 * snapshot is from an instant during that call or later, so it usually needs no request. */
BASE_MUST int pages_begin_again(struct pages_connection *db, struct base_err *err);
/* Works like pages_begin(), but does not wait for replicas that are known to be down. */
BASE_MUST int pages_try_begin(struct pages_connection *db, struct base_err *err);
/* Takes the newest snapshot that the connection or the replicas in its data centre know. That is a
 * real commit, but it MAY BE STALE, so the caller must neither show its data nor lock it. Returns
 * NOTFOUND if those replicas do not respond, or if the database is in a single data centre. Other
 * errors, also of later reads, may mean only that these replicas have missed writes. Whatever the
 * result, call pages_end_local() before the next snapshot. */
BASE_MUST int pages_begin_local(struct pages_connection *db, struct base_err *err);
void pages_end_local(struct pages_connection *db);
/* Returns true if pages_begin() would send no request at this moment. */
bool pages_has_lease(struct pages_connection *db);
/* Returns true if the snapshot rests on a reply or a lease of the leader. The leader has then also
 * found the store's schema current. */
bool pages_is_vouched_for(const struct pages_connection *db);
/* Returns the number of commits in the snapshot. */
uint64_t pages_get_sequence(const struct pages_connection *db);

/* These see the snapshot and the transaction's own writes. Sizes and offsets are in bytes, and a
 * read must lie within the size. */
uint64_t pages_get_size(const struct pages_connection *db);
BASE_MUST int pages_read(struct pages_connection *db, uint64_t offset, void *out, size_t len,
                         struct base_err *err);
/* Announces up to PAGES_PREFETCH_MAX blocks that will probably be read next. If one of them has to
 * be fetched, those after it in the list are fetched with it. Numbers beyond the size are
 * ignored. */
void pages_announce_reads(struct pages_connection *db, const uint32_t *blocks, size_t count);

/* Writing. */

/* Waits for the turn, which is the database's write lock, in the order of arrival.
 *
 * `on_busy` is called when another writer is first found to be at work, and again for as long as a
 * long transaction has the turn or a long queue is moving. It should sleep, preferably in
 * pages_wait(). If it returns false or is NULL, the result is BUSY. An idle writer never causes
 * BUSY, and a dead one does so only for a second or two after its last renewal. With `on_busy`, the
 * connection keeps its place in the queue for 20 ms or more after BUSY.
 *
 * Returns CONFLICT if there has been a commit since the snapshot. With `on_busy`, the turn is then
 * reserved for 200 ms or more, for the caller to call pages_begin_again() and this function. */
BASE_MUST int pages_lock(struct pages_connection *db, bool (*on_busy)(void *ctx), void *ctx,
                         struct base_err *err);
/* Works like pages_begin(), but first waits for the turn and reserves it, so that a pages_lock()
 * that follows at once usually succeeds. Only a long transaction or a long queue causes calls of
 * `on_busy`, which must not be NULL. If that returns false, the snapshot is taken without the
 * turn. */
BASE_MUST int pages_begin_in_turn(struct pages_connection *db, bool (*on_busy)(void *ctx),
                                  void *ctx, struct base_err *err);
/* Returns true if the previous transaction has kept a place in the queue, or has written under a
 * leader. */
bool pages_expects_write(struct pages_connection *db);
/* Sleeps for `ns`, or until the turn has come. Only `on_busy` may call it. Time that the call has
 * spent waiting otherwise counts towards the sleep, so the sleeps add up to its duration. */
void pages_wait(struct pages_connection *db, uint64_t ns);
/* Returns true between a successful pages_lock() and pages_commit() or pages_unlock(). */
bool pages_is_locked(const struct pages_connection *db);

/* Reads the head, and returns CONFLICT if the writer has lost its turn. */
BASE_MUST int pages_confirm_turn(struct pages_connection *db, struct base_err *err);

/* These change the transaction's private copy of the file. A gap reads as zeros. They return LIMIT
 * beyond PAGES_SIZE_MAX, and INVALID unless the connection is locked. After any other error, the
 * bytes that were to change are undefined. */
BASE_MUST int pages_write(struct pages_connection *db, uint64_t offset, const void *data,
                          size_t len, struct base_err *err);
BASE_MUST int pages_truncate(struct pages_connection *db, uint64_t size, struct base_err *err);

/* Commits the writes atomically and durably, and moves the snapshot to that commit. Without writes
 * it adds no commit. It unlocks the connection in any case, and a failure leaves the old snapshot.
 *
 * Returns CONFLICT if the writer has lost its turn. Returns UNKNOWN if the commit may have taken
 * effect, or may do so until the next writer gets its turn. No other error commits anything. */
BASE_MUST int pages_commit(struct pages_connection *db, struct base_err *err);
/* Declares that the transaction frees space within the file. Like one that shrinks the file, it may
 * then commit when the cluster's disks are full. Others return NOSPACE. */
void pages_note_freed_space(struct pages_connection *db);
/* Makes a large pages_commit() report the offset that its upload has reached and the file's size,
 * which is not 0, on the calling thread. */
void pages_watch_uploads(struct pages_connection *db,
                         void (*on_upload)(uint64_t offset, uint64_t size));
/* Discards the writes and passes the turn on. Does nothing unless the connection is locked. */
void pages_unlock(struct pages_connection *db);

/* History. A snapshot stays readable for at least the retention time after the next commit. The
 * setting belongs to the database, takes effect at once, and is not part of a transaction. */
BASE_MUST int pages_get_retention(struct pages_connection *db, uint32_t *seconds,
                                  struct base_err *err);
BASE_MUST int pages_set_retention(struct pages_connection *db, uint32_t seconds,
                                  struct base_err *err);
/* Takes a snapshot, and estimates the bytes that the history occupies on one replica before
 * compression. It reads a few objects for each of up to 2,048 checkpoints. */
BASE_MUST int pages_measure_history(struct pages_connection *db, uint64_t *bytes,
                                    struct base_err *err);

/* The past. The connection must not be locked. Commits are numbered from 1, and their times are
 * microseconds since 1970 on the servers' clock. A client's name is untrusted: it may contain any
 * bytes, and may lack the NUL. */

/* What a commit records about its origin. This struct is part of the stored format. */
struct pages_stamp {
    uint64_t time_us;     /* when it was sent; after the parent's, unless the clock was set back */
    uint64_t written;     /* the bytes of the blocks that the transaction wrote */
    uint64_t restored_us; /* that of the store which received it */
    char client[MODEL_DB_NAME_SIZE];
};

struct pages_commit_info {
    uint64_t sequence, size;
    struct pages_stamp stamp;
};

/* Selects a commit by its number or, if that is 0, the one that was the latest at a time. */
struct pages_point {
    uint64_t sequence, time_us;
};

/* Takes a snapshot of a retained commit. Returns STALE if that has expired, was purged, or was lost
 * to the restore of a backup, and NOTFOUND if the point is before the first commit, in the
 * future, or a time that a wrong clock has made ambiguous. It costs one request if the point is
 * the number of the current snapshot. After a failure there is no snapshot. */
BASE_MUST int pages_begin_at(struct pages_connection *db, struct pages_point point,
                             struct base_err *err);
/* Describes a commit. It may call pages_begin_at() for it, but does so only once for each
 * checkpoint if the numbers descend, and never for the snapshot's own commit. */
BASE_MUST int pages_describe_commit(struct pages_connection *db, uint64_t sequence,
                                    struct pages_commit_info *out, struct base_err *err);
/* Returns the number of the oldest retained commit, as of the latest pages_begin_at() or
 * pages_get_retention(). It is 1 for a database without commits. */
uint64_t pages_get_oldest(const struct pages_connection *db);
/* Compares the checksums of a block in two snapshots of a database. Unless `db` is locked, it also
 * reads an equal block that may have been lost, and returns CORRUPT if it was. */
BASE_MUST int pages_compare_block(struct pages_connection *db, struct pages_connection *other,
                                  uint32_t block, bool *is_equal, struct base_err *err);

/* Administration. */

/* Works like pages_commit(), but always adds a commit, and then deletes all earlier ones. Their
 * snapshots become STALE. After an error the commit may exist, and any part of the history. */
BASE_MUST int pages_purge(struct pages_connection *db, struct base_err *err);

/* Appends the untrusted names of the writers, of MODEL_DB_NAME_SIZE bytes each, in their order. The
 * first holds the turn. `leader` receives the untrusted address of the leader, which is padded with
 * NULs, and empty if it is unknown. */
BASE_MUST int pages_list_writers(struct pages_connection *db, struct base_buf *names,
                                 char leader[MODEL_DB_NAME_SIZE], struct base_err *err);
/* Returns the name of the holder as of the latest read of the queue, or NULL. It is valid until the
 * next request. */
const char *pages_get_holder_name(const struct pages_connection *db);
/* Ends the turn of that holder, which must exist. Returns CONFLICT if the turn is over already.
 * After a success, its transaction has not committed and never will. */
BASE_MUST int pages_end_turn(struct pages_connection *db, struct base_err *err);

/* Salvage. The connection must not be locked. An outage causes UNAVAILABLE, and never CORRUPT. */

/* Takes a snapshot and reads all of it, and optionally the records and logs of the history. Returns
 * CORRUPT if any of that is lost. The cache can hide a loss, so the process should be new. */
BASE_MUST int pages_check(struct pages_connection *db, bool includes_history, struct base_err *err);

struct pages_loss {
    uint64_t latest; /* the latest commit of which the cluster has a trace */
    /* False if the cluster has no proof that the writer of the found commit finished it. */
    bool is_confirmed;
};
#define PAGES_NEWEST UINT64_MAX
/* Takes a snapshot of commit `sequence`, or for PAGES_NEWEST of the newest commit that the cluster
 * holds in full, even if that has expired. Returns CORRUPT if there is no such commit. It reads all
 * objects of all replicas, and writes nothing. The connection can then only read this snapshot. */
BASE_MUST int pages_find_complete(struct pages_connection *db, uint64_t sequence,
                                  struct pages_loss *out, struct base_err *err);
/* Makes the database unreadable, and locks the connection with an empty file. The caller copies the
 * snapshot of `found` to it and calls pages_purge(), after which all other connections are CLOSED.
 * Until that commit, pages_find_complete() can be repeated and finds the same commit.
 *
 * Returns CONFLICT if there has been a commit since pages_find_complete() returned `loss`. After
 * any failure, the connection can only be freed. */
BASE_MUST int pages_begin_salvage(struct pages_connection *db, const struct pages_connection *found,
                                  const struct pages_loss *loss, struct base_err *err);

#endif
