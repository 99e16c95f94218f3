/* Digest reads with blocking read repair. A fetch reads one page from one set of replicas at a
 * consistency level (read_private.h). It corresponds to Cassandra's AbstractReadExecutor, and has
 * these phases:
 *
 * - CHOOSE runs only if several filters have an index and replicas are compared. One replica
 *   reports which index would read least (by_index.c). If it does not respond soon, the default
 *   index is used.
 * - FIRST requests the page from one replica and its digest from `required` - 1 others. If all
 *   digests match, that page is the result.
 * - ROW_KEYS follows a mismatch in a read by index or of unrepaired data. It requests the page from
 *   the replicas that sent a digest. The union of the pages' keys is then read from all replicas,
 *   without the filter (by_index.c).
 * - FULL follows a mismatch. It requests the page from the replicas that sent a digest, and merges
 *   the pages up to the smallest end.
 *   If the pages omit different dead ranges, it requests all of them again (agreement.c).
 * - REPAIR sends each replica what it lacks. Once all have acknowledged, the merged page is the
 *   result.
 *
 * The page from FIRST is reused in FULL, because it shows that replica's data at a time during this
 * read. This does not work if a per-partition limit made the replica skip rows, or if an index
 * omitted rows that do not match there but shadow or complete another replica's matching rows, or
 * if the page has the values of only some columns or has columnar blocks (projection.c). All
 * replicas are then read again
 * without these restrictions.
 *
 * Anti-entropy repair requests all pages but the first as deltas against that one. If it expects a
 * mismatch, it does so already in FIRST, in place of the digests (docs/design/repair.md). A read
 * that needs another data centre also requests deltas if its pages are large. Its basis is the page
 * from FIRST, or the result of the previous round if a SERIAL read is being repeated.
 *
 * Invariants:
 *  1. A member gets at most one request for each kind of response, and `next_member` only grows.
 *  2. Each contact is pending, answered or failed. A finished fetch has no pending call and no
 *     armed timer.
 *  3. The result needs `required` responses, one of which is a page. In FULL all must be pages.
 *  4. fetch_step() loops instead of recursing. A synchronous response from the local replica is
 *     handled in the next iteration.
 *
 * The file is not split, because it is one state machine, whose phases all send and count the
 * same requests. */
#include "base/log.h"
#include "model/page/gaps.h"
#include "model/schema/database.h"
#include "model/schema/tombstone_gc.h"
#include "model/type/key.h"
#include "replication/core/pieces.h"
#include "replication/core/reservations.h"
#include "replication/gossip/gossip.h"
#include "replication/read/read.h"
#include "replication/read/read_private.h"
#include "replication/replication.h"
#include "ring/members.h"

static void fetch_step(struct repli_fetch *f);
static void send_request(struct repli_contact *c, bool digest);

static void on_speculation_timer(struct repl *repl, struct repli_timer *timer)
{
    struct repli_fetch *f = BASE_CONTAINER(timer, struct repli_fetch, speculation);
    f->is_speculation_due = true; /* in CHOOSE, this ends the wait for the counts */
    base_trace(repl->ports.log, "read: a replica is slow, sending a speculative retry");
    fetch_step(f);
}

/* Sending requests. */

/* Of several failures, the one with the highest rank is reported. Retryable errors rank highest,
 * then a replica's own error, then the lack of a response. */
enum failure_rank {
    RANK_UNAVAILABLE = 1,
    RANK_OVERLOADED,
    RANK_TIMEOUT,
    RANK_ERROR,
    RANK_BUSY,
    RANK_STALE
};

static enum failure_rank get_failure_rank(int rc)
{
    return rc == BASE_E_STALE         ? RANK_STALE
           : rc == BASE_E_BUSY        ? RANK_BUSY
           : rc == BASE_E_UNAVAILABLE ? RANK_UNAVAILABLE
           : rc == BASE_E_OVERLOADED  ? RANK_OVERLOADED
           : rc == BASE_E_TIMEOUT     ? RANK_TIMEOUT
                                      : RANK_ERROR;
}

/* Marks the contact as failed, and records its error if it outranks the earlier ones. */
static void mark_contact_failed(struct repli_contact *c, int rc, const char *text)
{
    struct repli_fetch *f = c->fetch;

    c->state = REPLI_CONTACT_FAILED;
    c->rc = rc;
    /* CORRUPT and BUSY mean that the replica has lost data in the range. At EACH_QUORUM only
     * another replica of the same data centre can take its place. */
    if (f->each_dc && (rc == BASE_E_CORRUPT || rc == BASE_E_BUSY))
        repli_fetch_restrict_to_dc(f, c->peer.host_id);

    if (rc != BASE_E_TIMEOUT && f->failures < REPL_FAILED_MAX)
        f->failed[f->failures] = (struct repl_replica_failure){c->peer.host_id, rc};
    f->failures += rc != BASE_E_TIMEOUT;

    int rank = (int)get_failure_rank(rc);
    if (rank <= f->failure_rank)
        return;
    f->failure_rank = rank;
    f->failure_rc = rc == BASE_E_CONDITION ? BASE_E_UNAVAILABLE : rc; /* see on_read_failed() */
    base_err_set(&f->err, f->failure_rc, "node %.*s: %s", BASE_SLICE_ARG(c->peer.address),
                 text && *text ? text : base_err_describe(rc));
}

/* Handles a replica's error.
 *
 * Safeguard NO_ROLLBACK_REFUSAL: A rolled-back replica (invariant 7 in replica.c) is asked again,
 * and one more response is then required to make up for the writes that it may have lost. A copy
 * from a single source has no such response, so it fails. */
