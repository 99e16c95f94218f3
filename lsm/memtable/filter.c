/* The Bloom filter of a memtable's tree (lsm/memtable/filter.h). */
#include "lsm/memtable/filter.h"

#include "base/arena.h"
#include "model/type/key.h"

enum { KEYS_MIN = 512, KEYS_PER_WORD = 8, LOG_FIRST = 8 };

/* There is one writer, so the word needs no atomic update. */
static void set_bits(struct lsmi_mt_filter_words *words, uint64_t hash)
{
    uint64_t bits;
    _Atomic uint64_t *word = lsmi_mt_filter_locate(words, hash, &bits);
    atomic_store_explicit(word, atomic_load_explicit(word, memory_order_relaxed) | bits,
                          memory_order_relaxed);
}

/* Returns new words that have all keys of the tree, or NULL if memory runs out. */
static struct lsmi_mt_filter_words *build_words(struct base_arena *arena, unsigned log,
                                                const struct lsmi_btree *tree, bool has_terms)
{
    struct lsmi_mt_filter_words *words =
        base_arena_zalloc(arena, sizeof *words + (sizeof *words->all << log));
    if (!words)
        return NULL;
    words->log = log;

    struct lsmi_btree_cursor at;
    lsmi_btree_seek(tree, (struct base_slice){0}, &at);
    for (const struct lsmi_btree_item *item; (item = lsmi_btree_get_current(&at));
         lsmi_btree_next(&at)) {
        if (has_terms) {
            const struct base_slice key = lsmi_btree_key(item);
            set_bits(words, lsmi_mt_filter_hash(base_slice(key.data, model_pkey_len(key)), true));
        } else {
            set_bits(words, lsmi_btree_get_current_prefix(&at)); /* this spares a cache miss */
        }
    }
    return words;
}

bool lsmi_mt_filter_add(struct lsmi_mt_filter *filter, struct base_arena *arena,
                        const struct lsmi_btree *tree, uint32_t count, struct base_slice key,
                        bool is_term)
{
    struct lsmi_mt_filter_words *words = atomic_load_explicit(&filter->words, memory_order_relaxed);
    if (BASE_UNLIKELY(count >= (words ? (uint64_t)KEYS_PER_WORD << words->log : KEYS_MIN))) {
        if (!(words = build_words(arena, words ? words->log + 2 : LOG_FIRST, tree, is_term)))
            return false;
        atomic_store_explicit(&filter->words, words, memory_order_release);
    }

    if (words)
        set_bits(words, lsmi_mt_filter_hash(key, is_term));
    return true;
}
