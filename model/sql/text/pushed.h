/* The part of matching a pushed table with the cluster's that needs their SQL definitions. */
#ifndef MODEL_SQL_TEXT_PUSHED_H
#define MODEL_SQL_TEXT_PUSHED_H

#include "base/arena.h"

struct model_column;
struct model_table;

/* Implements push_target_config.compare_tables. Returns INVALID if the rows of the device's table
 * `from` would get another meaning in the SQL definition of `to`, or miss one of its NOT NULL or
 * DEFAULT clauses. It needs no SQLite connection, and is thread-safe. */
int sql_compare_pushed_tables(const struct model_table *from, const struct model_table *to,
                              bool *rejects_duplicates, struct base_err *err);

/* What the rows that are pushed to a table must obey, besides the constraints of CQL. */
struct sql_push_rules {
    bool rejects_duplicates;              /* the primary key has ON CONFLICT ABORT */
    const struct model_column **required; /* the regular columns that are NOT NULL, by ID */
    size_t required_count;
};
/* Fills *out with memory of `arena`. Returns NOMEM, or INVALID for a malformed definition. */
BASE_MUST int sql_get_push_rules(struct base_arena *arena, const struct model_table *table,
                                 struct sql_push_rules *out, struct base_err *err);

#endif
