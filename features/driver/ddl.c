/* Sends schema changes as CQL. Over plain CQL, a change of several parts is several statements, in
 * an order after each of which the table is valid, and the table's definition travels in its
 * comment (definitions.c). */
#include "cql/cql.h"
#include "cql/ddl/describe.h"
#include "features/driver/driver_private.h"
#include "model/schema/change.h"
#include "model/schema/sql_definition.h"
#include "node/client.h"

/* A table before and after a change, as the server has it. */
struct versions {
    struct model_schema *before, *after;
    const struct model_table *old, *new; /* unpacked; `old` is NULL for a new table */
    struct model_table packed_old, packed;
};

/* A Ringlet node stores `extensions` itself, where all its clients look for the definition. */
static bool uses_comments(const struct node *node)
{
    return node_is_cql_only(node) && !driveri_has_ringlet_node(node);
}

/* Sets *out to the table as the server is to have it. */
static int pack(struct node *node, struct base_arena *arena, const struct model_table *table,
                struct model_table *out)
{
    *out = *table;
    return uses_comments(node)
               ? driveri_pack_definition(arena, table, base_clock_wall(node->clock).us, out)
               : BASE_OK;
}

/* Applies the change to a copy of the schema, which gives a new table's columns their order. The
 * caller releases both schemas in any case. */
static int find_versions(struct node *node, struct base_arena *arena,
                         const struct model_change *change, struct versions *v,
                         struct base_err *err)
{
    *v = (struct versions){.before = node_schema(node)};
    BASE_TRY(model_schema_apply(v->before, change, &v->after, err));
    v->old = model_schema_table(v->before, change->keyspace, change->name);
    v->new = model_schema_table(v->after, change->keyspace, change->name);
    if (!v->new)
        return base_err_set(err, BASE_E_INVALID, "CQL cannot rename a table");

    int rc = v->old ? pack(node, arena, v->old, &v->packed_old) : BASE_OK;
    if (rc == BASE_OK)
        rc = pack(node, arena, v->new, &v->packed);
    return base_err_explain(err, rc, "store the definition");
}

static void release_versions(struct versions *v)
{
    model_schema_release(v->before);
    model_schema_release(v->after);
}

/* Sends the statement in `text`, and empties that. */
static int send_text(struct node *node, struct base_buf *text, struct base_err *err)
{
    BASE_AUTO_ARENA(arena);
    struct driver_reply reply;
    BASE_TRY(base_err_explain(err, base_buf_end(text), "format the schema change as CQL"));

    const struct cql_query query = {.text = base_buf_view(text)};
    text->len = 0;
    return driveri_run_ddl(node->foreign, NULL, &query, "", &arena, &reply, err);
}

/* Altering. */

static void put_alter(const struct model_table *table, const char *action, struct base_slice name,
                      struct base_buf *out)
{
    base_buf_addf(out, "ALTER TABLE \"%.*s\".\"%.*s\" %s ", BASE_SLICE_ARG(table->keyspace),
                  BASE_SLICE_ARG(table->name), action);
    if (name.len)
        base_buf_record(out, cql_put_identifier(name, out));
}

static bool has_index(const struct model_table *table, struct base_slice name)
{
    size_t i = 0;
    while (i < table->index_count && !base_slice_equal(table->indexes[i].name, name))
        i++;
    return i < table->index_count;
}

/* Drops indexes and columns, and renames columns. */
static int remove_parts(struct node *node, const struct versions *v, struct base_buf *text,
                        struct base_err *err)
{
    const struct model_table *old = v->old;
    for (const struct model_index *i = old->indexes; i < old->indexes + old->index_count; i++) {
        if (has_index(v->new, i->name))
            continue;
        base_buf_addf(text, "DROP INDEX IF EXISTS \"%.*s\".", BASE_SLICE_ARG(old->keyspace));
        base_buf_record(text, cql_put_identifier(i->name, text));
        BASE_TRY(send_text(node, text, err));
    }

