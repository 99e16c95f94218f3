/* Commands that the shell executes itself, such as CONSISTENCY, TRACING and SHOW. Their syntax and
 * output follow cqlsh. */
#include "base/consistency.h"
#include "base/scoped.h"
#include "cli/shell/shell_private.h"
#include "cli/text/format.h"
#include "cli/text/statement.h"
#include "config.h"

#include <errno.h>
#include <stdlib.h>

enum { WORDS_MAX = 8, SOURCE_DEPTH_MAX = 10 };

/* The tokens of one command. The first is the command's name. */
struct words {
    struct cli_token at[WORDS_MAX];
    size_t count;           /* WORDS_MAX + 1 if there are too many */
    struct base_slice rest; /* text after the first word */
};

static struct words split_command(struct base_slice statement)
{
    struct words w = {0};
    struct cli_token token;
    while ((token = cli_token_next(&statement)).kind != CLI_TOKEN_END) {
        if (w.count < WORDS_MAX)
            w.at[w.count] = token;
        if (w.count++ == 0)
            w.rest = statement;
        if (w.count > WORDS_MAX)
            break;
    }
    return w;
}

/* Reports a syntax error in cqlsh's wording. */
static void report_improper_command(struct cli_shell *shell, const struct words *w)
{
    char name[16];
    snprintf(name, sizeof name, "%.*s", BASE_SLICE_ARG(w->at[0].text));
    shell->has_syntax_error = true;
    cli_shell_fail(shell, "Improper %s command. Type HELP %s for its syntax%s.", name, name,
                   base_slice_equal_nocase(w->at[0].text, BASE_SLICE_LIT("show"))
                       ? ", or DESCRIBE TABLES or DESCRIBE KEYSPACES for the schema"
                       : "");
}

/* Settings. */

/* Handles "NAME [ON|OFF]": prints the setting, or changes it. */
static void handle_on_off(struct cli_shell *shell, const struct words *w, const char *name,
                          bool *value)
{
    bool on = w->count == 2 && cli_token_is(&w->at[1], "on");
    if (w->count == 1) {
        printf("%s is %s\n", name, *value ? "ON" : "OFF");
    } else if (w->count != 2 || (!on && !cli_token_is(&w->at[1], "off"))) {
        report_improper_command(shell, w);
    } else if (*value == on) {
        printf("%s is already %s\n", name, on ? "ON" : "OFF");
    } else {
        *value = on;
        printf("%s set to %s\n", name, on ? "ON" : "OFF");
    }
}

static void handle_tracing(struct cli_shell *shell, const struct words *w)
{
    handle_on_off(shell, w, "TRACING", &shell->tracing);
}

static void handle_expand(struct cli_shell *shell, const struct words *w)
{
    handle_on_off(shell, w, "EXPAND", &shell->expand);
}

static void handle_paging(struct cli_shell *shell, const struct words *w)
{
    if (w->count == 2 && w->at[1].kind == CLI_TOKEN_NUMBER) {
        char text[16];
        snprintf(text, sizeof text, "%.*s", BASE_SLICE_ARG(w->at[1].text));
        int size = atoi(text);
        if (size <= 0) {
            cli_shell_fail(shell, "the page size must be at least 1");
            return;
        }
        shell->paging = true;
        shell->page_size = size;
    } else {
        handle_on_off(shell, w, "PAGING", &shell->paging);
    }

    if (shell->paging)
        printf("Page size: %d\n", shell->page_size);
    else
        shell->page_size = CLI_SHELL_PAGE_SIZE;
}

/* Prints `*level` if the command has only `at` words. Otherwise sets it to the consistency level
 * named by word `at`. `name` labels the level in the confirmation, and `lowercase_name` labels it
 * when it is only printed. If `serial` is true, only SERIAL and LOCAL_SERIAL are accepted. */
static void show_or_set_consistency(struct cli_shell *shell, const struct words *w, size_t at,
                                    const char *name, const char *lowercase_name, bool serial,
                                    int *level)
{
    if (w->count == at) {
        printf("Current %s is %s.\n", lowercase_name, base_consistency_name(*level));
        return;
    }
    int code = w->count == at + 1 ? base_consistency_parse(w->at[at].text) : -1;
    if (code < 0 || (serial && code != BASE_CL_SERIAL && code != BASE_CL_LOCAL_SERIAL)) {
        report_improper_command(shell, w);
        return;
    }
    *level = code;
    printf("%s set to %s.\n", name, base_consistency_name(code));
}

