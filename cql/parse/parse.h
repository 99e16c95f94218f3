/* Parser internals, for use within cql/ only: tokens, the parser's entry point, syntax tree
 * constructors and helpers for analysis. */
#ifndef CQL_PARSE_PARSE_H
#define CQL_PARSE_PARSE_H

#include "cql/core/ast.h"

struct base_arena;
struct model_table;

/* Lexer. */

/* Token kinds are the CQLI_TK_* constants of the generated cql/parse/grammar.h, plus these two from
 * the lexer. */
enum { CQLI_TOKEN_END = 0, CQLI_TOKEN_BAD = -1 };

struct cqli_token {
    const uint8_t *start; /* points into the statement text */
    size_t len;
    int kind;
    const char *fault; /* for CQLI_TOKEN_BAD: the error message */
};
struct cqli_lexer {
    const uint8_t *cursor, *limit;
};
/* Returns the next token, skipping whitespace and comments. */
struct cqli_token cqli_lex(struct cqli_lexer *lexer);

/* A token stream for the grammar. It disambiguates the tokens whose kind depends on the surrounding
 * tokens (cql/parse/feed.c). */
struct cqli_token_stream {
    struct cqli_lexer lexer;
    int previous, before_previous; /* the kinds of the previous token and of the one before it */
    bool has_pending;
    struct cqli_token pending; /* a number whose sign was split off; the next call returns it */
};
/* Returns the next token after disambiguation. */
struct cqli_token cqli_token_stream_next(struct cqli_token_stream *feed);

/* A keyword. Keywords are matched case-insensitively. */
struct cqli_keyword {
    const char *word; /* upper case */
    int token;        /* its CQLI_TK_* kind */
    bool reserved;    /* usable as an identifier only when quoted */
};
/* Sets the error "Undefined column name …" and returns INVALID. */
int cqli_undefined_column_error(struct base_err *err, const struct model_table *table,
                                struct base_slice name);
/* Returns NULL if `word` is not a keyword. */
const struct cqli_keyword *cqli_keyword_find(struct base_slice word);
const char *cqli_token_name(int kind); /* Returns a token's name for error messages, or NULL. */

/* Parser. */

/* What the text contains: a statement, a list of column definitions, or table options. */
enum cqli_entry { CQLI_ENTRY_STATEMENT, CQLI_ENTRY_COLUMNS, CQLI_ENTRY_OPTIONS };

struct cqli_parse {
    struct base_arena *arena;
    struct base_slice text;
    struct cql_statement *statement; /* the statement being built; in a BATCH, the current child */
    struct cql_statement *top_level; /* the top-level statement */
    uint32_t bind_count;             /* number of bind markers so far */
    uint32_t term_depth;             /* the greatest depth of a term so far */
    bool unexpected;                 /* the grammar rejected the current token */
    struct cqli_token token;         /* the token last passed to the grammar, for error positions */
    int rc;                          /* the first error, at which parsing stops */
    struct base_err *err;
};
/* Parses p->text into p->statement. The caller sets p->arena, p->text and p->err, and points
 * p->statement at an empty statement. */
BASE_MUST int cqli_parse(struct cqli_parse *p, enum cqli_entry entry);
/* Records an error at position `at`, prefixed with "line L:C ", unless one is already recorded. */
void cqli_fail_at(struct cqli_parse *p, const uint8_t *at, int code, const char *fmt, ...)
    BASE_PRINTF(4, 5);

/* Computes the position of `at` in `text` as Cassandra does. Lines count from 1, and columns count
 * characters from 0. */
void cqli_compute_position(struct base_slice text, const uint8_t *at, unsigned *line,
                           unsigned *column);

/* Interface to the generated parser, implemented at the end of cql/parse/grammar.y. */
struct cqli_grammar;
/* Allocates a parser on the heap, or returns NULL. Release it with cqli_grammar_free(). */
struct cqli_grammar *cqli_grammar_new(struct cqli_parse *p);
void cqli_grammar_free(struct cqli_grammar *grammar); /* accepts NULL */
/* Passes one token to the parser. Errors are reported in the `rc` of its struct cqli_parse. */
void cqli_grammar_feed(struct cqli_grammar *grammar, int kind, struct cqli_token token);
/* Returns true if the next token may have this kind, not counting a keyword's fallback to an
 * identifier. The parser's state is not changed. */
