/* Evaluation of one modification statement. Computes its values and its target (partitions and
 * rows), then builds its rows and tombstones.
 *
 * Invariants:
 *  1. Every value is evaluated and checked before the first change is collected.
 *  2. Values are evaluated once and used for all rows of the target.
 *  3. The common case, one row of simple cells, takes one pass and puts only two keys and a row in
 *     the arena. */
#include "cql/modify/modify_private.h"

#include <stdio.h>
#include <stdlib.h>

#include "cql/auth/requirements.h"
#include "cql/core/guard.h"
#include "cql/exec.h"
#include "model/row/index_terms.h"
#include "model/schema/database.h"
#include "model/type/key.h"

static int fail(const struct cqli_update *u, const char *text)
{
    return base_err_set(u->eval.err, BASE_E_INVALID, "%s", text);
}

/* USING TIMESTAMP and USING TTL. */

enum { RESTORE_MARGIN_S = 30 };

int cqli_update_check_timestamp(struct cqli_update *u)
{
    const struct cql_limits *limits = u->run->exec->ports->limits;
    struct base_err warning = {0};
    if (u->ts == MODEL_TS_NONE)
        return base_err_set(u->eval.err, BASE_E_INVALID,
                            "Out of bound timestamp, must be in [%lld, %lld]",
                            (long long)INT64_MIN + 1, (long long)INT64_MAX);
    int rc = limits ? cql_timestamp_check(limits, u->modify->table, u->ts, u->eval.now_us, &warning)
                    : BASE_OK;
    if (rc != BASE_OK)
        return base_err_set(u->eval.err, rc, "%s", warning.text);
    if (warning.text[0])
        cqli_warn(u->run->exec, "%s", warning.text);
    return BASE_OK;
}

/* Sets u->ts from USING TIMESTAMP, or to `default_ts` if that is absent or unset. A lightweight
 * transaction (LWT) always uses `default_ts`. */
static int eval_timestamp(struct cqli_update *u, int64_t default_ts)
{
    struct cql_value value;
    u->ts = default_ts;
    if (u->modify->timestamp && !u->run->conditional) {
        BASE_TRY(cqli_expr_eval(u->modify->timestamp, &u->eval, &value));
        if (value.state == CQL_VALUE_NULL)
            return fail(u, "Invalid null value of timestamp");
        if (value.state == CQL_VALUE_SET && value.bytes.len != 8)
            return fail(u, "Invalid timestamp value: expected 8 bytes");
        if (value.state == CQL_VALUE_SET) {
            u->ts = (int64_t)base_get_be64(value.bytes.data);
            return cqli_update_check_timestamp(u);
        }
    }

    /* The timestamp may come from the batch or from the protocol. The configured timestamp
     * guardrails do not apply to those. */
    return u->run->conditional
               ? BASE_OK
               : cqli_check_auth_timestamp(u->modify->table, u->ts, u->eval.now_us, u->eval.err);
}

static int eval_ttl(struct cqli_update *u)
{
    struct cql_value value;
    if (u->modify->kind == CQL_DELETE)
        return BASE_OK;

    u->ttl = u->modify->table->options.default_time_to_live_s;
    if (u->modify->ttl) {
        BASE_TRY(cqli_expr_eval(u->modify->ttl, &u->eval, &value));
        if (value.state == CQL_VALUE_SET && value.bytes.len != 4)
            return fail(u, "Invalid TTL value: expected 4 bytes");
        /* Null, like 0, means no TTL and overrides the table's default. */
        if (value.state != CQL_VALUE_UNSET)
            u->ttl = value.state == CQL_VALUE_SET ? (int32_t)base_get_be32(value.bytes.data) : 0;
        if (u->ttl < 0)
            return base_err_set(u->eval.err, BASE_E_INVALID,
                                "A TTL must be greater or equal to 0, but was %d", u->ttl);
        if (u->ttl > MODEL_TTL_MAX)
            return base_err_set(u->eval.err, BASE_E_INVALID,
                                "ttl is too large. requested (%d) maximum (%d)", u->ttl,
                                MODEL_TTL_MAX);
    }

    int64_t at = u->now_s + u->ttl;
    u->expires_s = at < MODEL_EXPIRES_MAX ? at : MODEL_EXPIRES_MAX;
    return BASE_OK;
}

/* The keys of INSERT. */

