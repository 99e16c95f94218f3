/* Top level of the replication module: opens and closes the subsystems, and dispatches each message
 * and each client write to its subsystem. */
#include <stdio.h>

#include "base/log.h"
#include "replication/cdc/cdc.h"
#include "replication/core/core.h"
#include "replication/core/fences.h"
#include "replication/core/forward.h"
#include "replication/core/pieces.h"
#include "replication/core/reservations.h"
#include "replication/core/sync.h"
#include "replication/counter/counter.h"
#include "replication/gossip/gossip.h"
#include "replication/gossip/rollback.h"
#include "replication/leader/leader.h"
#include "replication/lwt/lwt.h"
#include "replication/metadata/client_reports.h"
#include "replication/metadata/metadata.h"
#include "replication/paxos/paxos.h"
#include "replication/read/read.h"
#include "replication/repair/repair.h"
#include "replication/replication.h"

#include "base/checksum.h"
#include "model/page/command.h"
#include "replication/streaming/streaming.h"
#include "replication/view/view.h"
#include "replication/write/write.h"
#include "ring/members.h"
#include "ring/ring.h"

#define MS_TO_NS(n) ((uint64_t)(n)*1000000u)
/* limit on deferred requests (see must_wait()); more fail with OVERLOADED */
#define DEFERRED_MAX 4096

static const char unsupported_item_format[] =
    "the message contains item %u, which this node does not support; upgrade this node";

/* Returns true for the verbs that only carry addresses. Nodes still exchange these after their
 * metadata logs have diverged, that is, when they have different entries for the same epoch. */
static bool is_allowed_after_divergence(uint8_t verb)
{
    return verb == REPL_VERB_META_SEED || verb == REPL_VERB_LOCATE;
}

/* Passes the sender's epoch to the subsystems, unless its log has diverged from the local one. */
static void note_epoch(struct repl *repl, struct base_uuid sender, uint64_t epoch)
{
    if (!repli_divergence_involves(repl, sender))
        repli_note_peer_epoch(repl, sender, epoch);
}

void repl_on_reply(struct repl *repl, const struct base_message *message)
{
    repli_event_begin(repl);
    struct repli_call *call = repli_call_find(repl, message->id);
    repl->stats.messages_received++;

    /* The reply contains a mandatory item that this version cannot decode. The peer may have
     * executed the request, so the call ends as if it had timed out. */
    if (call && message->unknown) {
        base_logf(repl->ports.log, BASE_LOG_WARN, unsupported_item_format, message->unknown);
        repli_call_end(repl, call, BASE_E_TIMEOUT, NULL);
        call = NULL;
    }

    if (call && !base_uuid_equal(call->to, message->sender) && !model_uuid_is_zero(call->to))
        call = NULL;

    bool diverged = call && repli_divergence_check(repl, message);
    if (diverged)
        /* Look the call up again. On detecting divergence, this node may have given up and
         * cancelled its calls, which may have freed this one. */
        call = repli_call_find(repl, message->id);

    if (call && diverged && !is_allowed_after_divergence(call->verb)) {
        if (repli_divergence_is_rejection(message))
            repl_on_undelivered(repl, message->id);
        else
            repl_on_unanswered(repl, message->id);
    } else if (call) {
        note_epoch(repl, message->sender, message->epoch);
        repli_call_on_reply(repl, call, message);
    }

    repli_event_end(repl);
}

void repl_on_undelivered(struct repl *repl, uint64_t id)
{
    repli_event_begin(repl);
    struct repli_call *call = repli_call_find(repl, id);
    if (call)
        repli_call_end_undelivered(repl, call);
    repli_event_end(repl);
}

void repl_on_unanswered(struct repl *repl, uint64_t id)
{
    struct repli_call *call = repli_call_find(repl, id);
    if (!call)
        return;
    repli_event_begin(repl);
    call->unanswered = true;
    repli_call_end(repl, call, BASE_E_TIMEOUT, NULL);
    repli_event_end(repl);
}

/* The subsystem that handles each verb. `waits` is set if the request names tables or replicas as
 * of the sender's epoch, or requests a vote on the next log entry. Such a request is deferred until
 * this node has reached that epoch. */
