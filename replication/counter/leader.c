/* The counter leader: the replica that applies counter updates (docs/design/writes.md).
 *
 * A counter is the sum of its shards. Each shard is identified by a counter id and updated by one
 * host only, and a merge keeps the newest version of each shard. The leader therefore reads its own
 * shard, adds to it and writes it back, serially for each partition. Updates that are queued
 * together share one read and one write, called a round. The row is then replicated like any other
 * write while the next round runs.
 *
 * Invariants:
 *  1. Each queue (chosen by the partition's hash) has one round reading or writing at a time. That
 *     round has a store operation pending whenever run_queue() is not active.
 *  2. Nothing is sent to other replicas before it is in the local store. Otherwise the next round
 *     could start from an older value than theirs and undo an update.
 *  3. The local store has every version of this node's shard that was ever sent to another node.
 *     When that is not certain, the node switches to a new counter id, and so starts new shards
 *     from zero: after an unclean shutdown (the code that opens the node generates the id), when it
 *     acquires token ranges, which it may have owned before, and when the store has lost data.
 *  4. A message is applied at most once. Duplicates are detected among the last SEEN_MAX messages.
 *     That record does not survive a restart, so each message names the generation (number of
 *     starts) that it expects of this node, and is rejected if that differs. The rejection includes
 *     this process's uptime, from which the sender can determine whether it sent the message before
 *     the restart. */
#include "replication/counter/counter_private.h"

#include <stdlib.h>

#include "base/checksum.h"
#include "base/clock.h"
#include "base/consistency.h"
#include "model/row/counter_add.h"
#include "model/row/read.h"
#include "replication/replication.h"
#include "replication/write/write.h"
#include "ring/members.h"

#define QUEUE_COUNT 256u
#define ROUND_UPDATES_MAX 256u /* maximum updates in one round */
#define UPDATE_OVERHEAD_BYTES 2048u
#define SEEN_MAX 4096u

enum stage { STAGE_BEGIN, STAGE_READING, STAGE_WRITING };

/* The waiting updates of the partitions that hash to this queue. */
struct queue {
    struct repli_counter_update *head, **end;
    struct round *round; /* the round that is reading or writing, or NULL */
    bool running;        /* run_queue() is active */
};

/* Updates of one partition at one consistency level that are applied together. */
struct round {
    struct repl_store_op store_op;
    struct repl *repl;
    struct queue *queue;
    enum stage stage;
    struct repli_counter_update *updates;
    struct model_mutation mutation;   /* the merged updates; points into them or into the arena */
    size_t count;                     /* number of `updates` */
    struct base_arena arena, scratch; /* `scratch` is for the store's thread */
    struct model_schema *schema;      /* keeps the table definition alive */
    uint64_t epoch;                   /* metadata epoch at the time of the read */
    int64_t truncated_us;             /* the table's truncation time when the round began */
    bool durable;                     /* the keyspace's durable_writes */
    struct model_read cmd;
    struct base_uuid shard_id;
    int64_t now;             /* write timestamp in microseconds */
    struct base_buf shards;  /* the resulting mutation, with this node's shards */
    struct repl_write write; /* replicates `shards` */
};

/* Identifies a received message, for duplicate detection. */
struct seen {
    struct base_uuid sender;
    uint32_t generation;
    uint64_t id;
};

struct repli_counter_leader {
    struct seen seen[SEEN_MAX]; /* recent messages, hashed by sender and message id */
    struct queue queues[QUEUE_COUNT];
    size_t count; /* updates queued or in progress */
    struct base_uuid counter_id;
    uint64_t started_ns;
    bool has_counter_id;      /* `counter_id` is valid; otherwise a new id is generated on demand */
    struct ring_state *ring;  /* the previous ring state, if it had pending ranges */
    uint64_t placement_epoch; /* the last known epoch at which ownership changed */
};

/* Completing updates. */

