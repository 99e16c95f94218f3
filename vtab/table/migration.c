/* CREATE, DROP and RENAME in a cluster (migration.h).
 *
 * Each statement appends a step to a list in memory, and a mark to the registry. SQLite does not
 * report every rollback of a statement, so a step counts only while its mark exists.
 *
 * COMMIT deletes a table in exactly three cases:
 *  1. The transaction has created it, and has dropped it or rolled its CREATE back.
 *  2. The transaction has dropped it, and the registry says that this file has created it. A file
 *     gives up that right when it copies the table, because others may write after the copy. A
 *     mirror (mirror.h) has that right for all its tables.
 *  3. The transaction has copied it under a fence and dropped it, and another table takes its name.
 *     The file may drop that one only if it could drop the first. */
#include "vtab/table/migration.h"

#include "base/checksum.h"
#include "model/row/write_fence.h"
#include "model/schema/database.h"
#include "model/schema/sql_definition.h"
#include "node/query/create_table.h"
#include "node/query/migration.h"
#include "node/query/owned_tables.h"
#include "node/session/fence.h"
#include "node/session/past_reads.h"
#include "vtab/owned/registry.h"
#include "vtab/sqlite/statement.h"
#include "vtab/table/fence.h"
#include "vtab/table/mirror.h"

/* The `node` of the marks in the registry. */
#define STEP_MARK BASE_SLICE_LIT("(uncommitted)")
#define CREATOR_MARK BASE_SLICE_LIT("(created)")

struct step {
    struct step *earlier;
    enum { NAMED, DROPPED, COPIED } kind;
    struct base_uuid mark, table_id;
    const char *schema, *sql_name; /* of the virtual table */
    struct base_slice name;        /* the CQL name that goes with them */
    bool is_undone;
    bool is_owned;    /* DROPPED, COPIED: the file has the right of case 2 */
    bool is_mirrored; /* DROPPED: it has that right even after a copy */
};

struct vtabi_migration {
    struct base_arena arena;
    struct step *latest;
    bool has_shared_target; /* it copies to a table that was created before BEGIN */
    bool may_have_applied;  /* the writes to other tables may have been committed */
};

bool vtabi_can_migrate(const struct vtabi_link *link)
{
    return !node_is_standalone(link->node) && node_supports_fences(link->node);
}

static bool is_private(const struct vtabi_link *link, struct base_uuid id)
{
    return node_fence_get_holding(link->session, id) == NODE_HOLDS_PRIVATE_TABLE;
}

/* The right to drop a table. */

/* The mark depends on the path, so that a copy of the file, such as a test's, lacks the right. */
static struct base_uuid make_creator_mark(sqlite3 *db, const char *schema, struct base_uuid id)
{
    const char *file = vtabi_get_path(db, schema);
    base_put_le64(id.bytes, base_checksum_seeded(file ? file : "", file ? strlen(file) : 0,
                                                 base_get_le64(id.bytes)));
    return id;
}

/* Removes the right, and sets *had_right. */
static int take_right(sqlite3 *db, const char *schema, struct base_uuid id, bool *had_right,
                      struct base_err *err)
{
    const struct base_uuid mark = make_creator_mark(db, schema, id);
    BASE_TRY(vtabi_registry_has_mark(db, schema, &mark, CREATOR_MARK, had_right, err));
    return *had_right ? vtabi_registry_purge(db, schema, mark, CREATOR_MARK, err) : BASE_OK;
}

/* Steps. */

/* Appends `step` for the bound `table`, whose SQL name becomes `sql_name`. */
static int add_step(struct vtabi_table *table, const char *sql_name, struct step step,
                    struct base_err *err)
{
    struct vtabi_link *link = table->link;
    BASE_TRY(vtabi_txn_enlist(link, err)); /* a dropped table gets no xSync */
    if (!link->migration && (link->migration = sqlite3_malloc64(sizeof *link->migration))) {
        *link->migration = (struct vtabi_migration){0};
        base_arena_init(&link->migration->arena);
    }

    struct vtabi_migration *m = link->migration;
    struct step *added = m ? base_arena_alloc(&m->arena, sizeof *added) : NULL;
    if (!added || base_arena_copy(&m->arena, step.name, &step.name) != BASE_OK ||
        !(step.schema = base_arena_strdup(&m->arena, base_slice_str(table->schema))) ||
        !(step.sql_name = base_arena_strdup(&m->arena, base_slice_str(sql_name))))
        return base_err_no_memory(err, NULL);

