/* The state of the definition parser, and what the files of this directory share.
 *
 * The parser keeps its first error. After an error it behaves as if the text had ended, and all
 * output is discarded, so a rule needs no checks between its steps. */
#ifndef VTAB_DEFINITION_PARSER_H
#define VTAB_DEFINITION_PARSER_H

#include "vtab/definition/definition.h"
#include "vtab/sqlite/token.h"

#define VTABI_TEXT_MAX ((size_t)1 << 30) /* SQLite's limit on a statement is below this */

/* A column that the PRIMARY KEY clause names. */
struct vtabi_key_part {
    struct base_slice name;
    bool descending;
};

/* A CHECK that has yet to be translated. */
struct vtabi_check_clause {
    struct base_slice expression, label; /* without the parentheses */
};

struct vtabi_parser {
    struct base_arena *arena;
    struct base_err *err;
    int rc;                            /* the first error */
    struct base_slice token, rest;     /* the current token, empty at the end, and what follows */
    const struct model_schema *schema; /* supplies user-defined types; may be NULL */
    struct base_slice keyspace;        /* in which they are looked up */
    /* For vtabi_definition_fit_times(): the existing table, or NULL, and the columns that the same
     * text has yielded without it. */
    const struct model_table *existing;
    const struct vtabi_declared_column *unfitted;
    struct vtabi_definition *out;
    size_t column_cap;
    struct base_buf columns, options; /* CQL text, in the arena */
    struct base_slice with;           /* the option with= */
    struct base_buf option_names;     /* of the options so far, each between two spaces */
    struct vtabi_key_part *key;
    size_t key_count, key_cap;
    size_t partition_key_count; /* the first parts of `key` */
    struct vtabi_check_clause *checks;
    size_t check_count, check_cap;
    bool has_counters;
};

/* parser.c. */

void vtabi_parser_init(struct vtabi_parser *p, struct base_arena *arena, struct base_slice text,
                       struct vtabi_definition *out, struct base_err *err);
/* Records an error, unless there is one already. */
void vtabi_parser_fail(struct vtabi_parser *p, int code, const char *format, ...) BASE_PRINTF(3, 4);
/* Records a syntax error at the current token. `expected` describes what would be valid. */
void vtabi_parser_fail_syntax(struct vtabi_parser *p, const char *expected);
/* Sets vtabi_definition.ignored_text_error, unless it is set already. Parsing continues. */
void vtabi_parser_note_ignored(struct vtabi_parser *p, const char *format, ...) BASE_PRINTF(2, 3);
/* Records `rc` if it is an error. Returns true if the parser has no error. */
bool vtabi_parser_check(struct vtabi_parser *p, int rc);
/* Returns the current token and advances to the next. */
struct base_slice vtabi_parser_take(struct vtabi_parser *p);
/* Returns the token that is `distance` tokens after the current one. */
struct base_slice vtabi_parser_peek(const struct vtabi_parser *p, int distance);
/* These match a phrase, which is a list of tokens such as "primary key (", ignoring case. The first
 * only tests for it, the second also advances past it, and the third fails if it is absent. */
bool vtabi_parser_is_at(const struct vtabi_parser *p, const char *phrase);
bool vtabi_parser_accept(struct vtabi_parser *p, const char *phrase);
void vtabi_parser_expect(struct vtabi_parser *p, const char *phrase);
/* Returns true at the comma that ends an argument, and at the end of the text. */
bool vtabi_parser_is_at_end(const struct vtabi_parser *p);
/* Takes a word or a number, with its sign, fraction and exponent, as one piece of text. */
struct base_slice vtabi_parser_take_number(struct vtabi_parser *p);
/* Returns a NUL-terminated copy of a token in the arena, without its quotes and with doubled quotes
 * unescaped. If `fold` is set, an unquoted word is converted to lower case. */
struct base_slice vtabi_parser_unquote(struct vtabi_parser *p, struct base_slice token, bool fold);
/* Appends the tokens that `p` has taken since it was in the state `start`. Each gap between them
 * becomes one space. */
void vtabi_parser_put_tokens(struct vtabi_parser *p, struct vtabi_parser start,
                             struct base_buf *out);
/* Takes an expression in parentheses, and returns it with them, as vtabi_parser_put_tokens()
 * spells it. */
struct base_slice vtabi_parser_take_expression(struct vtabi_parser *p);
/* Appends formatted text to a buffer. */
#define VTABI_PARSER_PRINT(p, buf, ...) vtabi_parser_check(p, base_buf_printf(buf, __VA_ARGS__))

/* options.c. */

/* Parses name=value. */
void vtabi_parse_option(struct vtabi_parser *p);
/* Records that the definition sets an option, and notes a repetition as ignored text. */
void vtabi_note_option(struct vtabi_parser *p, struct base_slice name);

/* columns.c. */

/* Parses a column or a table constraint. */
void vtabi_parse_table_element(struct vtabi_parser *p);
/* Translates the primary key. Call it after the last argument. */
void vtabi_finish_primary_key(struct vtabi_parser *p);
/* Returns the column with this name, ignoring case as SQLite does, or NULL. */
struct vtabi_declared_column *vtabi_parser_find_column(const struct vtabi_parser *p,
                                                       struct base_slice name);

/* checks.c. */

/* Parses CHECK (expression). `name` is the token after CONSTRAINT, or is empty. */
void vtabi_parse_check(struct vtabi_parser *p, struct base_slice name);
/* Adds the checks to their columns, or sets p->out->removed_constraint. Call it just before
 * vtabi_finish_primary_key(). */
void vtabi_finish_checks(struct vtabi_parser *p);

/* types.c: parses a column's type, appends it to p->columns and sets the column's SQL type and
 * collation. Returns the CQL type, or the SQL type of a time with microseconds (model/sql/time.h),
 * or NULL if it is invalid or involves a user-defined type. */
const struct model_type *vtabi_parse_type(struct vtabi_parser *p,
                                          struct vtabi_declared_column *column);

/* defaults.c: parses what follows DEFAULT, and checks that it is a value of `type`, unless that is
 * NULL. */
void vtabi_parse_default(struct vtabi_parser *p, struct vtabi_declared_column *column,
                         const struct model_type *type);
/* Parses a literal. Returns false if the text is anything else. */
bool vtabi_parse_constant(struct vtabi_parser *p, struct model_sql_value *out);

#endif
