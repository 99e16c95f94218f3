/* The definition of a table: its columns, options and indexes, and those of a materialized view.
 *
 * A table that belongs to a snapshot (schema.h) is immutable, and lives as long as the snapshot.
 * Names are exact, unquoted and case-sensitive. */
#ifndef MODEL_SCHEMA_TABLE_H
#define MODEL_SCHEMA_TABLE_H

#include "base/arena.h"

struct model_change;
struct model_keyspace;
struct model_schema;
struct model_type;

/* The filter for one dropped column. Cells with a timestamp up to ts_max are hidden. As in
 * Cassandra, newer cells are visible if the column has been added again (`is_readded`). */
struct model_drop_filter {
    uint32_t id;
    bool is_readded;
    int64_t ts_max;
};

#define MODEL_NAME_LEN_MAX 222      /* tables and indexes (Cassandra's SchemaConstants) */
#define MODEL_SHORT_NAME_LEN_MAX 48 /* keyspaces, and tables whose names Ringlet derives */
#define MODEL_COLUMN_NAME_LEN_MAX 65535

enum model_column_kind {
    MODEL_COLUMN_PARTITION_KEY,
    MODEL_COLUMN_CLUSTERING,
    MODEL_COLUMN_STATIC,
    MODEL_COLUMN_REGULAR
};

/* The texts that COMMENT ON and SECURITY LABEL attach to an object. Each is empty if it is not set.
 * They document the object and have no other effect. */
struct model_annotation {
    struct base_slice comment, label;
};
static inline bool model_annotation_is_set(struct model_annotation annotation)
{
    return annotation.comment.len || annotation.label.len;
}

struct model_column {
    /* Never reused within the table. A dropped column that is added again gets its old id. */
    uint32_t id;
    enum model_column_kind kind;
    uint32_t position; /* index in the partition or clustering key; otherwise 0 */
    bool descending;   /* clustering columns only */
    struct base_slice name;
    const struct model_type *type;
    /* The encoded constraints and the encoded mask. Each is empty if there is none. A column of a
     * view has the mask of its base column, but neither constraints nor an annotation. */
    struct base_slice check, mask;
    struct model_annotation annotation;
};
static inline bool model_column_is_key(const struct model_column *column)
{
    return column->kind == MODEL_COLUMN_PARTITION_KEY || column->kind == MODEL_COLUMN_CLUSTERING;
}
struct model_dropped_column {
    uint32_t id;
    struct base_slice name;
    const struct model_type *type;
    bool is_static;
    int64_t dropped_us; /* cells with ts <= this are hidden */
    bool was_masked;    /* it had a mask at this drop or an earlier one */
};

/* A string-to-string map, sorted by key (options like replication, compaction, compression). */
struct model_option {
    struct base_slice key, value;
};
struct model_options {
    const struct model_option *items;
    size_t count;
};
/* Returns the value of `key`, or a slice whose data is NULL if the key is absent. */
struct base_slice model_options_get(const struct model_options *options, const char *key);
bool model_options_equal(const struct model_options *a, const struct model_options *b);

/* The table options of Cassandra 5, with the same defaults. */
struct model_table_options {
    struct base_slice comment;
    int32_t default_time_to_live_s; /* default 0 */
    int32_t gc_grace_s;             /* default 864000 */
    double bloom_filter_fp_chance;  /* default 0.01 */
    double crc_check_chance;        /* default 1.0 */
    int32_t memtable_flush_period_ms;
    int32_t min_index_interval, max_index_interval;
    bool cdc;
    bool has_comment_statement; /* COMMENT ON has set the comment, and DESCRIBE repeats it */
    bool compact;               /* WITH COMPACT STORAGE: see model_table_writes_row_markers() */
    bool allow_auto_snapshot, incremental_backups; /* both default to true */
    bool transactional; /* transactional_mode = 'full': every read and write is a transaction */
    struct base_slice speculative_retry, additional_write_policy, read_repair, memtable;
    struct model_options caching, compaction, compression, extensions;
};

