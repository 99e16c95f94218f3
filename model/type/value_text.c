/* Conversion between values and text, and printing as JSON.
 *
 * The SQL interface is lenient (2026-1-2, 10:00, 1e2 for an integer), because SQL users do not
 * expect values to be rejected. CQL accepts what Cassandra's fromString accepts, as Cassandra
 * applications expect. Text is printed in a single form, the CQL literal, which parses back to the
 * same bytes: decimals keep their scale, and floats other than NaN keep their bits. A string is
 * printed unquoted at the top level and with CQL quoting inside a collection. */
#include "model/type/kind.h"

#include <math.h>

/* From text. */

int modeli_scalar_from_text(const struct model_type *type, struct base_slice text,
                            struct base_buf *out)
{
    const struct modeli_kind *kind = modeli_kind_of(type);
    BASE_ASSERT(model_type_is_scalar(type));
    if (kind->traits.empty != MODEL_EMPTY_STRING) {
        text = modeli_trim(text);
        if (text.len == 0)
            return BASE_E_INVALID;
    }
    return kind->from_text(kind, text, out);
}

/* Parses a scalar by Cassandra's rules. For most types, empty text is CQL's empty value. */
static int scalar_from_cql(const struct model_type *type, struct base_slice text,
                           struct base_buf *out)
{
    const struct modeli_kind *kind = modeli_kind_of(type);
    if (text.len == 0 && !kind->parses_empty_text && kind->traits.empty != MODEL_EMPTY_INVALID)
        return BASE_OK;
    if (kind->from_cql)
        return kind->from_cql(kind, text, out);
    if (!kind->traits.textual &&
        (text.len == 0 || text.data[0] <= ' ' || text.data[text.len - 1] <= ' '))
        return BASE_E_INVALID;
    return kind->from_text(kind, text, out);
}

/* Tuples. */

/* Parses one field of `tuple`, where @ means null, and appends it with its length. */
static int read_field(const struct model_type *tuple, const struct model_type *type,
                      struct base_slice text, struct base_buf *out)
{
    if (base_slice_equal(text, BASE_SLICE_LIT("@")))
        return model_element_put(tuple, type, (struct base_slice){0}, true, out);
    if (!model_type_is_scalar(type) && type->kind != MODEL_TYPE_TUPLE)
        return BASE_E_INVALID;

    BASE_AUTO_BUF(plain, text.len + 2);
    BASE_AUTO_BUF(value, out->len_max);
    if (modeli_is_blob(type))
        base_buf_add_str(&plain, "0x");
    /* Remove the backslashes that escape colons and @. */
    for (size_t i = 0; i < text.len; i++) {
        const bool is_escape = text.data[i] == '\\' && i + 1 < text.len &&
                               (text.data[i + 1] == ':' || text.data[i + 1] == '@');
        i += is_escape;
        base_buf_add_u8(&plain, text.data[i]);
    }

    BASE_TRY(base_buf_end(&plain));
    BASE_TRY(model_scalar_from_text(type, base_buf_view(&plain), &value));
    return model_element_put(tuple, type, base_buf_view(&value), false, out);
}

/* Parses colon-separated tuple fields. Trailing fields missing from the text are omitted from the
 * value. */
static int read_tuple(const struct model_type *type, struct base_slice text, struct base_buf *out)
{
    size_t start = 0, field = 0;
    for (size_t i = 0; text.len && i <= text.len; i++) {
        if (i < text.len && (text.data[i] != ':' || (i && text.data[i - 1] == '\\')))
            continue;
        if (field == type->param_count)
            return BASE_E_INVALID;
        BASE_TRY(
            read_field(type, type->params[field++], base_slice(text.data + start, i - start), out));
        start = i + 1;
    }
    return BASE_OK;
}

int model_scalar_from_text(const struct model_type *type, struct base_slice text,
                           struct base_buf *out)
{
    size_t start = out->len;
    int rc;
    if (type->kind == MODEL_TYPE_TUPLE)
        rc = read_tuple(type, text, out);
    else
        rc = scalar_from_cql(type, text, out);
    if (rc != BASE_OK)
        out->len = start;
    return rc;
}

/* To text and JSON. */

int modeli_scalar_to_text(const struct model_type *type, struct base_slice value,
                          struct base_buf *out)
{
    const struct modeli_kind *kind = modeli_kind_of(type);
    if (model_value_validate(type, value, NULL) != BASE_OK)
        return BASE_E_CORRUPT;
    return value.len ? kind->to_text(value, out) : BASE_OK;
}

/* Appends a scalar as a CQL literal. `is_top_level` means that it is not inside another value, and
 * so gets no quotes. */
static int put_literal(const struct model_type *type, struct base_slice value, bool is_top_level,
                       struct base_buf *out)
{
    if (modeli_is_blob(type) && value.len == 0)
        return base_buf_put_str(out, "0x");
    if (is_top_level ||
        (value.len && !(model_type_traits[type->kind]->literals & MODEL_LITERAL_STRING)))
        return modeli_scalar_to_text(type, value, out);
    if (model_type_is_textual(type))
        return model_value_validate(type, value, NULL) == BASE_OK
                   ? model_put_in_quotes(out, '\'', value)
                   : BASE_E_CORRUPT;
    BASE_TRY(base_buf_put_u8(out, '\''));
    BASE_TRY(modeli_scalar_to_text(type, value, out));
    return base_buf_put_u8(out, '\'');
}

static bool has_sql_spelling(enum modeli_style style)
{
    return style == MODELI_JSON_SQL || style == MODELI_JSON_LOSSLESS;
}

