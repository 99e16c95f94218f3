/* The caches of one store (lsm/cache/caches.h). */
#include "lsm/cache/caches.h"

#include <stdio.h>

#include "base/log.h"
#include "lsm/cache/row_cache.h"
#include "lsm/cache/row_source.h"
#include "lsm/cache/saved_keys.h"
#include "lsm/sstable/format.h"

enum { PATH_LEN_MAX = 4096 };

bool lsmi_caches_init(struct lsmi_caches *caches,
                      const struct lsm_cache_options options[LSM_CACHE_COUNT], uint64_t now_ns)
{
    BASE_ASSERT(options[LSM_CACHE_KEY].save_period_ns == 0);
    base_buf_init(&caches->keys, LSMI_SAVED_KEYS_SIZE_MAX);
    caches->rows = lsmi_row_cache_new();
    for (enum lsm_cache which = 0; caches->rows && which < LSM_CACHE_COUNT; which++) {
        lsmi_caches_set_capacity(caches, which, options[which].size_max);
        caches->states[which].save_period_ns = options[which].save_period_ns;
        atomic_init(&caches->states[which].saved_ns, now_ns);
    }
    return caches->rows != NULL;
}

void lsmi_caches_fini(struct lsmi_caches *caches)
{
    lsmi_row_source_free(caches->row_source);
    lsmi_row_cache_free(caches->rows);
    base_buf_fini(&caches->keys);
}

void lsmi_caches_set_capacity(struct lsmi_caches *caches, enum lsm_cache which, uint64_t bytes)
{
    if (which == LSM_CACHE_ROW)
        lsmi_row_cache_set_capacity(caches->rows, bytes);
    else
        lsmi_cache_set_part_capacity(caches->blocks, lsmi_cache_get_part(which), bytes);
}

static void format_path(const struct lsmi_caches *caches, enum lsm_cache which,
                        char path[PATH_LEN_MAX])
{
    snprintf(path, PATH_LEN_MAX, "%s/%s", caches->dir, lsmi_saved_keys_names[which]);
}

/* Loading. */

void lsmi_caches_note_file(struct lsmi_caches *caches, const char *name)
{
    for (enum lsm_cache which = 0; which < LSM_CACHE_COUNT; which++) {
        struct lsmi_cache_state *state = &caches->states[which];
        if (strcmp(name, lsmi_saved_keys_names[which]) == 0) {
            atomic_store(&state->has_file, true);
            atomic_store(&state->needs_load, state->save_period_ns > 0);
        }
    }
}

bool lsmi_caches_need_load(struct lsmi_caches *caches)
{
    for (enum lsm_cache which = 0; which < LSM_CACHE_COUNT; which++)
        if (atomic_load(&caches->states[which].needs_load))
            return true;
    return false;
}

/* Reads the file of the cache that is being loaded. After a failure it has no keys. */
static void read_file(struct lsmi_caches *caches)
{
    char path[PATH_LEN_MAX];
    struct base_err err = {0};
    format_path(caches, caches->loading, path);
    if (lsmi_saved_keys_read(caches->fs, path, &caches->keys, &err) != BASE_OK)
        base_log_of(BASE_LOG_OF_lsm, caches->log, BASE_LOG_INFO, "a cache starts empty: %s",
                    err.text);
    caches->unloaded = base_reader(base_buf_view(&caches->keys));
    caches->loaded_bytes = 0;
}

/* Returns whether loading has read as many bytes as the cache can hold. */
static bool has_loaded_enough(struct lsmi_caches *caches)
{
    if (caches->loading == LSM_CACHE_ROW)
        return caches->loaded_bytes >= lsmi_row_cache_get_capacity(caches->rows);
    return caches->loaded_bytes >= lsmi_cache_get_part_capacity(caches->blocks, LSMI_PART_COUNTER);
}

