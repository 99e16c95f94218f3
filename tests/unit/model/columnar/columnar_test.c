/* Tests that columnar blocks return exactly what they were built from, in every encoding, and that
 * they are compact. Without these tests, a scan could return a value that nobody wrote, or skip a
 * block that has a match. */
#include <math.h>
#include <stdio.h>

#include "model/columnar/columnar.h"
#include "model/row/simple.h"
#include "model/type/key.h"
#include "tests/lib/ck.h"
#include "tests/unit/model/row/row_lib.h"

enum { ROWS_MAX = MODEL_COLUMNAR_ROWS_MAX, VALUE_LEN_MAX = 80, LEN_MAX = 1 << 24 };

static const uint8_t padding[MODEL_COLUMNAR_PADDING];

/* Numbers. */

static void make_numbers(struct rng *rng, uint64_t *numbers, size_t count)
{
    static const uint64_t extremes[] = {0, 1, 1000, INT64_MAX, (uint64_t)INT64_MIN, UINT64_MAX};
    uint64_t parameters[3];
    for (size_t k = 0; k < BASE_COUNT(parameters); k++)
        parameters[k] = below(rng, 3) ? extremes[below(rng, BASE_COUNT(extremes))]
                                      : rng_u64(rng) >> below(rng, 64);
    const uint32_t shift = below(rng, 64);
    for (size_t i = 0; i < count; i++)
        numbers[i] = parameters[0] + parameters[1] * i + parameters[2] * (rng_u64(rng) >> shift);
}

static struct {
    struct model_item items[ROWS_MAX];
    uint8_t keys[ROWS_MAX][16];
    struct base_buf rows[ROWS_MAX], encoded;
    size_t count;
} block;

static void setup(void)
{
    for (size_t i = 0; i < ROWS_MAX; i++)
        base_buf_init(&block.rows[i], LEN_MAX);
    base_buf_init(&block.encoded, LEN_MAX);
}

static void teardown(void)
{
    for (size_t i = 0; i < ROWS_MAX; i++)
        base_buf_fini(&block.rows[i]);
    base_buf_fini(&block.encoded);
}

TEST_GROUP(.setup = setup, .teardown = teardown);

TEST(numbers_are_returned_exactly)
{
    struct rng rng = rng_seeded(1);
    struct base_buf buf;
    base_buf_init(&buf, LEN_MAX);
    for (int round = 0; round < 20000; round++) {
        uint64_t numbers[ROWS_MAX], span;
        struct model_numbers v;
        const size_t count = 1 + below(&rng, round % 8 ? 9 : ROWS_MAX);
        make_numbers(&rng, numbers, count);
        base_buf_reset(&buf);
        ck_assert(!model_numbers_put(&buf, numbers, count) && !base_buf_put(&buf, padding, 8));
        struct base_reader in = base_reader(base_slice(buf.data, buf.len - sizeof padding));
        bool ok = model_numbers_parse(&in, count, &v) && base_reader_left(&in) == 0;
        for (size_t i = 0; ok && i < count; i++)
            ok = model_numbers_get(&v, i) == numbers[i] &&
                 (!model_numbers_get_span(&v, &span) || numbers[i] - v.base <= span);
        ck_assert_msg(ok, "round %d", round);
    }
    base_buf_fini(&buf);
}

/* Strings. */

static size_t put_real(uint8_t *out, double value, size_t len)
{
    const float narrow = (float)value;
    uint64_t bits;
    uint32_t narrow_bits;
    memcpy(&bits, &value, sizeof bits);
    memcpy(&narrow_bits, &narrow, sizeof narrow_bits);
    base_put_be64(out, len == sizeof bits ? bits : (uint64_t)narrow_bits << 32);
    return len;
}

static double get_real(struct base_slice s)
{
    const uint64_t bits = s.len == 8 ? base_get_be64(s.data) : 0;
    const uint32_t narrow_bits = base_get_be32(s.data);
    double value;
    float narrow;
    memcpy(&value, &bits, sizeof value);
    memcpy(&narrow, &narrow_bits, sizeof narrow);
    return s.len == 8 ? value : narrow;
}

