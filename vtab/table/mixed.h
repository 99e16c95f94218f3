/* Mixed transactions, which write both partitioned tables and a replicated database
 * (docs/decisions/0132). Their rows commit first, and the pages may then fail. No row is lost,
 * because the rows are durable by then and none of them is a deletion.
 *
 * The rules apply to every replicated database and every link of a connection, except the temporary
 * store. A refusal is INVALID. */
#ifndef VTAB_TABLE_MIXED_H
#define VTAB_TABLE_MIXED_H

#include "vtab/table/table.h"

/* Returns true if the transaction has changed a replicated database. Outside BEGIN it is enough
 * that the running statement may do so. The function may run SQL. */
bool vtabi_writes_database(const struct vtabi_host *host);

/* Refuses a deletion, or any write in unlogged mode, if vtabi_writes_database() is true. */
BASE_MUST int vtabi_mixed_check_write(const struct vtabi_link *link, bool deletes,
                                      struct base_err *err);
/* Does the same for a CQL statement that may delete rows without waiting for COMMIT, and also keeps
 * the transaction from becoming mixed later. */
BASE_MUST int vtabi_mixed_prepare_erasure(struct vtabi_link *link, struct base_err *err);

/* Precedes the commit of a link, and sets *is_mixed. A mixed transaction is refused if any link
 * breaks a rule, with CONFIG if its writes cannot be made durable. */
BASE_MUST int vtabi_mixed_begin_commit(struct vtabi_link *link, bool *is_mixed,
                                       struct base_err *err);
/* Follows that commit, and returns its result `rc` or the error of syncing a local store. */
BASE_MUST int vtabi_mixed_end_commit(struct vtabi_link *link, bool is_mixed, int rc,
                                     struct base_err *err);

#endif
