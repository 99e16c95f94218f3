/* The steps of a commit to a standalone store (conflict.h). A commit locks its reads as well as its
 * writes until it is visible, so the order in which commits become visible is a serial order. */
#include "base/assert_locked.h"
#include "model/row/mutation.h"
#include "model/schema/outbox.h"
#include "node/client.h"
#include "node/serial/conflict/conflict_private.h"

bool nodei_commit_init(struct nodei_commit *commit, struct base_slice mutations)
{
    struct base_reader in = base_reader(mutations);
    nodei_id_set_clear(&commit->writes);
    nodei_lock_init(&commit->lock, true);
    commit->lock.mutations = mutations;

    for (struct model_mutation m; base_reader_left(&in);) {
        if (!model_mutation_decode(&in, &m))
            return false;
        nodei_id_set_add(&commit->writes, nodei_identify(m.table_id, m.pkey));
    }
    return true;
}

void nodei_commit_init_table(struct nodei_commit *commit, struct base_uuid table_id)
{
    (void)nodei_commit_init(commit, (struct base_slice){0});
    nodei_id_set_add(&commit->writes, nodei_identify(table_id, (struct base_slice){0}));
}

/* Makes the commit write the outbox of each table that it writes. Returns true if that is new. */
static bool add_outboxes(struct node *node, struct nodei_commit *commit)
{
    if (BASE_LIKELY(!atomic_load(&node->has_outboxes)))
        return false;

    const struct base_slice whole = {0};
    struct model_schema *schema = node_schema(node);
    bool has_added = false;
    for (size_t i = 0; i < schema->table_count; i++) {
        const struct model_table *table = schema->tables_by_id[i];
        const struct model_table *outbox =
            nodei_id_set_overlaps(&commit->writes, nodei_identify(table->id, whole))
                ? model_table_get_outbox(schema, table)
                : NULL;
        if (!outbox)
            continue;

        has_added |= !nodei_id_set_covers(&commit->writes, nodei_identify(outbox->id, whole));
        nodei_id_set_add(&commit->writes, nodei_identify(outbox->id, whole));
        commit->lock.mutations = whole; /* they no longer say all that the commit needs */
    }

    model_schema_release(schema);
    return has_added;
}

static int acquire_locks(struct node *node, struct node_session *session,
                         struct nodei_commit *commit, struct base_err *err)
{
    struct nodei_lock *lock = &commit->lock;
    lock->ids.count = commit->writes.count;
    lock->ids.is_coarse = commit->writes.is_coarse;
    memcpy(lock->ids.ids, commit->writes.ids, lock->ids.count * sizeof *lock->ids.ids);
    if (session && session->serial.txn_state) {
        BASE_TRY(nodei_store_txn_attach(session, err));
        lock->txn = session->store_txn;
        lock->reads = session->serial.txn_state->reads;
        nodei_lock_add_reads(lock, lock->reads, NODEI_LOCK_PARTITIONS);
    }

    return nodei_lock_acquire(node, session, lock, err);
}

int nodei_commit_lock(struct node *node, struct node_session *session, struct nodei_commit *commit,
                      struct base_err *err)
{
    const uint64_t epoch = atomic_load(&node->schema_epoch);
    (void)add_outboxes(node, commit);
    BASE_TRY(acquire_locks(node, session, commit, err));

    /* A table gets an outbox only under its lock, for which this commit may have waited. */
    while (atomic_load(&node->schema_epoch) != epoch && add_outboxes(node, commit)) {
        (void)nodei_commit_end(node, session, commit, BASE_E_STALE);
        nodei_lock_init(&commit->lock, true);
        BASE_TRY(acquire_locks(node, session, commit, err));
    }

    if (session)
        session->commit = commit;
    return BASE_OK;
}

int nodei_commit_announce(struct node *node, struct node_session *session,
                          struct nodei_commit *commit, struct base_err *err)
{
    struct nodei_conflicts *conflicts = node->conflicts;
    if (commit->lock.number)
        return BASE_OK;

    BASE_TRY(nodei_begin_generation(node, err));
    if (commit->lock.txn)
        BASE_TRY(nodei_store_txn_validate(session, err));

    pthread_mutex_lock(&conflicts->mutex);
    const bool is_owner = conflicts->last_writes != NULL;
    if (is_owner)
        commit->lock.number = nodei_last_writes_add(conflicts, &commit->writes);
    pthread_mutex_unlock(&conflicts->mutex);
    return is_owner ? BASE_OK
                    : base_err_set(err, BASE_E_CLOSED, "ownership of the store has changed");
}

void nodei_commit_hand_over(struct node *node, struct nodei_commit *from, struct nodei_commit *to)
{
    pthread_mutex_lock(&node->conflicts->mutex);
    *to = *from;
    to->lock.txn = NULL;
    to->lock.mutations = to->lock.reads = (struct base_slice){0};
    to->lock.is_prepared = true;
    from->lock.number = 0;
    TAILQ_INSERT_BEFORE(&from->lock, &to->lock, in_queue);
    pthread_mutex_unlock(&node->conflicts->mutex);
}

/* Records that an announced commit is visible or has failed. */
static void settle(struct nodei_conflicts *conflicts, struct nodei_lock *lock)
{
    BASE_ASSERT_LOCKED(&conflicts->mutex);

    uint64_t number = atomic_load_explicit(&conflicts->announced_number, memory_order_relaxed);
    lock->number = 0;

    const struct nodei_lock *other;
    TAILQ_FOREACH (other, &conflicts->queue, in_queue)
        if (other->number && other->number <= number)
            number = other->number - 1;
    nodei_last_writes_settle(conflicts, number);
}

int nodei_commit_end(struct node *node, struct node_session *session, struct nodei_commit *commit,
                     int rc)
{
    struct nodei_conflicts *conflicts = node->conflicts;
    struct nodei_lock *lock = &commit->lock;
    const bool moves_txn = lock->txn && lock->number && rc == BASE_OK;
    if (session)
        session->commit = NULL;

    pthread_mutex_lock(&conflicts->mutex);
    if (lock->number)
        settle(conflicts, lock);
    if (moves_txn && session->serial.txn_state->flags & NODEI_TXN_UNLOCKS) {
        nodei_release_held_locks(conflicts, lock->txn);
        session->serial.txn_state->scope =
            NODEI_LOCK_NOTHING; /* this spares the session a request */
    }

    /* The next snapshot is taken under the locks, so that it differs from the last one only by this
     * commit, as far as the transaction has read. */
    const bool continues = moves_txn && !(session->serial.txn_state->flags & NODEI_TXN_ENDS);
    if (continues) {
        pthread_mutex_unlock(&conflicts->mutex);
        nodei_store_txn_follow_commit(session);
        pthread_mutex_lock(&conflicts->mutex);
    }
    nodei_lock_remove(conflicts, lock);
    pthread_mutex_unlock(&conflicts->mutex);

    if (moves_txn && !continues)
        nodei_store_txn_follow_commit(session);
    return rc;
}

int node_change_table(struct node *node, struct base_uuid table_id,
                      int (*change)(void *ctx, struct base_uuid table_id), void *ctx,
                      struct base_err *err)
{
    if (!node->conflicts || node->is_secondary)
        return change(ctx, table_id);

    struct nodei_commit commit;
    nodei_commit_init_table(&commit, table_id);
    BASE_TRY(nodei_commit_lock(node, NULL, &commit, err));

    const int rc = nodei_commit_announce(node, NULL, &commit, err);
    return nodei_commit_end(node, NULL, &commit, rc == BASE_OK ? change(ctx, table_id) : rc);
}
