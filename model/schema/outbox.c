/* The link from a table to its outbox (outbox.h). */
#include "model/schema/outbox.h"

#include "model/schema/table_changes.h"

enum { ID_LEN = 36 };

bool model_table_is_outbox(const struct model_table *table)
{
    const struct model_column *columns = table->columns;
    return model_sql_has_prefix(table->name, MODEL_OUTBOX_PREFIX) && table->column_count == 3 &&
           table->partition_key_count == 1 && table->clustering_count == 1 &&
           columns[0].type->kind == MODEL_TYPE_INT && columns[1].type->kind == MODEL_TYPE_BIGINT &&
           columns[2].type->kind == MODEL_TYPE_BLOB && !columns[1].descending;
}

/* Returns the table's link if it is in effect, or else an empty slice. */
static struct base_slice get_link(const struct model_table *table)
{
    const struct base_slice link = model_options_get(&table->options.extensions, MODEL_OUTBOX_KEY);
    struct base_uuid id;
    const bool is_own = link.len > ID_LEN && base_uuid_parse(base_slice(link.data, ID_LEN), &id) &&
                        base_uuid_equal(id, table->id);
    return is_own ? link : (struct base_slice){0};
}

bool model_table_awaits_copy(const struct model_table *table)
{
    const struct base_slice link = get_link(table);
    return link.len && link.data[ID_LEN] == '+';
}

const struct model_table *model_table_get_outbox(const struct model_schema *schema,
                                                 const struct model_table *table)
{
    const struct base_slice link = table ? get_link(table) : (struct base_slice){0};
    if (!link.len)
        return NULL;

    const struct base_slice name = base_slice(link.data + ID_LEN + 1, link.len - ID_LEN - 1);
    const struct model_table *outbox = model_schema_table(schema, table->keyspace, name);
    return outbox && model_table_is_outbox(outbox) ? outbox : NULL;
}

int model_outbox_refuse_replacement(const struct model_table *table, struct base_err *err)
{
    return base_err_set(
        err, BASE_E_INVALID,
        "%.*s.%.*s is being pushed, and its replacement would not be; change it with "
        "ringlet_alter, or push its changes, run `ringlet push --forget`, replace "
        "it, and push with --adopt",
        BASE_SLICE_ARG(table->keyspace), BASE_SLICE_ARG(table->name));
}

int model_outbox_refuse_change(const struct model_table *outbox, struct base_err *err)
{
    return base_err_set(err, BASE_E_INVALID,
                        "%.*s.%.*s holds the unsent changes of a table, and cannot be changed; "
                        "`ringlet push --forget` removes it",
                        BASE_SLICE_ARG(outbox->keyspace), BASE_SLICE_ARG(outbox->name));
}

int model_link_outbox(struct base_arena *arena, struct base_uuid id, struct base_slice outbox_name,
                      bool awaits_copy, struct model_options *extensions)
{
    const struct base_slice key = BASE_SLICE_LIT(MODEL_OUTBOX_KEY);
    if (!outbox_name.len)
        return model_options_set(arena, extensions, key, outbox_name);

    const size_t len = ID_LEN + 1 + outbox_name.len;
    char *link = base_arena_alloc(arena, len);
    if (!link)
        return BASE_E_NOMEM;

    base_uuid_print(id, link);
    link[ID_LEN] = awaits_copy ? '+' : ' ';
    memcpy(link + ID_LEN + 1, outbox_name.data, outbox_name.len);
    return model_options_set(arena, extensions, key, base_slice(link, len));
}
