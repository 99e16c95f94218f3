/* Materialized view maintenance on a base table replica (docs/design/views.md).
 *
 * If the schema has views, repli_store_submit() passes every write through this file. A write to a
 * table with views is held until the existing rows have been read. The resulting view updates are
 * stored as a batchlog entry, in one group with the base write and with the updates that this node
 * owns. They are then sent to the view's replicas like any coordinated write.
 *
 * Large view updates are stored in pieces, each with its own entry (docs/design/views.md). The base
 * write is never split, and is stored with the last piece.
 *
 * Invariants:
 *  1. Writes that share a partition run one at a time in arrival order, so each reads
 *     what its predecessor wrote. A queued write always waits for one that has a store operation
 *     pending.
 *  2. A base write is stored after or with the batchlog entries of all its view updates. No piece
 *     is stored unless the write is certain to follow: its sender repeats it, other replicas have
 *     it, or the first piece includes an "intent", a batchlog entry that holds the write itself.
 *  3. The updates are sent once that group is durable, so that a power cut cannot leave a view with
 *     a change that its base table has lost. The entry is deleted when the updates or a hint are
 *     durable for every view replica. If delivery does not get that far, batchlog replay completes
 *     it.
 *  4. View updates that this node owns are written together with the base rows, so if every member
 *     has all rows, reads of a view are as current as reads of its base table. When another replica
 *     sends the same updates, they are recognized by their entry and not written again.
 *  5. Every base replica creates an entry, and entries with the same updates have the same id. The
 *     first live base replica sends the updates and notifies the others, which replay any entry for
 *     which they receive no notification. */
#include <stdlib.h>

#include "base/checksum.h"
#include "base/consistency.h"
#include "model/row/mutation.h"
#include "model/row/read.h"
#include "model/schema/schema.h"
#include "model/type/key.h"
#include "model/view/view.h"
#include "replication/core/core.h"
#include "replication/core/space.h"
#include "replication/core/sync.h"
#include "replication/replication.h"
#include "replication/view/view.h"
#include "replication/write/batchlog.h"
#include "replication/write/write.h"
#include "ring/members.h"

#define SHORT_READ_ROWS 16u /* maximum rows in a read that counts as short */
/* A piece has PIECE_BYTES_MIN plus PIECE_FACTOR times the bytes of its write. Ordinary writes thus
 * need only one, whereas a small write of many rows holds the store only briefly at a time. */
#define PIECE_BYTES_MIN ((size_t)1 << 20)
#define PIECE_FACTOR 4u
/* How often a later piece is offered to an overloaded store. A failure wastes the earlier ones. */
#define PIECE_ATTEMPTS_MAX 16u

/* A write's entry in the FIFO queue of one partition. Only the first may run. */
struct queue_entry {
    struct view_write *write;
    struct queue_entry *next;
    struct base_hash_entry by_partition; /* in repli_view_writes.tails while `next` is NULL */
};
/* A write to tables with views, from its interception until it is stored. */
struct view_write {
    struct repl_store_op store_op;  /* used for the reads, then for the write */
    struct repl_store_op *original; /* the original write */
    uint64_t deadline_ns;           /* a write that has not begun by then is dropped; 0 for none */
    STAILQ_ENTRY(view_write) ready_link;
    struct base_arena arena;
    struct model_schema *schema; /* keeps the table definitions alive */
    /* the base partitions that it changes, and the one being read */
    struct model_view_partition *partitions, *at;
    struct queue_entry *queue_entries; /* one entry for each queue that it is in */
    size_t queue_entry_count;
    size_t blocked_queue_count;       /* queues in which another write precedes it */
    bool writing;                     /* the current operation writes `group` */
    bool is_begun;                    /* a piece has been stored */
    unsigned refusals;                /* of the current piece, by an overloaded store */
    size_t local_count, local_offset; /* count and offset of the local view mutations in `group` */
    struct model_read cmd;
    struct model_slices slices; /* all that the write affects in the partition `at` */
    struct model_view_cursor cursor;
    struct model_view_writer updates;
    /* the encoded view updates; the commit log group to write */
    struct base_buf updates_bytes, group;
    struct repli_batchlog_entry *batchlog_entry;
    /* The intent counts as being written until the write ends, so that it is not replayed. */
    struct repli_batchlog_entry *intent;
    uint8_t intent_head[REPLI_BATCH_HEADER_LEN];
    uint8_t head[REPLI_BATCH_HEADER_LEN]; /* the batchlog entry's id and creation time */
    int64_t deferred_us; /* time from which the updates' age counts, or 0 for now */
};
/* View updates that are being sent to the view's replicas. */
struct delivery {
    struct repl_write write;
    struct repl *repl;
    struct repli_sync sync; /* for the base write before the delivery, and for the updates after */
    struct base_buf mutations;
    uint8_t id[REPLI_BATCH_ID_LEN];
    struct base_uuid table_id; /* base table; with `token`, selects the replicas with the entry */
    int64_t token;
    int64_t deferred_us;
};
struct repli_view_writes {
    struct base_hash_table tails; /* the last entry of each queue, by the hash of its partition */
    STAILQ_HEAD(, view_write) ready; /* queued writes that may now run */
    size_t count;                    /* writes that are queued or running */
};

