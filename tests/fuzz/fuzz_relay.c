/* Fuzz target: a relayed request (node/backend/relay.h) of a role that lacks UNMASK and has no
 * permission on table `other`. No response may contain a cell that the role must not see, and the
 * mutations that reach the coordinator must be readable.
 *
 * A letter begins a CQL statement, whose mutations must be accepted if the statement is. Any other
 * input is a request. */
#include "cql/auth/requirements.h"
#include "cql/cql.h"
#include "cql/exec.h"
#include "model/row/multicell.h"
#include "model/row/rank.h"
#include "node/backend/relay.h"
#include "node/relay/relay.h"
#include "tests/fuzz/fuzz_lib.h"

#define NOW_US INT64_C(1800000000000000)
#define SECRET "SECRET"

/* The ID of each table begins with the number of its statement, followed by 7. */
static const char *const prelude[] = {
    "CREATE KEYSPACE k WITH replication = {'class': 'SimpleStrategy', 'replication_factor': 1}",
    "CREATE TABLE masked (k int, c int, v text, w text, hidden text MASKED WITH DEFAULT, gone "
    "text, "
    "tags set<text> MASKED WITH mask_null(), PRIMARY KEY (k, c))",
    "CREATE TABLE other (k int PRIMARY KEY, v text)",
    "CREATE TABLE counts (k text, c int, n counter, PRIMARY KEY (k, c))",
    "CREATE TABLE checked (k text, t timestamp, s int static, v double CHECK v > 0, "
    "m map<text, decimal>, l list<int>, PRIMARY KEY (k, t)) WITH transactional_mode = 'full'",
};
/* These make the stored page, which also has a dropped and an expired cell. */
static const char stored_row[] =
    "UPDATE masked SET v = 'v', hidden = '" SECRET "', gone = '" SECRET "', tags = {'" SECRET "'} "
    "WHERE k = 1 AND c = 1";
static const char expired_row[] =
    "UPDATE masked USING TTL 1 SET w = '" SECRET "' WHERE k = 1 AND c = 2";

static struct model_schema *schema;
static struct base_buf written, stored;
static int64_t now_us = NOW_US - 3600 * INT64_C(1000000), last_timestamp;

/* Ports. */