/* Sets all options to Cassandra 5's defaults. The strings and maps are static. */
void model_table_options_default(struct model_table_options *options);

/* A local secondary index (docs/formats/index.md). */
enum model_index_target {
    MODEL_INDEX_VALUE,
    MODEL_INDEX_VALUES,
    MODEL_INDEX_KEYS,
    MODEL_INDEX_ENTRIES,
    MODEL_INDEX_FULL
};
struct model_index {
    uint32_t id;            /* starts at 1; never reused among the table's indexes */
    struct base_slice name; /* unique in the keyspace */
    uint32_t column;        /* column id */
    /* VALUE indexes a plain column; VALUES, KEYS and ENTRIES index a non-frozen collection; FULL
     * indexes a frozen collection. */
    enum model_index_target target;
    struct base_slice index_class; /* class in CUSTOM ... USING, or empty */
    /* The enum model_analysis bits of a storage-attached index on text, and the bits whose options
     * the definition names, even with their default values. */
    uint8_t analysis, named_options;
    /* The enum model_metric of a vector index, or 0 for any other. A vector index has the target
     * VALUE and a class, and serves no filter. */
    uint8_t metric;
    /* 0 unless the definition has the option similarity_function. Then bit 0 is set, and bit i + 1
     * if letter i of its value is upper case. */
    uint16_t metric_spelling;
    struct model_options sasi_options; /* the OPTIONS of a SASI index; empty for any other */
};

/* A materialized view is a table whose rows are derived from a base table (docs/design/views.md).
 * Its columns have the same ids as in the base table. */
enum model_view_operator {
    MODEL_VIEW_NOT_NULL, /* IS NOT NULL */
    MODEL_VIEW_EQ,
    MODEL_VIEW_LT,
    MODEL_VIEW_LE,
    MODEL_VIEW_GT,
    MODEL_VIEW_GE,
    MODEL_VIEW_IN,
    MODEL_VIEW_CONTAINS,     /* an element of a frozen list or set, or a value of a frozen map */
    MODEL_VIEW_CONTAINS_KEY, /* a key of a frozen map */
    MODEL_VIEW_LIKE,
};
/* One relation of a view's WHERE clause. */
struct model_view_condition {
    uint32_t column; /* column id */
    /* A multi-column relation such as (c, d) > (1, 2) also covers this many of the base table's
     * clustering columns after `column`. Only <, <=, >, >= and IN can have more than 0. */
    uint32_t extra_column_count;
    enum model_view_operator test;
    bool is_negated; /* only for =, IN and CONTAINS [KEY] */
    /* One serialized value. For IN and for multi-column relations it is a sequence of values, each
     * as varint length and bytes: one value per column, repeated for every alternative of IN. */
    struct base_slice value;
};
struct model_view {
    struct base_uuid table_id;                     /* the base table */
    bool all_columns;                              /* SELECT *: includes columns added later */
    const struct model_view_condition *conditions; /* as written in the WHERE clause */
    size_t condition_count;
};
/* Returns whether the view has a multi-column or CONTAINS relation. Such a view needs a newer
 * schema format, which a cluster may use only after all of its members have been upgraded. */
bool model_view_has_extended_conditions(const struct model_view *view);

