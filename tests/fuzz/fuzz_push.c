/* Fuzz target: a pushed batch, through its decoder and the validation of its rows. Rows that are
 * accepted must be readable, and must be accepted again.
 *
 * The first byte selects the form of the input. A letter begins a CQL statement, whose rows must be
 * accepted if the statement is. A 1 begins a whole batch. Any other byte selects a table, and is
 * followed by a body that the target compresses, so that mutations reach the rows. */
#include "base/compress.h"
#include "cql/cql.h"
#include "cql/exec.h"
#include "features/push/batch.h"
#include "model/row/multicell.h"
#include "tests/fuzz/fuzz_lib.h"

enum { BATCH_SIZE_MAX = 1 << 20 };
#define NOW_US INT64_C(1800000000000000)

static const char *const prelude[] = {
    "CREATE KEYSPACE k WITH replication = {'class': 'SimpleStrategy', 'replication_factor': 1}",
    "CREATE TYPE point (x int, tags frozen<set<text>>)",
    "CREATE TABLE a (k text, t timestamp, s int static, v double CHECK v > 0, "
    "w text CHECK NOT NULL, PRIMARY KEY (k, t))",
    "CREATE TABLE b (k int, j frozen<set<int>>, c decimal, d tuple<text, varint>, v duration, "
    "f vector<float, 2>, PRIMARY KEY ((k, j), c, d)) WITH CLUSTERING ORDER BY (c DESC, d ASC)",
    "CREATE TABLE c (k uuid PRIMARY KEY, l list<text>, s set<decimal>, m map<text, frozen<point>>, "
    "u point, i smallint)",
};

static struct model_schema *schema;
static struct base_buf written;
static size_t written_count;
static int64_t last_timestamp;

static int64_t get_now(struct cql_ports *ports)
{
    (void)ports;
    return NOW_US;
}

static int64_t issue_timestamp(struct cql_ports *ports)
{
    (void)ports;
    return ++last_timestamp;
}

static void get_random(struct cql_ports *ports, void *out, size_t len)
{
    (void)ports;
    memset(out, 7, len);
}

static enum cql_progress refuse_read(struct cql_ports *ports, struct cql_read *read)
{
    (void)ports;
    read->rc = base_err_set(&read->err, BASE_E_UNAVAILABLE, "there is no store");
    return CQL_DONE;
}

static void close_read(struct cql_ports *ports, struct cql_read *read)
{
    (void)ports, (void)read;
}

static enum cql_progress keep_write(struct cql_ports *ports, struct cql_write *write)
{
    (void)ports;
    require(base_buf_put_slice(&written, write->spec.mutations) == BASE_OK);
    written_count = write->spec.mutation_count;
    return CQL_DONE;
}

static struct cql_context get_context(uint8_t id)
{
    return (struct cql_context){
        .schema = schema, .keyspace = BASE_SLICE_LIT("k"), .new_id = {{id, 7}}, .now_us = 1};
}

static void make_schema(struct base_arena *arena)
{
    schema = model_schema_new();
    base_buf_init(&written, SIZE_MAX / 2);
    for (size_t i = 0; i < BASE_COUNT(prelude); i++) {
        const struct cql_context context = get_context((uint8_t)i);
        struct model_schema *after;
        struct cql_statement *statement;
        struct cql_ddl ddl;
        require(cql_parse(arena, base_slice_str(prelude[i]), &statement, NULL) == BASE_OK &&
                cql_analyze_ddl(arena, statement, &context, &ddl, NULL) == BASE_OK &&
                model_schema_apply(schema, &ddl.change, &after, NULL) == BASE_OK);
        model_schema_release(schema);
        schema = after;
    }
}

/* Returns true if the execution succeeds. Its mutations are then in `written`. */
static bool execute(struct base_arena *arena, const struct cql_prepared *prepared)
{
    static const struct cql_port_ops ops = {.timestamp = issue_timestamp,
                                            .now_us = get_now,
                                            .random = get_random,
                                            .read_next = refuse_read,
                                            .read_close = close_read,
                                            .write = keep_write};
    struct cql_ports ports = {&ops, NULL};
    struct cql_exec exec = {
        .arena = arena, .prepared = prepared, .ports = &ports, .consistency = 1};
    cql_result_init(&exec.result, BATCH_SIZE_MAX);
    written.len = written_count = 0;
    last_timestamp = NOW_US - 1000000;
    require(cql_exec_start(&exec) == CQL_DONE && (exec.rc == BASE_OK || exec.err.text[0]));
    cql_result_fini(&exec.result);
    return exec.rc == BASE_OK;
}

