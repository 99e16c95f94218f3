/* The batchlog (Cassandra: BatchlogManager). It ensures that either all or none of a batch's
 * partitions are eventually written, even if the coordinator dies (replication/write/README.md).
 * This file is the endpoint side; the coordinator side is in logged_batch.c.
 *
 * The coordinator first stores the batch durably on two other live members, the batchlog endpoints
 * (BATCH). It then sends the mutations to their replicas. When every replica has acknowledged or
 * has a hint, it notifies the endpoints to delete the entry (BATCH_DONE). An endpoint that still
 * has the entry after twice the write timeout replays it as a coordinator, and deletes it once
 * every replica has acknowledged or has a hint.
 *
 * If all partitions have the same replicas, those replicas are the endpoints. Each writes the entry
 * and the batch's mutations in one group (WRITE_BATCH, repli_batchlog_record()).
 *
 * An entry is a row of repl_batches_table_id. The partition key is the batch id, the clustering key
 * is empty, and the only cell holds the creation time, the mutation count and the mutations. The
 * endpoint loads all ids into memory with one scan at startup, so it never has to search the table.
 *
 * Invariants and crash behaviour:
 *  1. No replica has part of a batch that no endpoint has. Either nothing is sent to the replicas
 *     until all endpoints have the entry, or each replica stores the entry in the same group as its
 *     writes. If the coordinator dies, either some endpoint has the batch and replays it, or none
 *     has it and it has no effect. Both outcomes are atomic.
 *  2. An endpoint deletes an entry only on BATCH_DONE or after a successful replay. If the
 *     coordinator dies after the first replica has the write, the batch is replayed. If an endpoint
 *     dies, the row is in its commit log and the startup scan finds it.
 *  3. Replay is idempotent, because the mutations carry their timestamps.
 *  4. Replay skips mutations that are older than their table's gc_grace_seconds, belong to a
 *     dropped table or precede a truncation (repli_deferred_next()). */
#include <stdlib.h>

#include "base/log.h"
#include "base/row/mutation.h"
#include "base/row/read.h"
#include "base/type/key.h"
#include "replication/core/fences.h"
#include "replication/replication.h"
#include "replication/write/batchlog_private.h"
#include "replication/write/write.h"
#include "ring/members.h"

#define ENTRIES_MAX 262144u /* maximum number of local entries; more are rejected */
#define SCAN_AGAIN_NS (UINT64_C(5) * 1000000000u)
#define ID_LEN REPLI_BATCH_ID_LEN
#define OP_COST 512u

const uint8_t repli_deferred_ckey[1] = {BASE_KEY_AT};

/* The in-memory index of entries. */

static struct repli_deferred *find_entry(struct repli_batchlog *subsystem, const uint8_t id[ID_LEN])
{
    BASE_HASH_FOREACH_MATCH (struct repli_deferred, kept, &subsystem->entries, base_get_le64(id),
                             by_id)
        if (memcmp(kept->id, id, ID_LEN) == 0)
            return kept;
    return NULL;
}

void repli_deferred_unlist(struct repli_batchlog *subsystem, struct repli_deferred *kept)
{
    if (kept->listed)
        TAILQ_REMOVE(&subsystem->replay_list, kept, replay_link);
    kept->listed = false;
}

void repli_deferred_schedule_replay(struct repl *repl, struct repli_deferred *kept)
{
    struct repli_batchlog *subsystem = repl->batchlog;
    repli_deferred_unlist(subsystem, kept);
    kept->due_ns = repli_now(repl) + 2 * repl->config.write_timeout_ns;
    TAILQ_INSERT_TAIL(&subsystem->replay_list, kept, replay_link);
    kept->listed = true;
    repli_batchlog_arm(repl);
}

static struct repli_deferred *entry_new(struct repl *repl, const uint8_t id[ID_LEN])
{
    struct repli_batchlog *subsystem = repl->batchlog;
    struct repli_deferred *kept = calloc(1, sizeof *kept);
    if (!kept)
        return NULL;
    memcpy(kept->id, id, ID_LEN);
    BASE_ASSERT(!find_entry(subsystem, id));
    base_hash_insert(&subsystem->entries, &kept->by_id, base_get_le64(id));
    repl->stats.batches_kept = subsystem->entries.count;
    return kept;
}

