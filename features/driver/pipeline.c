/* A single connection for writes over an unreliable network (pipeline.h). */
#include <stdlib.h>

#include "base/consistency.h"
#include "base/scoped.h"
#include "cql/ddl/describe.h"
#include "cql/modify/rows.h"
#include "features/driver/driver_private.h"
#include "model/row/mutation.h"
#include "model/type/key.h"
#include "node/os/host.h"

enum {
    TIMEOUT_MS = 10000,
    OVERLOADED_TIMEOUTS = 3,      /* for which an overloaded cluster is asked again */
    BYTES_PER_MS_MIN = 5,         /* the slowest link on which a request must not time out */
    WINDOW_BYTES = 64 * 1024,     /* of the mutations whose TTLs are computed at one time */
    BATCH_BYTES = 4096,           /* Cassandra warns from 5 KiB */
    BATCHES_IN_FLIGHT_MAX = 128,  /* per round trip */
    STATEMENT_OVERHEAD = 32,      /* bytes in a batch, in addition to the values */
    PREPARED_BYTES_MAX = 1 << 20, /* of the cache */
};

struct driveri_pipeline_statement {
    struct driveri_pipeline_statement *next;
    struct base_slice text, id;
};

int64_t driver_pipeline_get_time_us(const struct driver_pipeline *p)
{
    return node_get_uptime_us() + p->clock_offset_us;
}

/* The connection. */

static void forget_prepared(struct driver_pipeline *p)
{
    base_arena_reset(&p->prepared_arena);
    p->prepared = NULL;
}

bool driver_pipeline_is_open(const struct driver_pipeline *p)
{
    return p->pid == getpid();
}

void driver_pipeline_close(struct driver_pipeline *p)
{
    if (driver_pipeline_is_open(p)) /* A child of fork() does not have the socket (net/fork.h). */
        driver_close(&p->connection);
    if (p->pid)
        base_arena_fini(&p->prepared_arena);
    p->prepared = NULL;
    p->pid = 0;
}

static int get_timeout_ms(const struct driver_pipeline *p, size_t request_bytes)
{
    return (int)((p->location->timeout_ms ? p->location->timeout_ms : TIMEOUT_MS) +
                 request_bytes / BYTES_PER_MS_MIN);
}

/* Tries the hosts in the order of the URL, so that clients which create the same table do so
 * through the same coordinator. Apache Cassandra would otherwise give it several IDs. */
static int open_connection(struct driver_pipeline *p, struct base_err *err)
{
    const struct node_location *location = p->location;
    char password[DRIVERI_PASSWORD_SIZE] = "";
    struct driver_config config = {
        .lz4 = true,
        .connect_timeout_ms = get_timeout_ms(p, 0),
        .tls = {.certificate = p->credentials.certificate,
                .key = p->credentials.key,
                .ca = p->credentials.ca},
        .interrupted = p->is_interrupted,
        .interrupted_ctx = p->ctx,
    };
    driver_pipeline_close(p);
    BASE_TRY(driveri_read_password(location, &p->credentials, password, err));

    struct base_err denial = {0};
    int rc = BASE_E_UNAVAILABLE;
    for (size_t i = 0; i < location->endpoint_count && !driveri_is_final_connect_result(rc); i++) {
        p->host += i > 0;
        config.host = location->endpoints[p->host % location->endpoint_count].host;
        config.port = location->endpoints[p->host % location->endpoint_count].port;
        config.has_fallback = i + 1 < location->endpoint_count;
        base_err_clear(err);
        rc = driveri_connect(&p->connection, location, password, config, err);
        if (rc == BASE_E_UNAUTHORIZED)
            base_err_copy(&denial, err);
    }
    explicit_bzero(password, sizeof password);
    if (denial.code && !driveri_is_final_connect_result(rc))
        return base_err_set(err, BASE_E_UNAUTHORIZED, "%s", denial.text);
    if (rc != BASE_OK)
        return rc == BASE_E_TIMEOUT || rc == BASE_E_CLOSED || rc == BASE_E_IO
                   ? base_err_wrap(err, BASE_E_UNAVAILABLE, "connect")
                   : rc;

    base_arena_init(&p->prepared_arena);
    p->pid = getpid();
    p->connection_count++;
    return BASE_OK;
}

