/* Memory accounting and backpressure for native protocol clients, per connection, per client
 * address and per node.
 *
 * There are two pools. SERVERI_POOL_REQUESTS covers incoming messages and requests that have no
 * response yet. SERVERI_POOL_RESPONSES covers results under construction and unwritten responses.
 * An address may use its share of each pool, and a connection half of that share. A connection that
 * exceeds its own limit is `is_paused`. One that needs other connections to release memory `waits`
 * in the queue of its address.
 *
 * Invariants:
 *  1. The totals are exact. A connection's bytes count against its address and the node until it
 *     releases them. An address entry lives as long as any of its connections.
 *  2. Progress is always possible. A connection in a wait queue has no reservation, and one with a
 *     reservation waits only for running requests, which may be much larger than their messages.
 *     Admitted work thus depends only on the node and on clients that listener.c disconnects if
 *     they stall.
 *     A connection with no admitted work, or an address or node with no busy connection, may admit
 *     one message. A limit is therefore exceeded by at most that message.
 *  3. A waiting connection is not read, so the backlog stays in the client's socket. Capacity goes
 *     to the addresses round-robin, and within an address in FIFO order. A new message does not
 *     pass that queue, so short messages cannot starve a long one.
 *  4. A connection that holds and requests little never waits because of other connections. The
 *     limits can therefore be exceeded by EXEMPT_BYTES per connection, plus the size of one
 *     read. */
#include "node/cluster/service.h"
#include "server/native/native_private.h"

#include <stdio.h>

enum { SHARE_MIN = 128 << 10, EXEMPT_BYTES = 32 << 10 };

/* Addresses. */

/* Returns the limit in bytes for one address: `requested`, capped at `total`, or half of `total` if
 * `requested` is 0. The result is at least SHARE_MIN. */
static size_t compute_address_share(size_t total, uint64_t requested)
{
    size_t share = requested == 0 ? total / 2 : requested < total ? (size_t)requested : total;
    return share < SHARE_MIN ? SHARE_MIN : share;
}

void serveri_limits_init(struct serveri_native_limits *limits, const struct node_settings *s)
{
    *limits = (struct serveri_native_limits){0};
    limits->max[SERVERI_POOL_REQUESTS] = s->native_transport_max_request_data;
    limits->max[SERVERI_POOL_RESPONSES] = s->native_response_data_max;
    limits->share[SERVERI_POOL_REQUESTS] = compute_address_share(
        limits->max[SERVERI_POOL_REQUESTS], s->native_request_data_per_address_max);
    limits->share[SERVERI_POOL_RESPONSES] = compute_address_share(
        limits->max[SERVERI_POOL_RESPONSES], s->native_response_data_per_address_max);
    TAILQ_INIT(&limits->waiting);
    TAILQ_INIT(&limits->deferred);
}

void serveri_limits_fini(struct serveri_native_limits *limits)
{
    BASE_ASSERT(limits->addresses.count == 0 && TAILQ_EMPTY(&limits->waiting));
    base_hash_fini(&limits->addresses);
}

struct serveri_native_address *serveri_limits_acquire_address(struct serveri_native_limits *limits,
                                                              const char *text)
{
    const uint64_t hash = base_checksum(text, strlen(text));
    BASE_HASH_FOREACH_MATCH (struct serveri_native_address, a, &limits->addresses, hash, by_text) {
        if (strcmp(a->text, text) == 0) {
            a->refs++;
            return a;
        }
    }
    struct serveri_native_address *a = calloc(1, sizeof *a);
    if (!a)
        return NULL;
    snprintf(a->text, sizeof a->text, "%s", text);
    TAILQ_INIT(&a->waiting);
    base_hash_insert(&limits->addresses, &a->by_text, hash);
    a->refs = 1;
    return a;
}

void serveri_limits_release_address(struct serveri_native_limits *limits,
                                    struct serveri_native_address *a)
{
    BASE_ASSERT(a->refs > 0);
    if (--a->refs > 0)
        return;
    BASE_ASSERT(TAILQ_EMPTY(&a->waiting) && !a->queued && a->connections == 0);
    for (size_t i = 0; i < SERVERI_POOLS; i++)
        BASE_ASSERT(a->use.held[i] == 0);
    base_hash_remove(&limits->addresses, &a->by_text);
    free(a);
}

