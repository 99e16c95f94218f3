/* Preparation of INSERT, UPDATE and DELETE (Cassandra's ModificationStatement). A statement is
 * validated against the table once. Executions only evaluate values and build rows.
 *
 * Invariants:
 *  1. Every error that does not depend on bound values is reported here.
 *  2. Operations are sorted like the cells of a row (by column id, static columns separately), so
 *     execution takes one pass.
 *  3. A statement that names no clustering column applies to the static row (INSERT, UPDATE) or to
 *     the whole partition (DELETE without a column list). */
#include "cql/modify/modify.h"
#include "cql/core/context.h"
#include "cql/modify/modify_private.h"
#include "model/schema/legacy.h"
#include "model/schema/schema.h"
#include "model/type/type.h"

static int invalid(struct cqli_prepare *p, const char *text)
{
    return base_err_set(p->err, BASE_E_INVALID, "%s", text);
}

/* USING TIMESTAMP and USING TTL. */

int cqli_using_prepare(struct cqli_prepare *p, struct cqli_modify *m)
{
    const struct cql_modify *parsed = &p->statement->modify;
    if (parsed->timestamp)
        BASE_TRY(cqli_expr_prepare(p, parsed->timestamp, BASE_SLICE_LIT("[timestamp]"),
                                   model_type_scalar(MODEL_TYPE_BIGINT), &m->timestamp));
    if (parsed->ttl)
        BASE_TRY(cqli_expr_prepare(p, parsed->ttl, BASE_SLICE_LIT("[ttl]"),
                                   model_type_scalar(MODEL_TYPE_INT), &m->ttl));
    return BASE_OK;
}

/* Key validation. */

/* Reports the clustering columns that INSERT's `keys` lacks. */
static int missing_clustering_error(struct cqli_prepare *p, const struct cqli_expr *const *keys)
{
    size_t at = 0, first = p->table->partition_key_count;
    struct base_buf text;
    base_buf_init_in_arena(&text, p->arena, 400);
    for (size_t i = first; i < first + p->table->clustering_count; i++) {
        if (keys[i])
            continue;
        if (base_buf_printf(&text, "%s%.*s", at++ ? ", " : "",
                            BASE_SLICE_ARG(p->table->columns[i].name)) != BASE_OK)
            break; /* a truncated list is sufficient */
    }
    return base_err_set(p->err, BASE_E_INVALID, "Some clustering keys are missing: %.*s",
                        (int)text.len, (const char *)text.data);
}

/* Rejects IF, USING TIMESTAMP and USING TTL on a counter table. As in Cassandra, this runs after
 * the other checks. */
static int check_counters(struct cqli_prepare *p, const struct cqli_modify *m)
{
    if (!model_table_has_counters(p->table))
        return BASE_OK;
    if (m->if_kind != CQLI_IF_NONE)
        return invalid(p, "Conditional updates are not supported on counter tables");
    if (m->timestamp)
        return invalid(p, "Cannot provide custom timestamp for counter updates");
    return m->ttl ? invalid(p, "Cannot provide custom TTL for counter updates") : BASE_OK;
}

/* INSERT. */

/* Prepares a key value without access to LET variables, because a transaction must know its keys
 * before it reads any row. */
static int prepare_key_value(struct cqli_prepare *p, const struct cql_term *term,
                             const struct model_column *column, const struct cqli_expr **out)
{
    const struct cqli_let_resolver *names = p->names;
    p->names = NULL;
    int rc = cqli_expr_prepare(p, term, column->name, column->type, out);
    p->names = names;
    return rc;
}

/* Prepares one column and value of INSERT, either as a key value or as an operation. */
static int prepare_insert_value(struct cqli_prepare *p, struct cqli_modify *m,
                                struct base_slice name, const struct cql_term *term)
{
    const struct model_column *column;
    const struct cqli_expr *value;
    BASE_TRY(cqli_column_find(p, name, &column));

    size_t at = (size_t)(column - p->table->columns);
    bool is_key = at < p->table->partition_key_count + p->table->clustering_count;
    if (is_key && p->names && term->kind == CQL_TERM_FIELD)
        return base_err_set(p->err, BASE_E_INVALID,
                            "Value reference %.*s cannot be used to insert PRIMARY KEY column %.*s",
                            BASE_SLICE_ARG(term->source), BASE_SLICE_ARG(name));

    BASE_TRY(is_key ? prepare_key_value(p, term, column, &value)
                    : cqli_expr_prepare(p, term, column->name, column->type, &value));