static void on_read_failed(struct repli_contact *c, int rc, const char *text)
{
    struct repli_fetch *f = c->fetch;
    const bool may_repeat =
        c->verb == REPL_VERB_READ || (c->verb == REPL_VERB_COPY && f->required_max);
    if (rc != BASE_E_CONDITION || !may_repeat || f->phase == REPLI_FETCH_REPAIR) {
        mark_contact_failed(c, rc, text);
        return;
    }

    unsigned outdated = 0;
    c->verb = REPL_VERB_READ_OUTDATED;
    for (const struct repli_contact *other = f->contacts; other; other = other->next)
        outdated += other->verb == REPL_VERB_READ_OUTDATED && !other->is_pending_replica;
    const unsigned most = f->required_max + (f->omits_replicas && outdated >= f->required_max);

    if (f->required < most && !c->is_pending_replica && f->phase != REPLI_FETCH_CHOOSE_INDEX) {
        /* The next candidate may be in another data centre. */
        f->required = f->each_dc ? most : f->required + 1;
        /* This error is reported if the candidates do not suffice. */
        mark_contact_failed(c, f->is_splittable ? BASE_E_BUSY : rc, text);
    }

    send_request(c, c->digest_requested);
}

/* Copies the error text of a peer's reply to `out`, truncated to fit, and returns `out`. */
static const char *copy_error_text(const struct base_message *reply, int rc, char *out, size_t size)
{
    struct base_slice detail, text;
    out[0] = 0;
    if (reply && repli_failure_get(reply, &detail, &text) == rc && text.len)
        snprintf(out, size, "%.*s", BASE_SLICE_ARG(text));
    return out;
}

/* Returns whether the page stays within the requested keys and ends after the position that the
 * request resumed from. */
static bool is_page_in_bounds(const struct repli_fetch *f, const struct model_page_end *end)
{
    const struct model_command *r = &f->request;
    struct model_page_end after = {.more = true, .pkey = r->after_pkey, .ckey = r->after_ckey};
    const struct base_slice keys[] = {end->last_pkey,
                                      end->more ? end->pkey : (struct base_slice){0}};
    for (size_t i = 0; i < BASE_COUNT(keys); i++) {
        if (!keys[i].len)
            continue;
        if (r->cmd.pkey.len ? !base_slice_equal(keys[i], r->cmd.pkey)
                            : model_token_get(keys[i].data) > r->cmd.token_upto)
            return false;
    }
    return !r->after_pkey.len || model_page_end_compare(&after, end, r->cmd.reversed) < 0;
}

/* Validates the response in c->page, and moves the content digest at its end, if one was requested,
 * to c->digest. Fails with CORRUPT or NOMEM. */
static int accept_page(struct repli_contact *c)
{
    const struct model_command *request = &c->fetch->request;
    if (request->agreement.scope)
        BASE_TRY(repli_agreement_take_omissions(c));
    if (request->signature.len)
        BASE_TRY(model_page_apply_delta(&c->fetch->basis, &c->page));

    c->has_digest = request->has_content_digest;
    if (c->has_digest) {
        if (c->page.len < sizeof c->digest)
            return BASE_E_CORRUPT;
        c->page.len -= sizeof c->digest;
        memcpy(c->digest, c->page.data + c->page.len, sizeof c->digest);
    } else if (c->omissions.len) {
        model_page_digest(base_buf_view(&c->page), c->digest);
        c->has_digest = true;
    }
    model_omissions_add_to_digest(base_buf_view(&c->omissions), c->digest);

    BASE_TRY(model_page_validate(base_buf_view(&c->page), request->cmd.reversed,
                                 request->blocks != MODEL_PAGE_BLOCKS_NONE, &c->end));
    return is_page_in_bounds(c->fetch, &c->end) ? BASE_OK : BASE_E_CORRUPT;
}

/* Validates a replica's response and stores it: index counts, a digest or a page. */
static void on_contact_response(struct repli_contact *c, struct base_slice body)
{
    struct repli_fetch *f = c->fetch;

    if (f->phase == REPLI_FETCH_CHOOSE_INDEX) {
        repli_index_choice_apply_counts(f, &body);
    } else if (c->digest_requested) {
        if (body.len != sizeof c->digest) {
            mark_contact_failed(c, BASE_E_CORRUPT, "malformed digest");
            return;
        }
        memcpy(c->digest, body.data, sizeof c->digest);
        c->has_digest = true;
    } else {
        const int rc = accept_page(c);
        const size_t len = c->page.len > body.len ? c->page.len : body.len; /* a delta has grown */
        repli_note_response_size(f->repl, &f->request.cmd, len);
        if (!repli_charge_response(f->repl, f->memory, len)) {
            f->lacks_memory = true;
            return;
        }

        if (rc != BASE_OK) {
            mark_contact_failed(c, rc, rc == BASE_E_CORRUPT ? "malformed page" : NULL);
            return;
        }
        c->has_page = true;
        f->data_present = true;
    }

    c->state = REPLI_CONTACT_RESPONDED;
}

/* Moves the page in a reply to c->page. It is copied if its buffer is not on offer, or is so much
 * larger that the page would hold far more memory than is charged for it. Returns OK or NOMEM. */
static int take_page(struct repli_contact *c, const struct base_message *reply)
{
    if (!reply->buffer || reply->body.len < reply->buffer->cap / 2 ||
        reply->body.len > c->page.len_max)
        return base_buf_set(&c->page, reply->body);
    base_buf_hand_over(&c->page, reply->buffer, reply->body);
    return BASE_OK;
}

