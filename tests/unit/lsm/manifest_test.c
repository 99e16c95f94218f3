/* Tests the manifest. A crash between two edits must not leave it listing a missing file or
 * omitting an existing one, and a corrupt manifest must not silently lose SSTables. */
#include <stdio.h>

#include "base/checksum.h"
#include "base/fs.h"
#include "lsm/core/record.h"
#include "lsm/manifest/manifest.h"
#include "tests/lib/ck.h"
#include "tests/lib/rng.h"
#include "tests/lib/sim_fs.h"
#include "tests/lib/sim_random.h"

static struct sim_random sim_random;

static int open_manifest(struct sim_fs *fs, struct lsmi_manifest *m, struct base_err *err)
{
    return lsmi_manifest_open(sim_fs_port(fs), &sim_random.base, "dir", m, err);
}

static struct sim_fs *fs_new(uint64_t seed)
{
    struct base_err err;
    struct sim_fs *fs = sim_fs_new(seed);
    ck_ok(base_fs_mkdir(sim_fs_port(fs), "dir", &err), err);
    ck_ok(base_fs_sync_dir(sim_fs_port(fs), ".", &err), err);
    return fs;
}

/* Builds edit number `n`. The state after the first n edits depends only on n. */
static void edit_of(uint64_t n, struct base_buf *edit)
{
    struct lsmi_manifest_sstable sstable = {
        .id = n + 1, .file_size = n * 10, .table_id = {{(uint8_t)(n % 3 + 1)}}};
    lsmi_edit_add(edit, &sstable);
    if (n >= 5)
        lsmi_edit_remove(edit, n - 4);
    lsmi_edit_flushed(edit, sstable.table_id, n * 100);
    lsmi_edit_log_low(edit, n * 50);
}

static int commit(struct lsmi_manifest *m, uint64_t n, struct base_err *err)
{
    struct base_buf edit;
    base_buf_init(&edit, 4096);
    edit_of(n, &edit);
    int rc = lsmi_manifest_commit(m, base_buf_view(&edit), err);
    base_buf_fini(&edit);
    return rc;
}

/* Returns the number of edits that `m` reflects, and asserts that its state matches exactly
 * those. */
static uint64_t edits_in(const struct lsmi_manifest *m)
{
    if (m->sstable_count == 0)
        return 0;
    uint64_t n = m->sstables[m->sstable_count - 1].id;
    ck_assert_uint_eq(m->sstable_count, n < 5 ? n : 5);
    for (size_t i = 0; i < m->sstable_count; i++) {
        uint64_t id = n - m->sstable_count + 1 + i;
        const struct lsmi_manifest_sstable *sstable = lsmi_manifest_find(m, id);
        ck_assert_ptr_eq(sstable, &m->sstables[i]);
        ck_assert_uint_eq(sstable->file_size, (id - 1) * 10);
        ck_assert_uint_eq(sstable->table_id.bytes[0], (id - 1) % 3 + 1);
    }
    ck_assert_uint_eq(m->next_id, n + 1);
    ck_assert_uint_eq(m->log_low, (n - 1) * 50);
    ck_assert_uint_eq(lsmi_manifest_flushed_upto(m, m->sstables[m->sstable_count - 1].table_id),
                      (n - 1) * 100);
    return n;
}

TEST_GROUP(.timeout_s = 120);

TEST(memory_depends_on_the_number_of_changes_and_not_on_their_size)
{
    enum { RANGES = 1000 };
    struct base_err err;
    struct lsmi_manifest m;
    struct sim_fs *fs = fs_new(1);
    ck_ok(open_manifest(fs, &m, &err), err);
    ck_ok(commit(&m, 0, &err), err);

    struct lsm_token_range ranges[RANGES];
    for (int64_t i = 0; i < RANGES; i++)
        ranges[i] = (struct lsm_token_range){.after = 2 * i, .upto = 2 * i + 1};

    struct base_buf edit;
    base_buf_init(&edit, 1 << 20);
    lsmi_edit_repaired(&edit, 1, 1, ranges, RANGES);
    ck_ok(lsmi_manifest_commit(&m, base_buf_view(&edit), &err), err);
    ck_assert_uint_lt(m.sstable_cap + m.table_cap + m.fence_cap, RANGES);

    base_buf_fini(&edit);
    lsmi_manifest_close(&m);
    sim_fs_free(fs);
}