struct model_table {
    struct base_uuid id;
    struct base_slice keyspace, name;
    const struct model_view *view; /* NULL unless this is a materialized view */
    /* Partition key, clustering, static and regular columns; the last two are sorted by name. */
    const struct model_column *columns;
    size_t column_count;
    size_t partition_key_count, clustering_count, static_count; /* the rest are regular */
    const struct model_dropped_column *dropped;
    size_t dropped_count;
    uint32_t next_column_id;           /* ids start at 1 */
    const struct model_index *indexes; /* sorted by name */
    size_t index_count;
    uint32_t next_index_id;
    int64_t truncated_us;     /* time of the last TRUNCATE, or INT64_MIN if none */
    uint64_t truncated_epoch; /* epoch of the last TRUNCATE (records_epoch) or of WITH ID, or 0 */
    struct model_table_options options;
    struct base_slice label; /* the security label, or empty; the comment is one of the options */
    /* Derived fields, NULL until the table is part of a snapshot. `columns_by_id` holds indexes
     * into `columns` in order of id. `drop_filters` hides the cells of dropped columns (struct
     * model_purge). */
    const uint16_t *columns_by_id;
    const struct model_check *checks;             /* compiled constraints by column, or NULL */
    const struct model_drop_filter *drop_filters; /* dropped_count entries, sorted by id */
    const struct model_table *const *views;       /* views of this table, sorted by name */
    size_t view_count;
    struct base_uuid keyspace_id; /* a copy of model_keyspace.id */
    bool has_checks, has_masks;   /* some column has constraints; some column has a mask */
    bool needs_upgrade;           /* it is a legacy or frozen table (legacy.h) */
};
/* Returns true if all bytes of `id` are zero, which stands for no ID. */
static inline bool model_uuid_is_zero(struct base_uuid id)
{
    return base_uuid_equal(id, (struct base_uuid){{0}});
}

/* Return the column with this name or id, or NULL. The pointer is valid as long as the table is. */
const struct model_column *model_table_column(const struct model_table *table,
                                              struct base_slice name);
const struct model_column *model_table_column_by_id(const struct model_table *table, uint32_t id);
/* Returns the record of the column's latest DROP, or NULL. The column may have been added again. */
static inline const struct model_dropped_column *
model_table_find_dropped(const struct model_table *table, uint32_t id)
{
    for (size_t i = 0; i < table->dropped_count; i++)
        if (table->dropped[i].id == id)
            return &table->dropped[i];
    return NULL;
}
/* Returns the record of the latest DROP of a column with this name, or NULL. A name may have
 * several records, and the latest has the greatest id. */
static inline const struct model_dropped_column *
model_table_find_last_drop(const struct model_table *table, struct base_slice name)
{
    const struct model_dropped_column *last = NULL;
    for (size_t i = 0; i < table->dropped_count; i++)
        if (base_slice_equal(table->dropped[i].name, name) &&
            (!last || table->dropped[i].id > last->id))
            last = &table->dropped[i];
    return last;
}
/* Returns true if an INSERT writes a row marker, which keeps a row alive without any values. Only
 * COMPACT STORAGE tables that have non-key columns write none. */
static inline bool model_table_writes_row_markers(const struct model_table *table)
{
    return !table->options.compact ||
           table->column_count == table->partition_key_count + table->clustering_count;
}
/* Returns true for a counter table. All of its non-key columns are counters, and a row exists as
 * long as one of its counters does. */
bool model_table_has_counters(const struct model_table *table);
/* Returns the non-key column of the base table `table` that is part of the view's primary key, or
 * NULL if there is none. Updating that column moves the row within the view. */
const struct model_column *model_view_extra_key_column(const struct model_table *view,
                                                       const struct model_table *table);
/* Returns true for a valid table or index name: [a-zA-Z0-9_]{1,222}, as in Cassandra. */
bool model_name_valid(struct base_slice name);
/* Returns true for a valid name of at most MODEL_SHORT_NAME_LEN_MAX characters. */
bool model_short_name_valid(struct base_slice name);

/* Returns true if the column's type and its role in the primary key allow an index with this target
 * (Cassandra: CreateIndexStatement). */
bool model_index_is_valid_target(const struct model_table *table, const struct model_column *column,
                                 enum model_index_target target);
/* Returns true if the type is or contains a duration. Such values have no ordering. */
bool model_type_has_duration(const struct model_type *type);

#endif
