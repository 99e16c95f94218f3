/* What the text of the running statement says about a vector search (docs/design/vectors.md). The
 * functions read the views and triggers that the statement uses too, which can cost a query on each
 * database. They return OK or NOMEM, and may be called only from xFilter. */
#ifndef VTAB_SEARCH_SEARCH_TEXT_H
#define VTAB_SEARCH_SEARCH_TEXT_H

#include "base/bytes.h"
#include "vtab/plan/plan.h"

struct vtabi_search_limit {
    uint64_t rows; /* at least LIMIT plus OFFSET, or 0 if SQLite may need every row */
    /* SQLite sorts or groups the rows. If `rows` is not 0, it sorts by the distance, and fetches
     * that only for a row that has passed all conditions and joins. */
    bool is_sorted;
};

/* Finds the LIMIT of a search that has no k. */
BASE_MUST int vtabi_find_search_limit(struct vtabi_table *table, const struct vtabi_plan *plan,
                                      struct vtabi_search_limit *out);

/* Sets *is_as_written if the plan of a search with k applies exactly the conditions that belong to
 * its SELECT. SQLite keeps some conditions to itself, and adds those of enclosing queries and
 * joins. */
BASE_MUST int vtabi_check_k(struct vtabi_table *table, const struct vtabi_binding *binding,
                            const struct vtabi_plan *plan, bool *is_as_written);

#endif
