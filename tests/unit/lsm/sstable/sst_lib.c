#include "tests/unit/lsm/sstable/sst_lib.h"

#include <stdio.h>

#include "base/arena.h"
#include "base/compress.h"
#include "lsm/sstable/outline.h"
#include "lsm/sstable/sstable.h"
#include "model/row/read.h"
#include "model/type/key.h"
#include "tests/lib/typed_values.h"

static const struct model_range whole_range = {{NULL, 0}, {NULL, 0}};
const struct model_slices slices_whole = {&whole_range, 1};

/* Generation. */

static struct base_slice keep(struct base_arena *arena, const void *data, size_t len)
{
    struct base_slice out;
    ck_assert_int_eq(base_arena_copy(arena, base_slice(data, len), &out), BASE_OK);
    return out;
}

/* Returns a large value, sometimes of about the least such length, or else `small`. */
static struct base_slice maybe_enlarge(struct rng *rng, const struct sst_model_shape *shape,
                                       struct base_slice small)
{
    static uint8_t large[20000];
    if (!shape->large_percent || !rng_chance(rng, shape->large_percent))
        return small;
    const size_t len = (size_t)rng_between(
        rng, LSMI_LARGE_VALUE_MIN - 1, rng_chance(rng, 30) ? LSMI_LARGE_VALUE_MIN : sizeof large);
    memset(large, 'v', len);
    rng_fill(rng, large, rng_chance(rng, 50) ? len : 16);
    return base_slice(large, len);
}

/* Adds either a collection (a complex deletion and some elements) or a counter with one shard. */
static void put_complex(struct rng *rng, const struct sst_model_shape *shape,
                        struct model_row_builder *b, uint32_t column)
{
    struct model_cell cell = {.column = column, .ts = rng_between(rng, 1, 1000000)};
    if (rng_chance(rng, 30)) {
        uint8_t shard[18];
        rng_fill(rng, shard, 16);
        shard[16] = (uint8_t)rng_below(rng, 128);
        shard[17] = (uint8_t)rng_below(rng, 128);
        cell.flags = MODEL_CELL_COUNTER;
        cell.value = base_slice(shard, sizeof shard);
        ck_assert_int_eq(model_row_put_cell(b, &cell), BASE_OK);
        return;
    }
    cell.flags = MODEL_CELL_COMPLEX_DELETION;
    cell.local_s = 100;
    ck_assert_int_eq(model_row_put_cell(b, &cell), BASE_OK);
    cell.flags = 0;
    for (uint8_t path = 0; path < rng_below(rng, 5); path++) {
        cell.path = base_slice(&path, 1);
        cell.path_original = rng_chance(rng, 20) ? BASE_SLICE_LIT("was") : (struct base_slice){0};
        cell.value = maybe_enlarge(rng, shape, BASE_SLICE_LIT("element"));
        ck_assert_int_eq(model_row_put_cell(b, &cell), BASE_OK);
    }
}

static struct base_slice random_row(struct rng *rng, struct base_arena *arena,
                                    const struct sst_model_shape *shape)
{
    const size_t value_max = shape->value_max;
    struct base_buf buf;
    struct model_row_builder b;
    base_buf_init(&buf, SIZE_MAX / 2);
    ck_assert_int_eq(model_row_begin(&b, &buf, rng_between(rng, 1, 1000000)), BASE_OK);
    if (rng_chance(rng, 80))
        ck_assert_int_eq(model_row_put_liveness(&b, rng_chance(rng, 10) ? 100 : 0, 5000), BASE_OK);
    if (rng_chance(rng, 10))
        ck_assert_int_eq(
            model_row_put_deletion(&b, (struct model_deletion){rng_between(rng, 1, 1000), 77}),
            BASE_OK);
    if (rng_chance(rng, 5))
        ck_assert_int_eq(model_row_put_originals(&b, BASE_SLICE_LIT("\3"
                                                                    "1.0")),
                         BASE_OK);
    uint32_t columns = 1 + (uint32_t)rng_below(rng, 3 + shape->has_typed_values);
    for (uint32_t column = 1; column <= columns; column++) {
        uint8_t *value = malloc(value_max + TYPED_VALUE_LEN_MAX);
        size_t len = rng_one_in(rng, 200) ? value_max
                                          : rng_below(rng, value_max < 100 ? value_max + 1 : 100);
        for (size_t i = 0; i < len; i++)
            value[i] = rng_chance(rng, 50) ? 'v' : (uint8_t)rng_u64(rng);
        struct model_cell cell = {
            .column = column, .ts = rng_between(rng, 1, 1000000), .value = {value, len}};
        cell.value = maybe_enlarge(rng, shape, cell.value);
        if (shape->has_typed_values && column > 1)
            cell.value = draw_typed_value(rng, column, value);
        if (rng_chance(rng, 10)) {
            cell.flags = MODEL_CELL_DEAD;
            cell.value = (struct base_slice){0};
            cell.local_s = rng_between(rng, 1, 10000);
        } else if (rng_chance(rng, 10)) {
            cell.flags = MODEL_CELL_EXPIRING;
            cell.ttl = 60;
            cell.local_s = rng_between(rng, 60, 10000);
        }
        ck_assert_int_eq(model_row_put_cell(&b, &cell), BASE_OK);
        free(value);
    }
    if (rng_chance(rng, 10))
        put_complex(rng, shape, &b, shape->has_typed_values ? 5 : columns + 1);
    model_row_end(&b);
    struct base_slice row = keep(arena, buf.data, buf.len);
    base_buf_fini(&buf);
    return row;
}

