/* Compatibility with Cassandra's tools. When the program is invoked through a link named nodetool
 * or cqlsh, it accepts that tool's arguments, so existing scripts keep working. */
#include <string.h>

#include "cli/command_table.h"

/* nodetool's default JMX port. It is ignored, because a Ringlet node is managed on its HTTP
 * port. */
#define JMX_PORT "7199"

/* What each of nodetool's global options does here. JMX credentials are ignored because the node's
 * authentication token or --secret-file authorizes changes. --print-port is ignored because
 * addresses always include their port. */
enum option_kind { HOST, PORT, IGNORED_WITH_VALUE, IGNORED };
static const struct nodetool_option {
    const char *short_name, *long_name;
    enum option_kind kind;
} nodetool_options[] = {
    {"-h", "--host", HOST},
    {"-p", "--port", PORT},
    {"-u", "--username", IGNORED_WITH_VALUE},
    {"-pw", "--password", IGNORED_WITH_VALUE},
    {"-pwf", "--password-file", IGNORED_WITH_VALUE},
    {"-pp", "--print-port", IGNORED},
};

/* Returns the entry of nodetool_options that has this name, or NULL. */
static const struct nodetool_option *find_option(struct base_slice name)
{
    for (size_t i = 0; i < BASE_COUNT(nodetool_options); i++)
        if (base_slice_equal(name, base_slice_str(nodetool_options[i].short_name)) ||
            base_slice_equal(name, base_slice_str(nodetool_options[i].long_name)))
            return &nodetool_options[i];
    return NULL;
}

int cli_parse_nodetool_options(struct cli_options *options, int *argc, char ***argv)
{
    while (*argc > 0 && (*argv)[0][0] == '-') {
        char *word = (*argv)[0];
        const size_t len = strcspn(word, "=");
        const struct nodetool_option *option = find_option(base_slice(word, len));
        if (!option)
            return CLI_OK; /* leave it to ringlet's own option parser */

        /* The value either follows '=' or is the next argument. */
        const bool takes_next = option->kind != IGNORED && !word[len];
        if (takes_next && *argc == 1)
            return cli_usage(NULL, "option %s requires a value", word);
        char *value = takes_next ? (*argv)[1] : word + len + (word[len] == '=');

        if (option->kind == HOST)
            options->host = value;
        if (option->kind == PORT && strcmp(value, JMX_PORT) != 0)
            BASE_TRY(cli_parse_port(value, &options->port));
        if (option->kind == IGNORED_WITH_VALUE) /* it may be a password */
            cli_hide_argument(value, 0);

        *argc -= 1 + takes_next;
        *argv += 1 + takes_next;
    }
    return CLI_OK;
}
