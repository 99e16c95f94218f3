/* The Paxos acceptor of the metadata log. It stores this node's promise and accepted value for the
 * next entry.
 *
 * Invariants:
 *  1. A response is sent only after the state that it reports is durable: the record is PUT, then
 *     `now` is updated, then the response is sent.
 *  2. There is one PUT at a time, in request order, so the durable record is the last one written.
 *  3. A record refers to the entry after the epoch at which it was written. Once that entry is
 *     applied, the record is obsolete: the log holds the chosen value, and requests for the entry
 *     fail with STALE.
 *  4. No vote is given for an entry while the learner is making it durable, because a sole voter
 *     decides an entry by that write (proposer.c).
 *  5. After a failed PUT the disk holds either record. The request is refused and voting continues
 *     from the old record, which the next PUT replaces. If a restart finds the new one instead,
 *     that is the same as if the request had arrived just before the crash. */
#include "base/log.h"
#include "replication/metadata/metadata_private.h"

#define RECORD_VERSION 1
#define WAITING_MAX 256 /* queued requests; more are refused as OVERLOADED */

static struct repli_acceptor *acceptor_of(const struct repl *repl)
{
    return &repl->metadata->acceptor;
}

/* Ballots. */

int repli_ballot_compare(const struct repli_ballot *a, const struct repli_ballot *b)
{
    if (a->round != b->round)
        return a->round < b->round ? -1 : 1;
    if (a->generation != b->generation)
        return a->generation < b->generation ? -1 : 1;
    return memcmp(a->host_id.bytes, b->host_id.bytes, sizeof a->host_id.bytes);
}

int repli_ballot_put(struct base_buf *out, const struct repli_ballot *ballot)
{
    base_buf_add_varint(out, ballot->round);
    base_buf_add_varint(out, ballot->generation);
    base_buf_add(out, ballot->host_id.bytes, sizeof ballot->host_id.bytes);
    return base_buf_end(out);
}

bool repli_ballot_get(struct base_reader *in, struct repli_ballot *ballot)
{
    uint64_t generation;
    *ballot = (struct repli_ballot){0};
    if (!base_get_varint(in, &ballot->round) || !base_get_varint(in, &generation) ||
        !base_get_uuid(in, &ballot->host_id) || generation > UINT32_MAX)
        return false;
    ballot->generation = (uint32_t)generation;
    return true;
}

/* The durable record. */

static int record_encode(const struct repli_acceptor_record *record, struct base_buf *out)
{
    base_buf_reset(out);
    base_buf_add_u8(out, RECORD_VERSION);
    base_buf_add(out, record->cluster_id.bytes, sizeof record->cluster_id.bytes);
    base_buf_add_varint(out, record->epoch);
    base_buf_record(out, repli_ballot_put(out, &record->promised));
    base_buf_record(out, repli_ballot_put(out, &record->accepted));
    base_buf_add_bytes(out, base_buf_view(&record->value));
    return base_buf_end(out);
}

static int record_decode(struct base_slice bytes, struct repli_acceptor_record *record)
{
    struct base_reader in = base_reader(bytes);
    struct base_slice value;
    uint8_t version;
    if (!base_get_u8(&in, &version) || version != RECORD_VERSION ||
        !base_get_uuid(&in, &record->cluster_id) || !base_get_varint(&in, &record->epoch) ||
        !repli_ballot_get(&in, &record->promised) || !repli_ballot_get(&in, &record->accepted) ||
        !base_get_bytes(&in, &value) || base_reader_left(&in) ||
        repli_ballot_compare(&record->accepted, &record->promised) > 0 ||
        (record->accepted.round == 0) != (value.len == 0))
        return BASE_E_CORRUPT;
    return base_buf_put_slice(&record->value, value);
}

/* Clears the ballots and value in `now` unless they refer to the next entry (invariant 3). */
static void record_clear_if_stale(struct repl *repl)
{
    struct repli_acceptor_record *now = &acceptor_of(repl)->now;
    BASE_ASSERT(!acceptor_of(repl)->is_writing);
    if (now->epoch == repl_epoch(repl) + 1)
        return;
    now->epoch = 0;
    now->promised = now->accepted = (struct repli_ballot){0};
    base_buf_reset(&now->value);
}

