/* Parses the arguments of CREATE VIRTUAL TABLE (definition.h).
 *
 * SQLite splits arguments at every comma outside parentheses and quotes, including those inside <>.
 * The arguments are therefore joined and parsed as one text. Each argument is an option (name =
 * value), the name of an existing table to attach (lab.readings), a column or a constraint. */
#include "base/json.h"
#include "model/schema/schema.h"
#include "model/schema/table_options.h"
#include "model/sql/column.h"
#include "model/sql/text/parser.h"
#include "model/sql/text/times.h"

#define ATTACH_SETS_OPTIONS                                                                        \
    "a definition without columns attaches an existing table and cannot set its options; use "     \
    "ringlet_cql('ALTER TABLE … WITH …')"

/* Joins the module's arguments with commas. The first three, which name the module, database and
 * table, are skipped. */
static int join_arguments(struct base_arena *arena, int argc, const char *const *argv,
                          struct base_slice *out, struct base_err *err)
{
    struct base_buf joined = sqli_make_buffer(arena);
    for (int i = 3; i < argc; i++) {
        if (i > 3)
            base_buf_add_u8(&joined, ',');
        base_buf_add_str(&joined, argv[i]);
    }
    int rc = base_buf_end(&joined);
    *out = joined.len ? base_buf_view(&joined) : BASE_SLICE_LIT("");
    return base_err_explain(err, rc, "arguments");
}

/* Parses an argument that consists only of a table name, such as "lab.readings" or "readings".
 * Returns false, having consumed nothing, for any other argument. */
static bool parse_attach(struct sqli_parser *p)
{
    const bool is_qualified = sql_token_is(sqli_parser_peek(p, 1), ".");
    const struct base_slice table = sqli_parser_peek(p, is_qualified ? 2 : 0),
                            after = sqli_parser_peek(p, is_qualified ? 3 : 1);
    if (!sql_is_name(p->token) || !sql_is_name(table) || (after.len && !sql_token_is(after, ",")))
        return false;

    sqli_note_option(p, BASE_SLICE_LIT("table"));
    if (is_qualified) {
        sqli_note_option(p, BASE_SLICE_LIT("keyspace"));
        p->out->keyspace = sqli_parser_unquote(p, sqli_parser_take(p), true);
        sqli_parser_expect(p, ".");
    }
    p->out->table = sqli_parser_unquote(p, sqli_parser_take(p), true);
    p->out->attach = true;
    p->out->names_table = true;
    return true;
}

/* Skips an argument such as "INDEX by_city (city)", which counts as an option of the virtual table.
 * Returns false, having consumed nothing, for any other, such as "index VARCHAR(10)". */
static bool skip_index(struct sqli_parser *p)
{
    const struct base_slice column = sqli_parser_peek(p, 3);
    if (!sql_token_is(p->token, "index") || !sql_is_name(sqli_parser_peek(p, 1)) ||
        !sql_token_is(sqli_parser_peek(p, 2), "(") || !sql_is_name(column) ||
        strchr("'0123456789", column.data[0]))
        return false;

    for (int depth = 0; p->token.len && (depth || !sqli_parser_is_at_end(p));) {
        const struct base_slice token = sqli_parser_take(p);
        depth += sql_token_is(token, "(") - sql_token_is(token, ")");
    }
    return true;
}

/* Appends the argument that `p` has parsed since it was in the state `start` to the list at *end,
 * and advances that. */
static void add_element(struct sqli_parser *p, struct sqli_parser start, struct sql_element element,
                        struct sql_element ***end)
{
    struct base_buf text = sqli_make_buffer(p->arena);
    sqli_parser_put_tokens(p, start, &text);
    element.text = base_buf_view(&text);

    **end = base_arena_alloc(p->arena, sizeof element);
    if (!**end) {
        sqli_parser_check(p, BASE_E_NOMEM);
        return;
    }
    ***end = element;
    *end = &(**end)->next;
}

