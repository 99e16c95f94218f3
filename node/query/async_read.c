/* CQL reads on the cluster's event loop (node/query/async.h). Fetches pages from the coordinator
 * and returns their rows, or batches where the pages have columnar blocks.
 *
 * Invariants:
 *  1. A read requests one page at a time, after it has consumed the previous one. The memory of up
 *     to SPARE_MAX closed reads is kept for reuse.
 *  2. A row or a batch points into its page, which stays valid until the next call.
 *  3. A client's read waits for memory before its first page and may yield to other reads between
 *     rows and batches (node/cluster/read_admission.h). Internal reads do neither.
 *  4. A read that waits for other clients until its timeout fails with OVERLOADED.
 *  5. A reservation rests on an estimate, which can be far too low, so it also limits the size of
 *     the pages. That limit never splits the first page of a partition, which the client must see
 *     as of one instant. The read restarts instead, and waits for the memory of a full page. */
#include "node/query/async.h"

#include <unistd.h>

#include "model/columnar/vectors.h"
#include "model/page/page.h"
#include "node/backend/backends.h"
#include "node/client.h"
#include "node/cluster/cluster.h"
#include "node/query/query.h"
#include "node/system/system.h"
#include "replication/replication.h"

/* Merging and consuming a page of this many small rows occupies the loop for well under 1 ms. */
#define PAGE_ROWS 1000
/* The rows of a page after one that had mostly columnar blocks, whose rows cost much less. */
#define BLOCK_PAGE_ROWS 8000
#define SPARE_MAX 64
enum { PAGE_ESTIMATE_MAX = 1 << 20, SPARE_PAGE_MAX = 256 << 10 };
enum { SMALL_PAGE_GUESS = 4 << 10, PAGE_LIMIT_MIN = 16 << 10 };

struct nodei_loop_read {
    struct nodei_loop_read *next; /* in the free list */
    struct node_client *client;
    struct cql_read *read; /* the CQL executor's request, which receives the rows */
    struct repl_read repl; /* the read at the coordinator */
    struct model_read cmd; /* for the coordinator; `rows` applies the limits */
    struct model_rows rows;
    struct model_source *merge;      /* reused across pages and reads */
    struct nodei_read_ticket ticket; /* this read's state in read admission */
    struct net_timer wait_timer;     /* armed while the read waits for admission */
    size_t estimate;                 /* the bytes for which the read was admitted */
    bool has_expired;                /* the read was not admitted before its timeout */
    bool is_started;                 /* the read has been started at the coordinator */
    bool rows_open;
    bool wants_page;    /* the next step is to request a page */
    bool follows_batch; /* the last result was a batch, and the clock has not been checked since */
    bool is_page_pending; /* a page was requested and has not been opened yet */
    /* `in_call` is set while a page is being requested, and `completed` once that page has
     * arrived. */
    bool in_call, completed;
};

/* Returns whether the next page may have a size limit. A limit cannot shorten a single row or a
 * ranked page. Unless tombstones are counted, the coordinator continues past a page without live
 * rows, so was_split() would not see it. */
static bool can_limit_page(const struct nodei_loop_read *r)
{
    return r->ticket.reader && r->read->may_restart && r->repl.page_rows_max > 1 && !r->cmd.rank &&
           r->cmd.tombstones;
}

/* Estimates the size of the next page in bytes from the table's average row size. A read of one
 * partition is capped at twice the average partition size. Large rows distort these averages, so
 * a partition without any is assumed to be small. Invariant 5 covers a wrong estimate. */
static size_t estimate_page_size(struct nodei_loop_read *r)
{
    const struct model_read *cmd = r->read->cmd;
    const struct nodei_row_sizes *sizes =
        nodei_row_sizes(r->client->node->cluster, r->read->table->id);
    if (r->read->is_large)
        return sizes->row > PAGE_ESTIMATE_MAX ? (size_t)sizes->row : PAGE_ESTIMATE_MAX;

    uint64_t rows = r->repl.page_rows_max, bytes = rows * sizes->row;
    if (cmd->pkey.len && bytes > 2 * sizes->partition)
        bytes = 2 * sizes->partition;
    if (bytes > PAGE_ESTIMATE_MAX)
        bytes = PAGE_ESTIMATE_MAX;

    /* The averages say nothing about how many rows a filter or a slice selects. While reads wait
     * for the disk, it is better to admit many of them and to shorten the pages that are full. */
    const size_t small = r->client->node->cluster->read_admission.bytes_max / NODEI_SMALL_READS;
    const bool is_sliced =
        cmd->slices.count && (cmd->slices.ranges[0].lo.len || cmd->slices.ranges[0].hi.len);
    if (bytes >= small && (cmd->filter_count || is_sliced) && can_limit_page(r) &&
        nodei_is_disk_slow(r->client->node->cluster))
        bytes = small - 1;
    if (bytes < sizes->row)
        bytes = sizes->row;

    if (cmd->pkey.len && bytes > SMALL_PAGE_GUESS &&
        nodei_avoids_large_rows(r->client->node->cluster, cmd))
        return SMALL_PAGE_GUESS;
    return (size_t)bytes + 1;
}

