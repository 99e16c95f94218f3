/* Key encoding and Murmur3 tokens. All stored keys compare with memcmp (docs/formats/keys.md).
 *
 * An encoded partition key (pkey) consists of:
 *  1. the token, as 8 big-endian bytes with the sign bit flipped;
 *  2. the serialized partition key, with each 0x00 written as 0x00 0xFF;
 *  3. the terminator 0x00 0x01.
 *
 * The encoded clustering key (ckey) of the static row is a single position byte. Any other ckey
 * has, for each component, a NEXT byte and the output of model_order_encode() (complemented in a
 * descending column), and ends with a position byte: BEFORE, AT or AFTER. A full key is a pkey
 * followed by a ckey. No pkey is a prefix of another.
 *
 * The serialized partition key has Cassandra's format. For a single column it is the value's bytes.
 * For a composite key, each column contributes a 2-byte big-endian length, its bytes and 0x00. The
 * token is the first half of Murmur3 (x64, 128 bits) with Cassandra's sign-extended tail bytes
 * (o.a.c.utils.MurmurHash). A hash of INT64_MIN is mapped to INT64_MAX; INT64_MIN is the token of
 * the empty key, which no partition has. */
#ifndef MODEL_TYPE_KEY_H
#define MODEL_TYPE_KEY_H

#include "model/type/type.h"

#define MODEL_COLUMNS_MAX 2000 /* per table; SQLite has the same limit for virtual tables */

/* The position bytes and component tags of a ckey, in sort order. */
enum model_key_byte {
    MODEL_KEY_STATIC = 0x08,          /* the entire ckey of the static row */
    MODEL_KEY_BEFORE = 0x10,          /* before every row with this prefix */
    MODEL_KEY_AT = 0x20,              /* the row with exactly this clustering */
    MODEL_KEY_NEXT_EMPTY = 0x2F,      /* an empty component, ascending: sorts first */
    MODEL_KEY_NEXT = 0x30,            /* a component follows */
    MODEL_KEY_NEXT_EMPTY_DESC = 0x31, /* an empty component, descending: sorts last */
    MODEL_KEY_AFTER = 0x40,           /* after every row with this prefix */
};

/* Cassandra's limit, in bytes, on a serialized partition key and on the sum of a row's clustering
 * values. It applies to the values that the client sent, not to their encoding. */
#define MODEL_KEY_LEN_MAX 65535
#define MODEL_PKEY_LEN_MAX (8 + 2 * MODEL_KEY_LEN_MAX + 2)
/* The limit on an encoded clustering key or slice bound. A bound may be longer than any row's
 * key. */
#define MODEL_CKEY_LEN_MAX (512 * 1024)

/* Returns LIMIT if `len`, the total length of a key's components, exceeds MODEL_KEY_LEN_MAX. This
 * is checked once, when a client's values become a key; stored keys are not checked again. */
BASE_MUST int model_key_check_length(size_t len, struct base_err *err);

/* Returns Cassandra's Murmur3 token for a serialized partition key. Throughout this file, `pk` is
 * such a serialized key, and `pkey` is the encoded key with its token. */
int64_t model_token(struct base_slice pk);
/* These encode and decode the 8-byte prefix of every key with a given token. */
void model_token_put(uint8_t out[8], int64_t token);
int64_t model_token_get(const uint8_t in[8]);
/* Splits the ring into `parts` equal ranges and returns range number `part` as (*after, *upto]. */
void model_token_get_subrange(unsigned part, unsigned parts, int64_t *after, int64_t *upto);

/* Appends the serialized partition key for `n` values: the value itself if `n` is 1, otherwise a
 * composite. Returns LIMIT if it exceeds MODEL_KEY_LEN_MAX, and INVALID for an empty single-column
 * key (Cassandra's "Key may not be empty"). */
BASE_MUST int model_pk_compose(const struct base_slice *values, size_t n, struct base_buf *out,
                               struct base_err *err);
/* Splits a serialized partition key into its values, which are borrowed from `pk`. `n` is the
 * table's number of partition key columns. Returns CORRUPT if the key is malformed. */
BASE_MUST int model_pk_split(struct base_slice pk, struct base_slice *values, size_t n,
                             struct base_err *err);
/* Appends the pkey for a serialized partition key. */
BASE_MUST int model_pkey_put(struct base_slice pk, struct base_buf *out);
/* Appends a position that sorts after all rows of the partition and before the next partition, at
 * which a scan can resume. (The pkey followed by 0x00 would not do: it sorts within the
 * partition.) */
BASE_MUST int model_pkey_put_after(struct base_slice pkey, struct base_buf *out);
/* Returns the length of the pkey at the start of `key`, including its terminator, or 0 if `key`
 * does not start with one. */
