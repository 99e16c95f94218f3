/* Rewrites the text of a definition for ALTER TABLE (alter.h). Only the tokens that must change do
 * so, and the result is parsed again, so this file need not understand types or constraints. */
#include "base/checksum.h"
#include "model/schema/sql_definition.h"
#include "model/schema/table_options.h"
#include "model/sql/column.h"
#include "model/sql/text/alter.h"
#include "model/sql/text/parser.h"
#include "model/sql/text/times.h"

#include <stdio.h>

/* References to columns. */

/* The clause that a token is in. Only a list takes a name in single quotes. */
enum clause { CLAUSE_OTHER, CLAUSE_LIST, CLAUSE_EXPRESSION };

/* Returns true if `token`, which is between `previous` and `rest`, can only be a column. */
static bool is_reference(enum clause clause, struct base_slice previous, struct base_slice token,
                         struct base_slice rest)
{
    const bool starts_blob = rest.len && rest.data[0] == '\'';
    const struct base_slice next = sql_next_token(&rest);
    return clause != CLAUSE_OTHER && sql_is_name(token) && !starts_blob &&
           (token.data[0] != '\'' || (clause == CLAUSE_LIST && sql_is_one_of(previous, "( ,") &&
                                      sql_is_one_of(next, ") , asc desc collate"))) &&
           !sql_is_one_of(token, "null not in between case when distinct") &&
           sql_is_one_of(previous,
                         "( , . < > = + - * / % | & ~ and or not check where is from between "
                         "case when then else like glob regexp match escape") &&
           !sql_is_one_of(next, "( .");
}

/* Returns true if `text`, which starts in `clause`, refers to the column `name`. Unless `out` is
 * NULL, adds the text to it with `new_name` for each reference. */
static bool replace_references(struct base_slice text, enum clause clause, struct base_slice name,
                               struct base_slice new_name, struct base_buf *out)
{
    const bool is_index = clause == CLAUSE_LIST;
    struct base_slice previous = {0};
    bool is_found = false;

    for (int depth = 0; text.len;) {
        const uint8_t *from = text.data;
        const struct base_slice token = sql_next_token(&text);
        const bool matches = is_reference(is_index && depth > 1 ? CLAUSE_EXPRESSION : clause,
                                          previous, token, text) &&
                             sql_may_be_name(token, name);
        is_found |= matches;
        if (out) {
            base_buf_add(out, from, (size_t)(token.data - from));
            base_buf_add_slice(out, matches ? new_name : token);
        }

        depth += sql_token_is(token, "(") - sql_token_is(token, ")");
        if (is_index)
            clause = depth ? clause : CLAUSE_EXPRESSION;
        else if (!depth && !matches && sql_is_one_of(token, "key unique by"))
            clause = CLAUSE_LIST;
        else if (!depth && !matches && sql_is_one_of(token, "check as"))
            clause = CLAUSE_EXPRESSION;
        else if (!depth &&
                 (clause == CLAUSE_LIST || sql_is_one_of(token, "default masked constraint")))
            clause = CLAUSE_OTHER;
        previous = token;
    }
    return is_found;
}

bool sql_index_uses_column(const struct sql_index *index, struct base_slice name)
{
    return replace_references(index->body, CLAUSE_LIST, name, name, NULL);
}

void sql_index_put_renamed(const struct sql_index *index, struct base_slice name,
                           struct base_slice new_name, struct base_buf *out)
{
    replace_references(index->body, CLAUSE_LIST, name, new_name, out);
}

/* Returns the element's first token, and sets *rest to what follows it. */
static struct base_slice split_element(const struct sql_element *element, struct base_slice *rest)
{
    *rest = element->text;
    return sql_next_token(rest);
}

static bool defines_column(const struct sql_element *element, struct base_slice name)
{
    struct base_slice rest;
    return element->kind == SQL_ELEMENT_COLUMN &&
           sql_may_be_name(split_element(element, &rest), name);
}

static bool is_with_option(const struct sql_element *element)
{
    struct base_slice rest;
    return element->kind == SQL_ELEMENT_OPTION &&
           sql_token_is(split_element(element, &rest), "with");
}

static bool refers_to_column(const struct sql_element *element, struct base_slice name)
{
    return element->kind != SQL_ELEMENT_OPTION && !defines_column(element, name) &&
           replace_references(element->text, CLAUSE_OTHER, name, name, NULL);
}

bool sql_definition_uses_column(const struct sql_definition *definition, struct base_slice name)
{
    for (const struct sql_element *e = definition->elements; e; e = e->next)
        if (refers_to_column(e, name))
            return true;
    return false;
}

/* Changes. */

