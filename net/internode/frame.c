/* Frame encoding. A frame holds one message. See docs/formats/internode.md.
 *
 * Layout (offset, field):
 *   0 version u8, 1 flags u8, 2 verb u8, 3 length of the items u8, 4 body length u32,
 *   8 id u64, 16 sender (16 bytes), 32 generation u32, 36 remaining milliseconds u32,
 *   40 epoch u64, 48 trace id u64,
 *   56 checksum u64 (XXH3 of the items and body, seeded with the XXH3 of bytes 0 to 55),
 *   64 items (each: number u8, length u8, bytes), followed by the body
 *
 * Invariants:
 * 1. net_frame_get() accepts what net_frame_put() writes and nothing else. Unused bits are zero.
 * 2. Items are extension fields, which let later versions add data outside the body. An unknown
 *    item is skipped if its number is below ITEM_REQUIRED_MIN. Otherwise the message is decoded but
 *    marked, so that it is rejected. */
#include "base/checksum.h"
#include "net/internode/internode_private.h"

#define FLAGS_ALL (BASE_MESSAGE_REPLY | BASE_MESSAGE_FAILED | BASE_MESSAGE_ONE_WAY)

enum {
    ITEM_TIMES = 1,      /* the message's `received_us` and `sent_us` */
    ITEM_ENTRY_HASH = 2, /* the message's `entry_hash`, a hash of a metadata log entry */
    ITEM_TOMBSTONES = 3, /* the message's `skipped_tombstones` */
    ITEM_REPAIR = 4,     /* the message's `overlaps_repair` */
    /* a receiver must understand items with this number or a higher one */
    ITEM_REQUIRED_MIN = 0x80,
    TIMES_LEN = 16,
    WORD_LEN = 4 /* of the items that hold a u32 */
};

/* Returns the checksum of a frame whose items and body have `len` bytes in total. */
static uint64_t frame_checksum(const uint8_t *header, size_t len)
{
    return base_checksum_seeded(header + NETI_FRAME_HEADER, len,
                                base_checksum(header, NETI_FRAME_HEADER - 8));
}

/* Returns true if the frame needs an ITEM_TIMES item. */
static bool has_timestamps(const struct base_message *message)
{
    return message->received_us || message->sent_us;
}

/* Decodes the extension items into `out`. Returns false if they are truncated. */
static bool get_items(struct base_slice items, struct base_message *out)
{
    struct base_reader in = base_reader(items);
    uint8_t number, len;
    struct base_slice bytes;

    while (base_reader_left(&in) > 0) {
        if (!base_get_u8(&in, &number) || !base_get_u8(&in, &len) ||
            !base_get_raw(&in, len, &bytes))
            return false;

        if (number == ITEM_TIMES && len >= TIMES_LEN) {
            out->received_us = (int64_t)base_get_le64(bytes.data);
            out->sent_us = (int64_t)base_get_le64(bytes.data + 8);
        } else if (number == ITEM_ENTRY_HASH && len >= WORD_LEN) {
            out->entry_hash = base_get_le32(bytes.data);
        } else if (number == ITEM_TOMBSTONES && len >= WORD_LEN) {
            out->skipped_tombstones = base_get_le32(bytes.data);
        } else if (number == ITEM_REPAIR && len >= WORD_LEN) {
            out->overlaps_repair = base_get_le32(bytes.data) != 0;
        } else if (number >= ITEM_REQUIRED_MIN) {
            out->unknown = number;
        }
    }
    return true;
}

static void put_word_item(uint8_t *item, uint8_t number, uint32_t value)
{
    item[0] = number;
    item[1] = WORD_LEN;
    base_put_le32(item + 2, value);
}

