/* CQL expressions: the prepared form of the terms in a syntax tree. Internal to cql/.
 *
 * Preparation binds a term to the type of its receiver, which is the column or other target that
 * takes the value. The expression is then evaluated once per execution (with the bound values) or
 * once per row (selectors). Literals are converted once, during preparation. Calls of impure
 * functions such as now() and uuid() remain calls even if their arguments are constant.
 *
 * Implemented mainly in cql/expr and cql/function. */
#ifndef CQL_EXPR_EXPR_H
#define CQL_EXPR_EXPR_H

#include "base/bytes.h"
#include "model/type/type.h"

struct cqli_receiver;
struct cqli_scope;

struct cqli_eval;

struct base_arena;
struct model_column;
struct model_live_row;
struct model_slices;
struct model_table;
struct cql_column_spec;
struct cql_context;
struct cql_name;
struct cql_ports;
struct cql_statement;
struct cql_term;
struct cql_value;
struct cqli_fetch;

struct cqli_expr;
struct cqli_prepare;

/* Preparation context. */
/* The function library. `prepare` prepares a call, cast or operator. `takes_receiver` returns true
 * if a call takes its result type from its receiver. */
struct cqli_function_library {
    int (*prepare)(struct cqli_scope *scope, const struct cql_term *term,
                   const struct cqli_receiver *receiver, const struct cqli_expr **out);
    bool (*takes_receiver)(const struct cql_term *term);
    /* Builds a + b or a - b in the arena. Both operands and the result have the same type. */
    int (*combine)(struct cqli_prepare *p, char op, const struct cqli_expr *a,
                   const struct cqli_expr *b, const struct cqli_expr **out);
};
/* Resolves `row.column` in a transaction, where `row` names a row that was read earlier. Such
 * values are numbered after the bind markers, so an expression treats them as bound values. */
struct cqli_let_resolver {
    int (*find)(const struct cqli_let_resolver *names, struct cqli_prepare *p,
                const struct cql_term *term, uint32_t *number, const struct model_type **type);
};

struct cqli_prepare {
    struct base_arena *arena;
    const struct cql_statement *statement;
    const struct cql_context *context;
    const struct model_table *table; /* may be NULL */
    /* bind_count entries, indexed by bind marker number. `type` is NULL until the marker is
     * prepared. */
    struct cql_column_spec *binds;
    size_t bind_count;
    const struct cqli_function_library *calls;
    const struct cqli_let_resolver *names; /* NULL if there are no named rows */
    struct base_err *err;
};
/* Records an allocation failure in p->err and returns NOMEM. */
int cqli_prepare_no_memory(struct cqli_prepare *p);
/* Formats the name of a receiver, such as "value(c)", in p->arena. Cassandra gives that name to an
 * anonymous bind marker. Fails with NOMEM. */
BASE_MUST int cqli_format_name(struct cqli_prepare *p, struct base_slice *out, const char *fmt, ...)
    BASE_PRINTF(3, 4);
/* Returns the index of the field `name` in a UDT, or type->param_count if it has no such field. */
uint32_t cqli_find_field(const struct model_type *type, struct base_slice name);
/* Returns a frozen type of the given kind with frozen parameters, allocated in the arena, or NULL
 * if allocation fails. */
const struct model_type *cqli_make_collection_type(struct base_arena *arena,
                                                   enum model_type_kind kind,
                                                   const struct model_type *const *params,
                                                   uint32_t param_count);
/* Looks up a column of p->table. Fails with "Undefined column name x in table ks.t". */
BASE_MUST int cqli_column_find(struct cqli_prepare *p, struct base_slice name,
                               const struct model_column **out);
/* Looks up the table of a data statement in the user and system schemas. An unqualified name refers
 * to the session's keyspace. Returns INVALID, with Cassandra's message, if no keyspace is specified
 * or if the keyspace or table does not exist. */
BASE_MUST int cqli_prepare_table(struct cqli_prepare *p, const struct cql_name *name,
                                 const struct model_table **out);

/* Preparation. */

/* Prepares `term` as a value for the receiver with the given name and type, such as a column, a
 * collection element or LIMIT's "[limit]". Accepts every literal form that Cassandra accepts for
 * the type, bind markers (which take the receiver's column spec), function calls, arithmetic, type
 * hints and casts. Column references are rejected. A NULL literal evaluates to CQL_VALUE_NULL. A
 * type mismatch returns INVALID with Cassandra's message, for example: Invalid STRING constant
 * (abc) for "v" of type int. */
BASE_MUST int cqli_expr_prepare(struct cqli_prepare *p, const struct cql_term *term,
                                struct base_slice receiver, const struct model_type *type,
                                const struct cqli_expr **out);
/* Like cqli_expr_prepare(), for a part of a column. The receiver is named "part(column)". */
BASE_MUST int cqli_expr_prepare_part(struct cqli_prepare *p, const struct cql_term *term,
                                     const char *part, const struct model_column *column,
                                     const struct model_type *type, const struct cqli_expr **out);
/* Prepares `term` as a selector. Accepts columns of p->table and their fields, elements and slices,
 * function calls, aggregates, arithmetic, literals whose type is known, and bind markers as
 * function arguments. */
BASE_MUST int cqli_expr_prepare_selector(struct cqli_prepare *p, const struct cql_term *term,
                                         const struct cqli_expr **out);
const struct model_type *cqli_expr_type(const struct cqli_expr *expr);
/* Sets *out to the name that Cassandra gives the selector's result column, such as "v", "count",
 * "system.max(v)", "ttl(v)" or "a + 1". The name is allocated in the arena. */
BASE_MUST int cqli_selector_column_name(struct cqli_prepare *p, const struct cql_term *term,
                                        struct base_slice *out);
