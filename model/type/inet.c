/* The inet type: a 4-byte IPv4 address or a 16-byte IPv6 address. */
#include "base/hex.h"
#include "model/type/kind.h"

#include <arpa/inet.h>

/* Returns why a serialized address is invalid, or NULL if it is valid. */
static const char *invalid_reason(struct base_slice value)
{
    return value.len == 4 || value.len == 16 ? NULL : "neither 4 nor 16 bytes";
}

/* Sets Cassandra's error message for an invalid address and returns INVALID. */
static int report_invalid(struct base_slice value, struct base_err *err)
{
    char hex[2 * 64 + 1];
    base_hex_print(base_slice(value.data, value.len < 64 ? value.len : 64), hex);
    return base_err_set(err, BASE_E_INVALID, "Expected 4 or 16 byte inetaddress; got %s", hex);
}

static int from_text(const struct modeli_kind *kind, struct base_slice text, struct base_buf *out)
{
    char copy[INET6_ADDRSTRLEN + 1];
    uint8_t address[16];
    (void)kind;
    if (text.len >= sizeof copy || memchr(text.data, 0, text.len))
        return BASE_E_INVALID;
    memcpy(copy, text.data, text.len);
    copy[text.len] = 0;
    if (inet_pton(AF_INET, copy, address) == 1)
        return base_buf_put(out, address, 4);
    if (inet_pton(AF_INET6, copy, address) != 1)
        return BASE_E_INVALID;
    if (IN6_IS_ADDR_V4MAPPED((const struct in6_addr *)address)) /* stored as IPv4, as in Java */
        return base_buf_put(out, address + 12, 4);
    return base_buf_put(out, address, 16);
}

/* Parses the legacy IPv4 notation with one to four numbers. The last number fills the remaining
 * bytes, so 1.2.3 is 1.2.0.3. */
static bool parse_legacy_ipv4(struct base_slice text, uint8_t address[4])
{
    uint64_t parts[4];
    size_t count = 0;

    for (size_t i = 0; count < 4; i++) {
        size_t start = i;
        for (parts[count] = 0; i < text.len && base_is_digit(text.data[i]) && i - start < 10; i++)
            parts[count] = parts[count] * 10 + (uint64_t)(text.data[i] - '0');
        if (i == start)
            return false;
        count++;
        if (i == text.len)
            break;
        if (text.data[i] != '.' || count == 4)
            return false;
    }

    uint64_t last = parts[count - 1];
    if (last >> (8 * (5 - count)))
        return false;

    base_put_be32(address, (uint32_t)last);
    for (size_t i = 0; i + 1 < count; i++) {
        if (parts[i] > 255)
            return false;
        address[i] = (uint8_t)parts[i];
    }
    return true;
}

/* Parses an address for CQL. Host names, which Cassandra would resolve, are rejected. */
static int from_cql(const struct modeli_kind *kind, struct base_slice text, struct base_buf *out)
{
    uint8_t address[4];
    return parse_legacy_ipv4(text, address) ? base_buf_put(out, address, sizeof address)
                                            : from_text(kind, text, out);
}

static int to_text(struct base_slice value, struct base_buf *out)
{
    char text[INET6_ADDRSTRLEN];
    inet_ntop(value.len == 4 ? AF_INET : AF_INET6, value.data, text, sizeof text);
    return base_buf_put_str(out, text);
}

/* Appends the address as Java prints it: IPv6 with all eight groups, and an IPv4-mapped address as
 * IPv4. */
static int to_json(struct base_slice value, struct base_buf *out)
{
    static const uint8_t mapped[12] = {[10] = 0xFF, [11] = 0xFF};
    const uint8_t *p = value.data;
    if (value.len == 4)
        return to_text(value, out);
    if (memcmp(p, mapped, sizeof mapped) == 0)
        return to_text(base_slice(p + 12, 4), out);
    for (size_t i = 0; i < 16; i += 2)
        BASE_TRY(base_buf_printf(out, "%s%x", i ? ":" : "", base_get_be16(p + i)));
    return BASE_OK;
}

/* Appends a test address in 10.0.0.0/8 derived from the random word `a`. */
static int sample(uint64_t a, uint64_t b, struct base_buf *out)
{
    (void)b;
    return base_buf_put(out, (uint8_t[]){10, (uint8_t)(a >> 16), (uint8_t)(a >> 8), (uint8_t)a}, 4);
}

const struct modeli_kind modeli_kind_inet = {
    .traits = {.name = "inet",
               .class_name = "InetAddressType",
               .sql = MODEL_SQL_TEXT,
               .literals = MODEL_LITERAL_STRING,
               .default_mask = BASE_SLICE_LIT("\0\0\0\0"),
               .parse_error_format = "Unable to make inet address from '%.*s'"},
    .accepts = "an IPv4 or IPv6 address such as '192.0.2.1' or '2001:db8::1'",
    .invalid_reason = invalid_reason,
    .report_invalid = report_invalid,
    .compare = base_slice_compare,
    .from_text = from_text,
    .from_cql = from_cql,
    .to_text = to_text,
    .to_json = to_json,
    .sample = sample,
};
