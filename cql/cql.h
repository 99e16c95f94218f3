/* CQL parsing and schema analysis. The parser (re2c lexer, lemon grammar) turns text into a syntax
 * tree, and analysis turns a tree into a schema change by validating it against a schema snapshot.
 * These functions depend only on base/ and use no I/O, clock or thread. */
#ifndef CQL_CQL_H
#define CQL_CQL_H

#include "cql/core/context.h"
#include "cql/ddl/ddl.h"

struct cql_statement; /* the syntax tree, defined in cql/core/ast.h */

/* Parses one statement, which may end in ';'. The tree is allocated in `arena` and also points into
 * `text`, so both must outlive it. Returns SYNTAX with a message in Cassandra's format ("line 1:8
 * …"), or LIMIT if the text is longer than CQL_TEXT_LEN_MAX or nested too deeply. */
BASE_MUST int cql_parse(struct base_arena *arena, struct base_slice text,
                        struct cql_statement **out, struct base_err *err);
enum cql_statement_kind cql_statement_kind(const struct cql_statement *statement);
/* Returns the length in bytes of the first statement of `script`, including its ';', or 0 if no
 * statement is left. A ';' inside a comment or a string does not end the statement. */
size_t cql_split(struct base_slice script);
/* Returns true if a word or a quoted name in `text` spells the identifier `name`. */
bool cql_has_name(struct base_slice text, struct base_slice name);

/* Summarizes untrusted text from its first tokens, without allocating. `keyspace` is that of an
 * unqualified table, and may be empty. The result points into both. */
struct cql_summary cql_summarize(struct base_slice text, struct base_slice keyspace);
/* Returns the summary's table, or NULL. */
const struct model_table *cql_summary_find_table(const struct cql_summary *summary,
                                                 const struct model_schema *schema);

/* Validates a DDL statement or TRUNCATE against `context` and stores the resulting schema change,
 * allocated in `arena`, in `out`. The rules and error messages are Cassandra's. Errors include
 * INVALID, CONFIG, EXISTS and NOTFOUND. */
BASE_MUST int cql_analyze_ddl(struct base_arena *arena, const struct cql_statement *statement,
                              const struct cql_context *context, struct cql_ddl *out,
                              struct base_err *err);
/* Returns the keyspace of a USE statement. The statement's kind must be CQL_USE. */
struct base_slice cql_use_keyspace(const struct cql_statement *statement);

/* Analyzes the table definition of CREATE VIRTUAL TABLE … USING ringlet(…) and produces the same
 * change as CREATE TABLE keyspace.name (definitions) WITH …. `definitions` holds CQL column
 * definitions, such as "sensor TEXT, …, PRIMARY KEY ((sensor, day), ts)". `with` holds the table
 * options, such as "CLUSTERING ORDER BY (ts DESC) AND comment = 'x'", and may be empty. */
BASE_MUST int cql_analyze_table(struct base_arena *arena, struct base_slice keyspace,
                                struct base_slice name, struct base_slice definitions,
                                struct base_slice with, const struct cql_context *context,
                                struct cql_ddl *out, struct base_err *err);

/* Appends the CREATE TABLE statement of `table` to `out`. This function and those below serve
 * DESCRIBE, dumps and error messages. On failure they leave the contents of `out` unchanged.
 * The CREATE of a table, type or keyspace is followed by its COMMENT ON and SECURITY LABEL
 * statements, which cql_split() separates. */
BASE_MUST int cql_describe_table(const struct model_table *table, struct base_buf *out);
/* Appends the CREATE MATERIALIZED VIEW statement of `view`, whose base table is `table`. */
BASE_MUST int cql_describe_view(const struct model_table *view, const struct model_table *table,
                                struct base_buf *out);
/* Appends only the relations of the view's WHERE clause, without the keyword. */
BASE_MUST int cql_describe_view_where(const struct model_table *view,
                                      const struct model_table *table, struct base_buf *out);
/* Appends the CREATE INDEX statement of one index. cql_describe_table() does not print indexes. */
BASE_MUST int cql_describe_index(const struct model_table *table, const struct model_index *index,
                                 struct base_buf *out);
BASE_MUST int cql_describe_type(const struct model_user_type *type, struct base_buf *out);
BASE_MUST int cql_describe_keyspace(const struct model_keyspace *keyspace, struct base_buf *out);
/* Appends `name` as a CQL identifier, in double quotes if it needs them. */
BASE_MUST int cql_put_identifier(struct base_slice name, struct base_buf *out);

/* Extracts the settings that the storage engine needs from a table's options. */
void cql_table_storage(const struct model_table_options *options, struct cql_storage *out);

#endif
