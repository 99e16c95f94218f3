/* system_schema and system_virtual_schema, which present the schema as Cassandra drivers read it.
 *
 * As in Cassandra, system_schema describes the user keyspaces (from the metadata log) and the
 * non-virtual system keyspaces (system, system_schema). system_virtual_schema describes the virtual
 * keyspaces. */
#include <stdio.h>

#include "cql/cql.h"
#include "model/schema/hidden.h"
#include "model/schema/index_options.h"
#include "model/schema/mask.h"
#include "model/schema/table_options.h"
#include "model/type/type.h"
#include "node/system/system.h"

/* Returns the text in fill->row, which is usable as scratch space until the row ends. `rc` is the
 * result of writing `what` there. */
static struct base_slice end_text(struct nodei_fill *fill, int rc, const char *what)
{
    if (rc != BASE_OK && fill->rc == BASE_OK)
        fill->rc = base_err_set(fill->err, rc, "system_schema: cannot format %s: %s", what,
                                base_err_describe(rc));
    return base_buf_view(&fill->row);
}

static struct base_slice format_type(struct nodei_fill *fill, const struct model_type *type)
{
    base_buf_reset(&fill->row);
    return end_text(fill, model_type_print_in_schema(type, &fill->row), "a type");
}

/* Keyspaces. */

/* Appends an option to the pending map. An unqualified class name is prefixed with `package`,
 * because drivers and tools compare full Java class names. A qualified name is left unchanged. */
static void add_option(struct nodei_fill *fill, const char *package, const struct model_option *o)
{
    char full[256];
    nodei_fill_add_element(fill, o->key);
    if (package && base_slice_equal(o->key, BASE_SLICE_LIT("class")) &&
        !memchr(o->value.data, '.', o->value.len)) {
        snprintf(full, sizeof full, "%s.%.*s", package, BASE_SLICE_ARG(o->value));
        nodei_fill_add_element(fill, base_slice_str(full));
    } else {
        nodei_fill_add_element(fill, o->value);
    }
}

static void put_options(struct nodei_fill *fill, const char *column, const char *package,
                        const struct model_options *options)
{
    for (size_t i = 0; i < options->count; i++)
        add_option(fill, package, &options->items[i]);
    nodei_fill_collection(fill, column);
}

/* Sets the replication column. A NetworkTopologyStrategy keyspace that was created before the data
 * centres were known has one factor for all of them. Drivers look for a factor per data centre, so
 * it is expanded. */
static void put_replication(struct nodei_fill *fill, const struct model_options *options)
{
    bool each = fill->ring && base_slice_equal(model_options_get(options, "class"),
                                               BASE_SLICE_LIT("NetworkTopologyStrategy"));
    struct base_slice factor =
        each ? model_options_get(options, "replication_factor") : (struct base_slice){0};
    for (size_t i = 0; factor.data && i < fill->ring->member_count; i++) {
        nodei_fill_add_element(fill, fill->ring->members[i].dc);
        nodei_fill_add_element(fill, factor);
    }
    for (size_t i = 0; i < options->count; i++)
        if (!factor.data ||
            !base_slice_equal(options->items[i].key, BASE_SLICE_LIT("replication_factor")))
            add_option(fill, "org.apache.cassandra.locator", &options->items[i]);
    nodei_fill_collection(fill, "replication");
}

static void put_keyspace(struct nodei_fill *fill, const struct model_keyspace *keyspace)
{
    nodei_fill_put(fill, "keyspace_name", keyspace->name);
    nodei_fill_bool(fill, "durable_writes", keyspace->durable_writes);
    put_replication(fill, &keyspace->replication);
    nodei_fill_finish_row(fill);
}

static void put_virtual_keyspace(struct nodei_fill *fill, const struct model_keyspace *keyspace)
{
    nodei_fill_put(fill, "keyspace_name", keyspace->name);
    nodei_fill_finish_row(fill);
}

/* Tables. */

/* Returns true if the option has its default value. Handles only boolean and text options, which
 * suffices for MODEL_OPTION_UNLESS_DEFAULT. */
static bool is_default(const struct model_table_option *row, union model_table_option_ref at)
{
    return row->kind == MODEL_OPTION_BOOL ? *at.flag == (row->number != 0)
                                          : !at.text->len || base_slice_equal(*at.text, row->text);
}

