/* Reads that keep their Paxos promises (held_reads.h).
 *
 * If the first read of a statement names its rows by their keys, the response to the promise brings
 * them along, so the usual statement takes two round trips: the promise and the proposal. Any other
 * read could be large or end early. It only takes the promise, and is then a plain read. Each
 * request for a new promise also renews the earlier ones.
 *
 * The reads of an IN or a join are opened as a group. A backend may start the first of them at
 * once, so that one takes its promise as usual. The others defer theirs, and nodei_hold_group()
 * takes them in one request before any of these reads starts. */
#include "node/checked/held_reads.h"

#include "base/consistency.h"
#include "model/page/command.h"
#include "model/row/read.h"
#include "model/row/transaction.h"
#include "model/schema/schema.h"
#include "node/session/protocol.h"
#include "node/session/session.h"

#define HELD_MAX 16 /* partitions; further ones are only checked at the commit */

/* The promises of a statement. The struct exists from its first promise until the transaction
 * ends, and only the session's thread touches it. */
struct nodei_held {
    /* nodei_hold_partition() sets either state, and nodei_hold_group() returns to the first. */
    enum {
        HELD_REQUESTED, /* the promises of all `cmds` have been requested, perhaps in vain */
        HELD_DEFERRED,  /* the open group has added reads whose promises have not been requested */
    } state;
    uint64_t hold;           /* model_transaction.hold; 0 while no promise is held */
    struct base_arena arena; /* for the keys and slices of `cmds` */
    /* One read for each partition. Only the first may have slices. */
    struct model_read cmds[HELD_MAX];
    size_t count;
    int consistency; /* of the latest read */
    /* BUSY if the busy timeout has passed in nodei_hold_group(), which cannot report it. The next
     * request does. */
    struct base_err failure;
};

bool nodei_must_hold(struct node_session *session, const struct model_table *table)
{
    return session->tracker && !table->view &&
           session->tracker->choose_tracking(session->tracker_ctx, table) == NODE_TRACK_LOCKED;
}

/* Returns the state, which it creates if necessary, or NULL if memory is exhausted. */
static struct nodei_held *get_held(struct node_session *session)
{
    if (!session->checked.held &&
        (session->checked.held = calloc(1, sizeof *session->checked.held)) != NULL)
        base_arena_init(&session->checked.held->arena);
    nodei_confirm_protocol(session, &nodei_protocol_checked);
    return session->checked.held;
}

int nodei_transact_held(struct node_session *session, struct model_transaction *spec,
                        struct base_err *err)
{
    struct nodei_held *held = spec->pauses ? get_held(session) : session->checked.held;
    if (held && base_err_code(&held->failure)) {
        base_err_copy(err, &held->failure);
        base_err_clear(&held->failure);
        return BASE_E_BUSY;
    }

    spec->pauses &= held != NULL;
    spec->hold = held ? held->hold : 0;

    /* The added nanosecond makes the transaction one that waits even without a busy timeout. A
     * timeout before its proposal is then a definite BUSY. */
    if (session->tracker)
        spec->wait_ns = session->tracker->get_busy_timeout_ns(session->tracker_ctx) + 1;

    const int rc = nodei_transact_now(session, spec, err);
    if (held)
        held->hold = spec->hold;
    return rc;
}

void nodei_release_held(struct node_session *session)
{
    struct nodei_held *held = session->checked.held;
    struct node *node = session->node;
    if (!held)
        return;

    /* A transaction without partitions releases the promises. If it fails, they expire. */
    if (held->hold && !node_is_forked(node) && !nodei_has_node_left(session))
        (void)node->backend->transact(session, &(struct model_transaction){.hold = held->hold},
                                      NULL);

    base_arena_fini(&held->arena);
    free(held);
    session->checked.held = NULL;
}

static const struct model_read *find_read(const struct nodei_held *held,
                                          const struct model_read *cmd)
{
    for (size_t i = 0; held && i < held->count; i++)
        if (base_uuid_equal(held->cmds[i].table_id, cmd->table_id) &&
            base_slice_equal(held->cmds[i].pkey, cmd->pkey))
            return &held->cmds[i];
    return NULL;
}

bool nodei_widen_to_held(const struct node_session *session, struct model_read *cmd)
{
    const struct model_read *read = find_read(session->checked.held, cmd);
    if (!read || read->slices.count == 0)
        return false;

    /* A held read has either single rows or the whole partition. */
    bool is_contained = true;
    for (size_t i = 0; read->slices.ranges->lo.len && i < cmd->slices.count; i++) {
        const struct model_range *range = &cmd->slices.ranges[i];
        is_contained &= base_slice_equal(range->lo, range->hi) && range->lo.len &&
                        model_slices_contain(&read->slices, range->lo);
    }
    if (is_contained)
        cmd->slices = read->slices;
    return is_contained;
}

/* Adds a read of the partition of `cmd`, with a copy of its slices if `has_rows` is set. */
static int add_read(struct nodei_held *held, const struct model_read *cmd, bool has_rows)
{
    BASE_ASSERT(held->count < HELD_MAX && (!has_rows || held->count == 0));
    struct model_read *read = &held->cmds[held->count];
    const size_t count = has_rows ? cmd->slices.count : 0;
    struct model_range *ranges = base_arena_alloc(&held->arena, (count + 1) * sizeof *ranges);
    if (!ranges)
        return BASE_E_NOMEM;

    *read = MODEL_READ_INIT;
    read->table_id = cmd->table_id;
    read->epoch = cmd->epoch;
    read->now_s = cmd->now_s;
    read->reversed = cmd->reversed;
    read->slices = (struct model_slices){ranges, count};
    BASE_TRY(base_arena_copy(&held->arena, cmd->pkey, &read->pkey));
    for (size_t i = 0; i < count; i++) {
        BASE_TRY(base_arena_copy(&held->arena, cmd->slices.ranges[i].lo, &ranges[i].lo));
        ranges[i].hi = ranges[i].lo;
    }

    held->count++;
    return BASE_OK;
}

