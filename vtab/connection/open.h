/* The opening of replicated databases (vtab/pages/vfs.h): their URIs, who may use them, and the
 * clients that they share. docs/security.md states the rules. */
#ifndef VTAB_CONNECTION_OPEN_H
#define VTAB_CONNECTION_OPEN_H

#include "vtab/pages/vfs.h"
#include "vtab/schema/table.h"

/* Connects the host's main database, which is replicated and has not been used. Its cluster becomes
 * the default site, and its partitioned tables are attached. The URI is trusted. Returns INVALID
 * for a malformed one, UNAUTHORIZED for a link that the user has not allowed, or the error of
 * connecting or of reading the schema. */
BASE_MUST int vtabi_open_main(struct vtabi_host *host, struct base_err *err);

/* Resolves the untrusted URI of ATTACH or VACUUM INTO. Returns UNAUTHORIZED if the connection may
 * not use that cluster. It runs no SQL, and the connection need not have loaded the extension. */
vtabi_resolve_fn vtabi_resolve_attached;

/* Returns INVALID with `cause` and the spelling that opens the database at `url`. The message omits
 * the URL's query, which may hold a password. If the rest is malformed, it says that instead. */
BASE_MUST int vtabi_refuse_url(const char *cause, struct base_slice url, struct base_err *err);

/* Returns false if the process has never opened a replicated database. Any thread may call it. */
bool vtabi_may_have_databases(void);

#endif