static size_t random_prefix(struct rng *rng, uint8_t *key, uint8_t components)
{
    size_t n = 0;
    for (uint8_t i = 0; i < components; i++) {
        key[n++] = MODEL_KEY_NEXT;
        /* Vary the lengths, which the key heads must distinguish. */
        size_t len = i == 0 ? 2 : 1 + rng_below(rng, 6);
        for (size_t j = 0; j < len; j++)
            key[n++] = (uint8_t)(rng_chance(rng, 60) ? rng_below(rng, 4) : rng_u64(rng));
    }
    return n;
}

static struct base_slice with_common(struct base_arena *arena, size_t common, struct base_slice key)
{
    uint8_t *p = base_arena_alloc(arena, 1 + common + key.len);
    p[0] = MODEL_KEY_NEXT;
    memset(p + 1, 'a', common);
    memcpy(p + 1 + common, key.data, key.len);
    return base_slice(p, 1 + common + key.len);
}

static struct base_slice random_ckey(struct rng *rng, struct base_arena *arena, uint8_t components,
                                     bool marker)
{
    uint8_t key[64];
    size_t n = random_prefix(
        rng, key, marker && components ? (uint8_t)rng_below(rng, components + 1u) : components);
    key[n++] = !marker ? MODEL_KEY_AT : rng_chance(rng, 50) ? MODEL_KEY_BEFORE : MODEL_KEY_AFTER;
    return keep(arena, key, n);
}

static int by_ckey(const void *a, const void *b)
{
    return base_slice_compare(((const struct model_item *)a)->ckey,
                              ((const struct model_item *)b)->ckey);
}

static struct model_deletion random_deletion(struct rng *rng)
{
    return (struct model_deletion){rng_between(rng, -5, 5), rng_between(rng, 100, 102)};
}

static void make_items(struct model *m, struct sst_model_partition *p, struct rng *rng,
                       const struct sst_model_shape *shape, size_t count)
{
    struct model_item *items = base_arena_alloc(&m->arena, (count + 1) * sizeof *items);
    size_t n = 0;
    for (size_t i = 0; i < count; i++) {
        bool marker = rng_chance(rng, shape->marker_percent);
        items[i] = (struct model_item){.kind = marker ? MODEL_ITEM_MARKER : MODEL_ITEM_ROW,
                                       .before = MODEL_DELETION_NONE,
                                       .after = MODEL_DELETION_NONE};
        items[i].ckey = random_ckey(rng, &m->arena, shape->components, marker);
        if (shape->common)
            items[i].ckey = with_common(&m->arena, shape->common, items[i].ckey);
        if (!marker)
            items[i].row = random_row(rng, &m->arena, shape);
    }
    qsort(items, count, sizeof *items, by_ckey);
    struct model_deletion open = MODEL_DELETION_NONE;
    for (size_t i = 0; i < count; i++) {
        if (n && base_slice_equal(items[n - 1].ckey, items[i].ckey))
            continue;
        if (items[i].kind == MODEL_ITEM_MARKER) {
            struct model_deletion after =
                rng_chance(rng, 40) ? MODEL_DELETION_NONE : random_deletion(rng);
            if (model_deletion_equal(open, after))
                continue;
            items[i].before = open;
            items[i].after = open = after;
        }
        items[n++] = items[i];
    }
    if (!model_deletion_is_none(open)) {
        uint8_t end = MODEL_KEY_AFTER;
        struct base_slice last = n ? items[n - 1].ckey : (struct base_slice){0};
        if (last.len == 1 &&
            /* reuse the marker that is already at the end to close the range */
            last.data[0] == end) {
            items[n - 1].after = MODEL_DELETION_NONE;
            if (model_deletion_is_none(items[n - 1].before))
                n--;
        } else {
            items[n++] = (struct model_item){
                MODEL_ITEM_MARKER, keep(&m->arena, &end, 1), {0}, open, MODEL_DELETION_NONE};
        }
    }
    p->items = items;
    p->item_count = n;
}

