/* Tables that an SQL definition creates or finds (docs/design/schema.md). These functions block,
 * and run on the session's thread. */
#ifndef NODE_QUERY_CREATE_TABLE_H
#define NODE_QUERY_CREATE_TABLE_H

#include "model/schema/schema.h"

struct node_session;

struct node_definition {
    struct base_slice keyspace, name;
    struct base_slice columns, with; /* in CQL, as cql_analyze_table() takes them */
    struct base_slice sql;           /* the SQL definition to store with the table */
    const char *refusal; /* if not NULL, the table must exist, and this is the error otherwise */
    /* The name and the options that keyspace.h records. Both are NULL if it records none. */
    const char *sql_name, *sql_options;
    /* The owning database of a new table, or NULL. An owned table (owned_tables.h) is marked if
     * `is_uncommitted` is set. A new table gets the ID `id`, unless that is zero. */
    const char *owning_db;
    struct base_uuid id;
    bool is_uncommitted;
    bool is_hidden; /* see model/schema/hidden.h */
};

/* Creates the table, whose times are spelled as in SQLite. If the name is taken, it only sets
 * *exists. */
BASE_MUST int node_create_table(struct node_session *session,
                                const struct node_definition *definition, bool *exists,
                                struct base_err *err);

/* The differences that node_compare_table() accepts, because ALTER TABLE may have caused them. */
enum {
    NODE_IGNORE_COLUMN_NAMES = 1, /* of key columns, and columns that only one side has */
    NODE_IGNORE_OPTIONS = 2,
    NODE_IGNORE_OMITTED_CHECKS = 4, /* of columns for which the definition has no CHECK */
};
/* Returns EXISTS, with a message that describes the difference, if `table` does not match the CQL
 * text of the definition. `table` belongs to the snapshot `schema`. `ignored` is a combination of
 * NODE_IGNORE_*. Options that the definition omits always match. */
BASE_MUST int node_compare_table(struct node_session *session, const struct model_schema *schema,
                                 const struct model_table *table,
                                 const struct node_definition *definition, unsigned ignored,
                                 struct base_err *err);

/* Stores the SQL definition `sql` with `table`, unless that has one or is a materialized view. The
 * session must have no buffered writes. Returns INVALID over plain CQL, because Apache Cassandra
 * discards `extensions`, or the error of the schema change. */
BASE_MUST int node_store_definition(struct node_session *session, const struct model_table *table,
                                    struct base_slice sql, struct base_err *err);

#endif
