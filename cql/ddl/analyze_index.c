/* Analysis of CREATE INDEX and DROP INDEX, each of which produces a change to the indexed table.
 * The rules and messages are those of Cassandra's CreateIndexStatement, IndexTarget and
 * IndexAttributes.
 *
 * Ringlet has one index of terms (docs/formats/index.md). The storage-attached (SAI), SASI and
 * legacy classes are accepted. The class decides which options, types and queries are valid
 * (cql/restrictions/indexes.c), and is stored as written so that DESCRIBE reproduces it. A
 * storage-attached index on a vector column is a vector index, which serves only ANN OF. */
#include <stdio.h>

#include "cql/core/context.h"
#include "cql/ddl/ddl.h"
#include "cql/ddl/ddl_private.h"
#include "model/schema/index_options.h"
#include "model/schema/sasi.h"
#include "model/type/key.h"

#define LIT(text) BASE_SLICE_LIT(text)

/* The index target. */

static const char *const target_names[] = {[MODEL_INDEX_VALUE] = "values",
                                           [MODEL_INDEX_VALUES] = "values",
                                           [MODEL_INDEX_KEYS] = "keys",
                                           [MODEL_INDEX_ENTRIES] = "entries",
                                           [MODEL_INDEX_FULL] = "full"};

/* Converts a parsed target. Without a modifier, the index covers the column's value, or the element
 * values of a non-frozen collection. */
static enum model_index_target convert_target(enum cql_index_target target,
                                              const struct model_type *type)
{
    static const enum model_index_target targets[] = {[CQL_INDEX_VALUES] = MODEL_INDEX_VALUES,
                                                      [CQL_INDEX_KEYS] = MODEL_INDEX_KEYS,
                                                      [CQL_INDEX_ENTRIES] = MODEL_INDEX_ENTRIES,
                                                      [CQL_INDEX_FULL] = MODEL_INDEX_FULL};
    if (target != CQL_INDEX_PLAIN)
        return targets[target];
    return model_type_is_collection(type) && !type->frozen ? MODEL_INDEX_VALUES : MODEL_INDEX_VALUE;
}

static int check_type(struct cqli_analysis *a, const struct model_type *type)
{
    if (!model_type_has_duration(type))
        return BASE_OK;
    const char *what = model_type_is_collection(type)   ? "collections containing durations"
                       : type->kind == MODEL_TYPE_TUPLE ? "tuples containing durations"
                       : type->kind == MODEL_TYPE_UDT   ? "UDTs containing durations"
                                                        : "duration columns";
    return base_err_set(a->err, BASE_E_INVALID, "Secondary indexes are not supported on %s", what);
}

/* Checks that `column` can have an index of kind `target`. */
static int check_target(struct cqli_analysis *a, const struct model_table *table,
                        const struct model_column *column, enum model_index_target target)
{
    const struct model_type *type = column->type;
    struct base_slice name = column->name;
    bool collection = model_type_is_collection(type),
         map = type->kind == MODEL_TYPE_MAP && !type->frozen;

    if (model_table_has_counters(table))
        return base_err_set(a->err, BASE_E_INVALID,
                            "Secondary indexes on counter tables aren't supported");
    BASE_TRY(check_type(a, type));
    if (column->kind == MODEL_COLUMN_PARTITION_KEY && table->partition_key_count == 1)
        return base_err_set(a->err, BASE_E_INVALID,
                            "Cannot create secondary index on the only partition key column %.*s",
                            BASE_SLICE_ARG(name));

    /* The kind of index must suit the column's type. */
    if (collection && type->frozen && target != MODEL_INDEX_FULL)
        return base_err_set(a->err, BASE_E_INVALID,
                            "Cannot create %s() index on frozen column %.*s. Frozen collections "
                            "are immutable and must be fully indexed by using the "
                            "'full(%.*s)' modifier",
                            target_names[target], BASE_SLICE_ARG(name), BASE_SLICE_ARG(name));
    if (!(collection && type->frozen) && target == MODEL_INDEX_FULL)
        return base_err_set(a->err, BASE_E_INVALID,
                            "full() indexes can only be created on frozen collections");
    if (!collection && target != MODEL_INDEX_VALUE)
        return base_err_set(
            a->err, BASE_E_INVALID,
            "Cannot create %s() index on %.*s. Non-collection columns only support simple indexes",
            target_names[target], BASE_SLICE_ARG(name));
    if (!map && (target == MODEL_INDEX_KEYS || target == MODEL_INDEX_ENTRIES))
        return base_err_set(a->err, BASE_E_INVALID,
                            "Cannot create index on %s of column %.*s with non-map type",
                            target_names[target], BASE_SLICE_ARG(name));

    if (model_type_is_multicell(type) && !collection)
        return base_err_set(a->err, BASE_E_INVALID,
                            "Cannot create index on non-frozen UDT column %.*s",
                            BASE_SLICE_ARG(name));

    BASE_ASSERT(model_index_is_valid_target(table, column, target));
    return BASE_OK;
}

