/* Index components of an SSTable: one file per index, stored next to the SSTable and sharing its
 * lifetime (lsm/index/index.h).
 *
 * Invariants:
 *  1. A component's file name appears only when the file is complete and durable, so its presence
 *     means that the component is built. The manifest does not list components, because they can be
 *     rebuilt from the SSTable.
 *  2. The SSTable holds a reference to each component, and readers take their own. A component that
 *     is dropped, or whose SSTable is removed, thus stays readable. Its file is deleted when the
 *     last reference is released. */
#include "lsm/index/index.h"

#include <stdio.h>

#include "base/assert_locked.h"
#include "base/fs.h"
#include "base/log.h"
#include "lsm/core/index_key.h"
#include "lsm/sstable/format.h"
#include "model/row/index_terms.h"

/* Files. */

void lsmi_index_path(const char *dir, uint64_t sstable_id, uint32_t index_id, char *path,
                     size_t size)
{
    snprintf(path, size, "%s/%010llu.%u.idx", dir, (unsigned long long)sstable_id, index_id);
}

bool lsmi_index_name_parse(const char *name, uint64_t *sstable_id, uint32_t *index_id)
{
    char canonical[LSMI_INDEX_SUFFIX_MAX];
    char *end;
    unsigned long long id = strtoull(name, &end, 10);
    unsigned long index = *end == '.' ? strtoul(end + 1, NULL, 10) : 0;
    *sstable_id = id;
    *index_id = (uint32_t)index;
    snprintf(canonical, sizeof canonical, "%010llu.%lu.idx", id, index);
    return index > 0 && index <= UINT32_MAX && strcmp(canonical, name) == 0;
}

bool lsmi_indexer_has_index(const struct model_indexer *indexer, uint32_t index_id)
{
    for (size_t i = 0; indexer && i < model_indexer_count(indexer); i++)
        if (model_indexer_id(indexer, i) == index_id)
            return true;
    return false;
}

/* A component's `level` field stores the index id. */
bool lsmi_component_belongs_to(const struct lsm_sstable *component, const struct lsm_sstable *sst,
                               uint32_t index_id)
{
    const struct lsm_sstable_info *a = lsmi_sst_info(component), *b = lsmi_sst_info(sst);
    return a->id == b->id && a->level == index_id && base_uuid_equal(a->table_id, b->table_id) &&
           base_uuid_equal(a->host_id, b->host_id);
}

/* A component's `window_length` field is one more than the number of rows that may be null, or 0 if
 * an older release wrote it. In a vector index, it is the negated number of vectors. */
bool lsmi_component_lists_all_nulls(const struct lsm_sstable *component)
{
    return (uint64_t)component->info.window_length - 1 <= LSMI_INDEX_NULLS_MAX;
}

uint64_t lsmi_component_count_values(const struct lsm_sstable *component)
{
    const struct lsm_sstable_info *info = &component->info;
    if (info->window_length < 0)
        return -(uint64_t)info->window_length;
    uint64_t nulls = info->window_length ? LSMI_INDEX_NULLS_MAX : 0;
    if (lsmi_component_lists_all_nulls(component))
        nulls = (uint64_t)info->window_length - 1;
    return info->row_count > nulls ? info->row_count - nulls : 0;
}

/* Opens and attaches the component at `path` if it exists. An unusable file is removed, to be
 * rebuilt later. */
static int open_component(struct base_fs *fs, const char *path, struct base_log *log,
                          struct lsmi_cache *cache, struct lsm_sstable *sst, uint32_t index_id,
                          struct base_err *err)
{
    struct lsm_sstable *component;
    int rc = lsmi_sst_open(fs, path, cache, &component, err);
    if (rc == BASE_E_NOTFOUND) {
        base_err_clear(err);
        return BASE_OK;
    }

    if (rc == BASE_OK && !lsmi_component_belongs_to(component, sst, index_id)) {
        lsmi_sst_release(component);
        rc = base_err_set(err, BASE_E_CORRUPT, "%s belongs to another SSTable or index", path);
    }

    if (rc == BASE_E_CORRUPT || rc == BASE_E_VERSION) {
        base_logf(log, BASE_LOG_ERROR, "an index file is corrupt and will be rebuilt: %s",
                  err ? base_err_text(err) : path);
        base_err_clear(err);
        rc = base_fs_remove(fs, path, err);
        /* A read-only store cannot remove the file. That is harmless: the component stays detached,
         * so lookups scan the SSTable instead. */
        return rc == BASE_E_READONLY ? BASE_OK : rc;
    }

    return rc == BASE_OK ? lsmi_component_attach(sst, index_id, component, err) : rc;
}

