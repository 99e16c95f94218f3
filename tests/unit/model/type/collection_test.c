/* Tests the conversion of collections to cells and back. Without these tests, an assigned
 * collection could be read with different or reordered elements, or its cells might not merge
 * element by element. */

#include "base/arena.h"
#include "model/row/multicell.h"
#include "model/row/row.h"
#include "tests/lib/ck.h"
#include "tests/lib/scale.h"
#include "value_random.h"

enum { ROUNDS = 300 };

static const struct model_type *multicell_type(struct rng *r, struct base_arena *arena)
{
    for (;;) {
        const struct model_type *type = random_type(r, arena, 3, false);
        if (type->kind == MODEL_TYPE_LIST || type->kind == MODEL_TYPE_SET ||
            type->kind == MODEL_TYPE_MAP || type->kind == MODEL_TYPE_UDT) {
            ((struct model_type *)(uintptr_t)type)->frozen = false; /* safe: just allocated */
            return type;
        }
    }
}

static struct base_uuid item_id(uint32_t i)
{
    struct base_uuid id = {{0}};
    base_put_be32(id.bytes, i); /* the UUID's time_low field */
    id.bytes[6] = 0x10;
    id.bytes[8] = 0x80;
    return id;
}

/* Splits `value` into the cells of a row, decodes the row and reassembles the value in `out`. */
static void round_trip(const struct model_type *type, struct base_slice value, struct base_buf *out,
                       bool *is_null)
{
    struct model_cell_splitter it;
    struct base_err err;
    struct base_buf encoded;
    struct model_row_builder b;
    base_buf_init(&encoded, 1 << 20);
    ck_assert_int_eq(model_row_begin(&b, &encoded, 100), BASE_OK);
    ck_assert_int_eq(model_row_put_liveness(&b, 0, 0), BASE_OK);
    ck_assert_int_eq(model_cell_splitter_begin(&it, type, value, &err), BASE_OK);
    for (uint32_t i = 0;; i++) {
        struct model_cell cell = {.column = 7, .ts = 100};
        struct base_uuid id = item_id(i);
        bool end;
        int rc = model_cell_splitter_next(&it, type->kind == MODEL_TYPE_LIST ? &id : NULL, &cell,
                                          &end, &err);
        ck_assert_msg(rc == BASE_OK, "%s", err.text);
        if (end)
            break;
        ck_assert_int_eq(model_row_put_cell(&b, &cell), BASE_OK);
    }
    model_row_end(&b);
    model_cell_splitter_fini(&it);

    struct model_row row;
    struct model_cell_assembler im;
    struct model_cell cell;
    int more;
    ck_assert(model_row_check(base_buf_view(&encoded))); /* checks the cell order */
    ck_assert(model_row_decode(base_buf_view(&encoded), &row));
    struct model_cells cells = model_cells_begin(&row);
    ck_assert_int_eq(model_cell_assembler_begin(&im, type, out, &err), BASE_OK);
    while ((more = model_cells_next(&cells, &cell)) == 1)
        ck_assert_int_eq(model_cell_assembler_add(&im, &cell, &err), BASE_OK);
    ck_assert_int_eq(more, 0);
    ck_assert_int_eq(model_cell_assembler_end(&im, is_null, &err), BASE_OK);
    base_buf_fini(&encoded);
}

static bool has_elements(const struct model_type *type, struct base_slice value)
{
    struct model_elements it;
    ck_assert(model_elements_begin(&it, type, value));
    while (it.left) {
        struct base_slice element;
        bool is_null;
        ck_assert(model_elements_next(&it, &element, &is_null));
        if (!is_null)
            return true;
    }
    return false;
}

static bool has_fields(const struct model_type *type)
{
    bool found = type->kind == MODEL_TYPE_TUPLE || type->kind == MODEL_TYPE_UDT;
    for (uint32_t i = 0; i < type->param_count; i++)
        found = found || has_fields(type->params[i]);
    return found;
}

TEST_GROUP(.timeout_s = 120);

