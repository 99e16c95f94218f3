/* The state of the definition parser, and what the files of this directory share.
 *
 * The parser keeps its first error. After an error it behaves as if the text had ended, and all
 * output is discarded, so a rule needs no checks between its steps. */
#ifndef MODEL_SQL_TEXT_PARSER_H
#define MODEL_SQL_TEXT_PARSER_H

#include "model/sql/text/definition.h"
#include "model/sql/text/token.h"

#define SQLI_TEXT_MAX ((size_t)1 << 30) /* SQLite's limit on a statement is below this */

/* Returns an empty buffer in `arena` for a part of a definition. */
static inline struct base_buf sqli_make_buffer(struct base_arena *arena)
{
    return (struct base_buf){.arena = arena, .len_max = SQLI_TEXT_MAX};
}

/* A column that the PRIMARY KEY clause names. */
struct sqli_key_part {
    struct base_slice name;
    bool descending;
};

/* An entry of sql_definition.by_name, under the sqli_hash_name() of a column. */
struct sqli_column_place {
    struct base_hash_entry by_name;
    int index; /* in sql_definition.declared */
};

/* Returns a hash that ignores case. */
static inline uint64_t sqli_hash_name(struct base_slice name)
{
    uint64_t hash = 0;
    for (size_t i = 0; i < name.len; i++)
        hash = hash * 131 + base_to_lower(name.data[i]);
    return hash;
}

/* A CHECK that has yet to be translated. */
struct sqli_check_clause {
    struct base_slice expression, label; /* without the parentheses */
};

struct sqli_parser {
    struct base_arena *arena;
    struct base_err *err;
    int rc;                            /* the first error */
    struct base_slice token, rest;     /* the current token, empty at the end, and what follows */
    const struct model_schema *schema; /* supplies user-defined types; may be NULL */
    struct base_slice keyspace;        /* in which they are looked up */
    /* For sql_definition_fit_times(): the existing table, or NULL, and the columns that the same
     * text has yielded without it. */
    const struct model_table *existing;
    const struct sql_declared_column *unfitted;
    struct sql_definition *out;
    size_t column_cap;
    struct base_buf columns, options; /* CQL text, in the arena */
    struct base_slice with;           /* the option with= */
    struct base_buf option_names;     /* of the options so far, each between two spaces */
    struct sqli_key_part *key;
    size_t key_count, key_cap;
    size_t partition_key_count; /* the first parts of `key` */
    struct sqli_check_clause *checks;
    size_t check_count, check_cap;
    bool has_counters;
};

/* parser.c. */

void sqli_parser_init(struct sqli_parser *p, struct base_arena *arena, struct base_slice text,
                      struct sql_definition *out, struct base_err *err);
/* Records an error, unless there is one already. */
void sqli_parser_fail(struct sqli_parser *p, int code, const char *format, ...) BASE_PRINTF(3, 4);
/* Records a syntax error at the current token. `expected` describes what would be valid. */
void sqli_parser_fail_syntax(struct sqli_parser *p, const char *expected);
/* Sets sql_definition.ignored_text_error, unless it is set already. Parsing continues. */
void sqli_parser_note_ignored(struct sqli_parser *p, const char *format, ...) BASE_PRINTF(2, 3);
/* Records `rc` if it is an error. Returns true if the parser has no error. */
bool sqli_parser_check(struct sqli_parser *p, int rc);
/* Returns the current token and advances to the next. */
struct base_slice sqli_parser_take(struct sqli_parser *p);
/* Returns the token that is `distance` tokens after the current one. */
struct base_slice sqli_parser_peek(const struct sqli_parser *p, int distance);
/* These match a phrase, which is a list of tokens such as "primary key (", ignoring case. The first
 * only tests for it, the second also advances past it, and the third fails if it is absent. */
bool sqli_parser_is_at(const struct sqli_parser *p, const char *phrase);
bool sqli_parser_accept(struct sqli_parser *p, const char *phrase);
void sqli_parser_expect(struct sqli_parser *p, const char *phrase);
/* Returns true at the comma that ends an argument, and at the end of the text. */
bool sqli_parser_is_at_end(const struct sqli_parser *p);
/* Takes a word or a number, with its sign, fraction and exponent, as one piece of text. */
struct base_slice sqli_parser_take_number(struct sqli_parser *p);
/* Returns a NUL-terminated copy of a token in the arena, without its quotes and with doubled quotes
 * unescaped. If `fold` is set, an unquoted word is converted to lower case. */
struct base_slice sqli_parser_unquote(struct sqli_parser *p, struct base_slice token, bool fold);
/* Appends the tokens that `p` has taken since it was in the state `start`. Each gap between them
 * becomes one space. */
void sqli_parser_put_tokens(struct sqli_parser *p, struct sqli_parser start, struct base_buf *out);
/* Takes an expression in parentheses, and returns it with them, as sqli_parser_put_tokens()
 * spells it. */
struct base_slice sqli_parser_take_expression(struct sqli_parser *p);
/* Appends formatted text to a buffer. */
#define SQLI_PARSER_PRINT(p, buf, ...) sqli_parser_check(p, base_buf_printf(buf, __VA_ARGS__))

/* options.c. */

/* Parses name=value. */
void sqli_parse_option(struct sqli_parser *p);
/* Records that the definition sets an option, and notes a repetition as ignored text. */
void sqli_note_option(struct sqli_parser *p, struct base_slice name);

/* columns.c. */

/* Parses a column or a table constraint. */
void sqli_parse_table_element(struct sqli_parser *p);
/* Translates the primary key. Call it after the last argument. */
void sqli_finish_primary_key(struct sqli_parser *p);
/* Returns the column with this name, ignoring case as SQLite does, or NULL. */
struct sql_declared_column *sqli_parser_find_column(const struct sqli_parser *p,
                                                    struct base_slice name);

/* checks.c. */

/* Parses CHECK (expression). `name` is the token after CONSTRAINT, or is empty. */
void sqli_parse_check(struct sqli_parser *p, struct base_slice name);
/* Adds the checks to their columns, or sets p->out->removed_constraint. Call it just before
 * sqli_finish_primary_key(). */
void sqli_finish_checks(struct sqli_parser *p);

/* types.c: parses a column's type, appends it to p->columns and sets the column's SQL type and
 * collation. Returns the CQL type, or the SQL type of a time with microseconds (model/sql/time.h),
 * or NULL if it is invalid or involves a user-defined type. */
const struct model_type *sqli_parse_type(struct sqli_parser *p, struct sql_declared_column *column);

/* defaults.c: parses what follows DEFAULT, and checks that it is a value of `type`, unless that is
 * NULL. */
void sqli_parse_default(struct sqli_parser *p, struct sql_declared_column *column,
                        const struct model_type *type);
/* Parses a literal. Returns false if the text is anything else. */
bool sqli_parse_constant(struct sqli_parser *p, struct model_sql_value *out);

#endif
