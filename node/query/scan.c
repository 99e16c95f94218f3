/* Parallel full table scan by token range (node_scan_open() in node/client.h).
 *
 * The token space is split into RANGE_COUNT ranges. Each is a separate statement, "SELECT … WHERE
 * token(key) > ? AND token(key) <= ?", so that aggregates are computed where the rows are. Each
 * worker thread has its own session, takes one range after another, and queues the result pages for
 * the caller. In a standalone store, all of these sessions read the caller's snapshot.
 *
 * Invariants:
 *  1. Workers pause while PAGES_MAX pages per thread are queued, so a slow consumer slows the scan
 *     down instead of increasing memory use.
 *  2. Workers never touch the caller's session, and they end before node_scan_free() returns. */
#include <stdlib.h>

#include "base/clock.h"
#include "base/consistency.h"
#include "cql/cql.h"
#include "cql/exec.h"
#include "model/row/read.h"
#include "model/type/key.h"
#include "node/checked/read_record.h"
#include "node/checked/read_validation.h"
#include "node/client.h"
#include "node/core/core.h"
#include "node/query/query.h"
#include "node/serial/isolation.h"
#include "node/session/session.h"

enum {
    RANGE_COUNT = 128,
    PAGE_ROWS = 1000,
    PAGES_MAX = 2,
    STACK_SIZE = 512 << 10,
    POLL_NS = 20 * 1000000, /* interval of checks for interrupts and rate limits */
};

struct page {
    struct page *next;
    struct base_buf rows; /* length-prefixed JSON rows */
};

struct worker {
    struct node_scan *scan;
    struct node_session *session; /* the thread frees it, or adds it to scan->recorded */
    pthread_t thread;
    int64_t expires_s; /* of the first of the rows that it has read */
};

struct node_scan {
    struct node *node;
    unsigned age;                 /* node->age when opened; detects a fork */
    struct node_session *session; /* the caller's, checked for interrupts */
    struct node_scan_options options;
    struct base_buf text;     /* the statement for one range */
    struct node_query *whole; /* SELECT * of the table as it was when the scan began */
    struct worker workers[NODE_SCAN_JOBS_MAX];
    unsigned thread_count;
    struct page *page; /* the page that the caller is reading */
    struct base_reader rows;
    struct base_mono_ns began;
    atomic_bool stopped;
    /* The caller's transaction may write the table in a cluster, and must then check its rows. */
    bool is_recorded;

    pthread_mutex_t mutex;  /* protects the following fields */
    pthread_cond_t changed; /* a page was queued or taken, or a worker ended */
    struct page *first, **last;
    /* Pages in the queue, running workers, the index of the next unread range, and finished
     * ranges. */
    unsigned page_count, worker_count, part, done;
    uint64_t row_count, size_bytes; /* totals so far */
    int rc;                         /* the first error */
    /* If `is_recorded` is set, the sessions of the workers that have ended, with their digests. */
    struct node_session *recorded[NODE_SCAN_JOBS_MAX];
    unsigned recorded_count;
    struct base_err err;
};

static bool is_stopped(void *ctx)
{
    struct node_scan *scan = ctx;
    return atomic_load(&scan->stopped);
}

/* Worker threads. */

static bool exceeds_rate(uint64_t count, uint64_t per_second, uint64_t elapsed_ns)
{
    return per_second && (double)count > (double)per_second * (double)elapsed_ns / 1e9;
}

/* Returns true if the scan is running and its queue is full or it is ahead of a rate limit. */
static bool must_wait(const struct node_scan *scan)
{
    uint64_t ns = base_clock_mono(scan->node->clock).ns - scan->began.ns;
    return !atomic_load(&scan->stopped) &&
           (scan->page_count >= PAGES_MAX * scan->options.jobs ||
            exceeds_rate(scan->row_count, scan->options.rows_per_second, ns) ||
            exceeds_rate(scan->size_bytes, scan->options.bytes_per_second, ns));
}

static int put_rows(const struct cql_result *result, struct page *page, struct base_err *err)
{
    struct base_buf row;
    size_t at = 0;
    int rc = BASE_OK;
    base_buf_init(&row, SIZE_MAX / 2);
    for (uint32_t i = 0; rc == BASE_OK && i < result->row_count; i++) {
        base_buf_reset(&row);
        rc = node_query_row_json(result, &at, &row, err);
        if (rc == BASE_OK && base_buf_put_bytes(&page->rows, base_buf_view(&row)) != BASE_OK)
            rc = base_err_no_memory(err, "page");
    }
    base_buf_fini(&row);
    return rc;
}

