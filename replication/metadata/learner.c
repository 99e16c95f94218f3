/* The Paxos learner of the metadata log. It applies chosen entries one at a time and in order,
 * fetches missing entries from peers, and serves META_FETCH.
 *
 * Invariants:
 *  1. Entry e and the resulting snapshots are made durable before the snapshots are published.
 *     Entry e+1 is started only after that.
 *  2. The queue is in ascending order, has no duplicates, and holds no entry that is applied or
 *     being applied. It is bounded in count and bytes. An entry that does not fit is dropped and
 *     fetched later; `target` records that it exists.
 *  3. Only chosen entries arrive (from LEARN, from a FETCH of a member's log, or from the local
 *     proposer), so the first copy of an entry is as good as any other.
 *  4. An entry that fails to apply is dropped and fetched again. After APPLY_FAILURES_MAX failures
 *     the log stops on this node.
 *  5. A quorum recovery entry (RING_CHANGE_RECOVER) jumps to a much higher epoch. It cannot be
 *     appended to the earlier entries, so its result is installed like a metadata snapshot.
 *  6. A snapshot replaces all entries up to its epoch. It is installed when it is complete and
 *     still ahead of this node. No entry is made durable meanwhile (`current` is one or the other).
 *  7. While `target` is beyond the entries held, an RPC or the timer is pending, or entries are
 *     being applied. Attempts are limited, and start again when a peer reports a higher epoch.
 *  8. If `current` cannot be made durable, the same operation is repeated until it succeeds. The
 *     node neither votes nor proposes meanwhile, because the entry may already be on the disk.
 *  9. An entry is applied only on top of the entry that precedes it in the log that it comes from,
 *     and a snapshot only if its history includes this node's last entry (divergence.c). */
#include "base/clock.h"
#include "base/log.h"
#include "replication/gossip/gossip.h"
#include "replication/metadata/metadata_private.h"

#include <stdio.h>

#define QUEUE_COUNT_MAX 1024
#define QUEUE_BYTES_MAX ((size_t)64 << 20)
#define PAGE_BYTES REPLI_PIECE_BYTES
#define SERVING_MAX 32
#define ATTEMPTS_MAX 12
#define FETCH_TIMEOUT_NS UINT64_C(2000000000)
#define WAIT_MIN_NS UINT64_C(50000000)
#define WAIT_MAX_NS UINT64_C(2000000000)
#define APPLY_FAILURES_MAX 5u /* failures to apply one entry before the log stops */
#define NOMEM_WAIT_NS UINT64_C(1000000000)
#define RETRY_MAX_NS UINT64_C(1000000000) /* between attempts to make an entry durable */
#define RECOVER_ATTEMPTS 3u               /* fruitless fetches before a recovery round */
#define RECOVER_NS UINT64_C(300000000)    /* minimum interval between recovery rounds */

static struct repli_learner *learner_of(const struct repl *repl)
{
    return &repl->metadata->learner;
}

static void schedule_fetch(struct repl *repl);
static void apply_pending(struct repl *repl);

/* The queue. */

static void chosen_entry_free(struct repli_chosen_entry *learned)
{
    base_buf_fini(&learned->entry);
    free(learned);
}

static struct repli_chosen_entry *queue_pop(struct repli_learner *l)
{
    struct repli_chosen_entry *first = l->queue;
    BASE_ASSERT(l->queue_count > 0 && l->queue_bytes >= first->entry.len);
    l->queue = first->next;
    l->queue_count--;
    l->queue_bytes -= first->entry.len;
    first->next = NULL;
    return first;
}

/* Inserts a copy of the entry in epoch order. Does nothing if it is already queued, the queue is
 * full or memory runs out; a missing entry is fetched later. */
static void queue_insert(struct repl *repl, uint64_t epoch, uint32_t parent,
                         struct base_slice entry)
{
    struct repli_learner *l = learner_of(repl);
    struct repli_chosen_entry **at = &l->queue;

    while (*at && (*at)->epoch < epoch)
        at = &(*at)->next;
    if (*at && (*at)->epoch == epoch)
        return;

