/* Merge comparison of one token range at the source and the target. Both sides return their rows in
 * ring order, so a single scan of each finds the differences with very little memory.
 *
 * A cell's "floor" is the latest write time at which it yields to the source. It is just before the
 * start of the copy, unless the copy has since written the cell (README.md). */
#include <unistd.h>

#include "base/consistency.h"
#include "features/backup/copy/copy_private.h"
#include "model/row/condition.h"
#include "model/row/multicell.h"
#include "model/row/mutation.h"
#include "model/row/read.h"
#include "model/type/key.h"
#include "node/client.h"

/* Consecutive target rows to be deleted. They get one range tombstone instead of one tombstone
 * each. */
struct deletion_run {
    bool is_possible; /* CQL can express range deletions for this table */
    uint64_t count;
    size_t at; /* offset in w->mutations of the first row's deletion, not yet in w->count */
    struct base_buf first, last; /* clustering keys of the first and last row */
};

enum { SUSPECTS_MAX = 1024, RECHECKS_MAX = 4, RECHECK_PAUSE_US = 50000 };

/* A row that a check has found different. */
struct suspect {
    int64_t token;
    uint64_t key;   /* see backupi_written_get_key() */
    unsigned round; /* The row has differed in all rounds up to this one. */
};

struct comparison {
    struct backupi_copy_worker *worker;
    struct base_slice pkey;    /* the current partition; points into w->scratch */
    bool is_target_only;       /* only the target has this partition */
    bool is_partition_deleted; /* a partition tombstone dated just before the run has been queued */
    struct deletion_run deletion_run;
    struct base_buf values; /* scratch space for checksums */
    struct base_err *err;

    unsigned round; /* 0 in the first scan, and n in the n-th recheck of a token */
    uint64_t mismatch_count, time_mismatch_count; /* of the first scan */
    struct suspect suspects[SUSPECTS_MAX];        /* the first mismatches, in ring order */
};

static int compare_keys(const struct model_live_row *a, const struct model_live_row *b)
{
    if (!a->pkey.len || !b->pkey.len) /* the end sorts after every row */
        return (a->pkey.len == 0) - (b->pkey.len == 0);
    int c = base_slice_compare(a->pkey, b->pkey);
    return c ? c : base_slice_compare(a->ckey, b->ckey);
}

/* Counts a differing row and adds it to the pass's checksum, which shows whether two passes found
 * the same differences. */
static int count_difference(struct comparison *c, const struct model_table *table,
                            struct base_slice ckey, struct base_slice row)
{
    uint64_t sum;
    int rc = backupi_row_checksum(table, c->pkey, ckey, row, &c->values, &sum, c->err);
    c->worker->copy->sum += sum;
    c->worker->different++;
    return rc;
}

/* Counts a row that the check found different, by the kind of the difference. */
static int count_mismatch(struct comparison *c, struct base_slice ckey, struct base_slice row,
                          struct base_slice target_row)
{
    struct backup_table_copy *copy = c->worker->copy;
    const struct suspect found = {.token = model_token_get(c->pkey.data),
                                  .key = backupi_written_get_key(copy->target, c->pkey, ckey)};
    if (c->round) {
        for (struct suspect *s = c->suspects; s < c->suspects + c->mismatch_count; s++)
            s->round += s->token == found.token && s->key == found.key && s->round + 1 == c->round;
        return BASE_OK;
    }

    uint64_t source, target;
    BASE_TRY(backupi_row_checksum(copy->source, c->pkey, ckey, row, &c->values, &source, c->err));
    BASE_TRY(
        backupi_row_checksum(copy->target, c->pkey, ckey, target_row, &c->values, &target, c->err));
    c->time_mismatch_count += row.len && target_row.len && source == target;
    if (c->mismatch_count < SUSPECTS_MAX)
        c->suspects[c->mismatch_count] = found;
    c->mismatch_count++;
    return BASE_OK;
}

/* Returns the rules for overwriting the target's row `target_row`, including its floor. */
static struct backupi_row_overwrite make_overwrite_rules(const struct comparison *c,
                                                         struct base_slice ckey,
                                                         struct base_slice target_row)
{
    const struct backup_table_copy *copy = c->worker->copy;
    struct backupi_row_overwrite overwrite = {
        .row = target_row,
        .table = copy,
        .key = backupi_written_get_key(copy->target, c->pkey, ckey),
        .deletes = copy->deletes,
        .now_s = node_wall_us() / 1000000};
    overwrite.floor = backupi_written_floor(&overwrite, NULL);
    return overwrite;
}

