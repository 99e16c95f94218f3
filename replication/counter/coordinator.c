/* The coordinator of counter writes. Finds each partition's leader (leader.c), sends it the
 * update, and answers once the leader has met the consistency level.
 *
 * Counter updates are not idempotent, so an update that may have been applied is never retried. One
 * that certainly was not applied (the leader was unreachable or rejected it) is retried on the same
 * or another leader until its deadline.
 *
 * Invariants:
 *  1. Nothing is sent until all mutations are known to be valid and to have enough live replicas.
 *  2. The mutations of one partition run one at a time, in request order.
 *  3. The request is answered when it has nothing in flight or its last deadline has passed. No
 *     further mutation starts after a failure. */
#include "replication/counter/counter_private.h"

#include <limits.h>
#include <stdlib.h>

#include "base/consistency.h"
#include "model/row/mutation.h"
#include "model/type/key.h"
#include "replication/core/advice.h"
#include "replication/gossip/gossip.h"
#include "replication/replication.h"
#include "replication/write/write.h"
#include "ring/members.h"

#define TASKS_MAX 64u /* concurrent mutations per request */
#define REQUEST_OVERHEAD_BYTES 1024u
#define RETRY_NS (UINT64_C(5) * 1000000u)
#define PEERS_MAX 256u
#define CLOCK_DRIFT_US 1000u /* allowed drift between two clocks during a request */
#define CANDIDATES_MAX 64u

struct counter_request;

/* One mutation of a request, while it is in flight. */
struct repli_counter_task {
    struct counter_request *request;
    struct repli_call call;
    struct repli_timer timer; /* retry delay, or the deadline if this node is the leader */
    struct base_slice mutation, pkey;
    struct base_uuid leader;
    uint64_t deadline_ns;
    struct repli_counter_update *local_update; /* set while this node is the leader */
    struct repli_failed_leaders failed;
    bool busy; /* this slot holds a mutation */
};

/* A client's request. */
struct counter_request {
    struct repl_write *write;
    LIST_ENTRY(counter_request) link;
    struct base_shared *bytes;    /* keeps the mutations alive */
    struct base_reader remaining; /* mutations not yet started */
    size_t remaining_count, in_flight, applied_count;
    uint64_t started_ns, timeout_ns;
    size_t admitted; /* bytes charged to admission control */
    int consistency;
    /* `failed`: a mutation has failed. `maybe_applied`: a failed mutation may have been applied.
     * `running`: advance_request() is active. */
    bool failed, maybe_applied, running;
    size_t task_count;
    struct repli_counter_task tasks[];
};

/* The generation (number of starts) that a peer reported in its last response. A leader accepts
 * only requests that name its current generation. */
struct peer_generation {
    struct base_uuid host_id;
    uint32_t generation;
};

struct repli_counters {
    LIST_HEAD(, counter_request) requests;
    struct peer_generation known[PEERS_MAX]; /* a cache, indexed by a hash of the host ID */
};

static void advance_request(struct repl *repl, struct counter_request *c);
static void start_task(struct repl *repl, struct repli_counter_task *task);

/* Leader selection. */

static struct peer_generation *get_generation_slot(const struct repl *repl,
                                                   struct base_uuid host_id)
{
    return &repl->counters->known[base_get_le64(host_id.bytes) % PEERS_MAX];
}

/* Returns the host's cached generation, or 0 if it is unknown. */
static uint32_t get_cached_generation(const struct repl *repl, struct base_uuid host_id)
{
    const struct peer_generation *known = get_generation_slot(repl, host_id);
    return base_uuid_equal(known->host_id, host_id) ? known->generation : 0;
}

static int set_error(struct repl_outcome *outcome, int rc, const char *text)
{
    return base_err_set(&outcome->err, rc, "%s", text);
}

/* Returns the host's position among the failed leaders, or -1. */
static int find_failed(const struct repli_failed_leaders *failed, struct base_uuid host_id)
{
    for (size_t i = 0; failed && i < failed->count; i++)
        if (base_uuid_equal(failed->host_ids[i], host_id))
            return (int)i;
    return -1;
}

