/* Copies one column of a row, cell by cell.
 *
 * A cell is a single value, a collection element or a UDT field. Each keeps its own write time and
 * expiry. Only the cells that differ are written. A merge writes no tombstone, except for list
 * elements that it writes again. With --delete, elements that the source lacks get tombstones of
 * their own: deleting the whole collection would also shadow the older elements that must stay.
 *
 * A cell's "floor" is the latest write time at which target data yields to the source. Anything
 * later was written by another client during the copy. README.md explains the timestamps. */
#include "base/checksum.h"
#include "features/backup/copy/copy_private.h"
#include "model/row/cell_path.h"
#include "model/row/multicell.h"
#include "node/client.h"

#define TICKS_PER_US 10 /* resolution of model_list_position() */

/* Iterates over the cells of a span. The row has been validated when the span was made. */
struct cursor {
    struct model_cells cells;
    uint32_t left, column;
    bool valid;
    struct model_cell cell;
};

struct column_copy {
    struct backupi_row_copy *copy;
    const struct backupi_column_pair *pair;
    const struct backupi_cell_span *source, *target;
    struct backupi_row_overwrite *overwrite;
    struct model_row_builder *out;
};

static void advance(struct cursor *c)
{
    c->valid = c->left > 0 && model_cells_next(&c->cells, &c->cell) > 0;
    c->left -= c->valid;
    c->cell.column = c->column;
}

static struct cursor open_cursor(const struct backupi_cell_span *span)
{
    struct cursor c = {.cells = span->at, .left = span->count, .column = span->column};
    advance(&c);
    return c;
}

/* Comparing cells. */

/* Returns true if both write times are known. A cassandra:// side does not report all of them. */
static bool are_write_times_known(const struct model_cell *a, const struct model_cell *b)
{
    return a->ts != MODEL_TS_UNKNOWN && b->ts != MODEL_TS_UNKNOWN;
}

/* Returns true if neither cell expires, or both do within BACKUPI_EXPIRY_SLACK_S of each other. */
static bool have_same_expiry(const struct model_cell *a, const struct model_cell *b)
{
    if (!(a->flags & b->flags & MODEL_CELL_EXPIRING))
        return !((a->flags | b->flags) & MODEL_CELL_EXPIRING);
    return a->local_s - b->local_s <= BACKUPI_EXPIRY_SLACK_S &&
           b->local_s - a->local_s <= BACKUPI_EXPIRY_SLACK_S;
}

/* Returns true if the target's cell has the source's value and expiry, and is not older. */
static bool is_copy_of(const struct model_cell *target, const struct model_cell *source)
{
    return base_slice_equal(source->value, target->value) &&
           base_slice_equal(source->path_original, target->path_original) &&
           (!are_write_times_known(source, target) ||
            (target->ts >= source->ts && have_same_expiry(source, target)));
}

/* Sets over->retimed if the write times of two otherwise equal cells differ. */
static void note_write_time(const struct model_cell *source, const struct model_cell *target,
                            struct backupi_row_overwrite *overwrite)
{
    overwrite->has_later_time |= are_write_times_known(source, target) && source->ts != target->ts;
}

static bool expires_by(const struct model_cell *cell, int64_t time_s)
{
    return cell->flags & MODEL_CELL_EXPIRING && cell->local_s <= time_s;
}

/* Returns true if the source's cell may have expired between the reads of the two sides. */
static bool is_expiring(const struct model_cell *source,
                        const struct backupi_row_overwrite *overwrite)
{
    return expires_by(source, overwrite->now_s + 1);
}

/* Returns true if a cell of the target must stay although the source lacks it or has an older
 * one. */
static bool must_stay(const struct model_cell *target,
                      const struct backupi_row_overwrite *overwrite)
{
    return !overwrite->deletes || target->ts > backupi_written_floor(overwrite, target);
}

