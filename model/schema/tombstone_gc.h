/* Tombstone garbage collection modes: ScyllaDB's table option tombstone_gc = {'mode': ...}, which
 * controls when tombstones may be purged. The mode is stored in the table's `extensions`, so that
 * versions that do not know it ignore it. */
#ifndef MODEL_SCHEMA_TOMBSTONE_GC_H
#define MODEL_SCHEMA_TOMBSTONE_GC_H

#include "model/schema/schema.h"

/* When a table's tombstones may be purged. base_tombstone_gc() returns a table's mode; an absent or
 * unknown mode counts as REPAIR. */
enum base_tombstone_gc {
    /* default: after gc_grace_seconds, once all replicas have the tombstone */
    BASE_TOMBSTONE_GC_REPAIR,
    BASE_TOMBSTONE_GC_TIMEOUT,   /* after gc_grace_seconds */
    BASE_TOMBSTONE_GC_IMMEDIATE, /* at once; for tables without explicit deletes */
    BASE_TOMBSTONE_GC_DISABLED,  /* never */
};
#define BASE_TOMBSTONE_GC_KEY "tombstone_gc"
/* Sets *out to the mode called `name`. Returns false if there is no such mode. */
bool base_tombstone_gc_parse(struct base_slice name, enum base_tombstone_gc *out);
enum base_tombstone_gc base_tombstone_gc(const struct base_table_options *options);

/* A tombstone may be purged if it is older than min(now - base_gc_get_grace_s(),
 * base_gc_get_repair_limit_s()), in seconds. Both terms depend on the table's mode. `repaired_s` is
 * the time up to which all replicas of the keyspace have all tombstones. */
int32_t base_gc_get_grace_s(const struct base_table_options *options);
int64_t base_gc_get_repair_limit_s(const struct base_table_options *options, int64_t repaired_s);

#endif
