/* Export of raw data blocks for streaming (runs.h). A run is a sequence of contiguous data blocks.
 * It is located through the index and read in a single call. Only the checksums are verified here,
 * so that corruption is detected by the store that holds the block. */
#include "lsm/core/table_desc.h"
#include "lsm/sstable/cursor.h"
#include "lsm/sstable/format.h"
#include "lsm/sstable/runs.h"
#include "model/type/key.h"

/* The blocks collected for a run so far. */
struct block_run {
    uint64_t offset, len, count; /* file offset, total bytes and number of the blocks */
    struct base_buf lens;        /* each block's length as a varint */
};

/* The reason that a run ends: its size limit, the end of the token range, or the end of the
 * file. */
enum stop_reason { RUN_FULL, RANGE_ENDS, FILE_ENDS };

/* Moves the cursor to the block at `position`. */
static int seek_to_position(struct lsmi_sst_cursor *c, const struct lsmi_run_position *position,
                            const struct lsm_token_range *span, struct base_err *err)
{
    uint8_t token[8];
    model_token_put(token, span->after + 1);
    struct base_slice key =
        position->key->len ? base_buf_view(position->key) : base_slice(token, sizeof token);
    return lsmi_cursor_seek(c, key, err);
}

/* Collects blocks into `run`, starting at the cursor and skipping blocks before the file offset
 * `exported_offset`. Stops when the run is full, the file ends or a block lies entirely after
 * `span`, and stores the reason in `stop_reason`. */
static int collect_blocks(struct lsmi_sst_cursor *c, const struct lsm_token_range *span,
                          uint64_t exported_offset, size_t size_max, struct block_run *run,
                          enum stop_reason *stop_reason, struct base_err *err)
{
    uint8_t token[8];
    struct base_slice end = {0};
    if (span->upto != INT64_MAX) {
        model_token_put(token, span->upto + 1);
        end = base_slice(token, sizeof token);
    }

    for (;;) {
        struct lsmi_sst_path_entry *leaf = &c->path[0];
        uint32_t at = leaf->at, i = at, count = leaf->block->keys.count;
        for (; i < count; i++) {
            uint64_t offset;
            uint32_t len;
            if (end.len && lsmi_index_compare(leaf->block, i, end) >= 0) {
                *stop_reason = RANGE_ENDS;
                return BASE_OK;
            }

            lsmi_index_child(leaf->block, i, &offset, &len);
            if (offset < exported_offset)
                continue;
            if (run->count && run->len + len > size_max)
                break;

            if (base_buf_put_varint(&run->lens, len) != BASE_OK)
                return base_err_no_memory(err, "export");
            run->offset = run->count ? run->offset : offset;
            run->len += len;
            run->count++;
        }

        *stop_reason = i < count ? RUN_FULL : FILE_ENDS;
        if (*stop_reason == RUN_FULL && i == at) /* the cursor is already on the next block */
            return BASE_OK;

        bool moved;
        leaf->at = i - 1;
        BASE_TRY(lsmi_cursor_move(c, 1, &moved, err));
        if (*stop_reason == RUN_FULL || !moved)
            return BASE_OK;
    }
}

/* Appends the run's header and its blocks, as read from the file, to `out`. Returns CORRUPT if a
 * checksum does not match. */
static int put_run(struct lsm_sstable *sst, uint64_t file, const struct block_run *run,
                   struct base_buf *out, struct base_err *err)
{
    base_buf_add_varint(out, file);
    base_buf_add_varint(out, sst->info.format_version);
    base_buf_add_le64(out, sst->footer.salt);
    base_buf_add_varint(out, run->offset);
    base_buf_add_varint(out, run->count);
    base_buf_add_varint(out, run->lens.len);
    base_buf_add_slice(out, base_buf_view(&run->lens));
    base_buf_add_varint(out, run->len);

    int rc = base_buf_end(out);
    if (rc == BASE_OK)
        rc = base_buf_reserve(out, run->len);
    if (rc != BASE_OK)
        return base_err_set(err, rc, "sstable %s: %llu bytes of data blocks: %s", sst->path,
                            (unsigned long long)run->len, base_err_describe(rc));

    BASE_TRY(lsmi_sst_read(sst, "data blocks", run->offset, out->data + out->len, run->len, err));
    struct base_reader lens = base_reader(base_buf_view(&run->lens));
    for (uint64_t at = 0, len; base_get_varint(&lens, &len); at += len) {
        struct lsmi_frame frame;
        const char *problem = lsmi_frame_open(base_slice(out->data + out->len + at, len),
                                              sst->footer.salt, run->offset + at, &frame);
        if (problem)
            return lsmi_sst_fail_corrupt(sst, "data block", run->offset + at, problem, err);
    }

