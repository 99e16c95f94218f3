/* Conversion between types and Cassandra's marshal class names (Cassandra's TypeParser).
 *
 * The native protocol sends a class name for each type that has no type code. This applies to newer
 * types in older protocol versions, and to vectors in all versions:
 * "org.apache.cassandra.db.marshal.VectorType(org.apache.cassandra.db.marshal.FloatType , 3)".
 *
 * Invariants:
 *  1. Parsing a class name written here yields an equal type.
 *  2. An unknown class is not an error. It becomes a custom type with that name, whose values are
 *     opaque bytes. */
#include "base/arena.h"
#include "base/container/arena_array.h"
#include "base/hex.h"
#include "cql/core/message.h"
#include "model/type/type.h"

static const char package[] = "org.apache.cassandra.db.marshal.";
enum { FIELDS_MAX = 4096 };

/* Formatting. */

/* Appends the class name of a type nested `depth` levels deep. A nested frozen collection or UDT is
 * wrapped in FrozenType(...). */
static int put_class(struct base_buf *buf, const struct model_type *type, unsigned depth);

static void put_parameters(struct base_buf *buf, const struct model_type *type, unsigned depth)
{
    base_buf_add_str(buf, "(");
    bool is_udt = type->kind == MODEL_TYPE_UDT;
    if (is_udt) {
        base_buf_add_slice(buf, type->keyspace);
        base_buf_add_str(buf, ",");
        base_buf_record(buf, base_hex_put(buf, "", type->name));
    }

    /* Nested user types can expand exponentially, so the loop stops at the limit. */
    for (uint32_t i = 0; i < type->param_count && !buf->failure; i++) {
        if (i > 0 || is_udt)
            base_buf_add_str(buf, ",");
        if (is_udt) {
            base_buf_record(buf, base_hex_put(buf, "", type->field_names[i]));
            base_buf_add_str(buf, ":");
        }
        base_buf_record(buf, put_class(buf, type->params[i], depth + 1));
    }

    if (type->kind == MODEL_TYPE_VECTOR)
        base_buf_addf(buf, " , %u", type->dimension);
    base_buf_add_str(buf, ")");
}

static int put_class(struct base_buf *buf, const struct model_type *type, unsigned depth)
{
    bool wrapped = depth > 0 && type->frozen &&
                   (model_type_is_collection(type) || type->kind == MODEL_TYPE_UDT);
    if (type->kind == MODEL_TYPE_CUSTOM)
        return base_buf_put_slice(buf, type->name);
    if (wrapped)
        base_buf_addf(buf, "%sFrozenType(", package);
    base_buf_addf(buf, "%s%s", package, model_type_traits[type->kind]->class_name);
    if (type->param_count)
        put_parameters(buf, type, depth);
    if (wrapped)
        base_buf_add_str(buf, ")");
    return base_buf_end(buf);
}

int cql_wire_put_class(struct base_buf *buf, const struct model_type *type)
{
    return put_class(buf, type, 0);
}

/* Parsing. */

struct parser {
    struct base_arena *arena;
    struct base_reader in;
    struct base_err *err;
};

static int malformed_error(struct parser *p)
{
    return base_err_set(p->err, BASE_E_INVALID, "Malformed type class name");
}

static void skip_blanks(struct parser *p)
{
    while (p->in.next < p->in.end && *p->in.next == ' ')
        p->in.next++;
}

static bool accept_char(struct parser *p, char c)
{
    skip_blanks(p);
    if (p->in.next == p->in.end || *p->in.next != (uint8_t)c)
        return false;
    p->in.next++;
    return true;
}

/* Consumes and returns the text up to the next parenthesis, comma, colon or space. */
static struct base_slice read_word(struct parser *p)
{
    skip_blanks(p);
    const uint8_t *start = p->in.next;
    while (p->in.next < p->in.end && !memchr("(),: ", *p->in.next, 5))
        p->in.next++;
    return base_slice(start, (size_t)(p->in.next - start));
}