enum style { INTEGERS, DECIMALS, SUMS, ODD_DECIMALS, WORDS, PATTERNS, NOISE, STYLES };

/* Writes a value. The values of one vector share `style` and `shape`, a random number. */
static size_t make_value(struct rng *rng, enum style style, uint64_t shape, uint8_t *out)
{
    static const double oddities[] = {NAN, -0.0, INFINITY, 0.1 + 0.2, 5e-324, 1e300, 1.0 / 3};
    const size_t real_len = shape & 1 ? 4 : 8, integer_len = 1 + shape % 8;
    const double decimal = ((double)below(rng, 2000) - (double)(shape >> 8 & 1023)) /
                           model_strings_powers[(shape >> 20) % 5];
    size_t len = (shape >> 8) % VALUE_LEN_MAX;
    switch (style) {
    case INTEGERS: /* around zero, or around the point at which the sign changes */
        base_put_be64(out, ((uint64_t)below(rng, 2u << (shape >> 8) % 12) - (shape >> 16 & 63))
                                   << (64 - 8 * integer_len) ^
                               (shape >> 24 & 1) << 63);
        return integer_len;
    case DECIMALS:
        return put_real(out, decimal, real_len);
    case SUMS: /* some miss their decimals in the last place */
        return put_real(out, decimal + ((double)(shape >> 32 & 3) - 1) * 1100.1, real_len);
    case ODD_DECIMALS:
        return put_real(out, below(rng, 30) ? decimal : oddities[(shape >> 32) % 5 + below(rng, 3)],
                        real_len);
    case WORDS:
        return (size_t)sprintf((char *)out, "%.*s", (int)below(rng, 5) * 4, "low battery level");
    case PATTERNS:
        for (size_t k = 0; k < len; k++)
            out[k] = (uint8_t)(shape >> k % 64 & 1 ? below(rng, 256) : k);
        return len;
    default:
        len = below(rng, VALUE_LEN_MAX);
        for (size_t k = 0; k < len; k++)
            out[k] = (uint8_t)below(rng, 256);
        return len;
    }
}

/* Returns whether the bounds that the vector claims, if any, contain `s`. Counts the claims. */
static bool is_within_bounds(const struct model_strings *v, struct base_slice s, size_t claims[2])
{
    int64_t least, greatest;
    double real_least, real_greatest;
    if (model_strings_get_integer_bounds(v, &least, &greatest)) {
        const int64_t value = model_strings_get_signed(base_get_be64(s.data), s.len);
        claims[0]++;
        return least <= value && value <= greatest;
    }
    if (!model_strings_get_real_bounds(v, &real_least, &real_greatest))
        return true;
    claims[1]++;
    return real_least <= get_real(s) && get_real(s) <= real_greatest;
}