const struct repli_counter_result repli_counter_no_memory = {
    .rc = BASE_E_NOMEM,
    .required = 1,
    .text = {(const uint8_t *)"out of memory", sizeof "out of memory" - 1}};

/* Replies to a COUNTER request. The detail of a failure is the u8 `maybe_applied`, followed by the
 * varints `required`, `received`, `alive`, `failures` and `uptime_us`. */
static void reply(struct repl *repl, struct repl_inbound *in,
                  const struct repli_counter_result *result)
{
    uint8_t detail[1 + 5 * BASE_VARINT_LEN_MAX], *p = detail;
    if (result->rc == BASE_OK) {
        repli_reply(repl, in, (struct base_slice){0});
        return;
    }
    *p++ = result->maybe_applied;
    p = base_put_varint(p, result->required);
    p = base_put_varint(p, result->received);
    p = base_put_varint(p, result->alive);
    p = base_put_varint(p, result->failures);
    p = base_put_varint(p, result->uptime_us);
    char text[BASE_ERR_TEXT_SIZE] = "";
    if (result->text.len)
        snprintf(text, sizeof text, "%.*s", BASE_SLICE_ARG(result->text));
    repli_reply_failure(repl, in, result->rc, base_slice(detail, (size_t)(p - detail)), text);
}

/* Frees the update and reports its result to the requester. */
static void end_update(struct repl *repl, struct repli_counter_update *update,
                       const struct repli_counter_result *result)
{
    struct repli_counter_task *task = update->task;
    struct repl_inbound *in = update->in;
    base_shared_release(update->bytes);
    if (update->admitted)
        repli_release_admission(repl, update->admitted);
    free(update);
    if (in && repl->closing)
        repli_drop(repl, in);
    else if (in)
        reply(repl, in, result);
    else if (task)
        repli_counter_end_task(repl, task, result);
}

/* Completes all updates of the round with the same result, and frees the round. */
static void end_round(struct repl *repl, struct round *r, const struct repli_counter_result *result)
{
    struct repli_counter_update *update = r->updates;
    BASE_ASSERT(r->count > 0 && repl->counter_leader->count >= r->count);
    repl->counter_leader->count -= r->count;
    if (r->queue->round == r)
        r->queue->round = NULL;
    r->updates = NULL;
    for (struct repli_counter_update *next; update; update = next) {
        next = update->next;
        end_update(repl, update, result);
    }
    model_schema_release(r->schema);
    base_shared_release(r->write.spec.bytes);
    base_buf_fini(&r->shards);
    base_arena_fini(&r->scratch);
    base_arena_fini(&r->arena);
    free(r);
}

static void fail_round(struct repl *repl, struct round *r, int rc, bool maybe_applied,
                       const char *text)
{
    const struct repli_counter_result result = {
        .rc = rc, .maybe_applied = maybe_applied, .required = 1, .text = base_slice_str(text)};
    end_round(repl, r, &result);
}

/* Replication. */

/* Completes the round's updates with the outcome of replicating its shards. */
static void replication_done(struct repl_write *write)
{
    struct round *r = BASE_CONTAINER(write, struct round, write);
    const struct repl_outcome *o = &write->outcome;
    const struct model_table *table = model_schema_table_by_id(r->repl->schema, r->cmd.table_id);

    if (table && r->epoch < table->truncated_epoch) {
        /* The table was truncated after the epoch at which the round read it. The shard is stamped
         * with that epoch, so every replica discards it. The client may nevertheless have sent the
         * update after the TRUNCATE, if this node learnt of the TRUNCATE late, and then it must not
         * be lost. STALE makes the coordinator repeat it. */
        fail_round(r->repl, r, BASE_E_STALE, false, "the table was truncated; try again");
        return;
    }

    /* The local store has the update, so it is part of the counter even if replication failed, and
     * will eventually reach the other replicas. It must not be retried. */
    const struct repli_counter_result result = {.rc = o->rc,
                                                .maybe_applied = true,
                                                .required = o->required,
                                                .received = o->received,
                                                .alive = o->alive,
                                                .failures = o->failures,
                                                .text = base_slice_str(o->err.text)};
    end_round(r->repl, r, &result);
}