static void put_element(struct base_slice text, struct base_buf *out)
{
    base_buf_add_str(out, out->len ? ", " : "");
    base_buf_add_slice(out, text);
}

/* Adds `prefix`, and then `text` as a string literal. */
static void put_string(const char *prefix, struct base_slice text, struct base_buf *out)
{
    base_buf_add_str(out, prefix);
    base_buf_record(out, model_put_in_quotes(out, '\'', text));
}

static int parse_again(struct base_arena *arena, struct base_buf *text,
                       struct sql_definition *definition, struct base_err *err)
{
    BASE_TRY(base_err_explain(err, base_buf_end(text), "rewrite the definition"));
    return sql_definition_parse_columns(arena, base_buf_view(text), definition, err);
}

int sql_definition_add(struct base_arena *arena, struct sql_definition *definition,
                       struct base_slice text, struct base_err *err)
{
    int left = definition->column_count;
    struct base_buf out = sqli_make_buffer(arena);

    for (const struct sql_element *e = definition->elements; e; e = e->next) {
        put_element(e->text, &out);
        if (e->kind == SQL_ELEMENT_COLUMN && --left == 0)
            put_element(text, &out);
    }
    return parse_again(arena, &out, definition, err);
}

/* Adds the option with= for a renamed column. CQL needs the exact name in double quotes. */
static void put_with_option(struct sqli_parser *p, struct base_slice with, struct base_slice name,
                            struct base_slice new_name, struct base_buf *out)
{
    base_buf_record(&p->columns,
                    model_put_quoted(&p->columns, sqli_parser_unquote(p, new_name, true)));
    replace_references(with, CLAUSE_OTHER, name, base_buf_view(&p->columns), &p->options);
    base_buf_record(out, base_buf_end(&p->columns));
    base_buf_record(out, base_buf_end(&p->options));

    put_string(out->len ? ", with=" : "with=", base_buf_view(&p->options), out);
}

int sql_definition_rename(struct base_arena *arena, struct sql_definition *definition,
                          struct base_slice name, struct base_slice new_name, struct base_err *err)
{
    struct sqli_parser p;
    sqli_parser_init(&p, arena, new_name, definition, err);
    struct base_buf out = sqli_make_buffer(arena);
    struct base_buf quoted = sqli_make_buffer(arena);

    /* The other quotes mean a string in a CHECK, or nothing in CQL. */
    if (sql_is_quoted(new_name)) {
        base_buf_record(&out, model_put_quoted(&quoted, sqli_parser_unquote(&p, new_name, false)));
        new_name = base_buf_view(&quoted);
    }

    for (const struct sql_element *e = definition->elements; e; e = e->next) {
        struct base_slice rest;
        const struct base_slice first = split_element(e, &rest);
        if (!new_name.len) {
            if (!defines_column(e, name) &&
                !(e->kind == SQL_ELEMENT_CONSTRAINT && refers_to_column(e, name)))
                put_element(e->text, &out);
        } else if (is_with_option(e)) {
            sql_next_token(&rest); /* the equals sign */
            p.columns.len = p.options.len = 0;
            put_with_option(&p, sqli_parser_unquote(&p, sql_next_token(&rest), false), name,
                            new_name, &out);
        } else {
            const bool is_column = e->kind == SQL_ELEMENT_COLUMN;
            put_element(defines_column(e, name) ? new_name
                                                : base_slice(first.data, is_column ? first.len : 0),
                        &out);
            replace_references(is_column ? rest : e->text, CLAUSE_OTHER, name, new_name, &out);
        }
    }

    BASE_TRY(p.rc);
    return parse_again(arena, &out, definition, err);
}

/* Following CQL. */

/* Adds the definition of a column that has no SQL constraints. */
static void put_column(const struct model_schema *schema, const struct model_table *table,
                       const struct model_column *column, struct base_buf *out)
{
    const struct model_type *type = sql_choose_type(schema, table, column, NULL);
    put_element(BASE_SLICE_LIT(""), out);
    base_buf_record(out, model_put_quoted(out, column->name));
    base_buf_add_u8(out, ' ');

    if (model_sql_is_datetime_us(type) || model_sql_is_time_us(type))
        base_buf_add_str(out, model_sql_is_time_us(type) ? "TIME(6)" : "DATETIME(6)");
    else
        base_buf_record(out, model_type_print(column->type, out));
    base_buf_add_str(out, column->kind == MODEL_COLUMN_STATIC ? " STATIC" : "");
}

