/* The owner's side of a prepared transaction (owner.h).
 *
 * Invariants:
 *  1. The slot has the final form of the writes, so applying them again changes nothing.
 *  2. The transaction's locks are held from its validation until the slot is durably free.
 *  3. nodei_shared_state.prepared_id is set before the slot is prepared, and cleared after it. */
#include "node/prepared/owner.h"

#include <unistd.h>

#include "base/assert_locked.h"
#include "base/scoped.h"
#include "base/timestamp/timestamp.h"
#include "lsm/cdc/changes.h"
#include "lsm/lsm.h"
#include "lsm/prepared.h"
#include "lsm/spill/spill.h"
#include "model/row/mutation.h"
#include "model/schema/change.h"
#include "node/backend/backends.h"
#include "node/buffer/spill.h"
#include "node/client.h"
#include "node/prepared/slot.h"
#include "node/serial/conflict/conflict.h"

struct nodei_prepared {
    pthread_mutex_t mutex; /* held while the transaction is saved or settled */
    _Atomic uint64_t id;   /* of the transaction, or 0 */
    bool is_adopted;       /* an earlier owner has prepared it */
    bool is_committed;
    atomic_bool is_visible;  /* it has been applied, but perhaps not durably */
    atomic_bool pins_schema; /* set under ddl_mutex */
    bool has_locks, is_slot_durable;
    struct nodei_commit commit;
    struct lsm_load *load; /* spares writing the SSTables again, or is NULL */
};

/* The contents of the slot. */
struct contents {
    struct base_file *slot;
    struct nodei_intent intent;
    struct base_buf bytes; /* empty unless the writes are complete */
    struct nodei_id_set locked;
    uint64_t file_count;
    struct base_slice mutations;
};

static void close_contents(struct contents *c)
{
    base_buf_fini(&c->bytes);
    base_buf_fini(&c->intent.bytes);
    base_file_close(c->slot);
}

static int open_contents(struct node *node, struct contents *c, struct base_err *err)
{
    const int flags = BASE_OPEN_READ | (node->is_secondary ? 0 : BASE_OPEN_WRITE);
    *c = (struct contents){.bytes.len_max = SIZE_MAX / 2};
    BASE_TRY(nodei_slot_open(node, flags, &c->slot, err));
    return nodei_slot_read_intent(c->slot, &c->intent, err);
}

static int read_writes(struct contents *c, struct base_err *err)
{
    BASE_TRY(nodei_slot_read_writes(c->slot, &c->intent, &c->bytes, err));

    struct base_reader in = base_reader(base_buf_view(&c->bytes));
    uint64_t count = 0;
    bool is_valid = base_get_varint(&in, &c->file_count) && base_get_varint(&in, &count);
    for (struct nodei_lock_id id; is_valid && count--;)
        if ((is_valid = base_get_u64le(&in, &id.table) && base_get_u64le(&in, &id.partition)))
            nodei_id_set_add(&c->locked, id);

    c->mutations = base_slice(in.next, base_reader_left(&in));
    if (!is_valid)
        c->bytes.len = 0;
    return BASE_OK;
}

/* Sets `path` to the prefix of the links to a load's SSTables, followed by `number` unless that is
 * negative. */
static void name_link(const struct node *node, int64_t number, char *path)
{
    const int len = snprintf(path, NODE_PATH_LEN_MAX, "%s/" NODEI_SLOT_NAME "-", node->dir);
    if (number >= 0 && len < NODE_PATH_LEN_MAX)
        snprintf(path + len, NODE_PATH_LEN_MAX - (size_t)len, "%lld", (long long)number);
}

static int remove_links(struct node *node, struct base_err *err)
{
    BASE_SCOPED(char, path, NODE_PATH_LEN_MAX, err);
    int64_t number = 0;
    do
        name_link(node, number++, path);
    while (base_fs_remove(node->fs, path, NULL) == BASE_OK);
    return BASE_OK;
}

/* Preparing. */

bool nodei_is_already_prepared(const struct node_session *session)
{
    return session->serial.prepared_id && session->node->prepared &&
           session->serial.prepared_id == session->node->prepared->id;
}

static int report_busy(struct base_err *err)
{
    return base_err_set(err, BASE_E_BUSY,
                        "database is locked by the COMMIT of another connection; try again");
}

static int announce(struct node *node, uint64_t id, struct base_err *err)
{
    uint64_t old = 0;
    return atomic_compare_exchange_strong(&node->shared_state->prepared_id, &old, id) || old == id
               ? BASE_OK
               : report_busy(err);
}

