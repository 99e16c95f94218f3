/* Handing a change log over to another store, in pieces (docs/formats/changes.md).
 *
 * The receiver appends the changes to a log with the same ID. That log gets its state file with the
 * last piece, so a restart before then removes it. */
#include "lsm/cdc/log.h"
#include "model/row/mutation.h"

enum { PIECE_VERSION = 1, PIECE_HEADER = 66, IS_LAST = 1, IS_OPTIONAL = 2 };

static int put_change(struct base_buf *out, uint64_t previous, const struct lsm_change *change,
                      struct base_err *err)
{
    const int rc = base_buf_reserve(out, LSMI_CHANGE_OVERHEAD_MAX + change->bytes.len);
    if (rc != BASE_OK)
        return base_err_explain(err, rc, "hand over changes");
    lsmi_change_put(out, previous, change);
    return BASE_OK;
}

int lsmi_change_log_export(struct lsmi_change_log *log, uint64_t position, size_t size_max,
                           struct base_buf *piece, uint64_t *next, struct base_err *err)
{
    const uint64_t start = position > log->saved.floor ? position : log->saved.floor;
    const size_t at = piece->len;
    if (base_buf_put(piece, (uint8_t[PIECE_HEADER]){0}, PIECE_HEADER) != BASE_OK)
        return base_err_no_memory(err, "hand over changes");

    struct lsmi_change_cursor cursor = lsmi_change_cursor_init(log, start);
    struct lsm_change change;
    int rc;
    do {
        const uint64_t previous = cursor.position;
        rc = lsmi_change_cursor_next(&cursor, &change, err);
        if (rc == BASE_OK && change.position)
            rc = put_change(piece, previous, &change, err);
    } while (rc == BASE_OK && change.position && piece->len - at < size_max);

    const bool is_last = cursor.position >= log->saved.last;
    *next = rc != BASE_OK || is_last ? 0 : cursor.position;
    lsmi_change_cursor_fini(&cursor);
    if (rc != BASE_OK) {
        piece->len = at;
        return rc;
    }

    uint8_t *header = piece->data + at;
    header[8] = PIECE_VERSION;
    header[9] = (uint8_t)((is_last ? IS_LAST : 0) | (log->saved.is_optional ? IS_OPTIONAL : 0));
    memcpy(header + 10, log->table_id.bytes, 16);
    memcpy(header + 26, log->id.bytes, 16);
    base_put_le64(header + 42, log->saved.floor);
    base_put_le64(header + 50, start);
    base_put_le64(header + 58, log->saved.schema.raised_epoch);
    base_put_le64(header, base_checksum(header + 8, piece->len - at - 8));
    return BASE_OK;
}

static bool is_valid_mutation(struct base_slice bytes, struct base_uuid table_id)
{
    struct base_reader in = base_reader(bytes);
    struct model_mutation m;
    return model_mutation_decode(&in, &m) && !base_reader_left(&in) &&
           base_uuid_equal(m.table_id, table_id) && model_mutation_check(&m);
}

static bool decode_piece(struct base_slice bytes, struct lsmi_change_piece *out)
{
    const uint8_t *header = bytes.data;
    if (bytes.len < PIECE_HEADER || header[8] != PIECE_VERSION ||
        base_get_le64(header) != base_checksum(header + 8, bytes.len - 8))
        return false;

    *out = (struct lsmi_change_piece){
        .is_last = header[9] & IS_LAST,
        .is_optional = header[9] & IS_OPTIONAL,
        .floor = base_get_le64(header + 42),
        .previous = base_get_le64(header + 50),
        .raised_epoch = base_get_le64(header + 58),
        .changes = base_slice(header + PIECE_HEADER, bytes.len - PIECE_HEADER),
    };
    memcpy(out->table_id.bytes, header + 10, 16);
    memcpy(out->log_id.bytes, header + 26, 16);

    struct base_reader in = base_reader(out->changes);
    struct lsm_change change = {.position = out->previous};
    while (base_reader_left(&in))
        if (!lsmi_change_get(&in, change.position, &change) ||
            (change.kind == LSM_CHANGE_MUTATION && !is_valid_mutation(change.bytes, out->table_id)))
            return false;
    return out->floor <= out->previous && change.position <= LSMI_POSITION_STORED_MAX;
}

int lsmi_change_piece_decode(struct base_slice bytes, struct lsmi_change_piece *out,
                             struct base_err *err)
{
    return decode_piece(bytes, out)
               ? BASE_OK
               : base_err_set(err, BASE_E_CORRUPT, "adopt changes: the piece is malformed");
}

int lsmi_change_log_adopt(struct lsmi_change_log *log, const struct lsmi_change_piece *piece,
                          struct base_err *err)
{
    if (piece->previous > log->state.last && piece->previous > piece->floor)
        return base_err_set(err, BASE_E_STALE, "adopt changes: an earlier piece is missing");

    BASE_TRY(lsmi_change_log_prepare(log, err));
    lsmi_change_log_raise_floor(log, piece->floor);
    log->is_unsaved |= log->state.schema.raised_epoch != piece->raised_epoch;
    log->state.schema.raised_epoch = piece->raised_epoch;

    /* Skip the changes that the log already has, because a piece may be repeated. */
    struct base_reader in = base_reader(piece->changes);
    struct lsm_change change = {.position = piece->previous};
    struct base_buf fresh;
    base_buf_init(&fresh, SIZE_MAX / 2);
    int rc = BASE_OK;
    for (uint64_t last = log->state.last;
         rc == BASE_OK && base_reader_left(&in) && lsmi_change_get(&in, change.position, &change);)
        if (change.position > last) {
            rc = put_change(&fresh, last, &change, err);
            last = change.position;
        }

    if (rc == BASE_OK)
        rc = lsmi_change_log_append(log, base_buf_view(&fresh), err);
    base_buf_fini(&fresh);
    return rc == BASE_OK && piece->is_last ? lsmi_change_log_save(log, err) : rc;
}
