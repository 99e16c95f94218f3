/* Advice for a request that has failed and whose consistency level needs another data centre. */
#ifndef REPLICATION_CORE_ADVICE_H
#define REPLICATION_CORE_ADVICE_H

#include "replication/core/core.h"

/* Appends the local level that would do without the other data centres to the message in `err`, and
 * returns `rc`. Leaves `err` alone unless `rc` is UNAVAILABLE or TIMEOUT, this data centre has
 * replicas of `keyspace` but too few for `consistency`, and the user can choose the level. `table`
 * is NULL if it is unknown. */
int repli_advise_local_level(struct repl *repl, struct base_slice keyspace,
                             const struct model_table *table, int consistency, int rc,
                             struct base_err *err);
/* Does the same for the table of the first mutation of `write`, whose outcome has the message. */
void repli_advise_write(struct repl *repl, struct repl_write *write, int rc);

#endif
