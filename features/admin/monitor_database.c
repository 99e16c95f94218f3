/* The monitor's measurements of a replicated database (monitor.h). Each replica of the head reads
 * its own copy of the registers, which costs no message and covers writers of every kind. */
#include <math.h>

#include "base/scoped.h"
#include "features/admin/monitor.h"
#include "model/database/rows.h"
#include "model/row/read.h"
#include "replication/replication.h"

enum {
    LONG_TURN_S = 10,
    LONG_QUEUE = 32,
    /* A live holder changes the state several times a second. If the state has not changed for this
     * long, the holder has exited or this replica is behind. */
    SILENCE_S = 5,
    /* Only writers collect, so every idle database is overdue. That matters only if it is large. */
    OVERDUE_S = 3600,
    LARGE_HISTORY_BYTES = 32 << 20,
    HISTORY_INTERVAL_S = 60,
    URGENT_HISTORY_INTERVAL_S = 3,
};

struct head {
    struct base_uuid id;
    int waiter_count;                 /* from repl_leader_count_waiters() */
    struct model_db_state state, all; /* `all` has admitted the waitlist */
    struct model_db_waitlist waitlist;
    struct model_db_history history;
};

static void count_waiters(void *ctx, struct repl *repl)
{
    struct head *head = ctx;
    head->waiter_count =
        repl_stage(repl) == REPL_MEMBER ? repl_leader_count_waiters(repl, head->id) : -1;
}

/* The caller has entered the store. */
static int read_registers(struct node *node, const struct model_table *table, struct head *head)
{
    void *const registers[MODEL_DB_SLOT_LOG] = {&head->state, &head->waitlist, &head->history};
    struct model_db_key keys[3];
    const struct model_range range = {
        .lo = model_db_encode_key(table, MODEL_DB_SLOT_STATE, MODEL_KEY_BEFORE, &keys[0]),
        .hi = model_db_encode_key(table, MODEL_DB_SLOT_HISTORY, MODEL_KEY_AFTER, &keys[1])};
    struct model_read cmd = MODEL_READ_INIT;
    cmd.table_id = table->id;
    cmd.pkey = model_db_encode_key(table, 0, 0, &keys[2]);
    cmd.slices = (struct model_slices){&range, 1};

    struct lsm_table *stored = lsm_table_find(node->store, table->id);
    struct model_source *source;
    if (!stored)
        return BASE_E_NOTFOUND;
    BASE_TRY(lsm_read(stored, &cmd, false, NULL, 0, NULL, &source, NULL));

    struct model_partition partition;
    struct model_item item;
    struct base_slice data;
    uint64_t slot;
    int rc = source->ops->partition(source, &partition, NULL);
    while (rc == BASE_OK && partition.pkey.len &&
           (rc = source->ops->next(source, &item, NULL)) == BASE_OK && item.kind == MODEL_ITEM_ROW)
        if (model_db_decode_row(table, item.ckey, item.row, &slot, &data) &&
            slot < MODEL_DB_SLOT_LOG)
            rc = model_db_register_decode((enum model_db_slot)slot, data, registers[slot]);
    source->ops->close(source);
    return rc;
}

/* Updates what `db` remembers from this replica's registers. */
static void observe(struct admini_monitor *m, struct head *head, struct admini_database *db)
{
    head->all = head->state;
    if (model_db_queues_agree(&head->state, &head->waitlist))
        model_db_draft_state(&head->state, &head->waitlist, (struct model_db_ticket){0},
                             &head->all);

    /* A lone writer keeps its ticket from one commit to the next. */
    const struct model_db_state *state = &head->all;
    if (!model_db_is_same_ticket(&db->holder, state->queue.tickets) ||
        db->sequence != state->tip.sequence)
        db->turn_began_at = m->next.number;
    if (db->state_version != state->version)
        db->active_until = m->next.number + SILENCE_S;
    db->holder = state->queue.tickets[0];
    db->writer_count = state->queue.count;
    db->sequence = state->tip.sequence;
    db->state_version = state->version;

    /* A step that has no time of its own is due as soon as the previous one has been recorded. */
    const struct model_db_history *history = &head->history;
    if (!model_db_is_deleting(history) && history->horizon >= state->tip.base.sequence)
        db->collection_due_s = 0;
    else if (!db->collection_due_s || db->history_version != history->version)
        db->collection_due_s =
            history->due_ms ? (int64_t)(history->due_ms / 1000) : node_now_s(m->node);
    db->history_version = history->version;
}