    step.mark = vtabi_make_random_uuid();
    step.earlier = m->latest;
    *added = step;
    m->latest = added;
    return step.kind == COPIED ? BASE_OK
                               : vtabi_registry_put(table->host->db, table->schema, step.mark,
                                                    sql_name, true, STEP_MARK, err);
}

static struct step *get_latest_step(const struct vtabi_link *link)
{
    return link->migration ? link->migration->latest : NULL;
}

/* Finds the steps that have been rolled back. Those are the latest ones. */
static int find_undone_steps(const struct vtabi_link *link, struct base_err *err)
{
    bool exists = false;
    for (struct step *s = get_latest_step(link); s && !exists; s = s->earlier)
        if (s->kind != COPIED && !s->is_undone) {
            BASE_TRY(vtabi_registry_has_mark(link->host->db, s->schema, &s->mark, STEP_MARK,
                                             &exists, err));
            s->is_undone = !exists;
        }
    return BASE_OK;
}

/* Returns the table's step of the kind COPIED if `is_copy` is set, and otherwise its latest other
 * one. The result is NULL if there is none. */
static const struct step *find_step(const struct vtabi_link *link, struct base_uuid id,
                                    bool is_copy)
{
    const struct step *s = get_latest_step(link);
    while (s &&
           (s->is_undone || (s->kind == COPIED) != is_copy || !base_uuid_equal(s->table_id, id)))
        s = s->earlier;
    return s;
}

/* Returns true for cases 1 and 2. */
static bool is_to_be_deleted(const struct vtabi_link *link, struct base_uuid id)
{
    const struct step *s = find_step(link, id, false);
    return is_private(link, id) ? !s || s->kind == DROPPED : s && s->kind == DROPPED && s->is_owned;
}

/* Returns true if COMMIT frees the present name of `holder`, even if no other table takes it. */
static bool is_name_freed(const struct vtabi_link *link, const struct model_table *holder)
{
    const struct step *s = find_step(link, holder->id, false);
    return is_to_be_deleted(link, holder->id) || (s && !base_slice_equal(s->name, holder->name));
}

/* Waits while the table of a name is private to another client. Sets *id to the ID of the table
 * that then has the name, or to zero, and *is_freed as is_name_freed() says. */
static int find_namesake(const struct vtabi_link *link, struct base_slice keyspace,
                         struct base_slice name, struct base_uuid *id, bool *is_freed,
                         struct base_err *err)
{
    BASE_TRY(find_undone_steps(link, err));
    for (;;) {
        struct model_schema *schema = node_schema(link->node);
        const struct model_table *holder = model_schema_table(schema, keyspace, name);
        const bool must_wait = model_table_get_fence(holder).kind != MODEL_FENCE_SHARED &&
                               node_fence_check(link->session, holder, NULL) != BASE_OK;
        *id = holder ? holder->id : (struct base_uuid){{0}};
        *is_freed = holder && is_name_freed(link, holder);
        model_schema_release(schema);

        if (!must_wait)
            return BASE_OK;
        BASE_TRY(node_fence_await(link->session, *id, true, err));
    }
}

/* Statements. */

int vtabi_migration_create(struct vtabi_table *table, struct node_definition cql, bool *exists,
                           struct base_err *err)
{
    struct vtabi_link *link = table->link;
    sqlite3 *db = table->host->db;
    cql.id = vtabi_make_random_uuid();
    cql.is_private = !sqlite3_get_autocommit(db);
    const struct node_cql_name provisional = node_make_provisional_name(table->name, cql.id);

    /* The name may be taken between the two tests, by a table that is still private. */
    for (struct base_uuid holder_id = {{0}};;) {
        bool is_freed;
        BASE_TRY(find_namesake(link, cql.keyspace, table->cql_name, &holder_id, &is_freed, err));
        if (!is_freed && table->is_anonymous && !table->is_mirrored)
            BASE_TRY(vtabi_owned_prepare_attach(table, err));
        if ((*exists = !is_freed && !model_uuid_is_zero(holder_id)))
            return BASE_OK;

        cql.name = is_freed ? base_slice_str(provisional.text) : table->cql_name;
        const struct step step = {.kind = NAMED, .table_id = cql.id, .name = table->cql_name};
        int rc = node_create_table(link->session, &cql, exists, err);
        if (rc == BASE_OK && !*exists && cql.is_private)
            rc = add_step(table, table->name, step, err);
        if (rc == BASE_OK && !*exists)
            break;

        (void)!node_fence_lower(link->session, cql.id, NULL); /* drops it if it was created */
        BASE_TRY(rc);
    }

