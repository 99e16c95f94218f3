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
    MUST(model_pkey_put(int_value(k, value), out));
}

static void put_ckey(int c, enum model_key_byte position, struct base_buf *out)
{
    uint8_t value[4];
    bool exact = true;
    MUST(model_ckey_put(model_type_scalar(MODEL_TYPE_INT), false, int_value(c, value), out, &exact,
                        &err));
    MUST(model_ckey_end(position, out));
}

static void put_cell(struct model_row_builder *row, uint32_t column, int64_t ts, int32_t ttl)
{
    uint8_t value[4];
    struct model_cell cell = {.column = column, .ts = ts};
    if (rng_one_in(&vl.rng, vl.ties ? 12 : 4)) {
        cell.flags = MODEL_CELL_DEAD;
        cell.local_s = vl.now_s;
    } else {
        cell.value = int_value((int)rng_below(&vl.rng, 3), value);
        cell.flags = ttl ? MODEL_CELL_EXPIRING : 0;
        cell.ttl = ttl;
        cell.local_s = ttl ? vl.now_s + ttl : 0;
    }
    MUST(model_row_put_cell(row, &cell));
}

static void put_row(struct base_buf *out, int64_t ts)
{
    struct model_row_builder row;
    bool expires = vl.ties ? !rng_one_in(&vl.rng, 4) : rng_one_in(&vl.rng, 4);
    expires &= !vl.no_ttl;
    int32_t ttl = expires ? (int32_t)rng_between(&vl.rng, 1, 40) : 0;
    if (vl.ties && expires) /* Some cells expire between two writes, and some outlive the test. */
        ttl = rng_one_in(&vl.rng, 2) ? 1 + ttl % 3 : ttl * 10;
    unsigned kind = (unsigned)rng_below(&vl.rng, 8);
    MUST(model_row_begin(&row, out, ts));
    if (kind == 0) {
        struct model_deletion deletion = {ts, vl.now_s};
        MUST(model_row_put_deletion(&row, deletion));
    } else {
        if (kind < 4)
            MUST(model_row_put_liveness(&row, ttl, vl.now_s + ttl));
        for (size_t i = 2; i < vl.table->column_count; i++) /* a, b and d, in id order */
            if (rng_one_in(&vl.rng, 2))
                put_cell(&row, vl.table->columns[i].id, ts, ttl);
    }
    model_row_end(&row);
}

void vl_draw_write(struct base_buf *out)
{
    struct base_buf pkey, lo, hi, row;
    struct model_range_deletion range;
    int64_t ts = vl.ts_base + rng_between(&vl.rng, 1, vl.ts_max);
    base_buf_init(&pkey, 64), base_buf_init(&lo, 64), base_buf_init(&hi, 64);
    base_buf_init(&row, 4096);
    vl_put_pkey((int)rng_below(&vl.rng, vl.partitions), &pkey);
    unsigned kind = (unsigned)rng_below(&vl.rng, vl.ties ? 48 : 12);
    struct model_deletion deletion = {ts, vl.now_s};
    int rc;
    if (kind == 0) {
        rc = model_mutation_put(out, vl.table->id, base_buf_view(&pkey), deletion,
                                (struct base_slice){0}, NULL, 0, NULL, 0);
    } else if (kind == 1) {
        int from = (int)rng_below(&vl.rng, 3), to = (int)rng_between(&vl.rng, from, 2);
        put_ckey(from, MODEL_KEY_BEFORE, &lo);
        put_ckey(to, MODEL_KEY_AFTER, &hi);
        range = (struct model_range_deletion){base_buf_view(&lo), base_buf_view(&hi), deletion};
        rc = model_mutation_put(out, vl.table->id, base_buf_view(&pkey), MODEL_DELETION_NONE,
                                (struct base_slice){0}, &range, 1, NULL, 0);
    } else {
        put_ckey(vl.ties ? 0 : (int)rng_below(&vl.rng, 3), MODEL_KEY_AT, &lo);
        put_row(&row, ts);
        rc = row.len ? model_mutation_put_row(out, vl.table->id, base_buf_view(&pkey),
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

static bool find_cell(const struct model_live_row *row, uint32_t column, struct model_cell *out)
{
    struct model_row head;
    BASE_ASSERT(model_row_decode(row->row, &head));
    struct model_cells it = model_cells_begin(&head);
    while (model_cells_next(&it, out) > 0)
        if (out->column == column)
            return true;
    return false;
}

static int key_of(const struct model_table *of, const struct model_live_row *row, size_t column)
{
    struct base_buf pk, value;
    struct base_slice values[4];
    base_buf_init(&pk, 256), base_buf_init(&value, 256);
    struct base_reader in = base_reader(row->ckey);
    int found;
    if (column < of->partition_key_count) {
        MUST(model_pkey_decode(row->pkey, &pk, &err));
        MUST(model_pk_split(base_buf_view(&pk), values, of->partition_key_count, &err));
        found = (int)base_get_be32(values[column].data);
    } else {
        for (size_t i = of->partition_key_count; i <= column; i++) {
            uint8_t position;
            bool empty;
            base_buf_reset(&value);
            MUST(model_ckey_get(of->columns[i].type, of->columns[i].descending, &in, &value, &empty,
                                &position, &err));
        }
        found = (int)base_get_be32(value.data);
    }
    base_buf_fini(&pk), base_buf_fini(&value);
    return found;
}

static bool is_key(const struct model_column *column)
{
    return column->kind == MODEL_COLUMN_PARTITION_KEY || column->kind == MODEL_COLUMN_CLUSTERING;
}

/* Formats the view's columns of a row of table `of`. Returns false if the row lacks one of the
 * view's key columns. */
static bool show(const struct model_table *view, const struct model_table *of,
                 const struct model_live_row *row, char *out)
{
    size_t n = 0;
    for (size_t i = 0; i < view->column_count; i++) {
        const struct model_column *there = model_table_column_by_id(of, view->columns[i].id);
        struct model_cell cell;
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

void vl_read_lines(struct model_source *live, const struct model_read *cmd,
                   const struct model_table *of, const struct model_table *view,
                   struct vl_lines *out)
{
    struct model_rows rows;
    struct model_live_row row;
    out->count = 0;
    model_rows_open(&rows, cmd, of, live);
    for (;;) {
        MUST(model_rows_next(&rows, &row, &err));
        if (!row.pkey.len)
            break;
        BASE_ASSERT(out->count < VL_LINES_MAX);
        if (row.ckey.len && show(view, of, &row, out->text[out->count]))
            out->count++;
    }
    model_rows_close(&rows);
    qsort(out->text, out->count, VL_LINE, compare_lines);
}

bool vl_equal(const char *what, const struct model_table *view, const struct vl_lines *expected,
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
