/* The owner's record of a session's transaction: its snapshot, and the validation of its reads
 * (conflict.h).
 *
 * The record may be missing although the session has read, after a change of owner or a fork. The
 * numbers of the last writes then decide alone whether its reads still hold. */
#include <unistd.h>

#include "base/assert_locked.h"
#include "lsm/read/snapshot.h"
#include "model/schema/schema.h"
#include "node/client.h"
#include "node/serial/conflict/conflict_private.h"

enum { DRAIN_POLL_US = 500, DRAIN_POLLS_MAX = 4000 };

/* Records. */

static struct nodei_store_txn *find_txn(const struct nodei_conflicts *conflicts, uint64_t id)
{
    return base_hash_get_item(base_hash_find(&conflicts->txns, id),
                              offsetof(struct nodei_store_txn, in_table));
}

int nodei_store_txn_attach(struct node_session *session, struct base_err *err)
{
    struct nodei_conflicts *conflicts = session->node->conflicts;
    if (BASE_LIKELY(session->store_txn != NULL))
        return BASE_OK;

    pthread_mutex_lock(&conflicts->mutex);
    struct nodei_store_txn *txn = find_txn(conflicts, session->serial.txn_state->id);
    if (!txn && (txn = calloc(1, sizeof *txn))) {
        pthread_mutex_init(&txn->mutex, NULL);
        txn->held.txn = txn;
        txn->held.is_granted = true;
        txn->client_id = session->serial.client_id;
        base_hash_insert(&conflicts->txns, &txn->in_table, session->serial.txn_state->id);
    }
    if (txn) {
        txn->refs++;
        txn->client_id = session->serial.client_id ? txn->client_id : 0;
    }
    pthread_mutex_unlock(&conflicts->mutex);

    session->store_txn = txn;
    return txn ? BASE_OK : base_err_no_memory(err, "transaction");
}

/* Makes `snapshot`, which may be empty, that of the transaction number `serial`. */
static inline void replace_snapshot(struct nodei_store_txn *txn, uint64_t serial,
                                    struct nodei_snapshot snapshot)
{
    pthread_mutex_lock(&txn->mutex);
    struct lsm_read_snapshot *old = txn->snapshot.rows;
    txn->serial = serial;
    txn->snapshot = snapshot;
    pthread_mutex_unlock(&txn->mutex);

    if (old)
        lsm_read_snapshot_release(old);
}

/* Returns a new reference to the snapshot of the transaction number `serial`, or an empty one. */
static struct nodei_snapshot get_snapshot(struct nodei_store_txn *txn, uint64_t serial)
{
    pthread_mutex_lock(&txn->mutex);
    const struct nodei_snapshot snapshot =
        txn->serial == serial ? txn->snapshot : (struct nodei_snapshot){0};
    (void)lsm_read_snapshot_acquire(snapshot.rows);
    pthread_mutex_unlock(&txn->mutex);
    return snapshot;
}

/* Ends a transaction, and frees its record unless a session uses it. */
static void discard_txn(struct nodei_conflicts *conflicts, struct nodei_store_txn *txn)
{
    BASE_ASSERT_LOCKED(&conflicts->mutex);

    nodei_release_held_locks(conflicts, txn);
    replace_snapshot(txn, 0, (struct nodei_snapshot){0});
    if (txn->refs)
        return;

    base_hash_remove(&conflicts->txns, &txn->in_table);
    pthread_mutex_destroy(&txn->mutex);
    free(txn);
}

/* Returns true if the record is still needed by its client. No request may be using it. */
static bool is_in_use(struct node *node, const struct nodei_store_txn *txn)
{
    uint64_t mark;
    if (!txn->snapshot.rows && !txn->held.ids.count)
        return false;
    return !atomic_load(&node->shared_state->has_floors) ||
           atomic_load(nodei_find_end_mark(node, txn->in_table.hash, txn->serial, &mark)) != mark;
}

