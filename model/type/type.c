/* The table of type descriptors; printing, comparing, copying and freezing types; and type
 * compatibility. type_parse.c parses CQL's type syntax.
 *
 * Types are immutable. A type created here points only into its own arena and to static scalars. */
#include "base/arena.h"
#include "model/type/kind.h"

#include <stdio.h>

/* The descriptor table. */

/* Traits of the parameterized types, whose values are processed element by element. */
#define COMPOUND .empty = MODEL_EMPTY_INVALID, .inexact = true, .sql = MODEL_SQL_JSON
static const struct modeli_kind
    list = {.traits = {.name = "list", .class_name = "ListType", COMPOUND},
            .accepts = "a JSON array"},
    set = {.traits = {.name = "set", .class_name = "SetType", COMPOUND}, .accepts = "a JSON array"},
    map = {.traits = {.name = "map", .class_name = "MapType", COMPOUND},
           .accepts = "a JSON object, or an array of [key, value] arrays"},
    udt = {.traits = {.name = "user type", .class_name = "UserType", COMPOUND},
           .accepts = "a JSON object of the type's fields"},
    tuple = {.traits = {.name = "tuple",
                        .class_name = "TupleType",
                        .literals = MODEL_LITERAL_BLOB - 1, /* parsed as text, such as '1:abc' */
                        COMPOUND},
             .accepts = "a JSON array with a value for each field"},
    vector = {.traits = {.name = "vector",
                         .class_name = "VectorType",
                         .protocol_version = UINT8_MAX,
                         COMPOUND},
              .accepts = "a JSON array with a value for each dimension"};

const struct model_type_traits *const model_type_traits[MODEL_TYPE_KINDS] = {
    [MODEL_TYPE_CUSTOM] = &modeli_kind_custom.traits,
    [MODEL_TYPE_LIST] = &list.traits,
    [MODEL_TYPE_SET] = &set.traits,
    [MODEL_TYPE_MAP] = &map.traits,
    [MODEL_TYPE_UDT] = &udt.traits,
    [MODEL_TYPE_TUPLE] = &tuple.traits,
    [MODEL_TYPE_VECTOR] = &vector.traits,
#define X(name, row, id) [MODEL_TYPE_##name] = &modeli_kind_##row.traits,
    MODEL_TYPE_SCALARS(X)
#undef X
};

const struct model_type *model_type_scalar(enum model_type_kind kind)
{
    static const struct model_type scalars[MODEL_TYPE_LIST] = {
#define X(name, row, id) [MODEL_TYPE_##name] = {.kind = MODEL_TYPE_##name},
        MODEL_TYPE_SCALARS(X)
#undef X
    };
    return kind < MODEL_TYPE_LIST && scalars[kind].kind ? &scalars[kind] : NULL;
}