bool backupi_cell_needs_write(const struct model_cell *source, const struct model_cell *target,
                              struct backupi_row_overwrite *overwrite)
{
    if (!target && is_expiring(source, overwrite))
        return false;
    if (!target) {
        const bool is_ambiguous = overwrite->table->suspects_deletions &&
                                  source->ts <= backupi_written_floor(overwrite, source);
        overwrite->refusals |= (unsigned)is_ambiguous << BACKUP_CAVEAT_AMBIGUOUS;
        return !is_ambiguous;
    }

    if (is_copy_of(target, source)) {
        note_write_time(source, target, overwrite);
        return false;
    }

    if (!overwrite->deletes && !are_write_times_known(source, target)) {
        overwrite->refusals |= 1u << BACKUP_CAVEAT_UNORDERED;
        return false;
    }

    const bool keeps_target = target->ts >= source->ts && must_stay(target, overwrite);
    overwrite->kept |= keeps_target;
    return !keeps_target;
}

bool backupi_cell_needs_delete(const struct model_cell *target,
                               struct backupi_row_overwrite *overwrite)
{
    if (expires_by(target, overwrite->now_s + BACKUPI_EXPIRY_SLACK_S))
        return false;

    const bool keeps_target = must_stay(target, overwrite);
    overwrite->kept |= keeps_target;
    return !keeps_target;
}

/* Writing cells. */

int64_t backupi_row_write_time(const struct backupi_row_copy *copy,
                               const struct backupi_row_overwrite *overwrite,
                               const struct model_cell *cell)
{
    const int64_t ts = cell->ts == MODEL_TS_UNKNOWN ? copy->default_us : cell->ts;
    if (!overwrite->raises_timestamps)
        return ts;

    const int64_t floor = backupi_written_floor(overwrite, cell);
    return ts <= floor ? floor + 1 : ts;
}

/* Appends the cell, and records its write time in copy->written_us. */
static int put_cell(const struct column_copy *c, struct model_cell cell)
{
    c->copy->written_us = cell.ts > c->copy->written_us ? cell.ts : c->copy->written_us;
    return model_row_put_cell(c->out, &cell);
}

/* Appends a cell of the source. A list element gets a new path after all earlier ones, because CQL
 * neither reports nor accepts the paths of a list. */
static int put_value(const struct column_copy *c, struct model_cell cell)
{
    struct backupi_row_copy *copy = c->copy;
    cell.ts = backupi_row_write_time(copy, c->overwrite, &cell);
    if (c->pair->is_list) {
        if (copy->is_idempotent)
            base_put_le64(
                copy->list_node,
                base_checksum_seeded(cell.value.data, cell.value.len,
                                     base_get_le64(copy->source_id.bytes) ^ (uint64_t)cell.ts));
        const struct base_uuid position = model_list_position(++copy->list_ticks, copy->list_node);
        base_buf_reset(&copy->scratch);
        BASE_TRY(model_path_put(c->pair->type, base_slice(position.bytes, sizeof position.bytes),
                                &copy->scratch, NULL, NULL));
        cell.path = base_buf_view(&copy->scratch);
        cell.path_original = (struct base_slice){0};
    }
    return put_cell(c, cell);
}

/* Appends a tombstone for one element, or for the whole column if `element` is NULL. */
static int put_tombstone(const struct column_copy *c, const struct model_cell *element, int64_t ts)
{
    struct model_cell cell = {.column = c->pair->to,
                              .ts = ts,
                              .local_s = c->copy->now_us / 1000000,
                              .flags = MODEL_CELL_DEAD};
    if (element) {
        cell.path = element->path;
        cell.path_original = element->path_original;
    } else if (c->pair->is_multicell) {
        cell.flags = MODEL_CELL_COMPLEX_DELETION;
    }
    return put_cell(c, cell);
}

/* Copying a column. */

/* Returns the timestamp of a tombstone for the whole column that removes all of the target's cells
 * and none of the source's. Returns MODEL_TS_NONE if there is none, or if it could also remove
 * what another client has written since the start. */
