/* Schema copy. Creates the objects that the target lacks by executing the statements that DESCRIBE
 * prints for the source. */
#include <stdlib.h>

#include "cql/cql.h"
#include "cql/ddl/describe.h"
#include "features/auth/auth.h"
#include "features/backup/copy/copy_private.h"
#include "model/schema/database.h"
#include "model/schema/legacy.h"
#include "model/schema/outbox.h"
#include "model/schema/system_keyspaces.h"
#include "model/schema/table_options.h"
#include "model/sql/column.h"
#include "model/type/type.h"
#include "node/client.h"
#include "node/query/create_table.h"
#include "node/query/owned_tables.h"
#include "node/session/sync.h"

/* a cassandra:// client refreshes its schema once a second (features/driver/schema.c) */
#define SCHEMA_REFRESH_US 1100000

/* The options that a target may refuse, and that do not affect the results of queries. */
static const struct {
    const char *name;
    size_t size;
} storage_options[] = {{"allow_auto_snapshot", sizeof(bool)},
                       {"incremental_backups", sizeof(bool)},
                       {"memtable", sizeof(struct base_slice)},
                       {"compaction", sizeof(struct model_options)},
                       {"compression", sizeof(struct model_options)}};

/* Returns true if `name`, which is KEYSPACE or KEYSPACE.TABLE, matches. An empty `table` matches
 * any table of the keyspace. */
static bool matches_name(const char *name, struct base_slice keyspace, struct base_slice table)
{
    struct base_slice rest = base_slice_str(name);
    if (rest.len < keyspace.len || memcmp(name, keyspace.data, keyspace.len) != 0)
        return false;
    rest = base_slice(rest.data + keyspace.len, rest.len - keyspace.len);
    if (!rest.len)
        return true;
    return rest.data[0] == '.' &&
           (!table.len || base_slice_equal(base_slice(rest.data + 1, rest.len - 1), table));
}

bool backupi_copy_is_named(const struct backup_copy_names *names, struct base_slice keyspace,
                           struct base_slice table)
{
    bool wanted = names->count == 0 && !model_is_system_keyspace(keyspace);
    for (size_t i = 0; i < names->count && !wanted; i++)
        wanted = matches_name(names->items[i], keyspace, table);
    return wanted;
}

bool backupi_copy_is_skipped(const struct backup_copy_job *job, struct base_slice keyspace,
                             struct base_slice table)
{
    /* No table is called "/", so only the name of the whole keyspace matches that. */
    return job->skipped.count &&
           backupi_copy_is_named(&job->skipped, keyspace, table.len ? table : BASE_SLICE_LIT("/"));
}

bool backupi_copy_is_table_selected(const struct backup_copy_job *job,
                                    const struct model_table *table)
{
    return !table->view && !model_table_is_outbox(table) && !model_is_database_table(table->name) &&
           backupi_copy_is_named(&job->names, table->keyspace, table->name) &&
           !backupi_copy_is_skipped(job, table->keyspace, table->name);
}

struct model_schema *backupi_copy_get_source_schema(const struct backup_copy_job *job)
{
    if (job->schema)
        return model_schema_acquire(job->schema);
    return node_schema(job->from.node);
}

int backupi_copy_check_names(const struct backup_copy_job *job, const struct model_schema *schema,
                             struct base_err *err)
{
    const struct backup_copy_names *names = &job->names;

    for (size_t i = 0; i < schema->table_count; i++)
        if (backupi_copy_is_table_selected(job, schema->tables_by_id[i]))
            BASE_TRY(model_legacy_check_table(schema->tables_by_id[i], err));

    /* Scans of the two tables would not be of one instant, and two histories cannot be merged. */
    for (size_t i = 0; i < schema->table_count && !job->skips_databases; i++) {
        const struct model_table *table = schema->tables_by_id[i];
        if (model_is_database_table(table->name) &&
            backupi_copy_is_named(names, table->keyspace, table->name) &&
            !backupi_copy_is_skipped(job, table->keyspace, (struct base_slice){0}))
            return base_err_set(
                err, BASE_E_INVALID,
                "keyspace %.*s has ordinary tables, which this command cannot copy; copy them with "
                "VACUUM INTO or SQLite's backup API, and the others with --partitioned-only",
                BASE_SLICE_ARG(table->keyspace));
    }