    for (const struct model_column *c = old->columns; c < old->columns + old->column_count; c++) {
        const struct model_column *now = model_table_column_by_id(v->new, c->id);
        if (now && base_slice_equal(now->name, c->name))
            continue;
        if (now && !model_column_is_key(c))
            return base_err_set(
                err, BASE_E_INVALID,
                "Apache Cassandra can rename only the columns of a primary key; add "
                "a column, copy the values of %.*s to it, and drop that",
                BASE_SLICE_ARG(c->name));

        put_alter(old, now ? "RENAME" : "DROP", c->name, text);
        base_buf_add_str(text, now ? " TO " : "");
        if (now)
            base_buf_record(text, cql_put_identifier(now->name, text));
        BASE_TRY(send_text(node, text, err));
    }
    return BASE_OK;
}

static void put_options(const struct model_table *from, const struct model_table *to,
                        struct base_buf *text)
{
    struct model_table_options old = from->options;
    old.comment = BASE_SLICE_LIT("\xff"); /* no text has that byte, so the list is never empty */

    /* A Ringlet node keeps an entry of SQL unless the statement gives it an empty value. */
    BASE_AUTO_ARENA(arena);
    struct model_table_options now = to->options;
    struct model_option *items =
        base_arena_alloc(&arena, (old.extensions.count + now.extensions.count + 1) * sizeof *items);
    size_t count = 0;
    base_buf_record(text, items ? BASE_OK : BASE_E_NOMEM);
    for (; items && count < now.extensions.count; count++)
        items[count] = now.extensions.items[count];
    for (size_t i = 0, k; items && i < old.extensions.count; i++) {
        const struct base_slice key = old.extensions.items[i].key;
        for (k = 0; k < count && !base_slice_equal(items[k].key, key);)
            k++;
        if (k == count && model_is_sql_extension(key))
            items[count++] = (struct model_option){key, BASE_SLICE_LIT("")};
    }
    now.extensions = (struct model_options){items, count};

    put_alter(to, "", (struct base_slice){0}, text);
    base_buf_record(text, cql_describe_changed_options(&old, &now, text));
}

/* Only a storage-attached index serves ranges. Cassandra 4 has none, and gets the usual kind, as
 * does a table with static columns (see select.c). */
static int create_index(struct node *node, const struct model_table *table,
                        const struct model_index *index, struct base_buf *text,
                        struct base_err *err)
{
    struct model_index attached = *index;
    attached.index_class = BASE_SLICE_LIT("StorageAttachedIndex");
    if (!index->index_class.len && !table->static_count &&
        driveri_has_indexed_ranges(model_table_column_by_id(table, index->column)->type)) {
        base_buf_record(text, cql_describe_index(table, &attached, text));
        const int rc = send_text(node, text, err);
        if (rc != BASE_E_CONFIG && rc != BASE_E_INVALID)
            return rc;
        base_err_clear(err);
    }

    base_buf_record(text, cql_describe_index(table, index, text));
    return send_text(node, text, err);
}

static int add_parts(struct node *node, const struct versions *v, struct base_buf *text,
                     struct base_err *err)
{
    const struct model_table *new = &v->packed;
    for (const struct model_column *c = new->columns; c < new->columns + new->column_count; c++) {
        if (model_table_column_by_id(v->old, c->id))
            continue;
        put_alter(new, "ADD", (struct base_slice){0}, text);
        base_buf_record(text, cql_describe_column(c, text));
        BASE_TRY(send_text(node, text, err));
    }

    for (const struct model_index *i = new->indexes; i < new->indexes + new->index_count; i++)
        if (!has_index(v->old, i->name))
            BASE_TRY(create_index(node, new, i, text, err));
    return BASE_OK;
}

/* The definition precedes a new column, so that no client writes it without its type and its
 * constraints. It is taken back if the server refuses the column or its index. */
