/* Execution of QUERY, EXECUTE and BATCH messages; PREPARE is passed on to prepare.c. Any number of
 * requests run concurrently, and responses are sent in order of completion. To bind a request is to
 * resolve its statements against a schema snapshot. Ports are the callbacks through which the CQL
 * executor reads and writes data.
 *
 * Invariants:
 *  1. A request owns its body, values and result. None of them points into the receive buffer.
 *  2. In the steady state a request allocates nothing, because requests are pooled together with
 *     their arenas and buffers.
 *  3. Every request gets exactly one response, unless its connection has closed.
 *  4. A request starts only if it was admitted (receive.c). Otherwise it waits or is rejected with
 *     OVERLOADED before it is decoded. A result grows while there is capacity. After that, a page
 *     ends early and an unpaged result fails with OVERLOADED.
 *  5. A long request is parsed, prepared and evaluated on the offload thread
 *     (node/cluster/offload.h), with ports that defer the operations that need the event loop. No
 *     other thread touches the request meanwhile.
 *  6. If the schema changed between binding and writing (STALE), nothing was written. The request
 *     is bound again and retried, up to TRIES_MAX times. */
#include "server/native/native_private.h"

#include "base/log.h"
#include "cql/cql.h"
#include "cql/exec.h"
#include "cql/wire/extensions.h"
#include "features/push/batch.h"
#include "node/backend/relay.h"
#include "node/client.h"
#include "node/query/statements.h"
#include "node/relay/relay.h"

enum { POOL_MAX = 256, KEEP_BYTES = 64 << 10, LARGE_BYTES = 1 << 20, TRIES_MAX = 5 };
/* Estimated memory per byte of a long request, for text once it is parsed and prepared (based on a
 * list of numbers) and for bound values. */
enum { TEXT_MEMORY_FACTOR = 48, VALUES_MEMORY_FACTOR = 4 };
#define RESULT_SIZE_MAX (256u << 20)

/* The pool. */

static struct serveri_native_request *alloc_request(struct serveri_native *native)
{
    struct serveri_native_request *r = LIST_FIRST(&native->spare_requests);
    if (r) {
        LIST_REMOVE(r, link);
        native->spare_request_count--;
        return r;
    }
    r = calloc(1, sizeof *r);
    if (!r)
        return NULL;
    base_arena_init(&r->arena);
    base_buf_init(&r->body, SIZE_MAX / 4);
    base_buf_init(&r->rows, RESULT_SIZE_MAX);
    base_buf_init(&r->paging_state, 1 << 20);
    return r;
}

static void free_request(struct serveri_native_request *r)
{
    base_arena_fini(&r->arena);
    base_buf_fini(&r->body);
    base_buf_fini(&r->rows);
    base_buf_fini(&r->paging_state);
    free(r);
}

void serveri_request_pool_free(struct serveri_native *native)
{
    for (struct serveri_native_request *r; (r = LIST_FIRST(&native->spare_requests));) {
        LIST_REMOVE(r, link);
        free_request(r);
    }
    native->spare_request_count = 0;
}

/* Empties the buffer, and frees its memory if that exceeds KEEP_BYTES. */
static void recycle_buffer(struct base_buf *buf)
{
    base_buf_reset(buf);
    if (buf->cap > KEEP_BYTES)
        base_buf_fini(buf);
}

/* Takes back the result's buffers and releases the prepared statements and the schema. */
static void unbind(struct serveri_native_request *r)
{
    if (r->exec.result.rows.len_max) {
        r->rows = r->exec.result.rows;
        r->paging_state = r->exec.result.paging_state;
        recycle_buffer(&r->rows);
        recycle_buffer(&r->paging_state);
    }
    r->exec.result = (struct cql_result){0};

    serveri_prepared_release(r->entry);
    for (size_t i = 0; r->batch_entries && i < r->batch.statement_count; i++)
        serveri_prepared_release(r->batch_entries[i]);
    model_schema_release(r->schema);

    r->entry = NULL;
    r->batch_entries = NULL;
    r->batch_items = NULL;
    r->schema = NULL;
    r->prepared = NULL;
}

/* An arena that is freed on the offload thread, because freeing it takes milliseconds. */
struct arena_free_job {
    struct node_offload_job job;
    struct base_arena arena;
};

static void run_arena_free(struct node_offload_job *job)
{
    base_arena_fini(&BASE_CONTAINER(job, struct arena_free_job, job)->arena);
}

static void finish_arena_free(struct node_offload_job *job)
{
    free(BASE_CONTAINER(job, struct arena_free_job, job));
}

