/* The client's side of writes, commits, transactions and the other requests of a session. */
#include "node/ipc/ipc_private.h"

#include "base/checksum.h"
#include "base/consistency.h"
#include "model/page/command.h"
#include "model/row/transaction.h"
#include "node/client.h"
#include "node/conflict/conflict.h"
#include "node/ipc/call.h"
#include "node/session/session.h"

int nodei_put_commit_head(const struct node_session *session, struct base_buf *out,
                          struct base_err *err)
{
    const struct nodei_shared_state *shared = session->node->shared_state;
    const uint8_t head[] = {NODEI_REQUEST_COMMIT, session->txn.has_given_timestamps};
    if (!session->is_committing || !(session->reads.count || session->txn.guard_count))
        return BASE_OK;
    /* An owner of an earlier release has no history, so only row locks can protect a commit. */
    if (!atomic_load(&shared->written_generation))
        return session->reads.is_guarded && !session->reads.is_locked
                   ? base_err_set(err, BASE_E_VERSION,
                                  "the process that owns the data directory runs an older release, "
                                  "which cannot detect lost updates; restart it with this release")
                   : BASE_OK;
    return base_buf_put(out, head, sizeof head) == BASE_OK &&
                   nodei_read_set_encode(&session->reads, out) == BASE_OK
               ? BASE_OK
               : base_err_no_memory(err, "commit");
}

int nodei_write_at_owner(struct node_session *session, const struct model_table *table,
                         const struct model_write *what, bool durable, struct base_buf *current,
                         struct base_err *err)
{
    uint8_t head[3 + 2 * BASE_VARINT_LEN_MAX], *p = head;
    struct base_buf commit, response;
    struct base_slice body = {0};
    const bool has_clock_timestamps = session->is_committing && !session->txn.has_given_timestamps;
    const bool has_shards = what->keeps_timestamps && table && model_table_has_counters(table);
    *p++ = has_shards ? NODEI_REQUEST_WRITE_SHARDS : NODEI_REQUEST_WRITE;
    *p++ = (uint8_t)what->consistency;
    *p++ = (uint8_t)((what->logged ? NODEI_WRITE_LOGGED : 0) | (durable ? NODEI_WRITE_DURABLE : 0) |
                     (what->keeps_timestamps ? NODEI_WRITE_KEEPS_TIMESTAMPS : 0) |
                     (what->local_serial ? NODEI_WRITE_LOCAL_SERIAL : 0) |
                     (has_clock_timestamps ? NODEI_WRITE_CLOCK_TIMESTAMPS : 0));
    p = base_put_varint(p, what->mutation_count);
    p = base_put_varint(p, what->condition.len);
    base_buf_init(&commit, SIZE_MAX / 2);
    base_buf_init(&response, SIZE_MAX / 2);
    const bool can_resend = !what->condition.len && !nodei_is_counter_write(session, table, what);
    int rc = node_enable_writes(session->node, err);
    if (rc == BASE_OK)
        rc = nodei_put_commit_head(session, &commit, err);
    const struct base_slice parts[] = {
        base_buf_view(&commit), {head, (size_t)(p - head)}, what->condition, what->mutations};
    if (rc == BASE_OK)
        rc = nodei_call_owner(session->node, session, parts, BASE_COUNT(parts), can_resend,
                              &response, &body, err);
    base_buf_fini(&commit);
    if (rc == BASE_E_CONDITION && current && base_buf_put_slice(current, body) != BASE_OK)
        rc = base_err_set(err, BASE_E_NOMEM,
                          "nothing was written; out of memory while returning the current values "
                          "for the condition");
    base_buf_fini(&response);
    return rc;
}

/* Transactions (transact.c). */

