/* Tests clusters whose members run different versions. Guards against an older member receiving an
 * entry that it cannot decode, a feature enabled before all members support it, an older program
 * opening data that a newer one wrote, and a partial upgrade that cannot be rolled back. */
#include "replication/replication.h"
#include "ring/members.h"
#include "tests/lib/ck.h"
#include "tests/unit/replication/metadata/log_lib.h"

static const struct base_versions first = {1, BASE_VERSION_GREATEST},
                                  next = {1, BASE_VERSION_GREATEST + 1};

static void begin(unsigned nodes, unsigned late)
{
    struct cluster_options o;
    cluster_options_init(&o);
    o.nodes = nodes;
    o.seeds = 1;
    o.late = late;
    log_world_begin(&o, false);
    for (size_t i = 0; i < nodes - late; i++)
        log_start(i);
    log_run_until_all_serve(5 * CLUSTER_S);
    log_run_until_even(5 * CLUSTER_S);
}

static void restart_as(size_t node, struct base_versions versions)
{
    cluster_node_stop(&lw.w.nodes[node]);
    lw.w.nodes[node].versions = versions;
    log_start(node);
    log_run_until_all_serve(30 * CLUSTER_S);
    cluster_run(&lw.w, 2 * CLUSTER_S);
    log_run_until_even(10 * CLUSTER_S);
}

/* CREATE TABLE lab.NAME … WITH extensions = {'made_up': …} */
static struct log_change *make_made_up(size_t node, const char *name)
{
    static const struct model_option made_up = {BASE_SLICE_LIT("made_up"), BASE_SLICE_LIT("x")};
    struct model_table *table = make_table(&lw.arena, "lab", name, "p k int; r v text");
    table->options.extensions = (struct model_options){&made_up, 1};
    struct model_change what = make_create_table(repl_schema(lw.w.nodes[node].repl), table);
    struct log_change *c = log_change(node, &what);
    log_run_until_done(c);
    return c;
}

TEST_GROUP(.timeout_s = 60);

TEST(rolling_upgrade_enables_features_last)
{
    struct base_err err;
    begin(3, 0);
    struct log_change *c = log_create(0, "lab");
    log_run_until_done(c);
    ck_assert_int_eq(c->change.outcome.rc, BASE_OK);
    for (size_t i = 0; i < 3; i++) {
        struct repl *repl = lw.w.nodes[(i + 2) % 3].repl; /* for i == 0, no node is upgraded yet */
        ck_assert_uint_eq(repl_version(repl), first.greatest);
        restart_as(i, next);
        repl = lw.w.nodes[i].repl;
        if (i == 2)
            break;
        ck_assert(!repl_has_feature(repl, REPL_FEATURE_TEST_ONLY));
        ck_fails(repl_require_feature(repl, REPL_FEATURE_TEST_ONLY, &err), BASE_E_INVALID, err);
        ck_assert_msg(strstr(err.text, lw.w.nodes[2].address), "%s", err.text);
        ck_assert_msg(!strstr(err.text, lw.w.nodes[0].address), "%s", err.text);
        c = make_made_up(i, "early");
        ck_assert_int_eq(c->change.outcome.rc, BASE_E_INVALID);
        ck_assert_msg(strstr(c->change.outcome.err.text, lw.w.nodes[2].address), "%s",
                      c->change.outcome.err.text);
    }
    for (size_t i = 0; i < 3; i++) {
        ck_assert_uint_eq(repl_version(lw.w.nodes[i].repl), next.greatest);
        ck_assert(repl_has_feature(lw.w.nodes[i].repl, REPL_FEATURE_TEST_ONLY));
    }
    c = make_made_up(0, "ripe");
    ck_assert_int_eq(c->change.outcome.rc, BASE_OK);
    log_world_end();
}

/* A node does not join while a member is below the oldest supported version. It joins when that
 * member has been upgraded, and replays the older entries. */
TEST(joining_waits_for_an_unsupported_member)
{
    struct cluster_options o;
    cluster_options_init(&o);
    o.nodes = 3;
    o.seeds = 1;
    o.late = 1;
    log_world_begin(&o, false);
    lw.w.nodes[0].versions = lw.w.nodes[1].versions = (struct base_versions){1, 2};
    cluster_world_form(&lw.w);
    lw.w.nodes[0].versions.greatest = BASE_VERSION_LEAST;
    lw.w.nodes[1].versions.greatest = BASE_VERSION_LEAST - 1;
    for (size_t i = 0; i < 3; i++)
        log_start(i);
    cluster_run(&lw.w, 10 * CLUSTER_S);
    const char *text = repl_stage_text(lw.w.nodes[2].repl);
    ck_assert_msg(strstr(text, "this release") && strstr(text, lw.w.nodes[1].address), "%s", text);
    ck_assert_uint_eq(repl_ring(lw.w.nodes[0].repl)->member_count, 2);
    restart_as(1, first);
    ck_assert_int_eq(repl_stage(lw.w.nodes[2].repl), REPL_MEMBER);
    log_world_end();
}

TEST(rollback_works_until_all_are_upgraded)
{
    struct base_err err;
    begin(3, 0);
    restart_as(0, next);
    restart_as(1, next);
    restart_as(0, first);
    const struct ring_state *ring = repl_ring(lw.w.nodes[1].repl);
    ck_assert_uint_eq(ring->members[ring_member_find(ring, lw.w.nodes[0].host_id)].version,
                      first.greatest);
    restart_as(0, next);
    restart_as(2, next);
    cluster_node_stop(&lw.w.nodes[0]);
    lw.w.nodes[0].versions = first;
    ck_assert(!cluster_node_start(&lw.w.nodes[0], &err));
    ck_assert_int_eq(err.code, BASE_E_VERSION);
    ck_assert_msg(strstr(err.text, "upgrade it"), "%s", err.text);
    lw.w.nodes[0].versions = next; /* the failed start changed nothing */
    log_start(0);
    log_run_until_all_serve(30 * CLUSTER_S);
    log_world_end();
}

static bool is_refused(struct cluster_world *w, void *ctx)
{
    (void)w;
    return repl_stage(((struct cluster_node *)ctx)->repl) == REPL_REFUSED;
}

TEST(joining_nodes_need_a_compatible_version)
{
    begin(4, 2);
    lw.w.nodes[2].versions = next; /* a new version joins old members */
    log_start(2);
    log_run_until_all_serve(30 * CLUSTER_S);
    ck_assert_uint_eq(repl_version(lw.w.nodes[2].repl), first.greatest);
    restart_as(0, next);
    restart_as(1, next);
    ck_assert_uint_eq(repl_version(lw.w.nodes[2].repl), next.greatest);
    struct cluster_node *old = &lw.w.nodes[3]; /* an old version tries to join upgraded members */
    log_start(3);
    ck_assert(cluster_run_until(&lw.w, is_refused, old, 60 * CLUSTER_S));
    ck_assert_msg(strstr(repl_stage_text(old->repl), "upgrade"), "%s", repl_stage_text(old->repl));
    ck_assert_int_eq(ring_member_find(repl_ring(lw.w.nodes[0].repl), old->host_id), -1);
    log_world_end();
}
