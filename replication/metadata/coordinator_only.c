/* Coordinator-only nodes, which own no tokens, store nothing and take no part in gossip. Such a
 * node depends on one cluster member at a time, its contact. It gets the ring and schema from the
 * contact's metadata snapshot and then from the following log entries (META_FETCH). It gets
 * liveness reports, which say which members are up, with LIVENESS. It forwards schema changes with
 * META_PROPOSE.
 *
 * Invariants:
 *  1. The node is ready (stage MEMBER) once it has a cluster's snapshot and one liveness report,
 *     and knows the cluster's time, against which it checks its own clock (docs/design/writes.md).
 *     It then stays ready.
 *  2. An idle node asks nothing while all members are up. It requests liveness when a request
 *     begins and the last report is older than LIVENESS_MAX_AGE_NS, and entries when a reply shows
 *     a higher epoch. It polls until it is ready, and while any member is reported down. Otherwise
 *     the first request after a long idle period could fail because of a member that has long been
 *     up again.
 *  3. The contacts are the configured seeds, followed by all members. When one fails, the next is
 *     tried.
 *  4. A change is sent to another contact only if the previous one certainly proposed nothing.
 *  5. A client request that finds too few live replicas does not fail at once, because the liveness
 *     report may be old. It first waits for a newly requested report
 *     (repli_coordinator_only_await_liveness(), docs/design/membership.md#liveness-in-sql-clients).
 *  6. A liveness report is also a schema lease: for a short time, the cluster confirms no schema
 *     change beyond the report's epoch, so the node may use its schema without asking. Only
 *     statements renew the lease (repli_coordinator_only_await_schema(),
 *     docs/design/membership.md#schema-leases).
 *  7. The node never follows another cluster that appears at a contact's address. Such a contact
 *     counts as failed, and grants no lease. */
#include "base/log.h"
#include "replication/gossip/gossip.h"
#include "replication/metadata/metadata_private.h"

#include <stdio.h>

#define CALL_TIMEOUT_NS UINT64_C(1000000000)
#define RENEWAL_TIMEOUT_NS UINT64_C(250000000) /* short, because statements are waiting */
#define LIVENESS_MAX_AGE_NS UINT64_C(1000000000)
#define POLL_NS UINT64_C(2000000000)
#define CLOCK_POLL_NS UINT64_C(50000000)
#define WAIT_MIN_NS UINT64_C(20000000)
#define WAIT_MAX_NS UINT64_C(2000000000)
#define ATTEMPTS_MAX 16u /* consecutive failures before a ready node stops retrying */
#define ENTRIES_MAX 64u  /* when further behind, fetch a metadata snapshot instead */

/* A client's schema change that has been sent to a contact, which proposes it. */
struct forwarded_change {
    struct repl *repl;
    struct repl_change *change;
    struct repli_call call;
    struct repli_timer timer; /* armed while a known outcome waits for its epoch */
    struct base_buf entry;
    uint64_t deadline_ns;
    uint32_t generation; /* of the contact, as the latest request has named it */
    unsigned tries;      /* META_PROPOSE requests sent */
    /* After a contact has refused, the live members are tried in order, from `next_member` on and
     * until `failover_end_ns`. change->outcome holds the refusal meanwhile. */
    struct base_uuid refuser;
    size_t next_member;
    uint64_t failover_end_ns;
    LIST_ENTRY(forwarded_change) link;
};
struct repli_coordinator_only {
    size_t contact;              /* index of the current contact: seeds, then members */
    struct base_uuid contact_id; /* host ID in its last response, or zero */
    uint32_t contact_generation; /* generation in its last response, or 0 */
    struct repli_call fetch_call, liveness_call;
    struct repli_timer timer; /* backoff after a failure */
    struct repli_timer poll;  /* polls liveness while a member is down */
    unsigned attempts;        /* consecutive failed requests */
    uint64_t target_epoch;    /* the epoch to catch up to */
    /* The next fetch requests a metadata snapshot instead of entries; a new liveness report is
     * needed; invariant 1 is satisfied; at least one report has arrived. */
    bool snapshot_wanted, liveness_wanted, ready, has_liveness;
    struct repli_incoming_snapshot incoming; /* the partially received metadata snapshot */
    uint64_t report_received_ns;             /* when the latest report arrived */
    /* the epoch of the latest report, and the end of its schema lease */
    uint64_t lease_epoch, lease_end_ns;
    /* For one lease period after a change of its own, the node asks for reports without a lease,
     * because its next change would have to wait for that. */
    uint64_t declines_until_ns;
    bool has_declined; /* in the latest request */
    /* A sweep queries the contacts in turn, without backoff, until one returns a liveness
     * report. */
    size_t sweep_tries;      /* attempts that the current sweep has left; 0: there is no sweep */
    uint64_t sweep_began_ns; /* of the current or latest sweep */
    /* Callers of repli_coordinator_only_await_liveness() that began up to this time need not wait.
     * It is when the latest report was requested, or when a sweep began in which every contact
     * failed. */
    uint64_t liveness_polled_ns;
    /* A contact has responded from another cluster, and no member has responded since. */
    bool has_met_other_cluster;
    bool is_refused;              /* no member is in `config.dc`, or the versions do not match */
    bool alive[RING_MEMBERS_MAX]; /* indexed like the ring's members */
    LIST_HEAD(, forwarded_change) changes;
    /* storage for the location that is adopted from the contact if none is configured */
    uint8_t dc[RING_NAME_LEN_MAX], rack[RING_NAME_LEN_MAX];
    char text[600]; /* status text for repl_stage_text() */
    struct repli_agreements agreements;
};

