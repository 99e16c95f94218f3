/* Reading blocks, with prefetching. A block is its version in the checkpoint's map, with the
 * patches of the log applied. The result of patching is verified and cached like an object. */
#include "base/scoped.h"
#include "features/pages/protocol/protocol_private.h"

/* Loads node `index` of a level into the path. If it has to be fetched, some of its siblings come
 * with it. `refs` holds the `count` references of its parent, of which number `own` is the
 * node's. */
static int load_node(struct db_connection *db, unsigned level, uint32_t index,
                     const struct db_ref *refs, size_t count, size_t own, struct base_err *err)
{
    enum { GROUP = 16, MISSES_MIN = 4 };
    struct dbi_wanted wanted[GROUP];
    struct dbi_entry **node = &db->snapshot.path[level];
    if (*node && (*node)->key.checksum == refs[own].checksum)
        return BASE_OK;

    /* A short program needs few nodes, and those of a large map might be evicted unused. */
    const bool is_small = dbi_count_blocks(db->snapshot.size) <= dbi_get_span(DBI_BRANCH);
    const uint32_t group = is_small && db->pattern.miss_count >= MISSES_MIN ? GROUP : 1;
    size_t wanted_count = 0;
    for (uint32_t i = 0; i < group; i++)
        if ((own ^ i) < count)
            wanted[wanted_count++] =
                (struct dbi_wanted){refs[own ^ i], dbi_position(level, index ^ i), NULL};

    dbi_cache_release(db->config.cache, *node);
    return dbi_load(&db->head, db->snapshot.tip.base.sequence, wanted, wanted_count, node, err);
}

int dbi_find_ref(struct db_connection *db, unsigned level, uint32_t block, struct db_ref *out,
                 struct base_err *err)
{
    struct dbi_snapshot *snapshot = &db->snapshot;
    const struct db_ref *refs = &dbi_get_record(snapshot->record)->root;
    size_t count = 1, child = 0;

    for (unsigned at = DBI_ROOT; at > level; at--) {
        BASE_TRY(load_node(db, at, block / dbi_get_span(at), refs, count, child, err));

        refs = (const void *)snapshot->path[at]->data;
        count = snapshot->path[at]->len / sizeof *refs;
        child = block % dbi_get_span(at) / dbi_get_span(at - 1);
        if (child >= count)
            return dbi_report_damage("the map of pages", err);
    }

    *out = refs[child];
    return BASE_OK;
}

/* How to obtain a block of the snapshot. It starts from `cached`, `stored`, or else zeros. */
struct recipe {
    struct dbi_entry *cached; /* a reference to the newest version in the cache, or NULL */
    bool needs_fetch;
    struct dbi_wanted stored;
    size_t patch_count;
    uint16_t patches[DB_LOG_COMMITS_MAX]; /* the indexes of those to apply, the newest first */
};

static struct dbi_entry *find_cached(struct db_connection *db, uint32_t block, uint64_t checksum)
{
    return dbi_cache_find(db->config.cache,
                          dbi_make_key(&db->head, dbi_position(DBI_BLOCK, block), checksum));
}

/* Begins a recipe. Returns true if it is complete without the checkpoint's version of the block. */
static bool search_log(struct db_connection *db, uint32_t block, struct recipe *recipe)
{
    const struct dbi_patch *all = db->snapshot.patches;
    recipe->cached = NULL;
    recipe->needs_fetch = false;
    recipe->patch_count = 0;

    for (const struct dbi_patch *patch = dbi_find_patch(&db->snapshot, block); patch;
         patch = patch->previous ? &all[patch->previous - 1] : NULL) {
        if ((recipe->cached = find_cached(db, block, patch->checksum)))
            return true;

        recipe->patches[recipe->patch_count++] = (uint16_t)(patch - all);
        if (patch->is_whole)
            return true;
    }
    return false;
}

static int find_recipe(struct db_connection *db, uint32_t block, struct recipe *recipe,
                       struct base_err *err)
{
    if (search_log(db, block, recipe))
        return BASE_OK;

    recipe->stored = (struct dbi_wanted){.position = dbi_position(DBI_BLOCK, block)};
    BASE_TRY(dbi_find_ref(db, DBI_BLOCK, block, &recipe->stored.ref, err));
    recipe->cached = find_cached(db, block, recipe->stored.ref.checksum);
    recipe->needs_fetch = !recipe->cached;
    return BASE_OK;
}