/* Returns 15/16 of the time until the round's latest deadline, which leaves time for the reply. */
static uint64_t get_time_left_ns(const struct repl *repl, const struct round *r)
{
    uint64_t now = repli_now(repl), until = 0;
    for (const struct repli_counter_update *update = r->updates; update; update = update->next)
        until = update->deadline_ns > until ? update->deadline_ns : until;
    return until > now + 16 ? until - now - (until - now) / 16 : 1;
}

/* Sends the shards that the round has written locally to the other replicas, and frees the queue
 * for the next round. */
static void replicate(struct repl *repl, struct round *r)
{
    BASE_ASSERT(r->queue->round == r);
    r->queue->round = NULL; /* the next round may start */
    r->write = (struct repl_write){
        .spec = {.mutations = base_buf_view(&r->shards),
                 .mutation_count = 1,
                 .consistency = r->updates->consistency,
                 .is_synced = r->updates->is_synced},
        .timeout_ns = get_time_left_ns(repl, r),
        .done = replication_done,
    };
    r->write.spec.bytes = base_buf_share(&r->shards);
    repli_write_replicate_counter(repl, &r->write);
}

/* The read-modify-write cycle. */

/* Adds the updates to the shards read from `source`, producing r->shards. May block; uses only the
 * round's own memory. */
static int add_to_shards(struct repl_store_op *op, struct model_source *source,
                         struct base_err *err)
{
    struct round *r = BASE_CONTAINER(op, struct round, store_op);
    base_buf_reset(&r->shards);
    base_arena_reset(&r->scratch);
    return model_counters_add(&r->mutation, source, r->shard_id, r->now, &r->scratch, &r->shards,
                              err);
}

static void store_op_done(struct repl_store_op *op);

/* Returns this node's counter id, generating a new one if necessary. */
static struct base_uuid get_counter_id(struct repl *repl)
{
    struct repli_counter_leader *leader = repl->counter_leader;
    if (!leader->has_counter_id)
        repl->ports.random->ops->fill(repl->ports.random, leader->counter_id.bytes,
                                      sizeof leader->counter_id.bytes);
    leader->has_counter_id = true;
    return leader->counter_id;
}

static enum repl_progress submit_read(struct repl *repl, struct round *r)
{
    repli_store_op_init(&r->store_op, REPL_STORE_READ, store_op_done);
    r->stage = STAGE_READING;
    r->now = repli_date_write(repl, &r->cmd.table_id, repl->ports.timestamp(repl->ports.ctx));
    r->shard_id = model_counters_get_shard_id(get_counter_id(repl),
                                              model_schema_table_by_id(r->schema, r->cmd.table_id));
    r->cmd.now_s = repli_now_s(repl);
    r->cmd.epoch = r->epoch = repl_epoch(repl);
    r->store_op.cmd = &r->cmd;
    r->store_op.consume = add_to_shards;
    r->store_op.is_short = true;
    return repli_store_submit(repl, &r->store_op);
}

static enum repl_progress submit_write(struct repl *repl, struct round *r)
{
    repli_store_op_init(&r->store_op, REPL_STORE_WRITE, store_op_done);
    r->stage = STAGE_WRITING;
    r->store_op.rc = repli_stamp_epoch(&r->shards, r->epoch);
    if (r->store_op.rc != BASE_OK) {
        (void)base_err_no_memory(&r->store_op.err, "update a counter");
        return REPL_DONE;
    }
    r->store_op.group = base_buf_view(&r->shards);
    r->store_op.accepted_epoch = r->epoch;
    r->store_op.mutation_count = 1;
    r->store_op.durability = r->durable ? REPL_DURABLE_LOG : REPL_DURABLE_MEMORY;
    r->store_op.timeout_ns = get_time_left_ns(repl, r);
    return repli_store_submit(repl, &r->store_op);
}