static void on_peer_read_done(struct repl *repl, struct repli_call *call, int rc,
                              const struct base_message *reply)
{
    struct repli_contact *c = BASE_CONTAINER(call, struct repli_contact, call);
    struct repli_fetch *f = c->fetch;
    if (rc != BASE_E_UNAVAILABLE && rc != BASE_E_OVERLOADED && !call->unanswered)
        repli_snitch_observe(repl, c->peer.host_id, repli_now(repl) - c->sent_ns);
    if (rc == BASE_OK) {
        f->skipped_tombstones = reply->skipped_tombstones;
        f->overlaps_repair |= reply->overlaps_repair;
        base_buf_reset(&c->page);
        if (!c->digest_requested && take_page(c, reply) != BASE_OK)
            mark_contact_failed(c, BASE_E_NOMEM, "out of memory for the response page");
        else
            on_contact_response(c, c->digest_requested ? reply->body : base_buf_view(&c->page));
    } else {
        char error_text[512];
        on_read_failed(c, rc, copy_error_text(reply, rc, error_text, sizeof error_text));
    }
    fetch_step(f);
}

/* Passes the result of a local replica read to the contact, as if a peer had sent it, and releases
 * the read. */
static void take_local_result(struct repli_contact *c, struct repli_replica_read *r)
{
    struct repli_fetch *f = c->fetch;

    /* Safeguard NO_REPAIR_OVERLAP: A local read that overlaps a repair is marked as a peer's is. */
    f->overlaps_repair |= r->undecided_repairs != f->repl->undecided_repairs;
    if (r->rc != BASE_OK) {
        on_read_failed(c, r->rc, r->err.text);
    } else if (c->digest_requested) {
        on_contact_response(c, base_slice(r->digest, sizeof r->digest));
    } else {
        struct base_buf swap = c->page; /* swap to avoid a copy */
        c->page = r->page;
        r->page = swap;
        f->skipped_tombstones = r->op.skipped_tombstones;
        on_contact_response(c, base_buf_view(&c->page));
    }
    repli_replica_read_release(f->repl, r);
}

static void on_local_read_done(struct repl *repl, struct repli_replica_read *r)
{
    struct repli_contact *c = r->ctx;
    (void)repl;
    c->local = NULL;
    take_local_result(c, r);
    fetch_step(c->fetch);
}

/* Sends the encoded request to the contact's replica, asking for a digest if `digest` is set. The
 * local replica may respond before this returns. */
static void send_request(struct repli_contact *c, bool digest)
{
    struct repli_fetch *f = c->fetch;
    struct repl *repl = f->repl;
    struct base_slice body = base_buf_view(&f->body);
    uint64_t now = repli_now(repl);

    /* All replicas get the same encoded request, except for the digest flag in its first byte. */
    f->body.data[0] = (uint8_t)(digest ? f->body.data[0] | MODEL_COMMAND_DIGEST
                                       : f->body.data[0] & ~MODEL_COMMAND_DIGEST);
    c->digest_requested = digest;
    c->state = REPLI_CONTACT_PENDING;
    c->sent_ns = now;
    c->has_page = c->has_digest = false;

    if (!c->self) {
        c->call.done = on_peer_read_done;
        repli_call_start(repl, &c->call, c->peer, f->lane, c->verb, body,
                         f->deadline_ns > now ? f->deadline_ns - now : 0);
        return;
    }

    struct repli_replica_read *r;
    if (repli_replica_read_start(repl, body, c->verb, on_local_read_done, c, &r) == REPL_PENDING) {
        c->local = r;
    } else if (r) {
        take_local_result(c, r);
        f->needs_step = true;
    } else {
        mark_contact_failed(c, BASE_E_NOMEM, NULL);
        f->needs_step = true;
    }
}

/* Postpones the deadline while the pieces of a large page or repair keep arriving. */
static void on_call_extended(struct repl *repl, struct repli_call *call, uint64_t deadline_ns)
{
    struct repli_fetch *f = BASE_CONTAINER(call, struct repli_contact, call)->fetch;
    if (deadline_ns > f->deadline_ns)
        repli_timer_arm(repl, &f->timer, f->deadline_ns = deadline_ns);
}

/* Creates a contact for candidate `at`, which must have none. Returns NULL if memory is
 * exhausted. */
static struct repli_contact *contact_new(struct repli_fetch *f, size_t at)
{
    struct repl *repl = f->repl;

    struct repli_contact *c = repli_contact_acquire(repl);
    if (!c) {
        f->failure_rank = RANK_ERROR;
        f->failure_rc = base_err_no_memory(&f->err, "read");
        return NULL;
    }

    const struct ring_member *m = &f->ring->members[f->members[at]];
    c->fetch = f;
    c->call.extended = on_call_extended;
    c->peer = (struct repli_peer){m->host_id, m->address};
    c->self = repli_is_self(repl, m->host_id);
    c->verb = at < f->salvage_count ? REPL_VERB_SALVAGE
              : f->copies           ? REPL_VERB_COPY
                                    : REPL_VERB_READ;
    c->is_pending_replica = f->move && !ring_set_has(&f->move->from, f->members[at]);
    c->repair_count = 0;
    c->repair_failed = c->is_repair_target = c->has_page = c->has_digest = false;
    c->rc = BASE_OK;

    c->next = f->contacts;
    f->contacts = c;
    return c;
}

static bool send_to_member(struct repli_fetch *f, size_t at, bool digest)
{
    struct repli_contact *c = contact_new(f, at);
    if (c)
        send_request(c, digest);
    return c != NULL;
}

/* Sends the request to the next candidate. Returns false if there is none or memory is
 * exhausted. */
static bool send_to_next(struct repli_fetch *f, bool digest)
{
    return f->next_member < f->member_count && send_to_member(f, f->next_member++, digest);
}

/* Completing the fetch. */

/* Numbers of contacts: those that have responded, those that are pending, and of each kind those
 * with a page rather than a digest. */
struct tally {
    unsigned responded, pending, pages, page_pending;
};

