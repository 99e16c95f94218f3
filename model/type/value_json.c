/* Conversion between JSON text and serialized values. Sets and maps may be given in any order; they
 * are sorted and deduplicated by modeli_collection_sort(). value_text.c defines the text that each
 * scalar accepts.
 *
 * Recursion follows the type and is bounded by its depth. The JSON reader bounds the depth of the
 * text. */
#include "model/type/kind.h"

#include <math.h>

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

/* Sets the error message for a failure such as NOMEM or LIMIT, and returns `rc`. */
static int fail(struct from_json *f, const struct model_type *type, int rc)
{
    return base_err_set(f->err, rc, "%s value: %s", model_type_traits[type->kind]->name,
                        base_err_describe(rc));
}

static bool has_upper(struct base_slice name)
{
    for (size_t i = 0; i < name.len; i++)
        if (name.data[i] >= 'A' && name.data[i] <= 'Z')
            return true;
    return false;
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
    return rc == BASE_OK ? rc : fail(f, type, rc);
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
    int rc;
    switch (token->kind) {
    case BASE_JSON_STRING:
        f->text.len = 0;
        rc = base_json_unescape(token, &f->text);
        return rc == BASE_OK ? read_scalar_text(f, type, base_buf_view(&f->text), out)
                             : fail(f, type, rc);
    case BASE_JSON_NUMBER:
        return accepts_number(f, type) ? read_scalar_text(f, type, token->text, out)
                                       : report_invalid(f, type, token->text);
    case BASE_JSON_TRUE:
    case BASE_JSON_FALSE:
        if (type->kind == MODEL_TYPE_BOOLEAN) {
            rc = base_buf_put_u8(out, token->kind == BASE_JSON_TRUE);
            return rc == BASE_OK ? rc : fail(f, type, rc);
        }
        return report_invalid(f, type, token->text);
    default:
        return report_invalid(f, type, token->text);
    }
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
    int rc = modeli_element_begin(parent, out);
    if (rc != BASE_OK)
        return fail(f, parent, rc);
    rc = read_value(f, type, token, out);
    if (rc != BASE_OK)
        return rc;
    rc = modeli_element_end(parent, type, out, at);
    return rc == BASE_E_INVALID
               ? base_err_set(f->err, rc, "an empty value is not allowed inside a %s",
                              model_type_traits[parent->kind]->name)
           : rc == BASE_OK ? rc
                           : fail(f, parent, rc);
}

/* Parses up to `count_max` array elements and stores their number in *count. */
static int read_array(struct from_json *f, const struct model_type *type, uint32_t count_max,
                      struct base_buf *out, uint32_t *count)
{
    struct base_json_token token;
    const bool is_tuple = type->kind == MODEL_TYPE_TUPLE;
    int rc;
    for (*count = 0;; ++*count) {
        rc = base_json_next(&f->reader, &token, f->err);
        if (rc != BASE_OK || token.kind == BASE_JSON_ARRAY_END)
            return rc;
        if (*count == count_max)
            return base_err_set(f->err, BASE_E_INVALID, "too many elements for %s: expected %u",
                                model_type_traits[type->kind]->name, count_max);
        if (is_tuple && token.kind == BASE_JSON_NULL) {
            rc = base_buf_put(out, "\xff\xff\xff\xff", 4);
            if (rc != BASE_OK)
                return fail(f, type, rc);
            continue;
        }
        rc = read_element(f, type, type->params[is_tuple ? *count : 0], &token, out);
        if (rc != BASE_OK)
            return base_err_wrap(f->err, rc, "element %u", *count + 1);
    }
}

/* Parses a map key from a member name, which holds the text form of a scalar or the JSON of any
 * other type. */
static int read_key(struct from_json *f, const struct model_type *map,
                    const struct base_json_token *token, struct base_buf *out)
{
    const struct model_type *type = map->params[0];
    size_t at = out->len;
    int rc = modeli_element_begin(map, out);
    f->text.len = 0;
    if (rc == BASE_OK)
        rc = base_json_unescape(token, &f->text);
    if (rc != BASE_OK)
        return fail(f, map, rc);
    rc = modeli_is_scalar(type) ? read_scalar_text(f, type, base_buf_view(&f->text), out)
                                : modeli_value_from_json(type, base_buf_view(&f->text), f->rules,
                                                         f->check, out, f->err);
    if (rc != BASE_OK)
        return rc;
    rc = modeli_element_end(map, type, out, at);
    return rc == BASE_OK ? rc : fail(f, map, rc);
}

