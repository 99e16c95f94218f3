/* Blob conversion functions, such as int_as_blob and blob_as_int. */
#include "cql/core/message.h"
#include "cql/function/function.h"

static int run_as_blob(const struct cqli_expr *call, const struct cql_value *args,
                       struct cqli_eval *eval, struct cql_value *out)
{
    (void)call, (void)eval;
    *out = args[0];
    return BASE_OK;
}

/* Implements blob_as_TYPE. Fails with INVALID unless the bytes are a valid serialized value of the
 * type. */
static int run_from_blob(const struct cqli_expr *call, const struct cql_value *args,
                         struct cqli_eval *eval, struct cql_value *out)
{
    char type[CQLI_TYPE_TEXT_SIZE];
    if (args[0].state != CQL_VALUE_SET)
        return BASE_OK;

    if (model_value_validate(call->type, args[0].bytes, NULL) == BASE_OK) {
        out->state = CQL_VALUE_SET;
        return cqli_value_check_and_normalize(eval->arena, call->type, args[0].bytes, &out->bytes,
                                              eval->err);
    }

    /* The error message shows at most the first 64 bytes. */
    struct base_buf hex;
    base_buf_init_in_arena(&hex, eval->arena, 1 << 20);
    struct base_slice shown =
        base_slice(args[0].bytes.data, args[0].bytes.len < 64 ? args[0].bytes.len : 64);
    BASE_TRY(model_value_to_text(model_type_scalar(MODEL_TYPE_BLOB), shown, &hex, eval->err));
    return base_err_set(eval->err, BASE_E_INVALID,
                        "In call to function system.%s, value %.*s is not a valid binary "
                        "representation for type %s",
                        call->function->name, (int)hex.len, (const char *)hex.data,
                        cqli_format_type(call->type, type));
}

enum { FLAGS = CQLI_FN_ACCEPTS_NULLS | CQLI_FN_LEGACY_NAME };
/** `TYPE_as_blob(x)`, `blob_as_TYPE(blob)`: Converts a value to or from its bytes. TYPE is any type
 * except blob and the collections. */
#define BLOB_CONVERSIONS(type, name, id)                                                           \
    {#name "_as_blob", FLAGS, run_as_blob, MODEL_TYPE_BLOB, 1, {MODEL_TYPE_##type}, 0},            \
        {"blob_as_" #name, FLAGS, run_from_blob, MODEL_TYPE_##type, 1, {MODEL_TYPE_BLOB}, 0},
/* varchar is an alias of text. */
static const struct cqli_function functions[] = {MODEL_TYPE_NUMBERS(
    BLOB_CONVERSIONS) MODEL_TYPE_OTHERS(BLOB_CONVERSIONS) BLOB_CONVERSIONS(TEXT, varchar, 0)};
const struct cqli_signatures cqli_functions_blob = {functions, BASE_COUNT(functions)};
