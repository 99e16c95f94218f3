/* Entry point of `ringlet shell`, a CQL shell compatible with cqlsh: command-line options, the
 * connection and the input loop. See shell_private.h. */
#include "base/consistency.h"
#include "base/redact/redact.h"
#include "base/scoped.h"
#include "cli/core/command.h"
#include "cli/shell/shell_private.h"
#include "cli/text/format.h"
#include "cli/text/statement.h"

#include <errno.h>
#include <getopt.h>
#include <signal.h>
#include <strings.h>
#include <termios.h>
#include <unistd.h>

char *cli_shell_strdup(struct base_slice s)
{
    char *copy = malloc(s.len + 1);
    BASE_ASSERT(copy);
    if (s.len)
        memcpy(copy, s.data, s.len);
    copy[s.len] = 0;
    return copy;
}

void cli_shell_set_string(char **string, struct base_slice s)
{
    free(*string);
    *string = cli_shell_strdup(s);
}

void cli_shell_fail(struct cli_shell *shell, const char *fmt, ...)
{
    va_list ap;
    shell->failed = true;
    fflush(shell->out);
    if (shell->colours)
        fputs(CLI_RED, stderr);
    if (shell->input && shell->input->name && shell->input->line)
        fprintf(stderr, "%s:%u:", shell->input->name, shell->input->line);
    va_start(ap, fmt);
    vfprintf(stderr, fmt, ap);
    va_end(ap);
    fputs(shell->colours ? CLI_PLAIN "\n" : "\n", stderr);
}

void cli_shell_report_request_failure(struct cli_shell *shell, int rc, const struct base_err *err)
{
    if (rc == BASE_E_INTERRUPTED) {
        shell->failed = true;
        fputs("\n", stderr);
        return;
    }
    if (rc == BASE_E_TIMEOUT) {
        cli_shell_fail(shell, "OperationTimedOut: %s (set the timeout with --request-timeout)",
                       base_err_text(err));
        return;
    }
    cli_shell_fail(shell, "%s", base_err_text(err));
    shell->lost = true;
}

/* Passwords. */

char *cli_shell_prompt_password(const char *prompt)
{
    struct termios before, silent;
    char line[512];

    FILE *terminal = fopen("/dev/tty", "r+e");
    if (!terminal)
        return NULL;
    if (tcgetattr(fileno(terminal), &before) != 0) {
        fclose(terminal);
        return NULL;
    }

    silent = before;
    silent.c_lflag &= ~(tcflag_t)ECHO;
    tcsetattr(fileno(terminal), TCSAFLUSH, &silent);

    fputs(prompt, terminal);
    fflush(terminal);
    char *got = fgets(line, sizeof line, terminal);

    tcsetattr(fileno(terminal), TCSAFLUSH, &before);
    fputs("\n", terminal);
    fclose(terminal);

    if (got)
        got = cli_shell_strdup(base_slice(line, strcspn(line, "\r\n")));
    explicit_bzero(line, sizeof line);
    return got;
}

/* The connection. */

/* Reads the cluster name and the server's versions from system.local, and selects the keyspace. */
static int set_up_connection(struct cli_shell *shell, struct base_arena *arena,
                             struct base_err *err)
{
    struct base_reader rows;
    struct cql_value cells[3];
    BASE_TRY(cli_shell_select(
        shell, arena, 3, &rows, err,
        "SELECT cluster_name, release_version, cql_version FROM system.local WHERE key = 'local'"));
    if (!cql_next_row(&rows, cells, 3))
        return base_err_set(err, BASE_E_INVALID, "system.local returned no row");
    cli_shell_set_string(&shell->cluster_name, cells[0].bytes);
    cli_shell_set_string(&shell->release_version, cells[1].bytes);
    cli_shell_set_string(&shell->cql_version, cells[2].bytes);
    if (!shell->keyspace)
        return BASE_OK;
    return cli_shell_select(shell, arena, 1, &rows, err, "USE \"%s\"", shell->keyspace);
}

