/* Overload control (overload.h): adaptive concurrency limits, a time slice, and a fair queue.
 *
 * Waiting tickets form a tree. Its levels are the classes, their clients, their connections and
 * their statements, and each level is served round-robin. A queue is in the tree only while it has
 * tickets below it.
 *
 * Each class has a limit, and so has the node. The first follows the latency of the class, and the
 * second the delay of calls to peers.
 *
 * A request that runs entirely on the loop is never concurrent with another, so no limit would hold
 * it back. Requests therefore start for at most SLICE_NS in one iteration of the loop. The loop
 * then reads its sockets again, so that the backlog is here, where its age is known.
 *
 * Invariants:
 *  1. A new ticket never passes a waiting ticket of its class.
 *  2. While a ticket waits, the timer is armed for at most TICK_NS.
 *  3. A class that is neither running nor waiting is idle. At most IDLE_MAX of those are kept. */
#include "replication/core/overload.h"

#include <math.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/clock.h"
#include "base/health/degraded.h"
#include "model/schema/schema.h"
#include "replication/core/core.h"
#include "replication/core/subsystem.h"

#define SLICE_NS UINT64_C(2000000)
#define TICK_NS UINT64_C(25000000)
#define TARGET_NS UINT64_C(125000000)
#define NODE_TARGET_NS (2 * TARGET_NS)       /* of repli_get_load_delay_ns() */
#define WAIT_NS UINT64_C(1000000000)         /* the least for which a burst may wait */
#define SHEDDING_WAIT_NS UINT64_C(100000000) /* after a refusal, until the queue is empty */
#define PROBE_NS UINT64_C(100000000)         /* see may_start() */
#define REPORT_NS UINT64_C(30000000000)
#define HASH_FACTOR UINT64_C(0x9e3779b97f4a7c15)
enum { LIMIT_MIN = 4, LIMIT_INITIAL = 16, LIMIT_SMALL = 64, IDLE_MAX = 256, LEVELS = 4 };
enum { REQUEST_BYTES = 8192 }; /* the memory of a small request, including that of its client */

TAILQ_HEAD(queue_list, repli_ticket_queue);

struct repli_ticket_queue {
    struct base_hash_entry by_key;
    struct repli_ticket_queue *parent;
    uint64_t key;
    TAILQ_ENTRY(repli_ticket_queue) link; /* in parent->children, or in the idle classes */
    struct queue_list children;
    bool is_shedding; /* a connection has refused a ticket, and has not been empty since */
    /* Only a statement's queue uses the other members. */
    TAILQ_HEAD(, repl_ticket) tickets;
    LIST_ENTRY(repli_ticket_queue) statement_link;
};

struct repli_request_class {
    struct repli_ticket_queue queue;
    double limit;
    size_t running;
    uint64_t average_ns;     /* a moving average of the latency */
    double average_share;    /* likewise of repl_permit.share */
    uint64_t started_ns;     /* when its latest request started */
    uint64_t started_sum_ns; /* of the running requests, modulo 2^64 */
    bool is_scan, is_serial;
    /* Its clients and connections, by repl_permit.senders. Those with equal hashes count as one. */
    struct sender {
        uint32_t running : 31;
        uint32_t was_slow : 1; /* the last request that ended had missed the target */
    } senders[2][UINT8_MAX + 1];
};

struct repli_overload {
    struct base_hash_table queues;  /* all but the root, by their parent and key */
    struct repli_ticket_queue root; /* its children are the classes that have tickets */
    LIST_HEAD(, repli_ticket_queue) statements;
    struct queue_list idle; /* the least recently used comes first */
    size_t idle_count, running;
    size_t scan_class_count; /* the classes of scans that are not idle */
    double limit;            /* of all classes together; see has_capacity() */
    uint64_t started_ns;     /* when the latest request started */
    /* The running requests by the hash of their client, and the number of hashes that have any. */
    uint32_t client_running[UINT8_MAX + 1], client_count;
    uint64_t slice_used_ns, next_tick_ns;
    struct repli_timer timer;
    struct repl_shed shed[REPL_SHED_MAX];
};

