/* Questions that one node cannot answer for the cluster: whether writes are durable, whether a
 * table exists, and what time it is (node/backend/backend.h). */
#include <stdio.h>

#include "base/consistency.h"
#include "base/quote.h"
#include "features/driver/driver_private.h"
#include "model/schema/schema.h"
#include "node/client.h"

enum { CLOCKS_MAX = 3 };

/* A query that is sent to each reachable member in turn. */
struct member_query {
    struct node_session *session;
    const char *text; /* a SELECT of two columns */
    /* Receives each row, unless it is NULL. An error ends the query. */
    int (*on_row)(struct member_query *q, const struct cql_value *cells, struct base_err *err);
    size_t host; /* the member that is being asked */
    size_t member_count, response_count, row_count;
    size_t sync_count; /* rows that report commitlog_sync */
    bool is_done;
    int64_t times_ms[CLOCKS_MAX];
};

static int ask_member(struct driveri_client *f, struct member_query *q, struct base_err *err)
{
    const struct cql_query query = {.text = base_slice_str(q->text),
                                    .options.consistency = BASE_CL_ONE};
    struct driveri_connection_spec wanted = {
        .route.first = (uint16_t)q->host, .only_first = true, .session = q->session};
    BASE_AUTO_ARENA(arena);
    struct driver_reply reply;
    struct cql_value cells[2];

    int rc = driveri_run_unprepared(f, &wanted, &query, "", &arena, &reply, err);
    struct base_reader rows = base_reader(reply.result.rows);
    for (; rc == BASE_OK && reply.result.column_count == 2 && cql_next_row(&rows, cells, 2);
         q->row_count++)
        if (q->on_row)
            rc = q->on_row(q, cells, err);

    q->response_count += rc == BASE_OK;
    return rc;
}

/* Copies a host's state to *out. Returns false if there is no such host. */
static bool get_host(struct driveri_client *f, size_t index, struct driver_host *out)
{
    pthread_mutex_lock(&f->pool.mutex);
    const bool exists = index < f->cluster.host_count;
    if (exists) {
        *out = f->cluster.hosts[index];
        out->is_member |= !f->cluster.metadata;
    }
    pthread_mutex_unlock(&f->pool.mutex);
    return exists;
}

/* Asks the members that are up or have never been tried and then, while fewer than a majority have,
 * the others. Returns UNAVAILABLE if none responds. */
static int query_members(struct member_query *q, struct base_err *err)
{
    struct driveri_client *f = node_session_node(q->session)->foreign;
    bool is_asked[DRIVER_HOSTS_MAX] = {false};
    struct driver_host host;

    for (int pass = 0; pass < 2 && q->response_count <= q->member_count / 2; pass++)
        for (size_t i = 0; !q->is_done && get_host(f, i, &host); i++) {
            q->member_count += pass == 0 && host.is_member;
            if (is_asked[i] || !host.is_member || (pass == 0 && !host.is_up && host.next_ms))
                continue;

            is_asked[q->host = i] = true;
            const int rc = ask_member(f, q, err);
            if (rc != BASE_OK && rc != BASE_E_UNAVAILABLE && rc != BASE_E_CLOSED &&
                base_err_outcome(rc) != BASE_OUTCOME_MAYBE)
                return base_err_wrap(err, rc, "%s:%u", host.name, host.port);
        }

    if (!q->response_count)
        return base_err_wrap(err, BASE_E_UNAVAILABLE, "no node responded");
    base_err_clear(err);
    return BASE_OK;
}

/* Time. */

#define SELECT_TIME "SELECT key, toUnixTimestamp(now()) FROM system.local"

/* Inserts a member's time into the sorted array. */
static int record_time(struct member_query *q, const struct cql_value *cells, struct base_err *err)
{
    const uint64_t ms = cells[1].bytes.len == 8 ? base_get_be64(cells[1].bytes.data) : 0;
    if (q->is_done || ms == 0 || ms > INT64_MAX / 1000)
        return base_err_set(err, BASE_E_CORRUPT, "the server did not report its time");

    size_t at = q->row_count;
    for (; at > 0 && q->times_ms[at - 1] > (int64_t)ms; at--)
        q->times_ms[at] = q->times_ms[at - 1];
    q->times_ms[at] = (int64_t)ms;
    q->is_done = q->row_count + 1 == CLOCKS_MAX;
    return BASE_OK;
}

