/* Stages, like Cassandra's thread pools: the store and metadata ports of replication/, implemented
 * over lsm/ and lsm/catalog/. Writes, metadata and streaming have one thread each, which executes
 * them in order. Short reads and long reads each have a pool, and complete in any order. A slow
 * disk therefore never stops the event loop, a read never waits behind a write, and a point read
 * never waits behind a large page.
 *
 * Invariants:
 *  1. An operation is pending from its submission until its `done`, which runs on the loop thread.
 *  2. A result is queued for the loop as soon as it is ready, before the next read begins. One
 *     wakeup of the loop delivers all queued results. Results of long reads are processed for
 *     LONG_READ_SLICE_NS per loop iteration, but at least one of them, and then yield to other
 *     work.
 *  3. Group commit: queued writes with the same durability, epoch and `is_repair` form one commit
 *     log group of up to GROUP_BYTES, so that under load one write() serves many. If the store
 *     rejects a group, its writes are retried individually and each gets its own result.
 *  4. The writes of one loop iteration are grouped and executed at its end, after messages have
 *     been sent. The loop writes the group itself if it is small, no earlier write is in flight,
 *     and the store needs only one write() to an existing file. That saves two wakeups
 *     (docs/design/overload.md). If such a write takes longer than SLOW_WRITE_NS, all writes go to
 *     the thread for BACKOFF_FACTOR times as long, up to BACKOFF_MAX_NS. A slow disk thus takes
 *     about a hundredth of the loop's time, and a write that merely lost the CPU costs little. When
 *     writes arrive one at a time, each is executed and completed immediately.
 *  5. Each stage has a thread from the start, so it works even if the process may start no more. A
 *     pool adds one when an operation finds none idle. A thread blocks all signals, and sleeps
 *     without a timeout.
 *  6. While a stage has queued operations and could use another thread, one is waking up
 *     (`is_waking`). That thread summons the next if it leaves any operation queued. Reads that
 *     wait for the disk thus fill the pool, whereas a burst of cached reads costs few wakeups.
 *  7. One long read for each CPU may always run. More of them would take the CPUs from the loop, so
 *     they run only while the disk is slow. One class of reads then takes at most three quarters of
 *     the pool, and other classes overtake it.
 *  8. The write stage never waits for back-pressure. It passes such a write to the throttled stage,
 *     so later writes may overtake it. That stage holds at most half of the memory for requests
 *     and one more write, and refuses the others with OVERLOADED unless they are
 *     owed.
 *
 * The file is not split, because all stages share one way of queueing operations and of
 * delivering their results. */
#include "base/assert_locked.h"
#include "base/checksum.h"
#include "base/health/degraded.h"
#include "lsm/cdc/changes.h"
#include "lsm/fence.h"
#include "lsm/lsm.h"
#include "model/schema/schema.h"
#include "model/type/key.h"
#include "node/client.h"
#include "node/cluster/blocks_port.h"
#include "node/cluster/cluster.h"
#include "node/cluster/fence_port.h"
#include "node/cluster/owned_ranges.h"
#include "node/cluster/space.h"
#include "node/core/changes_port.h"
#include "node/core/core.h"
#include "node/os/reserve.h"
#include "replication/replication.h"

enum { GROUP_BYTES = 1 << 20, STACK_SIZE = 512 * 1024, LOOP_WRITE_BYTES_MAX = 16 << 10 };
#define GROWTH_BYTES_MAX (4u << 20) /* of the large rows that one group copies */
#define WRITE_OVERHEAD_BYTES 1024u  /* the memory of a request, apart from its mutations */
#define SMALL_PARTITION_BYTES (16u << 10)
#define SCANS_MEMORY (320u << 20) /* the memory_limit from which scans may fill their pool */
#define SLOW_WRITE_NS UINT64_C(2000000)
#define BACKOFF_FACTOR 100
#define BACKOFF_MAX_NS UINT64_C(10000000000)
#define STALLED_NS UINT64_C(5000000000)
#define BEHIND_NS UINT64_C(3000000000) /* the grace period of replication/metadata/freshness.c */
#define LONG_READ_SLICE_NS UINT64_C(300000)

/* `stage` is the Cassandra-style name that tpstats shows. */
static const struct {
    const char *stage, *thread;
} stage_names[NODEI_STAGE_COUNT] = {
    [NODEI_STAGE_WRITES] = {"MutationStage", "ringlet-writes"},
    [NODEI_STAGE_READS] = {"ReadStage", "ringlet-reads"},
    [NODEI_STAGE_LONG_READS] = {"LongReadStage", "ringlet-pages"},
    [NODEI_STAGE_METADATA] = {"MetadataLogStage", "ringlet-meta"},
    [NODEI_STAGE_STREAMING] = {"StreamStage", "ringlet-blocks"},
    [NODEI_STAGE_THROTTLED] = {"ThrottledMutationStage", "ringlet-slowed"},
};

struct nodei_worker {
    struct nodei_stages *work;
    enum nodei_stage_id lane; /* the stage that this worker serves */
    pthread_t thread;
    /* Protected by nodei_stages.mutex: */
    struct nodei_worker *next, *next_idle;
    pthread_cond_t wake;
    bool is_idle, is_running;
    uint64_t progress_ns; /* monotonic: when it was last summoned or completed an operation */
    /* Used only by the worker's thread: */
    struct nodei_writer writer;
};

/* Returns the stage that executes the operation. */
static enum nodei_stage_id choose_stage(const struct repl_store_op *op)
{
    bool is_long = (op->kind == REPL_STORE_READ && !op->is_short) ||
                   op->kind == REPL_STORE_CHANGES || op->kind == REPL_STORE_REPAIR_BEGIN ||
                   op->kind == REPL_STORE_REPAIR_END;
    bool is_transfer = op->kind == REPL_STORE_BLOCKS || op->fence || op->is_streamed;
    return is_transfer                    ? NODEI_STAGE_STREAMING
           : op->kind == REPL_STORE_WRITE ? NODEI_STAGE_WRITES
           : is_long                      ? NODEI_STAGE_LONG_READS
                                          : NODEI_STAGE_READS;
}

