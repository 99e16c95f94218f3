/* Conditional inserts for SQL's INSERT OR IGNORE, OR FAIL and OR ROLLBACK (docs/decisions/0040).
 *
 * A single-row statement is one lightweight transaction. In a statement with several rows each row
 * is looked up and buffered, so that a later failure leaves nothing, and gets a guard: the commit
 * writes it only if it is still absent. A standalone store tests all guards and writes all rows
 * atomically. A cluster needs one lightweight transaction for each row, and reports a partial write
 * if one of them fails. An explicit transaction guards its inserts in the same way if the table's
 * definition rejects duplicate keys.
 *
 * Invariants:
 *  1. txn->guards holds the offsets of the guarded mutations in the buffer, ascending. A spill
 *     takes the guards with the mutations (spill.c).
 *  2. A guarded mutation writes one row, or only the static row, and is the transaction's first
 *     write to it. The guard therefore applies to the committed state. */
#include "base/consistency.h"
#include "base/row/condition.h"
#include "base/row/mutation.h"
#include "base/row/overwrite/overwrite.h"
#include "base/row/read.h"
#include "base/row/transaction.h"
#include "base/schema/schema.h"
#include "node/client.h"
#include "node/core/core.h"
#include "node/session/backend.h"
#include "node/session/session.h"

/* The row that a conditional insert requires to be absent. */
struct target {
    struct base_slice bytes; /* the encoded mutation */
    struct base_mutation mutation;
    struct base_range row; /* empty: the static row */
    struct base_read cmd;  /* reads that row; points to `row` */
};

/* Fills *out from the first mutation in `mutations`. This process encoded it, so decoding cannot
 * fail. */
static void decode_target(struct base_slice mutations, int64_t now_s, struct target *out)
{
    struct base_reader in = base_reader(mutations);
    struct base_slice ckey = {0}, row;
    bool decoded = base_mutation_decode(&in, &out->mutation);
    struct base_reader rows = out->mutation.rows;
    decoded = decoded && (!out->mutation.row_count || base_mutation_next_row(&rows, &ckey, &row));
    BASE_ASSERT(decoded);
    out->bytes = base_slice(mutations.data, (size_t)(in.p - mutations.data));
    out->row = (struct base_range){ckey, ckey};
    out->cmd = BASE_READ_INIT;
    out->cmd.table_id = out->mutation.table_id;
    out->cmd.pkey = out->mutation.pkey;
    out->cmd.slices = (struct base_slices){&out->row, ckey.len ? 1 : 0};
    out->cmd.row_limit = 1;
    out->cmd.now_s = now_s;
}

static int report_exists(struct base_err *err)
{
    return base_err_set(err, BASE_E_CONDITION, "the row exists; nothing was written");
}

/* Writes the row with IF NOT EXISTS, outside the session's transaction. */
static int write_if_absent(struct node_session *session, const struct base_table *table,
                           const struct target *target, int consistency, bool local_serial,
                           struct base_err *err)
{
    struct base_buf condition;
    base_buf_init(&condition, SIZE_MAX / 2);
    int rc = base_buf_put_varint(&condition, 1);
    if (rc == BASE_OK)
        rc = base_condition_put_row(&condition, BASE_CONDITION_NOT_EXISTS, target->row.lo);
    const struct base_write spec = {.mutations = target->bytes,
                                    .mutation_count = 1,
                                    .condition = base_buf_view(&condition),
                                    .consistency = consistency,
                                    .local_serial = local_serial};
    const struct nodei_suspended_txn suspended = nodei_txn_suspend(session);
    rc = rc == BASE_OK ? node_write(session, table, &spec, NULL, err)
                       : base_err_no_memory(err, "conditional insert");
    nodei_txn_resume(session, suspended);
    base_buf_fini(&condition);
    return rc;
}

/* Returns CONDITION if the session sees the row. */
static int check_absent(struct node_session *session, const struct base_table *table,
                        struct target *target, int consistency, struct base_err *err)
{
    struct base_live_row row = {0};
    target->cmd.epoch = node_schema_epoch(session->node);
    int rc = node_read_open(session, table, &target->cmd,
                            consistency == BASE_CL_ANY ? BASE_CL_ONE : consistency,
                            &session->existence_read, err);
    if (rc == BASE_OK)
        rc = node_read_next(session->existence_read, &row, err);
    node_read_close(session->existence_read);
    return rc == BASE_OK && row.pkey.len ? report_exists(err) : rc;
}

