/* Merges the rows that acceptors return with PREPARE, and derives write timestamps from them. */
#include "model/page/page.h"
#include "model/row/merge.h"
#include "model/row/overwrite/overwrite.h"
#include "replication/paxos/paxos_private.h"

/* Sets *out to the page for read number `read`, or to the only page. Returns false if it is
 * absent. */
static bool find_page(const struct repli_promise *promise, size_t read, struct base_slice *out)
{
    struct base_reader in = base_reader(promise->page);
    *out = promise->page;
    for (size_t i = 0; promise->has_pages && i <= read; i++)
        if (!base_get_bytes(&in, out))
            return false;
    return out->len > 0;
}

bool repli_round_has_equal_rows(const struct repli_round *r)
{
    const struct repli_vote *previous = NULL;
    for (const struct repli_vote *vote = r->votes; vote < r->votes + r->vote_count; vote++) {
        if (!repli_vote_has_rows(vote))
            continue;
        if (previous && !base_slice_equal(previous->promise.page, vote->promise.page))
            return false;
        previous = vote;
    }
    return true;
}

int repli_round_merge_rows(const struct repli_round *r, struct base_arena *arena, size_t read,
                           const struct model_merge_options *options, struct model_source **out,
                           struct base_err *err)
{
    struct model_source **pages = base_arena_alloc(arena, r->vote_count * sizeof *pages);
    struct base_slice page, previous = {0};
    size_t n = 0;
    int rc = pages ? BASE_OK : base_err_no_memory(err, "condition");
    for (size_t i = 0; rc == BASE_OK && i < r->vote_count; i++) {
        const struct repli_vote *vote = &r->votes[i];
        if (!repli_vote_has_rows(vote) || !find_page(&vote->promise, read, &page))
            continue;
        if (base_slice_equal(page, previous)) /* merging it would only copy the rows */
            continue;

        previous = page;
        rc = model_page_open_source(page, false, NULL, &pages[n], err);
        n += rc == BASE_OK;
    }
    if (rc == BASE_OK)
        return model_merge_open(pages, n, options, out, err);
    model_sources_close(pages, n);
    return rc;
}

struct stacked_row {
    const struct stacked_row *previous;
    struct base_slice ckey, row;
};

/* Copies the remaining rows of the current partition into the arena. *top is the last of them. */
static int stack_rows(struct base_arena *arena, struct model_source *rows,
                      const struct stacked_row **top, struct base_err *err)
{
    struct model_item item;
    int rc;
    while ((rc = rows->ops->next(rows, &item, err)) == BASE_OK && item.kind != MODEL_ITEM_END) {
        struct stacked_row *copy = base_arena_alloc(arena, sizeof *copy);
        if (!copy || base_arena_copy(arena, item.ckey, &copy->ckey) != BASE_OK ||
            base_arena_copy(arena, item.row, &copy->row) != BASE_OK)
            return base_err_no_memory(err, "reversed read");
        copy->previous = *top;
        *top = copy;
    }
    return rc;
}

/* Encodes the first partition of `rows` into `page`, with its rows in reverse order. */
static int write_reversed_page(struct base_arena *arena, struct model_source *rows,
                               struct base_buf *page, struct base_err *err)
{
    const struct stacked_row *top = NULL;
    struct model_page_end end = {0};
    struct model_partition partition;
    BASE_TRY(rows->ops->partition(rows, &partition, err));
    if (partition.pkey.len)
        BASE_TRY(stack_rows(arena, rows, &top, err));
    int rc = BASE_OK;
    if (partition.pkey.len)
        rc = model_page_put_partition(page, partition.pkey, partition.static_row);
    for (; rc == BASE_OK && top; top = top->previous, end.rows++)
        rc = model_page_put_row(page, top->ckey, top->row);
    if (rc == BASE_OK)
        rc = model_page_put_end(page, &end);
    return rc == BASE_OK ? rc : base_err_no_memory(err, "reversed read");
}

int repli_reverse_rows(struct base_arena *arena, struct model_source **rows, struct base_err *err)
{
    struct base_buf page;
    base_buf_init_in_arena(&page, arena, SIZE_MAX / 2);
    const int rc = write_reversed_page(arena, *rows, &page, err);
    (*rows)->ops->close(*rows);
    *rows = NULL;
    return rc == BASE_OK ? model_page_open_source(base_buf_view(&page), true, NULL, rows, err) : rc;
}

int repli_round_raise_timestamps(const struct repli_round *r, struct base_slice mutation,
                                 struct model_overwrite rule, struct base_arena *arena,
                                 struct base_slice *out, struct base_err *err)
{
    struct base_slice *summaries = base_arena_alloc(arena, r->vote_count * sizeof *summaries);
    if (!summaries)
        return base_err_no_memory(err, "assign write timestamps");
    rule.table = r->table;
    rule.summaries = summaries;
    rule.has_floor = !r->has_summaries;
    for (size_t i = 0; i < r->vote_count; i++) {
        const struct repli_promise *promise = &r->votes[i].promise;
        if (!repli_vote_has_rows(&r->votes[i]))
            continue;
        summaries[rule.summary_count++] = promise->summary;
        if (promise->newest_us > rule.floor_us)
            rule.floor_us = promise->newest_us;
    }
    return model_overwrite_apply(mutation, &rule, arena, out, err);
}