/* Sends the next request at once or, after failures, with exponential backoff. */
static void schedule_request(struct repl *repl);

/* Contacts. */

static size_t contact_count(const struct repl *repl)
{
    return repl->config.seed_count + repl->ring->member_count;
}

static struct repli_peer contact_peer(const struct repl *repl, size_t at)
{
    if (at >= repl->config.seed_count)
        return repli_member_peer(repl, at - repl->config.seed_count);
    /* Address a seed by the host ID in its last response. The ring cannot show which member listens
     * at the seed's address, because it is outdated if members have moved. */
    return (struct repli_peer){repl->coordinator_only->contact_id, repl->config.seeds[at]};
}

/* Moves to the next contact. Members that are reported dead are skipped until the others have
 * failed, because after an outage they may be the only ones that run. */
static void next_contact(struct repl *repl)
{
    struct repli_coordinator_only *node = repl->coordinator_only;
    size_t n = contact_count(repl), seeds = repl->config.seed_count;
    node->contact_id = (struct base_uuid){0};
    node->contact_generation = 0;
    for (size_t i = 0; i < n; i++) {
        node->contact = (node->contact + 1) % n;
        if (node->contact < seeds || !node->has_liveness || node->alive[node->contact - seeds] ||
            node->attempts >= n)
            return;
    }
}

/* Sets the status text to `what`, followed by the configured contacts. */
static void set_status_text(struct repl *repl, const char *what)
{
    struct repli_coordinator_only *node = repl->coordinator_only;
    int n = snprintf(node->text, sizeof node->text, "%s (contacts:", what);
    size_t len = n > 0 ? (size_t)n : 0;
    for (size_t i = 0; i < repl->config.seed_count && len < sizeof node->text; i++) {
        n = snprintf(node->text + len, sizeof node->text - len, " %.*s",
                     BASE_SLICE_ARG(repl->config.seeds[i]));
        len += n > 0 ? (size_t)n : 0;
    }
    if (len < sizeof node->text)
        snprintf(node->text + len, sizeof node->text - len, ")");
}

/* Pending changes. */

/* Frees the forwarded change and calls the client's `done`. The outcome must already be set. */
static void finish_change(struct forwarded_change *forwarded)
{
    struct repl *repl = forwarded->repl;
    struct repl_change *change = forwarded->change;
    LIST_REMOVE(forwarded, link);
    repli_call_cancel(repl, &forwarded->call);
    repli_timer_disarm(repl, &forwarded->timer);
    base_buf_fini(&forwarded->entry);
    free(forwarded);
    repl->client_requests--;
    change->state = NULL;
    repl->coordinator_only->declines_until_ns = repli_now(repl) + repl->config.schema_lease_ns;
    change->done(change);
}

/* Completes the changes whose outcome is known and whose epoch this node has reached. */
static void complete_reached_changes(struct repl *repl)
{
    struct repli_coordinator_only *node = repl->coordinator_only;
    for (struct forwarded_change *forwarded = LIST_FIRST(&node->changes); forwarded;) {
        if (repli_timer_is_armed(&forwarded->timer) &&
            forwarded->change->epoch <= repl_epoch(repl)) {
            finish_change(forwarded);
            forwarded = LIST_FIRST(&node->changes); /* `done` may have modified the list */
        } else {
            forwarded = LIST_NEXT(forwarded, link);
        }
    }
}

/* Responses from contacts. */

/* Takes the data centre and rack of the contact that answered. The contact is identified by its
 * host ID, so the name or port through which it was reached does not matter. */
static int adopt_contact_location(struct repl *repl, struct base_err *err)
{
    struct repli_coordinator_only *node = repl->coordinator_only;
    const int member = ring_member_find(repl->ring, node->contact_id);
    if (member < 0)
        return base_err_set(err, BASE_E_UNAVAILABLE,
                            "the contact point is not a member of the cluster");
    const struct ring_member *m = &repl->ring->members[member];
    BASE_ASSERT(m->dc.len <= sizeof node->dc && m->rack.len <= sizeof node->rack);
    memcpy(node->dc, m->dc.data, m->dc.len);
    memcpy(node->rack, m->rack.data, m->rack.len);
    repl->config.dc = base_slice(node->dc, m->dc.len);
    repl->config.rack = base_slice(node->rack, m->rack.len);
    repli_snitch_on_epoch(repl); /* recompute proximity */
    return BASE_OK;
}

/* Returns the index of the first member in `dc`, or the number of members. */
static size_t find_member_in_dc(const struct ring_state *ring, struct base_slice dc)
{
    size_t i = 0;
    while (i < ring->member_count && !base_slice_equal(ring->members[i].dc, dc))
        i++;
    return i;
}