static int enqueue_page(struct node_scan *scan, const struct cql_result *result,
                        struct base_err *err)
{
    struct page *page = result->row_count ? calloc(1, sizeof *page) : NULL;
    if (!page)
        return result->row_count ? base_err_no_memory(err, "page") : BASE_OK;
    base_buf_init(&page->rows, SIZE_MAX / 2);
    int rc = put_rows(result, page, err);
    pthread_mutex_lock(&scan->mutex);
    scan->row_count += result->row_count;
    scan->size_bytes += result->rows.len;
    *scan->last = page;
    scan->last = &page->next;
    scan->page_count++;
    pthread_cond_broadcast(&scan->changed);
    pthread_mutex_unlock(&scan->mutex);
    return rc;
}

/* Executes the statement for token range number `part`, and queues all its pages. */
static int scan_range(struct node_scan *scan, struct node_query *query, unsigned part,
                      struct base_buf *paging_state, struct base_err *err)
{
    uint8_t tokens[2][8];
    int64_t after, upto;
    model_token_get_subrange(part, RANGE_COUNT, &after, &upto);
    base_put_be64(tokens[0], (uint64_t)after);
    base_put_be64(tokens[1], (uint64_t)upto);
    const struct cql_value values[] = {{CQL_VALUE_SET, {tokens[0], 8}},
                                       {CQL_VALUE_SET, {tokens[1], 8}}};

    const uint64_t rate = scan->options.rows_per_second;
    struct node_query_options options = {
        .consistency = scan->options.consistency,
        .serial_consistency = BASE_CL_SERIAL,
        .page_size = rate && rate < PAGE_ROWS ? (int32_t)rate : PAGE_ROWS,
    };

    for (bool more = true; more;) {
        const struct cql_result *result;
        pthread_mutex_lock(&scan->mutex);
        while (must_wait(scan))
            nodei_cond_wait_for(&scan->changed, &scan->mutex, POLL_NS);
        pthread_mutex_unlock(&scan->mutex);
        if (is_stopped(scan))
            return BASE_OK;

        BASE_TRY(node_query_run(query, values, BASE_COUNT(values), &options, &result, err));
        BASE_TRY(enqueue_page(scan, result, err));
        more = result->has_more;
        /* copy the paging state, because the next run frees the result */
        base_buf_reset(paging_state);
        if (more && base_buf_put_slice(paging_state, base_buf_view(&result->paging_state)))
            return base_err_no_memory(err, "page");
        options.paging_state = base_buf_view(paging_state);
    }
    return BASE_OK;
}

/* Takes the next range and returns its index, or RANGE_COUNT if none is left or the scan has
 * ended. `has_finished_range` counts the worker's previous range as done. */
static unsigned take_range(struct node_scan *scan, bool has_finished_range)
{
    pthread_mutex_lock(&scan->mutex);
    scan->done += has_finished_range;
    unsigned part = scan->rc == BASE_OK && !is_stopped(scan) ? scan->part : RANGE_COUNT;
    scan->part += part < RANGE_COUNT;
    pthread_mutex_unlock(&scan->mutex);
    return part;
}

static void *run_worker(void *ctx)
{
    struct worker *worker = ctx;
    struct node_scan *scan = worker->scan;
    struct node_session *session = worker->session;
    struct node_query *query = NULL;
    struct base_buf paging_state;
    struct base_err err = {0};
    base_buf_init(&paging_state, SIZE_MAX / 2);

    node_session_on_interrupt(session, is_stopped, scan);
    session->checked.records_all_reads = scan->is_recorded;
    int rc = node_query_prepare(session, base_buf_view(&scan->text), &query, &err);
    if (rc == BASE_OK)
        nodei_query_ignore_tombstones(query);
    unsigned part = rc == BASE_OK ? take_range(scan, false) : RANGE_COUNT;
    while (rc == BASE_OK && part < RANGE_COUNT) {
        rc = scan_range(scan, query, part, &paging_state, &err);
        part = take_range(scan, rc == BASE_OK);
    }

    node_query_free(query);
    worker->expires_s = nodei_get_expiry(session);
    if (!scan->is_recorded)
        node_session_free(session);
    base_buf_fini(&paging_state);

    pthread_mutex_lock(&scan->mutex);
    if (scan->is_recorded && session)
        scan->recorded[scan->recorded_count++] = session;
    if (scan->rc == BASE_OK && rc != BASE_OK) {
        scan->rc = rc;
        scan->err = err;
    }
    scan->worker_count--;
    pthread_cond_broadcast(&scan->changed);
    pthread_mutex_unlock(&scan->mutex);
    return NULL;
}

/* The caller's thread. */

static void page_free(struct page *page)
{
    if (page)
        base_buf_fini(&page->rows);
    free(page);
}

