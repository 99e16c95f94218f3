/* Tests the filters and limits of a read, partitions with only a static row, and cell paths.
 * Without these tests, SELECT could return rows that its WHERE clause excludes or omit partitions
 * that have no rows. */
#include <stdio.h>

#include "model/row/cell_path.h"
#include "model/row/read.h"
#include "model/type/key.h"
#include "tests/lib/ck.h"
#include "tests/lib/make_table.h"

#define S(text) base_slice_str(text)

static struct base_arena arena;
static struct base_err err;
static const struct model_table *table;
enum { PK = 1, CK, ST, V, TAGS, SCORES, ITEMS, FROZEN }; /* column ids, in the order below */

static struct base_slice put(struct base_buf *buf)
{
    struct base_slice copy;
    ck_ok(base_arena_copy(&arena, base_buf_view(buf), &copy), err);
    base_buf_fini(buf);
    return copy;
}

static struct base_slice int_value(int32_t v)
{
    uint8_t *bytes = base_arena_alloc(&arena, 4);
    base_put_be32(bytes, (uint32_t)v);
    return base_slice(bytes, 4);
}

/* Encodes a frozen collection of ints: the count, then each element's length and bytes. */
static struct base_slice ints_value(const int32_t *values, uint32_t n)
{
    uint8_t *bytes = base_arena_alloc(&arena, 4 + 8 * n), *p = bytes;
    base_put_be32(p, n);
    for (uint32_t i = 0; i < n; i++) {
        base_put_be32(p + 4 + 8 * i, 4);
        base_put_be32(p + 8 + 8 * i, (uint32_t)values[i]);
    }
    return base_slice(bytes, 4 + 8 * n);
}

static struct base_slice pkey_of(int32_t pk)
{
    struct base_buf buf;
    base_buf_init(&buf, 1000);
    ck_assert_int_eq(model_pkey_put(int_value(pk), &buf), BASE_OK);
    return put(&buf);
}

static struct base_slice ckey_of(int32_t ck)
{
    struct base_buf buf;
    base_buf_init(&buf, 1000);
    bool exact = true;
    ck_ok(
        model_ckey_put(model_type_scalar(MODEL_TYPE_INT), true, int_value(ck), &buf, &exact, &err),
        err);
    ck_assert_int_eq(model_ckey_end(MODEL_KEY_AT, &buf), BASE_OK);
    return put(&buf);
}

static struct base_slice path_of(uint32_t column, struct base_slice element)
{
    struct base_buf buf;
    base_buf_init(&buf, 1000);
    ck_ok(model_path_put(model_table_column_by_id(table, column)->type, element, &buf, NULL, &err),
          err);
    return put(&buf);
}

static void put_element(struct model_row_builder *b, uint32_t column, struct base_slice element,
                        struct base_slice value)
{
    struct model_cell cell = {
        .column = column, .ts = 1, .path = path_of(column, element), .value = value};
    ck_assert_int_eq(model_row_put_cell(b, &cell), BASE_OK);
}

/* Builds a row with v, tags {"", "t<v>"}, scores {"k<v>": v}, items [v, 7] and frozen {v, 100}. */
static struct base_slice row_of(int32_t v)
{
    struct base_buf buf;
    struct model_row_builder b;
    char name[16];
    base_buf_init(&buf, 1000);
    ck_assert_int_eq(model_row_begin(&b, &buf, 1), BASE_OK);
    ck_assert_int_eq(model_row_put_liveness(&b, 0, 0), BASE_OK);
    if (v >= 0) {
        static const uint8_t id[2][16] = {{0, 0, 0, 1, 0, 0, 0x10, 0, 0x80},
                                          {0, 0, 0, 2, 0, 0, 0x10, 0, 0x80}};
        ck_assert_int_eq(model_row_put_value(&b, V, int_value(v)), BASE_OK);
        put_element(&b, TAGS, S(""), S(""));
        snprintf(name, sizeof name, "t%d", v);
        put_element(&b, TAGS, S(name), S(""));
        name[0] = 'k';
        put_element(&b, SCORES, S(name), int_value(v));
        put_element(&b, ITEMS, base_slice(id[0], 16), int_value(v));
        put_element(&b, ITEMS, base_slice(id[1], 16), int_value(7));
        ck_assert_int_eq(model_row_put_value(&b, FROZEN, ints_value((int32_t[]){v, 100}, 2)),
                         BASE_OK);
    }
    model_row_end(&b);
    ck_assert(model_row_check(base_buf_view(&buf)));
    return put(&buf);
}

