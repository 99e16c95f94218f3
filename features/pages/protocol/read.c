/* Reading blocks, with prefetching. A block is its version in the checkpoint's map, with the
 * patches of the log applied. The result of patching is verified and cached like an object. */
#include "base/scoped.h"
#include "features/pages/protocol/protocol_private.h"

/* Loads node `index` of a level into the path. If it has to be fetched, some of its siblings come
 * with it. `refs` holds the `count` references of its parent, of which number `own` is the
 * node's. */
static int load_node(struct pages_connection *db, unsigned level, uint32_t index,
                     const struct model_db_ref *refs, size_t count, size_t own,
                     struct base_err *err)
{
    enum { GROUP = 16, MISSES_MIN = 4 };
    struct pagesi_wanted wanted[GROUP];
    struct pagesi_entry **node = &db->snapshot.path[level];
    if (*node && (*node)->key.checksum == refs[own].checksum)
        return BASE_OK;

    /* A short program needs few nodes, and those of a large map might be evicted unused. */
    const bool is_small = pagesi_count_blocks(db->snapshot.size) <= pagesi_get_span(PAGESI_BRANCH);
    const uint32_t group = is_small && db->pattern.miss_count >= MISSES_MIN ? GROUP : 1;
    size_t wanted_count = 0;
    for (uint32_t i = 0; i < group; i++)
        if ((own ^ i) < count)
            wanted[wanted_count++] =
                (struct pagesi_wanted){refs[own ^ i], pagesi_position(level, index ^ i), NULL};

    pagesi_cache_release(db->config.cache, *node);
    return pagesi_load(&db->head, db->snapshot.tip.base.sequence, wanted, wanted_count, node, err);
}

int pagesi_find_ref(struct pages_connection *db, unsigned level, uint32_t block,
                    struct model_db_ref *out, struct base_err *err)
{
    struct pagesi_snapshot *snapshot = &db->snapshot;
    const struct model_db_ref *refs = &pagesi_get_record(snapshot->record)->root;
    size_t count = 1, child = 0;

    for (unsigned at = PAGESI_ROOT; at > level; at--) {
        BASE_TRY(load_node(db, at, block / pagesi_get_span(at), refs, count, child, err));

        refs = (const void *)snapshot->path[at]->data;
        count = snapshot->path[at]->len / sizeof *refs;
        child = block % pagesi_get_span(at) / pagesi_get_span(at - 1);
        if (child >= count)
            return pagesi_report_damage("the map of pages", err);
    }

    *out = refs[child];
    return BASE_OK;
}

/* How to obtain a block of the snapshot. It starts from `cached`, `stored`, or else zeros. */
struct recipe {
    struct pagesi_entry *cached; /* a reference to the newest version in the cache, or NULL */
    bool needs_fetch;
    struct pagesi_wanted stored;
    size_t patch_count;
    uint16_t
        patches[MODEL_DB_LOG_COMMITS_MAX]; /* the indexes of those to apply, the newest first */
};

static struct pagesi_entry *find_cached(struct pages_connection *db, uint32_t block,
                                        uint64_t checksum)
{
    return pagesi_cache_find(
        db->config.cache,
        pagesi_make_key(&db->head, pagesi_position(PAGESI_BLOCK, block), checksum));
}

/* Begins a recipe. Returns true if it is complete without the checkpoint's version of the block. */
static bool search_log(struct pages_connection *db, uint32_t block, struct recipe *recipe)
{
    const struct pagesi_patch *all = db->snapshot.patches;
    recipe->cached = NULL;
    recipe->needs_fetch = false;
    recipe->patch_count = 0;

    for (const struct pagesi_patch *patch = pagesi_find_patch(&db->snapshot, block); patch;
         patch = patch->previous ? &all[patch->previous - 1] : NULL) {
        if ((recipe->cached = find_cached(db, block, patch->checksum)))
            return true;

        recipe->patches[recipe->patch_count++] = (uint16_t)(patch - all);
        if (patch->is_whole)
            return true;
    }
    return false;
}

static int find_recipe(struct pages_connection *db, uint32_t block, struct recipe *recipe,
                       struct base_err *err)
{
    if (search_log(db, block, recipe))
        return BASE_OK;

    recipe->stored = (struct pagesi_wanted){.position = pagesi_position(PAGESI_BLOCK, block)};
    BASE_TRY(pagesi_find_ref(db, PAGESI_BLOCK, block, &recipe->stored.ref, err));
    recipe->cached = find_cached(db, block, recipe->stored.ref.checksum);
    recipe->needs_fetch = !recipe->cached;
    return BASE_OK;
}

/* Fetching in batches. */

