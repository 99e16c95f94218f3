/* Translates mutations into INSERT, UPDATE and DELETE statements. These carry explicit timestamps,
 * so they can be resent after a broken connection without leaving the outcome in doubt.
 *
 * A transaction is one logged batch. In unlogged mode, consecutive rows of one partition share a
 * message, and single statements are sent concurrently.
 *
 *  - A row marker becomes an INSERT, which includes the values with the same timestamp and TTL.
 *  - Other values become one UPDATE for each timestamp and TTL.
 *  - A row, range or partition tombstone becomes a DELETE.
 *
 * A conditional write is one batch, all of whose statements get the same timestamp from the server.
 * The conditions of a row are appended to one of its statements.
 *
 * Counters have no timestamp or TTL. `c = c + ?` is sent only once, and its outcome is unknown if
 * the response is lost. The same holds for list elements (assignments.c). */
#include <stdlib.h>

#include "features/driver/driver_private.h"
#include "model/row/condition.h"
#include "model/row/mutation.h"
#include "model/schema/constraint.h"
#include "model/schema/database.h"
#include "model/schema/schema.h"
#include "model/type/type.h"
#include "node/backend/backend.h"
#include "node/client.h"
#include "node/session/outcome.h"

#define IN_FLIGHT_MAX 16   /* maximum number of requests in flight */
#define PIPELINED_MAX 1024 /* statements on one connection */
#define GROUP_BYTES 4096   /* per single-partition batch; Cassandra warns from 5 KiB */

/* The statements of one write while they are built and sent. */
struct write_state {
    struct node_session *session;
    struct driveri_client *foreign;
    struct model_schema *schema;
    int consistency;
    struct driveri_statement *statements; /* the first `count` are in use */
    size_t count, cap;
    size_t stored_count;     /* statements that the server has acknowledged */
    struct base_arena arena; /* reset for each row */
    struct driveri_list_ends ends;
    /* The current group of statements, which share one batch in unlogged mode: */
    size_t group, group_bytes;
    struct base_uuid table_id;
    struct base_slice pkey;
    int64_t now_s;
    /* The conditions of a conditional write, sorted by row, and those of the current row. */
    struct model_condition *conditions;
    size_t condition_count, row_from, row_upto;
    /* `if_absent`: the current row needs an INSERT ... IF NOT EXISTS. `logged`: the write is sent
     * as one logged batch. */
    bool if_absent, local_serial, logged;
    struct base_err *err; /* never NULL: its code and text decide what is returned */
};

/* Adds an empty statement. Returns NULL and sets w->err if memory runs out or a logged batch is
 * full. */
static struct driveri_statement *add_statement(struct write_state *w)
{
    if (w->conditions && w->count == DRIVERI_BATCH_STATEMENTS_MAX) {
        (void)base_err_set(
            w->err, BASE_E_LIMIT,
            "a checked write is limited to %d rows of a partition; change fewer rows "
            "at a time, or SELECT ringlet_batch('unlogged')",
            DRIVERI_BATCH_STATEMENTS_MAX);
        return NULL;
    }
    if (w->logged && w->count == DRIVERI_BATCH_STATEMENTS_MAX) {
        (void)base_err_set(w->err, BASE_E_LIMIT,
                           "a batch is limited to %d rows; commit more often, or SELECT "
                           "ringlet_batch('unlogged'), which sends each partition separately",
                           DRIVERI_BATCH_STATEMENTS_MAX);
        return NULL;
    }

    size_t initialized = w->cap;
    if (base_array_reserve((void **)&w->statements, &w->cap, w->count + 1, sizeof *w->statements) !=
        BASE_OK) {
        (void)base_err_no_memory(w->err, "write");
        return NULL;
    }
    while (initialized < w->cap)
        driveri_statement_init(&w->statements[initialized++]);

    struct driveri_statement *s = &w->statements[w->count++];
    driveri_statement_reset(s);
    s->group = w->group;
    return s;
}

/* Returns the first error that occurred while `s` was built. */
static int check_statement(const struct write_state *w, const struct driveri_statement *s)
{
    return s->rc == BASE_OK ? BASE_OK
                            : base_err_set(w->err, s->rc, "write: %s", base_err_describe(s->rc));
}

static int corrupt_mutation(const struct write_state *w)
{
    return base_err_set(w->err, BASE_E_CORRUPT, "write: malformed mutation");
}

static void put_timestamp(struct driveri_statement *s, int64_t ts)
{
    driveri_put_text(s, " USING TIMESTAMP ");
    driveri_put_bigint(s, ts);
    s->timestamp_at = s->count;
}

/* Deletions. */

/* Appends the FROM and USING clauses of a DELETE. */
static void put_delete_source(const struct write_state *w, struct driveri_statement *s,
                              const struct model_table *table, int64_t ts)
{
    driveri_put_text(s, " FROM ");
    driveri_put_table(s, table);
    s->counts = model_table_has_counters(table);
    if (!s->counts && !w->conditions) /* the others take no client timestamp */
        put_timestamp(s, ts);
}

