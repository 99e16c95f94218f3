/* Counters: every acknowledged increment is counted once, a refused one never, and one with an
 * unknown outcome at most once.
 *
 * Increment number i of a counter adds 4^i, so digit i of the total in base 4 shows how often it
 * was applied. A lost increment therefore cannot be hidden by one whose outcome is unknown. When a
 * counter has no digits left, clients continue with the next row of the partition. Counters in odd
 * partitions are decremented. */
#include <inttypes.h>

#include "base/consistency.h"
#include "model/row/row.h"
#include "tests/sim/workload/workload.h"

enum { PARTITIONS = 3, ROWS = 32, DIGITS = 30 };

struct increment {
    const struct cm_op *op;
    unsigned first_era, last_era; /* at its start and at its end */
};

struct partition {
    struct increment increments[ROWS * DIGITS];
    unsigned count;
};

struct client_state {
    unsigned k, row;
    struct increment *increment;
};

struct state {
    struct partition partitions[PARTITIONS];
    struct client_state clients[WL_CLIENTS_MAX];
    uint64_t next_shard;
};

static struct client_state *get_client_state(const struct wl_client *client)
{
    struct state *state = client->run->state;
    return &state->clients[client->index];
}

static int64_t get_sign(unsigned k)
{
    return k % 2 ? -1 : 1;
}

/* Returns why the client's read may not count the increment `times` times, or NULL if it may. */
static const char *find_violation(const struct wl_client *client, const struct increment *increment,
                                  unsigned times)
{
    const struct cl_client *base = client->base;
    const struct cm_op *op = increment->op;
    if (!op)
        return times ? "it was never sent" : NULL;
    if (times > 1)
        return "it was sent once";
    if (op->outcome == CM_REFUSED)
        return times ? "it was refused" : NULL;
    if (op->outcome != CM_ACKED)
        return NULL;
    if (increment->last_era < client->era)
        return times ? "the table was truncated afterwards" : NULL;
    const bool must_count =
        increment->first_era == client->run->era && !wl_overlaps_truncation(client) &&
        op->end < base->checked_read.begin &&
        cm_meet(&base->of->replication, &op->strength, &base->checked_read.strength);
    return must_count && !times ? "it was acknowledged before the read" : NULL;
}

static void check_total(struct wl_client *client, struct base_slice row)
{
    const struct state *state = client->run->state;
    const struct client_state *own = get_client_state(client);
    struct cluster_world *w = client->run->w;
    struct model_cell cell;
    int64_t total = 0;
    if (wl_find_cell(row, wl_column_id(client->run, 0, "n"), &cell) &&
        !model_counter_total(cell.value, &total))
        cluster_fail(w, "counter (%u, %u) is corrupt", own->k, own->row);
    const uint64_t digits = (uint64_t)total * (uint64_t)get_sign(own->k);
    if (digits >> 2 * DIGITS)
        cluster_fail(w, "counter (%u, %u) is out of range: %" PRId64, own->k, own->row, total);
    for (unsigned i = 0; i < DIGITS; i++) {
        const struct increment *increment =
            &state->partitions[own->k].increments[own->row * DIGITS + i];
        const unsigned times = digits >> 2 * i & 3;
        const char *violation = find_violation(client, increment, times);
        if (violation)
            cluster_fail(w,
                         "counter (%u, %u) at level %d through %s counts increment %u (operation "
                         "%" PRIu64 ") %u times, but %s",
                         own->k, own->row, client->base->read.consistency,
                         client->base->node->address, i, increment->op ? increment->op->number : 0,
                         times, violation);
    }
}

static void finish_increment(struct wl_client *client, enum cm_outcome outcome)
{
    (void)outcome;
    struct increment *increment = get_client_state(client)->increment;
    increment->last_era = client->run->era;
}

static void start_increment(struct wl_client *client, struct partition *partition)
{
    struct state *state = client->run->state;
    struct client_state *own = get_client_state(client);
    uint8_t shard[16] = {0}, value[MODEL_COUNTER_SHARD_LEN_MAX];
    const unsigned number = partition->count++;
    const int64_t amount = get_sign(own->k) * (INT64_C(1) << 2 * (number % DIGITS));
    base_put_le64(shard, ++state->next_shard);
    const struct model_cell cell = {
        .column = wl_column_id(client->run, 0, "n"),
        .flags = MODEL_CELL_COUNTER,
        .ts = cluster_node_timestamp(client->base->node),
        .value = base_slice(value, model_counter_encode(shard, 1, amount, value))};
    for (int i = 0; i <= (client->run->w->options.canary == CLUSTER_CANARY_COUNTED_TWICE); i++)
        wl_add_row(client, 0, (int)own->k, (int)(number / DIGITS), &cell, 1);
    own->increment = &partition->increments[number];
    own->increment->first_era = client->era;
    const int consistency = cl_pick_consistency(client->base, true);
    wl_start_write(client, consistency == BASE_CL_ANY ? BASE_CL_ONE : consistency,
                   finish_increment);
    own->increment->op = client->base->op;
}

static void start_request(struct wl_client *client)
{
    struct state *state = client->run->state;
    struct client_state *own = get_client_state(client);
    struct rng *rng = &client->run->w->rng;
    own->k = (unsigned)rng_below(rng, PARTITIONS);
    struct partition *partition = &state->partitions[own->k];
    if (partition->count < ROWS * DIGITS && rng_chance(rng, 75)) {
        start_increment(client, partition);
        return;
    }
    own->row = partition->count ? (partition->count - 1) / DIGITS : 0;
    wl_start_read(client, 0, (int)own->k, (int)own->row, cl_pick_consistency(client->base, false),
                  check_total);
}

static void start_final_read(struct wl_client *client, void *ctx)
{
    struct client_state *own = get_client_state(client);
    *own = *(const struct client_state *)ctx;
    wl_start_read(client, 0, (int)own->k, (int)own->row, BASE_CL_ALL, check_total);
}

static void check(struct wl_run *run)
{
    const struct state *state = run->state;
    for (unsigned k = 0; k < PARTITIONS; k++)
        for (unsigned row = 0; row * DIGITS < state->partitions[k].count; row++)
            wl_run_request(run, start_final_read, &(struct client_state){.k = k, .row = row});
}

const struct wl_workload wl_counters = {
    .name = "counters",
    .tables = {{.name = "counters",
                .definition =
                    "CREATE TABLE counters (k int, c int, n counter, PRIMARY KEY (k, c))"}},
    .state_size = sizeof(struct state),
    .start_request = start_request,
    .check = check,
};
