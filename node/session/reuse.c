/* Support for remembered and prefetched reads (reuse.h). */
#include "node/session/reuse.h"

#include "model/page/page.h"
#include "node/backend/backends.h"
#include "node/checked/held_reads.h"
#include "node/session/read.h"

bool node_may_reuse_reads(struct node_session *session, const struct model_table *table)
{
    return node_txn_get_protection(session, NULL) == NODE_PROTECT_SNAPSHOT ||
           !(table->options.transactional || nodei_must_hold(session, table));
}

uint64_t node_get_read_version(const struct node_session *session, const struct model_table *table)
{
    const struct nodei_changes *changes = &session->backend.changes;
    const bool is_written = table->view || base_uuid_equal(changes->table_id, table->id);

    return ((uint64_t)session->node->age << 56) + (changes->count << 32) +
           (is_written ? changes->write_count : 0);
}

uint64_t node_get_read_clock(const struct node_session *session)
{
    return session->backend.clock;
}

/* Returns the pages that the read receives from another process, or NULL. */
static struct node_pages *get_pages(const struct node_read *read)
{
    return read->age != read->session->node->age || read->has_page ? NULL : read->stream.pages;
}

uint64_t node_read_get_arrival(const struct node_read *read)
{
    const struct node_pages *pages = get_pages(read);
    return pages ? pages->received_at : node_get_read_clock(read->session);
}

static size_t receive(struct node_read *read)
{
    struct node_pages *pages = get_pages(read);
    if (!pages || read->stream.values)
        return 0;

    nodei_pages_receive_early(pages);
    return pages->bytes.len;
}

size_t node_read_await(struct node_read *read)
{
    /* The caller sizes its own groups, and must not reset the measurements of an outer IN. */
    const struct nodei_read_group group = read->session->backend.read_group;
    BASE_ASSERT(!group.is_open);
    const size_t len = receive(read);
    if (!group.first)
        read->session->backend.read_group = group;
    return len;
}

bool node_read_peek(struct node_read *read, node_peek_fn *visit, void *ctx)
{
    struct base_slice page = {0};
    if (receive(read))
        page = read->stream.pages->bytes;
    else if (get_pages(read) && read->stream.values)
        page = read->backend->convert_page(&read->stream);
    else if (read->has_page)
        page = base_buf_view(&read->page);

    const struct model_merge_options options = {
        .reversed = read->cmd.reversed,
        .purge = {.now_s = read->cmd.now_s, .gc_before_s = INT64_MIN, .purgeable_ts = INT64_MIN}};
    struct model_source *stored, *live;
    if (!page.len ||
        model_page_open_source(page, read->cmd.reversed, NULL, &stored, NULL) != BASE_OK ||
        model_merge_open(&stored, 1, &options, &live, NULL) != BASE_OK)
        return false;

    struct model_rows rows;
    struct model_live_row row;
    model_rows_open(&rows, &read->cmd, read->rows.table, live);
    while (model_rows_next(&rows, &row, NULL) == BASE_OK && row.pkey.len && visit(ctx, &row))
        continue;
    model_rows_close(&rows);
    return true;
}
