/* Building of columnar blocks (columnar.h).
 *
 * The builder keeps an iterator for each row, and advances all of them one column at a time. Its
 * memory therefore does not depend on the number of columns.
 *
 * A reader writes every varint in its shortest form. A row is thus reproduced exactly if and only
 * if it has the length that this form gives, which the builder checks for each header. */
#include "model/columnar/columnar.h"
#include "model/type/key.h"

enum {
    ROWS_MAX = MODEL_COLUMNAR_ROWS_MAX,
    NUMBERS_MAX = UINT16_MAX, /* vectors of numbers in a block */
    COUNTS_LEN = 3 * sizeof(uint16_t),
};
#define NO_COLUMN UINT64_MAX

enum time_kind { TIME_TS, TIME_TTL, TIME_LOCAL_S, TIME_KINDS };

/* A reader is small, so that those of a whole block fit in the processor's first-level cache. */
struct row_reader {
    struct model_cells cells; /* positioned before the next cell to store */
    uint64_t column;          /* that cell's column, or NO_COLUMN after the last cell */
};

struct builder {
    struct base_buf *out;
    size_t count, numbers_count;
    bool is_exact; /* all rows so far can be reproduced */
    struct row_reader readers[ROWS_MAX];
    struct {
        uint64_t ttl, expires_s;
    } liveness[ROWS_MAX];
    /* The vectors of the rows' headers, or of the current column. */
    uint64_t forms[ROWS_MAX];
    uint64_t times[TIME_KINDS][ROWS_MAX];
    bool has_time[TIME_KINDS][ROWS_MAX];
    unsigned time_mask; /* bit k is set if some time of kind k is not 0 */
    struct base_slice strings[ROWS_MAX];
};

static inline void set_time(struct builder *b, enum time_kind kind, size_t i, uint64_t value)
{
    b->times[kind][i] = value;
    b->has_time[kind][i] = true;
    b->time_mask |= (unsigned)(value != 0) << kind;
}

/* Appends the forms, times and strings that have been collected, and resets the times. */
static int put_vectors(struct builder *b)
{
    BASE_TRY(model_numbers_put(b->out, b->forms, b->count));
    b->numbers_count++;
    BASE_TRY(base_buf_put_u8(b->out, (uint8_t)b->time_mask));
    for (size_t kind = 0; kind < TIME_KINDS; kind++) {
        if (b->time_mask >> kind & 1) {
            model_numbers_fill_gaps(b->times[kind], b->has_time[kind], b->count);
            BASE_TRY(model_numbers_put(b->out, b->times[kind], b->count));
            b->numbers_count++;
        }
        memset(b->has_time[kind], 0, b->count);
    }
    b->time_mask = 0;
    return model_strings_put(b->out, b->strings, b->count, &b->numbers_count);
}

/* Keys and headers. */

static int put_summary(struct builder *b, const struct model_item *rows)
{
    struct model_columnar_summary summary = MODEL_COLUMNAR_SUMMARY_INIT;
    uint8_t bytes[COUNTS_LEN + 1 + 2 * BASE_VARINT_LEN_MAX] = {0}; /* the counts are set last */
    for (size_t i = 0; b->is_exact && i < b->count; i++)
        b->is_exact = model_columnar_summarize(rows[i].row, &summary) && rows[i].ckey.len > 0 &&
                      rows[i].ckey.len <= MODEL_CKEY_LEN_MAX &&
                      rows[i].ckey.data[rows[i].ckey.len - 1] == MODEL_KEY_AT;
    bytes[COUNTS_LEN] = summary.flags;
    uint8_t *p = base_put_varint(bytes + COUNTS_LEN + 1, base_zigzag(summary.ts_min));
    p = base_put_varint(p, summary.expires_s == INT64_MAX ? 0 : (uint64_t)summary.expires_s + 1);
    return base_buf_put(b->out, bytes, (size_t)(p - bytes));
}

static int put_ckeys(struct builder *b, const struct model_item *rows)
{
    struct base_slice prefix = {rows[0].ckey.data, rows[0].ckey.len - 1};
    for (size_t i = 1; i < b->count; i++) {
        size_t len = 0;
        while (len < prefix.len && len + 1 < rows[i].ckey.len &&
               rows[i].ckey.data[len] == prefix.data[len])
            len++;
        prefix.len = len;
    }
    for (size_t i = 0; i < b->count; i++)
        b->strings[i] =
            (struct base_slice){rows[i].ckey.data + prefix.len, rows[i].ckey.len - prefix.len - 1};
    BASE_TRY(base_buf_put_bytes(b->out, prefix));
    return model_strings_put(b->out, b->strings, b->count, &b->numbers_count);
}

/* Sets r->column for the reader's position. The summary has shown that the row decodes. The reader
 * is not copied as a whole, because loading a struct that was just written in parts stalls. */
static inline void peek_column(struct row_reader *r)
{
    const uint8_t *p = r->cells.reader.next;
    uint64_t delta = 0;
    const bool has_cell = p < r->cells.reader.end && base_get_varint(&r->cells.reader, &delta);
    r->cells.reader.next = p;
    r->column = has_cell ? (uint32_t)(r->cells.column + delta) : NO_COLUMN;
}