static int check_key(struct cqli_update *u, size_t i, const struct cql_value *value)
{
    if (BASE_LIKELY(value->state == CQL_VALUE_SET))
        return BASE_OK;
    return base_err_set(u->eval.err, BASE_E_INVALID,
                        value->state == CQL_VALUE_NULL
                            ? "Invalid null value in condition for column %.*s"
                            : "Invalid unset value for column %.*s",
                        BASE_SLICE_ARG(u->modify->table->columns[i].name));
}

static int eval_keys(struct cqli_update *u, struct cql_value *keys, size_t count)
{
    if (u->modify->json)
        BASE_TRY(cqli_json_eval(u, keys));
    for (size_t i = 0; i < count; i++) {
        if (!u->modify->json)
            BASE_TRY(cqli_expr_eval(u->modify->keys[i], &u->eval, &keys[i]));
        BASE_TRY(check_key(u, i, &keys[i]));
    }
    return BASE_OK;
}

/* Encodes the partition key values in `keys` as a pkey, that is, the token followed by the key in
 * comparable form. */
static int build_pkey(struct cqli_update *u, const struct cql_value *keys, struct base_slice *out)
{
    size_t n = u->modify->table->partition_key_count, len = 0;
    struct base_slice one,
        *values = n == 1 ? &one : base_arena_alloc(u->eval.arena, n * sizeof *values);
    struct base_buf pk, pkey;
    if (!values)
        return cqli_eval_no_memory(&u->eval);

    for (size_t i = 0; i < n; i++) {
        values[i] = keys[i].bytes;
        len += values[i].len + (n > 1 ? 3 : 0);
    }
    BASE_TRY(model_key_check_length(len, u->eval.err));

    /* A key with a single column is its own serialized form. */
    struct base_slice serialized_key = values[0];
    base_buf_init_in_arena(&pk, u->eval.arena, MODEL_KEY_LEN_MAX);
    if (n > 1 || len == 0) {
        BASE_TRY(model_pk_compose(values, n, &pk, u->eval.err));
        serialized_key = base_buf_view(&pk);
    }

    base_buf_init_in_arena(&pkey, u->eval.arena, MODEL_PKEY_LEN_MAX);
    int rc = model_pkey_put(serialized_key, &pkey);
    *out = base_buf_view(&pkey);
    return cqli_check_alloc(u->eval.err, rc);
}

/* Encodes the original bytes of clustering values that the key does not preserve, such as the
 * decimal 1.00. */
static int encode_original_clustering(struct cqli_update *u, const struct base_slice *values,
                                      size_t count, struct base_slice *originals)
{
    struct base_buf out;
    base_buf_init_in_arena(&out, u->eval.arena, CQLI_WRITE_LEN_MAX);
    for (size_t i = 0; i < count; i++)
        base_buf_add_bytes(&out, values[i]);
    *originals = base_buf_view(&out);
    return cqli_check_alloc(u->eval.err, base_buf_end(&out));
}

int cqli_update_build_ckey(struct cqli_update *u, const struct base_slice *values,
                           struct base_slice *out, struct base_slice *originals)
{
    const struct model_table *table = u->modify->table;
    const struct model_column *columns = table->columns + table->partition_key_count;
    struct base_buf ckey;
    bool exact = true;
    size_t len = 0;

    for (size_t i = 0; i < table->clustering_count; i++)
        len += values[i].len;
    BASE_TRY(model_key_check_length(len, u->eval.err));

    base_buf_init_in_arena(&ckey, u->eval.arena, MODEL_CKEY_LEN_MAX);
    for (size_t i = 0; i < table->clustering_count; i++) {
        const int rc = model_ckey_put(columns[i].type, columns[i].descending, values[i], &ckey,
                                      &exact, u->eval.err);
        if (rc != BASE_OK)
            return base_err_wrap(u->eval.err, rc, "column %.*s", BASE_SLICE_ARG(columns[i].name));
    }

    BASE_TRY(cqli_check_alloc(u->eval.err, model_ckey_end(MODEL_KEY_AT, &ckey)));
    *out = base_buf_view(&ckey);
    return exact ? BASE_OK
                 : encode_original_clustering(u, values, table->clustering_count, originals);
}