int driveri_read_time(struct node_session *session, int64_t *now_us, struct base_err *err)
{
    struct member_query q = {.session = session, .text = SELECT_TIME, .on_row = record_time};
    BASE_TRY(query_members(&q, err));
    if (!q.row_count)
        return base_err_set(err, BASE_E_UNAVAILABLE, "no node reported the time");

    *now_us = 1000 * q.times_ms[q.row_count == CLOCKS_MAX];
    return BASE_OK;
}

/* Tables. */

static int adopt_schema_host(struct member_query *q, const struct cql_value *cells,
                             struct base_err *err)
{
    (void)cells, (void)err;
    atomic_store(&node_session_node(q->session)->foreign->schema_host, q->host);
    q->is_done = true;
    return BASE_OK;
}

int driveri_discover_table(struct node_session *session, const char *keyspace, const char *name,
                           struct base_err *err)
{
    struct node *node = node_session_node(session);
    char text[512];
    snprintf(text, sizeof text,
             "SELECT table_name, id FROM system_schema.tables WHERE keyspace_name = '%s' AND "
             "table_name = '%s'",
             keyspace, name);

    struct member_query q = {.session = session, .text = text, .on_row = adopt_schema_host};
    BASE_TRY(query_members(&q, err));
    BASE_TRY(driveri_refresh_schema(node, session, true, err));

    struct model_schema *schema = node_schema(node);
    const bool is_known =
        model_schema_table(schema, base_slice_str(keyspace), base_slice_str(name));
    model_schema_release(schema);

    if (is_known || (!q.row_count && q.response_count > q.member_count / 2))
        return BASE_OK;
    return base_err_set(err, BASE_E_UNAVAILABLE, "%s",
                        q.row_count ? "a table's definition could not be loaded"
                                    : "no majority of the nodes responded");
}

/* Durability. */

static int check_setting(struct member_query *q, const struct cql_value *cells,
                         struct base_err *err)
{
    const struct base_slice name = cells[0].bytes, value = cells[1].bytes;
    const bool is_sync = base_slice_equal(name, BASE_SLICE_LIT("commitlog_sync"));
    const char *first = is_sync ? "batch" : "v2", *second = is_sync ? "group" : "v1";

    q->sync_count += is_sync;
    if (base_slice_equal_nocase(value, base_slice_str(first)) ||
        base_slice_equal_nocase(value, base_slice_str(second)))
        return BASE_OK;
    return base_err_set(err, BASE_E_CONFIG,
                        "%.*s is %.*s, so commits could be lost; set it to %s or %s on every node",
                        BASE_SLICE_ARG(name), BASE_SLICE_ARG(value), first, second);
}

static int check_settings(struct node_session *session, struct base_err *err)
{
    struct member_query q = {.session = session,
                             .text = "SELECT name, value FROM system_views.settings WHERE name IN "
                                     "('commitlog_sync', 'paxos_variant')",
                             .on_row = check_setting};
    int rc = query_members(&q, err);
    if (rc == BASE_OK && q.sync_count < q.response_count)
        rc = base_err_set(err, BASE_E_INVALID, "a node does not report it");
    if (rc != BASE_E_UNAUTHORIZED && rc != BASE_E_INVALID)
        return rc;

    const char *user = node_session_node(session)->location->user;
    return base_err_set(
        err, BASE_E_CONFIG,
        "cannot read commitlog_sync (%s); GRANT SELECT ON system_views.settings TO %s",
        base_err_text(err), user[0] ? base_quote(base_slice_str(user)).text : "the role");
}

int driveri_check_durability(struct node_session *session, struct base_err *err)
{
    struct driveri_client *f = node_session_node(session)->foreign;
    const uint64_t arrivals = atomic_load(&f->arrival_count) + 1;
    if (atomic_load(&f->polled_arrivals) == arrivals)
        return BASE_OK;

    /* Connecting to a member reveals whether it syncs on request. */
    struct member_query q = {.session = session, .text = SELECT_TIME};
    BASE_TRY(query_members(&q, err));

    /* Any member may coordinate a write. If one cannot ask the replicas to sync, all must do so on
     * their own. */
    struct driver_host host;
    bool needs_settings = false;
    for (size_t i = 0; get_host(f, i, &host); i++)
        needs_settings |= host.is_member && host.is_up && !host.syncs_on_request;
    if (needs_settings)
        BASE_TRY(check_settings(session, err));

    atomic_store(&f->polled_arrivals, arrivals);
    return BASE_OK;
}
