/* A private in-memory connection that evaluates the expressions of an untrusted definition
 * (docs/decisions/0118).
 *
 * It has none of the host connection's tables. It has SQLite's functions, Ringlet's collations, and
 * the scalar functions that the host has when it is opened. It calls those on the host, unless they
 * are SQLITE_DIRECTONLY, or lack SQLITE_INNOCUOUS while the host's trusted_schema is off. */
#ifndef VTAB_SQLITE_SANDBOX_H
#define VTAB_SQLITE_SANDBOX_H

#include "vtab/sqlite/value.h"

/* Opens such a connection, which the caller closes with sqlite3_close(), even after a failure. Only
 * the holder of the host's mutex may use it. *is_calling is set while a function of the host runs,
 * and must outlive the connection. */
BASE_MUST int vtabi_sandbox_open(sqlite3 *host, bool *is_calling, sqlite3 **out,
                                 struct base_err *err);

#endif
