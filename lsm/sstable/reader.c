/* SSTable reader. It opens a file, loads its footer, metadata, index root and filter, and reads
 * frames. Iteration is in source.c.
 *
 * Invariants:
 *  1. Nothing from the file is used until its checksum and structure have been verified. A failure
 *     is reported as CORRUPT with the file, section and offset.
 *  2. The filter is loaded on first use without a lock. If two threads load it concurrently, the
 *     first to publish it wins, and it never changes afterwards. A filter that is unreadable or
 *     does not fit into memory only makes reads slower.
 *  3. The file is closed, and removed if marked, only when the last reference is released. */

#include "base/checksum.h"
#include "base/compress.h"
#include "base/fs.h"
#include "lsm/core/record.h"
#include "lsm/lsm.h"
#include "lsm/sstable/block.h"
#include "lsm/sstable/block_layout.h"
#include "lsm/sstable/block_map.h"
#include "lsm/sstable/format.h"
#include "lsm/sstable/hidden.h"

enum { SCRATCH_SIZE = 8192 }; /* stack buffer for a decompressed block of typical size */

int lsmi_sst_fail_corrupt(const struct lsm_sstable *sst, const char *section, uint64_t offset,
                          const char *what, struct base_err *err)
{
    return base_err_set(err, BASE_E_CORRUPT, "sstable %s: %s at offset %llu: %s", sst->path,
                        section, (unsigned long long)offset, what);
}

void lsmi_sst_report_corruption(struct lsm_sstable *sst, int64_t first, int64_t last,
                                struct base_err *err)
{
    if (sst->on_corrupt)
        sst->on_corrupt(sst->store, sst, first, last, err);
}

/* Frames. */

int lsmi_sst_read(struct lsm_sstable *sst, const char *section, uint64_t offset, void *buf,
                  size_t len, struct base_err *err)
{
    size_t got;
    int rc = base_file_read(sst->file, offset, buf, len, &got, NULL);
    if (rc)
        rc = base_file_read(sst->file, offset, buf, len, &got, err);
    if (rc == BASE_E_IO)
        rc = BASE_E_CORRUPT;
    if (rc)
        return base_err_wrap(err, rc, "sstable %s: %s at offset %llu", sst->path, section,
                             (unsigned long long)offset);
    return got == len ? BASE_OK
                      : lsmi_sst_fail_corrupt(sst, section, offset, "unexpected end of file", err);
}

/* Decompresses and unpacks the data block in an opened frame. */
static int unpack_data(const struct lsmi_frame *frame, struct lsmi_block **spare,
                       struct lsmi_block **out, const char **problem)
{
    _Static_assert((int)LSMI_FRAME_TRAILER >= (int)LSMI_READ_SLACK,
                   "the frame trailer must cover reads past the end of the payload");
    uint8_t small[SCRATCH_SIZE], *scratch = small;
    int (*const unpack)(struct base_slice, struct lsmi_block **, struct lsmi_block **) =
        frame->is_version1 ? lsmi_block_unpack_version1 : lsmi_block_unpack;
    if (frame->compressor == BASE_COMPRESS_NONE)
        return unpack(frame->payload, spare, out);
    if (frame->size > sizeof small - LSMI_READ_SLACK)
        scratch = malloc((size_t)frame->size + LSMI_READ_SLACK);
    if (!scratch)
        return BASE_E_NOMEM;
    *problem = lsmi_frame_decompress(frame, scratch);
    int rc = *problem ? BASE_E_CORRUPT : unpack(base_slice(scratch, frame->size), spare, out);
    if (scratch != small)
        free(scratch);
    return rc;
}

/* Decompresses and validates an index block, which must be of the given level. */
static int unpack_index(const struct lsmi_frame *frame, uint32_t level, struct lsmi_block **spare,
                        struct lsmi_block **out, const char **problem)
{
    struct lsmi_block *b = lsmi_block_reuse(spare, frame->size);
    if (!b)
        return BASE_E_NOMEM;
    *problem = lsmi_frame_decompress(frame, b->bytes);
    if (*problem || !lsmi_block_parse_index(b) || b->level != level) {
        lsmi_block_unpin(b);
        return BASE_E_CORRUPT;
    }
    *out = b;
    return BASE_OK;
}

