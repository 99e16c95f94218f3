/* Presents the pages of a SELECT as a session's row stream. A read holds one connection while it
 * waits for a page, and the reads of a session can wait concurrently (reads_ahead in backend.c).
 * From the second page on, the next page is prefetched before the current one is processed.
 *
 * Reads are idempotent. If a connection breaks, the page is requested again on another one. */
#include <stdlib.h>

#include "features/driver/client/server_error.h"
#include "features/driver/driver_private.h"
#include "model/schema/mask.h"
#include "model/type/key.h"
#include "node/backend/backend.h"
#include "node/client.h"
#include "node/os/host.h"
#include "node/session/outcome.h"
#include "node/session/sync.h"

#define PAGE_ROWS 5000
#define INDEX_WAIT_NS UINT64_C(10000000000)

/* The state of one read. */
struct foreign_pages {
    struct node_pages pages;
    struct driveri_client *foreign;
    const struct model_table *table;
    struct model_read cmd;
    struct driveri_selection selection;
    struct driveri_statement statement;
    struct driveri_request_options options;
    struct driveri_select_position select_position; /* position of the next SELECT */
    struct driveri_select_position latest_position; /* position of the latest SELECT */
    struct driveri_select_limits limits;
    int32_t page_size_max;
    struct driveri_pooled *conn; /* connection with a pending page request, or NULL */
    bool has_received_page;      /* the first page has been received */
    bool reads_masked_column;
    uint64_t verified_epoch; /* of a schema that agrees with `selection`, or 0 */
    struct base_arena arena, response_arena;
    /* For driveri_next(), which returns rows without converting them: */
    struct base_reader direct_rows; /* remaining rows of the current page */
    struct cql_result_info result;  /* that page */
    struct cql_value *cells;
    struct base_slice *values; /* indexed by column id */
    bool more;                 /* another page follows */
    struct base_buf paging_state;
    struct driveri_page rows;
};

static struct foreign_pages *foreign_pages_of(struct node_pages *pages)
{
    return BASE_CONTAINER(pages, struct foreign_pages, pages);
}

static int fail_altered(struct base_err *err)
{
    return base_err_set(err, BASE_E_STALE,
                        "the table was altered concurrently; run the statement again");
}

/* Requests the next page of the current SELECT, or the first page of the next SELECT, without
 * waiting. */
static int request_page(struct node_pages *pages, struct base_err *err)
{
    struct foreign_pages *p = foreign_pages_of(pages);
    if (p->conn)
        return BASE_OK; /* already requested */
    p->options.paging_state = (struct base_slice){0};
    if (p->options.page_size > (int32_t)p->limits.page_rows)
        p->options.page_size = (int32_t)p->limits.page_rows;
    if (p->paging_state.len) {
        p->options.paging_state = base_buf_view(&p->paging_state);
    } else {
        driveri_statement_reset(&p->statement);
        p->latest_position = p->select_position;
        BASE_TRY(driveri_put_select(&p->statement, p->table, &p->cmd, &p->selection, &p->limits,
                                    &p->select_position, err));
    }
    return driveri_send(p->foreign, &p->statement, &p->options, &p->conn, err);
}

/* Returns true if a multi-partition result did not fit in one page, and then rewinds to repeat the
 * SELECT with fewer partitions. The server does not return these partitions in token order, so they
 * must arrive in one page to be sorted. */
static bool shrink_if_paged(struct foreign_pages *p, const struct driver_reply *reply)
{
    if (p->select_position.key_count < 2 || !reply->result.has_more)
        return false;
    p->select_position.keys_max = (p->select_position.key_count + 7) / 8;
    p->select_position.keys = p->latest_position.keys;
    return true;
}

/* Returns true if a guardrail has refused the request and a changed one may pass. If the request
 * was for the first page of a SELECT, rewinds so that the SELECT is built again. */
static bool adapt_to_guardrail(struct foreign_pages *p, const struct base_err *refusal)
{
    if (!driveri_learn_guardrail(p->foreign, base_err_text(refusal), &p->limits))
        return false;
    if (!p->paging_state.len)
        p->select_position = p->latest_position;
    return true;
}

/* Marks the selected columns that are masked in the newest schema, and refuses to read their masks.
 * If a page has arrived, returns STALE for a column that was not masked when it was requested. */
static int check_masks(struct foreign_pages *p, bool has_page, struct base_err *err)
{
    struct model_schema *schema = node_schema(p->foreign->node);
    const struct model_table *table = model_schema_table_by_id(schema, p->table->id);
    const struct model_table *owner =
        table && table->has_masks ? model_mask_get_owner(schema, table) : NULL;

    int rc = BASE_OK;
    for (size_t i = 0; owner && i < p->selection.count; i++) {
        struct driveri_selected *item = &p->selection.items[i];
        const struct model_column *column = model_table_column(table, item->column->name);
        if (item->is_masked || !column || !column->mask.len)
            continue;
        item->is_masked = p->reads_masked_column = true;
        if (has_page)
            rc = fail_altered(err);
    }

    if (rc == BASE_OK && owner && p->reads_masked_column)
        rc = driveri_check_unmasked(p->foreign, p->options.session, owner, has_page, err);
    model_schema_release(schema);
    return rc;
}

