/* Presents a sequence of pages as one source (backend.h).
 *
 * Invariants:
 *  1. A partition that continues on the next page has its header repeated there, but the consumer
 *     sees one partition.
 *  2. Slices from a page's source are valid only until the next page is requested. A partition can
 *     outlive that, so its key and static row are copied.
 *  3. The read fails if its table is truncated or dropped, or loses a column, between two pages. */

#include "model/page/page.h"
#include "model/row/read.h"
#include "node/backend/backends.h"
#include "node/backend/segments.h"
#include "node/buffer/buffer.h"
#include "node/checked/read_record.h"
#include "node/client.h"
#include "node/core/core.h"

static void drop_page(struct node_pages *pages)
{
    model_source_close(pages->page);
    pages->page = NULL;
    pages->bytes.len = 0;
    pages->is_early = false;
}

static int request_page(struct node_pages *pages, struct base_err *err)
{
    BASE_ASSERT(!pages->is_page_requested);
    if (!pages->segments)
        pages->segments = nodei_segments_new(pages);
    pages->cmd = NULL; /* the backend may already be fetching ahead of any later page */
    drop_page(pages);

    int rc = pages->segments ? BASE_OK : pages->ops->request_next(pages, err);
    pages->is_page_requested = rc == BASE_OK;
    return rc;
}

/* Waits for the requested page. After an interrupt it may still be in flight. */
static int receive_page(struct node_pages *pages, struct base_err *err)
{
    BASE_ASSERT(pages->is_page_requested && !pages->page);
    const int rc = pages->segments
                       ? nodei_segments_take(pages->segments, &pages->bytes, &pages->more, err)
                       : pages->ops->take(pages, &pages->bytes, &pages->more, err);
    pages->is_page_requested = rc == BASE_E_INTERRUPTED;
    if (rc != BASE_OK)
        pages->bytes.len = 0;
    if (pages->clock)
        pages->received_at = ++*pages->clock;
    return rc;
}

void nodei_pages_receive_early(struct node_pages *pages)
{
    if (!pages->is_first_page || !pages->is_page_requested || pages->is_early)
        return;

    base_err_clear(&pages->failure);
    pages->failure.code = receive_page(pages, &pages->failure);
    pages->is_early = true;
}

/* Opens the requested page as a source. */
static int take_page(struct node_pages *pages, struct base_err *err)
{
    int rc;
    if (!pages->is_early)
        rc = receive_page(pages, err);
    else if ((rc = pages->failure.code) != BASE_OK)
        base_err_copy(err, &pages->failure);
    pages->is_early = false;

    const struct base_slice page = pages->bytes;
    if (rc == BASE_OK && !pages->is_first_page)
        rc = node_check_table_intact(pages->node, pages->table, pages->epoch, err);
    pages->is_first_page &= rc != BASE_OK;
    if (rc == BASE_OK && pages->recorder)
        rc = nodei_recorder_add_page(pages->recorder, page, pages->segments != NULL, err);
    return rc == BASE_OK ? model_page_open_source(page, pages->reversed, NULL, &pages->page, err)
                         : rc;
}

/* Advances to the next page, or sets *end if there is none. */
static int next_page(struct node_pages *pages, bool *end, struct base_err *err)
{
    const bool is_requested = pages->is_page_requested || pages->is_early;
    *end = !is_requested && !pages->more;
    if (*end) {
        drop_page(pages);
        return BASE_OK;
    }
    if (!is_requested)
        BASE_TRY(request_page(pages, err));
    return take_page(pages, err);
}

static int copy_partition_header(struct node_pages *pages, struct model_partition *partition,
                                 struct base_err *err)
{
    base_buf_reset(&pages->pkey);
    base_buf_reset(&pages->static_row);
    int rc = base_buf_put_slice(&pages->pkey, partition->pkey);
    if (rc == BASE_OK)
        rc = base_buf_put_slice(&pages->static_row, partition->static_row);
    partition->pkey = base_buf_view(&pages->pkey);
    partition->static_row = base_buf_view(&pages->static_row);
    return base_err_explain(err, rc, "read");
}

/* Advances to the next partition, fetching as many pages as necessary. */
static int pages_partition(struct model_source *src, struct model_partition *out,
                           struct base_err *err)
{
    struct node_pages *pages = BASE_CONTAINER(src, struct node_pages, source);
    *out = (struct model_partition){.deletion = MODEL_DELETION_NONE};
    if (pages->has_pending) {
        *out = pages->pending;
        pages->has_pending = false;
        return copy_partition_header(pages, out, err);
    }

