/* Facts about the running statement that SQLite does not pass to a virtual table.
 *
 * SQLite does not report which statement is calling, so these functions read the text of every
 * statement that is running on the connection. If in doubt they return the result that costs only
 * speed or an error, never wrong rows. Call them from a virtual table method. */
#ifndef VTAB_SQLITE_STATEMENT_H
#define VTAB_SQLITE_STATEMENT_H

#include <sqlite3ext.h>
#include <stdbool.h>

#include "base/bytes.h"

/* Returns the number of statements that have been stepped and not yet finished or reset. */
unsigned vtabi_running_statement_count(sqlite3 *db);

/* Returns true if exactly one statement is running, and it is a SELECT that reads no table. */
bool vtabi_is_select_without_table(sqlite3 *db);

/* Returns true if the only running write is an INSERT of at most one row directly into `table`. */
bool vtabi_is_single_row_insert(sqlite3 *db, const char *table);

/* Returns true if a running statement begins with DELETE. */
bool vtabi_is_deleting(sqlite3 *db);

/* Returns true if an INSERT into `table` with a RETURNING clause is writing its rows. */
bool vtabi_is_insert_returning(sqlite3 *db, const char *table);

/* Returns true if a running statement may equate a column of this name with another column. Views
 * and triggers are not searched. */
bool vtabi_is_join_column(sqlite3 *db, struct base_slice column);

/* Uses of COLLATE that sqlite3_vtab_collation() does not reveal. A bit mask. */
enum {
    VTABI_COLLATED_SUBQUERY = 1,  /* a IN (SELECT x COLLATE NOCASE ...) */
    VTABI_COLLATED_ROW_VALUE = 2, /* (a, b) IN (...) with COLLATE on either side */
    /* an explicit COLLATE BINARY, which SQLite reports just like a column's default collation */
    VTABI_COLLATED_BINARY = 4,
};
/* Returns the VTABI_COLLATED_* bits for the uses that occur in the running statements. If
 * `in_schema` is set, it also searches the views and triggers of the databases in use, which costs
 * a query on each. */
unsigned vtabi_find_hidden_collations(sqlite3 *db, bool in_schema);

/* Returns true if (a, b) IN (SELECT ...) occurs in a running statement, or in a view or trigger of
 * the databases in use. It costs a query on each of those databases. */
bool vtabi_has_row_value_in(sqlite3 *db);

#endif
