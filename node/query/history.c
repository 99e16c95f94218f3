/* Repair history in system_distributed. Each repair of a keyspace adds one row with its ranges to
 * parent_repair_history, and one row per table, spanning all ranges, to repair_history. Cassandra
 * writes a row per table and range, which would be thousands for an auto repair of all keyspaces.
 * Rows expire by the tables' default_time_to_live.
 *
 * This node's progress in building a materialized view is a row of view_build_status, which is
 * written again at the next start. Every node deletes all rows of a view that has been dropped.
 *
 * Each write runs in the background and is best effort. It is not retried if the tables do not
 * exist yet or no replica is alive. A node that serves no clients does not maintain them. */
#include <inttypes.h>
#include <stdio.h>

#include "base/clock.h"
#include "base/consistency.h"
#include "base/container/compare.h"
#include "base/log.h"
#include "model/schema/schema.h"
#include "node/query/query.h"
#include "replication/replication.h"
#include "ring/members.h"

enum { WRITES_IN_FLIGHT_MAX = 64, TABLES_MAX = 100, VALUES_PER_ROW_MAX = 12, TEXT_MAX = 1 << 16 };

/* One write that is in flight. */
struct history {
    struct node *node;
    char tokens[2][24];  /* the bounds of a repair, in decimal */
    const char *subject; /* for the log */
    struct base_arena arena;
    struct node_async write;
};

static void finish_write(struct node_async *query)
{
    struct history *h = BASE_CONTAINER(query, struct history, write);
    if (h->write.rc != BASE_OK && h->write.rc != BASE_E_NOTFOUND)
        base_logf(h->node->log, BASE_LOG_INFO, "cannot record %s: %s", h->subject,
                  h->write.err.text);
    node_async_end(&h->write);
    nodei_system_keyspaces_get_state(h->node->cluster)->history_writes_in_flight--;
    base_arena_fini(&h->arena);
    free(h);
}

/* Returns a write that counts as in flight until finish_write(), or NULL without memory. */
static struct history *begin_write(struct node_cluster *cluster, const char *subject)
{
    struct history *h = calloc(1, sizeof *h);
    if (!h)
        return NULL;
    nodei_system_keyspaces_get_state(cluster)->history_writes_in_flight++;
    *h = (struct history){.node = cluster->node, .subject = subject, .write.done = finish_write};
    base_arena_init(&h->arena);
    return h;
}

/* Bound values. These functions return an unset value if they are out of memory. */

/* Sorts `items` in place and encodes them as a CQL set, without duplicates. */
static struct cql_value encode_text_set(struct history *h, struct base_slice *items, size_t count)
{
    size_t size = 4, n = 0, at = 4;
    if (!items)
        return (struct cql_value){.state = CQL_VALUE_UNSET};

    qsort(items, count, sizeof *items, base_compare_slices);
    for (size_t i = 0; i < count; i++)
        size += 4 + items[i].len;
    uint8_t *bytes = base_arena_alloc(&h->arena, size);
    if (!bytes)
        return (struct cql_value){.state = CQL_VALUE_UNSET};

    for (size_t i = 0; i < count; i++) {
        if (i && base_slice_equal(items[i - 1], items[i]))
            continue;
        base_put_be32(bytes + at, (uint32_t)items[i].len);
        memcpy(bytes + at + 4, items[i].data, items[i].len);
        at += 4 + items[i].len;
        n++;
    }
    base_put_be32(bytes, (uint32_t)n);
    return node_value(bytes, at);
}

static struct cql_value text_of(struct base_slice text)
{
    return node_value(text.data, text.len);
}

/* Returns the requested ranges if `all` is set, and otherwise those that were repaired, as a
 * set<text>. */
static struct cql_value encode_range_set(struct history *h, const struct repl_repair_report *r,
                                         bool all)
{
    struct base_slice *items = base_arena_alloc(&h->arena, (r->count + 1) * sizeof *items);
    size_t n = 0;
    for (size_t i = 0; items && i < r->count; i++) {
        char text[64];
        snprintf(text, sizeof text, "(%" PRId64 ",%" PRId64 "]", r->bounds[2 * i],
                 r->bounds[2 * i + 1]);
        char *copy = all || r->done[i] ? base_arena_strdup(&h->arena, base_slice_str(text)) : NULL;
        if (copy)
            items[n++] = base_slice_str(copy);
    }
    return encode_text_set(h, items, n);
}