/* Appends to `out` the condition that the target's row is still `row`, which may be empty. */
static int put_condition(struct comparison *c, struct base_slice ckey, struct base_slice row,
                         struct base_buf *out)
{
    const struct model_table *table = c->worker->copy->target;
    const enum model_column_kind kind = ckey.len ? MODEL_COLUMN_REGULAR : MODEL_COLUMN_STATIC;
    size_t count = 1;
    for (size_t i = 0; row.len && i < table->column_count; i++)
        count += table->columns[i].kind == kind;
    BASE_TRY(base_buf_put_varint(out, count));
    BASE_TRY(model_condition_put_row(
        out, row.len ? MODEL_CONDITION_EXISTS : MODEL_CONDITION_NOT_EXISTS, ckey));

    for (size_t i = 0; row.len && i < table->column_count; i++) {
        const struct model_column *column = &table->columns[i];
        struct model_condition_operand found = {0};
        if (column->kind != kind)
            continue;
        base_buf_reset(&c->values);
        BASE_TRY(model_row_get_column(row, column->id, column->type, &c->values, &found.value,
                                      &found.is_null, NULL));
        BASE_TRY(model_condition_put_column(out, ckey, column->id, MODEL_CONDITION_EQ,
                                            MODEL_CONDITION_WHOLE, (struct base_slice){0}, 0,
                                            &found, 1));
    }
    return BASE_OK;
}

/* Queues the mutation of one row, which is in w->row and has been appended to w->mutations. */
static int queue_row(struct comparison *c, struct base_slice ckey,
                     const struct backupi_row_overwrite *overwrite)
{
    struct backupi_copy_worker *w = c->worker;
    if (w->copy->deletes || (w->copy->job->follows && node_is_foreign(w->copy->job->to.node)))
        BASE_TRY(backupi_written_record(overwrite, base_buf_view(&w->row.row), c->err));
    if (w->row.is_conditional)
        BASE_TRY(base_err_explain(c->err, put_condition(c, ckey, overwrite->row, &w->condition),
                                  "copy row"));
    return backupi_copy_count_mutation(w, c->err);
}

/* Replaces the mutation at offset `at` by one with raised timestamps if an earlier pass has already
 * written this row, which means that newer data at the target shadows the source's cells. */
static int raise_if_repeated(struct comparison *c, struct base_slice ckey, struct base_slice row,
                             struct backupi_row_overwrite *overwrite, size_t at, bool *put)
{
    struct backupi_copy_worker *w = c->worker;
    struct backup_table_copy *copy = w->copy;
    int rc = copy->attempts ? backupi_written_add_attempt(copy->attempts, overwrite->key,
                                                          &overwrite->raises_timestamps, c->err)
                            : BASE_OK;
    copy->first_attempts += copy->deletes && !overwrite->raises_timestamps;
    if (rc != BASE_OK || !overwrite->raises_timestamps)
        return rc;
    w->mutations.len = at;
    return backupi_row_copy_put(&w->row, c->pkey, ckey, row, overwrite, &w->mutations, put, c->err);
}

/* Counts the ways in which a merge leaves a row different. `lacks_data` is set if the target's row
 * needs cells of the source. */
static void count_remains(struct backupi_copy_worker *w,
                          const struct backupi_row_overwrite *overwrite, bool lacks_data)
{
    const struct backup_table_copy *copy = w->copy;
    uint64_t *caveats = w->row.caveats;

    for (int i = 0; i < BACKUP_CAVEAT_COUNT; i++)
        caveats[i] += overwrite->refusals >> i & 1;
    caveats[BACKUP_CAVEAT_TARGET_DATA] += overwrite->kept;

    /* Only the last pass of --follow is reported, and its writes have had no effect. */
    caveats[BACKUP_CAVEAT_LACKING] += lacks_data && (copy->is_check || copy->job->follows);
}

/* Returns INVALID if the review before --delete finds a row whose own data is dated in the future.
 * Only a write with a still later time could replace it, and that would shadow the
 * application's. */