/* Accounting. */

/* Resumes the waiting connections in the next iteration of the event loop, after pending I/O. */
void serveri_limits_resume_soon(struct serveri_native *native)
{
    if (native->limits.waiting_conns > 0 && !native->resume_timer.armed)
        net_loop_arm(native->loop, &native->resume_timer, 1);
}

void serveri_limits_recheck(struct serveri_native_conn *conn)
{
    if (conn->is_paused && !conn->is_closed) {
        conn->is_paused = false;
        serveri_limits_defer(conn);
    }
    serveri_limits_resume_soon(conn->native);
}

static void update_usage(struct serveri_native_usage *use, enum serveri_pool pool, size_t from,
                         size_t to)
{
    BASE_ASSERT(use->held[pool] >= from);
    use->held[pool] += to - from;
}

/* Updates the counts of busy connections after a change of the connection's usage. */
static void update_busy(struct serveri_native_conn *conn)
{
    const size_t busy =
        conn->use.admitted > 0 && conn->use.held[SERVERI_POOL_REQUESTS] > EXEMPT_BYTES;
    conn->address->use.busy += busy - conn->use.busy;
    conn->native->limits.use.busy += busy - conn->use.busy;
    conn->use.busy = busy;
}

void serveri_limits_charge(struct serveri_native_conn *conn, enum serveri_pool pool,
                           size_t *charged_bytes, size_t bytes)
{
    struct serveri_native *native = conn->native;
    size_t from = *charged_bytes;
    if (from == bytes)
        return;
    update_usage(&conn->use, pool, from, bytes);
    update_usage(&conn->address->use, pool, from, bytes);
    update_usage(&native->limits.use, pool, from, bytes);
    update_busy(conn);
    if (charged_bytes == &conn->input_charged_bytes) {
        conn->address->use.input += bytes - from;
        native->limits.use.input += bytes - from;
    }

    *charged_bytes = bytes;
    if (bytes >= from)
        return;
    serveri_limits_recheck(conn);
    if (pool == SERVERI_POOL_RESPONSES)
        node_read_schedule_resume(&native->node->cluster->read_admission);
}

void serveri_limits_count_admitted(struct serveri_native_conn *conn, int by)
{
    struct serveri_native_usage *uses[] = {&conn->use, &conn->address->use,
                                           &conn->native->limits.use};
    for (size_t i = 0; i < BASE_COUNT(uses); i++) {
        BASE_ASSERT(by > 0 || uses[i]->admitted > 0);
        uses[i]->admitted = by > 0 ? uses[i]->admitted + 1 : uses[i]->admitted - 1;
    }
    update_busy(conn);
    if (by < 0)
        serveri_limits_recheck(conn);
}

/* Admission. */

static bool has_capacity(const struct serveri_native_usage *use, enum serveri_pool pool,
                         size_t bytes, size_t max)
{
    return use->held[pool] <= max && bytes <= max - use->held[pool];
}

/* Returns true if a message of `bytes` bytes fits within `max`, or if no connection is busy
 * (invariant 2). */
static bool can_admit(const struct serveri_native_usage *use, size_t bytes, size_t max)
{
    return bytes == 0 || use->busy == 0 || has_capacity(use, SERVERI_POOL_REQUESTS, bytes, max);
}

/* Returns true if the connection stays within EXEMPT_BYTES after `bytes` more (invariant 4). */
static bool is_exempt(const struct serveri_native_conn *conn, enum serveri_pool pool, size_t bytes)
{
    return has_capacity(&conn->use, pool, bytes, EXEMPT_BYTES);
}

bool serveri_limits_is_exempt(const struct serveri_native_conn *conn)
{
    return is_exempt(conn, SERVERI_POOL_RESPONSES, 1) && is_exempt(conn, SERVERI_POOL_REQUESTS, 1);
}

