/* Preparation of SELECT (Cassandra's SelectStatement). Determines the columns to fetch and the
 * columns of the result (see cql/select/select_private.h).
 *
 * A selector that is a bare column is copied from the row, and all others are expressions. In an
 * aggregate query every selector is an expression, because the aggregation keeps the first row of
 * each group. */
#include "cql/select/select.h"
#include "cql/auth/permission.h"
#include "cql/core/context.h"
#include "cql/select/select_private.h"
#include "model/schema/mask.h"
#include "model/type/type.h"

/* Selectors. */

static void add_fetched_column(void *ctx, const struct model_column *column)
{
    cqli_fetch_add(ctx, column);
}

static int prepare_expr(struct cqli_prepare *p, struct cqli_select *select,
                        const struct cql_term *term, const struct cqli_expr **out)
{
    BASE_TRY(cqli_expr_prepare_selector(p, term, out));
    cqli_expr_for_each_column(*out, add_fetched_column, &select->fetch);
    return BASE_OK;
}

static int prepare_selector(struct cqli_prepare *p, struct cqli_select *select,
                            const struct cql_selector *selector, size_t i,
                            struct cql_column_spec *spec)
{
    struct cqli_selector *out = &select->selectors[i];
    *spec = (struct cql_column_spec){.keyspace = p->table->keyspace, .table = p->table->name};

    if (selector->term->kind == CQL_TERM_COLUMN) {
        BASE_TRY(cqli_column_find(p, selector->term->text, &out->column));
        cqli_fetch_add(&select->fetch, out->column);
        spec->name = out->column->name;
        spec->type = out->column->type;
    } else {
        BASE_TRY(prepare_expr(p, select, selector->term, &out->expr));
        if (!selector->alias.len)
            BASE_TRY(cqli_selector_column_name(p, selector->term, &spec->name));
        spec->type = cqli_expr_type(out->expr);
        select->aggregated = select->aggregated || cqli_expr_has_aggregate(out->expr);
    }

    if (selector->alias.len)
        spec->name = selector->alias;
    return BASE_OK;
}

static size_t count_selectors(const struct cqli_prepare *p)
{
    size_t n = 0;
    if (p->statement->select.star)
        return p->table->column_count;
    for (const struct cql_selector *s = p->statement->select.selectors; s; s = s->next)
        n++;
    return n;
}

static int prepare_selectors(struct cqli_prepare *p, struct cqli_select *select)
{
    size_t i = 0, n = count_selectors(p);
    struct cql_column_spec *specs = base_arena_zalloc(p->arena, (n + 1) * sizeof *specs);
    select->selectors = base_arena_zalloc(p->arena, (n + 1) * sizeof *select->selectors);
    if (!specs || !select->selectors ||
        cqli_fetch_init(p->arena, p->table, &select->fetch) != BASE_OK)
        return cqli_prepare_no_memory(p);

    select->columns = specs;
    select->selector_count = n;

    if (p->statement->select.star) {
        for (; i < n; i++) {
            const struct model_column *column = &p->table->columns[i];
            select->selectors[i].column = column;
            cqli_fetch_add(&select->fetch, column);
            specs[i] = (struct cql_column_spec){p->table->keyspace, p->table->name, column->name,
                                                column->type};
        }
        return BASE_OK;
    }

    for (const struct cql_selector *s = p->statement->select.selectors; s; s = s->next, i++)
        BASE_TRY(prepare_selector(p, select, s, i, &specs[i]));
    return BASE_OK;
}

/* Converts all selectors to expressions, as aggregation requires. */
static int prepare_aggregation(struct cqli_prepare *p, struct cqli_select *select)
{
    select->exprs =
        base_arena_alloc(p->arena, (select->selector_count + 1) * sizeof(const struct cqli_expr *));
    if (!select->exprs)
        return cqli_prepare_no_memory(p);
    for (size_t i = 0; i < select->selector_count; i++) {
        struct cqli_selector *selector = &select->selectors[i];
        if (selector->column) {
            const struct cql_term term = {.kind = CQL_TERM_COLUMN, .text = selector->column->name};
            BASE_TRY(prepare_expr(p, select, &term, &selector->expr));
        }
        select->exprs[i] = selector->expr;
    }
    return BASE_OK;
}

static bool reads_cell_times(const struct cqli_select *select)
{
    for (size_t i = 0; i < select->selector_count; i++)
        if (cqli_expr_reads_cell_times(select->selectors[i].expr))
            return true;
    return cqli_expr_reads_cell_times(select->group_expr);
}

