/* Framing of the CQL native protocol: envelopes, per-message body compression (v3, v4) and segments
 * (v5).
 *
 * Invariants:
 *  1. The decoder uses a segment's payload only after verifying both checksums, and returns only
 *     complete messages.
 *  2. A length is compared with frame_size_max before memory is allocated for it.
 *  3. Between messages, the encoder's `bytes` holds either complete messages, or complete segments
 *     followed by at most one open segment. The open segment's payload does not exceed
 *     CQL_WIRE_SEGMENT_PAYLOAD_MAX.
 *  4. A message larger than a segment shares its segments with no other message, and none of them
 *     is self-contained. */
#include "cql/wire/wire.h"

#include "base/compress.h"

enum {
    SEGMENT_HEADER_MAX = 8,
    SEGMENT_TRAILER = 4,
    COMPRESS_THRESHOLD = 512,
    LEGACY_HEADER_LEN = 8
};
#define SELF_CONTAINED_PLAIN (1u << 17)
#define SELF_CONTAINED_LZ4 (UINT64_C(1) << 34)
#define NONE SIZE_MAX

static size_t segment_header_len(enum cql_wire_compression compression)
{
    return compression == CQL_WIRE_LZ4 ? 8 : 6;
}

/* Checksums. */

uint32_t cql_wire_crc24(const uint8_t *data, size_t len)
{
    uint32_t crc = 0x875060;
    for (size_t i = 0; i < len; i++) {
        crc ^= (uint32_t)data[i] << 16;
        for (int bit = 0; bit < 8; bit++)
            crc = (crc << 1) ^ ((crc & 0x800000) ? 0x1974F0Bu : 0);
    }
    return crc;
}

uint32_t cql_wire_crc32(const uint8_t *data, size_t len)
{
    static const uint8_t seed[4] = {0xFA, 0x2D, 0x55, 0xCA};
    return base_crc32(base_crc32(0, seed, sizeof seed), data, len);
}

static void put_le24(uint8_t *p, uint32_t v)
{
    p[0] = (uint8_t)v;
    p[1] = (uint8_t)(v >> 8);
    p[2] = (uint8_t)(v >> 16);
}

static uint32_t get_le24(const uint8_t *p)
{
    return p[0] | (uint32_t)p[1] << 8 | (uint32_t)p[2] << 16;
}

/* Decoding. */

void cql_wire_in_init(struct cql_wire_in *in, bool is_client, uint32_t frame_size_max)
{
    memset(in, 0, sizeof *in);
    in->is_client = is_client;
    in->frame_size_max = frame_size_max;
    base_buf_init(&in->assembly,
                  (size_t)frame_size_max + CQL_WIRE_HEADER_LEN + CQL_WIRE_SEGMENT_PAYLOAD_MAX);
    base_buf_init(&in->plain, frame_size_max);
}

void cql_wire_in_fini(struct cql_wire_in *in)
{
    base_buf_fini(&in->assembly);
    base_buf_fini(&in->plain);
}

void cql_wire_in_release(struct cql_wire_in *in)
{
    base_buf_fini(&in->plain);
    if (in->assembly_at == in->assembly.len) {
        base_buf_fini(&in->assembly);
        in->assembly_at = 0;
    }
}

/* Reports that the stream cannot be decoded any further. */
static enum cql_wire_step bad_stream(struct base_err *err, const char *why)
{
    base_err_set(err, BASE_E_INVALID, "%s", why);
    return CQL_WIRE_BAD;
}

/* Decodes and validates the envelope header at `p`, where 9 bytes must be available. */
static int read_header(const struct cql_wire_in *in, const uint8_t *p, struct cql_message *message,
                       uint32_t *len, struct base_err *err)
{
    message->version = p[0] & 0x7f;
    message->is_response = p[0] >> 7;
    message->flags = p[1];
    message->stream = (int16_t)base_get_be16(p + 2);
    message->opcode = p[4];
    *len = base_get_be32(p + 5);

    if (in->version && message->version != in->version)
        return base_err_set(err, BASE_E_INVALID,
                            "Invalid message version. Got %u/v%u but previous messages on this "
                            "connection had version %u/v%u",
                            message->version, message->version, in->version, in->version);
    if (message->is_response != in->is_client)
        return base_err_set(err, BASE_E_INVALID,
                            "Wrong protocol direction (expected %s, got %s) for opcode %u",
                            in->is_client ? "RESPONSE" : "REQUEST",
                            message->is_response ? "RESPONSE" : "REQUEST", message->opcode);

    if (*len > in->frame_size_max)
        return base_err_set(err, BASE_E_LIMIT,
                            "Request is too big: length %u exceeds maximum allowed length %u", *len,
                            in->frame_size_max);
    return BASE_OK;
}

