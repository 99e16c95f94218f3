/* The names and owning databases of owned tables (docs/design/schema.md). node/client.h has the
 * other operations on owned tables. These functions may be called from any thread. */
#ifndef NODE_QUERY_OWNED_TABLES_H
#define NODE_QUERY_OWNED_TABLES_H

#include "base/arena.h"
#include "model/schema/schema.h"

struct node;

struct node_cql_name {
    char text[MODEL_NAME_LEN_MAX + 1];
};

/* Returns the CQL name that an owned table should have: its SQL name in lower case, or the
 * provisional name if that is not a valid short name. */
struct node_cql_name node_make_preferred_name(const char *sql_name, struct base_uuid id);
/* Returns the CQL name that an owned table has while the preferred one is taken. It consists of the
 * start of the SQL name and a part of the ID. */
struct node_cql_name node_make_provisional_name(const char *sql_name, struct base_uuid id);
/* Returns the preferred name of a table in a cluster, where all who create it must choose the same
 * name. A hash of `sql_name` takes the place of the ID. */
struct node_cql_name node_make_shared_name(const char *sql_name);
/* Returns true if `name` is the preferred name of `sql_name` for some ID. */
bool node_may_be_named_after(struct base_slice name, const char *sql_name);
/* Returns an owned table's name without the digits of its ID, or an empty slice if it has none. */
struct base_slice node_get_name_stem(const struct model_table *table);
/* Returns an ID for which the table's name stays the preferred one of `sql_name`. The table must
 * pass node_may_be_named_after(). */
struct base_uuid node_make_adopted_id(const struct model_table *table, const char *sql_name);

/* Returns true if no database file owns `table`: it has no owning database, or that file, seen
 * from the store's directory `dir`, does not exist. */
bool node_is_abandoned_table(const struct model_table *table, const char *dir);

/* Sets *change to an ALTER that replaces `table` with a copy in `arena`, and returns the copy, or
 * NULL if memory is exhausted. `table` belongs to the snapshot `schema`. */
struct model_change;
struct model_table *node_begin_alter(struct base_arena *arena, const struct model_schema *schema,
                                     const struct model_table *table, struct model_change *change);
/* Gives `table`, a definition that is not in a snapshot, a new owning database, and marks it if
 * `is_uncommitted` is set. The new options are allocated in `arena`. Returns OK or NOMEM. */
BASE_MUST int node_set_owning_db(struct base_arena *arena, struct model_table *table,
                                 const char *owning_db, bool is_uncommitted);
/* Returns true if the table is marked, because the SQLite transaction that created it is not known
 * to have committed. node_rename_owned_table() removes the mark. */
bool node_is_uncommitted_table(const struct model_table *table);
/* Durably sets or removes the mark that model_table_is_dropping() tests. It has no effect where
 * node_drop_owned_table() has none. The caller must hold the write lock of `owning_db`. */
BASE_MUST int node_set_dropping(struct node *node, struct base_uuid id, const char *owning_db,
                                bool is_dropping, struct base_err *err);
/* Records the name that SQL has for the table (keyspace.h). It has no effect where
 * node_drop_owned_table() has none. */
BASE_MUST int node_record_sql_name(struct node *node, struct base_uuid id, const char *owning_db,
                                   const char *sql_name, struct base_err *err);
/* Returns true if that function would change nothing. */
bool node_has_sql_name(const struct model_table *table, const char *sql_name);
/* Makes `owning_db` the owning database of a table in a standalone store, and sets its original ID.
 * The caller must have checked that it may write. Returns CONFLICT if the table no longer
 * exists. */
BASE_MUST int node_adopt_table(struct node *node, struct base_uuid id, const char *owning_db,
                               struct base_uuid original_id, struct base_err *err);
/* Returns true if the table belongs to any SQLite database. */
bool node_is_owned_table(const struct model_table *table);
/* Returns the ID by which the registry knows an owned table. That is the ID of the table that its
 * definition first created, however often a restore has replaced it since. For any other table,
 * the function returns table->id. */
struct base_uuid node_get_original_id(const struct model_table *table);
/* Returns the table whose own or original ID is `id`, or NULL. */
const struct model_table *node_find_by_original_id(const struct model_schema *schema,
                                                   struct base_uuid id);
/* Sets the original ID in a definition from a backup, or removes it if `id` is NULL. The new
 * options are allocated in `arena`. Returns OK or NOMEM. */
BASE_MUST int node_set_original_id(struct base_arena *arena, struct model_table *table,
                                   const struct base_uuid *id);
/* Returns true if a restore created the table under its present name. The registry of its owning
 * database may then have no record of it. */
bool node_is_restored_table(const struct model_table *table);
/* Gives `table`, a definition from a backup, the ID `id`. If it has an owning database and is in
 * the default keyspace, it keeps that owning database and is marked as restored. The new options
 * are allocated in `arena`. Returns OK or NOMEM. */
BASE_MUST int node_assign_restored_id(struct base_arena *arena, struct model_table *table,
                                      struct base_uuid id);
/* Removes the owning database from a copy of a definition. The new options are allocated in
 * `arena`. Returns OK or NOMEM. */
BASE_MUST int node_remove_owning_db(struct base_arena *arena, struct model_table *table);

#endif
