/* Finds what is lost when rows move from one table to another. */
#ifndef FEATURES_BACKUP_LOCAL_PROTECTION_H
#define FEATURES_BACKUP_LOCAL_PROTECTION_H

#include "base/bytes.h"

struct base_err;
struct model_source;
struct model_table;
struct node_session;

/* Returns true if the table's SQL definition contains the word NULL. SQL's NOT NULL is stored only
 * in that text, which this module cannot parse, so the result errs on the side of asking. */
bool backup_may_declare_not_null(const struct model_table *table);

/* Adds a line to `out` for each mask, constraint and transactional mode of the table `from` that
 * `to` lacks or defines differently. If `defers_constraints` is set, the command will add the
 * constraints that `to` lacks, so they are not listed. The lines name the table `named`, which is
 * the one that the command changes. If that is `to`, they include the constraints that the rows of
 * `from` may violate. The caller calls base_buf_end(). */
void backup_add_lost_protection(const struct model_table *from, const struct model_table *to,
                                const struct model_table *named, bool defers_constraints,
                                struct base_buf *out);

/* Adds to *count the rows of the live table `to` from which the tombstones or TTLs in `source`
 * would remove data. `source` has saved rows of `from` with tokens in (bounds[0], bounds[1]], and
 * stays the caller's. Returns the errors of reading it, and of reading `to` at QUORUM. */
BASE_MUST int backup_count_deleted_rows(struct node_session *session,
                                        const struct model_table *from,
                                        const struct model_table *to, struct model_source *source,
                                        const int64_t bounds[2], uint64_t *count,
                                        struct base_err *err);

#endif