/* Adds a DELETE for `range`, or for the whole partition if it is NULL. */
static int add_range_delete(struct write_state *w, const struct model_table *table,
                            struct base_slice pkey, const struct model_range *range, int64_t ts)
{
    struct driveri_statement *s = add_statement(w);
    if (!s)
        return base_err_code(w->err);
    driveri_put_text(s, "DELETE");
    put_delete_source(w, s, table, ts);
    BASE_TRY(driveri_put_partition(s, table, pkey, w->err));
    if (range)
        BASE_TRY(driveri_put_range(s, table, range, true, w->err));
    return check_statement(w, s);
}

/* Values. */

/* Returns true for a null that CQL cannot assign, to a counter or to a column with constraints. */
static bool needs_delete(const struct driveri_assignment *a)
{
    return a->is_null && (a->column->type->kind == MODEL_TYPE_COUNTER || a->column->check.len);
}

/* Returns true if `a` is still pending and fits a statement with this timestamp and TTL. */
static bool can_join_statement(const struct driveri_assignment *a, int64_t ts, int32_t ttl)
{
    /* A null can join a statement with any TTL. */
    return !a->is_done && !needs_delete(a) && a->ts == ts && (a->ttl == ttl || a->is_null);
}

/* CQL requires each INSERT and UPDATE to name the NOT NULL columns, but SQL has checked the row as
 * a whole. Returns true if the next statement must therefore bind `column` to `unset`. */
static bool needs_unset(const struct model_column *column, struct base_slice ckey,
                        const struct driveri_assignment *all, size_t count, int64_t ts, int32_t ttl)
{
    if (!model_check_is_not_null(column) || (!ckey.len && column->kind != MODEL_COLUMN_STATIC))
        return false;
    for (size_t i = 0; i < count; i++)
        if (all[i].column == column && can_join_statement(&all[i], ts, ttl))
            return false;
    return true;
}

static const struct driveri_value_ref unset = {.state = CQL_VALUE_UNSET};

/* Appends an assignment that leaves `column` unchanged, and a comma. */
static void put_unset_assignment(struct driveri_statement *s, const struct model_column *column)
{
    driveri_put_name(s, column->name);
    driveri_put_text(s, " = ");
    if (column->type->kind == MODEL_TYPE_COUNTER) {
        driveri_put_name(s, column->name);
        driveri_put_text(s, " + ");
    }
    driveri_put_value_ref(s, unset);
    driveri_put_text(s, ", ");
}

/* Returns true if `a` can follow `last` in one UPDATE. An UPDATE can set several map entries or UDT
 * fields of a column, but can add to a column only once. It takes only one assignment per list,
 * because list indexes shift between the assignments of a statement but not between the statements
 * of a batch. */
static bool can_follow(const struct driveri_assignment *a, const struct driveri_assignment *last)
{
    return a->column != last->column || (a->assignment_kind == last->assignment_kind &&
                                         a->column->type->kind != MODEL_TYPE_LIST &&
                                         (a->assignment_kind == DRIVERI_ASSIGN_ENTRY ||
                                          a->assignment_kind == DRIVERI_ASSIGN_FIELD));
}

/* Returns true if all[i] must wait for an earlier assignment to the same list. The server appends
 * elements in the order of the statements, whatever their timestamps are. */
static bool waits_for_predecessor(const struct driveri_assignment *all, size_t i)
{
    return i > 0 && all[i].column->type->kind == MODEL_TYPE_LIST &&
           all[i - 1].column == all[i].column && !all[i - 1].is_done;
}

static void put_using(const struct write_state *w, struct driveri_statement *s, int64_t ts,
                      int32_t ttl)
{
    if (!w->conditions) /* the server assigns the timestamp of a conditional write */
        put_timestamp(s, ts);
    driveri_put_text(s, w->conditions ? " USING TTL " : " AND TTL ");
    driveri_put_int(s, ttl);
}

/* Appends the primary key as conditions. `originals` (model_row.originals) replaces the clustering
 * values that the key does not preserve exactly, such as the decimal 1.50. */
static int put_key(struct write_state *w, struct driveri_statement *s,
                   const struct model_table *table, struct base_slice pkey, struct base_slice ckey,
                   struct base_slice originals)
{
    const struct model_range row = {ckey, ckey};
    struct base_reader in = base_reader(originals);
    struct base_slice value;
    BASE_TRY(driveri_put_partition(s, table, pkey, w->err));
    size_t i = s->count;
    if (ckey.len)
        BASE_TRY(driveri_put_range(s, table, &row, true, w->err));
    for (; base_get_bytes(&in, &value); i++) {
        if (i == s->count || base_buf_put_slice(&s->bytes, value) != BASE_OK)
            return corrupt_mutation(w);
        s->value_refs[i] =
            (struct driveri_value_ref){s->bytes.len - value.len, value.len, CQL_VALUE_SET};
    }
    return BASE_OK;
}

/* Adds an INSERT for the row marker and the values that share its timestamp and TTL. put_key()
 * supplies the bound values of the key; the text that it generates is discarded. */
