/* The entry point of `ringlet db`. */
#include "cli/pages/pages_private.h"

int cli_db(const struct cli_options *options, const struct cli_command *command, int argc,
           char **argv)
{
    static const struct {
        const char *name;
        cli_command_fn *run;
    } subcommands[] = {
        {"link", cli_pages_link},      {"history", cli_pages_history},
        {"export", cli_pages_history}, {"restore", cli_pages_history},
        {"status", cli_pages_history}, {"purge", cli_pages_history},
        {"unlock", cli_pages_history}, {"move", cli_pages_move},
        {"unlink", cli_pages_unlink},  {"salvage", cli_pages_history},
    };

    for (size_t i = 0; argc > 0 && i < BASE_COUNT(subcommands); i++)
        if (strcmp(argv[0], subcommands[i].name) == 0)
            return subcommands[i].run(options, command, argc, argv);

    if (argc > 0 && argv[0][0] == '-')
        return cli_unknown_option(command, argv[0]);
    return cli_usage(command, "db requires one of these subcommands");
}