static uint64_t read_clock(const struct repl *repl)
{
    return base_clock_mono(repl->ports.precise_clock ? repl->ports.precise_clock
                                                     : repl->ports.clock)
        .ns;
}

static struct repli_request_class *class_of(struct repli_ticket_queue *queue)
{
    return BASE_CONTAINER(queue, struct repli_request_class, queue);
}

static struct repli_request_class *get_class(const struct repl_ticket *waiting)
{
    return class_of(waiting->queue->parent->parent->parent);
}

/* Makes the timer fire within `after_ns`. After 1 ns, it fires in the loop's next iteration. */
static void wake_within(struct repl *repl, uint64_t after_ns)
{
    struct repli_timer *timer = &repl->overload->timer;

    repli_event_begin(repl);
    if (!repli_timer_is_armed(timer) || timer->entry.due_ns > repli_now(repl) + after_ns)
        repli_timer_arm_after(repl, timer, after_ns);
    repli_event_end(repl);
}

/* The tree. */

/* Returns the child of `parent` with `key`, or creates one of `size` bytes that is in no list.
 * Returns NULL if memory is exhausted. */
static struct repli_ticket_queue *
find_queue(struct repli_overload *o, struct repli_ticket_queue *parent, uint64_t key, size_t size)
{
    const uint64_t hash = parent->by_key.hash * 31 + key;
    BASE_HASH_FOREACH_MATCH (struct repli_ticket_queue, queue, &o->queues, hash, by_key)
        if (queue->parent == parent && queue->key == key)
            return queue;

    struct repli_ticket_queue *queue = calloc(1, size);
    if (!queue)
        return NULL;

    queue->parent = parent;
    queue->key = key;
    TAILQ_INIT(&queue->children);
    TAILQ_INIT(&queue->tickets);
    base_hash_insert(&o->queues, &queue->by_key, hash);
    return queue;
}

static void free_queue(struct repli_overload *o, struct repli_ticket_queue *queue)
{
    base_hash_remove(&o->queues, &queue->by_key);
    free(queue);
}

static bool is_empty(const struct repli_ticket_queue *queue)
{
    return TAILQ_EMPTY(&queue->children) && TAILQ_EMPTY(&queue->tickets);
}

/* Returns the ticket's class, which then is not among the idle ones, or NULL without memory. */
static struct repli_request_class *acquire_class(struct repli_overload *o,
                                                 const struct repl_ticket *ticket)
{
    struct repli_ticket_queue *queue =
        find_queue(o, &o->root, ticket->class, sizeof(struct repli_request_class));
    if (!queue)
        return NULL;

    struct repli_request_class *class = class_of(queue);
    if (class->running || !is_empty(queue))
        return class;

    if (class->limit < 1) {
        class->limit = ticket->is_serial ? 1 : ticket->is_scan ? LIMIT_MIN : LIMIT_INITIAL;
    } else {
        TAILQ_REMOVE(&o->idle, queue, link);
        o->idle_count--;
    }
    class->is_scan = ticket->is_scan;
    class->is_serial = ticket->is_serial;
    o->scan_class_count += class->is_scan;
    return class;
}

/* Adds the class to the idle ones if it has no requests (invariant 3). */
static void release_class(struct repli_overload *o, struct repli_request_class *class)
{
    if (class->running || !is_empty(&class->queue))
        return;

    o->scan_class_count -= class->is_scan;
    if (class->is_serial) /* There are countless partitions, so they are evicted first. */
        TAILQ_INSERT_HEAD(&o->idle, &class->queue, link);
    else
        TAILQ_INSERT_TAIL(&o->idle, &class->queue, link);
    if (++o->idle_count <= IDLE_MAX)
        return;

    struct repli_ticket_queue *oldest = TAILQ_FIRST(&o->idle);
    TAILQ_REMOVE(&o->idle, oldest, link);
    o->idle_count--;
    free_queue(o, oldest);
}

/* Takes the ticket from the tree, together with the queues that become empty. Returns its class,
 * which the caller must start it in, or release. */
static struct repli_request_class *dequeue(struct repli_overload *o, struct repl_ticket *ticket)
{
    struct repli_ticket_queue *queue = ticket->queue;
    struct repli_request_class *class = get_class(ticket);

