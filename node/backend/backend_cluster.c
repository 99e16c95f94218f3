/* The cluster backend of a session. Posts each request to the event loop and waits for it on the
 * caller's thread.
 *
 * Invariants:
 *  1. A posted write is shared by the caller and the loop, and the last to release it frees it. An
 *     interrupted caller returns at once. The write has its own copy of the bytes or a reference to
 *     them, and may still take effect, as the error message states.
 *  2. Once a read is closed, the loop no longer accesses the caller's memory (command and table).
 *  3. If a read's last page is small, the loop hands it to the caller and closes the read. A
 *     point read thus needs only one round trip to the loop.
 *  4. A waiting caller checks for an interrupt at the intervals of node_get_next_poll_ns().
 *  5. The reads of a group are started by one task, which is posted when the group ends or before
 *     the session waits for any read.
 *  6. A grouped read is "extra" if the session already has READS_AHEAD open reads. Its first page
 *     is limited to LAST_PAGE_BYTES, and it is repeated once if it finds a node overloaded.
 *  7. From its second page on, a read without a limit fetches one page ahead of its consumer. A
 *     segment of a scan (segments.h) does so from its first page on.
 *
 * The file is not split, because its functions fill one table, nodei_backend_cluster, and share
 * the way in which a caller waits for the loop. */
#include <semaphore.h>
#include <stdatomic.h>
#include <unistd.h>

#include "base/assert_locked.h"
#include "model/schema/change.h"
#include "net/net.h"
#include "node/backend/backends.h"
#include "node/backend/segments.h"
#include "node/backend/ticket.h"
#include "node/client.h"
#include "node/cluster/cluster.h"
#include "node/config/location.h"
#include "node/core/core.h"
#include "node/os/host.h"
#include "node/session/outcome.h"
#include "node/session/session.h"
#include "node/session/sync.h"
#include "node/session/write_checks.h"
#include "replication/replication.h"

#define INTERRUPT_POLL_NS 20000000L /* while the node starts */
#define PAGE_ROWS NODEI_FIRST_PAGE_ROWS
#define BLOCK_PAGE_ROWS 32000 /* after a page that had much of its data in columnar blocks */
#define NARROW_ROW_BYTES 48   /* the same applies after a page of a scan with smaller rows */
#define READS_AHEAD 16
#define CHANGE_RETRY_NS 1000000u
#define REPEAT_TIME_MIN_NS 100000000u /* a write with less time left is not repeated */
/* The largest last page that is copied so that the loop can close the read (invariant 3). */
#define LAST_PAGE_BYTES ((size_t)64 << 10)

/* Waiting. */

/* The loop signals a completion with a semaphore, because with a condition variable the woken
 * thread can block on the mutex that the preempted signaller still holds (a trace showed two more
 * context switches per read). Also, after the post the signaller touches nothing that the woken
 * thread may free. */

/* Discards unconsumed signals. No thread may signal concurrently. */
static void discard_signals(sem_t *done)
{
    while (sem_trywait(done) == 0)
        continue;
}

/* Waits for the signal, possibly by running the loop. Returns false if the session, which may be
 * NULL, was interrupted first. */
static bool await_signal(sem_t *done, struct node_cluster *cluster,
                         const struct node_session *session)
{
    for (uint64_t poll_ns = session && session->interrupted ? node_get_next_poll_ns(0) : UINT64_MAX;
         !net_loop_await(cluster->loop, done, poll_ns); poll_ns = node_get_next_poll_ns(poll_ns))
        if (nodei_interrupted(session))
            return sem_trywait(done) == 0;
    return true;
}

/* Waiting for the node to become ready. */

/* Returns true if this coordinator-only node has been rejected so often by its contact points that
 * further waiting is useless. Two rejections per contact point are allowed: a node that restarts
 * replaces its authentication token, so a first attempt may have used the old one. */
static bool has_authentication_failed(const struct node *node)
{
    BASE_ASSERT_LOCKED(&node->cluster->mutex);
    return node->coordinator_only &&
           node->cluster->rejection_count >= 2 * node->location->endpoint_count;
}

/* How long a coordinator-only node waits before it checks whether its cluster is running at all
 * and whether it has a token, which a starting node may not have written yet; and the timeout of
 * that check for one contact point. */
#define PROBE_AFTER_NS UINT64_C(2000000000)
enum { PROBE_TIMEOUT_MS = 1000, PROBE_RESPONSE_SIZE_MAX = 16384 };

/* Returns true if no contact point accepts a connection. A handshake cannot show this, because it
 * is not attempted without a credential, and a node removes its token when it stops. */
static bool is_cluster_stopped(const struct node_location *location)
{
    int rc = BASE_E_UNAVAILABLE;
    for (size_t i = 0; i < location->endpoint_count && rc == BASE_E_UNAVAILABLE; i++) {
        const struct node_endpoint *endpoint = &location->endpoints[i];
        const bool is_v6 = strchr(endpoint->host, ':') != NULL;
        char url[NET_ADDRESS_SIZE + 32];
        snprintf(url, sizeof url, "http%s://%s%s%s:%u/healthz", location->tls ? "s" : "",
                 is_v6 ? "[" : "", endpoint->host, is_v6 ? "]" : "", endpoint->port);
        struct net_http_call call = {.method = "GET",
                                     .url = url,
                                     .timeout_ms = PROBE_TIMEOUT_MS,
                                     .body_size_max = PROBE_RESPONSE_SIZE_MAX};
        base_buf_init(&call.response_body, PROBE_RESPONSE_SIZE_MAX);
        rc = net_http_fetch(&call, NULL);
        base_buf_fini(&call.response_body);
    }
    return rc == BASE_E_UNAVAILABLE;
}