/* Returns true if the updates that have been computed are a piece that others will follow. */
static bool is_partial(const struct view_write *w)
{
    return w->cursor.ckey.len > 0;
}

/* Sending view updates. */

static const struct ring_range *find_range(struct repl *repl, struct base_uuid table_id,
                                           int64_t token)
{
    const struct model_table *table = model_schema_table_by_id(repl->schema, table_id);
    const struct ring_placement *placement = table ? repl_placement(repl, table->keyspace) : NULL;
    return placement ? ring_placement_find(placement, token) : NULL;
}

/* Returns true if this node is the first live replica of the base partition. */
static bool is_first_live_replica(struct repl *repl, const struct model_view_partition *partition)
{
    const struct ring_range *range =
        find_range(repl, partition->table->id, model_token_get(partition->pkey.data));
    for (uint16_t i = 0; range && i < range->write.count; i++) {
        struct base_uuid host_id = repl->ring->members[range->write.members[i]].host_id;
        if (repli_is_self(repl, host_id) || repl_is_alive(repl, host_id))
            return repli_is_self(repl, host_id);
    }
    return false;
}

/* Sends BATCH_DONE to all base replicas, including this node. */
static void notify_base_replicas(struct repl *repl, const struct delivery *d)
{
    const struct ring_range *range = find_range(repl, d->table_id, d->token);
    for (uint16_t i = 0; range && i < range->write.count; i++) {
        struct base_uuid host_id = repl->ring->members[range->write.members[i]].host_id;
        if (!repli_is_self(repl, host_id))
            repli_batch_notify_done(repl, host_id, d->id);
    }
    repli_batch_notify_done(repl, repl->config.host_id, d->id);
}

static void delivery_free(struct delivery *d)
{
    base_buf_fini(&d->mutations);
    free(d);
}

static void on_updates_synced(struct repl *repl, struct repli_sync *sync, int rc)
{
    struct delivery *d = BASE_CONTAINER(sync, struct delivery, sync);

    /* After a failure, the batchlog entry is replayed. */
    if (rc == BASE_OK && d->write.outcome.rc == BASE_OK)
        notify_base_replicas(repl, d);
    delivery_free(d);
}

static void delivery_done(struct repl_write *write)
{
    struct delivery *d = BASE_CONTAINER(write, struct delivery, write);

    base_buf_fini(&d->mutations);
    repli_sync_wait(d->repl, &d->sync, REPLI_SYNC_LAZY, on_updates_synced);
}

/* Sends the updates, now that their base write is durable. */
static void deliver(struct repl *repl, struct repli_sync *sync, int rc)
{
    struct delivery *d = BASE_CONTAINER(sync, struct delivery, sync);

    repli_release_admission(repl, d->mutations.len);
    if (rc != BASE_OK || (d->deferred_us && !repli_may_replay(repl, &d->write, d->deferred_us)))
        delivery_free(d); /* batchlog replay sends the updates that are still valid */
    else
        repli_write_deliver_or_hint(repl, &d->write, d->deferred_us, &d->sync);
}

