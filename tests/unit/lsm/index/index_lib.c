#include "tests/unit/lsm/index/index_lib.h"

#include "base/clock.h"
#include "base/compress.h"
#include "lsm/lsm.h"
#include "model/row/cell_path.h"
#include "model/row/index_terms.h"
#include "model/row/mutation.h"
#include "model/text/analyzer.h"
#include "model/type/key.h"

static const char columns[] =
    "p k int; p k2 int; c c int; s st int; r a int; r b text; r m map<int, int>; r set set<int>; "
    "r l list<int>; r f frozen<set<int>>; r v vector<float, 12>";
static const struct model_index all_indexes[] = {
    {1, {(const uint8_t *)"k2", 2}, K2, MODEL_INDEX_VALUE, {0}, 0, 0, 0, 0, {0}},
    {2, {(const uint8_t *)"c", 1}, C, MODEL_INDEX_VALUE, {0}, 0, 0, 0, 0, {0}},
    {3, {(const uint8_t *)"st", 2}, ST, MODEL_INDEX_VALUE, {0}, 0, 0, 0, 0, {0}},
    {4, {(const uint8_t *)"a", 1}, A, MODEL_INDEX_VALUE, {0}, 0, 0, 0, 0, {0}},
    {5, {(const uint8_t *)"b", 1}, B, MODEL_INDEX_VALUE, {0}, 0, 0, 0, 0, {0}},
    {6, {(const uint8_t *)"mv", 2}, M, MODEL_INDEX_VALUES, {0}, 0, 0, 0, 0, {0}},
    {7, {(const uint8_t *)"mk", 2}, M, MODEL_INDEX_KEYS, {0}, 0, 0, 0, 0, {0}},
    {8, {(const uint8_t *)"set", 3}, SET, MODEL_INDEX_VALUES, {0}, 0, 0, 0, 0, {0}},
    {9, {(const uint8_t *)"l", 1}, L, MODEL_INDEX_VALUES, {0}, 0, 0, 0, 0, {0}},
    {10, {(const uint8_t *)"f", 1}, F, MODEL_INDEX_FULL, {0}, 0, 0, 0, 0, {0}},
    {11, {(const uint8_t *)"me", 2}, M, MODEL_INDEX_ENTRIES, {0}, 0, 0, 0, 0, {0}},
    {.id = 12, .name = {(const uint8_t *)"v", 1}, .column = V, .target = MODEL_INDEX_VALUE},
};

uint32_t ix_below(struct ix_world *w, uint32_t n)
{
    return (uint32_t)rng_below(&w->rng, n);
}

/* The store. */

static void set_indexes(struct ix_world *w)
{
    size_t n = 0;
    for (size_t i = 0; i < IX_INDEXES; i++) {
        if (!(w->index_mask >> i & 1))
            continue;
        w->indexes[n] = all_indexes[i];
        if (all_indexes[i].column == B && w->generation[i] % 2)
            w->indexes[n].analysis = MODEL_ANALYSIS_LOWER_CASE;
        w->indexes[n].metric = all_indexes[i].column == V ? w->metric : 0;
        w->indexes[n++].id += w->generation[i] * IX_INDEXES;
    }
    w->table->indexes = w->indexes;
    w->table->index_count = n;
}

struct lsm_table_desc ix_desc_of(struct ix_world *w, struct model_indexer **indexer)
{
    struct lsm_table_desc desc = store_table(w->table->id);
    set_indexes(w);
    ck_ok(model_indexer_new(w->table, indexer, &w->s.err), w->s.err);
    desc.gc_grace_s = 50;
    desc.compressor = BASE_COMPRESS_NONE;
    desc.indexer = *indexer;
    if (w->shard_count) {
        desc.compaction = model_compaction_get_defaults(MODEL_STRATEGY_UNIFIED);
        desc.compaction.base_shard_count = w->shard_count;
        desc.compaction.min_sstable_size = 0;
    }
    return desc;
}

