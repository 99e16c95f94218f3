/* Compares a client's schema snapshot with the server's DESCRIBE (verdicts.h). Each statement is
 * analyzed with IF NOT EXISTS against the snapshot. It has no effect if the object is there, and
 * otherwise fails as it did when the snapshot was built. */
#include "node/query/verdicts.h"

#include <stdio.h>

#include "base/consistency.h"
#include "cql/core/ast.h"
#include "cql/ddl/foreign.h"
#include "cql/wire/wire.h"
#include "model/schema/schema.h"

static int keep_rows(const struct cql_result *result, size_t width, struct base_arena *arena,
                     struct node_rows *out)
{
    const size_t count = result->kind == CQL_RESULT_ROWS ? result->row_count : 0;
    struct base_reader in = base_reader(base_buf_view(&result->rows));
    if (count && (result->column_count < width || count > result->rows.len || result->has_more))
        return BASE_E_CORRUPT;
    if (!(out->cells = base_arena_zalloc(arena, (count * width + 1) * sizeof *out->cells)))
        return BASE_E_NOMEM;

    for (size_t row = 0; row < count; row++)
        for (size_t i = 0; i < result->column_count; i++) {
            struct cql_value value;
            if (!cql_next_row(&in, &value, 1))
                return BASE_E_CORRUPT;
            if (i < width)
                BASE_TRY(base_arena_copy(arena, value.bytes, &out->cells[row * width + i]));
        }
    out->count = count;
    return BASE_OK;
}

int node_fetch_rows(struct node_session *session, const char *text, int consistency, size_t width,
                    struct base_arena *arena, struct node_rows *out, struct base_err *err)
{
    const struct node_query_options options = {consistency, BASE_CL_SERIAL, .page_size = 0};
    const struct cql_result *result;
    struct node_query *query;
    *out = (struct node_rows){0};

    BASE_TRY(node_query_prepare(session, base_slice_str(text), &query, err));
    int rc = node_query_run(query, NULL, 0, &options, &result, err);
    if (rc == BASE_OK)
        rc = base_err_explain(err, keep_rows(result, width, arena, out), "read a result");
    node_query_free(query);
    return rc;
}

/* Cassandra's DESCRIBE quotes the names in its first columns wherever CQL would need that. */
static struct base_slice strip_quotes(struct base_slice name)
{
    const bool is_quoted = name.len > 2 && name.data[0] == '"' && name.data[name.len - 1] == '"';
    return is_quoted ? base_slice(name.data + 1, name.len - 2) : name;
}

/* Reports the verdicts on one row of DESCRIBE, which may hold a table and then its indexes. */
static int check_row(const struct model_schema *schema, const struct base_slice *row,
                     struct base_arena *arena, node_verdict_fn *each, void *ctx,
                     struct base_err *err)
{
    const struct cql_context context = {.schema = schema, .keyspace = strip_quotes(row[0])};
    struct base_slice rest = cql_unwrap_compact_table(row[3]), kind = row[1];
    bool has_rows = base_slice_equal(row[1], BASE_SLICE_LIT("table")) ||
                    base_slice_equal(row[1], BASE_SLICE_LIT("materialized_view")) ||
                    base_slice_equal(row[1], BASE_SLICE_LIT("view"));
    do {
        const size_t len = cql_split(rest);
        struct node_verdict v = {context.keyspace, kind, strip_quotes(row[2]), .has_rows = has_rows,
                                 .is_missing = true};
        struct base_err why = {.text = "its definition cannot be applied, or has just changed"};
        struct cql_removed_options removed = {0};
        struct cql_statement *s;
        struct cql_ddl ddl;

        if (has_rows)
            v.table = v.name;
        if (len && cql_parse(arena, base_slice(rest.data, len), &s, &why) == BASE_OK) {
            s->conditional = true;
            v.is_missing =
                cql_analyze_foreign_ddl(arena, s, &context, &ddl, &removed, &why) != BASE_OK ||
                (!ddl.nothing && s->kind != CQL_COMMENT && s->kind != CQL_SECURITY_LABEL);
            if (s->kind == CQL_CREATE_INDEX || s->kind == CQL_CREATE_VIEW)
                v.table = s->kind == CQL_CREATE_VIEW ? s->from.name : s->target.name;
        }
        if (has_rows)
            v.is_missing = !model_schema_table(schema, v.keyspace, v.name);

        v.reason = v.is_missing ? why.text : removed.names;
        if (v.is_missing || removed.names[0])
            BASE_TRY(each(ctx, &v, err));
        rest = len ? base_slice(rest.data + len, rest.len - len) : (struct base_slice){0};
        kind = BASE_SLICE_LIT("a part of");
        has_rows = false;
    } while (rest.len && cql_split(rest));
    return BASE_OK;
}

int node_list_verdicts(struct node_session *session, struct base_slice keyspace,
                       node_verdict_fn *each, void *ctx, struct base_err *err)
{
    char text[32 + MODEL_NAME_LEN_MAX] = "DESCRIBE SCHEMA";
    struct base_arena arena;
    struct node_rows rows;
    if (!node_is_cql_only(node_session_node(session)))
        return BASE_OK;
    if (model_name_valid(keyspace))
        snprintf(text, sizeof text, "DESCRIBE KEYSPACE \"%.*s\"", BASE_SLICE_ARG(keyspace));

    base_arena_init(&arena);
    int rc = node_fetch_rows(session, text, BASE_CL_ONE, 4, &arena, &rows, err);
    if (rc == BASE_OK)
        rc = node_refresh_schema(session, true, err);

    struct model_schema *schema = node_schema(node_session_node(session));
    for (size_t i = 0; rc == BASE_OK && i < rows.count; i++)
        rc = check_row(schema, &rows.cells[4 * i], &arena, each, ctx, err);
    model_schema_release(schema);
    base_arena_fini(&arena);
    return rc;
}
