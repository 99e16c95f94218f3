/* Verifies and issues the receipts of pushed batches (features/push/receipt.h).
 *
 * The table system_distributed.push_receipts has the latest sequence number of each issuer. It is
 * replicated data, so whatever takes the cluster back in time takes it back too.
 *
 * Invariants:
 *  1. A sequence number is drawn after its batch is durable, and is durable before the response. A
 *     state of the cluster that has the number therefore has the batch.
 *  2. A node that restarts is a new issuer, so a restored number never catches up.
 *  3. A receipt is declared lost only if all replicas lack it. */
#include "base/checksum.h"
#include "base/consistency.h"
#include "base/container/compare.h"
#include "cql/cql.h"
#include "features/push/batch.h"
#include "node/client.h"
#include "node/outbox/outbox.h"
#include "replication/replication.h"
#include "ring/members.h"
#include "server/native/native_private.h"

#define SAMPLE_BYTES_MAX (1 << 20)
#define RECEIPTS "system_distributed.push_receipts"

/* The statements of an exchange, in their order. Most exchanges need only ISSUE, or none. */
enum step {
    CREATE_KEYSPACE,
    CREATE_TABLE,
    FIND_ONE,
    FIND_TWO,
    FIND_ALL,
    SAMPLE_ROWS,
    SAMPLE_PARTITIONS,
    ISSUE,
    STEP_COUNT
};

/* The exchange of one receipt for the next. It is allocated in the request's arena. */
struct exchange {
    struct serveri_native_request *request;
    const struct model_table *table;
    struct push_receipt presented;
    struct push_response response;
    bool is_unverified; /* no replica has shown the presented number yet */
    bool wants_sample;
    struct base_buf sample; /* an array of write times; those beyond its limit are omitted */
    enum step step;
    struct node_async query;
};

static unsigned count_members(const struct node *node)
{
    const struct ring_state *ring = repl_ring(node->cluster->repl);
    unsigned count = 0;
    for (size_t i = 0; i < ring->member_count; i++)
        count += !ring->members[i].gone && ring->members[i].token_count;
    return count;
}

static bool is_unreplicated(const struct node *node, const struct model_table *table)
{
    const struct ring_placement *placement = repl_placement(node->cluster->repl, table->keyspace);
    return placement && placement->rf_total == 1 && count_members(node) > 1;
}

static bool is_sample(enum step step)
{
    return step == SAMPLE_ROWS || step == SAMPLE_PARTITIONS;
}

static bool is_step_needed(const struct exchange *x)
{
    const struct serveri_native_request *r = x->request;
    if (x->step <= CREATE_TABLE)
        return !model_schema_table(r->schema, BASE_SLICE_LIT("system_distributed"),
                                   BASE_SLICE_LIT("push_receipts"));
    if (x->step <= FIND_ALL)
        return x->is_unverified && count_members(r->client->node) > x->step - FIND_ONE;
    if (is_sample(x->step))
        return x->wants_sample && x->presented.generation != x->response.receipt.generation &&
               !model_column_is_key(&x->table->columns[x->table->column_count - 1]);
    return !x->presented.issuer || x->is_unverified || r->push->rows.has_rows;
}

static void put_sample_query(const struct model_table *table, struct base_buf *text)
{
    const size_t first = table->partition_key_count + table->clustering_count;
    for (size_t i = first; i < table->column_count; i++) {
        base_buf_add_str(text, i == first ? "SELECT maxwritetime(" : "), maxwritetime(");
        base_buf_record(text, cql_put_identifier(table->columns[i].name, text));
    }
    base_buf_addf(text, ") FROM \"%.*s\".\"%.*s\"", BASE_SLICE_ARG(table->keyspace),
                  BASE_SLICE_ARG(table->name));
}

/* Writes the statement of the current step to `text`, with a terminating NUL. */
static int put_statement(struct exchange *x, struct base_buf *text)
{
    struct serveri_native *native = x->request->conn->native;
    if (x->step == CREATE_KEYSPACE) {
        base_buf_add_str(text, NODE_CREATE_SYSTEM_DISTRIBUTED);
    } else if (x->step == CREATE_TABLE) {
        base_buf_add_str(text,
                         "CREATE TABLE IF NOT EXISTS " RECEIPTS " (issuer bigint PRIMARY KEY, "
                         "sequence bigint) WITH default_time_to_live = 315360000");
    } else if (x->step <= FIND_ALL) {
        base_buf_addf(text, "SELECT sequence FROM " RECEIPTS " WHERE issuer = %lld",
                      (long long)x->presented.issuer);
    } else if (is_sample(x->step)) {
        put_sample_query(x->table, text);
        base_buf_addf(text, "%s LIMIT 1000",
                      x->step == SAMPLE_ROWS ? "" : " PER PARTITION LIMIT 1");
    } else {
        /* The node's timestamps ascend with its sequence numbers, so the greatest one prevails. */
        x->response.receipt.issuer = native->receipt_issuer;
        x->response.receipt.sequence = ++native->receipt_sequence;
        base_buf_addf(text, "UPDATE " RECEIPTS " SET sequence = %lld WHERE issuer = %lld",
                      (long long)native->receipt_sequence, (long long)native->receipt_issuer);
    }

    base_buf_add_u8(text, 0);
    return base_buf_end(text);
}

