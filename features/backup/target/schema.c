/* The schema of a restore's target (target_private.h).
 *
 * Tables and views are created from their stored definitions, because CQL may no longer accept what
 * an older release did. The other changes are CQL statements. The check makes the same changes to a
 * private copy of the target's schema.
 *
 * A table records the progress of the restore in its `extensions` option, so that a later run of
 * the same command recognizes its own rows, unless it has --overwrite. The steps are:
 *
 *  1. All tables are marked as created or, if they existed without rows, as emptied. The mark
 *     records the time. A created table is not yet transactional, so that loading it needs no Paxos
 *     rounds.
 *  2. Each table is loaded and then marked as loaded, in the order of the selection.
 *  3. The marks are removed in that order. While the last table is marked as loaded, a table
 *     without a mark is therefore complete.
 *
 * A restore that replaces a table is staged (docs/design/backups.md#replacing-tables). Its tables,
 * indexes and views have other names and no owning database until step 3, which is then a single
 * schema change that also drops the old tables. */
#include <inttypes.h>
#include <stdio.h>

#include "base/checksum.h"
#include "base/consistency.h"
#include "cql/cql.h"
#include "cql/ddl/describe.h"
#include "features/auth/auth.h"
#include "features/backup/local/load.h"
#include "features/backup/local/marks.h"
#include "features/backup/target/target_private.h"
#include "model/row/read.h"
#include "model/schema/database.h"
#include "model/schema/outbox.h"
#include "model/schema/table_changes.h"
#include "model/type/type.h"
#include "node/query/owned_tables.h"
#include "node/session/sync.h"

#define CREATED "created"
#define EMPTIED "emptied"
#define SINCE " since "
enum { MARK_SIZE = BACKUP_ID_SIZE + 64, TEXT_SIZE_MAX = 16 << 20 };

struct editor {
    const struct backup_target *target;
    struct node_session *session;
    const struct backupi_selection *selection;
    bool is_dry_run;
    bool is_staging; /* never in a dry run, which checks the final state */
    bool ignores_cancellation;
    struct model_schema *schema; /* of the target; each statement replaces it */
    struct backup_topology topology;
    struct base_arena arena;
    struct base_buf text; /* the next statement */
    struct base_err *err;
};

static void init_editor(struct editor *e, struct node_session *session,
                        const struct backupi_selection *selection, struct base_err *err)
{
    *e = (struct editor){.target = selection->target,
                         .session = session,
                         .selection = selection,
                         .is_staging = selection->is_staged,
                         .schema = node_schema(node_session_node(session)),
                         .err = err};
    base_arena_init(&e->arena);
    base_buf_init(&e->text, TEXT_SIZE_MAX);
}

static void fini_editor(struct editor *e)
{
    model_schema_release(e->schema);
    base_arena_fini(&e->arena);
    base_buf_fini(&e->text);
}

/* Writes the name that a table, index or view has while it is staged. It does not depend on the
 * run, so the next one finds what a killed one has left. */
static struct base_slice make_staged_name(struct base_slice name, char text[MODEL_NAME_LEN_MAX + 1])
{
    const int len = snprintf(text, MODEL_NAME_LEN_MAX + 1, BACKUP_STAGED_PREFIX "%08" PRIx32 "_",
                             (uint32_t)base_checksum(name.data, name.len));
    const size_t room = MODEL_SHORT_NAME_LEN_MAX - (size_t)len,
                 kept = name.len < room ? name.len : room;
    memcpy(text + len, name.data, kept);
    return base_slice(text, (size_t)len + kept);
}

static const struct model_table *find_staged(const struct model_schema *schema,
                                             struct base_slice keyspace, struct base_slice name)
{
    char text[MODEL_NAME_LEN_MAX + 1];
    return model_schema_table(schema, keyspace, make_staged_name(name, text));
}

const struct model_table *backupi_find_table(const struct model_schema *schema,
                                             const struct backupi_selection *selection,
                                             const struct backup_target_table *t)
{
    return selection->is_staged ? find_staged(schema, t->keyspace, t->name)
                                : model_schema_table(schema, t->keyspace, t->name);
}

/* Returns the target's table, which is valid until the next statement, or NULL. */
static const struct model_table *find_table(const struct editor *e,
                                            const struct backup_target_table *t)
{
    return e->is_staging ? find_staged(e->schema, t->keyspace, t->name)
                         : model_schema_table(e->schema, t->keyspace, t->name);
}

static int get_table(const struct editor *e, const struct backup_target_table *t,
                     const struct model_table **out)
{
    *out = find_table(e, t);
    return *out ? BASE_OK : base_err_set(e->err, BASE_E_NOTFOUND, "it was dropped meanwhile");
}

/* Changing the schema. */

/* Takes the target's new schema if `rc`, the result of a change, is OK. Returns `rc`. */
static int reload_schema(struct editor *e, int rc)
{
    BASE_ASSERT(!e->is_dry_run);
    if (rc == BASE_OK) {
        model_schema_release(e->schema);
        e->schema = node_schema(node_session_node(e->session));
    }
    return rc;
}