    bool is_next = epoch == repl_epoch(repl) + 1; /* exempt from the limits, to ensure progress */
    if (!is_next &&
        (l->queue_count >= QUEUE_COUNT_MAX || l->queue_bytes + entry.len > QUEUE_BYTES_MAX))
        return;

    struct repli_chosen_entry *learned = calloc(1, sizeof *learned);
    if (!learned)
        return;
    base_buf_init(&learned->entry, entry.len);
    if (base_buf_put_slice(&learned->entry, entry) != BASE_OK) {
        chosen_entry_free(learned);
        return;
    }

    learned->epoch = epoch;
    learned->parent = parent;
    learned->next = *at;
    *at = learned;
    l->queue_count++;
    l->queue_bytes += entry.len;
}

/* Returns the highest epoch that is applied, being applied, or queued without a gap before it. */
static uint64_t last_contiguous_epoch(const struct repl *repl)
{
    const struct repli_learner *l = learner_of(repl);
    uint64_t epoch = l->current ? l->current->epoch : repl_epoch(repl);
    for (const struct repli_chosen_entry *q = l->queue; q && q->epoch == epoch + 1; q = q->next)
        epoch++;
    return epoch;
}

void repli_metadata_learn(struct repl *repl, uint64_t epoch, uint32_t parent,
                          struct base_slice entry)
{
    struct repli_learner *l = learner_of(repl);
    if (repl->metadata->stopped || repl->closing || epoch <= repl_epoch(repl) ||
        (l->current && epoch <= l->current->epoch))
        return;
    queue_insert(repl, epoch, parent, entry);
    if (epoch > l->target)
        l->target = epoch;
    apply_pending(repl);
}

/* Applying. */

const char *repli_learner_get_failure(const struct repl *repl)
{
    return learner_of(repl)->failures ? learner_of(repl)->failure : NULL;
}

/* Handles a failed write of `current`: records the failure, schedules another attempt with backoff
 * and fails the waiting proposals (invariant 8). */
static void schedule_retry(struct repl *repl)
{
    struct repli_learner *l = learner_of(repl);
    snprintf(l->failure, sizeof l->failure, "cannot persist %s %llu: %.440s",
             l->append.kind == REPL_META_INSTALL ? "the metadata at epoch" : "metadata entry",
             (unsigned long long)l->current->epoch, base_err_message(&l->append.err, l->append.rc));
    l->failure_reason =
        l->append.failure_reason ? l->append.failure_reason : base_err_describe(l->append.rc);
    if (l->failures++ == 0)
        base_logf(repl->ports.log, BASE_LOG_ERROR, "%s; retrying until it succeeds", l->failure);
    const uint64_t wait_ns = WAIT_MIN_NS * l->failures;
    repli_timer_arm_after(repl, &l->retry, wait_ns < RETRY_MAX_NS ? wait_ns : RETRY_MAX_NS);
    repli_metadata_fail_proposals(repl, BASE_E_UNAVAILABLE, l->failure);
}

/* Handles the end of the write of `current`: publishes the new snapshots, or schedules a retry. */
static void finish_append(struct repl *repl)
{
    struct repli_learner *l = learner_of(repl);
    struct repli_chosen_entry *current = l->current;
    bool installs = l->append.kind == REPL_META_INSTALL;

    BASE_ASSERT(current && (installs ? current->epoch > repl_epoch(repl)
                                     : current->epoch == repl_epoch(repl) + 1));
    l->is_appending = false;
    repl->meta_ops--;

    if (l->append.rc != BASE_OK) {
        schedule_retry(repl);
        return;
    }

    if (l->failures)
        base_logf(repl->ports.log, BASE_LOG_INFO, "metadata: the log has resumed at epoch %llu",
                  (unsigned long long)current->epoch);
    l->failures = 0;
    l->current = NULL;

    struct model_schema *schema = model_schema_acquire(l->applied.schema);
    struct ring_state *ring = ring_state_acquire(l->applied.ring);
    repli_applied_fini(&l->applied);
    base_trace(repl->ports.log, "entry %llu: applied", (unsigned long long)current->epoch);

    if (!current->entry.len)
        repli_metadata_publish_snapshot(repl, schema, ring);
    else
        repli_metadata_publish_entry(repl, base_buf_view(&current->entry), schema, ring);

    repli_acceptor_process_queue(repl);
    chosen_entry_free(current);
}