static void entry_free(struct repl *repl, struct repli_deferred *kept)
{
    struct repli_batchlog *subsystem = repl->batchlog;
    base_hash_remove(&subsystem->entries, &kept->by_id);
    repli_deferred_unlist(subsystem, kept);
    repl->stats.batches_kept = subsystem->entries.count;
    free(kept);
}

/* Writing and deleting rows. */

/* The write of one entry, for a peer or for a batch that this node coordinates. */
struct put_op {
    struct repl_store_op store_op;
    struct repl *repl;
    struct base_buf group;
    struct repli_deferred *kept;
    struct repl_inbound *in;               /* the peer's request, or NULL */
    size_t admitted;                       /* admission cost to release; 0 for a local batch */
    struct repli_batch_endpoint *endpoint; /* the local batch's endpoint, or NULL */
};

static struct put_op *put_op_new(struct repl *repl)
{
    struct put_op *op = calloc(1, sizeof *op);
    if (!op)
        return NULL;
    base_buf_init(&op->group, SIZE_MAX);
    op->repl = repl;
    return op;
}

static void put_op_free(struct put_op *op)
{
    base_buf_fini(&op->group);
    free(op);
}

/* Initializes `store_op` as a commit log write of `count` mutations. Does not submit it. */
static void store_write(const struct repl *repl, struct repl_store_op *store_op,
                        struct base_slice group, size_t count,
                        void (*done)(struct repl_store_op *op))
{
    memset(store_op, 0, sizeof *store_op);
    store_op->kind = REPL_STORE_WRITE;
    store_op->done = done;
    store_op->group = group;
    store_op->mutation_count = count;
    store_op->durability = REPL_DURABLE_LOG;
    store_op->timeout_ns = repl->config.write_timeout_ns;
}

/* Deletion of several entries in one commit log group. */

struct delete_op {
    struct repl_store_op store_op;
    struct repl *repl;
    struct repli_deferred *list;
    size_t count;
    struct base_buf group;
};

static void finish_delete(struct repl *repl, struct delete_op *f)
{
    for (struct repli_deferred *kept = f->list, *next; kept; kept = next) {
        next = kept->next_deleted;
        kept->busy = false;
        if (f->store_op.rc == BASE_OK)
            entry_free(repl, kept);
        else /* the row remains; the deletion is retried after a replay */
            repli_deferred_schedule_replay(repl, kept);
    }
    base_buf_fini(&f->group);
    free(f);
}

static void delete_done(struct repl_store_op *store_op)
{
    struct delete_op *f = BASE_CONTAINER(store_op, struct delete_op, store_op);
    finish_delete(f->repl, f);
}

/* Adds the entry to the group of deletions. Returns false if out of memory, in which case the
 * deletion is retried after the batch's replay. */
static bool delete_add(struct repl *repl, struct delete_op *f, struct repli_deferred *kept)
{
    struct base_deletion deletion = {repli_take_sequence(repl), repli_now_s(repl)};
    struct base_buf pkey;
    BASE_ASSERT(!kept->busy && kept->stored);
    base_buf_init(&pkey, REPLI_DEFERRED_PKEY_MAX);
    int rc = base_pkey_put(base_slice(kept->id, ID_LEN), &pkey);
    if (rc == BASE_OK)
        rc = base_mutation_put(&f->group, repl_batches_table_id, base_buf_view(&pkey), deletion,
                               (struct base_slice){0}, NULL, 0, NULL, 0);
    base_buf_fini(&pkey);
    if (rc != BASE_OK) {
        repli_deferred_schedule_replay(repl, kept);
        return false;
    }
    repli_deferred_unlist(repl->batchlog, kept);
    kept->busy = true;
    kept->next_deleted = f->list;
    f->list = kept;
    f->count++;
    return true;
}

