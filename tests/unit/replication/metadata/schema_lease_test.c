/* Tests a member's lease on its schema in two data centres. Without this test, the first statement
 * on an idle member could wait for the other data centre. */
#include "tests/unit/replication/write/write_lib.h"

#include "replication/core/core.h"
#include "replication/replication.h"

static void lease_schemas(struct cluster_options *o)
{
    o->config.schema_lease_ns = 50 * CLUSTER_MS;
}

TEST_GROUP(.name = "schema lease");

/* Member i is in data centre i % dcs. It is alone there, or the next three are in other ones. */
TEST_LOOP(idle_member_waits_for_no_other_data_centre, 0, 2)
{
    const unsigned dcs = _i ? 4 : 2, count = _i ? 8 : 2;
    wt_init(&(struct wt_options){.nodes = count, .dcs = dcs, .rf = 1, .tune = lease_schemas});
    wt_start_all();
    cluster_run(&w, 5 * CLUSTER_S);

    for (size_t a = 0; a < count; a++)
        for (size_t b = 0; b < count; b++)
            cluster_link(&w, a, b)->blocked = a % dcs != b % dcs;

    for (size_t i = 0; i < count; i++) {
        struct repl_schema_check check = {.since_ns = repli_now(w.nodes[i].repl)};
        repl_check_schema(w.nodes[i].repl, &check);
        cluster_run(&w, 50 * CLUSTER_MS);
        repl_check_schema(w.nodes[i].repl, &check);
        ck_assert(!check.pending);
    }
    wt_end();
}
