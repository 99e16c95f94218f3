/* Tests the reader and validator that parse LMDB's file without LMDB. Without these tests, `ringlet
 * inspect` could omit catalog entries, accept a corrupt value, or loop forever on a corrupt
 * file. */
#include <stdio.h>
#include <unistd.h>

#include "base/fs.h"
#include "lsm/catalog/catalog.h"
#include "lsm/catalog/lmdb_catalog.h"
#include "lsm/catalog/lmdb_file.h"
#include "tests/lib/ck.h"
#include "tests/lib/rng.h"
#include "tests/lib/sim_fs.h"

enum { PAIRS = 3000, LONG_VALUE = 20000 };

static char dir[64], path[96];
static struct cat_catalog *cat;
static struct sim_fs *disk;
static struct base_err err;
static uint8_t *bytes;
static size_t size;

/* Returns pair n. Keys vary in length and sort by n, and some values need overflow pages. */
static struct cat_pair pair(int n, char key[32], uint8_t *value)
{
    int len = snprintf(key, 32, "k%05d%.*s", n, n % 7, "xxxxxxx");
    size_t value_len = n % 500 == 0 ? LONG_VALUE : (size_t)(n % 40);
    memset(value, n & 255, value_len);
    return (struct cat_pair){.key = base_slice(key, (size_t)len),
                             .value = base_slice(value, value_len)};
}

static void load(void)
{
    FILE *file = fopen(path, "rb");
    ck_assert_ptr_nonnull(file);
    free(bytes);
    ck_assert_int_eq(fseek(file, 0, SEEK_END), 0);
    size = (size_t)ftell(file);
    rewind(file);
    bytes = malloc(size);
    ck_assert_uint_eq(fread(bytes, 1, size, file), size);
    fclose(file);
}

/* Writes `bytes` to the file "data" on the simulated disk. */
static void store(void)
{
    struct base_file *file;
    ck_ok(base_fs_open(sim_fs_port(disk), "data", BASE_OPEN_WRITE | BASE_OPEN_CREATE, &file, &err),
          err);
    ck_ok(base_file_truncate(file, 0, &err), err);
    ck_ok(base_file_write(file, 0, bytes, size, &err), err);
    base_file_close(file);
}

static void setup(void)
{
    strcpy(dir, "/tmp/ringlet-lmdb-XXXXXX");
    ck_assert_ptr_nonnull(mkdtemp(dir));
    snprintf(path, sizeof path, "%s/data.mdb", dir);
    ck_ok(cati_open_lmdb(dir, 1 << 20, 1 << 30, &cat, &err), err);
    disk = sim_fs_new(1);
    enum { BATCH = 100 };
    uint8_t *values = malloc(BATCH * LONG_VALUE);
    for (int n = 0; n < PAIRS; n += BATCH) {
        struct cat_pair pairs[BATCH];
        char keys[BATCH][32];
        for (int i = 0; i < BATCH; i++)
            pairs[i] = pair(n + i, keys[i], values + (size_t)i * LONG_VALUE);
        ck_ok(cat->ops->write(cat, pairs, BATCH, &err), err);
    }
    free(values);
    load();
    store();
}

static void teardown(void)
{
    char lock[96];
    cat_close(cat);
    snprintf(lock, sizeof lock, "%s/lock.mdb", dir);
    unlink(path);
    unlink(lock);
    rmdir(dir);
    sim_fs_free(disk);
    free(bytes);
    bytes = NULL;
}

struct seen {
    int pairs, faults;
    uint8_t *value;
};

/* Checks that a visited pair equals one that was written, and counts it. */
static int see_pair(void *ctx, struct base_slice key, struct base_slice value)
{
    struct seen *seen = ctx;
    char expected[32];
    if (key.data[0] != 'k') /* the "format" key */
        return BASE_OK;
    char digits[6] = "";
    memcpy(digits, key.data + 1, 5);
    int n = atoi(digits);
    struct cat_pair p = pair(n, expected, seen->value);
    ck_assert(base_slice_equal(p.key, key) && base_slice_equal(p.value, value));
    seen->pairs++;
    return BASE_OK;
}

