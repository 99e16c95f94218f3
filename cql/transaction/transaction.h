/* Preparation and execution of BEGIN TRANSACTION ... COMMIT TRANSACTION (Cassandra's
 * TransactionStatement). */
#ifndef CQL_TRANSACTION_TRANSACTION_H
#define CQL_TRANSACTION_TRANSACTION_H

#include "cql/core/execution.h"

struct cqli_prepare;

/* Validates a transaction and its statements and sets out->transaction and the result columns.
 * Allocates in p->arena and reports errors in p->err. */
BASE_MUST int cqli_transaction_prepare(struct cqli_prepare *p, struct cql_prepared *out);
/* Executes exec->prepared through the `transact` port. Returns CQL_DONE with the status in
 * exec->rc, or CQL_PENDING and calls cqli_exec_finish() later. It cannot be cancelled. */
enum cql_progress cqli_transaction_start(struct cql_exec *exec);

#endif