static struct delete_op *delete_begin(struct repl *repl)
{
    struct delete_op *f = calloc(1, sizeof *f);
    if (!f)
        return NULL;
    f->repl = repl;
    base_buf_init(&f->group, SIZE_MAX);
    return f;
}

static void delete_submit(struct repl *repl, struct delete_op *f)
{
    if (f->count == 0) {
        base_buf_fini(&f->group);
        free(f);
        return;
    }
    store_write(repl, &f->store_op, base_buf_view(&f->group), f->count, delete_done);
    if (repli_store_submit(repl, &f->store_op) == REPL_DONE)
        finish_delete(repl, f);
}

void repli_deferred_delete(struct repl *repl, struct repli_deferred *kept)
{
    struct delete_op *f = delete_begin(repl);
    if (!f) {
        repli_deferred_schedule_replay(repl, kept);
        return;
    }
    (void)delete_add(repl, f, kept);
    delete_submit(repl, f);
}

/* Storing entries. */

int repli_batchlog_put(struct repl *repl, const uint8_t head[REPLI_BATCH_HEAD],
                       size_t mutation_count, struct base_slice mutations, struct base_buf *out,
                       struct repli_deferred **kept)
{
    struct base_buf value, pkey;
    base_buf_init(&value, SIZE_MAX);
    base_buf_init(&pkey, REPLI_DEFERRED_PKEY_MAX);
    *kept = NULL;
    int rc = repl->batchlog->entries.count < ENTRIES_MAX ? BASE_OK : BASE_E_OVERLOADED;
    if (rc == BASE_OK)
        rc = repli_deferred_value_put(&value, (int64_t)base_get_le64(head + ID_LEN), mutation_count,
                                      mutations);
    if (rc == BASE_OK)
        rc = base_pkey_put(base_slice(head, ID_LEN), &pkey);
    if (rc == BASE_OK) /* use local time, so that a later local deletion supersedes the row */
        rc = repli_internal_row_put(out, repl_batches_table_id, base_buf_view(&pkey),
                                    base_slice(repli_deferred_ckey, 1), repli_take_sequence(repl),
                                    0, base_buf_view(&value));
    base_buf_fini(&value);
    base_buf_fini(&pkey);
    if (rc == BASE_OK) {
        *kept = entry_new(repl, head);
        rc = *kept ? BASE_OK : BASE_E_NOMEM;
    }
    if (rc == BASE_OK)
        (*kept)->busy = true;
    return rc;
}

/* Returns whether a store write that failed with `rc` may have taken effect nevertheless. */
static bool may_be_stored(int rc)
{
    return rc == BASE_E_IO || rc == BASE_E_INTERNAL;
}

void repli_batchlog_written(struct repl *repl, struct repli_deferred *kept, int rc)
{
    BASE_ASSERT(kept->busy && !kept->stored);
    kept->busy = false;
    if (rc != BASE_OK && !may_be_stored(rc)) {
        entry_free(repl, kept);
        return;
    }
    kept->stored = true;
    if (kept->done)
        repli_deferred_delete(repl, kept);
    else
        repli_deferred_schedule_replay(repl, kept);
}

void repli_batchlog_applied(struct repl *repl, struct repli_deferred *kept)
{
    BASE_ASSERT(!kept->stored);
    kept->applied_epoch = repl_epoch(repl);
}

static void finish_put(struct repl *repl, struct put_op *op)
{
    int rc = op->store_op.rc;
    repli_batchlog_written(repl, op->kept, rc);
    if (op->in && rc == BASE_OK)
        repli_reply(repl, op->in, (struct base_slice){0});
    else if (op->in)
        repli_reply_failure(repl, op->in, rc, (struct base_slice){0}, op->store_op.err.text);
    if (op->admitted)
        repli_leave(repl, op->admitted);
    if (op->endpoint)
        repli_batch_endpoint_ended(repl, op->endpoint, rc, !may_be_stored(rc));
    put_op_free(op);
}

