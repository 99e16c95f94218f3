/* The event loop of a `ringlet stress` worker, which keeps many requests in flight on each of its
 * connections (worker.h).
 *
 * 1. In a closed loop, `threads` requests are always in flight across all workers, and each
 *    response triggers the next request.
 * 2. With a rate, operation k is due at start + k / rate and is sent when a slot is free. With
 *    `fixed`, its latency is measured from the due time, so a stalled node is charged for all the
 *    operations that it delayed (no coordinated omission).
 * 3. A request's stream id is its slot index, so a response finds its slot without a search.
 * 4. A request goes to the replica of its partition that has the fewest of this worker's requests
 *    in flight, using that node's connections round-robin. If the replicas are unknown or none is
 *    available, it goes to any node, which forwards it. The connections to each node have enough
 *    slots for all of the worker's requests. */
#include <errno.h>
#include <sys/epoll.h>
#include <time.h>
#include <unistd.h>

#include "cli/core/wait.h"
#include "cli/stress/worker.h"
#include "model/type/key.h"
#include "node/client.h"

enum { EVENTS_MAX = 64, VALUES_MAX = 64 };
#define SECOND_NS CLI_STRESS_SECOND_NS

void cli_stress_counts_add(struct cli_stress_counts *into, const struct cli_stress_counts *from)
{
    cli_histogram_merge(&into->response, &from->response);
    cli_histogram_merge(&into->service, &from->service);
    for (size_t i = 0; i < CLI_STRESS_STATEMENTS_MAX; i++)
        into->operations[i] += from->operations[i];
    into->rows += from->rows;
    into->errors += from->errors;
    into->wrong += from->wrong;
    into->missing += from->missing;
    into->routed += from->routed;
    if (!into->first_error[0])
        memcpy(into->first_error, from->first_error, sizeof into->first_error);
}

void cli_stress_worker_collect_counts(struct cli_stress_worker *worker,
                                      struct cli_stress_counts *into)
{
    pthread_mutex_lock(&worker->lock);
    cli_stress_counts_add(into, &worker->counts);
    memset(&worker->counts, 0, sizeof worker->counts);
    pthread_mutex_unlock(&worker->lock);
}

void cli_stress_count_errors(struct cli_stress_worker *w, uint64_t count, const char *text)
{
    pthread_mutex_lock(&w->lock);
    w->counts.errors += count;
    if (!w->counts.first_error[0])
        snprintf(w->counts.first_error, sizeof w->counts.first_error, "%.*s",
                 (int)sizeof w->counts.first_error - 1, text);
    pthread_mutex_unlock(&w->lock);
}

/* Choosing the operation. */

static double uniform01(uint64_t seed)
{
    return (double)(cli_stress_mix(seed) >> 11) / 9007199254740992.0;
}

static uint64_t choose_partition(const struct cli_stress_options *o, uint64_t number)
{
    uint64_t span = o->last - o->first + 1, seed = cli_stress_mix(number ^ o->seed);
    double sum = 0;

    switch (o->population) {
    case CLI_STRESS_SEQUENCE:
        return o->first + number % span;
    case CLI_STRESS_UNIFORM:
        return o->first + seed % span;
    /* The sum of twelve uniform draws approximates a normal distribution. The mean is the middle of
     * the range, and each end is three standard deviations away. */
    case CLI_STRESS_GAUSSIAN:
        for (unsigned i = 0; i < 12; i++)
            sum += uniform01(seed + i);
        sum = (sum - 6) / 6 + 0.5;
        sum = sum < 0 ? 0 : sum > 0.999999999 ? 0.999999999 : sum;
        return o->first + (uint64_t)(sum * (double)span);
    }
    return o->first;
}

static size_t choose_statement(const struct cli_stress_workload *w, uint64_t number)
{
    if (w->statement_count == 1)
        return 0;
    unsigned at = (unsigned)(cli_stress_mix(number * 2 + 1) % w->weight_sum);
    for (size_t i = 0; i < w->statement_count; i++) {
        if (at < w->statements[i].weight)
            return i;
        at -= w->statements[i].weight;
    }
    return 0;
}

/* Sending requests. */