void ix_store_open(struct ix_world *w)
{
    struct model_indexer *indexer;
    struct lsm_table_desc desc = ix_desc_of(w, &indexer);
    base_err_clear(&w->s.err);
    ck_ok(lsm_open(&w->s.options, &w->s.store, &w->s.err), w->s.err);
    ck_ok(lsm_table_open(w->s.store, &desc, &w->place, &w->s.err), w->s.err);
    ck_ok(lsm_replay(w->s.store, &w->s.err), w->s.err);
    model_indexer_release(indexer);
}

void ix_alter(struct ix_world *w, uint32_t mask)
{
    struct model_indexer *indexer;
    for (size_t i = 0; i < IX_INDEXES; i++)
        w->generation[i] += (mask & ~w->index_mask) >> i & 1;
    w->index_mask = mask;
    struct lsm_table_desc desc = ix_desc_of(w, &indexer);
    ck_ok(lsm_table_alter(w->place, &desc, &w->s.err), w->s.err);
    model_indexer_release(indexer);
}

void ix_store_close(struct ix_world *w)
{
    store_world_close(&w->s, UINT64_MAX);
}

void ix_store_die(struct ix_world *w, bool power)
{
    store_world_die(&w->s, power);
}

void ix_world_init(struct ix_world *w, uint64_t seed)
{
    *w = (struct ix_world){.rng = rng_seeded(seed), .metric = MODEL_METRIC_COSINE};
    store_world_init(&w->s, seed);
    w->s.options.memtable_size_max = 64u << 20; /* only the test triggers flushes */
    w->s.options.block_size = 512;
    w->s.options.index_build_size_max = seed % 3 ? 4096 : 1 << 20; /* usually spill sorted runs */
    base_arena_init(&w->arena);
    w->table = make_table(&w->arena, "lab", "t", columns);
    w->ts = 1;
}

void ix_world_fini(struct ix_world *w)
{
    store_world_fini(&w->s);
    base_arena_fini(&w->arena);
}

int64_t ix_now_s(struct ix_world *w)
{
    return base_clock_wall_s(&w->s.clock.base);
}

/* Writes. */

static void put_int(struct base_buf *out, int32_t v)
{
    uint8_t bytes[4];
    base_put_be32(bytes, (uint32_t)v);
    ck_assert_int_eq(base_buf_put(out, bytes, 4), BASE_OK);
}

struct base_slice ix_int_slice(struct ix_world *w, int32_t v)
{
    uint8_t *p = base_arena_alloc(&w->arena, 4);
    base_put_be32(p, (uint32_t)v);
    return base_slice(p, 4);
}

void ix_pkey_of(struct ix_world *w, int32_t k, int32_t k2, struct base_buf *out)
{
    struct base_slice values[2] = {ix_int_slice(w, k), ix_int_slice(w, k2)};
    struct base_buf pk;
    base_buf_init(&pk, 1 << 16);
    ck_ok(model_pk_compose(values, 2, &pk, &w->s.err), w->s.err);
    ck_assert_int_eq(model_pkey_put(base_buf_view(&pk), out), BASE_OK);
    base_buf_fini(&pk);
}

void ix_ckey_of(struct ix_world *w, int32_t c, enum model_key_byte position, struct base_buf *out)
{
    ck_ok(model_ckey_put(model_type_scalar(MODEL_TYPE_INT), false, ix_int_slice(w, c), out, NULL,
                         &w->s.err),
          w->s.err);
    ck_assert_int_eq(model_ckey_end(position, out), BASE_OK);
}

static void put_random_text(struct ix_world *w, struct base_buf *out)
{
    const int len = (int)ix_below(w, 4);
    ck_assert_int_eq(base_buf_printf(out, "%.*s", len, ix_below(w, 3) ? "aaa" : "aAa"), BASE_OK);
}

