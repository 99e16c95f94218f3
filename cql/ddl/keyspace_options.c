/* Validation of the keyspace options replication and durable_writes.
 *
 * As in Cassandra, the options of NetworkTopologyStrategy are expanded to one entry per datacenter,
 * which is the form that drivers read. A standalone node knows no datacenters and stores the
 * options as given. ring/ reads both forms. */
#include "cql/auth/permission.h"
#include "cql/core/context.h"
#include "cql/ddl/ddl_private.h"
#include "cql/parse/parse.h"

enum { FACTOR_MAX = 1000 };
/* Cassandra's default_keyspace_rf */
static const struct base_slice default_factor = BASE_SLICE_LIT("1");

/* Validates a replication factor, which is an integer that may be quoted. */
static int check_factor(struct cqli_analysis *a, struct base_slice value)
{
    int64_t factor;
    if (value.len && memchr(value.data, '/', value.len))
        return base_err_set(a->err, BASE_E_CONFIG,
                            "Transient replication ('%.*s') is not supported",
                            BASE_SLICE_ARG(value));

    if (!cqli_slice_to_i64(value, &factor))
        return base_err_set(a->err, BASE_E_CONFIG, "Replication factor must be numeric; found %.*s",
                            BASE_SLICE_ARG(value));

    if (factor < 0)
        return base_err_set(a->err, BASE_E_CONFIG,
                            "Replication factor must be non-negative, found %.*s",
                            BASE_SLICE_ARG(value));
    if (factor > FACTOR_MAX)
        return base_err_set(a->err, BASE_E_CONFIG,
                            "Replication factor must be at most %d; found %.*s", FACTOR_MAX,
                            BASE_SLICE_ARG(value));
    return BASE_OK;
}

/* Validates the options of SimpleStrategy and fills in the default replication factor. */
static int check_simple_strategy(struct cqli_analysis *a, struct cqli_map *map)
{
    struct base_slice factor = cqli_map_take(map, "replication_factor");
    if (!factor.data)
        factor = default_factor;
    if (map->count)
        return base_err_set(
            a->err, BASE_E_CONFIG,
            "Unrecognized strategy option {%.*s} passed to SimpleStrategy for keyspace %.*s",
            BASE_SLICE_ARG(map->items[0].key), BASE_SLICE_ARG(a->statement->target.name));
    BASE_TRY(check_factor(a, factor));

    if (a->context->centre_count > 1)
        cqli_ddl_warn(a,
                      "SimpleStrategy scatters the replicas of keyspace %.*s over all %zu data "
                      "centres, so requests at LOCAL_ONE and LOCAL_QUORUM fail for some rows; use "
                      "NetworkTopologyStrategy",
                      BASE_SLICE_ARG(a->statement->target.name), a->context->centre_count);
    return cqli_map_put(a, map, "replication_factor", factor);
}

static const struct cql_datacenter *find_datacenter(const struct cql_context *context,
                                                    struct base_slice name)
{
    for (size_t i = 0; i < context->centre_count; i++)
        if (base_slice_equal(context->centres[i].name, name))
            return &context->centres[i];
    return NULL;
}

/* Adds a datacenter's replication factor to `map`, unless it already has one. */
static int add_datacenter_factor(struct cqli_analysis *a, struct cqli_map *map,
                                 struct base_slice datacenter, struct base_slice factor)
{
    if (cqli_map_find(map, datacenter) < map->count)
        return BASE_OK;
    if (map->count == BASE_COUNT(map->items))
        return base_err_set(a->err, BASE_E_LIMIT, "replication: too many options (limit %zu)",
                            map->count);
    map->items[map->count++] = (struct model_option){datacenter, factor};
    return BASE_OK;
}

/* Adds an entry for each datacenter that the statement does not name. In an ALTER, a datacenter
 * that already has a replication factor keeps it. The others get `factor`. */