/* Fetching in batches. */

/* Pins the checkpoint's objects on `level` that cover the blocks. */
static int pin_level(struct db_connection *db, unsigned level, const uint32_t *blocks, size_t count,
                     struct dbi_pins *pins, struct base_err *err)
{
    const uint32_t end = dbi_count_blocks(dbi_get_record(db->snapshot.record)->size);
    const uint32_t span = dbi_get_span(level);
    struct dbi_entry **entries = &pins->entries[pins->count];
    if (count == 0)
        return BASE_OK;

    BASE_SCOPED(struct dbi_wanted, wanted, count, err);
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

            struct dbi_wanted *next = &wanted[missing];
            *next = (struct dbi_wanted){.position = dbi_position(level, index), .pin = &entries[i]};
            BASE_TRY(dbi_find_ref(db, level, index * span, &next->ref, err));
            entries[i] = dbi_cache_find(
                db->config.cache, dbi_make_key(&db->head, next->position, next->ref.checksum));
            missing += !entries[i];
        }
        if (missing == 0)
            return BASE_OK;

        BASE_TRY(
            dbi_load(&db->head, db->snapshot.tip.base.sequence, wanted, missing, wanted->pin, err));
    }
}

int dbi_pin_map(struct db_connection *db, const uint32_t *blocks, size_t count,
                struct dbi_pins *pins, struct base_err *err)
{
    BASE_TRY(pin_level(db, DBI_BRANCH, blocks, count, pins, err));
    return pin_level(db, DBI_LEAF, blocks, count, pins, err);
}

int dbi_pin_blocks(struct db_connection *db, const uint32_t *blocks, size_t count,
                   struct dbi_pins *pins, struct base_err *err)
{
    uint32_t stored[DB_PREFETCH_MAX];
    size_t stored_count = 0;
    BASE_ASSERT(count <= DB_PREFETCH_MAX);

    for (size_t i = 0; i < count; i++) {
        struct recipe recipe;
        if (blocks[i] >= dbi_count_blocks(db->snapshot.size))
            continue;

        if (search_log(db, blocks[i], &recipe))
            pins->entries[pins->count++] = recipe.cached;
        else
            stored[stored_count++] = blocks[i];
    }

    BASE_TRY(dbi_pin_map(db, stored, stored_count, pins, err));
    return pin_level(db, DBI_BLOCK, stored, stored_count, pins, err);
}

void dbi_unpin(struct db_connection *db, struct dbi_pins *pins)
{
    while (pins->count > 0)
        dbi_cache_release(db->config.cache, pins->entries[--pins->count]);
}

/* Warming up. */

void dbi_note_hot_blocks(struct db_connection *db)
{
    struct dbi_read_pattern *pattern = &db->pattern;
    if (db->snapshot.patch_count > 0)
        pattern->hot_count = 0;

    /* The blocks with several patches precede the others, and recent ones precede older ones. */
    for (int pass = 0; pass < 2; pass++) {
        for (size_t i = db->snapshot.patch_count; i-- > 0;) {
            const struct dbi_patch *patch = &db->snapshot.patches[i];
            if (pattern->hot_count < BASE_COUNT(pattern->hot) && (patch->previous == 0) == pass &&
                dbi_find_patch(&db->snapshot, patch->block) == patch)
                pattern->hot[pattern->hot_count++] = patch->block;
        }
    }
}

/* Returns how many blocks the cache can keep until they are read. */
static size_t get_prefetch_limit(const struct db_connection *db)
{
    return dbi_max(1, db_cache_get_limit(db->config.cache) / DB_BLOCK_SIZE / 4);
}

static int fetch_hot_blocks(struct db_connection *db)
{
    struct dbi_read_pattern *pattern = &db->pattern;
    BASE_TRY(db_begin_again(db, NULL));
    if (pattern->warmed_sequence == db->snapshot.tip.base.sequence)
        return BASE_OK;

    pattern->warmed_sequence = db->snapshot.tip.base.sequence;
    if (pattern->hot_count == 0)
        dbi_note_hot_blocks(db);

    BASE_SCOPED(struct dbi_pins, pins, 1, NULL);
    pins->count = 0;
    const int rc = dbi_pin_blocks(db, pattern->hot,
                                  dbi_min(pattern->hot_count, get_prefetch_limit(db)), pins, NULL);
    dbi_unpin(db, pins);
    return rc;
}

