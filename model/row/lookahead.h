/* A source that reads another one ahead, into a list of entries (span.h). The merger of spans takes
 * entries from the list. Whatever it leaves is returned through the ordinary operations, so a merge
 * can alternate between spans and items at any partition boundary. */
#ifndef MODEL_ROW_LOOKAHEAD_H
#define MODEL_ROW_LOOKAHEAD_H

#include "model/row/span.h"

struct model_lookahead {
    struct model_source source; /* closing it closes `inner`, but does not free this struct */
    struct model_source *inner;
    struct model_entries list;
    /* The entries [at, whole_count) are unread and form whole partitions. Later ones are the
     * beginning of `head`. Inside a partition, its entries are [begin, end). */
    uint32_t at, whole_count, begin, end;
    struct model_partition head; /* the current partition of `inner` */
    bool is_in_head;             /* it is also the current partition of the consumer */
    struct model_item pending;   /* the item of `head` that could not become an entry, or END */
    struct base_buf pkey;
};

/* Takes ownership of `inner`, whose current partition is `head`. */
void model_lookahead_init(struct model_lookahead *a, struct model_source *inner,
                          const struct model_partition *head);
/* Moves past the current partition, if any. Entries that have been read become invalid. Fails as
 * `inner` does. */
BASE_MUST int model_lookahead_skip_partition(struct model_lookahead *a, struct base_err *err);
/* Moves back before the current partition, if any. None of its items may have been read. */
static inline void model_lookahead_unread_partition(struct model_lookahead *a)
{
    a->at = a->end = a->begin;
    a->is_in_head = false;
}

/* The following require a position between partitions. `head` is then the first partition that is
 * not whole in the list. */

/* Marks the next `count` entries, which form whole partitions, as read. */
static inline void model_lookahead_consume(struct model_lookahead *a, uint32_t count)
{
    a->begin = a->end = a->at += count;
}
/* Returns whether all entries have been read and `head` may be narrow. */
bool model_lookahead_can_fill(const struct model_lookahead *a);
/* Replaces the list with about `count` entries, at most MODEL_SPAN_ROWS_MAX. It stops early at a
 * partition that is wide or has a static row or a marker. Fails with NOMEM, or as `inner` does. */
BASE_MUST int model_lookahead_fill(struct model_lookahead *a, uint32_t count, struct base_err *err);

#endif
