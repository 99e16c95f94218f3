/* See process.h. */
#include "tests/sim/database/process.h"

#include "tests/sim/database/image.h"

#define IDLE_NS (1000000 * CLUSTER_S)
#define WALL_ORIGIN_US INT64_C(1767225600000000)

/* The process. */

static struct base_mono_ns read_mono(struct base_clock *clock)
{
    const struct dbs_process *process = BASE_CONTAINER(clock, struct dbs_process, clock);
    const uint64_t now_ns = process->w->now_ns, wake_ns = process->suspended_until_ns;
    return (struct base_mono_ns){(now_ns > wake_ns ? now_ns : wake_ns) - process->suspended_ns +
                                 process->mono_offset_ns};
}

static struct base_mono_ns read_lease_clock(struct base_clock *clock)
{
    struct dbs_process *process = BASE_CONTAINER(clock, struct dbs_process, lease_clock);
    if (process->w->options.canary == CLUSTER_CANARY_CLIENT_SLEEP)
        return read_mono(&process->clock);

    const uint64_t now_ns = process->w->now_ns;
    const int64_t gain_ns = (int64_t)(now_ns / 1000) * process->lease_rate_ppm / 1000;
    return (struct base_mono_ns){now_ns + (uint64_t)gain_ns + process->mono_offset_ns};
}

static struct base_wall_us read_wall(struct base_clock *clock)
{
    const struct dbs_process *process = BASE_CONTAINER(clock, struct dbs_process, clock);
    const int64_t elapsed_us = (int64_t)(process->w->now_ns / 1000);
    return (struct base_wall_us){WALL_ORIGIN_US + elapsed_us + process->wall_offset_us};
}

static void fill_random(struct base_random *random, void *out, unsigned len)
{
    rng_fill(&BASE_CONTAINER(random, struct dbs_process, random)->w->rng, out, len);
}

void dbs_process_init(struct dbs_process *process, struct cluster_world *w,
                      struct dbs_cluster *cluster, size_t cache_bytes)
{
    static const struct base_clock_ops clock_ops = {read_mono, read_wall};
    static const struct base_clock_ops lease_clock_ops = {read_lease_clock, NULL};
    static const struct base_random_ops random_ops = {fill_random};
    *process = (struct dbs_process){.w = w,
                                    .cluster = cluster,
                                    .clock = {&clock_ops},
                                    .lease_clock = {&lease_clock_ops},
                                    .random = {&random_ops},
                                    .mono_offset_ns = CLUSTER_S + rng_skewed(&w->rng, IDLE_NS)};
    if (w->options.canary == CLUSTER_CANARY_SLOW_CLOCK)
        process->lease_rate_ppm = -500000;
    else if (w->options.rate_ppm)
        process->lease_rate_ppm = (rng_one_in(&w->rng, 4) ? 1 : -1) * (int64_t)w->options.rate_ppm;
    while (!process->cache)
        process->cache = pages_cache_new(cache_bytes);
}

void dbs_process_fini(struct dbs_process *process)
{
    BASE_ASSERT(process->connection_count == 0);
    pages_cache_free(process->cache);
}

static void wait_while_paused(struct dbs_process *process)
{
    while (process->w->now_ns < process->paused_until_ns)
        dbs_sleep(process->w, process->paused_until_ns - process->w->now_ns);

    /* The threads resume in any order. */
    while (process->w->now_ns < process->suspended_until_ns)
        dbs_sleep(process->w, process->suspended_until_ns - process->w->now_ns +
                                  rng_below(&process->w->rng, CLUSTER_MS));
}

void dbs_process_suspend(struct dbs_process *process, uint64_t ns)
{
    if (process->w->now_ns < process->suspended_until_ns)
        return;
    process->suspended_until_ns = process->w->now_ns + ns;
    process->suspended_ns += ns;
}

void dbs_process_sleep(struct dbs_process *process, uint64_t ns)
{
    dbs_sleep(process->w, ns);
    wait_while_paused(process);
}

/* Requests. */

static struct dbs_port *get_port(struct pages_store *store)
{
    return BASE_CONTAINER(store, struct dbs_port, store);
}

static struct pages_store *get_target(struct pages_store *store)
{
    return &get_port(store)->connection->process->cluster->store;
}

/* Fails if the process cannot send a request or receive a response. */
static int cross_network(struct pages_store *store, const char *event, uint64_t detail,
                         struct base_err *err)
{
    const struct dbs_connection *connection = get_port(store)->connection;
    struct dbs_process *process = connection->process;
    struct cluster_world *w = process->w;

