/* movebench measures how much data is streamed when many members of a large cluster join, leave or
 * are replaced at once. It compares the data read for the new replicas with the minimum, which is
 * the data that members own afterwards but did not own before. There are no real rows; the size of
 * a range is its fraction of the token ring.
 *
 * Usage: movebench [--nodes N] [--changes N] [--seed N]      (defaults: 1000, 100, 1) */
#include <stdio.h>
#include <stdlib.h>

#include "model/schema/schema.h"
#include "ring/members.h"
#include "ring/ring.h"
#include "tests/lib/rng.h"

enum { TOKENS = 16, REPLICAS = 3 };
/* The size of a digest relative to its data. A node that compares replicas receives the rows of one
 * and the digests of the others. */
#define DIGEST_SHARE (16.0 / (256 * 1024))

static struct model_option replication[] = {
    {{(const uint8_t *)"class", 5}, {(const uint8_t *)"SimpleStrategy", 14}},
    {{(const uint8_t *)"replication_factor", 18}, {(const uint8_t *)"3", 1}},
};
static struct model_keyspace keyspace = {.name = {(const uint8_t *)"k", 1},
                                         .replication = {replication, 2}};
static struct model_schema schema = {.keyspaces = &keyspace, .keyspace_count = 1};
static size_t next_host;
static double moved; /* in units of one full copy of the data */

static void must(int rc, const struct base_err *err)
{
    if (rc == BASE_OK)
        return;
    fprintf(stderr, "movebench: %s\n", base_err_text(err));
    exit(1);
}

static struct ring_state *apply(struct ring_state *state, const struct ring_change *change)
{
    struct ring_state *next;
    struct base_err err;
    must(ring_state_apply(state, change, state->epoch + 1, &schema, &next, &err), &err);
    ring_state_release(state);
    return next;
}

/* Adds a new member, which replaces `other` if that is not NULL. */
static struct ring_state *add(struct ring_state *state, const struct base_uuid *other)
{
    char address[32];
    int64_t tokens[TOKENS];
    struct base_err err;
    size_t n = next_host++;
    struct ring_change c = {.kind = other ? RING_CHANGE_REPLACE
                                    : n   ? RING_CHANGE_JOIN
                                          : RING_CHANGE_FORM,
                            .cluster_id = {{1}},
                            .cluster_name = BASE_SLICE_LIT("bench"),
                            .dc = BASE_SLICE_LIT("dc1"),
                            .rack = BASE_SLICE_LIT("r1"),
                            .other = other ? *other : (struct base_uuid){{0}}};
    snprintf(address, sizeof address, "10.0.%zu.%zu:7000", n / 250, n % 250);
    c.address = base_slice_str(address);
    base_put_be64(c.host_id.b, (n + 1) * 0x9e3779b97f4a7c15u);
    if (!other) {
        must(ring_allocate(state, c.dc, c.rack, TOKENS, REPLICAS, tokens, &err), &err);
        c.tokens = tokens;
        c.token_count = TOKENS;
    }
    return apply(state, &c);
}

static double share(int64_t after, int64_t upto)
{
    return (double)((uint64_t)upto - (uint64_t)after) / 18446744073709551616.0;
}

static bool has(const struct ring_set *set, uint16_t member)
{
    uint16_t i = 0;
    while (i < set->count && set->members[i] != member)
        i++;
    return i < set->count;
}

/* Simulates one step: one member streams all the ranges that it lacks, or, if no member lacks any,
 * all range movements are finalized. */
