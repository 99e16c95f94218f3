/* Conversion from JSON text to serialized values. Sets and maps may be given in any order; they
 * are sorted and deduplicated by modeli_collection_sort(). value_text.c defines the text that each
 * scalar accepts.
 *
 * Recursion follows the type and is bounded by its depth. The JSON reader bounds the depth of the
 * text. */
#include "model/type/kind.h"

/* The state of parsing one JSON document. */

struct from_json {
    struct base_json_reader reader;
    struct base_buf text; /* the current unescaped string */
    enum model_json_rules rules;
    modeli_value_check *check; /* may be NULL */
    bool is_embedded;          /* the document came from a string in another document */
    struct base_err *err;
};

static int read_value(struct from_json *f, const struct model_type *type,
                      const struct base_json_token *token, struct base_buf *out);
static int read_document(struct from_json *f, const struct model_type *type, struct base_slice json,
                         struct base_buf *out);

/* Reports that `text` cannot be converted to the type, and returns INVALID. */
static int report_invalid(struct from_json *f, const struct model_type *type,
                          struct base_slice text)
{
    return modeli_report_conversion_error(
        type, &(struct model_sql_value){.kind = MODEL_SQL_JSON, .bytes = text}, f->err);
}

/* Unescapes a string or a member name into f->text. `type` is for the error message. */
static int read_string(struct from_json *f, const struct model_type *type,
                       const struct base_json_token *token)
{
    base_buf_reset(&f->text);
    return modeli_explain(type, base_json_unescape(token, &f->text), f->err);
}

/* Parses a scalar from the text of a JSON string, which is a value or a map key. "" is CQL's empty
 * value. */
static int read_scalar_text(struct from_json *f, const struct model_type *type,
                            struct base_slice text, struct base_buf *out)
{
    const struct model_sql_value sql = {.kind = MODEL_SQL_JSON, .bytes = text};
    if (f->check)
        BASE_TRY(f->check(type, &sql, f->err));
    int rc = BASE_OK;
    if (f->rules == MODEL_JSON_OF_CQL)
        rc = modeli_is_blob(type) && text.len > 1 && text.data[1] == 'X'
                 ? BASE_E_INVALID
                 : model_scalar_from_text(type, text, out);
    else
        rc = text.len == 0 && modeli_type_has_empty(type)
                 ? BASE_OK
                 : modeli_scalar_from_text(type, text, out);
    if (rc == BASE_E_INVALID)
        return report_invalid(f, type, text);
    return modeli_explain(type, rc, f->err);
}

/* Returns whether a JSON number is accepted for the type under the current rules. */
static bool accepts_number(const struct from_json *f, const struct model_type *type)
{
    const struct model_type_traits *traits = model_type_traits[type->kind];
    return f->rules == MODEL_JSON_OF_SQL ? !traits->textual
                                         : traits->number || type->kind == MODEL_TYPE_TIMESTAMP;
}

static int read_scalar(struct from_json *f, const struct model_type *type,
                       const struct base_json_token *token, struct base_buf *out)
{
    if (token->kind == BASE_JSON_STRING) {
        BASE_TRY(read_string(f, type, token));
        return read_scalar_text(f, type, base_buf_view(&f->text), out);
    }
    if (token->kind == BASE_JSON_NUMBER && accepts_number(f, type))
        return read_scalar_text(f, type, token->text, out);
    const bool is_true = token->kind == BASE_JSON_TRUE;
    if (type->kind == MODEL_TYPE_BOOLEAN && (is_true || token->kind == BASE_JSON_FALSE))
        return modeli_explain(type, base_buf_put_u8(out, is_true), f->err);
    return report_invalid(f, type, token->text);
}

