/* Both sides of a transaction that another process executes (remote_txn.h). */
#include "node/backend/remote_txn.h"

#include "base/arena.h"
#include "base/checksum.h"
#include "base/consistency.h"
#include "model/page/command.h"
#include "model/row/mutation.h"
#include "model/schema/schema.h"
#include "node/core/core.h"

/* The limit for each scan of a transaction, whose rows must fit in a single page. */
#define PAGE_BYTES ((uint64_t)64 << 20)
#define READS_MAX 65535
#define SMALL_BYTES (16 << 10) /* of rows and writes that may be proposed without a new fetch */

/* The flags of a request. Release 0.6.0 requires ALWAYS. */
enum { HAS_DIGEST = 0x01, ALWAYS = 0x02, LOCAL_SERIAL = 0x04, PAUSES = 0x08, LEVEL_SHIFT = 4 };

static int report_malformed(struct base_err *err)
{
    return base_err_set(err, BASE_E_CORRUPT, "a message of a transaction is malformed");
}

/* The client. */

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
                       .bytes_max = PAGE_BYTES,
                       .count_static_only = model_page_counts_static_only(cmd)},
            .is_projected = cmd->omits_values};
        base_buf_reset(&one);
        rc = model_command_encode(&command, &one);
        if (rc == BASE_OK)
            rc = base_buf_put_bytes(out, base_buf_view(&one));
    }

    base_buf_fini(&one);
    return base_err_explain(err, rc, "transaction");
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
    struct base_slice page = {0};

    read->is_masked = base_get_bytes(in, &page) && !page.len;
    if ((read->is_masked && !base_get_bytes(in, &page)) ||
        !model_page_check(page, read->cmd->reversed, &end))
        return report_malformed(err);

    BASE_TRY(model_page_open_source(page, read->cmd->reversed, NULL, &source, err));
    return model_merge_open(&source, 1, &options, &read->rows, err);
}

/* Evaluates the transaction on the pages that the server returned, which sets its mutations. */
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

/* The buffers of a transaction's requests. */
struct call {
    struct node_session *session;
    nodei_txn_send_fn *send;
    struct base_buf reads, response;
    struct base_slice body; /* of the last response, without the hold */
    uint8_t digest[BASE_DIGEST_LEN];
    bool has_digest; /* the next request proposes the mutations for the pages with that digest */
};

/* Sends one request, and updates call->body and t->hold. */
static int send_request(struct call *call, struct model_transaction *t, struct base_err *err)
{
    uint8_t head[1 + BASE_DIGEST_LEN + 3 * BASE_VARINT_LEN_MAX] = {ALWAYS};
    uint8_t count[BASE_VARINT_LEN_MAX], *p = head + 1;

    if (t->consistency != BASE_CL_LOCAL_QUORUM)
        head[0] |= (uint8_t)(t->consistency << LEVEL_SHIFT);
    if (call->has_digest) {
        head[0] |= HAS_DIGEST;
        p = (uint8_t *)memcpy(p, call->digest, BASE_DIGEST_LEN) + BASE_DIGEST_LEN;
    }
    head[0] |= (uint8_t)((t->local_serial ? LOCAL_SERIAL : 0) |
                         (t->pauses || t->footprint.len ? PAUSES : 0));
    p = base_put_varint(base_put_varint(base_put_varint(p, t->hold), t->wait_ns),
                        call->has_digest ? t->kept_count : t->footprint.len);

    const struct nodei_txn_request request = {
        .spec = t,
        .hold = t->hold,
        .parts = {{head, (size_t)(p - head)},
                  base_buf_view(&call->reads),
                  {count, (size_t)(base_put_varint(count, t->mutation_count) - count)},
                  call->has_digest ? t->mutations : (struct base_slice){0}},
        .has_mutations = call->has_digest};
    t->hold = 0;
    BASE_TRY(call->send(call->session, &request, &call->response, &call->body, err));

    if (call->body.len <= sizeof t->hold)
        return report_malformed(err);
    call->body.len -= sizeof t->hold;
    t->hold = base_get_le64(call->body.data + call->body.len);
    return BASE_OK;
}