/* Reads the uncompressed length that a body declares, and advances `body` to the compressed
 * data. */
static bool read_uncompressed_length(enum cql_wire_compression compression, struct base_slice *body,
                                     uint64_t *len)
{
    struct base_reader r = base_reader(*body);
    struct base_slice be;
    if (compression == CQL_WIRE_SNAPPY) /* the length is part of the Snappy data */
        return base_get_varint(&r, len);
    if (!base_get_raw(&r, 4, &be))
        return false;
    *len = base_get_be32(be.data);
    *body = base_slice(r.next, base_reader_left(&r));
    return true;
}

static int decompress_body(struct cql_wire_in *in, struct cql_message *message,
                           struct base_err *err)
{
    uint64_t len;
    struct base_slice body = message->body;
    if (in->compression == CQL_WIRE_PLAIN)
        return base_err_set(err, BASE_E_INVALID,
                            "Message has a compressed body, but no compression was negotiated");

    if (!read_uncompressed_length(in->compression, &body, &len))
        return base_err_set(err, BASE_E_INVALID, "Compressed body is truncated");
    if (len > in->frame_size_max)
        return base_err_set(err, BASE_E_LIMIT,
                            "Request is too big: length %llu exceeds maximum allowed length %u",
                            (unsigned long long)len, in->frame_size_max);

    message->body = (struct base_slice){0};
    base_buf_reset(&in->plain);
    int rc = base_buf_reserve(&in->plain, len ? len : 1);
    if (rc != BASE_OK)
        return base_err_explain(err, rc, "decompress");

    if (base_decompress(in->compression == CQL_WIRE_LZ4 ? BASE_COMPRESS_LZ4 : BASE_COMPRESS_SNAPPY,
                        body, in->plain.data, len) != BASE_OK)
        return base_err_set(err, BASE_E_INVALID, "Compressed body is corrupt");
    in->plain.len = len;
    message->body = base_buf_view(&in->plain);
    return BASE_OK;
}

/* Returns CQL_WIRE_TOO_BIG if the message failed only for its size and may be skipped, and
 * CQL_WIRE_BAD otherwise. */
static enum cql_wire_step classify_error(const struct cql_wire_in *in, int rc, uint32_t len)
{
    return rc == BASE_E_LIMIT && in->skip_oversized && len <= INT32_MAX ? CQL_WIRE_TOO_BIG
                                                                        : CQL_WIRE_BAD;
}

/* Detects protocol versions 1 and 2, whose 8-byte header has a one-byte stream id. Decodes enough
 * of it for a server to reply with the supported versions, or for a client to report the server's
 * version. */
static bool is_legacy_protocol(const struct cql_wire_in *in, struct base_slice bytes,
                               struct cql_message *message, struct base_err *err)
{
    uint8_t direction = in->is_client ? 0x80 : 0;
    if (in->version || bytes.len < LEGACY_HEADER_LEN ||
        (bytes.data[0] != (1 | direction) && bytes.data[0] != (2 | direction)))
        return false;
    *message = (struct cql_message){.version = bytes.data[0] & 0x7f,
                                    .is_response = in->is_client,
                                    .flags = bytes.data[1],
                                    .stream = (int8_t)bytes.data[2],
                                    .opcode = bytes.data[3]};
    base_err_set(err, BASE_E_INVALID, "Protocol %u is not supported", message->version);
    return true;
}

/* Decodes the envelope at the front of `bytes` on a connection without segments. */
static enum cql_wire_step next_unsegmented(struct cql_wire_in *in, struct base_slice bytes,
                                           size_t *used, size_t *wanted,
                                           struct cql_message *message, struct base_err *err)
{
    uint32_t len;

    /* Skip what remains of a message that was too big. */
    size_t dropped = in->discard < bytes.len ? in->discard : bytes.len;
    in->discard -= dropped;
    *used = dropped;
    *wanted = CQL_WIRE_HEADER_LEN;
    bytes = base_slice(bytes.data + dropped, bytes.len - dropped);