    TAILQ_REMOVE(&queue->tickets, ticket, link);
    ticket->queue = NULL;
    if (is_empty(queue))
        LIST_REMOVE(queue, statement_link);

    for (struct repli_ticket_queue *parent; queue != &o->root && is_empty(queue); queue = parent) {
        parent = queue->parent;
        TAILQ_REMOVE(&parent->children, queue, link);
        if (queue != &class->queue)
            free_queue(o, queue);
    }
    return class;
}

/* Returns the first child of `queue`, and moves it to the back. */
static struct repli_ticket_queue *rotate(struct repli_ticket_queue *queue)
{
    struct repli_ticket_queue *first = TAILQ_FIRST(&queue->children);
    TAILQ_REMOVE(&queue->children, first, link);
    TAILQ_INSERT_TAIL(&queue->children, first, link);
    return first;
}

/* Starting requests. */

/* Returns how much of its limit the class uses. A few scans can occupy a node for seconds, so the
 * scans of several tables divide their limits, and together run as many as one table would. */
static double count_running(const struct repli_overload *o, const struct repli_request_class *class)
{
    return (double)(class->running * (class->is_scan ? o->scan_class_count : 1));
}

/* Returns the latency in nanoseconds at which the limit of the class neither grows nor shrinks. It
 * is TARGET_NS for a large limit, and about six times that for the smallest. A heavy class thus
 * yields first, and keeps the delay below the target of a light one, as in Google's Swift. The
 * round trips to distant members do not count as delay. A serial class gets about half as much,
 * because its latency varies with the number of turns that other nodes take first. */
static double get_target_ns(const struct repl *repl, const struct repli_request_class *class)
{
    const double lightness = 2 * LIMIT_MIN / (2 * LIMIT_MIN + class->limit);
    return (double)(repl->config.lease_scale * TARGET_NS) *
               (1 + (class->is_serial ? 3 : 7) * lightness) +
           3 * (double)repl->round_trip_ns;
}

/* Returns the mean age in nanoseconds of the running scans of a class, or 0 if it has none. Scans
 * differ in cost a thousandfold, so the latency of earlier ones says little about these. */
static uint64_t get_scan_age_ns(const struct repli_request_class *class, uint64_t now_ns)
{
    return class->is_scan && class->running
               ? (class->running * now_ns - class->started_sum_ns) / class->running
               : 0;
}

/* Returns whether the limits allow the class another request. */
static bool may_start(const struct repl *repl, const struct repli_request_class *class,
                      uint64_t now_ns)
{
    const uint64_t bytes_max = repl->config.requests_max_bytes;
    const double running = count_running(repl->overload, class);

    if (class->is_serial)
        return running + 1 <= class->limit;

    /* Scans that are late share the node's time, so another one would delay them all. */
    if ((double)get_scan_age_ns(class, now_ns) > get_target_ns(repl, class))
        return running < LIMIT_MIN;

    /* Other requests may all be stuck on one partition. Another one, which probably concerns
     * another partition, then probes whether the class is really overloaded. */
    if (!class->is_scan && now_ns > class->started_ns + PROBE_NS)
        return running < 2 * class->limit;

    /* Waiting here is better than the refusal that repli_admit() would give a burst. */
    const bool has_memory =
        running * class->average_share < 1 && repl->overload->running < bytes_max / REQUEST_BYTES &&
        repl->stats.requests_in_flight_bytes - repl->large_request_bytes < bytes_max / 4 * 3;
    return running < (has_memory ? class->limit : LIMIT_MIN);
}

static uint64_t hash_client(uint64_t client)
{
    return (client + 1) * HASH_FACTOR;
}

/* Sets permit->senders for a ticket. */
static void hash_senders(const struct repl_ticket *ticket, struct repl_permit *permit)
{
    const uint64_t client = hash_client(ticket->client);
    permit->senders[0] = (uint8_t)(client >> 56);
    permit->senders[1] = (uint8_t)((client + ticket->connection) * HASH_FACTOR >> 56);
}

bool repl_is_loaded(const struct repl *repl)
{
    return repli_get_load_delay_ns(repl) >= NODE_TARGET_NS / 16;
}