    wait_while_paused(process);
    if (process->is_dead)
        return base_err_set(err, BASE_E_STOPPED, "the process is dead");
    if (w->now_ns < process->partitioned_until_ns) {
        dbs_process_sleep(process, CLUSTER_MS + cluster_draw_ns(w, 2 * CLUSTER_S));
        return base_err_set(err, BASE_E_TIMEOUT, "the process is partitioned");
    }

    trace_add(&w->trace, event, connection->name, w->now_ns, detail, (struct base_slice){0});
    return BASE_OK;
}

static int send_request(struct pages_store *store, const char *name, uint64_t detail,
                        struct base_err *err)
{
    struct dbs_port *port = get_port(store);
    const struct dbs_cluster *cluster = port->connection->process->cluster;
    BASE_TRY(cross_network(store, name, detail, err));
    if (port->is_bound && port->generation != cluster->generation)
        return base_err_set(err, BASE_E_CLOSED, "the tables have been replaced");

    port->is_bound = true;
    port->generation = cluster->generation;
    return BASE_OK;
}

static int receive(struct pages_store *store, int rc, struct base_err *err)
{
    BASE_TRY(cross_network(store, "response", (uint64_t)rc, err));
    return rc;
}

static int prepare_write(struct pages_store *store, struct base_err *err)
{
    (void)store;
    (void)err;
    return BASE_OK;
}

/* Counts the bytes of a response, and passes them to the protocol's callback. */
struct meter {
    struct dbs_counts *counts;
    const struct pages_head_read *read;
    const struct pages_fetch *fetch;
};

static void count_row(void *ctx, unsigned slot, struct base_slice data)
{
    const struct meter *meter = ctx;
    meter->counts->bytes_read += data.len;
    meter->read->on_row(meter->read->ctx, slot, data);
}

static void count_object(void *ctx, const struct pages_object *object)
{
    const struct meter *meter = ctx;
    meter->counts->bytes_read += object->data.len;
    meter->fetch->on_object(meter->fetch->ctx, object);
}

static int read_head(struct pages_store *store, const struct pages_head_read *read,
                     struct base_err *err)
{
    BASE_ASSERT(read->register_count >= 1 && read->register_count <= MODEL_DB_SLOT_LOG);
    struct pages_store *target = get_target(store);
    struct meter meter = {&get_port(store)->counts, .read = read};
    struct pages_head_read metered = *read;
    metered.on_row = count_row;
    metered.ctx = &meter;

    meter.counts->head_reads++;
    BASE_TRY(send_request(store, "read_head", read->log_count, err));
    return receive(store, target->ops->read_head(target, &metered, err), err);
}

static int swap(struct pages_store *store, const struct pages_swap *request, struct base_err *err)
{
    BASE_ASSERT(request->slot < MODEL_DB_SLOT_LOG && request->log_data.len <= 512 << 10);
    BASE_ASSERT(!request->log_data.len || request->fills_log ||
                request->log_slot - MODEL_DB_SLOT_LOG < MODEL_DB_LOG_COMMITS_MAX);
    struct pages_store *target = get_target(store);
    struct dbs_connection *connection = get_port(store)->connection;
    const uint64_t start_ns = connection->process->w->now_ns;

    get_port(store)->counts.swaps++;
    BASE_TRY(send_request(store, "swap", request->slot, err));
    BASE_TRY(receive(store, target->ops->swap(target, request, err), err));

    connection->process->cluster->plain_commits += request->log_data.len > 0;
    if (request->slot == MODEL_DB_SLOT_WAITLIST) {
        connection->arrival_start_ns = start_ns;
        connection->arrival_end_ns = connection->process->w->now_ns;
    }
    return BASE_OK;
}

static unsigned count_replicas(struct pages_store *store)
{
    struct pages_store *target = get_target(store);
    return target->ops->count_replicas(target);
}

static void check_refs(const struct model_db_ref *refs, size_t count)
{
    BASE_ASSERT(count <= PAGES_BATCH_MAX);
    for (size_t i = 0; i < count; i++)
        BASE_ASSERT(refs[i].chunk >= (i ? refs[i - 1].chunk : 1));
}

static int fetch(struct pages_store *store, const struct pages_fetch *request, struct base_err *err)
{
    check_refs(request->refs, request->count);
    struct pages_store *target = get_target(store);
    struct meter meter = {&get_port(store)->counts, .fetch = request};
    struct pages_fetch metered = *request;
    metered.on_object = count_object;
    metered.ctx = &meter;

    meter.counts->fetches++;
    BASE_TRY(send_request(store, "fetch", request->count, err));
    return receive(store, target->ops->fetch(target, &metered, err), err);
}

