/* A vector of byte strings with constant-time access (docs/formats/columnar.md).
 *
 * The encoder knows no types. It picks an encoding by looking at the bytes, and every encoding
 * returns exactly the bytes that it was given. A parsed vector borrows from its encoded bytes and
 * from a pool of numbers, and may be read by any number of threads. */
#ifndef MODEL_COLUMNAR_STRINGS_H
#define MODEL_COLUMNAR_STRINGS_H

#include "model/columnar/numbers.h"

enum model_strings_encoding {
    MODEL_STRINGS_PLAIN = 1,      /* the strings, one after another, and their end offsets */
    MODEL_STRINGS_DICTIONARY = 2, /* the distinct strings as in PLAIN, and a code for each string */
    /* Strings of one length: their common bytes, and numbers for the runs of bytes that differ.
     * This suits integers, timestamps, UUIDs and keys that consist of those. */
    MODEL_STRINGS_FIXED = 3,
    /* Floats or doubles that have few decimal digits, as integers and a power of ten. The idea is
     * that of ALP (Afroozeh, Kuffo and Boncz, SIGMOD 2024). In place of its list of exceptions, a
     * second vector holds the difference between the bits of each value and of its quotient. */
    MODEL_STRINGS_DECIMAL = 4,
};

enum {
    MODEL_STRINGS_FIXED_LEN_MAX = 64,
    MODEL_STRINGS_LANES_MAX = 8,     /* runs of differing bytes in a FIXED vector */
    MODEL_STRINGS_EXPONENT_MAX = 12, /* of a DECIMAL vector */
    MODEL_STRINGS_SCRATCH_LEN = MODEL_STRINGS_FIXED_LEN_MAX + MODEL_COLUMNAR_PADDING,
};

struct model_strings {
    /* PLAIN: the ends. DICTIONARY: the ends and the codes. FIXED: one for each lane. DECIMAL: the
     * integers and the corrections. */
    const struct model_numbers *numbers;
    const uint8_t *bytes; /* the strings; for FIXED, the common bytes, with zeros in the lanes */
    const uint8_t *lanes; /* FIXED: the offset and the length of each lane, one byte each */
    uint32_t len_max;     /* length of the longest string; for FIXED and DECIMAL, of every string */
    uint8_t encoding;     /* enum model_strings_encoding */
    uint8_t lane_count, exponent;
};

/* Appends a vector of 1 to MODEL_COLUMNAR_ROWS_MAX strings, and adds the number of vectors of
 * numbers in it to *numbers_count. A string whose `data` is NULL will never be used, and reads back
 * as any string. Fails with NOMEM or LIMIT. */
BASE_MUST int model_strings_put(struct base_buf *out, const struct base_slice *strings,
                                size_t count, size_t *numbers_count);

/* Storage for parsed vectors of numbers: the unused part of an array. */
struct model_numbers_pool {
    struct model_numbers *next, *end;
};
/* Parses a vector of numbers into the pool. Returns NULL if it is truncated or the pool is full. */
const struct model_numbers *model_numbers_pool_parse(struct model_numbers_pool *pool,
                                                     struct base_reader *in, size_t count);

/* Reads a vector of `count` strings from untrusted bytes, and checks every offset and code, so that
 * the functions below need no checks. Returns false if it is malformed or the pool is full. */
BASE_MUST bool model_strings_parse(struct base_reader *in, size_t count,
                                   struct model_numbers_pool *pool, struct model_strings *out);

/* Returns how many vectors of numbers a parsed vector of strings has taken from the pool. */
static inline size_t model_strings_count_numbers(const struct model_strings *v)
{
    return v->encoding == MODEL_STRINGS_FIXED   ? v->lane_count
           : v->encoding == MODEL_STRINGS_PLAIN ? 1
                                                : 2;
}

/* Returns string i. It is in the encoded vector or in `scratch`, which must have
 * len_max + MODEL_COLUMNAR_PADDING or MODEL_STRINGS_SCRATCH_LEN bytes, whichever is less. */
