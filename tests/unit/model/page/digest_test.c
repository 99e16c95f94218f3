/* Tests content digests against the bytes of pages of rows. Guards against replicas that agree
 * although their rows differ, and against mismatches that only the layout of files causes. */
#include "model/page/page.h"
#include "model/type/key.h"
#include "tests/lib/ck.h"
#include "tests/lib/scale.h"
#include "tests/unit/model/page/read_lib.h"

#define OK(call) ck_assert_int_eq(call, BASE_OK)

enum { ROWS = 40, PARTITIONS = 2, COLUMNS = 3, FIRST_COLUMN = 4, LEN_MAX = 24, NOW_S = 20 };

/* A row is a list of small numbers, so that a test can change exactly one of its properties. */
enum { KIND, TS, TTL, SECONDS, VALUE, FIELDS };
enum { KEY = COLUMNS, LIVENESS, DELETION, PARTS };
struct row {
    uint8_t parts[PARTS][FIELDS];
};

struct data {
    struct row rows[PARTITIONS][ROWS];
    uint32_t key_style, value_style;
    int64_t deleted_ts; /* of a deletion of each partition, which is in a file of its own */
    bool deletes_range; /* that deletion is a range tombstone */
    bool has_statics;   /* the cells of each partition's first row are also its static row */
};

struct request {
    struct model_page_limits limits;
    bool reversed;
    int64_t gc_before_s;
    const uint32_t *columns;
    size_t column_count;
};

static void change_field(struct rng *rng, struct row *row)
{
    uint8_t *field = &row->parts[below(rng, PARTS)][below(rng, FIELDS)];
    *field = (uint8_t)((*field + 1 + below(rng, 7)) % 8);
}

static void draw_data(struct rng *rng, struct data *d)
{
    const uint32_t changes = below(rng, 4) * below(rng, 4) * ROWS / 2;
    struct row usual = {0};
    const uint8_t ttl = (uint8_t)below(rng, 2);
    for (size_t k = 0; k < PARTS; k++)
        usual.parts[k][TTL] = ttl;
    for (uint32_t n = below(rng, 8); n > 0; n--)
        change_field(rng, &usual);
    d->key_style = below(rng, 12);
    d->value_style = below(rng, 12);
    d->deleted_ts = 1 + below(rng, 11);
    d->deletes_range = below(rng, 2);
    d->has_statics = below(rng, 3) == 0;
    for (uint32_t p = 0; p < PARTITIONS; p++) {
        for (uint32_t i = 0; i < ROWS; i++) {
            d->rows[p][i] = usual;
            d->rows[p][i].parts[0][VALUE] = (uint8_t)below(rng, 8);
        }
        for (uint32_t n = 0; n < changes; n++)
            change_field(rng, &d->rows[p][below(rng, ROWS)]);
    }
}

/* The styles are strings of zeros, decimal doubles, and strings of 2 to 11 bytes. */
static struct base_slice make_value(uint32_t style, uint8_t n, uint8_t out[LEN_MAX])
{
    const union {
        double value;
        uint64_t bits;
    } real = {n * 13 / 10.0};
    memset(out, 0, LEN_MAX);
    if (style == 1)
        base_put_be64(out, real.bits);
    else if (style > 1)
        out[n % 2 ? 0 : style - 1] = n;
    return base_slice(out, style == 0 ? 2u * n : style == 1 ? sizeof real : style);
}

static struct base_slice make_key(uint32_t style, uint32_t i, uint8_t n, uint8_t out[LEN_MAX])
{
    const size_t at = style % 3 * 5, len = at + 2 + (style < 9 ? style : i % 10);
    memset(out, 'x', len);
    out[at] = (uint8_t)(0x40 + i);
    out[n % 2 ? at + 1 : len - 1] = (uint8_t)('x' + n);
    out[len] = MODEL_KEY_AT;
    return base_slice(out, len + 1);
}

static int64_t get_expiry(const uint8_t *part)
{
    return NOW_S + 7 - part[SECONDS];
}