/* Releases a hold (model_transaction.hold). After a failure, the hold expires by itself. */
static int release_hold(struct call *call, uint64_t hold)
{
    uint8_t bytes[5 + BASE_VARINT_LEN_MAX] = {ALWAYS};
    const uint8_t *end = base_put_varint(bytes + 1, hold) + 4; /* four zeros follow */
    const struct nodei_txn_request request = {.hold = hold,
                                              .parts = {{bytes, (size_t)(end - bytes)}}};

    return call->send(call->session, &request, &call->response, &call->body, NULL);
}

/* Evaluates a small transaction on the rows that the request for its hold has returned, so that its
 * first request can propose. The server compares their digest as always, so a wrong guess costs
 * only the request that it would have saved. An error or an empty result proves nothing. */
static void decide_on_held_rows(struct call *call, struct model_transaction *t)
{
    const struct nodei_backend_state *state = &call->session->backend;
    const struct base_buf *response = &state->held_response;
    if (!t->hold || t->hold != state->held_response_hold || t->read_count != 1 || t->pauses ||
        !t->footprint.len || t->footprint.len > SMALL_BYTES)
        return;

    const struct base_slice pages = base_slice(response->data + 1, response->len - 1);
    struct base_err ignored = {0};
    call->has_digest = decide(t, pages, &ignored) == BASE_OK && t->mutation_count > 0;
    if (call->has_digest)
        base_digest(pages.data, pages.len, call->digest);
    else
        t->mutation_count = 0;
}

/* Keeps the response of a transaction that has paused, for decide_on_held_rows(). */
static void keep_held_rows(const struct call *call, const struct model_transaction *t)
{
    struct nodei_backend_state *state = &call->session->backend;
    if (!state->held_response.data)
        base_buf_init(&state->held_response, SMALL_BYTES);

    const bool is_kept =
        t->hold && t->read_count == 1 && base_buf_set(&state->held_response, call->body) == BASE_OK;
    state->held_response_hold = is_kept ? t->hold : 0;
}

int nodei_transact_remotely(struct node_session *session, struct model_transaction *t,
                            nodei_txn_send_fn *send, struct base_err *err)
{
    struct node *node = session->node;
    const uint64_t end =
        base_clock_mono(node->clock).ns + node->settings.write_request_timeout_ns + t->wait_ns;
    struct call call = {session, send, .body = BASE_SLICE_LIT("\0")}; /* a response without pages */
    base_buf_init(&call.reads, SIZE_MAX / 2);
    base_buf_init(&call.response, SIZE_MAX / 2);

    t->mutation_count = 0;
    int rc = put_reads(t, &call.reads, err);
    if (rc == BASE_OK && t->decide)
        decide_on_held_rows(&call, t);

    while (rc == BASE_OK && t->decide) {
        /* A cluster rejects a transaction without partitions. */
        if (call.has_digest || t->read_count > 0)
            rc = send_request(&call, t, err);
        if (rc != BASE_OK || call.body.data[0])
            break;

        const bool is_retry = call.has_digest;
        call.has_digest = true;
        base_digest(call.body.data + 1, call.body.len - 1, call.digest);
        rc = decide(t, base_slice(call.body.data + 1, call.body.len - 1), err);
        if (rc != BASE_OK || t->mutation_count == 0)
            break;
        if (is_retry && base_clock_mono(node->clock).ns > end)
            rc = base_err_set(err, t->wait_ns ? BASE_E_BUSY : BASE_E_TIMEOUT,
                              "timed out: every attempt conflicted with concurrent writes to the "
                              "same rows; nothing was written");
    }

    if (t->hold && (rc != BASE_OK || !t->pauses)) {
        (void)release_hold(&call, t->hold);
        t->hold = 0;
    }
    keep_held_rows(&call, t);

    base_buf_fini(&call.reads);
    base_buf_fini(&call.response);
    return rc;
}

/* The server. */