int nodei_prepared_announce(struct node_session *session, struct base_err *err)
{
    return announce(session->node, session->serial.prepared_id, err);
}

/* Makes all that the transaction depends on durable, and then its writes. */
static int write_slot(struct node_session *session, const struct contents *c,
                      struct base_slice mutations, struct lsm_load *load, struct base_err *err)
{
    struct node *node = session->node;
    BASE_SCOPED(char, path, NODE_PATH_LEN_MAX, err);
    BASE_TRY(nodei_store_enter(session, err));
    const int rc = lsm_sync(node->store, err);
    node_leave_store(session);
    BASE_TRY(rc);

    uint64_t file_count = 0;
    name_link(node, -1, path);
    BASE_TRY(remove_links(node, err));
    if (load)
        BASE_TRY(lsm_load_link(load, path, &file_count, err));

    *strrchr(path, '/') = 0;
    if (load || !node->prepared->is_slot_durable)
        BASE_TRY(base_fs_sync_dir(node->fs, path, err));
    node->prepared->is_slot_durable = true;

    BASE_AUTO_BUF(head, SIZE_MAX / 2);
    const size_t count = session->commit ? session->commit->lock.ids.count : 0;
    base_buf_add_varint(&head, file_count);
    base_buf_add_varint(&head, count);
    for (size_t i = 0; i < count; i++) {
        base_buf_add_le64(&head, session->commit->lock.ids.ids[i].table);
        base_buf_add_le64(&head, session->commit->lock.ids.ids[i].partition);
    }
    BASE_TRY(base_err_explain(err, base_buf_end(&head), "prepare the transaction"));
    return nodei_slot_prepare(c->slot, &c->intent, base_buf_view(&head), mutations, err);
}

/* Saves the announced transaction `id`, or withdraws the announcement. */
static int save(struct node_session *session, uint64_t id, struct base_slice mutations,
                struct lsm_load *load, struct base_err *err)
{
    struct node *node = session->node;
    struct nodei_prepared *p = node->prepared;
    struct contents c;
    BASE_ASSERT_LOCKED(&p->mutex);

    /* If the writer has gone, the slot may be another's. */
    int rc = open_contents(node, &c, err);
    if (rc == BASE_OK && (c.intent.id != id || !nodei_slot_is_locked(c.slot, id))) {
        rc = base_err_set(err, BASE_E_INTERRUPTED, "the writer has abandoned its COMMIT");
    } else if (rc == BASE_OK && (rc = write_slot(session, &c, mutations, load, err)) != BASE_OK) {
        (void)!nodei_slot_set_state(c.slot, NODEI_SLOT_FREE, NULL);
        (void)!remove_links(node, NULL);
    }
    close_contents(&c);

    if (rc != BASE_OK) {
        atomic_compare_exchange_strong(&node->shared_state->prepared_id, &id, 0);
        return rc;
    }

    p->id = id;
    p->load = load;
    if ((p->has_locks = session->commit != NULL))
        nodei_commit_hand_over(node, session->commit, &p->commit);
    return BASE_OK;
}

int nodei_prepared_save(struct node_session *session, const struct model_write *spec,
                        struct lsm_load *load, struct base_err *err)
{
    struct nodei_prepared *p = session->node->prepared;
    pthread_mutex_lock(&p->mutex);
    const int rc = save(session, session->serial.prepared_id,
                        spec ? spec->mutations : (struct base_slice){0}, load, err);
    pthread_mutex_unlock(&p->mutex);
    return rc;
}

/* Keeps other schema changes away from those in the slot, which must apply to this schema. */
static int pin_schema(struct node_session *session, const struct contents *c, struct base_err *err)
{
    struct node *node = session->node;
    struct base_reader in = base_reader(c->intent.changes);
    struct base_slice first = {0};
    struct model_change change;
    BASE_AUTO_ARENA(arena);
    (void)!base_get_bytes(&in, &first);
    BASE_TRY(model_change_decode(&arena, first, &change, err));

    if (!node->prepared->id) {
        BASE_TRY(announce(node, c->intent.id, err));
        BASE_TRY(save(session, c->intent.id, (struct base_slice){0}, NULL, err));
    }

    pthread_mutex_lock(&node->ddl_mutex);
    const bool is_current = change.expected_epoch == node->schema->epoch;
    node->prepared->pins_schema = is_current;
    pthread_mutex_unlock(&node->ddl_mutex);
    return is_current ? BASE_OK : report_busy(err);
}

bool nodei_prepared_pins_schema(struct node *node)
{
    BASE_ASSERT_LOCKED(&node->ddl_mutex);
    return node->prepared && node->prepared->pins_schema;
}