static void arm_wait_timer(struct nodei_loop_read *r)
{
    const struct node *node = r->client->node;
    const uint64_t timeout_ns = r->cmd.pkey.len ? node->settings.read_request_timeout_ns
                                                : node->settings.range_request_timeout_ns;
    net_loop_arm(node->cluster->loop, &r->wait_timer, timeout_ns);
}

static void disarm_wait_timer(struct nodei_loop_read *r)
{
    if (r->wait_timer.armed)
        net_loop_disarm(r->client->node->cluster->loop, &r->wait_timer);
}

/* Ends the wait for admission, unless another read of the same connection is running. That may be
 * an earlier partition of the same statement, which can take any number of pages. */
static void on_wait_timeout(struct net_timer *timer)
{
    struct nodei_loop_read *r = BASE_CONTAINER(timer, struct nodei_loop_read, wait_timer);
    if (r->ticket.reader->held) {
        arm_wait_timer(r);
        return;
    }

    nodei_read_release(&r->client->node->cluster->read_admission, &r->ticket);
    node_read_schedule_resume(&r->client->node->cluster->read_admission);
    r->has_expired = true;
    r->read->ready(r->read);
}

/* Called by read admission when a waiting read may continue. */
static void on_resume(struct nodei_read_ticket *ticket)
{
    struct nodei_loop_read *r = BASE_CONTAINER(ticket, struct nodei_loop_read, ticket);
    disarm_wait_timer(r);
    r->read->ready(r->read);
}

static void page_done(struct repl_read *repl)
{
    struct nodei_loop_read *r = BASE_CONTAINER(repl, struct nodei_loop_read, repl);
    r->completed = true;
    if (!r->in_call)
        r->read->ready(r->read);
}

/* Returns the row limit for the next page, before the statement's own limit is applied. */
static uint64_t get_page_rows(const struct nodei_loop_read *r)
{
    const bool had_blocks = r->is_started && r->repl.block_rows > r->repl.page_rows_max / 4 * 3;
    return had_blocks ? BLOCK_PAGE_ROWS : PAGE_ROWS;
}

/* Reserves memory for the next page of an admitted read, and sets the page's size limit. There is
 * none while memory is plentiful. Otherwise it allows for some deviation from the estimate. */
static void limit_page(struct nodei_loop_read *r)
{
    struct nodei_read_admission *admission = &r->client->node->cluster->read_admission;
    const size_t limit = PAGE_LIMIT_MIN + r->estimate + r->estimate / 2;

    r->cmd.size_bytes_max = r->read->cmd->size_bytes_max;
    if (!can_limit_page(r))
        return;

    nodei_read_set_reserved(admission, &r->ticket, r->estimate);
    if (!nodei_read_try_extend(admission, &r->ticket, PAGE_ESTIMATE_MAX) &&
        limit < PAGE_ESTIMATE_MAX)
        r->cmd.size_bytes_max = limit;
}

/* Returns whether the page that has arrived is the first of a partition, and may have ended early
 * because of limit_page(). */
static bool was_split(const struct nodei_loop_read *r)
{
    return r->cmd.size_bytes_max != r->read->cmd->size_bytes_max && r->cmd.pkey.len &&
           !r->rows.more && r->repl.more && r->repl.rows < r->repl.page_rows_max;
}

/* Requests the next page, subject to read admission. Returns true if it is available at once. */
static bool request_page(struct nodei_loop_read *r)
{
    struct node_cluster *cluster = r->client->node->cluster;
    struct repl *repl = cluster->repl;
    const bool first = !r->is_started;
    const uint64_t page_rows = r->read->page ? r->read->cmd->row_limit : get_page_rows(r);
    uint64_t wanted = r->read->cmd->filter_count ? page_rows
                      : first                    ? r->read->cmd->row_limit
                                                 : r->rows.rows_left;
    r->repl.page_rows_max = wanted < page_rows ? wanted : page_rows;
    if (first && r->ticket.reader) {
        r->estimate = estimate_page_size(r);
        if (!nodei_read_try_reserve(&cluster->read_admission, &r->ticket, r->estimate)) {
            arm_wait_timer(r);
            return false;
        }
    }
    limit_page(r);

    r->is_started = true;
    r->wants_page = false;
    r->completed = false;
    r->is_page_pending = true;
    r->in_call = true;
    uint64_t observer = nodei_trace_install_observer(r->client);
    if (first)
        repl_read_start(repl, &r->repl);
    else
        repl_read_next(repl, &r->repl);
    repl_trace_observer_set(repl, observer);
    r->in_call = false;
    return r->completed;
}

