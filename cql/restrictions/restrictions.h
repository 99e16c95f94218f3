/* Prepared WHERE clauses (Cassandra's StatementRestrictions). Internal to cql/.
 *
 * - restrictions.c converts relations to restrictions.
 * - merge.c merges the restrictions on each column.
 * - indexes.c matches restrictions to indexes.
 * - text.c formats relations for error messages.
 * - rules.c validates the partition key, clustering, index and filtering rules.
 * - eval.c evaluates restrictions with bound values into a struct cqli_target.
 * - slices.c converts clustering restrictions to slices of encoded keys. */
#ifndef CQL_RESTRICTIONS_RESTRICTIONS_H
#define CQL_RESTRICTIONS_RESTRICTIONS_H

#include "cql/core/ast.h"
#include "model/row/read.h"

struct cql_exec;
struct cqli_eval;
struct cqli_expr;
struct cqli_prepare;
struct cqli_restrictions;
struct model_column;
struct model_table;

enum cqli_restrict_for { CQLI_FOR_SELECT, CQLI_FOR_UPDATE, CQLI_FOR_DELETE };
/* Prepares and validates the WHERE clause of a statement on p->table. The result is allocated in
 * the arena. Returns INVALID if the clause breaks one of Cassandra's rules. `allow_filtering` and
 * `selects_only_statics` describe a SELECT. Its final ALLOW FILTERING check is omitted, and the
 * caller runs cqli_restrictions_check_filtering() later. */
BASE_MUST int cqli_restrictions_prepare(struct cqli_prepare *p, const struct cql_relation *where,
                                        enum cqli_restrict_for use, bool allow_filtering,
                                        bool selects_only_statics,
                                        const struct cqli_restrictions **out);
/* An evaluated WHERE clause, allocated in the arena: the partitions as encoded pkeys (token and
 * partition key, model/type/key.h) and the slices (clustering ranges) that apply to all of them.
 * For UPDATE and DELETE, a single row is a slice with lo == hi, a MODEL_KEY_AT key. */
struct cqli_target {
    struct base_slice *pkeys; /* NULL if the statement scans a token range instead */
    size_t pkey_count;
    int64_t token_after, token_upto; /* as in model_read; the range is empty if they are equal */
    struct model_slices slices;
    struct model_filter *filters; /* conditions that discard rows after they are read */
    size_t filter_count;
    bool nothing; /* the restrictions cannot match any row */
    /* The sizes of the Cartesian products of the = and IN restrictions on the partition key and on
     * the clustering key, without duplicates. They are 0 for an INSERT. */
    size_t pkey_product, ckey_product;
};
/* Evaluates the restrictions with the bound values in `eval`. */
BASE_MUST int cqli_restrictions_eval(const struct cqli_restrictions *r, struct cqli_eval *eval,
                                     struct cqli_target *out);

/* Applies the in_select_cartesian_product guardrail like cqli_guard(). */
BASE_MUST int cqli_target_guard_in(struct cql_exec *exec, const struct cqli_target *target);

/* Sets *out to the bind marker number of each partition key column, for cql_prepared_pk_binds().
 * Sets *count to 0 unless every such column is restricted by = to a bare marker. */
BASE_MUST int cqli_restrictions_pk_binds(struct cqli_prepare *p, const struct cqli_restrictions *r,
                                         const uint16_t **out, size_t *count);

/* The right-hand side of a relation: either one expression per column, or a single expression for
 * all columns (a tuple from a bind marker, or a token). */
struct cqli_operand {
    const struct cqli_expr **items;
    const struct cqli_expr *whole; /* if NULL, `items` is used */
    uint32_t count;                /* number of columns; 0 for an absent bound */
};

/* A LIKE, CONTAINS, CONTAINS KEY or map entry relation, in a list of those on one column. */
struct cqli_containment {
    enum model_filter_op op;     /* CONTAINS, CONTAINS_KEY, ENTRY, the negation of one, or LIKE */
    const struct cqli_expr *key; /* only for ENTRY and NOT_ENTRY */
    const struct cqli_expr *value;
    struct cqli_containment *next;
};