static void put_table_options(struct nodei_fill *fill, const struct model_table_options *o)
{
    for (size_t i = 0; i < model_table_option_count; i++) {
        const struct model_table_option *row = &model_table_option_list[i];
        union model_table_option_ref at = model_table_option_get_ref(o, row);
        if (row->in_schema == MODEL_OPTION_UNLESS_DEFAULT && is_default(row, at))
            continue;

        switch (row->kind) {
        case MODEL_OPTION_I32:
            nodei_fill_int(fill, row->name, *at.i32);
            break;
        case MODEL_OPTION_DOUBLE:
            nodei_fill_double(fill, row->name, *at.number);
            break;
        case MODEL_OPTION_BOOL:
            if (row->on)
                nodei_fill_put(fill, row->name, base_slice_str(*at.flag ? row->on : row->off));
            else
                nodei_fill_bool(fill, row->name, *at.flag);
            break;
        case MODEL_OPTION_TEXT:
            nodei_fill_put(fill, row->name, *at.text);
            break;
        case MODEL_OPTION_MAP:
            put_options(fill, row->name, row->package, at.map);
            break;
        }
    }

    if (o->transactional) /* a table is never in migration between modes */
        nodei_fill_put(fill, "transactional_migration_from", BASE_SLICE_LIT("none"));
    /* Drivers still select these options of older Cassandra versions. */
    nodei_fill_double(fill, "dclocal_read_repair_chance", 0);
    nodei_fill_double(fill, "read_repair_chance", 0);
}

static void put_tables(struct nodei_fill *fill, const struct model_keyspace *keyspace)
{
    for (size_t i = 0; i < keyspace->table_count; i++) {
        const struct model_table *table = keyspace->tables[i];
        if (table->view || model_table_is_hidden(table))
            continue;

        nodei_fill_table_name(fill, table);
        nodei_fill_uuid(fill, "id", table->id);

        /* Without "compound", drivers assume COMPACT STORAGE and hide columns. */
        if (!table->options.compact || table->clustering_count > 1)
            nodei_fill_add_element(fill, BASE_SLICE_LIT("compound"));
        if (model_table_has_counters(table))
            nodei_fill_add_element(fill, BASE_SLICE_LIT("counter"));
        if (table->options.compact && table->clustering_count)
            nodei_fill_add_element(fill, BASE_SLICE_LIT("dense"));
        nodei_fill_collection(fill, "flags");

        put_table_options(fill, &table->options);
        nodei_fill_finish_row(fill);
    }
}

static void put_view(struct nodei_fill *fill, const struct model_table *view,
                     const struct model_table *table)
{
    nodei_fill_put(fill, "keyspace_name", view->keyspace);
    nodei_fill_put(fill, "view_name", view->name);
    nodei_fill_uuid(fill, "id", view->id);
    nodei_fill_uuid(fill, "base_table_id", table->id);
    nodei_fill_put(fill, "base_table_name", table->name);
    nodei_fill_bool(fill, "include_all_columns", view->view->all_columns);
    base_buf_reset(&fill->row); /* usable as scratch space until the row ends */
    int rc = cql_describe_view_where(view, table, &fill->row);
    nodei_fill_put(fill, "where_clause", end_text(fill, rc, "a view"));
    put_table_options(fill, &view->options);
    nodei_fill_finish_row(fill);
}

static void put_views(struct nodei_fill *fill, const struct model_keyspace *keyspace)
{
    for (size_t i = 0; i < keyspace->table_count; i++)
        for (size_t k = 0; k < keyspace->tables[i]->view_count; k++)
            put_view(fill, keyspace->tables[i]->views[k], keyspace->tables[i]);
}

static void put_virtual_tables(struct nodei_fill *fill, const struct model_keyspace *keyspace)
{
    for (size_t i = 0; i < keyspace->table_count; i++) {
        nodei_fill_table_name(fill, keyspace->tables[i]);
        nodei_fill_put(fill, "comment", keyspace->tables[i]->options.comment);
        nodei_fill_finish_row(fill);
    }
}

/* Columns. */

/* Adds the row that describes `column`. If `type` is not NULL, it is reported instead of the
 * column's own type. */
