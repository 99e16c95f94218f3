/* The keyspaces that a server creates for itself. */
#ifndef MODEL_SCHEMA_SYSTEM_KEYSPACES_H
#define MODEL_SCHEMA_SYSTEM_KEYSPACES_H

#include "base/bytes.h"

/* Returns true for the stored system keyspaces of Ringlet, Apache Cassandra and ScyllaDB. A prefix
 * does not identify them, because a user may create a keyspace such as system_events. */
static inline bool model_is_system_keyspace(struct base_slice name)
{
    static const char *const names[] = {"system",
                                        "system_accord",
                                        "system_auth",
                                        "system_cluster_metadata",
                                        "system_distributed",
                                        "system_distributed_everywhere",
                                        "system_replicated_keys",
                                        "system_schema",
                                        "system_traces"};
    for (size_t i = 0; i < BASE_COUNT(names); i++)
        if (base_slice_equal(name, base_slice_str(names[i])))
            return true;
    return false;
}

#endif