static struct base_slice static_of(const char *text)
{
    struct base_buf buf;
    struct model_row_builder b;
    base_buf_init(&buf, 1000);
    ck_assert_int_eq(model_row_begin(&b, &buf, 1), BASE_OK);
    ck_assert_int_eq(model_row_put_value(&b, ST, S(text)), BASE_OK);
    model_row_end(&b);
    return put(&buf);
}

/* A source that returns these partitions in this order, regardless of their tokens:
 *  1. static "one"; rows ck 3 (v 30), 2 (v 20) and 1 (v null)
 *  2. static "two"; no rows
 *  3. rows ck 9 (v 90) and 8 (v 20) */
struct data_source {
    struct model_source source;
    int partition, row;
    bool closed;
    /* Each partition header and each row is an event. The page covers events [from, to). */
    int event, from, to;
};
#define EVENTS 8
static const struct {
    int32_t pk;
    const char *text;
    struct {
        int32_t ck, v;
    } rows[3];
    int row_count;
} data[] = {
    {1, "one", {{3, 30}, {2, 20}, {1, -1}}, 3},
    {2, "two", {{0, 0}}, 0},
    {3, NULL, {{9, 90}, {8, 20}}, 2},
};

static int data_partition(struct model_source *src, struct model_partition *out, struct base_err *e)
{
    struct data_source *s = BASE_CONTAINER(src, struct data_source, source);
    (void)e;
    *out = (struct model_partition){.deletion = MODEL_DELETION_NONE};
    /* Count the skipped rows. */
    s->event += s->partition < 0 || s->partition >= (int)BASE_COUNT(data)
                    ? 0
                    : data[s->partition].row_count - s->row;
    for (;;) {
        s->row = 0;
        if (++s->partition >= (int)BASE_COUNT(data) || s->event >= s->to) {
            s->partition = BASE_COUNT(data);
            return BASE_OK;
        }
        int head = s->event++, rows = data[s->partition].row_count;
        if (head >= s->from)
            break;
        if (s->from < head + 1 + rows) { /* the previous page ended in this partition */
            s->row = s->from - head - 1;
            s->event = s->from;
            break;
        }
        s->event += rows;
    }
    if (s->partition < (int)BASE_COUNT(data)) {
        out->pkey = pkey_of(data[s->partition].pk);
        if (data[s->partition].text)
            out->static_row = static_of(data[s->partition].text);
    }
    return BASE_OK;
}

static int data_next(struct model_source *src, struct model_item *out, struct base_err *e)
{
    struct data_source *s = BASE_CONTAINER(src, struct data_source, source);
    (void)e;
    *out = (struct model_item){.kind = MODEL_ITEM_END};
    if (s->row < data[s->partition].row_count && s->event < s->to) {
        s->event++;
        out->kind = MODEL_ITEM_ROW;
        out->ckey = ckey_of(data[s->partition].rows[s->row].ck);
        out->row = row_of(data[s->partition].rows[s->row].v);
        s->row++;
    }
    return BASE_OK;
}

static void data_close(struct model_source *src)
{
    BASE_CONTAINER(src, struct data_source, source)->closed = true;
}
static const struct model_source_ops data_ops = {
    .partition = data_partition, .next = data_next, .close = data_close};

