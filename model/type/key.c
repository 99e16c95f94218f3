/* Key encoding: token-prefixed partition keys, and clustering keys made of order-preserving
 * components. `pk` is a partition key in Cassandra's serialized form, `pkey` is its token followed
 * by its escaped bytes, and `ckey` is an encoded clustering key.
 *
 * Invariants:
 *  1. A function that fails leaves the length of `out` unchanged.
 *  2. Escaped bytes end with 00 01 and otherwise contain 00 only as 00 FF, so no pkey is a prefix
 *     of another.
 *  3. The NEXT, EMPTY and position bytes are never complemented; only the bytes after NEXT are. */
#include "model/type/key.h"
#include "model/type/kind.h"

#include <stdlib.h>

/* The maximum length of a row's ckey. Encoding expands the values by a factor of at most 5/2; the
 * worst case is a vector of texts that each hold one zero byte. Each column also has an overhead of
 * at most 5 bytes. */
#define CKEY_OF_ROW_MAX (MODEL_KEY_LEN_MAX * 5 / 2 + 5 * MODEL_COLUMNS_MAX)
_Static_assert(CKEY_OF_ROW_MAX + 2 * MODEL_KEY_LEN_MAX + 16 < MODEL_CKEY_LEN_MAX,
               "BASE_CKEY_LEN_MAX must fit a row key plus an over-long text bound");

/* The token hash is Cassandra's Murmur3 (o.a.c.utils.MurmurHash.hash3_x64_128, seed 0, first half).
 *
 * It differs from standard MurmurHash3 x64 128 in that the tail bytes (the last len % 16) are
 * sign-extended. This can never be fixed, because drivers route requests by the same token. */

static inline uint64_t rotl(uint64_t v, unsigned by)
{
    return v << by | v >> (64 - by);
}

static inline uint64_t fmix(uint64_t k)
{
    k ^= k >> 33;
    k *= 0xff51afd7ed558ccdULL;
    k ^= k >> 33;
    k *= 0xc4ceb9fe1a85ec53ULL;
    return k ^ k >> 33;
}

static const uint64_t C1 = 0x87c37b91114253d5ULL, C2 = 0x4cf5ad432745937fULL;

static inline uint64_t mix1(uint64_t k)
{
    return rotl(k * C1, 31) * C2;
}

static inline uint64_t mix2(uint64_t k)
{
    return rotl(k * C2, 33) * C1;
}

/* Combines 1 to 8 tail bytes in little-endian order. Each is sign-extended before it is shifted and
 * XORed in, so a byte of the result is inverted if an odd number of lower ones are negative. */
static inline uint64_t load_signed_tail(const uint8_t *p, size_t n)
{
    uint64_t k;
    if (n >= 4)
        k = base_get_le32(p) | (uint64_t)base_get_le32(p + n - 4) << (8 * (n - 4));
    else
        k = p[0] | (uint64_t)p[n / 2] << (8 * (n / 2)) | (uint64_t)p[n - 1] << (8 * (n - 1));

    const uint64_t ones = UINT64_C(0x0101010101010101);
    const uint64_t negative_below = (k >> 7 & ones) * (ones << 8);
    return k ^ (negative_below & ones) * 0xFF;
}

int64_t model_token(struct base_slice pk)
{
    uint64_t h1 = 0, h2 = 0;
    const uint8_t *p = pk.data;
    size_t left = pk.len;
    if (left == 0)
        return INT64_MIN; /* not a valid key, but token('') needs it */

    for (; left >= 16; p += 16, left -= 16) {
        h1 ^= mix1(base_get_le64(p));
        h1 = (rotl(h1, 27) + h2) * 5 + 0x52dce729;
        h2 ^= mix2(base_get_le64(p + 8));
        h2 = (rotl(h2, 31) + h1) * 5 + 0x38495ab5;
    }

    if (left > 8)
        h2 ^= mix2(load_signed_tail(p + 8, left - 8));
    if (left)
        h1 ^= mix1(load_signed_tail(p, left < 8 ? left : 8));

    h1 ^= pk.len;
    h2 ^= pk.len;
    h1 += h2;
    h2 += h1;
    h1 = fmix(h1);
    h2 = fmix(h2);
    int64_t token = (int64_t)(h1 + h2);
    return token == INT64_MIN ? INT64_MAX : token; /* INT64_MIN is reserved as the ring's bound */
}

/* Keys. */

void model_token_put(uint8_t out[8], int64_t token)
{
    base_put_be64(out, (uint64_t)token ^ (1ULL << 63));
}