static int check_replaceable(struct comparison *c, const struct backupi_row_overwrite *overwrite)
{
    const struct backup_table_copy *copy = c->worker->copy;
    const struct backup_copy_job *job = copy->job;
    if (!job->deletes || !copy->is_check || !(overwrite->kept || overwrite->refusals) ||
        overwrite->later_us <= job->began_us)
        return BASE_OK;

    const int64_t ahead_us = overwrite->later_us - node_cluster_timestamp(job->to.node);
    if (ahead_us <= BACKUPI_CLOCK_SKEW_US)
        return BASE_OK;
    return base_err_set(c->err, BASE_E_INVALID,
                        "the target has a write time %lld s in the future, so --delete cannot "
                        "replace that row; nothing was changed; " BACKUP_COPY_FUTURE_REMEDY,
                        (long long)(ahead_us / 1000000));
}

/* Merges the source's `row` into the target's row `target_row`, or makes the two equal. An empty
 * `ckey` denotes the static row. A check only counts a difference. */
static int append_difference(struct comparison *c, struct base_slice ckey, struct base_slice row,
                             struct base_slice target_row)
{
    struct backupi_copy_worker *w = c->worker;
    struct backup_table_copy *copy = w->copy;
    struct backupi_row_overwrite overwrite = make_overwrite_rules(c, ckey, target_row);
    const size_t at = w->mutations.len;
    bool put;
    BASE_TRY(
        backupi_row_copy_put(&w->row, c->pkey, ckey, row, &overwrite, &w->mutations, &put, c->err));
    BASE_TRY(check_replaceable(c, &overwrite));
    if (overwrite.has_later_time && w->row.is_conditional) {
        w->row.caveats[BACKUP_CAVEAT_COMMIT_TIMES]++;
        overwrite.has_later_time = false;
    }

    const bool is_kept = overwrite.kept || overwrite.refusals;
    if (!copy->deletes)
        count_remains(w, &overwrite, put);
    if (copy->is_check) {
        w->mutations.len = at;
        return put || is_kept || overwrite.has_later_time ? count_mismatch(c, ckey, row, target_row)
                                                          : BASE_OK;
    }

    if (put)
        BASE_TRY(raise_if_repeated(c, ckey, row, &overwrite, at, &put));
    copy->kept += is_kept;
    w->row.caveats[BACKUP_CAVEAT_LATER_WRITE_TIMES] +=
        overwrite.has_later_time && copy->job->follows && !is_kept && !put;
    if (!put)
        return BASE_OK;
    copy->changed++;
    BASE_TRY(row.len ? count_difference(c, copy->source, ckey, row)
                     : count_difference(c, copy->target, ckey, target_row));
    return queue_row(c, ckey, &overwrite);
}

/* Queues the pending deletion of consecutive rows, as a range tombstone if there are several. */
static int end_deletion_run(struct comparison *c)
{
    struct backupi_copy_worker *w = c->worker;
    struct deletion_run *deletion_run = &c->deletion_run;
    int rc = BASE_OK;
    if (deletion_run->count == 0)
        return rc;

    if (deletion_run->count > 1) {
        deletion_run->first.data[deletion_run->first.len - 1] = MODEL_KEY_BEFORE;
        deletion_run->last.data[deletion_run->last.len - 1] = MODEL_KEY_AFTER;
        const struct model_range_deletion range = {
            .lo = base_buf_view(&deletion_run->first),
            .hi = base_buf_view(&deletion_run->last),
            .deletion = {w->copy->job->began_us - 1, w->copy->now_us / 1000000}};
        w->mutations.len = deletion_run->at;
        rc = model_mutation_put(&w->mutations, w->copy->target->id, c->pkey, MODEL_DELETION_NONE,
                                (struct base_slice){0}, &range, 1, NULL, 0);
    }

    deletion_run->count = 0;
    return rc == BASE_OK ? backupi_copy_count_mutation(w, c->err)
                         : base_err_explain(c->err, rc, "delete range");
}

/* Adds a row to the pending run of deletions. Its deletion is at offset `at` of w->mutations. */
static int extend_deletion_run(struct comparison *c, struct base_slice ckey, size_t at)
{
    struct deletion_run *deletion_run = &c->deletion_run;
    int rc = BASE_OK;
    if (deletion_run->count++) {
        c->worker->mutations.len = at;
    } else {
        deletion_run->at = at;
        rc = base_buf_set(&deletion_run->first, ckey);
    }
    base_buf_reset(&deletion_run->last);
    if (rc == BASE_OK)
        rc = base_buf_put_slice(&deletion_run->last, ckey);
    return rc == BASE_OK ? rc : base_err_no_memory(c->err, "key");
}

