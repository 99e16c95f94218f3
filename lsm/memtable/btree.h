/* Arena-allocated B+tree: an ordered map of items that contain their own keys. An empty or
 * single-item tree has no nodes, and a small tree has one growing leaf, so the same structure suits
 * a partition of one row and one of ten million.
 *
 * Items are never removed or moved. The tree is not thread-safe, so its caller must lock it.
 * Lookups do not modify it. */
#ifndef LSM_MEMTABLE_BTREE_H
#define LSM_MEMTABLE_BTREE_H

#include "base/bytes.h"

struct base_arena;

/* Header of every item. The key is `key_len` bytes long and begins `key_at` bytes from the start of
 * the item. */
struct lsmi_btree_item {
    uint32_t key_len;
    uint16_t key_at;
    uint16_t unused;
};
static inline struct base_slice lsmi_btree_key(const struct lsmi_btree_item *item)
{
    return (struct base_slice){(const uint8_t *)item + item->key_at, item->key_len};
}

struct lsmi_btree_node;

struct lsmi_btree {
    void *root;      /* NULL or the only item (height 0), a leaf (height 1), or an inner node */
    uint32_t height; /* number of node levels */
    uint32_t count;  /* number of items */
};

#define LSMI_BTREE_HEIGHT_MAX 12 /* 32^12 items: more than memory */

/* Insertion point for a key. The next insert invalidates it. */
struct lsmi_btree_insertion_point {
    uint64_t prefix;    /* the key's first 8 bytes */
    bool before_single; /* at height 0: the new item sorts before the existing one */
    struct lsmi_btree_node *node[LSMI_BTREE_HEIGHT_MAX]; /* path from the root to the leaf */
    uint16_t at[LSMI_BTREE_HEIGHT_MAX];                  /* index within each node of the path */
};

/* Returns the item with this key, or NULL. */
struct lsmi_btree_item *lsmi_btree_find(const struct lsmi_btree *tree, struct base_slice key);
/* Returns the item with this key. If there is none, returns NULL and sets *spot to the insertion
 * point. */
struct lsmi_btree_item *lsmi_btree_locate(const struct lsmi_btree *tree, struct base_slice key,
                                          struct lsmi_btree_insertion_point *spot);
/* Tests whether `key` follows all items, with one comparison for each level, and then sets *spot to
 * the insertion point. Returns false if it does not, and for a tree of less than two items. */
bool lsmi_btree_locate_end(const struct lsmi_btree *tree, struct base_slice key,
                           struct lsmi_btree_insertion_point *spot);
/* Returns whether the key of an item next to `spot`, which lsmi_btree_locate() has set, begins with
 * `prefix`. That is the first 8 or more bytes of the located key. */
bool lsmi_btree_adjoins_prefix(const struct lsmi_btree *tree,
                               const struct lsmi_btree_insertion_point *spot,
                               struct base_slice prefix);
/* Inserts `item` at a spot that one of the functions above has set. Returns false if out of
 * memory, leaving the tree unchanged. */
bool lsmi_btree_insert(struct lsmi_btree *tree, struct base_arena *arena,
                       const struct lsmi_btree_insertion_point *spot, struct lsmi_btree_item *item);

/* Iterator positioned on an item or past the last one. Any insert invalidates it. */
struct lsmi_btree_cursor {
    const struct lsmi_btree_node *leaf; /* NULL if the tree has no nodes */
    struct lsmi_btree_item *single;     /* at height 0: the only item, or NULL */
    unsigned at;                        /* index in `leaf`; at height 0, 1 means past `single` */
};
/* Positions the cursor on the first item >= `key`, or past the last item. Returns true on an exact
 * match. */
bool lsmi_btree_seek(const struct lsmi_btree *tree, struct base_slice key,
                     struct lsmi_btree_cursor *cursor);
/* Positions the cursor past the last item. */
void lsmi_btree_seek_end(const struct lsmi_btree *tree, struct lsmi_btree_cursor *cursor);
/* Returns the current item, or NULL if the cursor is past the last one. */
struct lsmi_btree_item *lsmi_btree_get_current(const struct lsmi_btree_cursor *cursor);
void lsmi_btree_next(struct lsmi_btree_cursor *cursor);
/* Returns the first 8 bytes of the current key as a big-endian integer, without accessing the item.
 * The cursor must be on an item, in a tree of at least two. */
uint64_t lsmi_btree_get_current_prefix(const struct lsmi_btree_cursor *cursor);
/* Starts loading up to `count` items of the cursor's leaf into the processor's cache, from the
 * current one on in the given direction. */
void lsmi_btree_prefetch(const struct lsmi_btree_cursor *cursor, unsigned count, bool reversed);
/* Stores up to `max` of the items after the current one in `out`, and returns their number. */
size_t lsmi_btree_list_following(const struct lsmi_btree_cursor *cursor,
                                 struct lsmi_btree_item **out, size_t max);
/* Moves to the previous item. Returns false if there is none. */
bool lsmi_btree_prev(struct lsmi_btree_cursor *cursor);

/* Estimates the share of the items that precede `key`, from 0 to 1, as if all subtrees of a node
 * had the same size. */
double lsmi_btree_estimate_position(const struct lsmi_btree *tree, struct base_slice key);

/* Asserts that key order, leaf links and counts are consistent. For tests. */
void lsmi_btree_check(const struct lsmi_btree *tree);

#endif