static void put_column(struct nodei_fill *fill, const struct model_table *table,
                       const struct model_column *column, const char *type)
{
    static const char *const kinds[] = {
        [MODEL_COLUMN_PARTITION_KEY] = "partition_key",
        [MODEL_COLUMN_CLUSTERING] = "clustering",
        [MODEL_COLUMN_STATIC] = "static",
        [MODEL_COLUMN_REGULAR] = "regular",
    };
    const bool is_key = model_column_is_key(column);

    nodei_fill_table_name(fill, table);
    nodei_fill_put(fill, "column_name", column->name);
    nodei_fill_text(fill, "clustering_order",
                    column->kind != MODEL_COLUMN_CLUSTERING ? "none"
                    : column->descending                    ? "desc"
                                                            : "asc");
    nodei_fill_put(fill, "column_name_bytes", column->name);
    nodei_fill_text(fill, "kind", kinds[column->kind]);
    nodei_fill_int(fill, "position", is_key ? (int32_t)column->position : -1);
    nodei_fill_put(fill, "type", type ? base_slice_str(type) : format_type(fill, column->type));
    nodei_fill_finish_row(fill);
}

/* Adds the hidden columns of a COMPACT STORAGE table, which drivers expect although statements
 * cannot name them. In Cassandra, such a table without clustering columns has a hidden name and
 * value column, and its declared regular columns are static. */
static void put_hidden_columns(struct nodei_fill *fill, const struct model_table *table)
{
    const struct model_column name = {.kind = MODEL_COLUMN_CLUSTERING,
                                      .name = BASE_SLICE_LIT("column1")},
                              value = {.kind = MODEL_COLUMN_REGULAR,
                                       .name = BASE_SLICE_LIT("value")};
    if (table->clustering_count == 0)
        put_column(fill, table, &name, "text");
    if (table->clustering_count == 0 || model_table_writes_row_markers(table))
        put_column(fill, table, &value, table->clustering_count ? "empty" : "blob");
}

static void put_columns(struct nodei_fill *fill, const struct model_keyspace *keyspace)
{
    for (size_t i = 0; i < keyspace->table_count; i++) {
        const struct model_table *table = keyspace->tables[i];
        bool compact = table->options.compact;
        for (size_t k = 0; !model_table_is_hidden(table) && k < table->column_count; k++) {
            struct model_column column = table->columns[k];
            if (compact && table->clustering_count == 0 && column.kind == MODEL_COLUMN_REGULAR)
                column.kind = MODEL_COLUMN_STATIC;
            put_column(fill, table, &column, NULL);
        }
        if (compact)
            put_hidden_columns(fill, table);
    }
}

static void put_mask(struct nodei_fill *fill, const struct model_mask *mask)
{
    const struct model_mask_argument *a, *end = mask->arguments + mask->count;
    for (a = mask->arguments; a < end; a++)
        nodei_fill_add_element(fill, base_slice(&(uint8_t){a->is_null}, 1));
    nodei_fill_collection(fill, "function_argument_nulls");
    for (a = mask->arguments; a < end; a++)
        nodei_fill_add_element(fill, format_type(fill, a->type));
    nodei_fill_collection(fill, "function_argument_types");
    for (a = mask->arguments; a < end; a++) {
        base_buf_reset(&fill->row);
        const int rc =
            a->is_null ? BASE_OK : model_value_to_text(a->type, a->value, &fill->row, NULL);
        nodei_fill_add_element(fill, end_text(fill, rc, "a mask"));
    }
    nodei_fill_collection(fill, "function_argument_values");
    nodei_fill_text(fill, "function_keyspace", "system");
    nodei_fill_put(fill, "function_name", mask->function);
}

static void put_masks(struct nodei_fill *fill, const struct model_keyspace *keyspace)
{
    for (size_t i = 0; i < keyspace->table_count; i++) {
        const struct model_table *table = keyspace->tables[i];
        for (size_t k = 0; k < table->column_count; k++) {
            const struct model_column *column = &table->columns[k];
            struct model_mask mask;
            if (!model_mask_decode(column, &mask))
                continue;
            nodei_fill_table_name(fill, table);
            nodei_fill_put(fill, "column_name", column->name);
            put_mask(fill, &mask);
            nodei_fill_finish_row(fill);
        }
    }
}

static void put_dropped_columns(struct nodei_fill *fill, const struct model_keyspace *keyspace)
{
    for (size_t i = 0; i < keyspace->table_count; i++) {
        const struct model_table *table = keyspace->tables[i];
        for (size_t k = 0; k < table->dropped_count; k++) {
            /* If a name was dropped twice, only the later drop is reported. */
            const struct model_dropped_column *dropped = &table->dropped[k];
            if (model_table_find_last_drop(table, dropped->name) != dropped)
                continue;

            nodei_fill_table_name(fill, table);
            nodei_fill_put(fill, "column_name", dropped->name);
            nodei_fill_bigint(fill, "dropped_time", dropped->dropped_us / 1000);
            nodei_fill_text(fill, "kind", dropped->is_static ? "static" : "regular");
            nodei_fill_put(fill, "type", format_type(fill, dropped->type));
            nodei_fill_finish_row(fill);
        }
    }
}

