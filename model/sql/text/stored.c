/* The definition that a CQL table stores (docs/design/schema.md). Only ringlet_alter rewrites it,
 * so its readers allow for the ALTER TABLE statements of CQL that have run since. */
#include "model/schema/sql_definition.h"
#include "model/sql/text/alter.h"
#include "model/sql/text/parser.h"
#include "model/sql/text/times.h"

#include <stdio.h>

#define TTL_OPTION "default_time_to_live"

/* Fails with a message that says how to remove the stored definition. */
static int fail_stored(const struct model_table *table, int code, const char *problem,
                       const char *detail, struct base_err *err)
{
    return base_err_set(err, code,
                        "table %.*s.%.*s %s: %s; to replace its stored definition, first run the "
                        "CQL statement ALTER TABLE \"%.*s\".\"%.*s\" WITH extensions = "
                        "{'" MODEL_SQL_DEFINITION_KEY "': ''}",
                        BASE_SLICE_ARG(table->keyspace), BASE_SLICE_ARG(table->name), problem,
                        detail, BASE_SLICE_ARG(table->keyspace), BASE_SLICE_ARG(table->name));
}

static bool is_replaced(const struct model_table *table, struct base_slice name)
{
    return model_table_has_dropped_name(table, name) && model_table_column(table, name);
}

int sql_definition_parse_stored(struct base_arena *arena, const struct model_table *table,
                                struct sql_definition *out, struct base_err *err)
{
    const struct base_slice text = model_table_get_sql_definition(table);
    struct base_err cause = {0};
    *out = (struct sql_definition){0};
    if (!text.len)
        return BASE_OK;

    int rc = sql_definition_parse_columns(arena, text, out, &cause);
    if (rc == BASE_OK)
        rc = sql_definition_fit_times(arena, out, NULL, table, &cause);
    for (int i = 0; rc == BASE_OK && i < out->column_count; i++)
        out->declared[i].is_replaced = is_replaced(table, out->declared[i].name);
    if (rc == BASE_OK)
        return rc;

    *out = (struct sql_definition){0};
    return rc == BASE_E_NOMEM
               ? base_err_no_memory(err, NULL)
               : fail_stored(table, BASE_E_INVALID, "has a definition that cannot be read",
                             base_err_message(&cause, rc), err);
}

const char *sql_definition_get_own_options(const struct sql_definition *definition)
{
    if (definition->long_names_only)
        return definition->allows_filtering ? "allow_filtering=1, short_names='no'"
                                            : "short_names='no'";
    return definition->allows_filtering ? "allow_filtering=1" : "";
}

size_t sql_get_key_position(const struct model_table *table, const struct model_column *column)
{
    if (column->kind == MODEL_COLUMN_CLUSTERING)
        return table->partition_key_count + (size_t)column->position + 1;
    return column->kind == MODEL_COLUMN_PARTITION_KEY ? (size_t)column->position + 1 : 0;
}

const struct sql_declared_column *
sql_definition_find_column(const struct sql_definition *definition, struct base_slice name,
                           size_t key_position)
{
    for (int i = 0; key_position && i < definition->column_count; i++)
        if (definition->declared[i].key_position == key_position)
            return &definition->declared[i];

    BASE_HASH_FOREACH_MATCH (struct sqli_column_place, place, &definition->by_name,
                             sqli_hash_name(name), by_name) {
        const struct sql_declared_column *column = &definition->declared[place->index];
        if (!key_position && !column->key_position && !column->is_replaced &&
            base_slice_equal(column->name, name))
            return column;
    }
    return NULL;
}

const struct model_column *sql_find_listed_column(const struct model_table *table,
                                                  const struct sql_declared_column *listed)
{
    const size_t position = listed->key_position;
    const struct model_column *column = position && position <= table->column_count
                                            ? &table->columns[position - 1]
                                            : model_table_column(table, listed->name);
    return column && sql_get_key_position(table, column) == position &&
                   (position || !listed->is_replaced)
               ? column
               : NULL;
}

bool sql_is_altered(const struct model_table *table)
{
    const struct model_options *entries = &table->options.extensions;
    struct base_slice list = model_options_get(entries, MODEL_SQL_DROPPED_KEY);
    bool is_altered = model_options_get(entries, MODEL_SQL_HISTORY_KEY).len > 0;

    /* After a rebuild in a cluster, other files still have the definition of its predecessor. */
    is_altered |= base_slice_equal(model_options_get(entries, MODEL_SQL_RENAMED_KEY),
                                   BASE_SLICE_LIT("successor"));
    for (struct base_slice name; !is_altered && model_sql_take_item(&list, &name);)
        is_altered = is_replaced(table, name);
    return is_altered && model_table_get_sql_definition(table).len;
}

