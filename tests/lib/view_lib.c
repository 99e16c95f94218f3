/* Random writes and row comparison for materialized view tests (see view_lib.h). */
#include "tests/lib/view_lib.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "model/row/mutation.h"
#include "model/type/key.h"
#include "tests/lib/rng.h"

#define MUST(call) BASE_ASSERT((call) == BASE_OK)

struct view_lib vl;
static struct base_err err;

/* Writing. */

static struct base_slice int_value(int v, uint8_t out[4])
{
    base_put_be32(out, (uint32_t)v);
    return base_slice(out, 4);
}

void vl_put_pkey(int k, struct base_buf *out)
{
    uint8_t value[4];
    MUST(base_pkey_put(int_value(k, value), out));
}

static void put_ckey(int c, enum base_key_byte position, struct base_buf *out)
{
    uint8_t value[4];
    bool exact = true;
    MUST(base_ckey_put(base_type_scalar(BASE_TYPE_INT), false, int_value(c, value), out, &exact,
                       &err));
    MUST(base_ckey_end(position, out));
}

static void put_cell(struct base_row_builder *row, uint32_t column, int64_t ts, int32_t ttl)
{
    uint8_t value[4];
    struct base_cell cell = {.column = column, .ts = ts};
    if (rng_one_in(&vl.rng, vl.ties ? 12 : 4)) {
        cell.flags = BASE_CELL_DEAD;
        cell.local_s = vl.now_s;
    } else {
        cell.value = int_value((int)rng_below(&vl.rng, 3), value);
        cell.flags = ttl ? BASE_CELL_EXPIRING : 0;
        cell.ttl = ttl;
        cell.local_s = ttl ? vl.now_s + ttl : 0;
    }
    MUST(base_row_put_cell(row, &cell));
}

static void put_row(struct base_buf *out, int64_t ts)
{
    struct base_row_builder row;
    bool expires = vl.ties ? !rng_one_in(&vl.rng, 4) : rng_one_in(&vl.rng, 4);
    expires &= !vl.no_ttl;
    int32_t ttl = expires ? (int32_t)rng_between(&vl.rng, 1, 40) : 0;
    if (vl.ties && expires) /* Some cells expire between two writes, and some outlive the test. */
        ttl = rng_one_in(&vl.rng, 2) ? 1 + ttl % 3 : ttl * 10;
    unsigned kind = (unsigned)rng_below(&vl.rng, 8);
    MUST(base_row_begin(&row, out, ts));
    if (kind == 0) {
        struct base_deletion deletion = {ts, vl.now_s};
        MUST(base_row_put_deletion(&row, deletion));
    } else {
        if (kind < 4)
            MUST(base_row_put_liveness(&row, ttl, vl.now_s + ttl));
        for (size_t i = 2; i < vl.table->column_count; i++) /* a, b and d, in id order */
            if (rng_one_in(&vl.rng, 2))
                put_cell(&row, vl.table->columns[i].id, ts, ttl);
    }
    base_row_end(&row);
}

void vl_draw_write(struct base_buf *out)
{
    struct base_buf pkey, lo, hi, row;
    struct base_range_deletion range;
    int64_t ts = vl.ts_base + rng_between(&vl.rng, 1, vl.ts_max);
    base_buf_init(&pkey, 64), base_buf_init(&lo, 64), base_buf_init(&hi, 64);
    base_buf_init(&row, 4096);
    vl_put_pkey((int)rng_below(&vl.rng, vl.partitions), &pkey);
    unsigned kind = (unsigned)rng_below(&vl.rng, vl.ties ? 48 : 12);
    struct base_deletion deletion = {ts, vl.now_s};
    int rc;
    if (kind == 0) {
        rc = base_mutation_put(out, vl.table->id, base_buf_view(&pkey), deletion,
                               (struct base_slice){0}, NULL, 0, NULL, 0);
    } else if (kind == 1) {
        int from = (int)rng_below(&vl.rng, 3), to = (int)rng_between(&vl.rng, from, 2);
        put_ckey(from, BASE_KEY_BEFORE, &lo);
        put_ckey(to, BASE_KEY_AFTER, &hi);
        range = (struct base_range_deletion){base_buf_view(&lo), base_buf_view(&hi), deletion};
        rc = base_mutation_put(out, vl.table->id, base_buf_view(&pkey), BASE_DELETION_NONE,
                               (struct base_slice){0}, &range, 1, NULL, 0);
    } else {
        put_ckey(vl.ties ? 0 : (int)rng_below(&vl.rng, 3), BASE_KEY_AT, &lo);
        put_row(&row, ts);
        rc = row.len ? base_mutation_put_row(out, vl.table->id, base_buf_view(&pkey),
                                             base_buf_view(&lo), base_buf_view(&row))
                     : BASE_OK;
    }
    MUST(rc);
    base_buf_fini(&pkey), base_buf_fini(&lo), base_buf_fini(&hi), base_buf_fini(&row);
}

