/* Encoding and decoding of the native protocol's QUERY, PREPARE, EXECUTE and BATCH bodies.
 *
 * Invariants:
 *  1. An unknown consistency level or an impossible length is INVALID. Unknown flags are ignored,
 *     as in Cassandra. Trailing bytes are ignored, as the specification requires. */
#include "base/arena.h"
#include "cql/wire/wire.h"

enum {
    HAS_VALUES = 0x01,
    SKIP_METADATA = 0x02,
    HAS_PAGE_SIZE = 0x04,
    HAS_PAGING_STATE = 0x08,
    HAS_SERIAL = 0x10,
    HAS_TIMESTAMP = 0x20,
    HAS_NAMES = 0x40,
    HAS_KEYSPACE = 0x80,
    HAS_NOW = 0x100,
    BATCH_FLAGS = HAS_SERIAL | HAS_TIMESTAMP | HAS_KEYSPACE | HAS_NOW,
    CONSISTENCY_MAX = 0x0A,
    PREPARE_HAS_KEYSPACE = 0x01,
    VALUE_LEN_MIN = 4,
};

/* Encoding. */

static uint32_t flags_of(const struct cql_query_options *o, uint8_t version)
{
    uint32_t flags =
        (o->value_count ? HAS_VALUES : 0u) | (o->skip_metadata ? SKIP_METADATA : 0u) |
        (o->has_page_size ? HAS_PAGE_SIZE : 0u) | (o->paging_state.data ? HAS_PAGING_STATE : 0u) |
        (o->has_serial_consistency ? HAS_SERIAL : 0u) | (o->has_timestamp ? HAS_TIMESTAMP : 0u) |
        (o->value_count && o->names ? HAS_NAMES : 0u);
    if (version >= 5)
        flags |= (o->keyspace.data ? HAS_KEYSPACE : 0u) | (o->has_now ? HAS_NOW : 0u);
    return flags;
}

static void put_values(struct base_buf *buf, const struct cql_value *values,
                       const struct base_slice *names, size_t count)
{
    cql_wire_add_count(buf, count);
    for (size_t i = 0; i < count; i++) {
        if (names)
            cql_wire_add_string(buf, names[i]);
        cql_wire_add_value(buf, &values[i]);
    }
}

/* Appends the optional fields that `flags` selects. `flags` may be those of a BATCH. */
static void put_optional_fields(struct base_buf *buf, const struct cql_query_options *o,
                                uint32_t flags)
{
    if (flags & HAS_VALUES)
        put_values(buf, o->values, o->names, o->value_count);
    if (flags & HAS_PAGE_SIZE)
        cql_wire_add_int(buf, o->page_size);
    if (flags & HAS_PAGING_STATE)
        base_buf_record(buf, cql_wire_put_bytes(buf, &o->paging_state));
    if (flags & HAS_SERIAL)
        cql_wire_add_short(buf, o->serial_consistency);
    if (flags & HAS_TIMESTAMP)
        cql_wire_add_long(buf, o->timestamp_us);
    if (flags & HAS_KEYSPACE)
        cql_wire_add_string(buf, o->keyspace);
    if (flags & HAS_NOW)
        cql_wire_add_int(buf, o->now_s);
}

static void put_options(struct base_buf *buf, uint8_t version, const struct cql_query_options *o,
                        uint32_t mask)
{
    uint32_t flags = flags_of(o, version) & mask;
    cql_wire_add_short(buf, o->consistency);
    if (version >= 5)
        cql_wire_add_int(buf, (int32_t)flags);
    else
        base_buf_add_u8(buf, (uint8_t)flags);
    put_optional_fields(buf, o, flags);
}

int cql_put_query(struct base_buf *buf, uint8_t version, const struct cql_query *query)
{
    cql_wire_add_long_string(buf, query->text);
    put_options(buf, version, &query->options, UINT32_MAX);
    return base_buf_end(buf);
}

int cql_put_prepare(struct base_buf *buf, uint8_t version,
                    const struct cql_prepare_request *prepare)
{
    cql_wire_add_long_string(buf, prepare->text);
    if (version < 5)
        return base_buf_end(buf);
    cql_wire_add_int(buf, prepare->keyspace.data ? PREPARE_HAS_KEYSPACE : 0);
    if (prepare->keyspace.data)
        cql_wire_add_string(buf, prepare->keyspace);
    return base_buf_end(buf);
}