/* Returns CONFIG, with a list of the cluster's data centres, if no member is in the configured
 * one. */
static int check_configured_dc(const struct repl *repl, struct base_err *err)
{
    const struct ring_state *ring = repl->ring;
    char names[256] = "";
    if (find_member_in_dc(ring, repl->config.dc) < ring->member_count)
        return BASE_OK;
    for (size_t i = 0, len = 0; i < ring->member_count && len < sizeof names; i++)
        if (find_member_in_dc(ring, ring->members[i].dc) == i)
            len += (size_t)snprintf(names + len, sizeof names - len, "%s%.*s", len ? ", " : "",
                                    BASE_SLICE_ARG(ring->members[i].dc));
    return base_err_set(
        err, BASE_E_CONFIG,
        "data centre \"%.*s\" does not exist; the cluster has %s (names are case-sensitive)",
        BASE_SLICE_ARG(repl->config.dc), names);
}

/* Marks the node ready if invariant 1 is satisfied. Otherwise it may schedule another attempt. */
static void update_readiness(struct repl *repl)
{
    struct repli_coordinator_only *node = repl->coordinator_only;
    struct base_err err = {0};

    if (node->ready || !node->has_liveness || repl->ring->member_count == 0)
        return;

    int rc = repli_check_cluster_version(repl, &err);
    if (rc == BASE_OK)
        rc = repl->config.dc.len ? check_configured_dc(repl, &err)
                                 : adopt_contact_location(repl, &err);
    if (rc != BASE_OK) {
        set_status_text(repl, err.text);
        node->is_refused = rc == BASE_E_CONFIG || rc == BASE_E_VERSION;
        if (rc == BASE_E_UNAVAILABLE)
            next_contact(repl);
        repli_timer_arm_after(repl, &node->poll, POLL_NS); /* the members may change */
        if (repl->ports.changed)
            repl->ports.changed(repl->ports.ctx);
        return;
    }

    if (repl->config.clock_fail_ns && !repl->own_clock.known) {
        set_status_text(repl, "waiting for the contact point to measure the cluster's time");
        node->liveness_wanted = true;
        repli_timer_arm_after(repl, &node->timer, CLOCK_POLL_NS);
        return;
    }

    node->ready = true;
    repli_client_reports_begin(repl, node->contact_id);
    set_status_text(repl, "ready");
    base_logf(repl->ports.log, BASE_LOG_INFO, "cluster: coordinator-only node of \"%.*s\" %s",
              BASE_SLICE_ARG(repl->ring->cluster_name), node->text);
    if (repl->ports.changed)
        repl->ports.changed(repl->ports.ctx);
}

/* Publishes new snapshots and takes over their references. Remaps `alive`, because member indexes
 * may have changed. */
static void publish(struct repl *repl, struct model_schema *schema, struct ring_state *ring)
{
    struct repli_coordinator_only *node = repl->coordinator_only;
    const struct ring_state *old = repl->ring;
    bool alive[RING_MEMBERS_MAX] = {false};
    size_t seeds = repl->config.seed_count;
    for (size_t i = 0; i < ring->member_count; i++) {
        int before = ring_member_find(old, ring->members[i].host_id);
        alive[i] = before < 0 || node->alive[before]; /* new members count as up at first */
    }
    memcpy(node->alive, alive, sizeof alive);
    if (node->contact >= seeds + ring->member_count)
        node->contact = 0;
    if (ring->member_count != old->member_count)
        node->liveness_wanted = true;
    repli_publish_snapshots(repl, schema, ring);
}

/* Consumes a metadata snapshot piece, and publishes the snapshot once it is complete. Sets *more if
 * another piece is needed. Returns false if the data is unusable. */
static bool receive_piece(struct repl *repl, struct base_reader *in, bool *more)
{
    struct repli_coordinator_only *node = repl->coordinator_only;
    struct model_schema *schema;
    struct ring_state *ring;

    enum repli_piece_result piece = repli_incoming_add_piece(&node->incoming, in);
    *more = piece == REPLI_PIECE_MORE;
    if (piece != REPLI_PIECE_COMPLETE)
        return *more;

    bool ok = node->incoming.epoch >= repl_epoch(repl) &&
              repli_incoming_decode(&node->incoming, repl->ring->cluster_id, &schema, &ring,
                                    NULL) == BASE_OK;
    repli_incoming_reset(&node->incoming);

    if (ok && ring->epoch > repl_epoch(repl)) {
        publish(repl, schema, ring);
    } else if (ok) {
        model_schema_release(schema);
        ring_state_release(ring);
    }
    return ok;
}

/* Applies and publishes the entries of a META_FETCH response. Returns false if one is malformed,
 * out of sequence or cannot be applied. */
static bool apply_entries(struct repl *repl, struct base_reader *in)
{
    while (base_reader_left(in)) {
        uint64_t epoch;
        struct base_slice entry;
        struct repli_applied applied;
        if (!repl_entry_get(in, &epoch, &entry))
            return false;
        if (epoch <= repl_epoch(repl))
            continue;
        if (epoch != repl_epoch(repl) + 1 ||
            repli_entry_apply(repl->schema, repl->ring, entry, &applied, NULL) != BASE_OK)
            return false;
        publish(repl, model_schema_acquire(applied.schema), ring_state_acquire(applied.ring));
        repli_applied_fini(&applied);
    }
    return true;
}

