/* Decoding the key columns of a span (span_columns.h). model/type/key.h has their encoding. */
#include "model/columnar/span_columns.h"

#include "model/schema/table.h"
#include "model/type/type.h"

enum { TERMINATOR_LEN = 2 };

static inline bool has_zero_byte(uint32_t word)
{
    return (word - 0x01010101) & ~word & 0x80808080;
}

/* Writes the serialized partition key of an entry to `out` and returns its end, or NULL if the key
 * is malformed. */
__attribute__((always_inline)) static inline uint8_t *unescape_key(const struct model_entry *entry,
                                                                   uint8_t *out)
{
    if (entry->key_len < TERMINATOR_LEN)
        return NULL;

    const uint8_t *p = entry->key, *const end = p + entry->key_len - TERMINATOR_LEN;
    for (; p < end && base_get_be16(p) == 0x00ff; p += 2) /* the leading zeros of a number */
        *out++ = 0;

    if (end - p >= 4 && end - p <= 8) { /* two words, which may overlap */
        const uint32_t first = base_get_le32(p), last = base_get_le32(end - 4);
        if (!has_zero_byte(first) && !has_zero_byte(last)) {
            base_put_le32(out, first);
            out += end - p;
            base_put_le32(out - 4, last);
            p = end;
        }
    }

    while (p < end) {
        const uint32_t word = end - p >= 4 ? base_get_le32(p) : 0;
        if (has_zero_byte(word)) {
            if ((*out++ = *p++) == 0 && *p++ != 0xff)
                return NULL;
        } else {
            base_put_le32(out, word);
            out += sizeof word;
            p += sizeof word;
        }
    }
    return base_get_be16(end) == 1 ? out : NULL;
}

/* Replaces a composite key with one of its components. Returns false if it is malformed. */
static bool select_component(struct base_slice *key, size_t position)
{
    struct base_reader in = base_reader(*key);
    struct base_slice len;
    uint8_t end;
    for (size_t i = 0; i <= position; i++)
        if (!base_get_raw(&in, 2, &len) || !base_get_raw(&in, base_get_be16(len.data), key) ||
            !base_get_u8(&in, &end) || end != 0)
            return false;
    key->data = in.next - 1 - key->len; /* an empty value must not look like null */
    return true;
}

/* Returns 4 or 8 bytes as the high part of a number. */
static inline uint64_t get_high_bytes(const uint8_t *p, size_t size)
{
    return size == 8 ? base_get_be64(p) : (uint64_t)base_get_be32(p) << 32;
}

/* Decodes keys of `size` bytes, which is 4 or 8, and returns false if one is malformed or has
 * another size. The scratch buffer must have room for two more keys. A key whose zeros all lead
 * needs no loop, because its escaped length gives their number. */
__attribute__((always_inline)) static inline bool
decode_numbers(const struct model_vectors *v, size_t size, struct model_vector *out)
{
    const uint64_t escapes = UINT64_C(0x00ff00ff00ff00ff), ones = UINT64_C(0x0101010101010101);
    struct model_entry *const *entries = v->span.rows;
    struct base_slice *values = out->values;
    uint8_t *at = out->scratch.data;
    for (const uint16_t *row = v->rows, *last = row + v->count; row < last; row++, at += size) {
        const struct model_entry *entry = entries[*row];
        const size_t zeros = (size_t)entry->key_len - TERMINATOR_LEN - size;
        if (zeros > size)
            return false;

        /* The first `zeros` bytes of `head` and of `tail` are the two halves of the escapes. */
        const uint64_t head = get_high_bytes(entry->key, size);
        const uint64_t tail = get_high_bytes(entry->key + zeros, size);
        const uint64_t lead = zeros < 8 ? ~(UINT64_MAX >> 8 * zeros) : UINT64_MAX;
        const uint64_t rest = tail | lead | (size == 8 ? 0 : UINT32_MAX);
        const uint64_t bad_escapes =
            ((head ^ escapes) | (tail ^ escapes ^ -(uint64_t)(zeros & 1))) & lead;
        const uint64_t other_zeros = (rest - ones) & ~rest & ones << 7;

        if (BASE_LIKELY(!(bad_escapes | other_zeros) &&
                        base_get_be16(entry->key + zeros + size) == 1))
            base_put_be64(at, tail & ~lead);
        else if (unescape_key(entry, at) != at + size)
            return false;
        values[*row] = base_slice(at, size);
    }
    return true;
}

int modeli_span_decode_key(const struct model_vectors *v, const struct model_column *column,
                           struct model_vector *out)
{
    struct model_entry *const *entries = v->span.rows;
    struct base_slice *values = out->values;
    const uint16_t *const last = v->rows + v->count;
    const bool is_composite = v->table->partition_key_count > 1;
    const size_t fixed = is_composite ? 0 : model_type_traits[column->type->kind]->size;

    base_buf_reset(&out->scratch);
    if (fixed == 4 || fixed == 8) {
        BASE_TRY(base_buf_reserve(&out->scratch, (v->count + 2) * fixed));
        if (fixed == 4 ? decode_numbers(v, 4, out) : decode_numbers(v, 8, out))
            return BASE_OK;
    }

    /* Unescaping never lengthens a key, so the escaped lengths bound the space. */
    size_t size = 0;
    for (const uint16_t *row = v->rows; row < last; row++) {
        size += entries[*row]->key_len;
        __builtin_prefetch(entries[*row]->key);
    }
    BASE_TRY(base_buf_reserve(&out->scratch, size));

    uint8_t *at = out->scratch.data;
    for (const uint16_t *row = v->rows; row < last; row++) {
        uint8_t *end = unescape_key(entries[*row], at);
        if (!end)
            return BASE_E_CORRUPT;
        values[*row] = base_slice(at, (size_t)(end - at));
        if (is_composite && !select_component(&values[*row], column->position))
            return BASE_E_CORRUPT;
        at = end;
    }
    return BASE_OK;
}

int modeli_span_put_original(const struct model_entry *entry, size_t position, struct base_buf *out)
{
    struct model_row row;
    struct base_slice value;
    if (!model_row_decode(base_slice(entry->row, entry->row_len), &row))
        return BASE_E_CORRUPT;
    struct base_reader in = base_reader(row.originals);
    for (size_t i = 0; i <= position; i++)
        if (!base_get_bytes(&in, &value))
            return BASE_E_CORRUPT;
    return base_buf_put_slice(out, value);
}