/* Returns the first event of the next page. Bit i of `cuts` is a page break before event i + 1. */
static int page_end(unsigned cuts, int from)
{
    int to = from + 1;
    while (to < EVENTS && !(cuts >> (to - 1) & 1))
        to++;
    return to;
}

/* Reads with the page breaks in `cuts` and returns the rows as "pk:ck " or "pk:static ". */
static const char *read_pages(const struct model_read *cmd, bool *stopped, unsigned cuts)
{
    int to = page_end(cuts, 0);
    struct data_source source = {.source = {&data_ops}, .partition = -1, .to = to};
    struct model_rows rows;
    struct model_live_row row;
    struct base_buf out, pk, ck;
    base_buf_init(&out, 10000);
    base_buf_init(&pk, 1000);
    base_buf_init(&ck, 1000);
    model_rows_open(&rows, cmd, table, &source.source);
    model_rows_feed_page(&rows, &source.source, to < EVENTS);
    for (;;) {
        ck_ok(model_rows_next(&rows, &row, &err), err);
        if (!row.pkey.len && rows.stopped)
            break;
        if (!row.pkey.len) {
            if (to == EVENTS)
                break;
            int from = to;
            to = page_end(cuts, from);
            source = (struct data_source){
                .source = {&data_ops}, .partition = -1, .from = from, .to = to};
            model_rows_feed_page(&rows, &source.source, to < EVENTS);
            continue;
        }
        base_buf_reset(&pk);
        base_buf_reset(&ck);
        ck_ok(model_pkey_decode(row.pkey, &pk, &err), err);
        ck_assert_int_eq(base_buf_printf(&out, "%u:", base_get_be32(pk.data)), BASE_OK);
        if (row.ckey.len) {
            struct base_reader in = base_reader(row.ckey);
            bool empty;
            uint8_t position;
            ck_ok(model_ckey_get(model_type_scalar(MODEL_TYPE_INT), true, &in, &ck, &empty,
                                 &position, &err),
                  err);
            ck_assert_int_eq(base_buf_printf(&out, "%u ", base_get_be32(ck.data)), BASE_OK);
        } else {
            ck_assert_uint_gt(row.static_row.len, 0);
            ck_assert_int_eq(base_buf_printf(&out, "static "), BASE_OK);
        }
    }
    if (stopped)
        *stopped = rows.stopped;
    model_rows_close(&rows);
    ck_assert(source.closed);
    ck_assert_int_eq(base_buf_put_u8(&out, 0), BASE_OK);
    base_buf_fini(&pk);
    base_buf_fini(&ck);
    return (const char *)put(&out).data;
}

/* Returns the rows of model_filtered in the same notation, omitting partitions without rows. */
static const char *filtered_rows(const struct model_read *cmd, uint64_t budget, bool *stopped)
{
    struct data_source source = {.source = {&data_ops}, .partition = -1, .to = EVENTS};
    struct model_filtered f;
    struct model_partition p;
    struct model_item item;
    struct base_buf out, words;
    base_buf_init(&out, 10000);
    base_buf_init(&words, 1000);
    ck_ok(model_filtered_init(&f, cmd, table, &source.source, budget, &err), err);
    for (;;) {
        ck_ok(f.source.ops->partition(&f.source, &p, &err), err);
        if (!p.pkey.len)
            break;
        for (;;) {
            ck_ok(f.source.ops->next(&f.source, &item, &err), err);
            if (item.kind == MODEL_ITEM_END)
                break;
            struct base_reader in = base_reader(item.ckey);
            bool empty;
            uint8_t position;
            base_buf_reset(&words);
            ck_ok(model_pkey_decode(p.pkey, &words, &err), err);
            ck_ok(model_ckey_get(model_type_scalar(MODEL_TYPE_INT), true, &in, &words, &empty,
                                 &position, &err),
                  err);
            ck_assert_int_eq(base_buf_printf(&out, "%u:%u ", base_get_be32(words.data),
                                             base_get_be32(words.data + 4)),
                             BASE_OK);
        }
    }
    *stopped = f.stopped;
    ck_assert(!f.stopped || f.pkey.len > 0);
    model_filtered_fini(&f);
    ck_assert(!source.closed);
    ck_assert_int_eq(base_buf_put_u8(&out, 0), BASE_OK);
    base_buf_fini(&words);
    return (const char *)put(&out).data;
}