int lsmi_frame_decode_block(const struct lsmi_frame *frame, uint32_t level,
                            struct lsmi_block **spare, struct lsmi_block **out,
                            const char **problem)
{
    *out = NULL;
    *problem = NULL;
    int rc = level ? unpack_index(frame, level, spare, out, problem)
                   : unpack_data(frame, spare, out, problem);
    if (rc == BASE_E_CORRUPT && !*problem)
        *problem = "malformed block";
    return rc;
}

int lsmi_sst_decode_block(struct lsm_sstable *sst, uint32_t level, uint64_t offset,
                          struct base_slice bytes, struct lsmi_block **spare,
                          struct lsmi_block **out, struct base_err *err)
{
    struct lsmi_frame frame;
    struct lsmi_block *b;
    const char *section = level ? "index block" : "data block",
               *problem = lsmi_frame_open(bytes, sst->footer.salt, offset, &frame);
    *out = NULL;

    frame.is_version1 = sst->footer.version == 1;
    int rc = problem ? BASE_E_CORRUPT : lsmi_frame_decode_block(&frame, level, spare, &b, &problem);
    if (rc == BASE_E_NOMEM)
        return base_err_set(err, rc, "sstable %s: %s at offset %llu: out of memory", sst->path,
                            section, (unsigned long long)offset);
    if (rc)
        return lsmi_sst_fail_corrupt(sst, section, offset, problem, err);

    /* Children must precede their index block in the file, so every descent terminates. */
    if (level && b->keys.count == 0 && offset != sst->footer.root_offset)
        problem = "empty index block";
    if (level && b->keys.count) {
        uint64_t last;
        uint32_t len;
        lsmi_index_child(b, b->keys.count - 1, &last, &len);
        if (b->child_base > offset || last + len > (level == 1 ? sst->footer.index_offset : offset))
            problem = "invalid child block offsets";
    }
    if (problem) {
        lsmi_block_unpin(b);
        return lsmi_sst_fail_corrupt(sst, section, offset, problem, err);
    }

    b->file = sst->file_no;
    b->offset = offset;
    b->frame_len = (uint32_t)bytes.len;
    *out = b;
    return BASE_OK;
}

static int fail_no_memory(const struct lsm_sstable *sst, const char *section, struct base_err *err)
{
    return base_err_set(err, BASE_E_NOMEM, "sstable %s: %s: out of memory", sst->path, section);
}

/* Reads, verifies and decompresses the frame at [offset, offset + len). *out is NULL on entry, and
 * the caller frees it with free() even after a failure. */
static int read_section(struct lsm_sstable *sst, const char *section, uint64_t offset, uint64_t len,
                        uint8_t **out, size_t *out_len, struct base_err *err)
{
    uint8_t *bytes = malloc(len);
    struct lsmi_frame frame = {0};
    const char *problem = NULL;

    int rc = bytes ? lsmi_sst_read(sst, section, offset, bytes, len, err)
                   : fail_no_memory(sst, section, err);
    if (!rc)
        problem = lsmi_frame_open(base_slice(bytes, len), sst->footer.salt, offset, &frame);
    *out_len = frame.size;

    if (!rc && !problem && frame.compressor == BASE_COMPRESS_NONE) {
        *out = bytes; /* a frame begins with its payload */
        return BASE_OK;
    }

    if (!rc && !problem && !(*out = malloc((size_t)frame.size + 1)))
        rc = fail_no_memory(sst, section, err);
    if (*out)
        problem = lsmi_frame_decompress(&frame, *out);
    free(bytes);
    return problem ? lsmi_sst_fail_corrupt(sst, section, offset, problem, err) : rc;
}

/* Open. */

static int read_footer(struct lsm_sstable *sst, struct base_err *err)
{
    uint8_t tail[LSMI_FOOTER_LEN_MAX];
    uint64_t size;
    int rc = base_file_size(sst->file, &size, err);
    if (rc)
        return base_err_wrap(err, rc, "sstable %s", sst->path);
    size_t len = size < sizeof tail ? (size_t)size : sizeof tail;
    BASE_TRY(lsmi_sst_read(sst, "footer", size - len, tail, len, err));
    rc = lsmi_footer_decode(base_slice(tail, len), size, &sst->footer, err);
    sst->info.file_size = size;
    return rc ? base_err_wrap(err, rc, "sstable %s", sst->path) : BASE_OK;
}

