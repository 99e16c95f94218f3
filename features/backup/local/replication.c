/* Topologies and the default replication (replication.h). */
#include "features/backup/local/replication.h"

#include <stdio.h>
#include <stdlib.h>

#include "base/container/compare.h"
#include "base/quote.h"
#include "cql/ddl/describe.h"
#include "model/schema/schema.h"
#include "node/client.h"

#define CLASS_KEY BASE_SLICE_LIT("class")
#define FACTOR_KEY BASE_SLICE_LIT("replication_factor")
enum { DEFAULT_FACTOR = 3 };

/* Topologies. */

struct cql_datacenter *backup_topology_find(const struct backup_topology *topology,
                                            struct base_slice dc)
{
    for (size_t i = 0; i < topology->dc_count; i++)
        if (base_slice_equal(topology->dcs[i].name, dc))
            return &topology->dcs[i];
    return NULL;
}

void backup_topology_add(struct backup_topology *topology, struct base_slice dc, bool is_down)
{
    struct cql_datacenter *found = backup_topology_find(topology, dc);
    if (!found) {
        found = &topology->dcs[topology->dc_count++];
        *found = (struct cql_datacenter){.name = dc};
    }
    found->members++;
    found->down += is_down;
}

unsigned backup_topology_count_members(const struct backup_topology *topology)
{
    unsigned count = topology->dc_count == 0;
    for (size_t i = 0; i < topology->dc_count; i++)
        count += topology->dcs[i].members;
    return count;
}

/* Replication. */

int backup_replication_get_default(const struct backup_topology *topology, struct base_arena *arena,
                                   struct model_options *out)
{
    static const char *const factors[DEFAULT_FACTOR] = {"1", "2", "3"};
    struct model_option *items = base_arena_alloc(arena, (topology->dc_count + 2) * sizeof *items);
    if (!items)
        return BASE_E_NOMEM;

    if (backup_topology_count_members(topology) == 1) {
        items[0] = (struct model_option){CLASS_KEY, BASE_SLICE_LIT("SimpleStrategy")};
        items[1] = (struct model_option){FACTOR_KEY, BASE_SLICE_LIT("1")};
        *out = (struct model_options){items, 2};
        return BASE_OK;
    }

    items[0] = (struct model_option){CLASS_KEY, BASE_SLICE_LIT("NetworkTopologyStrategy")};

    /* A client's data centre is missing from the topology if all its members are leaving. */
    struct cql_datacenter leaving = {.name = topology->local_dc, .members = 1};
    struct cql_datacenter *local = backup_topology_find(topology, topology->local_dc);
    const struct backup_topology only_local = {.dcs = local ? local : &leaving, .dc_count = 1};
    if (topology->local_dc.len)
        topology = &only_local;

    for (size_t i = 0; i < topology->dc_count; i++) {
        const struct cql_datacenter *dc = &topology->dcs[i];
        const unsigned factor = dc->members < DEFAULT_FACTOR ? dc->members : DEFAULT_FACTOR;
        items[i + 1] = (struct model_option){dc->name, base_slice_str(factors[factor - 1])};
    }
    qsort(items, topology->dc_count + 1, sizeof *items, base_compare_slices); /* by key */
    *out = (struct model_options){items, topology->dc_count + 1};
    return BASE_OK;
}

/* Returns true if the options ask for one replica in all. */
static bool has_one_replica(const struct model_options *replication, size_t dc_count)
{
    const bool is_simple =
        base_slice_equal(model_options_get(replication, "class"), BASE_SLICE_LIT("SimpleStrategy"));
    size_t count = 0;
    for (size_t i = 0; i < replication->count; i++) {
        const struct model_option *o = &replication->items[i];
        if (base_slice_equal(o->key, CLASS_KEY) || base_slice_equal(o->value, BASE_SLICE_LIT("0")))
            continue;
        if (!base_slice_equal(o->value, BASE_SLICE_LIT("1")))
            return false;
        count += !is_simple && base_slice_equal(o->key, FACTOR_KEY) ? dc_count : 1;
    }
    return count == 1;
}