/* Frees the arena's memory on the offload thread, or at once if that is not possible. */
static void free_arena_in_background(struct serveri_native_conn *conn, struct base_arena *arena)
{
    /* No job is submitted after the listener has closed. */
    struct arena_free_job *d = conn->native->closed ? NULL : malloc(sizeof *d);
    uint64_t turn = 0; /* run it next, as other requests may wait for the memory */
    if (d) {
        *d = (struct arena_free_job){{.run = run_arena_free, .done = finish_arena_free}, *arena};
        if (node_offload_submit(&conn->native->node->cluster->offload, &d->job, &turn)) {
            base_arena_init(arena);
            return;
        }
        free(d);
    }
    base_arena_fini(arena);
}

void serveri_request_end(struct serveri_native_request *r)
{
    struct serveri_native_conn *conn = r->conn;
    struct serveri_native *native = conn->native;

    serveri_audit_request(r, AUTH_AUDIT_CANCELLED, NULL);
    node_trace_end(r->client);
    if (r->client != &conn->client &&
        r->exec.result.kind == CQL_RESULT_SET_KEYSPACE) /* a USE that ran on a copy of the client */
        memcpy(conn->client.keyspace, r->client->keyspace, sizeof conn->client.keyspace);

    /* The results of one class's running requests may take an eighth of the response pool. */
    r->permit.share =
        8 * (double)r->exec.result.rows.len / (double)native->limits.max[SERVERI_POOL_RESPONSES];
    repl_permit_release(native->node->cluster->repl, &r->permit, !conn->is_closed);
    unbind(r);
    LIST_REMOVE(r, link);

    serveri_limits_charge(conn, SERVERI_POOL_REQUESTS, &r->charged_bytes, 0);
    serveri_limits_charge(conn, SERVERI_POOL_RESPONSES, &r->response_charged_bytes, 0);
    serveri_limits_count_admitted(conn, -1);

    recycle_buffer(&r->body);
    r->arena.account = NULL;
    base_account_close(&r->account);
    if (r->arena.size_bytes > LARGE_BYTES)
        free_arena_in_background(conn, &r->arena);
    else if (r->arena.size_bytes > KEEP_BYTES)
        base_arena_fini(&r->arena);
    else
        base_arena_reset(&r->arena);

    if (native->spare_request_count < POOL_MAX) {
        LIST_INSERT_HEAD(&native->spare_requests, r, link);
        native->spare_request_count++;
    } else {
        free_request(r);
    }

    if (conn->closing && LIST_EMPTY(&conn->requests))
        serveri_conn_schedule_flush(conn);
    serveri_conn_release(conn);
}

/* Binding. */

static int prepare_text(struct serveri_native_request *r, struct base_slice text,
                        const struct cql_prepared **out, struct base_err *err)
{
    struct node *node = r->conn->native->node;
    struct cql_statement *statement;
    struct cql_prepared *prepared;
    if (!r->schema)
        r->schema = node_schema(node);
    BASE_TRY(cql_parse(&r->arena, text, &statement, err));
    struct cql_context context = node_cql_context(node, "", r->schema);
    context.keyspace = r->keyspace;
    int rc = cql_prepare(&r->arena, statement, &context, &prepared, err);
    *out = prepared;
    return rc;
}

/* Puts named values in the order of the bind markers. */
static int order_values(struct serveri_native_request *r, const struct cql_value **out,
                        size_t *count, struct base_err *err)
{
    const struct cql_query_options *o = &r->options;
    const struct cql_column_spec *specs;
    size_t n = cql_prepared_binds(r->prepared, &specs);
    struct cql_value *ordered = base_arena_alloc(&r->arena, (n + 1) * sizeof *ordered);

    if (!ordered)
        return base_err_no_memory(err, NULL);

    for (size_t i = 0; i < n; i++) {
        size_t at = 0;
        while (at < o->value_count && !base_slice_equal(o->names[at], specs[i].name))
            at++;
        if (at == o->value_count)
            return base_err_set(err, BASE_E_INVALID,
                                "No value was given for the bind variable %.*s",
                                BASE_SLICE_ARG(specs[i].name));
        ordered[i] = o->values[at];
    }

    *out = ordered;
    *count = n;
    return BASE_OK;
}

/* Returns a reference to the statement `id`, or NULL if the client has to prepare it because it is
 * unknown or the client's metadata may be stale. */
static struct serveri_prepared *find_prepared(const struct serveri_native_request *r,
                                              struct base_slice id)
{
    const struct serveri_native_conn *conn = r->conn;
    struct serveri_native *native = conn->native;
    struct serveri_prepared *entry =
        serveri_prepared_find(&native->prepared, native->node, conn->client.principal, id);
    /* From v5 on, the client sends the id of the result metadata that it has. */
    bool needs_columns = conn->version < 5 && r->options.skip_metadata;
    if (!entry || serveri_prepared_known(&conn->known_prepared, entry, needs_columns))
        return entry;
    serveri_prepared_release(entry);
    return NULL;
}

