/* Lightweight transactions (LWT) at replication factor 1, without Paxos. The only replica reads the
 * rows, evaluates the conditions and then writes, one request at a time for each partition.
 *
 * Invariants:
 *  1. Each queue (chosen by the partition's hash) runs one request at a time, so no other
 *     conditional write comes between a request's read and its write. A plain write may; as in
 *     Cassandra, conditional writes are isolated only from each other.
 *  2. The head of a queue is the request in progress. It has a store operation pending whenever
 *     run_queue() is not active.
 *  3. A request whose deadline passes before its read starts is dropped without being executed.
 *  4. A message that arrives twice is executed at most once, and the two copies never get different
 *     answers. Duplicates are recognized on arrival, before any check that could reject them. The
 *     duplicate of an applied request is answered "applied". Any other duplicate is dropped,
 *     because the original has been or will be answered. This holds while the original is in a
 *     queue or its result is in `results`, which has RESULTS_MAX slots and does not survive a
 *     restart. Finding the mutation in the store is no proof of a duplicate, because two
 *     coordinators can send the same values with the same timestamp.
 *  5. Memory that the store may still read (the mutation, the read command) belongs to the `struct
 *     request`, or to the peer's message or local client that it answers.
 *  6. Transactions use Paxos even here. A request claims its partition from the acceptor for the
 *     time from its read to its write. If Paxos is using the partition, the request fails with
 *     STALE, and its coordinator repeats it with Paxos.
 *  7. The mutation's timestamps are raised above the data that it overwrites
 *     (model/row/overwrite/overwrite.h). That takes a second read if the first one found recent
 *     data or did not cover the mutation. */
#include "replication/lwt/lwt.h"

#include <stdlib.h>

#include "base/checksum.h"
#include "base/consistency.h"
#include "model/row/condition.h"
#include "model/row/mutation.h"
#include "model/row/overwrite/overwrite.h"
#include "model/row/read.h"
#include "model/schema/schema.h"
#include "model/type/key.h"
#include "replication/core/core.h"
#include "replication/lwt/evaluate.h"
#include "replication/replication.h"
#include "replication/write/write.h"
#include "ring/members.h"

#define QUEUE_COUNT 256u
#define REQUEST_OVERHEAD_BYTES 2048u
#define RESULTS_MAX 1024u
#define RETRY_NS (UINT64_C(5) * 1000000u)

enum stage { STAGE_WAITING, STAGE_READING, STAGE_RAISING_TIMESTAMPS, STAGE_WRITING };

/* A conditional write at its replica: the conditions, and the mutation to apply if they hold. */
struct request {
    struct repl_store_op store_op;
    STAILQ_ENTRY(request) link;
    struct queue *queue;
    enum stage stage;
    struct repl_inbound *in;      /* a peer's request, or NULL */
    struct client *client;        /* a local client's request, or NULL */
    struct base_hash_entry by_id; /* in repli_lwt.peer_requests, if `in` is set */
    struct base_slice mutation;
    /* `epoch` is the metadata epoch on arrival. If range ownership changes after it, the partition
     * may need Paxos, so the request fails with STALE. */
    uint64_t deadline_ns, epoch;
    /* `is_read_only`: the mutation is empty, so the request only evaluates its conditions. */
    enum repl_durability durability;
    bool is_read_only;
    struct model_schema *schema; /* keeps the table definition alive */
    struct model_read cmd;
    struct repli_evaluation evaluation;
    struct model_mutation decoded; /* the mutation as it arrived */
    int64_t since_us;              /* its oldest timestamp */
    struct base_arena arena;       /* cmd's slices, and the raised mutation */
    size_t admitted;               /* bytes charged to admission control */
};
struct queue {
    STAILQ_HEAD(, request) requests;
    bool running;
};
/* A client's conditional write at its coordinator. */
struct client {
    struct repl_write *write; /* NULL once the write has been answered */
    LIST_ENTRY(client) link;
    struct repli_call call;
    struct repli_timer timer; /* the deadline at a local replica, or the delay before a retry */
    struct base_uuid replica; /* host id of the partition's only replica */
    uint64_t started_ns, deadline_ns;
    bool local;      /* a local `struct request` points to this client */
    size_t admitted; /* bytes charged to admission control */
    /* Copy of the conditions and the mutation. A local replica may use them after the caller has
     * freed its own. */
    uint8_t bytes[];
};
/* The result of a finished request (invariant 4). */
struct past_result {
    struct base_uuid sender; /* zero for a client of this node */
    uint32_t generation;
    uint64_t id;
    bool applied;      /* false after a false condition, a rejection or a failure */
    uint64_t checksum; /* checksum of the mutation as it was written */
};
struct repli_lwt {
    struct past_result results[RESULTS_MAX]; /* recent results, hashed by sender and message id */
    struct queue queues[QUEUE_COUNT];
    struct base_hash_table peer_requests; /* the queued requests of peers, by message id */
    size_t count;                         /* requests in all queues */
    LIST_HEAD(, client) clients;
};

