/* Garbage collection without a list of garbage. It lists the objects in the chunks before the
 * horizon's record, and deletes those that the horizon's map does not have. No later map can have
 * them either, because a map never takes back an object (checkpoint.c). */
#include "base/scoped.h"
#include "features/pages/protocol/protocol_private.h"

enum { WINDOW_CHUNKS = 256 };

/* An object in the window of chunks that one step examines. */
struct found {
    struct model_db_ref ref;
    bool is_live;
};

struct window {
    struct pagesi_head *head;
    uint64_t from, to;
    struct base_buf list; /* of struct found; it has each object once for each replica */
};

static void add_found(void *ctx, const struct pages_object *object)
{
    struct window *window = ctx;
    if (object->ref.chunk >= window->from && object->ref.chunk < window->to)
        base_buf_add(&window->list, &(struct found){object->ref, false}, sizeof(struct found));
}

/* Fills in the list, and sorts it without duplicates. It asks each replica by itself, because the
 * read repair of a quorum could spread a wrong copy. */
static int list_objects(struct window *window)
{
    struct pages_store *store = window->head->store;
    struct model_db_ref chunks[WINDOW_CHUNKS];
    struct pages_fetch fetch = {chunks, window->to - window->from, 0, add_found, window, true};
    for (size_t i = 0; i < fetch.count; i++)
        chunks[i] = (struct model_db_ref){window->from + i, 0};
    while (fetch.replica++ < store->ops->count_replicas(store))
        BASE_TRY(store->ops->fetch(store, &fetch, NULL));
    BASE_TRY(base_buf_end(&window->list));

    struct found *all = (void *)window->list.data;
    const size_t count = window->list.len / sizeof *all;
    size_t distinct = 0;
    if (count > 0)
        qsort(all, count, sizeof *all, pagesi_compare_refs);
    for (size_t i = 0; i < count; i++)
        if (i == 0 || pagesi_compare_refs(&all[i], &all[distinct - 1]) != 0)
            all[distinct++] = all[i];
    window->list.len = distinct * sizeof *all;
    return BASE_OK;
}

/* Marks an object of the map and its descendants, which are never in a later chunk. */
static int mark(struct window *window, unsigned level, uint32_t index, struct model_db_ref ref)
{
    struct pagesi_head *head = window->head;
    if (ref.chunk < window->from)
        return BASE_OK;

    struct found *found = bsearch(&ref, window->list.data, window->list.len / sizeof *found,
                                  sizeof *found, pagesi_compare_refs);
    if (found)
        found->is_live = true;
    if (level == PAGESI_BLOCK)
        return BASE_OK;

    struct pagesi_entry *node;
    BASE_TRY(pagesi_load(head, head->history.horizon,
                         &(struct pagesi_wanted){ref, pagesi_position(level, index), NULL}, 1,
                         &node, NULL));
    const struct model_db_ref *children = (const void *)node->data;
    int rc = BASE_OK;
    for (uint32_t i = 0; rc == BASE_OK && i < node->len / sizeof *children; i++)
        rc = mark(window, level - 1, index * PAGESI_FANOUT + i, children[i]);
    pagesi_cache_release(head->config->cache, node);
    return rc;
}

static int delete_unmarked(const struct window *window)
{
    struct pages_store *store = window->head->store;
    const struct found *all = (const void *)window->list.data;
    BASE_SCOPED(struct model_db_ref, refs, PAGES_BATCH_MAX, NULL);

    for (size_t at = 0, end = window->list.len / sizeof *all; at < end;) {
        size_t count = 0;
        for (; at < end && count < PAGES_BATCH_MAX; at++)
            if (!all[at].is_live)
                refs[count++] = all[at].ref;
        if (count > 0)
            BASE_TRY(store->ops->delete_objects(store, refs, count, NULL));
    }
    return BASE_OK;
}

int pagesi_delete_unlisted(struct pagesi_head *head, struct model_db_ref root, uint64_t *end)
{
    const uint64_t width = pagesi_min(WINDOW_CHUNKS, head->config->limits->batch_objects);
    struct window window = {.head = head, .from = pagesi_max(*end, width + 1) - width, .to = *end};
    base_buf_init(&window.list, 256 << 20);

    int rc = list_objects(&window);
    if (rc == BASE_OK && window.list.len > 0)
        rc = mark(&window, PAGESI_ROOT, 0, root);
    if (rc == BASE_OK)
        rc = delete_unmarked(&window);
    if (rc == BASE_OK)
        *end = window.from > 1 ? window.from : 0;
    base_buf_fini(&window.list);
    return rc;
}
