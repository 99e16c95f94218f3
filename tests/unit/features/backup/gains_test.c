/* Model test of the points of a continuous backup while ranges move
 * (docs/design/backups.md#range-movements). Without it, a point could rely on rows that were
 * streamed outside the commit log, or on the stale rows that a base has of a regained range.
 *
 * For a few tokens, the model has the version in each member's store, and in its image, which is
 * its base plus its log. An image is spoiled from the moment that its member is not a read replica,
 * because it may then miss a deletion whose tombstone the others purge. */
#include "base/message.h"
#include "features/backup/repository/repository.h"
#include "model/schema/schema.h"
#include "node/core/core.h"
#include "node/core/gains.h"
#include "tests/lib/scale.h"
#include "tests/unit/ring/cluster_lib.h"

enum { HOSTS = 16, TOKENS = 24, STEPS = 300 };

struct world {
    struct rng rng;
    struct ring_state *ring;
    struct model_schema *schema;
    uint64_t base_epoch;
    size_t host_count, base_host_count;
    struct base_buf gains[HOSTS];
    unsigned written[TOKENS], stored[TOKENS][HOSTS], image[TOKENS][HOSTS];
    bool is_spoiled[TOKENS][HOSTS];
};

static struct base_err err;
static unsigned accepted_count, refused_count; /* of the points with gains */

/* All boundaries of ranges are among these tokens. */
static int64_t get_token(size_t t)
{
    return t == TOKENS - 1 ? INT64_MAX : (int64_t)t - TOKENS / 2;
}

static struct model_schema *get_schema(size_t factor)
{
    static struct model_option options[6][2];
    static struct model_keyspace keyspaces[6];
    static struct model_schema schemas[6];
    options[factor][0] =
        (struct model_option){BASE_SLICE_LIT("class"), BASE_SLICE_LIT("SimpleStrategy")};
    options[factor][1] = (struct model_option){BASE_SLICE_LIT("replication_factor"),
                                               base_slice(&"012345"[factor], 1)};
    keyspaces[factor] =
        (struct model_keyspace){.name = BASE_SLICE_LIT("k"), .replication = {options[factor], 2}};
    schemas[factor] = (struct model_schema){.keyspaces = &keyspaces[factor], .keyspace_count = 1};
    return &schemas[factor];
}

static size_t get_host(const struct world *w, size_t member)
{
    return (size_t)base_get_be64(w->ring->members[member].host_id.bytes);
}

static struct ring_placement *get_placement(const struct world *w)
{
    struct ring_placement *p;
    const struct model_keyspace *k = w->schema->keyspaces;
    ck_ok(ring_placement_new(w->ring, k->name, &k->replication, host(0), &p, &err), err);
    return p;
}

static void advance_to(struct world *w, struct ring_state *ring, struct model_schema *schema)
{
    for (size_t h = 1; h <= w->host_count; h++)
        ck_assert_int_eq(
            nodei_gains_append(
                &(struct nodei_ring_change){NULL, NULL, host(h), w->schema, schema, w->ring, ring},
                &w->gains[h]),
            BASE_OK);
    ring_state_release(w->ring);
    w->ring = ring;
    w->schema = schema;
}

static bool try_change(struct world *w, const struct ring_change *change)
{
    struct ring_state *next;
    if (ring_state_apply(w->ring, change, w->ring->epoch + 1, w->schema, &next, NULL) != BASE_OK)
        return false;
    advance_to(w, next, w->schema);
    return true;
}

static void add_member(struct world *w, const struct base_uuid *replaced)
{
    char text[24];
    const int64_t token = get_token(rng_below(&w->rng, TOKENS));
    struct ring_change c = joins(w->ring, w->host_count + 1, "dc", "r", &token, !replaced, text);
    c.version = BASE_VERSION_GREATEST;
    if (replaced) {
        c.kind = RING_CHANGE_REPLACE;
        c.other = *replaced;
    }
    if (w->host_count + 1 < HOSTS)
        w->host_count += try_change(w, &c);
}

