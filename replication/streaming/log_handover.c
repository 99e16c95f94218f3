/* Handover of change logs (docs/design/feeds.md). A decommissioning node sends each of its logs,
 * own or adopted, to a quorum of the members that stay. A log is thus unreadable only while a
 * quorum is, which every reader notices.
 *
 * Invariants:
 *  1. A round visits every table that captures changes, and sends the logs that the receivers do
 *     not have. The node may leave only in the epoch in which a round that succeeded began.
 *  2. The handover has no durable state. A restarted node begins a new round, which skips the logs
 *     that have arrived, because it chooses the same receivers unless they have failed.
 *  3. After any failure a new round begins, with the next receivers if the failure was remote. A
 *     log may thus end up on further members, which readers tolerate.
 *  4. A node that has no log of such a table, as without cdc_enabled, may still leave. The cluster
 *     then counts it as a lost member. */
#include "base/log.h"
#include "replication/cdc/cdc.h"
#include "replication/cdc/messages.h"
#include "replication/replication.h"
#include "replication/streaming/streaming_private.h"
#include "ring/members.h"

#define PIECE_BYTES (UINT64_C(1) << 20)
#define RETRY_NS UINT64_C(500000000)
#define WARNING_INTERVAL_NS UINT64_C(30000000000)

enum step { NEXT_TABLE, LIST_OWN, NEXT_RECEIVER, LIST_RECEIVER, NEXT_LOG, EXPORT, ADOPT };

struct repli_log_handover {
    struct repl *repl;
    struct model_schema *schema; /* of the running round; NULL between rounds */
    uint64_t completed_epoch;    /* of the last round that succeeded */
    bool lacks_log;              /* the running or last round found a table without a log */
    size_t next_table;           /* index into schema->tables_by_id */
    size_t failure_count;        /* of receivers; selects the next one */
    size_t visited_count; /* members that were considered as receivers of the current table */
    size_t missing_count; /* receivers that the current table still needs */
    uint64_t next_warning_ns;
    enum step step; /* what `timer` does next, or what `call` is doing */
    struct repli_timer timer;
    struct repl_log_call call;
    struct base_uuid receiver;
    struct repl_log_request target; /* the table, the log and the position being sent */
    struct base_reader unsent;      /* the rest of `own_logs` */
    struct base_buf request, own_logs, receiver_logs, exported, ignored;
};

static void continue_with(struct repli_log_handover *h, enum step step, uint64_t after_ns)
{
    h->step = step;
    if (!h->repl->closing)
        repli_timer_arm_after(h->repl, &h->timer, after_ns);
}

static void retry_round(struct repli_log_handover *h, const char *cause)
{
    struct repl *repl = h->repl;
    const struct model_table *table = h->schema->tables_by_id[h->next_table - 1];
    if (repli_now(repl) >= h->next_warning_ns && !repl->draining && !repl->closing) {
        h->next_warning_ns = repli_now(repl) + WARNING_INTERVAL_NS;
        base_logf(repl->ports.log, BASE_LOG_WARN,
                  "decommission: cannot hand over the change logs of %.*s.%.*s yet: %s; retrying",
                  BASE_SLICE_ARG(table->keyspace), BASE_SLICE_ARG(table->name), cause);
    }
    model_schema_release(h->schema);
    h->schema = NULL;
    continue_with(h, NEXT_TABLE, RETRY_NS);
}

static const struct ring_placement *get_placement(const struct repli_log_handover *h)
{
    const struct model_table *table = h->schema->tables_by_id[h->next_table - 1];
    return repl_placement(h->repl, table->keyspace);
}

/* Returns the greatest quorum of any range of the current table, or the number of members that stay
 * if that is less. The result is at least 1. */