/* Checks that model_filtered returns the same rows, or a prefix of them if its budget is small. */
static void check_filtered(const struct model_read *cmd, const char *whole)
{
    bool stopped, less = false;
    if (!strstr(whole, "static"))
        ck_assert_str_eq(filtered_rows(cmd, 1000, &stopped), whole);
    for (uint64_t budget = 1; budget < 4; budget++) {
        const char *some = filtered_rows(cmd, budget, &stopped),
                   *all = filtered_rows(cmd, 1000, &less);
        ck_assert(!less && strncmp(all, some, strlen(some)) == 0 &&
                  (stopped || strcmp(all, some) == 0));
    }
}

/* Returns the rows of a read, and checks that they are the same for all page breaks. */
static const char *read_rows(const struct model_read *cmd, bool *stopped)
{
    const char *whole = read_pages(cmd, stopped, 0);
    for (unsigned cuts = 1; cuts < 1u << (EVENTS - 1); cuts++)
        ck_assert_msg(strcmp(read_pages(cmd, NULL, cuts), whole) == 0, "cuts %x: %s", cuts,
                      read_pages(cmd, NULL, cuts));
    if (cmd->filter_count && cmd->row_limit == UINT64_MAX && cmd->partition_row_limit == UINT64_MAX)
        check_filtered(cmd, whole);
    return whole;
}

static void setup(void)
{
    base_arena_init(&arena);
    table = make_table(
        &arena, "ks", "t",
        "p pk int; d ck int; s st text; r v int; r tags set<text>; r scores map<text, int>; "
        "r items list<int>; r frozen frozen<set<int>>");
}
static void teardown(void)
{
    base_arena_fini(&arena);
}

TEST_GROUP(.setup = setup, .teardown = teardown);

TEST(limits)
{
    struct model_read cmd = MODEL_READ_INIT;
    bool stopped;
    cmd.slices = model_slices_all;
    ck_assert_str_eq(read_rows(&cmd, &stopped), "1:3 1:2 1:1 2:static 3:9 3:8 ");
    ck_assert(!stopped);
    cmd.row_limit = 4;
    ck_assert_str_eq(read_rows(&cmd, &stopped), "1:3 1:2 1:1 2:static ");
    ck_assert(stopped);
    cmd.row_limit = 0;
    ck_assert_str_eq(read_rows(&cmd, &stopped), "");
    cmd.row_limit = UINT64_MAX;
    cmd.partition_row_limit = 1;
    ck_assert_str_eq(read_rows(&cmd, &stopped), "1:3 2:static 3:9 ");
    ck_assert(!stopped);
    cmd.size_bytes_max = 1; /* a page has at least one row */
    ck_assert_str_eq(read_rows(&cmd, &stopped), "1:3 ");
    ck_assert(stopped);
}

/* Encodes the operand of an IN filter. */
static struct base_slice in_values(const int32_t *values, size_t count)
{
    struct base_buf buf;
    base_buf_init(&buf, 1000);
    for (size_t i = 0; i < count; i++)
        ck_assert_int_eq(base_buf_put_bytes(&buf, int_value(values[i])), BASE_OK);
    return put(&buf);
}