size_t modeli_vector_element_size(const struct model_type *element)
{
    const struct modeli_kind *kind = modeli_kind_of(element);
    if (element->kind == MODEL_TYPE_VECTOR)
        return element->dimension * modeli_vector_element_size(element->params[0]);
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

int model_put_in_quotes(struct base_buf *out, uint8_t quote, struct base_slice text)
{
    BASE_TRY(base_buf_put_u8(out, quote));
    while (text.len) {
        const uint8_t *found = memchr(text.data, quote, text.len);
        const size_t len = found ? (size_t)(found - text.data) + 1 : text.len;
        BASE_TRY(base_buf_put(out, text.data, len));
        if (found)
            BASE_TRY(base_buf_put_u8(out, quote));
        text = base_slice(text.data + len, text.len - len);
    }
    return base_buf_put_u8(out, quote);
}

int model_put_quoted(struct base_buf *out, struct base_slice name)
{
    return model_put_in_quotes(out, '"', name);
}

int modeli_put_identifier(struct base_buf *out, struct base_slice name)
{
    bool plain = name.len > 0 && name.data[0] >= 'a' && name.data[0] <= 'z';
    for (size_t i = 0; plain && i < name.len; i++) {
        uint8_t c = name.data[i];
        plain = (c >= 'a' && c <= 'z') || base_is_digit(c) || c == '_';
    }
    if (plain && !is_reserved(name))
        return base_buf_put_slice(out, name);
    return model_put_quoted(out, name);
}

/* Appends the type's CQL name. If `in_schema` is set, tuples are wrapped in frozen<> too. */
static int print(const struct model_type *type, bool in_schema, struct base_buf *out)
{
    size_t start = out->len;
    bool frozen = type->kind == MODEL_TYPE_TUPLE ? in_schema
                                                 : type->frozen && type->kind != MODEL_TYPE_VECTOR;

    if (frozen)
        base_buf_add_str(out, "frozen<");
    if (type->kind == MODEL_TYPE_UDT)
        base_buf_record(out, modeli_put_identifier(out, type->name));
    else
        base_buf_add_str(out, model_type_traits[type->kind]->name);

    if (type->kind != MODEL_TYPE_UDT && type->param_count) {
        for (uint32_t i = 0; i < type->param_count; i++) {
            base_buf_add_str(out, i ? ", " : "<");
            base_buf_record(out, print(type->params[i], in_schema, out));
        }
        if (type->kind == MODEL_TYPE_VECTOR)
            base_buf_addf(out, ", %u", type->dimension);
        base_buf_add_str(out, ">");
    }

    if (frozen)
        base_buf_add_str(out, ">");
    return base_buf_end_or_undo(out, start);
}

int model_type_print(const struct model_type *type, struct base_buf *out)
{
    return print(type, false, out);
}

int model_type_print_in_schema(const struct model_type *type, struct base_buf *out)
{
    return print(type, true, out);
}

const char *modeli_format_type(const struct model_type *type, char *text, size_t size)
{
    BASE_AUTO_BUF(buf, 4096);
    if (model_type_print(type, &buf) != BASE_OK)
        snprintf(text, size, "%s", model_type_traits[type->kind]->name);
    else
        snprintf(text, size, "%.*s", BASE_SLICE_ARG(base_buf_view(&buf)));
    return text;
}

int modeli_report_error(const struct model_type *type, int rc, struct base_err *err)
{
    char name[200];
    if (rc == BASE_E_CORRUPT)
        return base_err_set(err, rc, "corrupt value of type %s",
                            modeli_format_type(type, name, sizeof name));
    return base_err_set(err, rc, "%s value: %s", model_type_traits[type->kind]->name,
                        base_err_describe(rc));
}

/* Equality and copying. */

bool model_type_equal(const struct model_type *a, const struct model_type *b)
{
    if (a == b)
        return true;
    if (a->kind != b->kind || a->frozen != b->frozen || a->param_count != b->param_count ||
        a->dimension != b->dimension || !base_slice_equal(a->keyspace, b->keyspace) ||
        !base_slice_equal(a->name, b->name))
        return false;
    for (uint32_t i = 0; i < a->param_count; i++) {
        if (!model_type_equal(a->params[i], b->params[i]))
            return false;
        if (a->kind == MODEL_TYPE_UDT && !base_slice_equal(a->field_names[i], b->field_names[i]))
            return false;
    }
    return true;
}

/* Returns a copy of `type` with `each` applied to its parameters. Also copies names if `deep` is
 * set. */
static const struct model_type *
copy_with_params(struct base_arena *arena, const struct model_type *type, bool deep,
                 const struct model_type *(*each)(struct base_arena *, const struct model_type *))
{
    struct model_type *copy = base_arena_alloc(arena, sizeof *copy);
    const struct model_type **params =
        base_arena_alloc(arena, (type->param_count + 1) * sizeof *params);
    if (!copy || !params)
        return NULL;

    *copy = *type;
    copy->params = params;
    for (uint32_t i = 0; i < type->param_count; i++)
        if (!(params[i] = each(arena, type->params[i])))
            return NULL;

    if (!deep || type->kind != MODEL_TYPE_UDT)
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

const struct model_type *model_type_copy(struct base_arena *arena, const struct model_type *type)
{
    if (model_type_is_scalar(type))
        return model_type_scalar(type->kind);
    return copy_with_params(arena, type, true, model_type_copy);
}

static bool is_deeply_frozen(const struct model_type *type)
{
    if (model_type_is_scalar(type))
        return true;
    if (!type->frozen)
        return false;
    for (uint32_t i = 0; i < type->param_count; i++)
        if (!is_deeply_frozen(type->params[i]))
            return false;
    return true;
}

const struct model_type *model_type_freeze(struct base_arena *arena, const struct model_type *type)
{
    if (is_deeply_frozen(type))
        return type;
    struct model_type *copy =
        (struct model_type *)(uintptr_t)copy_with_params(arena, type, false, model_type_freeze);
    if (copy)
        copy->frozen = true;
    return copy;
}

/* Checks recursively that `type` may be part of a primary key. `column_type` is the column's type,
 * for the message. */
static int check_key(const struct model_type *type, const struct model_type *column_type,
                     struct base_err *err)
{
    char text[200];
    if (type->kind == MODEL_TYPE_COUNTER)
        return base_err_set(err, BASE_E_INVALID, "a primary key column cannot be a counter");
    if (type->kind == MODEL_TYPE_DURATION)
        return base_err_set(
            err, BASE_E_INVALID, "duration type is not supported for a primary key column%s%s",
            column_type == type ? "" : ": ",
            column_type == type ? "" : modeli_format_type(column_type, text, sizeof text));
    if (model_type_is_multicell(type))
        return base_err_set(err, BASE_E_INVALID,
                            "%s is not frozen: a primary key column requires frozen<%s>",
                            modeli_format_type(type, text, sizeof text), text);
    for (uint32_t i = 0; i < type->param_count; i++)
        BASE_TRY(check_key(type->params[i], column_type, err));
    return BASE_OK;
}

int model_type_check_key(const struct model_type *type, struct base_err *err)
{
    return check_key(type, type, err);
}

/* Type compatibility, by Cassandra's rules. It applies when ALTER TABLE ADD restores a dropped
 * column and when an expression is assigned to a receiver. A type that Cassandra stores with a
 * fixed length must remain fixed-length. UDTs never match, because a dropped column does not retain
 * them. */

static bool scalar_can_read(const struct model_type *new_type, const struct model_type *old_type,
                            enum modeli_compatibility r)
{
    if (new_type->kind == MODEL_TYPE_BLOB && r != MODELI_COMPATIBLE_ORDER)
        return true; /* any bytes are a valid blob */
    uint32_t kinds = 0;
    for (unsigned i = 0; i <= r; i++)
        kinds |= modeli_kind_of(new_type)->can_read[i];
    return model_type_is_scalar(old_type) && (kinds & MODELI_KIND_BIT(old_type->kind));
}

bool model_scalar_is_assignable(const struct model_type *to, const struct model_type *from)
{
    return scalar_can_read(to, from, MODELI_COMPATIBLE_VALUES);
}

/* Returns whether values written as type `old_type` can be read as type `new_type`, at the
 * compatibility level `r`. */
static bool can_read(const struct model_type *new_type, const struct model_type *old_type,
                     enum modeli_compatibility r)
{
    if (model_type_equal(new_type, old_type))
        return true;
    if (new_type->kind == MODEL_TYPE_UDT || old_type->kind == MODEL_TYPE_COUNTER)
        return false;
    if (new_type->kind == MODEL_TYPE_BLOB && r == MODELI_COMPATIBLE_AS_FIELD)
        return true;

    if (model_type_is_collection(new_type) || model_type_is_collection(old_type)) {
        if (new_type->kind != old_type->kind || new_type->frozen != old_type->frozen)
            return false;
        return can_read(new_type->params[0], old_type->params[0],
                        new_type->kind == MODEL_TYPE_LIST ? r : MODELI_COMPATIBLE_ORDER) &&
               (new_type->kind != MODEL_TYPE_MAP ||
                can_read(new_type->params[1], old_type->params[1], r));
    }

    if (new_type->kind == MODEL_TYPE_TUPLE && old_type->kind == MODEL_TYPE_TUPLE) {
        if (new_type->param_count < old_type->param_count)
            return false;
        for (uint32_t i = 0; i < old_type->param_count; i++)
            if (!can_read(new_type->params[i], old_type->params[i],
                          r == MODELI_COMPATIBLE_ORDER ? r : MODELI_COMPATIBLE_AS_FIELD))
                return false;
        return true;
    }

    if (r == MODELI_COMPATIBLE_ON_DISK &&
        !modeli_vector_element_size(new_type) != !modeli_vector_element_size(old_type))
        return false;
    return scalar_can_read(new_type, old_type, r);
}

bool model_type_can_read(const struct model_type *new_type, const struct model_type *old_type)
{
    return can_read(new_type, old_type, MODELI_COMPATIBLE_ON_DISK);
}
