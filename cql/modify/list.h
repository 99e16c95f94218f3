/* The live elements of a list, for the operations that find them by index or by value. All memory
 * is in one arena. */
#ifndef CQL_MODIFY_LIST_H
#define CQL_MODIFY_LIST_H

#include "base/container/hash_table.h"
#include "model/row/row.h"

struct cqli_list_element {
    struct model_cell cell;
    bool is_removed;
    struct cqli_list_element *next_equal; /* another element with this value */
    struct base_hash_entry by_value;      /* used by the first element of each value */
};

/* To make an empty list, zero it and set by_value.arena. */
struct cqli_list {
    struct cqli_list_element **elements; /* in ascending order of path */
    size_t count, cap;
    struct base_hash_table by_value;
    bool is_indexed; /* `by_value` is filled, which the first search does */
};

/* Reconciles `cell`, whose bytes are borrowed, with the element of its path. Returns NOMEM on
 * failure. */
BASE_MUST int cqli_list_apply(struct cqli_list *list, const struct model_cell *cell);
/* Returns the first of the elements with exactly these bytes, or NULL. Only the first may be a
 * removed one. */
const struct cqli_list_element *cqli_list_find(struct cqli_list *list, struct base_slice value);

#endif
