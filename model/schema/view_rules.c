/* Materialized view definitions: validation, and propagation of changes to the base table.
 *
 * A view is a table with `view` set. Its columns are columns of the base table with the same ids,
 * and each table in a snapshot lists its views. A view's primary key contains every primary key
 * column of the base table and at most one other, so a base row maps to one view row
 * (docs/design/views.md). */
#include "model/schema/schema_private.h"
#include "model/type/type.h"

const struct model_column *model_view_extra_key_column(const struct model_table *view,
                                                       const struct model_table *table)
{
    for (size_t i = 0; i < view->partition_key_count + view->clustering_count; i++) {
        const struct model_column *column = model_table_column_by_id(table, view->columns[i].id);
        if (column && !model_column_is_key(column))
            return column;
    }
    return NULL;
}

static bool is_containment(const struct model_view_condition *condition)
{
    return condition->test == MODEL_VIEW_CONTAINS || condition->test == MODEL_VIEW_CONTAINS_KEY;
}

bool model_view_has_extended_conditions(const struct model_view *view)
{
    for (size_t i = 0; i < view->condition_count; i++)
        if (view->conditions[i].extra_column_count || is_containment(&view->conditions[i]))
            return true;
    return false;
}

/* Returns whether a CONTAINS or CONTAINS KEY relation is on a key column of a suitable collection
 * type and has a valid operand. */
static bool is_valid_containment(const struct model_view_condition *condition,
                                 const struct model_column *column)
{
    const struct model_type *type = column->type;
    bool is_map = type->kind == MODEL_TYPE_MAP,
         is_contains_key = condition->test == MODEL_VIEW_CONTAINS_KEY;
    return model_column_is_key(column) && !condition->extra_column_count &&
           (is_contains_key ? is_map : model_type_is_collection(type)) &&
           model_value_validate(type->params[is_map && !is_contains_key ? 1 : 0], condition->value,
                                NULL) == BASE_OK;
}

/* Returns whether a multi-column relation that starts at `first` covers only clustering columns and
 * has a valid operator and values. */
static bool is_valid_multi_column(const struct model_view_condition *condition,
                                  const struct model_table *table, const struct model_column *first)
{
    size_t width = 1 + (size_t)condition->extra_column_count, count = 0;
    if (first->kind != MODEL_COLUMN_CLUSTERING ||
        condition->extra_column_count >= table->clustering_count - first->position ||
        condition->test == MODEL_VIEW_NOT_NULL || condition->test == MODEL_VIEW_EQ)
        return false;
    for (struct base_reader in = base_reader(condition->value); base_reader_left(&in); count++) {
        struct base_slice value;
        if (!base_get_bytes(&in, &value) ||
            model_value_validate(first[count % width].type, value, NULL) != BASE_OK)
            return false;
    }
    return condition->test == MODEL_VIEW_IN ? count % width == 0 : count == width;
}

/* Validates a view against its base table. Returns an error message, or NULL if it is valid. */
static const char *validate_view(const struct model_table *view, const struct model_table *table)
{
    size_t keys = view->partition_key_count + view->clustering_count, base_key_count = 0;

    if (!table || table->view)
        return "the base table does not exist";
    if (model_table_has_counters(table) || view->static_count || view->index_count)
        return "counters, static columns and indexes are not supported";

    for (size_t i = 0; i < view->column_count; i++) {
        const struct model_column *column = model_table_column_by_id(table, view->columns[i].id);
        if (!column || column->kind == MODEL_COLUMN_STATIC ||
            !model_type_equal(column->type, view->columns[i].type))
            return "a column does not match the base table";
        if (i >= keys && model_column_is_key(column))
            return "the primary key must include all primary key columns of the base table";
        base_key_count += i < keys && model_column_is_key(column);
    }

    if (base_key_count != table->partition_key_count + table->clustering_count ||
        keys > base_key_count + 1)
        return "the primary key must consist of the base table's primary key columns and at most "
               "one other column";

    for (size_t i = 0; i < view->view->condition_count; i++) {
        const struct model_view_condition *condition = &view->view->conditions[i];
        const struct model_column *column = model_table_column_by_id(table, condition->column);
        if (!column)
            return "a condition refers to an unknown column";

        if (condition->is_negated && !is_containment(condition) &&
            condition->test != MODEL_VIEW_EQ && condition->test != MODEL_VIEW_IN)
            return "a condition does not match any operator that can be negated";
        if ((condition->test == MODEL_VIEW_LIKE &&
             (condition->extra_column_count || !model_type_is_textual(column->type))) ||
            (is_containment(condition) && !is_valid_containment(condition, column)) ||
            (condition->extra_column_count && !is_valid_multi_column(condition, table, column)))
            return "a condition does not match the columns that it restricts";
    }
    return NULL;
}