/* Deletes the current partition, which the source no longer has, with one tombstone. */
static int delete_partition(struct comparison *c)
{
    struct backupi_copy_worker *w = c->worker;
    const struct model_deletion before = {w->copy->job->began_us - 1, w->copy->now_us / 1000000};
    c->is_partition_deleted = true;
    int rc = model_mutation_put(&w->mutations, w->copy->target->id, c->pkey, before,
                                (struct base_slice){0}, NULL, 0, NULL, 0);
    return rc == BASE_OK ? backupi_copy_count_mutation(w, c->err)
                         : base_err_explain(c->err, rc, "delete partition");
}

/* Deletes a row that only the target has, as part of a range or partition tombstone where possible.
 * A merge or a check only counts the row. */
static int delete_row(struct comparison *c, const struct model_live_row *live)
{
    struct backupi_copy_worker *w = c->worker;
    struct backup_table_copy *copy = w->copy;
    struct backupi_row_overwrite overwrite = make_overwrite_rules(c, live->ckey, live->row);
    const size_t at = w->mutations.len;
    bool put;
    BASE_TRY(backupi_row_copy_delete(&w->row, c->pkey, live->ckey, &overwrite, &w->mutations, &put,
                                     c->err));
    BASE_TRY(check_replaceable(c, &overwrite));

    if (!copy->deletes) {
        w->mutations.len = at;
        if (!put && !overwrite.kept) /* The row is about to expire. */
            return BASE_OK;
        w->row.caveats[BACKUP_CAVEAT_TARGET_ROW]++;
        copy->kept++;
        return copy->is_check ? count_mismatch(c, live->ckey, (struct base_slice){0}, live->row)
                              : BASE_OK;
    }

    copy->kept += overwrite.kept;
    if (!put)
        return BASE_OK;
    copy->deleted++;
    BASE_TRY(count_difference(c, copy->target, live->ckey, live->row));

    /* A tombstone for many rows has no condition, and does not remove what this run wrote. */
    if (w->row.is_conditional || w->row.written_us >= copy->job->began_us) {
        w->mutations.len = at;
        BASE_TRY(end_deletion_run(c));
        BASE_TRY(backupi_row_copy_delete(&w->row, c->pkey, live->ckey, &overwrite, &w->mutations,
                                         &put, c->err));
        return put ? queue_row(c, live->ckey, &overwrite) : BASE_OK;
    }

    if (!c->is_target_only)
        return c->deletion_run.is_possible ? extend_deletion_run(c, live->ckey, at)
                                           : backupi_copy_count_mutation(w, c->err);
    w->mutations.len = at;
    return c->is_partition_deleted ? BASE_OK : delete_partition(c);
}

/* Starts the next partition of either side and copies its static row. Does nothing if the current
 * partition continues. */
static int enter_partition(struct comparison *c, const struct model_live_row *from,
                           const struct model_live_row *to)
{
    const bool is_at_source =
        from->pkey.len && (!to->pkey.len || base_slice_compare(from->pkey, to->pkey) <= 0);
    const bool is_at_target =
        to->pkey.len && (!from->pkey.len || base_slice_compare(to->pkey, from->pkey) <= 0);
    const struct base_slice pkey = is_at_source ? from->pkey : to->pkey, none = {0};
    if (base_slice_equal(pkey, c->pkey))
        return BASE_OK;

    BASE_TRY(end_deletion_run(c));
    if (base_buf_set(&c->worker->scratch, pkey) != BASE_OK)
        return base_err_no_memory(c->err, "key");
    c->pkey = base_buf_view(&c->worker->scratch);
    c->is_target_only = !is_at_source;
    c->is_partition_deleted = false;

    const struct base_slice source_row = is_at_source ? from->static_row : none;
    const struct base_slice target_row = is_at_target ? to->static_row : none;
    return source_row.len || target_row.len ? append_difference(c, none, source_row, target_row)
                                            : BASE_OK;
}

/* Reads both sides in step, and handles each row that either of them has. */
static int compare_all(struct comparison *c)
{
    struct backupi_copy_worker *w = c->worker;
    struct model_live_row from = {0}, to = {0}; /* the next rows; pkey is empty at the end */
    BASE_TRY(backupi_scan_next(&w->source, &from, c->err));
    BASE_TRY(backupi_scan_next(&w->target, &to, c->err));
    if (to.pkey.len)
        w->copy->has_target_rows = true;

    while (from.pkey.len || to.pkey.len) {
        const int order = compare_keys(&from, &to);
        BASE_TRY(enter_partition(c, &from, &to));
        if (order <= 0) {
            BASE_TRY(end_deletion_run(c));
            if (from.ckey.len)
                BASE_TRY(append_difference(c, from.ckey, from.row,
                                           order == 0 ? to.row : (struct base_slice){0}));
            w->copy->rows += c->round == 0;
            BASE_TRY(backupi_scan_next(&w->source, &from, c->err));
        } else if (to.ckey.len) {
            BASE_TRY(delete_row(c, &to));
        }
        if (order >= 0)
            BASE_TRY(backupi_scan_next(&w->target, &to, c->err));
    }
    return end_deletion_run(c);
}

