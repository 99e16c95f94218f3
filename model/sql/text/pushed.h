/* The part of matching a pushed table with the cluster's that needs their SQL definitions. */
#ifndef MODEL_SQL_TEXT_PUSHED_H
#define MODEL_SQL_TEXT_PUSHED_H

struct base_err;
struct model_table;

/* Implements push_target_config.compare_tables. Returns INVALID if the rows of the device's table
 * `from` would get another meaning in the SQL definition of `to`, or miss one of its NOT NULL or
 * DEFAULT clauses. It needs no SQLite connection, and is thread-safe. */
int sql_compare_pushed_tables(const struct model_table *from, const struct model_table *to,
                              struct base_err *err);

#endif