static int read_metadata(struct lsm_sstable *sst, struct base_err *err)
{
    const struct lsmi_footer *f = &sst->footer;
    size_t len;
    BASE_TRY(read_section(sst, "metadata", f->metadata_offset, f->metadata_len,
                          &sst->metadata_bytes, &len, err));

    struct lsmi_metadata m;
    if (!lsmi_metadata_decode(base_slice(sst->metadata_bytes, len), &m))
        return lsmi_sst_fail_corrupt(sst, "metadata", f->metadata_offset, "malformed section", err);
    const struct base_slice unknown = lsmi_features_decode(m.needs, &m.info.features);
    if (unknown.len)
        return base_err_wrap(err, lsmi_fail_unsupported_feature(unknown, err), "sstable %s",
                             sst->path);

    m.info.file_size = sst->info.file_size;
    m.info.format_version = f->version;
    m.info.filter_bytes = f->filter_len;
    m.info.index_bytes = f->filter_offset - f->index_offset;

    sst->info = m.info;
    sst->pkey_min = m.pkey_min;
    sst->pkey_max = m.pkey_max;
    sst->partition_sizes = m.partition_sizes;
    sst->cell_counts = m.cell_counts;
    sst->top_partitions = m.top_partitions;
    sst->bounds = m.bounds;
    return BASE_OK;
}

static int read_root(struct lsm_sstable *sst, struct base_err *err)
{
    const struct lsmi_footer *f = &sst->footer;
    if (f->root_len > INT32_MAX)
        return lsmi_sst_fail_corrupt(sst, "index root", f->root_offset, "invalid length", err);
    uint8_t *bytes = malloc(f->root_len);
    if (!bytes)
        return fail_no_memory(sst, "index root", err);
    int rc = lsmi_sst_read(sst, "index root", f->root_offset, bytes, f->root_len, err);
    if (!rc)
        rc = lsmi_sst_decode_block(sst, f->levels, f->root_offset, base_slice(bytes, f->root_len),
                                   NULL, &sst->root, err);
    free(bytes);
    if (!rc && sst->metadata_bytes && (sst->root->keys.count == 0) != (sst->info.block_count == 0))
        rc = lsmi_sst_fail_corrupt(sst, "index root", f->root_offset,
                                   "inconsistent with the metadata", err);
    return rc;
}

static void free_sst(struct lsm_sstable *sst)
{
    struct lsmi_filter *filter = atomic_load(&sst->filter);
    if (sst->cache) {
        lsmi_cache_evict_file(sst->cache, sst->file_no);
        lsmi_block_map_free(sst);
        if (sst->root)
            lsmi_cache_charge(sst->cache, -(int64_t)lsmi_block_cost(sst->root));
        if (filter && filter->bytes)
            lsmi_cache_charge(sst->cache, -(int64_t)sst->footer.filter_len);
    }

    base_file_close(sst->file);
    if (sst->components_free)
        sst->components_free(sst, atomic_load(&sst->removed));
    pthread_mutex_destroy(&sst->components_lock);

    for (struct lsmi_hidden *at = sst->hidden, *next; at; at = next) {
        next = at->next;
        free(at);
    }

    lsmi_block_unpin(sst->root);
    lsmi_filter_free(filter);
    free(sst->metadata_bytes);
    free(sst->path);
    free(sst);
}

static struct lsm_sstable *sst_new(struct base_fs *fs, const char *path)
{
    struct lsm_sstable *sst = calloc(1, sizeof *sst);
    if (!sst || !(sst->path = strdup(path))) {
        free(sst);
        return NULL;
    }
    atomic_init(&sst->refs, 1);
    pthread_mutex_init(&sst->components_lock, NULL);
    sst->fs = fs;
    return sst;
}

/* Allocates an SSTable, opens its file and reads only the footer. */
static int open_footer(struct base_fs *fs, const char *path, struct lsm_sstable **out,
                       struct base_err *err)
{
    *out = NULL;
    struct lsm_sstable *sst = sst_new(fs, path);
    if (!sst)
        return base_err_set(err, BASE_E_NOMEM, "sstable %s: out of memory", path);
    int rc = base_fs_open(fs, path, BASE_OPEN_READ | BASE_OPEN_CACHED, &sst->file, err);
    if (!rc)
        rc = read_footer(sst, err);
    if (rc)
        free_sst(sst);
    else
        *out = sst;
    return rc;
}