static struct tally count_contacts(const struct repli_fetch *f)
{
    struct tally t = {0};
    for (const struct repli_contact *c = f->contacts; c; c = c->next) {
        if (c->is_pending_replica)
            continue;
        t.responded += c->state == REPLI_CONTACT_RESPONDED;
        t.pending += c->state == REPLI_CONTACT_PENDING;
        t.pages += c->state == REPLI_CONTACT_RESPONDED && c->has_page;
        t.page_pending += c->state == REPLI_CONTACT_PENDING && !c->digest_requested;
    }
    return t;
}

static bool has_pending_contact(const struct repli_fetch *f)
{
    const struct repli_contact *c = f->contacts;
    while (c && c->state != REPLI_CONTACT_PENDING)
        c = c->next;
    return c != NULL;
}

static void finish(struct repli_fetch *f, int rc)
{
    f->has_local_response = false;
    for (const struct repli_contact *c = f->contacts; c; c = c->next)
        f->has_local_response |= c->self && c->state == REPLI_CONTACT_RESPONDED;

    f->received = count_contacts(f).responded;
    f->rc = rc;
    repli_fetch_stop(f);
    f->done(f); /* may release or restart the fetch */
}

void repli_outcome_set_failures(struct repl_outcome *outcome, const struct repli_fetch *f)
{
    outcome->failures = f->failures;
    memcpy(outcome->failed, f->failed, sizeof outcome->failed);
    /* A replica that refused the connection is down, although gossip may not have noticed yet. */
    if (f->rc == BASE_E_UNAVAILABLE && f->required && outcome->alive >= f->required)
        outcome->alive = f->required - 1;
}

static void finish_with_failure(struct repli_fetch *f)
{
    if (f->failure_rank == 0)
        base_err_set(&f->err, f->failure_rc = BASE_E_UNAVAILABLE, "no replica could be contacted");
    finish(f, f->failure_rc);
}

static void finish_with_timeout(struct repli_fetch *f)
{
    if (f->phase == REPLI_FETCH_REPAIR)
        base_err_set(&f->err, BASE_E_TIMEOUT,
                     "Operation timed out - the replicas differ, and one has not acknowledged its "
                     "read repair.");
    else
        base_err_set(&f->err, BASE_E_TIMEOUT,
                     "Operation timed out - received only %u responses of %u.",
                     count_contacts(f).responded, f->required);
    finish(f, BASE_E_TIMEOUT);
}

static void on_deadline(struct repl *repl, struct repli_timer *timer)
{
    (void)repl;
    finish_with_timeout(BASE_CONTAINER(timer, struct repli_fetch, timer));
}

/* Completes the fetch with the page in `from`, swapping buffers to avoid a copy. */
static void finish_with_page(struct repli_fetch *f, struct base_buf *from,
                             struct model_page_end end)
{
    struct base_buf swap = f->page;
    f->page = *from;
    *from = swap;
    f->end = end;
    repli_record_page_form(f);
    if (f->request.agreement.scope)
        repli_agreement_propose(f);
    finish(f, BASE_OK);
}

/* Encodes the current request into `body`. If memory is exhausted, fails the fetch and returns
 * false. */
static bool encode_request(struct repli_fetch *f)
{
    base_buf_reset(&f->body);
    if ((f->phase != REPLI_FETCH_FIRST || repli_select_replica_filters(f) == BASE_OK) &&
        model_command_encode(&f->request, &f->body) == BASE_OK)
        return true;
    base_err_no_memory(&f->err, "read");
    finish(f, BASE_E_NOMEM);
    return false;
}

/* Sends the changed request for pages to the replicas that responded with a digest, or with `all`
 * to every replica that responded. Pending requests are cancelled. Their replicas get the new
 * request too if `resend_pending` is set, and are otherwise ignored. */
static void request_pages(struct repli_fetch *f, bool all, bool resend_pending)
{
    if (all && !f->is_basis_previous)
        f->request.signature.len = 0; /* the basis is about to be overwritten */
    if (!encode_request(f))
        return;
    for (struct repli_contact *c = f->contacts; c; c = c->next) {
        if (c->state == REPLI_CONTACT_PENDING) {
            repli_contact_cancel(f->repl, c);
            c->state = REPLI_CONTACT_FAILED;
            c->rc = BASE_E_TIMEOUT;
            if (resend_pending)
                send_request(c, false);
        } else if (c->state == REPLI_CONTACT_RESPONDED && (all || !c->has_page)) {
            send_request(c, false);
        }
    }
    f->needs_step = true;
}

/* Falls back to reading all rows from the replicas, without an index or a key list. */
static void begin_unfiltered(struct repli_fetch *f)
{
    f->phase = REPLI_FETCH_FULL;
    f->request.by_index = f->by_row_keys = false;
    f->request.rank.count = 0;
    base_buf_reset(&f->horizon);
    f->request.cmd.unrepaired_s = 0;
    f->request.cmd.row_keys = (struct base_slice){0};
    f->request.limits.partition_rows_max = UINT64_MAX;
    if (f->request.limits.rows_max < REPLI_FILTERED_PAGE_ROWS)
        f->request.limits.rows_max = REPLI_FILTERED_PAGE_ROWS;
    request_pages(f, true, true);
}

/* Returns a contact that has responded with a page. There must be one. */
static struct repli_contact *find_page(const struct repli_fetch *f)
{
    struct repli_contact *c = f->contacts;
    while (c->state != REPLI_CONTACT_RESPONDED || !c->has_page)
        c = c->next;
    return c;
}

/* Lets further pages arrive as deltas against `page`, if there is no basis yet and the cluster and
 * memory allow. The caller must encode the request again. */
