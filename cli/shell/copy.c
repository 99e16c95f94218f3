/* cqlsh's COPY command: parses the statement and its options, resolves the table's columns and
 * reports progress. See copy_private.h. */
#include "cli/shell/copy_private.h"
#include "cli/shell/shell_private.h"
#include "cli/text/statement.h"
#include "model/type/type.h"

#include <ctype.h>
#include <errno.h>
#include <strings.h>
#include <unistd.h>

/* Progress. */

double cli_copy_elapsed_seconds(const struct cli_copy *c)
{
    double s = (double)(cli_now_ns() - c->started_ns) / 1e9;
    return s > 0.0005 ? s : 0.0005;
}

void cli_copy_format_elapsed(const struct cli_copy *c, char text[96])
{
    static const struct {
        unsigned seconds;
        const char *name;
    } units[] = {{86400, "day"}, {3600, "hour"}, {60, "minute"}};
    double s = cli_copy_elapsed_seconds(c);
    unsigned long whole_seconds = (unsigned long)s;
    size_t n = 0;
    for (size_t i = 0; i < BASE_COUNT(units); i++) {
        unsigned long count = whole_seconds / units[i].seconds;
        whole_seconds %= units[i].seconds;
        if (count)
            n += (size_t)snprintf(text + n, 96 - n, "%lu %s%s, ", count, units[i].name,
                                  count == 1 ? "" : "s");
    }
    snprintf(text + n, 96 - n, "%s%.3f seconds", n ? "and " : "",
             s - (double)((unsigned long)s - whole_seconds));
}

void cli_copy_print_status(const struct cli_copy *c, const char *fmt, ...)
{
    va_list ap;
    if (c->is_export && !c->path)
        return;
    va_start(ap, fmt);
    vprintf(fmt, ap);
    va_end(ap);
    fflush(stdout);
}

void cli_copy_report_progress(struct cli_copy *c, uint64_t rows, bool last)
{
    uint64_t now_ns = cli_now_ns();
    double span = (double)(now_ns - c->reported_ns) / 1e9,
           average = (double)rows / cli_copy_elapsed_seconds(c);
    if (!last && span < c->report_s)
        return;

    double rate = average; /* rows per second between the last two reports */
    if (c->reported_rows && !(last && rows == c->reported_rows))
        rate = (double)(rows - c->reported_rows) / (span > 0.001 ? span : 0.001);
    c->reported_ns = now_ns;
    c->reported_rows = rows;

    if (last)
        cli_copy_print_status(
            c, "%sProcessed: %llu rows; Rate: %7.0f rows/s; Avg. rate: %7.0f rows/s\n",
            isatty(STDERR_FILENO) ? "\r" : "", (unsigned long long)rows, rate, average);
    else if (isatty(STDERR_FILENO))
        fprintf(stderr, "\rProcessed: %llu rows; Rate: %7.0f rows/s; Avg. rate: %7.0f rows/s",
                (unsigned long long)rows, rate, average);
}

/* Options. */

#define SINGLE_PROCESS_REASON                                                                      \
    "COPY uses one process and one connection, with up to MAXINFLIGHTMESSAGES rows in flight"