/* The result of a conditional write. `current` holds the rows found if the conditions were
 * false. */
struct lwt_result {
    int rc;
    /* `applied`: the conditions held and the write succeeded. `maybe_written`: the request failed,
     * but its write may be in the store. */
    bool applied, maybe_written;
    struct base_slice current, text;
};
/* Handles the replica's result at the coordinator. Schedules a retry after STALE if nothing was
 * written. Otherwise answers the client, unless it has timed out already, and frees `client`. */
static void handle_replica_result(struct repl *repl, struct client *client,
                                  const struct lwt_result *lwt_result);

/* The replica side. */

/* Evaluates the conditions. May block; uses only the operation's own memory. */
static int evaluate_conditions(struct repl_store_op *op, struct model_source *source,
                               struct base_err *err)
{
    struct request *request = BASE_CONTAINER(op, struct request, store_op);
    return repli_lwt_evaluate(&request->evaluation, source, err);
}

static struct past_result *get_result_slot(struct repl *repl, const struct base_message *message)
{
    return &repl->lwt->results[(base_get_le64(message->sender.bytes) ^ message->id) % RESULTS_MAX];
}

/* Records the result of a peer's request (invariant 4). `mutation` is what was written, if the
 * request was applied. */
static void record_peer_result(struct repl *repl, const struct base_message *message, bool applied,
                               struct base_slice mutation)
{
    *get_result_slot(repl, message) =
        (struct past_result){.sender = message->sender,
                             .generation = message->generation,
                             .id = message->id,
                             .applied = applied,
                             .checksum = applied ? base_checksum(mutation.data, mutation.len) : 0};
}

/* Records that a local client has written `mutation`, for check_stored_by_other_request(). */
static void record_local_write(struct repl *repl, struct base_slice mutation)
{
    const uint64_t checksum = base_checksum(mutation.data, mutation.len);
    repl->lwt->results[checksum % RESULTS_MAX] =
        (struct past_result){.applied = true, .checksum = checksum};
}

/* Returns the recorded result of an earlier copy of the message, or NULL. */
static const struct past_result *find_past_result(struct repl *repl,
                                                  const struct base_message *message)
{
    const struct past_result *result = get_result_slot(repl, message);
    return result->id == message->id && result->generation == message->generation &&
                   base_uuid_equal(result->sender, message->sender)
               ? result
               : NULL;
}

/* Returns true if an earlier copy of the message is queued or in progress. */
static bool is_queued(const struct repl *repl, const struct base_message *message)
{
    BASE_HASH_FOREACH_MATCH (struct request, request, &repl->lwt->peer_requests, message->id,
                             by_id) {
        if (request->in->message.generation == message->generation &&
            base_uuid_equal(request->in->message.sender, message->sender))
            return true;
    }
    return false;
}

/* Handles a peer's request whose conditions are false although its mutation is already stored
 * (invariant 4). Either another request wrote identical data, or this message is a duplicate whose
 * original was applied and has been evicted from `results`. The message has no recorded result of
 * its own, so a recorded write with the same checksum must be another request's. In that case, and
 * for a local client, whose requests are never duplicated, returns OK: the answer is "not applied".
 * Otherwise returns INTERNAL, and the client learns that the outcome is unknown. */
static int check_stored_by_other_request(struct repl *repl, struct request *request)
{
    const struct past_result *all = repl->lwt->results;
    const uint64_t checksum = base_checksum(request->mutation.data, request->mutation.len);
    if (!request->in)
        return BASE_OK;
    for (size_t i = 0; i < RESULTS_MAX; i++)
        if (all[i].checksum == checksum && all[i].applied)
            return BASE_OK;
    return base_err_set(&request->store_op.err, BASE_E_INTERNAL,
                        "an identical write is stored, which may or may not be this one");
}

static void free_request(struct request *request)
{
    model_schema_release(request->schema);
    base_buf_fini(&request->evaluation.current);
    base_arena_fini(&request->arena);
    free(request);
}

/* Sends the result: a u8 `applied` flag, followed by the rows found if it is 0. */
static void reply(struct repl *repl, struct request *request, bool applied)
{
    struct base_buf body;
    base_buf_init(&body, SIZE_MAX / 2);
    int rc = base_buf_put_u8(&body, applied);
    if (rc == BASE_OK && !applied)
        rc = base_buf_put_slice(&body, base_buf_view(&request->evaluation.current));
    if (rc == BASE_OK) {
        repli_reply(repl, request->in, base_buf_view(&body));
    } else {
        uint8_t detail = applied;
        repli_reply_failure(repl, request->in, BASE_E_NOMEM, base_slice(&detail, 1),
                            "out of memory");
    }
    base_buf_fini(&body);
}