static int64_t get_now(struct cql_ports *ports)
{
    (void)ports;
    return now_us;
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

static bool is_forbidden(struct base_slice table)
{
    return base_slice_equal(table, BASE_SLICE_LIT("other"));
}

static int check_requirement(void *ctx, const struct cql_requirement *wanted, struct base_err *err)
{
    (void)ctx;
    if (wanted->kind == CQL_REQUIRES_LOGIN ||
        (!is_forbidden(wanted->resource.name) && (wanted->permission == CQL_PERMISSION_SELECT ||
                                                  wanted->permission == CQL_PERMISSION_MODIFY)))
        return BASE_OK;
    return base_err_set(err, BASE_E_UNAUTHORIZED, "denied");
}

static int authorize(struct cql_ports *ports, const struct cql_action *action, struct base_err *err)
{
    (void)ports;
    return cql_check_requirements(action, check_requirement, NULL, err);
}

/* Checks a read that has reached the coordinator. Returns the page of the stored rows for it. */
static struct base_slice admit_read(const struct model_table *table, const struct model_read *cmd)
{
    static const uint8_t empty[] = {MODEL_PAGE_END, 0};
    require(!is_forbidden(table->name) && !cmd->unrepaired_s && cmd->now_s <= NOW_US / 1000000);
    for (size_t i = 0; i < cmd->filter_count; i++)
        require(!model_table_column_by_id(table, cmd->filters[i].column)->mask.len);
    require(!cmd->rank || !model_table_column_by_id(table, cmd->rank->order.column)->mask.len);

    return table->has_masks && !cmd->reversed ? base_buf_view(&stored)
                                              : base_slice(empty, sizeof empty);
}

static enum cql_progress read_page(struct cql_ports *ports, struct cql_read *read)
{
    (void)ports;
    if (read->page)
        *read->page = (struct cql_page){.bytes = admit_read(read->table, read->cmd)};
    else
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
    if (!write->spec.condition.len)
        require(base_buf_put_slice(&written, write->spec.mutations) == BASE_OK);
    require(!write->spec.keeps_timestamps);
    return CQL_DONE;
}

static enum cql_progress transact(struct cql_ports *ports, struct cql_transaction *transaction)
{
    struct model_transaction *t = &transaction->spec;
    (void)ports;
    for (size_t i = 0; i < t->read_count; i++) {
        const struct model_read *cmd = t->reads[i].cmd;
        const struct model_merge_options options = {
            .reversed = cmd->reversed,
            .purge = {.now_s = cmd->now_s, .gc_before_s = INT64_MIN, .purgeable_ts = INT64_MIN}};
        struct model_source *page;
        require(model_page_open_source(admit_read(t->reads[i].table, cmd), cmd->reversed, NULL,
                                       &page, NULL) == BASE_OK &&
                model_merge_open(&page, 1, &options, &t->reads[i].rows, NULL) == BASE_OK);
    }

    transaction->rc = t->decide(t, &transaction->err);
    model_transaction_close_rows(t);
    require(!t->keeps_timestamps && base_buf_put_slice(&written, t->footprint) == BASE_OK);
    return CQL_DONE;
}

/* Executions. */

static struct cql_context get_context(uint8_t id)
{
    return (struct cql_context){
        .schema = schema, .keyspace = BASE_SLICE_LIT("k"), .new_id = {{id, 7}}, .now_us = NOW_US};
}

/* Returns true if the execution succeeds. Its mutations are then in `written`. */
static bool execute(struct base_arena *arena, const struct cql_prepared *prepared)
{
    static const struct cql_port_ops ops = {.timestamp = issue_timestamp,
                                            .now_us = get_now,
                                            .random = get_random,
                                            .authorize = authorize,
                                            .read_next = read_page,
                                            .read_close = close_read,
                                            .write = keep_write,
                                            .transact = transact};
    struct cql_ports ports = {&ops, NULL};
    struct cql_exec exec = {
        .arena = arena, .prepared = prepared, .ports = &ports, .consistency = 1};
    cql_result_init(&exec.result, 16 << 20);
    written.len = 0;
    last_timestamp = now_us - 1000000;

    require(cql_exec_start(&exec) == CQL_DONE && (exec.rc == BASE_OK || exec.err.text[0]));
    const struct base_buf *rows = &exec.result.rows;
    require(!rows->len || !memmem(rows->data, rows->len, SECRET, strlen(SECRET)));

    const bool has_succeeded = exec.rc == BASE_OK;
    if (prepared->executor)
        node_relay_end(&exec, 1);
    cql_result_fini(&exec.result);
    return has_succeeded;
}

static bool run_statement(struct base_arena *arena, struct base_slice text)
{
    const struct cql_context context = get_context(0);
    struct cql_statement *statement;
    struct cql_prepared *prepared;
    return cql_parse(arena, text, &statement, NULL) == BASE_OK &&
           (statement->kind == CQL_INSERT || statement->kind == CQL_UPDATE ||
            statement->kind == CQL_DELETE) &&
           cql_prepare(arena, statement, &context, &prepared, NULL) == BASE_OK &&
           execute(arena, prepared);
}

/* The requests that need a node are only prepared. */
static bool run_request(struct base_arena *arena, struct base_slice request)
{
    const struct node_relay_context context = {.schema = schema};
    const struct cql_prepared *prepared;
    return node_relay_prepare(arena, &context, request, &prepared, NULL) == BASE_OK &&
           request.data[0] != NODE_RELAY_GET_SCHEMA && request.data[0] != NODE_RELAY_AVAILABLE &&
           request.data[0] != NODE_RELAY_LEADER && request.data[0] != NODE_RELAY_CHECK_DROP &&
           execute(arena, prepared);
}

static void change_schema(struct base_arena *arena, const char *text, uint8_t id)
{
    const struct cql_context context = get_context(id);
    struct model_schema *after;
    struct cql_statement *statement;
    struct cql_ddl ddl;
    require(cql_parse(arena, base_slice_str(text), &statement, NULL) == BASE_OK &&
            cql_analyze_ddl(arena, statement, &context, &ddl, NULL) == BASE_OK &&
            model_schema_apply(schema, &ddl.change, &after, NULL) == BASE_OK);
    model_schema_release(schema);
    schema = after;
}

/* Appends the row that a statement writes to the stored page. */
static void store_row(struct base_arena *arena, const char *text)
{
    struct model_mutation m;
    struct base_slice ckey, row;
    require(run_statement(arena, base_slice_str(text)));

    struct base_reader in = base_reader(base_buf_view(&written));
    require(model_mutation_decode(&in, &m) && model_mutation_next_row(&m.rows, &ckey, &row));
    if (!stored.len)
        require(model_page_put_partition(&stored, m.pkey, (struct base_slice){0}) == BASE_OK);
    require(model_page_put_row(&stored, ckey, row) == BASE_OK);
}

static void set_up(struct base_arena *arena)
{
    schema = model_schema_new();
    base_buf_init(&written, SIZE_MAX / 2);
    base_buf_init(&stored, SIZE_MAX / 2);
    for (size_t i = 0; i < BASE_COUNT(prelude); i++)
        change_schema(arena, prelude[i], (uint8_t)i);

    store_row(arena, stored_row);
    store_row(arena, expired_row);
    require(model_page_put_end(&stored, &(struct model_page_end){.rows = 1}) == BASE_OK);
    change_schema(arena, "ALTER TABLE masked DROP gone", 0);
    now_us = NOW_US;
}

/* Checks. */

static void check_row(struct base_arena *arena, const struct model_table *table,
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

static void check_written(struct base_arena *arena)
{
    for (struct base_reader in = base_reader(base_buf_view(&written)); base_reader_left(&in);) {
        struct model_mutation m;
        struct base_slice ckey, row;
        int64_t oldest, newest;
        require(model_mutation_decode(&in, &m) && model_mutation_check(&m) && !m.epoch &&
                model_mutation_get_timestamp_range(&m, &oldest, &newest));

        const struct model_table *table = model_schema_table_by_id(schema, m.table_id);
        require(!is_forbidden(table->name));
        require(!table->options.transactional ||
                newest <= NOW_US + CQL_WRITE_AHEAD_MAX_S * INT64_C(1000000));

        if (m.static_row.len)
            check_row(arena, table, m.static_row);
        while (m.row_count-- && model_mutation_next_row(&m.rows, &ckey, &row))
            check_row(arena, table, row);
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct base_arena arena;
    if (size == 0)
        return 0;
    base_arena_init(&arena);
    if (!schema)
        set_up(&arena);

    if (data[0] < 'A') {
        if (run_request(&arena, base_slice(data, size)))
            check_written(&arena);
    } else if (run_statement(&arena, base_slice(data, size)) && written.len) {
        const uint8_t head[NODE_RELAY_HEAD_LEN + 3] = {NODE_RELAY_WRITE, [NODE_RELAY_HEAD_LEN] = 1};
        struct base_buf request;
        base_buf_init_in_arena(&request, &arena, SIZE_MAX / 2);
        base_buf_add(&request, head, sizeof head);
        base_buf_add_slice(&request, base_buf_view(&written));
        require(base_buf_end(&request) == BASE_OK && run_request(&arena, base_buf_view(&request)));
        check_written(&arena);
    }

    base_arena_fini(&arena);
    return 0;
}
