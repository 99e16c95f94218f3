/* Client of the nodetool commands. Sends a command to the node over HTTP and prints the response as
 * a table or as raw JSON. */
#include <limits.h>
#include <stdio.h>
#include <time.h>
#include <unistd.h>

#include "base/arena.h"
#include "base/json.h"
#include "base/scoped.h"
#include "cli/command_table.h"
#include "cli/core/http.h"
#include "cli/core/wait.h"
#include "features/admin/admin.h"
#include "net/api_client.h"
#include "node/client.h"
#include "server/server.h"

enum { RESPONSE_SIZE_MAX = 64 << 20, STOP_POLL_NS = 20 * 1000 * 1000 };

int cli_nodetool_show(const struct cli_options *options, const char *name, struct base_slice json,
                      bool uses_units, struct base_err *err)
{
    BASE_AUTO_BUF(text, RESPONSE_SIZE_MAX);
    int rc = BASE_OK;
    if (options->json)
        rc = base_buf_printf(&text, "%.*s\n", BASE_SLICE_ARG(json));
    else
        rc = admin_render(name, json, uses_units, &text, err);
    if (rc == BASE_OK && text.len && fwrite(text.data, 1, text.len, stdout) != text.len)
        rc = base_err_set(err, BASE_E_IO, "cannot write to standard output");
    return rc;
}

/* Reads a cluster secret, or a data directory's authentication token, which has the same format. */
static int read_secret(const char *path, char text[NET_SECRET_LEN_MAX + 1], struct base_err *err)
{
    struct net_secrets secrets;
    BASE_AUTO_WIPE(secrets);
    int rc = net_secrets_read(path, &secrets, err);
    memcpy(text, secrets.text[0], secrets.len[0]);
    text[secrets.len[0]] = 0;
    return rc;
}

/* Sends the command, as a POST if there is a `token`, and waits for the response. `json` must be
 * zeroed. */
static int send_command(const struct cli_options *options, const char *name, int argc, char **argv,
                        const char *token, struct base_buf *json, struct base_err *err)
{
    struct net_api_command command = {.name = name};
    BASE_AUTO_ARENA(arena);
    struct base_buf url;
    base_buf_init_in_arena(&url, &arena, 65536);
    base_buf_record(&url, cli_put_url(options, &url));
    BASE_TRY(net_api_join_arguments((const char *const *)argv, (size_t)argc, &arena,
                                    &command.arguments, err));
    BASE_TRY(net_api_put_path(&url, &command, err));

    /* --timeout replaces the usual limit. */
    const struct cli_request request = {
        .url = (const char *)url.data,
        .token = token,
        .timeout_ms =
            net_api_get_timeout_ms((token && !admin_shows_keys(name)) || options->timeout_s),
        .name = name};
    return cli_send_request(options, &request, json, err);
}

/* Returns true if the node's port accepts no connection. */
static bool is_node_stopped(const struct cli_options *options)
{
    BASE_AUTO_BUF(json, 0);
    int rc = send_command(options, "version", 0, NULL, NULL, &json, NULL);
    return rc == BASE_E_UNAVAILABLE;
}

/* Finds the credential for a command that changes state. A node removes its token when it stops, so
 * a missing token is reported only if the node is running. */
static int find_credential(const struct cli_options *options, char token[NET_SECRET_LEN_MAX + 1],
                           struct base_err *err)
{
    if (options->secret_file)
        return read_secret(options->secret_file, token, err);
    int rc = net_token_find(options->host, options->port, token, err);
    if (rc == BASE_E_NOTFOUND && is_node_stopped(options))
        rc = base_err_set(err, BASE_E_UNAVAILABLE, "cannot connect to %s:%u%s", options->host,
                          options->port, CLI_START_HINT);
    return rc;
}

/* Sends a command in a session of the role of --username. `json` must be
 * zeroed. */
static int send_as_role(const struct cli_options *options, const char *name, int argc, char **argv,
                        struct base_buf *json, struct base_err *err)
{
    char token[NET_SECRET_LEN_MAX + 1];
    BASE_AUTO_WIPE(token);
    BASE_AUTO_BUF(url, 400);
    if (cli_put_url(options, &url) != BASE_OK || base_buf_put_u8(&url, 0) != BASE_OK)
        return base_err_set(err, BASE_E_LIMIT, "the host name is too long");

    BASE_TRY(cli_log_in(options, (const char *)url.data, token, err));
    const int rc = send_command(options, name, argc, argv, token, json, err);
    cli_log_out(options, (const char *)url.data, token);
    return rc;
}

int cli_nodetool_fetch(const struct cli_options *options, const char *name, int argc, char **argv,
                       struct base_buf *json, struct base_err *err)
{
    char token[NET_SECRET_LEN_MAX + 1] = "", what[384];
    BASE_AUTO_WIPE(token);
    const bool post = admin_changes_state(name, (const char *const *)argv, (size_t)argc);
    const bool wants_credential = post || admin_shows_keys(name);
    if (!options->username && (post || (wants_credential && options->secret_file)))
        BASE_TRY(find_credential(options, token, err));
    else if (!options->username && wants_credential &&
             net_token_find(options->host, options->port, token, NULL) != BASE_OK)
        token[0] = 0; /* the command also runs without it */
    snprintf(what, sizeof what, "%s on %s:%u", name, options->host, options->port);
    cli_wait_begin(options, what, admin_describe_abandonment(name, post));
    int rc = wants_credential && options->username
                 ? send_as_role(options, name, argc, argv, json, err)
                 : send_command(options, name, argc, argv, token[0] ? token : NULL, json, err);
    while (rc == BASE_OK && strcmp(name, "stopdaemon") == 0 && !is_node_stopped(options))
        nanosleep(&(struct timespec){.tv_nsec = STOP_POLL_NS}, NULL);
    cli_wait_end();
    return rc;
}