    for (size_t i = 0; i < names->count; i++) {
        bool found = false;
        for (size_t k = 0; k < schema->keyspace_count; k++) {
            const struct model_keyspace *keyspace = &schema->keyspaces[k];
            found |= base_slice_equal(base_slice_str(names->items[i]), keyspace->name);
            for (size_t t = 0; t < keyspace->table_count; t++)
                found |= matches_name(names->items[i], keyspace->name, keyspace->tables[t]->name);
        }
        if (!found)
            return base_err_set(
                err, BASE_E_NOTFOUND,
                "%s does not exist in %s, or is an ordinary table, which only SQL can copy",
                names->items[i], job->from.name);
    }
    return BASE_OK;
}

/* Executes a CREATE and the annotations that follow it. The failure of an annotation is only a
 * warning, because Cassandra 5 has none. */
static int create_annotated(const struct backup_copy_job *job, struct base_slice script,
                            struct base_buf *result, struct base_err *err)
{
    size_t len = cql_split(script);
    node_session_policy(job->to.session)->is_copying = true;
    BASE_TRY(node_cql(job->to.session, base_slice(script.data, len), result, err));
    for (;;) {
        struct base_err why = {0};
        script = base_slice(script.data + len, script.len - len);
        len = cql_split(script);
        if (len == 0)
            return BASE_OK;
        base_buf_reset(result);
        const int rc = node_cql(job->to.session, base_slice(script.data, len), result, &why);
        if (rc != BASE_OK) {
            job->notify("warning: these comments and labels were not copied to %s (%s):%.*s\n",
                        job->to.name, base_err_message(&why, rc), BASE_SLICE_ARG(script));
            return BASE_OK;
        }
    }
}

/* Executes the statement in `text` at the target and clears `text`. `describe_rc` is the result of
 * generating the statement. If a keyspace, table or view exists, it was created in the meantime,
 * perhaps by an earlier run that was killed, and the function waits for the schema to be
 * refreshed. */
static int execute_ddl(const struct backup_copy_job *job, int describe_rc, struct base_buf *text,
                       struct base_err *err)
{
    BASE_AUTO_BUF(result, 1u << 20);
    int rc = describe_rc == BASE_OK
                 ? create_annotated(job, base_buf_view(text), &result, err)
                 : base_err_set(err, describe_rc, "%s", base_err_describe(describe_rc));
    if (rc == BASE_E_EXISTS) {
        usleep(SCHEMA_REFRESH_US);
        rc = node_wait_ready(job->to.session, err);
    }
    base_buf_reset(text);
    return rc;
}

static bool has_type(const struct backup_copy_job *job, const struct model_user_type *type)
{
    struct model_schema *schema = node_schema(job->to.node);
    bool found = model_schema_type(schema, type->keyspace, type->name) != NULL;
    model_schema_release(schema);
    return found;
}

/* Creates the missing user-defined types. Types can depend on each other, so the loop retries the
 * failed ones as long as it makes progress. */
static int create_types(const struct backup_copy_job *job, const struct model_keyspace *keyspace,
                        struct base_buf *text, struct base_err *err)
{
    int rc = BASE_OK;
    for (size_t made = 1, missing = 1; made && missing;) {
        made = missing = 0;
        for (size_t i = 0; i < keyspace->type_count; i++) {
            if (has_type(job, &keyspace->types[i]))
                continue;
            int one = execute_ddl(job, cql_describe_type(&keyspace->types[i], text), text, err);
            /* The protocol has no code for a type that exists. */
            if (one == BASE_E_INVALID && node_wait_ready(job->to.session, NULL) == BASE_OK &&
                has_type(job, &keyspace->types[i]))
                one = BASE_OK;
            made += one == BASE_OK;
            missing += one != BASE_OK;
            rc = one == BASE_OK ? rc : one;
        }
        rc = missing ? rc : BASE_OK;
    }
    return rc;
}