/* Makes the host the newest of the failed leaders. Returns true if that made the set larger. */
static bool add_failed(struct repli_failed_leaders *failed, struct base_uuid host_id)
{
    const int known = find_failed(failed, host_id);
    const bool grows = known < 0 && failed->count < BASE_COUNT(failed->host_ids);
    failed->count += grows;
    for (size_t i = known < 0 ? 0 : (size_t)known; !grows && i + 1 < failed->count; i++)
        failed->host_ids[i] = failed->host_ids[i + 1];
    failed->host_ids[failed->count - 1] = host_id;
    return grows;
}

/* Returns the member index of the preferred leader, or -1 if there is none. If only failed leaders
 * remain, returns the one that failed longest ago. */
static int choose_leader(struct repl *repl, const struct ring_placement *placement,
                         const struct ring_range *range, const struct repli_requirement *need,
                         const struct repli_failed_leaders *failed)
{
    uint16_t candidates[CANDIDATES_MAX];
    size_t count = 0;
    int avoided = -1, avoided_position = INT_MAX;

    for (uint16_t i = 0; i < range->read.count && count < CANDIDATES_MAX; i++) {
        const uint16_t member = range->read.members[i];
        const struct base_uuid host_id = repl->ring->members[member].host_id;
        const int position = find_failed(failed, host_id);
        const bool self = repli_is_self(repl, host_id);

        if (self && position < 0)
            return member;
        if (!self &&
            (!repl_is_alive(repl, host_id) ||
             !repli_counts_toward_level(repl, need, placement, range, &range->read, member)))
            continue;

        if (position < 0) {
            candidates[count++] = member;
        } else if (position < avoided_position) {
            avoided = member;
            avoided_position = position;
        }
    }

    repli_snitch_sort(repl, candidates, count);
    return count ? candidates[0] : avoided;
}

int repli_counter_find_leader(struct repl *repl, struct base_slice mutation, int consistency,
                              const struct repli_failed_leaders *failed, struct model_mutation *m,
                              int *leader, struct repl_outcome *outcome)
{
    struct base_reader in = base_reader(mutation);
    struct repli_requirement need;

    *leader = -1;
    if (!model_mutation_decode(&in, m) || !model_mutation_check(m))
        return set_error(outcome, BASE_E_INVALID, "write: malformed mutations");

    const struct model_table *table = model_schema_table_by_id(repl->schema, m->table_id);
    if (!table)
        return set_error(outcome, BASE_E_NOTFOUND, "the table was dropped");
    if (!model_table_has_counters(table))
        return set_error(outcome, BASE_E_INVALID,
                         "Counter and non-counter mutations cannot exist in the same batch");
    if (consistency == BASE_CL_ANY)
        return base_err_set(&outcome->err, BASE_E_INVALID,
                            "Consistency level ANY is not yet supported for counter table %.*s",
                            BASE_SLICE_ARG(table->name));

    const struct ring_placement *placement = repl_placement(repl, table->keyspace);
    if (!placement)
        return base_err_no_memory(&outcome->err, "write");
    const struct ring_range *range = ring_placement_find(placement, model_token_get(m->pkey.data));
    BASE_TRY(repli_get_requirement(repl, placement, consistency, true, &need, &outcome->err));
    const int rc = repli_check_alive(repl, &need, placement, range, true, outcome);
    BASE_TRY(
        repli_advise_local_level(repl, table->keyspace, table, consistency, rc, &outcome->err));

    *leader = choose_leader(repl, placement, range, &need, failed);
    if (*leader >= 0)
        return BASE_OK;

    outcome->required = 1;
    outcome->alive = 0;
    return set_error(outcome, BASE_E_UNAVAILABLE,
                     "Cannot achieve consistency level ONE: no replica that can lead the counter "
                     "update is alive");
}

/* Request completion. */

static void complete_request(struct repl *repl, struct counter_request *c)
{
    struct repl_write *write = c->write;
    BASE_ASSERT(c->in_flight == 0);
    repli_count_write_result(repl, write->outcome.rc, &repl->stats.write_latency, c->started_ns);
    repli_record_write_latency(repl, &write->spec, c->started_ns);
    LIST_REMOVE(c, link);
    base_shared_release(c->bytes);
    repli_release_admission(repl, c->admitted);
    free(c);
    write->done(write);
}

