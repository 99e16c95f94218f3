/* Pairing heap of deadlines (timer_heap.h).
 *
 * Invariants:
 *  1. No entry is due before its parent.
 *  2. The children of an entry are a list that starts at `child` and is linked by `next`. A root
 *     has no siblings. */
#include "base/container/timer_heap.h"

#include <stddef.h>

#include "base/assert.h"

/* Merges two heaps and returns the new root, which is `a` if the deadlines are equal. */
static struct base_timer_entry *meld_heaps(struct base_timer_entry *a, struct base_timer_entry *b)
{
    if (!a || !b)
        return a ? a : b;
    if (b->due_ns < a->due_ns) {
        struct base_timer_entry *first = b;
        b = a;
        a = first;
    }
    b->next = a->child;
    if (b->next)
        b->next->link = &b->next;
    a->child = b;
    b->link = &a->child;
    return a;
}

/* Merges a list of siblings into one heap in two passes: in pairs from the left, then all pairs
 * from the right. */
static struct base_timer_entry *meld_siblings(struct base_timer_entry *list)
{
    struct base_timer_entry *pairs = NULL, *root = NULL;
    while (list) {
        struct base_timer_entry *a = list, *b = a->next;
        list = b ? b->next : NULL;
        a = meld_heaps(a, b);
        a->next = pairs;
        pairs = a;
    }
    for (struct base_timer_entry *next; pairs; pairs = next) {
        next = pairs->next;
        pairs->next = NULL;
        root = meld_heaps(root, pairs);
    }
    return root;
}

/* Merges the tree at `root`, which may be NULL, into the heap. */
static void add_subheap(struct base_timer_heap *heap, struct base_timer_entry *root)
{
    heap->first = meld_heaps(heap->first, root);
    if (heap->first)
        heap->first->link = &heap->first;
}

void base_timer_cancel(struct base_timer_heap *heap, struct base_timer_entry *entry)
{
    if (!entry->link)
        return;
    BASE_ASSERT(*entry->link == entry);
    *entry->link = entry->next;
    if (entry->next)
        entry->next->link = entry->link;
    add_subheap(heap, meld_siblings(entry->child));
    *entry = (struct base_timer_entry){.due_ns = entry->due_ns};
}

void base_timer_schedule(struct base_timer_heap *heap, struct base_timer_entry *entry,
                         uint64_t due_ns)
{
    base_timer_cancel(heap, entry);
    entry->due_ns = due_ns;
    add_subheap(heap, entry);
    BASE_ASSERT(entry->link && heap->first->due_ns <= due_ns);
}
