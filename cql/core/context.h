/* What a statement is judged in: a snapshot of the schema, the session's keyspace, the node's
 * facts. */
#ifndef CQL_CORE_CONTEXT_H
#define CQL_CORE_CONTEXT_H

#include "base/bytes.h"

struct base_schema;

/* A data centre of the cluster, and how many members it has. */
struct cql_centre {
    struct base_slice name;
    unsigned members;
    unsigned down; /* how many of the members are marked down */
};
struct cql_context {
    const struct base_schema *schema;
    /* system, system_schema, system_views …: tables that are not in the metadata log; may be
     * NULL */
    const struct base_schema *system;
    struct base_slice keyspace;       /* USE, or empty */
    struct base_uuid new_id;          /* for CREATE TABLE: a random (version 4) id */
    int64_t now_us;                   /* dropped columns, truncation */
    const struct cql_centre *centres; /* for CREATE and ALTER KEYSPACE; count 0: not known */
    size_t centre_count;
    bool internal; /* the node's own statement: system keyspaces may be changed */
};

#endif