/* Pins the checkpoint's objects on `level` that cover the blocks. */
static int pin_level(struct pages_connection *db, unsigned level, const uint32_t *blocks,
                     size_t count, struct pagesi_pins *pins, struct base_err *err)
{
    const uint32_t end = pagesi_count_blocks(pagesi_get_record(db->snapshot.record)->size);
    const uint32_t span = pagesi_get_span(level);
    struct pagesi_entry **entries = &pins->entries[pins->count];
    if (count == 0)
        return BASE_OK;

    BASE_SCOPED(struct pagesi_wanted, wanted, count, err);
    BASE_ASSERT(pins->count + count <= BASE_COUNT(pins->entries));
    for (size_t i = 0; i < count; i++)
        pins->entries[pins->count++] = NULL;

    /* A further round is needed only if a replica lacks some of the objects. */
    for (;;) {
        size_t missing = 0;
        for (size_t i = 0; i < count; i++) {
            const uint32_t index = blocks[i] / span;
            if (entries[i] || index * span >= end || (i > 0 && index == blocks[i - 1] / span))
                continue;

            struct pagesi_wanted *next = &wanted[missing];
            *next = (struct pagesi_wanted){.position = pagesi_position(level, index),
                                           .pin = &entries[i]};
            BASE_TRY(pagesi_find_ref(db, level, index * span, &next->ref, err));
            entries[i] = pagesi_cache_find(
                db->config.cache, pagesi_make_key(&db->head, next->position, next->ref.checksum));
            missing += !entries[i];
        }
        if (missing == 0)
            return BASE_OK;

        BASE_TRY(pagesi_load(&db->head, db->snapshot.tip.base.sequence, wanted, missing,
                             wanted->pin, err));
    }
}

int pagesi_pin_map(struct pages_connection *db, const uint32_t *blocks, size_t count,
                   struct pagesi_pins *pins, struct base_err *err)
{
    BASE_TRY(pin_level(db, PAGESI_BRANCH, blocks, count, pins, err));
    return pin_level(db, PAGESI_LEAF, blocks, count, pins, err);
}

int pagesi_pin_blocks(struct pages_connection *db, const uint32_t *blocks, size_t count,
                      struct pagesi_pins *pins, struct base_err *err)
{
    uint32_t stored[PAGES_PREFETCH_MAX];
    size_t stored_count = 0;
    BASE_ASSERT(count <= PAGES_PREFETCH_MAX);

    for (size_t i = 0; i < count; i++) {
        struct recipe recipe;
        if (blocks[i] >= pagesi_count_blocks(db->snapshot.size))
            continue;

        if (search_log(db, blocks[i], &recipe))
            pins->entries[pins->count++] = recipe.cached;
        else
            stored[stored_count++] = blocks[i];
    }

    BASE_TRY(pagesi_pin_map(db, stored, stored_count, pins, err));
    return pin_level(db, PAGESI_BLOCK, stored, stored_count, pins, err);
}

void pagesi_unpin(struct pages_connection *db, struct pagesi_pins *pins)
{
    while (pins->count > 0)
        pagesi_cache_release(db->config.cache, pins->entries[--pins->count]);
}

/* Warming up. */

void pagesi_note_hot_blocks(struct pages_connection *db)
{
    struct pagesi_read_pattern *pattern = &db->pattern;
    if (db->snapshot.patch_count > 0)
        pattern->hot_count = 0;

    /* The blocks with several patches precede the others, and recent ones precede older ones. */
    for (int pass = 0; pass < 2; pass++) {
        for (size_t i = db->snapshot.patch_count; i-- > 0;) {
            const struct pagesi_patch *patch = &db->snapshot.patches[i];
            if (pattern->hot_count < BASE_COUNT(pattern->hot) && (patch->previous == 0) == pass &&
                pagesi_find_patch(&db->snapshot, patch->block) == patch)
                pattern->hot[pattern->hot_count++] = patch->block;
        }
    }
}

/* Returns how many blocks the cache can keep until they are read. */
static size_t get_prefetch_limit(const struct pages_connection *db)
{
    return pagesi_max(1, pages_cache_get_limit(db->config.cache) / PAGES_BLOCK_SIZE / 4);
}

static int fetch_hot_blocks(struct pages_connection *db)
{
    struct pagesi_read_pattern *pattern = &db->pattern;
    BASE_TRY(pages_begin_again(db, NULL));
    if (pattern->warmed_sequence == db->snapshot.tip.base.sequence)
        return BASE_OK;

    pattern->warmed_sequence = db->snapshot.tip.base.sequence;
    if (pattern->hot_count == 0)
        pagesi_note_hot_blocks(db);

    BASE_SCOPED(struct pagesi_pins, pins, 1, NULL);
    pins->count = 0;
    const int rc = pagesi_pin_blocks(
        db, pattern->hot, pagesi_min(pattern->hot_count, get_prefetch_limit(db)), pins, NULL);
    pagesi_unpin(db, pins);
    return rc;
}