/* Tells the user which replication a new keyspace of a cluster has. */
static void report_replication(const struct backup_copy_job *job,
                               const struct model_keyspace *keyspace,
                               const struct backup_topology *topology, struct base_buf *text)
{
    if (topology->dc_count && cql_describe_map(&keyspace->replication, text) == BASE_OK)
        job->notify("created keyspace %.*s with the replication %.*s" BACKUP_REPLICATION_ADVICE
                    "\n",
                    BASE_SLICE_ARG(keyspace->name), BASE_SLICE_ARG(base_buf_view(text)));
    base_buf_reset(text);
    if (backup_replication_put_warning(keyspace, topology, text) == BASE_OK && text->len)
        job->notify("warning: %.*s\n", BASE_SLICE_ARG(base_buf_view(text)));
    base_buf_reset(text);
}

/* Creates an empty keyspace like `source`. It keeps a replication that a user has chosen, and
 * otherwise gets the target's default. */
static int add_keyspace(const struct backup_copy_job *job, const struct model_keyspace *source,
                        struct base_buf *text, struct base_err *err)
{
    struct model_keyspace keyspace = *source;
    struct backup_topology origin = {0}, topology;
    BASE_AUTO_ARENA(arena);

    int rc;
    int64_t since_us = 0;
    do
        rc = job->get_topology(job->from.session, &arena, &origin, err);
    while (backupi_copy_should_retry(job, rc, &since_us, err));
    BASE_TRY(rc);
    BASE_TRY(job->get_topology(job->to.session, &arena, &topology, err));

    keyspace.id = (struct base_uuid){{0}};
    keyspace.grows = backup_replication_is_default(source, backup_topology_count_members(&origin));
    if (keyspace.grows &&
        backup_replication_get_default(&topology, &arena, &keyspace.replication) != BASE_OK)
        return base_err_no_memory(err, NULL);

    /* CQL cannot create a keyspace that grows. */
    if (keyspace.grows && !node_is_foreign(job->to.node))
        BASE_TRY(auth_create_keyspace(job->to.session, &keyspace, err));
    else
        BASE_TRY(execute_ddl(job, cql_describe_keyspace(&keyspace, text), text, err));
    report_replication(job, &keyspace, &topology, text);
    return BASE_OK;
}

/* Restores the defaults of the storage options whose bits are set in `subset`, and lists them in
 * `names`. Returns false if one of them already has its default. */
static bool reset_options(struct model_table_options *options, unsigned subset, char names[128])
{
    struct model_table_options defaults;
    model_table_options_default(&defaults);

    for (size_t i = 0; i < BASE_COUNT(storage_options); i++) {
        const struct model_table_option *option = model_table_option_list;
        if (!(subset >> i & 1))
            continue;
        while (strcmp(option->name, storage_options[i].name) != 0)
            option++;
        if (model_table_option_equal(option, options, &defaults))
            return false;
        memcpy((char *)options + option->offset, (char *)&defaults + option->offset,
               storage_options[i].size);
        strcat(strcat(names, names[0] ? ", " : ""), option->name);
    }
    return true;
}

/* Creates a table, or a view of `base`. An error has no code for the option that it concerns, so
 * each subset of the storage options is left out in turn, and always before its supersets. */