static void put_cell(const struct data *d, uint32_t k, const uint8_t *part,
                     struct model_row_builder *b)
{
    uint8_t value[LEN_MAX];
    struct model_cell cell = {.column = FIRST_COLUMN + k, .ts = 10 + part[TS]};
    if (part[KIND] == 1 || part[KIND] == 2)
        return;
    struct base_buf shard;
    base_buf_init(&shard, 1 << 10);
    if (part[KIND] == 3 || part[KIND] == 4) {
        cell.flags = MODEL_CELL_DEAD;
        cell.local_s = 10 + part[SECONDS];
    } else if (part[KIND] == 5) {
        shard_put(&shard, part[TTL], 1 + part[SECONDS], part[VALUE]);
        cell.flags = MODEL_CELL_COUNTER;
        cell.value = base_buf_view(&shard);
    } else {
        cell.flags = part[TTL] ? MODEL_CELL_EXPIRING : 0;
        cell.ttl = part[TTL];
        cell.local_s = get_expiry(part);
        cell.value = make_value((d->value_style + k) % 12, part[VALUE], value);
    }
    if (part[KIND] > 5)
        cell.path = base_slice(&part[KIND], 1);
    OK(model_row_put_cell(b, &cell));
    base_buf_fini(&shard);
}

/* Appends the row in the form that a flush would write, or nothing. */
static void put_row(const struct data *d, const struct row *row, struct base_buf *out)
{
    const uint8_t *liveness = row->parts[LIVENESS], *deletion = row->parts[DELETION];
    struct model_row_builder b;
    struct base_buf raw;
    base_buf_init(&raw, 1 << 10);
    OK(model_row_begin(&b, &raw, 10 + liveness[TS]));
    if (liveness[KIND] < 4)
        OK(model_row_put_liveness(&b, liveness[TTL], get_expiry(liveness)));
    if (deletion[KIND])
        OK(model_row_put_deletion(
            &b, (struct model_deletion){4 + deletion[KIND], 10 + deletion[SECONDS]}));
    if (row->parts[KEY][TS] > 4)
        OK(model_row_put_originals(&b, base_slice(&row->parts[KEY][TS], 1)));
    for (uint32_t k = 0; k < COLUMNS; k++)
        put_cell(d, k, row->parts[k], &b);
    model_row_end(&b);
    const struct base_slice version = base_buf_view(&raw);
    if (version.len && row->parts[KEY][KIND] < 4)
        OK(model_row_merge(&version, 1, MODEL_DELETION_NONE, out));
    base_buf_fini(&raw);
}

/* Appends partition `p`, and cuts its rows into blocks and single rows at random. */
static void put_partition(struct rng *rng, const struct data *d, uint32_t p, bool reversed,
                          struct base_buf *file)
{
    struct model_item items[ROWS];
    uint8_t keys[ROWS][LEN_MAX];
    struct base_buf rows;
    uint32_t count = 0;
    base_buf_init(&rows, 1 << 14);
    OK(base_buf_reserve(&rows, rows.len_max)); /* the items point into it */
    for (uint32_t i = 0; i < ROWS; i++) {
        const size_t at = rows.len;
        put_row(d, &d->rows[p][i], &rows);
        if (rows.len > at)
            items[count++] = (struct model_item){
                .ckey = make_key(d->key_style, i, d->rows[p][i].parts[KEY][VALUE], keys[i]),
                .row = base_slice(rows.data + at, rows.len - at)};
    }
    const size_t static_at = rows.len;
    if (d->has_statics) {
        struct row cells = {.parts[LIVENESS][KIND] = 4};
        memcpy(cells.parts, d->rows[p][0].parts, COLUMNS * sizeof *cells.parts);
        put_row(d, &cells, &rows);
    }
    OK(model_page_put_partition(file, lib_pkey(p),
                                base_slice(rows.data + static_at, rows.len - static_at)));
    for (uint32_t left = count, n; left > 0; left -= n) {
        n = below(rng, 3) ? 1 + below(rng, left) : 1;
        const struct model_item *run = items + (reversed ? left - n : count - left);
        if (n > 1)
            lib_put_block(run, n, reversed, file);
        else
            OK(model_page_put_row(file, run->ckey, run->row));
    }
    base_buf_fini(&rows);
}