bool cqli_expr_has_aggregate(const struct cqli_expr *expr);
/* Returns true if `expr`, which may be NULL, calls writetime, maxwritetime or ttl. */
bool cqli_expr_reads_cell_times(const struct cqli_expr *expr);
/* Returns the marker number if the expression is a bare bind marker, and -1 otherwise. */
int cqli_expr_bind_number(const struct cqli_expr *expr);
/* Calls `each` for every column reference in the expression, including those in writetime() and
 * ttl(). A column may be reported more than once. */
void cqli_expr_for_each_column(const struct cqli_expr *expr,
                               void (*each)(void *ctx, const struct model_column *column),
                               void *ctx);

/* Evaluation. */

/* A live row, decoded for selectors by cqli_row_load() (cql/expr/row.c). The three accessors below
 * accept a NULL row and yield null for it. */
struct cqli_row;
/* Sets *out to the serialized value of `column`, or to null if it is absent. The cells of a
 * multi-cell column are assembled into one value. The bytes are valid until the next row is
 * loaded. */
BASE_MUST int cqli_row_value(struct cqli_row *row, const struct model_column *column,
                             struct cql_value *out, struct base_err *err);
/* Compute writetime(column), or maxwritetime(column) if `max` is set, and ttl(column), the
 * remaining time to live in seconds. As in Cassandra 5, writetime and ttl of a multi-cell column
 * are a list<bigint> and a list<int> with one entry per cell. */
BASE_MUST int cqli_row_writetime(struct cqli_row *row, const struct model_column *column, bool max,
                                 struct cql_value *out, struct base_err *err);
BASE_MUST int cqli_row_ttl(struct cqli_row *row, const struct model_column *column,
                           struct cql_value *out, struct base_err *err);

/* Supplies the values of tree nodes for a group of rows: the result for an aggregate, and the first
 * row's value for a subtree without aggregates. `value_of` sets *found to false if the caller must
 * evaluate the node itself. */
struct cqli_group {
    int (*value_of)(const struct cqli_group *group, const struct cqli_expr *expr,
                    struct cqli_eval *eval, bool *found, struct cql_value *out);
};

struct cqli_eval {
    struct base_arena *arena; /* holds results; the caller resets or frees it */
    const struct cql_value *values;
    size_t value_count;
    struct cqli_row *row;           /* the current row, for selectors */
    const struct cqli_group *group; /* may be NULL */
    struct cql_ports *ports;        /* clock and RNG for now() and uuid() */
    int64_t now_us;
    struct base_err *err;
    struct cqli_element_index *elements; /* may be NULL */
};
/* Speeds up the selection of several elements from one column of the current row. Its owner
 * initializes `entries`, and clears `collection` for each row. */
struct cqli_element_index {
    const uint8_t *collection; /* the value that was searched last */
    struct base_buf entries;   /* its keys and values, from the second search on */
};
/* Evaluates `expr` into *out. Bound values are validated against their types. The result is UNSET
 * only if the expression itself is a bind marker; an unset collection element or function argument
 * returns INVALID. The bytes are in eval->arena or are borrowed from the bound values, the row or
 * the tree. */
BASE_MUST int cqli_expr_eval(const struct cqli_expr *expr, struct cqli_eval *eval,
                             struct cql_value *out);

/* Helpers shared by the statement types. */

/* A prepared WHERE clause of a SELECT, UPDATE or DELETE (cql/restrictions/restrictions.c). */
struct cqli_restrictions;
/* Decodes the clustering key `ckey` into `values`, one per clustering column, allocated in the
 * arena. May return CORRUPT or NOMEM. */
BASE_MUST int cqli_ckey_decode_values(const struct model_table *table, struct base_slice ckey,
                                      struct base_arena *arena, struct base_slice *values,
                                      struct base_err *err);
/* Stores in `values`, row after row, the clustering values of the rows that a write addresses. The
 * values are those the statement gave, because an encoded key need not preserve their exact
 * bytes. */
BASE_MUST int cqli_restrictions_clustering_values(const struct cqli_restrictions *r,
                                                  struct cqli_eval *eval,
                                                  const struct model_slices *rows,
                                                  struct base_slice *values);

/* Initializes an empty set of columns to fetch from `table`, which must be part of a snapshot. Add
 * columns with cqli_fetch_add(), then call cqli_fetch_finish() once. May return NOMEM. */
BASE_MUST int cqli_fetch_init(struct base_arena *arena, const struct model_table *table,
                              struct cqli_fetch *out);
void cqli_fetch_add(struct cqli_fetch *fetch, const struct model_column *column);
void cqli_fetch_finish(struct cqli_fetch *fetch);

/* Initializes a decoder for the columns in `fetch`. `arena` holds the row's buffers and must live
 * as long as the row is used. `row_arena` holds the results of writetime and ttl. */
BASE_MUST int cqli_row_init(struct cqli_row *row, const struct cqli_fetch *fetch,
                            struct base_arena *arena, struct base_arena *row_arena, int64_t now_s);
/* Decodes `live` into `row`. `live` is borrowed until the next load. May return CORRUPT, NOMEM or
 * LIMIT. */
BASE_MUST int cqli_row_load(struct cqli_row *row, const struct model_live_row *live,
                            struct base_err *err);

/* Records an allocation failure in eval->err and returns NOMEM. */
int cqli_eval_no_memory(struct cqli_eval *eval);
/* Copies `bytes` into eval->arena and sets *out to the copy. */
BASE_MUST int cqli_eval_copy(struct cqli_eval *eval, const void *bytes, size_t len,
                             struct cql_value *out);

#endif
