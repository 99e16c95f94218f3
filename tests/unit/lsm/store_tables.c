#include "tests/unit/lsm/store_tables.h"

#include <stdio.h>

#include "base/clock.h"
#include "lsm/lsm.h"
#include "model/row/mutation.h"
#include "model/row/read.h"
#include "model/type/key.h"
#include "tests/lib/ck.h"

void store_tables_init(struct store_tables *w, uint64_t seed)
{
    *w = (struct store_tables){0};
    store_world_init(&w->s, seed);
}

int store_tables_try(struct store_tables *w)
{
    struct lsm_table_desc one = store_table(STORE_T1), two = store_table(STORE_T2);
    int rc = lsm_open(&w->s.options, &w->s.store, &w->s.err);
    if (rc != BASE_OK)
        return rc;
    rc = lsm_table_open(w->s.store, &one, &w->table, &w->s.err);
    if (rc == BASE_OK)
        rc = lsm_table_open(w->s.store, &two, &w->other, &w->s.err);
    if (rc == BASE_OK)
        rc = lsm_replay(w->s.store, &w->s.err);
    if (rc != BASE_OK) {
        (void)!lsm_close(w->s.store, UINT64_MAX, NULL);
        w->s.store = NULL;
    }
    return rc;
}

void store_tables_open(struct store_tables *w)
{
    base_err_clear(&w->s.err);
    int rc = store_tables_try(w);
    ck_assert_msg(rc == BASE_OK, "open: %s", w->s.err.text);
}

void store_tables_close(struct store_tables *w, uint64_t flush_over)
{
    store_world_close(&w->s, flush_over);
}

void store_tables_die(struct store_tables *w, bool power)
{
    store_world_die(&w->s, power);
}

void store_tables_fini(struct store_tables *w)
{
    store_world_fini(&w->s);
}

void store_mutation(struct base_buf *out, struct base_uuid table, uint64_t key, int64_t ts,
                    const char *value)
{
    struct base_buf pkey, row;
    base_buf_init(&pkey, 100);
    base_buf_init(&row, 1 << 20);
    static const uint8_t ckey[] = {MODEL_KEY_AT};
    struct model_row_builder b;
    ck_assert_int_eq(model_pkey_put(base_slice(&key, 8), &pkey), BASE_OK);
    ck_assert_int_eq(model_row_begin(&b, &row, ts), BASE_OK);
    if (value) {
        ck_assert_int_eq(model_row_put_liveness(&b, 0, 0), BASE_OK);
        ck_assert_int_eq(model_row_put_value(&b, 1, base_slice_str(value)), BASE_OK);
    } else {
        ck_assert_int_eq(model_row_put_deletion(&b, (struct model_deletion){ts, ts / 1000000}),
                         BASE_OK);
    }
    model_row_end(&b);
    ck_assert_int_eq(model_mutation_put_row(out, table, base_buf_view(&pkey), base_slice(ckey, 1),
                                            base_buf_view(&row)),
                     BASE_OK);
    base_buf_fini(&pkey);
    base_buf_fini(&row);
}

int store_write(struct store_tables *w, struct base_uuid table, uint64_t key, int64_t ts,
                const char *value, enum lsm_durability durability)
{
    struct base_buf m;
    base_buf_init(&m, 1 << 20);
    store_mutation(&m, table, key, ts, value);
    base_err_clear(&w->s.err);
    int rc =
        lsm_write(w->s.store, base_buf_view(&m), 1, durability, UINT64_C(10000000000), &w->s.err);
    base_buf_fini(&m);
    return rc;
}

void store_put(struct store_tables *w, uint64_t key, int64_t ts, const char *value)
{
    ck_ok(store_write(w, STORE_T1, key, ts, value, LSM_DURABLE_LOG), w->s.err);
}

const char *store_get_from(struct store_tables *w, struct lsm_table *table, uint64_t key)
{
    static char text[256];
    struct base_buf pkey;
    base_buf_init(&pkey, 100);
    ck_assert_int_eq(model_pkey_put(base_slice(&key, 8), &pkey), BASE_OK);
    struct model_read cmd = MODEL_READ_INIT;
    cmd.pkey = base_buf_view(&pkey);
    cmd.slices = model_slices_all;
    cmd.now_s = base_clock_wall_s(&w->s.clock.base);
    struct model_source *src;
    struct model_partition p;
    struct model_item item;
    text[0] = 0;
    ck_ok(lsm_read(table, &cmd, false, NULL, 0, NULL, &src, &w->s.err), w->s.err);
    ck_ok(src->ops->partition(src, &p, &w->s.err), w->s.err);
    if (p.pkey.len) {
        ck_ok(src->ops->next(src, &item, &w->s.err), w->s.err);
        if (item.kind == MODEL_ITEM_ROW) {
            struct model_row row;
            struct model_cell cell;
            ck_assert(model_row_decode(item.row, &row));
            struct model_cells cells = model_cells_begin(&row);
            ck_assert_int_eq(model_cells_next(&cells, &cell), 1);
            snprintf(text, sizeof text, "%.*s", BASE_SLICE_ARG(cell.value));
        }
    }
    src->ops->close(src);
    base_buf_fini(&pkey);
    return text;
}

const char *store_get(struct store_tables *w, uint64_t key)
{
    return store_get_from(w, w->table, key);
}

size_t store_count_of(struct store_tables *w, struct lsm_table *table, int64_t after, int64_t upto)
{
    struct model_read cmd = MODEL_READ_INIT;
    cmd.slices = model_slices_all;
    cmd.token_after = after;
    cmd.token_upto = upto;
    cmd.now_s = base_clock_wall_s(&w->s.clock.base);
    struct model_source *src;
    struct model_partition p;
    struct model_item item;
    size_t n = 0;
    ck_ok(lsm_read(table, &cmd, false, NULL, 0, NULL, &src, &w->s.err), w->s.err);
    for (;;) {
        ck_ok(src->ops->partition(src, &p, &w->s.err), w->s.err);
        if (!p.pkey.len)
            break;
        for (;; n++) {
            ck_ok(src->ops->next(src, &item, &w->s.err), w->s.err);
            if (item.kind == MODEL_ITEM_END)
                break;
        }
    }
    src->ops->close(src);
    return n;
}

size_t store_count(struct store_tables *w, struct lsm_table *table)
{
    return store_count_of(w, table, INT64_MIN, INT64_MAX);
}

uint64_t store_merges(struct store_tables *w)
{
    struct lsm_stats stats;
    lsm_get_stats(w->s.store, &stats);
    return stats.compactions;
}

uint64_t store_sstables(struct store_tables *w)
{
    struct lsm_table_stats stats;
    lsm_table_get_stats(w->table, &stats);
    return stats.sstable_count;
}