/* Consumes a hexadecimal word, the form of UDT and field names, and decodes it into the arena. */
static int read_hex(struct parser *p, struct base_slice *out)
{
    struct base_slice hex = read_word(p);
    uint8_t *bytes = base_arena_alloc(p->arena, hex.len / 2 + 1);
    *out = (struct base_slice){0};
    if (!bytes)
        return base_err_no_memory(p->err, "types");
    if (hex.len % 2)
        return malformed_error(p);
    for (size_t i = 0; i < hex.len; i++) {
        const int digit = base_hex_digit(hex.data[i]);
        if (digit < 0)
            return malformed_error(p);
        bytes[i / 2] = (uint8_t)(i % 2 ? bytes[i / 2] << 4 | digit : digit);
    }
    *out = base_slice(bytes, hex.len / 2);
    return BASE_OK;
}

/* Parses one type, unwrapping any FrozenType(...) and ReversedType(...) around it. */
static int parse_type(struct parser *p, unsigned depth, bool frozen, const struct model_type **out);

static int parse_dimension(struct parser *p, struct model_type *type)
{
    struct base_slice digits = accept_char(p, ',') ? read_word(p) : (struct base_slice){0};
    uint64_t dimension;
    if (digits.len > 5 || !base_parse_u64(digits, UINT32_MAX, &dimension) || dimension == 0)
        return malformed_error(p);
    type->dimension = (uint32_t)dimension;
    return BASE_OK;
}

/* Parses the parameters between the parentheses into arrays that double in size as needed. */
static int parse_parameters(struct parser *p, struct model_type *type, unsigned depth)
{
    const struct model_type **params = NULL;
    struct base_slice *names = NULL;
    size_t param_cap = 0, name_cap = 0;
    bool is_udt = type->kind == MODEL_TYPE_UDT, more = !is_udt || accept_char(p, ',');

    for (;;) {
        uint32_t n = type->param_count;
        if (base_arena_array_reserve(p->arena, (void **)&params, &param_cap, n + 1,
                                     sizeof *params) != BASE_OK ||
            base_arena_array_reserve(p->arena, (void **)&names, &name_cap, n + 1, sizeof *names) !=
                BASE_OK)
            return base_err_no_memory(p->err, "types");
        if (!more) /* tested after reserving, so that an empty list has arrays too */
            break;

        if (n == FIELDS_MAX)
            return malformed_error(p);
        if (is_udt)
            BASE_TRY(read_hex(p, &names[n]));
        if (is_udt && !accept_char(p, ':'))
            return malformed_error(p);
        BASE_TRY(parse_type(p, depth + 1, true, &params[n]));
        type->param_count++;
        more = type->kind != MODEL_TYPE_VECTOR && accept_char(p, ',');
    }

    type->params = params;
    type->field_names = is_udt ? names : NULL;
    return BASE_OK;
}

/* Parses the parenthesized parameters of a collection, tuple, vector or UDT. */
static int parse_compound(struct parser *p, enum model_type_kind kind, unsigned depth, bool frozen,
                          const struct model_type **out)
{
    struct model_type *type = base_arena_zalloc(p->arena, sizeof *type);
    if (!type)
        return base_err_no_memory(p->err, "types");
    type->kind = kind;
    type->frozen = frozen || depth > 0 || kind == MODEL_TYPE_TUPLE || kind == MODEL_TYPE_VECTOR;

    if (!accept_char(p, '('))
        return malformed_error(p);
    if (kind == MODEL_TYPE_UDT) {
        type->keyspace = read_word(p);
        BASE_TRY(accept_char(p, ',') ? read_hex(p, &type->name) : malformed_error(p));
    }

    BASE_TRY(parse_parameters(p, type, depth));
    if (kind == MODEL_TYPE_VECTOR)
        BASE_TRY(parse_dimension(p, type));

    uint32_t expected_count = kind == MODEL_TYPE_MAP ? 2 : 1;
    if (!accept_char(p, ')') ||
        (kind != MODEL_TYPE_UDT && kind != MODEL_TYPE_TUPLE && type->param_count != expected_count))
        return malformed_error(p);
    *out = type;
    return BASE_OK;
}