static void allow_deltas(struct repli_fetch *f, const struct base_buf *page)
{
    if (!f->request.signature.len && repl_has_feature(f->repl, REPL_FEATURE_PAGE_DELTAS) &&
        model_page_basis_set(&f->basis, base_buf_view(page)) == BASE_OK)
        f->request.signature = base_buf_view(&f->basis.signature);
}

/* Returns whether `page` is large, and its like would come from another data centre. Reads by index
 * or by rank are excluded, because their later phases replace the basis. Replicas of 0.8.0 cannot
 * encode a delta of a page that has a content digest. */
static bool is_distant_and_large(const struct repli_fetch *f, const struct base_buf *page)
{
    if (!repli_is_large_page(f->repl, page->len) || page->len > MODEL_PAGE_DELTA_BYTES_MAX ||
        f->request.by_index || f->request.rank.count || f->request.cmd.unrepaired_s ||
        !repl_has_feature(f->repl, REPL_FEATURE_SLOW_LINKS))
        return false;

    for (size_t i = 0; i < f->required && i < f->member_count; i++)
        if (repli_is_remote(f->repl, &f->ring->members[f->members[i]]))
            return true;
    return false;
}

/* Copies the page to the contacts that have sent its digest, so that they need not read again. */
static void share_page(struct repli_fetch *f, const struct repli_contact *from)
{
    for (struct repli_contact *c = f->contacts; c; c = c->next)
        if (c->state == REPLI_CONTACT_RESPONDED && !c->has_page &&
            memcmp(c->digest, from->digest, sizeof c->digest) == 0)
            c->has_page = base_buf_put_slice(&c->page, base_buf_view(&from->page)) == BASE_OK &&
                          accept_page(c) == BASE_OK;
}

/* Handles a mismatch with the digest of `page` by requesting pages from the same replicas. */
static void begin_full_read(struct repli_fetch *f, const struct repli_contact *page)
{
    /* A ranked page supplies only keys and ranks, for which a projection suffices. */
    const bool is_incomplete = f->request.limits.partition_rows_max != UINT64_MAX ||
                               (f->request.is_projected && !f->request.rank.count) ||
                               f->request.blocks != MODEL_PAGE_BLOCKS_NONE;
    f->phase = f->request.by_index || f->request.rank.count || f->request.cmd.unrepaired_s
                   ? REPLI_FETCH_ROW_KEYS
                   : REPLI_FETCH_FULL;
    f->differed = true;
    f->repl->stats.digest_mismatches += !model_order_is_approximate(&f->request.rank.order);
    base_trace(f->repl->ports.log, "read: digest mismatch, requesting full pages");
    repli_timer_disarm(f->repl, &f->speculation);
    f->is_speculation_due = false;
    f->request.limits.partition_rows_max = UINT64_MAX;
    f->request.is_projected = f->request.has_content_digest = false;
    f->request.blocks = MODEL_PAGE_BLOCKS_NONE;

    f->mismatched_bytes = page->page.len;
    if (f->is_repair && !is_incomplete) {
        allow_deltas(f, &find_page(f)->page);
        share_page(f, page);
    } else if (!is_incomplete && is_distant_and_large(f, &page->page)) {
        allow_deltas(f, &page->page);
    }
    request_pages(f, is_incomplete, false);
}

/* Completes the fetch with the merge of its pages, without read repair. If `compares` is set, first
 * passes them to the `compare` callback, which replaces read repair. */
static void finish_with_merge(struct repli_fetch *f, bool compares)
{
    int rc = repli_repair_merge(f, false, &f->err);
    if (rc == BASE_OK && compares)
        rc = f->compare(f);
    if (rc == BASE_OK)
        finish_with_page(f, &f->merged, f->end);
    else
        finish(f, rc);
}

/* Sends the changed request to the nearest replica alone, and discards the pages of the others.
 * step_requests() then asks them for deltas. All contacts must have responded. */
static void request_new_basis(struct repli_fetch *f)
{
    struct repli_contact *c = f->contacts;
    for (; c->next; c = c->next)
        c->has_page = false;

    f->request.signature.len = 0;
    if (encode_request(f))
        send_request(c, false);
}

/* Ends phase ROW_KEYS by reading the union of the pages' keys, unfiltered, from all replicas. */
static void begin_read_by_keys(struct repli_fetch *f)
{
    int rc = repli_collect_row_keys(f);
    if (rc == BASE_OK && f->request.rank.count)
        rc = repli_rank_find_horizon(f);

    if (rc != BASE_OK) { /* too many keys, or they are not known to suffice */
        begin_unfiltered(f);
    } else if (f->row_keys.len == 0) {
        /* The pages differ only in where they end, and have no differences before that. */
        finish_with_merge(f, false);
    } else {
        f->phase = REPLI_FETCH_FULL;
        f->request.by_index = false;
        f->request.rank.count = 0;
        f->request.cmd.unrepaired_s = 0;
        f->by_row_keys = true;
        f->request.cmd.row_keys = base_buf_view(&f->row_keys);
        f->request.limits.rows_max = UINT64_MAX;
        if (f->request.signature.len && count_contacts(f).pages == f->member_count)
            request_new_basis(f);
        else
            request_pages(f, true, false);
    }
}

/* Read repair. */

bool repli_has_read_repair(const struct model_table *table)
{
    return !base_slice_equal_nocase(table->options.read_repair, BASE_SLICE_LIT("NONE"));
}

static void on_repair_response(struct repli_contact *c, int rc, const char *text)
{
    c->repair_count = 0;
    c->repair_failed = rc != BASE_OK;
    if (rc != BASE_OK)
        mark_contact_failed(c, rc, text);
}