int cli_shell_connect(struct cli_shell *shell, struct base_err *err)
{
    driver_close(&shell->cql);
    shell->config.user = shell->user;
    shell->config.password = shell->password;
    int rc = driver_open(&shell->cql, &shell->config, err);
    if (rc == BASE_E_UNAUTHORIZED && shell->cql.denial == DRIVER_DENIAL_LOGIN &&
        !shell->config.user && !shell->config.ssl)
        return base_err_wrap(err, rc, "log in with -u and -p");
    BASE_TRY(rc);
    BASE_AUTO_ARENA(arena);
    rc = set_up_connection(shell, &arena, err);
    if (rc != BASE_OK)
        driver_close(&shell->cql);
    shell->lost = rc != BASE_OK;
    return rc;
}

/* Statements. */

/* Returns false for the commands that must work while the server is down. */
static bool needs_connection(struct base_slice statement)
{
    static const char *const local[] = {"?", "clear", "cls", "exit", "help", "history", "quit"};
    const struct cli_token first = cli_token_next(&statement);
    for (size_t i = 0; i < BASE_COUNT(local); i++)
        if (cli_token_is(&first, local[i]))
            return false;
    return true;
}

/* Returns true for a command of psql or sqlite3, such as \dt or .tables. It ends with its line. */
static bool is_foreign_command(struct base_slice statement)
{
    const struct base_slice first = cli_token_next(&statement).text;
    return first.len && (first.data[0] == '\\' || first.data[0] == '.');
}

/* Executes one CQL statement or shell command, given without its semicolon. Reconnects first if the
 * connection was lost. */
static void execute_statement(struct cli_shell *shell, struct base_slice statement)
{
    struct base_err err = {0};
    shell->has_syntax_error = is_foreign_command(statement);
    if (shell->has_syntax_error) {
        cli_shell_fail(
            shell,
            "The shell has no backslash or dot commands. Type DESCRIBE TABLES, HELP or EXIT.");
        return;
    }
    if (shell->lost && needs_connection(statement) && cli_shell_connect(shell, &err) != BASE_OK) {
        cli_shell_fail(shell, "not connected: %s", err.text);
        return;
    }
    if (!cli_shell_try_command(shell, statement))
        cli_shell_query(shell, statement);
    fflush(stdout);
}

/* Formats the prompt. `is_continuation` selects the continuation prompt of an unfinished
 * statement. */
static void make_prompt(const struct cli_shell *shell, bool is_continuation, char *out, size_t size)
{
    char user_prefix[64] = "";
    if (shell->user)
        snprintf(user_prefix, sizeof user_prefix, "%.60s@", shell->user);
    if (!is_continuation && shell->keyspace)
        snprintf(out, size, "%scqlsh:%s> ", user_prefix, shell->keyspace);
    else if (!is_continuation)
        snprintf(out, size, "%scqlsh> ", user_prefix);
    else
        snprintf(out, size, "%*s... ",
                 (int)(strlen(user_prefix) + (shell->keyspace ? strlen(shell->keyspace) + 4 : 3)),
                 "");
}

/* Appends the next line, with its newline, to `input->pending`. Returns CLI_EDIT_END at the end of
 * the input and CLI_EDIT_INTERRUPT on Ctrl-C. */
static enum cli_edit read_next_line(struct cli_shell *shell, struct cli_shell_input *input)
{
    struct base_slice line = {0};
    char prompt[256];
    BASE_AUTO_FREE char *text = NULL;
    size_t cap = 0;

    if (input->file) {
        ssize_t n = getline(&text, &cap, input->file);
        if (n < 0) {
            if (ferror(input->file) && !cli_interrupted) /* a directory, or a disk error */
                cli_shell_fail(shell, "Could not read '%s': %s", input->name, strerror(errno));
            return cli_interrupted ? CLI_EDIT_INTERRUPT : CLI_EDIT_END;
        }
        line = base_slice(text, (size_t)n);
        if (input->line == 0 && n >= 3 &&
            memcmp(text, "\xEF\xBB\xBF", 3) == 0) /* skip a UTF-8 byte order mark */
            line = base_slice(text + 3, (size_t)n - 3);
    } else if (input->name) {
        const uint8_t *newline = memchr(input->text.data, '\n', input->text.len);
        line = base_slice(input->text.data,
                          newline ? (size_t)(newline - input->text.data) + 1 : input->text.len);
        if (line.len == 0)
            return CLI_EDIT_END;
        input->text = base_slice(input->text.data + line.len, input->text.len - line.len);
    } else {
        make_prompt(shell, input->pending.len > 0, prompt, sizeof prompt);
        enum cli_edit step = cli_editor_read_line(shell->editor, prompt, &line);
        if (step != CLI_EDIT_LINE)
            return step;
    }