static int add_insert(struct write_state *w, const struct model_table *table,
                      struct base_slice pkey, struct base_slice ckey, const struct model_row *row,
                      struct driveri_assignment *all, size_t count)
{
    struct driveri_statement *s = add_statement(w);
    int32_t ttl = driveri_ttl_left(w->now_s, row->ttl, row->expires_s);
    if (!s)
        return base_err_code(w->err);

    BASE_TRY(put_key(w, s, table, pkey, ckey, row->originals));
    size_t keys = s->count;

    base_buf_reset(&s->text);
    driveri_put_text(s, "INSERT INTO ");
    driveri_put_table(s, table);
    for (size_t i = 0; i < keys; i++) {
        driveri_put_text(s, i ? ", " : " (");
        driveri_put_name(s, table->columns[i].name);
    }
    for (size_t i = 0; i < count; i++)
        if (all[i].assignment_kind == DRIVERI_ASSIGN_VALUE &&
            can_join_statement(&all[i], row->row_ts, ttl)) {
            driveri_put_text(s, ", ");
            driveri_put_name(s, all[i].column->name);
        }
    size_t unset_count = 0;
    for (size_t i = keys; table->has_checks && i < table->column_count; i++)
        if (needs_unset(&table->columns[i], ckey, all, count, row->row_ts, ttl)) {
            driveri_put_text(s, ", ");
            driveri_put_name(s, table->columns[i].name);
            unset_count++;
        }

    /* The values follow in the same order as the names above. */
    driveri_put_text(s, ") VALUES (?");
    for (size_t i = 1; i < keys; i++)
        driveri_put_text(s, ", ?");
    for (size_t i = 0; i < count; i++)
        if (all[i].assignment_kind == DRIVERI_ASSIGN_VALUE &&
            can_join_statement(&all[i], row->row_ts, ttl)) {
            driveri_put_text(s, ", ");
            driveri_put_value(s, all[i].value, all[i].is_null);
            s->is_non_idempotent |= !driveri_assignment_is_idempotent(&all[i]);
            all[i].is_done = true;
        }
    for (size_t i = 0; i < unset_count; i++) {
        driveri_put_text(s, ", ");
        driveri_put_value_ref(s, unset);
    }

    driveri_put_text(s, ")");
    if (w->if_absent)
        driveri_put_text(s, " IF NOT EXISTS");
    put_using(w, s, row->row_ts, ttl);
    return check_statement(w, s);
}

/* Adds one DELETE for all[0] and the other assignments with its timestamp that need one. */
static int add_column_delete(struct write_state *w, const struct model_table *table,
                             struct base_slice pkey, struct base_slice ckey,
                             struct base_slice originals, struct driveri_assignment *all,
                             size_t count)
{
    struct driveri_statement *s = add_statement(w);
    if (!s)
        return base_err_code(w->err);
    for (size_t i = 0; i < count; i++) {
        if (!needs_delete(&all[i]) || all[i].ts != all[0].ts)
            continue;
        driveri_put_text(s, i ? ", " : "DELETE ");
        driveri_put_name(s, all[i].column->name);
        all[i].is_done = true;
    }
    put_delete_source(w, s, table, all[0].ts);
    BASE_TRY(put_key(w, s, table, pkey, ckey, originals));
    return check_statement(w, s);
}

/* Adds DELETE and UPDATE statements until every assignment is done. */
static int add_updates(struct write_state *w, const struct model_table *table,
                       struct base_slice pkey, struct base_slice ckey, struct base_slice originals,
                       struct driveri_assignment *all, size_t count)
{
    for (size_t i = 0; i < count; i++)
        if (!all[i].is_done && needs_delete(&all[i]))
            BASE_TRY(add_column_delete(w, table, pkey, ckey, originals, all + i, count - i));

    /* Each UPDATE takes the assignments that can share one timestamp and one TTL. */
    for (size_t first = 0; first < count; first++) {
        if (all[first].is_done)
            continue;
        int64_t ts = all[first].ts;
        int32_t ttl = all[first].ttl;
        for (size_t i = first; i < count && all[first].is_null; i++) /* a null can take any TTL */
            if (!all[i].is_done && all[i].ts == ts && !all[i].is_null) {
                ttl = all[i].ttl;
                break;
            }

        struct driveri_statement *s = add_statement(w);
        if (!s)
            return base_err_code(w->err);
        driveri_put_text(s, "UPDATE ");
        driveri_put_table(s, table);
        if (!model_table_has_counters(table))
            put_using(w, s, ts, ttl);

        driveri_put_text(s, " SET ");
        for (size_t i = 0; table->has_checks && i < table->column_count; i++)
            if (needs_unset(&table->columns[i], ckey, all, count, ts, ttl))
                put_unset_assignment(s, &table->columns[i]);
        const struct driveri_assignment *last = NULL;
        for (size_t i = first; i < count; i++) {
            if (!can_join_statement(&all[i], ts, ttl) || waits_for_predecessor(all, i) ||
                (last && !can_follow(&all[i], last)))
                continue;
            driveri_put_text(s, last ? ", " : "");
            driveri_put_assignment(s, &all[i]);
            all[i].is_done = true;
            last = &all[i];
        }

        BASE_TRY(put_key(w, s, table, pkey, ckey, originals));
        BASE_TRY(check_statement(w, s));
    }
    return BASE_OK;
}