static int by_pkey(const void *a, const void *b)
{
    return base_slice_compare(((const struct sst_model_partition *)a)->pkey,
                              ((const struct sst_model_partition *)b)->pkey);
}

void sst_model_make(struct model *m, struct rng *rng, const struct sst_model_shape *shape)
{
    *m = (struct model){0};
    base_arena_init(&m->arena);
    m->partitions = calloc(shape->partitions + 1, sizeof *m->partitions);
    struct base_buf pkey;
    base_buf_init(&pkey, 1 << 20);
    for (size_t i = 0; i < shape->partitions; i++) {
        static uint8_t pk[MODEL_KEY_LEN_MAX];
        size_t len = 1 + rng_below(rng, 40);
        if (rng_one_in(rng, 200))
            len = rng_chance(rng, 98) ? 100 + rng_below(rng, 300) : sizeof pk;
        rng_fill(rng, pk, len);
        if (rng_chance(rng, 20)) { /* resembles an integer key */
            len = 4;
            memset(pk, 0, 2);
        }
        if (shape->key_space) {
            len = 2;
            base_put_le16(pk, (uint16_t)rng_below(rng, shape->key_space));
        }
        base_buf_reset(&pkey);
        ck_assert_int_eq(model_pkey_put(base_slice(pk, len), &pkey), BASE_OK);
        m->partitions[i].pkey = keep(&m->arena, pkey.data, pkey.len);
    }
    base_buf_fini(&pkey);
    qsort(m->partitions, shape->partitions, sizeof *m->partitions, by_pkey);
    for (size_t i = 0; i < shape->partitions; i++) {
        struct sst_model_partition *p = &m->partitions[m->count];
        *p = (struct sst_model_partition){.pkey = m->partitions[i].pkey,
                                          .deletion = MODEL_DELETION_NONE};
        if (m->count && base_slice_equal(p->pkey, p[-1].pkey))
            continue;
        size_t items = shape->wide_first && m->count == 0 ? shape->items_max
                                                          : rng_skewed(rng, shape->items_max);
        make_items(m, p, rng, shape, items);
        if (rng_chance(rng, shape->deletion_percent))
            p->deletion = random_deletion(rng);
        if (rng_chance(rng, shape->static_percent))
            p->static_row = random_row(rng, &m->arena, shape);
        if (p->item_count || p->static_row.len || !model_deletion_is_none(p->deletion))
            m->count++;
    }
}

void sst_model_free(struct model *m)
{
    base_arena_fini(&m->arena);
    free(m->partitions);
}

/* Reading. */

static void put_hex(struct base_buf *out, struct base_slice s)
{
    static const char digits[] = "0123456789abcdef";
    ck_assert_int_eq(base_buf_reserve(out, s.len * 2 + 1), BASE_OK);
    for (size_t i = 0; i < s.len; i++) {
        out->data[out->len++] = (uint8_t)digits[s.data[i] >> 4];
        out->data[out->len++] = (uint8_t)digits[s.data[i] & 15];
    }
    out->data[out->len++] = ' ';
}

static void put_row(struct base_buf *out, struct base_slice row)
{
    if (row.len < 64) {
        put_hex(out, row);
    } else { /* dump long rows as length and hash to keep dumps small */
        uint64_t hash = 1469598103934665603u;
        for (size_t i = 0; i < row.len; i++)
            hash = (hash ^ row.data[i]) * 1099511628211u;
        ck_assert_int_eq(base_buf_printf(out, "%zu:%llx ", row.len, (unsigned long long)hash),
                         BASE_OK);
    }
}

