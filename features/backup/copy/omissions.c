/* Names all that a copy leaves out, before its first change (README.md, Omissions). */
#include "base/scoped.h"
#include "cql/ddl/describe.h"
#include "features/backup/copy/copy_private.h"
#include "model/row/read.h"
#include "model/schema/schema.h"
#include "node/query/verdicts.h"

enum { SAMPLE_ROWS = 5000 }; /* one page of a cassandra:// client */

struct review {
    const struct backup_copy_job *job;
    bool is_repeated;       /* the warnings have been reported before */
    unsigned refusal_count; /* omissions that no option allows */
    bool *is_skip_known;    /* for each name of --skip: the source has it */
};

/* Notes that the source has a table, or a keyspace if `table` is "/". */
static void note_object(struct review *r, struct base_slice keyspace, struct base_slice table)
{
    for (size_t i = 0; i < r->job->skipped.count; i++) {
        const struct backup_copy_names one = {.items = r->job->skipped.items + i, .count = 1};
        r->is_skip_known[i] |= backupi_copy_is_named(&one, keyspace, table);
    }
}

/* Returns NOTFOUND for a misspelt --skip, which would not protect the table that was meant. */
static int check_skips(struct review *r, const struct model_schema *schema, struct base_err *err)
{
    for (size_t i = 0; i < schema->keyspace_count; i++)
        note_object(r, schema->keyspaces[i].name, BASE_SLICE_LIT("/"));
    for (size_t i = 0; i < schema->table_count; i++)
        note_object(r, schema->tables_by_id[i]->keyspace, schema->tables_by_id[i]->name);

    for (size_t i = 0; !r->is_repeated && i < r->job->skipped.count; i++)
        if (!r->is_skip_known[i])
            return base_err_set(err, BASE_E_NOTFOUND,
                                "--skip %s names nothing at the source; write KEYSPACE.TABLE in "
                                "its exact case and without quotes, or omit the option",
                                r->job->skipped.items[i]);
    return BASE_OK;
}

static int report_verdict(void *ctx, const struct node_verdict *v, struct base_err *err)
{
    struct review *r = ctx;
    const struct backup_copy_job *job = r->job;
    const bool is_refused = v->is_missing && v->has_rows &&
                            !backupi_copy_is_skipped(job, v->keyspace, v->name) &&
                            !backupi_copy_is_skipped(job, v->keyspace, v->table);
    (void)err;
    if (v->has_rows)
        note_object(r, v->keyspace, v->name);
    if (!backupi_copy_is_named(&job->names, v->keyspace, v->table) ||
        (r->is_repeated && !is_refused))
        return BASE_OK;

    job->notify("%s: %.*s %.*s", is_refused ? "error" : "warning", BASE_SLICE_ARG(v->kind),
                BASE_SLICE_ARG(v->keyspace));
    if (!base_slice_equal(v->kind, BASE_SLICE_LIT("keyspace")))
        job->notify(".%.*s", BASE_SLICE_ARG(v->name));
    job->notify(" %s: %s", v->is_missing ? "is not copied" : BACKUP_COPY_LACKS_OPTIONS, v->reason);
    if (is_refused)
        job->notify("; to leave it out, use --skip %.*s.%.*s", BASE_SLICE_ARG(v->keyspace),
                    BASE_SLICE_ARG(v->name));
    job->notify("\n");
    r->refusal_count += is_refused;
    return BASE_OK;
}

/* Reads the first rows of a table, and sets *hides_expiry if one has a TTL that is not reported. */
static int sample_table(const struct backup_copy_job *job, const struct model_table *table,
                        bool *hides_expiry, struct base_err *err)
{
    struct model_read cmd = MODEL_READ_INIT;
    struct node_read *read = NULL;
    struct model_live_row row;
    cmd.table_id = table->id;
    cmd.slices = model_slices_all;
    cmd.times = true;
    cmd.now_s = node_now_s(job->from.node);

    int rc = node_read_open(job->from.session, table, &cmd, job->consistency, &read, err);
    for (int i = 0; rc == BASE_OK && i < SAMPLE_ROWS; i++) {
        if ((rc = node_read_next(read, &row, err)) != BASE_OK || !row.pkey.len)
            break;
        *hides_expiry |=
            backupi_row_hides_expiry(row.row) || backupi_row_hides_expiry(row.static_row);
    }
    node_read_free(read);
    return rc;
}

