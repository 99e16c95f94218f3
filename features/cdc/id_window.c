/* The window of recent change IDs (id_window.h). IDs are hashes, so they need no hashing. */
#include "features/cdc/id_window.h"

static const struct base_uuid no_id;

/* Returns the slot that has the ID, or the free one where it belongs. The set has free slots. */
static struct base_uuid *find_slot(const struct cdci_id_set *set, struct base_uuid id)
{
    size_t i = (size_t)base_get_le64(id.bytes) & (set->cap - 1);
    while (!base_uuid_equal(set->slots[i], id) && !base_uuid_equal(set->slots[i], no_id))
        i = (i + 1) & (set->cap - 1);
    return &set->slots[i];
}

static bool set_has(const struct cdci_id_set *set, struct base_uuid id)
{
    return set->count && !base_uuid_equal(*find_slot(set, id), no_id);
}

static int grow_set(struct cdci_id_set *set)
{
    struct cdci_id_set grown = {.count = set->count, .cap = set->cap ? 2 * set->cap : 64};
    if (!(grown.slots = calloc(grown.cap, sizeof *grown.slots)))
        return BASE_E_NOMEM;
    for (size_t i = 0; i < set->cap; i++)
        *find_slot(&grown, set->slots[i]) = set->slots[i];
    free(set->slots);
    *set = grown;
    return BASE_OK;
}

void cdci_id_window_fini(struct cdci_id_window *window)
{
    free(window->newer.slots);
    free(window->older.slots);
    *window = (struct cdci_id_window){0};
}

bool cdci_id_window_has(const struct cdci_id_window *window, struct base_uuid id)
{
    return set_has(&window->newer, id) || set_has(&window->older, id);
}

int cdci_id_window_add(struct cdci_id_window *window, struct base_uuid id, uint64_t position)
{
    struct cdci_id_set *set = &window->newer;
    if (set_has(set, id))
        return BASE_OK;
    if (set->count == CDCI_ID_WINDOW_COUNT || position > window->start + CDCI_ID_WINDOW_NS) {
        free(window->older.slots);
        window->older = *set;
        *set = (struct cdci_id_set){0};
        window->start = position;
    }
    if (2 * set->count >= set->cap && grow_set(set) != BASE_OK)
        return BASE_E_NOMEM;
    *find_slot(set, id) = id;
    set->count++;
    return BASE_OK;
}