/* Looks up the prepared statements of an EXECUTE or BATCH. If one is missing, returns NOTFOUND and
 * sets *unprepared to its id, because UNPREPARED has no error code of its own. */
static int find_prepared_entries(struct serveri_native_request *r, struct base_slice *unprepared,
                                 struct base_err *err)
{
    if (r->opcode == CQL_OPCODE_EXECUTE) {
        r->entry = find_prepared(r, r->id);
        if (!r->entry) {
            *unprepared = r->id;
            return BASE_E_NOTFOUND;
        }
        r->prepared = r->entry->prepared;
        r->keyspace = r->entry->keyspace;
    }

    if (r->opcode != CQL_OPCODE_BATCH)
        return BASE_OK;

    size_t count = r->batch.statement_count + 1;
    r->batch_entries = base_arena_zalloc(&r->arena, count * sizeof *r->batch_entries);
    r->batch_items = base_arena_zalloc(&r->arena, count * sizeof *r->batch_items);
    if (!r->batch_entries || !r->batch_items)
        return base_err_no_memory(err, NULL);

    for (size_t i = 0; i < r->batch.statement_count; i++) {
        const struct cql_batch_statement *s = &r->batch.statements[i];
        r->batch_items[i] =
            (struct cql_batch_item){.values = s->values, .value_count = s->value_count};
        if (s->text.data)
            continue;
        r->batch_entries[i] = find_prepared(r, s->id);
        if (!r->batch_entries[i]) {
            *unprepared = s->id;
            return BASE_E_NOTFOUND;
        }
        r->batch_items[i].prepared = r->batch_entries[i]->prepared;
    }
    return BASE_OK;
}

/* Sets the error for a batch that has exceeded its memory capacity after `done` statements were
 * prepared. */
static int batch_too_large_error(const struct serveri_native_request *r, size_t done,
                                 struct base_err *err)
{
    size_t bytes = r->body.len + r->arena.size_bytes;
    if (r->is_only_request)
        return base_err_set(
            err, BASE_E_INVALID, /* a retry cannot succeed */
            "Batch too large: %zu of its %zu statements already use %zu bytes; prepared statements "
            "use less (see native_transport_max_request_data_in_flight)",
            done, r->batch.statement_count, bytes);
    return base_err_set(err, BASE_E_OVERLOADED,
                        "Server is in overloaded state: %zu statements of a batch already use %zu "
                        "bytes, and there is no capacity for more",
                        done, bytes);
}

/* Parses and prepares the statements that were sent as text. */
static int prepare_texts(struct serveri_native_request *r, struct base_err *err)
{
    if (r->opcode == CQL_OPCODE_QUERY)
        return prepare_text(r, r->text, &r->prepared, err);
    for (size_t i = 0; i < r->batch.statement_count; i++) {
        struct base_slice text = r->batch.statements[i].text;
        if (text.data)
            BASE_TRY(prepare_text(r, text, &r->batch_items[i].prepared, err));
        if (r->arena.size_bytes > r->capacity)
            return batch_too_large_error(r, i + 1, err);
    }
    return BASE_OK;
}

/* Executing. */

static void on_done(struct cql_exec *exec);

/* Charges the request's body, parsed statements and pending mutations to the request pool. */
static void charge_request(struct serveri_native_request *r)
{
    size_t arena = r->arena.size_bytes > KEEP_BYTES ? r->arena.size_bytes : 0;
    serveri_limits_charge(r->conn, SERVERI_POOL_REQUESTS, &r->charged_bytes,
                          r->body.len + SERVERI_REQUEST_OVERHEAD + arena);
}

/* Charges the result after a row was added and returns true if it may grow further. Small results
 * are not charged. */
static bool may_grow(struct cql_exec *exec)
{
    struct serveri_native_request *r = exec->ctx;
    size_t held = exec->result.rows.len + exec->ranked_bytes + r->arena.size_bytes;
    held -= r->arena_at_start;
    if (held <= KEEP_BYTES || held == r->response_charged_bytes)
        return true;
    serveri_limits_charge(r->conn, SERVERI_POOL_RESPONSES, &r->response_charged_bytes, held);
    return serveri_limits_can_respond(r->conn, 0);
}

/* Returns the limit on the rows of one result. may_grow() is consulted only between rows, so this
 * limit is what bounds a single row, which may repeat a large column many times. */
