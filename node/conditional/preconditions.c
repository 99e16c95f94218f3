/* Preconditions protect the writes of SQL over cassandra://, where CQL can express nothing else.
 * Other connections to a cluster use node/checked/checked_commit.c.
 *
 * A precondition is a test of the row that a buffered mutation writes, which the commit repeats:
 * the row must still be absent, or must still have the values that the transaction has read from it
 * (docs/design/transactions.md#plain-cql). The commit runs a lightweight transaction for each
 * partition with a precondition, and reports a partial write if one of them fails.
 *
 * Invariants:
 *  1. session->conditional.preconditions is in the order of the buffer. Their number is part of
 *     txn->tally, so a rollback to a savepoint removes them with their mutations.
 *  2. A precondition applies to the committed state. It therefore includes nothing that the
 *     transaction has read from its own writes.
 *  3. Once a precondition has `must_be_alone`, all later ones do, and the buffer has one
 *     partition. */
#include "model/row/condition.h"
#include "model/row/mutation.h"
#include "model/schema/schema.h"
#include "node/backend/backends.h"
#include "node/buffer/buffer.h"
#include "node/checked/read_validation.h"
#include "node/conditional/read_values.h"
#include "node/session/outcome.h"
#include "node/session/read.h"
#include "node/session/session.h"
#include "node/session/sql_writes.h"

static int report_not_alone(struct base_err *err)
{
    return base_err_set(
        err, BASE_E_INVALID,
        "over plain CQL, a transaction that changes a value which it has read can write only "
        "one partition, or else it could lose an update; connect to Ringlet with "
        "http://, commit each partition separately, or accept lost updates with SELECT "
        "ringlet_last_write_wins(1)");
}

static int open_conditional_read(struct node_read *read, struct base_err *err)
{
    const struct nodei_txn *txn = &read->session->txn;
    bool is_validated;
    BASE_TRY(nodei_read_prepare(read, err));
    BASE_TRY(nodei_prepare_transactional_access(read->session, read->table, &read->cmd,
                                                &is_validated, err));
    if (is_validated)
        return nodei_read_validated(read, err);

    /* A conditional write gets its timestamp from the server, whichever one it had before. */
    read->cmd.prefers_own_writes &= txn->tally.precondition_count || !txn->has_given_timestamps;
    return nodei_read_from_backend(read, err);
}

/* Returns true if all `mutations` belong to the partition of the first one in `reference`. */
static bool is_one_partition(struct base_slice reference, struct base_slice mutations)
{
    struct base_reader in = base_reader(reference);
    struct model_mutation first, m;
    bool is_same = model_mutation_decode(&in, &first);
    for (in = base_reader(mutations); is_same && base_reader_left(&in);)
        is_same = model_mutation_decode(&in, &m) && nodei_compare_partitions(&m, &first) == 0;
    return is_same;
}

static bool must_be_alone(const struct node_session *session)
{
    const size_t count = session->txn.tally.precondition_count;
    return count && session->conditional.preconditions[count - 1].must_be_alone;
}

static int prepare_write(struct node_session *session, const struct node_write_request *write,
                         bool *is_validated, struct base_err *err)
{
    BASE_TRY(nodei_prepare_transactional_access(session, write->table, NULL, is_validated, err));
    if (write->txn && must_be_alone(session) &&
        !is_one_partition(nodei_txn_get_buffer(write->txn), write->spec->mutations))
        return report_not_alone(err); /* invariant 3 */
    return BASE_OK;
}

static int commit_by_partition(struct node_session *session, const struct model_write *spec,
                               const struct nodei_precondition *preconditions,
                               size_t precondition_count, struct base_err *err);

/* Adds `spec` to the transaction with `count` preconditions, whose offsets are relative to it. In
 * unlogged mode it is committed at once, after the earlier writes. */
static int write_conditionally(struct node_session *session, struct node_write_request *write,
                               const struct nodei_precondition *preconditions, size_t count,
                               struct base_err *err)
{
    const struct model_write *spec = write->spec;
    struct nodei_txn *txn = &session->txn;
    const bool is_unlogged = node_session_is_batch_unlogged(session);
    if (is_unlogged)
        BASE_TRY(node_txn_apply(session, err));

    const bool is_first_alone = preconditions[count - 1].must_be_alone && !must_be_alone(session);
    if (is_first_alone && (nodei_has_validated_reads(session) ||
                           !is_one_partition(spec->mutations, spec->mutations) ||
                           !is_one_partition(spec->mutations, nodei_txn_get_buffer(txn))))
        return report_not_alone(err);
    if (is_unlogged)
        return commit_by_partition(session, spec, preconditions, count, err);

