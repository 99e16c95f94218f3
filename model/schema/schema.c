/* Schema snapshots: reference counting and lookups.
 *
 * A snapshot is immutable once modeli_schema_build() has returned it, so lookups take no lock. They
 * use binary search: keyspaces, tables, types, and static and regular columns are sorted by name,
 * and columns_by_id and tables_by_id by id. */
#include "model/schema/schema.h"
#include "model/schema/schema_private.h"
#include "model/type/kind.h"

struct model_schema *model_schema_new(void)
{
    struct model_schema *schema = calloc(1, sizeof *schema);
    if (!schema)
        return NULL;
    base_arena_init(&schema->arena);
    schema->refs = 1;
    return schema;
}

struct model_schema *model_schema_acquire(struct model_schema *schema)
{
    int before = __atomic_fetch_add(&schema->refs, 1, __ATOMIC_RELAXED);
    BASE_ASSERT(before > 0);
    return schema;
}

struct modeli_layer *modeli_layer_acquire(struct modeli_layer *layer)
{
    if (layer)
        __atomic_fetch_add(&layer->refs, 1, __ATOMIC_RELAXED);
    return layer;
}

static void release_layer(struct modeli_layer *layer)
{
    while (layer && __atomic_sub_fetch(&layer->refs, 1, __ATOMIC_ACQ_REL) == 0) {
        struct modeli_layer *below = layer->below;
        base_arena_fini(&layer->arena);
        free(layer);
        layer = below;
    }
}

void model_schema_release(struct model_schema *schema)
{
    if (!schema)
        return;
    int before = __atomic_fetch_sub(&schema->refs, 1, __ATOMIC_ACQ_REL);
    BASE_ASSERT(before > 0);
    if (before == 1) {
        release_layer(schema->layer);
        base_arena_fini(&schema->arena);
        free(schema);
    }
}

static int compare_ids(const struct model_table *a, const struct model_table *b)
{
    return memcmp(a->id.bytes, b->id.bytes, sizeof a->id.bytes);
}

struct model_schema *model_schema_extract(const struct model_schema *schema,
                                          const struct model_table *table)
{
    struct model_schema *part = model_schema_new();
    struct {
        struct model_keyspace keyspace;
        const struct model_table *by_name[2], *by_id[2];
    } *arrays = part ? base_arena_alloc(&part->arena, sizeof *arrays) : NULL;
    if (!arrays) {
        model_schema_release(part);
        return NULL;
    }

    const struct model_table *base =
        table->view ? model_schema_table_by_id(schema, table->view->table_id) : table;
    const bool is_later_name = base_slice_compare(table->name, base->name) > 0,
               is_later_id = compare_ids(table, base) > 0;
    arrays->by_name[is_later_name] = arrays->by_id[is_later_id] = table;
    arrays->by_name[!is_later_name] = arrays->by_id[!is_later_id] = base;
    arrays->keyspace = *model_schema_keyspace(schema, table->keyspace);
    arrays->keyspace.tables = arrays->by_name;
    arrays->keyspace.type_count = 0;

    part->layer = modeli_layer_acquire(schema->layer);
    part->epoch = schema->epoch;
    part->keyspaces = &arrays->keyspace;
    part->keyspace_count = 1;
    part->tables_by_id = arrays->by_id;
    part->view_count = table != base;
    part->table_count = arrays->keyspace.table_count = 1 + part->view_count;
    return part;
}

const struct model_table *model_schema_next_unshared(const struct model_schema *schema,
                                                     const struct model_schema *other,
                                                     struct model_schema_position *position)
{
    const struct model_table *const *others = other->tables_by_id;
    while (position->own < schema->table_count) {
        const struct model_table *table = schema->tables_by_id[position->own++];
        while (position->other < other->table_count && others[position->other] != table &&
               compare_ids(others[position->other], table) <= 0)
            position->other++;
        if (position->other == other->table_count || others[position->other] != table)
            return table;
        position->other++;
    }
    return NULL;
}

