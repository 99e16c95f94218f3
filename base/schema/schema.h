/* The schema: keyspaces, types, tables. An immutable snapshot, shared by reference; a change makes
 * a new snapshot (base_schema_apply, a pure function), agreed on by the metadata log
 * (docs/decisions/0018).
 *
 * Names are the exact, unquoted names (case-sensitive; CQL folds unquoted ones before they come
 * here). Everything a snapshot points to lives in its arena. */
#ifndef BASE_SCHEMA_SCHEMA_H
#define BASE_SCHEMA_SCHEMA_H

#include "base/arena.h"

struct base_gone_column;
struct base_type;

/* A column that was dropped: its cells up to ts_max are gone. Newer ones are seen when it comes
 * back, as in Cassandra. */
struct base_gone_column {
    uint32_t id;
    bool is_back;
    int64_t ts_max;
};

#define BASE_NAME_LEN_MAX 48 /* keyspace and table names (Cassandra's SchemaConstants) */
#define BASE_COLUMN_NAME_LEN_MAX 65535

enum base_column_kind {
    BASE_COLUMN_PARTITION_KEY,
    BASE_COLUMN_CLUSTERING,
    BASE_COLUMN_STATIC,
    BASE_COLUMN_REGULAR
};

struct base_column {
    /* unique in the table for ever, but for a dropped column that comes back: it has its old one */
    uint32_t id;
    enum base_column_kind kind;
    uint32_t position; /* in the partition key or the clustering; else 0 */
    bool descending;   /* clustering */
    struct base_slice name;
    const struct base_type *type;
};
static inline bool base_column_is_key(const struct base_column *column)
{
    return column->kind == BASE_COLUMN_PARTITION_KEY || column->kind == BASE_COLUMN_CLUSTERING;
}
struct base_dropped_column {
    uint32_t id;
    struct base_slice name;
    const struct base_type *type;
    bool is_static;
    int64_t dropped_us; /* cells with ts <= this are gone */
};

/* A string-to-string map, sorted by key (options like replication, compaction, compression). */
struct base_option {
    struct base_slice key, value;
};
struct base_options {
    const struct base_option *items;
    size_t count;
};
/* data NULL: absent */
struct base_slice base_options_get(const struct base_options *options, const char *key);
bool base_options_equal(const struct base_options *a, const struct base_options *b);

/* Table options that Cassandra 5 has, with its defaults. */
struct base_table_options {
    struct base_slice comment;
    int32_t default_time_to_live_s; /* 0 */
    int32_t gc_grace_s;             /* 864000 */
    double bloom_filter_fp_chance;  /* 0.01 */
    double crc_check_chance;        /* 1.0 */
    int32_t memtable_flush_period_ms;
    int32_t min_index_interval, max_index_interval;
    bool cdc;
    bool compact; /* WITH COMPACT STORAGE: see base_table_marks_rows */
    bool allow_auto_snapshot, incremental_backups; /* true */
    bool transactional; /* transactional_mode = 'full': every read and write is a transaction */
    struct base_slice speculative_retry, additional_write_policy, read_repair, memtable;
    struct base_options caching, compaction, compression, extensions;
};

/* One of them: CQL's name, and how to read, store, show and set it
 * (base/schema/table_options.c). */
enum base_table_option_kind {
    BASE_OPTION_I32,
    BASE_OPTION_DOUBLE,
    BASE_OPTION_BOOL,
    BASE_OPTION_TEXT,
    BASE_OPTION_MAP
};
struct base_table_option {
    const char *name; /* also the column of system_schema.tables */
    enum base_table_option_kind kind;
    size_t offset; /* in struct base_table_options */
    /* its place among the stored bytes, from 1; of a bool its flag there
     * (docs/formats/catalog.md) */
    unsigned stored;
    double number; /* the default: I32, DOUBLE, BOOL; */
    struct base_slice text;
    struct base_options map;
    int32_t min, max;     /* I32: what CQL takes */
    const char *off, *on; /* BOOL: words that it has instead of false and true; or NULL */
    const char *package;  /* MAP: Java's, of its class */
    /* system_schema: newer ones are null where they are as by default: older nodes do not know
     * them */
    enum { BASE_OPTION_ALWAYS, BASE_OPTION_UNLESS_DEFAULT, BASE_OPTION_NEVER } in_schema;
};
extern const struct base_table_option base_table_option_list[];
extern const size_t base_table_option_count;
/* Where its value is, by its kind. */
union base_table_option_place {
    void *any;
    int32_t *i32;
    double *number;
    bool *flag;
    struct base_slice *text;
    struct base_options *map;
};
static inline union base_table_option_place
base_table_option_at(const struct base_table_options *options, const struct base_table_option *row)
{
    return (union base_table_option_place){.any = (char *)(uintptr_t)options + row->offset};
}
bool base_table_option_equal(const struct base_table_option *row,
                             const struct base_table_options *a,
                             const struct base_table_options *b);
/* As Cassandra 5 has them. Static text: valid for ever. */
void base_table_options_default(struct base_table_options *options);

