/* DDL analysis: the entry points, keyspace statements and type name resolution.
 *
 * Analysis reads a schema snapshot and produces one change against that snapshot's epoch. The
 * invariants that every change must satisfy, whatever its origin, are checked again by
 * model_schema_apply(). Error messages match Cassandra's where the condition is the same. */
#include <stdarg.h>
#include <stdio.h>

#include "cql/auth/requirements.h"
#include "cql/core/message.h"
#include "cql/cql.h"
#include "cql/ddl/ddl_private.h"
#include "cql/parse/parse.h"
#include "model/type/type.h"

/* Returns UNAUTHORIZED if `keyspace` is a system keyspace that the statement may not modify. */
static int check_not_system(struct cqli_analysis *a, struct base_slice keyspace)
{
    return a->context->internal ? BASE_OK
                                : cqli_check_system_schema(a->statement->kind, keyspace,
                                                           a->statement->target.name, a->err);
}

void cqli_ddl_warn(struct cqli_analysis *a, const char *fmt, ...)
{
    struct cql_ddl *out = a->out;
    char text[512];
    va_list args;
    if (out->warning_count == CQL_DDL_WARNINGS_MAX)
        return;
    va_start(args, fmt);
    vsnprintf(text, sizeof text, fmt, args);
    va_end(args);
    const char *copy = base_arena_strdup(a->arena, base_slice_str(text));
    if (copy) /* Losing a warning must not fail the statement. */
        out->warnings[out->warning_count++] = copy;
}

int cqli_resolve_target_keyspace(struct cqli_analysis *a, const struct model_keyspace **out)
{
    struct base_slice name = a->statement->target.keyspace;
    *out = NULL;
    if (!name.data)
        name = a->context->keyspace;
    if (!name.len)
        return base_err_set(
            a->err, BASE_E_INVALID,
            "No keyspace has been specified. USE a keyspace, or explicitly specify keyspace.%s",
            a->statement->kind == CQL_CREATE_TYPE || a->statement->kind == CQL_ALTER_TYPE ||
                    a->statement->kind == CQL_DROP_TYPE
                ? "typename"
                : "tablename");

    BASE_TRY(check_not_system(a, name));
    *out = model_schema_keyspace(a->context->schema, name);
    a->out->change.keyspace = name;
    return *out ? BASE_OK
                : base_err_set(a->err, BASE_E_NOTFOUND, "Keyspace '%.*s' doesn't exist",
                               BASE_SLICE_ARG(name));
}

int cqli_check_target_name(struct cqli_analysis *a, const char *what)
{
    const struct base_slice name = a->statement->target.name;
    const size_t len_max =
        a->statement->kind == CQL_CREATE_KEYSPACE ? MODEL_SHORT_NAME_LEN_MAX : MODEL_NAME_LEN_MAX;
    if (model_name_valid(name) && name.len <= len_max)
        return BASE_OK;
    return base_err_set(a->err, BASE_E_INVALID,
                        "%s name must not be empty, more than %zu characters long, or contain "
                        "non-alphanumeric-underscore characters (got \"%.*s\")",
                        what, len_max, BASE_SLICE_ARG(name));
}

void cqli_set_table_change(struct cqli_analysis *a, enum model_change_kind kind,
                           const struct model_table *table)
{
    struct model_change *change = &a->out->change;
    change->kind = kind;
    change->keyspace = table->keyspace;
    change->name = table->name;
    change->table_new = table;
    change->table_id = table->id;
}

void cqli_append_name(char *text, size_t size, struct base_slice name)
{
    const size_t len = strlen(text);
    snprintf(text + len, size - len, "%s%.*s", len ? ", " : "", BASE_SLICE_ARG(name));
}

/* Type name resolution. */

/* Type names from other databases, with the CQL types to suggest in the error message. */
static const struct {
    const char *name, *hint;
} type_hints[] = {
    {"integer", "int or bigint"},
    {"int4", "int"},
    {"int8", "bigint"},
    {"int2", "smallint"},
    {"mediumint", "int"},
    {"long", "bigint"},
    {"short", "smallint"},
    {"byte", "tinyint"},
    {"real", "double or float"},
    {"float4", "float"},
    {"float8", "double"},
    {"number", "decimal"},
    {"numeric", "decimal"},
    {"bigdecimal", "decimal"},
    {"money", "decimal"},
    {"string", "text"},
    {"str", "text"},
    {"char", "text"},
    {"character", "text"},
    {"nchar", "text"},
    {"nvarchar", "text"},
    {"varchar2", "text"},
    {"clob", "text"},
    {"json", "text or map<text, text>"},
    {"jsonb", "text or map<text, text>"},
    {"bool", "boolean"},
    {"bit", "boolean"},
    {"datetime", "timestamp"},
    {"timestamptz", "timestamp"},
    {"interval", "duration"},
    {"guid", "uuid"},
    {"serial", "timeuuid or bigint"},
    {"bytes", "blob"},
    {"bytea", "blob"},
    {"binary", "blob"},
    {"varbinary", "blob"},
    {"array", "list<…>"},
    {"list", "list<text>"},
    {"map", "map<text, text>"},
    {"vector", "vector<float, DIMENSIONS>"},
    {"struct", "a user type defined with CREATE TYPE"},
    {"any", "blob"},
};