void pagesi_warm_up(struct pages_connection *db)
{
    db->head.retries = false;
    (void)fetch_hot_blocks(db);
    if (!db->pattern.has_read_clock) /* the first stamp needs a request */
        db->pattern.has_read_clock =
            pagesi_make_stamp(db, &(struct pages_stamp){0}, NULL) == BASE_OK;
    db->head.retries = true;
}

/* Prefetching. */

void pages_announce_reads(struct pages_connection *db, const uint32_t *blocks, size_t count)
{
    BASE_ASSERT(count <= PAGES_PREFETCH_MAX);
    db->pattern.announced_count = count;
    if (count)
        memcpy(db->pattern.announced, blocks, count * sizeof *blocks);
}

/* Records a miss, and returns the size of the aligned window of blocks that is worth fetching. A
 * request costs as much as about 16 more blocks. The window grows while consecutive misses are
 * close together, or once scattered ones have cost as much as all blocks below their leaf. */
static uint32_t choose_window(struct pages_connection *db, uint32_t block, size_t cache_bytes)
{
    enum { REQUEST_COST = 16, RECENT_MISSES = 4 };
    static const uint32_t windows[] = {1, 8, 16, 16, 32, 64, PAGESI_FANOUT};

    struct pagesi_read_pattern *pattern = &db->pattern;
    const uint32_t leaf = block / PAGESI_FANOUT, now = ++pattern->miss_count;
    struct pagesi_leaf_misses *misses = &pattern->leaves[leaf % BASE_COUNT(pattern->leaves)];
    if (misses->block / PAGESI_FANOUT != leaf)
        misses->count = 0;

    const uint64_t distance = pagesi_max(block, misses->block) - pagesi_min(block, misses->block);
    const bool continues = misses->count > 0 && now - misses->latest <= RECENT_MISSES &&
                           distance <= windows[misses->run] + REQUEST_COST / 2;
    *misses = (struct pagesi_leaf_misses){.block = block,
                                          .latest = now,
                                          .count = misses->count + 1,
                                          .run = continues ? misses->run + 1 : 0};

    /* If the database exceeds the cache, a block is only useful if it is read soon. */
    const bool is_paid =
        misses->count >= PAGESI_FANOUT / REQUEST_COST && db->snapshot.size <= cache_bytes;
    if (!is_paid && windows[misses->run] < PAGESI_FANOUT)
        return windows[misses->run];

    misses->count = 0;
    return PAGESI_FANOUT;
}

/* Lists the blocks that are to be fetched together with `block`, and returns their number. */
static size_t choose_companions(struct pages_connection *db, uint32_t block,
                                uint32_t out[PAGES_PREFETCH_MAX])
{
    const struct pagesi_read_pattern *pattern = &db->pattern;
    const size_t cache_bytes = pages_cache_get_limit(db->config.cache);
    const size_t count_max = get_prefetch_limit(db);
    size_t count = 0;

    for (size_t i = 0; i < pattern->announced_count && count < count_max; i++)
        if (count > 0 || pattern->announced[i] == block)
            out[count++] = pattern->announced[i];
    if (count > 0)
        return count;

    const uint32_t window = (uint32_t)pagesi_min(choose_window(db, block, cache_bytes), count_max);
    for (uint32_t i = 0; i < window; i++)
        out[i] = block - block % window + i;
    return window;
}

/* Fetches recipe->stored into recipe->cached. */
static int fetch_block(struct pages_connection *db, uint32_t block, struct recipe *recipe,
                       struct base_err *err)
{
    uint32_t companions[PAGES_PREFETCH_MAX];
    BASE_SCOPED(struct pagesi_wanted, wanted, PAGES_PREFETCH_MAX, err);
    BASE_SCOPED(struct pagesi_pins, pins, 1, err);
    size_t companion_count = choose_companions(db, block, companions), count = 0;

    pins->count = 0;
    if (pagesi_pin_map(db, companions, companion_count, pins, NULL) != BASE_OK)
        companion_count = 0;

    wanted[count++] = recipe->stored;
    for (size_t i = 0; i < companion_count; i++) {
        struct recipe other;
        if (companions[i] == block || companions[i] >= pagesi_count_blocks(db->snapshot.size))
            continue;
        if (find_recipe(db, companions[i], &other, NULL) != BASE_OK)
            break;

        pagesi_cache_release(db->config.cache, other.cached);
        if (other.needs_fetch)
            wanted[count++] = other.stored;
    }

