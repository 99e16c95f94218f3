/* Collations that make SQLite compare a column's values as its CQL type does. */
#ifndef VTAB_SQLITE_COLLATION_H
#define VTAB_SQLITE_COLLATION_H

#include <sqlite3ext.h>
#include <stdbool.h>

struct base_type;

/* The collation of DATETIME columns. It orders like that of timestamps, but ignores fractions of a
 * millisecond. */
#define VTABI_DATETIME_COLLATION "ringlet_datetime"

/* Registers all collations on the connection. Returns an SQLite result code. */
int vtabi_collations_register(sqlite3 *db);
/* Returns true if the type's values are TEXT in SQL and have a collation other than BINARY. */
bool vtabi_has_collation(const struct base_type *type);
/* Returns the name of the collation for columns of this type, as a static string: "ringlet_date",
 * for example, or "BINARY" if the type has none. */
const char *vtabi_collation_name(const struct base_type *type);

#endif