/* Returns the page that has arrived to a caller that takes pages. */
static void hand_over_page(struct nodei_loop_read *r)
{
    struct cql_page *page = r->read->page;
    page->bytes = r->repl.page;
    page->end = (struct model_page_end){r->repl.more, r->repl.end_pkey, .ckey = r->repl.end_ckey};
    page->skipped_tombstones = r->repl.skipped_tombstones;

    r->repl.skipped_tombstones = 0;
    r->wants_page = r->rows.more = r->repl.more;
}

/* Opens the page that has arrived as the source of r->rows, and charges its size to read
 * admission. */
static int open_page(struct nodei_loop_read *r, struct base_err *err)
{
    struct model_source *page;
    const struct model_merge_options options = {
        .reversed = r->cmd.reversed,
        .purge = {.now_s = r->cmd.now_s, .gc_before_s = INT64_MIN, .purgeable_ts = INT64_MIN},
        .tombstones = r->cmd.tombstones,
    };

    r->is_page_pending = false;
    nodei_read_set_reserved(&r->client->node->cluster->read_admission, &r->ticket,
                            r->repl.page.len);

    r->read->outcome = nodei_loop_convert_outcome(r->client->node, &r->repl.outcome, false);
    BASE_TRY(nodei_copy_error(&r->repl.outcome, err));
    if (r->rows.more) /* this page continues an earlier one */
        BASE_TRY(node_check_table_intact(r->client->node, r->read->table, r->cmd.epoch, err));
    if (r->read->page) {
        hand_over_page(r);
        return BASE_OK;
    }

    BASE_TRY(model_page_open_source(r->repl.page, r->cmd.reversed, NULL, &page, err));
    BASE_TRY(r->merge ? model_merge_reopen(r->merge, &page, 1, &options, err)
                      : model_merge_open(&page, 1, &options, &r->merge, err));
    model_rows_feed_page(&r->rows, r->merge, r->repl.more);
    return BASE_OK;
}

/* Produces the next row or batch, and requests a page whenever the current one is exhausted. */
static enum cql_progress next_row(struct nodei_loop_read *r)
{
    struct cql_read *read = r->read;
    if (r->has_expired) {
        read->rc = base_err_set(&read->err, BASE_E_OVERLOADED,
                                "the read waited for memory until its timeout: read fewer large "
                                "rows or pages at once, or raise this node's memory_limit");
        return CQL_DONE;
    }

    for (;;) {
        if (r->wants_page && r->is_started &&
            !nodei_read_try_next_page(&r->client->node->cluster->read_admission, &r->ticket))
            return CQL_PENDING;
        if (r->wants_page && !request_page(r))
            return CQL_PENDING;
        if (r->is_page_pending && was_split(r)) {
            read->must_restart = true;
            return CQL_DONE;
        }
        if (r->is_page_pending && ((read->rc = open_page(r, &read->err)) != BASE_OK || read->page))
            return CQL_DONE;
        read->rc = read->vectors
                       ? model_vectors_next(read->vectors, &r->rows, &read->row, &read->err)
                       : model_rows_next(&r->rows, &read->row, &read->err);
        r->follows_batch = read->vectors && read->vectors->count;
        if (read->rc != BASE_OK || read->row.pkey.len || r->rows.stopped || !r->rows.more)
            return CQL_DONE;
        r->wants_page = true;
    }
}

/* The state of node_reads_service: closed reads that are kept for reuse. */
struct spare_reads {
    struct nodei_loop_read *first;
    unsigned count;
};

static struct spare_reads *get_spares(const struct node_cluster *cluster)
{
    return node_service_get_state(cluster, &node_reads_service);
}

/* Returns a spare or a new read, which is zeroed except for `merge`, or NULL if out of memory. */
static struct nodei_loop_read *acquire_read(struct node_cluster *cluster)
{
    struct spare_reads *spares = get_spares(cluster);
    struct nodei_loop_read *r = spares->first;
    if (!r)
        return calloc(1, sizeof *r);
    spares->first = r->next;
    spares->count--;
    struct model_source *merge = r->merge;
    *r = (struct nodei_loop_read){.merge = merge};
    return r;
}

static void free_read(struct nodei_loop_read *r)
{
    model_source_close(r->merge);
    free(r);
}

