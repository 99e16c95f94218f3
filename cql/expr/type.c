/* Type compatibility, and conversion of literals to values.
 *
 * The rules are Cassandra's (AssignmentTestable, isValueCompatibleWith). A match is exact, weak or
 * none, and an exact match wins among a function's overloads. A literal's kind is checked before
 * its text is parsed, so that the error can state which of the two was wrong. */
#include "base/arena.h"
#include "cql/core/message.h"
#include "cql/expr/expr.h"
#include "cql/expr/tree.h"

/* Types. */

bool cqli_type_same(const struct model_type *a, const struct model_type *b)
{
    if (a == b)
        return true;
    if (a->kind != b->kind || a->param_count != b->param_count || a->dimension != b->dimension ||
        !base_slice_equal(a->keyspace, b->keyspace) || !base_slice_equal(a->name, b->name))
        return false;
    for (uint32_t i = 0; i < a->param_count; i++)
        if (!cqli_type_same(a->params[i], b->params[i]))
            return false;
    return true;
}

enum cqli_match cqli_type_match(const struct model_type *to, const struct model_type *from)
{
    if (cqli_type_same(to, from))
        return CQLI_MATCH_EXACT;
    if (model_type_is_scalar(to))
        return model_scalar_is_assignable(to, from) ? CQLI_MATCH_WEAK : CQLI_MATCH_NONE;

    const bool fields = to->kind == MODEL_TYPE_TUPLE;
    if (to->kind != from->kind || to->kind == MODEL_TYPE_UDT || to->dimension != from->dimension ||
        to->param_count < from->param_count || (!fields && to->param_count != from->param_count))
        return CQLI_MATCH_NONE;

    for (uint32_t i = 0; i < from->param_count; i++) {
        /* Set elements and map keys must sort identically. For example, a set<blob> does not accept
         * elements that were sorted as int. */
        const bool ordered = to->kind == MODEL_TYPE_SET || (to->kind == MODEL_TYPE_MAP && i == 0);
        if (ordered ? !cqli_type_same(to->params[i], from->params[i])
                    : !cqli_type_match(to->params[i], from->params[i]))
            return CQLI_MATCH_NONE;
    }
    return CQLI_MATCH_WEAK;
}

const struct model_type *cqli_make_collection_type(struct base_arena *arena,
                                                   enum model_type_kind kind,
                                                   const struct model_type *const *params,
                                                   uint32_t param_count)
{
    struct model_type *type = base_arena_zalloc(arena, sizeof *type);
    const struct model_type **copy = base_arena_alloc(arena, (param_count + 1) * sizeof *copy);
    if (!type || !copy)
        return NULL;
    for (uint32_t i = 0; i < param_count; i++)
        if (!(copy[i] = model_type_freeze(arena, params[i])))
            return NULL;
    *type = (struct model_type){
        .kind = kind, .frozen = true, .param_count = param_count, .params = copy};
    return type;
}

/* Literals. */

bool cqli_term_is_literal(const struct cql_term *term)
{
    return term->kind <= CQL_TERM_BLOB;
}

/* Returns true if `text` parses as `kind`, whose values must fit in 16 bytes. Uses the caller's
 * buffer so that no allocation can fail. */
static bool can_convert(enum model_type_kind kind, struct base_slice text, uint8_t bytes[16])
{
    struct base_buf buf = {.data = bytes, .cap = 16, .len_max = 16};
    return model_scalar_from_text(model_type_scalar(kind), text, &buf) == BASE_OK;
}

/* A number's significant digits, without leading or trailing zeros, and its decimal exponent. */
struct digits {
    char text[20];
    size_t count;
    int64_t exponent;
};
/* Extracts the significant digits of `text`. Returns false if there are more than a double can
 * hold. */
