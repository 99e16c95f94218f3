/* Target program for tests/unit/base/gdb/gdb_test. Builds one instance of each struct that
 * base/gdb.py prints. */
#include "model/row/merge.h"
#include "model/row/mutation.h"
#include "model/type/key.h"
#include "tests/lib/make_table.h"

static void need(int rc)
{
    BASE_ASSERT(rc == BASE_OK);
}

/* Marks the breakpoint at which gdb prints the caller's variables. */
__attribute__((noinline)) static void look_here(const void *seen)
{
    __asm__ volatile("" : : "r"(seen) : "memory");
}

int main(void)
{
    struct base_arena arena;
    base_arena_init(&arena);
    const struct model_table *table = make_table(
        &arena, "lab", "readings",
        "p sensor text; p day int; c at bigint; d note text; d id uuid; r celsius double; "
        "r tags set<text>; r spot frozen<map<text, int>>");
    struct base_slice text = BASE_SLICE_LIT("it's"), bytes = BASE_SLICE_LIT("\x00\xff\x01"),
                      broken = {(const uint8_t *)16, 5};
    struct base_buf buf, pk, pkey, ckey, encoded, mutation;
    struct base_buf *all[] = {&buf, &pk, &pkey, &ckey, &encoded, &mutation};
    for (size_t i = 0; i < BASE_COUNT(all); i++)
        base_buf_init(all[i], 1000);
    struct base_err err, fine = {0};
    (void)base_err_set(&err, BASE_E_CORRUPT, "footer: checksum mismatch");
    need(base_buf_put(&buf, "some", 4));

    const struct base_slice parts[] = {text, BASE_SLICE_LIT("\x00\x00\x00\x07")};
    need(model_pk_compose(parts, 2, &pk, NULL));
    need(model_pkey_put(base_buf_view(&pk), &pkey));
    const struct base_slice clustering[] = {
        BASE_SLICE_LIT("\xff\xff\xff\xff\xff\xff\xff\xfe"), BASE_SLICE_LIT("hi"),
        BASE_SLICE_LIT("\x12\x3e\x45\x67\xe8\x9b\x42\xd3\xa4\x56\x42\x66\x14\x17\x40\x00")};
    for (size_t i = 0; i < BASE_COUNT(clustering); i++)
        need(model_ckey_put(table->columns[2 + i].type, table->columns[2 + i].descending,
                            clustering[i], &ckey, NULL, NULL));
    need(model_ckey_end(MODEL_KEY_AT, &ckey));

    struct model_row_builder builder;
    struct model_cell cell = {.column = 6, .ts = 1000}, next;
    need(model_row_begin(&builder, &encoded, 1000));
    need(model_row_put_liveness(&builder, 0, 0));
    cell.value = BASE_SLICE_LIT("\x40\x35\x80\x00\x00\x00\x00\x00");
    need(model_row_put_cell(&builder, &cell));
    cell = (struct model_cell){.column = 7, .ts = 900, .flags = MODEL_CELL_DEAD, .local_s = 86400};
    need(model_row_put_cell(&builder, &cell));
    model_row_end(&builder);
    struct model_row row;
    BASE_ASSERT(model_row_decode(base_buf_view(&encoded), &row));
    struct model_cells cells = model_cells_begin(&row);
    BASE_ASSERT(model_cells_next(&cells, &next) == 1);

    struct model_item item = {
        .kind = MODEL_ITEM_ROW, .ckey = base_buf_view(&ckey), .row = base_buf_view(&encoded)};
    need(model_mutation_put_row(&mutation, table->id, base_buf_view(&pkey), item.ckey, item.row));
    struct base_reader reader = base_reader(base_buf_view(&mutation));
    struct model_mutation m;
    BASE_ASSERT(model_mutation_decode(&reader, &m));
    struct base_slice map = BASE_SLICE_LIT("\0\0\0\1\0\0\0\1k\0\0\0\4\0\0\0\7");
    const struct model_type *spot = model_table_column(table, BASE_SLICE_LIT("spot"))->type;

    const void *seen[] = {&text, &bytes, &broken, &err, &fine, &item, &m, &next, &map, &spot};
    look_here(seen);
    for (size_t i = 0; i < BASE_COUNT(all); i++)
        base_buf_fini(all[i]);
    base_arena_fini(&arena);
    return 0;
}