TEST(strings_are_returned_exactly_and_within_their_bounds)
{
    static uint8_t bytes[ROWS_MAX][VALUE_LEN_MAX];
    struct rng rng = rng_seeded(2);
    struct base_buf buf, scratch;
    size_t uses[MODEL_STRINGS_DECIMAL + 1] = {0}, claims[2] = {0};
    base_buf_init(&buf, LEN_MAX);
    base_buf_init(&scratch, LEN_MAX);
    for (int round = 0; round < 6000; round++) {
        struct base_slice strings[ROWS_MAX], decoded[ROWS_MAX];
        struct model_numbers numbers[MODEL_STRINGS_LANES_MAX];
        struct model_strings v;
        uint8_t one[MODEL_STRINGS_SCRATCH_LEN];
        const uint32_t count = 1 + below(&rng, round % 5 ? 40 : ROWS_MAX), gaps = below(&rng, 4);
        const uint64_t shape = rng_u64(&rng);
        size_t numbers_count = 0;
        for (size_t i = 0; i < count; i++)
            strings[i] =
                below(&rng, 4) < gaps
                    ? (struct base_slice){0}
                    : base_slice(bytes[i], make_value(&rng, round % STYLES, shape, bytes[i]));
        base_buf_reset(&buf);
        ck_assert(!model_strings_put(&buf, strings, count, &numbers_count) &&
                  !base_buf_put(&buf, padding, sizeof padding));
        struct base_reader in = base_reader(base_slice(buf.data, buf.len - sizeof padding));
        struct model_numbers_pool pool = {numbers, numbers + numbers_count};
        const size_t begin = below(&rng, count);
        bool ok = model_strings_parse(&in, count, &pool, &v) && base_reader_left(&in) == 0 &&
                  pool.next == pool.end &&
                  !model_strings_decode(&v, begin, count, decoded, &scratch);
        for (size_t i = 0; ok && i < count; i++)
            ok = !strings[i].data ||
                 (base_slice_equal(model_strings_get(&v, i, one), strings[i]) &&
                  (i < begin || base_slice_equal(decoded[i - begin], strings[i])) &&
                  is_within_bounds(&v, strings[i], claims));
        ck_assert_msg(ok, "round %d", round);
        uses[v.encoding]++;
    }
    for (size_t encoding = MODEL_STRINGS_PLAIN; encoding <= MODEL_STRINGS_DECIMAL; encoding++)
        ck_assert_uint_gt(uses[encoding], 100);
    ck_assert(claims[0] > 1000 && claims[1] > 1000);
    base_buf_fini(&buf);
    base_buf_fini(&scratch);
}

/* Blocks. */

/* Adds the row in block.rows[block.count]. Its key is `number`, followed by `extra_len` bytes. */
static void add_row(uint64_t number, size_t extra_len)
{
    uint8_t *key = block.keys[block.count];
    memset(key, MODEL_KEY_AT, sizeof block.keys[0]);
    key[0] = MODEL_KEY_NEXT;
    base_put_be64(key + 1, number);
    block.items[block.count] = (struct model_item){.kind = MODEL_ITEM_ROW,
                                                   .ckey = base_slice(key, 10 + extra_len),
                                                   .row = base_buf_view(&block.rows[block.count])};
    block.count++;
}

static size_t build(size_t len_max)
{
    base_buf_reset(&block.encoded);
    ck_assert_int_eq(model_columnar_build(block.items, block.count, len_max, &block.encoded), 0);
    return block.encoded.len;
}

static void make_random_block(struct rng *rng, uint32_t count)
{
    const uint32_t plain_share = below(rng, 5), extra_lens = 1 + below(rng, 2) * 4;
    uint64_t number = rng_u64(rng) >> 1;
    for (block.count = 0; block.count < count;) {
        struct base_buf *row = &block.rows[block.count];
        base_buf_reset(row);
        (below(rng, 4) < plain_share ? row_random_plain
         : below(rng, 9)             ? row_random
                                     : row_random_placed)(rng, row);
        if (row->len > 0)
            add_row(number += 1 + below(rng, 300), below(rng, extra_lens));
    }
    ck_assert_uint_gt(build(LEN_MAX), 0);
}

static bool finds_key(const struct model_columnar *b, struct base_slice key)
{
    uint32_t less = 0, not_greater = 0;
    for (size_t i = 0; i < block.count; i++) {
        less += base_slice_compare(block.items[i].ckey, key) < 0;
        not_greater += base_slice_compare(block.items[i].ckey, key) <= 0;
    }
    return model_columnar_find_row(b, key, false) == less &&
           model_columnar_find_row(b, key, true) == not_greater;
}

/* Returns whether decoding the column of row i agrees with the row's own cells. */
static bool decodes_column(const struct model_columnar *b, uint32_t i, uint32_t id,
                           struct base_buf *scratch)
{
    struct base_slice value;
    struct model_row row;
    struct model_cell cell;
    const int rc =
        model_columnar_decode_column(model_columnar_find_column(b, id), i, i + 1, &value, scratch);
    if (!model_row_decode(block.items[i].row, &row))
        return false;
    for (struct model_cells it = model_cells_begin(&row); model_cells_next(&it, &cell) > 0;)
        if (cell.column == id)
            return cell.flags & (MODEL_CELL_PATH | MODEL_CELL_COMPLEX_DELETION)
                       ? rc == BASE_E_CORRUPT
                   : cell.flags & MODEL_CELL_DEAD
                       ? rc == BASE_OK && !value.data
                       : rc == BASE_OK && value.data && base_slice_equal(value, cell.value);
    return rc == BASE_OK && !value.data;
}

