/* Encoding of vectors of strings (strings.h).
 *
 * The encodings that apply are tried in turn, the most promising first, until one is good enough.
 * Each attempt appends to the output, and is kept only if it is the shortest so far. An encoder
 * that does not apply appends nothing. */
#include "model/columnar/strings.h"

enum {
    DICTIONARY_SLOTS = 256, /* twice the greatest number of entries */
    MATCH_LEN = 3,          /* bytes in which LZ4 encodes a repetition */
    CORRECTION_MAX = 2,     /* units in the last place by which a value may miss its decimal */
};

struct input {
    const struct base_slice *strings;
    size_t count;
    bool is_present[MODEL_COLUMNAR_ROWS_MAX];
    struct base_slice first; /* the first string that is present, or an empty one */
    bool has_one_length;
};

/* Appends a vector, and sets *numbers_count to its number of vectors of numbers. */
typedef int encoder(struct base_buf *out, const struct input *in, size_t *numbers_count);

static int put_present_numbers(struct base_buf *out, const struct input *in, uint64_t *numbers)
{
    model_numbers_fill_gaps(numbers, in->is_present, in->count);
    return model_numbers_put(out, numbers, in->count);
}

/* PLAIN and DICTIONARY. */

static int put_concatenation(struct base_buf *out, const struct base_slice *strings, size_t count)
{
    uint64_t ends[MODEL_COLUMNAR_ROWS_MAX] = {0}, end = 0;
    for (size_t i = 0; i < count; i++)
        ends[i] = end += strings[i].len;
    BASE_TRY(end <= UINT32_MAX ? model_numbers_put(out, ends, count) : BASE_E_LIMIT);
    for (size_t i = 0; i < count; i++)
        BASE_TRY(base_buf_put_slice(out, strings[i]));
    return BASE_OK;
}

static int put_plain(struct base_buf *out, const struct input *in, size_t *numbers_count)
{
    BASE_TRY(base_buf_put_u8(out, MODEL_STRINGS_PLAIN));
    *numbers_count = 1;
    return put_concatenation(out, in->strings, in->count);
}

/* Returns the slot at which the search for a string begins. Collisions cost little, because the
 * table is small, so only the ends of a long string are hashed. */
static size_t get_home_slot(struct base_slice s)
{
    uint64_t hash = s.len;
    if (s.len >= sizeof hash)
        hash += base_get_le64(s.data) * 31 + base_get_le64(s.data + s.len - sizeof hash);
    else
        for (size_t i = 0; i < s.len; i++)
            hash = hash << 8 | s.data[i];
    return (size_t)((hash ^ hash >> 32) * UINT64_C(0x9e3779b97f4a7c15) >> 32) % DICTIONARY_SLOTS;
}

static int put_dictionary(struct base_buf *out, const struct input *in, size_t *numbers_count)
{
    struct base_slice entries[DICTIONARY_SLOTS / 2];
    uint8_t slots[DICTIONARY_SLOTS] = {0}; /* a code plus one, or 0 if free */
    uint64_t codes[MODEL_COLUMNAR_ROWS_MAX];
    size_t entry_count = 0;

    for (size_t i = 0; i < in->count; i++) {
        if (!in->is_present[i])
            continue;
        size_t slot = get_home_slot(in->strings[i]);
        while (slots[slot] && !base_slice_equal(entries[slots[slot] - 1], in->strings[i]))
            slot = (slot + 1) % DICTIONARY_SLOTS;
        if (!slots[slot]) {
            if (entry_count == BASE_COUNT(entries) || entry_count > in->count / 2)
                return BASE_OK;
            entries[entry_count++] = in->strings[i];
            slots[slot] = (uint8_t)entry_count;
        }
        codes[i] = slots[slot] - 1u;
    }

    if (entry_count == 0)
        return BASE_OK;
    BASE_TRY(base_buf_put_u8(out, MODEL_STRINGS_DICTIONARY));
    BASE_TRY(base_buf_put_varint(out, entry_count));
    BASE_TRY(put_concatenation(out, entries, entry_count));
    *numbers_count = 2;
    return put_present_numbers(out, in, codes);
}

/* FIXED. */

/* Returns a - b for numbers of `len` bytes, as the signed difference of the least magnitude. */
static inline int64_t subtract(uint64_t a, uint64_t b, size_t len)
{
    return model_strings_get_signed((a - b) << (64 - 8 * len), len);
}

/* Sets `lanes` to the offsets and lengths of the runs of bytes that differ among the strings. A
 * long run is cut from its end, where a number ends. Returns the number of lanes. */