/* Adds the statements for one row. An empty `ckey` denotes the partition's static row. */
static int translate_row(struct write_state *w, const struct model_table *table,
                         struct base_slice pkey, struct base_slice ckey, struct base_slice encoded)
{
    struct model_row row;
    struct driveri_assignment *all;
    size_t assignments;
    if (!model_row_decode(encoded, &row))
        return corrupt_mutation(w);
    base_arena_reset(&w->arena);
    if (!model_deletion_is_none(row.deletion)) {
        const struct model_range range = {ckey, ckey};
        BASE_TRY(add_range_delete(w, table, pkey, &range, row.deletion.ts));
    }
    BASE_TRY(driveri_build_assignments(&w->arena, table, &row, w->now_s, &w->ends, &all,
                                       &assignments, w->err));
    if (!model_table_has_counters(table) && (row.flags & MODEL_ROW_LIVENESS))
        BASE_TRY(add_insert(w, table, pkey, ckey, &row, all, assignments));
    return add_updates(w, table, pkey, ckey, row.originals, all, assignments);
}

/* Conditional writes. */

static int refuse_condition(const struct write_state *w)
{
    return base_err_set(w->err, BASE_E_INVALID,
                        "CQL cannot express this transaction as one conditional write; commit its "
                        "statements separately, or SELECT ringlet_last_write_wins(1)");
}

static int compare_conditions(const void *a, const void *b)
{
    return base_slice_compare(((const struct model_condition *)a)->ckey,
                              ((const struct model_condition *)b)->ckey);
}

/* Decodes preconditions (node/conditional/preconditions.c), the only conditions that arrive here.
 * Lightweight transactions written in CQL are passed through by query.c instead. */
static int decode_conditions(struct write_state *w, struct base_slice encoded)
{
    struct base_reader in = base_reader(encoded);
    uint64_t count;
    if (!base_get_varint(&in, &count) || count == 0 || count > encoded.len)
        return corrupt_mutation(w);
    if (!(w->conditions = calloc(count, sizeof *w->conditions)))
        return base_err_no_memory(w->err, "write");

    for (; w->condition_count < count; w->condition_count++) {
        struct model_condition *c = &w->conditions[w->condition_count];
        if (!model_condition_decode(&in, c))
            return corrupt_mutation(w);
        if (c->kind == MODEL_CONDITION_FETCH ||
            (c->kind == MODEL_CONDITION_COLUMN &&
             (c->element != MODEL_CONDITION_WHOLE ||
              (c->op != MODEL_CONDITION_EQ && c->op != MODEL_CONDITION_NE))))
            return refuse_condition(w);
    }

    qsort(w->conditions, count, sizeof *w->conditions, compare_conditions);
    return BASE_OK;
}

/* Makes the conditions of the next row current. */
static void select_conditions(struct write_state *w, struct base_slice ckey)
{
    w->if_absent = false;
    for (w->row_from = w->row_upto; w->row_upto < w->condition_count &&
                                    base_slice_equal(w->conditions[w->row_upto].ckey, ckey);)
        w->if_absent |= w->conditions[w->row_upto++].kind == MODEL_CONDITION_NOT_EXISTS;
}

/* Appends `column = ?` or `column != ?` to the IF clause of `s`, which has *count of them. */
static void put_comparison(struct driveri_statement *s, const struct model_column *column,
                           bool is_equal, struct model_condition_operand operand, size_t *count)
{
    driveri_put_text(s, (*count)++ ? " AND " : " IF ");
    driveri_put_name(s, column->name);
    driveri_put_text(s, is_equal ? " = " : " != ");
    driveri_put_value(s, operand.value, operand.is_null);
}

/* Appends the conditions of the current row to `s`, an UPDATE or a DELETE. It cannot have IF NOT
 * EXISTS, so an absent row is one whose columns of `kind` are all null. */
static int put_conditions(struct write_state *w, const struct model_table *table,
                          enum model_column_kind kind, struct driveri_statement *s)
{
    size_t count = 0;
    for (size_t i = 0; w->if_absent && i < table->column_count; i++)
        if (table->columns[i].kind == kind)
            put_comparison(s, &table->columns[i], true,
                           (struct model_condition_operand){.is_null = true}, &count);

    for (size_t i = w->row_from; !w->if_absent && i < w->row_upto; i++) {
        struct model_condition c = w->conditions[i];
        struct model_condition_operand operand = {0};
        uint8_t is_present;
        if (c.kind != MODEL_CONDITION_COLUMN)
            continue;
        const struct model_column *column = model_table_column_by_id(table, c.column);
        if (!column)
            return base_err_set(w->err, BASE_E_STALE, "a column was dropped concurrently");
        if (!base_get_u8(&c.operands, &is_present) ||
            (is_present && !base_get_bytes(&c.operands, &operand.value)))
            return corrupt_mutation(w);
        operand.is_null = !is_present;
        put_comparison(s, column, c.op == MODEL_CONDITION_EQ, operand, &count);
    }

