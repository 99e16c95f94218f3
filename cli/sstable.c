/* `ringlet sstable` and `ringlet inspect`, the offline tools that read files without a node. */
#include <stdio.h>

#include "cli/command_table.h"
#include "features/admin/admin.h"

static int print(void *ctx, struct base_slice text)
{
    (void)ctx;
    return fwrite(text.data, 1, text.len, stdout) == text.len ? BASE_OK : BASE_E_IO;
}

int cli_sstable(const struct cli_options *options, const struct cli_command *command, int argc,
                char **argv)
{
    struct base_err err = {0};
    if (argc != 2 || (strcmp(argv[0], "dump") != 0 && strcmp(argv[0], "metadata") != 0 &&
                      strcmp(argv[0], "verify") != 0))
        return cli_usage(command,
                         "expected dump, metadata or verify, followed by a directory or file");
    int rc = cli_refuse_database(argv[1], &err);
    if (rc == BASE_OK)
        rc = admin_sstable_command(argv[0], argv[1], options->json, print, NULL, &err);
    if (rc == BASE_OK && fflush(stdout) != 0)
        rc = base_err_set(&err, BASE_E_IO, "cannot write to standard output");
    return rc == BASE_OK ? CLI_OK : cli_fail(&err);
}

int cli_inspect(const struct cli_options *options, const struct cli_command *command, int argc,
                char **argv)
{
    int code = CLI_OK;
    if (argc == 0)
        return cli_usage(command, "missing file or directory argument");
    for (int i = 0; i < argc && strcmp(argv[0], "--") != 0; i++)
        if (argv[i][0] == '-')
            return cli_unknown_option(command, argv[i]);
    for (int i = strcmp(argv[0], "--") == 0; i < argc; i++) {
        struct base_err err = {0};
        if (cli_refuse_database(argv[i], &err) != BASE_OK ||
            admin_inspect(argv[i], options->json, print, NULL, &err) != BASE_OK)
            code = cli_fail(&err);
    }
    return code;
}