/* Delivery of results, on the loop thread. */

static void complete_store_op(struct nodei_stages *work, struct repl_store_op *op)
{
    BASE_ASSERT(work->pending > 0);
    work->pending--;
    work->space.queued_bytes -= op->kind == REPL_STORE_WRITE ? op->group.len : 0;
    op->done(op);
}

/* Runs the callbacks of completed long reads for at most LONG_READ_SLICE_NS, and leaves the rest to
 * the next loop iteration (invariant 2). */
static void deliver_long_reads(struct nodei_stages *work)
{
    const uint64_t iteration_ns = net_loop_now(work->loop).ns;
    do {
        struct repl_store_op *op = work->long_done;
        if (!op)
            return;
        if (!(work->long_done = op->next))
            work->long_done_end = &work->long_done;
        complete_store_op(work, op);
    } while (base_clock_mono(work->node->clock).ns - iteration_ns < LONG_READ_SLICE_NS);

    if (!work->long_done)
        return;
    pthread_mutex_lock(&work->mutex);
    bool posted = work->done_posted;
    work->done_posted = true;
    pthread_mutex_unlock(&work->mutex);
    if (!posted)
        net_loop_post(work->loop, &work->done_task);
}

/* Runs the callbacks of the operations that the stages have completed. */
static void deliver_results(struct net_task *task)
{
    struct nodei_stages *work = BASE_CONTAINER(task, struct nodei_stages, done_task);

    pthread_mutex_lock(&work->mutex);
    struct repl_store_op *store = work->store_done;
    struct repl_meta_op *meta = work->meta_done;
    work->store_done = NULL;
    work->meta_done = NULL;
    work->store_done_end = &work->store_done;
    work->meta_done_end = &work->meta_done;
    work->done_posted = false;
    pthread_mutex_unlock(&work->mutex);

    /* Long reads are queued, because their callbacks run in limited time slices. */
    for (struct repl_store_op *next; store; store = next) {
        next = store->next;
        work->writes_on_stage -= choose_stage(store) == NODEI_STAGE_WRITES;
        if (choose_stage(store) != NODEI_STAGE_LONG_READS) {
            complete_store_op(work, store);
            continue;
        }
        store->next = NULL;
        *work->long_done_end = store;
        work->long_done_end = &store->next;
    }

    for (struct repl_meta_op *next; meta; meta = next) {
        next = meta->next;
        work->pending--;
        meta->done(meta);
    }

    deliver_long_reads(work);
}

/* Writes. */

/* Writes a group with the durability and the epoch of `first`, one of its operations. Rows that
 * are copied from other replicas are not captured in change logs. */
static int write_group(struct nodei_writer *writer, const struct repl_store_op *first,
                       struct base_slice group, size_t count, uint64_t timeout_ns,
                       struct base_err *err)
{
    static const enum lsm_durability levels[] = {
        [REPL_DURABLE_MEMORY] = LSM_DURABLE_MEMORY,
        [REPL_DURABLE_LOG] = LSM_DURABLE_LOG,
        [REPL_DURABLE_SYNCED] = LSM_DURABLE_SYNCED,
    };
    node_enter_store(writer->session);
    int rc = (first->is_repair || first->is_streamed ? lsm_write_copy_at
              : first->is_owed                       ? lsm_write_owed_at
                               : lsm_write_at)(writer->node->store, first->accepted_epoch, group,
                                               count, levels[first->durability],
                                               writer->may_wait ? timeout_ns : 0, err);
    nodei_space_note_write(&writer->node->cluster->work, group.len);
    node_leave_store(writer->session);
    return rc;
}

static void write_single(struct nodei_writer *writer, struct repl_store_op *op)
{
    op->rc = write_group(writer, op, op->group, op->mutation_count, op->timeout_ns, &op->err);
}

/* Returns whether this thread must leave the write to the throttled stage (invariant 8). */
static bool is_throttled(const struct nodei_writer *writer, const struct repl_store_op *op)
{
    return !writer->may_wait && lsm_write_is_throttled(writer->node->store, op->group);
}

static bool may_share_group(const struct repl_store_op *op, const struct repl_store_op *first)
{
    return op && op->kind == REPL_STORE_WRITE && op->durability == first->durability &&
           op->accepted_epoch == first->accepted_epoch && op->is_repair == first->is_repair &&
           op->is_owed == first->is_owed;
}

/* Combines the writes from `first` on into one group, and returns the first operation that is not
 * included. Returns `first` if memory runs out. A single write is not copied. */
static struct repl_store_op *gather_group(struct nodei_writer *writer, struct repl_store_op *first,
                                          struct base_slice *group, size_t *count,
                                          uint64_t *timeout_ns)
{
    struct repl_store_op *op = first->next;
    *group = first->group;
    *count = first->mutation_count;
    *timeout_ns = first->timeout_ns;
    if (!may_share_group(op, first))
        return op;
    base_buf_reset(&writer->group);
    *count = 0;
    uint64_t growth = 0;
    for (op = first; may_share_group(op, first); op = op->next) {
        /* The store checks the memtables' size only between groups. */
        node_enter_store(writer->session);
        growth += lsm_estimate_write_growth(writer->node->store, op->group);
        node_leave_store(writer->session);

        if (writer->group.len && (writer->group.len + op->group.len > GROUP_BYTES ||
                                  growth > GROWTH_BYTES_MAX || is_throttled(writer, op)))
            break;
        if (base_buf_put_slice(&writer->group, op->group) != BASE_OK)
            break;
        *count += op->mutation_count;
        *timeout_ns = op->timeout_ns < *timeout_ns ? op->timeout_ns : *timeout_ns;
    }
    *group = base_buf_view(&writer->group);
    return op;
}

