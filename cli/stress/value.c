/* Deterministic pseudo-random values, used both to write rows and to verify them
 * (stress_private.h).
 *
 * 1. A value depends only on its column, partition and row.
 * 2. Different partitions have different partition keys, and different rows have different
 *    clustering keys, provided that the key is a text, an integer or a blob of at least 8 bytes and
 *    has enough values. A letter carries 4 bits, so a text of n bytes has 16^n values. */
#include "cli/stress/stress_private.h"
#include "model/type/type.h"
#include "node/client.h"

uint64_t cli_stress_mix(uint64_t x)
{
    x += 0x9e3779b97f4a7c15u;
    x = (x ^ (x >> 30)) * 0xbf58476d1ce4e5b9u;
    x = (x ^ (x >> 27)) * 0x94d049bb133111ebu;
    return x ^ (x >> 31);
}

/* Appends `size` bytes derived from `seed`. If `text` is true, they are the letters a to p. */
static int put_random_bytes(uint64_t seed, size_t size, bool text, struct base_buf *out)
{
    BASE_TRY(base_buf_reserve(out, size + 16));
    uint8_t *p = out->data + out->len;
    if (text) { /* each 64-bit seed yields sixteen letters */
        for (size_t i = 0; i < size; i += 16, seed = cli_stress_mix(seed))
            for (unsigned b = 0; b < 16; b++)
                p[i + b] = (uint8_t)('a' + ((seed >> (4 * b)) & 15));
    } else {
        for (size_t i = 0; i < size; i += 8, seed = cli_stress_mix(seed))
            base_put_le64(p + i, seed);
    }
    out->len += size;
    return BASE_OK;
}

/* Appends the low `size` bytes of `seed` in big-endian order. */
static int put_number(uint64_t seed, size_t size, struct base_buf *out)
{
    uint8_t b[8];
    base_put_be64(b, seed);
    return base_buf_put(out, b + 8 - size, size);
}

/* The length prefix of an element: 4 bytes, none, or 1 to 2 bytes in a vector of variable-size
 * elements. */
enum prefix { PREFIX_INT, PREFIX_NONE, PREFIX_VINT };

static enum prefix prefix_of(const struct model_type *type)
{
    struct model_elements it = {0};
    if (type->kind != MODEL_TYPE_VECTOR)
        return PREFIX_INT;
    /* The iterator accepts a zero-length value only if the elements have a variable size. */
    bool accepts_empty_value = model_elements_begin(&it, type, (struct base_slice){0});
    return !accepts_empty_value || it.fixed_size ? PREFIX_NONE : PREFIX_VINT;
}

/* Appends one generated element with its length prefix. */
static int put_element(const struct model_type *type, uint64_t seed, size_t size,
                       enum prefix prefix, struct base_buf *out)
{
    size_t prefix_len = prefix == PREFIX_INT ? 4 : prefix == PREFIX_VINT ? 2 : 0, at = out->len;
    BASE_TRY(base_buf_put(out, "\0\0\0", prefix_len));
    BASE_TRY(cli_stress_generate_value(type, seed, size, out));

    size_t len = out->len - at - prefix_len;
    if (prefix == PREFIX_NONE)
        return BASE_OK;
    if (prefix == PREFIX_INT) {
        base_put_be32(out->data + at, (uint32_t)len);
    } else if (len < 128) {
        memmove(out->data + at + 1, out->data + at + 2, len);
        out->data[at] = (uint8_t)len;
        out->len--;
    } else if (len < 1 << 14) {
        base_put_be16(out->data + at, (uint16_t)(0x8000 | len));
    } else {
        return BASE_E_LIMIT;
    }
    return BASE_OK;
}

/* Appends a generated collection, vector, tuple or UDT. A list has one to four elements, and a set
 * or map has one. */
static int put_elements(const struct model_type *type, uint64_t seed, size_t size,
                        struct base_buf *out)
{
    uint32_t count = model_type_has_fields(type)       ? type->param_count
                     : type->kind == MODEL_TYPE_VECTOR ? type->dimension
                                                       : 1 + (uint32_t)(seed & 3);
    if (type->kind == MODEL_TYPE_SET || type->kind == MODEL_TYPE_MAP)
        count = 1; /* Several elements would have to be sorted to match what is read back. */
    if (model_type_is_collection(type))
        BASE_TRY(put_number(count, 4, out));
    for (uint32_t i = 0; i < count; i++) {
        bool by_field = model_type_has_fields(type);
        seed = cli_stress_mix(seed);
        BASE_TRY(put_element(type->params[by_field ? i : 0], seed, size, prefix_of(type), out));
        if (type->kind == MODEL_TYPE_MAP)
            BASE_TRY(put_element(type->params[1], cli_stress_mix(seed), size, PREFIX_INT, out));
    }
    return BASE_OK;
}

int cli_stress_generate_value(const struct model_type *type, uint64_t seed, size_t size,
                              struct base_buf *out)
{
    if (type->kind == MODEL_TYPE_CUSTOM)
        return BASE_E_INVALID;
    if (model_type_is_string(type))
        return put_random_bytes(seed, size, model_type_is_textual(type), out);
    return model_type_is_scalar(type) ? model_scalar_sample(type, seed, cli_stress_mix(seed), out)
                                      : put_elements(type, seed, size, out);
}

/* Returns the seed of the key with the given number. Short texts and small integers hold only the
 * low bits of their seed, where mixed numbers would collide. Their seed is a product with an odd
 * constant instead, which permutes the low k bits for every k. */
static uint64_t make_key_seed(const struct cli_stress_column *column, uint64_t number)
{
    const enum model_type_kind kind = column->type->kind;
    const bool uses_low_bits = model_type_is_textual(column->type) || kind == MODEL_TYPE_INT ||
                               kind == MODEL_TYPE_SMALLINT || kind == MODEL_TYPE_TINYINT;
    number ^= column->salt;
    return uses_low_bits ? number * 0x9e3779b97f4a7c15u : cli_stress_mix(number);
}

/* Returns the seed for the column's value in row `row` of partition `partition`. */
static uint64_t make_value_seed(const struct cli_stress_column *column, uint64_t partition,
                                uint64_t row)
{
    if (column->role == CLI_STRESS_PARTITION_KEY)
        return make_key_seed(column, partition);
    if (column->role == CLI_STRESS_CLUSTERING)
        return make_key_seed(column, row);
    return cli_stress_mix(partition ^ cli_stress_mix(row ^ column->salt));
}

int cli_stress_put_bind(const struct cli_stress_options *o, const struct cli_stress_column *column,
                        uint64_t partition, uint64_t row, struct base_buf *out)
{
    switch (column->role) {
    case CLI_STRESS_LIMIT:
        return put_number(10, 4, out);
    case CLI_STRESS_TTL:
        return put_number(86400, 4, out);
    case CLI_STRESS_TIMESTAMP:
        return put_number((uint64_t)node_wall_us(), 8, out);
    case CLI_STRESS_PARTITION_KEY:
    case CLI_STRESS_CLUSTERING:
    case CLI_STRESS_REGULAR:
        break;
    }
    return cli_stress_generate_value(
        column->type, make_value_seed(column, partition, row),
        column->role == CLI_STRESS_PARTITION_KEY ? o->key_size : o->value_size, out);
}