/* Names that have no type kind of their own but cannot name a user-defined type, because Cassandra
 * uses them or reserves them for the future. */
static const char *const reserved_types[] = {"empty", "frozen",   "varchar", "byte",     "complex",
                                             "enum",  "interval", "macaddr", "bitstring"};

bool cqli_type_name_is_builtin(struct base_slice name)
{
    for (size_t i = 0; i < BASE_COUNT(reserved_types); i++)
        if (base_slice_equal(name, base_slice_str(reserved_types[i])))
            return true;
    for (enum model_type_kind kind = MODEL_TYPE_CUSTOM + 1; kind < MODEL_TYPE_KINDS; kind++)
        if (model_type_traits[kind] && kind != MODEL_TYPE_UDT &&
            base_slice_equal(name, base_slice_str(model_type_traits[kind]->name)))
            return true;
    return false;
}

/* Context of the user-defined type resolver for model_type_parse(). It records the name that was
 * not found. */
struct type_lookup {
    const struct model_keyspace *keyspace;
    struct base_slice missing, foreign_keyspace;
};

static const struct model_type *resolve_user_type(void *ctx, struct base_slice keyspace,
                                                  struct base_slice name)
{
    struct type_lookup *lookup = ctx;
    lookup->missing = name;
    if (keyspace.len && !base_slice_equal(keyspace, lookup->keyspace->name)) {
        lookup->foreign_keyspace = keyspace;
        return NULL;
    }
    for (size_t i = 0; i < lookup->keyspace->type_count; i++)
        if (base_slice_equal(lookup->keyspace->types[i].name, name))
            return lookup->keyspace->types[i].type;
    return NULL;
}

/* Reports the type that `lookup` did not find, with a suggestion if another database uses that
 * name. */
static int unknown_type_error(struct cqli_analysis *a, const struct type_lookup *lookup)
{
    struct base_slice name = lookup->missing;
    if (lookup->foreign_keyspace.data)
        return base_err_set(a->err, BASE_E_INVALID,
                            "Statement on keyspace %.*s cannot refer to a user type in keyspace "
                            "%.*s; user types can "
                            "only be used in the keyspace they are defined in",
                            BASE_SLICE_ARG(lookup->keyspace->name),
                            BASE_SLICE_ARG(lookup->foreign_keyspace));
    for (size_t i = 0; i < BASE_COUNT(type_hints); i++)
        if (base_slice_equal_nocase(name, base_slice_str(type_hints[i].name)))
            return base_err_set(a->err, BASE_E_INVALID, "unknown type %.*s: did you mean %s?",
                                BASE_SLICE_ARG(name), type_hints[i].hint);
    return base_err_set(a->err, BASE_E_INVALID, "Unknown type %.*s.%.*s",
                        BASE_SLICE_ARG(lookup->keyspace->name), BASE_SLICE_ARG(name));
}

static bool contains_custom_type(const struct model_type *type)
{
    bool found = type->kind == MODEL_TYPE_CUSTOM;
    for (uint32_t i = 0; !found && i < type->param_count; i++)
        found = contains_custom_type(type->params[i]);
    return found;
}

/* Converts a quoted class name such as 'org.apache.cassandra.db.marshal.Int32Type' to CQL text
 * ("int"). The caller parses that text, so a class name cannot express a type that CQL forbids. */
