/* The history of one episode, and the check that it is strictly serializable.
 *
 * An episode has SW_CELLS cells: one in each of SW_ROWS rows of SW_KEYS partitions. Cell number
 * key * SW_ROWS + row starts as 0, which means that the row does not exist. A set of cells is a bit
 * mask. */
#ifndef TESTS_SIM_SWARM_HISTORY_H
#define TESTS_SIM_SWARM_HISTORY_H

#include <stdbool.h>
#include <stdint.h>
#include <stdio.h>

enum { SW_KEYS = 2, SW_ROWS = 3, SW_CELLS = SW_KEYS * SW_ROWS, SW_STEPS_MAX = 1024 };

/* The end of a write of unknown outcome, which may take effect at any later time, or never. */
#define SW_NEVER UINT64_MAX

/* An atomic step. It finds `seen` in the cells `reads`, and sets the cells `writes` to `value`. */
struct sw_step {
    const char *name;
    size_t node; /* the index of the coordinator */
    uint64_t begin_ns, end_ns;
    unsigned reads, writes;
    uint16_t seen[SW_CELLS], value;
};

struct sw_history {
    struct sw_step steps[SW_STEPS_MAX];
    size_t count;
};

void sw_history_add(struct sw_history *history, const struct sw_step *step);

/* Returns whether some order of the steps explains all that they have seen, and puts each step
 * after those that ended before it began. */
bool sw_history_is_serializable(const struct sw_history *history);

/* Prints the steps. If the history is not serializable, it marks each step without whose reads it
 * would be. */
void sw_history_print(struct sw_history *history, FILE *out);

#endif