static void submit_append(struct repl *repl)
{
    struct repli_learner *l = learner_of(repl);
    BASE_ASSERT(l->current && !l->is_appending);
    l->is_appending = true;
    repl->meta_ops++;
    base_err_clear(&l->append.err);
    if (repl->ports.meta->ops->submit(repl->ports.meta, &l->append) == REPL_DONE)
        finish_append(repl);
}

static void retry_fired(struct repl *repl, struct repli_timer *timer)
{
    struct repli_learner *l = learner_of(repl);
    (void)timer;
    if (l->current && !l->is_appending && !repl->metadata->stopped)
        submit_append(repl);
    apply_pending(repl);
}

static void append_done(struct repl_meta_op *op)
{
    struct repl *repl = op->ctx;
    repli_event_begin(repl);
    finish_append(repl);
    apply_pending(repl);
    repli_event_end(repl);
}

/* Stops the log because the cluster's metadata has a newer version than this program supports. A
 * node that is not a member yet is also refused. */
static void stop_for_newer_version(struct repl *repl, const char *why)
{
    char text[sizeof repl->metadata->stopped_text];
    snprintf(text, sizeof text, "%.250s", why);
    repli_metadata_stop(repl, BASE_LOG_ERROR, text);
    if (repli_self_index(repl) < 0)
        repli_join_refuse(repl, "%s", text);
}

/* Drops the next entry after it failed to apply, so that it is fetched again in case this copy is
 * corrupt. Stops the log after APPLY_FAILURES_MAX consecutive failures. */
static void failed_to_apply(struct repl *repl, int rc, const char *why)
{
    struct repli_learner *l = learner_of(repl);
    struct repli_chosen_entry *bad = queue_pop(l);
    l->apply_failures = l->failed_to_apply == bad->epoch ? l->apply_failures + 1 : 1;
    l->failed_to_apply = bad->epoch;
    base_logf(repl->ports.log, BASE_LOG_WARN, "metadata: entry %llu cannot be applied: %s",
              (unsigned long long)bad->epoch, why);
    char text[sizeof repl->metadata->stopped_text];
    snprintf(text, sizeof text, "entry %llu cannot be applied: %.150s",
             (unsigned long long)bad->epoch, why);
    if (l->apply_failures >= APPLY_FAILURES_MAX && rc == BASE_E_VERSION)
        stop_for_newer_version(repl, text);
    else if (l->apply_failures >= APPLY_FAILURES_MAX)
        repli_metadata_stop(repl, BASE_LOG_ERROR, text);
    l->attempts++;
    l->prefer_source = false;
    chosen_entry_free(bad);
}

/* Returns true if `ring` results from a quorum recovery that excluded this member. (Each recovery
 * starts a new group of epochs; see ring_group().) The local state must then stay unchanged,
 * because it may hold data that no other node has. */
static bool is_excluded_by_recovery(const struct repl *repl, const struct ring_state *ring)
{
    return ring_group(ring->epoch) != ring_group(repl_epoch(repl)) && repli_self_index(repl) >= 0 &&
           ring_member_find(ring, repl->config.host_id) < 0;
}

/* Returns true if the entry or metadata snapshot for `epoch` must not be applied because of an
 * unfinished quorum recovery. That is the case if this node has accepted a RECOVER for the next
 * entry, which may have been chosen, and `epoch` continues the old log instead (quorum_recovery.c,
 * invariant 4). The function then discards the queue and resumes the recovery. */
static bool defer_to_recovery(struct repl *repl, uint64_t epoch)
{
    struct repli_learner *l = learner_of(repl);
    if (ring_group(epoch) != ring_group(repl_epoch(repl)) || !repli_quorum_recovery_in_doubt(repl))
        return false;
    while (l->queue)
        chosen_entry_free(queue_pop(l));
    l->target = repl_epoch(repl);
    repli_metadata_resume_quorum_recovery(repl);
    return true;
}

/* Returns false if `hash`, of another log's entry at the current epoch, is known to differ from the
 * local one. */