    out->len += run->len;
    return BASE_OK;
}

/* Notifies the store that owns the SSTable of a corrupt block in `run`. put_run() reads all blocks
 * at once and does not know which keys the bad one holds. This function therefore reads the token
 * range again block by block through the cursor, which reports the tokens of the first block that
 * fails. */
static void report_corrupt_block(struct lsmi_sst_cursor *c, const struct lsm_token_range *span,
                                 const struct block_run *run, struct base_err *err)
{
    struct base_buf none = {0};
    bool moved = true;
    /* Bypass the block cache, whose intact copy of the block would hide the corruption on disk. */
    c->scan = true;
    int rc = seek_to_position(c, &(struct lsmi_run_position){.key = &none}, span, err);
    while (rc == BASE_OK && moved && c->data->offset + c->data->frame_len < run->offset + run->len)
        rc = lsmi_cursor_move(c, 1, &moved, err);
}

/* Appends at most one run to `out` and advances `position` past it. */
static int export_run(struct lsmi_sst_cursor *c, uint64_t file,
                      const struct lsm_token_range *tokens, size_t count, size_t size_max,
                      struct lsmi_run_position *position, struct base_buf *out,
                      struct base_err *err)
{
    struct block_run run = {0};
    enum stop_reason stop_reason = RUN_FULL;
    base_buf_init(&run.lens, (size_t)1 << 24);

    int rc = seek_to_position(c, position, &tokens[position->span], err);
    base_buf_reset(position->key);
    if (rc == BASE_OK)
        rc = collect_blocks(c, &tokens[position->span], position->upto, size_max, &run,
                            &stop_reason, err);

    if (rc == BASE_OK && run.count) {
        rc = put_run(c->sst, file, &run, out, err);
        if (rc == BASE_E_CORRUPT)
            report_corrupt_block(c, &tokens[position->span], &run, err);
        position->upto = run.offset + run.len;
    }

    if (rc == BASE_OK && stop_reason == RUN_FULL &&
        lsmi_block_copy_first_key(c->data, position->key) != BASE_OK)
        rc = base_err_no_memory(err, "export");
    if (stop_reason != RUN_FULL)
        position->span = stop_reason == RANGE_ENDS ? position->span + 1 : count;

    base_buf_fini(&run.lens);
    return rc;
}

static bool overlaps_range(const struct lsm_sstable *sst, const struct lsm_token_range *span)
{
    return span->after < sst->info.token_max && span->upto >= sst->info.token_min;
}

int lsmi_runs_export(struct lsm_sstable *sst, uint64_t file, const struct lsm_token_range *tokens,
                     size_t count, size_t size_max, struct lsmi_run_position *position,
                     struct base_buf *out, struct base_err *err)
{
    struct lsmi_sst_cursor *c = NULL;
    int rc = BASE_OK;
    if (sst->root->keys.count == 0)
        position->span = count;

    while (rc == BASE_OK && position->span < count && (out->len == 0 || out->len < size_max)) {
        if (!overlaps_range(sst, &tokens[position->span])) {
            position->span++;
            continue;
        }

        if (!c && lsmi_cursor_new(&c) != BASE_OK)
            return base_err_no_memory(err, "export");
        if (!c->sst)
            lsmi_cursor_attach(c, sst, false);
        rc = export_run(c, file, tokens, count, size_max - out->len, position, out, err);
    }

    lsmi_cursor_free(c);
    return rc;
}

uint64_t lsmi_runs_estimate_size(const struct lsm_sstable *sst,
                                 const struct lsm_token_range *tokens, size_t count)
{
    const struct lsm_sstable_info *info = &sst->info;
    double overlapping_tokens = 0,
           all = (double)model_count_tokens(info->token_min, info->token_max) + 1;
    for (size_t i = 0; i < count && info->partition_count; i++) {
        if (!overlaps_range(sst, &tokens[i]))
            continue;
        bool begins = tokens[i].after < info->token_min;
        int64_t after = begins ? info->token_min : tokens[i].after,
                upto = tokens[i].upto > info->token_max ? info->token_max : tokens[i].upto;
        overlapping_tokens += (double)model_count_tokens(after, upto) + begins;
    }
    return overlapping_tokens > 0
               ? 1 + (uint64_t)(overlapping_tokens / all * (double)sst->footer.index_offset)
               : 0;
}
