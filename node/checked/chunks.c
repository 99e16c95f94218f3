/* The chunks of unlogged mode (chunks.h). Every backend's write blocks, so a chunk that overlaps
 * with the session's work has a thread and an internal session of its own.
 *
 * Invariants:
 *  1. A session has at most one unfinished chunk, and finishes it before it reads or commits.
 *  2. In the state CHUNK_IN_FLIGHT, the chunk's thread owns `sender`, `rc` and `err`, and only
 *     reads `spec`. The session's thread touches none of them. The threads share `is_cancelled` and
 *     `ended`, so no lock is needed. The other members belong to the session's thread. */
#include "node/checked/chunks.h"

#include <semaphore.h>
#include <time.h>

#include "model/row/mutation.h"
#include "node/backend/backend.h"
#include "node/client.h"
#include "node/core/core.h"
#include "node/os/host.h"
#include "node/session/outcome.h"
#include "node/session/session.h"

#define POLL_NS 10000000L /* an interrupt is noticed after so long */
#define RETRY_TIMEOUTS 15
#define STACK_BYTES ((size_t)1 << 20)

struct nodei_chunk {
    /* start_chunk() enters the second state, and join_thread() returns to the first. */
    enum {
        CHUNK_IDLE,      /* it has no thread; between calls, this means that it has failed */
        CHUNK_IN_FLIGHT, /* its thread has been started and not yet joined */
    } state;
    struct node_session *sender; /* the internal session of the thread */
    struct model_write spec;     /* holds a reference to its bytes */
    pthread_t thread;
    atomic_bool is_cancelled;
    sem_t ended; /* is posted once `rc` and `err` are set */
    int rc;
    struct base_err err;
};

size_t nodei_fit_chunk(const struct node_session *session, size_t size)
{
    const uint64_t quarter = session->checks.cluster_size_max / 4;
    return quarter && quarter < size ? (size_t)quarter : size;
}

/* Returns how long the session repeats a request. One with a timeout of its own repeats none. */
static uint64_t get_retry_period_ns(const struct node_session *session)
{
    if (session->txn.open && node_session_is_batch_unlogged(session))
        return RETRY_TIMEOUTS * session->node->settings.write_request_timeout_ns;
    return node_is_standalone(session->node) || session->policy.timeout_ms
               ? 0
               : nodei_get_busy_timeout_ns(session);
}

bool node_await_retry(const struct node_session *session, struct node_backoff *retries)
{
    return node_back_off(retries, get_retry_period_ns(session), session->interrupted,
                         session->interrupt_ctx);
}

/* Sends an idempotent write until it succeeds, or fails for another reason than load. The first
 * attempt may have taken effect, so later errors do not replace its own. */
static int send_with_retries(struct node_session *session, const struct node_write_request *write,
                             struct base_err *err)
{
    struct node_backoff retries = {0};
    const int rc = nodei_txn_send(session, write, err);
    int last = rc;

    /* Replicas that have been too slow to respond may then count as down for a while. */
    while ((last == BASE_E_TIMEOUT || last == BASE_E_UNKNOWN ||
            (last == BASE_E_UNAVAILABLE && rc != last)) &&
           node_await_retry(session, &retries))
        last = nodei_txn_send(session, write, &(struct base_err){0});

    if (last == BASE_OK)
        base_err_clear(err);
    return last == BASE_OK ? BASE_OK : rc;
}

static bool is_cancelled(void *chunk)
{
    return atomic_load(&((struct nodei_chunk *)chunk)->is_cancelled);
}

/* Runs on the chunk's thread. */
static void *run_chunk(void *arg)
{
    struct nodei_chunk *c = arg;
    const struct node_write_request write = {.spec = &c->spec, .durable = true};
    c->rc = send_with_retries(c->sender, &write, &c->err);
    sem_post(&c->ended);
    return NULL;
}