static int put(struct pages_store *store, const struct pages_object *objects, size_t count,
               struct base_err *err)
{
    BASE_ASSERT(count <= PAGES_BATCH_MAX);
    for (size_t i = 0; i < count; i++)
        BASE_ASSERT(objects[i].ref.chunk >= (i ? objects[i - 1].ref.chunk : 1));
    struct pages_store *target = get_target(store);

    get_port(store)->counts.puts++;
    BASE_TRY(send_request(store, "put", count ? objects[0].ref.chunk : 0, err));
    return receive(store, target->ops->put(target, objects, count, err), err);
}

static int delete_objects(struct pages_store *store, const struct model_db_ref *refs, size_t count,
                          struct base_err *err)
{
    check_refs(refs, count);
    struct pages_store *target = get_target(store);

    get_port(store)->counts.deletions++;
    BASE_TRY(send_request(store, "delete_objects", count, err));
    return receive(store, target->ops->delete_objects(target, refs, count, err), err);
}

static int delete_chunks(struct pages_store *store, uint64_t first, size_t count,
                         struct base_err *err)
{
    BASE_ASSERT(first >= 1 && count <= PAGES_BATCH_MAX);
    struct pages_store *target = get_target(store);

    get_port(store)->counts.deletions++;
    BASE_TRY(send_request(store, "delete_chunks", first, err));
    return receive(store, target->ops->delete_chunks(target, first, count, err), err);
}

static int get_time(struct pages_store *store, uint64_t *now_ms, struct base_err *err)
{
    struct pages_store *target = get_target(store);
    BASE_TRY(send_request(store, "get_time", 0, err));
    return receive(store, target->ops->get_time(target, now_ms, err), err);
}

static int call_leader(struct pages_store *store, const struct model_db_request *request,
                       struct base_buf *reply, struct base_err *err)
{
    struct pages_store *target = get_target(store);
    get_port(store)->counts.leader_calls++;
    BASE_TRY(send_request(store, "call_leader", request->kind, err));
    BASE_TRY(receive(store, target->ops->call_leader(target, request, reply, err), err));

    get_port(store)->connection->process->cluster->leader_commits += request->commit.len > 0;
    return BASE_OK;
}

static const struct pages_store_ops port_ops = {
    .prepare_write = prepare_write,
    .read_head = read_head,
    .swap = swap,
    .count_replicas = count_replicas,
    .fetch = fetch,
    .put = put,
    .delete_objects = delete_objects,
    .delete_chunks = delete_chunks,
    .get_time = get_time,
};

/* Temporary files. */

struct temporary {
    struct base_file file;
    struct dbs_process *process;
    struct dbs_image contents;
};

static bool is_exhausted(const struct dbs_process *process)
{
    return process->w->now_ns < process->exhausted_until_ns;
}

static int read_temporary(struct base_file *file, uint64_t offset, void *out, size_t len,
                          size_t *got, struct base_err *err)
{
    const struct dbs_image *contents = &BASE_CONTAINER(file, struct temporary, file)->contents;
    (void)err;

    *got = 0;
    if (offset < contents->size) {
        *got = len < contents->size - offset ? len : contents->size - offset;
        dbs_image_read(contents, offset, out, *got);
    }
    return BASE_OK;
}

static int write_temporary(struct base_file *file, uint64_t offset, const void *data, size_t len,
                           struct base_err *err)
{
    struct temporary *temporary = BASE_CONTAINER(file, struct temporary, file);
    if (is_exhausted(temporary->process)) {
        dbs_image_write(&temporary->contents, offset, data, len / 2);
        return base_err_set(err, BASE_E_NOSPACE, "the temporary directory is full");
    }

    dbs_image_write(&temporary->contents, offset, data, len);
    return BASE_OK;
}

static void close_temporary(struct base_file *file)
{
    struct temporary *temporary = BASE_CONTAINER(file, struct temporary, file);
    dbs_image_fini(&temporary->contents);
    free(temporary);
}

static int open_temporary(struct pages_host *host, struct base_file **out, struct base_err *err)
{
    static const struct base_file_ops ops = {
        .read = read_temporary, .write = write_temporary, .close = close_temporary};
    struct dbs_process *process = BASE_CONTAINER(host, struct dbs_connection, host)->process;
    *out = NULL;
    if (is_exhausted(process))
        return base_err_set(err, BASE_E_NOSPACE, "the temporary directory is full");

    struct temporary *temporary = dbs_allocate(sizeof *temporary);
    *temporary = (struct temporary){.file = {&ops}, .process = process};
    *out = &temporary->file;
    return BASE_OK;
}