static int simulate_change(struct editor *e, const struct model_change *change)
{
    struct model_schema *after;
    BASE_TRY(model_schema_apply(e->schema, change, &after, e->err));
    model_schema_release(e->schema);
    e->schema = after;
    return BASE_OK;
}

static int simulate_statement(struct editor *e, struct base_slice text)
{
    struct cql_context context = {.schema = e->schema,
                                  .now_us = node_wall_us(),
                                  .centres = e->topology.dcs,
                                  .centre_count = e->topology.dc_count};
    struct cql_statement *statement;
    struct cql_ddl ddl = {0};
    node_random(&context.new_id, sizeof context.new_id);
    BASE_TRY(cql_parse(&e->arena, text, &statement, e->err));
    BASE_TRY(cql_analyze_ddl(&e->arena, statement, &context, &ddl, e->err));
    return ddl.nothing ? BASE_OK : simulate_change(e, &ddl.change);
}

/* Runs the statements in e->text and clears it. `rc` is the result of composing it. */
static int run_statement(struct editor *e, int rc)
{
    struct base_buf result;
    if (rc != BASE_OK)
        return base_err_explain(e->err, rc, "compose a statement");
    if (!e->ignores_cancellation)
        BASE_TRY(e->target->check_cancelled(e->err));
    base_buf_init_in_arena(&result, &e->arena, TEXT_SIZE_MAX);
    if (!e->is_dry_run)
        node_session_policy(e->session)->is_copying = true;
    struct base_slice rest = base_buf_view(&e->text);
    for (size_t len; rc == BASE_OK && (len = cql_split(rest)) > 0;) {
        const struct base_slice text = base_slice(rest.data, len);
        rest = base_slice(rest.data + len, rest.len - len);
        rc = e->is_dry_run ? simulate_statement(e, text)
                           : reload_schema(e, node_cql(e->session, text, &result, e->err));
    }
    base_buf_reset(&e->text);
    return rc;
}

/* Returns `type` with its user types moved to `keyspace`, or NULL if memory runs out. */
static const struct model_type *move_type(struct editor *e, const struct model_type *type,
                                          struct base_slice keyspace)
{
    if (type->param_count == 0)
        return type;
    struct model_type *moved = base_arena_alloc(&e->arena, sizeof *moved);
    const struct model_type **params =
        base_arena_alloc(&e->arena, type->param_count * sizeof *params);
    if (!moved || !params)
        return NULL;

    *moved = *type;
    if (type->kind == MODEL_TYPE_UDT) { /* its fields are resolved by its name */
        moved->keyspace = keyspace;
        return moved;
    }

    moved->params = params;
    for (uint32_t i = 0; i < type->param_count; i++)
        if (!(params[i] = move_type(e, type->params[i], keyspace)))
            return NULL;
    return moved;
}

static int compare_indexes(const void *a, const void *b)
{
    return base_slice_compare(((const struct model_index *)a)->name,
                              ((const struct model_index *)b)->name);
}

/* Gives `table` a copy of its indexes and returns that, or NULL if memory runs out. */
static struct model_index *copy_indexes(struct editor *e, struct model_table *table)
{
    struct model_index *indexes =
        base_arena_alloc(&e->arena, (table->index_count + 1) * sizeof *indexes);
    for (size_t i = 0; indexes && i < table->index_count; i++)
        indexes[i] = table->indexes[i];
    table->indexes = indexes;
    return indexes;
}

/* Turns a definition into that of its staged table. Dropping that leaves no snapshot. */
static int stage_definition(struct editor *e, struct model_table *table)
{
    char text[MODEL_NAME_LEN_MAX + 1];
    struct model_index *indexes = copy_indexes(e, table);
    if (!indexes)
        return BASE_E_NOMEM;
    BASE_TRY(base_arena_copy(&e->arena, make_staged_name(table->name, text), &table->name));
    for (size_t i = 0; i < table->index_count; i++)
        BASE_TRY(
            base_arena_copy(&e->arena, make_staged_name(indexes[i].name, text), &indexes[i].name));
    qsort(indexes, table->index_count, sizeof *indexes, compare_indexes);
    table->options.allow_auto_snapshot = false;
    return node_remove_owning_db(&e->arena, table);
}

/* Creates a table or view of the backup, which already has its name in the target. */
static int add_definition(struct editor *e, struct model_table table)
{
    struct model_column *columns =
        base_arena_alloc(&e->arena, table.column_count * sizeof *columns);
    bool has_memory = columns != NULL;
    for (size_t i = 0; has_memory && i < table.column_count; i++) {
        columns[i] = table.columns[i];
        has_memory = (columns[i].type = move_type(e, columns[i].type, table.keyspace)) != NULL;
    }
    table.columns = columns;
    if (!has_memory || (e->is_staging && stage_definition(e, &table) != BASE_OK))
        return base_err_no_memory(e->err, NULL);

    BASE_TRY(e->target->check_cancelled(e->err));
    if (!e->is_dry_run)
        return reload_schema(e, backup_load_create_table(e->session, &table, e->err));

    const struct model_change change = {.kind = MODEL_CHANGE_TABLE_CREATE,
                                        .expected_epoch = e->schema->epoch,
                                        .keyspace = table.keyspace,
                                        .name = table.name,
                                        .table_new = &table};
    node_random(&table.id, sizeof table.id);
    table.truncated_epoch = 0;
    return simulate_change(e, &change);
}

