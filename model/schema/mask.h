/* The mask of a column: a masking function and its constant arguments. model_column.mask holds the
 * encoding, which docs/formats/catalog.md describes. All functions are pure. */
#ifndef MODEL_SCHEMA_MASK_H
#define MODEL_SCHEMA_MASK_H

#include "model/schema/schema.h"

#define MODEL_MASK_ARGUMENTS_MAX 3

struct model_mask {
    struct base_slice function; /* a name in the keyspace `system`, such as "mask_inner" */
    size_t count;               /* of the arguments that follow the column's value */
    struct model_mask_argument {
        const struct model_type *type; /* not encoded, because the function and column imply it */
        struct base_slice value;
        bool is_null;
    } arguments[MODEL_MASK_ARGUMENTS_MAX];
};

/* Appends the encoding of `mask`. Fails with NOMEM or LIMIT. */
BASE_MUST int model_mask_encode(const struct model_mask *mask, struct base_buf *out);
/* Decodes column->mask into *out, which borrows from the column. Returns false if the column has no
 * mask, or if the mask is malformed or does not return the column's type. The masks of a snapshot
 * are valid. */
BASE_MUST bool model_mask_decode(const struct model_column *column, struct model_mask *out);

/* Returns whether a masked column called *name, or any if `name` is NULL, has been dropped from
 * `table`. Its values may remain in change logs, and in cells that are newer than the drop. */
bool model_mask_was_dropped(const struct model_table *table, const struct base_slice *name);

/* Returns the table that defines the masks of `table`, and on which UNMASK is granted: the base
 * table of a view, and otherwise `table`. `schema` is used only for a view. */
static inline const struct model_table *model_mask_get_owner(const struct model_schema *schema,
                                                             const struct model_table *table)
{
    return table->view ? model_schema_table_by_id(schema, table->view->table_id) : table;
}

#endif