/* Returns STALE if the table's key or a selected column has changed since the read began. The
 * server would continue the read in a table that has replaced this one, and a page does not state
 * the types of its values. Apache Cassandra sends no event for a TRUNCATE, so the last of several
 * pages does not rely on the schema's lease. */
static int check_selection(struct foreign_pages *p, bool has_more, struct base_err *err)
{
    struct node *node = p->foreign->node;
    BASE_TRY(
        driveri_refresh_schema(node, p->options.session, p->paging_state.len && !has_more, err));
    if (p->has_received_page)
        BASE_TRY(node_check_table_intact(node, p->table, p->cmd.epoch, err));
    if (p->reads_masked_column || node_schema_epoch(node) != p->verified_epoch)
        BASE_TRY(check_masks(p, true, err));
    if (BASE_LIKELY(node_schema_epoch(node) == p->verified_epoch))
        return BASE_OK;

    struct model_schema *schema = node_schema(node);
    const struct model_table *table = model_schema_table_by_id(schema, p->table->id);
    bool is_same = table != NULL;
    for (size_t i = 0; is_same && i < p->selection.count; i++) {
        const struct model_column *selected = p->selection.items[i].column;
        const struct model_column *current = model_table_column(table, selected->name);
        is_same = current && model_type_equal(current->type, selected->type);
    }

    p->verified_epoch = is_same ? schema->epoch : 0;
    model_schema_release(schema);
    return is_same ? BASE_OK : fail_altered(err);
}

static bool is_interrupted(void *session)
{
    return node_interrupted(session);
}

/* Returns true, after a wait, if a read may have failed because its index is still being built. */
static bool await_index(const struct foreign_pages *p, int rc, const struct driver_reply *reply,
                        struct node_backoff *retries)
{
    const struct cql_error *error = &reply->error;
    return rc == BASE_E_TIMEOUT && p->cmd.filter_count && reply->is_error &&
           error->code == CQL_ERROR_READ_FAILURE &&
           !(error->failure_map_count &&
             error->failure_map->reason == CQL_FAILED_TOO_MANY_TOMBSTONES) &&
           node_back_off(retries, INDEX_WAIT_NS, is_interrupted,
                         (void *)(uintptr_t)p->options.session);
}

/* Receives the requested page and may prefetch the next one. *reply is valid until the next
 * call. */
static int receive_page(struct foreign_pages *p, struct driver_reply *reply, struct base_err *err)
{
    struct node_backoff retries = {0};
    int rc = BASE_E_CLOSED;
    for (size_t tries = 0; rc == BASE_E_CLOSED && tries <= p->foreign->location->endpoint_count;
         tries++) {
        base_arena_reset(&p->response_arena);
        reply->is_error = false;
        rc =
            p->conn ? BASE_OK : driveri_send(p->foreign, &p->statement, &p->options, &p->conn, err);
        if (rc == BASE_OK)
            rc = driveri_receive(p->foreign, p->conn, &p->statement, &p->options,
                                 &p->response_arena, reply, err);
        p->conn = NULL;

        /* A request that was adapted to the server's limits is sent again. CLOSED makes the loop
         * repeat. */
        if ((rc == BASE_OK && shrink_if_paged(p, reply)) ||
            (rc == BASE_E_INVALID && adapt_to_guardrail(p, err))) {
            rc = request_page(&p->pages, err);
            if (rc == BASE_OK)
                rc = BASE_E_CLOSED;
            tries = 0;
            continue;
        }
        if (await_index(p, rc, reply, &retries) ||
            driveri_shrink_failed_page(rc, reply, &p->options.page_size)) {
            rc = BASE_E_CLOSED;
            tries = 0;
        }
        if (rc == BASE_E_OVERLOADED && node_await_retry(p->options.session, &retries)) {
            base_err_clear(err);
            rc = BASE_E_CLOSED;
            tries = 0;
        }
    }

    if (rc == BASE_E_CLOSED)
        rc = base_err_wrap(err, BASE_E_UNAVAILABLE, "connection lost");
    if (rc == BASE_OK)
        rc = check_selection(p, reply->result.has_more, err);

    base_buf_reset(&p->paging_state);
    if (rc == BASE_OK && reply->result.has_more &&
        base_buf_put_slice(&p->paging_state, reply->result.paging_state) != BASE_OK)
        rc = base_err_no_memory(err, "result page");

    /* The rows that have made a page shrink may soon end. */
    if (rc == BASE_OK && p->options.page_size < p->page_size_max)
        p->options.page_size += 1 + (p->options.page_size - 1) / 4;
    if (p->options.page_size > p->page_size_max)
        p->options.page_size = p->page_size_max;
    if (rc == BASE_OK && p->has_received_page && p->paging_state.len)
        rc = request_page(&p->pages, err);

    p->has_received_page = true;
    p->more = p->paging_state.len || p->select_position.slice ||
              base_reader_left(&p->select_position.keys);
    return rc;
}

