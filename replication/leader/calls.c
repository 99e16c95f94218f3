/* The way of a request to the leader, and the subsystem's life cycle.
 *
 * A node that is no replica of the head sends the request to the replica that the client prefers. A
 * replica serves it, unless its acceptor knows of another leader, to which it then forwards it.
 * That a leader reaches this node does not prove the reverse, so the replica also probes it. */
#include <inttypes.h>
#include <stdlib.h>

#include "model/schema/database.h"
#include "model/schema/schema.h"
#include "replication/core/delta.h"
#include "replication/leader/leader.h"
#include "replication/leader/leader_private.h"
#include "replication/replication.h"
#include "replication/write/write.h"
#include "ring/members.h"

enum { REQUEST_OVERHEAD_BYTES = 2048 };
/* One byte of a LEADER message has the hops in its low bits, and the home above them. */
enum { HOPS_BITS = 2, HOME_MAX = UINT8_MAX >> HOPS_BITS };
#define EARLY_REPLY_NS (50 * REPLI_LEADER_MS)
#define PROBE_INTERVAL_NS (100 * REPLI_LEADER_MS)
#define PROBE_TIMEOUT_NS (400 * REPLI_LEADER_MS)
#define DISTANT_PROBE_TIMEOUT_NS (1500 * REPLI_LEADER_MS) /* it may have to connect first */
#define UNREACHABLE_NS (5000 * REPLI_LEADER_MS)
#define DIRECT_NS (30000 * REPLI_LEADER_MS)
#define TIMEOUT_NS_MAX (15000 * REPLI_LEADER_MS)

const struct model_table *repli_leader_find_head(const struct repl *repl, struct base_uuid id)
{
    const struct model_table *table = model_schema_table_by_id(repl->schema, id);
    const bool is_head =
        table && base_slice_equal(table->name, BASE_SLICE_LIT(MODEL_DATABASE_HEAD));
    return is_head && model_db_has_shape(table, MODEL_TYPE_INT) ? table : NULL;
}

const struct ring_set *repli_leader_get_replicas(struct repl *repl, const struct model_table *head)
{
    struct model_db_key key;
    const struct ring_placement *placement = repl_placement(repl, head->keyspace);
    const int64_t token = model_token_get(model_db_encode_key(head, 0, 0, &key).data);
    return placement ? &ring_placement_find(placement, token)->read : NULL;
}

struct repli_leader *repli_leader_get(const struct repl *repl, struct base_uuid head_id)
{
    struct repli_leader *leader = LIST_FIRST(&repl->leaders->all);
    while (leader && !base_uuid_equal(leader->table_id, head_id))
        leader = LIST_NEXT(leader, link);
    return leader;
}

int repli_leader_find_distant_home(struct repli_leader *leader,
                                   const struct repli_leader_request *r)
{
    const struct ring_set *replicas = repli_leader_get_replicas(leader->repl, leader->table);
    if (!replicas || !r->home || r->home > replicas->count)
        return -1;

    const int member = replicas->members[r->home - 1];
    const struct base_uuid host_id = leader->repl->ring->members[member].host_id;
    return repli_standing_is_distant(leader->repl, host_id) && repl_is_alive(leader->repl, host_id)
               ? member
               : -1;
}

int repl_leader_count_waiters(struct repl *repl, struct base_uuid head_id)
{
    const struct model_table *head = repli_leader_find_head(repl, head_id);
    const struct ring_set *replicas = head ? repli_leader_get_replicas(repl, head) : NULL;
    if (!replicas || !ring_set_has(replicas, repli_self_index(repl)))
        return -1;

    const struct repli_leader *leader = repli_leader_get(repl, head_id);
    return leader && leader->standing->phase != REPLI_STANDING_NONE
               ? (int)repli_leader_count_waiters(leader)
               : 0;
}