/* Queues the view updates for sending if this node is the first live base replica (invariant 5).
 * Takes over w->updates_bytes. Pieces can be produced faster than they are sent, so they leave half
 * of the node's request memory to others. */
static void queue_delivery(struct repl *repl, struct view_write *w)
{
    if (is_partial(w) && repl->stats.requests_in_flight_bytes > repl->config.requests_max_bytes / 2)
        return;

    struct delivery *d = is_first_live_replica(repl, w->partitions) ? calloc(1, sizeof *d) : NULL;
    if (!d || !repli_admit(repl, w->updates_bytes.len)) {
        free(d);
        return; /* another replica or batchlog replay sends the updates */
    }

    d->repl = repl;
    memcpy(d->id, w->head, sizeof d->id);
    d->table_id = w->partitions->table->id;
    d->token = model_token_get(w->partitions->pkey.data);
    d->deferred_us = w->deferred_us;
    d->mutations = w->updates_bytes;
    base_buf_init(&w->updates_bytes, REPLI_BODY_SIZE_MAX);
    d->write.spec.mutations = base_buf_view(&d->mutations);
    d->write.spec.mutation_count = w->updates.count;
    d->write.spec.consistency = BASE_CL_ONE;
    d->write.done = delivery_done;

    repli_sync_local(repl, &d->sync, deliver);
}

/* The stages of a write. */

static void store_op_done(struct repl_store_op *op);

/* Computes the view updates for one partition. May block; uses only the operation's own memory. */
static int compute_updates(struct repl_store_op *op, struct model_source *source,
                           struct base_err *err)
{
    struct view_write *w = BASE_CONTAINER(op, struct view_write, store_op);
    return model_view_update(&w->updates, base_buf_view(&w->at->mutations), source, err);
}

/* Returns true if the slices name only a few rows. A range of rows can be of any length. */
static bool are_few_rows(struct model_slices slices)
{
    bool is_short = slices.count > 0 && slices.count <= SHORT_READ_ROWS;
    for (const struct model_range *r = slices.ranges; is_short && r < slices.ranges + slices.count;
         r++)
        is_short = r->lo.len > 0 && base_slice_equal(r->lo, r->hi);
    return is_short;
}

/* Advances to the rows that come next: the rest of the current partition, or the next partition. */
static int prepare_read(struct view_write *w)
{
    if (is_partial(w))
        return model_view_resume(&w->cursor, w->slices, &w->cmd.slices);

    w->at = w->at ? w->at->next : w->partitions;
    w->cursor.start = (struct base_slice){0};
    w->cmd = MODEL_READ_INIT;
    BASE_TRY(model_view_prepare_read(&w->arena, w->at, &w->cmd));
    w->slices = w->cmd.slices;
    return BASE_OK;
}

/* Starts reading the next existing rows, from which compute_updates() computes the view updates. */
static enum repl_progress read_rows(struct repl *repl, struct view_write *w)
{
    repli_store_op_init(&w->store_op, REPL_STORE_READ, store_op_done);
    w->store_op.rc = w->is_begun && repl->closing ? BASE_E_CLOSED : prepare_read(w);
    if (w->store_op.rc != BASE_OK) {
        (void)base_err_explain(&w->store_op.err, w->store_op.rc, "materialized views");
        return REPL_DONE;
    }

    w->updates.table = w->at->table;
    w->updates.now_s = repli_now_s(repl);
    w->cmd.epoch = repl_epoch(repl);
    w->store_op.cmd = &w->cmd;
    w->store_op.consume = compute_updates;
    w->store_op.salvage = w->original->salvage;
    w->store_op.deadline_ns = w->at == w->partitions && !w->is_begun ? w->deadline_ns : 0;
    w->store_op.is_short = are_few_rows(w->slices);
    return repli_store_submit(repl, &w->store_op);
}

/* Appends the intent to w->group, unless the mutations have an epoch stamp. Their sender then has
 * stored them, and repeats them until they are written. */