static int see_fault(void *ctx, const struct base_err *fault)
{
    struct seen *seen = ctx;
    ck_assert_int_eq(base_err_code(fault), BASE_E_CORRUPT);
    ck_assert_ptr_nonnull(strstr(base_err_text(fault), "offset"));
    seen->faults++;
    return BASE_OK;
}

static struct seen visit(struct base_slice from, int *rc)
{
    struct seen seen = {.value = malloc(LONG_VALUE)};
    const struct cat_file_visitor visitor = {NULL, see_pair, see_fault, &seen};
    *rc = cat_file_visit(sim_fs_port(disk), "data", from, &visitor, &err);
    free(seen.value);
    return seen;
}

TEST_GROUP(.setup = setup, .teardown = teardown, .timeout_s = 60);

TEST(all_pairs_are_read)
{
    int rc;
    struct seen seen = visit((struct base_slice){0}, &rc);
    ck_assert_int_eq(rc, BASE_OK);
    ck_assert_int_eq(seen.pairs, PAIRS);
    ck_assert_int_eq(seen.faults, 0);
    seen = visit(BASE_SLICE_LIT("k02990"), &rc);
    ck_assert_int_eq(seen.pairs, 10);
}

TEST(file_opens_as_read_only_catalog)
{
    struct cat_catalog *file;
    struct base_buf value;
    struct seen seen = {.value = malloc(LONG_VALUE)};
    base_buf_init(&value, 1 << 20);
    ck_ok(cat_open_file(sim_fs_port(disk), "data", &file, &err), err);
    ck_ok(file->ops->get(file, BASE_SLICE_LIT("k01500xx"), &value, &err), err);
    ck_assert_uint_eq(value.len, LONG_VALUE);
    ck_fails(file->ops->get(file, BASE_SLICE_LIT("k01500x"), &value, &err), BASE_E_NOTFOUND, err);
    ck_fails(file->ops->get(file, BASE_SLICE_LIT("z"), &value, &err), BASE_E_NOTFOUND, err);
    ck_ok(file->ops->scan(file, BASE_SLICE_LIT("k012"), see_pair, &seen, &err), err);
    ck_assert_int_eq(seen.pairs, 100);
    ck_fails(file->ops->write(file, NULL, 0, &err), BASE_E_INVALID, err);
    cat_close(file);
    base_buf_fini(&value);
    free(seen.value);
}

/* Corruption is either reported or harmless, and the pairs that are still visited are correct. */
TEST(corruption_is_reported_and_skipped)
{
    struct rng rng = rng_seeded(7);
    int reported = 0;
    for (int i = 0; i < 300; i++) {
        size_t at = (size_t)rng_below(&rng, size);
        uint8_t was = bytes[at];
        int rc;
        bytes[at] ^= (uint8_t)(1 + rng_below(&rng, 255));
        store();
        struct seen seen = visit((struct base_slice){0}, &rc);
        ck_assert(rc == BASE_OK || rc == BASE_E_CORRUPT);
        ck_assert_int_le(seen.pairs, PAIRS);
        reported += seen.faults > 0;
        bytes[at] = was;
    }
    ck_assert_int_gt(reported, 30);
    size /= 2; /* truncate the file */
    store();
    int rc;
    struct seen seen = visit((struct base_slice){0}, &rc);
    ck_assert_int_eq(rc, BASE_OK);
    ck_assert(seen.faults > 0 && seen.pairs < PAIRS);
}

/* Runs the validator on the first `len` bytes. Corrupt bytes go only to it, never to LMDB. */

static int validate(size_t len)
{
    return cat_file_validate(base_slice(bytes, len), "data", &err);
}