    input->line++;
    int rc = base_buf_put_slice(&input->pending, line);
    if (rc == BASE_OK && (line.len == 0 || line.data[line.len - 1] != '\n'))
        rc = base_buf_put_u8(&input->pending, '\n');

    if (rc != BASE_OK) {
        cli_shell_fail(shell, "the statement is too long");
        base_buf_reset(&input->pending);
    }
    return CLI_EDIT_LINE;
}

/* Returns `rest` without leading and trailing whitespace and comments. */
static struct base_slice trim_statement(struct base_slice rest)
{
    struct base_slice all = rest;
    struct cli_token token = cli_token_next(&rest);
    const uint8_t *begin = token.text.data, *end = begin;
    for (; token.kind != CLI_TOKEN_END; token = cli_token_next(&rest))
        end = token.text.data + token.text.len;
    return end > begin ? base_slice(begin, (size_t)(end - begin)) : all;
}

/* Discards `rest`, the remainder of the input line, and reports an error, unless it holds only
 * whitespace and comments. */
static void skip_rest_of_line(struct cli_shell *shell, struct base_slice *rest)
{
    struct base_slice ahead = *rest;
    if (cli_token_next(&ahead).kind == CLI_TOKEN_END)
        return;
    cli_shell_fail(shell, "The rest of the line was not run, because it may be part of a password. "
                          "Put passwords in single quotes.");
    rest->len = 0;
}

/* Executes the complete statements in `input->pending` and removes them. If `at_end` is true, an
 * unterminated statement is executed if it came from -e and is an error otherwise. */
static void run_pending_statements(struct cli_shell *shell, struct cli_shell_input *input,
                                   bool at_end)
{
    struct base_slice rest = base_buf_view(&input->pending), statement;
    enum cli_statement_step step = CLI_STATEMENT_NONE;

    /* After a misplaced quote, the following statements may be the rest of a password. */
    bool add_to_history = shell->editor && !input->name;
    while (!shell->stop && !cli_interrupted &&
           (step = cli_statement_next(&rest, &statement)) == CLI_STATEMENT_READY) {
        add_to_history = add_to_history && !base_has_secret(statement);
        if (add_to_history)
            cli_editor_add_history(shell->editor, statement);
        execute_statement(shell, statement);
        if (shell->has_syntax_error && base_has_secret(statement))
            skip_rest_of_line(shell, &rest);
    }

    if (!shell->stop && !cli_interrupted && step == CLI_STATEMENT_INCOMPLETE &&
        (at_end || is_foreign_command(rest))) {
        if (at_end && (input->file || !input->name))
            cli_shell_fail(shell, "Incomplete statement at end of file");
        else /* -e and foreign commands need no semicolon */
            execute_statement(shell, trim_statement(rest));
        rest.len = 0;
    }

    if (step == CLI_STATEMENT_NONE || shell->stop || cli_interrupted)
        rest.len = 0;
    if (rest.len)
        memmove(input->pending.data, rest.data, rest.len);
    input->pending.len = rest.len;
}

void cli_shell_run(struct cli_shell *shell, struct cli_shell_input *input)
{
    struct cli_shell_input *outer = shell->input;
    shell->input = input;
    base_buf_init(&input->pending, 256 << 20);

    while (!shell->stop) {
        enum cli_edit step = read_next_line(shell, input);
        if (step != CLI_EDIT_INTERRUPT)
            run_pending_statements(shell, input, step == CLI_EDIT_END);

        bool was_interrupted = cli_interrupted || step == CLI_EDIT_INTERRUPT;
        if (was_interrupted && input->name) { /* Ctrl-C aborts a non-interactive input */
            shell->failed = true;
            break;
        }
        if (was_interrupted) {
            base_buf_reset(&input->pending);
            cli_interrupted = false;
        }
        if (step == CLI_EDIT_END)
            break;
    }

    if (!input->name && !shell->stop)
        putchar('\n'); /* end the prompt line after Ctrl-D */
    base_buf_fini(&input->pending);
    shell->input = outer;
}

