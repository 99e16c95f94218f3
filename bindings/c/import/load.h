/* The state of one load of a frame, which the files of this directory share (README.md). Functions
 * may return NOMEM or LIMIT without a message. Others put theirs in load->err. */
#ifndef BINDINGS_C_IMPORT_LOAD_H
#define BINDINGS_C_IMPORT_LOAD_H

#include "bindings/c/import/field.h"
#include "bindings/c/store.h"
#include "bindings/c/types.h"

#define CAPI_ROW_SIZE_MAX ((size_t)1 << 30)

/* A column that the load writes. */
struct capi_target {
    struct model_column column;      /* its id is set by capi_bind_table() */
    const struct capi_source *field; /* NULL if the frame omits it */
    struct base_slice default_value; /* for the new rows, if the frame omits it */
    bool lacks_default;              /* the frame omits it, so it cannot add rows */
    bool is_not_null;
    bool refuses_nan;                       /* the SQL definition makes it a key or NOT NULL */
    bool is_finite;                         /* it is a FLOAT[n] */
    struct capi_type *arrow_type;           /* NULL if it is the default */
    const struct model_column *constrained; /* while staging, the column if it has a CHECK */
};

/* The times of a partition's static row, which are the latest of those of its rows. */
struct capi_static_times {
    struct base_hash_entry entry;
    struct base_slice pkey;
    int64_t ts;
    int32_t ttl;
    bool is_written;
};

struct capi_load {
    struct capi_operation op;
    const struct ringlet_import_options *options;
    struct ringlet_import_result result;
    struct base_err *err;
    struct base_arena arena;
    struct base_slice keyspace, name;
    bool is_atomic;    /* the store is embedded, so the load is one transaction */
    bool must_create;  /* an existing table is an error */
    bool has_created;  /* the load has created the table */
    uint64_t progress; /* as last reported */

    struct capi_source frame;
    const struct capi_source *ttl, *writetime; /* NULL unless requested */
    struct model_schema *schema, *planned_schema;
    const struct model_table *table; /* in `schema`; NULL until a new table has been created */
    struct capi_target *targets;     /* the primary key in its order, and then the others */
    size_t target_count, partition_key_count, key_count;
    bool has_statics, rejects_duplicates;
    struct capi_type *types; /* indexed like table->columns, or like the targets of a new one */
    bool has_changed_types;  /* they differ from those that the table stores */
    bool is_locking;         /* the load locks the table before it looks up rows */

    struct capi_spool *spool;
    struct base_hash_table static_times; /* empty unless the frame gives times */
    uint64_t row_count;                  /* in the spool */
    uint64_t first_bare_row;             /* 1 plus the first row that has only its key, or 0 */
};

/* A block of the spool is a sequence of records, in the order of the frame. A record has a le32
 * length, which these fields follow:
 *  - the pkey, the ckey and the originals (model/row/row.h), each with a varint length; the ckey
 *    is empty if the row has only static values
 *  - the TTL and the zigzag timestamp as varints, each only if it is requested
 *  - for each target outside the key, a varint with the value's length plus 1, or 0 for NULL, and
 *    the value */

/* A record in memory, and what the table has under its key. Expiry times are those of
 * model/row/times.h. */
struct capi_record {
    struct base_slice pkey, ckey;
    const uint8_t *end; /* of the fields that follow the ckey */
    uint64_t row;
    struct capi_record *next;            /* in the same bucket */
    int64_t expires_s, static_expires_s; /* unless the frame has TTLs; at first the default */
    bool exists, has_static_row;
    bool has_other_values; /* in regular columns that the frame omits; only if it has TTLs */
};

/* lookup.c. */

/* Reads the stored rows of `count` records, which are sorted by key, through `reader`. Sets their
 * flags, and replaces their expiry times by those that an UPDATE would keep. Fails like a read. */
BASE_MUST int capi_look_up_rows(struct capi_load *load, struct node_session *reader,
                                struct capi_record *records, size_t count);

/* table.c. */

/* Chooses the targets, from load->table or else from the frame. Changes nothing in the store. */
BASE_MUST int capi_plan_load(struct capi_load *load);
/* Creates the table if it is new, stores its Arrow types, and moves to the current schema. Returns
 * STALE if the table no longer matches the targets. */
BASE_MUST int capi_bind_table(struct capi_load *load);

/* stage.c. */

/* Reads the whole stream into the spool, and checks its values and keys. */
BASE_MUST int capi_stage_rows(struct capi_load *load, struct ArrowArrayStream *stream);
/* Returns a partition's entry in load->static_times, or NULL if it has none. */
struct capi_static_times *capi_find_static_times(struct capi_load *load, struct base_slice pkey);

/* apply.c: writes the spool to the table, and counts the rows in load->result. */
BASE_MUST int capi_apply_rows(struct capi_load *load);

/* load.c. */

/* Reports that `written` rows have been passed to the store. Returns INTERRUPTED to end the
 * load. */
BASE_MUST int capi_report_progress(struct capi_load *load, uint64_t written);
/* Returns the error for the result of a stream's callback, or BASE_OK for 0. */
BASE_MUST int capi_check_stream(struct ArrowArrayStream *stream, int errnum, struct base_err *err);

#endif
