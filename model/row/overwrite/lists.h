/* Positions of list elements in read-modify-write operations; private to this directory.
 *
 * An appended element gets its position from the coordinator's clock when the statement runs. That
 * is too early if another write commits first, or if an earlier writer's clock was ahead. The
 * summary (a replica's report of the stored data that a write overwrites; see overwrite.h)
 * therefore lists every position of each list that the write extends, and the new elements are
 * moved past them. An element whose position is stored already is an assignment by index, and stays
 * where it is. */
#ifndef MODEL_ROW_OVERWRITE_LISTS_H
#define MODEL_ROW_OVERWRITE_LISTS_H

#include "model/row/overwrite/overwrite.h"

/* Returns true if `column` is a non-frozen list of `table`, and the encoded row `written` has
 * elements for it without replacing it as a whole. `written` may be empty. */
bool modeli_extends_list(const struct model_table *table, struct base_slice written,
                         uint32_t column);

/* Sets *out to a row for a footprint, the small stand-in for a write that replicas summarize. The
 * row has one placeholder element in each list that `written` extends or, with `extends_all`, in
 * every list of the table. A static row may be empty. Returns NOMEM or LIMIT. */
BASE_MUST int modeli_make_footprint_row(const struct model_table *table, struct base_slice written,
                                        bool extends_all, bool is_static, struct base_arena *arena,
                                        struct base_slice *out);

/* Replaces the encoded *row with one whose new list elements lie beyond those of `stored`, the
 * summary of the row, in their original order. Returns CORRUPT, NOMEM or LIMIT. */
BASE_MUST int modeli_reposition_list_elements(const struct model_table *table,
                                              struct base_slice *row, struct base_slice stored,
                                              struct base_arena *arena);

#endif
