/* Changes to a table's extensions (table_changes.h). */
#include "model/schema/table_changes.h"

#include "model/schema/sql_definition.h"
#include "model/type/type.h"

#define FIRST_TYPES_KEY MODEL_SQL_KEY_PREFIX "first_types"

int model_options_set(struct base_arena *arena, struct model_options *options,
                      struct base_slice key, struct base_slice value)
{
    struct model_option *items = base_arena_alloc(arena, (options->count + 1) * sizeof *items);
    size_t count = 0;
    if (!items)
        return BASE_E_NOMEM;

    for (size_t i = 0; i < options->count; i++)
        if (base_slice_compare(options->items[i].key, key) < 0)
            items[count++] = options->items[i];
    if (value.len > 0)
        items[count++] = (struct model_option){key, value};
    for (size_t i = 0; i < options->count; i++)
        if (base_slice_compare(options->items[i].key, key) > 0)
            items[count++] = options->items[i];

    *options = (struct model_options){items, count};
    return BASE_OK;
}

struct base_slice model_table_get_first_type(const struct model_table *table,
                                             struct base_slice name)
{
    struct base_slice list = model_options_get(&table->options.extensions, FIRST_TYPES_KEY);
    for (struct base_slice item, type;
         model_sql_take_item(&list, &item) && model_sql_take_item(&list, &type);)
        if (base_slice_equal(item, name))
            return type;
    return (struct base_slice){0};
}

int model_record_first_types(struct base_arena *arena, const struct model_table *old,
                             struct model_table *draft)
{
    struct base_buf list, type;
    base_buf_init_in_arena(&list, arena, SIZE_MAX / 2);
    base_buf_init_in_arena(&type, arena, SIZE_MAX / 2);
    base_buf_add_slice(&list, model_options_get(&old->options.extensions, FIRST_TYPES_KEY));

    for (const struct model_column *c = old->columns; c < old->columns + old->column_count; c++) {
        const struct model_column *next = model_table_column(draft, c->name);
        if ((next && model_type_equal(c->type, next->type)) || model_sql_is_hidden_column(c) ||
            model_table_get_first_type(old, c->name).len)
            continue;

        base_buf_reset(&type);
        BASE_TRY(model_type_print(c->type, &type));
        model_sql_put_item(c->name, &list);
        model_sql_put_item(base_buf_view(&type), &list);
    }

    BASE_TRY(base_buf_end(&list));
    return model_options_set(arena, &draft->options.extensions, BASE_SLICE_LIT(FIRST_TYPES_KEY),
                             base_buf_view(&list));
}
