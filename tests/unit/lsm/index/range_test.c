/* Tests lookups of ranges and intersections in tables that are large enough for the planner's
 * choices and for several batches of row keys. Results are compared with a scan (index_lib.h), and
 * the number of rows that the store returns shows which plan was used. */
#include "tests/unit/lsm/index/index_lib.h"

#include "lsm/store_private.h"
#include "model/row/index_terms.h"
#include "tests/lib/ck.h"

enum { ROWS = 24000, PARTITION_ROWS = 200, PRIME = 7919 };

/* Row i has the clustering key i % PARTITION_ROWS. The values of A are a permutation of the row
 * numbers. */
static void write_rows(struct ix_world *w, int32_t first, int32_t end)
{
    for (int32_t i = first; i < end; i++)
        ix_write_a(w, i / PARTITION_ROWS, i % PARTITION_ROWS, i * PRIME % ROWS);
}

/* Opens a table whose rows are in a memtable, in SSTables, or (`layout` 2) in both. */
static void open_table(struct ix_world *w, int layout)
{
    ix_world_init(w, 1);
    w->index_mask = IX_A | IX_C;
    ix_store_open(w);
    write_rows(w, 0, ROWS / 2);
    if (layout > 0)
        ck_ok(lsm_flush(w->s.store, w->place, NULL, &w->s.err), w->s.err);
    write_rows(w, ROWS / 2, ROWS);
    if (layout == 1)
        ck_ok(lsm_flush(w->s.store, w->place, NULL, &w->s.err), w->s.err);
}

static void close_table(struct ix_world *w)
{
    ix_store_close(w);
    ix_world_fini(w);
}

struct query {
    struct model_read cmd;
    struct model_filter filters[4];
};

static void add_range(struct ix_world *w, struct query *q, enum ix_column column, int32_t first,
                      int32_t end)
{
    q->filters[q->cmd.filter_count++] = (struct model_filter){
        .column = column, .op = MODEL_FILTER_GT, .operand = ix_int_slice(w, first - 1)};
    q->filters[q->cmd.filter_count++] = (struct model_filter){
        .column = column, .op = MODEL_FILTER_LT, .operand = ix_int_slice(w, end)};
}

/* Selects the rows with first <= A < end. */
static void begin_query(struct ix_world *w, struct query *q, int32_t first, int32_t end)
{
    q->cmd = MODEL_READ_INIT;
    q->cmd.slices = model_slices_all;
    q->cmd.filters = q->filters;
    add_range(w, q, A, first, end);
}

/* Checks the query against a scan, and returns the number of rows that the store returned. */
static uint64_t count_rows_read(struct ix_world *w, const struct query *q)
{
    w->raw_indexed = 0;
    ix_check_query(w, &q->cmd);
    return w->raw_indexed;
}

TEST_GROUP(.timeout_s = 120);

TEST_LOOP(test_planner_reads_few_rows, 0, 3)
{
    struct ix_world w;
    struct query q;
    uint64_t counts[2];
    open_table(&w, _i);
    begin_query(&w, &q, 5000, 5100);
    ck_assert_uint_eq(count_rows_read(&w, &q), 100);
    begin_query(&w, &q, 5000, 5000);
    ck_assert_uint_eq(count_rows_read(&w, &q), 0);
    begin_query(&w, &q, 0, 800);
    ck_assert_uint_eq(count_rows_read(&w, &q), 800);
    /* A scan is cheaper for half of the table. */
    begin_query(&w, &q, 0, ROWS / 2);
    ck_assert_uint_eq(count_rows_read(&w, &q), ROWS);
    ck_ok(lsm_index_estimate_rows(w.place, &q.cmd, counts, &w.s.err), w.s.err);
    ck_assert(counts[0] == counts[1] && counts[0] > ROWS / 3 && counts[0] < ROWS * 2 / 3);
    /* Neither 15 % is worth a lookup, but their intersection of about 2 % is. */
    begin_query(&w, &q, 0, ROWS * 15 / 100);
    ck_assert_uint_eq(count_rows_read(&w, &q), ROWS);
    add_range(&w, &q, C, 0, PARTITION_ROWS * 15 / 100);
    ck_assert_uint_lt(count_rows_read(&w, &q), ROWS * 3 / 100);
    close_table(&w);
}

TEST_LOOP(test_range_is_read_in_batches, 0, 3)
{
    struct ix_world w;
    struct query q;
    open_table(&w, _i);
    for (int32_t a = 0; a < 300; a++) /* a memtable keeps an entry for each of these values */
        ix_write_a(&w, 3, 3, a);
    w.s.store->options.memtable_size_max = 16 * 4096; /* leaves a lookup 4 KiB for its keys */
    begin_query(&w, &q, 0, 200);
    ck_assert_uint_le(count_rows_read(&w, &q), 201);
    begin_query(&w, &q, 1000, 1200);
    ck_assert_uint_le(count_rows_read(&w, &q), 201);
    for (int i = 0; i < 8; i++) {
        q.cmd.token_after = INT64_MIN + (int64_t)(rng_u64(&w.rng) >> 1);
        q.cmd.token_upto = (int64_t)(rng_u64(&w.rng) >> 1);
        ck_assert_uint_le(count_rows_read(&w, &q), 201);
    }
    close_table(&w);
}

/* An intersection without matches still returns a row now and then, so that its reader can stop. */
TEST(test_empty_intersection_reports_progress)
{
    struct ix_world w;
    struct query q;
    ix_world_init(&w, 1);
    w.index_mask = IX_A | IX_C;
    ix_store_open(&w);
    for (int32_t k = 0; k < 6000; k++)
        ix_write_a(&w, k, k % 2, k % 2);
    q.cmd = ix_read_a(&w, &q.filters[0], 0);
    q.filters[q.cmd.filter_count++] =
        (struct model_filter){.column = C, .op = MODEL_FILTER_EQ, .operand = ix_int_slice(&w, 1)};
    const uint64_t rows = count_rows_read(&w, &q);
    ck_assert(rows >= 10 && rows <= 30);
    close_table(&w);
}

/* Texts that differ only after the term limit have the same term. */
TEST_LOOP(test_truncated_bounds_are_inclusive, 0, 2)
{
    static const enum model_filter_op ops[] = {MODEL_FILTER_LT, MODEL_FILTER_LE, MODEL_FILTER_GT,
                                               MODEL_FILTER_GE, MODEL_FILTER_EQ};
    enum { SHORTEST = MODEL_INDEX_TERM_LEN_MAX - 5, LONGEST = MODEL_INDEX_TERM_LEN_MAX + 3 };
    static uint8_t text[LONGEST];
    struct ix_world w;
    struct query q;
    ix_world_init(&w, 1);
    w.index_mask = IX_B;
    ix_store_open(&w);
    memset(text, 'x', sizeof text);
    for (size_t len = SHORTEST; len <= LONGEST; len++)
        ix_write_value(&w, (int32_t)len, 0, B, base_slice(text, len));
    if (_i)
        ck_ok(lsm_flush(w.s.store, w.place, NULL, &w.s.err), w.s.err);
    q.cmd = ix_read_a(&w, &q.filters[0], 0);
    for (size_t i = 0; i < BASE_COUNT(ops); i++)
        for (size_t len = SHORTEST; len <= LONGEST; len++) {
            q.filters[0] =
                (struct model_filter){.column = B, .op = ops[i], .operand = base_slice(text, len)};
            ix_check_query(&w, &q.cmd);
        }
    ck_assert_uint_lt(w.raw_indexed, w.raw_scanned);
    close_table(&w);
}
