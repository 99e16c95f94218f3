/* Notations of the native protocol ([string], [bytes] and so on), including types as [option].
 *
 * Invariants:
 *  1. A count is checked against the remaining bytes before memory is allocated for its items.
 *  2. Types nest at most MODEL_TYPE_DEPTH_MAX levels deep, which bounds the recursion. */
#include "base/arena.h"
#include "base/c_locale.h"
#include "cql/core/message.h"
#include "cql/wire/wire.h"
#include "model/type/type.h"

/* Encoding. */

void cql_wire_add_count(struct base_buf *buf, size_t count)
{
    if (count > UINT16_MAX)
        base_buf_record(buf, BASE_E_LIMIT);
    cql_wire_add_short(buf, (uint16_t)count);
}

void cql_wire_add_string(struct base_buf *buf, struct base_slice s)
{
    cql_wire_add_count(buf, s.len);
    if (s.len <= UINT16_MAX)
        base_buf_add_slice(buf, s);
}

void cql_wire_add_message(struct base_buf *buf, struct base_slice s)
{
    const size_t start = buf->len + 2, len = s.len < UINT16_MAX ? s.len : UINT16_MAX;
    cql_wire_add_string(buf, base_slice(s.data, len));
    if (buf->len != start + len)
        return;

    buf->len = start + base_utf8_repair(buf->data + start, len);
    base_put_be16(buf->data + start - 2, (uint16_t)(buf->len - start));
}

void cql_wire_add_long_string(struct base_buf *buf, struct base_slice s)
{
    cql_wire_add_int(buf, (int32_t)s.len);
    base_buf_record(buf, s.len > INT32_MAX ? BASE_E_LIMIT : base_buf_put_slice(buf, s));
}

int cql_wire_put_bytes(struct base_buf *buf, const struct base_slice *s)
{
    if (s)
        cql_wire_add_long_string(buf, *s);
    else
        cql_wire_add_int(buf, -1);
    return base_buf_end(buf);
}

void cql_wire_add_value(struct base_buf *buf, const struct cql_value *value)
{
    if (value->state == CQL_VALUE_SET)
        cql_wire_add_long_string(buf, value->bytes);
    else
        cql_wire_add_int(buf, value->state == CQL_VALUE_NULL ? -1 : -2);
}

int cql_wire_put_string_list(struct base_buf *buf, const struct base_slice *items, size_t count)
{
    cql_wire_add_count(buf, count);
    for (size_t i = 0; i < count; i++)
        cql_wire_add_string(buf, items[i]);
    return base_buf_end(buf);
}

void cql_wire_add_inetaddr(struct base_buf *buf, struct base_slice address)
{
    BASE_ASSERT(address.len == 4 || address.len == 16);
    base_buf_add_u8(buf, (uint8_t)address.len);
    base_buf_add_slice(buf, address);
}

void cql_wire_add_inet(struct base_buf *buf, struct base_slice address, int32_t port)
{
    cql_wire_add_inetaddr(buf, address);
    cql_wire_add_int(buf, port);
}

int cql_wire_put_string_map(struct base_buf *buf, const struct cql_wire_pair *pairs, size_t count)
{
    cql_wire_add_count(buf, count);
    for (size_t i = 0; i < count; i++) {
        cql_wire_add_string(buf, pairs[i].key);
        cql_wire_add_string(buf, pairs[i].value);
    }
    return base_buf_end(buf);
}

int cql_wire_put_multimap(struct base_buf *buf, const struct cql_wire_entry *entries, size_t count)
{
    cql_wire_add_count(buf, count);
    for (size_t i = 0; i < count; i++) {
        cql_wire_add_string(buf, entries[i].key);
        base_buf_record(buf,
                        cql_wire_put_string_list(buf, entries[i].values, entries[i].value_count));
    }
    return base_buf_end(buf);
}

/* Decoding. */

bool cql_wire_get_short(struct base_reader *r, uint16_t *out)
{
    struct base_slice s;
    *out = 0;
    if (!base_get_raw(r, 2, &s))
        return false;
    *out = base_get_be16(s.data);
    return true;
}

bool cql_wire_get_int(struct base_reader *r, int32_t *out)
{
    struct base_slice s;
    *out = 0;
    if (!base_get_raw(r, 4, &s))
        return false;
    *out = (int32_t)base_get_be32(s.data);
    return true;
}