/* Receives the requested page and converts it to the format of model/page/page.h. If the slices of
 * a partition held no row and its static row is needed, schedules one more SELECT for that. */
static int take_page(struct node_pages *pages, struct base_slice *page, bool *more,
                     struct base_err *err)
{
    struct foreign_pages *p = foreign_pages_of(pages);
    struct driver_reply reply;
    int rc = receive_page(p, &reply, err);
    p->rows.now_s = node_now_s(p->foreign->node);
    if (rc == BASE_OK)
        rc = driveri_page_convert(&p->rows, &reply.result, err);
    if (rc == BASE_OK && !p->more && p->cmd.pkey.len && !p->rows.has_partition &&
        !p->select_position.fetches_static_row &&
        driveri_select_needs_static_row(p->table, &p->cmd))
        p->more = p->select_position.fetches_static_row = true;
    *page = base_buf_view(&p->rows.page);
    *more = p->more;
    return rc;
}

/* Sets *possible if the server's values can be returned without conversion, and prepares for that.
 * The read must cover one whole partition, with nothing to merge or filter. */
static int try_direct_values(struct foreign_pages *p, bool *possible, struct base_err *err)
{
    const struct model_table *table = p->table;
    const struct model_read *cmd = &p->cmd;
    *possible = cmd->values && cmd->pkey.len && !cmd->no_index && !cmd->times &&
                !cmd->filter_count && table->clustering_count && !table->static_count &&
                cmd->slices.count == 1 && !cmd->slices.ranges[0].lo.len &&
                !cmd->slices.ranges[0].hi.len;
    if (!*possible)
        return BASE_OK;

    p->direct_rows = (struct base_reader){0};
    p->cells = base_arena_alloc(&p->arena, p->selection.cell_count * sizeof *p->cells);
    p->values = base_arena_zalloc(&p->arena, table->next_column_id * sizeof *p->values);
    if (!p->cells || !p->values)
        return base_err_no_memory(err, "read");

    size_t n = table->partition_key_count;
    struct base_slice *parts = base_arena_alloc(&p->arena, n * sizeof *parts);
    struct base_buf key;
    base_buf_init_in_arena(&key, &p->arena, MODEL_PKEY_LEN_MAX);
    if (!parts)
        return base_err_no_memory(err, "read");
    BASE_TRY(model_pkey_decode(cmd->pkey, &key, err));
    BASE_TRY(model_pk_split(base_buf_view(&key), parts, n, err));
    for (size_t i = 0; i < n; i++)
        p->values[table->columns[i].id] = parts[i];
    return BASE_OK;
}

int driveri_next(struct node_stream *stream, struct model_live_row *out, struct base_err *err)
{
    struct foreign_pages *p = foreign_pages_of(stream->pages);
    const struct driveri_selection *selection = &p->selection;
    *out = (struct model_live_row){0};
    while (!cql_next_row(&p->direct_rows, p->cells, selection->count)) {
        struct driver_reply reply;
        if (!p->pages.is_page_requested && !p->more)
            return BASE_OK;

        int rc = p->conn ? BASE_OK : request_page(&p->pages, err);
        if (rc == BASE_OK)
            rc = receive_page(p, &reply, err);
        p->pages.is_page_requested = rc == BASE_E_INTERRUPTED;
        BASE_TRY(rc);

        if (reply.result.kind != CQL_RESULT_ROWS || reply.result.column_count != selection->count)
            return fail_altered(err);
        p->direct_rows = base_reader(reply.result.rows);
        p->result = reply.result;
        p->pages.received_at = ++*p->pages.clock;
    }

    for (size_t i = 0; i < selection->count; i++)
        p->values[selection->items[i].column->id] = p->cells[i].bytes;
    out->pkey = p->cmd.pkey;
    out->values = p->values;
    return BASE_OK;
}

struct base_slice driveri_convert_page(struct node_stream *stream)
{
    struct foreign_pages *p = foreign_pages_of(stream->pages);
    if (!base_reader_left(&p->direct_rows) ||
        driveri_page_convert(&p->rows, &p->result, NULL) != BASE_OK)
        return (struct base_slice){0};
    return base_buf_view(&p->rows.page);
}

