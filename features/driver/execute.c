/* Executes statements and batches on pooled connections, with retries and speculative execution.
 *
 * Invariants:
 *  1. Every generated statement is prepared, and its id is cached for all connections. A server
 *     that replies UNPREPARED has executed nothing, so the statement is prepared and sent again.
 *  2. A connection is closed after a transport error, and no further response is expected on it.
 *  3. Server errors are retried as driver_retry() specifies, on a node that is up.
 *     Retrying after a broken connection is up to the sender of the statement. */
#include <stdlib.h>

#include "base/assert_locked.h"
#include "base/checksum.h"
#include "base/consistency.h"
#include "features/driver/driver_private.h"
#include "node/backend/relay.h"
#include "node/client.h"

#define PREPARED_MAX 2000

/* An entry in the cache of prepared statements. */
struct driveri_prepared {
    struct base_hash_entry by_text;
    uint8_t id[64], metadata_id[64];
    size_t id_len, metadata_len;
    size_t text_len;
    char text[];
};

int driveri_write_outcome(int rc, bool lost, struct base_err *err)
{
    bool no_response = rc == BASE_E_CLOSED || rc == BASE_E_INTERRUPTED || rc == BASE_E_TIMEOUT;
    return no_response || (lost && (rc == BASE_E_UNAVAILABLE || rc == BASE_E_OVERLOADED))
               ? base_err_wrap(err, BASE_E_UNKNOWN, "the write may or may not have taken effect")
               : rc;
}

/* Marks the connection as broken if a driver call on it failed. Returns `rc`. */
static int mark_broken_on_error(struct driveri_pooled *conn, int rc)
{
    conn->is_broken |= rc != BASE_OK;
    return rc;
}

/* Ends a request: releases the connection, marks the node as suspected down after a transport
 * error, and returns the result for the caller. `reply` is used only if `rc` is BASE_OK. */
static int end_request(struct driveri_client *f, struct driveri_pooled *conn, int rc,
                       const struct driver_reply *reply, struct base_err *err)
{
    bool is_host_lost =
        conn->is_broken && (rc == BASE_E_CLOSED || rc == BASE_E_IO || rc == BASE_E_TIMEOUT);
    size_t host = conn->host;
    if (rc == BASE_E_TIMEOUT ||
        (rc == BASE_OK && reply->is_error && reply->error.code == CQL_ERROR_UNAVAILABLE)) {
        pthread_mutex_lock(&f->pool.mutex);
        driver_cluster_avoid_host(&f->cluster, host, driveri_now_ms(f));
        pthread_mutex_unlock(&f->pool.mutex);
    }

    conn->has_request_in_flight = false;
    if (conn->is_broken)
        driver_close(&conn->c);
    driveri_connection_release(f, conn);
    if (is_host_lost)
        driveri_connection_suspect_host(f, host);
    if (rc == BASE_E_IO)
        return base_err_wrap(err, BASE_E_CLOSED, "connection lost");
    return rc == BASE_OK && reply->is_error ? driver_translate_error(&reply->error, err) : rc;
}

/* Prepared statements. */

/* Looks up a prepared statement. Copies it to *out, because another thread may clear the cache. */
static bool find_prepared(struct driveri_client *f, struct base_slice text,
                          struct driveri_prepared *out)
{
    const uint64_t hash = base_checksum(text.data, text.len);
    bool found = false;
    pthread_mutex_lock(&f->pool.mutex);
    BASE_HASH_FOREACH_MATCH (const struct driveri_prepared, p, &f->prepared, hash, by_text) {
        if ((found = base_slice_equal(base_slice(p->text, p->text_len), text))) {
            *out = *p;
            break;
        }
    }
    pthread_mutex_unlock(&f->pool.mutex);
    return found;
}

/* Empties the cache. */
static void free_prepared_entries(struct driveri_client *f)
{
    BASE_ASSERT_LOCKED(&f->pool.mutex);

    BASE_HASH_FOREACH (struct driveri_prepared, p, &f->prepared, by_text) {
        base_hash_remove(&f->prepared, &p->by_text);
        free(p);
    }
    base_hash_fini(&f->prepared);
}

void driveri_clear_prepared_cache(struct driveri_client *f)
{
    pthread_mutex_lock(&f->pool.mutex);
    free_prepared_entries(f);
    pthread_mutex_unlock(&f->pool.mutex);
}

