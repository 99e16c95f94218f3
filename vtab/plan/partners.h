/* The columns of other tables that a statement compares with those of a partitioned table. SQLite
 * compares them without the Ringlet column's type if they are on the left, which is right only if
 * they spell their values as that column does. These functions run SQL on the connection. */
#ifndef VTAB_PLAN_PARTNERS_H
#define VTAB_PLAN_PARTNERS_H

#include "vtab/plan/plan.h"

/* A column of another table. Its names have no quotes, and `schema` may be empty. */
struct vtabi_partner {
    struct base_slice schema, table, column;
    /* How it compares two texts. A column that cannot be examined counts as typed. */
    enum { VTABI_PARTNER_TYPED, VTABI_PARTNER_BINARY, VTABI_PARTNER_NOCASE } collation;
    /* It may have any spelling, being in an ordinary table, or text in a partitioned one. */
    bool is_untyped, is_partitioned;
    bool may_be_prefix; /* the comparison is also right for the beginning of a time */
};

enum vtabi_presence { VTABI_PRESENCE_UNKNOWN, VTABI_ABSENT, VTABI_PRESENT };
/* Looks for the visible column that *partner names, and sets its other members. The result is
 * unknown for a view or a table-valued function. */
enum vtabi_presence vtabi_find_partner(const struct vtabi_host *host,
                                       struct vtabi_partner *partner);

/* Returns INVALID, with the remedy, if one of the first `row_count` values of an untyped partner
 * is a value of the SQL type `type` in a form that SQLite would not match. A negative count stands
 * for all, and then a partitioned table with too many rows to read fails too. A partner that cannot
 * be read passes. It may also fail with NOMEM. */
BASE_MUST int vtabi_check_partner(sqlite3 *db, const struct vtabi_partner *partner,
                                  const struct model_type *type, enum sql_format format,
                                  int row_count, struct base_err *err);
/* Returns a number other than 0 that changes when rows of the connection's databases do. */
uint64_t vtabi_get_rows_version(sqlite3 *db);

#endif
