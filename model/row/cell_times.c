/* The times of a row's cells (cell_times.h). */
#include "model/row/cell_times.h"

#include "model/row/cell_path.h"
#include "model/type/type.h"

/* These are not valid UTF-8, so no column has such a name. */
#define WHOLE_ROW base_slice_str("\xff row")
#define ROW_MARKER base_slice_str("\xff marker")

#define FLOAT_INFINITY_BITS 0x7f800000u
#define DOUBLE_INFINITY_BITS 0x7ff0000000000000u

struct entry {
    struct base_slice name, path;
    int64_t ts, expires_s;
};

static void add_entry(struct base_buf *out, struct entry entry)
{
    base_buf_add_bytes(out, entry.name);
    base_buf_add_bytes(out, entry.path);
    base_buf_add_le64(out, (uint64_t)entry.ts);
    base_buf_add_le64(out, (uint64_t)(entry.expires_s ? entry.expires_s : MODEL_EXPIRY_NEVER));
}

static bool get_entry(struct base_reader *in, struct entry *entry)
{
    return base_get_bytes(in, &entry->name) && base_get_bytes(in, &entry->path) &&
           base_get_u64le(in, (uint64_t *)&entry->ts) &&
           base_get_u64le(in, (uint64_t *)&entry->expires_s);
}

/* Returns true if the value is or contains NaN. */
static bool has_nan(const struct model_type *type, struct base_slice value)
{
    if (type->kind == MODEL_TYPE_FLOAT)
        return value.len == 4 && (base_get_be32(value.data) & INT32_MAX) > FLOAT_INFINITY_BITS;
    if (type->kind == MODEL_TYPE_DOUBLE)
        return value.len == 8 && (base_get_be64(value.data) & INT64_MAX) > DOUBLE_INFINITY_BITS;

    struct model_elements it;
    struct base_slice element;
    bool is_null;
    if (type->param_count && model_elements_begin(&it, type, value))
        for (uint32_t i = 0; model_elements_next(&it, &element, &is_null); i++)
            if (!is_null && has_nan(model_type_element(type, i), element))
                return true;
    return false;
}

/* Does the same for a cell of a column with this type. Paths need no test, because a write refuses
 * a null in a set. */
static bool cell_has_nan(const struct model_type *type, const struct model_cell *cell)
{
    uint16_t at = type->kind == MODEL_TYPE_MAP; /* the parameter that is the type of the value */
    if (!model_type_is_multicell(type))
        return has_nan(type, cell->value);
    return (type->kind != MODEL_TYPE_UDT || model_path_get_field(cell->path, &at)) &&
           at < type->param_count && has_nan(type->params[at], cell->value);
}

static int add_row(const struct model_table *table, struct base_slice row, struct base_buf *out,
                   struct base_err *err)
{
    struct model_row head;
    struct model_cell cell;
    if (!row.len || !model_row_decode(row, &head))
        return BASE_OK;

    if (head.flags & MODEL_ROW_LIVENESS)
        add_entry(out, (struct entry){ROW_MARKER, {0}, head.row_ts, head.expires_s});
    for (struct model_cells it = model_cells_begin(&head); model_cells_next(&it, &cell) > 0;) {
        const struct model_column *column = model_table_column_by_id(table, cell.column);
        if (!column || !model_cell_is_live(&cell))
            continue;

        if (cell_has_nan(column->type, &cell))
            return base_err_set(err, BASE_E_INVALID,
                                "column %.*s holds NaN, which a copy through SQL would turn into "
                                "NULL; first set it to NULL or a number",
                                BASE_SLICE_ARG(column->name));
        add_entry(out, (struct entry){column->name, cell.path, cell.ts, cell.local_s});
    }
    return BASE_OK;
}

int model_cell_times_encode(const struct model_table *table, const struct model_live_row *live,
                            struct base_buf *out, struct base_err *err)
{
    struct entry whole = {.name = WHOLE_ROW};
    if (!model_row_get_times(live->static_row, &whole.expires_s, &whole.ts) ||
        (live->ckey.len && !model_row_get_times(live->row, &whole.expires_s, &whole.ts)))
        return BASE_E_CORRUPT;

    add_entry(out, whole);
    BASE_TRY(add_row(table, live->row, out, err));
    BASE_TRY(add_row(table, live->static_row, out, err));
    return base_buf_end(out);
}

/* Sets the times of *latest to the greatest among the entries with this name, if there are any.
 * Returns a reader of those entries, which are adjacent. */
static struct base_reader find(struct base_slice times, struct base_slice name,
                               struct entry *latest)
{
    struct base_reader in = base_reader(times), found = {0};
    struct entry entry;
    for (const uint8_t *at = in.next; get_entry(&in, &entry); at = in.next) {
        if (!base_slice_equal(entry.name, name))
            continue;

        if (!found.next || entry.ts > latest->ts)
            latest->ts = entry.ts;
        if (!found.next || entry.expires_s > latest->expires_s)
            latest->expires_s = entry.expires_s;
        found = (struct base_reader){found.next ? found.next : at, in.next};
    }
    return found;
}