void repl_on_disconnect(struct repl *repl, uintptr_t connection)
{
    struct repli_leader *leader = repl->closing ? NULL : LIST_FIRST(&repl->leaders->all);
    for (; leader; leader = LIST_NEXT(leader, link)) {
        if (leader->holder == REPLI_HOLDER_IDLE && leader->idle_connection == connection)
            repli_leader_set_holder_state(leader, REPLI_HOLDER_DISCONNECTED);
    }
}

/* The states of a request. */

#define TO(state) (1u << REPLI_LEADER_REQUEST_##state)
static const struct repli_state_rule states[] = {
    [REPLI_LEADER_REQUEST_ROUTING] = {"routing", TO(HELD) | TO(FORWARDED) | TO(DONE)},
    [REPLI_LEADER_REQUEST_HELD] = {"held", TO(WRITING) | TO(FORWARDED) | TO(DONE)},
    [REPLI_LEADER_REQUEST_WRITING] = {"writing", TO(DONE)},
    [REPLI_LEADER_REQUEST_FORWARDED] = {"forwarded", TO(EARLY) | TO(ROUTING) | TO(DONE)},
    [REPLI_LEADER_REQUEST_EARLY] = {"early", TO(DONE)},
    [REPLI_LEADER_REQUEST_DONE] = {"done", 0},
};

/* The log identifies a request by its kind and the time of its arrival. */
void repli_leader_set_request_state(struct repl *repl, struct repli_leader_request *r,
                                    enum repli_leader_request_state to)
{
    static const char *const kinds[] = {"READ", "WATCH", "LIST", "AWAIT", "LEAVE", "SWAP"};
    BASE_ASSERT(states[r->state].next & 1u << to);

    REPLI_DATABASE_LOG(repl, r->call->table_id, BASE_LOG_TRACE, "%s %" PRIu64 ": %s -> %s",
                       r->body.kind < BASE_COUNT(kinds) ? kinds[r->body.kind] : "request",
                       r->arrived_ns, states[r->state].name, states[to].name);
    r->state = to;
}

/* Responses. */

/* Takes the request out of its list, for a state in which it belongs to another or to none. */
static void detach(struct repl *repl, struct repli_leader_request *r,
                   enum repli_leader_request_state to)
{
    repli_leader_set_request_state(repl, r, to);
    TAILQ_REMOVE(r->leader ? &r->leader->requests : &repl->leaders->routed, r, link);
    r->leader = NULL;
}

/* A driver counts only the replicas in its own data centre. If the leader is one of them, this
 * changes its place in a reply accordingly. */
static void localize_place(struct repl *repl, const struct repl_leader_call *call, uint8_t *reply)
{
    const struct model_table *head = repli_leader_find_head(repl, call->table_id);
    const struct ring_set *replicas = head ? repli_leader_get_replicas(repl, head) : NULL;
    uint8_t *place = reply + offsetof(struct model_db_reply, replica);
    if (!replicas || !repl_placement(repl, head->keyspace)->per_dc || *place > replicas->count)
        return;

    uint8_t local_count = 0;
    bool is_local = false;
    for (size_t i = 0; i < *place; i++) {
        is_local = !repli_is_remote(repl, &repl->ring->members[replicas->members[i]]);
        local_count += is_local;
    }
    *place = is_local ? local_count : *place;
}

static void finish_call(struct repl *repl, struct repl_leader_call *call, int rc,
                        struct base_slice reply_or_text)
{
    base_err_clear(&call->result);
    if (rc != BASE_OK)
        base_err_set(&call->result, rc, "%.*s", BASE_SLICE_ARG(reply_or_text));
    else if (base_buf_put_slice(call->reply, reply_or_text) != BASE_OK)
        base_err_set(&call->result, BASE_E_UNKNOWN, "out of memory while receiving a reply");
    else if (repl->has_several_dcs && call->connection &&
             reply_or_text.len >= sizeof(struct model_db_reply))
        localize_place(repl, call, call->reply->data + call->reply->len - reply_or_text.len);
    call->done(call);
}

