/* Optimistic transactions for a process that does not own the store. The client cannot hold the
 * owner's locks while it evaluates a transaction, and the owner keeps no state between requests.
 * The client therefore fetches the rows, computes its mutations, and asks the owner to apply them
 * if the rows are unchanged. Otherwise the response contains the new rows and the client evaluates
 * the transaction again. In a cluster, the first request pauses, so that the
 * second needs only the proposal (model_transaction.hold).
 *
 * A request consists of:
 *  - NODEI_REQUEST_TRANSACTION
 *  - flags u8 (NODEI_TXN_). Bits 4 to 7 are the consistency level, or 0 for LOCAL_QUORUM. Only
 *    clients of release 0.5.0 omit EXTENDED, in a standalone store.
 *  - with HAS_DIGEST, the digest of the pages that the client has seen (16 bytes)
 *  - with EXTENDED, `hold`, `wait_ns` and `kept_count` of struct model_transaction, as varints
 *  - reads: count varint, then for each a varint length and an encoded model_command
 *  - mutations: count varint, bytes
 *
 * The response is u8 1 if the mutations were applied. Otherwise it is u8 0, followed by a varint
 * length and a page for each read. With EXTENDED, it ends with the new `hold` (le64).
 *
 * Invariants:
 *  1. A request with mutations is sent only once. If the owner exits while it has the request, the
 *     result is UNKNOWN. */
#include "node/ipc/ipc_private.h"

#include "base/checksum.h"
#include "base/consistency.h"
#include "model/page/command.h"
#include "model/row/mutation.h"
#include "model/row/transaction.h"
#include "model/schema/schema.h"
#include "node/client.h"

struct txn_request {
    struct model_transaction spec;
    const uint8_t *known; /* digest of the pages that the client has seen, or NULL */
    struct base_slice mutations;
    size_t mutation_count;
    struct base_buf *out;
    size_t start; /* offset of the response body in `out` */
};

/* Appends the rows of one read to the response. Returns LIMIT if they do not fit in one page. */
static int put_page(struct txn_request *request, const struct model_transaction_read *read,
                    struct base_err *err)
{
    const struct model_read *cmd = read->cmd;
    struct model_page_limits limits = BASE_CONTAINER(cmd, const struct model_command, cmd)->limits;
    struct model_page_end end = {0};
    struct base_buf page;

    limits.bytes_max = model_command_names_rows(cmd) ? UINT64_MAX : NODEI_TXN_PAGE_BYTES;
    base_buf_init(&page, SIZE_MAX / 2);
    int rc =
        model_page_write(read->rows, cmd->reversed, cmd->now_s, INT64_MIN, &limits, &page, err);
    if (rc == BASE_OK && (!model_page_check(base_buf_view(&page), cmd->reversed, &end) ||
                          (end.more && end.rows < limits.rows_max)))
        rc = base_err_set(
            err, BASE_E_LIMIT,
            "a transaction in a process that does not own the directory can read at most %llu MiB",
            (unsigned long long)(NODEI_TXN_PAGE_BYTES >> 20));

    if (rc == BASE_OK && base_buf_put_bytes(request->out, base_buf_view(&page)) != BASE_OK)
        rc = base_err_no_memory(err, "transaction's rows");
    base_buf_fini(&page);
    return rc;
}

/* The transaction's `decide` callback on the owner. Supplies the client's mutations if the current
 * rows match the client's digest, and otherwise leaves those rows in the response. */
static int validate_reads(struct model_transaction *t, struct base_err *err)
{
    struct txn_request *request = t->ctx;
    uint8_t digest[BASE_DIGEST_LEN];

    request->out->len = request->start;
    int rc = base_buf_put_u8(request->out, 0);
    for (size_t i = 0; rc == BASE_OK && i < t->read_count; i++)
        rc = put_page(request, &t->reads[i], err);
    t->mutation_count = 0;
    if (rc != BASE_OK || !request->known)
        return rc;

    base_digest(request->out->data + request->start + 1, request->out->len - request->start - 1,
                digest);
    if (memcmp(digest, request->known, sizeof digest) != 0)
        return BASE_OK;

    /* The rows are unchanged, so the response is only the flag that says so. */
    t->mutations = request->mutations;
    t->mutation_count = request->mutation_count;
    request->out->data[request->start] = 1;
    request->out->len = request->start + 1;
    return BASE_OK;
}

/* Decodes the request's reads into `t`. */
static int decode_reads(struct nodei_handler *handler, const struct model_schema *schema,
                        struct base_reader *in, struct model_transaction *t, struct base_err *err)
{
    uint64_t count;
    if (!base_get_varint(in, &count) || count > base_reader_left(in))
        return base_err_set(err, BASE_E_CORRUPT, "transaction: truncated request");
    t->reads = base_arena_zalloc(&handler->arena, ((size_t)count + 1) * sizeof *t->reads);
    if (!t->reads)
        return base_err_no_memory(err, "transaction");

