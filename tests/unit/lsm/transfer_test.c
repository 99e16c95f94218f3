/* Tests streaming of whole SSTable blocks between stores (lsm_export_*, lsm_import_*). A committed
 * import must survive a power failure, and an unfinished one must leave no files. Rows of a
 * truncated or dropped table must not reappear, and compaction on the sender must not remove files
 * that are being exported. */
#include <math.h>
#include <stdio.h>

#include "lsm/lsm.h"
#include "model/row/mutation.h"
#include "model/type/key.h"
#include "tests/lib/ck.h"
#include "tests/unit/lsm/store_tables.h"

enum { KEYS = 600 };
static const struct lsm_token_range half = {-1, INT64_MAX}, everything = {INT64_MIN, INT64_MAX};

static const char *value_of(uint64_t key)
{
    static char text[100];
    snprintf(text, sizeof text, "value %llu of some length, so that there are some blocks of them",
             (unsigned long long)key);
    return text;
}

/* Opens the store and fills two SSTables and a memtable. */
static void fill(struct store_tables *w)
{
    store_tables_open(w);
    for (uint64_t k = 0; k < KEYS; k++) {
        store_put(w, k, 10, value_of(k));
        if (k == KEYS / 3 || k == KEYS / 2)
            ck_ok(lsm_flush(w->s.store, w->table, NULL, &w->s.err), w->s.err);
    }
    for (uint64_t k = 0; k < KEYS; k += 10)
        store_put(w, k, 20, NULL);
}

/* Transfers all pieces of an export to an import. Returns the importer's error, if any. */
static int carry(struct store_tables *from, uint64_t export, struct store_tables *to,
                 uint64_t import, struct base_err *err)
{
    struct base_buf piece, place, next;
    base_buf_init(&piece, 1 << 24);
    base_buf_init(&place, 1 << 20);
    base_buf_init(&next, 1 << 20);
    int rc = BASE_OK;
    do {
        base_buf_reset(&piece);
        ck_ok(lsm_export_read(from->s.store, export, base_buf_view(&place), 5000, &piece, &next,
                              &from->s.err),
              from->s.err);
        rc = lsm_import_add_piece(to->s.store, import, base_buf_view(&piece), err);
        struct base_buf swap = place;
        place = next;
        next = swap;
    } while (rc == BASE_OK && place.len);
    base_buf_fini(&piece);
    base_buf_fini(&place);
    base_buf_fini(&next);
    return rc;
}

static uint64_t open_export(struct store_tables *w, const struct lsm_token_range *tokens)
{
    struct lsm_export_info info;
    ck_ok(lsm_export_open(w->s.store, STORE_T1, tokens, 1, NULL, &info, &w->s.err), w->s.err);
    ck_assert_uint_gt(info.files, 0);
    ck_assert_uint_gt(info.size_bytes, 0);
    return info.number;
}

/* Imports all tokens of `from` into `to` and commits. Returns the importer's first error, after
 * which *import is still open. */
static int transfer(struct store_tables *from, struct store_tables *to, uint64_t *import)
{
    uint64_t export = open_export(from, &everything);
    int rc = lsm_import_open(to->s.store, STORE_T1, &everything, 1, import, &to->s.err);
    if (rc == BASE_OK)
        rc = carry(from, export, to, *import, &to->s.err);
    if (rc == BASE_OK)
        rc = lsm_import_commit(to->s.store, *import, 0, &to->s.err);
    lsm_export_close(from->s.store, export);
    return rc;
}

/* Checks that the store holds exactly the rows that fill() leaves. */
static void expect_filled(struct store_tables *w)
{
    ck_assert_uint_eq(store_count(w, w->table), KEYS - KEYS / 10);
    for (uint64_t k = 0; k < KEYS; k++)
        ck_assert_str_eq(store_get(w, k), k % 10 ? value_of(k) : "");
}

static void count_sstable_file(void *ctx, const char *path, uint64_t size)
{
    (void)size;
    *(uint64_t *)ctx += strstr(path, ".sst") != NULL;
}

/* Checks that every SSTable file on the disk is a live SSTable of the table. */
static void expect_no_stray_files(struct store_tables *w)
{
    uint64_t files = 0;
    sim_fs_walk(w->s.fs, count_sstable_file, &files);
    ck_assert_uint_eq(files, store_sstables(w));
}

TEST_GROUP(.timeout_s = 120);

