/* Encoding and authentication of POST bodies and response chunks. Each consists of a header, with a
 * sequence number and a MAC, followed by frames. See docs/formats/internode.md.
 *
 * POST body (offset, field):
 *   0 version u8, 1 flags u8, 2 lane u8, 3 zero u8, 4 raw size u32, 8 session (16 bytes),
 *   24 sequence u64, 32 MAC (32 bytes), 64 payload
 * Response chunk:
 *   0 payload size u32, 4 raw size u32, 8 number u32, 12 flags u32, 16 MAC (32 bytes),
 *   48 payload
 *
 * Invariants:
 * 1. The MAC of a body covers its bytes 0 to 31 and the payload. The MAC of a chunk covers its
 *    bytes 0 to 15, the payload, and the lane and sequence number of the POST, so a chunk is valid
 *    at only one position of one response. Each direction has its own key.
 * 2. A payload is neither parsed nor decompressed until its MAC has been verified. The header
 *    declares the uncompressed size, which is rejected if it exceeds the limit. */
#include <gnutls/crypto.h>
#include <gnutls/gnutls.h>

#include "base/compress.h"
#include "net/internode/internode_private.h"

#define COMPRESS_SIZE_MIN 512u /* smaller payloads are not compressed */

/* Compresses everything after the first `head` bytes in place, if that makes it smaller. */
static int compress_payload(struct base_buf *buf, size_t head, bool *is_compressed)
{
    *is_compressed = false;

    if (buf->len - head < COMPRESS_SIZE_MIN)
        return BASE_OK;

    BASE_AUTO_BUF(smaller, buf->len_max);
    int rc = base_buf_put(&smaller, buf->data, head);
    if (rc == BASE_OK)
        rc = base_compress(BASE_COMPRESS_LZ4, 0, base_slice(buf->data + head, buf->len - head),
                           &smaller);

    if (rc == BASE_OK && smaller.len < buf->len) {
        base_buf_reset(buf);
        rc = base_buf_put_slice(buf, base_buf_view(&smaller));
        *is_compressed = rc == BASE_OK;
    } else if (rc == BASE_E_LIMIT) {
        rc = BASE_OK; /* incompressible */
    }

    return rc;
}

int neti_payload_decompress(struct base_slice payload, bool lz4, size_t raw_size,
                            struct base_buf *raw, struct base_slice *frames, struct base_err *err)
{
    *frames = payload;
    if (!lz4)
        return raw_size == payload.len
                   ? BASE_OK
                   : base_err_set(err, BASE_E_CORRUPT,
                                  "body: size is %zu bytes, but the header declares %zu",
                                  payload.len, raw_size);

    base_buf_init(raw, raw_size);
    int rc = base_buf_reserve(raw, raw_size);
    if (rc == BASE_OK)
        rc = base_decompress(BASE_COMPRESS_LZ4, payload, raw->data, raw_size);
    if (rc != BASE_OK) {
        base_buf_fini(raw);
        *frames = (struct base_slice){0};
        return base_err_set(err, rc, "body: %s",
                            rc == BASE_E_NOMEM ? "out of memory"
                                               : "data does not decompress to the declared size");
    }

    raw->len = raw_size;
    *frames = base_buf_view(raw);
    return BASE_OK;
}

/* POST bodies. */

/* Computes the MAC of `head` and `payload`. UMAC is used because the MAC dominated the cost of
 * streaming and UMAC is several times faster than HMAC-SHA256.
 *
 * UMAC must never sign two different messages with the same key and nonce. A session has one key
 * per direction, and the nonce holds the lane (connection type), the POST's sequence number and the
 * chunk number. That is not quite enough: the server may refuse a POST for lack of memory before it
 * has recorded the sequence number, and accept the same POST if it arrives again. The refusal and
 * the first chunk of replies would both be chunk 0, so the nonce also holds `refused`. */