/* Returns true, and sets `err`, if this coordinator-only node has no credential for any of its
 * contact points. It then attempts no handshake, so no rejection would end the wait. */
static bool lacks_credentials(const struct node *node, struct base_err *err)
{
    const struct node_location *location = node->location;
    struct base_err missing = {0};
    char token[NET_TOKEN_LEN + 1];
    if (node->settings.cluster_secret_file[0] || node->settings.internode_certificate[0])
        return false;
    for (size_t i = location->endpoint_count; i-- > 0;) {
        const struct node_endpoint *endpoint = &location->endpoints[i];
        const int rc = net_token_find(endpoint->host, endpoint->port, token, &missing);
        explicit_bzero(token, sizeof token);
        if (rc != BASE_E_NOTFOUND)
            return false;
    }
    base_err_set(err, BASE_E_UNAVAILABLE, "%s", base_err_text(&missing));
    return true;
}

/* Waits until the node has finished starting or cannot start, or until the monotonic time `end_ns`.
 * Returns false if the session was interrupted. */
static bool wait_for_start(struct node *node, const struct node_session *session, uint64_t end_ns)
{
    struct node_cluster *cluster = node->cluster;
    bool interrupted = false;
    pthread_mutex_lock(&cluster->mutex);
    int stage = atomic_load(&cluster->stage);
    while ((stage == REPL_STARTING || stage == REPL_JOINING) && !interrupted &&
           !has_authentication_failed(node) && base_clock_mono(node->clock).ns < end_ns) {
        nodei_cond_wait_for(&cluster->changed, &cluster->mutex, INTERRUPT_POLL_NS);
        stage = atomic_load(&cluster->stage);
        interrupted = session && nodei_interrupted(session);
    }
    pthread_mutex_unlock(&cluster->mutex);
    return !interrupted;
}

int nodei_cluster_wait(struct node *node, const struct node_session *session, struct base_err *err)
{
    struct node_cluster *cluster = node->cluster;
    if (BASE_LIKELY(atomic_load_explicit(&cluster->stage, memory_order_relaxed) == REPL_MEMBER))
        return BASE_OK;

    const uint64_t now = base_clock_mono(node->clock).ns,
                   end = now + node->settings.metadata_timeout_ns;
    bool interrupted =
        !wait_for_start(node, session, now + PROBE_AFTER_NS < end ? now + PROBE_AFTER_NS : end);
    const bool is_unconnected =
        !interrupted && node->coordinator_only && atomic_load(&cluster->stage) == REPL_STARTING;
    if (is_unconnected && is_cluster_stopped(node->location))
        return base_err_set(err, BASE_E_UNAVAILABLE,
                            "cannot connect to %s: no node is listening there; start the cluster, "
                            "or check the address and the port",
                            node->dir);
    if (is_unconnected && lacks_credentials(node, err))
        return BASE_E_UNAVAILABLE;

    interrupted = interrupted || !wait_for_start(node, session, end);
    if (atomic_load(&cluster->stage) == REPL_MEMBER)
        return BASE_OK;
    if (interrupted)
        return base_err_set(err, BASE_E_INTERRUPTED,
                            "interrupted while waiting for the cluster; nothing was done");

    char why[512];
    nodei_cluster_get_refusal(node, why, sizeof why);
    if (why[0])
        return base_err_set(err, BASE_E_UNAVAILABLE, "%s", why);
    if (node->coordinator_only)
        return base_err_set(err, BASE_E_UNAVAILABLE,
                            "no cluster node responded at %s; check that a node is running there, "
                            "and whether it uses TLS (https://) or not (http://)",
                            node->dir);
    return node_cluster_check_ready(node, err) == BASE_OK ? BASE_OK : BASE_E_UNAVAILABLE;
}

/* Writes. */

/* A write that a session posts to the loop and waits for (invariant 1). The session reuses it for
 * its next write, unless it was interrupted. */
struct nodei_write_call {
    struct net_task task;
    struct node_cluster *cluster;
    struct nodei_ticket ticket;
    struct repl_write write; /* holds a reference to its bytes */
    struct base_buf current; /* the current values, if the condition was false */
    sem_t done;
    atomic_int refs;
};

void nodei_write_call_free(struct nodei_write_call *call)
{
    if (!call || atomic_fetch_sub(&call->refs, 1) > 1)
        return;
    base_shared_release(call->write.spec.bytes);
    base_buf_fini(&call->current);
    sem_destroy(&call->done);
    free(call);
}

static void write_done(struct repl_write *write)
{
    struct nodei_write_call *call = BASE_CONTAINER(write, struct nodei_write_call, write);
    nodei_ticket_end(&call->ticket, true);
    nodei_write_check_dropped(call->cluster->node, write);
    if (write->outcome.rc == BASE_E_CONDITION &&
        base_buf_put_slice(&call->current, write->current) != BASE_OK)
        write->outcome.rc = base_err_set(&write->outcome.err, BASE_E_NOMEM,
                                         "nothing was written; out of memory while returning the "
                                         "current values for the condition");
    sem_post(&call->done);
    nodei_write_call_free(call);
}

static void start_write(struct nodei_ticket *ticket, bool is_refused)
{
    struct nodei_write_call *call = BASE_CONTAINER(ticket, struct nodei_write_call, ticket);
    if (is_refused)
        write_done(&call->write);
    else
        nodei_write_start(call->cluster, &call->write);
}

static void submit_write(struct net_task *task)
{
    nodei_ticket_submit(&BASE_CONTAINER(task, struct nodei_write_call, task)->ticket);
}