void nodei_store_txn_detach(struct node_session *session)
{
    struct nodei_conflicts *conflicts = session->node->conflicts;
    struct nodei_store_txn *txn = session->store_txn;
    if (!txn)
        return;

    pthread_mutex_lock(&conflicts->mutex);
    if (--txn->refs == 0 && !(txn->client_id && is_in_use(session->node, txn)))
        discard_txn(conflicts, txn);
    pthread_mutex_unlock(&conflicts->mutex);
    session->store_txn = NULL;
}

bool nodei_store_txns_reap(struct node *node, uint64_t client_id, bool is_gone)
{
    struct nodei_conflicts *conflicts = node->conflicts;
    bool has_any = false;
    if (!conflicts || !client_id)
        return false;

    pthread_mutex_lock(&conflicts->mutex);
    BASE_HASH_FOREACH (struct nodei_store_txn, txn, &conflicts->txns, in_table) {
        if (txn->client_id != client_id || txn->refs)
            continue;
        if (is_gone || !is_in_use(node, txn))
            discard_txn(conflicts, txn);
        else
            has_any = true;
    }
    pthread_mutex_unlock(&conflicts->mutex);
    return has_any;
}

bool nodei_store_txn_has_snapshot(struct node *node, const struct nodei_txn_state *state)
{
    pthread_mutex_lock(&node->conflicts->mutex);
    struct nodei_store_txn *txn =
        find_txn(node->conflicts, state->source_id ? state->source_id : state->id);
    const struct nodei_snapshot snapshot =
        txn ? get_snapshot(txn, state->serial) : (struct nodei_snapshot){0};
    pthread_mutex_unlock(&node->conflicts->mutex);

    const bool has_snapshot = snapshot.rows && snapshot.commit_number == state->commit_number;
    lsm_read_snapshot_release(snapshot.rows);
    return has_snapshot;
}

bool nodei_store_txn_discard(struct node *node, uint64_t id)
{
    struct nodei_conflicts *conflicts = node->conflicts;
    if (!conflicts)
        return false;

    pthread_mutex_lock(&conflicts->mutex);
    struct nodei_store_txn *txn = id ? find_txn(conflicts, id) : NULL;
    if (txn)
        discard_txn(conflicts, txn);
    const bool has_any = conflicts->txns.count > 0;
    pthread_mutex_unlock(&conflicts->mutex);
    return has_any;
}

/* Validation. */

static int report_conflict(const char *cause, struct base_err *err)
{
    return base_err_set(err, BASE_E_CONFLICT,
                        "%s; nothing was written: finish the connection's open queries, and run "
                        "the transaction again",
                        cause);
}

int nodei_report_handover(struct base_err *err)
{
    return report_conflict("a node has taken over the store since this transaction began", err);
}

/* Sets *is_same to whether a read has the same result in both snapshots, the first of which may
 * have been lost. A table that was dropped cannot be compared either. */
static int compare_read(struct node_session *session, const struct nodei_read_entry *entry,
                        struct lsm_read_snapshot *const snapshots[2], bool *is_same,
                        struct base_err *err)
{
    const struct model_table named = {.id = entry->table_id};
    struct node_table_ref ref;
    *is_same = false;
    if (!snapshots[0])
        return BASE_OK;

    BASE_TRY(nodei_store_enter(session, err));
    int rc = BASE_OK;
    if (node_table_find(session, &named, &ref, NULL) == BASE_OK) {
        *is_same = lsm_read_snapshot_is_current(snapshots[0], ref.table);
        if (!*is_same && entry->pkey.len)
            rc = nodei_read_entry_compare(entry, ref.table, snapshots,
                                          session->serial.txn_state->now_s, is_same, err);
    }
    node_leave_store(session);
    return rc;
}

static bool has_schema_changed(const struct node_session *session)
{
    return session->store_txn->snapshot.schema_epoch != atomic_load(&session->node->schema_epoch);
}