TEST(test_edits)
{
    struct base_err err;
    struct lsmi_manifest m;
    struct sim_fs *fs = fs_new(1);
    uint64_t n = 0;
    for (int life = 0; life < 5; life++) {
        ck_ok(open_manifest(fs, &m, &err), err);
        ck_assert_uint_eq(edits_in(&m), n);
        for (int i = 0; i < 700; i++)
            ck_ok(commit(&m, n++, &err), err);
        lsmi_manifest_close(&m);
    }
    ck_ok(open_manifest(fs, &m, &err), err);
    ck_assert_uint_gt(m.number, 1); /* the manifest has been rewritten */
    ck_assert_uint_lt(m.offset, 1 << 18);
    struct base_buf edit;
    base_buf_init(&edit, 4096);
    lsmi_edit_drop(&edit, (struct base_uuid){{1}});
    ck_ok(lsmi_manifest_commit(&m, base_buf_view(&edit), &err), err);
    base_buf_fini(&edit);
    for (size_t i = 0; i < m.sstable_count; i++)
        ck_assert_uint_ne(m.sstables[i].table_id.bytes[0], 1);
    ck_assert_uint_eq(lsmi_manifest_flushed_upto(&m, (struct base_uuid){{1}}), 0);
    lsmi_manifest_close(&m);
    sim_fs_free(fs);
}

/* Injects a power failure or an error at operation `k`. Committed edits must survive, and the edit
 * in progress must be atomic. Returns true if the fault was triggered. */
static bool fault_round(uint64_t k, bool power)
{
    struct base_err err;
    struct lsmi_manifest m;
    struct sim_fs *fs = fs_new(k);
    if (power)
        sim_fs_cut_power(fs, SIM_FS_CHANGING, k);
    else
        sim_fs_fail(fs, SIM_FS_ANY, k, 1, k % 2 ? BASE_E_IO : BASE_E_NOSPACE);
    uint64_t n = 0;
    bool hit = false;
    for (int life = 0; life < 3; life++) {
        if (open_manifest(fs, &m, &err) != BASE_OK) {
            hit = true;
            if (power)
                break;
            sim_fs_clear_faults(fs);
            ck_ok(open_manifest(fs, &m, &err), err);
        }
        ck_assert_uint_eq(edits_in(&m), n);
        for (int i = 0; i < 8; i++) {
            if (commit(&m, n, &err) == BASE_OK) {
                n++;
                continue;
            }
            hit = true;
            ck_assert_uint_eq(edits_in(&m), n);
            if (power)
                break;
            sim_fs_clear_faults(fs);
            ck_ok(commit(&m, n++, &err), err); /* retry the edit, as the store does */
        }
        lsmi_manifest_close(&m);
        if (power && hit)
            break;
    }
    if (power) {
        hit = sim_fs_is_off(fs);
        sim_fs_power_off(fs);
        sim_fs_crash(fs);
    } else {
        hit = sim_fs_clear_faults(fs) > 0 || hit;
    }
    ck_ok(open_manifest(fs, &m, &err), err);
    uint64_t now = edits_in(&m);
    ck_assert_msg(now == n || (power && now == n + 1), "k %d: %d edits, %d committed", (int)k,
                  (int)now, (int)n);
    ck_ok(commit(&m, now, &err), err);
    lsmi_manifest_close(&m);
    ck_ok(open_manifest(fs, &m, &err), err);
    ck_assert_uint_eq(edits_in(&m), now + 1);
    lsmi_manifest_close(&m);
    sim_fs_free(fs);
    return hit;
}

TEST_LOOP(test_faults, 0, 2)
{
    uint64_t k = 0;
    while (fault_round(k, _i))
        k++;
    ck_assert_uint_gt(k, 60);
}

/* Appends a record of an unknown `kind` to the manifest. */
static void put_record(struct sim_fs *fs, uint32_t kind)
{
    struct base_err err;
    struct lsmi_manifest m;
    uint8_t record[48] = {0};
    char path[64];
    struct base_file *file;
    memcpy(record + LSMI_RECORD_HEADER, "\x06wishes", 7);
    ck_ok(open_manifest(fs, &m, &err), err);
    lsmi_record_seal(record, 7, kind, 1, m.synced, m.seed, m.offset);
    snprintf(path, sizeof path, "dir/MANIFEST-%010llu", (unsigned long long)m.number);
    ck_ok(base_fs_open(sim_fs_port(fs), path, BASE_OPEN_WRITE, &file, &err), err);
    ck_ok(base_file_write(file, m.offset, record, lsmi_record_size(7), &err), err);
    base_file_close(file);
    lsmi_manifest_close(&m);
}

TEST(test_unknown_record_kinds)
{
    struct base_err err;
    struct sim_fs *fs = fs_new(8);
    struct lsmi_manifest m;
    ck_ok(open_manifest(fs, &m, &err), err);
    ck_ok(commit(&m, 0, &err), err);
    lsmi_manifest_close(&m);
    put_record(fs,
               LSM_RECORD_REQUIRES_FEATURE - 1); /* skipped; later edits are appended after it */
    ck_ok(open_manifest(fs, &m, &err), err);
    ck_assert_uint_eq(edits_in(&m), 1);
    ck_ok(commit(&m, 1, &err), err);
    lsmi_manifest_close(&m);
    ck_ok(open_manifest(fs, &m, &err), err);
    ck_assert_uint_eq(edits_in(&m), 2);
    lsmi_manifest_close(&m);
    put_record(fs, LSM_RECORD_REQUIRES_FEATURE);
    ck_fails(open_manifest(fs, &m, &err), BASE_E_VERSION, err);
    ck_assert_msg(strstr(err.text, "MANIFEST-") && strstr(err.text, "requires wishes; upgrade"),
                  "%s", err.text);
    lsmi_manifest_close(&m);
    sim_fs_free(fs);
}

