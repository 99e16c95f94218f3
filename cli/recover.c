/* `ringlet cluster recover`, the interactive client of quorum recovery, which forcibly reconfigures
 * the metadata log after most of its voters are lost. It shows what continuing with only the
 * surviving nodes would lose, asks for confirmation, and then requests the recovery. The request
 * names the lost nodes that were shown, so it has no effect if another node has stopped responding
 * in the meantime. */
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "base/json.h"
#include "cli/cluster/cluster.h"
#include "cli/command_table.h"
#include "cli/core/command.h"
#include "node/client.h"

enum { LOST_NODES_MAX = 256, UUID_LEN = 36 };

static bool confirm(void)
{
    char line[16] = "";
    fputs("Make sure that these nodes are permanently lost. Type yes to continue: ", stderr);
    return fgets(line, sizeof line, stdin) && strcmp(line, "yes\n") == 0;
}

/* Fills `arguments` with --yes and the host ids of the lost nodes, which are stored in `ids`.
 * Returns the number of arguments. */
static int collect_lost_nodes(struct base_slice json, char *arguments[LOST_NODES_MAX + 1],
                              char (*ids)[UUID_LEN + 1])
{
    static char yes[] = "--yes";
    struct base_json_walk walk;
    bool more = false;
    int count = 0;
    arguments[count++] = yes;
    base_json_walk_begin(&walk, base_json_member(json, "lost"));
    while (base_json_walk_next(&walk, &more, NULL) == BASE_OK && more && count <= LOST_NODES_MAX) {
        struct base_slice id = base_json_member(walk.value, "host_id");
        if (id.len != UUID_LEN + 2)
            continue;
        snprintf(ids[count - 1], sizeof *ids, "%.*s", UUID_LEN, (const char *)id.data + 1);
        arguments[count] = ids[count - 1];
        count++;
    }
    return count;
}

/* Prints what recovery would lose and asks for confirmation. Fills `arguments` and *count for the
 * actual request. Returns INVALID unless the user confirms. */
static int preview_and_confirm(const struct cli_options *options,
                               char *arguments[LOST_NODES_MAX + 1], char (*ids)[UUID_LEN + 1],
                               int *count, struct base_err *err)
{
    struct base_buf json;
    int rc = cli_nodetool_fetch(options, "recover", 0, NULL, &json, err);
    if (rc == BASE_OK)
        rc = cli_nodetool_show(options, "recover", base_buf_view(&json), false, err);
    if (rc == BASE_OK)
        *count = collect_lost_nodes(base_buf_view(&json), arguments, ids);
    base_buf_fini(&json);
    fflush(stdout);
    if (rc == BASE_OK && !isatty(STDIN_FILENO))
        rc = base_err_set(err, BASE_E_INVALID,
                          "cannot ask for confirmation: standard input is not a terminal; nothing "
                          "was changed; use --yes in scripts");
    else if (rc == BASE_OK && !confirm())
        rc = base_err_set(err, BASE_E_INVALID, "cancelled; nothing was changed");
    return rc;
}

static int recover(const struct cli_options *options)
{
    char *arguments[LOST_NODES_MAX + 1], ids[LOST_NODES_MAX][UUID_LEN + 1];
    struct base_err err = {0};
    struct base_buf json;
    int count = 0, rc = preview_and_confirm(options, arguments, ids, &count, &err);
    if (rc != BASE_OK)
        return cli_fail(&err);
    rc = cli_nodetool_fetch(options, "recover", count, arguments, &json, &err);
    base_buf_fini(&json);
    if (rc != BASE_OK)
        return cli_fail(&err);
    puts("Quorum recovery completed.");
    return CLI_OK;
}

int cli_dispatch_cluster(const struct cli_options *options, const struct cli_command *command,
                         int argc, char **argv)
{
    struct cli_command nodetool_command;
    if (argc == 0 || strcmp(argv[0], "recover") != 0)
        return cli_cluster(options, command, argc, argv);
    if (argc == 1)
        return recover(options);
    if (strcmp(argv[1], "--yes") != 0 || !cli_find_nodetool_command("recover", &nodetool_command))
        return cli_usage(command, "invalid argument \"%s\": recover accepts only --yes", argv[1]);
    return cli_nodetool(options, &nodetool_command, argc - 1, argv + 1);
}
