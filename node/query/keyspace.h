/* Support for SQL connections whose main database is a keyspace
 * (docs/design/ordinary-tables.md#urls). */
#ifndef NODE_QUERY_KEYSPACE_H
#define NODE_QUERY_KEYSPACE_H

#include "model/schema/table.h"

/* If a database is attached under this name, the extension seeks no unqualified name in those that
 * follow it. */
#define NODE_BARRIER_SCHEMA "<this keyspace>"

struct node_location;
struct node_session;

/* The entries of a table's `extensions` that let such a connection declare it as its creator has.
 * The first is its name in SQL, if CQL spells that differently. The second has the options of its
 * definition that concern only the virtual table. Both are untrusted text. */
#define NODE_SQL_NAME_KEY "sqlite_name"
#define NODE_SQL_OPTIONS_KEY "sqlite_options"

/* Works like node_location_parse() for a URL whose hosts may be followed by /KEYSPACE. Sets
 * `keyspace` to that name, or to an empty string if there is none. */
BASE_MUST int node_location_parse_with_keyspace(struct base_slice text, struct node_location *out,
                                                char keyspace[MODEL_SHORT_NAME_LEN_MAX + 1],
                                                struct base_err *err);

/* Has the effect of CQL's USE, although the keyspace need not exist yet. */
void node_session_use_keyspace(struct node_session *session, const char *keyspace);

/* Returns the value of NODE_SQL_NAME_KEY for a table that SQL calls `sql_name`. It is empty, or
 * borrows that string. */
struct base_slice node_make_sql_name_entry(const char *sql_name);
/* Sets that entry in a definition that is not in a snapshot. The new options are allocated in
 * `arena`, and borrow `sql_name`. Returns OK or NOMEM. */
BASE_MUST int node_set_sql_name(struct base_arena *arena, struct model_table *table,
                                const char *sql_name);

#endif