int lsmi_sst_open(struct base_fs *fs, const char *path, struct lsmi_cache *cache,
                  struct lsm_sstable **out, struct base_err *err)
{
    struct lsm_sstable *sst;
    *out = NULL;
    BASE_TRY(open_footer(fs, path, &sst, err));

    int rc = read_metadata(sst, err);
    if (!rc)
        rc = read_root(sst, err);
    if (rc) {
        free_sst(sst);
        return rc;
    }

    if (cache) {
        sst->cache = cache;
        sst->file_no = lsmi_cache_new_file_number(cache);
        lsmi_cache_charge(cache, (int64_t)lsmi_block_cost(sst->root));
    }
    *out = sst;
    return BASE_OK;
}

int lsmi_sst_open_corrupt(struct base_fs *fs, const char *path, struct lsm_sstable **out,
                          struct base_err *metadata, struct base_err *root, struct base_err *err)
{
    BASE_TRY(open_footer(fs, path, out, err));
    if (read_metadata(*out, metadata)) {
        free((*out)->metadata_bytes);
        (*out)->metadata_bytes = NULL;
    }
    (void)!read_root(*out, root);
    return BASE_OK;
}

int lsmi_sst_open_placeholder(struct base_fs *fs, const char *path,
                              const struct lsm_sstable_info *known, bool reads_file,
                              struct lsm_sstable **out, struct base_err *err)
{
    struct lsm_sstable *sst = sst_new(fs, path);
    *out = NULL;
    if (!sst)
        return base_err_no_memory(err, path);

    sst->root = lsmi_block_new(0);
    int rc = sst->root ? BASE_OK : base_err_no_memory(err, path);
    if (rc == BASE_OK && reads_file)
        rc = base_fs_open(fs, path, BASE_OPEN_READ | BASE_OPEN_CACHED, &sst->file, err);
    if (rc && rc != BASE_E_NOTFOUND) {
        free_sst(sst);
        return rc;
    }

    sst->info = *known;
    sst->info.ts_min = INT64_MIN;
    /* The footer is unknown, so pretend that the data section spans the whole file. Salvage then
     * searches all of it for intact blocks. */
    sst->footer = (struct lsmi_footer){.salt = lsmi_sst_salt(known),
                                       .index_offset = known->file_size,
                                       .root_offset = known->file_size,
                                       .levels = 1};
    *out = sst;
    return BASE_OK;
}

struct lsm_sstable *lsmi_sst_acquire(struct lsm_sstable *sst)
{
    atomic_fetch_add_explicit(&sst->refs, 1, memory_order_relaxed);
    return sst;
}

/* Returns whether the reference was the last one. */
static bool drop_reference(struct lsm_sstable *sst)
{
    const uint32_t refs = atomic_fetch_sub_explicit(&sst->refs, 1, memory_order_acq_rel);
    BASE_ASSERT(refs > 0);
    return refs == 1;
}

void lsmi_sst_release(struct lsm_sstable *sst)
{
    if (!sst || !drop_reference(sst))
        return;

    atomic_store(&sst->refs, 1); /* No other thread can reach the SSTable any more. */
    if (!atomic_load(&sst->removed) || !sst->defer_removal || !sst->defer_removal(sst))
        lsmi_sst_release_in_place(sst);
}

void lsmi_sst_release_in_place(struct lsm_sstable *sst)
{
    if (!drop_reference(sst))
        return;

    base_file_close(sst->file); /* first, so that the removal need not keep the file readable */
    sst->file = NULL;
    if (atomic_load(&sst->removed))
        /* If this fails, the file is removed when the store is next opened. */
        (void)base_fs_remove(sst->fs, sst->path, NULL);
    free_sst(sst);
}

void lsmi_sst_mark_removed(struct lsm_sstable *sst)
{
    atomic_store(&sst->removed, true);
}

int lsm_sstable_hide(struct lsm_sstable *sst, struct lsm_token_range tokens, uint64_t generation,
                     struct base_err *err)
{
    const struct lsmi_hidden *known = lsmi_hidden_find(sst->hidden, tokens.upto);
    if (known && known->tokens.after <= tokens.after)
        return BASE_OK;