/* Returns true if `rc`, the result of writing a group, is also the result of each write in it:
 * success, or a failure of the store itself. Any other error may be temporary or caused by just one
 * of the writes, so they must be retried individually. */
static bool applies_to_each_write(int rc)
{
    return rc == BASE_OK || rc == BASE_E_STOPPED || rc == BASE_E_IO;
}

/* Gives the group's result to each of its writes, from `first` up to `end` (exclusive). */
static void set_group_result(struct repl_store_op *first, const struct repl_store_op *end, int rc,
                             const struct base_err *err)
{
    for (struct repl_store_op *op = first; op != end; op = op->next) {
        op->rc = rc;
        if (rc != BASE_OK)
            base_err_copy(&op->err, err);
    }
}

/* Writes the first group of the list (invariant 3), and returns the first operation that
 * remains. */
static struct repl_store_op *run_writes(struct nodei_writer *writer, struct repl_store_op *first)
{
    struct base_slice group;
    size_t count;
    uint64_t timeout_ns;
    struct base_err err = {0};
    if (is_throttled(writer, first)) {
        first->rc = base_err_set(&first->err, BASE_E_OVERLOADED,
                                 "too many writes are waiting for the flushes or compactions of "
                                 "this table; try again later");
        return first->next;
    }

    struct repl_store_op *end = gather_group(writer, first, &group, &count, &timeout_ns);
    if (end == first) {
        write_single(writer, first);
        return first->next;
    }
    int rc = write_group(writer, first, group, count, timeout_ns, &err);
    if (applies_to_each_write(rc) || end == first->next)
        set_group_result(first, end, rc, &err);
    else /* The group has already waited for memory, if it could. */
        for (struct repl_store_op *op = first; op != end; op = op->next)
            op->rc = write_group(writer, op, op->group, op->mutation_count,
                                 rc == BASE_E_OVERLOADED ? 0 : op->timeout_ns, &op->err);
    return end;
}

/* Reads. */

/* Executes a read with the calling thread's own `writer`, and reuses its released read iterator. Do
 * not call this for an operation marked `unwanted`: its table and schema snapshot may be gone. */
static void execute_read(struct nodei_writer *writer, struct repl_store_op *op)
{
    struct model_source *source = NULL, *reuse = writer->spare;
    writer->spare = NULL;

    node_enter_store(writer->session);
    struct lsm_table *table = lsm_table_find(writer->node->store, op->cmd->table_id);
    if (!table) {
        op->rc = base_err_set(&op->err, BASE_E_NOTFOUND, "the table does not exist on this node");
        writer->spare = reuse;
    } else if (op->salvage) {
        op->rc = lsm_read_salvaged(table, op->cmd, reuse, &source, &op->err);
    } else {
        op->rc = lsm_read(table, op->cmd, model_read_needs_tombstones(op->cmd), NULL, 0, reuse,
                          &source, &op->err);
    }

    if (op->rc == BASE_OK && op->accepted_epoch)
        op->rc = lsm_table_check_epoch(table, op->accepted_epoch, &op->err);
    if (op->rc == BASE_OK && op->reader_epoch &&
        op->reader_epoch < lsm_table_get_removal_epoch(table))
        op->rc = base_err_set(&op->err, BASE_E_STALE, "the table was truncated or lost a column");
    node_leave_store(writer->session);

    if (op->rc == BASE_OK)
        op->rc = op->consume(op, source, &op->err);
    if (op->rc == BASE_OK && op->cmd->live_only)
        op->skipped_tombstones = lsm_read_count_tombstones(source);

    if (source && op->memory.held) {
        source->ops->close(source); /* its buffers may have grown to the size of a large row */
    } else if (source) {
        lsm_read_release_pins(source);
        writer->spare = source;
    }
}

/* Executes a read on the loop thread if it needs at most a few rows in memory, which is cheaper
 * than passing it to a stage. Returns false if the read may block and was not executed. */
static bool try_read_on_loop(struct nodei_stages *work, struct repl_store_op *op)
{
    /* A partition of a table without clustering columns has one row, whatever the slices. */
    static const uint8_t only_key[] = {MODEL_KEY_AT};
    static const struct model_range only_row = {{only_key, 1}, {only_key, 1}};
    const struct model_table *schema =
        op->repl ? model_schema_table_by_id(repl_schema(op->repl), op->cmd->table_id) : NULL;
    struct model_read cmd = *op->cmd;
    if (schema && schema->clustering_count == 0)
        cmd.slices = (struct model_slices){&only_row, 1};

    node_enter_store(work->writer.session);
    struct lsm_table *table = lsm_table_find(work->node->store, op->cmd->table_id);
    bool is_in_memory = table && !lsm_read_may_wait(table, &cmd);
    node_leave_store(work->writer.session);

    if (is_in_memory)
        execute_read(&work->writer, op);
    return is_in_memory;
}

/* Executes an operation that is neither a read, a write nor a transfer. */
static void run_in_store(struct nodei_writer *writer, struct repl_store_op *op)
{
    struct lsm_store *store = writer->node->store;
    struct repl_store_repair *r = op->repair;

    node_enter_store(writer->session);
    if (op->kind == REPL_STORE_SYNC) {
        op->rc = lsm_sync(store, &op->err);
    } else if (op->fence) {
        /* A fence marks a token range in which this replica may have lost data. */
        nodei_change_fence(store, op);
    } else if (op->kind == REPL_STORE_COUNT) {
        /* Estimate from the table's secondary indexes how many rows match the read command. */
        struct lsm_table *table = lsm_table_find(store, op->cmd->table_id);
        op->rc = table ? lsm_index_estimate_rows(table, op->cmd, op->counts, &op->err)
                       : base_err_set(&op->err, BASE_E_NOTFOUND,
                                      "the table does not exist on this node");
    } else if (op->kind == REPL_STORE_REPAIR_BEGIN) {
        /* The store records the beginning and the end of an incremental repair. */
        lsm_repair_begin(store, r->tables, r->table_count, r->since_s, &r->mark, r->bytes);
    } else {
        BASE_ASSERT(op->kind == REPL_STORE_REPAIR_END);
        op->rc = lsm_repair_end(store, r->mark, r->at_s, r->since_s, r->repaired, r->repaired_count,
                                &op->err);
    }
    node_leave_store(writer->session);
}