int net_frame_put(const struct base_message *message, struct base_buf *out)
{
    BASE_ASSERT((message->flags & ~FLAGS_ALL) == 0);
    BASE_ASSERT(message->body.len <= UINT32_MAX);

    size_t times = has_timestamps(message) ? 2 + TIMES_LEN : 0,
           hash = message->entry_hash ? 2 + WORD_LEN : 0,
           tombstones = message->skipped_tombstones ? 2 + WORD_LEN : 0,
           items = times + hash + tombstones + (message->overlaps_repair ? 2 + WORD_LEN : 0),
           len = items + message->body.len;
    BASE_TRY(base_buf_reserve(out, NETI_FRAME_HEADER + len));

    uint8_t *p = out->data + out->len;
    p[0] = NET_FRAME_VERSION;
    p[1] = message->flags;
    p[2] = message->verb;
    p[3] = (uint8_t)items;
    base_put_le32(p + 4, (uint32_t)message->body.len);
    base_put_le64(p + 8, message->id);
    memcpy(p + 16, message->sender.bytes, 16);
    base_put_le32(p + 32, message->generation);
    base_put_le32(p + 36, message->timeout_ms);
    base_put_le64(p + 40, message->epoch);
    base_put_le64(p + 48, message->trace_id);

    if (times) {
        uint8_t *item = p + NETI_FRAME_HEADER;
        item[0] = ITEM_TIMES;
        item[1] = TIMES_LEN;
        base_put_le64(item + 2, (uint64_t)message->received_us);
        base_put_le64(item + 10, (uint64_t)message->sent_us);
    }

    if (hash)
        put_word_item(p + NETI_FRAME_HEADER + times, ITEM_ENTRY_HASH, message->entry_hash);
    if (tombstones)
        put_word_item(p + NETI_FRAME_HEADER + times + hash, ITEM_TOMBSTONES,
                      message->skipped_tombstones);
    if (message->overlaps_repair)
        put_word_item(p + NETI_FRAME_HEADER + times + hash + tombstones, ITEM_REPAIR, 1);

    if (message->body.len)
        memcpy(p + NETI_FRAME_HEADER + items, message->body.data, message->body.len);
    base_put_le64(p + 56, frame_checksum(p, len));
    out->len += NETI_FRAME_HEADER + len;
    return BASE_OK;
}

int net_frame_get(struct base_reader *in, size_t frame_size_max, struct base_message *out,
                  struct base_err *err)
{
    memset(out, 0, sizeof *out);
    size_t left = base_reader_left(in);
    if (left > 0 && in->next[0] != NET_FRAME_VERSION)
        return base_err_set(err, BASE_E_VERSION, "frame: unsupported version %u (expected %u)",
                            in->next[0], NET_FRAME_VERSION);
    if (left < NETI_FRAME_HEADER)
        return base_err_set(err, BASE_E_BUSY, "frame: truncated header");

    const uint8_t *p = in->next;
    size_t size = base_get_le32(p + 4);
    if (size > frame_size_max)
        return base_err_set(err, BASE_E_LIMIT, "frame: body of %zu bytes exceeds the limit of %zu",
                            size, frame_size_max);
    size_t items = p[3];
    if (left - NETI_FRAME_HEADER < items + size)
        return base_err_set(err, BASE_E_BUSY, "frame: truncated body");

    if (frame_checksum(p, items + size) != base_get_le64(p + 56))
        return base_err_set(err, BASE_E_CORRUPT, "frame: checksum mismatch");
    if ((p[1] & ~FLAGS_ALL) != 0)
        return base_err_set(err, BASE_E_CORRUPT, "frame: unknown flags %#x", p[1]);
    if (!get_items(base_slice(p + NETI_FRAME_HEADER, items), out)) {
        memset(out, 0, sizeof *out);
        return base_err_set(err, BASE_E_CORRUPT, "frame: truncated items");
    }

    out->flags = p[1];
    out->verb = p[2];
    out->id = base_get_le64(p + 8);
    memcpy(out->sender.bytes, p + 16, 16);
    out->generation = base_get_le32(p + 32);
    out->timeout_ms = base_get_le32(p + 36);
    out->epoch = base_get_le64(p + 40);
    out->trace_id = base_get_le64(p + 48);
    out->body = base_slice(p + NETI_FRAME_HEADER + items, size);

    in->next += NETI_FRAME_HEADER + items + size;
    return BASE_OK;
}