/* The syntax of an option's value. FIXED marks a cqlsh option that cannot be varied here. */
enum syntax { TEXT, CHARACTER, NUMBER, FLAG, SECONDS, BOOLSTYLE, FIXED };
#define FIELD(name) offsetof(struct cli_copy, name)
enum direction { BOTH, TO, FROM };
static const struct option {
    const char *name;
    enum syntax syntax;
    enum direction direction;
    size_t at; /* offset of the field in struct cli_copy */
    /* Used for FIXED options, which cqlsh has but which cannot be varied here. `words` lists the
     * accepted values, separated by spaces, and `why` explains why others are rejected. */
    const char *words, *why;
} options[] = {
    {"delimiter", CHARACTER, BOTH, FIELD(dialect.delimiter), NULL, NULL},
    {"quote", CHARACTER, BOTH, FIELD(dialect.quote), NULL, NULL},
    {"escape", CHARACTER, BOTH, FIELD(dialect.escape), NULL, NULL},
    {"header", FLAG, BOTH, FIELD(header), NULL, NULL},
    {"null", TEXT, BOTH, FIELD(format.null), NULL, NULL},
    {"datetimeformat", TEXT, BOTH, FIELD(format.date_time_format), NULL, NULL},
    {"decimalsep", CHARACTER, BOTH, FIELD(format.decimal_separator), NULL, NULL},
    {"thousandssep", TEXT, BOTH, FIELD(format.thousands), NULL, NULL},
    {"boolstyle", BOOLSTYLE, BOTH, 0, NULL, NULL},
    {"reportfrequency", SECONDS, BOTH, FIELD(report_s), NULL, NULL},
    {"ratefile", TEXT, BOTH, FIELD(rate_file), NULL, NULL},
    {"maxattempts", NUMBER, BOTH, FIELD(attempts_max), NULL, NULL},
    {"numprocesses", FIXED, BOTH, 0, "1", SINGLE_PROCESS_REASON},
    {"encoding", FIXED, BOTH, 0, "utf8 utf-8", "files are read and written in UTF-8"},
    {"configfile", FIXED, BOTH, 0, "", "specify options in the statement"},
    {"pagesize", NUMBER, TO, FIELD(page_size), NULL, NULL},
    {"pagetimeout", SECONDS, TO, FIELD(page_timeout_s), NULL, NULL},
    {"maxrequests", FIXED, TO, 0, "1", "pages are requested one at a time"},
    {"begintoken", TEXT, TO, FIELD(begin_token), NULL, NULL},
    {"endtoken", TEXT, TO, FIELD(end_token), NULL, NULL},
    {"maxoutputsize", NUMBER, TO, FIELD(output_size_max), NULL, NULL},
    {"floatprecision", NUMBER, TO, FIELD(float_digits), NULL, NULL},
    {"doubleprecision", NUMBER, TO, FIELD(double_digits), NULL, NULL},
    {"chunksize", FIXED, FROM, 0, "", SINGLE_PROCESS_REASON},
    {"minbatchsize", FIXED, FROM, 0, "1", "each row is sent in its own request"},
    {"maxbatchsize", FIXED, FROM, 0, "1", "each row is sent in its own request"},
    {"maxbackoffattempts", NUMBER, FROM, FIELD(backoff_attempts_max), NULL, NULL},
    {"maxpendingchunks", FIXED, FROM, 0, "", SINGLE_PROCESS_REASON},
    {"requesttimeout", SECONDS, FROM, FIELD(request_timeout_s), NULL, NULL},
    {"childtimeout", FIXED, FROM, 0, "", SINGLE_PROCESS_REASON},
    {"preparedstatements", FIXED, FROM, 0, "true",
     "rows are always sent with a prepared statement"},
    {"maxinflightmessages", NUMBER, FROM, FIELD(in_flight_max), NULL, NULL},
    {"ingestrate", NUMBER, FROM, FIELD(rate), NULL, NULL},
    {"maxrows", NUMBER, FROM, FIELD(rows_max), NULL, NULL},
    {"skiprows", NUMBER, FROM, FIELD(skip_rows), NULL, NULL},
    {"skipcols", TEXT, FROM, FIELD(skip_columns), NULL, NULL},
    {"maxparseerrors", NUMBER, FROM, FIELD(parse_errors_max), NULL, NULL},
    {"maxinserterrors", NUMBER, FROM, FIELD(insert_errors_max), NULL, NULL},
    {"errfile", TEXT, FROM, FIELD(error_file), NULL, NULL},
    {"ttl", NUMBER, FROM, FIELD(ttl), NULL, NULL},
};

/* Parses BOOLSTYLE, two distinct comma-separated words for true and false. */
static bool set_bool_style(struct cli_copy *c, const char *value)
{
    const char *comma = strchr(value, ',');
    if (!comma || comma == value || !comma[1] || strchr(comma + 1, ','))
        return false;
    const char *false_text = comma + 1 + strspn(comma + 1, " ");
    c->format.true_text = base_arena_strdup(&c->arena, base_slice(value, (size_t)(comma - value)));
    c->format.false_text = base_arena_strdup(&c->arena, base_slice_str(false_text));
    return c->format.true_text && c->format.false_text && *c->format.false_text &&
           strcasecmp(c->format.true_text, c->format.false_text) != 0;
}

/* Returns true if `value` is one of the space-separated `words`, ignoring case. */
static bool is_allowed_value(const char *words, const char *value)
{
    for (size_t len; *words; words += len + (words[len] == ' ')) {
        len = strcspn(words, " ");
        if (strlen(value) == len && strncasecmp(words, value, len) == 0)
            return true;
    }
    return false;
}