static void execute_blocks(struct node *node, struct repl_store_op *op)
{
    op->rc = nodei_blocks_execute(node->store, op->blocks, &op->err);
    if (op->blocks->step == REPL_BLOCKS_APPEND)
        nodei_space_note_write(&node->cluster->work, op->blocks->piece->len);
}

/* Executes the first operation of a list, together with any writes that can share its group.
 * Returns the first operation that remains. */
static struct repl_store_op *run_store_op(struct nodei_writer *writer, struct repl_store_op *op)
{
    if (op->kind == REPL_STORE_WRITE && !op->is_streamed)
        return run_writes(writer, op);
    if (repl_store_op_is_obsolete(op, base_clock_mono(writer->node->clock).ns))
        return op->next;

    if (op->kind == REPL_STORE_READ)
        execute_read(writer, op);
    else if (op->kind == REPL_STORE_BLOCKS)
        execute_blocks(writer->node, op);
    else if (op->kind == REPL_STORE_CHANGES)
        op->rc = nodei_changes_execute(writer->node->store, op->group, op->response, &op->err);
    else if (op->kind == REPL_STORE_WRITE)
        write_single(writer, op);
    else
        run_in_store(writer, op);
    return op->next;
}

/* Metadata. */

/* Appends the metadata log entries from op->epoch on to op->buf, up to op->bytes_max. The first
 * entry is appended whatever its size. */
static int read_log(struct node *node, struct repl_meta_op *op)
{
    struct base_buf entry;
    size_t start = op->buf->len;
    base_buf_init(&entry, REPL_ENTRY_SIZE_MAX);
    uint64_t last = node_schema_epoch(node);
    int rc = BASE_OK;
    for (uint64_t epoch = op->epoch; rc == BASE_OK && epoch <= last; epoch++) {
        base_buf_reset(&entry);
        rc = cat_log_get(node->catalog, epoch, &entry, &op->err);
        if (rc == BASE_OK && op->buf->len > start &&
            op->buf->len - start + entry.len > op->bytes_max)
            break;
        if (rc == BASE_OK)
            rc = repl_entry_put(op->buf, epoch, base_buf_view(&entry));
    }
    base_buf_fini(&entry);
    return rc;
}

/* Executes a catalog operation on the metadata stage and stores the result in it. */
static void run_meta_op(struct nodei_worker *worker, struct repl_meta_op *op)
{
    struct node *node = worker->work->node;
    nodei_reserve_make_room(&node->owner_fs.reserve);

    switch (op->kind) {
    case REPL_META_APPEND:
    case REPL_META_INSTALL:
        op->rc = nodei_schema_append(node, op, &op->err);
        if (op->rc == BASE_OK) {
            node_enter_store(worker->writer.session);
            nodei_update_owned_ranges(node->store, &node->identity.host_id, op->schema_after,
                                      op->ring_after,
                                      op->kind == REPL_META_APPEND ? op->change : NULL);
            node_leave_store(worker->writer.session);
        }
        break;
    case REPL_META_PUT:
        op->rc = cat_local_put(node->catalog, op->key, op->value, &op->err);
        break;
    case REPL_META_READ_LOG:
        op->rc = read_log(node, op);
        break;
    }
}

/* Threads. */

static int writer_init(struct nodei_writer *writer, struct node *node, struct base_err *err)
{
    writer->node = node;
    base_buf_init(&writer->group, 2 * GROUP_BYTES);
    return node_session_internal_new(node, &writer->session, err);
}

static void writer_fini(struct nodei_writer *writer)
{
    model_source_close(writer->spare);
    node_session_internal_free(writer->session);
    base_buf_fini(&writer->group);
}

static struct nodei_worker *summon_worker(struct nodei_stages *work, enum nodei_stage_id lane,
                                          uint64_t now_ns);

/* Queues a write for the throttled stage, or returns false if that is full (invariant 8). */
static bool throttle_write(struct nodei_stages *work, struct repl_store_op *op)
{
    BASE_ASSERT_LOCKED(&work->mutex);

    struct nodei_stage *stage = &work->stages[NODEI_STAGE_THROTTLED];
    if (!op->is_owed &&
        work->throttled_bytes > work->node->settings.native_transport_max_request_data / 2)
        return false;

    base_err_clear(&op->err);
    op->next = NULL;
    *stage->store_end = op;
    stage->store_end = &op->next;
    stage->unfinished++;
    work->throttled_bytes += op->group.len + WRITE_OVERHEAD_BYTES;

    struct nodei_worker *worker =
        summon_worker(work, NODEI_STAGE_THROTTLED, base_clock_mono(work->node->clock).ns);
    if (worker)
        pthread_cond_signal(&worker->wake);
    return true;
}

/* Queues results for the loop: the list `store` up to `end` (exclusive), and `meta` if it is not
 * NULL. The mutex is released while the loop is woken, so that the loop can take the results
 * immediately. */