    if (count == 0 && w->if_absent)
        return refuse_condition(w);
    if (count == 0 && w->row_from < w->row_upto)
        driveri_put_text(s, " IF EXISTS");
    return check_statement(w, s);
}

/* Extends the array *all of *count assignments by a null for each other regular column. */
static int assign_nulls(struct write_state *w, const struct model_table *table, int64_t ts,
                        struct driveri_assignment **all, size_t *count)
{
    const size_t old_count = *count;
    struct driveri_assignment *longer =
        base_arena_alloc(&w->arena, (old_count + table->column_count) * sizeof *longer);
    if (!longer)
        return base_err_no_memory(w->err, "write");
    memcpy(longer, *all, old_count * sizeof *longer);
    for (const struct model_column *c = table->columns; c < table->columns + table->column_count;
         c++) {
        size_t i = 0;
        while (i < old_count && longer[i].column != c)
            i++;
        if (i == old_count && c->kind == MODEL_COLUMN_REGULAR)
            longer[(*count)++] =
                (struct driveri_assignment){.column = c, .ts = ts, .is_null = true};
    }
    *all = longer;
    return BASE_OK;
}

/* Adds the statements for one row of a conditional write, with its conditions. A DELETE would hide
 * the values of the same batch, so a row that is replaced gets nulls instead. */
static int translate_conditional_row(struct write_state *w, const struct model_table *table,
                                     struct base_slice pkey, struct base_slice ckey,
                                     struct base_slice encoded)
{
    const enum model_column_kind kind = ckey.len ? MODEL_COLUMN_REGULAR : MODEL_COLUMN_STATIC;
    struct model_row row;
    struct driveri_assignment *all;
    size_t count;
    if (!model_row_decode(encoded, &row))
        return corrupt_mutation(w);

    select_conditions(w, ckey);
    const bool has_row_marker = row.flags & MODEL_ROW_LIVENESS;
    if (!has_row_marker && !row.cells.len) {
        const int rc = translate_row(w, table, pkey, ckey, encoded);
        return rc == BASE_OK ? put_conditions(w, table, kind, &w->statements[w->count - 1]) : rc;
    }

    base_arena_reset(&w->arena);
    const bool needs_update = w->row_from < w->row_upto && !(w->if_absent && has_row_marker);
    BASE_TRY(driveri_build_assignments(&w->arena, table, &row, w->now_s, &w->ends, &all, &count,
                                       w->err));
    /* A row with a precondition and only a row marker is a renewal of one whose columns are all
     * null. */
    if (!w->if_absent && (!model_deletion_is_none(row.deletion) || (needs_update && count == 0)))
        BASE_TRY(assign_nulls(w, table, row.row_ts, &all, &count));

    if (has_row_marker)
        BASE_TRY(add_insert(w, table, pkey, ckey, &row, all, needs_update ? 0 : count));
    const size_t first_update = w->count;
    BASE_TRY(add_updates(w, table, pkey, ckey, row.originals, all, count));
    if (!needs_update)
        return BASE_OK;

    return first_update < w->count ? put_conditions(w, table, kind, &w->statements[first_update])
                                   : refuse_condition(w);
}

/* Adds an UPDATE that assigns nothing for each row before `ckey` that only has conditions, or for
 * all remaining ones if `ckey` is NULL. */
static int add_guards(struct write_state *w, const struct model_table *table,
                      struct base_slice pkey, const struct base_slice *ckey)
{
    while (w->row_upto < w->condition_count &&
           (!ckey || base_slice_compare(w->conditions[w->row_upto].ckey, *ckey) < 0)) {
        const struct base_slice row = w->conditions[w->row_upto].ckey;
        const enum model_column_kind kind = row.len ? MODEL_COLUMN_REGULAR : MODEL_COLUMN_STATIC;
        size_t column = 0;
        while (column < table->column_count && table->columns[column].kind != kind)
            column++;
        if (column == table->column_count)
            return refuse_condition(w);

        struct driveri_statement *s = add_statement(w);
        if (!s)
            return base_err_code(w->err);
        driveri_put_text(s, "UPDATE ");
        driveri_put_table(s, table);
        driveri_put_text(s, " SET ");
        for (size_t i = column + 1; table->has_checks && i < table->column_count; i++)
            if (needs_unset(&table->columns[i], row, NULL, 0, 0, 0))
                put_unset_assignment(s, &table->columns[i]);
        driveri_put_name(s, table->columns[column].name);
        driveri_put_text(s, " = ");
        driveri_put_value_ref(s, unset);

        BASE_TRY(put_key(w, s, table, pkey, row, (struct base_slice){0}));
        select_conditions(w, row);
        BASE_TRY(put_conditions(w, table, kind, s));
    }
    return BASE_OK;
}

static int translate_conditional(struct write_state *w, const struct model_table *table,
                                 struct model_mutation *m)
{
    struct base_slice ckey = {0}, row;
    if (m->range_count || !model_deletion_is_none(m->deletion))
        return refuse_condition(w);
    if (m->static_row.len)
        BASE_TRY(translate_conditional_row(w, table, m->pkey, ckey, m->static_row));
    for (uint64_t i = 0; i < m->row_count; i++) {
        if (!model_mutation_next_row(&m->rows, &ckey, &row))
            return corrupt_mutation(w);
        BASE_TRY(add_guards(w, table, m->pkey, &ckey));
        BASE_TRY(translate_conditional_row(w, table, m->pkey, ckey, row));
    }
    return add_guards(w, table, m->pkey, NULL);
}