bool serveri_limits_can_respond(const struct serveri_native_conn *conn, size_t bytes)
{
    const struct serveri_native_limits *l = &conn->native->limits;
    const enum serveri_pool pool = SERVERI_POOL_RESPONSES;
    return has_capacity(&conn->use, pool, bytes, l->share[pool] / 2) &&
           (is_exempt(conn, pool, bytes) ||
            (has_capacity(&conn->address->use, pool, bytes, l->share[pool]) &&
             has_capacity(&l->use, pool, bytes, l->max[pool])));
}

/* A page can be larger than the connection's whole budget, so at most a quarter of that budget has
 * to be free. */
bool serveri_conn_may_read(struct node_reader *reader, size_t bytes)
{
    const struct serveri_native_conn *conn =
        BASE_CONTAINER(reader, struct serveri_native_conn, reader);
    size_t required_max = conn->native->limits.share[SERVERI_POOL_RESPONSES] / 8;
    return serveri_limits_can_respond(conn, bytes < required_max ? bytes : required_max);
}

size_t serveri_limits_get_remaining(const struct serveri_native_conn *conn)
{
    const struct serveri_native_limits *l = &conn->native->limits;
    const enum serveri_pool pool = SERVERI_POOL_REQUESTS;
    size_t address_bytes = conn->address->use.held[pool], node_bytes = l->use.held[pool];
    address_bytes = address_bytes < l->share[pool] ? l->share[pool] - address_bytes : 0;
    node_bytes = node_bytes < l->max[pool] ? l->max[pool] - node_bytes : 0;
    return address_bytes < node_bytes ? address_bytes : node_bytes;
}

enum serveri_capacity serveri_limits_check(const struct serveri_native_conn *conn, size_t bytes)
{
    const struct serveri_native_limits *l = &conn->native->limits;
    const size_t *share = l->share, *max = l->max;
    if (!has_capacity(&conn->use, SERVERI_POOL_RESPONSES, 1, share[SERVERI_POOL_RESPONSES] / 2) ||
        (bytes > 0 && conn->use.admitted > 0 &&
         !has_capacity(&conn->use, SERVERI_POOL_REQUESTS, bytes, share[SERVERI_POOL_REQUESTS] / 2)))
        return SERVERI_CAPACITY_CONN_FULL;
    if (is_exempt(conn, SERVERI_POOL_RESPONSES, 1) && is_exempt(conn, SERVERI_POOL_REQUESTS, bytes))
        return SERVERI_CAPACITY_OK;
    if ((bytes > 0 && conn->address->queued && !conn->has_turn) ||
        !has_capacity(&conn->address->use, SERVERI_POOL_RESPONSES, 1,
                      share[SERVERI_POOL_RESPONSES]) ||
        !can_admit(&conn->address->use, bytes, share[SERVERI_POOL_REQUESTS]) ||
        !has_capacity(&l->use, SERVERI_POOL_RESPONSES, 1, max[SERVERI_POOL_RESPONSES]) ||
        !can_admit(&l->use, bytes, max[SERVERI_POOL_REQUESTS]))
        return SERVERI_CAPACITY_SHARED_FULL;
    return SERVERI_CAPACITY_OK;
}

static bool is_overcommitted(const struct serveri_native_usage *use, size_t max)
{
    const size_t held = use->held[SERVERI_POOL_REQUESTS];
    return held > max && held - use->input > max / 2;
}

bool serveri_limits_is_overcommitted(const struct serveri_native_conn *conn)
{
    const struct serveri_native_limits *l = &conn->native->limits;
    return !is_exempt(conn, SERVERI_POOL_REQUESTS, 0) &&
           (is_overcommitted(&conn->address->use, l->share[SERVERI_POOL_REQUESTS]) ||
            is_overcommitted(&l->use, l->max[SERVERI_POOL_REQUESTS]));
}

bool serveri_limits_is_contended(const struct serveri_native_conn *conn, enum serveri_pool pool)
{
    const struct serveri_native_limits *l = &conn->native->limits;
    if (pool == SERVERI_POOL_REQUESTS)
        return conn->address->queued ||
               (l->waiting_addresses > 0 && l->use.held[pool] > l->max[pool] / 2);

    /* Reads wait as soon as less than an eighth of a share is free (serveri_conn_may_read()). */
    const size_t needed = l->share[pool] / 8;
    return !has_capacity(&conn->address->use, pool, needed, l->share[pool]) ||
           !has_capacity(&l->use, pool, needed, l->max[pool]);
}