/* Caches the ids that the server returned for `text`, and copies the entry to *out. A full cache is
 * emptied first. */
static int cache_prepared(struct driveri_client *f, struct base_slice text,
                          const struct cql_prepared_info *info, struct driveri_prepared *out,
                          struct base_err *err)
{
    struct base_slice metadata = info->result_metadata_id;
    if (info->id.len > sizeof out->id || metadata.len > sizeof out->metadata_id)
        return base_err_set(err, BASE_E_INVALID,
                            "the server returned a prepared statement id that is too long");

    struct driveri_prepared *p = calloc(1, sizeof *p + text.len);
    if (!p)
        return base_err_no_memory(err, "prepared statement");
    *p = (struct driveri_prepared){
        .id_len = info->id.len, .metadata_len = metadata.len, .text_len = text.len};
    memcpy(p->id, info->id.data, info->id.len);
    if (metadata.len)
        memcpy(p->metadata_id, metadata.data, metadata.len);
    memcpy(p->text, text.data, text.len);
    *out = *p;

    pthread_mutex_lock(&f->pool.mutex);
    if (f->prepared.count >= PREPARED_MAX)
        free_prepared_entries(f);
    base_hash_insert(&f->prepared, &p->by_text, base_checksum(text.data, text.len));
    pthread_mutex_unlock(&f->pool.mutex);
    return BASE_OK;
}

static int prepare(struct driveri_client *f, struct driveri_pooled *conn, struct base_slice text,
                   struct driveri_prepared *out, struct base_err *err)
{
    BASE_AUTO_ARENA(arena);
    struct driver_reply reply;
    BASE_TRY(mark_broken_on_error(conn, driver_prepare(&conn->c, &arena, text, &reply, err)));
    return reply.is_error ? driver_translate_error(&reply.error, err)
                          : cache_prepared(f, text, &reply.result.prepared, out, err);
}

struct cql_value *driveri_convert_values(const struct driveri_statement *s,
                                         struct cql_value *inline_values, size_t inline_capacity)
{
    struct cql_value *values =
        s->count <= inline_capacity ? inline_values : malloc(s->count * sizeof *values);
    for (size_t i = 0; values && i < s->count; i++)
        values[i] = (struct cql_value){s->value_refs[i].state,
                                       {s->bytes.data + s->value_refs[i].at, s->value_refs[i].len}};
    return values;
}

/* Single statements. */

/* Sends EXECUTE on `conn` without waiting for the response. Prepares the statement first if it is
 * not cached or `reprepare` is set. */
static int send_on_connection(struct driveri_client *f, struct driveri_pooled *conn,
                              const struct driveri_statement *s,
                              const struct driveri_request_options *options, bool reprepare,
                              struct base_err *err)
{
    struct driveri_prepared prepared;
    struct cql_value inline_values[32];
    struct base_slice text = base_buf_view(&s->text);
    if (s->is_relayed)
        prepared.id_len = prepared.metadata_len = 0;
    else if (reprepare || !find_prepared(f, text, &prepared))
        BASE_TRY(prepare(f, conn, text, &prepared, err));

    struct cql_value *values = driveri_convert_values(s, inline_values, BASE_COUNT(inline_values));
    if (!values)
        return base_err_no_memory(err, "statement");

    const struct cql_execute execute = {
        .id = base_slice(prepared.id, prepared.id_len),
        .result_metadata_id = base_slice(prepared.metadata_id, prepared.metadata_len),
        .options = {.consistency = (uint16_t)options->consistency,
                    .skip_metadata = true,
                    .values = values,
                    .value_count = s->count,
                    .has_page_size = options->page_size > 0,
                    .page_size = options->page_size,
                    .paging_state = options->paging_state,
                    .has_serial_consistency = options->local_serial,
                    .serial_consistency =
                        options->local_serial ? BASE_CL_LOCAL_SERIAL : CQL_SERIAL_DEFAULT},
    };

    const struct cql_query query = {BASE_SLICE_LIT(NODE_RELAY_REQUEST), execute.options};
    int rc =
        mark_broken_on_error(conn, s->is_relayed ? driver_query_begin(&conn->c, &query, err)
                                                 : driver_execute_begin(&conn->c, &execute, err));
    conn->has_request_in_flight = rc == BASE_OK;
    if (values != inline_values)
        free(values);
    return rc;
}

