/* Completion of Paxos rounds without a running cluster (replication/core/offline.h).
 *
 * The nodes intersect every majority, so their state can stand for the promises of a deep round.
 * A value is "open" if it has the highest accepted ballot of its partition, and no node has
 * recorded that ballot or a higher one as done. The rules are those of a recovery round:
 *
 *  1. An open value of a lightweight transaction is applied. If it was proposed at LOCAL_SERIAL, it
 *     is compared only with the state of its own data centre.
 *  2. A transaction is applied if its part is open in each of its partitions. Otherwise it either
 *     never committed, or majorities have written all of it (invariant 2 of transaction.c). */
#include "replication/core/offline.h"

#include <stdlib.h>

#include "model/row/mutation.h"
#include "model/row/transaction.h"
#include "model/type/key.h"
#include "replication/paxos/paxos_private.h"
#include "replication/replication.h"

#define NODE_VALUES_SIZE_MAX ((size_t)1 << 30)

struct accepted {
    struct repli_value value;
    const struct model_table *table;
    uint64_t ballot;
    size_t node;
    bool is_open;
    bool has_all_parts; /* it is open, is not linked, and passes rule 2 */
};

struct completion {
    const struct repl_offline *cluster;
    struct base_buf *rows; /* for each node, in the format of repli_paxos_collect_rows() */
    struct accepted *all;  /* borrows from `rows`; sorted by partition, highest ballot first */
    size_t count, capacity;
    struct base_err *err;
};

/* Reading the acceptors. */

static int read_rows(struct completion *c, size_t node)
{
    struct model_source *source;
    struct model_read cmd = MODEL_READ_INIT;
    cmd.table_id = repl_paxos_table_id;
    cmd.slices = model_slices_all;
    cmd.now_s = c->cluster->now_s;
    base_buf_init(&c->rows[node], NODE_VALUES_SIZE_MAX);
    BASE_TRY(c->cluster->read(c->cluster->ctx, node, &cmd, &source, c->err));
    struct repli_rows rows = {source, cmd.now_s, .err = c->err};
    while (repli_rows_next_partition(&rows))
        repli_paxos_collect_rows(&rows, &c->rows[node]);
    source->ops->close(source);
    return rows.rc == BASE_E_LIMIT || rows.rc == BASE_E_NOMEM
               ? base_err_set(c->err, rows.rc, "the accepted Paxos values do not fit in memory")
               : rows.rc;
}

/* Adds the node's values to c->all. It leaves out those of dropped tables, and those of partitions
 * that the node no longer replicates, because it receives no news of them. */
static int decode_rows(struct completion *c, size_t node)
{
    struct base_reader in = base_reader(base_buf_view(&c->rows[node]));
    while (base_reader_left(&in) > 0) {
        struct repli_paxos_row row;
        const bool is_framed = repli_paxos_row_get(&in, &row);
        BASE_ASSERT(is_framed);

        struct accepted a = {.ballot = row.ballot, .node = node};
        if (!(a.table = model_schema_table_by_id(c->cluster->schema, row.table_id)))
            continue;
        if (!repli_value_get(row.value, &a.value) ||
            !base_uuid_equal(a.value.table_id, row.table_id))
            return base_err_set(c->err, BASE_E_CORRUPT, "an accepted Paxos value is malformed");

        if (!c->cluster->is_replica(c->cluster->ctx, node, a.table,
                                    model_token_get(a.value.pkey.data)))
            continue;

        if (base_array_reserve((void **)&c->all, &c->capacity, c->count + 1, sizeof a) != BASE_OK)
            return base_err_no_memory(c->err, "read the accepted Paxos values");
        c->all[c->count++] = a;
    }
    return BASE_OK;
}

static int read_done_ballot(struct completion *c, size_t node, const struct repli_value *value,
                            uint64_t *ballot)
{
    struct base_arena arena;
    struct model_source *source;
    struct model_read cmd;
    base_arena_init(&arena);
    int rc =
        repli_paxos_build_done_read(&arena, &value->table_id, value->pkey, c->cluster->now_s, &cmd);
    if (rc != BASE_OK) {
        rc = base_err_no_memory(c->err, "read a completed Paxos round");
    } else if ((rc = c->cluster->read(c->cluster->ctx, node, &cmd, &source, c->err)) == BASE_OK) {
        rc = repli_paxos_get_done_ballot(source, cmd.now_s, ballot, c->err);
        source->ops->close(source);
    }
    base_arena_fini(&arena);
    return rc;
}

/* Deciding. */

static int compare_partitions(const struct repli_value *a, const struct base_uuid *table_id,
                              struct base_slice pkey)
{
    const int order = memcmp(a->table_id.bytes, table_id->bytes, sizeof table_id->bytes);
    return order ? order : base_slice_compare(a->pkey, pkey);
}

static int compare_accepted(const void *a, const void *b)
{
    const struct accepted *x = a, *y = b;
    const int order = compare_partitions(&x->value, &y->value.table_id, y->value.pkey);
    return order ? order : (x->ballot < y->ballot) - (x->ballot > y->ballot);
}

/* Returns whether the state of `node` bears on the value. */
static bool is_concerned(const struct completion *c, size_t node, const struct accepted *a)
{
    return !a->value.is_local || base_slice_equal(c->cluster->dcs[node], c->cluster->dcs[a->node]);
}

