/* A recursive descent parser for CQL's type syntax. The input is untrusted, and its depth is
 * bounded by MODEL_TYPE_DEPTH_MAX. Freezing follows Cassandra (CQL3Type.Raw): frozen<> and tuples
 * freeze everything inside them, and the elements of a collection must be frozen. */
#include "base/arena.h"
#include "base/container/arena_array.h"
#include "model/type/kind.h"

#define PARAMS_MAX 65535

struct parser {
    struct base_arena *arena;
    const struct model_type_resolver *resolver;
    struct base_err *err;
    struct base_slice text;
    size_t at; /* offset in `text` of the next character */
    unsigned depth;
};

/* Reports a syntax error at the current position and returns SYNTAX. */
static int report_syntax_error(struct parser *p, const char *expected)
{
    char text[200];
    return base_err_set(p->err, BASE_E_SYNTAX, "invalid type %s: expected %s at character %zu",
                        modeli_format_bytes(p->text, text, sizeof text), expected, p->at + 1);
}

static int no_memory(struct parser *p)
{
    return base_err_no_memory(p->err, "type");
}

static void skip_whitespace(struct parser *p)
{
    while (p->at < p->text.len && strchr(" \t\r\n", p->text.data[p->at]) && p->text.data[p->at])
        p->at++;
}

static bool accept_char(struct parser *p, uint8_t c)
{
    skip_whitespace(p);
    if (p->at >= p->text.len || p->text.data[p->at] != c)
        return false;
    p->at++;
    return true;
}

/* Parses an identifier, and folds it to lower case unless it is quoted. */
static int parse_identifier(struct parser *p, struct base_slice *out, bool *quoted)
{
    skip_whitespace(p);
    size_t start = p->at;
    *quoted = accept_char(p, '"');

    uint8_t *name = base_arena_alloc_aligned(p->arena, p->text.len - start + 1, 1);
    size_t len = 0;
    if (!name)
        return no_memory(p);

    if (*quoted) {
        for (;;) {
            if (p->at >= p->text.len)
                return report_syntax_error(p, "a closing '\"'");
            uint8_t c = p->text.data[p->at++];
            if (c == '"' && (p->at >= p->text.len || p->text.data[p->at] != '"'))
                break;
            p->at += c == '"';
            name[len++] = c;
        }
    } else {
        for (; p->at < p->text.len && modeli_is_identifier_char(p->text.data[p->at]); p->at++) {
            uint8_t c = p->text.data[p->at];
            name[len++] = base_to_lower(c);
        }
    }

    if (len == 0)
        return report_syntax_error(p, "a type's name");
    *out = base_slice(name, len);
    return BASE_OK;
}

static int parse_type(struct parser *p, const struct model_type **out);

static const struct model_type *scalar_by_name(struct base_slice name)
{
    if (base_slice_equal(name, BASE_SLICE_LIT("varchar")))
        return model_type_scalar(MODEL_TYPE_TEXT);
    for (enum model_type_kind kind = 0; kind < MODEL_TYPE_LIST; kind++) {
        const struct model_type *type = model_type_scalar(kind);
        if (type && base_slice_equal(name, base_slice_str(model_type_traits[kind]->name)))
            return type;
    }
    return NULL;
}

/* Creates a parameterized type in the arena. A tuple or vector freezes its parameters. */
static int make_type(struct parser *p, enum model_type_kind kind,
                     const struct model_type *const *params, uint32_t count,
                     const struct model_type **out)
{
    struct model_type *type = base_arena_zalloc(p->arena, sizeof *type);
    const struct model_type **own = base_arena_alloc(p->arena, count * sizeof *own);
    if (!type || !own)
        return no_memory(p);
    type->kind = kind;
    type->frozen = kind == MODEL_TYPE_TUPLE || kind == MODEL_TYPE_VECTOR;
    type->param_count = count;
    type->params = own;
    for (uint32_t i = 0; i < count; i++) {
        own[i] = type->frozen ? model_type_freeze(p->arena, params[i]) : params[i];
        if (!own[i])
            return no_memory(p);
    }
    *out = type;
    return BASE_OK;
}