/* Adds the statements for one mutation, consuming its readers. It sends nothing. */
static int translate_mutation(struct write_state *w, struct model_mutation *m)
{
    const struct model_table *table = model_schema_table_by_id(w->schema, m->table_id);
    if (!table)
        return base_err_set(w->err, BASE_E_NOTFOUND,
                            "the table was dropped, or its primary key was changed");
    if (w->conditions)
        return translate_conditional(w, table, m);

    if (!model_deletion_is_none(m->deletion))
        BASE_TRY(add_range_delete(w, table, m->pkey, NULL, m->deletion.ts));
    for (uint64_t i = 0; i < m->range_count; i++) {
        struct model_range_deletion range;
        if (!model_mutation_next_range(&m->ranges, &range))
            return corrupt_mutation(w);
        const struct model_range bounds = {range.lo, range.hi};
        BASE_TRY(add_range_delete(w, table, m->pkey, &bounds, range.deletion.ts));
    }

    if (m->static_row.len)
        BASE_TRY(translate_row(w, table, m->pkey, (struct base_slice){0}, m->static_row));
    for (uint64_t i = 0; i < m->row_count; i++) {
        struct base_slice ckey, row;
        if (!model_mutation_next_row(&m->rows, &ckey, &row))
            return corrupt_mutation(w);
        BASE_TRY(translate_row(w, table, m->pkey, ckey, row));
    }
    return BASE_OK;
}

/* Sending. */

static int compare_timestamps(const void *left, const void *right)
{
    const int64_t a = (int64_t)base_get_be64(*(uint8_t *const *)left);
    const int64_t b = (int64_t)base_get_be64(*(uint8_t *const *)right);
    return (a > b) - (a < b);
}

/* Replaces the statements' timestamps by current ones in the same order. An earlier time would lose
 * to whatever was committed while the transaction was open. */
static int redate(struct write_state *w)
{
    uint8_t **all = calloc(w->count + 1, sizeof *all);
    size_t count = 0;
    if (!all)
        return base_err_no_memory(w->err, "write");
    for (const struct driveri_statement *s = w->statements; s < w->statements + w->count; s++)
        if (s->timestamp_at)
            all[count++] = s->bytes.data + s->value_refs[s->timestamp_at - 1].at;
    qsort(all, count, sizeof *all, compare_timestamps);

    driveri_await_clock(w->foreign, false);
    for (uint64_t i = 0, old = 0, now = 0; i < count; i++) {
        if (i == 0 || base_get_be64(all[i]) != old)
            now = (uint64_t)node_timestamp(w->foreign->node);
        old = base_get_be64(all[i]);
        base_put_be64(all[i], now);
    }
    free(all);
    return BASE_OK;
}

static struct driveri_request_options options_of(const struct write_state *w)
{
    return (struct driveri_request_options){.consistency = w->consistency,
                                            .session = w->session,
                                            .once = w->conditions != NULL,
                                            .local_serial = w->local_serial && w->conditions};
}

/* Receives the response to a statement that was sent on `conn`. Resends an idempotent statement if
 * the connection broke. */
static int receive_write_response(struct write_state *w, struct driveri_pooled *conn,
                                  const struct driveri_statement *s, struct base_err *err)
{
    const struct driveri_request_options options = options_of(w);
    struct driver_reply reply;
    BASE_AUTO_ARENA(arena);
    int rc = driveri_receive(w->foreign, conn, s, &options, &arena, &reply, err);
    const bool lost = rc == BASE_E_CLOSED;
    for (size_t i = 0;
         rc == BASE_E_CLOSED && !s->is_non_idempotent && i <= w->foreign->location->endpoint_count;
         i++) {
        rc = driveri_send(w->foreign, s, &options, &conn, err);
        if (rc == BASE_OK)
            rc = driveri_receive(w->foreign, conn, s, &options, &arena, &reply, err);
    }
    return driveri_write_outcome(rc, lost, err);
}

/* Returns true if statement `next` must wait for those in flight, from `oldest` on. Timestamps do
 * not order counter changes or list elements, so two such writes to a partition must not race. */
static bool must_wait(const struct write_state *w, size_t oldest, size_t next)
{
    const struct driveri_statement *s = &w->statements[next];
    bool waits = next - oldest == IN_FLIGHT_MAX;
    for (size_t i = oldest; i < next && !waits && (s->is_non_idempotent || s->counts); i++)
        waits = w->statements[i].token == s->token;
    return waits;
}

