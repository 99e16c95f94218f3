/* The indexes among the arguments of a definition (inline_indexes.h). */
#include "vtab/schema/inline_indexes.h"

#include "cql/cql.h"
#include "model/schema/sql_definition.h"
#include "model/sql/text/token.h"
#include "node/session/ddl.h"
#include "vtab/schema/alter.h"

/* Returns what follows the word INDEX, or an empty slice if the element is no index. */
static struct base_slice get_index_text(const struct sql_element *element)
{
    struct base_slice rest = element->text;
    return element->kind == SQL_ELEMENT_OPTION && sql_token_is(sql_next_token(&rest), "index")
               ? rest
               : BASE_SLICE_LIT("");
}

/* Adds an index of CQL, unless SQL has created it in another way. */
static void put_cql_index(const struct model_table *table, const struct model_index *index,
                          const struct sql_definition *definition, struct base_buf *out)
{
    const struct model_column *column = model_table_column_by_id(table, index->column);
    const struct sql_declared_column *listed =
        sql_definition_find_column(definition, column->name, sql_get_key_position(table, column));
    if (model_sql_is_own_index(index) || !listed || (listed->metric && index->metric))
        return;

    BASE_AUTO_BUF(statement, VTABI_BUF_MAX);
    base_buf_record(out, cql_describe_index(table, index, &statement));
    struct base_slice rest = base_buf_view(&statement);
    if (!sql_skip_past(&rest, "("))
        return;
    rest.len--; /* the semicolon */

    /* SQLite cannot parse the braces of the options, so these become a string. */
    struct base_slice map = rest;
    const size_t head_len = sql_skip_past(&map, "{") ? rest.len - map.len - 1 : rest.len;
    base_buf_addf(out, ", INDEX \"%.*s\" (%.*s%s", BASE_SLICE_ARG(index->name), (int)head_len,
                  rest.data, index->index_class.len ? "" : " USING 'legacy_local_table'");
    if (head_len < rest.len)
        base_buf_record(out, model_put_in_quotes(
                                 out, '\'', base_slice(rest.data + head_len, rest.len - head_len)));
}

struct base_slice vtabi_list_inline_indexes(struct base_arena *arena,
                                            const struct model_table *table,
                                            struct base_slice arguments)
{
    struct sql_definition definition;
    struct sql_index *index;
    if (sql_definition_parse_columns(arena, arguments, &definition, NULL) != BASE_OK ||
        sql_indexes_read(arena, table, &index, NULL) != BASE_OK)
        return arguments;

    struct base_buf wanted, listed, text;
    base_buf_init_in_arena(&wanted, arena, VTABI_BUF_MAX);
    listed = text = wanted;
    for (; index; index = index->next) {
        if (!index->is_plain || index->is_unique)
            continue;
        base_buf_add_str(&wanted, ", INDEX ");
        base_buf_record(&wanted, model_put_quoted(&wanted, index->name));
        base_buf_addf(&wanted, " %.*s", BASE_SLICE_ARG(index->body));
    }
    for (size_t i = 0; i < table->index_count; i++)
        put_cql_index(table, &table->indexes[i], &definition, &wanted);

    for (const struct sql_element *e = definition.elements; e; e = e->next)
        base_buf_addf(get_index_text(e).len ? &listed : &text, "%s%.*s",
                      text.len || get_index_text(e).len ? ", " : "", BASE_SLICE_ARG(e->text));
    if (base_buf_end(&wanted) || base_slice_equal(base_buf_view(&wanted), base_buf_view(&listed)))
        return arguments;

    /* The elements lack the comments and the layout of the text. */
    if (!listed.len) {
        base_buf_reset(&text);
        base_buf_add_slice(&text, arguments);
    }
    base_buf_add_slice(&text, base_buf_view(&wanted));
    return base_buf_end(&text) == BASE_OK ? base_buf_view(&text) : arguments;
}

static int create_cql_index(struct vtabi_alter *a, struct base_slice name, struct base_slice body)
{
    for (size_t i = 0; i < a->found->index_count; i++)
        if (base_slice_equal_nocase(a->found->indexes[i].name, sql_strip_quotes(name)))
            return BASE_OK;

    struct base_slice rest = body;
    const bool is_custom = sql_skip_past(&rest, "using") &&
                           !sql_token_is(sql_next_token(&rest), "'legacy_local_table'");
    const struct base_slice map =
        sql_skip_past(&rest, "=") ? sql_next_token(&rest) : BASE_SLICE_LIT("");

    BASE_AUTO_BUF(text, VTABI_BUF_MAX);
    BASE_AUTO_BUF(result, VTABI_BUF_MAX);
    base_buf_addf(&text, "CREATE %s INDEX %.*s ON \"%.*s\".\"%.*s\" %.*s",
                  is_custom ? "CUSTOM" : "", BASE_SLICE_ARG(name),
                  BASE_SLICE_ARG(a->found->keyspace), BASE_SLICE_ARG(a->found->name),
                  (int)(map.len ? (size_t)(map.data - body.data) : body.len), body.data);
    for (size_t i = 1; i + 1 < map.len; i += map.data[i] == '\'' ? 2 : 1)
        base_buf_add_u8(&text, map.data[i]);

    BASE_TRY(base_err_explain(a->err, base_buf_end(&text), "create an index"));
    return node_cql(a->table->site->session, base_buf_view(&text), &result, a->err);
}

static int create_index(struct vtabi_alter *a, struct base_slice body)
{
    const struct base_slice name = sql_next_token(&body);
    struct base_slice rest = body;
    BASE_TRY(vtabi_table_look_up(a->table, &a->schema, &a->found, a->err));
    if (sql_skip_past(&rest, "using"))
        return create_cql_index(a, name, body);

    const char *text;
    BASE_TRY(vtabi_alter_take_text(a,
                                   sqlite3_mprintf("CREATE INDEX IF NOT EXISTS %.*s ON t %.*s",
                                                   BASE_SLICE_ARG(name), BASE_SLICE_ARG(body)),
                                   &text));
    BASE_TRY(sql_statement_parse(&a->arena, base_slice_str(text), &a->statement, a->err));
    BASE_TRY(sql_indexes_read(&a->arena, a->found, &a->indexes, a->err));

    a->change.table = a->found;
    BASE_TRY(vtabi_alter_create_index(a));
    return a->change.entry_count ? node_alter_table(a->table->site->session, &a->change, a->err)
                                 : BASE_OK;
}

int vtabi_create_inline_indexes(struct vtabi_table *table, const struct sql_definition *definition,
                                struct base_err *err)
{
    int rc = BASE_OK;
    for (const struct sql_element *e = definition->elements; rc == BASE_OK && e; e = e->next) {
        if (!get_index_text(e).len)
            continue;

        struct vtabi_alter a = {.host = table->host, .table = table, .err = err};
        base_arena_init(&a.arena);
        rc = create_index(&a, get_index_text(e));
        if (rc == BASE_OK)
            rc = node_await_indexes(table->site->session, a.found->keyspace, a.found->name, err);
        vtabi_alter_fini(&a);
    }
    return rc;
}