/* Appends the count and the encoded commands of the transaction's reads to `out`. */
static int put_reads(const struct model_transaction *t, struct base_buf *out, struct base_err *err)
{
    struct base_buf one;
    base_buf_init(&one, SIZE_MAX / 2);
    int rc = base_buf_put_varint(out, t->read_count);
    for (size_t i = 0; rc == BASE_OK && i < t->read_count; i++) {
        const struct model_read *cmd = t->reads[i].cmd;
        const bool filtered = cmd->filter_count > 0;
        const struct model_command command = {
            .cmd = *cmd,
            .limits = {.rows_max = filtered ? UINT64_MAX : cmd->row_limit,
                       .partition_rows_max = filtered ? UINT64_MAX : cmd->partition_row_limit,
                       .bytes_max = NODEI_TXN_PAGE_BYTES,
                       .count_static_only = model_page_counts_static_only(cmd)}};
        base_buf_reset(&one);
        rc = model_command_encode(&command, &one);
        if (rc == BASE_OK)
            rc = base_buf_put_bytes(out, base_buf_view(&one));
    }
    base_buf_fini(&one);
    return rc == BASE_OK ? rc : base_err_set(err, rc, "transaction: %s", base_err_describe(rc));
}

/* Consumes the next page of the response and opens read->rows on it. */
static int open_rows(struct model_transaction_read *read, struct base_reader *in,
                     struct base_err *err)
{
    const struct model_merge_options options = {
        .reversed = read->cmd->reversed,
        .purge = {.now_s = read->cmd->now_s, .gc_before_s = INT64_MIN, .purgeable_ts = INT64_MIN}};
    struct model_page_end end;
    struct model_source *source;
    struct base_slice page;
    if (!base_get_bytes(in, &page) || !model_page_check(page, read->cmd->reversed, &end))
        return base_err_set(err, BASE_E_CORRUPT,
                            "malformed response from the process that owns the data directory");
    BASE_TRY(model_page_open_source(page, read->cmd->reversed, NULL, &source, err));
    return model_merge_open(&source, 1, &options, &read->rows, err);
}

/* Evaluates the transaction on the pages that the owner returned, which sets its mutations. */
static int decide(struct model_transaction *t, struct base_slice pages, struct base_err *err)
{
    struct base_reader in = base_reader(pages);
    int rc = BASE_OK;
    for (size_t i = 0; rc == BASE_OK && i < t->read_count; i++)
        rc = open_rows(&t->reads[i], &in, err);
    if (rc == BASE_OK)
        rc = t->decide(t, err);
    model_transaction_close_rows(t);
    return rc;
}

int nodei_transact_at_owner(struct node_session *session, struct model_transaction *t,
                            struct base_err *err)
{
    struct node *node = session->node;
    const uint64_t end = base_clock_mono(node->clock).ns + node->settings.write_request_timeout_ns;
    uint8_t head[2 + BASE_DIGEST_LEN] = {NODEI_REQUEST_TRANSACTION}, count[BASE_VARINT_LEN_MAX];
    struct base_buf commit, reads, response;
    struct base_slice body = BASE_SLICE_LIT("\0"); /* a response without pages */
    base_buf_init(&commit, SIZE_MAX / 2);
    base_buf_init(&reads, SIZE_MAX / 2);
    base_buf_init(&response, SIZE_MAX / 2);
    t->mutation_count = 0;
    int rc = put_reads(t, &reads, err);
    if (rc == BASE_OK)
        rc = nodei_put_commit_head(session, &commit, err);
    while (rc == BASE_OK) {
        const bool known = head[1];
        const struct base_slice parts[] = {
            base_buf_view(&commit),
            {head, known ? sizeof head : 2},
            base_buf_view(&reads),
            {count, (size_t)(base_put_varint(count, t->mutation_count) - count)},
            known ? t->mutations : (struct base_slice){0}};
        if (known || t->read_count > 0) /* a cluster rejects a transaction without partitions */
            rc = nodei_call_owner(node, session, parts, BASE_COUNT(parts), !known, &response, &body,
                                  err);
        if (rc == BASE_OK && body.len == 0)
            rc = base_err_set(err, BASE_E_CORRUPT,
                              "malformed response from the process that owns the data directory");
        if (rc != BASE_OK || body.data[0])
            break;
        head[1] = NODEI_TXN_HAS_DIGEST;
        if (t->consistency != BASE_CL_LOCAL_QUORUM)
            head[1] |= (uint8_t)(t->consistency << NODEI_TXN_LEVEL_SHIFT);
        base_digest(body.data + 1, body.len - 1, head + 2);
        rc = decide(t, base_slice(body.data + 1, body.len - 1), err);
        if (rc != BASE_OK || t->mutation_count == 0)
            break;
        if (base_clock_mono(node->clock).ns > end)
            rc = base_err_set(err, BASE_E_TIMEOUT,
                              "timed out: every attempt conflicted with concurrent writes to the "
                              "same rows; nothing was written");
    }
    base_buf_fini(&commit);
    base_buf_fini(&reads);
    base_buf_fini(&response);
    return rc;
}