/* A member is lost only while another has each of its acknowledged writes. */
static void change_ring(struct world *w)
{
    struct ring_state *next;
    struct model_schema *schema = get_schema(1 + rng_below(&w->rng, 5));
    const struct base_uuid id = w->ring->members[rng_below(&w->rng, w->ring->member_count)].host_id;
    const bool may_lose =
        !w->ring->moves_count && w->ring->ring_count > 2 && w->schema != get_schema(1);

    switch (rng_below(&w->rng, may_lose ? 6 : 3)) {
    case 0:
        add_member(w, NULL);
        break;
    case 1:
        try_change(w, &(struct ring_change){.kind = RING_CHANGE_LEAVE, .host_id = id});
        break;
    case 2:
        ck_ok(ring_state_advance(w->ring, w->ring->epoch + 1, w->schema, schema, &next, &err), err);
        advance_to(w, next, schema);
        break;
    case 3:
        add_member(w, &id);
        break;
    default:
        try_change(w, &(struct ring_change){.kind = RING_CHANGE_REMOVE, .host_id = id});
    }
}

/* Streams or finalizes part of a move. Only a replica that serves the range logs the rows. */
static void advance_move(struct world *w)
{
    const struct ring_move *move =
        &w->ring->moves->moves[rng_below(&w->rng, w->ring->moves->count)];
    const int64_t cut = get_token(rng_below(&w->rng, TOKENS));
    const struct ring_span span = {BASE_SLICE_LIT("k"), move->after,
                                   cut > move->after && cut < move->upto ? cut : move->upto};
    const uint16_t member = (move->lacking.count ? move->lacking : move->to).members[0];
    const int source = ring_move_find_source(w->ring, move, member);
    const size_t h = get_host(w, member);

    for (size_t t = 0; move->lacking.count && t < TOKENS; t++) {
        if (get_token(t) <= span.after || get_token(t) > span.upto ||
            (source >= 0 && w->stored[t][get_host(w, (size_t)source)] != w->written[t]))
            continue;
        w->stored[t][h] = w->written[t];
        if (ring_set_has(&move->from, member))
            w->image[t][h] = w->written[t];
    }
    try_change(w, &(struct ring_change){.kind = move->lacking.count ? RING_CHANGE_READY
                                                                    : RING_CHANGE_FINALIZED,
                                        .host_id = host(h),
                                        .spans = &span,
                                        .span_count = 1});
}

static void write_majority(struct world *w, const struct ring_set *set, size_t t)
{
    for (size_t i = 0, first = rng_below(&w->rng, set->count); i <= set->count / 2u; i++) {
        const size_t h = get_host(w, set->members[(first + i) % set->count]);
        w->stored[t][h] = w->image[t][h] = w->written[t];
    }
}

/* Writes some tokens and spoils images. Returns whether every token has a majority of its factor
 * with unspoiled images, apart from the host `down`. */
static bool update_images(struct world *w, size_t down)
{
    struct ring_placement *p = get_placement(w);
    bool has_majorities = true;
    for (size_t t = 0; t < TOKENS; t++) {
        const struct ring_range *range = ring_placement_find(p, get_token(t));
        if (rng_one_in(&w->rng, 20)) {
            w->written[t]++;
            write_majority(w, range->move ? &range->move->from : &range->read, t);
            if (range->move)
                write_majority(w, &range->move->to, t);
        }

        unsigned kept = 0;
        for (size_t h = 1; h < HOSTS; h++) {
            w->is_spoiled[t][h] |= !ring_set_has(&range->read, ring_member_find(w->ring, host(h)));
            kept += !w->is_spoiled[t][h] && h != down;
        }
        has_majorities &= 2 * kept > p->rf_total && range->read.count <= p->rf_total;
    }
    ring_placement_release(p);
    return has_majorities;
}