/* Begins a statement such as DROP TABLE. Names of tables need no escaping. */
static int put_command(struct editor *e, const char *command, const struct model_table *table)
{
    return base_buf_printf(&e->text, "%s \"%.*s\".\"%.*s\"", command, BACKUP_NAME_ARG(table));
}

/* Marks. */

static struct base_slice format_mark(const struct editor *e, const char *stage,
                                     char text[MARK_SIZE])
{
    snprintf(text, MARK_SIZE, "%s %016" PRIx64 " %s", e->selection->backup->id, e->selection->hash,
             stage);
    return base_slice_str(text);
}

/* This mark includes the time of the table's last TRUNCATE, so that a later one invalidates it. */
static struct base_slice format_loaded_mark(const struct editor *e, const struct model_table *table,
                                            char text[MARK_SIZE])
{
    char stage[32];
    snprintf(stage, sizeof stage, BACKUP_MARK_LOADED " %" PRIx64, (uint64_t)table->truncated_us);
    return format_mark(e, stage, text);
}

static bool has_mark(const struct editor *e, const struct model_table *table, const char *stage)
{
    char text[MARK_SIZE];
    const struct base_slice mark = backup_get_mark(table), start = format_mark(e, stage, text);
    return mark.len >= start.len && memcmp(mark.data, start.data, start.len) == 0;
}

int64_t backupi_get_start_us(struct node_session *session, const struct model_table *table)
{
    const struct base_slice mark = backup_get_mark(table);
    const int64_t now_us = node_cluster_timestamp(node_session_node(session));
    char text[MARK_SIZE] = "";
    if (mark.len && mark.len < sizeof text)
        memcpy(text, mark.data, mark.len);
    const char *time = strstr(text, SINCE); /* the marks of release 0.3.0 have none */
    const int64_t start_us = time ? strtoll(time + strlen(SINCE), NULL, 10) : 0;
    return start_us > 0 && start_us < now_us ? start_us : now_us;
}

static bool is_loading(const struct editor *e, const struct model_table *table)
{
    return has_mark(e, table, CREATED) || has_mark(e, table, EMPTIED);
}

static bool is_loaded(const struct editor *e, const struct model_table *table)
{
    char text[MARK_SIZE];
    return table && base_slice_equal(backup_get_mark(table), format_loaded_mark(e, table, text));
}

bool backupi_has_marks(const struct model_schema *schema, const struct backupi_selection *s)
{
    for (size_t i = 0; i < s->table_count; i++)
        if (backup_get_mark(backupi_find_table(schema, s, &s->tables[i])).len)
            return true;
    return false;
}

void backup_warn_if_incomplete(const struct model_table *table,
                               void (*warn)(void *ctx, const char *text), void *ctx)
{
    char text[256 + 2 * MODEL_NAME_LEN_MAX];
    if (!backup_is_incomplete(table))
        return;
    snprintf(text, sizeof text,
             "table " BACKUP_NAME_FMT " may be incomplete in this backup, because a restore "
             "had not finished loading it; finish that restore and make a new backup",
             BACKUP_NAME_ARG(table));
    warn(ctx, text);
}

/* Replaces the mark in *extensions, or removes it if `mark` is empty. `name` is the final name of
 * the table. The objects of a replicated database also get MODEL_DATABASE_RESTORED_KEY. */
static int replace_mark(struct editor *e, struct base_slice name, struct model_options *extensions,
                        struct base_slice mark)
{
    if (base_slice_equal(name, BASE_SLICE_LIT(MODEL_DATABASE_OBJECTS))) {
        struct base_buf time;
        base_buf_init_in_arena(&time, &e->arena, MARK_SIZE);
        BASE_TRY(base_buf_printf(&time, "%" PRId64,
                                 node_cluster_timestamp(node_session_node(e->session))));
        BASE_TRY(model_options_set(&e->arena, extensions,
                                   BASE_SLICE_LIT(MODEL_DATABASE_RESTORED_KEY),
                                   base_buf_view(&time)));
    }

    return model_options_set(&e->arena, extensions, BASE_SLICE_LIT(CQL_RESTORE_MARK_KEY), mark);
}

/* Links a restored table to its restored outbox, if it has one. That is the last step, because the
 * rows that the restore writes are no new changes. */
static int link_outbox(struct editor *e, const struct backup_target_table *t, struct base_uuid id,
                       struct model_options *extensions)
{
    const struct model_table *outbox = backupi_find_outbox(e->selection, t);
    return outbox ? model_link_outbox(&e->arena, id, outbox->name, model_table_awaits_copy(t->from),
                                      extensions)
                  : BASE_OK;
}

