/* The duration type: months, days and nanoseconds, all with the same sign. They are serialized as
 * three zigzag-encoded Cassandra vints, in which the number of leading one bits in the first byte
 * is the number of bytes that follow. */
#include "model/type/kind.h"

#include "model/type/arith.h"

/* Serialization. */

int modeli_uvint_put(struct base_buf *out, uint64_t v)
{
    int bits = 64 - __builtin_clzll(v | 1), extra = (bits - 1) / 7;
    if (extra > 8)
        extra = 8;
    uint8_t bytes[9];
    for (int i = extra; i > 0; i--, v >>= 8)
        bytes[i] = (uint8_t)v;
    unsigned ones = 0xFF00u >> extra & 0xFFu;
    bytes[0] = (uint8_t)(extra == 8 ? ones : ones | v);
    return base_buf_put(out, bytes, (size_t)extra + 1);
}

bool modeli_uvint_get(struct base_reader *r, uint64_t *value)
{
    uint8_t first;
    struct base_slice rest;
    *value = 0;
    if (!base_get_u8(r, &first))
        return false;
    int extra = first == 0xFF ? 8 : __builtin_clz((uint32_t)(uint8_t)~first << 24);
    if (!base_get_raw(r, (size_t)extra, &rest))
        return false;
    uint64_t v = extra >= 7 ? 0 : first & (0xFFu >> (extra + 1));
    for (size_t i = 0; i < rest.len; i++)
        v = v << 8 | rest.data[i];
    *value = v;
    return true;
}

static bool get_vint(struct base_reader *r, int64_t *value)
{
    uint64_t v;
    bool ok = modeli_uvint_get(r, &v);
    *value = base_unzigzag(v);
    return ok;
}

bool model_duration_decode(struct base_slice value, struct model_duration *out)
{
    struct base_reader r = base_reader(value);
    int64_t months, days, ns;
    *out = (struct model_duration){0};
    if (!get_vint(&r, &months) || !get_vint(&r, &days) || !get_vint(&r, &ns) ||
        base_reader_left(&r))
        return false;
    if (months < INT32_MIN || months > INT32_MAX || days < INT32_MIN || days > INT32_MAX)
        return false;
    if ((months < 0 || days < 0 || ns < 0) && (months > 0 || days > 0 || ns > 0))
        return false;
    *out = (struct model_duration){(int32_t)months, (int32_t)days, ns};
    return true;
}

int model_duration_encode(const struct model_duration *duration, struct base_buf *out)
{
    size_t start = out->len;
    base_buf_record(out, modeli_uvint_put(out, base_zigzag(duration->months)));
    base_buf_record(out, modeli_uvint_put(out, base_zigzag(duration->days)));
    base_buf_record(out, modeli_uvint_put(out, base_zigzag(duration->ns)));
    return base_buf_end_or_undo(out, start);
}

/* Text. */

/* The components. The parsers accumulate their absolute totals in an array `sum`. */
enum { IN_MONTHS, IN_DAYS, IN_NS, COMPONENTS };
struct unit {
    const char *name;
    int component;       /* the component that it adds to: IN_MONTHS, IN_DAYS or IN_NS */
    uint64_t multiplier; /* its length in months, days or nanoseconds */
};
/* The units, in the order in which they must appear. */
static const struct unit units[] = {
    {"y", IN_MONTHS, 12},
    {"mo", IN_MONTHS, 1},
    {"w", IN_DAYS, 7},
    {"d", IN_DAYS, 1},
    {"h", IN_NS, 3600000000000},
    {"m", IN_NS, 60000000000},
    {"s", IN_NS, 1000000000},
    {"ms", IN_NS, 1000000},
    {"us", IN_NS, 1000},
    {"\xC2\xB5s", IN_NS, 1000},
    {"ns", IN_NS, 1},
};

/* Adds `count` times the unit to its component. Returns false on overflow. */
static bool add_unit(uint64_t *sum, const struct unit *unit, uint64_t count)
{
    return !__builtin_mul_overflow(count, unit->multiplier, &count) &&
           !__builtin_add_overflow(sum[unit->component], count, &sum[unit->component]);
}

