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
 *     until the endpoints have the entry, or each replica stores the entry in the same group as its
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
#include "model/row/mutation.h"
#include "model/row/read.h"
#include "model/type/key.h"
#include "replication/core/fences.h"
#include "replication/replication.h"
#include "replication/write/batchlog_private.h"
#include "replication/write/write.h"
#include "ring/members.h"

#define ENTRIES_MAX 262144u /* maximum number of local entries; more are rejected */
#define SCAN_RETRY_NS (UINT64_C(5) * 1000000000u)
#define ID_LEN REPLI_BATCH_ID_LEN
#define OP_COST 512u

const uint8_t repli_batchlog_ckey[1] = {MODEL_KEY_AT};

/* The in-memory index of entries. */

static struct repli_batchlog_entry *find_entry(struct repli_batchlog *subsystem,
                                               const uint8_t id[ID_LEN])
{
    BASE_HASH_FOREACH_MATCH (struct repli_batchlog_entry, entry, &subsystem->entries,
                             base_get_le64(id), by_id)
        if (memcmp(entry->id, id, ID_LEN) == 0)
            return entry;
    return NULL;
}

void repli_batchlog_cancel_replay(struct repli_batchlog *subsystem,
                                  struct repli_batchlog_entry *entry)
{
    if (entry->listed)
        TAILQ_REMOVE(&subsystem->replay_list, entry, replay_link);
    entry->listed = false;
}

void repli_batchlog_schedule_replay(struct repl *repl, struct repli_batchlog_entry *entry)
{
    struct repli_batchlog *subsystem = repl->batchlog;
    repli_batchlog_cancel_replay(subsystem, entry);
    entry->due_ns = repli_now(repl) + 2 * repl->config.write_timeout_ns;
    TAILQ_INSERT_TAIL(&subsystem->replay_list, entry, replay_link);
    entry->listed = true;
    repli_batchlog_arm_replay_timer(repl);
}

static struct repli_batchlog_entry *entry_new(struct repl *repl, const uint8_t id[ID_LEN])
{
    struct repli_batchlog *subsystem = repl->batchlog;
    struct repli_batchlog_entry *entry = calloc(1, sizeof *entry);
    if (!entry)
        return NULL;
    memcpy(entry->id, id, ID_LEN);
    BASE_ASSERT(!find_entry(subsystem, id));
    base_hash_insert(&subsystem->entries, &entry->by_id, base_get_le64(id));
    repl->stats.batches_kept = subsystem->entries.count;
    return entry;
}

static void entry_free(struct repl *repl, struct repli_batchlog_entry *entry)
{
    struct repli_batchlog *subsystem = repl->batchlog;
    base_hash_remove(&subsystem->entries, &entry->by_id);
    repli_batchlog_cancel_replay(subsystem, entry);
    repl->stats.batches_kept = subsystem->entries.count;
    free(entry);
}

/* Writing and deleting rows. */