/* Checks that this node may lead the round in the current epoch, and looks up the table properties
 * that the round needs. */
static int check_round(struct repl *repl, struct round *r, struct repl_outcome *outcome)
{
    struct model_mutation m;
    int leader;
    BASE_TRY(repli_write_check_allowed(repl, false, &outcome->err));
    BASE_TRY(repli_counter_find_leader(repl, r->updates->mutation, r->updates->consistency, NULL,
                                       &m, &leader, outcome));
    if (!repli_is_self(repl, repl->ring->members[leader].host_id))
        return base_err_set(&outcome->err, BASE_E_STALE,
                            "this node is not (yet) a replica of the partition");
    model_schema_release(r->schema);
    r->schema = model_schema_acquire(repl->schema);
    const struct model_table *table = model_schema_table_by_id(r->schema, m.table_id);
    r->durable = model_schema_keyspace(r->schema, table->keyspace)->durable_writes;
    r->truncated_us = table->truncated_us;
    return BASE_OK;
}

/* Returns true if ownership changed or the table was truncated or dropped since the round's read,
 * so that the values read must not be used. */
static bool is_outdated(const struct repl *repl, const struct round *r)
{
    const struct model_table *table = model_schema_table_by_id(repl->schema, r->cmd.table_id);
    return r->epoch < repl->ring->placement_epoch || !table ||
           table->truncated_us != r->truncated_us;
}

/* Advances a queue's round by one stage. After DONE, the round is at another stage or has left the
 * queue. */
static enum repl_progress advance_round(struct repl *repl, struct round *r)
{
    struct repl_outcome outcome = {0};
    int rc = r->store_op.rc;

    switch (r->stage) {
    case STAGE_BEGIN:
        rc = check_round(repl, r, &outcome);
        if (rc == BASE_OK)
            return submit_read(repl, r);
        fail_round(repl, r, rc, false, outcome.err.text);
        return REPL_DONE;

    case STAGE_READING:
        /* CORRUPT means that the row may be lost here; the coordinator picks another leader. */
        if (rc != BASE_OK) {
            fail_round(repl, r, rc == BASE_E_CORRUPT ? BASE_E_UNAVAILABLE : rc, false,
                       r->store_op.err.text);
            return REPL_DONE;
        }

        if (!is_outdated(repl, r))
            return submit_write(repl, r);
        r->stage = STAGE_BEGIN;
        return REPL_DONE;

    case STAGE_WRITING:
        break;
    }

    if (rc == BASE_OK)
        replicate(repl, r);
    else /* only IO and INTERNAL may leave the write applied (lsm/lsm.h) */
        fail_round(repl, r, rc, rc == BASE_E_IO || rc == BASE_E_INTERNAL, r->store_op.err.text);
    return REPL_DONE;
}

/* Queues. */

static struct repli_counter_update *dequeue_update(struct queue *queue,
                                                   struct repli_counter_update **at)
{
    struct repli_counter_update *update = *at;
    *at = update->next;
    if (!*at)
        queue->end = at;
    update->next = NULL;
    return update;
}

/* Fails an update whose deadline passed before it started. */
static void expire_update(struct repl *repl, struct repli_counter_update *update)
{
    const struct repli_counter_result result = {.rc = BASE_E_TIMEOUT, .required = 1};
    repl->counter_leader->count--;
    repl->stats.messages_expired += update->in != NULL;
    end_update(repl, update, &result);
}

static bool can_merge(const struct repli_counter_update *update,
                      const struct repli_counter_update *first)
{
    return update->has_only_increments && first->has_only_increments &&
           update->consistency == first->consistency && update->is_synced == first->is_synced &&
           base_uuid_equal(update->table_id, first->table_id) &&
           base_slice_equal(update->pkey, first->pkey);
}