bool cql_wire_get_long(struct base_reader *r, int64_t *out)
{
    struct base_slice s;
    *out = 0;
    if (!base_get_raw(r, 8, &s))
        return false;
    *out = (int64_t)base_get_be64(s.data);
    return true;
}

bool cql_wire_get_string(struct base_reader *r, struct base_slice *out)
{
    uint16_t len;
    *out = (struct base_slice){0};
    return cql_wire_get_short(r, &len) && base_get_raw(r, len, out);
}

bool cql_wire_get_long_string(struct base_reader *r, struct base_slice *out)
{
    int32_t len;
    *out = (struct base_slice){0};
    if (!cql_wire_get_int(r, &len))
        return false;
    return len < 0 ? base_reader_fail(r) : base_get_raw(r, (size_t)len, out);
}

bool cql_wire_get_bytes(struct base_reader *r, struct base_slice *out, bool *is_null)
{
    int32_t len;
    *out = (struct base_slice){0};
    *is_null = false;
    if (!cql_wire_get_int(r, &len))
        return false;
    *is_null = len < 0;
    return len < 0 || base_get_raw(r, (size_t)len, out);
}

bool cql_wire_get_value(struct base_reader *r, uint8_t version, struct cql_value *out)
{
    int32_t len;
    *out = (struct cql_value){.state = CQL_VALUE_NULL};
    if (!cql_wire_get_int(r, &len))
        return false;
    if (len >= 0) {
        out->state = CQL_VALUE_SET;
        return base_get_raw(r, (size_t)len, &out->bytes);
    }
    if (len == -1 || version < 4)
        return true;
    out->state = CQL_VALUE_UNSET;
    return len == -2 || base_reader_fail(r);
}

/* Decodes a [short] count into *count and allocates that many items, provided that the remaining
 * input has `item_len_min` bytes for each. Otherwise, or if allocation fails, marks the reader as
 * failed and returns NULL. */
static void *alloc_items(struct base_reader *r, struct base_arena *arena, uint16_t *count,
                         size_t item_len_min, size_t item_size)
{
    void *out = NULL;
    if (cql_wire_get_short(r, count) && *count <= base_reader_left(r) / item_len_min)
        out = base_arena_alloc(arena, *count ? *count * item_size : 1);
    if (!out)
        (void)base_reader_fail(r);
    return out;
}

bool cql_wire_get_string_list(struct base_reader *r, struct base_arena *arena,
                              struct base_slice **items, size_t *count)
{
    uint16_t n;
    *items = NULL;
    *count = 0;
    struct base_slice *list = alloc_items(r, arena, &n, 2, sizeof *list);
    if (!list)
        return false;
    for (size_t i = 0; i < n; i++)
        if (!cql_wire_get_string(r, &list[i]))
            return false;
    *items = list;
    *count = n;
    return true;
}

bool cql_wire_get_inet(struct base_reader *r, struct base_slice *address, int32_t *port)
{
    uint8_t len;
    *address = (struct base_slice){0};
    *port = 0;
    if (!base_get_u8(r, &len))
        return false;
    if (len != 4 && len != 16)
        return base_reader_fail(r);
    return base_get_raw(r, len, address) && cql_wire_get_int(r, port);
}

bool cql_wire_get_string_map(struct base_reader *r, struct base_arena *arena,
                             struct cql_wire_pair **pairs, size_t *count)
{
    uint16_t n;
    *pairs = NULL;
    *count = 0;
    struct cql_wire_pair *map = alloc_items(r, arena, &n, 4, sizeof *map);
    if (!map)
        return false;
    for (size_t i = 0; i < n; i++)
        if (!cql_wire_get_string(r, &map[i].key) || !cql_wire_get_string(r, &map[i].value))
            return false;
    *pairs = map;
    *count = n;
    return true;
}

bool cql_wire_get_multimap(struct base_reader *r, struct base_arena *arena,
                           struct cql_wire_entry **entries, size_t *count)
{
    uint16_t n;
    *entries = NULL;
    *count = 0;
    struct cql_wire_entry *map = alloc_items(r, arena, &n, 4, sizeof *map);
    if (!map)
        return false;
    for (size_t i = 0; i < n; i++) {
        struct base_slice *values;
        if (!cql_wire_get_string(r, &map[i].key) ||
            !cql_wire_get_string_list(r, arena, &values, &map[i].value_count))
            return false;
        map[i].values = values;
    }
    *entries = map;
    *count = n;
    return true;
}