/* Parses an unknown class, including any parenthesized parameters, as a custom type. */
static int parse_custom(struct parser *p, const uint8_t *start, const struct model_type **out)
{
    struct model_type *type = base_arena_zalloc(p->arena, sizeof *type);
    unsigned paren_depth = 0;
    if (!type)
        return base_err_no_memory(p->err, "types");

    /* The class ends at the first comma or closing parenthesis outside its own parentheses. */
    for (; p->in.next < p->in.end; p->in.next++) {
        if (*p->in.next == '(')
            paren_depth++;
        else if (paren_depth == 0 && (*p->in.next == ',' || *p->in.next == ')'))
            break;
        else if (*p->in.next == ')')
            paren_depth--;
    }

    type->kind = MODEL_TYPE_CUSTOM;
    type->frozen = true;
    type->name = base_slice(start, (size_t)(p->in.next - start));
    *out = type;
    return type->name.len && paren_depth == 0 ? BASE_OK : malformed_error(p);
}

/* Parses the type whose unqualified class `name` has just been consumed. `start` is where the class
 * name began, for rereading an unknown one. */
static int parse_class(struct parser *p, const uint8_t *start, struct base_slice name,
                       unsigned depth, bool frozen, const struct model_type **out)
{
    for (enum model_type_kind kind = 0; kind < MODEL_TYPE_KINDS; kind++) {
        const struct model_type_traits *traits = model_type_traits[kind];
        if (!traits || !traits->class_name ||
            !base_slice_equal(name, base_slice_str(traits->class_name)))
            continue;
        *out = model_type_scalar(kind);
        return *out ? BASE_OK : parse_compound(p, kind, depth, frozen, out);
    }
    p->in.next = start;
    return parse_custom(p, start, out);
}

static int parse_type(struct parser *p, unsigned depth, bool frozen, const struct model_type **out)
{
    size_t wrappers = 0;
    if (depth > MODEL_TYPE_DEPTH_MAX)
        return base_err_set(p->err, BASE_E_INVALID,
                            "Types cannot be nested more than %d levels deep",
                            MODEL_TYPE_DEPTH_MAX);

    /* FrozenType and ReversedType only wrap another type, so a loop strips them without
     * recursion. */
    for (;; wrappers++) {
        skip_blanks(p);
        const uint8_t *start = p->in.next;
        struct base_slice name = read_word(p);
        base_slice_take_prefix(&name, package);
        bool freezes = base_slice_equal(name, BASE_SLICE_LIT("FrozenType"));
        if (!freezes && !base_slice_equal(name, BASE_SLICE_LIT("ReversedType"))) {
            BASE_TRY(parse_class(p, start, name, depth, frozen, out));
            break;
        }
        frozen = frozen || freezes;
        if (!accept_char(p, '('))
            return malformed_error(p);
    }

    for (; wrappers; wrappers--)
        if (!accept_char(p, ')'))
            return malformed_error(p);
    return BASE_OK;
}

int cqli_wire_parse_class(struct base_arena *arena, struct base_slice text, unsigned depth,
                          const struct model_type **out, struct base_err *err)
{
    struct parser p = {.arena = arena, .in = base_reader(text), .err = err};
    *out = NULL;
    int rc = parse_type(&p, depth, false, out);
    skip_blanks(&p);
    if (rc == BASE_OK && p.in.next != p.in.end)
        rc = malformed_error(&p);
    if (rc != BASE_OK)
        *out = NULL;
    return rc;
}

int cql_wire_parse_class(struct base_arena *arena, struct base_slice text,
                         const struct model_type **out, struct base_err *err)
{
    return cqli_wire_parse_class(arena, text, 0, out, err);
}