    table->id = cql.id;
    table->is_pending = cql.is_private;
    table->is_unfilled = true;
    return table->is_anonymous && !table->is_mirrored
               ? vtabi_registry_put(db, table->schema, make_creator_mark(db, table->schema, cql.id),
                                    table->name, true, CREATOR_MARK, err)
               : BASE_OK;
}

int vtabi_migration_connect(struct vtabi_table *table, struct base_err *err)
{
    const struct vtabi_link *link = table->link;
    BASE_TRY(find_undone_steps(link, err));

    for (const struct step *s = get_latest_step(link); s && !table->is_pending; s = s->earlier)
        if (s->kind == NAMED && !sqlite3_stricmp(s->sql_name, table->name) &&
            !sqlite3_stricmp(s->schema, table->schema) &&
            s == find_step(link, s->table_id, false)) {
            table->is_pending = true;
            table->id = s->table_id;
        }
    return BASE_OK;
}

/* Returns true if the table is known to be in a cluster, without connecting to it. */
static bool is_in_cluster(struct vtabi_table *table)
{
    struct vtabi_link *link;
    return vtabi_host_resolve_table_link(table, &link, NULL) == BASE_OK &&
           (link->location || (link->node && !node_is_standalone(link->node)));
}

/* Records the DROP of a mirror's table, unless another client has dropped it already. Its
 * declaration need not be valid. */
static int drop_from_mirror(struct vtabi_table *table, struct base_err *err)
{
    struct model_schema *schema;
    const struct model_table *found;
    BASE_TRY(vtabi_link_open(table->link, NULL, 0, false, err));
    BASE_TRY(vtabi_mirror_check_members(table->host, err));

    int rc = vtabi_table_look_up(table, &schema, &found, err);
    if (rc == BASE_OK) {
        const struct step step = {.kind = DROPPED,
                                  .table_id = found->id,
                                  .name = found->name,
                                  .is_owned = true,
                                  .is_mirrored = true};
        rc = add_step(table, table->name, step, err);
    }
    model_schema_release(schema);
    return rc == BASE_E_NOTFOUND ? BASE_OK : rc;
}

int vtabi_migration_drop(struct vtabi_table *table, bool *is_recorded, bool *is_deleted,
                         struct base_err *err)
{
    sqlite3 *db = table->host->db;
    bool may_own = false;
    if ((*is_recorded = *is_deleted = table->is_mirrored))
        return drop_from_mirror(table, err);
    if (!is_in_cluster(table))
        return BASE_OK;

    /* A DROP that can only detach the table does not need the cluster. */
    if (table->is_anonymous)
        BASE_TRY(vtabi_registry_has_mark(db, table->schema, NULL, CREATOR_MARK, &may_own, err));
    if (!(may_own || (table->link && table->link->migration)) ||
        vtabi_table_bind_for_plan(table, NULL) != BASE_OK || !vtabi_can_migrate(table->link))
        return BASE_OK;

    const struct vtabi_link *link = table->link;
    const struct model_table *bound = table->binding->table;
    BASE_TRY(find_undone_steps(link, err));
    const struct step *copy = find_step(link, bound->id, true),
                      *named = table->is_pending ? find_step(link, bound->id, false) : NULL;
    struct step step = {
        .kind = DROPPED, .table_id = bound->id, .name = named ? named->name : bound->name};
    if (may_own)
        BASE_TRY(take_right(db, table->schema, bound->id, &step.is_owned, err));
    step.is_owned |= copy && copy->is_owned && table->is_anonymous;

    *is_recorded = step.is_owned || copy || named;
    *is_deleted = step.is_owned || (named && is_private(link, bound->id));
    return *is_recorded ? add_step(table, table->name, step, err) : BASE_OK;
}

/* Checks that COMMIT can give the bound table the CQL name of `sql_name`. */
static int check_new_name(struct vtabi_table *table, const char *sql_name, struct base_slice name,
                          struct base_err *err)
{
    const struct vtabi_link *link = table->link;
    const struct base_slice keyspace = table->binding->table->keyspace;
    struct base_uuid holder_id;
    bool is_freed;
    BASE_TRY(find_namesake(link, keyspace, name, &holder_id, &is_freed, err));