/* Records the success or failure of a request, and moves to the next contact after a failure. */
static void record_attempt(struct repl *repl, bool ok, const struct base_message *reply)
{
    struct repli_coordinator_only *node = repl->coordinator_only;
    if (ok || (reply && ring_member_find(repl->ring, reply->sender) >= 0))
        node->has_met_other_cluster = false;
    if (ok) {
        node->attempts = 0;
        node->contact_id = reply->sender;
        node->contact_generation = reply->generation;
    } else {
        node->attempts++;
        if (node->sweep_tries && --node->sweep_tries == 0)
            node->liveness_polled_ns = node->sweep_began_ns;
        next_contact(repl);
        if (!node->ready)
            set_status_text(repl, "no contact point has responded");
    }
}

void repli_coordinator_only_record_other_cluster(struct repl *repl)
{
    repl->coordinator_only->has_met_other_cluster = true;
    repl->coordinator_only->target_epoch = repl_epoch(repl);
}

static void on_fetch_response(struct repl *repl, struct repli_call *call, int rc,
                              const struct base_message *reply)
{
    (void)call;
    struct repli_coordinator_only *node = repl->coordinator_only;
    uint64_t before = repl_epoch(repl);
    bool ok = false, more = false;

    if (rc == BASE_OK) {
        struct base_reader in = base_reader(reply->body);
        uint8_t format = UINT8_MAX;
        if (base_get_u8(&in, &format) && format == REPLI_FETCH_PIECE)
            ok = receive_piece(repl, &in, &more);
        else if (format == REPLI_FETCH_ENTRIES)
            ok = apply_entries(repl, &in);
        else if (format == REPLI_FETCH_TRUNCATED) /* the entries were truncated */
            ok = more = true;
    } else if (reply && reply->epoch > 0) {
        struct base_slice detail, text;
        if (repli_failure_get(reply, &detail, &text) == BASE_E_INVALID)
            repli_coordinator_only_record_other_cluster(repl);
    }

    /* If the entries could not be applied, fetch a metadata snapshot instead. */
    node->snapshot_wanted = more || (rc == BASE_OK && !ok && before > 0);
    if (ok && reply->epoch > node->target_epoch)
        node->target_epoch = reply->epoch;
    ok &= more || repl_epoch(repl) > before || repl_epoch(repl) >= node->target_epoch;

    record_attempt(repl, ok, reply);
    update_readiness(repl);
    complete_reached_changes(repl);
    schedule_request(repl);
}

/* Records that the cluster has reached `epoch`, and fetches the missing entries from a contact. */
static void catch_up(struct repl *repl, uint64_t epoch)
{
    struct repli_coordinator_only *node = repl->coordinator_only;
    if (epoch > node->target_epoch)
        node->target_epoch = epoch;
    if (node->ready)
        schedule_request(repl);
}

/* Returns the member's last reported liveness, or false if `host_id` is not a member. */
static bool is_alive(const struct repl *repl, struct base_uuid host_id)
{
    int member = ring_member_find(repl->ring, host_id);
    return member >= 0 && repl->coordinator_only->alive[member];
}

static bool are_all_members_alive(const struct repl *repl)
{
    for (size_t i = 0; i < repl->ring->member_count; i++)
        if (!repl->coordinator_only->alive[i])
            return false;
    return true;
}

static void poll_fired(struct repl *repl, struct repli_timer *timer)
{
    repl->coordinator_only->liveness_wanted = true;
    repli_timer_arm_after(repl, timer, POLL_NS); /* keep polling even if the retries run out */
    schedule_request(repl);
}

/* Records the schema lease that a liveness report grants. The contact starts the lease when it
 * receives the request, so counting from `sent_ns` is on the safe side.
 *
 * If the round trip took more than half of the lease, the lease would be due for renewal on
 * arrival, and a distant client would do nothing but renew it. It then lasts for one more round
 * trip from now, but no longer than a full lease. */
static void record_lease(struct repl *repl, uint64_t sent_ns, uint64_t epoch)
{
    const uint64_t lease_ns = repl->config.schema_lease_ns, trip_ns = repli_now(repl) - sent_ns;
    repl->coordinator_only->lease_epoch = epoch;
    if (repl->coordinator_only->has_declined)
        return;
    repl->coordinator_only->lease_end_ns =
        2 * trip_ns <= lease_ns ? sent_ns + lease_ns
                                : repli_now(repl) + (trip_ns < lease_ns ? trip_ns : lease_ns);
}

/* Returns true if a liveness report lists members, but none of those that this node knows. */
static bool lists_only_unknown_members(const struct repl *repl, struct base_slice body)
{
    struct base_reader in;
    struct repli_liveness report;
    size_t count = 0;
    if (!repli_liveness_begin(body, &in, &count))
        return false;
    for (size_t i = 0; i < count; i++)
        if (!repli_liveness_next(&in, &report) || ring_member_find(repl->ring, report.host_id) >= 0)
            return false;
    return count > 0;
}

