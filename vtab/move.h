/* The parts of `ringlet db move` and `db export` that need the definitions of partitioned tables.
 * See docs/design/ordinary-tables.md#moving-a-file. */
#ifndef VTAB_MOVE_H
#define VTAB_MOVE_H

#include "model/schema/schema.h"

struct sqlite3;

/* How the partitioned tables of a database file would move. The caller zeroes it and initializes
 * `arena`, and frees that and `schema` even after a failure. */
struct vtab_move_plan {
    struct base_arena arena; /* holds the buffers */
    /* The connections' own sessions. `from` and `schema` are NULL if the file has no store. */
    struct node_session *from, *to;
    /* A private copy of the store's schema, as the target is to have it. It lists at most one
     * keyspace, which has the target's name. */
    struct model_schema *schema;
    bool needs_all_replicas;   /* a late write of an earlier attempt could double a value */
    bool has_definitions;      /* the file defines partitioned tables */
    struct base_buf obstacles; /* a line for each object that cannot move, with the remedy */
    struct base_buf losses;    /* a line for each property that the target would not have */
};

/* Examines the file `source` and the replicated database `target`, which have the extension loaded.
 * It changes only what any query of the file's tables would. If `is_resumed` is set, the target
 * may already have the store's tables. An obstacle is not an error. The result replaces an earlier
 * plan, and borrows from both connections. */
BASE_MUST int vtab_plan_move(struct sqlite3 *source, struct sqlite3 *target, bool has_store,
                             bool is_resumed, struct vtab_move_plan *plan, struct base_err *err);

/* Sets `from`, `to` and `schema` for a copy between the default stores of two connections. An
 * export takes two. If `source` is a replicated database, this sets `keyspace` to its name.
 * Otherwise the plan gives that keyspace the default name, in which alone a file can own tables. */
BASE_MUST int vtab_plan_export(struct sqlite3 *source, struct sqlite3 *target,
                               struct vtab_move_plan *plan,
                               char keyspace[MODEL_SHORT_NAME_LEN_MAX + 1], struct base_err *err);
/* Gives a file with the pages of a replicated database a definition for each table in the default
 * keyspace of its store, and removes the notice that it lacks them. */
BASE_MUST int vtab_define_tables(struct sqlite3 *db, struct base_err *err);

/* Returns true if the file `source`, which has the extension loaded, holds nothing but definitions
 * of partitioned tables, and has no user_version or application_id. An error yields false. */
bool vtab_has_only_definitions(struct sqlite3 *source);

/* Removes the definitions, their shadow tables and their registry from a scratch copy of the
 * source, without a journal or syncs, and adds the notice that copies lack their rows. Equal copies
 * give equal results. */
BASE_MUST int vtab_remove_definitions(struct sqlite3 *copy, struct base_err *err);

#endif