/* Dropping or replacing a table is not a commit, so the numbers of the last writes ignore it. */
static bool was_dropped(const struct node_session *session, struct base_uuid table_id)
{
    if (BASE_LIKELY(!has_schema_changed(session)))
        return false;

    struct model_schema *schema = node_schema(session->node);
    const bool exists = model_schema_table_by_id(schema, table_id) != NULL;
    model_schema_release(schema);
    return !exists;
}

/* Returns CONFLICT unless `reads`, which were made in the first snapshot, hold in the second, or in
 * the present state if that is NULL. */
static int validate(struct node_session *session, struct base_slice reads,
                    struct lsm_read_snapshot *const snapshots[2], struct base_err *err)
{
    struct nodei_conflicts *conflicts = session->node->conflicts;
    const uint64_t number = session->serial.txn_state->commit_number;
    struct base_reader in = base_reader(reads);

    /* Unless locks have kept it out, any rival may have acted on the expiry. */
    const struct nodei_txn_state *state = session->serial.txn_state;
    if (state->expires_s && (state->scope == NODEI_LOCK_NOTHING || !snapshots[0]) &&
        state->expires_s <= node_now_s(session->node))
        return report_conflict("a row that this transaction has read has expired", err);

    for (struct nodei_read_entry entry; nodei_read_set_next(&in, &entry);) {
        if (was_dropped(session, entry.table_id))
            return report_conflict("a table that this transaction has read was dropped or replaced",
                                   err);

        pthread_mutex_lock(&conflicts->mutex);
        bool is_same =
            conflicts->last_writes && (!session->node->is_secondary || conflicts->is_copied) &&
            !nodei_may_have_changed(conflicts, nodei_identify(entry.table_id, entry.pkey), number);
        pthread_mutex_unlock(&conflicts->mutex);

        if (!is_same)
            BASE_TRY(compare_read(session, &entry, snapshots, &is_same, err));
        if (!is_same)
            return report_conflict(
                !snapshots[0]    ? "the store has changed owners, and a table that this "
                                   "transaction has read has changed too"
                : entry.pkey.len ? "another connection changed rows that this transaction has read"
                                 : "another connection changed a table that this transaction has "
                                   "scanned (BEGIN IMMEDIATE would have waited)",
                err);
    }
    return base_reader_left(&in) ? base_err_set(err, BASE_E_CORRUPT, "malformed read set")
                                 : BASE_OK;
}

/* Returns true if a commit or a schema change may have begun since the transaction's snapshot. A
 * secondary instance learns of commits only from the log. */
static bool has_rivals(const struct node_session *session)
{
    const struct node *node = session->node;
    return node->is_secondary || has_schema_changed(session) ||
           atomic_load(&node->conflicts->announced_number) !=
               session->serial.txn_state->commit_number;
}

int nodei_store_txn_validate(struct node_session *session, struct base_err *err)
{
    const struct nodei_txn_state *state = session->serial.txn_state;
    if (!has_rivals(session))
        return BASE_OK;

    struct lsm_read_snapshot *const snapshots[2] = {
        get_snapshot(session->store_txn, state->serial).rows, NULL};
    const int rc = validate(session, state->reads, snapshots, err);
    lsm_read_snapshot_release(snapshots[0]);
    return rc;
}

/* Snapshots. */

static inline int take_snapshot(struct node_session *session, struct nodei_snapshot *out,
                                struct base_err *err)
{
    struct node *node = session->node;
    *out = (struct nodei_snapshot){.commit_number = atomic_load(&node->conflicts->settled_number),
                                   .schema_epoch = atomic_load(&node->schema_epoch),
                                   .view_builds = atomic_load(&node->view_builds)};

    BASE_TRY(nodei_store_enter(session, err));
    const int rc = lsm_read_snapshot_take(node->store, &out->rows, err);
    node_leave_store(session);
    return rc;
}

static inline void install_snapshot(struct node_session *session, struct nodei_snapshot snapshot)
{
    session->serial.txn_state->commit_number = snapshot.commit_number;
    session->serial.txn_state->snapshot_number++;
    replace_snapshot(session->store_txn, session->serial.txn_state->serial, snapshot);
}