static int write_mark(struct editor *e, const struct backup_target_table *t, struct base_slice mark)
{
    const struct model_table *table;
    BASE_TRY(get_table(e, t, &table));
    if (base_slice_equal(backup_get_mark(table), mark))
        return BASE_OK;

    struct model_options extensions = table->options.extensions;
    int rc = replace_mark(e, t->name, &extensions, mark);
    if (rc == BASE_OK && !model_table_get_sql_definition(table).len)
        rc = model_options_set(&e->arena, &extensions, BASE_SLICE_LIT(MODEL_SQL_DEFINITION_KEY),
                               model_table_get_sql_definition(t->from));
    if (rc == BASE_OK && !mark.len)
        rc = link_outbox(e, t, table->id, &extensions);

    if (rc == BASE_OK)
        rc = put_command(e, "ALTER TABLE", table);
    const bool becomes_transactional =
        t->from->options.transactional && has_mark(e, table, CREATED);
    if (rc == BASE_OK)
        rc = base_buf_printf(&e->text, " WITH %sextensions = ",
                             becomes_transactional ? "transactional_mode = 'full' AND " : "");
    return run_statement(e, rc == BASE_OK ? cql_describe_map(&extensions, &e->text) : rc);
}

static int name_table(const struct editor *e, const struct backup_target_table *t, int rc)
{
    return rc == BASE_OK
               ? rc
               : base_err_wrap(e->err, rc, "restore table " BACKUP_NAME_FMT, BACKUP_NAME_ARG(t));
}

int backupi_mark_loaded(struct node_session *session, const struct backupi_selection *selection,
                        const struct backup_target_table *t, struct base_err *err)
{
    struct editor e;
    char text[MARK_SIZE];
    BASE_TRY(node_refresh_schema(session, true, err));
    init_editor(&e, session, selection, err);
    /* A table that was replaced or truncated meanwhile lacks the rows. The last change of a killed
     * run may have taken effect only now, so the table can be marked as loaded already. */
    const struct model_table *table = find_table(&e, t);
    const bool is_same = table && base_uuid_equal(table->id, t->loaded_id) &&
                         table->truncated_us == t->loaded_truncated_us;
    int rc = name_table(
        &e, t,
        is_same && (is_loading(&e, table) || is_loaded(&e, table))
            ? write_mark(&e, t, format_loaded_mark(&e, table, text))
            : base_err_set(err, BASE_E_CONFLICT, "it was truncated or changed meanwhile"));
    fini_editor(&e);
    return rc;
}

/* Keyspaces and user types. */

/* Creates the user types that `type` is or contains, innermost first, unless they exist. */
static int create_types(struct editor *e, struct base_slice keyspace, const struct model_type *type)
{
    const bool is_udt = type->kind == MODEL_TYPE_UDT;
    if (is_udt && model_schema_type(e->schema, keyspace, type->name))
        return BASE_OK;
    for (uint32_t i = 0; i < type->param_count; i++)
        BASE_TRY(create_types(e, keyspace, type->params[i]));
    if (!is_udt)
        return BASE_OK;
    return run_statement(
        e, cql_describe_type(&(struct model_user_type){keyspace, type->name, type}, &e->text));
}

/* Replaces the second half of `id` by a checksum of its first half and of the ID of `from`. */
static struct base_uuid make_successor_id(struct base_uuid id, const struct model_keyspace *from)
{
    base_put_be64(id.bytes + 8, base_checksum_seeded(from->id.bytes, sizeof from->id.bytes,
                                                     base_get_be64(id.bytes)));
    return id;
}

bool backupi_is_successor(struct base_uuid id, const struct model_keyspace *from)
{
    return base_uuid_equal(id, make_successor_id(id, from));
}

/* Creates `keyspace` for `k`. If grants may follow, it gets an ID by which a repeated run
 * recognizes it. The backup's own ID would revive the grants that a DROP has left behind. */
static int add_keyspace(struct editor *e, const struct backupi_target_keyspace *k,
                        struct model_keyspace keyspace)
{
    const bool needs_id = e->selection->grants && k->is_whole && !model_uuid_is_zero(k->from->id);
    if (e->is_dry_run || (!needs_id && !keyspace.grows)) /* CQL can express neither. */
        return run_statement(e, cql_describe_keyspace(&keyspace, &e->text));
    node_random(&keyspace.id, sizeof keyspace.id);
    keyspace.id = needs_id ? make_successor_id(keyspace.id, k->from) : (struct base_uuid){{0}};
    BASE_TRY(e->target->check_cancelled(e->err));
    return reload_schema(e, auth_create_keyspace(e->session, &keyspace, e->err));
}

static int create_keyspace(struct editor *e, const struct backupi_target_keyspace *k)
{
    int rc = BASE_OK;
    if (!model_schema_keyspace(e->schema, k->name)) {
        struct model_keyspace keyspace = *k->from;
        keyspace.name = k->name;
        keyspace.grows = backup_replication_is_default(k->from, e->selection->backup->member_count);
        rc = keyspace.grows
                 ? backup_replication_get_default(&e->topology, &e->arena, &keyspace.replication)
                 : backupi_fit_replication(&k->from->replication, &e->topology, &e->arena,
                                           &keyspace.replication);
        rc = rc == BASE_OK ? add_keyspace(e, k, keyspace) : base_err_no_memory(e->err, NULL);
        if (rc == BASE_OK && !e->is_dry_run)
            backupi_report_replication(e->selection, k->from, &keyspace, &e->topology);
    }

    if (rc == BASE_OK && e->is_dry_run)
        rc = backupi_check_quorum(&model_schema_keyspace(e->schema, k->name)->replication,
                                  &e->topology, e->err);

    for (size_t i = 0; rc == BASE_OK && k->is_whole && i < k->from->type_count; i++)
        rc = create_types(e, k->name, k->from->types[i].type);
    return rc == BASE_OK
               ? rc
               : base_err_wrap(e->err, rc, "restore keyspace %.*s", BASE_SLICE_ARG(k->name));
}

