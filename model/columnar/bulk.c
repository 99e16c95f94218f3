/* Decoding whole columns (bulk.h). Each loop reads one vector of numbers, from a local copy of its
 * parameters, so that they stay in registers. */
#include "model/columnar/bulk.h"

#include "model/schema/table.h"
#include "model/type/key.h"

#define SIGN_BIT (UINT64_C(1) << 63)

static void unpack(struct model_numbers v, size_t begin, size_t count, uint64_t *restrict out)
{
    uint64_t line = v.base + v.slope * begin;
    if (v.width == 0) {
        for (size_t i = 0; i < count; i++, line += v.slope)
            out[i] = line;
        return;
    }
    for (size_t i = 0, bit = begin * v.width; i < count; i++, bit += v.width, line += v.slope)
        out[i] = line + v.factor * (base_get_le64(v.residuals + bit / 8) >> bit % 8 & v.mask);
}

/* Decodes a FIXED vector into words in which `offset` bytes precede each string. The words are then
 * combined with `flip` by exclusive or. */
static void decode_fixed(const struct model_strings *v, size_t begin, size_t count, size_t offset,
                         uint64_t flip, uint64_t *restrict out)
{
    uint64_t numbers[MODEL_COLUMNAR_ROWS_MAX];
    const uint64_t common = base_get_be64(v->bytes) >> 8 * offset ^ flip;
    for (size_t i = 0; v->lane_count == 0 && i < count; i++)
        out[i] = common;
    for (size_t k = 0; k < v->lane_count; k++) {
        const size_t unused = 64 - 8u * v->lanes[2 * k + 1];
        const size_t shift = unused - 8 * (offset + v->lanes[2 * k]);
        const uint64_t mask = UINT64_MAX >> unused;
        unpack(v->numbers[k], begin, count, numbers);
        for (size_t i = 0; i < count; i++)
            out[i] = (k ? out[i] : common) ^ (numbers[i] & mask) << shift;
    }
}

static void decode_decimals(const struct model_strings *v, size_t begin, size_t count,
                            uint64_t *restrict out)
{
    const struct model_numbers corrections = v->numbers[1];
    const size_t exponent = v->exponent, len = v->len_max;
    unpack(v->numbers[0], begin, count, out);
    if (len == sizeof(double) && corrections.is_constant && corrections.base == 0) {
        for (size_t i = 0; i < count; i++)
            out[i] = model_strings_get_decimal_bits(out[i], exponent, sizeof(double));
        return;
    }
    for (size_t i = 0; i < count; i++)
        out[i] = (model_strings_get_decimal_bits(out[i], exponent, len) +
                  model_numbers_get(&corrections, begin + i))
                 << (64 - 8 * len);
}

/* Returns false unless the entries that the rows use all have the greatest length. */
static bool decode_dictionary(const struct model_strings *v, size_t begin, size_t count,
                              uint64_t *restrict out)
{
    uint64_t entries[MODEL_COLUMNAR_ROWS_MAX];
    unpack(v->numbers[1], begin, count, out);
    for (size_t i = 0, known = 0; i < count; i++) {
        while (BASE_UNLIKELY(known <= out[i])) {
            const struct base_slice entry = model_strings_get_plain(v, known);
            if (entry.len != v->len_max)
                return false;
            entries[known++] = base_get_be64(entry.data);
        }
        out[i] = entries[out[i]];
    }
    return true;
}

/* Returns false if a row has neither a value nor null. */
static bool find_nulls(const struct model_numbers *vector, size_t begin, size_t count,
                       struct model_words *out)
{
    uint64_t forms[MODEL_COLUMNAR_ROWS_MAX];
    if (vector->is_constant)
        return vector->base != MODEL_COLUMNAR_ENCODED && model_columnar_has_value(vector->base);
    unpack(*vector, begin, count, forms);
    for (size_t i = 0; i < count; i++) {
        if (BASE_LIKELY(!(forms[i] & (MODEL_COLUMNAR_ABSENT | MODEL_CELL_DEAD | MODEL_CELL_EMPTY))))
            continue;
        if (forms[i] == MODEL_COLUMNAR_ENCODED || forms[i] & MODEL_CELL_EMPTY)
            return false;
        out->nulls[out->null_count++] = (uint16_t)i;
    }
    return true;
}

/* Returns the length of the column's values if a key stores them with only some bits inverted, and
 * sets *flip to those bits of a word. Otherwise returns 0. */
static size_t get_integer_len(const struct model_column *column, uint64_t *flip)
{
    const enum model_type_kind kind = column->type->kind;
    const bool is_signed = kind == MODEL_TYPE_BIGINT || kind == MODEL_TYPE_TIMESTAMP ||
                           kind == MODEL_TYPE_INT || kind == MODEL_TYPE_SMALLINT ||
                           kind == MODEL_TYPE_TINYINT;
    *flip = (is_signed ? SIGN_BIT : 0) ^ (column->descending ? UINT64_MAX : 0);
    return is_signed || kind == MODEL_TYPE_DATE ? model_type_traits[kind]->size : 0;
}

static bool get_key_words(const struct model_columnar *b, const struct model_column *column,
                          size_t begin, size_t count, struct model_words *out)
{
    const struct base_slice prefix = b->ckey_prefix;
    uint8_t head[sizeof(uint64_t)] = {0};
    uint64_t flip;
    out->len = get_integer_len(column, &flip);
    if (b->ckeys.encoding != MODEL_STRINGS_FIXED || prefix.len == 0 || prefix.len > out->len ||
        prefix.data[0] != MODEL_KEY_NEXT || prefix.len - 1 + b->ckeys.len_max != out->len)
        return false;
    memcpy(head, prefix.data + 1, prefix.len - 1);
    decode_fixed(&b->ckeys, begin, count, prefix.len - 1, flip ^ base_get_be64(head), out->words);
    return true;
}

