/* Validation of secondary index definitions (model/schema/schema.h).
 *
 * 1. Like a column id, an index id is never reused within its table, so the files of a dropped
 *    index cannot be mistaken for those of a later one. An index's column, target and options
 *    never change, because they determine its stored terms.
 * 2. Index names are unique within a keyspace. build.c checks this. */
#include "model/schema/index_options.h"
#include "model/schema/sasi.h"
#include "model/schema/schema_private.h"
#include "model/text/analyzer.h"
#include "model/type/key.h"

bool model_type_has_duration(const struct model_type *type)
{
    if (type->kind == MODEL_TYPE_DURATION)
        return true;
    for (uint32_t i = 0; i < type->param_count; i++)
        if (model_type_has_duration(type->params[i]))
            return true;
    return false;
}

bool model_index_is_valid_target(const struct model_table *table, const struct model_column *column,
                                 enum model_index_target target)
{
    const struct model_type *type = column->type;
    if (type->kind == MODEL_TYPE_COUNTER || model_type_has_duration(type))
        return false;
    if (column->kind == MODEL_COLUMN_PARTITION_KEY && table->partition_key_count == 1)
        return false; /* a single-column partition key needs no index */

    switch (target) {
    case MODEL_INDEX_VALUE:
        return !model_type_is_collection(type) && !model_type_is_multicell(type);
    case MODEL_INDEX_VALUES:
        return model_type_is_collection(type) && model_type_is_multicell(type);
    case MODEL_INDEX_KEYS:
    case MODEL_INDEX_ENTRIES:
        return type->kind == MODEL_TYPE_MAP && model_type_is_multicell(type);
    case MODEL_INDEX_FULL:
        return model_type_is_collection(type) && !model_type_is_multicell(type);
    }
    return false;
}

const struct model_index *model_keyspace_find_index(const struct model_keyspace *keyspace,
                                                    struct base_slice name,
                                                    const struct model_table **table)
{
    for (size_t i = 0; i < keyspace->table_count; i++) {
        const struct model_table *t = keyspace->tables[i];
        for (size_t k = 0; k < t->index_count; k++) {
            if (!base_slice_equal(t->indexes[k].name, name))
                continue;
            if (table)
                *table = t;
            return &t->indexes[k];
        }
    }
    if (table)
        *table = NULL;
    return NULL;
}

/* Options. */

const struct model_index_option model_index_options[MODEL_INDEX_OPTION_COUNT] = {
    {"ascii", MODEL_ANALYSIS_ASCII, false},
    {"case_sensitive", MODEL_ANALYSIS_LOWER_CASE, true},
    {"normalize", MODEL_ANALYSIS_NORMALIZE, false},
};

const char *model_index_get_option(const struct model_index *index,
                                   const struct model_index_option *option)
{
    if (!(index->named_options & option->step))
        return NULL;
    const bool is_enabled = index->analysis & option->step;
    return is_enabled != option->default_value ? "true" : "false";
}

bool model_table_has_index_options(const struct model_table *table)
{
    for (size_t i = 0; i < table->index_count; i++)
        if (table->indexes[i].named_options)
            return true;
    return false;
}

const struct model_type *model_index_get_term_type(const struct model_type *type,
                                                   enum model_index_target target)
{
    if (target == MODEL_INDEX_VALUES)
        return type->params[type->kind == MODEL_TYPE_MAP ? 1 : 0];
    return target == MODEL_INDEX_KEYS ? type->params[0] : type;
}

/* Vector indexes. */

static const char *const metric_names[] = {[MODEL_METRIC_COSINE] = "cosine",
                                           [MODEL_METRIC_DOT_PRODUCT] = "dot_product",
                                           [MODEL_METRIC_EUCLIDEAN] = "euclidean"};

const char *model_metric_get_name(enum model_metric metric)
{
    return metric_names[metric];
}

enum model_metric model_metric_parse(struct base_slice name)
{
    for (size_t i = MODEL_METRIC_COSINE; i < BASE_COUNT(metric_names); i++)
        if (base_slice_equal_nocase(name, base_slice_str(metric_names[i])))
            return (enum model_metric)i;
    return MODEL_METRIC_NONE;
}

bool model_index_set_metric(struct model_index *index, struct base_slice name)
{
    index->metric = (uint8_t)model_metric_parse(name);
    if (!index->metric)
        return false;
    index->metric_spelling = 1;
    for (size_t i = 0; i < name.len; i++)
        if (name.data[i] >= 'A' && name.data[i] <= 'Z')
            index->metric_spelling |= (uint16_t)(2u << i);
    return true;
}