/* Generates the statement's bind values. They point into w->scratch. */
static int make_values(struct cli_stress_worker *w, const struct cli_stress_statement *s,
                       const struct cli_stress_slot *slot, struct cql_value values[VALUES_MAX])
{
    size_t ends[VALUES_MAX];
    base_buf_reset(&w->scratch);
    if (s->bind_count > VALUES_MAX)
        return BASE_E_LIMIT;
    for (size_t i = 0; i < s->bind_count; i++) {
        BASE_TRY(cli_stress_put_bind(w->run->options, &s->binds[i], slot->partition, slot->row,
                                     &w->scratch));
        ends[i] = w->scratch.len;
    }
    for (size_t i = 0; i < s->bind_count; i++) {
        size_t begin = i ? ends[i - 1] : 0;
        values[i] = (struct cql_value){
            .state = CQL_VALUE_SET, .bytes = base_slice(w->scratch.data + begin, ends[i] - begin)};
    }
    return BASE_OK;
}

/* Returns the replicas of the partition that the bind values select, or NULL if they are
 * unknown. */
static const uint16_t *find_replicas(struct cli_stress_worker *w,
                                     const struct cli_stress_statement *s,
                                     const struct cql_value *values)
{
    struct base_slice parts[VALUES_MAX];
    if (s->pk_count == 0 || s->pk_count > VALUES_MAX || w->run->cluster->route_len == 0)
        return NULL;
    for (size_t i = 0; i < s->pk_count; i++)
        parts[i] = values[s->pk_binds[i]].bytes;
    base_buf_reset(&w->key);
    if (model_pk_compose(parts, s->pk_count, &w->key, NULL) != BASE_OK)
        return NULL; /* the node will report the invalid key */
    return cli_stress_find_replicas(w->run->cluster, model_token(base_buf_view(&w->key)));
}

/* Returns the node's next open connection that has a free slot, or NULL. */
static struct cli_stress_connection *pick_node_connection(struct cli_stress_worker *w,
                                                          uint16_t node)
{
    struct cli_stress_target *target = &w->targets[node];
    unsigned step = (unsigned)w->run->cluster->node_count;
    for (unsigned i = 0; target->open && i < target->count; i++) {
        struct cli_stress_connection *c =
            &w->connections[target->first + target->round_robin++ % target->count * step];
        if (cli_stress_is_open(c) && c->free >= 0)
            return c;
    }
    return NULL;
}

/* Returns a connection to the replica with the fewest requests in flight, breaking ties
 * round-robin. Returns NULL if no replica is available. */
static struct cli_stress_connection *pick_replica_connection(struct cli_stress_worker *w,
                                                             const uint16_t *route)
{
    struct cli_stress_connection *best = NULL;
    size_t len = 0;
    while (len < w->run->cluster->route_len && route[len] != CLI_STRESS_NO_NODE)
        len++;
    unsigned round_robin = w->round_robin++;
    for (size_t i = 0; i < len; i++) {
        uint16_t node = route[(round_robin + i) % len];
        if (best && w->targets[best->node].in_flight <= w->targets[node].in_flight)
            continue;
        struct cli_stress_connection *c = pick_node_connection(w, node);
        best = c ? c : best;
    }
    return best;
}

/* Returns a connection to the less loaded of the next two available nodes, or NULL if no node is
 * available. */
static struct cli_stress_connection *pick_any_connection(struct cli_stress_worker *w)
{
    struct cli_stress_connection *best = NULL;
    unsigned nodes = (unsigned)w->run->cluster->node_count, round_robin = w->round_robin++;
    for (unsigned i = 0; i < nodes; i++) {
        struct cli_stress_connection *c =
            pick_node_connection(w, (uint16_t)((round_robin + i) % nodes));
        if (c && best)
            return w->targets[c->node].in_flight < w->targets[best->node].in_flight ? c : best;
        best = c ? c : best;
    }
    return best;
}