/* Removes the request from the head of its queue, reports its result to the local client or the
 * peer, and frees it. A peer's request that has expired gets no reply. */
static void finish_request(struct repl *repl, struct request *request, int rc, bool applied,
                           bool maybe_written)
{
    const struct lwt_result lwt_result = {.rc = rc,
                                          .applied = applied,
                                          .maybe_written = maybe_written,
                                          .current = base_buf_view(&request->evaluation.current),
                                          .text = base_slice_str(request->store_op.err.text)};
    BASE_ASSERT(STAILQ_FIRST(&request->queue->requests) == request);
    STAILQ_REMOVE_HEAD(&request->queue->requests, link);
    repl->lwt->count--;
    if (request->stage != STAGE_WAITING)
        repl->paxos_hooks->release_claim(repl, &request->cmd);

    if (request->in) {
        base_hash_remove(&repl->lwt->peer_requests, &request->by_id);
        record_peer_result(repl, &request->in->message, applied, request->mutation);
    } else if (applied && !request->is_read_only) {
        record_local_write(repl, request->mutation);
    }
    if (request->client) {
        handle_replica_result(repl, request->client, &lwt_result);
    } else if (rc == BASE_OK) {
        reply(repl, request, applied);
    } else if (rc == BASE_E_TIMEOUT) {
        repli_drop_expired(repl, request->in);
    } else {
        uint8_t detail = maybe_written;
        repli_reply_failure(repl, request->in, rc, base_slice(&detail, 1),
                            request->store_op.err.text);
    }
    if (request->admitted)
        repli_release_admission(repl, request->admitted);
    free_request(request);
}

static void run_queue(struct repl *repl, struct queue *queue);

static void store_op_done(struct repl_store_op *op)
{
    run_queue(op->repl, BASE_CONTAINER(op, struct request, store_op)->queue);
}

/* Raises the mutation's timestamps (invariant 7). May block; uses only the operation's own
 * memory. */
static int raise_timestamps(struct repl_store_op *op, struct model_source *source,
                            struct base_err *err)
{
    struct request *request = BASE_CONTAINER(op, struct request, store_op);
    struct base_slice summary;
    const struct model_overwrite rule = {
        .table = request->evaluation.table, .summaries = &summary, .summary_count = 1};
    BASE_TRY(model_overwrite_summarize(rule.table, &request->decoded, source, request->since_us,
                                       &request->arena, &summary, err));
    return model_overwrite_apply(request->evaluation.mutation, &rule, &request->arena,
                                 &request->mutation, err);
}

static enum repl_progress submit_read(struct repl *repl, struct request *request, enum stage stage)
{
    repli_store_op_init(&request->store_op, REPL_STORE_READ, store_op_done);
    request->stage = stage;
    request->cmd.now_s = request->evaluation.now_s = repli_now_s(repl);
    /* The write is submitted under the epoch at which its conditions were read, so that the store
     * refuses it if the table is truncated in between. */
    if (stage == STAGE_READING)
        request->cmd.epoch = repl_epoch(repl);
    request->store_op.cmd = &request->cmd;
    request->store_op.deadline_ns = request->deadline_ns;
    request->store_op.is_continuation = stage != STAGE_READING;
    request->store_op.consume = stage == STAGE_READING ? evaluate_conditions : raise_timestamps;
    return repli_store_submit(repl, &request->store_op);
}

static enum repl_progress submit_write(struct repl *repl, struct request *request)
{
    uint64_t now = repli_now(repl);
    repli_store_op_init(&request->store_op, REPL_STORE_WRITE, store_op_done);
    request->stage = STAGE_WRITING;
    request->store_op.group = request->mutation;
    request->store_op.accepted_epoch =
        request->cmd.epoch; /* epoch of the read that evaluated the condition */
    request->store_op.mutation_count = 1;
    request->store_op.is_indivisible = true; /* a larger write is repeated with Paxos */
    request->store_op.durability = request->durability;
    request->store_op.timeout_ns = now < request->deadline_ns ? request->deadline_ns - now : 0;
    return repli_store_submit(repl, &request->store_op);
}

/* Changes of roles and grants are synced, as they are when Paxos decides them, so that a power cut
 * cannot undo a revocation. */
static enum repl_durability get_durability(const struct model_keyspace *keyspace)
{
    if (base_slice_equal(keyspace->name, BASE_SLICE_LIT("system_auth")))
        return REPL_DURABLE_SYNCED;
    return keyspace->durable_writes ? REPL_DURABLE_LOG : REPL_DURABLE_MEMORY;
}