/* Sets *written if the transaction has already written or deleted the row. */
static int find_own_write(struct node_session *session, const struct target *target, bool *written,
                          struct base_err *err)
{
    struct base_source *own;
    struct base_partition partition = {.deletion = BASE_DELETION_NONE};
    struct base_item item = {.kind = BASE_ITEM_END};
    *written = false;
    int rc = nodei_txn_open_source(session, &target->cmd, &own, err);
    if (rc != BASE_OK || !own)
        return rc;
    rc = own->ops->partition(own, &partition, err);
    if (rc == BASE_OK && partition.pkey.len) {
        rc = own->ops->next(own, &item, err);
        *written = !base_deletion_is_none(partition.deletion) || item.kind != BASE_ITEM_END ||
                   (target->row.lo.len == 0 && partition.static_row.len);
    }
    own->ops->close(own);
    return rc;
}

/* Buffers the insert and records a guard for it, unless the transaction has already written the
 * row. */
static int write_with_guard(struct node_session *session, const struct base_table *table,
                            const struct base_write *spec, const struct target *target,
                            struct base_err *err)
{
    struct nodei_txn *txn = &session->txn;
    bool written;
    int rc = find_own_write(session, target, &written, err);
    if (rc == BASE_OK && base_array_reserve((void **)&txn->guards, &txn->guard_cap,
                                            txn->guard_count + 1, sizeof *txn->guards) != BASE_OK)
        rc = base_err_no_memory(err, "conditional insert");
    if (rc == BASE_OK)
        rc = node_write(session, table, spec, NULL, err);
    if (rc != BASE_OK || written)
        return rc;
    if (txn->guard_count == 0)
        txn->guarded_since_us = node_timestamp(session->node);
    txn->guards_are_local = spec->local_serial && (txn->guard_count == 0 || txn->guards_are_local);
    /* The write may have spilled the buffer, so its offset is known only now. */
    txn->guards[txn->guard_count++] = (struct nodei_guard){
        .offset = txn->first ? 0 : txn->buf.len - spec->mutations.len, .is_absent = true};
    return BASE_OK;
}

int node_insert_if_absent(struct node_session *session, const struct base_table *table,
                          const struct base_write *spec, enum node_insert_scope scope,
                          struct base_err *err)
{
    struct target target;
    BASE_ASSERT(spec->mutation_count == 1 && session->txn.open);
    decode_target(spec->mutations, node_now_s(session->node), &target);
    /* Unlogged writes need not be atomic, so the row is sent alone, after the earlier ones. */
    const bool is_alone = scope != NODE_INSERT_UNGUARDED && node_session_is_batch_unlogged(session);
    int rc = is_alone ? node_txn_apply(session, err) : BASE_OK;
    if (rc != BASE_OK)
        return rc;
    if (is_alone || (scope == NODE_INSERT_ONLY_ROW && !nodei_has_validated_reads(session) &&
                     session->txn.count == 0))
        return write_if_absent(session, table, &target, spec->consistency, spec->local_serial, err);
    session->skips_tracking = scope != NODE_INSERT_UNGUARDED;
    rc = check_absent(session, table, &target, spec->consistency, err);
    session->skips_tracking = false;
    if (rc != BASE_OK)
        return rc;
    /* A transactional table needs no guard, because the commit validates the read. */
    if (scope == NODE_INSERT_UNGUARDED || table->options.transactional)
        return nodei_write_above_stored(session, table, spec, err);
    return write_with_guard(session, table, spec, &target, err);
}

/* Commit. */

static int report_race(struct base_err *err)
{
    return base_err_set(err, BASE_E_CONFLICT,
                        "another connection inserted one of the new rows first; nothing was "
                        "written: run the statement or the transaction again");
}

/* Decodes the mutation of the transaction's guard number `guard` from `spec`, the transaction's
 * buffer. */
