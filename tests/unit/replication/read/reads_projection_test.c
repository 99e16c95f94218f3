/* Tests reads of selected columns. Guards against rows that vanish with their omitted cells,
 * filters that see omitted values, incomplete read repair, and omitted values in a store. */
#include <ctype.h>

#include "base/consistency.h"
#include "model/row/mutation.h"
#include "model/type/key.h"
#include "replication/read/read_private.h"
#include "tests/lib/ck.h"
#include "tests/lib/scale.h"
#include "tests/unit/replication/read/read_world.h"

static struct rw_world world;
static const struct rw_options three = {.nodes = 3, .rf = 3, .speculative_retry = "NONE"};
static const uint32_t column_a[] = {4};

/* Returns a command that reads column a of partition 0, or of all partitions. */
static struct model_read select_a(bool is_range)
{
    struct model_read cmd = rw_command(&world, is_range ? LIB_PARTITIONS : 0);
    cmd.columns = column_a;
    cmd.column_count = 1;
    return cmd;
}

TEST_GROUP(.timeout_s = 300);

TEST_LOOP(other_values_are_omitted_and_rows_stay_live, 0, 4)
{
    struct rw_result r;
    rw_init(&world, &three, 1);
    rw_put_row(&world, 7, 0, 0, "live@3 4=a@3 5=b@3");
    rw_put_row(&world, 7, 0, 1, "5=b@3");
    rw_put_row(&world, 7, 0, 2, "live@3 4=a@3 5=b@4");
    const struct model_read cmd = select_a(_i % 2);
    rw_read(&world, 0, &cmd, _i / 2 ? BASE_CL_ALL : BASE_CL_ONE, 100, &r);
    rw_expect_text(&r, "0/a [] live@3 4=a@3\n0/b [] 5=@3\n0/c [] live@3 4=a@3 5=@4\n");
    ck_assert_uint_eq(repl_get_stats(world.nodes[0].repl)->digest_mismatches, 0);
    rw_fini(&world);
}

TEST_LOOP(comparing_blocks_needs_a_content_digest, 0, 2)
{
    rw_init(&world, &three, 1);
    struct repli_fetch fetch = {
        .repl = world.nodes[0].repl,
        .request = {.cmd = rw_command(&world, 0), .limits = MODEL_PAGE_LIMITS_NONE},
        .table = world.table,
        .required = _i ? 2 : 1};
    fetch.request.cmd.takes_batches = true;
    repli_choose_page_form(&fetch);
    ck_assert(fetch.request.has_content_digest == (_i == 1));
    ck_assert_int_eq(fetch.request.blocks, MODEL_PAGE_BLOCKS_ANY);
    rw_fini(&world);
}

/* The replicas differ only in a column that is not requested, or in a whole row. */
TEST_LOOP(read_repair_writes_complete_rows, 0, 4)
{
    static const char all[] = "0/a [] live@3 4=a@3 5=new@4\n0/b [] live@3 4=a@3 5=b@3\n";
    struct rw_result r;
    struct base_buf text;
    base_buf_init(&text, 1 << 16);
    rw_init(&world, &three, 2);
    rw_put_row(&world, 7, 0, 0, "live@3 4=a@3 5=old@3");
    rw_put_row(&world, _i / 2 ? 7 : 1, 0, 0, "5=new@4");
    rw_put_row(&world, _i / 2 ? 1 : 7, 0, 1, "live@3 4=a@3 5=b@3");
    const struct model_read cmd = select_a(_i % 2);
    rw_read(&world, 0, &cmd, BASE_CL_ALL, 100, &r);
    rw_expect_text(&r, all);
    for (unsigned i = 0; i < 3; i++) {
        rw_expect(&world, 1u << i, &cmd, &text);
        ck_assert_str_eq((char *)text.data, all);
    }
    rw_fini(&world);
    base_buf_fini(&text);
}

/* Reduces printed rows to what a reader of `cmd` may rely on: removes the cells of other columns,
 * whose ids have one digit, and all spaces. */
static void remove_other_columns(char *text, const struct model_read *cmd)
{
    char *out = text, before = '\n';
    bool skips = false;
    for (const char *in = text; *in; before = *in++) {
        if (*in == ' ' || *in == '\n' || (*in == ']' && in[1] == ' '))
            skips = false;
        else if ((before == ' ' || before == '[') && isdigit((unsigned char)*in))
            skips = !cmd->column_count || cmd->columns[0] != (uint32_t)(*in - '0');
        if (!skips && *in != ' ')
            *out++ = *in;
    }
    *out = 0;
}

static void write_random_mutations(struct rng *rng, bool may_differ)
{
    struct base_buf m;
    base_buf_init(&m, 1 << 20);
    for (size_t n = 2 + below(rng, 14); n > 0; n--) {
        base_buf_reset(&m);
        lib_mutation_random(rng, &m);
        rw_put(&world, may_differ && below(rng, 4) == 0 ? 7u & ~(1u << below(rng, 3)) : 7,
               base_buf_view(&m));
    }
    base_buf_fini(&m);
}

