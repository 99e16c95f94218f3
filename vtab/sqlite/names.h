/* Facts about the names in a statement's text, which SQLite resolves without telling a virtual
 * table. The texts are known to be well formed. These functions run no SQL. */
#ifndef VTAB_SQLITE_NAMES_H
#define VTAB_SQLITE_NAMES_H

#include "base/bytes.h"

/* Returns true if the text may read several tables, because it has a join or a second query. */
bool vtabi_may_have_several_sources(struct base_slice text);
/* Returns true if the assignments of an UPDATE compare the column, or use it in a CASE or in a
 * function other than coalesce(). Subqueries and qualified names are not examined. */
bool vtabi_may_transform(struct base_slice text, struct base_slice column);
/* Returns true if the text has DELETE, EXCEPT, NOT IN or NOT EXISTS. */
bool vtabi_may_discard_unmatched(struct base_slice text);
/* Returns true if the text has a subscript of the column, such as m['a'] or l[0]. SQLite takes that
 * for an alias. A quoted subscript counts after any name, which may stand for the column. */
bool vtabi_has_subscript(struct base_slice text, struct base_slice column);

/* An iteration over the tables that a text names together with a database. */
struct vtabi_qualified_names {
    struct base_slice text; /* the unread part; the other members are zero at first */
    struct base_slice last;
    uint64_t in_from; /* a bit for each open parenthesis, the lowest for the innermost */
};
/* Returns the database of the next use of `table`, without its quotes. Returns an empty slice at
 * the end. */
struct base_slice vtabi_next_database_of(struct vtabi_qualified_names *it, const char *table);

#endif