static int eval_insert_target(struct cqli_update *u)
{
    const struct model_table *table = u->modify->table;
    size_t partition = table->partition_key_count,
           count = partition + (u->modify->has_row ? table->clustering_count : 0);
    struct cql_value *keys =
        base_arena_alloc(u->eval.arena, (partition + table->clustering_count) * sizeof *keys);
    struct base_slice *values =
        base_arena_alloc(u->eval.arena, (table->clustering_count + 1) * sizeof *values);
    struct base_slice *pkey = base_arena_alloc(u->eval.arena, sizeof *pkey);
    struct model_range *range = base_arena_alloc(u->eval.arena, sizeof *range);
    u->originals = base_arena_zalloc(u->eval.arena, sizeof *u->originals);
    if (!keys || !values || !pkey || !range || !u->originals)
        return cqli_eval_no_memory(&u->eval);

    BASE_TRY(eval_keys(u, keys, count));
    BASE_TRY(build_pkey(u, keys, pkey));
    for (size_t i = partition; i < count; i++)
        values[i - partition] = keys[i].bytes;
    if (u->modify->has_row)
        BASE_TRY(cqli_update_build_ckey(u, values, &range->lo, u->originals));
    range->hi = range->lo;

    u->target =
        (struct cqli_target){.pkeys = pkey, .pkey_count = 1, .slices = {range, u->modify->has_row}};
    return BASE_OK;
}

/* The target of UPDATE and DELETE. */

/* Returns true if the range names one row by its full clustering key. */
static bool is_single_row(const struct model_range *range)
{
    return range->lo.len && range->lo.data[range->lo.len - 1] == MODEL_KEY_AT;
}

/* A table without clustering columns has one row per partition. */
static const uint8_t only_row[] = {MODEL_KEY_AT};
static const struct model_range only_row_range = {{only_row, 1}, {only_row, 1}};

/* Maximum number of rows whose original clustering values are preserved, because each row is
 * compared with the values of IN. Above it, rows have only the normalized form in their keys. */
#define ORIGINALS_MAX 1000

/* Records the clustering values of the target rows as the client supplied them. */
static int save_original_clustering(struct cqli_update *u)
{
    const struct model_slices *rows = &u->target.slices;
    size_t columns = u->modify->table->clustering_count;
    struct base_slice ckey,
        *values = base_arena_alloc(u->eval.arena, rows->count * columns * sizeof *values);
    u->originals = base_arena_zalloc(u->eval.arena, rows->count * sizeof *u->originals);
    if (!values || !u->originals)
        return cqli_eval_no_memory(&u->eval);
    BASE_TRY(cqli_restrictions_clustering_values(u->modify->where, &u->eval, rows, values));
    for (size_t i = 0; i < rows->count; i++)
        BASE_TRY(cqli_update_build_ckey(u, values + i * columns, &ckey, &u->originals[i]));
    return BASE_OK;
}

/* Rejects IN in an LWT, which must address one partition and name each row separately. */
static int check_lwt_has_no_in(const struct cqli_update *u)
{
    const char *what = u->modify->kind == CQL_UPDATE ? "updates" : "deletions";
    if (u->modify->where->key_is_in)
        return u->run->is_batch
                   ? fail(u, "Batch with conditions cannot span multiple partitions (you cannot "
                             "use IN on the partition key)")
                   : base_err_set(u->eval.err, BASE_E_INVALID,
                                  "IN on the partition key is not supported with conditional %s",
                                  what);
    if (u->modify->where->ck_has_in)
        return base_err_set(u->eval.err, BASE_E_INVALID,
                            "IN on the clustering key columns is not supported with conditional %s",
                            what);
    return BASE_OK;
}

/* Evaluates the WHERE clause into u->target. UPDATE and conditional DELETE must name single
 * rows. */
static int eval_where_target(struct cqli_update *u)
{
    const struct cqli_modify *m = u->modify;
    if (u->run->conditional)
        BASE_TRY(check_lwt_has_no_in(u));

    BASE_TRY(cqli_restrictions_eval(m->where, &u->eval, &u->target));
    if (u->target.nothing && m->if_kind != CQLI_IF_NONE)
        return fail(u, "A conditional statement must specify a partition or a row, but this WHERE "
                       "clause can match none: restrict the primary key with = only");
    if (u->target.nothing)
        return BASE_OK;

    if (m->table->clustering_count == 0)
        u->target.slices = (struct model_slices){&only_row_range, 1};
    else if (!m->has_row)
        u->target.slices = (struct model_slices){NULL, 0};

    for (size_t i = 0; m->has_row && i < u->target.slices.count; i++) {
        if (is_single_row(&u->target.slices.ranges[i]))
            continue;
        if (m->kind == CQL_UPDATE)
            return fail(u, "Slice restrictions are not supported on the clustering columns in "
                           "UPDATE statements");
        if (m->if_kind != CQLI_IF_NONE)
            return fail(u, "DELETE statements must restrict all PRIMARY KEY columns with equality "
                           "relations in order to delete non static columns");
    }

    if (m->inexact && m->has_row && u->target.slices.count &&
        u->target.slices.count <= ORIGINALS_MAX && is_single_row(&u->target.slices.ranges[0]))
        return save_original_clustering(u);
    return BASE_OK;
}

