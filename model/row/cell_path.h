/* Cell paths (Cassandra's CellPath). A path identifies the element of a non-frozen collection, or
 * the field of a non-frozen UDT, that a cell holds (model/row/row.h). Paths sort as Cassandra sorts
 * the elements, and are never empty.
 *
 *  - set: the element, encoded as one ascending clustering component (model_ckey_put()). The cell's
 *    value is empty.
 *  - map: the key, encoded in the same way.
 *  - list: a timeuuid that orders the elements, encoded in the same way. The cell's value is the
 *    element.
 *  - UDT: the field number, as 2 big-endian bytes.
 *
 * If a path does not decode to the element's original bytes (for example decimal 1.00), the cell
 * stores those in `path_original`. */
#ifndef MODEL_ROW_CELL_PATH_H
#define MODEL_ROW_CELL_PATH_H

#include "base/bytes.h"

struct model_cell;
struct model_type;

#define MODEL_PATH_LEN_MAX ((size_t)64 << 20) /* allows an element as large as a request */

/* Appends the path of a set element, map key or list timeuuid for the collection `type`. Sets
 * `*exact` to false if the caller must store `element` in the cell's `path_original`, and otherwise
 * leaves it unchanged. `exact` may be NULL. Fails with INVALID, LIMIT or NOMEM. */
BASE_MUST int model_path_put(const struct model_type *type, struct base_slice element,
                             struct base_buf *out, bool *exact, struct base_err *err);
/* Appends the path of a UDT field. */
BASE_MUST int model_path_put_field(uint16_t field, struct base_buf *out);
/* Sets `*element` to the element, key or timeuuid that the cell's path encodes. The result is
 * borrowed from the cell or appended to `scratch`. Returns CORRUPT if the path is malformed. */
BASE_MUST int model_path_get(const struct model_type *type, const struct model_cell *cell,
                             struct base_buf *scratch, struct base_slice *element,
                             struct base_err *err);
/* Decodes the field number from a UDT path. Returns false if the path is malformed. */
BASE_MUST bool model_path_get_field(struct base_slice path, uint16_t *field);

#endif