    if (BASE_UNLIKELY(is_legacy_protocol(in, bytes, message, err)))
        return CQL_WIRE_BAD;
    if (bytes.len < CQL_WIRE_HEADER_LEN)
        return CQL_WIRE_MORE;

    int rc = read_header(in, bytes.data, message, &len, err);
    *wanted = CQL_WIRE_HEADER_LEN + (size_t)len;
    if (rc != BASE_OK) {
        enum cql_wire_step step = classify_error(in, rc, len);
        in->discard = step == CQL_WIRE_TOO_BIG ? *wanted : 0;
        return step;
    }
    if (bytes.len < *wanted)
        return CQL_WIRE_MORE;

    message->body = base_slice(bytes.data + CQL_WIRE_HEADER_LEN, len);
    if ((message->flags & CQL_FLAG_COMPRESSED) && message->version < 5 &&
        (rc = decompress_body(in, message, err)) != BASE_OK) {
        enum cql_wire_step step = classify_error(in, rc, len);
        *used += step == CQL_WIRE_TOO_BIG ? *wanted : 0;
        return step;
    }

    message->flags &= (uint8_t)~CQL_FLAG_COMPRESSED;
    *used += *wanted;
    return CQL_WIRE_MESSAGE;
}

/* Decodes the envelope at the front of a self-contained segment's payload, which must hold all of
 * it. */
static enum cql_wire_step next_in_segment(struct cql_wire_in *in, struct base_slice payload,
                                          size_t *len_used, struct cql_message *message,
                                          struct base_err *err)
{
    uint32_t len = 0;
    int rc = payload.len >= CQL_WIRE_HEADER_LEN ? read_header(in, payload.data, message, &len, err)
                                                : BASE_OK;
    if (rc != BASE_OK && classify_error(in, rc, len) == CQL_WIRE_BAD)
        return CQL_WIRE_BAD;
    if (payload.len < CQL_WIRE_HEADER_LEN || payload.len - CQL_WIRE_HEADER_LEN < len)
        return bad_stream(err, "A self-contained segment ends in the middle of a message");
    message->flags &= (uint8_t)~CQL_FLAG_COMPRESSED;
    message->body = base_slice(payload.data + CQL_WIRE_HEADER_LEN, len);
    *len_used = CQL_WIRE_HEADER_LEN + (size_t)len;
    return rc == BASE_OK ? CQL_WIRE_MESSAGE : CQL_WIRE_TOO_BIG;
}

struct segment {
    size_t header_len, total; /* total includes the header and the trailer */
    struct base_slice payload;
    uint32_t plain_len; /* uncompressed length; 0 if not compressed */
    bool self_contained;
};

/* Parses the segment at the front of `bytes` and verifies both checksums. */
static enum cql_wire_step read_segment(const struct cql_wire_in *in, struct base_slice bytes,
                                       struct segment *s, size_t *wanted, struct base_err *err)
{
    bool lz4 = in->compression == CQL_WIRE_LZ4;
    s->header_len = segment_header_len(in->compression);
    *wanted = s->header_len;
    if (bytes.len < s->header_len)
        return CQL_WIRE_MORE;

    /* The header is a little-endian word with the lengths and a flag, followed by its CRC-24. */
    size_t word_len = s->header_len - 3;
    uint64_t word = base_get_le32(bytes.data) & (lz4 ? UINT32_MAX : 0xFFFFFF);
    if (lz4)
        word |= (uint64_t)bytes.data[4] << 32;
    if (cql_wire_crc24(bytes.data, word_len) != get_le24(bytes.data + word_len))
        return bad_stream(err, "Segment header: checksum mismatch");

    size_t len = word & CQL_WIRE_SEGMENT_PAYLOAD_MAX;
    s->plain_len = lz4 ? (uint32_t)(word >> 17) & CQL_WIRE_SEGMENT_PAYLOAD_MAX : 0;
    s->self_contained = word & (lz4 ? SELF_CONTAINED_LZ4 : SELF_CONTAINED_PLAIN);
    s->total = s->header_len + len + SEGMENT_TRAILER;
    *wanted = s->total;
    if (bytes.len < s->total)
        return CQL_WIRE_MORE;