static size_t get_result_size_max(const struct node_settings *settings)
{
    uint64_t size = settings->memory_limit / 4;
    if (size < settings->native_response_data_max)
        size = settings->native_response_data_max;
    return size < RESULT_SIZE_MAX ? (size_t)size : RESULT_SIZE_MAX;
}

/* Initializes r->exec from the request's options, and hands the result buffers over to it until
 * unbind(). */
static int init_exec(struct serveri_native_request *r, struct base_err *err)
{
    const struct cql_query_options *o = &r->options;
    r->exec = (struct cql_exec){
        .arena = &r->arena,
        .prepared = r->prepared,
        .ports = &r->client->ports,
        .values = o->values,
        .value_count = o->value_count,
        .consistency = o->consistency,
        .serial_consistency = o->serial_consistency,
        .has_timestamp = o->has_timestamp,
        .timestamp_us = o->timestamp_us,
        .page_size = o->has_page_size && o->page_size > 0 ? o->page_size : CQL_PAGE_SIZE_NONE,
        .paging_state = o->paging_state,
        .now_s = o->has_now ? o->now_s : 0,
        .tracing = r->has_tracing_id,
        .accepts_empty_pages = r->conn->accepts_empty_pages,
        .keyspace = r->keyspace,
        .may_grow = may_grow,
        .done = on_done,
        .ctx = r,
    };

    cql_result_init(&r->exec.result, RESULT_SIZE_MAX);
    r->exec.result.rows = r->rows;
    r->exec.result.rows.len_max = get_result_size_max(&r->conn->native->node->settings);
    r->exec.result.paging_state = r->paging_state;
    base_buf_init(&r->rows, RESULT_SIZE_MAX);
    base_buf_init(&r->paging_state, 1 << 20);

    return o->names && r->prepared ? order_values(r, &r->exec.values, &r->exec.value_count, err)
                                   : BASE_OK;
}

/* Prepares the texts and starts execution. Any thread may call this if the ports allow it. */
static int bind_and_start(struct serveri_native_request *r, enum cql_progress *progress,
                          struct base_err *err)
{
    /* Relayed and pushed requests carry encoded rows, and have limits of their own. */
    if (!r->arena.account && !r->is_relayed && !r->is_push)
        base_account_attach(&r->account, &r->arena);
    base_account_begin_turn(&r->account);

    const int rc = r->is_relayed ? serveri_relay_prepare(r, err)
                   : r->is_push  ? serveri_push_prepare(r, err)
                                 : prepare_texts(r, err);
    if (rc != BASE_OK && !r->is_relayed)
        return rc;

    /* A relayed request reports its errors in its result. */
    BASE_TRY(init_exec(r, err));
    if ((r->exec.rc = rc) != BASE_OK) {
        base_err_copy(&r->exec.err, err);
        *progress = CQL_DONE;
        return BASE_OK;
    }

    r->arena_at_start = r->arena.size_bytes;
    *progress = r->opcode == CQL_OPCODE_BATCH
                    ? cql_exec_start_batch(&r->exec, r->batch.kind, r->batch_items,
                                           r->batch.statement_count)
                    : cql_exec_start(&r->exec);
    return BASE_OK;
}

/* Handles the outcome of bind_and_start(). If `rc` is an error, responds and ends the request.
 * Returns true if execution has already finished, with its result in r->exec. */
static bool handle_start_result(struct serveri_native_request *r, int rc,
                                enum cql_progress progress, const struct base_err *err)
{
    if (rc != BASE_OK) {
        serveri_request_respond_error(r, rc, err, NULL);
        serveri_request_end(r);
        return false;
    }
    charge_request(r); /* now including parsed statements and mutations */
    r->arena_at_start = r->arena.size_bytes;
    r->started = progress == CQL_PENDING;
    return !r->started;
}

/* Long requests. */

static void drive_request(struct serveri_native_request *r, bool ended);

/* An offloaded request. It is allocated in the request's arena. */
struct offloaded {
    struct node_offload_job job;
    struct serveri_native_request *request;
    struct node_client client; /* a copy of the connection's, with deferring ports */
    struct cql_port_ops ops;   /* the operations of those ports */
    int rc;
    struct base_err err;
    enum cql_progress progress;
    /* The deferred operation: one write, one transaction, one admin statement, one refresh of
     * permissions, or a list of reads (newest first, linked through their `state`). */
    struct cql_read *reads;
    struct cql_write *write;
    struct cql_transaction *transaction;
    struct cql_admin *admin;
    struct cql_refresh *refresh;
};

static struct offloaded *get_offloaded(struct cql_ports *ports)
{
    return BASE_CONTAINER(ports, struct offloaded, client.ports);
}

