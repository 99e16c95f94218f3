/* Fuzz target: an SSTable file, with checksums disabled. A file that passes verification must
 * contain well-formed rows and read without error in both directions, by full scan and by
 * partition, with and without large values. Any other file may return errors but must not cause a
 * crash. */
#include "lsm/lsm.h"
#include "lsm/sstable/format.h"
#include "model/row/read.h"
#include "model/row/row.h"
#include "model/row/span.h"
#include "tests/fuzz/checksum_off.h"
#include "tests/fuzz/fuzz_inspect.h"

static const struct model_range everything = {{NULL, 0}, {NULL, 0}};

/* Reads everything that `cmd` selects. `sound` is true if the file passed verification. */
static void walk(struct lsm_sstable *sst, const struct model_read *cmd, bool sound)
{
    struct lsmi_sst_source src = {0};
    struct model_partition partition;
    struct model_item item;
    struct base_err err = {0};
    int rc = lsmi_sst_source_init(&src, sst, cmd, NULL);
    require(!sound || rc == BASE_OK);
    if (rc != BASE_OK)
        return;
    struct model_source *source = &src.source;
    while (rc == BASE_OK && (rc = source->ops->partition(source, &partition, &err)) == BASE_OK &&
           partition.pkey.len) {
        require(!sound || !partition.static_row.len || model_row_check(partition.static_row));
        while ((rc = source->ops->next(source, &item, &err)) == BASE_OK &&
               item.kind != MODEL_ITEM_END)
            require(!sound || item.kind != MODEL_ITEM_ROW || model_row_check(item.row));
    }
    require(!sound || rc == BASE_OK);
    source->ops->close(source);
    lsmi_sst_source_fini(&src);
}

/* Alternates between spans and single partitions until the merge ends or fails. */
static int read_spans(struct model_source *merge)
{
    struct base_slice values[MODEL_SPAN_ROWS_MAX];
    struct model_partition partition;
    struct model_span span;
    struct base_err err = {0};
    do {
        BASE_TRY(merge->ops->span(merge, MODEL_SPAN_ROWS_MAX, &span, &err));
        for (uint16_t i = 0; i < span.count; i++)
            for (uint32_t column = 2; column < 16; column += 3)
                BASE_TRY(model_span_get_cells(&span, column, &i, 1, values));
        BASE_TRY(merge->ops->partition(merge, &partition, &err));
    } while (partition.pkey.len);
    return BASE_OK;
}

/* Merges one or two copies of the file in spans. */
static void walk_spans(struct lsm_sstable *sst, const struct model_read *cmd, size_t copies,
                       bool sound)
{
    struct lsmi_sst_source src[2] = {0};
    struct model_source *inputs[] = {&src[0].source, &src[1].source}, *merge;
    const struct model_merge_options options = {0};
    for (size_t i = 0; i < copies; i++)
        require(lsmi_sst_source_init(&src[i], sst, cmd, NULL) == BASE_OK);
    require(model_merge_open(inputs, copies, &options, &merge, NULL) == BASE_OK);
    require(read_spans(merge) == BASE_OK || !sound);
    merge->ops->close(merge);
    for (size_t i = 0; i < copies; i++)
        lsmi_sst_source_fini(&src[i]);
}

static void read_in_every_way(struct lsm_sstable *sst, bool sound)
{
    struct model_read cmd = MODEL_READ_INIT;
    cmd.slices = (struct model_slices){&everything, 1};
    cmd.columns = &(const uint32_t){1};
    cmd.column_count = 1;
    walk_spans(sst, &cmd, 1, sound);
    walk_spans(sst, &cmd, 2, sound);
    for (int i = 0; i < 12; i++) {
        const int way = i / 2;
        cmd.omits_values = i % 2;
        cmd.reversed = way % 2;
        cmd.pkey = way < 2 ? (struct base_slice){0} : way < 4 ? sst->pkey_min : sst->pkey_max;
        if (way < 2 || (cmd.pkey.len && lsmi_sst_may_contain(sst, cmd.pkey)))
            walk(sst, &cmd, sound);
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct sim_fs *disk = sim_fs_new(1);
    struct lsmi_cache *cache = lsmi_cache_new(1 << 20);
    struct lsm_sstable *sst;
    require(cache);
    put_file(sim_fs_port(disk), "t.sst", data, size);
    if (lsmi_sst_open(sim_fs_port(disk), "t.sst", cache, &sst, NULL) == BASE_OK) {
        read_in_every_way(sst, lsm_sstable_verify(sst, NULL, NULL) == BASE_OK);
        lsmi_sst_release(sst);
    }
    inspect_sstable(sim_fs_port(disk), "t.sst");
    lsmi_cache_free(cache);
    sim_fs_free(disk);
    return 0;
}