enum cqli_restriction_kind {
    CQLI_RESTRICTION_EQ,
    CQLI_RESTRICTION_IN,
    CQLI_RESTRICTION_SLICE,
    CQLI_RESTRICTION_CONTAINS
};

/* The merged relations on one column, or on the adjacent columns of a multi-column relation. */
struct cqli_restriction {
    enum cqli_restriction_kind kind;
    uint32_t first, count;         /* range of indexes into table->columns */
    bool multi;                    /* written as a tuple (a multi-column relation) */
    struct cqli_operand *operands; /* one for EQ; the listed values for IN */
    size_t operand_count;
    const struct cqli_expr *list; /* the list bound to "IN ?"; if set, there are no operands */
    struct cqli_operand lo, hi;   /* bounds of a SLICE */
    bool lo_inclusive, hi_inclusive;
    struct cqli_containment *contains; /* the relations of a CONTAINS, or a SLICE's LIKEs */
    /* Set if this clustering restriction must be applied as a filter, because it has `contains` or
     * because the slices do not cover all clustering columns before it. */
    bool is_filter;
    bool indexed;    /* an index supports the restriction */
    bool sai;        /* that index is an SAI, so it can be intersected with others */
    bool is_between; /* the bounds come from BETWEEN, which refuses nulls */
    /* The != and NOT IN relations of a SLICE, as the EQ and IN restrictions that a row must fail.
     * They all start at column `first`, and are linked by this field. */
    struct cqli_restriction *excluded;
};

/* A prepared WHERE clause. In the field names, "pk" is the partition key and "ck" is the clustering
 * key. */
struct cqli_restrictions {
    enum cqli_restrict_for use; /* the kind of statement */
    const struct model_table *table;
    bool allow_filtering;
    /* Indexed like table->columns. A multi-column restriction appears at each of its columns. */
    struct cqli_restriction **by_column;
    struct cqli_restriction *token; /* restriction on token(), or NULL */
    /* numbers of restricted partition key, clustering and non-key columns */
    uint32_t pk_count, ck_count, non_key_count;
    bool pk_complete; /* every partition key column is restricted by EQ or IN */
    bool pk_filtered; /* the partition key restrictions filter the results of a scan */
    /* `key_is_in`: the partition key has an IN. `is_range_scan`: the query scans a token range
     * instead of naming its partitions. */
    bool key_is_in, is_range_scan;
    /* Whether some clustering restriction is a slice, a CONTAINS or an IN. As in Cassandra, an IN
     * that lists exactly one value counts as =. */
    bool ck_has_slice, ck_has_contains, ck_has_in;
    bool ck_filtered; /* some clustering restriction is a filter rather than part of a slice */
    /* `uses_index`: the query reads through a secondary index. `regular_restricted`: a regular
     * (non-static) column is restricted. */
    bool uses_index, regular_restricted;
    bool only_statics; /* the statement selects or writes only static columns */
    /* Inputs of the ALLOW FILTERING check: whether the partition key and clustering restrictions
     * count as filters, and whether a non-key column has several CONTAINS relations. */
    bool pk_counts_as_filter, ck_counts_as_filter, multiple_contains;
};

/* Returns INVALID if a SELECT needs ALLOW FILTERING but lacks it, or if it would filter by a
 * multi-column slice or IN. */
BASE_MUST int cqli_restrictions_check_filtering(struct cqli_prepare *p,
                                                const struct cqli_restrictions *r);
/* Checks the remaining rules and sets the derived fields of `r`, after all relations are added. */
BASE_MUST int cqli_restrictions_validate(struct cqli_prepare *p, struct cqli_restrictions *r);

/* Returns the next clustering restriction at or after column *i and advances *i past its columns.
 * Returns NULL at the end. Start with *i == 0 to visit each restriction once, in order. */
const struct cqli_restriction *cqli_clustering_next(const struct cqli_restrictions *r, uint32_t *i);