/* Returns the addresses of the members that took part in the repair as a set<text>. */
static struct cql_value encode_participant_set(struct history *h,
                                               const struct repl_repair_report *r)
{
    const struct ring_state *ring = repl_ring(h->node->cluster->repl);
    struct base_slice *items = base_arena_alloc(&h->arena, (r->member_count + 1) * sizeof *items);
    size_t n = 0;
    for (size_t i = 0; items && i < r->member_count; i++) {
        int at = ring_member_find(ring, r->members[i]);
        if (at >= 0)
            items[n++] = ring->members[at].address;
    }
    return encode_text_set(h, items, n);
}

/* Returns the names of the repaired tables as a set<text>. */
static struct cql_value encode_table_set(struct history *h, const struct repl_repair_report *r)
{
    const struct model_schema *schema = repl_schema(h->node->cluster->repl);
    struct base_slice *items = base_arena_alloc(&h->arena, (r->table_count + 1) * sizeof *items);
    size_t n = 0;
    for (size_t i = 0; items && i < r->table_count; i++) {
        const struct model_table *table = model_schema_table_by_id(schema, r->tables[i]);
        if (table)
            items[n++] = table->name;
    }
    return encode_text_set(h, items, n);
}

/* Appends one INSERT per table to the batch in `text`, and its bound values to `values`. Returns
 * the number of values. */

static size_t put_table_inserts(struct history *h, const struct repl_repair_report *r,
                                const struct cql_value *parent, struct cql_value began,
                                struct cql_value ended, struct cql_value *values,
                                struct base_buf *text)
{
    static const char insert[] =
        "INSERT INTO system_distributed.repair_history (keyspace_name, columnfamily_name, id, "
        "parent_id, range_begin, range_end, participants_v2, status, started_at, finished_at, "
        "exception_message) VALUES (?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?); ";

    const struct model_schema *schema = repl_schema(h->node->cluster->repl);
    snprintf(h->tokens[0], sizeof h->tokens[0], "%" PRId64, r->bounds[0]);
    snprintf(h->tokens[1], sizeof h->tokens[1], "%" PRId64, r->bounds[2 * r->count - 1]);
    struct cql_value participant_set = encode_participant_set(h, r),
                     message = r->repair->outcome.rc == BASE_OK
                                   ? (struct cql_value){.state = CQL_VALUE_UNSET}
                                   : node_value_text(r->repair->outcome.err.text);

    bool all = true;
    size_t n = 0;
    for (size_t i = 0; i < r->count; i++)
        all &= r->done[i];

    for (size_t i = 0; i < r->table_count && i < TABLES_MAX; i++) {
        const struct model_table *table = model_schema_table_by_id(schema, r->tables[i]);
        struct base_uuid *id = base_arena_alloc(&h->arena, sizeof *id);
        if (!table || !id || base_buf_put(text, insert, sizeof insert - 1) != BASE_OK)
            continue;

        *id = nodei_timeuuid(h->node);
        const struct cql_value row[] = {text_of(r->keyspace),
                                        text_of(table->name),
                                        node_value(id->bytes, sizeof id->bytes),
                                        *parent,
                                        node_value_text(h->tokens[0]),
                                        node_value_text(h->tokens[1]),
                                        participant_set,
                                        node_value_text(all ? "SUCCESS" : "FAILED"),
                                        began,
                                        ended,
                                        message};
        memcpy(values + n, row, sizeof row);
        n += BASE_COUNT(row);
    }
    return n;
}