static int64_t find_clearing_time(const struct column_copy *c)
{
    const struct model_cell oldest = {.column = c->pair->to, .ts = c->source->oldest};
    if (!c->overwrite->deletes || !c->pair->is_multicell || c->copy->is_conditional ||
        !c->target->count || c->target->newest == MODEL_TS_UNKNOWN)
        return MODEL_TS_NONE;

    const int64_t floor = c->overwrite->floor;
    if (!c->source->count)
        return c->target->newest <= floor ? floor : MODEL_TS_NONE;
    if (c->target->newest >= c->source->oldest)
        return MODEL_TS_NONE;

    const int64_t ts = backupi_row_write_time(c->copy, c->overwrite, &oldest) - 1;
    return ts <= floor ? ts : MODEL_TS_NONE;
}

/* Deletes the column at `ts`, and writes every cell of the source, unless all are about to
 * expire. */
static int replace_column(const struct column_copy *c, int64_t ts)
{
    bool needed = false;
    for (struct cursor s = open_cursor(c->source); s.valid && !needed; advance(&s))
        needed = !is_expiring(&s.cell, c->overwrite);
    for (struct cursor t = open_cursor(c->target); t.valid && !needed; advance(&t))
        needed = backupi_cell_needs_delete(&t.cell, c->overwrite);
    if (!needed)
        return BASE_OK;

    BASE_TRY(put_tombstone(c, NULL, ts));
    for (struct cursor s = open_cursor(c->source); s.valid; advance(&s))
        BASE_TRY(put_value(c, s.cell));
    return BASE_OK;
}

/* Merges the cells of both sides by path. A single value is a cell with an empty path. */
static int merge_by_path(const struct column_copy *c)
{
    struct cursor s = open_cursor(c->source), t = open_cursor(c->target);
    while (s.valid || t.valid) {
        const int order =
            s.valid && t.valid ? base_slice_compare(s.cell.path, t.cell.path) : t.valid - s.valid;
        if (order <= 0 &&
            backupi_cell_needs_write(&s.cell, order == 0 ? &t.cell : NULL, c->overwrite))
            BASE_TRY(put_value(c, s.cell));
        else if (order > 0 && backupi_cell_needs_delete(&t.cell, c->overwrite))
            BASE_TRY(put_tombstone(c, &t.cell, backupi_written_floor(c->overwrite, &t.cell)));
        if (order <= 0)
            advance(&s);
        if (order >= 0)
            advance(&t);
    }
    return BASE_OK;
}

/* Advances both cursors over the list elements that the target can keep. Returns true if `t` stops
 * at an element that must be deleted, and false at the end of the target's list. */
static bool find_surplus_element(struct cursor *s, struct cursor *t,
                                 struct backupi_row_overwrite *overwrite)
{
    for (;;) {
        if (s->valid && t->valid && is_copy_of(&t->cell, &s->cell)) {
            note_write_time(&s->cell, &t->cell, overwrite);
            advance(s);
            advance(t);
        } else if (t->valid && expires_by(&t->cell, overwrite->now_s + BACKUPI_EXPIRY_SLACK_S)) {
            advance(t);
        } else if (s->valid && is_expiring(&s->cell, overwrite)) {
            advance(s);
        } else {
            return t->valid;
        }
    }
}

/* Returns true if the source's list has a later write of each element of the target's, in the same
 * order. */
static bool is_list_superseded(const struct column_copy *c)
{
    struct cursor s = open_cursor(c->source), t = open_cursor(c->target);
    for (; s.valid && t.valid; advance(&s))
        if (base_slice_equal(s.cell.value, t.cell.value) &&
            are_write_times_known(&s.cell, &t.cell) && s.cell.ts > t.cell.ts)
            advance(&t);
    return !t.valid;
}

/* Returns true if merge_list() has something to write and would lose no element of the target.
 * Elements have no identity that both sides share, so that is so only if the source has appended to
 * the target's list, or has written all of it again. */
