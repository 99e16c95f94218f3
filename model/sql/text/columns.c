/* Columns, constraints and the primary key.
 *
 * Every name is quoted in the CQL text, after folding if it was unquoted, so the words that only
 * CQL reserves are valid names. The primary key is translated last, because it may name columns
 * that follow it. */
#include "base/container/arena_array.h"
#include "model/schema/index_options.h"
#include "model/sql/text/parser.h"
#include "model/type/key.h"

/* The constraints that cannot be enforced. `phrase` starts a column constraint, and `table_phrase`
 * a table constraint. */
static const struct refusal {
    const char *phrase, *table_phrase, *name, *alternative;
} refusals[] = {
    {"references", "foreign key (", "a foreign key",
     "use an ordinary table, or maintain the reference in the application"},
    {"collate", NULL, "COLLATE",
     "write COLLATE in the query, store a normalized value such as lower(…), or use an ordinary "
     "table"},
};

/* Fails if one of them starts at the current token. `column` is the name of the column to which it
 * would apply, or is empty for a table constraint. */
static void refuse_constraint(struct sqli_parser *p, struct base_slice column)
{
    for (size_t i = 0; i < BASE_COUNT(refusals); i++) {
        const char *phrase = column.len ? refusals[i].phrase : refusals[i].table_phrase;
        if (phrase && sqli_parser_is_at(p, phrase))
            sqli_parser_fail(p, BASE_E_INVALID, "%s%.*s%s%s is not supported; %s",
                             column.len ? "column " : "", BASE_SLICE_ARG(column),
                             column.len ? ": " : "", refusals[i].name, refusals[i].alternative);
    }
}

/* Parses an optional conflict clause. Returns true for ON CONFLICT ABORT, and fails for others. */
static bool parse_conflict_clause(struct sqli_parser *p)
{
    if (!sqli_parser_accept(p, "on conflict"))
        return false;
    if (sqli_parser_accept(p, "abort"))
        return true;
    if (sql_is_one_of(p->token, "rollback fail ignore replace"))
        sqli_parser_fail(p, BASE_E_INVALID,
                         "ON CONFLICT %.*s is not supported in a definition, only ON CONFLICT "
                         "ABORT; write INSERT OR %.*s in the statement",
                         BASE_SLICE_ARG(p->token), BASE_SLICE_ARG(p->token));
    sqli_parser_fail_syntax(p, "ABORT");
    return false;
}

/* Skips and records a UNIQUE constraint or the expression of a generated column. Returns false if
 * neither starts at the current token. */
static bool skip_removed_constraint(struct sqli_parser *p)
{
    if (sqli_parser_accept(p, "unique")) {
        p->out->removed_constraint = "a UNIQUE constraint";
        if (sqli_parser_is_at(p, "("))
            sqli_parser_take_expression(p);
        if (sqli_parser_accept(p, "on conflict"))
            sqli_parser_take(p);
        return true;
    }

    if (!sqli_parser_accept(p, "generated always as") && !sqli_parser_accept(p, "as"))
        return false;
    p->out->removed_constraint = "a generated column";
    sqli_parser_take_expression(p);
    if (!sqli_parser_accept(p, "stored"))
        sqli_parser_accept(p, "virtual");
    return true;
}

/* Skips and records AUTOINCREMENT. Returns false if the current token is another. */
static bool skip_autoincrement(struct sqli_parser *p)
{
    if (!sqli_parser_accept(p, "autoincrement"))
        return false;
    p->out->generator_error = "a partitioned table cannot have AUTOINCREMENT; " SQL_KEY_ADVICE;
    return true;
}

/* The primary key. */

static void begin_key(struct sqli_parser *p)
{
    if (p->key_count)
        sqli_parser_fail(p, BASE_E_INVALID,
                         "the definition has more than one PRIMARY KEY; list the columns in one "
                         "clause, PRIMARY KEY (a, b)");
}

