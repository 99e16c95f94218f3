/* Entry point of the `ringlet` program. Parses the global options and dispatches to a command. */
#include <errno.h>
#include <fcntl.h>
#include <getopt.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/quote.h"
#include "cli/command_table.h"
#include "features/admin/admin.h"

enum { TIMEOUT_S_MAX = 2000000 };

static const struct option global_options[] = {
    {"host", required_argument, NULL, 'h'},
    {"port", required_argument, NULL, 'p'},
    {"json", no_argument, NULL, 'j'},
    {"timeout", required_argument, NULL, 't'},
    {"secret-file", required_argument, NULL, 's'},
    {"username", required_argument, NULL, 'U'},
    {"password-file", required_argument, NULL, 'W'},
    {"help", no_argument, NULL, 'H'},
    {"version", no_argument, NULL, 'V'},
    {"ssl", no_argument, NULL, 'S'},
    {"cacert", required_argument, NULL, 'A'},
    {"cert", required_argument, NULL, 'C'},
    {"key", required_argument, NULL, 'K'},
    {NULL, 0, NULL, 0},
};

int cli_parse_port(const char *text, unsigned short *port)
{
    unsigned value;
    BASE_TRY(cli_parse_number(NULL, "--port", text, 1, 65535, &value));
    *port = (unsigned short)value;
    return CLI_OK;
}

/* Occupies any closed standard descriptor, which the next socket or file would otherwise reuse and
 * so receive our output. /dev/null is opened in the wrong direction, so that I/O on it still
 * fails. */
static void reserve_standard_descriptors(void)
{
    for (int fd = STDIN_FILENO; fd <= STDERR_FILENO; fd++)
        if (fcntl(fd, F_GETFD) < 0 && errno == EBADF &&
            open("/dev/null", fd == STDIN_FILENO ? O_WRONLY : O_RDONLY) != fd)
            exit(CLI_FAILED);
}

/* Flushes stdout and returns the exit code. If output was lost, for example on a full disk, CLI_OK
 * becomes CLI_FAILED. */
static int flush_output(int code)
{
    errno = 0;
    bool failed = fflush(stdout) != 0;
    if (!failed && !ferror(stdout))
        return code;
    fprintf(stderr, "ringlet: standard output: %s\n",
            failed && errno ? strerror(errno) : "incomplete write");
    return code == CLI_OK ? CLI_FAILED : code;
}

/* Looks up a command. When the program is invoked as nodetool, only "help" and the nodetool
 * commands exist, including nodetool's "version". */
static bool find_command(const struct cli_options *options, const char *name,
                         struct cli_command *out)
{
    return options->nodetool && strcmp(name, "help") != 0 ? cli_find_nodetool_command(name, out)
                                                          : cli_find_command(NULL, name, out);
}

/* Reports an unknown command, suggests the most similar name, and returns CLI_USAGE. */
static int report_unknown_command(const char *name)
{
    struct base_err err = {0};
    if (admin_refuse_cassandra_command(name, &err) != BASE_OK)
        return cli_usage(NULL, "%s", base_err_text(&err));

    static const struct {
        const char *guess, *command;
    } synonyms[] = {{"cql", "shell"}, {"cqlsh", "shell"}, {"init", "cluster create"},
                    {"query", "sql"}, {"serve", "node"},  {"server", "node"},
                    {"start", "node"}};

    struct cli_command all[CLI_COMMANDS_MAX];
    struct base_nearest nearest = base_nearest_begin(base_slice_str(name));
    for (size_t i = 0, n = cli_list_commands(all); i < n; i++)
        if (all[i].help->group != NODE_GROUP_NONE)
            base_nearest_offer(&nearest, base_slice_str(all[i].name));
    for (size_t i = 0; i < BASE_COUNT(synonyms); i++)
        if (strcmp(name, synonyms[i].guess) == 0)
            nearest.found = base_slice_str(synonyms[i].command);

    if (!nearest.found.len && access(name, F_OK) == 0)
        return cli_usage(NULL, "unknown command \"%s\"; to open a database, run: ringlet sql %s",
                         name, base_quote_for_shell(name).text);
    return cli_usage(NULL, "unknown command \"%s\"%s%.*s%s", name,
                     nearest.found.len ? "; did you mean " : "", BASE_SLICE_ARG(nearest.found),
                     nearest.found.len ? "?" : "");
}

/* Applies the entry of global_options with this `code`, other than --help and --version. Returns
 * CLI_OK or CLI_USAGE. */
