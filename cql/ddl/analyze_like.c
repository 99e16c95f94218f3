/* Analysis of CREATE TABLE … LIKE. The copy has the present definition of its source, but none of
 * its history: no dropped columns, truncation, views or owning database. */
#include "cql/core/context.h"
#include "cql/ddl/ddl.h"
#include "cql/ddl/ddl_private.h"
#include "model/schema/sql_definition.h"
#include "model/type/type.h"

static int find_source(struct cqli_analysis *a, const struct model_table **out)
{
    const struct cql_name *from = &a->statement->from;
    const struct base_slice keyspace = from->keyspace.data ? from->keyspace : a->context->keyspace;
    *out = model_schema_table(a->context->schema, keyspace, from->name);

    if (!keyspace.len)
        return base_err_set(a->err, BASE_E_INVALID,
                            "No keyspace has been specified for the source table. USE a keyspace, "
                            "or explicitly specify keyspace.tablename");
    if (!*out)
        return base_err_set(a->err, BASE_E_INVALID,
                            "Source table '%.*s.%.*s' doesn't exist or is a system table",
                            BASE_SLICE_ARG(keyspace), BASE_SLICE_ARG(from->name));
    if ((*out)->view)
        return base_err_set(a->err, BASE_E_INVALID,
                            "Cannot use CREATE TABLE LIKE on the materialized view '%.*s.%.*s'; "
                            "name its base table, or list the columns",
                            BASE_SLICE_ARG(keyspace), BASE_SLICE_ARG(from->name));
    return BASE_OK;
}

/* Works like model_type_equal(), but ignores the keyspaces of user-defined types. */
static bool has_same_structure(const struct model_type *x, const struct model_type *y)
{
    bool is_same = x->kind == y->kind && x->frozen == y->frozen && x->dimension == y->dimension &&
                   x->param_count == y->param_count && base_slice_equal(x->name, y->name);
    for (uint32_t i = 0; is_same && i < x->param_count; i++)
        is_same =
            has_same_structure(x->params[i], y->params[i]) &&
            (x->kind != MODEL_TYPE_UDT || base_slice_equal(x->field_names[i], y->field_names[i]));
    return is_same;
}

/* Replaces the user-defined types of `column` by those of the same name in `keyspace`. */
static int move_column_type(struct cqli_analysis *a, const struct model_keyspace *keyspace,
                            struct model_column *column)
{
    const struct model_type *original = column->type;
    struct base_buf text;
    base_buf_init_in_arena(&text, a->arena, SIZE_MAX / 4);
    if (model_type_print(original, &text) != BASE_OK)
        return cqli_no_memory(a);
    const int rc = cqli_resolve_type(a, keyspace, base_buf_view(&text), &column->type);
    if (rc == BASE_E_NOMEM || (rc == BASE_OK && has_same_structure(original, column->type)))
        return rc;
    return base_err_set(a->err, BASE_E_INVALID,
                        "The type %.*s of column %.*s is missing or different in keyspace %.*s; "
                        "first create it there with the same fields",
                        BASE_SLICE_ARG(base_buf_view(&text)), BASE_SLICE_ARG(column->name),
                        BASE_SLICE_ARG(keyspace->name));
}

/* Copies the columns and numbers them in the order of their declaration. */
static int copy_columns(struct cqli_analysis *a, const struct model_keyspace *keyspace,
                        const struct model_table *source, struct model_table *table)
{
    struct model_column *columns =
        base_arena_alloc(a->arena, source->column_count * sizeof *columns);
    if (!columns)
        return cqli_no_memory(a);

    for (size_t i = 0; i < source->column_count; i++) {
        const size_t at = source->columns_by_id[i];
        columns[at] = source->columns[at];
        columns[at].id = table->next_column_id++;
        if (!a->statement->copies_comments)
            columns[at].annotation.comment = (struct base_slice){0};
        if (!a->statement->copies_labels)
            columns[at].annotation.label = (struct base_slice){0};
        if (!base_slice_equal(source->keyspace, keyspace->name))
            BASE_TRY(move_column_type(a, keyspace, &columns[at]));
    }

    table->columns = columns;
    table->column_count = source->column_count;
    table->partition_key_count = source->partition_key_count;
    table->clustering_count = source->clustering_count;
    table->static_count = source->static_count;
    return BASE_OK;
}

/* Returns false for the extensions that record the owner or the state of one particular table. */
static bool is_extension_copied(struct base_slice key)
{
    return model_is_sql_extension(key)
               ? base_slice_equal(key, BASE_SLICE_LIT(MODEL_SQL_DEFINITION_KEY)) ||
                     base_slice_equal(key, BASE_SLICE_LIT(MODEL_SQL_DROPPED_KEY)) ||
                     base_slice_equal(key, BASE_SLICE_LIT(MODEL_SQL_INDEXES_KEY)) ||
                     base_slice_equal(key, BASE_SLICE_LIT(MODEL_SQL_ARROW_TYPES_KEY)) ||
                     base_slice_equal(key, BASE_SLICE_LIT(MODEL_SQL_TIMES_KEY))
               : !base_slice_equal(key, BASE_SLICE_LIT(CQL_RESTORE_MARK_KEY));
}

static int copy_options(struct cqli_analysis *a, const struct model_table *source,
                        struct model_table *table)
{
    const struct model_options *all = &source->options.extensions;
    struct model_option *kept = base_arena_alloc(a->arena, (all->count + 1) * sizeof *kept);
    if (!kept)
        return cqli_no_memory(a);
    size_t count = 0;
    for (size_t i = 0; i < all->count; i++)
        if (is_extension_copied(all->items[i].key))
            kept[count++] = all->items[i];
    table->options = source->options;
    table->options.has_comment_statement &= a->statement->copies_comments;
    table->options.extensions = (struct model_options){kept, count};
    return BASE_OK;
}

int cqli_copy_definition(struct cqli_analysis *a, const struct model_keyspace *keyspace,
                         struct model_table *table)
{
    const struct model_table *source;
    BASE_TRY(find_source(a, &source));
    BASE_TRY(copy_columns(a, keyspace, source, table));
    if (a->statement->copies_labels)
        table->label = source->label;
    BASE_TRY(copy_options(a, source, table));
    BASE_TRY(cqli_apply_table_options(a, a->statement->properties, &table->options, NULL));
    return a->statement->copies_indexes ? cqli_copy_indexes(a, keyspace, source, table) : BASE_OK;
}