/* Parses `value` into the option's field of `c`. Returns false if the value is invalid. */
static bool set_option(struct cli_copy *c, const struct option *o, const char *value)
{
    void *field = (char *)c + o->at;
    char *end;

    switch (o->syntax) {
    case TEXT:
        *(const char **)field = value;
        return true;
    case CHARACTER:
        if (strcmp(value, "\\t") == 0)
            value = "\t";
        *(char *)field = value[0];
        return value[0] && !value[1];
    case NUMBER:
        *(int64_t *)field = strtoll(value, &end, 10);
        return *value && !*end;
    case FLAG:
        *(bool *)field = strcasecmp(value, "true") == 0;
        return *(bool *)field || strcasecmp(value, "false") == 0;
    case SECONDS:
        *(double *)field = strtod(value, &end);
        return *value && !*end && *(double *)field > 0;
    case BOOLSTYLE:
        return set_bool_style(c, value);
    case FIXED:
        return is_allowed_value(o->words, value);
    }
    return false;
}

/* Returns the option with this name, or NULL if there is none for the direction of the copy. */
static const struct option *find_option(const struct cli_copy *c, const struct cli_token *name)
{
    for (size_t i = 0; i < BASE_COUNT(options); i++)
        if (cli_token_is(name, options[i].name) &&
            options[i].direction != (c->is_export ? FROM : TO))
            return &options[i];
    return NULL;
}

static void report_invalid_option(const struct cli_copy *c, const struct option *o,
                                  const char *value)
{
    char name[32];
    size_t i = 0;
    for (; o->name[i] && i + 1 < sizeof name; i++)
        name[i] = (char)toupper((unsigned char)o->name[i]);
    name[i] = 0;
    if (o->syntax != FIXED)
        cli_shell_fail(c->shell, "COPY: %s cannot be '%s'", name, value);
    else if (*o->words)
        cli_shell_fail(c->shell, "COPY: %s cannot be '%s', only %.*s: %s", name, value,
                       (int)strcspn(o->words, " "), o->words, o->why);
    else
        cli_shell_fail(c->shell, "COPY: option %s is not supported: %s", name, o->why);
}

/* Parses and applies one "name = value" option. */
static bool parse_option(struct cli_copy *c, struct base_slice *rest)
{
    struct base_buf text;
    struct cli_token name = cli_token_next(rest), equals = cli_token_next(rest),
                     value = cli_token_next(rest);
    const struct option *o = find_option(c, &name);

    if (name.kind != CLI_TOKEN_WORD || !cli_token_is(&equals, "=") || value.kind == CLI_TOKEN_END)
        return false;
    if (!o) {
        cli_shell_fail(c->shell, "Unrecognized COPY %s options: %.*s", c->is_export ? "TO" : "FROM",
                       BASE_SLICE_ARG(name.text));
        return false;
    }

    /* a minus sign that is a separate token */
    if (value.kind == CLI_TOKEN_SYMBOL && value.text.data[0] == '-')
        value = cli_token_next(rest);

    base_buf_init_in_arena(&text, &c->arena, 1 << 20);
    const char *unquoted = cli_token_unquote(&value, &text) == BASE_OK ? (char *)text.data : NULL;
    if (unquoted && set_option(c, o, unquoted))
        return true;
    report_invalid_option(c, o, unquoted ? unquoted : "");
    return false;
}

/* Columns. */

static const char *quote_name(struct cli_copy *c, const char *name)
{
    struct base_buf text;
    base_buf_init_in_arena(&text, &c->arena, 65536);
    base_buf_record(&text, model_put_quoted(&text, base_slice_str(name)));
    base_buf_add_u8(&text, 0);
    return base_buf_end(&text) == BASE_OK ? (const char *)text.data : "\"\"";
}

static int compare_columns(const void *a, const void *b)
{
    const struct cli_copy_column *x = a, *y = b;
    if (x->kind != y->kind)
        return (int)x->kind - (int)y->kind;
    return x->kind != CLI_COPY_REGULAR ? x->position - y->position : strcmp(x->name, y->name);
}

/* Loads the table's columns from system_schema into `all`: primary key columns in key order, then
 * the others by name. */