/* Handles a report of unknown members (invariant 7). It gets past divergence.c if the epochs are
 * too far apart to compare the logs. If it is from a later epoch, the members may have been
 * replaced one by one. A fetch decides that, because it names the cluster's ID. */
static void reject_liveness_report(struct repl *repl, const struct base_message *reply)
{
    if (reply->epoch > repl_epoch(repl)) {
        catch_up(repl, reply->epoch);
    } else {
        repli_coordinator_only_record_other_cluster(repl);
        record_attempt(repl, false, reply);
    }
    schedule_request(repl);
}

static void on_liveness_response(struct repl *repl, struct repli_call *call, int rc,
                                 const struct base_message *reply)
{
    struct repli_coordinator_only *node = repl->coordinator_only;
    struct base_reader in;
    struct repli_liveness report;
    size_t count = 0;

    if (rc == BASE_OK && lists_only_unknown_members(repl, reply->body)) {
        reject_liveness_report(repl, reply);
        return;
    }

    bool ok = rc == BASE_OK && repli_liveness_begin(reply->body, &in, &count);
    for (size_t i = 0; ok && i < count; i++) {
        ok = repli_liveness_next(&in, &report);
        int member = ok ? ring_member_find(repl->ring, report.host_id) : -1;
        if (member < 0 || node->alive[member] == report.alive)
            continue;
        node->alive[member] = report.alive;
        repli_liveness_changed(repl, (size_t)member, report.alive);
    }

    if (ok) {
        repli_clocks_adopt_cluster_time(repl, call->sent_ns, reply);
        record_lease(repl, call->sent_ns, reply->epoch);
        node->has_liveness = true;
        node->liveness_polled_ns = call->sent_ns;
        if (call->sent_ns >= node->sweep_began_ns)
            node->sweep_tries = 0;
        node->liveness_wanted = node->sweep_tries > 0;
        node->report_received_ns = repli_now(repl);
        if (are_all_members_alive(repl))
            repli_timer_disarm(repl, &node->poll);
        else
            repli_timer_arm_after(repl, &node->poll, POLL_NS);
    }

    record_attempt(repl, ok, reply);
    update_readiness(repl);
    schedule_request(repl);
}

/* Requests to contacts. */

static void fetch_entries(struct repl *repl)
{
    struct repli_coordinator_only *node = repl->coordinator_only;
    struct base_buf body;
    bool needs_snapshot = node->snapshot_wanted || repl->ring->member_count == 0 ||
                          node->target_epoch - repl_epoch(repl) > ENTRIES_MAX;
    struct repli_peer to = contact_peer(repl, node->contact);
    base_buf_init(&body, 128);
    if (repli_fetch_request_put(&body, repl->ring->cluster_id, repl_epoch(repl),
                                needs_snapshot ? &node->incoming : NULL) == BASE_OK) {
        node->fetch_call.done = on_fetch_response;
        repl->stats.metadata_fetches++;
        repli_call_start(repl, &node->fetch_call, to, REPL_LANE_GOSSIP, REPL_VERB_META_FETCH,
                         base_buf_view(&body), CALL_TIMEOUT_NS);
    }
    base_buf_fini(&body);
}

/* Sends the next request that is needed, unless one is in flight. Metadata precedes liveness. */
static void send_next_request(struct repl *repl)
{
    struct repli_coordinator_only *node = repl->coordinator_only;
    if (node->fetch_call.pending || node->liveness_call.pending || contact_count(repl) == 0)
        return;
    if (repl->ring->member_count == 0 || node->target_epoch > repl_epoch(repl)) {
        fetch_entries(repl);
    } else if (node->liveness_wanted || !node->has_liveness) {
        const bool is_renewal = repl->config.schema_lease_ns && node->ready && node->attempts == 0;
        node->has_declined = repli_now(repl) < node->declines_until_ns;
        node->liveness_call.done = on_liveness_response;
        repli_call_start(repl, &node->liveness_call, contact_peer(repl, node->contact),
                         REPL_LANE_GOSSIP, REPL_VERB_LIVENESS, base_slice("\1", node->has_declined),
                         is_renewal ? RENEWAL_TIMEOUT_NS : CALL_TIMEOUT_NS);
    }
}

static void backoff_fired(struct repl *repl, struct repli_timer *timer)
{
    (void)timer;
    send_next_request(repl);
}

static void schedule_request(struct repl *repl)
{
    struct repli_coordinator_only *node = repl->coordinator_only;
    if (repl->closing || repli_timer_is_armed(&node->timer))
        return;
    if (node->attempts == 0 || node->sweep_tries) {
        send_next_request(repl);
        return;
    }
    if (node->attempts >= ATTEMPTS_MAX && node->ready) { /* give up until the next client request */
        node->attempts = 0;
        node->target_epoch = repl_epoch(repl);
        node->liveness_wanted = false;
        return;
    }
    unsigned shift = node->attempts - 1 < 7 ? node->attempts - 1 : 7;
    uint64_t wait = WAIT_MIN_NS << shift;
    repli_timer_arm_after(repl, &node->timer, wait < WAIT_MAX_NS ? wait : WAIT_MAX_NS);
}

