/* Parses the statements of ringlet_alter, and the list of SQL indexes that a table stores
 * (alter.h). SQLite cannot do the former, because it refuses a virtual table before it has read the
 * whole statement. */
#include "base/container/arena_array.h"
#include "base/json.h"
#include "model/schema/sql_definition.h"
#include "model/sql/text/alter.h"
#include "model/sql/text/parser.h"

static void require(struct sqli_parser *p, bool condition)
{
    if (!condition && p->token.len)
        sqli_parser_fail(p, BASE_E_SYNTAX, "near \"%.*s\": syntax error", BASE_SLICE_ARG(p->token));
    else if (!condition)
        sqli_parser_fail(p, BASE_E_SYNTAX, "incomplete input");
}

static struct base_slice parse_name(struct sqli_parser *p)
{
    require(p, sql_is_name(p->token) && sql_strip_quotes(p->token).len &&
                   (!sql_is_quoted(p->token) ||
                    p->token.data[p->token.len - 1] ==
                        (p->token.data[0] == '[' ? ']' : p->token.data[0])));
    return sqli_parser_unquote(p, sqli_parser_take(p), false);
}

/* Parses a name that may follow that of a database. */
static struct base_slice parse_qualified_name(struct sqli_parser *p, struct sql_statement *out)
{
    const struct base_slice first = parse_name(p);
    if (!sqli_parser_accept(p, "."))
        return first;

    out->schema = (const char *)first.data;
    return parse_name(p);
}

/* Returns the rest of the statement, without its comments. */
static struct base_slice parse_rest(struct sqli_parser *p)
{
    const struct sqli_parser start = *p;
    struct base_buf text = sqli_make_buffer(p->arena);

    while (p->token.len && !sqli_parser_is_at(p, ";"))
        sqli_parser_take(p);
    sqli_parser_put_tokens(p, start, &text);
    return base_buf_view(&text);
}

/* Indexes. */

static bool is_at_term_end(const struct sqli_parser *p)
{
    return sqli_parser_is_at_end(p) || sqli_parser_is_at(p, ")");
}

/* Parses one term of an index. Returns the name of its column, or nothing for an expression. */
static struct base_slice parse_term(struct sqli_parser *p, struct sql_index *index)
{
    struct base_slice name = {0};
    require(p, !is_at_term_end(p));
    if (sql_is_name(p->token))
        name = parse_name(p);
    sqli_parser_accept(p, "asc");
    index->is_plain = is_at_term_end(p);

    if (sqli_parser_accept(p, "collate"))
        parse_name(p);
    if (!sqli_parser_accept(p, "asc"))
        sqli_parser_accept(p, "desc");

    for (int depth = 0; p->token.len && (depth || !is_at_term_end(p)); name.len = 0) {
        const struct base_slice token = sqli_parser_take(p);
        depth += sql_token_is(token, "(") - sql_token_is(token, ")");
    }
    return name;
}

/* Sets the members of the index that follow from its body. */
static int parse_body(struct base_arena *arena, struct sql_index *index, struct base_err *err)
{
    struct sql_definition unused = {0};
    struct sqli_parser p;
    struct base_slice *columns = NULL;
    size_t cap = 0;
    sqli_parser_init(&p, arena, index->body, &unused, err);

    require(&p, sqli_parser_accept(&p, "("));
    do {
        const struct base_slice name = parse_term(&p, index);
        if (sqli_parser_check(&p, base_arena_array_reserve(arena, (void **)&columns, &cap,
                                                           index->column_count + 1, sizeof name)))
            columns[index->column_count++] = name;
    } while (sqli_parser_accept(&p, ","));
    require(&p, sqli_parser_accept(&p, ")"));
    require(&p, !p.token.len || sqli_parser_is_at(&p, "where"));

    index->columns = columns;
    index->is_plain &= index->column_count == 1 && !p.token.len;
    return p.rc;
}

const struct model_column *sql_find_column(const struct model_table *table, struct base_slice name)
{
    const struct model_column *found = model_table_column(table, name);
    for (size_t i = 0; !found && i < table->column_count; i++)
        if (base_slice_equal_nocase(table->columns[i].name, name))
            found = &table->columns[i];
    return found && !model_sql_is_hidden_column(found) ? found : NULL;
}

int sql_check_visible(const struct sql_declared_column *column, struct base_err *err)
{
    const struct model_column stored = {.name = column->name, .kind = MODEL_COLUMN_REGULAR};
    return !column->key_position && model_sql_is_hidden_column(&stored)
               ? base_err_set(err, BASE_E_INVALID,
                              "column name reserved for internal use: %.*s; choose another",
                              BASE_SLICE_ARG(column->name))
               : BASE_OK;
}

static bool has_all_columns(const struct model_table *table, const struct sql_index *index)
{
    for (size_t i = 0; i < index->column_count; i++) {
        const struct model_column *column = sql_find_column(table, index->columns[i]);
        if (index->columns[i].len && (!column || model_table_has_dropped_name(table, column->name)))
            return false;
    }
    return true;
}

int sql_indexes_read(struct base_arena *arena, const struct model_table *table,
                     struct sql_index **out, struct base_err *err)
{
    struct base_slice list = model_options_get(&table->options.extensions, MODEL_SQL_INDEXES_KEY);
    struct base_slice kind, name, body;
    *out = NULL;

