/* Analysis context. Holds what a statement is validated against: a schema snapshot, the session's
 * keyspace and information about the node. */
#ifndef CQL_CORE_CONTEXT_H
#define CQL_CORE_CONTEXT_H

#include "base/bytes.h"

struct model_schema;

/* A datacenter and its number of members. */
struct cql_datacenter {
    struct base_slice name;
    unsigned members;
    unsigned down; /* how many of the members are marked down */
};
struct cql_context {
    const struct model_schema *schema;
    /* The node-local keyspaces (system, system_schema, system_views, …), whose tables are not in
     * the metadata log. May be NULL. */
    const struct model_schema *system;
    struct base_slice keyspace; /* the keyspace selected by USE, or empty */
    struct base_uuid new_id;    /* a random (version 4) UUID for CREATE TABLE */
    int64_t now_us;             /* timestamp for dropped columns and truncation */
    /* Adapts now_us to a table, so that it follows the table's writes and precedes its later ones.
     * Without a table, it returns the clock's time if now_us is far ahead of that. It receives
     * `date_write_arg`. If it is NULL, now_us is used. */
    int64_t (*date_write)(void *arg, const struct base_uuid *table_id, int64_t now_us);
    void *date_write_arg;
    /* datacenters, for CREATE and ALTER KEYSPACE; centre_count is 0 if they are unknown */
    const struct cql_datacenter *centres;
    size_t centre_count;
    bool internal;          /* issued by the node itself, so it may change system keyspaces */
    bool gives_keyspace_id; /* CREATE KEYSPACE uses `new_id` too (model_keyspace.id) */
    /* CREATE TABLE is only compared with the existing table. Omitted options keep that table's
     * values, and `compaction` is not validated, because older releases accepted more values. */
    bool compares_only;
};

/* What the first tokens of a statement reveal. The statement need not be valid. */
struct cql_summary {
    /* Equal for statements of one kind on one table, such as all its scans, and usually different
     * for others. It is 0 unless the statement reads or writes rows. */
    uint64_t hash;
    bool is_scan;      /* a SELECT that filters, or that restricts nothing or a token */
    bool is_qualified; /* `keyspace` is from the text */
    struct base_slice keyspace, table; /* as they are written; either may be empty */
};

#endif