struct base_slice cql_wire_map_get(const struct cql_wire_pair *pairs, size_t count, const char *key)
{
    for (size_t i = 0; i < count; i++)
        if (base_slice_equal(pairs[i].key, base_slice_str(key)))
            return pairs[i].value.data ? pairs[i].value : base_slice("", 0);
    return (struct base_slice){0};
}

/* Optional fields before a message body. */

uint8_t cql_prefix_flags(const struct cql_prefix *prefix)
{
    return (uint8_t)((prefix->has_tracing_id ? CQL_FLAG_TRACING : 0) |
                     (prefix->warning_count ? CQL_FLAG_WARNING : 0) |
                     (prefix->payload_count ? CQL_FLAG_CUSTOM_PAYLOAD : 0));
}

int cql_put_prefix(struct base_buf *buf, const struct cql_prefix *prefix)
{
    if (prefix->has_tracing_id)
        BASE_TRY(base_buf_put(buf, prefix->tracing_id.bytes, sizeof prefix->tracing_id.bytes));
    if (prefix->warning_count)
        cql_wire_add_count(buf, prefix->warning_count);
    for (size_t i = 0; i < prefix->warning_count; i++)
        cql_wire_add_message(buf, prefix->warnings[i]);
    if (!prefix->payload_count)
        return BASE_OK;
    cql_wire_add_count(buf, prefix->payload_count);
    for (size_t i = 0; i < prefix->payload_count; i++) {
        const struct cql_wire_pair *pair = &prefix->payload[i];
        cql_wire_add_string(buf, pair->key);
        base_buf_record(buf, cql_wire_put_bytes(buf, pair->value.data ? &pair->value : NULL));
    }
    return base_buf_end(buf);
}

static bool get_payload(struct base_reader *r, struct base_arena *arena, struct cql_prefix *out)
{
    uint16_t n;
    bool is_null;
    out->payload = alloc_items(r, arena, &n, 6, sizeof *out->payload);
    if (!out->payload)
        return false;
    for (size_t i = 0; i < n; i++) {
        struct cql_wire_pair *pair = &out->payload[i];
        if (!cql_wire_get_string(r, &pair->key) || !cql_wire_get_bytes(r, &pair->value, &is_null))
            return false;
    }
    out->payload_count = n;
    return true;
}

int cql_get_prefix(struct cql_message *message, struct base_arena *arena, struct cql_prefix *out,
                   struct base_err *err)
{
    struct base_reader r = base_reader(message->body);
    bool ok = true;
    *out = (struct cql_prefix){0};

    if (message->is_response && (message->flags & CQL_FLAG_TRACING)) {
        ok = base_get_uuid(&r, &out->tracing_id);
        out->has_tracing_id = ok;
    }

    if (ok && message->is_response && (message->flags & CQL_FLAG_WARNING)) {
        struct base_slice *warnings;
        ok = cql_wire_get_string_list(&r, arena, &warnings, &out->warning_count);
        out->warnings = warnings;
    }

    if (ok && (message->flags & CQL_FLAG_CUSTOM_PAYLOAD) && message->version >= 4)
        ok = get_payload(&r, arena, out);

    if (!ok) {
        *out = (struct cql_prefix){0};
        return base_err_set(err, BASE_E_INVALID,
                            "Truncated tracing id, warnings or custom payload");
    }
    message->body = base_slice(r.next, base_reader_left(&r));
    return BASE_OK;
}

/* Types. */

/* Appends `type` as a custom type, which is identified by its Java class name. */
static int put_class_option(struct base_buf *buf, const struct model_type *type)
{
    size_t at = buf->len;
    /* Append the code of a custom type (0) and a placeholder for the string's length. */
    cql_wire_add_int(buf, 0);
    base_buf_record(buf, cql_wire_put_class(buf, type));
    BASE_TRY(base_buf_end(buf));
    if (buf->len - at - 4 > UINT16_MAX)
        return BASE_E_LIMIT;
    base_put_be16(buf->data + at + 2, (uint16_t)(buf->len - at - 4));
    return BASE_OK;
}

