/* Looks ahead in the entries of an index while the disk is slow, and prefetches their rows
 * (read_private.h). */
#include "lsm/read/read_private.h"

#include "lsm/sstable/format.h"
#include "lsm/sstable/prefetch.h"
#include "lsm/store_private.h"

enum { KEY_BYTES_MAX = 256 << 10 }; /* a batch ends early once its keys take this much */

/* Moves the entry's bytes into the arena, and adds the blocks of its row to the batch. */
static int keep_entry(struct lsmi_lookahead *a, const struct lsmi_version *version,
                      struct lsmi_found_entry *entry, struct lsmi_prefetch *batch)
{
    struct lsm_row_key *key = &entry->key;
    struct base_buf bytes;
    base_buf_init_in_arena(&bytes, &a->arena, SIZE_MAX / 2);
    BASE_TRY(base_arena_copy(&a->arena, entry->term, &entry->term));
    BASE_TRY(lsmi_row_key_copy(key, &bytes, key));
    if (!key->pkey.len || !lsmi_read_includes_key(a->cmd, key))
        return BASE_OK;

    const struct model_range row = {key->ckey, key->ckey};
    for (size_t i = 0; i < version->run_count; i++) {
        struct lsm_sstable *sst = lsmi_version_find(version, i, key->token);
        if (sst && lsmi_bounds_may_match(&sst->bounds, (struct model_slices){&row, 1}))
            lsmi_prefetch_add(
                batch, (struct lsmi_sst_target){sst, base_buf_view(&bytes), key->pkey.len, a->cmd});
    }
    return BASE_OK;
}

/* Reads the next batch of entries, and waits for their blocks. The batches of a read that needs
 * more entries than it expected double in size. */
__attribute__((noinline)) static int fill(struct lsmi_lookahead *a,
                                          const struct lsmi_version *version, struct base_err *err)
{
    const size_t wanted = a->expected < LSMI_PREFETCH_MAX ? a->expected + 1 : LSMI_PREFETCH_MAX;
    struct lsmi_prefetch batch = {0};
    a->expected = 2 * wanted;
    a->at = a->count = 0;
    base_arena_reset(&a->arena);
    if (!(a->entries = base_arena_alloc(&a->arena, wanted * sizeof *a->entries)))
        return base_err_no_memory(err, "read by index");

    int rc = BASE_OK;
    for (size_t bytes = 0; rc == BASE_OK && a->count < wanted && bytes < KEY_BYTES_MAX;) {
        struct lsmi_found_entry *entry = &a->entries[a->count++];
        if ((rc = a->next(a, entry, err)) != BASE_OK || entry->is_end)
            break;
        bytes += entry->key.pkey.len + entry->key.ckey.len;
        rc = base_err_explain(err, keep_entry(a, version, entry, &batch), "read by index");
    }

    lsmi_prefetch_run(&batch);
    a->count = rc == BASE_OK ? a->count : 0;
    return rc;
}

int lsmi_lookahead_next(struct lsmi_lookahead *a, struct lsmi_found_entry *out,
                        struct base_err *err)
{
    if (a->at == a->count && !lsm_is_disk_slow(a->read->store))
        return a->next(a, out, err);

    if (a->at == a->count)
        BASE_TRY(fill(a, a->read->version, err));
    *out = a->entries[a->at++];
    return BASE_OK;
}