/* Values. */

static int eval_operands(struct cqli_update *u)
{
    const struct cqli_modify *m = u->modify;
    for (size_t i = 0; i < m->operation_count; i++) {
        const struct cqli_operation *op = &m->operations[i];
        struct cqli_operands *to = &u->operands[i];
        if (op->element)
            BASE_TRY(cqli_expr_eval(op->element, &u->eval, &to->element));
        if (op->value)
            BASE_TRY(cqli_expr_eval(op->value, &u->eval, &to->value));
    }
    return BASE_OK;
}

/* Returns true if the client has dated the write in the future, through its timestamp or the
 * protocol's now_in_seconds. The node's own timestamps can be ahead after its clock was set
 * back. */
static bool is_dated_ahead(const struct cqli_update *u)
{
    const struct cqli_run *run = u->run;
    const int64_t limit_us = run->now_us + CQL_WRITE_AHEAD_MAX_S * INT64_C(1000000);
    const bool is_given = run->write.has_using_timestamp || run->exec->has_timestamp;
    return (is_given && !run->conditional && u->ts > limit_us) || u->now_s > limit_us / 1000000;
}

/* Sets u->target. In a transaction, the first pass saves the keys and later passes reuse them.
 * INSERT JSON is always evaluated again, because its document also supplies the values. */
static int eval_target(struct cqli_update *u)
{
    struct cqli_saved_keys *saved = u->run->saved_keys ? &u->run->saved_keys[u->run->next] : NULL;
    if (saved && !u->run->is_first_pass && !u->modify->json) {
        u->target = saved->target;
        u->originals = saved->originals;
        return BASE_OK;
    }
    BASE_TRY(u->modify->kind == CQL_INSERT ? eval_insert_target(u) : eval_where_target(u));
    for (size_t i = 0; i < u->target.pkey_count; i++)
        BASE_TRY(cqli_authorize_partition(u->run->exec, u->modify->table, u->target.pkeys[i],
                                          is_dated_ahead(u)));
    if (saved)
        *saved = (struct cqli_saved_keys){u->target, u->originals};
    return BASE_OK;
}

/* CQL addresses tables by name, so a late request of a garbage collector could delete pages that a
 * restore has brought back. A collector chooses its timestamp before it checks the table's ID. The
 * margin covers the skew of the nodes' clocks, and only postpones the work of a new collector. */
static int check_page_deletion(struct cqli_update *u)
{
    const struct model_table *table = u->modify->table;
    if (u->modify->kind != CQL_DELETE || !model_is_database_table(table->name))
        return BASE_OK;

    const struct base_slice time =
        model_options_get(&table->options.extensions, MODEL_DATABASE_RESTORED_KEY);
    char digits[24];
    snprintf(digits, sizeof digits, "%.*s", BASE_SLICE_ARG(time));
    if (time.len && u->ts / 1000000 <= strtoll(digits, NULL, 10) / 1000000 + RESTORE_MARGIN_S)
        return fail(
            u, "The deletion may be meant for pages that a restore has replaced; try again later");
    return BASE_OK;
}

/* Chooses the timestamps that decide between the statement and the others of its execution. These
 * are invariants 4 and 5 of run.c. */
static void order_timestamps(struct cqli_update *u)
{
    const struct cqli_run *run = u->run;
    if (run->saved_keys) {
        /* Each statement takes two timestamps, and the last one ends at run->ts. */
        u->ts = u->deleted_cell_ts = run->ts - 2 * (int64_t)(run->item_count - 1 - run->next);
        u->replaced_ts = u->ts - 1;
        u->deleted_ts = u->deleted_row_ts = run->ts - 2 * (int64_t)run->item_count;
        return;
    }
    u->deleted_ts = run->conditional ? run->before_ts : u->ts;
    u->replaced_ts = run->conditional ? run->before_ts : u->ts - 1;
    u->deleted_row_ts = u->deleted_cell_ts =
        u->modify->table->options.transactional ? u->deleted_ts : u->ts;
}