static const struct verb {
    const struct repli_subsystem *subsystem;
    bool waits;
} verbs[] = {
    [REPL_VERB_GOSSIP] = {&repli_gossip_subsystem, false},
    [REPL_VERB_GOSSIP_ACK2] = {&repli_gossip_subsystem, false},
    [REPL_VERB_LIVENESS] = {&repli_gossip_subsystem, false},
    [REPL_VERB_ECHO] = {&repli_gossip_subsystem, true},
    [REPL_VERB_META_PREPARE] = {&repli_metadata_subsystem, true},
    [REPL_VERB_META_ACCEPT] = {&repli_metadata_subsystem, true},
    [REPL_VERB_META_LEARN] = {&repli_metadata_subsystem, false},
    [REPL_VERB_META_FETCH] = {&repli_metadata_subsystem, false},
    [REPL_VERB_META_PROPOSE] = {&repli_metadata_subsystem, false},
    [REPL_VERB_META_SEED] = {&repli_join_subsystem, false},
    [REPL_VERB_LOCATE] = {&repli_locator_subsystem, false},
    [REPL_VERB_CALL_BACK] = {&repli_reachability_subsystem, false},
    [REPL_VERB_CLIENT_REPORT] = {&repli_client_reports_subsystem, false},
    [REPL_VERB_SIZES] = {&repli_client_reports_subsystem, false},
    [REPL_VERB_WRITE] = {&repli_writes_subsystem, true},
    [REPL_VERB_WRITE_BATCH] = {&repli_writes_subsystem, true},
    [REPL_VERB_WRITE_CHECK] = {&repli_writes_subsystem, true},
    [REPL_VERB_WRITE_OWED] = {&repli_writes_subsystem, true},
    [REPL_VERB_REPAIR] = {&repli_writes_subsystem, true},
    [REPL_VERB_HINTED] = {&repli_writes_subsystem, true},
    [REPL_VERB_CUSTODY] = {&repli_writes_subsystem, true},
    [REPL_VERB_FORWARD] = {&repli_forward_subsystem, false},
    [REPL_VERB_FORWARD_AWAIT] = {&repli_forward_subsystem, false},
    [REPL_VERB_FORWARD_DELTA] = {&repli_forward_subsystem, false},
    [REPL_VERB_FORWARD_BODY] = {&repli_forward_subsystem, false},
    [REPL_VERB_WRITE_IF] = {&repli_lwt_subsystem, true},
    [REPL_VERB_COUNTER] = {&repli_counter_leader_subsystem, true},
    [REPL_VERB_READ] = {&repli_reads_subsystem, true},
    [REPL_VERB_READ_OUTDATED] = {&repli_reads_subsystem, true},
    [REPL_VERB_COPY] = {&repli_reads_subsystem, true},
    [REPL_VERB_SALVAGE] = {&repli_reads_subsystem, true},
    [REPL_VERB_FENCES] = {&repli_reads_subsystem, true},
    [REPL_VERB_INCREMENTAL_REPAIR] = {&repli_repairs_subsystem, true},
    [REPL_VERB_BLOCKS] = {&repli_streaming_subsystem, true},
    [REPL_VERB_CHANGES] = {&repli_cdc_subsystem, true},
    [REPL_VERB_HINT] = {&repli_hints_subsystem, true},
    [REPL_VERB_HINT_DATED] = {&repli_hints_subsystem, true},
    [REPL_VERB_BATCH] = {&repli_batchlog_subsystem, true},
    [REPL_VERB_BATCH_DONE] = {&repli_batchlog_subsystem, true},
    [REPL_VERB_VOTE_COUNTER] = {&repli_rollback_subsystem, false},
    [REPL_VERB_SYNC] = {&repli_sync_subsystem, false},
    [REPL_VERB_PAXOS_PREPARE] = {&repli_paxos_subsystem, true},
    [REPL_VERB_PAXOS_ACCEPT] = {&repli_paxos_subsystem, true},
    [REPL_VERB_PAXOS_CHAIN] = {&repli_paxos_subsystem, true},
    [REPL_VERB_PAXOS_RENEW] = {&repli_paxos_subsystem, true},
    [REPL_VERB_PAXOS_RELEASE] = {&repli_paxos_subsystem, true},
    [REPL_VERB_LEADER] = {&repli_leaders_subsystem, true},
    [REPL_VERB_PAXOS_RECORDS] = {&repli_paxos_subsystem, true},
    [REPL_VERB_PAXOS_STATUS] = {&repli_paxos_subsystem, false},
    [REPL_VERB_PAXOS_DONE] = {&repli_paxos_subsystem, false},
};

