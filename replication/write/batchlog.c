/* The batchlog (Cassandra: BatchlogManager). It ensures that either all or none of a batch's
 * partitions are eventually written, even if the coordinator dies (replication/write/README.md).
 * This file is the endpoint side; the coordinator side is in logged_batch.c.
 *
 * The coordinator first stores the batch durably on two other live members, the batchlog endpoints
 * (BATCH). It then sends the mutations to their replicas. When the write or a hint is durable for
 * every replica, it notifies the endpoints to delete the entry (BATCH_DONE). An endpoint that still
 * has the entry after twice the write timeout replays it as a coordinator, and deletes it under
 * the same condition.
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
 *     until the endpoints have synced the entry, or each replica stores it in one group with its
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
#include "replication/core/space.h"
#include "replication/replication.h"
#include "replication/write/batchlog_private.h"
#include "replication/write/write_private.h"
#include "ring/members.h"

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

/* Returns how long an entry waits for its replay. With several data centres the first wait is
 * short, because a client that has exited leaves the other ones without its batch until then. The
 * members of each wait for different times, so that the first can spare the others their replay. */
static uint64_t get_replay_delay_ns(const struct repl *repl,
                                    const struct repli_batchlog_entry *entry)
{
    const uint64_t timeout_ns = repl->config.write_timeout_ns;
    if (!repl->has_several_dcs)
        return 2 * timeout_ns;

    unsigned rank = 0;
    for (int i = repli_self_index(repl); i > 0; i--)
        rank += !repli_is_remote(repl, &repl->ring->members[i - 1]);

    const uint64_t short_ns = timeout_ns / 5 + entry->new_len * REPLI_REMOTE_NS_PER_BYTE;
    return (entry->new_len && short_ns < 2 * timeout_ns ? short_ns : 2 * timeout_ns) +
           rank % 4 * timeout_ns / 20;
}

void repli_batchlog_schedule_replay(struct repl *repl, struct repli_batchlog_entry *entry)
{
    struct repli_batchlog *subsystem = repl->batchlog;
    repli_batchlog_cancel_replay(subsystem, entry);
    entry->due_ns = repli_now(repl) + get_replay_delay_ns(repl, entry);
    entry->new_len = 0;

    struct repli_batchlog_entry *previous = TAILQ_LAST(&subsystem->replay_list, repli_replay_list);
    while (previous && previous->due_ns > entry->due_ns)
        previous = TAILQ_PREV(previous, repli_replay_list, replay_link);
    if (previous)
        TAILQ_INSERT_AFTER(&subsystem->replay_list, previous, entry, replay_link);
    else
        TAILQ_INSERT_HEAD(&subsystem->replay_list, entry, replay_link);

    entry->listed = true;
    repli_batchlog_arm_replay_timer(repl);
    repli_lag_refresh_soon(repl);
}

void repli_batchlog_postpone_replay(struct repl *repl, const uint8_t id[ID_LEN],
                                    bool has_progressed)
{
    struct repli_batchlog_entry *entry = find_entry(repl->batchlog, id);
    if (!entry || !entry->listed || (entry->is_postponed && !has_progressed))
        return;

    entry->is_postponed = true;
    repli_batchlog_schedule_replay(repl, entry);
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
    struct base_buf group;
    struct repli_batchlog_entry *entry;
    struct repl_inbound *in;               /* the peer's request, or NULL */
    struct repli_batch_endpoint *endpoint; /* the local batch's endpoint, or NULL */
};

/* Deletion of several entries in one commit log group. */

struct delete_op {
    struct repl_store_op store_op;
    struct repli_batchlog_entry *list;
    size_t count;
    struct base_buf group;
};

