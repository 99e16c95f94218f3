/* The writer's side of a prepared transaction (prepare.h). */
#include "node/prepared/prepare.h"

#include <unistd.h>

#include "node/buffer/buffer.h"
#include "node/client.h"
#include "node/core/core.h"
#include "node/prepared/slot.h"
#include "node/serial/conflict/conflict.h"
#include "node/serial/isolation.h"
#include "node/session/session.h"

bool node_may_have_prepared(const struct node *node)
{
    return atomic_load(&node->shared_state->prepared_id) != 0;
}

void node_find_prepared(struct node *node, struct node_prepared *out)
{
    struct base_file *slot;
    struct nodei_intent intent;
    *out = (struct node_prepared){.file.len_max = SIZE_MAX / 2};
    if (nodei_slot_open(node, BASE_OPEN_READ, &slot, NULL) != BASE_OK)
        return;

    if (nodei_slot_read_intent(slot, &intent, NULL) == BASE_OK && intent.state != NODEI_SLOT_FREE &&
        base_buf_set(&out->file, intent.file) == BASE_OK) {
        out->id = intent.id;
        out->is_discarded = intent.state == NODEI_SLOT_DISCARDED;
        out->has_writer = nodei_slot_is_locked(slot, intent.id);
    }
    base_buf_fini(&intent.bytes);
    base_file_close(slot);
}

int node_settle(struct node_session *session, uint64_t id, enum node_verdict_of_file verdict,
                struct base_err *err)
{
    for (;;) {
        /* A member of a cluster has settled the transaction before it began to serve. */
        const struct node_backend *backend = session->node->backend;
        const int rc = backend->settle ? backend->settle(session, id, (uint8_t)verdict, err) : 0;
        if (rc != BASE_E_CLOSED || session->node->backend == backend)
            return rc;
    }
}

static void release_right(struct node_preparation *preparation)
{
    base_file_close(preparation->slot);
    *preparation = (struct node_preparation){0};
}

int node_prepare_begin(struct node_session *session, struct node_preparation *out,
                       struct base_err *err)
{
    const int flags = BASE_OPEN_READ | BASE_OPEN_WRITE | BASE_OPEN_CREATE;
    BASE_TRY(node_enable_writes(session->node, err));
    BASE_TRY(nodei_slot_open(session->node, flags, &out->slot, err));
    out->id = base_random_u64(node_get_random(session->node)) >> 2 | 1;

    int rc, polls = 0;
    while ((rc = nodei_slot_lock(out->slot, 0, err)) == BASE_E_BUSY &&
           polls++ < NODEI_PREPARED_POLLS_MAX)
        usleep(NODEI_PREPARED_POLL_US);
    if (rc == BASE_OK)
        rc = nodei_slot_lock(out->slot, out->id, err);

    if (rc == BASE_OK)
        base_err_clear(err);
    else
        release_right(out);
    return rc;
}

/* Sets *id to that of the prepared transaction in the slot, or to 0. */
static int read_prepared_id(struct base_file *slot, uint64_t *id, struct base_err *err)
{
    struct nodei_intent intent;
    const int rc = nodei_slot_read_intent(slot, &intent, err);
    *id = intent.state == NODEI_SLOT_PREPARED ? intent.id : 0;
    base_buf_fini(&intent.bytes);
    return rc;
}

/* Settles the transaction of an earlier writer, which the owner may even still be saving. */
static int empty_slot(struct node_session *session, struct base_file *slot, struct base_err *err)
{
    uint64_t id = atomic_load(&session->node->shared_state->prepared_id);
    if (!id)
        BASE_TRY(read_prepared_id(slot, &id, err));
    return id ? node_settle(session, id, NODE_FILE_UNREAD, err) : BASE_OK;
}

int node_prepare(struct node_session *session, const struct node_preparation *preparation,
                 const char *file, struct base_slice changes, struct base_err *err)
{
    uint64_t id;
    BASE_TRY(empty_slot(session, preparation->slot, err));
    BASE_TRY(nodei_slot_write_intent(preparation->slot, preparation->id, file, changes, err));
    BASE_TRY(nodei_lock_held_reads(session, err));

    session->serial.prepared_id = preparation->id;
    const int rc = node_txn_apply(session, err);
    session->serial.prepared_id = 0;
    BASE_TRY(rc);
    if (changes.len)
        BASE_TRY(node_settle(session, preparation->id, NODE_FILE_PENDING, err));

    BASE_TRY(read_prepared_id(preparation->slot, &id, err));
    if (!id) {
        nodei_txn_discard_writes(session);
        nodei_follow_own_commit(session);
    }
    return id || !changes.len ? BASE_OK : nodei_report_handover(err);
}

int node_prepare_end(struct node_session *session, struct node_preparation *preparation,
                     enum node_verdict_of_file verdict, struct base_err *err)
{
    /* The caller may be inside a method of SQLite that must run no SQL. */
    bool (*interrupted)(void *) = session->interrupted;
    session->interrupted = NULL;
    const int rc = node_settle(session, preparation->id, verdict, err);
    if (verdict == NODE_FILE_COMMITTED)
        nodei_follow_own_commit(session);
    session->interrupted = interrupted;

    if (rc == BASE_OK || verdict != NODE_FILE_CANCELLED)
        release_right(preparation);
    return rc;
}
