/* Import of another store's data blocks into a local SSTable (runs.h). The blocks arrive in runs,
 * which are sequences of blocks that are contiguous in the sender's file.
 *
 * Invariants:
 *  1. As with a local read, no part of a block is used until its checksum and structure have been
 *     verified.
 *  2. A block is copied unchanged if all its partitions are in an imported range. Its rows are
 *     re-encoded instead if it straddles a range boundary or refers to a static row in an earlier
 *     block. */
#include "lsm/core/table_desc.h"
#include "lsm/sstable/block.h"
#include "lsm/sstable/format.h"
#include "lsm/sstable/runs.h"
#include "lsm/sstable/sink.h"
#include "model/type/key.h"

enum { INDEX_STEP_BYTES = 1 << 20 };

void lsmi_run_importer_init(struct lsmi_run_importer *in, const struct lsm_token_range *tokens,
                            size_t count)
{
    *in = (struct lsmi_run_importer){.tokens = tokens, .count = count};
    base_buf_init(&in->pkey, MODEL_PKEY_LEN_MAX + 64);
    base_buf_init(&in->key, UINT32_MAX);
}

void lsmi_run_importer_fini(struct lsmi_run_importer *in)
{
    lsmi_block_unpin(in->spare);
    in->spare = NULL;
    base_buf_fini(&in->pkey);
    base_buf_fini(&in->key);
}

static int fail_corrupt(const struct lsmi_run *run, uint64_t offset, const char *what,
                        struct base_err *err)
{
    return base_err_set(err, BASE_E_CORRUPT, "streamed sstable %llu: data block at offset %llu: %s",
                        (unsigned long long)run->file, (unsigned long long)offset, what);
}

int lsmi_run_decode(struct base_reader *piece, struct lsmi_run *out, struct base_err *err)
{
    uint64_t version = 0;
    *out = (struct lsmi_run){0};
    if (base_get_varint(piece, &out->file) && base_get_varint(piece, &version) &&
        version != LSMI_SST_VERSION)
        return base_err_set(
            err, BASE_E_VERSION,
            "streamed SSTables have format version %llu, but this node uses version %d",
            (unsigned long long)version, LSMI_SST_VERSION);
    if (!base_get_u64le(piece, &out->salt) || !base_get_varint(piece, &out->offset) ||
        !base_get_varint(piece, &out->count) || !base_get_bytes(piece, &out->lens) ||
        !base_get_bytes(piece, &out->frames))
        return base_err_set(err, BASE_E_CORRUPT, "malformed data blocks received from peer");
    return BASE_OK;
}

/* Returns true if the token is in an imported range. Tokens must be passed in ascending order. */
static bool is_wanted(struct lsmi_run_importer *in, int64_t token)
{
    while (in->count > 0 && in->tokens->upto < token) {
        in->tokens++;
        in->count--;
    }
    return in->count > 0 && in->tokens->after < token;
}

/* Sets *all to whether all partitions of the block lie in one imported range. */
static int check_all_wanted(struct lsmi_run_importer *in, const struct lsmi_block *b, bool *all)
{
    *all = false;
    BASE_TRY(lsmi_block_copy_pkey(b, 0, &in->key));
    if (in->key.len < 8 || !is_wanted(in, model_token_get(in->key.data)))
        return BASE_OK;
    BASE_TRY(lsmi_block_copy_pkey(b, b->keys.count - 1, &in->key));
    *all = in->key.len >= 8 && model_token_get(in->key.data) <= in->tokens->upto;
    return BASE_OK;
}

/* Passes the block's rows that are in the imported ranges to `writer` and in->terms, either of
 * which may be NULL. */
static int import_rows(struct lsmi_run_importer *in, const struct lsmi_block *b,
                       struct lsmi_sst_writer *writer, struct base_err *err)
{
    for (uint32_t i = 0; i < b->keys.count; i++) {
        struct lsmi_block_partition head;
        lsmi_block_get_partition(b, i, &head);
        if (!head.continued) {
            if (lsmi_block_copy_pkey(b, i, &in->pkey) != BASE_OK)
                return base_err_no_memory(err, "import");
            if (in->pkey.len < 8)
                return base_err_set(err, BASE_E_CORRUPT, "streamed partition has no token");
            in->skips = !is_wanted(in, model_token_get(in->pkey.data));
            struct model_partition p = {base_buf_view(&in->pkey), head.deletion, head.static_row};
            if (!in->skips && writer)
                BASE_TRY(lsmi_sst_writer_partition(writer, &p, err));
            if (!in->skips && in->terms)
                BASE_TRY(in->terms->partition(in->terms, &p, err));
        }

        if (in->skips)
            continue;
        if (lsmi_block_begin_items(b, &head, &in->key) != BASE_OK)
            return base_err_no_memory(err, "import");
        for (uint32_t row = head.row_begin; row < head.row_end; row++) {
            struct model_item item;
            lsmi_block_get_item(b, row, in->key.data, head.ckey_prefix.len, &item);
            if (writer)
                BASE_TRY(lsmi_sst_writer_item(writer, &item, err));
            if (in->terms)
                BASE_TRY(in->terms->item(in->terms, &item, err));
        }
    }
    return BASE_OK;
}