/* Passes a request that has not expired to the handler of its verb. */
static void dispatch(struct repl *repl, struct repl_inbound *in)
{
    uint8_t verb = in->message.verb;
    char text[128];

    if (repli_divergence_check(repl, &in->message) && !is_allowed_after_divergence(verb)) {
        repli_divergence_reject(repl, in);
        return;
    }

    note_epoch(repl, in->message.sender, in->message.epoch);
    if (in->message.unknown) {
        snprintf(text, sizeof text, unsupported_item_format, in->message.unknown);
    } else if (verb >= BASE_COUNT(verbs) || !verbs[verb].subsystem) {
        snprintf(text, sizeof text, "this node does not support message type %u; upgrade this node",
                 verb);
    } else {
        verbs[verb].subsystem->handle(repl, in);
        return;
    }

    repli_refuse(repl, in, BASE_E_VERSION, text);
}

/* Overload control of the reads of coordinator-only nodes. A member has already admitted the work
 * that it sends, and no write is refused here, because another replica may apply it. */

static struct repl_inbound *inbound_of(const struct repl_ticket *ticket)
{
    return BASE_CONTAINER((uintptr_t)ticket, struct repl_inbound, ticket);
}

static void start_client_read(struct repl_ticket *ticket)
{
    dispatch(inbound_of(ticket)->repl, inbound_of(ticket));
}

static void refuse_client_read(struct repl_ticket *ticket)
{
    repli_refuse(inbound_of(ticket)->repl, inbound_of(ticket), BASE_E_OVERLOADED, REPL_SHED_TEXT);
}

static void describe_client_read(const struct repl_ticket *ticket, struct repl_shed *out)
{
    const struct repl_inbound *in = inbound_of(ticket);
    const struct repl_client *client;
    struct base_uuid table_id;

    /* A client reports its name to only one member. */
    for (size_t at = 0; (client = repl_next_client(in->repl, &at));)
        if (base_uuid_equal(client->id, in->message.sender))
            break;
    snprintf(out->client, sizeof out->client, "%.63s", client ? client->process : "http://");

    if (model_command_classify(in->message.body, &table_id))
        repl_shed_set_table(in->repl, table_id, out);
}

static void submit_client_read(struct repl *repl, struct repl_inbound *in)
{
    static const struct repl_ticket_ops ops = {start_client_read, refuse_client_read,
                                               describe_client_read};
    struct base_uuid table_id;

    in->repl = repl;
    in->ticket =
        (struct repl_ticket){.ops = &ops,
                             .class = model_command_classify(in->message.body, &table_id),
                             .client = base_checksum(&in->message.sender, sizeof(struct base_uuid)),
                             .is_scan = model_command_is_scan(in->message.body)};
    repl_ticket_submit(repl, &in->ticket);
}

/* Returns whether a peer's request must be deferred. There are four cases:
 *  1. The sender is at a later metadata epoch, and the verb needs that epoch (`verbs`).
 *  2. A LIVENESS reply grants the sender a schema lease, which lets it rely on this node's schema
 *     for a while without asking. The request waits until this node knows that its own schema is
 *     current.
 *  3. The reply to an ECHO tells the sender that a schema change has taken effect here. It waits
 *     until the leases that this node granted for earlier epochs have expired.
 *  4. A node that has just started may have missed a TRUNCATE, and would discard the writes that it
 *     has acknowledged once it learns of it. Writes wait until it has caught up with its peers. */
static bool must_wait(struct repl *repl, const struct repl_inbound *in)
{
    const uint8_t verb = in->message.verb;
    if (in->message.epoch > repl_epoch(repl))
        return verb >= BASE_COUNT(verbs) || verbs[verb].waits;
    if (verb == REPL_VERB_LIVENESS && !repli_is_coordinator_only(repl)) {
        uint64_t ignored_ns; /* a member grants a lease only while it holds one itself */
        return repli_freshness_await_schema(repl, repli_now(repl), false, &ignored_ns);
    }
    if (verb == REPL_VERB_ECHO)
        return repli_has_outdated_leases(repl);
    return (verb == REPL_VERB_WRITE || verb == REPL_VERB_WRITE_BATCH ||
            verb == REPL_VERB_WRITE_OWED) &&
           !repli_gossip_allows_writes(repl);
}