void nodei_store_txn_follow_commit(struct node_session *session)
{
    /* If this fails, the snapshot counts as lost, and has the number of the commit. */
    struct nodei_snapshot next = {0};
    if (!(session->serial.txn_state->flags & NODEI_TXN_ENDS))
        (void)!take_snapshot(session, &next, NULL);
    install_snapshot(session, next);
}

/* Gives the transaction the snapshot of the session state->source_id, if that still has it. */
static void copy_snapshot(struct node_session *session)
{
    struct nodei_conflicts *conflicts = session->node->conflicts;
    const struct nodei_txn_state *state = session->serial.txn_state;

    pthread_mutex_lock(&conflicts->mutex);
    struct nodei_store_txn *source = find_txn(conflicts, state->source_id);
    const struct nodei_snapshot snapshot =
        source ? get_snapshot(source, state->serial) : (struct nodei_snapshot){0};
    pthread_mutex_unlock(&conflicts->mutex);

    replace_snapshot(session->store_txn, state->serial, snapshot);
}

/* Locks the read set as the transaction's scope says, and replaces *snapshot by a new one in which
 * the first `validated_len` bytes of the read set still hold. */
__attribute__((always_inline)) static inline int advance(struct node_session *session,
                                                         size_t validated_len,
                                                         struct nodei_snapshot *snapshot,
                                                         struct base_err *err)
{
    const struct nodei_txn_state *state = session->serial.txn_state;
    if (state->scope != NODEI_LOCK_NOTHING && state->reads.len) {
        struct nodei_lock lock;
        nodei_lock_init(&lock, false);
        lock.txn = session->store_txn;
        nodei_lock_add_reads(&lock, state->reads, state->scope);
        BASE_TRY(nodei_lock_acquire(session->node, session, &lock, err));
    }

    struct nodei_snapshot next;
    BASE_TRY(take_snapshot(session, &next, err));
    struct lsm_read_snapshot *const snapshots[2] = {snapshot->rows, next.rows};
    const int rc =
        validated_len && has_rivals(session)
            ? validate(session, base_slice(state->reads.data, validated_len), snapshots, err)
            : BASE_OK;
    if (rc != BASE_OK) {
        lsm_read_snapshot_release(next.rows);
        return rc == BASE_E_CONFLICT && snapshot->rows && state->flags & NODEI_TXN_MAY_STAY
                   ? BASE_OK
                   : rc;
    }

    if (snapshot->rows)
        lsm_read_snapshot_release(snapshot->rows);
    *snapshot = next;
    (void)lsm_read_snapshot_acquire(next.rows);
    install_snapshot(session, next);
    return BASE_OK;
}

/* Returns CONFLICT if a materialized view may have been incomplete in the snapshot. */
static int check_view_complete(struct node_session *session, const struct model_table *view,
                               const struct nodei_snapshot *snapshot, struct base_err *err)
{
    struct node_table_ref ref;
    if (snapshot->view_builds % 2 == 0 &&
        snapshot->view_builds == atomic_load(&session->node->view_builds))
        return BASE_OK;

    BASE_TRY(nodei_store_enter(session, err));
    int rc = node_table_find(session, view, &ref, err);
    if (rc == BASE_OK && !lsm_read_snapshot_is_current(snapshot->rows, ref.table))
        rc = report_conflict("a materialized view was built during this transaction", err);
    node_leave_store(session);
    return rc;
}

static void end_txn(struct node_session *session)
{
    struct nodei_conflicts *conflicts = session->node->conflicts;
    struct nodei_store_txn *txn = session->store_txn;
    if (atomic_load_explicit(&txn->has_locks, memory_order_relaxed)) {
        pthread_mutex_lock(&conflicts->mutex);
        nodei_release_held_locks(conflicts, txn);
        pthread_mutex_unlock(&conflicts->mutex);
    }

    if (session->serial.txn_state->flags & NODEI_TXN_ENDS)
        install_snapshot(session, (struct nodei_snapshot){0});
}