static struct nodei_write_call *write_call_new(struct node_cluster *cluster)
{
    struct nodei_write_call *call = calloc(1, sizeof *call);
    if (!call)
        return NULL;
    call->cluster = cluster;
    call->task.run = submit_write;
    atomic_init(&call->refs, 1);
    base_buf_init(&call->current, SIZE_MAX / 2);
    sem_init(&call->done, 0, 0);
    return call;
}

/* Sets write->spec to `spec` with a reference to its bytes or a copy of them, because the caller
 * may return before the write completes. */
static int retain_write_bytes(struct repl_write *write, const struct model_write *spec,
                              struct base_err *err)
{
    struct base_buf bytes;
    write->spec = *spec;
    if (spec->bytes && !spec->condition.len) {
        write->spec.bytes = base_shared_acquire(spec->bytes);
        return BASE_OK;
    }

    write->spec.bytes = NULL;
    base_buf_init_shared(&bytes, SIZE_MAX / 2);
    int rc = base_buf_reserve(&bytes, spec->mutations.len + spec->condition.len);
    if (rc != BASE_OK)
        return base_err_explain(err, rc, "write");

    rc = base_buf_put_slice(&bytes, spec->mutations);
    write->spec.mutations = base_buf_view(&bytes);
    if (rc == BASE_OK)
        rc = base_buf_put_slice(&bytes, spec->condition);
    BASE_ASSERT(rc == BASE_OK); /* the capacity was reserved above */
    write->spec.condition =
        base_slice(bytes.data + spec->mutations.len, bytes.len - spec->mutations.len);
    write->spec.bytes = base_buf_share(&bytes);
    return BASE_OK;
}

/* Always succeeds, because the replicas check the table themselves. */
static int check_table(struct node_session *session, const struct model_table *table, bool *durable,
                       struct base_err *err)
{
    (void)session, (void)table, (void)err;
    *durable = true;
    return BASE_OK;
}

/* Posts one attempt at a write and waits for it. `timeout_ns` is 0 for the configured timeout.
 * Returns UNKNOWN if the session is interrupted. */
static int write_once(struct node_session *session, const struct model_table *table,
                      const struct model_write *spec, uint64_t timeout_ns, struct base_buf *current,
                      struct base_err *err)
{
    struct node_cluster *cluster = session->node->cluster;
    struct nodei_write_call *call = session->backend.write_call;
    if (!call)
        call = session->backend.write_call = write_call_new(cluster);
    if (!call)
        return base_err_no_memory(err, "write");

    base_buf_reset(&call->current);
    call->write = (struct repl_write){.timeout_ns = timeout_ns, .done = write_done};
    BASE_TRY(retain_write_bytes(&call->write, spec, err));
    call->write.spec.is_synced |= session->policy.is_synced;

    struct base_reader in = base_reader(spec->mutations);
    struct model_mutation first = {0};
    const bool has_table = model_mutation_decode(&in, &first);
    nodei_ticket_init(&call->ticket, session, has_table ? &first.table_id : NULL,
                      spec->condition.len ? NODEI_TICKET_PAXOS : NODEI_TICKET_WRITE,
                      &call->write.outcome, start_write);

    /* The loop holds its own reference, so that an interrupted caller can abandon the call. */
    discard_signals(&call->done);
    atomic_fetch_add(&call->refs, 1);
    net_loop_post_awaited(cluster->loop, &call->task);
    if (!await_signal(&call->done, cluster, session)) {
        session->backend.write_call = NULL;
        nodei_write_call_free(call);
        return base_err_set(err, BASE_E_UNKNOWN,
                            "interrupted while waiting for replicas: the write may still take "
                            "effect; retrying it %s",
                            nodei_is_counter_write(session, table, spec)
                                ? "may update the counter twice"
                                : "with the same values is safe");
    }

    base_shared_release(call->write.spec.bytes);
    call->write.spec.bytes = NULL;
    int rc = nodei_copy_error(&call->write.outcome, err);
    if (rc == BASE_E_CONDITION && current &&
        base_buf_put_slice(current, base_buf_view(&call->current)) != BASE_OK)
        rc = base_err_set(err, BASE_E_NOMEM,
                          "nothing was written; out of memory while returning the current values "
                          "for the condition");
    return rc;
}

/* Refreshes the members' liveness and repeats a plain write that too few replicas acknowledged, if
 * enough time is left before `deadline_ns`. Returns OK if the second attempt succeeds, and
 * otherwise TIMEOUT. The second attempt's own error is not reported, because it might say that
 * nothing was written although the first attempt took effect. */
static int repeat_write(struct node_session *session, const struct model_table *table,
                        const struct model_write *spec, uint64_t deadline_ns)
{
    struct base_clock *clock = session->node->clock;
    if (base_clock_mono(clock).ns + REPEAT_TIME_MIN_NS > deadline_ns ||
        !nodei_prepare_write_retry(session, BASE_E_TIMEOUT))
        return BASE_E_TIMEOUT;
    const uint64_t now_ns = base_clock_mono(clock).ns;
    const uint64_t left_ns = now_ns < deadline_ns ? deadline_ns - now_ns : 1;
    return write_once(session, table, spec, left_ns, NULL, NULL) == BASE_OK ? BASE_OK
                                                                            : BASE_E_TIMEOUT;
}

/* Returns whether the session's last write is idempotent and has met an overloaded replica. */
static bool is_partly_refused(const struct node_session *session)
{
    const struct nodei_write_call *call = session->backend.write_call;
    const struct repl_outcome *outcome = call ? &call->write.outcome : NULL;
    return outcome && outcome->repeat_safe && outcome->failures &&
           outcome->failed[0].rc == BASE_E_OVERLOADED;
}