/* Adds a column to the key, and parses its optional direction. */
static void add_key_part(struct sqli_parser *p, struct base_slice name)
{
    const bool descending = !sqli_parser_accept(p, "asc") && sqli_parser_accept(p, "desc");
    if (sqli_parser_check(p, base_arena_array_reserve(p->arena, (void **)&p->key, &p->key_cap,
                                                      p->key_count + 1, sizeof *p->key)))
        p->key[p->key_count++] = (struct sqli_key_part){name, descending};
}

static void parse_key_part(struct sqli_parser *p)
{
    if (!sql_is_name(p->token))
        sqli_parser_fail_syntax(p, "the name of a key column");
    const struct base_slice name = sqli_parser_unquote(p, sqli_parser_take(p), true);
    add_key_part(p, name);
    refuse_constraint(p, name);
}

/* Parses what follows "PRIMARY KEY (". */
static void parse_key(struct sqli_parser *p)
{
    begin_key(p);
    const bool is_composite = sqli_parser_accept(p, "(");
    do
        parse_key_part(p);
    while (is_composite && sqli_parser_accept(p, ","));
    if (is_composite)
        sqli_parser_expect(p, ")");
    p->partition_key_count = p->key_count;
    while (sqli_parser_accept(p, ","))
        parse_key_part(p);
    skip_autoincrement(p);
    sqli_parser_expect(p, ")");
    p->out->rejects_duplicates = parse_conflict_clause(p);
}

struct sql_declared_column *sqli_parser_find_column(const struct sqli_parser *p,
                                                    struct base_slice name)
{
    struct sql_declared_column *found = NULL;
    BASE_HASH_FOREACH_MATCH (struct sqli_column_place, place, &p->out->by_name,
                             sqli_hash_name(name), by_name) {
        struct sql_declared_column *column = &p->out->declared[place->index];
        if (base_slice_equal(column->name, name))
            return column;
        if (base_slice_equal_nocase(column->name, name))
            found = column;
    }
    return found;
}

static void put_key_part(struct sqli_parser *p, size_t index, struct base_buf *out)
{
    const struct sql_declared_column *column = sqli_parser_find_column(p, p->key[index].name);
    sqli_parser_check(p, model_put_quoted(out, column ? column->name : p->key[index].name));
}

/* Adds CLUSTERING ORDER BY to the table's options if a clustering column is descending. */
static void put_clustering_order(struct sqli_parser *p)
{
    size_t end = p->key_count;
    while (end > p->partition_key_count && !p->key[end - 1].descending)
        end--;
    if (end == p->partition_key_count)
        return;
    SQLI_PARSER_PRINT(p, &p->options, "%sCLUSTERING ORDER BY (", p->options.len ? " AND " : "");
    for (size_t i = p->partition_key_count; i < p->key_count; i++) {
        put_key_part(p, i, &p->options);
        SQLI_PARSER_PRINT(p, &p->options, " %s%s", p->key[i].descending ? "DESC" : "ASC",
                          i + 1 < p->key_count ? ", " : ")");
    }
}

/* Refuses DECIMAL(p,s) in the partition key. CQL stores 1.5 and 1.50 in different partitions, and
 * as numbers they could neither be looked up separately nor be kept unique. */
static void check_partition_key(struct sqli_parser *p)
{
    for (size_t i = 0; p->rc == BASE_OK && i < p->partition_key_count; i++) {
        const struct sql_declared_column *column = sqli_parser_find_column(p, p->key[i].name);
        if (column && column->format == SQL_FORMAT_NUMBER && strcmp(column->sql_type, "TEXT") == 0)
            sqli_parser_fail(p, BASE_E_INVALID,
                             "partition key column %.*s cannot be %.*s, because 1.5 and 1.50 are "
                             "different partitions; declare it as INTEGER, as REAL, or as DECIMAL "
                             "without a size, which is text that keeps its scale",
                             BASE_SLICE_ARG(column->name), BASE_SLICE_ARG(column->written_type));
    }
}