static int apply_global_option(struct cli_options *options, int code, const char *value)
{
    for (const struct option *option = global_options; option->name; option++)
        if (option->val == code && option->has_arg && !*value) /* an unset shell variable */
            return cli_usage(NULL, "option --%s requires a value", option->name);

    switch (code) {
    case 'h':
        options->host = value;
        options->has_host_argument = true;
        break;
    case 'p':
        options->has_port_argument = true;
        return cli_parse_port(value, &options->port);
    case 'j':
        options->json = true;
        break;
    case 't':
        return cli_parse_number(NULL, "--timeout", value, 1, TIMEOUT_S_MAX, &options->timeout_s);
    case 's':
        options->secret_file = value;
        options->has_secret_file_argument = true;
        break;
    case 'U':
        options->username = value;
        break;
    case 'W':
        options->password_file = value;
        break;
    case 'S':
        options->ssl = true;
        break;
    case 'A':
        options->cacert = value;
        break;
    case 'C':
        options->cert = value;
        break;
    case 'K':
        options->key = value;
        break;
    }
    return CLI_OK;
}

/* Returns the global option that `word` names in full, or NULL. Abbreviations are not recognized,
 * because they could be options of the command. */
static const struct option *find_global_option(const char *word)
{
    if (strcmp(word, "-h") == 0 || strcmp(word, "-p") == 0)
        word = word[1] == 'h' ? "--host" : "--port";
    if (strncmp(word, "--", 2) != 0)
        return NULL;
    for (const struct option *option = global_options; option->name; option++) {
        const size_t len = option->has_arg ? strcspn(word + 2, "=") : strlen(word + 2);
        if (base_slice_equal(base_slice(word + 2, len), base_slice_str(option->name)))
            return option;
    }
    return NULL;
}

/* Returns true if the command gets to parse `word` itself, although it names the global `option`.
 * A node treats every option as one of its settings. */
static bool is_shadowed(const struct cli_command *command, const struct option *option,
                        const char *word)
{
    bool takes_value;
    if (option->val == 'j' || option->val == 'H' || option->val == 'V')
        return false;
    return command->run == cli_node || command->run == cli_config ||
           cli_find_flag(command, word, &takes_value);
}

static char *take_word(char ***words, int *count)
{
    --*count;
    return *(*words)++;
}

/* Applies the global options among the arguments of `command`, up to any "--", and removes them.
 * If the first remaining argument is a subcommand, it replaces *command, so that help and usage
 * errors are about the subcommand. Stops at --help or --version, and sets *request to its code. */
static int extract_global_options(struct cli_options *options, struct cli_command *command,
                                  int *argc, char **argv, int *request)
{
    char **rest = argv;
    int left = *argc, kept = 0;
    while (left > 0) {
        if (options->nodetool && cli_parse_nodetool_options(options, &left, &rest) != CLI_OK)
            return CLI_USAGE;
        if (left == 0 || strcmp(*rest, "--") == 0)
            break;
        if (command->run == cli_run && **rest != '-')
            break; /* the remaining options belong to another program */

        char *word = take_word(&rest, &left), *value = strchr(word, '=');
        if (command->run == cli_nodetool && strncmp(word, "-D", 2) == 0)
            continue; /* a Java system property */

        const struct option *option = find_global_option(word);
        bool takes_value = false;
        if (!option || is_shadowed(command, option, word)) {
            if (kept == 0)
                cli_find_command(command->name, word, command);
            argv[kept++] = word;
            if (cli_find_flag(command, word, &takes_value) && takes_value && !value && left > 0)
                argv[kept++] = take_word(&rest, &left);
        } else if (option->val == 'H' || option->val == 'V') {
            *request = option->val;
            return CLI_OK;
        } else if (option->has_arg && !value && left == 0) {
            return cli_unknown_option(command, word);
        } else {
            value = value ? value + 1 : option->has_arg ? take_word(&rest, &left) : NULL;
            BASE_TRY(apply_global_option(options, option->val, value));
        }
    }

    memmove(argv + kept, rest, (size_t)left * sizeof *argv);
    *argc = kept + left;
    argv[*argc] = NULL;
    return CLI_OK;
}

static bool accepts_timeout(const struct cli_command *command)
{
    return command->run == cli_nodetool || command->run == cli_dispatch_cluster ||
           command->run == cli_copy || command->run == cli_push || command->run == cli_shell ||
           command->run == cli_sql || command->run == cli_stress || command->run == cli_backup ||
           command->run == cli_restore;
}

