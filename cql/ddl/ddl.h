/* Results of analyzing a DDL statement. */
#ifndef CQL_DDL_DDL_H
#define CQL_DDL_DDL_H

#include "cql/core/execution.h"
#include "model/schema/change.h"

/* The entry of `extensions` that marks a table as part of an unfinished restore. */
#define CQL_RESTORE_MARK_KEY "restore"

struct cql_ddl {
    const char *warnings[CQL_DDL_WARNINGS_MAX]; /* for the client; allocated in the arena */
    size_t warning_count;
    bool nothing;               /* no change is needed, for example because of IF [NOT] EXISTS */
    struct model_change change; /* built against schema->epoch */
};

/* The table options that the storage engine needs, decoded from the option maps. Options that the
 * maps omit have their defaults. */
struct cql_storage {
    int compressor, compression_level; /* `compressor` is an enum base_compressor */
    uint32_t block_size; /* in bytes before compression; 0 selects the store's default */
    bool caches_keys;
    int32_t cached_rows; /* per partition; 0 for NONE, INT32_MAX for ALL */
};

#endif