static void on_peer_repair_done(struct repl *repl, struct repli_call *call, int rc,
                                const struct base_message *reply)
{
    struct repli_contact *c = BASE_CONTAINER(call, struct repli_contact, call);
    char error_text[512];
    (void)repl;
    on_repair_response(c, rc, copy_error_text(reply, rc, error_text, sizeof error_text));
    fetch_step(c->fetch);
}

static void on_local_repair_done(struct repl_store_op *op)
{
    struct repli_local_write *w = BASE_CONTAINER(op, struct repli_local_write, op);
    if (w->contact) {
        w->contact->local_write = NULL;
        on_repair_response(w->contact, op->rc, op->err.text);
        fetch_step(w->contact->fetch);
    }
    base_buf_fini(&w->group);
    free(w);
}

/* Sends the contact's `repair` mutations to its replica, or writes them locally. */
static void send_repair(struct repli_fetch *f, struct repli_contact *c)
{
    struct repl *repl = f->repl;
    uint64_t now = repli_now(repl);

    const struct model_table *table = model_schema_table_by_id(repl->schema, f->table->id);
    if (!table || table->truncated_us != f->request.truncated_us) {
        on_repair_response(c, BASE_OK, ""); /* do not resurrect dropped or truncated data */
        return;
    }

    repl->stats.read_repairs++;
    f->repaired += c->repair_count;
    f->repaired_bytes += c->repair.len;

    if (!c->self) {
        /* Anti-entropy repair chooses the size of its pages, but cannot divide a large row. */
        c->call.is_paced_by_caller =
            f->is_repair && c->repair.len <= repl->config.message_size_max / 8;
        c->call.done = on_peer_repair_done;
        repli_call_start(repl, &c->call, c->peer, f->lane, REPL_VERB_REPAIR,
                         base_buf_view(&c->repair),
                         f->deadline_ns > now ? f->deadline_ns - now : 0);
        return;
    }

    BASE_ASSERT(f->is_stepping); /* a write that completes at once causes no recursion */
    struct repli_local_write *w = c->local_write = malloc(sizeof *w);
    if (!w) {
        on_repair_response(c, BASE_E_NOMEM, "read repair: out of memory");
        return;
    }

    *w = (struct repli_local_write){
        .op.is_repair = !f->copies, .op.is_streamed = f->copies, .group = c->repair, .contact = c};
    base_buf_init(&c->repair, c->repair.len_max);
    repli_store_write(repl, &w->op, &w->group, c->repair_count, REPL_DURABLE_LOG,
                      on_local_repair_done);
}

/* Merges the pages and enters phase REPAIR. Unless read repair is disabled, sends each replica what
 * it lacks. */
static void begin_repair(struct repli_fetch *f)
{
    /* A read that streams data to a new replica repairs no others. It would have to wait for them,
     * and a replica that is giving up the range because its disk is full could never acknowledge
     * one. */
    const bool blocking = f->is_repair || (!f->copies && repli_has_read_repair(f->table));

    int rc = repli_repair_merge(f, blocking, &f->err);
    if (rc != BASE_OK) {
        finish(f, rc);
        return;
    }

    f->phase = REPLI_FETCH_REPAIR;
    base_trace(f->repl->ports.log, "read: sending read repair to outdated replicas");
    f->failure_rank = 0;
    f->needs_step = true;

    for (struct repli_contact *c = f->contacts; c; c = c->next) {
        c->is_repair_target = c->state == REPLI_CONTACT_RESPONDED;
        if (f->copies && !c->self)
            c->repair_count = 0;
        if (c->is_repair_target && c->repair_count)
            send_repair(f, c);
    }
}

/* Returns a replica whose page was not merged, or NULL. It prefers one that was not contacted to
 * one that was contacted speculatively and was too slow. */
static struct repli_contact *take_spare_contact(struct repli_fetch *f)
{
    if (f->next_member < f->member_count)
        return contact_new(f, f->next_member++);
    for (struct repli_contact *c = f->contacts; c; c = c->next) {
        if (c->is_repair_target || (c->state == REPLI_CONTACT_FAILED && c->rc != BASE_E_TIMEOUT))
            continue;
        if (c->state == REPLI_CONTACT_PENDING)
            repli_contact_cancel(f->repl, c);
        c->has_page = false;
        return c;
    }
    return NULL;
}

/* Sends the whole merged page to a spare replica. Returns false if there is none or memory is
 * exhausted. */
static bool send_page_to_spare(struct repli_fetch *f)
{
    struct repli_contact *other = take_spare_contact(f);
    if (!other)
        return false;
    other->is_repair_target = true;
    other->state = REPLI_CONTACT_RESPONDED;
    base_buf_reset(&other->repair);
    if (repli_diff_page(f->table->id, f->request.cmd.reversed, base_buf_view(&f->merged), &f->end,
                        NULL, &other->repair, &other->repair_count, &f->err) != BASE_OK)
        return false;
    if (other->repair_count)
        send_repair(f, other);
    f->needs_step = true;
    return true;
}

/* Finds a substitute for each replica whose repair failed, for example on a full disk, and sends it
 * the whole merged page. The data that was read must still reach the same number of replicas.
 * Returns false if there is no spare replica or memory is exhausted. */
static bool send_repairs_to_substitutes(struct repli_fetch *f)
{
    if (f->move && !repli_fetch_covers_move(f)) { /* not every replica can replace every other */
        (void)repli_fetch_select_future_replica(f);
        return send_page_to_spare(f);
    }
    for (struct repli_contact *c = f->contacts; c; c = c->next) {
        if (!c->repair_failed || f->move)
            continue;
        if (!send_page_to_spare(f))
            return false;
        c->repair_failed = false;
    }
    f->failure_rank = 0;
    f->needs_step = true;
    return true;
}

/* The state machine. */