static int parse_dimension(struct parser *p, uint32_t *out)
{
    skip_whitespace(p);
    uint32_t v = 0;
    size_t start = p->at;
    for (; p->at < p->text.len && base_is_digit(p->text.data[p->at]) &&
           v <= MODEL_VECTOR_DIMENSION_MAX;
         p->at++)
        v = v * 10 + (uint32_t)(p->text.data[p->at] - '0');
    if (p->at == start)
        return report_syntax_error(p, "the vector dimension");
    if (v == 0 || v > MODEL_VECTOR_DIMENSION_MAX)
        return base_err_set(p->err, BASE_E_INVALID, "a vector must have 1 to %d dimensions",
                            MODEL_VECTOR_DIMENSION_MAX);
    *out = v;
    return BASE_OK;
}

/* This function, parse_tuple(), parse_collection() and frozen() each parse what follows the opening
 * "<", including the closing ">". */
static int parse_vector(struct parser *p, const struct model_type **out)
{
    const struct model_type *element;
    uint32_t dimension = 0;
    BASE_TRY(parse_type(p, &element));
    if (!accept_char(p, ','))
        return report_syntax_error(p, "','");
    BASE_TRY(parse_dimension(p, &dimension));
    if (!accept_char(p, '>'))
        return report_syntax_error(p, "'>'");
    if (element->kind == MODEL_TYPE_COUNTER)
        return base_err_set(p->err, BASE_E_INVALID, "counters are not allowed inside vectors");
    BASE_TRY(make_type(p, MODEL_TYPE_VECTOR, &element, 1, out));
    /* newly created, not yet shared */
    ((struct model_type *)(uintptr_t)*out)->dimension = dimension;
    return BASE_OK;
}

static int parse_tuple(struct parser *p, const struct model_type **out)
{
    const struct model_type **params = NULL;
    uint32_t count = 0;
    size_t cap = 0;
    do {
        if (base_arena_array_reserve(p->arena, (void **)&params, &cap, count + 1, sizeof *params) !=
            BASE_OK)
            return no_memory(p);
        BASE_TRY(parse_type(p, &params[count]));
        if (params[count]->kind == MODEL_TYPE_COUNTER)
            return base_err_set(p->err, BASE_E_INVALID, "counters are not allowed inside tuples");
        if (++count > PARAMS_MAX)
            return base_err_set(p->err, BASE_E_LIMIT, "a tuple can have at most %d fields",
                                PARAMS_MAX);
    } while (accept_char(p, ','));
    return accept_char(p, '>') ? make_type(p, MODEL_TYPE_TUPLE, params, count, out)
                               : report_syntax_error(p, "',' or '>'");
}

static int parse_collection(struct parser *p, enum model_type_kind kind,
                            const struct model_type **out)
{
    const struct model_type *params[2];
    uint32_t count = kind == MODEL_TYPE_MAP ? 2 : 1;
    for (uint32_t i = 0; i < count; i++) {
        if (i && !accept_char(p, ','))
            return report_syntax_error(p, "','");
        BASE_TRY(parse_type(p, &params[i]));
    }
    if (!accept_char(p, '>'))
        return report_syntax_error(p, "'>'");
    if (kind != MODEL_TYPE_LIST && params[0]->kind == MODEL_TYPE_DURATION)
        return base_err_set(p->err, BASE_E_INVALID, "durations are not allowed %s",
                            kind == MODEL_TYPE_SET ? "inside sets" : "as map keys");
    return make_type(p, kind, params, count, out);
}

/* Checks that the element types of a collection are neither counters nor multi-cell. This must wait
 * until enclosing types have had the opportunity to freeze them. */
static int check_nesting(struct parser *p, const struct model_type *type)
{
    char text[200];
    for (uint32_t i = 0; model_type_is_collection(type) && i < type->param_count; i++) {
        const struct model_type *element = type->params[i];
        if (element->kind == MODEL_TYPE_COUNTER)
            return base_err_set(p->err, BASE_E_INVALID,
                                "counters are not allowed inside collections");
        if (model_type_is_multicell(element))
            return base_err_set(p->err, BASE_E_INVALID,
                                "non-frozen %s are not allowed inside collections: use frozen<%s>",
                                element->kind == MODEL_TYPE_UDT ? "UDTs" : "collections",
                                modeli_format_type(element, text, sizeof text));
    }
    return BASE_OK;
}

static int frozen(struct parser *p, const struct model_type **out)
{
    const struct model_type *inner;
    char text[200];
    BASE_TRY(parse_type(p, &inner));
    if (!accept_char(p, '>'))
        return report_syntax_error(p, "'>'");
    if (model_type_is_scalar(inner))
        return base_err_set(
            p->err, BASE_E_SYNTAX,
            "frozen<> is only allowed on collections, tuples, and user-defined types (got %s)",
            modeli_format_type(inner, text, sizeof text));
    *out = model_type_freeze(p->arena, inner);
    return *out ? check_nesting(p, *out) : no_memory(p);
}

