/* The passes of a copy (copy.h), each of which copies the schema and then the tables one by one. */
#include <stdio.h>
#include <unistd.h>

#include "features/backup/copy/copy_private.h"
#include "features/backup/local/protection.h"
#include "model/schema/sql_definition.h"
#include "node/client.h"
#include "node/query/owned_tables.h"
#include "node/serial/isolation.h"

#define PAUSE_US 200000 /* between two passes */

/* Copying tables. */

static const char *const caveat_texts[BACKUP_CAVEAT_COUNT] = {
    [BACKUP_CAVEAT_TARGET_ROW] = "all data is only at the target",
    [BACKUP_CAVEAT_TARGET_DATA] = "the target has newer or additional values or elements",
    [BACKUP_CAVEAT_LIST] = "the target has another list, which cannot be merged",
    [BACKUP_CAVEAT_COUNTER] = "the target has another value of a counter, which cannot be merged",
    [BACKUP_CAVEAT_UNORDERED] =
        "the target has another element or field, which cannot be merged without write times",
    [BACKUP_CAVEAT_AMBIGUOUS] =
        "the target lacks data that it may have deleted, which cassandra:// does not reveal for "
        "counters and transactional tables (http:// and directories keep deletions)",
    [BACKUP_CAVEAT_LACKING] =
        "the target lacks data that is new at the source or was deleted at the target",
    [BACKUP_CAVEAT_SOURCE_ELEMENTS] =
        "collection elements and UDT fields were copied without a TTL and with the latest write "
        "time of their row, because the source does not report their own (Cassandra 5.0 does)",
    [BACKUP_CAVEAT_TARGET_ELEMENTS] =
        "the TTLs and write times of collection elements and UDT fields were not compared, because "
        "the target does not report them (Cassandra 5.0 does)",
    [BACKUP_CAVEAT_KEY_ONLY] =
        "there is only a primary key, which was copied without a TTL because "
        "CQL does not report the TTL of a row marker",
    [BACKUP_CAVEAT_ALL_EXPIRE] =
        "all values expire, and the copied row expires with the last of them "
        "because CQL does not report the TTL of a row marker",
    [BACKUP_CAVEAT_MARKER_ASSUMED] =
        "the copy has a row marker, which keeps the row when its values are deleted, because CQL "
        "does not report whether the original has one",
    [BACKUP_CAVEAT_TARGET_MARKER] =
        "the TTL of the row marker was not compared, because CQL does not report it",
    [BACKUP_CAVEAT_LATER_WRITE_TIMES] =
        "the values are equal, but the target has later write times because it "
        "had newer data or tombstones",
    [BACKUP_CAVEAT_COMMIT_TIMES] =
        "the write times were not kept, because a transactional table ignores those that CQL "
        "sends (a directory or http:// keeps them)",
};

/* Adds a warning to job->caveats for each way in which rows could not be copied or compared
 * exactly. */
static int collect_caveats(struct backup_copy_job *job, const struct backup_table_copy *copy,
                           struct base_err *err)
{
    for (int i = 0; i < BACKUP_CAVEAT_COUNT; i++) {
        const unsigned long long rows = copy->caveats[i];
        if (rows && base_buf_printf(&job->caveats, "warning: %s: in %llu row%s %s\n", copy->name,
                                    rows, rows == 1 ? "" : "s", caveat_texts[i]) != BASE_OK)
            return base_err_no_memory(err, "warnings");
    }
    return BASE_OK;
}

static void report_caveats(struct backup_copy_job *job)
{
    if (job->caveats.len)
        job->notify("%.*s", BASE_SLICE_ARG(base_buf_view(&job->caveats)));
    base_buf_reset(&job->caveats);
}

/* Compares both sides after the copy, unless --no-check or --follow was given. */
static int verify_table(const struct backup_copy_job *job, struct backup_table_copy *copy,
                        struct base_err *err)
{
    if (job->skips_check) {
        copy->different = 0;
        for (int i = BACKUP_CAVEAT_LIST; i <= BACKUP_CAVEAT_LACKING; i++)
            copy->different |= copy->caveats[i] > 0;
    }

    copy->suspects_deletions = false;
    copy->is_check = !job->skips_check && !job->follows;
    return copy->is_check ? backupi_copy_parts(copy, err) : BASE_OK;
}

/* Returns true if a write to the target can undo a later deletion, which the copy cannot see. */
static bool ignores_tombstones(const struct backup_table_copy *copy)
{
    return node_is_foreign(copy->job->to.node) &&
           (copy->target->options.transactional || model_table_has_counters(copy->target));
}