/* Adds a random cell to the row: a small value, which expires if `ttl` is set, or a tombstone. */
static void put_cell(struct ix_world *w, struct model_row_builder *b, enum ix_column column,
                     int32_t ttl)
{
    struct model_cell cell = {.column = column, .ts = w->ts};
    struct base_buf path, value;
    base_buf_init(&path, 1 << 16);
    base_buf_init(&value, 1 << 16);
    bool dead = ix_below(w, 5) == 0;
    if (column == M || column == SET)
        ck_ok(model_path_put(model_table_column_by_id(w->table, column)->type,
                             ix_int_slice(w, (int32_t)ix_below(w, 5)), &path, NULL, &w->s.err),
              w->s.err);
    if (column == L) {
        uint8_t id[16] = {0, 0, 0, (uint8_t)ix_below(w, 4), 0, 0, 0x10, 0, 0x80};
        ck_ok(model_path_put(model_table_column_by_id(w->table, L)->type, base_slice(id, 16), &path,
                             NULL, &w->s.err),
              w->s.err);
    }
    if (column == B)
        put_random_text(w, &value);
    else if (column == F)
        for (int32_t n = (int32_t)ix_below(w, 3), i = -1; i < n; i++) {
            if (i >= 0)
                put_int(&value, 4);
            put_int(&value, i < 0 ? n : i * 7);
        }
    else if (column != SET)
        put_int(&value, (int32_t)ix_below(w, 6));
    cell.path = base_buf_view(&path);
    if (dead) {
        cell.flags = MODEL_CELL_DEAD;
        cell.local_s = ix_now_s(w);
    } else {
        cell.value = base_buf_view(&value);
        if (ttl) {
            cell.flags = MODEL_CELL_EXPIRING;
            cell.ttl = ttl;
            cell.local_s = ix_now_s(w) + ttl;
        }
    }
    ck_assert_int_eq(model_row_put_cell(b, &cell), BASE_OK);
    base_buf_fini(&path);
    base_buf_fini(&value);
}

static void random_row(struct ix_world *w, struct base_buf *out)
{
    struct model_row_builder b;
    int32_t ttl = ix_below(w, 4) == 0 ? (int32_t)ix_below(w, 40) + 1 : 0;
    ck_assert_int_eq(model_row_begin(&b, out, w->ts), BASE_OK);
    uint32_t kind = ix_below(w, 10);
    if (kind == 0) {
        ck_assert_int_eq(model_row_put_deletion(&b, (struct model_deletion){w->ts, ix_now_s(w)}),
                         BASE_OK);
    } else {
        if (kind < 5)
            ck_assert_int_eq(model_row_put_liveness(&b, ttl, ttl ? ix_now_s(w) + ttl : 0), BASE_OK);
        uint32_t mask = ix_below(w, 1u << 6) | (kind >= 5 ? 1u << ix_below(w, 6) : 0);
        for (uint32_t i = 0; i < 6; i++)
            if (mask >> i & 1)
                put_cell(w, &b, (enum ix_column)(A + i), ttl);
    }
    model_row_end(&b);
}

void ix_apply(struct ix_world *w, struct base_slice pkey, struct model_deletion deletion,
              struct base_slice static_row, const struct model_range_deletion *range,
              struct base_slice ckey, struct base_slice row)
{
    struct base_buf m;
    struct model_mutation_row_part part = {ckey, row};
    base_buf_init(&m, 1 << 20);
    ck_assert_int_eq(model_mutation_put(&m, w->table->id, pkey, deletion, static_row, range,
                                        range ? 1 : 0, &part, row.len ? 1 : 0),
                     BASE_OK);
    ck_ok(lsm_write(w->s.store, base_buf_view(&m), 1, LSM_DURABLE_LOG, UINT64_C(10000000000),
                    &w->s.err),
          w->s.err);
    base_buf_fini(&m);
}

