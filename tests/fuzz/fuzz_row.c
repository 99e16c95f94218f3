/* Fuzz target: two rows to merge, or a mutation. Rows that pass validation must merge, purge and
 * yield statistics without BASE_E_CORRUPT, and the results must pass validation too. Invalid rows
 * must not cause a crash. */
#include "model/row/merge.h"
#include "model/row/mutation.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void require(bool holds)
{
    if (!holds)
        abort();
}

static void fuzz_rows(struct base_slice a, struct base_slice b)
{
    struct base_slice rows[2] = {a, b};
    struct base_buf out, purged;
    struct model_row_stats stats = MODEL_ROW_STATS_INIT;
    bool ok = model_row_check(a) && model_row_check(b);
    base_buf_init(&out, 1 << 24);
    base_buf_init(&purged, 1 << 24);
    int rc = model_row_merge(rows, 2, MODEL_DELETION_NONE, &out);
    require(!ok || rc == BASE_OK);
    require(!model_row_check(a) || model_row_stats(a, &stats));
    if (rc == BASE_OK && out.len) {
        struct model_purge purge = {.now_s = 1000, .gc_before_s = 500, .purgeable_ts = INT64_MAX};
        bool changed, live;
        require(!ok || model_row_check(base_buf_view(&out)));
        rc = model_row_purge(base_buf_view(&out), &purge, &purged, &changed, &live);
        require(rc == BASE_OK);
        require(!ok || purged.len == 0 || model_row_check(base_buf_view(&purged)));
    }
    base_buf_fini(&out);
    base_buf_fini(&purged);
}

static void fuzz_mutation(struct base_slice bytes)
{
    struct base_reader in = base_reader(bytes);
    struct model_mutation m;
    while (model_mutation_decode(&in, &m)) {
        bool ok = model_mutation_check(&m);
        struct base_slice ckey, row;
        struct model_range_deletion range;
        for (uint64_t i = 0; i < m.range_count; i++)
            require(model_mutation_next_range(&m.ranges, &range));
        for (uint64_t i = 0; i < m.row_count; i++) {
            require(model_mutation_next_row(&m.rows, &ckey, &row));
            if (ok)
                fuzz_rows(row, row);
        }
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    if (size < 1)
        return 0;
    if (data[0] == 0xff) {
        fuzz_mutation(base_slice(data + 1, size - 1));
    } else { /* The first byte is the length of the first row. */
        size_t first = data[0] < size - 1 ? data[0] : size - 1;
        fuzz_rows(base_slice(data + 1, first), base_slice(data + 1 + first, size - 1 - first));
    }
    return 0;
}
