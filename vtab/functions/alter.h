/* What ringlet_alter's statements on columns (alter.c) share with those on indexes (indexes.c). */
#ifndef VTAB_FUNCTIONS_ALTER_H
#define VTAB_FUNCTIONS_ALTER_H

#include "vtab/definition/alter.h"
#include "vtab/functions/functions.h"
#include "vtab/table/edits.h"

/* A table of the connection. The list is in the order in which SQLite resolves a name. */
struct vtabi_table_name {
    const char *schema, *name;
    bool is_virtual;
    bool has_usual_link; /* all such Ringlet tables of its database have the same link */
    struct vtabi_table_name *next;
};

/* The state of one statement. Zero-initialize all but `host`, `arena` and `err`. */
struct vtabi_alter {
    struct vtabi_host *host;
    struct base_arena arena;
    struct base_err *err;
    struct vtabi_statement statement;
    /* vtabi_alter_open() sets the remaining members. */
    struct vtabi_table *table;       /* NULL if it is no Ringlet table */
    sqlite3_stmt *pin;               /* keeps `table` connected */
    struct model_schema *schema;     /* includes the transaction's edits */
    const struct model_table *found; /* the CQL table in `schema` */
    struct vtabi_index *indexes;     /* its SQL indexes */
};

/* alter.c. */

/* Lists the tables and views that have this schema and name. NULL matches any. */
BASE_MUST int vtabi_alter_list_tables(struct vtabi_alter *a, const char *schema, const char *name,
                                      struct vtabi_table_name **out);
/* Connects a table in place of the previous one, and looks it up if it is a Ringlet table. */
BASE_MUST int vtabi_alter_open(struct vtabi_alter *a, const struct vtabi_table_name *name);
void vtabi_alter_fini(struct vtabi_alter *a);
/* Adds an edit of a->found to the transaction. */
BASE_MUST int vtabi_alter_edit(struct vtabi_alter *a, enum node_edit_kind kind, uint32_t id,
                               struct base_slice name, enum vtabi_edit_role role);
/* Adds the edit that gives an entry of `extensions` the text in `value`, whose failure it reports.
 * Unless `indexed_column` is 0, the edit has the role VTABI_EDIT_INDEX for that column. */
BASE_MUST int vtabi_alter_set_entry(struct vtabi_alter *a, const char *key, struct base_buf *value,
                                    uint32_t indexed_column);
/* Runs a CQL statement at once. `format` is that of sqlite3_mprintf(). */
BASE_MUST int vtabi_alter_run_cql(struct vtabi_alter *a, const char *format, ...);

/* Declares the table again, with the transaction's edits, and binds it. */
BASE_MUST int vtabi_alter_reopen(struct vtabi_alter *a, const struct vtabi_table_name *name);
/* Creates the CQL column of `added`, a definition of one column, under a hidden name. The commit
 * gives it its own. */
BASE_MUST int vtabi_alter_create_column(struct vtabi_alter *a, struct vtabi_definition added,
                                        uint32_t *id);
/* Adds the edit that drops a column. */
BASE_MUST int vtabi_alter_hide_column(struct vtabi_alter *a, const struct model_column *column);

/* indexes.c. */

/* Initializes `a`, and opens the table that the arguments (table [, schema]) of the cursor's
 * function name. The caller must finalize `a` if a->host has been set. */
BASE_MUST int vtabi_alter_open_argument(struct vtabi_alter *a,
                                        const struct vtabi_function_cursor *cursor, int argc,
                                        sqlite3_value **argv, struct base_err *err);

/* Sets *out to the Ringlet table in `schema`, or in any database if that is NULL, that has the
 * statement's index. Sets it to NULL if there is none. The search changes the open table. */
BASE_MUST int vtabi_alter_find_index(struct vtabi_alter *a, const char *schema,
                                     const struct vtabi_table_name **out);
/* These execute the statement on the open table, which must be bound. */
BASE_MUST int vtabi_alter_create_index(struct vtabi_alter *a);
BASE_MUST int vtabi_alter_drop_index(struct vtabi_alter *a);
/* Returns the name of an index that prevents dropping the column, or an empty slice. */
struct base_slice vtabi_alter_find_dependent_index(const struct vtabi_alter *a,
                                                   const struct model_column *column);

#endif