static void put_primary_key(const struct model_table *table, struct base_buf *out)
{
    for (size_t i = 0; i < table->partition_key_count + table->clustering_count; i++) {
        base_buf_add_str(out, i ? ", " : "PRIMARY KEY ((");
        base_buf_record(out, model_put_quoted(out, table->columns[i].name));
        base_buf_add_str(out, table->columns[i].descending ? " DESC" : "");
        base_buf_add_str(out, i + 1 == table->partition_key_count ? ")" : "");
    }
    base_buf_add_u8(out, ')');
}

/* Renames the key columns that CQL has renamed, and removes the columns that it has dropped. */
static int correct_columns(struct base_arena *arena, const struct model_table *table,
                           struct sql_definition *definition, struct base_err *err)
{
    const struct sql_definition old = *definition;
    for (int i = 0; i < old.column_count; i++) {
        const struct sql_declared_column *listed = &old.declared[i];
        const struct model_column *column = sql_find_listed_column(table, listed);
        if (column && base_slice_equal(column->name, listed->name))
            continue;

        struct base_buf name = sqli_make_buffer(arena);
        if (column && model_put_quoted(&name, column->name) != BASE_OK)
            return base_err_no_memory(err, NULL);
        BASE_TRY(sql_definition_rename(arena, definition, listed->name, base_buf_view(&name), err));
    }
    return BASE_OK;
}

/* Adds a CHECK in CQL's syntax with the terms of `column` that `listed` does not state in SQL's.
 * Returns false if `listed` states one that the column lacks. */
static bool put_other_terms(struct base_arena *arena, const struct model_column *column,
                            const struct sql_declared_column *listed, struct base_buf *out)
{
    struct base_buf terms = sqli_make_buffer(arena), name = sqli_make_buffer(arena);
    struct model_check_term term;
    size_t missing_count = 0;
    for (const struct sql_check *check = listed->checks; check; check = check->next)
        missing_count++;

    for (struct base_reader in = base_reader(column->check); model_check_get_term(&in, &term);)
        if (sql_find_check(listed, &term))
            missing_count--;
        else if (term.subject != MODEL_CHECK_NOT_NULL || !listed->is_not_null)
            base_buf_record(out, model_check_put_term(&term, &terms));

    struct model_column other = *column;
    other.check = base_buf_view(&terms);
    if (terms.len) {
        base_buf_add_str(out, " CHECK ");
        base_buf_record(out, model_put_quoted(&name, column->name));
        model_check_print(&other, base_buf_view(&name), out);
    }
    return missing_count == 0;
}

/* Returns true if two texts differ only in spaces, and in the case and the quotes of names. */
static bool has_same_tokens(struct base_slice a, struct base_slice b)
{
    struct base_slice x, y;
    do {
        x = sql_next_token(&a);
        y = sql_next_token(&b);
    } while (x.len && y.len &&
             (x.data[0] == '\''
                  ? base_slice_equal(x, y)
                  : base_slice_equal_nocase(sql_strip_quotes(x), sql_strip_quotes(y))));
    return !x.len && !y.len;
}

static struct base_slice peek_token(struct base_slice text)
{
    return sql_next_token(&text);
}

/* Advances past what follows the word CHECK, and returns true if that has CQL's syntax. Such a
 * CHECK has no parentheses, and ends at PRIMARY KEY or with its element. */
static bool skip_check(struct base_slice *rest)
{
    const bool is_cql = !sql_token_is(peek_token(*rest), "(");
    int depth = 0;
    do {
        const struct base_slice token = sql_next_token(rest);
        depth += sql_token_is(token, "(") - sql_token_is(token, ")");
    } while (rest->len && (is_cql ? !sql_token_is(peek_token(*rest), "primary") : depth > 0));
    return is_cql;
}

/* Adds an element without the CHECKs of the column `name`, unless nothing else is left of it. */
static void put_without_checks(const struct sql_element *element, struct base_slice name,
                               struct base_buf *out)
{
    struct base_slice rest = element->text;
    const size_t before = out->len;
    put_element(element->kind == SQL_ELEMENT_CONSTRAINT ? BASE_SLICE_LIT("")
                                                        : split_element(element, &rest),
                out);

    while (rest.len) {
        const uint8_t *from = rest.data;
        struct base_slice word = sql_next_token(&rest);
        if (sql_token_is(word, "constraint") && sql_next_token(&rest).len)
            word = sql_next_token(&rest);

        const bool is_check = element->kind != SQL_ELEMENT_OPTION && sql_token_is(word, "check");
        const bool is_cql = is_check && skip_check(&rest);
        const struct base_slice clause = base_slice(from, (size_t)(rest.data - from));
        if (!(is_cql ? defines_column(element, name)
                     : is_check && replace_references(clause, CLAUSE_OTHER, name, name, NULL)))
            base_buf_add_slice(out, clause);
    }