/* Returns connection requirements that route the statement by its token, and keep it in the local
 * data center if the consistency level is a local one. */
static struct driveri_connection_spec
make_connection_spec(const struct driveri_statement *s,
                     const struct driveri_request_options *options)
{
    const int consistency = options->consistency;
    const size_t preferred = options->coordinator ? *options->coordinator : 0;
    return (struct driveri_connection_spec){
        .route = {.has_first = preferred > 0,
                  .first = (uint16_t)(preferred - 1),
                  .keyspace = s->keyspace,
                  .token = s->token,
                  .has_token = s->has_token,
                  .is_local = consistency == BASE_CL_LOCAL_QUORUM ||
                              consistency == BASE_CL_LOCAL_ONE ||
                              consistency == BASE_CL_LOCAL_SERIAL},
        .session = options->session,
        .wait_ms = options->wait_ms};
}

int driveri_send(struct driveri_client *f, const struct driveri_statement *s,
                 const struct driveri_request_options *options, struct driveri_pooled **out,
                 struct base_err *err)
{
    int rc = BASE_E_CLOSED;
    *out = NULL;
    /* A request that was not sent completely was not executed, so it is safe to retry. */
    for (size_t tries = 0; rc == BASE_E_CLOSED && tries < DRIVER_TRIES_MAX; tries++) {
        struct driveri_connection_spec wanted = make_connection_spec(s, options);
        struct driveri_pooled *conn;
        BASE_TRY(driveri_connection_take(f, &wanted, &conn, err));
        rc = send_on_connection(f, conn, s, options, false, err);
        if (rc == BASE_OK)
            *out = conn;
        else
            rc = end_request(f, conn, rc, NULL, err);
    }
    return rc == BASE_E_CLOSED ? base_err_wrap(err, BASE_E_UNAVAILABLE, "connection lost") : rc;
}

/* Sends the statement to another node that is up and has not been tried. Returns the connection, or
 * NULL if that fails. */
static struct driveri_pooled *send_to_next_host(struct driveri_client *f,
                                                const struct driveri_statement *s,
                                                const struct driveri_request_options *options,
                                                struct driveri_connection_spec *wanted)
{
    struct driveri_pooled *conn;
    wanted->only_up = true;
    if (driveri_connection_take(f, wanted, &conn, NULL) != BASE_OK)
        return NULL;
    int rc = send_on_connection(f, conn, s, options, false, NULL);
    if (rc == BASE_OK)
        return conn;
    (void)end_request(f, conn, rc, NULL, NULL);
    return NULL;
}

/* Returns true if the node does not respond to a trivial query on another connection in time.
 * `left_ms` is the rest of the request's own timeout, which the query must not outlast. */
static bool is_hung(struct driveri_client *f, size_t host, int left_ms,
                    const struct driveri_request_options *options)
{
    const struct cql_query query = {.text = BASE_SLICE_LIT("SELECT key FROM system.local"),
                                    .options.consistency = BASE_CL_ONE};
    struct driveri_connection_spec wanted = {
        .route.first = (uint16_t)host, .only_first = true, .session = options->session};
    BASE_AUTO_ARENA(arena);
    struct driver_reply reply;

    /* Giving up early is useful only if another node can repeat the request. */
    pthread_mutex_lock(&f->pool.mutex);
    const bool can_fail_over = !options->once && driveri_has_other_live_host(f, host);
    pthread_mutex_unlock(&f->pool.mutex);

    wanted.timeout_ms =
        can_fail_over ? 2 * (int)f->location->speculative_ms : driveri_get_default_timeout_ms(f);
    if (wanted.timeout_ms > left_ms)
        wanted.timeout_ms = left_ms;

    const int rc = driveri_run_unprepared(f, &wanted, &query, "", &arena, &reply, NULL);
    return rc == BASE_E_TIMEOUT && !reply.is_error;
}

/* Waits until a response begins to arrive or little of the timeout is left. Returns CLOSED if the
 * node hangs meanwhile. A request that may wait for rivals, or that a second node must not execute
 * needlessly, thus fails over about as soon as a read does.
 *
 * The node waits for its replicas for as long as a large request keeps arriving there. While it
 * responds to the probes, the client therefore allows the time in which the slowest link that the
 * node tolerates, of 32 kB/s, carries `request_bytes`. */