static int put_intent(struct repl *repl, struct view_write *w)
{
    const struct repl_store_op *original = w->original;
    struct base_reader in = base_reader(base_buf_view(&w->partitions->mutations));
    struct model_mutation m;
    model_mutation_decode_valid(&in, &m); /* validated by model_view_find_partitions() */
    if (m.epoch)
        return BASE_OK;

    repli_batch_put_header(repl, w->intent_head);
    const int rc =
        repli_batchlog_record(repl, w->intent_head, original->accepted_epoch,
                              original->mutation_count, original->group, &w->group, &w->intent);
    if (rc == BASE_OK)
        w->group.len -= original->group.len; /* the mutations follow with the last piece */
    return base_err_explain(&w->store_op.err, rc, "materialized views");
}

/* Decides whether the write may store its first view updates. If more are to follow, it checks all
 * soft limits now, because the write is owed from then on. */
static int admit_updates(struct repl *repl, struct view_write *w)
{
    const struct repl_store_op *original = w->original;
    struct base_err *err = &w->store_op.err;
    if (w->is_begun || original->is_owed || original->is_repair)
        return BASE_OK;
    if (!is_partial(w) || original->is_streamed)
        return repli_check_batchlog_limit(repl, err);

    if (original->is_indivisible)
        return base_err_set(err, BASE_E_STALE, "the view updates are too large for one step");
    BASE_TRY(repli_check_soft_limits(repl, original->group, err));
    return put_intent(repl, w);
}

/* Appends the batchlog entry for the view updates to w->group. Its id is the digest of the updates.
 * If that entry is already stored, this write is a duplicate and shares it. If it is still being
 * written, it may yet fail, so this write uses a random id. */
static int put_batchlog_entry(struct repl *repl, struct view_write *w)
{
    struct base_slice updates = base_buf_view(&w->updates_bytes);
    base_digest(updates.data, updates.len, w->head);
    enum repli_batchlog_entry_state state = repli_batchlog_get_state(repl, w->head);
    if (state == REPLI_BATCHLOG_STORED)
        return BASE_OK;
    if (state == REPLI_BATCHLOG_WRITING)
        repli_batch_put_header(repl, w->head);
    else
        repli_batch_time_put(repl, w->head);
    if (w->deferred_us)
        base_put_le64(w->head + REPLI_BATCH_ID_LEN, (uint64_t)w->deferred_us);
    return repli_batchlog_put(repl, w->head, w->updates.count, updates, &w->group,
                              &w->batchlog_entry);
}

/* Appends the view updates that this node owns to w->group. */
static int put_local_updates(struct repl *repl, struct view_write *w)
{
    struct base_reader in = base_reader(base_buf_view(&w->updates_bytes));
    struct model_mutation m;

    w->local_offset = w->group.len;
    for (const uint8_t *at = in.next; base_reader_left(&in) && model_mutation_decode(&in, &m);
         at = in.next) {
        const struct model_table *view = model_schema_table_by_id(repl->schema, m.table_id);
        if (!view || !repli_owns(repl, model_schema_keyspace(repl->schema, view->keyspace),
                                 model_token_get(m.pkey.data)))
            continue;
        BASE_TRY(base_buf_put(&w->group, at, (size_t)(in.next - at)));
        w->local_count++;
    }
    return BASE_OK;
}

/* Submits `group` to the store in place of the original write, bypassing view maintenance. */
static enum repl_progress submit_group(struct repl *repl, struct view_write *w,
                                       struct base_slice group)
{
    const struct repl_store_op *original = w->original;
    repli_store_op_init(&w->store_op, REPL_STORE_WRITE, store_op_done);
    if (group.len == 0)
        return REPL_DONE; /* an earlier attempt has stored this piece */

    w->store_op.includes_view_updates = true;
    w->store_op.group = group;
    w->store_op.is_repair = original->is_repair || original->is_streamed;
    w->store_op.is_owed = original->is_owed || w->is_begun;
    w->store_op.accepted_epoch = original->accepted_epoch;
    w->store_op.mutation_count = (is_partial(w) ? 0 : original->mutation_count) +
                                 (w->intent && !w->is_begun) + (w->batchlog_entry != NULL) +
                                 w->local_count;
    w->store_op.durability = original->durability;
    w->store_op.timeout_ns = w->is_begun ? repl->config.write_timeout_ns : original->timeout_ns;

