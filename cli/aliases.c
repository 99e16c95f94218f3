/* Compatibility with Cassandra's tools. When the program is invoked through a link named nodetool
 * or cqlsh, it accepts that tool's arguments, so existing scripts keep working. */
#include <string.h>

#include "cli/command_table.h"
#include "cli/core/command.h"

/* nodetool's default JMX port. It is ignored, because a Ringlet node is managed on its HTTP
 * port. */
#define JMX_PORT "7199"

/* What each of nodetool's global options does here. JMX credentials are ignored because the node's
 * authentication token or --secret-file authorizes changes. --print-port is ignored because
 * addresses always include their port. */
enum option_kind { HOST, PORT, IGNORED_WITH_VALUE, IGNORED };
static const struct {
    const char *name;
    enum option_kind option_kind;
} nodetool_options[] = {
    {"-h", HOST},
    {"--host", HOST},
    {"-p", PORT},
    {"--port", PORT},
    {"-u", IGNORED_WITH_VALUE},
    {"--username", IGNORED_WITH_VALUE},
    {"-pw", IGNORED_WITH_VALUE},
    {"--password", IGNORED_WITH_VALUE},
    {"-pwf", IGNORED_WITH_VALUE},
    {"--password-file", IGNORED_WITH_VALUE},
    {"-pp", IGNORED},
    {"--print-port", IGNORED},
};

/* Looks up `argument` in nodetool_options and returns false if it is not there. The value either
 * follows '=' or is `next`, in which case *takes_next is set. */
static bool find_option(const char *argument, const char *next, enum option_kind *option_kind,
                        const char **value, bool *takes_next)
{
    size_t len = strcspn(argument, "=");
    for (size_t i = 0; i < BASE_COUNT(nodetool_options); i++) {
        if (strlen(nodetool_options[i].name) != len ||
            strncmp(nodetool_options[i].name, argument, len) != 0)
            continue;
        *option_kind = nodetool_options[i].option_kind;
        *takes_next = *option_kind != IGNORED && !argument[len];
        *value = *takes_next ? next : argument + len + (argument[len] == '=');
        return true;
    }
    return false;
}

int cli_parse_nodetool_options(struct cli_options *options, int *argc, char ***argv)
{
    while (*argc > 0 && (*argv)[0][0] == '-') {
        enum option_kind option_kind;
        const char *value;
        bool takes_next;
        if (!find_option((*argv)[0], *argc > 1 ? (*argv)[1] : NULL, &option_kind, &value,
                         &takes_next))
            return CLI_OK; /* leave it to ringlet's own option parser */
        if (!value)
            return cli_usage(NULL, "option %s requires a value", (*argv)[0]);
        if (option_kind == HOST)
            options->host = value;
        if (option_kind == PORT && strcmp(value, JMX_PORT) != 0 &&
            cli_parse_port(value, &options->port) != CLI_OK)
            return CLI_USAGE;
        if (option_kind == IGNORED_WITH_VALUE) /* it may be a password */
            cli_hide_argument((*argv)[takes_next], (size_t)(value - (*argv)[takes_next]));
        *argc -= 1 + takes_next;
        *argv += 1 + takes_next;
    }
    return CLI_OK;
}

bool cli_is_invoked_as(const char *path, const char *name)
{
    const char *slash = strrchr(path, '/');
    return strcmp(slash ? slash + 1 : path, name) == 0;
}