bool driver_pipeline_fail_over(struct driver_pipeline *p, int rc, size_t first_host)
{
    if (rc == BASE_OK || rc == BASE_E_INTERRUPTED || p->location->endpoint_count == 1)
        return false;

    /* Even these errors can be the node's own, because its schema may be behind. Once all hosts
     * have agreed, a table that stays paused must not cost new connections in every pass. */
    const bool blames_request =
        driver_pipeline_is_open(p) &&
        (rc == BASE_E_INVALID || rc == BASE_E_NOTFOUND || rc == BASE_E_UNAUTHORIZED);
    if (blames_request && base_uuid_equal(p->refused_version, p->schema_version))
        return false;

    driver_pipeline_close(p);
    const bool has_next = ++p->host - first_host < p->location->endpoint_count;
    if (blames_request && !has_next)
        p->refused_version = p->schema_version;
    return has_next;
}

/* Returns the outcome of a request for which the driver has returned `rc`. A failure of the server
 * or of a replica's disk is UNAVAILABLE, so that no caller blames the request for it. */
static int end_request(struct driver_pipeline *p, int rc, const struct driver_reply *reply,
                       struct base_err *err)
{
    if (rc != BASE_OK)
        driver_pipeline_close(p);
    if (rc != BASE_OK || !reply->is_error)
        return rc;

    struct base_err cause = {0};
    rc = driver_translate_error(&reply->error, &cause);
    if (reply->error.code == CQL_ERROR_SERVER ||
        driver_classify_error(cause.text, NULL) == DRIVER_ERROR_DISK_USAGE)
        rc = BASE_E_UNAVAILABLE;
    return base_err_set(err, rc, "%s", cause.text);
}

/* If `rc` is OVERLOADED, waits and returns whether to repeat the request. Afterwards the caller
 * tries the next host, so the hosts share the time. */
static bool await_capacity(const struct driver_pipeline *p, int rc, struct node_backoff *backoff,
                           struct base_err *err)
{
    const uint64_t total_ns = OVERLOADED_TIMEOUTS * (uint64_t)get_timeout_ms(p, 0) * 1000000u;
    if (rc != BASE_E_OVERLOADED ||
        !node_back_off(backoff, total_ns / p->location->endpoint_count, p->is_interrupted, p->ctx))
        return false;

    base_err_clear(err);
    return true;
}

int driver_pipeline_query(struct driver_pipeline *p, struct base_arena *arena,
                          const struct cql_query *query, struct driver_reply *reply,
                          struct base_err *err)
{
    size_t size = query->text.len;
    for (size_t i = 0; i < query->options.value_count; i++)
        size += query->options.values[i].bytes.len;

    BASE_ASSERT(driver_pipeline_is_open(p));
    p->connection.config.request_timeout_ms = get_timeout_ms(p, size);
    p->connection.is_copying = p->is_copying;

    int rc;
    struct node_backoff backoff = {0};
    do
        rc = end_request(p, driver_query(&p->connection, arena, query, false, reply, err), reply,
                         err);
    while (await_capacity(p, rc, &backoff, err));
    return rc;
}

static int read_state(struct driver_pipeline *p, struct base_arena *arena, struct base_err *err)
{
    const struct cql_query query = {
        .text = BASE_SLICE_LIT("SELECT schema_version, toTimestamp(now()) AS t FROM system.local"),
        .options = {.consistency = BASE_CL_ONE, .serial_consistency = CQL_SERIAL_DEFAULT}};
    struct driver_reply reply;
    struct cql_value cells[2];
    BASE_TRY(driver_pipeline_query(p, arena, &query, &reply, err));

    struct base_reader rows = base_reader(reply.result.rows);
    if (reply.result.column_count != 2 || !cql_next_row(&rows, cells, 2) ||
        cells[0].bytes.len != sizeof p->schema_version.bytes || cells[1].bytes.len != 8 ||
        base_get_be64(cells[1].bytes.data) > (uint64_t)MODEL_EXPIRES_MAX * 1000)
        return base_err_set(err, BASE_E_CORRUPT,
                            "the server did not report its schema version and a valid time");

    memcpy(p->schema_version.bytes, cells[0].bytes.data, sizeof p->schema_version.bytes);
    p->clock_offset_us = (int64_t)base_get_be64(cells[1].bytes.data) * 1000 - node_get_uptime_us();
    return BASE_OK;
}

int driver_pipeline_sync(struct driver_pipeline *p, struct base_err *err)
{
    BASE_AUTO_ARENA(arena);
    int rc = driver_pipeline_is_open(p) ? read_state(p, &arena, err) : BASE_E_CLOSED;
    p->host += rc == BASE_E_TIMEOUT && !driver_pipeline_is_open(p);

    /* A router may have dropped the connection while it was idle. */
    if (!driver_pipeline_is_open(p) && rc != BASE_E_INTERRUPTED &&
        (rc = open_connection(p, err)) == BASE_OK)
        rc = read_state(p, &arena, err);
    return rc;
}

