/* Names of types and statements, for error messages and the native protocol. */
#ifndef CQL_CORE_MESSAGE_H
#define CQL_CORE_MESSAGE_H

#include "cql/core/ast.h"

struct base_arena;
struct model_type;

/* Buffer size for cqli_format_type(). */
#define CQLI_TYPE_TEXT_SIZE 256
/* Writes the CQL name of `type` into `text`, truncated to fit, and returns `text`. */
const char *cqli_format_type(const struct model_type *type, char text[CQLI_TYPE_TEXT_SIZE]);

/* Returns the name of a statement kind, such as "SELECT", for error messages. */
const char *cqli_statement_name(enum cql_statement_kind kind);

/* Like cql_wire_parse_class(), for a type that is nested `depth` levels inside another. */
BASE_MUST int cqli_wire_parse_class(struct base_arena *arena, struct base_slice text,
                                    unsigned depth, const struct model_type **out,
                                    struct base_err *err);

/* Appends the Cassandra class name of `type`, such as
 * "org.apache.cassandra.db.marshal.ListType(org.apache.cassandra.db.marshal.Int32Type)". */
BASE_MUST int cql_wire_put_class(struct base_buf *buf, const struct model_type *type);

/* Parses a Cassandra class name into a type, allocating in `arena`. An unknown class yields a
 * MODEL_TYPE_CUSTOM whose `name` points into `text`. Returns INVALID if the text is malformed or
 * nested too deeply. */
BASE_MUST int cql_wire_parse_class(struct base_arena *arena, struct base_slice text,
                                   const struct model_type **out, struct base_err *err);

#endif