static void put_deletion(const struct data *d, uint8_t tag, struct base_slice key,
                         struct base_buf *file)
{
    uint8_t bytes[2 * BASE_VARINT_LEN_MAX];
    const uint8_t *end = model_deletion_put(bytes, (struct model_deletion){d->deleted_ts, NOW_S});
    OK(base_buf_put_u8(file, tag));
    OK(base_buf_put_bytes(file, key));
    OK(base_buf_put(file, bytes, (size_t)(end - bytes)));
}

static void put_deletions(const struct data *d, uint32_t p, bool reversed, struct base_buf *file)
{
    static const uint8_t bounds[2][2] = {{0x30, MODEL_KEY_BEFORE}, {0x7F, MODEL_KEY_AFTER}};
    if (!d->deletes_range) {
        put_deletion(d, MODEL_PAGE_PARTITION | MODEL_PAGE_DELETION, lib_pkey(p), file);
        return;
    }
    OK(model_page_put_partition(file, lib_pkey(p), (struct base_slice){0}));
    for (int i = 0; i < 2; i++)
        put_deletion(d, MODEL_PAGE_MARKER | (i ^ reversed ? MODEL_PAGE_BEFORE : MODEL_PAGE_AFTER),
                     base_slice(bounds[i ^ reversed], 2), file);
}

/* Returns the response of a replica that has the data in a random layout. The caller frees it. */
static struct base_buf respond(struct rng *rng, const struct data *d, const struct request *r,
                               enum model_page_blocks blocks, enum model_page_hashing hashing)
{
    const struct model_merge_options options = {
        .reversed = r->reversed,
        .keep_tombstones = true,
        .purge = {.now_s = NOW_S, .gc_before_s = r->gc_before_s, .purgeable_ts = INT64_MAX}};
    struct base_buf files[2], out;
    struct model_source *sources[2], *merge;
    struct model_page_writer w;
    base_buf_init(&files[0], 1 << 20);
    base_buf_init(&files[1], 1 << 20);
    base_buf_init(&out, 1 << 20);
    for (uint32_t p = 0; p < PARTITIONS; p++) {
        put_partition(rng, d, p, r->reversed, &files[0]);
        put_deletions(d, p, r->reversed, &files[1]);
    }
    for (size_t i = 0; i < 2; i++) {
        OK(model_page_put_end(&files[i], &(struct model_page_end){0}));
        OK(model_page_open_source(base_buf_view(&files[i]), r->reversed, NULL, &sources[i], NULL));
    }
    OK(model_merge_open(sources, 2, &options, &merge, NULL));
    model_page_begin(&w, r->reversed, NOW_S, r->gc_before_s, &r->limits, &out);
    if (r->columns)
        model_page_project(&w, r->columns, r->column_count);
    model_page_allow_blocks(&w, blocks);
    model_page_hash_content(&w, hashing);
    OK(model_page_add(&w, merge, (struct base_slice){0}, 0, NULL));
    OK(model_page_finish(&w, NULL, NULL));
    merge->ops->close(merge);
    base_buf_fini(&files[0]);
    base_buf_fini(&files[1]);
    return out;
}

static struct request draw_request(struct rng *rng)
{
    static const uint32_t columns[] = {FIRST_COLUMN, FIRST_COLUMN + 2};
    struct request r = {.limits = MODEL_PAGE_LIMITS_NONE, .reversed = below(rng, 2)};
    r.gc_before_s = 6 + below(rng, 10);
    r.columns = below(rng, 3) ? columns : NULL;
    r.column_count = below(rng, 3);
    return r;
}

/* Compares two responses, and frees them. */
static bool are_equal(struct base_buf a, struct base_buf b)
{
    const bool is_equal = base_slice_equal(base_buf_view(&a), base_buf_view(&b));
    base_buf_fini(&a);
    base_buf_fini(&b);
    return is_equal;
}

TEST_GROUP(.timeout_s = 300);