static void read_cell(struct row_reader *r, struct model_cell *cell)
{
    const int count = model_cells_next(&r->cells, cell);
    BASE_ASSERT(count == 1);
    peek_column(r);
}

static void collect_header(struct builder *b, size_t i, struct base_slice encoded)
{
    struct model_row row;
    const bool is_decoded = model_row_decode(encoded, &row);
    BASE_ASSERT(is_decoded);
    const uint64_t ts = (uint64_t)row.row_ts, ttl = (uint64_t)row.ttl,
                   expires_s = (uint64_t)row.expires_s;
    const uint8_t *extras = encoded.data + MODEL_ROW_HEAD_LEN;

    b->forms[i] = row.flags;
    b->liveness[i].ttl = ttl;
    b->liveness[i].expires_s = expires_s;
    set_time(b, TIME_TS, i, ts);

    if (row.flags & MODEL_ROW_LIVENESS_TTL) {
        set_time(b, TIME_TTL, i, ttl);
        set_time(b, TIME_LOCAL_S, i, expires_s - model_columnar_predict_local_s(ts, ttl));
        extras += base_varint_len(ttl);
        b->is_exact &= extras[-1] < 0x80;
        extras += base_varint_len(expires_s);
        b->is_exact &= extras[-1] < 0x80;
    }

    const size_t extras_len = (size_t)(encoded.data + encoded.len - row.cells.len - extras);
    b->strings[i] = (struct base_slice){extras_len ? extras : NULL, extras_len};
    b->readers[i].cells = model_cells_begin(&row);
    peek_column(&b->readers[i]);
}

/* Columns. */

/* Collects the times of row i's cell, and returns the bytes that they take in the row. */
static size_t collect_cell_times(struct builder *b, size_t i, const struct model_cell *cell)
{
    const uint64_t age = (uint64_t)b->readers[i].cells.row_ts - (uint64_t)cell->ts;
    const uint64_t ttl = (uint64_t)cell->ttl, row_ttl = b->liveness[i].ttl;
    size_t len = 0;

    if (cell->flags & MODEL_CELL_OWN_TS) {
        set_time(b, TIME_TS, i, age);
        len += base_varint_len(base_zigzag((int64_t)age));
    }
    if (cell->flags & MODEL_CELL_EXPIRING) {
        set_time(b, TIME_TTL, i, ttl - row_ttl);
        len += base_varint_len(ttl);
    }

    if (cell->flags & (MODEL_CELL_EXPIRING | MODEL_CELL_DEAD)) {
        const uint64_t predicted = cell->flags & MODEL_CELL_EXPIRING && row_ttl
                                       ? b->liveness[i].expires_s
                                       : model_columnar_predict_local_s((uint64_t)cell->ts, ttl);
        set_time(b, TIME_LOCAL_S, i, (uint64_t)cell->local_s - predicted);
        len += base_varint_len((uint64_t)cell->local_s);
    }
    return len;
}

/* Collects row i's cells in the column of its next cell, and moves past them. */
static void collect_cells(struct builder *b, size_t i)
{
    struct row_reader *r = &b->readers[i];
    const uint64_t column = r->column;
    const uint8_t *after_column =
        r->cells.reader.next + base_varint_len((uint32_t)column - r->cells.column);
    struct model_cell cell;

    read_cell(r, &cell);
    const uint8_t flags = cell.flags;
    size_t len = 1;
    b->is_exact &= after_column[-1] < 0x80;
    b->forms[i] = flags;
    b->strings[i] = (struct base_slice){0};

    if (flags & (MODEL_CELL_OWN_TS | MODEL_CELL_EXPIRING | MODEL_CELL_DEAD) &&
        !(flags & (MODEL_CELL_PATH | MODEL_CELL_COMPLEX_DELETION)))
        len += collect_cell_times(b, i, &cell);
    if (model_columnar_has_value(flags)) {
        b->strings[i] = cell.value.len ? cell.value : BASE_SLICE_LIT("");
        len += base_varint_len(cell.value.len) + cell.value.len;
    }

    /* The cells of a multi-cell column are stored together, in their row encoding. */
    while (r->column == column)
        read_cell(r, &cell);
    const size_t actual_len = (size_t)(r->cells.reader.next - after_column);
    if (flags & (MODEL_CELL_PATH | MODEL_CELL_COMPLEX_DELETION)) {
        b->forms[i] = MODEL_COLUMNAR_ENCODED;
        b->strings[i] = (struct base_slice){after_column, actual_len};
    } else {
        b->is_exact &= actual_len == len;
    }
}

static uint64_t find_next_column(const struct builder *b)
{
    uint64_t column = NO_COLUMN;
    for (size_t i = 0; i < b->count; i++)
        column = b->readers[i].column < column ? b->readers[i].column : column;
    return column;
}