static void compute_mac(void *mac, int lane, uint64_t sequence, uint32_t chunk, bool refused,
                        const uint8_t *head, size_t head_len, struct base_slice payload,
                        uint8_t out[NETI_MAC_LEN])
{
    uint8_t nonce[16] = {0};
    base_put_le64(nonce, sequence);
    base_put_le32(nonce + 8, chunk);
    nonce[12] = (uint8_t)lane;
    nonce[13] = refused;
    memset(out, 0, NETI_MAC_LEN);
    gnutls_hmac_set_nonce(mac, nonce, sizeof nonce);
    gnutls_hmac(mac, head, head_len);
    if (payload.len)
        gnutls_hmac(mac, payload.data, payload.len);
    gnutls_hmac_output(mac, out); /* also resets the handle */
}

int neti_body_seal(struct base_buf *body, struct neti_session *session, int lane, uint64_t sequence,
                   bool compress)
{
    BASE_ASSERT(body->len >= NETI_BODY_HEADER);
    BASE_ASSERT(body->len - NETI_BODY_HEADER <= UINT32_MAX);

    size_t raw_size = body->len - NETI_BODY_HEADER;
    bool is_compressed = false;
    if (compress)
        BASE_TRY(compress_payload(body, NETI_BODY_HEADER, &is_compressed));

    uint8_t *p = body->data;
    p[0] = NETI_VERSION;
    p[1] = (uint8_t)((is_compressed ? NETI_BODY_LZ4 : 0) | (compress ? NETI_BODY_WANTS_LZ4 : 0));
    p[2] = (uint8_t)lane;
    p[3] = 0;
    base_put_le32(p + 4, (uint32_t)raw_size);
    memcpy(p + 8, session->id, NETI_SESSION_ID_LEN);
    base_put_le64(p + 24, sequence);

    compute_mac(session->mac_to_server, lane, sequence, 0, false, p, 32,
                base_slice(p + NETI_BODY_HEADER, body->len - NETI_BODY_HEADER), p + 32);
    return BASE_OK;
}

int neti_body_parse(struct base_slice bytes, size_t raw_size_max, struct neti_body *out,
                    struct base_err *err)
{
    const uint8_t *p = bytes.data;
    memset(out, 0, sizeof *out);

    if (bytes.len > 0 && p[0] != NETI_VERSION)
        return base_err_set(
            err, BASE_E_VERSION,
            "body: unsupported version %u (expected %u): the nodes run incompatible releases", p[0],
            NETI_VERSION);
    if (bytes.len < NETI_BODY_HEADER)
        return base_err_set(err, BASE_E_CORRUPT, "body: truncated header (%zu bytes)", bytes.len);

    if ((p[1] & ~(NETI_BODY_LZ4 | NETI_BODY_WANTS_LZ4)) != 0 || p[2] >= NET_INTERNODE_LANES ||
        p[3] != 0)
        return base_err_set(err, BASE_E_CORRUPT, "body: unknown flags %#x or connection type %u",
                            p[1], p[2]);
    if (base_get_le32(p + 4) > raw_size_max)
        return base_err_set(err, BASE_E_LIMIT, "body: %u bytes of messages exceed the limit of %zu",
                            base_get_le32(p + 4), raw_size_max);

    out->flags = p[1];
    out->lane = p[2];
    out->raw_size = base_get_le32(p + 4);
    memcpy(out->session_id, p + 8, NETI_SESSION_ID_LEN);
    out->sequence = base_get_le64(p + 24);
    out->payload = base_slice(p + NETI_BODY_HEADER, bytes.len - NETI_BODY_HEADER);
    return BASE_OK;
}

bool neti_body_verify(struct base_slice bytes, struct neti_session *session)
{
    uint8_t mac[NETI_MAC_LEN];
    BASE_ASSERT(bytes.len >= NETI_BODY_HEADER);
    compute_mac(session->mac_to_server, bytes.data[2], base_get_le64(bytes.data + 24), 0, false,
                bytes.data, 32,
                base_slice(bytes.data + NETI_BODY_HEADER, bytes.len - NETI_BODY_HEADER), mac);
    return gnutls_memcmp(mac, bytes.data + 32, NETI_MAC_LEN) == 0;
}