static int put_execute(struct cli_stress_worker *w, struct cli_stress_connection *c, int16_t stream,
                       const struct cli_stress_statement *s, const struct cql_value *values)
{
    const struct cli_stress_options *o = w->run->options;
    struct cql_execute execute = {
        .id = s->id,
        .result_metadata_id = s->result_metadata_id,
        .options = {.consistency = (uint16_t)o->consistency,
                    .skip_metadata = s->column_count > 0,
                    .values = values,
                    .value_count = s->bind_count,
                    .serial_consistency = (uint16_t)o->serial_consistency,
                    .has_serial_consistency = o->serial_consistency != CQL_SERIAL_DEFAULT}};
    BASE_TRY(cql_wire_begin(&c->cql.out, CQL_OPCODE_EXECUTE, stream, 0));
    int rc = cql_put_execute(&c->cql.out.bytes, c->cql.version, &execute);
    return cql_wire_finish(&c->cql.out, rc);
}

/* Queues operation `number` on a connection to a replica if one is available, and otherwise on
 * `fallback`. */
static int send_operation(struct cli_stress_worker *w, struct cli_stress_connection *fallback,
                          uint64_t number, uint64_t due_ns, uint64_t now_ns)
{
    const struct cli_stress_options *o = w->run->options;
    struct cql_value values[VALUES_MAX];
    uint64_t rows = o->rows;
    struct cli_stress_slot slot = {
        .due_ns = due_ns,
        .sent_ns = now_ns,
        .busy = true,
        .statement = (uint16_t)choose_statement(w->run->workload, number),
        .partition =
            choose_partition(o, o->population == CLI_STRESS_SEQUENCE ? number / rows : number),
        .row = rows == 1                              ? 0
               : o->population == CLI_STRESS_SEQUENCE ? number % rows
                                                      : cli_stress_mix(~number) % rows};

    const struct cli_stress_statement *s = &w->run->workload->statements[slot.statement];
    int rc = make_values(w, s, &slot, values);

    const uint16_t *route = rc == BASE_OK ? find_replicas(w, s, values) : NULL;
    struct cli_stress_connection *c = route ? pick_replica_connection(w, route) : NULL;
    slot.routed = c != NULL;
    c = c ? c : fallback;

    BASE_ASSERT(c->free >= 0 && cli_stress_is_open(c));
    int16_t stream = c->free;
    if (rc == BASE_OK)
        rc = put_execute(w, c, stream, s, values);
    if (rc != BASE_OK)
        return base_err_set(&w->err, rc, "%s: cannot build the request", s->name);

    c->free = c->slots[stream].next_free;
    c->slots[stream] = slot;
    c->in_flight++;
    w->targets[c->node].in_flight++;
    w->in_flight++;
    return BASE_OK;
}

/* Returns whether the phase has been stopped, or has used up its time or its operations. */
static bool is_phase_over(struct cli_stress_run *run, uint64_t now_ns)
{
    return atomic_load_explicit(&run->stop, memory_order_relaxed) ||
           (run->end_ns && now_ns >= run->end_ns) ||
           (run->phase.count &&
            atomic_load_explicit(&run->next, memory_order_relaxed) >= run->phase.count);
}

/* Takes the next operation number. Returns false if the phase is over. */
static bool take_operation(struct cli_stress_run *run, uint64_t now_ns, uint64_t *number)
{
    if (is_phase_over(run, now_ns))
        return false;
    *number = atomic_fetch_add_explicit(&run->next, 1, memory_order_relaxed);
    return !run->phase.count || *number < run->phase.count;
}

/* Queues requests up to the in-flight limit; with a rate, only those that are due. Sets *wait_ns to
 * the time until the next one is due, at most 100 ms. Returns false if the phase is over. */
static bool send_due_requests(struct cli_stress_worker *w, uint64_t *wait_ns)
{
    struct cli_stress_run *run = w->run;
    double rate = run->options->rate / (double)w->worker_count;
    struct cli_stress_connection *c;
    uint64_t number, now_ns = cli_now_ns();
    *wait_ns = SECOND_NS / 10;

    while (w->rc == BASE_OK && w->in_flight < w->in_flight_max &&
           (c = pick_any_connection(w)) != NULL) {
        uint64_t due_ns = now_ns;
        if (rate > 0) {
            due_ns =
                run->start_ns +
                (uint64_t)(((double)w->scheduled + (double)w->number / (double)w->worker_count) /
                           rate * 1e9);
            if (due_ns > now_ns) {
                *wait_ns = due_ns - now_ns < *wait_ns ? due_ns - now_ns : *wait_ns;
                break;
            }
        }

        if (!take_operation(run, now_ns, &number))
            return false;
        w->scheduled++;
        w->rc = send_operation(w, c, number, due_ns, now_ns);
    }
    return !is_phase_over(run, now_ns);
}

