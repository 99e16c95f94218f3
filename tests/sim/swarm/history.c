/* Searches for a serial order by backtracking (Wing and Gong, "Testing and Verifying Concurrent
 * Objects"), with a cache of the positions that have led nowhere. */
#include "tests/sim/swarm/history.h"

#include <inttypes.h>

#include "base/checksum.h"

/* A prefix of a serial order. It is hashed, so it has no padding. */
struct position {
    uint8_t taken[SW_STEPS_MAX / 8];
    uint16_t cells[SW_CELLS];
};

/* The hashes of visited positions. Each search seeds them with its own number. */
static uint64_t visited[1 << 16], search_count;

void sw_history_add(struct sw_history *history, const struct sw_step *step)
{
    BASE_ASSERT(history->count < SW_STEPS_MAX);
    history->steps[history->count++] = *step;
}

static bool is_taken(const struct position *at, size_t n)
{
    return at->taken[n / 8] >> n % 8 & 1;
}

static struct position take(const struct sw_history *history, struct position at, size_t n)
{
    at.taken[n / 8] |= (uint8_t)(1u << n % 8);
    for (unsigned cell = 0; cell < SW_CELLS; cell++)
        if (history->steps[n].writes >> cell & 1)
            at.cells[cell] = history->steps[n].value;
    return at;
}

static bool may_be_next(const struct sw_history *history, const struct position *at, size_t n,
                        uint64_t first_end_ns)
{
    const struct sw_step *step = &history->steps[n];
    if (is_taken(at, n) || step->begin_ns > first_end_ns)
        return false;

    for (unsigned cell = 0; cell < SW_CELLS; cell++)
        if (step->reads >> cell & 1 && step->seen[cell] != at->cells[cell])
            return false;
    return true;
}

static bool can_complete(const struct sw_history *history, struct position at)
{
    uint64_t first_end_ns = SW_NEVER;
    for (size_t n = 0; n < history->count; n++)
        if (!is_taken(&at, n) && history->steps[n].end_ns < first_end_ns)
            first_end_ns = history->steps[n].end_ns;
    if (first_end_ns == SW_NEVER)
        return true;

    /* A step that writes nothing rules out no other, so it needs no alternative. */
    for (size_t n = 0; n < history->count; n++)
        if (!history->steps[n].writes && may_be_next(history, &at, n, first_end_ns))
            return can_complete(history, take(history, at, n));

    const uint64_t hash = base_checksum_seeded(&at, sizeof at, search_count);
    if (visited[hash % BASE_COUNT(visited)] == hash)
        return false;

    /* Most writes of unknown outcome never happened, so they are tried last. */
    for (int is_unknown = 0; is_unknown <= 1; is_unknown++)
        for (size_t n = 0; n < history->count; n++)
            if ((history->steps[n].end_ns == SW_NEVER) == is_unknown &&
                may_be_next(history, &at, n, first_end_ns) &&
                can_complete(history, take(history, at, n)))
                return true;

    visited[hash % BASE_COUNT(visited)] = hash;
    return false;
}

bool sw_history_is_serializable(const struct sw_history *history)
{
    search_count++;
    return can_complete(history, (struct position){0});
}

static void print_step(const struct sw_step *step, bool is_suspect, FILE *out)
{
    fprintf(out, "%c %10" PRIu64 " to %10" PRId64 " us, node %zu, %s:", is_suspect ? '*' : ' ',
            step->begin_ns / 1000, step->end_ns == SW_NEVER ? -1 : (int64_t)(step->end_ns / 1000),
            step->node + 1, step->name);
    for (unsigned cell = 0; cell < SW_CELLS; cell++)
        if (step->reads >> cell & 1)
            fprintf(out, " %c%u=%u", 'a' + cell / SW_ROWS, cell % SW_ROWS, step->seen[cell]);
    for (unsigned cell = 0; cell < SW_CELLS; cell++)
        if (step->writes >> cell & 1)
            fprintf(out, " %c%u:=%u", 'a' + cell / SW_ROWS, cell % SW_ROWS, step->value);
    fprintf(out, "\n");
}

void sw_history_print(struct sw_history *history, FILE *out)
{
    const bool is_wrong = !sw_history_is_serializable(history);
    for (struct sw_step *step = history->steps; step < history->steps + history->count; step++) {
        const unsigned reads = step->reads;
        step->reads = 0;
        const bool is_suspect = is_wrong && sw_history_is_serializable(history);
        step->reads = reads;
        print_step(step, is_suspect, out);
    }
}