/* Indexes and views. */

/* Writes the name of an index or view in the target. These names are unique in a keyspace, so they
 * follow the name from --as: t_v_idx becomes new_v_idx, and by_v becomes new_by_v. A name that
 * would be too long is truncated and ends with a checksum of the whole. */
struct base_slice backupi_derive_name(const struct backup_target_table *t, struct base_slice name,
                                      char text[BACKUPI_DERIVED_NAME_SIZE])
{
    const struct base_slice old = t->from->name;
    if (t->was_renamed || base_slice_equal(t->name, old))
        return name;
    if (name.len > old.len && memcmp(name.data, old.data, old.len) == 0 &&
        name.data[old.len] == '_')
        name = base_slice(name.data + old.len + 1, name.len - old.len - 1);
    snprintf(text, BACKUPI_DERIVED_NAME_SIZE, "%.*s_%.*s", BASE_SLICE_ARG(t->name),
             BASE_SLICE_ARG(name));
    const size_t len = strlen(text);
    if (len > MODEL_NAME_LEN_MAX)
        snprintf(text + MODEL_NAME_LEN_MAX - 9, 10, "_%08" PRIx32, base_crc32(0, text, len));
    return base_slice_str(text);
}

static bool has_equivalent_index(const struct model_table *table, const struct model_table *from,
                                 const struct model_index *index)
{
    const struct model_column *column =
        model_table_column(table, model_table_column_by_id(from, index->column)->name);
    for (const struct model_index *i = table->indexes; i < table->indexes + table->index_count; i++)
        if (column && i->column == column->id && i->target == index->target &&
            base_slice_equal(i->index_class, index->index_class) &&
            i->analysis == index->analysis && i->metric == index->metric &&
            model_options_equal(&i->sasi_options, &index->sasi_options))
            return true;
    return false;
}

/* Sets *out to t->from with the names that it and its indexes have in the target. */
static int rename_table(struct editor *e, const struct backup_target_table *t,
                        struct model_table *out)
{
    char text[BACKUPI_DERIVED_NAME_SIZE];
    *out = *t->from;
    out->keyspace = t->keyspace;
    out->name = t->name;
    struct model_index *indexes = copy_indexes(e, out);
    int rc = indexes ? BASE_OK : BASE_E_NOMEM;
    for (size_t i = 0; rc == BASE_OK && i < out->index_count; i++)
        rc = base_arena_copy(&e->arena, backupi_derive_name(t, indexes[i].name, text),
                             &indexes[i].name);
    if (rc != BASE_OK)
        return base_err_no_memory(e->err, NULL);
    qsort(indexes, out->index_count, sizeof *indexes, compare_indexes);
    return BASE_OK;
}

/* Returns whether the columns have the same names and IDs, to which a stored view refers. */
static bool has_same_columns(const struct model_table *a, const struct model_table *b)
{
    bool is_same = a->column_count == b->column_count;
    for (size_t i = 0; is_same && i < a->column_count; i++)
        is_same = a->columns[i].id == b->columns[i].id &&
                  base_slice_equal(a->columns[i].name, b->columns[i].name);
    return is_same;
}

/* Returns EXISTS if a table in the target's keyspace has an index called `name`. */
static int check_index_name(const struct editor *e, const struct backup_target_table *t,
                            struct base_slice name)
{
    const struct model_keyspace *keyspace = model_schema_keyspace(e->schema, t->keyspace);
    const struct model_table *table;
    if (!keyspace || !model_keyspace_find_index(keyspace, name, &table))
        return BASE_OK;

    return base_err_set(e->err, BASE_E_EXISTS,
                        "the name of its index %.*s is taken by an index of " BACKUP_NAME_FMT
                        "; drop that index, or choose another name for the table with --as",
                        BASE_SLICE_ARG(name), BACKUP_NAME_ARG(table));
}

/* Returns EXISTS if the target has a table or view with the name of `view`. */
static int check_view_name(const struct editor *e, const struct model_table *view)
{
    const struct model_table *holder = model_schema_table(e->schema, view->keyspace, view->name);
    if (!holder)
        return BASE_OK;
    const struct model_table *table =
        holder->view ? model_schema_table_by_id(e->schema, holder->view->table_id) : holder;
    return base_err_set(e->err, BASE_E_EXISTS,
                        "the name of its view %.*s is taken by %s " BACKUP_NAME_FMT "; drop "
                        "that %s, or choose another name for the restored table with --as",
                        BASE_SLICE_ARG(view->name), holder->view ? "a view of" : "the table",
                        BACKUP_NAME_ARG(table), holder->view ? "view" : "table");
}

/* The next two functions create an index or view of `renamed`, unless the target's table has it. */