/* Runs a command on a standalone data directory, in this process or in the one that has it open. */
static int run_on_directory(const char *dir, const char *name, int argc, char **argv,
                            struct base_buf *json, struct base_err *err)
{
    static const struct node_option salvage = {"commitlog_salvage", "true"};
    struct node_config config = {.dir = dir, .features = &server_features};
    struct node *node;

    base_buf_init(json, RESPONSE_SIZE_MAX);
    BASE_TRY(cli_check_data_directory(dir, err));

    int rc = node_open(&config, &node, err);
    /* Salvaging a corrupt commit log fences every table, that is, marks it as possibly missing
     * data. Only a scrub of all tables that has consent may therefore do it. */
    if (rc == BASE_E_CORRUPT && strcmp(name, "scrub") == 0 && argc == 1 &&
        strcmp(argv[0], "--yes") == 0) {
        config.options = &salvage;
        config.option_count = 1;
        rc = node_open(&config, &node, err);
    }

    BASE_TRY(rc);
    rc = admin_run(node, NULL, name, (const char *const *)argv, (size_t)argc, json, err);
    node_release(node);
    return rc;
}

/* Makes the directories of `import` absolute, because the node has another working directory. They
 * are the operands after the first two, and no option of the command has a value. */
static int resolve_import_directories(struct cli_nodetool_arguments *arguments,
                                      struct base_arena *arena, struct base_err *err)
{
    char cwd[PATH_MAX];
    for (int i = 0, operand_count = 0; i < arguments->word_count; i++) {
        char *word = arguments->words[i];
        if ((operand_count == 0 && word[0] == '-') || ++operand_count <= 2 || word[0] == '/')
            continue;
        if (!getcwd(cwd, sizeof cwd))
            return base_err_errno(err, "resolve", word);
        const size_t size = strlen(cwd) + strlen(word) + 2;
        if (!(arguments->words[i] = base_arena_alloc(arena, size)))
            return base_err_no_memory(err, NULL);
        snprintf(arguments->words[i], size, "%s/%s", cwd, word);
    }
    return BASE_OK;
}

/* Prints what removenode or assassinate is about to lose. If the dry run fails, the command itself
 * fails for the same reason. */
static void announce_removal(const struct cli_options *options, const char *name,
                             struct cli_nodetool_arguments *a)
{
    static char dry_run[] = "--dry-run";
    BASE_AUTO_BUF(json, 0);
    BASE_AUTO_BUF(text, RESPONSE_SIZE_MAX);
    for (int i = 0; i < a->word_count; i++)
        if (strcmp(a->words[i], dry_run) == 0 || strcmp(a->words[i], "status") == 0)
            return;

    char *words[] = {dry_run, a->words[0], a->words[a->word_count - 1]};
    if (cli_nodetool_fetch(options, name, a->word_count > 1 ? 3 : 2, words, &json, NULL) ==
            BASE_OK &&
        admin_render(name, base_buf_view(&json), false, &text, NULL) == BASE_OK)
        fprintf(stderr, "%.*s", BASE_SLICE_ARG(base_buf_view(&text)));
}

/* Runs the command on the directory of --data, or else on the node. */
static int fetch_result(const struct cli_options *options, const char *name,
                        struct cli_nodetool_arguments *a, struct base_arena *arena,
                        struct base_buf *json, struct base_err *err)
{
    char what[384];
    if (strcmp(name, "import") == 0)
        BASE_TRY(resolve_import_directories(a, arena, err));
    if (strcmp(name, "removenode") == 0 || strcmp(name, "assassinate") == 0)
        announce_removal(options, name, a);
    if (!a->dir)
        return cli_nodetool_fetch(options, name, a->word_count, a->words, json, err);
    snprintf(what, sizeof what, "%s of %s", name, a->dir);
    cli_wait_begin(options, what,
                   "the operation stops, unless another process has the directory open");
    const int rc = run_on_directory(a->dir, name, a->word_count, a->words, json, err);
    cli_wait_end();
    return rc;
}

int cli_nodetool(const struct cli_options *options, const struct cli_command *command, int argc,
                 char **argv)
{
    struct base_err err = {0};
    struct base_buf json = {0};
    struct cli_nodetool_arguments arguments;
    BASE_TRY(cli_parse_nodetool_arguments(command, argc, argv, &arguments));
    if (arguments.dir && options->url)
        return cli_usage(command, "--data cannot be used with a URL");
    if (arguments.dir && options->username)
        return cli_usage(command, CLI_NO_ROLE_IN_DIRECTORY);

    struct cli_options effective = *options;
    effective.json |= arguments.json;
    BASE_AUTO_ARENA(arena);

    int rc = fetch_result(&effective, command->name, &arguments, &arena, &json, &err);
    const bool is_usage_error = rc == BASE_E_SYNTAX;
    if (rc == BASE_OK)
        rc = cli_nodetool_show(&effective, command->name, base_buf_view(&json),
                               arguments.uses_units, &err);
    if (rc == BASE_OK && strcmp(command->name, "verify") == 0 &&
        !base_slice_equal(base_json_member(base_buf_view(&json), "ok"), BASE_SLICE_LIT("true")))
        rc = base_err_set(&err, BASE_E_CORRUPT, "verify: found corrupt or missing data");

    base_buf_fini(&json);

    if (rc == BASE_OK)
        return CLI_OK;
    cli_fail(&err);
    return is_usage_error ? CLI_USAGE : CLI_FAILED;
}