int driver_pipeline_describe_table(const struct driver_pipeline *p, const struct model_table *table,
                                   struct base_buf *out)
{
    BASE_AUTO_ARENA(arena);
    struct model_table packed = *table;
    if (!p->connection.can_sync)
        BASE_TRY(driveri_pack_definition(&arena, table, driver_pipeline_get_time_us(p), &packed));
    return cql_describe_table_as_declared(&packed, out);
}

/* Writes. */

struct write_request {
    struct driver_pipeline *pipeline;
    int consistency;
    bool is_refused;
    struct base_buf *faults;     /* may be NULL */
    const uint8_t *end;          /* of the mutations */
    struct node_backoff backoff; /* since the last batch that was done */

    /* The window. Its arrays are parallel. */
    struct base_arena arena;
    const struct driveri_statement *statements;
    struct cql_batch_statement *bound;
    bool *is_done; /* the statement has been written, or its row is listed as a fault */
};

/* Sets *out to the prepared form of `s`, and prepares that if it is not in the cache. */
static int bind_statement(struct write_request *w, const struct driveri_statement *s,
                          struct cql_batch_statement *out, struct base_err *err)
{
    struct driver_pipeline *p = w->pipeline;
    const struct base_slice text = base_buf_view(&s->text);
    struct driveri_pipeline_statement *found = p->prepared;
    while (found && !base_slice_equal(found->text, text))
        found = found->next;

    if (!found) {
        struct driver_reply reply;
        BASE_TRY(end_request(
            p, driver_prepare(&p->connection, &p->prepared_arena, text, &reply, err), &reply, err));
        found = base_arena_alloc(&p->prepared_arena, sizeof *found);
        if (!found || base_arena_copy(&p->prepared_arena, text, &found->text) != BASE_OK)
            return base_err_no_memory(err, "write");
        found->id = reply.result.prepared.id;
        found->next = p->prepared;
        p->prepared = found;
    }

    struct cql_value *values = base_arena_alloc(&w->arena, (s->count + 1) * sizeof *values);
    if (!values)
        return base_err_no_memory(err, "write");
    *out = (struct cql_batch_statement){
        .id = found->id, .values = driveri_convert_values(s, values, s->count), s->count};
    return BASE_OK;
}

/* Lists the row of the mutation from which `s` was made. */
static int list_fault(struct write_request *w, const struct driveri_statement *s,
                      struct base_slice reason)
{
    struct base_reader in = base_reader(base_slice(w->end - s->group, s->group));
    struct model_mutation m;
    struct base_slice ckey = {0}, row;
    if (!model_mutation_decode(&in, &m) ||
        (m.row_count && !model_mutation_next_row(&m.rows, &ckey, &row)))
        return BASE_E_CORRUPT;

    struct base_buf pk;
    base_buf_init_in_arena(&pk, &w->arena, MODEL_PKEY_LEN_MAX);
    BASE_TRY(model_pkey_decode(m.pkey, &pk, NULL));
    reason.len = reason.len < BASE_ERR_TEXT_SIZE ? reason.len : BASE_ERR_TEXT_SIZE;
    return cql_rows_put_fault(w->faults, base_buf_view(&pk), ckey, reason);
}

/* Marks the statements of a batch as done, unless it was refused and has several rows. */
static int end_batch(struct write_request *w, const struct cql_batch_request *batch,
                     const struct driver_reply *reply, struct base_err *err)
{
    if (reply->is_error && reply->error.code == CQL_ERROR_UNPREPARED) {
        forget_prepared(w->pipeline);
        return base_err_set(err, BASE_E_STALE, "the server has discarded a prepared statement");
    }

    const int rc = end_request(w->pipeline, BASE_OK, reply, err);
    const bool is_refused = rc == BASE_E_INVALID && reply->error.code == CQL_ERROR_INVALID;
    if (rc != BASE_OK && !(is_refused && w->faults)) {
        w->is_refused = is_refused;
        return rc;
    }

    const ptrdiff_t first = batch->statements - w->bound;
    const struct driveri_statement *s = &w->statements[first];
    if (is_refused && s->group != s[batch->statement_count - 1].group)
        return BASE_OK;
    if (is_refused)
        BASE_TRY(base_err_explain(err, list_fault(w, s, reply->error.message), "write"));
    memset(w->is_done + first, true, batch->statement_count);
    w->backoff = (struct node_backoff){0};
    return BASE_OK;
}