int64_t model_token_get(const uint8_t in[8])
{
    return (int64_t)(base_get_be64(in) ^ (1ULL << 63));
}

void model_token_get_subrange(unsigned part, unsigned parts, int64_t *after, int64_t *upto)
{
    const uint64_t width = UINT64_MAX / parts + 1;
    BASE_ASSERT(part < parts);
    *after = (int64_t)((uint64_t)INT64_MIN + part * width);
    *upto = part + 1 < parts ? (int64_t)((uint64_t)INT64_MIN + (part + 1) * width) : INT64_MAX;
}

int model_key_check_length(size_t len, struct base_err *err)
{
    if (BASE_LIKELY(len <= MODEL_KEY_LEN_MAX))
        return BASE_OK;
    return base_err_set(err, BASE_E_LIMIT, "Key length of %zu is longer than maximum of %d", len,
                        MODEL_KEY_LEN_MAX);
}

int model_pk_compose(const struct base_slice *values, size_t n, struct base_buf *out,
                     struct base_err *err)
{
    BASE_ASSERT(n > 0);

    size_t len = 0;
    for (size_t i = 0; i < n; i++)
        len += n > 1 ? values[i].len + 3 : values[i].len;
    if (len == 0)
        return base_err_set(err, BASE_E_INVALID, "Key may not be empty");
    BASE_TRY(model_key_check_length(len, err));

    BASE_TRY(base_err_explain(err, base_buf_reserve(out, len), "partition key"));
    uint8_t *p = out->data + out->len;
    for (size_t i = 0; i < n; i++) {
        if (n > 1) {
            base_put_be16(p, (uint16_t)values[i].len);
            p += 2;
        }
        if (values[i].len)
            memcpy(p, values[i].data, values[i].len);
        p += values[i].len;
        if (n > 1)
            *p++ = 0;
    }
    out->len += len;
    return BASE_OK;
}

int model_pk_split(struct base_slice pk, struct base_slice *values, size_t n, struct base_err *err)
{
    BASE_ASSERT(n > 0);
    if (n == 1) {
        values[0] = pk;
        return BASE_OK;
    }

    struct base_reader r = base_reader(pk);
    for (size_t i = 0; i < n; i++) {
        struct base_slice len;
        uint8_t end = 1;
        if (!base_get_raw(&r, 2, &len) || !base_get_raw(&r, base_get_be16(len.data), &values[i]) ||
            !base_get_u8(&r, &end) || end != 0) {
            memset(values, 0, n * sizeof *values);
            return base_err_set(err, BASE_E_CORRUPT,
                                "corrupt partition key: component %zu of %zu is truncated or has "
                                "an invalid terminator",
                                i + 1, n);
        }
    }

    if (base_reader_left(&r)) {
        memset(values, 0, n * sizeof *values);
        return base_err_set(err, BASE_E_CORRUPT,
                            "corrupt partition key: %zu unexpected bytes after component %zu",
                            base_reader_left(&r), n);
    }
    return BASE_OK;
}

int model_pkey_put(struct base_slice pk, struct base_buf *out)
{
    BASE_TRY(base_buf_reserve(out, 8 + 2 * pk.len + 2));
    uint8_t *p = out->data + out->len;
    model_token_put(p, model_token(pk));
    p = modeli_escape(p + 8, pk);
    out->len = (size_t)(p - out->data);
    return BASE_OK;
}

int model_pkey_put_after(struct base_slice pkey, struct base_buf *out)
{
    BASE_TRY(base_buf_put_slice(out, pkey));
    out->data[out->len - 1]++; /* increment the terminator */
    return BASE_OK;
}

size_t model_pkey_len(struct base_slice key)
{
    if (key.len < 10)
        return 0;
    const uint8_t *p = key.data + 8, *end = key.data + key.len;
    while ((p = memchr(p, 0, (size_t)(end - p))) && p + 1 < end) {
        if (p[1] == 0x01)
            return (size_t)(p + 2 - key.data);
        if (p[1] != 0xFF)
            return 0;
        p += 2;
    }
    return 0;
}

int model_pkey_decode(struct base_slice pkey, struct base_buf *pk, struct base_err *err)
{
    size_t start = pk->len;
    struct base_reader r = base_reader(pkey);
    struct base_slice token;
    int rc = base_get_raw(&r, 8, &token) ? modeli_unescape(&r, false, pk) : BASE_E_CORRUPT;
    if (rc == BASE_OK && base_reader_left(&r))
        rc = BASE_E_CORRUPT;
    if (rc == BASE_OK)
        return BASE_OK;
    pk->len = start;
    if (rc == BASE_E_CORRUPT)
        return base_err_set(err, rc, "corrupt partition key (%zu bytes)", pkey.len);
    return base_err_explain(err, rc, "partition key");
}