    /* Other clients would go on using the original. */
    for (const struct step *s = get_latest_step(link); s; s = s->earlier)
        if (s->kind == DROPPED && !s->is_undone && !sqlite3_stricmp(s->sql_name, sql_name) &&
            !is_to_be_deleted(link, s->table_id) && !base_uuid_equal(s->table_id, holder_id))
            return base_err_set(
                err, BASE_E_INVALID,
                "cannot rename table %s: it would become %.*s.%.*s, and not replace "
                "the table that %s stood for; ROLLBACK, and use the keyspace and "
                "the name of that table in SQL",
                table->name, BASE_SLICE_ARG(keyspace), BASE_SLICE_ARG(name), sql_name);

    const struct step *last = find_step(link, holder_id, false);
    if (model_uuid_is_zero(holder_id) || is_freed ||
        base_uuid_equal(holder_id, table->binding->table->id) ||
        (last && last->kind == DROPPED && find_step(link, holder_id, true)))
        return BASE_OK;
    if (table->is_mirrored)
        return base_err_set(err, BASE_E_EXISTS, "there is already another table with this name: %s",
                            sql_name);
    return base_err_set(
        err, BASE_E_EXISTS,
        "cannot rename table %s: the cluster has a table %.*s.%.*s, whose rows DROP "
        "TABLE has kept or others may be writing; delete it with ringlet_cql('DROP TABLE ...'), "
        "or to replace it, attach it and run CREATE, INSERT ... SELECT, DROP and RENAME between "
        "one BEGIN and COMMIT",
        table->name, BASE_SLICE_ARG(keyspace), BASE_SLICE_ARG(name));
}

/* Returns true if a renamed table has the name, as after another file has run the same RENAME. */
static bool has_renamed_table(const struct vtabi_table *table, struct base_slice name)
{
    struct model_schema *schema = node_schema(table->link->node);
    const struct model_table *found = model_schema_table(schema, table->keyspace, name);
    const bool is_renamed =
        found && model_options_get(&found->options.extensions, MODEL_SQL_RENAMED_KEY).len;
    model_schema_release(schema);
    return is_renamed;
}

int vtabi_migration_rename(struct vtabi_table *table, const char *name, bool *is_recorded,
                           struct base_err *err)
{
    *is_recorded =
        (table->is_anonymous || table->is_mirrored || table->is_pending || table->is_unfilled) &&
        is_in_cluster(table);
    if (!*is_recorded)
        return BASE_OK;

    const struct node_cql_name cql_name = table->is_mirrored
                                              ? vtabi_mirror_get_cql_name(table->host, name)
                                              : node_make_preferred_name(name, table->id);
    const struct base_slice new_name = base_slice_str(cql_name.text);
    if (model_is_database_table(new_name))
        return base_err_set(err, BASE_E_INVALID, "the name %s is reserved", name);
    if (!table->is_mirrored && !model_short_name_valid(base_slice_str(name)))
        return base_err_set(err, BASE_E_INVALID, "the name %s is too long or not valid in CQL",
                            name);
    if (table->is_owned) /* from now on it is found by its name */
        BASE_TRY(vtabi_registry_forget(table->host->db, table->schema, table->name, err));

    const int rc = vtabi_table_bind_for_plan(table, err);
    if (rc == BASE_E_NOTFOUND && !table->is_mirrored && table->link->node &&
        has_renamed_table(table, new_name))
        return BASE_OK;
    BASE_TRY(rc);
    if (!vtabi_can_migrate(table->link))
        return base_err_set(err, BASE_E_INVALID, "cannot rename table %s %s", table->name,
                            node_is_foreign(table->link->node)
                                ? "over cassandra://; connect with http://, or copy the rows to a "
                                  "new table"
                                : "while a member of the cluster runs release 0.4.0; upgrade it");

    BASE_TRY(node_prepare_write(table->link->session, err));
    BASE_TRY(check_new_name(table, name, new_name, err));
    const struct step step = {
        .kind = NAMED, .table_id = table->binding->table->id, .name = new_name};
    return add_step(table, name, step, err);
}

/* Returns the other table of the link into which the running statement inserts, or NULL. */
static const struct vtabi_table *find_copy_target(const struct vtabi_table *source)
{
    for (const struct vtabi_table *t = source->host->tables; t; t = t->next)
        if (t->joined && t->link == source->link && vtabi_inserts_into(t->host->db, t->name) &&
            !(t->binding && base_uuid_equal(t->binding->table->id, source->binding->table->id)))
            return t;
    return NULL;
}

