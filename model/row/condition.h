/* Conditions of lightweight transactions (LWT), that is, of a write's IF clause. They are evaluated
 * at the replica, on one partition, atomically with the write. A false condition is a distinct
 * outcome (docs/architecture.md, Outcomes), which returns the current rows (`current`) to the
 * client. Messages and Paxos use the same encoding:
 *
 *  - conditions := count varint (at least 1), count × condition
 *  - condition := kind u8, ckey (varint length, bytes), then for COLUMN only: column
 *  - column := id varint, op u8 (enum model_condition_op), element, count varint, count × operand
 *  - element := u8 0 (the whole column), or u8 1 and a cell path (varint length, bytes; see
 *    model/row/cell_path.h), or u8 2 and a list index (le32)
 *  - operand := u8 0 (null), or u8 1 and a value (varint length, bytes)
 *  - current := count varint, count × (ckey: varint length, bytes; row: varint length, bytes)
 *
 * All conditions must hold. A ckey is an encoded clustering key, and an empty one denotes the
 * static row. For EXISTS and NOT_EXISTS, a row exists if it is live (model_row_purge()).
 * MODEL_CONDITION_FETCH always holds and only adds its row to `current`. Every operator except IN
 * has one operand. A multi-cell collection without elements is null.
 *
 * `current` lists the existing rows to which the conditions refer, ascending and without
 * duplicates, encoded with live data only. The static row comes first, if it exists. */
#ifndef MODEL_ROW_CONDITION_H
#define MODEL_ROW_CONDITION_H

#include "base/bytes.h"

struct base_arena;
struct model_slices;
struct model_table;

enum model_condition_kind {
    MODEL_CONDITION_EXISTS = 1,
    MODEL_CONDITION_NOT_EXISTS = 2,
    MODEL_CONDITION_COLUMN = 3,
    MODEL_CONDITION_FETCH = 4
};
enum model_condition_op {
    MODEL_CONDITION_EQ,
    MODEL_CONDITION_NE,
    MODEL_CONDITION_LT,
    MODEL_CONDITION_LE,
    MODEL_CONDITION_GT,
    MODEL_CONDITION_GE,
    MODEL_CONDITION_IN,
    MODEL_CONDITION_CONTAINS,
    MODEL_CONDITION_CONTAINS_KEY,
};
/* What a condition compares: the whole column, a map value or UDT field, or a list element. */
enum model_condition_element { MODEL_CONDITION_WHOLE, MODEL_CONDITION_PATH, MODEL_CONDITION_INDEX };

/* A decoded condition, which borrows from the encoding. The fields after `ckey` apply only to
 * MODEL_CONDITION_COLUMN. */
struct model_condition {
    enum model_condition_kind kind;
    struct base_slice ckey;
    uint32_t column;
    enum model_condition_op op;
    enum model_condition_element element;
    struct base_slice path;
    uint32_t index;
    uint64_t operand_count;
    struct base_reader operands; /* still encoded */
};
/* Appends a condition that has only a kind and a ckey. The caller must first write the number of
 * conditions with base_buf_put_varint(). */
BASE_MUST int model_condition_put_row(struct base_buf *out, enum model_condition_kind kind,
                                      struct base_slice ckey);
struct model_condition_operand {
    bool is_null;
    struct base_slice value;
};
/* Appends a condition on a column. `path` is used only for MODEL_CONDITION_PATH, and `index` only
 * for MODEL_CONDITION_INDEX. */
BASE_MUST int model_condition_put_column(struct base_buf *out, struct base_slice ckey,
                                         uint32_t column, enum model_condition_op op,
                                         enum model_condition_element element,
                                         struct base_slice path, uint32_t index,
                                         const struct model_condition_operand *operands,
                                         size_t operand_count);
/* Decodes the next condition. Returns false if it is malformed. */
BASE_MUST bool model_condition_decode(struct base_reader *in, struct model_condition *out);
/* Validates conditions from a peer against `table`. Columns must exist, operands must be valid
 * values, and null may be used only with =, != and IN. Returns INVALID otherwise. */
BASE_MUST int model_conditions_check(struct base_slice conditions, const struct model_table *table,
                                     struct base_err *err);
/* Returns whether `current`, an evaluation result from a peer, is well formed. */
BASE_MUST bool model_conditions_check_current_rows(struct base_slice current);
/* Computes the slices that select the rows named by `conditions` and by `mutation`, which is for
 * the same partition and may be empty. The result is allocated in `arena` and borrows the ckeys.
 * Fails with CORRUPT or NOMEM. */
BASE_MUST int model_conditions_compute_slices(struct base_arena *arena,
                                              struct base_slice conditions,
                                              struct base_slice mutation, struct model_slices *out,
                                              struct base_err *err);
/* A live row without tombstones. An empty `ckey` denotes the static row. */
struct model_condition_row {
    struct base_slice ckey, row;
};
/* A growing array of rows. A zeroed struct is empty. */
struct model_condition_rows {
    struct model_condition_row *items;
    size_t count, cap;
};
/* Appends a row without copying its bytes. The array lives in `arena`. Returns NOMEM on failure. */
BASE_MUST int model_condition_rows_append(struct model_condition_rows *rows,
                                          struct base_arena *arena, struct base_slice ckey,
                                          struct base_slice row);
/* Appends those of `rows` to which the conditions refer, in the format of `current`, without
 * evaluating anything. Fails with NOMEM or LIMIT. */
BASE_MUST int model_conditions_put_rows(struct base_slice conditions,
                                        const struct model_condition_row *rows, size_t row_count,
                                        struct base_buf *out);
/* Evaluates conditions that have passed model_conditions_check() and sets `*hold`. `rows` are the
 * existing rows in ascending order, and may include unrelated ones. If the conditions do not hold,
 * appends the current rows to `current`. Fails with CORRUPT, NOMEM or LIMIT. */
BASE_MUST int model_conditions_evaluate(struct base_slice conditions,
                                        const struct model_table *table,
                                        const struct model_condition_row *rows, size_t row_count,
                                        bool *hold, struct base_buf *current, struct base_err *err);

#endif
