/* Tests the parts of `ringlet stress` that need no node. Without these tests, a percentile could be
 * reported too low, the value expected by a read could differ from the one written, or a generated
 * value could be invalid for its type. */
#include "cli/stress/histogram.h"
#include "cli/stress/stress_private.h"
#include "model/type/type.h"
#include "tests/lib/ck.h"

TEST_GROUP(.timeout_s = 60);

TEST(percentiles_are_never_low_and_at_most_a_128th_high)
{
    static struct cli_histogram h, other;
    static uint64_t values[10000];
    ck_assert_uint_eq(cli_histogram_percentile(&h, 99), 0);
    for (size_t i = 0; i < BASE_COUNT(values); i++) {
        values[i] = (uint64_t)(i + 1) << (i % 24);
        cli_histogram_record(i % 2 ? &h : &other, values[i]);
    }
    cli_histogram_merge(&h, &other);
    ck_assert_uint_eq(h.count, BASE_COUNT(values));
    for (size_t i = 1; i < BASE_COUNT(values); i++) /* insertion sort is fast enough here */
        for (size_t k = i; k > 0 && values[k - 1] > values[k]; k--) {
            uint64_t swap = values[k];
            values[k] = values[k - 1];
            values[k - 1] = swap;
        }
    ck_assert_uint_eq(h.max, values[BASE_COUNT(values) - 1]);
    ck_assert_uint_eq(h.min, values[0]);
    static const double percents[] = {0, 1, 50, 95, 99, 99.9, 99.99, 100};
    for (size_t i = 0; i < BASE_COUNT(percents); i++) {
        size_t rank = (size_t)((double)BASE_COUNT(values) * percents[i] / 100.0 + 0.9999);
        uint64_t exact = values[rank ? rank - 1 : 0],
                 reported = cli_histogram_percentile(&h, percents[i]);
        ck_assert_msg(reported >= exact, "%g: %llu is below %llu", percents[i],
                      (unsigned long long)reported, (unsigned long long)exact);
        ck_assert_msg(reported <= exact + exact / 128 + 1, "%g: %llu is far above %llu",
                      percents[i], (unsigned long long)reported, (unsigned long long)exact);
    }
    cli_histogram_record(&h, UINT64_MAX);
    ck_assert_uint_eq(cli_histogram_percentile(&h, 100), UINT64_MAX);
}

TEST(a_distribution_is_written_as_the_plotter_takes_it)
{
    static struct cli_histogram h;
    char text[4096] = "";
    for (uint64_t i = 1; i <= 4; i++)
        cli_histogram_record(&h, i * 1000000);
    FILE *file = fmemopen(text, sizeof text, "w");
    ck_assert(cli_histogram_write(&h, file));
    fclose(file);
    ck_assert_ptr_nonnull(strstr(text, "Percentile TotalCount 1/(1-Percentile)"));
    ck_assert_ptr_nonnull(strstr(text, "0.250000000000          1           1.33\n"));
    ck_assert_ptr_nonnull(strstr(text, "    4.000000 1.000000000000          4\n"));
    ck_assert_ptr_nonnull(
        strstr(text, "#[Mean    =     2.500000, Max =     4.000000, Total count = 4]"));
}

TEST(generated_values_are_valid_and_repeatable)
{
    static const char *const types[] = {
        "ascii",
        "bigint",
        "blob",
        "boolean",
        "counter",
        "decimal",
        "double",
        "float",
        "int",
        "timestamp",
        "uuid",
        "text",
        "varint",
        "timeuuid",
        "inet",
        "date",
        "time",
        "smallint",
        "tinyint",
        "duration",
        "list<int>",
        "map<text, frozen<list<varint>>>",
        "set<text>",
        "tuple<int, text, blob>",
        "vector<float, 3>",
        "vector<text, 2>",
        "vector<frozen<list<bigint>>, 70>",
        "frozen<map<int, inet>>",
    };
    struct base_arena arena;
    struct base_buf one, two;
    struct base_err err = {0};
    base_arena_init(&arena);
    base_buf_init(&one, 1 << 20);
    base_buf_init(&two, 1 << 20);
    for (size_t i = 0; i < BASE_COUNT(types); i++) {
        const struct model_type *type;
        ck_ok(model_type_parse(&arena, base_slice_str(types[i]), NULL, &type, &err), err);
        for (uint64_t seed = 0; seed < 1000; seed++) {
            base_buf_reset(&one);
            base_buf_reset(&two);
            ck_ok(cli_stress_generate_value(type, cli_stress_mix(seed), 34, &one), err);
            ck_ok(cli_stress_generate_value(type, cli_stress_mix(seed), 34, &two), err);
            ck_ok(model_value_validate(type, base_buf_view(&one), &err), err);
            ck_assert_msg(base_slice_equal(base_buf_view(&one), base_buf_view(&two)), "%s",
                          types[i]);
        }
    }
    base_buf_fini(&one);
    base_buf_fini(&two);
    base_arena_fini(&arena);
}

