/* A member advances a counter while it votes, and its peers store the highest value that it has
 * sent them. The first advance of each run skips a random distance, so two histories of one
 * directory use different values. A value above the counter or in a gap thus proves a rollback.
 *
 * Every start advances the counter too. A copy of a stopped node is therefore current if no peer
 * remembers a later value, and counts as rolled back until all have said so.
 *
 * Invariants:
 *  1. Only a durable counter is sent, so a crash never looks like a rollback.
 *  2. A peer's value is overwritten only after it has been checked and the result is durable. */
#include "replication/gossip/rollback.h"

#include "base/clock.h"
#include "base/health/degraded.h"
#include "base/log.h"
#include "replication/core/core.h"
#include "replication/replication.h"
#include "ring/members.h"

#define SAVE_INTERVAL_NS UINT64_C(1000000000)
#define CALL_TIMEOUT_NS UINT64_C(5000000000)
/* This is shorter than the default timeout of a conditional write, which may wait for it. */
#define START_TIMEOUT_NS UINT64_C(1000000000)
#define GAP_BITS 40
#define GAP_COUNT 16
#define UNCONFIRMED                                                                                \
    UINT64_MAX /* as `detection`: the copy is current unless a peer says otherwise */

struct peer {
    struct repli_call call;
    struct peer *next;
    struct base_uuid host_id;
    uint64_t counter;    /* the highest value that it has sent */
    uint64_t remembered; /* what it has of this node's counter, if `is_checked` */
    bool is_checked;
    bool is_awaited; /* the call that was sent at the start is pending */
};

struct repli_rollback {
    uint64_t counter, saved_counter;
    uint64_t detection; /* the counter after the latest detection, or 0 */
    struct {
        uint64_t after, before;
    } gaps[GAP_COUNT]; /* the values that were skipped, newest first */
    struct peer *peers;
    size_t awaited_count;
    bool has_voted, has_skipped, is_dirty, is_saving;
    struct repli_timer timer;
    uint64_t next_step_ns;
    struct repl_meta_op put;
    struct base_buf record; /* the value of `put` */
};

static void call_peers(struct repl *repl, bool is_start);

/* Finds or adds a peer. Returns NULL if memory is exhausted. */
static struct peer *get_peer(struct repli_rollback *r, struct base_uuid host_id)
{
    struct peer **at = &r->peers;
    while (*at && !base_uuid_equal((*at)->host_id, host_id))
        at = &(*at)->next;
    if (!*at && (*at = calloc(1, sizeof **at)) != NULL)
        (*at)->host_id = host_id;
    return *at;
}

static bool is_active(const struct repl *repl)
{
    return repl->rollback && repl->started && !repl->draining && !repl->closing &&
           !repl->is_refused;
}

static void schedule_step(struct repl *repl)
{
    struct repli_rollback *r = repl->rollback;
    if (is_active(repl) && !repli_timer_is_armed(&r->timer))
        repli_timer_arm(repl, &r->timer,
                        r->next_step_ns > repli_now(repl) ? r->next_step_ns : repli_now(repl));
}

/* The counter and its record. */

/* Advances the counter to a random distance beyond both itself and `floor`. */
static void skip_ahead(struct repli_rollback *r, struct base_random *random, uint64_t floor)
{
    const uint64_t distance = 1 + (base_random_u64(random) >> (64 - GAP_BITS));

    memmove(r->gaps + 1, r->gaps, sizeof r->gaps - sizeof *r->gaps);
    r->gaps[0].after = r->counter;
    r->gaps[0].before = r->counter = (floor > r->counter ? floor : r->counter) + distance;
    r->has_skipped = r->is_dirty = true;
}

static bool is_from_other_history(const struct repli_rollback *r, uint64_t value)
{
    for (size_t i = 0; i < GAP_COUNT; i++)
        if (r->gaps[i].after < value && value < r->gaps[i].before)
            return true;
    return value > r->counter;
}

/* Reads the part of the record that precedes the peers. Returns false if it is incomplete. */
static bool get_own_part(struct base_reader *in, struct repli_rollback *r)
{
    bool ok = base_get_u64le(in, &r->counter) && base_get_u64le(in, &r->detection);
    for (size_t i = 0; ok && i < GAP_COUNT; i++)
        ok = base_get_u64le(in, &r->gaps[i].after) && base_get_u64le(in, &r->gaps[i].before);
    return ok;
}

static void add_own_part(struct base_buf *record, const struct repli_rollback *r)
{
    base_buf_add_le64(record, r->counter);
    base_buf_add_le64(record, r->detection);
    for (size_t i = 0; i < GAP_COUNT; i++) {
        base_buf_add_le64(record, r->gaps[i].after);
        base_buf_add_le64(record, r->gaps[i].before);
    }
}