/* Returns whether the node's limit allows a client another request. Without it, the smallest limits
 * of a hundred classes would add up to a collapse. It applies only while calls to peers are
 * delayed. A client with less than an equal share may exceed it, and so may a probe, in case the
 * running requests are stuck. */
static bool has_capacity(const struct repl *repl, uint64_t client, uint64_t now_ns)
{
    const struct repli_overload *o = repl->overload;
    if ((double)o->running < o->limit || now_ns > o->started_ns + PROBE_NS || !repl_is_loaded(repl))
        return true;

    return (o->client_running[hash_client(client) >> 56] + 1.0) * o->client_count <= o->limit;
}

static void start(struct repl *repl, struct repli_request_class *class, struct repl_ticket *ticket,
                  uint64_t now_ns)
{
    struct repli_overload *o = repl->overload;

    o->running++;
    class->running++;
    o->started_ns = class->started_ns = now_ns;
    class->started_sum_ns += now_ns;
    ticket->permit = (struct repl_permit){.class = class, .started_ns = now_ns};
    hash_senders(ticket, &ticket->permit);
    for (size_t i = 0; i < BASE_COUNT(ticket->permit.senders); i++)
        class->senders[i][ticket->permit.senders[i]].running++;
    o->client_count += o->client_running[ticket->permit.senders[0]]++ == 0;
    ticket->ops->start(ticket);

    o->slice_used_ns += read_clock(repl) - now_ns;
    if (o->slice_used_ns >= SLICE_NS)
        wake_within(repl, 1);
}

/* Stuck requests can also use up the probes of may_start(). A class therefore reserves LIMIT_MIN
 * more probes for connections that have no part in its delay, and as many for such clients. A class
 * of scans reserves one for each. Starts one of those. The reserve is shared, so many connections
 * with one request each gain no more. */
static void start_bystander(struct repl *repl)
{
    const uint64_t now_ns = read_clock(repl);
    struct repli_ticket_queue *statement;

    LIST_FOREACH (statement, &repl->overload->statements, statement_link) {
        struct repl_ticket *ticket = TAILQ_FIRST(&statement->tickets);
        const struct repli_request_class *class = get_class(ticket);
        if (now_ns <= class->started_ns + PROBE_NS || !has_capacity(repl, ticket->client, now_ns))
            continue;

        hash_senders(ticket, &ticket->permit);
        const struct sender client = class->senders[0][ticket->permit.senders[0]],
                            connection = class->senders[1][ticket->permit.senders[1]];
        const double reserve = !client.running && !client.was_slow           ? 2
                               : !connection.running && !connection.was_slow ? 1
                                                                             : 0;
        const double running_max =
            class->is_scan ? class->limit + reserve : 2 * class->limit + reserve * LIMIT_MIN;
        if (reserve > 0 && (double)class->running < running_max) {
            start(repl, dequeue(repl->overload, ticket), ticket, now_ns);
            return;
        }
    }
}

/* Returns the next ticket of the first client of a class for which the node has capacity, or NULL.
 * Only that client loses its place. */
static struct repl_ticket *take_turn(struct repl *repl, struct repli_ticket_queue *class,
                                     uint64_t now_ns)
{
    struct repli_ticket_queue *client;

    TAILQ_FOREACH (client, &class->children, link) {
        if (!has_capacity(repl, client->key, now_ns))
            continue;

        TAILQ_REMOVE(&class->children, client, link);
        TAILQ_INSERT_TAIL(&class->children, client, link);
        return TAILQ_FIRST(&rotate(rotate(client))->tickets);
    }
    return NULL;
}

/* Starts one request of each class in turn, until the slice is used or no class may start one. */
static void start_waiting(struct repl *repl)
{
    struct repli_overload *o = repl->overload;
    const struct repli_ticket_queue *first_blocked = NULL;

    while (o->slice_used_ns < SLICE_NS && TAILQ_FIRST(&o->root.children) != first_blocked) {
        struct repli_ticket_queue *queue = rotate(&o->root);
        const uint64_t now_ns = read_clock(repl);
        struct repl_ticket *ticket =
            may_start(repl, class_of(queue), now_ns) ? take_turn(repl, queue, now_ns) : NULL;
        if (!ticket) {
            first_blocked = first_blocked ? first_blocked : queue;
            continue;
        }

        first_blocked = NULL;
        start(repl, dequeue(o, ticket), ticket, now_ns);
    }
}

