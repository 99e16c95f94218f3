/* The host port of the protocol in a real process (client.h).
 *
 * A forked child has none of the threads. It abandons their stores, which may have been in use, and
 * starts new threads when it needs them. */
#include "features/pages/client.h"

#include <errno.h>
#include <time.h>
#include <unistd.h>

#include "base/checksum.h"
#include "node/client.h"
#include "node/os/host.h"
#include "node/os/latch.h"

#define NS_PER_S UINT64_C(1000000000)
#define INTERRUPT_CHECK_NS (NS_PER_S / 50)
#define FINAL_WORK_NS (NS_PER_S / 50) /* for which a closing client starts steps that are due */
#define STACK_SIZE ((size_t)1 << 20)

struct worker {
    struct pages_client *client;
    enum pages_task task;
    struct pages_store *store; /* NULL until the thread has started */
    pthread_t thread;

    pthread_mutex_t mutex; /* protects the rest */
    pthread_cond_t changed;
    uint64_t due_ns, stop_ns; /* either may be PAGES_NEVER */
};

struct pages_client {
    struct pages_host host;
    struct pages_callbacks callbacks;
    struct pages_store_config config;
    struct pages_store *store;
    struct pages_connection *connection;
    struct worker workers[PAGES_TASK_COUNT];
    _Atomic unsigned leader; /* for config.shared_leader */
    unsigned fork_count;
    uint64_t interrupt_check_ns;
};

/* The process. */

static struct pages_cache *process_cache;
static unsigned process_fork_count; /* changes only while a child has a single thread */

static void before_fork(void)
{
    pages_cache_lock(process_cache);
}

static void after_fork_in_parent(void)
{
    pages_cache_unlock(process_cache);
}

static void after_fork_in_child(void)
{
    process_fork_count++;
    pages_cache_unlock(process_cache);
}

static void init_process(void)
{
    process_cache = pages_cache_new(PAGES_CACHE_BYTES_DEFAULT);
    if (process_cache && pthread_atfork(before_fork, after_fork_in_parent, after_fork_in_child)) {
        pages_cache_free(process_cache);
        process_cache = NULL;
    }
}

struct pages_cache *pages_get_process_cache(void)
{
    static pthread_once_t once = PTHREAD_ONCE_INIT;
    pthread_once(&once, init_process);
    return process_cache;
}

/* Workers. */

static struct timespec make_timespec(uint64_t ns)
{
    return (struct timespec){(time_t)(ns / NS_PER_S), (long)(ns % NS_PER_S)};
}

static void schedule_step(struct worker *worker, uint64_t delay_ns)
{
    const uint64_t due_ns = node_get_monotonic_ns(false) + delay_ns;
    pthread_mutex_lock(&worker->mutex);
    if (due_ns < worker->due_ns) {
        worker->due_ns = due_ns;
        pthread_cond_signal(&worker->changed);
    }
    pthread_mutex_unlock(&worker->mutex);
}

/* Waits until a step is due. Returns false if the thread is to end instead. */
static bool await_step(struct worker *worker)
{
    uint64_t now_ns;
    pthread_mutex_lock(&worker->mutex);
    while ((now_ns = node_get_monotonic_ns(false)) < worker->due_ns &&
           worker->stop_ns == PAGES_NEVER) {
        const struct timespec due = make_timespec(worker->due_ns);
        pthread_cond_timedwait(&worker->changed, &worker->mutex, &due);
    }

    const bool is_due = now_ns >= worker->due_ns && now_ns < worker->stop_ns;
    worker->due_ns = PAGES_NEVER;
    pthread_mutex_unlock(&worker->mutex);
    return is_due;
}

static void *run_worker(void *ctx)
{
    struct worker *worker = ctx;
    while (await_step(worker)) {
        const uint64_t delay_ns =
            pages_run_task(worker->client->connection, worker->task, worker->store);
        if (delay_ns != PAGES_NEVER)
            schedule_step(worker, delay_ns);
    }
    return NULL;
}