int nodei_store_txn_update(struct node_session *session, const struct model_table *table,
                           struct lsm_read_snapshot **out, struct base_err *err)
{
    struct nodei_txn_state *state = session->serial.txn_state;
    if (BASE_UNLIKELY(!session->store_txn))
        BASE_TRY(nodei_store_txn_attach(session, err));
    if (state->flags & NODEI_TXN_UNLOCKS) {
        end_txn(session);
        return BASE_OK;
    }

    if (state->source_id)
        copy_snapshot(session);
    struct nodei_snapshot snapshot = state->commit_number
                                         ? get_snapshot(session->store_txn, state->serial)
                                         : (struct nodei_snapshot){0};

    int rc = BASE_OK;
    const bool advances = state->flags & NODEI_TXN_ADVANCES;
    if (!advances && !snapshot.rows && state->flags & NODEI_TXN_OMITS_READS)
        rc = report_conflict("the transaction's snapshot was lost", err);
    else if (advances || !snapshot.rows)
        rc = advance(session, advances ? state->validated_len : state->reads.len, &snapshot, err);
    if (rc == BASE_OK)
        state->flags &= ~(unsigned)NODEI_TXN_ADVANCES;

    if (rc == BASE_OK && table && table->view)
        rc = check_view_complete(session, table, &snapshot, err);
    if (rc == BASE_OK && out)
        *out = snapshot.rows;
    else
        lsm_read_snapshot_release(snapshot.rows);
    return rc;
}

/* The owner's life cycle. */

int nodei_conflicts_open(struct node *node, struct base_err *err)
{
    struct nodei_conflicts *conflicts = node->conflicts;
    if (!conflicts) {
        if (!(conflicts = calloc(1, sizeof *conflicts)))
            return base_err_no_memory(err, "open the store");
        pthread_mutex_init(&conflicts->mutex, NULL);
        TAILQ_INIT(&conflicts->queue);
        node->conflicts = conflicts;
    }

    pthread_mutex_lock(&conflicts->mutex);
    const bool is_open = nodei_last_writes_open(node, conflicts);
    pthread_mutex_unlock(&conflicts->mutex);
    return is_open ? BASE_OK : base_err_no_memory(err, "open the store");
}

static bool has_locking_txn(const struct nodei_conflicts *conflicts)
{
    const struct nodei_lock *lock = TAILQ_FIRST(&conflicts->queue);
    while (lock && lock->is_commit && !lock->is_prepared)
        lock = TAILQ_NEXT(lock, in_queue);
    return lock != NULL;
}

void nodei_conflicts_drain(struct node *node)
{
    struct nodei_conflicts *conflicts = node->conflicts;
    if (!conflicts)
        return;

    pthread_mutex_lock(&conflicts->mutex);
    conflicts->is_draining = true;
    for (unsigned polls = 0; has_locking_txn(conflicts) && polls < DRAIN_POLLS_MAX; polls++) {
        pthread_mutex_unlock(&conflicts->mutex);
        usleep(DRAIN_POLL_US);
        pthread_mutex_lock(&conflicts->mutex);
    }
    conflicts->is_drained = true;
    pthread_mutex_unlock(&conflicts->mutex);
}

void nodei_conflicts_close(struct node *node)
{
    struct nodei_conflicts *conflicts = node->conflicts;
    if (!conflicts)
        return;

    pthread_mutex_lock(&conflicts->mutex);
    BASE_HASH_FOREACH (struct nodei_store_txn, txn, &conflicts->txns, in_table)
        discard_txn(conflicts, txn);

    nodei_last_writes_close(node, conflicts);
    pthread_mutex_unlock(&conflicts->mutex);
}

void nodei_conflicts_free(struct node *node)
{
    struct nodei_conflicts *conflicts = node->conflicts;
    if (!conflicts)
        return;

    nodei_conflicts_close(node);
    base_hash_fini(&conflicts->txns);
    pthread_mutex_destroy(&conflicts->mutex);
    free(conflicts);
    node->conflicts = NULL;
}
