/* Lock IDs and bounded sets of them (conflict.h). */
#include "node/serial/conflict/conflict.h"

struct nodei_lock_id nodei_identify(struct base_uuid table_id, struct base_slice pkey)
{
    /* A table's hash is odd, so that it differs from the gate of locks.c. A partition key begins
     * with its token, which is a hash. */
    const uint64_t table = base_get_le64(table_id.bytes) * 3 ^ base_get_be64(table_id.bytes + 8)
                                                                   << 1;
    return (struct nodei_lock_id){table | 1, pkey.len >= 8 ? base_get_be64(pkey.data) | 1 : 0};
}

static bool covers(struct nodei_lock_id whole, struct nodei_lock_id part)
{
    return !whole.table ||
           (whole.table == part.table && (!whole.partition || whole.partition == part.partition));
}

bool nodei_id_set_covers(const struct nodei_id_set *set, struct nodei_lock_id id)
{
    for (size_t i = 0; i < set->count; i++)
        if (covers(set->ids[i], id))
            return true;
    return false;
}

bool nodei_id_set_overlaps(const struct nodei_id_set *set, struct nodei_lock_id id)
{
    for (size_t i = 0; i < set->count; i++)
        if (covers(set->ids[i], id) || covers(id, set->ids[i]))
            return true;
    return false;
}

/* Replaces the partitions of a set by their tables. */
static void coarsen(struct nodei_id_set *set)
{
    const size_t count = set->count;
    set->count = 0;
    set->is_coarse = true;

    for (size_t i = 0; i < count; i++) {
        const struct nodei_lock_id table = {.table = set->ids[i].table};
        if (!nodei_id_set_covers(set, table))
            set->ids[set->count++] = table;
    }
}

void nodei_id_set_add(struct nodei_id_set *set, struct nodei_lock_id id)
{
    if (nodei_id_set_covers(set, id))
        return;

    if (set->count == NODEI_ID_SET_MAX)
        coarsen(set);
    if (set->is_coarse) {
        id.partition = 0;
        if (nodei_id_set_covers(set, id))
            return;
    }

    if (set->count == NODEI_ID_SET_MAX)
        set->count = id.table = 0;
    set->ids[set->count++] = id;
}
