/* Determines which values can be written as CQL literals. Shared by the property test and the fuzz
 * target that print values and parse them back. */
#ifndef TESTS_UNIT_CQL_FUNCTION_LITERAL_LIB_H
#define TESTS_UNIT_CQL_FUNCTION_LITERAL_LIB_H

#include "model/type/type.h"

/* Returns true if `value`, which must be valid, has no literal. That is the case if it contains
 * text with a NUL, or an empty value of a type other than text, ascii and blob. */
static inline bool literal_is_impossible(const struct model_type *type, struct base_slice value)
{
    struct model_elements it;
    struct base_slice element;
    bool is_null;
    if (type->kind < MODEL_TYPE_LIST)
        return type->kind == MODEL_TYPE_TEXT || type->kind == MODEL_TYPE_ASCII
                   ? value.len && memchr(value.data, 0, value.len)
                   : type->kind != MODEL_TYPE_BLOB && value.len == 0;
    if (!model_elements_begin(&it, type, value))
        return true;
    for (uint32_t i = 0; it.left; i++) {
        const bool fields = type->kind == MODEL_TYPE_TUPLE || type->kind == MODEL_TYPE_UDT;
        if (!model_elements_next(&it, &element, &is_null))
            return true;
        if (!is_null && literal_is_impossible(type->params[fields                         ? i
                                                           : type->kind == MODEL_TYPE_MAP ? i & 1
                                                                                          : 0],
                                              element))
            return true;
    }
    return false;
}

#endif