static bool matches_last_entry(const struct repl *repl, uint32_t hash)
{
    uint32_t own = ring_history_get_hash(repl->ring, repl_epoch(repl));
    return !hash || !own || hash == own;
}

/* Applies the first queued entry, which must be the next one, in memory and prepares its write.
 * Returns false if the entry was dropped or must be retried later. */
static bool apply_first(struct repl *repl)
{
    struct repli_learner *l = learner_of(repl);
    struct base_err err = {0};

    if (!matches_last_entry(repl, l->queue->parent)) {
        chosen_entry_free(queue_pop(l));
        return false;
    }

    int rc = repli_entry_apply(repl->schema, repl->ring, base_buf_view(&l->queue->entry),
                               &l->applied, &err);
    if (rc == BASE_E_NOMEM) {
        repli_timer_arm_after(repl, &l->retry, NOMEM_WAIT_NS);
        return false;
    }
    if (rc != BASE_OK) {
        failed_to_apply(repl, rc, err.text);
        return false;
    }

    if (defer_to_recovery(repl, l->applied.ring->epoch)) {
        repli_applied_fini(&l->applied);
        return false;
    }
    if (is_excluded_by_recovery(repl, l->applied.ring)) {
        repli_applied_fini(&l->applied);
        repli_join_handle_exclusion(repl);
        return false;
    }

    l->current = queue_pop(l);
    bool begins_group = l->applied.ring->epoch != l->current->epoch;
    l->current->epoch = l->applied.ring->epoch;

    l->append = (struct repl_meta_op){
        .kind = begins_group ? REPL_META_INSTALL : REPL_META_APPEND,
        .done = append_done,
        .epoch = l->current->epoch,
        .entry = base_buf_view(&l->current->entry),
        .change = &l->applied.change,
        .schema_after = l->applied.schema,
        .ring_before = repl->ring,
        .ring_after = l->applied.ring,
        .keep_entries = repl->config.metadata_log_entries,
        .ctx = repl,
    };
    return true;
}

static void discard_snapshot(struct repli_learner *l)
{
    repli_incoming_reset(&l->incoming);
    l->needs_snapshot = false;
    model_schema_release(l->schema);
    ring_state_release(l->ring);
    l->schema = NULL;
    l->ring = NULL;
}

/* Prepares the write that installs the received metadata snapshot. Returns false if the snapshot
 * was discarded or must be retried later. */
static bool begin_install(struct repl *repl)
{
    struct repli_learner *l = learner_of(repl);
    uint64_t epoch = l->ring->epoch;

    if (epoch <= repl_epoch(repl) ||
        !matches_last_entry(repl, ring_history_get_hash(l->ring, repl_epoch(repl))) ||
        defer_to_recovery(repl, epoch)) {
        discard_snapshot(l);
        return false;
    }

    l->current = calloc(1, sizeof *l->current);
    if (!l->current) {
        repli_timer_arm_after(repl, &l->retry, NOMEM_WAIT_NS);
        return false;
    }

    base_logf(repl->ports.log, BASE_LOG_INFO,
              "metadata: log entries after %llu are no longer available; installing the checkpoint "
              "at epoch %llu",
              (unsigned long long)repl_epoch(repl), (unsigned long long)epoch);

    base_buf_init(&l->current->entry, 0);
    l->current->epoch = epoch;
    base_arena_init(&l->applied.arena);
    l->applied.schema = model_schema_acquire(l->schema);
    l->applied.ring = ring_state_acquire(l->ring);
    discard_snapshot(l);

    l->append = (struct repl_meta_op){
        .kind = REPL_META_INSTALL,
        .done = append_done,
        .epoch = epoch,
        .schema_after = l->applied.schema,
        .ring_before = repl->ring,
        .ring_after = l->applied.ring,
        .ctx = repl,
    };
    return true;
}

/* Prepares the write of the received metadata snapshot or else of the next entry. Returns false if
 * there is nothing to write now. */
static bool begin_next(struct repl *repl)
{
    struct repli_learner *l = learner_of(repl);
    if (l->ring && begin_install(repl))
        return true;
    return l->queue && l->queue->epoch == repl_epoch(repl) + 1 && apply_first(repl);
}

