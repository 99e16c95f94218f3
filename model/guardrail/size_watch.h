/* Guardrails on stored data. A partition, and a collection that is not frozen, can grow by many
 * small writes, so its size is known only when an SSTable is written. It is too late to refuse
 * anything then, and a violation is only reported. */
#ifndef MODEL_GUARDRAIL_SIZE_WATCH_H
#define MODEL_GUARDRAIL_SIZE_WATCH_H

#include "model/guardrail/guardrail.h"

/* A partition or a multi-cell column that violates a threshold. */
struct model_oversized {
    enum model_guardrail id; /* PARTITION_SIZE, COLLECTION_SIZE or ITEMS_PER_COLLECTION */
    uint64_t value;
    struct base_uuid table_id;
    struct base_slice pkey; /* encoded, with its token (model/type/key.h) */
    uint32_t column;        /* the column's id, or 0 for a partition */
};

struct model_size_watch {
    const struct model_guardrails *guardrails;
    /* Called on the thread that writes the SSTable. `found` is valid only during the call. */
    void (*report)(void *ctx, const struct model_oversized *found);
    void *ctx;
};

/* Checks the live cells of each multi-cell column of an encoded row, which may be empty. The check
 * ends at malformed bytes. */
void model_size_watch_check_row(const struct model_size_watch *watch, struct base_uuid table_id,
                                struct base_slice pkey, struct base_slice row);
/* Checks the uncompressed size of a partition in one SSTable, in bytes. */
void model_size_watch_check_partition(const struct model_size_watch *watch,
                                      struct base_uuid table_id, struct base_slice pkey,
                                      uint64_t size);

#endif
