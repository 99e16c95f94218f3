/* Tests the parsing of malformed SSTable blocks. A block with a valid checksum that a faulty or
 * malicious program wrote must not cause out-of-bounds accesses in the host process. Run it under
 * AddressSanitizer (--enable-asan) to detect them all. */
#include "lsm/core/index_key.h"
#include "lsm/sstable/block.h"
#include "lsm/sstable/block_layout.h"
#include "lsm/sstable/format.h"

#include <math.h>

#include "tests/lib/ck.h"
#include "tests/unit/lsm/sstable/sst_lib.h"

/* Parses a block, or returns NULL if it is malformed. A data block is copied to a buffer with only
 * LSMI_READ_SLACK extra bytes, as in a frame, so that over-reads are detected. */
static struct lsmi_block *parse(struct base_slice bytes)
{
    struct lsmi_block *b = NULL;
    if (bytes.len && bytes.data[0] == LSMI_BLOCK_INDEX) {
        b = lsmi_block_new((uint32_t)bytes.len);
        memcpy(b->bytes, bytes.data, bytes.len);
        if (lsmi_block_parse_index(b))
            return b;
        lsmi_block_unpin(b);
        return NULL;
    }
    uint8_t *exact = malloc(bytes.len + LSMI_READ_SLACK);
    memcpy(exact, bytes.data, bytes.len);
    memset(exact + bytes.len, 0xa5, LSMI_READ_SLACK);
    int rc = lsmi_block_unpack(base_slice(exact, bytes.len), NULL, &b);
    ck_assert(rc == (b ? BASE_OK : BASE_E_CORRUPT));
    free(exact);
    return b;
}

/* Calls every reader accessor on a parsed data block. */
static void use_data(const struct lsmi_block *b, uint8_t *ckey)
{
    struct base_buf pkey;
    base_buf_init(&pkey, MODEL_PKEY_LEN_MAX + 64);
    for (uint32_t i = 0; i < b->keys.count; i++) {
        struct lsmi_block_partition p;
        bool equal;
        lsmi_block_get_partition(b, i, &p);
        ck_assert(p.row_begin <= p.row_end && p.row_end <= b->rows.count);
        ck_assert_int_eq(lsmi_block_copy_pkey(b, i, &pkey), BASE_OK);
        ck_assert_uint_le(lsmi_block_find_partition(b, base_buf_view(&pkey), &equal),
                          b->keys.count);
        memcpy(ckey, p.ckey_prefix.data, p.ckey_prefix.len);
        uint64_t sum = 0;
        for (uint32_t row = p.row_begin; row < p.row_end; row++) {
            struct model_item item;
            lsmi_block_get_item(b, row, ckey, p.ckey_prefix.len, &item);
            ck_assert(item.ckey.len > 0 && item.ckey.len <= MODEL_CKEY_LEN_MAX);
            ck_assert_int_eq(item.kind == MODEL_ITEM_MARKER, lsmi_block_is_marker(b, row));
            for (size_t j = 0; j < item.row.len; j++)
                sum += item.row.data[j];
            uint32_t found = lsmi_block_find_row(b, &p, item.ckey, row & 1);
            ck_assert(found >= p.row_begin && found <= p.row_end);
        }
        for (size_t j = 0; j < p.static_row.len; j++)
            sum += p.static_row.data[j];
        ck_assert_uint_lt(sum, UINT64_MAX);
    }
    base_buf_fini(&pkey);
}

static void use_index(const struct lsmi_block *b)
{
    struct base_buf key;
    base_buf_init(&key, 1 << 30);
    for (uint32_t i = 0; i < b->keys.count; i++) {
        uint64_t offset;
        uint32_t len;
        lsmi_index_child(b, i, &offset, &len);
        ck_assert_uint_gt(len, 0);
        ck_assert_int_eq(lsmi_block_copy_pkey(b, i, &key), BASE_OK);
        ck_assert_uint_lt(lsmi_index_find(b, base_buf_view(&key)), b->keys.count);
        (void)lsmi_index_compare(b, b->keys.count - 1 - i, base_buf_view(&key));
    }
    base_buf_fini(&key);
}

static int by_pkey(const void *a, const void *b)
{
    return base_slice_compare(((const struct sst_model_partition *)a)->pkey,
                              ((const struct sst_model_partition *)b)->pkey);
}

