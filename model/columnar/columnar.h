/* A columnar block: consecutive rows of one partition, stored by column (PAX). The format is in
 * docs/formats/columnar.md.
 *
 * The block is lossless and needs no schema. It returns the same keys and encoded rows
 * (model/row/row.h) that it was built from, and any row can be read in constant time, so it is kept
 * in memory as it is on disk. A scan decodes only the columns that it needs. */
#ifndef MODEL_COLUMNAR_COLUMNAR_H
#define MODEL_COLUMNAR_COLUMNAR_H

#include "model/columnar/strings.h"
#include "model/row/merge.h"

enum base_columnar_flag {
    /* Some row needs more than its values to be understood: it is not live, or has a row deletion
     * that covers some of its own data, originals, extension data or a view liveness cell. */
    BASE_COLUMNAR_IRREGULAR = 0x01,
    BASE_COLUMNAR_HAS_TOMBSTONES = 0x02, /* some cell is dead, or is a complex deletion */
};

/* Facts about all rows of a block, which show when they can be read without merging or purging. */
struct base_columnar_summary {
    uint8_t flags;     /* enum base_columnar_flag */
    int64_t ts_min;    /* the least timestamp of a liveness or a cell, in microseconds */
    int64_t expires_s; /* the earliest expiry time, or INT64_MAX if nothing has a TTL */
};

/* The times of livenesses or cells. A NULL vector consists of zeros. Each time is stored as its
 * difference from a prediction, so that the vectors are usually absent or constant. */
struct base_columnar_times {
    const struct base_numbers *ts, *ttl, *local_s;
};

/* What a row has in a column. A form below these is the flags of the row's only cell. */
enum {
    BASE_COLUMNAR_ABSENT = 0x100, /* no cell */
    /* The cells of a collection or UDT. The value is their encoding, after the first column. */
    BASE_COLUMNAR_ENCODED = 0x101,
};

struct base_columnar_column {
    uint32_t id;
    /* If the block `is_uniform`, the bytes that precede the value in each row, including its length
     * if that is fixed. */
    uint8_t head[3], head_len;
    const struct base_numbers *forms;
    struct base_columnar_times times;
    struct base_strings values;
    /* The offsets in the block at which the column's forms, times and values begin, and its end. */
    uint32_t forms_at, times_at, values_at, end_at;
};

/* A parsed block. It is immutable, so any number of threads may read it. */
struct base_columnar {
    struct base_slice bytes;          /* the encoded block */
    uint32_t row_count, column_count; /* 1 to BASE_COLUMNAR_ROWS_MAX rows */
    size_t row_len_max;               /* the space that base_columnar_get_row() needs */
    size_t size;                      /* bytes allocated for this struct and its vectors */
    /* Every row has a value in every column, without times of its own, and few column numbers are
     * skipped. Such rows are rebuilt faster. */
    bool is_uniform;
    struct base_columnar_summary summary;
    struct base_slice ckey_prefix; /* common to all rows */
    struct base_strings ckeys;     /* after the prefix, and without the position byte */
    const struct base_numbers *flags;
    struct base_columnar_times times;
    struct base_strings extras;            /* what a row has between its TTL and its cells */
    struct base_columnar_column columns[]; /* ascending by id */
};

/* Appends a block of 1 to BASE_COLUMNAR_ROWS_MAX rows, whose ckeys ascend. The block has at most
 * `len_max` bytes, and ends with its own padding. If it would be longer, or a row is corrupt or has
 * an overlong varint, nothing is appended, and the caller must store the rows in another form. The
 * work is in proportion to the rows times their distinct columns. Fails with NOMEM or LIMIT. */
BASE_MUST int base_columnar_build(const struct base_item *rows, size_t count, size_t len_max,
                                  struct base_buf *out);

/* Appends a copy of a block in which only the `count` columns with the ascending `ids` keep their
 * values. The cells of the others become empty and keep their times, so the same rows are live.
 * Counters and collections that are not frozen are always kept. Fails with NOMEM or LIMIT, and may
 * then have appended a part of the copy. */