    for (; t->read_count < count; t->read_count++) {
        struct model_transaction_read *read = &t->reads[t->read_count];
        struct model_command *command = base_arena_zalloc(&handler->arena, sizeof *command);
        struct base_slice bytes;
        if (!command)
            return base_err_no_memory(err, "transaction");
        if (!base_get_bytes(in, &bytes))
            return base_err_set(err, BASE_E_CORRUPT, "transaction: truncated request");

        BASE_TRY(model_command_decode(bytes, &handler->arena, command, err));
        read->cmd = &command->cmd;
        read->table = model_schema_table_by_id(schema, command->cmd.table_id);
        if (!read->table || !command->cmd.pkey.len)
            return base_err_set(err, BASE_E_STALE, "the table no longer exists");
    }
    return BASE_OK;
}

/* Validates the request's mutations, and lists the partitions that the transaction reads or
 * writes. */
static int decode_mutations(struct nodei_handler *handler, struct base_reader *in,
                            struct txn_request *request, struct base_err *err)
{
    struct model_transaction *t = &request->spec;
    uint64_t count;
    size_t n = 0;
    if (!base_get_varint(in, &count) || count > base_reader_left(in))
        return base_err_set(err, BASE_E_CORRUPT, "transaction: truncated request");

    struct model_transaction_partition *all =
        base_arena_alloc(&handler->arena, (t->read_count + (size_t)count + 1) * sizeof *all);
    if (!all)
        return base_err_no_memory(err, "transaction");

    request->mutations = base_slice(in->next, base_reader_left(in));
    request->mutation_count = (size_t)count;
    t->footprint = request->mutations;

    for (size_t i = 0; i < t->read_count; i++)
        all[n++] =
            (struct model_transaction_partition){t->reads[i].table->id, t->reads[i].cmd->pkey};
    for (struct model_mutation m; base_reader_left(in); count--) {
        if (!count || !model_mutation_decode(in, &m) || !model_mutation_check(&m))
            return base_err_set(err, BASE_E_CORRUPT, "transaction: malformed mutations");
        all[n++] = (struct model_transaction_partition){m.table_id, m.pkey};
    }

    t->partitions = all;
    t->partition_count = model_transaction_sort_partitions(all, n);
    return count ? base_err_set(err, BASE_E_CORRUPT, "transaction: truncated request") : BASE_OK;
}

int nodei_handle_transaction(struct nodei_handler *handler, struct base_reader *in,
                             struct base_buf *out, struct base_err *err)
{
    struct txn_request request = {.spec.decide = validate_reads, .out = out, .start = out->len};
    struct base_slice digest = {0};
    uint64_t kept_count = 0;
    uint8_t flags;
    if (!base_get_u8(in, &flags) ||
        (flags & NODEI_TXN_HAS_DIGEST && !base_get_raw(in, BASE_DIGEST_LEN, &digest)) ||
        (flags & NODEI_TXN_EXTENDED &&
         !(base_get_varint(in, &request.spec.hold) && base_get_varint(in, &request.spec.wait_ns) &&
           base_get_varint(in, &kept_count))))
        return base_err_set(err, BASE_E_CORRUPT, "transaction: truncated request");

    request.spec.ctx = &request;
    request.spec.kept_count = (size_t)kept_count;
    request.spec.local_serial = flags & NODEI_TXN_LOCAL_SERIAL;
    request.spec.pauses = flags & NODEI_TXN_PAUSES;
    request.known = digest.data;
    request.spec.consistency =
        flags >> NODEI_TXN_LEVEL_SHIFT ? flags >> NODEI_TXN_LEVEL_SHIFT : BASE_CL_LOCAL_QUORUM;

    struct model_schema *schema = node_schema(handler->node);
    int rc = decode_reads(handler, schema, in, &request.spec, err);
    if (rc == BASE_OK)
        rc = decode_mutations(handler, in, &request, err);
    node_session_on_interrupt(handler->session, nodei_handler_is_cancelled, handler);
    if (rc == BASE_OK)
        rc = handler->backend->transact(handler->session, &request.spec, err);
    node_session_on_interrupt(handler->session, NULL, NULL);

    if (rc == BASE_OK && flags & NODEI_TXN_EXTENDED &&
        base_buf_put_le64(out, request.spec.hold) != BASE_OK)
        rc = base_err_set(err, BASE_E_UNKNOWN, "out of memory; the transaction may have committed");
    model_schema_release(schema);
    return rc;
}
