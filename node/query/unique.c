/* Builds UNIQUE constraints (unique.h).
 *
 * Every build starts with a new tag, and so with an empty claims table. It writes the claims of all
 * rows without reading any, and then counts them. Rows with equal values have overwritten each
 * other's claim, so there are duplicates exactly if the count is too low. */
#include "node/query/unique.h"

#include "base/consistency.h"
#include "model/row/claims.h"
#include "model/row/times.h"
#include "node/client.h"
#include "node/core/core.h"
#include "node/query/owned_tables.h"
#include "node/session/ddl.h"
#include "node/session/sync.h"

#define CLAIM_LIFE_MIN_S (7 * 86400) /* so that no claim expires before it is counted */

/* Editing the list. */

enum edit_kind {
    EDIT_ADD,     /* appends `added` */
    EDIT_ENABLE,  /* enforces the constraint `tag` */
    EDIT_REMOVE,  /* removes it */
    EDIT_DISCARD, /* removes it if it is pending */
    EDIT_PAUSE,   /* suspends it if it is enforced */
    EDIT_SUSPEND, /* suspends all constraints under new tags, and removes the pending ones */
};

struct edit {
    enum edit_kind kind;
    struct base_uuid table_id;
    uint32_t tag;
    const struct model_unique *added;
    bool keeps_pending; /* they belong to the caller's transaction */
    bool *has_changed;  /* may be NULL */
};

static uint32_t make_tag(void)
{
    uint32_t tag;
    node_random(&tag, sizeof tag);
    return tag | UINT32_C(1) << 31; /* the constraints of a definition are numbered from 1 */
}

static int edit_list(struct base_arena *arena, struct model_table *draft, const struct edit *edit,
                     struct base_err *err)
{
    struct model_unique u;
    struct base_buf list;
    bool is_found = false;
    base_buf_init_in_arena(&list, arena, SIZE_MAX / 2);

    for (struct base_reader in = model_uniques_begin(draft); model_uniques_next(draft, &in, &u);) {
        const bool is_named = u.tag == edit->tag, is_pending = u.state == MODEL_UNIQUE_PENDING;
        is_found |= is_named;
        if (edit->kind == EDIT_REMOVE ? is_named
            : edit->kind == EDIT_DISCARD
                ? is_named && is_pending
                : edit->kind != EDIT_ENABLE && is_pending && !edit->keeps_pending)
            continue;

        if (edit->kind == EDIT_ENABLE && is_named)
            u.state = MODEL_UNIQUE_ENFORCED;
        if (edit->kind == EDIT_PAUSE && is_named && u.state == MODEL_UNIQUE_ENFORCED)
            u.state = MODEL_UNIQUE_SUSPENDED;
        if (edit->kind == EDIT_SUSPEND) {
            u.state = MODEL_UNIQUE_SUSPENDED;
            u.tag = make_tag();
        }
        model_unique_add(&list, &u);
    }
    if (edit->added)
        model_unique_add(&list, edit->added);

    if (edit->kind == EDIT_ENABLE && !is_found)
        return base_err_set(err, BASE_E_CONFLICT,
                            "another connection changed the UNIQUE constraints of %.*s during "
                            "their build; run the statement or the command again",
                            BASE_SLICE_ARG(draft->name));
    return base_buf_end(&list) == BASE_OK &&
                   node_set_extension(arena, &draft->options.extensions,
                                      BASE_SLICE_LIT(MODEL_SQL_UNIQUE_KEY),
                                      base_buf_view(&list)) == BASE_OK
               ? BASE_OK
               : base_err_no_memory(err, NULL);
}

int node_unique_enable(struct base_arena *arena, struct model_table *draft, uint32_t tag,
                       struct base_err *err)
{
    return edit_list(arena, draft, &(struct edit){.kind = EDIT_ENABLE, .tag = tag}, err);
}

int node_unique_remove(struct base_arena *arena, struct model_table *draft, uint32_t tag)
{
    return edit_list(arena, draft, &(struct edit){.kind = EDIT_REMOVE, .tag = tag}, NULL);
}

static int report_dropped(struct base_err *err)
{
    return base_err_set(err, BASE_E_CONFLICT,
                        "the table or one of its UNIQUE constraints was dropped meanwhile; run the "
                        "statement or the command again");
}