bool sql_definition_is_known(const struct sql_definition *wanted,
                             const struct sql_definition *stored, const struct model_table *table)
{
    const struct sql_hash hash = sql_definition_hash(wanted);
    return sql_is_altered(table) &&
           (strcmp(hash.text, sql_definition_hash(stored).text) == 0 ||
            model_table_has_sql_item(table, MODEL_SQL_HISTORY_KEY, base_slice_str(hash.text)));
}

static bool is_same_default(const struct sql_default *a, const struct sql_default *b)
{
    const struct model_sql_value *x = &a->constant, *y = &b->constant;
    if (a->kind != b->kind || a->kind != SQL_DEFAULT_CONSTANT)
        return a->kind == b->kind;
    if (x->kind == MODEL_SQL_INTEGER && y->kind == MODEL_SQL_INTEGER)
        return x->integer == y->integer;
    if (x->kind == MODEL_SQL_REAL && y->kind == MODEL_SQL_REAL)
        return x->real == y->real;
    return x->kind == y->kind && base_slice_equal(x->bytes, y->bytes);
}

/* Returns how the table's column differs from `wanted`, or NULL. `stored` is that column in the
 * stored definition, or NULL if it was added later. */
static const char *compare_column(const struct model_table *table,
                                  const struct sql_declared_column *wanted,
                                  const struct sql_declared_column *stored)
{
    static const struct sql_default no_default;
    const struct model_column *column = model_table_column(table, wanted->name);

    if (!(column && sql_get_key_position(table, column) == wanted->key_position) &&
        !(stored && base_slice_equal(stored->name, wanted->name)))
        return column ? "has another place in the primary key" : "does not exist";

    if (column && stored &&
        model_sql_is_datetime_us(wanted->type) != model_sql_is_datetime_us(stored->type))
        return model_sql_is_datetime_us(wanted->type) ? "is not a time" : "is a DATETIME(6)";

    if (wanted->is_not_null != (stored && stored->is_not_null))
        return wanted->is_not_null ? "allows NULL" : "is NOT NULL";
    if (!wanted->has_check && stored && stored->has_check && column && column->check.len)
        return "has a CHECK, which ALTER … DROP CHECK removes";
    return is_same_default(&wanted->default_value, stored ? &stored->default_value : &no_default)
               ? NULL
               : "has another DEFAULT";
}

static bool sets_ttl(const struct sql_definition *definition)
{
    struct base_slice text = definition->with;
    return sql_skip_past(&text, TTL_OPTION);
}

int sql_definition_compare(const struct sql_definition *wanted, const struct sql_definition *stored,
                           const struct model_table *table, struct base_err *err)
{
    const char *problem = NULL;
    struct base_slice name = {0};
    if (wanted->generator_error && !stored->generator_error)
        return base_err_set(err, BASE_E_INVALID, "%s", wanted->generator_error);

    for (int i = 0; !problem && i < wanted->column_count; i++) {
        const struct sql_declared_column *column = &wanted->declared[i];
        name = column->name;
        problem = compare_column(table, column,
                                 sql_definition_find_column(stored, name, column->key_position));
    }

    /* Migrations that rebuilt the table would do so again, without the columns added since. */
    const bool was_rebuilt =
        model_options_get(&table->options.extensions, MODEL_SQL_RENAMED_KEY).len;
    for (size_t i = table->partition_key_count + table->clustering_count;
         !problem && i < table->column_count; i++) {
        name = table->columns[i].name;
        if ((was_rebuilt || sql_definition_find_column(stored, name, 0)) &&
            !sql_definition_find_column(wanted, name, 0))
            return base_err_set(err, BASE_E_EXISTS,
                                "table %.*s.%.*s exists with a different definition: column %.*s "
                                "is missing from the new definition; list the present columns",
                                BASE_SLICE_ARG(table->keyspace), BASE_SLICE_ARG(table->name),
                                BASE_SLICE_ARG(name));
    }

    char detail[128];
    if (problem)
        snprintf(detail, sizeof detail, "column %.*s %s", name.len > 64 ? 64 : (int)name.len,
                 (const char *)name.data, problem);
    else if (wanted->rejects_duplicates != stored->rejects_duplicates)
        snprintf(detail, sizeof detail, "its primary key %s ON CONFLICT ABORT",
                 stored->rejects_duplicates ? "has" : "lacks");
    else if (table->options.default_time_to_live_s && sets_ttl(stored) && !sets_ttl(wanted))
        snprintf(detail, sizeof detail, "it has ttl=%d",
                 (int)table->options.default_time_to_live_s);
    else
        return BASE_OK;
    return fail_stored(table, BASE_E_EXISTS, "exists with a different definition", detail, err);
}