/* The write of one entry, for a peer or for a batch that this node coordinates. */
struct put_op {
    struct repl_store_op store_op;
    struct repl *repl;
    struct base_buf group;
    struct repli_batchlog_entry *entry;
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
static void init_store_write(const struct repl *repl, struct repl_store_op *store_op,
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
    struct repli_batchlog_entry *list;
    size_t count;
    struct base_buf group;
};

static void finish_delete(struct repl *repl, struct delete_op *f)
{
    for (struct repli_batchlog_entry *entry = f->list, *next; entry; entry = next) {
        next = entry->next_deleted;
        entry->busy = false;
        if (f->store_op.rc == BASE_OK)
            entry_free(repl, entry);
        else /* the row remains; the deletion is retried after a replay */
            repli_batchlog_schedule_replay(repl, entry);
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
static bool delete_add(struct repl *repl, struct delete_op *f, struct repli_batchlog_entry *entry)
{
    struct model_deletion deletion = {repli_take_sequence(repl), repli_now_s(repl)};
    struct base_buf pkey;
    BASE_ASSERT(!entry->busy && entry->stored);
    base_buf_init(&pkey, REPLI_BATCHLOG_PKEY_MAX);
    int rc = model_pkey_put(base_slice(entry->id, ID_LEN), &pkey);
    if (rc == BASE_OK)
        rc = model_mutation_put(&f->group, repl_batches_table_id, base_buf_view(&pkey), deletion,
                                (struct base_slice){0}, NULL, 0, NULL, 0);
    base_buf_fini(&pkey);
    if (rc != BASE_OK) {
        repli_batchlog_schedule_replay(repl, entry);
        return false;
    }
    repli_batchlog_cancel_replay(repl->batchlog, entry);
    entry->busy = true;
    entry->next_deleted = f->list;
    f->list = entry;
    f->count++;
    return true;
}

static struct delete_op *delete_op_new(struct repl *repl)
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
    init_store_write(repl, &f->store_op, base_buf_view(&f->group), f->count, delete_done);
    if (repli_store_submit(repl, &f->store_op) == REPL_DONE)
        finish_delete(repl, f);
}

void repli_batchlog_delete_entry(struct repl *repl, struct repli_batchlog_entry *entry)
{
    struct delete_op *f = delete_op_new(repl);
    if (!f) {
        repli_batchlog_schedule_replay(repl, entry);
        return;
    }
    (void)delete_add(repl, f, entry);
    delete_submit(repl, f);
}

/* Storing entries. */

int repli_batchlog_put(struct repl *repl, const uint8_t head[REPLI_BATCH_HEADER_LEN],
                       size_t mutation_count, struct base_slice mutations, struct base_buf *out,
                       struct repli_batchlog_entry **entry)
{
    struct base_buf value, pkey;
    base_buf_init(&value, SIZE_MAX);
    base_buf_init(&pkey, REPLI_BATCHLOG_PKEY_MAX);
    *entry = NULL;
    int rc = repl->batchlog->entries.count < ENTRIES_MAX ? BASE_OK : BASE_E_OVERLOADED;
    if (rc == BASE_OK)
        rc = repli_deferred_value_put(&value, (int64_t)base_get_le64(head + ID_LEN), mutation_count,
                                      mutations);
    if (rc == BASE_OK)
        rc = model_pkey_put(base_slice(head, ID_LEN), &pkey);
    if (rc == BASE_OK) /* use local time, so that a later local deletion supersedes the row */
        rc = repli_internal_row_put(out, repl_batches_table_id, base_buf_view(&pkey),
                                    base_slice(repli_batchlog_ckey, 1), repli_take_sequence(repl),
                                    0, base_buf_view(&value));
    base_buf_fini(&value);
    base_buf_fini(&pkey);
    if (rc == BASE_OK) {
        *entry = entry_new(repl, head);
        rc = *entry ? BASE_OK : BASE_E_NOMEM;
    }
    if (rc == BASE_OK)
        (*entry)->busy = true;
    return rc;
}

/* Returns whether a store write that failed with `rc` may have taken effect nevertheless. */
static bool may_be_stored(int rc)
{
    return rc == BASE_E_IO || rc == BASE_E_INTERNAL;
}

void repli_batchlog_on_written(struct repl *repl, struct repli_batchlog_entry *entry, int rc)
{
    BASE_ASSERT(entry->busy && !entry->stored);
    entry->busy = false;
    if (rc != BASE_OK && !may_be_stored(rc)) {
        entry_free(repl, entry);
        return;
    }
    entry->stored = true;
    if (entry->done)
        repli_batchlog_delete_entry(repl, entry);
    else
        repli_batchlog_schedule_replay(repl, entry);
}

void repli_batchlog_mark_applied(struct repl *repl, struct repli_batchlog_entry *entry)
{
    BASE_ASSERT(!entry->stored);
    entry->applied_epoch = repl_epoch(repl);
}

static void finish_put(struct repl *repl, struct put_op *op)
{
    int rc = op->store_op.rc;
    repli_batchlog_on_written(repl, op->entry, rc);
    if (op->in && rc == BASE_OK)
        repli_reply(repl, op->in, (struct base_slice){0});
    else if (op->in)
        repli_reply_failure(repl, op->in, rc, (struct base_slice){0}, op->store_op.err.text);
    if (op->admitted)
        repli_release_admission(repl, op->admitted);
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
static int store_batch(struct repl *repl, struct put_op *op,
                       const uint8_t head[REPLI_BATCH_HEADER_LEN], size_t mutation_count,
                       struct base_slice mutations)
{
    BASE_TRY(repli_batchlog_put(repl, head, mutation_count, mutations, &op->group, &op->entry));
    init_store_write(repl, &op->store_op, base_buf_view(&op->group), 1, put_done);
    if (repli_store_submit(repl, &op->store_op) == REPL_DONE)
        finish_put(repl, op);
    return BASE_OK;
}

enum repli_batchlog_entry_state repli_batchlog_get_state(const struct repl *repl,
                                                         const uint8_t id[ID_LEN])
{
    const struct repli_batchlog_entry *entry = find_entry(repl->batchlog, id);
    return !entry          ? REPLI_BATCHLOG_ABSENT
           : entry->stored ? REPLI_BATCHLOG_STORED
                           : REPLI_BATCHLOG_WRITING;
}

bool repli_batchlog_is_applied(const struct repl *repl, const uint8_t id[ID_LEN])
{
    const struct repli_batchlog_entry *entry = find_entry(repl->batchlog, id);
    return entry && entry->stored && entry->applied_epoch &&
           entry->applied_epoch >= repl->ring->placement_epoch;
}

int repli_batchlog_record(struct repl *repl, const uint8_t head[REPLI_BATCH_HEADER_LEN],
                          uint64_t accepted_epoch, size_t mutation_count,
                          struct base_slice mutations, struct base_buf *group,
                          struct repli_batchlog_entry **out)
{
    int rc = base_buf_reserve(group, 2 * mutations.len + REPLI_BATCH_RECORD_OVERHEAD);
    struct base_buf stamped;
    base_buf_init(&stamped, SIZE_MAX);
    *out = NULL;
    if (rc == BASE_OK)
        rc = model_mutations_put_with_epoch(&stamped, mutations, accepted_epoch);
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
    if (body.len > REPLI_BATCH_HEADER_LEN)
        mutations =
            base_slice(body.data + REPLI_BATCH_HEADER_LEN, body.len - REPLI_BATCH_HEADER_LEN);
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
        repli_release_admission(repl, cost);
    repli_reply_failure(repl, in, rc, (struct base_slice){0}, text);
}

bool repli_batchlog_delete_completed(struct repl *repl, struct base_slice ids)
{
    struct delete_op *f = delete_op_new(repl);
    if (!f || ids.len == 0 || ids.len % ID_LEN != 0) {
        free(f);
        return !f; /* if out of memory, the batches will be replayed instead */
    }
    for (size_t at = 0; at < ids.len; at += ID_LEN) {
        struct repli_batchlog_entry *entry = find_entry(repl->batchlog, ids.data + at);
        if (!entry)
            continue;
        entry->done = true;
        if (!entry->busy)
            (void)delete_add(repl, f, entry);
    }
    delete_submit(repl, f);
    return true;
}

static void handle_done(struct repl *repl, struct repl_inbound *in)
{
    if (repli_batchlog_delete_completed(repl, in->message.body))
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
    enum repli_batchlog_entry_state state =
        in->message.body.len < ID_LEN ? REPLI_BATCHLOG_ABSENT
                                      : repli_batchlog_get_state(repl, in->message.body.data);
    if (rc != BASE_OK)
        repli_reply_failure(repl, in, rc, (struct base_slice){0}, err.text);
    else if (state == REPLI_BATCHLOG_STORED) /* duplicate request */
        repli_reply(repl, in, (struct base_slice){0});
    else if (state == REPLI_BATCHLOG_WRITING)
        repli_drop(repl, in);
    else
        handle_batch(repl, in);
}

int repli_batchlog_store_local(struct repl *repl, struct repli_batch_endpoint *endpoint)
{
    struct repli_logged_batch *batch = endpoint->batch;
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
    struct model_read cmd;
    struct base_buf ids;
};

/* Collects the ids of all live entries. May block; uses only the operation's own memory. */
static int collect_ids(struct repl_store_op *store_op, struct model_source *source,
                       struct base_err *err)
{
    struct scan_op *scan = BASE_CONTAINER(store_op, struct scan_op, store_op);
    struct base_buf id;
    int rc = BASE_OK;
    base_buf_init(&id, 256);
    while (rc == BASE_OK) {
        struct model_partition partition;
        struct model_item item;
        struct base_slice value;
        rc = source->ops->partition(source, &partition, err);
        if (rc != BASE_OK || partition.pkey.len == 0)
            break;
        rc = source->ops->next(source, &item, err);
        base_buf_reset(&id);
        if (rc == BASE_OK && item.kind == MODEL_ITEM_ROW &&
            repli_internal_row_get(item.row, scan->cmd.now_s, &value) &&
            model_pkey_decode(partition.pkey, &id, NULL) == BASE_OK && id.len == ID_LEN)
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
        struct repli_batchlog_entry *entry = entry_new(repl, scan->ids.data + at);
        if (entry) {
            entry->stored = true;
            repli_batchlog_schedule_replay(repl, entry);
        } else {
            rc = BASE_E_NOMEM;
        }
    }
    subsystem->scanned = rc == BASE_OK;
    if (rc != BASE_OK && !repl->closing) {
        base_logf(repl->ports.log, BASE_LOG_WARN, "batchlog: cannot read the entries: %s",
                  rc == BASE_E_NOMEM ? "out of memory" : scan->store_op.err.text);
        repli_timer_arm_after(repl, &subsystem->scan_timer, SCAN_RETRY_NS);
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
        repli_timer_arm_after(repl, timer, SCAN_RETRY_NS);
        return;
    }
    op->repl = repl;
    base_buf_init(&op->ids, SIZE_MAX);
    op->cmd = MODEL_READ_INIT;
    op->cmd.table_id = repl_batches_table_id;
    op->cmd.slices = model_slices_all;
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
        repli_timer_arm_after(repl, &repl->batchlog->scan_timer, SCAN_RETRY_NS);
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
    BASE_HASH_FOREACH (struct repli_batchlog_entry, entry, &subsystem->entries, by_id) {
        BASE_ASSERT(!entry->busy);
        base_hash_remove(&subsystem->entries, &entry->by_id);
        free(entry);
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