/* The index class and options. */

static bool is_storage_attached(struct base_slice class)
{
    struct base_slice name = cqli_strip_java_package(class);
    return base_slice_equal_nocase(name, LIT("sai")) ||
           base_slice_equal_nocase(name, LIT("StorageAttachedIndex"));
}

/* Validates the USING clause and sets *out to the class to store, which is empty for a legacy
 * index. */
static int check_class(struct cqli_analysis *a, struct base_slice *out)
{
    const struct cql_index_def *def = &a->statement->index;
    *out = def->using_class;
    if (def->using_class.len == 0)
        return def->custom ? base_err_set(a->err, BASE_E_CONFIG,
                                          "CUSTOM index requires specifying the index class")
                           : BASE_OK;
    if (is_storage_attached(def->using_class) ||
        model_index_is_sasi(&(struct model_index){.index_class = def->using_class}))
        return BASE_OK;
    if (base_slice_equal_nocase(def->using_class, LIT("legacy_local_table"))) {
        *out = (struct base_slice){0};
        return BASE_OK;
    }
    return base_err_set(a->err, BASE_E_CONFIG, "Unable to find custom indexer class '%.*s'",
                        BASE_SLICE_ARG(def->using_class));
}

static int reject_reserved_options(struct cqli_analysis *a, struct cqli_map *map)
{
    static const char *const reserved[] = {"class_name", "target"};
    for (size_t i = 0; i < BASE_COUNT(reserved); i++)
        if (cqli_map_take(map, reserved[i]).data)
            return base_err_set(a->err, BASE_E_INVALID, "Cannot specify %s as a CUSTOM option",
                                reserved[i]);
    return BASE_OK;
}

/* Stores all options of a SASI index, as Cassandra does, and warns of those without effect. */
static int parse_sasi_options(struct cqli_analysis *a, struct cqli_map *map,
                              struct model_index *index)
{
    BASE_TRY(cqli_map_to_options(a, map, &index->sasi_options));
    const struct model_sasi sasi = model_sasi_get(index);
    index->analysis = sasi.analysis;

    /* The options that take effect are removed from the map, so that only the others cause a
     * warning. */
    (void)cqli_map_take(map, "mode");
    (void)cqli_map_take(map, "analyzed");
    (void)cqli_map_take(map, "analyzer_class");
    if (sasi.delimiter.len)
        (void)cqli_map_take(map, "delimiter");
    if (sasi.has_case_options) {
        (void)cqli_map_take(map, "case_sensitive");
        (void)cqli_map_take(map, "normalize_lowercase");
        (void)cqli_map_take(map, "normalize_uppercase");
    }

    for (size_t i = 0; i < map->count; i++)
        cqli_ddl_warn(a, "The option %.*s has no effect on this index",
                      BASE_SLICE_ARG(map->items[i].key));
    return BASE_OK;
}

/* Rejects the options that remain in `map` after the supported ones were taken. */
static int reject_other_options(struct cqli_analysis *a, const struct cqli_map *map)
{
    if (map->count == 0)
        return BASE_OK;
    return base_err_set(a->err, BASE_E_CONFIG,
                        "Properties specified [%.*s] are not understood by StorageAttachedIndex; "
                        "the options are ascii, case_sensitive, normalize and similarity_function",
                        BASE_SLICE_ARG(map->items[0].key));
}