TEST(test_flip)
{
    struct base_err err;
    struct lsmi_manifest m;
    struct sim_fs *whole = fs_new(3);
    ck_ok(open_manifest(whole, &m, &err), err);
    for (uint64_t n = 0; n < 10; n++)
        ck_ok(commit(&m, n, &err), err);
    lsmi_manifest_close(&m);
    static const char *const paths[] = {"dir/CURRENT", "dir/MANIFEST-0000000001"};
    for (size_t f = 0; f < BASE_COUNT(paths); f++) {
        size_t size = sim_fs_bytes(whole, paths[f]).len, refused = 0;
        ck_assert_uint_gt(size, 0);
        for (size_t bit = 0; bit < size * 8; bit++) {
            struct sim_fs *fs = sim_fs_clone(whole, bit);
            ck_assert(sim_fs_flip(fs, paths[f], bit / 8, (unsigned)(bit % 8)));
            int rc = open_manifest(fs, &m, &err);
            if (rc == BASE_OK) {
                ck_assert_uint_eq(edits_in(&m), 10);
                lsmi_manifest_close(&m);
            } else {
                ck_assert_msg(rc == BASE_E_CORRUPT || rc == BASE_E_VERSION, "bit %zu: %s", bit,
                              err.text);
                ck_assert_ptr_nonnull(strstr(err.text, paths[f]));
                refused++;
            }
            sim_fs_free(fs);
        }
        /* Every flip is detected, except in the gap after the header, the padding and the end
         * mark. */
        ck_assert_uint_gt(refused, size * 8 * 8 / 10);
    }
    sim_fs_free(whole);
}

/* A manifest of the previous format version is upgraded, and unknown tags from a later version are
 * skipped. */
TEST(test_versions)
{
    static const struct lsm_token_range tokens[] = {{-5, 5}, {7, 9}};
    struct base_err err;
    struct lsmi_manifest m;
    struct base_file *file;
    struct base_buf edit;
    struct sim_fs *fs = fs_new(2);
    struct base_fs *port = sim_fs_port(fs);
    uint8_t header[32];
    char path[64];
    size_t len;
    ck_ok(open_manifest(fs, &m, &err), err);
    for (uint64_t n = 0; n < 3; n++)
        ck_ok(commit(&m, n, &err), err);
    uint64_t number = m.number;
    lsmi_manifest_close(&m);
    snprintf(path, sizeof path, "dir/MANIFEST-%010llu", (unsigned long long)number);
    ck_ok(base_fs_open(port, path, BASE_OPEN_READ | BASE_OPEN_WRITE, &file, &err), err);
    ck_ok(base_file_read(file, 0, header, sizeof header, &len, &err), err);
    ck_assert_uint_eq(base_get_le32(header + 8), 2);
    base_put_le32(header + 8, 1);
    base_put_le64(header + 24, base_checksum_seeded(header, 24, number));
    ck_ok(base_file_write(file, 0, header, sizeof header, &err), err);
    base_file_close(file);
    ck_ok(open_manifest(fs, &m, &err), err);
    ck_assert_uint_eq(edits_in(&m), 3);
    base_buf_init(&edit, 4096);
    lsmi_edit_repaired(&edit, 2, 1000, tokens, 2);
    ck_assert_int_eq(base_buf_put(&edit, "\x63\x07\x03new", 6), BASE_OK); /* tag 99 */
    ck_ok(lsmi_manifest_commit(&m, base_buf_view(&edit), &err), err);
    base_buf_fini(&edit);
    ck_assert_uint_gt(m.number, number); /* the edit went to a new file */
    for (int life = 0; life < 2; life++) {
        const struct lsmi_repaired *repaired = lsmi_manifest_find(&m, 2)->repaired;
        ck_assert(repaired && repaired->count == 2 && repaired->at_s == 1000);
        ck_assert_mem_eq(repaired->tokens, tokens, sizeof tokens);
        ck_assert(!lsmi_manifest_find(&m, 1)->repaired);
        lsmi_manifest_close(&m);
        ck_ok(open_manifest(fs, &m, &err), err);
    }
    lsmi_manifest_close(&m);
    sim_fs_free(fs);
}

int main(int argc, char **argv)
{
    sim_random_init(&sim_random, 1);
    return ck_main(argc > 1 ? argv[1] : NULL);
}