/* Applies as many entries as possible without waiting, then fetches those that are missing. */
static void apply_pending(struct repl *repl)
{
    struct repli_learner *l = learner_of(repl);
    if (l->is_applying || repl->closing)
        return;
    l->is_applying = true;
    while (!l->current && !repl->metadata->stopped) {
        while (l->queue && l->queue->epoch <= repl_epoch(repl))
            chosen_entry_free(queue_pop(l));
        if (!begin_next(repl))
            break;
        submit_append(repl);
    }
    l->is_applying = false;
    schedule_fetch(repl);
}

/* Fetching. */

/* Makes `peer` the source of the next fetch, and copies its address. */
static void set_source(struct repli_learner *l, struct repli_peer peer)
{
    if (peer.address.len > sizeof l->source_address)
        return;
    memmove(l->source_address, peer.address.data, peer.address.len);
    l->source = (struct repli_peer){peer.host_id, base_slice(l->source_address, peer.address.len)};
    l->prefer_source = true;
}

/* Chooses the peer to fetch from: the suggested source, or else a random member. Every other
 * attempt prefers live members. Returns false if there is no candidate. */
static bool choose_source(struct repl *repl)
{
    struct repli_learner *l = learner_of(repl);
    size_t n = repl->ring->member_count;
    if (l->prefer_source && l->source.address.len)
        return true;
    size_t from = n ? (size_t)(base_random_u64(repl->ports.random) % n) : 0;
    for (int pass = l->attempts % 2; pass < 2; pass++)
        for (size_t i = 0; i < n; i++) {
            struct repli_peer peer = repli_member_peer(repl, (from + i) % n);
            if (repli_is_self(repl, peer.host_id) ||
                (pass == 0 && !repli_gossip_is_alive(repl, peer.host_id)))
                continue;
            set_source(l, peer);
            return true;
        }
    return l->source.address.len > 0;
}

int repli_fetch_request_put(struct base_buf *out, struct base_uuid cluster_id, uint64_t after,
                            const struct repli_incoming_snapshot *incoming)
{
    base_buf_add(out, cluster_id.bytes, sizeof cluster_id.bytes);
    base_buf_add_varint(out, after);
    base_buf_add_varint(out, PAGE_BYTES);
    base_buf_add_u8(out, incoming ? REPLI_FETCH_PIECE : 0);
    if (incoming) {
        base_buf_add_varint(out, incoming->epoch);
        base_buf_add_varint(out, incoming->bytes.len);
    }
    return base_buf_end(out);
}

/* Queues the entries of a META_FETCH response. Returns the number of new ones, or -1 if the
 * response is malformed. */
static int queue_entries(struct repl *repl, struct base_reader *in)
{
    struct repli_learner *l = learner_of(repl);
    int count = 0;
    uint32_t hash = l->call_parent;
    while (base_reader_left(in)) {
        uint64_t epoch;
        struct base_slice entry;
        if (!repl_entry_get(in, &epoch, &entry) || !entry.len)
            return -1;
        uint32_t parent = hash;
        hash = ring_hash_entry(entry);
        if (epoch <= repl_epoch(repl) || (l->current && epoch <= l->current->epoch))
            continue;
        queue_insert(repl, epoch, parent, entry);
        count++;
    }
    return count;
}

/* Returns the ID of the cluster that this node is in or follows, or zero (any cluster) if none. */
static struct base_uuid get_cluster_id(const struct repl *repl)
{
    return repl->ring->member_count ? repl->ring->cluster_id
                                    : repli_acceptor_get_followed_cluster(repl);
}

/* Consumes a metadata snapshot piece. Returns 1 on progress, 0 if the snapshot is complete but of
 * no use, and -1 if it is corrupt. */
