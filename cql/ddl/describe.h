/* Inputs to DESCRIBE that are not part of the schema, and variants of its output. */
#ifndef CQL_DDL_DESCRIBE_H
#define CQL_DDL_DESCRIBE_H

#include "base/bytes.h"

struct model_column;
struct model_keyspace;
struct model_options;
struct model_schema;
struct model_table;
struct model_table_options;

/* Appends the same CREATE TABLE statement as cql_describe_table(), but with the columns in the
 * order in which they were declared and added, which is the order that SQL sees. It omits the
 * options that Cassandra 4 may lack while they have their defaults. May fail with NOMEM or
 * LIMIT. */
BASE_MUST int cql_describe_table_as_declared(const struct model_table *table, struct base_buf *out);
/* Works like cql_describe_view(), but omits the same options. */
BASE_MUST int cql_describe_portable_view(const struct model_table *view,
                                         const struct model_table *table, struct base_buf *out);
/* Appends the ALTER TABLE statement that gives a column its constraints, of which it must have
 * some. May fail with NOMEM or LIMIT. */
BASE_MUST int cql_describe_check(const struct model_table *table, const struct model_column *column,
                                 struct base_buf *out);
/* These append what follows ADD, and the WITH clause that turns `old` into `now`, in an ALTER
 * TABLE. They may fail with NOMEM or LIMIT. */
BASE_MUST int cql_describe_column(const struct model_column *column, struct base_buf *out);
BASE_MUST int cql_describe_changed_options(const struct model_table_options *old,
                                           const struct model_table_options *now,
                                           struct base_buf *out);
/* Appends the options as a map literal. May fail with NOMEM or LIMIT. */
BASE_MUST int cql_describe_map(const struct model_options *options, struct base_buf *out);

/* Appends the script that recreates a table or materialized view of `schema`, as in the schema.cql
 * of Cassandra's snapshots: the user-defined types that it uses, its definition, its dropped
 * columns and its indexes. Each CREATE has IF NOT EXISTS. The table keeps its id unless it has
 * counters (model_counters_get_shard_id()). May fail with NOMEM or LIMIT. */
BASE_MUST int cql_describe_table_script(const struct model_schema *schema,
                                        const struct model_table *table, struct base_buf *out);
/* Appends such a script for a keyspace, without its contents. */
BASE_MUST int cql_describe_keyspace_script(const struct model_keyspace *keyspace,
                                           struct base_buf *out);

/* The node settings that DESCRIBE CLUSTER reports. The node passes them to cql_execute_describe()
 * (cql/ddl/describe_statement.c). */
struct cql_describe_cluster_info {
    const char *cluster_name, *snitch;
};

#endif