/* Implements node_ddl_fn for the edit at `ctx`. */
static int analyze_edit(struct node_session *session, struct base_arena *arena,
                        const struct model_schema *schema, void *ctx, struct model_change *change,
                        bool *nothing, struct base_err *err)
{
    struct edit edit = *(const struct edit *)ctx;
    const struct model_table *table = model_schema_table_by_id(schema, edit.table_id);
    struct model_table *draft = table ? node_begin_alter(arena, schema, table, change) : NULL;
    (void)session;
    if (!table || !draft)
        return table ? base_err_no_memory(err, NULL) : report_dropped(err);

    /* The caller may know the columns by names that it has not published yet. */
    struct model_unique added = edit.added ? *edit.added : (struct model_unique){0};
    for (size_t i = 0; i < added.column_count; i++)
        if (!(added.columns[i] = model_table_column_by_id(table, added.columns[i]->id)))
            return report_dropped(err);
    edit.added = edit.added ? &added : NULL;

    BASE_TRY(edit_list(arena, draft, &edit, err));
    *nothing = model_options_equal(&draft->options.extensions, &table->options.extensions);
    if (edit.has_changed)
        *edit.has_changed = !*nothing;
    return BASE_OK;
}

void node_unique_discard(struct node *node, struct base_uuid table_id, uint32_t tag)
{
    struct edit edit = {.kind = EDIT_DISCARD, .table_id = table_id, .tag = tag};
    struct node_session *session;
    if (node_session_new(node, &session, NULL) == BASE_OK)
        (void)!node_run_ddl(session, analyze_edit, &edit, NULL);
    node_session_free(session);
}

int node_unique_set_paused(struct node_session *session, struct base_uuid table_id, uint32_t tag,
                           bool is_paused, bool *has_changed, struct base_err *err)
{
    struct edit edit = {.kind = is_paused ? EDIT_PAUSE : EDIT_ENABLE,
                        .table_id = table_id,
                        .tag = tag,
                        .keeps_pending = true,
                        .has_changed = has_changed};
    return node_run_ddl(session, analyze_edit, &edit, err);
}

/* Writing the claims. */

struct build {
    struct node_session *writer; /* writes the claims outside the caller's transaction */
    struct model_schema *schema;
    const struct model_table *table, *claims;
    struct model_unique unique;
    struct model_claim_builder builder;
    struct base_buf pkey, mutation;
    uint64_t count; /* the claims that were written, less those that were counted */
};

static int write_claim(struct build *b, const struct model_live_row *row, struct base_err *err)
{
    struct node *node = b->writer->node;
    BASE_TRY(model_claim_find_for_row(&b->builder, b->table, &b->unique, row,
                                      (struct base_slice){0}, &b->pkey, err));
    if (!b->pkey.len)
        return BASE_OK;

    struct model_claim claim = {.table_id = b->claims->id,
                                .pkey = base_buf_view(&b->pkey),
                                .claimant = row,
                                .ts_us = node_table_timestamp(node, b->claims->id),
                                .now_s = node_now_s(node)};
    int64_t writetime_us;
    if (!model_row_get_times(row->row, &claim.expires_s, &writetime_us))
        return base_err_set(err, BASE_E_CORRUPT, "corrupt row");
    if (claim.expires_s < claim.now_s + CLAIM_LIFE_MIN_S)
        claim.expires_s = claim.now_s + CLAIM_LIFE_MIN_S;

    base_buf_reset(&b->mutation);
    if (model_claim_put(&b->builder, &claim, &b->mutation) != BASE_OK)
        return base_err_no_memory(err, NULL);
    b->count++;
    const struct model_write spec = {.mutations = base_buf_view(&b->mutation),
                                     .mutation_count = 1,
                                     .consistency = BASE_CL_QUORUM};
    return node_write_rows(b->writer, b->claims, &spec, NODE_WRITE_UNGUARDED, err);
}

/* Writes the claims of all rows of `table`, or counts its rows if it is the claims table. */
static int scan(struct build *b, struct node_session *session, const struct model_table *table,
                int consistency, struct base_err *err)
{
    struct node_read *read = NULL;
    struct model_live_row row;
    struct model_read cmd = MODEL_READ_INIT;
    cmd.table_id = table->id;
    cmd.epoch = b->schema->epoch;
    cmd.slices = model_slices_all;
    cmd.prefers_own_writes = !node_is_standalone(session->node);

    int rc = node_read_open(session, table, &cmd, consistency, &read, err);
    while (rc == BASE_OK && (rc = node_read_next(read, &row, err)) == BASE_OK && row.pkey.len) {
        if (table == b->claims)
            b->count--;
        else
            rc = write_claim(b, &row, err);
    }
    node_read_free(read);
    return rc;
}

static int run_build(struct build *b, struct node_session *session, int consistency,
                     struct base_err *err)
{
    BASE_TRY(node_session_new(session->node, &b->writer, err));
    node_session_on_interrupt(b->writer, session->interrupted, session->interrupt_ctx);
    BASE_TRY(node_session_set_batch(b->writer, true, err));
    BASE_TRY(node_txn_begin(b->writer, err));
    BASE_TRY(scan(b, session, b->table, consistency, err));
    BASE_TRY(node_txn_apply(b->writer, err));
    node_txn_end(b->writer);