static int class_to_cql_type(struct cqli_analysis *a, struct base_slice quoted,
                             struct base_slice *text)
{
    struct base_slice name = base_slice(quoted.data + 1, quoted.len - 2);
    const struct model_type *type;
    struct base_buf out;
    int rc = cql_wire_parse_class(a->arena, name, &type, a->err);
    if (rc != BASE_OK)
        return base_err_wrap(a->err, rc, "type %.*s", BASE_SLICE_ARG(quoted));
    if (contains_custom_type(type))
        return base_err_set(a->err, BASE_E_INVALID,
                            "custom types are not supported: unknown class %.*s",
                            BASE_SLICE_ARG(quoted));
    base_buf_init_in_arena(&out, a->arena, 1 << 16);
    rc = model_type_print(type, &out);
    *text = base_buf_view(&out);
    return rc == BASE_OK ? rc
                         : base_err_set(a->err, rc, "type %.*s: %s", BASE_SLICE_ARG(quoted),
                                        base_err_describe(rc));
}

int cqli_resolve_type(struct cqli_analysis *a, const struct model_keyspace *keyspace,
                      struct base_slice text, const struct model_type **out)
{
    struct type_lookup lookup = {.keyspace = keyspace};
    struct model_type_resolver resolver = {resolve_user_type, &lookup};
    int rc = text.len > 2 && text.data[0] == '\'' ? class_to_cql_type(a, text, &text) : BASE_OK;
    if (rc == BASE_OK)
        rc = model_type_parse(a->arena, text, &resolver, out, a->err);
    return rc == BASE_E_NOTFOUND ? unknown_type_error(a, &lookup) : rc;
}

/* Keyspaces. */

static int create_keyspace(struct cqli_analysis *a)
{
    struct base_slice name = a->statement->target.name;
    struct model_change *change = &a->out->change;
    BASE_TRY(cqli_check_target_name(a, "Keyspace"));

    struct model_keyspace *keyspace = base_arena_zalloc(a->arena, sizeof *keyspace);
    if (!keyspace)
        return cqli_no_memory(a);
    keyspace->name = name;
    keyspace->durable_writes = true;
    if (a->context->gives_keyspace_id)
        keyspace->id = a->context->new_id;

    /* Invalid options are an error even if the keyspace already exists. */
    BASE_TRY(cqli_apply_keyspace_options(a, keyspace, true));
    if (model_schema_keyspace(a->context->schema, name)) {
        a->out->nothing = a->statement->conditional;
        return a->out->nothing
                   ? BASE_OK
                   : base_err_set(a->err, BASE_E_EXISTS, "Cannot add existing keyspace \"%.*s\"",
                                  BASE_SLICE_ARG(name));
    }

    change->kind = MODEL_CHANGE_KEYSPACE_CREATE;
    change->keyspace_new = keyspace;
    return BASE_OK;
}

static int alter_keyspace(struct cqli_analysis *a, const struct model_keyspace *old)
{
    struct model_keyspace *keyspace = base_arena_alloc(a->arena, sizeof *keyspace);
    if (!keyspace)
        return cqli_no_memory(a);
    *keyspace = (struct model_keyspace){.name = old->name,
                                        .replication = old->replication,
                                        .durable_writes = old->durable_writes,
                                        .grows = old->grows,
                                        .annotation = old->annotation};
    a->out->change.kind = MODEL_CHANGE_KEYSPACE_ALTER;
    a->out->change.keyspace_new = keyspace;
    int rc = cqli_apply_keyspace_options(a, keyspace, false);
    a->out->nothing = rc == BASE_OK && keyspace->durable_writes == old->durable_writes &&
                      keyspace->grows == old->grows &&
                      model_options_equal(&keyspace->replication, &old->replication);

    /* A node may have formatted its ALTER of a keyspace that grows before the keyspace was confined
     * to its data centres. SimpleStrategy would spread it again. */
    a->out->nothing |= rc == BASE_OK && a->context->internal && old->grows &&
                       model_options_get(&keyspace->replication, "replication_factor").len &&
                       !model_options_get(&old->replication, "replication_factor").len;
    return rc;
}

static int analyze_keyspace(struct cqli_analysis *a)
{
    struct base_slice name = a->statement->target.name;
    BASE_TRY(check_not_system(a, name));
    a->out->change.keyspace = name;
    if (a->statement->kind == CQL_CREATE_KEYSPACE)
        return create_keyspace(a);

    const struct model_keyspace *old = model_schema_keyspace(a->context->schema, name);
    if (!old) {
        a->out->nothing = a->statement->conditional;
        return a->out->nothing
                   ? BASE_OK
                   : base_err_set(a->err, BASE_E_NOTFOUND, "Keyspace '%.*s' doesn't exist",
                                  BASE_SLICE_ARG(name));
    }

    if (a->statement->kind == CQL_ALTER_KEYSPACE)
        return alter_keyspace(a, old);
    a->out->change.kind = MODEL_CHANGE_KEYSPACE_DROP;
    return BASE_OK;
}