struct base_slice model_index_spell_metric(const struct model_index *index,
                                           char text[MODEL_METRIC_NAME_LEN_MAX])
{
    const char *name = metric_names[index->metric];
    const size_t len = strlen(name);
    for (size_t i = 0; i < len; i++) {
        const bool is_capital = index->metric_spelling >> (i + 1) & 1 && name[i] != '_';
        text[i] = (char)(is_capital ? name[i] - 'a' + 'A' : name[i]);
    }
    return base_slice(text, len);
}

uint32_t model_type_get_float_dimensions(const struct model_type *type)
{
    const bool has_floats =
        type->kind == MODEL_TYPE_VECTOR && type->params[0]->kind == MODEL_TYPE_FLOAT;
    return has_floats ? type->dimension : 0;
}

const struct model_index *model_index_find_vector(const struct model_table *table, uint32_t column)
{
    for (size_t i = 0; i < table->index_count; i++)
        if (table->indexes[i].metric && table->indexes[i].column == column)
            return &table->indexes[i];
    return NULL;
}

bool model_table_has_vector_index(const struct model_table *table)
{
    for (size_t i = 0; i < table->index_count; i++)
        if (table->indexes[i].metric)
            return true;
    return false;
}

/* Validation. */

static const char *validate_vector_index(const struct model_table *table,
                                         const struct model_index *index,
                                         const struct model_column *column)
{
    const uint32_t dimensions = model_type_get_float_dimensions(column->type);
    if (!index->metric || index->metric > MODEL_METRIC_EUCLIDEAN || !index->index_class.len)
        return "invalid options";
    if (!dimensions || model_column_is_key(column))
        return "a vector index requires a vector<float, n> outside the primary key";
    if (dimensions > MODEL_INDEX_DIMENSIONS_MAX)
        return "a vector index supports at most 16384 dimensions";
    if (model_index_find_vector(table, column->id) != index)
        return "the column already has a vector index";
    return NULL;
}

/* Validates the table's index number `at`. Returns an error message, or NULL if it is valid. */
static const char *validate_index(const struct model_table *table, size_t at)
{
    const struct model_index *index = &table->indexes[at];
    const struct model_column *column = model_table_column_by_id(table, index->column);

    if (!model_name_valid(index->name) ||
        (at && base_slice_compare(table->indexes[at - 1].name, index->name) >= 0))
        return "invalid name, duplicate or out of order";
    if (index->id == 0 || index->id >= table->next_index_id)
        return "id is out of range";
    for (size_t i = 0; i < at; i++)
        if (table->indexes[i].id == index->id)
            return "duplicate id";

    if (!column)
        return "the indexed column does not exist";
    if (!model_index_is_valid_target(table, column, index->target))
        return "the column does not support this kind of index";

    if (model_index_is_sasi(index)) {
        const bool is_valid = model_sasi_check(index, column, NULL) == BASE_OK &&
                              index->analysis == model_sasi_get(index).analysis &&
                              !index->named_options && !index->metric && !index->metric_spelling;
        return is_valid ? NULL : "invalid SASI options";
    }

    if (index->sasi_options.count || index->named_options >= MODEL_ANALYSIS_CASE_FOLD ||
        index->analysis & ~index->named_options)
        return "invalid options";
    if (index->named_options &&
        (!index->index_class.len || model_column_is_key(column) ||
         !model_type_is_textual(model_index_get_term_type(column->type, index->target))))
        return "options require a storage-attached index on text outside the primary key";
    return index->metric || index->metric_spelling ? validate_vector_index(table, index, column)
                                                   : NULL;
}

int modeli_indexes_check(const struct model_table *table, struct base_err *err)
{
    if (table->index_count > MODEL_COLUMNS_MAX)
        return base_err_set(err, BASE_E_LIMIT, "too many indexes on table: %zu (limit %d)",
                            table->index_count, MODEL_COLUMNS_MAX);
    for (size_t i = 0; i < table->index_count; i++) {
        const char *message = validate_index(table, i);
        if (message)
            return base_err_set(err, BASE_E_INVALID, "index %.*s: %s",
                                BASE_SLICE_ARG(table->indexes[i].name), message);
    }
    return BASE_OK;
}

const char *modeli_indexes_validate_alter(const struct model_table *from,
                                          const struct model_table *to)
{
    if (to->next_index_id < from->next_index_id)
        return "cannot reuse index ids";
    for (size_t i = 0; i < to->index_count; i++) {
        const struct model_index *after = &to->indexes[i], *before = NULL;
        for (size_t k = 0; k < from->index_count; k++)
            if (from->indexes[k].id == after->id)
                before = &from->indexes[k];
        if (!before && after->id < from->next_index_id)
            return "a new index requires a new id";
        if (before && (before->column != after->column || before->target != after->target))
            return "cannot change the column of an index";
        if (before && (before->analysis != after->analysis || before->metric != after->metric ||
                       !model_options_equal(&before->sasi_options, &after->sasi_options)))
            return "cannot change the options of an index";
    }
    return NULL;
}
