/* The schema changes of SQL's ALTER TABLE, DROP TABLE and index statements (docs/design/schema.md).
 * Each function makes one atomic and durable change. It blocks, and runs on the session's thread.
 * After UNKNOWN or TIMEOUT, the change may have been made. */
#ifndef NODE_QUERY_ALTER_TABLE_H
#define NODE_QUERY_ALTER_TABLE_H

#include "model/schema/schema.h"

struct model_change;
struct node;
struct node_session;

enum { NODE_ALTERATION_ENTRIES_MAX = 5 };

/* The parts of a change to one table, in the order in which they apply. A part that is zero is
 * omitted. All pointers are borrowed. */
struct node_alteration {
    const struct model_table *table;       /* the version from which the parts were derived */
    const char *add_column, *create_index; /* CQL: ALTER TABLE with ADD or WITH; CREATE INDEX */
    uint32_t dropped_index_id;
    /* This column of `table` gets the name `new_name`. If that is empty, the column is dropped with
     * its indexes. */
    const struct model_column *column;
    struct base_slice new_name;
    /* New entries of `extensions`. An empty value removes the entry. */
    struct model_option entries[NODE_ALTERATION_ENTRIES_MAX];
    size_t entry_count;
};

/* Applies an alteration. Returns CONFLICT if another client has changed the table's name, columns
 * or indexes since that version, or the error of a CQL statement. */
BASE_MUST int node_alter_table(struct node_session *session,
                               const struct node_alteration *alteration, struct base_err *err);

/* An alteration that a transaction keeps until it commits. */
struct node_deferred_alteration {
    struct model_schema *origin; /* has the version from which it was derived */
    struct base_slice encoded;
    bool creates_index;
};
/* Copies an alteration of a table of `schema` to `arena`. The caller releases out->origin. */
BASE_MUST int node_defer_alteration(struct base_arena *arena, const struct model_schema *schema,
                                    const struct node_alteration *alteration,
                                    struct node_deferred_alteration *out, struct base_err *err);
/* Replaces *schema, of which the caller has a reference, with the snapshot that the alteration
 * would produce. Unless `changes` is NULL, it appends the encoded change with its length. It fails
 * like node_alter_table(). */
BASE_MUST int node_draft_alteration(struct node *node,
                                    const struct node_deferred_alteration *deferred,
                                    struct model_schema **schema, struct base_buf *changes,
                                    struct base_err *err);

/* Drops the tables with these IDs and their materialized views. It skips those that do not exist.
 * The session must not be limited to CQL (node_is_cql_only()). */
BASE_MUST int node_drop_tables(struct node_session *session, const struct base_uuid *ids,
                               size_t count, struct base_err *err);

/* Only checks that node_drop_tables() would be allowed. */
BASE_MUST int node_check_drop(struct node_session *session, const struct base_uuid *ids,
                              size_t count, struct base_err *err);
/* Drops the table if it is hidden. */
BASE_MUST int node_drop_hidden_table(struct node_session *session, struct base_uuid id,
                                     struct base_err *err);

/* Returns false if the column is in the primary key or is a user type that is not frozen, or if its
 * table has materialized views or COMPACT STORAGE. */
bool node_may_drop_column(const struct model_table *table, const struct model_column *column);

/* The rest serves relayed requests (node/relay/), and neither blocks nor changes anything. */

/* Decodes an untrusted alteration of a table of `schema` into *a, which must be zeroed and borrows
 * from both. Its statements are not examined. Returns false if it is malformed. */
BASE_MUST bool nodei_decode_alteration(struct base_reader *in, const struct model_schema *schema,
                                       struct node_alteration *a);
/* Sets *out to the change that applies the alteration to `schema`, allocated in `arena`. */
BASE_MUST int nodei_build_alteration(struct node *node, struct base_arena *arena,
                                     const struct model_schema *schema,
                                     const struct node_alteration *a, struct model_change *out,
                                     struct base_err *err);
/* Returns the error of a guardrail that forbids the change. */
BASE_MUST int nodei_check_guardrails(struct node *node, const struct model_schema *schema,
                                     const struct model_change *change, struct base_err *err);
/* Sets *change to the change of node_drop_tables(), which borrows from `schema` and `arena`. It is
 * a TABLES_REPLACE without parts if none of the tables exists. Returns NOMEM on failure. */
BASE_MUST int nodei_build_removal(struct base_arena *arena, const struct model_schema *schema,
                                  const struct base_uuid *ids, size_t id_count,
                                  struct model_change *change, struct base_err *err);

#endif