static void finish_delete(struct repl_store_op *store_op)
{
    struct delete_op *f = BASE_CONTAINER(store_op, struct delete_op, store_op);
    struct repl *repl = store_op->repl;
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

/* Adds the entry to the group of deletions. If memory runs out, the deletion is retried after the
 * batch's replay. */
static void delete_add(struct repl *repl, struct delete_op *f, struct repli_batchlog_entry *entry)
{
    struct model_deletion deletion = {repli_take_sequence(repl), repli_now_s(repl)};
    uint8_t storage[REPLI_INTERNAL_PKEY_MAX];
    const struct base_slice pkey = repli_internal_pkey(storage, entry->id, ID_LEN);
    BASE_ASSERT(!entry->busy && entry->stored);
    if (model_mutation_put(&f->group, repl_batches_table_id, pkey, deletion, (struct base_slice){0},
                           NULL, 0, NULL, 0) != BASE_OK) {
        repli_batchlog_schedule_replay(repl, entry);
        return;
    }
    repli_batchlog_cancel_replay(repl->batchlog, entry);
    entry->busy = true;
    entry->next_deleted = f->list;
    f->list = entry;
    f->count++;
}

static struct delete_op *delete_op_new(void)
{
    struct delete_op *f = calloc(1, sizeof *f);
    if (f)
        base_buf_init(&f->group, SIZE_MAX);
    return f;
}

static void delete_submit(struct repl *repl, struct delete_op *f)
{
    if (f->count == 0)
        finish_delete(&f->store_op);
    else
        repli_store_write(repl, &f->store_op, &f->group, f->count, REPL_DURABLE_LOG, finish_delete);
}

void repli_batchlog_delete_entry(struct repl *repl, struct repli_batchlog_entry *entry)
{
    struct delete_op *f = delete_op_new();
    if (!f) {
        repli_batchlog_schedule_replay(repl, entry);
        return;
    }
    delete_add(repl, f, entry);
    delete_submit(repl, f);
}

/* Storing entries. */

int repli_batchlog_put(struct repl *repl, const uint8_t head[REPLI_BATCH_HEADER_LEN],
                       size_t mutation_count, struct base_slice mutations, struct base_buf *out,
                       struct repli_batchlog_entry **entry)
{
    uint8_t pkey[REPLI_INTERNAL_PKEY_MAX];
    struct base_buf value;

    *entry = NULL;
    base_buf_init(&value, SIZE_MAX);
    int rc = repli_deferred_value_put(&value, (int64_t)base_get_le64(head + ID_LEN), mutation_count,
                                      mutations);
    if (rc == BASE_OK) /* use local time, so that a later local deletion supersedes the row */
        rc = repli_internal_row_put(out, repl_batches_table_id,
                                    repli_internal_pkey(pkey, head, ID_LEN),
                                    base_slice(repli_batchlog_ckey, 1), repli_take_sequence(repl),
                                    0, base_buf_view(&value));
    base_buf_fini(&value);
    BASE_TRY(rc);

    if (!(*entry = entry_new(repl, head)))
        return BASE_E_NOMEM;
    (*entry)->busy = true;
    (*entry)->new_len = mutations.len;
    return BASE_OK;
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
    entry->stored_ns = repli_now(repl);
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

static void finish_put(struct repl_store_op *store_op)
{
    struct put_op *op = BASE_CONTAINER(store_op, struct put_op, store_op);
    struct repl *repl = store_op->repl;
    const int rc = store_op->rc;
    repli_batchlog_on_written(repl, op->entry, rc);
    if (op->in) {
        repli_release_admission(repl, op->in->message.body.len + OP_COST);
        repli_respond(repl, op->in, rc, (struct base_slice){0}, store_op->err.text);
    } else {
        repli_batch_endpoint_ended(repl, op->endpoint, rc, !may_be_stored(rc));
    }
    base_buf_fini(&op->group);
    free(op);
}

/* Starts writing an entry for either the peer `in` or the local `endpoint`. `body` is that of a
 * BATCH message. On failure nothing is stored or reported. */
static int store_batch(struct repl *repl, struct base_slice body, size_t mutation_count,
                       struct repl_inbound *in, struct repli_batch_endpoint *endpoint)
{
    const size_t head = REPLI_BATCH_HEADER_LEN;
    BASE_TRY(repli_check_batchlog_limit(repl, NULL));
    struct put_op *op = malloc(sizeof *op);
    if (!op)
        return BASE_E_NOMEM;
    *op = (struct put_op){.in = in, .endpoint = endpoint};
    base_buf_init(&op->group, SIZE_MAX);
    const int rc =
        repli_batchlog_put(repl, body.data, mutation_count,
                           base_slice(body.data + head, body.len - head), &op->group, &op->entry);
    if (rc != BASE_OK) {
        base_buf_fini(&op->group);
        free(op);
        return rc;
    }
    repli_store_write(repl, &op->store_op, &op->group, 1, REPL_DURABLE_SYNCED, finish_put);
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
    *out = NULL;
    BASE_TRY(repli_check_batchlog_limit(repl, NULL));

    int rc = base_buf_reserve(group, 2 * mutations.len + REPLI_BATCH_RECORD_OVERHEAD);
    struct base_buf stamped;
    base_buf_init(&stamped, SIZE_MAX);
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
    const struct base_slice body = in->message.body;
    const size_t head = REPLI_BATCH_HEADER_LEN;
    size_t count;
    int rc;

    if (body.len <= head ||
        !repli_mutations_check(base_slice(body.data + head, body.len - head), &count)) {
        repli_refuse(repl, in, BASE_E_CORRUPT, "malformed batch");
    } else if (!repli_admit(repl, body.len + OP_COST)) {
        repli_refuse(repl, in, BASE_E_OVERLOADED, "too many requests are in flight on this node");
    } else if ((rc = store_batch(repl, body, count, in, NULL)) != BASE_OK) {
        repli_release_admission(repl, body.len + OP_COST);
        repli_refuse(repl, in, rc, "cannot store the batchlog entry");
    }
}

bool repli_batchlog_delete_completed(struct repl *repl, struct base_slice ids)
{
    struct delete_op *f = delete_op_new();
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
            delete_add(repl, f, entry);
    }
    delete_submit(repl, f);
    return true;
}

static void batchlog_handle(struct repl *repl, struct repl_inbound *in)
{
    struct base_err err = {0};

    if (in->message.verb == REPL_VERB_BATCH_DONE) {
        if (repli_batchlog_delete_completed(repl, in->message.body))
            repli_reply(repl, in, (struct base_slice){0});
        else
            repli_refuse(repl, in, BASE_E_CORRUPT, "malformed list of batch ids");
        return;
    }

    int rc = repli_write_check_allowed(repl, false, &err);
    enum repli_batchlog_entry_state state =
        in->message.body.len < ID_LEN ? REPLI_BATCHLOG_ABSENT
                                      : repli_batchlog_get_state(repl, in->message.body.data);

    if (rc != BASE_OK)
        repli_refuse(repl, in, rc, err.text);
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
    return store_batch(repl, base_buf_view(&batch->body), batch->mutation_count, NULL, endpoint);
}

/* The table scan, at startup and after corruption. */

struct scan_op {
    struct repl_store_op store_op;
    struct model_read cmd;
    struct base_buf ids;
};

/* Collects the ids of all live entries. May block; uses only the operation's own memory. */
static int collect_ids(struct repl_store_op *store_op, struct model_source *source,
                       struct base_err *err)
{
    struct scan_op *scan = BASE_CONTAINER(store_op, struct scan_op, store_op);
    struct repli_rows rows = {source, scan->cmd.now_s, .err = err};
    struct base_uuid id;
    while (repli_rows_next_partition(&rows))
        if (repli_rows_next(&rows) && repli_internal_pkey_get(rows.pkey, &id))
            rows.rc = base_buf_put(&scan->ids, id.bytes, ID_LEN);
    return rows.rc;
}

/* Adds the ids that the scan found to the index and schedules their replay, or retries the scan
 * later. Frees `scan`. */
static void finish_scan(struct repl_store_op *store_op)
{
    struct scan_op *scan = BASE_CONTAINER(store_op, struct scan_op, store_op);
    struct repl *repl = store_op->repl;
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

    subsystem->is_scanned |= rc == BASE_OK;
    if (rc != BASE_OK && !repl->closing) {
        base_logf(repl->ports.log, BASE_LOG_WARN, "batchlog: cannot read the entries: %s",
                  rc == BASE_E_NOMEM ? "out of memory" : scan->store_op.err.text);
        repli_timer_arm_after(repl, &subsystem->scan_timer, SCAN_RETRY_NS);
    }

    base_buf_fini(&scan->ids);
    free(scan);
}

static void scan(struct repl *repl, struct repli_timer *timer)
{
    struct scan_op *op = calloc(1, sizeof *op);
    if (!op) {
        repli_timer_arm_after(repl, timer, SCAN_RETRY_NS);
        return;
    }
    base_buf_init(&op->ids, SIZE_MAX);
    op->cmd = repli_internal_read(repl, repl_batches_table_id);
    repli_store_read(repl, &op->store_op, &op->cmd, collect_ids, finish_scan);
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

/* Ends the backoff of failed replays, which may have been waiting for this member. */
static void batchlog_on_alive(struct repl *repl, struct base_uuid host_id)
{
    (void)host_id;
    BASE_HASH_FOREACH (struct repli_batchlog_entry, entry, &repl->batchlog->entries, by_id)
        entry->retry_ns = 0;
}

const struct repli_subsystem repli_batchlog_subsystem = {
    .on_alive = batchlog_on_alive,
    .open = batchlog_open,
    .start = batchlog_start,
    .close = batchlog_close,
    .handle = batchlog_handle,
    .on_fences = batchlog_on_fences,
};