/* Parses an element and appends it, prefixed with its length in the parent type's format. */
static int read_element(struct from_json *f, const struct model_type *parent,
                        const struct model_type *type, const struct base_json_token *token,
                        struct base_buf *out)
{
    if (token->kind == BASE_JSON_NULL)
        return base_err_set(f->err, BASE_E_INVALID, "null is not allowed inside a %s",
                            model_type_traits[parent->kind]->name);
    size_t at = out->len;
    BASE_TRY(modeli_explain(parent, modeli_element_begin(parent, out), f->err));
    BASE_TRY(read_value(f, type, token, out));
    const int rc = modeli_element_end(parent, type, out, at);
    if (rc == BASE_E_INVALID)
        return base_err_set(f->err, rc, "an empty value is not allowed inside a %s",
                            model_type_traits[parent->kind]->name);
    return modeli_explain(parent, rc, f->err);
}

/* Parses up to `count_max` array elements and stores their number in *count. */
static int read_array(struct from_json *f, const struct model_type *type, uint32_t count_max,
                      struct base_buf *out, uint32_t *count)
{
    struct base_json_token token;
    const bool is_tuple = type->kind == MODEL_TYPE_TUPLE;
    for (*count = 0;; ++*count) {
        BASE_TRY(base_json_next(&f->reader, &token, f->err));
        if (token.kind == BASE_JSON_ARRAY_END)
            return BASE_OK;

        if (*count == count_max)
            return base_err_set(f->err, BASE_E_INVALID, "too many elements for %s: expected %u",
                                model_type_traits[type->kind]->name, count_max);
        if (is_tuple && token.kind == BASE_JSON_NULL) {
            BASE_TRY(modeli_explain(type, base_buf_put(out, "\xff\xff\xff\xff", 4), f->err));
            continue;
        }

        const int rc = read_element(f, type, type->params[is_tuple ? *count : 0], &token, out);
        if (rc != BASE_OK)
            return base_err_wrap(f->err, rc, "element %u", *count + 1);
    }
}

/* Parses a map entry from an object's member. `token` is the member name, which holds the key as
 * the text form of a scalar or the JSON of any other type. */
static int read_member(struct from_json *f, const struct model_type *map,
                       const struct base_json_token *token, struct base_buf *out)
{
    const struct model_type *type = map->params[0];
    struct base_json_token value;
    size_t at = out->len;
    BASE_TRY(modeli_explain(map, modeli_element_begin(map, out), f->err));
    BASE_TRY(read_string(f, map, token));
    const struct base_slice key = base_buf_view(&f->text);
    BASE_TRY(model_type_is_scalar(type)
                 ? read_scalar_text(f, type, key, out)
                 : modeli_value_from_json(type, key, f->rules, f->check, out, f->err));
    BASE_TRY(modeli_explain(map, modeli_element_end(map, type, out, at), f->err));
    BASE_TRY(base_json_next(&f->reader, &value, f->err));
    return read_element(f, map, map->params[1], &value, out);
}

/* Parses [key, value] after its opening bracket. */
static int read_pair(struct from_json *f, const struct model_type *type, struct base_buf *out)
{
    struct base_json_token token;
    BASE_TRY(base_json_next(&f->reader, &token, f->err));
    if (token.kind == BASE_JSON_ARRAY_END)
        return base_err_set(f->err, BASE_E_INVALID,
                            "a map entry must be [key, value], not an empty array");
    BASE_TRY(read_element(f, type, type->params[0], &token, out));
    BASE_TRY(base_json_next(&f->reader, &token, f->err));
    if (token.kind == BASE_JSON_ARRAY_END)
        return base_err_set(f->err, BASE_E_INVALID,
                            "a map entry must be [key, value]; the value is missing");
    BASE_TRY(read_element(f, type, type->params[1], &token, out));
    BASE_TRY(base_json_next(&f->reader, &token, f->err));
    if (token.kind != BASE_JSON_ARRAY_END)
        return base_err_set(f->err, BASE_E_INVALID,
                            "a map entry must be [key, value]; found extra elements");
    return BASE_OK;
}

/* Parses the entries of a map from a JSON object or, if `object` is false, from an array of
 * pairs. */
