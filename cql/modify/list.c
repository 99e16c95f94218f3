/* The elements of a list, for operations that find them by index or by value (list.h). */
#include "cql/modify/list.h"

#include "base/budget.h"
#include "base/checksum.h"
#include "base/container/arena_array.h"

static struct cqli_list_element *find_first_of(struct cqli_list *list, struct base_slice value)
{
    BASE_HASH_FOREACH_MATCH (struct cqli_list_element, first, &list->by_value,
                             base_checksum(value.data, value.len), by_value)
        if (base_slice_equal(first->cell.value, value))
            return first;
    return NULL;
}

static void index_element(struct cqli_list *list, struct cqli_list_element *element)
{
    const struct base_slice value = element->cell.value;
    struct cqli_list_element *first = find_first_of(list, value);
    if (!first) {
        base_hash_insert(&list->by_value, &element->by_value, base_checksum(value.data, value.len));
        return;
    }
    element->next_equal = first->next_equal;
    first->next_equal = element;
}

const struct cqli_list_element *cqli_list_find(struct cqli_list *list, struct base_slice value)
{
    for (size_t i = 0; !list->is_indexed && i < list->count; i++)
        index_element(list, list->elements[i]);
    list->is_indexed = true;

    struct cqli_list_element *first = find_first_of(list, value);
    for (struct cqli_list_element *at = first; at; at = at->next_equal)
        while (at->next_equal && at->next_equal->is_removed)
            at->next_equal = at->next_equal->next_equal;
    return first;
}

/* Returns the position of the first element whose path is not less than `path`. */
static size_t find_position(const struct cqli_list *list, struct base_slice path)
{
    size_t low = 0, high = list->count;
    if (high && base_slice_compare(list->elements[high - 1]->cell.path, path) < 0)
        return high;
    while (low < high) {
        const size_t mid = low + (high - low) / 2;
        if (base_slice_compare(list->elements[mid]->cell.path, path) < 0)
            low = mid + 1;
        else
            high = mid;
    }
    return low;
}

/* Removes an element by moving the shorter side, so that it is cheap at both ends. */
static void remove_at(struct cqli_list *list, size_t at)
{
    const size_t size = sizeof(struct cqli_list_element *);
    if (at < --list->count / 2) {
        memmove(list->elements + 1, list->elements, at * size);
        list->elements++;
        list->cap--;
    } else {
        memmove(list->elements + at, list->elements + at + 1, (list->count - at) * size);
    }
}

int cqli_list_apply(struct cqli_list *list, const struct model_cell *cell)
{
    struct base_arena *arena = list->by_value.arena;
    const size_t at = find_position(list, cell->path), size = sizeof(struct cqli_list_element *);
    const bool exists =
        at < list->count && base_slice_equal(list->elements[at]->cell.path, cell->path);
    BASE_TRY(base_account_work(arena->account, 0));
    if (exists && model_cell_compare(cell, &list->elements[at]->cell) >= 0)
        return BASE_OK;

    if (exists)
        list->elements[at]->is_removed = true;
    if (cell->flags & MODEL_CELL_DEAD) {
        if (exists)
            remove_at(list, at);
        return BASE_OK;
    }

    struct cqli_list_element *element = base_arena_alloc(arena, sizeof *element);
    if (!element)
        return BASE_E_NOMEM;
    if (!exists) {
        BASE_TRY(base_arena_array_reserve(arena, (void **)&list->elements, &list->cap,
                                          list->count + 1, size));
        memmove(list->elements + at + 1, list->elements + at, (list->count++ - at) * size);
    }

    *element = (struct cqli_list_element){.cell = *cell};
    list->elements[at] = element;
    if (list->is_indexed)
        index_element(list, element);
    return BASE_OK;
}