static void queue_results(struct nodei_worker *worker, struct repl_store_op *store,
                          const struct repl_store_op *end, struct repl_meta_op *meta)
{
    BASE_ASSERT_LOCKED(&worker->work->mutex);

    struct nodei_stages *work = worker->work;
    struct nodei_stage *stage = &work->stages[worker->lane];

    for (struct repl_store_op *next; store != end; store = next) {
        next = store->next;
        stage->unfinished--;
        if (worker->lane == NODEI_STAGE_THROTTLED)
            work->throttled_bytes -= store->group.len + WRITE_OVERHEAD_BYTES;
        if (!worker->writer.may_wait && store->rc == BASE_E_OVERLOADED &&
            throttle_write(work, store))
            continue;

        *work->store_done_end = store;
        work->store_done_end = &store->next;
        stage->completed++;
    }
    *work->store_done_end = NULL; /* detaches the results from `end` */

    if (meta) {
        *work->meta_done_end = meta;
        work->meta_done_end = &meta->next;
        stage->completed++;
        stage->unfinished--;
    }

    worker->progress_ns = base_clock_mono(work->node->clock).ns;
    if (work->done_posted)
        return;
    work->done_posted = true;
    pthread_mutex_unlock(&work->mutex);
    net_loop_post(work->loop, &work->done_task);
    pthread_mutex_lock(&work->mutex);
}

static void worker_free(struct nodei_worker *worker)
{
    writer_fini(&worker->writer);
    pthread_cond_destroy(&worker->wake);
    free(worker);
}

static void *worker_main(void *ctx);

/* Adds a thread to the stage, as the first of stage->workers. */
static int worker_start(struct nodei_stages *work, enum nodei_stage_id lane, struct base_err *err)
{
    BASE_ASSERT_LOCKED(&work->mutex);

    struct nodei_stage *stage = &work->stages[lane];
    struct nodei_worker *worker = calloc(1, sizeof *worker);
    if (!worker)
        return base_err_no_memory(err, stage_names[lane].stage);

    worker->work = work;
    worker->lane = lane;
    worker->writer.may_wait = lane != NODEI_STAGE_WRITES;
    worker->progress_ns = base_clock_mono(work->node->clock).ns;
    pthread_cond_init(&worker->wake, NULL);

    int rc = writer_init(&worker->writer, work->node, err);
    if (rc == BASE_OK)
        rc = node_thread_start(&worker->thread, stage_names[lane].thread, STACK_SIZE, worker_main,
                               worker, err);
    if (rc != BASE_OK) {
        worker_free(worker);
        return rc;
    }

    worker->next = stage->workers;
    stage->workers = worker;
    stage->threads++;
    return BASE_OK;
}

/* Sets *weight to the share of the pool that a long read takes, and returns the counter of its
 * class. A class consists of the reads of a table's partitions, or those of its token ranges. */
static unsigned *classify(struct nodei_long_reads *pool, const struct repl_store_op *op,
                          unsigned *weight)
{
    const struct model_read *cmd = op->kind == REPL_STORE_READ ? op->cmd : NULL;
    *weight = cmd && !cmd->pkey.len && !cmd->filter_count ? pool->scan_weight : 1;
    const uint64_t hash =
        cmd ? base_checksum(&cmd->table_id, sizeof cmd->table_id) + !cmd->pkey.len : 0;
    return &pool->class_weights[hash % BASE_COUNT(pool->class_weights)];
}

/* Returns the link to the first queued store operation that may start (invariant 7), or NULL. */
static struct repl_store_op **find_runnable(struct nodei_stages *work, enum nodei_stage_id lane)
{
    BASE_ASSERT_LOCKED(&work->mutex);

    struct nodei_long_reads *pool = &work->long_reads;
    struct repl_store_op **link = &work->stages[lane].store_head;
    const unsigned max = work->stages[lane].threads_max;
    if (!*link || lane != NODEI_STAGE_LONG_READS || pool->running < pool->cached_max)
        return *link ? link : NULL;
    if (pool->weight >= max || !lsm_is_disk_slow(work->node->store))
        return NULL;

    for (unsigned weight; *link && *classify(pool, *link, &weight) >= max - max / 4;)
        link = &(*link)->next;
    return *link ? link : NULL;
}

/* Chooses an idle thread or starts one for the stage's queue, unless one is waking up or the stage
 * is at its limit (invariant 6). The caller passes the result, which may be NULL, to
 * unlock_and_wake(). */
static struct nodei_worker *summon_worker(struct nodei_stages *work, enum nodei_stage_id lane,
                                          uint64_t now_ns)
{
    BASE_ASSERT_LOCKED(&work->mutex);

    struct nodei_stage *stage = &work->stages[lane];
    struct nodei_worker *worker = stage->idle;
    if (stage->is_waking || (!stage->meta_head && !find_runnable(work, lane)))
        return NULL;
    if (worker)
        stage->idle = worker->next_idle;
    else if (stage->threads < stage->threads_max && worker_start(work, lane, NULL) == BASE_OK)
        worker = stage->workers;
    else
        return NULL;
    worker->is_idle = false;
    worker->progress_ns = now_ns;
    stage->is_waking = true;
    return worker;
}

/* Signals after unlocking, so that the thread does not wake only to block on the mutex. */
static void unlock_and_wake(struct nodei_stages *work, struct nodei_worker *worker)
{
    BASE_ASSERT_LOCKED(&work->mutex);
    pthread_mutex_unlock(&work->mutex);
    if (worker)
        pthread_cond_signal(&worker->wake);
}

/* Takes operations from the store queue, beginning at `link`, and executes them. A pool's thread
 * takes one, so that the others do not wait for its disk read. A stage's only thread takes all, so
 * that it can group writes. The mutex is released meanwhile. */