/* Completes the fetch once all repairs are acknowledged. Retries a failed repair on another replica
 * if possible. */
static void step_repair(struct repli_fetch *f)
{
    for (struct repli_contact *c = f->contacts; c; c = c->next) {
        if (c->state == REPLI_CONTACT_RESPONDED && c->repair_count)
            return; /* a repair is still in flight */
    }
    if (f->failure_rank > 0 && f->failure_rc != BASE_E_STALE && send_repairs_to_substitutes(f))
        return;

    /* The repair may have been written. A retry is safe, but the consistency level was not
     * reached. A repair that exceeds a limit would do so again. A full disk may have room soon,
     * because a compaction borrows its reserve. */
    if (f->failure_rank > 0) {
        if (f->failure_rc == BASE_E_NOSPACE && !f->is_repair)
            f->failure_rc = BASE_E_BUSY;
        else if (f->failure_rc != BASE_E_STALE && f->failure_rc != BASE_E_LIMIT)
            f->failure_rc = BASE_E_TIMEOUT;
        f->err.code = f->failure_rc;
        (void)base_err_wrap(&f->err, f->failure_rc, "read repair");
        finish(f, f->failure_rc);
        return;
    }

    finish_with_page(f, &f->merged, f->end);
}

/* Contacts more replicas until the received and pending responses can satisfy the level, and one
 * more if a speculative retry is due. */
static void contact_more_replicas(struct repli_fetch *f, struct tally *t)
{
    bool full = f->phase != REPLI_FETCH_FIRST;

    if (repli_now(f->repl) >= f->deadline_ns) {
        finish_with_timeout(f);
        return;
    }

    /* A replica has failed while the collected keys were being read. A
     * substitute did not contribute to the key list and may have further
     * matching rows, so all rows are read instead. */
    if (f->by_row_keys && t->responded + t->pending < f->required) {
        begin_unfiltered(f);
        return;
    }

    if (f->expects_mismatch && !full && t->pages && !f->request.signature.len) {
        allow_deltas(f, &find_page(f)->page);
        if (!encode_request(f))
            return;
    }

    while (t->responded + t->pending < f->required || (!full && t->pages + t->page_pending == 0)) {
        if (f->expects_mismatch && !full && !t->pages && t->page_pending)
            return; /* the other requests need the signature of this page */
        if (f->distant_count && f->next_member == f->distant_count && t->pending &&
            !f->is_speculation_due)
            return;

        /* Vector searches often differ, and cost more to repeat than their pages cost to send. */
        bool page = full || f->expects_mismatch || f->request.rank.order.nearest ||
                    t->pages + t->page_pending == 0;
        if (!send_to_next(f, !page)) {
            if (t->pending == 0 || t->responded + t->pending < f->required)
                finish_with_failure(f);
            return;
        }
        t->pending++;
        t->page_pending += page;
    }

    if (f->is_speculation_due) {
        f->is_speculation_due = false;
        if (send_to_next(f, !full && t->pages > 0))
            f->repl->stats.speculative_retries++;
        else if (f->is_splittable && f->member_count == f->required)
            finish(f, base_err_set(&f->err, BASE_E_BUSY, "a replica is slow"));
    }
}

/* Contacts all future replicas that could cover the move, so that a slow one causes no delay. */
static void contact_future_replicas(struct repli_fetch *f)
{
    if (f->by_row_keys) { /* see contact_more_replicas() */
        if (!has_pending_contact(f))
            begin_unfiltered(f);
        return;
    }
    while (repli_fetch_select_future_replica(f) && send_to_next(f, f->phase == REPLI_FETCH_FIRST))
        continue;
    if (f->needs_step || has_pending_contact(f))
        return;
    if (f->failure_rank)
        finish_with_failure(f);
    else
        finish(f, base_err_set(&f->err, BASE_E_UNAVAILABLE,
                               "the range is moving, and most of its new replicas are down: start "
                               "or remove them, or read at consistency level ONE"));
}

/* Advances phases FIRST, ROW_KEYS and FULL. Contacts more replicas if responses are missing, and
 * otherwise compares or merges the responses. */
static void step_requests(struct repli_fetch *f)
{
    struct tally t = count_contacts(f);
    bool full = f->phase != REPLI_FETCH_FIRST;

    if (f->by_row_keys && t.pages && t.pages < t.responded && !t.pending) {
        allow_deltas(f, &find_page(f)->page);
        request_pages(f, false, false);
        return;
    }
    if ((full ? t.pages : t.responded) < f->required || t.pages == 0) {
        contact_more_replicas(f, &t);
        return;
    }
    if (f->move && !repli_fetch_covers_move(f)) {
        contact_future_replicas(f);
        return;
    }

    if (full) {
        if (f->phase == REPLI_FETCH_ROW_KEYS)
            begin_read_by_keys(f);
        else if (f->compare)
            finish_with_merge(f, true);
        else if (f->request.agreement.scope && repli_agreement_restrict(f))
            request_pages(f, true, false);
        else
            begin_repair(f);
        return;
    }

    /* In the first phase, one page is compared with the other replicas' responses. */
    struct repli_contact *page = find_page(f);
    if (repli_pages_equal(f, page)) {
        finish_with_page(f, &page->page, page->end);
        return;
    }

    if (f->request.is_projected || f->request.has_content_digest)
        f->suspect_rows = page->end.rows;
    begin_full_read(f, page);
}