static int expand_factor(struct cqli_analysis *a, const struct model_options *old,
                         struct base_slice factor, struct cqli_map *map)
{
    bool was_topology = base_slice_equal(model_options_get(old, "class"),
                                         BASE_SLICE_LIT("NetworkTopologyStrategy"));
    for (size_t i = 0; was_topology && i < old->count; i++)
        if (find_datacenter(a->context, old->items[i].key))
            BASE_TRY(add_datacenter_factor(a, map, old->items[i].key, old->items[i].value));
    for (size_t i = 0; i < a->context->centre_count; i++)
        BASE_TRY(add_datacenter_factor(a, map, a->context->centres[i].name, factor));
    return BASE_OK;
}

static void remove_zero_factors(struct cqli_map *map)
{
    size_t kept = 0;
    for (size_t i = 0; i < map->count; i++)
        if (!base_slice_equal(map->items[i].value, BASE_SLICE_LIT("0")))
            map->items[kept++] = map->items[i];
    map->count = kept;
}

/* Warns of each data centre that loses its replicas while some of its nodes are down. */
static void warn_of_dropped_datacenters(struct cqli_analysis *a, const struct model_options *old,
                                        const struct cqli_map *new_options)
{
    const bool was_simple = model_options_get(old, "replication_factor").len > 0;
    for (size_t i = 0; i < (was_simple ? a->context->centre_count : old->count); i++) {
        const struct cql_datacenter *datacenter =
            was_simple ? &a->context->centres[i] : find_datacenter(a->context, old->items[i].key);
        if (datacenter && datacenter->down &&
            cqli_map_find(new_options, datacenter->name) == new_options->count)
            cqli_ddl_warn(a,
                          "Datacenter %.*s is removed from keyspace %.*s while %u of its %u nodes "
                          "are down: ranges without a live quorum there wait until you start those "
                          "nodes, or give up their writes with `ringlet removenode`",
                          BASE_SLICE_ARG(datacenter->name),
                          BASE_SLICE_ARG(a->statement->target.name), datacenter->down,
                          datacenter->members);
    }
}

/* Validates the options of NetworkTopologyStrategy and rewrites `map` to hold one nonzero factor
 * per datacenter, if the datacenters are known. `old` holds the previous options. */
static int check_topology_strategy(struct cqli_analysis *a, const struct model_options *old,
                                   struct cqli_map *map)
{
    for (size_t i = 0; i < map->count; i++)
        BASE_TRY(check_factor(a, map->items[i].value));
    if (a->context->centre_count == 0)
        return map->count ? BASE_OK : cqli_map_put(a, map, "replication_factor", default_factor);

    /* The option replication_factor is shorthand for a factor in each datacenter. */
    struct base_slice factor = cqli_map_take(map, "replication_factor");
    if (!factor.data && map->count == 0) {
        factor = model_options_get(old, "replication_factor");
        factor = factor.data ? factor : default_factor;
    }
    if (factor.data)
        BASE_TRY(expand_factor(a, old, factor, map));

    for (size_t i = 0; i < map->count; i++)
        if (!find_datacenter(a->context, map->items[i].key))
            return base_err_set(a->err, BASE_E_CONFIG,
                                "Unrecognized strategy option {%.*s} passed to "
                                "NetworkTopologyStrategy for keyspace %.*s",
                                BASE_SLICE_ARG(map->items[i].key),
                                BASE_SLICE_ARG(a->statement->target.name));

    remove_zero_factors(map);
    warn_of_dropped_datacenters(a, old, map);
    if (map->count == 0)
        return base_err_set(a->err, BASE_E_CONFIG,
                            "Configuration for at least one datacenter must be present");
    return BASE_OK;
}

/* Warns, as Cassandra does, if a replication factor exceeds the number of nodes. */

static void warn_of_factor(struct cqli_analysis *a, struct base_slice value, unsigned members,
                           struct base_slice datacenter)
{
    int64_t factor;
    if (cqli_slice_to_i64(value, &factor) && factor > members)
        cqli_ddl_warn(a,
                      "Your replication factor %lld for keyspace %.*s is higher than the number of "
                      "nodes %u%s%.*s",
                      (long long)factor, BASE_SLICE_ARG(a->statement->target.name), members,
                      datacenter.len ? " for datacenter " : "", BASE_SLICE_ARG(datacenter));
}

/* Adds the warnings for the new replication options. There is no warning to run repair after
 * raising a replication factor, because the data is streamed to the new replicas automatically. */