struct base_slice model_strings_get(const struct model_strings *v, size_t i, uint8_t *scratch);
/* Sets out[0, end - begin) to the strings [begin, end). Some may be in `scratch`, whose contents
 * are replaced. Fails with NOMEM or LIMIT. */
BASE_MUST int model_strings_decode(const struct model_strings *v, size_t begin, size_t end,
                                   struct base_slice *out, struct base_buf *scratch);

/* These return inclusive bounds on the strings when they are read as big-endian signed integers, or
 * as IEEE 754 floats or doubles, none of which is then NaN. They return false if the encoding does
 * not reveal such bounds. */
bool model_strings_get_integer_bounds(const struct model_strings *v, int64_t *least,
                                      int64_t *greatest);
bool model_strings_get_real_bounds(const struct model_strings *v, double *least, double *greatest);

/* The powers of ten up to MODEL_STRINGS_EXPONENT_MAX, all of which are exact. */
extern const double model_strings_powers[MODEL_STRINGS_EXPONENT_MAX + 1];

/* Returns the bits of integer / 10^exponent as a float or a double, for a `len` of 4 or 8. IEEE 754
 * defines the result exactly, so it is the same on every machine. */
static inline uint64_t model_strings_get_decimal_bits(uint64_t integer, size_t exponent, size_t len)
{
    const union {
        double value;
        uint64_t bits;
    } wide = {(double)(int64_t)integer / model_strings_powers[exponent]};
    const union {
        float value;
        uint32_t bits;
    } narrow = {(float)wide.value};
    return len == sizeof wide ? wide.bits : narrow.bits;
}

/* Returns the big-endian float or double at `bytes`, for a `len` of 4 or 8. */
static inline double model_strings_get_real(const uint8_t *bytes, size_t len)
{
    const union {
        uint64_t bits;
        double value;
    } wide = {len == sizeof wide ? base_get_be64(bytes) : 0};
    const union {
        uint32_t bits;
        float value;
    } narrow = {base_get_be32(bytes)};
    return len == sizeof wide ? wide.value : (double)narrow.value;
}

/* Returns the signed number in the first `len` bytes, 1 to 8, of a big-endian word. */
static inline int64_t model_strings_get_signed(uint64_t word, size_t len)
{
    return (int64_t)word >> (64 - 8 * len);
}

/* The cases of model_strings_get(), for loops that have tested the encoding. A string of at most 8
 * bytes is assembled in a word, as the first bytes of its big-endian form. */

static inline struct base_slice model_strings_get_plain(const struct model_strings *v, size_t i)
{
    const size_t begin = i > 0 ? (size_t)model_numbers_get(v->numbers, i - 1) : 0;
    return (struct base_slice){v->bytes + begin, (size_t)model_numbers_get(v->numbers, i) - begin};
}

static inline struct base_slice model_strings_get_entry(const struct model_strings *v, size_t i)
{
    return model_strings_get_plain(v, (size_t)model_numbers_get(&v->numbers[1], i));
}

/* Returns `number` as the first bytes of a word, as many as lane k has. */
static inline uint64_t model_strings_get_lane_word(const struct model_strings *v, size_t k,
                                                   uint64_t number)
{
    return number << (64 - 8 * v->lanes[2 * k + 1]);
}

static inline uint64_t model_strings_get_fixed_word(const struct model_strings *v, size_t i)
{
    uint64_t word = base_get_be64(v->bytes);
    for (size_t k = 0; k < v->lane_count; k++)
        word |= model_strings_get_lane_word(v, k, model_numbers_get(&v->numbers[k], i)) >>
                8 * v->lanes[2 * k];
    return word;
}

static inline uint64_t model_strings_get_decimal_word(const struct model_strings *v, size_t i)
{
    const uint64_t bits =
        model_strings_get_decimal_bits(model_numbers_get(v->numbers, i), v->exponent, v->len_max);
    return (bits + model_numbers_get(&v->numbers[1], i)) << (64 - 8 * v->len_max);
}

#endif
