/* Prints partitions, rows and tombstones, one per line, with the member names of Cassandra's
 * sstabledump. They come from SSTables, commit log mutations, hints and batchlog entries.
 *
 * The input is untrusted and may have been written under a different schema. Values that do not
 * decode are printed as hex ("0x…"), and unknown columns by their id. A corrupt row returns
 * CORRUPT, after which the next row can still be printed. */
#ifndef FEATURES_ADMIN_OFFLINE_ROWS_H
#define FEATURES_ADMIN_OFFLINE_ROWS_H

#include "features/admin/offline/line.h"
#include "model/row/merge.h"

struct model_schema;
struct model_table;

struct admini_rows {
    const struct model_schema *schema; /* NULL if unknown */
    struct admini_line line;
    struct base_buf scratch;
    struct base_uuid table_id;
    const struct model_table *table;  /* NULL if unknown */
    bool prints_table_name;           /* print the table name on each line */
    struct model_partition partition; /* the current partition, borrowed */
    bool is_in_deferred_mutation;     /* inside a hint or a batchlog entry */
};

void admini_rows_init(struct admini_rows *r, const struct model_schema *schema,
                      const struct admini_printer *printer, bool is_json);
void admini_rows_fini(struct admini_rows *r);

/* Sets the table to which the following partitions belong. */
void admini_rows_set_table(struct admini_rows *r, struct base_uuid id);
/* Starts a partition and prints its tombstone and static row, if it has them. The partition's bytes
 * are borrowed until the next partition starts. */
BASE_MUST int admini_rows_begin_partition(struct admini_rows *r,
                                          const struct model_partition *partition,
                                          struct base_err *err);
/* Prints a row or a range tombstone bound of the current partition. */
BASE_MUST int admini_rows_print_item(struct admini_rows *r, const struct model_item *item,
                                     struct base_err *err);
/* Prints a sequence of encoded mutations (docs/formats/mutation.md), with their table names. */
BASE_MUST int admini_rows_print_mutations(struct admini_rows *r, struct base_slice mutations,
                                          struct base_err *err);

/* These three add members to the current line: a table's name (or its id if unknown), a partition
 * key, and clustering values. A bound may have fewer values than the table has clustering columns.
 * `originals` may be empty, or holds the clustering values as the client wrote them, which the key
 * normalizes (1.0, 1.00). */
void admini_rows_put_table(struct admini_rows *r, struct base_uuid id);
void admini_rows_put_key(struct admini_rows *r, struct base_slice pkey);
void admini_rows_put_clustering(struct admini_rows *r, struct base_slice ckey,
                                struct base_slice originals);

#endif