TEST(rows_are_returned_exactly)
{
    struct rng rng = rng_seeded(3);
    struct base_buf scratch;
    base_buf_init(&scratch, LEN_MAX);
    for (int round = 0; round < 1500; round++) {
        struct model_columnar *b;
        make_random_block(&rng, 1 + below(&rng, round % 50 ? 30 : ROWS_MAX));
        ck_assert_int_eq(model_columnar_parse(base_buf_view(&block.encoded), &b), 0);
        uint8_t *row = malloc(b->row_len_max), *key = malloc(model_columnar_get_ckey_capacity(b));
        bool ok = b->row_count == block.count && model_columnar_verify(b) == BASE_OK;
        memcpy(key, b->ckey_prefix.data, b->ckey_prefix.len);
        for (uint32_t i = 0; ok && i < block.count; i++) {
            uint8_t near[sizeof block.keys[0]];
            memcpy(near, block.keys[i], sizeof near);
            near[below(&rng, sizeof near)] += (uint8_t)(below(&rng, 3) - 1);
            ok = base_slice_equal(model_columnar_get_row(b, i, row), block.items[i].row) &&
                 base_slice_equal(model_columnar_get_ckey(b, i, key), block.items[i].ckey) &&
                 finds_key(b, block.items[i].ckey) &&
                 finds_key(b, base_slice(near, below(&rng, sizeof near))) &&
                 decodes_column(b, i, below(&rng, 8), &scratch);
        }
        ck_assert_msg(ok, "round %d", round);
        free(row);
        free(key);
        free(b);
    }
    base_buf_fini(&scratch);
}

/* Returns whether the merge agrees that row i may be in a batch under `limits`. */
static bool belongs_in_batch(uint32_t i, const struct model_batch_limits *limits)
{
    const struct model_purge timeless = {.now_s = INT64_MIN, .live_only = true};
    const struct base_slice row = block.items[i].row;
    struct base_buf merged, expected, actual;
    bool is_live = false;
    base_buf_init(&merged, LEN_MAX);
    base_buf_init(&expected, LEN_MAX);
    base_buf_init(&actual, LEN_MAX);
    BASE_ASSERT(!model_row_merge(&row, 1, (struct model_deletion){limits->deleted_ts, 0}, &merged));
    BASE_ASSERT(!merged.len ||
                !model_row_purge(base_buf_view(&merged), limits->purge, &expected, NULL, &is_live));
    BASE_ASSERT(!model_row_purge(row, &timeless, &actual, NULL, NULL));
    const bool is_whole =
        is_live && base_slice_equal(base_buf_view(&expected), base_buf_view(&actual));
    base_buf_fini(&merged);
    base_buf_fini(&expected);
    base_buf_fini(&actual);
    return limits->wants_dead ? !is_live : is_whole;
}

/* Returns whether the simple row i has the values that the block has. */
static bool has_simple_values(const struct model_columnar *b, uint32_t i, struct base_buf *scratch)
{
    struct base_slice values[8], expected;
    model_simple_get_values(&(struct model_keyed_row){.row = block.items[i].row}, 1, 0,
                            BASE_COUNT(values), values);
    for (uint32_t id = 0; id < BASE_COUNT(values); id++)
        if (model_columnar_decode_column(model_columnar_find_column(b, id), i, i + 1, &expected,
                                         scratch) ||
            !expected.data != !values[id].data || !base_slice_equal(expected, values[id]))
            return false;
    return true;
}

