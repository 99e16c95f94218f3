/* Extends PRAGMA synchronous and PRAGMA data_version of a local database file to the connection's
 * stores. SQLite tells only the file of a pragma, so a layer stays on that
 * (vtab/sqlite/methods.h). */
#ifndef VTAB_CONNECTION_PRAGMAS_H
#define VTAB_CONNECTION_PRAGMAS_H

#include "vtab/schema/table.h"

/* Adds the layer to the file of `schema`, if it has one and lacks the layer. */
void vtabi_pragmas_watch(struct vtabi_host *host, const char *schema);
/* Returns true if user_version or application_id may have been set since the last call. */
bool vtabi_pragmas_take_header_change(const struct vtabi_host *host);

/* Syncs the commit log of the site's directory if PRAGMA synchronous is FULL or EXTRA. In xSync,
 * `is_committing` defers that until SQLite has unlocked a WAL, so that other writers of the file
 * can share the sync. A failure still fails the COMMIT. */
BASE_MUST int vtabi_sync_if_full(struct vtabi_site *site, bool is_committing, struct base_err *err);
/* Ends the site's transaction, which must then have no deferred sync. */
void vtabi_pragmas_end_transaction(struct vtabi_site *site);

#endif