void node_scan_free(struct node_scan *scan)
{
    if (!scan || scan->age != scan->node->age)
        return; /* the workers exist only in the parent process */
    atomic_store(&scan->stopped, true);
    pthread_mutex_lock(&scan->mutex);
    pthread_cond_broadcast(&scan->changed);
    pthread_mutex_unlock(&scan->mutex);
    while (scan->thread_count) {
        struct worker *worker = &scan->workers[--scan->thread_count];
        pthread_join(worker->thread, NULL);
        nodei_note_expiry(scan->session, false, worker->expires_s);
    }

    for (unsigned i = 0; i < scan->recorded_count; i++) {
        const struct model_table *table = cql_prepared_table(node_query_prepared(scan->whole));
        nodei_adopt_reads(scan->session, scan->recorded[i],
                          table->view ? table->view->table_id : table->id);
        node_session_free(scan->recorded[i]);
    }

    for (struct page *page; (page = scan->first) != NULL;) {
        scan->first = page->next;
        page_free(page);
    }
    page_free(scan->page);
    node_query_free(scan->whole);
    base_buf_fini(&scan->text);
    pthread_cond_destroy(&scan->changed);
    pthread_mutex_destroy(&scan->mutex);
    free(scan);
}

/* Builds the statement for one range. The caller's selection and condition are inserted verbatim
 * and validated later as CQL. */
static int build_range_statement(struct node_scan *scan, const struct model_table *table)
{
    const struct node_scan_options *o = &scan->options;
    struct base_buf *text = &scan->text;
    base_buf_addf(text, "SELECT %.*s FROM ", BASE_SLICE_ARG(o->selected));
    base_buf_record(text, cql_put_identifier(table->keyspace, text));
    base_buf_add_u8(text, '.');
    base_buf_record(text, cql_put_identifier(table->name, text));
    for (int end = 0; end < 2; end++) {
        for (size_t i = 0; i < table->partition_key_count; i++) {
            base_buf_add_str(text, i ? ", " : end ? " AND token(" : " WHERE token(");
            base_buf_record(text, cql_put_identifier(table->columns[i].name, text));
        }
        base_buf_add_str(text, end ? ") <= ?" : ") > ?");
    }
    if (o->condition.len)
        base_buf_addf(text, " AND %.*s ALLOW FILTERING", BASE_SLICE_ARG(o->condition));
    return base_buf_end(text);
}

/* Resolves the table and validates the statement before the workers start. */
static int prepare(struct node_scan *scan, struct base_err *err)
{
    const struct base_slice name = scan->options.table;
    struct node_query *query;
    struct base_buf text;

    base_buf_init(&text, SIZE_MAX / 2);
    int rc = base_buf_printf(&text, "SELECT * FROM %.*s", BASE_SLICE_ARG(name));
    if (rc != BASE_OK)
        return base_err_no_memory(err, "scan");
    rc = node_query_prepare(scan->session, base_buf_view(&text), &scan->whole, err);
    base_buf_fini(&text);
    BASE_TRY(rc);

    const struct model_table *table = cql_prepared_table(node_query_prepared(scan->whole));
    BASE_TRY(table
                 ? build_range_statement(scan, table)
                 : base_err_set(err, BASE_E_INVALID, "%.*s is not a table", BASE_SLICE_ARG(name)));

    BASE_TRY(nodei_reject_unvalidated_read(scan->session, table, "ringlet_scan", err));
    bool has_written = false;
    BASE_TRY(nodei_txn_has_written(scan->session, table->view ? table->view->table_id : table->id,
                                   &has_written, err));
    if (has_written)
        return base_err_set(err, BASE_E_INVALID,
                            "ringlet_scan would not see this transaction's writes to %.*s: commit "
                            "first, or read the table with SELECT and allow_filtering",
                            BASE_SLICE_ARG(name));

    /* The statement is prepared once here, so that its errors are reported at once. */
    BASE_TRY(node_query_prepare(scan->session, base_buf_view(&scan->text), &query, err));
    node_query_free(query);

    if (node_txn_get_protection(scan->session, NULL) != NODE_PROTECT_RECORD)
        return BASE_OK;

    /* The workers make the reads. This only enters the table in the transaction's record. */
    struct model_read cmd = {.table_id = table->id};
    struct nodei_recorder *recorder;
    rc = nodei_begin_recording(scan->session, table, &cmd, scan->options.consistency, 0, NULL,
                               &recorder, err);
    scan->is_recorded = recorder != NULL;
    nodei_recorder_free(recorder);
    return rc;
}

