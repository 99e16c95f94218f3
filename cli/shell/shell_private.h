/* Private declarations of `ringlet shell`. The shell has one connection and reads one input at a
 * time: a terminal, a file or the text of -e. SOURCE nests another input inside the current one. */
#ifndef CLI_SHELL_SHELL_PRIVATE_H
#define CLI_SHELL_SHELL_PRIVATE_H

#include <stdio.h>

#include "base/arena.h"
#include "cli/core/wait.h"
#include "cli/text/table.h"
#include "features/driver/driver.h"

#define CLI_SHELL_PAGE_SIZE 100 /* cqlsh's default, in rows */

struct cli_editor; /* line editor and history (edit.c) */

/* A source of statements. */
struct cli_shell_input {
    /* File name or "<stdin>". NULL for a terminal, where errors are printed without a location. */
    const char *name;
    FILE *file;              /* NULL when reading `text` or from the line editor */
    struct base_slice text;  /* unread part of the -e argument */
    unsigned line;           /* number of the last line read, starting at 1 */
    struct base_buf pending; /* lines that do not yet form a complete statement */
};

struct cli_shell {
    struct driver_config config;
    struct driver_connection cql;
    struct cli_shell_input *input; /* the innermost input being read */
    struct cli_editor *editor;     /* NULL if the shell is not interactive */
    bool tty, colours;     /* `tty` selects terminal behaviour, such as the ---MORE--- prompt. */
    FILE *out;             /* destination of results: stdout or the CAPTURE file */
    char *capture;         /* path of the CAPTURE file, or NULL */
    char *keyspace;        /* current keyspace, or NULL */
    char *user, *password; /* owned by the shell */
    /* Read from system.local on connecting, and owned by the shell. */
    char *cluster_name, *release_version, *cql_version;
    int consistency, serial_consistency;
    bool tracing, expand, paging; /* The settings of the TRACING, EXPAND and PAGING commands. */
    int page_size;
    bool stop;   /* EXIT was executed */
    bool failed; /* a statement has failed */
    bool lost;   /* the connection was lost */
    int depth;   /* nesting depth of SOURCE */
    /* The last statement was rejected with a syntax error. */
    bool has_syntax_error;
};

/* Input loop, connection and error reporting (shell.c). */

/* Executes the statements of `input` until its end or EXIT. Ctrl-C also ends a non-interactive
 * input. */
void cli_shell_run(struct cli_shell *shell, struct cli_shell_input *input);
/* Opens a new connection, closing any existing one, and selects the current keyspace on it. */
BASE_MUST int cli_shell_connect(struct cli_shell *shell, struct base_err *err);
/* Prints an error to stderr and sets `shell->failed`. The message is prefixed with the file name
 * and line number if the input has them. */
void cli_shell_fail(struct cli_shell *shell, const char *fmt, ...) BASE_PRINTF(2, 3);
/* Reports a request that received no response. Marks the connection as lost unless `rc` is a
 * timeout or an interrupt. */
void cli_shell_report_request_failure(struct cli_shell *shell, int rc, const struct base_err *err);
/* Reads a password from the terminal without echo. Returns a string that the caller must free, or
 * NULL if there is no terminal or nothing could be read. */
char *cli_shell_prompt_password(const char *prompt);
/* Returns a NUL-terminated copy of `s` that the caller must free. Aborts if out of memory. */
char *cli_shell_strdup(struct base_slice s);
/* Frees *string and replaces it with such a copy. */
void cli_shell_set_string(char **string, struct base_slice s);

/* Execution of CQL statements (query.c). */

/* Formats and runs a statement for the shell's own use, as driver_simple_query() does. Sets *rows
 * to its rows in `arena`. There are none after a failure, or unless they have `width` columns. The
 * statement is truncated to 1,023 bytes. */
