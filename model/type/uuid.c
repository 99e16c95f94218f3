/* The uuid and timeuuid types. Both order time-based UUIDs by time, each by Cassandra's rules for
 * that type. */
#include "model/type/kind.h"

/* These convert the high 64 bits of a version 1 UUID to and from sortable form: the version,
 * followed by the three time fields from high to low. */
static uint64_t msb_to_sortable(uint64_t msb)
{
    return msb << 48 | (msb << 16 & 0xFFFF00000000ULL) | msb >> 32;
}

static uint64_t sortable_to_msb(uint64_t v)
{
    return v << 32 | (v >> 16 & 0xFFFF0000ULL) | v >> 48;
}

static int from_cql(const struct modeli_kind *kind, struct base_slice text, struct base_buf *out)
{
    struct base_uuid id;
    if (!base_uuid_parse(text, &id) ||
        (kind->invalid_reason && kind->invalid_reason(base_slice(id.bytes, 16))))
        return BASE_E_INVALID;
    return base_buf_put(out, id.bytes, 16);
}

/* Also accepts 32 digits without hyphens, which is how ORMs write a UUID to SQLite. */
static int from_text(const struct modeli_kind *kind, struct base_slice text, struct base_buf *out)
{
    uint8_t hyphenated[36];
    if (text.len != 32)
        return from_cql(kind, text, out);
    for (size_t i = 0, from = 0; i < sizeof hyphenated; i++)
        hyphenated[i] = i == 8 || i == 13 || i == 18 || i == 23 ? '-' : text.data[from++];
    return from_cql(kind, base_slice(hyphenated, sizeof hyphenated), out);
}

static int to_text(struct base_slice value, struct base_buf *out)
{
    struct base_uuid id;
    memcpy(id.bytes, value.data, 16);
    return base_buf_put(out, base_uuid_text(id).text, 36);
}

/* Appends a test UUID of the given version, made from the random words `a` and `b`. */
static int put_sample(uint8_t version, uint64_t a, uint64_t b, struct base_buf *out)
{
    uint8_t id[16];
    base_put_be64(id, a);
    base_put_be64(id + 8, b);
    id[6] = (uint8_t)((id[6] & 15) | version << 4);
    id[8] = (uint8_t)((id[8] & 0x3f) | 0x80);
    return base_buf_put(out, id, 16);
}

#define UUID_TRAITS .size = 16, .sql = MODEL_SQL_TEXT, .literals = MODEL_LITERAL_UUID
#define UUID .from_text = from_text, .from_cql = from_cql, .to_text = to_text, .accepts_blob = true

/* Compares uuids by version, then by time for version 1 and by bytes otherwise. */

static int uuid_compare(struct base_slice a, struct base_slice b)
{
    int version_a = a.data[6] >> 4, version_b = b.data[6] >> 4;
    if (version_a != version_b)
        return version_a - version_b;
    uint64_t x = msb_to_sortable(base_get_be64(a.data)), y = msb_to_sortable(base_get_be64(b.data));
    if (version_a != 1)
        return memcmp(a.data, b.data, 16);
    return x != y ? (x > y) - (x < y) : memcmp(a.data + 8, b.data + 8, 8);
}

/* Writes the order-preserving encoding, which starts with the version. In a version 1 UUID the time
 * follows. */
static void uuid_order_put(const uint8_t *value, uint8_t *out, bool *exact)
{
    uint64_t msb = base_get_be64(value), version = msb >> 12 & 15;
    (void)exact;
    if (version == 1)
        msb = msb_to_sortable(msb);
    else
        msb = version << 60 | (msb >> 16) << 12 | (msb & 0xFFF);
    base_put_be64(out, msb);
    memcpy(out + 8, value + 8, 8);
}