/* Starts the request at the head of its queue by claiming the partition and reading the rows. */
static enum repl_progress start_request(struct repl *repl, struct request *request)
{
    struct base_err *err = &request->store_op.err;
    int rc = repli_now(repl) >= request->deadline_ns ? BASE_E_TIMEOUT : BASE_OK;
    if (repl->closing)
        rc = base_err_set(err, BASE_E_CLOSED, "this node is shutting down");
    else if (rc == BASE_OK && (rc = repl->paxos_hooks->claim(repl, &request->cmd)) != BASE_OK)
        rc = base_err_set(err, rc, "a transaction is using the partition");

    if (rc == BASE_OK)
        return submit_read(repl, request, STAGE_READING);
    finish_request(repl, request, rc, false, false);
    return REPL_DONE;
}

/* Continues after the reads, whose result is `rc`. Submits the write if the conditions hold and
 * range ownership has not changed, and otherwise completes the request. */
static enum repl_progress submit_write_or_finish(struct repl *repl, struct request *request, int rc)
{
    if (rc == BASE_OK && request->epoch < repl->ring->placement_epoch)
        rc = base_err_set(&request->store_op.err, BASE_E_STALE,
                          "range ownership changed during the request");
    if (rc == BASE_OK && request->evaluation.holds)
        return submit_write(repl, request);
    if (rc == BASE_OK && request->evaluation.is_stored)
        rc = check_stored_by_other_request(repl, request);
    finish_request(repl, request, rc, false, rc != BASE_OK && request->evaluation.is_stored);
    return REPL_DONE;
}

/* Advances the request at the head of a queue by one stage. A completed request is removed from the
 * queue and freed. */
static enum repl_progress advance_request(struct repl *repl, struct request *request)
{
    int rc = request->store_op.rc;

    switch (request->stage) {
    case STAGE_WAITING:
        return start_request(repl, request);

    case STAGE_READING:
        if (rc == BASE_OK && request->is_read_only) {
            finish_request(repl, request, rc, request->evaluation.holds, false);
            return REPL_DONE;
        }

        if (rc != BASE_OK || !request->evaluation.holds ||
            !repli_lwt_may_conflict(request->evaluation.table, &request->decoded,
                                    request->evaluation.newest_us, &request->since_us))
            return submit_write_or_finish(repl, request, rc);
        rc = model_overwrite_find_slices(&request->decoded, 1, &request->arena,
                                         &request->cmd.slices);
        return rc == BASE_OK ? submit_read(repl, request, STAGE_RAISING_TIMESTAMPS)
                             : submit_write_or_finish(repl, request, rc);

    case STAGE_RAISING_TIMESTAMPS:
        return submit_write_or_finish(repl, request, rc);
    case STAGE_WRITING:
        break;
    }

    /* Only these store errors may leave the write applied (lsm/lsm.h). */
    finish_request(repl, request, rc, rc == BASE_OK, rc == BASE_E_IO || rc == BASE_E_INTERNAL);
    return REPL_DONE;
}

static void run_queue(struct repl *repl, struct queue *queue)
{
    BASE_ASSERT(!queue->running);
    /* A completion callback may enqueue a new request. The flag prevents it from being run
     * recursively. */
    queue->running = true;
    while (!STAILQ_EMPTY(&queue->requests) &&
           advance_request(repl, STAILQ_FIRST(&queue->requests)) == REPL_DONE)
        continue;
    queue->running = false;
}

/* Validates the request and determines its table, partition, slices and queue. Returns an error
 * if this node cannot execute it. */
static int prepare_request(struct repl *repl, struct request *request, struct base_err *err)
{
    struct base_reader reader = base_reader(request->mutation);
    struct model_mutation m;

    if (!model_mutation_decode(&reader, &m) || base_reader_left(&reader) > 0 ||
        !model_mutation_check(&m))
        return base_err_set(err, BASE_E_CORRUPT,
                            "a conditional write must consist of exactly one valid mutation");

    const struct model_table *table = model_schema_table_by_id(repl->schema, m.table_id);
    if (!table)
        return base_err_set(err, BASE_E_NOTFOUND, "the table was dropped");
    const struct model_keyspace *keyspace = model_schema_keyspace(repl->schema, table->keyspace);

    if (request->in && request->in->message.epoch < repl->ring->placement_epoch)
        return base_err_set(err, BASE_E_STALE,
                            "range ownership changed after the request was planned");
    if (request->in && request->in->message.epoch < repl_epoch(repl) &&
        !repli_owns(repl, keyspace, model_token_get(m.pkey.data)))
        return base_err_set(err, BASE_E_STALE, "this node is no longer a replica of the partition");

    const struct base_slice conditions = request->evaluation.conditions;
    BASE_TRY(model_conditions_check(conditions, table, err));
    request->cmd = MODEL_READ_INIT;
    BASE_TRY(model_conditions_compute_slices(&request->arena, conditions, request->mutation,
                                             &request->cmd.slices, err));

    request->durability = get_durability(keyspace);
    request->is_read_only = model_mutation_is_empty(&m);
    request->decoded = m;
    request->epoch = repl_epoch(repl);
    request->schema = model_schema_acquire(repl->schema);
    request->cmd.table_id = m.table_id;
    request->cmd.pkey = m.pkey;
    request->evaluation.mutation = request->mutation;
    request->evaluation.table = table;
    request->queue = &repl->lwt->queues[base_checksum(m.pkey.data, m.pkey.len) % QUEUE_COUNT];
    return BASE_OK;
}