static bool can_merge_list(const struct column_copy *c)
{
    struct cursor s = open_cursor(c->source), t = open_cursor(c->target);
    bool has_surplus = false;
    for (; find_surplus_element(&s, &t, c->overwrite); advance(&t))
        has_surplus = true;

    if (!s.valid) {
        c->overwrite->kept |= has_surplus;
        return false;
    }

    /* If the next element is not newer than the target's list, the target may have removed it. */
    if (has_surplus ? is_list_superseded(c) : s.cell.ts > c->target->newest)
        return backupi_cell_needs_write(&s.cell, NULL, c->overwrite);
    c->overwrite->refusals |= 1u << BACKUP_CAVEAT_LIST;
    return false;
}

/* Returns true if, with --delete, the target's list must stay as it is, although it may differ. */
static bool must_keep_list(const struct column_copy *c)
{
    struct cursor s = open_cursor(c->source), t = open_cursor(c->target);
    bool keeps_target = false;
    for (; find_surplus_element(&s, &t, c->overwrite); advance(&t))
        keeps_target |= must_stay(&t.cell, c->overwrite);
    c->overwrite->kept |= keeps_target;
    return keeps_target;
}

/* Makes the next new list element sort after `element` of the target. */
static int skip_past_element(const struct column_copy *c, const struct model_cell *element)
{
    struct backupi_row_copy *copy = c->copy;
    struct base_slice bytes;
    struct base_uuid position;
    base_buf_reset(&copy->scratch);
    BASE_TRY(model_path_get(c->pair->type, element, &copy->scratch, &bytes, NULL));
    if (bytes.len != sizeof position.bytes)
        return BASE_E_CORRUPT;
    memcpy(position.bytes, bytes.data, sizeof position.bytes);
    const int64_t ticks = model_list_position_ticks(position);
    copy->list_ticks = ticks > copy->list_ticks ? ticks : copy->list_ticks;
    return BASE_OK;
}

/* Keeps the longest prefix of the source's list that occurs in the target's, deletes the target's
 * other elements, and appends the rest of the source's. */
static int merge_list(const struct column_copy *c)
{
    struct cursor s = open_cursor(c->source), t = open_cursor(c->target), last = t;
    if (c->overwrite->deletes ? must_keep_list(c) : !can_merge_list(c))
        return BASE_OK;
    while (last.left)
        advance(&last);
    for (; find_surplus_element(&s, &t, c->overwrite); advance(&t)) {
        const int64_t floor = backupi_written_floor(c->overwrite, &t.cell);
        BASE_TRY(put_tombstone(c, &t.cell, t.cell.ts > floor ? t.cell.ts : floor));
    }
    if (s.valid)
        BASE_TRY(skip_past_element(c, &last.cell));
    for (; s.valid; advance(&s))
        BASE_TRY(put_value(c, s.cell));
    return BASE_OK;
}

int backupi_column_copy(struct backupi_row_copy *copy, const struct backupi_column_pair *pair,
                        struct backupi_row_overwrite *overwrite, struct model_row_builder *out)
{
    const struct column_copy c = {
        copy, pair, &copy->spans[pair->from], &copy->target_spans[pair->to], overwrite, out};
    copy->spans[pair->from].column = copy->target_spans[pair->to].column = pair->to;
    if (pair->is_list && copy->is_idempotent) {
        copy->list_ticks = MODEL_LIST_MIDDLE_TICKS;
    } else if (pair->is_list) {
        const int64_t now_ticks = node_wall_us() * TICKS_PER_US;
        copy->list_ticks = now_ticks > copy->list_ticks ? now_ticks : copy->list_ticks;
    }

    const int64_t clearing_us = find_clearing_time(&c);
    if (clearing_us != MODEL_TS_NONE)
        return replace_column(&c, clearing_us);
    return pair->is_list && c.source->count && c.target->count ? merge_list(&c) : merge_by_path(&c);
}