int cql_put_execute(struct base_buf *buf, uint8_t version, const struct cql_execute *execute)
{
    cql_wire_add_string(buf, execute->id);
    if (version >= 5)
        cql_wire_add_string(buf, execute->result_metadata_id);
    put_options(buf, version, &execute->options, UINT32_MAX);
    return base_buf_end(buf);
}

int cql_put_batch(struct base_buf *buf, uint8_t version, const struct cql_batch_request *batch)
{
    base_buf_add_u8(buf, (uint8_t)batch->kind);
    cql_wire_add_count(buf, batch->statement_count);
    for (size_t i = 0; i < batch->statement_count; i++) {
        const struct cql_batch_statement *s = &batch->statements[i];
        base_buf_add_u8(buf, s->text.data ? 0 : 1);
        if (s->text.data)
            cql_wire_add_long_string(buf, s->text);
        else
            cql_wire_add_string(buf, s->id);
        put_values(buf, s->values, NULL, s->value_count);
    }
    put_options(buf, version, &batch->options, BATCH_FLAGS);
    return base_buf_end(buf);
}

/* Decoding. */

static int malformed_error(struct base_err *err, const char *what)
{
    return base_err_set(err, BASE_E_INVALID, "%s could not be decoded: truncated or malformed",
                        what);
}

static int get_values(struct base_reader *r, struct base_arena *arena, uint8_t version, bool named,
                      struct cql_query_options *o, struct base_err *err)
{
    uint16_t n;
    if (!cql_wire_get_short(r, &n) || n > base_reader_left(r) / VALUE_LEN_MIN)
        return malformed_error(err, "Values");
    struct cql_value *values = base_arena_alloc(arena, (n + 1u) * sizeof *values);
    struct base_slice *names = named ? base_arena_alloc(arena, (n + 1u) * sizeof *names) : NULL;
    if (!values || (named && !names))
        return base_err_no_memory(err, "values");
    for (size_t i = 0; i < n; i++)
        if ((named && !cql_wire_get_string(r, &names[i])) ||
            !cql_wire_get_value(r, version, &values[i]))
            return malformed_error(err, "Values");
    o->values = values;
    o->names = names;
    o->value_count = n;
    return BASE_OK;
}

static int check_consistency(uint16_t code, struct base_err *err)
{
    if (code <= CONSISTENCY_MAX)
        return BASE_OK;
    return base_err_set(err, BASE_E_INVALID, "Unknown code %u for a consistency level", code);
}

/* Decodes the optional fields that `flags` selects. */
static int get_optional_fields(struct base_reader *r, struct base_arena *arena, uint8_t version,
                               uint32_t flags, struct cql_query_options *o, struct base_err *err)
{
    if (flags & HAS_VALUES)
        BASE_TRY(get_values(r, arena, version, flags & HAS_NAMES, o, err));

    o->skip_metadata = flags & SKIP_METADATA;
    o->has_page_size = flags & HAS_PAGE_SIZE;
    o->has_serial_consistency = flags & HAS_SERIAL;
    o->has_timestamp = flags & HAS_TIMESTAMP;
    o->has_now = flags & HAS_NOW;

    bool is_null;
    bool ok = (!o->has_page_size || cql_wire_get_int(r, &o->page_size)) &&
              (!(flags & HAS_PAGING_STATE) || cql_wire_get_bytes(r, &o->paging_state, &is_null)) &&
              (!o->has_serial_consistency || cql_wire_get_short(r, &o->serial_consistency)) &&
              (!o->has_timestamp || cql_wire_get_long(r, &o->timestamp_us)) &&
              /* The v3 and v4 specifications have no keyspace, but Cassandra accepts one. */
              (!(flags & HAS_KEYSPACE) || cql_wire_get_string(r, &o->keyspace) || version < 5) &&
              (!o->has_now || cql_wire_get_int(r, &o->now_s));
    if (!ok)
        return malformed_error(err, "The request's options");

    if (o->has_timestamp && o->timestamp_us == INT64_MIN)
        return base_err_set(err, BASE_E_INVALID,
                            "Out of bound timestamp, must be in [%lld, %lld] (got %lld)",
                            (long long)INT64_MIN + 1, (long long)INT64_MAX, (long long)INT64_MIN);
    return check_consistency(o->serial_consistency, err);
}