void sqli_finish_primary_key(struct sqli_parser *p)
{
    check_partition_key(p);
    if (p->out->rejects_duplicates && p->has_counters)
        sqli_parser_fail(p, BASE_E_INVALID,
                         "ON CONFLICT ABORT is not supported on counter tables, where INSERT adds "
                         "to the current value; remove it");
    if (p->rc != BASE_OK)
        return;

    /* ringlet_key identifies the rows of a counter table, because it also carries their values. */
    struct sql_declared_column *only =
        p->key_count == 1 && !p->has_counters ? sqli_parser_find_column(p, p->key[0].name) : NULL;
    for (int i = 0; i < p->out->column_count; i++)
        p->out->declared[i].is_sql_key &= &p->out->declared[i] == only;

    if (p->key_count == 0)
        return;

    SQLI_PARSER_PRINT(p, &p->columns, "%sPRIMARY KEY ((", p->columns.len ? ", " : "");
    for (size_t i = 0; i < p->key_count; i++) {
        struct sql_declared_column *column = sqli_parser_find_column(p, p->key[i].name);
        if (column)
            column->key_position = i + 1;
        put_key_part(p, i, &p->columns);
        SQLI_PARSER_PRINT(p, &p->columns, "%s%s", i + 1 == p->partition_key_count ? ")" : "",
                          i + 1 < p->key_count ? ", " : ")");
    }

    put_clustering_order(p);
}

/* Columns. */

/* Returns the text of CQL's MASKED WITH DEFAULT or MASKED WITH function(…), and advances past
 * it. */
static struct base_slice parse_mask(struct sqli_parser *p)
{
    const uint8_t *from = p->token.data;
    sqli_parser_expect(p, "masked with");
    struct base_slice last = sqli_parser_take(p);
    const bool is_call =
        !sql_token_is(last, "default") || sqli_parser_is_at(p, ".") || sqli_parser_is_at(p, "(");
    for (int depth = 0; is_call && p->token.len && (depth > 0 || !sql_token_is(last, ")"));) {
        last = sqli_parser_take(p);
        depth += sql_token_is(last, "(") - sql_token_is(last, ")");
    }
    return base_slice(from, (size_t)(last.data + last.len - from));
}

/* Returns the text of a CHECK in CQL's syntax, which has no parentheses, and advances past it. */
static struct base_slice parse_cql_check(struct sqli_parser *p)
{
    const uint8_t *from = p->token.data;
    struct base_slice last = sqli_parser_take(p);
    while (!sqli_parser_is_at_end(p) && !sqli_parser_is_at(p, "primary key"))
        last = sqli_parser_take(p);
    return base_slice(from, (size_t)(last.data + last.len - from));
}

/* Parses what follows "distance_metric =", which is a name of sqlite-vec or of CQL. */
static void parse_metric(struct sqli_parser *p, struct sql_declared_column *column)
{
    const struct base_slice name = sql_strip_quotes(sqli_parser_take(p));
    column->metric = sql_token_is(name, "l2")    ? MODEL_METRIC_EUCLIDEAN
                     : sql_token_is(name, "dot") ? MODEL_METRIC_DOT_PRODUCT
                                                 : (uint8_t)model_metric_parse(name);
    if (!column->metric || !column->is_vector)
        sqli_parser_fail(p, BASE_E_INVALID, "column %.*s: distance_metric %s",
                         BASE_SLICE_ARG(column->written_name),
                         column->metric ? "requires the type FLOAT[n] or VECTOR<FLOAT, n>"
                                        : "must be cosine, l2 or dot");
}

