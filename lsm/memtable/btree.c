/* Arena-allocated B+tree (lsm/memtable/btree.h).
 *
 * A node has three parallel arrays: the first 8 bytes of each key as an integer, so that most
 * comparisons need not access the item; the items; and, in inner nodes, the children. Item i of an
 * inner node is the smallest key under child i. Item 0 is the exception: it stands for minus
 * infinity and is never compared, since smaller keys may have been inserted later.
 *
 * Invariants:
 *  1. Keys ascend within a node and along the linked list of leaves.
 *  2. Every node except the root has at least one entry.
 *  3. All leaves are at the same depth.
 *  4. A tree of height 0 has at most one item.
 *  5. Only the leaf of a tree of height 1 may have a capacity below NODE_CAP.
 *
 * When an insert at the end of the rightmost leaf splits it, the old leaf stays full. Ascending
 * inserts, which are typical of a time-ordered partition, therefore fill nodes completely. */
#include "lsm/memtable/btree.h"
#include "base/arena.h"

enum { NODE_CAP = 64, LEAF_CAP_FIRST = 4 };

struct lsmi_btree_node {
    uint16_t count, cap;
    bool leaf;
    struct lsmi_btree_node *prev, *next; /* leaves only */
    /* `cap` key prefixes, followed by `cap` items and, in an inner node, `cap` children. */
    uint64_t prefix[];
};

static inline struct lsmi_btree_item **node_items(const struct lsmi_btree_node *node)
{
    return (struct lsmi_btree_item **)(void *)((uintptr_t)node->prefix +
                                               node->cap * sizeof(uint64_t));
}

static inline struct lsmi_btree_node **node_children(const struct lsmi_btree_node *node)
{
    return (struct lsmi_btree_node **)(void *)(node_items(node) + node->cap);
}

/* Returns the index of the first entry in [from, count) whose key is >= `key`, or `count`. */
static unsigned node_lower_bound(const struct lsmi_btree_node *node, unsigned from, uint64_t prefix,
                                 struct base_slice key, bool *exact)
{
    const uint64_t *p = node->prefix + from;
    unsigned n = node->count - from;
    while (n > 1) { /* branchless: the compiler emits a conditional move */
        unsigned half = n / 2;
        p += p[half - 1] < prefix ? half : 0;
        n -= half;
    }
    unsigned lo = (unsigned)(p - node->prefix);
    if (n == 1 && *p < prefix)
        lo++;

    *exact = false;
    if (lo == node->count || node->prefix[lo] != prefix)
        return lo;

    /* Among the entries that have the same prefix, whole keys must be compared. */
    unsigned hi = lo + 1;
    while (hi < node->count && node->prefix[hi] == prefix)
        hi++;
    struct lsmi_btree_item **items = node_items(node);
    while (lo < hi) {
        unsigned mid = lo + (hi - lo) / 2;
        int c = base_slice_compare(lsmi_btree_key(items[mid]), key);
        if (c == 0) {
            *exact = true;
            return mid;
        }
        if (c < 0)
            lo = mid + 1;
        else
            hi = mid;
    }
    return lo;
}

/* Prefetches a node's key prefixes. They span eight cache lines, and a binary search would
 * otherwise stall on three of them in sequence. */
static inline const struct lsmi_btree_node *node_prefetch(const struct lsmi_btree_node *node)
{
    const char *p = (const char *)node;
    for (size_t at = 0; at < sizeof *node + NODE_CAP * sizeof(uint64_t); at += 64)
        __builtin_prefetch(p + at);
    return node;
}

/* Returns the index of the child of an inner node that covers `key`. */
static unsigned find_child(const struct lsmi_btree_node *node, uint64_t prefix,
                           struct base_slice key)
{
    bool exact;
    unsigned at = node_lower_bound(node, 1, prefix, key, &exact);
    return exact ? at : at - 1;
}

struct lsmi_btree_item *lsmi_btree_find(const struct lsmi_btree *tree, struct base_slice key)
{
    struct lsmi_btree_cursor cursor;
    return lsmi_btree_seek(tree, key, &cursor) ? lsmi_btree_get_current(&cursor) : NULL;
}