static bool load_columns(struct cli_copy *c, struct cli_copy_column *all, size_t *count)
{
    struct base_reader rows;
    struct cql_value cells[4];
    struct base_err err = {0};

    if (strchr(c->keyspace, '\'') || strchr(c->table, '\''))
        return false;

    int rc = cli_shell_select(
        c->shell, &c->arena, 4, &rows, &err,
        "SELECT column_name, kind, position, type FROM system_schema.columns WHERE "
        "keyspace_name = '%s' AND table_name = '%s'",
        c->keyspace, c->table);
    if (rc != BASE_OK) {
        cli_shell_fail(c->shell, "%s", err.text);
        return false;
    }

    *count = 0;
    while (*count < CLI_COPY_COLUMNS_MAX && cql_next_row(&rows, cells, 4)) {
        struct cli_copy_column *column = &all[(*count)++];
        bool is_key = base_slice_equal(cells[1].bytes, BASE_SLICE_LIT("partition_key"));
        column->name = base_arena_strdup(&c->arena, cells[0].bytes);
        column->kind = is_key ? CLI_COPY_PARTITION_KEY
                       : base_slice_equal(cells[1].bytes, BASE_SLICE_LIT("clustering"))
                           ? CLI_COPY_CLUSTERING
                           : CLI_COPY_REGULAR;
        column->position =
            cells[2].bytes.len == 4 ? (int32_t)base_get_be32(cells[2].bytes.data) : 0;
        column->is_counter = base_slice_equal(cells[3].bytes, BASE_SLICE_LIT("counter"));
        column->cql = column->name ? quote_name(c, column->name) : "";
        c->key_count += column->kind != CLI_COPY_REGULAR;
        if (!column->name)
            return false;
    }

    if (*count == 0)
        cli_shell_fail(c->shell,
                       "Table '%s' not found in keyspace '%s'; DESCRIBE TABLES lists the tables",
                       c->table, c->keyspace);
    qsort(all, *count, sizeof *all, compare_columns);
    return *count > 0;
}

/* Returns true if `name` occurs in the comma-separated `list`, which may be NULL. */
static bool is_listed(const char *list, const char *name)
{
    for (const char *at = list; at && *at;) {
        size_t len = strcspn(at, ",");
        const char *begin = at, *end = at + len;
        while (begin < end && isspace((unsigned char)*begin))
            begin++;
        while (end > begin && isspace((unsigned char)end[-1]))
            end--;
        if ((size_t)(end - begin) == strlen(name) &&
            strncmp(begin, name, (size_t)(end - begin)) == 0)
            return true;
        at += len + (at[len] == ',');
    }
    return false;
}

/* Selects the file's columns: those in `names`, or all of the table's if `name_count` is 0. An
 * import must include every primary key column. */
static bool choose_columns(struct cli_copy *c, const char *const *names, size_t name_count)
{
    struct cli_copy_column *all = base_arena_zalloc(&c->arena, CLI_COPY_COLUMNS_MAX * sizeof *all);
    size_t count, used = 0;
    if (!all || !load_columns(c, all, &count))
        return false;

    c->keys = all;
    for (size_t i = 0; i < (name_count ? name_count : count); i++) {
        size_t at = name_count ? 0 : i;
        while (name_count && at < count && strcmp(all[at].name, names[i]) != 0)
            at++;
        if (at >= count) {
            cli_shell_fail(c->shell,
                           "Invalid column name %s; DESCRIBE TABLE name lists the columns",
                           names[i]);
            return false;
        }
        struct cli_copy_column *column = &c->columns[c->column_count++];
        *column = all[at];
        column->skip = !c->is_export && is_listed(c->skip_columns, column->name);
        used += !column->skip;
    }

    for (size_t i = 0; !c->is_export && i < count && all[i].kind != CLI_COPY_REGULAR; i++) {
        bool given = false;
        for (size_t k = 0; k < c->column_count; k++)
            given = given || (!c->columns[k].skip && strcmp(c->columns[k].name, all[i].name) == 0);
        if (!given) {
            cli_shell_fail(c->shell, "Primary key column '%s' missing or skipped", all[i].name);
            return false;
        }
    }

    if (used == 0)
        cli_shell_fail(c->shell, "No column specified");
    return used > 0;
}

/* Parsing and execution. */

/* Consumes the next token and returns true if it is `word`. */
static bool accept_word(struct base_slice *rest, const char *word)
{
    struct base_slice after = *rest;
    const struct cli_token token = cli_token_next(&after);
    if (!cli_token_is(&token, word))
        return false;
    *rest = after;
    return true;
}

/* Consumes a token. Returns its identifier, allocated in the arena, or NULL if it is not one. */
static const char *parse_identifier(struct cli_copy *c, struct base_slice *rest)
{
    const struct cli_token token = cli_token_next(rest);
    return cli_token_copy_name(&token, &c->arena);
}

/* Parses "[WITH name = value [AND ...]]". */
static bool parse_options(struct cli_copy *c, struct base_slice rest)
{
    for (const char *word = "with"; accept_word(&rest, word); word = "and")
        if (!parse_option(c, &rest))
            return false;
    return cli_token_next(&rest).kind == CLI_TOKEN_END;
}

/* Parses "COPY [keyspace.]table [(column, ...)] TO|FROM 'path'|STDIN|STDOUT". Returns false on a
 * syntax error. */