void ix_write_random(struct ix_world *w)
{
    struct base_buf pkey, ckey, row, hi;
    static const struct base_slice none;
    base_buf_init(&pkey, 1 << 16);
    base_buf_init(&ckey, 1 << 16);
    base_buf_init(&row, 1 << 20);
    base_buf_init(&hi, 1 << 16);
    w->ts += 1 + ix_below(w, 3);
    ix_pkey_of(w, (int32_t)ix_below(w, 12), (int32_t)ix_below(w, 3), &pkey);
    uint32_t kind = ix_below(w, 40);
    if (kind == 0) {
        ix_apply(w, base_buf_view(&pkey), (struct model_deletion){w->ts, ix_now_s(w)}, none, NULL,
                 none, none);
    } else if (kind == 1) {
        int32_t from = (int32_t)ix_below(w, 20);
        ix_ckey_of(w, from, MODEL_KEY_BEFORE, &ckey);
        ix_ckey_of(w, from + (int32_t)ix_below(w, 6), MODEL_KEY_AFTER, &hi);
        struct model_range_deletion range = {
            base_buf_view(&ckey), base_buf_view(&hi), {w->ts, ix_now_s(w)}};
        ix_apply(w, base_buf_view(&pkey), MODEL_DELETION_NONE, none, &range, none, none);
    } else if (kind < 6) {
        struct model_row_builder b;
        ck_assert_int_eq(model_row_begin(&b, &row, w->ts), BASE_OK);
        put_cell(w, &b, ST, 0);
        model_row_end(&b);
        ix_apply(w, base_buf_view(&pkey), MODEL_DELETION_NONE, base_buf_view(&row), NULL, none,
                 none);
    } else {
        ix_ckey_of(w, (int32_t)ix_below(w, 20), MODEL_KEY_AT, &ckey);
        random_row(w, &row);
        ix_apply(w, base_buf_view(&pkey), MODEL_DELETION_NONE, none, NULL, base_buf_view(&ckey),
                 base_buf_view(&row));
    }
    base_buf_fini(&pkey);
    base_buf_fini(&ckey);
    base_buf_fini(&row);
    base_buf_fini(&hi);
}

void ix_write_value(struct ix_world *w, int32_t k, int32_t c, enum ix_column column,
                    struct base_slice value)
{
    struct base_buf pkey, ckey, row;
    struct model_row_builder b;
    base_buf_init(&pkey, 1 << 16);
    base_buf_init(&ckey, 1 << 16);
    base_buf_init(&row, 1 << 16);
    ix_pkey_of(w, k, 1, &pkey);
    ix_ckey_of(w, c, MODEL_KEY_AT, &ckey);
    ck_assert_int_eq(model_row_begin(&b, &row, ++w->ts), BASE_OK);
    ck_assert_int_eq(model_row_put_value(&b, column, value), BASE_OK);
    model_row_end(&b);
    ix_apply(w, base_buf_view(&pkey), MODEL_DELETION_NONE, (struct base_slice){0}, NULL,
             base_buf_view(&ckey), base_buf_view(&row));
    base_buf_fini(&pkey);
    base_buf_fini(&ckey);
    base_buf_fini(&row);
}

void ix_write_a(struct ix_world *w, int32_t k, int32_t c, int32_t a)
{
    ix_write_value(w, k, c, A, ix_int_slice(w, a));
}

void ix_fill(struct ix_world *w, int rows)
{
    for (int i = 0; i < rows; i++)
        ix_write_random(w);
    ck_ok(lsm_flush(w->s.store, w->place, NULL, &w->s.err), w->s.err);
}

/* Queries. */

/* Appends a value that the filter may look for. */
static void put_operand(struct ix_world *w, const struct model_filter *f, struct base_buf *value)
{
    if (f->column == B) {
        put_random_text(w, value);
    } else if (f->column == F) {
        int32_t n = (int32_t)ix_below(w, 3);
        put_int(value, n);
        for (int32_t k = 0; k < n; k++) {
            put_int(value, 4);
            put_int(value, k * 7);
        }
    } else {
        put_int(value, (int32_t)ix_below(w, f->column == C ? 20 : 6));
    }
}