/* Waiting. */

static void queue_address(struct serveri_native_limits *limits, struct serveri_native_address *a)
{
    BASE_ASSERT(!a->queued);
    a->queued = true;
    TAILQ_INSERT_TAIL(&limits->waiting, a, waiting_link);
    limits->waiting_addresses++;
}

static void unqueue_address(struct serveri_native_limits *limits, struct serveri_native_address *a)
{
    BASE_ASSERT(a->queued);
    TAILQ_REMOVE(&limits->waiting, a, waiting_link);
    a->queued = false;
    limits->waiting_addresses--;
}

void serveri_limits_enqueue(struct serveri_native_conn *conn)
{
    struct serveri_native_limits *limits = &conn->native->limits;
    struct serveri_native_address *a = conn->address;
    BASE_ASSERT(!conn->waits && conn->reserved == 0); /* invariant 2 */
    if (TAILQ_EMPTY(&limits->waiting))
        limits->progress_ns = net_loop_now(conn->native->loop).ns;

    conn->waits = true;
    TAILQ_INSERT_TAIL(&a->waiting, conn, waiting_link);
    limits->waiting_conns++;
    if (!a->queued)
        queue_address(limits, a);
}

void serveri_limits_defer(struct serveri_native_conn *conn)
{
    if (conn->waits)
        return;

    conn->waits = conn->is_deferred = true;
    TAILQ_INSERT_TAIL(&conn->native->limits.deferred, conn, waiting_link);
    conn->native->limits.waiting_conns++;
}

void serveri_limits_dequeue(struct serveri_native_conn *conn)
{
    struct serveri_native_limits *limits = &conn->native->limits;
    struct serveri_native_address *a = conn->address;
    struct serveri_conn_queue *queue = conn->is_deferred ? &limits->deferred : &a->waiting;
    conn->is_paused = false;
    if (!conn->waits)
        return;

    TAILQ_REMOVE(queue, conn, waiting_link);
    conn->waits = conn->is_deferred = false;
    limits->waiting_conns--;
    if (a->queued && TAILQ_EMPTY(&a->waiting))
        unqueue_address(limits, a);
}

/* Takes the connection from its queue. It continues unless it exceeds its own limit. */
static void release_conn(struct serveri_native_conn *conn, enum serveri_capacity capacity)
{
    serveri_limits_dequeue(conn);
    if (capacity == SERVERI_CAPACITY_CONN_FULL)
        conn->is_paused = true;
    else
        serveri_conn_resume(conn);
}

/* Serves the deferred connections, and then one connection of each address round-robin, until a
 * whole round finds no capacity. One call makes at most as many checks as there are waiting
 * connections, so that it does not delay I/O for long. If that is not enough, the work continues in
 * the next iteration of the event loop. */
void serveri_limits_resume(struct serveri_native *native)
{
    struct serveri_native_limits *limits = &native->limits;
    struct serveri_native_conn *conn;
    size_t left = 0, refused = 0;

    TAILQ_FOREACH (conn, &limits->deferred, waiting_link)
        left++;
    for (; left > 0 && (conn = TAILQ_FIRST(&limits->deferred)); left--)
        release_conn(conn, serveri_conn_check_capacity(conn, conn->need));

    for (left = limits->waiting_conns; left > 0 && !TAILQ_EMPTY(&limits->waiting); left--) {
        struct serveri_native_address *a = TAILQ_FIRST(&limits->waiting);
        conn = TAILQ_FIRST(&a->waiting);
        unqueue_address(limits, a);
        queue_address(limits, a); /* moves it to the back */

        conn->has_turn = true;
        enum serveri_capacity capacity = serveri_conn_check_capacity(conn, conn->need);
        if (capacity == SERVERI_CAPACITY_SHARED_FULL && ++refused >= limits->waiting_addresses)
            return;
        if (capacity == SERVERI_CAPACITY_SHARED_FULL)
            continue;

        refused = 0;
        limits->progress_ns = net_loop_now(native->loop).ns;
        release_conn(conn, capacity);
    }
    serveri_limits_resume_soon(native);
}