static int receive_piece(struct repl *repl, struct base_reader *in)
{
    struct repli_learner *l = learner_of(repl);
    struct base_err err = {0};

    enum repli_piece_result piece =
        l->needs_snapshot ? repli_incoming_add_piece(&l->incoming, in) : REPLI_PIECE_BAD;
    if (piece == REPLI_PIECE_MORE)
        return 1;
    if (piece == REPLI_PIECE_BAD) {
        repli_incoming_reset(&l->incoming);
        return -1;
    }

    if (l->incoming.epoch <= repl_epoch(repl)) {
        discard_snapshot(l);
        return 0;
    }

    int rc = repli_incoming_decode(&l->incoming, get_cluster_id(repl), &l->schema, &l->ring, &err);
    if (rc == BASE_E_VERSION)
        stop_for_newer_version(repl, err.text);
    else if (rc != BASE_OK)
        base_logf(repl->ports.log, BASE_LOG_WARN,
                  "metadata: cannot load the checkpoint at epoch %llu: %s",
                  (unsigned long long)l->incoming.epoch, err.text);

    if (rc == BASE_OK && is_excluded_by_recovery(repl, l->ring)) {
        discard_snapshot(l);
        repli_join_handle_exclusion(repl);
        return 0;
    }

    repli_incoming_reset(&l->incoming);
    if (rc != BASE_OK)
        return -1; /* another peer's copy may be intact */
    l->needs_snapshot = false;
    return 1;
}

/* Consumes a META_FETCH response. Returns a positive value on progress, 0 if it had nothing new,
 * and -1 if it is corrupt. */
static int process_fetch_response(struct repl *repl, const struct base_message *reply)
{
    struct base_reader in = base_reader(reply->body);
    uint8_t format;
    if (!base_get_u8(&in, &format))
        return -1;
    switch (format) {
    case REPLI_FETCH_ENTRIES:
        return queue_entries(repl, &in);
    case REPLI_FETCH_PIECE:
        return receive_piece(repl, &in);
    case REPLI_FETCH_TRUNCATED:
        learner_of(repl)->needs_snapshot = true;
        return 1;
    default:
        return -1;
    }
}

/* Starts a recovery round when no reachable peer can supply the next entry. That is a Paxos round
 * which obtains the chosen value from the voters' acceptors. At most one starts per RECOVER_NS. */
static void start_recovery_round(struct repl *repl)
{
    struct repli_learner *l = learner_of(repl);
    if (last_contiguous_epoch(repl) > repl_epoch(repl) || l->target <= repl_epoch(repl) ||
        repli_now(repl) - l->recovered_ns < RECOVER_NS)
        return;
    l->recovered_ns = repli_now(repl);
    repli_metadata_start_recovery_round(repl);
}

static void on_fetch_response(struct repl *repl, struct repli_call *call, int rc,
                              const struct base_message *reply)
{
    (void)call;
    struct repli_learner *l = learner_of(repl);
    int count = rc == BASE_OK ? process_fetch_response(repl, reply) : -1;

    if (count > 0) {
        l->attempts = 0;
        l->prefer_source = true; /* keep using this source */
    } else {
        l->attempts++;
        l->prefer_source = false;
        if (l->attempts >= RECOVER_ATTEMPTS)
            start_recovery_round(repl);
    }

    /* No peer has the target, so give up. Fetching resumes when a peer reports that epoch
     * again. */
    if (count == 0 && reply->epoch <= last_contiguous_epoch(repl) &&
        l->target > last_contiguous_epoch(repl) && l->attempts >= 3)
        l->target = last_contiguous_epoch(repl);

    apply_pending(repl);
}

/* Sends META_FETCH for the missing entries, or for the next piece of a metadata snapshot. */
static void send_fetch(struct repl *repl, struct repli_timer *timer)
{
    (void)timer;
    struct repli_learner *l = learner_of(repl);
    /* Do not fetch while entries are waiting to be applied. A request carries the hash of this
     * node's last applied entry, and the source uses it to verify that the two logs match. That
     * check protects only a fetch that starts right after that entry. */
    if (l->call.pending || l->target <= last_contiguous_epoch(repl) ||
        last_contiguous_epoch(repl) > repl_epoch(repl))
        return;

    if (!choose_source(repl)) {
        start_recovery_round(repl);
        l->target = last_contiguous_epoch(repl);
        return;
    }

    struct base_buf body;
    base_buf_init(&body, 128);
    if (repli_fetch_request_put(&body, get_cluster_id(repl), last_contiguous_epoch(repl),
                                l->needs_snapshot ? &l->incoming : NULL) == BASE_OK) {
        l->prefer_source = false;
        l->call.done = on_fetch_response;
        l->call_parent = ring_history_get_hash(repl->ring, repl_epoch(repl));
        repl->stats.metadata_fetches++;
        repli_call_start(repl, &l->call, l->source, REPL_LANE_GOSSIP, REPL_VERB_META_FETCH,
                         base_buf_view(&body), FETCH_TIMEOUT_NS);
    } else {
        repli_timer_arm_after(repl, &l->wait, NOMEM_WAIT_NS);
    }
    base_buf_fini(&body);
}

