/* What ringlet_alter's statements on columns (alter.c) share with those on indexes (indexes.c). */
#ifndef VTAB_SCHEMA_ALTER_H
#define VTAB_SCHEMA_ALTER_H

#include "model/sql/text/alter.h"
#include "node/query/alter_table.h"
#include "vtab/schema/table.h"

/* A table of the connection. The list is in the order in which SQLite resolves a name. */
struct vtabi_table_name {
    const char *schema, *name;
    bool is_virtual;
    bool has_usual_site; /* all such Ringlet tables of its database have the same site */
    struct vtabi_table_name *next;
};

/* The state of one statement. Zero-initialize all but `host`, `arena` and `err`. */
struct vtabi_alter {
    struct vtabi_host *host;
    struct base_arena arena;
    struct base_err *err;
    struct sql_statement statement;
    struct node_alteration change; /* what the statement does to the CQL table */
    /* vtabi_alter_open() sets the remaining members. */
    struct vtabi_table *table;       /* NULL if it is no Ringlet table */
    sqlite3_stmt *pin;               /* keeps `table` connected */
    struct model_schema *schema;     /* a reference to the latest snapshot */
    const struct model_table *found; /* the CQL table in `schema` */
    struct sql_index *indexes;       /* its SQL indexes */
};

/* alter.c. */

/* Executes one statement of ringlet_alter. After a failure it has no effect, unless the result is
 * UNKNOWN or comes from the wait for a new index. Returns CONDITION if the rows violate a new
 * UNIQUE index. */
BASE_MUST int vtabi_run_alter(struct vtabi_host *host, const char *text, struct base_err *err);
/* Makes the definitions of the tables that the main file owns state what CQL has changed. It does
 * nothing in a transaction or beside another statement, and ignores failures. */
void vtabi_correct_schema(struct vtabi_host *host);
/* Lists the tables and views that have this schema and name. NULL matches any. A replicated `main`
 * includes its partitioned tables, as a file does. */
BASE_MUST int vtabi_alter_list_tables(struct vtabi_alter *a, const char *schema, const char *name,
                                      struct vtabi_table_name **out);
/* Connects a table in place of the previous one, and looks it up if it is a Ringlet table. */
BASE_MUST int vtabi_alter_open(struct vtabi_alter *a, const struct vtabi_table_name *name);
void vtabi_alter_fini(struct vtabi_alter *a);
/* Makes a->change give an entry of `extensions` the text in `value`, whose failure it reports. */
BASE_MUST int vtabi_alter_set_entry(struct vtabi_alter *a, const char *key, struct base_buf *value);
/* Moves `text`, a result of sqlite3_mprintf(), to the arena and sets *out to it. Returns NOMEM on
 * failure, or if `text` is NULL. */
BASE_MUST int vtabi_alter_take_text(struct vtabi_alter *a, char *text, const char **out);

/* indexes.c. */

/* Sets *out to the Ringlet table in `schema`, or in any database if that is NULL, that has the
 * statement's index. Sets it to NULL if there is none. The search changes the open table. */
BASE_MUST int vtabi_alter_find_index(struct vtabi_alter *a, const char *schema,
                                     const struct vtabi_table_name **out);
/* These fill in a->change for the open table, which must be bound. */
BASE_MUST int vtabi_alter_create_index(struct vtabi_alter *a);
BASE_MUST int vtabi_alter_drop_index(struct vtabi_alter *a);
/* Returns the name of an index that prevents dropping the column, or an empty slice. */
struct base_slice vtabi_alter_find_dependent_index(const struct vtabi_alter *a,
                                                   const struct model_column *column);

#endif