/* Refreshes the liveness report in the background if it is older than LIVENESS_MAX_AGE_NS. */
static void refresh_liveness(struct repl *repl)
{
    if (!repli_is_coordinator_only(repl))
        return;
    struct repli_coordinator_only *node = repl->coordinator_only;
    if (!node->ready || repli_now(repl) - node->report_received_ns < LIVENESS_MAX_AGE_NS)
        return;
    node->liveness_wanted = true;
    schedule_request(repl);
}

/* Returns true while entries up to the epoch of the latest liveness report are being fetched. */
static bool is_behind_report(const struct repl *repl)
{
    const struct repli_coordinator_only *node = repl->coordinator_only;
    return repl_epoch(repl) < node->lease_epoch && repl_epoch(repl) < node->target_epoch;
}

bool repli_coordinator_only_await_liveness(struct repl *repl, uint64_t since_ns)
{
    struct repli_coordinator_only *node = repl->coordinator_only;
    if (!node || !node->ready)
        return false;
    if (node->liveness_polled_ns >= since_ns)
        return is_behind_report(repl); /* the members may be alive at new addresses */
    if (node->sweep_tries == 0) {
        /* The first pass over the contacts skips dead members, and the second includes them. */
        node->sweep_tries = 2 * contact_count(repl);
        node->sweep_began_ns = repli_now(repl);
        node->liveness_wanted = true;
        repli_timer_disarm(repl, &node->timer);
        schedule_request(repl);
    }
    return true;
}

/* Makes sure that a statement that began at `since_ns` sees every schema change that completed
 * before then. Returns true while the statement must wait, either for a liveness report, which is
 * requested if the lease had expired or `force` is set, or for the entries up to the epoch of that
 * report.
 *
 * Statements that begin before *recheck_ns may skip this check. There are three cases:
 *  1. The lease had expired. The next statement normally checks again.
 *  2. More than half of the lease is left. No check is needed until its second half begins.
 *  3. The lease is in its second half. A renewal starts now, and no check is needed until the lease
 *     ends. */
bool repli_coordinator_only_await_schema(struct repl *repl, uint64_t since_ns, bool force,
                                         uint64_t *recheck_ns)
{
    struct repli_coordinator_only *node = repl->coordinator_only;
    const uint64_t now_ns = repli_now(repl), half_ns = repl->config.schema_lease_ns / 2;
    const bool is_leased = since_ns < node->lease_end_ns;
    const bool pending =
        ((force || !is_leased) && repli_coordinator_only_await_liveness(repl, since_ns)) ||
        is_behind_report(repl);

    if (!is_leased) {
        /* If this check has already taken more than half a lease, the contacts are slow or not
         * responding. The statement may check again at its next step and would then suffer the same
         * delay, so checks are waived for half a lease. */
        *recheck_ns = now_ns > since_ns + half_ns ? now_ns + half_ns : 0;
    } else if (now_ns + half_ns < node->lease_end_ns) {
        *recheck_ns = node->lease_end_ns - half_ns;
    } else {
        /* A busy client renews in the background, so that its statements do not wait. */
        *recheck_ns = node->lease_end_ns;
        node->liveness_wanted = true;
        schedule_request(repl);
    }
    return pending;
}

bool repli_coordinator_only_is_cluster_replaced(const struct repl *repl, uint64_t since_ns)
{
    const struct repli_coordinator_only *node = repl->coordinator_only;
    return node && node->has_met_other_cluster && since_ns >= node->lease_end_ns;
}

int repli_coordinator_only_check_contacts(struct repl *repl, bool *is_outdated,
                                          struct base_err *err)
{
    const struct repli_coordinator_only *node = repl->coordinator_only;
    /* While requests arrive, the report is refreshed after LIVENESS_MAX_AGE_NS. A report of twice
     * that age therefore means that this node has been idle or cannot reach its contacts. */
    *is_outdated = repli_now(repl) - node->report_received_ns >= 2 * LIVENESS_MAX_AGE_NS;
    if (!*is_outdated)
        refresh_liveness(repl);
    if (!*is_outdated || (node->attempts < contact_count(repl) &&
                          node->liveness_polled_ns <= node->report_received_ns))
        return BASE_OK;
    return base_err_set(err, BASE_E_UNAVAILABLE,
                        "no node of the cluster is responding; check that the nodes are running");
}

/* Requests a new liveness report when a message could not be delivered to a member that is reported
 * alive, while another member is reported dead and client requests are in progress.
 *
 * This is typical of a rolling restart: member A has come back and member B has been stopped since
 * the last report, so this node skips A and sends to B. Most requests then fail, wait for a new
 * report and are repeated (invariant 5). Paxos rounds and counter updates instead retry internally
 * until their deadline. They succeed only if a new report arrives before then. */
static void coordinator_only_on_undelivered(struct repl *repl, struct base_uuid host_id)
{
    struct repli_coordinator_only *node = repl->coordinator_only;
    if (!node || repl->client_requests == 0 || are_all_members_alive(repl) ||
        !is_alive(repl, host_id) || repli_now(repl) - node->sweep_began_ns < WAIT_MIN_NS)
        return;
    (void)repli_coordinator_only_await_liveness(repl, repli_now(repl));
}