static void close_pages(struct node_pages *pages)
{
    struct foreign_pages *p = foreign_pages_of(pages);
    if (p->conn)
        driveri_connection_release(p->foreign, p->conn);
    p->conn = NULL;
    base_arena_reset(&p->response_arena);
}

static void free_pages(struct node_pages *pages)
{
    struct foreign_pages *p = foreign_pages_of(pages);
    driveri_statement_fini(&p->statement);
    driveri_page_fini(&p->rows);
    base_buf_fini(&p->paging_state);
    base_arena_fini(&p->arena);
    base_arena_fini(&p->response_arena);
    free(p);
}

static const struct node_pages_ops pages_ops = {request_page, take_page, close_pages, free_pages};

static struct foreign_pages *pages_new(struct node *node)
{
    struct foreign_pages *p = calloc(1, sizeof *p);
    if (!p)
        return NULL;
    node_pages_init(&p->pages, &pages_ops);
    p->foreign = node->foreign;
    driveri_statement_init(&p->statement);
    driveri_page_init(&p->rows);
    base_buf_init(&p->paging_state, 1u << 20);
    base_arena_init(&p->arena);
    base_arena_init(&p->response_arena);
    return p;
}

/* Chooses the selection and requests the first page. Servers before Cassandra 5.0 reject WRITETIME
 * and TTL of a multi-cell column when the statement is prepared. The read is then repeated without
 * them, and the elements have MODEL_TS_UNKNOWN. */
static int request_first_page(struct foreign_pages *p, struct base_err *err)
{
    const struct driveri_select_position start = p->select_position;
    const bool element_times = p->cmd.times && !atomic_load(&p->foreign->lacks_element_times);
    if (driveri_select_columns(&p->arena, p->table, &p->cmd, element_times, &p->selection) !=
        BASE_OK)
        return base_err_no_memory(err, "read");
    if (p->table->has_masks)
        BASE_TRY(check_masks(p, false, err));

    struct base_err failure = {0};
    int rc = request_page(&p->pages, &failure);
    if (rc == BASE_OK)
        return rc;
    if (rc != BASE_E_INVALID || !element_times ||
        driver_classify_error(failure.text, NULL) != DRIVER_ERROR_ELEMENT_TIMES) {
        base_err_copy(err, &failure);
        return rc;
    }

    atomic_store(&p->foreign->lacks_element_times, true);
    p->select_position = start;
    return request_first_page(p, err);
}

/* Starts a read and requests its first page. Reuses the state of the stream's previous read. */
static int open_pages(struct node_session *session, const struct model_table *table,
                      const struct model_read *cmd, int consistency, struct node_stream *stream,
                      struct base_err *err)
{
    struct foreign_pages *p =
        stream->pages ? foreign_pages_of(stream->pages) : pages_new(node_session_node(session));
    if (!p)
        return base_err_no_memory(err, "read");
    stream->pages = &p->pages;

    base_arena_reset(&p->arena);
    base_buf_reset(&p->paging_state);
    p->table = table;
    p->cmd = *cmd;
    p->limits = driveri_get_select_limits(p->foreign);
    p->has_received_page = p->reads_masked_column = false;
    p->verified_epoch = 0;

    p->rows.has_partition = false;
    p->rows.table = table;
    p->rows.cmd = &p->cmd;
    p->rows.selection = &p->selection;

    bool has_small_limit = !cmd->filter_count && cmd->row_limit && cmd->row_limit < PAGE_ROWS;
    p->options = (struct driveri_request_options){
        .consistency = consistency,
        .page_size = has_small_limit ? (int32_t)cmd->row_limit : PAGE_ROWS,
        .session = session};
    const unsigned page_rows = node_session_policy(session)->page_rows;
    if (page_rows && page_rows < (unsigned)p->options.page_size)
        p->options.page_size = (int32_t)page_rows;
    p->page_size_max = p->options.page_size;

    BASE_TRY(driveri_find_candidates(p->foreign, table, &p->cmd, p->options, &p->arena, err));
    p->select_position = (struct driveri_select_position){
        .keys = base_reader(p->cmd.row_keys),
        .keys_max = DRIVERI_KEYS_AHEAD,
        .selects_one_row = p->cmd.row_keys.len > cmd->row_keys.len &&
                           table->partition_key_count + table->clustering_count > 1};

    BASE_TRY(request_first_page(p, err));
    node_pages_begin(&p->pages, cmd->reversed);
    return try_direct_values(p, &stream->values, err);
}

int driveri_read(struct node_session *session, const struct model_table *table,
                 struct model_read *cmd, int consistency, struct node_stream *stream,
                 struct base_err *err)
{
    if (stream->txn)
        BASE_TRY(driveri_check_buffered_writes(session, err));
    return node_pages_read(session, table, cmd, consistency, stream, open_pages, err);
}