/* Implements node_backend.write. A coordinator-only node learns from its contact points which
 * members are alive, and sends nothing to those reported dead. That report can be out of date, for
 * example during a rolling restart, so a write can fail although enough replicas are up. After
 * UNAVAILABLE, or a timeout of a write that is safe to repeat, the node therefore fetches the
 * liveness again and repeats the write (docs/design/membership.md#liveness-in-sql-clients). */
static int write_with_retry(struct node_session *session, const struct node_write_request *write,
                            struct base_err *err)
{
    const struct model_table *table = write->table;
    const struct model_write *spec = write->spec;
    struct node *node = session->node;
    BASE_TRY(nodei_cluster_wait(node, session, err));
    const uint64_t began_ns = node->coordinator_only ? base_clock_mono(node->clock).ns : 0;
    const uint64_t timeout_ns = session->policy.timeout_ms * UINT64_C(1000000);
    int rc = write_once(session, table, spec, timeout_ns, write->current, err);
    if (rc == BASE_E_UNAVAILABLE && nodei_prepare_write_retry(session, rc))
        rc = write_once(session, table, spec, timeout_ns, write->current, err);
    if (rc == BASE_E_TIMEOUT && node->coordinator_only && !timeout_ns &&
        session->backend.write_call->write.outcome.repeat_safe)
        rc = repeat_write(session, table, spec, began_ns + node->settings.write_request_timeout_ns);

    /* Another replica may have applied the write, so no later error may replace UNKNOWN. */
    for (struct node_backoff retries = {0};
         rc == BASE_E_UNKNOWN && is_partly_refused(session) && node_await_retry(session, &retries);)
        if (write_once(session, table, spec, 0, NULL, NULL) == BASE_OK)
            rc = BASE_OK;

    if (rc == BASE_OK)
        base_err_clear(err);
    return rc;
}

/* Asynchronous writes. */

struct async {
    struct net_task task;
    struct node_cluster *cluster;
    struct repl_write write;
    struct node_async_write *parent;
};

static void async_done(struct repl_write *write)
{
    struct async *async = BASE_CONTAINER(write, struct async, write);
    struct node_async_write *parent = async->parent;
    nodei_write_check_dropped(async->cluster->node, write);
    parent->rc = nodei_copy_error(&write->outcome, &parent->err);
    parent->done(parent);
}

static void async_start(struct net_task *task)
{
    struct async *async = BASE_CONTAINER(task, struct async, task);
    nodei_write_start(async->cluster, &async->write);
}

int node_write_start(struct node *node, struct node_async_write *write, struct base_err *err)
{
    struct async *async = (struct async *)write->space;
    _Static_assert(sizeof *async <= sizeof write->space,
                   "node_async_write.space is too small for struct async");
    if (!node->cluster)
        return base_err_set(err, BASE_E_INVALID, "this node does not belong to a cluster");

    BASE_TRY(nodei_cluster_wait(node, NULL, err));
    *async = (struct async){
        .task.run = async_start,
        .cluster = node->cluster,
        .parent = write,
        .write = {.spec = write->spec, .done = async_done},
    };

    if (nodei_cluster_is_on_loop(node->cluster))
        async_start(&async->task);
    else
        node_cluster_post(node->cluster, &async->task);
    return BASE_OK;
}

/* Schema changes. */

static void change_done(struct repl_change *repl_change)
{
    struct node_change *change = BASE_CONTAINER(repl_change, struct node_change, repl);
    change->done(change);
}

/* Starts the change, or tries again shortly if the loop has not yet reached the epoch that the
 * change was built from. That can happen because the thread that makes a new schema durable
 * publishes it to sessions shortly before the loop adopts it. Starting at once would validate the
 * change against the previous schema. The wait ends at `wait_limit_ns` or when the node closes. */
static void try_start_change(struct node_change *change)
{
    struct node_cluster *cluster = change->cluster;
    uint64_t now = net_loop_now(cluster->loop).ns;
    bool early = change->repl.change->expected_epoch > repl_epoch(cluster->repl);
    if (early && now < change->wait_limit_ns && !cluster->close_deadline_ns) {
        cluster->changes_waiting++;
        net_loop_arm(cluster->loop, &change->timer, CHANGE_RETRY_NS);
    } else {
        repl_change_start(cluster->repl, &change->repl); /* CLOSED if the node is closing */
    }
}

static void retry_change(struct net_timer *timer)
{
    struct node_change *change = BASE_CONTAINER(timer, struct node_change, timer);
    BASE_ASSERT(change->cluster->changes_waiting > 0);
    change->cluster->changes_waiting--;
    try_start_change(change);
}

void node_change_start(struct node *node, struct node_change *change,
                       const struct model_change *spec)
{
    struct node_cluster *cluster = node->cluster;
    change->cluster = cluster;
    change->repl = (struct repl_change){.change = spec, .agreed = true, .done = change_done};
    change->timer = (struct net_timer){.fired = retry_change};
    change->wait_limit_ns = net_loop_now(cluster->loop).ns + node->settings.metadata_timeout_ns;
    try_start_change(change);
}

struct change_call {
    struct nodei_loop_call loop;
    const struct model_change *spec;
    struct node_change change;
};

static void change_call_done(struct node_change *change)
{
    sem_post(&BASE_CONTAINER(change, struct change_call, change)->loop.done);
}

static void change_call_start(struct net_task *task)
{
    struct change_call *call = BASE_CONTAINER(task, struct change_call, loop.task);
    node_change_start(call->loop.cluster->node, &call->change, call->spec);
}

/* Implements node_backend.change. The wait cannot be interrupted, because the loop uses the
 * caller's memory until the change ends. The change has its own timeout. */
static int change_schema(struct node *node, const struct model_change *change, struct base_err *err)
{
    struct change_call call = {
        .loop.task.run = change_call_start, .spec = change, .change.done = change_call_done};
    nodei_call_on_loop(node->cluster, &call.loop);
    return nodei_copy_error(&call.change.repl.outcome, err);
}

