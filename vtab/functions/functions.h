/* The SQL functions and the table-valued functions. */
#ifndef VTAB_FUNCTIONS_FUNCTIONS_H
#define VTAB_FUNCTIONS_FUNCTIONS_H

#include "vtab/table/table.h"

/* functions.c, eponymous.c. */

/* Returns the host on which one of the extension's SQL functions is being called. */
struct vtabi_host *vtabi_function_host(sqlite3_context *context);
int vtabi_functions_register(struct vtabi_host *host);
/* Deletes the functions that a connection must not have after vtab_confine(). Returns an SQLite
 * result code. */
int vtabi_functions_confine(struct vtabi_host *host);
/* Registers ringlet_tables and the other eponymous tables that describe the node. Returns an SQLite
 * result code. */
int vtabi_eponymous_register(struct vtabi_host *host);

/* query.c: CQL statements with bound values. */

/* Executes one CQL statement on the default link, with `argv` as its bind values. Appends the
 * result to `out`, and sets *rows if it consists of rows in JSON. */
BASE_MUST int vtabi_run_cql(struct vtabi_host *host, struct base_slice text, int argc,
                            sqlite3_value **argv, struct base_buf *out, bool *rows,
                            struct base_err *err);
/* Implements the SQL function ringlet_cql. */
void vtabi_cql_function(sqlite3_context *context, int argc, sqlite3_value **argv);
/* Registers the table-valued functions ringlet_query and ringlet_changes. Returns an SQLite result
 * code. */
int vtabi_query_register(struct vtabi_host *host);

/* Registers the table-valued function ringlet_scan (scan.c). Returns an SQLite result code. */

int vtabi_scan_register(struct vtabi_host *host);

#endif