int cql_wire_put_type(struct base_buf *buf, uint8_t version, const struct model_type *type)
{
    if (version < model_type_traits[type->kind]->protocol_version) /* send its class name */
        return put_class_option(buf, type);

    cql_wire_add_short(buf, (uint16_t)type->kind);
    bool is_udt = type->kind == MODEL_TYPE_UDT;
    if (is_udt) {
        cql_wire_add_string(buf, type->keyspace);
        cql_wire_add_string(buf, type->name);
    }
    if (is_udt || type->kind == MODEL_TYPE_TUPLE)
        cql_wire_add_count(buf, type->param_count);

    /* Nested user types can expand exponentially, so the loop stops at the limit. */
    for (uint32_t i = 0; i < type->param_count && !buf->failure; i++) {
        if (is_udt)
            cql_wire_add_string(buf, type->field_names[i]);
        base_buf_record(buf, cql_wire_put_type(buf, version, type->params[i]));
    }
    return base_buf_end(buf);
}

static int malformed_type_error(struct base_err *err)
{
    return base_err_set(err, BASE_E_INVALID, "Truncated or malformed type description");
}

static int get_type(struct base_reader *r, struct base_arena *arena, unsigned depth,
                    const struct model_type **out, struct base_err *err);

/* Decodes the number of parameters of a compound type. For a UDT, also decodes its keyspace and
 * name and allocates the array of field names. */
static int get_type_header(struct base_reader *r, struct base_arena *arena, struct model_type *type,
                           struct base_slice **names, struct base_err *err)
{
    uint16_t n = type->kind == MODEL_TYPE_MAP ? 2 : 1;
    bool counted = model_type_has_fields(type);
    *names = NULL;
    if (type->kind == MODEL_TYPE_UDT &&
        (!cql_wire_get_string(r, &type->keyspace) || !cql_wire_get_string(r, &type->name)))
        return malformed_type_error(err);
    if ((counted && !cql_wire_get_short(r, &n)) || n > base_reader_left(r) / 2)
        return malformed_type_error(err);
    type->param_count = n;
    if (type->kind != MODEL_TYPE_UDT)
        return BASE_OK;
    *names = base_arena_zalloc(arena, (n + 1u) * sizeof **names);
    type->field_names = *names;
    return *names ? BASE_OK : base_err_no_memory(err, "types");
}

static int get_compound(struct base_reader *r, struct base_arena *arena, unsigned depth,
                        enum model_type_kind kind, const struct model_type **out,
                        struct base_err *err)
{
    struct model_type *type = base_arena_zalloc(arena, sizeof *type);
    struct base_slice *names;
    if (!type)
        return base_err_no_memory(err, "types");
    type->kind = kind;
    type->frozen = depth > 0 || kind == MODEL_TYPE_TUPLE;

    BASE_TRY(get_type_header(r, arena, type, &names, err));
    const struct model_type **params =
        base_arena_zalloc(arena, (type->param_count + 1) * sizeof *params);
    if (!params)
        return base_err_no_memory(err, "types");

    for (uint32_t i = 0; i < type->param_count; i++) {
        if (names && !cql_wire_get_string(r, &names[i]))
            return malformed_type_error(err);
        BASE_TRY(get_type(r, arena, depth + 1, &params[i], err));
    }
    type->params = params;
    *out = type;
    return BASE_OK;
}

static int get_type(struct base_reader *r, struct base_arena *arena, unsigned depth,
                    const struct model_type **out, struct base_err *err)
{
    uint16_t code;
    struct base_slice text;
    if (depth > MODEL_TYPE_DEPTH_MAX)
        return base_err_set(err, BASE_E_INVALID, "Types cannot be nested more than %d levels deep",
                            MODEL_TYPE_DEPTH_MAX);

    if (!cql_wire_get_short(r, &code))
        return malformed_type_error(err);

    switch (code) {
    case MODEL_TYPE_CUSTOM:
        return cql_wire_get_string(r, &text) ? cqli_wire_parse_class(arena, text, depth, out, err)
                                             : malformed_type_error(err);
    case MODEL_TYPE_LIST:
    case MODEL_TYPE_SET:
    case MODEL_TYPE_MAP:
    case MODEL_TYPE_TUPLE:
    case MODEL_TYPE_UDT:
        return get_compound(r, arena, depth, (enum model_type_kind)code, out, err);
    default:
        *out = code < MODEL_TYPE_LIST ? model_type_scalar((enum model_type_kind)code) : NULL;
        return *out ? BASE_OK : base_err_set(err, BASE_E_INVALID, "Unknown type 0x%04x", code);
    }
}

int cql_wire_get_type(struct base_reader *r, struct base_arena *arena,
                      const struct model_type **out, struct base_err *err)
{
    *out = NULL;
    return get_type(r, arena, 0, out, err);
}