/* Applying. */

/* Makes the schema changes that have not been made yet, which their epochs show. */
static int apply_changes(struct node *node, struct base_slice changes, struct base_err *err)
{
    struct base_reader in = base_reader(changes);
    BASE_AUTO_ARENA(arena);
    for (struct base_slice bytes; base_reader_left(&in) && base_get_bytes(&in, &bytes);) {
        struct model_change change;
        BASE_TRY(model_change_decode(&arena, bytes, &change, err));
        if (change.expected_epoch == atomic_load(&node->schema_epoch))
            BASE_TRY(nodei_change_local_schema(node, &change, true, err));
    }
    return BASE_OK;
}

/* Writes the mutations whose tables still exist. The session has entered the store. */
static int write_mutations(struct node *node, struct base_slice mutations, struct base_err *err)
{
    BASE_AUTO_BUF(group, SIZE_MAX / 2);
    struct base_reader in = base_reader(mutations);
    struct model_mutation m;
    size_t count = 0;
    int64_t oldest_us, newest_us;
    for (const uint8_t *at = in.next; base_reader_left(&in) && model_mutation_decode(&in, &m);
         at = in.next) {
        if (!lsm_table_find(node->store, m.table_id))
            continue;
        if (node->prepared->is_adopted &&
            model_mutation_get_timestamp_range(&m, &oldest_us, &newest_us))
            base_timestamp_raise(&node->shared_state->given_max_us, newest_us);
        base_buf_add(&group, at, (size_t)(in.next - at));
        count++;
    }
    BASE_TRY(base_err_explain(err, base_buf_end(&group), "commit"));
    if (!count)
        return BASE_OK;

    /* On a full disk, the slot keeps the rows durable, and readers find them in memory. */
    const struct base_slice bytes = base_buf_view(&group);
    const uint64_t timeout_ns = node->settings.write_request_timeout_ns;
    const enum lsm_durability durability = node->temporary ? LSM_DURABLE_MEMORY : LSM_DURABLE_LOG;
    const int rc =
        lsm_write_owed_at(node->store, UINT64_MAX, bytes, count, durability, timeout_ns, err);
    if (rc == BASE_OK || (rc == BASE_E_NOSPACE && !node->prepared->is_visible &&
                          lsm_write(node->store, bytes, count, LSM_DURABLE_MEMORY, 0, NULL) == 0))
        node->prepared->is_visible = true;
    return rc == BASE_OK ? lsm_sync(node->store, err) : rc;
}

static int add_link(struct node *node, uint64_t number, struct lsm_spill *spill,
                    struct base_err *err)
{
    BASE_SCOPED(char, path, NODE_PATH_LEN_MAX, err);
    struct base_file *file;
    uint64_t size;
    name_link(node, (int64_t)number, path);
    BASE_TRY(base_fs_open(node->fs, path, BASE_OPEN_READ, &file, err));

    const int rc = base_file_size(file, &size, err);
    if (rc == BASE_OK)
        return lsm_spill_add_run(spill, file, 0, size, true, err);
    base_file_close(file);
    return rc;
}

/* Commits a load of the linked SSTables. The session has entered the store. */
static int load_links(struct node *node, uint64_t count, struct base_err *err)
{
    struct lsm_spill *spill = nodei_spill_new(node);
    struct lsm_load *load = NULL;
    int rc = spill ? BASE_OK : base_err_no_memory(err, "commit");
    for (uint64_t i = 0; rc == BASE_OK && i < count; i++)
        rc = add_link(node, i, spill, err);

    if (rc == BASE_OK)
        rc = lsm_load_open_remaining(node->store, spill, &load, err);
    if (rc == BASE_OK)
        rc = lsm_load_write(load, NULL, err);
    if (rc == BASE_OK)
        rc = lsm_changes_order_load(load, node_timestamp(node), NULL, err);
    if (rc == BASE_OK)
        rc = lsm_load_commit(load, err);

    lsm_load_close(load);
    lsm_spill_release(spill);
    return rc;
}

static int apply(struct node_session *session, const struct contents *c, struct base_err *err)
{
    struct node *node = session->node;
    struct nodei_prepared *p = node->prepared;
    BASE_TRY(nodei_begin_generation(node, err));
    BASE_TRY(apply_changes(node, c->intent.changes, err));
    if (p->has_locks)
        BASE_TRY(nodei_commit_announce(node, NULL, &p->commit, err));

    BASE_TRY(nodei_store_enter(session, err));
    atomic_fetch_add(&node->shared_state->write_count, 1);
    int rc = write_mutations(node, c->mutations, err);
    const bool is_loaded = p->load && !c->intent.changes.len && !lsm_load_commit(p->load, NULL);
    lsm_load_close(p->load);
    p->load = NULL;
    if (rc == BASE_OK && c->file_count && !is_loaded)
        rc = load_links(node, c->file_count, err);
    node_leave_store(session);
    return rc;
}

