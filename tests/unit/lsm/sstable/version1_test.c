/* Tests the data blocks of format version 1. A damaged one must not crash the reader.
 * tests/proc/releases_test reads real files of that version. */
#include "lsm/sstable/block.h"
#include "model/type/key.h"
#include "tests/lib/ck.h"

/* clang-format off */
static const uint8_t block[] = {
    1, 0, 0, 0, 1, 0, 0, 0, 1, 0, 0, 0,      /* the header: one partition and one row */
    't', 'o', 'k', 'e', MODEL_KEY_AT, 0, 0, 0, /* heads */
    28, 0, 38, 0, 38, 0, 48, 0,              /* offsets */
    22, 'n', '.', '.', '.', 'k', 0, 1, 0, 0, /* the partition */
    2, MODEL_ROW_LIVENESS, 7, 0, 0, 0, 0, 0, 0, 0,
};
/* clang-format on */

/* The copy has the exact size, so that a sanitizer sees a read past its end. */
static int unpack(size_t len, size_t changed_at, uint8_t change, struct lsmi_block **out)
{
    uint8_t *copy = malloc(len);
    ck_assert_ptr_nonnull(copy);
    memcpy(copy, block, len);
    copy[changed_at] ^= change;

    *out = NULL;
    const int rc = lsmi_block_unpack_version1(base_slice(copy, len), NULL, out);
    free(copy);
    return rc;
}

TEST(a_block_has_its_partition_and_row)
{
    struct lsmi_block *b;
    struct model_keyed_row row;
    bool is_found;
    ck_assert_int_eq(unpack(sizeof block, 0, 0, &b), BASE_OK);

    ck_assert_uint_eq(lsmi_block_find_partition(b, BASE_SLICE_LIT("token...k\0\1"), &is_found), 0);
    ck_assert(is_found && lsmi_block_get_only_row(b, 0, &row));
    ck_assert(base_slice_equal(row.row, base_slice(block + 39, 9)));
    lsmi_block_unpin(b);
}

TEST_LOOP(damage_is_harmless, 1, sizeof block)
{
    struct lsmi_block *b;
    ck_assert_int_eq(unpack((size_t)_i, 0, 0, &b), BASE_E_CORRUPT);

    for (unsigned change = 1; change <= UINT8_MAX; change++) {
        const int rc = unpack(sizeof block, (size_t)_i, (uint8_t)change, &b);
        ck_assert(rc == BASE_OK || rc == BASE_E_CORRUPT);
        lsmi_block_unpin(b);
    }
}