/* Records a failure. The first one becomes the request's outcome. */
static void note_failure(struct counter_request *c, const struct repli_counter_result *result)
{
    struct repl_outcome *outcome = &c->write->outcome;
    c->maybe_applied |= result->maybe_applied;
    if (c->failed)
        return;

    c->failed = true;
    outcome->rc = result->rc;
    outcome->required = result->required;
    outcome->received = result->received;
    outcome->alive = result->alive;
    outcome->failures = result->failures;
    memset(outcome->failed, 0, sizeof outcome->failed);

    /* Record NOTFOUND as a replica failure too. set_final_error() may replace the error code by
     * UNKNOWN, and the caller could then not know that the table was dropped. */
    if (result->rc == BASE_E_NOTFOUND) {
        outcome->failures = 1;
        outcome->failed[0] = (struct repl_replica_failure){.rc = result->rc};
    }

    (void)base_err_set(&outcome->err, result->rc, "%.*s", BASE_SLICE_ARG(result->text));
}

/* Sets the final error of a failed request. If any update may have been applied, the error becomes
 * TIMEOUT or UNKNOWN, whatever code the replica returned. */
static void set_final_error(const struct counter_request *c)
{
    struct repl_outcome *outcome = &c->write->outcome;
    const struct base_err cause = outcome->err;

    if (!c->maybe_applied && c->applied_count == 0) {
        if (cause.text[0] == 0)
            (void)base_err_set(&outcome->err, outcome->rc,
                               "counter write: %s; no counter was updated",
                               base_err_describe(outcome->rc));
        return;
    }

    const bool timed_out = outcome->rc == BASE_E_TIMEOUT || outcome->rc == BASE_E_UNAVAILABLE ||
                           outcome->rc == BASE_E_STALE;
    outcome->rc = timed_out ? BASE_E_TIMEOUT : BASE_E_UNKNOWN;
    (void)base_err_set(&outcome->err, outcome->rc,
                       "counter write %s: %u of %u replicas acknowledged it for %s%s%s; it may "
                       "have been applied, and retrying may apply it twice",
                       timed_out ? "timed out" : "failed", outcome->received, outcome->required,
                       base_consistency_name(c->consistency), cause.text[0] ? ": " : "",
                       cause.text);
}

/* Individual mutations. */

/* Returns whether to retry an update that failed with `rc` and certainly was not applied. If the
 * leader is at fault, adds it to `task->failed`, so that the retry prefers another replica. After
 * an error of the leader's store, the update is retried only if that made the set larger. A leader
 * that fails twice was chosen again because no other is left. */
static bool should_retry(struct repli_counter_task *task, int rc)
{
    switch (rc) {
    case BASE_E_STALE:
        return true;
    case BASE_E_UNAVAILABLE:
        (void)add_failed(&task->failed, task->leader);
        return true;
    case BASE_E_NOSPACE:
    case BASE_E_STOPPED:
    case BASE_E_IO:
    case BASE_E_CORRUPT:
    case BASE_E_NOMEM:
    case BASE_E_OVERLOADED:
        return add_failed(&task->failed, task->leader);
    default:
        return false;
    }
}

void repli_counter_end_task(struct repl *repl, struct repli_counter_task *task,
                            const struct repli_counter_result *result)
{
    struct counter_request *c = task->request;
    task->local_update = NULL;
    repli_timer_disarm(repl, &task->timer);
    if (!result->maybe_applied && should_retry(task, result->rc) && !repl->closing &&
        repli_now(repl) + RETRY_NS < task->deadline_ns) {
        repli_timer_arm_after(repl, &task->timer, RETRY_NS);
        return;
    }
    BASE_ASSERT(task->busy && c->in_flight > 0);
    task->busy = false;
    c->in_flight--;
    c->applied_count += result->rc == BASE_OK;
    if (result->rc != BASE_OK)
        note_failure(c, result);
    advance_request(repl, c);
}

/* Decodes the details of a leader's failure response. If they are missing or malformed, assumes
 * that the update may have been applied. */
