/* Reading a source ahead (lookahead.h). A source's gather() lists most partitions without copying
 * them. The others, such as those that cross a block boundary, are copied item by item. */
#include "model/row/lookahead.h"

#include "model/type/key.h"

/* A copied partition may begin at the last entry that was requested. */
enum { ENTRIES_MAX = MODEL_SPAN_ROWS_MAX + MODEL_NARROW_ROWS_MAX };

int model_entry_put_pkey(const struct model_entry *entry, struct base_buf *out)
{
    BASE_TRY(base_buf_put_be64(out, entry->token));
    return base_buf_put(out, entry->key, entry->key_len);
}

static const uint8_t *copy_bytes(struct model_entries *list, const void *bytes, size_t len)
{
    uint8_t *copy = base_arena_alloc_aligned(&list->arena, len, 1);
    list->size_bytes += len;
    return copy ? memcpy(copy, bytes, len) : NULL;
}

int model_entries_add_deletion(struct model_entries *list, const struct model_entry *partition,
                               struct model_deletion deletion)
{
    if (model_deletion_is_none(deletion))
        return BASE_OK;
    struct model_entry *entry = &list->items[list->count++];
    *entry = *partition;
    entry->row = copy_bytes(list, &deletion, sizeof deletion);
    return entry->row ? BASE_OK : BASE_E_NOMEM;
}

/* Filling. */

static void clear_list(struct model_lookahead *a)
{
    struct model_entries *list = &a->list;
    while (list->pin_count)
        list->unpin(list->pins[--list->pin_count]);
    base_arena_reset(&list->arena);
    list->size_bytes = 0;
    list->count = a->at = a->whole_count = a->begin = a->end = 0;
}

static void free_list(struct model_lookahead *a)
{
    clear_list(a);
    free(a->list.items);
    a->list.items = NULL;
    base_arena_fini(&a->list.arena);
}

/* Copies `head` to the list, up to its end or to an item that must remain `pending`. */
static int copy_head(struct model_lookahead *a, struct base_err *err)
{
    struct model_entries *list = &a->list;

    struct model_entry entry = {.token = base_get_be64(a->head.pkey.data),
                                .key_len = (uint32_t)(a->head.pkey.len - sizeof entry.token)};
    entry.key = copy_bytes(list, a->head.pkey.data + sizeof entry.token, entry.key_len);
    if (!entry.key || model_entries_add_deletion(list, &entry, a->head.deletion) != BASE_OK)
        return base_err_no_memory(err, "read");

    for (uint32_t count = 0;; count++) {
        struct model_item *item = &a->pending;
        BASE_TRY(a->inner->ops->next(a->inner, item, err));
        if (item->kind != MODEL_ITEM_ROW || count == MODEL_NARROW_ROWS_MAX ||
            list->size_bytes + item->row.len > 2 * MODEL_ENTRIES_BYTES_MAX)
            return BASE_OK;

        entry.ckey = copy_bytes(list, item->ckey.data, item->ckey.len);
        entry.ckey_len = (uint32_t)item->ckey.len;
        entry.row = copy_bytes(list, item->row.data, item->row.len);
        entry.row_len = (uint32_t)item->row.len;
        if (!entry.ckey || !entry.row)
            return base_err_no_memory(err, "read");
        entry.is_permanent =
            entry.row_len >= MODEL_ROW_HEAD_LEN && model_entry_flags_are_permanent(*entry.row);
        list->items[list->count++] = entry;
    }
}

static bool can_copy_head(const struct model_lookahead *a)
{
    return a->head.pkey.len && !a->head.static_row.len && a->pending.kind == MODEL_ITEM_END;
}

bool model_lookahead_can_fill(const struct model_lookahead *a)
{
    return a->at == a->whole_count && can_copy_head(a);
}

int model_lookahead_fill(struct model_lookahead *a, uint32_t count, struct base_err *err)
{
    struct model_entries *list = &a->list;
    BASE_ASSERT(!a->is_in_head && a->at == list->count);
    BASE_ASSERT(count > 0 && count <= MODEL_SPAN_ROWS_MAX);

    clear_list(a);
    if (!list->items && !(list->items = aligned_alloc(64, ENTRIES_MAX * sizeof *list->items)))
        return base_err_no_memory(err, "read");
    list->count_max = count;

    while (can_copy_head(a) && !model_entries_are_full(list)) {
        BASE_TRY(copy_head(a, err));
        if (a->pending.kind != MODEL_ITEM_END)
            break;
        if (a->inner->ops->gather)
            BASE_TRY(a->inner->ops->gather(a->inner, list, err));
        a->whole_count = list->count;
        BASE_TRY(a->inner->ops->partition(a->inner, &a->head, err));
    }
    return BASE_OK;
}

