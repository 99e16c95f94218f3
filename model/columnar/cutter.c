/* Cutting runs of rows into columnar blocks (cutter.h).
 *
 * The length of a block is known only after it has been built. The cutter predicts it from the
 * previous block, and builds it again with fewer rows if it is much too long. It holds back a
 * quarter of a block, so that the last block of a run is not tiny. */
#include "model/columnar/cutter.h"

#include "model/columnar/columnar.h"

enum {
    RATIO_MAX = 32, /* limits the rows of a block to this many times the block size */
    ATTEMPTS_MAX = 3,
    /* What a block of its own costs in a file: a checksum, an index entry and a partition key, for
     * this block and for the row block that it interrupts. */
    BLOCK_OVERHEAD = 96,
    REFUSALS_PER_ROW = 3, /* limits the share of the rows that are encoded in vain */
    LONG_VALUE_LEN = 64,
    LONG_VALUE_REFUSALS = 15, /* rows that are refused unseen after one with a long value */
};

void model_cutter_init(struct model_cutter *c, enum model_columnar_use use, size_t block_size)
{
    *c = (struct model_cutter){
        .use = use, .block_size = block_size, .input_size = RATIO_MAX * block_size};
    base_buf_init(&c->bytes, INT32_MAX);
}

void model_cutter_fini(struct model_cutter *c)
{
    base_buf_fini(&c->bytes);
    free(c->rows);
}

bool model_cutter_may_begin(struct model_cutter *c, struct base_slice encoded)
{
    struct model_cells cells;
    struct model_cell cell;
    if (encoded.len < LONG_VALUE_LEN || !model_cells_open(encoded, &cells))
        return true;
    if (model_cells_next(&cells, &cell) <= 0 || cell.value.len < LONG_VALUE_LEN ||
        model_cells_next(&cells, &cell) != 0)
        return true;
    c->refusals = LONG_VALUE_REFUSALS;
    return false;
}

int model_cutter_add(struct model_cutter *c, const struct model_item *row)
{
    BASE_TRY(base_array_reserve((void **)&c->rows, &c->cap, c->count + 1, sizeof *c->rows));
    BASE_TRY(base_buf_reserve(&c->bytes, row->ckey.len + row->row.len));
    uint8_t *end = c->bytes.data + c->bytes.len;
    memcpy(end, row->ckey.data, row->ckey.len);
    memcpy(end + row->ckey.len, row->row.data, row->row.len);
    c->bytes.len += row->ckey.len + row->row.len;
    c->rows[c->count++] = *row;
    return BASE_OK;
}

static size_t get_rows_min(const struct model_cutter *c)
{
    return c->use == MODEL_COLUMNAR_ALWAYS ? 1 : MODEL_CUTTER_ROWS_MIN;
}

bool model_cutter_is_full(const struct model_cutter *c)
{
    return c->count >= MODEL_COLUMNAR_ROWS_MAX + MODEL_COLUMNAR_ROWS_MAX / 4 ||
           (c->bytes.len >= c->input_size + c->input_size / 4 && c->count >= 2 * get_rows_min(c));
}

size_t model_cutter_get_input_size(const struct model_cutter *c, size_t count)
{
    const struct base_slice last = c->rows[count - 1].row;
    return (size_t)(last.data + last.len - c->bytes.data);
}

/* Returns the number of rows for the next block, such that enough remain for another or none. */
static size_t choose_count(const struct model_cutter *c, bool has_ended)
{
    const size_t least = get_rows_min(c);
    size_t count = c->count < MODEL_COLUMNAR_ROWS_MAX ? c->count : MODEL_COLUMNAR_ROWS_MAX;
    if (c->count < 2 * least)
        return c->count;
    while (count > least && model_cutter_get_input_size(c, count) > c->input_size)
        count--;
    if (has_ended && count == c->count)
        return count;
    if (has_ended && c->count < 2 * count)
        return c->count / 2;
    return count < c->count - least ? count : c->count - least;
}

