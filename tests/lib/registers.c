/* See registers.h. */
#include "tests/lib/registers.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "model/row/condition.h"
#include "model/row/row.h"

void registers_fini(struct registers *r)
{
    free(r->events);
    *r = (struct registers){0};
}

uint64_t registers_begin(struct registers *r)
{
    return ++r->tick;
}

void registers_next_value(struct registers *r, char out[REGISTER_VALUE_SIZE])
{
    snprintf(out, REGISTER_VALUE_SIZE, "v%07u", ++r->next_value);
}

void registers_wrote(struct registers *r, unsigned which, uint64_t begin, const char *from,
                     const char *to, bool known)
{
    if (r->count == r->cap) {
        r->cap = r->cap ? 2 * r->cap : 64;
        r->events = realloc(r->events, r->cap * sizeof *r->events);
        if (!r->events)
            abort();
    }
    struct register_event *e = &r->events[r->count++];
    *e = (struct register_event){
        .which = which, .begin = begin, .end = known ? ++r->tick : UINT64_MAX};
    snprintf(e->from, sizeof e->from, "%s", from);
    snprintf(e->to, sizeof e->to, "%s", to);
}

void registers_read(struct registers *r, unsigned which, uint64_t begin, const char *value)
{
    registers_wrote(r, which, begin, value, "", true);
}

/* History checking. */

/* A write expects a value that was made earlier, so values increase along the chain. */
const char *registers_find_latest(const struct registers *r, unsigned which)
{
    const char *latest = "";
    for (size_t i = 0; i < r->count; i++) {
        const struct register_event *e = &r->events[i];
        const char *value = *e->to ? e->to : e->from;
        if (e->which == which && e->end != UINT64_MAX && strcmp(value, latest) > 0)
            latest = value;
    }
    return latest;
}

static const struct register_event *writer_of(const struct registers *r, unsigned which,
                                              const char *value)
{
    for (size_t i = 0; i < r->count; i++)
        if (r->events[i].which == which && strcmp(r->events[i].to, value) == 0)
            return &r->events[i];
    return NULL;
}

/* Sets each event's position in the chain of writes that ends with `last`, or -1 if the event is
 * not part of it. Returns false if the chain contains a value that was never written. */
static bool place_events(struct registers *r, unsigned which, const char *last, char complaint[256])
{
    const struct register_event *by;
    int length = 0;
    for (const char *at = last; *at; at = by->from, length++) {
        by = writer_of(r, which, at);
        if (!by || length > (int)r->count) {
            snprintf(complaint, 256, "register %u had %s, which nobody may have written", which,
                     at);
            return false;
        }
    }
    for (size_t i = 0; i < r->count; i++)
        r->events[i].position = -1;
    for (const char *at = last; length >= 0; length--) {
        for (size_t i = 0; i < r->count; i++) {
            struct register_event *e = &r->events[i];
            if (e->which == which && strcmp(*e->to ? e->to : e->from, at) == 0)
                e->position = 2 * length + !*e->to; /* A read follows its write. */
        }
        at = length ? writer_of(r, which, at)->from : at;
    }
    return true;
}

bool registers_check(struct registers *r, unsigned which, const char *last, char complaint[256])
{
    if (!place_events(r, which, last, complaint))
        return false;
    for (size_t i = 0; i < r->count; i++) {
        const struct register_event *a = &r->events[i];
        if (a->which != which || a->end == UINT64_MAX)
            continue;
        if (a->position < 0) {
            snprintf(complaint, 256, "register %u: %s was %s, but is not in the final history",
                     which, *a->to ? a->to : a->from, *a->to ? "written" : "read");
            return false;
        }
        for (size_t k = 0; k < r->count; k++) {
            const struct register_event *b = &r->events[k];
            if (b->which != which || b->position < 0 || a->end >= b->begin ||
                a->position < b->position + !*b->to)
                continue;
            snprintf(complaint, 256,
                     "register %u: %s of %s was over, and then came %s of %s, which is before it",
                     which, *a->to ? "writing" : "reading", *a->to ? a->to : a->from,
                     *b->to ? "writing" : "reading", *b->to ? b->to : b->from);
            return false;
        }
    }
    return true;
}

/* Encoding of conditions and decoding of results. */

int registers_put_condition(struct base_buf *out, struct base_slice ckey, uint32_t column,
                            const char *expected)
{
    const struct model_condition_operand operand = {.value = base_slice_str(expected)};
    int rc = base_buf_put_varint(out, 1);
    if (rc == BASE_OK && *expected)
        rc =
            model_condition_put_column(out, ckey, column, MODEL_CONDITION_EQ, MODEL_CONDITION_WHOLE,
                                       (struct base_slice){0}, 0, &operand, 1);
    else if (rc == BASE_OK)
        rc = model_condition_put_row(out, MODEL_CONDITION_NOT_EXISTS, ckey);
    return rc;
}

static bool value_of_row(struct base_slice encoded, uint32_t column, char out[REGISTER_VALUE_SIZE])
{
    struct model_row row;
    struct model_cell cell;
    if (!model_row_decode(encoded, &row))
        return false;
    struct model_cells it = model_cells_begin(&row);
    while (model_cells_next(&it, &cell) > 0)
        if (cell.column == column && !(cell.flags & MODEL_CELL_DEAD))
            snprintf(out, REGISTER_VALUE_SIZE, "%.*s", BASE_SLICE_ARG(cell.value));
    return true;
}

bool registers_found(struct base_slice current, uint32_t column, char out[REGISTER_VALUE_SIZE])
{
    struct base_reader in = base_reader(current);
    struct base_slice ckey, encoded;
    uint64_t count = 0;
    out[0] = 0;
    if (!model_conditions_check_current_rows(current) || !base_get_varint(&in, &count))
        return false;
    while (count-- > 0)
        if (!base_get_bytes(&in, &ckey) || !base_get_bytes(&in, &encoded) ||
            (ckey.len && !value_of_row(encoded, column, out)))
            return false;
    return true;
}

int registers_value(struct model_source *source, uint32_t column, char out[REGISTER_VALUE_SIZE],
                    struct base_err *err)
{
    struct model_partition partition;
    struct model_item item = {0};
    out[0] = 0;
    int rc = source->ops->partition(source, &partition, err);
    if (rc == BASE_OK && partition.pkey.len)
        rc = source->ops->next(source, &item, err);
    if (rc == BASE_OK && item.kind == MODEL_ITEM_ROW && !value_of_row(item.row, column, out))
        rc = BASE_E_CORRUPT;
    return rc;
}