bool model_cell_times_check(struct base_slice times)
{
    struct entry entry;
    for (struct base_reader in = base_reader(times); base_reader_left(&in);)
        if (!get_entry(&in, &entry) || entry.ts <= MODEL_TS_UNKNOWN ||
            entry.ts >= MODEL_OWN_WRITE_SHIFT_US || entry.expires_s <= 0)
            return false;
    return find(times, WHOLE_ROW, &entry).next != NULL;
}

/* Consumes a column's entries up to that of `path`. Returns that entry, or else `fallback`. */
static struct entry match(struct base_reader *entries, const struct model_column *column,
                          struct base_slice path, struct entry fallback)
{
    const bool is_by_order = column->type->kind == MODEL_TYPE_LIST && path.len;
    struct entry entry;
    for (struct base_reader in = *entries; get_entry(&in, &entry);) {
        const int order = is_by_order ? 0 : base_slice_compare(entry.path, path);
        if (order > 0)
            break;

        *entries = in;
        if (order == 0)
            return entry;
    }
    return fallback;
}

static int put_tombstone(struct model_row_builder *b, struct model_cell cell, int64_t now_s)
{
    cell.flags = MODEL_CELL_DEAD;
    cell.local_s = now_s;
    cell.value = (struct base_slice){0};
    return model_row_put_cell(b, &cell);
}

int model_cell_times_apply(const struct model_table *table, struct base_slice times,
                           struct base_slice row, struct base_slice stored, int64_t now_s,
                           struct base_buf *out)
{
    struct model_row head = {0}, old_head = {0};
    if ((row.len && !model_row_decode(row, &head)) ||
        (stored.len && !model_row_decode(stored, &old_head)))
        return BASE_E_CORRUPT;

    /* A row without a marker gets an expired one, which replaces that of the stored row. A row
     * deletion would also hide older cells. */
    struct model_row_builder b;
    const int64_t old_us = old_head.flags & MODEL_ROW_LIVENESS ? old_head.row_ts : 0;
    struct entry marker = {.ts = old_us + (old_us < INT64_MAX), .expires_s = now_s};
    if (!head.cells.len)
        find(times, WHOLE_ROW, &marker); /* nothing else would keep the row alive */
    find(times, ROW_MARKER, &marker);
    BASE_TRY(model_row_begin(&b, out, marker.ts));
    if (head.flags & MODEL_ROW_LIVENESS)
        BASE_TRY(
            model_row_put_liveness(&b, model_get_ttl(marker.expires_s, now_s), marker.expires_s));
    BASE_TRY(model_row_put_originals(&b, head.originals));

    const struct model_column *column = NULL;
    struct base_reader entries = {0};
    struct entry latest = {0};
    struct model_cell cell, old;
    struct model_cells old_cells = model_cells_begin(&old_head);
    int has_old = model_cells_next(&old_cells, &old);
    for (struct model_cells it = model_cells_begin(&head); model_cells_next(&it, &cell) > 0;) {
        if (!model_cell_is_live(&cell))
            continue;
        if (!column || column->id != cell.column) {
            column = model_table_column_by_id(table, cell.column);
            if (!(entries = find(times, column->name, &latest)).next)
                find(times, WHOLE_ROW, &latest);
        }

        const struct entry entry = match(&entries, column, cell.path, latest);
        cell.ts = entry.ts;
        cell.ttl = model_get_ttl(entry.expires_s, now_s);
        cell.local_s = cell.ttl ? entry.expires_s : 0;
        cell.flags = cell.ttl ? MODEL_CELL_EXPIRING : 0;

        /* A stored cell that the new row lacks is deleted at its own write time. A computed value
         * can change without becoming newer, and must still prevail over the stored one. */
        for (; has_old > 0 && model_cell_order(&old, &cell) < 0;
             has_old = model_cells_next(&old_cells, &old))
            BASE_TRY(put_tombstone(&b, old, now_s));

        if (has_old > 0 && model_cell_order(&old, &cell) == 0) {
            if (old.ts >= cell.ts &&
                (old.local_s != cell.local_s || !base_slice_equal(old.value, cell.value)))
                cell.ts = old.ts + (old.ts < INT64_MAX);
            has_old = model_cells_next(&old_cells, &old);
        } else if (stored.len && !entries.next && cell.ts < now_s * 1000000) {
            /* The value stands for a NULL, so it may have to prevail over an expired cell. */
            cell.ts = now_s * 1000000;
        }
        BASE_TRY(model_row_put_cell(&b, &cell));
    }
    for (; has_old > 0; has_old = model_cells_next(&old_cells, &old))
        BASE_TRY(put_tombstone(&b, old, now_s));

    model_row_end(&b);
    return has_old < 0 ? BASE_E_CORRUPT : BASE_OK;
}