struct lsmi_btree_item *lsmi_btree_locate(const struct lsmi_btree *tree, struct base_slice key,
                                          struct lsmi_btree_insertion_point *spot)
{
    uint64_t prefix = base_slice_prefix64(key);
    spot->prefix = prefix;
    spot->before_single = false;
    if (tree->height == 0) {
        struct lsmi_btree_item *single = tree->root;
        if (!single)
            return NULL;
        int c = base_slice_compare(key, lsmi_btree_key(single));
        spot->before_single = c < 0;
        return c == 0 ? single : NULL;
    }

    struct lsmi_btree_node *node = tree->root;
    unsigned level = 0;
    for (; !node->leaf; level++) {
        unsigned at = find_child(node, prefix, key);
        spot->node[level] = node;
        spot->at[level] = (uint16_t)at;
        node = node_children(node)[at];
        node_prefetch(node);
    }

    bool exact;
    unsigned at = node_lower_bound(node, 0, prefix, key, &exact);
    spot->node[level] = node;
    spot->at[level] = (uint16_t)at;
    return exact ? node_items(node)[at] : NULL;
}

static bool begins_with(const struct lsmi_btree_item *item, struct base_slice prefix)
{
    return item->key_len >= prefix.len &&
           !memcmp(lsmi_btree_key(item).data, prefix.data, prefix.len);
}

bool lsmi_btree_adjoins_prefix(const struct lsmi_btree *tree,
                               const struct lsmi_btree_insertion_point *spot,
                               struct base_slice prefix)
{
    if (tree->height == 0)
        return tree->root && begins_with(tree->root, prefix);

    /* Only in the first leaf can a key precede all items. */
    const struct lsmi_btree_node *leaf = spot->node[tree->height - 1];
    unsigned at = spot->at[tree->height - 1];
    if (at && leaf->prefix[at - 1] == spot->prefix && begins_with(node_items(leaf)[at - 1], prefix))
        return true;

    if (at == leaf->count) {
        leaf = leaf->next;
        at = 0;
    }
    return leaf && leaf->prefix[at] == spot->prefix && begins_with(node_items(leaf)[at], prefix);
}

bool lsmi_btree_locate_end(const struct lsmi_btree *tree, struct base_slice key,
                           struct lsmi_btree_insertion_point *spot)
{
    if (tree->height == 0)
        return false;
    spot->prefix = base_slice_prefix64(key);
    struct lsmi_btree_node *node = tree->root;
    for (unsigned level = 0;; level++) {
        const unsigned last = node->count - 1u;
        if (spot->prefix < node->prefix[last] ||
            (spot->prefix == node->prefix[last] &&
             base_slice_compare(key, lsmi_btree_key(node_items(node)[last])) <= 0))
            return false;
        spot->node[level] = node;
        spot->at[level] = (uint16_t)(node->leaf ? node->count : last);
        if (node->leaf)
            return true;
        node = node_children(node)[last];
    }
}

static struct lsmi_btree_node *node_new(struct base_arena *arena, unsigned cap, bool leaf)
{
    size_t size =
        sizeof(struct lsmi_btree_node) + cap * (sizeof(uint64_t) + sizeof(void *) * (leaf ? 1 : 2));
    struct lsmi_btree_node *node = base_arena_alloc(arena, size);
    if (node)
        *node = (struct lsmi_btree_node){.cap = (uint16_t)cap, .leaf = leaf};
    return node;
}

/* Inserts an entry at index `at` of a node that is not full. `child` is ignored in a leaf. */
static void node_put(struct lsmi_btree_node *node, unsigned at, uint64_t prefix,
                     struct lsmi_btree_item *item, struct lsmi_btree_node *child)
{
    BASE_ASSERT(node->count < node->cap && at <= node->count);
    unsigned tail = node->count - at;
    struct lsmi_btree_item **items = node_items(node);
    if (tail > 0) {
        memmove(node->prefix + at + 1, node->prefix + at, tail * sizeof *node->prefix);
        memmove(items + at + 1, items + at, tail * sizeof *items);
    }
    node->prefix[at] = prefix;
    items[at] = item;
    if (!node->leaf) {
        struct lsmi_btree_node **children = node_children(node);
        memmove(children + at + 1, children + at, tail * sizeof *children);
        children[at] = child;
    }
    node->count++;
}