static int create_index(struct editor *e, const struct backup_target_table *t,
                        const struct model_table *renamed, const struct model_index *index)
{
    const struct model_table *table;
    BASE_TRY(get_table(e, t, &table));
    if (has_equivalent_index(table, t->from, index))
        return BASE_OK;
    BASE_TRY(check_index_name(e, t, index->name));
    return run_statement(e, cql_describe_index(renamed, index, &e->text));
}

static int create_view(struct editor *e, const struct backup_target_table *t,
                       const struct model_table *renamed, struct model_table view)
{
    char text[BACKUPI_DERIVED_NAME_SIZE];
    const struct model_table *table;
    BASE_TRY(get_table(e, t, &table));
    view.keyspace = t->keyspace;
    view.name = backupi_derive_name(t, view.name, text);
    for (size_t i = 0; i < table->view_count; i++)
        if (base_slice_equal(table->views[i]->name, view.name))
            return BASE_OK;
    if (!e->is_staging)
        BASE_TRY(check_view_name(e, &view));
    if (!has_same_columns(table, renamed))
        return run_statement(e, cql_describe_view(&view, renamed, &e->text));
    struct model_view definition = *view.view;
    definition.table_id = table->id;
    view.view = &definition;
    return add_definition(e, view);
}

/* Tables. */

static int drop_table(struct editor *e, const struct backup_target_table *t)
{
    BASE_ASSERT(e->is_dry_run || e->is_staging); /* only the final replacement drops user data */
    for (const struct model_table *table; (table = find_table(e, t)) != NULL;) {
        const struct model_table *next = table->view_count ? table->views[0] : table;
        BASE_TRY(run_statement(
            e, put_command(e, next->view ? "DROP MATERIALIZED VIEW" : "DROP TABLE", next)));
    }
    return BASE_OK;
}

static int check_rows_fit(const struct editor *e, const struct backup_target_table *t,
                          const struct model_table *table)
{
    const int rc = backup_load_check_tables(t->from, table, e->err);
    /* A new table can differ from the backup only in the user types, which it shares. */
    if (rc != BASE_OK && (t->state == BACKUP_TARGET_MISSING || t->state == BACKUP_TARGET_REPLACED))
        base_err_set(e->err, rc,
                     "%s; a user type has changed, so choose another keyspace with --as",
                     base_err_text(e->err));
    else if (rc != BASE_OK)
        base_err_set(e->err, rc, "%s, or use --overwrite", base_err_text(e->err));
    return rc;
}

/* Creates the table or makes it ready for loading, and marks it. */
static int prepare_table(struct editor *e, const struct backup_target_table *t,
                         struct model_table renamed)
{
    char text[MARK_SIZE], stage[40];
    snprintf(stage, sizeof stage, "%s" SINCE "%" PRId64,
             t->state == BACKUP_TARGET_EMPTY ? EMPTIED : CREATED,
             node_cluster_timestamp(node_session_node(e->session)));
    const struct base_slice mark = format_mark(e, stage, text);
    if (t->state == BACKUP_TARGET_EMPTY)
        return write_mark(e, t, mark);
    for (size_t i = 0; !e->is_staging && i < renamed.index_count; i++)
        BASE_TRY(check_index_name(e, t, renamed.indexes[i].name));
    for (size_t i = 0; i < renamed.column_count; i++)
        BASE_TRY(create_types(e, t->keyspace, renamed.columns[i].type));
    renamed.options.transactional = false;
    int rc = node_set_original_id(&e->arena, &renamed, t->has_original_id ? &t->original_id : NULL);
    return rc == BASE_OK && replace_mark(e, t->name, &renamed.options.extensions, mark) == BASE_OK
               ? add_definition(e, renamed)
               : base_err_no_memory(e->err, NULL);
}

static int create_table(struct editor *e, const struct backup_target_table *t)
{
    struct model_table renamed;
    const struct model_table *table;
    if (t->state == BACKUP_TARGET_LOADED)
        return BASE_OK;
    if (!e->is_dry_run)
        backupi_warn_of_definitions(e->selection, t, e->schema);
    BASE_TRY(rename_table(e, t, &renamed));
    if (t->state != BACKUP_TARGET_LOADING)
        BASE_TRY(prepare_table(e, t, renamed));
    BASE_TRY(get_table(e, t, &table));
    BASE_TRY(check_rows_fit(e, t, table));
    for (size_t i = 0; i < renamed.index_count; i++)
        BASE_TRY(create_index(e, t, &renamed, &renamed.indexes[i]));
    for (size_t i = 0; i < renamed.view_count; i++)
        BASE_TRY(create_view(e, t, &renamed, *renamed.views[i]));
    return BASE_OK;
}

/* Drops the tables that are in the way, and truncates the empty ones, whose tombstones would hide
 * the restored rows. Outside a dry run, only staged tables are in the way. */