int repl_votes_begin_run(struct base_buf *votes, enum repl_origin origin,
                         struct base_random *random)
{
    struct repli_rollback r = {0};
    struct base_reader in = base_reader(base_buf_view(votes));
    const size_t len = get_own_part(&in, &r) ? votes->len : 0;
    const bool has_peers = len && base_reader_left(&in);

    /* Nothing tells how many writes a running node has accepted after it was copied. */
    skip_ahead(&r, random, 0);
    if (origin == REPL_COPY_OF_RUNNING && has_peers)
        r.detection = r.counter;
    else if (origin != REPL_ORIGINAL && !r.detection)
        r.detection = UNCONFIRMED;

    votes->len = 0;
    add_own_part(votes, &r);
    votes->len = len ? len : votes->len;
    return base_buf_end(votes);
}

static void on_saved(struct repl_meta_op *op)
{
    struct repl *repl = op->ctx;
    struct repli_rollback *r = repl->rollback;

    repli_event_begin(repl);
    repl->meta_ops--;
    r->is_saving = false;
    if (op->rc == BASE_OK)
        r->saved_counter = base_get_le64(r->record.data);
    else
        r->is_dirty = true;

    if (r->is_dirty)
        schedule_step(repl);
    call_peers(repl, false);
    repli_event_end(repl);
}

/* Starts writing the record if it has changed (docs/formats/data_directory.md). */
static void save(struct repl *repl)
{
    struct repli_rollback *r = repl->rollback;
    if (!r || !r->is_dirty || r->is_saving || repl->closing)
        return;

    base_buf_reset(&r->record);
    add_own_part(&r->record, r);
    for (const struct peer *peer = r->peers; peer; peer = peer->next) {
        if (ring_member_find(repl->ring, peer->host_id) < 0)
            continue;
        base_buf_add(&r->record, peer->host_id.bytes, sizeof peer->host_id.bytes);
        base_buf_add_le64(&r->record, peer->counter);
    }

    const int rc = base_buf_end(&r->record);
    r->put = (struct repl_meta_op){.kind = REPL_META_PUT,
                                   .done = on_saved,
                                   .key = REPL_VOTES_KEY,
                                   .value = base_buf_view(&r->record),
                                   .rc = rc,
                                   .ctx = repl};
    r->is_dirty = false;
    r->is_saving = true;
    repl->meta_ops++;
    if (rc != BASE_OK || repl->ports.meta->ops->submit(repl->ports.meta, &r->put) == REPL_DONE)
        on_saved(&r->put);
}

/* Counts the recent votes, saves any changes and repeats failed calls. */
static void step(struct repl *repl, struct repli_timer *timer)
{
    struct repli_rollback *r = BASE_CONTAINER(timer, struct repli_rollback, timer);
    if (!is_active(repl))
        return;
    r->next_step_ns = repli_now(repl) + SAVE_INTERVAL_NS;

    /* On a slow disk, the counter would otherwise always be ahead of its record. */
    if (r->is_saving) {
        schedule_step(repl);
        return;
    }

    if (r->has_voted && !r->has_skipped)
        skip_ahead(r, repl->ports.random, 0);
    r->counter += r->has_voted;
    r->is_dirty |= r->has_voted;
    r->has_voted = false;

    save(repl);
    call_peers(repl, false);
}

/* Messages. */

static void record_detection(struct repl *repl, uint64_t remembered)
{
    const struct base_degraded_info *state = &base_degraded_states[BASE_DEGRADED_ROLLED_BACK];
    struct repli_rollback *r = repl->rollback;
    if (!r->detection || r->detection == UNCONFIRMED)
        base_logf(repl->ports.log, BASE_LOG_ERROR, "%s. %s", state->cause, state->remedy);

    skip_ahead(r, repl->ports.random, remembered);
    r->detection = r->counter;
    save(repl);
}

/* Returns whether the member is another node that has yet to say what it remembers. */
static bool is_unchecked(const struct repl *repl, int member)
{
    const struct base_uuid host_id = repl->ring->members[member].host_id;
    const struct peer *peer = repl->rollback->peers;
    while (peer && !base_uuid_equal(peer->host_id, host_id))
        peer = peer->next;
    return !repli_is_self(repl, host_id) && !(peer && peer->is_checked);
}

/* Returns a member that has yet to confirm that this node's copy is current, or NULL. */
static const struct ring_member *find_unasked_witness(const struct repl *repl)
{
    for (int i = 0; i < (int)repl->ring->member_count; i++)
        if (!repl->ring->members[i].gone && !repl->ring->members[i].excluded &&
            is_unchecked(repl, i))
            return &repl->ring->members[i];
    return NULL;
}

