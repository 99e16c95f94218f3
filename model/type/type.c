/* The table of type descriptors; printing, comparing, copying and freezing types; and type
 * compatibility. type_parse.c parses CQL's type syntax.
 *
 * Types are immutable. A type created here points only into its own arena and to static scalars. */
#include "base/arena.h"
#include "model/type/kind.h"

#include <stdio.h>

/* The descriptor table. */

/* Traits of the parameterized types, whose values are processed element by element. */
#define COMPOUND .empty = BASE_EMPTY_INVALID, .inexact = true, .sql = BASE_SQL_JSON
static const struct basei_kind
    list = {.traits = {.name = "list", .class_name = "ListType", COMPOUND},
            .accepts = "a JSON array"},
    set = {.traits = {.name = "set", .class_name = "SetType", COMPOUND}, .accepts = "a JSON array"},
    map = {.traits = {.name = "map", .class_name = "MapType", COMPOUND},
           .accepts = "a JSON object, or an array of [key, value] arrays"},
    udt = {.traits = {.name = "user type", .class_name = "UserType", COMPOUND},
           .accepts = "a JSON object of the type's fields"},
    tuple = {.traits = {.name = "tuple",
                        .class_name = "TupleType",
                        .literals = BASE_LITERAL_BLOB - 1, /* parsed as text, such as '1:abc' */
                        COMPOUND},
             .accepts = "a JSON array with a value for each field"},
    vector = {.traits = {.name = "vector",
                         .class_name = "VectorType",
                         .protocol_version = UINT8_MAX,
                         COMPOUND},
              .accepts = "a JSON array with a value for each dimension"};

const struct base_type_traits *const base_type_traits[BASE_TYPE_KINDS] = {
    [BASE_TYPE_CUSTOM] = &basei_kind_custom.traits,
    [BASE_TYPE_LIST] = &list.traits,
    [BASE_TYPE_SET] = &set.traits,
    [BASE_TYPE_MAP] = &map.traits,
    [BASE_TYPE_UDT] = &udt.traits,
    [BASE_TYPE_TUPLE] = &tuple.traits,
    [BASE_TYPE_VECTOR] = &vector.traits,
#define X(name, row, id) [BASE_TYPE_##name] = &basei_kind_##row.traits,
    BASE_TYPE_SCALARS(X)
#undef X
};

const struct base_type *base_type_scalar(enum base_type_kind kind)
{
    static const struct base_type scalars[BASE_TYPE_LIST] = {
#define X(name, row, id) [BASE_TYPE_##name] = {.kind = BASE_TYPE_##name},
        BASE_TYPE_SCALARS(X)
#undef X
    };
    return kind < BASE_TYPE_LIST && scalars[kind].kind ? &scalars[kind] : NULL;
}

size_t basei_vector_element_size(const struct base_type *element)
{
    const struct basei_kind *kind = basei_kind_of(element);
    if (element->kind == BASE_TYPE_VECTOR)
        return element->dimension * basei_vector_element_size(element->params[0]);
    return kind->stores_length ? 0 : kind->traits.size;
}

/* Printing. */

/* Returns whether `name` is a reserved CQL keyword (Cassandra's ReservedKeywords). */
static bool is_reserved(struct base_slice name)
{
    static const char *const words[] = {
        "add",    "allow",       "alter",  "and",          "apply",    "asc",      "authorize",
        "batch",  "begin",       "by",     "columnfamily", "create",   "default",  "delete",
        "desc",   "describe",    "drop",   "entries",      "execute",  "from",     "full",
        "grant",  "if",          "in",     "index",        "infinity", "insert",   "into",
        "is",     "keyspace",    "limit",  "materialized", "mbean",    "mbeans",   "modify",
        "nan",    "norecursive", "not",    "null",         "of",       "on",       "or",
        "order",  "primary",     "rename", "replace",      "revoke",   "schema",   "select",
        "set",    "table",       "to",     "token",        "truncate", "unlogged", "unset",
        "update", "use",         "using",  "view",         "where",    "with"};
    for (size_t i = 0; i < BASE_COUNT(words); i++)
        if (base_slice_equal(name, base_slice_str(words[i])))
            return true;
    return false;
}

int base_put_quoted(struct base_buf *out, struct base_slice name)
{
    int rc = base_buf_put_u8(out, '"');
    for (size_t i = 0; rc == BASE_OK && i < name.len; i++) {
        rc = base_buf_put_u8(out, name.data[i]);
        if (rc == BASE_OK && name.data[i] == '"')
            rc = base_buf_put_u8(out, '"');
    }
    return rc == BASE_OK ? base_buf_put_u8(out, '"') : rc;
}