static void free_worker(struct worker *worker)
{
    pthread_cond_destroy(&worker->changed);
    pthread_mutex_destroy(&worker->mutex);
    pages_store_close(worker->store);
    worker->store = NULL;
}

static int start_worker(struct pages_client *client, enum pages_task task, struct base_err *err)
{
    static const char *const names[PAGES_TASK_COUNT] = {"ringlet-turn", "ringlet-collect",
                                                        "ringlet-lease"};
    struct worker *worker = &client->workers[task];
    *worker = (struct worker){client, task, .due_ns = PAGES_NEVER, .stop_ns = PAGES_NEVER};
    BASE_TRY(pages_store_open(&client->config, &worker->store, err));

    node_cond_init(&worker->changed);
    pthread_mutex_init(&worker->mutex, NULL);

    const int rc =
        node_thread_start(&worker->thread, names[task], STACK_SIZE, run_worker, worker, err);
    if (rc != BASE_OK)
        free_worker(worker);
    return rc;
}

static void stop_worker(struct worker *worker)
{
    if (!worker->store)
        return;

    pthread_mutex_lock(&worker->mutex);
    worker->stop_ns = node_get_monotonic_ns(false) + FINAL_WORK_NS;
    pthread_cond_signal(&worker->changed);
    pthread_mutex_unlock(&worker->mutex);

    pthread_join(worker->thread, NULL);
    free_worker(worker);
}

/* The port. */

static bool host_sleep(struct pages_host *host, uint64_t ns)
{
    struct pages_client *client = BASE_CONTAINER(host, struct pages_client, host);
    const struct timespec duration = make_timespec(ns);
    if (ns > 0)
        nanosleep(&duration, NULL); /* a signal may end it early, which does no harm */

    const uint64_t now_ns = node_get_monotonic_ns(true);
    if (now_ns < client->interrupt_check_ns)
        return true;
    client->interrupt_check_ns = now_ns + INTERRUPT_CHECK_NS;
    return !client->callbacks.is_interrupted(client->callbacks.ctx);
}

static int host_schedule(struct pages_host *host, enum pages_task task, uint64_t delay_ns,
                         struct base_err *err)
{
    struct pages_client *client = BASE_CONTAINER(host, struct pages_client, host);
    if (!client->workers[task].store)
        BASE_TRY(start_worker(client, task, err));

    schedule_step(&client->workers[task], delay_ns);
    return BASE_OK;
}

static int host_open_temporary(struct pages_host *host, struct base_file **out,
                               struct base_err *err)
{
    return BASE_CONTAINER(host, struct pages_client, host)->callbacks.open_temporary(out, err);
}

/* Clients. */

/* Sets the name to PROGRAM[PID]@HOST, which may be cut short. */
static void name_host(struct pages_host *host)
{
    const int len = snprintf(memset(host->name, 0, MODEL_DB_NAME_SIZE), MODEL_DB_NAME_SIZE,
                             "%.12s[%d]@", program_invocation_short_name, getpid());
    (void)gethostname(host->name + len, MODEL_DB_NAME_SIZE - 1 - (size_t)len);
}

static int open_connection(struct pages_client *client, struct base_err *err)
{
    BASE_TRY(pages_store_open(&client->config, &client->store, err));

    /* A role that can write one database must not be able to plant objects for another. */
    const char *url = node_dir(client->config.node), *keyspace = client->config.keyspace;
    const struct pages_config config = {
        .store = client->store,
        .host = &client->host,
        .cache = pages_get_process_cache(),
        .cache_scope =
            base_checksum_seeded(keyspace, strlen(keyspace), base_checksum(url, strlen(url))),
        .limits = &pages_default_limits,
        .lease_clock = client->config.declines_leases ? NULL : node_uptime_clock()};
    client->connection = config.cache ? pages_connection_new(&config) : NULL;
    return client->connection ? BASE_OK : base_err_no_memory(err, NULL);
}

int pages_client_open(const struct pages_store_config *config, struct pages_callbacks callbacks,
                      struct pages_client **out, struct base_err *err)
{
    static const struct pages_host_ops ops = {host_sleep, host_schedule, host_open_temporary};
    struct pages_client *client = malloc(sizeof *client);
    *out = NULL;
    if (!client)
        return base_err_no_memory(err, NULL);