TEST(static_only_partitions)
{
    struct model_read cmd = MODEL_READ_INIT;
    struct model_range range = {ckey_of(2), ckey_of(2)};
    /* Applying slices is the source's job, and this source returns all its rows. */
    cmd.slices = (struct model_slices){&range, 1};
    ck_assert_str_eq(read_rows(&cmd, NULL), "1:3 1:2 1:1 3:9 3:8 ");
    cmd.slices = model_slices_all;
    struct model_filter filter = {.column = V, .op = MODEL_FILTER_EQ, .operand = int_value(20)};
    cmd.filters = &filter;
    cmd.filter_count = 1;
    ck_assert_str_eq(read_rows(&cmd, NULL), "1:2 3:8 ");
    filter = (struct model_filter){.column = ST, .op = MODEL_FILTER_EQ, .operand = S("two")};
    ck_assert_str_eq(read_rows(&cmd, NULL), "2:static ");
}

TEST(filters_hold)
{
    struct model_filter filters[2] = {0};
    struct model_read cmd = MODEL_READ_INIT;
    cmd.slices = model_slices_all;
    cmd.filters = filters;
    cmd.filter_count = 1;
    const struct {
        uint32_t column;
        enum model_filter_op op;
        struct base_slice operand;
        const char *expected;
    } cases[] = {
        {V, MODEL_FILTER_EQ, int_value(30), "1:3 "},
        {V, MODEL_FILTER_NE, int_value(20), "1:3 3:9 "}, /* null does not match != */
        {V, MODEL_FILTER_LT, int_value(30), "1:2 3:8 "},
        {V, MODEL_FILTER_LE, int_value(30), "1:3 1:2 3:8 "},
        {V, MODEL_FILTER_GT, int_value(30), "3:9 "},
        {V, MODEL_FILTER_GE, int_value(-5), "1:3 1:2 3:9 3:8 "},
        {CK, MODEL_FILTER_GE, int_value(3), "1:3 3:9 3:8 "},
        {PK, MODEL_FILTER_EQ, int_value(3), "3:9 3:8 "},
        {PK, MODEL_FILTER_LE, int_value(2), "1:3 1:2 1:1 2:static "},
        {ST, MODEL_FILTER_GT, S("on"), "1:3 1:2 1:1 2:static "},
        {TAGS, MODEL_FILTER_CONTAINS, S("t20"), "1:2 3:8 "},
        {TAGS, MODEL_FILTER_CONTAINS, S(""), "1:3 1:2 3:9 3:8 "}, /* the empty element has a path */
        {SCORES, MODEL_FILTER_CONTAINS, int_value(90), "3:9 "},
        {SCORES, MODEL_FILTER_CONTAINS_KEY, S("k30"), "1:3 "},
        {ITEMS, MODEL_FILTER_CONTAINS, int_value(7), "1:3 1:2 3:9 3:8 "},
        {FROZEN, MODEL_FILTER_CONTAINS, int_value(30), "1:3 "},
        {FROZEN, MODEL_FILTER_EQ, ints_value((int32_t[]){20, 100}, 2), "1:2 3:8 "},
        {V, MODEL_FILTER_IN, in_values((int32_t[]){90, 20, 90}, 3), "1:2 3:9 3:8 "},
        {V, MODEL_FILTER_IN, in_values(NULL, 0), ""},
        {CK, MODEL_FILTER_IN, in_values((int32_t[]){8, 3}, 2), "1:3 3:8 "},
        {PK, MODEL_FILTER_IN, in_values((int32_t[]){2, 3}, 2), "2:static 3:9 3:8 "},
    };
    for (size_t i = 0; i < BASE_COUNT(cases); i++) {
        filters[0] = (struct model_filter){
            .column = cases[i].column, .op = cases[i].op, .operand = cases[i].operand};
        const char *got = read_rows(&cmd, NULL);
        ck_assert_msg(strcmp(got, cases[i].expected) == 0, "case %zu: %s, expected %s", i, got,
                      cases[i].expected);
    }
    cmd.filter_count = 2;
    filters[0] =
        (struct model_filter){.column = V, .op = MODEL_FILTER_EQ, .operand = int_value(20)};
    filters[1] =
        (struct model_filter){.column = PK, .op = MODEL_FILTER_EQ, .operand = int_value(1)};
    ck_assert_str_eq(read_rows(&cmd, NULL), "1:2 ");
    cmd.filter_count = 1;
    filters[0] = (struct model_filter){
        .column = SCORES, .op = MODEL_FILTER_ENTRY, .operand = int_value(90), .element = S("k90")};
    ck_assert_str_eq(read_rows(&cmd, NULL), "3:9 ");
    filters[0].element = S("k30"); /* an existing key with a different value */
    ck_assert_str_eq(read_rows(&cmd, NULL), "");
    filters[0].element = S("nix");
    ck_assert_str_eq(read_rows(&cmd, NULL), "");
}