/* Requests. */

struct repli_acceptor_request *repli_acceptor_request_new(enum repli_acceptor_kind kind)
{
    struct repli_acceptor_request *request = calloc(1, sizeof *request);
    if (request) {
        request->kind = kind;
        base_buf_init(&request->value, REPLI_PROPOSAL_SIZE_MAX);
    }
    return request;
}

/* Delivers the response, and frees the request. */
static void respond(struct repl *repl, struct repli_acceptor_request *request,
                    const struct repli_acceptor_response *response)
{
    request->responded(repl, request, response);
    base_buf_fini(&request->value);
    free(request);
}

static void refuse(struct repl *repl, struct repli_acceptor_request *request, int rc,
                   const char *text)
{
    struct repli_acceptor_response response = {
        .rc = rc, .text = text, .promised = acceptor_of(repl)->now.promised};
    base_trace(repl->ports.log, "entry %llu: round %llu rejected: %s",
               (unsigned long long)request->epoch, (unsigned long long)request->ballot.round, text);
    respond(repl, request, &response);
}

/* Removes and returns the first queued request. */
static struct repli_acceptor_request *dequeue(struct repli_acceptor *a)
{
    struct repli_acceptor_request *request = STAILQ_FIRST(&a->queue);
    BASE_ASSERT(request && a->waiting > 0);
    STAILQ_REMOVE_HEAD(&a->queue, link);
    a->waiting--;
    return request;
}

/* Removes the first queued request and responds with success. A promise includes the accepted
 * value. */
static void grant_first(struct repl *repl)
{
    struct repli_acceptor *a = acceptor_of(repl);
    struct repli_acceptor_request *request = dequeue(a);
    struct repli_acceptor_response response = {.promised = a->now.promised};
    base_trace(repl->ports.log, "entry %llu: round %llu %s", (unsigned long long)request->epoch,
               (unsigned long long)request->ballot.round,
               request->kind == REPLI_ACCEPTOR_ACCEPT ? "accepted" : "promised");
    if (request->kind == REPLI_ACCEPTOR_PREPARE) {
        response.accepted = a->now.accepted;
        response.value = base_buf_view(&a->now.value);
    }
    respond(repl, request, &response);
}

/* Returns OK if the request may be granted, and otherwise an error with its reason in *text. */
static int check_request(struct repl *repl, const struct repli_acceptor_request *request,
                         const char **text)
{
    const struct repli_acceptor *a = acceptor_of(repl);

    *text = "this node's metadata log has stopped";
    if (request->kind == REPLI_ACCEPTOR_RETIRE)
        return BASE_OK;
    if (repl->metadata->stopped || repli_acceptor_is_retired(repl))
        return BASE_E_STOPPED;
    if (request->kind == REPLI_ACCEPTOR_FOLLOW)
        return BASE_OK;

    *text = request->epoch <= repl_epoch(repl) ? "the entry is already decided"
                                               : "this node has not applied the previous entry";
    if (request->epoch != repl_epoch(repl) + 1)
        return BASE_E_STALE;

    /* Any member may vote, even one that the ring does not list as a voter. A quorum recovery needs
     * such members if no voter has survived. */
    *text = "this node is not a member";
    if (repli_self_index(repl) < 0)
        return BASE_E_INVALID;

    *text = "already promised a higher ballot";
    if (repli_ballot_compare(&request->ballot, &a->now.promised) < 0)
        return BASE_E_BUSY;
    return BASE_OK;
}

/* Returns true if the request is a duplicate whose effect is already durable. */
static bool is_already_granted(const struct repli_acceptor *a,
                               const struct repli_acceptor_request *request)
{
    switch (request->kind) {
    case REPLI_ACCEPTOR_PREPARE:
        return repli_ballot_compare(&request->ballot, &a->now.promised) == 0;
    case REPLI_ACCEPTOR_ACCEPT:
        return repli_ballot_compare(&request->ballot, &a->now.accepted) == 0;
    case REPLI_ACCEPTOR_FOLLOW:
        return base_uuid_equal(request->cluster_id, a->now.cluster_id);
    case REPLI_ACCEPTOR_RETIRE:
        return false;
    }
    return false;
}