void dbi_warm_up(struct db_connection *db)
{
    db->head.retries = false;
    (void)fetch_hot_blocks(db);
    if (!db->pattern.has_read_clock) /* the first stamp needs a request */
        db->pattern.has_read_clock = dbi_make_stamp(db, &(struct db_stamp){0}, NULL) == BASE_OK;
    db->head.retries = true;
}

/* Prefetching. */

void db_announce_reads(struct db_connection *db, const uint32_t *blocks, size_t count)
{
    BASE_ASSERT(count <= DB_PREFETCH_MAX);
    db->pattern.announced_count = count;
    if (count)
        memcpy(db->pattern.announced, blocks, count * sizeof *blocks);
}

/* Records a miss, and returns the size of the aligned window of blocks that is worth fetching. A
 * request costs as much as about 16 more blocks. The window grows while consecutive misses are
 * close together, or once scattered ones have cost as much as all blocks below their leaf. */
static uint32_t choose_window(struct db_connection *db, uint32_t block, size_t cache_bytes)
{
    enum { REQUEST_COST = 16, RECENT_MISSES = 4 };
    static const uint32_t windows[] = {1, 8, 16, 16, 32, 64, DBI_FANOUT};

    struct dbi_read_pattern *pattern = &db->pattern;
    const uint32_t leaf = block / DBI_FANOUT, now = ++pattern->miss_count;
    struct dbi_leaf_misses *misses = &pattern->leaves[leaf % BASE_COUNT(pattern->leaves)];
    if (misses->block / DBI_FANOUT != leaf)
        misses->count = 0;

    const uint64_t distance = dbi_max(block, misses->block) - dbi_min(block, misses->block);
    const bool continues = misses->count > 0 && now - misses->latest <= RECENT_MISSES &&
                           distance <= windows[misses->run] + REQUEST_COST / 2;
    *misses = (struct dbi_leaf_misses){.block = block,
                                       .latest = now,
                                       .count = misses->count + 1,
                                       .run = continues ? misses->run + 1 : 0};

    /* If the database exceeds the cache, a block is only useful if it is read soon. */
    const bool is_paid =
        misses->count >= DBI_FANOUT / REQUEST_COST && db->snapshot.size <= cache_bytes;
    if (!is_paid && windows[misses->run] < DBI_FANOUT)
        return windows[misses->run];

    misses->count = 0;
    return DBI_FANOUT;
}

/* Lists the blocks that are to be fetched together with `block`, and returns their number. */
static size_t choose_companions(struct db_connection *db, uint32_t block,
                                uint32_t out[DB_PREFETCH_MAX])
{
    const struct dbi_read_pattern *pattern = &db->pattern;
    const size_t cache_bytes = db_cache_get_limit(db->config.cache);
    const size_t count_max = get_prefetch_limit(db);
    size_t count = 0;

    for (size_t i = 0; i < pattern->announced_count && count < count_max; i++)
        if (count > 0 || pattern->announced[i] == block)
            out[count++] = pattern->announced[i];
    if (count > 0)
        return count;

    const uint32_t window = (uint32_t)dbi_min(choose_window(db, block, cache_bytes), count_max);
    for (uint32_t i = 0; i < window; i++)
        out[i] = block - block % window + i;
    return window;
}

/* Fetches recipe->stored into recipe->cached. */
static int fetch_block(struct db_connection *db, uint32_t block, struct recipe *recipe,
                       struct base_err *err)
{
    uint32_t companions[DB_PREFETCH_MAX];
    BASE_SCOPED(struct dbi_wanted, wanted, DB_PREFETCH_MAX, err);
    BASE_SCOPED(struct dbi_pins, pins, 1, err);
    size_t companion_count = choose_companions(db, block, companions), count = 0;

    pins->count = 0;
    if (dbi_pin_map(db, companions, companion_count, pins, NULL) != BASE_OK)
        companion_count = 0;

    wanted[count++] = recipe->stored;
    for (size_t i = 0; i < companion_count; i++) {
        struct recipe other;
        if (companions[i] == block || companions[i] >= dbi_count_blocks(db->snapshot.size))
            continue;
        if (find_recipe(db, companions[i], &other, NULL) != BASE_OK)
            break;

        dbi_cache_release(db->config.cache, other.cached);
        if (other.needs_fetch)
            wanted[count++] = other.stored;
    }