static const struct model_table *find_table(const struct model_keyspace *keyspace,
                                            struct base_uuid id)
{
    for (size_t i = 0; i < keyspace->table_count; i++)
        if (base_uuid_equal(keyspace->tables[i]->id, id))
            return keyspace->tables[i];
    return NULL;
}

/* Sets table->views to the keyspace's views of `table`. Returns NOMEM on failure. */
static int attach_views(struct base_arena *arena, const struct model_keyspace *keyspace,
                        struct model_table *table)
{
    size_t count = 0;
    for (size_t i = 0; i < keyspace->table_count; i++)
        count += keyspace->tables[i]->view &&
                 base_uuid_equal(keyspace->tables[i]->view->table_id, table->id);
    if (count == 0)
        return BASE_OK;
    const struct model_table **views = base_arena_alloc(arena, count * sizeof *views);
    if (!views)
        return BASE_E_NOMEM;
    for (size_t i = 0; i < keyspace->table_count; i++)
        if (keyspace->tables[i]->view &&
            base_uuid_equal(keyspace->tables[i]->view->table_id, table->id))
            views[table->view_count++] = keyspace->tables[i];
    table->views = views;
    return BASE_OK;
}

int modeli_views_attach(struct base_arena *arena, const struct model_keyspace *keyspace,
                        struct model_table *table, struct base_err *err)
{
    if (!table->view)
        return attach_views(arena, keyspace, table) == BASE_OK ? BASE_OK
                                                               : base_err_no_memory(err, "schema");

    const char *message = validate_view(table, find_table(keyspace, table->view->table_id));
    return message
               ? base_err_set(err, BASE_E_INVALID, "materialized view %.*s.%.*s: %s",
                              BASE_SLICE_ARG(table->keyspace), BASE_SLICE_ARG(table->name), message)
               : BASE_OK;
}

/* Inserts `column` into columns[from, count), which is sorted by name. */
static void insert_by_name(struct model_column *columns, size_t from, size_t count,
                           struct model_column column)
{
    size_t at = count;
    for (; at > from && base_slice_compare(columns[at - 1].name, column.name) > 0; at--)
        columns[at] = columns[at - 1];
    columns[at] = column;
}

int modeli_view_update_from_base(struct base_arena *arena, const struct model_table *old,
                                 const struct model_table *table, struct model_table **out)
{
    struct model_table *view = base_arena_alloc(arena, sizeof *view);
    struct model_column *columns =
        base_arena_alloc(arena, (old->column_count + table->column_count) * sizeof *columns);
    size_t keys = old->partition_key_count + old->clustering_count, count = 0;
    if (!view || !columns)
        return BASE_E_NOMEM;

    for (size_t i = 0; i < old->column_count; i++) {
        struct model_column column = old->columns[i];
        const struct model_column *updated = model_table_column_by_id(table, column.id);
        if (updated) {
            column.name = updated->name;
            column.mask = updated->mask;
        }
        if (i < keys)
            columns[i] = column;
        else
            insert_by_name(columns, keys, count, column);
        count++;
    }

    /* A view that selects all columns also gains those that were added to its base table. */
    for (size_t i = 0; old->view->all_columns && i < table->column_count; i++)
        if (table->columns[i].kind == MODEL_COLUMN_REGULAR &&
            !model_table_column_by_id(old, table->columns[i].id))
            insert_by_name(columns, keys, count++, table->columns[i]);

    *view = *old;
    view->columns = columns;
    view->columns_by_id = NULL;
    view->column_count = count;
    view->next_column_id = table->next_column_id;
    *out = view;
    return BASE_OK;
}