/* Threads. */

static bool sleep_unless_cancelled(struct pages_host *host, uint64_t ns)
{
    struct dbs_process *process = BASE_CONTAINER(host, struct dbs_connection, host)->process;
    dbs_process_sleep(process, ns);
    return !process->is_dead && process->w->now_ns >= process->cancelled_until_ns;
}

static void advance_due_time(struct dbs_task *task, uint64_t delay_ns)
{
    const uint64_t now_ns = task->port.connection->process->w->now_ns;
    if (delay_ns != PAGES_NEVER && now_ns + delay_ns < task->due_ns)
        task->due_ns = now_ns + delay_ns;
}

static void run_task(void *ctx)
{
    struct dbs_task *task = ctx;
    struct dbs_connection *connection = task->port.connection;
    struct dbs_process *process = connection->process;
    const enum pages_task kind = (enum pages_task)(task - connection->tasks);

    while (!connection->is_closing && !process->is_dead) {
        const uint64_t now_ns = process->w->now_ns;
        task->is_idle = now_ns < task->due_ns;
        if (task->is_idle) {
            dbs_process_sleep(process,
                              task->due_ns == PAGES_NEVER ? IDLE_NS : task->due_ns - now_ns);
        } else {
            task->due_ns = PAGES_NEVER;
            advance_due_time(task, pages_run_task(connection->db, kind, &task->port.store));
        }
    }
}

static int schedule(struct pages_host *host, enum pages_task kind, uint64_t delay_ns,
                    struct base_err *err)
{
    struct dbs_connection *connection = BASE_CONTAINER(host, struct dbs_connection, host);
    struct dbs_task *task = &connection->tasks[kind];
    if (connection->is_closing)
        return BASE_OK;
    if (!task->thread && is_exhausted(connection->process))
        return base_err_set(err, BASE_E_NOMEM, "no thread can be started");

    if (!task->thread)
        task->thread = dbs_spawn(connection->process->w, run_task, task);
    advance_due_time(task, delay_ns);
    if (task->is_idle)
        dbs_wake(task->thread);
    return BASE_OK;
}

/* Connections. */

struct dbs_connection *dbs_connect(struct dbs_process *process, const char *name,
                                   const struct pages_limits *limits)
{
    static const struct pages_host_ops host_ops = {
        .sleep = sleep_unless_cancelled, .schedule = schedule, .open_temporary = open_temporary};
    struct dbs_connection *connection = dbs_allocate(sizeof *connection);
    *connection = (struct dbs_connection){
        .process = process,
        .host = {&host_ops, &process->clock, &process->random, ""},
        .limits = *limits,
        .ops = port_ops,
        .port = {.store = {.ops = &connection->ops,
                           .queues_swaps = process->cluster->store.queues_swaps},
                 .connection = connection}};
    snprintf(connection->name, sizeof connection->name, "%s", name);
    snprintf(connection->host.name, sizeof connection->host.name, "%s", name);
    for (size_t i = 0; i < PAGES_TASK_COUNT; i++)
        connection->tasks[i] = (struct dbs_task){.port = connection->port, .due_ns = PAGES_NEVER};

    const struct dbs_cluster *cluster = process->cluster;
    const uint64_t kind =
        cluster->store.ops->call_leader ? 1 + rng_below(&process->w->rng, 100) : 0;
    const bool has_leases = kind > cluster->plain_percent + cluster->unleased_percent;
    connection->ops.call_leader = kind > cluster->plain_percent ? call_leader : NULL;

    const struct pages_config config = {.store = &connection->port.store,
                                        .host = &connection->host,
                                        .cache = process->cache,
                                        .limits = &connection->limits,
                                        .lease_clock = has_leases ? &process->lease_clock : NULL};
    while (!connection->db)
        connection->db = pages_connection_new(&config);
    process->connection_count++;
    return connection;
}

void dbs_disconnect(struct dbs_connection *connection)
{
    pages_leave(connection->db);

    connection->is_closing = true;
    for (size_t i = 0; i < PAGES_TASK_COUNT; i++) {
        struct dbs_task *task = &connection->tasks[i];
        if (task->is_idle)
            dbs_wake(task->thread);
        if (task->thread)
            dbs_join(task->thread);
    }

    pages_connection_free(connection->db);
    connection->process->connection_count--;
    free(connection);
}