static enum cql_progress defer_read(struct cql_ports *ports, struct cql_read *read)
{
    struct offloaded *offloaded = get_offloaded(ports);
    read->state = offloaded->reads;
    offloaded->reads = read;
    return CQL_PENDING;
}

static void cancel_deferred_read(struct cql_ports *ports, struct cql_read *read)
{
    struct cql_read **at = &get_offloaded(ports)->reads;
    while (*at && *at != read)
        at = (struct cql_read **)&(*at)->state;
    if (*at)
        *at = read->state;
    read->state = NULL;
}

static enum cql_progress defer_write(struct cql_ports *ports, struct cql_write *write)
{
    get_offloaded(ports)->write = write;
    return CQL_PENDING;
}

static enum cql_progress defer_transaction(struct cql_ports *ports,
                                           struct cql_transaction *transaction)
{
    get_offloaded(ports)->transaction = transaction;
    return CQL_PENDING;
}

static enum cql_progress defer_admin(struct cql_ports *ports, struct cql_admin *admin)
{
    get_offloaded(ports)->admin = admin;
    return CQL_PENDING;
}

static enum cql_progress defer_refresh(struct cql_ports *ports, struct cql_refresh *refresh)
{
    get_offloaded(ports)->refresh = refresh;
    return CQL_PENDING;
}

static void run_offloaded(struct node_offload_job *job)
{
    struct offloaded *offloaded = BASE_CONTAINER(job, struct offloaded, job);
    struct serveri_native_request *r = offloaded->request;
    r->account.turn_max_ns = SERVERI_OFFLOAD_TURN_MAX_NS;
    offloaded->rc = bind_and_start(r, &offloaded->progress, &offloaded->err);
    r->account.turn_max_ns = NODE_LOOP_TURN_MAX_NS;
}

/* Performs the deferred operation on the event loop. Deferred reads are not performed here: their
 * `ready` callbacks are invoked, which makes the executor issue them again through the real ports.
 * The first read, which the executor waits for, is notified last. */
static void run_deferred(struct offloaded *offloaded)
{
    struct serveri_native_request *r = offloaded->request;
    struct cql_ports *ports = &offloaded->client.ports;

    if (offloaded->write) {
        if (ports->ops->write(ports, offloaded->write) == CQL_DONE)
            offloaded->write->ready(offloaded->write);
    } else if (offloaded->transaction) {
        if (ports->ops->transact(ports, offloaded->transaction) == CQL_DONE)
            offloaded->transaction->ready(offloaded->transaction);
    } else if (offloaded->admin) {
        if (ports->ops->admin(ports, offloaded->admin) == CQL_DONE)
            offloaded->admin->ready(offloaded->admin);
    } else if (offloaded->refresh) {
        if (ports->ops->refresh_permissions(ports, offloaded->refresh) == CQL_DONE)
            offloaded->refresh->ready(offloaded->refresh);
    } else if (r->conn->is_closed) {
        for (struct cql_read *read = offloaded->reads, *next; read; read = next) {
            next = read->state;
            read->state = NULL;
        }
        if (cql_exec_cancel(&r->exec))
            serveri_request_end(r);
    } else {
        for (struct cql_read *read = offloaded->reads, *next; read; read = next) {
            next = read->state;
            read->state = NULL;
            read->ready(read);
        }
    }
}

/* Continues an offloaded request on the event loop, with the real ports restored. */
static void finish_offloaded(struct node_offload_job *job)
{
    struct offloaded *offloaded = BASE_CONTAINER(job, struct offloaded, job);
    struct serveri_native_request *r = offloaded->request;
    int rc = offloaded->rc;
    offloaded->client.ports.ops = r->conn->client.ports.ops;
    if (handle_start_result(r, rc, offloaded->progress, &offloaded->err))
        drive_request(r, true);
    else if (rc == BASE_OK)
        run_deferred(offloaded);
}

/* Submits the request to the offload thread. Returns false if it must run on the loop instead. */
static bool offload_request(struct serveri_native_request *r)
{
    struct serveri_native_conn *conn = r->conn;
    struct offloaded *offloaded = base_arena_zalloc(&r->arena, sizeof *offloaded);

    if (!offloaded)
        return false;

    /* The clock, the RNG and `authorize` work on any thread. */
    offloaded->ops = *conn->client.ports.ops;
    offloaded->ops.read_next = defer_read;
    offloaded->ops.read_close = cancel_deferred_read;
    offloaded->ops.write = defer_write;
    offloaded->ops.transact = defer_transaction;
    offloaded->ops.admin = defer_admin;
    offloaded->ops.refresh_permissions = defer_refresh;

    offloaded->request = r;
    offloaded->job.run = run_offloaded;
    offloaded->job.done = finish_offloaded;
    struct node_client *original = r->client;
    offloaded->client = *original;
    offloaded->client.ports.ops = &offloaded->ops;
    r->client = &offloaded->client;

    if (node_offload_submit(&conn->native->node->cluster->offload, &offloaded->job,
                            &conn->offload_turn))
        return true;
    r->client = original;
    return false;
}