static bool extract_digits(struct base_slice text, struct digits *out)
{
    int64_t exponent = 0, integer_digits = 0; /* significant digits before the decimal point */
    size_t i = text.len && text.data[0] == '-';
    bool fraction = false;
    *out = (struct digits){.count = 0};

    for (; i < text.len && (text.data[i] | 0x20) != 'e'; i++) {
        const uint8_t c = text.data[i];
        if (c == '.') {
            fraction = true;
            continue;
        }
        if (c == '0' && !out->count) {
            integer_digits -= fraction;
            continue;
        }
        integer_digits += !fraction;
        if (out->count < sizeof out->text)
            out->text[out->count++] = (char)c;
        else if (c != '0')
            return false;
    }

    bool negative = ++i < text.len && text.data[i] == '-';
    for (; i < text.len && exponent < 100000; i++)
        if (text.data[i] >= '0' && text.data[i] <= '9')
            exponent = exponent * 10 + (text.data[i] - '0');

    while (out->count && out->text[out->count - 1] == '0')
        out->count--;
    out->exponent = out->count ? integer_digits + (negative ? -exponent : exponent) : 0;
    return out->count <= 17;
}

/* Returns true if `text` is a finite number that overflows a double. */
static bool is_beyond_double(struct base_slice text)
{
    uint8_t bytes[16];
    return (text.data[text.len - 1] | 0x20) < 'a' && can_convert(MODEL_TYPE_DOUBLE, text, bytes) &&
           (bytes[0] & 0x7f) == 0x7f && (bytes[1] & 0xf0) == 0xf0;
}

/* Returns true if `text` survives a round trip: parsed as a double and printed in its shortest
 * form, it is the same number. */
static bool is_exact_double(struct base_slice text)
{
    uint8_t bytes[16];
    char shortest[40];
    struct base_buf printed = base_buf_fixed(shortest, sizeof shortest);
    struct digits a, b;
    if (!can_convert(MODEL_TYPE_DOUBLE, text, bytes))
        return false;
    if (text.len && (text.data[text.len - 1] | 0x20) >= 'a') /* NaN, Infinity */
        return true;
    if (model_value_to_text(model_type_scalar(MODEL_TYPE_DOUBLE), base_slice(bytes, 8), &printed,
                            NULL) != BASE_OK ||
        !extract_digits(text, &a) || !extract_digits(base_buf_view(&printed), &b))
        return false;
    return a.count == b.count && a.exponent == b.exponent && memcmp(a.text, b.text, a.count) == 0;
}

static enum model_type_kind preferred_integer(struct base_slice text)
{
    uint8_t bytes[16];
    if (can_convert(MODEL_TYPE_INT, text, bytes))
        return MODEL_TYPE_INT;
    return can_convert(MODEL_TYPE_BIGINT, text, bytes) ? MODEL_TYPE_BIGINT : MODEL_TYPE_VARINT;
}

const struct model_type *cqli_literal_preferred_type(const struct cql_term *term)
{
    uint8_t bytes[16];
    switch (term->kind) {
    case CQL_TERM_STRING:
        return model_type_scalar(base_ascii_valid(term->text) ? MODEL_TYPE_ASCII : MODEL_TYPE_TEXT);
    case CQL_TERM_INTEGER:
        return model_type_scalar(preferred_integer(term->text));
    case CQL_TERM_FLOAT:
        return model_type_scalar(is_exact_double(term->text) ? MODEL_TYPE_DOUBLE
                                                             : MODEL_TYPE_DECIMAL);
    case CQL_TERM_BOOLEAN:
        return model_type_scalar(MODEL_TYPE_BOOLEAN);
    case CQL_TERM_DURATION:
        return model_type_scalar(MODEL_TYPE_DURATION);
    case CQL_TERM_UUID:
        return model_type_scalar(can_convert(MODEL_TYPE_TIMEUUID, term->text, bytes)
                                     ? MODEL_TYPE_TIMEUUID
                                     : MODEL_TYPE_UUID);
    case CQL_TERM_BLOB:
        return model_type_scalar(MODEL_TYPE_BLOB);
    default:
        return NULL;
    }
}

