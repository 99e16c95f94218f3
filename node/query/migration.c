/* The schema change of a migration in a cluster (migration.h). */
#include "node/query/migration.h"

#include "base/log.h"
#include "model/row/write_fence.h"
#include "model/schema/sql_definition.h"
#include "model/schema/table_changes.h"
#include "model/type/type.h"
#include "node/client.h"
#include "node/core/core.h"
#include "node/query/keyspace.h"
#include "node/query/owned_tables.h"
#include "node/session/ddl.h"
#include "node/session/fence.h"

#define TABLE_NAME(table) BASE_SLICE_ARG((table)->keyspace), BASE_SLICE_ARG((table)->name)

/* What a table would lose. */

static int refuse_loss(const struct model_table *table, const char *what, const char *remedy,
                       struct base_err *err)
{
    return base_err_set(err, BASE_E_INVALID,
                        "the migration would remove the %s of %.*s.%.*s; ROLLBACK, %s, and run it "
                        "again",
                        what, TABLE_NAME(table), remedy);
}

static int check_successor(const struct model_table *old, const struct model_table *successor,
                           struct base_err *err)
{
    if (old->view_count)
        return refuse_loss(old, "materialized views", "drop them", err);
    if (old->options.cdc)
        return refuse_loss(old, "change feed", "let its consumers finish, set cdc = false", err);

    for (size_t i = 0; i < old->column_count; i++) {
        const struct model_column *column = model_table_column(successor, old->columns[i].name);
        if (old->columns[i].mask.len && column && !column->mask.len)
            return refuse_loss(old, "column masks", "mask the new table's columns too", err);
    }
    return BASE_OK;
}

/* A grant names both the name and the ID of its table (docs/decisions/0072). */
static int check_no_grants(struct node *node, const struct model_schema *schema,
                           const struct model_table *table, struct base_err *err)
{
    const struct model_table *grants = model_schema_table(schema, BASE_SLICE_LIT("system_auth"),
                                                          BASE_SLICE_LIT("role_permissions"));
    if (!grants || !model_table_column(grants, BASE_SLICE_LIT("resource_id")))
        return BASE_OK; /* the first grant adds that column */

    char id[37], query[128];
    base_uuid_print(table->id, id);
    snprintf(query, sizeof query,
             "SELECT permissions FROM system_auth.role_permissions WHERE "
             "resource_id = %s ALLOW FILTERING",
             id);

    struct node_session *session; /* outside the transaction */
    struct base_buf rows;
    base_buf_init(&rows, SIZE_MAX / 2);
    int rc = node_session_new(node, &session, err);
    if (rc == BASE_OK)
        rc = node_cql(session, base_slice_str(query), &rows, err);

    /* The rows are a JSON array, in which a set that is not empty is another. */
    if (rc == BASE_OK && rows.len && memchr(rows.data + 1, '[', rows.len - 1))
        rc = refuse_loss(table, "grants", "revoke them or grant on the keyspace instead", err);
    node_session_free(session);
    base_buf_fini(&rows);
    return rc;
}

static bool has_index(const struct model_table *table, uint32_t column,
                      enum model_index_target target)
{
    for (size_t i = 0; i < table->index_count; i++)
        if (table->indexes[i].column == column && table->indexes[i].target == target)
            return true;
    return false;
}

/* Adds the CQL indexes of `old` to the draft of its successor, as far as they fit. Those of SQL end
 * with their table, as in SQLite. */
static int inherit_indexes(struct base_arena *arena, const struct model_table *old,
                           struct model_table *draft, struct base_log *log)
{
    struct model_index *indexes =
        base_arena_alloc(arena, (old->index_count + draft->index_count + 1) * sizeof *indexes);
    if (!indexes)
        return BASE_E_NOMEM;
    for (size_t i = 0; i < draft->index_count; i++)
        indexes[i] = draft->indexes[i];
    draft->indexes = indexes;

    for (const struct model_index *index = old->indexes;
         old->index_count && index < old->indexes + old->index_count; index++) {
        const struct model_column *from = model_table_column_by_id(old, index->column),
                                  *to = model_table_column(draft, from->name);
        if (model_sql_is_own_index(index) || (to && has_index(draft, to->id, index->target)))
            continue;

        /* The options of an index suit only the type for which they were chosen. */
        const bool has_options = index->metric || index->named_options || index->sasi_options.count;
        if (to && model_index_is_valid_target(draft, to, index->target) &&
            (!has_options || model_type_equal(from->type, to->type))) {
            indexes[draft->index_count] = *index;
            indexes[draft->index_count].id = draft->next_index_id++;
            indexes[draft->index_count++].column = to->id;
        } else {
            base_logf(log, BASE_LOG_WARN,
                      "the rebuild of %.*s.%.*s drops the index %.*s with its "
                      "column",
                      TABLE_NAME(old), BASE_SLICE_ARG(index->name));
        }
    }
    return BASE_OK;
}

/* Building the change. */

/* Checks that the session may apply the outcome to `table`, which is NULL if it does not exist. */
static int check_outcome(const struct node_session *session, const struct model_schema *schema,
                         const struct node_table_outcome *o, const struct model_table *table,
                         struct base_err *err)
{
    if (!table && !o->name.len && model_uuid_is_zero(o->successor_id))
        return BASE_OK;
    if (!table || node_fence_get_holding(session, o->id) != NODE_HOLDS_NOTHING)
        BASE_TRY(node_fence_check(session, table, err));
    else if (model_check_fence(table, MODEL_WRITE_ARRIVING, 0, err) != BASE_OK)
        return base_err_set(err, BASE_E_BUSY, "%s", base_err_text(err));