    s->payload = base_slice(bytes.data + s->header_len, len);
    if (cql_wire_crc32(s->payload.data, len) != base_get_le32(s->payload.data + len))
        return bad_stream(err, "Segment payload: checksum mismatch");
    return CQL_WIRE_MESSAGE;
}

/* Appends a segment's payload to `assembly`, decompressing it if necessary. */
static int assemble(struct cql_wire_in *in, const struct segment *s, struct base_err *err)
{
    size_t len = s->plain_len ? s->plain_len : s->payload.len;
    int rc = base_buf_reserve(&in->assembly, len);
    if (rc != BASE_OK)
        return base_err_explain(err, rc, "segment");
    uint8_t *to = in->assembly.data + in->assembly.len;
    if (!s->plain_len && len)
        memcpy(to, s->payload.data, len);
    else if (s->plain_len && base_decompress(BASE_COMPRESS_LZ4, s->payload, to, len) != BASE_OK)
        return base_err_set(err, BASE_E_INVALID, "Compressed segment is corrupt");
    in->assembly.len += len;
    return BASE_OK;
}

/* Discards one segment of a message that is being skipped. */
static enum cql_wire_step skip_segment(struct cql_wire_in *in, const struct segment *s,
                                       struct base_err *err)
{
    size_t len = s->plain_len ? s->plain_len : s->payload.len;
    if (len > in->discard)
        return bad_stream(
            err, "Unexpected data after the end of a multi-segment message in its last segment");
    in->discard -= len;
    in->partial = in->discard > 0;
    return CQL_WIRE_MORE;
}

/* Processes one segment of a multi-segment message. Returns CQL_WIRE_MORE until the message is
 * complete. */
static enum cql_wire_step next_multi_segment(struct cql_wire_in *in, const struct segment *s,
                                             struct cql_message *message, struct base_err *err)
{
    uint32_t len = 0;
    if (in->discard)
        return skip_segment(in, s, err);

    if (!in->partial) {
        base_buf_reset(&in->assembly);
        in->assembly_at = 0;
    }
    in->partial = true;
    if (assemble(in, s, err) != BASE_OK)
        return CQL_WIRE_BAD;
    if (in->assembly.len < CQL_WIRE_HEADER_LEN)
        return CQL_WIRE_MORE;

    int rc = read_header(in, in->assembly.data, message, &len, err);
    size_t total = CQL_WIRE_HEADER_LEN + (size_t)len;
    if (rc != BASE_OK && classify_error(in, rc, len) == CQL_WIRE_TOO_BIG &&
        in->assembly.len < total) {
        in->discard = total - in->assembly.len;
        base_buf_reset(&in->assembly);
        return CQL_WIRE_TOO_BIG;
    }
    if (rc != BASE_OK)
        return CQL_WIRE_BAD;

    if (in->assembly.len < total)
        return CQL_WIRE_MORE;
    if (in->assembly.len > total)
        return bad_stream(
            err, "Unexpected data after the end of a multi-segment message in its last segment");

    in->partial = false;
    in->assembly_at = total;
    message->flags &= (uint8_t)~CQL_FLAG_COMPRESSED;
    message->body = base_slice(in->assembly.data + CQL_WIRE_HEADER_LEN, len);
    return CQL_WIRE_MESSAGE;
}

/* Makes a self-contained segment available to next_in_segment(), and adds the bytes consumed to
 * *used. */
static int open_segment(struct cql_wire_in *in, const struct segment *s, size_t *used,
                        struct base_err *err)
{
    if (in->partial)
        return base_err_set(
            err, BASE_E_INVALID,
            "Unexpected self-contained segment in the middle of a multi-segment message");
    if (!s->plain_len && s->payload.len) {
        in->segment_left = s->payload.len;
        *used += s->header_len;
        return BASE_OK;
    }
    *used += s->total;
    base_buf_reset(&in->assembly);
    in->assembly_at = 0;
    return assemble(in, s, err);
}

/* Decodes the next message on a v5 connection. It first drains the current self-contained segment,
 * which is either in the caller's input or decompressed in `assembly`, and then reads further
 * segments. */