int basei_put_identifier(struct base_buf *out, struct base_slice name)
{
    bool plain = name.len > 0 && name.data[0] >= 'a' && name.data[0] <= 'z';
    for (size_t i = 0; plain && i < name.len; i++) {
        uint8_t c = name.data[i];
        plain = (c >= 'a' && c <= 'z') || basei_is_digit(c) || c == '_';
    }
    if (plain && !is_reserved(name))
        return base_buf_put_slice(out, name);
    return base_put_quoted(out, name);
}

/* Appends the type's CQL name. If `in_schema` is set, tuples are wrapped in frozen<> too. */
static int print(const struct base_type *type, bool in_schema, struct base_buf *out)
{
    size_t start = out->len;
    bool frozen =
        type->kind == BASE_TYPE_TUPLE ? in_schema : type->frozen && type->kind != BASE_TYPE_VECTOR;
    int rc = frozen ? base_buf_put_str(out, "frozen<") : BASE_OK;
    if (rc == BASE_OK)
        rc = type->kind == BASE_TYPE_UDT
                 ? basei_put_identifier(out, type->name)
                 : base_buf_put_str(out, base_type_traits[type->kind]->name);
    if (type->kind != BASE_TYPE_UDT && type->param_count) {
        for (uint32_t i = 0; rc == BASE_OK && i < type->param_count; i++) {
            rc = base_buf_put_str(out, i ? ", " : "<");
            if (rc == BASE_OK)
                rc = print(type->params[i], in_schema, out);
        }
        if (rc == BASE_OK && type->kind == BASE_TYPE_VECTOR)
            rc = base_buf_printf(out, ", %u", type->dimension);
        if (rc == BASE_OK)
            rc = base_buf_put_str(out, ">");
    }
    if (rc == BASE_OK && frozen)
        rc = base_buf_put_str(out, ">");
    if (rc != BASE_OK)
        out->len = start;
    return rc;
}

int base_type_print(const struct base_type *type, struct base_buf *out)
{
    return print(type, false, out);
}

int base_type_print_in_schema(const struct base_type *type, struct base_buf *out)
{
    return print(type, true, out);
}

const char *basei_format_type(const struct base_type *type, char *text, size_t size)
{
    struct base_buf buf;
    base_buf_init(&buf, 4096);
    if (base_type_print(type, &buf) != BASE_OK)
        snprintf(text, size, "%s", base_type_traits[type->kind]->name);
    else
        snprintf(text, size, "%.*s", BASE_SLICE_ARG(base_buf_view(&buf)));
    base_buf_fini(&buf);
    return text;
}

/* Equality and copying. */

bool base_type_equal(const struct base_type *a, const struct base_type *b)
{
    if (a == b)
        return true;
    if (a->kind != b->kind || a->frozen != b->frozen || a->param_count != b->param_count ||
        a->dimension != b->dimension || !base_slice_equal(a->keyspace, b->keyspace) ||
        !base_slice_equal(a->name, b->name))
        return false;
    for (uint32_t i = 0; i < a->param_count; i++) {
        if (!base_type_equal(a->params[i], b->params[i]))
            return false;
        if (a->kind == BASE_TYPE_UDT && !base_slice_equal(a->field_names[i], b->field_names[i]))
            return false;
    }
    return true;
}

/* Returns a copy of `type` with `each` applied to its parameters. Also copies names if `deep` is
 * set. */
static const struct base_type *
copy_with_params(struct base_arena *arena, const struct base_type *type, bool deep,
                 const struct base_type *(*each)(struct base_arena *, const struct base_type *))
{
    struct base_type *copy = base_arena_alloc(arena, sizeof *copy);
    const struct base_type **params =
        base_arena_alloc(arena, (type->param_count + 1) * sizeof *params);
    if (!copy || !params)
        return NULL;
    *copy = *type;
    copy->params = params;
    for (uint32_t i = 0; i < type->param_count; i++)
        if (!(params[i] = each(arena, type->params[i])))
            return NULL;
    if (!deep || type->kind != BASE_TYPE_UDT)
        return copy;
    struct base_slice *names = base_arena_alloc(arena, (type->param_count + 1) * sizeof *names);
    if (!names || base_arena_copy(arena, type->keyspace, &copy->keyspace) != BASE_OK ||
        base_arena_copy(arena, type->name, &copy->name) != BASE_OK)
        return NULL;
    for (uint32_t i = 0; i < type->param_count; i++)
        if (base_arena_copy(arena, type->field_names[i], &names[i]) != BASE_OK)
            return NULL;
    copy->field_names = names;
    return copy;
}

const struct base_type *base_type_copy(struct base_arena *arena, const struct base_type *type)
{
    if (basei_is_scalar(type))
        return base_type_scalar(type->kind);
    return copy_with_params(arena, type, true, base_type_copy);
}