/* Returns true if the target, which may be NULL, has a table or another view under a view's name.
 * Their options may differ. */
static bool is_view_name_taken(const struct model_schema *target, const struct model_table *view,
                               const struct model_table *base)
{
    const struct model_table *other =
        target ? model_schema_table(target, view->keyspace, view->name) : NULL;
    if (!other || !other->view)
        return other != NULL;

    struct model_table existing = *other;
    struct base_buf wanted = {.len_max = 1u << 20}, found = {.len_max = 1u << 20};
    existing.options = view->options;
    const bool is_same = cql_describe_portable_view(view, base, &wanted) == BASE_OK &&
                         cql_describe_portable_view(
                             &existing, model_schema_table_by_id(target, other->view->table_id),
                             &found) == BASE_OK &&
                         base_slice_equal(base_buf_view(&wanted), base_buf_view(&found));

    base_buf_fini(&wanted);
    base_buf_fini(&found);
    return !is_same;
}

/* Returns true if the target, which may be NULL, uses an index's name for other values. */
static bool is_index_name_taken(const struct model_schema *target, const struct model_table *table,
                                const struct model_index *index)
{
    const struct model_keyspace *keyspace =
        target ? model_schema_keyspace(target, table->keyspace) : NULL;
    for (size_t t = 0; keyspace && t < keyspace->table_count; t++) {
        const struct model_table *other = keyspace->tables[t];
        for (size_t i = 0; i < other->index_count; i++) {
            const struct model_index *found = &other->indexes[i];
            if (base_slice_equal(found->name, index->name))
                return !base_slice_equal(other->name, table->name) ||
                       found->target != index->target || found->analysis != index->analysis ||
                       found->metric != index->metric ||
                       !base_slice_equal(model_table_column_by_id(other, found->column)->name,
                                         model_table_column_by_id(table, index->column)->name);
        }
    }
    return false;
}

/* Names the views and indexes that a dry run finds missing from a table of the target. */
static void report_absent_parts(const struct backup_copy_job *job, const struct model_table *table)
{
    const struct model_table *target =
        job->found ? model_schema_table(job->found, table->keyspace, table->name) : NULL;
    for (size_t i = 0; target && i < table->view_count + table->index_count; i++) {
        const bool is_view = i < table->view_count;
        const struct base_slice name =
            is_view ? table->views[i]->name : table->indexes[i - table->view_count].name;

        bool exists = is_view && model_schema_table(job->found, table->keyspace, name);
        for (size_t k = 0; !is_view && k < target->index_count; k++)
            exists |= base_slice_equal(target->indexes[k].name, name);
        if (!exists)
            job->notify("warning: the target lacks the %s %.*s.%.*s\n", is_view ? "view" : "index",
                        BASE_SLICE_ARG(table->keyspace), BASE_SLICE_ARG(name));
    }
}

