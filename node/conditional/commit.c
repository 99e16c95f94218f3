/* The commit of plain CQL (commit.h). It runs a lightweight transaction for each partition that has
 * a precondition, and then sends the other mutations together. Partitions that were written before
 * a failure remain. A partition that only loses many adjacent rows gets a range tombstone, and no
 * condition. */
#include "node/conditional/commit.h"

#include "model/row/condition.h"
#include "model/schema/schema.h"
#include "node/backend/backends.h"
#include "node/buffer/buffer.h"
#include "node/conditional/range_deletions.h"
#include "node/conditional/read_values.h"
#include "node/session/outcome.h"
#include "node/session/session.h"
#include "node/session/sql_writes.h"

/* A mutation of a commit. */
struct item {
    struct model_mutation mutation;
    struct base_slice bytes;
    const struct nodei_precondition *precondition; /* NULL if it has none */
    struct partition *partition;
};

struct partition {
    const struct model_table *table;
    struct item **items; /* in the order of the buffer */
    size_t count;
    enum { PLAIN, CONDITIONAL, RANGE } kind;
    struct nodei_deleted_rows deleted; /* RANGE */
};

struct commit {
    struct node_session *session;
    const struct node_write_request *write;
    struct model_schema *schema;
    struct base_arena arena;
    struct item *items;
    size_t count, conditional_count; /* of the items, and of the partitions of that kind */
    size_t written_count;            /* of the items */
    struct base_buf rest;            /* the mutations that need no condition */
    size_t rest_count, range_count;
    struct base_err *err;
};

static int report_race(struct base_err *err)
{
    return base_err_set(err, BASE_E_CONFLICT,
                        "another connection inserted or changed one of the rows first, or it has "
                        "expired or was read from a view that lagged; nothing was "
                        "written: run the statement or the transaction again");
}

static int find_table(const struct model_schema *schema, struct base_uuid table_id,
                      const struct model_table **out, struct base_err *err)
{
    *out = model_schema_table_by_id(schema, table_id);
    return *out ? BASE_OK : base_err_set(err, BASE_E_NOTFOUND, "the table was dropped");
}

/* Planning. */

/* Orders pointers to the items of one array by partition, and then by position. */
static int compare_items(const void *left, const void *right)
{
    const struct item *a = *(struct item *const *)left, *b = *(struct item *const *)right;
    const int order = nodei_compare_partitions(&a->mutation, &b->mutation);
    return order ? order : (a > b) - (a < b);
}

/* Returns a copy of the partition's mutations, or NULL if memory runs out. */
static struct model_mutation *list_mutations(const struct partition *p, struct base_arena *arena)
{
    struct model_mutation *all = base_arena_alloc(arena, p->count * sizeof *all);
    for (size_t i = 0; all && i < p->count; i++)
        all[i] = p->items[i]->mutation;
    return all;
}

/* Makes the partition a RANGE, and adds its tombstones to c->rest, if it only deletes rows and
 * depends on nothing but their keys. */
static int try_range(struct commit *c, struct partition *p)
{
    struct model_mutation_parts parts;
    for (size_t i = 0; i < p->count; i++)
        if (p->items[i]->mutation.static_row.len ||
            (p->items[i]->precondition && p->items[i]->precondition->has_values))
            return BASE_OK;

    const struct model_mutation *all = list_mutations(p, &c->arena);
    BASE_TRY(all ? model_mutation_list_parts(all, p->count, &c->arena, &parts) : BASE_E_NOMEM);
    bool only_deletes = parts.row_count >= NODEI_RANGE_ROWS_MIN && !parts.range_count &&
                        model_deletion_is_none(parts.deletion);
    for (size_t i = 0; only_deletes && i < parts.row_count; i++) {
        struct model_row row;
        only_deletes = model_row_decode(parts.rows[i].row, &row) &&
                       row.flags == MODEL_ROW_DELETION && !row.cells.len;
    }

    const size_t count_before = c->range_count;
    p->deleted = (struct nodei_deleted_rows){p->table, all->pkey, parts.rows, parts.row_count};
    if (only_deletes)
        BASE_TRY(nodei_put_range_deletions(c->session, &p->deleted, &c->rest, &c->range_count));
    if (c->range_count > count_before)
        p->kind = RANGE;
    return BASE_OK;
}