static bool is_valid_name(struct base_slice name, size_t len_max)
{
    bool valid = name.len > 0 && name.len <= len_max;
    for (size_t i = 0; valid && i < name.len; i++)
        valid = modeli_is_identifier_char(name.data[i]);
    return valid;
}

bool model_name_valid(struct base_slice name)
{
    return is_valid_name(name, MODEL_NAME_LEN_MAX);
}

bool model_short_name_valid(struct base_slice name)
{
    return is_valid_name(name, MODEL_SHORT_NAME_LEN_MAX);
}

struct base_slice model_options_get(const struct model_options *options, const char *key)
{
    struct base_slice want = base_slice_str(key);
    for (size_t i = 0; i < options->count; i++)
        if (base_slice_equal(options->items[i].key, want))
            return options->items[i].value;
    return (struct base_slice){0};
}

bool model_options_equal(const struct model_options *a, const struct model_options *b)
{
    if (a->count != b->count)
        return false;
    for (size_t i = 0; i < a->count; i++)
        if (!base_slice_equal(a->items[i].key, b->items[i].key) ||
            !base_slice_equal(a->items[i].value, b->items[i].value))
            return false;
    return true;
}

/* Expands to a function body that does a binary search for `name` among `count` items. `name_at` is
 * an expression for the name of the item at index `mid`. */
#define LOWER_BOUND(count, name_at, name, found)                                                   \
    size_t low = 0, high = (count);                                                                \
    *(found) = false;                                                                              \
    while (low < high) {                                                                           \
        size_t mid = low + (high - low) / 2;                                                       \
        int c = base_slice_compare(name_at, name);                                                 \
        if (c == 0) {                                                                              \
            *(found) = true;                                                                       \
            return mid;                                                                            \
        }                                                                                          \
        if (c < 0)                                                                                 \
            low = mid + 1;                                                                         \
        else                                                                                       \
            high = mid;                                                                            \
    }                                                                                              \
    return low

size_t modeli_keyspace_lower_bound(const struct model_keyspace *items, size_t count,
                                   struct base_slice name, bool *found)
{
    LOWER_BOUND(count, items[mid].name, name, found);
}

size_t modeli_table_lower_bound(const struct model_table *const *items, size_t count,
                                struct base_slice name, bool *found)
{
    LOWER_BOUND(count, items[mid]->name, name, found);
}

size_t modeli_type_lower_bound(const struct model_user_type *items, size_t count,
                               struct base_slice name, bool *found)
{
    LOWER_BOUND(count, items[mid].name, name, found);
}

static size_t column_lower_bound(const struct model_column *items, size_t count,
                                 struct base_slice name, bool *found)
{
    LOWER_BOUND(count, items[mid].name, name, found);
}

bool model_keyspace_is_diagnostic(struct base_slice name)
{
    return base_slice_equal(name, BASE_SLICE_LIT("system_traces")) ||
           base_slice_equal(name, BASE_SLICE_LIT("system_distributed"));
}

const struct model_keyspace *model_schema_keyspace(const struct model_schema *schema,
                                                   struct base_slice name)
{
    bool found;
    size_t i = modeli_keyspace_lower_bound(schema->keyspaces, schema->keyspace_count, name, &found);
    return found ? &schema->keyspaces[i] : NULL;
}

const struct model_table *model_schema_table(const struct model_schema *schema,
                                             struct base_slice keyspace, struct base_slice name)
{
    const struct model_keyspace *ks = model_schema_keyspace(schema, keyspace);
    if (!ks)
        return NULL;
    bool found;
    size_t i = modeli_table_lower_bound(ks->tables, ks->table_count, name, &found);
    return found ? ks->tables[i] : NULL;
}

/* Copies a name without its double quotes or, if it has none and `folds` is set, in lower case.
 * Returns false if it is not valid in CQL. */