/* Writes the differences of a table. If its target ignores tombstones, only the first pass writes
 * all that it lacks. A merge does so only in the first copy or with consent
 * (review_deletions()). */
static int copy_rows(struct backup_table_copy *copy, unsigned pass, struct base_err *err)
{
    const struct backup_copy_job *job = copy->job;
    BASE_TRY(backupi_copy_identify(copy, err));
    const bool has_history = ignores_tombstones(copy);
    const bool is_in_use = has_history && backupi_copy_get_history(copy) == BACKUPI_IN_USE;
    if (job->deletes) /* It must go on adjusting counters, which have no write times. */
        copy->suspects_deletions = has_history && pass > 1 && copy->target->options.transactional;
    else
        copy->suspects_deletions = has_history && (pass > 1 || (is_in_use && !job->has_consent));

    int lock = -1;
    if (job->deletes || node_is_foreign(job->to.node))
        BASE_TRY(backupi_copy_lock(copy, &lock, err));

    int rc = BASE_OK;
    if (has_history && !is_in_use)
        rc = backupi_copy_set_history(
            copy, job->deletes ? BACKUPI_IN_USE : BACKUPI_FIRST_COPY_BEGUN, err);
    if (rc == BASE_OK)
        rc = backupi_copy_parts(copy, err);
    if (has_history && rc == BASE_OK)
        rc = backupi_copy_set_history(copy, BACKUPI_IN_USE, err);
    if (lock >= 0)
        close(lock);
    return rc;
}

enum { TABLE_NAME_SIZE = 2 * MODEL_NAME_LEN_MAX + 2 };

/* Begins the work on `source`. The result borrows `name`, which receives the name of the table. */
static struct backup_table_copy begin_table(const struct backup_copy_job *job,
                                            const struct model_table *source,
                                            char name[TABLE_NAME_SIZE])
{
    snprintf(name, TABLE_NAME_SIZE, "%.*s.%.*s", BASE_SLICE_ARG(source->keyspace),
             BASE_SLICE_ARG(source->name));
    return (struct backup_table_copy){
        .job = job, .source = source, .name = name, .now_us = node_wall_us()};
}

static int copy_and_verify(struct backup_copy_job *job, struct backup_table_copy *copy,
                           unsigned pass_number, struct base_err *err)
{
    BASE_TRY(copy_rows(copy, pass_number, err));
    if (!node_is_cql_only(job->to.node))
        backupi_copy_indexes(job, copy->source);

    BASE_TRY(verify_table(job, copy, err));
    return collect_caveats(job, copy, err);
}

/* Copies one table, creates its indexes and views, verifies it, and adds its counts to `pass`. */
static int copy_table(struct backup_copy_job *job, const struct model_table *source,
                      struct backup_copy_pass *pass, struct base_err *err)
{
    char name[TABLE_NAME_SIZE];
    struct backup_table_copy copy = begin_table(job, source, name);
    copy.deletes = job->deletes;
    copy.attempts = job->deletes && pass->number > 1 ? job->attempts : NULL;

    struct model_schema *schema = node_schema(job->to.node);
    if (model_table_has_counters(source) &&
        !model_schema_table(schema, source->keyspace, source->name)) {
        model_schema_release(schema);
        if (pass->number == 1)
            job->notify("skipping %s: %s does not support counter tables\n", name, job->to.name);
        pass->skipped = true;
        job->different++;
        return BASE_OK;
    }

    int rc = backupi_copy_find_target_table(schema, source, &copy.target, err);
    if (rc == BASE_OK && pass->number == 1)
        backupi_copy_definition(job, schema, source, copy.target);
    if (rc == BASE_OK)
        rc = copy_and_verify(job, &copy, pass->number, err);
    model_schema_release(schema);
    if (rc != BASE_OK)
        return base_err_wrap(err, rc, "%s", name);

    job->on_table_done(job, &copy, pass);
    if (!job->follows)
        report_caveats(job);

    pass->first_attempts += copy.first_attempts;
    pass->changed += copy.changed;
    pass->deleted += copy.deleted;
    pass->kept += copy.kept;
    pass->sum += copy.sum;
    job->different += copy.different > 0;
    return BASE_OK;
}

/* Performs one pass: copies the schema and then every selected table. */
static int run_pass(struct backup_copy_job *job, struct backup_copy_pass *pass,
                    struct base_err *err)
{
    struct model_schema *schema = backupi_copy_get_source_schema(job);
    int rc = node_session_new(job->from.node, &job->snapshot, err);
    if (rc == BASE_OK)
        rc = node_session_hold_snapshot(job->snapshot, NULL, &(struct node_snapshot_hold){0}, err);
    if (rc == BASE_OK)
        rc = backupi_copy_schema(job, err);