static enum cql_wire_step next_segmented(struct cql_wire_in *in, struct base_slice bytes,
                                         size_t *used, size_t *wanted, struct cql_message *message,
                                         struct base_err *err)
{
    for (;;) {
        struct base_slice rest = base_slice(bytes.data + *used, bytes.len - *used);
        struct segment s;
        size_t len = 0;
        if (in->segment_left) {
            /* The caller must still hold the rest of the segment, because it has not been
             * consumed. */
            BASE_ASSERT(rest.len >= in->segment_left + SEGMENT_TRAILER);
            enum cql_wire_step step =
                next_in_segment(in, base_slice(rest.data, in->segment_left), &len, message, err);
            in->segment_left -= len;
            *used += len + (in->segment_left == 0 ? SEGMENT_TRAILER : 0);
            return step;
        }

        if (!in->partial && in->assembly_at < in->assembly.len) {
            struct base_slice payload =
                base_slice(in->assembly.data + in->assembly_at, in->assembly.len - in->assembly_at);
            enum cql_wire_step step = next_in_segment(in, payload, &len, message, err);
            in->assembly_at += len;
            return step;
        }

        enum cql_wire_step step = read_segment(in, rest, &s, wanted, err);
        if (step != CQL_WIRE_MESSAGE)
            return step;
        if (s.self_contained) {
            if (open_segment(in, &s, used, err) != BASE_OK)
                return CQL_WIRE_BAD;
            continue;
        }

        *used += s.total;
        const bool knew_size =
            in->partial && (in->discard || in->assembly.len >= CQL_WIRE_HEADER_LEN);
        step = next_multi_segment(in, &s, message, err);
        if (step != CQL_WIRE_MORE)
            return step;
        *message = (struct cql_message){0};

        if (in->stops_at_size && !knew_size) {
            *wanted = 0;
            return step;
        }
    }
}

enum cql_wire_step cql_wire_next(struct cql_wire_in *in, struct base_slice bytes, size_t *used,
                                 size_t *wanted, struct cql_message *message, struct base_err *err)
{
    BASE_ASSERT(in->frame_size_max > 0);
    BASE_ASSERT(!in->segments || in->compression != CQL_WIRE_SNAPPY);
    *used = *wanted = 0;
    *message = (struct cql_message){0};
    return in->segments ? next_segmented(in, bytes, used, wanted, message, err)
                        : next_unsegmented(in, bytes, used, wanted, message, err);
}

/* Returns the size that the envelope at the front of `bytes` declares, decompressed if that is
 * larger. Returns 0 if the header is incomplete or the message is oversized. */
static size_t declared_size(const struct cql_wire_in *in, struct base_slice bytes)
{
    if (bytes.len < CQL_WIRE_HEADER_LEN)
        return 0;
    size_t len = base_get_be32(bytes.data + 5);
    if (len > in->frame_size_max)
        return 0;
    uint64_t plain = 0;
    struct base_slice body =
        base_slice(bytes.data + CQL_WIRE_HEADER_LEN, bytes.len - CQL_WIRE_HEADER_LEN);
    bool compressed =
        !in->segments && in->compression != CQL_WIRE_PLAIN && (bytes.data[1] & CQL_FLAG_COMPRESSED);
    if (compressed && read_uncompressed_length(in->compression, &body, &plain) && plain > len &&
        plain <= in->frame_size_max)
        len = (size_t)plain;
    return CQL_WIRE_HEADER_LEN + len;
}

size_t cql_wire_next_message_size(const struct cql_wire_in *in, struct base_slice bytes)
{
    if (in->discard)
        return 0;
    if (!in->segments || in->segment_left)
        return declared_size(in, bytes);
    if (in->partial)
        return declared_size(in, base_buf_view(&in->assembly));
    if (in->assembly_at < in->assembly.len)
        return declared_size(in, base_slice(in->assembly.data + in->assembly_at,
                                            in->assembly.len - in->assembly_at));
    return bytes.len && in->compression == CQL_WIRE_LZ4 ? CQL_WIRE_SEGMENT_PAYLOAD_MAX : 0;
}

/* Encoding. */

void cql_wire_out_init(struct cql_wire_out *out, bool is_client, size_t len_max)
{
    memset(out, 0, sizeof *out);
    out->is_client = is_client;
    out->segment_at = out->message_at = NONE;
    base_buf_init(&out->bytes, len_max);
    base_buf_init(&out->scratch, len_max);
    base_buf_init(&out->spill, len_max);
}

void cql_wire_out_fini(struct cql_wire_out *out)
{
    base_buf_fini(&out->bytes);
    base_buf_fini(&out->scratch);
    base_buf_fini(&out->spill);
}