/* Decodes the query options. Flags outside `mask` are ignored, as in Cassandra. */
static int get_options(struct base_reader *r, struct base_arena *arena, uint8_t version,
                       uint32_t mask, struct cql_query_options *o, struct base_err *err)
{
    uint8_t flags_byte = 0;
    int32_t flags_int = 0;
    *o = (struct cql_query_options){.serial_consistency = CQL_SERIAL_DEFAULT};
    bool ok = cql_wire_get_short(r, &o->consistency) &&
              (version >= 5 ? cql_wire_get_int(r, &flags_int) : base_get_u8(r, &flags_byte));
    if (!ok)
        return malformed_error(err, "The request's options");
    BASE_TRY(check_consistency(o->consistency, err));
    uint32_t flags = version >= 5 ? (uint32_t)flags_int : flags_byte;
    return get_optional_fields(r, arena, version, flags & mask, o, err);
}

int cql_get_query(struct base_arena *arena, uint8_t version, struct base_slice body,
                  struct cql_query *out, struct base_err *err)
{
    struct base_reader r = base_reader(body);
    memset(out, 0, sizeof *out);
    if (!cql_wire_get_long_string(&r, &out->text))
        return malformed_error(err, "A QUERY");
    return get_options(&r, arena, version, UINT32_MAX, &out->options, err);
}

int cql_get_prepare(uint8_t version, struct base_slice body, struct cql_prepare_request *out,
                    struct base_err *err)
{
    struct base_reader r = base_reader(body);
    int32_t flags = 0;
    memset(out, 0, sizeof *out);
    if (!cql_wire_get_long_string(&r, &out->text) ||
        (version >= 5 && !cql_wire_get_int(&r, &flags)))
        return malformed_error(err, "A PREPARE");
    if ((flags & PREPARE_HAS_KEYSPACE) && !cql_wire_get_string(&r, &out->keyspace))
        return malformed_error(err, "A PREPARE");
    return BASE_OK;
}

int cql_get_execute(struct base_arena *arena, uint8_t version, struct base_slice body,
                    struct cql_execute *out, struct base_err *err)
{
    struct base_reader r = base_reader(body);
    memset(out, 0, sizeof *out);
    if (!cql_wire_get_string(&r, &out->id) ||
        (version >= 5 && !cql_wire_get_string(&r, &out->result_metadata_id)))
        return malformed_error(err, "An EXECUTE");
    return get_options(&r, arena, version, UINT32_MAX, &out->options, err);
}

static int get_statement(struct base_reader *r, struct base_arena *arena, uint8_t version,
                         struct cql_batch_statement *out, struct base_err *err)
{
    struct cql_query_options values = {0};
    uint8_t kind;
    memset(out, 0, sizeof *out);
    if (!base_get_u8(r, &kind))
        return malformed_error(err, "A BATCH");
    if (kind > 1)
        return base_err_set(err, BASE_E_INVALID,
                            "Invalid query kind in BATCH messages. Must be 0 or 1 but got %u",
                            kind);
    if (kind == 0 ? !cql_wire_get_long_string(r, &out->text) : !cql_wire_get_string(r, &out->id))
        return malformed_error(err, "A BATCH");
    int rc = get_values(r, arena, version, false, &values, err);
    out->values = values.values;
    out->value_count = values.value_count;
    return rc;
}

int cql_get_batch(struct base_arena *arena, uint8_t version, struct base_slice body,
                  struct cql_batch_request *out, struct base_err *err)
{
    struct base_reader r = base_reader(body);
    uint8_t kind;
    uint16_t n;
    memset(out, 0, sizeof *out);

    if (!base_get_u8(&r, &kind) || !cql_wire_get_short(&r, &n) || n > base_reader_left(&r) / 3)
        return malformed_error(err, "A BATCH");
    if (kind > CQL_BATCH_COUNTER)
        return base_err_set(err, BASE_E_INVALID, "Invalid BATCH message type %u", kind);
    out->kind = (enum cql_batch_kind)kind;

    struct cql_batch_statement *statements = base_arena_alloc(arena, (n + 1u) * sizeof *statements);
    if (!statements)
        return base_err_no_memory(err, "batch");
    for (size_t i = 0; i < n; i++)
        BASE_TRY(get_statement(&r, arena, version, &statements[i], err));
    out->statements = statements;
    out->statement_count = n;

    return get_options(&r, arena, version, BATCH_FLAGS, &out->options, err);
}