TEST(keys_of_partitions_differ)
{
    struct cli_stress_options o = {.key_size = 10, .value_size = 34};
    struct cli_stress_column key = {
        .type = model_type_scalar(MODEL_TYPE_BLOB), .role = CLI_STRESS_PARTITION_KEY, .salt = 77};
    struct cli_stress_column c0 = {.type = key.type, .role = CLI_STRESS_REGULAR, .salt = 78};
    struct base_buf out;
    uint64_t seen[2000];
    base_buf_init(&out, 1 << 20);
    for (uint64_t i = 0; i < BASE_COUNT(seen); i++) {
        base_buf_reset(&out);
        ck_assert_int_eq(cli_stress_put_bind(&o, &key, i, 0, &out), BASE_OK);
        ck_assert_uint_eq(out.len, 10);
        seen[i] = base_get_le64(out.data);
        bool again = false; /* one assertion per pair would take seconds */
        for (uint64_t k = 0; k < i; k++)
            again |= seen[k] == seen[i];
        ck_assert(!again);
    }
    base_buf_reset(&out);
    ck_assert_int_eq(cli_stress_put_bind(&o, &c0, 1, 0, &out), BASE_OK);
    ck_assert_uint_eq(out.len, 34);
    base_buf_fini(&out);
}

static int compare_keys(const void *a, const void *b)
{
    return memcmp(a, b, sizeof(uint64_t));
}

/* 2^19 random keys of 32 bits would contain about 32 equal pairs. */
TEST_LOOP(short_keys_do_not_collide, 0, 5)
{
    static const struct {
        enum model_type_kind kind;
        enum cli_stress_role role;
        size_t count;
    } cases[] = {{MODEL_TYPE_TEXT, CLI_STRESS_PARTITION_KEY, 1 << 19},
                 {MODEL_TYPE_ASCII, CLI_STRESS_CLUSTERING, 1 << 19},
                 {MODEL_TYPE_INT, CLI_STRESS_PARTITION_KEY, 1 << 19},
                 {MODEL_TYPE_SMALLINT, CLI_STRESS_CLUSTERING, 1 << 16},
                 {MODEL_TYPE_TINYINT, CLI_STRESS_CLUSTERING, 1 << 8}};
    static uint64_t keys[1 << 19];
    const struct cli_stress_options o = {.key_size = 8, .value_size = 8};
    const struct cli_stress_column column = {
        .type = model_type_scalar(cases[_i].kind), .role = cases[_i].role, .salt = 77};
    const size_t count = cases[_i].count;
    struct base_buf out;
    size_t failures = 0, collisions = 0;
    base_buf_init(&out, 1 << 20);
    memset(keys, 0, sizeof keys);
    for (size_t i = 0; i < count; i++) {
        base_buf_reset(&out);
        failures += cli_stress_put_bind(&o, &column, i + 1, i, &out) != BASE_OK;
        memcpy(&keys[i], out.data, out.len);
    }
    qsort(keys, count, sizeof *keys, compare_keys);
    for (size_t i = 1; i < count; i++)
        collisions += keys[i] == keys[i - 1];
    base_buf_fini(&out);
    ck_assert_uint_eq(failures, 0);
    ck_assert_uint_eq(collisions, 0);
}