static int read_map(struct from_json *f, const struct model_type *type, bool object,
                    struct base_buf *out, uint32_t *count)
{
    struct base_json_token token;
    for (*count = 0;; ++*count) {
        BASE_TRY(base_json_next(&f->reader, &token, f->err));
        if (token.kind == BASE_JSON_OBJECT_END || token.kind == BASE_JSON_ARRAY_END)
            return BASE_OK;
        int rc;
        if (object)
            rc = read_member(f, type, &token, out);
        else if (token.kind == BASE_JSON_ARRAY)
            rc = read_pair(f, type, out);
        else
            rc = base_err_set(f->err, BASE_E_INVALID, "a map entry must be [key, value]");
        if (rc != BASE_OK)
            return base_err_wrap(f->err, rc, "entry %u", *count + 1);
    }
}

/* Parses a list, set or map and prefixes it with its count. Sets and maps are then sorted. */
static int read_collection(struct from_json *f, const struct model_type *type,
                           const struct base_json_token *token, struct base_buf *out)
{
    const bool object = token->kind == BASE_JSON_OBJECT;
    size_t start = out->len;
    uint32_t count;
    const bool array = token->kind == BASE_JSON_ARRAY &&
                       (type->kind != MODEL_TYPE_MAP || f->rules == MODEL_JSON_OF_SQL);
    if (!array && !(object && type->kind == MODEL_TYPE_MAP))
        return report_invalid(f, type, token->text);
    BASE_TRY(modeli_explain(type, base_buf_put(out, "\0\0\0\0", 4), f->err));
    BASE_TRY(type->kind == MODEL_TYPE_MAP ? read_map(f, type, object, out, &count)
                                          : read_array(f, type, UINT32_MAX, out, &count));
    base_put_be32(out->data + start, count);
    if (type->kind == MODEL_TYPE_LIST)
        return BASE_OK;
    return modeli_explain(type, modeli_collection_sort(type, out, start), f->err);
}

/* Returns the index of the UDT field that a member names, or UINT32_MAX. The SQL rules accept the
 * exact name, the name in Cassandra's inner double quotes, or a case-insensitive match. The CQL
 * rules fold the name to lower case unless it is quoted, as in a statement. */
static uint32_t find_field(const struct from_json *f, const struct model_type *type,
                           struct base_slice name)
{
    struct base_slice inner = {0};
    if (name.len >= 2 && name.data[0] == '"' && name.data[name.len - 1] == '"')
        inner = base_slice(name.data + 1, name.len - 2);
    const bool exact = f->rules == MODEL_JSON_OF_SQL;
    for (uint32_t i = 0; i < type->param_count; i++)
        if ((exact && base_slice_equal(type->field_names[i], name)) ||
            (inner.data && base_slice_equal(type->field_names[i], inner)))
            return i;
    for (uint32_t i = 0; i < type->param_count; i++)
        if (base_slice_equal_nocase(type->field_names[i], name) &&
            (exact || !modeli_has_upper(type->field_names[i])))
            return i;
    return UINT32_MAX;
}

struct field {
    size_t at, len; /* extent in `values`, including the length prefix; `len` is 0 for null */
};

/* Parses the members of a JSON object, which may be in any order. Appends their values to `values`
 * and records in `fields` where each UDT field lies. */
static int read_fields(struct from_json *f, const struct model_type *type, struct base_buf *values,
                       struct field *fields)
{
    struct base_json_token token;
    char name[100];

    for (;;) {
        BASE_TRY(base_json_next(&f->reader, &token, f->err));
        if (token.kind == BASE_JSON_OBJECT_END)
            return BASE_OK;

        BASE_TRY(read_string(f, type, &token));
        modeli_format_bytes(base_buf_view(&f->text), name, sizeof name);
        uint32_t i = find_field(f, type, base_buf_view(&f->text));
        if (i == UINT32_MAX)
            return base_err_set(f->err, BASE_E_INVALID, "user type %.*s has no field '%s'",
                                BASE_SLICE_ARG(type->name), name);

        fields[i] = (struct field){values->len, 0};
        int rc = base_json_next(&f->reader, &token, f->err);
        if (rc == BASE_OK && token.kind == BASE_JSON_NULL)
            continue;
        if (rc == BASE_OK)
            rc = read_element(f, type, type->params[i], &token, values);
        if (rc != BASE_OK)
            return base_err_wrap(f->err, rc, "field %s", name);
        fields[i].len = values->len - fields[i].at;
    }
}