static int read_member_value(struct from_json *f, const struct model_type *type,
                             struct base_buf *out)
{
    struct base_json_token token;
    BASE_TRY(base_json_next(&f->reader, &token, f->err));
    return read_element(f, type, type->params[1], &token, out);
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
        int rc = BASE_OK;
        if (object) {
            rc = read_key(f, type, &token, out);
            if (rc == BASE_OK)
                rc = read_member_value(f, type, out);
        } else if (token.kind == BASE_JSON_ARRAY) {
            rc = read_pair(f, type, out);
        } else {
            rc = base_err_set(f->err, BASE_E_INVALID, "a map entry must be [key, value]");
        }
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
    int rc = base_buf_put(out, "\0\0\0\0", 4);
    if (rc != BASE_OK)
        return fail(f, type, rc);
    rc = type->kind == MODEL_TYPE_MAP ? read_map(f, type, object, out, &count)
                                      : read_array(f, type, UINT32_MAX, out, &count);
    if (rc != BASE_OK)
        return rc;
    base_put_be32(out->data + start, count);
    if (type->kind == MODEL_TYPE_LIST)
        return BASE_OK;
    rc = modeli_collection_sort(type, out, start);
    return rc == BASE_OK ? rc : fail(f, type, rc);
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
            (exact || !has_upper(type->field_names[i])))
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
        f->text.len = 0;
        int rc = base_json_unescape(&token, &f->text);
        if (rc != BASE_OK)
            return fail(f, type, rc);
        modeli_format_bytes(base_buf_view(&f->text), name, sizeof name);
        uint32_t i = find_field(f, type, base_buf_view(&f->text));
        if (i == UINT32_MAX)
            return base_err_set(f->err, BASE_E_INVALID, "user type %.*s has no field '%s'",
                                BASE_SLICE_ARG(type->name), name);
        fields[i] = (struct field){values->len, 0};
        rc = base_json_next(&f->reader, &token, f->err);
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
        return fail(f, type, BASE_E_NOMEM);
    base_buf_init(&values, out->len_max);
    int rc = read_fields(f, type, &values, fields);
    for (uint32_t i = 0; rc == BASE_OK && i < type->param_count; i++) {
        rc = fields[i].len ? base_buf_put(out, values.data + fields[i].at, fields[i].len)
                           : base_buf_put(out, "\xff\xff\xff\xff", 4);
        if (rc != BASE_OK)
            fail(f, type, rc);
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
    f->text.len = 0;
    int rc = base_json_unescape(token, &f->text);
    return rc == BASE_OK ? read_document(&inner, type, base_buf_view(&f->text), out)
                         : fail(f, type, rc);
}

static int read_value(struct from_json *f, const struct model_type *type,
                      const struct base_json_token *token, struct base_buf *out)
{
    uint32_t count = 0,
             wanted = type->kind == MODEL_TYPE_TUPLE ? type->param_count : type->dimension;
    int rc;
    if (token->kind == BASE_JSON_STRING && f->rules == MODEL_JSON_OF_CQL && !f->is_embedded &&
        !modeli_is_scalar(type))
        return read_embedded_document(f, type, token, out);
    f->is_embedded = false;
    switch (type->kind) {
    case MODEL_TYPE_LIST:
    case MODEL_TYPE_SET:
    case MODEL_TYPE_MAP:
        return read_collection(f, type, token, out);
    case MODEL_TYPE_UDT:
        return read_udt(f, type, token, out);
    case MODEL_TYPE_TUPLE:
    case MODEL_TYPE_VECTOR:
        if (token->kind != BASE_JSON_ARRAY)
            return report_invalid(f, type, token->text);
        rc = read_array(f, type, wanted, out, &count);
        if (rc == BASE_OK && count != wanted)
            rc =
                base_err_set(f->err, BASE_E_INVALID, "too few elements for %s: expected %u, got %u",
                             model_type_traits[type->kind]->name, wanted, count);
        return rc;
    default:
        return read_scalar(f, type, token, out);
    }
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
    return modeli_value_from_json(type, json, rules, NULL, out, err);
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
    if (rc == BASE_E_SYNTAX || !modeli_is_scalar(type)) {
        char name[200];
        return base_err_wrap(err, rc == BASE_E_SYNTAX ? BASE_E_INVALID : rc, "%s",
                             modeli_format_type(type, name, sizeof name));
    }
    return rc;
}

/* Writing. */

static int report_corrupt(const struct model_type *type, struct base_err *err)
{
    char name[200];
    return base_err_set(err, BASE_E_CORRUPT, "corrupt value of type %s",
                        modeli_format_type(type, name, sizeof name));
}

static bool has_sql_spelling(enum modeli_json_style style)
{
    return style == MODELI_JSON_SQL || style == MODELI_JSON_LOSSLESS;
}

