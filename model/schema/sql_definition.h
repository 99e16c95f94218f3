/* The entries that the SQLite extension keeps in a table's `extensions` (docs/formats/catalog.md).
 * CQL only refuses the statements that would invalidate them. */
#ifndef MODEL_SCHEMA_SQL_DEFINITION_H
#define MODEL_SCHEMA_SQL_DEFINITION_H

#include "model/schema/schema.h"
#include "model/type/type.h"

#define MODEL_SQL_KEY_PREFIX "sqlite_"
#define MODEL_SQL_DEFINITION_KEY MODEL_SQL_KEY_PREFIX "definition"
#define MODEL_SQL_ARROW_TYPES_KEY MODEL_SQL_KEY_PREFIX "arrow_types"
#define MODEL_SQL_DROPPED_KEY MODEL_SQL_KEY_PREFIX "dropped"
#define MODEL_SQL_HISTORY_KEY MODEL_SQL_KEY_PREFIX "history"
#define MODEL_SQL_INDEXES_KEY MODEL_SQL_KEY_PREFIX "indexes"
#define MODEL_SQL_DROPPING_KEY MODEL_SQL_KEY_PREFIX "dropping"
#define MODEL_SQL_RENAMED_KEY MODEL_SQL_KEY_PREFIX "renamed"
#define MODEL_SQL_UNIQUE_KEY MODEL_SQL_KEY_PREFIX "unique" /* only release 0.5.0 writes it */
#define MODEL_SQL_TIMES_KEY MODEL_SQL_KEY_PREFIX "times"
/* The value of the entry sqlite_times in a strict table (docs/design/sql.md). */
#define MODEL_SQL_STRICT "2"

/* Returns true if `key` names one of these entries. */
static inline bool model_is_sql_extension(struct base_slice key)
{
    const size_t len = sizeof MODEL_SQL_KEY_PREFIX - 1;
    return key.len > len && memcmp(key.data, MODEL_SQL_KEY_PREFIX, len) == 0;
}

/* Returns the arguments of CREATE VIRTUAL TABLE that the table stores, or an empty slice. The text
 * is untrusted, and belongs to the table. */
static inline struct base_slice model_table_get_sql_definition(const struct model_table *table)
{
    return model_options_get(&table->options.extensions, MODEL_SQL_DEFINITION_KEY);
}

/* Returns the Arrow types of a table that a frame has created (bindings/c/types.h), and an empty
 * slice for any other table. The text is untrusted, and belongs to the table. */
static inline struct base_slice model_table_get_arrow_types(const struct model_table *table)
{
    return model_options_get(&table->options.extensions, MODEL_SQL_ARROW_TYPES_KEY);
}

/* Returns true if SQL spells the table's times as SQLite does (docs/design/sql.md). */
static inline bool model_table_has_sqlite_times(const struct model_table *table)
{
    return model_options_get(&table->options.extensions, MODEL_SQL_TIMES_KEY).len > 0;
}

/* Returns true if the table is strict. A materialized view has no such entry of its own. */
static inline bool model_table_is_strict(const struct model_table *table)
{
    return base_slice_equal(model_options_get(&table->options.extensions, MODEL_SQL_TIMES_KEY),
                            BASE_SLICE_LIT(MODEL_SQL_STRICT));
}

/* Returns true if a definition or a frame has chosen the order of the table's columns. */
static inline bool model_table_has_column_order(const struct model_table *table)
{
    return model_table_get_sql_definition(table).len || model_table_get_arrow_types(table).len;
}

/* Returns true if an SQL transaction that drops the table may have committed. The mark is the
 * table's ID, so it does not apply to a restored table. */
static inline bool model_table_is_dropping(const struct model_table *table)
{
    const struct base_slice mark =
        model_options_get(&table->options.extensions, MODEL_SQL_DROPPING_KEY);
    struct base_uuid id;
    return mark.len && base_uuid_parse(mark, &id) && base_uuid_equal(id, table->id);
}

/* An entry is text, so a list in it has items of the form LENGTH:TEXT. */
static inline void model_sql_put_item(struct base_slice item, struct base_buf *list)
{
    base_buf_addf(list, "%zu:%.*s", item.len, BASE_SLICE_ARG(item));
}

/* Removes the first item from *list. Returns false at its end, or if it is malformed. */
static inline bool model_sql_take_item(struct base_slice *list, struct base_slice *item)
{
    size_t at = 0, len = 0;
    while (at < list->len && list->data[at] != ':' && len < list->len)
        len = len * 10 + (uint8_t)(list->data[at++] - '0');
    if (at == list->len || len >= list->len - at)
        return false;

    *item = base_slice(list->data + at + 1, len);
    *list = base_slice(item->data + len, list->len - at - 1 - len);
    return true;
}

/* Returns true if the list in the entry `key` has this item. */
static inline bool model_table_has_sql_item(const struct model_table *table, const char *key,
                                            struct base_slice wanted)
{
    struct base_slice list = model_options_get(&table->options.extensions, key), item;
    while (model_sql_take_item(&list, &item))
        if (base_slice_equal(item, wanted))
            return true;
    return false;
}

/* Returns true if CQL has dropped a column of this name since the definition was stored. The
 * definition does not describe a column that has the name now. */
static inline bool model_table_has_dropped_name(const struct model_table *table,
                                                struct base_slice name)
{
    return model_table_has_sql_item(table, MODEL_SQL_DROPPED_KEY, name);
}

/* An interrupted migration of release 0.5.0 leaves columns with the first two prefixes. They may
 * hold the only copy of their values, so SQL hides them and never drops them. */
#define MODEL_SQL_PENDING_PREFIX "ringlet_pending_"
#define MODEL_SQL_ORPHAN_PREFIX "ringlet_orphan_"
#define MODEL_SQL_INDEX_PREFIX "ringlet_"
/* Release 0.5.0 keeps the expressions of a UNIQUE index in a column with this prefix. */
#define MODEL_SQL_UNIQUE_PREFIX "ringlet_unique_"

static inline bool model_sql_has_prefix(struct base_slice name, const char *prefix)
{
    return name.len > strlen(prefix) && memcmp(name.data, prefix, strlen(prefix)) == 0;
}

/* Returns true if SQL does not show the column. */
static inline bool model_sql_is_hidden_column(const struct model_column *column)
{
    return !model_column_is_key(column) &&
           (model_sql_has_prefix(column->name, MODEL_SQL_PENDING_PREFIX) ||
            model_sql_has_prefix(column->name, MODEL_SQL_ORPHAN_PREFIX) ||
            model_sql_has_prefix(column->name, MODEL_SQL_UNIQUE_PREFIX));
}

/* Returns true if the index exists only to serve those that SQL has declared. */
static inline bool model_sql_is_own_index(const struct model_index *index)
{
    return model_sql_has_prefix(index->name, MODEL_SQL_INDEX_PREFIX);
}

#endif