static int create_with_known_options(const struct backup_copy_job *job,
                                     const struct model_table *source,
                                     const struct model_table *base, struct base_buf *text,
                                     struct base_err *err)
{
    int rc = BASE_E_CONFIG;
    for (unsigned subset = 0;
         subset < 1u << BASE_COUNT(storage_options) && (rc == BASE_E_CONFIG || rc == BASE_E_SYNTAX);
         subset++) {
        struct model_table table = *source;
        char names[128] = "";
        if (!reset_options(&table.options, subset, names))
            continue;

        base_err_clear(err);
        rc = execute_ddl(job,
                         base ? cql_describe_portable_view(&table, base, text)
                              : cql_describe_table_as_declared(&table, text),
                         text, err);
        if (rc == BASE_OK && subset)
            job->notify("warning: %.*s.%.*s " BACKUP_COPY_LACKS_OPTIONS ": %s\n",
                        BASE_SLICE_ARG(table.keyspace), BASE_SLICE_ARG(table.name), names);
    }
    return rc == BASE_OK
               ? rc
               : base_err_set(err, rc,
                              "cannot create %s %.*s in %s: %s; to leave it out, use `ringlet copy "
                              "--skip %.*s.%.*s`",
                              base ? "materialized view" : "table", BASE_SLICE_ARG(source->name),
                              job->to.name, base_err_message(err, rc),
                              BASE_SLICE_ARG(source->keyspace), BASE_SLICE_ARG(source->name));
}

/* Creates the table. Over cassandra://, its constraints wait for backupi_copy_constraints(). */
static int create_table(const struct backup_copy_job *job, const struct model_table *source,
                        struct base_buf *text, struct base_err *err)
{
    struct model_table table = *source;
    struct model_column *columns = calloc(table.column_count, sizeof *columns);
    if (!columns)
        return base_err_no_memory(err, NULL);
    for (size_t i = 0; i < table.column_count; i++) {
        columns[i] = source->columns[i];
        if (node_is_foreign(job->to.node))
            columns[i].check = (struct base_slice){0};
    }
    table.columns = columns;
    int rc = create_with_known_options(job, &table, NULL, text, err);
    free(columns);

    if (rc == BASE_OK && backupi_copy_defers_constraints(job, source))
        rc = backupi_copy_set_deferral(job, source, true, err);
    return rc;
}

/* Creates the keyspace, its types and its selected tables, where the target lacks them. */
static int create_keyspace(const struct backup_copy_job *job, const struct model_keyspace *keyspace,
                           struct base_buf *text, struct base_err *err)
{
    struct model_schema *existing = node_schema(job->to.node);
    const struct model_keyspace *found = model_schema_keyspace(existing, keyspace->name);
    int rc = BASE_OK;

    if (!found) {
        rc = add_keyspace(job, keyspace, text, err);
        if (rc != BASE_OK)
            rc = base_err_wrap(err, rc,
                               "cannot create keyspace %.*s in %s (create "
                               "it there with suitable replication, then copy again)",
                               BASE_SLICE_ARG(keyspace->name), job->to.name);
    }

    if (rc == BASE_OK)
        rc = create_types(job, keyspace, text, err);
    for (size_t i = 0; rc == BASE_OK && i < keyspace->table_count; i++) {
        const struct model_table *table = keyspace->tables[i];
        if (backupi_copy_is_table_selected(job, table) &&
            !model_schema_table(existing, table->keyspace, table->name))
            rc = create_table(job, table, text, err);
        if (rc == BASE_E_INVALID && model_table_has_counters(table))
            rc = BASE_OK; /* some member does not support counters; copy_table() reports it */
    }

    model_schema_release(existing);
    return rc;
}

int backupi_copy_schema(const struct backup_copy_job *job, struct base_err *err)
{
    struct model_schema *schema = backupi_copy_get_source_schema(job);
    BASE_AUTO_BUF(text, 64u << 20);
    int rc = backupi_copy_check_names(job, schema, err);
    for (size_t i = 0; rc == BASE_OK && i < schema->keyspace_count; i++)
        if (backupi_copy_is_named(&job->names, schema->keyspaces[i].name, (struct base_slice){0}) &&
            !backupi_copy_is_skipped(job, schema->keyspaces[i].name, (struct base_slice){0}))
            rc = create_keyspace(job, &schema->keyspaces[i], &text, err);
    model_schema_release(schema);
    return rc;
}