void nodei_record_repair_history(struct node_cluster *cluster, const struct repl_repair_report *r)
{
    static const char insert[] =
        "BEGIN UNLOGGED BATCH INSERT INTO system_distributed.parent_repair_history (parent_id, "
        "keyspace_name, columnfamily_names, started_at, finished_at, requested_ranges, "
        "successful_ranges, exception_message) VALUES (?, ?, ?, ?, ?, ?, ?, ?); ";
    const size_t in_flight = nodei_system_keyspaces_get_state(cluster)->history_writes_in_flight;
    if (!cluster->serves_clients || !r->count || in_flight >= WRITES_IN_FLIGHT_MAX)
        return;

    struct history *h = begin_write(cluster, "a repair in repair_history");
    if (!h)
        return;

    struct base_uuid parent = nodei_timeuuid(h->node);
    struct cql_value *values =
        base_arena_alloc(&h->arena, (TABLES_MAX + 1) * VALUES_PER_ROW_MAX * sizeof *values);
    uint8_t times_ms[2][8];
    base_put_be64(times_ms[0], (uint64_t)(r->began_s * 1000));
    base_put_be64(times_ms[1], (uint64_t)(base_clock_wall(h->node->clock).us / 1000));
    struct cql_value id = node_value(parent.bytes, sizeof parent.bytes),
                     began = node_value(times_ms[0], 8), ended = node_value(times_ms[1], 8);

    struct base_buf text;
    base_buf_init(&text, TEXT_MAX);
    int rc = values ? base_buf_put(&text, insert, sizeof insert - 1) : BASE_E_NOMEM;
    size_t n = 0;
    if (rc == BASE_OK) {
        const struct cql_value row[] = {id,
                                        text_of(r->keyspace),
                                        encode_table_set(h, r),
                                        began,
                                        ended,
                                        encode_range_set(h, r, true),
                                        encode_range_set(h, r, false),
                                        r->repair->outcome.rc == BASE_OK
                                            ? (struct cql_value){.state = CQL_VALUE_UNSET}
                                            : node_value_text(r->repair->outcome.err.text)};
        memcpy(values, row, sizeof row);
        n = BASE_COUNT(row);
        n += put_table_inserts(h, r, &id, began, ended, values + n, &text);
        rc = base_buf_put(&text, "APPLY BATCH", sizeof "APPLY BATCH"); /* includes the NUL */
    }

    if (rc != BASE_OK) {
        h->write.rc = base_err_no_memory(&h->write.err, NULL);
        finish_write(&h->write);
    } else if (node_async_start(&h->write, h->node, (const char *)text.data, values, n,
                                BASE_CL_ONE) == CQL_DONE) {
        finish_write(&h->write);
    }
    base_buf_fini(&text);
}

void nodei_record_view_status(struct node_cluster *cluster, struct base_uuid view_id, bool built)
{
    static const char insert[] = "INSERT INTO system_distributed.view_build_status (keyspace_name, "
                                 "view_name, host_id, status) VALUES (?, ?, ?, ?)";
    const struct model_table *view =
        cluster->serves_clients ? model_schema_table_by_id(repl_schema(cluster->repl), view_id)
                                : NULL;
    struct history *h = view ? begin_write(cluster, "a view's status in view_build_status") : NULL;
    if (!h)
        return;
    const struct cql_value values[] = {
        text_of(view->keyspace), text_of(view->name),
        node_value(h->node->identity.host_id.bytes, sizeof h->node->identity.host_id.bytes),
        node_value_text(built ? "SUCCESS" : "STARTED")};
    if (node_async_start(&h->write, h->node, insert, values, BASE_COUNT(values), BASE_CL_ONE) ==
        CQL_DONE)
        finish_write(&h->write);
}

static void delete_view_status(struct node_cluster *cluster, const struct model_table *view)
{
    static const char text[] = "DELETE FROM system_distributed.view_build_status WHERE "
                               "keyspace_name = ? AND view_name = ?";
    const struct cql_value values[] = {text_of(view->keyspace), text_of(view->name)};
    struct history *h = begin_write(cluster, "a dropped view in view_build_status");
    if (h && node_async_start(&h->write, h->node, text, values, BASE_COUNT(values), BASE_CL_ONE) ==
                 CQL_DONE)
        finish_write(&h->write);
}

void nodei_forget_dropped_views(struct node_cluster *cluster)
{
    struct nodei_system_keyspaces_state *state = nodei_system_keyspaces_get_state(cluster);
    struct model_schema *old = state->recorded_schema, *now = repl_schema(cluster->repl);
    if (!state->creator || old == now)
        return;

    /* A node that is catching up could delete the rows of a later view of the same name. */
    for (size_t i = 0; old && i < repl_ring(cluster->repl)->member_count; i++) {
        struct repl_peer_info peer;
        repl_peer_get(cluster->repl, i, &peer);
        if (peer.epoch > now->epoch)
            return;
    }

    state->recorded_schema = model_schema_acquire(now);
    for (size_t k = 0; old && k < old->keyspace_count; k++)
        for (size_t t = 0; t < old->keyspaces[k].table_count; t++) {
            const struct model_table *view = old->keyspaces[k].tables[t];
            const struct model_table *heir =
                view->view ? model_schema_table(now, view->keyspace, view->name) : NULL;
            if (view->view && !(heir && heir->view))
                delete_view_status(cluster, view);
        }
    model_schema_release(old);
}