static int watch_node(struct driveri_client *f, struct driveri_pooled *conn, size_t request_bytes,
                      const struct driveri_request_options *options, struct base_err *err)
{
    struct driver_connection *c = &conn->c;
    const int step_ms = (int)f->location->speculative_ms;
    size_t first, spare_ms = request_bytes / 32;

    while (step_ms && step_ms < c->config.request_timeout_ms &&
           driver_wait(&c, 1, step_ms, &first, NULL) == BASE_E_TIMEOUT) {
        if (spare_ms >= (size_t)step_ms)
            spare_ms -= (size_t)step_ms;
        else
            c->config.request_timeout_ms -= step_ms;
        if (is_hung(f, conn->host, c->config.request_timeout_ms, options) &&
            driver_wait(&c, 1, 1, &first, NULL) != BASE_OK)
            return base_err_set(err, BASE_E_CLOSED, "%s does not respond", conn->name);
    }
    return BASE_OK;
}

/* Waits for the response. A read that takes longer than speculative_ms is also sent to a second
 * node (speculative execution). The first response is used, and *conn is set to its connection. */
static int await_response(struct driveri_client *f, struct driveri_pooled **conn,
                          const struct driveri_statement *s,
                          const struct driveri_request_options *options,
                          struct driveri_connection_spec *wanted, struct base_arena *arena,
                          struct driver_reply *reply, struct base_err *err)
{
    struct driveri_pooled *both[2] = {*conn, NULL};
    const bool is_read = options->page_size > 0;
    size_t first = 0;

    if (is_read && f->location->speculative_ms &&
        (int)f->location->speculative_ms <= both[0]->c.config.request_timeout_ms &&
        driver_wait((struct driver_connection *[]){&both[0]->c}, 1,
                    (int)f->location->speculative_ms, &first, NULL) == BASE_E_TIMEOUT &&
        (both[1] = send_to_next_host(f, s, options, wanted)) != NULL) {
        struct driver_connection *cql[2] = {&both[0]->c, &both[1]->c};
        int rc = driver_wait(cql, 2, both[0]->c.config.request_timeout_ms, &first, err);
        size_t host = both[0]->host;
        *conn = both[first];
        driveri_connection_release(f, both[!first]); /* closes it: its request is in flight */
        if (first == 1)
            driveri_connection_suspect_host(f, host);
        if (rc != BASE_OK)
            return mark_broken_on_error(*conn, rc);
    }

    if (s->is_relayed && !is_read)
        BASE_TRY(mark_broken_on_error(*conn, watch_node(f, *conn, s->bytes.len, options, err)));
    return mark_broken_on_error(*conn, driver_execute_end(&(*conn)->c, arena, reply, err));
}

/* Returns whether a write may have been applied, although its client might repeat it. Only Ringlet
 * promises that Overloaded has had no effect. Apache Cassandra also reports it when it has too many
 * hints to commit a value that Paxos has chosen. */
static bool leaves_doubt(const struct driveri_pooled *conn, const struct cql_error *error,
                         bool is_idempotent)
{
    return error->code == CQL_ERROR_SERVER || error->code == CQL_ERROR_WRITE_TIMEOUT ||
           (error->code == CQL_ERROR_OVERLOADED && !is_idempotent && !conn->c.can_sync);
}

int driveri_receive(struct driveri_client *f, struct driveri_pooled *conn,
                    const struct driveri_statement *s,
                    const struct driveri_request_options *options, struct base_arena *arena,
                    struct driver_reply *reply, struct base_err *err)
{
    struct driveri_connection_spec wanted = make_connection_spec(s, options);
    wanted.route.tried[wanted.route.tried_count++] = (uint16_t)conn->host;

    const bool is_idempotent = !options->once && !s->is_non_idempotent;
    bool may_have_run = false;