int model_pkey_get_value(struct base_slice pkey, size_t n, size_t position,
                         struct base_buf *scratch, struct base_slice *value, struct base_err *err)
{
    struct base_slice inline_values[8], *values = inline_values;
    base_buf_reset(scratch);
    BASE_TRY(model_pkey_decode(pkey, scratch, err));
    if (n > BASE_COUNT(inline_values) && !(values = calloc(n, sizeof *values)))
        return base_err_no_memory(err, "split partition key");

    const int rc = model_pk_split(base_buf_view(scratch), values, n, err);
    if (rc == BASE_OK)
        *value = values[position];
    if (values != inline_values)
        free(values);
    return rc;
}

/* Encodes a bigint, timestamp, int or string as a fast path around model_order_encode(). Returns
 * false without writing anything for other components or if out of memory. */
static inline bool put_component_fast(enum model_type_kind kind, bool descending,
                                      struct base_slice value, struct base_buf *out)
{
    const uint64_t flip = descending ? UINT64_MAX : 0;
    switch (kind) {
    case MODEL_TYPE_BIGINT:
    case MODEL_TYPE_TIMESTAMP:
        if (value.len != 8 || base_buf_reserve(out, 9) != BASE_OK)
            return false;
        out->data[out->len] = MODEL_KEY_NEXT;
        base_put_be64(out->data + out->len + 1, base_get_be64(value.data) ^ 1ULL << 63 ^ flip);
        out->len += 9;
        return true;

    case MODEL_TYPE_INT:
        if (value.len != 4 || base_buf_reserve(out, 5) != BASE_OK)
            return false;
        out->data[out->len] = MODEL_KEY_NEXT;
        base_put_be32(out->data + out->len + 1,
                      base_get_be32(value.data) ^ 1U << 31 ^ (uint32_t)flip);
        out->len += 5;
        return true;

    case MODEL_TYPE_TEXT:
    case MODEL_TYPE_ASCII:
    case MODEL_TYPE_BLOB:
        if (value.len == 0 || value.len > 4096 || descending ||
            base_buf_reserve(out, 3 + 2 * value.len) != BASE_OK)
            return false;
        out->data[out->len] = MODEL_KEY_NEXT;
        out->len = (size_t)(modeli_escape(out->data + out->len + 1, value) - out->data);
        return true;
    default:
        return false;
    }
}

int model_ckey_put(const struct model_type *type, bool descending, struct base_slice value,
                   struct base_buf *out, bool *exact, struct base_err *err)
{
    if (BASE_LIKELY(put_component_fast(type->kind, descending, value, out)))
        return BASE_OK;

    size_t start = out->len;
    const bool is_empty = value.len == 0 && modeli_type_has_empty(type);
    const uint8_t empty_tag = descending ? MODEL_KEY_NEXT_EMPTY_DESC : MODEL_KEY_NEXT_EMPTY;
    int rc = base_buf_put_u8(out, is_empty ? empty_tag : MODEL_KEY_NEXT);
    if (rc != BASE_OK || is_empty)
        return base_err_explain(err, rc, "clustering key");

    bool own_exact;
    rc = model_order_encode(type, value, out, &own_exact, err);
    if (rc != BASE_OK) {
        out->len = start;
        return rc == BASE_E_CORRUPT ? base_err_wrap(err, BASE_E_INVALID, "clustering value") : rc;
    }
    if (!own_exact && exact)
        *exact = false;

    for (size_t i = start + 1; descending && i < out->len; i++)
        out->data[i] = (uint8_t)~out->data[i];
    return BASE_OK;
}

/* No row has a component longer than MODEL_KEY_LEN_MAX, so a longer text or blob can be truncated
 * just beyond that length without changing any comparison with a row. Text is cut at a UTF-8
 * character boundary. */
int model_ckey_put_bound(const struct model_type *type, bool descending, struct base_slice value,
                         size_t from, struct base_buf *out, struct base_err *err)
{
    size_t start = out->len;
    bool exact = true, is_text = model_type_is_textual(type);
    if (start - from > CKEY_OF_ROW_MAX) /* longer than any row's key: ignore the rest */
        return BASE_OK;
    if (value.len > MODEL_KEY_LEN_MAX && (is_text || type->kind == MODEL_TYPE_BLOB)) {
        size_t len = MODEL_KEY_LEN_MAX + 1;
        while (is_text && len < value.len && (value.data[len] & 0xC0) == 0x80)
            len++;
        value.len = len;
    }
    BASE_TRY(model_ckey_put(type, descending, value, out, &exact, err));
    if (out->len - from < MODEL_CKEY_LEN_MAX)
        return BASE_OK;
    out->len = start;
    return base_err_set(err, BASE_E_LIMIT,
                        "clustering value of %zu bytes is too long to use in a lookup", value.len);
}

