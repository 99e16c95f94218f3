/* Virtual system tables, whose rows are computed from the node's state when they are read.
 *
 * To add a table, append an entry to the list at the end of the appropriate file and write its fill
 * function. That function may produce every row, because nodei_fill_finish_row() discards the rows
 * that the read does not select. */
#ifndef NODE_SYSTEM_SYSTEM_H
#define NODE_SYSTEM_SYSTEM_H

#include "base/arena.h"
#include "node/cluster/service.h"

struct cql_ports;
struct model_keyspace;
struct model_schema;
struct lsm_overlay;
struct lsm_table;
struct lsm_table_stats;
struct repl;

/* The Cassandra version whose system tables these imitate. Drivers use it to choose how they read
 * the schema. */
#define NODEI_CASSANDRA_VERSION "5.0.2"
#define NODEI_CQL_VERSION "3.4.7"
#define NODEI_PROTOCOL_VERSION "5"
#define NODEI_PARTITIONER "org.apache.cassandra.dht.Murmur3Partitioner"

struct nodei_fill;

struct nodei_system_table {
    const char *keyspace, *name;
    const char *columns; /* column list of CREATE TABLE, without the parentheses */
    const char *comment;
    /* One of these adds the rows, or none if the table is always empty. `fill` is called once,
     * `put_keyspace` for each keyspace, and the other two for every table of the user schema that
     * is in the local store. */
    void (*fill)(struct nodei_fill *fill);
    void (*put_keyspace)(struct nodei_fill *fill, const struct model_keyspace *keyspace);
    void (*put_stats)(struct nodei_fill *fill, const struct model_table *table,
                      const struct lsm_table_stats *stats);
    void (*put_stored)(struct nodei_fill *fill, const struct model_table *table,
                       struct lsm_table *stored);
    /* If not NULL, this replaces them on a coordinator-only node, and requests the rows from a
     * member. It blocks, so it never runs on the event loop. */
    void (*fetch)(struct nodei_fill *fill);
    /* A client warning for every read, which follows the table's name, or NULL. */
    const char *warning;
};
/* The table definitions, one list per source file. An entry with a NULL name ends a list. */
extern const struct nodei_system_table nodei_local_tables[], nodei_schema_tables[],
    nodei_system_view_tables[], nodei_index_tables[], nodei_view_build_tables[],
    nodei_annotation_tables[], nodei_top_partition_tables[], nodei_empty_tables[];

/* Building rows (fill.c). */

/* State of one system table read: the node's current state and the rows built so far. The first
 * error is kept in `rc`, so fill functions need not check for errors. */
struct nodei_fill {
    struct node *node;
    struct repl *repl;                 /* NULL on a standalone node */
    const struct model_schema *schema; /* user schema, from the metadata log */
    const struct ring_state *ring;     /* NULL on a standalone node */
    const struct model_table *table;   /* the system table being read */
    const struct model_read *cmd;
    struct cql_ports *client; /* whose rights apply, or NULL for a caller that has all rights */
    int rc;
    struct base_err *err;
    /* The row being built, one value per column. A value whose data is NULL is unset. */
    struct base_slice *values;
    struct base_arena arena; /* holds the bytes of `values` until the row ends */
    struct base_buf scratch, collection, row, mutation;
    struct base_buf pkey, ckey;  /* the encoded keys of the current row */
    uint32_t collection_count;   /* elements in `collection`; a map entry counts as two */
    struct lsm_overlay *overlay; /* in-memory table that collects the finished rows */
    int64_t ts_us;               /* write timestamp of all cells */
};
/* Allocates the buffers and the overlay. The caller has set the fields from `node` to `client` and
 * zeroed the rest, and must call nodei_fill_fini() even if this fails. */
BASE_MUST int nodei_fill_begin(struct nodei_fill *fill, struct base_err *err);
void nodei_fill_fini(struct nodei_fill *fill);
/* Keeps `rc` as the result of the read, if it is the first error. */
void nodei_fill_note_failure(struct nodei_fill *fill, int rc);

/* These functions set a column of the current row. The column must exist. The value is copied. */
void nodei_fill_put(struct nodei_fill *fill, const char *column, struct base_slice value);
void nodei_fill_text(struct nodei_fill *fill, const char *column, const char *text);
void nodei_fill_printf(struct nodei_fill *fill, const char *column, const char *fmt, ...)
    BASE_PRINTF(3, 4);
void nodei_fill_int(struct nodei_fill *fill, const char *column, int32_t value);
/* Also sets timestamp columns, in milliseconds. */
void nodei_fill_bigint(struct nodei_fill *fill, const char *column, int64_t value);
/* Sets a bigint column, clamping the value to INT64_MAX. */
void nodei_fill_count(struct nodei_fill *fill, const char *column, uint64_t value);
void nodei_fill_double(struct nodei_fill *fill, const char *column, double value);
void nodei_fill_bool(struct nodei_fill *fill, const char *column, bool value);
void nodei_fill_uuid(struct nodei_fill *fill, const char *column, struct base_uuid value);
/* Parses `host` as an IP address. Leaves the column unset and returns false if it is not one, such
 * as a host name. */
bool nodei_fill_inet(struct nodei_fill *fill, const char *column, const char *host);
/* Sets the columns keyspace_name and table_name. */
void nodei_fill_table_name(struct nodei_fill *fill, const struct model_table *table);
/* Appends an element to a pending list, set or map; for a map, keys and values alternate. Sets and
 * maps need not be in order. nodei_fill_collection() then stores the collection in a column. */
void nodei_fill_add_element(struct nodei_fill *fill, struct base_slice value);
void nodei_fill_collection(struct nodei_fill *fill, const char *column);
/* Finishes the current row, keeps it if the read selects it, and starts a new one. */
void nodei_fill_finish_row(struct nodei_fill *fill);
/* Discards the current row and starts a new one. */
void nodei_fill_discard_row(struct nodei_fill *fill);
/* Returns false if the read cannot select the partition whose first key column (of type text) is
 * `value`. Fill functions use this to skip expensive rows. */
bool nodei_fill_may_select_partition(const struct nodei_fill *fill, struct base_slice value);

/* Cluster members (local_rows.c). */

/* Splits "HOST:PORT" into its parts. Returns false if the address is malformed. */
bool nodei_split_address(struct base_slice address, char host[NET_HOST_SIZE], uint16_t *port);
/* Parses a numeric address into `out`. Returns its length, or 0 if `host` is not numeric. */
uint8_t nodei_parse_inet(const char *host, uint8_t out[16]);
/* Returns the cluster name. The result is valid until the current row ends. */
const char *nodei_cluster_name(struct nodei_fill *fill);

bool nodei_is_system_table(const struct model_table *table);
/* Returns whether `node` reads the system table with nodei_system_table.fetch. */
bool nodei_system_is_fetched(const struct node *node, const struct model_table *table);
/* Returns nodei_system_table.warning, which is static, or NULL for a table of the user schema. */
const char *nodei_system_get_warning(const struct model_table *table);

/* Executes `cmd` on the system table `table` and sets *out to a source of its rows. The source does
 * not refer to the node's state afterwards. `repl` is NULL on a standalone node.
 * It is also NULL for a fetched table, unless the caller is the event loop, which gets no rows.
 * `client` is as in struct nodei_fill. */
BASE_MUST int nodei_system_read(struct node *node, struct repl *repl, struct cql_ports *client,
                                const struct model_table *table, const struct model_read *cmd,
                                struct model_source **out, struct base_err *err);

#endif