enum repl_stage repli_coordinator_only_stage(const struct repl *repl)
{
    const struct repli_coordinator_only *node = repl->coordinator_only;
    return node->ready ? REPL_MEMBER : node->is_refused ? REPL_REFUSED : REPL_STARTING;
}

const char *repli_coordinator_only_stage_text(const struct repl *repl)
{
    return repl->coordinator_only->text;
}

/* Forwarding changes. */

/* Sends the change to the current contact. The request names the contact's generation (its number
 * of starts), so that a restarted contact rejects it instead of proposing it a second time. */
static void send_change(struct forwarded_change *forwarded);

static void set_outcome(struct repl_change *change, int rc, struct base_slice text)
{
    change->outcome = (struct repl_outcome){.rc = rc};
    if (rc != BASE_OK)
        base_err_set(&change->outcome.err, rc, "%.*s", BASE_SLICE_ARG(text));
}

static void deadline_passed(struct repl *repl, struct repli_timer *timer)
{
    (void)repl;
    /* The outcome is already known. The snapshots will catch up later. */
    finish_change(BASE_CONTAINER(timer, struct forwarded_change, timer));
}

/* Completes a change with a known outcome once this node has reached `epoch`, or at the
 * deadline. */
static void change_await_epoch(struct forwarded_change *forwarded, uint64_t epoch)
{
    struct repl *repl = forwarded->repl;
    forwarded->change->epoch = epoch;
    if (epoch <= repl_epoch(repl)) {
        finish_change(forwarded);
        return;
    }
    forwarded->timer.fired = deadline_passed;
    repli_timer_arm(repl, &forwarded->timer, forwarded->deadline_ns);
    catch_up(repl, epoch);
}

/* Sends a refused change to the next live member, or completes it with the refusal. */
static void fail_over(struct forwarded_change *forwarded)
{
    struct repl *repl = forwarded->repl;
    struct repli_coordinator_only *node = repl->coordinator_only;
    while (forwarded->next_member < repl->ring->member_count &&
           repli_now(repl) < forwarded->failover_end_ns) {
        const size_t i = forwarded->next_member++;
        if (node->alive[i] &&
            !base_uuid_equal(repl->ring->members[i].host_id, forwarded->refuser)) {
            node->contact = repl->config.seed_count + i;
            node->contact_id = (struct base_uuid){0};
            node->contact_generation = forwarded->tries = 0;
            send_change(forwarded);
            return;
        }
    }
    finish_change(forwarded);
}

/* Handles the contact's response to META_PROPOSE. If the contact certainly proposed nothing, the
 * change is sent again (invariant 4). After OK or STALE, the change completes once this node has
 * reached the resulting epoch, so that the client's next statement sees the new schema. */
static void on_propose_response(struct repl *repl, struct repli_call *call, int rc,
                                const struct base_message *reply)
{
    struct forwarded_change *forwarded = BASE_CONTAINER(call, struct forwarded_change, call);
    struct base_slice detail, text = {0};
    uint64_t epoch = 0;

    if (reply && rc != BASE_OK)
        rc = repli_failure_get(reply, &detail, &text);

    const bool nothing_done = rc == BASE_E_CLOSED || rc == BASE_E_UNAVAILABLE ||
                              rc == BASE_E_OVERLOADED || rc == BASE_E_STOPPED;
    if (nothing_done && reply && rc != BASE_E_CLOSED && model_uuid_is_zero(forwarded->refuser)) {
        forwarded->refuser = reply->sender;
        set_outcome(forwarded->change, rc, text);
    }

    /* A contact rejects a request that names another generation than its own, and is retried. */
    const bool has_other_generation =
        rc == BASE_E_CLOSED && reply && reply->generation != forwarded->generation;
    if (nothing_done && !has_other_generation && !model_uuid_is_zero(forwarded->refuser)) {
        fail_over(forwarded);
        return;
    }
    if (nothing_done && forwarded->tries < 2 * contact_count(repl) &&
        repli_now(repl) < forwarded->deadline_ns) {
        if (has_other_generation)
            repl->coordinator_only->contact_generation = reply->generation;
        else
            next_contact(repl);
        send_change(forwarded);
        return;
    }

    if (rc == BASE_OK) {
        struct base_reader in = base_reader(reply->body);
        if (!base_get_varint(&in, &epoch))
            epoch = forwarded->change->change->expected_epoch + 1;
        set_outcome(forwarded->change, BASE_OK, text);
        change_await_epoch(forwarded, epoch);
    } else if (rc == BASE_E_STALE) {
        set_outcome(forwarded->change, rc, text);
        change_await_epoch(forwarded, reply->epoch);
    } else {
        if (!reply && rc == BASE_E_TIMEOUT)
            rc = BASE_E_UNKNOWN;
        if (!text.len)
            text = rc == BASE_E_UNKNOWN
                       ? BASE_SLICE_LIT("timed out waiting for the contact point; the change may "
                                        "still take effect")
                       : BASE_SLICE_LIT("no contact point is reachable; nothing was changed");
        set_outcome(forwarded->change, rc, text);
        finish_change(forwarded);
    }
}