static struct ring_state *progress(struct ring_state *state)
{
    const struct ring_moves *moves = &state->moves[0];
    struct ring_span *spans = malloc(moves->count * sizeof *spans);
    struct ring_change c = {.kind = RING_CHANGE_FINALIZED, .spans = spans};
    int who = -1;
    for (size_t i = 0; i < moves->count && who < 0; i++)
        if (moves->moves[i].lacking.count)
            who = moves->moves[i].lacking.members[0];
    for (size_t i = 0; i < moves->count; i++) {
        const struct ring_move *move = &moves->moves[i];
        if (who >= 0 && !has(&move->lacking, (uint16_t)who))
            continue;
        spans[c.span_count++] = (struct ring_span){keyspace.name, move->after, move->upto};
        if (who < 0)
            continue;
        bool compares = ring_move_find_source(state, move, (uint16_t)who) < 0;
        moved += share(move->after, move->upto) *
                 (1 + (compares ? DIGEST_SHARE * (move->from.count / 2) : 0));
    }
    c.kind = who >= 0 ? RING_CHANGE_READY : RING_CHANGE_FINALIZED;
    c.host_id = state->members[who >= 0 ? who : moves->moves[0].to.members[0]].host_id;
    state = apply(state, &c);
    free(spans);
    return state;
}

static struct ring_placement *place(struct ring_state *state)
{
    struct ring_placement *placement;
    struct base_err err;
    must(ring_placement_new(state, keyspace.name, &keyspace.replication, (struct base_uuid){{0}},
                            &placement, &err),
         &err);
    return placement;
}

/* Returns the amount of data that members own in `after` but did not own in `before`. */
static double difference(const struct ring_placement *before, const struct ring_placement *after)
{
    double sum = 0;
    int64_t from = INT64_MIN;
    for (size_t i = 0, k = 0; i < before->range_count;) {
        const struct ring_range *a = &before->ranges[i], *b = &after->ranges[k];
        int64_t upto = a->upto < b->upto ? a->upto : b->upto;
        for (uint16_t n = 0; n < b->read.count; n++) {
            int was =
                ring_member_find(before->state, after->state->members[b->read.members[n]].host_id);
            if (was < 0 || !has(&a->read, (uint16_t)was))
                sum += share(from, upto);
        }
        from = upto;
        i += a->upto == upto;
        k += b->upto == upto;
    }
    return sum;
}

int main(int argc, char **argv)
{
    size_t nodes = 1000, changes = 100, kinds[3] = {0}, steps = 0;
    uint64_t seed = 1;
    for (int i = 1; i + 1 < argc; i += 2) {
        uint64_t value = strtoull(argv[i + 1], NULL, 10);
        if (strcmp(argv[i], "--nodes") == 0)
            nodes = value;
        else if (strcmp(argv[i], "--changes") == 0)
            changes = value;
        else
            seed = value;
    }
    struct rng rng = rng_seeded(seed);
    struct ring_state *state = ring_state_new();
    while (state->member_count < nodes)
        state = add(state, NULL);
    while (state->moves_count) /* finish the movements caused by forming the cluster */
        state = progress(state);
    struct ring_placement *before = place(state);
    moved = 0;
    for (size_t i = 0; i < changes; i++) {
        size_t kind = rng_below(&rng, 3), at = rng_below(&rng, state->member_count);
        while (state->members[at].state != RING_MEMBER_NORMAL)
            at = rng_below(&rng, state->member_count);
        struct base_uuid host = state->members[at].host_id;
        kinds[kind]++;
        state =
            kind == 0 ? add(state, NULL)
            : kind == 1
                ? apply(state, &(struct ring_change){.kind = RING_CHANGE_LEAVE, .host_id = host})
                : add(state, &host);
    }
    for (; state->moves_count; steps++)
        state = progress(state);
    struct ring_placement *after = place(state);
    double needed = difference(before, after);
    printf("%zu nodes, %zu joining, %zu leaving, %zu replaced concurrently: %.4f of the data "
           "streamed, %.4f changed owner: ratio %.3f; %zu steps\n",
           nodes, kinds[0], kinds[1], kinds[2], moved / (double)REPLICAS, needed / (double)REPLICAS,
           moved / needed, steps);
    ring_placement_release(before);
    ring_placement_release(after);
    ring_state_release(state);
    return 0;
}