/* Takes the options of a vector index from `map`, and sets index->metric if there are any. Those
 * that tune Cassandra's graph are ignored, so that its schemas load. */
static int parse_vector_options(struct cqli_analysis *a, struct cqli_map *map,
                                struct model_index *index)
{
    static const char *const graph_options[] = {"construction_beam_width",
                                                "maximum_node_connections", "optimize_for"};
    for (size_t i = 0; i < BASE_COUNT(graph_options); i++) {
        if (!cqli_map_take(map, graph_options[i]).data)
            continue;
        cqli_ddl_warn(a, "The index option %s has no effect and is not stored", graph_options[i]);
        index->metric = MODEL_METRIC_COSINE;
    }
    const struct base_slice function = cqli_map_take(map, "similarity_function");
    if (function.data && !model_index_set_metric(index, function))
        return base_err_set(
            a->err, BASE_E_INVALID,
            "Similarity function '%.*s' was not recognized; use COSINE, DOT_PRODUCT or EUCLIDEAN",
            BASE_SLICE_ARG(function));
    return BASE_OK;
}

/* Parses WITH OPTIONS into `index`, whose class is already set. */
static int parse_options(struct cqli_analysis *a, const struct cql_term *value,
                         struct model_index *index)
{
    struct cqli_map map;
    BASE_TRY(cqli_map_from_term(a, "options", value, &map));
    if (map.count == 0)
        return BASE_OK;

    if (!index->index_class.len)
        return base_err_set(a->err, BASE_E_INVALID,
                            "Cannot specify options for a non-CUSTOM index; add USING 'sai'");
    BASE_TRY(reject_reserved_options(a, &map));
    if (model_index_is_sasi(index))
        return parse_sasi_options(a, &map, index);

    for (size_t i = 0; i < MODEL_INDEX_OPTION_COUNT; i++) {
        const struct model_index_option *option = &model_index_options[i];
        const struct base_slice given = cqli_map_take(&map, option->name);
        if (!given.data)
            continue;
        const bool is_true = base_slice_equal_nocase(given, LIT("true"));
        if (!is_true && !base_slice_equal_nocase(given, LIT("false")))
            return base_err_set(a->err, BASE_E_INVALID,
                                "Illegal value for boolean option '%s': %.*s; use true or false",
                                option->name, BASE_SLICE_ARG(given));
        index->named_options |= option->step;
        if (is_true != option->default_value)
            index->analysis |= option->step;
    }

    BASE_TRY(parse_vector_options(a, &map, index));
    return reject_other_options(a, &map);
}

/* Validates an index that is on a vector or has vector options, and applies the default metric. */
static int complete_vector_index(struct cqli_analysis *a, const struct model_column *column,
                                 struct model_index *index)
{
    const uint32_t dimensions = model_type_get_float_dimensions(column->type);
    const char *message = NULL;
    if (column->type->kind != MODEL_TYPE_VECTOR)
        return base_err_set(a->err, BASE_E_INVALID, "CQL type %s cannot have vector options",
                            model_type_traits[column->type->kind]->name);
    if (!index->metric)
        index->metric = MODEL_METRIC_COSINE;
    if (!dimensions)
        message = "SAI ANN indexes are only allowed on vector columns with float elements";
    else if (model_column_is_key(column))
        message = "A vector in the primary key cannot be indexed; store it in a regular column";
    else if (dimensions == 1 && index->metric == MODEL_METRIC_COSINE)
        message = "Cosine similarity is not supported for single-dimension vectors; choose another "
                  "similarity_function";
    return message ? base_err_set(a->err, BASE_E_INVALID, "%s", message) : BASE_OK;
}