/* Parses all arguments, and completes the CQL text and the text to store. */
static void parse_arguments(struct sqli_parser *p)
{
    struct sql_element **end = &p->out->elements;
    struct base_buf stored = sqli_make_buffer(p->arena);

    while (p->token.len) {
        if (sqli_parser_accept(p, ","))
            continue;

        const struct sqli_parser start = *p;
        const bool last_write_wins = p->out->last_write_wins;
        const int column_count = p->out->column_count;
        const size_t stored_len = stored.len;

        const bool is_index = skip_index(p),
                   is_option = is_index || sql_token_is(sqli_parser_peek(p, 1), "=");
        if (is_option && !is_index)
            sqli_parse_option(p);
        else if (!is_option && !parse_attach(p))
            sqli_parse_table_element(p);
        if (!sqli_parser_is_at_end(p))
            sqli_parser_fail_syntax(p, "a comma");

        if (p->columns.len != start.columns.len || p->key_count != start.key_count ||
            p->check_count != start.check_count || p->options.len != start.options.len ||
            p->with.data != start.with.data || p->out->last_write_wins != last_write_wins) {
            SQLI_PARSER_PRINT(p, &stored, "%s", stored.len ? ", " : "");
            sqli_parser_put_tokens(p, start, &stored);
        }

        const struct sql_element element = {.kind = is_option ? SQL_ELEMENT_OPTION
                                                    : p->out->column_count > column_count
                                                        ? SQL_ELEMENT_COLUMN
                                                        : SQL_ELEMENT_CONSTRAINT,
                                            .is_stored = stored.len > stored_len};
        add_element(p, start, element, &end);
    }

    sqli_finish_checks(p);
    sqli_finish_primary_key(p);
    if (base_utf8_valid(base_buf_view(&stored))) /* DESCRIBE could not return other text */
        p->out->stored_text = base_buf_view(&stored);

    if (p->options.len && !p->columns.len)
        sqli_parser_fail(p, BASE_E_INVALID, ATTACH_SETS_OPTIONS);
    if (p->with.len && !p->columns.len)
        sqli_parser_note_ignored(p, ATTACH_SETS_OPTIONS);
    if (p->with.len)
        SQLI_PARSER_PRINT(p, &p->options, "%s%.*s", p->options.len ? " AND " : "",
                          BASE_SLICE_ARG(p->with));

    p->out->columns = base_buf_view(&p->columns);
    p->out->with = base_buf_view(&p->options);
}

/* Fills in the names that the definition omits from SQLite's table and database names. They are
 * converted to lower case, as CQL does for unquoted names. */
static void apply_default_names(struct sqli_parser *p, const char *const *argv)
{
    struct sql_definition *out = p->out;
    if (out->table.len == 0)
        out->table = sqli_parser_unquote(p, base_slice_str(argv[2]), true);
    if (out->keyspace.len)
        return;
    out->omits_keyspace = true;
    if (strcmp(argv[1], "main") != 0 && strcmp(argv[1], "temp") != 0)
        out->keyspace = sqli_parser_unquote(p, base_slice_str(argv[1]), true);
}

int sql_definition_parse(struct base_arena *arena, int argc, const char *const *argv,
                         struct sql_definition *out, struct base_err *err)
{
    struct sqli_parser p;
    *out = (struct sql_definition){0};
    BASE_TRY(join_arguments(arena, argc, argv, &out->arguments, err));
    sqli_parser_init(&p, arena, out->arguments, out, err);
    parse_arguments(&p);
    apply_default_names(&p, argv);
    if (out->attach && out->columns.len)
        sqli_parser_fail(&p, BASE_E_SYNTAX,
                         "%.*s: a name without a type attaches an existing table and cannot be "
                         "combined with columns; a column requires a type",
                         BASE_SLICE_ARG(out->table));
    out->attach = out->columns.len == 0;
    return p.rc;
}

int sql_definition_parse_columns(struct base_arena *arena, struct base_slice text,
                                 struct sql_definition *out, struct base_err *err)
{
    const char *argv[] = {"ringlet", "main", "", base_arena_strdup(arena, text)};
    if (!argv[3])
        return base_err_no_memory(err, NULL);
    BASE_TRY(sql_definition_parse(arena, BASE_COUNT(argv), argv, out, err));
    return !out->column_count || out->arguments.len != text.len
               ? base_err_set(err, BASE_E_SYNTAX, "it is not a list of columns")
               : BASE_OK;
}

int sql_definition_resolve_types(struct base_arena *arena, const struct sql_definition *definition,
                                 const struct model_schema *schema, struct base_slice *columns,
                                 struct base_err *err)
{
    struct sql_definition resolved = {0};
    struct sqli_parser p;
    sqli_parser_init(&p, arena, definition->arguments, &resolved, err);
    p.schema = schema;
    p.keyspace = definition->keyspace;
    parse_arguments(&p);
    *columns = resolved.columns;

