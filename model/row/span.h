/* Spans: batches that consist of the live rows of many narrow partitions
 * (docs/design/reads.md#spans).
 *
 * Each input of a merge describes its next rows as an array of entries, which point to the rows
 * where they are stored. The arrays are merged by their tokens. Keys are compared only where tokens
 * collide, and cells are read only when the consumer asks for their column.
 *
 * Spans serve forward reads of whole partitions in a token range, except those of materialized
 * views, whose rows are not reconciled cell by cell. Nothing here is thread-safe. */
#ifndef MODEL_ROW_SPAN_H
#define MODEL_ROW_SPAN_H

#include "base/arena.h"
#include "model/row/merge.h"

struct model_read;
struct model_table;

enum {
    MODEL_SPAN_ROWS_MAX = 512,
    MODEL_NARROW_ROWS_MAX = 32, /* a partition with more rows may be read in the ordinary way */
    MODEL_ENTRIES_PINS_MAX = 32,
    MODEL_ENTRIES_BYTES_MAX = 128 * 1024,
};

/* One version of a row, or a partition tombstone if `ckey_len` is 0. */
struct model_entry {
    uint64_t token;            /* the first eight bytes of the pkey, as a big-endian number */
    const uint8_t *key;        /* the rest of the pkey */
    const uint8_t *ckey;       /* includes the position byte */
    const uint8_t *row;        /* the encoded row, or an unaligned struct model_deletion */
    struct model_entry *other; /* in a span, another version of the row; otherwise NULL */
    uint32_t key_len, ckey_len, row_len;
    /* Unless `cell_at` is 0, it is the offset of a cell at which a search may resume, and the
     * previous cell is in `cell_column`. */
    uint32_t cell_at, cell_column;
    /* The row is known to have a permanent liveness, and no row deletion or originals. */
    bool is_permanent;
};
/* Returns whether a row with these flags may be marked `is_permanent`. */
static inline bool model_entry_flags_are_permanent(uint8_t flags)
{
    return (flags & ~(MODEL_ROW_OWN_TS | MODEL_ROW_MORTAL)) == MODEL_ROW_LIVENESS;
}
/* Initializes an entry for a row in the partition of `key`. The members are assigned one by one,
 * because copying a struct that has just been built would stall on the store buffer. */
static inline void model_entry_set_row(struct model_entry *entry, const struct model_entry *key,
                                       struct base_slice ckey, struct base_slice row,
                                       bool is_permanent)
{
    entry->token = key->token;
    entry->key = key->key;
    entry->key_len = key->key_len;
    entry->ckey = ckey.data;
    entry->ckey_len = (uint32_t)ckey.len;
    entry->row = row.data;
    entry->row_len = (uint32_t)row.len;
    entry->other = NULL;
    entry->cell_at = entry->cell_column = 0;
    entry->is_permanent = is_permanent;
}
static inline bool model_entries_share_partition(const struct model_entry *a,
                                                 const struct model_entry *b)
{
    return a->token == b->token &&
           base_slice_equal(base_slice(a->key, a->key_len), base_slice(b->key, b->key_len));
}
/* Appends the entry's pkey to `out`. Fails with NOMEM or LIMIT. */
BASE_MUST int model_entry_put_pkey(const struct model_entry *entry, struct base_buf *out);

/* The entries of one source in key order, and the memory to which they point. */
struct model_entries {
    struct model_entry *items;
    uint32_t count, count_max;
    size_t size_bytes; /* of the pinned blocks, and of the rows elsewhere */
    struct base_arena arena;
    /* References that the owner of the list passes to `unpin` before it closes the source. */
    void *pins[MODEL_ENTRIES_PINS_MAX];
    uint32_t pin_count;
    void (*unpin)(void *pin);
};
/* Returns whether a source must stop adding partitions. It may exceed the limit on bytes by one
 * block or partition. */
static inline bool model_entries_are_full(const struct model_entries *list)
{
    return list->count >= list->count_max || list->size_bytes >= MODEL_ENTRIES_BYTES_MAX ||
           list->pin_count == MODEL_ENTRIES_PINS_MAX;
}
/* Appends a copy of a partition tombstone, unless it is none. `partition` has only its token and
 * key set. The list must have room. Fails with NOMEM. */
BASE_MUST int model_entries_add_deletion(struct model_entries *list,
                                         const struct model_entry *partition,
                                         struct model_deletion deletion);

/* The live rows of consecutive whole partitions, none of which has a static row. No range or
 * partition deletion affects their versions, but cells may be deleted, expired or dropped.
 *
 * A merge that keeps tombstones returns what its ordinary operations would: each row has one
 * reconciled version, which may be dead, and a partition's tombstone precedes its rows. */
struct model_span {
    struct model_entry *const *rows; /* in key order */
    uint32_t count;
    uint32_t consumed_count; /* entries that were read for it; 0 if the source has refused */
    uint32_t dead_count;     /* members of `rows` that are not live rows */
    const struct model_purge *purge;
};
/* Sets values[i] to the value of `column` in row i, for the `count` numbers i in `selected`. Null
 * has a NULL `data`. The column must be neither multi-cell nor a counter. The values are valid as
 * long as the span. Reading columns in ascending order passes each cell only once. Fails with
 * CORRUPT. */
BASE_MUST int model_span_get_cells(const struct model_span *span, uint32_t column,
                                   const uint16_t *selected, uint32_t count,
                                   struct base_slice *values);

/* Returns whether spans can serve `cmd`, which reads `table`, if its limits are disregarded. */
bool model_span_serves(const struct model_read *cmd, const struct model_table *table);

/* The rest of this file serves merge.c. */

struct model_lookahead;
struct model_span_merger;
/* Returns a merger for `input_count` inputs, or NULL if out of memory. It borrows `purge`, and
 * keeps tombstones unless purge->live_only is set.
 *
 * The caller initializes every input, and closes them all before it frees the merger. */
struct model_span_merger *model_span_merger_new(size_t input_count,
                                                const struct model_purge *purge);
void model_span_merger_free(struct model_span_merger *m);
struct model_lookahead *model_span_merger_get_input(struct model_span_merger *m, size_t i);
/* Implements model_source_ops.span for inputs that are all between partitions. */
BASE_MUST int model_span_merger_next(struct model_span_merger *m, uint32_t rows_max,
                                     struct model_span *out, struct base_err *err);

#endif