void backupi_copy_indexes(struct backup_copy_job *job, const struct model_table *table)
{
    struct model_schema *existing = node_schema(job->to.node);
    const struct model_table *target = model_schema_table(existing, table->keyspace, table->name);
    BASE_AUTO_BUF(text, 1u << 20);

    for (size_t i = 0; target && i < table->index_count; i++) {
        const struct model_index *index = &table->indexes[i];
        struct base_err err = {0};
        bool found = false;
        for (size_t k = 0; k < target->index_count && !found; k++)
            found = base_slice_equal(target->indexes[k].name, index->name);
        if (!found &&
            execute_ddl(job, cql_describe_index(table, index, &text), &text, &err) != BASE_OK)
            job->notify("cannot create index %.*s in %s: %s\n", BASE_SLICE_ARG(index->name),
                        job->to.name, err.text);
        job->lacks_objects |= err.code && err.code != BASE_E_EXISTS;
    }

    for (size_t i = 0; target && i < table->view_count; i++) {
        const struct model_table *view = table->views[i];
        struct base_err err = {0};
        if (!model_schema_table(existing, view->keyspace, view->name) &&
            !backupi_copy_is_skipped(job, view->keyspace, view->name) &&
            create_with_known_options(job, view, table, &text, &err) != BASE_OK) {
            job->notify("%s\n", err.text);
            job->lacks_objects = job->lacks_views = true;
        }
    }

    model_schema_release(existing);
}

void backupi_copy_constraints(struct backup_copy_job *job)
{
    struct model_schema *schema = backupi_copy_get_source_schema(job);
    struct model_schema *existing = node_schema(job->to.node);
    BASE_AUTO_BUF(text, 64u << 20);
    for (size_t t = 0; t < schema->table_count; t++) {
        const struct model_table *table = schema->tables_by_id[t], *target;
        if (!backupi_copy_is_table_selected(job, table) ||
            !backupi_copy_defers_constraints(job, table) ||
            backupi_copy_find_target_table(existing, table, &target, NULL) != BASE_OK)
            continue;

        bool has_failed = false;
        for (size_t i = 0; i < table->column_count; i++) {
            const struct model_column *column = &table->columns[i];
            struct base_err err = {0};
            if (column->check.len && !target->columns[i].check.len &&
                execute_ddl(job, cql_describe_check(table, column, &text), &text, &err) !=
                    BASE_OK) {
                job->notify("cannot create the constraints of %.*s.%.*s in %s: %s\n",
                            BASE_SLICE_ARG(table->name), BASE_SLICE_ARG(column->name), job->to.name,
                            err.text);
                has_failed = job->lacks_objects = true;
            }
        }
        /* If the deferral stays, a later run finds that the table has its constraints. */
        if (!has_failed)
            (void)!backupi_copy_set_deferral(job, table, false, NULL);
    }
    model_schema_release(existing);
    model_schema_release(schema);
}

int backupi_copy_find_target_table(const struct model_schema *schema,
                                   const struct model_table *table, const struct model_table **out,
                                   struct base_err *err)
{
    const struct model_table *existing = model_schema_table(schema, table->keyspace, table->name);
    bool same = existing && existing->column_count == table->column_count;
    bool same_order = true;
    const char *note = "";
    for (size_t i = 0; same && i < table->column_count; i++) {
        const struct model_column *a = &table->columns[i], *b = &existing->columns[i];
        same = a->kind == b->kind && base_slice_equal(a->name, b->name) &&
               model_type_equal(a->type, b->type);
        note = model_sql_explain_floats(a->type, b->type);
        same_order &= a->descending == b->descending;
    }

    *out = existing;
    if (same && !same_order)
        return base_err_set(
            err, BASE_E_EXISTS,
            "table %.*s.%.*s has another CLUSTERING ORDER in the target; drop it first",
            BASE_SLICE_ARG(table->keyspace), BASE_SLICE_ARG(table->name));
    return same ? BASE_OK
                : base_err_set(err, BASE_E_EXISTS,
                               "table %.*s.%.*s has different columns in the target; drop or ALTER "
                               "it first%s",
                               BASE_SLICE_ARG(table->keyspace), BASE_SLICE_ARG(table->name), note);
}