static void decode_failure(const struct base_message *reply, struct repli_counter_result *result)
{
    struct base_slice detail;
    uint64_t required, received, alive, failures, uptime_us;
    uint8_t maybe_applied;
    (void)repli_failure_get(reply, &detail, &result->text);

    struct base_reader in = base_reader(detail);
    const bool is_valid = base_get_u8(&in, &maybe_applied) && base_get_varint(&in, &required) &&
                          required <= RING_MEMBERS_MAX && base_get_varint(&in, &received) &&
                          received <= RING_MEMBERS_MAX && base_get_varint(&in, &alive) &&
                          alive <= RING_MEMBERS_MAX && base_get_varint(&in, &failures) &&
                          failures <= RING_MEMBERS_MAX && base_get_varint(&in, &uptime_us);

    result->maybe_applied = !is_valid || maybe_applied;
    result->required = is_valid ? (unsigned)required : 1;
    result->received = is_valid ? (unsigned)received : 0;
    result->alive = is_valid ? (unsigned)alive : 1;
    result->failures = is_valid ? (unsigned)failures : 1;
    result->uptime_us = is_valid ? uptime_us : 0;
}

/* Handles the outcome of a COUNTER request, and decides whether the update may have been
 * applied. */
static void call_done(struct repl *repl, struct repli_call *call, int rc,
                      const struct base_message *reply)
{
    struct repli_counter_task *task = BASE_CONTAINER(call, struct repli_counter_task, call);
    struct peer_generation *known = get_generation_slot(repl, task->leader);
    struct repli_counter_result result = {
        .rc = rc, .required = 1, .alive = 1, .received = rc == BASE_OK};
    const uint32_t before = get_cached_generation(repl, task->leader);
    const uint64_t elapsed_us = (repli_now(repl) - call->sent_ns) / 1000;

    *known = (struct peer_generation){task->leader, reply ? reply->generation : 0};
    if (reply && rc != BASE_OK)
        decode_failure(reply, &result);
    else if (rc != BASE_OK)
        result.maybe_applied = rc != BASE_E_UNAVAILABLE && rc != BASE_E_OVERLOADED;

    /* The leader rejected the request because it has restarted, and cannot know whether its
     * previous process applied it. If it has been up for longer than the request has existed, that
     * process never received it. */
    if (result.uptime_us > elapsed_us + CLOCK_DRIFT_US)
        result.maybe_applied = false;

    if (rc == BASE_E_STALE && !result.maybe_applied && reply && before != reply->generation) {
        /* The leader rejected the request only because it did not name the leader's current
         * generation. The reply has supplied that, so retry at once. */
        start_task(repl, task);
        return;
    }

    repli_counter_end_task(repl, task, &result);
}

static void send_to_leader(struct repl *repl, struct repli_counter_task *task, int leader)
{
    struct base_buf body;
    base_buf_init(&body, SIZE_MAX / 2);
    base_buf_add_varint(&body, get_cached_generation(repl, task->leader));
    base_buf_add_u8(&body,
                    (uint8_t)(task->request->consistency |
                              (task->request->write->spec.is_synced ? REPLI_COUNTER_SYNCED : 0)));
    base_buf_add_slice(&body, task->mutation);
    int rc = base_buf_end(&body);
    if (rc == BASE_OK) {
        task->call.done = call_done;
        repli_call_start(repl, &task->call, repli_member_peer(repl, (size_t)leader),
                         REPL_LANE_POINT, REPL_VERB_COUNTER, base_buf_view(&body),
                         task->deadline_ns - repli_now(repl));
    } else {
        repli_counter_end_task(repl, task, &repli_counter_no_memory);
    }
    base_buf_fini(&body);
}

static void lead_locally(struct repl *repl, struct repli_counter_task *task)
{
    struct repli_counter_update *update = calloc(1, sizeof *update);
    if (!update) {
        repli_counter_end_task(repl, task, &repli_counter_no_memory);
        return;
    }
    update->task = task;
    update->consistency = task->request->consistency;
    update->is_synced = task->request->write->spec.is_synced;
    update->deadline_ns = task->deadline_ns;
    update->mutation = task->mutation;
    update->bytes = base_shared_acquire(task->request->bytes);
    task->local_update = update;
    repli_timer_arm(repl, &task->timer, task->deadline_ns);
    repli_counter_lead(repl, update);
}