    if (base_array_reserve((void **)&session->conditional.preconditions,
                           &session->conditional.precondition_cap,
                           txn->tally.precondition_count + count,
                           sizeof *session->conditional.preconditions) != BASE_OK)
        return base_err_no_memory(err, "conditional write");
    BASE_TRY(nodei_write(session, write, err));
    session->conditional.is_local_serial =
        spec->local_serial &&
        (txn->tally.precondition_count == 0 || session->conditional.is_local_serial);

    const size_t offset = nodei_txn_get_buffer(txn).len - spec->mutations.len;
    for (size_t i = 0; i < count; i++) {
        const struct nodei_precondition precondition = {
            offset + preconditions[i].offset, preconditions[i].is_absent,
            preconditions[i].must_be_alone || must_be_alone(session)};
        const size_t at = txn->tally.precondition_count++;
        BASE_ASSERT(at == 0 || session->conditional.preconditions[at - 1].offset <
                                   precondition.offset); /* invariant 1 */
        session->conditional.preconditions[at] = precondition;
    }
    return BASE_OK;
}

/* Chooses the precondition of a mutation whose row the transaction has found absent. If the
 * transaction itself has deleted the row, the committed row must stay as it is now. */
static int choose_precondition(struct node_session *session, const struct node_write_request *write,
                               struct nodei_target *target, struct nodei_precondition *precondition,
                               struct base_err *err)
{
    struct nodei_own_write own;
    BASE_TRY(nodei_find_own_write(session, &target->cmd, 0, &own, err));
    int rc = BASE_OK;
    if (own.has_row)
        rc = nodei_check_absent(session, write, target, NODEI_READ_COMMITTED, err);
    *precondition = (struct nodei_precondition){.is_absent = rc == BASE_OK};
    if (rc != BASE_E_CONDITION)
        return rc;
    base_err_clear(err);
    return BASE_OK;
}

static int write_rows(struct node_session *session, struct node_write_request *write,
                      unsigned flags, struct base_err *err)
{
    if (!(session->conditional.values || flags & NODE_WRITE_NEW_ROW) ||
        write->table->options.transactional)
        return nodei_write(session, write, err);

    const struct model_write *spec = write->spec;
    struct nodei_precondition preconditions[2];
    struct nodei_target target;
    size_t count = 0;
    BASE_ASSERT(spec->mutation_count <= BASE_COUNT(preconditions));

    for (size_t offset = 0; offset < spec->mutations.len; offset += target.bytes.len) {
        nodei_decode_target(spec->mutations, offset, node_now_s(session->node), &target);
        const bool is_whole =
            flags & NODE_WRITE_WHOLE_ROW && offset + target.bytes.len == spec->mutations.len;
        bool depends = false;
        if (offset == 0 && flags & NODE_WRITE_NEW_ROW)
            BASE_TRY(choose_precondition(session, write, &target, &preconditions[count++], err));
        else if (!(flags & NODE_WRITE_BLIND))
            BASE_TRY(nodei_test_dependence(session, &target.mutation, is_whole, &depends, err));
        if (depends)
            preconditions[count++] =
                (struct nodei_precondition){.offset = offset, .must_be_alone = true};
    }

    if (count)
        BASE_TRY(write_conditionally(session, write, preconditions, count, err));
    else
        BASE_TRY(nodei_write(session, write, err));
    if (node_session_is_batch_unlogged(session))
        nodei_forget_written_values(session, spec->mutations);
    return BASE_OK;
}

static int insert(struct node_session *session, struct node_write_request *write,
                  struct nodei_target *target, unsigned flags, struct base_err *err)
{
    if (flags & NODE_INSERT_AFTER_BEGIN &&
        (flags & NODE_INSERT_BLIND || write->table->options.transactional))
        return nodei_insert_unless_found(session, write, target, 0, err);

    BASE_TRY(nodei_try_insert_alone(session, write, target, flags, err));
    if (target->is_written)
        return BASE_OK;

    struct nodei_precondition precondition;
    BASE_TRY(nodei_check_absent(session, write, target, 0, err));
    BASE_TRY(choose_precondition(session, write, target, &precondition, err));
    return write_conditionally(session, write, &precondition, 1, err);
}

/* Commit. */

static int report_race(struct base_err *err)
{
    return base_err_set(err, BASE_E_CONFLICT,
                        "another connection inserted or changed one of the rows first, or it has "
                        "expired or was read from a view that lagged; nothing was "
                        "written: run the statement or the transaction again");
}

static int find_table(const struct model_schema *schema, struct base_uuid table_id,
                      const struct model_table **out, struct base_err *err)
{
    *out = model_schema_table_by_id(schema, table_id);
    return *out ? BASE_OK : base_err_set(err, BASE_E_NOTFOUND, "the table was dropped");
}

/* A mutation of a commit. */
struct item {
    struct model_mutation mutation;
    struct base_slice bytes;
    const struct nodei_precondition *precondition; /* NULL if it has none */
    bool is_written;
};