TEST(random_collections)
{
    struct rng r = {20};
    struct base_arena arena;
    struct base_buf value, sorted, out;
    base_arena_init(&arena);
    base_buf_init(&value, 1 << 20);
    base_buf_init(&sorted, 1 << 20);
    base_buf_init(&out, 1 << 20);
    for (uint64_t i = 0; i < test_rounds(ROUNDS) * 5; i++) {
        const struct model_type *type = multicell_type(&r, &arena);
        struct base_err err;
        bool is_null;
        value.len = sorted.len = out.len = 0;
        random_value(&r, type, false, &value);
        ck_assert_int_eq(model_value_normalize(type, base_buf_view(&value), &sorted, &err),
                         BASE_OK);
        round_trip(type, base_buf_view(&sorted), &out, &is_null);
        ck_assert_int_eq(is_null, !has_elements(type, base_buf_view(&sorted)));
        if (is_null)
            ck_assert_uint_eq(out.len, 0);
        else if (has_fields(type)) /* fields missing at the end may come back as nulls */
            ck_assert_int_eq(model_value_compare(type, base_buf_view(&out), base_buf_view(&sorted)),
                             0);
        else
            ck_assert(base_slice_equal(base_buf_view(&out), base_buf_view(&sorted)));
        base_arena_reset(&arena);
    }
    base_arena_fini(&arena);
    base_buf_fini(&value);
    base_buf_fini(&sorted);
    base_buf_fini(&out);
}

TEST(unsorted_is_refused_and_normalized)
{
    const struct model_type *params[] = {model_type_scalar(MODEL_TYPE_TINYINT)};
    const struct model_type set = {.kind = MODEL_TYPE_SET, .param_count = 1, .params = params};
    struct base_slice value =
        base_slice("\0\0\0\x03\0\0\0\x01\x02\0\0\0\x01\xff\0\0\0\x01\x02", 19);
    struct model_cell_splitter it;
    struct model_cell cell;
    struct base_err err;
    struct base_buf out;
    bool end;
    ck_assert_int_eq(model_cell_splitter_begin(&it, &set, value, &err), BASE_OK);
    ck_assert_int_eq(model_cell_splitter_next(&it, NULL, &cell, &end, &err), BASE_OK);
    ck_assert_int_eq(model_cell_splitter_next(&it, NULL, &cell, &end, &err), BASE_E_INVALID);
    model_cell_splitter_fini(&it);
    base_buf_init(&out, 100);
    ck_assert_int_eq(model_value_normalize(&set, value, &out, &err), BASE_OK);
    ck_assert(base_slice_equal(base_buf_view(&out),
                               base_slice("\0\0\0\x02\0\0\0\x01\xff\0\0\0\x01\x02", 14)));
    base_buf_fini(&out);
}

TEST(dead_cells_are_no_elements)
{
    const struct model_type *params[] = {model_type_scalar(MODEL_TYPE_INT)};
    const struct model_type list = {.kind = MODEL_TYPE_LIST, .param_count = 1, .params = params};
    struct model_cell_assembler im;
    struct base_buf out;
    struct base_err err;
    bool is_null;
    base_buf_init(&out, 100);
    ck_assert_int_eq(base_buf_put_u8(&out, 'x'), BASE_OK);
    ck_assert_int_eq(model_cell_assembler_begin(&im, &list, &out, &err), BASE_OK);
    ck_assert_int_eq(model_cell_assembler_add(
                         &im, &(struct model_cell){.flags = MODEL_CELL_COMPLEX_DELETION}, &err),
                     BASE_OK);
    ck_assert_int_eq(
        model_cell_assembler_add(
            &im, &(struct model_cell){.flags = MODEL_CELL_DEAD, .path = BASE_SLICE_LIT("p")}, &err),
        BASE_OK);
    ck_assert_int_eq(model_cell_assembler_end(&im, &is_null, &err), BASE_OK);
    ck_assert(is_null);
    ck_assert_uint_eq(out.len, 1);
    base_buf_fini(&out);
}