int vtabi_migration_prepare_read(struct vtabi_table *table, bool is_scan, struct base_err *err)
{
    struct vtabi_link *link = table->link;
    sqlite3 *db = table->host->db;
    const struct base_uuid id = table->binding->table->id;
    if (!vtabi_can_migrate(link) || table->binding->table->view || is_private(link, id) ||
        find_step(link, id, true))
        return BASE_OK;

    const struct vtabi_table *target = find_copy_target(table);
    struct step step = {.kind = COPIED, .table_id = id};
    if (target && is_scan && table->is_anonymous && !table->is_mirrored)
        BASE_TRY(take_right(db, table->schema, id, &step.is_owned, err));
    if (!target || sqlite3_get_autocommit(db) ||
        !(target->is_unfilled || (target->is_pending && is_private(link, target->id))))
        return BASE_OK;

    BASE_TRY(vtabi_fence_raise(table, err));
    BASE_TRY(add_step(table, table->name, step, err));
    link->migration->has_shared_target |= !target->is_pending;
    return BASE_OK;
}

int vtabi_migration_explain(const struct vtabi_link *link, int rc, struct base_err *err)
{
    return rc == BASE_E_LIMIT && link->migration && link->migration->has_shared_target
               ? base_err_wrap(err, rc, "for a copy of any size, run BEGIN before the CREATE")
               : rc;
}

int vtabi_migration_check_names(const struct vtabi_link *link, struct base_slice text,
                                int (*check)(struct base_slice text, struct base_slice name,
                                             struct base_err *err),
                                struct base_err *err)
{
    int rc = find_undone_steps(link, err);
    struct model_schema *schema = node_schema(link->node);

    for (const struct step *s = get_latest_step(link); s && rc == BASE_OK; s = s->earlier) {
        const struct model_table *table = model_schema_table_by_id(schema, s->table_id);
        const struct step *last = find_step(link, s->table_id, false);
        if (table && is_to_be_deleted(link, table->id))
            rc = check(text, table->name, err);
        else if (table && s == last && !base_slice_equal(s->name, table->name))
            rc = check(text, s->name, err);
    }

    model_schema_release(schema);
    return rc;
}

/* The end of the transaction. */

/* Returns the step of the table that COMMIT gives the present name of `table`, or NULL. */
static const struct step *find_successor(const struct vtabi_link *link,
                                         const struct model_schema *schema,
                                         const struct model_table *table)
{
    for (const struct step *s = get_latest_step(link); table && s; s = s->earlier) {
        const struct model_table *other = model_schema_table_by_id(schema, s->table_id);
        if (s->kind == NAMED && s == find_step(link, s->table_id, false) && other &&
            base_slice_equal(other->keyspace, table->keyspace) &&
            base_slice_equal(s->name, table->name))
            return s;
    }
    return NULL;
}

static bool was_written(const struct vtabi_link *link, struct base_uuid id)
{
    const struct vtabi_table *t = link->host->tables;
    while (t && !(t->wrote && t->binding && base_uuid_equal(t->binding->table->id, id)))
        t = t->next;
    return t != NULL;
}

/* Sets the outcome of a table that is not private from its last step, a DROP. */
static int decide_drop(const struct vtabi_link *link, const struct model_schema *schema,
                       const struct step *drop, struct node_table_outcome *out,
                       struct base_err *err)
{
    const struct model_table *table = model_schema_table_by_id(schema, drop->table_id);
    const struct step *successor = find_successor(link, schema, table),
                      *copy = find_step(link, drop->table_id, true);
    bool had_right;

    /* A table that has replaced it in between may have writes that the copy lacks. */
    if (copy && !table)
        return node_fence_check(link->session, NULL, err);

    /* What was read without a fence may have shaped the copy, as through a temporary table, or may
     * be the copy. It must therefore be what the table has in the end. */
    const bool is_moved = copy ? successor || drop->is_owned
                               : (successor && was_written(link, successor->table_id)) ||
                                     (drop->is_mirrored && link->has_updated);
    if (is_moved && vtabi_txn_has_unfenced_read(link, drop->table_id)) {
        BASE_TRY(node_fence_raise(link->session, drop->table_id, err));
        BASE_TRY(node_repeat_reads(link->session, drop->table_id, err));
    }

    if (successor && copy)
        out->successor_id = successor->table_id;
    if (drop->is_owned || (successor && copy))
        out->name.len = 0;
    return successor && !drop->is_owned
               ? take_right(link->host->db, successor->schema, successor->table_id, &had_right, err)
               : BASE_OK;
}