    dbi_unpin(db, pins);
    return dbi_load(&db->head, db->snapshot.tip.base.sequence, wanted, count, &recipe->cached, err);
}

/* Reading. */

static int apply_patches(struct db_connection *db, const struct recipe *recipe,
                         struct dbi_entry **out, struct base_err *err)
{
    const struct dbi_patch *all = db->snapshot.patches, *newest = &all[recipe->patches[0]];
    const uint64_t position = dbi_position(DBI_BLOCK, newest->block);
    struct dbi_entry *result =
        dbi_entry_new(recipe->cached ? recipe->cached->data : NULL, DB_BLOCK_SIZE);
    if (!result)
        return base_err_no_memory(err, NULL);

    bool is_valid = true;
    for (size_t i = recipe->patch_count; is_valid && i-- > 0;)
        is_valid = dbi_patch_apply(&all[recipe->patches[i]], result->data);
    if (!is_valid ||
        dbi_compute_checksum(&db->head, position, result->data, result->len) != newest->checksum) {
        dbi_cache_discard(db->config.cache, result);
        return dbi_report_damage("a commit in the log", err);
    }

    dbi_cache_insert(db->config.cache, dbi_make_key(&db->head, position, newest->checksum), result);
    *out = result;
    return BASE_OK;
}

int dbi_get_block(struct db_connection *db, uint32_t block, struct dbi_entry **out,
                  struct base_err *err)
{
    struct recipe recipe;
    *out = NULL;
    BASE_TRY(find_recipe(db, block, &recipe, err));
    if (recipe.needs_fetch)
        BASE_TRY(fetch_block(db, block, &recipe, err));

    if (recipe.cached && recipe.cached->len != DB_BLOCK_SIZE) {
        dbi_cache_discard(db->config.cache, recipe.cached);
        return dbi_report_damage("a page", err);
    }
    if (recipe.patch_count == 0) {
        *out = recipe.cached;
        return BASE_OK;
    }

    /* The versions of a busy block must not fill the cache. That of the checkpoint stays, so that
     * an older snapshot can rebuild its own without a request. */
    const int rc = apply_patches(db, &recipe, out, err);
    if (db->snapshot.patches[recipe.patches[recipe.patch_count - 1]].previous)
        dbi_cache_discard(db->config.cache, recipe.cached);
    else
        dbi_cache_release(db->config.cache, recipe.cached);
    return rc;
}

int db_read(struct db_connection *db, uint64_t offset, void *out, size_t len, struct base_err *err)
{
    BASE_ASSERT(offset + len <= db_get_size(db));
    for (uint8_t *to = out; len > 0;) {
        const uint32_t block = (uint32_t)(offset / DB_BLOCK_SIZE);
        const size_t part = dbi_clip_to_block(offset, len);

        if (db_scratch_has(&db->changes, block)) {
            BASE_TRY(db_scratch_read(&db->changes, offset, to, part, err));
        } else {
            struct dbi_entry *entry;
            BASE_TRY(dbi_get_block(db, block, &entry, err));
            memcpy(to, entry->data + offset % DB_BLOCK_SIZE, part);
            dbi_cache_release(db->config.cache, entry);
        }

        to += part;
        offset += part;
        len -= part;
    }
    return BASE_OK;
}

/* Sets *out to the key of a block, without a chunk if the log has changed the block. */
static int identify_block(struct db_connection *db, uint32_t block, struct db_ref *out,
                          struct base_err *err)
{
    const struct dbi_patch *patch = dbi_find_patch(&db->snapshot, block);
    *out = (struct db_ref){0, patch ? patch->checksum : 0};
    return patch ? BASE_OK : dbi_find_ref(db, DBI_BLOCK, block, out, err);
}

int db_compare_block(struct db_connection *db, struct db_connection *other, uint32_t block,
                     bool *is_equal, struct base_err *err)
{
    struct db_ref own, others;
    BASE_TRY(identify_block(db, block, &own, err));
    BASE_TRY(identify_block(other, block, &others, err));
    *is_equal = own.checksum == others.checksum;

    if (!*is_equal || db->turn.is_locked ||
        (own.chunk && own.chunk == others.chunk && !db->head.store->is_unchecked))
        return BASE_OK;
    return db_read(db, (uint64_t)block * DB_BLOCK_SIZE, &(char){0}, 1, err);
}
