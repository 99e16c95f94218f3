/* BATCH (Cassandra's BatchStatement, whose rules and error messages are used). BEGIN BATCH ...
 * APPLY BATCH and the native protocol's BATCH message differ only in where their statements come
 * from. */
#include "cql/modify/modify.h"
#include "cql/modify/modify_private.h"
#include "model/schema/table.h"

#include <stdlib.h>

/* Preparing BEGIN BATCH ... APPLY BATCH. */

static int prepare_child(struct cqli_prepare *p, const struct cql_statement *statement,
                         struct cql_prepared *out)
{
    struct cqli_prepare child = *p;
    child.statement = statement;
    BASE_TRY(cqli_prepare_table(&child, &statement->target, &child.table));
    *out = (struct cql_prepared){
        .kind = statement->kind, .statement = statement, .table = child.table};
    return cqli_modify_prepare(&child, out);
}

int cqli_batch_prepare(struct cqli_prepare *p, struct cql_prepared *out)
{
    const struct cql_modify *parsed = &p->statement->modify;
    struct cqli_modify *m = base_arena_zalloc(p->arena, sizeof *m);

    size_t count = 0;
    for (const struct cql_statement *s = parsed->statements; s; s = s->next)
        count++;
    struct cql_prepared *children = base_arena_alloc(p->arena, (count + 1) * sizeof *children);
    struct cqli_item *items = base_arena_alloc(p->arena, (count + 1) * sizeof *items);
    if (!m || !children || !items)
        return cqli_prepare_no_memory(p);

    m->kind = CQL_BATCH;
    m->batch = parsed->batch;
    m->children = children;
    if (parsed->ttl)
        return base_err_set(p->err, BASE_E_INVALID,
                            "Global TTL on the BATCH statement is not supported.");
    BASE_TRY(cqli_using_prepare(p, m));

    for (const struct cql_statement *s = parsed->statements; s; s = s->next) {
        BASE_TRY(prepare_child(p, s, &children[m->child_count]));
        items[m->child_count] = (struct cqli_item){.modify = children[m->child_count].modify};
        m->child_count++;
    }
    BASE_TRY(cqli_batch_check(m->batch, m->timestamp != NULL, items, m->child_count, p->err));

    for (size_t i = m->child_count; i-- > 0;)
        cqli_prepend_part(out, &children[i]);
    cqli_inherit_pk_binds(out);
    out->modify = m;
    return BASE_OK;
}

/* Validation. */

int cqli_batch_check(enum cql_batch_kind kind, bool has_timestamp, const struct cqli_item *items,
                     size_t count, struct base_err *err)
{
    bool conditional = false;
    size_t counter_count = 0;

    for (size_t i = 0; i < count; i++)
        conditional = conditional || items[i].modify->if_kind != CQLI_IF_NONE;
    if (has_timestamp && conditional)
        return base_err_set(err, BASE_E_INVALID,
                            "Cannot provide custom timestamp for conditional BATCH");
    if (has_timestamp && kind == CQL_BATCH_COUNTER)
        return base_err_set(err, BASE_E_INVALID,
                            "Cannot provide custom timestamp for counter BATCH");

    for (size_t i = 0; i < count; i++) {
        const struct cqli_modify *m = items[i].modify;
        if (has_timestamp && m->timestamp)
            return base_err_set(err, BASE_E_INVALID,
                                "Timestamp must be set either on BATCH or individual statements");
        const bool is_counter = model_table_has_counters(m->table);
        if (kind == CQL_BATCH_COUNTER && !is_counter)
            return base_err_set(err, BASE_E_INVALID,
                                "Cannot include non-counter statement in a counter batch");
        if (is_counter ? counter_count < i : counter_count > 0)
            return base_err_set(err, BASE_E_INVALID,
                                "Counter and non-counter mutations cannot exist in the same batch");
        counter_count += is_counter;
        if (conditional && m->table != items[0].modify->table &&
            !base_uuid_equal(m->table->id, items[0].modify->table->id))
            return base_err_set(err, BASE_E_INVALID,
                                "Batch with conditions cannot span multiple tables");
    }

    if (counter_count && has_timestamp)
        return base_err_set(err, BASE_E_INVALID,
                            "Cannot provide custom timestamp for a BATCH containing counters");
    if (counter_count && kind == CQL_BATCH_LOGGED)
        return base_err_set(err, BASE_E_INVALID,
                            "Cannot include a counter statement in a logged batch");
    return BASE_OK;
}

static int by_row(const void *a, const void *b)
{
    const struct cqli_row_conditions *x = a, *y = b;
    int c = base_slice_compare(x->ckey, y->ckey);
    return c ? c : x->item < y->item ? -1 : x->item > y->item;
}

