/* The hidden token ranges of an SSTable (docs/design/membership.md#outdated-replicas). The file has
 * stale data there, which sources skip and which the next rewrite therefore removes. The file
 * itself does not record the ranges: the manifest or a snapshot's list of files does. */
#ifndef LSM_SSTABLE_HIDDEN_H
#define LSM_SSTABLE_HIDDEN_H

#include "lsm/core/table_desc.h"
#include "lsm/sstable/format.h"

/* An element of lsm_sstable.hidden, which lists the newest range first. An element never changes,
 * and lives as long as its SSTable. The ranges may overlap. */
struct lsmi_hidden {
    struct lsmi_hidden *next;
    struct lsm_token_range tokens;
    uint64_t generation; /* of the table when the range was hidden, or 0 if it was opened so */
};

/* Returns the ranges that were hidden before the generation `before`, or all if that is 0. A reader
 * that has pinned the table at generation g passes g + 1, so that its rows do not change. */
static inline const struct lsmi_hidden *lsmi_sst_get_hidden(const struct lsm_sstable *sst,
                                                            uint64_t before)
{
    const struct lsmi_hidden *list = atomic_load_explicit(&sst->hidden, memory_order_acquire);
    while (BASE_UNLIKELY(list != NULL) && before && list->generation >= before)
        list = list->next;
    return list;
}

/* Returns the first element of the list whose range has the token, or NULL. */
static inline const struct lsmi_hidden *lsmi_hidden_find(const struct lsmi_hidden *list,
                                                         int64_t token)
{
    while (BASE_UNLIKELY(list != NULL) &&
           (token <= list->tokens.after || token > list->tokens.upto))
        list = list->next;
    return list;
}

#endif