/* Parses what follows a column's type, and appends the parts that belong to CQL. */
static void parse_column_constraints(struct sqli_parser *p, struct sql_declared_column *column,
                                     const struct model_type *type)
{
    struct base_slice mask = BASE_SLICE_LIT(""), check = BASE_SLICE_LIT(""), name = {0};
    bool is_static = false;
    unsigned default_count = 0, metric_count = 0, mask_count = 0;

    while (!sqli_parser_is_at_end(p)) {
        if (sqli_parser_accept(p, "constraint")) {
            name = sqli_parser_take(p);
            if (sqli_parser_is_at_end(p) || sql_token_is(name, "not") ||
                sql_token_is(name, "unique"))
                sqli_parser_note_ignored(
                    p, "column %.*s: CONSTRAINT requires a name and then a constraint",
                    BASE_SLICE_ARG(column->written_name));
        } else if (sqli_parser_is_at(p, "check (")) {
            sqli_parse_check(p, name);
        } else if (sqli_parser_is_at(p, "check") && !check.len) {
            check = parse_cql_check(p);
        } else if (sqli_parser_accept(p, "primary key")) {
            begin_key(p);
            add_key_part(p, column->name);
            p->partition_key_count = 1;
            p->out->rejects_duplicates = parse_conflict_clause(p);
        } else if (sqli_parser_accept(p, "not null")) {
            column->is_not_null = true;
            parse_conflict_clause(p);
        } else if (sqli_parser_accept(p, "default")) {
            sqli_parse_default(p, column, type);
            default_count++;
        } else if (sqli_parser_accept(p, "distance_metric =")) {
            parse_metric(p, column);
            metric_count++;
        } else if (sqli_parser_accept(p, "hidden")) {
            column->is_hidden = true;
        } else if (sqli_parser_accept(p, "static")) {
            is_static = true;
        } else if (sqli_parser_is_at(p, "masked")) {
            mask = parse_mask(p);
            mask_count++;
        } else if (!sqli_parser_accept(p, "null") && !skip_removed_constraint(p) &&
                   !skip_autoincrement(p)) {
            refuse_constraint(p, column->written_name);
            sqli_parser_fail_syntax(p, "PRIMARY KEY, NOT NULL, CHECK, DEFAULT, STATIC or a comma");
        }
    }

    if (default_count > 1 || metric_count > 1 || mask_count > 1)
        sqli_parser_note_ignored(p, "column %.*s specifies %s more than once; remove one",
                                 BASE_SLICE_ARG(column->written_name),
                                 default_count > 1 ? "DEFAULT"
                                 : mask_count > 1  ? "MASKED"
                                                   : "distance_metric");

    SQLI_PARSER_PRINT(p, &p->columns, "%s %.*s", is_static ? " STATIC" : "", BASE_SLICE_ARG(mask));
    if ((column->has_check = check.len > 0))
        SQLI_PARSER_PRINT(p, &p->columns, " %.*s", BASE_SLICE_ARG(check));
    column->cql_check = check;
    column->type = type;
    column->cql_end = p->columns.len;
}

static int append_column(struct sqli_parser *p, const struct sql_declared_column *column)
{
    struct sql_definition *out = p->out;
    struct sqli_column_place *place = base_arena_alloc(p->arena, sizeof *place);
    if (!place)
        return BASE_E_NOMEM;
    BASE_TRY(base_arena_array_reserve(p->arena, (void **)&out->declared, &p->column_cap,
                                      (size_t)out->column_count + 1, sizeof *column));

    place->index = out->column_count++;
    out->declared[place->index] = *column;
    out->by_name.arena = p->arena;
    base_hash_insert(&out->by_name, &place->by_name, sqli_hash_name(column->name));
    return BASE_OK;
}

