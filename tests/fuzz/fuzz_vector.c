/* Fuzz target: the pages of a vector index. The input is a byte that selects the metric, and pages
 * with their lengths. They get valid checksums. A search must end, or report corruption. */
#include "lsm/vector/page.h"
#include "lsm/vector/vector.h"
#include "tests/lib/sim_fs.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static bool write_file(struct base_fs *fs, struct base_reader in)
{
    const struct lsmi_sst_params params = {
        .fs = fs, .path = "index", .table_name = "t", .block_size = 64, .bloom_fp_chance = 1};
    struct lsmi_sst_writer *writer;
    struct lsm_sstable_info info;
    struct base_slice page;
    int rc = lsmi_sst_writer_open(&params, &writer, NULL);
    for (uint32_t number = 0; rc == BASE_OK && base_get_bytes(&in, &page); number++)
        rc = lsmi_page_write(writer, number, page, NULL);
    if (rc == BASE_OK)
        rc = lsmi_sst_writer_finish(writer, &info, NULL);
    if (rc != BASE_OK)
        lsmi_sst_writer_abort(writer);
    return rc == BASE_OK;
}

static bool accepts(void *ctx, struct base_slice row_key)
{
    (void)ctx;
    return row_key.data[row_key.len - 1] % 4 != 0;
}

static void search(struct lsm_sstable *file, enum model_metric metric, size_t key_count_max)
{
    const struct model_nearest nearest = {metric, 2, (const float[]){3, 4}, 1, 25};
    const struct lsmi_vector_query query = {&nearest, &file, 1, accepts, NULL, false};
    struct lsmi_vector_search *s;
    struct lsmi_vector_candidate candidate;
    size_t key_count = 0;
    int rc = lsmi_vector_search_open(&query, &s, NULL);
    for (int pass = 0; rc == BASE_OK && pass < 2; pass += !candidate.row_key.len) {
        rc = lsmi_vector_search_next(s, pass ? INFINITY : 1, &candidate, NULL);
        key_count += candidate.row_key.len > 0;
        BASE_ASSERT(key_count <= key_count_max);
    }
    BASE_ASSERT(rc == BASE_OK || rc == BASE_E_CORRUPT);
    lsmi_vector_search_close(s);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct sim_fs *fs = sim_fs_new(1);
    struct lsm_sstable *file;
    if (size > 0 && write_file(sim_fs_port(fs), base_reader(base_slice(data + 1, size - 1))) &&
        lsmi_sst_open(sim_fs_port(fs), "index", NULL, &file, NULL) == BASE_OK) {
        search(file, (enum model_metric)(MODEL_METRIC_COSINE + data[0] % 3), size);
        lsmi_sst_release(file);
    }
    sim_fs_free(fs);
    return 0;
}
