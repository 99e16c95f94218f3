/* The checked protocol of a Ringlet cluster. The session records what it reads (read_record.h), and
 * a commit that writes checks that record (checked_commit.c). The policy of a transactional table
 * also checks whole scans, and transactions that only read (read_validation.c). */
#include "node/buffer/buffer.h"
#include "node/checked/chunks.h"
#include "node/checked/held_reads.h"
#include "node/checked/read_record.h"
#include "node/checked/read_validation.h"
#include "node/session/read.h"
#include "node/session/session.h"
#include "node/session/sql_writes.h"

#define MERGE_BYTES ((size_t)512 << 10) /* of new writes, which are then merged by partition */
#define CHUNK_READ_BYTES ((size_t)4 << 20)

/* Opens a read, and records its rows if a write may depend on them. */
static int open_recorded(struct node_read *read, struct base_err *err)
{
    struct node_session *session = read->session;
    BASE_TRY(nodei_begin_recording(session, read->table, &read->cmd, read->consistency, read->flags,
                                   read->trail, &read->recorder, err));
    read->stream.recorder = read->recorder;

    /* A write statement outside BEGIN first takes a promise, which may bring the rows along. */
    struct model_source *rows = NULL;
    struct base_buf page;
    if (read->recorder && read->cmd.pkey.len && nodei_must_hold(session, read->table))
        BASE_TRY(nodei_hold_partition(session, read->table, &read->cmd, read->consistency, &page,
                                      &rows, err));
    if (!rows)
        return nodei_read_from_backend(read, err);

    nodei_read_from_page(read, page, nodei_recorder_wrap(read->recorder, rows));
    return BASE_OK;
}

static int open_checked_read(struct node_read *read, struct base_err *err)
{
    struct node_session *session = read->session;
    bool is_validated;
    BASE_TRY(nodei_txn_finish_chunk(session, err));
    BASE_TRY(nodei_read_prepare(read, err));
    BASE_TRY(
        nodei_prepare_transactional_access(session, read->table, &read->cmd, &is_validated, err));

    /* A write with a given timestamp keeps it, so newer stored data must still hide it. */
    read->cmd.prefers_own_writes &= !session->txn.sets_writetime;

    /* Unlogged mode checks the rows of a scan one by one, so that there may be any number. */
    if (read->flags & NODEI_READ_RAW)
        BASE_TRY(nodei_read_from_backend(read, err));
    else if (is_validated && (read->cmd.pkey.len || !node_session_is_batch_unlogged(session)))
        BASE_TRY(nodei_read_validated(read, err));
    else
        BASE_TRY(open_recorded(read, err));

    /* If the node has just left the store, the read has neither a snapshot nor a record. */
    read->is_outdated = nodei_has_node_left(session);
    return BASE_OK;
}

/* Returns true if the buffer has all that unlogged mode checks at once. The replicas must send the
 * checked rows to the coordinator, so their size counts too. */
static bool is_chunk_full(const struct node_session *session)
{
    const struct node_write_totals *tally = &session->txn.tally;
    const size_t read_len = tally->checked_count * nodei_get_longest_row_read(session);
    return tally->partition_count >= NODEI_CHUNK_PARTITIONS ||
           read_len >= nodei_fit_chunk(session, CHUNK_READ_BYTES);
}

/* Adds a write to a transaction that ends with a checked commit. If it has a `target`, that row
 * must be absent, now and at the commit. */
static int write_checked(struct node_session *session, struct node_write_request *write,
                         struct nodei_target *target, struct base_err *err)
{
    if (target)
        BASE_TRY(nodei_check_absent(session, write, target, NODEI_READ_RECORDED, err));

    /* From now on the partitions are limited, so the earlier writes must be counted too. */
    struct node_write_totals *tally = &session->txn.tally;
    if (!tally->checked_count++)
        tally->len = 0;
    BASE_TRY(nodei_write(session, write, err));

    if (node_session_is_batch_unlogged(session) && is_chunk_full(session))
        return node_txn_apply(session, err);
    return BASE_OK;
}