/* The command line. */

struct arguments {
    char *execute; /* owned copy of the -e argument */
    const char *file;
    bool no_history, force_tty, colours, no_colours;
};

/* Parses the seconds of the option `name` into milliseconds. */
static int set_timeout(const struct cli_command *command, const char *name, const char *text,
                       int *out)
{
    char *end;
    double seconds = strtod(text, &end);
    if (end == text || *end || !(seconds > 0) || seconds > 1e6)
        return cli_usage(command, "%s must be a number of seconds", name);
    *out = (int)(seconds * 1000);
    return CLI_OK;
}

/* Returns true if `text` is a URL, including USER:PASSWORD@HOST without a scheme. */
static bool is_url(const char *text)
{
    return strstr(text, "://") || strchr(text, '@');
}

/* Reports a usage error without quoting the URL, which may contain a password. */
static int refuse_url(const struct cli_command *command)
{
    return cli_usage(
        command, "expected HOST [PORT], or one URL such as cassandra://ROLE@HOST as an argument");
}

static int set_port(const struct cli_command *command, const char *text, struct cli_shell *shell)
{
    char *end;
    unsigned long port = strtoul(text, &end, 10);
    if (!*text || *end || port == 0 || port > 65535 || *text == '-')
        return cli_usage(command, "invalid port \"%s\"", text);
    shell->config.port = (uint16_t)port;
    return CLI_OK;
}

static int set_version(const struct cli_command *command, const char *text, struct cli_shell *shell)
{
    char *end;
    long version = strtol(text, &end, 10);
    if (!*text || *end || version < CQL_WIRE_VERSION_MIN || version > CQL_WIRE_VERSION_MAX)
        return cli_usage(command, "--protocol-version must be 3, 4 or 5");
    shell->config.version = (int)version;
    return CLI_OK;
}

static int set_password_from_file(const char *path, struct cli_shell *shell)
{
    char password[CLI_PASSWORD_SIZE];
    struct base_err err = {0};
    if (cli_read_password_file(path, password, &err) != BASE_OK)
        return cli_fail(&err);
    cli_shell_set_string(&shell->password, base_slice_str(password));
    explicit_bzero(password, sizeof password);
    return CLI_OK;
}

/* Applies one option returned by getopt_long(). Its value is in `optarg`. */
static int apply_option(struct cli_shell *shell, struct arguments *a,
                        const struct cli_command *command, int option, char **argv)
{
    switch (option) {
    case 'e':
        cli_shell_set_string(&a->execute, base_slice_str(optarg));
        cli_hide_argument(optarg, base_find_secret(base_slice_str(optarg)));
        return CLI_OK;
    case 'f':
        a->file = optarg;
        return CLI_OK;
    case 'u':
        cli_shell_set_string(&shell->user, base_slice_str(optarg));
        return CLI_OK;
    case 'p':
        cli_shell_set_string(&shell->password, base_slice_str(optarg));
        cli_hide_argument(optarg, 0);
        return CLI_OK;
    case 'P':
        return set_password_from_file(optarg, shell);
    case 'k':
        cli_shell_set_string(&shell->keyspace, base_slice_str(optarg));
        return CLI_OK;
    case 'C':
        a->colours = true;
        return CLI_OK;
    case 'N':
        a->no_colours = true;
        return CLI_OK;
    case 't':
        a->force_tty = true;
        return CLI_OK;
    case 'H':
        a->no_history = true;
        return CLI_OK;
    case 'V':
        return set_version(command, optarg, shell);
    case 'R':
        return set_timeout(command, "--request-timeout", optarg, &shell->config.request_timeout_ms);
    case 'S':
        shell->config.ssl = true;
        return CLI_OK;
    case 'A':
        shell->config.ssl = true;
        shell->config.tls.ca = optarg;
        return CLI_OK;
    case 'c':
        shell->config.ssl = true;
        shell->config.tls.certificate = optarg;
        return CLI_OK;
    case 'K':
        shell->config.tls.key = optarg;
        return CLI_OK;
    case 'L':
        shell->config.cql_version = optarg;
        return CLI_OK;
    case 'E':
        return strcasecmp(optarg, "utf-8") == 0 || strcasecmp(optarg, "utf8") == 0
                   ? CLI_OK
                   : cli_usage(command, "--encoding: only UTF-8 is supported");
    case 'O':
        return set_timeout(command, "--connect-timeout", optarg, &shell->config.connect_timeout_ms);
    default:
        return cli_reject_option(command, argv);
    }
}