static size_t count_receivers(const struct repli_log_handover *h)
{
    const struct ring_state *ring = h->repl->ring;
    const struct ring_placement *placement = get_placement(h);
    size_t replicas = 0, staying = 0;
    for (size_t i = 0; placement && i < placement->range_count; i++)
        if (placement->ranges[i].read.count > replicas)
            replicas = placement->ranges[i].read.count;
    for (size_t i = 0; i < ring->member_count; i++)
        staying += ring->members[i].state == RING_MEMBER_NORMAL;
    return staying && staying <= replicas / 2 ? staying : replicas / 2 + 1;
}

/* Chooses among the live members that stay, in two sweeps. The first takes the replicas of the
 * table, because the others may belong to a data centre that is being removed. */
static void start_next_receiver(struct repli_log_handover *h)
{
    struct repl *repl = h->repl;
    const struct ring_state *ring = repl->ring;
    const struct ring_placement *placement = get_placement(h);
    const size_t first = (size_t)repli_self_index(repl) + 1 + h->failure_count;

    if (!h->missing_count) {
        continue_with(h, NEXT_TABLE, 0);
        return;
    }

    while (h->visited_count < 2 * ring->member_count) {
        const bool wants_replica = h->visited_count < ring->member_count;
        const struct ring_member *m =
            &ring->members[(first + h->visited_count++) % ring->member_count];
        if (m->state != RING_MEMBER_NORMAL || !repl_is_alive(repl, m->host_id) ||
            wants_replica != (placement && ring_placement_get_ownership(placement, m->host_id) > 0))
            continue;

        h->receiver = m->host_id;
        h->missing_count--;
        h->unsent = base_reader(base_buf_view(&h->own_logs));
        continue_with(h, LIST_RECEIVER, 0);
        return;
    }

    retry_round(h, "too few other members are up");
}

static void start_next_table(struct repli_log_handover *h)
{
    if (!h->schema) {
        h->schema = model_schema_acquire(h->repl->schema);
        h->next_table = 0;
        h->lacks_log = false;
    }

    while (h->next_table < h->schema->table_count) {
        const struct model_table *table = h->schema->tables_by_id[h->next_table++];
        if (!table->options.cdc || table->view)
            continue;
        h->target.table_id = table->id;
        h->visited_count = 0;
        h->missing_count = count_receivers(h);
        continue_with(h, LIST_OWN, 0);
        return;
    }

    h->completed_epoch = h->schema->epoch;
    model_schema_release(h->schema);
    h->schema = NULL;
}

static bool has_receiver_adopted(const struct repli_log_handover *h, struct base_uuid log_id)
{
    struct base_reader in = base_reader(base_buf_view(&h->receiver_logs));
    for (struct repl_log_info info; repl_log_info_get(&in, &info);)
        if (base_uuid_equal(info.id, log_id))
            return true;
    return false;
}

static void start_next_log(struct repli_log_handover *h)
{
    struct repl_log_info info;
    while (repl_log_info_get(&h->unsent, &info)) {
        if (has_receiver_adopted(h, info.id))
            continue;
        h->target.log_id = info.id;
        h->target.position = 0;
        continue_with(h, EXPORT, 0);
        return;
    }
    continue_with(h, NEXT_RECEIVER, 0);
}

static void on_call_done(struct repl_log_call *call)
{
    struct repli_log_handover *h = BASE_CONTAINER(call, struct repli_log_handover, call);
    const uint64_t bytes_s = h->repl->config.stream_bytes_s;

    if (h->step == LIST_OWN && (call->rc == BASE_E_NOTFOUND || call->rc == BASE_E_CONFIG)) {
        h->lacks_log = true; /* if the table was dropped, its epoch starts another round */
        continue_with(h, NEXT_TABLE, 0);
    } else if (call->rc != BASE_OK) {
        /* STALE means that the receiver has restarted and lost the earlier pieces. */
        const bool is_remote = h->step == LIST_RECEIVER || h->step == ADOPT;
        h->failure_count += is_remote && call->rc != BASE_E_STALE;
        base_err_wrap(&call->err, call->rc, "%.*s",
                      BASE_SLICE_ARG(repli_member_address(h->repl, call->host_id)));
        retry_round(h, call->err.text);
    } else if (h->step == LIST_OWN) {
        continue_with(h, NEXT_RECEIVER, 0);
    } else if (h->step == LIST_RECEIVER) {
        continue_with(h, NEXT_LOG, 0);
    } else if (h->step == EXPORT) {
        continue_with(h, ADOPT, 0);
    } else {
        h->target.position = base_get_le64(h->exported.data);
        continue_with(h, h->target.position ? EXPORT : NEXT_LOG,
                      bytes_s ? h->exported.len * UINT64_C(1000000000) / bytes_s : 0);
    }
}