/* Decodes a string whose encoding is just its bytes and the terminator. Returns false if it
 * contains 00, or is text that is not ASCII. */
static bool get_string_fast(enum model_type_kind kind, struct base_reader *in, struct base_buf *out)
{
    const uint8_t *zero = memchr(in->next, 0, base_reader_left(in));
    if (!zero || zero == in->next || in->end - zero < 2 || zero[1] != 0x01)
        return false;
    struct base_slice text = base_slice(in->next, (size_t)(zero - in->next));
    if ((kind != MODEL_TYPE_BLOB && !base_ascii_valid(text)) ||
        base_buf_put_slice(out, text) != BASE_OK)
        return false;
    in->next = zero + 2;
    return true;
}

/* Decodes a component as the counterpart of put_component_fast(). The reader must be just after the
 * NEXT byte. */
static inline bool get_component_fast(enum model_type_kind kind, bool descending,
                                      struct base_reader *in, struct base_buf *out)
{
    const uint64_t flip = descending ? UINT64_MAX : 0;
    switch (kind) {
    case MODEL_TYPE_BIGINT:
    case MODEL_TYPE_TIMESTAMP:
        if (base_reader_left(in) < 8 || base_buf_reserve(out, 8) != BASE_OK)
            return false;
        base_put_be64(out->data + out->len, base_get_be64(in->next) ^ 1ULL << 63 ^ flip);
        out->len += 8;
        in->next += 8;
        return true;

    case MODEL_TYPE_INT:
        if (base_reader_left(in) < 4 || base_buf_reserve(out, 4) != BASE_OK)
            return false;
        base_put_be32(out->data + out->len, base_get_be32(in->next) ^ 1U << 31 ^ (uint32_t)flip);
        out->len += 4;
        in->next += 4;
        return true;

    case MODEL_TYPE_TEXT:
    case MODEL_TYPE_ASCII:
    case MODEL_TYPE_BLOB:
        return !descending && get_string_fast(kind, in, out);
    default:
        return false;
    }
}

int model_ckey_get(const struct model_type *type, bool descending, struct base_reader *in,
                   struct base_buf *out, bool *empty, uint8_t *position, struct base_err *err)
{
    uint8_t byte;
    *empty = false;
    *position = 0;
    if (!base_get_u8(in, &byte))
        return base_err_set(err, BASE_E_CORRUPT, "corrupt clustering key: missing position byte");

    switch (byte) {
    case MODEL_KEY_NEXT:
        if (get_component_fast(type->kind, descending, in, out))
            return BASE_OK;
        return model_order_decode(type, in, descending, out, err);
    case MODEL_KEY_NEXT_EMPTY:
    case MODEL_KEY_NEXT_EMPTY_DESC:
        if ((byte == MODEL_KEY_NEXT_EMPTY_DESC) != descending)
            break;
        *empty = true;
        return BASE_OK;
    case MODEL_KEY_STATIC:
    case MODEL_KEY_BEFORE:
    case MODEL_KEY_AT:
    case MODEL_KEY_AFTER:
        *position = byte;
        return BASE_OK;
    default:
        break;
    }

    base_reader_fail(in);
    return base_err_set(err, BASE_E_CORRUPT,
                        "corrupt clustering key: unexpected byte 0x%02x, expected a component or "
                        "the end of the key",
                        byte);
}

bool model_key_contains_decimal(const struct model_type *type)
{
    bool found = type->kind == MODEL_TYPE_DECIMAL;
    for (size_t i = 0; i < type->param_count && !found; i++)
        found = model_key_contains_decimal(type->params[i]);
    return found;
}

/* Positions. */

const struct base_slice model_position_first = {(const uint8_t *)"\x00", 1};
const struct base_slice model_position_last = {(const uint8_t *)"\xff", 1};

bool model_position_set(struct base_buf *out, struct base_slice key, uint8_t side)
{
    if (base_buf_set(out, key) != BASE_OK)
        return false;
    if (out->data[out->len - 1] == MODEL_KEY_AT)
        out->data[out->len - 1] = side;
    return true;
}