/* Arms the timer for the earliest time at which a deferred request expires or must be checked
 * again. */
static void arm_deferred_timer(struct repl *repl)
{
    uint64_t first = UINT64_MAX;
    for (const struct repl_inbound *in = repl->deferred; in; in = in->next) {
        /* A request from a later epoch is examined again when the epoch changes, so only its
         * deadline matters here. No event announces the other conditions of must_wait(), so they
         * are polled. */
        const uint64_t due_ns = in->message.epoch > repl_epoch(repl)
                                    ? in->deadline_ns
                                    : repli_now(repl) + REPLI_CATCH_UP_POLL_NS;
        first = due_ns < first ? due_ns : first;
    }
    if (first == UINT64_MAX)
        repli_timer_disarm(repl, &repl->deferred_timer);
    else
        repli_timer_arm(repl, &repl->deferred_timer, first);
}

/* Re-examines the deferred requests. Drops those that have expired, dispatches those that need not
 * wait any longer, and keeps the rest. */
static void process_deferred(struct repl *repl)
{
    struct repl_inbound *list = repl->deferred;
    repl->deferred = NULL;
    repl->deferred_tail = &repl->deferred;
    for (struct repl_inbound *next; list; list = next) {
        next = list->next;
        list->next = NULL;
        if (repli_is_expired(repl, list)) {
            repli_drop_expired(repl, list);
        } else if (!must_wait(repl, list)) {
            dispatch(repl, list);
        } else {
            *repl->deferred_tail = list;
            repl->deferred_tail = &list->next;
        }
    }
    arm_deferred_timer(repl);
}

static void deferred_timer_fired(struct repl *repl, struct repli_timer *timer)
{
    (void)timer;
    process_deferred(repl);
}

static size_t count_deferred(const struct repl *repl)
{
    size_t n = 0;
    for (const struct repl_inbound *in = repl->deferred; in; in = in->next)
        n++;
    return n;
}

void repl_on_request(struct repl *repl, struct repl_inbound *in)
{
    repli_event_begin(repl);
    repl->stats.messages_received++;
    in->next = NULL;
    in->skipped_tombstones = 0;
    in->overlaps_repair = false;

    if (BASE_UNLIKELY(in->message.verb == REPL_VERB_PIECE) && !repl->closing &&
        !in->message.unknown && !(in = repli_pieces_handle(repl, in))) {
        repli_event_end(repl);
        return;
    }

    bool must_defer = !repl->closing && must_wait(repl, in);
    if (repl->closing || repli_is_coordinator_only(repl)) {
        repli_drop(repl, in);
    } else if (repli_is_expired(repl, in)) {
        repli_drop_expired(repl, in);
    } else if (must_defer && count_deferred(repl) >= DEFERRED_MAX) {
        repli_refuse(repl, in, BASE_E_OVERLOADED,
                     "too many requests are waiting for the metadata log");
    } else if (must_defer) {
        *repl->deferred_tail = in;
        repl->deferred_tail = &in->next;
        arm_deferred_timer(repl);
        note_epoch(repl, in->message.sender, in->message.epoch);
    } else if (in->message.verb == REPL_VERB_READ &&
               ring_member_find(repl->ring, in->message.sender) < 0) {
        submit_client_read(repl, in);
    } else {
        dispatch(repl, in);
    }

    repli_event_end(repl);
}

void repl_write_start(struct repl *repl, struct repl_write *write)
{
    BASE_ASSERT(write->done);
    repli_event_begin(repl);
    if (repli_is_counter_write(repl, write))
        repli_counter_start(repl, write);
    else if (write->spec.condition.len)
        repli_lwt_start(repl, write);
    else
        repli_write_start_plain(repl, write);
    repli_event_end(repl);
}

