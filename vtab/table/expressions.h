/* The expressions of a table: DEFAULTs, generated columns, the CHECKs that CQL cannot express, and
 * the terms and conditions of UNIQUE indexes (docs/decisions/0118).
 *
 * All but the DEFAULTs are declared in an ordinary table of a sandbox (vtab/sqlite/sandbox.h), so
 * SQLite applies its own rules to them. Inserting a row there tests it, and yields its *derived*
 * values, which are those of the generated columns and of the hidden columns of such indexes. */
#ifndef VTAB_TABLE_EXPRESSIONS_H
#define VTAB_TABLE_EXPRESSIONS_H

#include "vtab/definition/alter.h"
#include "vtab/table/table.h"

struct vtabi_evaluator {
    sqlite3 *db; /* the sandbox */
    struct base_arena arena;
    /* The remaining members are set only if the table is computed (model_table_is_computed()). */
    sqlite3_stmt *insert; /* has one parameter for each of `inputs` */
    const struct model_column **inputs;
    int input_count;
    bool *is_derived; /* by column id */
    /* `insert` calls this with the id of each derived column and the value of its expression. The
     * function's result is the value that other expressions see. An id is untrusted. */
    void (*store)(void *arg, sqlite3_context *context, sqlite3_int64 id, sqlite3_value *value);
    void *store_arg;
    struct base_arena row_arena; /* for the caller, which resets it for each row */
};

/* Sets *out to the evaluator of a binding of the table, which owns it. Returns INVALID if SQLite
 * refuses an expression, as when the connection lacks one of its functions. */
BASE_MUST int vtabi_get_evaluator(struct vtabi_table *table, struct vtabi_binding *binding,
                                  struct vtabi_evaluator **out, struct base_err *err);
/* Frees the binding's evaluator, if it has one. The next one sees the host's present functions. */
void vtabi_discard_evaluator(struct vtabi_binding *binding);

/* Returns INVALID if SQLite cannot evaluate the DEFAULT expression of a new column, or if the
 * result is no value of the column's type. */
BASE_MUST int vtabi_try_default(struct vtabi_table *table,
                                const struct vtabi_declared_column *column, struct base_err *err);
/* Returns INVALID if the table, whose link must be open, cannot have the other expressions of a
 * definition that lists all its columns, or those of `index`, which may be NULL. */
BASE_MUST int vtabi_try_expressions(struct vtabi_table *table,
                                    const struct vtabi_definition *definition,
                                    const struct vtabi_index *index, struct base_err *err);

/* Returns the hidden column of a UNIQUE index that has an expression or a condition, or NULL. */
const struct model_column *vtabi_find_index_column(const struct model_table *table,
                                                   struct base_slice index_name);

#endif