struct model_filter ix_random_filter(struct ix_world *w)
{
    static const struct {
        enum ix_column column;
        enum model_filter_op op;
    } kinds[] = {
        {K2, MODEL_FILTER_EQ},          {C, MODEL_FILTER_EQ},         {ST, MODEL_FILTER_EQ},
        {A, MODEL_FILTER_EQ},           {B, MODEL_FILTER_EQ},         {M, MODEL_FILTER_CONTAINS},
        {M, MODEL_FILTER_CONTAINS_KEY}, {SET, MODEL_FILTER_CONTAINS}, {L, MODEL_FILTER_CONTAINS},
        {F, MODEL_FILTER_EQ},           {M, MODEL_FILTER_ENTRY}};
    static const enum model_filter_op scalar_ops[] = {
        MODEL_FILTER_LT, MODEL_FILTER_LE, MODEL_FILTER_GT, MODEL_FILTER_GE, MODEL_FILTER_IN};
    uint32_t i = ix_below(w, BASE_COUNT(kinds));
    struct model_filter f = {.column = kinds[i].column, .op = kinds[i].op};
    if (f.column <= B && ix_below(w, 2))
        f.op = scalar_ops[ix_below(w, BASE_COUNT(scalar_ops))];
    else if (f.column == B && ix_below(w, 2))
        f.analysis = MODEL_ANALYSIS_LOWER_CASE;
    struct base_buf value;
    base_buf_init(&value, 1 << 16);
    if (f.op == MODEL_FILTER_ENTRY)
        f.element = ix_int_slice(w, (int32_t)ix_below(w, 5));
    if (f.op != MODEL_FILTER_IN)
        put_operand(w, &f, &value);
    for (uint32_t n = f.op == MODEL_FILTER_IN ? ix_below(w, 4) : 0; n > 0; n--) {
        struct base_buf one;
        base_buf_init_in_arena(&one, &w->arena, 1 << 16);
        put_operand(w, &f, &one);
        ck_assert_int_eq(base_buf_put_bytes(&value, base_buf_view(&one)), BASE_OK);
    }
    ck_assert_int_eq(base_arena_copy(&w->arena, base_buf_view(&value), &f.operand), BASE_OK);
    base_buf_fini(&value);
    return f;
}

/* A source wrapper that counts the rows returned. */
struct counting {
    struct model_source source;
    struct model_source *inner;
    uint64_t *count;
};
static int counting_partition(struct model_source *src, struct model_partition *out,
                              struct base_err *err)
{
    struct counting *c = BASE_CONTAINER(src, struct counting, source);
    return c->inner->ops->partition(c->inner, out, err);
}
static int counting_next(struct model_source *src, struct model_item *out, struct base_err *err)
{
    struct counting *c = BASE_CONTAINER(src, struct counting, source);
    int rc = c->inner->ops->next(c->inner, out, err);
    *c->count += rc == BASE_OK && out->kind == MODEL_ITEM_ROW;
    return rc;
}
static void counting_close(struct model_source *src)
{
    struct counting *c = BASE_CONTAINER(src, struct counting, source);
    c->inner->ops->close(c->inner);
}
static const struct model_source_ops counting_ops = {
    .partition = counting_partition, .next = counting_next, .close = counting_close};

int ix_collect(struct ix_world *w, const struct model_read *cmd, const struct model_read *store_cmd,
               uint64_t *raw, struct base_buf *out)
{
    struct model_rows rows;
    struct model_live_row row;
    struct counting counting = {{&counting_ops}, NULL, raw};
    int rc = lsm_read_at(w->snapshot, w->place, store_cmd, false, NULL, 0, NULL, &counting.inner,
                         &w->s.err);
    if (rc != BASE_OK)
        return rc;
    model_rows_open(&rows, cmd, w->table, &counting.source);
    while ((rc = model_rows_next(&rows, &row, &w->s.err)) == BASE_OK && row.pkey.len)
        ck_assert(base_buf_put_bytes(out, row.pkey) == BASE_OK &&
                  base_buf_put_bytes(out, row.static_row) == BASE_OK &&
                  base_buf_put_bytes(out, row.ckey) == BASE_OK &&
                  base_buf_put_bytes(out, row.row) == BASE_OK);
    model_rows_close(&rows);
    return rc;
}