bool model_bulk_get_words(const struct model_columnar *b, const struct model_column *column,
                          size_t begin, size_t count, struct model_words *out)
{
    out->null_count = 0;
    if (column->kind == MODEL_COLUMN_CLUSTERING)
        return get_key_words(b, column, begin, count, out);
    const struct model_columnar_column *stored = model_columnar_find_column(b, column->id);
    const struct model_strings *v = stored ? &stored->values : NULL;
    if (!v || v->encoding == MODEL_STRINGS_PLAIN || v->len_max == 0 ||
        v->len_max > sizeof(uint64_t))
        return false;
    out->len = v->len_max;
    if (v->encoding == MODEL_STRINGS_FIXED)
        decode_fixed(v, begin, count, 0, 0, out->words);
    else if (v->encoding == MODEL_STRINGS_DECIMAL)
        decode_decimals(v, begin, count, out->words);
    else if (!decode_dictionary(v, begin, count, out->words))
        return false;
    return find_nulls(stored->forms, begin, count, out);
}

/* Keys. */

int model_bulk_get_ckeys(const struct model_columnar *b, size_t begin, size_t count,
                         struct base_reader *keys, struct base_buf *scratch)
{
    const struct model_strings *v = &b->ckeys;
    const struct base_slice prefix = b->ckey_prefix;
    const size_t stride = model_columnar_get_ckey_capacity(b), size = count * stride;
    const bool is_fixed = v->encoding == MODEL_STRINGS_FIXED;
    uint64_t numbers[MODEL_COLUMNAR_ROWS_MAX];

    /* Build one template key and repeat it. Only the varying bytes then differ between the keys. */
    base_buf_reset(scratch);
    BASE_TRY(base_buf_reserve(scratch, size));
    BASE_TRY(base_buf_put_slice(scratch, prefix));
    BASE_TRY(base_buf_put(scratch, v->bytes, is_fixed ? v->len_max : 0));
    BASE_TRY(model_ckey_end(MODEL_KEY_AT, scratch));
    uint8_t *const data = scratch->data;
    const size_t len = scratch->len;
    model_bulk_repeat(data, stride, size);

    for (size_t i = 0; i < count; i++)
        keys[i] = base_reader(
            is_fixed ? base_slice(data + i * stride, len)
                     : model_columnar_get_ckey(b, (uint32_t)(begin + i), data + i * stride));

    for (size_t k = 0; is_fixed && k < v->lane_count; k++) {
        const size_t shift = 64 - 8u * v->lanes[2 * k + 1];
        uint8_t *lane = data + prefix.len + v->lanes[2 * k];
        unpack(v->numbers[k], begin, count, numbers);
        for (size_t i = 0; i < count; i++, lane += stride)
            base_put_le64(lane, base_get_le64(lane) | __builtin_bswap64(numbers[i] << shift));
    }
    return BASE_OK;
}

/* Reads a component of an ascending string, unless it is empty or contains a zero. */
static inline bool read_plain_string(struct base_reader *key, struct base_slice *value)
{
    const uint8_t *p = key->next, *const end = key->end;
    while (p < end && *p)
        p++;
    if (end - p < 2 || p[1] != 1 || key->next[0] != MODEL_KEY_NEXT)
        return false;
    *value = base_slice(key->next + 1, (size_t)(p - key->next - 1));
    key->next = p + 2;
    return true;
}

__attribute__((noinline)) static int read_any_component(const struct model_column *column,
                                                        struct base_reader *key,
                                                        struct base_arena *arena,
                                                        struct base_slice *value)
{
    struct base_buf out;
    uint8_t position;
    bool is_empty;
    base_buf_init_in_arena(&out, arena, INT32_MAX);
    BASE_TRY(
        model_ckey_get(column->type, column->descending, key, &out, &is_empty, &position, NULL));
    *value = out.len ? base_buf_view(&out) : BASE_SLICE_LIT("");
    return position ? BASE_E_CORRUPT : BASE_OK;
}

int model_bulk_read_component(const struct model_column *column, struct base_reader *keys,
                              size_t count, struct base_arena *arena, struct base_slice *values)
{
    uint64_t flip;
    const size_t len = get_integer_len(column, &flip);

    if (len != sizeof(uint64_t) && len != sizeof(uint32_t)) {
        const bool is_string = model_type_is_string(column->type) && !column->descending;
        for (size_t i = 0; i < count; i++)
            if (!is_string || !read_plain_string(&keys[i], &values[i]))
                BASE_TRY(read_any_component(column, &keys[i], arena, &values[i]));
        return BASE_OK;
    }

    uint64_t *words = base_arena_alloc(arena, count * sizeof *words);
    if (!words)
        return BASE_E_NOMEM;
    flip = __builtin_bswap64(flip);

    for (size_t i = 0; i < count; i++) {
        const uint8_t *p = keys[i].next;
        if (BASE_UNLIKELY(base_reader_left(&keys[i]) <= len || *p++ != MODEL_KEY_NEXT)) {
            BASE_TRY(read_any_component(column, &keys[i], arena, &values[i]));
            continue;
        }
        words[i] = (len == sizeof *words ? base_get_le64(p) : base_get_le32(p)) ^ flip;
        values[i] = base_slice(&words[i], len);
        keys[i].next = p + len;
    }
    return BASE_OK;
}