static void put_done(struct repl_store_op *store_op)
{
    struct put_op *op = BASE_CONTAINER(store_op, struct put_op, store_op);
    finish_put(op->repl, op);
}
/* Starts writing an entry for the requester named in `op`. Takes ownership of `op` on success. On
 * failure nothing is stored and the caller still owns it. */
static int store_batch(struct repl *repl, struct put_op *op, const uint8_t head[REPLI_BATCH_HEAD],
                       size_t mutation_count, struct base_slice mutations)
{
    int rc = repli_batchlog_put(repl, head, mutation_count, mutations, &op->group, &op->kept);
    if (rc != BASE_OK)
        return rc;
    store_write(repl, &op->store_op, base_buf_view(&op->group), 1, put_done);
    if (repli_store_submit(repl, &op->store_op) == REPL_DONE)
        finish_put(repl, op);
    return BASE_OK;
}

enum repli_deferred_state repli_batchlog_find(const struct repl *repl, const uint8_t id[ID_LEN])
{
    const struct repli_deferred *kept = find_entry(repl->batchlog, id);
    return !kept          ? REPLI_DEFERRED_ABSENT
           : kept->stored ? REPLI_DEFERRED_STORED
                          : REPLI_DEFERRED_WRITING;
}

bool repli_batchlog_is_applied(const struct repl *repl, const uint8_t id[ID_LEN])
{
    const struct repli_deferred *kept = find_entry(repl->batchlog, id);
    return kept && kept->stored && kept->applied_epoch && kept->applied_epoch >= repl->ring->fence;
}

int repli_batchlog_record(struct repl *repl, const uint8_t head[REPLI_BATCH_HEAD],
                          uint64_t accepted_epoch, size_t mutation_count,
                          struct base_slice mutations, struct base_buf *group,
                          struct repli_deferred **out)
{
    int rc = base_buf_reserve(group, 2 * mutations.len + REPLI_BATCH_RECORD_OVERHEAD);
    struct base_buf stamped;
    base_buf_init(&stamped, SIZE_MAX);
    *out = NULL;
    if (rc == BASE_OK)
        rc = repli_put_stamped(repl, &stamped, mutations, accepted_epoch);
    if (rc == BASE_OK)
        rc = repli_batchlog_put(repl, head, mutation_count, base_buf_view(&stamped), group, out);
    base_buf_fini(&stamped);
    if (rc == BASE_OK)
        rc = base_buf_put_slice(group, mutations);
    if (rc != BASE_OK && *out) {
        entry_free(repl, *out);
        *out = NULL;
    }
    return rc;
}

static void handle_batch(struct repl *repl, struct repl_inbound *in)
{
    struct base_slice body = in->message.body, mutations = {0};
    size_t count, cost = body.len + OP_COST;
    struct put_op *op = NULL;
    bool admitted = false;
    const char *text = "malformed batch";
    if (body.len > REPLI_BATCH_HEAD)
        mutations = base_slice(body.data + REPLI_BATCH_HEAD, body.len - REPLI_BATCH_HEAD);
    int rc = repli_mutations_check(mutations, &count) ? BASE_OK : BASE_E_CORRUPT;
    if (rc == BASE_OK) {
        admitted = repli_admit(repl, cost);
        rc = admitted ? BASE_OK : BASE_E_OVERLOADED;
        text = "too many requests are in flight on this node";
    }
    if (rc == BASE_OK) {
        op = put_op_new(repl);
        rc = op ? BASE_OK : BASE_E_NOMEM;
        text = "out of memory";
    }
    if (rc == BASE_OK) {
        op->in = in;
        op->admitted = cost;
        rc = store_batch(repl, op, body.data, count, mutations);
        text = "cannot store the batchlog entry";
    }
    if (rc == BASE_OK)
        return;
    if (op)
        put_op_free(op);
    if (admitted)
        repli_leave(repl, cost);
    repli_reply_failure(repl, in, rc, (struct base_slice){0}, text);
}