    /* Only an attempt shows which indexes and views another kind of server refuses. Grants need
     * their views. Otherwise, building them after the rows is faster. */
    for (size_t i = 0; rc == BASE_OK && i < schema->table_count; i++)
        if ((node_is_cql_only(job->to.node) || job->copies_roles || job->is_schema_only) &&
            backupi_copy_is_table_selected(job, schema->tables_by_id[i]))
            backupi_copy_indexes(job, schema->tables_by_id[i]);
    if (rc == BASE_OK && job->copies_roles && pass->number == 1) {
        int64_t since_us = 0;
        do
            rc = backupi_copy_roles(job, err);
        while (backupi_copy_should_retry(job, rc, &since_us, err));
    }

    job->different = 0;
    base_buf_reset(&job->caveats);
    for (size_t k = 0; rc == BASE_OK && !job->is_schema_only && k < schema->keyspace_count; k++) {
        const struct model_keyspace *keyspace = &schema->keyspaces[k];
        for (size_t i = 0; rc == BASE_OK && i < keyspace->table_count; i++)
            if (backupi_copy_is_table_selected(job, keyspace->tables[i]))
                rc = copy_table(job, keyspace->tables[i], pass, err);
    }

    node_session_free(job->snapshot);
    job->snapshot = NULL;
    model_schema_release(schema);
    return rc;
}

/* The review before the first change. */

static int review_source(const struct backup_copy_job *job, bool is_repeated, struct base_err *err)
{
    int rc;
    int64_t since_us = 0;
    do
        rc = backup_copy_review_source(job, is_repeated, err);
    while (backupi_copy_should_retry(job, rc, &since_us, err));
    return rc;
}

/* Adds a line to `losses` if a merge could undo deletions at a target that ignores tombstones. The
 * first copy into an empty table cannot, and its resumption is only reported. */
static int review_deletions(struct backup_table_copy *copy, struct base_buf *losses,
                            struct base_err *err)
{
    BASE_TRY(backupi_copy_identify(copy, err));
    const enum backupi_history history = backupi_copy_get_history(copy);
    if (history == BACKUPI_FIRST_COPY_BEGUN) {
        copy->job->notify("%s: resuming the first copy, which also writes any rows that the target "
                          "has deleted since\n",
                          copy->name);
        return BASE_OK;
    }

    copy->is_check = copy->suspects_deletions = true;
    const int rc = backupi_copy_parts(copy, err);
    if (rc != BASE_OK)
        return base_err_wrap(err, rc, "%s", copy->name);
    if (history == BACKUPI_UNKNOWN && !copy->has_target_rows)
        return BASE_OK;

    const unsigned long long rows = copy->caveats[BACKUP_CAVEAT_AMBIGUOUS];
    BASE_TRY(backupi_copy_set_history(copy, BACKUPI_IN_USE, err));
    if (rows)
        base_buf_addf(losses, "%s: in %llu row%s %s; the copy would write it again\n", copy->name,
                      rows, rows == 1 ? "" : "s", caveat_texts[BACKUP_CAVEAT_AMBIGUOUS]);
    return BASE_OK;
}

/* Adds the protection that the rows of `source` would lose in the target to `losses`. With --delete
 * or --dry-run, it also compares the rows and reports how they differ. */
static int review_table(struct backup_copy_job *job, const struct model_schema *schema,
                        const struct model_table *source, struct base_buf *losses,
                        struct base_err *err)
{
    char name[TABLE_NAME_SIZE];
    struct backup_table_copy copy = begin_table(job, source, name);
    const struct model_table *existing =
        schema ? model_schema_table(schema, source->keyspace, source->name) : NULL;
    const bool defers_constraints = backupi_copy_defers_constraints(job, source);
    if (defers_constraints)
        job->notify("warning: %s gets its constraints after its rows, and only if the target "
                    "supports them, which Cassandra 5 does not\n",
                    name);

    if (!existing) {
        if (job->is_dry_run)
            job->notify("%s does not exist in %s\n", name, job->to.name);
        job->different++;
        return BASE_OK;
    }

    BASE_TRY(backupi_copy_find_target_table(schema, source, &copy.target, err));
    backup_add_lost_protection(source, copy.target, copy.target, defers_constraints, losses);

