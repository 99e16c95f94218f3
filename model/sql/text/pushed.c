/* Compares the SQL definitions of a device's table and a cluster's (pushed.h). */
#include "model/sql/text/pushed.h"

#include "model/schema/constraint.h"
#include "model/sql/text/times.h"

/* Returns what is wrong with pushing to the column `wanted` of the cluster, or NULL. `column` is
 * the device's, and `declared` its definition. Either may be NULL. */
static const char *compare_column(const struct sql_declared_column *wanted,
                                  const struct model_column *column,
                                  const struct sql_declared_column *declared)
{
    if (!column)
        return wanted->is_not_null || wanted->default_value.kind != SQL_DEFAULT_NONE
                   ? "is NOT NULL or has a DEFAULT; add it to the device's table too"
                   : NULL;
    if (declared &&
        model_sql_is_datetime_us(declared->type) != model_sql_is_datetime_us(wanted->type))
        return "is a DATETIME(6) on only one side; give both the same type";

    const bool may_be_null = !model_column_is_key(column) && !model_check_is_not_null(column) &&
                             !(declared && declared->is_not_null);
    return wanted->is_not_null && may_be_null
               ? "is NOT NULL; declare that in the device's table too"
               : NULL;
}

int sql_compare_pushed_tables(const struct model_table *from, const struct model_table *to,
                              bool *rejects_duplicates, struct base_err *err)
{
    struct sql_definition device, cluster = {0};
    struct base_arena arena;
    base_arena_init(&arena);
    int rc = sql_definition_parse_stored(&arena, from, &device, err);
    if (rc == BASE_OK)
        rc = sql_definition_parse_stored(&arena, to, &cluster, err);

    for (int i = 0; rc == BASE_OK && i < cluster.column_count; i++) {
        const struct sql_declared_column *wanted = &cluster.declared[i];
        const struct model_column *column = sql_find_listed_column(to, wanted);
        if (!column) /* CQL has dropped it */
            continue;

        const char *problem =
            compare_column(wanted, model_table_column(from, column->name),
                           sql_definition_find_column(&device, column->name, wanted->key_position));
        if (problem)
            rc = base_err_set(err, BASE_E_INVALID, "its column %.*s %s",
                              BASE_SLICE_ARG(column->name), problem);
    }

    *rejects_duplicates = cluster.rejects_duplicates;
    base_arena_fini(&arena);
    return rc;
}

static int compare_ids(const void *a, const void *b)
{
    const struct model_column *const *x = a, *const *y = b;
    return ((*x)->id > (*y)->id) - ((*x)->id < (*y)->id);
}

int sql_get_push_rules(struct base_arena *arena, const struct model_table *table,
                       struct sql_push_rules *out, struct base_err *err)
{
    struct sql_definition definition;
    BASE_TRY(sql_definition_parse_stored(arena, table, &definition, err));
    *out = (struct sql_push_rules){
        definition.rejects_duplicates,
        base_arena_alloc(arena, table->column_count * sizeof *out->required), 0};
    if (!out->required)
        return base_err_no_memory(err, NULL);

    for (const struct model_column *c = table->columns; c < table->columns + table->column_count;
         c++) {
        if (c->kind != MODEL_COLUMN_REGULAR)
            continue;
        const struct sql_declared_column *declared =
            sql_definition_find_column(&definition, c->name, 0);
        if (model_check_is_not_null(c) ||
            (declared && declared->is_not_null && sql_find_listed_column(table, declared) == c))
            out->required[out->required_count++] = c;
    }
    qsort(out->required, out->required_count, sizeof *out->required, compare_ids);
    return BASE_OK;
}