static void decode_guarded(const struct node_session *session, const struct base_write *spec,
                           size_t guard, int64_t now_s, struct target *out)
{
    const size_t offset = session->txn.guards[guard].offset;
    decode_target(base_slice(spec->mutations.data + offset, spec->mutations.len - offset), now_s,
                  out);
}

static int find_table(const struct base_schema *schema, const struct target *target,
                      const struct base_table **out, struct base_err *err)
{
    *out = base_schema_table_by_id(schema, target->mutation.table_id);
    return *out ? BASE_OK : base_err_set(err, BASE_E_NOTFOUND, "the table was dropped");
}

/* base_transaction.decide: writes everything if no read finds a row. */
static int write_if_all_absent(struct base_transaction *t, struct base_err *err)
{
    const struct base_write *spec = t->ctx;
    int rc = BASE_OK;
    for (size_t i = 0; rc == BASE_OK && i < t->read_count; i++) {
        struct base_rows rows = {0};
        struct base_live_row row;
        base_rows_open(&rows, t->reads[i].cmd, t->reads[i].table, t->reads[i].rows);
        t->reads[i].rows = NULL;
        rc = base_rows_next(&rows, &row, err);
        if (rc == BASE_OK && row.pkey.len)
            rc = report_race(err);
        base_rows_close(&rows);
    }
    t->mutations = spec->mutations;
    t->mutation_count = spec->mutation_count;
    return rc;
}

/* Tests all guards and writes the buffer in one transaction. Returns INVALID, having written
 * nothing, if this process forwards its requests to a cluster node, which cannot run a transaction
 * on ordinary tables. */
static int commit_atomically(struct node_session *session, const struct base_schema *schema,
                             const struct base_write *spec, struct base_err *err)
{
    const size_t count = session->txn.guard_count;
    const int64_t now_s = node_now_s(session->node);
    struct target *targets = calloc(count, sizeof *targets);
    struct base_transaction_partition *partitions =
        calloc(spec->mutation_count, sizeof *partitions);
    struct base_transaction t = {.reads = calloc(count, sizeof *t.reads),
                                 .read_count = count,
                                 .partitions = partitions,
                                 .decide = write_if_all_absent,
                                 .ctx = (void *)(uintptr_t)spec};
    int rc = targets && partitions && t.reads ? BASE_OK : base_err_no_memory(err, NULL);
    for (size_t i = 0; rc == BASE_OK && i < count; i++) {
        decode_guarded(session, spec, i, now_s, &targets[i]);
        t.reads[i].cmd = &targets[i].cmd;
        rc = find_table(schema, &targets[i], &t.reads[i].table, err);
    }
    struct base_reader in = base_reader(spec->mutations);
    struct base_mutation m;
    while (rc == BASE_OK && base_reader_left(&in) && base_mutation_decode(&in, &m))
        partitions[t.partition_count++] = (struct base_transaction_partition){m.table_id, m.pkey};
    if (rc == BASE_OK) {
        t.partition_count = base_transaction_sort_partitions(partitions, t.partition_count);
        rc = nodei_transact_now(session, &t, err);
    }
    free(t.reads);
    free(partitions);
    free(targets);
    return rc;
}

/* Appends `m`, a mutation without a guard whose encoding is `bytes`, to `out`, with a new timestamp
 * if necessary.
 *
 * A transaction may insert a row with a guard and then update or delete it. In a cluster the insert
 * is committed by a lightweight transaction, which chooses its timestamp at commit time. The later
 * change still has the timestamp from when it was buffered, and would lose to the insert. A
 * mutation that is newer than the first guard therefore gets the current time, unless its timestamp
 * is already later. */
static int put_unguarded(struct node_session *session, const struct base_mutation *m,
                         struct base_slice bytes, struct base_arena *arena, struct base_buf *out)
{
    const struct base_overwrite rule = {.time = BASE_OVERWRITE_COMMIT_TIME,
                                        .commit_us = nodei_issue_commit_timestamp(session->node)};
    struct base_err unused = {0};
    int64_t oldest, newest;
    int rc = base_mutation_get_timestamp_range(m, &oldest, &newest) ? BASE_OK : BASE_E_CORRUPT;
    base_arena_reset(arena);
    if (rc == BASE_OK && newest > session->txn.guarded_since_us && newest < rule.commit_us)
        rc = base_overwrite_apply(bytes, &rule, arena, &bytes, &unused);
    return rc == BASE_OK ? base_buf_put_slice(out, bytes) : rc;
}