/* A local secondary index (docs/formats/index.md). */
enum base_index_target {
    BASE_INDEX_VALUE,
    BASE_INDEX_VALUES,
    BASE_INDEX_KEYS,
    BASE_INDEX_ENTRIES,
    BASE_INDEX_FULL
};
struct base_index {
    uint32_t id;            /* unique in the table for ever, among indexes; from 1 */
    struct base_slice name; /* unique in the keyspace */
    uint32_t column;        /* its id */
    /* VALUE: a plain column. VALUES, KEYS, ENTRIES: of a collection. FULL: a frozen one */
    enum base_index_target target;
    struct base_slice index_class; /* CUSTOM … USING; or empty */
};

/* A materialized view: a table whose rows are made from another one's (docs/decisions/0035). Its
 * columns have the ids that they have there. */
enum base_view_test {
    BASE_VIEW_NOT_NULL,
    BASE_VIEW_EQ,
    BASE_VIEW_LT,
    BASE_VIEW_LE,
    BASE_VIEW_GT,
    BASE_VIEW_GE,
    BASE_VIEW_IN,
    BASE_VIEW_CONTAINS,     /* an element of a frozen list or set, or a value of a frozen map */
    BASE_VIEW_CONTAINS_KEY, /* a key of a frozen map */
};
/* One relation of a view's WHERE clause. */
struct base_view_condition {
    uint32_t column; /* its id */
    /* A multi-column relation such as (c, d) > (1, 2) also covers this many of the base table's
     * clustering columns after `column`. Only <, <=, >, >= and IN can have more than 0. */
    uint32_t more_columns;
    enum base_view_test test;
    /* One serialized value. For IN and for multi-column relations it is a sequence of values, each
     * as varint length and bytes: one value per column, repeated for every alternative of IN. */
    struct base_slice value;
};
struct base_view {
    struct base_uuid table_id;                    /* whose rows it shows */
    bool all_columns;                             /* SELECT *: those that come later, too */
    const struct base_view_condition *conditions; /* as they were written */
    size_t condition_count;
};
/* Returns whether the view has a multi-column or CONTAINS relation. Such a view needs a newer
 * schema format, which a cluster may use only after all of its members have been upgraded. */
bool base_view_has_extended_conditions(const struct base_view *view);

struct base_table {
    struct base_uuid id;
    struct base_slice keyspace, name;
    const struct base_view *view; /* NULL: it is no view */
    /* partition key, clustering, then static and regular by name */
    const struct base_column *columns;
    size_t column_count;
    size_t partition_key_count, clustering_count, static_count; /* regular: the rest */
    const struct base_dropped_column *dropped;
    size_t dropped_count;
    uint32_t next_column_id;          /* ids start at 1 */
    const struct base_index *indexes; /* by name */
    size_t index_count;
    uint32_t next_index_id;
    int64_t truncated_us;     /* the time of its last TRUNCATE; INT64_MIN: never truncated */
    uint64_t truncated_epoch; /* of the last TRUNCATE with base_change.records_epoch, or 0 */
    struct base_table_options options;
    /* In a snapshot's tables: column indexes by ascending id; the dropped ones for base_purge. NULL
     * in a table that is not in one yet. */
    const uint16_t *columns_by_id;
    const struct base_gone_column *gone;   /* dropped_count */
    const struct base_table *const *views; /* of this table, by name */
    size_t view_count;
};
struct base_user_type {
    struct base_slice keyspace, name;
    const struct base_type *type; /* not frozen */
};
struct base_keyspace {
    struct base_slice name;
    struct base_options replication; /* class (short name) and its options */
    bool durable_writes;
    /* Nobody has said where its rows live: the cluster does, with its members (system_auth). */
    bool grows;
    const struct base_table *const *tables; /* by name */
    size_t table_count;
    const struct base_user_type *types; /* by name */
    size_t type_count;
};

struct base_schema {
    struct base_arena arena;
    uint64_t epoch;
    const struct base_keyspace *keyspaces; /* by name */
    size_t keyspace_count;
    const struct base_table *const *tables_by_id; /* all tables, by ascending id */
    size_t table_count;
    size_t view_count; /* in all */
    int refs;          /* atomic */
};

/* References: thread-safe. A snapshot is freed with its last reference. */
/* epoch 0, empty, one reference; NULL when out of memory */
struct base_schema *base_schema_new(void);
struct base_schema *base_schema_acquire(struct base_schema *schema);
void base_schema_release(struct base_schema *schema);

/* What the cluster writes down about itself (system_traces, system_distributed): its loss holds
 * nobody back. */
bool base_keyspace_is_record(struct base_slice name);
const struct base_keyspace *base_schema_keyspace(const struct base_schema *schema,
                                                 struct base_slice name);
const struct base_table *base_schema_table(const struct base_schema *schema,
                                           struct base_slice keyspace, struct base_slice name);
const struct base_table *base_schema_table_by_id(const struct base_schema *schema,
                                                 struct base_uuid id);
