/* Verifying the checksums of a file that is being copied (checksums.h).
 *
 * A frame does not record its own length, so the verifier first collects the ends of all frames
 * from the footer and the index. It takes each frame to begin where the previous one ends, so no
 * byte escapes a checksum, whatever the index says. */
#include "lsm/inspect/checksums.h"

#include "base/container/compare.h"
#include "lsm/sstable/block.h"
#include "lsm/sstable/format.h"

struct lsm_verifier {
    uint64_t size_bytes;
    struct lsmi_footer footer;
    uint64_t *ends; /* of the frames and the footer; ascending once the verifier is open */
    size_t count, capacity;
    size_t verified_count;
    struct base_buf pending; /* the first bytes of a frame that is still incomplete */
};

bool lsm_verifier_accepts_path(struct base_slice path)
{
    const struct base_slice dir = BASE_SLICE_LIT("store/sst/");
    return path.len > dir.len && memcmp(path.data, dir.data, dir.len) == 0;
}

static int add_remedy(int rc, struct base_err *err)
{
    if (rc != BASE_E_CORRUPT)
        return rc;
    return base_err_set(err, rc,
                        "the file is corrupt (%s); run `ringlet verify` on the source to see what "
                        "is affected, and then `ringlet scrub`, or restore an earlier backup",
                        base_err_text(err));
}

static int fail_corrupt(uint64_t offset, const char *problem, struct base_err *err)
{
    return add_remedy(base_err_set(err, BASE_E_CORRUPT, "block at offset %llu: %s",
                                   (unsigned long long)offset, problem),
                      err);
}

static int fail_no_memory(struct base_err *err)
{
    return base_err_no_memory(err, "verify the checksums");
}

/* Finding the frames. */

static int add_end(struct lsm_verifier *v, uint64_t end, struct base_err *err)
{
    if (base_array_reserve((void **)&v->ends, &v->capacity, v->count + 1, sizeof end) != BASE_OK)
        return fail_no_memory(err);
    v->ends[v->count++] = end;
    return BASE_OK;
}

static int read_index_block(const struct lsm_verifier *v, lsm_verifier_read_fn *read, void *ctx,
                            uint32_t level, uint64_t offset, uint64_t len, struct lsmi_block **out,
                            struct base_err *err)
{
    struct lsmi_frame frame;
    if (len <= LSMI_FRAME_TRAILER || len > INT32_MAX)
        return fail_corrupt(offset, "invalid length", err);
    uint8_t *bytes = malloc(len);
    if (!bytes)
        return fail_no_memory(err);
    int rc = read(ctx, offset, bytes, len, err);
    if (rc == BASE_OK) {
        const char *problem =
            lsmi_frame_open(base_slice(bytes, len), v->footer.salt, offset, &frame);
        if (problem || lsmi_frame_decode_block(&frame, level, NULL, out, &problem) != BASE_OK)
            rc = problem ? fail_corrupt(offset, problem, err) : fail_no_memory(err);
    }
    free(bytes);
    return rc;
}

/* Adds the children of an index block at `offset`. The children of its level begin at
 * v->ends[first], and must follow each other, so the file's size limits their number. */
static int add_children(struct lsm_verifier *v, const struct lsmi_block *block, uint64_t offset,
                        size_t first, struct base_err *err)
{
    for (uint32_t i = 0; i < block->keys.count; i++) {
        uint64_t child;
        uint32_t len;
        lsmi_index_child(block, i, &child, &len);
        if (len <= LSMI_FRAME_TRAILER || child > offset || len > offset - child ||
            (v->count > first && child != v->ends[v->count - 1]))
            return fail_corrupt(offset, "invalid child block offsets", err);
        BASE_TRY(add_end(v, child + len, err));
    }
    return BASE_OK;
}

/* Adds the root and all blocks below it, one level after another. */
static int add_blocks(struct lsm_verifier *v, lsm_verifier_read_fn *read, void *ctx,
                      struct base_err *err)
{
    uint64_t level_offset = v->footer.root_offset;
    size_t at = v->count;
    int rc = add_end(v, level_offset + v->footer.root_len, err);

