/* Validation and normalization of the values that a client supplies for bind markers.
 *
 * model_value_validate() decides whether a value is valid for the marker's type. An invalid value
 * is scanned a second time to produce Cassandra's error message. */
#include "base/arena.h"
#include "cql/core/message.h"
#include "cql/expr/tree.h"

static bool needs_normalization(const struct model_type *type)
{
    if (type->kind == MODEL_TYPE_SET || type->kind == MODEL_TYPE_MAP ||
        type->kind == MODEL_TYPE_DURATION)
        return true;
    for (uint32_t i = 0; i < type->param_count; i++)
        if (needs_normalization(type->params[i]))
            return true;
    return false;
}

static const char *type_noun(const struct model_type *type, char text[CQLI_TYPE_TEXT_SIZE])
{
    return type->kind == MODEL_TYPE_UDT      ? "UDT"
           : type->kind == MODEL_TYPE_VECTOR ? cqli_format_type(type, text)
                                             : model_type_traits[type->kind]->name;
}

/* Reports why `bytes`, which are known to be invalid, are not a value of `type`. */
static int explain_invalid_value(const struct model_type *type, struct base_slice bytes,
                                 struct base_err *err)
{
    char text[CQLI_TYPE_TEXT_SIZE];
    struct model_elements it;
    const bool fields = model_type_has_fields(type);
    if (model_type_is_scalar(type))
        return model_scalar_report_invalid(type, bytes, err);

    /* The error of a composite value is that of its first invalid element. */
    if (!model_elements_begin(&it, type, bytes))
        return base_err_set(err, BASE_E_INVALID, "Not enough bytes to read a %s",
                            type_noun(type, text));
    for (uint32_t i = 0; it.left; i++) {
        struct base_slice element;
        bool is_null;
        if (!model_elements_next(&it, &element, &is_null))
            return fields ? base_err_set(err, BASE_E_INVALID, "Not enough bytes to read %uth %s", i,
                                         type->kind == MODEL_TYPE_UDT ? "field" : "component")
                          : base_err_set(err, BASE_E_INVALID, "Not enough bytes to read a %s",
                                         type_noun(type, text));
        if (is_null && !fields)
            return base_err_set(err, BASE_E_INVALID, "null is not supported inside collections");
        const struct model_type *inner = model_type_element(type, i);
        if (!is_null && model_value_validate(inner, element, NULL) != BASE_OK)
            return explain_invalid_value(inner, element, err);
    }

    if (base_reader_left(&it.reader))
        return fields
                   ? base_err_set(err, BASE_E_INVALID,
                                  "Invalid remaining data after end of %s value",
                                  type_noun(type, text))
                   : base_err_set(err, BASE_E_INVALID, "Unexpected extraneous bytes after %s value",
                                  type_noun(type, text));
    return model_value_validate(type, bytes, err);
}

int cqli_value_check_and_normalize(struct base_arena *arena, const struct model_type *type,
                                   struct base_slice bytes, struct base_slice *out,
                                   struct base_err *err)
{
    *out = (struct base_slice){0};
    const bool forbids_empty = model_type_traits[type->kind]->empty == MODEL_EMPTY_JSON_ONLY;
    if ((forbids_empty && bytes.len == 0) || model_value_validate(type, bytes, NULL) != BASE_OK) {
        int rc = explain_invalid_value(type, bytes, err);
        return rc == BASE_OK ? base_err_set(err, BASE_E_INVALID, "Invalid value") : rc;
    }

    if (!needs_normalization(type)) {
        *out = bytes;
        return BASE_OK;
    }

    BASE_AUTO_BUF(buf, CQLI_VALUE_LEN_MAX);
    BASE_TRY(model_value_normalize(type, bytes, &buf, err));
    if (base_arena_copy(arena, base_buf_view(&buf), out) != BASE_OK)
        return base_err_no_memory(err, NULL);
    return BASE_OK;
}