bool repl_ticket_try_start(struct repl *repl, struct repl_ticket *ticket)
{
    struct repli_overload *o = repl->overload;
    struct repli_request_class *class =
        o->slice_used_ns < SLICE_NS ? acquire_class(o, ticket) : NULL;
    if (!class || !is_empty(&class->queue)) /* invariant 1 */
        return false;

    const uint64_t now_ns = read_clock(repl);
    if (!may_start(repl, class, now_ns) || !has_capacity(repl, ticket->client, now_ns)) {
        release_class(o, class);
        return false;
    }

    start(repl, class, ticket, now_ns);
    return true;
}

void repl_ticket_enqueue(struct repl *repl, struct repl_ticket *ticket)
{
    struct repli_overload *o = repl->overload;
    struct repli_request_class *class = acquire_class(o, ticket);
    struct repli_ticket_queue *path[LEVELS] = {class ? &class->queue : NULL};
    const uint64_t keys[LEVELS] = {0, ticket->client, ticket->connection, ticket->statement};
    BASE_ASSERT(!ticket->queue);

    for (size_t i = 1; i < LEVELS && path[i - 1]; i++)
        path[i] = find_queue(o, path[i - 1], keys[i], sizeof *path[i]);
    struct repli_ticket_queue *statement = path[LEVELS - 1];
    if (!statement) {
        for (size_t i = 1; i < LEVELS; i++)
            if (path[i] && is_empty(path[i]))
                free_queue(o, path[i]);
        if (class)
            release_class(o, class);
        ticket->ops->refuse(ticket);
        return;
    }

    /* Link the empty queues from the top, while is_empty() still identifies them. */
    for (size_t i = 0; i < LEVELS; i++)
        if (is_empty(path[i]))
            TAILQ_INSERT_TAIL(&path[i]->parent->children, path[i], link);
    if (is_empty(statement))
        LIST_INSERT_HEAD(&o->statements, statement, statement_link);

    TAILQ_INSERT_TAIL(&statement->tickets, ticket, link);
    ticket->queue = statement;
    if (!ticket->arrived_ns)
        ticket->arrived_ns = read_clock(repl);
    if (!repli_timer_is_armed(&o->timer))
        wake_within(repl, 1);
}

void repl_ticket_submit(struct repl *repl, struct repl_ticket *ticket)
{
    if (!repl_ticket_try_start(repl, ticket))
        repl_ticket_enqueue(repl, ticket);
}

void repl_ticket_cancel(struct repl *repl, struct repl_ticket *ticket)
{
    if (ticket->queue)
        release_class(repl->overload, dequeue(repl->overload, ticket));
}

/* The limit. */

/* Changes the limit by target / latency - 1, so that one round of requests multiplies it by target
 * / latency. For example, 100 requests that take twice the target leave a limit of 50. A scan
 * counts as no faster than the age of those that are running, so that cheap scans do not raise the
 * limit for costly ones. Returns whether the request itself has missed the target. */
static bool adjust_limit(const struct repl *repl, struct repli_request_class *class,
                         uint64_t latency_ns, uint64_t now_ns)
{
    const double running = count_running(repl->overload, class),
                 step_max = class->limit < LIMIT_SMALL ? 3 : 1;
    class->average_ns += latency_ns / 8 - class->average_ns / 8;

    /* Only a limit that is in use has been tested. A limit that is not may still grow while that
     * many requests would meet the target even if they ran one after another, unless they are
     * scans. */
    const double target_ns = get_target_ns(repl, class),
                 delay_ns = fmax((double)latency_ns, (double)get_scan_age_ns(class, now_ns)),
                 step = fmin(target_ns / (delay_ns + 1) - 1, step_max),
                 tested = fmax(2 * running,
                               class->is_scan ? 0 : target_ns / (double)(class->average_ns + 1));
    if (step < 0)
        class->limit = fmax(fmin(class->limit, fmax(tested, LIMIT_INITIAL)) + step,
                            class->is_serial ? 1 : LIMIT_MIN);
    else if (class->limit < tested)
        class->limit += step;
    return (double)latency_ns > target_ns;
}

