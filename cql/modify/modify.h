/* Preparation and execution of INSERT, UPDATE, DELETE and BATCH (Cassandra's ModificationStatement
 * and BatchStatement). */
#ifndef CQL_MODIFY_MODIFY_H
#define CQL_MODIFY_MODIFY_H

#include "cql/core/execution.h"

struct cqli_prepare;

/* Validates an INSERT, UPDATE or DELETE against p->table and sets out->modify and the partition key
 * bind indexes. Allocates in p->arena and reports errors in p->err. */
BASE_MUST int cqli_modify_prepare(struct cqli_prepare *p, struct cql_prepared *out);
/* Prepares BEGIN BATCH ... APPLY BATCH and each of its statements, like cqli_modify_prepare(). */
BASE_MUST int cqli_batch_prepare(struct cqli_prepare *p, struct cql_prepared *out);

/* Executes exec->prepared, which is an INSERT, UPDATE, DELETE or BATCH. Returns CQL_DONE with the
 * status in exec->rc, or CQL_PENDING and calls cqli_exec_finish() later. */
enum cql_progress cqli_modify_start(struct cql_exec *exec);
/* Executes the statements of a native protocol BATCH message. Returns like cqli_modify_start(). */
enum cql_progress cqli_batch_start(struct cql_exec *exec, enum cql_batch_kind kind,
                                   const struct cql_batch_item *items, size_t count);
struct cqli_saved_keys;
/* Executes the modifications of a transaction as a batch.
 *
 * The first pass, for which *saved_keys is NULL, runs before any row has been read. It issues the
 * reads that the later passes will issue, then a write request that is not applied but only
 * declares the footprint: a mutation for each partition that may be written. It stores the
 * evaluated keys in *saved_keys, which is allocated in exec->arena.
 *
 * Any number of later passes may use those keys. Each issues one write with all mutations, or no
 * write if there are none. */
enum cql_progress cqli_modify_run_in_transaction(struct cql_exec *exec,
                                                 const struct cql_prepared *changes, size_t count,
                                                 struct cqli_saved_keys **saved_keys);
/* Cancels a pending execution and closes its read. Returns false if the write is already in flight
 * and the execution cannot be cancelled. */
bool cqli_modify_cancel(struct cql_exec *exec);

#endif