/* Handles DROP FUNCTION, DROP AGGREGATE and DROP TRIGGER. These objects never exist, but migration
 * scripts often begin by dropping them, so IF EXISTS succeeds. */
static int drop_unsupported_object(struct cqli_analysis *a)
{
    const struct cql_statement *s = a->statement;
    struct base_slice keyspace =
        s->target.keyspace.data ? s->target.keyspace : a->context->keyspace;
    if (!keyspace.len)
        return base_err_set(a->err, BASE_E_INVALID,
                            "No keyspace has been specified. USE a keyspace, or explicitly specify "
                            "keyspace.tablename");
    a->out->nothing = s->conditional;
    return s->conditional
               ? BASE_OK
               : base_err_set(a->err, BASE_E_NOTFOUND, "%s '%.*s.%.*s' doesn't exist", s->absent,
                              BASE_SLICE_ARG(keyspace), BASE_SLICE_ARG(s->target.name));
}

/* Entry points. */

static int analyze_by_kind(struct cqli_analysis *a)
{
    const struct cql_statement *s = a->statement;
    switch (s->kind) {
    case CQL_CREATE_KEYSPACE:
    case CQL_ALTER_KEYSPACE:
    case CQL_DROP_KEYSPACE:
        return analyze_keyspace(a);
    case CQL_CREATE_TYPE:
    case CQL_ALTER_TYPE:
    case CQL_DROP_TYPE:
        return cqli_analyze_type(a);
    case CQL_CREATE_TABLE:
    case CQL_ALTER_TABLE:
    case CQL_DROP_TABLE:
    case CQL_TRUNCATE:
        return cqli_analyze_table(a);
    case CQL_CREATE_INDEX:
    case CQL_DROP_INDEX:
        return cqli_analyze_index(a);
    case CQL_CREATE_VIEW:
    case CQL_ALTER_VIEW:
    case CQL_DROP_VIEW:
        return cqli_analyze_view(a);
    case CQL_COMMENT:
    case CQL_SECURITY_LABEL:
        return cqli_analyze_annotation(a);
    case CQL_UNSUPPORTED:
        return s->absent ? drop_unsupported_object(a)
                         : base_err_set(a->err, BASE_E_INVALID, "%s is not supported: %s",
                                        s->refused, s->unsupported_reason);
    default:
        return base_err_set(a->err, BASE_E_INVALID,
                            "%s is not a schema change: only schema statements are supported here; "
                            "use SQL to read and write rows",
                            cqli_statement_name(s->kind));
    }
}

int cql_analyze_ddl(struct base_arena *arena, const struct cql_statement *statement,
                    const struct cql_context *context, struct cql_ddl *out, struct base_err *err)
{
    struct cqli_analysis a = {arena, statement, context, out, err};
    *out = (struct cql_ddl){.change = {.expected_epoch = context->schema->epoch}};
    const int rc = analyze_by_kind(&a);
    if (rc != BASE_OK) /* The name remains, so that the caller can create a default keyspace. */
        *out = (struct cql_ddl){.change.keyspace = out->change.keyspace};
    return rc;
}

/* Parses `text`, a fragment of CREATE TABLE selected by `entry`, into `statement`. Errors are
 * prefixed with `what`. */
static int parse_fragment(struct base_arena *arena, struct cql_statement *statement,
                          enum cqli_entry entry, struct base_slice text, const char *what,
                          struct base_err *err)
{
    struct cqli_parse p = {.arena = arena, .text = text, .statement = statement, .err = err};
    int rc = cqli_parse(&p, entry);
    return rc == BASE_OK ? rc : base_err_wrap(err, rc, "%s", what);
}

int cql_analyze_table(struct base_arena *arena, struct base_slice keyspace, struct base_slice name,
                      struct base_slice definitions, struct base_slice with,
                      const struct cql_context *context, struct cql_ddl *out, struct base_err *err)
{
    *out = (struct cql_ddl){0};
    struct cql_statement *statement = base_arena_zalloc(arena, sizeof *statement);
    if (!statement)
        return base_err_no_memory(err, NULL);
    statement->kind = CQL_CREATE_TABLE;
    statement->target = (struct cql_name){keyspace, name};
    BASE_TRY(parse_fragment(arena, statement, CQLI_ENTRY_COLUMNS, definitions, "column definitions",
                            err));
    BASE_TRY(parse_fragment(arena, statement, CQLI_ENTRY_OPTIONS, with, "with", err));
    return cql_analyze_ddl(arena, statement, context, out, err);
}