void repli_leader_respond(struct repl *repl, struct repli_leader_request *r, int rc,
                          struct base_slice reply_or_text)
{
    detach(repl, r, REPLI_LEADER_REQUEST_DONE);
    if (rc != BASE_OK)
        REPLI_DATABASE_LOG(repl, r->call->table_id, BASE_LOG_TRACE,
                           "request %" PRIu64 " has failed: %.*s", r->arrived_ns,
                           BASE_SLICE_ARG(reply_or_text));

    repli_release_admission(repl, r->call->request.len + REQUEST_OVERHEAD_BYTES);
    repli_timer_disarm(repl, &r->timer);
    repli_call_cancel(repl, &r->rpc);
    if (rc != BASE_OK && r->is_in_doubt)
        rc = BASE_E_UNKNOWN;

    if (!r->in) {
        finish_call(repl, r->call, rc, reply_or_text);
    } else if (rc == BASE_OK) {
        struct base_buf body;
        base_buf_init(&body, SIZE_MAX / 2);
        base_buf_add_le64(&body, r->ballot);
        base_buf_add_slice(&body, reply_or_text);
        rc = base_buf_end(&body) == BASE_OK ? BASE_OK : BASE_E_UNKNOWN;
        repli_respond(repl, r->in, rc, base_buf_view(&body), "out of memory");
        base_buf_fini(&body);
    } else {
        base_err_set(&r->call->result, rc, "%.*s", BASE_SLICE_ARG(reply_or_text));
        repli_refuse(repl, r->in, rc, r->call->result.text);
    }
    base_buf_fini(&r->early_reply);
    free(r);
}

/* Forwarding. */

/* Passes on the early replies whose ballots this node's acceptor has made chosen.
 *
 * Safeguard NO_FORWARDER_VOTE: An early reply is held back until this node has synced its vote for
 * that ballot, because the write may fail without it. */
static void release_early_replies(struct repl *repl)
{
    struct repli_leader_request *r = repl->leaders ? TAILQ_FIRST(&repl->leaders->routed) : NULL;
    for (struct repli_leader_request *next; r; r = next) {
        const struct model_table *head =
            r->ballot ? repli_leader_find_head(repl, r->call->table_id) : NULL;
        struct model_db_key key;
        next = TAILQ_NEXT(r, link);
        if (head && repli_standing_has_accepted(repl, head->id,
                                                model_db_encode_key(head, 0, 0, &key), r->ballot)) {
            r->ballot = 0;
            repli_leader_respond(repl, r, BASE_OK, base_buf_view(&r->early_reply));
        }
    }
}

/* The writer asks again, and the leader then knows the outcome. */
static void drop_early_reply(struct repl *repl, struct repli_timer *timer)
{
    repli_leader_respond(repl, BASE_CONTAINER(timer, struct repli_leader_request, timer),
                         BASE_E_UNAVAILABLE, BASE_SLICE_LIT("this replica has missed a commit"));
}

static void on_forwarded(struct repl *repl, struct repli_call *rpc, int rc,
                         const struct base_message *reply)
{
    struct repli_leader_request *r = BASE_CONTAINER(rpc, struct repli_leader_request, rpc);
    struct base_slice detail, text = BASE_SLICE_LIT("the database's leader did not respond");
    if (reply && rc != BASE_OK && (rc = repli_failure_get(reply, &detail, &text)) == BASE_E_CORRUPT)
        rc = BASE_E_UNKNOWN;

    if (rc != BASE_OK && rc != BASE_E_CONDITION && r->body.commit.len)
        repl->leaders->direct_until_ns = repli_now(repl) + DIRECT_NS;

    struct repli_leader *leader = repli_leader_get(repl, r->call->table_id);
    if (leader && rc == BASE_OK && base_uuid_equal(leader->standing->successor, rpc->to))
        leader->standing->successor_seen_ns = repli_uptime(repl);

    struct base_reader in = base_reader(rc == BASE_OK ? reply->body : text);
    if (rc == BASE_OK && !base_get_u64le(&in, &r->ballot))
        rc = BASE_E_UNKNOWN;
    const struct base_slice rest = base_slice(in.next, base_reader_left(&in));
    if (!r->ballot) {
        repli_leader_respond(repl, r, rc, rest);
        return;
    }

    repli_leader_set_request_state(repl, r, REPLI_LEADER_REQUEST_EARLY);
    base_buf_init(&r->early_reply, SIZE_MAX / 2);
    repli_timer_start(repl, &r->timer, drop_early_reply, EARLY_REPLY_NS);
    if (base_buf_put_slice(&r->early_reply, rest) == BASE_OK)
        release_early_replies(repl);
    else
        r->ballot = 0;
}