/* Appends a scalar, in quotes if JSON has no native representation for it. */
static int put_json_scalar(const struct model_type *type, struct base_slice value,
                           enum modeli_style style, bool quoted, struct base_buf *out)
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
                                                           : kind->to_text(value, out));
    return quoted ? base_buf_put_u8(out, '"') : BASE_OK;
}

static int put_elements(const struct model_type *type, struct base_slice value,
                        enum modeli_style style, struct base_buf *out);

/* Appends a map key as a JSON string. If the key's JSON is not a string, it is wrapped in one. */
static int put_key(const struct model_type *type, struct base_slice value, enum modeli_style style,
                   struct base_buf *out)
{
    if (model_type_is_scalar(type))
        return put_json_scalar(type, value, style, true, out);
    BASE_AUTO_BUF(json, out->len_max);
    BASE_TRY(put_elements(type, value, style, &json));
    return base_json_put_string(out, base_buf_view(&json));
}

int model_put_json_name(struct base_slice name, struct base_buf *out)
{
    if (!modeli_has_upper(name))
        return base_json_put_string(out, name);
    BASE_AUTO_BUF(quoted, name.len + 3);
    BASE_TRY(base_buf_printf(&quoted, "\"%.*s\"", BASE_SLICE_ARG(name)));
    return base_json_put_string(out, base_buf_view(&quoted));
}

/* Returns true if element `i` of a value in a result may be null. Stored collections have no null
 * elements, but selectors such as ttl(a_set) and [a, b] produce them. */
static bool may_be_null(const struct model_type *type, uint32_t i)
{
    return model_type_has_fields(type) || type->kind == MODEL_TYPE_LIST ||
           (type->kind == MODEL_TYPE_MAP && i % 2 == 1);
}

/* Appends element `i` of a value, with the separator and field name that precede it. */
static int put_element(const struct model_type *type, uint32_t i, struct base_slice element,
                       bool is_null, enum modeli_style style, struct base_buf *out)
{
    const bool is_map = type->kind == MODEL_TYPE_MAP, is_key = is_map && i % 2 == 0;
    const struct model_type *inner = model_type_element(type, i);

    if (i != 0)
        BASE_TRY(base_buf_put_str(out, is_map && !is_key ? ": " : ", "));
    if (type->kind == MODEL_TYPE_UDT) {
        if (style == MODELI_CQL_LITERAL)
            BASE_TRY(modeli_put_identifier(out, type->field_names[i]));
        else if (has_sql_spelling(style))
            BASE_TRY(base_json_put_string(out, type->field_names[i]));
        else
            BASE_TRY(model_put_json_name(type->field_names[i], out));
        BASE_TRY(base_buf_put_str(out, ": "));
    }

    if (is_null)
        return may_be_null(type, i) ? base_buf_put_str(out, "null") : BASE_E_CORRUPT;
    if (is_key && style != MODELI_CQL_LITERAL)
        return put_key(inner, element, style, out);
    if (!model_type_is_scalar(inner))
        return put_elements(inner, element, style, out);
    return style == MODELI_CQL_LITERAL ? put_literal(inner, element, false, out)
                                       : put_json_scalar(inner, element, style, false, out);
}

static int put_elements(const struct model_type *type, struct base_slice value,
                        enum modeli_style style, struct base_buf *out)
{
    const char *brackets =
        type->kind == MODEL_TYPE_MAP || type->kind == MODEL_TYPE_UDT ? "{}" : "[]";
    if (style == MODELI_CQL_LITERAL && type->kind == MODEL_TYPE_SET)
        brackets = "{}";
    if (style == MODELI_CQL_LITERAL && type->kind == MODEL_TYPE_TUPLE)
        brackets = "()";

    const bool fields = model_type_has_fields(type);
    struct model_elements it;
    uint32_t i = 0;
    if (!model_elements_begin(&it, type, value))
        return BASE_E_CORRUPT;

    BASE_TRY(base_buf_put(out, brackets, 1));
    for (; it.left; i++) {
        struct base_slice element;
        bool is_null;
        if (!model_elements_next(&it, &element, &is_null))
            return BASE_E_CORRUPT;
        BASE_TRY(put_element(type, i, element, is_null, style, out));
    }

    for (; fields && i < type->param_count; i++)
        BASE_TRY(put_element(type, i, (struct base_slice){0}, true, style, out));
    if (base_reader_left(&it.reader))
        return BASE_E_CORRUPT;
    return base_buf_put(out, brackets + 1, 1);
}

int modeli_value_print(const struct model_type *type, struct base_slice value,
                       enum modeli_style style, struct base_buf *out, struct base_err *err)
{
    size_t start = out->len;
    int rc;
    if (!model_type_is_scalar(type))
        rc = put_elements(type, value, style, out);
    else if (style == MODELI_CQL_LITERAL)
        rc = put_literal(type, value, true, out);
    else
        rc = put_json_scalar(type, value, style, false, out);
    if (rc != BASE_OK)
        out->len = start;
    return modeli_explain(type, rc, err);
}

int model_value_to_text(const struct model_type *type, struct base_slice value,
                        struct base_buf *out, struct base_err *err)
{
    return modeli_value_print(type, value, MODELI_CQL_LITERAL, out, err);
}

int model_value_to_literal(const struct model_type *type, struct base_slice value,
                           struct base_buf *out)
{
    return model_type_is_scalar(type) ? put_literal(type, value, false, out)
                                      : put_elements(type, value, MODELI_CQL_LITERAL, out);
}

int model_value_to_json(const struct model_type *type, struct base_slice value,
                        struct base_buf *out, struct base_err *err)
{
    return modeli_value_print(type, value, MODELI_JSON_CASSANDRA, out, err);
}
