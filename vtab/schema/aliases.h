/* The names by which the views and triggers of a replicated database reach its partitioned tables
 * (docs/design/ordinary-tables.md#aliases).
 *
 * SQLite seeks the tables of a stored view or trigger only in its own database, and then among the
 * eponymous modules. An alias is such a module with the name of a table of the mirror. Its virtual
 * table is a second instance of that table, with the same plans and the same transaction. */
#ifndef VTAB_SCHEMA_ALIASES_H
#define VTAB_SCHEMA_ALIASES_H

#include "vtab/schema/table.h"

/* Gives each table of the keyspace an alias, unless another module has its name, and removes the
 * other aliases. Some of those stay if the main database has triggers: SQLite does not check its
 * schema when a trigger lacks a table, so only the xConnect of an alias can notice that another
 * client has created it again. It locks no database. Returns NOMEM on failure. */
BASE_MUST int vtabi_aliases_update(struct vtabi_host *host);
/* Disconnects the alias of a table that the connection is dropping. */
void vtabi_aliases_note_drop(struct vtabi_host *host, const char *name);
/* Makes the views forget the columns of the tables that the committing transaction has dropped. A
 * view with the wrong number of columns would fail before it took the lock that resets it. */
void vtabi_aliases_finish_drops(struct vtabi_host *host);
/* Returns true if an alias was connected before the latest change of the keyspace's tables.
 * That includes an alias that has been removed since, because a view still has its columns. */
bool vtabi_aliases_are_outdated(const struct vtabi_host *host);
/* Makes SQLite connect the aliases again. It does not do that when it resets its schema. A view
 * remembers the columns of its tables, so this function must accompany such a reset. */
void vtabi_aliases_reconnect(struct vtabi_host *host);
/* Records that SQLite is connecting the table `schema`.`name` through the alias. Returns NOTFOUND
 * if the keyspace lacks it, or if a stored definition has named the alias as its module. */
BASE_MUST int vtabi_alias_connect(struct vtabi_alias *alias, const char *schema, const char *name,
                                  struct base_err *err);
/* SQLite lets an alias stand for a missing table of any database. The first function returns
 * NOTFOUND if the statement names such a table, if the main database has no view or trigger, or if
 * a trigger of an attached file may be the caller. The second does if the alias `table` may be the
 * target of the running write, and not that of a trigger. They set table->is_outdated if the
 * statement may only have been prepared with an old schema. */
BASE_MUST int vtabi_alias_check_use(struct vtabi_table *table, struct base_err *err);
BASE_MUST int vtabi_alias_check_write(struct vtabi_table *table, struct base_err *err);
/* Returns INVALID if the running INSERT has already written the rows that the alias `table` is
 * about to read. SQLite would have read them first if it knew that the two tables are one. */
BASE_MUST int vtabi_alias_check_read(const struct vtabi_table *table, struct base_err *err);

/* The client data of an alias's module, which owns it. */
struct vtabi_alias {
    struct vtabi_alias *next; /* in host->aliases */
    struct vtabi_host *host;
    bool is_connected;
    bool is_new;     /* SQLite may not have loaded the mirror since the alias was added */
    bool is_dropped; /* by this connection, since the aliases were last updated */
    char name[];
};

#endif