/* Enters phase FIRST and schedules the speculative retry. */
static void begin_digest_read(struct repli_fetch *f)
{
    uint64_t now = repli_now(f->repl), left = f->deadline_ns > now ? f->deadline_ns - now : 0;

    f->phase = REPLI_FETCH_FIRST;
    f->needs_step = true;
    f->failure_rank = 0;
    f->failures = 0;
    base_err_clear(&f->err);

    if (f->is_repeat && is_distant_and_large(f, &f->page)) {
        allow_deltas(f, &f->page);
        f->is_basis_previous = f->request.signature.len > 0;
    }
    if (!encode_request(f))
        return;

    uint64_t after = UINT64_MAX;
    const bool has_spare = f->member_count > f->required;
    if (has_spare || f->is_splittable)
        after = repli_get_speculation_delay_ns(f->repl, f->table->options.speculative_retry, left);

    /* All requests of a role wait for its rights, and all those of a database for its head, but
     * timeouts raise a percentile to seconds. A read that needs another data centre gets the time
     * for a round trip. */
    if (has_spare && (base_slice_equal(f->table->keyspace, BASE_SLICE_LIT("system_auth")) ||
                      base_slice_equal(f->table->name, BASE_SLICE_LIT(MODEL_DATABASE_HEAD)))) {
        if (f->required && repli_is_remote(f->repl, &f->ring->members[f->members[f->required - 1]]))
            after = left / 4;
        else if (after > repli_slow_threshold_ns(f->repl, left))
            after = repli_slow_threshold_ns(f->repl, left);
    }

    if (f->distant_count && after < left / 4)
        after = left / 4; /* a local replica would overtake the distant ones */
    if (!has_spare && after < repli_slow_threshold_ns(f->repl, left))
        after =
            repli_slow_threshold_ns(f->repl, left); /* splitting discards the requests in flight */
    f->is_speculation_due = after == 0;
    if (after > 0 && after < left)
        repli_timer_arm_after(f->repl, &f->speculation, after);
}

/* Enters phase CHOOSE. The local node supplies the counts if it is a candidate, which saves a
 * message. */
static void begin_index_choice(struct repli_fetch *f, uint64_t left_ns)
{
    size_t at = f->member_count - 1;
    while (at && !repli_is_self(f->repl, f->ring->members[f->members[at]].host_id))
        at--;
    f->phase = REPLI_FETCH_CHOOSE_INDEX;
    f->needs_step = true;
    if (repli_index_choice_encode_request(f) != BASE_OK || !send_to_member(f, at, false))
        repli_index_choice_apply_counts(f, NULL);
    else
        repli_timer_arm_after(f->repl, &f->speculation, repli_slow_threshold_ns(f->repl, left_ns));
}

/* Enters phase FIRST once the index counts have arrived, failed or taken too long. */
static void step_index_choice(struct repli_fetch *f)
{
    if (f->contacts && f->contacts->state == REPLI_CONTACT_PENDING && !f->is_speculation_due)
        return;
    if (f->index_choice == SIZE_MAX)
        repli_index_choice_apply_counts(f, NULL);
    repli_timer_disarm(f->repl, &f->speculation);
    repli_fetch_release_contacts(f);
    begin_digest_read(f);
}

static void fetch_step(struct repli_fetch *f)
{
    f->needs_step = true;
    if (f->is_stepping)
        return; /* invariant 4 */

    f->is_stepping = true;
    while (f->needs_step && f->phase != REPLI_FETCH_FINISHED && f->phase != REPLI_FETCH_IDLE) {
        f->needs_step = false;
        if (f->ring->epoch < f->repl->ring->placement_epoch)
            finish(f, base_err_set(&f->err, BASE_E_STALE,
                                   "range ownership changed during the request"));
        else if (f->lacks_memory)
            finish(f, base_err_set(&f->err, BASE_E_OVERLOADED, REPLI_NO_READ_MEMORY));
        else if (f->phase == REPLI_FETCH_CHOOSE_INDEX)
            step_index_choice(f);
        else if (f->phase == REPLI_FETCH_REPAIR)
            step_repair(f);
        else
            step_requests(f);
    }

    f->is_stepping = false;
    if (!f->done) { /* a callback released the fetch */
        f->next = f->repl->reads->fetches;
        f->repl->reads->fetches = f;
    }
}

void repli_fetch_start(struct repli_fetch *f)
{
    struct repl *repl = f->repl;
    BASE_ASSERT(f->done && f->required > 0 && !f->contacts);
    uint64_t now = repli_now(repl), left = f->deadline_ns > now ? f->deadline_ns - now : 0;

    f->rc = BASE_OK;
    f->received = 0;
    f->repaired = f->repaired_bytes = f->mismatched_bytes = f->skipped_tombstones = 0;
    f->data_present = f->differed = f->by_row_keys = f->lacks_memory = false;
    f->overlaps_repair = false;
    f->dropped_count = 0;
    f->timer.fired = on_deadline;
    f->speculation.fired = on_speculation_timer;
    f->next_member = 0;
    f->partition_rows_max = f->request.limits.partition_rows_max;
    f->ring = ring_state_acquire(repl->ring);

    const struct model_table *table = model_schema_table_by_id(repl->schema, f->table->id);
    f->request.truncated_us = table ? table->truncated_us : f->table->truncated_us;
    const int64_t repaired_s =
        table ? ring_get_table_repaired_s(f->ring, table, f->repaired_s) : f->repaired_s;
    f->request.gc_before_s =
        ring_gc_before(model_gc_get_repair_limit_s(&f->table->options, repaired_s),
                       model_gc_get_grace_s(&f->table->options), f->request.cmd.now_s);
    /* A copy includes the tombstones that its sources keep while the range moves, in every mode. */
    if (f->copies && repaired_s < f->request.gc_before_s)
        f->request.gc_before_s = repaired_s;
    f->is_speculation_due = false;

    repli_timer_arm(repl, &f->timer, f->deadline_ns);
    if (repli_needs_index_choice(f))
        begin_index_choice(f, left);
    else
        begin_digest_read(f);
    fetch_step(f);
}