/* Chooses the leader in the current epoch and passes the mutation to it. */
static void start_task(struct repl *repl, struct repli_counter_task *task)
{
    struct repl_outcome outcome = {0};
    struct model_mutation m;
    int leader;

    int rc = repli_counter_find_leader(repl, task->mutation, task->request->consistency,
                                       &task->failed, &m, &leader, &outcome);
    if (rc == BASE_OK && repli_now(repl) >= task->deadline_ns)
        rc = base_err_set(&outcome.err, BASE_E_TIMEOUT, "timed out looking for a counter leader");
    if (rc != BASE_OK) {
        const struct repli_counter_result result = {.rc = rc,
                                                    .required = outcome.required,
                                                    .alive = outcome.alive,
                                                    .text = base_slice_str(outcome.err.text)};
        repli_counter_end_task(repl, task, &result);
        return;
    }

    task->pkey = m.pkey;
    task->leader = repl->ring->members[leader].host_id;
    if (repli_is_self(repl, task->leader))
        lead_locally(repl, task);
    else
        send_to_leader(repl, task, leader);
}

/* Retries the mutation after its delay or, if this node is leading it, times it out. */
static void task_timer_fired(struct repl *repl, struct repli_timer *timer)
{
    struct repli_counter_task *task = BASE_CONTAINER(timer, struct repli_counter_task, timer);
    const struct repli_counter_result timed_out = {
        .rc = BASE_E_TIMEOUT, .maybe_applied = true, .required = 1};
    if (!task->local_update) {
        start_task(repl, task);
        return;
    }
    task->local_update->task = NULL; /* the update continues, but its result is discarded */
    repli_counter_end_task(repl, task, &timed_out);
}

/* Requests. */

/* Returns an idle task, or NULL if all are busy or a mutation of `pkey` is in flight. */
static struct repli_counter_task *find_idle_task(struct counter_request *c, struct base_slice pkey)
{
    struct repli_counter_task *found = NULL;
    for (size_t i = 0; i < c->task_count; i++) {
        if (!c->tasks[i].busy)
            found = &c->tasks[i];
        else if (base_slice_equal(c->tasks[i].pkey, pkey))
            return NULL;
    }
    return found;
}

/* Starts as many mutations as possible, and answers the request once all have completed. */
static void advance_request(struct repl *repl, struct counter_request *c)
{
    if (c->running) /* after a synchronous completion, the active loop continues */
        return;

    c->running = true;
    while (c->remaining_count && !c->failed && !repl->closing) {
        struct base_reader in = c->remaining;
        struct model_mutation m;
        model_mutation_decode_valid(&in, &m); /* all were validated when the request started */
        struct repli_counter_task *task = find_idle_task(c, m.pkey);
        if (!task)
            break;

        *task = (struct repli_counter_task){
            .request = c,
            .timer.fired = task_timer_fired,
            .mutation = {c->remaining.next, (size_t)(in.next - c->remaining.next)},
            .pkey = m.pkey,
            .deadline_ns = repli_now(repl) + c->timeout_ns,
            .busy = true};
        c->remaining = in;
        c->remaining_count--;
        c->in_flight++;
        start_task(repl, task);
    }

    c->running = false;
    if (c->in_flight > 0 || (c->remaining_count && !c->failed))
        return;
    if (c->failed)
        set_final_error(c);
    complete_request(repl, c);
}

bool repli_is_counter_write(const struct repl *repl, const struct repl_write *write)
{
    struct base_uuid id;
    if (write->spec.keeps_timestamps || write->spec.mutations.len < sizeof id.bytes)
        return false;
    memcpy(id.bytes, write->spec.mutations.data, sizeof id.bytes);
    const struct model_table *table = model_schema_table_by_id(repl->schema, id);
    return table && model_table_has_counters(table);
}

