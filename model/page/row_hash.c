/* Hashes of rows (row_hash.h). A row's hash is the sum of the hashes of its parts: the key, the
 * liveness, the deletion, the originals and each cell. The parts may thus be visited row by row or
 * column by column. */
#include "model/page/row_hash.h"

#include "base/checksum.h"
#include "model/columnar/columnar.h"

enum { WORD_LEN = 8, ROW_SIZE = 12, CELL_SIZE = 4 };
enum part { PART_KEY = 1, PART_LIVENESS, PART_DELETION, PART_ORIGINALS, PART_CELL };
/* The flags that give a cell its meaning. The others describe only its encoding. */
#define CELL_KINDS (MODEL_CELL_DEAD | MODEL_CELL_COMPLEX_DELETION | MODEL_CELL_COUNTER)

/* The parts of a row. */

static inline uint64_t reduce_number(uint64_t number, size_t len)
{
    return number + len * UINT64_C(0xD1B54A32D192ED03);
}

/* Reduces a string to a word, which has yet to be mixed. */
static inline uint64_t reduce_string(struct base_slice s)
{
    return s.len <= WORD_LEN ? reduce_number(base_get_be(s.data, s.len), s.len)
                             : base_checksum(s.data, s.len);
}

static inline uint64_t get_seed(uint64_t part)
{
    return model_hash_mix(0, part);
}

static inline uint64_t get_cell_seed(uint64_t column, uint64_t flags)
{
    return get_seed(column << 16 | (flags & CELL_KINDS) << 8 | PART_CELL);
}

static inline uint64_t hash_times(uint64_t seed, struct model_item_times t)
{
    const uint64_t hash = model_hash_mix(seed, t.ts), seconds = t.ttl << 32 | t.local_s;
    return seconds ? model_hash_mix(hash, seconds) : hash;
}

/* Splits a ckey, without its position byte, into its last word and the hash of what precedes that.
 * The keys of a block usually differ only in the last word. */
static inline uint64_t hash_key_head(struct base_slice ckey, uint64_t *tail)
{
    const size_t len = ckey.len - 1, head_len = len > WORD_LEN ? len - WORD_LEN : 0;
    *tail = base_get_be(ckey.data + head_len, len - head_len);
    return model_hash_mix(get_seed((uint64_t)len << 8 | PART_KEY),
                          reduce_string(base_slice(ckey.data, head_len)));
}

static inline struct model_row_hash hash_key(struct base_slice ckey)
{
    uint64_t tail;
    const uint64_t head = hash_key_head(ckey, &tail);
    return (struct model_row_hash){model_hash_mix(head, tail), ROW_SIZE + ckey.len};
}

static inline uint64_t hash_deletion(const struct model_row_hasher *h, struct model_deletion d)
{
    if (d.local_s < h->gc_before_s || !model_deletion_supersedes(d, h->covering))
        return 0;
    return hash_times(get_seed(PART_DELETION),
                      (struct model_item_times){(uint64_t)d.ts, 0, (uint64_t)d.local_s});
}

/* Adds a cell to a row's hash. `value` is its reduced value and length, or NULL if its value was
 * not requested. A cell is "usual" if it is live and has the times of the row's liveness, which
 * then stands for them. */
static inline __attribute__((always_inline)) void
add_cell(const struct model_row_hasher *h, uint64_t seed, uint64_t flags, struct model_item_times t,
         struct model_item_times liveness, const struct model_row_hash *value,
         struct model_row_hash *row)
{
    if (flags & (MODEL_CELL_DEAD | MODEL_CELL_COMPLEX_DELETION) &&
        (int64_t)t.local_s < h->gc_before_s)
        return;
    row->size += CELL_SIZE + (value ? value->size : 0);
    const bool is_usual = !(flags & CELL_KINDS) && t.ts == liveness.ts && t.ttl == liveness.ttl &&
                          t.local_s == liveness.local_s;
    if (value)
        row->hash += model_hash_mix(is_usual ? seed : hash_times(seed, t), value->hash);
    else if (!is_usual)
        row->hash += hash_times(seed, t);
}

/* Returns whether the values of a column are requested. Successive calls must pass ascending ids,
 * and the same *cursor, which is 0 at first. */
