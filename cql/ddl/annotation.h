/* COMMENT ON and SECURITY LABEL, which set a struct model_annotation. */
#ifndef CQL_DDL_ANNOTATION_H
#define CQL_DDL_ANNOTATION_H

#include "base/bytes.h"

struct cql_statement;
struct model_change;

/* Applies a COMMENT ON or SECURITY LABEL statement in place to the definition in `change`, which
 * must come from cql_analyze_ddl(). This saves building a snapshot for each statement of a script.
 * The text is neither copied nor limited in length. Returns false, and changes nothing, for any
 * other statement or if the change does not create the statement's object. */
bool cql_annotate_new_object(const struct cql_statement *statement, struct model_change *change);

#endif