static void handle_consistency(struct cli_shell *shell, const struct words *w)
{
    show_or_set_consistency(shell, w, 1, "Consistency level", "consistency level", false,
                            &shell->consistency);
}

static void handle_serial_consistency(struct cli_shell *shell, const struct words *w)
{
    if (w->count < 2 || !cli_token_is(&w->at[1], "consistency"))
        report_improper_command(shell, w);
    else
        show_or_set_consistency(shell, w, 2, "Serial consistency level", "serial consistency level",
                                true, &shell->serial_consistency);
}

/* SHOW. */

void cli_shell_show_host(struct cli_shell *shell)
{
    printf("Connected to %s%s%s at %s:%u\n", shell->colours ? CLI_BLUE : "", shell->cluster_name,
           shell->colours ? CLI_PLAIN : "", shell->config.host, shell->config.port);
}

void cli_shell_show_version(struct cli_shell *shell)
{
    printf("[ringlet shell %s | Cassandra %s | CQL spec %s | Native protocol v%u]\n",
           PACKAGE_VERSION, shell->release_version, shell->cql_version, shell->cql.version);
}

static bool parse_ring_token(const struct cli_token *word, int64_t *out)
{
    char text[32], *end;
    if (word->kind != CLI_TOKEN_NUMBER || word->text.len >= sizeof text)
        return false;
    snprintf(text, sizeof text, "%.*s", BASE_SLICE_ARG(word->text));
    errno = 0;
    *out = strtoll(text, &end, 10);
    return *end == 0 && errno == 0;
}

/* Prints the replicas' addresses as a Python list: ['127.0.0.1', '127.0.0.2']. */
static void print_replicas(const struct driver_ring *ring, const uint16_t *replicas, size_t count)
{
    putchar('[');
    for (size_t i = 0; i < count; i++)
        printf("%s'%s'", i ? ", " : "", ring->nodes[replicas[i]].host);
    puts("]");
}

/* Handles "SHOW REPLICAS token [keyspace]". */
static void show_replicas(struct cli_shell *shell, const struct words *w)
{
    BASE_AUTO_ARENA(arena);
    struct base_buf keyspace;
    struct driver_ring ring;
    struct driver_replication replication;
    struct base_err err = {0};
    int64_t token;

    if (w->count < 3 || w->count > 4 || !parse_ring_token(&w->at[2], &token)) {
        report_improper_command(shell, w);
        return;
    }
    if (w->count == 3 && !shell->keyspace) {
        cli_shell_fail(shell,
                       "SHOW REPLICAS: no keyspace specified; name one, or select one with USE");
        return;
    }

    base_buf_init_in_arena(&keyspace, &arena, 65536);
    int rc = w->count == 4 ? cli_token_identifier(&w->at[3], &keyspace) : BASE_OK;
    const char *name = w->count == 4 ? (const char *)keyspace.data : shell->keyspace;
    if (rc == BASE_OK)
        rc = driver_ring_load(&ring, &arena, &shell->cql, &err);
    if (rc == BASE_OK)
        rc = driver_replication_load(&replication, &arena, &shell->cql, name, &err);

    if (rc == BASE_E_INVALID) { /* server error; the connection is still usable */
        cli_shell_fail(shell, "%s", err.text);
    } else if (rc != BASE_OK) {
        cli_shell_report_request_failure(shell, rc, &err);
    } else if (replication.kind == DRIVER_REPLICATION_NONE) {
        cli_shell_fail(shell, "SHOW REPLICAS: keyspace %s does not exist or has no replicas", name);
    } else {
        uint16_t *replicas = base_arena_alloc(&arena, ring.node_count * sizeof *replicas);
        BASE_ASSERT(replicas);
        print_replicas(&ring, replicas,
                       driver_ring_replicas(&ring, &replication, token, replicas, ring.node_count));
    }
}

