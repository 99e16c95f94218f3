/* Private declarations of the shell's COPY command. copy.c parses the options and resolves the
 * columns, copy_to.c exports rows and copy_from.c imports them. */
#ifndef CLI_SHELL_COPY_PRIVATE_H
#define CLI_SHELL_COPY_PRIVATE_H

#include "base/arena.h"
#include "cli/text/csv.h"
#include "cli/text/format.h"

struct cli_shell;

enum { CLI_COPY_COLUMNS_MAX = 1024 };
enum cli_copy_kind { CLI_COPY_PARTITION_KEY, CLI_COPY_CLUSTERING, CLI_COPY_REGULAR };

struct cli_copy_column {
    const char *name; /* unquoted name */
    const char *cql;  /* quoted name, for use in statements */
    enum cli_copy_kind kind;
    int position;              /* index within the partition key or the clustering key */
    bool is_counter, skip;     /* `skip` is set if SKIPCOLS lists the column. */
    bool is_static, has_check; /* set by COPY FROM */
};
/* The options and state of one COPY command. */
struct cli_copy {
    struct cli_shell *shell;
    struct base_arena arena;
    const char *keyspace, *table, *path; /* path is NULL for STDIN and STDOUT */
    bool is_export;                      /* true for COPY TO, false for COPY FROM */
    struct cli_copy_column columns[CLI_COPY_COLUMNS_MAX]; /* the file's columns, in order */
    size_t column_count;
    const struct cli_copy_column *keys; /* the table's primary key columns, in key order */
    size_t key_count;                   /* primary key columns in the table */
    struct cli_csv_dialect dialect;
    bool header; /* the first line holds the column names */
    /* Values of the text options, which are described in help.c. */
    const char *skip_columns, *error_file, *rate_file, *begin_token, *end_token;
    struct cli_format format; /* of the values, in both directions */
    /* Values of the numeric options. A negative limit means no limit. */
    int64_t page_size, output_size_max, rows_max, skip_rows, parse_errors_max, insert_errors_max,
        rate, ttl, attempts_max, backoff_attempts_max, in_flight_max;
    int64_t float_digits, double_digits;
    double report_s, page_timeout_s, request_timeout_s; /* seconds; 0 if not given */
    /* Progress reporting: the monotonic times of the start and of the last report, and the row
     * count of that report. */
    uint64_t started_ns, reported_ns, reported_rows;
};

/* Prints "Processed: N rows; Rate: ..." to stderr if that is a terminal, at most once every
 * `report_s` seconds. If `last` is true, prints the final line to stdout instead, regardless of the
 * interval. */
void cli_copy_report_progress(struct cli_copy *copy, uint64_t rows, bool last);
/* Prints a status message to stdout. Does nothing if the rows are being exported to stdout. */
void cli_copy_print_status(const struct cli_copy *copy, const char *fmt, ...) BASE_PRINTF(2, 3);
/* Returns the seconds elapsed since the copy started. The result is always positive. */
double cli_copy_elapsed_seconds(const struct cli_copy *copy);
/* Formats the elapsed time, for example as "2 minutes, and 3.100 seconds". */
void cli_copy_format_elapsed(const struct cli_copy *copy, char text[96]);
/* Exports the table as CSV. Reports errors through cli_shell_fail(). */
void cli_copy_to(struct cli_copy *copy);
/* Imports CSV records into the table. Reports errors through cli_shell_fail(). */
void cli_copy_from(struct cli_copy *copy);

#endif
