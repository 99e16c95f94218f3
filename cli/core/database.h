/* Opens replicated databases with the SQLite library that the program links. */
#ifndef CLI_CORE_DATABASE_H
#define CLI_CORE_DATABASE_H

#include <sqlite3.h>

#include "base/err.h"
#include "cli/core/command.h"

/* Opens `target`, which is a link or the URL of a keyspace, with the administrative functions and
 * the credentials in `options`. `query` has further options of the URI, such as "mode=ro", or is
 * NULL. Returns INVALID on failure. The caller closes *out even then. */
BASE_MUST int cli_open_database(const struct cli_options *options, const char *target,
                                const char *query, sqlite3 **out, struct base_err *err);

/* Returns false if a database file defines nothing but partitioned tables. It returns true if the
 * file cannot be read at once. */
bool cli_may_have_ordinary_tables(const char *path);

#endif