/* Begins to send a copy of `spec`. Returns false if resources are lacking. */
static bool start_chunk(struct node_session *session, const struct model_write *spec)
{
    struct nodei_chunk *c = session->checked.chunk = calloc(1, sizeof *c);
    struct base_buf bytes;
    if (!c)
        return false;

    sem_init(&c->ended, 0, 0);
    base_buf_init_shared(&bytes, SIZE_MAX / 2);
    if (base_buf_put_slice(&bytes, spec->mutations) == BASE_OK &&
        node_session_internal_new(session->node, &c->sender, NULL) == BASE_OK) {
        c->spec = *spec;
        c->spec.mutations = base_buf_view(&bytes);
        c->spec.bytes = base_buf_share(&bytes);
        c->sender->policy = session->policy;
        c->sender->txn.open = c->sender->unlogged = true;
        c->sender->interrupted = is_cancelled;
        c->sender->interrupt_ctx = c;
        if (node_thread_start(&c->thread, "ringlet-chunk", STACK_BYTES, run_chunk, c, NULL) ==
            BASE_OK)
            c->state = CHUNK_IN_FLIGHT;
    }

    base_buf_fini(&bytes);
    if (c->state == CHUNK_IDLE)
        nodei_discard_chunk(session);
    return session->checked.chunk != NULL;
}

int nodei_send_blind(struct node_session *session, const struct node_write_request *write,
                     struct base_err *err)
{
    const struct node *node = session->node;
    const struct nodei_txn *txn = &session->txn;
    BASE_ASSERT(!session->checked.chunk); /* invariant 1 */

    /* Only the buffer of unlogged mode is repeated, and only if it is idempotent. Counters are not,
     * and the node gives a write to a transactional table a new timestamp each time. */
    if (write->table || !node_session_is_batch_unlogged(session) || txn->counts ||
        txn->tally.transactional || txn->spill)
        return nodei_txn_send(session, write, err);

    /* The backend of a data directory may change at any time, so its chunks get no thread. */
    if (write->may_overlap && (node->coordinator_only || node->foreign) &&
        start_chunk(session, write->spec))
        return BASE_OK;
    return send_with_retries(session, write, err);
}

/* Waits until the chunk's thread has ended, and passes an interrupt on to it. */
static void join_thread(struct node_session *session, struct nodei_chunk *c)
{
    BASE_ASSERT(c->state == CHUNK_IN_FLIGHT);
    for (struct timespec until; sem_trywait(&c->ended) != 0;) {
        if (!is_cancelled(c) && nodei_interrupted(session))
            atomic_store(&c->is_cancelled, true);

        clock_gettime(CLOCK_REALTIME, &until);
        until.tv_sec += (until.tv_nsec + POLL_NS) / 1000000000;
        until.tv_nsec = (until.tv_nsec + POLL_NS) % 1000000000;
        if (sem_timedwait(&c->ended, &until) == 0)
            break;
    }

    pthread_join(c->thread, NULL);
    c->state = CHUNK_IDLE;
}

int nodei_finish_chunk(struct node_session *session, struct base_err *err)
{
    struct nodei_chunk *c = session->checked.chunk;
    if (BASE_LIKELY(!c))
        return BASE_OK;

    if (c->state == CHUNK_IN_FLIGHT) {
        join_thread(session, c);
    } else {
        base_err_clear(&c->err);
        c->rc = send_with_retries(
            session, &(struct node_write_request){.spec = &c->spec, .durable = true}, &c->err);
    }

    if (c->rc != BASE_OK) {
        base_err_copy(err, &c->err);
        return c->rc;
    }
    nodei_discard_chunk(session);
    return BASE_OK;
}

void nodei_discard_chunk(struct node_session *session)
{
    struct nodei_chunk *c = session->checked.chunk;
    session->checked.chunk = NULL;

    /* A forked child does not have the thread, which may have been changing the chunk. */
    if (!c || node_is_forked(session->node))
        return;

    if (c->state == CHUNK_IN_FLIGHT)
        join_thread(session, c);
    node_session_internal_free(c->sender);
    base_shared_release(c->spec.bytes);
    sem_destroy(&c->ended);
    free(c);
}