static void confirm_copy(struct repl *repl)
{
    if (is_active(repl) && repl->rollback->detection == UNCONFIRMED && !find_unasked_witness(repl))
        repli_rollback_clear(repl, UNCONFIRMED);
}

static void on_reply(struct repl *repl, struct repli_call *call, int rc,
                     const struct base_message *reply)
{
    struct repli_rollback *r = repl->rollback;
    struct peer *peer = BASE_CONTAINER(call, struct peer, call);
    r->awaited_count -= peer->is_awaited;
    peer->is_awaited = false;

    if (rc == BASE_OK && reply->body.len == 8 && is_active(repl)) {
        peer->remembered = base_get_le64(reply->body.data);
        peer->is_checked = true;
        if (is_from_other_history(r, peer->remembered))
            record_detection(repl, peer->remembered);
        confirm_copy(repl);
    }

    if (!peer->is_checked || peer->remembered != r->counter)
        schedule_step(repl);
}

/* Asks the unchecked members what they remember, and sends the counter to others that lack it. */
static void call_peers(struct repl *repl, bool is_start)
{
    struct repli_rollback *r = repl->rollback;
    for (size_t i = 0; is_active(repl) && i < repl->ring->member_count; i++) {
        const struct repli_peer to = repli_member_peer(repl, i);
        if (repli_is_self(repl, to.host_id) || !repl_is_alive(repl, to.host_id))
            continue;

        struct peer *peer = get_peer(r, to.host_id);
        if (!peer || peer->call.pending ||
            (peer->is_checked &&
             (peer->remembered == r->counter || r->saved_counter != r->counter)))
            continue;

        uint8_t body[8];
        base_put_le64(body, peer->is_checked ? r->saved_counter : 0);
        peer->is_awaited = is_start;
        r->awaited_count += is_start;
        peer->call.done = on_reply;
        repli_call_start(repl, &peer->call, to, REPL_LANE_GOSSIP, REPL_VERB_VOTE_COUNTER,
                         base_slice(body, sizeof body),
                         is_start ? START_TIMEOUT_NS : CALL_TIMEOUT_NS);
    }
}

static void rollback_handle(struct repl *repl, struct repl_inbound *in)
{
    if (in->message.body.len != 8) {
        repli_refuse(repl, in, BASE_E_CORRUPT, "the vote counter is malformed");
        return;
    }

    const bool is_member = ring_member_find(repl->ring, in->message.sender) >= 0;
    struct peer *peer = is_member ? get_peer(repl->rollback, in->message.sender) : NULL;
    const uint64_t counter = base_get_le64(in->message.body.data);
    if (peer && counter > peer->counter) {
        peer->counter = counter;
        repl->rollback->is_dirty = true;
        schedule_step(repl);
    }

    uint8_t body[8];
    base_put_le64(body, peer ? peer->counter : 0);
    repli_reply(repl, in, base_slice(body, sizeof body));
}

/* Entry points. */

void repli_rollback_note_vote(struct repl *repl)
{
    if (repl->ring->member_count > 1) {
        repl->rollback->has_voted = true;
        schedule_step(repl);
    }
}

bool repli_rollback_is_checking(const struct repl *repl)
{
    return repl->rollback->awaited_count > 0;
}

bool repli_rollback_is_suspected(const struct repl *repl)
{
    return repl->rollback->detection || repl->rollback->awaited_count;
}

/* Returns whether this node and its unchecked or lost co-replicas are a majority of `set`, or of
 * its members in `dc` unless that is NULL. No checked member need then have seen its vote. */
static bool is_unchecked_majority(const struct repl *repl, const struct ring_set *set,
                                  const struct base_slice *dc)
{
    unsigned all = set->lost, silent = set->lost + 1u;
    for (uint16_t i = 0; i < set->count; i++) {
        if (dc && !base_slice_equal(repl->ring->members[set->members[i]].dc, *dc))
            continue;
        all++;
        silent += is_unchecked(repl, set->members[i]);
    }
    return 2 * silent > all;
}

/* Returns whether `member` may be the only one that knows of a vote in a range that now moves. */
static bool may_be_only_witness(const struct repl *repl, int member)
{
    const struct ring_state *ring = repl->ring;
    const bool is_local = base_slice_equal(ring->members[member].dc, repl->config.dc);
    const int self = repli_self_index(repl);

    for (const struct ring_moves *g = ring->moves; g < ring->moves + ring->moves_count; g++)
        for (const struct ring_move *m = g->moves; m < g->moves + g->count; m++)
            if (ring_set_has(&m->from, self) && ring_set_has(&m->from, member) &&
                (is_unchecked_majority(repl, &m->from, NULL) ||
                 (is_local && is_unchecked_majority(repl, &m->from, &repl->config.dc))))
                return true;
    return false;
}