/* Reads. */

struct cluster_pages {
    struct node_pages pages;
    struct net_task first_task, next_task, ahead_task;
    struct nodei_loop_call closing;
    struct node_cluster *cluster;
    struct node_session *session;
    struct nodei_ticket ticket; /* for the first page */
    struct repl_read read;
    struct model_read cmd;
    sem_t done;
    bool open; /* the loop may still reference the read */
    /* Set by the loop when it has closed the read after the last page. */
    bool is_closed_by_loop;
    struct base_buf last;      /* holds the last page (invariant 3) */
    bool is_grouped, is_extra; /* invariants 5 and 6 */
    uint64_t size_bytes_max;   /* the caller's page size, for pages after the first */
    uint64_t taken_count;      /* pages that the consumer has received */
    bool may_repeat;           /* the first page is awaited, and is requested again if it is shed */
    bool may_fetch_ahead, is_fetching_ahead; /* invariant 7 */
    struct base_buf current; /* holds the consumer's page while the next one is being fetched */
};

static struct cluster_pages *cluster_pages_of(struct node_pages *pages)
{
    return BASE_CONTAINER(pages, struct cluster_pages, pages);
}

/* Wakes the session when a page has arrived. Runs on the loop's thread, and closes the read there
 * after a small last page (invariant 3). */
static void page_done(struct repl_read *read)
{
    struct cluster_pages *p = BASE_CONTAINER(read, struct cluster_pages, read);
    nodei_ticket_end(&p->ticket, true);
    if (!read->more && read->page.len <= LAST_PAGE_BYTES) {
        const struct base_slice page = read->page;
        repl_read_take_page(read, &p->last);
        repl_read_close(p->cluster->repl, read);
        read->page = page;
        p->is_closed_by_loop = true;
    }
    sem_post(&p->done);
}

static void start_reads(struct nodei_ticket *ticket, bool is_refused)
{
    struct cluster_pages *p = BASE_CONTAINER(ticket, struct cluster_pages, ticket);
    if (is_refused) {
        p->read.page = p->read.end_pkey = p->read.end_ckey = (struct base_slice){0};
        p->read.more = false;
        page_done(&p->read);
        return;
    }

    while (p) { /* the session may reuse a read as soon as it has started */
        struct cluster_pages *next =
            p->pages.next_in_group ? cluster_pages_of(p->pages.next_in_group) : NULL;
        repl_read_start(p->cluster->repl, &p->read);
        p = next;
    }
}

static void run_first_page_task(struct net_task *task)
{
    nodei_ticket_submit(&BASE_CONTAINER(task, struct cluster_pages, first_task)->ticket);
}

static void run_next_page_task(struct net_task *task)
{
    struct cluster_pages *p = BASE_CONTAINER(task, struct cluster_pages, next_task);
    const bool is_narrow = p->cmd.takes_batches && !p->cmd.pkey.len && !p->cmd.filter_count &&
                           p->read.page.len < p->read.page_rows_max * NARROW_ROW_BYTES;
    if (p->read.page_rows_max != NODEI_SEGMENT_PAGE_ROWS &&
        (p->read.page_rows_max >= PAGE_ROWS || p->cmd.filter_count))
        p->read.page_rows_max =
            p->read.block_rows > PAGE_ROWS / 4 * 3 || is_narrow ? BLOCK_PAGE_ROWS : PAGE_ROWS;
    repl_read_next(p->cluster->repl, &p->read);
}

/* Requests the next page while the consumer is still reading the present one, whose bytes stay in
 * place. The consumer has finished with the earlier page in `current`. */
static void run_ahead_task(struct net_task *task)
{
    struct cluster_pages *p = BASE_CONTAINER(task, struct cluster_pages, ahead_task);
    repl_read_take_page(&p->read, &p->current);
    run_next_page_task(&p->next_task);
}

static void run_close_task(struct net_task *task)
{
    struct cluster_pages *p = BASE_CONTAINER(task, struct cluster_pages, closing.task);
    nodei_ticket_end(&p->ticket, false);
    repl_read_close(p->cluster->repl, &p->read);
    sem_post(&p->closing.done);
}

static void post_page_request(struct cluster_pages *p, struct net_task *task)
{
    discard_signals(&p->done);
    net_loop_post_awaited(p->cluster->loop, task);
}

/* Implements node_backend.submit_reads. */
static void submit_reads(struct node_session *session)
{
    struct nodei_read_group *group = &session->backend.read_group;
    if (!group->first)
        return;
    struct cluster_pages *p = cluster_pages_of(group->first);
    group->first = group->last = NULL;

    /* A group and the segments of a scan belong to a statement that is already running. */
    const bool may_wait = !p->pages.next_in_group && !p->taken_count;
    const enum nodei_ticket_kind kind = p->cmd.pkey.len ? NODEI_TICKET_READ
                                        : p->cmd.filter_count && !p->cmd.no_index
                                            ? NODEI_TICKET_LOOKUP
                                            : NODEI_TICKET_SCAN;
    nodei_ticket_init(&p->ticket, session, may_wait ? &p->cmd.table_id : NULL, kind,
                      &p->read.outcome, start_reads);
    post_page_request(p, &p->first_task);
}

/* Requests the first page, now or with the session's open group. */
static void request_first_page(struct cluster_pages *p)
{
    struct nodei_read_group *group = &p->session->backend.read_group;
    p->is_closed_by_loop = false;
    discard_signals(&p->done);
    nodei_group_add(group, &p->pages);
    if (!group->is_open)
        submit_reads(p->session);
}

