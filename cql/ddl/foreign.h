/* Adapts what DESCRIBE prints on Apache Cassandra and ScyllaDB to Ringlet (docs/design/copy.md).
 * The cassandra:// backend, `ringlet copy` and `ringlet check` share these rules. */
#ifndef CQL_DDL_FOREIGN_H
#define CQL_DDL_FOREIGN_H

#include "cql/cql.h"

/* Cassandra prints a compact table inside a comment. If `script` begins with such a comment after
 * any white space, this returns the CREATE TABLE statement in it, which the end of the comment
 * follows. Otherwise it returns `script`. */
struct base_slice cql_unwrap_compact_table(struct base_slice script);

/* The options that cql_analyze_foreign_ddl() has removed from a statement. */
struct cql_removed_options {
    char names[256]; /* separated by commas and cut to fit; empty if there are none */
    /* One of them is not known from another server, so in a user's script it may be a mistake. */
    bool has_unfamiliar;
};

/* Works like cql_analyze_ddl(), but first removes from a CREATE statement the options of a
 * keyspace, table or view that Ringlet refuses. Those that affect expiry or isolation stay. A
 * keyspace whose replication is removed gets the default one. *removed is set even on failure. */
BASE_MUST int cql_analyze_foreign_ddl(struct base_arena *arena, struct cql_statement *statement,
                                      const struct cql_context *context, struct cql_ddl *out,
                                      struct cql_removed_options *removed, struct base_err *err);

#endif