TEST(random_reads_match_the_complete_rows)
{
    static const struct base_slice values[] = {BASE_SLICE_LIT("a"), BASE_SLICE_LIT("b"),
                                               BASE_SLICE_LIT("")};
    struct rng rng = rng_seeded(test_seed(1) ^ 24);
    struct base_buf text;
    unsigned shortened = 0;
    base_buf_init(&text, 1 << 20);
    for (unsigned round = 0; round < test_rounds(1500); round++) {
        const struct rw_options options = {.nodes = 3,
                                           .rf = 3,
                                           .indexed = below(&rng, 2),
                                           .page_size_bytes = below(&rng, 2) * below(&rng, 300)};
        const uint32_t column = 3 + below(&rng, 5);
        const struct model_filter filter = {.column = 3 + below(&rng, 3),
                                            .operand = values[below(&rng, 3)]};
        struct rw_result r;
        rw_init(&world, &options, rng_u64(&rng));
        write_random_mutations(&rng, below(&rng, 2));
        struct model_read cmd =
            rw_command(&world, below(&rng, 2) ? below(&rng, LIB_PARTITIONS) : LIB_PARTITIONS);
        cmd.columns = &column;
        cmd.column_count = below(&rng, 4) > 0;
        cmd.filters = &filter;
        cmd.filter_count = below(&rng, 3) == 0;
        cmd.reversed = below(&rng, 2);
        cmd.now_s = below(&rng, 2) ? 45 : 0; /* before any cell expires, or after all have */
        cmd.row_limit = below(&rng, 3) ? UINT64_MAX : 1 + below(&rng, 6);
        cmd.takes_batches = below(&rng, 2); /* large pages then have content digests */
        const uint64_t page_rows = cmd.takes_batches ? 1000 : 1 + below(&rng, 20);
        rw_expect(&world, 7, &cmd, &text);
        rw_read(&world, below(&rng, 3), &cmd, BASE_CL_QUORUM, page_rows, &r);
        shortened += r.text.len < text.len;
        remove_other_columns((char *)text.data, &cmd);
        remove_other_columns((char *)r.text.data, &cmd);
        rw_expect_text(&r, (char *)text.data);
        rw_fini(&world);
    }
    ck_assert_uint_gt(shortened, scale_rounds(100));
    base_buf_fini(&text);
}

/* Returns the result of decoding a projected command whose last `cut` bytes are missing. */
static int round_trip(const uint32_t *ids, size_t count, size_t cut)
{
    struct model_command sent = {.cmd = MODEL_READ_INIT,
                                 .limits = MODEL_PAGE_LIMITS_NONE,
                                 .is_projected = true},
                         received;
    struct base_arena arena;
    struct base_buf body;
    sent.cmd.columns = ids;
    sent.cmd.column_count = count;
    base_arena_init(&arena);
    base_buf_init(&body, 1024);
    ck_assert_int_eq(model_command_encode(&sent, &body), BASE_OK);
    const int rc =
        model_command_decode(base_slice(body.data, body.len - cut), &arena, &received, NULL);
    if (rc == BASE_OK) {
        ck_assert(received.is_projected && received.cmd.omits_values && !received.skip_paxos_wait);
        ck_assert_uint_eq(received.cmd.column_count, count);
        ck_assert_mem_eq(received.cmd.columns, ids, count * sizeof *ids);
    }
    base_buf_fini(&body);
    base_arena_fini(&arena);
    return rc;
}

TEST(column_lists_are_validated)
{
    static const uint32_t ids[] = {4, 300, 300};
    ck_assert_int_eq(round_trip(ids, 0, 0), BASE_OK);
    ck_assert_int_eq(round_trip(ids, 2, 0), BASE_OK);
    ck_assert_int_eq(round_trip(ids, 3, 0), BASE_E_CORRUPT);
    for (size_t cut = 1; cut <= 4; cut++)
        ck_assert_int_eq(round_trip(ids, 2, cut), BASE_E_CORRUPT);
}

TEST(omitted_bytes_end_a_page)
{
    const size_t size = MODEL_PAGE_OMITTED_BYTES_MAX / 8; /* a row counts for half of this */
    uint8_t *value = calloc(1, size);
    struct base_buf full, page, row;
    struct model_row_builder b;
    struct model_page_writer w;
    struct model_source *source;
    struct model_page_end end = {0};
    base_buf_init(&full, SIZE_MAX / 2);
    base_buf_init(&page, SIZE_MAX / 2);
    base_buf_init(&row, SIZE_MAX / 2);
    ck_assert_int_eq(model_row_begin(&b, &row, 3), BASE_OK);
    ck_assert_int_eq(model_row_put_value(&b, 5, base_slice(value, size)), BASE_OK);
    model_row_end(&b);
    ck_assert_int_eq(model_page_put_partition(&full, lib_pkey(0), (struct base_slice){0}), BASE_OK);
    for (uint8_t k = 0; k < 17; k++) {
        const uint8_t ckey[] = {MODEL_KEY_NEXT, (uint8_t)('a' + k), MODEL_KEY_AT};
        ck_assert_int_eq(
            model_page_put_row(&full, base_slice(ckey, sizeof ckey), base_buf_view(&row)), BASE_OK);
    }
    ck_assert_int_eq(model_page_put_end(&full, &end), BASE_OK);
    ck_assert_int_eq(model_page_open_source(base_buf_view(&full), false, NULL, &source, NULL),
                     BASE_OK);
    model_page_begin(&w, false, 0, INT64_MIN, &MODEL_PAGE_LIMITS_NONE, &page);
    model_page_project(&w, column_a, 1);
    ck_assert_int_eq(model_page_add(&w, source, (struct base_slice){0}, 0, NULL), BASE_OK);
    ck_assert_int_eq(model_page_finish(&w, NULL, NULL), BASE_OK);
    ck_assert(model_page_check(base_buf_view(&page), false, &end));
    ck_assert(end.more);
    ck_assert_uint_eq(end.rows, 15);
    ck_assert_uint_lt(page.len, 1000);
    source->ops->close(source);
    base_buf_fini(&full);
    base_buf_fini(&page);
    base_buf_fini(&row);
    free(value);
}