/* Returns the name of the column at `position` in the order of declaration. */
static struct base_slice get_declared_name(const struct model_table *table, size_t position)
{
    return table->columns[table->columns_by_id[position]].name;
}

static void report_declared_order(const struct backup_copy_job *job,
                                  const struct model_table *table)
{
    for (size_t i = 0; i < table->column_count; i++)
        job->notify("%s%.*s", i ? ", " : "", BASE_SLICE_ARG(get_declared_name(table, i)));
}

/* Warns if SQL sees the columns of the two tables in different orders. */
static void check_column_order(const struct backup_copy_job *job, const struct model_table *source,
                               const struct model_table *target)
{
    bool same = true;
    for (size_t i = 0; i < source->column_count && same; i++)
        same = base_slice_equal(get_declared_name(source, i), get_declared_name(target, i));
    if (same)
        return;
    job->notify("warning: %.*s.%.*s: the column order in %s is (", BASE_SLICE_ARG(source->keyspace),
                BASE_SLICE_ARG(source->name), job->to.name);
    report_declared_order(job, target);
    job->notify(") instead of (");
    report_declared_order(job, source);
    job->notify("); name the columns in every SQL INSERT and SELECT\n");
}

/* Stores the SQL definition of `source` with a target that has none. Warns if the target
 * cannot store it or has another. */
static void store_definition(const struct backup_copy_job *job, const struct model_table *source,
                             const struct model_table *target)
{
    const struct base_slice wanted = model_table_get_sql_definition(source),
                            found = model_table_get_sql_definition(target);
    struct base_err err = {0};

    if (!wanted.len && !found.len && node_is_owned_table(source))
        job->notify(
            "warning: %.*s.%.*s: its constraints and declared types are only in its database "
            "file; query it there once with this release, and copy it again\n",
            BASE_SLICE_ARG(source->keyspace), BASE_SLICE_ARG(source->name));

    if (!wanted.len || base_slice_equal(wanted, found))
        return;
    const int rc = found.len ? base_err_set(&err, BASE_E_EXISTS, "the table there has another one")
                             : node_store_definition(job->to.session, target, wanted, &err);
    if (rc != BASE_OK)
        job->notify("warning: %.*s.%.*s: its SQL definition was not copied to %s: %s; to keep its "
                    "constraints and declared types, list them in CREATE VIRTUAL TABLE: %.*s\n",
                    BASE_SLICE_ARG(source->keyspace), BASE_SLICE_ARG(source->name), job->to.name,
                    base_err_message(&err, rc), BASE_SLICE_ARG(wanted));
}

/* Warns if `target` has a table that may belong to the same SQL name as `source`. */
static void check_namesakes(const struct backup_copy_job *job, const struct model_schema *target,
                            const struct model_table *source)
{
    const struct base_slice stem = node_get_name_stem(source);
    for (size_t i = 0; stem.len && i < target->table_count; i++) {
        const struct model_table *other = target->tables_by_id[i];
        if (base_slice_equal(node_get_name_stem(other), stem) &&
            !base_slice_equal(other->name, source->name))
            job->notify(
                "warning: the rows go to %.*s, but a virtual table of the target uses %.*s; if "
                "it should have them instead of its own, drop it and create it again\n",
                BASE_SLICE_ARG(source->name), BASE_SLICE_ARG(other->name));
    }
}

void backupi_copy_definition(const struct backup_copy_job *job, const struct model_schema *schema,
                             const struct model_table *source, const struct model_table *target)
{
    check_column_order(job, source, target);
    store_definition(job, source, target);
    const long wanted = source->options.default_time_to_live_s,
               found = target->options.default_time_to_live_s;
    if (found != wanted)
        job->notify("warning: %.*s.%.*s: default_time_to_live in %s is %ld instead of %ld, which "
                    "applies to new rows there; change it with ALTER TABLE\n",
                    BASE_SLICE_ARG(source->keyspace), BASE_SLICE_ARG(source->name), job->to.name,
                    found, wanted);
    check_namesakes(job, schema, source);
}