/* Schedules a fetch of the missing entries, with exponential backoff after failures. */
static void schedule_fetch(struct repl *repl)
{
    struct repli_learner *l = learner_of(repl);

    if (l->call.pending || repli_timer_is_armed(&l->wait) || repl->metadata->stopped ||
        repl->closing || !repl->started)
        return;
    if (l->ring || l->target <= last_contiguous_epoch(repl) ||
        l->queue_bytes > QUEUE_BYTES_MAX / 2 || l->queue_count > QUEUE_COUNT_MAX / 2)
        return;

    if (l->attempts >= ATTEMPTS_MAX) {
        discard_snapshot(l);
        l->attempts = 0;
        l->target = last_contiguous_epoch(repl);
        return;
    }

    uint64_t wait = l->attempts == 0 ? 0 : WAIT_MIN_NS << (l->attempts - 1);
    base_trace(repl->ports.log, "fetching entries after %llu, up to %llu",
               (unsigned long long)last_contiguous_epoch(repl), (unsigned long long)l->target);
    repli_timer_arm_after(repl, &l->wait, wait > WAIT_MAX_NS ? WAIT_MAX_NS : wait);
}

void repli_metadata_catch_up(struct repl *repl, struct base_uuid peer_id, uint64_t epoch)
{
    struct repli_learner *l = learner_of(repl);
    int member = ring_member_find(repl->ring, peer_id);
    if (repl->ring->member_count == 0)
        return; /* a node in no cluster fetches only through repli_learner_fetch_from() */
    /* Prefer this peer even if `epoch` was already known, because it may be the only one that has
     * the entry. */
    if (epoch >= l->target && member >= 0 && !repli_is_self(repl, peer_id))
        set_source(l, repli_member_peer(repl, (size_t)member));
    if (epoch > l->target) {
        l->target = epoch;
        repl->stats.stale_epochs++;
    }
    schedule_fetch(repl);
}

void repli_learner_fetch_from(struct repl *repl, struct repli_peer source, uint64_t epoch)
{
    struct repli_learner *l = learner_of(repl);
    if (epoch <= last_contiguous_epoch(repl))
        return;
    if (epoch > l->target)
        l->target = epoch;
    set_source(l, source);
    schedule_fetch(repl);
}

/* Serving META_FETCH. */

/* A peer's META_FETCH whose entries are being read from the log. */
struct repli_fetch_request {
    struct repl *repl;
    struct repl_inbound *in;
    struct repl_meta_op op;
    struct base_buf body;
};

static void finish_serving(struct repli_fetch_request *request)
{
    struct repl *repl = request->repl;
    static const uint8_t truncated = REPLI_FETCH_TRUNCATED;
    if (request->op.rc == BASE_OK)
        repli_reply(repl, request->in, base_buf_view(&request->body));
    else if (request->op.rc == BASE_E_NOTFOUND)
        repli_reply(repl, request->in, base_slice(&truncated, 1));
    else
        repli_refuse(repl, request->in, request->op.rc, request->op.err.text);
    learner_of(repl)->serving_count--;
    repl->meta_ops--;
    base_buf_fini(&request->body);
    free(request);
}

static void on_log_read_done(struct repl_meta_op *op)
{
    struct repli_fetch_request *request = op->ctx;
    struct repl *repl = request->repl;
    repli_event_begin(repl);
    finish_serving(request);
    repli_event_end(repl);
}