static int start_worker(struct node_scan *scan, struct worker *worker, struct base_err *err)
{
    const struct model_table *table = cql_prepared_table(node_query_prepared(scan->whole));

    worker->scan = scan;
    BASE_TRY(node_session_new(scan->node, &worker->session, err));
    int rc = node_session_share_snapshot(scan->session, table, worker->session, err);

    pthread_mutex_lock(&scan->mutex);
    if (rc == BASE_OK)
        rc =
            node_thread_start(&worker->thread, "ringlet-scan", STACK_SIZE, run_worker, worker, err);
    scan->worker_count += rc == BASE_OK;
    pthread_mutex_unlock(&scan->mutex);

    if (rc != BASE_OK)
        node_session_free(worker->session);
    return rc;
}

/* Fewer workers suffice if there are no resources for all of them. */
static int start_workers(struct node_scan *scan, struct base_err *err)
{
    BASE_TRY(start_worker(scan, &scan->workers[0], err));

    scan->thread_count = 1;
    while (scan->thread_count < scan->options.jobs &&
           start_worker(scan, &scan->workers[scan->thread_count], &(struct base_err){0}) == BASE_OK)
        scan->thread_count++;
    return BASE_OK;
}

int node_scan_open(struct node_session *session, const struct node_scan_options *options,
                   struct node_scan **out, struct base_err *err)
{
    struct node_scan *scan = calloc(1, sizeof *scan);
    *out = NULL;
    if (!scan)
        return base_err_no_memory(err, "scan");

    scan->node = node_session_node(session);
    scan->age = scan->node->age;
    scan->session = session;
    scan->options = *options;
    scan->last = &scan->first;
    scan->began = base_clock_mono(scan->node->clock);
    base_buf_init(&scan->text, SIZE_MAX / 2);
    pthread_mutex_init(&scan->mutex, NULL);
    pthread_cond_init(&scan->changed, NULL);

    int rc = options->jobs && options->jobs <= NODE_SCAN_JOBS_MAX
                 ? prepare(scan, err)
                 : base_err_set(err, BASE_E_INVALID, "jobs must be between 1 and %d",
                                NODE_SCAN_JOBS_MAX);
    if (rc == BASE_OK)
        rc = start_workers(scan, err);

    if (rc == BASE_OK)
        *out = scan;
    else
        node_scan_free(scan);
    return rc;
}

/* Waits for the next page and stores it in scan->page, which is NULL at the end of the scan. */
static int take_page(struct node_scan *scan, struct base_err *err)
{
    int rc = BASE_OK;

    page_free(scan->page);
    scan->page = NULL;

    pthread_mutex_lock(&scan->mutex);
    while (rc == BASE_OK && scan->rc == BASE_OK && !scan->first && scan->worker_count) {
        nodei_cond_wait_for(&scan->changed, &scan->mutex, POLL_NS);
        /* Release the mutex, because the interrupt check may call into the host application, which
         * takes its own locks. */
        pthread_mutex_unlock(&scan->mutex);
        if (nodei_interrupted(scan->session))
            rc = base_err_set(err, BASE_E_INTERRUPTED, "interrupted");
        pthread_mutex_lock(&scan->mutex);
    }

    if (rc == BASE_OK && scan->rc != BASE_OK) {
        rc = scan->rc;
        base_err_copy(err, &scan->err);
    } else if (rc == BASE_OK && scan->first) {
        scan->page = scan->first;
        scan->first = scan->page->next;
        if (!scan->first)
            scan->last = &scan->first;
        BASE_ASSERT(scan->page_count > 0);
        scan->page_count--;
        scan->rows = base_reader(base_buf_view(&scan->page->rows));
        pthread_cond_broadcast(&scan->changed);
    }
    pthread_mutex_unlock(&scan->mutex);

    /* The ranges are separate statements, and none of them notices a change since another ran. */
    return rc == BASE_OK ? nodei_query_check_table(scan->whole, !scan->page, err) : rc;
}

int node_scan_next(struct node_scan *scan, struct base_slice *row, double *done,
                   struct base_err *err)
{
    *row = (struct base_slice){0};
    if (scan->age != scan->node->age)
        return base_err_set(err, BASE_E_CLOSED,
                            "this statement began before the process was forked: run it again");
    if (!base_reader_left(&scan->rows))
        BASE_TRY(take_page(scan, err));
    if (!scan->page)
        return BASE_OK;
    pthread_mutex_lock(&scan->mutex);
    *done = (double)scan->done / (double)RANGE_COUNT;
    pthread_mutex_unlock(&scan->mutex);
    bool found = base_get_bytes(&scan->rows, row);
    BASE_ASSERT(found);
    return BASE_OK;
}