static void handle_show(struct cli_shell *shell, const struct words *w)
{
    struct base_uuid id;
    struct base_slice text;

    if (w->count == 2 && cli_token_is(&w->at[1], "version")) {
        cli_shell_show_version(shell);
    } else if (w->count == 2 && cli_token_is(&w->at[1], "host")) {
        cli_shell_show_host(shell);
    } else if (w->count >= 2 && cli_token_is(&w->at[1], "replicas")) {
        show_replicas(shell, w);
    } else if (w->count >= 3 && cli_token_is(&w->at[1], "session")) {
        text = w->rest; /* a UUID may span several tokens */
        text.len -= (size_t)(w->at[2].text.data - text.data);
        text.data = w->at[2].text.data;
        while (text.len && text.data[text.len - 1] <= ' ')
            text.len--;
        if (base_uuid_parse(text, &id))
            cli_shell_show_trace(shell, id, false);
        else
            report_improper_command(shell, w);
    } else {
        report_improper_command(shell, w);
    }
}

/* Files. */

/* Returns the unquoted path, with a leading ~ expanded to $HOME. The caller must free it. Returns
 * NULL if the token is not a string literal. */
static char *parse_path(const struct cli_token *token)
{
    BASE_AUTO_BUF(text, 65536);
    const char *home = getenv("HOME");
    char *path = NULL;
    if (token->kind == CLI_TOKEN_STRING && cli_token_unquote(token, &text) == BASE_OK) {
        const bool is_home = home && text.data[0] == '~' && (text.data[1] == '/' || !text.data[1]);
        if (asprintf(&path, "%s%s", is_home ? home : "", text.data + is_home) < 0)
            path = NULL;
    }
    return path;
}

/* Handles "SOURCE 'file'": executes the statements of the file. */
static void handle_source(struct cli_shell *shell, const struct words *w)
{
    struct cli_shell_input input = {0};
    char *path = w->count == 2 ? parse_path(&w->at[1]) : NULL;
    if (!path) {
        report_improper_command(shell, w);
        return;
    }

    if (shell->depth == SOURCE_DEPTH_MAX) {
        cli_shell_fail(shell, "SOURCE is nested too deeply (limit %d); does a file include itself?",
                       SOURCE_DEPTH_MAX);
    } else if (!(input.file = fopen(path, "re"))) {
        cli_shell_fail(shell, "Could not open '%s': %s", path, strerror(errno));
    } else {
        bool tty = shell->tty;
        input.name = path;
        shell->tty = false; /* suppress the ---MORE--- prompt */
        shell->depth++;
        cli_shell_run(shell, &input);
        shell->depth--;
        shell->tty = tty;
        shell->stop = false; /* EXIT in a sourced file ends only that file */
        fclose(input.file);
    }

    free(path);
}

bool cli_shell_end_capture(struct cli_shell *shell)
{
    BASE_ASSERT(shell->capture && shell->out != stdout);
    /* An earlier flush may have failed. Its errno has been overwritten since. */
    bool had_error = ferror(shell->out);
    errno = 0;
    bool good = fclose(shell->out) == 0 && !had_error;
    if (!good)
        cli_shell_fail(shell, "'%s': %s", shell->capture,
                       errno ? strerror(errno) : "incomplete write");
    shell->out = stdout;
    free(shell->capture);
    shell->capture = NULL;
    return good;
}

/* Handles "CAPTURE ['file'|OFF]", which appends query results to a file. */
static void handle_capture(struct cli_shell *shell, const struct words *w)
{
    if (w->count == 1) {
        if (shell->capture)
            printf("Currently capturing query output to '%s'.\n", shell->capture);
        else
            puts("Currently not capturing query output.");
        return;
    }

    if (w->count == 2 && cli_token_is(&w->at[1], "off")) {
        if (shell->capture)
            (void)cli_shell_end_capture(shell);
        else
            cli_shell_fail(shell, "Not currently capturing output.");
        return;
    }

    if (shell->capture) {
        cli_shell_fail(shell, "Already capturing output to %s. Use CAPTURE OFF to disable.",
                       shell->capture);
        return;
    }

    char *path = w->count == 2 ? parse_path(&w->at[1]) : NULL;
    FILE *file = path ? fopen(path, "ae") : NULL;
    if (!path) {
        report_improper_command(shell, w);
    } else if (!file) {
        cli_shell_fail(shell, "Could not open '%s' for append: %s", path, strerror(errno));
        free(path);
    } else {
        shell->out = file;
        shell->capture = path;
        printf("Now capturing query output to '%s'.\n", path);
    }
}

