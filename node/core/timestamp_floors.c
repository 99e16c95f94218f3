/* Timestamp floors, which confine a clock that was ahead to the tables that were written under it
 * (docs/design/transactions.md#timestamp-floors).
 *
 * The node's timestamp counter (timestamp.c) never goes back while it is in use, because validation
 * and bookkeeping depend on its order. Normally a write takes its timestamp from the counter, and
 * the floor of its table only records that. Once the counter has been found far ahead of the clock,
 * a write instead takes the time of the clock, or the successor of its table's floor if that is
 * later.
 *
 * The floors are in the memory that the directory's processes share. An owner derives them from the
 * stored data and from the saved floors. Those keep what the data does not show: writes that were
 * purged or truncated, or that went only to other members.
 *
 * Invariants:
 *  1. A floor only grows, and is at least every timestamp that was assigned to its table.
 *  2. The counter is at least every floor, so the persisted limits cover the floors too.
 *  3. A slot is never freed. A table that finds no free one shares the last that it tried, which
 *     can only make its floor higher than necessary. */
#include "base/checksum.h"
#include "base/health/degraded.h"
#include "base/log.h"
#include "base/timestamp/timestamp.h"
#include "cql/auth/permission.h"
#include "lsm/lsm.h"
#include "model/schema/database.h"
#include "model/schema/schema.h"
#include "node/client.h"
#include "node/core/core.h"
#include "replication/replication.h"

#define FLOORS_KEY "timestamp_floors" /* in the catalog (docs/formats/data_directory.md) */
#define SAVED_FLOOR_LEN 16
#define PROBES_MAX 64
/* The positions of list elements are timestamps too, and follow that of their write. */
#define LIST_MARGIN_US INT64_C(1000000)

/* Returns the slot of a table, and takes one if it has none. */
static struct nodei_floor *find_floor(const struct node *node, struct base_uuid table_id)
{
    const uint64_t key = base_checksum(table_id.bytes, sizeof table_id.bytes) | UINT64_C(1) << 63;

    for (uint64_t i = 0;; i++) {
        struct nodei_floor *floor = &node->shared_state->floors[(key + i) % NODEI_FLOORS];
        uint64_t found = atomic_load(&floor->key);
        if ((!found && atomic_compare_exchange_strong(&floor->key, &found, key)) || found == key ||
            i == PROBES_MAX)
            return floor;
    }
}

int64_t node_date_write(struct node *node, const struct base_uuid *table_id, int64_t issued_us)
{
    struct nodei_shared_state *shared = node->shared_state;
    const bool uses_floors = nodei_uses_floors(node);
    const int64_t wall_us = uses_floors ? base_clock_wall(node->clock).us : issued_us;
    const int64_t now_us = base_timestamp_is_ahead(issued_us, wall_us) ? wall_us : issued_us;
    if (!table_id || !atomic_load(&shared->has_floors))
        return now_us;

    _Atomic int64_t *floor_us = &find_floor(node, *table_id)->us;
    const int64_t before_us =
        uses_floors ? atomic_load(floor_us) : base_timestamp_raise(floor_us, now_us);
    const int64_t ts_us = uses_floors ? base_timestamp_next(floor_us, now_us) : now_us;
    if (uses_floors && ts_us > now_us)
        base_timestamp_raise(&shared->last_us, ts_us);

    /* A member may store none of the rows that it writes, so it saves a floor once a minute. */
    if (node->settings.is_cluster_member &&
        before_us / BASE_TIMESTAMP_AHEAD_US < ts_us / BASE_TIMESTAMP_AHEAD_US)
        nodei_timestamps_save_floors_soon(node);
    return ts_us;
}

int64_t node_table_timestamp(struct node *node, struct base_uuid table_id)
{
    return node_date_write(node, &table_id, node_timestamp(node));
}

int64_t node_raise_floor(struct node *node, struct base_uuid table_id, int64_t ts_us)
{
    base_timestamp_raise(&node->shared_state->last_us, ts_us);
    return base_timestamp_raise(&find_floor(node, table_id)->us, ts_us);
}

/* Reports. */

bool node_describe_floor(struct node *node, const struct model_table *table,
                         struct base_err *warning)
{
    /* System tables need no remedy. Roles and grants are changed by conditional writes, which win
     * whatever the clock says, and the other tables do not have competing writers. Neither do
     * those of a replicated database. */
    if (!nodei_uses_floors(node) || table->view || model_is_database_table(table->name) ||
        cql_keyspace_is_replicated_system(table->keyspace))
        return false;

    const int64_t floor_us = atomic_load(&find_floor(node, table->id)->us);
    const int64_t wall_us = base_clock_wall(node->clock).us;
    if (!base_timestamp_is_ahead(floor_us, wall_us))
        return false;

    base_err_set(
        warning, BASE_E_INVALID,
        "writes to %.*s.%.*s are dated %lld s ahead of the clock, as an earlier one was; if "
        "the clock is right, copy the rows to a new table with INSERT ... SELECT, and "
        "drop this one",
        BASE_SLICE_ARG(table->keyspace), BASE_SLICE_ARG(table->name),
        (long long)((floor_us - wall_us) / 1000000));
    return true;
}