static int clear_tables(struct editor *e)
{
    const struct backupi_selection *s = e->selection;
    int rc = BASE_OK;

    for (const struct backup_target_table *t = s->tables;
         rc == BASE_OK && t < s->tables + s->table_count; t++) {
        const struct model_table *table = find_table(e, t);
        if (e->is_staging && table && !backup_get_mark(table).len)
            rc = base_err_set(e->err, BASE_E_EXISTS,
                              "the restore needs the name of the table " BACKUP_NAME_FMT
                              "; move its rows elsewhere and drop it",
                              BACKUP_NAME_ARG(table));
        else if (s->is_staged)
            rc = drop_table(e, t);
        else if (t->state == BACKUP_TARGET_EMPTY && (rc = get_table(e, t, &table)) == BASE_OK)
            rc = run_statement(e, put_command(e, "TRUNCATE", table));
        rc = name_table(e, t, rc);
    }
    return rc;
}

static int create_schema(struct editor *e)
{
    const struct backupi_selection *s = e->selection;
    BASE_TRY(e->target->get_topology(e->session, &e->arena, &e->topology, e->err));
    /* The changes that a guardrail can refuse come first. So do all drops, because one table's
     * index may have the name of another's. */
    if (e->is_staging)
        BASE_TRY(backup_load_replace_tables(e->session, &(struct model_table){0}, 0, e->err));
    BASE_TRY(clear_tables(e));
    for (size_t i = 0; i < s->keyspace_count; i++)
        BASE_TRY(create_keyspace(e, &s->keyspaces[i]));
    for (size_t i = 0; i < s->table_count; i++)
        BASE_TRY(name_table(e, &s->tables[i], create_table(e, &s->tables[i])));
    return BASE_OK;
}

int backupi_create_schema(struct node_session *session, const struct backupi_selection *selection,
                          struct base_err *err)
{
    struct editor e;
    init_editor(&e, session, selection, err);
    const int rc = create_schema(&e);
    fini_editor(&e);
    return rc;
}

/* Finishing. */

/* Turns `table`, a definition of the backup with its name in the target, into the final definition
 * of its staged table. */
static int make_final_definition(struct editor *e, const struct model_table *staged,
                                 struct model_table *table)
{
    const struct model_table wanted = *table;
    if (node_assign_restored_id(&e->arena, table, staged->id) != BASE_OK ||
        replace_mark(e, table->name, &table->options.extensions, (struct base_slice){0}) != BASE_OK)
        return base_err_no_memory(e->err, NULL);
    const struct model_table_options options = table->options;
    *table = *staged;
    table->name = wanted.name;
    table->indexes = wanted.indexes;
    table->index_count = wanted.index_count;
    table->options = options;
    return BASE_OK;
}

/* Writes the final definitions of `t` and its views to `out`. */
static int describe_replacement(struct editor *e, const struct backup_target_table *t,
                                struct model_table *out)
{
    char text[BACKUPI_DERIVED_NAME_SIZE];
    const struct model_table *staged = find_table(e, t);
    if (!is_loaded(e, staged) || !base_uuid_equal(staged->id, t->loaded_id))
        return base_err_set(e->err, BASE_E_CONFLICT, "it was changed meanwhile");
    BASE_TRY(rename_table(e, t, out));
    if (node_set_original_id(&e->arena, out, t->has_original_id ? &t->original_id : NULL) !=
        BASE_OK)
        return base_err_no_memory(e->err, NULL);
    BASE_TRY(make_final_definition(e, staged, out));
    if (link_outbox(e, t, staged->id, &out->options.extensions) != BASE_OK)
        return base_err_no_memory(e->err, NULL);

    for (size_t i = 0; i < t->from->view_count; i++) {
        struct model_table *view = &out[1 + i];
        *view = *t->from->views[i];
        if (base_arena_copy(&e->arena, backupi_derive_name(t, view->name, text), &view->name) !=
            BASE_OK)
            return base_err_no_memory(e->err, NULL);
        staged = find_staged(e->schema, t->keyspace, view->name);
        if (!staged)
            return base_err_set(e->err, BASE_E_CONFLICT, "a view was dropped meanwhile");
        BASE_TRY(make_final_definition(e, staged, view));
    }
    return BASE_OK;
}

static int replace_tables(struct editor *e)
{
    const struct backupi_selection *s = e->selection;
    struct model_table *tables =
        base_arena_alloc(&e->arena, s->backup->schema->table_count * sizeof *tables);
    size_t count = 0;
    if (!tables)
        return base_err_no_memory(e->err, NULL);
    BASE_TRY(e->target->check_cancelled(e->err));
    for (size_t i = 0; i < s->table_count; i++) {
        BASE_TRY(
            name_table(e, &s->tables[i], describe_replacement(e, &s->tables[i], tables + count)));
        count += 1 + s->tables[i].from->view_count;
    }
    return backup_load_replace_tables(e->session, tables, count, e->err);
}

int backupi_finish_tables(struct node_session *session, const struct backupi_selection *selection,
                          struct base_err *err)
{
    struct editor e;
    init_editor(&e, session, selection, err);
    int rc = e.is_staging ? replace_tables(&e) : BASE_OK;
    for (size_t i = 0; rc == BASE_OK && !e.is_staging && i < selection->table_count; i++)
        rc = name_table(&e, &selection->tables[i],
                        write_mark(&e, &selection->tables[i], (struct base_slice){0}));
    fini_editor(&e);
    return rc;
}