void repl_config_init(struct repl_config *config)
{
    *config = (struct repl_config){
        .versions = BASE_VERSIONS,
        .lease_scale = 1,
        .num_tokens = RING_TOKENS_DEFAULT,
        .read_timeout_ns = MS_TO_NS(5000),
        .range_timeout_ns = MS_TO_NS(10000),
        .write_timeout_ns = MS_TO_NS(2000),
        .conditional_timeout_ns = MS_TO_NS(1800),
        .counter_timeout_ns = MS_TO_NS(5000),
        .metadata_timeout_ns = MS_TO_NS(10000),
        .phi_convict_threshold = 8,
        .gossip_interval_ns = MS_TO_NS(1000),
        .hinted_handoff_enabled = true,
        .max_hint_window_ns = MS_TO_NS(3 * 3600 * 1000),
        .hints_size_max = UINT64_C(1) << 30,
        .hint_dispatch_bytes_s = UINT64_C(32) << 20,
        .stream_bytes_s = 24u << 20,
        .repair_interval_ns = UINT64_C(3) * 86400 * 1000000000,
        .repair_bytes_s = 16u << 20,
        .requests_max_bytes = UINT64_C(64) << 20,
        .read_bytes_max = (size_t)128 << 20,
        .message_size_max = (size_t)16 << 20,
        .batch_size_max = (size_t)16 << 20,
        .view_updates_size_max = (size_t)32 << 20,
        .batchlog_entries_max = 262144,
        .page_size_bytes = UINT64_C(1) << 20,
        .gap_items_min = 32,
        .metadata_log_entries = 1000,
        .dynamic_snitch_badness = 1.0,
        .clock_warn_ns = MS_TO_NS(100),
    };
}

static int copy_config(struct repl *repl, const struct repl_config *config)
{
    struct base_slice *seeds =
        base_arena_alloc(&repl->arena, (config->seed_count + 1) * sizeof *seeds);
    repl->config = *config;
    struct base_slice *fields[] = {&repl->config.cluster_name, &repl->config.address,
                                   &repl->config.dc, &repl->config.rack, &repl->config.replace};
    int rc = seeds ? BASE_OK : BASE_E_NOMEM;
    for (size_t i = 0; rc == BASE_OK && i < BASE_COUNT(fields); i++)
        rc = base_arena_copy(&repl->arena, *fields[i], fields[i]);
    for (size_t i = 0; rc == BASE_OK && i < config->seed_count; i++)
        rc = base_arena_copy(&repl->arena, config->seeds[i], &seeds[i]);
    repl->config.seeds = seeds;
    repl->own_address = repl->config.address;
    return rc;
}

static const struct repli_subsystem deferred_subsystem = {.on_epoch = process_deferred};

/* The subsystems, in the order in which they are opened. They are closed in reverse. Views and
 * counters precede the write coordinator, because closing it completes the writes that they have
 * started, and their callbacks need their state. Likewise, closing Paxos resumes the requests for
 * change logs that wait for it, and closing the sync barriers completes those of all others. */
static const struct repli_subsystem *const subsystems[] = {
    &repli_overload_subsystem,
    &repli_table_latencies_subsystem,
    &repli_client_reports_subsystem,
    &repli_divergence_subsystem,
    &repli_snitch_subsystem,
    &repli_gossip_subsystem,
    &repli_coordinator_only_subsystem,
    &repli_metadata_subsystem,
    &repli_reachability_subsystem,
    &repli_join_subsystem,
    &repli_locator_subsystem,
    &repli_rollback_subsystem,
    &repli_hints_subsystem,
    &repli_batchlog_subsystem,
    &repli_view_build_subsystem,
    &repli_view_updates_subsystem,
    &repli_counter_leader_subsystem,
    &repli_counter_coordinator_subsystem,
    &repli_lwt_subsystem,
    &repli_writes_subsystem,
    &repli_reads_subsystem,
    &repli_cdc_subsystem,
    &repli_paxos_subsystem,
    &repli_leaders_subsystem,
    &repli_streaming_subsystem,
    &repli_old_copy_subsystem,
    &repli_repairs_subsystem,
    &repli_heal_subsystem,
    &deferred_subsystem,
    &repli_forward_subsystem,
    &repli_sync_subsystem,
    NULL,
};