/* Returns why the command cannot run as the role of --username, or NULL if it can. */
static const char *explain_refusal_of_role(const struct cli_command *command)
{
    if (command->run == cli_nodetool || command->run == cli_backup || command->run == cli_cdc ||
        command->run == cli_sql || strcmp(command->name, "cluster recover") == 0)
        return NULL;
    if (command->run == cli_restore)
        return "it writes to the replicas as a node does, which needs --secret-file; with a role, "
               "restore into a directory and run `ringlet copy DIR cassandra://ROLE@HOST`";
    if (command->run == cli_copy)
        return "name the role in a URL, cassandra://ROLE@HOST, and its password file with "
               "--from-secret or --to-secret";
    if (command->run == cli_push || command->run == cli_db)
        return "name the role in the URL, cassandra://ROLE@HOST";
    return command->run == cli_shell ? "put the option after the word shell" : "omit the option";
}

/* Checks --username and --password-file. A command must never ignore the role and use a credential
 * with more rights instead. Returns CLI_OK or CLI_USAGE. */
static int check_role_options(struct cli_options *options, const struct cli_command *command)
{
    if (!options->username)
        return options->password_file ? cli_usage(NULL, "--password-file requires --username")
                                      : CLI_OK;
    if (options->has_secret_file_argument)
        return cli_usage(NULL, "--username cannot be used with --secret-file; use --password-file");
    options->secret_file = NULL;
    if (options->url && (command->run == cli_shell || command->run == cli_stress))
        return CLI_OK;
    const char *reason = explain_refusal_of_role(command);
    return reason ? cli_usage(NULL, "%s does not accept --username here: %s", command->name, reason)
                  : CLI_OK;
}

/* Runs the command named by argv[0] with the remaining arguments and returns the exit code. */
static int run_command(struct cli_options *options, int argc, char **argv)
{
    if (argc == 0) {
        cli_print_short_help();
        return CLI_USAGE;
    }

    struct cli_command found, *command = &found;
    if (!find_command(options, argv[0], command))
        return report_unknown_command(argv[0]);
    argc--;
    argv++;

    const bool as_cqlsh = command->run == cli_shell && argc > 0; /* cqlsh also accepts -h and -v */
    int request = 0;
    if (as_cqlsh && strcmp(argv[0], "-v") == 0)
        request = 'V';
    else if (as_cqlsh && strcmp(argv[0], "-h") == 0)
        request = 'H';
    else if (extract_global_options(options, command, &argc, argv, &request) != CLI_OK)
        return CLI_USAGE;

    if (command->run == cli_version && options->has_host_argument)
        (void)cli_find_nodetool_command("version", command);
    if (request == 'V')
        return cli_version(options, command, 0, NULL);
    if (request == 'H') {
        cli_print_help(command);
        return CLI_OK;
    }

    options->ssl = options->ssl || options->cacert || options->cert;
    if (options->key && !options->cert)
        return cli_usage(NULL, "--key requires --cert");
    if (options->timeout_s && !accepts_timeout(command))
        return cli_usage(command, "%s does not accept --timeout", command->name);
    BASE_TRY(cli_apply_url(options, command, &argc, argv));
    BASE_TRY(check_role_options(options, command));

    return command->run(options, command, argc, argv);
}

/* Parses the options before the command, runs the command, and returns the exit code. */
static int run_arguments(struct cli_options *options, int argc, char **argv)
{
    struct cli_command command;
    bool has_java_property = false;
    opterr = 0;

    for (;;) {
        char **rest = argv + optind;
        int left = argc - optind;
        if (options->nodetool && cli_parse_nodetool_options(options, &left, &rest) != CLI_OK)
            return CLI_USAGE;
        optind = argc - left;

        const int code = getopt_long(argc, argv, "+h:p:D::", global_options, NULL);
        if (code == -1)
            break;
        has_java_property |= code == 'D';
        if (code == 'H') {
            cli_print_short_help();
            return CLI_OK;
        }
        if (code == 'V')
            return cli_version(options, NULL, 0, NULL);
        if (code == '?')
            return cli_reject_option(NULL, argv);
        BASE_TRY(apply_global_option(options, code, optarg));
    }

    if (has_java_property && optind < argc && find_command(options, argv[optind], &command) &&
        command.run != cli_nodetool && !options->nodetool)
        return cli_usage(&command, "option -D is accepted only by nodetool's commands");
    return run_command(options, argc - optind, argv + optind);
}

int main(int argc, char **argv)
{
    struct cli_options options = {
        .host = "127.0.0.1", .port = 7000, .secret_file = getenv("RINGLET_SECRET_FILE")};
    reserve_standard_descriptors();
    if (strcmp(basename(argv[0]), "cqlsh") == 0) {
        argv[0] = "shell";
        return flush_output(run_command(&options, argc, argv));
    }
    options.nodetool = strcmp(basename(argv[0]), "nodetool") == 0;
    return flush_output(run_arguments(&options, argc, argv));
}
