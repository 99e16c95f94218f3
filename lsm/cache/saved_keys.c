/* Encoding, writing and reading the saved keys of the caches (lsm/cache/saved_keys.h). */
#include "lsm/cache/saved_keys.h"

#include "base/checksum.h"
#include "base/fs.h"
#include "lsm/cache/row_cache.h"
#include "lsm/sstable/format.h"
#include "model/type/key.h"

enum { HEADER_LEN = 16, MAGIC_LEN = 8, TOKEN_LEN = 8 };
static const char magic[] = "RINGKEY1"; /* ends with the format version */

const char *const lsmi_saved_keys_names[LSM_CACHE_COUNT] = {
    [LSM_CACHE_KEY] = "KEY_CACHE", /* release 0.3.0 wrote it; it is only removed */
    [LSM_CACHE_ROW] = "ROW_CACHE",
    [LSM_CACHE_COUNTER] = "COUNTER_CACHE",
};

static bool add_row(void *ctx, const struct lsmi_row_entry *entry)
{
    struct base_buf *keys = ctx;
    const size_t start = keys->len;
    base_buf_add(keys, entry->table_id.bytes, sizeof entry->table_id.bytes);
    base_buf_add_bytes(keys, entry->partition.pkey);
    return base_buf_end_or_undo(keys, start) == BASE_OK;
}

void lsmi_saved_keys_add_rows(struct base_buf *keys, struct lsmi_row_cache *cache)
{
    lsmi_row_cache_visit(cache, add_row, keys);
}

static int compare_locations(const void *left, const void *right)
{
    const struct lsmi_block_location *a = left, *b = right;
    if (a->file != b->file)
        return a->file < b->file ? -1 : 1;
    return (a->offset > b->offset) - (a->offset < b->offset);
}

static struct lsm_sstable *find_sstable(struct lsm_sstable *const *sstables, size_t count,
                                        uint64_t file)
{
    for (size_t i = 0; i < count; i++)
        if (sstables[i]->cache && sstables[i]->file_no == file)
            return sstables[i];
    return NULL;
}

/* The blocks are saved in file order, so that loading them reads each file from start to end. */
void lsmi_saved_keys_add_blocks(struct base_buf *keys, struct lsmi_cache *cache,
                                struct lsm_sstable *const *sstables, size_t count)
{
    struct base_buf list;
    struct lsm_sstable *sst = NULL;
    base_buf_init(&list, LSMI_SAVED_KEYS_SIZE_MAX);
    lsmi_cache_list_blocks(cache, LSMI_PART_COUNTER, &list);

    struct lsmi_block_location *blocks = (struct lsmi_block_location *)(void *)list.data;
    const size_t block_count = list.len / sizeof *blocks;
    if (block_count > 0)
        qsort(blocks, block_count, sizeof *blocks, compare_locations);

    for (size_t i = 0; i < block_count; i++) {
        if (i == 0 || blocks[i].file != blocks[i - 1].file)
            sst = find_sstable(sstables, count, blocks[i].file);
        if (!sst)
            continue;

        const size_t start = keys->len;
        base_buf_add(keys, sst->info.table_id.bytes, sizeof sst->info.table_id.bytes);
        base_buf_add_varint(keys, sst->info.id);
        base_buf_add_varint(keys, blocks[i].offset);
        base_buf_add_varint(keys, blocks[i].frame_len);
        base_buf_add_varint(keys, 0); /* the level of a data block */
        if (base_buf_end_or_undo(keys, start) != BASE_OK)
            break;
    }

    base_buf_fini(&list);
}

bool lsmi_saved_keys_next(struct base_reader *in, enum lsm_cache which, struct lsmi_saved_key *key)
{
    uint64_t frame_len, level;
    *key = (struct lsmi_saved_key){0};
    if (!base_get_uuid(in, &key->table_id))
        return false;
    if (which == LSM_CACHE_ROW)
        return base_get_bytes(in, &key->pkey) && key->pkey.len >= TOKEN_LEN &&
               key->pkey.len <= MODEL_PKEY_LEN_MAX;
    if (!base_get_varint(in, &key->sstable_id) || !base_get_varint(in, &key->offset) ||
        !base_get_varint(in, &frame_len) || !base_get_varint(in, &level))
        return false;
    key->frame_len = (uint32_t)frame_len;
    return frame_len <= UINT32_MAX && level == 0;
}

static void encode_header(struct base_slice keys, uint8_t header[HEADER_LEN])
{
    memcpy(header, magic, MAGIC_LEN);
    base_put_le64(header + MAGIC_LEN, base_checksum(keys.data, keys.len));
}

/* The file is replaced in place. A crash can leave a torn file, which fails its checksum. */
int lsmi_saved_keys_write(struct base_fs *fs, const char *path, struct base_slice keys,
                          struct base_err *err)
{
    struct base_file *file;
    uint8_t header[HEADER_LEN];
    int rc = base_fs_remove(fs, path, err);
    if (rc != BASE_OK && rc != BASE_E_NOTFOUND)
        return rc;
    base_err_clear(err);
    if (keys.len == 0)
        return BASE_OK;
    encode_header(keys, header);
    BASE_TRY(base_fs_open(fs, path, BASE_OPEN_WRITE | BASE_OPEN_CREATE | BASE_OPEN_EXCLUSIVE, &file,
                          err));
    rc = base_file_write(file, 0, header, sizeof header, err);
    if (rc == BASE_OK)
        rc = base_file_write(file, sizeof header, keys.data, keys.len, err);
    base_file_close(file);
    return rc;
}

static int read_keys(struct base_file *file, const char *path, struct base_buf *keys,
                     struct base_err *err)
{
    uint8_t header[HEADER_LEN] = {0}, expected[HEADER_LEN];
    uint64_t size;
    size_t got;
    BASE_TRY(base_file_size(file, &size, err));
    if (size <= HEADER_LEN || size - HEADER_LEN > LSMI_SAVED_KEYS_SIZE_MAX)
        return base_err_set(err, BASE_E_CORRUPT, "%s: invalid file size", path);
    const size_t len = (size_t)size - HEADER_LEN;
    if (base_buf_reserve(keys, len) != BASE_OK)
        return base_err_no_memory(err, path);
    BASE_TRY(base_file_read(file, 0, header, sizeof header, &got, err));
    BASE_TRY(base_file_read(file, HEADER_LEN, keys->data, len, &got, err));
    encode_header(base_slice(keys->data, got), expected);
    if (memcmp(header, expected, HEADER_LEN) != 0)
        return base_err_set(err, BASE_E_CORRUPT, "%s: unknown format or checksum mismatch", path);
    keys->len = got;
    return BASE_OK;
}

int lsmi_saved_keys_read(struct base_fs *fs, const char *path, struct base_buf *keys,
                         struct base_err *err)
{
    struct base_file *file;
    BASE_TRY(base_fs_open(fs, path, BASE_OPEN_READ, &file, err));
    const int rc = read_keys(file, path, keys, err);
    base_file_close(file);
    return rc;
}