static void serve_store_queue(struct nodei_worker *worker, struct repl_store_op **link)
{
    BASE_ASSERT_LOCKED(&worker->work->mutex);

    struct nodei_stages *work = worker->work;
    struct nodei_stage *stage = &work->stages[worker->lane];
    struct repl_store_op *op = *link;

    *link = stage->threads_max > 1 ? op->next : NULL;
    if (*link)
        op->next = NULL;
    else
        stage->store_end = link;

    struct nodei_long_reads *pool = &work->long_reads;
    unsigned weight = 0;
    unsigned *class_weight =
        worker->lane == NODEI_STAGE_LONG_READS ? classify(pool, op, &weight) : pool->class_weights;
    pool->running += weight > 0, pool->weight += weight, *class_weight += weight;

    struct nodei_worker *helper = summon_worker(work, worker->lane, worker->progress_ns);
    for (struct repl_store_op *next; op; op = next, helper = NULL) {
        unlock_and_wake(work, helper);
        next = run_store_op(&worker->writer, op);
        pthread_mutex_lock(&work->mutex);
        queue_results(worker, op, next, NULL);
    }

    pool->running -= weight > 0, pool->weight -= weight, *class_weight -= weight;
}

/* Executes the first queued metadata operation. The mutex is released meanwhile. */
static void serve_meta_queue(struct nodei_worker *worker)
{
    BASE_ASSERT_LOCKED(&worker->work->mutex);

    struct nodei_stages *work = worker->work;
    struct nodei_stage *stage = &work->stages[worker->lane];
    struct repl_meta_op *op = stage->meta_head;
    if (!(stage->meta_head = op->next))
        stage->meta_end = &stage->meta_head;

    op->next = NULL;
    work->running_meta = op;
    pthread_mutex_unlock(&work->mutex);
    run_meta_op(worker, op);
    pthread_mutex_lock(&work->mutex);
    work->running_meta = NULL;
    queue_results(worker, NULL, NULL, op);
}

static void *worker_main(void *ctx)
{
    struct nodei_worker *worker = ctx;
    struct nodei_stages *work = worker->work;
    struct nodei_stage *stage = &work->stages[worker->lane];

    /* Streaming yields to the client traffic of this and neighbouring nodes. */
    if (worker->lane == NODEI_STAGE_STREAMING)
        node_thread_lower_priority(10);

    pthread_mutex_lock(&work->mutex);
    while (!work->stopping) {
        stage->is_waking = false;
        worker->is_running = true;
        for (struct repl_store_op **link; (link = find_runnable(work, worker->lane));)
            serve_store_queue(worker, link);
        while (stage->meta_head)
            serve_meta_queue(worker);

        worker->is_running = false;
        worker->is_idle = true;
        worker->next_idle = stage->idle;
        stage->idle = worker;
        while (worker->is_idle && !work->stopping)
            pthread_cond_wait(&worker->wake, &work->mutex);
    }
    pthread_mutex_unlock(&work->mutex);
    return NULL;
}

/* Queues `count` operations for the stage `lane`, from `first` to the link `end`. */
static void submit_to_stage(struct nodei_stages *work, enum nodei_stage_id lane,
                            struct repl_store_op *first, struct repl_store_op **end, size_t count)
{
    struct nodei_stage *stage = &work->stages[lane];
    pthread_mutex_lock(&work->mutex);
    *stage->store_end = first;
    stage->store_end = end;
    stage->unfinished += count;
    unlock_and_wake(work, summon_worker(work, lane, net_loop_now(work->loop).ns));
}

/* Writes of the current loop iteration. */

/* Returns true if the loop may execute the write itself: it is small and will not block, the disk
 * has not been slow recently, and no earlier write is in flight. */
static bool can_write_on_loop(const struct nodei_stages *work, size_t bytes, bool synced)
{
    return bytes <= LOOP_WRITE_BYTES_MAX && !synced && work->writes_on_stage == 0 &&
           net_loop_now(work->loop).ns >= work->backoff_until_ns &&
           !lsm_write_may_wait(work->node->store, bytes);
}

/* Writes the first group of the list on the loop thread, and returns the first operation that
 * remains. Returns `first` if the store rejected the group. The caller then passes the writes to
 * the write stage, whose thread may wait for the store and retries them one by one to find the
 * write that caused the error. */
static struct repl_store_op *write_on_loop(struct nodei_stages *work, struct repl_store_op *first)
{
    struct base_slice group;
    size_t count;
    uint64_t timeout_ns;
    struct base_err err = {0};
    struct repl_store_op *end = gather_group(&work->writer, first, &group, &count, &timeout_ns);
    if (end == first)
        return first;
    uint64_t start = base_clock_mono(work->node->clock).ns;
    int rc = write_group(&work->writer, first, group, count, 0, &err);
    uint64_t now = base_clock_mono(work->node->clock).ns;
    const uint64_t backoff_ns = (now - start) * BACKOFF_FACTOR;
    if (now - start > SLOW_WRITE_NS)
        work->backoff_until_ns = now + (backoff_ns < BACKOFF_MAX_NS ? backoff_ns : BACKOFF_MAX_NS);
    if (!applies_to_each_write(rc))
        return first;
    set_group_result(first, end, rc, &err);
    return end;
}

/* Executes the writes of the iteration that is ending, on the loop thread if possible and otherwise
 * on the write stage (invariant 4). */
static void flush_iteration_writes(struct net_hook *hook)
{
    struct nodei_stages *work = BASE_CONTAINER(hook, struct nodei_stages, iteration.hook);
    struct nodei_iteration_writes iteration = work->iteration;
    struct repl_store_op *remaining = iteration.first;

    work->iteration.first = NULL; /* the callbacks may submit new writes */
    work->iteration.end = &work->iteration.first;
    work->iteration.count = work->iteration.bytes = 0;
    work->iteration.synced = false;

    /* The loop thread writes until it makes no more progress. */
    if (can_write_on_loop(work, iteration.bytes, iteration.synced))
        for (struct repl_store_op *next;
             remaining && (next = write_on_loop(work, remaining)) != remaining;)
            remaining = next;

    size_t done = 0;
    for (struct repl_store_op *op = iteration.first, *next; op != remaining; op = next, done++) {
        next = op->next;
        complete_store_op(work, op);
    }
    atomic_fetch_add_explicit(&work->written_on_loop, done, memory_order_relaxed);

    if (!remaining)
        return;
    work->writes_on_stage += iteration.count - done;
    submit_to_stage(work, NODEI_STAGE_WRITES, remaining, iteration.end, iteration.count - done);
}

