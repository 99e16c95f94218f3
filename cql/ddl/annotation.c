/* Analysis of COMMENT ON and SECURITY LABEL. Each becomes an ALTER of the keyspace, table or type,
 * with a copy of its definition in which one text is replaced. */
#include "cql/ddl/annotation.h"
#include "cql/auth/requirements.h"
#include "cql/cql.h"
#include "cql/ddl/ddl_private.h"
#include "cql/expr/expr.h"
#include "model/type/type.h"

enum { COMMENT_CHARS_MAX = 128, LABEL_CHARS_MAX = 48 }; /* Cassandra's defaults */

static const char *get_noun(const struct cql_statement *s)
{
    return s->kind == CQL_COMMENT ? "comment" : "security label";
}

static struct base_slice get_new_text(const struct cql_statement *s)
{
    return s->annotation.text ? s->annotation.text->text : BASE_SLICE_LIT("");
}

static const struct base_slice *select_text(const struct cql_statement *s,
                                            const struct model_annotation *annotation)
{
    return s->kind == CQL_COMMENT ? &annotation->comment : &annotation->label;
}

/* Returns the text that `s` sets within the definition of `c`, or NULL if it has no such object. */
static const struct base_slice *find_text(const struct cql_statement *s,
                                          const struct model_change *c)
{
    const struct model_table *table = c->table_new;
    const struct model_type *type = c->type_new;
    const enum cql_object_kind object = s->annotation.object;

    if (object == CQL_OBJECT_KEYSPACE && c->keyspace_new)
        return select_text(s, &c->keyspace_new->annotation);
    if (object == CQL_OBJECT_TABLE && table)
        return s->kind == CQL_COMMENT ? &table->options.comment : &table->label;
    if (object == CQL_OBJECT_TYPE && type)
        return select_text(s, &type->annotations[0]);

    if (object == CQL_OBJECT_COLUMN && table) {
        const struct model_column *column = model_table_column(table, s->annotation.member);
        return column ? select_text(s, &column->annotation) : NULL;
    }
    if (object == CQL_OBJECT_FIELD && type) {
        const uint32_t at = cqli_find_field(type, s->annotation.member);
        return at < type->param_count ? select_text(s, &type->annotations[1 + at]) : NULL;
    }
    return NULL;
}

/* Sets `text` in the definition of `c`, which an analysis must have allocated. Returns whether the
 * definition has changed. */
static bool replace_text(const struct cql_statement *s, struct model_change *c,
                         const struct base_slice *text)
{
    struct model_table *table = (struct model_table *)(uintptr_t)c->table_new;
    bool differs = !base_slice_equal(*text, get_new_text(s));
    *(struct base_slice *)(uintptr_t)text = get_new_text(s);
    if (table && text == &table->options.comment) {
        /* Cassandra 6 also describes a comment that is too long for the statement. */
        const bool is_repeatable = text->len && base_utf8_count(*text) <= COMMENT_CHARS_MAX;
        differs |= table->options.has_comment_statement != is_repeatable;
        table->options.has_comment_statement = is_repeatable;
    }
    return differs;
}

bool cql_annotate_new_object(const struct cql_statement *s, struct model_change *change)
{
    const bool is_keyspace = change->kind == MODEL_CHANGE_KEYSPACE_CREATE;
    const bool creates = is_keyspace || change->kind == MODEL_CHANGE_TYPE_CREATE ||
                         change->kind == MODEL_CHANGE_TABLE_CREATE;
    const bool has_name = is_keyspace ? base_slice_equal(s->target.name, change->keyspace)
                                      : base_slice_equal(s->target.keyspace, change->keyspace) &&
                                            base_slice_equal(s->target.name, change->name);
    if (!creates || !has_name || (s->kind != CQL_COMMENT && s->kind != CQL_SECURITY_LABEL))
        return false;
    const struct base_slice *text = find_text(s, change);
    if (text)
        replace_text(s, change, text);
    return text != NULL;
}

/* Each of the next three functions makes the change an ALTER that repeats the target's
 * definition. */

static int copy_keyspace(struct cqli_analysis *a)
{
    const struct base_slice name = a->statement->target.name;
    BASE_TRY(cqli_check_system_schema(a->statement->kind, name, name, a->err));
    const struct model_keyspace *old = model_schema_keyspace(a->context->schema, name);
    if (!old)
        return base_err_set(a->err, BASE_E_NOTFOUND, "Keyspace '%.*s' doesn't exist",
                            BASE_SLICE_ARG(name));
    struct model_keyspace *keyspace = base_arena_alloc(a->arena, sizeof *keyspace);
    if (!keyspace)
        return cqli_no_memory(a);
    *keyspace = *old;
    a->out->change.kind = MODEL_CHANGE_KEYSPACE_ALTER;
    a->out->change.keyspace = name;
    a->out->change.keyspace_new = keyspace;
    return BASE_OK;
}