/* Consumes a decimal number from the front of *text. Returns false if there is none or it
 * overflows. */
static bool consume_number(struct base_slice *text, uint64_t *count)
{
    size_t n = 0;
    *count = 0;
    for (; n < text->len && base_is_digit(text->data[n]); n++)
        if (__builtin_mul_overflow(*count, 10u, count) ||
            __builtin_add_overflow(*count, (uint64_t)(text->data[n] - '0'), count))
            return false;
    text->data += n;
    text->len -= n;
    return n > 0;
}

/* Parses the form 1y2mo3w4d5h6m7s8ms9us10ns. */
static bool parse_units(struct base_slice text, uint64_t *sum)
{
    size_t next = 0;
    while (text.len) {
        uint64_t count;
        size_t n = 0;
        if (!consume_number(&text, &count))
            return false;

        while (n < text.len && !base_is_digit(text.data[n]))
            n++;
        struct base_slice name = base_slice(text.data, n);
        while (next < BASE_COUNT(units) &&
               !base_slice_equal_nocase(name, base_slice_str(units[next].name)))
            next++;
        if (next == BASE_COUNT(units) || !add_unit(sum, &units[next], count))
            return false;

        do
            next++;
        while (next < BASE_COUNT(units) &&
               units[next].multiplier == units[next - 1].multiplier); /* us, µs */
        text.data += n;
        text.len -= n;
    }
    return true;
}

/* Parses the part of an ISO 8601 duration after the P: nYnMnDTnHnMnS or nW. */
static bool parse_iso(struct base_slice text, uint64_t *sum)
{
    static const char letters[] = "YMWDTHMS";              /* in the required order */
    static const uint8_t iso[] = {0, 1, 2, 3, 0, 4, 5, 6}; /* each letter's index in `units` */
    size_t next = 0;
    const size_t t = 4;
    if (text.len == 0)
        return false;

    while (text.len) {
        uint64_t count = 0;
        if ((text.data[0] | 0x20) == 't') {
            if (next > t || text.len == 1)
                return false;
            next = t + 1;
            text.data++;
            text.len--;
        }

        if (!consume_number(&text, &count) || text.len == 0)
            return false;
        size_t end = next > t ? BASE_COUNT(iso) : t;
        while (next < end && (uint8_t)letters[next] != (text.data[0] & 0xDF))
            next++;
        if (next == end || !add_unit(sum, &units[iso[next++]], count))
            return false;
        text.data++;
        text.len--;
    }
    return true;
}

/* Parses the ISO 8601 alternative format after the P: yyyy-mm-ddThh:mm:ss. */
static bool parse_iso_alternative(struct base_slice text, uint64_t *sum)
{
    static const char shape[] = "dddd-dd-ddTdd:dd:dd";
    uint64_t v[6] = {0};
    size_t field = 0;

    if (text.len != sizeof shape - 1)
        return false;

    for (size_t i = 0; i < text.len; i++) {
        if (shape[i] != 'd') {
            if ((text.data[i] & (shape[i] == 'T' ? 0xDF : 0xFF)) != (uint8_t)shape[i])
                return false;
            field++;
        } else if (!base_is_digit(text.data[i])) {
            return false;
        } else {
            v[field] = v[field] * 10 + (uint64_t)(text.data[i] - '0');
        }
    }

    sum[IN_MONTHS] = v[0] * 12 + v[1];
    sum[IN_DAYS] = v[2];
    sum[IN_NS] = (v[3] * 3600 + v[4] * 60 + v[5]) * 1000000000;
    return true;
}

