/* `ringlet --help`, `ringlet help` and `ringlet version`. The help and the man page are both
 * generated from the command table (commands.c), so they always agree. */
#include <stdio.h>
#include <string.h>

#include "cli/command_table.h"
#include "cli/core/command.h"
#include "config.h"
#include "model/text/length.h"
#include "node/client.h"

enum { LINE_COLUMNS_MAX = 100, SUBCOMMAND_COLUMNS = 19, EVERYDAY_COLUMNS = 8 };

/* The commands of `ringlet --help`, whose output must fit on a screen of 80 by 24. */
static const char *const everyday_commands[] = {"cluster", "node",   "sql",    "shell",
                                                "db",      "run",    "copy",   "status",
                                                "info",    "repair", "backup", "restore"};

static const char *const group_titles[NODE_GROUP_COUNT] = {
    [NODE_GROUP_START] = "Get started",
    [NODE_GROUP_QUERY] = "Query, copy and load data",
    [NODE_GROUP_NODE] = "Run a node",
    [NODE_GROUP_RING] = "View the cluster",
    [NODE_GROUP_MEMBERSHIP] = "Change cluster membership",
    [NODE_GROUP_REPAIR] = "Repair replicas and manage hints",
    [NODE_GROUP_MAINTENANCE] = "Maintain SSTables",
    [NODE_GROUP_MONITORING] = "Monitor a node",
    [NODE_GROUP_OFFLINE] = "Read files offline",
};

/* The options that may precede or follow any command. main.c parses them. */
static const struct node_command_flag global_flags[] = {
    {"-h, --host HOST", "Contact this address or cluster URL (default 127.0.0.1)"},
    {"-p, --port PORT", "Contact the node on this HTTP port (default 7000)"},
    {"--json", "Print results as JSON instead of tables"},
    {"--timeout SECONDS", "Give up if the command has not finished after this long"},
    {"--secret-file FILE", "Read the cluster secret or the node's token from FILE"},
    {"--username ROLE", "Act as this role; sql and cdc then use the CQL port (default 9042)"},
    {"--password-file FILE", "Read the role's password from FILE instead of RINGLET_PASSWORD"},
    {"--ssl", "Use TLS and trust the system's certificate authorities"},
    {"--cacert FILE", "Use TLS and trust the certificate authorities in FILE (PEM)"},
    {"--cert FILE", "Use TLS and present this client certificate (PEM)"},
    {"--key FILE", "Read the client certificate's private key from FILE (PEM)"},
    {"-D", "Ignored in nodetool's commands, as in -Djava.property=value"},
    {"--help", "Show the everyday commands, or the help of the given one"},
    {"--version", "Show the program's version"},
    {NULL, NULL},
};

/* Help for a terminal. */

/* Prints `text` wrapped at spaces, with an empty line between paragraphs. The cursor must be at
 * column `indent`, where continuation lines also start. */
static void print_wrapped(const char *text, int indent)
{
    int column = indent;
    while (*text) {
        size_t len = strcspn(text, " \n");
        int width = (int)model_text_count_characters(base_slice(text, len));

        if (column > indent && column + 1 + width > LINE_COLUMNS_MAX) {
            printf("\n%*s", indent, "");
            column = indent;
        } else if (column > indent) {
            putchar(' ');
            column++;
        }

        printf("%.*s", (int)len, text);
        column += width;
        if (text[len] == '\n') {
            printf("\n\n%*s", indent, "");
            column = indent;
        }
        text += len + (text[len] != 0);
    }
    putchar('\n');
}

/* Prints one entry of a two-column list whose first column is `width` characters wide. */
static void print_entry(const char *term, int width, const char *text)
{
    printf("  %s%*s  ", term, width - (int)model_text_count_characters(base_slice_str(term)), "");
    print_wrapped(text, width + 4);
}

static void print_flags(const char *title, const struct node_command_flag *flags)
{
    int width = 0;
    for (const struct node_command_flag *flag = flags; flag->syntax; flag++) {
        int columns = (int)model_text_count_characters(base_slice_str(flag->syntax));
        width = columns > width ? columns : width;
    }
    printf("\n%s:\n", title);
    for (const struct node_command_flag *flag = flags; flag->syntax; flag++)
        print_entry(flag->syntax, width, flag->text);
}

static void print_subcommands(const char *parent)
{
    struct cli_command all[CLI_COMMANDS_MAX];
    bool any = false;
    for (size_t i = 0, n = cli_list_commands(all); i < n; i++) {
        const char *name = cli_subcommand_name(&all[i], parent);
        if (!name)
            continue;
        if (!any)
            printf("\nSubcommands (see 'ringlet help %s SUBCOMMAND'):\n", parent);
        any = true;
        print_entry(name, SUBCOMMAND_COLUMNS, all[i].help->summary);
    }
}

void cli_print_help(const struct cli_command *command)
{
    const struct node_command_help *help = command->help;
    printf("%s.\n\nUsage: ringlet %s%s%s\n\n", help->summary, help->name,
           help->arguments[0] ? " " : "", help->arguments);
    print_wrapped(help->description, 0);
    print_subcommands(help->name);
    if (help->flags)
        print_flags("Options", help->flags);
    puts("\nExamples:");
    for (const char *line = help->examples; *line;) {
        size_t len = strcspn(line, "\n");
        printf("  %.*s\n", (int)len, line);
        line += len + (line[len] != 0);
    }
    if (command->run == cli_nodetool)
        puts("\nUse a URL, or --host HOST and --port PORT, to choose the node,\nand --timeout "
             "SECONDS to limit the wait.");
}