static int put_column(struct builder *b, uint64_t column)
{
    for (size_t i = 0; i < b->count; i++) {
        struct row_reader *r = &b->readers[i];
        if (r->column != column) {
            b->forms[i] = MODEL_COLUMNAR_ABSENT;
            b->strings[i] = (struct base_slice){0};
        } else if (model_cells_next_plain(&r->cells, &b->strings[i])) {
            b->forms[i] = 0;
            peek_column(r);
            b->is_exact &= r->column != column;
        } else {
            collect_cells(b, i);
        }
    }
    BASE_TRY(base_buf_put_varint(b->out, column));
    return put_vectors(b);
}

/* The block. */

/* Appends the block, and sets *is_complete unless it gives up. */
static int put_block(struct builder *b, const struct model_item *rows, size_t len_max,
                     bool *is_complete)
{
    static const uint8_t padding[MODEL_COLUMNAR_PADDING];
    const size_t start = b->out->len;

    int rc = put_summary(b, rows);
    if (rc != BASE_OK || !b->is_exact || (rc = put_ckeys(b, rows)) != BASE_OK)
        return rc;

    for (size_t i = 0; i < b->count; i++)
        collect_header(b, i, rows[i].row);
    rc = put_vectors(b);

    for (size_t column_count = 0; rc == BASE_OK; column_count++) {
        if (!b->is_exact || b->out->len - start + sizeof padding > len_max ||
            b->numbers_count > NUMBERS_MAX)
            return BASE_OK;

        /* The counts at the start of the block are known only after the last column. */
        const uint64_t column = find_next_column(b);
        if (column == NO_COLUMN) {
            base_put_le16(b->out->data + start, (uint16_t)b->count);
            base_put_le16(b->out->data + start + 2, (uint16_t)column_count);
            base_put_le16(b->out->data + start + 4, (uint16_t)b->numbers_count);
            *is_complete = true;
            return base_buf_put(b->out, padding, sizeof padding);
        }
        rc = put_column(b, column);
    }
    return rc;
}

int model_columnar_build(const struct model_item *rows, size_t count, size_t len_max,
                         struct base_buf *out)
{
    BASE_ASSERT(count >= 1 && count <= ROWS_MAX);
    const size_t start = out->len;
    bool is_complete = false;
    struct builder *b = malloc(sizeof *b); /* too large for the stack of a host's thread */
    if (!b)
        return BASE_E_NOMEM;
    b->out = out;
    b->count = count;
    b->numbers_count = b->time_mask = 0;
    b->is_exact = true;
    memset(b->has_time, 0, sizeof b->has_time);
    const int rc = put_block(b, rows, len_max, &is_complete);
    free(b);
    if (rc != BASE_OK || !is_complete)
        out->len = start;
    return rc;
}

/* Projection. */

/* Sets forms[] to the column's forms with empty values in place of all others. Returns false if the
 * column has a counter or the cells of a collection, whose bytes are more than a value. */
static bool get_emptied_forms(const struct model_columnar_column *column, size_t count,
                              uint64_t *forms)
{
    for (size_t i = 0; i < count; i++) {
        const uint64_t form = model_numbers_get(column->forms, i);
        if (form == MODEL_COLUMNAR_ENCODED || form & MODEL_CELL_COUNTER)
            return false;
        forms[i] = model_columnar_has_value(form) ? form | MODEL_CELL_EMPTY : form;
    }
    return true;
}

/* Appends the bytes [begin, end) of `b`. */
static int copy_part(const struct model_columnar *b, size_t begin, size_t end, struct base_buf *out)
{
    BASE_ASSERT(begin <= end);
    return base_buf_put(out, b->bytes.data + begin, end - begin);
}

int model_columnar_project(const struct model_columnar *b, const uint32_t *ids, size_t count,
                           struct base_buf *out)
{
    static const uint8_t no_values[] = {MODEL_STRINGS_FIXED, 0, 0}; /* no template and no lanes */
    const uint32_t *const ids_end = ids + count;
    const size_t start = out->len;
    size_t copied = 0, numbers_count = base_get_le16(b->bytes.data + 4);
    uint64_t forms[ROWS_MAX];

    for (size_t k = 0; k < b->column_count; k++) {
        const struct model_columnar_column *column = &b->columns[k];
        /* A constant vector has the same encoding for any number of elements. */
        const size_t form_count = column->forms->is_constant ? 1 : b->row_count;
        while (ids < ids_end && *ids < column->id)
            ids++;
        if ((ids < ids_end && *ids == column->id) || !get_emptied_forms(column, form_count, forms))
            continue;

        BASE_TRY(copy_part(b, copied, column->forms_at, out));
        BASE_TRY(model_numbers_put(out, forms, form_count));
        BASE_TRY(copy_part(b, column->times_at, column->values_at, out));
        BASE_TRY(base_buf_put(out, no_values, sizeof no_values));
        copied = column->end_at;
        numbers_count -= model_strings_count_numbers(&column->values);
    }

    BASE_TRY(copy_part(b, copied, b->bytes.len, out));
    base_put_le16(out->data + start + 4, (uint16_t)numbers_count);
    return BASE_OK;
}
