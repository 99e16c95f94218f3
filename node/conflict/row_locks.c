/* Row locks (conflict.h) are open file description locks on the bytes of one file. They
 * therefore end with their process, need no request to the owner, and outlast a change of owner. A
 * row is one byte. Its offset consists of bits of the three hashes of its ID, so that a partition
 * and a table are ranges.
 *
 * The owner's only session saves two system calls for each statement with a lease, which is a lock
 * on the whole file that it keeps between statements. Any thread can end the lease, by unlocking
 * all but the range that the running statement needs.
 *
 * Invariants:
 *  1. Each session has its own description of the file, which a forked child closes.
 *  2. Of the sessions that wait while they hold locks, only the holder of the gate byte does so for
 *     long. The others release their locks, so every deadlock ends.
 *  3. A session that cannot lock the file, as on a full disk, continues without locks.
 *  4. Even the owner's only session locks. A client of the previous owner may hold locks without
 *     having a session here.
 *  5. Nobody waits for a lease. A session that meets one ends it, or makes the owner do so. */
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <unistd.h>

#include "net/fork.h"
#include "node/conflict/conflict.h"
#include "node/os/os.h"

enum { TABLE_BITS = 16, PARTITION_BITS = 25, ROW_BITS = 20 };
#define GATE_OFFSET ((off_t)1 << (TABLE_BITS + PARTITION_BITS + ROW_BITS))
#define LEASE_OFFSET (GATE_OFFSET + 1) /* only a lease covers this byte */
/* The kernel searches a list of all locks, so a session that has this many locks whole tables. */
#define LOCKS_MAX 256
#define POLL_MIN_US 20
#define POLL_MAX_US 1000
#define DEADLOCK_NS UINT64_C(20000000) /* a longer wait may be a deadlock */

/* The caller holds sessions_mutex. The owner also has sessions for other processes. */
static bool is_alone(const struct node_session *session)
{
    return !atomic_load(&session->node->remote_owner) &&
           LIST_FIRST(&session->node->sessions) == session && !LIST_NEXT(session, in_node);
}

bool nodei_is_only_session(const struct node_session *session)
{
    pthread_mutex_lock(&session->node->sessions_mutex);
    const bool is_only = is_alone(session);
    pthread_mutex_unlock(&session->node->sessions_mutex);
    return is_only;
}

static bool open_file(struct node_session *session)
{
    char path[NODEI_PATH_LEN_MAX];
    struct nodei_row_locks *locks = &session->row_locks;
    if (locks->is_open)
        return true;
    struct base_err unused = {0};
    snprintf(path, sizeof path, "%s/" NODEI_ROW_LOCKS_FILE, session->node->dir);
    net_block_forks();
    locks->is_open = nodei_open_file(path, O_RDWR | O_CREAT, &locks->fd, &unused) == BASE_OK;
    net_close_on_fork(locks->fd);
    net_unblock_forks();
    return locks->is_open;
}

static struct flock get_range(struct nodei_row_id id)
{
    const uint64_t start = id.table >> (64 - TABLE_BITS) << (PARTITION_BITS + ROW_BITS) |
                           id.partition >> (64 - PARTITION_BITS) << ROW_BITS |
                           id.row >> (64 - ROW_BITS);
    const int width = !id.partition ? PARTITION_BITS + ROW_BITS : !id.row ? ROW_BITS : 0;
    return (struct flock){.l_start = (off_t)start, .l_len = (off_t)1 << width};
}

bool nodei_may_be_locked(struct node_session *session, const struct nodei_row_id *id)
{
    struct flock lock = id ? get_range(*id) : (struct flock){0};
    lock.l_type = F_WRLCK;
    lock.l_whence = SEEK_SET;
    return session->node->temporary || !open_file(session) ||
           fcntl(session->row_locks.fd, F_OFD_GETLK, &lock) != 0 || lock.l_type != F_UNLCK;
}

/* Locks or unlocks `len` bytes, or all if that is 0. Returns false if another session has one. */
static bool set_lock(const struct nodei_row_locks *locks, short type, off_t start, off_t len)
{
    struct flock lock = {.l_type = type, .l_whence = SEEK_SET, .l_start = start, .l_len = len};
    return fcntl(locks->fd, F_OFD_SETLK, &lock) == 0 || (errno != EAGAIN && errno != EACCES);
}

/* The caller holds sessions_mutex. */
static void end_lease(struct node_session *session)
{
    struct nodei_row_lease *lease = &session->row_lease;
    if (!lease->is_held)
        return;
    if (lease->start)
        (void)set_lock(&session->row_locks, F_UNLCK, 0, lease->start);
    (void)set_lock(&session->row_locks, F_UNLCK, lease->start + lease->len, 0);
    lease->is_held = false;
}