/* Implements model_transaction.decide. Copies the first read's rows to the page in t->ctx. */
static int copy_rows(struct model_transaction *t, struct base_err *err)
{
    static const struct model_page_limits all = MODEL_PAGE_LIMITS_NONE;
    const struct model_read *cmd = t->reads->cmd;
    if (!t->ctx)
        return BASE_OK;

    /* If the node has removed masked columns, the rows may not suffice for the reader. The page
     * then stays empty, and the caller makes a plain read. */
    base_buf_reset(t->ctx);
    if (t->reads->is_masked)
        return BASE_OK;
    return model_page_write(t->reads->rows, cmd->reversed, cmd->now_s, INT64_MIN, &all, t->ctx,
                            err);
}

/* Takes or renews the promises of all held reads. `page` receives the rows unless it is NULL. */
static int take_promises(struct node_session *session, struct base_buf *page, struct base_err *err)
{
    const struct nodei_held *held = session->checked.held;
    const int consistency = held->consistency;
    struct model_transaction_read reads[HELD_MAX];
    struct model_transaction_partition partitions[HELD_MAX];
    struct model_schema *schema = node_schema(session->node);
    int rc = BASE_OK;
    BASE_ASSERT(held->count > 0 && held->state == HELD_REQUESTED);

    for (size_t i = 0; i < held->count; i++) {
        const struct model_read *cmd = &held->cmds[i];
        reads[i] = (struct model_transaction_read){model_schema_table_by_id(schema, cmd->table_id),
                                                   .cmd = cmd};
        partitions[i] = (struct model_transaction_partition){cmd->table_id, cmd->pkey};
        rc = reads[i].table ? rc : BASE_E_NOTFOUND;
    }

    /* The levels are those that the commit is going to have. */
    const bool is_local = consistency == BASE_CL_LOCAL_SERIAL;
    struct model_transaction spec = {
        .reads = reads,
        .read_count = held->count,
        .partitions = partitions,
        .partition_count = held->count,
        .consistency = is_local                        ? BASE_CL_LOCAL_QUORUM
                       : consistency == BASE_CL_SERIAL ? BASE_CL_QUORUM
                                                       : consistency,
        .local_serial = is_local || (consistency != BASE_CL_SERIAL &&
                                     session->tracker->is_local_serial(session->tracker_ctx)),
        .pauses = true,
        .decide = copy_rows,
        .ctx = page};
    if (rc == BASE_OK)
        rc = nodei_transact_held(session, &spec, err);

    model_schema_release(schema);
    return rc;
}

void nodei_hold_group(struct node_session *session)
{
    struct nodei_held *held = session->checked.held;
    if (!held || held->state != HELD_DEFERRED)
        return;

    /* A backend may start the group's waiting reads before any other request, and so before their
     * promises. They are therefore hidden from it meanwhile. */
    const struct nodei_read_group waiting = session->backend.read_group;
    struct base_err err = {0};
    session->backend.read_group.first = session->backend.read_group.last = NULL;
    held->state = HELD_REQUESTED;
    if (take_promises(session, NULL, &err) == BASE_E_BUSY)
        held->failure = err;
    session->backend.read_group = waiting;
}

int nodei_hold_partition(struct node_session *session, const struct model_table *table,
                         const struct model_read *cmd, int consistency, struct base_buf *page,
                         struct model_source **out, struct base_err *err)
{
    struct nodei_held *held = get_held(session);
    *out = NULL;
    if (held && (held->count == HELD_MAX || find_read(held, cmd)))
        return BASE_OK;

    /* The promise brings the rows only if they are few, and need no merge with the transaction's
     * own writes. */
    const bool is_small = model_command_names_rows(cmd) ||
                          (table->clustering_count == 0 && cmd->slices.count == 1 &&
                           !cmd->slices.ranges->lo.len && !cmd->slices.ranges->hi.len);
    const bool is_grouped = session->backend.read_group.is_open && session->open_reads;
    const bool has_rows = held && held->count == 0 && is_small && !is_grouped &&
                          !cmd->row_keys.len && !cmd->tombstones && session->txn.count == 0;
    if (!held || add_read(held, cmd, has_rows) != BASE_OK)
        return base_err_no_memory(err, "read");

    held->consistency = consistency;
    held->state = is_grouped ? HELD_DEFERRED : HELD_REQUESTED;
    if (is_grouped)
        return BASE_OK;

    base_buf_init(page, SIZE_MAX / 2);
    int rc = take_promises(session, has_rows ? page : NULL, err);
    if (rc == BASE_OK && page->len)
        rc = model_page_open_source(base_buf_view(page), cmd->reversed, NULL, out, err);
    if (!*out)
        base_buf_fini(page);
    if (rc == BASE_OK || rc == BASE_E_BUSY || rc == BASE_E_INTERRUPTED)
        return rc;

    /* The statement may not need a checked commit. If it does, the commit reports the failure. */
    base_err_clear(err);
    return BASE_OK;
}