/* Appends a scalar, in quotes if JSON has no native representation for it. */
static int put_scalar(const struct model_type *type, struct base_slice value,
                      enum modeli_json_style style, bool quoted, struct base_buf *out)
{
    const struct modeli_kind *kind = modeli_kind_of(type);
    if (model_value_validate(type, value, NULL) != BASE_OK)
        return BASE_E_CORRUPT;
    if (kind->traits.textual)
        return base_json_put_string(out, value);
    if (modeli_is_blob(type) && value.len == 0)
        return base_buf_put_str(out, "\"0x\"");
    quoted = quoted || value.len == 0 || !(kind->traits.number || type->kind == MODEL_TYPE_BOOLEAN);
    const double real = !quoted && kind->to_real ? kind->to_real(value) : 0;
    if (!isfinite(real) && (style == MODELI_JSON_SQL || style == MODELI_JSON_RESULT))
        return base_buf_put_str(out, isnan(real) ? "null" : real > 0 ? "9e999" : "-9e999");
    quoted = quoted || (!isfinite(real) && style == MODELI_JSON_LOSSLESS);
    if (quoted)
        BASE_TRY(base_buf_put_u8(out, '"'));
    if (value.len)
        BASE_TRY(!has_sql_spelling(style) && kind->to_json ? kind->to_json(value, out)
                                                           : kind->to_text(kind, value, out));
    return quoted ? base_buf_put_u8(out, '"') : BASE_OK;
}

/* Appends a map key as a JSON string. If the key's JSON is not a string, it is wrapped in one. */
static int put_key(const struct model_type *type, struct base_slice value,
                   enum modeli_json_style style, struct base_buf *out, struct base_err *err)
{
    if (modeli_is_scalar(type))
        return put_scalar(type, value, style, true, out);
    struct base_buf json;
    base_buf_init(&json, out->len_max);
    int rc = modeli_value_put_json(type, value, style, &json, err);
    if (rc == BASE_OK)
        rc = base_json_put_string(out, base_buf_view(&json));
    base_buf_fini(&json);
    return rc;
}

/* Appends a UDT field name as a JSON string. Cassandra's style adds inner double quotes if the name
 * has upper-case letters. */
static int put_field_name(struct base_slice name, enum modeli_json_style style,
                          struct base_buf *out)
{
    if (has_sql_spelling(style) || !has_upper(name))
        return base_json_put_string(out, name);
    struct base_buf quoted;
    base_buf_init(&quoted, name.len + 3);
    int rc = base_buf_printf(&quoted, "\"%.*s\"", BASE_SLICE_ARG(name));
    if (rc == BASE_OK)
        rc = base_json_put_string(out, base_buf_view(&quoted));
    base_buf_fini(&quoted);
    return rc;
}

/* Appends element `i` of a value, with the separator and field name that precede it. */
static int put_element(const struct model_type *type, uint32_t i, struct base_slice element,
                       bool is_null, enum modeli_json_style style, struct base_buf *out,
                       struct base_err *err)
{
    const bool is_map = type->kind == MODEL_TYPE_MAP, is_key = is_map && i % 2 == 0;
    const struct model_type *inner = model_type_element(type, i);
    if (i != 0)
        BASE_TRY(base_buf_put_str(out, is_map && !is_key ? ": " : ", "));
    if (type->kind == MODEL_TYPE_UDT) {
        BASE_TRY(put_field_name(type->field_names[i], style, out));
        BASE_TRY(base_buf_put_str(out, ": "));
    }
    if (is_null)
        return modeli_result_may_be_null(type, i) ? base_buf_put_str(out, "null") : BASE_E_CORRUPT;
    return is_key ? put_key(inner, element, style, out, err)
                  : modeli_value_put_json(inner, element, style, out, err);
}

static int put_elements(const struct model_type *type, struct base_slice value,
                        enum modeli_json_style style, struct base_buf *out, struct base_err *err)
{
    const bool object = type->kind == MODEL_TYPE_MAP || type->kind == MODEL_TYPE_UDT;
    const bool fields = model_type_has_fields(type);
    struct model_elements it;
    uint32_t i = 0;
    if (!model_elements_begin(&it, type, value))
        return BASE_E_CORRUPT;
    BASE_TRY(base_buf_put_str(out, object ? "{" : "["));
    for (; it.left; i++) {
        struct base_slice element;
        bool is_null;
        if (!model_elements_next(&it, &element, &is_null))
            return BASE_E_CORRUPT;
        BASE_TRY(put_element(type, i, element, is_null, style, out, err));
    }
    for (; fields && i < type->param_count; i++)
        BASE_TRY(put_element(type, i, (struct base_slice){0}, true, style, out, err));
    if (base_reader_left(&it.reader))
        return BASE_E_CORRUPT;
    return base_buf_put_str(out, object ? "}" : "]");
}

int modeli_value_put_json(const struct model_type *type, struct base_slice value,
                          enum modeli_json_style style, struct base_buf *out, struct base_err *err)
{
    size_t start = out->len;
    int rc = modeli_is_scalar(type) ? put_scalar(type, value, style, false, out)
                                    : put_elements(type, value, style, out, err);
    if (rc == BASE_OK)
        return rc;
    out->len = start;
    return rc == BASE_E_CORRUPT
               ? report_corrupt(type, err)
               : base_err_set(err, rc, "%s value: %s", model_type_traits[type->kind]->name,
                              base_err_describe(rc));
}

int model_value_to_json(const struct model_type *type, struct base_slice value,
                        struct base_buf *out, struct base_err *err)
{
    return modeli_value_put_json(type, value, MODELI_JSON_CASSANDRA, out, err);
}