BASE_MUST int base_columnar_project(const struct base_columnar *b, const uint32_t *ids,
                                    size_t count, struct base_buf *out);

/* Parses an untrusted block. The result borrows from `bytes`, and the caller releases it with
 * free(). After this, no function below reads or writes out of bounds. The order of the keys, the
 * summary and the validity of the rows are not checked. Fails with CORRUPT or NOMEM. */
BASE_MUST int base_columnar_parse(struct base_slice bytes, struct base_columnar **out);

/* Checks what parsing takes on trust and scans rely on: that the summary and the bounds of the
 * values hold. Reads every row. Fails with CORRUPT or NOMEM. */
BASE_MUST int base_columnar_verify(const struct base_columnar *b);

/* Rows. */

/* Returns the space that base_columnar_get_ckey() needs. */
static inline size_t base_columnar_get_ckey_capacity(const struct base_columnar *b)
{
    return b->ckey_prefix.len + b->ckeys.len_max + 1 + BASE_COLUMNAR_PADDING;
}
/* Completes the ckey of row i in `out`, which must already begin with b->ckey_prefix. */
struct base_slice base_columnar_get_ckey(const struct base_columnar *b, uint32_t i, uint8_t *out);
/* Encodes row i in `out`, which must have b->row_len_max bytes. */
struct base_slice base_columnar_get_row(const struct base_columnar *b, uint32_t i, uint8_t *out);
/* Returns the first row whose ckey is >= `ckey` (> `ckey` if `past`), or b->row_count. */
uint32_t base_columnar_find_row(const struct base_columnar *b, struct base_slice ckey, bool past);

/* Sets *ascend to whether the ckeys of the rows [begin, end) strictly ascend. Fails with NOMEM. */
BASE_MUST int base_columnar_check_order(const struct base_columnar *b, uint32_t begin, uint32_t end,
                                        bool *ascend);

/* Returns as many of the rows [begin, end) as may form a batch under `limits`, beginning with the
 * first in reading order. The result may be empty. */
struct base_batch base_columnar_get_batch(const struct base_columnar *b, uint32_t begin,
                                          uint32_t end, bool reversed,
                                          const struct base_batch_limits *limits);

/* Columns. */

/* Returns the column with this id, or NULL if no row has a cell in it. */
const struct base_columnar_column *base_columnar_find_column(const struct base_columnar *b,
                                                             uint32_t id);
/* Sets out[0, end - begin) to the cell values of the rows [begin, end), without regard to expiry.
 * A row without a cell or with a dead one gets a NULL `data`, as do all rows if `column` is NULL.
 * The values borrow from the block and from `scratch`, whose contents are replaced. Fails with
 * CORRUPT if a row has the cells of a collection there, or with NOMEM or LIMIT. */
BASE_MUST int base_columnar_decode_column(const struct base_columnar_column *column, uint32_t begin,
                                          uint32_t end, struct base_slice *out,
                                          struct base_buf *scratch);

/* The following is shared by the builder and the reader. */

#define BASE_COLUMNAR_SUMMARY_INIT ((struct base_columnar_summary){0, INT64_MAX, INT64_MAX})
/* Adds an encoded row to a summary. Returns false if the row is corrupt. */
BASE_MUST bool base_columnar_summarize(struct base_slice row,
                                       struct base_columnar_summary *summary);

/* Returns the usual deletion or expiry time of something that was written at `ts` with `ttl`. */
static inline uint64_t base_columnar_predict_local_s(uint64_t ts, uint64_t ttl)
{
    return ts / 1000000 + ttl;
}

/* Returns whether a cell of this form has a value. */
static inline bool base_columnar_has_value(uint64_t form)
{
    return form == BASE_COLUMNAR_ENCODED ||
           !(form & (BASE_COLUMNAR_ABSENT | BASE_CELL_DEAD | BASE_CELL_EMPTY));
}

#endif
