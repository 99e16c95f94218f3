/* Finds, checks and creates the two tables of a replicated database (model/schema/database.h). */
#ifndef FEATURES_PAGES_TABLES_H
#define FEATURES_PAGES_TABLES_H

#include <stdint.h>

#include "base/bytes.h"
#include "base/err.h"
#include "model/database/rows.h"

struct model_schema;
struct model_table;
struct node_session;

struct pages_tables {
    struct model_schema *schema; /* a reference, or NULL before the first lookup */
    /* These belong to `schema`. Both are NULL if the database does not exist. */
    const struct model_table *head, *objects;
};

/* Updates *tables, which must be zeroed at first, from the node's current schema. Sends no request.
 * Returns CONFIG, and leaves *tables unchanged, if the tables cannot hold a database or a restore
 * has not finished them. The caller releases tables->schema. */
BASE_MUST int pages_tables_find(struct node_session *session, const char *keyspace,
                                struct pages_tables *tables, struct base_err *err);
/* Does the same in a given schema, and sets only out->head and out->objects. */
BASE_MUST int pages_tables_look_up(const struct model_schema *schema, struct base_slice keyspace,
                                   struct pages_tables *out, struct base_err *err);

/* Returns a number that changes when a table is replaced or truncated, or 0 if there are none. */
uint64_t pages_tables_identify(const struct pages_tables *tables);
/* Returns the value of MODEL_DATABASE_RESTORED_KEY, or 0. The tables must exist. */
uint64_t pages_tables_get_restore_time(const struct pages_tables *tables);

/* Creates the keyspace and the tables unless they exist. Other clients may do so concurrently. */
BASE_MUST int pages_tables_create(struct node_session *session, const char *keyspace,
                                  struct base_err *err);

#endif