static void print_usage(void)
{
    puts("Cassandra's data model for SQLite: database node and administration tools.\n\n"
         "Usage: ringlet [GLOBAL OPTIONS] COMMAND [ARGUMENTS]");
}

void cli_print_short_help(void)
{
    struct cli_command command;
    char path[4096];
    print_usage();

    puts("\nEveryday commands:");
    for (size_t i = 0; i < BASE_COUNT(everyday_commands); i++)
        if (cli_find_command(NULL, everyday_commands[i], &command))
            print_entry(command.name, EVERYDAY_COLUMNS, command.help->summary);

    printf("\nRun 'ringlet help' for all commands and the global options, such as --host.\n"
           "Run 'ringlet help COMMAND' for the options and examples of a command.\n"
           "To load the extension in SQLite: .load %s\n",
           cli_find_extension(path));
}

/* Lists all commands by group. The summaries of all groups begin in the same column. */
static void print_all_commands(void)
{
    struct cli_command all[CLI_COMMANDS_MAX];
    const size_t n = cli_list_commands(all);
    size_t width = 0;
    for (size_t i = 0; i < n; i++)
        width = strlen(all[i].name) > width ? strlen(all[i].name) : width;

    print_usage();
    for (enum node_command_group group = NODE_GROUP_START; group < NODE_GROUP_COUNT; group++) {
        printf("\n%s:\n", group_titles[group]);
        for (size_t i = 0; i < n; i++)
            if (all[i].help->group == group)
                print_entry(all[i].name, (int)width, all[i].help->summary);
    }

    print_flags("Global options", global_flags);
    puts("\nRun 'ringlet help COMMAND' for the options and examples of a command.");
}

/* The man page. */

/* Prints `text` escaped for roff, in which "-" is a hyphen and a backslash starts an escape. Each
 * newline is replaced by `newline`. */
static void print_roff(const char *text, const char *newline)
{
    for (; *text; text++) {
        if (strncmp(text, "…", strlen("…")) == 0) {
            fputs("\\&...", stdout);
            text += strlen("…") - 1;
        } else if (*text == '\n') {
            fputs(newline, stdout);
        } else if (*text == '\\') {
            fputs("\\e", stdout);
        } else if (*text == '\'') {
            fputs("\\(aq", stdout);
        } else {
            printf(*text == '-' ? "\\%c" : "%c", *text);
        }
    }
}

static void print_man_flags(const struct node_command_flag *flags)
{
    for (const struct node_command_flag *flag = flags; flag && flag->syntax; flag++) {
        fputs(".TP\n\\fB", stdout);
        print_roff(flag->syntax, "");
        fputs("\\fR\n", stdout);
        print_roff(flag->text, "");
        puts(".");
    }
}

static void print_man_command(const struct node_command_help *help)
{
    printf(".TP\n.B %s \\fR", help->name);
    print_roff(help->arguments, "");
    putchar('\n');
    print_roff(help->description, "\n.IP\n");
    puts("\n.RS");
    print_man_flags(help->flags);
    fputs(".PP\n.EX\n", stdout);
    print_roff(help->examples, "\n");
    puts("\n.EE\n.RE");
}

/* Prints the options and commands as roff. The build inserts the output into docs/ringlet.1.in. */
static void print_man(void)
{
    struct cli_command all[CLI_COMMANDS_MAX];
    const size_t n = cli_list_commands(all);
    puts(".SH GLOBAL OPTIONS");
    print_man_flags(global_flags);
    puts(".SH COMMANDS");
    for (enum node_command_group group = NODE_GROUP_START; group < NODE_GROUP_COUNT; group++) {
        printf(".SS %s\n", group_titles[group]);
        for (size_t i = 0; i < n; i++) {
            if (all[i].help->group != group)
                continue;
            print_man_command(all[i].help);
            for (size_t k = i + 1; k < n && cli_subcommand_name(&all[k], all[i].name); k++)
                print_man_command(all[k].help);
        }
    }
}

int cli_help(const struct cli_options *options, const struct cli_command *command, int argc,
             char **argv)
{
    struct cli_command found;
    (void)options;
    if (argc > 2)
        return cli_usage(command, "unexpected argument \"%s\"", argv[2]);
    if (argc == 0)
        print_all_commands();
    else if (strcmp(argv[0], "--man") == 0)
        print_man();
    else if (!cli_find_command(NULL, argv[0], &found))
        return cli_usage(NULL, "there is no command \"%s\"", argv[0]);
    else if (argc > 1 && !cli_find_command(argv[0], argv[1], &found))
        return cli_usage(&found, "%s has no subcommand \"%s\"", argv[0], argv[1]);
    else
        cli_print_help(&found);
    return CLI_OK;
}

int cli_version(const struct cli_options *options, const struct cli_command *command, int argc,
                char **argv)
{
    if (argc > 0)
        return cli_usage(command, "unexpected argument \"%s\"", argv[0]);
    if (options->json)
        printf("{\"version\": \"%s\"}\n", PACKAGE_VERSION);
    else
        printf("ringlet %s\n", PACKAGE_VERSION);
    return CLI_OK;
}
