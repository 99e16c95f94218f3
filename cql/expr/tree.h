/* The prepared expression tree, type matching and function descriptors. Shared only by cql/expr and
 * cql/function.
 *
 * 1. A prepared tree is immutable and lives in its statement's arena. Several executions may
 *    evaluate it concurrently.
 * 2. Every node has a type. The bytes that a node yields are valid for that type, and sets and maps
 *    are sorted.
 * 3. Only a bind marker at the root yields UNSET. */
#ifndef CQL_EXPR_TREE_H
#define CQL_EXPR_TREE_H

#include "base/container/hash_table.h"
#include "cql/core/execution.h"
#include "model/type/type.h"

struct cqli_eval;
struct cqli_expr;
struct cqli_prepare;

#define CQLI_FUNCTION_ARGS_MAX 4

enum cqli_function_flag {
    /* Accepts nulls. Without this flag, a missing argument (see cqli_value_is_missing()) makes the
     * result null. */
    CQLI_FN_ACCEPTS_NULLS = 1,
    CQLI_FN_IMPURE = 2,              /* nondeterministic, or depends on more than its arguments */
    CQLI_FN_AGGREGATE = 4,           /* computed over a group of rows (cql/function/aggregate.c) */
    CQLI_FN_LEGACY_NAME = 8,         /* also callable without underscores, as in Cassandra 4 */
    CQLI_FN_TYPE_FROM_RECEIVER = 16, /* takes its result type from its receiver */
};
/* Computes a function's result. *out is null on entry. */
typedef int cqli_function_run_fn(const struct cqli_expr *call, const struct cql_value *args,
                                 struct cqli_eval *eval, struct cql_value *out);

struct cqli_function {
    const char *name; /* such as "to_date"; messages prefix it with "system." */
    unsigned flags;
    cqli_function_run_fn *run; /* NULL for aggregates */
    enum model_type_kind result;
    uint32_t arg_count;
    enum model_type_kind args[CQLI_FUNCTION_ARGS_MAX];
    int op; /* selects the operation when several functions share `run` */
};

enum cqli_expr_kind {
    CQLI_EXPR_CONSTANT, /* the constant `value` */
    CQLI_EXPR_BIND,     /* the bind marker `number` */
    CQLI_EXPR_COLUMN,   /* the value of `column` */
    /* a list, set, map, tuple, UDT or vector of `items`; a NULL item is a null */
    CQLI_EXPR_COLLECTION,
    CQLI_EXPR_CALL,          /* `function` applied to `items` */
    CQLI_EXPR_AGGREGATE,     /* `function` applied to `items` over a group of rows */
    CQLI_EXPR_CELL_FUNCTION, /* a function of a column's cells, which evaluates `items` itself */
    CQLI_EXPR_REINTERPRET,   /* the bytes of items[0], reinterpreted as another type */
    CQLI_EXPR_FIELD,         /* field `number` of items[0] */
    CQLI_EXPR_ELEMENT,       /* items[0][items[1]] */
    CQLI_EXPR_SLICE,         /* items[0][items[1] .. items[2]]; a bound may be NULL */
};
struct cqli_function;
struct cqli_expr {
    enum cqli_expr_kind kind;
    const struct model_type *type;
    bool is_constant;   /* `kind` is CQLI_EXPR_CONSTANT */
    bool has_aggregate; /* the node is or contains an aggregate */
    /* The subtree has no column, bind marker or aggregate. If it is also pure, it is folded into a
     * constant. */
    bool has_no_inputs;
    bool pure; /* deterministic for a given row and bound values: no now() or uuid() */
    struct cql_value value;
    uint32_t number;
    const struct model_column *column;
    const struct cqli_function *function;
    const struct cqli_expr **items;
    uint32_t item_count;
};

/* The target of a term, such as a column or a function argument. `name` is used in error messages
 * and for anonymous bind markers. */
struct cqli_receiver {
    struct base_slice name;
    const struct model_type *type;
};
/* An entry of a scope's cache of prepared terms. Each tree has one scope, so a call is prepared
 * only once however often its type is needed. */
struct cqli_memo {
    struct base_hash_entry in_table; /* its hash is the address of the term */
    const struct cqli_expr *expr;
};
/* The context in which one expression tree is prepared. */
struct cqli_scope {
    struct cqli_prepare *prepare;
    bool selection;              /* in a selector, where columns and aggregates are allowed */
    struct base_hash_table memo; /* of struct cqli_memo, in the arena of `prepare` */
};

/* Type matching and literals (type.c). */

enum cqli_match { CQLI_MATCH_NONE, CQLI_MATCH_WEAK, CQLI_MATCH_EXACT }; /* from worst to best */

/* Returns true if the types are equal apart from `frozen`, which does not affect values. */
bool cqli_type_same(const struct model_type *a, const struct model_type *b);
/* Returns how well a value of type `from` can be used as type `to` without converting its bytes. */
enum cqli_match cqli_type_match(const struct model_type *to, const struct model_type *from);

bool cqli_term_is_literal(
    const struct cql_term *term); /* true for scalar literals (STRING to BLOB) */
/* Returns the type of a literal when no receiver determines it, or NULL if `term` is not a scalar
 * literal. */
