/* The entry point of `ringlet db`. */
#include "cli/pages/pages_private.h"

int cli_db(const struct cli_options *options, const struct cli_command *command, int argc,
           char **argv)
{
    static const struct {
        const char *name;
        cli_command_fn *run;
    } subcommands[] = {
        {"link", cli_db_link},       {"history", cli_db_history}, {"export", cli_db_history},
        {"restore", cli_db_history}, {"status", cli_db_history},  {"purge", cli_db_history},
        {"unlock", cli_db_history},  {"move", cli_db_move},       {"unlink", cli_db_unlink},
        {"salvage", cli_db_history},
    };

    for (size_t i = 0; argc > 0 && i < BASE_COUNT(subcommands); i++)
        if (strcmp(argv[0], subcommands[i].name) == 0)
            return subcommands[i].run(options, command, argc, argv);

    if (argc > 0 && argv[0][0] == '-')
        return cli_unknown_option(command, argv[0]);
    return cli_usage(command, "db requires one of these subcommands");
}