/* Binds and starts the request. Returns true if execution has already finished, with its result in
 * r->exec. Otherwise the request is pending or has failed and been freed. */
static bool start_exec(struct serveri_native_request *r)
{
    struct base_slice unprepared = {0};
    struct base_err err = {0};
    enum cql_progress progress = CQL_DONE;

    int rc = find_prepared_entries(r, &unprepared, &err);
    if (rc == BASE_E_NOTFOUND && unprepared.data) {
        serveri_request_respond_unprepared(r, unprepared);
        serveri_request_end(r);
        return false;
    }

    size_t capacity = r->charged_bytes + serveri_limits_get_remaining(r->conn),
           most = r->conn->native->limits.share[SERVERI_POOL_REQUESTS];
    r->capacity = r->arena.size_bytes + (capacity < most ? capacity : most);
    /* The count includes this request and the reservation made while it was arriving. */
    r->is_only_request = r->conn->address->use.admitted <= 1u + (r->conn->reserved > 0);

    if (rc == BASE_OK && r->is_push)
        rc = serveri_push_admit(r, &err);
    const bool is_long = (r->is_relayed ? r->relayed.len : r->body.len) >= SERVERI_LONG_REQUEST;
    const bool needs_loop =
        r->client->trace || (r->is_relayed && node_relay_needs_loop(r->relayed));
    if (rc == BASE_OK && (is_long || r->is_push) && !needs_loop && offload_request(r))
        return false;

    if (rc == BASE_OK)
        rc = bind_and_start(r, &progress, &err);
    return handle_start_result(r, rc, progress, &err);
}

/* Starts the request unless it has `ended`, retries it on STALE, and responds when it has
 * finished. */
static void drive_request(struct serveri_native_request *r, bool ended)
{
    while (ended || start_exec(r)) {
        if (r->exec.rc != BASE_E_STALE || r->tries++ >= TRIES_MAX || r->conn->is_closed) {
            if (r->is_push || r->is_relayed) {
                (r->is_push ? serveri_push_finish : serveri_relay_respond)(r);
                return;
            }
            serveri_request_respond(r);
            serveri_request_end(r);
            return;
        }
        unbind(r);
        base_account_excuse(&r->account); /* until it is bound again */
        ended = false;
    }
}

static void on_done(struct cql_exec *exec)
{
    struct serveri_native_request *r = exec->ctx;
    r->started = false;
    drive_request(r, true);
}

/* Messages. */

/* The memory that a long request needs is known only afterwards. */
size_t serveri_request_estimate_bytes(const struct cql_message *m)
{
    const size_t factor = m->body.len < SERVERI_LONG_REQUEST ? 1
                          : m->opcode == CQL_OPCODE_EXECUTE  ? VALUES_MEMORY_FACTOR
                                                             : TEXT_MEMORY_FACTOR;
    return m->body.len * factor;
}

struct serveri_native_request *serveri_request_begin(struct serveri_native_conn *conn,
                                                     const struct cql_message *m)
{
    struct serveri_native *native = conn->native;
    struct serveri_native_request *r = alloc_request(native);

    if (!r || base_buf_put_slice(&r->body, m->body) != BASE_OK) {
        if (r)
            free_request(r);
        serveri_conn_refuse_overloaded(conn, m->stream);
        return NULL;
    }

    r->conn = conn;
    conn->refs++;
    r->stream = m->stream;
    r->opcode = m->opcode;
    r->began_ns = net_loop_now(native->loop).ns;
    r->tries = 0;
    r->started = r->is_audited = r->is_push = r->is_relayed = false;
    r->push = NULL;
    r->client = &conn->client;
    r->has_tracing_id = false;
    r->exec.result = (struct cql_result){0};
    r->exec.warning_count = 0;
    r->text = r->keyspace = r->id = r->metadata_id = r->relayed = (struct base_slice){0};
    r->options = (struct cql_query_options){0};
    r->batch = (struct cql_batch_request){0};
    r->charged_bytes = r->response_charged_bytes = 0;
    r->account = (struct base_account){node_get_statement_budget(native->node),
                                       .turn_max_ns = NODE_LOOP_TURN_MAX_NS};

    serveri_limits_charge(conn, SERVERI_POOL_REQUESTS, &r->charged_bytes,
                          serveri_request_estimate_bytes(m) + SERVERI_REQUEST_OVERHEAD);
    serveri_limits_count_admitted(conn, 1);
    native->stats.requests++;
    LIST_INSERT_HEAD(&conn->requests, r, link);
    return r;
}