/* Reports a table or view of the snapshot that is skipped, or cannot be read completely. */
static void review_table(struct review *r, const struct model_schema *schema,
                         const struct model_table *table)
{
    const struct backup_copy_job *job = r->job;
    const struct model_table *base =
        table->view ? model_schema_table_by_id(schema, table->view->table_id) : table;
    struct node_verdict v = {table->keyspace, base_slice_str(table->view ? "view" : "table"),
                             table->name, table->name, .is_missing = true};
    struct base_err why = {0};
    bool hides_expiry = false;

    if (backupi_copy_is_skipped(job, table->keyspace, table->name)) {
        v.reason = "--skip excludes it and its indexes";
    } else if (table->view && !backupi_copy_is_table_selected(job, base)) {
        v.reason = "it is built from its base table, which is not copied";
        v.has_rows = !backupi_copy_is_skipped(job, base->keyspace, base->name);
    } else if (table->view && is_view_name_taken(job->found, table, base)) {
        v.reason = "the target has a table or another view of that name";
        v.table = base->name;
        v.has_rows = true;
    } else if (node_is_foreign(job->from.node) && backupi_copy_is_table_selected(job, table)) {
        /* Other failures may be transient, and the copy reports those that are not. */
        const int rc = sample_table(job, table, &hides_expiry, &why);
        v.has_rows = rc == BASE_E_UNAUTHORIZED || rc == BASE_E_INVALID;
        v.reason = v.has_rows ? why.text : NULL;
    }

    if (hides_expiry && !job->accepts_ttl_loss && !v.reason) {
        v.has_rows = true;
        v.reason = BACKUPI_UNKNOWN_TTL;
    }
    if (v.reason)
        (void)report_verdict(r, &v, NULL);
    else if (job->is_dry_run && backupi_copy_is_table_selected(job, table))
        report_absent_parts(job, table);

    for (size_t i = 0; !v.reason && i < table->index_count; i++) {
        const struct node_verdict index = {
            table->keyspace,        BASE_SLICE_LIT("index"),
            table->indexes[i].name, table->name,
            .is_missing = true,     .reason = "the target has another index of that name"};
        if (is_index_name_taken(job->found, table, &table->indexes[i]))
            (void)report_verdict(r, &index, NULL);
    }
}

/* Reports the source's triggers, which DESCRIBE does not always print. */
static int review_triggers(struct review *r, struct base_arena *arena, struct base_err *err)
{
    struct node_rows rows;
    BASE_TRY(node_fetch_rows(
        r->job->from.session,
        "SELECT keyspace_name, trigger_name, table_name FROM system_schema.triggers",
        r->job->consistency, 3, arena, &rows, err));

    for (const struct base_slice *row = rows.cells; rows.count--; row += 3) {
        const struct node_verdict v = {
            row[0], BASE_SLICE_LIT("trigger"), row[1],
            row[2], .is_missing = true,        .reason = "it requires Java code"};
        BASE_TRY(report_verdict(r, &v, err));
    }
    return BASE_OK;
}

int backup_copy_review_source(const struct backup_copy_job *job, bool is_repeated,
                              struct base_err *err)
{
    BASE_SCOPED(bool, is_skip_known, job->skipped.count + 1, err);
    memset(is_skip_known, 0, job->skipped.count * sizeof *is_skip_known);
    struct review r = {.job = job, .is_repeated = is_repeated, .is_skip_known = is_skip_known};
    BASE_TRY(node_list_verdicts(job->from.session, BASE_SLICE_LIT(""), report_verdict, &r, err));

    struct model_schema *schema = backupi_copy_get_source_schema(job);
    for (size_t i = 0; !is_repeated && i < schema->table_count; i++)
        review_table(&r, schema, schema->tables_by_id[i]);
    int rc = check_skips(&r, schema, err);
    if (rc == BASE_OK && !r.refusal_count)
        rc = backupi_copy_check_names(job, schema, err);
    model_schema_release(schema);
    BASE_TRY(rc);

    BASE_AUTO_ARENA(arena);
    rc = node_is_cql_only(job->from.node) ? review_triggers(&r, &arena, err) : BASE_OK;
    if (!is_repeated && !job->copies_roles)
        backupi_copy_name_roles(job, &arena);

    if (rc != BASE_OK || !r.refusal_count)
        return rc;
    return base_err_set(err, BASE_E_INVALID,
                        "%u of the source's tables and views cannot be copied completely%s",
                        r.refusal_count, is_repeated ? "" : "; nothing was copied");
}
