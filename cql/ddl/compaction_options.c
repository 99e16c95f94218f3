/* The `compaction` property of a table. model/schema/compaction.h validates the map, and this file
 * turns it into the options that the schema stores and shows. */
#include "cql/core/context.h"
#include "cql/ddl/ddl_private.h"
#include "model/schema/compaction.h"

/* Adds the option to the map unless the statement has set it. */
static int add_default(struct cqli_analysis *a, struct cqli_map *map, const char *key,
                       const char *default_value)
{
    struct base_slice value = cqli_map_take(map, key);
    return cqli_map_put(a, map, key, value.data ? value : base_slice_str(default_value));
}

/* Refuses invalid options, and warns of those that have no effect. */
static int check_options(struct cqli_analysis *a, const struct model_options *options)
{
    struct model_compaction compaction;
    BASE_TRY(model_compaction_parse(options, &compaction, a->err));
    if (compaction.unsafe_aggressive_sstable_expiration)
        cqli_ddl_warn(a, "The compaction option unsafe_aggressive_sstable_expiration has no "
                         "effect: it would let deleted or overwritten data reappear");
    if (compaction.only_purge_repaired_tombstones)
        cqli_ddl_warn(a,
                      "The compaction option only_purge_repaired_tombstones has no effect: the "
                      "table option tombstone_gc decides this, and by default waits for a repair");
    if (compaction.single_sstable_uplevel)
        cqli_ddl_warn(a, "The compaction option single_sstable_uplevel has no effect: an SSTable "
                         "is always rewritten when it moves to another level");
    return BASE_OK;
}

int cqli_parse_compaction_options(struct cqli_analysis *a, const struct cql_term *value,
                                  struct model_options *out)
{
    struct cqli_map map;
    BASE_TRY(cqli_map_from_term(a, "compaction", value, &map));
    struct base_slice class = cqli_map_take(&map, "class");
    if (class.data)
        BASE_TRY(cqli_map_put(a, &map, "class", cqli_strip_java_package(class)));
    const struct model_options given = {map.items, map.count};
    if (!a->context->compares_only)
        BASE_TRY(check_options(a, &given));
    /* As in Cassandra, the schema shows the thresholds even if the statement omits them. */
    if (model_compaction_parse_stored(&given).strategy != MODEL_STRATEGY_UNIFIED) {
        BASE_TRY(add_default(a, &map, "min_threshold", "4"));
        BASE_TRY(add_default(a, &map, "max_threshold", "32"));
    }
    return cqli_map_to_options(a, &map, out);
}
