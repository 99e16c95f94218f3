/* The options of SASI indexes (model/schema/sasi.h), with the rules of Cassandra's IndexMode. */
#include "model/schema/sasi.h"

#include "base/json.h"
#include "model/text/analyzer.h"
#include "model/type/type.h"

#define ANALYZER(name) BASE_SLICE_LIT("org.apache.cassandra.index.sasi.analyzer." name "Analyzer")

static struct base_slice get_option(const struct model_index *index, const char *key)
{
    return model_options_get(&index->sasi_options, key);
}

/* As in Java, every value other than "true" is false. */
static bool get_flag(const struct model_index *index, const char *key, bool default_value)
{
    const struct base_slice value = get_option(index, key);
    return value.len ? base_slice_equal_nocase(value, BASE_SLICE_LIT("true")) : default_value;
}

static bool has_mode(const struct model_index *index, const char *mode)
{
    return base_slice_equal_nocase(get_option(index, "mode"), base_slice_str(mode));
}

/* Returns the class of the analyzer that is in effect on a text column. */
static struct base_slice get_analyzer(const struct model_index *index)
{
    const struct base_slice class = get_option(index, "analyzer_class");
    if (!get_flag(index, "analyzed", class.data != NULL))
        return ANALYZER("NoOp");
    return class.data ? class : ANALYZER("Standard");
}

struct model_sasi model_sasi_get(const struct model_index *index)
{
    struct model_sasi sasi = {0};
    if (!index->sasi_options.count)
        return sasi;
    const struct base_slice analyzer = get_analyzer(index),
                            delimiter = get_option(index, "delimiter");
    sasi.is_contains = has_mode(index, "CONTAINS");
    sasi.has_case_options = base_slice_equal(analyzer, ANALYZER("NonTokenizing"));
    if (sasi.has_case_options &&
        (!get_flag(index, "case_sensitive", true) || get_flag(index, "normalize_lowercase", false)))
        sasi.analysis = MODEL_ANALYSIS_CASE_FOLD;
    if (sasi.has_case_options && get_flag(index, "normalize_uppercase", false))
        sasi.analysis = MODEL_ANALYSIS_LOWER_CASE | MODEL_ANALYSIS_CASE_FOLD;
    if (base_slice_equal(analyzer, ANALYZER("Delimiter")))
        sasi.delimiter = delimiter.data ? delimiter : BASE_SLICE_LIT(",");
    return sasi;
}

static bool is_one_character(struct base_slice text)
{
    return base_utf8_count(text) == 1 && base_utf8_valid(text);
}

static int check_analyzer(const struct model_index *index, bool is_text, struct base_err *err)
{
    const struct base_slice analyzer = get_analyzer(index);
    const char *message = NULL;
    if (base_slice_equal(analyzer, ANALYZER("NoOp")) ||
        (!is_text && !get_option(index, "analyzer_class").data))
        return BASE_OK;

    if (!is_text) {
        message = "applies only to text and ascii columns; remove analyzer_class";
    } else if (base_slice_equal(analyzer, ANALYZER("Delimiter"))) {
        if (!is_one_character(model_sasi_get(index).delimiter))
            message = "needs a delimiter of exactly one character";
    } else if (!base_slice_equal(analyzer, ANALYZER("NonTokenizing"))) {
        message = "is not supported; set analyzer_class to the full class name of "
                  "NonTokenizingAnalyzer, DelimiterAnalyzer or NoOpAnalyzer";
    } else if (get_option(index, "case_sensitive").data &&
               (get_option(index, "normalize_lowercase").data ||
                get_option(index, "normalize_uppercase").data)) {
        message = "takes either case_sensitive or a normalize option; remove one of them";
    }

    return message ? base_err_set(err, BASE_E_CONFIG, "%.*s %s", BASE_SLICE_ARG(analyzer), message)
                   : BASE_OK;
}

int model_sasi_check(const struct model_index *index, const struct model_column *column,
                     struct base_err *err)
{
    const struct base_slice mode = get_option(index, "mode");
    const bool is_text = model_type_is_textual(column->type);
    if (column->kind == MODEL_COLUMN_PARTITION_KEY || model_type_is_multicell(column->type))
        return base_err_set(err, BASE_E_CONFIG,
                            "SASI supports neither partition key columns nor non-frozen "
                            "collections; create the index USING 'sai'");
    if (mode.data && !has_mode(index, "PREFIX") && !has_mode(index, "CONTAINS") &&
        (!has_mode(index, "SPARSE") || get_flag(index, "is_literal", is_text)))
        return base_err_set(err, BASE_E_CONFIG,
                            "Incorrect index mode: %.*s; use PREFIX, CONTAINS or, unless the "
                            "column is text, SPARSE",
                            BASE_SLICE_ARG(mode));
    return check_analyzer(index, is_text, err);
}

const struct model_index *model_sasi_find(const struct model_table *table, uint32_t column,
                                          bool prefers_contains)
{
    const struct model_index *first = NULL;
    for (size_t i = 0; i < table->index_count; i++) {
        const struct model_index *index = &table->indexes[i];
        if (index->column != column || !model_index_is_sasi(index))
            continue;
        if (!prefers_contains || model_sasi_get(index).is_contains)
            return index;
        if (!first)
            first = index;
    }
    return first;
}