    if (m->keys[at])
        return invalid(p, "The column names contains duplicates");

    m->keys[at] = value;
    if (!is_key)
        m->operations[m->operation_count++] = (struct cqli_operation){
            .kind = CQLI_SET, .column = column, .value_type = column->type, .value = value};
    return BASE_OK;
}

static int prepare_insert_values(struct cqli_prepare *p, struct cqli_modify *m)
{
    const struct cql_modify *parsed = &p->statement->modify;
    const struct cql_term *value = parsed->values;
    size_t names = 0, values = 0;
    for (const struct cql_name_item *name = parsed->columns; name; name = name->next)
        names++;
    for (; value; value = value->next)
        values++;
    if (names != values)
        return invalid(p, "Unmatched column names/values");

    value = parsed->values;
    for (const struct cql_name_item *name = parsed->columns; name;
         name = name->next, value = value->next)
        BASE_TRY(prepare_insert_value(p, m, name->name, value));
    return BASE_OK;
}

static int prepare_insert_json(struct cqli_prepare *p, struct cqli_modify *m)
{
    BASE_TRY(cqli_expr_prepare(p, p->statement->modify.json, BASE_SLICE_LIT("[json]"),
                               model_type_scalar(MODEL_TYPE_TEXT), &m->json));
    m->json_unset = p->statement->modify.json_default_unset;
    for (size_t i = p->table->partition_key_count + p->table->clustering_count;
         i < p->table->column_count; i++) {
        const struct model_column *column = &p->table->columns[i];
        m->operations[m->operation_count++] =
            (struct cqli_operation){.kind = CQLI_SET, .column = column, .value_type = column->type};
    }
    return BASE_OK;
}

/* Checks that INSERT supplies the whole primary key, and sets m->has_row. The clustering columns
 * may be omitted if only static columns are written. */
static int check_insert_keys(struct cqli_prepare *p, struct cqli_modify *m)
{
    size_t partition = p->table->partition_key_count, clustering = p->table->clustering_count,
           given = 0;
    m->has_row = true;
    if (m->json)
        return BASE_OK;

    for (size_t i = 0; i < partition; i++)
        if (!m->keys[i])
            return base_err_set(p->err, BASE_E_INVALID,
                                "Some partition key parts are missing: %.*s",
                                BASE_SLICE_ARG(p->table->columns[i].name));

    for (size_t i = partition; i < partition + clustering; i++)
        given += m->keys[i] != NULL;
    if (given == 0 && clustering > 0 && m->static_count && m->static_count == m->operation_count)
        m->has_row = false;
    else if (given < clustering)
        return missing_clustering_error(p, m->keys);
    return BASE_OK;
}

/* Records which bind markers supply the partition key, for token-aware routing. Records nothing
 * unless every component is a marker. */
static int set_insert_pk_binds(struct cqli_prepare *p, const struct cqli_modify *m,
                               struct cql_prepared *out)
{
    size_t n = p->table->partition_key_count;
    uint16_t *binds = base_arena_alloc(p->arena, n * sizeof *binds);
    if (!binds)
        return cqli_prepare_no_memory(p);
    for (size_t i = 0; i < n; i++) {
        int bind = m->json ? -1 : cqli_expr_bind_number(m->keys[i]);
        if (bind < 0)
            return BASE_OK;
        binds[i] = (uint16_t)bind;
    }
    out->pk_binds = binds;
    out->pk_bind_count = n;
    return BASE_OK;
}

static int prepare_insert(struct cqli_prepare *p, struct cqli_modify *m, struct cql_prepared *out)
{
    const struct cql_modify *parsed = &p->statement->modify;
    if (model_table_has_counters(p->table))
        return invalid(p,
                       "INSERT statements are not allowed on counter tables, use UPDATE instead");

    m->keys = base_arena_zalloc(p->arena, (p->table->column_count + 1) * sizeof *m->keys);
    m->operations =
        base_arena_alloc(p->arena, (p->table->column_count + 1) * sizeof *m->operations);
    if (!m->keys || !m->operations)
        return cqli_prepare_no_memory(p);

    BASE_TRY(parsed->json ? prepare_insert_json(p, m) : prepare_insert_values(p, m));
    qsort(m->operations, m->operation_count, sizeof *m->operations, cqli_compare_operations);
    for (size_t i = 0; i < m->operation_count; i++)
        m->static_count += m->operations[i].column->kind == MODEL_COLUMN_STATIC;

    m->if_kind = parsed->if_not_exists ? CQLI_IF_NOT_EXISTS : CQLI_IF_NONE;
    BASE_TRY(check_insert_keys(p, m));
    if (m->operation_count == 0 && !model_table_writes_row_markers(p->table))
        return base_err_set(
            p->err, BASE_E_INVALID, "Column %.*s is mandatory for this COMPACT STORAGE table",
            BASE_SLICE_ARG(
                p->table->columns[p->table->partition_key_count + p->table->clustering_count]
                    .name));

    return set_insert_pk_binds(p, m, out);
}