int lsmi_components_open(struct base_fs *fs, const char *dir, struct base_log *log,
                         struct lsmi_cache *cache, struct lsm_sstable *sst,
                         const struct model_indexer *indexer, struct base_err *err)
{
    int rc = BASE_OK;
    struct base_err own = {0};
    err = err ? err : &own;
    for (size_t i = 0; indexer && i < model_indexer_count(indexer) && rc == BASE_OK; i++) {
        char path[4096];
        uint32_t id = model_indexer_id(indexer, i);
        lsmi_index_path(dir, lsmi_sst_info(sst)->id, id, path, sizeof path);
        rc = open_component(fs, path, log, cache, sst, id, err);
    }
    return rc;
}

/* Attached components. */

static struct lsmi_component *find_component(struct lsm_sstable *sst, uint32_t index_id)
{
    for (size_t i = 0; i < sst->component_count; i++)
        if (sst->components[i].index_id == index_id)
            return &sst->components[i];
    return NULL;
}

struct lsm_sstable *lsmi_component_find(struct lsm_sstable *sst, uint32_t index_id)
{
    pthread_mutex_lock(&sst->components_lock);
    struct lsmi_component *component = find_component(sst, index_id);
    struct lsm_sstable *file = component ? lsmi_sst_acquire(component->file) : NULL;
    pthread_mutex_unlock(&sst->components_lock);
    return file;
}

bool lsmi_component_exists(struct lsm_sstable *sst, uint32_t index_id)
{
    pthread_mutex_lock(&sst->components_lock);
    bool exists = find_component(sst, index_id) != NULL;
    pthread_mutex_unlock(&sst->components_lock);
    return exists;
}

/* Removes a component from the list and returns its reference to the caller. */
static struct lsm_sstable *detach_component(struct lsm_sstable *sst, size_t at)
{
    BASE_ASSERT_LOCKED(&sst->components_lock);
    struct lsm_sstable *file = sst->components[at].file;
    sst->components[at] = sst->components[--sst->component_count];
    return file;
}

/* Releases all components. Called when the SSTable's last reference is released
 * (lsm/sstable/reader.c). If `removed`, the SSTable's file is being deleted, so theirs are too. */
static void free_components(struct lsm_sstable *sst, bool removed)
{
    while (sst->component_count) {
        pthread_mutex_lock(&sst->components_lock);
        struct lsm_sstable *file = detach_component(sst, 0);
        pthread_mutex_unlock(&sst->components_lock);
        if (removed)
            lsmi_sst_mark_removed(file);
        lsmi_sst_release_in_place(file);
    }
    free(sst->components);
    sst->components = NULL;
}

int lsmi_component_attach(struct lsm_sstable *sst, uint32_t index_id, struct lsm_sstable *file,
                          struct base_err *err)
{
    struct lsm_sstable *unused = file;
    file->defer_removal = sst->defer_removal;
    file->store = sst->store;

    pthread_mutex_lock(&sst->components_lock);
    struct lsmi_component *earlier = find_component(sst, index_id), *larger;
    if (earlier) {
        unused = earlier->file; /* not marked as removed, because its path now names `file` */
        earlier->file = file;
    } else if ((larger = realloc(sst->components, (sst->component_count + 1) * sizeof *larger))) {
        unused = NULL;
        sst->components = larger;
        sst->components_free = free_components;
        larger[sst->component_count++] = (struct lsmi_component){index_id, file};
    }
    pthread_mutex_unlock(&sst->components_lock);
    const bool is_attached = unused != file;
    lsmi_sst_release(unused);
    return is_attached ? BASE_OK : base_err_no_memory(err, "attach an index file");
}

void lsmi_components_prune(struct lsm_sstable *sst, const struct model_indexer *indexer)
{
    for (;;) {
        struct lsm_sstable *file = NULL;
        pthread_mutex_lock(&sst->components_lock);
        for (size_t i = 0; i < sst->component_count && !file; i++)
            if (!lsmi_indexer_has_index(indexer, sst->components[i].index_id))
                file = detach_component(sst, i);
        pthread_mutex_unlock(&sst->components_lock);
        if (!file)
            return;
        lsmi_sst_mark_removed(file);
        lsmi_sst_release(file);
    }
}

void lsmi_component_drop(struct lsm_sstable *sst, const struct lsm_sstable *component)
{
    struct lsm_sstable *file = NULL;
    pthread_mutex_lock(&sst->components_lock);
    for (size_t i = 0; i < sst->component_count && !file; i++)
        if (sst->components[i].file == component)
            file = detach_component(sst, i);
    pthread_mutex_unlock(&sst->components_lock);
    /* Do not mark the file as removed. A marked file is deleted by path when its last reader
     * finishes. By then the rebuilt component may have been renamed to the same path, and would be
     * deleted instead. */
    lsmi_sst_release(file);
}
