/* The structures of the record of reads, which read_record.c builds and observations.c uses.
 *
 * A record, its recorders and its trails belong to one session. Only that session's thread touches
 * them, so there is no lock. nodei_adopt_reads() also takes from a helper's record, whose own
 * thread must have stopped using it.
 *
 * Invariants:
 *  1. A row of a materialized view is recorded under the key of its base row.
 *  2. Once the session has committed a write, the record has no digest of the rows written and no
 *     range of their partitions, other than from later reads. If it has a scan of their table, it
 *     marks the rows, which that scan may rightly have missed.
 *  3. The sets of columns outlive all digests, recorders and trails.
 *  4. An unconfirmed row borrows from the source. It is recorded before the source moves on, and
 *     before a commit uses or changes the record. */
#ifndef NODE_CHECKED_READ_RECORD_PRIVATE_H
#define NODE_CHECKED_READ_RECORD_PRIVATE_H

#include "base/checksum.h"
#include "base/container/hash_table.h"
#include "node/checked/read_record.h"
#include "node/checked/row_digests.h"
#include "node/checked/scans.h"
#include "node/session/session.h"

#define RANGES_BYTES_MAX ((size_t)32 << 20) /* of the ranges of one transaction */
/* The commit reads two rows with one range if their positions differ by no more than this. */
#define NEIGHBOUR_DISTANCE 2
#define READ_NUMBER_SHIFT 40 /* the higher bits of a position are the number of its read */

/* What a digest covers. The struct is compared bytewise from `has_times` on. */
struct nodei_columns {
    struct nodei_columns *next; /* in nodei_record.column_sets */
    size_t count;
    bool has_times, is_view; /* write timestamps count too; the rows are those of a view */
    /* The regular column of the base table that is in the view's key, or 0. A view has only the
     * timestamp of its cell. */
    uint32_t moving_id;
    /* `count` entries, by column ID. Later columns are all covered, because a write that replaces
     * the row could erase them unseen. */
    bool is_wanted[];
};

/* The columns of a row that is assumed to be absent without having been read. */
extern const struct nodei_columns nodei_unread_columns;

/* What one read has found in the ranges that it has passed in one partition. */
struct range {
    struct base_hash_entry by_partition, by_content; /* in `ranges` and `contents` of the record */
    struct base_uuid table_id;
    struct base_slice pkey; /* empty in the entry for the table */
    struct nodei_observation observation;
};

/* The parameters of a read that are needed to digest its rows, also later from a trail's page. */
struct reading {
    struct base_uuid table_id;
    const struct nodei_columns *columns;
    int64_t now_s;
    bool is_reversed;
};

/* The rows that a cursor has read outside the transaction. */
struct node_trail {
    LIST_ENTRY(node_trail) link;
    struct base_uuid table_id; /* of the base table */
    /* The first write to the table moves the trail from the first state to the second. */
    enum {
        TRAIL_PAGES,   /* it copies the latest pages to `pages` */
        TRAIL_DIGESTS, /* it adds each row to `rows`, and copies no more pages */
    } content;
    /* node_trail_release() leaves the first state for one of the others, and the end of the
     * transaction moves from the second to the third. */
    enum {
        TRAIL_OPEN,     /* its cursor is open */
        TRAIL_RETAINED, /* it has no cursor, but the transaction's commit needs its rows */
        TRAIL_UNUSED,   /* it is about to be freed */
    } lifetime;
    struct base_buf pages[2]; /* older and newer pages, each after its struct reading */
    uint64_t version;         /* counts how often the older pages were dropped */
    struct nodei_row_digests rows;
};

/* A source that passes on the rows of `stored`, and records them. They go to the record while
 * `is_in_transaction` is set, and otherwise to the trail, if there is one. The flag is set when the
 * read opens, and cleared if the transaction ends before the read. */
struct nodei_recorder {
    struct model_source source, *stored;
    LIST_ENTRY(nodei_recorder) link;
    struct nodei_record *record;
    struct reading reading;
    struct model_schema *schema;            /* NULL unless `table` is a view */
    const struct model_table *table, *base; /* `base` is NULL unless `table` is a view */
    struct node_trail *trail;               /* may be NULL */
    struct nodei_scan *scan;                /* NULL unless the transaction remembers it as one */
    bool is_in_transaction;
    bool skips_rows;         /* the table is not written, so only the range is recorded */
    bool may_read_ahead;     /* the reader takes batches, so the trail must keep even a huge page */
    struct base_slice pkey;  /* of the current partition */
    uint64_t partition;      /* its hash */
    uint64_t position, step; /* of the last row, and what each row adds to it (row_digests.h) */
    /* The last row of a scan, while the reader may still reject it. Otherwise `ckey` is empty. */
    struct base_slice unconfirmed_ckey, unconfirmed_row;
    struct base_arena scratch;

    /* The command if the read is of one partition and its range is still to be recorded. Otherwise
     * it is NULL, and the remaining members have no meaning. */
    const struct model_read *range_cmd;
    /* The state only moves down this list. */
    enum {
        RANGE_UNREAD,   /* the reader has not asked for the partition, so it depends on nothing */
        RANGE_PARTIAL,  /* it has seen the static row, and the rows up to `last_ckey` */
        RANGE_COMPLETE, /* it has seen the end of the partition, or that there is none */
    } progress;
    uint64_t sum; /* of the digests of the rows that it has seen */
    struct base_buf last_ckey;
};

/* A session has a record while it has a recorder, a trail, or a transaction that has read. */
struct nodei_record {
    struct nodei_columns *column_sets;
    LIST_HEAD(, node_trail) trails;
    LIST_HEAD(, nodei_recorder) recorders;
    uint64_t read_count; /* of the recorders so far; it gives each its own positions */

    /* The members from here on belong to the transaction. */
    struct base_arena arena;         /* holds the ranges */
    size_t size_bytes;               /* of the ranges */
    struct base_hash_table ranges;   /* of struct range; a table that was read has an empty one */
    struct base_hash_table contents; /* the same ranges, to find duplicates */
    struct nodei_row_digests rows;
    size_t range_count; /* without the entries for tables */
    struct nodei_scan_group *scans;
    size_t scan_count;
    size_t row_len_max; /* of the rows that were read, in bytes */
    bool has_weak_read; /* see nodei_has_weak_read() */
    /* Why a read could not be recorded. Only a write to a table that was read fails for it. */
    struct base_err failure;
};

/* Returns the key of a row's digests. `partition` is from nodei_hash_partition(). */
static inline uint64_t nodei_hash_row(uint64_t partition, struct base_slice ckey)
{
    return base_checksum_seeded(ckey.data, ckey.len, partition) | 1;
}

/* Records the recorder's unconfirmed row, if it has one (invariant 4). */
void nodei_confirm_row(struct nodei_recorder *r);

#endif
