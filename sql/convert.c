/* Translates definitions for `ringlet upgrade` (convert.h). The clauses that remain are copied as
 * they were written, except for the primary key, which is written anew after the others. */
#include "sql/convert.h"

#include "model/sql/column.h"
#include "model/sql/time.h"
#include "sql/parser.h"
#include "sql/times.h"

/* The first words of the clauses that may follow a column's type. */
#define COMMON_CLAUSES "not default "
#define ORDINARY_CLAUSES COMMON_CLAUSES "unique generated as "
#define PARTITIONED_CLAUSES COMMON_CLAUSES "hidden static masked distance_metric "
#define ALL_CLAUSES ORDINARY_CLAUSES PARTITIONED_CLAUSES "constraint primary check"

struct conversion {
    const struct sql_definition *definition;
    const struct model_schema *schema;
    const struct model_table *table;
    bool is_ordinary;
    struct base_buf *out;
};

/* Removes the first clause from *text, with its name if it has one. Sets *body to the part that
 * follows the name. */
static struct base_slice take_clause(struct base_slice *text, struct base_slice *body)
{
    const uint8_t *start = text->data;
    *body = *text;
    struct base_slice previous = sql_next_token(text);
    if (sql_token_is(previous, "constraint")) {
        sql_next_token(text);
        *body = *text;
        previous = sql_next_token(text);
    }

    for (struct base_slice rest = *text, token; (token = sql_next_token(&rest)).len;
         *text = rest, previous = token) {
        if (sql_is_one_of(token, ALL_CLAUSES) && !sql_is_one_of(previous, "with check default"))
            break;
        if (sql_token_is(token, "("))
            sql_skip_parenthesized(&rest);
    }
    return base_slice(start, (size_t)(text->data - start));
}

/* Returns true if the table has a CHECK as constraints of CQL. The parser decides that, in a
 * definition with only this clause. Release 0.5.0 gave none to a generated column. */
static bool is_cql_check(const struct conversion *c, struct base_slice clause)
{
    struct sql_definition trial;
    const struct sql_declared_column *columns = c->definition->declared;
    struct base_buf text = sqli_make_buffer(c->out->arena);
    for (int i = 0; i < c->definition->column_count; i++) {
        const struct model_column *stored = sql_find_listed_column(c->table, &columns[i]);
        base_buf_record(&text, model_put_quoted(&text, columns[i].name));
        base_buf_addf(&text, " %.*s, ",
                      BASE_SLICE_ARG(stored && stored->check.len ? columns[i].source_type
                                                                 : BASE_SLICE_LIT("LIST<INT>")));
    }
    base_buf_add_slice(&text, clause);

    base_buf_record(c->out, base_buf_end(&text));
    base_buf_record(
        c->out, sql_definition_parse_columns(c->out->arena, base_buf_view(&text), &trial, NULL));
    return !trial.removed_constraint;
}

/* A partitioned table converts a default such as 'true' or '2026-01-02T10:00Z' to the column's
 * type, but an ordinary one stores it as it is. Appends the clause with the converted value, or
 * returns false if the clause can stay. */
static bool put_converted_default(const struct conversion *c,
                                  const struct sql_declared_column *column)
{
    const struct model_column *stored = sql_find_listed_column(c->table, column);
    if (stored && column->default_value.kind == SQL_DEFAULT_CURRENT_DATE &&
        (stored->type->kind == MODEL_TYPE_TIMESTAMP || column->type == &model_sql_datetime_us)) {
        base_buf_add_str(c->out, " DEFAULT (datetime('now', 'start of day'))");
        return true;
    }
    if (!stored || column->default_value.kind != SQL_DEFAULT_CONSTANT ||
        column->format == SQL_FORMAT_NUMBER || column->format == SQL_FORMAT_BLOB)
        return false;

    const struct model_type *type = sql_choose_type(c->schema, c->table, stored, column);
    struct base_buf bytes = sqli_make_buffer(c->out->arena), scratch = bytes;
    struct model_sql_value value;
    if (model_sql_to_column(type, &column->default_value.constant, &bytes, NULL) != BASE_OK ||
        model_sql_from_column(type, base_buf_view(&bytes), &value, &scratch, NULL) != BASE_OK)
        return false;

    if (value.kind == MODEL_SQL_INTEGER) {
        base_buf_addf(c->out, " DEFAULT %lld", (long long)value.integer);
        return true;
    }
    if (value.kind == MODEL_SQL_REAL || value.kind == MODEL_SQL_NULL)
        return false;

    base_buf_add_str(c->out, value.kind == MODEL_SQL_BLOB ? " DEFAULT x'" : " DEFAULT '");
    for (size_t i = 0; i < value.bytes.len; i++) {
        if (value.kind == MODEL_SQL_BLOB)
            base_buf_addf(c->out, "%02x", value.bytes.data[i]);
        else
            base_buf_addf(c->out, value.bytes.data[i] == '\'' ? "'%c" : "%c", value.bytes.data[i]);
    }
    base_buf_add_str(c->out, "'");
    return true;
}