static int request_page(struct node_pages *pages, struct base_err *err)
{
    struct cluster_pages *p = cluster_pages_of(pages);
    (void)err;
    if (!p->is_fetching_ahead)
        post_page_request(p, &p->next_task);
    p->is_fetching_ahead = false;
    return BASE_OK;
}

static int take_page(struct node_pages *pages, struct base_slice *page, bool *more,
                     struct base_err *err)
{
    struct cluster_pages *p = cluster_pages_of(pages);
    struct node_backoff retries = {0};

    for (bool repeats = true; repeats;) {
        submit_reads(p->session);
        if (!await_signal(&p->done, p->cluster, p->session))
            return base_err_set(err, BASE_E_INTERRUPTED, "interrupted");
        if (p->is_grouped)
            nodei_group_note_result(&p->session->backend.read_group, p->cmd.table_id,
                                    p->read.outcome.rc == BASE_OK && p->is_closed_by_loop);
        repeats = p->read.outcome.rc == BASE_E_OVERLOADED && p->is_closed_by_loop &&
                  p->may_repeat && (p->is_extra || node_await_retry(p->session, &retries));
        if (p->is_extra)
            p->cmd.size_bytes_max = p->size_bytes_max;
        p->is_grouped = p->is_extra = false;
        if (repeats)
            request_first_page(p);
    }

    p->may_repeat = false;
    pages->dead.tombstones += p->read.skipped_tombstones;
    p->read.skipped_tombstones = 0;

    *page = p->read.page;
    *more = p->read.more;
    pages->end_pkey = p->read.end_pkey;
    pages->end_ckey = p->read.end_ckey;
    const int rc = nodei_copy_error(&p->read.outcome, err);
    p->is_fetching_ahead = ++p->taken_count > 1 && *more && p->may_fetch_ahead;
    if (p->is_fetching_ahead)
        node_cluster_post(p->cluster, &p->ahead_task);
    return rc;
}

/* Closes the read. If a page is in flight, the close task runs after its request and cancels it,
 * and `done` is not called again. */
static void close_pages(struct node_pages *pages)
{
    struct cluster_pages *p = cluster_pages_of(pages);
    if (!p->open)
        return;
    submit_reads(p->session);
    const bool is_in_flight =
        (pages->is_page_requested || p->is_fetching_ahead) && sem_trywait(&p->done) != 0;
    if (is_in_flight || !p->is_closed_by_loop)
        nodei_call_on_loop(p->cluster, &p->closing);

    /* The loop has now finished with both buffers. */
    base_buf_fini(&p->current);
    base_buf_free_if_large(&p->last, LAST_PAGE_BYTES);
    p->open = false;
}

static void free_pages(struct node_pages *pages)
{
    struct cluster_pages *p = cluster_pages_of(pages);
    BASE_ASSERT(!p->open);
    sem_destroy(&p->done);
    base_buf_fini(&p->last);
    free(p);
}

static const struct node_pages_ops pages_ops = {request_page, take_page, close_pages, free_pages};

static struct cluster_pages *pages_new(struct node_session *session)
{
    struct cluster_pages *p = calloc(1, sizeof *p);
    if (!p)
        return NULL;
    node_pages_init(&p->pages, &pages_ops);
    p->cluster = session->node->cluster;
    p->session = session;
    p->read.cmd = &p->cmd;
    p->read.done = page_done;
    p->first_task.run = run_first_page_task;
    p->next_task.run = run_next_page_task;
    p->ahead_task.run = run_ahead_task;
    p->closing.task.run = run_close_task;
    sem_init(&p->done, 0, 0);
    base_buf_init(&p->last, SIZE_MAX / 2);
    base_buf_init(&p->current, SIZE_MAX / 2);
    return p;
}

static struct node_pages *open_segment(struct node_pages *pages, const struct model_read *cmd)
{
    const struct cluster_pages *whole = cluster_pages_of(pages);
    struct cluster_pages *p = pages_new(whole->session);
    if (!p)
        return NULL;

    p->cmd = *cmd;
    p->read.table = whole->read.table;
    p->read.timeout_ns = whole->read.timeout_ns;
    p->read.replica = whole->read.replica;
    p->read.consistency = whole->read.consistency;
    p->read.page_rows_max = NODEI_SEGMENT_PAGE_ROWS;
    p->taken_count = 1;                       /* invariant 7 */
    p->may_repeat = pages->segments_max == 1; /* invariant 3 of segments.c */
    p->open = p->may_fetch_ahead = true;

    node_pages_begin(&p->pages, false);
    request_first_page(p);
    return &p->pages;
}

/* Requests the first page without waiting for it. The consumer enforces the limits of `cmd`; here
 * they only determine how much is fetched. */
static int open_pages(struct node_session *session, const struct model_table *table,
                      const struct model_read *cmd, int consistency, struct node_stream *stream,
                      struct base_err *err)
{
    BASE_TRY(nodei_cluster_wait(session->node, session, err));
    struct cluster_pages *p = stream->pages ? cluster_pages_of(stream->pages) : pages_new(session);
    if (!p)
        return base_err_no_memory(err, "read");
    stream->pages = &p->pages;

    BASE_ASSERT(!p->open);
    const bool has_writes = stream->txn && stream->txn->count;
    p->cmd = *cmd;
    p->cmd.row_limit = UINT64_MAX;
    p->cmd.partition_row_limit = has_writes ? UINT64_MAX : cmd->partition_row_limit;
    if ((has_writes && cmd->no_index) || (stream->raw && !cmd->omits_values) || cmd->times)
        p->cmd.columns = NULL; /* the reader merges the rows, or needs the times of all cells */

