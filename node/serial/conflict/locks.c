/* The lock queue (conflict_private.h). A request names all that it needs, and is granted when
 * nothing before it in the queue, and nothing that is granted, overlaps it.
 *
 * A commit holds its locks only while it runs, so waiting for one has no timeout. A transaction
 * that locks before it reads holds them until its client ends it, and others wait for it under
 * their busy timeout. They wait a few seconds longer while a commit is prepared.
 *
 * Invariants:
 *  1. A transaction that holds locks overtakes waiting requests, which may be waiting for it.
 *  2. A transaction that locks tables also locks the gate, so there is at most one.
 *  3. A transaction without the gate releases its locks rather than wait for one that is waiting
 *     itself. Every cycle has such a transaction, so there is no deadlock. It then relies on
 *     validation alone. */
#include "base/assert_locked.h"
#include "model/row/mutation.h"
#include "node/serial/conflict/conflict_private.h"

#define GATE ((struct nodei_lock_id){.table = 2})
#define POLL_NS 20000000 /* the interval between checks for an interrupt and for the timeout */

void nodei_lock_init(struct nodei_lock *lock, bool is_commit)
{
    memset(lock, 0, offsetof(struct nodei_lock, ids.ids));
    lock->is_commit = is_commit;
}

void nodei_lock_add_reads(struct nodei_lock *lock, struct base_slice reads,
                          enum nodei_lock_scope scope)
{
    struct base_reader in = base_reader(reads);
    if (scope == NODEI_LOCK_TABLES)
        nodei_id_set_add(&lock->ids, GATE);

    for (struct nodei_read_entry entry; nodei_read_set_next(&in, &entry);) {
        if (scope == NODEI_LOCK_TABLES)
            entry.pkey.len = 0;
        nodei_id_set_add(&lock->ids, nodei_identify(entry.table_id, entry.pkey));
    }
}

/* Conflicts. */

/* Returns false if `commit` overlaps `held` only because its IDs are coarse. */
static bool may_need(const struct nodei_lock *commit, const struct nodei_lock *held)
{
    struct base_reader in = base_reader(commit->mutations);
    if (!commit->ids.is_coarse || !commit->mutations.len || held->is_commit)
        return true;

    for (struct model_mutation m; base_reader_left(&in) && model_mutation_decode(&in, &m);)
        if (nodei_id_set_overlaps(&held->ids, nodei_identify(m.table_id, m.pkey)))
            return true;

    in = base_reader(commit->reads);
    for (struct nodei_read_entry entry; nodei_read_set_next(&in, &entry);)
        if (nodei_id_set_overlaps(&held->ids, nodei_identify(entry.table_id, entry.pkey)))
            return true;
    return false;
}

static bool is_conflicting(const struct nodei_lock *a, const struct nodei_lock *b)
{
    if (a->txn && a->txn == b->txn)
        return false;

    for (size_t i = 0; i < a->ids.count; i++)
        if (nodei_id_set_overlaps(&b->ids, a->ids.ids[i]))
            return may_need(a, b) && may_need(b, a);
    return false;
}

/* Grants a waiting request if possible, and otherwise records what it waits for. */
static void try_grant(const struct nodei_conflicts *conflicts, struct nodei_lock *lock)
{
    bool yields = !(lock->txn && lock->txn->held.ids.count), is_blocked = false;
    lock->is_stalled = lock->may_deadlock = false;

    const struct nodei_lock *other;
    TAILQ_FOREACH (other, &conflicts->queue, in_queue) {
        yields &= other != lock;
        if (other == lock || !(other->is_granted || yields) || !is_conflicting(other, lock))
            continue;
        const bool is_held = other->is_granted && !other->is_commit;
        is_blocked = true;
        lock->is_stalled |= is_held || other->is_prepared || other->is_stalled;
        lock->may_deadlock |= is_held && other->txn->is_waiting;
    }

    lock->is_granted = !is_blocked;
    if (lock->txn)
        lock->txn->is_waiting = is_blocked;
}

void nodei_lock_remove(struct nodei_conflicts *conflicts, struct nodei_lock *lock)
{
    BASE_ASSERT_LOCKED(&conflicts->mutex);

    TAILQ_REMOVE(&conflicts->queue, lock, in_queue);

    struct nodei_lock *waiter;
    TAILQ_FOREACH (waiter, &conflicts->queue, in_queue) {
        if (waiter->is_granted)
            continue;
        try_grant(conflicts, waiter);
        if (waiter->is_granted)
            pthread_cond_signal(waiter->on_grant);
    }
}

void nodei_release_held_locks(struct nodei_conflicts *conflicts, struct nodei_store_txn *txn)
{
    BASE_ASSERT_LOCKED(&conflicts->mutex);

    if (!txn->held.ids.count)
        return;

    nodei_id_set_clear(&txn->held.ids);
    atomic_store_explicit(&txn->has_locks, false, memory_order_relaxed);
    nodei_lock_remove(conflicts, &txn->held);
}