/* UPDATE and DELETE. */

/* Sets m->has_row, and checks that a conditional DELETE restricts clustering columns if it needs a
 * row. cqli_restrictions_prepare() has checked the other statements. */
static int check_clustering(struct cqli_prepare *p, struct cqli_modify *m)
{
    m->has_row = p->table->clustering_count == 0 || m->where->ck_count > 0;
    if (m->has_row || m->where->only_statics)
        return BASE_OK;
    BASE_ASSERT(m->kind == CQL_DELETE);
    if (m->if_kind != CQLI_IF_NONE)
        return base_err_set(p->err, BASE_E_INVALID,
                            "DELETE statements must restrict all PRIMARY KEY columns with equality "
                            "relations in order to %s",
                            m->operation_count > m->static_count || m->operation_count == 0
                                ? "delete non static columns"
                                : "use IF condition on non static columns");
    return BASE_OK;
}

static int prepare_update_or_delete(struct cqli_prepare *p, struct cqli_modify *m,
                                    struct cql_prepared *out)
{
    const struct cql_modify *parsed = &p->statement->modify;
    m->if_kind = parsed->if_exists    ? CQLI_IF_EXISTS
                 : parsed->conditions ? CQLI_IF_COLUMNS
                                      : CQLI_IF_NONE;

    BASE_TRY(cqli_operations_prepare(p, m));
    p->names = NULL; /* WHERE must not use LET variables: keys are needed before any read */

    const enum cqli_restrict_for use = m->kind == CQL_UPDATE ? CQLI_FOR_UPDATE : CQLI_FOR_DELETE;
    BASE_TRY(cqli_restrictions_prepare(p, p->statement->where, use, false, false, &m->where));
    if (m->if_kind == CQLI_IF_COLUMNS)
        BASE_TRY(cqli_conditions_prepare(p, m));
    BASE_TRY(check_clustering(p, m));

    /* If the clustering key does not preserve a value's bytes, the row must store the original. */
    for (size_t i = 0; i < p->table->clustering_count && m->operation_count > m->static_count;
         i++) {
        const struct model_column *column = &p->table->columns[p->table->partition_key_count + i];
        m->inexact = m->inexact || model_type_traits[column->type->kind]->inexact;
    }

    return cqli_restrictions_pk_binds(p, m->where, &out->pk_binds, &out->pk_bind_count);
}

/* Entry point. */

int cqli_modify_prepare(struct cqli_prepare *p, struct cql_prepared *out)
{
    struct cqli_modify *m = base_arena_zalloc(p->arena, sizeof *m);
    const struct model_schema *system = p->context->system;
    if (!m)
        return cqli_prepare_no_memory(p);

    if (system && !p->context->internal &&
        model_schema_table(system, p->table->keyspace, p->table->name) == p->table)
        return base_err_set(p->err, BASE_E_UNAUTHORIZED, "%.*s keyspace is not user-modifiable.",
                            BASE_SLICE_ARG(p->table->keyspace));
    if (p->table->view)
        return invalid(p, "Cannot directly modify a materialized view");
    if (p->table->needs_upgrade)
        return model_legacy_refuse_write(p->table, p->err);

    m->kind = p->statement->kind;
    m->table = p->table;
    m->binds = p->binds;
    m->epoch = p->context->schema->epoch;
    BASE_TRY(m->kind == CQL_INSERT ? prepare_insert(p, m, out)
                                   : prepare_update_or_delete(p, m, out));

    BASE_TRY(cqli_using_prepare(p, m));
    BASE_TRY(check_counters(p, m));
    if (m->if_kind != CQLI_IF_NONE && m->timestamp)
        return invalid(p, "Cannot provide custom timestamp for conditional updates");

    for (size_t i = 0; i < m->operation_count; i++) {
        m->reads = m->reads || cqli_operation_needs_read(m->operations[i].kind);
        out->computes_from_row |= m->operations[i].kind == CQLI_ADD;
    }
    out->modify = m;
    return BASE_OK;
}