/* Looks up a user-defined type with the resolver. Returns NOTFOUND if there is none. */
static int resolve_user_type(struct parser *p, struct base_slice keyspace, struct base_slice name,
                             const struct model_type **out)
{
    *out = p->resolver ? p->resolver->find(p->resolver->ctx, keyspace, name) : NULL;
    if (*out)
        return BASE_OK;
    return base_err_set(p->err, BASE_E_NOTFOUND, "unknown type %.*s%s%.*s",
                        BASE_SLICE_ARG(keyspace), keyspace.len ? "." : "", BASE_SLICE_ARG(name));
}

/* Parses a type. Only parse_type() calls this, after checking the depth. */
static int parse_one(struct parser *p, const struct model_type **out)
{
    struct base_slice name, keyspace = {0};
    bool quoted;
    if (accept_char(p, '\''))
        return base_err_set(p->err, BASE_E_INVALID,
                            "custom types (a Java class in quotes) are not supported");

    BASE_TRY(parse_identifier(p, &name, &quoted));
    if (accept_char(p, '.')) {
        keyspace = name;
        BASE_TRY(parse_identifier(p, &name, &quoted));
        return resolve_user_type(p, keyspace, name, out);
    }

    if (!quoted && accept_char(p, '<')) {
        if (base_slice_equal(name, BASE_SLICE_LIT("frozen")))
            return frozen(p, out);
        if (base_slice_equal(name, BASE_SLICE_LIT("tuple")))
            return parse_tuple(p, out);
        if (base_slice_equal(name, BASE_SLICE_LIT("vector")))
            return parse_vector(p, out);
        /* The kinds of list, map and set are consecutive. */
        for (enum model_type_kind kind = MODEL_TYPE_LIST; kind <= MODEL_TYPE_SET; kind++)
            if (base_slice_equal(name, base_slice_str(model_type_traits[kind]->name)))
                return parse_collection(p, kind, out);
        return base_err_set(p->err, BASE_E_SYNTAX, "type %.*s does not accept parameters",
                            BASE_SLICE_ARG(name));
    }

    *out = quoted ? NULL : scalar_by_name(name);
    return *out ? BASE_OK : resolve_user_type(p, keyspace, name, out);
}

static int parse_type(struct parser *p, const struct model_type **out)
{
    if (++p->depth > MODEL_TYPE_DEPTH_MAX)
        return base_err_set(p->err, BASE_E_LIMIT, "types cannot be nested more than %d levels deep",
                            MODEL_TYPE_DEPTH_MAX);
    int rc = parse_one(p, out);
    p->depth--;
    return rc;
}

static unsigned depth_of(const struct model_type *type)
{
    unsigned deepest = 0;
    for (uint32_t i = 0; i < type->param_count; i++) {
        unsigned depth = depth_of(type->params[i]);
        deepest = depth > deepest ? depth : deepest;
    }
    return deepest + 1;
}

/* Checks at every level that no multi-cell type is directly inside a collection. */
static int check_all_nesting(struct parser *p, const struct model_type *type)
{
    BASE_TRY(check_nesting(p, type));
    for (uint32_t i = 0; i < type->param_count; i++)
        BASE_TRY(check_all_nesting(p, type->params[i]));
    return BASE_OK;
}

int model_type_parse(struct base_arena *arena, struct base_slice text,
                     const struct model_type_resolver *resolver, const struct model_type **out,
                     struct base_err *err)
{
    struct parser p = {.arena = arena, .resolver = resolver, .err = err, .text = text};
    const struct model_type *type;
    *out = NULL;
    BASE_TRY(parse_type(&p, &type));
    skip_whitespace(&p);
    if (p.at < text.len)
        return report_syntax_error(&p, "end of input");
    if (depth_of(type) > MODEL_TYPE_DEPTH_MAX) /* resolved UDTs add their own depth */
        return base_err_set(err, BASE_E_LIMIT, "types cannot be nested more than %d levels deep",
                            MODEL_TYPE_DEPTH_MAX);
    BASE_TRY(check_all_nesting(&p, type));
    *out = type;
    return BASE_OK;
}
