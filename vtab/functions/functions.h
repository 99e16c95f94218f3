/* The SQL functions and the table-valued functions. */
#ifndef VTAB_FUNCTIONS_FUNCTIONS_H
#define VTAB_FUNCTIONS_FUNCTIONS_H

#include "vtab/schema/table.h"

/* table_function.c. */

/* The user data of a registered function of either kind. It holds a reference to the host. */
struct vtabi_registration {
    struct vtabi_host *host;
    const void *function; /* its static description */
    /* What the function keeps between its calls, or NULL, and the function that frees it. */
    void *state;
    void (*free_state)(void *state);
};
/* Returns NULL if memory is exhausted. */
struct vtabi_registration *vtabi_registration_new(struct vtabi_host *host, const void *function);
void vtabi_registration_free(void *registration);

enum { VTABI_ARGUMENTS_MAX = 65 }; /* of a table-valued function */

/* The first member of a table-valued function's cursor. The others are zero when a scan starts. */
struct vtabi_function_cursor {
    sqlite3_vtab_cursor base; /* must be first */
    struct vtabi_host *host;
    const struct vtabi_table_function *function;
    struct vtabi_site *site; /* NULL until vtabi_function_cursor_open_site() */
    struct base_buf scratch; /* empty when a scan starts */
    sqlite3_int64 rowid;     /* counts from 0, unless `start` sets it */
    bool has_row;
    /* The hold on the statement's snapshot, which lasts from one scan to the next. */
    struct vtabi_function_hold {
        struct vtabi_site *site; /* NULL if there is none */
        struct node_snapshot_hold snapshot;
    } hold;
    sqlite3_value *arguments[VTABI_ARGUMENTS_MAX]; /* copies; NULL if not given */
};

/* A table-valued function, which is an eponymous table whose hidden columns are its arguments. */
struct vtabi_table_function {
    const char *name;
    const char *columns; /* the column definitions: first the results, then the named arguments */
    int result_count, argument_count;
    int numbered_count; /* the last arguments, which are named v1, v2, … and cannot be skipped */
    bool allows_stored_sql; /* views and triggers may use the function */
    bool allows_restricted; /* a connection keeps it after vtabi_restrict() */
    bool holds_snapshot;    /* `start` calls vtabi_function_cursor_hold_snapshot() */
    double estimated_cost;
    sqlite3_int64 estimated_rows;
    size_t cursor_size;
    /* Consumes or refuses the order of a query, and returns an SQLite result code. May be NULL. */
    int (*plan_order)(sqlite3_vtab *vtab, sqlite3_index_info *info);
    /* Starts a scan with the given arguments. `argc` is 0 if the first one is missing. */
    int (*start)(void *cursor, int argc, sqlite3_value **argv, struct base_err *err);
    /* Moves to the first or the next row, and sets `has_row`. */
    int (*next)(void *cursor, struct base_err *err);
    /* Implements xColumn for a result column, and returns an SQLite result code. */
    int (*get_column)(void *cursor, sqlite3_context *context, int column);
    /* Frees the state of a scan, which may have failed or never started. May be NULL. */
    void (*stop)(void *cursor);
};
extern const struct vtabi_table_function vtabi_changes_function, vtabi_columns_function,
    vtabi_definition_function, vtabi_indexes_function, vtabi_query_function, vtabi_scan_function;

/* Registers `function`, which must be static. Returns an SQLite result code. */
int vtabi_table_function_register(struct vtabi_host *host,
                                  const struct vtabi_table_function *function);
/* Sets c->site as vtabi_host_open_default_site() does, and keeps it open until the scan stops. */
BASE_MUST int vtabi_function_cursor_open_site(struct vtabi_function_cursor *c, bool create,
                                              struct base_err *err);
/* Holds the snapshot of c->site for reads of `table`, which may be NULL, until the next scan has
 * started or the cursor is closed. Returns NOMEM on failure. */
BASE_MUST int vtabi_function_cursor_hold_snapshot(struct vtabi_function_cursor *c,
                                                  const struct model_table *table,
                                                  struct base_err *err);

/* functions.c, eponymous.c, cql_names.c. */

/* Registers the functions of both kinds. Returns an SQLite result code. */
int vtabi_functions_register(struct vtabi_host *host);
/* Deletes the functions that a connection must not have after vtab_confine(). Returns an SQLite
 * result code. */
int vtabi_functions_confine(struct vtabi_host *host);
/* Registers ringlet_tables and the other eponymous tables that describe the node. Returns an SQLite
 * result code. */
int vtabi_eponymous_register(struct vtabi_host *host);
/* Registers uuid() and the other functions that have CQL's names, except those that the connection
 * already has. Returns an SQLite result code. */
int vtabi_cql_names_register(struct vtabi_host *host);

/* import.c. */

/* Imports all tables of the keyspace `name` and appends their qualified names to `names`, followed
 * by the reasons for those that SQL cannot serve. Returns NOTFOUND if there is no such keyspace, or
 * EXISTS if another database has its name. */
BASE_MUST int vtabi_import_keyspace(struct vtabi_host *host, const char *name,
                                    struct base_buf *names, struct base_err *err);
/* Returns the Ringlet table of this name, or NULL. Preparing a statement makes SQLite connect the
 * table. */
struct vtabi_table *vtabi_connect_table(struct vtabi_host *host, const char *schema,
                                        const char *name);

/* script.c. */

/* Executes the CQL statements in the file at `path` on the default site until one fails, and sets
 * *count to the number that have succeeded. The error of a statement names its file and line. */
BASE_MUST int vtabi_run_script(struct vtabi_host *host, const char *path, int *count,
                               struct base_err *err);

/* push.c. */

/* Implements ringlet_push(), whose `registration` keeps the target. `options` are the arguments
 * after the table. Returns INVALID, READONLY, or the errors of push_run(). */
BASE_MUST int vtabi_push(struct vtabi_registration *registration, struct vtabi_table *table,
                         const char *url, int option_count, sqlite3_value **options,
                         int64_t *sent_rows, struct base_err *err);
/* Implements ringlet_push_forget(). Returns INVALID, READONLY, or the errors of push_forget(). */
BASE_MUST int vtabi_push_forget(struct vtabi_table *table, struct base_err *err);

/* query.c: CQL statements with bound values. */

/* Executes one CQL statement on the default site, with `argv` as its bind values. Appends the
 * result to `out`, and sets *rows if it consists of rows in JSON. */
BASE_MUST int vtabi_run_cql(struct vtabi_host *host, struct base_slice text, int argc,
                            sqlite3_value **argv, struct base_buf *out, bool *rows,
                            struct base_err *err);

#endif