int cqli_update_begin(struct cqli_run *run, const struct cqli_item *item, int64_t ts,
                      struct cqli_update *u)
{
    struct cql_exec *exec = run->exec;
    *u = (struct cqli_update){
        .modify = item->modify,
        .eval = {.arena = exec->arena,
                 .values = item->values,
                 .value_count = item->value_count,
                 .ports = exec->ports,
                 .now_us = run->now_us,
                 .err = &exec->err},
        .now_s = run->now_s,
        .run = run,
    };

    /* Zero the operands: a deletion has none and must add nothing in estimate_row_size(). */
    u->operands =
        base_arena_zalloc(exec->arena, (item->modify->operation_count + 1) * sizeof *u->operands);
    if (!u->operands)
        return base_err_no_memory(&exec->err, NULL);

    BASE_TRY(eval_timestamp(u, ts));
    BASE_TRY(check_page_deletion(u));
    order_timestamps(u);
    BASE_TRY(eval_ttl(u));
    BASE_TRY(eval_target(u));
    if (!run->is_first_pass)
        BASE_TRY(eval_operands(u));
    return cqli_has_guardrails(exec) ? cqli_update_guard(u) : BASE_OK;
}

/* Rows. */

/* Returns the stored row that was read for this key, or an empty slice. Must be called in ascending
 * key order. */
static struct base_slice take_existing(struct cqli_update *u, size_t partition,
                                       struct base_slice ckey)
{
    const struct cqli_stored_row *found;
    for (; (found = u->found); u->found = found->next) {
        int c = found->partition == partition  ? base_slice_compare(found->ckey, ckey)
                : found->partition < partition ? -1
                                               : 1;
        if (c >= 0)
            return c == 0 ? found->row : (struct base_slice){0};
    }
    return (struct base_slice){0};
}

/* Estimates the encoded size in bytes of a row for operations [from, to), assuming no
 * collections. */
static size_t estimate_row_size(const struct cqli_update *u, struct base_slice originals,
                                size_t from, size_t to)
{
    size_t size = 64 + originals.len;
    for (size_t i = from; i < to; i++)
        size +=
            32 + (u->operands[i].value.state == CQL_VALUE_SET ? u->operands[i].value.bytes.len : 0);
    return size;
}

/* Encodes operations [from, to) as a row. An empty `ckey` denotes the static row. */
static int build_row(struct cqli_update *u, size_t partition, struct base_slice ckey,
                     struct base_slice originals, size_t from, size_t to, struct base_slice *out)
{
    const struct cqli_modify *m = u->modify;
    struct model_row_builder row;
    struct base_buf bytes;
    base_buf_init_in_arena(&bytes, u->eval.arena, CQLI_WRITE_LEN_MAX);

    struct base_slice existing =
        m->reads ? take_existing(u, partition, ckey) : (struct base_slice){0};
    const struct base_slice pkey = u->target.pkeys[partition];
    const bool is_in_transaction = u->run->saved_keys != NULL;
    if (is_in_transaction && m->reads)
        BASE_TRY(cqli_sequence_apply(u, pkey, ckey, &existing));

    int rc = base_buf_reserve(&bytes, estimate_row_size(u, originals, from, to));
    if (rc == BASE_OK)
        rc = model_row_begin(&row, &bytes, u->ts);
    if (rc == BASE_OK && ckey.len && m->kind == CQL_INSERT &&
        model_table_writes_row_markers(m->table))
        rc = model_row_put_liveness(&row, u->ttl, u->expires_s);
    if (rc == BASE_OK)
        rc = model_row_put_originals(&row, originals);
    BASE_TRY(cqli_check_alloc(u->eval.err, rc));

    /* All operations on one column are encoded together. */
    for (size_t n; from < to; from += n) {
        for (n = 1; from + n < to && m->operations[from + n].column == m->operations[from].column;)
            n++;
        BASE_TRY(cqli_cells_put(u, &row, from, n, existing));
    }
    model_row_end(&row);
    *out = base_buf_view(&bytes);

    if (BASE_UNLIKELY(m->table->has_checks))
        BASE_TRY(cqli_update_check_row(u, pkey, ckey, *out));
    BASE_TRY(model_index_check_row(m->table, *out, u->eval.err));
    return is_in_transaction && out->len ? cqli_sequence_record(u, pkey, ckey, *out) : BASE_OK;
}