static inline bool is_requested(const struct model_row_hasher *h, uint32_t id, size_t *cursor)
{
    if (!h->columns || id == MODEL_COLUMN_VIEW_LIVENESS)
        return true;
    while (*cursor < h->column_count && h->columns[*cursor] < id)
        ++*cursor;
    return *cursor < h->column_count && h->columns[*cursor] == id;
}

/* Encoded rows. */

/* Returns what stands for the value of a collection's element. */
static struct model_row_hash reduce_element(const struct model_cell *cell, bool has_value)
{
    struct model_row_hash e = {get_seed(reduce_string(cell->path)), cell->path.len};
    if (has_value) {
        e.hash = model_hash_mix(e.hash, reduce_string(cell->path_original));
        e.hash = model_hash_mix(e.hash, reduce_string(cell->value));
        e.size += cell->path_original.len + cell->value.len;
    }
    return e;
}

bool model_hash_row(const struct model_row_hasher *h, struct base_slice ckey,
                    struct base_slice encoded, struct model_row_hash *out)
{
    struct model_row row;
    struct model_cell cell;
    if (!model_row_decode(encoded, &row))
        return false;

    struct model_row_hash sum = hash_key(ckey);
    const struct model_item_times liveness = {(uint64_t)model_row_liveness_ts(&row),
                                              (uint64_t)row.ttl, (uint64_t)row.expires_s};
    sum.hash += hash_times(get_seed(PART_LIVENESS), liveness) + hash_deletion(h, row.deletion);
    if (row.originals.len)
        sum.hash += model_hash_mix(get_seed(PART_ORIGINALS), reduce_string(row.originals));
    sum.size += row.originals.len;

    const bool are_plain_cells_usual = row.flags & MODEL_ROW_LIVENESS && !row.ttl;
    struct model_cells it = model_cells_begin(&row);
    for (size_t cursor = 0; base_reader_left(&it.reader);) {
        struct base_slice plain;
        if (are_plain_cells_usual && model_cells_next_plain(&it, &plain)) {
            sum.size += CELL_SIZE;
            if (is_requested(h, it.column, &cursor)) {
                sum.hash += model_hash_mix(get_cell_seed(it.column, 0), reduce_string(plain));
                sum.size += plain.len;
            }
            continue;
        }

        if (model_cells_next_slow(&it, &cell) <= 0)
            return false;
        const struct model_item_times t = {(uint64_t)cell.ts, (uint64_t)cell.ttl,
                                           (uint64_t)cell.local_s};
        const bool has_value =
            is_requested(h, cell.column, &cursor) || cell.flags & MODEL_CELL_COUNTER;

        struct model_row_hash value = {0};
        if (cell.path.len)
            value = reduce_element(&cell, has_value);
        else if (has_value)
            value = (struct model_row_hash){reduce_string(cell.value), cell.value.len};
        add_cell(h, get_cell_seed(cell.column, cell.flags), cell.flags, t, liveness,
                 has_value || cell.path.len ? &value : NULL, &sum);
    }
    *out = sum;
    return true;
}

/* Columnar blocks. */

struct block_hasher {
    const struct model_row_hasher *hasher;
    const struct model_columnar *block;
    uint32_t begin, end;
    uint8_t *ckey; /* space for a ckey, which begins with the block's prefix */
    /* The following are indexed by row. */
    struct model_row_hash *out;
    uint64_t ts[MODEL_COLUMNAR_ROWS_MAX];      /* row_ts */
    uint64_t numbers[MODEL_COLUMNAR_ROWS_MAX]; /* the result of decode_strings() */
    /* The row has collections, counters or originals, and is hashed from its encoding. */
    bool needs_rebuild[MODEL_COLUMNAR_ROWS_MAX];
};

/* Decodes the batch's elements of a vector. The copy of the vector stays in registers. */
static void decode_numbers(const struct block_hasher *s, struct model_numbers v, uint64_t *out)
{
    for (size_t i = s->begin, end = s->end; i < end; i++)
        out[i] = model_numbers_get(&v, i);
}

/* Sets s->numbers to the batch's strings as big-endian numbers. Returns false unless the strings
 * have one length, of 1 to WORD_LEN bytes. */