    for (;;) {
        bool end = false;
        if (!pages->page)
            BASE_TRY(next_page(pages, &end, err));
        if (!end)
            BASE_TRY(pages->page->ops->partition(pages->page, out, err));

        if (out->pkey.len == 0) { /* the page is exhausted */
            if (end || !pages->more) {
                base_buf_reset(&pages->pkey);
                return BASE_OK;
            }
            BASE_TRY(request_page(pages, err));
        } else if (!base_slice_equal(out->pkey, base_buf_view(&pages->pkey))) {
            return copy_partition_header(pages, out, err);
        } /* otherwise this is the rest of the partition being skipped */
    }
}

static int pages_next(struct model_source *src, struct model_item *out, struct base_err *err)
{
    struct node_pages *pages = BASE_CONTAINER(src, struct node_pages, source);
    *out = (struct model_item){.kind = MODEL_ITEM_END};
    while (pages->page && !pages->has_pending) {
        int rc = pages->page->ops->next(pages->page, out, err);
        if (rc != BASE_OK || out->kind != MODEL_ITEM_END)
            return rc;

        /* The partition ended on this page. It continues if the next page begins with the same
         * key. */
        struct model_partition partition;
        BASE_TRY(pages->page->ops->partition(pages->page, &partition, err));
        while (partition.pkey.len == 0) { /* pages may be empty */
            bool end;
            BASE_TRY(next_page(pages, &end, err));
            if (end)
                return BASE_OK;
            BASE_TRY(pages->page->ops->partition(pages->page, &partition, err));
        }

        pages->pending = partition;
        pages->has_pending = !base_slice_equal(partition.pkey, base_buf_view(&pages->pkey));
    }
    return BASE_OK;
}

/* Passes the request to the current page. A batch never crosses the end of a page. */
static int pages_batch(struct model_source *src, const struct model_batch_limits *limits,
                       struct model_batch *out, struct base_err *err)
{
    struct node_pages *pages = BASE_CONTAINER(src, struct node_pages, source);
    *out = (struct model_batch){0};
    return pages->page && !pages->has_pending
               ? pages->page->ops->batch(pages->page, limits, out, err)
               : BASE_OK;
}

/* pages_next() has already begun the next partition, which the page's source takes back. */
static int pages_gather(struct model_source *src, struct model_entries *list, struct base_err *err)
{
    struct node_pages *pages = BASE_CONTAINER(src, struct node_pages, source);
    if (!pages->has_pending)
        return BASE_OK;

    pages->has_pending = false;
    return pages->page->ops->gather(pages->page, list, err);
}

/* Does not free the struct, which the node_stream owns and reuses. */
static void pages_close(struct model_source *src)
{
    struct node_pages *pages = BASE_CONTAINER(src, struct node_pages, source);
    drop_page(pages);
    nodei_segments_free(pages->segments);
    pages->segments = NULL;
    pages->ops->close(pages);
    pages->is_page_requested = false;
}

static const struct model_source_ops source_ops = {.partition = pages_partition,
                                                   .next = pages_next,
                                                   .close = pages_close,
                                                   .batch = pages_batch,
                                                   .gather = pages_gather};

void node_pages_init(struct node_pages *pages, const struct node_pages_ops *ops)
{
    *pages = (struct node_pages){.source.ops = &source_ops, .ops = ops};
    base_buf_init(&pages->pkey, SIZE_MAX);
    base_buf_init(&pages->static_row, SIZE_MAX);
}

void node_pages_begin(struct node_pages *pages, bool reversed)
{
    BASE_ASSERT(!pages->page && !pages->is_page_requested);
    base_buf_reset(&pages->pkey);
    pages->has_pending = false;
    pages->more = false;
    pages->is_first_page = true;
    pages->reversed = reversed;
    pages->is_page_requested = true;
}

void nodei_group_add(struct nodei_read_group *group, struct node_pages *pages)
{
    pages->next_in_group = NULL;
    *(group->last ? &group->last->next_in_group : &group->first) = pages;
    group->last = pages;
}

void nodei_group_note_result(struct nodei_read_group *group, struct base_uuid table_id,
                             bool is_small)
{
    if (!base_uuid_equal(group->table_id, table_id))
        group->small_count = 0;
    group->table_id = table_id;
    group->small_count = is_small ? group->small_count + 1 : 0;
}

void nodei_stream_fini(struct node_stream *stream)
{
    struct node_pages *pages = stream->pages;
    model_source_close(stream->source);
    *stream = (struct node_stream){0};
    if (!pages)
        return;
    base_buf_fini(&pages->pkey);
    base_buf_fini(&pages->static_row);
    pages->ops->free(pages);
}

/* Opens or reopens stream->source as the merge of the pages and `own`, the transaction's writes,
 * which may be NULL. */
