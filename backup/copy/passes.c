/* The passes of a copy (copy.h), each of which copies the schema and then the tables one by one. */
#include <stdlib.h>
#include <unistd.h>

#include "backup/copy/copy_private.h"
#include "model/type/type.h"
#include "node/client.h"

#define PAUSE_US 200000 /* between two passes */

/* Marks the parts (token ranges) of the table that an earlier run completed as done. */
static void read_progress_file(const struct backup_copy_job *job, struct backup_table_copy *copy)
{
    char line[256];
    size_t len = strlen(copy->name);
    if (!job->state ||
        !model_schema_table(job->initial_target_schema, copy->source->keyspace, copy->source->name))
        return; /* A newly created table is empty, whatever an earlier run recorded. */
    rewind(job->state);
    while (fgets(line, sizeof line, job->state)) {
        unsigned part = strncmp(line, copy->name, len) == 0 && line[len] == ' '
                            ? (unsigned)strtoul(line + len + 1, NULL, 10)
                            : BACKUP_COPY_PARTS;
        if (part < BACKUP_COPY_PARTS)
            copy->done[part] = true;
    }
    fseek(job->state, 0, SEEK_END);
}

/* Copying tables. */

static const char *const caveat_texts[BACKUP_CAVEAT_COUNT] = {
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
    copy->work = BACKUP_COPY_CHECK;
    copy->deletes = true;
    copy->state = NULL;
    memset(copy->done, 0, sizeof copy->done);
    return job->skips_check || job->follows ? BASE_OK : backupi_copy_parts(copy, err);
}

/* Returns true if the target must be read before it is written. Counters and list elements are not
 * idempotent: writing them a second time adds them again. */
static bool needs_comparison(const struct backup_copy_job *job, const struct model_table *source)
{
    bool has_lists = false;
    for (size_t i = 0; i < source->column_count; i++) {
        const struct model_type *type = source->columns[i].type;
        has_lists |= type->kind == MODEL_TYPE_LIST && model_type_is_multicell(type);
    }
    return job->follows || has_lists || model_table_has_counters(source);
}

/* Copies one table, creates its indexes and views, verifies it, and adds its counts to `pass`. */
static int copy_table(struct backup_copy_job *job, const struct model_table *source,
                      struct backup_copy_pass *pass, struct base_err *err)
{
    char name[2 * MODEL_NAME_LEN_MAX + 2];
    struct backup_table_copy copy = {
        .job = job,
        .source = source,
        .name = name,
        .now_us = node_wall_us(),
        .work = needs_comparison(job, source) ? BACKUP_COPY_DIFFERENCES : BACKUP_COPY_ROWS,
        .deletes = job->follows,
        .attempts = pass->number > 1 ? job->attempts : NULL,
    };
    snprintf(name, sizeof name, "%.*s.%.*s", BASE_SLICE_ARG(source->keyspace),
             BASE_SLICE_ARG(source->name));
    struct model_schema *schema = node_schema(job->to.node);
    if (model_table_has_counters(source) &&
        !model_schema_table(schema, source->keyspace, source->name)) {
        model_schema_release(schema);
        if (pass->number == 1)
            job->notify("skipping %s: %s does not support counter tables\n", name, job->to.name);
        return BASE_OK;
    }
    int rc = backupi_copy_find_target_table(schema, source, &copy.target, err);
    if (rc == BASE_OK && pass->number == 1) {
        backupi_copy_definition(job, schema, source, copy.target);
        read_progress_file(job, &copy);
        copy.state = job->state;
    }
    for (unsigned i = 0; i < BACKUP_COPY_PARTS; i++)
        pass->skipped |= copy.done[i];
    if (rc == BASE_OK)
        rc = backupi_copy_parts(&copy, err);
    if (rc == BASE_OK)
        backupi_copy_indexes(job, source);
    if (rc == BASE_OK)
        rc = verify_table(job, &copy, err);
    if (rc == BASE_OK)
        rc = collect_caveats(job, &copy, err);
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
    struct model_schema *schema = node_schema(job->from.node);
    int rc = backupi_copy_schema(job, err);
    job->different = 0;
    base_buf_reset(&job->caveats);
    for (size_t k = 0; rc == BASE_OK && k < schema->keyspace_count; k++) {
        const struct model_keyspace *keyspace = &schema->keyspaces[k];
        for (size_t i = 0; rc == BASE_OK && i < keyspace->table_count; i++)
            if (backupi_copy_is_table_selected(&job->names, keyspace->tables[i]))
                rc = copy_table(job, keyspace->tables[i], pass, err);
    }
    model_schema_release(schema);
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
        const bool done = !pass.skipped && !pass.changed && !pass.deleted;
        if (done || (last.number > 1 && !last.first_attempts && pass.sum == last.sum)) {
            report_caveats(job);
            job->on_follow_done(job, &pass, done);
            job->different = !done || pass.kept;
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
    int rc = backupi_written_new(job->began_us, &job->written, err);
    if (rc == BASE_OK)
        rc = backupi_written_new(job->began_us, &job->attempts, err);
    base_buf_init(&job->caveats, 64u << 20);
    if (rc == BASE_OK) {
        job->initial_target_schema = node_schema(job->to.node);
        rc = job->follows ? follow_source(job, err)
                          : run_pass(job, &(struct backup_copy_pass){.number = 1}, err);
        model_schema_release(job->initial_target_schema);
    }
    if (rc == BASE_OK && node_is_foreign(job->to.node))
        backupi_copy_constraints(job);
    backupi_written_free(job->written);
    backupi_written_free(job->attempts);
    base_buf_fini(&job->caveats);
    return rc;
}