    while (model_sql_take_item(&list, &kind) && model_sql_take_item(&list, &name) &&
           model_sql_take_item(&list, &body)) {
        struct sql_index *index = base_arena_alloc(arena, sizeof *index);
        if (index)
            *index = (struct sql_index){.name = name, .body = body, .is_unique = kind.len > 0};
        const int rc = index ? parse_body(arena, index, NULL) : BASE_E_NOMEM;
        if (rc == BASE_E_NOMEM)
            return base_err_no_memory(err, NULL);

        if (rc == BASE_OK && has_all_columns(table, index)) {
            *out = index;
            out = &index->next;
        }
    }
    return BASE_OK;
}

bool sql_indexes_may_list(struct base_slice list, struct base_slice name)
{
    for (struct base_slice item; model_sql_take_item(&list, &item);)
        if (base_slice_equal_nocase(item, name))
            return true;
    return false;
}

void sql_index_put(const struct sql_index *index, struct base_buf *out)
{
    model_sql_put_item(base_slice_str(index->is_unique ? "UNIQUE" : ""), out);
    model_sql_put_item(index->name, out);
    model_sql_put_item(index->body, out);
}

/* Statements. */

/* Parses what follows ALTER TABLE. */
static void parse_alter_table(struct sqli_parser *p, struct sql_statement *out)
{
    out->table = (const char *)parse_qualified_name(p, out).data;
    if (sqli_parser_accept(p, "rename to")) {
        out->kind = SQL_RENAME_TABLE;
        parse_name(p);
        return;
    }

    if (sqli_parser_accept(p, "set ttl =") || sqli_parser_accept(p, "with ttl =")) {
        out->kind = SQL_SET_TTL;
        require(p, p->token.len && !sqli_parser_is_at(p, ";"));
        out->text = sqli_parser_take(p);
        return;
    }

    if (sqli_parser_is_at(p, "alter"))
        sqli_parser_fail(p, BASE_E_INVALID,
                         "cannot change a column's type or constraints; rebuild the table, or in a "
                         "cluster copy and switch (docs/migrations.md)");

    out->kind = sqli_parser_is_at(p, "add")    ? SQL_ADD_COLUMN
                : sqli_parser_is_at(p, "drop") ? SQL_DROP_COLUMN
                                               : SQL_RENAME_COLUMN;
    require(p, out->kind != SQL_RENAME_COLUMN || sqli_parser_is_at(p, "rename"));
    sqli_parser_take(p);
    sqli_parser_accept(p, "column");

    const struct sqli_parser start = *p;
    out->column = parse_name(p);
    if (out->kind == SQL_ADD_COLUMN && p->rc == BASE_OK) {
        out->has_type = p->token.len && !sqli_parser_is_at(p, ";");
        *p = start;
        out->text = parse_rest(p);
    } else if (out->kind == SQL_RENAME_COLUMN) {
        require(p, sqli_parser_accept(p, "to"));
        out->text = p->token;
        out->new_name = parse_name(p);
    }
}

/* Parses what follows CREATE [UNIQUE] INDEX. */
static void parse_create_index(struct sqli_parser *p, struct sql_statement *out)
{
    out->kind = SQL_CREATE_INDEX;
    out->is_conditional = sqli_parser_accept(p, "if not exists");
    out->index.name = parse_qualified_name(p, out);
    require(p, sqli_parser_accept(p, "on"));
    out->table = (const char *)parse_name(p).data;

    out->index.body = parse_rest(p);
    if (p->rc == BASE_OK)
        p->rc = parse_body(p->arena, &out->index, p->err);
}

int sql_statement_parse(struct base_arena *arena, struct base_slice text, struct sql_statement *out,
                        struct base_err *err)
{
    struct sql_definition unused = {0};
    struct sqli_parser p;
    *out = (struct sql_statement){0};
    sqli_parser_init(&p, arena, text, &unused, err);
    while (sqli_parser_accept(&p, ";"))
        ;

    if (!base_utf8_valid(text)) {
        sqli_parser_fail(&p, BASE_E_SYNTAX, "the statement is not valid UTF-8");
    } else if (sqli_parser_accept(&p, "alter table")) {
        parse_alter_table(&p, out);
    } else if ((out->index.is_unique = sqli_parser_accept(&p, "create unique index")) ||
               sqli_parser_accept(&p, "create index")) {
        parse_create_index(&p, out);
    } else if (sqli_parser_accept(&p, "drop index")) {
        out->kind = SQL_DROP_INDEX;
        out->is_conditional = sqli_parser_accept(&p, "if exists");
        out->index.name = parse_qualified_name(&p, out);
    } else {
        sqli_parser_fail(&p, BASE_E_SYNTAX,
                         "ringlet_alter takes ALTER TABLE, CREATE INDEX or DROP INDEX; "
                         "run other statements directly");
    }

    if (sqli_parser_accept(&p, ";") && p.token.len)
        sqli_parser_fail(&p, BASE_E_SYNTAX, "ringlet_alter takes one statement at a time");
    require(&p, !p.token.len);
    return p.rc;
}
