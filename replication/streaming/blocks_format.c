/* Encoding and decoding of BLOCKS requests (docs/formats/messages.md). */
#include "replication/streaming/blocks_format.h"

static void put_open(const struct repli_blocks_request *r, struct base_buf *out)
{
    base_buf_add(out, r->table_id.bytes, sizeof r->table_id.bytes);
    base_buf_add_varint(out, base_zigzag(r->truncated_us));
    base_buf_add_varint(out, r->span_count);
    for (size_t i = 0; i < r->span_count; i++) {
        base_buf_add_le64(out, (uint64_t)r->spans[i].after);
        base_buf_add_le64(out, (uint64_t)r->spans[i].upto);
    }
}

int repli_blocks_request_put(const struct repli_blocks_request *r, struct base_buf *out)
{
    base_buf_add_u8(out, (uint8_t)r->kind);
    if (r->kind == REPLI_BLOCKS_OPEN) {
        put_open(r, out);
        return base_buf_end(out);
    }
    base_buf_add_varint(out, r->number);
    if (r->kind == REPLI_BLOCKS_READ)
        base_buf_add_varint(out, r->size_max);
    base_buf_add_slice(out, r->place);
    return base_buf_end(out);
}

/* Decodes the spans. Returns false unless they are non-empty, ascending and disjoint. */
static bool get_spans(struct base_reader *in, struct repli_blocks_request *out)
{
    uint64_t count, after, upto;
    if (!base_get_varint(in, &count) || count == 0 || count > REPL_BLOCKS_SPANS_MAX)
        return false;
    for (; out->span_count < count; out->span_count++) {
        if (!base_get_u64le(in, &after) || !base_get_u64le(in, &upto))
            return false;
        struct repl_span span = {(int64_t)after, (int64_t)upto};
        if (span.after >= span.upto ||
            (out->span_count && span.after < out->spans[out->span_count - 1].upto))
            return false;
        out->spans[out->span_count] = span;
    }
    return base_reader_left(in) == 0;
}

bool repli_blocks_request_get(struct base_slice body, struct repli_blocks_request *out)
{
    struct base_reader in = base_reader(body);
    uint8_t kind;

    *out = (struct repli_blocks_request){0};
    if (!base_get_u8(&in, &kind) || kind > REPLI_BLOCKS_CLOSE)
        return false;
    out->kind = (enum repli_blocks_kind)kind;

    if (kind == REPLI_BLOCKS_OPEN) {
        if (!base_get_uuid(&in, &out->table_id) || !base_get_zigzag(&in, &out->truncated_us))
            return false;
        return get_spans(&in, out);
    }

    if (!base_get_varint(&in, &out->number) ||
        (kind == REPLI_BLOCKS_READ && !base_get_varint(&in, &out->size_max)))
        return false;
    out->place = base_slice(in.next, base_reader_left(&in));
    return kind == REPLI_BLOCKS_READ || out->place.len == 0;
}
