/* Error and usage messages, and other helpers shared by all commands (cli/core/command.h). */
#include <getopt.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/bytes.h"
#include "base/err.h"
#include "cli/core/command.h"

const char *cli_find_extension(char path[4096])
{
    /* Locations in a build tree and in an installation. */
    static const char *const directories[] = {"", "../lib/ringlet/"};
    char program[2048];
    ssize_t n = readlink("/proc/self/exe", program, sizeof program - 1);
    program[n > 0 ? n : 0] = 0;
    char *slash = strrchr(program, '/');
    for (size_t i = 0; slash && i < BASE_COUNT(directories); i++) {
        slash[1] = 0;
        snprintf(path, 4096, "%s%sringlet.so", program, directories[i]);
        if (access(path, R_OK) == 0) {
            path[strlen(path) - 3] = 0; /* SQLite appends ".so" itself */
            return path;
        }
    }
    return "ringlet";
}

int cli_put_url(const struct cli_options *options, struct base_buf *url)
{
    bool v6 = strchr(options->host, ':') != NULL;
    return base_buf_printf(url, "http%s://%s%s%s:%u", options->ssl ? "s" : "", v6 ? "[" : "",
                           options->host, v6 ? "]" : "", options->port);
}

int cli_put_client_url(const struct cli_options *options, struct base_buf *url)
{
    if (options->url)
        return base_buf_put_str(url, options->url);
    if (!options->username)
        return cli_put_url(options, url);
    bool v6 = strchr(options->host, ':') != NULL;
    return base_buf_printf(url, "cassandra://%s@%s%s%s:%u%s", options->username, v6 ? "[" : "",
                           options->host, v6 ? "]" : "",
                           options->has_port_argument ? options->port : 9042u,
                           options->ssl ? "?tls=1" : "");
}

const char *cli_get_client_secret_file(const struct cli_options *options)
{
    return options->username ? options->password_file : options->secret_file;
}

int cli_fail(const struct base_err *err)
{
    fflush(stdout); /* keep earlier output ahead of the error */
    fprintf(stderr, "ringlet: %s\n", base_err_message(err, base_err_code(err)));
    return CLI_FAILED;
}

int cli_usage(const struct cli_command *command, const char *fmt, ...)
{
    va_list ap;
    fputs("ringlet: ", stderr);
    va_start(ap, fmt);
    vfprintf(stderr, fmt, ap);
    va_end(ap);
    if (command)
        fprintf(stderr, " (usage: ringlet %s %s; try: ringlet help %s)\n", command->name,
                command->arguments, command->name);
    else
        fputs(" (try: ringlet help)\n", stderr);
    return CLI_USAGE;
}

int cli_unknown_option(const struct cli_command *command, const char *argument)
{
    return cli_usage(command, "unknown or incomplete option %.*s", (int)strcspn(argument, "="),
                     argument);
}

int cli_reject_option(const struct cli_command *command, char **argv)
{
    /* getopt_long() advances optind only at the end of a group of short options, such as -xyz. */
    const char *last = argv[optind - 1], *next = argv[optind];
    const bool is_in_group =
        optopt && next && next[0] == '-' && next[1] != '-' && strchr(next, optopt);
    const bool is_long = !is_in_group && strncmp(last, "--", 2) == 0;
    return cli_unknown_option(command, is_long ? last : (char[]){'-', (char)optopt, 0});
}

int cli_parse_number(const struct cli_command *command, const char *option, const char *text,
                     unsigned min, unsigned max, unsigned *out)
{
    char *end;
    unsigned long value = strtoul(text, &end, 10);
    if (!*text || *text == '-' || *end || value < min || value > max)
        return cli_usage(command, "%s must be a number from %u to %u, not \"%s\"", option, min, max,
                         text);
    *out = (unsigned)value;
    return CLI_OK;
}

void cli_hide_argument(char *argument, size_t from)
{
    memset(argument + from, 'x', strlen(argument + from));
}

int cli_confirm(const char *advice, struct base_err *err)
{
    char line[16] = "";
    fflush(stdout);
    if (!isatty(STDIN_FILENO))
        return base_err_set(err, BASE_E_INVALID,
                            "cannot ask for confirmation: standard input is not a terminal; "
                            "nothing was changed; use --yes in scripts");

    fprintf(stderr, "%sType yes to continue: ", advice);
    if (!fgets(line, sizeof line, stdin) || strcmp(line, "yes\n") != 0)
        return base_err_set(err, BASE_E_INVALID, "cancelled; nothing was changed");
    return BASE_OK;
}