/* Takes in the result of the current step, whose values are all of type bigint. */
static int end_step(struct exchange *x)
{
    struct base_reader rows = base_reader(base_buf_view(&x->query.exec.result.rows));
    for (struct cql_value value; x->query.rc == BASE_OK && cql_next_row(&rows, &value, 1);) {
        const int64_t number = value.bytes.len == 8 ? (int64_t)base_get_be64(value.bytes.data) : 0;
        if (!is_sample(x->step))
            x->is_unverified = number < x->presented.sequence;
        else if (number > 0 && number <= NODE_OUTBOX_NUMBER_MAX)
            (void)!base_buf_put(&x->sample, &number, sizeof number);
    }

    node_async_end(&x->query);
    if (is_sample(x->step++) || x->query.rc == BASE_OK)
        return BASE_OK;
    return base_err_set(&x->request->exec.err, BASE_E_OVERLOADED,
                        "cannot use " RECEIPTS
                        "; start its replicas, or after a restore pass --resend --yes: %s",
                        x->query.err.text);
}

/* Runs the remaining steps unless `rc` is an error, and then responds. */
static void continue_exchange(struct exchange *x, int rc)
{
    struct serveri_native_request *r = x->request;
    struct base_buf text;
    base_buf_init_in_arena(&text, &r->arena, SIZE_MAX / 4);

    while (rc == BASE_OK && x->step < STEP_COUNT && !r->conn->is_closed) {
        const int level = x->step == FIND_TWO   ? BASE_CL_TWO
                          : x->step == FIND_ALL ? BASE_CL_ALL
                                                : BASE_CL_ONE;
        base_buf_reset(&text);
        if (!is_step_needed(x))
            x->step++;
        else if (put_statement(x, &text) != BASE_OK)
            rc = base_err_no_memory(&r->exec.err, NULL);
        else if (node_async_start(&x->query, r->client->node, (char *)text.data, NULL, 0, level) ==
                 CQL_PENDING)
            return;
        else
            rc = end_step(x);
    }

    int64_t *times = (int64_t *)x->sample.data;
    const size_t count = x->sample.len / sizeof *times;
    if (count) {
        qsort(times, count, sizeof *times, base_compare_u64); /* All are positive. */
        x->response.oldest_us = times[0];
        x->response.median_us = times[(count - 1) / 2];
    }
    base_buf_fini(&x->sample);

    uint8_t bytes[2 * sizeof x->response];
    struct base_buf response = base_buf_fixed(bytes, sizeof bytes);
    x->response.has_gone_back = x->is_unverified;
    x->response.is_lost |= x->is_unverified;
    node_outbox_put_numbers(&response, &x->response, sizeof x->response);
    r->exec.rc = rc;
    serveri_push_respond(r, base_buf_view(&response));
}

static void on_step_done(struct node_async *query)
{
    continue_exchange(query->ctx, end_step(query->ctx));
}

int serveri_receipt_exchange(struct serveri_native_request *r, struct base_err *err)
{
    struct serveri_native *native = r->conn->native;
    struct exchange *x = base_arena_alloc(&r->arena, sizeof *x);
    if (!x)
        return base_err_no_memory(err, NULL);

    *x = (struct exchange){r, r->prepared->table,
                           .query = {.done = on_step_done, .ctx = x, .is_synced = true}};
    struct base_reader in = base_reader(r->options.values[1].bytes);
    if (!node_outbox_get_numbers(&in, &x->presented, sizeof x->presented))
        return base_err_set(err, BASE_E_INVALID, "the receipt is malformed");
    base_buf_init(&x->sample, SAMPLE_BYTES_MAX);
    x->wants_sample = base_reader_left(&in) == PUSH_REQUEST_SAMPLE;

    while (!native->receipt_issuer) {
        node_random(&native->receipt_issuer, sizeof native->receipt_issuer);
        native->receipt_issuer &= NODE_OUTBOX_NUMBER_MAX;
    }

    const uint64_t seed =
        (uint64_t)x->table->truncated_us + push_table_find_replacing_column(x->table);
    const int64_t generation =
        (int64_t)(base_checksum_seeded(&x->table->id, sizeof x->table->id, seed) >> 5);
    x->response = (struct push_response){
        .receipt = {generation, x->presented.issuer, x->presented.sequence},
        .is_lost = x->presented.generation && x->presented.generation != generation,
        .is_unreplicated = is_unreplicated(r->client->node, x->table),
        .write_us = r->push->rows.write_us};
    x->is_unverified = x->presented.issuer && (x->presented.issuer != native->receipt_issuer ||
                                               x->presented.sequence > native->receipt_sequence);
    continue_exchange(x, BASE_OK);
    return BASE_OK;
}