static void damage(struct rng *rng, uint8_t *bytes, size_t len)
{
    for (uint64_t n = 1 + rng_below(rng, 4); n > 0; n--) {
        size_t at = rng_chance(rng, 50) ? rng_below(rng, len < 64 ? len : 64) : rng_below(rng, len);
        switch (rng_below(rng, 4)) {
        case 0:
            bytes[at] ^= (uint8_t)(1u << rng_below(rng, 8));
            break;
        case 1:
            bytes[at] = (uint8_t)rng_u64(rng);
            break;
        case 2:
            bytes[at] = 0xff;
            break;
        default:
            bytes[at] = (uint8_t)(bytes[at] + (rng_chance(rng, 50) ? 1 : -1));
        }
    }
}

static void build(struct rng *rng, struct base_buf *out, bool huge)
{
    struct model m;
    struct sst_model_shape shape = {.partitions = 1 + rng_below(rng, 8),
                                    .items_max = 20,
                                    .value_max = huge ? 90000 : 40,
                                    .components = 2,
                                    .marker_percent = 30,
                                    .static_percent = 40,
                                    .deletion_percent = 40};
    struct lsmi_block_builder b;
    sst_model_make(&m, rng, &shape);
    lsmi_builder_init(&b);
    for (size_t i = 0; i < m.count; i++) {
        const struct sst_model_partition *p = &m.partitions[i];
        struct lsmi_block_partition head = {.pkey = p->pkey,
                                            .deletion = p->deletion,
                                            .open = MODEL_DELETION_NONE,
                                            .static_row = p->static_row};
        if (i == 0 && p->item_count && rng_chance(rng, 50)) {
            head.continued = true;
            head.static_row = (struct base_slice){0};
            head.static_elsewhere = rng_chance(rng, 50);
            head.open = (struct model_deletion){5, 5};
        }
        ck_assert_int_eq(lsmi_builder_add_partition(&b, &head), BASE_OK);
        for (size_t j = 0; j < p->item_count; j++)
            ck_assert_int_eq(lsmi_builder_add(&b, &p->items[j]), BASE_OK);
    }
    base_buf_reset(out);
    if (m.count)
        ck_assert_int_eq(lsmi_builder_finish(&b, rng_chance(rng, 50), out), BASE_OK);
    lsmi_builder_fini(&b);
    sst_model_free(&m);
}

TEST_GROUP(.timeout_s = 60);

TEST(damaged_data_blocks_are_refused_or_harmless)
{
    struct rng rng = rng_seeded(11);
    struct base_buf whole, bad;
    uint8_t *ckey = malloc(MODEL_CKEY_LEN_MAX + 8);
    uint64_t refused = 0, passed = 0;
    base_buf_init(&whole, 1 << 30);
    base_buf_init(&bad, 1 << 30);
    for (int round = 0; round < 150; round++) {
        build(&rng, &whole, round % 10 == 0);
        if (whole.len == 0)
            continue;
        struct lsmi_block *b = parse(base_buf_view(&whole));
        ck_assert_ptr_nonnull(b);
        use_data(b, ckey);
        lsmi_block_unpin(b);
        for (int i = 0; i < 60; i++) {
            base_buf_reset(&bad);
            ck_assert_int_eq(base_buf_put_slice(&bad, base_buf_view(&whole)), BASE_OK);
            damage(&rng, bad.data, bad.len);
            if (rng_one_in(&rng, 5))
                bad.len = rng_below(&rng, bad.len + 1);
            b = parse(base_buf_view(&bad));
            if (b && b->level == 0)
                use_data(b, ckey);
            passed += b != NULL;
            refused += b == NULL;
            lsmi_block_unpin(b);
        }
    }
    ck_assert_uint_gt(refused, 1000);
    ck_assert_uint_gt(passed, 100); /* a changed value byte leaves the structure valid */
    base_buf_fini(&whole);
    base_buf_fini(&bad);
    free(ckey);
}

/* Packs `n` partitions of one small row each into a block and checks that their keys are read back
 * unchanged. `change` is added to the last byte of each token. Returns the packed length. */
