/* An intrusive priority queue of deadlines, implemented as a pairing heap (Fredman, Sedgewick,
 * Sleator and Tarjan, 1986).
 *
 * The caller embeds a base_timer_entry in each timer. No operation allocates or fails. Insertion
 * takes constant time and removal takes amortized O(log n) time. The order among equal deadlines is
 * not FIFO, but it depends only on the sequence of operations, so simulations are reproducible.
 *
 * The heap is not thread-safe. Neither the heap nor its entries may move while they are linked. */
#ifndef BASE_CONTAINER_TIMER_HEAP_H
#define BASE_CONTAINER_TIMER_HEAP_H

#include <stdint.h>

/* The caller must zero an entry before its first use, and may read but not write its fields. */
struct base_timer_entry {
    uint64_t due_ns; /* the latest deadline that was set; removal does not change it */
    struct base_timer_entry *child, *next;
    struct base_timer_entry **link; /* the pointer to this entry, or NULL if it is in no heap */
};

/* A zeroed heap is empty. */
struct base_timer_heap {
    struct base_timer_entry *first; /* an entry with the earliest deadline, or NULL */
};

/* Inserts the entry with the deadline `due_ns`. An entry that is in the heap is rescheduled. */
void base_timer_schedule(struct base_timer_heap *heap, struct base_timer_entry *entry,
                         uint64_t due_ns);
/* Removes the entry from the heap. Has no effect if the entry is in no heap. */
void base_timer_cancel(struct base_timer_heap *heap, struct base_timer_entry *entry);

#endif