/* Types and indexes. */

static void put_types(struct nodei_fill *fill, const struct model_keyspace *keyspace)
{
    for (size_t i = 0; i < keyspace->type_count; i++) {
        const struct model_type *type = keyspace->types[i].type;
        nodei_fill_put(fill, "keyspace_name", keyspace->name);
        nodei_fill_put(fill, "type_name", keyspace->types[i].name);
        for (uint32_t k = 0; k < type->param_count; k++)
            nodei_fill_add_element(fill, type->field_names[k]);
        nodei_fill_collection(fill, "field_names");
        for (uint32_t k = 0; k < type->param_count; k++)
            nodei_fill_add_element(fill, format_type(fill, type->params[k]));
        nodei_fill_collection(fill, "field_types");
        nodei_fill_finish_row(fill);
    }
}

/* Appends the "target" option in CREATE INDEX syntax, such as "v" or "values(v)". */
static void add_target_option(struct nodei_fill *fill, const struct model_table *table,
                              const struct model_index *index)
{
    static const char *const words[] = {
        [MODEL_INDEX_VALUE] = NULL,  [MODEL_INDEX_VALUES] = "values",
        [MODEL_INDEX_KEYS] = "keys", [MODEL_INDEX_ENTRIES] = "entries",
        [MODEL_INDEX_FULL] = "full",
    };
    const struct model_column *column = model_table_column_by_id(table, index->column);
    const char *word = words[index->target];
    base_buf_reset(&fill->row);
    int rc = word ? base_buf_printf(&fill->row, "%s(", word) : BASE_OK;
    if (rc == BASE_OK && column)
        rc = cql_put_identifier(column->name, &fill->row);
    if (rc == BASE_OK && word)
        rc = base_buf_put_u8(&fill->row, ')');
    nodei_fill_add_element(fill, BASE_SLICE_LIT("target"));
    nodei_fill_add_element(fill, end_text(fill, rc, "an index"));
}

/* Appends the named options whose names lie between `after` and `before`. */
static void add_index_options(struct nodei_fill *fill, const struct model_index *index,
                              const char *after, const char *before)
{
    for (size_t i = 0; i < index->sasi_options.count; i++) {
        const struct model_option *option = &index->sasi_options.items[i];
        if (base_slice_compare(option->key, base_slice_str(after)) > 0 &&
            base_slice_compare(option->key, base_slice_str(before)) < 0) {
            nodei_fill_add_element(fill, option->key);
            nodei_fill_add_element(fill, option->value);
        }
    }
    for (size_t i = 0; i < MODEL_INDEX_OPTION_COUNT; i++) {
        const char *name = model_index_options[i].name,
                   *value = model_index_get_option(index, &model_index_options[i]);
        if (value && strcmp(name, after) > 0 && strcmp(name, before) < 0) {
            nodei_fill_add_element(fill, base_slice_str(name));
            nodei_fill_add_element(fill, base_slice_str(value));
        }
    }
}

static void put_indexes(struct nodei_fill *fill, const struct model_keyspace *keyspace)
{
    for (size_t i = 0; i < keyspace->table_count; i++) {
        const struct model_table *table = keyspace->tables[i];
        for (size_t k = 0; !model_table_is_hidden(table) && k < table->index_count; k++) {
            const struct model_index *index = &table->indexes[k];

            nodei_fill_table_name(fill, table);
            nodei_fill_put(fill, "index_name", index->name);
            nodei_fill_text(fill, "kind", index->index_class.len ? "CUSTOM" : "COMPOSITES");

            if (index->index_class.len) {
                add_index_options(fill, index, "", "class_name"); /* a map is sorted by key */
                nodei_fill_add_element(fill, BASE_SLICE_LIT("class_name"));
                nodei_fill_add_element(fill, index->index_class);
                add_index_options(fill, index, "class_name", "target");
            }
            if (index->metric_spelling) {
                char metric[MODEL_METRIC_NAME_LEN_MAX];
                nodei_fill_add_element(fill, BASE_SLICE_LIT("similarity_function"));
                nodei_fill_add_element(fill, model_index_spell_metric(index, metric));
            }

            add_target_option(fill, table, index);
            add_index_options(fill, index, "target", "\xff");
            nodei_fill_collection(fill, "options");
            nodei_fill_finish_row(fill);
        }
    }
}