/* Changes the node's limit in the same way, but by the delay of calls to peers. A request that
 * waits for a dead replica or a stuck partition does not raise that delay. */
static void adjust_node_limit(struct repl *repl)
{
    struct repli_overload *o = repl->overload;
    const double target_ns = (double)(repl->config.lease_scale * NODE_TARGET_NS),
                 step = fmin(target_ns / (double)(repli_get_load_delay_ns(repl) + 1) - 1, 1),
                 tested = 2 * (double)o->running;

    if (step < 0)
        o->limit = fmax(fmin(o->limit, tested) + step, LIMIT_INITIAL);
    else if (o->limit < tested)
        o->limit += step;
}

void repl_permit_release(struct repl *repl, struct repl_permit *permit, bool has_run)
{
    struct repli_request_class *class = permit->class;
    if (!class)
        return;

    struct repli_overload *o = repl->overload;
    BASE_ASSERT(class->running > 0 && o->running > 0);
    const uint64_t now_ns = read_clock(repl);
    const bool is_slow = has_run && adjust_limit(repl, class, now_ns - permit->started_ns, now_ns);
    if (has_run) {
        class->average_share += (permit->share - class->average_share) / 8;
        adjust_node_limit(repl);
    }
    for (size_t i = 0; i < BASE_COUNT(permit->senders); i++) {
        class->senders[i][permit->senders[i]].running--;
        class->senders[i][permit->senders[i]].was_slow = is_slow;
    }

    permit->class = NULL;
    o->client_count -= --o->client_running[permit->senders[0]] == 0;
    o->running--;
    class->running--;
    class->started_sum_ns -= permit->started_ns;
    release_class(o, class);
    if (!TAILQ_EMPTY(&o->root.children))
        wake_within(repl, 1);
}

/* Shedding. */

static bool is_recent(const struct repl_shed *shed, uint64_t now_ns)
{
    return shed->count && now_ns < shed->last_ns + REPORT_NS;
}

/* Returns the entry for the ticket's client and table. A new one replaces the smallest. */
static struct repl_shed *find_shed(struct repl *repl, const struct repl_ticket *ticket)
{
    struct repl_shed wanted = {0}, *all = repl->overload->shed, *smallest = all;
    ticket->ops->describe(ticket, &wanted);

    for (struct repl_shed *shed = all; shed < all + REPL_SHED_MAX; shed++) {
        if (!is_recent(shed, repli_now(repl)))
            shed->count = 0;
        if (strcmp(shed->client, wanted.client) == 0 && strcmp(shed->table, wanted.table) == 0)
            return shed;
        smallest = shed->count < smallest->count ? shed : smallest;
    }

    *smallest = wanted;
    return smallest;
}

/* Returns how long a ticket may wait. A class of a few slow requests gets the time for one of them,
 * because no permit may become free any sooner. */
static uint64_t get_wait_max_ns(const struct repl *repl, const struct repl_ticket *ticket)
{
    const struct repli_request_class *class = get_class(ticket);
    const uint64_t burst_ns =
        repl->config.lease_scale * WAIT_NS * (ticket->is_scan ? 3 : 1) + 3 * repl->round_trip_ns;

    /* The newest ticket is spared, so that a pause of the loop does not empty the queue. So is a
     * serial one, whose request has already been decoded. Its long wait lowers the limit of its
     * table, where refusals cost much less. */
    if (!class->is_serial && ticket->queue->parent->is_shedding && TAILQ_NEXT(ticket, link))
        return SHEDDING_WAIT_NS;
    return class->limit <= LIMIT_INITIAL && class->average_ns > burst_ns ? class->average_ns
                                                                         : burst_ns;
}