/* Orders pointers to the items of one array by partition, and then by position. */
static int compare_items(const void *left, const void *right)
{
    const struct item *a = *(struct item *const *)left, *b = *(struct item *const *)right;
    const int order = nodei_compare_partitions(&a->mutation, &b->mutation);
    return order ? order : (a > b) - (a < b);
}

/* Appends the conditions of a conditional mutation to `out`, and adds their number to *count. */
static int put_conditions(struct node_session *session, const struct model_table *table,
                          const struct item *item, struct base_buf *out, size_t *count)
{
    struct nodei_target target;
    if (!item->precondition->is_absent)
        return nodei_put_noted_conditions(session, table, &item->mutation, out, count);
    nodei_decode_target(item->bytes, 0, 0, &target);
    ++*count;
    return model_condition_put_row(out, MODEL_CONDITION_NOT_EXISTS, target.row.lo);
}

/* Writes the `count` mutations of one partition as one conditional write. `spec` supplies the
 * consistency levels. A dry run only checks that the backend can express the write. */
static int write_partition(struct node_session *session, const struct model_table *table,
                           struct item **items, size_t count, struct model_write spec,
                           bool is_dry_run, struct base_err *err)
{
    struct base_arena arena;
    struct base_buf merged, list, conditions;
    size_t condition_count = 0;
    base_arena_init(&arena);
    base_buf_init_in_arena(&merged, &arena, SIZE_MAX / 2);
    base_buf_init_in_arena(&list, &arena, SIZE_MAX / 2);
    base_buf_init_in_arena(&conditions, &arena, SIZE_MAX / 2);

    struct model_mutation *all = base_arena_alloc(&arena, count * sizeof *all);
    int rc = all ? BASE_OK : BASE_E_NOMEM;
    nodei_begin_conditions(session);
    for (size_t i = 0; rc == BASE_OK && i < count; i++) {
        all[i] = items[i]->mutation;
        items[i]->is_written = true;
        if (items[i]->precondition)
            rc = put_conditions(session, table, items[i], &list, &condition_count);
    }

    if (rc == BASE_OK)
        rc = model_mutation_put_merged(&merged, all, count, &arena);
    if (rc == BASE_OK && condition_count)
        rc = base_buf_put_varint(&conditions, condition_count);
    if (rc == BASE_OK)
        rc = base_buf_put_slice(&conditions, base_buf_view(&list));

    spec.mutations = base_buf_view(&merged);
    spec.condition = base_buf_view(&conditions);
    if (rc != BASE_OK)
        rc = base_err_set(err, rc, "%s", base_err_describe(rc));
    else if (is_dry_run)
        rc = session->node->backend->check_conditional(session, &spec, err);
    else
        rc = nodei_write(session, &(struct node_write_request){table, &spec, .txn = NULL}, err);

    base_arena_fini(&arena);
    return rc;
}

/* Writes the mutations that are left over, in partitions without a precondition, as one batch. */
static int write_unconditionally(struct node_session *session, const struct model_write *spec,
                                 const struct item *items, struct base_err *err)
{
    struct model_write rest = {.consistency = spec->consistency, .logged = spec->logged};
    struct base_buf bytes;
    int rc = BASE_OK;
    base_buf_init(&bytes, SIZE_MAX / 2);
    for (size_t i = 0; rc == BASE_OK && i < spec->mutation_count; i++) {
        rest.mutation_count += !items[i].is_written;
        if (!items[i].is_written && base_buf_put_slice(&bytes, items[i].bytes) != BASE_OK)
            rc = base_err_no_memory(err, NULL);
    }
    rest.mutations = base_buf_view(&bytes);
    if (rc == BASE_OK && rest.mutation_count)
        rc = nodei_txn_send(session, &(struct node_write_request){.spec = &rest}, err);
    base_buf_fini(&bytes);
    return rc;
}

/* Writes each partition that has a precondition with its own lightweight transaction, in the order
 * of `items`, and then the other mutations. Partitions that were written before a failure
 * remain. */
static int write_partitions(struct node_session *session, const struct model_write *spec,
                            struct item *items, struct item **sorted, bool is_dry_run,
                            struct base_err *err)
{
    const size_t count = spec->mutation_count;
    const struct model_write levels = {
        .mutation_count = 1, .consistency = spec->consistency, .local_serial = spec->local_serial};
    size_t written = 0;

    int rc = session->conditional.values ? node_refresh_schema(session, false, err) : BASE_OK;
    struct model_schema *schema = node_schema(session->node);
    for (size_t i = 0; i < count; i++)
        items[i].is_written = false;