size_t model_pkey_len(struct base_slice key);
/* Returns whether untrusted bytes are exactly one pkey of a valid length. */
static inline bool model_pkey_is_valid(struct base_slice pkey)
{
    return pkey.len > 0 && pkey.len <= MODEL_PKEY_LEN_MAX && model_pkey_len(pkey) == pkey.len;
}
/* Appends the serialized partition key contained in a pkey. Returns CORRUPT if it is malformed. */
BASE_MUST int model_pkey_decode(struct base_slice pkey, struct base_buf *pk, struct base_err *err);
/* Sets *value to component `position` of a partition key with `n` components. The value points into
 * `scratch`, whose contents are replaced. Fails with CORRUPT, NOMEM or LIMIT. */
BASE_MUST int model_pkey_get_value(struct base_slice pkey, size_t n, size_t position,
                                   struct base_buf *scratch, struct base_slice *value,
                                   struct base_err *err);

/* Returns whether `type` is or contains a decimal. Equal values of such a type, such as 1.5 and
 * 1.50, are one clustering key but different partition keys. */
bool model_key_contains_decimal(const struct model_type *type);

/* Appends one clustering component, including its NEXT byte. `value` may be empty. Clears *exact if
 * decoding would not reproduce the same bytes, and never sets it, so one flag can serve a whole
 * clustering. Returns INVALID for an invalid value and LIMIT if `out` would exceed its limit. */
BASE_MUST int model_ckey_put(const struct model_type *type, bool descending,
                             struct base_slice value, struct base_buf *out, bool *exact,
                             struct base_err *err);
/* Like model_ckey_put(), but for a lookup position or slice bound, which may be longer than any
 * row's key. Omits trailing bytes that cannot affect the comparison with a row. `from` is the
 * offset in `out` at which the ckey starts. */
BASE_MUST int model_ckey_put_bound(const struct model_type *type, bool descending,
                                   struct base_slice value, size_t from, struct base_buf *out,
                                   struct base_err *err);
/* Returns whether `ckey` has a valid length and the position of a row (`is_row`) or of a bound. Its
 * components are not decoded, because that requires the schema. */
static inline bool model_ckey_is_valid(struct base_slice ckey, bool is_row)
{
    if (ckey.len == 0 || ckey.len > MODEL_CKEY_LEN_MAX)
        return false;
    const uint8_t end = ckey.data[ckey.len - 1];
    return is_row ? end == MODEL_KEY_AT : end == MODEL_KEY_BEFORE || end == MODEL_KEY_AFTER;
}
/* A position is a ckey that lies between rows, or one of these two, which lie before and after all
 * rows. Positions compare with memcmp. */
extern const struct base_slice model_position_first, model_position_last;
static inline bool model_position_is_valid(struct base_slice position)
{
    return model_ckey_is_valid(position, false) ||
           base_slice_equal(position, model_position_first) ||
           base_slice_equal(position, model_position_last);
}
/* Replaces the contents of `out` with `key`, which is not empty. If that is the key of a row, the
 * result is the position on one `side` of the row, MODEL_KEY_BEFORE or MODEL_KEY_AFTER. Returns
 * false if `out` cannot grow. */
BASE_MUST bool model_position_set(struct base_buf *out, struct base_slice key, uint8_t side);
/* Replaces the contents of `out` with a partition key followed by a clustering key. */
BASE_MUST static inline int model_row_key_set(struct base_buf *out, struct base_slice pkey,
                                              struct base_slice ckey)
{
    BASE_TRY(base_buf_set(out, pkey));
    return base_buf_put_slice(out, ckey);
}
/* Returns the number of tokens in the range (after, upto]. */
static inline uint64_t model_count_tokens(int64_t after, int64_t upto)
{
    return (uint64_t)upto - (uint64_t)after;
}
/* Appends the position byte that ends a ckey. */
BASE_MUST static inline int model_ckey_end(enum model_key_byte position, struct base_buf *out)
{
    return base_buf_put_u8(out, (uint8_t)position);
}
/* Decodes the next component of a ckey and appends its value to `out`, or sets *empty if it is the
 * empty value. At the end of the key, sets *position to the position byte and appends nothing;
 * otherwise *position is 0. Returns CORRUPT if the key is malformed. */
BASE_MUST int model_ckey_get(const struct model_type *type, bool descending, struct base_reader *in,
                             struct base_buf *out, bool *empty, uint8_t *position,
                             struct base_err *err);
/* Decodes the first component of a ckey if it is a bigint or an int, as an inline fast path.
 * Returns false for any other or a corrupt component; the caller must then use model_ckey_get(). */
static inline bool model_ckey_first_integer(const struct model_type *type, bool descending,
                                            struct base_slice ckey, int64_t *out)
{
    if (type->kind == MODEL_TYPE_BIGINT && ckey.len >= 10 && ckey.data[0] == MODEL_KEY_NEXT) {
        uint64_t v = base_get_be64(ckey.data + 1);
        *out = (int64_t)((descending ? ~v : v) ^ (uint64_t)1 << 63);
        return true;
    }
    if (type->kind == MODEL_TYPE_INT && ckey.len >= 6 && ckey.data[0] == MODEL_KEY_NEXT) {
        uint32_t v = base_get_be32(ckey.data + 1);
        *out = (int32_t)((descending ? ~v : v) ^ (uint32_t)1 << 31);
        return true;
    }
    return false;
}

#endif