/* Checks a block that begins inside a partition. If that is the partition that the previous block
 * ended with, there is nothing to do. Otherwise the partition's beginning was not received. That is
 * expected if the partition is outside the imported ranges, because the sender sends whole blocks,
 * and its rows are then skipped. If it is inside them, rows are missing and the result is
 * CORRUPT. */
static int check_continuation(struct lsmi_run_importer *in, const struct lsmi_block *b)
{
    struct lsmi_block_partition head;
    lsmi_block_get_partition(b, 0, &head);
    if (!head.continued)
        return BASE_OK;
    BASE_TRY(lsmi_block_copy_pkey(b, 0, &in->key));
    if (base_slice_equal(base_buf_view(&in->key), base_buf_view(&in->pkey)))
        return BASE_OK;
    in->skips = true;
    BASE_TRY(lsmi_block_copy_pkey(b, 0, &in->pkey));
    return in->key.len < 8 || is_wanted(in, model_token_get(in->key.data)) ? BASE_E_CORRUPT
                                                                           : BASE_OK;
}

/* Writes one verified block, either unchanged or row by row (invariant 2). */
static int import_block(struct lsmi_run_importer *in, const struct lsmi_block *b,
                        const struct lsmi_frame *frame, struct lsmi_sst_writer *writer,
                        struct base_err *err)
{
    struct lsmi_block_partition head;
    bool all_wanted;
    int rc = check_continuation(in, b);
    if (rc == BASE_E_CORRUPT)
        return base_err_set(err, rc, "the start of a streamed partition is missing");
    if (rc == BASE_OK)
        rc = check_all_wanted(in, b, &all_wanted);
    if (rc != BASE_OK)
        return base_err_no_memory(err, "import");
    lsmi_block_get_partition(b, 0, &head);
    in->partition_count += b->keys.count - head.continued;
    in->continues = lsmi_block_continues(b);
    if (!all_wanted || head.static_elsewhere)
        return import_rows(in, b, writer, err);

    in->skips = false;
    BASE_TRY(lsmi_sst_writer_copy_block(writer, b, frame, err));
    if (in->terms)
        return import_rows(in, b, NULL, err);
    return base_err_explain(err, lsmi_block_copy_pkey(b, b->keys.count - 1, &in->pkey), "import");
}

int lsmi_run_import(struct lsmi_run_importer *in, const struct lsmi_run *run,
                    struct lsmi_sst_writer *writer, struct base_err *err)
{
    struct base_reader lens = base_reader(run->lens), frames = base_reader(run->frames);
    for (uint64_t i = 0, offset = run->offset; i < run->count; i++) {
        uint64_t len;
        struct base_slice bytes;
        struct lsmi_frame frame;
        if (!base_get_varint(&lens, &len) || len > UINT32_MAX ||
            !base_get_raw(&frames, len, &bytes))
            return fail_corrupt(run, offset, "truncated block", err);

        struct lsmi_block *b = NULL;
        const char *problem = lsmi_frame_open(bytes, run->salt, offset, &frame);
        int rc =
            problem ? BASE_E_CORRUPT : lsmi_frame_decode_block(&frame, 0, &in->spare, &b, &problem);
        if (rc == BASE_E_NOMEM)
            return base_err_no_memory(err, "import");
        if (rc != BASE_OK)
            return fail_corrupt(run, offset, problem, err);

        in->spare = b; /* reused for the next block */
        BASE_TRY(import_block(in, b, &frame, writer, err));
        for (bool was_busy = true; was_busy;)
            BASE_TRY(lsmi_sink_catch_up(in->terms, INDEX_STEP_BYTES, &was_busy, err));
        offset += len;
    }

    return base_reader_left(&lens) || base_reader_left(&frames)
               ? fail_corrupt(run, run->offset, "unexpected data after the last block", err)
               : BASE_OK;
}