/* Waiting. */

static int report_leaving(struct base_err *err)
{
    return base_err_set(err, BASE_E_CLOSED, "the owner of the data directory is leaving");
}

/* Returns the error that ends the wait of a request, or OK. *deadline_ns is 0 until the request is
 * first stalled. The mutex is not held, because this calls the application. */
static int check_wait(struct node *node, struct node_session *session, bool is_stalled,
                      uint64_t *deadline_ns, struct base_err *err)
{
    if (session && nodei_interrupted(session))
        return base_err_set(err, BASE_E_INTERRUPTED, "interrupted; nothing was written");
    if (!is_stalled)
        return BASE_OK;

    const bool has_prepared = atomic_load(&node->shared_state->prepared_id) != 0;
    if (has_prepared && node->poll_prepared)
        node->poll_prepared(node);

    const uint64_t now_ns = base_clock_mono(node->clock).ns;
    if (!*deadline_ns)
        *deadline_ns =
            now_ns + (session ? nodei_get_busy_timeout_ns(session) : NODEI_BUSY_TIMEOUT_DEFAULT_NS);
    if (now_ns < *deadline_ns + (has_prepared ? NODEI_BUSY_TIMEOUT_DEFAULT_NS : 0))
        return BASE_OK;
    return base_err_set(err, BASE_E_BUSY,
                        "database is locked by a statement or a BEGIN IMMEDIATE transaction of "
                        "another connection; try again%s",
                        session ? ", or in SQL raise PRAGMA busy_timeout" : "");
}

/* Waits until a queued request is granted. */
static int wait_for_grant(struct node *node, struct node_session *session, struct nodei_lock *lock,
                          struct base_err *err)
{
    BASE_ASSERT_LOCKED(&node->conflicts->mutex);

    struct nodei_conflicts *conflicts = node->conflicts;
    pthread_cond_t on_grant = PTHREAD_COND_INITIALIZER;
    uint64_t deadline_ns = 0;
    int rc = BASE_OK;
    lock->on_grant = &on_grant;

    for (bool has_slept = false; rc == BASE_OK && (has_slept || !lock->is_granted);) {
        if (lock->may_deadlock && lock->txn && !nodei_id_set_covers(&lock->txn->held.ids, GATE))
            nodei_release_held_locks(conflicts, lock->txn); /* invariant 3 */

        /* A request is checked after its grant too, because its client may have left. */
        const bool is_stalled = lock->is_stalled;
        pthread_mutex_unlock(&conflicts->mutex);
        rc = check_wait(node, session, is_stalled, &deadline_ns, err);
        pthread_mutex_lock(&conflicts->mutex);

        if (rc == BASE_E_BUSY && lock->is_granted) /* a prepared commit has just ended */
            rc = BASE_OK;
        if (rc == BASE_OK && is_stalled && conflicts->is_drained)
            rc = report_leaving(err);
        has_slept = rc == BASE_OK && !lock->is_granted;
        if (has_slept)
            nodei_cond_wait_for(&on_grant, &conflicts->mutex, POLL_NS);
        if (!lock->is_granted)
            try_grant(conflicts, lock);
    }

    if (lock->txn)
        lock->txn->is_waiting = false;
    pthread_cond_destroy(&on_grant);
    return rc;
}

/* Moves a granted request, which includes all that its transaction holds, to txn->held. */
static void retain(struct nodei_conflicts *conflicts, struct nodei_lock *lock)
{
    struct nodei_store_txn *txn = lock->txn;
    if (!txn->held.ids.count)
        TAILQ_INSERT_BEFORE(lock, &txn->held, in_queue);
    TAILQ_REMOVE(&conflicts->queue, lock, in_queue);

    txn->held.ids.count = lock->ids.count;
    memcpy(txn->held.ids.ids, lock->ids.ids, lock->ids.count * sizeof *lock->ids.ids);
    atomic_store_explicit(&txn->has_locks, true, memory_order_relaxed);
}

int nodei_lock_acquire(struct node *node, struct node_session *session, struct nodei_lock *lock,
                       struct base_err *err)
{
    struct nodei_conflicts *conflicts = node->conflicts;
    pthread_mutex_lock(&conflicts->mutex);
    if (conflicts->is_draining && !lock->is_commit && !lock->txn->held.ids.count) {
        pthread_mutex_unlock(&conflicts->mutex);
        return report_leaving(err);
    }

    TAILQ_INSERT_TAIL(&conflicts->queue, lock, in_queue);
    try_grant(conflicts, lock);
    const int rc = lock->is_granted ? BASE_OK : wait_for_grant(node, session, lock, err);

    if (rc != BASE_OK)
        nodei_lock_remove(conflicts, lock);
    else if (!lock->is_commit)
        retain(conflicts, lock);
    pthread_mutex_unlock(&conflicts->mutex);
    return rc;
}