static size_t find_lanes(const struct input *in, uint8_t lanes[2 * MODEL_STRINGS_FIXED_LEN_MAX])
{
    uint8_t differences[MODEL_STRINGS_FIXED_LEN_MAX] = {0};
    size_t count = 0;
    for (size_t i = 0; i < in->count; i++)
        for (size_t k = 0; k < in->strings[i].len; k++)
            differences[k] |= in->strings[i].data[k] ^ in->first.data[k];
    for (size_t end = in->first.len, begin; end > 0; end = begin < end ? begin : end - 1) {
        for (begin = end; begin > 0 && differences[begin - 1] && end - begin < sizeof(uint64_t);)
            begin--;
        if (begin < end) {
            lanes[2 * count] = (uint8_t)begin;
            lanes[2 * count++ + 1] = (uint8_t)(end - begin);
        }
    }
    return count;
}

/* Appends a lane's numbers. Each is taken relative to the first, so that signed numbers of fewer
 * than 8 bytes stay close together when they cross zero. Only a lane's own bytes are decoded. */
static int put_lane(struct base_buf *out, const struct input *in, size_t offset, size_t len)
{
    uint64_t numbers[MODEL_COLUMNAR_ROWS_MAX];
    const uint64_t first = base_get_be(in->first.data + offset, len);
    for (size_t i = 0; i < in->count; i++)
        if (in->is_present[i])
            numbers[i] = first + (uint64_t)subtract(base_get_be(in->strings[i].data + offset, len),
                                                    first, len);
    return put_present_numbers(out, in, numbers);
}

/* Estimates what a general compressor makes of the PLAIN encoding, if all it finds is the prefix
 * that each string shares with the one before. */
static size_t estimate_compressed_len(const struct input *in)
{
    const uint8_t *previous = in->first.data;
    size_t len = in->first.len;
    for (size_t i = 0; i < in->count; i++) {
        size_t shared = 0;
        while (shared < in->strings[i].len && in->strings[i].data[shared] == previous[shared])
            shared++;
        len += in->strings[i].len - shared + MATCH_LEN;
        previous = in->is_present[i] ? in->strings[i].data : previous;
    }
    return len;
}

static int put_fixed(struct base_buf *out, const struct input *in, size_t *numbers_count)
{
    uint8_t common[MODEL_STRINGS_FIXED_LEN_MAX], lanes[2 * MODEL_STRINGS_FIXED_LEN_MAX];
    if (!in->has_one_length || in->first.len > sizeof common)
        return BASE_OK;

    const size_t lane_count = find_lanes(in, lanes);
    if (lane_count > MODEL_STRINGS_LANES_MAX)
        return BASE_OK;

    /* The template holds the bytes that all strings share, with zeros in the lanes. */
    memcpy(common, in->first.data, in->first.len);
    for (size_t k = 0; k < lane_count; k++)
        memset(common + lanes[2 * k], 0, lanes[2 * k + 1]);

    const size_t start = out->len;
    BASE_TRY(base_buf_put_u8(out, MODEL_STRINGS_FIXED));
    BASE_TRY(base_buf_put_bytes(out, base_slice(common, in->first.len)));
    BASE_TRY(base_buf_put_u8(out, (uint8_t)lane_count));
    BASE_TRY(base_buf_put(out, lanes, 2 * lane_count));
    for (size_t k = 0; k < lane_count; k++)
        BASE_TRY(put_lane(out, in, lanes[2 * k], lanes[2 * k + 1]));

    /* Packing hides repetitions, such as those of a UUID at the start of consecutive keys. */
    if (lane_count > 1 && out->len - start > 2 * MATCH_LEN * in->count + sizeof common &&
        out->len - start > estimate_compressed_len(in))
        out->len = start;
    *numbers_count = lane_count;
    return BASE_OK;
}

/* DECIMAL. */

static inline int64_t get_correction(struct base_slice s, uint64_t integer, size_t exponent)
{
    return subtract(s.len == sizeof(double) ? base_get_be64(s.data) : base_get_be32(s.data),
                    model_strings_get_decimal_bits(integer, exponent, s.len), s.len);
}

/* Returns whether the float or double `s` is nearly *integer / 10^exponent. A small integer looks
 * like a double that is nearly zero, so only zero itself counts as zero. */
static inline bool fit_decimal(struct base_slice s, size_t exponent, uint64_t *integer,
                               uint64_t *correction)
{
    const double value = model_strings_get_real(s.data, s.len);
    const double scaled = value * model_strings_powers[exponent];
    const double limit = s.len == sizeof(double) ? 0x1p46 : 0x1p21; /* leaves 7 or 3 bits to save */
    if (!(scaled > -limit && scaled < limit))
        return false;
    *integer = (uint64_t)(int64_t)(scaled + (scaled < 0 ? -0.5 : 0.5));
    *correction = (uint64_t)get_correction(s, *integer, exponent);
    return *integer == 0 ? value == 0 : *correction + CORRECTION_MAX <= 2 * CORRECTION_MAX;
}

