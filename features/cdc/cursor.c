/* Cursors of change feeds (cursor.h). README.md specifies the encoding. */
#include "features/cdc/cursor.h"

#include "base/base64.h"
#include "base/checksum.h"

enum {
    VERSION_WITHOUT_PLACEMENT = 1,
    VERSION_WITHOUT_RANK = 2,
    VERSION = 3,
    RANK_LEN = 20, /* the bytes that follow the version and make the text sort */
    FLAG_HAS_DELIVERED = 1,
    FLAG_HAS_MOVED = 2,
    CHECKSUM_LEN = 4,
    BYTES_MAX = 256 + 32 * CDCI_CURSOR_LOGS_MAX,
};

void cdci_cursor_fini(struct cdci_cursor *cursor)
{
    free(cursor->logs);
    *cursor = (struct cdci_cursor){0};
}

/* Returns the index of the first entry whose key is not less than `key`. */
static size_t find_index(const struct cdci_cursor *cursor, uint64_t key)
{
    size_t low = 0, high = cursor->log_count;
    while (low < high) {
        const size_t middle = low + (high - low) / 2;
        if (cursor->logs[middle].key < key)
            low = middle + 1;
        else
            high = middle;
    }
    return low;
}

struct cdci_cursor_log *cdci_cursor_find(const struct cdci_cursor *cursor, uint64_t key)
{
    const size_t i = find_index(cursor, key);
    return i < cursor->log_count && cursor->logs[i].key == key ? &cursor->logs[i] : NULL;
}

static int reserve_logs(struct cdci_cursor *cursor, size_t count)
{
    return base_array_reserve((void **)&cursor->logs, &cursor->log_cap, count,
                              sizeof *cursor->logs);
}

int cdci_cursor_add(struct cdci_cursor *cursor, struct cdci_cursor_log log)
{
    if (cursor->log_count == CDCI_CURSOR_LOGS_MAX)
        return BASE_E_LIMIT;
    if (reserve_logs(cursor, cursor->log_count + 1) != BASE_OK)
        return BASE_E_NOMEM;
    const size_t i = find_index(cursor, log.key);
    memmove(cursor->logs + i + 1, cursor->logs + i, (cursor->log_count++ - i) * sizeof log);
    cursor->logs[i] = log;
    return BASE_OK;
}

int cdci_cursor_copy(struct cdci_cursor *to, const struct cdci_cursor *from)
{
    if (reserve_logs(to, from->log_count) != BASE_OK)
        return BASE_E_NOMEM;
    struct cdci_cursor_log *logs = to->logs;
    const size_t cap = to->log_cap;
    *to = *from;
    to->logs = logs;
    to->log_cap = cap;
    if (from->log_count)
        memcpy(logs, from->logs, from->log_count * sizeof *logs);
    return BASE_OK;
}

static uint32_t hash_table_id(struct base_uuid table_id)
{
    return (uint32_t)base_checksum(table_id.bytes, sizeof table_id.bytes);
}

/* Encoding. */

/* Appends the version and the rank. Each hexadecimal digit of the rank becomes one of the letters A
 * to P in the cursor's text, which have the same order under any collation. */
static int put_rank(const struct cdci_cursor *c, struct base_buf *out)
{
    uint64_t position = 0;
    for (size_t i = 0; i < c->log_count; i++)
        if (c->logs[i].position > position)
            position = c->logs[i].position;

    uint8_t text[(1 + RANK_LEN) / 3 * 4] = "AwAA"; /* the version and two zeros */
    unsigned __int128 rank = (unsigned __int128)position << 32 | (uint32_t)c->partial_events;
    for (size_t i = sizeof text; i > 4; rank >>= 4)
        text[--i] = (uint8_t)('A' + (rank & 15));
    return base_base64_parse(base_slice(text, sizeof text), out);
}

static int put_fields(const struct cdci_cursor *c, struct base_uuid table_id, struct base_buf *out)
{
    const uint64_t numbers[] = {
        c->first_read_ns,   c->truncated_epoch,   c->schema_epoch,   c->quorum,
        c->lost_log_count,  c->recovery_position, c->unlisted_count, c->partial_events,
        c->definition_hash, c->skipped_position,  c->raised_epoch,   c->placement_hash,
    };

    BASE_TRY(put_rank(c, out));
    base_buf_add_u8(out, (uint8_t)((c->has_delivered ? FLAG_HAS_DELIVERED : 0) |
                                   (c->has_moved ? FLAG_HAS_MOVED : 0)));
    base_buf_add_le32(out, hash_table_id(table_id));
    for (size_t i = 0; i < BASE_COUNT(numbers); i++)
        base_buf_add_varint(out, numbers[i]);
    if (c->partial_events)
        base_buf_add(out, c->partial_id.bytes, sizeof c->partial_id.bytes);

    for (size_t i = 0; i < c->log_count; i++) {
        base_buf_add_le64(out, c->logs[i].key);
        base_buf_add_le64(out, c->logs[i].position << 1 | c->logs[i].is_finished);
    }

    BASE_TRY(base_buf_end(out));
    return base_buf_put_le32(out, (uint32_t)base_checksum(out->data, out->len));
}