/* Sets *out to a validated request of the peer `in`, or of a local client if that is NULL. */
static int new_request(struct repl *repl, struct repl_inbound *in, struct base_slice conditions,
                       struct base_slice mutation, struct request **out, struct base_err *err)
{
    struct request *request = *out = calloc(1, sizeof *request);
    if (!request)
        return base_err_no_memory(err, NULL);
    request->in = in;
    request->evaluation.conditions = conditions;
    request->mutation = mutation;
    base_arena_init(&request->arena);
    base_buf_init(&request->evaluation.current, SIZE_MAX / 2);
    const int rc = prepare_request(repl, request, err);
    if (rc != BASE_OK)
        free_request(request);
    return rc;
}

/* Appends `request` to its queue and runs the queue if it is idle. Takes ownership of `request`. */
static void enqueue(struct repl *repl, struct request *request)
{
    struct queue *queue = request->queue;
    bool idle = STAILQ_EMPTY(&queue->requests) && !queue->running;
    BASE_ASSERT(!request->in != !request->client);
    STAILQ_INSERT_TAIL(&queue->requests, request, link);
    repl->lwt->count++;
    if (request->in)
        base_hash_insert(&repl->lwt->peer_requests, &request->by_id, request->in->message.id);
    if (idle)
        run_queue(repl, queue);
}

/* Answers or drops `in` and returns true if it is a duplicate (invariant 4). */
static bool handle_duplicate(struct repl *repl, struct repl_inbound *in)
{
    static const uint8_t applied = 1;
    const struct past_result *result = find_past_result(repl, &in->message);
    if (!result && !is_queued(repl, &in->message))
        return false;
    if (result && result->applied)
        repli_reply(repl, in, base_slice(&applied, 1));
    else
        repli_drop(repl, in);
    return true;
}

/* Admits and queues a WRITE_IF message: the length-prefixed conditions, then the mutation up to the
 * end. */
static int accept_write_if(struct repl *repl, struct repl_inbound *in, struct base_err *err)
{
    const size_t cost = in->message.body.len + REQUEST_OVERHEAD_BYTES;
    struct base_reader reader = base_reader(in->message.body);
    struct base_slice conditions;
    struct request *request = NULL;

    BASE_TRY(repli_write_check_allowed(repl, false, err));
    if (!repli_admit(repl, cost))
        return base_err_set(err, BASE_E_OVERLOADED,
                            "too many conditional writes are queued on this node");

    const int rc =
        base_get_bytes(&reader, &conditions)
            ? new_request(repl, in, conditions, base_slice(reader.next, base_reader_left(&reader)),
                          &request, err)
            : base_err_set(err, BASE_E_CORRUPT, "truncated conditions");
    if (rc != BASE_OK) {
        repli_release_admission(repl, cost);
        return rc;
    }

    request->admitted = cost;
    request->deadline_ns = in->deadline_ns;
    enqueue(repl, request);
    return BASE_OK;
}

static void handle_write_if(struct repl *repl, struct repl_inbound *in)
{
    static const uint8_t nothing_written;
    struct base_err err = {0};
    if (handle_duplicate(repl, in))
        return;
    const int rc = accept_write_if(repl, in, &err);
    if (rc == BASE_OK)
        return;
    record_peer_result(repl, &in->message, false, (struct base_slice){0});
    repli_reply_failure(repl, in, rc, base_slice(&nothing_written, 1), err.text);
}

/* The coordinator side. */

static void client_free(struct repl *repl, struct client *client)
{
    BASE_ASSERT(!client->write && !client->local);
    repli_timer_disarm(repl, &client->timer);
    repli_call_cancel(repl, &client->call);
    LIST_REMOVE(client, link);
    repli_release_admission(repl, client->admitted);
    free(client);
}

