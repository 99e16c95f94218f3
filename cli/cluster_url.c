/* Lets every command take the URL of a cluster, whichever protocol the command speaks.
 *
 * Invariants:
 *  1. If the URL is of the other protocol, a node is asked for the port. Only hosts of the URL are
 *     contacted, and TLS is never dropped.
 *  2. A role in the URL acts as --username, so no credential with more rights replaces it.
 *  3. A command that changes a node neither chooses among hosts nor ignores the URL's keyspace. */
#include <stdio.h>

#include "base/arena.h"
#include "base/json.h"
#include "cli/command_table.h"
#include "cli/core/http.h"
#include "features/admin/admin.h"
#include "features/driver/driver.h"
#include "node/query/keyspace.h"

enum { PROBE_TIMEOUT_MS = 10000 };

/* The options point to these until the process exits. */
static struct node_location location;
static char keyspace[MODEL_SHORT_NAME_LEN_MAX + 1], password[CLI_PASSWORD_SIZE];
static struct base_buf translated = {.len_max = 2 * NODE_LOCATION_URL_SIZE};

/* Asks the node of `o`, in the URL's protocol, for its other port. It is 0 if the node does not
 * report one. *wants_login tells whether it has refused the role or its absence. */
static int ask_other_port(const struct cli_options *o, uint16_t *port, bool *wants_login,
                          struct base_err *err)
{
    BASE_AUTO_ARENA(arena);
    int rc;

    if (location.protocol == NODE_PROTOCOL_NATIVE) {
        const struct driver_config config = {
            o->host,
            o->port,
            .user = o->username,
            .password = o->password,
            .ssl = o->ssl,
            .has_fallback = location.endpoint_count > 1,
            .connect_timeout_ms = PROBE_TIMEOUT_MS,
            .request_timeout_ms = PROBE_TIMEOUT_MS,
            .tls = {.certificate = o->cert, .key = o->key, .ca = o->cacert}};
        struct driver_connection c;
        struct driver_reply reply;
        rc = driver_open(&c, &config, err);
        *wants_login = rc == BASE_E_UNAUTHORIZED && c.denial == DRIVER_DENIAL_LOGIN;
        BASE_TRY(rc);
        rc = driver_simple_query(&c, &arena, "SELECT listen_port FROM system.local", &reply, err);
        if (rc == BASE_OK && reply.result.rows.len == 8) /* a length and a big-endian int */
            *port = base_get_be16(reply.result.rows.data + 6);
        driver_close(&c);
    } else {
        struct base_buf url, json = {0};
        struct cli_options probe = *o;
        probe.ssl = location.tls; /* --ssl may concern only the other port */
        base_buf_init_in_arena(&url, &arena, 2 * (size_t)NET_ADDRESS_SIZE);
        rc = cli_put_url(&probe, &url) || base_buf_printf(&url, "/api/v1/info%c", 0)
                 ? base_err_no_memory(err, NULL)
                 : cli_send_request(
                       o, &(struct cli_request){(char *)url.data, .timeout_ms = PROBE_TIMEOUT_MS},
                       &json, err);
        *port = (uint16_t)base_json_get_u64(base_buf_view(&json), "native_port", *port);
        base_buf_fini(&json);
    }

    return rc;
}

/* Sets o->host and o->port to the first node of the URL that admits the client. If none does, it
 * prefers one that wants a login, because the shell may have credentials of its own. */
static int choose_node(struct cli_options *o, bool needs_other_port, struct base_err *err)
{
    const struct node_endpoint *fallback = NULL;
    int rc = BASE_OK;
    for (size_t i = 0; i < location.endpoint_count; i++) {
        uint16_t other_port = 0;
        bool wants_login = false;
        o->host = location.endpoints[i].host;
        o->port = location.endpoints[i].port;
        if (!needs_other_port && !fallback && i + 1 == location.endpoint_count)
            return BASE_OK;

        rc = ask_other_port(o, &other_port, &wants_login, err);
        if (!needs_other_port && rc == BASE_OK)
            return BASE_OK;
        if ((o->port = other_port) != 0)
            return BASE_OK;
        if (wants_login && !fallback)
            fallback = &location.endpoints[i];
    }

    if (!needs_other_port && fallback) {
        o->host = fallback->host;
        o->port = fallback->port;
        return BASE_OK;
    }
    return base_err_set(err, BASE_E_INVALID, "%s: %s; this command also takes the %s URL",
                        location.url, rc ? base_err_text(err) : "no node reports its other port",
                        location.protocol == NODE_PROTOCOL_NATIVE ? "http://" : "cassandra://");
}

/* Makes the role of the URL that of the options, and reads its password. */
static int adopt_role(struct cli_options *o, struct base_err *err)
{
    if (location.user[0]) {
        if (o->username && strcmp(o->username, location.user) != 0)
            return base_err_set(err, BASE_E_INVALID, "the URL and --username name different roles");
        o->username = location.user;
        if (o->has_secret_file_argument && !o->password_file)
            o->password_file = o->secret_file;
        o->has_secret_file_argument = false;
    }
    if (o->username)
        o->password = o->password_file ? password : getenv("RINGLET_PASSWORD");
    return o->password == password ? cli_read_password_file(o->password_file, password, err)
                                   : BASE_OK;
}

