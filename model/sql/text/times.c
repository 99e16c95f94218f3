/* The SQL types of a table's columns (times.h). Two independent facts decide them:
 *
 * 1. A column has microseconds if it is a bigint that a definition or a frame describes as a time.
 * 2. The other times are spelled as in SQLite if the table has the entry sqlite_times. */
#include "model/sql/text/times.h"

#include "base/json.h"
#include "model/schema/sql_definition.h"

#include <stdio.h>

/* Returns the base table of a materialized view, and any other table itself. */
static const struct model_table *get_base_table(const struct model_schema *schema,
                                                const struct model_table *table)
{
    const struct model_table *base =
        table->view ? model_schema_table_by_id(schema, table->view->table_id) : NULL;
    return base ? base : table;
}

bool sql_is_strict(const struct model_schema *schema, const struct model_table *table)
{
    return model_table_is_strict(get_base_table(schema, table));
}

/* Returns true if `key`, in the stored Arrow types (docs/formats/catalog.md), names the column. */
static bool is_key_of(const struct model_table *table, const struct model_column *column,
                      struct base_slice key)
{
    char position[24];
    if (model_column_is_key(column)) {
        snprintf(position, sizeof position, "%zu", sql_get_key_position(table, column));
        return base_slice_equal(key, base_slice_str(position));
    }

    /* A column that was dropped and added again is new. */
    for (size_t i = 0; i < table->dropped_count; i++)
        if (base_slice_equal(table->dropped[i].name, column->name))
            return false;
    return key.len && key.data[0] == '.' &&
           base_slice_equal(base_slice(key.data + 1, key.len - 1), column->name);
}

/* Returns true if a frame has created the column from times with at least microseconds. */
static bool has_frame_microseconds(const struct model_table *table,
                                   const struct model_column *column)
{
    const struct base_slice json = model_table_get_arrow_types(table);
    struct base_json_walk walk;
    bool has_more, is_found = false;
    if (!json.len || json.data[0] != '{')
        return false;

    BASE_AUTO_BUF(key, json.len);
    base_json_walk_begin(&walk, json);
    while (!is_found && base_json_walk_next(&walk, &has_more, NULL) == BASE_OK && has_more) {
        const char *type = walk.value.len > 5 ? (const char *)walk.value.data : "[\"\"] ";
        base_buf_reset(&key);
        is_found = (!memcmp(type, "[\"tsu", 5) || !memcmp(type, "[\"tsn", 5) ||
                    !memcmp(type, "[\"ttu", 5)) &&
                   base_json_unescape(&walk.key, &key) == BASE_OK &&
                   is_key_of(table, column, base_buf_view(&key));
    }

    return is_found;
}

const struct model_type *sql_choose_type(const struct model_schema *schema,
                                         const struct model_table *table,
                                         const struct model_column *column,
                                         const struct sql_declared_column *declared)
{
    const enum model_type_kind kind = column->type->kind;
    const bool is_spelled_as_sqlite = model_table_has_sqlite_times(get_base_table(schema, table));
    if (kind == MODEL_TYPE_TIMESTAMP && is_spelled_as_sqlite)
        return &model_sql_datetime;
    if (kind != MODEL_TYPE_BIGINT && !(kind == MODEL_TYPE_TIME && is_spelled_as_sqlite))
        return column->type;

    const bool has_us = !declared                 ? has_frame_microseconds(table, column)
                        : kind == MODEL_TYPE_TIME ? model_sql_is_time_us(declared->type)
                                                  : model_sql_is_datetime_us(declared->type);
    if (kind == MODEL_TYPE_TIME)
        return has_us ? &model_sql_time_us : &model_sql_time;
    return has_us ? &model_sql_datetime_us : column->type;
}

int sql_list_types(struct base_arena *arena, const struct model_schema *schema,
                   const struct model_table *table, const struct model_type ***types)
{
    const struct model_table *base = get_base_table(schema, table);
    struct sql_definition definition;
    *types = base_arena_zalloc(arena, table->next_column_id * sizeof **types);
    if (!*types || sql_definition_parse_stored(arena, base, &definition, NULL) == BASE_E_NOMEM)
        return BASE_E_NOMEM;

    for (size_t i = 0; i < table->column_count; i++) {
        const struct model_column *column = &table->columns[i];
        const struct model_column *origin = model_table_column(base, column->name);
        (*types)[column->id] =
            origin ? sql_choose_type(schema, base, origin,
                                     sql_definition_find_column(&definition, origin->name,
                                                                sql_get_key_position(base, origin)))
                   : column->type;
    }
    return BASE_OK;
}

bool sql_is_numeric(const struct model_schema *schema, const struct model_table *table,
                    struct base_slice name)
{
    const struct model_table *base = get_base_table(schema, table);
    const struct model_column *origin = model_table_column(base, name);
    struct sql_definition definition;
    BASE_AUTO_ARENA(arena);
    if (!origin || sql_definition_parse_stored(&arena, base, &definition, NULL) != BASE_OK)
        return false;

    const struct sql_declared_column *declared =
        sql_definition_find_column(&definition, name, sql_get_key_position(base, origin));
    return declared && declared->format == SQL_FORMAT_NUMBER;
}

bool sql_has_only_milliseconds(const struct model_table *table,
                               const struct sql_declared_column *declared)
{
    if (!table || !model_sql_is_datetime_us(declared->type) ||
        declared->key_position > table->partition_key_count + table->clustering_count)
        return false;

    const struct model_column *column = declared->key_position
                                            ? &table->columns[declared->key_position - 1]
                                            : model_table_column(table, declared->name);
    return column && column->type->kind == MODEL_TYPE_TIMESTAMP;
}
