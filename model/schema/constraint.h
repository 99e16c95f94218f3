/* Column constraints, for both CQL and SQL (docs/design/schema.md).
 *
 * The constraint of a column is a conjunction of terms, encoded in model_column.check
 * (docs/formats/catalog.md). A snapshot holds it in compiled form. Every term can be written in
 * CQL, and means the same for a value from either language.
 *
 * The rule for NULL belongs to the language of the write. In SQL, NULL violates only NOT NULL. In
 * CQL, an assigned null violates every term. Only the writes of clients are checked, so stored rows
 * may violate a constraint. All functions are thread-safe. */
#ifndef MODEL_SCHEMA_CONSTRAINT_H
#define MODEL_SCHEMA_CONSTRAINT_H

#include "model/schema/table.h"

#define MODEL_CHECK_TERMS_MAX 64         /* for one column */
#define MODEL_CHECK_LITERAL_LEN_MAX 4096 /* bytes */

/* What a term tests. The values of this enum and the next are stored. */
enum model_check_subject {
    MODEL_CHECK_VALUE,        /* a number, date, time or timestamp */
    MODEL_CHECK_LENGTH,       /* UTF-16 units of text, or bytes of a blob */
    MODEL_CHECK_OCTET_LENGTH, /* bytes of text or of a blob */
    MODEL_CHECK_CHAR_LENGTH,  /* SQLite's length(): characters before any NUL, or bytes of a blob */
    MODEL_CHECK_REGEXP,       /* the pattern matches the whole text (EQ), or does not (NE) */
    MODEL_CHECK_REGEXP_FIND,  /* SQLite's REGEXP: likewise for any part of the text */
    MODEL_CHECK_JSON,     /* the text is one JSON document; has the operator EQ and no literal */
    MODEL_CHECK_NOT_NULL, /* has the operator EQ and no literal */
    MODEL_CHECK_SUBJECT_COUNT
};
enum model_check_op {
    MODEL_CHECK_EQ,
    MODEL_CHECK_NE,
    MODEL_CHECK_LT,
    MODEL_CHECK_LE,
    MODEL_CHECK_GT,
    MODEL_CHECK_GE,
    MODEL_CHECK_OP_COUNT
};
/* The CQL spellings, such as "LENGTH" and "<=". The name of MODEL_CHECK_VALUE is empty. */
extern const char *const model_check_subject_names[MODEL_CHECK_SUBJECT_COUNT];
extern const char *const model_check_op_names[MODEL_CHECK_OP_COUNT];

struct model_check_term {
    enum model_check_subject subject;
    enum model_check_op op;
    /* The operand as CQL text without quotes: a value of the column's type that
     * model_scalar_from_text() accepts, an int for a length, or a pattern. */
    struct base_slice literal;
};

/* Returns whether a term with this subject has an operator and a literal. */
static inline bool model_check_has_operand(enum model_check_subject subject)
{
    return subject != MODEL_CHECK_JSON && subject != MODEL_CHECK_NOT_NULL;
}

static inline bool model_check_term_equal(const struct model_check_term *a,
                                          const struct model_check_term *b)
{
    return a->subject == b->subject && a->op == b->op && base_slice_equal(a->literal, b->literal);
}

/* Appends a term to an encoded constraint. Returns NOMEM or LIMIT on failure. */
BASE_MUST int model_check_put_term(const struct model_check_term *term, struct base_buf *out);
/* Reads the next term, which borrows from the input. Returns false at the end, or if the term is
 * malformed. */
bool model_check_get_term(struct base_reader *in, struct model_check_term *term);
/* Validates column->check for a new definition. Returns INVALID if a term does not suit the column,
 * a literal is invalid, or two terms repeat a bound or contradict each other; also NOMEM. */
BASE_MUST int model_check_validate(const struct model_column *column, struct base_err *err);
/* Sets *implies if the terms are identical, or if `a` is an equality or a bound that makes the
 * comparison `b` redundant. Returns INVALID if a comparison does not suit the column, or NOMEM. */
BASE_MUST int model_check_implies(const struct model_column *column,
                                  const struct model_check_term *a,
                                  const struct model_check_term *b, bool *implies,
                                  struct base_err *err);
/* Appends the terms of a valid column->check as CQL, such as "v > 0 AND NOT NULL". `name` is the
 * column's name with any necessary quotes. Errors are recorded in `out` (base_buf_end()). */
void model_check_print(const struct model_column *column, struct base_slice name,
                       struct base_buf *out);
/* Returns whether the column has the term NOT NULL. */
bool model_check_is_not_null(const struct model_column *column);

/* Checks a valid serialized value that is not null. `column` is one of table->columns, and `table`
 * belongs to a snapshot. CQL's "empty" value of a type other than a string violates every term.
 *
 * `*work` accumulates the cost of matching patterns, so that all values of one request share one
 * limit. It starts at zero. If `work` is NULL, the value has the limit to itself.
 *
 * Returns INVALID for a violation, LIMIT if the value is too costly to check, VERSION if this node
 * cannot compile the pattern, or NOMEM. The message names the term, but never the value, which may
 * derive from a masked one. */
BASE_MUST int model_check_value(const struct model_table *table, const struct model_column *column,
                                struct base_slice value, uint64_t *work, struct base_err *err);
/* Like model_check_value(). If it returns INVALID, *violated is the term, which borrows from
 * `column`. */
BASE_MUST int model_check_find_violation(const struct model_table *table,
                                         const struct model_column *column, struct base_slice value,
                                         uint64_t *work, struct model_check_term *violated,
                                         struct base_err *err);
/* Like model_check_value(), for each component of a row's encoded key (model/type/key.h). `ckey` is
 * empty for the static row. Also returns CORRUPT. */
BASE_MUST int model_check_key(const struct model_table *table, struct base_slice pkey,
                              struct base_slice ckey, uint64_t *work, struct base_err *err);

#endif
