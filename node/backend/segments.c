/* Segmented scans (segments.h).
 *
 * Invariants:
 *  1. The queued segments, in order, and the tokens of `rest` are exactly what the scan has yet to
 *     return. The estimates affect only where the segments end.
 *  2. Only the first `window` segments have reads. The window starts small, because the consumer
 *     may stop early.
 *  3. If the first page of a segment fails, which the concurrency may have caused, it is requested
 *     again, and the scan continues with one segment at a time. The backend sees that in
 *     `segments_max`, and only then waits for an overload to end.
 *  4. The window shrinks until WINDOW_BYTES_MAX holds that many of the largest page so far. */
#include "node/backend/segments.h"

#include <math.h>

#include "base/arena.h"
#include "model/page/page.h"
#include "model/row/read.h"
#include "model/type/key.h"

enum { PAGE_BYTES_MIN = 16 << 10, PAGE_BYTES_MAX = 3 << 20, WINDOW_BYTES_MAX = 12 << 20 };
#define FILL 0.3     /* of a page by a segment, which leaves room for an error of the estimate */
#define DECAY 0.75   /* the weight of a segment in the sample, relative to that of the next */
#define GROWTH_MAX 4 /* the greatest ratio of a segment's width to that of its sample */

struct segment {
    struct model_read cmd;
    struct node_pages *read; /* NULL unless it has been started */
    double bytes;            /* of the pages that have been returned */
};

struct nodei_segments {
    struct node_pages *whole;
    struct base_arena arena; /* holds the keys at which the first segments begin */
    struct model_read rest;  /* the tokens that have not been queued */
    struct segment queue[NODEI_SEGMENTS_MAX];
    size_t first, count, window, window_max;
    /* The tokens and bytes of the finished segments. */
    double sample_tokens, sample_bytes;
    /* The estimated size of a full page. It is below the limit on bytes if that applies to the rows
     * of columnar blocks, or if another limit ends the pages. */
    double page_bytes;
};

bool nodei_read_is_unlimited(const struct model_read *cmd)
{
    return cmd->row_limit == UINT64_MAX && cmd->partition_row_limit == UINT64_MAX &&
           cmd->size_bytes_max == UINT64_MAX && !cmd->rank && !cmd->row_keys.len;
}

static struct segment *get_segment(struct nodei_segments *s, size_t i)
{
    return &s->queue[(s->first + i) % NODEI_SEGMENTS_MAX];
}

static bool has_rest(const struct nodei_segments *s)
{
    return s->rest.token_after < s->rest.token_upto;
}

struct nodei_segments *nodei_segments_new(struct node_pages *whole)
{
    const struct model_read *cmd = whole->cmd;
    if (!cmd || cmd->pkey.len || cmd->reversed || whole->bytes.len > PAGE_BYTES_MAX)
        return NULL;

    struct nodei_segments *s = calloc(1, sizeof *s);
    if (!s)
        return NULL;
    base_arena_init(&s->arena);

    /* If the page has ended within a partition, the rest of that is the first segment. */
    struct base_slice pkey;
    bool has_partition, has_range;
    if (base_arena_copy(&s->arena, whole->end_pkey, &pkey) != BASE_OK ||
        model_page_continue(cmd, pkey, whole->end_ckey, &s->arena, &s->queue[0].cmd, &has_partition,
                            &s->rest, &has_range) != BASE_OK ||
        !has_range) {
        nodei_segments_free(s);
        return NULL;
    }

    s->rest.takes_batches |= whole->allows_blocks;
    s->whole = whole;
    s->count = has_partition;
    s->window = 2;
    s->window_max = whole->segments_max;
    s->sample_tokens = 1 + (double)model_count_tokens(cmd->token_after, s->rest.token_after);
    s->sample_bytes = (double)whole->bytes.len;
    s->page_bytes = s->sample_bytes * NODEI_SEGMENT_PAGE_ROWS / NODEI_FIRST_PAGE_ROWS;
    BASE_ASSERT(s->window_max > 0 && s->window_max <= NODEI_SEGMENTS_MAX);

    whole->ops->close(whole);
    return s;
}