/* Handling responses. */

/* Returns true if the row has the expected values. Null columns are skipped, because the row may
 * have been written with a different column count. */
static bool is_row_correct(struct cli_stress_worker *w, const struct cli_stress_statement *s,
                           const struct cli_stress_slot *slot, const struct cql_value *cells)
{
    const struct cli_stress_options *o = w->run->options;
    for (size_t i = 0; i < s->column_count; i++) {
        base_buf_reset(&w->scratch);
        if (cells[i].state != CQL_VALUE_SET)
            continue;
        if (cli_stress_put_bind(o, &s->columns[i], slot->partition, slot->row, &w->scratch) !=
                BASE_OK ||
            !base_slice_equal(base_buf_view(&w->scratch), cells[i].bytes))
            return false;
    }
    return true;
}

/* The outcome of one request. `wrong` and `missing` describe the first row of a verified read, and
 * `failed` is set for an error response. */
struct reply {
    uint64_t rows;
    bool wrong, missing, failed;
};

/* Decodes a response into `reply`. Counts an error response, and verifies the first row of a SELECT
 * if `check` is set. */
static int check_response(struct cli_stress_worker *w, const struct cli_stress_connection *c,
                          const struct cli_stress_slot *slot, struct cql_message *message,
                          struct reply *reply)
{
    const struct cli_stress_statement *s = &w->run->workload->statements[slot->statement];
    struct cql_prefix prefix;

    base_arena_reset(&w->arena);
    BASE_TRY(cql_get_prefix(message, &w->arena, &prefix, &w->err));
    if (message->opcode == CQL_OPCODE_ERROR) {
        struct cql_error error;
        char text[256];
        BASE_TRY(cql_get_error(&w->arena, c->cql.version, message->body, &error, &w->err));
        snprintf(text, sizeof text, "%s: %s: %.*s", s->name, driver_error_description(error.code),
                 BASE_SLICE_ARG(error.message));
        cli_stress_count_errors(w, 1, text);
        reply->failed = true;
        return BASE_OK;
    }

    if (!s->is_select)
        return BASE_OK;
    struct cql_result_info result;
    BASE_TRY(cql_get_result(&w->arena, c->cql.version, message->body, &result, &w->err));
    reply->rows = result.row_count;

    if (!w->run->options->check || s->column_count == 0 || result.column_count != s->column_count)
        return BASE_OK;

    struct cql_value *cells = base_arena_alloc(&w->arena, s->column_count * sizeof *cells);
    struct base_reader rows = base_reader(result.rows);
    if (!cells)
        return base_err_set(&w->err, BASE_E_NOMEM, "a row");
    reply->missing = !cql_next_row(&rows, cells, s->column_count);
    reply->wrong = !reply->missing && !is_row_correct(w, s, slot, cells);
    return BASE_OK;
}

/* Records the statistics of a response and frees its slot. */
static int handle_response(struct cli_stress_worker *w, struct cli_stress_connection *c,
                           struct cql_message *message, uint64_t now_ns)
{
    struct reply reply = {0};

    if (message->stream < 0) /* a server event */
        return BASE_OK;
    if ((unsigned)message->stream >= c->slot_count || !c->slots[message->stream].busy)
        return base_err_set(&w->err, BASE_E_INVALID,
                            "%s sent a response on stream %d, which has no request in flight",
                            c->cql.config.host, message->stream);

    struct cli_stress_slot *slot = &c->slots[message->stream];
    BASE_TRY(check_response(w, c, slot, message, &reply));

    if (!reply.failed) {
        bool fixed = w->run->options->fixed;
        pthread_mutex_lock(&w->lock);
        w->counts.operations[slot->statement]++;
        w->counts.rows += reply.rows;
        w->counts.wrong += reply.wrong;
        w->counts.missing += reply.missing;
        w->counts.routed += slot->routed;
        cli_histogram_record(&w->counts.response, now_ns - (fixed ? slot->due_ns : slot->sent_ns));
        if (fixed)
            cli_histogram_record(&w->counts.service, now_ns - slot->sent_ns);
        pthread_mutex_unlock(&w->lock);
    }

