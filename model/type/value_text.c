/* Conversion between values and text.
 *
 * The SQL interface is lenient (2026-1-2, 10:00, 1e2 for an integer), because SQL users do not
 * expect values to be rejected. CQL accepts what Cassandra's fromString accepts, as Cassandra
 * applications expect. Printing produces a single form, the CQL literal, which parses back to the
 * same bytes: decimals keep their scale, and floats other than NaN keep their bits. A string is
 * printed unquoted at the top level and with CQL quoting inside a collection. */
#include "model/type/kind.h"

/* From text. */

int modeli_scalar_from_text(const struct model_type *type, struct base_slice text,
                            struct base_buf *out)
{
    const struct modeli_kind *kind = modeli_kind_of(type);
    BASE_ASSERT(modeli_is_scalar(type));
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

static int read_text(const struct model_type *type, struct base_slice text, struct base_buf *out);

/* Appends a field's text without the backslashes that escape colons and @. */
static int unescape_field(struct base_slice text, struct base_buf *out)
{
    for (size_t i = 0; i < text.len; i++) {
        const bool is_escape = text.data[i] == '\\' && i + 1 < text.len &&
                               (text.data[i + 1] == ':' || text.data[i + 1] == '@');
        i += is_escape;
        BASE_TRY(base_buf_put_u8(out, text.data[i]));
    }
    return BASE_OK;
}

/* Parses one field of `tuple`, where @ means null, and appends it with its length. */
static int read_field(const struct model_type *tuple, const struct model_type *type,
                      struct base_slice text, struct base_buf *out)
{
    struct base_buf plain, value;
    if (base_slice_equal(text, BASE_SLICE_LIT("@")))
        return model_element_put(tuple, type, (struct base_slice){0}, true, out);
    if (!modeli_is_scalar(type) && type->kind != MODEL_TYPE_TUPLE)
        return BASE_E_INVALID;
    base_buf_init(&plain, text.len + 2);
    base_buf_init(&value, out->len_max);
    int rc = modeli_is_blob(type) ? base_buf_put(&plain, "0x", 2) : BASE_OK;
    if (rc == BASE_OK)
        rc = unescape_field(text, &plain);
    if (rc == BASE_OK)
        rc = read_text(type, base_buf_view(&plain), &value);
    if (rc == BASE_OK)
        rc = model_element_put(tuple, type, base_buf_view(&value), false, out);
    base_buf_fini(&plain);
    base_buf_fini(&value);
    return rc;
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

static int read_text(const struct model_type *type, struct base_slice text, struct base_buf *out)
{
    return type->kind == MODEL_TYPE_TUPLE ? read_tuple(type, text, out)
                                          : scalar_from_cql(type, text, out);
}

int model_scalar_from_text(const struct model_type *type, struct base_slice text,
                           struct base_buf *out)
{
    size_t start = out->len;
    int rc = read_text(type, text, out);
    if (rc != BASE_OK)
        out->len = start;
    return rc;
}

/* To text. */

int modeli_scalar_to_text(const struct model_type *type, struct base_slice value,
                          struct base_buf *out)
{
    const struct modeli_kind *kind = modeli_kind_of(type);
    if (model_value_validate(type, value, NULL) != BASE_OK)
        return BASE_E_CORRUPT;
    return value.len ? kind->to_text(kind, value, out) : BASE_OK;
}

/* Appends a scalar as a CQL literal. `is_top_level` means that it is not inside another value, and
 * so gets no quotes. */
static int put_scalar(const struct model_type *type, struct base_slice value, bool is_top_level,
                      struct base_buf *out)
{
    if (modeli_is_blob(type) && value.len == 0)
        return base_buf_put_str(out, "0x");
    if (is_top_level ||
        (value.len && !(model_type_traits[type->kind]->literals & MODEL_LITERAL_STRING)))
        return modeli_scalar_to_text(type, value, out);
    if (!model_type_traits[type->kind]->textual) {
        int rc = base_buf_put_str(out, "'");
        if (rc == BASE_OK)
            rc = modeli_scalar_to_text(type, value, out);
        return rc == BASE_OK ? base_buf_put_str(out, "'") : rc;
    }
    if (model_value_validate(type, value, NULL) != BASE_OK)
        return BASE_E_CORRUPT;
    BASE_TRY(base_buf_put_str(out, "'"));
    int rc = BASE_OK;
    while (rc == BASE_OK && value.len) {
        const uint8_t *quote = memchr(value.data, '\'', value.len);
        size_t n = quote ? (size_t)(quote - value.data) + 1 : value.len;
        rc = base_buf_put(out, value.data, n);
        if (rc == BASE_OK && quote)
            rc = base_buf_put_str(out, "'");
        value.data += n;
        value.len -= n;
    }
    return rc == BASE_OK ? base_buf_put_str(out, "'") : rc;
}

static int put_value(const struct model_type *type, struct base_slice value, bool is_top_level,
                     struct base_buf *out);

/* Appends element `i` of a value, with the separator and field name that precede it. */
static int put_element(const struct model_type *type, uint32_t i, struct base_slice element,
                       bool is_null, struct base_buf *out)
{
    const bool is_map = type->kind == MODEL_TYPE_MAP;
    if (i != 0)
        BASE_TRY(base_buf_put_str(out, is_map && i % 2 ? ": " : ", "));
    if (type->kind == MODEL_TYPE_UDT) {
        BASE_TRY(modeli_put_identifier(out, type->field_names[i]));
        BASE_TRY(base_buf_put_str(out, ": "));
    }
    if (is_null)
        return modeli_result_may_be_null(type, i) ? base_buf_put_str(out, "null") : BASE_E_CORRUPT;
    return put_value(model_type_element(type, i), element, false, out);
}

static int put_elements(const struct model_type *type, struct base_slice value,
                        struct base_buf *out)
{
    const bool fields = model_type_has_fields(type);
    const char *brackets = type->kind == MODEL_TYPE_LIST || type->kind == MODEL_TYPE_VECTOR ? "[]"
                           : type->kind == MODEL_TYPE_TUPLE                                 ? "()"
                                                                                            : "{}";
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
        BASE_TRY(put_element(type, i, element, is_null, out));
    }
    for (; fields && i < type->param_count; i++)
        BASE_TRY(put_element(type, i, (struct base_slice){0}, true, out));
    if (base_reader_left(&it.reader))
        return BASE_E_CORRUPT;
    return base_buf_put(out, brackets + 1, 1);
}

static int put_value(const struct model_type *type, struct base_slice value, bool is_top_level,
                     struct base_buf *out)
{
    return modeli_is_scalar(type) ? put_scalar(type, value, is_top_level, out)
                                  : put_elements(type, value, out);
}

int model_value_to_text(const struct model_type *type, struct base_slice value,
                        struct base_buf *out, struct base_err *err)
{
    char name[200];
    size_t start = out->len;
    int rc = put_value(type, value, true, out);
    if (rc == BASE_OK)
        return rc;
    out->len = start;
    if (rc == BASE_E_CORRUPT)
        return base_err_set(err, rc, "corrupt value of type %s",
                            modeli_format_type(type, name, sizeof name));
    return base_err_set(err, rc, "%s value: %s", model_type_traits[type->kind]->name,
                        base_err_describe(rc));
}