/* Returns true if the table has clustering columns and they all sort in the same direction. */
static bool can_delete_ranges(const struct model_table *table)
{
    const struct model_column *clustering = &table->columns[table->partition_key_count];
    bool same = table->clustering_count > 0;
    for (size_t i = 1; i < table->clustering_count && same; i++)
        same = clustering[i].descending == clustering[0].descending;
    return same;
}

static int compare_range(struct comparison *c, int64_t after, int64_t upto)
{
    struct backupi_copy_worker *w = c->worker;
    const struct backup_table_copy *copy = w->copy;

    /* CQL can only add to a counter. An increment of a failed run may be on a single replica, and
     * would be added again if the comparison missed it. */
    const bool needs_all = !copy->is_check && node_is_foreign(copy->job->to.node) &&
                           model_table_has_counters(copy->target);
    backupi_scan_begin(&w->source, after, upto, copy->job->consistency);
    backupi_scan_begin(&w->target, after, upto, needs_all ? BASE_CL_ALL : copy->job->consistency);
    c->pkey = (struct base_slice){0};

    const int rc = compare_all(c);
    if (rc != BASE_OK && needs_all)
        base_err_wrap(c->err, rc, "copy counters, which needs every replica over cassandra://");
    backupi_scan_end(&w->source);
    backupi_scan_end(&w->target);
    return rc;
}

/* Compares the partitions of the suspects again, and sets *is_equal if each suspect was equal at
 * least once. An application that writes to both sides makes rows differ briefly. */
static int recheck_suspects(struct comparison *c, bool *is_equal)
{
    for (size_t i = 0; i < c->mismatch_count; i++) {
        const struct suspect *suspect = &c->suspects[i];
        if (i == 0 || suspect->token != suspect[-1].token)
            c->round = 0;

        while (suspect->round == c->round) {
            if (c->round == RECHECKS_MAX || c->worker->copy->different ||
                suspect->token == INT64_MIN)
                return BASE_OK;
            usleep(RECHECK_PAUSE_US * c->round * c->round);
            c->round++;
            BASE_TRY(compare_range(c, suspect->token - 1, suspect->token));
        }
    }
    *is_equal = true;
    return BASE_OK;
}

int backupi_copy_differences(struct backupi_copy_worker *w, int64_t after, int64_t upto,
                             struct base_err *err)
{
    struct backup_table_copy *copy = w->copy;
    struct comparison c = {
        .worker = w, .deletion_run.is_possible = can_delete_ranges(copy->target), .err = err};
    uint64_t before[BACKUP_CAVEAT_LACKING + 1], scanned[BACKUP_CAVEAT_COUNT];
    base_buf_init(&c.values, SIZE_MAX / 2);
    base_buf_init(&c.deletion_run.first, SIZE_MAX / 2);
    base_buf_init(&c.deletion_run.last, SIZE_MAX / 2);

    memcpy(before, w->row.caveats, sizeof before);
    int rc = compare_range(&c, after, upto);
    memcpy(scanned, w->row.caveats, sizeof scanned);

    bool is_equal = false;
    if (rc == BASE_OK && c.mismatch_count && c.mismatch_count <= SUSPECTS_MAX &&
        node_is_url(base_slice_str(copy->job->from.name)) &&
        node_is_url(base_slice_str(copy->job->to.name)))
        rc = recheck_suspects(&c, &is_equal);

    /* Only the first scan counts, and its differences do so only if one of them has lasted. */
    memcpy(w->row.caveats, scanned, sizeof scanned);
    if (is_equal) {
        memcpy(w->row.caveats, before, sizeof before);
    } else {
        copy->time_mismatches += c.time_mismatch_count;
        copy->value_mismatches += c.mismatch_count - c.time_mismatch_count;
        w->different += c.mismatch_count;
    }

    base_buf_fini(&c.values);
    base_buf_fini(&c.deletion_run.first);
    base_buf_fini(&c.deletion_run.last);
    return rc;
}