/* Sets a->is_open. Of several copies of a value, only the first is open. */
static int classify(struct completion *c, struct accepted *a)
{
    for (const struct accepted *higher = a;
         higher > c->all &&
         compare_partitions(&(--higher)->value, &a->value.table_id, a->value.pkey) == 0;)
        if (is_concerned(c, higher->node, a))
            return BASE_OK;
    for (size_t node = 0; node < c->cluster->node_count; node++) {
        uint64_t done = 0;
        if (is_concerned(c, node, a))
            BASE_TRY(read_done_ballot(c, node, &a->value, &done));
        if (done >= a->ballot)
            return BASE_OK;
    }
    a->is_open = true;
    return BASE_OK;
}

/* Returns the open part of the transaction in the partition, or reports it and returns NULL. */
static const struct accepted *find_open_part(const struct completion *c,
                                             const struct model_transaction_partition *p,
                                             struct base_uuid transaction_id)
{
    size_t low = 0;
    for (size_t high = c->count; low < high;) {
        const size_t middle = low + (high - low) / 2;
        if (compare_partitions(&c->all[middle].value, &p->table_id, p->pkey) < 0)
            low = middle + 1;
        else
            high = middle;
    }

    for (const struct accepted *a = c->all + low;
         a < c->all + c->count && compare_partitions(&a->value, &p->table_id, p->pkey) == 0; a++)
        if (a->is_open && a->value.transaction.len && !a->value.aborted &&
            base_uuid_equal(a->value.id, transaction_id))
            return a;

    const struct model_table *table = model_schema_table_by_id(c->cluster->schema, p->table_id);
    if (table && c->cluster->report_missing_part)
        c->cluster->report_missing_part(c->cluster->ctx, table);
    return NULL;
}

/* Applies rule 2 to a value that is not linked. The partitions of dropped tables do not count. A
 * value that is not a part lists no partitions, and so passes. */
static bool has_all_parts(const struct completion *c, const struct repli_value *value)
{
    struct base_reader in = value->partitions;
    struct model_transaction_partition p;
    for (size_t i = 0; i < value->partition_count && repli_value_next_partition(&in, &p); i++)
        if (model_schema_table_by_id(c->cluster->schema, p.table_id) &&
            !find_open_part(c, &p, value->id))
            return false;
    return true;
}

/* Applies rule 2 to any open value. A linked part follows its primary. */
static bool is_committed(const struct completion *c, const struct accepted *a)
{
    struct base_reader in = a->value.partitions;
    struct model_transaction_partition primary;
    if (a->value.is_linked && repli_value_next_partition(&in, &primary))
        a = find_open_part(c, &primary, a->value.id);
    return a && a->has_all_parts;
}

static bool must_apply(const struct completion *c, const struct accepted *a)
{
    struct base_reader in = base_reader(a->value.mutation);
    struct model_mutation m;
    return a->is_open && a->value.has_changes && model_mutation_decode(&in, &m) &&
           !model_mutation_is_truncated(&m, a->table->truncated_epoch) && is_committed(c, a);
}

static int discard_values(const struct completion *c)
{
    const struct repl_offline *cluster = c->cluster;
    struct base_buf group;
    int rc = BASE_OK;
    base_buf_init(&group, SIZE_MAX / 2);

    for (const struct accepted *a = c->all; rc == BASE_OK && a < c->all + c->count; a++)
        rc = repli_paxos_put_dropped(&group, &a->value.table_id, a->value.pkey, a->ballot,
                                     cluster->now_s);
    rc = rc == BASE_OK ? cluster->discard(cluster->ctx, base_buf_view(&group), c->count, c->err)
                       : base_err_no_memory(c->err, "discard the accepted Paxos values");

    base_buf_fini(&group);
    return rc;
}

int repl_offline_complete_paxos(const struct repl_offline *cluster, struct base_err *err)
{
    struct completion c = {cluster, calloc(cluster->node_count, sizeof *c.rows), .err = err};
    if (!c.rows)
        return base_err_no_memory(err, "read the accepted Paxos values");
    int rc = BASE_OK;
    for (size_t node = 0; rc == BASE_OK && node < cluster->node_count; node++)
        if ((rc = read_rows(&c, node)) == BASE_OK)
            rc = decode_rows(&c, node);
    if (c.count > 1)
        qsort(c.all, c.count, sizeof *c.all, compare_accepted);
    for (size_t i = 0; rc == BASE_OK && i < c.count; i++)
        rc = classify(&c, &c.all[i]);
    for (size_t i = 0; rc == BASE_OK && i < c.count; i++)
        c.all[i].has_all_parts =
            c.all[i].is_open && !c.all[i].value.is_linked && has_all_parts(&c, &c.all[i].value);
    for (size_t i = 0; rc == BASE_OK && i < c.count; i++)
        if (must_apply(&c, &c.all[i]))
            rc = cluster->apply(cluster->ctx, c.all[i].table, c.all[i].value.mutation, err);
    if (rc == BASE_OK && c.count && cluster->discard)
        rc = discard_values(&c);

    for (size_t node = 0; node < cluster->node_count; node++)
        base_buf_fini(&c.rows[node]);
    free(c.rows);
    free(c.all);
    return rc;
}