void ix_check_query(struct ix_world *w, const struct model_read *cmd)
{
    struct base_buf by_index, by_scan;
    struct model_read plain = *cmd;
    uint64_t indexed = 0, scanned = 0;
    base_buf_init(&by_index, 1 << 24);
    base_buf_init(&by_scan, 1 << 24);
    plain.filters = NULL;
    plain.filter_count = 0;
    ck_ok(ix_collect(w, cmd, cmd, &indexed, &by_index), w->s.err);
    ck_ok(ix_collect(w, cmd, &plain, &scanned, &by_scan), w->s.err);
    ck_assert_msg(base_slice_equal(base_buf_view(&by_index), base_buf_view(&by_scan)),
                  "query %llu: %zu bytes by index, %zu by scan", (unsigned long long)w->queries,
                  by_index.len, by_scan.len);
    w->raw_indexed += indexed;
    w->raw_scanned += scanned;
    w->queries++;
    base_buf_fini(&by_index);
    base_buf_fini(&by_scan);
}

void ix_query_random(struct ix_world *w)
{
    struct model_read cmd = MODEL_READ_INIT;
    struct model_filter filters[4];
    struct model_range ranges[2];
    struct base_buf pkey, bounds[4];
    base_buf_init(&pkey, 1 << 16);
    for (size_t i = 0; i < 4; i++)
        base_buf_init(&bounds[i], 1 << 16);
    cmd.table_id = w->table->id;
    cmd.now_s = ix_now_s(w);
    cmd.slices = model_slices_all;
    cmd.filter_count = ix_below(w, 2) ? 1 : 2 + ix_below(w, 3);
    for (size_t i = 0; i < cmd.filter_count; i++)
        filters[i] = ix_random_filter(w);
    cmd.filters = filters;
    cmd.reversed = ix_below(w, 4) == 0;
    uint32_t where = ix_below(w, 5);
    if (where == 0) {
        ix_pkey_of(w, (int32_t)ix_below(w, 12), (int32_t)ix_below(w, 3), &pkey);
        cmd.pkey = base_buf_view(&pkey);
    } else if (where == 1) {
        int64_t a = (int64_t)rng_u64(&w->rng), b = (int64_t)rng_u64(&w->rng);
        cmd.token_after = a < b ? a : b;
        cmd.token_upto = a < b ? b : a;
    } else if (where == 2) {
        ix_pkey_of(w, (int32_t)ix_below(w, 12), (int32_t)ix_below(w, 3), &pkey);
        cmd.start_pkey = base_buf_view(&pkey);
    }
    if (ix_below(w, 3) == 0) {
        int32_t at = (int32_t)ix_below(w, 8);
        for (size_t i = 0; i < 4; i++, at += 1 + (int32_t)ix_below(w, 5))
            ix_ckey_of(w, at, i % 2 ? MODEL_KEY_AFTER : MODEL_KEY_BEFORE, &bounds[i]);
        ranges[0] = (struct model_range){base_buf_view(&bounds[0]), base_buf_view(&bounds[1])};
        ranges[1] = (struct model_range){base_buf_view(&bounds[2]), base_buf_view(&bounds[3])};
        cmd.slices = (struct model_slices){ranges, ix_below(w, 3)};
    }
    if (ix_below(w, 3) == 0)
        cmd.row_limit = 1 + ix_below(w, 5);
    if (ix_below(w, 6) == 0)
        cmd.partition_row_limit = 1 + ix_below(w, 3);
    ix_check_query(w, &cmd);
    base_buf_fini(&pkey);
    for (size_t i = 0; i < 4; i++)
        base_buf_fini(&bounds[i]);
}

struct model_read ix_read_a(struct ix_world *w, struct model_filter *filter, int32_t v)
{
    struct model_read cmd = MODEL_READ_INIT;
    *filter =
        (struct model_filter){.column = A, .op = MODEL_FILTER_EQ, .operand = ix_int_slice(w, v)};
    cmd.slices = model_slices_all;
    cmd.now_s = ix_now_s(w);
    cmd.filters = filter;
    cmd.filter_count = 1;
    return cmd;
}

struct lsm_index_stats ix_stats_of(struct ix_world *w, size_t at)
{
    struct lsm_index_stats stats[IX_INDEXES];
    ck_assert_uint_gt(lsm_table_get_index_stats(w->place, stats, IX_INDEXES), at);
    return stats[at];
}