static void complete_client(struct repl *repl, struct client *client, int rc)
{
    struct repl_write *write = client->write;
    BASE_ASSERT(write);
    client->write = NULL;
    repli_timer_disarm(repl, &client->timer);
    write->outcome.rc = rc;
    write->outcome.write_type = REPL_WRITE_CAS;
    write->outcome.required = 1;
    write->outcome.received = rc == BASE_OK || rc == BASE_E_CONDITION;
    repl->stats.write_failures += rc == BASE_E_NOSPACE || rc == BASE_E_STOPPED;
    repli_count_write_result(repl, rc, &repl->stats.conditional_latency, client->started_ns);
    write->done(write);
}

/* Maps a replica's error to the client's error code. The result is UNKNOWN if the write may have
 * been applied or the error is unexpected. */
static int map_replica_error(int rc, bool maybe_written)
{
    if (maybe_written)
        return BASE_E_UNKNOWN;
    switch (rc) {
    case BASE_E_TIMEOUT:
    case BASE_E_OVERLOADED:
    case BASE_E_UNAVAILABLE:
    case BASE_E_STALE:
    case BASE_E_BUSY:
    case BASE_E_INVALID:
    case BASE_E_NOMEM:
    case BASE_E_NOTFOUND:
    case BASE_E_NOSPACE:
    case BASE_E_STOPPED:
        return rc;
    default:
        return BASE_E_UNKNOWN;
    }
}

/* Routes the write to Paxos or to its only replica, which may be this node, or fails it.
 * `deadline_ns` must be in the future. */
static void route_write(struct repl *repl, struct repl_write *write, uint64_t deadline_ns,
                        bool needs_paxos);

/* Restarts the request after an ownership change or a collision with Paxos. Nothing has been
 * written. The timer was due before the deadline, but it may have fired late. */
static void replan_client(struct repl *repl, struct repli_timer *timer)
{
    struct client *client = BASE_CONTAINER(timer, struct client, timer);
    struct repl_write *write = client->write;
    const uint64_t deadline_ns = client->deadline_ns;

    if (repli_now(repl) >= deadline_ns) {
        (void)base_err_set(&write->outcome.err, BASE_E_TIMEOUT,
                           "conditional write timed out while range ownership was changing; "
                           "nothing was written; retry it");
        complete_client(repl, client, BASE_E_TIMEOUT);
        client_free(repl, client);
        return;
    }

    client->write = NULL;
    BASE_ASSERT(repl->client_requests > 0);
    repl->client_requests--;
    client_free(repl, client);
    route_write(repl, write, deadline_ns, true);
}

/* Completes the client's write with the replica's result, and describes any error. */
static void report_result(struct repl *repl, struct client *client, const struct lwt_result *result)
{
    struct repl_outcome *outcome = &client->write->outcome;
    const int code = result->rc != BASE_OK ? map_replica_error(result->rc, result->maybe_written)
                     : result->applied     ? BASE_OK
                                           : BASE_E_CONDITION;

    outcome->failures = code == BASE_E_UNKNOWN || code == BASE_E_NOSPACE || code == BASE_E_STOPPED;
    outcome->failed[0] = (struct repl_replica_failure){client->replica, result->rc};
    outcome->alive = 1;

    if (code == BASE_E_CONDITION) {
        client->write->current = result->current;
        (void)base_err_set(&outcome->err, code, "the condition was not met; nothing was written");
    } else if (code == BASE_E_TIMEOUT) {
        (void)base_err_set(&outcome->err, code,
                           "conditional write timed out waiting for the replica; the row may "
                           "have been written or may still be written, and a retry would then "
                           "see it; read the row to check");
    } else if (code != BASE_OK) {
        (void)base_err_set(
            &outcome->err, code, "conditional write failed on the replica: %s%s%.*s; %s",
            base_err_describe(result->rc), result->text.len ? ": " : "",
            BASE_SLICE_ARG(result->text),
            code == BASE_E_UNKNOWN ? "the row may have been written; read it to check"
                                   : "nothing was written");
    }

    complete_client(repl, client, code);
}

static void handle_replica_result(struct repl *repl, struct client *client,
                                  const struct lwt_result *lwt_result)
{
    client->local = false;
    if (client->write && lwt_result->rc == BASE_E_STALE && !lwt_result->maybe_written &&
        repli_now(repl) + RETRY_NS < client->deadline_ns) {
        repli_timer_start(repl, &client->timer, replan_client, RETRY_NS);
        return;
    }

    if (client->write)
        report_result(repl, client, lwt_result);
    client_free(repl, client);
}

/* Decodes a replica's response. Returns false if it is malformed. */
static bool decode_response(struct base_slice body, struct lwt_result *lwt_result)
{
    if (body.len < 1 || body.data[0] > 1 || (body.data[0] == 1 && body.len > 1))
        return false;
    lwt_result->applied = body.data[0] != 0;
    lwt_result->current = base_slice(body.data + 1, body.len - 1);
    return lwt_result->applied || model_conditions_check_current_rows(lwt_result->current);
}