    /* An index lookup counts only matching rows, so the limit can size its first page too. */
    const bool filtered = cmd->filter_count > 0 && (cmd->pkey.len || cmd->no_index);
    p->read.table = table;
    p->read.timeout_ns = session->policy.timeout_ms * UINT64_C(1000000);
    p->read.replica = session->policy.replica;
    p->read.skipped_tombstones = 0;
    p->read.consistency = nodei_get_read_consistency(table, cmd, consistency);
    p->read.page_rows_max = !filtered && cmd->row_limit < PAGE_ROWS ? cmd->row_limit : PAGE_ROWS;

    p->is_grouped = session->backend.read_group.is_open;
    p->is_extra = p->is_grouped && session->open_reads >= READS_AHEAD;
    if (p->is_grouped && cmd->live_only && !filtered)
        p->cmd.row_limit = cmd->row_limit; /* so that the first page is the last (invariant 3) */
    p->size_bytes_max = cmd->size_bytes_max;
    if (p->is_extra && cmd->size_bytes_max > LAST_PAGE_BYTES)
        p->cmd.size_bytes_max = LAST_PAGE_BYTES;

    p->pages.cmd = nodei_read_is_unlimited(cmd) ? &p->cmd : NULL;
    p->pages.open_segment = open_segment;
    p->pages.segments_max = NODEI_SEGMENTS_MAX;
    p->taken_count = 0;
    p->may_repeat = true;
    p->may_fetch_ahead = cmd->row_limit == UINT64_MAX;
    p->is_fetching_ahead = false;
    p->open = true;
    node_pages_begin(&p->pages, cmd->reversed);
    request_first_page(p);
    return BASE_OK;
}

static int read_from_cluster(struct node_session *session, const struct model_table *table,
                             struct model_read *cmd, int consistency, struct node_stream *stream,
                             struct base_err *err)
{
    return node_pages_read(session, table, cmd, consistency, stream, open_pages, err);
}

/* Change logs. */

struct posted_log_call {
    struct repl_log_call call;
    struct base_buf request, response;
};

/* Calls that a session posts to the loop together. Like a write, the batch has its own copy of
 * their bytes and is freed by the last to release it (invariant 1). */
struct log_batch {
    struct net_task task;
    struct node_cluster *cluster;
    sem_t done;
    atomic_int refs;
    size_t count, pending;
    struct posted_log_call calls[];
};

static void release_log_batch(struct log_batch *batch)
{
    if (atomic_fetch_sub(&batch->refs, 1) > 1)
        return;
    for (size_t i = 0; i < batch->count; i++) {
        base_buf_fini(&batch->calls[i].request);
        base_buf_fini(&batch->calls[i].response);
    }
    sem_destroy(&batch->done);
    free(batch);
}

static void count_finished_call(struct log_batch *batch)
{
    BASE_ASSERT(batch->pending > 0);
    if (--batch->pending)
        return;
    sem_post(&batch->done);
    release_log_batch(batch);
}

static void on_log_call_done(struct repl_log_call *call)
{
    count_finished_call(call->ctx);
}

static void start_log_calls(struct net_task *task)
{
    struct log_batch *batch = BASE_CONTAINER(task, struct log_batch, task);
    batch->pending = batch->count + 1; /* keeps the batch alive during the loop */
    for (size_t i = 0; i < batch->count; i++)
        repl_log_call_start(batch->cluster->repl, &batch->calls[i].call);
    count_finished_call(batch);
}

static struct log_batch *new_log_batch(struct node_cluster *cluster,
                                       const struct node_log_call *calls, size_t count)
{
    struct log_batch *batch = calloc(1, sizeof *batch + count * sizeof batch->calls[0]);
    if (!batch)
        return NULL;

    batch->task.run = start_log_calls;
    batch->cluster = cluster;
    sem_init(&batch->done, 0, 0);
    atomic_init(&batch->refs, 1);

    for (size_t i = 0; i < count; i++) {
        struct posted_log_call *posted = &batch->calls[batch->count++];
        base_buf_init(&posted->request, SIZE_MAX / 2);
        base_buf_init(&posted->response, SIZE_MAX / 2);
        if (base_buf_put_slice(&posted->request, calls[i].request) != BASE_OK) {
            release_log_batch(batch);
            return NULL;
        }
        posted->call = (struct repl_log_call){.host_id = calls[i].host_id,
                                              .request = base_buf_view(&posted->request),
                                              .response = &posted->response,
                                              .done = on_log_call_done,
                                              .ctx = batch};
    }
    return batch;
}

/* Waits until this node has caught up with an epoch that a peer has reported. */
static int await_epoch(struct node_session *session, uint64_t epoch, struct base_err *err)
{
    struct node *node = session->node;
    const uint64_t end_ns = base_clock_mono(node->clock).ns + node->settings.metadata_timeout_ns;
    while (node_schema_epoch(node) < epoch) {
        if (nodei_interrupted(session))
            return base_err_set(err, BASE_E_INTERRUPTED, "interrupted");
        if (base_clock_mono(node->clock).ns > end_ns)
            return base_err_set(err, BASE_E_UNAVAILABLE,
                                "this node has not received the latest schema yet; retry");
        usleep(CHANGE_RETRY_NS / 1000);
    }
    return BASE_OK;
}

static int call_logs_once(struct node_session *session, struct node_log_call *calls, size_t count,
                          struct base_err *err)
{
    struct log_batch *batch = new_log_batch(session->node->cluster, calls, count);
    uint64_t epoch = 0;
    if (!batch)
        return base_err_no_memory(err, NULL);

    /* The loop holds its own reference, so that an interrupted caller can abandon the batch. */
    atomic_fetch_add(&batch->refs, 1);
    node_cluster_post(batch->cluster, &batch->task);
    int rc = await_signal(&batch->done, batch->cluster, session)
                 ? BASE_OK
                 : base_err_set(err, BASE_E_INTERRUPTED, "interrupted");