/* Applies the rules that Cassandra has only for storage-attached indexes. */
static int check_storage_attached(struct cqli_analysis *a, const struct model_column *column,
                                  const struct model_index *index)
{
    const struct model_type *type = model_index_get_term_type(column->type, index->target);
    if (index->named_options && model_column_is_key(column))
        return base_err_set(a->err, BASE_E_INVALID,
                            "Analysis options are not supported on primary key columns; create the "
                            "index on %.*s without options",
                            BASE_SLICE_ARG(column->name));
    if (index->named_options && !model_type_is_textual(type))
        return base_err_set(a->err, BASE_E_INVALID,
                            "CQL type %s cannot be analyzed: options apply only to text and ascii "
                            "values, elements and keys; create the index on %.*s without options",
                            model_type_traits[type->kind]->name, BASE_SLICE_ARG(column->name));

    if (type->kind == MODEL_TYPE_BLOB ||
        (index->target == MODEL_INDEX_ENTRIES &&
         (type->params[0]->kind == MODEL_TYPE_BLOB || type->params[1]->kind == MODEL_TYPE_BLOB)))
        return base_err_set(a->err, BASE_E_INVALID,
                            "Unsupported type: blob. A storage-attached index cannot cover %.*s; "
                            "use CREATE INDEX without USING",
                            BASE_SLICE_ARG(column->name));
    return BASE_OK;
}

static int parse_properties(struct cqli_analysis *a, struct model_index *index)
{
    for (const struct cql_property *p = a->statement->properties; p; p = p->next) {
        if (!base_slice_equal(p->name, LIT("options")))
            return base_err_set(a->err, BASE_E_SYNTAX, "Unknown property '%.*s'",
                                BASE_SLICE_ARG(p->name));
        BASE_TRY(parse_options(a, p->value, index));
    }
    return BASE_OK;
}

/* The index name. */

enum { NAME_SIZE = MODEL_NAME_LEN_MAX + 1, STEM_LEN_MAX = MODEL_NAME_LEN_MAX - 8 };

/* Returns the name <table>_<column>_idx without its invalid characters, stored in `text`. */
static struct base_slice format_default_name(const struct model_table *table,
                                             const struct model_column *column,
                                             char text[NAME_SIZE])
{
    const struct base_slice parts[] = {table->name, LIT("_"), column->name, LIT("_idx")};
    size_t n = 0;
    for (size_t i = 0; i < BASE_COUNT(parts); i++) {
        const size_t len_max = i < 3 ? STEM_LEN_MAX - 8 : STEM_LEN_MAX; /* leaves space for _idx */
        for (size_t k = 0; k < parts[i].len && n < len_max; k++)
            if (model_name_valid(base_slice(parts[i].data + k, 1)))
                text[n++] = (char)parts[i].data[k];
    }
    return base_slice(text, n);
}

static bool is_name_taken(const struct model_keyspace *keyspace, const struct model_table *table,
                          struct base_slice name)
{
    for (size_t i = 0; i < table->index_count; i++)
        if (base_slice_equal(table->indexes[i].name, name))
            return true;
    return model_keyspace_find_index(keyspace, name, NULL);
}

/* Replaces an empty *name by the default, and then appends _1, _2, … until it is unique in the
 * keyspace and in `table`, which need not exist yet. */
static int generate_index_name(struct cqli_analysis *a, const struct model_keyspace *keyspace,
                               const struct model_table *table, const struct model_column *column,
                               struct base_slice *name)
{
    char *text = base_arena_alloc(a->arena, NAME_SIZE);
    if (!text)
        return cqli_no_memory(a);
    if (name->len)
        memcpy(text, name->data, name->len);
    else
        *name = format_default_name(table, column, text);
    const size_t n = name->len < STEM_LEN_MAX ? name->len : STEM_LEN_MAX;
    for (unsigned i = 1; is_name_taken(keyspace, table, *name); i++)
        *name = base_slice(text, n + (size_t)snprintf(text + n, NAME_SIZE - n, "_%u", i));
    return BASE_OK;
}

/* Statements. */