/* Opens a read of a virtual table. */
static int open_system(struct nodei_loop_read *r, struct base_err *err)
{
    struct model_source *source;
    struct node *node = r->client->node;
    BASE_TRY(nodei_system_read(node, node->cluster->repl, &r->client->ports, r->read->table,
                               r->read->cmd, &source, err));
    model_rows_open(&r->rows, r->read->cmd, r->read->table, source);
    r->rows_open = true;
    return BASE_OK;
}

/* Produces the next row or batch unless read admission makes the read yield. Processing a batch can
 * take about as long as a page of rows, so the clock is checked after each. */
static enum cql_progress step_read(struct nodei_loop_read *r)
{
    struct nodei_read_admission *admission = &r->client->node->cluster->read_admission;
    const bool may_continue = r->follows_batch ? nodei_read_try_next_page(admission, &r->ticket)
                                               : nodei_read_try_next_row(admission, &r->ticket);
    r->follows_batch = false;
    return may_continue ? next_row(r) : CQL_PENDING;
}

static enum cql_progress read_open(struct node_client *client, struct cql_read *read)
{
    struct nodei_loop_read *r = acquire_read(client->node->cluster);
    if (!r) {
        read->rc = base_err_no_memory(&read->err, "read");
        return CQL_DONE;
    }

    r->client = client;
    r->read = read;
    r->ticket = (struct nodei_read_ticket){
        .reader = client->reader, .on_resume = on_resume, .may_overtake = read->is_awaited};
    r->wait_timer.fired = on_wait_timeout;
    read->state = r;

    if (nodei_is_system_table(read->table)) {
        read->warning = nodei_system_get_warning(read->table);
        read->rc = open_system(r, &read->err);
        return read->rc == BASE_OK ? step_read(r) : CQL_DONE;
    }

    r->cmd = *read->cmd;
    r->cmd.row_limit = UINT64_MAX;
    r->cmd.tombstones = read->tombstones;
    nodei_trace_replicas(client, read->table, read->cmd->pkey, false);
    r->repl = (struct repl_read){
        .cmd = &r->cmd,
        .table = read->table,
        .consistency = nodei_get_read_consistency(read->table, read->cmd, read->consistency),
        .timeout_ns = client->read_timeout_ns,
        .replica = read->page ? read->page->replica : 0,
        .done = page_done};

    model_rows_open(&r->rows, read->cmd, read->table, NULL);
    r->rows_open = r->wants_page = true;
    return step_read(r);
}

enum cql_progress nodei_loop_read_next(struct cql_ports *ports, struct cql_read *read)
{
    struct node_client *client = BASE_CONTAINER(ports, struct node_client, ports);
    struct nodei_loop_read *r = read->state;
    read->row = (struct model_live_row){0};
    return r ? step_read(r) : read_open(client, read);
}

enum cql_progress nodei_loop_read_yield(struct cql_ports *ports, struct cql_read *read)
{
    struct node_cluster *cluster = BASE_CONTAINER(ports, struct node_client, ports)->node->cluster;
    struct nodei_loop_read *r = read->state;
    return !r || nodei_read_try_next_page(&cluster->read_admission, &r->ticket) ? CQL_DONE
                                                                                : CQL_PENDING;
}

void nodei_loop_read_close(struct cql_ports *ports, struct cql_read *read)
{
    struct node_cluster *cluster = BASE_CONTAINER(ports, struct node_client, ports)->node->cluster;
    struct nodei_loop_read *r = read->state;
    static const struct model_merge_options none;
    if (!r)
        return;

    read->state = NULL;
    disarm_wait_timer(r);
    nodei_read_release(&cluster->read_admission, &r->ticket);

    const bool may_be_large = r->repl.page.len > SPARE_PAGE_MAX; /* the merge's buffers */
    if (r->is_started)
        repl_read_close(cluster->repl, &r->repl);
    if (r->rows_open) {
        if (r->rows.source == r->merge)
            r->rows.source = NULL; /* keep the merge for reuse */
        model_rows_close(&r->rows);
    }

    /* The state is kept for the next read, unless that would retain too much memory. */
    struct spare_reads *spares = get_spares(cluster);
    if (spares->count == SPARE_MAX || may_be_large ||
        (r->merge && model_merge_reopen(r->merge, NULL, 0, &none, NULL) != BASE_OK)) {
        free_read(r);
        return;
    }
    r->next = spares->first;
    spares->first = r;
    spares->count++;
}

/* The service. */

static void free_spares(struct node_cluster *cluster)
{
    struct spare_reads *spares = get_spares(cluster);
    while (spares && spares->first) {
        struct nodei_loop_read *r = spares->first;
        spares->first = r->next;
        free_read(r);
    }
}

const struct node_service node_reads_service = {.state_size = sizeof(struct spare_reads),
                                                .free = free_spares};