bool cqli_grammar_accepts(const struct cqli_grammar *grammar, int kind);
enum { CQLI_TOKEN_KINDS_MAX = 256 };
/* Called by the grammar when p->token is a syntax error. cqli_parse() builds the message later. */
void cqli_note_unexpected_token(struct cqli_parse *p);
/* Returns true if a token of this kind can be an identifier, which includes unreserved keywords. */
bool cqli_token_is_name(int kind);

/* Constructors for the grammar's actions. If memory runs out, they set p->rc to NOMEM and return
 * NULL or an empty slice.
 *
 * cqli_identifier() returns the name in `token`, unquoted if it is quoted and otherwise in lower
 * case. */
struct base_slice cqli_identifier(struct cqli_parse *p, struct cqli_token token);
/* Creates a leaf term from `token`. A string literal is unquoted. */
struct cql_term *cqli_new_leaf_term(struct cqli_parse *p, enum cql_term_kind kind,
                                    struct cqli_token token);
/* Sets p->rc to SYNTAX if an UPDATE assigns a column or a UDT field twice, or both assigns and
 * modifies a column. */
void cqli_check_assignments(struct cqli_parse *p, const struct cql_assignment *first);
/* Creates a FLOAT term for NaN or Infinity, which `token` may spell in any case. `name` is the
 * canonical spelling with a leading '-', which is dropped if the token has no sign. */
struct cql_term *cqli_new_special_float(struct cqli_parse *p, const char *name,
                                        struct cqli_token token);
void *cqli_zalloc(struct cqli_parse *p, size_t size);
/* A list of terms under construction, passed by value. `depth` is the greatest nesting depth among
 * them. */
struct cqli_terms {
    struct cql_term *head, *tail;
    uint32_t count, depth;
};
/* Appends `term` to the list. Does nothing if `term` is NULL. */
void cqli_terms_add(struct cqli_terms *list, struct cql_term *term);
/* Creates a term with the given children and the source text [start, end). Fails with LIMIT if it
 * would be deeper than CQL_TERM_DEPTH_MAX. */
struct cql_term *cqli_new_compound_term(struct cqli_parse *p, enum cql_term_kind kind,
                                        struct cqli_terms items, const uint8_t *start,
                                        const uint8_t *end);
struct cql_term *cqli_new_binary_term(struct cqli_parse *p, char op, struct cql_term *left,
                                      struct cql_term *right);
struct cql_term *cqli_new_column_term(struct cqli_parse *p, struct cqli_token name);
/* Creates the term of.name, which selects a UDT field. */
struct cql_term *cqli_new_field_term(struct cqli_parse *p, struct cql_term *of,
                                     struct cqli_token name);
/* Creates the term of[at], or a slice of `of` if `slice` is set, in which case `at` holds two
 * bounds. */
struct cql_term *cqli_new_element_term(struct cqli_parse *p, struct cql_term *of,
                                       struct cqli_terms at, bool slice, const uint8_t *end);
/* Creates the term for {k: v, …}, which is a UDT literal if the keys are identifiers and otherwise
 * a map. */
struct cql_term *cqli_new_map_or_udt_term(struct cqli_parse *p, struct cqli_terms entries,
                                          const uint8_t *start, const uint8_t *end);
/* Creates the function call path(args), where `path` is a name or keyspace.name. */
struct cql_term *cqli_new_call_term(struct cqli_parse *p, const struct cql_term *path,
                                    struct cqli_terms args, const uint8_t *end);
/* Creates a bind marker with the next marker number. `name` is empty for '?'. */
struct cql_term *cqli_new_bind_marker(struct cqli_parse *p, const uint8_t *start,
                                      struct base_slice name, const uint8_t *end);
/* Creates the term "(type) term". `hint` is the HINT token, including its parentheses. */
struct cql_term *cqli_new_type_hint(struct cqli_parse *p, struct cqli_token hint,
                                    struct cql_term *term);
/* Creates a relation of a WHERE or IF clause. `left` is the form of its left-hand side. */
struct cql_relation *cqli_new_relation(struct cqli_parse *p, enum cql_relation_left left,
                                       struct cql_name_item *columns, enum cql_operator op,
                                       const struct cql_term *value);
/* Returns the list of the two relations "columns >= lo" and "columns <= hi". */
struct cql_relation *cqli_new_between(struct cqli_parse *p, enum cql_relation_left left,
                                      struct cql_name_item *columns, const struct cql_term *lo,
                                      const struct cql_term *hi);
struct cql_name_item *cqli_new_name_item(struct cqli_parse *p, struct base_slice name);
/* Returns the text of the type in [start, end) with comments removed. */
struct base_slice cqli_type_text(struct cqli_parse *p, const uint8_t *start, const uint8_t *end);

#endif