static void client_call_done(struct repl *repl, struct repli_call *call, int rc,
                             const struct base_message *response)
{
    struct client *client = BASE_CONTAINER(call, struct client, call);
    struct lwt_result lwt_result = {.rc = rc};
    struct base_slice detail = {0};
    if (response && rc != BASE_OK) {
        (void)repli_failure_get(response, &detail, &lwt_result.text);
        lwt_result.maybe_written = detail.len != 1 || detail.data[0] != 0;
    } else if (rc == BASE_OK && !decode_response(response->body, &lwt_result)) {
        lwt_result = (struct lwt_result){.rc = BASE_E_CORRUPT, .maybe_written = true};
    } else if (rc == BASE_E_UNAVAILABLE) {
        lwt_result.text = BASE_SLICE_LIT("the replica is unreachable");
    }
    handle_replica_result(repl, client, &lwt_result);
}

static void client_timed_out(struct repl *repl, struct repli_timer *timer)
{
    struct client *client = BASE_CONTAINER(timer, struct client, timer);
    BASE_ASSERT(client->write && client->local);
    (void)base_err_set(&client->write->outcome.err, BASE_E_TIMEOUT,
                       "conditional write timed out; the row may have been written or may still be "
                       "written, and a retry would then see it; read the row to check");
    client->write->outcome.alive = 1;
    /* The local replica continues with the request and frees `client` when it completes. */
    complete_client(repl, client, BASE_E_TIMEOUT);
}

/* Sets *replica to the member index of the partition's only replica, and leaves it unchanged if the
 * write needs Paxos. An error is described in the write's outcome. */
static int find_replica(struct repl *repl, struct repl_write *write, int *replica)
{
    struct base_reader reader = base_reader(write->spec.mutations);
    struct model_mutation m;
    struct base_err *err = &write->outcome.err;
    struct repli_requirement need;

    if (write->spec.mutation_count != 1 || !model_mutation_decode(&reader, &m) ||
        base_reader_left(&reader) > 0 || !model_mutation_check(&m))
        return base_err_set(
            err, BASE_E_INVALID,
            "a conditional write must consist of one valid mutation of a single partition");

    const struct model_table *table = model_schema_table_by_id(repl->schema, m.table_id);
    if (!table)
        return base_err_set(
            err, BASE_E_STALE,
            "the target table is no longer in the schema; prepare the statement again");
    const struct ring_placement *placement = repl_placement(repl, table->keyspace);
    if (!placement)
        return base_err_no_memory(err, "write");

    const struct ring_range *range = ring_placement_find(placement, model_token_get(m.pkey.data));
    if (placement->rf_total > 1 || range->move || table->options.transactional)
        return BASE_OK;

    BASE_TRY(model_conditions_check(write->spec.condition, table, err));
    /* A hint cannot evaluate a condition, so ANY is treated as ONE. */
    int level = write->spec.consistency == BASE_CL_ANY ? BASE_CL_ONE : write->spec.consistency;
    BASE_TRY(repli_get_requirement(repl, placement, level, true, &need, err));
    BASE_TRY(repli_check_alive(repl, &need, placement, range, true, &write->outcome));

    if (range->write.count != 1 ||
        !repl_is_alive(repl, repl->ring->members[range->write.members[0]].host_id)) {
        write->outcome.required = 1;
        return base_err_set(err, BASE_E_UNAVAILABLE,
                            "the partition's only replica is down; nothing was written");
    }

    *replica = range->write.members[0];
    return BASE_OK;
}

static struct client *new_client(struct repl *repl, struct repl_write *write)
{
    struct repli_lwt *lwt = repl->lwt;
    struct client *client =
        malloc(sizeof *client + write->spec.condition.len + write->spec.mutations.len);
    if (!client)
        return NULL;
    memset(client, 0, sizeof *client);
    memcpy(client->bytes, write->spec.condition.data, write->spec.condition.len);
    memcpy(client->bytes + write->spec.condition.len, write->spec.mutations.data,
           write->spec.mutations.len);
    client->write = write;
    client->started_ns = repli_now(repl);
    client->timer.fired = client_timed_out;
    LIST_INSERT_HEAD(&lwt->clients, client, link);
    return client;
}