/* Appends the rows of one read to the response. Returns LIMIT if they do not fit in one page. */
static int put_page(struct nodei_served_txn *served, struct model_transaction_read *read,
                    struct base_err *err)
{
    const struct model_read *cmd = read->cmd;
    struct model_page_limits limits = BASE_CONTAINER(cmd, const struct model_command, cmd)->limits;
    struct model_page_end end = {0};
    struct base_buf page;
    if (served->restrict_rows)
        BASE_TRY(served->restrict_rows(served, read, err));

    limits.bytes_max = model_command_names_rows(cmd) ? UINT64_MAX : PAGE_BYTES;
    base_buf_init(&page, SIZE_MAX / 2);
    int rc =
        model_page_write(read->rows, cmd->reversed, cmd->now_s, INT64_MIN, &limits, &page, err);
    if (rc == BASE_OK && (!model_page_check(base_buf_view(&page), cmd->reversed, &end) ||
                          (end.more && end.rows < limits.rows_max)))
        rc = base_err_set(err, BASE_E_LIMIT,
                          "a transaction that another process executes can read at most %llu MiB",
                          (unsigned long long)(PAGE_BYTES >> 20));

    if (rc == BASE_OK) {
        if (read->is_masked)
            base_buf_add_varint(served->out, 0);
        base_buf_add_bytes(served->out, base_buf_view(&page));
        rc = base_err_explain(err, base_buf_end(served->out), "return the transaction's rows");
    }
    base_buf_fini(&page);
    return rc;
}

/* Implements model_transaction.decide. Supplies the client's mutations if the current rows match
 * the client's digest, and otherwise leaves those rows in the response. */
static int validate_reads(struct model_transaction *t, struct base_err *err)
{
    struct nodei_served_txn *served = t->ctx;
    struct base_buf *out = served->out;
    uint8_t digest[BASE_DIGEST_LEN];

    out->len = served->start;
    int rc = base_buf_put_u8(out, 0);
    for (size_t i = 0; rc == BASE_OK && i < t->read_count; i++)
        rc = put_page(served, &t->reads[i], err);
    t->mutation_count = 0;
    if (rc != BASE_OK || !served->known)
        return rc;

    base_digest(out->data + served->start + 1, out->len - served->start - 1, digest);
    if (memcmp(digest, served->known, sizeof digest) != 0)
        return BASE_OK;

    /* The rows are unchanged, so the response is only the flag that says so. */
    t->mutations = served->mutations;
    t->mutation_count = served->mutation_count;
    out->data[served->start] = 1;
    out->len = served->start + 1;
    return BASE_OK;
}

/* Decodes the request's reads into `t`. */
static int decode_reads(struct base_reader *in, const struct model_schema *schema,
                        struct base_arena *arena, struct model_transaction *t, struct base_err *err)
{
    uint64_t count;
    if (!base_get_varint(in, &count) || count > base_reader_left(in) || count > READS_MAX)
        return report_malformed(err);
    t->reads = base_arena_zalloc(arena, ((size_t)count + 1) * sizeof *t->reads);
    if (!t->reads)
        return base_err_no_memory(err, "transaction");

    for (; t->read_count < count; t->read_count++) {
        struct model_transaction_read *read = &t->reads[t->read_count];
        struct model_command *command = base_arena_zalloc(arena, sizeof *command);
        struct base_slice bytes;
        if (!command)
            return base_err_no_memory(err, "transaction");
        if (!base_get_bytes(in, &bytes))
            return report_malformed(err);

        BASE_TRY(model_command_decode(bytes, arena, command, err));
        if (command->by_index || command->rank.count)
            return report_malformed(err);
        read->cmd = &command->cmd;
        read->table = model_schema_table_by_id(schema, command->cmd.table_id);
        if (!read->table || !command->cmd.pkey.len)
            return base_err_set(err, BASE_E_STALE, "the table no longer exists");
    }
    return BASE_OK;
}

/* Validates the request's mutations, and lists the partitions that the transaction reads or
 * writes. */
