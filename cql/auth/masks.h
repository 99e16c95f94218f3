/* The permissions that a statement needs because it uses masked columns (docs/design/access.md). */
#ifndef CQL_AUTH_MASKS_H
#define CQL_AUTH_MASKS_H

#include "cql/core/execution.h"
#include "model/schema/mask.h"

/* A SELECT that gives a masked column this alias is denied rather than masked. */
#define CQL_UNMASKED_ALIAS "ringlet_unmasked"

/* Each member is one of the masked columns that are used in that way, or NULL. */
struct cqli_mask_uses {
    const struct model_column *revealed; /* the statement needs its clear value, and so UNMASK */
    const struct model_column *tested;   /* the outcome depends on its value: SELECT_MASKED */
};

/* Returns how a SELECT, a write, an ALTER TABLE or a CREATE MATERIALIZED VIEW uses the masked
 * columns of `owner`. Values that are only returned do not count, because the executor masks
 * them. */
struct cqli_mask_uses cqli_find_mask_uses(const struct cql_prepared *prepared,
                                          const struct model_table *owner);
/* Does the same for an access that reads, alters or drops `owner`, or reads a view of it. */
struct cqli_mask_uses cqli_find_access_mask_uses(const struct cql_access *access,
                                                 const struct model_table *owner);

/* Returns whether the client of `exec` lacks UNMASK on `owner`, which is not a view. */
bool cqli_sees_masks(const struct cql_exec *exec, const struct model_table *owner);

#endif