TEST_LOOP(test_range_is_transferred, 0, 2)
{
    struct store_tables a, b;
    uint64_t import;
    store_tables_init(&a, 1);
    store_tables_init(&b, 2);
    fill(&a);
    store_tables_open(&b);
    store_put(&b, 5, 30, "newer");
    const struct lsm_token_range *tokens = _i ? &everything : &half;
    uint64_t export = open_export(&a, tokens);
    const size_t expected = store_count_of(&a, a.table, tokens->after, tokens->upto);
    /* Compactions and writes on the sender do not affect the open export. */
    ck_ok(lsm_compact(a.s.store, a.table, NULL, &a.s.err), a.s.err);
    store_put(&a, 9999, 1, "too late");
    ck_ok(lsm_import_open(b.s.store, STORE_T1, tokens, 1, &import, &b.s.err), b.s.err);
    ck_ok(carry(&a, export, &b, import, &b.s.err), b.s.err);
    ck_assert_uint_eq(store_count(&b, b.table), 1);
    ck_ok(lsm_import_commit(b.s.store, import, 0, &b.s.err), b.s.err);
    ck_fails(lsm_import_commit(b.s.store, import, 0, &b.s.err), BASE_E_NOTFOUND, b.s.err);
    lsm_export_close(a.s.store, export);
    struct base_buf none;
    base_buf_init(&none, 100);
    ck_fails(lsm_export_read(a.s.store, export, (struct base_slice){0}, 1, &none, &none, &a.s.err),
             BASE_E_NOTFOUND, a.s.err);
    for (int round = 0; round < 3; round++) {
        size_t count = store_count_of(&b, b.table, tokens->after, tokens->upto);
        ck_assert_uint_eq(count, expected);
        ck_assert_uint_le(store_count(&b, b.table), count + 1);
        ck_assert_str_eq(store_get(&b, 5), "newer");
        ck_assert_str_eq(store_get(&b, 9999), "");
        for (uint64_t k = 0; k < KEYS; k++)
            if (k != 5 && *store_get(&b, k))
                ck_assert_str_eq(store_get(&b, k), k % 10 ? value_of(k) : "");
        if (round == 0) {
            ck_ok(lsm_sync(b.s.store, &b.s.err), b.s.err);
            store_tables_die(&b, true);
            store_tables_open(&b);
        } else if (round == 1) {
            ck_ok(lsm_compact(b.s.store, b.table, NULL, &b.s.err), b.s.err);
        }
    }
    store_tables_close(&a, 0);
    store_tables_close(&b, 0);
    store_tables_fini(&a);
    store_tables_fini(&b);
}

/* A receiver may repeat a request after the source has restarted and opened other exports. */
TEST(test_export_number_is_not_reused_after_restart)
{
    struct store_tables a;
    store_tables_init(&a, 1);
    fill(&a);
    const uint64_t before = open_export(&a, &half);
    store_tables_die(&a, false);
    sim_clock_advance(&a.s.clock, 1000000);
    sim_clock_jump_wall(&a.s.clock, -1000); /* the restarted node sees the same wall time */
    store_tables_open(&a);
    ck_assert_uint_ne(open_export(&a, &everything), before);
    store_tables_close(&a, 0);
    store_tables_fini(&a);
}

/* Cuts the importer's power at disk modification number `cut`. The import must be atomic and leave
 * no stray file. Returns true if the cut was reached. */
static bool cut_round(uint64_t cut, struct store_tables *a)
{
    struct store_tables b;
    uint64_t import = 0;
    store_tables_init(&b, cut + 1);
    store_tables_open(&b);
    sim_fs_cut_power(b.s.fs, SIM_FS_CHANGING, cut);
    int rc = transfer(a, &b, &import);
    bool off = sim_fs_is_off(b.s.fs);
    ck_assert(rc == BASE_OK || off);
    store_tables_die(&b, true);
    store_tables_open(&b);
    if (rc == BASE_OK || store_count(&b, b.table) > 0)
        expect_filled(&b);
    expect_no_stray_files(&b);
    store_tables_close(&b, 0);
    store_tables_fini(&b);
    return off;
}

TEST(test_power_cut)
{
    struct store_tables a;
    uint64_t cut = 0;
    store_tables_init(&a, 1);
    fill(&a);
    while (cut_round(cut, &a))
        cut++;
    ck_assert_uint_gt(cut, 5);
    store_tables_close(&a, 0);
    store_tables_fini(&a);
}

