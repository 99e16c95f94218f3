/* The writes that a replica accepts when its disk is full or a soft limit is reached (space.h). */
#include "replication/core/space.h"

#include "model/database/head.h"
#include "model/database/rows.h"
#include "model/row/mutation.h"
#include "model/row/row.h"
#include "model/schema/database.h"
#include "model/schema/schema.h"
#include "replication/replication.h"

/* Returns true if the rows hold only deletions, or were all written by a database's purge. */
static bool frees_space(struct model_mutation m, bool has_objects)
{
    struct model_row_stats stats = MODEL_ROW_STATS_INIT;
    struct base_slice ckey, row;
    bool is_valid = !m.static_row.len || model_row_stats(m.static_row, &stats);
    for (uint64_t i = 0; is_valid && i < m.row_count; i++)
        is_valid = model_mutation_next_row(&m.rows, &ckey, &row) && model_row_stats(row, &stats);

    return is_valid && (stats.expiring_count + stats.permanent_count == 0 ||
                        (has_objects && stats.ts_min % 1000 == MODEL_DATABASE_URGENT_US));
}

/* What a write may use, in ascending order. */
enum right { FREE_SPACE, PART_OF_RESERVE, ALL_SPACE };

/* Returns true if a write to the head of a database adds to its log. A purge writes all of that. */
static bool logs_commit(const struct model_table *head, struct model_mutation m)
{
    struct base_slice ckey, row;
    uint64_t slot = 0;
    if (m.row_count > MODEL_DB_LOG_COMMITS_MAX || !model_db_has_shape(head, MODEL_TYPE_INT))
        return false;

    while (slot < MODEL_DB_SLOT_LOG && model_mutation_next_row(&m.rows, &ckey, &row))
        (void)model_db_decode_row(head, ckey, row, &slot, &row);
    return slot >= MODEL_DB_SLOT_LOG;
}

static enum right classify(struct repl *repl, const struct model_mutation *m,
                           struct base_slice encoded)
{
    const struct model_table *table = model_schema_table_by_id(repl->schema, m->table_id);

    /* A round of Paxos that has begun must finish, because reads wait for it. */
    if (model_mutation_is_empty(m) || base_uuid_equal(m->table_id, repl_paxos_table_id) ||
        base_uuid_equal(m->table_id, repl_paxos_done_table_id) ||
        (table && repl->paxos_hooks &&
         base_slice_equal(repl->paxos_hooks->get_accepted(repl, m->table_id, m->pkey), encoded)))
        return ALL_SPACE;

    const struct base_slice name = table ? table->name : BASE_SLICE_LIT("");
    if (base_slice_equal(name, BASE_SLICE_LIT(MODEL_DATABASE_HEAD)))
        return logs_commit(table, *m) ? FREE_SPACE : ALL_SPACE;

    if (model_is_database_table(name) && frees_space(*m, false))
        return ALL_SPACE;
    if (frees_space(*m, model_is_database_table(name)) ||
        (table && base_slice_equal(table->keyspace, BASE_SLICE_LIT("system_auth"))))
        return PART_OF_RESERVE;
    return FREE_SPACE;
}

static bool has_space(struct repl_store *store, size_t bytes, bool may_use_reserve)
{
    return !store->ops->has_space || store->ops->has_space(store, bytes, may_use_reserve);
}

bool repli_has_space(struct repl *repl, size_t bytes)
{
    return has_space(repl->ports.store, bytes, false);
}

static int refuse(struct repl_store *store, size_t bytes, struct base_err *err)
{
    store->ops->note_refusal(store, bytes);
    return base_err_set(err, BASE_E_NOSPACE, "no space left on the disk, apart from its reserve");
}

int repli_check_space(struct repl *repl, struct base_slice group, bool is_repair,
                      struct base_err *err)
{
    struct repl_store *store = repl->ports.store;
    if (has_space(store, group.len, false))
        return BASE_OK;

    enum right right = ALL_SPACE;
    struct model_mutation m;
    for (struct base_reader in = base_reader(group); base_reader_left(&in) > 0;) {
        const uint8_t *start = in.next;
        if (!model_mutation_decode(&in, &m))
            break;
        const enum right own = classify(repl, &m, base_slice(start, (size_t)(in.next - start)));
        right = own < right ? own : right;
    }

    /* A read of a quorum fails unless it can repair the replicas. */
    if (is_repair && right == FREE_SPACE)
        right = PART_OF_RESERVE;
    if (right == ALL_SPACE || (right == PART_OF_RESERVE && has_space(store, group.len, true)))
        return BASE_OK;

    return refuse(store, group.len, err);
}

int repli_check_op_space(struct repl *repl, struct repl_store_op *op)
{
    struct repl_store *store = repl->ports.store;
    if (op->kind == REPL_STORE_WRITE && !op->includes_view_updates)
        return repli_check_space(repl, op->group, op->is_repair, &op->err);
    if (op->kind == REPL_STORE_BLOCKS && op->blocks->step == REPL_BLOCKS_APPEND &&
        !has_space(store, op->blocks->piece->len, false))
        return refuse(store, op->blocks->piece->len, &op->err);
    return BASE_OK;
}

int repli_check_batchlog_limit(const struct repl *repl, struct base_err *err)
{
    if (repl->stats.batches_kept < repl->config.batchlog_entries_max)
        return BASE_OK;
    return base_err_set(err, BASE_E_OVERLOADED,
                        "the batchlog is full of batches and view updates that wait for their "
                        "replicas; start or remove the nodes that are down");
}

int repli_check_table_limits(struct repl *repl, struct base_uuid table_id, struct base_err *err)
{
    struct repl_store *store = repl->ports.store;
    const struct model_table *table = model_schema_table_by_id(repl->schema, table_id);

    if (table && table->options.cdc && store->ops->check_feed)
        BASE_TRY(store->ops->check_feed(store, table_id, err));
    return table && table->view_count ? repli_check_batchlog_limit(repl, err) : BASE_OK;
}

int repli_check_soft_limits(struct repl *repl, struct base_slice group, struct base_err *err)
{
    struct base_reader in = base_reader(group);
    struct model_mutation m;
    while (base_reader_left(&in) > 0 && model_mutation_decode(&in, &m))
        BASE_TRY(repli_check_table_limits(repl, m.table_id, err));
    return BASE_OK;
}