    for (unsigned retries = 0, unprepared = 0;; retries++) {
        int rc = await_response(f, &conn, s, options, &wanted, arena, reply, err);
        if (BASE_LIKELY(rc != BASE_OK || !reply->is_error)) {
            if (options->coordinator)
                *options->coordinator = rc == BASE_OK ? 1 + conn->host : 0;
            driveri_note_response(f);
            return end_request(f, conn, rc, reply, err);
        }

        /* Overloaded would promise that nothing was written, whatever an earlier attempt did. */
        may_have_run |= !options->page_size && leaves_doubt(conn, &reply->error, is_idempotent);
        if (may_have_run && reply->error.code == CQL_ERROR_OVERLOADED)
            reply->error.code = CQL_ERROR_WRITE_TIMEOUT;

        /* A statement that the node has forgotten is prepared again, which does not count as a
         * retry. */
        bool reprepare =
            reply->error.code == CQL_ERROR_UNPREPARED && unprepared++ < DRIVER_TRIES_MAX;
        enum driver_retry next =
            reprepare ? DRIVER_RETRY_SAME : driver_retry(&reply->error, is_idempotent, retries);
        struct driveri_pooled *other =
            next == DRIVER_RETRY_NEXT ? send_to_next_host(f, s, options, &wanted) : NULL;
        if (next == DRIVER_RETRY_NONE || (next == DRIVER_RETRY_NEXT && !other))
            return end_request(f, conn, rc, reply, err);

        if (other) {
            (void)end_request(f, conn, rc, reply, NULL);
            conn = other;
        } else if ((rc = send_on_connection(f, conn, s, options, reprepare, err)) != BASE_OK) {
            return end_request(f, conn, rc, reply, err);
        }
        retries -= reprepare;
    }
}

/* Batches. */

/* Builds the entries of a BATCH request in `arena`, preparing statements on `conn` as needed. */
static int build_batch_entries(struct driveri_client *f, struct driveri_pooled *conn,
                               struct base_arena *arena, const struct driveri_statement *statements,
                               size_t count, struct cql_batch_statement **out, struct base_err *err)
{
    struct cql_batch_statement *items = base_arena_zalloc(arena, count * sizeof *items);
    *out = items;
    if (!items)
        return base_err_no_memory(err, "batch");

    for (size_t i = 0; i < count; i++) {
        const struct driveri_statement *s = &statements[i];
        struct base_slice text = base_buf_view(&s->text);
        struct driveri_prepared prepared;
        if (!find_prepared(f, text, &prepared))
            BASE_TRY(prepare(f, conn, text, &prepared, err));

        struct cql_value *values = base_arena_alloc(arena, (s->count + 1) * sizeof *values);
        if (!values ||
            base_arena_copy(arena, base_slice(prepared.id, prepared.id_len), &items[i].id))
            return base_err_no_memory(err, "batch");
        items[i].values = driveri_convert_values(s, values, s->count);
        items[i].value_count = s->count;
    }
    return BASE_OK;
}

bool driveri_has_non_idempotent(const struct driveri_statement *statements, size_t count)
{
    bool once = false;
    for (size_t i = 0; i < count; i++)
        once |= statements[i].is_non_idempotent;
    return once;
}

int driveri_check_applied(const struct driver_reply *reply, struct base_arena *arena,
                          struct base_err *err)
{
    const size_t count = reply->result.column_count;
    struct base_reader rows = base_reader(reply->result.rows);
    struct cql_value *cells = base_arena_alloc(arena, (count + 1) * sizeof *cells);
    if (!cells || !count || !cql_next_row(&rows, cells, count) || cells[0].bytes.len != 1)
        return base_err_set(err, BASE_E_UNKNOWN,
                            "cannot read the result of a conditional write; it may or may not "
                            "have taken effect");
    return cells[0].bytes.data[0] ? BASE_OK
                                  : base_err_set(err, BASE_E_CONDITION,
                                                 "the condition was not met; nothing was written");
}

/* Sends each group of statements as a batch of its own, without waiting between them. Sets *reply
 * to the first error, or else to the last result. */
static int send_groups(struct driveri_pooled *conn, struct base_arena *arena,
                       const struct driveri_statement *statements,
                       const struct cql_batch_request *all, struct driver_reply *reply,
                       struct base_err *err)
{
    size_t count = statements[all->statement_count - 1].group - statements->group + 1;
    struct cql_batch_request *batches = base_arena_alloc(arena, count * sizeof *batches);
    struct driver_reply *replies = base_arena_alloc(arena, count * sizeof *replies);
    if (!batches || !replies)
        return base_err_no_memory(err, "batch");