static void warn_of_high_factors(struct cqli_analysis *a, const struct model_options *new_options)
{
    const struct cql_context *context = a->context;
    unsigned members = 0;
    for (size_t i = 0; i < context->centre_count; i++)
        members += context->centres[i].members;
    for (size_t i = 0;
         i < new_options->count && members && !cql_keyspace_is_system(a->statement->target.name);
         i++) {
        const struct model_option *o = &new_options->items[i];
        const struct cql_datacenter *datacenter = find_datacenter(context, o->key);
        if (datacenter)
            warn_of_factor(a, o->value, datacenter->members, datacenter->name);
        else
            warn_of_factor(a, o->value, members, (struct base_slice){0});
    }
}

/* Validates the replication map. *out holds the old options on entry and the new ones on
 * success. */
static int replication(struct cqli_analysis *a, const struct cql_term *term,
                       struct model_options *out)
{
    struct cqli_map map;
    BASE_TRY(cqli_map_from_term(a, "replication", term, &map));
    struct base_slice class = cqli_map_take(&map, "class"), name = cqli_strip_java_package(class);
    if (!class.data)
        return base_err_set(a->err, BASE_E_CONFIG, "Missing mandatory replication strategy class");

    for (size_t i = 0; i < map.count; i++) {
        struct base_slice *factor = &map.items[i].value;
        if (factor->len > 2 && memcmp(factor->data + factor->len - 2, "/0", 2) == 0)
            factor->len -= 2; /* none of the replicas is transient */
    }

    if (base_slice_equal(name, BASE_SLICE_LIT("SimpleStrategy")))
        BASE_TRY(check_simple_strategy(a, &map));
    else if (base_slice_equal(name, BASE_SLICE_LIT("NetworkTopologyStrategy")))
        BASE_TRY(check_topology_strategy(a, out, &map));
    else if (base_slice_equal(name, BASE_SLICE_LIT("LocalStrategy")))
        return base_err_set(
            a->err, BASE_E_INVALID,
            "Unable to use given strategy class: LocalStrategy is reserved for internal use.");
    else
        return base_err_set(
            a->err, BASE_E_CONFIG,
            "Unable to find replication strategy class '%.*s': the supported classes "
            "are SimpleStrategy and NetworkTopologyStrategy",
            BASE_SLICE_ARG(class));

    BASE_TRY(cqli_map_put(a, &map, "class", name));
    return cqli_map_to_options(a, &map, out);
}

int cqli_apply_keyspace_options(struct cqli_analysis *a, struct model_keyspace *keyspace,
                                bool create)
{
    bool has_replication = !create;
    for (const struct cql_property *p = a->statement->properties; p; p = p->next) {
        if (base_slice_equal(p->name, BASE_SLICE_LIT("replication"))) {
            BASE_TRY(replication(a, p->value, &keyspace->replication));
            has_replication = true;
            keyspace->grows = a->context->internal &&
                              (keyspace->grows ||
                               base_slice_equal(keyspace->name, BASE_SLICE_LIT("system_auth")));
        } else if (base_slice_equal(p->name, BASE_SLICE_LIT("fast_path"))) {
            cqli_ignore_fast_path(a, p->value);
        } else if (base_slice_equal(p->name, BASE_SLICE_LIT("durable_writes"))) {
            if (p->value->kind == CQL_TERM_MAP ||
                !cqli_slice_to_bool(p->value->text, &keyspace->durable_writes))
                return base_err_set(
                    a->err, BASE_E_SYNTAX,
                    "Invalid boolean value %.*s for 'durable_writes'. Positive values can be '1', "
                    "'true' or 'yes'. Negative values can be '0', 'false' or 'no'.",
                    BASE_SLICE_ARG(p->value->text));
        } else {
            return base_err_set(a->err, BASE_E_SYNTAX, "Unknown property '%.*s'",
                                BASE_SLICE_ARG(p->name));
        }
    }

    if (!has_replication)
        return base_err_set(a->err, BASE_E_INVALID, "Missing mandatory option 'replication'");
    warn_of_high_factors(a, &keyspace->replication);
    return BASE_OK;
}