/* Settling. */

static void forget(struct node *node)
{
    struct nodei_prepared *p = node->prepared;
    lsm_load_close(p->load);
    p->load = NULL;
    p->id = 0;
    p->pins_schema = false;
    p->is_visible = false;
    p->is_adopted = p->is_committed = false;
    if (p->has_locks)
        (void)nodei_commit_end(node, NULL, &p->commit, BASE_OK);
    p->has_locks = false;
}

/* Makes the transaction in the slot the owner's, and locks its rows. */
static int adopt(struct node *node, const struct contents *c, struct base_err *err)
{
    struct nodei_prepared *p = node->prepared;
    if (!node->settings.is_cluster_member) {
        struct nodei_commit commit;
        (void)nodei_commit_init(&commit, (struct base_slice){0});
        commit.writes = c->locked;
        BASE_TRY(nodei_commit_lock(node, NULL, &commit, err));
        nodei_commit_hand_over(node, &commit, &p->commit);
        (void)nodei_commit_end(node, NULL, &commit, BASE_OK);
        p->has_locks = true;
    }

    p->id = c->intent.id;
    p->is_adopted = true;
    p->pins_schema = c->intent.changes.len > 0;
    atomic_store(&node->shared_state->prepared_id, c->intent.id);
    return BASE_OK;
}

static int settle(struct node_session *session, struct contents *c, uint64_t id, uint8_t verdict,
                  struct base_err *err)
{
    struct node *node = session->node;
    struct nodei_prepared *p = node->prepared;
    BASE_ASSERT_LOCKED(&p->mutex);

    if (c->intent.id == id && verdict == NODE_FILE_PENDING)
        return pin_schema(session, c, err);
    const bool returns = c->intent.id == id && c->intent.state == NODEI_SLOT_DISCARDED &&
                         verdict == NODE_FILE_COMMITTED;
    if (p->id != id && !returns)
        return BASE_OK;

    bool is_committed = p->is_committed || verdict == NODE_FILE_COMMITTED;
    if (!is_committed && verdict == NODE_FILE_UNREAD)
        BASE_TRY(nodei_read_decision(node, &c->intent, &is_committed, err));
    if (is_committed)
        BASE_TRY(read_writes(c, err));
    if (returns && p->id != id)
        BASE_TRY(adopt(node, c, err));

    p->is_committed = is_committed;
    if (is_committed)
        BASE_TRY(apply(session, c, err));

    /* A file that lacks the transaction may have it later (README.md), but a load that is known to
     * have failed must not fill the disk. A discard that is lost would be repeated. */
    const bool is_final = is_committed || verdict == NODE_FILE_CANCELLED || p->load;
    const int rc =
        nodei_slot_set_state(c->slot, is_final ? NODEI_SLOT_FREE : NODEI_SLOT_DISCARDED, err);
    if (is_committed)
        BASE_TRY(rc);
    if (is_final)
        (void)!remove_links(node, NULL);

    forget(node);
    atomic_store(&node->shared_state->prepared_id, 0);
    return BASE_OK;
}

int nodei_prepared_settle(struct node_session *session, uint64_t id, uint8_t verdict,
                          struct base_err *err)
{
    struct node *node = session->node;
    struct nodei_prepared *p = node->prepared;
    if (!id || node->is_secondary)
        return BASE_OK;

    struct contents c = {0};
    pthread_mutex_lock(&p->mutex);
    int rc = nodei_store_enter(session, err); /* only to test that this process is the owner */
    if (rc == BASE_OK) {
        node_leave_store(session);
        rc = open_contents(node, &c, err);
    }
    if (rc == BASE_OK)
        rc = settle(session, &c, id, verdict, err);
    pthread_mutex_unlock(&p->mutex);

    close_contents(&c);
    return rc;
}

/* Makes one attempt to settle the transaction. While its writer lives, only a member acts, and only
 * on a commit, because the writer cannot reach it yet. */