    slot->busy = false;
    slot->next_free = c->free;
    c->free = message->stream;
    c->in_flight--;
    w->targets[c->node].in_flight--;
    w->in_flight--;
    atomic_fetch_add_explicit(&w->run->cluster->nodes[c->node].responses, 1, memory_order_relaxed);
    return BASE_OK;
}

/* Socket I/O. */

/* Writes the queued output, and waits for EPOLLOUT if some remains. A write error closes the
 * connection but does not fail the worker. */
static int flush_connection(struct cli_stress_worker *w, struct cli_stress_connection *c)
{
    int rc = driver_write(&c->cql, &w->err);
    bool wants = rc == BASE_E_BUSY;
    if (rc != BASE_OK && !wants) {
        cli_stress_fail_connection(w, c);
        return BASE_OK;
    }
    if (wants == c->wants_write)
        return BASE_OK;
    c->wants_write = wants;
    return cli_stress_update_epoll(w, c, EPOLL_CTL_MOD);
}

/* Reads from the socket and handles every complete response. A read error closes the connection but
 * does not fail the worker. */
static int read_responses(struct cli_stress_worker *w, struct cli_stress_connection *c)
{
    int rc = driver_read(&c->cql, &w->err);
    if (rc == BASE_E_BUSY)
        return BASE_OK;
    if (rc != BASE_OK) {
        cli_stress_fail_connection(w, c);
        return BASE_OK;
    }
    uint64_t now_ns = cli_now_ns();
    for (;;) {
        struct cql_message message;
        enum cql_wire_step step = driver_next_message(&c->cql, &message, &w->err);
        if (step == CQL_WIRE_MORE)
            return BASE_OK;
        BASE_TRY(step == CQL_WIRE_BAD ? BASE_E_INVALID : handle_response(w, c, &message, now_ns));
    }
}

/* Runs one iteration of the event loop, waiting at most `wait_ns` for events. */

static int poll_connections(struct cli_stress_worker *w, uint64_t wait_ns)
{
    struct epoll_event events[EVENTS_MAX];
    struct timespec wait = {.tv_sec = (time_t)(wait_ns / SECOND_NS),
                            .tv_nsec = (long)(wait_ns % SECOND_NS)};
    int n = epoll_pwait2(w->epoll, events, EVENTS_MAX, &wait, NULL);
    if (n < 0 && errno != EINTR)
        return base_err_set(&w->err, BASE_E_IO, "epoll_pwait2: %s", strerror(errno));
    for (int i = 0; i < n; i++) {
        struct cli_stress_connection *c = events[i].data.ptr;
        if (cli_stress_is_open(c) && (events[i].events & ~(unsigned)EPOLLOUT))
            BASE_TRY(read_responses(w, c));
        if (cli_stress_is_open(c) && (events[i].events & EPOLLOUT))
            BASE_TRY(flush_connection(w, c));
    }
    return BASE_OK;
}

static void flush_connections(struct cli_stress_worker *w)
{
    for (unsigned i = 0; w->rc == BASE_OK && i < w->connection_count; i++) {
        struct cli_stress_connection *c = &w->connections[i];
        if (cli_stress_is_open(c) && !c->wants_write && c->cql.out.bytes.len)
            w->rc = flush_connection(w, c);
    }
}

static void *run_worker(void *arg)
{
    struct cli_stress_worker *w = arg;
    struct cli_stress_run *run = w->run;
    bool more = true;

    /* The loop terminates because every request in flight either gets a response or fails when its
     * connection times out. */
    while (w->rc == BASE_OK && (more || w->in_flight > 0)) {
        uint64_t wait_ns = SECOND_NS / 10;
        w->rc = cli_stress_maintain_connections(w);
        if (w->rc == BASE_OK && more)
            more = send_due_requests(w, &wait_ns);
        flush_connections(w);
        if (w->rc == BASE_OK && (more || w->in_flight > 0))
            w->rc = poll_connections(w, wait_ns);
    }

    if (w->rc != BASE_OK)
        atomic_store(&run->stop, true);
    atomic_fetch_sub(&run->running, 1);
    return NULL;
}