/* Other commands. */

/* Handles "LOGIN user ['password']". If the login fails, reconnects with the previous
 * credentials. */
static void handle_login(struct cli_shell *shell, const struct words *w)
{
    struct base_buf text;
    struct base_err err = {0};
    char *user = shell->user, *password = shell->password;

    if (w->count < 2 || w->count > 3 || (w->count == 3 && w->at[2].kind != CLI_TOKEN_STRING)) {
        report_improper_command(shell, w);
        return;
    }

    base_buf_init(&text, 65536);
    if (cli_token_unquote(&w->at[1], &text) != BASE_OK)
        goto out;
    shell->user = cli_shell_strdup(base_buf_view(&text));
    base_buf_reset(&text);
    shell->password = NULL;
    if (w->count == 2)
        shell->password = cli_shell_prompt_password("Password: ");
    else if (cli_token_unquote(&w->at[2], &text) == BASE_OK)
        shell->password = cli_shell_strdup(base_buf_view(&text));

    if (cli_shell_connect(shell, &err) == BASE_OK) {
        free(user);
        base_free_secret(password);
        goto out;
    }

    cli_shell_fail(shell, "%s", err.text);
    free(shell->user); /* restore the previous credentials */
    base_free_secret(shell->password);
    shell->user = user;
    shell->password = password;
    if (cli_shell_connect(shell, &err) != BASE_OK)
        cli_shell_fail(shell, "%s", err.text);
out:
    if (text.data)
        explicit_bzero(text.data, text.cap);
    base_buf_fini(&text);
}

static void handle_exit(struct cli_shell *shell, const struct words *w)
{
    (void)w;
    shell->stop = true;
}

static void handle_clear(struct cli_shell *shell, const struct words *w)
{
    (void)shell, (void)w;
    fputs("\033[H\033[2J\033[3J", stdout);
}

static void handle_history(struct cli_shell *shell, const struct words *w)
{
    char text[16] = "50";
    if (w->count == 2)
        snprintf(text, sizeof text, "%.*s", BASE_SLICE_ARG(w->at[1].text));
    if (shell->editor)
        cli_editor_print_history(shell->editor, stdout, atoi(text));
}

static void handle_help(struct cli_shell *shell, const struct words *w)
{
    cli_shell_help(shell, w->rest);
}

bool cli_shell_try_command(struct cli_shell *shell, struct base_slice statement)
{
    static const struct {
        const char *name;
        void (*run)(struct cli_shell *shell, const struct words *words);
    } commands[] = {
        {"capture", handle_capture},
        {"clear", handle_clear},
        {"cls", handle_clear},
        {"consistency", handle_consistency},
        {"exit", handle_exit},
        {"expand", handle_expand},
        {"help", handle_help},
        {"?", handle_help},
        {"history", handle_history},
        {"login", handle_login},
        {"paging", handle_paging},
        {"quit", handle_exit},
        {"serial", handle_serial_consistency},
        {"show", handle_show},
        {"source", handle_source},
        {"tracing", handle_tracing},
    };

    struct words w = split_command(statement);
    if (w.count == 0)
        return true;

    if (cli_token_is(&w.at[0], "describe") || cli_token_is(&w.at[0], "desc")) {
        cli_shell_describe(shell, statement);
        return true;
    }
    if (cli_token_is(&w.at[0], "copy")) {
        cli_shell_copy(shell, statement);
        return true;
    }

    for (size_t i = 0; i < BASE_COUNT(commands); i++) {
        if (!cli_token_is(&w.at[0], commands[i].name))
            continue;
        if (w.count > WORDS_MAX)
            report_improper_command(shell, &w);
        else
            commands[i].run(shell, &w);
        return true;
    }
    return false;
}