/* Returns true if the sender is a member of `ring` whose program is too old for that ring
 * (replication/core/features.c, invariant 4). `in` is NULL for a local request. */
static bool is_downgraded(const struct repl *repl, const struct repl_inbound *in,
                          const struct ring_state *ring)
{
    const int member = in && in->version ? ring_member_find(ring, in->message.sender) : -1;
    return member >= 0 && !ring->members[member].gone &&
           in->version < repl->config.versions.greatest && in->version < ring_cluster_version(ring);
}

/* Checks the value of an ACCEPT. Rejects a value that cannot be applied, so that it is never
 * chosen. Also rejects an ordinary entry while this node has accepted a quorum recovery that may
 * have been chosen (quorum_recovery.c). An entry is ordinary if it stays in the current group, the
 * range of epochs between two quorum recoveries. */
static int check_value(struct repl *repl, const struct repli_acceptor_request *request,
                       const char **text)
{
    struct repli_applied applied;
    struct base_err err = {0};
    int rc =
        repli_entry_apply(repl->schema, repl->ring, base_buf_view(&request->value), &applied, &err);
    if (rc == BASE_OK) {
        bool same_group = ring_group(applied.ring->epoch) == ring_group(repl_epoch(repl));
        bool is_too_old = is_downgraded(repl, request->in, applied.ring);
        repli_applied_fini(&applied);

        *text = "the entry needs a newer release than its proposer runs";
        if (is_too_old)
            return BASE_E_VERSION;
        *text = "this node has accepted a quorum recovery for the entry";
        return same_group && repli_quorum_recovery_in_doubt(repl) ? BASE_E_BUSY : BASE_OK;
    }
    if (rc != BASE_E_NOMEM)
        base_logf(repl->ports.log, BASE_LOG_WARN,
                  "metadata: rejected an entry that cannot be applied: %s", err.text);
    *text = "the entry cannot be applied";
    return rc == BASE_E_NOMEM ? rc : BASE_E_INVALID;
}

/* Persisting the record. */

/* Builds in `written`, and encodes in `bytes`, the record that granting `request` requires. */
static int record_build_next(struct repl *repl, const struct repli_acceptor_request *request)
{
    struct repli_acceptor *a = acceptor_of(repl);
    struct repli_acceptor_record *to = &a->written;
    BASE_ASSERT(a->now.epoch == 0 || a->now.epoch == repl_epoch(repl) + 1);

    bool accepts = request->kind == REPLI_ACCEPTOR_ACCEPT;
    to->cluster_id = a->now.cluster_id;
    to->epoch = request->epoch;
    to->promised = request->ballot;
    to->accepted = accepts ? request->ballot : a->now.accepted;

    if (request->kind == REPLI_ACCEPTOR_FOLLOW) {
        to->cluster_id = request->cluster_id;
        to->epoch = a->now.epoch;
        to->promised = a->now.promised;
    } else if (request->kind == REPLI_ACCEPTOR_RETIRE) {
        to->epoch = repl_epoch(repl) + 1;
        to->promised = (struct repli_ballot){.round = REPLI_ROUND_NEVER};
    }

    BASE_TRY(base_buf_set(&to->value, base_buf_view(accepts ? &request->value : &a->now.value)));
    return record_encode(to, &a->bytes);
}

/* Handles the end of the record's write. On success the new record takes effect, and the first
 * request is granted unless its entry has been decided meanwhile. */
static void finish_put(struct repl *repl)
{
    struct repli_acceptor *a = acceptor_of(repl);

    BASE_ASSERT(a->is_writing && a->waiting > 0);
    a->is_writing = false;
    repl->meta_ops--;

    if (a->put.rc != BASE_OK) {
        base_logf(repl->ports.log, BASE_LOG_WARN,
                  "metadata: cannot persist a vote, rejecting the request: %s",
                  base_err_message(&a->put.err, a->put.rc));
        refuse(repl, dequeue(a), BASE_E_STOPPED, "cannot persist the vote");
        return;
    }

    /* Swap the two records, so that the next write reuses the old one's buffer. */
    struct repli_acceptor_record old = a->now;
    a->now = a->written;
    a->written = old;
    record_clear_if_stale(repl);

    const struct repli_acceptor_request *first = STAILQ_FIRST(&a->queue);
    bool votes = first->kind == REPLI_ACCEPTOR_PREPARE || first->kind == REPLI_ACCEPTOR_ACCEPT;
    if (votes && (first->epoch <= repl_epoch(repl) || repl->metadata->learner.current))
        refuse(repl, dequeue(a), BASE_E_STALE, "the entry is already decided");
    else
        grant_first(repl);
}