int cli_shell_select(struct cli_shell *shell, struct base_arena *arena, size_t width,
                     struct base_reader *rows, struct base_err *err, const char *fmt, ...)
    BASE_PRINTF(6, 7);

/* Sends a CQL statement to the server and prints its rows, warnings and trace. */
void cli_shell_query(struct cli_shell *shell, struct base_slice statement);
/* Returns a query with the shell's consistency levels and page size. The query refers to
 * `statement` without copying it. */
struct cql_query cli_shell_make_query(const struct cli_shell *shell, struct base_slice statement);
/* Returns true if the server's page_size guardrail has refused the request. */
bool cli_shell_is_page_too_large(const struct cql_error *error);
/* Prints the server warnings in `prefix`, if any, to `shell->out`. */
void cli_shell_print_warnings(struct cli_shell *shell, const struct cql_prefix *prefix);

/* Traces, DESCRIBE and HELP (trace.c, describe.c, help.c). */

/* Prints the tracing session `id`. If `wait` is true, first polls until the session is complete or
 * the wait times out. */
void cli_shell_show_trace(struct cli_shell *shell, struct base_uuid id, bool wait);
/* Executes a DESCRIBE statement and prints the result (describe.c). */
void cli_shell_describe(struct cli_shell *shell, struct base_slice statement);
/* Prints help for each word in `topics`, or lists the topics if there is none (help.c). */
void cli_shell_help(struct cli_shell *shell, struct base_slice topics);

/* Shell commands (command.c). */

/* Executes `statement` and returns true if it is a shell command or empty. Otherwise returns false,
 * and the caller should send it to the server. */
bool cli_shell_try_command(struct cli_shell *shell, struct base_slice statement);
/* Closes the CAPTURE file, which must be open, and sends results to stdout again. Reports an error
 * and returns false if some output could not be written. */
bool cli_shell_end_capture(struct cli_shell *shell);
void cli_shell_show_host(struct cli_shell *shell);
void cli_shell_show_version(struct cli_shell *shell);

/* Line editing and tab completion (edit.c, complete.c). */

/* Creates the line editor. If `history` is true, the history is loaded from the user's history file
 * and saved there on close. */
BASE_MUST int cli_editor_open(struct cli_shell *shell, bool history, struct cli_editor **out,
                              struct base_err *err);
/* Saves the history, if it is persistent, and frees the editor. Accepts NULL. */
void cli_editor_close(struct cli_editor *editor);
enum cli_edit { CLI_EDIT_LINE, CLI_EDIT_END, CLI_EDIT_INTERRUPT };
/* Prompts for one line. Returns CLI_EDIT_LINE and sets `*line`, which is valid until the next call.
 * Returns CLI_EDIT_END at the end of input and CLI_EDIT_INTERRUPT on Ctrl-C. */
enum cli_edit cli_editor_read_line(struct cli_editor *editor, const char *prompt,
                                   struct base_slice *line);
/* Adds `statement` to the history. The caller must not pass statements that contain secrets. */
void cli_editor_add_history(struct cli_editor *editor, struct base_slice statement);
/* Prints the last `count` history entries, oldest first. */
void cli_editor_print_history(struct cli_editor *editor, FILE *out, int count);

#define CLI_COMPLETIONS_MAX 512
struct cli_completions {
    struct base_arena arena;
    const char *words[CLI_COMPLETIONS_MAX]; /* sorted, without duplicates */
    size_t count;
    size_t prefix_len; /* bytes at the end of the text that a completion replaces */
};
/* Computes tab completions for the end of `text` (complete.c): keywords that fit the preceding
 * tokens, and keyspace, table and column names queried from the server. The caller must free
 * out->arena. */
void cli_shell_complete(struct cli_shell *shell, struct base_slice text,
                        struct cli_completions *out);

/* The COPY command (copy.c). */

/* Parses and executes a COPY command. */
void cli_shell_copy(struct cli_shell *shell, struct base_slice statement);

#endif