void repli_leader_forward(struct repl *repl, struct repli_leader_request *r, size_t member)
{
    const struct repl_leader_call *call = r->call;
    const uint64_t age_ns = repli_uptime(repl) - r->arrived_ns;
    struct base_buf body;
    base_buf_init(&body, SIZE_MAX / 2);
    base_buf_add(&body, &call->table_id, sizeof call->table_id);
    base_buf_add_le64(&body, call->epoch);
    base_buf_add_le64(&body, call->client);
    const unsigned home = repl_has_feature(repl, REPL_FEATURE_FORWARDING) ? r->home : 0;
    base_buf_add_u8(&body, (uint8_t)(home << HOPS_BITS | (r->hops + 1u)));
    base_buf_add_slice(&body, call->request);

    if (base_buf_end(&body) != BASE_OK || r->hops >= REPLI_LEADER_HOPS_MAX ||
        age_ns >= call->timeout_ns) {
        repli_leader_respond(repl, r, BASE_E_UNAVAILABLE,
                             BASE_SLICE_LIT("the replicas have not agreed on a leader yet"));
    } else {
        if (r->leader && r->body.commit.len)
            repli_delta_set_base(repl, call->table_id, REPLI_BASE_COMMIT, r->body.commit, NULL);
        detach(repl, r, REPLI_LEADER_REQUEST_FORWARDED);
        TAILQ_INSERT_TAIL(&repl->leaders->routed, r, link);
        r->rpc = (struct repli_call){.done = on_forwarded, .is_held = true};
        repli_call_start(repl, &r->rpc, repli_member_peer(repl, member), REPL_LANE_POINT,
                         REPL_VERB_LEADER, base_buf_view(&body), call->timeout_ns - age_ns);
    }
    base_buf_fini(&body);
}

static void start_request(struct repl *repl, struct repli_leader_request *r);

static void restart_request(struct repl *repl, struct repli_timer *timer)
{
    start_request(repl, BASE_CONTAINER(timer, struct repli_leader_request, timer));
}

static void on_probed(struct repl *repl, struct repli_call *probe, int rc,
                      const struct base_message *reply)
{
    struct repli_leader *leader = BASE_CONTAINER(probe, struct repli_leader, probe);
    const int member = ring_member_find(repl->ring, probe->to);
    leader->next_probe_ns = repli_uptime(repl) + PROBE_INTERVAL_NS;
    if (reply || member < 0 || repl->closing)
        return;

    REPLI_LEADER_LOG(leader, BASE_LOG_INFO, "cannot reach the leader %.*s: %s",
                     BASE_SLICE_ARG(repl->ring->members[member].address), base_err_describe(rc));
    leader->unreachable = probe->to;
    leader->unreachable_until_ns = repli_uptime(repl) + UNREACHABLE_NS;

    struct repli_leader_request *r;
    TAILQ_FOREACH (r, &repl->leaders->routed, link) {
        if (r->state == REPLI_LEADER_REQUEST_FORWARDED &&
            base_uuid_equal(r->call->table_id, leader->table_id) &&
            base_uuid_equal(r->rpc.to, probe->to)) {
            repli_leader_set_request_state(repl, r, REPLI_LEADER_REQUEST_ROUTING);
            r->is_in_doubt = r->body.kind == MODEL_DB_SWAP;
            repli_call_cancel(repl, &r->rpc);
            repli_timer_start(repl, &r->timer, restart_request, 0);
        }
    }
}