/* Counts a write, and returns true if it is probably the only one of this loop iteration: it is the
 * first, and the previous iteration had at most one. A client that sends one statement at a time
 * then gets its response immediately. */
static bool is_only_write(struct nodei_stages *work)
{
    uint64_t now = net_loop_now(work->loop).ns;
    struct nodei_iteration_writes *iteration = &work->iteration;
    if (now != iteration->began_ns) {
        iteration->writes_before = iteration->writes;
        iteration->writes = 0;
        iteration->began_ns = now;
    }
    return ++iteration->writes == 1 && iteration->writes_before <= 1;
}

/* Executes a write at once if it is probably the only one of this loop iteration and cannot block.
 * Otherwise queues it for flush_iteration_writes() (invariant 4). */
static enum repl_progress submit_write(struct nodei_stages *work, struct repl_store_op *op)
{
    struct nodei_iteration_writes *iteration = &work->iteration;
    bool synced = op->durability == REPL_DURABLE_SYNCED;
    if (is_only_write(work) && can_write_on_loop(work, op->group.len, synced) &&
        !write_on_loop(work, op)) {
        atomic_fetch_add_explicit(&work->written_on_loop, 1, memory_order_relaxed);
        return REPL_DONE;
    }
    *iteration->end = op;
    iteration->end = &op->next;
    iteration->count++;
    iteration->bytes += op->group.len;
    iteration->synced |= synced;
    work->space.queued_bytes += op->group.len;
    work->pending++;
    net_loop_schedule_hook(work->loop, &iteration->hook);
    return REPL_PENDING;
}

/* Returns true if the read is for one partition of a table whose partitions are usually small. */
static bool reads_small_partition(struct nodei_stages *work, const struct repl_store_op *op)
{
    struct node_cluster *cluster = BASE_CONTAINER(work, struct node_cluster, work);
    return op->cmd->pkey.len &&
           nodei_row_sizes(cluster, op->cmd->table_id)->partition <= SMALL_PARTITION_BYTES;
}

/* Implements the store port. Returns REPL_DONE if the operation has finished or failed already, and
 * REPL_PENDING if op->done will be called. */
static enum repl_progress submit_store(struct repl_store *store, struct repl_store_op *op)
{
    struct nodei_stages *work = BASE_CONTAINER(store, struct nodei_stages, store);
    op->next = NULL;
    op->rc = BASE_OK;
    if (op->kind == REPL_STORE_WRITE && !op->is_streamed)
        return submit_write(work, op);
    if (op->kind == REPL_STORE_READ && try_read_on_loop(work, op))
        return REPL_DONE;
    if (op->kind == REPL_STORE_READ && op->cmd->steps_max) {
        op->rc = base_err_set(&op->err, BASE_E_BUSY, "the read is not brief");
        return REPL_DONE;
    }
    if (op->kind == REPL_STORE_READ && !op->is_short)
        op->is_short = reads_small_partition(work, op);
    work->space.queued_bytes += op->kind == REPL_STORE_WRITE ? op->group.len : 0;
    work->pending++;
    submit_to_stage(work, choose_stage(op), op, &op->next, 1);
    return REPL_PENDING;
}

/* Implements the metadata port by queueing the operation for the metadata stage. The result is as
 * for submit_store(). */
static enum repl_progress submit_meta(struct repl_meta *meta, struct repl_meta_op *op)
{
    struct nodei_stages *work = BASE_CONTAINER(meta, struct nodei_stages, meta);
    struct nodei_stage *stage = &work->stages[NODEI_STAGE_METADATA];
    op->next = NULL;
    op->rc = BASE_OK;
    pthread_mutex_lock(&work->mutex);
    *stage->meta_end = op;
    stage->meta_end = &op->next;
    stage->unfinished++;
    work->pending++;
    unlock_and_wake(work, summon_worker(work, NODEI_STAGE_METADATA, net_loop_now(work->loop).ns));
    return REPL_PENDING;
}

static const struct repl_store_ops store_ops = {submit_store, nodei_space_suffices,
                                                nodei_space_note_refusal, nodei_space_check_feed};
static const struct repl_meta_ops meta_ops = {submit_meta};

int nodei_stages_open(struct nodei_stages *work, struct node *node, struct net_loop *loop,
                      struct base_err *err)
{
    const struct nodei_pool_sizes sizes =
        nodei_settings_get_pool_sizes(&node->settings, node_count_cpus());

    work->node = node;
    work->loop = loop;
    work->store.ops = &store_ops;
    work->iteration.hook.run = flush_iteration_writes;
    work->iteration.end = &work->iteration.first;
    work->meta.ops = &meta_ops;
    work->done_task.run = deliver_results;
    work->store_done_end = &work->store_done;
    work->meta_done_end = &work->meta_done;
    work->long_done_end = &work->long_done;

    pthread_mutex_init(&work->mutex, NULL);
    for (int i = 0; i < NODEI_STAGE_COUNT; i++) {
        struct nodei_stage *stage = &work->stages[i];
        stage->store_end = &stage->store_head;
        stage->meta_end = &stage->meta_head;
        stage->threads_max = 1;
        stage->is_waking = true; /* until its first thread, started below, looks at the queue */
    }
    work->stages[NODEI_STAGE_READS].threads_max = sizes.reads;
    work->stages[NODEI_STAGE_LONG_READS].threads_max = sizes.reads;
    work->long_reads.cached_max = sizes.long_reads;
    work->long_reads.scan_weight = 1 + (unsigned)(SCANS_MEMORY / node->settings.memory_limit);