int backupi_drop_staged(struct node_session *session, const struct backupi_selection *selection,
                        struct base_err *err)
{
    struct editor e;
    BASE_ASSERT(selection->is_staged);
    node_session_on_interrupt(session, NULL, NULL);
    int rc = node_refresh_schema(session, true, err);
    init_editor(&e, session, selection, err);
    e.ignores_cancellation = true;
    if (rc == BASE_OK)
        rc = clear_tables(&e);
    fini_editor(&e);
    return rc;
}

/* The check. */

static int check_is_empty(struct editor *e, const struct model_table *table)
{
    struct node_read *read = NULL;
    struct model_live_row row;
    struct model_read cmd = MODEL_READ_INIT;
    cmd.table_id = table->id;
    cmd.slices = model_slices_all;
    cmd.row_limit = 1;

    int rc = node_read_open(e->session, table, &cmd, BASE_CL_QUORUM, &read, e->err);
    const bool has_rows =
        rc == BASE_OK && (rc = node_read_next(read, &row, e->err)) == BASE_OK && row.pkey.len > 0;
    node_read_free(read);
    if (!has_rows)
        return rc;

    const struct base_slice mark = backup_get_mark(table);
    const uint8_t *id_end = mark.len ? memchr(mark.data, ' ', mark.len) : NULL;
    if (id_end)
        return base_err_set(e->err, BASE_E_EXISTS,
                            "another restore of it has not finished; repeat that command with "
                            "--backup %.*s, or use --overwrite to replace the table",
                            (int)(id_end - mark.data), (const char *)mark.data);
    if (model_is_database_table(table->name))
        return base_err_set(e->err, BASE_E_EXISTS,
                            "the keyspace has ordinary tables, which cannot be merged; choose "
                            "another keyspace with --as, or use --overwrite to replace them all");
    return base_err_set(e->err, BASE_E_EXISTS,
                        "it exists and has rows; choose another name with --as, or use "
                        "--overwrite to replace the table");
}

static int find_state(struct editor *e, struct backup_target_table *t)
{
    const struct backupi_selection *s = e->selection;
    const struct model_table *table = find_table(e, t);
    const bool is_finishing = is_loaded(e, find_table(e, &s->tables[s->table_count - 1]));
    if (!table)
        t->state = BACKUP_TARGET_MISSING;
    else if (s->may_overwrite)
        t->state = BACKUP_TARGET_REPLACED;
    else if (is_loading(e, table))
        t->state = BACKUP_TARGET_LOADING;
    else if (is_loaded(e, table) || (is_finishing && !backup_get_mark(table).data))
        t->state = BACKUP_TARGET_LOADED;
    else
        t->state = BACKUP_TARGET_EMPTY;
    t->is_created = !table || s->may_overwrite || has_mark(e, table, CREATED);
    return t->state == BACKUP_TARGET_EMPTY ? check_is_empty(e, table) : BASE_OK;
}

/* Refuses to load a part of a replicated database, or to combine the tables of two. A backup has
 * only one of the tables if it was taken while they were being created. */
static int check_database(const struct editor *e, const struct backup_target_table *t)
{
    if (backup_is_incomplete(t->from))
        return base_err_set(e->err, BASE_E_INVALID,
                            "the backup was taken during a restore of the ordinary tables; choose "
                            "another with --backup, or name the other tables");

    const bool is_head = base_slice_equal(t->name, BASE_SLICE_LIT(MODEL_DATABASE_HEAD));
    const struct base_slice other =
        base_slice_str(is_head ? MODEL_DATABASE_OBJECTS : MODEL_DATABASE_HEAD);
    if (model_schema_table(e->schema, t->keyspace, other) &&
        !model_schema_table(e->selection->backup->schema, t->from->keyspace, other))
        return base_err_set(e->err, BASE_E_EXISTS,
                            "the backup lacks %.*s, so it would damage the target's ordinary "
                            "tables; choose another with --backup, or another keyspace with --as",
                            BASE_SLICE_ARG(other));
    return BASE_OK;
}

int backupi_check_schema(struct node_session *session, struct backupi_selection *selection,
                         struct base_err *err)
{
    struct editor e;
    int rc = node_refresh_schema(session, true, err);
    init_editor(&e, session, selection, err);
    e.is_dry_run = true;
    e.is_staging = selection->is_staged = false;
    for (size_t i = 0; rc == BASE_OK && i < selection->table_count; i++)
        rc = name_table(&e, &selection->tables[i],
                        backupi_identify_table(selection, &selection->tables[i], e.schema, err));
    for (size_t i = 0; rc == BASE_OK && i < selection->table_count; i++)
        if (model_is_database_table(selection->tables[i].name))
            rc = name_table(&e, &selection->tables[i], check_database(&e, &selection->tables[i]));
    for (size_t i = 0; rc == BASE_OK && i < selection->table_count; i++) {
        rc = name_table(&e, &selection->tables[i], find_state(&e, &selection->tables[i]));
        selection->is_staged |= selection->tables[i].state == BACKUP_TARGET_REPLACED;
    }
    if (rc == BASE_OK)
        rc = create_schema(&e);
    fini_editor(&e);
    return rc;
}
