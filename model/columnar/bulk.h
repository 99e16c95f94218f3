/* Decoding for readers that convert every value of a batch. Each function handles at most
 * MODEL_COLUMNAR_ROWS_MAX rows, keeps no state and is thread-safe. */
#ifndef MODEL_COLUMNAR_BULK_H
#define MODEL_COLUMNAR_BULK_H

#include "model/columnar/columnar.h"

struct base_arena;
struct model_column;

/* Fills `size` bytes, a multiple of `len`, with copies of the first `len`. */
static inline void model_bulk_repeat(uint8_t *bytes, size_t len, size_t size)
{
    for (; len < size; len *= 2)
        memcpy(bytes + len, bytes, len < size - len ? len : size - len);
}

/* Values of one length, as the first bytes of big-endian words. Their other bytes are undefined. */
struct model_words {
    uint64_t words[MODEL_COLUMNAR_ROWS_MAX];
    uint16_t nulls[MODEL_COLUMNAR_ROWS_MAX]; /* the ascending indexes of the words that are null */
    size_t null_count;
    size_t len; /* 1 to 8 */
};

/* Decodes a regular column, or an integer that is the only clustering column, in `count` rows from
 * `begin`. Returns false if the block does not store these values as words. */
bool model_bulk_get_words(const struct model_columnar *b, const struct model_column *column,
                          size_t begin, size_t count, struct model_words *out);

/* Sets keys[0, count) to the ckeys of the rows from `begin`. They borrow from `scratch`, whose
 * contents are replaced. Fails with NOMEM or LIMIT. */
BASE_MUST int model_bulk_get_ckeys(const struct model_columnar *b, size_t begin, size_t count,
                                   struct base_reader *keys, struct base_buf *scratch);

/* Reads the next component of each key, which belongs to `column`. The values borrow from the keys
 * and from `arena`, and are not validated. Fails with CORRUPT, NOMEM or LIMIT. */
BASE_MUST int model_bulk_read_component(const struct model_column *column, struct base_reader *keys,
                                        size_t count, struct base_arena *arena,
                                        struct base_slice *values);

#endif