/* Sends the statements [from, upto) individually, with up to IN_FLIGHT_MAX of them in flight. */
static int send_each(struct write_state *w, size_t from, size_t upto)
{
    const struct driveri_request_options options = options_of(w);
    struct driveri_pooled *conns[IN_FLIGHT_MAX];
    size_t sent = from, done = from;
    int rc = BASE_OK;

    while (done < sent || (rc == BASE_OK && sent < upto)) {
        if (rc == BASE_OK && sent < upto && !must_wait(w, done, sent)) {
            rc = driveri_send(w->foreign, &w->statements[sent], &options,
                              &conns[sent % IN_FLIGHT_MAX], w->err);
            sent += rc == BASE_OK;
            continue;
        }

        struct base_err cause = {0};
        const int one =
            receive_write_response(w, conns[done % IN_FLIGHT_MAX], &w->statements[done], &cause);
        w->stored_count += one == BASE_OK;
        done++;

        /* The first error is reported, unless it would hide that a write may have taken effect. */
        const bool invites_retry = node_code_after_partial_write(rc) != rc;
        if (one != BASE_OK && (rc == BASE_OK || invites_retry || one == BASE_E_UNKNOWN)) {
            rc = one;
            base_err_copy(w->err, &cause);
        }
    }
    return rc;
}

/* Sends the statements [from, upto) as one batch, or as a plain statement if there is only one. */
static int send_batch(struct write_state *w, size_t from, size_t upto, bool logged)
{
    if (upto - from == 1)
        return send_each(w, from, upto);

    const struct driveri_request_options options = options_of(w);
    const int rc = driveri_execute_batch(w->foreign, &w->statements[from], upto - from, logged,
                                         &options, w->err);
    if (rc == BASE_OK)
        w->stored_count += upto - from;
    if (rc != BASE_E_INVALID ||
        driver_classify_error(base_err_text(w->err), NULL) != DRIVER_ERROR_BATCH_SIZE)
        return rc;

    if (node_session_is_batch_unlogged(w->session))
        return base_err_wrap(
            w->err, BASE_E_LIMIT,
            "an atomic write exceeds the server's batch size limit (to change the "
            "key of a large row, INSERT the new row, commit, and DELETE the old one)");
    return base_err_wrap(
        w->err, BASE_E_LIMIT,
        "the transaction exceeds the server's batch size limit (commit more often, or SELECT "
        "ringlet_batch('unlogged'), which sends each partition separately)");
}

/* Adds the mutation to the current group, or starts a new group if it belongs to another partition
 * or would exceed GROUP_BYTES. */
static void assign_group(struct write_state *w, const struct model_mutation *m, size_t size)
{
    if (!base_slice_equal(m->pkey, w->pkey) || !base_uuid_equal(m->table_id, w->table_id) ||
        w->group_bytes + size > GROUP_BYTES) {
        w->group++;
        w->group_bytes = 0;
    }
    w->group_bytes += size;
    w->pkey = m->pkey;
    w->table_id = m->table_id;
}

/* Sends the statements in unlogged mode: a group of several as an unlogged batch, and the others
 * individually and concurrently. */
static int send_by_partition(struct write_state *w)
{
    int rc = BASE_OK;
    for (size_t from = 0, upto; rc == BASE_OK && from < w->count; from = upto) {
        size_t single = from; /* statements before it are alone in their groups */
        while (single < w->count && (single + 1 == w->count || w->statements[single].group !=
                                                                   w->statements[single + 1].group))
            single++;
        upto = single;
        if (single == from)
            while (upto < w->count && upto - from < DRIVERI_BATCH_STATEMENTS_MAX &&
                   w->statements[upto].group == w->statements[from].group)
                upto++;
        rc = single > from ? send_each(w, from, upto) : send_batch(w, from, upto, false);
    }

    if (rc == BASE_OK)
        return rc;
    if (w->stored_count)
        rc = base_err_wrap(w->err, node_code_after_partial_write(rc),
                           "partial write: %zu of %zu CQL statements were stored", w->stored_count,
                           w->count);
    if (rc != BASE_E_OVERLOADED && driveri_has_non_idempotent(w->statements, w->count))
        node_forbid_resending(w->session, rc, w->err);
    return rc;
}

/* Sends the statements of a conditional write. Returns CONDITION if it was not applied. */
static int send_conditional(struct write_state *w)
{
    const struct driveri_request_options options = options_of(w);
    struct driver_reply reply = {0};
    struct driveri_pooled *conn;
    if (w->count > 1)
        return send_batch(w, 0, w->count, true);
    int rc = driveri_send(w->foreign, w->statements, &options, &conn, w->err);
    if (rc == BASE_OK)
        rc = driveri_receive(w->foreign, conn, w->statements, &options, &w->arena, &reply, w->err);
    rc = driveri_write_outcome(rc, false, w->err);
    return rc == BASE_OK ? driveri_check_applied(&reply, &w->arena, w->err) : rc;
}

static void free_write_state(struct write_state *w)
{
    for (size_t i = 0; i < w->cap; i++)
        driveri_statement_fini(&w->statements[i]);
    free(w->statements);
    free(w->conditions);
    base_arena_fini(&w->arena);
    model_schema_release(w->schema);
}