    /* Pieces have no bound in total, so they must not use up the reserve of the disk. */
    if (is_partial(w))
        w->store_op.rc = repli_check_space(repl, group, true, &w->store_op.err);
    return w->store_op.rc == BASE_OK ? repli_store_submit(repl, &w->store_op) : REPL_DONE;
}

/* Writes the batchlog entry, the base mutations and the local view updates as one group. A piece
 * that others will follow omits the base mutations. */
static enum repl_progress write_with_updates(struct repl *repl, struct view_write *w)
{
    const struct base_slice base = is_partial(w) ? (struct base_slice){0} : w->original->group;
    w->writing = true;
    if (w->updates.count == 0)
        return submit_group(repl, w, base);
    if ((w->store_op.rc = admit_updates(repl, w)) != BASE_OK)
        return REPL_DONE;

    w->deferred_us = repli_get_view_updates_time(repl, base_buf_view(&w->updates_bytes));
    int rc = repli_stamp_epoch(&w->updates_bytes, w->original->accepted_epoch);
    if (rc == BASE_OK)
        rc = base_buf_reserve(&w->group,
                              base.len + 2 * w->updates_bytes.len + REPLI_BATCH_RECORD_OVERHEAD);
    if (rc == BASE_OK)
        rc = put_batchlog_entry(repl, w);
    if (rc == BASE_OK)
        rc = base_buf_put_slice(&w->group, base);
    if (rc == BASE_OK)
        rc = put_local_updates(repl, w);

    if (rc == BASE_OK)
        return submit_group(repl, w, base_buf_view(&w->group));
    w->store_op.rc = base_err_explain(&w->store_op.err, rc, "materialized views");
    return REPL_DONE;
}

/* Resubmits the group without the local view updates. Called when nothing was written because a
 * table or view of the group had been dropped. */
static enum repl_progress write_without_local_updates(struct repl *repl, struct view_write *w)
{
    w->local_count = 0;
    w->group.len = w->local_offset;
    return submit_group(repl, w, base_buf_view(&w->group));
}

/* Reports the result of the group's write to the batchlog, starts sending its view updates, and
 * makes room for those of the next piece. */
static void end_group(struct repl *repl, struct view_write *w, int rc)
{
    if (w->batchlog_entry && w->local_count == w->updates.count &&
        w->original->durability != REPL_DURABLE_MEMORY)
        repli_batchlog_mark_applied(repl, w->batchlog_entry);
    if (w->batchlog_entry)
        repli_batchlog_on_written(repl, w->batchlog_entry, rc);
    if (rc == BASE_OK && w->updates.count)
        queue_delivery(repl, w);

    w->batchlog_entry = NULL;
    w->local_count = w->updates.count = 0;
    base_buf_reset(&w->updates_bytes);
    base_buf_reset(&w->group);
}

/* Advances the write until a store operation is pending (PENDING) or the write has ended (DONE). */
static enum repl_progress advance_write(struct repl *repl, struct view_write *w)
{
    enum repl_progress status = REPL_DONE;
    while (status == REPL_DONE) {
        if (w->store_op.rc == BASE_E_NOTFOUND && w->local_count) {
            status = write_without_local_updates(repl, w);
            continue;
        }
        if (w->store_op.rc == BASE_E_OVERLOADED && w->is_begun && w->writing && !repl->closing &&
            ++w->refusals < PIECE_ATTEMPTS_MAX) {
            status = submit_group(repl, w, w->store_op.group);
            continue;
        }
        if (w->store_op.rc != BASE_OK || (w->writing && !is_partial(w)))
            return REPL_DONE;

        if (w->writing) {
            end_group(repl, w, BASE_OK);
            w->writing = false;
            w->is_begun = true;
            w->refusals = 0;
            status = read_rows(repl, w);
        } else if (is_partial(w) || (w->at && !w->at->next)) {
            status = write_with_updates(repl, w);
        } else {
            status = read_rows(repl, w);
        }
    }
    return status;
}