static void put_done(struct repl_meta_op *op)
{
    struct repl *repl = op->ctx;
    repli_event_begin(repl);
    finish_put(repl);
    repli_acceptor_process_queue(repl);
    repli_event_end(repl);
}

/* Processes the first queued request. Returns false if it is waiting for its PUT. */
static bool process_first(struct repl *repl)
{
    struct repli_acceptor *a = acceptor_of(repl);
    struct repli_acceptor_request *request = STAILQ_FIRST(&a->queue);
    const char *text;

    if (request->in && repli_is_expired(repl, request->in)) {
        refuse(repl, dequeue(a), BASE_E_TIMEOUT, "the request has expired");
        return true;
    }

    record_clear_if_stale(repl); /* an earlier response may have advanced the epoch */
    int rc = check_request(repl, request, &text);
    if (rc == BASE_OK && is_already_granted(a, request)) {
        grant_first(repl);
        return true;
    }

    if (rc == BASE_OK && request->kind == REPLI_ACCEPTOR_ACCEPT)
        rc = check_value(repl, request, &text);
    if (rc == BASE_OK)
        rc = record_build_next(repl, request);
    if (rc != BASE_OK) {
        refuse(repl, dequeue(a), rc, rc == BASE_E_NOMEM ? "out of memory" : text);
        return true;
    }

    a->put = (struct repl_meta_op){.kind = REPL_META_PUT,
                                   .done = put_done,
                                   .key = REPL_ACCEPTOR_KEY,
                                   .value = base_buf_view(&a->bytes),
                                   .ctx = repl};
    a->is_writing = true;
    repl->meta_ops++;

    if (repl->ports.meta->ops->submit(repl->ports.meta, &a->put) == REPL_PENDING)
        return false;
    finish_put(repl);
    return true;
}

void repli_acceptor_process_queue(struct repl *repl)
{
    struct repli_acceptor *a = acceptor_of(repl);
    if (a->is_processing)
        return;
    a->is_processing = true;
    while (a->waiting && !a->is_writing && !repl->metadata->learner.current && process_first(repl))
        ;
    /* If the learner's write of the next entry keeps failing, invariant 4 would block the queued
     * requests indefinitely. Refuse them instead. */
    while (a->waiting && !a->is_writing && repli_learner_get_failure(repl))
        refuse(repl, dequeue(a), BASE_E_STOPPED, repli_learner_get_failure(repl));
    a->is_processing = false;
}

void repli_acceptor_submit(struct repl *repl, struct repli_acceptor_request *request)
{
    struct repli_acceptor *a = acceptor_of(repl);
    BASE_ASSERT(request->responded);
    BASE_ASSERT(request->kind != REPLI_ACCEPTOR_ACCEPT || request->value.len > 0);
    if (a->waiting >= WAITING_MAX) {
        refuse(repl, request, BASE_E_OVERLOADED, "too many proposals are queued on this node");
        return;
    }
    STAILQ_INSERT_TAIL(&a->queue, request, link);
    a->waiting++;
    repli_acceptor_process_queue(repl);
}

bool repli_acceptor_is_fresh(const struct repl *repl)
{
    const struct repli_acceptor *a = acceptor_of(repl);
    return !a->is_writing && !a->waiting &&
           (a->now.epoch != repl_epoch(repl) + 1 || a->now.accepted.round == 0);
}

bool repli_acceptor_is_retired(const struct repl *repl)
{
    return acceptor_of(repl)->now.promised.round == REPLI_ROUND_NEVER;
}