static int read_udt(struct from_json *f, const struct model_type *type,
                    const struct base_json_token *token, struct base_buf *out)
{
    struct base_buf values;
    if (token->kind != BASE_JSON_OBJECT)
        return report_invalid(f, type, token->text);
    struct field *fields = calloc(type->param_count + 1u, sizeof *fields);
    if (!fields)
        return modeli_report_error(type, BASE_E_NOMEM, f->err);
    base_buf_init(&values, out->len_max);
    int rc = read_fields(f, type, &values, fields);
    for (uint32_t i = 0; rc == BASE_OK && i < type->param_count; i++) {
        rc = fields[i].len ? base_buf_put(out, values.data + fields[i].at, fields[i].len)
                           : base_buf_put(out, "\xff\xff\xff\xff", 4);
        rc = modeli_explain(type, rc, f->err);
    }
    base_buf_fini(&values);
    free(fields);
    return rc;
}

/* Parses a value with elements from a JSON document that is embedded in a string. */
static int read_embedded_document(struct from_json *f, const struct model_type *type,
                                  const struct base_json_token *token, struct base_buf *out)
{
    struct from_json inner = {.rules = f->rules, .is_embedded = true, .err = f->err};
    BASE_TRY(read_string(f, type, token));
    return read_document(&inner, type, base_buf_view(&f->text), out);
}

static int read_value(struct from_json *f, const struct model_type *type,
                      const struct base_json_token *token, struct base_buf *out)
{
    uint32_t count = 0,
             wanted = type->kind == MODEL_TYPE_TUPLE ? type->param_count : type->dimension;

    if (token->kind == BASE_JSON_STRING && f->rules == MODEL_JSON_OF_CQL && !f->is_embedded &&
        !model_type_is_scalar(type))
        return read_embedded_document(f, type, token, out);
    f->is_embedded = false;

    if (model_type_is_scalar(type))
        return read_scalar(f, type, token, out);
    if (model_type_is_collection(type))
        return read_collection(f, type, token, out);
    if (type->kind == MODEL_TYPE_UDT)
        return read_udt(f, type, token, out);

    if (token->kind != BASE_JSON_ARRAY)
        return report_invalid(f, type, token->text);
    BASE_TRY(read_array(f, type, wanted, out, &count));
    if (count == wanted)
        return BASE_OK;
    return base_err_set(f->err, BASE_E_INVALID, "too few elements for %s: expected %u, got %u",
                        model_type_traits[type->kind]->name, wanted, count);
}

static int read_document(struct from_json *f, const struct model_type *type, struct base_slice json,
                         struct base_buf *out)
{
    struct base_json_token token;
    base_buf_init(&f->text, json.len + 1);
    base_json_begin(&f->reader, json);
    int rc = base_json_next(&f->reader, &token, f->err);
    if (rc == BASE_OK)
        rc = read_value(f, type, &token, out);
    if (rc == BASE_OK)
        rc = base_json_next(&f->reader, &token, f->err);
    base_buf_fini(&f->text);
    return rc;
}

int model_value_from_json(const struct model_type *type, struct base_slice json,
                          enum model_json_rules rules, struct base_buf *out, struct base_err *err)
{
    const int rc = modeli_value_from_json(type, json, rules, NULL, out, err);
    return rc == BASE_E_SYNTAX ? base_err_set(err, BASE_E_INVALID, "%s", base_err_text(err)) : rc;
}

int modeli_value_from_json(const struct model_type *type, struct base_slice json,
                           enum model_json_rules rules, modeli_value_check *check,
                           struct base_buf *out, struct base_err *err)
{
    struct from_json f = {.rules = rules, .check = check, .err = err};
    size_t start = out->len;
    int rc = read_document(&f, type, json, out);
    if (rc == BASE_OK)
        return BASE_OK;
    out->len = start;
    if (rc == BASE_E_SYNTAX || !model_type_is_scalar(type)) {
        char name[200];
        return base_err_wrap(err, rc, "%s", modeli_format_type(type, name, sizeof name));
    }
    return rc;
}