static void view_write_free(struct view_write *w)
{
    base_buf_fini(&w->updates_bytes);
    base_buf_fini(&w->group);
    base_buf_fini(&w->cursor.ckey);
    base_arena_fini(&w->cursor.arena);
    base_arena_fini(&w->arena);
    model_schema_release(w->schema);
    free(w);
}

/* Joins the queues of all the write's partitions at once, which prevents deadlock. */
static int join_queues(struct repli_view_writes *views, struct view_write *w)
{
    size_t count = 0;
    for (const struct model_view_partition *p = w->partitions; p; p = p->next)
        count++;

    w->queue_entries = base_arena_alloc(&w->arena, count * sizeof *w->queue_entries);
    if (!w->queue_entries)
        return BASE_E_NOMEM;

    for (const struct model_view_partition *p = w->partitions; p; p = p->next) {
        struct queue_entry *last = base_hash_get_item(base_hash_find(&views->tails, p->hash),
                                                      offsetof(struct queue_entry, by_partition));
        if (last && last->write == w)
            continue; /* two of its partitions have the same hash */

        struct queue_entry *queue_entry = &w->queue_entries[w->queue_entry_count++];
        *queue_entry = (struct queue_entry){.write = w};
        if (last) {
            base_hash_remove(&views->tails, &last->by_partition);
            last->next = queue_entry;
            w->blocked_queue_count++;
        }
        base_hash_insert(&views->tails, &queue_entry->by_partition, p->hash);
    }

    views->count++;
    return BASE_OK;
}

/* Removes the write from its queues, and moves the writes that it no longer blocks to the ready
 * list. */
static void leave_queues(struct repli_view_writes *views, struct view_write *w)
{
    for (size_t i = 0; i < w->queue_entry_count; i++) {
        struct queue_entry *next = w->queue_entries[i].next;
        if (!next)
            base_hash_remove(&views->tails, &w->queue_entries[i].by_partition);
        else if (--next->write->blocked_queue_count == 0)
            STAILQ_INSERT_TAIL(&views->ready, next->write, ready_link);
    }
    views->count--;
}

/* Copies the result to the original write, releases the queues, starts sending the view updates and
 * frees `w`. Does not call the original's `done`. */
static void finish_write(struct repl *repl, struct view_write *w)
{
    int rc = w->store_op.rc;

    leave_queues(repl->view_writes, w);
    w->original->rc = rc;
    if (rc != BASE_OK)
        w->original->err = w->store_op.err;

    /* The existing rows could not be read because of local corruption. The sender would take
     * CORRUPT to mean that its mutations are malformed, and would discard them. Report UNAVAILABLE
     * instead, so that it stores them as a hint. */
    if (rc == BASE_E_CORRUPT && !w->writing)
        w->original->rc = w->original->err.code = BASE_E_UNAVAILABLE;

    end_group(repl, w, rc);

    /* After a failure, the replay of the intent completes the write. */
    if (w->intent)
        repli_batchlog_on_written(repl, w->intent, w->is_begun ? BASE_OK : rc);
    if (w->intent && rc == BASE_OK)
        repli_batch_notify_done(repl, repl->config.host_id, w->intent_head);
    view_write_free(w);
}

/* Starts the queued writes that no other write blocks any longer, and completes those that end at
 * once. */
static void run_ready(struct repl *repl)
{
    struct repli_view_writes *views = repl->view_writes;
    for (struct view_write *w; (w = STAILQ_FIRST(&views->ready)) != NULL;) {
        struct repl_store_op *original = w->original;
        BASE_ASSERT(w->blocked_queue_count == 0);
        STAILQ_REMOVE_HEAD(&views->ready, ready_link);
        if (advance_write(repl, w) == REPL_PENDING)
            continue;
        finish_write(repl, w);
        original->done(original);
    }
}

static void store_op_done(struct repl_store_op *op)
{
    struct view_write *w = BASE_CONTAINER(op, struct view_write, store_op);
    struct repl *repl = op->repl;
    struct repl_store_op *original = w->original;
    if (advance_write(repl, w) == REPL_PENDING)
        return;
    finish_write(repl, w);
    original->done(original);
    run_ready(repl);
}

/* Accepting a write. */

