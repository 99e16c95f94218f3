/* Entry point of the `ringlet` program. Parses the global options and dispatches to a command. */
#include <errno.h>
#include <fcntl.h>
#include <getopt.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "cli/command_table.h"
#include "cli/core/command.h"
#include "cli/shell/shell.h"
#include "node/client.h"

int cli_parse_port(const char *text, unsigned short *port)
{
    char *end;
    unsigned long value = strtoul(text, &end, 10);
    if (!*text || *end || value == 0 || value > 65535 || *text == '-')
        return cli_usage(NULL, "--port must be a number from 1 to 65535, not \"%s\"", text);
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
    struct cli_command all[CLI_COMMANDS_MAX];
    struct base_nearest nearest = base_nearest_begin(base_slice_str(name));
    for (size_t i = 0, n = cli_list_commands(all); i < n; i++)
        if (all[i].help->group != NODE_GROUP_NONE)
            base_nearest_offer(&nearest, base_slice_str(all[i].name));
    return cli_usage(NULL, "unknown command \"%s\"%s%.*s%s", name,
                     nearest.found.len ? "; did you mean " : "", BASE_SLICE_ARG(nearest.found),
                     nearest.found.len ? "?" : "");
}

/* Runs the command named by argv[0] with the remaining arguments and returns the exit code. */
static int run_command(struct cli_options *options, int argc, char **argv)
{
    if (argc == 0) {
        cli_help(options, NULL, 0, NULL);
        return CLI_USAGE;
    }
    struct cli_command found, *command = &found;
    if (!find_command(options, argv[0], command))
        return report_unknown_command(argv[0]);
    argc--;
    argv++;
    const bool as_cqlsh = command->run == cli_shell; /* cqlsh also accepts -h and -v */
    /* A subcommand replaces its parent, so that help and usage errors are about the subcommand. */
    const int at = argc > 0 && cli_find_command(command->name, argv[0], command) ? 1 : 0;
    if (argc > at &&
        (strcmp(argv[at], "--help") == 0 || (as_cqlsh && strcmp(argv[at], "-h") == 0))) {
        cli_print_help(command);
        return CLI_OK;
    }
    if (argc > 0 && as_cqlsh && (strcmp(argv[0], "-v") == 0 || strcmp(argv[0], "--version") == 0))
        return cli_version(options, command, 0, NULL);
    if (argc > 0 && strcmp(argv[0], "--json") == 0) { /* also accepted after the command */
        options->json = true;
        argc--;
        argv++;
    }
    return command->run(options, command, argc, argv);
}

/* Parses the global options, runs the command that follows them, and returns the exit code. */
static int run_arguments(struct cli_options *options, int argc, char **argv)
{
    static const struct option long_options[] = {
        {"host", required_argument, NULL, 'h'},
        {"port", required_argument, NULL, 'p'},
        {"json", no_argument, NULL, 'j'},
        {"secret-file", required_argument, NULL, 's'},
        {"help", no_argument, NULL, 'H'},
        {"version", no_argument, NULL, 'V'},
        {"ssl", no_argument, NULL, 'S'},
        {"cacert", required_argument, NULL, 'A'},
        {"cert", required_argument, NULL, 'C'},
        {"key", required_argument, NULL, 'K'},
        {NULL, 0, NULL, 0},
    };
    int option;
    opterr = 0;
    while ((option = getopt_long(argc, argv, "+h:p:", long_options, NULL)) != -1) {
        switch (option) {
        case 'h':
            options->host = optarg;
            break;
        case 'p':
            if (cli_parse_port(optarg, &options->port) != CLI_OK)
                return CLI_USAGE;
            break;
        case 'j':
            options->json = true;
            break;
        case 's':
            options->secret_file = optarg;
            options->has_secret_file_argument = true;
            break;
        case 'S':
            options->ssl = true;
            break;
        case 'A':
            options->cacert = optarg;
            break;
        case 'C':
            options->cert = optarg;
            break;
        case 'K':
            options->key = optarg;
            break;
        case 'H':
            return cli_help(options, NULL, 0, NULL);
        case 'V':
            return cli_version(options, NULL, 0, NULL);
        default:
            return cli_unknown_option(NULL, argv[optind - 1]);
        }
    }
    options->ssl = options->ssl || options->cacert || options->cert;
    if (options->key && !options->cert)
        return cli_usage(NULL, "--key requires --cert");
    return run_command(options, argc - optind, argv + optind);
}

int main(int argc, char **argv)
{
    struct cli_options options = {
        .host = "127.0.0.1", .port = 7000, .secret_file = getenv("RINGLET_SECRET_FILE")};
    reserve_standard_descriptors();
    if (cli_is_invoked_as(argv[0], "cqlsh")) {
        argv[0] = "shell";
        return flush_output(run_command(&options, argc, argv));
    }
    if (cli_is_invoked_as(argv[0], "nodetool")) {
        argc--;
        argv++;
        if (cli_parse_nodetool_options(&options, &argc, &argv) != CLI_OK)
            return CLI_USAGE;
        argc++; /* getopt skips argv[0] */
        argv--;
    }
    return flush_output(run_arguments(&options, argc, argv));
}