static bool parse_copy(struct cli_copy *c, struct base_slice *rest, const char **names,
                       size_t *name_count)
{
    struct base_buf text;

    cli_token_next(rest);
    c->table = parse_identifier(c, rest);
    c->keyspace = c->shell->keyspace;
    if (accept_word(rest, ".")) {
        c->keyspace = c->table;
        c->table = parse_identifier(c, rest);
    }
    if (!c->table)
        return false;

    if (accept_word(rest, "(")) {
        do {
            names[*name_count] = parse_identifier(c, rest);
            if (!names[*name_count] || ++*name_count == CLI_COPY_COLUMNS_MAX)
                return false;
        } while (accept_word(rest, ","));
        if (!accept_word(rest, ")"))
            return false;
    }

    c->is_export = accept_word(rest, "to");
    if (!c->is_export && !accept_word(rest, "from"))
        return false;
    if (accept_word(rest, c->is_export ? "stdout" : "stdin"))
        return true;

    const struct cli_token token = cli_token_next(rest);
    base_buf_init_in_arena(&text, &c->arena, 65536);
    if (token.kind == CLI_TOKEN_STRING && cli_token_unquote(&token, &text) == BASE_OK)
        c->path = (const char *)text.data;
    return c->path != NULL;
}

/* Writes the final row count and average rate to RATEFILE, if that option is set. */
static void write_rate_file(const struct cli_copy *c, uint64_t rows)
{
    FILE *file = c->rate_file ? fopen(c->rate_file, "we") : NULL;
    if (file)
        fprintf(file, "Processed: %llu rows; Avg. rate: %.0f rows/s\n", (unsigned long long)rows,
                (double)rows / cli_copy_elapsed_seconds(c));
    if (c->rate_file && (!file || fclose(file) != 0))
        cli_shell_fail(c->shell, "COPY: RATEFILE: %s: %s", c->rate_file, strerror(errno));
}

/* Parses the statement and selects the columns. Returns false after reporting an error. */
static bool prepare_copy(struct cli_copy *c, struct base_slice rest)
{
    const char *names[CLI_COPY_COLUMNS_MAX];
    size_t name_count = 0;
    const bool is_parsed = parse_copy(c, &rest, names, &name_count);
    if (is_parsed && !c->keyspace)
        cli_shell_fail(c->shell, "Not in any keyspace.");
    else if (is_parsed && parse_options(c, rest))
        return choose_columns(c, names, name_count);
    else if (!is_parsed || !c->shell->failed)
        cli_shell_fail(c->shell, "Improper COPY command. Type HELP COPY for its syntax.");
    return false;
}

static void run_copy(struct cli_copy *c)
{
    if (c->page_timeout_s <= 0) /* cqlsh's default: 10 s per 1000 rows in a page */
        c->page_timeout_s = c->page_size > 1000 ? (double)c->page_size / 100 : 10;

    cli_copy_print_status(c, "\nStarting copy of %s.%s with columns [", c->keyspace, c->table);
    for (size_t i = 0, count = 0; i < c->column_count; i++)
        if (!c->columns[i].skip)
            cli_copy_print_status(c, "%s%s", count++ ? ", " : "", c->columns[i].name);
    cli_copy_print_status(c, "].\n");

    c->started_ns = c->reported_ns = cli_now_ns();
    if (c->is_export)
        cli_copy_to(c);
    else
        cli_copy_from(c);
    write_rate_file(c, c->reported_rows);
}

void cli_shell_copy(struct cli_shell *shell, struct base_slice statement)
{
    struct cli_copy *c = calloc(1, sizeof *c);
    BASE_ASSERT(c);
    *c = (struct cli_copy){.shell = shell,
                           .dialect = {',', '"', '\\'},
                           .format = cli_format_copy,
                           .page_size = 1000,
                           .output_size_max = -1,
                           .rows_max = -1,
                           .parse_errors_max = -1,
                           .insert_errors_max = 1000,
                           .rate = 100000,
                           .ttl = -1,
                           .attempts_max = 5,
                           .backoff_attempts_max = 12,
                           .request_timeout_s = 60,
                           .in_flight_max = 512,
                           .float_digits = CLI_DIGITS_EXACT,
                           .double_digits = CLI_DIGITS_EXACT,
                           .report_s = 0.25};
    base_arena_init(&c->arena);

    const bool failed = shell->failed;
    shell->failed = false;
    if (prepare_copy(c, statement))
        run_copy(c);
    shell->failed = shell->failed || failed;

    base_arena_fini(&c->arena);
    free(c);
}