int cqli_batch_check_conditions(struct cqli_run *run)
{
    if (run->row_conditions_count < 2)
        return BASE_OK;

    qsort(run->row_conditions, run->row_conditions_count, sizeof *run->row_conditions, by_row);
    for (size_t i = 1; i < run->row_conditions_count; i++) {
        const struct cqli_row_conditions *before = &run->row_conditions[i - 1],
                                         *it = &run->row_conditions[i];
        if (before->kind == it->kind || !base_slice_equal(before->ckey, it->ckey))
            continue;

        if (before->kind != CQLI_IF_COLUMNS && it->kind != CQLI_IF_COLUMNS)
            return base_err_set(
                &run->exec->err, BASE_E_INVALID,
                "Cannot mix IF EXISTS and IF NOT EXISTS conditions for the same row");
        return base_err_set(&run->exec->err, BASE_E_INVALID,
                            "Cannot mix IF conditions and IF %sEXISTS for the same row",
                            it->kind == CQLI_IF_EXISTS ? "" : "NOT ");
    }
    return BASE_OK;
}

/* Size limits. */

/* Prints the distinct tables of a batch, for example "[lab.a, lab.b]". */
static void print_tables(const struct cqli_mutations *collector, struct base_buf *out)
{
    if (base_buf_put_u8(out, '[') != BASE_OK)
        return;
    for (const struct cqli_partition *p = collector->first; p; p = p->next) {
        const struct cqli_partition *before = collector->first;
        while (before != p && before->table != p->table)
            before = before->next;
        if (before == p && base_buf_printf(out, "%s%.*s.%.*s", p == collector->first ? "" : ", ",
                                           BASE_SLICE_ARG(p->table->keyspace),
                                           BASE_SLICE_ARG(p->table->name)) != BASE_OK)
            break; /* a truncated list is sufficient */
    }
    base_buf_add_u8(out, ']');
}

/* Scales a size in bytes to KiB, MiB or GiB, as Cassandra prints it. */
static double scale_size(size_t size, const char **unit)
{
    static const char *const units[] = {"KiB", "MiB", "GiB"};
    double value = (double)size / 1024;
    size_t i = 0;
    while (value >= 1024 && i + 1 < BASE_COUNT(units)) {
        value /= 1024;
        i++;
    }
    *unit = units[i];
    return value;
}

/* Adds the client warning that a batch of `size` bytes exceeds `threshold`. */
static void warn_size(struct cqli_run *run, struct base_slice tables, size_t size, size_t threshold)
{
    const char *units[3];
    double values[] = {scale_size(size, &units[0]), scale_size(threshold, &units[1]),
                       scale_size(size - threshold, &units[2])};
    cqli_warn(
        run->exec,
        "Batch for %.*s is of size %.3f%s, exceeding specified threshold of %.3f%s by %.3f%s.",
        BASE_SLICE_ARG(tables), values[0], units[0], values[1], units[1], values[2], units[2]);
}

int cqli_batch_check_size(struct cqli_run *run, size_t count, size_t size,
                          const struct cql_limits *limits)
{
    const struct cqli_mutations *collector = &run->mutations;
    struct base_buf tables;
    if (count <= 1)
        return BASE_OK;

    base_buf_init_in_arena(&tables, run->exec->arena, 300);
    if (size > limits->batch_size_fail)
        return base_err_set(&run->exec->err, BASE_E_INVALID, "Batch too large");

    bool is_too_large = size > limits->batch_size_warn;
    bool has_too_many_partitions =
        run->kind == CQL_BATCH_UNLOGGED && count > limits->unlogged_batch_partitions_warn;
    if (!is_too_large && !has_too_many_partitions)
        return BASE_OK;

    print_tables(collector, &tables);
    if (is_too_large)
        warn_size(run, base_buf_view(&tables), size, limits->batch_size_warn);
    if (has_too_many_partitions)
        cqli_warn(run->exec,
                  "Unlogged batch covering %zu partitions detected against table%s %.*s. You "
                  "should use a logged batch for "
                  "atomicity, or asynchronous writes for performance.",
                  count, memchr(tables.data, ',', tables.len) ? "s" : "",
                  BASE_SLICE_ARG(base_buf_view(&tables)));
    return BASE_OK;
}

/* The native protocol's BATCH message. */

static int check_item(const struct cql_batch_item *item, struct base_err *err)
{
    enum cql_statement_kind kind = item->prepared->kind;
    if (kind != CQL_INSERT && kind != CQL_UPDATE && kind != CQL_DELETE)
        return base_err_set(
            err, BASE_E_INVALID,
            "Invalid statement in batch: only UPDATE, INSERT and DELETE statements are allowed.");
    if (item->value_count != item->prepared->bind_count)
        return base_err_set(err, BASE_E_INVALID,
                            "There were %zu markers(?) in CQL but %zu bound variables",
                            item->prepared->bind_count, item->value_count);
    return BASE_OK;
}

enum cql_progress cqli_batch_start(struct cql_exec *exec, enum cql_batch_kind kind,
                                   const struct cql_batch_item *from, size_t count)
{
    struct cqli_item *items = base_arena_alloc(exec->arena, (count + 1) * sizeof *items);
    exec->state = NULL;
    exec->rc = items ? BASE_OK : base_err_no_memory(&exec->err, NULL);
    for (size_t i = 0; exec->rc == BASE_OK && i < count; i++) {
        exec->rc = check_item(&from[i], &exec->err);
        items[i] =
            (struct cqli_item){from[i].prepared->modify, from[i].values, from[i].value_count};
    }
    return exec->rc == BASE_OK ? cqli_run_start(exec, items, count, true, kind, NULL) : CQL_DONE;
}