TEST(impossible_filters_are_refused)
{
    const struct model_filter filters[] = {
        {.column = 99, .op = MODEL_FILTER_EQ, .operand = int_value(1)},
        {.column = V, .op = MODEL_FILTER_CONTAINS, .operand = int_value(1)},
        {.column = TAGS, .op = MODEL_FILTER_EQ, .operand = S("")},
        {.column = TAGS, .op = MODEL_FILTER_CONTAINS_KEY, .operand = S("t20")},
        {.column = TAGS, .op = MODEL_FILTER_ENTRY, .operand = S("t20"), .element = S("t20")},
        {.column = TAGS, .op = MODEL_FILTER_IN, .operand = S("")},
    };
    for (size_t i = 0; i < BASE_COUNT(filters); i++) {
        struct model_read cmd = MODEL_READ_INIT;
        struct data_source source = {.source = {&data_ops}, .partition = -1};
        struct model_rows rows;
        struct model_live_row row;
        cmd.slices = model_slices_all;
        cmd.filters = &filters[i];
        cmd.filter_count = 1;
        model_rows_open(&rows, &cmd, table, &source.source);
        for (int again = 0; again < 2; again++)
            ck_fails(model_rows_next(&rows, &row, &err), BASE_E_INVALID, err);
        model_rows_close(&rows);
        ck_assert(source.closed);
    }
}

TEST(cell_paths_round_trip)
{
    const struct model_type *type;
    ck_ok(model_type_parse(&arena, S("set<decimal>"), NULL, &type, &err), err);
    static const uint8_t one[] = {0, 0, 0, 1, 10}, one_long[] = {0, 0, 0, 2, 100}; /* 1.0, 1.00 */
    struct base_buf a, b, scratch;
    base_buf_init(&a, 1000);
    base_buf_init(&b, 1000);
    base_buf_init(&scratch, 1000);
    bool exact = true;
    ck_ok(model_path_put(type, base_slice(one, 5), &a, &exact, &err), err);
    exact = true;
    ck_ok(model_path_put(type, base_slice(one_long, 5), &b, &exact, &err), err);
    ck_assert(base_slice_equal(base_buf_view(&a), base_buf_view(&b)));
    ck_assert(!exact);
    struct model_cell cell = {.path = base_buf_view(&b), .path_original = base_slice(one_long, 5)};
    struct base_slice element;
    ck_ok(model_path_get(type, &cell, &scratch, &element, &err), err);
    ck_assert(base_slice_equal(element, base_slice(one_long, 5)));
    cell.path_original = (struct base_slice){0};
    ck_ok(model_path_get(type, &cell, &scratch, &element, &err), err);
    ck_assert_int_eq(model_value_compare(type->params[0], element, base_slice(one, 5)), 0);
    cell.path = base_slice(a.data, a.len - 1);
    ck_fails(model_path_get(type, &cell, &scratch, &element, &err), BASE_E_CORRUPT, err);
    uint16_t field;
    base_buf_reset(&a);
    ck_assert_int_eq(model_path_put_field(258, &a), BASE_OK);
    ck_assert(model_path_get_field(base_buf_view(&a), &field) && field == 258);
    ck_assert(!model_path_get_field(base_slice(a.data, 1), &field));
    base_buf_fini(&a);
    base_buf_fini(&b);
    base_buf_fini(&scratch);
}