/* The probe is an empty request, which is refused at once. The timeout of a real one proves
 * nothing, because its client chooses it and a leader may hold it. */
void repli_leader_probe(struct repli_leader *leader, size_t member)
{
    if (leader->now_ns < leader->next_probe_ns)
        return;

    leader->next_probe_ns = UINT64_MAX;
    leader->probe = (struct repli_call){.done = on_probed};
    const struct repli_peer peer = repli_member_peer(leader->repl, member);
    repli_call_start(leader->repl, &leader->probe, peer, REPL_LANE_POINT, REPL_VERB_LEADER,
                     (struct base_slice){0},
                     repli_standing_is_distant(leader->repl, peer.host_id)
                         ? DISTANT_PROBE_TIMEOUT_NS
                         : PROBE_TIMEOUT_NS);
}

/* Arrival. */

/* Returns repli_leader_request.home for a client of this node: the node itself, or else the first
 * live replica in its data centre. */
static uint8_t find_home(const struct repl *repl, const struct ring_set *replicas)
{
    uint8_t home = 0;
    for (uint8_t i = 0; i < replicas->count && i < HOME_MAX; i++) {
        const struct ring_member *m = &repl->ring->members[replicas->members[i]];
        if (repli_is_self(repl, m->host_id) ||
            (!home && base_slice_equal(m->dc, repl->config.dc) && repl_is_alive(repl, m->host_id)))
            home = i + 1;
    }
    return home;
}

/* Returns the place of the first replica to try. A commit leaves the data centre through one of
 * them, so that the leader need not send it back (replication/core/delta.h). A writer that asks to
 * keep its turn takes the direct way, because it would lose the turn otherwise. */
static size_t choose_replica(const struct repl *repl, const struct repli_leader_request *r,
                             const struct ring_set *replicas)
{
    const size_t asked = r->call->replica;
    const bool goes_through_home =
        asked >= replicas->count ||
        (r->body.commit.len && !r->body.wait_ns &&
         repli_now(repl) >= repl->leaders->direct_until_ns &&
         repli_is_remote(repl, &repl->ring->members[replicas->members[asked]]));
    return goes_through_home && r->home && !r->in ? r->home - 1u : asked;
}

/* Passes the request on, or returns the error with which it is refused. */
static int route(struct repl *repl, struct repli_leader_request *r, struct base_err *err)
{
    const struct repl_leader_call *call = r->call;
    const struct model_table *head = repli_leader_find_head(repl, call->table_id);
    const struct ring_set *replicas = head ? repli_leader_get_replicas(repl, head) : NULL;
    if (!model_db_request_decode(call->request, &r->body))
        return base_err_set(err, BASE_E_INVALID, "the request to the leader is malformed");
    if (!head)
        return base_err_set(err, BASE_E_STALE, "the database's head no longer exists");

    if (!replicas || !replicas->count)
        return base_err_set(err, BASE_E_BUSY, "the database has no leader");

    /* A replica with a wrong clock serves the clients of other nodes, as it does for any write. */
    if (repli_write_check_allowed(repl, !r->in || repl->draining, err) != BASE_OK)
        return base_err_wrap(err, BASE_E_UNAVAILABLE, "leader");

    if (!r->in)
        r->home = find_home(repl, replicas);
    r->due_ns = r->arrived_ns + (r->body.kind == MODEL_DB_SWAP ? 0 : r->body.wait_ns);
    if (ring_set_has(replicas, repli_self_index(repl))) {
        struct repli_leader *leader = repli_leader_find(repl, head);
        if (!leader)
            return base_err_set(err, BASE_E_BUSY, "this node cannot lead another database");
        detach(repl, r, REPLI_LEADER_REQUEST_HELD);
        repli_leader_serve(leader, r);
        return BASE_OK;
    }

    /* If all replicas seem to be down, the report of liveness may be outdated. */
    size_t at = choose_replica(repl, r, replicas);
    for (unsigned i = 0; i < replicas->count; i++, at++)
        if (repl_is_alive(repl,
                          repl->ring->members[replicas->members[at % replicas->count]].host_id))
            break;
    repli_leader_forward(repl, r, replicas->members[at % replicas->count]);
    return BASE_OK;
}