    /* Earlier releases ignored the precision, so the definition of their table stays valid. */
    const struct model_table *existing =
        model_schema_table(schema, definition->keyspace, definition->table);
    for (int i = 0; i < resolved.column_count; i++) {
        const struct sql_declared_column *column = &resolved.declared[i];
        if (model_sql_is_datetime_us(column->type) && column->precision > 6 &&
            !sql_has_only_milliseconds(existing, column))
            sqli_parser_fail(&p, BASE_E_INVALID,
                             "column %.*s: %.*s is not supported; declare it as DATETIME(6), "
                             "which has microseconds, or store nanoseconds in an INTEGER",
                             BASE_SLICE_ARG(column->written_name),
                             BASE_SLICE_ARG(column->source_type));

        /* Every INSERT that omits the column would fail. */
        if (p.rc == BASE_OK && column->type && (!existing || sql_is_strict(schema, existing)) &&
            model_sql_check_strictly(column->type, &column->default_value.constant, err) != BASE_OK)
            return base_err_wrap(err, BASE_E_INVALID, "invalid DEFAULT");
    }
    return p.rc;
}

int sql_definition_fit_times(struct base_arena *arena, struct sql_definition *definition,
                             const struct model_schema *schema, const struct model_table *table,
                             struct base_err *err)
{
    bool differs = schema != NULL;
    for (int i = 0; i < definition->column_count; i++)
        differs |= sql_has_only_milliseconds(table, &definition->declared[i]);
    if (!differs)
        return BASE_OK;

    struct sql_definition fitted = {0};
    struct sqli_parser p;
    sqli_parser_init(&p, arena, definition->arguments, &fitted, err);
    p.schema = schema;
    p.keyspace = table->keyspace;
    p.existing = table;
    p.unfitted = definition->declared;
    parse_arguments(&p);
    BASE_TRY(p.rc);

    definition->declared = fitted.declared;
    definition->columns = fitted.columns;
    return BASE_OK;
}

/* Spelling suggestions. */

/* Offers the names of all columns, keyspaces, types and table options, and of the tables in the
 * definition's keyspace, as corrections for the misspelled word in `n`. */
static void offer_spelling_candidates(struct base_nearest *n,
                                      const struct sql_definition *definition,
                                      const struct model_schema *schema)
{
    for (int i = 0; i < definition->column_count; i++)
        base_nearest_offer(n, definition->declared[i].written_name);
    for (size_t k = 0; schema && k < schema->keyspace_count; k++) {
        const struct model_keyspace *keyspace = &schema->keyspaces[k];
        base_nearest_offer(n, keyspace->name);
        for (size_t t = 0; t < keyspace->table_count; t++)
            if (base_slice_equal(keyspace->name, definition->keyspace))
                base_nearest_offer(n, keyspace->tables[t]->name);
    }
    for (size_t i = 0; i < MODEL_TYPE_KINDS; i++)
        if (model_type_traits[i] && model_type_traits[i]->name)
            base_nearest_offer(n, base_slice_str(model_type_traits[i]->name));
    for (size_t i = 0; i < model_table_option_count; i++)
        base_nearest_offer(n, base_slice_str(model_table_option_list[i].name));
}

void sql_definition_suggest_spelling(const struct sql_definition *definition,
                                     const struct model_schema *schema, struct base_err *err)
{
    const char *text = base_err_text(err);
    const uint8_t *p = (const uint8_t *)text, *end = p + strlen(text);
    if (base_err_code(err) == BASE_E_LIMIT) /* the message is not about the definition's words */
        return;

    for (uint8_t before = 0; p < end; before = *p++) {
        const uint8_t *word = p;
        while (p < end && sql_is_word_byte(*p))
            p++;

        struct base_nearest n = base_nearest_begin(base_slice(word, (size_t)(p - word)));
        if ((before == '\'' || before == '.') && n.word.len > 1)
            offer_spelling_candidates(&n, definition, schema);
        if (n.found.len && n.distance > 0) {
            base_err_set(err, base_err_code(err), "%s: did you mean %.*s?", text,
                         BASE_SLICE_ARG(n.found));
            return;
        }
        if (p == end)
            return;
    }
}
