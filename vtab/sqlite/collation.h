/* Collations that make SQLite compare a column's values as its CQL type does. */
#ifndef VTAB_SQLITE_COLLATION_H
#define VTAB_SQLITE_COLLATION_H

#include <sqlite3ext.h>
#include <stdbool.h>

#include "base/type/type.h"

/* The collation of DATETIME columns. It orders like that of timestamps, but ignores fractions of a
 * millisecond. */
#define VTABI_DATETIME_COLLATION "ringlet_datetime"

/* Changes the SQL text of a timestamp, "YYYY-MM-DDTHH:MM:SS.SSSZ", to the format of DATETIME in
 * place, and returns its new length. */
size_t vtabi_rewrite_as_datetime(uint8_t *text, size_t len);
/* Converts text for comparison with a column, like base_operand_from_sql(), with two additions. For
 * a DATETIME column, a time is truncated to milliseconds, as in a write. For a date, time or
 * timestamp, text that is not a value of the type, such as '2026-01', sorts among the values as it
 * would among their texts in a plain SQLite table. Appends the serialized value, if there is one,
 * to `out`. */
BASE_MUST int vtabi_convert_text_operand(const struct base_type *type, bool is_datetime,
                                         struct base_slice text, enum base_operand *operand,
                                         struct base_buf *out, struct base_err *err);

/* Registers all collations on the connection. Returns an SQLite result code. */
int vtabi_collations_register(sqlite3 *db);
/* Returns true if the type's values are TEXT in SQL and have a collation other than BINARY. */
bool vtabi_has_collation(const struct base_type *type);
/* Returns the name of the collation for columns of this type, as a static string: "ringlet_date",
 * for example, or "BINARY" if the type has none. */
const char *vtabi_collation_name(const struct base_type *type);

#endif
