/* The merge of one partition (Cassandra's UnfilteredRowIterators.merge). It reconciles the
 * deletions, static rows, rows and markers of its inputs as model_merge_open() describes. Its owner
 * finds the inputs: the merge of sources (merge.c) does so for each partition of a range, and the
 * store's reader (lsm/read/partition.c) for a single one. It is not thread-safe. */
#ifndef MODEL_ROW_PARTITION_MERGE_H
#define MODEL_ROW_PARTITION_MERGE_H

#include "model/row/merge.h"

struct model_merge_input {
    struct model_source *src;         /* set by the owner, which also closes it */
    struct model_partition partition; /* set by the owner; pkey is empty after the last one */
    struct model_item item;
    struct model_deletion open; /* the range deletion that is open at the input's position */
};

/* A priority queue of inputs. It is a sorted array whose last element has the next key. */
struct model_merge_queue {
    struct model_merge_entry {
        uint64_t prefix; /* the first eight bytes of the key, which decide most comparisons */
        struct base_slice key;
        struct model_merge_input *input;
        bool ties; /* the key equals that of the following element */
    } * entries;
    size_t count;
};
/* Inserts an input into a queue that has capacity for it. The queue borrows `key`. */
void model_merge_queue_put(struct model_merge_queue *q, struct model_merge_input *input,
                           struct base_slice key, bool descending);
/* Removes all inputs with the next key and stores them in `inputs`. Returns their number, which is
 * 0 if the queue is empty. */
static inline size_t model_merge_queue_take(struct model_merge_queue *q,
                                            struct model_merge_input **inputs)
{
    size_t n = 0;
    if (q->count == 0)
        return 0;

    do
        inputs[n++] = q->entries[--q->count].input;
    while (q->count > 0 && q->entries[q->count - 1].ties);
    return n;
}

struct model_partition_merge {
    /* The owner supplies the operations. Its `next` and `batch` are the two functions below. */
    struct model_source source;
    struct model_merge_options options;
    /* Storage for `input_cap` inputs, and those of them that have the current partition. */
    struct model_merge_input *inputs, **active;
    size_t input_cap, active_count;
    /* If this is not empty, the owner has further inputs that it has not opened. They have no
     * partition deletion and no static row, and all their items follow this position in reading
     * order. When the merge gets there, it calls `open_inputs`. That must move the position on or
     * clear it, and may call model_partition_merge_add(). Its error ends the merge. */
    struct base_slice unopened_from;
    int (*open_inputs)(struct model_partition_merge *m, struct base_err *err);
    int failed;  /* the error that ended the merge, or BASE_OK; the owner may set it too */
    bool at_end; /* the partition has no more items; the owner sets it to skip the rest */

    /* The remaining members are private. */
    bool is_single;       /* the partition has one input, whose items bypass the queue */
    bool has_first;       /* `first` has been read ahead */
    bool purgeable_known; /* `purgeable_ts` has been fetched for the current partition */
    struct model_merge_queue rows;
    struct model_merge_input **group; /* the inputs of the last returned item, not yet advanced */
    size_t group_count;
    struct model_merge_input *batch_input; /* supplied the last batch of this partition; or NULL */
    struct base_slice pkey;
    struct model_deletion partition_deletion;
    struct model_deletion open;     /* the greatest open range deletion of the inputs */
    struct model_deletion covering; /* the greater of `partition_deletion` and `open` */
    struct base_slice *versions;    /* of the row that is being reconciled */
    int64_t purgeable_ts;
    struct model_item first;
    struct model_merge_scratch {
        struct base_buf merged, purged;
    } rows_scratch, static_scratch;
};

void model_partition_merge_init(struct model_partition_merge *m,
                                const struct model_source_ops *ops);
/* Frees the merge's memory. It does not close the inputs. */
void model_partition_merge_fini(struct model_partition_merge *m);
/* Prepares for a read with up to `input_count` inputs, none of which is active yet. Clears an
 * earlier error. Allocates only if the arrays must grow, and fails with NOMEM. */
BASE_MUST int model_partition_merge_reset(struct model_partition_merge *m, size_t input_count,
                                          const struct model_merge_options *options);
/* Begins the partition `pkey` of the active inputs, of which there may be none. Merges their
 * deletions and static rows into *out, which borrows `pkey`. out->pkey is empty after an error, and
 * if the partition is to be skipped because the options leave nothing of it. */
BASE_MUST int model_partition_merge_enter(struct model_partition_merge *m, struct base_slice pkey,
                                          struct model_partition *out, struct base_err *err);
/* Activates an input on behalf of `open_inputs`, and returns the error of reading its first
 * item. */
BASE_MUST int model_partition_merge_add(struct model_partition_merge *m,
                                        struct model_merge_input *input, struct base_err *err);
/* These implement the operations `next` and `batch` of m->source. */
int model_partition_merge_next(struct model_source *src, struct model_item *out,
                               struct base_err *err);
int model_partition_merge_batch(struct model_source *src, const struct model_batch_limits *limits,
                                struct model_batch *out, struct base_err *err);

#endif