/* Makes a partition of the first of `count` sorted items, and of those that belong with it. */
static int plan_partition(struct commit *c, struct item **sorted, size_t count)
{
    struct partition *p = base_arena_zalloc(&c->arena, sizeof *p);
    if (!p)
        return base_err_no_memory(c->err, NULL);
    BASE_TRY(find_table(c->schema, sorted[0]->mutation.table_id, &p->table, c->err));

    for (p->items = sorted;
         p->count < count &&
         nodei_compare_partitions(&sorted[p->count]->mutation, &sorted[0]->mutation) == 0;
         p->count++) {
        sorted[p->count]->partition = p;
        if (sorted[p->count]->precondition)
            p->kind = CONDITIONAL;
    }

    if (p->count >= NODEI_RANGE_ROWS_MIN && nodei_may_delete_ranges(c->session))
        BASE_TRY(base_err_explain(c->err, try_range(c, p), "delete a range"));
    c->conditional_count += p->kind == CONDITIONAL;
    return BASE_OK;
}

/* Sets c->items, their partitions, and c->rest. */
static int plan(struct commit *c, const struct nodei_precondition *preconditions,
                size_t precondition_count)
{
    const struct base_slice mutations = c->write->spec->mutations;
    struct base_reader in = base_reader(mutations);
    struct item **sorted = base_arena_alloc(&c->arena, c->count * sizeof(struct item *));
    if (!sorted || !(c->items = base_arena_zalloc(&c->arena, c->count * sizeof *c->items)))
        return base_err_no_memory(c->err, NULL);

    for (size_t i = 0, next = 0; i < c->count; i++) {
        const uint8_t *start = in.next;
        struct item *item = sorted[i] = &c->items[i];
        model_mutation_decode_valid(&in, &item->mutation); /* this process encoded it */
        item->bytes = base_slice(start, (size_t)(in.next - start));
        if (next < precondition_count && mutations.data + preconditions[next].offset == start)
            item->precondition = &preconditions[next++];
    }

    qsort(sorted, c->count, sizeof(struct item *), compare_items);
    for (size_t i = 0; i < c->count; i += sorted[i]->partition->count)
        BASE_TRY(plan_partition(c, sorted + i, c->count - i));

    for (const struct item *item = c->items; item < c->items + c->count; item++)
        if (item->partition->kind == PLAIN) {
            base_buf_add_slice(&c->rest, item->bytes);
            c->rest_count++;
        }
    return base_err_explain(c->err, base_buf_end(&c->rest), "prepare the writes");
}

/* Writing. */

/* Appends the conditions of the partition to `out`, and adds their number to *count. */
static int put_conditions(struct node_session *session, const struct partition *p,
                          struct base_buf *out, size_t *count)
{
    nodei_begin_conditions(session);
    for (size_t i = 0; i < p->count; i++) {
        const struct nodei_precondition *precondition = p->items[i]->precondition;
        struct nodei_target target;
        if (!precondition)
            continue;

        nodei_decode_target(p->items[i]->bytes, 0, 0, &target);
        *count += precondition->is_absent;
        BASE_TRY(precondition->is_absent
                     ? nodei_put_absence(session, &target.mutation, target.row.lo, out)
                     : nodei_put_noted_conditions(session, p->table, &target.mutation,
                                                  target.row.lo, precondition->is_found, out,
                                                  count));
    }
    return nodei_put_guards(session, p->table, &p->items[0]->mutation, out, count);
}

/* Writes the partition as one conditional write. A dry run only checks that the backend can express
 * that. */