static bool decode_strings(struct block_hasher *s, struct model_strings v)
{
    const size_t end = s->end, unused_bits = 64 - 8 * (size_t)v.len_max;
    if (v.len_max == 0 || v.len_max > WORD_LEN)
        return false;

    if (v.encoding == MODEL_STRINGS_DECIMAL) {
        const struct model_numbers copies[] = {v.numbers[0], v.numbers[1]};
        v.numbers = copies;
        for (size_t i = s->begin; i < end; i++)
            s->numbers[i] = model_strings_get_decimal_word(&v, i) >> unused_bits;
    } else if (v.encoding == MODEL_STRINGS_FIXED && v.lane_count == 1) {
        const struct model_numbers lane = *v.numbers;
        const uint64_t common = base_get_be64(v.bytes) >> unused_bits,
                       mask = UINT64_MAX >> (64 - 8 * v.lanes[1]),
                       unit = UINT64_C(1) << 8 * (v.len_max - v.lanes[0] - v.lanes[1]);
        for (size_t i = s->begin; i < end; i++)
            s->numbers[i] = common | (model_numbers_get(&lane, i) & mask) * unit;
    } else if (v.encoding == MODEL_STRINGS_FIXED) {
        for (size_t i = s->begin; i < end; i++)
            s->numbers[i] = model_strings_get_fixed_word(&v, i) >> unused_bits;
    }

    return v.encoding == MODEL_STRINGS_DECIMAL || v.encoding == MODEL_STRINGS_FIXED;
}

static void hash_keys(struct block_hasher *s)
{
    if (!decode_strings(s, s->block->ckeys)) {
        for (uint32_t i = s->begin; i < s->end; i++)
            s->out[i] = hash_key(model_columnar_get_ckey(s->block, i, s->ckey));
        return;
    }
    const struct base_slice first = model_columnar_get_ckey(s->block, s->begin, s->ckey);
    uint64_t common;
    const uint64_t head = hash_key_head(first, &common);
    common -= s->numbers[s->begin];
    for (uint32_t i = s->begin; i < s->end; i++)
        s->out[i] = (struct model_row_hash){model_hash_mix(head, common + s->numbers[i]),
                                            ROW_SIZE + first.len};
}

/* Returns the times of row i's liveness, whose timestamp is MODEL_TS_NONE if it has none. */
static inline struct model_item_times get_liveness(const struct block_hasher *s, uint32_t i,
                                                   uint64_t flags)
{
    return model_columnar_get_row_times(
        s->block, i, flags, flags & MODEL_ROW_LIVENESS ? s->ts[i] : (uint64_t)MODEL_TS_NONE);
}

/* Adds the deletion of row i. Returns false if the row's extras hold anything else. */
static bool add_extras(struct block_hasher *s, uint32_t i, uint64_t flags)
{
    uint8_t scratch[MODEL_STRINGS_SCRATCH_LEN];
    struct base_reader in = base_reader(model_strings_get(&s->block->extras, i, scratch));
    struct model_deletion d;
    if (flags & (MODEL_ROW_ORIGINALS | MODEL_ROW_LATER) || !model_deletion_get(&in, &d))
        return false;
    d.ts = (int64_t)(s->ts[i] - (uint64_t)d.ts); /* the row stores the difference */
    s->out[i].hash += hash_deletion(s->hasher, d);
    return true;
}

static void add_headers(struct block_hasher *s)
{
    const struct model_numbers zeros = {.is_constant = true}, all_flags = *s->block->flags;
    const uint64_t seed = get_seed(PART_LIVENESS);
    decode_numbers(s, s->block->times.ts ? *s->block->times.ts : zeros, s->ts);
    if (all_flags.is_constant && all_flags.base == MODEL_ROW_LIVENESS) {
        for (uint32_t i = s->begin; i < s->end; i++)
            s->out[i].hash += hash_times(seed, (struct model_item_times){.ts = s->ts[i]});
        return;
    }
    for (uint32_t i = s->begin; i < s->end; i++) {
        const uint64_t flags = model_numbers_get(&all_flags, i);
        s->out[i].hash += hash_times(seed, get_liveness(s, i, flags));
        if (flags & (MODEL_ROW_DELETION | MODEL_ROW_ORIGINALS | MODEL_ROW_LATER))
            s->needs_rebuild[i] = !add_extras(s, i, flags);
    }
}