/* Lists the outcomes of the steps in the migration's arena. */
static int list_outcomes(const struct vtabi_link *link, struct node_migration *out,
                         struct base_err *err)
{
    size_t count = 1;
    BASE_TRY(find_undone_steps(link, err));
    for (const struct step *s = get_latest_step(link); s; s = s->earlier)
        count++;
    struct node_table_outcome *outcomes =
        base_arena_alloc(&link->migration->arena, count * sizeof *outcomes);
    if (!outcomes)
        return base_err_no_memory(err, NULL);

    struct model_schema *schema = node_schema(link->node);
    int rc = BASE_OK;
    *out = (struct node_migration){outcomes, 0};
    for (const struct step *s = get_latest_step(link); s && rc == BASE_OK; s = s->earlier) {
        const struct step *last = find_step(link, s->table_id, false);
        bool is_listed = !last && !is_private(link, s->table_id);
        for (size_t i = 0; i < out->count; i++)
            is_listed |= base_uuid_equal(outcomes[i].id, s->table_id);
        if (is_listed)
            continue;

        struct node_table_outcome *o = &outcomes[out->count++];
        *o = (struct node_table_outcome){.id = s->table_id};
        if (is_private(link, o->id) && is_to_be_deleted(link, o->id))
            continue;
        o->name = last->name;
        o->sql_name = last->kind == NAMED ? last->sql_name : NULL;
        if (last->kind == DROPPED)
            rc = decide_drop(link, schema, last, o, err);
    }

    model_schema_release(schema);
    return rc;
}

bool vtabi_migration_drops_rows(const struct vtabi_link *link)
{
    (void)!find_undone_steps(link, NULL); /* after a failure, all steps count */
    const struct step *s = get_latest_step(link);
    while (s && (s->kind != DROPPED || s->is_undone || is_private(link, s->table_id)))
        s = s->earlier;
    return s != NULL;
}

/* Drops the tables of a mirror over cassandra://, where a migration has no other steps. */
static int drop_with_cql(const struct vtabi_link *link, struct base_err *err)
{
    struct base_buf result = {.len_max = VTABI_BUF_MAX};
    int rc = BASE_OK;
    for (const struct step *s = get_latest_step(link); s && rc == BASE_OK; s = s->earlier) {
        char cql[512];
        sqlite3_snprintf(sizeof cql, cql, "DROP TABLE IF EXISTS \"%w\".\"%.*w\"",
                         link->host->keyspace, BASE_SLICE_ARG(s->name));
        if (!s->is_undone)
            rc = node_cql(link->session, base_slice_str(cql), &result, err);
    }
    base_buf_fini(&result);
    return rc;
}

int vtabi_migration_commit(struct vtabi_link *link,
                           int (*apply)(struct vtabi_link *link, struct base_err *err),
                           struct base_err *err)
{
    struct vtabi_migration *m = link->migration;
    struct node_migration migration;
    BASE_TRY(list_outcomes(link, &migration, err));
    if (node_is_foreign(link->node)) {
        BASE_TRY(apply(link, err));
        return drop_with_cql(link, err);
    }

    BASE_TRY(node_check_migration(link->session, migration, err));
    BASE_TRY(node_fences_prepare_commit(link->session, err));

    /* The other writes come first, because they may hold the rows of a table that is dropped. */
    const int rc = apply(link, err);
    m->may_have_applied |= rc == BASE_OK || base_err_outcome(rc) == BASE_OUTCOME_MAYBE;
    BASE_TRY(vtabi_migration_explain(link, rc, err));
    BASE_TRY(node_commit_migration(link->session, migration, err));

    /* A mark that remains has no effect. */
    for (; m->latest; m->latest = m->latest->earlier)
        if (m->latest->kind != COPIED && !m->latest->is_undone)
            (void)!vtabi_registry_purge(link->host->db, m->latest->schema, m->latest->mark,
                                        STEP_MARK, NULL);
    return BASE_OK;
}

void vtabi_migration_end(struct vtabi_link *link)
{
    struct vtabi_migration *m = link->migration;
    if (link->session && !node_is_forked(link->node))
        node_fences_release(link->session, m && m->may_have_applied);
    if (BASE_LIKELY(!m))
        return;

    for (struct vtabi_table *table = link->host->tables; table; table = table->next)
        table->is_pending &= table->link != link;
    base_arena_fini(&m->arena);
    sqlite3_free(m);
    link->migration = NULL;
}