    if (before && out->len == before + strlen(", "))
        out->len = before;
}

/* Gives the column at `index` the CHECK that it has in `table`, unless the definition states that.
 * This also removes a CHECK that the column shares with others. */
static int correct_check(struct base_arena *arena, const struct model_table *table,
                         struct sql_definition *definition, int index, struct base_err *err)
{
    struct sql_declared_column listed = definition->declared[index];
    const struct model_column *column = sql_find_listed_column(table, &listed);
    struct base_buf out = sqli_make_buffer(arena);
    if (!column || (put_other_terms(arena, column, &listed, &out) &&
                    has_same_tokens(base_buf_view(&out), listed.cql_check)))
        return base_err_explain(err, base_buf_end(&out), "rewrite the definition");

    base_buf_reset(&out);
    listed.checks = NULL;
    for (const struct sql_element *e = definition->elements; e; e = e->next) {
        put_without_checks(e, listed.name, &out);
        if (e->kind == SQL_ELEMENT_COLUMN && index-- == 0)
            put_other_terms(arena, column, &listed, &out);
    }
    return parse_again(arena, &out, definition, err);
}

/* Corrects all CHECKs. A column that has lost a shared one gets its own in the next pass. */
static int correct_checks(struct base_arena *arena, const struct model_table *table,
                          struct sql_definition *definition, struct base_err *err)
{
    struct base_slice before = {0};
    for (int pass = 0; pass < definition->column_count && !definition->removed_constraint &&
                       !base_slice_equal(before, definition->arguments);
         pass++) {
        before = definition->arguments;
        for (int i = 0; i < definition->column_count; i++)
            BASE_TRY(correct_check(arena, table, definition, i, err));
    }
    return BASE_OK;
}

int sql_definition_complete(struct base_arena *arena, const struct model_schema *schema,
                            const struct model_table *table, struct sql_definition *definition,
                            struct base_err *err)
{
    struct base_buf added = sqli_make_buffer(arena);
    BASE_TRY(correct_columns(arena, table, definition, err));

    for (size_t i = 0; i < table->column_count; i++) {
        const struct model_column *column = &table->columns[table->columns_by_id[i]];
        if (!model_sql_is_hidden_column(column) &&
            !sql_definition_find_column(definition, column->name,
                                        sql_get_key_position(table, column)))
            put_column(schema, table, column, &added);
    }

    if (!definition->column_count) {
        base_buf_add_str(&added, ", ");
        put_primary_key(table, &added);
        BASE_TRY(parse_again(arena, &added, definition, err));
    } else {
        BASE_TRY(base_err_explain(err, base_buf_end(&added), "rewrite the definition"));
        if (added.len)
            BASE_TRY(sql_definition_add(arena, definition, base_buf_view(&added), err));
    }
    return correct_checks(arena, table, definition, err);
}

int sql_definition_spell_floats(struct base_arena *arena, const struct model_table *table,
                                struct sql_definition *definition, struct base_err *err)
{
    const struct sql_declared_column *listed = definition->declared;
    struct base_buf out = sqli_make_buffer(arena);

    for (const struct sql_element *e = definition->elements; e; e = e->next) {
        struct base_slice rest, type = {0};
        put_element(split_element(e, &rest), &out);

        if (e->kind == SQL_ELEMENT_COLUMN) {
            /* In a type that also has a FLOAT4, such as a map, FLOAT can only mean 64 bits. */
            const struct model_column *column = sql_find_listed_column(table, listed);
            struct base_slice written = listed->source_type;
            if (column && model_sql_type_has(column->type, MODEL_TYPE_FLOAT) &&
                !sql_skip_past(&written, "float4"))
                type = listed->source_type;
            listed++;
        }

        /* The tokens of the type follow the column's name. */
        for (struct base_slice last = {0}, outer = {0}; sql_next_token(&type).len;) {
            const uint8_t *from = rest.data;
            const struct base_slice token = sql_next_token(&rest);
            base_buf_add(&out, from, (size_t)(rest.data - from));
            if (sql_token_is(token, "float") && !sql_token_is(outer, "vector"))
                base_buf_add_u8(&out, '4');
            outer = last;
            last = token;
        }
        base_buf_add_slice(&out, rest);
    }
    return parse_again(arena, &out, definition, err);
}

