/* Parses the arguments of a nodetool command by the flags in its help. As in nodetool, options and
 * operands may be mixed, and every word after "--" is an operand. The program handles the options
 * that concern its output or that only exist for compatibility, and passes the others to the
 * node. */
#include <stdio.h>
#include <string.h>

#include "base/err.h"
#include "cli/command_table.h"
#include "features/admin/admin.h"

enum { JOBS_MAX = 1024 };

/* Returns true if `word` looks like an option. A negative number does not. */
static bool is_option(const char *word)
{
    return word[0] == '-' && word[1] && !(word[1] >= '0' && word[1] <= '9');
}

static bool is_flag(const struct node_command_flag *flag, const char *first_name)
{
    return base_slice_equal(base_slice(flag->syntax, strcspn(flag->syntax, ", ")),
                            base_slice_str(first_name));
}

/* Validates the number of jobs, and warns that it has no effect. 0 is nodetool's "all threads". */
static int check_jobs(const struct cli_command *command, const char *name, const char *value)
{
    unsigned jobs = 0;
    BASE_TRY(cli_parse_number(command, name, value, 0, JOBS_MAX, &jobs));
    if (jobs > 1)
        fprintf(stderr, "ringlet: %s %u has no effect: %s runs as one job\n", name, jobs,
                command->name);
    return CLI_OK;
}

/* Applies the option `name` to `out`. `value` is NULL if the flag has none. */
static int apply_option(const struct cli_command *command, const struct node_command_flag *flag,
                        char *name, char *value, struct cli_nodetool_arguments *out)
{
    if (is_flag(flag, "-H")) {
        out->uses_units = true;
    } else if (value && is_flag(flag, "--data")) {
        out->dir = value;
    } else if (value && is_flag(flag, "-j")) {
        return check_jobs(command, name, value);
    } else if (value && is_flag(flag, "-F")) {
        if (strcmp(value, "json") != 0)
            return cli_usage(command, "%s supports only json, not \"%s\"", name, value);
        out->json = true;
    } else {
        out->words[out->word_count++] = name;
        if (value)
            out->words[out->word_count++] = value;
    }
    return CLI_OK;
}

/* Parses the option argv[*at], and advances *at if its value is the next word. */
static int parse_option(const struct cli_command *command, int argc, char **argv, int *at,
                        struct cli_nodetool_arguments *out)
{
    bool takes_value = false;
    char *name = argv[*at], *value = strchr(name, '=');
    const struct node_command_flag *flag = cli_find_flag(command, name, &takes_value);
    struct base_err err = {0};
    if (admin_refuse_cassandra_option(command->name, name, &err) != BASE_OK)
        return cli_usage(command, "%s", base_err_text(&err));
    if (!flag || (takes_value && !value && *at + 1 == argc))
        return cli_unknown_option(command, name);
    if (value)
        *value++ = 0;
    if (value && !takes_value)
        return cli_usage(command, "option %s takes no value", name);
    if (!value && takes_value)
        value = argv[++*at];
    return apply_option(command, flag, name, value, out);
}

int cli_parse_nodetool_arguments(const struct cli_command *command, int argc, char **argv,
                                 struct cli_nodetool_arguments *out)
{
    struct base_err err = {0};
    int operand_count = 0; /* the operands are collected at the start of argv */
    bool has_separator = false, takes_value;

    *out = (struct cli_nodetool_arguments){0};
    if (argc > CLI_NODETOOL_WORDS_MAX / 2) /* --NAME=VALUE becomes two words */
        return cli_usage(command, "too many arguments (limit %d)", CLI_NODETOOL_WORDS_MAX / 2);

    for (int i = 0; i < argc; i++) {
        if (!has_separator && strcmp(argv[i], "--") == 0)
            has_separator = true;
        else if (!has_separator && is_option(argv[i]))
            BASE_TRY(parse_option(command, argc, argv, &i, out));
        else if (cli_find_flag(command, argv[i], &takes_value)) /* the node would obey it */
            return cli_usage(command, "option %s must come before --", argv[i]);
        else
            argv[operand_count++] = argv[i];
    }

    for (int i = 0; i < operand_count; i++)
        out->words[out->word_count++] = argv[i];

    if (admin_check_usage(command->name, (size_t)out->word_count, &err) == BASE_OK)
        return CLI_OK;
    cli_fail(&err);
    return CLI_USAGE;
}