static void parse_column(struct sqli_parser *p)
{
    struct sql_definition *out = p->out;

    if (!sql_is_name(p->token))
        sqli_parser_fail_syntax(p, "a column, an option or PRIMARY KEY");
    if (out->column_count == MODEL_COLUMNS_MAX)
        sqli_parser_fail(p, BASE_E_LIMIT, "a table can have at most %d columns", MODEL_COLUMNS_MAX);

    const struct base_slice name = sqli_parser_take(p);
    struct sql_declared_column column = {.name = sqli_parser_unquote(p, name, true),
                                         .written_name = sqli_parser_unquote(p, name, false)};
    if (skip_removed_constraint(p)) /* adding the missing type would not help */
        sqli_parser_fail(p, BASE_E_INVALID, SQL_CONSTRAINT_REFUSAL, p->out->removed_constraint);
    if (!sql_is_name(p->token) || sqli_parser_is_at(p, "primary key") ||
        sqli_parser_is_at(p, "not null") || sqli_parser_is_at(p, "check ("))
        sqli_parser_fail(p, BASE_E_SYNTAX,
                         "column %.*s requires a type, such as TEXT, INTEGER, REAL or BLOB",
                         BASE_SLICE_ARG(column.written_name));

    const struct sql_declared_column *twin = sqli_parser_find_column(p, column.name);
    if (twin && !base_slice_equal(twin->name, column.name)) /* CQL would accept both */
        sqli_parser_fail(p, BASE_E_INVALID, "duplicate column name: %.*s",
                         BASE_SLICE_ARG(column.written_name));

    SQLI_PARSER_PRINT(p, &p->columns, "%s", p->columns.len ? ", " : "");
    sqli_parser_check(p, model_put_quoted(&p->columns, column.name));
    SQLI_PARSER_PRINT(p, &p->columns, " ");

    const struct sqli_parser start = *p;
    const struct model_type *type = sqli_parse_type(p, &column);
    if (base_slice_equal(p->token, BASE_SLICE_LIT("[]")))
        sqli_parser_fail(p, BASE_E_SYNTAX,
                         "column %.*s: declare an array as a list, such as LIST<TEXT>",
                         BASE_SLICE_ARG(column.written_name));

    struct base_buf source = sqli_make_buffer(p->arena);
    sqli_parser_put_tokens(p, start, &source);
    column.source_type = base_buf_view(&source);
    column.is_integer = type && sql_token_is(column.source_type, "integer");
    p->has_counters |= type && type->kind == MODEL_TYPE_COUNTER;
    column.is_sql_key = type && sql_can_identify_row(type); /* until the key is known */

    parse_column_constraints(p, &column, type);
    if (p->rc == BASE_OK)
        sqli_parser_check(p, append_column(p, &column));
}

/* Advances past "CONSTRAINT name" if a table constraint follows, and returns the name. Otherwise
 * these words are a column named constraint and its type, and the result is empty. */
static struct base_slice parse_constraint_name(struct sqli_parser *p)
{
    struct sqli_parser ahead = *p;
    if (!sqli_parser_accept(&ahead, "constraint"))
        return BASE_SLICE_LIT("");
    const struct base_slice name = sqli_parser_take(&ahead);
    bool is_constraint = sqli_parser_is_at(&ahead, "primary key (") ||
                         sqli_parser_is_at(&ahead, "check (") ||
                         sqli_parser_is_at(&ahead, "unique (");
    for (size_t i = 0; i < BASE_COUNT(refusals); i++)
        is_constraint |=
            refusals[i].table_phrase && sqli_parser_is_at(&ahead, refusals[i].table_phrase);
    if (is_constraint)
        *p = ahead;
    return is_constraint ? name : BASE_SLICE_LIT("");
}

void sqli_parse_table_element(struct sqli_parser *p)
{
    const struct base_slice name = parse_constraint_name(p);
    refuse_constraint(p, BASE_SLICE_LIT(""));
    if (sqli_parser_accept(p, "primary key")) {
        sqli_parser_expect(p, "(");
        parse_key(p);
    } else if (sqli_parser_is_at(p, "check (")) {
        sqli_parse_check(p, name);
    } else if (sqli_parser_is_at(p, "unique (")) {
        skip_removed_constraint(p);
    } else {
        parse_column(p);
    }
}