static int parse_arguments(struct cli_shell *shell, struct arguments *a,
                           const struct cli_command *command, int argc, char **argv)
{
    static const struct option options[] = {
        {"execute", required_argument, NULL, 'e'},
        {"file", required_argument, NULL, 'f'},
        {"username", required_argument, NULL, 'u'},
        {"password", required_argument, NULL, 'p'},
        {"password-file", required_argument, NULL, 'P'},
        {"keyspace", required_argument, NULL, 'k'},
        {"color", no_argument, NULL, 'C'},
        {"no-color", no_argument, NULL, 'N'},
        {"tty", no_argument, NULL, 't'},
        {"disable-history", no_argument, NULL, 'H'},
        {"protocol-version", required_argument, NULL, 'V'},
        {"request-timeout", required_argument, NULL, 'R'},
        {"connect-timeout", required_argument, NULL, 'O'},
        {"ssl", no_argument, NULL, 'S'},
        {"cacert", required_argument, NULL, 'A'},
        {"cert", required_argument, NULL, 'c'},
        {"key", required_argument, NULL, 'K'},
        {"cqlversion", required_argument, NULL, 'L'},
        {"encoding", required_argument, NULL, 'E'},
        {NULL, 0, NULL, 0},
    };

    int option, rc = CLI_OK, position = 0;
    char **words = argv - 1; /* getopt skips the first element, the program name */
    opterr = 0;
    optind = 0;
    while (rc == CLI_OK &&
           (option = getopt_long(argc + 1, words, "e:f:u:p:k:Ct", options, NULL)) != -1)
        rc = apply_option(shell, a, command, option, words);

    for (; rc == CLI_OK && optind < argc + 1; optind++, position++) {
        if (is_url(words[optind]))
            rc = refuse_url(command);
        else if (position == 0)
            shell->config.host = words[optind];
        else if (position == 1)
            rc = set_port(command, words[optind], shell);
        else
            rc = cli_usage(command, "unexpected argument \"%s\"", words[optind]);
    }
    return rc;
}

/* Adds the likeliest remedy to the error of the first connection, and returns `rc`. */
static int explain_connect_failure(const struct driver_config *config, int rc, struct base_err *err)
{
    const char *colon = strchr(config->host, ':'), *remedy;
    if (rc == BASE_E_UNAUTHORIZED || rc == BASE_E_INTERRUPTED)
        return rc;
    if (strchr(config->host, ' '))
        remedy = "to run a statement, put -e before it";
    else if (colon && !strchr(colon + 1, ':'))
        remedy = "separate the port with a space: ringlet shell HOST PORT";
    else if (access(config->host, F_OK) == 0)
        remedy = "open a database with `ringlet sql PATH`, or run a script with -f FILE";
    else if (config->port == 7000)
        remedy = "the shell needs the CQL port, which is 9042 by default";
    else if (rc == BASE_E_UNAVAILABLE)
        remedy = "is the node running? To start one, run: ringlet node";
    else
        return rc;
    return base_err_set(err, rc, "%s (%s)", base_err_text(err), remedy);
}

/* Prompts for a missing password and connects. An interactive shell also prints the banner and
 * opens the line editor. */