static int send_batches(struct write_request *w, const struct cql_batch_request *batches,
                        size_t count, size_t size, struct base_err *err)
{
    struct driver_pipeline *p = w->pipeline;
    struct driver_reply *replies = base_arena_alloc(&w->arena, (count + 1) * sizeof *replies);
    if (!replies)
        return base_err_no_memory(err, "write");

    p->connection.config.request_timeout_ms = get_timeout_ms(p, size);
    const int rc = driver_batches(&p->connection, &w->arena, batches, count, replies, err);
    if (rc != BASE_OK)
        return end_request(p, rc, NULL, err);

    /* The batches after one that was shed may have succeeded, and must not be sent again. */
    int result = BASE_OK;
    for (size_t i = 0; i < count && (result == BASE_OK || result == BASE_E_OVERLOADED); i++) {
        const int one = end_batch(w, &batches[i], &replies[i], err);
        result = one == BASE_OK ? result : one;
    }
    return result;
}

/* Orders statements by partition, and keeps those of one mutation together. */
static int compare_statements(const void *a, const void *b)
{
    const struct driveri_statement *x = a, *y = b;
    if (x->token == y->token)
        return (x->group < y->group) - (x->group > y->group);
    return (x->token > y->token) - (x->token < y->token);
}

/* Sends the statements that are not done, as unlogged batches of one partition each. A batch takes
 * a further mutation only within `batch_bytes`. Their timestamps make their order irrelevant. */
static int send_statements(struct write_request *w, size_t count, size_t batch_bytes,
                           struct base_err *err)
{
    BASE_SCOPED(struct cql_batch_request, batches, BATCHES_IN_FLIGHT_MAX, err);
    size_t batch_count = 0, batch_size = 0, total_size = 0;
    for (size_t i = 0; i < count; i++) {
        const struct driveri_statement *s = &w->statements[i];
        const size_t size = STATEMENT_OVERHEAD + s->bytes.len + 4 * s->count;
        if (w->is_done[i])
            continue;
        if ((w->is_refused = size > DRIVER_PIPELINE_REQUEST_BYTES_MAX))
            return base_err_set(err, BASE_E_LIMIT, DRIVER_PIPELINE_SIZE_MESSAGE);

        if (i == 0 || w->is_done[i - 1] || s->token != s[-1].token ||
            batch_size + size > (s->group == s[-1].group ? BATCH_BYTES : batch_bytes)) {
            if (batch_count == BATCHES_IN_FLIGHT_MAX) {
                BASE_TRY(send_batches(w, batches, batch_count, total_size, err));
                batch_count = total_size = 0;
            }
            batches[batch_count++] =
                (struct cql_batch_request){.kind = CQL_BATCH_UNLOGGED,
                                           .statements = &w->bound[i],
                                           .options = {.consistency = (uint16_t)w->consistency,
                                                       .serial_consistency = CQL_SERIAL_DEFAULT}};
            batch_size = 0;
        }
        BASE_TRY(bind_statement(w, s, &w->bound[i], err));
        batches[batch_count - 1].statement_count++;
        batch_size += size;
        total_size += size;
    }
    return send_batches(w, batches, batch_count, total_size, err);
}

static int send_window(void *ctx, struct driveri_statement *statements, size_t count,
                       struct base_err *err)
{
    struct write_request *w = ctx;
    base_arena_reset(&w->arena);
    w->statements = statements;
    w->bound = base_arena_alloc(&w->arena, count * sizeof *w->bound);
    w->is_done = base_arena_zalloc(&w->arena, count * sizeof *w->is_done);
    if (!w->bound || !w->is_done)
        return base_err_no_memory(err, "write");
    if (w->pipeline->prepared_arena.size_bytes > PREPARED_BYTES_MAX)
        forget_prepared(w->pipeline);
    qsort(statements, count, sizeof *statements, compare_statements);

    /* An error does not name its row, so each row of a refused batch gets a batch of its own. */
    int rc;
    do
        if ((rc = send_statements(w, count, BATCH_BYTES, err)) == BASE_OK)
            rc = send_statements(w, count, 0, err);
    while (await_capacity(w->pipeline, rc, &w->backoff, err));
    return rc;
}

int driver_pipeline_write(struct driver_pipeline *p, struct model_schema *schema,
                          struct base_slice mutations, int consistency, bool *is_refused,
                          struct base_buf *faults, struct base_err *err)
{
    struct write_request w = {p, consistency, .faults = faults, .end = base_reader(mutations).end};
    struct base_reader in = base_reader(mutations);
    int rc = BASE_OK;
    BASE_ASSERT(driver_pipeline_is_open(p));

    base_arena_init(&w.arena);
    while (rc == BASE_OK && base_reader_left(&in))
        rc = driveri_translate_mutations(schema, &in, WINDOW_BYTES,
                                         driver_pipeline_get_time_us(p) / 1000000, send_window, &w,
                                         err);
    base_arena_fini(&w.arena);
    *is_refused = w.is_refused;
    return rc;
}