void cql_wire_out_release(struct cql_wire_out *out)
{
    BASE_ASSERT(out->message_at == NONE);
    base_buf_fini(&out->scratch);
    base_buf_fini(&out->spill);
    if (out->bytes.len == 0)
        base_buf_fini(&out->bytes);
}

/* Opens a segment by appending a placeholder for its header. */
static int begin_segment(struct cql_wire_out *out)
{
    static const uint8_t placeholder[SEGMENT_HEADER_MAX];
    size_t at = out->bytes.len;
    BASE_TRY(base_buf_put(&out->bytes, placeholder, segment_header_len(out->compression)));
    out->segment_at = at;
    return BASE_OK;
}

int cql_wire_begin(struct cql_wire_out *out, enum cql_opcode opcode, int16_t stream, uint8_t flags)
{
    BASE_ASSERT(out->message_at == NONE && !(flags & CQL_FLAG_COMPRESSED));
    size_t at = out->bytes.len;
    bool opens = out->segments && out->segment_at == NONE;
    int rc = opens ? begin_segment(out) : BASE_OK;

    uint8_t header[CQL_WIRE_HEADER_LEN] = {(uint8_t)(out->version | (out->is_client ? 0 : 0x80)),
                                           flags, 0, 0, (uint8_t)opcode};
    base_put_be16(header + 2, (uint16_t)stream);
    size_t header_at = out->bytes.len;
    if (rc == BASE_OK)
        rc = base_buf_put(&out->bytes, header, sizeof header);

    if (rc == BASE_OK) {
        out->message_at = header_at;
    } else if (opens) {
        out->bytes.len = at;
        out->segment_at = NONE;
    }
    return rc;
}

int cql_wire_put_legacy_error(struct base_buf *buf, uint8_t version, int16_t stream,
                              const struct cql_error *error)
{
    uint8_t header[LEGACY_HEADER_LEN] = {version | 0x80, 0, (uint8_t)stream, CQL_OPCODE_ERROR};
    size_t at = buf->len;
    int rc = base_buf_put(buf, header, sizeof header);
    if (rc == BASE_OK)
        rc = cql_put_error(buf, version, error);
    if (rc == BASE_OK)
        base_put_be32(buf->data + at + 4, (uint32_t)(buf->len - at - sizeof header));
    else
        buf->len = at;
    return rc;
}

void cql_wire_abandon(struct cql_wire_out *out)
{
    BASE_ASSERT(out->message_at != NONE && out->message_at <= out->bytes.len);
    out->bytes.len = out->message_at;
    out->message_at = NONE;
    if (out->segment_at != NONE &&
        out->bytes.len == out->segment_at + segment_header_len(out->compression)) {
        out->bytes.len = out->segment_at;
        out->segment_at = NONE;
    }
}

/* Compresses the v3 or v4 body at offset `body_at` in place, if that makes it shorter. */
static int compress_body(struct cql_wire_out *out, size_t body_at)
{
    struct base_slice body = base_slice(out->bytes.data + body_at, out->bytes.len - body_at);
    base_buf_reset(&out->scratch);
    if (out->compression == CQL_WIRE_LZ4) {
        BASE_TRY(base_buf_put_be32(&out->scratch, (uint32_t)body.len));
        BASE_TRY(base_compress(BASE_COMPRESS_LZ4, 0, body, &out->scratch));
    } else {
        BASE_TRY(base_compress(BASE_COMPRESS_SNAPPY, 0, body, &out->scratch));
    }
    if (out->scratch.len >= body.len)
        return BASE_OK;
    memcpy(out->bytes.data + body_at, out->scratch.data, out->scratch.len);
    out->bytes.len = body_at + out->scratch.len;
    out->bytes.data[out->message_at + 1] |= CQL_FLAG_COMPRESSED;
    return BASE_OK;
}

/* Closes the open segment, whose payload is everything after its header. On failure, the segment is
 * unchanged. */