    pagesi_unpin(db, pins);
    return pagesi_load(&db->head, db->snapshot.tip.base.sequence, wanted, count, &recipe->cached,
                       err);
}

/* Reading. */

static int apply_patches(struct pages_connection *db, const struct recipe *recipe,
                         struct pagesi_entry **out, struct base_err *err)
{
    const struct pagesi_patch *all = db->snapshot.patches, *newest = &all[recipe->patches[0]];
    const uint64_t position = pagesi_position(PAGESI_BLOCK, newest->block);
    struct pagesi_entry *result =
        pagesi_entry_new(recipe->cached ? recipe->cached->data : NULL, PAGES_BLOCK_SIZE);
    if (!result)
        return base_err_no_memory(err, NULL);

    bool is_valid = true;
    for (size_t i = recipe->patch_count; is_valid && i-- > 0;)
        is_valid = pagesi_patch_apply(&all[recipe->patches[i]], result->data);
    if (!is_valid || pagesi_compute_checksum(&db->head, position, result->data, result->len) !=
                         newest->checksum) {
        pagesi_cache_discard(db->config.cache, result);
        return pagesi_report_damage("a commit in the log", err);
    }

    pagesi_cache_insert(db->config.cache, pagesi_make_key(&db->head, position, newest->checksum),
                        result);
    *out = result;
    return BASE_OK;
}

int pagesi_get_block(struct pages_connection *db, uint32_t block, struct pagesi_entry **out,
                     struct base_err *err)
{
    struct recipe recipe;
    *out = NULL;
    BASE_TRY(find_recipe(db, block, &recipe, err));
    if (recipe.needs_fetch)
        BASE_TRY(fetch_block(db, block, &recipe, err));

    if (recipe.cached && recipe.cached->len != PAGES_BLOCK_SIZE) {
        pagesi_cache_discard(db->config.cache, recipe.cached);
        return pagesi_report_damage("a page", err);
    }
    if (recipe.patch_count == 0) {
        *out = recipe.cached;
        return BASE_OK;
    }

    /* The versions of a busy block must not fill the cache. That of the checkpoint stays, so that
     * an older snapshot can rebuild its own without a request. */
    const int rc = apply_patches(db, &recipe, out, err);
    if (db->snapshot.patches[recipe.patches[recipe.patch_count - 1]].previous)
        pagesi_cache_discard(db->config.cache, recipe.cached);
    else
        pagesi_cache_release(db->config.cache, recipe.cached);
    return rc;
}

int pages_read(struct pages_connection *db, uint64_t offset, void *out, size_t len,
               struct base_err *err)
{
    BASE_ASSERT(offset + len <= pages_get_size(db));
    for (uint8_t *to = out; len > 0;) {
        const uint32_t block = (uint32_t)(offset / PAGES_BLOCK_SIZE);
        const size_t part = pagesi_clip_to_block(offset, len);

        if (pages_scratch_has(&db->changes, block)) {
            BASE_TRY(pages_scratch_read(&db->changes, offset, to, part, err));
        } else {
            struct pagesi_entry *entry;
            BASE_TRY(pagesi_get_block(db, block, &entry, err));
            memcpy(to, entry->data + offset % PAGES_BLOCK_SIZE, part);
            pagesi_cache_release(db->config.cache, entry);
        }

        to += part;
        offset += part;
        len -= part;
    }
    return BASE_OK;
}

/* Sets *out to the key of a block, without a chunk if the log has changed the block. */
static int identify_block(struct pages_connection *db, uint32_t block, struct model_db_ref *out,
                          struct base_err *err)
{
    const struct pagesi_patch *patch = pagesi_find_patch(&db->snapshot, block);
    *out = (struct model_db_ref){0, patch ? patch->checksum : 0};
    return patch ? BASE_OK : pagesi_find_ref(db, PAGESI_BLOCK, block, out, err);
}

int pages_compare_block(struct pages_connection *db, struct pages_connection *other, uint32_t block,
                        bool *is_equal, struct base_err *err)
{
    struct model_db_ref own, others;
    BASE_TRY(identify_block(db, block, &own, err));
    BASE_TRY(identify_block(other, block, &others, err));
    *is_equal = own.checksum == others.checksum;

    if (!*is_equal || db->turn.is_locked ||
        (own.chunk && own.chunk == others.chunk && !db->head.store->is_unchecked))
        return BASE_OK;
    return pages_read(db, (uint64_t)block * PAGES_BLOCK_SIZE, &(char){0}, 1, err);
}