int cdci_cursor_encode(const struct cdci_cursor *cursor, struct base_uuid table_id,
                       struct base_buf *out)
{
    BASE_AUTO_BUF(bytes, BYTES_MAX);
    BASE_TRY(put_fields(cursor, table_id, &bytes));
    BASE_TRY(base_buf_reserve(out, BASE_BASE64_SIZE(bytes.len)));
    out->len += base_base64_print(base_buf_view(&bytes), (char *)out->data + out->len);
    return BASE_OK;
}

/* Decoding. These functions return INVALID for malformed input. */

static int get_fields(struct base_reader *in, uint8_t version, struct cdci_cursor *c)
{
    uint64_t *const numbers[] = {
        &c->first_read_ns,   &c->truncated_epoch,   &c->schema_epoch,   &c->quorum,
        &c->lost_log_count,  &c->recovery_position, &c->unlisted_count, &c->partial_events,
        &c->definition_hash, &c->skipped_position,  &c->raised_epoch,   &c->placement_hash,
    };

    for (size_t i = 0; i < BASE_COUNT(numbers) - (version == VERSION_WITHOUT_PLACEMENT); i++)
        if (!base_get_varint(in, numbers[i]))
            return BASE_E_INVALID;
    if (c->lost_log_count > UINT32_MAX || (c->first_read_ns && !c->quorum) ||
        (c->partial_events && !base_get_uuid(in, &c->partial_id)))
        return BASE_E_INVALID;

    /* That version did not count the logs that a leaving node gave to one member. Any member may
     * thus have all copies of an unread write, until the cursor has caught up. */
    if (version == VERSION_WITHOUT_PLACEMENT && c->quorum > c->lost_log_count) {
        c->quorum = c->lost_log_count + 1;
        c->recovery_position = 0;
    }

    while (base_reader_left(in)) {
        uint64_t key, packed;
        if (!base_get_u64le(in, &key) || !base_get_u64le(in, &packed) ||
            (c->log_count && key <= c->logs[c->log_count - 1].key))
            return BASE_E_INVALID;
        const int rc = cdci_cursor_add(c, (struct cdci_cursor_log){key, packed >> 1, packed & 1});
        if (rc != BASE_OK)
            return rc == BASE_E_LIMIT ? BASE_E_INVALID : rc;
    }
    return BASE_OK;
}

/* Sets *problem if there is a more precise cause than damage. */
static int get_cursor(struct base_slice bytes, struct base_uuid table_id, struct cdci_cursor *c,
                      const char **problem)
{
    uint8_t version, flags;
    uint32_t table_hash;
    if (bytes.len <= CHECKSUM_LEN)
        return BASE_E_INVALID;

    bytes.len -= CHECKSUM_LEN;
    struct base_reader in = base_reader(bytes);
    if (base_get_le32(bytes.data + bytes.len) != (uint32_t)base_checksum(bytes.data, bytes.len) ||
        !base_get_u8(&in, &version))
        return BASE_E_INVALID;

    if (version < VERSION_WITHOUT_PLACEMENT || version > VERSION) {
        *problem = "is from a later release; upgrade this program";
        return BASE_E_INVALID;
    }

    if (version > VERSION_WITHOUT_RANK && !base_get_raw(&in, RANK_LEN, &(struct base_slice){0}))
        return BASE_E_INVALID;
    if (!base_get_u8(&in, &flags) || flags > (FLAG_HAS_DELIVERED | FLAG_HAS_MOVED) ||
        !base_get_u32le(&in, &table_hash))
        return BASE_E_INVALID;
    if (table_hash != hash_table_id(table_id)) {
        *problem = "belongs to another table, or to a dropped table of the same name; read "
                   "without a cursor to start again";
        return BASE_E_INVALID;
    }

    c->has_delivered = flags & FLAG_HAS_DELIVERED;
    c->has_moved = flags & FLAG_HAS_MOVED;
    return get_fields(&in, version, c);
}

int cdci_cursor_decode(struct base_slice text, struct base_uuid table_id, struct cdci_cursor *out,
                       struct base_err *err)
{
    const char *problem = "is malformed; pass a cursor exactly as the feed returned it";
    BASE_AUTO_BUF(bytes, BYTES_MAX);
    *out = (struct cdci_cursor){0};
    if (!text.len)
        return BASE_OK;
    int rc = base_base64_parse(text, &bytes);
    if (rc == BASE_OK)
        rc = get_cursor(base_buf_view(&bytes), table_id, out, &problem);
    if (rc == BASE_OK)
        return rc;
    cdci_cursor_fini(out);
    return rc != BASE_E_NOMEM ? base_err_set(err, BASE_E_INVALID, "the cursor %s", problem)
                              : base_err_no_memory(err, "cursor");
}
