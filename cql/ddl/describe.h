/* DESCRIBE: what the node adds to the schema. */
#ifndef CQL_DDL_DESCRIBE_H
#define CQL_DDL_DESCRIBE_H

#include "base/bytes.h"

struct base_table;

/* Appends the CREATE TABLE statement of cql_describe_table, but with the columns in the order in
 * which they were declared and added. That is the order in which SQL sees them. NOMEM, LIMIT. */
BASE_MUST int cql_describe_table_as_declared(const struct base_table *table, struct base_buf *out);

/* DESCRIBE (cql/ddl/describe_statement.c), for the admin port: rows as Cassandra 5's server gives
 * them (keyspace_name, type, name, create_statement; CLUSTER: cluster, partitioner, snitch). Column
 * specs and slices live in the arena. */
struct cql_describe_facts {
    const char *cluster_name, *snitch;
};

#endif