static int decode_request(struct serveri_native_request *r, struct base_err *err)
{
    struct base_slice body = base_buf_view(&r->body);
    uint8_t version = r->conn->version;
    struct cql_query query;
    struct cql_execute execute;
    int rc;

    switch (r->opcode) {
    case CQL_OPCODE_QUERY:
        rc = cql_get_query(&r->arena, version, body, &query, err);
        r->text = query.text;
        r->options = query.options;
        return rc;

    case CQL_OPCODE_EXECUTE:
        rc = cql_get_execute(&r->arena, version, body, &execute, err);
        r->id = execute.id;
        r->metadata_id = execute.result_metadata_id;
        r->options = execute.options;
        return rc;

    default:
        rc = cql_get_batch(&r->arena, version, body, &r->batch, err);
        r->options = r->batch.options;
        return rc;
    }
}

int serveri_request_set_keyspace(struct serveri_native_request *r, const char *session,
                                 struct base_err *err)
{
    r->keyspace = r->options.keyspace;
    if (!r->keyspace.data &&
        base_arena_copy(&r->arena, base_slice_str(session), &r->keyspace) != BASE_OK)
        return base_err_no_memory(err, NULL);
    return BASE_OK;
}

/* Starts a trace on a private copy of the client, because a client holds only one trace. */
static int begin_trace(struct serveri_native_request *r, struct base_err *err)
{
    struct serveri_native *native = r->conn->native;
    struct node_client *client = base_arena_alloc(&r->arena, sizeof *client);
    struct base_slice text = r->text;

    if (!client)
        return base_err_no_memory(err, NULL);

    *client = *r->client;
    client->trace = NULL;

    if (r->opcode == CQL_OPCODE_EXECUTE) {
        struct serveri_prepared *entry =
            serveri_prepared_find(&native->prepared, native->node, client->principal, r->id);
        if (entry && base_arena_copy(&r->arena, entry->text, &text) != BASE_OK)
            text = (struct base_slice){0};
        serveri_prepared_release(entry);
    } else if (r->opcode == CQL_OPCODE_BATCH) {
        text = BASE_SLICE_LIT("BATCH");
    }

    BASE_TRY(node_trace_begin(client, text, &r->tracing_id, err));
    node_trace_describe(client,
                        r->opcode == CQL_OPCODE_EXECUTE ? "Execute CQL3 prepared query"
                        : r->opcode == CQL_OPCODE_BATCH ? "Execute batch of CQL3 queries"
                                                        : "Execute CQL3 query",
                        r->options.consistency, r->options.serial_consistency,
                        r->options.has_page_size ? r->options.page_size : 0);

    r->client = client;
    return BASE_OK;
}

/* Returns true with the probability that settraceprobability has set. */
static bool should_sample(const struct node_cluster *cluster)
{
    uint32_t random;
    if (cluster->trace_probability <= 0)
        return false;
    node_random(&random, sizeof random);
    return random < cluster->trace_probability * ((double)UINT32_MAX + 1);
}

/* Traces the request if the client set the tracing flag (`requested`), if it sent an OpenTelemetry
 * `parent` span, or if the request is sampled. */
static void trace_request(struct serveri_native_request *r, bool requested,
                          const struct node_span_parent *parent)
{
    const bool is_stored = requested || should_sample(r->conn->native->node->cluster);
    if (!is_stored && !parent)
        return;
    struct base_err err = {0};
    if (begin_trace(r, &err) != BASE_OK) {
        base_logf(r->conn->native->node->log, BASE_LOG_WARN, "a request could not be traced: %s",
                  err.text);
        return;
    }
    r->has_tracing_id = requested;
    if (parent)
        node_trace_export(r->client, parent, !is_stored);
}

/* The keys of a custom payload that are interpreted. */
struct payload {
    bool is_synced, is_copying, has_parent;
    struct node_span_parent parent;
};

/* Strips the custom payload from `m`. */
static int strip_custom_payload(struct serveri_native_conn *conn, struct cql_message *m,
                                struct payload *out, struct base_err *err)
{
    BASE_AUTO_ARENA(scratch);
    struct cql_prefix prefix;
    out->is_synced = out->is_copying = out->has_parent = false;
    if (!(m->flags & CQL_FLAG_CUSTOM_PAYLOAD))
        return BASE_OK;
    int rc = cql_get_prefix(m, &scratch, &prefix, err);
    for (size_t i = 0; rc == BASE_OK && i < prefix.payload_count; i++)
        if (base_slice_equal(prefix.payload[i].key, BASE_SLICE_LIT("traceparent")))
            out->has_parent = node_is_span_export_enabled(conn->native->node->cluster) &&
                              node_span_parent(prefix.payload[i].value, &out->parent);
        else if (base_slice_equal(prefix.payload[i].key, BASE_SLICE_LIT(CQL_SYNC_KEY)))
            out->is_synced = true;
        else if (base_slice_equal(prefix.payload[i].key, BASE_SLICE_LIT(CQL_COPY_KEY)))
            out->is_copying = true;
    return rc;
}

