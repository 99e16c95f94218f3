/* The schema changes of a site's open transaction (steps.h). */
#include "vtab/schema/steps.h"

#include "model/schema/hidden.h"
#include "node/prepared/prepare.h"
#include "node/query/keyspace.h"
#include "node/query/owned_tables.h"
#include "node/session/ddl.h"
#include "vtab/connection/txn.h"
#include "vtab/schema/drops.h"

/* The list. */

static int add_step(struct vtabi_site *site, enum vtabi_step_kind kind, struct base_uuid id,
                    struct base_err *err)
{
    BASE_TRY(vtabi_txn_enlist(site, err));
    struct vtabi_step *step = sqlite3_malloc64(sizeof *step);
    if (!step)
        return base_err_no_memory(err, NULL);

    *step = (struct vtabi_step){
        .earlier = site->steps, .kind = kind, .level = site->savepoint_count, .id = id};
    base_arena_init(&step->arena);
    if (site->steps)
        site->steps->later = step;
    site->steps = step;
    return BASE_OK;
}

static void remove_step(struct vtabi_site *site, struct vtabi_step *step)
{
    *(step->later ? &step->later->earlier : &site->steps) = step->earlier;
    if (step->earlier)
        step->earlier->later = step->later;

    model_schema_release(step->alteration.origin);
    model_schema_release(step->draft);
    base_arena_fini(&step->arena);
    sqlite3_free(step);
}

static struct vtabi_step *find_first(const struct vtabi_site *site)
{
    struct vtabi_step *step = site->steps;
    while (step && step->earlier)
        step = step->earlier;
    return step;
}

static struct vtabi_step *find_last_alteration(const struct vtabi_site *site)
{
    struct vtabi_step *step = site->steps;
    while (step && step->kind != VTABI_STEP_ALTERATION)
        step = step->earlier;
    return step;
}

int vtabi_steps_add_record(struct vtabi_site *site, const struct vtabi_table *table,
                           struct base_uuid id, const char *name, bool is_dropped,
                           struct base_err *err)
{
    BASE_TRY(add_step(site, VTABI_STEP_RECORD, id, err));
    struct vtabi_step *step = site->steps;
    step->is_dropped = is_dropped;
    step->schema = base_arena_strdup(&step->arena, base_slice_str(table->schema));
    step->name = base_arena_strdup(&step->arena, base_slice_str(name));
    if (step->schema && step->name &&
        base_arena_copy(&step->arena, table->node_spec, &step->node_spec) == BASE_OK)
        return BASE_OK;

    remove_step(site, step);
    return base_err_no_memory(err, NULL);
}

/* Alterations. */

bool vtabi_steps_can_alter(struct vtabi_site *site)
{
    /* An owner of an earlier release refuses this request, which has no effect. */
    return vtabi_site_can(site, VTABI_ALTER_LOCALLY) &&
           node_settle(site->session, 0, NODE_FILE_UNREAD, NULL) == BASE_OK;
}

/* Applies the alterations from `step` on to *schema, and appends their changes to `changes` unless
 * that is NULL. */
static int replay(const struct vtabi_site *site, const struct vtabi_step *step,
                  struct model_schema **schema, struct base_buf *changes, struct base_err *err)
{
    for (; step; step = step->later)
        if (step->kind == VTABI_STEP_ALTERATION)
            BASE_TRY(node_draft_alteration(site->node, &step->alteration, schema, changes, err));
    return BASE_OK;
}

int vtabi_steps_get_schema(const struct vtabi_site *site, struct model_schema **out,
                           struct base_err *err)
{
    *out = node_schema(site->node);
    if (BASE_LIKELY(!site->has_drafts))
        return BASE_OK;

    /* Only the last alteration keeps its draft, but a new one begins from that of the previous. */
    const uint64_t epoch = (*out)->epoch;
    struct vtabi_step *last = find_last_alteration(site), *known = last;
    BASE_ASSERT(last);
    while (known && !known->draft)
        known = known->earlier;
    const bool is_current = known && known->draft->epoch == epoch;
    if (is_current) {
        model_schema_release(*out);
        *out = model_schema_acquire(known->draft);
    }
    if (is_current && known == last)
        return BASE_OK;