/* Finds the least exponent that suits nearly all strings, with the integers and corrections of
 * those. Returns false if there is none. */
static bool find_exponent(const struct input *in, size_t *exponent, bool *fits, uint64_t *integers,
                          uint64_t *corrections)
{
    size_t misfits = 0, stale_count = 0; /* the first strings were fitted with a lower exponent */
    bool has_nonzero = false;
    *exponent = 0;

    for (size_t i = 0; i < in->count; i++) {
        size_t e = *exponent;
        while (in->is_present[i] && e <= MODEL_STRINGS_EXPONENT_MAX &&
               !fit_decimal(in->strings[i], e, &integers[i], &corrections[i]))
            e++;
        fits[i] = in->is_present[i] && e <= MODEL_STRINGS_EXPONENT_MAX;
        if (in->is_present[i] && !fits[i] && ++misfits > 2 + i / 8)
            return false;

        has_nonzero |= fits[i] && integers[i] != 0;
        if (fits[i] && e > *exponent) {
            *exponent = e;
            stale_count = i;
        }
    }

    for (size_t i = 0; i < stale_count; i++)
        fits[i] = fits[i] && fit_decimal(in->strings[i], *exponent, &integers[i], &corrections[i]);
    return has_nonzero;
}

static int put_decimal(struct base_buf *out, const struct input *in, size_t *numbers_count)
{
    uint64_t integers[MODEL_COLUMNAR_ROWS_MAX], corrections[MODEL_COLUMNAR_ROWS_MAX];
    bool fits[MODEL_COLUMNAR_ROWS_MAX];
    size_t exponent, model = 0;
    const size_t len = in->first.len;

    if (!in->has_one_length || (len != sizeof(float) && len != sizeof(double)) ||
        !find_exponent(in, &exponent, fits, integers, corrections))
        return BASE_OK;

    while (!fits[model])
        model++;
    /* Equal misfits, such as NaN, get equal corrections, which then need a single bit. */
    for (size_t i = 0; i < in->count; i++) {
        if (fits[i] || !in->is_present[i])
            continue;
        integers[i] = integers[model];
        corrections[i] = (uint64_t)get_correction(in->strings[i], integers[i], exponent);
    }

    const uint8_t header[] = {MODEL_STRINGS_DECIMAL, (uint8_t)len, (uint8_t)exponent};
    BASE_TRY(base_buf_put(out, header, sizeof header));
    BASE_TRY(put_present_numbers(out, in, integers));
    *numbers_count = 2;
    return put_present_numbers(out, in, corrections);
}

/* Choosing. */

static void describe_input(struct input *in, const struct base_slice *strings, size_t count)
{
    in->strings = strings;
    in->count = count;
    in->has_one_length = true;
    const struct base_slice *first = NULL;
    for (size_t i = 0; i < count; i++) {
        in->is_present[i] = strings[i].data != NULL;
        first = !first && in->is_present[i] ? &strings[i] : first;
        in->has_one_length &= !in->is_present[i] || strings[i].len == first->len;
    }
    in->first = first ? *first : BASE_SLICE_LIT("");
}

int model_strings_put(struct base_buf *out, const struct base_slice *strings, size_t count,
                      size_t *numbers_count)
{
    /* An encoder is skipped if the best attempt so far takes at most this many bits per string. */
    static const struct {
        encoder *put;
        size_t enough_bits;
    } encoders[] = {{put_decimal, 0}, {put_fixed, 16}, {put_dictionary, 12}, {put_plain, SIZE_MAX}};

    BASE_ASSERT(count >= 1 && count <= MODEL_COLUMNAR_ROWS_MAX);
    struct input in;
    const size_t start = out->len;
    size_t best_len = 0, best_numbers_count = 0;
    describe_input(&in, strings, count);
    for (size_t k = 0; k < BASE_COUNT(encoders); k++) {
        size_t attempt_numbers_count = 0;
        if (best_len > 0 && best_len * 8 / count <= encoders[k].enough_bits)
            continue;

        BASE_TRY(encoders[k].put(out, &in, &attempt_numbers_count));

        /* Each attempt is appended after the best one so far, and replaces it if it is shorter. */
        const size_t len = out->len - start - best_len;
        if (len > 0 && (best_len == 0 || len < best_len)) {
            memmove(out->data + start, out->data + start + best_len, len);
            best_len = len;
            best_numbers_count = attempt_numbers_count;
        }
        out->len = start + best_len;
    }
    BASE_ASSERT(best_len > 0); /* PLAIN always applies */
    *numbers_count += best_numbers_count;
    return BASE_OK;
}