static int merge_updates(struct round *r)
{
    struct model_mutation *mutations_to_merge =
        base_arena_alloc(&r->arena, r->count * sizeof *mutations_to_merge);
    struct base_buf merged;
    size_t n = 0;

    if (!mutations_to_merge)
        return BASE_E_NOMEM;

    for (const struct repli_counter_update *update = r->updates; update; update = update->next) {
        struct base_reader in = base_reader(update->mutation);
        if (!model_mutation_decode(&in, &mutations_to_merge[n++]))
            return BASE_E_CORRUPT;
    }

    r->mutation = mutations_to_merge[0];
    if (n == 1)
        return BASE_OK;

    base_buf_init_in_arena(&merged, &r->arena, SIZE_MAX / 4);
    int rc = model_mutation_put_merged(&merged, mutations_to_merge, n, &r->scratch);
    struct base_reader in = base_reader(base_buf_view(&merged));
    return rc != BASE_OK || model_mutation_decode(&in, &r->mutation) ? rc : BASE_E_CORRUPT;
}

/* Merges the round's updates into one mutation, and builds the command that reads the counters that
 * it affects. */
static int prepare_round_read(struct round *r, struct base_err *err)
{
    BASE_TRY(base_err_explain(err, merge_updates(r), "counters"));
    r->cmd = MODEL_READ_INIT;
    r->cmd.table_id = r->updates->table_id;
    r->cmd.pkey = r->updates->pkey;
    return model_counters_compute_slices(&r->arena, &r->mutation, &r->cmd.slices, err);
}

/* Builds a round from the head of the queue and the updates that can be merged with it. No update
 * overtakes a deletion in its partition. Returns NULL if no unexpired update is queued or memory
 * runs out. */
static struct round *next_round(struct repl *repl, struct queue *queue)
{
    while (queue->head && repli_now(repl) >= queue->head->deadline_ns)
        expire_update(repl, dequeue_update(queue, &queue->head));
    if (!queue->head)
        return NULL;

    struct repli_counter_leader *leader = repl->counter_leader;
    struct round *r = calloc(1, sizeof *r);
    if (!r) {
        leader->count--;
        end_update(repl, dequeue_update(queue, &queue->head), &repli_counter_no_memory);
        return NULL;
    }

    r->repl = repl;
    r->queue = queue;
    base_arena_init(&r->arena);
    base_arena_init(&r->scratch);
    base_buf_init_shared(&r->shards, SIZE_MAX / 4);
    r->updates = dequeue_update(queue, &queue->head);
    r->count = 1;

    /* Take the queued updates that can be merged, up to the first one of the same partition that
     * cannot. */
    struct repli_counter_update **end = &r->updates->next;
    for (struct repli_counter_update **at = &queue->head; *at && r->count < ROUND_UPDATES_MAX;) {
        if (can_merge(*at, r->updates)) {
            *end = dequeue_update(queue, at);
            end = &(*end)->next;
            r->count++;
        } else if (base_slice_equal((*at)->pkey, r->updates->pkey)) {
            break;
        } else {
            at = &(*at)->next;
        }
    }
    return r;
}

static void run_queue(struct repl *repl, struct queue *queue)
{
    BASE_ASSERT(!queue->running);
    /* A completion callback may enqueue new updates. The flag prevents them from being run
     * recursively. */
    queue->running = true;
    while (queue->round || queue->head) {
        if (!queue->round) {
            struct base_err err = {0};
            struct round *r = queue->round = next_round(repl, queue);
            int rc = r ? prepare_round_read(r, &err) : BASE_OK;
            if (rc != BASE_OK)
                fail_round(repl, r, rc, false, err.text);
        } else if (advance_round(repl, queue->round) == REPL_PENDING) {
            break;
        }
    }
    queue->running = false;
}

static void store_op_done(struct repl_store_op *op)
{
    struct round *r = BASE_CONTAINER(op, struct round, store_op);
    run_queue(r->repl, r->queue);
}

/* Incoming requests. */