static int alter_table(struct node *node, struct base_arena *arena, struct versions *v,
                       struct base_buf *text, struct base_err *err)
{
    BASE_TRY(remove_parts(node, v, text, err));
    put_options(&v->packed_old, &v->packed, text);
    BASE_TRY(send_text(node, text, err));

    const int rc = add_parts(node, v, text, err);
    if (rc != BASE_OK && base_err_outcome(rc) != BASE_OUTCOME_MAYBE &&
        pack(node, arena, v->old, &v->packed_old) == BASE_OK) {
        put_options(&v->packed, &v->packed_old, text);
        (void)!send_text(node, text, NULL);
    }
    return rc;
}

/* The backend's operations. */

/* The change comes from SQL, or from a CQL statement that was not forwarded because the transaction
 * has buffered writes. */
int driveri_change_schema(struct node *node, const struct model_change *change,
                          struct base_err *err)
{
    BASE_AUTO_BUF(text, NODE_CHANGE_SIZE_MAX);
    BASE_AUTO_ARENA(arena);
    struct versions v = {0};
    const bool creates =
        change->kind == MODEL_CHANGE_TABLE_CREATE && !change->table_new->index_count;
    const bool alters = change->kind == MODEL_CHANGE_TABLE_ALTER && node_is_cql_only(node) &&
                        driveri_has_definition(change->table_new);

    int rc = creates || alters ? find_versions(node, &arena, change, &v, err) : BASE_OK;
    if (rc == BASE_OK && creates)
        base_buf_record(&text, cql_describe_table_as_declared(&v.packed, &text));
    else if (change->kind == MODEL_CHANGE_KEYSPACE_CREATE)
        base_buf_record(&text, cql_describe_keyspace(change->keyspace_new, &text));

    if (rc == BASE_OK && alters)
        rc = alter_table(node, &arena, &v, &text, err);
    else if (rc == BASE_OK && text.len && cql_split(base_buf_view(&text)) == text.len)
        rc = send_text(node, &text, err);
    else if (rc == BASE_OK)
        rc = base_err_set(err, BASE_E_INVALID,
                          "this schema change cannot run over cassandra:// in a transaction that "
                          "has written; commit first");
    release_versions(&v);
    return rc == BASE_OK ? driveri_refresh_after_ddl(node, NULL, err) : rc;
}

int driveri_rewrite_ddl(struct node_session *session, const struct cql_statement *statement,
                        struct base_buf *text, bool *is_needless, struct base_err *err)
{
    struct node *node = node_session_node(session);
    if (!uses_comments(node) ||
        !(statement->kind == CQL_CREATE_TABLE ||
          (statement->kind == CQL_ALTER_TABLE &&
           (statement->alter == CQL_ALTER_WITH || statement->alter == CQL_ALTER_CHECK ||
            statement->alter == CQL_ALTER_ADD))))
        return BASE_OK;

    /* The server validates a statement that Ringlet does not understand. */
    BASE_TRY(driveri_refresh_schema(node, session, true, err));
    BASE_AUTO_ARENA(arena);
    struct model_schema *schema = node_schema(node);
    const struct cql_context context = {.schema = schema,
                                        .new_id = {{1}},
                                        .keyspace = base_slice_str(driveri_get_keyspace(session))};
    struct cql_ddl ddl = {0};
    struct versions v = {0};
    int rc = BASE_OK;
    if (cql_analyze_ddl(&arena, statement, &context, &ddl, &(struct base_err){0}) == BASE_OK &&
        !(*is_needless = ddl.nothing) && driveri_has_definition(ddl.change.table_new) &&
        (rc = find_versions(node, &arena, &ddl.change, &v, err)) == BASE_OK &&
        (!v.old || (rc = add_parts(node, &v, text, err)) == BASE_OK)) {
        if (v.old)
            put_options(&v.packed_old, &v.packed, text);
        else
            base_buf_record(text, cql_describe_table_as_declared(&v.packed, text));
        rc = base_err_explain(err, base_buf_end(text), "format the schema change as CQL");
    }

    release_versions(&v);
    model_schema_release(schema);
    return rc;
}