/* Worker lifecycle. */

/* Returns the share of worker `number` when `total` is divided among `count` workers. */
static unsigned worker_share(unsigned total, unsigned number, unsigned count)
{
    return total / count + (number < total % count ? 1 : 0);
}

/* Returns a worker's number of connections: its share, but at least one per node. */
static unsigned worker_connection_count(const struct cli_stress_run *run, unsigned number,
                                        unsigned count)
{
    unsigned n = worker_share(run->options->connections, number, count);
    unsigned nodes = (unsigned)run->cluster->node_count;
    return n < nodes ? nodes : n;
}

/* Allocates the connections and their request slots, and assigns them to nodes. */
static int make_connections(struct cli_stress_worker *w)
{
    unsigned before = 0, nodes = (unsigned)w->run->cluster->node_count;

    for (unsigned i = 0; i < w->number; i++)
        before += worker_connection_count(w->run, i, w->worker_count);
    w->connection_count = worker_connection_count(w->run, w->number, w->worker_count);

    w->connections = calloc(w->connection_count, sizeof *w->connections);
    w->targets = calloc(nodes, sizeof *w->targets);
    if (!w->connections || !w->targets)
        return BASE_E_NOMEM;

    for (unsigned i = 0; i < w->connection_count; i++) {
        struct cli_stress_connection *c = &w->connections[i];
        c->cql.fd = -1;
        c->node = (before + i) % nodes;
        if (w->targets[c->node].count++ == 0)
            w->targets[c->node].first = i;
    }

    for (unsigned i = 0; i < w->connection_count; i++) {
        struct cli_stress_connection *c = &w->connections[i];
        const unsigned count = w->targets[c->node].count;
        c->slot_count = (w->in_flight_max + count - 1) / count;
        c->slots = calloc(c->slot_count, sizeof *c->slots);
        if (!c->slots)
            return BASE_E_NOMEM;
    }
    return BASE_OK;
}

int cli_stress_worker_new(struct cli_stress_run *run, unsigned number,
                          struct cli_stress_worker **out, struct base_err *err)
{
    struct cli_stress_worker *w = calloc(1, sizeof *w);
    *out = NULL;
    if (!w)
        return base_err_set(err, BASE_E_NOMEM, "a worker");

    w->run = run;
    w->number = number;
    w->worker_count = run->options->loops;
    w->in_flight_max = worker_share(run->options->threads, number, w->worker_count);
    base_arena_init(&w->arena);
    base_buf_init(&w->scratch, 64 << 20);
    base_buf_init(&w->key, MODEL_KEY_LEN_MAX);
    pthread_mutex_init(&w->lock, NULL);

    w->epoll = epoll_create1(EPOLL_CLOEXEC);
    int rc = w->epoll < 0 ? BASE_E_NOMEM : make_connections(w);
    if (rc == BASE_OK)
        rc = cli_stress_connect(w, err);
    else
        base_err_set(err, rc, "a worker");
    if (rc != BASE_OK) {
        cli_stress_worker_free(w);
        return rc;
    }
    *out = w;
    return BASE_OK;
}

void cli_stress_worker_free(struct cli_stress_worker *w)
{
    if (!w)
        return;
    BASE_ASSERT(!w->started);
    cli_stress_disconnect(w);
    if (w->epoll >= 0)
        close(w->epoll);
    base_buf_fini(&w->scratch);
    base_buf_fini(&w->key);
    base_arena_fini(&w->arena);
    pthread_mutex_destroy(&w->lock);
    free(w);
}

int cli_stress_worker_start(struct cli_stress_worker *w, struct base_err *err)
{
    BASE_ASSERT(!w->started && w->in_flight == 0);
    w->scheduled = 0;
    int failed = pthread_create(&w->thread, NULL, run_worker, w);
    if (failed)
        return node_report_thread_failure("stress", failed, err);
    w->started = true;
    return BASE_OK;
}

int cli_stress_worker_join(struct cli_stress_worker *w, struct base_err *err)
{
    BASE_ASSERT(w->started);
    pthread_join(w->thread, NULL);
    w->started = false;
    if (w->rc != BASE_OK)
        base_err_set(err, w->rc, "%s", w->err.text);
    return w->rc;
}