#define TARGET_ARG(a)                                                                              \
    BASE_SLICE_ARG((a)->out->change.keyspace), BASE_SLICE_ARG((a)->statement->target.name)

static int copy_table(struct cqli_analysis *a)
{
    const struct model_keyspace *keyspace;
    BASE_TRY(cqli_resolve_target_keyspace(a, &keyspace));

    const struct model_table *old =
        model_schema_table(a->context->schema, keyspace->name, a->statement->target.name);
    if (!old)
        return base_err_set(a->err, BASE_E_NOTFOUND, "Table '%.*s.%.*s' doesn't exist",
                            TARGET_ARG(a));
    if (old->view)
        return base_err_set(
            a->err, BASE_E_INVALID,
            "Cannot set %s on non-regular table '%.*s.%.*s'; set it on the view's base table",
            get_noun(a->statement), TARGET_ARG(a));

    struct model_table *table = base_arena_alloc(a->arena, sizeof *table);
    struct model_column *columns = base_arena_alloc(a->arena, old->column_count * sizeof *columns);
    if (!table || !columns)
        return cqli_no_memory(a);
    *table = *old;
    table->columns = memcpy(columns, old->columns, old->column_count * sizeof *columns);
    cqli_set_table_change(a, MODEL_CHANGE_TABLE_ALTER, table);
    return BASE_OK;
}

static int copy_type(struct cqli_analysis *a)
{
    const struct model_keyspace *keyspace;
    BASE_TRY(cqli_resolve_target_keyspace(a, &keyspace));

    const struct model_user_type *old =
        model_schema_type(a->context->schema, keyspace->name, a->statement->target.name);
    if (!old)
        return base_err_set(a->err, BASE_E_NOTFOUND, "Type '%.*s.%.*s' doesn't exist",
                            TARGET_ARG(a));

    const size_t size = ((size_t)old->type->param_count + 1) * sizeof(struct model_annotation);
    struct model_type *type = base_arena_alloc(a->arena, sizeof *type);
    struct model_annotation *annotations = base_arena_zalloc(a->arena, size);
    if (!type || !annotations)
        return cqli_no_memory(a);
    *type = *old->type;
    if (type->annotations)
        memcpy(annotations, type->annotations, size);
    type->annotations = annotations;

    a->out->change.kind = MODEL_CHANGE_TYPE_ALTER;
    a->out->change.name = a->statement->target.name;
    a->out->change.type_new = type;
    return BASE_OK;
}

static int check_length(struct cqli_analysis *a)
{
    const struct cql_statement *s = a->statement;
    const size_t limit = s->kind == CQL_COMMENT ? COMMENT_CHARS_MAX : LABEL_CHARS_MAX;
    const size_t count = base_utf8_count(get_new_text(s));
    if (s->annotation.text && count == 0)
        return base_err_set(a->err, BASE_E_INVALID,
                            "Cannot set %s to empty string; use IS NULL to remove it", get_noun(s));
    if (count > limit)
        return base_err_set(a->err, BASE_E_INVALID,
                            "%s length (%zu) exceeds maximum allowed length (%zu)", get_noun(s),
                            count, limit);
    return BASE_OK;
}

int cqli_analyze_annotation(struct cqli_analysis *a)
{
    const struct cql_statement *s = a->statement;
    const struct cql_annotation_def *def = &s->annotation;
    const bool is_in_type = def->object == CQL_OBJECT_TYPE || def->object == CQL_OBJECT_FIELD;

    BASE_TRY(check_length(a));

    /* The text is replaced within a copy of the object's definition. */
    if (def->object == CQL_OBJECT_KEYSPACE)
        BASE_TRY(copy_keyspace(a));
    else
        BASE_TRY(is_in_type ? copy_type(a) : copy_table(a));

    const struct base_slice *text = find_text(s, &a->out->change);
    if (!text)
        return base_err_set(a->err, BASE_E_INVALID, "%s '%.*s' doesn't exist in %s '%.*s.%.*s'",
                            is_in_type ? "Field" : "Column", BASE_SLICE_ARG(def->member),
                            is_in_type ? "type" : "table", TARGET_ARG(a));

    if (def->provider.len)
        cqli_ddl_warn(a, "The label is stored, but its provider has no effect; omit FOR");
    a->out->nothing = !replace_text(s, &a->out->change, text);
    return BASE_OK;
}
