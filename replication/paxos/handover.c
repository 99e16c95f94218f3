/* Streams the records of completed Paxos rounds to a new replica of a range
 * (docs/design/storage.md#lost-paxos-state). A record holds the last ballot of a partition whose
 * value a majority has written.
 *
 * Suppose that a replica accepts a value that is never chosen, and is then down while a later round
 * completes on the other replicas. When it returns, it reports its old value to the next proposer.
 * That proposer discards the value only if another replica in its majority has the record of the
 * later round; otherwise it would complete the obsolete value. A new replica therefore needs these
 * records as well as the rows. They also tell an interrupted coordinator whether it may repeat its
 * transaction (resolution.c). replication/streaming/range_streamer.c requests them, and
 * docs/formats/messages.md describes the format.
 *
 * The sender keeps no state between two pages. It refuses a request or serves it with one read. */
#include <stdlib.h>

#include "model/type/key.h"
#include "replication/gossip/rollback.h"
#include "replication/paxos/paxos_private.h"
#include "replication/replication.h"

#define PAGE_BYTES ((size_t)256 << 10)
#define PAGE_PARTITIONS 4096u
#define PKEY_LEN_MIN 10u

/* The read that serves one page of records to a peer. */
struct page_read {
    struct repl_store_op store_op;
    struct repl_inbound *in;
    struct model_read cmd;
    struct base_buf reply;
};

/* Builds the reply: the last token that the page covers (le64), followed by the records. A page
 * ends only between two tokens. The store may call this on a worker thread. */
static int collect_page(struct repl_store_op *op, struct model_source *source, struct base_err *err)
{
    struct page_read *read = BASE_CONTAINER(op, struct page_read, store_op);
    struct repli_rows rows = {source, read->cmd.now_s, .err = err};
    int64_t last = read->cmd.token_after;
    BASE_TRY(base_buf_put_le64(&read->reply, (uint64_t)read->cmd.token_upto));
    for (size_t n = 0; repli_rows_next_partition(&rows); n++) {
        const int64_t token = model_token_get(rows.pkey.data);
        if (token != last && (n >= PAGE_PARTITIONS || read->reply.len >= PAGE_BYTES)) {
            base_put_le64(read->reply.data, (uint64_t)last);
            break;
        }
        last = token;
        repli_paxos_collect_rows(&rows, &read->reply);
    }
    return rows.rc;
}

static void send_page(struct repl_store_op *op)
{
    struct page_read *read = BASE_CONTAINER(op, struct page_read, store_op);
    repli_respond(op->repl, read->in, op->rc, base_buf_view(&read->reply), op->err.text);
    repli_release_admission(op->repl, PAGE_BYTES);
    base_buf_fini(&read->reply);
    free(read);
}

/* Returns whether a round in the tokens (after, upto] may have begun before range ownership last
 * changed and not have its record in the store yet. The new replica took no part in such a round
 * and would miss the record, so its request is rejected with BUSY for now.
 *
 * That is the case while an instance in the range still holds a value from before the change. It
 * also cannot be ruled out, for any range, while the accepted values are not loaded from disk,
 * while the write of such a round's record is pending (`older_prune_writes`), or while any store
 * write submitted before the change is pending (`writes_before_move`).
 *
 * Safeguard NO_WAIT_FOR_ACCEPTED: A source hands over its records only after the rounds from before
 * the change have ended. */
static bool has_unrecorded_round(const struct repl *repl, int64_t after, int64_t upto)
{
    const struct repli_paxos *subsystem = repl->paxos;
    BASE_HASH_FOREACH (const struct repli_instance, i, &subsystem->instances, by_key)
        if (repli_instance_predates_ring_change(repl, i) && model_token_get(i->pkey) > after &&
            model_token_get(i->pkey) <= upto)
            return true;
    return !subsystem->loaded || subsystem->older_prune_writes > 0 || repl->writes_before_move > 0;
}

/* Serves one page of records. The request holds the token range (after, upto] as two le64, and
 * one more byte if its sender knew of this node's rollback before it copied the rows. If this
 * acceptor has lost state (`is_abstaining`), a normal read could fail with CORRUPT in the
 * damaged range, so the read sets `salvage` and returns the records that are left. */
void repli_paxos_handle_records(struct repl *repl, struct repl_inbound *in)
{
    const struct base_slice body = in->message.body;
    const int64_t after = body.len >= 16 ? (int64_t)base_get_le64(body.data) : 0,
                  upto = body.len >= 16 ? (int64_t)base_get_le64(body.data + 8) : 0;

    if (after >= upto || body.len > 17) {
        repli_refuse(repl, in, BASE_E_CORRUPT, "invalid token range");
        return;
    }
    if (has_unrecorded_round(repl, after, upto)) {
        repli_refuse(repl, in, BASE_E_BUSY, "an earlier Paxos round is still open");
        return;
    }

    /* Safeguard NO_WAIT_FOR_CHECK: The records are refused like the rows while this node has not
     * ruled out its rollback, because it may have restarted since it served the rows. */
    struct base_err err = {0};
    const int rc = repli_rollback_check_source(repl, &err);
    if (rc != BASE_OK) {
        repli_refuse(repl, in, rc, err.text);
        return;
    }

    /* Safeguard NO_COPY_AFTER_DETECTION: A rolled-back source refuses a copy that began without
     * knowing of the rollback, which makes that copy start again. */
    if (repl_is_rolled_back(repl) && body.len == 16 &&
        repl_has_feature(repl, REPL_FEATURE_LOSS_COUNTS)) {
        repli_refuse(repl, in, BASE_E_CONDITION, "this node was rolled back");
        return;
    }

    struct page_read *read = calloc(1, sizeof *read);
    if (!read || !repli_admit(repl, PAGE_BYTES)) {
        free(read);
        repli_refuse(repl, in, BASE_E_OVERLOADED, "too many requests are in progress");
        return;
    }

    read->in = in;
    base_buf_init(&read->reply, SIZE_MAX / 2);
    read->cmd = repli_internal_read(repl, repl_paxos_done_table_id);
    read->cmd.token_after = after;
    read->cmd.token_upto = upto;
    read->store_op.salvage = repl->is_abstaining;
    read->store_op.timeout_ns = repl->config.range_timeout_ns;
    repli_store_read(repl, &read->store_op, &read->cmd, collect_page, send_page);
}

/* Runs on the new replica. Converts the received records into mutations that store them, appends
 * these to `group` and sets *count to their number. Skips the records of tables outside `keyspace`.
 * Returns CORRUPT if `records` is malformed. */
int repli_paxos_decode_records(const struct repl *repl, struct base_slice keyspace,
                               struct base_slice records, struct base_buf *group, size_t *count)
{
    struct base_reader in = base_reader(records);
    *count = 0;
    while (base_reader_left(&in) > 0) {
        struct repli_paxos_row row;
        if (!repli_paxos_row_get(&in, &row) || row.pkey.len < PKEY_LEN_MIN || row.value.len > 0 ||
            row.ballot >= INT64_MAX)
            return BASE_E_CORRUPT;
        const struct model_table *table = model_schema_table_by_id(repl->schema, row.table_id);
        if (!table || !base_slice_equal(table->keyspace, keyspace))
            continue;
        BASE_TRY(repli_paxos_put_done_record(group, &row.table_id, row.pkey, row.ballot));
        ++*count;
    }
    return BASE_OK;
}
