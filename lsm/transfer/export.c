/* Sending side of SSTable streaming (lsm/lsm.h). An export pins the SSTables that hold a table's
 * data in some token ranges until another node has received them. lsm/sstable/block_export.c builds
 * the pieces.
 *
 * Invariant: an export is immutable, and a piece depends only on the export and the cursor, so a
 * piece that was lost in transit can be built again. */
#include "base/assert_locked.h"
#include "lsm/sstable/hidden.h"
#include "lsm/sstable/runs.h"
#include "lsm/store_private.h"
#include "model/type/key.h"

enum { EXPORTS_MAX = 256 };

struct lsmi_export {
    struct base_hash_entry link; /* its hash is the number that identifies the export in calls */
    atomic_int refs;             /* one for the store and one for each running call */
    struct lsm_token_range *tokens;
    size_t token_count, file_count;
    struct lsm_sstable *files[];
};

static void release_export(struct lsmi_export *export)
{
    if (!export || atomic_fetch_sub(&export->refs, 1) > 1)
        return;
    for (size_t i = 0; i < export->file_count; i++)
        lsmi_sst_release(export->files[i]);
    free(export->tokens);
    free(export);
}

/* Creates an export of the table's SSTables that have data in the token ranges. Returns NULL if
 * memory runs out. */
static struct lsmi_export *export_new(struct lsm_table *table, const struct lsm_token_range *tokens,
                                      size_t count, struct lsm_export_info *info)
{
    struct lsmi_version *version = lsmi_version_acquire(table);
    struct lsmi_export *export =
        calloc(1, sizeof *export + version->sstable_count * sizeof *export->files);
    if (export && (export->tokens = malloc((count + 1) * sizeof *tokens))) {
        atomic_init(&export->refs, 1);
        memcpy(export->tokens, tokens, count * sizeof *tokens);
        export->token_count = count;

        for (size_t i = 0; i < version->sstable_count; i++) {
            uint64_t size = lsmi_runs_estimate_size(version->sstables[i], tokens, count);
            if (size == 0)
                continue;
            info->size_bytes += size;
            export->files[export->file_count++] = lsmi_sst_acquire(version->sstables[i]);
        }
        info->files = export->file_count;
    } else {
        free(export);
        export = NULL;
    }

    lsmi_version_release(version);
    return export;
}

/* Returns BUSY if a file has hidden data in the export's ranges. Blocks are sent whole, so the
 * receiver would take that data for current. */
static int check_nothing_hidden(const struct lsmi_export *export, struct base_err *err)
{
    for (size_t i = 0; i < export->file_count; i++)
        for (const struct lsmi_hidden *at = export->files[i]->hidden; at; at = at->next)
            for (size_t k = 0; k < export->token_count; k++)
                if (at->tokens.after < export->tokens[k].upto &&
                    export->tokens[k].after < at->tokens.upto)
                    return base_err_set(err, BASE_E_BUSY, "stale rows are still being cleaned up");
    return BASE_OK;
}

int lsm_export_open(struct lsm_store *store, struct base_uuid table_id,
                    const struct lsm_token_range *tokens, size_t count, const struct lsm_wait *wait,
                    struct lsm_export_info *out, struct base_err *err)
{
    struct lsm_table *table = lsmi_table_acquire(store, table_id);
    *out = (struct lsm_export_info){0};
    if (!table)
        return base_err_set(err, BASE_E_NOTFOUND, "export: no such table on this node");

    int rc = lsmi_table_check_suspended(table, err);
    if (rc == BASE_OK)
        rc = lsmi_fences_check(table, tokens, count, err);
    if (rc == BASE_OK)
        rc = lsm_flush(store, table, wait, err);
    struct lsmi_export *export = rc == BASE_OK ? export_new(table, tokens, count, out) : NULL;

    /* Check for fences (key ranges with lost data, lsm/fence.h) a second time. Since the first
     * check, a corrupt SSTable may have been replaced by a copy of its readable blocks. The export
     * would then have pinned that copy and would silently lack the lost rows. */
    if (export && ((rc = lsmi_fences_check(table, tokens, count, err)) != BASE_OK ||
                   (rc = check_nothing_hidden(export, err)) != BASE_OK)) {
        release_export(export);
        *out = (struct lsm_export_info){0};
    }

    lsmi_table_release(table);
    if (rc != BASE_OK)
        return base_err_wrap(err, rc, "export");
    if (!export)
        return base_err_no_memory(err, "export");

    pthread_mutex_lock(&store->transfers_lock);
    const size_t open = store->exports.count;
    if (open < EXPORTS_MAX) {
        out->number = ++store->last_transfer_number;
        base_hash_insert(&store->exports, &export->link, out->number);
    }
    pthread_mutex_unlock(&store->transfers_lock);

    if (open < EXPORTS_MAX)
        return BASE_OK;
    release_export(export);
    *out = (struct lsm_export_info){0};
    return base_err_set(err, BASE_E_LIMIT,
                        "too many open exports (limit %d); wait for one to finish", EXPORTS_MAX);
}