    const struct model_table *successor = model_schema_table_by_id(schema, o->successor_id);
    return successor ? check_successor(table, successor, err) : BASE_OK;
}

/* Returns EXISTS if a table that keeps its name has the one that `table` is to get. */
static int check_name(const struct model_schema *schema, const struct node_migration *m,
                      const struct model_table *table, struct base_slice name, struct base_err *err)
{
    const struct model_table *holder = model_schema_table(schema, table->keyspace, name);
    for (size_t i = 0; holder && i < m->count; i++)
        if (base_uuid_equal(m->outcomes[i].id, holder->id))
            return BASE_OK;
    return holder ? base_err_set(err, BASE_E_EXISTS,
                                 "another client has created table %.*s.%.*s meanwhile",
                                 TABLE_NAME(holder))
                  : BASE_OK;
}

/* Appends the part that gives a table which stays its final name and state. */
static int finish_table(struct node_session *session, const struct model_schema *schema,
                        const struct node_migration *m, const struct model_table *table,
                        const struct node_table_outcome *o, struct model_table_changes *changes)
{
    const struct base_slice name = o->name;
    struct model_table *draft = model_table_changes_alter(changes, table, name);
    if (!draft || (o->sql_name && node_set_sql_name(changes->arena, draft, o->sql_name) != BASE_OK))
        return BASE_E_NOMEM;

    if (node_fence_get_holding(session, table->id) == NODE_HOLDS_PRIVATE_TABLE)
        BASE_TRY(model_table_set_fence(changes->arena, draft, (struct model_write_fence){0}));

    const struct model_table *namesake = model_schema_table(schema, table->keyspace, name);
    if (namesake)
        BASE_TRY(model_record_first_types(changes->arena, namesake, draft));

    bool is_successor = false;
    for (size_t i = 0; i < m->count; i++)
        if (base_uuid_equal(m->outcomes[i].successor_id, table->id)) {
            is_successor = true;
            BASE_TRY(inherit_indexes(changes->arena,
                                     model_schema_table_by_id(schema, m->outcomes[i].id), draft,
                                     session->node->log));
        }

    struct model_options *extensions = &draft->options.extensions;
    if (!is_successor && (base_slice_equal(name, table->name) ||
                          model_options_get(extensions, MODEL_SQL_RENAMED_KEY).len))
        return BASE_OK;
    return model_options_set(changes->arena, extensions, BASE_SLICE_LIT(MODEL_SQL_RENAMED_KEY),
                             base_slice_str(is_successor ? "successor" : "true"));
}

/* Appends the part that frees the name of a table, which may be another's next one. */
static int free_name(const struct model_table *table, struct base_slice next_name,
                     struct model_table_changes *changes)
{
    if (!next_name.len)
        return model_table_changes_drop(changes, table);
    if (base_slice_equal(next_name, table->name))
        return BASE_OK;

    const struct node_cql_name interim = node_make_provisional_name("renamed", table->id);
    struct base_slice name;
    BASE_TRY(base_arena_copy(changes->arena, base_slice_str(interim.text), &name));
    return model_table_changes_alter(changes, table, name) ? BASE_OK : BASE_E_NOMEM;
}

static int check_outcomes(const struct node_session *session, const struct model_schema *schema,
                          const struct node_migration *m, struct base_err *err)
{
    for (const struct node_table_outcome *o = m->outcomes; o < m->outcomes + m->count; o++) {
        const struct model_table *table = model_schema_table_by_id(schema, o->id);
        BASE_TRY(check_outcome(session, schema, o, table, err));
        if (o->name.len)
            BASE_TRY(check_name(schema, m, table, o->name, err));
    }
    return BASE_OK;
}

/* Implements node_ddl_fn for the migration at `ctx`. */
static int analyze(struct node_session *session, struct base_arena *arena,
                   const struct model_schema *schema, void *ctx, struct model_change *change,
                   bool *nothing, struct base_err *err)
{
    const struct node_migration *m = ctx;
    BASE_TRY(check_outcomes(session, schema, m, err));

    struct model_table_changes changes;
    int rc = BASE_OK;
    model_table_changes_init(&changes, arena, schema);
    for (size_t i = 0; rc == BASE_OK && i < m->count; i++) {
        const struct model_table *table = model_schema_table_by_id(schema, m->outcomes[i].id);
        rc = table ? free_name(table, m->outcomes[i].name, &changes) : BASE_OK;
    }
    for (size_t i = 0; rc == BASE_OK && i < m->count; i++)
        if (m->outcomes[i].name.len)
            rc = finish_table(session, schema, m,
                              model_schema_table_by_id(schema, m->outcomes[i].id), &m->outcomes[i],
                              &changes);

    *nothing = changes.parts.len == 0;
    return base_err_explain(err, rc == BASE_OK ? model_table_changes_end(&changes, change) : rc,
                            "migration");
}

int node_check_migration(struct node_session *session, struct node_migration migration,
                         struct base_err *err)
{
    BASE_TRY(node_refresh_schema(session, false, err));
    struct model_schema *schema = node_schema(session->node);
    int rc = check_outcomes(session, schema, &migration, err);

    for (size_t i = 0; rc == BASE_OK && i < migration.count; i++) {
        const struct node_table_outcome *o = &migration.outcomes[i];
        const struct model_table *table = model_schema_table_by_id(schema, o->id);
        if (o->name.len ? !base_slice_equal(o->name, table->name)
                        : !model_uuid_is_zero(o->successor_id))
            rc = check_no_grants(session->node, schema, table, err);
    }

    model_schema_release(schema);
    return rc;
}

int node_commit_migration(struct node_session *session, struct node_migration migration,
                          struct base_err *err)
{
    return node_run_ddl(session, analyze, &migration, err);
}