static void start_call(struct repli_log_handover *h, struct base_uuid host_id,
                       enum repl_log_verb verb, struct base_buf *response)
{
    struct repl_log_request request = h->target;
    request.verb = verb;
    if (verb == REPL_LOG_EXPORT)
        request.size_max = PIECE_BYTES;
    if (verb == REPL_LOG_ADOPT)
        request.piece = base_slice(h->exported.data + 8, h->exported.len - 8);
    base_buf_reset(&h->request);
    if (repl_log_request_put(&h->request, &request) != BASE_OK) {
        retry_round(h, "out of memory");
        return;
    }
    h->call = (struct repl_log_call){.host_id = host_id,
                                     .request = base_buf_view(&h->request),
                                     .response = response,
                                     .done = on_call_done};
    repl_log_call_start(h->repl, &h->call);
}

static void run_step(struct repl *repl, struct repli_timer *timer)
{
    struct repli_log_handover *h = BASE_CONTAINER(timer, struct repli_log_handover, timer);
    switch (h->step) {
    case NEXT_TABLE:
        start_next_table(h);
        break;
    case LIST_OWN:
        start_call(h, repl->config.host_id, REPL_LOG_LIST, &h->own_logs);
        break;
    case NEXT_RECEIVER:
        start_next_receiver(h);
        break;
    case LIST_RECEIVER:
        start_call(h, h->receiver, REPL_LOG_LIST, &h->receiver_logs);
        break;
    case NEXT_LOG:
        start_next_log(h);
        break;
    case EXPORT:
        start_call(h, repl->config.host_id, REPL_LOG_EXPORT, &h->exported);
        break;
    case ADOPT:
        start_call(h, h->receiver, REPL_LOG_ADOPT, &h->ignored);
        break;
    }
}

static struct repli_log_handover *new_handover(struct repl *repl)
{
    struct repli_log_handover *h = calloc(1, sizeof *h);
    if (!h)
        return NULL;
    h->repl = repl;
    h->timer.fired = run_step;
    base_buf_init(&h->request, SIZE_MAX / 2);
    h->own_logs = h->receiver_logs = h->exported = h->ignored = h->request;
    return h;
}

bool repli_hand_over_logs(struct repl *repl)
{
    struct repli_log_handover *h = repl->streaming->log_handover;
    if (!h && !(h = repl->streaming->log_handover = new_handover(repl)))
        return false;
    if (h->schema || repli_timer_is_armed(&h->timer) || repli_cdc_is_adopting(repl))
        return false;
    if (h->completed_epoch != repl_epoch(repl))
        start_next_table(h); /* completes the round if no table captures changes */
    return h->completed_epoch == repl_epoch(repl);
}

uint64_t repli_get_log_handover_epoch(const struct repl *repl)
{
    const struct repli_log_handover *h = repl->streaming->log_handover;
    return h && !h->lacks_log ? h->completed_epoch : 0;
}

void repli_log_handover_close(struct repl *repl)
{
    struct repli_log_handover *h = repl->streaming->log_handover;
    if (!h)
        return;
    repli_cdc_abort_calls(repl);
    repli_timer_disarm(repl, &h->timer);
    model_schema_release(h->schema);
    base_buf_fini(&h->request);
    base_buf_fini(&h->own_logs);
    base_buf_fini(&h->receiver_logs);
    base_buf_fini(&h->exported);
    base_buf_fini(&h->ignored);
    free(h);
}