static int decode_mutations(struct base_reader *in, struct base_arena *arena,
                            struct nodei_served_txn *served, struct model_transaction *t,
                            struct base_err *err)
{
    uint64_t count;
    size_t n = 0;
    if (!base_get_varint(in, &count) || count > base_reader_left(in) / sizeof(struct base_uuid))
        return report_malformed(err);

    struct model_transaction_partition *all =
        base_arena_alloc(arena, (t->read_count + (size_t)count + 1) * sizeof *all);
    if (!all)
        return base_err_no_memory(err, "transaction");

    t->footprint = served->mutations = base_slice(in->next, base_reader_left(in));
    served->mutation_count = (size_t)count;

    for (struct model_mutation m; base_reader_left(in);) {
        if (n == count || !model_mutation_decode(in, &m) || !model_mutation_check(&m))
            return report_malformed(err);
        all[n++] = (struct model_transaction_partition){m.table_id, m.pkey};
    }
    if (model_transaction_sort_partitions(all, n) != count)
        return report_malformed(err);
    if (t->kept_count > count)
        t->kept_count = (size_t)count; /* the request that only reads has no mutations */

    for (size_t i = 0; i < t->read_count; i++)
        all[n++] =
            (struct model_transaction_partition){t->reads[i].table->id, t->reads[i].cmd->pkey};
    t->partitions = all;
    t->partition_count = model_transaction_sort_partitions(all, n);
    return BASE_OK;
}

int nodei_decode_txn(struct base_reader *in, const struct model_schema *schema,
                     struct base_arena *arena, struct nodei_served_txn *served,
                     struct model_transaction *t, struct base_err *err)
{
    struct base_slice digest = {0};
    uint64_t kept_count;
    uint8_t flags;

    *t = (struct model_transaction){.decide = validate_reads, .ctx = served};
    if (!base_get_u8(in, &flags) ||
        (flags & HAS_DIGEST && !base_get_raw(in, BASE_DIGEST_LEN, &digest)) ||
        !base_get_varint(in, &t->hold) || !base_get_varint(in, &t->wait_ns) ||
        !base_get_varint(in, &kept_count))
        return report_malformed(err);

    t->kept_count = (size_t)kept_count;
    t->coming_len = flags & HAS_DIGEST ? 0 : kept_count < PAGE_BYTES ? kept_count : PAGE_BYTES;
    t->local_serial = flags & LOCAL_SERIAL;
    t->pauses = flags & PAUSES;
    t->consistency = flags >> LEVEL_SHIFT ? flags >> LEVEL_SHIFT : BASE_CL_LOCAL_QUORUM;
    served->known = digest.data;

    BASE_TRY(decode_reads(in, schema, arena, t, err));
    return decode_mutations(in, arena, served, t, err);
}

uint64_t nodei_classify_txn(struct base_reader *in, struct base_uuid *table_id)
{
    struct base_slice bytes;
    struct model_mutation first;
    uint64_t hold, ignored, read_count;
    uint8_t flags;

    if (!base_get_u8(in, &flags) ||
        (flags & HAS_DIGEST && !base_get_raw(in, BASE_DIGEST_LEN, &bytes)) ||
        !base_get_varint(in, &hold) || hold || !base_get_varint(in, &ignored) ||
        !base_get_varint(in, &ignored) || !base_get_varint(in, &read_count))
        return 0;

    if (read_count && base_get_bytes(in, &bytes))
        return 3 * model_command_classify(bytes, table_id);
    if (read_count || !base_get_varint(in, &ignored) || !model_mutation_decode(in, &first))
        return 0;

    *table_id = first.table_id;
    return 3 * base_checksum(table_id, sizeof *table_id);
}

int nodei_end_txn_response(const struct nodei_served_txn *served, const struct model_transaction *t,
                           struct base_err *err)
{
    if (base_buf_put_le64(served->out, t->hold) == BASE_OK)
        return BASE_OK;
    return base_err_set(err, BASE_E_UNKNOWN, "out of memory; the transaction may have committed");
}