int repl_open(const struct repl_config *config, const struct repl_ports *ports,
              const struct repl_initial *initial, struct repl **out, struct base_err *err)
{
    *out = NULL;
    BASE_ASSERT(ports->clock && ports->random && ports->alarm && ports->transport);
    BASE_ASSERT(config->coordinator_only == (ports->store == NULL) &&
                config->coordinator_only == (ports->meta == NULL));
    BASE_ASSERT(initial->schema->epoch == initial->ring->epoch);

    struct repl *repl = calloc(1, sizeof *repl);
    if (!repl)
        return base_err_no_memory(err, "cluster");

    base_arena_init(&repl->arena);
    repl->subsystems = subsystems;
    repl->on_request = repl_on_request;
    repl->ports = *ports;
    repl->schema = model_schema_acquire(initial->schema);
    repl->ring = ring_state_acquire(initial->ring);
    repli_summarize_ring(repl);
    repl->horizon_epoch =
        ring_repaired_s(repl->ring) || repl->ring->short_grace.repaired_s ? repl->ring->epoch : 0;
    repl->deferred_tail = &repl->deferred;
    repl->deferred_timer.fired = deferred_timer_fired;
    repl->next_id = 1;
    repl->alarm_ns = UINT64_MAX;

    repli_event_begin(repl);
    int rc = base_err_explain(err, copy_config(repl, config), "cluster");
    if (rc == BASE_OK)
        rc = repli_check_cluster_version(repl, err);

    repl->initial = initial;
    REPLI_EACH_SUBSYSTEM (repl, subsystem, open)
        if (rc == BASE_OK)
            rc = subsystem->open(repl, err);
    repl->initial = NULL;
    repli_event_end(repl);

    if (rc == BASE_OK)
        *out = repl;
    else
        repl_close(repl);
    return rc;
}

void repl_start(struct repl *repl)
{
    repli_event_begin(repl);
    BASE_ASSERT(!repl->started);
    repl->started = true;
    repli_fences_refresh(repl);
    REPLI_EACH_SUBSYSTEM (repl, subsystem, start)
        subsystem->start(repl);
    repli_event_end(repl);
}

void repl_close(struct repl *repl)
{
    if (!repl)
        return;

    repli_event_begin(repl);
    repl->closing = true;
    repli_reservations_close(repl);

    /* Close in reverse order. The subsystems that serve client requests come first, because they
     * need the others while they terminate those requests. */
    for (size_t i = BASE_COUNT(subsystems) - 1; i > 0; i--)
        if (subsystems[i - 1]->close)
            subsystems[i - 1]->close(repl);

    while (repl->deferred) {
        struct repl_inbound *in = repl->deferred;
        repl->deferred = in->next;
        repli_drop(repl, in);
    }

    repli_timer_disarm(repl, &repl->deferred_timer);
    repli_pieces_close(repl);
    repli_timer_disarm(repl, &repl->fences_timer);
    repli_timer_disarm(repl, &repl->read_pools_timer);

    BASE_ASSERT(repl->stats.read_reserved_bytes == 0 && repl->stats.reads_waiting == 0);
    BASE_ASSERT(repl->calls.count == 0 && repl->store_ops == 0 && repl->meta_ops == 0);
    BASE_ASSERT(!repl->timers.first);
    repli_event_end(repl);

    repli_placements_clear(repl);
    base_hash_fini(&repl->calls);
    free(repl->fences);
    free(repl->routes);
    free(repl->resolved_seeds);
    model_schema_release(repl->schema);
    ring_state_release(repl->ring);
    base_arena_fini(&repl->arena);
    free(repl);
}

void repl_drain(struct repl *repl)
{
    repli_event_begin(repl);
    repl->draining = true;
    REPLI_EACH_SUBSYSTEM (repl, subsystem, drain)
        subsystem->drain(repl);
    if (repl->ports.changed) /* the stage has changed */
        repl->ports.changed(repl->ports.ctx);
    repli_event_end(repl);
}

bool repl_is_idle(const struct repl *repl)
{
    REPLI_EACH_SUBSYSTEM (repl, subsystem, is_idle)
        if (!subsystem->is_idle(repl))
            return false;
    return repl->client_requests == 0 && repl->stats.requests_in_flight == 0 &&
           repl->store_ops == 0 && repl->meta_ops == 0 && !repl->deferred;
}

void repl_peer_get(const struct repl *repl, size_t member, struct repl_peer_info *out)
{
    BASE_ASSERT(member < repl->ring->member_count);
    struct base_uuid host_id = repl->ring->members[member].host_id;
    if (repli_is_coordinator_only(repl))
        *out = (struct repl_peer_info){.alive = repl_is_alive(repl, host_id)};
    /* For a member that has not responded yet, gossip reports DOWN here, whereas repl_is_alive()
     * presumes it alive for a while. */
    else
        *out = repli_gossip_get(repl, host_id);
    out->host_id = host_id;
    out->latency_ms = repli_snitch_latency_ms(repl, host_id);
    repli_hints_get(repl, host_id, &out->hints_bytes, &out->hint_count);
}
