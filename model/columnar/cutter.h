/* Cuts a run of consecutive rows of one partition into columnar blocks of about one size, and
 * decides which rows are better stored one after another.
 *
 * The caller adds the rows that the cutter accepts. It cuts a block before it adds to a full
 * cutter, and cuts until the cutter is empty when the run ends. The cutter holds copies of the rows
 * of little more than one block. It is not thread-safe. */
#ifndef MODEL_COLUMNAR_CUTTER_H
#define MODEL_COLUMNAR_CUTTER_H

#include "model/columnar/numbers.h"
#include "model/row/merge.h"

enum base_columnar_use {
    BASE_COLUMNAR_NEVER,
    BASE_COLUMNAR_IF_SMALLER, /* for runs of at least BASE_CUTTER_ROWS_MIN rows */
    BASE_COLUMNAR_ALWAYS,     /* even for a single row, so that tests need little data */
};
enum { BASE_CUTTER_ROWS_MIN = 16 };

struct base_cutter {
    enum base_columnar_use use;
    size_t block_size;      /* the intended length of a block */
    size_t input_size;      /* bytes of keys and rows that are expected to fill a block */
    size_t refusals;        /* rows still to refuse, because the last ones were unsuitable */
    bool has_cut;           /* the rows are the rest of a run of which a block has been made */
    struct base_buf bytes;  /* the key and the encoding of each row */
    struct base_item *rows; /* their slices are set by base_cutter_cut() */
    size_t count, cap;
};

void base_cutter_init(struct base_cutter *c, enum base_columnar_use use, size_t block_size);
void base_cutter_fini(struct base_cutter *c);

/* Tells an empty cutter that the following rows belong to another partition. */
static inline void base_cutter_begin_partition(struct base_cutter *c)
{
    c->refusals = 0;
}

/* Returns whether a run may begin with this row. It may not if the row consists of one long value.
 * Such rows have no other columns that a scan could skip, and a columnar block would save little
 * space but copy each value for every reader of rows. The next few rows are then refused too. */
bool base_cutter_may_begin(struct base_cutter *c, struct base_slice row);

/* Returns whether the next item may be added. Otherwise it ends the run. Markers, large rows and
 * the only row of a partition without clustering columns are never accepted. */
static inline bool base_cutter_accepts(struct base_cutter *c, const struct base_item *item)
{
    if (c->use != BASE_COLUMNAR_IF_SMALLER)
        return c->use == BASE_COLUMNAR_ALWAYS && item->kind == BASE_ITEM_ROW;
    if (c->refusals > 0) {
        c->refusals--;
        return false;
    }
    return item->ckey.len > 1 && item->kind == BASE_ITEM_ROW &&
           item->ckey.len + item->row.len <= c->block_size / 2 &&
           (c->count > 0 || base_cutter_may_begin(c, item->row));
}

/* Copies a row. Fails with NOMEM or LIMIT. */
BASE_MUST int base_cutter_add(struct base_cutter *c, const struct base_item *row);
bool base_cutter_is_full(const struct base_cutter *c);

/* Takes the first *count rows, at least one, of a cutter that is full or whose run has ended. They
 * are c->rows[0, *count) until base_cutter_drop(). Replaces the contents of `block` with their
 * columnar block, or with nothing if they should be stored as rows. Fails with NOMEM or LIMIT. */
BASE_MUST int base_cutter_cut(struct base_cutter *c, bool has_ended, struct base_buf *block,
                              size_t *count);
/* Returns the bytes of the keys and encodings of the first `count` rows that were taken. */
size_t base_cutter_get_input_size(const struct base_cutter *c, size_t count);
/* Removes the `count` rows that base_cutter_cut() took. */
void base_cutter_drop(struct base_cutter *c, size_t count);

#endif
