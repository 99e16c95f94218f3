/* The atomic commit of a database file and an embedded store
 * (docs/design/transactions.md#one-commit). xSync prepares the store and records the decision in
 * the file, whose own commit then decides both. */
#ifndef VTAB_CONNECTION_DECISION_H
#define VTAB_CONNECTION_DECISION_H

#include "vtab/schema/table.h"

/* Sets site->deciding_schema to the database whose commit must decide the site's, or to NULL if
 * the site can commit by itself. Call it from the site's last xSync. */
void vtabi_decision_choose(struct vtabi_site *site);
/* Prepares the transaction of a site that has such a database. */
BASE_MUST int vtabi_decision_prepare(struct vtabi_site *site, struct base_err *err);
/* Withdraws what the site has prepared, because the file will not commit now. */
BASE_MUST int vtabi_decision_cancel(struct vtabi_site *site, struct base_err *err);
/* Completes or discards what the site has prepared, after SQLite has ended its transaction. It runs
 * no SQL on the connection, and only logs failures, which the next use of the store makes good. */
void vtabi_decision_finish(struct vtabi_site *site, bool is_committed);

/* Settles another connection's prepared transaction if this connection's files show its outcome.
 * The store's owner may be unable to read them, since this connection may have locked them. */
BASE_MUST int vtabi_decision_follow(struct vtabi_site *site, struct base_err *err);

/* Lets stores read database files with the SQLite that has loaded the extension. */
void vtabi_decision_share_sqlite(void);

#endif