/* Gives the request a private copy of the client, with the flags of `payload`. */
static int apply_payload(struct serveri_native_request *r, const struct payload *payload,
                         struct base_err *err)
{
    struct node_client *client = base_arena_alloc(&r->arena, sizeof *client);
    if (!client)
        return base_err_no_memory(err, NULL);

    *client = *r->client;
    client->is_synced = payload->is_synced;
    client->is_copying = payload->is_copying;
    r->client = client;
    return BASE_OK;
}

void serveri_request_handle(struct serveri_native_conn *conn, struct cql_message *m,
                            const char *keyspace, struct repl_permit *permit)
{
    struct payload payload;
    struct base_err err = {0};

    int rc = strip_custom_payload(conn, m, &payload, &err);
    if (rc != BASE_OK) {
        serveri_conn_respond_errorf(conn, m->stream, CQL_ERROR_PROTOCOL, "%s", err.text);
        return;
    }

    if (auth_audit_admit(conn->native->audit, &err) != BASE_OK) {
        /* Only BOOTSTRAPPING tells a client that another node may execute even a commit. */
        conn->native->stats.overloaded++;
        serveri_conn_respond_errorf(
            conn, m->stream, conn->sends_relayed ? CQL_ERROR_BOOTSTRAPPING : CQL_ERROR_OVERLOADED,
            "%s", err.text);
        return;
    }

    if (m->opcode == CQL_OPCODE_PREPARE) {
        serveri_prepare_handle(conn, m);
        return;
    }
    if (m->opcode != CQL_OPCODE_QUERY && m->opcode != CQL_OPCODE_EXECUTE &&
        m->opcode != CQL_OPCODE_BATCH) {
        serveri_conn_respond_errorf(conn, m->stream, CQL_ERROR_PROTOCOL, "Unknown opcode %u",
                                    m->opcode);
        return;
    }

    struct serveri_native_request *r = serveri_request_begin(conn, m);
    if (!r)
        return;
    r->permit = *permit;
    permit->class = NULL;

    rc = decode_request(r, &err);
    const bool is_relayed = base_slice_equal(r->text, BASE_SLICE_LIT(NODE_RELAY_REQUEST));
    if (rc == BASE_OK && m->body.len > conn->native->node->settings.native_frame_size_max &&
        !(is_relayed && r->options.value_count && node_relay_is_write(r->options.values->bytes)))
        rc = base_err_set(&err, BASE_E_INVALID,
                          "Request is too big: it exceeds native_transport_max_frame_size");
    if (rc == BASE_OK && (payload.is_synced || payload.is_copying))
        rc = apply_payload(r, &payload, &err);
    if (rc == BASE_OK && r->opcode != CQL_OPCODE_EXECUTE)
        rc = serveri_request_set_keyspace(r, keyspace, &err);
    if (rc != BASE_OK) {
        serveri_conn_respond_errorf(
            conn, m->stream, rc == BASE_E_INVALID ? CQL_ERROR_PROTOCOL : CQL_ERROR_OVERLOADED, "%s",
            err.text);
        r->is_audited = true; /* as a rejected message */
        serveri_request_end(r);
        return;
    }

    if (is_relayed) {
        if (serveri_relay_admit(r))
            drive_request(r, false);
        return;
    }
    if (r->opcode == CQL_OPCODE_QUERY && serveri_change_logs_handle(r))
        return;

    /* A traced request runs on the loop, which a batch of rows must not hold up. */
    r->is_push = base_slice_equal(r->text, BASE_SLICE_LIT(PUSH_BATCH_REQUEST)) ||
                 base_slice_equal(r->text, BASE_SLICE_LIT(PUSH_RETIRED_REQUEST));
    if (!r->is_push)
        trace_request(r, m->flags & CQL_FLAG_TRACING, payload.has_parent ? &payload.parent : NULL);
    drive_request(r, false);
}

void serveri_requests_abandon(struct serveri_native_conn *conn)
{
    for (struct serveri_native_request *r = LIST_FIRST(&conn->requests), *next; r; r = next) {
        next = LIST_NEXT(r, link);
        if (r->started && cql_exec_cancel(&r->exec))
            serveri_request_end(r);
    }
}