/* Table definitions. */

const struct nodei_system_table nodei_schema_tables[] = {
    {"system_schema", "column_masks",
     "keyspace_name text, table_name text, column_name text, function_argument_nulls "
     "frozen<list<boolean>>, function_argument_types frozen<list<text>>, function_argument_values "
     "frozen<list<text>>, function_keyspace text, function_name text, PRIMARY KEY (keyspace_name, "
     "table_name, column_name)",
     "column dynamic data masks", .put_keyspace = put_masks},
    {"system_schema", "columns",
     "keyspace_name text, table_name text, column_name text, clustering_order text, "
     "column_name_bytes blob, kind text, position int, type text, PRIMARY KEY (keyspace_name, "
     "table_name, column_name)",
     "column definitions", .put_keyspace = put_columns},
    {"system_schema", "dropped_columns",
     "keyspace_name text, table_name text, column_name text, dropped_time timestamp, kind text, "
     "type text, PRIMARY KEY (keyspace_name, table_name, column_name)",
     "dropped column registry", .put_keyspace = put_dropped_columns},
    {"system_schema", "indexes",
     "keyspace_name text, table_name text, index_name text, kind text, options frozen<map<text, "
     "text>>, PRIMARY KEY (keyspace_name, table_name, index_name)",
     "secondary index definitions", .put_keyspace = put_indexes},
    {"system_schema", "keyspaces",
     "keyspace_name text PRIMARY KEY, durable_writes boolean, replication frozen<map<text, text>>",
     "keyspace definitions", .put_keyspace = put_keyspace},
    {"system_schema", "tables",
     "keyspace_name text, table_name text, additional_write_policy text, allow_auto_snapshot "
     "boolean, bloom_filter_fp_chance double, caching frozen<map<text, text>>, cdc boolean, "
     "comment text, compaction frozen<map<text, text>>, compression frozen<map<text, text>>, "
     "crc_check_chance double, dclocal_read_repair_chance double, default_time_to_live int, "
     "extensions frozen<map<text, blob>>, flags frozen<set<text>>, gc_grace_seconds int, id uuid, "
     "incremental_backups boolean, max_index_interval int, memtable text, "
     "memtable_flush_period_in_ms int, min_index_interval int, read_repair text, "
     "read_repair_chance double, speculative_retry text, transactional_migration_from text, "
     "transactional_mode text, PRIMARY KEY (keyspace_name, table_name)",
     "table definitions", .put_keyspace = put_tables},
    {"system_schema", "types",
     "keyspace_name text, type_name text, field_names frozen<list<text>>, field_types "
     "frozen<list<text>>, PRIMARY KEY (keyspace_name, type_name)",
     "user defined type definitions", .put_keyspace = put_types},
    {"system_schema", "views",
     "keyspace_name text, view_name text, additional_write_policy text, allow_auto_snapshot "
     "boolean, base_table_id uuid, base_table_name text, bloom_filter_fp_chance double, caching "
     "frozen<map<text, text>>, cdc boolean, comment text, compaction frozen<map<text, text>>, "
     "compression frozen<map<text, text>>, crc_check_chance double, dclocal_read_repair_chance "
     "double, default_time_to_live int, extensions frozen<map<text, blob>>, gc_grace_seconds int, "
     "id uuid, include_all_columns boolean, incremental_backups boolean, max_index_interval int, "
     "memtable text, memtable_flush_period_in_ms int, min_index_interval int, read_repair text, "
     "read_repair_chance double, speculative_retry text, where_clause text, PRIMARY KEY "
     "(keyspace_name, view_name)",
     "view definitions", .put_keyspace = put_views},
    {"system_virtual_schema", "columns",
     "keyspace_name text, table_name text, column_name text, clustering_order text, "
     "column_name_bytes blob, kind text, position int, type text, PRIMARY KEY (keyspace_name, "
     "table_name, column_name)",
     "virtual column definitions", .put_keyspace = put_columns},
    {"system_virtual_schema", "keyspaces", "keyspace_name text PRIMARY KEY",
     "virtual keyspace definitions", .put_keyspace = put_virtual_keyspace},
    {"system_virtual_schema", "tables",
     "keyspace_name text, table_name text, comment text, PRIMARY KEY (keyspace_name, table_name)",
     "virtual table definitions", .put_keyspace = put_virtual_tables},
    {0},
};