    BASE_TRY(replay(site, is_current ? known->later : find_first(site), out, NULL, err));
    if (known) {
        model_schema_release(known->draft);
        known->draft = NULL;
    }
    (*out)->epoch = epoch;
    last->draft = model_schema_acquire(*out);
    return BASE_OK;
}

int vtabi_steps_alter(struct vtabi_site *site, const struct node_alteration *alteration,
                      struct base_err *err)
{
    struct model_schema *schema;
    int rc = vtabi_steps_get_schema(site, &schema, err);
    if (rc == BASE_OK)
        rc = add_step(site, VTABI_STEP_ALTERATION, alteration->table->id, err);
    if (rc != BASE_OK) {
        model_schema_release(schema);
        return rc;
    }

    struct vtabi_step *step = site->steps;
    rc = node_defer_alteration(&step->arena, schema, alteration, &step->alteration, err);
    model_schema_release(schema);

    site->has_drafts = true;
    if (rc == BASE_OK) {
        rc = vtabi_steps_get_schema(site, &schema, err);
        model_schema_release(schema);
    }
    if (rc != BASE_OK)
        remove_step(site, step);
    site->has_drafts = find_last_alteration(site) != NULL;
    return rc;
}

bool vtabi_steps_add_index(const struct vtabi_site *site, struct base_uuid id)
{
    for (const struct vtabi_step *step = site->steps; step; step = step->earlier)
        if (step->alteration.creates_index && base_uuid_equal(step->id, id))
            return true;
    return false;
}

int vtabi_steps_put_changes(const struct vtabi_site *site, struct base_buf *out,
                            struct base_err *err)
{
    struct model_schema *schema = node_schema(site->node);
    const int rc = replay(site, find_first(site), &schema, out, err);
    model_schema_release(schema);
    return rc;
}

/* Hidden tables. */

bool vtabi_steps_hide(const struct vtabi_site *site, const struct model_table *table)
{
    if (!model_table_is_hidden(table))
        return false;

    const struct vtabi_step *step = site->steps;
    while (step && !(step->kind == VTABI_STEP_CREATION && base_uuid_equal(step->id, table->id)))
        step = step->earlier;
    return !step;
}

static struct node_alteration make_revelation(const struct model_table *table)
{
    return (struct node_alteration){.table = table,
                                    .entries = {{.key = BASE_SLICE_LIT(MODEL_SQL_HIDDEN_KEY)}},
                                    .entry_count = 1};
}

/* Returns true if `found` is what the definition would create. */
static bool is_as_new(const struct vtabi_site *site, const struct node_definition *definition,
                      const struct model_table *found)
{
    bool is_empty = false;
    return base_slice_equal(model_table_get_sql_definition(found), definition->sql) &&
           base_slice_equal(
               model_options_get(&found->options.extensions, NODE_SQL_OPTIONS_KEY),
               base_slice_str(definition->sql_options ? definition->sql_options : "")) &&
           node_test_table_empty(site->node, found, &is_empty, NULL) == BASE_OK && is_empty;
}

/* Takes over the hidden table `found`. If it *exists, it is from a transaction that is still open
 * or has died. Two that create the same table share it. Otherwise the later one drops it, and
 * returns STALE. */
static int claim(struct vtabi_site *site, const struct node_definition *definition,
                 const struct model_table *found, bool *exists, struct base_err *err)
{
    if (*exists && !is_as_new(site, definition, found)) {
        BASE_TRY(node_drop_hidden_table(site->session, found->id, err));
        return base_err_set(err, BASE_E_STALE, "another client is creating table %.*s",
                            BASE_SLICE_ARG(found->name));
    }

    *exists = false;
    const struct node_alteration revelation = make_revelation(found);
    return definition->is_hidden ? add_step(site, VTABI_STEP_CREATION, found->id, err)
                                 : node_alter_table(site->session, &revelation, err);
}

int vtabi_steps_create(struct vtabi_site *site, struct node_definition definition, bool *exists,
                       struct base_err *err)
{
    enum { TRIES_MAX = 3 };
    definition.is_hidden =
        !sqlite3_get_autocommit(site->host->db) && vtabi_site_can(site, VTABI_HIDE_TABLES);

