/* Fuzz target: READ requests and responses between coordinator and replica (model/page/). The
 * first byte selects a page (0), a reversed page (1) or a read command (any other value).
 *
 * A page that passes validation must iterate without error, to its end and up to any of its own
 * positions, and must re-encode. A page with columnar blocks may fail at a malformed row, but its
 * keys must be in order, and a projected copy of it must be valid. A command that decodes must
 * survive a round trip, and so must the commands that resume from its position. */
#include <stdlib.h>

#include "base/arena.h"
#include "model/page/command.h"
#include "model/row/span.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void require(bool holds)
{
    if (!holds)
        abort();
}

#define POSITIONS_MAX 16

/* Iterates over a page, up to `upto` if given. If `positions` is not NULL, records up to
 * POSITIONS_MAX positions there and returns their number. */
static size_t walk(struct base_slice page, bool reversed, const struct model_page_end *upto,
                   struct model_page_end *positions)
{
    struct model_source *source;
    struct model_partition part;
    struct model_item item;
    size_t n = 0;
    require(model_page_open_source(page, reversed, upto, &source, NULL) == BASE_OK);
    for (;;) {
        require(source->ops->partition(source, &part, NULL) == BASE_OK);
        if (!part.pkey.len)
            break;
        struct model_deletion open = MODEL_DELETION_NONE;
        do {
            require(source->ops->next(source, &item, NULL) == BASE_OK);
            if (item.kind == MODEL_ITEM_MARKER) {
                require(model_deletion_equal(open, reversed ? item.after : item.before));
                open = reversed ? item.before : item.after;
            }
            if (positions && n < POSITIONS_MAX)
                positions[n++] =
                    (struct model_page_end){.more = true, .pkey = part.pkey, .ckey = item.ckey};
        } while (item.kind != MODEL_ITEM_END);
        require(model_deletion_is_none(open));
    }
    source->ops->close(source);
    return n;
}

/* Copies and hashes a page that may have columnar blocks. Unless a row is malformed, the copy must
 * be valid. */
static void copy_blocks(struct base_slice page, bool reversed, enum model_page_blocks blocks)
{
    static const uint32_t columns[] = {4};
    struct model_page_writer w;
    struct model_page_end end;
    struct model_source *source;
    struct base_buf out;
    base_buf_init(&out, 1 << 26);
    require(model_page_open_source(page, reversed, NULL, &source, NULL) == BASE_OK);
    model_page_begin(&w, reversed, 1000, INT64_MIN, &MODEL_PAGE_LIMITS_NONE, &out);
    model_page_project(&w, columns, BASE_COUNT(columns));
    model_page_allow_blocks(&w, blocks);
    model_page_hash_content(&w, MODEL_PAGE_HASHING_APPEND);
    const int rc = model_page_add(&w, source, (struct base_slice){0}, 0, NULL);
    require(rc == BASE_OK || rc == BASE_E_CORRUPT);
    if (rc == BASE_OK)
        require(model_page_finish(&w, NULL, NULL) == BASE_OK &&
                model_page_validate(base_slice(out.data, out.len - MODEL_PAGE_DIGEST_LEN), reversed,
                                    blocks != MODEL_PAGE_BLOCKS_NONE, &end) == BASE_OK);
    else
        model_page_abandon(&w);
    source->ops->close(source);
    base_buf_fini(&out);
}

/* Alternates between single partitions and spans. */
static void walk_spans(struct base_slice page)
{
    const struct model_merge_options options = {.keep_tombstones = true};
    struct model_source *source, *merge;
    struct model_partition part;
    struct model_span span;
    require(model_page_open_source(page, false, NULL, &source, NULL) == BASE_OK);
    require(model_merge_open(&source, 1, &options, &merge, NULL) == BASE_OK);
    while (merge->ops->partition(merge, &part, NULL) == BASE_OK && part.pkey.len &&
           merge->ops->span(merge, 8, &span, NULL) == BASE_OK)
        require(span.count <= 8);
    merge->ops->close(merge);
}

static void fuzz_page(struct base_slice page, bool reversed)
{
    struct model_page_end end, again, positions[POSITIONS_MAX];
    struct model_source *source;
    struct base_buf out;
    if (model_page_validate(page, reversed, true, &end) != BASE_OK)
        return;
    require(model_page_check(page, reversed, &again) == (end.block_rows == 0));
    if (end.block_rows) {
        copy_blocks(page, reversed, MODEL_PAGE_BLOCKS_NONE);
        copy_blocks(page, reversed, MODEL_PAGE_BLOCKS_ANY);
        return;
    }
    if (!reversed)
        walk_spans(page);
    size_t n = walk(page, reversed, NULL, positions);
    for (size_t i = 0; i < n; i++) /* The positions point into the page. */
        (void)walk(page, reversed, &positions[i], NULL);
    base_buf_init(&out, 1 << 26);
    require(model_page_open_source(page, reversed, NULL, &source, NULL) == BASE_OK);
    require(model_page_write(source, reversed, 1000, 500, &MODEL_PAGE_LIMITS_NONE, &out, NULL) ==
            BASE_OK);
    source->ops->close(source);
    require(model_page_check(base_buf_view(&out), reversed, &again));
    base_buf_reset(&out);
    require(model_page_open_source(page, reversed, NULL, &source, NULL) == BASE_OK);
    struct model_page_limits limits = {.rows_max = 1, .partition_rows_max = 1, .bytes_max = 1};
    require(model_page_write(source, reversed, 1000, INT64_MIN, &limits, &out, NULL) == BASE_OK);
    source->ops->close(source);
    require(model_page_check(base_buf_view(&out), reversed, &again));
    base_buf_fini(&out);
}

/* Checks that the command survives encoding and decoding. */
static void require_command(const struct model_command *request, struct base_buf *out)
{
    struct model_command again;
    struct base_arena arena;
    struct base_buf twice;
    base_arena_init(&arena);
    base_buf_init(&twice, 1 << 24);
    base_buf_reset(out);
    require(model_command_encode(request, out) == BASE_OK);
    require(model_command_decode(base_buf_view(out), &arena, &again, NULL) == BASE_OK);
    require(model_command_encode(&again, &twice) == BASE_OK);
    require(base_slice_equal(base_buf_view(out), base_buf_view(&twice)));
    base_buf_fini(&twice);
    base_arena_fini(&arena);
}

static void fuzz_command(struct base_slice body)
{
    struct model_command request;
    struct base_arena arena;
    struct base_buf out;
    base_arena_init(&arena);
    base_buf_init(&out, 1 << 24);
    if (model_command_decode(body, &arena, &request, NULL) == BASE_OK) {
        require_command(&request, &out);
        if (request.after_pkey.len) {
            struct model_command rest = {.limits = request.limits},
                                 behind = {.limits = request.limits};
            bool has_rest, has_behind;
            require(model_page_continue(&request.cmd, request.after_pkey, request.after_ckey,
                                        &arena, &rest.cmd, &has_rest, &behind.cmd,
                                        &has_behind) == BASE_OK);
            if (has_rest)
                require_command(&rest, &out);
            if (has_behind)
                require_command(&behind, &out);
        }
    }
    base_buf_fini(&out);
    base_arena_fini(&arena);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    if (size < 1)
        return 0;
    if (data[0] < 2)
        fuzz_page(base_slice(data + 1, size - 1), data[0]);
    else
        fuzz_command(base_slice(data + 1, size - 1));
    return 0;
}