    nodei_space_note_write(work, 0);
    int rc = writer_init(&work->writer, node, err);
    pthread_mutex_lock(&work->mutex);
    for (int i = 0; rc == BASE_OK && i < NODEI_STAGE_COUNT; i++)
        rc = worker_start(work, (enum nodei_stage_id)i, err);
    pthread_mutex_unlock(&work->mutex);
    return rc;
}

void node_cluster_get_stage_stats(struct node *node, int lane, struct node_stage_stats *out)
{
    _Static_assert(NODEI_STAGE_COUNT == NODE_STAGES, "each lane must have one stage");
    struct nodei_stages *work = node->cluster ? &node->cluster->work : NULL;
    *out = (struct node_stage_stats){.name = work ? stage_names[lane].stage : ""};
    if (!work || !work->loop) /* not opened, as on a coordinator-only node */
        return;
    pthread_mutex_lock(&work->mutex);
    const struct nodei_stage *stage = &work->stages[lane];
    for (const struct nodei_worker *worker = stage->workers; worker; worker = worker->next)
        out->active += worker->is_running && out->active < stage->unfinished;
    out->pending = stage->unfinished - out->active;
    out->completed = stage->completed;
    out->threads = stage->threads;
    out->threads_max = stage->threads_max;
    if (lane == NODEI_STAGE_WRITES)
        out->completed += atomic_load_explicit(&work->written_on_loop, memory_order_relaxed);
    pthread_mutex_unlock(&work->mutex);
}

/* Reports what the metadata stage has been doing for `busy_ns`, if that is more than the use of the
 * disk. Returns whether it is. */
static bool report_metadata_wait(struct nodei_stages *work, uint64_t busy_ns,
                                 struct base_degraded *report)
{
    BASE_ASSERT_LOCKED(&work->mutex);

    const char *reason = work->node->ddl_wait;
    if (reason && work->running_meta && busy_ns > BEHIND_NS)
        repl_report_metadata_delay(work->running_meta, reason, report);
    return reason;
}

void nodei_stages_report_degraded(struct nodei_stages *work, struct base_degraded *report)
{
    static const enum nodei_stage_id watched[] = {NODEI_STAGE_WRITES, NODEI_STAGE_READS,
                                                  NODEI_STAGE_METADATA};
    const uint64_t now_ns = net_loop_now(work->loop).ns;
    pthread_mutex_lock(&work->mutex);
    for (size_t i = 0; i < BASE_COUNT(watched); i++) {
        uint64_t since_ns = now_ns;
        for (const struct nodei_worker *w = work->stages[watched[i]].workers; w; w = w->next)
            if (w->is_running && w->progress_ns < since_ns)
                since_ns = w->progress_ns;

        if (watched[i] == NODEI_STAGE_METADATA &&
            report_metadata_wait(work, now_ns - since_ns, report))
            continue;
        if (now_ns - since_ns > STALLED_NS)
            base_degraded_add(report, BASE_DEGRADED_DISK_STALLED,
                              "%s has been waiting for the disk for %.0f s",
                              stage_names[watched[i]].stage, (double)(now_ns - since_ns) / 1e9);
    }
    pthread_mutex_unlock(&work->mutex);
}

void nodei_stages_close(struct nodei_stages *work)
{
    if (!work->loop)
        return;
    BASE_ASSERT(work->pending == 0);

    pthread_mutex_lock(&work->mutex);
    work->stopping = true;
    for (int i = 0; i < NODEI_STAGE_COUNT; i++)
        for (struct nodei_worker *w = work->stages[i].workers; w; w = w->next)
            pthread_cond_signal(&w->wake);
    pthread_mutex_unlock(&work->mutex);

    for (int i = 0; i < NODEI_STAGE_COUNT; i++) {
        /* Join all before freeing any, because one thread may still be signalling another. */
        for (struct nodei_worker *w = work->stages[i].workers; w; w = w->next)
            pthread_join(w->thread, NULL);
        for (struct nodei_worker *w = work->stages[i].workers, *next; w; w = next) {
            next = w->next;
            worker_free(w);
        }
    }

    writer_fini(&work->writer);
    pthread_mutex_destroy(&work->mutex);
}

/* Row size estimates. */

#define ROW_SIZES_TTL_NS UINT64_C(1000000000)
enum { ROW_SIZE_GUESS = 1024 };

const struct nodei_row_sizes *nodei_row_sizes(struct node_cluster *cluster,
                                              struct base_uuid table_id)
{
    uint64_t now = net_loop_now(cluster->loop).ns;
    struct nodei_row_sizes *sizes =
        &cluster->row_sizes[table_id.bytes[0] % BASE_COUNT(cluster->row_sizes)];
    if (base_uuid_equal(sizes->table_id, table_id) && now < sizes->until_ns)
        return sizes;

    struct lsm_table_stats stats = {0};
    node_enter_store(cluster->work.writer.session);
    struct lsm_table *table = lsm_table_find(cluster->node->store, table_id);
    if (table)
        lsm_table_get_stats(table, &stats);
    node_leave_store(cluster->work.writer.session);

    uint64_t bytes = stats.data_bytes_uncompressed + stats.memtable_bytes;
    *sizes = (struct nodei_row_sizes){
        .table_id = table_id,
        .until_ns = now + ROW_SIZES_TTL_NS,
        .row = stats.row_count_estimate ? bytes / stats.row_count_estimate : ROW_SIZE_GUESS,
        .partition = stats.partition_estimate ? bytes / stats.partition_estimate : ROW_SIZE_GUESS};
    return sizes;
}