TEST(layout_changes_neither_digest_nor_end)
{
    struct rng rng = rng_seeded(test_seed(1));
    uint64_t block_rows = 0, rows = 0;
    for (unsigned round = 0; round < test_rounds(1500); round++) {
        struct request r = draw_request(&rng);
        struct model_page_end end;
        struct data d;
        draw_data(&rng, &d);
        if (below(&rng, 3) == 0)
            r.limits.rows_max = 1 + below(&rng, PARTITIONS * ROWS);
        if (below(&rng, 4) == 0)
            r.limits.partition_rows_max = 1 + below(&rng, ROWS);
        if (below(&rng, 2))
            r.limits.bytes_max = 1 + below(&rng, PARTITIONS * ROWS * 40);
        for (enum model_page_blocks blocks = 0; blocks <= MODEL_PAGE_BLOCKS_ANY; blocks++) {
            struct base_buf page =
                respond(&rng, &d, &r, MODEL_PAGE_BLOCKS_ANY, MODEL_PAGE_HASHING_APPEND);
            struct base_buf digest = respond(&rng, &d, &r, blocks, MODEL_PAGE_HASHING_ONLY);
            ck_assert_uint_eq(digest.len, MODEL_PAGE_DIGEST_LEN);
            page.len -= digest.len;
            ck_assert_mem_eq(page.data + page.len, digest.data, digest.len);
            OK(model_page_validate(base_buf_view(&page), r.reversed, true, &end));
            block_rows += end.block_rows;
            rows += end.rows;
            base_buf_fini(&page);
            base_buf_fini(&digest);
        }
    }
    ck_assert_uint_gt(block_rows, rows / 3);
}

/* Changes one field or the deletion, or exchanges parts of rows, which a weak sum would miss. */
static void change_data(struct rng *rng, struct data *d)
{
    const uint32_t i = below(rng, ROWS), k = below(rng, PARTS), kind = below(rng, 10);
    struct row *row = &d->rows[0][i];
    uint8_t saved[FIELDS];
    uint8_t *other = kind == 0   ? d->rows[1][i].parts[k]
                     : kind == 1 ? d->rows[0][(i + 1) % ROWS].parts[k]
                                 : row->parts[(k + 1) % PARTS];
    if (kind < 3) {
        memcpy(saved, other, FIELDS);
        memcpy(other, row->parts[k], FIELDS);
        memcpy(row->parts[k], saved, FIELDS);
    } else if (kind == 3) {
        d->deleted_ts++;
    } else {
        change_field(rng, row);
    }
}

/* Returns whether a cell that is not requested exists in only one of the versions, or has a path in
 * only one. Projected pages and content digests leave out such a cell under different conditions,
 * in both cases only if the row's liveness implies it. */
static bool differ_in_other_columns(const struct data *a, const struct data *b,
                                    const struct request *r)
{
    for (uint32_t n = 0; r->columns && n < PARTITIONS * ROWS; n++) {
        const struct row *x = &a->rows[n / ROWS][n % ROWS], *y = &b->rows[n / ROWS][n % ROWS];
        for (uint32_t k = 0; k < COLUMNS; k++)
            if ((k == 1 || k / 2 >= r->column_count) && x->parts[k][KIND] != y->parts[k][KIND] &&
                x->parts[LIVENESS][KIND] < 4 &&
                (x->parts[k][TS] == x->parts[LIVENESS][TS] ||
                 y->parts[k][TS] == y->parts[LIVENESS][TS]))
                return true;
    }
    return false;
}

TEST(digests_differ_if_pages_of_rows_do)
{
    struct rng rng = rng_seeded(test_seed(1) ^ 92);
    unsigned differences = 0, round = 0;
    for (; round < test_rounds(3000); round++) {
        const struct request r = draw_request(&rng);
        struct base_buf pages[2], digests[2];
        struct data d[2];
        draw_data(&rng, &d[0]);
        d[1] = d[0];
        change_data(&rng, &d[1]);
        if (differ_in_other_columns(&d[0], &d[1], &r))
            continue;
        for (size_t i = 0; i < 2; i++) {
            pages[i] = respond(&rng, &d[i], &r, MODEL_PAGE_BLOCKS_NONE, MODEL_PAGE_HASHING_NONE);
            digests[i] = respond(&rng, &d[i], &r, MODEL_PAGE_BLOCKS_ANY, MODEL_PAGE_HASHING_ONLY);
        }
        const bool is_equal = are_equal(pages[0], pages[1]);
        ck_assert_msg(are_equal(digests[0], digests[1]) == is_equal, "round %u, pages equal: %d",
                      round, is_equal);
        differences += !is_equal;
    }
    ck_assert_uint_gt(differences, round / 4);
}
