/* Fails each allocation of an SSTable write, read, verification and compaction in turn. Running out
 * of memory must not leak, crash the host process, or make an incomplete read appear complete.
 * Leaks are detected under AddressSanitizer.
 *
 * The test uses real files in the working directory, because the simulated disk cannot tolerate
 * allocation failures. */
#include <stdio.h>
#include <unistd.h>

#include "base/compress.h"
#include "base/fs.h"
#include "lsm/compaction/compaction.h"
#include "lsm/lsm.h"
#include "lsm/sstable/format.h"
#include "model/row/read.h"
#include "node/os/os.h"
#include "tests/lib/alloc_fault.h"
#include "tests/lib/ck.h"
#include "tests/unit/lsm/sstable/sst_lib.h"

static char dir[64], in_path[96], out_path[96];

static void setup(void)
{
    snprintf(dir, sizeof dir, "sst_alloc_%ld", (long)getpid());
    snprintf(in_path, sizeof in_path, "%s/in.sst", dir);
    snprintf(out_path, sizeof out_path, "%s/out.sst", dir);
    ck_assert_int_eq(base_fs_mkdir(node_posix_fs(), dir, NULL), BASE_OK);
}

static void teardown(void)
{
    (void)base_fs_remove(node_posix_fs(), in_path, NULL);
    (void)base_fs_remove(node_posix_fs(), out_path, NULL);
    (void)base_fs_rmdir(node_posix_fs(), dir, NULL);
}

static const struct sst_model_shape shape = {.partitions = 30,
                                             .items_max = 60,
                                             .value_max = 60,
                                             .components = 2,
                                             .marker_percent = 20,
                                             .static_percent = 50,
                                             .deletion_percent = 20,
                                             .wide_first = true};

static enum model_columnar_use columnar;

static struct lsmi_sst_params small_params(const char *path)
{
    struct lsmi_sst_params params = test_params(node_posix_fs(), path);
    params.block_size = 400;
    params.columnar = columnar;
    return params;
}

static int write_model(const struct model *m, const char *path, struct base_err *err)
{
    struct lsmi_sst_params params = small_params(path);
    struct lsmi_sst_writer *w;
    struct lsm_sstable_info info;
    int rc = lsmi_sst_writer_open(&params, &w, err);
    if (rc)
        return rc;
    for (size_t i = 0; i < m->count && !rc; i++) {
        const struct sst_model_partition *p = &m->partitions[i];
        struct model_partition head = {p->pkey, p->deletion, p->static_row};
        rc = lsmi_sst_writer_partition(w, &head, err);
        for (size_t j = 0; j < p->item_count && !rc; j++)
            rc = lsmi_sst_writer_item(w, &p->items[j], err);
    }
    if (!rc)
        rc = lsmi_sst_writer_finish(w, &info, err);
    if (rc)
        lsmi_sst_writer_abort(w);
    return rc;
}

/* Counts the rows and markers of all partitions, forwards and backwards, through a small cache. */
static int read_all(const char *path, uint64_t *count, struct base_err *err)
{
    struct lsmi_cache *cache = lsmi_cache_new(30000);
    struct lsm_sstable *sst = NULL;
    struct lsmi_sst_source src = {0};
    struct model_read cmd = MODEL_READ_INIT;
    cmd.slices = slices_whole;
    *count = 0;
    int rc = cache ? lsmi_sst_open(node_posix_fs(), path, cache, &sst, err) : BASE_E_NOMEM;
    for (int i = 0; i < 2 && !rc; i++) {
        struct model_partition p;
        struct model_item item;
        cmd.reversed = i;
        (void)lsmi_sst_may_contain(sst, sst->pkey_min);
        rc = lsmi_sst_source_init(&src, sst, &cmd, err);
        if (rc)
            break;
        while (!(rc = src.source.ops->partition(&src.source, &p, err)) && p.pkey.len)
            while (!(rc = src.source.ops->next(&src.source, &item, err)) &&
                   item.kind != MODEL_ITEM_END)
                ++*count;
        src.source.ops->close(&src.source);
    }
    if (!rc)
        rc = lsm_sstable_verify(sst, NULL, err);
    lsmi_sst_source_fini(&src);
    lsmi_sst_release(sst);
    lsmi_cache_free(cache);
    return rc;
}

static int compact(const char *from, const char *to, struct base_err *err)
{
    struct lsm_sstable *sst;
    struct lsmi_compaction *c = NULL;
    struct lsm_sstable_info info;
    int rc = lsmi_sst_open(node_posix_fs(), from, NULL, &sst, err);
    if (rc)
        return rc;
    struct lsm_sstable *inputs[] = {sst, sst};
    struct lsmi_compaction_config config = {.out = small_params(to),
                                            .inputs = inputs,
                                            .input_count = 2,
                                            .now_s = 10,
                                            .gc_before_s = INT64_MIN};
    rc = lsmi_compaction_open(&config, &c, err);
    for (bool done = false; !rc && !done;)
        rc = lsmi_compaction_step(c, 4000, &done, &info, err);
    lsmi_compaction_close(c);
    lsmi_sst_release(sst);
    return rc;
}

static bool exists(const char *path)
{
    return access(path, F_OK) == 0;
}

TEST_GROUP(.setup = setup, .teardown = teardown, .timeout_s = 120);

TEST_LOOP(every_allocation_may_fail, 0, 2)
{
    struct rng rng = rng_seeded(4);
    struct model m;
    struct base_err err;
    uint64_t expected, count;
    columnar = _i ? MODEL_COLUMNAR_ALWAYS : MODEL_COLUMNAR_NEVER;
    struct sst_model_shape chosen = shape;
    chosen.partitions = _i ? 2 : shape.partitions; /* each columnar block takes allocations */
    sst_model_make(&m, &rng, &chosen);
    ck_ok(write_model(&m, in_path, &err), err);
    ck_ok(read_all(in_path, &expected, &err), err);
    bool more = true;
    for (uint64_t k = 0; more; k++) {
        more = false;
        alloc_fault_set(k, 1);
        int rc = write_model(&m, out_path, &err);
        bool hit = alloc_fault_clear();
        more |= hit;
        ck_assert_msg(rc == BASE_OK || (hit && rc == BASE_E_NOMEM), "write, allocation %llu: %d %s",
                      (unsigned long long)k, rc, err.text);
        ck_assert_int_eq(exists(out_path), rc == BASE_OK);
        if (rc == BASE_OK)
            ck_ok(base_fs_remove(node_posix_fs(), out_path, &err), err);

        alloc_fault_set(k, 1);
        rc = read_all(in_path, &count, &err);
        hit = alloc_fault_clear();
        more |= hit;
        ck_assert_msg(rc == BASE_OK ? count == expected : hit && rc == BASE_E_NOMEM,
                      "read, allocation %llu: %d %s", (unsigned long long)k, rc, err.text);

        alloc_fault_set(k, 1);
        rc = compact(in_path, out_path, &err);
        hit = alloc_fault_clear();
        more |= hit;
        ck_assert_msg(rc == BASE_OK || (hit && rc == BASE_E_NOMEM),
                      "compaction, allocation %llu: %d %s", (unsigned long long)k, rc, err.text);
        ck_assert_int_eq(exists(out_path), rc == BASE_OK);
        if (rc == BASE_OK)
            ck_ok(base_fs_remove(node_posix_fs(), out_path, &err), err);
    }
    sst_model_free(&m);
}
