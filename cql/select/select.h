/* Preparation and execution of SELECT (Cassandra's SelectStatement). */
#ifndef CQL_SELECT_SELECT_H
#define CQL_SELECT_SELECT_H

#include "cql/core/execution.h"

struct cqli_prepare;

/* Validates a SELECT against p->table and sets out->select, the result columns and the partition
 * key bind indexes. Allocates in p->arena and reports errors in p->err. */
BASE_MUST int cqli_select_prepare(struct cqli_prepare *p, struct cql_prepared *out);

/* Returns true if the statement names its partitions instead of scanning a token range. */
bool cqli_select_names_partitions(const struct cqli_select *select);
/* Returns true if the statement yields at most one row regardless of its LIMIT. */
bool cqli_select_has_one_row(const struct cqli_select *select);

/* Executes exec->prepared, with the same contract as cql_exec_start(). After CQL_PENDING, the
 * execution ends by calling cqli_exec_finish(). */
enum cql_progress cqli_select_start(struct cql_exec *exec);
/* Cancels a pending execution and closes its reads. Always returns true. */
bool cqli_select_cancel(struct cql_exec *exec);

#endif