static void serve_piece(struct repl *repl, struct repl_inbound *in, uint64_t after,
                        uint64_t bytes_max, uint64_t epoch, uint64_t offset)
{
    struct base_buf body;
    base_buf_init(&body, REPLI_PIECE_BYTES + 128);
    int rc = base_buf_put_u8(&body, REPLI_FETCH_PIECE);
    if (rc == BASE_OK)
        rc = repli_snapshot_put(repl, &learner_of(repl)->snapshot, after, epoch, offset, bytes_max,
                                &body);
    repli_respond(repl, in, rc, base_buf_view(&body), base_err_describe(rc));
    base_buf_fini(&body);
}

static void serve_entries(struct repl *repl, struct repl_inbound *in, uint64_t after,
                          uint64_t bytes_max)
{
    struct repli_learner *l = learner_of(repl);

    struct repli_fetch_request *request =
        l->serving_count < SERVING_MAX ? calloc(1, sizeof *request) : NULL;
    if (!request) {
        repli_refuse(repl, in, BASE_E_OVERLOADED,
                     "too many concurrent reads of the metadata log on this node");
        return;
    }

    request->repl = repl;
    request->in = in;
    l->serving_count++;
    repl->meta_ops++;

    base_buf_init(&request->body, PAGE_BYTES + 2 * REPLI_PROPOSAL_SIZE_MAX - ((size_t)1 << 20));
    request->op = (struct repl_meta_op){
        .kind = REPL_META_READ_LOG,
        .done = on_log_read_done,
        .epoch = after + 1,
        .bytes_max = bytes_max < PAGE_BYTES ? (size_t)bytes_max : PAGE_BYTES,
        .buf = &request->body,
        .ctx = request,
    };

    request->op.rc = base_buf_put_u8(&request->body, REPLI_FETCH_ENTRIES);
    if (request->op.rc == BASE_OK && after < repl_epoch(repl) &&
        repl->ports.meta->ops->submit(repl->ports.meta, &request->op) == REPL_PENDING)
        return;
    finish_serving(request);
}

void repli_fetch_handle(struct repl *repl, struct repl_inbound *in)
{
    struct base_reader reader = base_reader(in->message.body);
    struct base_uuid cluster_id;
    uint64_t after, bytes_max, epoch = 0, offset = 0;
    uint8_t flags;

    if (!base_get_uuid(&reader, &cluster_id) || !base_get_varint(&reader, &after) ||
        !base_get_varint(&reader, &bytes_max) || !base_get_u8(&reader, &flags) ||
        ((flags & REPLI_FETCH_PIECE) &&
         (!base_get_varint(&reader, &epoch) || !base_get_varint(&reader, &offset))) ||
        base_reader_left(&reader)) {
        repli_refuse(repl, in, BASE_E_CORRUPT, base_err_describe(BASE_E_CORRUPT));
        return;
    }

    if (!model_uuid_is_zero(cluster_id) && !repli_cluster_is_ours(repl, cluster_id))
        repli_refuse(repl, in, BASE_E_INVALID, "this node belongs to another cluster");
    else if ((flags & REPLI_FETCH_PIECE) && repl->ring->member_count == 0)
        repli_refuse(repl, in, BASE_E_UNAVAILABLE, "this node has not joined a cluster yet");
    else if (flags & REPLI_FETCH_PIECE)
        serve_piece(repl, in, after, bytes_max, epoch, offset);
    else
        serve_entries(repl, in, after, bytes_max);
}

/* Lifecycle. */

void repli_learner_open(struct repl *repl)
{
    struct repli_learner *l = learner_of(repl);
    l->retry.fired = retry_fired;
    l->wait.fired = send_fetch;
    repli_incoming_init(&l->incoming);
    repli_snapshot_open(&l->snapshot);
}

void repli_learner_close(struct repl *repl)
{
    struct repli_learner *l = learner_of(repl);
    BASE_ASSERT(!l->is_appending);
    BASE_ASSERT(l->serving_count == 0);
    if (l->current) {
        repli_applied_fini(&l->applied);
        chosen_entry_free(l->current);
    }
    while (l->queue)
        chosen_entry_free(queue_pop(l));
    discard_snapshot(l);
    repli_snapshot_close(repl, &l->snapshot);
    repli_call_cancel(repl, &l->call);
    repli_timer_disarm(repl, &l->wait);
    repli_timer_disarm(repl, &l->retry);
}