static int open_merge(struct node_stream *stream, const struct model_read *cmd,
                      struct model_source *own, struct base_err *err)
{
    struct model_source *sources[2] = {&stream->pages->source, own};
    const struct model_merge_options options = {
        .reversed = cmd->reversed,
        .keep_tombstones = stream->raw,
        .purge = {.now_s = cmd->now_s, .gc_before_s = INT64_MIN, .purgeable_ts = INT64_MIN},
        .tombstones = cmd->tombstones,
        .dead = &stream->pages->dead,
    };
    size_t n = own ? 2 : 1;
    if (stream->recorder)
        sources[0] = nodei_recorder_wrap(stream->recorder, sources[0]);
    return stream->source ? model_merge_reopen(stream->source, sources, n, &options, err)
                          : model_merge_open(sources, n, &options, &stream->source, err);
}

int node_pages_read(struct node_session *session, const struct model_table *table,
                    struct model_read *cmd, int consistency, struct node_stream *stream,
                    node_pages_open_fn *request_next, struct base_err *err)
{
    struct model_source *own = NULL;
    if (stream->txn)
        BASE_TRY(nodei_txn_open_shifted(session, cmd, stream->shift_us, &own, err));

    /* The transaction's writes can make a stored row match the filters. A remote index does not
     * know those writes and would omit the row, so do not use one. node/buffer/lookup.c avoids this
     * case. */
    cmd->no_index |= own != NULL;
    cmd->live_only = cmd->pkey.len && !own && !stream->raw && !cmd->tombstones;
    cmd->takes_batches &= !own && !stream->raw;

    int rc = request_next(session, table, cmd, consistency, stream, err);

    if (rc == BASE_OK) {
        stream->pages->node = session->node;
        stream->pages->clock = &session->backend.clock;
        stream->pages->table = table;
        stream->pages->epoch = cmd->epoch;
        stream->pages->dead = (struct model_dead_counts){0};
        stream->pages->omitted_us = MODEL_TS_NONE;
        stream->pages->recorder = stream->recorder;
        stream->pages->allows_blocks = stream->recorder && !own && !stream->raw && !table->view &&
                                       !model_table_has_counters(table);
        return open_merge(stream, cmd, own, err);
    }

    model_source_close(own);
    return rc;
}

void node_pages_release_stream(struct node_stream *stream)
{
    static const struct model_merge_options none;
    int rc = model_merge_reopen(stream->source, NULL, 0, &none, NULL); /* closes the pages */
    BASE_ASSERT(rc == BASE_OK);
}

/* Reads from another process (backends.h). */

void *nodei_remote_read_new(struct node_session *session, const struct node_pages_ops *ops,
                            size_t size)
{
    struct nodei_remote_read *r = calloc(1, size);
    if (!r)
        return NULL;

    node_pages_init(&r->pages, ops);
    r->session = session;
    base_buf_init(&r->request, SIZE_MAX / 2);
    r->responses[0] = r->responses[1] = r->after = r->request; /* it has no memory yet */
    return r;
}

void nodei_remote_read_free(struct node_pages *pages)
{
    struct nodei_remote_read *r = BASE_CONTAINER(pages, struct nodei_remote_read, pages);
    nodei_remote_read_trim(r, 0);
    base_buf_fini(&r->request);
    base_buf_fini(&r->after);
    free(r->columns);
    free(r);
}

void nodei_remote_read_project(struct nodei_remote_read *r, const struct model_table *table,
                               bool may_project)
{
    struct model_read *cmd = &r->command.cmd;
    r->command.is_projected = may_project && cmd->columns &&
                              base_array_reserve((void **)&r->columns, &r->column_cap,
                                                 cmd->column_count + cmd->filter_count + 1,
                                                 sizeof *r->columns) == BASE_OK &&
                              model_read_project(cmd, table, r->columns);
    r->command.blocks = model_command_choose_blocks(&r->command, table);
}

int nodei_remote_read_validate(const struct nodei_remote_read *r, struct base_slice page,
                               const char *malformed, struct model_page_end *end,
                               struct base_err *err)
{
    const int rc = model_page_validate(page, r->command.cmd.reversed, r->command.blocks, end);
    if (rc == BASE_E_NOMEM)
        return base_err_no_memory(err, "read");
    return rc == BASE_OK ? rc : base_err_set(err, BASE_E_CORRUPT, "%s", malformed);
}

int nodei_remote_read_advance(struct nodei_remote_read *r, const struct model_page_end *end,
                              struct base_err *err)
{
    base_buf_reset(&r->after);
    base_buf_add_slice(&r->after, end->pkey);
    base_buf_add_slice(&r->after, end->ckey);
    BASE_TRY(base_err_explain(err, base_buf_end(&r->after), "read"));

    r->pages.end_pkey = r->command.after_pkey = base_slice(r->after.data, end->pkey.len);
    r->pages.end_ckey = r->command.after_ckey =
        base_slice(r->after.data + end->pkey.len, end->ckey.len);
    return BASE_OK;
}

void nodei_remote_read_trim(struct nodei_remote_read *r, size_t size_max)
{
    for (size_t i = 0; i < BASE_COUNT(r->responses); i++)
        base_buf_free_if_large(&r->responses[i], size_max);
}