/* Comparison of a view with its base table. */

static int compare_lines(const void *a, const void *b)
{
    return strcmp(a, b);
}

static bool find_cell(const struct base_live_row *row, uint32_t column, struct base_cell *out)
{
    struct base_row head;
    BASE_ASSERT(base_row_decode(row->row, &head));
    struct base_cells it = base_cells_begin(&head);
    while (base_cells_next(&it, out) > 0)
        if (out->column == column)
            return true;
    return false;
}

static int key_of(const struct base_table *of, const struct base_live_row *row, size_t column)
{
    struct base_buf pk, value;
    struct base_slice values[4];
    base_buf_init(&pk, 256), base_buf_init(&value, 256);
    struct base_reader in = base_reader(row->ckey);
    int found;
    if (column < of->partition_key_count) {
        MUST(base_pkey_decode(row->pkey, &pk, &err));
        MUST(base_pk_split(base_buf_view(&pk), values, of->partition_key_count, &err));
        found = (int)base_get_be32(values[column].data);
    } else {
        for (size_t i = of->partition_key_count; i <= column; i++) {
            uint8_t position;
            bool empty;
            base_buf_reset(&value);
            MUST(base_ckey_get(of->columns[i].type, of->columns[i].descending, &in, &value, &empty,
                               &position, &err));
        }
        found = (int)base_get_be32(value.data);
    }
    base_buf_fini(&pk), base_buf_fini(&value);
    return found;
}

static bool is_key(const struct base_column *column)
{
    return column->kind == BASE_COLUMN_PARTITION_KEY || column->kind == BASE_COLUMN_CLUSTERING;
}

/* Formats the view's columns of a row of table `of`. Returns false if the row lacks one of the
 * view's key columns. */
static bool show(const struct base_table *view, const struct base_table *of,
                 const struct base_live_row *row, char *out)
{
    size_t n = 0;
    for (size_t i = 0; i < view->column_count; i++) {
        const struct base_column *there = base_table_column_by_id(of, view->columns[i].id);
        struct base_cell cell;
        if (is_key(there)) {
            n += (size_t)snprintf(out + n, VL_LINE - n, "%.*s=%d ", BASE_SLICE_ARG(there->name),
                                  key_of(of, row, (size_t)(there - of->columns)));
        } else if (find_cell(row, there->id, &cell)) {
            n += (size_t)snprintf(out + n, VL_LINE - n, "%.*s=%d ", BASE_SLICE_ARG(there->name),
                                  (int)base_get_be32(cell.value.data));
            if (!is_key(&view->columns[i]))
                n += (size_t)snprintf(out + n, VL_LINE - n, "@%d+%d ", (int)cell.ts, (int)cell.ttl);
        } else if (is_key(&view->columns[i])) {
            return false;
        }
    }
    return true;
}

void vl_read_lines(struct base_source *live, const struct base_read *cmd,
                   const struct base_table *of, const struct base_table *view, struct vl_lines *out)
{
    struct base_rows rows;
    struct base_live_row row;
    out->count = 0;
    base_rows_open(&rows, cmd, of, live);
    for (;;) {
        MUST(base_rows_next(&rows, &row, &err));
        if (!row.pkey.len)
            break;
        BASE_ASSERT(out->count < VL_LINES_MAX);
        if (row.ckey.len && show(view, of, &row, out->text[out->count]))
            out->count++;
    }
    base_rows_close(&rows);
    qsort(out->text, out->count, VL_LINE, compare_lines);
}

bool vl_equal(const char *what, const struct base_table *view, const struct vl_lines *expected,
              const struct vl_lines *found)
{
    for (size_t i = 0; i < expected->count || i < found->count; i++) {
        const char *a = i < expected->count ? expected->text[i] : "nothing more",
                   *b = i < found->count ? found->text[i] : "nothing more";
        if (strcmp(a, b) == 0)
            continue;
        printf("%s, view %.*s: expected \"%s\", found \"%s\"\n", what, BASE_SLICE_ARG(view->name),
               a, b);
        return false;
    }
    return true;
}