static void sample_head(struct admini_monitor *m, const struct model_table *table,
                        struct admini_keyspace_sample *k)
{
    struct admini_database *db = &k->database;
    BASE_AUTO_FREE struct head *head = calloc(1, sizeof *head);
    if (!head)
        return;

    head->id = table->id;
    if (node_run_on_loop(m->node, count_waiters, head, NULL) != BASE_OK || head->waiter_count < 0)
        return;

    if (db->observed_changes != k->changes) {
        node_enter_store(m->session);
        struct model_schema *schema = node_schema(m->node);
        const bool is_read = model_schema_table_by_id(schema, table->id) &&
                             read_registers(m->node, table, head) == BASE_OK;
        model_schema_release(schema);
        node_leave_store(m->session);
        if (!is_read)
            return;

        observe(m, head, db);
        db->observed_changes = k->changes;
    }

    const bool is_held = db->writer_count && m->next.number < db->active_until;
    k->waiter_count = is_held ? (double)(db->writer_count - 1) + head->waiter_count : 0;

    /* The first commit may load a whole file, as in `ringlet db move`. Its turn counts only if it
     * delays another writer. */
    const bool counts = is_held && (db->sequence > 0 || k->waiter_count > 0);
    k->turn_s = counts ? (double)(m->next.number - db->turn_began_at) : 0;
    k->collection_overdue_s =
        db->collection_due_s ? fmax(0, (double)(node_now_s(m->node) - db->collection_due_s)) : 0;
}

/* This reads from the cluster, so it is done only after a change, for one database in a sample, and
 * for at most 1 % of the time. */
static void sample_history(struct admini_monitor *m, struct admini_keyspace_sample *k)
{
    struct admini_database *db = &k->database;
    const bool is_urgent =
        admini_is_disk_nearly_full(&m->next) || k->collection_overdue_s >= OVERDUE_S;
    if (db->measured_changes == k->changes || !m->may_measure_history ||
        m->next.number < db->measured_at + db->rest +
                             (is_urgent ? URGENT_HISTORY_INTERVAL_S : HISTORY_INTERVAL_S))
        return;

    uint64_t bytes;
    const uint64_t began_ns = base_clock_mono(m->node->clock).ns;
    const int rc = m->node->features->measure_history(m->node, k->name, &m->is_stopping, &bytes);
    db->has_failed = rc != BASE_OK;
    if (rc == BASE_OK) {
        db->history_bytes = (double)bytes;
        db->measured_changes = k->changes;
    }
    db->measured_at = m->next.number;
    db->rest = (base_clock_mono(m->node->clock).ns - began_ns) / 10000000;
    m->may_measure_history = false;
}

void admini_sample_database(struct admini_monitor *m, const struct model_schema *schema,
                            struct admini_keyspace_sample *k)
{
    const struct model_table *head =
        model_schema_table(schema, base_slice_str(k->name), BASE_SLICE_LIT(MODEL_DATABASE_HEAD));
    if (!head || !model_db_has_shape(head, MODEL_TYPE_INT))
        return;

    k->database = (struct admini_database){
        .head_id = head->id, .history_bytes = NAN, .measured_at = m->next.number};
    for (size_t i = 0; i < m->latest.keyspace_count; i++)
        if (base_uuid_equal(m->latest.keyspaces[i].database.head_id, head->id))
            k->database = m->latest.keyspaces[i].database;

    sample_head(m, head, k);
    sample_history(m, k);

    /* A corrupt database may be neither collected nor measured. */
    struct base_degraded *report = &m->next.report;
    const double history_bytes = k->database.has_failed ? k->disk_bytes : k->database.history_bytes;
    if (k->collection_overdue_s >= OVERDUE_S && history_bytes >= LARGE_HISTORY_BYTES)
        base_degraded_add(report, BASE_DEGRADED_COLLECTION_STOPPED,
                          "the expired history of database %s has not been deleted for %.1f hours",
                          k->name, k->collection_overdue_s / 3600);
    if (k->turn_s >= LONG_TURN_S)
        base_degraded_add(report, BASE_DEGRADED_WRITER_STUCK,
                          "one writer has held the turn of database %s for %.0f s", k->name,
                          k->turn_s);
    if (k->waiter_count >= LONG_QUEUE)
        base_degraded_add(report, BASE_DEGRADED_WRITERS_QUEUED,
                          "%.0f writers are waiting for database %s", k->waiter_count, k->name);
}
