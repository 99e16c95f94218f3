/* Private declarations of `ringlet sql`. sql.c reads and runs statements, and output.c prints their
 * results. */
#ifndef CLI_SQL_SQL_PRIVATE_H
#define CLI_SQL_SQL_PRIVATE_H

#include <sqlite3.h>
#include <stdbool.h>
#include <stdint.h>

#include "base/bytes.h"
#include "base/err.h"

struct cli_sql {
    sqlite3 *db;
    bool is_replicated;        /* the target is a link or the URL of a keyspace */
    bool is_cluster;           /* the location is a URL or a node */
    const char *database_file; /* NULL if the database is in memory */
    const char *keyspace;      /* the argument of -k, or NULL */
    /* The keyspace that is imported for unqualified names. It is NULL for a replicated database,
     * which has those tables already. */
    const char *own_keyspace;
    struct base_buf hidden;     /* the other imported keyspaces, each followed by a NUL */
    bool is_preparing;          /* SQLite is compiling a user's statement */
    bool has_action;            /* the authorizer was called for that statement */
    bool has_import;            /* that statement calls ringlet_import() */
    bool is_definition_refused; /* that statement would drop or rename an imported table */
    bool safe;                  /* --safe: the statements are untrusted */
    bool is_console;            /* --console: the statements come from the dashboard */
    bool json,
        is_json_line_open; /* is_json_line_open: a JSON line has been started but not finished */
    bool csv, colours;
    uint64_t rows_max;          /* maximum rows printed per statement; 0 for no limit */
    _Atomic uint64_t row_count; /* rows returned by the current statement so far */
};

/* Runs `text` with `values` bound as its parameters. If `out` is not NULL, appends the first column
 * of each row to it, followed by a NUL. */
BASE_MUST int cli_sql_query(struct cli_sql *sql, const char *text, const char *const *values,
                            int count, struct base_buf *out, struct base_err *err);

/* Runs a prepared statement to completion and prints its result as a table or as CSV. If
 * `sql->json` is set, prints one line instead, in one of these forms:
 *
 *   {"statement": "...", "columns": [{"name": "..."}, ...], "rows": [{...}, ...], "more": true}
 *   {"statement": "...", "changes": N}
 *
 * On failure the line is left open for cli_sql_print_error() to add "error". If two columns have
 * the same name, the second is called NAME:1, as in SQLite's own tables. Blobs are printed in
 * hexadecimal after 0x. "more" is present if the result had more than `rows_max` rows. */
BASE_MUST int cli_sql_run_and_print(struct cli_sql *sql, sqlite3_stmt *statement,
                                    struct base_err *err);
/* Prints the JSON line of a statement that has run without changing rows. */
void cli_sql_print_done(const char *text);
/* Prints `err` as the "error" member of the unfinished JSON line, or as a line of its own if there
 * is none. */
void cli_sql_print_error(const struct cli_sql *sql, const struct base_err *err);

/* names.c: the resolution of table names. No statement may run after an import has failed. */

/* Makes the keyspace of -k that of unqualified names in SQL, in CQL and in table definitions. */
BASE_MUST int cli_sql_use_keyspace(struct cli_sql *sql, struct base_err *err);
/* These two enclose a statement that calls ringlet_import(), and make the tables of other keyspaces
 * available only as KEYSPACE.TABLE. */
BASE_MUST int cli_sql_attach_barrier(struct cli_sql *sql, struct base_err *err);
BASE_MUST int cli_sql_hide_imports(struct cli_sql *sql, struct base_err *err);
/* Imports the connection's keyspace, and every keyspace whose name precedes a dot in `text`. */
BASE_MUST int cli_sql_import_referenced(struct cli_sql *sql, const char *text,
                                        struct base_err *err);
/* Detaches the other keyspaces. Returns false if there are none, or if a transaction uses them. */
bool cli_sql_detach_others(struct cli_sql *sql);
/* Implements SQLite's authorizer, whose context is a struct cli_sql. */
int cli_sql_authorize(void *ctx, int action, const char *name, const char *argument,
                      const char *schema, const char *trigger);

/* safe.c: the two steps of --safe. If either fails, no untrusted statement may run. */

/* Removes file access from SQLite and limits its memory, for the whole process. Also lowers the
 * process's priority and makes it exit with its parent. Call it before any other use of SQLite.
 * Returns an SQLite result code. */
BASE_MUST int cli_sql_confine_process(void);
/* Removes the functions and modules that untrusted SQL must not use. Call it once the
 * cluster or data directory is open, while no statement is running. */
BASE_MUST int cli_sql_confine_connection(sqlite3 *db, struct base_err *err);
/* Returns whether untrusted SQL may use a pragma. `argument` is NULL if it has none. */
bool cli_sql_is_safe_pragma(const char *name, const char *argument);

/* progress.c: if stderr is a terminal, shows the progress of a statement that has run for two
 * seconds: the elapsed time, the rows of partitioned tables that it has read and written, and the
 * rows that it has returned. It uses its own thread because the calling thread may be blocked
 * inside SQLite. */

/* Resets `sql->row_count` and starts the progress thread if stderr is a terminal. */
void cli_sql_progress_begin(struct cli_sql *sql);
/* Erases the progress line before other output. It reappears at the next update. */
void cli_sql_progress_pause(void);
/* Erases the progress line and joins the progress thread. */
void cli_sql_progress_end(void);

#endif
