/* The policy of transactional tables, whose `transactional_mode` enables serializable transactions.
 * All their reads are validated, also scans and those of a read-only transaction. All functions
 * run on the session's thread. */
#ifndef NODE_CHECKED_READ_VALIDATION_H
#define NODE_CHECKED_READ_VALIDATION_H

#include "node/backend/backend.h"

struct node_read;

/* Calls nodei_announce_access() if the table is transactional, and returns its error. `cmd` is the
 * read that follows, or NULL for a write. Sets *needs_validation if the access must be validated,
 * in which case a read goes through nodei_open_validated_read() instead of the backend. */
BASE_MUST int nodei_prepare_transactional_access(struct node_session *session,
                                                 const struct model_table *table,
                                                 const struct model_read *cmd,
                                                 bool *needs_validation, struct base_err *err);
/* Returns INVALID if `operation`, which cannot be validated, would read a transactional table
 * or a view of one inside a transaction. `table` is NULL if it is known to be transactional. */
BASE_MUST int nodei_reject_unvalidated_read(struct node_session *session,
                                            const struct model_table *table, const char *operation,
                                            struct base_err *err);
/* Executes and records `cmd`, and validates the transaction's earlier reads. *out yields the rows
 * merged with the transaction's own writes. It reads from `page`, which this function initializes;
 * on success the caller closes *out and then frees `page`. Returns CONFLICT if an earlier read has
 * changed. */
BASE_MUST int nodei_open_validated_read(struct node_session *session,
                                        const struct model_table *table,
                                        const struct model_read *cmd, struct base_buf *page,
                                        struct model_source **out, struct base_err *err);
/* Opens the prepared stream of `read` (node/session/read.h) with nodei_open_validated_read(). */
BASE_MUST int nodei_read_validated(struct node_read *read, struct base_err *err);

/* Returns true if the session has a record of reads of transactional tables, which its commit must
 * validate. */
bool nodei_has_validated_reads(const struct node_session *session);
/* Returns true if it has recorded such a read of one partition, which the commit must include. */
bool nodei_has_validated_partitions(const struct node_session *session);
/* Executes `commit` like nodei_transact_now(), together with those reads. Returns CONFLICT if one
 * of them has changed, and LIMIT if there are too many partitions. */
BASE_MUST int nodei_transact_validated(struct node_session *session,
                                       struct model_transaction *commit, struct base_err *err);
/* Returns CONFLICT if a recorded read of a transactional table has changed. If `applies` is set,
 * the reads of single partitions are left to nodei_transact_validated(). */
BASE_MUST int nodei_validate_reads(struct node_session *session, const struct model_write *write,
                                   bool applies, struct base_err *err);
void nodei_discard_validated_reads(struct node_session *session);

#endif