static int write_partition(struct commit *c, const struct partition *p, bool is_dry_run)
{
    BASE_AUTO_ARENA(arena);
    struct base_buf merged, list, conditions;
    size_t condition_count = 0;
    base_buf_init_in_arena(&merged, &arena, SIZE_MAX / 2);
    base_buf_init_in_arena(&list, &arena, SIZE_MAX / 2);
    base_buf_init_in_arena(&conditions, &arena, SIZE_MAX / 2);

    const struct model_mutation *all = list_mutations(p, &arena);
    int rc = all ? put_conditions(c->session, p, &list, &condition_count) : BASE_E_NOMEM;
    if (rc == BASE_OK)
        rc = model_mutation_put_merged(&merged, all, p->count, &arena);
    if (rc == BASE_OK && condition_count)
        rc = base_buf_put_varint(&conditions, condition_count);
    if (rc == BASE_OK)
        rc = base_buf_put_slice(&conditions, base_buf_view(&list));
    if (rc != BASE_OK)
        return base_err_set(c->err, rc, "%s", base_err_describe(rc));

    const struct model_write spec = {.mutations = base_buf_view(&merged),
                                     .mutation_count = 1,
                                     .condition = base_buf_view(&conditions),
                                     .consistency = c->write->spec->consistency,
                                     .local_serial = c->write->spec->local_serial};
    if (is_dry_run)
        return c->session->node->backend->check_conditional(c->session, &spec, c->err);

    BASE_TRY(nodei_write(c->session, &(struct node_write_request){p->table, &spec, .txn = NULL},
                         c->err));
    c->written_count += p->count;
    return BASE_OK;
}

/* Writes the conditional partitions in the order of their first items. */
static int write_partitions(struct commit *c, bool is_dry_run)
{
    for (const struct item *item = c->items; item < c->items + c->count; item++)
        if (item->partition->kind == CONDITIONAL && item == item->partition->items[0])
            BASE_TRY(write_partition(c, item->partition, is_dry_run));
    return BASE_OK;
}

static int write_rest(struct commit *c)
{
    const struct model_write *spec = c->write->spec;
    const struct model_write rest = {
        .mutations = base_buf_view(&c->rest),
        .mutation_count = c->rest_count + c->range_count,
        .consistency = spec->consistency,
        .logged = spec->logged && (c->rest_count || !c->session->txn.tally.precondition_count)};
    struct node_write_request write = {.spec = &rest};
    if (!c->range_count) /* a range tombstone must keep its time */
        write.order = c->write->order;
    if (rest.mutation_count)
        BASE_TRY(nodei_txn_send(c->session, &write, c->err));

    c->written_count += rest.mutation_count;
    for (const struct item *item = c->items; item < c->items + c->count; item++)
        if (item->partition->kind == RANGE && item == item->partition->items[0])
            BASE_TRY(nodei_delete_survivors(c->session, &item->partition->deleted,
                                            spec->consistency, c->err));
    return BASE_OK;
}

static int write_all(struct commit *c)
{
    /* A predictable refusal must not leave earlier partitions written. */
    int rc = c->conditional_count > 1 ? write_partitions(c, true) : BASE_OK;
    if (rc == BASE_OK)
        rc = write_partitions(c, false);
    if (rc == BASE_E_CONDITION && c->written_count == 0)
        return report_race(c->err);

    bool only_inserts = !c->session->conditional.has_upserts;
    for (const struct item *item = c->items; item < c->items + c->count; item++)
        only_inserts &= !item->precondition || item->precondition->is_absent;
    if (rc == BASE_E_CONDITION)
        rc = base_err_set(c->err, only_inserts ? rc : BASE_E_CONFLICT,
                          "another connection wrote the next row first");
    if (rc == BASE_OK)
        rc = write_rest(c);

    if (rc == BASE_OK || c->written_count == 0)
        return rc;
    return base_err_wrap(c->err, node_code_after_partial_write(rc),
                         "partial write: %s%zu of %zu rows remain written",
                         c->range_count ? "at least " : "", c->written_count, c->count);
}

int nodei_commit_by_partition(struct node_session *session, const struct node_write_request *write,
                              const struct nodei_precondition *preconditions,
                              size_t precondition_count, struct base_err *err)
{
    if (session->conditional.values)
        BASE_TRY(node_refresh_schema(session, false, err));

    struct commit c = {session, write, node_schema(session->node),
                       .count = write->spec->mutation_count, .err = err};
    base_arena_init(&c.arena);
    base_buf_init(&c.rest, SIZE_MAX / 2);

    int rc = plan(&c, preconditions, precondition_count);
    if (rc == BASE_OK)
        rc = write_all(&c);

    base_buf_fini(&c.rest);
    base_arena_fini(&c.arena);
    model_schema_release(c.schema);
    return rc;
}
