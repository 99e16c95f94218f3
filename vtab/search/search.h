/* Cursors that return their rows in the order of an indexed column (ranked.c) or of a vector's
 * distance (search.c). */
#ifndef VTAB_SEARCH_SEARCH_H
#define VTAB_SEARCH_SEARCH_H

#include "node/session/reuse.h"
#include "vtab/read/cursor.h"

/* Looks for a running statement that selects only the first value in the order of the cursor's
 * plan, which must have one. */
enum vtabi_match vtabi_match_extreme_of_plan(const struct cursor *c);
/* Returns true if the first row in the plan's order whose value is not NULL certainly decides the
 * statement's result. The cursor's filters must have been built. */
bool vtabi_needs_only_extreme(const struct cursor *c);
/* Sets c->ranked if the plan's orders apply, once its arguments are parsed. `nearest` is the
 * query of a vector search, which must outlive c->ranked, or NULL. Fails with NOMEM. */
BASE_MUST int vtabi_ranked_open(struct cursor *c, const struct model_nearest *nearest,
                                struct base_err *err);
/* Sets c->row to the next row in the plan's order. Its pkey is empty at the end. */
BASE_MUST int vtabi_ranked_next(struct cursor *c, struct base_err *err);
/* Returns to the first row. No more rows may have been taken than the first round was to have. */
void vtabi_ranked_rewind(struct vtabi_ranked *ranked);
/* Returns true if c->ranked sorts an index lookup that has lately had few rows. If the caller then
 * sets c->run.uses_lookups, the lookup is read whole, with c->cmd as it is. */
bool vtabi_ranked_is_small_lookup(const struct cursor *c);
/* Implements vtabi_lookups_peek() with the remaining rows of the current round. */
void vtabi_ranked_peek(const struct vtabi_ranked *r, node_peek_fn *visit, void *ctx);
/* Returns true if the current row comes from a round that may have missed rows. */
bool vtabi_ranked_is_approximate(const struct vtabi_ranked *ranked);
/* Returns true if a row that sorts before the current one may not have been returned. */
bool vtabi_ranked_may_have_missed(const struct vtabi_ranked *ranked);
/* Closes the cursor's reads, and frees c->ranked if it is set. */
void vtabi_ranked_stop(struct cursor *c);

/* Sets c->search, and perhaps c->ranked, from xFilter's arguments once the others are parsed.
 * Returns INVALID for an unsuitable query, k or effort, or if the plan would give k another meaning
 * than the statement does. Call vtabi_search_stop() even after a failure. */
BASE_MUST int vtabi_search_open(struct cursor *c, sqlite3_value **argv, struct base_err *err);
/* Sets c->row to the next row of the search. Its pkey is empty at the end. */
BASE_MUST int vtabi_search_next(struct cursor *c, struct base_err *err);
/* Returns the value of distance, k or search_effort. Fails with INVALID if the statement names one
 * that has no value, as in a query without MATCH. */
BASE_MUST int vtabi_search_get_value(const struct cursor *c, enum vtabi_hidden_column kind,
                                     struct model_sql_value *out, struct base_err *err);
/* Returns that error. */
BASE_MUST int vtabi_fail_missing_search(const struct cursor *c, struct base_err *err);
/* Does what vtabi_ranked_stop() does, and frees c->search if it is set. */
void vtabi_search_stop(struct cursor *c);

#endif