int model_lookahead_skip_partition(struct model_lookahead *a, struct base_err *err)
{
    a->at = a->begin = a->end;
    if (a->is_in_head) {
        a->is_in_head = false;
        clear_list(a);
        a->pending.kind = MODEL_ITEM_END;
        BASE_TRY(a->inner->ops->partition(a->inner, &a->head, err));
    }
    /* A scan of a level would otherwise keep the last blocks of every file that it has passed. */
    if (a->head.pkey.len == 0 && a->at == a->list.count && a->list.items)
        free_list(a);
    return BASE_OK;
}

/* The ordinary operations. */

static int lookahead_partition(struct model_source *src, struct model_partition *out,
                               struct base_err *err)
{
    struct model_lookahead *a = BASE_CONTAINER(src, struct model_lookahead, source);
    *out = (struct model_partition){.deletion = MODEL_DELETION_NONE};

    BASE_TRY(model_lookahead_skip_partition(a, err));
    const struct model_entry *items = a->list.items;

    if (a->at == a->whole_count) {
        a->is_in_head = a->head.pkey.len > 0;
        a->end = a->list.count;
        *out = a->head;
    } else {
        while (a->end < a->whole_count &&
               model_entries_share_partition(&items[a->at], &items[a->end]))
            a->end++;
        base_buf_reset(&a->pkey);
        BASE_TRY(base_err_explain(err, model_entry_put_pkey(&items[a->at], &a->pkey), "read"));
        out->pkey = base_buf_view(&a->pkey);
    }

    /* An entry without a clustering key carries the partition's deletion. */
    if (a->at < a->end && items[a->at].ckey_len == 0)
        memcpy(&out->deletion, items[a->at++].row, sizeof out->deletion);
    return BASE_OK;
}

/* Returns whether the next item is that of `inner`. */
static bool has_caught_up(const struct model_lookahead *a)
{
    return a->is_in_head && a->at == a->end && a->pending.kind == MODEL_ITEM_END;
}

static int lookahead_next(struct model_source *src, struct model_item *out, struct base_err *err)
{
    struct model_lookahead *a = BASE_CONTAINER(src, struct model_lookahead, source);
    if (has_caught_up(a))
        return a->inner->ops->next(a->inner, out, err);
    if (a->at < a->end) {
        const struct model_entry *entry = &a->list.items[a->at++];
        *out = (struct model_item){.kind = MODEL_ITEM_ROW,
                                   .ckey = {entry->ckey, entry->ckey_len},
                                   .row = {entry->row, entry->row_len}};
    } else if (a->is_in_head) {
        *out = a->pending;
        a->pending.kind = MODEL_ITEM_END;
    } else {
        *out = (struct model_item){.kind = MODEL_ITEM_END};
    }
    return BASE_OK;
}

static int lookahead_batch(struct model_source *src, const struct model_batch_limits *limits,
                           struct model_batch *out, struct base_err *err)
{
    struct model_lookahead *a = BASE_CONTAINER(src, struct model_lookahead, source);
    *out = (struct model_batch){0};
    return has_caught_up(a) && a->inner->ops->batch
               ? a->inner->ops->batch(a->inner, limits, out, err)
               : BASE_OK;
}

static void lookahead_close(struct model_source *src)
{
    struct model_lookahead *a = BASE_CONTAINER(src, struct model_lookahead, source);
    free_list(a);
    base_buf_fini(&a->pkey);
    a->inner->ops->close(a->inner);
}

void model_lookahead_init(struct model_lookahead *a, struct model_source *inner,
                          const struct model_partition *head)
{
    static const struct model_source_ops ops = {.partition = lookahead_partition,
                                                .next = lookahead_next,
                                                .close = lookahead_close,
                                                .batch = lookahead_batch};
    *a = (struct model_lookahead){
        .source = {&ops}, .inner = inner, .head = *head, .is_in_head = true};
    base_arena_init(&a->list.arena);
    base_buf_init(&a->pkey, MODEL_PKEY_LEN_MAX);
}