/* Availability (availability.c). */

int nodei_check_available_at_owner(struct node_session *session, const struct model_table *table,
                                   struct base_slice pkey, int consistency,
                                   struct nodei_availability *out, struct base_err *err)
{
    const uint8_t head[] = {NODEI_REQUEST_AVAILABLE, (uint8_t)consistency, out->all_partitions};
    const struct base_slice parts[] = {
        {head, sizeof head}, {table->id.b, sizeof table->id.b}, pkey};
    struct base_buf response;
    struct base_slice body = {0};
    uint8_t all_partitions;
    base_buf_init(&response, SIZE_MAX / 2);
    int rc = nodei_call_owner(session->node, session, parts, BASE_COUNT(parts), true, &response,
                              &body, err);
    struct base_reader in = base_reader(body);
    if (rc == BASE_OK && base_get_u8(&in, &all_partitions) &&
        base_get_varint(&in, &out->cluster_size_max)) {
        out->all_partitions = all_partitions != 0;
    } else if (rc == BASE_OK) {
        rc = base_err_set(err, BASE_E_CORRUPT,
                          "availability check: the owner's response is truncated");
    }
    base_buf_fini(&response);
    return rc;
}

/* Change logs (change_logs.c). */

static int put_calls(const struct nodei_log_call *calls, size_t count, struct base_buf *out)
{
    base_buf_add_u8(out, NODEI_REQUEST_CHANGE_LOGS);
    base_buf_add_varint(out, count);
    for (size_t i = 0; i < count; i++) {
        base_buf_add(out, calls[i].host_id.b, sizeof calls[i].host_id.b);
        base_buf_add_bytes(out, calls[i].request);
    }
    return base_buf_end(out);
}

static int get_results(struct base_slice body, struct nodei_log_call *calls, size_t count,
                       struct base_err *err)
{
    struct base_reader in = base_reader(body);
    for (size_t i = 0; i < count; i++) {
        struct base_slice response;
        uint8_t code;
        if (!base_get_u8(&in, &code) || !base_get_bytes(&in, &response))
            return base_err_set(err, BASE_E_CORRUPT, "the owner's response is truncated");
        calls[i].rc = code;
        base_buf_reset(calls[i].response);
        if (base_buf_put_slice(calls[i].response, response) != BASE_OK)
            return base_err_no_memory(err, NULL);
    }
    return BASE_OK;
}

int nodei_call_logs_at_owner(struct node_session *session, struct nodei_log_call *calls,
                             size_t count, struct base_err *err)
{
    struct base_buf request, response;
    struct base_slice body = {0};
    base_buf_init(&request, SIZE_MAX / 2);
    base_buf_init(&response, SIZE_MAX / 2);
    int rc = put_calls(calls, count, &request) == BASE_OK ? BASE_OK : base_err_no_memory(err, NULL);
    const struct base_slice part = base_buf_view(&request);
    if (rc == BASE_OK)
        rc = nodei_call_owner(session->node, session, &part, 1, true, &response, &body, err);
    if (rc == BASE_OK)
        rc = get_results(body, calls, count, err);
    base_buf_fini(&request);
    base_buf_fini(&response);
    return rc;
}