void nodei_floors_report(struct node *node, struct base_degraded *report)
{
    struct model_schema *schema = nodei_uses_floors(node) ? node_schema(node) : NULL;
    struct base_err warning = {0};

    for (size_t i = 0; schema && i < schema->table_count; i++) {
        const struct model_table *table = schema->tables_by_id[i];
        if (!node_describe_floor(node, table, &warning))
            continue;
        if (report)
            base_degraded_add(report, BASE_DEGRADED_TIMESTAMPS_AHEAD,
                              "writes to %.*s.%.*s are dated ahead of the clock",
                              BASE_SLICE_ARG(table->keyspace), BASE_SLICE_ARG(table->name));
        else
            base_logf(node->log, BASE_LOG_WARN, "%s", warning.text);
    }

    model_schema_release(schema);
}

/* Saving and loading. */

void nodei_floors_save(struct node *node)
{
    const struct nodei_shared_state *shared = node->shared_state;
    struct base_err err = {0};
    struct base_buf saved;
    if (!atomic_load(&shared->has_floors))
        return;

    base_buf_init(&saved, NODEI_FLOORS * SAVED_FLOOR_LEN);
    for (const struct nodei_floor *f = shared->floors; f < shared->floors + NODEI_FLOORS; f++) {
        if (!atomic_load(&f->key))
            continue;
        base_buf_add_le64(&saved, atomic_load(&f->key));
        base_buf_add_le64(&saved, (uint64_t)atomic_load(&f->us));
    }

    int rc = base_buf_end(&saved);
    if (rc == BASE_OK)
        rc = cat_local_put(node->catalog, FLOORS_KEY, base_buf_view(&saved), &err);
    if (rc != BASE_OK)
        base_logf(node->log, BASE_LOG_WARN, "cannot save the timestamp floors: %s",
                  base_err_message(&err, rc));
    base_buf_fini(&saved);
}

/* Sets the floor of a table from its data, the `saved` floors and `least_us`, and returns it. */
static int64_t load_floor(struct node *node, struct base_uuid id, struct base_slice saved,
                          int64_t least_us)
{
    struct nodei_floor *floor = find_floor(node, id);
    struct lsm_table *stored = lsm_table_find(node->store, id);
    _Atomic int64_t found_us = stored ? lsm_table_get_timestamp_bound(stored) : 0;
    base_timestamp_raise(&found_us, least_us);
    for (size_t at = 0; at + SAVED_FLOOR_LEN <= saved.len; at += SAVED_FLOOR_LEN)
        if (base_get_le64(saved.data + at) == atomic_load(&floor->key))
            base_timestamp_raise(&found_us, (int64_t)base_get_le64(saved.data + at + 8));

    /* The node has assigned no timestamp beyond its counter; an application has chosen those. After
     * a crash, a member's saved floor may lag by a minute. */
    const int64_t last_us = atomic_load(&node->shared_state->last_us);
    const int64_t margin_us = !base_timestamp_is_ahead(found_us, base_clock_wall(node->clock).us)
                                  ? 0
                              : node->settings.is_cluster_member ? BASE_TIMESTAMP_AHEAD_US
                                                                 : LIST_MARGIN_US;
    base_timestamp_raise(&floor->us,
                         found_us < last_us - margin_us ? found_us + margin_us : last_us);
    return atomic_load(&floor->us);
}

/* Sets the floors of all tables, and returns the greatest. */
static int64_t load_floors(struct node *node, struct base_slice saved)
{
    const struct base_uuid internal[] = {repl_hints_table_id, repl_batches_table_id,
                                         repl_views_table_id};
    _Atomic int64_t greatest_us = 0;
    for (size_t i = 0; i < BASE_COUNT(internal); i++)
        base_timestamp_raise(&greatest_us, load_floor(node, internal[i], saved, 0));

    for (size_t i = 0; i < node->schema->table_count; i++) {
        /* A column that is added again hides the writes up to the time of its drop. */
        const struct model_table *table = node->schema->tables_by_id[i];
        _Atomic int64_t dropped_us = 0;
        for (size_t k = 0; k < table->dropped_count; k++)
            base_timestamp_raise(&dropped_us, table->dropped[k].dropped_us);
        base_timestamp_raise(&greatest_us, load_floor(node, table->id, saved, dropped_us));
    }
    return greatest_us;
}

int nodei_floors_open(struct node *node, bool is_counter_new, struct base_err *err)
{
    struct nodei_shared_state *shared = node->shared_state;
    struct base_buf saved;
    if (!atomic_load(&shared->has_floors))
        return BASE_OK;

    base_buf_init(&saved, NODEI_FLOORS * SAVED_FLOOR_LEN);
    const int rc = nodei_allow_missing(cat_local_get(node->catalog, FLOORS_KEY, &saved, err), err);
    const int64_t greatest_us = load_floors(node, base_buf_view(&saved));
    base_buf_fini(&saved);
    if (rc != BASE_OK)
        return base_err_wrap(err, rc, "timestamp floors");

    const int64_t wall_us = base_clock_wall(node->clock).us;
    if (!base_timestamp_is_ahead(atomic_load(&shared->last_us), wall_us))
        return BASE_OK;

    /* A standalone store has all the timestamps that it has used. If the tables that were ahead are
     * gone, and no process uses the counter yet, it returns to the clock. */
    if (is_counter_new && !node->settings.is_cluster_member &&
        !base_timestamp_is_ahead(greatest_us, wall_us)) {
        atomic_store(&shared->last_us, greatest_us > wall_us ? greatest_us : wall_us);
        atomic_store(&shared->uses_floors, 0);
    } else {
        atomic_store(&shared->uses_floors, 1);
        nodei_floors_report(node, NULL);
    }
    return BASE_OK;
}