int driveri_measure_mutation(struct node_session *session, const struct model_mutation *mutation,
                             size_t *statement_count, size_t *message_size, struct base_err *err)
{
    /* Bytes in a BATCH request. Each statement has a kind, a prepared id with its length, and a
     * value count. Each value has a length. */
    enum { STATEMENT_OVERHEAD = 1 + 2 + 16 + 2, VALUE_OVERHEAD = 4 };
    struct base_err local_err = {0};
    struct model_mutation m = *mutation;
    struct write_state w = {.schema = node_schema(node_session_node(session)),
                            .now_s = node_now_s(node_session_node(session)),
                            .err = &local_err};

    base_arena_init(&w.arena);
    int rc = translate_mutation(&w, &m);

    *statement_count += w.count;
    for (size_t at = 0; at < w.count; at++) {
        const struct driveri_statement *s = &w.statements[at];
        *message_size += STATEMENT_OVERHEAD;
        for (size_t i = 0; i < s->count; i++)
            *message_size += VALUE_OVERHEAD + s->value_refs[i].len;
    }

    free_write_state(&w);
    if (rc != BASE_OK)
        base_err_copy(err, &local_err);
    return rc;
}

int driveri_translate_mutations(struct model_schema *schema, struct base_reader *in,
                                size_t size_bytes, int64_t now_s,
                                int (*send)(void *ctx, struct driveri_statement *statements,
                                            size_t count, struct base_err *err),
                                void *ctx, struct base_err *err)
{
    struct base_err local_err = {0};
    struct write_state w = {
        .schema = model_schema_acquire(schema), .now_s = now_s, .err = &local_err};
    struct model_mutation m;
    const uint8_t *start = in->next;
    int rc = BASE_OK;
    base_arena_init(&w.arena);
    while (rc == BASE_OK && base_reader_left(in) && (size_t)(in->next - start) < size_bytes) {
        w.group = base_reader_left(in);
        rc = model_mutation_decode(in, &m) ? translate_mutation(&w, &m) : corrupt_mutation(&w);
    }

    if (rc != BASE_OK)
        base_err_copy(err, &local_err);
    else if (w.count)
        rc = send(ctx, w.statements, w.count, err);
    free_write_state(&w);
    return rc;
}

int driveri_check_conditional(struct node_session *session, const struct model_write *spec,
                              struct base_err *err)
{
    struct base_err local_err = {0};
    struct base_reader in = base_reader(spec->mutations);
    struct model_mutation m;
    struct write_state w = {.schema = node_schema(node_session_node(session)),
                            .now_s = node_now_s(node_session_node(session)),
                            .err = &local_err};
    base_arena_init(&w.arena);
    int rc = spec->condition.len ? decode_conditions(&w, spec->condition) : BASE_OK;
    if (rc == BASE_OK && model_mutation_decode(&in, &m))
        rc = translate_mutation(&w, &m);
    free_write_state(&w);
    if (rc != BASE_E_INVALID)
        return BASE_OK; /* the write itself reports or retries any other failure */
    base_err_copy(err, &local_err);
    return rc;
}

int driveri_write(struct node_session *session, const struct node_write_request *write,
                  struct base_err *err)
{
    const struct model_write *spec = write->spec;

    /* The table may have been replaced since a transaction buffered these mutations. */
    BASE_TRY(driveri_refresh_schema(node_session_node(session), session, false, err));
    struct base_err local_err = {0};
    struct write_state w = {.session = session,
                            .foreign = node_session_node(session)->foreign,
                            .schema = node_schema(node_session_node(session)),
                            .consistency = spec->consistency,
                            .now_s = node_now_s(node_session_node(session)),
                            .local_serial = spec->local_serial,
                            .logged = spec->logged,
                            .err = &local_err};

    struct base_reader in = base_reader(spec->mutations);
    base_arena_init(&w.arena);
    int rc = BASE_OK;
    if (spec->condition.len)
        rc = decode_conditions(&w, spec->condition);

    for (size_t i = 0; rc == BASE_OK && i < spec->mutation_count; i++) {
        const uint8_t *from = in.next;
        struct model_mutation m;
        if (!model_mutation_decode(&in, &m)) {
            rc = corrupt_mutation(&w);
            break;
        }
        assign_group(&w, &m, (size_t)(in.next - from));
        rc = translate_mutation(&w, &m);
    }

    /* The batches of a replicated database travel together, so that they share the replicas' syncs.
     * It repeats a write that has failed, and need not learn which part was stored. */
    const bool is_pipelined =
        write->table && model_is_database_table(write->table->name) && w.count <= PIPELINED_MAX;
    if (rc == BASE_OK && !w.conditions && node_write_is_by_clock(write))
        rc = redate(&w);
    if (w.conditions)
        driveri_await_clock(w.foreign, true);
    else
        driveri_note_write(w.foreign, false);

    if (rc == BASE_OK && w.conditions)
        rc = send_conditional(&w);
    else if (rc == BASE_OK && w.count && (spec->logged || is_pipelined))
        rc = send_batch(&w, 0, w.count, spec->logged);
    else if (rc == BASE_OK)
        rc = send_by_partition(&w);
    if (w.conditions)
        driveri_note_write(w.foreign, true);

    free_write_state(&w);
    if (rc != BASE_OK)
        base_err_copy(err, &local_err);
    return rc;
}