/* Returns the batch's table if it is written, and otherwise NULL. */
static const struct model_table *push(struct base_arena *arena, struct base_slice bytes,
                                      size_t size_max)
{
    const struct cql_prepared *prepared;
    struct push_batch batch;
    if (push_batch_open(bytes, size_max, &batch, NULL) != BASE_OK)
        return NULL;

    const struct model_table *table = model_schema_table(schema, batch.keyspace, batch.name);
    return table &&
                   cql_prepare_rows(arena, schema, table, &batch.rows, &prepared, NULL) ==
                       BASE_OK &&
                   execute(arena, prepared)
               ? table
               : NULL;
}

static void read_row(struct base_arena *arena, const struct model_table *table,
                     struct base_slice encoded)
{
    const struct model_purge purge = {.now_s = NOW_US / 1000000, .live_only = true};
    struct base_buf live, scratch;
    base_buf_init_in_arena(&live, arena, SIZE_MAX / 2);
    base_buf_init_in_arena(&scratch, arena, SIZE_MAX / 2);
    require(model_row_purge(encoded, &purge, &live, NULL, NULL) == BASE_OK);

    for (const struct model_column *c = table->columns; c < table->columns + table->column_count;
         c++) {
        struct base_slice value;
        bool is_null;
        require(model_row_get_column(base_buf_view(&live), c->id, c->type, &scratch, &value,
                                     &is_null, NULL) == BASE_OK);
        require(is_null || model_value_validate(c->type, value, NULL) == BASE_OK);
    }
}

/* Reads the mutations in `written`, and pushes them unless a batch cannot hold them. */
static void check_written(struct base_arena *arena, const struct model_table *table,
                          bool is_statement)
{
    struct base_reader in = base_reader(base_buf_view(&written));
    for (size_t i = 0; i < written_count; i++) {
        struct model_mutation m;
        struct base_slice ckey, row;
        int64_t oldest, newest;
        require(model_mutation_decode(&in, &m) && model_mutation_check(&m) &&
                model_mutation_get_timestamp_range(&m, &oldest, &newest));
        if (m.range_count || !model_deletion_is_none(m.deletion) || newest > NOW_US)
            return;

        if (m.static_row.len)
            read_row(arena, table, m.static_row);
        while (m.row_count-- && model_mutation_next_row(&m.rows, &ckey, &row))
            read_row(arena, table, row);
    }

    struct base_buf batch;
    base_buf_init_in_arena(&batch, arena, SIZE_MAX / 2);
    require(push_batch_encode(table, base_buf_view(&written), written_count, &batch, NULL) ==
            BASE_OK);

    /* A pushed value that has expired is now a null, which NOT NULL refuses. */
    require(push(arena, base_buf_view(&batch), SIZE_MAX) || (table->has_checks && !is_statement));
}

static const struct model_table *run_statement(struct base_arena *arena, struct base_slice text)
{
    const struct cql_context context = get_context(0);
    struct cql_statement *statement;
    struct cql_prepared *prepared;
    if (cql_parse(arena, text, &statement, NULL) != BASE_OK ||
        (statement->kind != CQL_INSERT && statement->kind != CQL_UPDATE &&
         statement->kind != CQL_DELETE) ||
        cql_prepare(arena, statement, &context, &prepared, NULL) != BASE_OK)
        return NULL;
    return execute(arena, prepared) ? prepared->table : NULL;
}

static const struct model_table *push_body(struct base_arena *arena, uint8_t selector,
                                           struct base_slice body)
{
    const uint8_t head[] = {1, 1, 'k', 1, (uint8_t)('a' + selector % 3)};
    struct base_buf batch;
    base_buf_init_in_arena(&batch, arena, SIZE_MAX / 2);
    base_buf_add(&batch, head, sizeof head);
    base_buf_add_varint(&batch, BATCH_SIZE_MAX);
    base_buf_add_varint(&batch, body.len);
    base_buf_record(&batch, base_compress(BASE_COMPRESS_ZSTD, 1, body, &batch));
    require(base_buf_end(&batch) == BASE_OK);
    return push(arena, base_buf_view(&batch), BATCH_SIZE_MAX);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    const struct base_slice input = base_slice(data, size);
    struct base_arena arena;
    if (size == 0)
        return 0;
    base_arena_init(&arena);
    if (!schema)
        make_schema(&arena);

    const struct model_table *table =
        data[0] >= 'A' ? run_statement(&arena, input)
        : data[0] == 1 ? push(&arena, input, BATCH_SIZE_MAX)
                       : push_body(&arena, data[0], base_slice(data + 1, size - 1));
    if (table)
        check_written(&arena, table, data[0] >= 'A');
    base_arena_fini(&arena);
    return 0;
}