static void check_point(struct world *w)
{
    struct backup_node nodes[HOSTS] = {0};
    struct backup_set point = {.schema = w->schema,
                               .ring = w->ring,
                               .member_count = w->ring->member_count,
                               .nodes = nodes};
    const size_t down = rng_below(&w->rng, HOSTS);
    const bool must_continue = update_images(w, down);
    bool has_gains = false, is_restored[TOKENS] = {false};

    for (size_t h = 1; h <= w->base_host_count; h++) {
        if (h == down || ring_member_find(w->ring, host(h)) < 0)
            continue;
        struct backup_node *node = &nodes[point.node_count++];
        node->host_id = host(h);
        node->gains = node_gains_since(base_buf_view(&w->gains[h]), w->base_epoch);
        has_gains |= node->gains.len > 0;

        int64_t *bounds;
        size_t count;
        ck_ok(backup_get_ranges(&point, node, w->schema->keyspaces, &bounds, &count, &err), err);
        for (size_t t = 0; t < TOKENS; t++) {
            bool is_used = false;
            for (size_t i = 0; i < count; i++)
                is_used |= bounds[2 * i] < get_token(t) && get_token(t) <= bounds[2 * i + 1];
            if (is_used == w->is_spoiled[t][h])
                ck_abort_msg("token %zu of host %zu is wrongly %s", t, h,
                             is_used ? "used" : "ignored");
            is_restored[t] |= is_used && w->image[t][h] == w->written[t];
        }
        free(bounds);
    }

    const bool is_accepted =
        point.node_count > 0 &&
        backup_check_keyspace(&point, w->schema->keyspaces, NULL, NULL, &err) == BASE_OK;
    ck_assert_msg(is_accepted || !must_continue, "%s", err.text);
    ck_assert_msg(!is_accepted || !memchr(is_restored, false, TOKENS), "a point lacks a write");
    *(is_accepted ? &accepted_count : &refused_count) += has_gains;
}

static void init_world(struct world *w, uint64_t seed)
{
    *w = (struct world){.rng = rng_seeded(seed), .ring = ring_state_new(), .schema = get_schema(3)};
    for (size_t h = 0; h < HOSTS; h++)
        base_buf_init(&w->gains[h], SIZE_MAX);
    while (w->host_count < 4)
        add_member(w, NULL);
}

static void fini_world(struct world *w)
{
    for (size_t h = 0; h < HOSTS; h++)
        base_buf_fini(&w->gains[h]);
    ring_state_release(w->ring);
}

TEST_GROUP(.timeout_s = 300);

TEST(a_point_has_every_quorum_write_and_no_stale_replica)
{
    struct world w;
    for (uint64_t seed = 0; seed < scale_rounds(100); seed++) {
        init_world(&w, seed);
        for (int step = 0; step < STEPS; step++) {
            if (step == 0 || rng_one_in(&w.rng, 30)) {
                w.base_epoch = w.ring->epoch;
                w.base_host_count = w.host_count;
                memcpy(w.image, w.stored, sizeof w.image);
                memset(w.is_spoiled, 0, sizeof w.is_spoiled);
            } else if (w.ring->moves_count && !rng_one_in(&w.rng, 20)) {
                advance_move(&w);
            } else {
                change_ring(&w);
            }
            check_point(&w);
        }
        fini_world(&w);
    }
    ck_assert_uint_gt(accepted_count, scale_rounds(100));
    ck_assert_uint_gt(refused_count, scale_rounds(100));
}

TEST(skipped_epochs_and_a_full_list_overstate_the_gains)
{
    struct world w;
    init_world(&w, 0);
    const uint64_t first_epoch = w.ring->epoch;
    for (int i = 0; i <= NODE_GAINS_MAX; i++) {
        struct ring_state *next;
        ck_ok(ring_state_advance(w.ring, w.ring->epoch + 2, w.schema, w.schema, &next, &err), err);
        advance_to(&w, next, w.schema);
    }

    const struct base_slice all = node_gains_since(base_buf_view(&w.gains[1]), first_epoch),
                            last = node_gains_since(all, w.ring->epoch - 1);
    int64_t upto = INT64_MAX;
    ck_assert_uint_eq(all.len, NODE_GAINS_MAX * NODE_GAIN_SIZE);
    ck_assert(node_gains_contain(all, BASE_SLICE_LIT("other"), INT64_MIN, &upto));
    ck_assert(!node_gains_contain(last, BASE_SLICE_LIT("other"), INT64_MIN, &upto));
    ck_assert_int_eq(upto, INT64_MAX);
    ck_assert(node_gains_contain(last, BASE_SLICE_LIT("k"), INT64_MIN, &upto));
    fini_world(&w);
}