void repli_counter_lead(struct repl *repl, struct repli_counter_update *update)
{
    struct repli_counter_leader *leader = repl->counter_leader;
    struct base_reader in = base_reader(update->mutation);
    const size_t cost = update->mutation.len + UPDATE_OVERHEAD_BYTES;
    struct model_mutation m;
    struct repli_counter_result result = {.required = 1};

    if (!model_mutation_decode(&in, &m) || base_reader_left(&in) > 0 || !model_mutation_check(&m)) {
        result.rc = BASE_E_CORRUPT;
        result.text = BASE_SLICE_LIT("a counter update must consist of exactly one valid mutation");
    } else if (!repli_admit(repl, cost)) {
        result.rc = BASE_E_OVERLOADED;
        result.text = BASE_SLICE_LIT("too many requests are in flight on this node");
    }
    if (result.rc != BASE_OK) {
        end_update(repl, update, &result);
        return;
    }

    update->admitted = cost;
    update->table_id = m.table_id;
    update->pkey = m.pkey;
    update->has_only_increments = model_counters_has_only_increments(&m);
    update->next = NULL;

    struct queue *queue = &leader->queues[base_checksum(m.pkey.data, m.pkey.len) % QUEUE_COUNT];
    bool idle = !queue->head && !queue->round && !queue->running;
    *queue->end = update;
    queue->end = &update->next;
    leader->count++;

    if (idle)
        run_queue(repl, queue);
}

/* Returns true if the message is a duplicate. Otherwise records it as seen. */
static bool check_duplicate(struct repli_counter_leader *leader, const struct base_message *message)
{
    struct seen *seen =
        &leader->seen[(base_get_le64(message->sender.bytes) ^ message->id) % SEEN_MAX];
    if (seen->id == message->id && seen->generation == message->generation &&
        base_uuid_equal(seen->sender, message->sender))
        return true;
    *seen = (struct seen){message->sender, message->generation, message->id};
    return false;
}

/* Handles a COUNTER request.
 *
 * The message body is the leader's expected generation, the consistency level and the mutation. A
 * sender that does not know the generation sends 0 and learns it from the rejection. Such a message
 * is never applied, however often it arrives. */
static void handle_counter(struct repl *repl, struct repl_inbound *in)
{
    struct base_reader body = base_reader(in->message.body);
    struct repli_counter_result result = {.rc = BASE_E_STALE, .required = 1};
    uint64_t generation;
    uint8_t level;

    if (!base_get_varint(&body, &generation) || !base_get_u8(&body, &level) ||
        !base_consistency_name(level & ~REPLI_COUNTER_SYNCED)) {
        result.rc = BASE_E_CORRUPT;
    } else if (generation == repl->config.generation) {
        if (check_duplicate(repl->counter_leader, &in->message)) {
            repli_drop(repl, in); /* the original gets the reply */
            return;
        }
        struct repli_counter_update *update = calloc(1, sizeof *update);
        if (update) {
            update->in = in;
            update->consistency = level & ~REPLI_COUNTER_SYNCED;
            update->is_synced = level & REPLI_COUNTER_SYNCED;
            update->deadline_ns = in->deadline_ns;
            update->mutation = base_slice(body.next, base_reader_left(&body));
            repli_counter_lead(repl, update);
            return;
        }
        result.rc = BASE_E_NOMEM;
    } else if (generation) { /* a previous process of this node may have received it */
        result.maybe_applied = true;
        result.uptime_us = (repli_now(repl) - repl->counter_leader->started_ns) / 1000;
        result.text = BASE_SLICE_LIT("the replica has restarted");
    }
    reply(repl, in, &result);
}

/* The counter id. */

struct base_uuid repl_get_counter_id(const struct repl *repl)
{
    const struct repli_counter_leader *leader = repl->counter_leader;
    return leader && leader->has_counter_id ? leader->counter_id : (struct base_uuid){{0}};
}

static bool is_acquiring(const struct ring_move *move, int member)
{
    return ring_set_has(&move->to, member) && !ring_set_has(&move->from, member);
}

