/* Schema changes: the entries of the metadata log, their encoding and their effect. */
#ifndef MODEL_SCHEMA_CHANGE_H
#define MODEL_SCHEMA_CHANGE_H

#include "model/schema/schema.h"

/* One transformation in the metadata log. A change carries the complete new definition of its
 * object, not a delta. */
enum model_change_kind {
    MODEL_CHANGE_KEYSPACE_CREATE = 1,
    MODEL_CHANGE_KEYSPACE_ALTER = 2,
    MODEL_CHANGE_KEYSPACE_DROP = 3,
    MODEL_CHANGE_TYPE_CREATE = 4,
    MODEL_CHANGE_TYPE_ALTER = 5,
    MODEL_CHANGE_TYPE_DROP = 6,
    MODEL_CHANGE_TABLE_CREATE = 7,
    MODEL_CHANGE_TABLE_ALTER = 8,
    MODEL_CHANGE_TABLE_DROP = 9,
    MODEL_CHANGE_TABLE_TRUNCATE = 10,
    MODEL_CHANGE_TOPOLOGY = 11, /* membership or tokens; only the schema's epoch advances */
    /* Drops and alters several tables and views at once, so that others can take their names. */
    MODEL_CHANGE_TABLES_REPLACE = 12,
};
#define MODEL_CHANGE_PARTS_MAX 16384
struct model_change {
    enum model_change_kind kind;
    /* The epoch that the change is based on. At any other epoch it is rejected with STALE. */
    uint64_t expected_epoch;
    struct base_slice keyspace, name; /* the object to change */
    /* KEYSPACE_CREATE, KEYSPACE_ALTER: everything but its tables and types */
    const struct model_keyspace *keyspace_new;
    const struct model_type *type_new;   /* TYPE_* */
    const struct model_table *table_new; /* TABLE_CREATE, TABLE_ALTER */
    struct base_uuid table_id;           /* TABLE_DROP, TABLE_TRUNCATE */
    int64_t time_us;                     /* TABLE_TRUNCATE: above the table's truncated_us */
    /* TABLE_TRUNCATE: sets truncated_epoch, which needs a newer snapshot format. This is not part
     * of the log entry; it follows from the versions of the members (repl_change_set_features). */
    bool records_epoch;
    struct base_slice topology; /* TOPOLOGY: an encoded ring_change (ring/members.h) */
    /* TABLES_REPLACE: up to MODEL_CHANGE_PARTS_MAX changes of the kinds TABLE_DROP and TABLE_ALTER,
     * which apply in order, and all or none. Their own expected_epoch is ignored. */
    const struct model_change *parts;
    size_t part_count;
    /* Distinguishes identical changes from different proposers. Zero on a standalone node. */
    struct base_uuid proposal;
};
/* Encode and decode a metadata log entry (docs/formats/catalog.md). Encoding appends to `out`;
 * decoding allocates in `arena` and returns CORRUPT, VERSION or NOMEM on failure. A user type
 * inside a column or another type is encoded by name only, so it has no fields until
 * model_schema_apply() resolves it against the snapshot. */
BASE_MUST int model_change_encode(const struct model_change *change, struct base_buf *out);
BASE_MUST int model_change_decode(struct base_arena *arena, struct base_slice bytes,
                                  struct model_change *out, struct base_err *err);
/* Sets *out to a new snapshot at epoch + 1 with the change applied; the caller owns its reference.
 * Every use of a user type is resolved again by name, so altering a type updates the tables and
 * types that use it. Dropping a keyspace drops its tables and types. Returns EXISTS, NOTFOUND,
 * INVALID, STALE, LIMIT or NOMEM on failure. */
BASE_MUST int model_schema_apply(const struct model_schema *schema,
                                 const struct model_change *change, struct model_schema **out,
                                 struct base_err *err);

#endif