    const bool lacks_definition = !model_table_get_sql_definition(existing).len;
    if (lacks_definition && backup_may_declare_not_null(source))
        base_buf_addf(losses,
                      "%s: the target gets the source's SQL definition if it can store it\n", name);
    if (lacks_definition && node_is_owned_table(existing))
        base_buf_addf(losses,
                      "%s: the target's constraints cannot be read, because they are only in its "
                      "database file; query it there once with this release\n",
                      name);

    if (!job->deletes && !job->is_dry_run)
        return ignores_tombstones(&copy) ? review_deletions(&copy, losses, err) : BASE_OK;

    copy.is_check = true;
    const int rc = backupi_copy_parts(&copy, err);
    if (rc != BASE_OK)
        return base_err_wrap(err, rc, "%s", name);
    if (job->is_dry_run)
        job->on_table_done(job, &copy, NULL);
    job->different += copy.different > 0;

    for (int i = 0; i <= BACKUP_CAVEAT_LACKING; i++) {
        const unsigned long long rows = copy.caveats[i];
        if (rows)
            job->notify(
                "%s: in %llu row%s %s%s\n", name, rows, rows == 1 ? "" : "s", caveat_texts[i],
                !job->deletes || i == BACKUP_CAVEAT_LACKING ? "" : "; --delete discards it");
    }
    return BASE_OK;
}

/* Reports what the run would discard or weaken, and asks for consent if rows lose protection or
 * deleted data may return. */
static int review_tables(struct backup_copy_job *job, struct base_err *err)
{
    struct model_schema *source = backupi_copy_get_source_schema(job);
    BASE_AUTO_BUF(losses, SIZE_MAX);

    int rc = BASE_OK;
    for (size_t i = 0; rc == BASE_OK && i < source->table_count; i++)
        if (backupi_copy_is_table_selected(job, source->tables_by_id[i]))
            rc = review_table(job, job->found, source->tables_by_id[i], &losses, err);
    if (base_buf_end(&losses) != BASE_OK && rc == BASE_OK)
        rc = base_err_no_memory(err, "copy");

    if (rc == BASE_OK && losses.len) {
        job->notify(
            "The copy to %s has these risks (ALTER a table first to protect its rows):\n%.*s",
            job->to.name, BASE_SLICE_ARG(base_buf_view(&losses)));
        rc = job->is_dry_run ? BASE_OK : job->confirm(job->ctx, err);
        job->has_consent = rc == BASE_OK;
    }

    model_schema_release(source);
    return rc;
}

/* The --follow mode. */

/* Repeats passes until one finds nothing to write, or finds the same differences as the previous
 * pass although that pass raised the timestamps of all rows that it changed. */
static int follow_source(struct backup_copy_job *job, struct base_err *err)
{
    struct backup_copy_pass pass = {.number = 1}, last = {0};
    int rc;
    while ((rc = run_pass(job, &pass, err)) == BASE_OK) {
        const bool done = !pass.changed && !pass.deleted;
        if (done || (last.number > 1 && !last.first_attempts && pass.sum == last.sum)) {
            BASE_TRY(review_source(job, true, err)); /* It may have new tables. */
            report_caveats(job);
            job->on_follow_done(job, &pass, done);
            job->different = !done || pass.kept || pass.skipped;
            break;
        }

        last = pass;
        pass = (struct backup_copy_pass){.number = last.number + 1};
        usleep(PAUSE_US);
        if (job->is_interrupted(job->ctx))
            return base_err_set(err, BASE_E_INTERRUPTED, "interrupted");
    }
    return rc;
}

int backup_copy_run(struct backup_copy_job *job, struct base_err *err)
{
    job->began_us = node_wall_us();
    job->found = job->to.node ? node_schema(job->to.node) : NULL;
    int rc = backupi_written_new(job->began_us, &job->written, err);
    if (rc == BASE_OK)
        rc = backupi_written_new(job->began_us, &job->attempts, err);
    base_buf_init(&job->caveats, 64u << 20);

    if (rc == BASE_OK)
        rc = review_source(job, false, err);
    if (rc == BASE_OK)
        rc = review_tables(job, err);
    if (rc == BASE_OK && !job->is_dry_run)
        rc = job->follows ? follow_source(job, err)
                          : run_pass(job, &(struct backup_copy_pass){.number = 1}, err);
    if (rc == BASE_OK && !job->is_dry_run && !job->is_schema_only)
        backupi_copy_constraints(job);

    model_schema_release(job->found);
    backupi_written_free(job->written);
    backupi_written_free(job->attempts);
    base_buf_fini(&job->caveats);
    return rc;
}