/* Moves as many tokens from `rest` to a new segment as will probably fit into one page. */
static void queue_segment(struct nodei_segments *s)
{
    s->page_bytes = fmin(fmax(s->page_bytes, PAGE_BYTES_MIN), PAGE_BYTES_MAX);
    const double width =
        1 + s->sample_tokens * fmin(FILL * s->page_bytes / s->sample_bytes, GROWTH_MAX);

    struct segment *segment = get_segment(s, s->count++);
    *segment = (struct segment){.cmd = s->rest};
    if (width < (double)model_count_tokens(s->rest.token_after, s->rest.token_upto))
        segment->cmd.token_upto = (int64_t)((uint64_t)s->rest.token_after + (uint64_t)width);

    s->rest.token_after = segment->cmd.token_upto;
    s->rest.start_pkey = (struct base_slice){0};
}

/* Starts the reads of the window. Returns NOMEM if the first segment then has none. */
static int fill_window(struct nodei_segments *s, struct base_err *err)
{
    for (size_t i = 0; i < s->window && i < s->window_max && (i < s->count || has_rest(s)); i++) {
        if (i == s->count)
            queue_segment(s);
        struct segment *segment = get_segment(s, i);
        if (!segment->read)
            segment->read = s->whole->open_segment(s->whole, &segment->cmd);
    }
    return get_segment(s, 0)->read ? BASE_OK : base_err_no_memory(err, "read");
}

static void close_segment(struct segment *segment)
{
    if (!segment->read)
        return;
    segment->read->ops->close(segment->read);
    segment->read->ops->free(segment->read);
    segment->read = NULL;
}

/* Removes the first segment, whose pages have been consumed, and adds it to the sample. */
static void finish_segment(struct nodei_segments *s)
{
    struct segment *segment = get_segment(s, 0);
    if (!segment->cmd.pkey.len) {
        s->sample_tokens =
            s->sample_tokens * DECAY +
            (double)model_count_tokens(segment->cmd.token_after, segment->cmd.token_upto);
        s->sample_bytes = s->sample_bytes * DECAY + fmin(segment->bytes, PAGE_BYTES_MAX);
    }

    close_segment(segment);
    s->first++;
    s->count--;
    s->window += NODEI_SEGMENTS_MAX / 2;
}

int nodei_segments_take(struct nodei_segments *s, struct base_slice *page, bool *more,
                        struct base_err *err)
{
    struct node_pages *read = get_segment(s, 0)->read;
    if (read && !read->is_page_requested && read->more)
        BASE_TRY(read->ops->request_next(read, err));
    else if (read && !read->is_page_requested)
        finish_segment(s);
    BASE_TRY(fill_window(s, err));

    struct segment *segment = get_segment(s, 0);
    read = segment->read;
    read->is_page_requested = true;
    const int rc = read->ops->take(read, page, &read->more, err);
    read->is_page_requested = rc == BASE_E_INTERRUPTED;

    if (rc != BASE_OK && rc != BASE_E_INTERRUPTED && !segment->bytes &&
        s->whole->segments_max > 1) {
        for (size_t i = 0; i < s->count; i++) /* invariant 3 */
            close_segment(get_segment(s, i));
        s->window_max = s->whole->segments_max = 1;
        base_err_clear(err);
        return nodei_segments_take(s, page, more, err);
    }
    BASE_TRY(rc);

    while (s->window_max > 1 && s->window_max * page->len > WINDOW_BYTES_MAX)
        s->window_max--;
    s->page_bytes = read->more ? fmax((double)page->len, s->page_bytes / 2) : s->page_bytes * 1.05;
    segment->bytes += (double)page->len;

    s->whole->dead.tombstones += read->dead.tombstones;
    read->dead.tombstones = 0;
    *more = read->more || s->count > 1 || has_rest(s);
    return BASE_OK;
}

void nodei_segments_free(struct nodei_segments *s)
{
    if (!s)
        return;
    for (size_t i = 0; i < s->count; i++)
        close_segment(get_segment(s, i));
    base_arena_fini(&s->arena);
    free(s);
}