/* Returns a copy of the table with space for one more index, or NULL if out of memory. */
static struct model_table *copy_table(struct cqli_analysis *a, const struct model_table *old,
                                      struct model_index **indexes)
{
    struct model_table *table = base_arena_alloc(a->arena, sizeof *table);
    *indexes = base_arena_alloc(a->arena, (old->index_count + 1) * sizeof **indexes);
    if (!table || !*indexes)
        return NULL;
    *table = *old;
    if (old->index_count)
        memcpy(*indexes, old->indexes, old->index_count * sizeof **indexes);
    table->indexes = *indexes;
    table->columns_by_id = NULL;
    return table;
}

/* Returns an existing index with the same column, target and kind (legacy, storage-attached, or
 * SASI with the same options), or NULL. */
static const struct model_index *find_duplicate(const struct model_table *table,
                                                const struct model_index *index)
{
    for (size_t i = 0; i < table->index_count; i++) {
        const struct model_index *other = &table->indexes[i];
        if (other->column == index->column && other->target == index->target &&
            (other->index_class.len > 0) == (index->index_class.len > 0) &&
            model_index_is_sasi(other) == model_index_is_sasi(index) &&
            model_options_equal(&other->sasi_options, &index->sasi_options))
            return other;
    }
    return NULL;
}

/* Assigns an id to `index` and inserts it in name order. `indexes` is the table's array, and must
 * have space for it. */
static void insert_index(struct model_table *table, struct model_index *indexes,
                         struct model_index index)
{
    index.id = table->next_index_id ? table->next_index_id : 1;
    table->next_index_id = index.id + 1;
    size_t at = table->index_count++;
    for (; at > 0 && base_slice_compare(indexes[at - 1].name, index.name) > 0; at--)
        indexes[at] = indexes[at - 1];
    indexes[at] = index;
}

int cqli_copy_indexes(struct cqli_analysis *a, const struct model_keyspace *keyspace,
                      const struct model_table *source, struct model_table *table)
{
    struct model_index *indexes =
        base_arena_alloc(a->arena, (source->index_count + 1) * sizeof *indexes);
    if (!indexes)
        return cqli_no_memory(a);
    table->indexes = indexes;
    for (size_t i = 0; i < source->index_count; i++) {
        struct model_index index = source->indexes[i];
        const struct model_column *column = model_table_column_by_id(source, index.column);
        char text[NAME_SIZE];
        if (base_slice_equal(index.name, format_default_name(source, column, text)))
            index.name.len = 0;
        BASE_TRY(generate_index_name(a, keyspace, table, column, &index.name));
        index.column = table->columns[column - source->columns].id;
        insert_index(table, indexes, index);
    }
    return BASE_OK;
}

/* Produces the change that adds `index` to table `old`. */
static int add_index(struct cqli_analysis *a, const struct model_table *old,
                     struct model_index index)
{
    const struct model_index *duplicate = find_duplicate(old, &index);
    if (duplicate && (duplicate->analysis != index.analysis || duplicate->metric != index.metric))
        return base_err_set(a->err, BASE_E_INVALID,
                            "Cannot create more than one storage-attached index on the same "
                            "column: index %.*s has other options; drop it first",
                            BASE_SLICE_ARG(duplicate->name));
    if (duplicate) {
        a->out->nothing = a->statement->conditional;
        return a->out->nothing
                   ? BASE_OK
                   : base_err_set(a->err, BASE_E_INVALID,
                                  "Index %.*s is a duplicate of existing index %.*s",
                                  BASE_SLICE_ARG(index.name), BASE_SLICE_ARG(duplicate->name));
    }

    if (old->next_index_id == UINT32_MAX || old->index_count >= MODEL_COLUMNS_MAX)
        return base_err_set(a->err, BASE_E_LIMIT, "a table can have at most %d indexes",
                            MODEL_COLUMNS_MAX);

    struct model_index *indexes;
    struct model_table *table = copy_table(a, old, &indexes);
    if (!table)
        return cqli_no_memory(a);
    insert_index(table, indexes, index);
    cqli_set_table_change(a, MODEL_CHANGE_TABLE_ALTER, table);
    return BASE_OK;
}