/* Returns true if all members together are too few for QUORUM. */
static bool lacks_quorum(const struct model_options *replication,
                         const struct backup_topology *topology)
{
    unsigned wanted = 0, present = 0;
    for (size_t i = 0; i < replication->count; i++) {
        const struct model_option *o = &replication->items[i];
        const struct cql_datacenter *dc = backup_topology_find(topology, o->key);
        const unsigned members = base_slice_equal(o->key, FACTOR_KEY)
                                     ? backup_topology_count_members(topology)
                                 : dc ? dc->members
                                      : 0;
        char digits[8];
        snprintf(digits, sizeof digits, "%.*s", BASE_SLICE_ARG(o->value));
        const unsigned factor = (unsigned)abs(atoi(digits)); /* 0 for the class */
        wanted += factor;
        present += factor < members ? factor : members;
    }
    return topology->dc_count > 0 && wanted > 0 && present <= wanted / 2;
}

bool backup_replication_is_default(const struct model_keyspace *keyspace, size_t member_count)
{
    return keyspace->grows ||
           (member_count == 1 && has_one_replica(&keyspace->replication, 1) &&
            base_slice_equal(keyspace->name, BASE_SLICE_LIT(NODE_DEFAULT_KEYSPACE)));
}

int backup_replication_put_warning(const struct model_keyspace *keyspace,
                                   const struct backup_topology *topology, struct base_buf *out)
{
    const bool is_short = !keyspace->grows && lacks_quorum(&keyspace->replication, topology);
    const bool is_single = !base_slice_equal(keyspace->name, BASE_SLICE_LIT("system_auth")) &&
                           backup_topology_count_members(topology) > 1 &&
                           has_one_replica(&keyspace->replication, topology->dc_count);
    if (model_keyspace_is_diagnostic(keyspace->name) || (!is_short && !is_single))
        return BASE_OK;

    BASE_AUTO_ARENA(arena);
    struct model_options replication;
    BASE_TRY(backup_replication_get_default(topology, &arena, &replication));
    BASE_TRY(base_buf_printf(
        out, "keyspace %.*s has %s run: ALTER KEYSPACE \"%.*s\" WITH replication = ",
        BASE_SLICE_ARG(keyspace->name),
        is_short ? "too few nodes for its replication, so requests at QUORUM fail; add nodes, or"
                 : "one replica, so each node is the only holder of some rows; to add replicas,",
        BASE_SLICE_ARG(keyspace->name)));
    return cql_describe_map(&replication, out);
}

int backup_replication_put_dc_warning(const struct model_keyspace *keyspace, bool has_database,
                                      const struct backup_topology *topology, struct base_buf *out)
{
    const struct model_options *options = &keyspace->replication;
    if (topology->dc_count < 2 || model_keyspace_is_diagnostic(keyspace->name))
        return BASE_OK;
    if (base_slice_equal(model_options_get(options, "class"), BASE_SLICE_LIT("SimpleStrategy")))
        return keyspace->grows ? BASE_OK
                               : base_buf_printf(out,
                                                 "keyspace %.*s has SimpleStrategy, which scatters "
                                                 "its replicas over all data centres; alter it to "
                                                 "NetworkTopologyStrategy, and name those it needs",
                                                 BASE_SLICE_ARG(keyspace->name));

    struct model_option used[3];
    size_t count = 0;
    for (size_t i = 0; i < options->count && count < BASE_COUNT(used); i++)
        if (!base_slice_equal(options->items[i].key, CLASS_KEY) &&
            !base_slice_equal(options->items[i].value, BASE_SLICE_LIT("0")))
            used[count++] = options->items[i];
    if (!has_database || count != 2 || !base_slice_equal(used[0].value, used[1].value))
        return BASE_OK;

    struct base_slice third = BASE_SLICE_LIT("THIRD_DC");
    for (const struct cql_datacenter *dc = topology->dcs; dc < topology->dcs + topology->dc_count;
         dc++)
        if (!base_slice_equal(dc->name, used[0].key) && !base_slice_equal(dc->name, used[1].key))
            third = dc->name;
    return base_buf_printf(
        out,
        "the ordinary tables of keyspace %.*s lose their majority and stop if either of its two "
        "data centres is lost; a layout with a third survives the loss of any one: "
        "{'class': 'NetworkTopologyStrategy', %s: %.*s, %s: %.*s, %s: 1}. Without a third, give "
        "the main one more replicas than the other",
        BASE_SLICE_ARG(keyspace->name), base_quote(used[0].key).text, BASE_SLICE_ARG(used[0].value),
        base_quote(used[1].key).text, BASE_SLICE_ARG(used[1].value), base_quote(third).text);
}