static size_t pack_keys(struct rng *rng, size_t n, uint8_t change, bool terms, size_t key_len)
{
    struct sst_model_partition all[64];
    struct base_arena arena;
    struct base_buf pkey, out, row;
    struct lsmi_block_builder b;
    struct model_row_builder rb;
    static const uint8_t at = MODEL_KEY_AT;
    base_arena_init(&arena);
    base_buf_init(&pkey, 1 << 20);
    base_buf_init(&out, 1 << 20);
    base_buf_init(&row, 1 << 20);
    lsmi_builder_init(&b);
    for (size_t i = 0; i < n; i++) {
        uint8_t pk[1000];
        rng_fill(rng, pk, key_len);
        pk[rng_below(rng, key_len)] = 0;
        base_buf_reset(&pkey);
        ck_assert_int_eq(terms ? lsmi_index_put_term(base_slice(pk, key_len), &pkey)
                               : model_pkey_put(base_slice(pk, key_len), &pkey),
                         BASE_OK);
        pkey.data[7] = (uint8_t)(pkey.data[7] + change);
        uint8_t *copy = base_arena_alloc(&arena, pkey.len);
        memcpy(copy, pkey.data, pkey.len);
        all[i].pkey = base_slice(copy, pkey.len);
    }
    qsort(all, n, sizeof *all, by_pkey);
    for (size_t i = 0; i < n; i++) {
        struct lsmi_block_partition head = {
            .pkey = all[i].pkey, .deletion = MODEL_DELETION_NONE, .open = MODEL_DELETION_NONE};
        base_buf_reset(&row);
        ck_assert_int_eq(model_row_begin(&rb, &row, 1700000000000000 + rng_between(rng, 0, 60000)),
                         BASE_OK);
        ck_assert_int_eq(model_row_put_liveness(&rb, 0, 0), BASE_OK);
        ck_assert_int_eq(model_row_put_value(&rb, 3, base_slice(all[i].pkey.data, 8)), BASE_OK);
        model_row_end(&rb);
        struct model_item item = {MODEL_ITEM_ROW, base_slice(&at, 1), base_buf_view(&row),
                                  MODEL_DELETION_NONE, MODEL_DELETION_NONE};
        ck_assert_int_eq(lsmi_builder_add_partition(&b, &head), BASE_OK);
        ck_assert_int_eq(lsmi_builder_add(&b, &item), BASE_OK);
    }
    ck_assert_int_eq(lsmi_builder_finish(&b, false, &out), BASE_OK);
    struct lsmi_block *block = parse(base_buf_view(&out));
    ck_assert_ptr_nonnull(block);
    ck_assert_uint_eq(block->size, b.unpacked_len);
    ck_assert_uint_eq(block->keys.count, n);
    for (size_t i = 0; i < n; i++) {
        bool equal;
        ck_assert_int_eq(lsmi_block_copy_pkey(block, (uint32_t)i, &pkey), BASE_OK);
        ck_assert(base_slice_equal(base_buf_view(&pkey), all[i].pkey));
        ck_assert_uint_eq(lsmi_block_find_partition(block, all[i].pkey, &equal), i);
        ck_assert(equal);
    }
    lsmi_block_unpin(block);
    lsmi_builder_fini(&b);
    base_arena_fini(&arena);
    size_t len = out.len;
    base_buf_fini(&pkey);
    base_buf_fini(&out);
    base_buf_fini(&row);
    return len;
}

TEST(derivable_fields_are_not_stored)
{
    struct rng rng = rng_seeded(14);
    for (int round = 0; round < 200; round++) {
        size_t n = 1 + rng_below(&rng, 64), key_len = 8 + rng_below(&rng, 30);
        /* Each row needs its key, its value, 2 bytes of timestamp, and bytes for an escaped zero
         * and the resulting length difference. Shared fields are stored once. */
        size_t most = n * (key_len + 8 + 2 + 2 + 1) + n / 4 + 50;
        ck_assert_uint_le(pack_keys(&rng, n, 0, false, key_len), most);
        ck_assert_uint_le(pack_keys(&rng, n, 0, true, key_len), most);
        /* A token that does not match its key must be stored and read back unchanged. */
        ck_assert_uint_ge(pack_keys(&rng, n, 1, false, key_len), n * (key_len + 8 + 10));
        pack_keys(&rng, n, 1, true, key_len);
        pack_keys(&rng, n, 0, round % 2, 240 + rng_below(&rng, 700));
    }
}