static bool uuid_order_get(const uint8_t *in, uint8_t *value)
{
    uint64_t v = base_get_be64(in), version = v >> 60;
    if (version == 1)
        v = sortable_to_msb(v);
    else
        v = (v << 4 >> 16) << 16 | version << 12 | (v & 0xFFF);
    base_put_be64(value, v);
    memcpy(value + 8, in + 8, 8);
    return true;
}

static int uuid_sample(uint64_t a, uint64_t b, struct base_buf *out)
{
    return put_sample(4, a, b, out);
}

const struct modeli_kind modeli_kind_uuid = {
    .traits = {.name = "uuid",
               .class_name = "UUIDType",
               .parse_error_format = "Unable to make UUID from '%.*s'",
               UUID_TRAITS},
    .accepts = "TEXT such as '123e4567-e89b-12d3-a456-426614174000' or a BLOB of 16 bytes",
    .can_read = {[MODELI_COMPATIBLE_ON_DISK] = MODELI_KIND_BIT(MODEL_TYPE_TIMEUUID)},
    .wrong_size_message = "UUID should be 16 or 0 bytes",
    .compare = uuid_compare,
    .order_put = uuid_order_put,
    .order_get = uuid_order_get,
    .sample = uuid_sample,
    UUID,
};

/* A timeuuid sorts by time and then by its other eight bytes, which are signed as in Cassandra. */

static const uint64_t SIGNS = 0x8080808080808080ULL;

/* Returns why a value is not a valid timeuuid, or NULL if it is valid. */
static const char *timeuuid_invalid_reason(struct base_slice value)
{
    return value.data[6] >> 4 == 1 ? NULL : "not a version 1 uuid";
}

static int timeuuid_report_invalid(struct base_slice value, struct base_err *err)
{
    (void)value;
    return base_err_set(err, BASE_E_INVALID, "Invalid version for TimeUUID type.");
}

static int timeuuid_compare(struct base_slice a, struct base_slice b)
{
    uint64_t x = msb_to_sortable(base_get_be64(a.data)), y = msb_to_sortable(base_get_be64(b.data));
    if (x == y) {
        x = base_get_be64(a.data + 8) ^ SIGNS;
        y = base_get_be64(b.data + 8) ^ SIGNS;
    }
    return (x > y) - (x < y);
}

static void timeuuid_order_put(const uint8_t *value, uint8_t *out, bool *exact)
{
    (void)exact;
    base_put_be64(out, msb_to_sortable(base_get_be64(value)));
    base_put_be64(out + 8, base_get_be64(value + 8) ^ SIGNS);
}

static bool timeuuid_order_get(const uint8_t *in, uint8_t *value)
{
    base_put_be64(value, sortable_to_msb(base_get_be64(in)));
    base_put_be64(value + 8, base_get_be64(in + 8) ^ SIGNS);
    return value[6] >> 4 == 1;
}

static int timeuuid_sample(uint64_t a, uint64_t b, struct base_buf *out)
{
    return put_sample(1, a, b, out);
}

const struct modeli_kind modeli_kind_timeuuid = {
    .traits = {.name = "timeuuid",
               .class_name = "TimeUUIDType",
               .default_mask = BASE_SLICE_LIT("\x13\x81\x40\x00\x1d\xd2\x11\xb2"
                                              "\x80\x80\x80\x80\x80\x80\x80\x80"),
               .parse_error_format = "TimeUUID supports only version 1 UUIDs: '%.*s'",
               UUID_TRAITS},
    .accepts = "a version 1 uuid, TEXT such as '123e4567-e89b-12d3-a456-426614174000' or a BLOB of "
               "16 bytes",
    .invalid_reason = timeuuid_invalid_reason,
    .wrong_size_message = "TimeUUID should be 16 or 0 bytes",
    .report_invalid = timeuuid_report_invalid,
    .compare = timeuuid_compare,
    .order_put = timeuuid_order_put,
    .order_get = timeuuid_order_get,
    .sample = timeuuid_sample,
    UUID,
};