int repli_rollback_find_unchecked(const struct repl *repl)
{
    for (int i = 0; repl->rollback && i < (int)repl->ring->member_count; i++)
        if (!repl->ring->members[i].gone && !repl->ring->members[i].excluded &&
            is_unchecked(repl, i) && (repli_is_leaving(repl) || may_be_only_witness(repl, i)))
            return i;
    return -1;
}

int repli_rollback_check_source(struct repl *repl, struct base_err *err)
{
    const int member = repli_rollback_find_unchecked(repl);
    if (member < 0)
        return BASE_OK;

    const struct ring_member *m = &repl->ring->members[member];
    if (repl_is_alive(repl, m->host_id))
        return base_err_set(err, BASE_E_BUSY, "this node is still checking for a rollback");
    return base_err_set(err, BASE_E_UNAVAILABLE,
                        "%.*s has been down since this node started, and may be the only "
                        "one with some writes; start it, or discard them with `ringlet removenode`",
                        BASE_SLICE_ARG(m->address));
}

bool repl_is_rolled_back(const struct repl *repl)
{
    return repl->rollback && repl->rollback->detection;
}

uint64_t repli_rollback_get_detection(const struct repl *repl)
{
    return repl->rollback->detection;
}

void repli_rollback_clear(struct repl *repl, uint64_t detection)
{
    if (!detection || detection != repl->rollback->detection)
        return;
    repl->rollback->detection = 0;
    repl->rollback->is_dirty = true;
    save(repl);
}

/* The subsystem. */

static int rollback_open(struct repl *repl, struct base_err *err)
{
    if (repli_is_coordinator_only(repl))
        return BASE_OK;
    struct repli_rollback *r = repl->rollback = calloc(1, sizeof *r);
    if (!r)
        return base_err_no_memory(err, "vote counters");
    r->timer.fired = step;
    base_buf_init(&r->record, SIZE_MAX);

    struct base_reader in = base_reader(repl->initial->votes);
    bool ok = get_own_part(&in, r);
    r->saved_counter = r->counter;

    for (struct base_uuid host_id; ok && base_get_uuid(&in, &host_id);) {
        struct peer *peer = get_peer(r, host_id);
        if (!peer)
            return base_err_no_memory(err, "vote counters");
        ok = base_get_u64le(&in, &peer->counter);
    }
    return BASE_OK;
}

static void rollback_start(struct repl *repl)
{
    confirm_copy(repl);
    call_peers(repl, true);
}

/* The new epoch may have added or removed a member. */
static void rollback_on_epoch(struct repl *repl)
{
    confirm_copy(repl);
    call_peers(repl, false);
}

/* The peer may have restarted without the latest value. */
static void rollback_on_alive(struct repl *repl, struct base_uuid host_id)
{
    struct peer *peer = is_active(repl) ? get_peer(repl->rollback, host_id) : NULL;
    if (peer)
        peer->remembered = 0;
    call_peers(repl, false);
}

static void rollback_report(const struct repl *repl, struct base_degraded *report)
{
    const struct ring_member *peer =
        repl->rollback->detection == UNCONFIRMED ? find_unasked_witness(repl) : NULL;
    if (peer)
        base_degraded_add(report, BASE_DEGRADED_ROLLED_BACK,
                          "the node runs on a copy of its data directory, which counts as old "
                          "until %.*s has confirmed it",
                          BASE_SLICE_ARG(peer->address));
    else if (repl->rollback->detection)
        base_degraded_add(report, BASE_DEGRADED_ROLLED_BACK, "%s",
                          base_degraded_states[BASE_DEGRADED_ROLLED_BACK].cause);
}

static void rollback_close(struct repl *repl)
{
    struct repli_rollback *r = repl->rollback;
    if (!r)
        return;

    for (struct peer *peer; (peer = r->peers) != NULL; free(peer)) {
        r->peers = peer->next;
        repli_call_cancel(repl, &peer->call);
    }
    repli_timer_disarm(repl, &r->timer);
    base_buf_fini(&r->record);
    free(r);
    repl->rollback = NULL;
}

const struct repli_subsystem repli_rollback_subsystem = {
    .open = rollback_open,
    .start = rollback_start,
    .drain = save,
    .close = rollback_close,
    .handle = rollback_handle,
    .on_epoch = rollback_on_epoch,
    .on_alive = rollback_on_alive,
    .report_degraded = rollback_report,
};
