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

enum model_columnar_use {
    MODEL_COLUMNAR_NEVER,
    MODEL_COLUMNAR_IF_SMALLER, /* for runs of at least MODEL_CUTTER_ROWS_MIN rows */
    MODEL_COLUMNAR_ALWAYS,     /* even for a single row, so that tests need little data */
};
enum { MODEL_CUTTER_ROWS_MIN = 16 };

struct model_cutter {
    enum model_columnar_use use;
    size_t block_size;       /* the intended length of a block */
    size_t input_size;       /* bytes of keys and rows that are expected to fill a block */
    size_t refusals;         /* rows still to refuse, because the last ones were unsuitable */
    bool has_cut;            /* the rows are the rest of a run of which a block has been made */
    struct base_buf bytes;   /* the key and the encoding of each row */
    struct model_item *rows; /* their slices are set by model_cutter_cut() */
    size_t count, cap;
};

void model_cutter_init(struct model_cutter *c, enum model_columnar_use use, size_t block_size);
void model_cutter_fini(struct model_cutter *c);

/* Tells an empty cutter that the following rows belong to another partition. */
static inline void model_cutter_begin_partition(struct model_cutter *c)
{
    c->refusals = 0;
}

/* Returns whether a run may begin with this row. It may not if the row consists of one long value.
 * Such rows have no other columns that a scan could skip, and a columnar block would save little
 * space but copy each value for every reader of rows. The next few rows are then refused too. */
bool model_cutter_may_begin(struct model_cutter *c, struct base_slice row);

/* Returns whether the next item may be added. Otherwise it ends the run. Markers, large rows and
 * the only row of a partition without clustering columns are never accepted. */
static inline bool model_cutter_accepts(struct model_cutter *c, const struct model_item *item)
{
    if (c->use != MODEL_COLUMNAR_IF_SMALLER)
        return c->use == MODEL_COLUMNAR_ALWAYS && item->kind == MODEL_ITEM_ROW;
    if (c->refusals > 0) {
        c->refusals--;
        return false;
    }
    return item->ckey.len > 1 && item->kind == MODEL_ITEM_ROW &&
           item->ckey.len + item->row.len <= c->block_size / 2 &&
           (c->count > 0 || model_cutter_may_begin(c, item->row));
}

/* Copies a row. Fails with NOMEM or LIMIT. */
BASE_MUST int model_cutter_add(struct model_cutter *c, const struct model_item *row);
bool model_cutter_is_full(const struct model_cutter *c);

/* Takes the first *count rows, at least one, of a cutter that is full or whose run has ended. They
 * are c->rows[0, *count) until model_cutter_drop(). Replaces the contents of `block` with their
 * columnar block, or with nothing if they should be stored as rows. Fails with NOMEM or LIMIT. */
BASE_MUST int model_cutter_cut(struct model_cutter *c, bool has_ended, struct base_buf *block,
                               size_t *count);
/* Returns the bytes of the keys and encodings of the first `count` rows that were taken. */
size_t model_cutter_get_input_size(const struct model_cutter *c, size_t count);
/* Removes the `count` rows that model_cutter_cut() took. */
void model_cutter_drop(struct model_cutter *c, size_t count);

#endif