static int close_segment(struct cql_wire_out *out, bool self_contained)
{
    size_t header_len = segment_header_len(out->compression), start = out->segment_at + header_len;
    size_t len = out->bytes.len - start, stored = len;
    uint64_t word;
    BASE_ASSERT(len > 0 && len <= CQL_WIRE_SEGMENT_PAYLOAD_MAX);

    BASE_TRY(base_buf_reserve(&out->bytes, SEGMENT_TRAILER));

    /* The payload is stored compressed only if that makes it shorter. */
    if (out->compression == CQL_WIRE_LZ4) {
        base_buf_reset(&out->scratch);
        if (len > COMPRESS_THRESHOLD)
            BASE_TRY(base_compress(BASE_COMPRESS_LZ4, 0, base_slice(out->bytes.data + start, len),
                                   &out->scratch));
        bool shorter = out->scratch.len > 0 && out->scratch.len < len;
        if (shorter) {
            stored = out->scratch.len;
            memcpy(out->bytes.data + start, out->scratch.data, stored);
        }
        word = stored | (shorter ? (uint64_t)len << 17 : 0) |
               (self_contained ? SELF_CONTAINED_LZ4 : 0);
    } else {
        word = len | (self_contained ? SELF_CONTAINED_PLAIN : 0);
    }

    /* Fill in the header that was reserved, and append the payload's checksum. */
    uint8_t bytes[8], *header = out->bytes.data + out->segment_at;
    base_put_le64(bytes, word);
    memcpy(header, bytes, header_len - 3);
    put_le24(header + header_len - 3, cql_wire_crc24(header, header_len - 3));

    base_put_le32(out->bytes.data + start + stored,
                  cql_wire_crc32(out->bytes.data + start, stored));
    out->bytes.len = start + stored + SEGMENT_TRAILER;
    out->segment_at = NONE;
    return BASE_OK;
}

/* Moves a message that does not fit in the open segment into a new segment, or into as many as it
 * needs. */
static int spill(struct cql_wire_out *out)
{
    struct base_slice message =
        base_slice(out->bytes.data + out->message_at, out->bytes.len - out->message_at);

    /* Set the message aside, so that the segment can be closed without it. */
    BASE_TRY(base_buf_set(&out->spill, message));

    cql_wire_abandon(out);
    if (out->segment_at != NONE)
        BASE_TRY(close_segment(out, true));

    message = base_buf_view(&out->spill);
    size_t at = out->bytes.len;
    bool fits_one_segment = message.len <= CQL_WIRE_SEGMENT_PAYLOAD_MAX;
    int rc = BASE_OK;
    while (rc == BASE_OK && message.len) {
        size_t len =
            message.len < CQL_WIRE_SEGMENT_PAYLOAD_MAX ? message.len : CQL_WIRE_SEGMENT_PAYLOAD_MAX;
        rc = begin_segment(out);
        if (rc == BASE_OK)
            rc = base_buf_put(&out->bytes, message.data, len);
        if (rc == BASE_OK && !fits_one_segment)
            rc = close_segment(out, false);
        message = base_slice(message.data + len, message.len - len);
    }

    if (rc != BASE_OK) {
        out->bytes.len = at;
        out->segment_at = NONE;
    }
    return rc;
}

int cql_wire_end(struct cql_wire_out *out)
{
    BASE_ASSERT(out->message_at != NONE);
    size_t body_at = out->message_at + CQL_WIRE_HEADER_LEN;
    BASE_ASSERT(out->bytes.len >= body_at);

    int rc = out->bytes.len - body_at > INT32_MAX ? BASE_E_LIMIT : BASE_OK;
    if (rc == BASE_OK && !out->segments && out->compression != CQL_WIRE_PLAIN &&
        out->bytes.len - body_at > COMPRESS_THRESHOLD)
        rc = compress_body(out, body_at);

    if (rc == BASE_OK) {
        base_put_be32(out->bytes.data + out->message_at + 5, (uint32_t)(out->bytes.len - body_at));
        if (out->segments &&
            out->bytes.len - out->segment_at - segment_header_len(out->compression) >
                CQL_WIRE_SEGMENT_PAYLOAD_MAX)
            rc = spill(out);
    }

    if (rc != BASE_OK && out->message_at != NONE)
        cql_wire_abandon(out);
    out->message_at = NONE;
    return rc;
}

int cql_wire_finish(struct cql_wire_out *out, int rc)
{
    if (rc == BASE_OK)
        return cql_wire_end(out);
    cql_wire_abandon(out);
    return rc;
}

int cql_wire_flush(struct cql_wire_out *out)
{
    BASE_ASSERT(out->message_at == NONE);
    return out->segment_at == NONE ? BASE_OK : close_segment(out, true);
}