/* Returns whether any table has a truncated_epoch above `epoch`. */
bool base_schema_truncated_since(const struct base_schema *schema, uint64_t epoch);
const struct base_user_type *base_schema_type(const struct base_schema *schema,
                                              struct base_slice keyspace, struct base_slice name);
const struct base_column *base_table_column(const struct base_table *table, struct base_slice name);
const struct base_column *base_table_column_by_id(const struct base_table *table, uint32_t id);
/* Does an INSERT leave a marker, by which its row is there without values? Not WITH COMPACT
 * STORAGE, where there are columns for values. */
static inline bool base_table_marks_rows(const struct base_table *table)
{
    return !table->options.compact ||
           table->column_count == table->partition_key_count + table->clustering_count;
}
/* Then all its columns beside the key are: rows are there as long as a counter is. */
bool base_table_has_counters(const struct base_table *table);
/* The column of a view's key that is none of its table's, or NULL: the place of a row in the view
 * changes with its value. `table`: whose view it is. */
const struct base_column *base_view_moving(const struct base_table *view,
                                           const struct base_table *table);
/* May a keyspace or table be called so? [a-zA-Z0-9_]{1,48}, as in Cassandra. */
bool base_name_valid(struct base_slice name);

/* The index of that name, and (may be NULL) its table; NULL: there is none. */
const struct base_index *base_keyspace_index(const struct base_keyspace *keyspace,
                                             struct base_slice name,
                                             const struct base_table **table);
#define BASE_INDEX_NAME_LEN_MAX 222
/* May an index be called so? [a-zA-Z0-9_]{1,222} */
bool base_index_name_valid(struct base_slice name);
/* May a column be indexed so? Its type and its place in the key allow it (Cassandra's
 * CreateIndexStatement). */
bool base_index_fits(const struct base_table *table, const struct base_column *column,
                     enum base_index_target target);
/* Is a duration anywhere in the type? Such values have no order. */
bool base_type_has_duration(const struct base_type *type);

/* Changes. */

/* One transformation of the metadata log. Objects are given whole, as they are after the change. */
enum base_change_kind {
    BASE_CHANGE_KEYSPACE_CREATE = 1,
    BASE_CHANGE_KEYSPACE_ALTER = 2,
    BASE_CHANGE_KEYSPACE_DROP = 3,
    BASE_CHANGE_TYPE_CREATE = 4,
    BASE_CHANGE_TYPE_ALTER = 5,
    BASE_CHANGE_TYPE_DROP = 6,
    BASE_CHANGE_TABLE_CREATE = 7,
    BASE_CHANGE_TABLE_ALTER = 8,
    BASE_CHANGE_TABLE_DROP = 9,
    BASE_CHANGE_TABLE_TRUNCATE = 10,
    BASE_CHANGE_TOPOLOGY = 11, /* members and tokens: the schema stays, at the next epoch */
};
struct base_change {
    enum base_change_kind kind;
    /* the epoch it was made against: another change in between refuses it (STALE) */
    uint64_t expected_epoch;
    struct base_slice keyspace, name; /* what is changed */
    /* KEYSPACE_CREATE, KEYSPACE_ALTER: name, replication, durable_writes only */
    const struct base_keyspace *keyspace_new;
    const struct base_type *type_new;   /* TYPE_* */
    const struct base_table *table_new; /* TABLE_CREATE, TABLE_ALTER */
    struct base_uuid table_id;          /* TABLE_DROP, TABLE_TRUNCATE */
    int64_t time_us;                    /* TABLE_TRUNCATE: above the table's truncated_us */
    /* TABLE_TRUNCATE: sets truncated_epoch, which needs a newer snapshot format. This is not part
     * of the log entry; it follows from the versions of the members (repl_change_set_features). */
    bool records_epoch;
    struct base_slice topology; /* TOPOLOGY: ring/members.h reads it */
    /* tells equal changes of two proposers apart; zero: proposed by nobody (a node alone) */
    struct base_uuid proposal;
};
/* Log entry bytes, and back (into the arena). docs/formats/catalog.md. A user type inside another
 * type or a column travels as a reference, by name: after decoding it has no fields, until
 * base_schema_apply gives it those of the snapshot. */
BASE_MUST int base_change_encode(const struct base_change *change, struct base_buf *out);
BASE_MUST int base_change_decode(struct base_arena *arena, struct base_slice bytes,
                                 struct base_change *out, struct base_err *err);
/* A new snapshot with the change applied, epoch + 1. EXISTS, NOTFOUND, INVALID, STALE, LIMIT,
 * NOMEM. User types are resolved anew, by name, wherever they are used: a change of a type reaches
 * the tables and types that use it. Dropping a keyspace drops its tables and types. */
BASE_MUST int base_schema_apply(const struct base_schema *schema, const struct base_change *change,
                                struct base_schema **out, struct base_err *err);
/* A whole snapshot as bytes, and back. */
BASE_MUST int base_schema_encode(const struct base_schema *schema, struct base_buf *out);
BASE_MUST int base_schema_decode(struct base_slice bytes, struct base_schema **out,
                                 struct base_err *err);

#endif