    for (size_t i = count = 0; i < all->statement_count; i++) {
        if (i == 0 || statements[i].group != statements[i - 1].group)
            batches[count++] = (struct cql_batch_request){
                .kind = all->kind, .statements = all->statements + i, .options = all->options};
        batches[count - 1].statement_count++;
    }

    BASE_TRY(driver_batches(&conn->c, arena, batches, count, replies, err));
    for (size_t i = 0; i < count && !reply->is_error; i++)
        *reply = replies[i];
    return BASE_OK;
}

/* The outcome of one attempt to send a batch. */
struct batch_attempt {
    enum driver_retry next; /* Whether and where to retry after a server error. */
    bool was_sent, is_unprepared, leaves_doubt;
};

static int send_batch(struct driveri_client *f, struct driveri_connection_spec *wanted,
                      const struct driveri_statement *statements, size_t count, bool logged,
                      const struct driveri_request_options *options, unsigned retries,
                      struct batch_attempt *end, struct base_err *err)
{
    BASE_AUTO_ARENA(arena);
    struct driveri_pooled *conn;
    struct driver_reply reply = {0};
    struct cql_batch_statement *items;
    *end = (struct batch_attempt){0};

    BASE_TRY(driveri_connection_take(f, wanted, &conn, err));
    int rc = build_batch_entries(f, conn, &arena, statements, count, &items, err);
    if (rc == BASE_OK) {
        const struct cql_batch_request batch = {
            .kind = statements->counts ? CQL_BATCH_COUNTER
                    : logged           ? CQL_BATCH_LOGGED
                                       : CQL_BATCH_UNLOGGED,
            .statements = items,
            .statement_count = count,
            .options = {.consistency = (uint16_t)options->consistency,
                        .has_serial_consistency = options->local_serial,
                        .serial_consistency =
                            options->local_serial ? BASE_CL_LOCAL_SERIAL : CQL_SERIAL_DEFAULT},
        };
        end->was_sent = true;
        if (logged)
            rc = driver_batch(&conn->c, &arena, &batch, &reply, err);
        else
            rc = send_groups(conn, &arena, statements, &batch, &reply, err);
        mark_broken_on_error(conn, rc);
    }

    if (rc == BASE_OK && reply.is_error) {
        const bool is_idempotent = !options->once && !driveri_has_non_idempotent(statements, count);
        end->is_unprepared = reply.error.code == CQL_ERROR_UNPREPARED;
        end->leaves_doubt = leaves_doubt(conn, &reply.error, is_idempotent);
        end->next = driver_retry(&reply.error, is_idempotent, retries);
    }

    rc = end_request(f, conn, rc, &reply, err);
    if (rc == BASE_OK && options->once)
        rc = driveri_check_applied(&reply, &arena, err);
    return rc;
}

int driveri_execute_batch(struct driveri_client *f, const struct driveri_statement *statements,
                          size_t count, bool logged, const struct driveri_request_options *options,
                          struct base_err *err)
{
    struct driveri_connection_spec wanted = make_connection_spec(statements, options);
    const bool once = options->once || driveri_has_non_idempotent(statements, count);
    int rc = BASE_E_CLOSED;
    bool again = true, lost = false;

    for (unsigned tries = 0; again && tries < DRIVER_TRIES_MAX; tries++) {
        struct base_err last = {0};
        struct batch_attempt end;
        int attempt_rc =
            send_batch(f, &wanted, statements, count, logged, options, tries, &end, &last);
        if (!end.was_sent && wanted.only_up)
            break; /* no other node is available; keep the previous error */

        rc = attempt_rc;
        base_err_copy(err, &last);
        lost |= (end.was_sent && rc == BASE_E_CLOSED) || end.leaves_doubt;
        again = (rc == BASE_E_CLOSED && !(lost && once)) || end.is_unprepared ||
                end.next != DRIVER_RETRY_NONE;

        if (end.is_unprepared)
            driveri_clear_prepared_cache(f);
        wanted.only_up = end.next == DRIVER_RETRY_NEXT;
        if (!wanted.only_up) /* a node whose connection broke is no longer marked up */
            wanted.route.tried_count = 0;
    }

    return driveri_write_outcome(rc, lost, err);
}

/* Executes USE unless `keyspace` is empty or is already the connection's keyspace. */

