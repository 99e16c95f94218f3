/* The state of a target (target.h), which target.c and target_schema.c share. */
#ifndef FEATURES_PUSH_TARGET_PRIVATE_H
#define FEATURES_PUSH_TARGET_PRIVATE_H

#include "features/driver/driver.h"
#include "features/push/target.h"
#include "model/schema/schema.h"

struct push_target {
    struct node_location location;
    char keyspace[MODEL_SHORT_NAME_LEN_MAX + 1]; /* of the URL, or empty */
    struct base_arena strings;                   /* holds the description and the credentials */
    const char *description;
    int consistency;
    int (*compare_tables)(const struct model_table *from, const struct model_table *to,
                          bool *rejects_duplicates, struct base_err *err);
    struct driver_pipeline pipeline;
    struct base_arena arena; /* is reset by each call */

    /* Whether the server understands PUSH_BATCH_REQUEST, and the connection that has shown it. */
    bool takes_batches;
    uint64_t probed_connection;
    /* Hashes of receipts that need not be presented again, by their generations. */
    uint64_t honored[64];

    /* The cluster's tables that have been used since its schema got `schema_version`. They have
     * the cluster's table IDs, but not its column IDs. May be NULL. */
    struct model_schema *schema;
    struct base_uuid schema_version;

    /* The current pass. `to` belongs to `schema`, and is NULL unless it is known to match
     * `from`. */
    const struct model_table *from, *to;
    char name[MODEL_NAME_LEN_MAX + 1]; /* of `to` */
    struct base_uuid table_id;         /* that push_target_begin() has reported */
    bool rejects_duplicates;           /* `to` has ON CONFLICT ABORT */
    bool wants_sample;
    bool has_new_rows;             /* push_target_send_new() is running */
    struct push_receipt receipt;   /* the latest that the cluster has honored */
    struct push_response response; /* to the latest batch */
    uint32_t *column_ids;          /* in `to`, by index in `from`; 0 to omit the column */
    size_t column_capacity;
    struct model_cell *cells; /* scratch space for one row */
    size_t cell_capacity;
    struct base_buf *faults; /* that of push_target_send() during the call, and otherwise NULL */
};

/* Reads the cluster's clock, connecting if necessary, and sets `to` and `column_ids` according to
 * the cluster's present schema. The errors are those of push_target_begin(). (target_schema.c) */
BASE_MUST int pushi_target_find_table(struct push_target *target, bool may_create,
                                      struct base_err *err);
/* Executes a write at the target's consistency level that changes nothing. It fails for the reasons
 * for which all writes to `to` would. (target_schema.c) */
BASE_MUST int pushi_target_test_write(struct push_target *target, struct base_err *err);
/* Takes the place of a receipt on Apache Cassandra, and sets t->response. The receipt's sequence is
 * then the time, in milliseconds, after which a TRUNCATE has lost the device's rows. */
BASE_MUST int pushi_target_check_truncation(struct push_target *t, struct base_err *err);

#endif
