/* A source wrapper that validates the stream. Partitions and items must be in order, and rows must
 * decode. Each range tombstone marker must continue from the previous one and change the deletion,
 * and no deletion may be open at the end of a partition. Without this check, a misordered stream
 * might still merge to the right rows by luck. */
#include <inttypes.h>
#include <stdio.h>

#include "tests/sim/world.h"

#include "model/row/merge.h"

struct checked_source {
    struct model_source base;
    struct model_source *inner;
    bool reversed;
    const char **complaint;
    struct base_buf pkey, ckey;
    bool has_item, was_marker;
    struct model_deletion open;
};

static struct checked_source *checked_of(struct model_source *base)
{
    return BASE_CONTAINER(base, struct checked_source, base);
}

static void print_hex(const char *title, struct base_slice s)
{
    fprintf(stderr, "%s ", title);
    for (size_t i = 0; i < s.len; i++)
        fprintf(stderr, "%02x", s.data[i]);
}

static void complain(struct checked_source *c, const char *what, const struct model_item *item)
{
    if (*c->complaint)
        return;
    *c->complaint = what;
    print_hex(c->reversed ? "\nreversed stream: partition" : "\nstream: partition",
              base_buf_view(&c->pkey));
    print_hex(" last item", base_buf_view(&c->ckey));
    if (item) {
        print_hex(item->kind == MODEL_ITEM_MARKER ? ", marker" : ", row", item->ckey);
        if (item->kind == MODEL_ITEM_MARKER)
            fprintf(stderr, " before %" PRId64 " after %" PRId64, item->before.ts, item->after.ts);
    }
    fprintf(stderr, ", open deletion %" PRId64 "\n", c->open.ts);
}

static void keep(struct base_buf *buf, struct base_slice s)
{
    base_buf_reset(buf);
    int rc = base_buf_put_slice(buf, s);
    BASE_ASSERT(rc == BASE_OK);
}

static int checked_partition(struct model_source *base, struct model_partition *out,
                             struct base_err *err)
{
    struct checked_source *c = checked_of(base);
    int rc = c->inner->ops->partition(c->inner, out, err);
    if (rc != BASE_OK)
        return rc;
    if (out->pkey.len && c->pkey.len && base_slice_compare(base_buf_view(&c->pkey), out->pkey) >= 0)
        complain(c, "partitions out of order", NULL);
    keep(&c->pkey, out->pkey);
    c->has_item = false;
    c->open = MODEL_DELETION_NONE;
    struct model_row row;
    if (out->static_row.len && !model_row_decode(out->static_row, &row))
        complain(c, "cannot decode a static row", NULL);
    return BASE_OK;
}

static void check_marker(struct checked_source *c, const struct model_item *item)
{
    struct model_deletion from = c->reversed ? item->after : item->before;
    struct model_deletion to = c->reversed ? item->before : item->after;
    if (!model_deletion_equal(from, c->open))
        complain(c, "a marker does not follow from the one before it", item);
    if (model_deletion_equal(from, to))
        complain(c, "a marker changes nothing", item);
    if (item->ckey.len == 0 || item->ckey.data[item->ckey.len - 1] == 0x20)
        complain(c, "a range tombstone marker has the same key as a row", item);
    c->open = to;
}

static int checked_next(struct model_source *base, struct model_item *out, struct base_err *err)
{
    struct checked_source *c = checked_of(base);
    int rc = c->inner->ops->next(c->inner, out, err);
    if (rc != BASE_OK)
        return rc;
    if (out->kind == MODEL_ITEM_END) {
        if (!model_deletion_is_none(c->open))
            complain(c, "unterminated range tombstone at the end of a partition", out);
        return BASE_OK;
    }
    if (c->has_item) {
        int order = base_slice_compare(base_buf_view(&c->ckey), out->ckey);
        /* With adjacent slices, the marker that closes one slice has the same position as the
         * marker that opens the next. */
        bool touch = order == 0 && c->was_marker && out->kind == MODEL_ITEM_MARKER;
        if (!touch && (c->reversed ? order <= 0 : order >= 0))
            complain(c, "items out of order", out);
    }
    if (out->kind == MODEL_ITEM_MARKER)
        check_marker(c, out);
    else if (!model_row_check(out->row))
        complain(c, "a row's bytes are wrong", out);
    c->has_item = true;
    c->was_marker = out->kind == MODEL_ITEM_MARKER;
    keep(&c->ckey, out->ckey);
    return BASE_OK;
}

static int checked_batch(struct model_source *base, const struct model_batch_limits *limits,
                         struct model_batch *out, struct base_err *err)
{
    struct model_source *inner = checked_of(base)->inner;
    *out = (struct model_batch){0};
    return inner->ops->batch ? inner->ops->batch(inner, limits, out, err) : BASE_OK;
}

static void checked_close(struct model_source *base)
{
    struct checked_source *c = checked_of(base);
    c->inner->ops->close(c->inner);
    base_buf_fini(&c->pkey);
    base_buf_fini(&c->ckey);
    free(c);
}

struct model_source *checked_source_new(struct model_source *inner, bool reversed,
                                        const char **complaint)
{
    static const struct model_source_ops ops = {.partition = checked_partition,
                                                .next = checked_next,
                                                .close = checked_close,
                                                .batch = checked_batch};
    struct checked_source *c = calloc(1, sizeof *c);
    BASE_ASSERT(c);
    *c = (struct checked_source){
        .base = {&ops}, .inner = inner, .reversed = reversed, .complaint = complaint};
    base_buf_init(&c->pkey, SIZE_MAX);
    base_buf_init(&c->ckey, SIZE_MAX);
    c->open = MODEL_DELETION_NONE;
    return &c->base;
}