static int try_settling(struct node *node, struct base_err *err)
{
    const uint64_t id = node->prepared->id;
    if (!id)
        return BASE_OK;

    struct contents c;
    bool is_committed = false;
    int rc = open_contents(node, &c, err);
    const bool has_writer = rc == BASE_OK && nodei_slot_is_locked(c.slot, id);
    if (has_writer && node->settings.is_cluster_member)
        rc = nodei_read_decision(node, &c.intent, &is_committed, err);
    close_contents(&c);
    if (rc != BASE_OK || (has_writer && !is_committed))
        return rc;

    struct node_session *session;
    BASE_TRY(node_session_internal_new(node, &session, err));
    session->opens_store = node->settings.is_cluster_member;
    rc = nodei_prepared_settle(session, id, NODE_FILE_UNREAD, err);
    node_session_internal_free(session);
    return rc;
}

static void poll_for_waiter(struct node *node)
{
    (void)try_settling(node, NULL);
}

enum wait { FOR_ABANDONED, FOR_SCHEMA, FOR_ROWS };

static int wait_for(struct node *node, enum wait wait, struct base_err *err)
{
    struct nodei_prepared *p = node->prepared;
    const uint64_t id = atomic_load(&node->shared_state->prepared_id);
    const uint64_t end_ns = base_clock_mono(node->clock).ns + NODEI_BUSY_TIMEOUT_DEFAULT_NS;
    if (!p || !id || (p->is_visible && wait == FOR_ABANDONED))
        return BASE_OK;

    for (;; usleep(NODEI_PREPARED_POLL_US)) {
        int rc = try_settling(node, err);
        if (rc != BASE_OK && p->is_visible && wait != FOR_ROWS)
            rc = BASE_OK;
        if (rc == BASE_OK && atomic_load(&node->shared_state->prepared_id) == id &&
            (wait == FOR_ROWS || (wait == FOR_SCHEMA && p->pins_schema)))
            rc = report_busy(err);
        if (rc == BASE_OK)
            base_err_clear(err);
        if (rc != BASE_E_BUSY || base_clock_mono(node->clock).ns > end_ns)
            return rc;
    }
}

int nodei_settle_abandoned(struct node *node, struct base_err *err)
{
    return wait_for(node, FOR_ABANDONED, err);
}

int nodei_await_prepared(struct node *node, bool awaits_rows, struct base_err *err)
{
    return wait_for(node, awaits_rows ? FOR_ROWS : FOR_SCHEMA, err);
}

/* Opening and closing. */

/* Adds the rows of an abandoned transaction to a secondary instance, if they are committed. */
static int show_to_reader(struct node *node, const struct contents *c, struct base_err *err)
{
    bool is_committed = false;
    if (!nodei_slot_is_locked(c->slot, c->intent.id))
        BASE_TRY(nodei_read_decision(node, &c->intent, &is_committed, err));

    if (is_committed && (c->file_count || c->intent.changes.len))
        return base_err_set(err, BASE_E_READONLY,
                            "a COMMIT was interrupted, and a read-only connection cannot complete "
                            "it; use a partitioned table once with a connection that may write");
    return is_committed ? lsm_show_group(node->store, c->mutations, err) : BASE_OK;
}

static int take_over(struct node *node, struct contents *c, struct base_err *err)
{
    const int rc = open_contents(node, c, err);
    if (rc != BASE_OK || c->intent.state != NODEI_SLOT_PREPARED)
        return nodei_allow_missing(rc, err);

    /* Incomplete writes were not synced, so no file has committed them. */
    BASE_TRY(read_writes(c, err));
    if (node->is_secondary)
        return c->bytes.len ? show_to_reader(node, c, err) : BASE_OK;
    if (!c->bytes.len)
        return nodei_slot_set_state(c->slot, NODEI_SLOT_FREE, err);
    return adopt(node, c, err);
}

int nodei_prepared_open(struct node *node, struct base_err *err)
{
    if (!node->is_secondary && !node->prepared) {
        if (!(node->prepared = calloc(1, sizeof *node->prepared)))
            return base_err_no_memory(err, "open the store");
        pthread_mutex_init(&node->prepared->mutex, NULL);
        node->poll_prepared = poll_for_waiter;
    }

    struct contents c;
    const int rc = take_over(node, &c, err);
    close_contents(&c);
    if (rc != BASE_OK || node->is_secondary)
        return rc;

    atomic_store(&node->shared_state->prepared_id, node->prepared->id);
    return node->settings.is_cluster_member ? wait_for(node, FOR_ROWS, err) : BASE_OK;
}

void nodei_prepared_close(struct node *node)
{
    if (!node->prepared)
        return;

    pthread_mutex_lock(&node->prepared->mutex);
    forget(node);
    pthread_mutex_unlock(&node->prepared->mutex);
}