bool repli_batchlog_done(struct repl *repl, struct base_slice ids)
{
    struct delete_op *f = delete_begin(repl);
    if (!f || ids.len == 0 || ids.len % ID_LEN != 0) {
        free(f);
        return !f; /* if out of memory, the batches will be replayed instead */
    }
    for (size_t at = 0; at < ids.len; at += ID_LEN) {
        struct repli_deferred *kept = find_entry(repl->batchlog, ids.data + at);
        if (!kept)
            continue;
        kept->done = true;
        if (!kept->busy)
            (void)delete_add(repl, f, kept);
    }
    delete_submit(repl, f);
    return true;
}

static void handle_done(struct repl *repl, struct repl_inbound *in)
{
    if (repli_batchlog_done(repl, in->message.body))
        repli_reply(repl, in, (struct base_slice){0});
    else
        repli_reply_failure(repl, in, BASE_E_CORRUPT, (struct base_slice){0},
                            "malformed list of batch ids");
}

static void batchlog_handle(struct repl *repl, struct repl_inbound *in)
{
    struct base_err err = {0};
    if (in->message.verb == REPL_VERB_BATCH_DONE) {
        handle_done(repl, in);
        return;
    }
    int rc = repli_write_check_allowed(repl, false, &err);
    enum repli_deferred_state state = in->message.body.len < ID_LEN
                                          ? REPLI_DEFERRED_ABSENT
                                          : repli_batchlog_find(repl, in->message.body.data);
    if (rc != BASE_OK)
        repli_reply_failure(repl, in, rc, (struct base_slice){0}, err.text);
    else if (state == REPLI_DEFERRED_STORED) /* duplicate request */
        repli_reply(repl, in, (struct base_slice){0});
    else if (state == REPLI_DEFERRED_WRITING)
        repli_drop(repl, in);
    else
        handle_batch(repl, in);
}

int repli_batchlog_store_local(struct repl *repl, struct repli_batch_endpoint *endpoint)
{
    struct repli_batch *batch = endpoint->batch;
    struct put_op *op = put_op_new(repl);
    const size_t head = sizeof batch->head;
    if (!op)
        return BASE_E_NOMEM;
    op->endpoint = endpoint;
    int rc = store_batch(repl, op, batch->head, batch->mutation_count,
                         base_slice(batch->body.data + head, batch->body.len - head));
    if (rc != BASE_OK)
        put_op_free(op);
    return rc;
}

/* The table scan, at startup and after corruption. */

struct scan_op {
    struct repl_store_op store_op;
    struct repl *repl;
    struct base_read cmd;
    struct base_buf ids;
};

/* Collects the ids of all live entries. May block; uses only the operation's own memory. */
static int collect_ids(struct repl_store_op *store_op, struct base_source *source,
                       struct base_err *err)
{
    struct scan_op *scan = BASE_CONTAINER(store_op, struct scan_op, store_op);
    struct base_buf id;
    int rc = BASE_OK;
    base_buf_init(&id, 256);
    while (rc == BASE_OK) {
        struct base_partition partition;
        struct base_item item;
        struct base_slice value;
        rc = source->ops->partition(source, &partition, err);
        if (rc != BASE_OK || partition.pkey.len == 0)
            break;
        rc = source->ops->next(source, &item, err);
        base_buf_reset(&id);
        if (rc == BASE_OK && item.kind == BASE_ITEM_ROW &&
            repli_internal_row_get(item.row, scan->cmd.now_s, &value) &&
            base_pkey_decode(partition.pkey, &id, NULL) == BASE_OK && id.len == ID_LEN)
            rc = base_buf_put(&scan->ids, id.data, ID_LEN);
    }
    base_buf_fini(&id);
    return rc;
}

/* Adds the ids that the scan found to the index and schedules their replay, or retries the scan
 * later. Frees `scan`. */