void nodei_end_row_leases(struct node *node)
{
    pthread_mutex_lock(&node->sessions_mutex);
    for (struct node_session *s = LIST_FIRST(&node->sessions); s; s = LIST_NEXT(s, in_node))
        end_lease(s);
    pthread_mutex_unlock(&node->sessions_mutex);
}

/* Returns true if a lease covers the range. It does so only for a statement's first lock. */
static bool lock_by_lease(struct node_session *session, off_t start, off_t len)
{
    struct nodei_row_lease *lease = &session->row_lease;
    pthread_mutex_lock(&session->node->sessions_mutex);
    if (session->row_locks.count)
        end_lease(session);
    else if (!lease->is_held && lease->is_wanted && is_alone(session))
        lease->is_held = set_lock(&session->row_locks, F_WRLCK, 0, 0);
    lease->start = start;
    lease->len = len;
    const bool is_held = lease->is_held;
    pthread_mutex_unlock(&session->node->sessions_mutex);
    return is_held;
}

/* Ends the lease of another session, if there is one (invariant 5). */
static void break_lease(struct node_session *session)
{
    const struct nodei_remote_owner_ops *owner = atomic_load(&session->node->remote_owner);
    struct flock lock = {
        .l_type = F_WRLCK, .l_whence = SEEK_SET, .l_start = LEASE_OFFSET, .l_len = 1};
    nodei_end_row_leases(session->node);
    if (owner && fcntl(session->row_locks.fd, F_OFD_GETLK, &lock) == 0 && lock.l_type != F_UNLCK)
        owner->renew_timestamps(session->node); /* any request gives this process a session there */
}

static bool try_lock(struct node_session *session, struct nodei_row_id id)
{
    struct nodei_row_locks *locks = &session->row_locks;
    const struct flock range = get_range(id);
    if (!lock_by_lease(session, range.l_start, range.l_len) &&
        !set_lock(locks, F_WRLCK, range.l_start, range.l_len))
        return false;
    locks->count++;
    locks->has_table = !id.partition;
    locks->table = id.table;
    return true;
}

static int wait_for_lock(struct node_session *session, struct nodei_row_id id, bool *has_released,
                         struct base_err *err)
{
    struct nodei_row_locks *locks = &session->row_locks;
    const uint64_t timeout_ns = session->tracker->get_busy_timeout_ns(session->tracker_ctx);
    const uint64_t start_ns = base_clock_mono(session->node->clock).ns;
    int rc = BASE_OK;
    for (unsigned poll_us = POLL_MIN_US; rc == BASE_OK;) {
        break_lease(session);
        if (try_lock(session, id))
            break;
        const uint64_t waited_ns = base_clock_mono(session->node->clock).ns - start_ns;
        if (waited_ns >= DEADLOCK_NS && locks->count && !set_lock(locks, F_WRLCK, GATE_OFFSET, 1)) {
            nodei_unlock_rows(session);
            *has_released = true;
        }
        if (waited_ns >= timeout_ns)
            rc = base_err_set(err, BASE_E_BUSY,
                              "database is locked: another connection is changing these rows; "
                              "run the statement again, or raise PRAGMA busy_timeout");
        else if (nodei_interrupted(session))
            rc = base_err_set(err, BASE_E_INTERRUPTED, "interrupted");
        else
            usleep(poll_us);
        poll_us += poll_us < POLL_MAX_US ? poll_us / 2 : 0;
    }
    (void)set_lock(locks, F_UNLCK, GATE_OFFSET, 1);
    return rc;
}

int nodei_lock_rows(struct node_session *session, struct nodei_row_id id, bool *has_released,
                    struct base_err *err)
{
    struct nodei_row_locks *locks = &session->row_locks;
    if (session->node->temporary || (locks->has_table && locks->table == id.table) ||
        !open_file(session))
        return BASE_OK;
    if (locks->count >= LOCKS_MAX)
        id = (struct nodei_row_id){.table = id.table};
    return try_lock(session, id) ? BASE_OK : wait_for_lock(session, id, has_released, err);
}

void nodei_unlock_rows(struct node_session *session)
{
    struct nodei_row_locks *locks = &session->row_locks;
    if (!locks->count)
        return;
    pthread_mutex_lock(&session->node->sessions_mutex);
    const bool is_leased = session->row_lease.is_held;
    session->row_lease =
        (struct nodei_row_lease){.is_held = is_leased, .is_wanted = locks->count == 1};
    pthread_mutex_unlock(&session->node->sessions_mutex);
    if (!is_leased)
        (void)set_lock(locks, F_UNLCK, 0, 0);
    locks->count = 0;
    locks->has_table = false;
}

void nodei_row_locks_close(struct node_session *session)
{
    nodei_unlock_rows(session);
    if (!session->row_locks.is_open)
        return;
    nodei_end_row_leases(session->node);
    close(session->row_locks.fd);
    session->row_locks.is_open = false;
}