/* Merges `added` into `old`, which restricts some of the same columns. Returns INVALID if they
 * cannot be combined. */
BASE_MUST int cqli_restriction_merge(struct cqli_prepare *p, struct cqli_restriction *old,
                                     const struct cqli_restriction *added);
/* Adds `added` to `r`, merging it with existing restrictions on its columns. Returns INVALID for a
 * conflict or a violation of the clustering order rules. */
BASE_MUST int cqli_restrictions_add(struct cqli_prepare *p, struct cqli_restrictions *r,
                                    struct cqli_restriction *added);
/* Sets c->indexed and c->sai if an index supports the relation, which is not yet merged. Does
 * nothing unless the statement is a SELECT. */
void cqli_restriction_find_index(const struct cqli_prepare *p, const struct cqli_restrictions *r,
                                 struct cqli_restriction *c);
/* Returns INVALID if a SELECT restricts an indexed vector, or has ANN OF and filters by a column
 * without an index. As in Cassandra, ALLOW FILTERING permits neither. */
BASE_MUST int cqli_restrictions_check_vectors(struct cqli_prepare *p,
                                              const struct cqli_restrictions *r);
/* Gives `filter` the analysis and the delimiter of the first index that supports it. As in
 * Cassandra, a plain index takes precedence except for LIKE. Returns INVALID for a pattern that the
 * query may not have. */
BASE_MUST int cqli_choose_analysis(const struct cqli_restrictions *r, struct model_filter *filter,
                                   struct base_err *err);
/* Returns true if clustering restriction `c`, which is part of the slices, should be a filter as
 * well, so that the store can look it up in an index. */
bool cqli_clustering_has_lookup(const struct cqli_restrictions *r,
                                const struct cqli_restriction *c);
/* Returns true if `table` has an index of any kind on `column`. */
bool cqli_column_has_index(const struct model_table *table, const struct model_column *column);
/* Returns the names of the columns that both restrictions cover, as "a, b" in the arena. Never
 * returns NULL. */
const char *cqli_common_columns(struct cqli_prepare *p, const struct cqli_restriction *a,
                                const struct cqli_restriction *b);
/* Returns the operator that `op` negates, or `op` itself unless it is !=, NOT IN or NOT CONTAINS
 * [KEY]. */
enum cql_operator cqli_operator_strip_not(enum cql_operator op);
const char *cqli_operator_text(enum cql_operator op);
const char *cqli_restrictions_statement_name(
    const struct cqli_restrictions *r); /* "SELECT", "UPDATE" or "DELETE" */
/* Formats a relation for an error message, such as "(a, b) > (1, ?)", in the arena. Never returns
 * NULL. */
const char *cqli_relation_text(struct cqli_prepare *p, const struct cql_relation *relation);

/* The values that an EQ or IN restriction allows: `count` tuples of `width` non-null values,
 * allocated in eval->arena. */
struct cqli_alternatives {
    struct base_slice *values; /* count * width entries */
    size_t count;
    uint32_t width;
};
/* Evaluates `operand` into one value for each of its columns, which start at index `first`. Returns
 * INVALID for a null or unset value. */
BASE_MUST int cqli_operand_eval(const struct cqli_restrictions *r, uint32_t first,
                                const struct cqli_operand *operand, struct cqli_eval *eval,
                                struct base_slice *out);
BASE_MUST int cqli_alternatives(const struct cqli_restrictions *r, const struct cqli_restriction *c,
                                struct cqli_eval *eval, struct cqli_alternatives *out);
/* Evaluates the clustering restrictions into out->slices, and may set out->nothing.
 * out->pkeys must already be set. */
BASE_MUST int cqli_restrictions_eval_slices(const struct cqli_restrictions *r,
                                            struct cqli_eval *eval, struct cqli_target *out);

/* Returns true if the column with index `column` is restricted by EQ. Used to validate SELECT. */
bool cqli_is_restricted_by_eq(const struct cqli_restrictions *r, uint32_t column);

#endif