const struct model_type *cqli_literal_preferred_type(const struct cql_term *term);
/* Returns EXACT if `type` is the literal's preferred type, WEAK if the type accepts this kind of
 * literal, and NOT otherwise. */
enum cqli_match cqli_literal_match(const struct cql_term *term, const struct model_type *type);
/* Converts a literal to a value of the receiver's type, allocated in the arena. Returns INVALID if
 * the type does not accept it, or SYNTAX if a floating-point literal for a non-decimal receiver
 * overflows a double. */
BASE_MUST int cqli_literal_prepare(struct cqli_prepare *p, const struct cql_term *term,
                                   const struct cqli_receiver *receiver, struct cql_value *out);

/* Preparation (expr.c, term.c, collection.c, name.c). */

/* Allocates a zeroed node with `item_count` item slots in the arena. Returns NULL if allocation
 * fails. */
struct cqli_expr *cqli_expr_new(struct cqli_prepare *p, enum cqli_expr_kind kind,
                                const struct model_type *type, uint32_t item_count);
/* Completes a node by deriving its flags from its items. A pure expression of constants is
 * evaluated now, and *out is set to the resulting constant instead of `expr`. */
BASE_MUST int cqli_expr_finish(struct cqli_prepare *p, struct cqli_expr *expr,
                               const struct cqli_expr **out);

/* Sets *out to the type that a term has regardless of its receiver, or to NULL if the type depends
 * on the receiver (literals, bind markers). May prepare calls as a side effect. */
BASE_MUST int cqli_term_type(struct cqli_scope *scope, const struct cql_term *term,
                             const struct model_type **out);
/* Like cqli_term_type(), but literals and collections of literals take their preferred type. Sets
 * *out to NULL if no type can be inferred. */
BASE_MUST int cqli_term_infer_type(struct cqli_scope *scope, const struct cql_term *term,
                                   const struct model_type **out);
/* Sets *out to how well `term` matches `type`. */
BASE_MUST int cqli_term_match(struct cqli_scope *scope, const struct cql_term *term,
                              const struct model_type *type, enum cqli_match *out);
/* Returns true if `term` consists only of numeric literals and arithmetic, and the numeric `type`
 * accepts each of those literals. */
bool cqli_term_is_assignable_number(const struct cql_term *term, const struct model_type *type);
/* Returns true for a literal plus or minus a duration, such as '2020-01-02' - 1d. Such a term has
 * no intrinsic type: it is a timestamp or a date, depending on its receiver. */
bool cqli_term_is_temporal(const struct cql_term *term);
/* Prepares `term` for `receiver`. If `receiver` is NULL, the term must have an intrinsic type. */
BASE_MUST int cqli_term_prepare(struct cqli_scope *scope, const struct cql_term *term,
                                const struct cqli_receiver *receiver, const struct cqli_expr **out);
/* Returns true for the kinds of term that have an intrinsic type: columns and their parts, type
 * hints, casts, calls and operators. */
bool cqli_term_has_intrinsic_type(const struct cql_term *term);
/* Prepares a term that has an intrinsic type. The result is cached in the scope. */
BASE_MUST int cqli_term_prepare_typed(struct cqli_scope *scope, const struct cql_term *term,
                                      const struct cqli_expr **out);
/* Parses a type name into a frozen type. Unqualified user types are looked up in the statement's
 * keyspace. */
BASE_MUST int cqli_parse_type_name(struct cqli_scope *scope, struct base_slice text,
                                   const struct model_type **out);

/* Sets *out to `term` as CQL text, in the arena. With `as_column`, uses the spelling of result
 * column names, in which functions are qualified by their keyspace. Fails with NOMEM. */
BASE_MUST int cqli_term_name(struct cqli_prepare *p, const struct cql_term *term, bool as_column,
                             struct base_slice *out);
#define CQLI_TERM_TEXT_SIZE 256
/* Writes `term` as CQL into `text`, truncated to fit, and returns `text`. For error messages. */
const char *cqli_format_term(const struct cql_term *term, char text[CQLI_TERM_TEXT_SIZE]);

/* Evaluation (eval.c, bound_value.c). */

/* Returns true if the value is null or unset, or is empty and its type is neither text nor blob. */
bool cqli_value_is_missing(const struct model_type *type, const struct cql_value *value);
/* Reports that a value's bytes are not valid for `type`. Returns CORRUPT. */
int cqli_eval_corrupt(struct cqli_eval *eval, const struct model_type *type);
/* Initializes a buffer for a computed value, in eval->arena. */
void cqli_eval_begin_buffer(struct cqli_eval *eval, struct base_buf *buf);
/* Sets *out to the contents of such a buffer. `rc` is the status of building it. If it is an error,
 * it is returned, with LIMIT converted to INVALID. */
BASE_MUST int cqli_eval_finish_buffer(struct cqli_eval *eval, struct base_buf *buf, int rc,
                                      struct cql_value *out);
#define CQLI_VALUE_LEN_MAX (256u << 20)

/* Validates a bound value and normalizes it, which sorts its sets and maps. *out is either `bytes`
 * or a copy in the arena. Errors use Cassandra's messages, such as "Expected 4 or 0 byte int
 * (3)". */
BASE_MUST int cqli_value_check_and_normalize(struct base_arena *arena,
                                             const struct model_type *type, struct base_slice bytes,
                                             struct base_slice *out, struct base_err *err);

#endif