/* Adds the cell of row i, if it has one. */
static void add_cell_at(struct block_hasher *s, const struct model_columnar_column *column,
                        uint32_t i, bool has_value)
{
    const uint64_t form = model_numbers_get(column->forms, i);
    if (form >= MODEL_COLUMNAR_ABSENT || form & MODEL_CELL_COUNTER) {
        s->needs_rebuild[i] |= form != MODEL_COLUMNAR_ABSENT;
        return;
    }
    uint8_t scratch[MODEL_STRINGS_SCRATCH_LEN];
    struct base_slice bytes = {0};
    if (has_value && model_columnar_has_value(form))
        bytes = model_strings_get(&column->values, i, scratch);
    const struct model_row_hash value = {reduce_string(bytes), bytes.len};
    const struct model_item_times liveness =
                                      get_liveness(s, i, model_numbers_get(s->block->flags, i)),
                                  row = {s->ts[i], liveness.ttl, liveness.local_s};
    add_cell(s->hasher, get_cell_seed(column->id, form), form,
             model_columnar_get_cell_times(&column->times, i, form, row), liveness,
             has_value ? &value : NULL, &s->out[i]);
}

/* Returns true only if row i has a usual cell with a value in this column (see add_cell()). */
static inline bool is_usual_at(const struct model_columnar *b,
                               const struct model_columnar_column *c, uint32_t i)
{
    const uint64_t flags = model_numbers_get(b->flags, i), form = model_numbers_get(c->forms, i);
    if (flags & MODEL_ROW_LIVENESS_TTL)
        return form == MODEL_CELL_EXPIRING && !c->times.ttl && !c->times.local_s;
    return flags & MODEL_ROW_LIVENESS && form == 0;
}

/* Adds the cells of a column. Returns a size that the caller has yet to add to every row. */
static uint64_t add_column(struct block_hasher *s, const struct model_columnar_column *column,
                           bool has_values)
{
    const bool has_numbers = has_values && decode_strings(s, column->values);
    const uint64_t seed = get_cell_seed(column->id, 0),
                   len = has_numbers ? column->values.len_max : 0;

    /* If all rows have the usual form of cell, the size is common to them. */
    if (has_numbers == has_values && s->block->flags->is_constant && column->forms->is_constant &&
        is_usual_at(s->block, column, 0)) {
        for (uint32_t i = s->begin; has_numbers && i < s->end; i++)
            s->out[i].hash += model_hash_mix(seed, reduce_number(s->numbers[i], len));
        return CELL_SIZE + len;
    }

    for (uint32_t i = s->begin; i < s->end; i++) {
        if (has_numbers != has_values || !is_usual_at(s->block, column, i)) {
            add_cell_at(s, column, i, has_values);
            continue;
        }
        s->out[i].size += CELL_SIZE + len;
        if (has_numbers)
            s->out[i].hash += model_hash_mix(seed, reduce_number(s->numbers[i], len));
    }
    return 0;
}

int model_hash_batch(const struct model_row_hasher *h, const struct model_batch *batch,
                     struct base_buf *scratch, struct model_row_hash *out)
{
    const struct model_columnar *b = batch->block;
    const size_t ckey_capacity = model_columnar_get_ckey_capacity(b);

    base_buf_reset(scratch);
    BASE_TRY(base_buf_reserve(scratch, ckey_capacity + b->row_len_max));
    BASE_TRY(base_buf_put_slice(scratch, b->ckey_prefix));

    struct block_hasher s; /* an initializer would clear the arrays */
    s.hasher = h;
    s.block = b;
    s.begin = batch->begin;
    s.end = batch->end;
    s.ckey = scratch->data;
    s.out = out;
    memset(s.needs_rebuild, 0, sizeof s.needs_rebuild);

    hash_keys(&s);
    add_headers(&s);
    uint64_t common_size = 0;
    for (size_t k = 0, cursor = 0; k < b->column_count; k++)
        common_size += add_column(&s, &b->columns[k], is_requested(h, b->columns[k].id, &cursor));

    /* Rows that could not be hashed by column are rebuilt and hashed individually. */
    for (uint32_t i = s.begin; i < s.end; i++) {
        out[i].size += common_size;
        if (s.needs_rebuild[i] &&
            !model_hash_row(h, model_columnar_get_ckey(b, i, s.ckey),
                            model_columnar_get_row(b, i, s.ckey + ckey_capacity), &out[i]))
            return BASE_E_CORRUPT;
    }
    return BASE_OK;
}
