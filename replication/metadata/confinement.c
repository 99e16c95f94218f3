/* Confinement of keyspaces to their data centres
 * (docs/design/membership.md#the-default-replication).
 *
 * SimpleStrategy, and NetworkTopologyStrategy with the option `replication_factor`, place replicas
 * on any node that joins. The first node of a data centre therefore rewrites such a replication to
 * name the existing data centres, before it proposes its JOIN. These are ordinary ALTER KEYSPACE
 * entries, so every release replays the log alike. A keyspace that is created in between makes the
 * JOIN stale, and the node checks again. */
#include "base/container/compare.h"
#include "base/log.h"
#include "model/schema/schema.h"
#include "replication/metadata/join_private.h"
#include "ring/dc_name.h"

#include <stdlib.h>

/* Returns true if a node of a new data centre would receive rows that a user has written to
 * `keyspace`. */
static bool would_spread(const struct model_keyspace *keyspace)
{
    return model_options_get(&keyspace->replication, "replication_factor").data &&
           !model_keyspace_is_diagnostic(keyspace->name) &&
           !base_slice_equal(keyspace->name, BASE_SLICE_LIT("system_auth"));
}

/* Writes the options of NetworkTopologyStrategy that replace `old` to `items`, which has room for
 * those of `old` and one for each member. Returns their number. */
static size_t name_dcs(const struct ring_state *ring, const struct model_options *old,
                       struct model_option *items)
{
    size_t count = 0;
    for (size_t i = 0; i < old->count; i++)
        if (base_slice_equal(old->items[i].key, BASE_SLICE_LIT("class")))
            items[count++] =
                (struct model_option){old->items[i].key, BASE_SLICE_LIT("NetworkTopologyStrategy")};
        else if (!base_slice_equal(old->items[i].key, BASE_SLICE_LIT("replication_factor")))
            items[count++] = old->items[i];

    for (size_t i = 0; i < ring->member_count; i++) {
        size_t at = 0;
        while (at < count && !base_slice_equal(items[at].key, ring->members[i].dc))
            at++;
        if (at == count)
            items[count++] = (struct model_option){ring->members[i].dc,
                                                   model_options_get(old, "replication_factor")};
    }

    qsort(items, count, sizeof *items, base_compare_slices); /* by key */
    return count;
}

bool repli_join_confine_keyspace(struct repl *repl)
{
    const struct ring_state *ring = repl->ring;
    bool has_several_dcs = false;
    for (const struct ring_member *m = ring->members; m < ring->members + ring->member_count; m++) {
        /* An earlier release may have admitted a name that a replication map cannot hold. */
        if ((!m->gone && base_slice_equal(m->dc, repl->config.dc)) || ring_dc_is_reserved(m->dc))
            return false;
        has_several_dcs |= !base_slice_equal(m->dc, ring->members[0].dc);
    }

    const struct model_keyspace *old = repl->schema->keyspaces,
                                *end = old + repl->schema->keyspace_count;
    while (old < end && !would_spread(old))
        old++;
    if (old == end)
        return false;

    /* SimpleStrategy over several data centres has no equivalent that names them. */
    if (has_several_dcs && base_slice_equal(model_options_get(&old->replication, "class"),
                                            BASE_SLICE_LIT("SimpleStrategy"))) {
        repli_join_refuse(repl,
                          "cannot join: keyspace %.*s has SimpleStrategy, and would spread to this "
                          "new data centre; alter it to NetworkTopologyStrategy first",
                          BASE_SLICE_ARG(old->name));
        return true;
    }

    struct model_option *items = calloc(old->replication.count + ring->member_count, sizeof *items);
    if (!items) {
        repli_join_refuse(repl, "cannot join: out of memory");
        return true;
    }

    const struct model_keyspace keyspace = {
        .name = old->name,
        .replication = {items, name_dcs(ring, &old->replication, items)},
        .durable_writes = old->durable_writes,
        .grows = old->grows,
        .annotation = old->annotation};
    base_logf(repl->ports.log, BASE_LOG_INFO,
              "cluster: confining keyspace %.*s to its data centres with NetworkTopologyStrategy; "
              "run ALTER KEYSPACE to give it replicas in this one",
              BASE_SLICE_ARG(old->name));
    repl->join->is_for_other_member = false;
    repli_topology_alter_keyspace(repl, &repl->join->topology, &keyspace);
    free(items);
    return true;
}