/* Fails the importer's disk operation number `at` with `code`. The error must be reported, a retry
 * must succeed, and no stray file may remain. Counts reported errors in *reported. Returns true if
 * the operation was reached. */
static bool fault_round(uint64_t at, int code, struct store_tables *a, uint64_t *reported)
{
    const unsigned ops = SIM_FS_CREATE | SIM_FS_WRITE | SIM_FS_SYNC | SIM_FS_SYNC_DIR;
    struct store_tables b;
    uint64_t import;
    store_tables_init(&b, at + 1);
    store_tables_open(&b);
    const uint64_t before = sim_fs_count(b.s.fs, ops);
    sim_fs_fail(b.s.fs, ops, at, 1, code);
    int rc = transfer(a, &b, &import);
    const bool reached = sim_fs_count(b.s.fs, ops) - before > at;
    sim_fs_clear_faults(b.s.fs);
    if (rc != BASE_OK) {
        ck_assert(reached);
        ck_assert_int_eq(rc, code);
        ++*reported;
        ck_assert_uint_eq(store_count(&b, b.table), 0);
        /* A failed manifest edit can be retried. An import with an incomplete file starts over. */
        rc = lsm_import_commit(b.s.store, import, 0, &b.s.err);
        if (rc != BASE_OK) {
            ck_assert_int_eq(rc, BASE_E_INVALID);
            lsm_import_close(b.s.store, import);
            expect_no_stray_files(&b);
            ck_ok(transfer(a, &b, &import), b.s.err);
        }
    }
    expect_filled(&b);
    expect_no_stray_files(&b);
    store_tables_die(&b, true);
    store_tables_open(&b);
    expect_filled(&b);
    store_tables_close(&b, 0);
    store_tables_fini(&b);
    return reached;
}

TEST_LOOP(test_disk_fails, 0, 2)
{
    struct store_tables a;
    uint64_t at = 0, reported = 0;
    store_tables_init(&a, 1);
    fill(&a);
    while (fault_round(at, _i ? BASE_E_NOSPACE : BASE_E_IO, &a, &reported))
        at++;
    ck_assert_uint_gt(reported, 5);
    /* Only the last write, which follows the sync of the manifest edit, may fail unreported. */
    ck_assert_uint_ge(reported + 1, at);
    store_tables_close(&a, 0);
    store_tables_fini(&a);
}

/* TRUNCATE and DROP during a transfer. */
TEST(test_truncated_and_dropped)
{
    struct store_tables a, b;
    uint64_t import;
    store_tables_init(&a, 1);
    store_tables_init(&b, 2);
    fill(&a);
    store_tables_open(&b);
    uint64_t export = open_export(&a, &everything);
    ck_ok(lsm_import_open(b.s.store, STORE_T1, &everything, 1, &import, &b.s.err), b.s.err);
    ck_ok(carry(&a, export, &b, import, &b.s.err), b.s.err);
    lsm_table_set_truncated_epoch(b.table, 2);
    ck_ok(lsm_table_truncate(b.table, &b.s.err), b.s.err);
    ck_fails(lsm_import_commit(b.s.store, import, 1, &b.s.err), BASE_E_STALE, b.s.err);
    lsm_import_close(b.s.store, import);
    ck_assert_uint_eq(store_count(&b, b.table), 0);
    expect_no_stray_files(&b);
    ck_ok(lsm_import_open(b.s.store, STORE_T1, &everything, 1, &import, &b.s.err), b.s.err);
    ck_ok(carry(&a, export, &b, import, &b.s.err), b.s.err);
    ck_ok(lsm_table_drop(a.s.store, a.table, &a.s.err), a.s.err);
    ck_ok(lsm_table_drop(b.s.store, b.table, &b.s.err), b.s.err);
    ck_fails(lsm_import_commit(b.s.store, import, 2, &b.s.err), BASE_E_NOTFOUND, b.s.err);
    /* The export of the dropped table remains readable. */
    struct base_buf piece, next;
    base_buf_init(&piece, 1 << 24);
    base_buf_init(&next, 1 << 20);
    ck_ok(lsm_export_read(a.s.store, export, (struct base_slice){0}, 1 << 20, &piece, &next,
                          &a.s.err),
          a.s.err);
    ck_assert_uint_gt(piece.len, 10000);
    base_buf_fini(&piece);
    base_buf_fini(&next);
    /* Closing a store also closes its open exports and imports. */
    store_tables_close(&a, 0);
    store_tables_close(&b, 0);
    store_tables_fini(&a);
    store_tables_fini(&b);
}