static bool is_deeply_frozen(const struct base_type *type)
{
    if (basei_is_scalar(type))
        return true;
    if (!type->frozen)
        return false;
    for (uint32_t i = 0; i < type->param_count; i++)
        if (!is_deeply_frozen(type->params[i]))
            return false;
    return true;
}

const struct base_type *base_type_freeze(struct base_arena *arena, const struct base_type *type)
{
    if (is_deeply_frozen(type))
        return type;
    struct base_type *copy =
        (struct base_type *)(uintptr_t)copy_with_params(arena, type, false, base_type_freeze);
    if (copy)
        copy->frozen = true;
    return copy;
}

/* Checks recursively that `type` may be part of a primary key. `column_type` is the column's type,
 * for the message. */
static int check_key(const struct base_type *type, const struct base_type *column_type,
                     struct base_err *err)
{
    char text[200];
    if (type->kind == BASE_TYPE_COUNTER)
        return base_err_set(err, BASE_E_INVALID, "a primary key column cannot be a counter");
    if (type->kind == BASE_TYPE_DURATION)
        return base_err_set(
            err, BASE_E_INVALID, "duration type is not supported for a primary key column%s%s",
            column_type == type ? "" : ": ",
            column_type == type ? "" : basei_format_type(column_type, text, sizeof text));
    if (base_type_is_multicell(type))
        return base_err_set(err, BASE_E_INVALID,
                            "%s is not frozen: a primary key column requires frozen<%s>",
                            basei_format_type(type, text, sizeof text), text);
    for (uint32_t i = 0; i < type->param_count; i++) {
        int rc = check_key(type->params[i], column_type, err);
        if (rc != BASE_OK)
            return rc;
    }
    return BASE_OK;
}

int base_type_check_key(const struct base_type *type, struct base_err *err)
{
    return check_key(type, type, err);
}

/* Type compatibility, by Cassandra's rules. It applies when ALTER TABLE ADD restores a dropped
 * column and when an expression is assigned to a receiver. A type that Cassandra stores with a
 * fixed length must remain fixed-length. UDTs never match, because a dropped column does not retain
 * them. */

static bool scalar_can_read(const struct base_type *new_type, const struct base_type *old_type,
                            enum basei_compatibility r)
{
    if (new_type->kind == BASE_TYPE_BLOB && r != BASEI_COMPATIBLE_ORDER)
        return true; /* any bytes are a valid blob */
    uint32_t kinds = 0;
    for (unsigned i = 0; i <= r; i++)
        kinds |= basei_kind_of(new_type)->can_read[i];
    return basei_is_scalar(old_type) && (kinds & BASEI_KIND_BIT(old_type->kind));
}

bool base_scalar_is_assignable(const struct base_type *to, const struct base_type *from)
{
    return scalar_can_read(to, from, BASEI_COMPATIBLE_VALUES);
}

/* Returns whether values written as type `old_type` can be read as type `new_type`, at the
 * compatibility level `r`. */
static bool can_read(const struct base_type *new_type, const struct base_type *old_type,
                     enum basei_compatibility r)
{
    if (base_type_equal(new_type, old_type))
        return true;
    if (new_type->kind == BASE_TYPE_UDT || old_type->kind == BASE_TYPE_COUNTER)
        return false;
    if (new_type->kind == BASE_TYPE_BLOB && r == BASEI_COMPATIBLE_AS_FIELD)
        return true;
    if (base_type_is_collection(new_type) || base_type_is_collection(old_type)) {
        if (new_type->kind != old_type->kind || new_type->frozen != old_type->frozen)
            return false;
        return can_read(new_type->params[0], old_type->params[0],
                        new_type->kind == BASE_TYPE_LIST ? r : BASEI_COMPATIBLE_ORDER) &&
               (new_type->kind != BASE_TYPE_MAP ||
                can_read(new_type->params[1], old_type->params[1], r));
    }
    if (new_type->kind == BASE_TYPE_TUPLE && old_type->kind == BASE_TYPE_TUPLE) {
        if (new_type->param_count < old_type->param_count)
            return false;
        for (uint32_t i = 0; i < old_type->param_count; i++)
            if (!can_read(new_type->params[i], old_type->params[i],
                          r == BASEI_COMPATIBLE_ORDER ? r : BASEI_COMPATIBLE_AS_FIELD))
                return false;
        return true;
    }
    if (r == BASEI_COMPATIBLE_ON_DISK &&
        !basei_vector_element_size(new_type) != !basei_vector_element_size(old_type))
        return false;
    return scalar_can_read(new_type, old_type, r);
}

bool base_type_can_read(const struct base_type *new_type, const struct base_type *old_type)
{
    return can_read(new_type, old_type, BASEI_COMPATIBLE_ON_DISK);
}