/* Moves the entries from `at` on to the empty node `right`. */
static void node_move_tail(struct lsmi_btree_node *node, unsigned at, struct lsmi_btree_node *right)
{
    unsigned tail = node->count - at;
    BASE_ASSERT(right->count == 0 && tail <= right->cap);
    memcpy(right->prefix, node->prefix + at, tail * sizeof *node->prefix);
    memcpy(node_items(right), node_items(node) + at, tail * sizeof(void *));
    if (!node->leaf)
        memcpy(node_children(right), node_children(node) + at, tail * sizeof(void *));
    right->count = (uint16_t)tail;
    node->count = (uint16_t)at;
}

/* Tries to insert without splitting a node. A small tree grows from no item to one item, and then
 * to a leaf with capacity 4, 8, ... 64. Returns LIMIT if a split is needed, and NOMEM if memory
 * runs out. The tree is then unchanged. */
static int insert_without_split(struct lsmi_btree *tree, struct base_arena *arena,
                                const struct lsmi_btree_insertion_point *spot,
                                struct lsmi_btree_item *item)
{
    if (tree->height == 0 && !tree->root) {
        tree->root = item;
        return BASE_OK;
    }

    if (tree->height == 0) {
        struct lsmi_btree_item *single = tree->root;
        struct lsmi_btree_node *leaf = node_new(arena, LEAF_CAP_FIRST, true);
        if (!leaf)
            return BASE_E_NOMEM;
        node_put(leaf, 0, base_slice_prefix64(lsmi_btree_key(single)), single, NULL);
        node_put(leaf, spot->before_single ? 0 : 1, spot->prefix, item, NULL);
        tree->root = leaf;
        tree->height = 1;
        return BASE_OK;
    }

    struct lsmi_btree_node *leaf = spot->node[tree->height - 1];
    if (leaf->count == leaf->cap && leaf->cap < NODE_CAP) {
        BASE_ASSERT(tree->height == 1);
        struct lsmi_btree_node *larger = node_new(arena, leaf->cap * 2u, true);
        if (!larger)
            return BASE_E_NOMEM;
        node_move_tail(leaf, 0, larger);
        tree->root = leaf = larger;
    }

    if (leaf->count == leaf->cap)
        return BASE_E_LIMIT;
    node_put(leaf, spot->at[tree->height - 1], spot->prefix, item, NULL);
    return BASE_OK;
}

/* Splits a full node, with `right` as the new right half, and inserts (prefix, item, child) at
 * index `at`. */
static void node_split_put(struct lsmi_btree_node *node, unsigned at, uint64_t prefix,
                           struct lsmi_btree_item *item, struct lsmi_btree_node *child,
                           struct lsmi_btree_node *right)
{
    bool append = at == node->count && (!node->leaf || !node->next);
    node_move_tail(node, append ? node->count : node->count / 2u, right);
    if (node->leaf) {
        right->next = node->next;
        right->prev = node;
        if (right->next)
            right->next->prev = right;
        node->next = right;
    }
    if (append || at > node->count)
        node_put(right, at - node->count, prefix, item, child);
    else
        node_put(node, at, prefix, item, child);
}