static bool parse_name(struct base_slice text, bool folds, char out[MODEL_NAME_LEN_MAX + 1])
{
    const bool is_quoted = text.len > 2 && text.data[0] == '"' && text.data[text.len - 1] == '"';
    if (is_quoted)
        text = base_slice(text.data + 1, text.len - 2);
    if (!model_name_valid(text))
        return false;

    for (size_t i = 0; i < text.len; i++)
        out[i] = (char)(folds && !is_quoted ? base_to_lower(text.data[i]) : text.data[i]);
    out[text.len] = 0;
    return true;
}

const struct model_table *model_schema_resolve_table(const struct model_schema *schema,
                                                     struct base_slice text,
                                                     const char *default_keyspace,
                                                     struct model_table_name *as_cql)
{
    const struct base_slice first = base_slice_cut(&text, '.');
    const bool is_qualified = text.data != NULL;
    const struct base_slice keyspace = is_qualified ? first : base_slice_str(default_keyspace);
    const struct model_table *table = NULL;

    for (int folds = 1; folds >= 0 && !table; folds--) {
        struct model_table_name name = {0};
        if (parse_name(keyspace, folds && is_qualified, name.keyspace) &&
            parse_name(is_qualified ? text : first, folds, name.table))
            table = model_schema_table(schema, base_slice_str(name.keyspace),
                                       base_slice_str(name.table));
        if (folds && as_cql)
            *as_cql = name;
    }
    return table;
}

const struct model_table *model_schema_table_by_id(const struct model_schema *schema,
                                                   struct base_uuid id)
{
    size_t low = 0, high = schema->table_count;
    while (low < high) {
        size_t mid = low + (high - low) / 2;
        int c = memcmp(schema->tables_by_id[mid]->id.bytes, id.bytes, sizeof id.bytes);
        if (c == 0)
            return schema->tables_by_id[mid];
        if (c < 0)
            low = mid + 1;
        else
            high = mid;
    }
    return NULL;
}

const struct model_user_type *model_schema_type(const struct model_schema *schema,
                                                struct base_slice keyspace, struct base_slice name)
{
    const struct model_keyspace *ks = model_schema_keyspace(schema, keyspace);
    if (!ks)
        return NULL;
    bool found;
    size_t i = modeli_type_lower_bound(ks->types, ks->type_count, name, &found);
    return found ? &ks->types[i] : NULL;
}

const struct model_column *model_table_column(const struct model_table *table,
                                              struct base_slice name)
{
    size_t key_count = table->partition_key_count + table->clustering_count;
    BASE_ASSERT(key_count + table->static_count <= table->column_count);
    for (size_t i = 0; i < key_count; i++) /* key columns are few and not sorted by name */
        if (base_slice_equal(table->columns[i].name, name))
            return &table->columns[i];
    bool found;
    const struct model_column *at = table->columns + key_count;
    size_t i = column_lower_bound(at, table->static_count, name, &found);
    if (found)
        return at + i;
    at += table->static_count;
    i = column_lower_bound(at, table->column_count - key_count - table->static_count, name, &found);
    return found ? at + i : NULL;
}

bool model_table_has_counters(const struct model_table *table)
{
    /* Either all non-key columns are counters or none is. */
    return table->column_count > table->partition_key_count + table->clustering_count &&
           table->columns[table->column_count - 1].type->kind == MODEL_TYPE_COUNTER;
}

const struct model_column *model_table_column_by_id(const struct model_table *table, uint32_t id)
{
    if (!table->columns_by_id) {
        for (size_t i = 0; i < table->column_count; i++)
            if (table->columns[i].id == id)
                return &table->columns[i];
        return NULL;
    }

    size_t low = 0, high = table->column_count;
    while (low < high) {
        size_t mid = low + (high - low) / 2;
        const struct model_column *column = &table->columns[table->columns_by_id[mid]];
        if (column->id == id)
            return column;
        if (column->id < id)
            low = mid + 1;
        else
            high = mid;
    }
    return NULL;
}