/* Returns true if batches (model/columnar/vectors.h) provide all that the statement reads. */
static bool can_use_batches(const struct cqli_select *select)
{
    for (size_t i = 0; i < select->fetch.regular_count; i++)
        if (!model_vectors_supports(&select->table->columns[select->fetch.regulars[i]]))
            return false;
    return !select->reads_times;
}

static int prepare_limits(struct cqli_prepare *p, struct cqli_select *select)
{
    const struct cql_select *parsed = &p->statement->select;
    const struct model_type *type = model_type_scalar(MODEL_TYPE_INT);
    if (parsed->limit)
        BASE_TRY(
            cqli_expr_prepare(p, parsed->limit, BASE_SLICE_LIT("[limit]"), type, &select->limit));
    if (parsed->per_partition_limit)
        BASE_TRY(cqli_expr_prepare(p, parsed->per_partition_limit,
                                   BASE_SLICE_LIT("[per_partition_limit]"), type,
                                   &select->partition_limit));
    return BASE_OK;
}

/* The whole statement. */

static int prepare_groups(struct cqli_prepare *p, struct cqli_select *select)
{
    const struct cql_term *group = p->statement->select.group_by;
    for (; group; group = group->next) {
        select->grouped = select->aggregated = true;
        if (group->kind == CQL_TERM_COLUMN)
            continue;
        BASE_TRY(prepare_expr(p, select, group, &select->group_expr));
    }
    return BASE_OK;
}

int cqli_select_prepare(struct cqli_prepare *p, struct cql_prepared *out)
{
    const struct cql_select *parsed = &p->statement->select;
    /* As in Cassandra, virtual tables can be filtered without ALLOW FILTERING. */
    const bool may_filter = parsed->allow_filtering || cql_keyspace_is_virtual(p->table->keyspace);
    struct cqli_select *select = base_arena_zalloc(p->arena, sizeof *select);
    struct cql_column_spec *json = base_arena_zalloc(p->arena, sizeof *json);
    if (!select || !json)
        return cqli_prepare_no_memory(p);

    const struct model_table *owner = model_mask_get_owner(p->context->schema, p->table);
    select->table = p->table;
    select->mask_owner = owner->has_masks ? owner : NULL;
    select->epoch = p->context->schema->epoch;
    select->json = parsed->json;
    select->distinct = parsed->distinct;
    *json = (struct cql_column_spec){p->table->keyspace, p->table->name, BASE_SLICE_LIT("[json]"),
                                     model_type_scalar(MODEL_TYPE_TEXT)};

    BASE_TRY(prepare_selectors(p, select));
    BASE_TRY(cqli_restrictions_prepare(p, p->statement->where, CQLI_FOR_SELECT, may_filter,
                                       cqli_select_only_statics(p, select), &select->restrictions));
    BASE_TRY(prepare_groups(p, select));
    BASE_TRY(cqli_select_validate(p, select));

    if (select->aggregated)
        BASE_TRY(prepare_aggregation(p, select));
    BASE_TRY(parsed->ann_of ? cqli_nearest_prepare(p, select)
                            : cqli_select_prepare_order_by(p, select));
    BASE_TRY(cqli_restrictions_check_filtering(p, select->restrictions));
    BASE_TRY(prepare_limits(p, select));

    BASE_TRY(
        cqli_restrictions_pk_binds(p, select->restrictions, &out->pk_binds, &out->pk_bind_count));
    cqli_fetch_finish(&select->fetch);
    select->reads_times = reads_cell_times(select);
    select->accepts_batches = !select->query_vector && !select->ranks && can_use_batches(select);

    out->select = select;
    out->sorts_rows = select->sorted || select->ranks || select->query_vector;
    out->columns = select->json ? json : select->columns;
    out->column_count = select->json ? 1 : select->selector_count;
    return BASE_OK;
}

/* Properties of a prepared statement. */

bool cqli_select_names_partitions(const struct cqli_select *select)
{
    return !select->restrictions->is_range_scan;
}

bool cqli_select_has_one_row(const struct cqli_select *select)
{
    size_t keys = select->table->partition_key_count + select->table->clustering_count;
    if (select->aggregated && !select->grouped)
        return true;
    for (size_t i = 0; i < keys; i++)
        if (!cqli_is_restricted_by_eq(select->restrictions, (uint32_t)i))
            return false;
    return true;
}
