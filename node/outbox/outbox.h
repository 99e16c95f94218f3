/* Outboxes, which hold the changes that a standalone store has not yet pushed to a cluster
 * (docs/design/push.md).
 *
 * An outbox is a partitioned table (model/schema/outbox.h). Each commit to the pushed table appends
 * entries to it, in the same commit log record or load. features/push/ reads and removes them.
 * docs/formats/outbox.md specifies the rows.
 *
 * Invariants:
 *  1. The entries of a row are in the order of its commits, and hold only what has taken effect.
 *     Applying them in order therefore gives the row, whatever timestamps they are sent with.
 *  2. An entry deletes only single rows, and only rows that the store had. */
#ifndef NODE_OUTBOX_OUTBOX_H
#define NODE_OUTBOX_OUTBOX_H

#include "model/row/mutation.h"
#include "model/row/read.h"
#include "model/schema/outbox.h"

struct lsm_load;
struct lsm_spill;
struct node;
struct node_session;

/* The partitions of an outbox, and the positions of the rows in the first. The position of an entry
 * is the total size of all earlier entries. */
enum node_outbox_part {
    NODE_OUTBOX_HEADER,
    NODE_OUTBOX_ENTRIES,
    NODE_OUTBOX_REJECTS,
    NODE_OUTBOX_DELETIONS,
    NODE_OUTBOX_DATES, /* and the next one, which take turns */
};
enum node_outbox_header_row {
    NODE_OUTBOX_TAIL,
    NODE_OUTBOX_GATE,
    NODE_OUTBOX_FIRST_FREE_ROW /* the rows from here on belong to features/push/ */
};

#define NODE_OUTBOX_LIMIT_DEFAULT (INT64_C(1) << 30) /* bytes of entries that may be unsent */

/* The structs below are stored with node_outbox_put_numbers(), so all members are int64_t. */

/* What commits tell the reader. It is absent until the first entry is written. */
struct node_outbox_tail {
    int64_t end;       /* the position of the next entry */
    int64_t row_count; /* of all entries so far */
    int64_t bound_us;  /* no data that the table had before the first entry is newer */
};
/* What the reader tells commits and schema changes. */
struct node_outbox_gate {
    int64_t start;   /* the position of the first entry that is unsent */
    int64_t ceiling; /* a commit fails if it would move `end` beyond this */
    int64_t settled; /* nothing is unsent if `end` has this value */
};
/* The clocks of this machine. An entry begins with those of its commit, which are followed by
 * encoded mutations of one row or static row each. A backfill (row_effect.h) has a table ID of
 * zero. */
struct node_clocks {
    int64_t wall_us;
    int64_t boot;      /* identifies this boot of the kernel, or is 0 if that is unknown */
    int64_t uptime_us; /* includes the time for which the machine was suspended */
};
struct node_clocks node_read_clocks(struct node *node);

#define NODE_OUTBOX_NUMBER_MAX ((INT64_C(1) << 60) - 1)
/* Appends a struct of `size` bytes, as base_buf_add() does. */
void node_outbox_put_numbers(struct base_buf *out, const void *numbers, size_t size);
/* Consumes such a struct. Returns false if it is truncated, or if a number exceeds
 * NODE_OUTBOX_NUMBER_MAX in magnitude, so that sums of a few cannot overflow. */
BASE_MUST bool node_outbox_get_numbers(struct base_reader *in, void *numbers, size_t size);
/* Returns CORRUPT, with a message that names the remedy. */
int node_outbox_report_corrupt(const struct model_table *outbox, struct base_err *err);

/* Returns INVALID, with the reason why a table with unsent changes cannot lose its rows. */
int node_outbox_report_unsent(const struct model_table *table, struct base_err *err);
/* Returns true if the session's open transaction has buffered a write to the table. */
bool node_txn_writes_table(const struct node_session *session, struct base_uuid table_id);

/* The rows of one partition at the positions [from, to). The struct points into itself. */
struct node_outbox_span {
    struct model_read cmd;
    struct model_range range;
    uint8_t pkey[24], bounds[2][16];
};
void node_outbox_span_init(struct node_outbox_span *span, const struct model_table *outbox,
                           enum node_outbox_part part, int64_t from, int64_t to);
/* Appends a mutation that writes a row. Returns NOMEM or LIMIT. */
BASE_MUST int node_outbox_put_row(struct base_buf *out, const struct model_table *outbox,
                                  enum node_outbox_part part, int64_t position,
                                  struct base_slice data, int64_t ts_us);
/* Decodes a live row. *data borrows from it. Returns false if it is malformed. */
BASE_MUST bool node_outbox_decode_row(const struct model_table *outbox, struct base_slice ckey,
                                      struct base_slice row, int64_t *position,
                                      struct base_slice *data);

/* A deletion with this local time has only freed rows that the cluster has. Compaction may purge it
 * at once, and it does not keep a later change from being recorded. */
#define NODE_OUTBOX_FREED_S 0

/* For the rest of node/, in the process that owns the store. The first two functions run under the
 * locks of a commit. They return NOSPACE if a backlog or the disk is full, and the errors of a
 * read. */

/* Makes *spec include the entries for its mutations, in `storage`, which must be empty. A group
 * that itself writes an outbox is not recorded. Returns LIMIT if the entries do not fit in
 * memory. */
BASE_MUST int nodei_outbox_record_group(struct node_session *session, struct model_write *spec,
                                        struct base_buf *storage, struct base_err *err);
/* Adds the entries for a load of `spill`, which has been written, to that load. */
BASE_MUST int nodei_outbox_record_load(struct node_session *session, struct lsm_load *load,
                                       struct lsm_spill *spill, struct base_err *err);
/* Returns INVALID if the change from the node's schema to `after` drops or truncates a table that
 * has unsent changes, or replaces one that is being pushed by one that is not. The caller holds
 * ddl_mutex. */
BASE_MUST int nodei_outbox_check_change(struct node *node, const struct model_schema *after,
                                        struct base_err *err);

/* Appends a mutation of one row, or of the static row if `ckey` is empty. */
BASE_MUST static inline int node_put_row_change(struct base_buf *out, struct base_uuid table_id,
                                                struct base_slice pkey, struct base_slice ckey,
                                                struct base_slice row)
{
    return ckey.len ? model_mutation_put_row(out, table_id, pkey, ckey, row)
                    : model_mutation_put(out, table_id, pkey, MODEL_DELETION_NONE, row, NULL, 0,
                                         NULL, 0);
}

/* The table ID of a change that inserts a new row. That of a backfill is zero. */
#define NODE_OUTBOX_NEW_ROW_ID ((struct base_uuid){{1}})

#endif
