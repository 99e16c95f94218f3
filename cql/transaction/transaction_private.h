/* Internal declarations for transactions, used only in cql/transaction.
 *
 * prepare.c  prepares the statements and validates them by Cassandra's rules
 * names.c    resolves row.column references to LET variables
 * run.c      finds the reads and possible writes, then calls the `transact` port
 * decide.c   computes the result and the mutations from the rows that were read
 * ports.c    implements the ports that the inner statements use */
#ifndef CQL_TRANSACTION_TRANSACTION_PRIVATE_H
#define CQL_TRANSACTION_TRANSACTION_PRIVATE_H

#include "base/arena.h"
#include "cql/core/execution.h"
#include "cql/expr/expr.h"

/* Prepared statements. */

struct cqli_saved_keys;

/* A prepared LET variable, which holds at most one row, or the SELECT that produces the result. */
struct cqli_let {
    struct base_slice name;     /* empty for the SELECT that produces the result */
    struct cql_prepared select; /* its result columns are the variable's columns */
    uint32_t first;             /* index of the first column in the array of values */
    /* Index of the bind marker in LIMIT ?, whose value must be 1; otherwise -1. */
    int limit;
};
/* One IF condition: `left` op `right`, or IS [NOT] NULL on `left` or on a whole `row`. In the last
 * case `left` is NULL. */
struct cqli_transaction_condition {
    const struct cqli_let *row;
    const struct cqli_expr *left, *right;
    const struct model_type *type; /* type of both operands */
    enum cql_operator op;
    bool negated; /* IS NOT NULL rather than IS NULL */
};
struct cqli_transaction {
    struct cqli_let_resolver names; /* resolves row.column references */
    struct cqli_let *lets;
    size_t let_count;
    struct cqli_let *result; /* SELECT … FROM, or NULL */
    /* The selectors of SELECT row.column, ..., or NULL. */
    const struct cqli_expr **references;
    size_t reference_count;
    struct cqli_transaction_condition *tests;
    size_t test_count;
    struct cql_prepared *changes; /* the INSERT, UPDATE and DELETE statements */
    size_t change_count;
    /* Number of values: first those of the bind markers, then the columns of each LET. */
    size_t value_count;
};
/* Installs the resolver for row.column references in t->names. */
void cqli_names_init(struct cqli_transaction *t);
/* Returns the LET with the given name, or NULL. */
const struct cqli_let *cqli_let_find(const struct cqli_transaction *t, struct base_slice name);
/* Returns the first LET that `term` or one of its subterms refers to, or NULL. */
const struct cqli_let *cqli_find_referenced_let(const struct cqli_transaction *t,
                                                const struct cql_term *term);

/* Execution. */

#define CQLI_TRANSACTION_READS_MAX (2 * MODEL_TRANSACTION_PARTITIONS_MAX)

/* The ports (storage and clock interfaces) for the statements inside a transaction. In the first
 * pass, each read is recorded and returns no rows. In later passes, it returns the rows that the
 * transaction read for it. */
struct cqli_inner_ports {
    struct cql_ports ports;
    struct cql_exec *exec; /* the enclosing transaction's execution */
    bool is_first_pass;
    struct base_arena *arena; /* for allocations of the current pass */
    struct model_transaction_read *reads;
    size_t read_count, next_read; /* the number of recorded reads, and the next one to serve */
    /* The mutations of the last write, allocated in `arena`. */
    struct base_slice mutations;
    size_t mutation_count;
};
void cqli_inner_init(struct cqli_inner_ports *inner, struct cql_exec *exec);
/* Returns an execution context that runs an inner statement on the ports of `inner`. */
struct cql_exec cqli_inner_exec(struct cqli_inner_ports *inner, const struct cql_prepared *prepared,
                                const struct cql_value *values, size_t value_count);

struct cqli_transaction_run {
    struct cql_exec *exec;
    const struct cqli_transaction *statement;
    struct cqli_inner_ports inner;
    /* Index in inner.reads of the first read of each LET, then of the result's SELECT, then of the
     * modifications. */
    size_t *first_reads;
    struct cqli_saved_keys *saved_keys; /* evaluated keys of the modifications */
    struct cql_value *values;           /* statement->value_count entries */
    bool *has_row;                      /* one per LET */
    struct base_arena arena;            /* reset by each call of `decide` */
    struct cql_transaction port;        /* the request passed to the `transact` port */
};
/* Runs a SELECT over the rows that were read. The first pass only records its reads. `i` is its
 * index in run->first_reads. The caller must free exec->result. */
BASE_MUST int cqli_transaction_run_select(struct cqli_transaction_run *run, size_t i,
                                          const struct cqli_let *let, struct cql_exec *exec,
                                          struct base_err *err);
/* Runs the modifications. The first pass only records their reads and the keys that they may write
 * (the footprint). */
BASE_MUST int cqli_transaction_run_changes(struct cqli_transaction_run *run, struct base_err *err);
/* Implements model_transaction.decide. t->ctx is the struct cqli_transaction_run. */
BASE_MUST int cqli_transaction_decide(struct model_transaction *t, struct base_err *err);

#endif