    *client = (struct pages_client){.host = {&ops, node_real_clock(), node_real_random(), ""},
                                    .callbacks = callbacks,
                                    .config = *config,
                                    .leader = MODEL_DB_NEAREST_REPLICA,
                                    .fork_count = process_fork_count};
    client->config.shared_leader = &client->leader;
    name_host(&client->host);
    const int rc = open_connection(client, err);
    if (rc == BASE_OK)
        *out = client;
    else
        pages_client_close(client);
    return rc;
}

void pages_client_close(struct pages_client *client)
{
    if (!client)
        return;

    if (client->connection) {
        struct pages_connection *connection = pages_client_get_connection(client);
        stop_worker(&client->workers[PAGES_TASK_KEEP_TURN]);
        pages_leave(connection);
        stop_worker(&client->workers[PAGES_TASK_KEEP_LEASE]);
        stop_worker(&client->workers[PAGES_TASK_COLLECT]);
        pages_connection_free(connection);
    }
    pages_store_close(client->store);
    free(client);
}

struct pages_connection *pages_client_get_connection(struct pages_client *client)
{
    if (BASE_UNLIKELY(client->fork_count != process_fork_count)) {
        client->fork_count = process_fork_count;
        memset(client->workers, 0, sizeof client->workers);
        name_host(&client->host);
        pages_reset_in_child(client->connection);
    }
    return client->connection;
}

struct pages_host *pages_client_get_host(struct pages_client *client)
{
    return &client->host;
}

const char *pages_sanitize_name(const char *name, char out[MODEL_DB_NAME_SIZE])
{
    snprintf(out, MODEL_DB_NAME_SIZE, "%.*s", MODEL_DB_NAME_SIZE - 1, name);
    for (char *c = out; *c; c++)
        *c = *c >= ' ' && *c <= '~' ? *c : '?';
    return out;
}

/* Reads by a member. */

#define MEMBER_READ_NS_MAX UINT64_C(30000000000)

struct member_host {
    struct pages_host host;
    const atomic_bool *is_cancelled;
    uint64_t deadline_ns;
};

/* The protocol sleeps only before it repeats a request. */
static bool may_continue(struct pages_host *host, uint64_t ns)
{
    const struct member_host *m = BASE_CONTAINER(host, struct member_host, host);
    return ns == 0 && !*m->is_cancelled && node_get_monotonic_ns(true) < m->deadline_ns;
}

int pages_read_on_member(struct node *node, const char *keyspace, const atomic_bool *is_cancelled,
                         pages_reader_fn *reader, void *ctx, struct base_err *err)
{
    static const struct pages_host_ops ops = {.sleep = may_continue};
    struct member_host m = {{&ops, node_real_clock(), node_real_random(), ""},
                            is_cancelled,
                            node_get_monotonic_ns(true) + MEMBER_READ_NS_MAX};
    struct pages_store_config location = {.node = node};
    struct pages_config config = {.host = &m.host, .limits = &pages_default_limits};
    snprintf(location.keyspace, sizeof location.keyspace, "%s", keyspace);
    BASE_TRY(pages_store_open(&location, &config.store, err));

    /* The process's cache would keep its memory after the call. */
    config.cache = pages_cache_new(4 << 20);
    struct pages_connection *db = config.cache ? pages_connection_new(&config) : NULL;
    const int rc = db ? reader(db, ctx, err) : base_err_no_memory(err, NULL);

    if (db)
        pages_connection_free(db);
    if (config.cache)
        pages_cache_free(config.cache);
    pages_store_close(config.store);
    return rc;
}

static int measure_history(struct pages_connection *db, void *bytes, struct base_err *err)
{
    return pages_measure_history(db, bytes, err);
}

int pages_measure_on_member(struct node *node, const char *keyspace, atomic_bool *is_cancelled,
                            uint64_t *bytes)
{
    return pages_read_on_member(node, keyspace, is_cancelled, measure_history, bytes,
                                &(struct base_err){0});
}