/* The readers of a block come in no order of time, and share its marks. */
TEST(batches_agree_with_the_merge)
{
    struct rng rng = rng_seeded(6);
    struct base_buf scratch;
    size_t counts[2] = {0}, simple_count = 0; /* rows of irregular blocks, by `wants_dead` */
    base_buf_init(&scratch, LEN_MAX);
    for (int round = 0; round < 1500; round++) {
        struct model_columnar *b;
        make_random_block(&rng, 1 + below(&rng, round % 10 ? 20 : 200));
        ck_assert_int_eq(model_columnar_parse(base_buf_view(&block.encoded), &b), 0);
        bool ok = true;
        for (int read = 0; read < 30; read++) {
            struct model_row_stats near = MODEL_ROW_STATS_INIT;
            const uint32_t begin = below(&rng, b->row_count),
                           end = begin + 1 + below(&rng, b->row_count - begin);
            ok &= model_row_stats(block.items[below(&rng, b->row_count)].row, &near);
            const struct model_purge purge = {.now_s = near.local_s_min - below(&rng, 2),
                                              .live_only = true};
            const struct model_batch_limits limits = {.deleted_ts = below(&rng, 4) ? MODEL_TS_NONE
                                                                                   : near.ts_min,
                                                      .purge = &purge,
                                                      .rows_max = ROWS_MAX,
                                                      .wants_dead = below(&rng, 2)};
            const struct model_batch batch =
                model_columnar_get_batch(b, begin, end, below(&rng, 2), &limits);
            for (uint32_t i = batch.begin; i < batch.end; i++)
                ok &= belongs_in_batch(i, &limits);
            if (b->summary.flags & MODEL_COLUMNAR_IRREGULAR)
                counts[limits.wants_dead] += batch.end - batch.begin;
            const struct model_keyed_row row = {.row = block.items[begin].row};
            if (!limits.wants_dead && model_simple_count(&row, 1, &limits)) {
                ok &= belongs_in_batch(begin, &limits) && has_simple_values(b, begin, &scratch);
                simple_count++;
            }
        }
        ck_assert_msg(ok, "round %d", round);
        free(b);
    }
    ck_assert(counts[false] > 500 && counts[true] > 500 && simple_count > 500);
    base_buf_fini(&scratch);
}

static void make_block(const char *first, const char *second)
{
    block.count = 0;
    for (size_t i = 0; i < 2; i++) {
        base_buf_reset(&block.rows[i]);
        row_parse(i ? second : first, &block.rows[i]);
        add_row(i, 0);
    }
}

TEST(the_summary_shows_what_needs_merging)
{
    static const struct {
        const char *row;
        struct model_columnar_summary summary;
    } cases[] = {
        {"live@60 1=a@60", {0, 50, INT64_MAX}},
        {"1=a@40 2=b@70~5/99", {0, 40, 99}},
        {"live@60~5/77", {0, 50, 77}},
        {"live@60 1x@30/9", {MODEL_COLUMNAR_HAS_TOMBSTONES, 30, INT64_MAX}},
        {"1x@60/9", {MODEL_COLUMNAR_HAS_TOMBSTONES | MODEL_COLUMNAR_IRREGULAR, 50, INT64_MAX}},
        {"live@60 del@55/9", {0, 50, INT64_MAX}},
        {"live@60 del@55/9 1=a@55", {MODEL_COLUMNAR_IRREGULAR, 50, INT64_MAX}},
        {"live@60 orig=x", {MODEL_COLUMNAR_IRREGULAR, 50, INT64_MAX}},
    };
    for (size_t k = 0; k < BASE_COUNT(cases); k++) {
        struct model_columnar *b;
        make_block("live@50", cases[k].row);
        build(LEN_MAX);
        ck_assert_int_eq(model_columnar_parse(base_buf_view(&block.encoded), &b), 0);
        ck_assert_int_eq(b->summary.flags, cases[k].summary.flags);
        ck_assert_int_eq(b->summary.ts_min, cases[k].summary.ts_min);
        ck_assert_int_eq(b->summary.expires_s, cases[k].summary.expires_s);
        b->summary.ts_min++;
        ck_assert_int_eq(model_columnar_verify(b), BASE_E_CORRUPT);
        free(b);
    }
}