TEST(damaged_index_blocks_are_refused_or_harmless)
{
    struct rng rng = rng_seeded(12);
    struct base_buf whole, bad;
    base_buf_init(&whole, 1 << 30);
    base_buf_init(&bad, 1 << 30);
    for (int round = 0; round < 150; round++) {
        struct lsmi_index_builder ib;
        struct model m;
        struct sst_model_shape shape = {
            .partitions = 1 + rng_below(&rng, 40), .items_max = 2, .value_max = 4, .components = 1};
        lsmi_index_builder_init(&ib);
        sst_model_make(&m, &rng, &shape);
        uint64_t offset = rng_below(&rng, 1 << 30);
        for (size_t i = 0; i < m.count; i++) {
            uint32_t len = 1 + (uint32_t)rng_below(&rng, 5000);
            ck_assert_int_eq(lsmi_index_builder_add(&ib, m.partitions[i].pkey,
                                                    (struct base_slice){0}, offset, len),
                             BASE_OK);
            offset += len;
        }
        base_buf_reset(&whole);
        ck_assert_int_eq(lsmi_index_builder_finish(&ib, 1, &whole), BASE_OK);
        struct lsmi_block *b = parse(base_buf_view(&whole));
        ck_assert_ptr_nonnull(b);
        for (size_t i = 0; i < m.count; i++)
            ck_assert_uint_eq(lsmi_index_find(b, m.partitions[i].pkey), i);
        use_index(b);
        lsmi_block_unpin(b);
        for (int i = 0; i < 60; i++) {
            base_buf_reset(&bad);
            ck_assert_int_eq(base_buf_put_slice(&bad, base_buf_view(&whole)), BASE_OK);
            damage(&rng, bad.data, bad.len);
            b = parse(base_buf_view(&bad));
            if (b && b->level)
                use_index(b);
            lsmi_block_unpin(b);
        }
        lsmi_index_builder_fini(&ib);
        sst_model_free(&m);
    }
    base_buf_fini(&whole);
    base_buf_fini(&bad);
}

TEST(footers_and_metadata_take_any_bytes)
{
    struct rng rng = rng_seeded(13);
    struct lsmi_metadata m = {.info = {.partition_count = 1, .table_name = "ks.t"},
                              .pkey_min = BASE_SLICE_LIT("0123456789ab"),
                              .pkey_max = BASE_SLICE_LIT("1123456789ab")},
                         back;
    struct base_buf whole, bad;
    base_buf_init(&whole, 1 << 20);
    base_buf_init(&bad, 1 << 20);
    ck_assert_int_eq(lsmi_metadata_encode(&m, &whole), BASE_OK);
    ck_assert(lsmi_metadata_decode(base_buf_view(&whole), &back));
    ck_assert_ptr_null(lsmi_metadata_difference(&m.info, &back.info));
    /* An unknown tag from a later version is skipped. */
    ck_assert_int_eq(base_buf_put(&whole, "\x7f\x03new", 5), BASE_OK);
    ck_assert(lsmi_metadata_decode(base_buf_view(&whole), &back));
    for (int i = 0; i < 20000; i++) {
        base_buf_reset(&bad);
        ck_assert_int_eq(base_buf_put_slice(&bad, base_buf_view(&whole)), BASE_OK);
        damage(&rng, bad.data, bad.len);
        if (rng_one_in(&rng, 3))
            bad.len = rng_below(&rng, bad.len + 1);
        (void)!lsmi_metadata_decode(base_buf_view(&bad), &back);
        uint8_t footer[LSMI_FOOTER_LEN];
        struct lsmi_footer f = {.levels = 1,
                                .root_offset = rng_u64(&rng),
                                .root_len = rng_u64(&rng),
                                .filter_offset = rng_u64(&rng)},
                           g;
        lsmi_footer_encode(&f, 1000, footer); /* valid checksum, impossible offsets */
        ck_assert_int_eq(
            lsmi_footer_decode(base_slice(footer, sizeof footer), 1000 + sizeof footer, &g, NULL),
            BASE_E_CORRUPT);
    }
    base_buf_fini(&whole);
    base_buf_fini(&bad);
}