static struct lsmi_export *find_export(struct lsm_store *store, uint64_t number)
{
    BASE_ASSERT_LOCKED(&store->transfers_lock);
    return base_hash_get_item(base_hash_find(&store->exports, number),
                              offsetof(struct lsmi_export, link));
}

/* Returns a reference to the open export with this number, or NULL. */
static struct lsmi_export *acquire_export(struct lsm_store *store, uint64_t number)
{
    pthread_mutex_lock(&store->transfers_lock);
    struct lsmi_export *export = find_export(store, number);
    if (export)
        atomic_fetch_add(&export->refs, 1);
    pthread_mutex_unlock(&store->transfers_lock);
    return export;
}

/* Decodes a cursor: the indexes of the file and of the token range and the file offset as varints,
 * then the first key of the next block. An empty cursor leaves the outputs unchanged. */
static bool decode_cursor(const struct lsmi_export *export, struct base_slice bytes, uint64_t *file,
                          struct lsmi_run_position *place)
{
    struct base_reader in = base_reader(bytes);
    uint64_t span = 0;
    if (bytes.len == 0)
        return true;
    bool ok = base_get_varint(&in, file) && base_get_varint(&in, &span) &&
              base_get_varint(&in, &place->upto) && *file < export->file_count &&
              span < export->token_count &&
              base_reader_left(&in) <= MODEL_PKEY_LEN_MAX + MODEL_CKEY_LEN_MAX + 64 &&
              base_buf_put(place->key, in.next, base_reader_left(&in)) == BASE_OK;
    place->span = span;
    return ok;
}

static int encode_cursor(uint64_t file, const struct lsmi_run_position *place, struct base_buf *out)
{
    base_buf_add_varint(out, file);
    base_buf_add_varint(out, place->span);
    base_buf_add_varint(out, place->upto);
    base_buf_add_slice(out, base_buf_view(place->key));
    return base_buf_end(out);
}

/* Returns the `file` of the runs of an export's SSTable (lsm/sstable/runs.h). */
static uint64_t describe_file(const struct lsmi_export *export, uint64_t index)
{
    const struct lsm_sstable_info *info = lsmi_sst_info(export->files[index]);
    const uint64_t window = (uint64_t)info->window_length;
    _Static_assert(LSM_LEVEL_COUNT <= 1 << (LSMI_RUN_WINDOW_SHIFT - LSMI_RUN_LEVEL_SHIFT), "fits");

    return (uint16_t)index | (info->is_columnar_validated & 1) << LSMI_RUN_VALIDATED_SHIFT |
           info->level % LSM_LEVEL_COUNT << LSMI_RUN_LEVEL_SHIFT |
           (window <= UINT64_MAX >> LSMI_RUN_WINDOW_SHIFT ? window << LSMI_RUN_WINDOW_SHIFT : 0);
}

int lsm_export_read(struct lsm_store *store, uint64_t number, struct base_slice at, size_t size_max,
                    struct base_buf *piece, struct base_buf *next, struct base_err *err)
{
    struct lsmi_export *export = acquire_export(store, number);
    if (!export)
        return base_err_set(err, BASE_E_NOTFOUND, "export %llu no longer exists",
                            (unsigned long long)number);

    struct base_buf key;
    struct lsmi_run_position place = {.key = &key};
    uint64_t file = 0;
    base_buf_init(&key, UINT32_MAX); /* lsmi_block_copy_first_key() needs room for a row */
    base_buf_reset(next);

    int rc = decode_cursor(export, at, &file, &place)
                 ? BASE_OK
                 : base_err_set(err, BASE_E_INVALID, "invalid export position");

    while (rc == BASE_OK && file < export->file_count && piece->len < size_max) {
        rc = lsmi_runs_export(export->files[file], describe_file(export, file), export->tokens,
                              export->token_count, size_max, &place, piece, err);
        if (rc != BASE_OK || place.span < export->token_count)
            break;
        file++;
        base_buf_reset(&key);
        place = (struct lsmi_run_position){.key = &key};
    }

    if (rc == BASE_OK && file < export->file_count && encode_cursor(file, &place, next) != BASE_OK)
        rc = base_err_no_memory(err, "export");

    base_buf_fini(&key);
    release_export(export);
    return rc;
}

void lsm_export_close(struct lsm_store *store, uint64_t number)
{
    pthread_mutex_lock(&store->transfers_lock);
    struct lsmi_export *export = find_export(store, number);
    if (export)
        base_hash_remove(&store->exports, &export->link);
    pthread_mutex_unlock(&store->transfers_lock);
    release_export(export);
}

void lsmi_exports_close(struct lsm_store *store)
{
    BASE_HASH_FOREACH (struct lsmi_export, item, &store->exports, link)
        lsm_export_close(store, item->link.hash);
}