static void scanned(struct repl *repl, struct scan_op *scan)
{
    struct repli_batchlog *subsystem = repl->batchlog;
    int rc = scan->store_op.rc;
    for (size_t at = 0; rc == BASE_OK && at < scan->ids.len; at += ID_LEN) {
        if (find_entry(subsystem, scan->ids.data + at)) /* added during the scan */
            continue;
        struct repli_deferred *kept = entry_new(repl, scan->ids.data + at);
        if (kept) {
            kept->stored = true;
            repli_deferred_schedule_replay(repl, kept);
        } else {
            rc = BASE_E_NOMEM;
        }
    }
    subsystem->scanned = rc == BASE_OK;
    if (rc != BASE_OK && !repl->closing) {
        base_logf(repl->ports.log, BASE_LOG_WARN, "batchlog: cannot read the entries: %s",
                  rc == BASE_E_NOMEM ? "out of memory" : scan->store_op.err.text);
        repli_timer_arm_after(repl, &subsystem->scan_timer, SCAN_AGAIN_NS);
    }
    base_buf_fini(&scan->ids);
    free(scan);
}

static void scan_done(struct repl_store_op *store_op)
{
    struct scan_op *scan = BASE_CONTAINER(store_op, struct scan_op, store_op);
    scanned(scan->repl, scan);
}

static void scan(struct repl *repl, struct repli_timer *timer)
{
    struct scan_op *op = calloc(1, sizeof *op);
    if (!op) {
        repli_timer_arm_after(repl, timer, SCAN_AGAIN_NS);
        return;
    }
    op->repl = repl;
    base_buf_init(&op->ids, SIZE_MAX);
    op->cmd = BASE_READ_INIT;
    op->cmd.table_id = repl_batches_table_id;
    op->cmd.slices = base_slices_all;
    op->cmd.epoch = repl_epoch(repl);
    op->cmd.now_s = repli_now_s(repl);
    op->store_op.kind = REPL_STORE_READ;
    op->store_op.cmd = &op->cmd;
    op->store_op.consume = collect_ids;
    op->store_op.done = scan_done;
    if (repli_store_submit(repl, &op->store_op) == REPL_DONE)
        scanned(repl, op);
}

/* Rescans the table while it has a fence, that is, a range in which corruption has lost data. The
 * lost block may have held the tombstones of finished batches, whose rows are then visible
 * again. */
static void batchlog_on_fences(struct repl *repl)
{
    if (repli_table_has_fence(repl, repl_batches_table_id))
        repli_timer_arm_after(repl, &repl->batchlog->scan_timer, SCAN_AGAIN_NS);
}

/* Subsystem lifecycle. */

static int batchlog_open(struct repl *repl, struct base_err *err)
{
    repl->batchlog = calloc(1, sizeof *repl->batchlog);
    if (!repl->batchlog)
        return base_err_no_memory(err, "cluster: batchlog");
    TAILQ_INIT(&repl->batchlog->replay_list);
    repl->batchlog->timer.fired = repli_batchlog_replay_due;
    repl->batchlog->scan_timer.fired = scan;
    return BASE_OK;
}

static void batchlog_start(struct repl *repl)
{
    if (repli_is_coordinator_only(repl))
        return;
    scan(repl, &repl->batchlog->scan_timer);
}

/* No entry is busy at this point: no store operation is pending, and closing coordinator.c has
 * ended the writes of all replays. */
static void batchlog_close(struct repl *repl)
{
    struct repli_batchlog *subsystem = repl->batchlog;
    if (!subsystem)
        return;
    repli_timer_disarm(repl, &subsystem->timer);
    repli_timer_disarm(repl, &subsystem->scan_timer);
    BASE_HASH_FOREACH (struct repli_deferred, kept, &subsystem->entries, by_id) {
        BASE_ASSERT(!kept->busy);
        base_hash_remove(&subsystem->entries, &kept->by_id);
        free(kept);
    }
    base_hash_fini(&subsystem->entries);
    free(subsystem);
    repl->batchlog = NULL;
}

const struct repli_subsystem repli_batchlog_subsystem = {
    .open = batchlog_open,
    .start = batchlog_start,
    .close = batchlog_close,
    .handle = batchlog_handle,
    .on_fences = batchlog_on_fences,
};