static void send_change(struct forwarded_change *forwarded)
{
    struct repl *repl = forwarded->repl;
    uint64_t now = repli_now(repl);
    struct base_buf body;

    forwarded->tries++;
    forwarded->generation = repl->coordinator_only->contact_generation;
    forwarded->call.done = on_propose_response;

    base_buf_init(&body, REPLI_PROPOSAL_SIZE_MAX + 64);
    int rc = base_buf_put_varint(&body, forwarded->generation);
    if (rc == BASE_OK)
        rc = base_buf_put_bytes(&body, base_buf_view(&forwarded->entry));
    if (rc == BASE_OK) {
        repli_call_start(repl, &forwarded->call,
                         contact_peer(repl, repl->coordinator_only->contact), REPL_LANE_GOSSIP,
                         REPL_VERB_META_PROPOSE, base_buf_view(&body),
                         forwarded->deadline_ns > now ? forwarded->deadline_ns - now : 1);
    } else {
        set_outcome(forwarded->change, rc, base_slice_str(base_err_describe(rc)));
        finish_change(forwarded);
    }

    base_buf_fini(&body);
}

void repli_coordinator_only_change_start(struct repl *repl, struct repl_change *change)
{
    struct repli_coordinator_only *node = repl->coordinator_only;
    struct base_err err = {0};

    struct forwarded_change *forwarded = calloc(1, sizeof *forwarded);
    int rc = forwarded ? BASE_OK : base_err_no_memory(&err, NULL);
    if (rc == BASE_OK && !node->ready)
        rc = base_err_set(&err, BASE_E_UNAVAILABLE, "%s", node->text);
    if (rc == BASE_OK) {
        base_buf_init(&forwarded->entry, REPLI_PROPOSAL_SIZE_MAX);
        rc = repli_change_encode(repl, change->change, &forwarded->entry, &err);
    }

    if (rc != BASE_OK) {
        if (forwarded)
            base_buf_fini(&forwarded->entry);
        free(forwarded);
        set_outcome(change, rc, base_slice_str(err.text));
        change->done(change);
        return;
    }

    forwarded->repl = repl;
    forwarded->change = change;
    forwarded->deadline_ns =
        repli_now(repl) +
        (change->timeout_ns ? change->timeout_ns : repl->config.metadata_timeout_ns);
    /* A later attempt might time out, which would turn a refusal into an unknown outcome. */
    forwarded->failover_end_ns = repli_now(repl) + (forwarded->deadline_ns - repli_now(repl)) / 4;
    LIST_INSERT_HEAD(&node->changes, forwarded, link);
    change->state = forwarded;
    change->epoch = 0;
    repl->client_requests++;

    send_change(forwarded);
}

struct repli_agreements *repli_coordinator_only_get_agreements(struct repl *repl)
{
    return &repl->coordinator_only->agreements;
}

/* Lifecycle. */

static int coordinator_only_open(struct repl *repl, struct base_err *err)
{
    if (!repli_is_coordinator_only(repl))
        return BASE_OK;
    struct repli_coordinator_only *node = repl->coordinator_only = calloc(1, sizeof *node);
    if (!node)
        return base_err_no_memory(err, "cluster");
    repl->is_alive = is_alive;
    node->timer.fired = backoff_fired;
    node->poll.fired = poll_fired;
    repli_incoming_init(&node->incoming);
    set_status_text(repl, "connecting to the cluster");
    return BASE_OK;
}

static void coordinator_only_start(struct repl *repl)
{
    if (repli_is_coordinator_only(repl))
        send_next_request(repl);
}

static void coordinator_only_close(struct repl *repl)
{
    struct repli_coordinator_only *node = repl->coordinator_only;
    if (!node)
        return;
    repli_agreements_close(repl);

    while (!LIST_EMPTY(&node->changes)) {
        struct forwarded_change *forwarded = LIST_FIRST(&node->changes);
        if (!repli_timer_is_armed(&forwarded->timer))
            set_outcome(
                forwarded->change, BASE_E_UNKNOWN,
                base_slice_str("this node is shutting down; the change may still take effect"));
        finish_change(forwarded);
    }

    repli_call_cancel(repl, &node->fetch_call);
    repli_call_cancel(repl, &node->liveness_call);
    repli_timer_disarm(repl, &node->timer);
    repli_timer_disarm(repl, &node->poll);

    base_buf_fini(&node->incoming.bytes);
    free(node);
    repl->coordinator_only = NULL;
}

static void coordinator_only_on_peer_epoch(struct repl *repl, struct base_uuid peer_id,
                                           uint64_t epoch)
{
    (void)peer_id;
    if (repli_is_coordinator_only(repl) && epoch > repl_epoch(repl))
        catch_up(repl, epoch);
}

const struct repli_subsystem repli_coordinator_only_subsystem = {
    .open = coordinator_only_open,
    .start = coordinator_only_start,
    .close = coordinator_only_close,
    .peer_epoch = coordinator_only_on_peer_epoch,
    .on_request = refresh_liveness,
    .on_undelivered = coordinator_only_on_undelivered,
    .await_liveness = repli_coordinator_only_await_liveness,
};