static int use_keyspace(struct driveri_pooled *conn, const char *keyspace, struct base_err *err)
{
    struct driveri_statement s;
    struct driver_reply reply;
    BASE_AUTO_ARENA(arena);
    if (!keyspace[0] || strcmp(conn->keyspace, keyspace) == 0)
        return BASE_OK;

    driveri_statement_init(&s);
    driveri_put_text(&s, "USE ");
    driveri_put_name(&s, base_slice_str(keyspace));
    const struct cql_query query = {.text = base_buf_view(&s.text)};

    int rc =
        s.rc == BASE_OK
            ? mark_broken_on_error(conn, driver_query(&conn->c, &arena, &query, false, &reply, err))
            : base_err_no_memory(err, "statement");
    if (rc == BASE_OK && reply.is_error)
        rc = driver_translate_error(&reply.error, err);
    if (rc == BASE_OK)
        memcpy(conn->keyspace, keyspace, strlen(keyspace) + 1);

    driveri_statement_fini(&s);
    return rc;
}

int driveri_run_unprepared(struct driveri_client *f, struct driveri_connection_spec *wanted,
                           const struct cql_query *query, const char *keyspace,
                           struct base_arena *arena, struct driver_reply *reply,
                           struct base_err *err)
{
    struct driveri_pooled *conn;
    wanted->without_keyspace = !keyspace[0];
    *reply = (struct driver_reply){0};
    BASE_TRY(driveri_connection_take(f, wanted, &conn, err));
    int rc = use_keyspace(conn, keyspace, err);
    if (rc == BASE_OK)
        rc = mark_broken_on_error(conn, driver_query(&conn->c, arena, query, false, reply, err));
    if (rc == BASE_OK && !reply->is_error && reply->result.kind == CQL_RESULT_SCHEMA_CHANGE)
        atomic_store(&f->schema_host, conn->host); /* other nodes learn of the change later */
    return end_request(f, conn, rc, reply, err);
}

static bool may_try_next_host(const struct cql_error *error, bool is_idempotent)
{
    return is_idempotent ? error->code != CQL_ERROR_TRUNCATE &&
                               driver_retry(error, true, 0) == DRIVER_RETRY_NEXT
                         : error->code == CQL_ERROR_BOOTSTRAPPING;
}

int driveri_run_on_any_host(struct driveri_client *f, struct driveri_connection_spec *wanted,
                            const struct cql_query *query, const char *keyspace, bool is_idempotent,
                            struct base_arena *arena, struct driver_reply *reply,
                            struct base_err *err)
{
    int rc = driveri_run_unprepared(f, wanted, query, keyspace, arena, reply, err);

    while (reply->is_error && may_try_next_host(&reply->error, is_idempotent)) {
        const struct cql_error refusal = reply->error;
        base_err_clear(err);
        rc = driveri_run_unprepared(f, wanted, query, keyspace, arena, reply, err);
        if (rc == BASE_E_UNAVAILABLE && !reply->is_error) /* No other node is left. */
            return driver_translate_error(&refusal, err);
    }
    return rc;
}

int driveri_run_ddl(struct driveri_client *f, const struct node_session *session,
                    const struct cql_query *query, const char *keyspace, struct base_arena *arena,
                    struct driver_reply *reply, struct base_err *err)
{
    /* The schema host knows this client's earlier changes, which a node with a full disk may
     * not. */
    const size_t host = atomic_load(&f->schema_host);
    struct driveri_connection_spec wanted = {
        .route = {.has_first = host != DRIVER_NO_HOST, .first = (uint16_t)host},
        .session = session};
    return driveri_run_on_any_host(f, &wanted, query, keyspace, true, arena, reply, err);
}

int driveri_describe(struct driveri_client *f, struct base_slice text, struct node_session *session,
                     struct base_arena *arena, struct driver_reply *reply, struct base_err *err)
{
    struct driveri_connection_spec wanted = {.session = session,
                                             .without_keyspace = !driveri_get_keyspace(session)[0]};
    struct driveri_pooled *conn;
    *reply = (struct driver_reply){0};
    BASE_TRY(driveri_connection_take(f, &wanted, &conn, err));
    int rc = use_keyspace(conn, driveri_get_keyspace(session), err);
    if (rc == BASE_OK)
        rc = mark_broken_on_error(conn, driver_prepare(&conn->c, arena, text, reply, err));
    return end_request(f, conn, rc, reply, err);
}