struct base_uuid repli_acceptor_get_followed_cluster(const struct repl *repl)
{
    return acceptor_of(repl)->now.cluster_id;
}

/* Requests from peers. */

/* Sends the acceptor's response to the peer that made the request. A BUSY response carries the
 * promised ballot, so that the proposer can choose a higher one. */
static void respond_to_peer(struct repl *repl, struct repli_acceptor_request *request,
                            const struct repli_acceptor_response *response)
{
    struct base_buf body;
    base_buf_init(&body, REPLI_ACCEPTOR_RECORD_SIZE_MAX);
    if (response->rc == BASE_E_BUSY) {
        base_buf_record(&body, repli_ballot_put(&body, &response->promised));
    } else if (response->rc == BASE_OK && request->kind == REPLI_ACCEPTOR_PREPARE) {
        base_buf_record(&body, repli_ballot_put(&body, &response->accepted));
        base_buf_add_bytes(&body, response->value);
    }
    const int rc = base_buf_end_or_undo(&body, 0);
    if (response->rc != BASE_OK)
        repli_reply_failure(repl, request->in, response->rc, base_buf_view(&body), response->text);
    else if (rc == BASE_OK)
        repli_reply(repl, request->in, base_buf_view(&body));
    else
        repli_drop(repl, request->in);
    base_buf_fini(&body);
}

void repli_acceptor_handle(struct repl *repl, struct repl_inbound *in)
{
    struct base_reader reader = base_reader(in->message.body);
    struct base_uuid cluster_id;
    struct base_slice value = {0};
    bool accepts = in->message.verb == REPL_VERB_META_ACCEPT;

    struct repli_acceptor_request *request =
        repli_acceptor_request_new(accepts ? REPLI_ACCEPTOR_ACCEPT : REPLI_ACCEPTOR_PREPARE);
    if (!request) {
        repli_drop(repl, in);
        return;
    }
    request->in = in;
    request->responded = respond_to_peer;

    int rc = BASE_E_CORRUPT;
    if (base_get_uuid(&reader, &cluster_id) && base_get_varint(&reader, &request->epoch) &&
        repli_ballot_get(&reader, &request->ballot) &&
        (!accepts || base_get_bytes(&reader, &value)) && !base_reader_left(&reader) &&
        request->ballot.round > 0 && (value.len > 0) == accepts)
        rc = repli_cluster_is_ours(repl, cluster_id) ? base_buf_put_slice(&request->value, value)
                                                     : BASE_E_INVALID;

    if (rc == BASE_OK)
        repli_acceptor_submit(repl, request);
    else
        refuse(repl, request, rc,
               rc == BASE_E_INVALID ? "this node belongs to another cluster"
                                    : base_err_describe(rc));
}

/* Lifecycle. */

int repli_acceptor_open(struct repl *repl, struct base_slice record, struct base_err *err)
{
    struct repli_acceptor *a = acceptor_of(repl);
    STAILQ_INIT(&a->queue);
    base_buf_init(&a->now.value, REPLI_PROPOSAL_SIZE_MAX);
    base_buf_init(&a->written.value, REPLI_PROPOSAL_SIZE_MAX);
    base_buf_init(&a->bytes, REPLI_ACCEPTOR_RECORD_SIZE_MAX);
    if (!record.len)
        return BASE_OK;
    int rc = record_decode(record, &a->now);
    BASE_TRY(base_err_explain(err, rc, "metadata: cannot read this node's vote record"));
    if (a->now.epoch > repl_epoch(repl) + 1)
        return base_err_set(err, BASE_E_CORRUPT,
                            "metadata: this node voted for entry %llu, but its log ends at %llu",
                            (unsigned long long)a->now.epoch, (unsigned long long)repl_epoch(repl));
    record_clear_if_stale(repl);
    return BASE_OK;
}

void repli_acceptor_close(struct repl *repl)
{
    struct repli_acceptor *a = acceptor_of(repl);
    BASE_ASSERT(!a->is_writing);
    while (a->waiting)
        refuse(repl, dequeue(a), BASE_E_CLOSED, "this node is shutting down");
    base_buf_fini(&a->now.value);
    base_buf_fini(&a->written.value);
    base_buf_fini(&a->bytes);
}