/* Returns true if the host was already acquiring this range in the ring state `before`. */
static bool was_acquiring(const struct ring_state *before, struct base_uuid host_id,
                          struct base_slice keyspace, const struct ring_move *move)
{
    const struct ring_moves *moves = before ? ring_find_keyspace_moves(before, keyspace) : NULL;
    const int self = before ? ring_member_find(before, host_id) : -1;
    for (size_t i = 0; moves && i < moves->count; i++)
        if (moves->moves[i].after <= move->after && move->upto <= moves->moves[i].upto &&
            is_acquiring(&moves->moves[i], self))
            return true;
    return false;
}

/* Returns whether this node is a pending replica of some range that it was not yet acquiring in the
 * ring state `before`, which may be NULL. */
static bool is_acquiring_new_range(const struct repl *repl, const struct ring_state *before)
{
    const int self = repli_self_index(repl);
    for (size_t i = 0; self >= 0 && i < repl->ring->moves_count; i++) {
        const struct ring_moves *moves = &repl->ring->moves[i];
        for (size_t k = 0; k < moves->count; k++)
            if (is_acquiring(&moves->moves[k], self) &&
                !was_acquiring(before, repl->config.host_id, moves->keyspaces[0], &moves->moves[k]))
                return true;
    }
    return false;
}

/* Abandons this node's counter id if the new epoch makes it acquire a range (invariant 3). The node
 * may have owned that range before and dropped its rows since. Other replicas would then have newer
 * versions of its shards than it has, and the merge would discard its updates. */
static void leader_on_epoch(struct repl *repl)
{
    struct repli_counter_leader *leader = repl->counter_leader;
    if (!leader || repl->ring->placement_epoch == leader->placement_epoch)
        return;
    leader->placement_epoch = repl->ring->placement_epoch;
    if (leader->has_counter_id && is_acquiring_new_range(repl, leader->ring))
        leader->has_counter_id = false;
    ring_state_release(leader->ring);
    leader->ring = repl->ring->moves_count ? ring_state_acquire(repl->ring) : NULL;
}

/* Abandons this node's counter id when the store's fences change (invariant 3). A fence is a key
 * range in which the store may have lost data, which may include the latest version of a shard. The
 * function does not check whether a counter table is affected: `scrub` may have added a fence and
 * cleared it again before this call, and the list then no longer shows which table lost data. */
static void leader_on_fences(struct repl *repl)
{
    repl->counter_leader->has_counter_id = false;
}

/* Lifecycle. */

static int leader_open(struct repl *repl, struct base_err *err)
{
    if (repli_is_coordinator_only(repl))
        return BASE_OK;
    struct repli_counter_leader *leader = repl->counter_leader = calloc(1, sizeof *leader);
    if (!leader)
        return base_err_no_memory(err, "cluster: counters");
    for (size_t i = 0; i < QUEUE_COUNT; i++)
        leader->queues[i].end = &leader->queues[i].head;
    leader->started_ns = repli_now(repl);
    leader->counter_id = repl->config.initial_counter_id;
    leader->has_counter_id = !model_uuid_is_zero(leader->counter_id);
    leader->placement_epoch = repl->ring->placement_epoch;
    leader->ring = repl->ring->moves_count ? ring_state_acquire(repl->ring) : NULL;
    return BASE_OK;
}

/* No round exists at this point: no store operation is pending, and closing the writes has ended
 * the rounds that were replicating. */
static void leader_close(struct repl *repl)
{
    struct repli_counter_leader *leader = repl->counter_leader;
    if (!leader)
        return;
    BASE_ASSERT(leader->count == 0);
    ring_state_release(leader->ring);
    free(leader);
    repl->counter_leader = NULL;
}

const struct repli_subsystem repli_counter_leader_subsystem = {
    .open = leader_open,
    .close = leader_close,
    .handle = handle_counter,
    .on_epoch = leader_on_epoch,
    .on_fences = leader_on_fences,
};