bool lsmi_btree_insert(struct lsmi_btree *tree, struct base_arena *arena,
                       const struct lsmi_btree_insertion_point *spot, struct lsmi_btree_item *item)
{
    const int rc = insert_without_split(tree, arena, spot, item);
    if (rc != BASE_E_LIMIT) {
        tree->count += rc == BASE_OK;
        return rc == BASE_OK;
    }

    /* Allocate all nodes that the splits need before modifying the tree. */
    unsigned level = tree->height, need = 0;
    while (level > 0 && spot->node[level - 1]->count == NODE_CAP)
        level--, need++;
    bool root_splits = level == 0;
    BASE_ASSERT(tree->height + root_splits <= LSMI_BTREE_HEIGHT_MAX);

    struct lsmi_btree_node *new_nodes[LSMI_BTREE_HEIGHT_MAX + 1];
    for (unsigned i = 0; i < need; i++)
        if (!(new_nodes[i] = node_new(arena, NODE_CAP, i == 0)))
            return false;
    struct lsmi_btree_node *root = NULL;
    if (root_splits && !(root = node_new(arena, NODE_CAP, false)))
        return false;

    uint64_t prefix = spot->prefix;
    struct lsmi_btree_item *entry = item;
    struct lsmi_btree_node *child = NULL;
    for (unsigned i = 0; i < need; i++) {
        unsigned at_level = tree->height - 1 - i;
        /* A new child goes to the right of the child that was split. */
        unsigned at = spot->at[at_level] + (i ? 1u : 0u);
        node_split_put(spot->node[at_level], at, prefix, entry, child, new_nodes[i]);
        prefix = new_nodes[i]->prefix[0];
        entry = node_items(new_nodes[i])[0];
        child = new_nodes[i];
    }

    if (root_splits) {
        struct lsmi_btree_node *left = tree->root;
        node_put(root, 0, left->prefix[0], node_items(left)[0], left);
        node_put(root, 1, prefix, entry, child);
        tree->root = root;
        tree->height++;
    } else {
        node_put(spot->node[level - 1], spot->at[level - 1] + 1u, prefix, entry, child);
    }
    tree->count++;
    return true;
}

bool lsmi_btree_seek(const struct lsmi_btree *tree, struct base_slice key,
                     struct lsmi_btree_cursor *cursor)
{
    *cursor = (struct lsmi_btree_cursor){0};
    if (tree->height == 0) {
        cursor->single = tree->root;
        if (!cursor->single)
            return false;
        int c = base_slice_compare(lsmi_btree_key(cursor->single), key);
        cursor->at = c < 0;
        return c == 0;
    }

    uint64_t prefix = base_slice_prefix64(key);
    const struct lsmi_btree_node *node = tree->root;
    while (!node->leaf)
        node = node_prefetch(node_children(node)[find_child(node, prefix, key)]);

    bool exact;
    cursor->at = node_lower_bound(node, 0, prefix, key, &exact);
    cursor->leaf = node;
    if (cursor->at == node->count && node->next) {
        cursor->leaf = node->next;
        cursor->at = 0;
    }
    return exact;
}

double lsmi_btree_estimate_position(const struct lsmi_btree *tree, struct base_slice key)
{
    if (tree->height == 0)
        return tree->root && base_slice_compare(lsmi_btree_key(tree->root), key) < 0;
    const uint64_t prefix = base_slice_prefix64(key);
    const struct lsmi_btree_node *node = tree->root;
    double position = 0, share = 1;
    bool exact;
    while (!node->leaf) {
        const unsigned child = find_child(node, prefix, key);
        share /= node->count;
        position += share * child;
        node = node_children(node)[child];
    }
    return position + share * node_lower_bound(node, 0, prefix, key, &exact) / node->count;
}

void lsmi_btree_seek_end(const struct lsmi_btree *tree, struct lsmi_btree_cursor *cursor)
{
    *cursor = (struct lsmi_btree_cursor){0};
    if (tree->height == 0) {
        cursor->single = tree->root;
        cursor->at = cursor->single != NULL;
        return;
    }
    const struct lsmi_btree_node *node = tree->root;
    while (!node->leaf) {
        node = node_children(node)[node->count - 1];
        for (size_t at = 0; at < NODE_CAP; at += 8) /* the items are needed right after the count */
            __builtin_prefetch(node->prefix + NODE_CAP + at);
    }
    cursor->leaf = node;
    cursor->at = node->count;
}

struct lsmi_btree_item *lsmi_btree_get_current(const struct lsmi_btree_cursor *cursor)
{
    if (!cursor->leaf)
        return cursor->at == 0 ? cursor->single : NULL;
    return cursor->at < cursor->leaf->count ? node_items(cursor->leaf)[cursor->at] : NULL;
}

