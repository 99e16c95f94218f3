/* Finds the candidates of a vector search with ORDER BY … ANN OF.
 *
 * Apache Cassandra asks a single replica for such a query, so only keys are selected. read.c then
 * reads those rows at the statement's consistency level, and a stale replica cannot bring back an
 * old vector. Fewer rows than the rank limit may remain, and the reader must then repeat the read
 * without one. */
#include "base/consistency.h"
#include "features/driver/client/server_error.h"
#include "features/driver/driver_private.h"
#include "model/row/rank.h"
#include "node/os/host.h"
#include "node/session/outcome.h"

#define ANN_LIMIT_MAX 1000u /* Apache Cassandra's default */

static bool can_use_index(const struct model_table *table, const struct model_read *cmd)
{
    const struct model_rank_limit *rank = cmd->rank;
    if (!rank || !model_order_is_approximate(&rank->order) || rank->count > ANN_LIMIT_MAX ||
        cmd->no_index || cmd->reversed || cmd->row_keys.len || cmd->slices.count != 1 ||
        (cmd->pkey.len && !table->clustering_count))
        return false;
    const struct model_index *index = model_index_find_vector(table, rank->order.column);
    return index && index->metric == rank->order.nearest->metric &&
           model_table_column_by_id(table, index->column)->kind == MODEL_COLUMN_REGULAR &&
           driveri_has_only_attached_filters(table, cmd);
}

static int put_query(struct driveri_statement *s, const struct driveri_page *keys, int32_t limit,
                     struct base_arena *arena, struct base_err *err)
{
    const struct driveri_select_limits limits = {.in_values = 1};
    const struct model_order *order = &keys->cmd->rank->order;
    struct driveri_select_position position = {.is_search = true};
    struct base_buf query;
    base_buf_init_in_arena(&query, arena, order->nearest->dimensions * sizeof(float));
    model_nearest_add_query(order->nearest, &query);
    BASE_TRY(
        driveri_put_select(s, keys->table, keys->cmd, keys->selection, &limits, &position, err));
    driveri_put_text(s, " ORDER BY ");
    driveri_put_name(s, model_table_column_by_id(keys->table, order->column)->name);
    driveri_put_text(s, " ANN OF ");
    driveri_put_value(s, base_buf_view(&query), false);
    driveri_put_text(s, " LIMIT ");
    driveri_put_int(s, limit);
    return base_buf_end(&query) == BASE_OK && s->rc == BASE_OK ? BASE_OK
                                                               : base_err_no_memory(err, "search");
}

/* Runs the query, at ONE if the server refuses the level of `options`. */
static int run_query(struct driveri_client *f, const struct driveri_statement *s,
                     struct driveri_request_options options, struct base_arena *arena,
                     struct driver_reply *reply, struct base_err *err)
{
    struct node_backoff retries = {0};
    int rc = BASE_E_CLOSED;
    if (atomic_load(&f->searches_at_one))
        options.consistency = BASE_CL_ONE;
    for (size_t tries = 0; rc == BASE_E_CLOSED && tries <= f->location->endpoint_count; tries++) {
        struct driveri_pooled *conn;
        rc = driveri_send(f, s, &options, &conn, err);
        if (rc == BASE_OK)
            rc = driveri_receive(f, conn, s, &options, arena, reply, err);
        if (rc == BASE_E_OVERLOADED && node_await_retry(options.session, &retries)) {
            base_err_clear(err);
            rc = BASE_E_CLOSED;
            tries = 0;
        }
    }
    if (rc == BASE_E_INVALID && options.consistency != BASE_CL_ONE &&
        driver_classify_error(base_err_text(err), NULL) == DRIVER_ERROR_SEARCH_LEVEL) {
        atomic_store(&f->searches_at_one, true);
        return run_query(f, s, options, arena, reply, err);
    }
    return rc == BASE_E_CLOSED ? base_err_wrap(err, BASE_E_UNAVAILABLE, "connection lost") : rc;
}

/* Appends the distinct keys of the result's rows to `out`, in the format of model_read.row_keys. */
static int list_keys(struct driveri_page *keys, const struct cql_result_info *result,
                     struct base_arena *arena, struct base_buf *out, struct base_err *err)
{
    const size_t count = keys->selection->count;
    struct model_top sorted = {.count_max = ANN_LIMIT_MAX, .bytes_max = SIZE_MAX};
    struct cql_value *cells = base_arena_alloc(arena, count * sizeof *cells);
    if (result->kind != CQL_RESULT_ROWS || result->column_count != count)
        return base_err_set(err, BASE_E_CORRUPT, "the server returned other columns than selected");
    int rc = cells ? BASE_OK : BASE_E_NOMEM;
    for (struct base_reader in = base_reader(result->rows);
         rc == BASE_OK && cql_next_row(&in, cells, count);) {
        rc = driveri_page_encode_key(keys, cells, err);
        if (rc == BASE_OK)
            rc = model_top_add(&sorted, base_buf_view(&keys->pkey), NULL);
    }
    if (rc == BASE_OK)
        rc = model_top_put_row_keys(&sorted, out);
    model_top_clear(&sorted);
    return base_err_explain(err, rc, "search");
}

int driveri_find_candidates(struct driveri_client *f, const struct model_table *table,
                            struct model_read *cmd, struct driveri_request_options options,
                            struct base_arena *arena, struct base_err *err)
{
    if (!can_use_index(table, cmd))
        return BASE_OK;

    struct driveri_selection selection = {.count =
                                              table->partition_key_count + table->clustering_count,
                                          .key_count = table->partition_key_count};
    selection.items = base_arena_zalloc(arena, selection.count * sizeof *selection.items);
    if (!selection.items)
        return base_err_no_memory(err, "search");
    for (size_t i = 0; i < selection.count; i++)
        selection.items[i].column = &table->columns[i];

    /* A quarter more makes up for rows that turn out to be deleted. */
    const uint32_t wanted = cmd->rank->count * cmd->rank->order.nearest->effort * 5 / 4 + 1;
    options.page_size = (int32_t)(wanted < ANN_LIMIT_MAX ? wanted : ANN_LIMIT_MAX);

    struct driveri_statement statement;
    struct driveri_page keys;
    struct driver_reply reply;
    struct base_buf list;
    driveri_statement_init(&statement);
    driveri_page_init(&keys);
    keys.table = table;
    keys.cmd = cmd;
    keys.selection = &selection;
    base_buf_init_in_arena(&list, arena, INT32_MAX);

    int rc = put_query(&statement, &keys, options.page_size, arena, err);
    if (rc == BASE_OK)
        rc = run_query(f, &statement, options, arena, &reply, err);
    if (rc == BASE_OK)
        rc = list_keys(&keys, &reply.result, arena, &list, err);
    driveri_page_fini(&keys);
    driveri_statement_fini(&statement);

    if (rc == BASE_OK)
        cmd->row_keys = base_buf_view(&list);
    if (rc != BASE_E_INVALID)
        return rc;
    base_err_clear(err); /* the server cannot combine ANN OF with these restrictions */
    return BASE_OK;
}