/* Returns the greatest length at which a block of the first `count` rows saves space. A row block
 * stores the common prefix of the keys once, and packs each row's header into a few bytes. */
static size_t get_worthwhile_len(const struct model_cutter *c, size_t count)
{
    const struct base_slice first = c->rows[0].ckey, last = c->rows[count - 1].ckey;
    size_t prefix_len = 0;
    while (prefix_len < first.len && prefix_len < last.len &&
           first.data[prefix_len] == last.data[prefix_len])
        prefix_len++;
    const size_t size = model_cutter_get_input_size(c, count),
                 saved = (count - 1) * (prefix_len + MODEL_ROW_HEAD_LEN - 2) + BLOCK_OVERHEAD;
    return size > saved ? size - saved : 0;
}

/* Builds a block of the first `count` rows, if that saves space, and corrects the prediction. A
 * short block of a short run says little, because much of it is headers. */
static int build_block(struct model_cutter *c, size_t count, struct base_buf *block)
{
    const size_t len_max =
        c->use == MODEL_COLUMNAR_ALWAYS ? SIZE_MAX : get_worthwhile_len(c, count);
    base_buf_reset(block);
    const int rc = model_columnar_build(c->rows, count, len_max, block);
    if (block->len > c->block_size || (block->len > 0 && count < c->count)) {
        const uint64_t size =
            (uint64_t)model_cutter_get_input_size(c, count) * c->block_size / block->len;
        c->input_size = size < RATIO_MAX * c->block_size ? (size_t)size : RATIO_MAX * c->block_size;
    }
    return rc;
}

/* A block costs a fixed time for each column. For a few small rows it would save a third of the
 * space, but take twice as long to write. */
static bool is_too_short(const struct model_cutter *c)
{
    const bool is_small =
        c->use != MODEL_COLUMNAR_ALWAYS && !c->has_cut && c->bytes.len < c->block_size / 2;
    return c->count < (is_small ? 2 : 1) * get_rows_min(c);
}

int model_cutter_cut(struct model_cutter *c, bool has_ended, struct base_buf *block, size_t *count)
{
    BASE_ASSERT(c->count > 0 && (has_ended || model_cutter_is_full(c)));

    /* The buffer may have moved while it grew, so the rows get their addresses only now. */
    const uint8_t *p = c->bytes.data;
    for (struct model_item *row = c->rows; row < c->rows + c->count; row++) {
        row->ckey.data = p;
        row->row.data = p + row->ckey.len;
        p += row->ckey.len + row->row.len;
    }
    BASE_ASSERT(p == c->bytes.data + c->bytes.len);

    base_buf_reset(block);
    *count = c->count;
    if (is_too_short(c))
        return BASE_OK;

    /* The size of a block is known only once it is built, so an oversized one is retried with fewer
     * rows. */
    size_t tried = SIZE_MAX;
    for (int attempt = 0; attempt < ATTEMPTS_MAX; attempt++) {
        const size_t chosen = choose_count(c, has_ended);
        if (chosen >= tried)
            break;
        BASE_TRY(build_block(c, tried = chosen, block));
        if (block->len <= c->block_size + c->block_size / 4)
            break;
    }

    if (block->len > 0 && (block->len <= 2 * c->block_size || c->use == MODEL_COLUMNAR_ALWAYS)) {
        *count = tried;
    } else {
        base_buf_reset(block);
        c->refusals = has_ended ? 0 : REFUSALS_PER_ROW * c->count;
    }
    return BASE_OK;
}

void model_cutter_drop(struct model_cutter *c, size_t count)
{
    BASE_ASSERT(count >= 1 && count <= c->count);
    const size_t size = model_cutter_get_input_size(c, count);
    c->count -= count;
    c->bytes.len -= size;
    c->has_cut = c->count > 0;
    if (c->count > 0) {
        memmove(c->rows, c->rows + count, c->count * sizeof *c->rows);
        memmove(c->bytes.data, c->bytes.data + size, c->bytes.len);
    }
}
