/* Tests the repaired state of SSTables for incremental repair. If data that was never compared were
 * marked as repaired, later repairs would skip it, and a row on only one replica would never reach
 * the others. */
#include "lsm/lsm.h"
#include "model/row/read.h"
#include "tests/lib/ck.h"
#include "tests/unit/lsm/store_tables.h"

#define ALL ((const int64_t[]){INT64_MIN, INT64_MAX})

/* Returns the number of partitions that an incremental repair would compare. */
static size_t unrepaired(struct store_tables *w, int64_t since_s)
{
    struct model_read cmd = MODEL_READ_INIT;
    struct model_source *source;
    struct model_partition partition;
    size_t n = 0;
    cmd.table_id = STORE_T1;
    cmd.slices = model_slices_all;
    cmd.unrepaired_s = since_s;
    ck_ok(lsm_read(w->table, &cmd, true, NULL, 0, NULL, &source, &w->s.err), w->s.err);
    do
        ck_ok(source->ops->partition(source, &partition, &w->s.err), w->s.err);
    while (partition.pkey.len && ++n);
    source->ops->close(source);
    return n;
}

static void put_some(struct store_tables *w, uint64_t from, uint64_t count)
{
    for (uint64_t k = from; k < from + count; k++)
        store_put(w, k, 10, "x");
    ck_ok(lsm_flush(w->s.store, NULL, NULL, &w->s.err), w->s.err);
}

static struct model_repair_watermark begin(struct store_tables *w, struct model_repair_bytes *bytes)
{
    static const struct base_uuid table = STORE_T1;
    struct model_repair_watermark mark;
    lsm_repair_begin(w->s.store, &table, 1, 1, &mark, bytes);
    return mark;
}

static void end(struct store_tables *w, struct model_repair_watermark mark, int64_t at_s,
                const int64_t *bounds, size_t count)
{
    static const struct base_uuid table = STORE_T1;
    struct model_repaired repaired = {&table, 1, bounds, count};
    ck_ok(lsm_repair_end(w->s.store, mark, at_s, 1, &repaired, 1, &w->s.err), w->s.err);
}

static void compact(struct store_tables *w)
{
    ck_ok(lsm_compact(w->s.store, w->table, NULL, &w->s.err), w->s.err);
}

TEST(test_only_data_before_the_watermark_is_repaired)
{
    struct store_tables w;
    struct model_repair_bytes bytes;
    store_tables_init(&w, 1);
    store_tables_open(&w);
    put_some(&w, 0, 100);
    struct model_repair_watermark mark = begin(&w, &bytes);
    ck_assert_uint_gt(bytes.total, 0);
    ck_assert_uint_eq(bytes.left, bytes.total);
    put_some(&w, 100, 10); /* written after the repair began */
    end(&w, mark, 1000, ALL, 1);
    ck_assert_uint_eq(unrepaired(&w, 1), 10);
    ck_assert_uint_eq(unrepaired(&w, 0), 110);
    ck_assert_uint_eq(unrepaired(&w, 1001), 110); /* the last repair is too old */
    /* Repaired and unrepaired data stay separate across a major compaction and a restart. */
    compact(&w);
    ck_assert_uint_eq(store_sstables(&w), 2);
    ck_assert_uint_eq(unrepaired(&w, 1), 10);
    store_tables_close(&w, 0);
    store_tables_open(&w);
    ck_assert_uint_eq(unrepaired(&w, 1), 10);
    end(&w, mark, 2000, ALL, 1); /* a watermark from before the restart is ignored */
    ck_assert_uint_eq(unrepaired(&w, 1), 10);
    (void)begin(&w, &bytes);
    ck_assert_uint_lt(bytes.left, bytes.total / 2);
    end(&w, begin(&w, &bytes), 2000, ALL, 1);
    ck_assert_uint_eq(unrepaired(&w, 1), 0);
    compact(&w);
    ck_assert_uint_eq(store_sstables(&w), 1);
    ck_assert_uint_eq(unrepaired(&w, 1), 0);
    ck_assert_uint_eq(unrepaired(&w, 1001), 110); /* the output inherits the oldest repair time */
    ck_assert_uint_eq(store_count(&w, w.table), 110);
    store_tables_close(&w, 0);
    store_tables_fini(&w);
}

/* If a compaction during a repair merges data from before and after the watermark, none of its
 * output is marked as repaired. */
TEST(test_compaction_during_repair_stays_unrepaired)
{
    struct store_tables w;
    struct model_repair_bytes bytes;
    store_tables_init(&w, 1);
    store_tables_open(&w);
    put_some(&w, 0, 50);
    struct model_repair_watermark mark = begin(&w, &bytes);
    put_some(&w, 50, 50);
    (void)begin(&w, &bytes); /* both SSTables precede this second watermark */
    compact(&w);
    ck_assert_uint_eq(store_sstables(&w), 1);
    end(&w, mark, 1000, ALL, 1);
    ck_assert_uint_eq(unrepaired(&w, 1), 100);
    store_tables_close(&w, 0);
    store_tables_fini(&w);
}

TEST(test_tokens)
{
    static const int64_t halves[] = {INT64_MIN, 0, 0, INT64_MAX}, low[] = {INT64_MIN, 0};
    struct lsm_token_range ours = {INT64_MIN, 0};
    struct store_tables w;
    struct model_repair_bytes bytes;
    store_tables_init(&w, 1);
    store_tables_open(&w);
    put_some(&w, 0, 100);
    struct model_repair_watermark mark = begin(&w, &bytes);
    end(&w, mark, 1000, low, 1);
    ck_assert_uint_eq(unrepaired(&w, 1), 100); /* a full scan cannot skip a partly repaired file */
    end(&w, mark, 1000, halves + 2, 1);
    ck_assert_uint_eq(unrepaired(&w, 1), 0);
    /* A range moves to other nodes and back. Its rows may have been deleted there in the meantime,
     * so they are no longer repaired. */
    lsm_table_restrict_repaired(w.table, &ours, 1);
    ck_assert_uint_eq(unrepaired(&w, 1), 100);
    end(&w, mark, 1000, halves, 2); /* a late END message */
    ck_assert_uint_eq(unrepaired(&w, 1), 100);
    ours.upto = INT64_MAX;
    lsm_table_restrict_repaired(w.table, &ours, 1);
    ck_assert_uint_eq(unrepaired(&w, 1), 100);
    store_tables_close(&w, 0);
    store_tables_open(&w);
    ck_assert_uint_eq(unrepaired(&w, 1), 100);
    end(&w, begin(&w, &bytes), 1000, halves, 2);
    ck_assert_uint_eq(unrepaired(&w, 1), 0);
    store_tables_close(&w, 0);
    store_tables_fini(&w);
}

/* Files of different tokens, each repaired only within its own span, merge into a repaired one. */
TEST(test_merge_of_shards_stays_repaired)
{
    struct store_tables w;
    struct model_repair_bytes bytes;
    store_tables_init(&w, 1);
    store_tables_open(&w);
    for (uint64_t key = 0; key < 3; key++)
        put_some(&w, key, 1);
    end(&w, begin(&w, &bytes), 1000, ALL, 1);

    compact(&w);
    ck_assert_uint_eq(store_sstables(&w), 1);
    ck_assert_uint_eq(unrepaired(&w, 1), 0);
    ck_assert_uint_eq(unrepaired(&w, 1001), 3);
    store_tables_close(&w, 0);
    store_tables_fini(&w);
}
