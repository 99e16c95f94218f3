/* Multi-cell (non-frozen) collections and UDTs: conversion between whole values and cells. Each
 * element is stored in its own cell, so that concurrent updates merge. See
 * model_type_is_multicell(), and model/row/cell_path.h for the paths.
 *
 * The cells of a set have no value. Null fields of a UDT have no cell. A collection without cells
 * is null. The functions are thread-safe and do no I/O. */
#ifndef MODEL_ROW_MULTICELL_H
#define MODEL_ROW_MULTICELL_H

#include "model/type/type.h"

struct model_cell;

/* Iterator that splits a value into cells. Call model_cell_splitter_fini() even if
 * model_cell_splitter_begin() fails. */
struct model_cell_splitter {
    const struct model_type *type;
    struct model_elements elements;
    uint32_t index;                      /* index of the next element */
    struct base_buf path, previous_path; /* the paths of the current and the previous element */
};
/* Starts splitting `value`, which must outlive the iterator. It must be a valid serialized value
 * whose sets and maps are sorted, as produced by model_value_normalize(), model_value_from_sql()
 * and model_value_from_json(). Fails with CORRUPT. */
BASE_MUST int model_cell_splitter_begin(struct model_cell_splitter *it,
                                        const struct model_type *type, struct base_slice value,
                                        struct base_err *err);
/* Sets the `path`, `path_original` and `value` of `*cell` to the next element, or sets `*end` if
 * there is none. Other fields are unchanged. The cell borrows from `it` and from the value until
 * the next call. For a list, `list_item` is the element's timeuuid (RFC 4122 bytes), which must
 * ascend from call to call; otherwise it is NULL. Fails with INVALID (not sorted), CORRUPT, NOMEM
 * or LIMIT. */
BASE_MUST int model_cell_splitter_next(struct model_cell_splitter *it,
                                       const struct base_uuid *list_item, struct model_cell *cell,
                                       bool *end, struct base_err *err);
void model_cell_splitter_fini(struct model_cell_splitter *it);

/* Returns the timeuuid that positions a list element. It sorts by `ticks` (100 ns units since 1970;
 * may be negative). Its last 8 bytes come from `node` and distinguish elements with equal ticks. */
struct base_uuid model_list_position(int64_t ticks, const uint8_t node[8]);
/* Returns the ticks of a timeuuid from model_list_position(). */
int64_t model_list_position_ticks(struct base_uuid position);
/* The start of 2010. A prepended element is positioned as far before this time as the current time
 * is after it. */
#define MODEL_LIST_MIDDLE_TICKS (INT64_C(1262304000000000) * 10)

/* Builder that assembles a value from the cells of one column, which must be added in order. Dead
 * cells and complex deletions are skipped. */
struct model_cell_assembler {
    const struct model_type *type;
    struct base_buf *out;
    size_t start;       /* offset of the value in `out` */
    uint32_t count;     /* number of elements or UDT fields so far */
    bool has_live_cell; /* a live cell has been added */
};
BASE_MUST int model_cell_assembler_begin(struct model_cell_assembler *im,
                                         const struct model_type *type, struct base_buf *out,
                                         struct base_err *err);
BASE_MUST int model_cell_assembler_add(struct model_cell_assembler *im,
                                       const struct model_cell *cell, struct base_err *err);
/* Finishes the value, which starts at offset im->start of `out`. If there was no live cell, sets
 * `*is_null` and restores the length of `out`. */
BASE_MUST int model_cell_assembler_end(struct model_cell_assembler *im, bool *is_null,
                                       struct base_err *err);

/* Extracts a column's value from an encoded row without tombstones. The value is borrowed from the
 * row, except that a multi-cell value or a counter total is appended to `scratch`. If `encoded` is
 * empty, the value is null. Fails with CORRUPT. */
BASE_MUST int model_row_get_column(struct base_slice encoded, uint32_t column,
                                   const struct model_type *type, struct base_buf *scratch,
                                   struct base_slice *value, bool *is_null, struct base_err *err);

#endif