/* Appends the mutations of `spec` that have no guard to `out`, and adds their number to *count.
 * A guarded mutation is repeated among them if it sets static values, which an earlier one of them
 * could otherwise overwrite. */
static int collect_unguarded(struct node_session *session, const struct base_write *spec,
                             struct base_buf *out, size_t *count)
{
    const struct nodei_txn *txn = &session->txn;
    struct base_reader in = base_reader(spec->mutations);
    struct base_arena arena;
    int rc = BASE_OK;
    base_arena_init(&arena);
    for (size_t guard = 0; rc == BASE_OK && base_reader_left(&in);) {
        const size_t offset = (size_t)(in.p - spec->mutations.data);
        struct base_mutation m;
        const bool is_guarded = guard < txn->guard_count && txn->guards[guard].offset == offset;
        guard += is_guarded;
        if (!base_mutation_decode(&in, &m)) {
            rc = BASE_E_CORRUPT;
        } else if (!is_guarded || (*count && m.static_row.len)) {
            const uint8_t *start = spec->mutations.data + offset;
            rc = put_unguarded(session, &m, base_slice(start, (size_t)(in.p - start)), &arena, out);
            ++*count;
        }
    }
    base_arena_fini(&arena);
    return rc;
}

static int write_unguarded(struct node_session *session, const struct base_write *spec,
                           struct base_err *err)
{
    struct base_write rest = {.consistency = spec->consistency, .logged = spec->logged};
    struct base_buf bytes;
    base_buf_init(&bytes, SIZE_MAX / 2);
    int rc = collect_unguarded(session, spec, &bytes, &rest.mutation_count);
    rest.mutations = base_buf_view(&bytes);
    rc = rc == BASE_OK ? nodei_write_unguarded(session, &rest, err)
                       : base_err_set(err, rc, "%s", base_err_describe(rc));
    base_buf_fini(&bytes);
    return rc;
}

/* Writes each guarded row with its own lightweight transaction, and then the other mutations. Rows
 * that were written before a failure remain. */
static int commit_row_by_row(struct node_session *session, const struct base_schema *schema,
                             const struct base_write *spec, struct base_err *err)
{
    const size_t count = session->txn.guard_count;
    size_t written = 0;
    int rc =
        nodei_has_validated_reads(session) ? nodei_validate_reads(session, spec, err) : BASE_OK;
    while (rc == BASE_OK && written < count) {
        const struct base_table *table;
        struct target target;
        decode_guarded(session, spec, written, 0, &target);
        rc = find_table(schema, &target, &table, err);
        if (rc == BASE_OK)
            rc = write_if_absent(session, table, &target, spec->consistency,
                                 session->txn.guards_are_local, err);
        written += rc == BASE_OK;
    }
    if (rc == BASE_E_CONDITION && written == 0)
        return report_race(err);
    if (rc == BASE_E_CONDITION)
        (void)base_err_set(err, rc, "another connection inserted the next row first");
    if (rc == BASE_OK && count < spec->mutation_count)
        rc = write_unguarded(session, spec, err);
    if (rc == BASE_OK || written == 0)
        return rc;
    return base_err_wrap(err, rc, "partial write: the first %zu of %zu new rows remain inserted",
                         written, count);
}

int nodei_write_guarded(struct node_session *session, const struct base_write *spec,
                        struct base_err *err)
{
    struct base_schema *schema = node_schema(session->node);
    int rc = BASE_E_INVALID;
    if (!session->node->backend->evaluates_remotely && !nodei_has_validated_reads(session))
        rc = commit_atomically(session, schema, spec, err);
    if (rc == BASE_E_INVALID)
        rc = commit_row_by_row(session, schema, spec, err);
    base_schema_release(schema);
    return rc;
}