    for (int tries = 1;; tries++) {
        BASE_TRY(node_create_table(site->session, &definition, exists, err));
        if (definition.is_hidden && !*exists)
            BASE_TRY(node_refresh_schema(site->session, true, err));

        struct model_schema *schema = node_schema(site->node);
        const struct model_table *found =
            model_schema_table(schema, definition.keyspace, definition.name);
        const int rc = found && vtabi_steps_hide(site, found)
                           ? claim(site, &definition, found, exists, err)
                           : BASE_OK;
        model_schema_release(schema);

        if (rc != BASE_E_STALE || tries == TRIES_MAX)
            return rc;
        base_err_clear(err);
    }
}

static int reveal_table(struct vtabi_site *site, const struct model_table *table, bool is_at_once,
                        struct base_err *err)
{
    if (!table)
        return base_err_set(err, BASE_E_CONFLICT,
                            "another client has dropped or replaced a table that this transaction "
                            "has created; run the transaction again");
    if (!model_table_is_hidden(table))
        return BASE_OK;

    const struct node_alteration revelation = make_revelation(table);
    if (is_at_once)
        return node_alter_table(site->session, &revelation, err);
    return vtabi_steps_can_alter(site) ? vtabi_steps_alter(site, &revelation, err) : BASE_OK;
}

int vtabi_steps_reveal(struct vtabi_site *site, bool is_at_once, struct base_err *err)
{
    for (const struct vtabi_step *step = site->steps; step; step = step->earlier) {
        if (step->kind != VTABI_STEP_CREATION || vtabi_drops_contain(site, step->id))
            continue;

        struct model_schema *schema;
        int rc = BASE_OK;
        if (is_at_once)
            schema = node_schema(site->node);
        else
            rc = vtabi_steps_get_schema(site, &schema, err);
        if (rc == BASE_OK)
            rc = reveal_table(site, model_schema_table_by_id(schema, step->id), is_at_once, err);
        model_schema_release(schema);
        BASE_TRY(rc);
    }
    return BASE_OK;
}

/* Savepoints, and the end of the transaction. */

void vtabi_steps_release(struct vtabi_site *site, int level)
{
    for (struct vtabi_step *step = site->steps; step && step->level > level; step = step->earlier)
        step->level = level;
}

void vtabi_steps_roll_back_to(struct vtabi_site *site, int level)
{
    for (struct vtabi_step *step = site->steps, *next; step && step->level > level; step = next) {
        next = step->earlier;
        if (step->kind == VTABI_STEP_RECORD || step->kind == VTABI_STEP_ALTERATION)
            remove_step(site, step);
        else
            step->kind = VTABI_STEP_UNDONE;
    }
    site->has_drafts = find_last_alteration(site) != NULL;
}

static int await_index(const struct vtabi_site *site, struct base_uuid id, struct base_err *err)
{
    struct model_schema *schema = node_schema(site->node);
    const struct model_table *table = model_schema_table_by_id(schema, id);
    const int rc =
        table ? node_await_indexes(site->session, table->keyspace, table->name, err) : BASE_OK;
    model_schema_release(schema);
    return rc;
}

void vtabi_steps_end(struct vtabi_site *site, bool is_committed)
{
    struct base_err err;
    int rc = BASE_OK;
    base_err_clear(&err);

    for (const struct vtabi_step *s = site->steps; s && rc == BASE_OK; s = s->earlier)
        if (s->kind == VTABI_STEP_UNDONE || (s->kind == VTABI_STEP_CREATION && !is_committed))
            rc = node_drop_hidden_table(site->session, s->id, &err);
        else if (s->alteration.creates_index && is_committed)
            rc = await_index(site, s->id, &err);

    if (rc != BASE_OK)
        sqlite3_log(SQLITE_WARNING, "ringlet: %s: %s", site->dir, base_err_message(&err, rc));
    vtabi_steps_free(site);
}

void vtabi_steps_free(struct vtabi_site *site)
{
    while (site->steps)
        remove_step(site, site->steps);
    site->has_drafts = false;
}