/* Returns NULL if the node is overloaded. */
static struct repli_leader_request *new_request(struct repl *repl, size_t len)
{
    struct repli_leader_request *r = calloc(1, sizeof *r);
    if (!r || !repli_admit(repl, len + REQUEST_OVERHEAD_BYTES)) {
        free(r);
        return NULL;
    }

    r->arrived_ns = repli_uptime(repl);
    TAILQ_INSERT_TAIL(&repl->leaders->routed, r, link);
    return r;
}

static void start_request(struct repl *repl, struct repli_leader_request *r)
{
    struct base_err err;
    base_err_clear(&err);
    if (r->call->timeout_ns > TIMEOUT_NS_MAX)
        r->call->timeout_ns = TIMEOUT_NS_MAX;

    const int rc = route(repl, r, &err);
    if (rc != BASE_OK)
        repli_leader_respond(repl, r, rc, base_slice_str(err.text));
}

void repl_leader_call_start(struct repl *repl, struct repl_leader_call *call)
{
    repli_event_begin(repl);
    struct repli_leader_request *r = new_request(repl, call->request.len);
    if (!call->client)
        call->client = base_get_le64(repl->config.host_id.bytes);

    if (r) {
        r->call = call;
        start_request(repl, r);
    } else {
        finish_call(repl, call, BASE_E_OVERLOADED, BASE_SLICE_LIT(REPLI_WRITE_OVERLOADED));
    }
    repli_event_end(repl);
}

static void handle(struct repl *repl, struct repl_inbound *in)
{
    struct base_reader body = base_reader(in->message.body);
    struct repl_leader_call call = {.timeout_ns = in->deadline_ns - repli_now(repl),
                                    .connection = in->connection};
    uint8_t hops;
    if (!base_get_uuid(&body, &call.table_id) || !base_get_u64le(&body, &call.epoch) ||
        !base_get_u64le(&body, &call.client) || !base_get_u8(&body, &hops)) {
        repli_refuse(repl, in, BASE_E_INVALID, "malformed message");
        return;
    }

    call.request = base_slice(body.next, base_reader_left(&body));
    struct repli_leader_request *r = new_request(repl, call.request.len);
    if (!r) {
        repli_refuse(repl, in, BASE_E_OVERLOADED, REPLI_WRITE_OVERLOADED);
        return;
    }

    r->own_call = call;
    r->call = &r->own_call;
    r->in = in;
    r->hops = hops & ((1 << HOPS_BITS) - 1);
    r->home = hops >> HOPS_BITS;
    start_request(repl, r);
}

/* Life cycle. */

static int open_leaders(struct repl *repl, struct base_err *err)
{
    if (!(repl->leaders = calloc(1, sizeof *repl->leaders)))
        return base_err_no_memory(err, "cluster: leaders");
    TAILQ_INIT(&repl->leaders->routed);
    repli_standing_observe(repl, release_early_replies);
    return BASE_OK;
}

static void reset_leaders(struct repl *repl)
{
    struct repli_leader *leader;
    LIST_FOREACH (leader, &repl->leaders->all, link)
        repli_leader_reset(leader);
}

static void close_leaders(struct repl *repl)
{
    if (!repl->leaders)
        return;

    while (!LIST_EMPTY(&repl->leaders->all))
        repli_leader_free(LIST_FIRST(&repl->leaders->all));
    while (!TAILQ_EMPTY(&repl->leaders->routed))
        repli_leader_respond(repl, TAILQ_FIRST(&repl->leaders->routed), BASE_E_UNKNOWN,
                             BASE_SLICE_LIT("this node is shutting down"));
    free(repl->leaders);
    repl->leaders = NULL;
}

const struct repli_subsystem repli_leaders_subsystem = {
    .open = open_leaders,
    .drain = reset_leaders,
    .close = close_leaders,
    .handle = handle,
    .on_epoch = reset_leaders,
};