static void start_local(struct repl *repl, struct client *client, uint64_t timeout_ns)
{
    const struct model_write *spec = &client->write->spec;
    struct base_err err = {0};
    struct request *request;
    const int rc = new_request(repl, NULL, base_slice(client->bytes, spec->condition.len),
                               base_slice(client->bytes + spec->condition.len, spec->mutations.len),
                               &request, &err);
    if (rc != BASE_OK) {
        handle_replica_result(repl, client,
                              &(struct lwt_result){.rc = rc, .text = base_slice_str(err.text)});
        return;
    }
    client->local = true;
    request->client = client;
    request->deadline_ns = client->deadline_ns;
    repli_timer_arm_after(repl, &client->timer, timeout_ns);
    enqueue(repl, request);
}

/* Sends WRITE_IF with the conditions followed by the mutation. */
static int start_remote(struct repl *repl, struct client *client, int replica, uint64_t timeout_ns)
{
    struct base_buf body;
    base_buf_init(&body, SIZE_MAX / 2);
    int rc = base_buf_put_bytes(&body, client->write->spec.condition);
    if (rc == BASE_OK)
        rc = base_buf_put_slice(&body, client->write->spec.mutations);
    if (rc == BASE_OK) {
        client->call.done = client_call_done;
        repli_call_start(repl, &client->call, repli_member_peer(repl, (size_t)replica),
                         REPL_LANE_POINT, REPL_VERB_WRITE_IF, base_buf_view(&body), timeout_ns);
    }
    base_buf_fini(&body);
    return rc;
}

static void route_write(struct repl *repl, struct repl_write *write, uint64_t deadline_ns,
                        bool needs_paxos)
{
    struct base_err *err = &write->outcome.err;
    size_t cost = write->spec.condition.len + write->spec.mutations.len + REQUEST_OVERHEAD_BYTES;
    const uint64_t timeout_ns = deadline_ns - repli_now(repl);
    int replica = -1, rc = repli_write_check_allowed(repl, true, err);

    write->outcome.write_type = REPL_WRITE_CAS;
    /* Paxos syncs what it accepts, whereas WRITE_IF does not. */
    if (rc == BASE_OK && !needs_paxos && !write->spec.is_synced)
        rc = find_replica(repl, write, &replica);
    if (rc == BASE_OK && replica < 0) {
        repl->paxos_hooks->start(repl, write, deadline_ns);
        return;
    }

    if (rc == BASE_OK && !repli_admit(repl, cost))
        rc = base_err_set(err, BASE_E_OVERLOADED, REPLI_WRITE_OVERLOADED);

    struct client *client = rc == BASE_OK ? new_client(repl, write) : NULL;
    if (!client) {
        if (rc == BASE_OK)
            repli_release_admission(repl, cost);
        repli_write_refuse(repl, write, rc == BASE_OK ? BASE_E_NOMEM : rc);
        return;
    }

    client->admitted = cost;
    client->deadline_ns = deadline_ns;
    client->replica = repl->ring->members[replica].host_id;
    repl->client_requests++;

    if (repli_is_self(repl, client->replica)) {
        start_local(repl, client, timeout_ns);
    } else if (start_remote(repl, client, replica, timeout_ns) != BASE_OK) {
        const struct lwt_result lwt_result = {.rc = BASE_E_NOMEM,
                                              .text = BASE_SLICE_LIT("out of memory")};
        handle_replica_result(repl, client, &lwt_result);
    }
}

void repli_lwt_start(struct repl *repl, struct repl_write *write)
{
    repli_write_reset_outcome(write);
    route_write(repl, write,
                repli_now(repl) +
                    (write->timeout_ns ? write->timeout_ns : repl->config.conditional_timeout_ns),
                false);
}

/* Lifecycle. */

static int lwt_open(struct repl *repl, struct base_err *err)
{
    struct repli_lwt *lwt = repl->lwt = calloc(1, sizeof *lwt);
    if (!lwt)
        return base_err_no_memory(err, "cluster: conditional writes");
    for (size_t i = 0; i < QUEUE_COUNT; i++)
        STAILQ_INIT(&lwt->queues[i].requests);
    return BASE_OK;
}

/* No store operation is pending at this point, so all queues are empty. */
static void lwt_close(struct repl *repl)
{
    struct repli_lwt *lwt = repl->lwt;
    if (!lwt)
        return;
    BASE_ASSERT(lwt->count == 0);
    for (struct client *client; (client = LIST_FIRST(&lwt->clients)) != NULL;) {
        if (client->write) {
            (void)base_err_set(
                &client->write->outcome.err, BASE_E_CLOSED,
                "conditional write: this node is shutting down; the row may have been written");
            complete_client(repl, client, BASE_E_CLOSED);
        }
        client_free(repl, client);
    }
    base_hash_fini(&lwt->peer_requests);
    free(lwt);
    repl->lwt = NULL;
}

const struct repli_subsystem repli_lwt_subsystem = {
    .open = lwt_open,
    .close = lwt_close,
    .handle = handle_write_if,
};
