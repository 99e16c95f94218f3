/* Collations that make SQLite compare a column's values as its type does, and the conversion of
 * operands that makes the cursor agree with them. All types are SQL types (model/sql/time.h). */
#ifndef VTAB_SQLITE_COLLATION_H
#define VTAB_SQLITE_COLLATION_H

#include <sqlite3ext.h>
#include <stdbool.h>

#include "model/sql/column.h"
#include "model/sql/text/definition.h"

/* What a comparison does with the values that equal its operand. */
enum vtabi_comparison {
    VTABI_EQUALITY,   /* =, <> or IN */
    VTABI_CUT_BEFORE, /* < or >= */
    VTABI_CUT_AFTER,  /* <= or > */
};
/* Locates the operand of a comparison among the values of a column's type, as
 * model_operand_from_sql() does, and appends the serialized value, if there is one, to `out`.
 * Times, dates and time UUIDs compare with each other by the millisecond, and a prefix such as
 * '2026-02' sorts before the values that begin with it. Returns INVALID if `check`
 * refuses the operand, if a range has an operand of another type, if a float is compared with the
 * text 'Inf', or if an equality compares a time UUID with a time, which many keys may equal. */
BASE_MUST int vtabi_locate_operand(const struct model_type *type, bool is_datetime,
                                   model_sql_check *check, const struct model_sql_value *in,
                                   enum vtabi_comparison comparison, enum model_operand *operand,
                                   struct base_buf *out, struct base_err *err);

/* Registers all collations on the connection. Returns an SQLite result code. */
int vtabi_collations_register(sqlite3 *db);
/* Returns true for timestamps, dates and times of day, which a number can also stand for. */
bool vtabi_is_temporal(const struct model_type *type);

#endif