static int build_row_tombstone(struct cqli_update *u, struct base_slice *out)
{
    struct model_row_builder row;
    struct base_buf bytes;
    base_buf_init_in_arena(&bytes, u->eval.arena, 256);
    int rc = model_row_begin(&row, &bytes, u->deleted_row_ts);
    if (rc == BASE_OK)
        rc = model_row_put_deletion(&row, (struct model_deletion){u->deleted_row_ts, u->now_s});
    BASE_TRY(cqli_check_alloc(u->eval.err, rc));
    model_row_end(&row);
    *out = base_buf_view(&bytes);
    return BASE_OK;
}

/* Adds a row tombstone for each single row of the target, and a range tombstone for each other
 * slice. */
static int delete_slices(struct cqli_update *u, struct cqli_mutations *collector,
                         struct cqli_partition *to)
{
    static const uint8_t first[] = {MODEL_KEY_BEFORE}, last[] = {MODEL_KEY_AFTER};
    const struct model_deletion deletion = {u->deleted_ts, u->now_s};
    for (size_t i = 0; i < u->target.slices.count; i++) {
        const struct model_range *range = &u->target.slices.ranges[i];
        struct base_slice row;
        if (is_single_row(range)) {
            BASE_TRY(build_row_tombstone(u, &row));
            BASE_TRY(cqli_mutations_add_row(collector, to, range->lo, row));
        } else {
            BASE_TRY(cqli_mutations_add_range_tombstone(
                collector, to, range->lo.len ? range->lo : base_slice(first, 1),
                range->hi.len ? range->hi : base_slice(last, 1), deletion));
        }
    }
    return BASE_OK;
}

/* Builds the tombstones of a DELETE without a column list. */
static int build_deletion(struct cqli_update *u, struct cqli_mutations *collector,
                          struct cqli_partition *to)
{
    if (u->modify->has_row && u->modify->table->clustering_count)
        return delete_slices(u, collector, to);
    to->deletion =
        model_deletion_max(to->deletion, (struct model_deletion){u->deleted_ts, u->now_s});
    return BASE_OK;
}

/* Adds the statement's changes to partition number `partition` of the target. */
static int build_partition(struct cqli_update *u, struct cqli_mutations *collector,
                           size_t partition)
{
    const struct cqli_modify *m = u->modify;
    const struct base_slice none = {0};
    struct cqli_partition *to;
    struct base_slice row;

    BASE_TRY(
        cqli_mutations_find_or_add_partition(collector, m->table, u->target.pkeys[partition], &to));
    if (m->kind == CQL_DELETE && m->operation_count == 0)
        return build_deletion(u, collector, to);

    if (m->static_count) {
        BASE_TRY(build_row(u, partition, none, none, 0, m->static_count, &row));
        BASE_TRY(cqli_mutations_add_static_row(collector, to, row));
    }

    /* An UPDATE of only static columns names a row only for the sake of its conditions. */
    bool writes_row = m->kind == CQL_INSERT ? m->has_row : m->operation_count > m->static_count;
    if (writes_row && !m->has_row)
        return fail(u, "Range deletions are not supported for specific columns");
    for (size_t i = 0; writes_row && i < u->target.slices.count; i++) {
        struct base_slice ckey = u->target.slices.ranges[i].lo;
        if (!is_single_row(&u->target.slices.ranges[i]))
            return fail(u, "Range deletions are not supported for specific columns");
        BASE_TRY(build_row(u, partition, ckey, u->originals ? u->originals[i] : none,
                           m->static_count, m->operation_count, &row));
        BASE_TRY(cqli_mutations_add_row(collector, to, ckey, row));
    }
    return BASE_OK;
}

int cqli_update_build(struct cqli_update *u, struct cqli_mutations *collector)
{
    for (size_t i = 0; !u->target.nothing && i < u->target.pkey_count; i++)
        BASE_TRY(build_partition(u, collector, i));
    return BASE_OK;
}

int cqli_update_build_footprint(struct cqli_update *u, struct cqli_mutations *collector)
{
    const struct cqli_modify *m = u->modify;
    const bool deletes_rows = m->kind == CQL_DELETE && m->operation_count == 0;
    for (size_t i = 0; !u->target.nothing && i < u->target.pkey_count; i++) {
        struct cqli_partition *to;
        BASE_TRY(
            cqli_mutations_find_or_add_partition(collector, m->table, u->target.pkeys[i], &to));
        if (deletes_rows)
            BASE_TRY(build_deletion(u, collector, to));
        else if (m->has_row)
            BASE_TRY(delete_slices(u, collector, to));
    }
    return BASE_OK;
}
