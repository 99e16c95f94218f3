/* The server's side of `ringlet push` (features/push/batch.h). A batch is executed like a long
 * INSERT (request.c), which supplies the offload thread, authorization, retries and the audit
 * record.
 *
 * A batch may expand to the size of the largest message, and no further. Its header declares that
 * size, which is charged before anything is decompressed. Replicas receive plain mutations, so
 * they may run any release. */
#include "base/json.h"
#include "features/push/batch.h"
#include "model/schema/schema.h"
#include "model/sql/text/pushed.h"
#include "model/type/type.h"
#include "node/client.h"
#include "node/core/parts.h"
#include "node/outbox/outbox.h"
#include "server/native/native_private.h"

/* The memory that a batch needs for each byte of its size: the body, the rows and the mutations. */
enum { MEMORY_FACTOR = 3 };

/* Reads the header of the request's batch into r->push. */
static int open_batch(struct serveri_native_request *r, struct base_err *err)
{
    struct cql_query_options *options = &r->options;
    if (options->value_count != 2 || options->values[0].state != CQL_VALUE_SET)
        return base_err_set(err, BASE_E_INVALID,
                            "a push takes a batch and a receipt; upgrade this client");
    if (!(r->push = base_arena_alloc(&r->arena, sizeof *r->push)))
        return base_err_no_memory(err, NULL);

    options->value_count = 0; /* the statement has no bind markers */
    return push_batch_open(options->values[0].bytes, r->conn->in.frame_size_max, r->push, err);
}

int serveri_push_admit(struct serveri_native_request *r, struct base_err *err)
{
    if (!r->push)
        BASE_TRY(open_batch(r, err));

    /* The greatest batches are admitted while half of an address's share is free. */
    const size_t need = r->push->size <= r->push->size_max ? MEMORY_FACTOR * r->push->size : 0;
    if (need > r->capacity &&
        r->capacity < r->conn->native->limits.share[SERVERI_POOL_REQUESTS] / 2) {
        r->conn->native->stats.overloaded++;
        return base_err_set(err, BASE_E_OVERLOADED,
                            "Server is in overloaded state: there is no capacity for the %zu bytes "
                            "that the pushed rows need",
                            need);
    }

    serveri_limits_charge(r->conn, SERVERI_POOL_REQUESTS, &r->charged_bytes,
                          r->body.len + SERVERI_REQUEST_OVERHEAD + need);
    return BASE_OK;
}

/* Gives the rows the conditions that follow from the table's SQL definition. */
static int set_conditions(struct serveri_native_request *r, const struct model_table *table,
                          struct base_err *err)
{
    struct base_reader in = base_reader(r->options.values[1].bytes);
    struct cql_rows *rows = &r->push->rows;
    struct push_receipt receipt;
    struct sql_push_rules rules;
    BASE_TRY(sql_get_push_rules(&r->arena, table, &rules, err));

    rows->are_new = rules.rejects_duplicates &&
                    node_outbox_get_numbers(&in, &receipt, sizeof receipt) &&
                    base_reader_left(&in) == PUSH_REQUEST_NEW_ROWS;
    rows->required = rules.required;
    rows->required_count = rules.required_count;
    return BASE_OK;
}

int serveri_push_prepare(struct serveri_native_request *r, struct base_err *err)
{
    struct push_batch *batch = r->push;
    r->schema = node_schema(r->conn->native->node);
    const struct model_table *table = model_schema_table(r->schema, batch->keyspace, batch->name);
    const char *refusal = table ? push_table_get_refusal(table) : "it does not exist";
    if (table) {
        batch->rows.write_us = node_raise_floor(r->client->node, table->id, 0);
        BASE_TRY(cql_prepare_rows(&r->arena, r->schema, table, &batch->rows, &r->prepared, err));
    }

    return refusal
               ? base_err_set(err, BASE_E_INVALID, "cannot push to table %.*s.%.*s: %s",
                              BASE_SLICE_ARG(batch->keyspace), BASE_SLICE_ARG(batch->name), refusal)
               : set_conditions(r, table, err);
}

void serveri_push_finish(struct serveri_native_request *r)
{
    struct cql_exec *exec = &r->exec;
    serveri_audit_request(r, exec->rc, &exec->err);

    /* If this node's clock turns out to be fast, later writes must still follow the pushed ones. */
    if (r->push->rows.has_rows) {
        const struct model_table *table = r->prepared->table;
        (void)node_table_timestamp(r->client->node, table->id);
        if (node_describe_floor(r->client->node, table, NULL))
            (void)node_raise_floor(r->client->node, table->id, r->push->rows.ts_max_us);
    }

    /* An exchange that has started responds itself, and may have ended the request already. */
    if (exec->rc == BASE_OK) {
        const int rc = serveri_receipt_exchange(r, &exec->err);
        if (rc == BASE_OK)
            return;
        exec->rc = rc;
    }
    serveri_push_respond(r, (struct base_slice){0});
}

void serveri_push_respond(struct serveri_native_request *r, struct base_slice response)
{
    const struct cql_column_spec column = {BASE_SLICE_LIT("system"), BASE_SLICE_LIT("push"),
                                           BASE_SLICE_LIT("fault"),
                                           model_type_scalar(MODEL_TYPE_BLOB)};
    struct cql_exec *exec = &r->exec;

    if (exec->rc == BASE_OK || r->push->rows.is_row_fault) {
        struct cql_value fault = {CQL_VALUE_SET, base_slice_str(exec->rc ? exec->err.text : "")};
        while (!base_utf8_valid(fault.bytes)) /* a long message may end inside a character */
            fault.bytes.len--;

        const struct cql_value list = {CQL_VALUE_SET,
                                       exec->rc ? base_buf_view(&r->push->rows.faults) : response};
        int rc = cqli_put_value(&exec->result.rows, &fault);
        if (rc == BASE_OK && list.bytes.len)
            rc = cqli_put_value(&exec->result.rows, &list);

        exec->rc = base_err_explain(&exec->err, rc, "push");
        exec->result.kind = CQL_RESULT_ROWS;
        exec->result.columns = &column;
        exec->result.column_count = 1;
        exec->result.row_count = list.bytes.len ? 2 : 1;
    }
    serveri_request_respond(r);
    serveri_request_end(r);
}