    for (size_t i = 0; rc == BASE_OK && i < count; i++) {
        const struct repl_log_call *call = &batch->calls[i].call;
        calls[i].rc = call->rc;
        epoch = call->epoch > epoch ? call->epoch : epoch;
        if (base_buf_set(calls[i].response, call->rc == BASE_OK
                                                ? base_buf_view(call->response)
                                                : base_slice_str(call->err.text)) != BASE_OK)
            rc = base_err_no_memory(err, NULL);
    }

    release_log_batch(batch);
    return rc == BASE_OK ? await_epoch(session, epoch, err) : rc;
}

/* Implements node_backend.call_logs. A coordinator-only node repeats the calls to members that it
 * considered down, after fetching their liveness again. */
static int call_logs(struct node_session *session, struct node_log_call *calls, size_t count,
                     struct base_err *err)
{
    bool is_refreshed = false;
    BASE_TRY(nodei_cluster_wait(session->node, session, err));
    BASE_TRY(call_logs_once(session, calls, count, err));
    for (size_t i = 0; i < count; i++) {
        if (calls[i].rc != BASE_E_UNAVAILABLE)
            continue;
        if (!is_refreshed && !(is_refreshed = nodei_refresh_liveness(session)))
            break;
        BASE_TRY(call_logs_once(session, &calls[i], 1, err));
    }
    return BASE_OK;
}

static void report_on_loop(void *line, struct repl *repl)
{
    repl_report_statement(repl, *(struct base_slice *)line);
}

static bool relay_statement(struct node_session *session, struct base_slice line, bool may_wait)
{
    (void)may_wait;
    return session->node->coordinator_only &&
           node_run_on_loop(session->node, report_on_loop, &line, NULL) == BASE_OK;
}

static void request_sizes_on_loop(void *ctx, struct repl *repl)
{
    (void)ctx;
    repl_request_sizes(repl);
}

static void request_sizes(struct node_session *session)
{
    (void)!node_run_on_loop(session->node, request_sizes_on_loop, NULL, NULL);
}

/* Polls of the members. */

struct poll_call {
    struct nodei_loop_call loop;
    struct repl_poll poll;
};

static void finish_poll(struct repl_poll *poll)
{
    sem_post(&BASE_CONTAINER(poll, struct poll_call, poll)->loop.done);
}

static void start_poll(struct net_task *task)
{
    struct poll_call *call = BASE_CONTAINER(task, struct poll_call, loop.task);
    repl_poll_members(call->loop.cluster->repl, &call->poll);
}

static struct repl_poll poll_members(struct node_session *session)
{
    enum { POLL_TIMEOUT_NS = 2000000000 };
    struct poll_call call = {.loop.task.run = start_poll,
                             .poll = {.timeout_ns = POLL_TIMEOUT_NS, .done = finish_poll}};
    nodei_call_on_loop(session->node->cluster, &call.loop);
    return call.poll;
}

static int discover_table(struct node_session *session, const char *keyspace, const char *name,
                          struct base_err *err)
{
    (void)keyspace, (void)name;
    const struct repl_poll poll = poll_members(session);
    if (poll.missing > 0)
        return base_err_set(err, BASE_E_UNAVAILABLE, "no majority of the nodes responded");
    return await_epoch(session, poll.epoch, err);
}

static int read_time(struct node_session *session, int64_t *now_us, struct base_err *err)
{
    *now_us = poll_members(session).time_us;
    return *now_us ? BASE_OK : base_err_set(err, BASE_E_UNAVAILABLE, "no node reported the time");
}

/* Leaders. */

struct leader_call {
    struct nodei_loop_call loop;
    struct repl_leader_call call;
};

static void finish_leader_call(struct repl_leader_call *call)
{
    sem_post(&BASE_CONTAINER(call, struct leader_call, call)->loop.done);
}

static void start_leader_call(struct net_task *task)
{
    struct leader_call *c = BASE_CONTAINER(task, struct leader_call, loop.task);
    repl_leader_call_start(c->loop.cluster->repl, &c->call);
}

static int call_leader(struct node_session *session, const struct node_leader_call *call,
                       struct base_err *err)
{
    BASE_TRY(nodei_cluster_wait(session->node, session, err));
    struct leader_call c = {
        .loop = {.task.run = start_leader_call, .is_background = call->is_background},
        .call = {.table_id = call->head->id,
                 .epoch = call->epoch,
                 .replica = session->policy.replica - 1,
                 .timeout_ns = session->policy.timeout_ms * UINT64_C(1000000),
                 .request = call->request,
                 .reply = call->reply,
                 .done = finish_leader_call}};
    nodei_call_on_loop(session->node->cluster, &c.loop);

    base_err_copy(err, &c.call.result);
    return c.call.result.code;
}

const struct node_backend nodei_backend_cluster = {
    .reads_ahead = READS_AHEAD,
    .evaluates_remotely = true,
    .wait = nodei_cluster_wait,
    .check_table = check_table,
    .check_available = nodei_check_available_in_cluster,
    .availability_ttl_ns = NODEI_LOCAL_AVAILABILITY_TTL_NS,
    .write = write_with_retry,
    .transact = nodei_transact_in_cluster,
    .read = read_from_cluster,
    .submit_reads = submit_reads,
    .release_stream = node_pages_release_stream,
    .change = change_schema,
    .sync = nodei_sync_store,
    .call_logs = call_logs,
    .relay_statement = relay_statement,
    .request_sizes = request_sizes,
    .discover_table = discover_table,
    .read_time = read_time,
    .call_leader = call_leader,
};