static int create_index(struct cqli_analysis *a, const struct model_keyspace *keyspace)
{
    const struct cql_statement *s = a->statement;
    const struct cql_index_def *def = &s->index;
    struct model_index index = {.name = def->name};
    BASE_TRY(check_class(a, &index.index_class));
    BASE_TRY(parse_properties(a, &index));

    const struct model_table *table =
        model_schema_table(a->context->schema, keyspace->name, s->target.name);
    if (!table)
        return base_err_set(a->err, BASE_E_NOTFOUND, "Table '%.*s' doesn't exist",
                            BASE_SLICE_ARG(s->target.name));
    if (table->view)
        return base_err_set(a->err, BASE_E_INVALID,
                            "Secondary indexes on materialized views aren't supported");

    if (def->name.len && !model_name_valid(def->name))
        return base_err_set(a->err, BASE_E_CONFIG, "Illegal index name %.*s",
                            BASE_SLICE_ARG(def->name));
    if (def->name.len && model_keyspace_find_index(keyspace, def->name, NULL)) {
        a->out->nothing = s->conditional;
        return a->out->nothing ? BASE_OK
                               : base_err_set(a->err, BASE_E_INVALID, "Index '%.*s' already exists",
                                              BASE_SLICE_ARG(def->name));
    }

    const struct model_column *column = model_table_column(table, def->column);
    if (!column)
        return base_err_set(a->err, BASE_E_INVALID, "Column '%.*s' doesn't exist",
                            BASE_SLICE_ARG(def->column));
    index.column = column->id;
    index.target = convert_target(def->target, column->type);
    BASE_TRY(check_target(a, table, column, index.target));

    /* SASI and storage-attached indexes have rules of their own. */
    const bool is_sai = is_storage_attached(index.index_class),
               is_vector = column->type->kind == MODEL_TYPE_VECTOR;
    if (model_index_is_sasi(&index))
        BASE_TRY(model_sasi_check(&index, column, a->err));
    if (is_sai && (index.metric || is_vector))
        BASE_TRY(complete_vector_index(a, column, &index));
    else if (is_vector)
        cqli_ddl_warn(a, "This index finds only equal vectors; ANN OF needs an index USING 'sai'");
    /* Older releases created such indexes, and IF NOT EXISTS must still accept them. */
    if (is_sai && !find_duplicate(table, &index))
        BASE_TRY(check_storage_attached(a, column, &index));

    if (!def->name.len)
        BASE_TRY(generate_index_name(a, keyspace, table, column, &index.name));
    return add_index(a, table, index);
}

/* Produces the change that removes the index. `keyspace` is NULL if it does not exist. */
static int drop_index(struct cqli_analysis *a, const struct model_keyspace *keyspace)
{
    struct base_slice name = a->statement->target.name;
    const struct model_table *old = NULL;
    const struct model_index *index =
        keyspace ? model_keyspace_find_index(keyspace, name, &old) : NULL;
    if (!index) {
        a->out->nothing = a->statement->conditional;
        return a->out->nothing
                   ? BASE_OK
                   : base_err_set(a->err, BASE_E_INVALID, "Index '%.*s.%.*s' doesn't exist",
                                  BASE_SLICE_ARG(a->out->change.keyspace), BASE_SLICE_ARG(name));
    }

    struct model_index *indexes;
    struct model_table *table = copy_table(a, old, &indexes);
    if (!table)
        return cqli_no_memory(a);

    size_t at = (size_t)(index - old->indexes);
    memmove(indexes + at, indexes + at + 1, (table->index_count - at - 1) * sizeof *indexes);
    table->index_count--;
    cqli_set_table_change(a, MODEL_CHANGE_TABLE_ALTER, table);
    return BASE_OK;
}

int cqli_analyze_index(struct cqli_analysis *a)
{
    const struct model_keyspace *keyspace;
    bool drop = a->statement->kind == CQL_DROP_INDEX;
    int rc = cqli_resolve_target_keyspace(a, &keyspace);
    if (rc == BASE_E_NOTFOUND && drop)
        return drop_index(a, NULL);
    BASE_TRY(rc);
    return drop ? drop_index(a, keyspace) : create_index(a, keyspace);
}
