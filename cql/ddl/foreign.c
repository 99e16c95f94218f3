/* Adapts the schema statements of other servers (foreign.h). Each option is validated on its own by
 * the ordinary rules, so this file needs no list of the options that Ringlet supports. */
#include "cql/ddl/foreign.h"

#include <stdio.h>

#include "cql/core/ast.h"
#include "cql/ddl/ddl_private.h"

#define IS(slice, text) base_slice_equal(slice, BASE_SLICE_LIT(text))

struct base_slice cql_unwrap_compact_table(struct base_slice script)
{
    static const char head[] = "/*\nWarning: Table ", create[] = "\nCREATE TABLE ";
    size_t at = 0;
    while (at < script.len && script.data[at] <= ' ')
        at++;
    if (script.len - at < strlen(head) || memcmp(script.data + at, head, strlen(head)) != 0)
        return script;

    const uint8_t *close = memmem(script.data, script.len, "*/", 2);
    const uint8_t *start =
        close ? memmem(script.data, (size_t)(close - script.data), create, strlen(create)) : NULL;
    if (!start++)
        return script;
    return base_slice(start,
                      cql_split(base_slice(start, script.len - (size_t)(start - script.data))));
}

/* Returns true for an option, a sub-option or a class of ScyllaDB, DSE or another Cassandra. */
static bool is_familiar(struct base_slice name)
{
    char word[64];
    name = cqli_strip_java_package(name);
    snprintf(word, sizeof word, " %.*s ", BASE_SLICE_ARG(name));
    return strstr(" auto_repair dclocal_read_repair_chance enabled graph_engine in_memory nodesync "
                  "paxos_grace_seconds per_partition_rate_limit propagation_delay_in_seconds "
                  "read_repair_chance scylla_encryption_options sstable_compression storage "
                  "synchronous_updates tablets DateTieredCompactionStrategy EverywhereStrategy "
                  "IncrementalCompactionStrategy InMemoryCompactionStrategy ",
                  word);
}

/* Returns true if the statement would be refused for this option alone. */
static bool is_refused(struct cqli_analysis a, struct cql_property option)
{
    struct cql_statement alone = {.kind = a.statement->kind, .properties = &option};
    struct model_table_options options;
    option.next = NULL;
    a.statement = &alone;

    /* These two options are compared with each other. */
    model_table_options_default(&options);
    options.min_index_interval = 1;
    options.max_index_interval = INT32_MAX;

    const int rc = alone.kind == CQL_CREATE_KEYSPACE
                       ? cqli_apply_keyspace_options(&a, &(struct model_keyspace){0}, false)
                       : cqli_apply_table_options(&a, &option, &options, &(struct base_uuid){0});
    return rc != BASE_OK && rc != BASE_E_NOMEM;
}

/* Removes one entry from the map of a refused option, if the others are then accepted. Returns its
 * key, or NULL if the map is unchanged. */
static const struct cql_term *remove_entry(struct cqli_analysis a, struct cql_property *option)
{
    struct cql_term *map = (struct cql_term *)(uintptr_t)option->value;
    if (map->kind != CQL_TERM_MAP || map->item_count <= 2 || IS(option->name, "replication"))
        return NULL;

    map->item_count -= 2;
    for (struct cql_term **at = &map->items, *key; (key = *at); at = &key->next->next) {
        *at = key->next->next;
        if (!is_refused(a, *option))
            return key;
        *at = key;
    }
    map->item_count += 2;
    return NULL;
}

int cql_analyze_foreign_ddl(struct base_arena *arena, struct cql_statement *s,
                            const struct cql_context *context, struct cql_ddl *out,
                            struct cql_removed_options *removed, struct base_err *err)
{
    const struct cqli_analysis trial = {arena, s, context, &(struct cql_ddl){0},
                                        &(struct base_err){0}};
    const bool has_options =
        s->kind == CQL_CREATE_KEYSPACE || s->kind == CQL_CREATE_TABLE || s->kind == CQL_CREATE_VIEW;
    struct cql_statement *fallback = NULL;
    *removed = (struct cql_removed_options){0};

    /* Cassandra prints the order of such a table's hidden clustering column. */
    if (s->compact_storage && !s->clustering)
        s->clustering_order = NULL;

    for (struct cql_property **at = &s->properties, *p; has_options && (p = *at);) {
        if (IS(p->name, "default_time_to_live") || IS(p->name, "transactional_mode") ||
            !is_refused(trial, *p)) {
            at = &p->next;
            continue;
        }

        bool is_known = is_familiar(p->name);
        for (const struct cql_term *item = p->value->items; item; item = item->next)
            is_known |= is_familiar(item->text);
        removed->has_unfamiliar |= !is_known;

        const struct cql_term *key = remove_entry(trial, p);
        cqli_append_name(removed->names, sizeof removed->names, key ? key->text : p->name);
        if (!fallback && s->kind == CQL_CREATE_KEYSPACE && IS(p->name, "replication")) {
            BASE_TRY(cql_parse(arena,
                               BASE_SLICE_LIT("CREATE KEYSPACE k WITH replication = {'class': "
                                              "'SimpleStrategy', 'replication_factor': 3}"),
                               &fallback, err));
            p->value = fallback->properties->value;
        } else if (!key) {
            *at = p->next;
        }
    }

    BASE_TRY(cql_analyze_ddl(arena, s, context, out, err));
    if (fallback && !out->nothing)
        ((struct model_keyspace *)(uintptr_t)out->change.keyspace_new)->grows = true;
    return BASE_OK;
}
