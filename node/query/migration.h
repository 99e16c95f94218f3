/* The schema change with which an SQL transaction creates, drops and renames tables of a cluster
 * (docs/decisions/0115). These functions block, and run on the session's thread. */
#ifndef NODE_QUERY_MIGRATION_H
#define NODE_QUERY_MIGRATION_H

#include "base/bytes.h"

struct node_session;

/* What becomes of one table. */
struct node_table_outcome {
    struct base_uuid id;
    struct base_slice name; /* its name afterwards, or empty if it is dropped */
    const char *sql_name;   /* if it stays: its name in SQL, or NULL to keep the recorded one */
    /* If it is dropped: the table that has a copy of its rows and takes its place, or zero. */
    struct base_uuid successor_id;
};
struct node_migration {
    const struct node_table_outcome *outcomes; /* at most one for each table */
    size_t count;
};

/* Returns the error that node_commit_migration() would return now. Also returns INVALID if a table
 * that is renamed or has a successor would lose grants. */
BASE_MUST int node_check_migration(struct node_session *session, struct node_migration migration,
                                   struct base_err *err);
/* Applies all outcomes at once, and ends the privacy of the session's tables
 * (node/session/fence.h). A successor inherits the indexes of the columns that it has.
 *
 * Returns CONFLICT if the session has lost a fence or another client has dropped a table, BUSY if
 * one has fenced it, EXISTS if a name is taken, and INVALID if a successor would lack views, masks
 * or a change feed. After UNKNOWN or TIMEOUT, the change may have been made. */
BASE_MUST int node_commit_migration(struct node_session *session, struct node_migration migration,
                                    struct base_err *err);

#endif