    for (struct item *item = items; rc == BASE_OK && item < items + count; item++) {
        if (!item->precondition || item->is_written)
            continue;

        /* The mutations of one partition are adjacent in `sorted`. */
        struct item **from = bsearch(&item, sorted, count, sizeof *sorted, compare_items);
        struct item **upto = from;
        while (from > sorted && nodei_compare_partitions(&from[-1]->mutation, &item->mutation) == 0)
            from--;
        while (upto < sorted + count &&
               nodei_compare_partitions(&upto[0]->mutation, &item->mutation) == 0)
            upto++;

        const struct model_table *table;
        rc = find_table(schema, item->mutation.table_id, &table, err);
        if (rc == BASE_OK)
            rc = write_partition(session, table, from, (size_t)(upto - from), levels, is_dry_run,
                                 err);
        written += rc == BASE_OK && !is_dry_run ? (size_t)(upto - from) : 0;
    }
    model_schema_release(schema);

    if (rc == BASE_E_CONDITION && written == 0)
        return report_race(err);
    if (rc == BASE_E_CONDITION)
        rc = base_err_set(err, session->conditional.has_upserts ? BASE_E_CONFLICT : rc,
                          "another connection wrote the next row first");
    if (rc == BASE_OK && !is_dry_run)
        rc = write_unconditionally(session, spec, items, err);

    if (rc == BASE_OK || written == 0)
        return rc;
    return base_err_wrap(err, node_code_after_partial_write(rc),
                         "partial write: %zu of %zu rows remain written", written, count);
}

static int commit_by_partition(struct node_session *session, const struct model_write *spec,
                               const struct nodei_precondition *preconditions,
                               size_t precondition_count, struct base_err *err)
{
    const size_t count = spec->mutation_count;
    struct base_reader in = base_reader(spec->mutations);
    struct item *items = calloc(count, sizeof *items), **sorted = calloc(count, sizeof *sorted);
    int rc = items && sorted ? BASE_OK : base_err_no_memory(err, NULL);

    for (size_t i = 0, next = 0; rc == BASE_OK && i < count; i++) {
        const uint8_t *start = in.next;
        model_mutation_decode_valid(&in, &items[i].mutation); /* this process encoded it */
        items[i].bytes = base_slice(start, (size_t)(in.next - start));
        if (next < precondition_count && spec->mutations.data + preconditions[next].offset == start)
            items[i].precondition = &preconditions[next++];
        sorted[i] = &items[i];
    }
    if (rc == BASE_OK)
        qsort(sorted, count, sizeof *sorted, compare_items);

    /* A predictable refusal must not leave earlier partitions written. */
    if (rc == BASE_OK && precondition_count > 1)
        rc = write_partitions(session, spec, items, sorted, true, err);
    if (rc == BASE_OK)
        rc = write_partitions(session, spec, items, sorted, false, err);

    free(sorted);
    free(items);
    return rc;
}

static int commit(struct node_session *session, const struct node_write_request *write,
                  bool is_last, struct base_err *err)
{
    const struct nodei_txn *txn = &session->txn;
    const bool is_buffer = !write->table;
    struct model_write conditional = *write->spec;
    (void)is_last;
    /* Invariant 1 of node/session/protocol.c. */
    BASE_ASSERT(!session->checked.record && !session->serial.txn_state);

    /* CQL can validate a scan of a transactional table only by repeating it beforehand. */
    if (is_buffer && nodei_has_validated_reads(session)) {
        if (must_be_alone(session))
            return report_not_alone(err);
        BASE_TRY(nodei_validate_reads(session, write->spec, false, err));
    }

    /* The conditional writes of write_partition() come back here, with their table. */
    if (!is_buffer || !txn->tally.precondition_count)
        return nodei_txn_send(session, write, err);

    BASE_ASSERT(!must_be_alone(session) ||
                is_one_partition(conditional.mutations, conditional.mutations)); /* invariant 3 */
    if (txn->sets_writetime)
        return base_err_set(
            err, BASE_E_INVALID,
            "over plain CQL, a transaction with a conditional insert, or with a change "
            "of a value that it has read, cannot keep a given writetime; nothing "
            "was written: commit the statements that set one separately");
    conditional.local_serial = session->conditional.is_local_serial;
    return commit_by_partition(session, &conditional, session->conditional.preconditions,
                               txn->tally.precondition_count, err);
}

static void end(struct node_session *session)
{
    nodei_forget_values(session);
    session->conditional.has_upserts = false;
    nodei_protocol_checked.end(session); /* discards the reads of transactional tables */
}

const struct nodei_protocol nodei_protocol_conditional = {
    .protection = NODE_PROTECT_VALUES,
    .open_read = open_conditional_read,
    .write_rows = write_rows,
    .insert = insert,
    .prepare_write = prepare_write,
    .commit = commit,
    .has_read = nodei_has_noted_values,
    .end = end,
};