static void put_deletion(struct base_buf *out, struct model_deletion d)
{
    int rc = model_deletion_is_none(d)
                 ? base_buf_printf(out, "- ")
                 : base_buf_printf(out, "%lld@%lld ", (long long)d.ts, (long long)d.local_s);
    ck_assert_int_eq(rc, BASE_OK);
}

static void dump_partition(struct base_buf *out, const struct model_partition *p)
{
    ck_assert_int_eq(base_buf_printf(out, "P "), BASE_OK);
    put_hex(out, p->pkey);
    put_deletion(out, p->deletion);
    put_row(out, p->static_row);
    ck_assert_int_eq(base_buf_printf(out, "\n"), BASE_OK);
}

static void dump_item(struct base_buf *out, const struct model_item *item)
{
    ck_assert_int_eq(base_buf_printf(out, item->kind == MODEL_ITEM_ROW ? "  R " : "  M "), BASE_OK);
    put_hex(out, item->ckey);
    if (item->kind == MODEL_ITEM_ROW) {
        put_row(out, item->row);
    } else {
        put_deletion(out, item->before);
        put_deletion(out, item->after);
    }
    ck_assert_int_eq(base_buf_printf(out, "\n"), BASE_OK);
}

int source_dump(struct model_source *src, struct base_buf *out, struct base_err *err)
{
    for (;;) {
        struct model_partition p;
        struct model_item item;
        int rc = src->ops->partition(src, &p, err);
        if (rc || p.pkey.len == 0)
            return rc;
        dump_partition(out, &p);
        for (;;) {
            rc = src->ops->next(src, &item, err);
            if (rc)
                return rc;
            if (item.kind == MODEL_ITEM_END)
                break;
            dump_item(out, &item);
        }
    }
}

static struct base_slice marker_position(struct base_slice bound, bool lo, uint8_t scratch[256])
{
    memcpy(scratch, bound.data, bound.len);
    if (scratch[bound.len - 1] == MODEL_KEY_AT)
        scratch[bound.len - 1] = lo ? MODEL_KEY_BEFORE : MODEL_KEY_AFTER;
    return base_slice(scratch, bound.len);
}

/* Stores the items of slice `r` in `items` in ascending order, and returns their number. `lo_key`
 * and `hi_key` hold the keys of the markers at the slice bounds. */
static size_t slice_items(const struct sst_model_partition *p, const struct model_range *r,
                          struct model_item *items, uint8_t lo_key[256], uint8_t hi_key[256])
{
    size_t n = 0;
    struct model_deletion open = MODEL_DELETION_NONE;
    bool none = r->lo.len && r->hi.len &&
                (base_slice_compare(r->lo, r->hi) > 0 ||
                 (base_slice_equal(r->lo, r->hi) && r->lo.data[r->lo.len - 1] != MODEL_KEY_AT));
    if (none)
        return 0;
    for (size_t i = 0; i < p->item_count && r->lo.len; i++)
        if (base_slice_compare(p->items[i].ckey, r->lo) <= 0 &&
            p->items[i].kind == MODEL_ITEM_MARKER)
            open = p->items[i].after;
    if (!model_deletion_is_none(open))
        items[n++] = (struct model_item){MODEL_ITEM_MARKER,
                                         marker_position(r->lo, true, lo_key),
                                         {0},
                                         MODEL_DELETION_NONE,
                                         open};
    for (size_t i = 0; i < p->item_count; i++) {
        const struct model_item *it = &p->items[i];
        bool marker = it->kind == MODEL_ITEM_MARKER;
        if (r->lo.len && (base_slice_compare(it->ckey, r->lo) < 0 ||
                          (marker && base_slice_equal(it->ckey, r->lo))))
            continue;
        if (r->hi.len && (base_slice_compare(it->ckey, r->hi) > 0 ||
                          (marker && base_slice_equal(it->ckey, r->hi))))
            continue;
        items[n++] = *it;
        if (marker)
            open = it->after;
    }
    if (!model_deletion_is_none(open) && r->hi.len)
        items[n++] = (struct model_item){MODEL_ITEM_MARKER,
                                         marker_position(r->hi, false, hi_key),
                                         {0},
                                         open,
                                         MODEL_DELETION_NONE};
    return n;
}