/* Chunks. */

static void sign_chunk(struct neti_session *session, int lane, uint64_t sequence,
                       const uint8_t *head, struct base_slice payload, uint8_t out[NETI_MAC_LEN])
{
    uint8_t signed_head[32];
    base_put_le64(signed_head, (uint64_t)lane);
    base_put_le64(signed_head + 8, sequence);
    memcpy(signed_head + 16, head, 16);
    compute_mac(session->mac_to_client, lane, sequence, base_get_le32(head + 8),
                base_get_le32(head + 12) & NETI_CHUNK_REFUSED, signed_head, sizeof signed_head,
                payload, out);
}

int neti_chunk_seal(struct base_buf *chunk, struct neti_session *session, int lane,
                    uint64_t sequence, uint32_t number, unsigned flags, bool compress)
{
    BASE_ASSERT(chunk->len >= NETI_CHUNK_HEADER);
    BASE_ASSERT((flags & NETI_CHUNK_LZ4) == 0);
    size_t raw_size = chunk->len - NETI_CHUNK_HEADER;
    bool is_compressed = false;
    if (compress)
        BASE_TRY(compress_payload(chunk, NETI_CHUNK_HEADER, &is_compressed));
    uint8_t *p = chunk->data;
    base_put_le32(p, (uint32_t)(chunk->len - NETI_CHUNK_HEADER));
    base_put_le32(p + 4, (uint32_t)raw_size);
    base_put_le32(p + 8, number);
    base_put_le32(p + 12, flags | (is_compressed ? NETI_CHUNK_LZ4 : 0));
    sign_chunk(session, lane, sequence, p,
               base_slice(p + NETI_CHUNK_HEADER, chunk->len - NETI_CHUNK_HEADER), p + 16);
    return BASE_OK;
}

int neti_chunk_decode(struct base_reader *in, struct neti_session *session, int lane,
                      uint64_t sequence, uint32_t number, size_t raw_size_max,
                      struct neti_chunk *out, struct base_err *err)
{
    memset(out, 0, sizeof *out);
    if (base_reader_left(in) < NETI_CHUNK_HEADER)
        return base_err_set(err, BASE_E_BUSY, "response: truncated chunk header");

    const uint8_t *p = in->next;
    size_t size = base_get_le32(p), raw_size = base_get_le32(p + 4);
    unsigned flags = base_get_le32(p + 12);
    if (size > raw_size_max || raw_size > raw_size_max)
        return base_err_set(err, BASE_E_LIMIT,
                            "response: chunk of %zu bytes exceeds the limit of %zu",
                            size > raw_size ? size : raw_size, raw_size_max);
    if (base_get_le32(p + 8) != number ||
        (flags & ~(unsigned)(NETI_CHUNK_LZ4 | NETI_CHUNK_END | NETI_CHUNK_REFUSED)) != 0)
        return base_err_set(err, BASE_E_CORRUPT,
                            "response: received chunk %u with flags %#x, expected chunk %u",
                            base_get_le32(p + 8), flags, number);

    if (base_reader_left(in) - NETI_CHUNK_HEADER < size)
        return base_err_set(err, BASE_E_BUSY, "response: truncated chunk");
    out->payload = base_slice(p + NETI_CHUNK_HEADER, size);
    if (session) {
        uint8_t mac[NETI_MAC_LEN];
        sign_chunk(session, lane, sequence, p, out->payload, mac);
        if (gnutls_memcmp(mac, p + 16, NETI_MAC_LEN) != 0) {
            memset(out, 0, sizeof *out);
            return base_err_set(err, BASE_E_CORRUPT, "response: invalid chunk MAC");
        }
    }

    out->flags = flags;
    out->raw_size = raw_size;
    in->next += NETI_CHUNK_HEADER + size;
    return BASE_OK;
}