static int start_shell(struct cli_shell *shell, const struct cli_options *options,
                       const struct arguments *a, struct base_err *err)
{
    if (shell->user && !shell->password) {
        shell->password = cli_shell_prompt_password("Password: ");
        if (!shell->password && cli_interrupted)
            return base_err_set(err, BASE_E_INTERRUPTED, "no password was given");
        if (!shell->password)
            return base_err_set(
                err, BASE_E_INVALID,
                "cannot prompt for the password without a terminal; use --password-file");
    }

    cli_limit_time(options, "the statements to finish",
                   "a statement that has begun may still take effect");
    const int rc = cli_shell_connect(shell, err);
    if (rc != BASE_OK)
        return explain_connect_failure(&shell->config, rc, err);

    if (!shell->tty || a->execute || a->file)
        return BASE_OK;
    cli_shell_show_host(shell);
    cli_shell_show_version(shell);
    puts("Use HELP for help.");
    return cli_editor_open(shell, !a->no_history, &shell->editor, err);
}

/* Executes the statements of -e, -f, the terminal or standard input. */
static int run_input(struct cli_shell *shell, const struct arguments *a, struct base_err *err)
{
    struct cli_shell_input input = {0};
    if (a->execute) {
        input.name = "<stdin>";
        input.text = base_slice_str(a->execute);
    } else if (a->file) {
        input.name = a->file;
        input.file = fopen(a->file, "re");
        if (!input.file)
            return base_err_set(err, BASE_E_NOTFOUND, "Can't open '%s': %s", a->file,
                                strerror(errno));
    } else if (!shell->editor) {
        input.name = "<stdin>";
        input.file = stdin;
    }

    cli_shell_run(shell, &input);
    if (input.file && input.file != stdin)
        fclose(input.file);
    return BASE_OK;
}

int cli_shell(const struct cli_options *options, const struct cli_command *command, int argc,
              char **argv)
{
    struct cli_shell shell = {.config = {.host = options->host,
                                         .port = options->url ? options->port : 9042,
                                         .connect_timeout_ms = 5000,
                                         .request_timeout_ms = 10000,
                                         .interrupted = cli_is_interrupted,
                                         .ssl = options->ssl,
                                         .tls = {.certificate = options->cert,
                                                 .key = options->key,
                                                 .ca = options->cacert}},
                              .cql = {.fd = -1},
                              .out = stdout,
                              .consistency = BASE_CL_ONE,
                              .serial_consistency = BASE_CL_SERIAL,
                              .paging = true,
                              .page_size = CLI_SHELL_PAGE_SIZE};
    struct arguments a = {0};
    struct base_err err = {0};

    const char *host = getenv("CQLSH_HOST"), *port = getenv("CQLSH_PORT");
    int rc = CLI_OK;
    if (!options->url && host && *host && strcmp(options->host, "127.0.0.1") == 0)
        shell.config.host = host;
    if (!options->url && port && *port)
        rc = set_port(command, port, &shell);
    shell.keyspace = options->keyspace ? strdup(options->keyspace) : NULL;
    shell.user = options->username ? strdup(options->username) : NULL;
    shell.password = options->password ? strdup(options->password) : NULL;

    if (rc == CLI_OK)
        rc = parse_arguments(&shell, &a, command, argc, argv);
    if (rc == CLI_OK && is_url(shell.config.host)) /* from --host or $CQLSH_HOST */
        rc = refuse_url(command);

    shell.tty = (isatty(STDIN_FILENO) && !a.execute && !a.file) || a.force_tty;
    if (rc == CLI_OK && options->timeout_s && shell.tty && !a.execute && !a.file)
        rc =
            cli_usage(command, "--timeout would end an interactive session; use --request-timeout");

    if (rc == CLI_OK) {
        cli_catch_signal(SIGINT, 0);
        shell.colours = a.colours || (!a.no_colours && shell.tty && isatty(STDOUT_FILENO));
        int failed = start_shell(&shell, options, &a, &err);
        if (failed == BASE_OK)
            failed = run_input(&shell, &a, &err);
        rc = failed != BASE_OK ? cli_fail(&err) : shell.failed && !shell.editor ? 2 : CLI_OK;
    }

    cli_editor_close(shell.editor);
    driver_close(&shell.cql);
    if (shell.capture && !cli_shell_end_capture(&shell) && rc == CLI_OK)
        rc = 2;
    free(a.execute);
    free(shell.keyspace);
    free(shell.user);
    base_free_secret(shell.password);
    free(shell.cluster_name);
    free(shell.release_version);
    free(shell.cql_version);
    return rc;
}
