/* Mixed transactions, which write both partitioned tables and a replicated database
 * (docs/design/ordinary-tables.md#the-mirror). Their rows commit first, and the pages may then
 * fail. No row is lost, because the rows are durable by then and none of them is a deletion.
 *
 * The rules apply to every replicated database and every site of a connection, except the temporary
 * store. A refusal is INVALID. */
#ifndef VTAB_CONNECTION_MIXED_H
#define VTAB_CONNECTION_MIXED_H

#include "vtab/schema/table.h"

/* Returns true if the transaction has changed a replicated database. Outside BEGIN it is enough
 * that the running statement may do so. The function may run SQL. */
bool vtabi_writes_database(const struct vtabi_host *host);

/* Refuses a deletion if the transaction has changed a replicated database, and any write in
 * unlogged mode if vtabi_writes_database() is true. */
BASE_MUST int vtabi_mixed_check_write(const struct vtabi_site *site, bool deletes,
                                      struct base_err *err);

/* Commits the site's changes with `apply`. A mixed transaction is synced,
 * or is refused if any site breaks a rule; with CONFIG if its writes cannot be made durable. */
typedef int vtabi_apply_fn(struct vtabi_site *site, struct base_err *err);
BASE_MUST int vtabi_mixed_commit(struct vtabi_site *site, vtabi_apply_fn *apply,
                                 struct base_err *err);

#endif