    BASE_TRY(scan(b, b->writer, b->claims, BASE_CL_QUORUM, err));
    if (b->count)
        return base_err_set(err, BASE_E_CONDITION,
                            "%.*s.%.*s has rows with equal values in its UNIQUE column %.*s%s, and "
                            "accepts no new ones; DELETE those rows in SQL, and run SELECT "
                            "ringlet_alter('REINDEX %.*s')",
                            BASE_SLICE_ARG(b->table->keyspace), BASE_SLICE_ARG(b->table->name),
                            BASE_SLICE_ARG(b->unique.columns[0]->name),
                            b->unique.column_count > 1 ? ", …" : "",
                            BASE_SLICE_ARG(b->table->name));

    /* The schema change that follows is durable, so the claims must be too. */
    return node_sync_cluster(b->writer, err);
}

/* Writes the claims of the constraint `tag` for the rows that `session` reads. */
static int build_claims(struct node_session *session, struct base_uuid table_id, uint32_t tag,
                        int consistency, struct base_err *err)
{
    struct build b = {.schema = node_schema(session->node)};
    struct base_buf *bufs[] = {&b.builder.values, &b.builder.scratch, &b.pkey, &b.mutation};
    for (size_t i = 0; i < BASE_COUNT(bufs); i++)
        base_buf_init(bufs[i], SIZE_MAX / 2);

    b.table = model_schema_table_by_id(b.schema, table_id);
    b.claims = b.table ? model_unique_get_claims(b.schema, b.table, tag) : NULL;
    const int rc = b.claims && model_unique_find(b.table, tag, &b.unique)
                       ? run_build(&b, session, consistency, err)
                       : report_dropped(err);

    for (size_t i = 0; i < BASE_COUNT(bufs); i++)
        base_buf_fini(bufs[i]);
    node_session_free(b.writer);
    model_schema_release(b.schema);
    return rc;
}

int node_unique_build(struct node_session *session, struct base_uuid table_id,
                      struct model_unique *unique, bool keeps_pending, struct base_err *err)
{
    struct edit edit = {
        .kind = EDIT_ADD, .table_id = table_id, .added = unique, .keeps_pending = keeps_pending};
    unique->tag = make_tag();
    unique->state = MODEL_UNIQUE_PENDING;
    BASE_TRY(node_run_ddl(session, analyze_edit, &edit, err));

    const int rc = build_claims(session, table_id, unique->tag, BASE_CL_QUORUM, err);
    if (rc != BASE_OK)
        node_unique_discard(session->node, table_id, unique->tag);
    return rc;
}

/* Loads. */

int node_uniques_refuse_load(const struct model_table *table, struct base_err *err)
{
    return base_err_set(err, BASE_E_INVALID,
                        "cannot merge rows into %.*s.%.*s, because they could violate its UNIQUE "
                        "constraints; empty it first (as `ringlet copy --delete` does), or load "
                        "another table and use INSERT … SELECT in SQL",
                        BASE_SLICE_ARG(table->keyspace), BASE_SLICE_ARG(table->name));
}

int node_uniques_suspend(struct node_session *session, const struct model_table *table,
                         bool may_have_rows, struct base_err *err)
{
    struct edit edit = {.kind = EDIT_SUSPEND, .table_id = table->id};
    if (!model_table_has_uniques_in(table, MODEL_UNIQUE_ENFORCED))
        return BASE_OK;
    if (node_is_foreign(session->node))
        return base_err_set(err, BASE_E_INVALID,
                            "cannot load %.*s.%.*s over cassandra://, because it has UNIQUE "
                            "constraints; connect with http://",
                            BASE_SLICE_ARG(table->keyspace), BASE_SLICE_ARG(table->name));

    bool is_empty = true;
    if (!may_have_rows)
        BASE_TRY(node_test_table_empty(session->node, table, &is_empty, err));
    return is_empty ? node_run_ddl(session, analyze_edit, &edit, err)
                    : node_uniques_refuse_load(table, err);
}

int node_uniques_rebuild(struct node_session *session, struct base_uuid table_id, int consistency,
                         struct base_err *err)
{
    struct edit edit = {.kind = EDIT_SUSPEND, .table_id = table_id};
    BASE_TRY(node_run_ddl(session, analyze_edit, &edit, err));

    struct model_schema *schema = node_schema(session->node);
    const struct model_table *table = model_schema_table_by_id(schema, table_id);
    struct base_reader in = table ? model_uniques_begin(table) : (struct base_reader){0};
    int rc = BASE_OK;
    for (struct model_unique u; rc == BASE_OK && model_uniques_next(table, &in, &u);) {
        edit = (struct edit){.kind = EDIT_ENABLE, .table_id = table_id, .tag = u.tag};
        rc = build_claims(session, table_id, u.tag, consistency, err);
        if (rc == BASE_OK)
            rc = node_run_ddl(session, analyze_edit, &edit, err);
    }

    model_schema_release(schema);
    return rc;
}
