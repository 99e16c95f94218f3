/* `ringlet node` and `ringlet config`. The first calls node_daemon_run() with command-line options
 * that override those of the configuration file. The second prints the resulting configuration. */
#include <stdio.h>

#include "base/json.h"
#include "cli/command_table.h"
#include "cli/log.h"
#include "node/client.h"
#include "server/server.h"

enum { OPTIONS_MAX = 128 };

/* The options from the command line. `names` is the storage for their names. */
struct arguments {
    struct node_option options[OPTIONS_MAX];
    char names[OPTIONS_MAX][64];
    size_t count;
};

/* Parses --name=value or --name value and appends it to `a`. */
static int parse_option(const struct cli_command *command, struct arguments *a, const char *text,
                        const char *next)
{
    const char *equals = strchr(text, '=');
    size_t len = strncmp(text, "--", 2) == 0 ? strcspn(text + 2, "=") : 0;
    if (len == 0 || len >= sizeof a->names[0])
        return cli_usage(command, "invalid argument \"%s\": expected --option=value", text);
    const char *value = equals ? equals + 1 : next;
    if (!value || !*value) /* an unset shell variable must not select the default */
        return cli_usage(command, "option %s requires a value", text);
    if (a->count == OPTIONS_MAX)
        return cli_usage(command, "too many options (limit %d)", OPTIONS_MAX);
    memcpy(a->names[a->count], text + 2, len);
    a->names[a->count][len] = 0;
    a->options[a->count] = (struct node_option){a->names[a->count], value};
    a->count++;
    return CLI_OK;
}

/* Consumes the last parsed option if it configures the program rather than the node. Otherwise
 * normalizes its name. */
static int extract_program_option(const struct cli_command *command, struct arguments *a,
                                  struct node_daemon_config *config)
{
    const struct node_option *last = &a->options[a->count - 1];
    if (strcmp(last->name, "log-format") == 0) {
        a->count--;
        return cli_log_set_format(last->value)
                   ? CLI_OK
                   : cli_usage(command, "--log-format must be text or json, not \"%s\"",
                               last->value);
    }

    const char **value = strcmp(last->name, "config") == 0   ? &config->config_file
                         : strcmp(last->name, "data") == 0   ? &config->node.dir
                         : strcmp(last->name, "listen") == 0 ? &config->listen
                                                             : NULL;
    if (value) {
        *value = last->value;
        a->count--;
        return CLI_OK;
    }

    for (char *c = a->names[a->count - 1]; (c = strchr(c, '-')); c++)
        *c = '_'; /* --cluster-name means cluster_name */
    return CLI_OK;
}

/* An invalid option is a usage error on the command line, unlike in a configuration file. */
static int check_options(const struct node_daemon_config *config)
{
    struct base_err err = {0};
    const struct node_option listen = {"listen", config->listen};
    int rc = listen.value ? node_config_check_option(&listen, &err) : BASE_OK;
    for (size_t i = 0; rc == BASE_OK && i < config->node.option_count; i++)
        rc = node_config_check_option(&config->node.options[i], &err);
    if (rc == BASE_OK)
        return CLI_OK;
    cli_fail(&err);
    return CLI_USAGE;
}

/* Parses all arguments into `config`, which borrows from `a` and argv. */
static int parse_options(const struct cli_command *command, int argc, char **argv,
                         struct arguments *a, struct node_daemon_config *config)
{
    config->node.dir = "ringlet-data";
    for (int i = 0; i < argc; i++) {
        BASE_TRY(parse_option(command, a, argv[i], i + 1 < argc ? argv[i + 1] : NULL));
        BASE_TRY(extract_program_option(command, a, config));
        i += !strchr(argv[i], '='); /* the next argument was the value */
    }
    config->node.options = a->options;
    config->node.option_count = a->count;
    return check_options(config);
}

int cli_node(const struct cli_options *options, const struct cli_command *command, int argc,
             char **argv)
{
    static struct arguments a;
    struct base_log log;
    struct node_daemon_config config = {.node = {.log = &log, .features = &server_features},
                                        .program = "/proc/self/exe"};
    struct base_err err = {0};
    (void)options;
    cli_log_init(&log);
    BASE_TRY(parse_options(command, argc, argv, &a, &config));
    int rc = node_daemon_run(&config, &err);
    cli_log_flush();
    return rc == BASE_OK ? CLI_OK : cli_fail(&err);
}

/* `ringlet config`. */

/* Prints one option with its value, source, default and description. */
static int print_option(void *unused, const struct node_option_info *option)
{
    const char *other = strcmp(option->value, option->default_value) ? option->default_value : "";
    (void)unused;
    printf("%s: %s  (%s%s%s)\n    %s\n", option->name, option->value, option->source,
           other[0] ? "; default " : "", other, option->what);
    return BASE_OK;
}

/* Adds the same to the JSON output. */
static int put_option(void *json, const struct node_option_info *option)
{
    base_json_open_object(json, NULL);
    base_json_str(json, "name", option->name);
    base_json_str(json, "value", option->value);
    base_json_str(json, "default", option->default_value);
    base_json_str(json, "source", option->source);
    base_json_str(json, "what", option->what);
    base_json_close_object(json);
    return BASE_OK;
}

int cli_config(const struct cli_options *options, const struct cli_command *command, int argc,
               char **argv)
{
    static struct arguments a;
    struct node_daemon_config config = {0};
    struct base_json_writer json;
    struct base_err err = {0};
    const char *only = argc > 0 && argv[0][0] != '-' ? argv[0] : NULL;
    BASE_TRY(parse_options(command, argc - (only != NULL), argv + (only != NULL), &a, &config));

    BASE_AUTO_BUF(text, (size_t)1 << 20);
    base_json_writer_init(&json, &text);
    base_json_open_array(&json, NULL);
    int rc = node_config_list_options(&config, only, options->json ? put_option : print_option,
                                      &json, &err);
    base_json_close_array(&json);

    if (rc == BASE_OK && options->json && (rc = base_json_finish(&json)) == BASE_OK)
        printf("%.*s\n", BASE_SLICE_ARG(base_buf_view(&text)));
    return rc == BASE_OK ? CLI_OK : cli_fail(&err);
}