/* Parses a duration in any of the three formats above, with an optional minus sign. */
static bool parse(struct base_slice text, struct model_duration *out)
{
    uint64_t sum[COMPONENTS] = {0};
    bool ok;
    *out = (struct model_duration){0};

    bool negative = text.len && text.data[0] == '-';
    if (negative) {
        text.data++;
        text.len--;
    }
    if (text.len == 0)
        return false;

    if ((text.data[0] | 0x20) == 'p') {
        struct base_slice rest = base_slice(text.data + 1, text.len - 1);
        ok = memchr(rest.data, '-', rest.len) ? parse_iso_alternative(rest, sum)
                                              : parse_iso(rest, sum);
    } else {
        ok = parse_units(text, sum);
    }

    /* The minimum of each component is valid in serialized form and can be printed, so it must also
     * parse. Cassandra rejects it as text. */
    if (!ok || sum[IN_MONTHS] > (uint64_t)INT32_MAX + negative ||
        sum[IN_DAYS] > (uint64_t)INT32_MAX + negative ||
        sum[IN_NS] > (uint64_t)INT64_MAX + negative)
        return false;

    for (size_t i = 0; negative && i < COMPONENTS; i++)
        sum[i] = 0 - sum[i];
    *out = (struct model_duration){(int32_t)sum[IN_MONTHS], (int32_t)sum[IN_DAYS],
                                   (int64_t)sum[IN_NS]};
    return true;
}

/* Appends a duration in the form 1y2mo3d4h, omitting the units that are zero. */
static int to_text(struct base_slice value, struct base_buf *out)
{
    struct model_duration d;
    if (!model_duration_decode(value, &d))
        return BASE_E_CORRUPT;

    uint64_t left[COMPONENTS] = {(uint64_t)llabs(d.months), (uint64_t)llabs(d.days),
                                 d.ns < 0 ? 0 - (uint64_t)d.ns : (uint64_t)d.ns};
    size_t start = out->len;
    if (d.months < 0 || d.days < 0 || d.ns < 0)
        base_buf_add_u8(out, '-');
    if (!d.months && !d.days && !d.ns)
        base_buf_add_str(out, "0s");

    for (size_t i = 0; i < BASE_COUNT(units); i++) {
        uint64_t *from = &left[units[i].component], count = *from / units[i].multiplier;
        if (units[i].component == IN_DAYS && units[i].multiplier != 1)
            continue; /* weeks are printed as days */
        *from %= units[i].multiplier;
        if (count)
            base_buf_addf(out, "%llu%s", (unsigned long long)count, units[i].name);
    }
    return base_buf_end_or_undo(out, start);
}

/* Type descriptor. */

/* Returns why a serialized duration is invalid, or NULL if it is valid. */
static const char *invalid_reason(struct base_slice value)
{
    struct model_duration duration;
    return model_duration_decode(value, &duration)
               ? NULL
               : "expected months, days and nanoseconds with the same sign";
}

static int from_text(const struct modeli_kind *kind, struct base_slice text, struct base_buf *out)
{
    struct model_duration duration;
    (void)kind;
    return parse(text, &duration) ? model_duration_encode(&duration, out) : BASE_E_INVALID;
}

/* Appends a test value derived from the random word `a`. */
static int sample(uint64_t a, uint64_t b, struct base_buf *out)
{
    (void)b;
    return model_duration_encode(
        &(struct model_duration){1 + (int32_t)(a & 7), 1 + (int32_t)(a >> 8 & 15),
                                 (1 + (int64_t)(a >> 16 & 31)) * 1000000000},
        out);
}

const struct modeli_kind modeli_kind_duration = {
    .traits = {.name = "duration",
               .class_name = "DurationType",
               .protocol_version = 5,
               .empty = MODEL_EMPTY_JSON_ONLY,
               .sql = MODEL_SQL_TEXT,
               .literals = MODEL_LITERAL_DURATION |
                           MODEL_LITERAL_INTEGER, /* an integer is rejected when it is parsed */
               .default_mask = BASE_SLICE_LIT("\0\0\0"),
               .parse_error_format = "Unable to convert '%.*s' to a duration"},
    .accepts = "a duration such as '1y2mo3d4h5m6s' or 'P1Y2M3DT4H5M6S'",
    .invalid_reason = invalid_reason,
    .wrong_size_message = "Expected at least 3 bytes for a duration",
    .size_min = 3,
    .compare = base_slice_compare,
    .from_text = from_text,
    .to_text = to_text,
    .sample = sample,
};
