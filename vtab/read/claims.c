/* Reads claims (claims.h), and looks rows up by the values of a UNIQUE constraint.
 *
 * The planner presents such a lookup as a scan with a filter on each column of the constraint. If
 * the claims can be trusted when it runs, xFilter turns it into a lookup of their claimants by key.
 * The filters then reject a claimant that no longer has the values. */
#include "vtab/read/claims.h"

#include "vtab/read/cursor.h"

#define LOOKUPS_MAX 1000000 /* beyond this many combinations of IN lists, a scan is used */

int vtabi_copy_row(const struct vtabi_table *table, const struct model_table *schema,
                   const struct model_live_row *key, int consistency, struct base_buf *out,
                   struct base_err *err)
{
    struct vtabi_link *link = table->link;
    const struct model_range range = {key->ckey, key->ckey};
    struct model_read cmd = MODEL_READ_INIT;
    cmd.table_id = schema->id;
    cmd.epoch = table->binding->schema->epoch;
    cmd.pkey = key->pkey;
    cmd.slices = (struct model_slices){&range, 1};
    cmd.row_limit = 1;
    cmd.prefers_own_writes = vtabi_txn_checks_read(link, schema);

    struct node_read *read = vtabi_link_take_read(link);
    struct model_live_row live;
    base_buf_reset(out);
    int rc = node_read_open(link->session, schema, &cmd, consistency, &read, err);
    if (rc == BASE_OK)
        rc = node_read_next(read, &live, err);
    if (rc == BASE_OK && live.pkey.len && base_buf_put_slice(out, live.row) != BASE_OK)
        rc = base_err_no_memory(err, NULL);
    vtabi_link_release_read(link, read);
    return rc;
}

int vtabi_find_claimant(struct vtabi_table *table, const struct vtabi_unique *unique,
                        int consistency, struct model_live_row *claimant, struct base_err *err)
{
    struct vtabi_writer *b = &table->writer;
    const struct model_live_row key = {.pkey = base_buf_view(&b->claim_key),
                                       .ckey = MODEL_CLAIM_CKEY};
    *claimant = (struct model_live_row){0};
    BASE_TRY(vtabi_copy_row(table, unique->claims, &key, consistency, &b->claim, err));

    if (!b->claim.len || model_claim_get_claimant(base_buf_view(&b->claim), claimant))
        return BASE_OK;
    return base_err_set(err, BASE_E_CORRUPT,
                        "%s: a UNIQUE index is corrupt; run SELECT ringlet_alter('REINDEX %s')",
                        table->name, table->name);
}

/* Lookups. */

/* Sets filters[i] to the equality or list on column i of the constraint, and *count to the number
 * of combinations of their operands. Returns false if the constraint cannot serve the cursor. */
static bool match_filters(const struct cursor *c, const struct model_unique *unique,
                          const struct vtabi_filter **filters, uint64_t *count)
{
    /* A snapshot from before the end of the build has only some of the claims. */
    if (unique->state != MODEL_UNIQUE_ENFORCED ||
        (unique->built_epoch <= c->binding->schema->epoch &&
         node_session_predates(c->link->session, unique->built_epoch)))
        return false;

    *count = 1;
    for (size_t i = 0; i < unique->column_count; i++) {
        const struct vtabi_filter *f = c->filters, *end = f + c->plan.filter_count;
        while (f < end && (f->ignored || (f->op != VTABI_OP_EQ && f->op != VTABI_OP_IN) ||
                           c->binding->columns[f->column] != unique->columns[i]))
            f++;
        if (f == end || (*count *= f->never ? 0 : f->operand_count) > LOOKUPS_MAX)
            return false;
        filters[i] = f;
    }
    return true;
}

/* Adds the claimant of combination `number` of the filters' operands to the cursor's request. */
static int add_claimant(struct cursor *c, const struct vtabi_unique *unique,
                        const struct vtabi_filter *const *filters, uint64_t number,
                        struct base_err *err)
{
    struct vtabi_table *table = get_table(c);
    struct base_slice values[MODEL_UNIQUE_COLUMNS_MAX];
    for (size_t i = 0; i < unique->constraint.column_count; i++) {
        values[i] = filters[i]->operands[number % filters[i]->operand_count];
        number /= filters[i]->operand_count;
    }

    struct model_live_row claimant;
    BASE_TRY(model_claim_find_for_values(&table->writer.claim_builder, &unique->constraint, values,
                                         &table->writer.claim_key, err));
    BASE_TRY(vtabi_find_claimant(table, unique, c->consistency, &claimant, err));
    return claimant.pkey.len ? vtabi_request_add_row(&c->request, claimant.pkey, claimant.ckey)
                             : BASE_OK;
}

int vtabi_look_up_unique(struct cursor *c, struct base_err *err)
{
    const struct vtabi_unique *unique = c->binding->uniques,
                              *end = unique + c->binding->unique_count;
    const struct vtabi_filter *filters[MODEL_UNIQUE_COLUMNS_MAX];
    uint64_t count = 0;
    while (unique < end && !match_filters(c, &unique->constraint, filters, &count))
        unique++;
    if (unique == end)
        return BASE_OK;

    for (uint64_t i = 0; i < count; i++)
        BASE_TRY(add_claimant(c, unique, filters, i, err));
    vtabi_request_sort(&c->request);

    c->plan.kind = VTABI_PLAN_KEY;
    c->cmd.takes_batches = c->accepts_batches = c->row.vectors.accepts_spans = false;
    c->cmd.filter_count = 0; /* a secondary index would only slow the lookup down */
    return BASE_OK;
}