bool lsmi_caches_next_key(struct lsmi_caches *caches, struct lsmi_saved_key *key)
{
    for (; caches->loading < LSM_CACHE_COUNT; caches->loading++) {
        atomic_bool *needs_load = &caches->states[caches->loading].needs_load;
        if (atomic_load(needs_load) && caches->keys.len == 0)
            read_file(caches);
        if (atomic_load(needs_load) && caches->keys.len > 0 && !has_loaded_enough(caches) &&
            lsmi_saved_keys_next(&caches->unloaded, caches->loading, key))
            return true;
        atomic_store(needs_load, false);
        base_buf_fini(&caches->keys);
    }
    lsmi_row_source_free(caches->row_source);
    caches->row_source = NULL;
    return false;
}

void lsmi_caches_load_key(struct lsmi_caches *caches, const struct lsmi_saved_key *key,
                          struct lsm_sstable *const *sstables, size_t count,
                          uint32_t rows_per_partition)
{
    if (caches->loading == LSM_CACHE_ROW) {
        const struct lsmi_row_table table = {caches->rows, sstables, count, rows_per_partition};
        if (rows_per_partition > 0)
            caches->loaded_bytes += lsmi_row_source_warm(&caches->row_source, &table, key->pkey);
        return;
    }
    for (size_t i = 0; i < count; i++)
        if (sstables[i]->info.id == key->sstable_id)
            caches->loaded_bytes += lsmi_sst_warm_block(sstables[i], key->offset, key->frame_len);
}

/* Saving. */

static bool is_save_due(struct lsmi_cache_state *state, uint64_t now_ns)
{
    const uint64_t saved_ns = atomic_load_explicit(&state->saved_ns, memory_order_relaxed);
    return state->save_period_ns > 0 && now_ns >= saved_ns &&
           now_ns - saved_ns >= state->save_period_ns;
}

bool lsmi_caches_need_save(struct lsmi_caches *caches, uint64_t now_ns)
{
    for (enum lsm_cache which = 0; which < LSM_CACHE_COUNT; which++)
        if (is_save_due(&caches->states[which], now_ns))
            return true;
    return false;
}

/* Saves one cache. If it is empty or is not to be saved, only removes an earlier file. */
static void save_cache(struct lsmi_caches *caches, enum lsm_cache which,
                       struct lsm_sstable *const *sstables, size_t count)
{
    struct lsmi_cache_state *state = &caches->states[which];
    struct base_buf keys;
    base_buf_init(&keys, LSMI_SAVED_KEYS_SIZE_MAX);
    if (state->save_period_ns > 0 && which == LSM_CACHE_ROW)
        lsmi_saved_keys_add_rows(&keys, caches->rows);
    else if (state->save_period_ns > 0)
        lsmi_saved_keys_add_blocks(&keys, caches->blocks, sstables, count);

    if (keys.len > 0 || atomic_load(&state->has_file)) {
        char path[PATH_LEN_MAX];
        struct base_err err = {0};
        format_path(caches, which, path);
        const int rc = lsmi_saved_keys_write(caches->fs, path, base_buf_view(&keys), &err);
        if (rc != BASE_OK)
            base_log_of(BASE_LOG_OF_lsm, caches->log, BASE_LOG_INFO,
                        "cannot save the keys of a cache: %s", err.text);
        atomic_store(&state->has_file, keys.len > 0 || rc != BASE_OK);
    }

    base_buf_fini(&keys);
}

void lsmi_caches_save(struct lsmi_caches *caches, struct lsm_sstable *const *sstables, size_t count,
                      uint64_t now_ns, bool all)
{
    if (atomic_exchange(&caches->is_saving, true))
        return;
    for (enum lsm_cache which = 0; which < LSM_CACHE_COUNT; which++) {
        struct lsmi_cache_state *state = &caches->states[which];
        if ((all || is_save_due(state, now_ns)) && !atomic_load(&state->needs_load)) {
            save_cache(caches, which, sstables, count);
            atomic_store(&state->saved_ns, now_ns);
        }
    }
    atomic_store(&caches->is_saving, false);
}