/* Adds an option to `out`, or in CQL syntax to `maps` if it is a map. */
static void put_option(const struct model_table_option *option, union model_table_option_ref value,
                       struct base_buf *out, struct base_buf *maps)
{
    if (option->kind == MODEL_OPTION_MAP) {
        base_buf_addf(maps, "%s%s = {", maps->len ? " AND " : "", option->name);
        for (size_t i = 0; i < value.map->count; i++) {
            put_string(i ? ", " : "", value.map->items[i].key, maps);
            put_string(": ", value.map->items[i].value, maps);
        }
        base_buf_add_u8(maps, '}');
        return;
    }

    base_buf_addf(out,
                  ", %s=", strcmp(option->name, "default_time_to_live") ? option->name : "ttl");
    if (option->kind == MODEL_OPTION_TEXT)
        put_string("", *value.text, out);
    else if (option->kind == MODEL_OPTION_BOOL)
        base_buf_addf(out, "'%s'", option->on ? option->on : *value.flag ? "true" : "false");
    else if (option->kind == MODEL_OPTION_I32)
        base_buf_addf(out, "%d", (int)*value.i32);
    else
        base_buf_addf(out, "%.15g", *value.number);
}

int sql_definition_update_options(struct base_arena *arena, const struct model_table *table,
                                  struct sql_definition *definition, struct base_err *err)
{
    struct base_buf out = sqli_make_buffer(arena);
    struct base_buf maps = sqli_make_buffer(arena);

    /* The key is written again, because its order may have been a part of the option with=. */
    for (const struct sql_element *e = definition->elements; e; e = e->next) {
        struct base_slice rest, word = split_element(e, &rest);
        if (sql_token_is(word, "constraint") && sql_next_token(&rest).len)
            word = sql_next_token(&rest);

        if (e->kind == SQL_ELEMENT_CONSTRAINT && table->clustering_count &&
            sql_token_is(word, "primary")) {
            put_element(base_slice(e->text.data, (size_t)(word.data - e->text.data)), &out);
            put_primary_key(table, &out);
            base_buf_add_str(&out, definition->rejects_duplicates ? " ON CONFLICT ABORT" : "");
        } else if (e->kind != SQL_ELEMENT_OPTION) {
            put_element(e->text, &out);
        }
    }

    struct model_table_options defaults;
    model_table_options_default(&defaults);
    defaults.extensions = table->options.extensions;
    for (size_t i = 0; i < model_table_option_count; i++) {
        const struct model_table_option *option = &model_table_option_list[i];
        if (!model_table_option_equal(option, &table->options, &defaults))
            put_option(option, model_table_option_get_ref(&table->options, option), &out, &maps);
    }

    base_buf_record(&out, base_buf_end(&maps));
    if (maps.len)
        put_string(", with=", base_buf_view(&maps), &out);
    base_buf_addf(&out, "%s%s%s", definition->last_write_wins ? ", last_write_wins=1" : "",
                  definition->allows_filtering ? ", allow_filtering=1" : "",
                  definition->long_names_only ? ", short_names='no'" : "");
    return parse_again(arena, &out, definition, err);
}

int sql_definition_set_ttl(struct base_arena *arena, struct sql_definition *definition,
                           struct base_slice value, struct base_err *err)
{
    struct base_buf out = sqli_make_buffer(arena);
    struct base_slice rest;
    for (const struct sql_element *e = definition->elements; e; e = e->next)
        if (e->kind != SQL_ELEMENT_OPTION ||
            !sql_is_one_of(split_element(e, &rest), "ttl default_time_to_live"))
            put_element(e->text, &out);

    base_buf_addf(&out, ", ttl=%.*s", BASE_SLICE_ARG(value));
    return parse_again(arena, &out, definition, err);
}

/* Other forms. */

void sql_definition_put_arguments(const struct sql_definition *stored,
                                  const struct sql_definition *own, struct base_buf *out)
{
    for (const struct sql_element *e = stored->elements; e; e = e->next)
        if (e->kind != SQL_ELEMENT_OPTION || is_with_option(e))
            put_element(e->text, out);

    for (const struct sql_element *e = own->elements; e; e = e->next)
        if (e->kind == SQL_ELEMENT_OPTION && !is_with_option(e))
            put_element(e->text, out);
}

struct sql_hash sql_definition_hash(const struct sql_definition *definition)
{
    uint64_t sum = 0;
    for (const struct sql_element *e = definition->elements; e; e = e->next) {
        uint64_t hash = 0;
        for (size_t i = 0; e->is_stored && i < e->text.len; i++) {
            const uint8_t c = e->text.data[i], folded = base_to_lower(c);
            if (!strchr(" \"`[]", c))
                hash = base_checksum_seeded(&folded, 1, hash);
        }
        sum += hash;
    }

    struct sql_hash result;
    snprintf(result.text, sizeof result.text, "%016llx", (unsigned long long)sum);
    return result;
}