void sst_model_read(const struct model *m, const struct model_read *cmd, struct base_buf *out)
{
    for (size_t i = 0; i < m->count; i++) {
        const struct sst_model_partition *p = &m->partitions[i];
        int64_t token = model_token_get(p->pkey.data);
        if (cmd->pkey.len
                ? !base_slice_equal(cmd->pkey, p->pkey)
                : token <= cmd->token_after || token > cmd->token_upto ||
                      (cmd->start_pkey.len && base_slice_compare(p->pkey, cmd->start_pkey) < 0))
            continue;
        struct model_partition head = {p->pkey, p->deletion, p->static_row};
        dump_partition(out, &head);
        struct model_item *items = malloc((p->item_count + 2) * sizeof *items);
        uint8_t lo[256], hi[256];
        for (size_t s = 0; s < cmd->slices.count; s++) {
            size_t slice = cmd->reversed ? cmd->slices.count - 1 - s : s;
            size_t n = slice_items(p, &cmd->slices.ranges[slice], items, lo, hi);
            for (size_t j = 0; j < n; j++)
                dump_item(out, &items[cmd->reversed ? n - 1 - j : j]);
        }
        free(items);
    }
}

static struct base_slice random_bound(struct rng *rng, struct base_arena *arena,
                                      const struct sst_model_partition *near)
{
    if (near && near->item_count && rng_chance(rng, 70))
        return near->items[rng_below(rng, near->item_count)].ckey;
    return random_ckey(rng, arena, 2, rng_chance(rng, 60));
}

static int by_bytes(const void *a, const void *b)
{
    return base_slice_compare(*(const struct base_slice *)a, *(const struct base_slice *)b);
}

struct model_slices random_slices(struct rng *rng, struct base_arena *arena,
                                  const struct sst_model_partition *near)
{
    size_t wanted = 1 + rng_below(rng, 4), n = 0, bounds_count = 0;
    struct base_slice bounds[8];
    struct model_range *ranges = base_arena_alloc(arena, wanted * sizeof *ranges);
    for (size_t i = 0; i < wanted * 2; i++) {
        bounds[bounds_count++] = random_bound(rng, arena, near);
        if (i % 2 && rng_chance(rng, 40)) /* single-row slice */
            bounds[bounds_count - 1] = bounds[bounds_count - 2];
    }
    qsort(bounds, bounds_count, sizeof *bounds, by_bytes);
    for (size_t i = 0; i + 1 < bounds_count; i += 2) {
        if (n && base_slice_compare(bounds[i], ranges[n - 1].hi) <= 0)
            continue;
        ranges[n++] = (struct model_range){bounds[i], bounds[i + 1]};
    }
    if (n && rng_chance(rng, 20))
        ranges[0].lo = (struct base_slice){0};
    if (n && rng_chance(rng, 20))
        ranges[n - 1].hi = (struct base_slice){0};
    if (rng_one_in(rng, 30))
        n = 0;
    return (struct model_slices){ranges, n};
}

/* Writing. */

struct lsmi_sst_params test_params(struct base_fs *fs, const char *path)
{
    struct lsmi_sst_params params = {
        .fs = fs,
        .path = path,
        .id = 17,
        .table_name = "ks.tab",
        .compressor = BASE_COMPRESS_LZ4,
        .block_size = 4096,
        .outlines = true,
        .bloom_fp_chance = 0.01,
        .level = 3,
        .commitlog_from = 5,
        .commitlog_upto = 99,
        .repaired_at_ms = 123,
    };
    memset(params.table_id.bytes, 0x11, 16);
    memset(params.host_id.bytes, 0x22, 16);
    memset(params.pending_repair.bytes, 0x33, 16);
    return params;
}

void sst_model_write(const struct model *m, const struct lsmi_sst_params *params,
                     struct lsm_sstable_info *info)
{
    struct base_err err;
    struct lsmi_sst_writer *w;
    struct lsm_sstable_info ignored;
    ck_ok(lsmi_sst_writer_open(params, &w, &err), err);
    for (size_t i = 0; i < m->count; i++) {
        const struct sst_model_partition *p = &m->partitions[i];
        struct model_partition head = {p->pkey, p->deletion, p->static_row};
        ck_ok(lsmi_sst_writer_partition(w, &head, &err), err);
        for (size_t j = 0; j < p->item_count; j++)
            ck_ok(lsmi_sst_writer_item(w, &p->items[j], &err), err);
    }
    ck_ok(lsmi_sst_writer_finish(w, info ? info : &ignored, &err), err);
}