static int validate_request(struct repl *repl, struct repl_write *write)
{
    struct base_reader in = base_reader(write->spec.mutations);
    size_t n = 0;

    BASE_TRY(repli_write_check_allowed(repl, true, &write->outcome.err));
    if (write->spec.condition.len)
        return set_error(&write->outcome, BASE_E_INVALID,
                         "Conditional updates are not supported on counter tables");

    for (; base_reader_left(&in) > 0; n++) {
        const uint8_t *start = in.next;
        struct model_mutation m;
        int leader;
        if (!model_mutation_decode(&in, &m))
            return set_error(&write->outcome, BASE_E_INVALID, "write: malformed mutations");
        BASE_TRY(repli_counter_find_leader(repl, base_slice(start, (size_t)(in.next - start)),
                                           write->spec.consistency, NULL, &m, &leader,
                                           &write->outcome));
    }

    if (n != write->spec.mutation_count)
        return set_error(&write->outcome, BASE_E_INVALID,
                         "write: the number of mutations does not match the declared count");
    return BASE_OK;
}

static struct counter_request *new_request(struct repl *repl, struct repl_write *write)
{
    struct repli_counters *counters = repl->counters;
    const size_t tasks =
        write->spec.mutation_count < TASKS_MAX ? write->spec.mutation_count : TASKS_MAX;
    struct counter_request *c = calloc(1, sizeof *c + tasks * sizeof c->tasks[0]);
    struct base_slice mutations = write->spec.mutations;

    /* The local leader may still read the mutations after the client has received a timeout. */
    if (!c || !(c->bytes = repli_retain_bytes(write->spec.bytes, &mutations))) {
        free(c);
        return NULL;
    }

    c->remaining = base_reader(mutations);
    c->write = write;
    c->remaining_count = write->spec.mutation_count;
    c->started_ns = repli_now(repl);
    c->timeout_ns = write->timeout_ns ? write->timeout_ns : repl->config.counter_timeout_ns;
    c->consistency = write->spec.consistency;
    c->task_count = tasks;

    LIST_INSERT_HEAD(&counters->requests, c, link);
    return c;
}

void repli_counter_start(struct repl *repl, struct repl_write *write)
{
    const size_t cost = write->spec.mutations.len + REQUEST_OVERHEAD_BYTES;

    repli_write_reset_outcome(write);
    write->outcome.write_type = REPL_WRITE_COUNTER;

    int rc = validate_request(repl, write);
    if (rc == BASE_OK && !repli_admit(repl, cost))
        rc = set_error(
            &write->outcome, BASE_E_OVERLOADED,
            "write: too many requests are in flight on this node; no counter was updated; "
            "retry later");

    struct counter_request *c = rc == BASE_OK ? new_request(repl, write) : NULL;
    if (!c) {
        if (rc == BASE_OK)
            repli_release_admission(repl, cost);
        repli_write_refuse(repl, write, rc == BASE_OK ? BASE_E_NOMEM : rc);
        return;
    }

    c->admitted = cost;
    repl->client_requests++;
    repl->stats.counter_writes++;
    advance_request(repl, c);
}

/* Lifecycle. */

static int coordinator_open(struct repl *repl, struct base_err *err)
{
    repl->counters = calloc(1, sizeof *repl->counters);
    return repl->counters ? BASE_OK : base_err_no_memory(err, "cluster: counters");
}

static void coordinator_close(struct repl *repl)
{
    struct repli_counters *counters = repl->counters;
    if (!counters)
        return;

    for (struct counter_request *c; (c = LIST_FIRST(&counters->requests)) != NULL;) {
        for (size_t i = 0; i < c->task_count; i++) {
            repli_call_cancel(repl, &c->tasks[i].call);
            repli_timer_disarm(repl, &c->tasks[i].timer);
            if (c->tasks[i].local_update)
                c->tasks[i].local_update->task = NULL;
        }

        c->in_flight = 0;
        c->write->outcome.rc = base_err_set(
            &c->write->outcome.err, BASE_E_CLOSED,
            "counter write: this node is shutting down; the update may have been applied");
        complete_request(repl, c);
    }

    free(counters);
    repl->counters = NULL;
}

const struct repli_subsystem repli_counter_coordinator_subsystem = {
    .open = coordinator_open,
    .close = coordinator_close,
};