    for (uint32_t level = v->footer.levels; level > 0; level--) {
        const size_t first_child = v->count;
        for (uint64_t offset = level_offset; rc == BASE_OK && at < first_child;
             offset = v->ends[at++]) {
            struct lsmi_block *block = NULL;
            rc = read_index_block(v, read, ctx, level, offset, v->ends[at] - offset, &block, err);
            if (!block)
                return rc;

            if (v->count == first_child)
                level_offset = block->child_base;
            rc = add_children(v, block, offset, first_child, err);
            lsmi_block_unpin(block);
        }
    }
    return rc;
}

static int find_frames(struct lsm_verifier *v, lsm_verifier_read_fn *read, void *ctx,
                       struct base_err *err)
{
    uint8_t tail[LSMI_FOOTER_LEN_MAX];
    const size_t len = v->size_bytes < sizeof tail ? (size_t)v->size_bytes : sizeof tail;
    BASE_TRY(read(ctx, v->size_bytes - len, tail, len, err));
    BASE_TRY(
        add_remedy(lsmi_footer_decode(base_slice(tail, len), v->size_bytes, &v->footer, err), err));
    BASE_TRY(add_blocks(v, read, ctx, err));
    if (v->footer.filter_len > 0)
        BASE_TRY(add_end(v, v->footer.metadata_offset, err));
    BASE_TRY(add_end(v, v->size_bytes - LSMI_FOOTER_LEN, err));
    BASE_TRY(add_end(v, v->size_bytes, err));
    qsort(v->ends, v->count, sizeof *v->ends, base_compare_u64);
    return BASE_OK;
}

int lsm_verifier_open(uint64_t size_bytes, lsm_verifier_read_fn *read, void *ctx,
                      struct lsm_verifier **out, struct base_err *err)
{
    struct lsm_verifier *v = calloc(1, sizeof *v);
    *out = NULL;
    if (!v)
        return fail_no_memory(err);
    v->size_bytes = size_bytes;
    base_buf_init(&v->pending, SIZE_MAX);
    const int rc = find_frames(v, read, ctx, err);
    if (rc == BASE_OK)
        *out = v;
    else
        lsm_verifier_close(v);
    return rc;
}

void lsm_verifier_close(struct lsm_verifier *v)
{
    if (!v)
        return;
    base_buf_fini(&v->pending);
    free(v->ends);
    free(v);
}

/* Verifying the frames. */

static int verify_frame(const struct lsm_verifier *v, uint64_t offset, struct base_slice bytes,
                        struct base_err *err)
{
    struct lsmi_footer footer;
    struct lsmi_frame frame;
    if (offset + bytes.len == v->size_bytes)
        return add_remedy(lsmi_footer_decode(bytes, v->size_bytes, &footer, err), err);
    const char *problem = lsmi_frame_open(bytes, v->footer.salt, offset, &frame);
    return problem ? fail_corrupt(offset, problem, err) : BASE_OK;
}

int lsm_verifier_feed(struct lsm_verifier *v, struct base_slice bytes, struct base_err *err)
{
    while (bytes.len > 0) {
        BASE_ASSERT(v->verified_count < v->count);
        const uint64_t offset = v->verified_count ? v->ends[v->verified_count - 1] : 0,
                       missing = v->ends[v->verified_count] - offset - v->pending.len;
        struct base_slice part = {bytes.data, missing < bytes.len ? (size_t)missing : bytes.len};
        bytes = base_slice(bytes.data + part.len, bytes.len - part.len);

        if ((v->pending.len > 0 || part.len < missing) &&
            base_buf_put_slice(&v->pending, part) != BASE_OK)
            return fail_no_memory(err);
        if (part.len < missing)
            break;

        BASE_TRY(
            verify_frame(v, offset, v->pending.len > 0 ? base_buf_view(&v->pending) : part, err));
        base_buf_reset(&v->pending);
        v->verified_count++;
    }
    return BASE_OK;
}
