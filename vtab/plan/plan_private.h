/* The state of one xBestIndex call, which plan.c, constraints.c and order.c share. Its steps run in
 * a fixed order, because each depends on the terms that earlier steps have used. A parameter `i` is
 * an index into info->aConstraint, and a `column` of type int is a declared index. */
#ifndef VTAB_PLAN_PLAN_PRIVATE_H
#define VTAB_PLAN_PLAN_PRIVATE_H

#include "vtab/plan/terms.h"

struct planner {
    struct vtabi_table *table;
    const struct vtabi_binding *binding; /* NULL if the table is unavailable or not open */
    bool by_index;                       /* the scan uses a secondary index */
    int indexed_list;                    /* the IN that the scan looks up value by value, or -1 */
    /* by the number of the constraint, the index that can serve its filter, or NULL */
    const struct model_index *indexes[VTABI_PLAN_FILTERS_MAX];
    const struct model_index *ordering_index; /* serves the ORDER BY of a scan, or NULL */
    sqlite3_index_info *info;
    struct vtabi_plan plan;
    int argc; /* number of xFilter arguments assigned so far */
    /* the plan may read several partitions, because of an IN or of signed zeros */
    bool reads_many_partitions;
    struct base_buf text;     /* the plan's description, which becomes idxStr */
    struct base_buf retested; /* an array of struct vtabi_retested_term */
};

/* Appends text to the plan's description, which becomes idxStr. */
static inline void append_text(struct planner *p, const char *text)
{
    base_buf_add_str(&p->text, text);
}

static inline bool is_equality(unsigned char op)
{
    return op == SQLITE_INDEX_CONSTRAINT_EQ || op == SQLITE_INDEX_CONSTRAINT_IS;
}

static inline bool is_equality_or_list(enum vtabi_op op)
{
    return op == VTABI_OP_EQ || op == VTABI_OP_IN;
}

/* Returns the stored column with this declared index, or NULL if it is hidden or was dropped. */
static inline const struct model_column *get_user_column(const struct planner *p, int column)
{
    const int index = column - p->table->first_user_column;
    return index >= 0 && index < p->table->column_count ? p->binding->columns[column] : NULL;
}

static inline const struct model_column *constrained_column(const struct planner *p, int i)
{
    return get_user_column(p, p->info->aConstraint[i].iColumn);
}

/* Returns the operand of constraint i if it is a literal, else NULL. */
static inline sqlite3_value *literal_operand(const struct planner *p, int i)
{
    sqlite3_value *value;
    return sqlite3_vtab_rhs_value(p->info, i, &value) == SQLITE_OK ? value : NULL;
}

/* constraints.c. These functions change nothing. */

/* Returns the filter operator for one of SQLite's, or VTABI_OP_NONE. */
enum vtabi_op vtabi_get_filter_op(unsigned char op, bool in);
/* Returns true if SQLite sorts the type's values as the store does. It sorts collections as their
 * JSON text, and text in a UTF-16 database by its UTF-16 bytes. */
bool vtabi_sorts_as_stored(const struct planner *p, const struct model_type *type);
/* Returns true if the cursor evaluates constraint i exactly, whatever its operand turns out to
 * be. */
bool vtabi_is_exact_term(const struct planner *p, int i);
/* Returns true if constraint i is usable, has not been used yet, and compares as the column's type
 * does. */
bool vtabi_can_use_term(const struct planner *p, int i);
/* Returns the index of a usable equality constraint on the column, or -1. A single value is
 * preferred to an IN list. IS qualifies only if key columns cannot be NULL, which excludes tables
 * with static columns: a partition that has only static values yields a row with NULL clustering
 * columns. */
int vtabi_find_equality(const struct planner *p, int column);
/* Returns the index of a usable constraint on the column with one of the two operators, or -1. */
int vtabi_find_bound(const struct planner *p, int column, int op_strict, int op_inclusive);
/* Returns the secondary index that serves constraint i with the operator `op`, or NULL. */
const struct model_index *vtabi_find_term_index(const struct planner *p, int i, enum vtabi_op op);
/* Returns true if constraint i is a usable IS, IS NOT or <> whose operand SQLite might misread. */
bool vtabi_is_ambiguous_term(const struct planner *p, int i);
/* Returns the operator with which the cursor can evaluate constraint i as a filter, or
 * VTABI_OP_NONE if the term is left to SQLite wherever it stands. */
enum vtabi_op vtabi_find_filter_op(const struct planner *p, int i);
/* Returns the operator of the filter that the plan makes of constraint i, or VTABI_OP_NONE. */
enum vtabi_op vtabi_choose_filter_op(const struct planner *p, int i);

/* order.c */

/* Consumes an ORDER BY that matches the clustering order or its exact reverse, if the plan reads a
 * single partition. */
void vtabi_consume_order_by(struct planner *p);
/* Returns the value of vtabi_plan.shape, which is the same for all join orders. */
uint32_t vtabi_compute_shape(const struct planner *p);
/* Consumes the ORDER BY of a scan if an index can find its first rows
 * (docs/design/reads.md#ranked-reads). */
void vtabi_consume_index_order(struct planner *p);
/* Works like vtabi_plan_add_minimum() for the first clustering column that varies in a slice. */
void vtabi_add_clustering_minimum(struct planner *p);
/* Consumes the terms of a GROUP BY or DISTINCT if the order of the keys keeps each group together,
 * so that SQLite needs no sorter. An index lookup may return the rows value by value. */
void vtabi_consume_grouping(struct planner *p);

#endif