void lsmi_btree_next(struct lsmi_btree_cursor *cursor)
{
    if (!cursor->leaf) {
        cursor->at = cursor->single != NULL;
        return;
    }
    if (cursor->at < cursor->leaf->count)
        cursor->at++;
    if (cursor->at == cursor->leaf->count && cursor->leaf->next) {
        cursor->leaf = cursor->leaf->next;
        cursor->at = 0;
    }
}

uint64_t lsmi_btree_get_current_prefix(const struct lsmi_btree_cursor *cursor)
{
    return cursor->leaf->prefix[cursor->at];
}

void lsmi_btree_prefetch(const struct lsmi_btree_cursor *cursor, unsigned count, bool reversed)
{
    if (!cursor->leaf)
        return;

    const unsigned from = !reversed ? cursor->at : cursor->at < count ? 0 : cursor->at + 1 - count;
    const unsigned upto = reversed ? cursor->at + 1 : from + count, size = cursor->leaf->count;
    struct lsmi_btree_item **items = node_items(cursor->leaf);
    for (unsigned at = from, end = upto < size ? upto : size; at < end; at++) {
        const uintptr_t item = (uintptr_t)items[at];
        __builtin_prefetch((const void *)item);
        __builtin_prefetch((const void *)(item + 64)); /* a row's first version follows its key */
    }
}

size_t lsmi_btree_list_following(const struct lsmi_btree_cursor *cursor,
                                 struct lsmi_btree_item **out, size_t max)
{
    size_t count = 0, at = cursor->at + 1;
    for (const struct lsmi_btree_node *leaf = cursor->leaf; leaf && count < max;
         leaf = leaf->next) {
        __builtin_prefetch(leaf->next);
        /* The next leaf has its items at the same offset. */
        for (size_t i = 0; i < leaf->cap; i += 64 / sizeof *out)
            __builtin_prefetch((const void *)((uintptr_t)leaf->next +
                                              ((uintptr_t)&node_items(leaf)[i] - (uintptr_t)leaf)));
        while (at < leaf->count && count < max)
            out[count++] = node_items(leaf)[at++];
        at = 0;
    }
    return count;
}

bool lsmi_btree_prev(struct lsmi_btree_cursor *cursor)
{
    if (cursor->at > 0) {
        cursor->at--;
        return true;
    }
    if (!cursor->leaf || !cursor->leaf->prev)
        return false;
    cursor->leaf = cursor->leaf->prev;
    cursor->at = cursor->leaf->count - 1u;
    return true;
}

/* Asserts the invariants of a subtree and returns its number of items. *leaf_before is the last
 * leaf visited. */
static uint64_t node_check(const struct lsmi_btree_node *node, unsigned height,
                           const struct lsmi_btree_node **leaf_before)
{
    BASE_ASSERT(node->count > 0 && node->count <= node->cap && node->leaf == (height == 1));
    uint64_t count = 0;
    for (unsigned i = 0; i < node->count; i++) {
        struct base_slice key = lsmi_btree_key(node_items(node)[i]);
        BASE_ASSERT(base_slice_prefix64(key) == node->prefix[i]);
        if (i > (node->leaf ? 0u : 1u)) /* an inner node's item 0 stands for minus infinity */
            BASE_ASSERT(base_slice_compare(lsmi_btree_key(node_items(node)[i - 1]), key) < 0);
        if (!node->leaf)
            count += node_check(node_children(node)[i], height - 1, leaf_before);
    }

    if (!node->leaf)
        return count;
    BASE_ASSERT(node->prev == *leaf_before);
    if (node->prev) {
        struct lsmi_btree_item *last = node_items(node->prev)[node->prev->count - 1];
        BASE_ASSERT(node->prev->next == node);
        BASE_ASSERT(base_slice_compare(lsmi_btree_key(last), lsmi_btree_key(node_items(node)[0])) <
                    0);
    }
    *leaf_before = node;
    return node->count;
}

void lsmi_btree_check(const struct lsmi_btree *tree)
{
    if (tree->height == 0) {
        BASE_ASSERT(tree->count == (tree->root != NULL));
        return;
    }
    const struct lsmi_btree_node *last = NULL;
    BASE_ASSERT(node_check(tree->root, tree->height, &last) == tree->count);
    BASE_ASSERT(last && !last->next);
}