/* Refuses the tickets of a statement that have waited too long. This may free the queue. */
static void shed_old(struct repl *repl, struct repli_ticket_queue *statement)
{
    struct repl_shed *shed = NULL;

    for (struct repl_ticket *ticket = TAILQ_FIRST(&statement->tickets), *next;
         ticket &&
         (repl->closing || ticket->arrived_ns + get_wait_max_ns(repl, ticket) < repli_now(repl));
         ticket = next) {
        next = TAILQ_NEXT(ticket, link);
        statement->parent->is_shedding = true;
        repl->stats.requests_shed++;
        if (!repl->closing) { /* `describe` may need a subsystem that has been closed */
            shed = shed ? shed : find_shed(repl, ticket);
            shed->count++;
            shed->last_ns = repli_now(repl);
        }

        repl_ticket_cancel(repl, ticket);
        ticket->ops->refuse(ticket);
    }
}

static void on_timer(struct repl *repl, struct repli_timer *timer)
{
    struct repli_overload *o = BASE_CONTAINER(timer, struct repli_overload, timer);
    o->slice_used_ns = 0;

    if (repli_now(repl) >= o->next_tick_ns) {
        o->next_tick_ns = repli_now(repl) + TICK_NS;
        for (struct repli_ticket_queue *queue = LIST_FIRST(&o->statements), *next; queue;
             queue = next) {
            next = LIST_NEXT(queue, statement_link);
            shed_old(repl, queue);
        }
        start_bystander(repl);
    }

    start_waiting(repl);
    if (!TAILQ_EMPTY(&o->root.children))
        wake_within(repl, TICK_NS); /* invariant 2 */
}

/* Reports. */

void repl_shed_set_table(const struct repl *repl, struct base_uuid table_id, struct repl_shed *out)
{
    const struct model_table *table = model_schema_table_by_id(repl->schema, table_id);
    if (table)
        snprintf(out->table, sizeof out->table, "%.*s.%.*s", BASE_SLICE_ARG(table->keyspace),
                 BASE_SLICE_ARG(table->name));
}

static int compare_counts(const void *a, const void *b)
{
    const struct repl_shed *x = a, *y = b;
    return (x->count < y->count) - (x->count > y->count);
}

size_t repl_list_shed(const struct repl *repl, struct repl_shed out[REPL_SHED_MAX])
{
    const uint64_t now_ns = read_clock(repl);
    size_t count = 0;

    for (size_t i = 0; i < REPL_SHED_MAX; i++)
        if (is_recent(&repl->overload->shed[i], now_ns))
            out[count++] = repl->overload->shed[i];
    qsort(out, count, sizeof *out, compare_counts);
    return count;
}

static void report_shedding(const struct repl *repl, struct base_degraded *report)
{
    struct repl_shed shed[REPL_SHED_MAX];
    const size_t count = repl_list_shed(repl, shed);
    char text[sizeof report->causes[0]];

    for (size_t i = 0, len = 0; i < count && i < 3 && len < sizeof text; i++)
        len += (size_t)snprintf(text + len, sizeof text - len, "%s%llu of %s%s%s", i ? ", " : "",
                                (unsigned long long)shed[i].count, shed[i].client,
                                shed[i].table[0] ? " for " : "", shed[i].table);
    if (count)
        base_degraded_add(report, BASE_DEGRADED_SHEDDING_LOAD,
                          "requests that could not start in time were refused: %s", text);
}

/* The subsystem. */

static int overload_open(struct repl *repl, struct base_err *err)
{
    struct repli_overload *o = repl->overload = calloc(1, sizeof *o);
    if (!o)
        return base_err_no_memory(err, "overload control");

    TAILQ_INIT(&o->root.children);
    TAILQ_INIT(&o->idle);
    o->limit = LIMIT_SMALL;
    o->timer.fired = on_timer;
    return BASE_OK;
}

static void overload_close(struct repl *repl)
{
    struct repli_overload *o = repl->overload;
    if (!o)
        return;

    while (!LIST_EMPTY(&o->statements))
        shed_old(repl, LIST_FIRST(&o->statements));

    BASE_ASSERT(o->running == 0);
    BASE_HASH_FOREACH (struct repli_ticket_queue, queue, &o->queues, by_key)
        free(queue);
    base_hash_fini(&o->queues);
    repli_timer_disarm(repl, &o->timer);
    free(o);
    repl->overload = NULL;
}

const struct repli_subsystem repli_overload_subsystem = {
    .open = overload_open, .close = overload_close, .report_degraded = report_shedding};