/* Appends the clauses of `text` that the new table keeps. They belong to `column`, or to the table
 * if that is NULL. */
static void put_clauses(const struct conversion *c, struct base_slice text,
                        const struct sql_declared_column *column)
{
    for (struct base_slice body; text.len;) {
        const struct base_slice clause = take_clause(&text, &body), word = sql_next_token(&body);
        bool is_kept = sql_is_one_of(word, c->is_ordinary ? ORDINARY_CLAUSES : PARTITIONED_CLAUSES);
        if (sql_token_is(word, "check") && sql_token_is(sql_next_token(&body), "("))
            is_kept = c->is_ordinary || is_cql_check(c, clause);
        else if (sql_token_is(word, "check"))
            is_kept = !c->is_ordinary;
        else if (sql_token_is(word, "default") && c->is_ordinary && column)
            is_kept = !put_converted_default(c, column);

        if (is_kept)
            base_buf_addf(c->out, "%s%.*s", column ? "" : ", ", BASE_SLICE_ARG(clause));
    }
}

/* Returns true for the key that the ORMs of release 0.5.0 gave to a table without one. */
static bool is_substitute_key(const struct conversion *c, struct base_slice name)
{
    return c->is_ordinary && sql_is_one_of(name, "ringlet_partition ringlet_order");
}

static void put_column(const struct conversion *c, const struct sql_declared_column *column,
                       struct base_slice text)
{
    const struct base_slice name = sql_next_token(&text);
    struct base_slice type = column->source_type;
    while (sql_next_token(&type).len)
        sql_next_token(&text);

    /* An ordinary column gets the type that SQLite has known, whose affinity changes no value. */
    type = column->written_type.len ? column->written_type : base_slice_str(column->sql_type);
    base_buf_add_str(c->out, c->out->len ? ", " : "");
    if (c->is_ordinary) {
        base_buf_record(c->out, model_put_quoted(c->out, sql_get_column_name(column)));
        base_buf_addf(c->out, " \"%.*s\"", BASE_SLICE_ARG(type));
    } else {
        base_buf_addf(c->out, "%.*s %.*s", BASE_SLICE_ARG(name),
                      BASE_SLICE_ARG(column->source_type));
    }

    /* The texts of some types do not compare as their values do. Without the collation, another
     * spelling of a time or a UUID would escape UNIQUE and CHECK. */
    if (c->is_ordinary && strcmp(column->collation, "BINARY") != 0 &&
        column->format != SQL_FORMAT_NUMBER)
        base_buf_addf(c->out, " COLLATE %s", column->collation);
    if (c->is_ordinary && column->key_position && !column->is_not_null)
        base_buf_add_str(c->out, " NOT NULL");
    put_clauses(c, text, column);
}

static void put_key(const struct conversion *c)
{
    const struct model_table *table = c->table;
    base_buf_add_str(c->out, c->is_ordinary ? ", PRIMARY KEY (" : ", PRIMARY KEY ((");
    for (size_t i = 0; i < table->partition_key_count + table->clustering_count; i++) {
        base_buf_add_str(c->out, i ? ", " : "");
        base_buf_record(c->out, model_put_quoted(c->out, table->columns[i].name));
        base_buf_addf(c->out, "%s%s", table->columns[i].descending ? " DESC" : "",
                      !c->is_ordinary && i + 1 == table->partition_key_count ? ")" : "");
    }
    base_buf_addf(c->out, "%s) ON CONFLICT ABORT",
                  c->definition->has_autoincrement ? " AUTOINCREMENT" : "");
}

void sql_definition_convert(const struct sql_definition *definition,
                            const struct model_schema *schema, const struct model_table *table,
                            bool is_ordinary, struct base_buf *out)
{
    const struct conversion c = {definition, schema, table, is_ordinary, out};
    const struct sql_declared_column *column = definition->declared;
    BASE_ASSERT(out->len == 0);

    /* SQLite wants all columns before the constraints. */
    for (const struct sql_element *e = definition->elements; e; e = e->next) {
        if (e->kind == SQL_ELEMENT_COLUMN && !is_substitute_key(&c, column->name))
            put_column(&c, column, e->text);
        column += e->kind == SQL_ELEMENT_COLUMN;
    }

    if (!is_substitute_key(&c, table->columns[0].name))
        put_key(&c);
    for (const struct sql_element *e = definition->elements; e; e = e->next)
        if (e->kind == SQL_ELEMENT_CONSTRAINT)
            put_clauses(&c, e->text, NULL);
        else if (e->kind == SQL_ELEMENT_OPTION && !is_ordinary)
            base_buf_addf(out, ", %.*s", BASE_SLICE_ARG(e->text));
}