    struct lsmi_hidden *added = malloc(sizeof *added);
    if (!added)
        return fail_no_memory(sst, "hidden ranges", err);
    *added = (struct lsmi_hidden){sst->hidden, tokens, generation};
    sst->hidden = added;
    return BASE_OK;
}

const struct lsm_sstable_info *lsmi_sst_info(const struct lsm_sstable *sst)
{
    return &sst->info;
}

/* Filter. */

int64_t lsmi_get_filter_key(const struct lsm_sstable_info *info, struct base_slice pkey)
{
    return info->filter_has_keys ? (int64_t)base_checksum(pkey.data, pkey.len)
                                 : model_token_get(pkey.data);
}

void lsmi_filter_free(struct lsmi_filter *filter)
{
    if (filter)
        free(filter->bytes);
    free(filter);
}

int lsmi_sst_read_filter(struct lsm_sstable *sst, struct lsmi_filter **out, struct base_err *err)
{
    *out = NULL;
    const struct lsmi_footer *f = &sst->footer;
    struct lsmi_filter *filter = calloc(1, sizeof *filter);
    if (!filter)
        return fail_no_memory(sst, "filter", err);

    size_t len;
    int rc = BASE_OK;
    if (f->filter_len)
        rc =
            read_section(sst, "filter", f->filter_offset, f->filter_len, &filter->bytes, &len, err);
    if (!rc && f->filter_len && !lsmi_bloom_parse(base_slice(filter->bytes, len), &filter->bloom))
        rc = lsmi_sst_fail_corrupt(sst, "filter", f->filter_offset, "malformed section", err);

    if (rc)
        lsmi_filter_free(filter);
    else
        *out = filter;
    return rc;
}

/* Returns the filter, loading it on first use. Returns NULL if there is no memory for it. */
static const struct lsmi_filter *get_or_load_filter(struct lsm_sstable *sst)
{
    struct lsmi_filter *filter = atomic_load_explicit(&sst->filter, memory_order_acquire),
                       *expected = NULL;
    if (BASE_LIKELY(filter != NULL))
        return filter;

    const int64_t charge = sst->cache ? (int64_t)sst->footer.filter_len : 0;
    if (charge && !lsmi_cache_reserve_filter(sst->cache, charge))
        return NULL;

    struct base_err cause;
    base_err_clear(&cause);
    int rc = lsmi_sst_read_filter(sst, &filter, &cause);
    if (rc == BASE_E_CORRUPT)
        lsmi_sst_report_corruption(sst, INT64_MAX, INT64_MIN, &cause);
    /* Continue with an empty filter, which excludes nothing. Reads are then slower but still
     * correct, because each block has its own checksum. */
    if (rc)
        filter = calloc(1, sizeof *filter);

    const bool is_published =
        filter && atomic_compare_exchange_strong(&sst->filter, &expected, filter);
    if (charge && !(is_published && filter->bytes))
        lsmi_cache_charge(sst->cache, -charge);
    if (is_published)
        return filter;
    lsmi_filter_free(filter);
    return expected;
}

bool lsmi_sst_may_contain(struct lsm_sstable *sst, struct base_slice pkey)
{
    BASE_ASSERT(pkey.len >= 8);
    int64_t token = model_token_get(pkey.data);
    if (sst->info.partition_count == 0 || token < sst->info.token_min ||
        token > sst->info.token_max)
        return false;
    const struct lsmi_filter *filter = get_or_load_filter(sst);
    if (!filter || !filter->bytes)
        return true;
    atomic_fetch_add_explicit(&sst->bloom_checks, 1, memory_order_relaxed);
    return lsmi_bloom_may_contain(&filter->bloom, lsmi_get_filter_key(&sst->info, pkey));
}

/* Offline tools. */

int lsm_sstable_open_file(struct base_fs *fs, const char *path, struct lsm_sstable **out,
                          struct base_err *err)
{
    return lsmi_sst_open(fs, path, NULL, out, err);
}

void lsm_sstable_get_info(const struct lsm_sstable *sst, struct lsm_sstable_info *info)
{
    *info = sst->info;
}

void lsm_sstable_close(struct lsm_sstable *sst)
{
    lsmi_sst_release(sst);
}