/* Returns true if `type` accepts literals of this kind, regardless of their text. */
static bool literal_fits(const struct cql_term *term, const struct model_type *type)
{
    _Static_assert(MODEL_LITERAL_STRING == 1 << CQL_TERM_STRING &&
                       MODEL_LITERAL_BLOB == 1 << CQL_TERM_BLOB,
                   "CQL literal kinds must be in the same order as the BASE_LITERAL flags");
    return model_type_traits[type->kind]->literals & 1u << term->kind;
}

enum cqli_match cqli_literal_match(const struct cql_term *term, const struct model_type *type)
{
    if (!literal_fits(term, type))
        return CQLI_MATCH_NONE;
    const struct model_type *preferred = cqli_literal_preferred_type(term);
    return preferred && preferred->kind == type->kind ? CQLI_MATCH_EXACT : CQLI_MATCH_WEAK;
}

static const char *kind_name(enum cql_term_kind kind)
{
    static const char *const names[] = {"STRING",   "INTEGER", "FLOAT", "BOOLEAN",
                                        "DURATION", "UUID",    "HEX"};
    BASE_ASSERT(kind <= CQL_TERM_BLOB);
    return names[kind];
}

/* Reports, with Cassandra's message, a literal that does not parse as its type. */
static int invalid_literal_error(struct cqli_prepare *p, enum model_type_kind kind,
                                 struct base_slice text)
{
    const char *form = model_type_traits[kind]->parse_error_format;
    if (kind == MODEL_TYPE_BLOB && text.len > 2) /* skip the 0x */
        text = base_slice(text.data + 2, text.len - 2);
    int len = text.len > 200 ? 200 : (int)text.len;
#pragma GCC diagnostic push
#pragma GCC diagnostic ignored "-Wformat-nonliteral"
    return base_err_set(p->err, BASE_E_INVALID, form ? form : "Invalid constant '%.*s'", len,
                        (const char *)text.data);
#pragma GCC diagnostic pop
}

int cqli_literal_prepare(struct cqli_prepare *p, const struct cql_term *term,
                         const struct cqli_receiver *receiver, struct cql_value *out)
{
    const enum model_type_kind kind = receiver->type->kind;
    char type[CQLI_TYPE_TEXT_SIZE];
    *out = (struct cql_value){0};

    if (term->kind == CQL_TERM_FLOAT && kind != MODEL_TYPE_DECIMAL && is_beyond_double(term->text))
        /* as in Cassandra, which also rejects it for decimals */
        return base_err_set(p->err, BASE_E_SYNTAX, "the number %.*s is too large",
                            term->text.len > 200 ? 200 : (int)term->text.len,
                            (const char *)term->text.data);
    if (!literal_fits(term, receiver->type))
        return base_err_set(p->err, BASE_E_INVALID,
                            "Invalid %s constant (%.*s) for \"%.*s\" of type %s",
                            kind_name(term->kind), term->text.len > 200 ? 200 : (int)term->text.len,
                            (const char *)term->text.data, BASE_SLICE_ARG(receiver->name),
                            cqli_format_type(receiver->type, type));

    struct base_buf buf;
    base_buf_init(&buf, CQLI_VALUE_LEN_MAX);
    int rc = model_scalar_from_text(receiver->type, term->text, &buf);
    if (rc == BASE_OK)
        rc = base_arena_copy(p->arena, base_buf_view(&buf), &out->bytes);
    base_buf_fini(&buf);

    if (rc == BASE_E_INVALID)
        return invalid_literal_error(p, kind, term->text);
    if (rc == BASE_E_LIMIT)
        return base_err_set(p->err, BASE_E_INVALID, "the number for \"%.*s\" has too many digits",
                            BASE_SLICE_ARG(receiver->name));
    return rc == BASE_OK ? rc : cqli_prepare_no_memory(p);
}