static int write_rows(struct node_session *session, struct node_write_request *write,
                      unsigned flags, struct base_err *err)
{
    if (!session->txn.open || write->is_timestamp_given)
        return nodei_write(session, write, err);

    /* Under last-write-wins, the statement's own lookup of a new key was not recorded. */
    if (flags & NODE_WRITE_BLIND && flags & NODE_WRITE_NEW_ROW) {
        struct nodei_target target;
        nodei_decode_target(write->spec->mutations, 0, node_now_s(session->node), &target);
        return write_checked(session, write, &target, err);
    }

    /* The record alone decides what the commit checks. A row that the statement has found is likely
     * to be checked, so write_checked() applies the commit's limits to it now. */
    if (!(flags & NODE_WRITE_BLIND) && flags & NODE_WRITE_FOUND_ROW)
        return write_checked(session, write, NULL, err);
    return nodei_write(session, write, err);
}

static int insert(struct node_session *session, struct node_write_request *write,
                  struct nodei_target *target, unsigned flags, struct base_err *err)
{
    /* Every read of a transactional table is validated anyway. */
    if (flags & NODE_INSERT_BLIND ||
        (flags & NODE_INSERT_AFTER_BEGIN && write->table->options.transactional))
        return nodei_insert_unless_found(session, write, target, 0, err);

    if (flags & NODE_INSERT_DEFERRABLE && target->row.lo.len) {
        BASE_TRY(nodei_assume_absent(session, write->table->id, target->mutation.pkey,
                                     target->row.lo, err));
        return write_checked(session, write, NULL, err);
    }

    BASE_TRY(nodei_try_insert_alone(session, write, target, flags, err));
    if (target->is_written)
        return BASE_OK;
    return write_checked(session, write, target, err);
}

int nodei_prepare_checked_write(struct node_session *session,
                                const struct node_write_request *write, bool *is_validated,
                                struct base_err *err)
{
    /* The steps shrink as the buffer fills, so that nearly all of it holds merged writes. */
    const size_t room = session->txn.buf.len_max - session->txn.buf.len;
    nodei_txn_merge_writes(session, room < MERGE_BYTES ? room + 1 : MERGE_BYTES);

    BASE_TRY(nodei_prepare_transactional_access(session, write->table, NULL, is_validated, err));
    return nodei_follow_trails(session, write->table->id, err);
}

int nodei_check_and_write(struct node_session *session, const struct node_write_request *write,
                          struct base_err *err)
{
    const bool is_buffer = !write->table, validates = is_buffer && session->checked.validated;
    if (!session->checked.record && !validates)
        return nodei_send_blind(session, write, err);

    /* Only a standalone store accepts a spill, and that cannot check the record. */
    if (is_buffer && session->txn.spill) {
        BASE_TRY(nodei_check_node_present(session, err));
        return nodei_txn_send(session, write, err);
    }

    /* A round may apply its mutations more than once, which counters do not tolerate. */
    const bool has_counters =
        is_buffer ? session->txn.counts : model_table_has_counters(write->table);
    if (validates)
        BASE_TRY(nodei_validate_reads(session, write->spec, !has_counters, err));
    if (write->spec->condition.len || (has_counters && !is_buffer))
        return nodei_commit_unchecked(session, write, err);
    return nodei_commit_checked(session, write, err);
}

static int commit(struct node_session *session, const struct node_write_request *write,
                  bool is_last, struct base_err *err)
{
    (void)is_last;
    BASE_TRY(nodei_finish_chunk(session, err));

    /* Invariant 1 of node/session/protocol.c. */
    BASE_ASSERT(!session->serial.txn_state || session->commit);
    BASE_TRY(nodei_check_and_write(session, write, err));
    base_buf_reset(&session->checked.defaulted);
    return BASE_OK;
}

static bool has_read(const struct node_session *session, struct base_uuid table_id)
{
    return nodei_has_recorded(session, table_id, (struct base_slice){0});
}

static void end(struct node_session *session)
{
    nodei_discard_validated_reads(session);
    nodei_discard_record(session);
    nodei_release_held(session);
    base_buf_fini(&session->checked.defaulted);
}

const struct nodei_protocol nodei_protocol_checked = {
    .protection = NODE_PROTECT_RECORD,
    .open_read = open_checked_read,
    .write_rows = write_rows,
    .insert = insert,
    .prepare_write = nodei_prepare_checked_write,
    .commit = commit,
    .has_read = has_read,
    .end = end,
};