/* Replaces *operand with a URL that has the same hosts, and the port that choose_node() found. */
static int translate(const struct cli_options *o, bool is_native, char **operand,
                     struct base_err *err)
{
    base_buf_add_str(&translated, is_native ? "cassandra://" : o->ssl ? "https://" : "http://");
    for (size_t i = 0; i < location.endpoint_count; i++) {
        const char *host = location.endpoints[i].host;
        base_buf_addf(&translated, strchr(host, ':') ? "%s[%s]:%u" : "%s%s:%u", i ? "," : "", host,
                      o->port);
    }
    base_buf_addf(&translated, "/%s%s%s%c", is_native ? keyspace : "", location.dc[0] ? "?dc=" : "",
                  location.dc, 0);
    *operand = (char *)translated.data;
    return base_buf_end(&translated) == BASE_OK ? BASE_OK : base_err_no_memory(err, NULL);
}

/* Returns the index of the operand that has `position` others before it, or argc. */
static int find_operand(const struct cli_command *command, int argc, char **argv, int position)
{
    for (int i = strchr(command->name, ' ') != NULL; i < argc; i++) {
        bool takes_value;
        if (cli_find_flag(command, argv[i], &takes_value))
            i += takes_value && !strchr(argv[i], '=');
        else if (argv[i][0] != '-' && position-- == 0)
            return i;
    }
    return argc;
}

int cli_apply_url(struct cli_options *o, const struct cli_command *command, int *argc, char **argv)
{
    cli_command_fn *const run = command->run;
    const bool is_second = run == cli_push || run == cli_restore;
    const bool has_operand = is_second || strcmp(command->name, "backup create") == 0 ||
                             strcmp(command->name, "backup follow") == 0;
    const bool is_native = run == cli_shell || run == cli_stress || run == cli_push;
    const bool speaks_both = run == cli_sql || run == cli_cdc;
    if (!has_operand && !is_native && !speaks_both && run != cli_nodetool &&
        strcmp(command->name, "cluster recover") != 0)
        return CLI_OK; /* it takes no cluster, or parses any URL itself */

    /* A later operand of a nodetool command may be a partition key that looks like a URL. */
    int at = run == cli_sql ? *argc : find_operand(command, *argc, argv, is_second);
    while ((run == cli_stress || run == cli_cdc) && at < *argc &&
           !node_is_url(base_slice_str(argv[at])))
        at++;
    if (at < *argc && node_is_url(base_slice_str(argv[at]))) {
        if (!has_operand && o->has_host_argument)
            return cli_usage(command, "--host and the URL both name a node; omit one of them");
        o->url = argv[at];
        if (!has_operand)
            memmove(argv + at, argv + at + 1, (size_t)((*argc)-- - at) * sizeof *argv);
    } else if (!has_operand && node_is_url(base_slice_str(o->host))) {
        o->url = o->host;
    } else {
        return CLI_OK;
    }

    struct base_err err = {0};
    if (node_location_parse_with_keyspace(base_slice_str(o->url), &location, keyspace, &err))
        return has_operand ? CLI_OK /* the command reports it */
                           : cli_usage(command, "%s", err.text);
    o->keyspace = keyspace[0] ? keyspace : NULL;
    o->dc = location.dc[0] ? location.dc : NULL;
    o->ssl |= location.tls;

    const bool changes_node =
        run == cli_nodetool &&
        admin_changes_state(command->name, (const char *const *)argv, (size_t)*argc);
    if (o->keyspace && (changes_node || run == cli_restore))
        return cli_usage(command,
                         "/%s would not limit this command; use the URL %s, and name any keyspace "
                         "as an argument",
                         keyspace, location.url);
    if (changes_node && location.endpoint_count > 1)
        return cli_usage(command, "this command acts on one node; name only that one in the URL");
    if (!has_operand && o->has_port_argument)
        return cli_usage(command, "--port cannot be used with a URL; write HOST:PORT there");
    if (speaks_both)
        return o->username ? cli_usage(command, "name the role in the URL, cassandra://ROLE@HOST, "
                                                "and its password file with --secret-file")
                           : CLI_OK;
    if (o->keyspace && run == cli_backup) {
        fprintf(stderr, "ringlet: a backup has all keyspaces, not only %s\n", keyspace);
        argv[at] = location.url;
    }

    const bool needs_other_port = is_native != (location.protocol == NODE_PROTOCOL_NATIVE);
    if (has_operand && !needs_other_port)
        return CLI_OK;
    if (adopt_role(o, &err) || choose_node(o, needs_other_port, &err) ||
        (has_operand && translate(o, is_native, &argv[at], &err))) {
        cli_fail(&err);
        return has_operand ? CLI_OK : CLI_FAILED; /* the command refuses the unchanged operand */
    }
    return CLI_OK;
}