TEST(validator_accepts_what_lmdb_writes)
{
    struct rng rng = rng_seeded(3);
    enum { BATCH = 150 };
    uint8_t *value = malloc(LONG_VALUE);
    for (int round = 0; round < 120; round++) {
        struct cat_pair pairs[BATCH];
        char keys[BATCH][32];
        size_t count = 1 + (size_t)rng_below(&rng, BATCH), from = (size_t)rng_below(&rng, PAIRS);
        bool deletes = rng_chance(&rng, 60);
        for (size_t i = 0; i < count; i++) {
            pairs[i] = pair((int)((from + i) % PAIRS), keys[i], value);
            pairs[i].value.len = rng_one_in(&rng, 9) ? (size_t)rng_below(&rng, LONG_VALUE) : 30;
            if (deletes)
                pairs[i].value = (struct base_slice){0};
        }
        memset(value, round, LONG_VALUE);
        ck_ok(cat->ops->write(cat, pairs, count, &err), err);
        load();
        ck_ok(validate(size), err);
    }
    free(value);
}

/* Returns the offset of the newer meta page's body. */
static size_t find_meta(size_t *page_size)
{
    *page_size = base_get_le32(bytes + 40);
    return (base_get_le64(bytes + *page_size + 144) > base_get_le64(bytes + 144)) * *page_size + 16;
}

/* Checks that flipping any bit of these bytes makes validation fail. */
static void check_flips_are_rejected(size_t from, size_t len)
{
    for (size_t bit = 0; bit < 8 * len; bit++) {
        bytes[from + bit / 8] ^= (uint8_t)(1 << bit % 8);
        int rc = validate(size);
        ck_assert_msg(rc == BASE_E_CORRUPT, "bit %zu from offset %zu is accepted", bit, from);
        bytes[from + bit / 8] ^= (uint8_t)(1 << bit % 8);
    }
}

TEST(validator_rejects_corrupt_structure)
{
    size_t page_size, meta = find_meta(&page_size);
    size_t root = base_get_le64(bytes + meta + 112) * page_size;
    size_t free_root = base_get_le64(bytes + meta + 64) * page_size;
    check_flips_are_rejected(16, 8); /* magic and version of either meta page */
    check_flips_are_rejected(page_size + 16, 8);
    check_flips_are_rejected(meta + 24, 8);  /* page size; flags and depth of the free list */
    check_flips_are_rejected(meta + 56, 16); /* its entries and root */
    check_flips_are_rejected(meta + 76, 4);  /* flags and depth of the main tree */
    check_flips_are_rejected(meta + 104, 16);
    check_flips_are_rejected(meta + 121, 7); /* the last page */
    check_flips_are_rejected(meta + 129, 7); /* the transaction id */
    check_flips_are_rejected(root, 8);
    check_flips_are_rejected(root + 10, 4);
    /* a child's page number */
    check_flips_are_rejected(root + base_get_le16(bytes + root + 18), 6);
    for (size_t len = 0; len <= root; len += page_size / 2)
        ck_fails(validate(len), BASE_E_CORRUPT, err);
    /* The free list names a page that is in use. */
    uint8_t *list = bytes + free_root + base_get_le16(bytes + free_root + 16) + 16;
    base_put_le64(list, 1);
    ck_ok(validate(size), err);
    base_put_le64(list + 8, root / page_size);
    ck_fails(validate(size), BASE_E_CORRUPT, err);
}

/* A file that the validator accepts still has every pair. */
TEST(validator_survives_random_corruption)
{
    struct rng rng = rng_seeded(11);
    size_t page_size;
    int rejected = 0, rc;
    find_meta(&page_size);
    for (int i = 0; i < 600; i++) {
        size_t page = 2 + (size_t)rng_below(&rng, size / page_size - 2);
        size_t at = page * page_size + (size_t)rng_below(&rng, i % 2 ? 64 : page_size);
        uint8_t was = bytes[at];
        bytes[at] ^= (uint8_t)(1 + rng_below(&rng, 255));
        if (validate(size) == BASE_OK) {
            store();
            struct seen seen = visit((struct base_slice){0}, &rc);
            ck_assert(rc == BASE_OK && seen.faults == 0 && seen.pairs == PAIRS);
        } else {
            rejected++;
        }
        bytes[at] = was;
    }
    ck_assert_int_gt(rejected, 300);
}