static struct view_write *view_write_new(struct repl *repl, struct repl_store_op *original)
{
    struct view_write *w = calloc(1, sizeof *w);
    if (!w)
        return NULL;
    w->original = original;
    if (original->timeout_ns && !original->is_repair && !original->is_streamed)
        w->deadline_ns = repli_now(repl) + original->timeout_ns;
    w->schema = model_schema_acquire(repl->schema);
    base_arena_init(&w->arena);
    base_buf_init(&w->updates_bytes, REPLI_BODY_SIZE_MAX);
    base_buf_init(&w->group, SIZE_MAX);
    w->updates.out = &w->updates_bytes;
    w->updates.cursor = &w->cursor;
    base_buf_init(&w->cursor.ckey, MODEL_CKEY_LEN_MAX);
    base_arena_init(&w->cursor.arena);

    const size_t size = PIECE_BYTES_MIN + PIECE_FACTOR * original->group.len;
    w->updates.size_max =
        size < repl->config.view_updates_size_max ? size : repl->config.view_updates_size_max;
    return w;
}

/* Sets *out to a new, queued view_write for the group's mutations of tables with views, or to NULL
 * if there are none. */
static int enqueue_group(struct repl *repl, struct repl_store_op *op, struct view_write **out)
{
    struct view_write *w = view_write_new(repl, op);
    *out = w;
    if (!w)
        return BASE_E_NOMEM;
    int rc = model_view_find_partitions(repl->schema, op->group, &w->arena, &w->partitions);
    if (rc == BASE_OK && w->partitions)
        rc = join_queues(repl->view_writes, w);
    if (rc == BASE_OK && w->partitions)
        return BASE_OK;
    view_write_free(w);
    *out = NULL;
    return rc;
}

/* Returns true if the group consists of view updates from another replica that this node has
 * already computed and applied itself (invariant 4). */
static bool is_already_applied(const struct repl *repl, struct base_slice group)
{
    struct base_reader in = base_reader(group);
    struct model_mutation m;
    uint8_t id[REPLI_BATCH_ID_LEN];
    if (!model_mutation_decode(&in, &m))
        return false;
    const struct model_table *table = model_schema_table_by_id(repl->schema, m.table_id);
    if (!table || !table->view)
        return false;
    base_digest(group.data, group.len, id);
    return repli_batchlog_is_applied(repl, id);
}

/* Submits a write like the store port's submit(), and also maintains the affected views. */
static enum repl_progress submit_with_views(struct repl *repl, struct repl_store_op *op)
{
    struct view_write *w;

    if (is_already_applied(repl, op->group)) {
        op->rc = BASE_OK;
        return REPL_DONE;
    }

    int rc = enqueue_group(repl, op, &w);
    if (rc != BASE_OK) {
        op->rc = base_err_explain(&op->err, rc, "materialized views");
        return REPL_DONE;
    }
    if (!w)
        return repl->ports.store->ops->submit(repl->ports.store, op);

    if (w->blocked_queue_count || advance_write(repl, w) == REPL_PENDING)
        return REPL_PENDING;
    finish_write(repl, w);
    run_ready(repl); /* A synchronous store may have unblocked queued writes. */
    return REPL_DONE;
}

/* Lifecycle. */

static int updates_open(struct repl *repl, struct base_err *err)
{
    struct repli_view_writes *views = calloc(1, sizeof *views);
    if (!views)
        return base_err_no_memory(err, "cluster: materialized views");
    STAILQ_INIT(&views->ready);
    repl->view_writes = views;
    repl->views_submit = submit_with_views;
    return BASE_OK;
}

static bool updates_are_idle(const struct repl *repl)
{
    return repl->view_writes->count == 0;
}

/* No store operation is pending at this point, so no write is queued or running. */
static void updates_close(struct repl *repl)
{
    struct repli_view_writes *views = repl->view_writes;
    if (!views)
        return;
    BASE_ASSERT(views->count == 0);
    base_hash_fini(&views->tails);
    free(views);
    repl->view_writes = NULL;
}

const struct repli_subsystem repli_view_updates_subsystem = {
    .open = updates_open,
    .is_idle = updates_are_idle,
    .close = updates_close,
};