TEST(unsuitable_rows_are_declined)
{
    static const uint8_t cells[][5] = {{0x81, 0, 0, 1, 'a'}, {1, 0, 0x81, 0, 'a'}, {1, 0, 9, 0, 0}};
    make_block("live@50 1=a@50", "live@50");
    const size_t len = build(LEN_MAX);
    ck_assert_uint_eq(build(len), len);
    ck_assert_uint_eq(build(len - 1), 0);
    for (size_t k = 0; k < BASE_COUNT(cells); k++) { /* two overlong varints, and a truncation */
        make_block("live@50 1=a@50", "live@50");
        ck_assert_int_eq(base_buf_put(&block.rows[1], cells[k], sizeof cells[k]), 0);
        block.items[1].row = base_buf_view(&block.rows[1]);
        ck_assert_uint_eq(build(LEN_MAX), 0);
    }
}

/* A reading has 4 bits of jitter in its key, about 10 in its write time, 7 in its temperature, 1
 * for a negative zero, 4 in a signed level and 1 in its status. Its TTL costs nothing. */
TEST(readings_take_little_more_than_their_entropy)
{
    struct rng rng = rng_seeded(4);
    for (block.count = 0; block.count < ROWS_MAX;) {
        const uint64_t i = block.count;
        const int64_t ts = (int64_t)(1790000000000000 + i * 2000000 + below(&rng, 500));
        struct model_cell cell = {
            .flags = MODEL_CELL_EXPIRING, .ts = ts, .ttl = 86400, .local_s = ts / 1000000 + 86400};
        struct model_row_builder row;
        uint8_t celsius[8], level[4];
        put_real(celsius, i % 100 ? ((double)below(&rng, 128) - 64) / 10 : -0.0, sizeof celsius);
        base_put_be32(level, below(&rng, 16) - 8);
        const struct base_slice values[] = {base_slice(celsius, 8), base_slice(level, 4),
                                            base_slice_str(i % 50 ? "ok" : "low battery")};
        ck_assert(!model_row_begin(&row, &block.rows[i], ts) &&
                  !model_row_put_liveness(&row, cell.ttl, cell.local_s));
        for (cell.column = 1; cell.column <= BASE_COUNT(values); cell.column++) {
            cell.value = values[cell.column - 1];
            ck_assert_int_eq(model_row_put_cell(&row, &cell), 0);
        }
        model_row_end(&row);
        add_row(1790000000000 + i * 2000 + below(&rng, 15), 0);
    }
    ck_assert_uint_le(build(LEN_MAX) * 8 / ROWS_MAX, 30);
}

/* The buffers have exactly the promised sizes, so that the sanitizers see any overrun. */
TEST(damaged_blocks_are_refused_or_read_within_bounds)
{
    struct rng rng = rng_seeded(5);
    size_t refusals = 0;
    for (int round = 0; round < 4000; round++) {
        struct model_columnar *b;
        make_random_block(&rng, 1 + below(&rng, 12));
        uint8_t *bytes = malloc(block.encoded.len);
        memcpy(bytes, block.encoded.data, block.encoded.len);
        bytes[below(&rng, (uint32_t)block.encoded.len)] ^= (uint8_t)(1 << below(&rng, 8));
        if (model_columnar_parse(base_slice(bytes, block.encoded.len), &b) == BASE_OK) {
            const int rc = model_columnar_verify(b);
            ck_assert(rc == BASE_OK || rc == BASE_E_CORRUPT);
            ck_assert_uint_le(model_columnar_find_row(b, block.items[0].ckey, true), b->row_count);
        }
        refusals += !b;
        free(b);
        ck_assert_int_eq(
            model_columnar_parse(base_slice(block.encoded.data, block.encoded.len - 1), &b),
            BASE_E_CORRUPT);
        free(bytes);
    }
    ck_assert_uint_gt(refusals, 500);
}
