/* Subcommands of `ringlet cluster`, which manages a development cluster on loopback addresses.
 *
 * Each subcommand describes a desired state and performs only the missing steps, so it is safe to
 * repeat, even after an interruption. Subcommands that change the cluster take the directory's
 * lock; status does not. */
#include <getopt.h>
#include <signal.h>
#include <stdio.h>
#include <unistd.h>

#include "base/json.h"
#include "base/quote.h"
#include "cli/cluster/cluster_private.h"
#include "cli/core/command.h"
#include "cli/core/wait.h"
#include "net/net.h"
#include "node/client.h"

/* The polling interval, and the longest wait for a dead node to be reported as down. */
enum { POLL_MS = 200, DOWN_TIMEOUT_MS = 60000 };
enum { EXIT_TIMEOUT_MS = 10000, EXIT_POLL_MS = 20 };
enum { STOP_TIMEOUT_MS = 30000, KILL_TIMEOUT_MS = 60000, NODES_DEFAULT = 3, RF_DEFAULT = 3 };

/* One invocation of a subcommand: its parsed arguments and the cluster that it acts on. */
struct job {
    const struct cli_options *options;
    const struct cli_command *command;
    const char *dir, *dcs; /* The values of --dir and --dc. */
    unsigned count, rf;    /* the values of -n and --rf; 0 if not given */
    bool json, any_port, force;
    char **names;                            /* the NODE arguments */
    char settings[CLI_CLUSTER_SETTINGS_MAX]; /* lines for ringlet.yaml, from --set */
    int name_count;
    struct cli_cluster *cluster;
    struct base_err *err;
};

/* Returns true if a NODE argument names the node ("node2", "2" or its address), or if there are no
 * such arguments. */
static bool is_selected(const struct job *job, const struct cli_cluster_node *node)
{
    for (int i = 0; i < job->name_count; i++)
        if (strcmp(job->names[i], node->name) == 0 || strcmp(job->names[i], node->name + 4) == 0 ||
            strcmp(job->names[i], node->address) == 0)
            return true;
    return job->name_count == 0;
}

/* Checks that every NODE argument names a node of the cluster. */
static int check_names(const struct job *job)
{
    for (int i = 0; i < job->name_count; i++) {
        struct job one = *job;
        bool known = false;
        one.names = &job->names[i];
        one.name_count = 1;
        for (size_t n = 0; n < job->cluster->node_count; n++)
            known = known || is_selected(&one, &job->cluster->nodes[n]);
        if (!known)
            return base_err_set(job->err, BASE_E_NOTFOUND,
                                "node \"%s\" does not exist in %s; expected node1 to node%zu",
                                job->names[i], job->cluster->dir, job->cluster->node_count);
    }
    return BASE_OK;
}

/* Prints a progress message on stdout unless --json was given. */
static BASE_PRINTF(2, 3) void print_progress(const struct job *job, const char *fmt, ...)
{
    va_list ap;
    va_start(ap, fmt);
    if (!job->json)
        vprintf(fmt, ap);
    va_end(ap);
    fflush(stdout);
}

/* Planning a new cluster. */

/* Appends node `number`, at the address 127.0.0.`number`, to the cluster's description in
 * memory. */
static void add_node(struct cli_cluster *cluster, unsigned number, struct base_slice dc,
                     unsigned rack)
{
    struct cli_cluster_node *node = &cluster->nodes[cluster->node_count++];
    *node = (struct cli_cluster_node){.child = 0};
    snprintf(node->name, sizeof node->name, "node%u", number);
    snprintf(node->address, sizeof node->address, "127.0.0.%u", number);
    snprintf(node->dc, sizeof node->dc, "%.*s", BASE_SLICE_ARG(dc));
    snprintf(node->rack, sizeof node->rack, "rack%u", rack);
}

static bool is_valid_dc_name(const char *text, size_t len)
{
    return len > 0 && len <= CLI_CLUSTER_DC_LEN_MAX &&
           strspn(text, "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_-") >= len;
}

/* Adds the nodes specified by NAME:COUNT,NAME:COUNT. Each node of a data centre gets its own rack,
 * so that all racks have the same size. */
static int plan_dcs(struct cli_cluster *cluster, const char *dcs, struct base_err *err)
{
    unsigned number = 1;
    for (const char *at = dcs;;) {
        const char *colon = strchr(at, ':');
        char *end = NULL;
        unsigned long count = colon ? strtoul(colon + 1, &end, 10) : 0;
        if (!colon || !is_valid_dc_name(at, (size_t)(colon - at)) || end == colon + 1 ||
            (*end && *end != ',') || count == 0)
            return base_err_set(
                err, BASE_E_SYNTAX,
                "--dc must be NAME:COUNT,NAME:COUNT… (such as dc1:2,dc2:1), not \"%s\"", dcs);

        if (count >= CLI_CLUSTER_NODES_MAX - cluster->node_count)
            return base_err_set(err, BASE_E_LIMIT, "--dc %s: too many nodes (limit %d)", dcs,
                                CLI_CLUSTER_NODES_MAX - 1);

        for (unsigned rack = 1; rack <= count; rack++)
            add_node(cluster, number++, base_slice(at, (size_t)(colon - at)), rack);
        if (!*end)
            return BASE_OK;
        at = end + 1;
    }
}

/* Fills in `cluster` from the options of create. Touches no files. */
static int plan_cluster(const struct job *job, struct cli_cluster *cluster)
{
    const char *base = strrchr(cluster->dir, '/');

    if (job->dcs) {
        BASE_TRY(plan_dcs(cluster, job->dcs, job->err));
        if (job->count && job->count != cluster->node_count)
            return base_err_set(job->err, BASE_E_SYNTAX,
                                "-n %u conflicts with --dc %s, which specifies %zu nodes",
                                job->count, job->dcs, cluster->node_count);
    }
    for (unsigned i = 1; !job->dcs && i <= (job->count ? job->count : NODES_DEFAULT); i++)
        add_node(cluster, i, BASE_SLICE_LIT("datacenter1"), 1);

    snprintf(cluster->name, sizeof cluster->name, "%.100s",
             base && base[1] ? base + 1 : "ringlet-cluster");
    cluster->port = job->options->port;
    snprintf(cluster->settings, sizeof cluster->settings, "%s", job->settings);
    cluster->rf = job->rf ? job->rf : RF_DEFAULT;
    if (cluster->rf > cluster->node_count)
        cluster->rf = (unsigned)cluster->node_count;
    return BASE_OK;
}

/* Starting. */

/* Returns the node's state. A node that is shutting down still appears to be running, so this waits
 * up to EXIT_TIMEOUT_MS for it to exit. */
static enum cli_node_state get_stable_state(const struct job *job,
                                            const struct cli_cluster_node *node, pid_t *pid)
{
    enum cli_node_state state = cli_cluster_get_node_state(job->cluster, node, pid);
    for (unsigned waited_ms = 0; state == CLI_NODE_RUNNING && waited_ms < EXIT_TIMEOUT_MS &&
                                 cli_cluster_is_stopping(job->cluster, node);
         waited_ms += EXIT_POLL_MS) {
        usleep(EXIT_POLL_MS * 1000);
        state = cli_cluster_get_node_state(job->cluster, node, pid);
    }
    return state;
}

/* Starts the selected nodes that are stopped, and waits until all running nodes are ready. */
static int start_nodes(const struct job *job)
{
    struct cli_cluster *cluster = job->cluster;
    int64_t begin_us = node_wall_us();
    size_t started = 0, chosen = 0;
    pid_t pid;

    /* Check every port first, so that a conflict is reported before any node has started. */
    for (size_t i = 0; i < cluster->node_count; i++)
        if (is_selected(job, &cluster->nodes[i]) &&
            get_stable_state(job, &cluster->nodes[i], &pid) == CLI_NODE_STOPPED)
            BASE_TRY(cli_cluster_check_port(cluster, &cluster->nodes[i], job->err));
    for (size_t i = 0; i < cluster->node_count; i++)
        if (is_selected(job, &cluster->nodes[i]))
            BASE_TRY(cli_cluster_make_node(cluster, &cluster->nodes[i], job->err));

    for (size_t i = 0; i < cluster->node_count; i++) {
        struct cli_cluster_node *node = &cluster->nodes[i];
        if (!is_selected(job, node))
            continue;
        chosen++;
        switch (cli_cluster_get_node_state(cluster, node, &pid)) {
        case CLI_NODE_RUNNING:
            break;
        case CLI_NODE_PAUSED:
            print_progress(job, "%s is paused; to resume it, run: ringlet cluster resume %s\n",
                           node->name, node->name);
            break;
        case CLI_NODE_FOREIGN:
            return base_err_set(
                job->err, BASE_E_BUSY,
                "the data directory of %s is in use by process %ld, which is not a ringlet node",
                node->name, (long)pid);
        case CLI_NODE_STOPPED:
            BASE_TRY(cli_cluster_spawn(cluster, node, job->err));
            started++;
            break;
        }
    }

    BASE_TRY(cli_cluster_wait_ready(cluster, job->err));
    if (started == 0)
        print_progress(job, "%s already running\n", chosen == 1 ? "the node is" : "all nodes are");
    else
        print_progress(job, "%zu node%s started in %.2f s, data in %s\n", started,
                       started == 1 ? "" : "s", (double)(node_wall_us() - begin_us) / 1e6,
                       cluster->dir);
    return BASE_OK;
}

/* Prints suggested next steps, including a CREATE KEYSPACE statement that uses --rf. */
static void print_next_steps(const struct job *job)
{
    const struct cli_cluster *cluster = job->cluster;
    char extension[4096];

    print_progress(job,
                   "web interface: http://%s:%u/\n"
                   "to connect from sqlite3, enter one line at a time:\n"
                   "  .load %s\n"
                   "  .open file:http://%s:%u/lab?vfs=ringlet\n"
                   "  SELECT ringlet_cql('CREATE KEYSPACE lab WITH replication = {",
                   cluster->nodes[0].address, cluster->port, cli_find_extension(extension),
                   cluster->nodes[0].address, cluster->port);

    bool has_multiple_dcs = false;
    for (size_t i = 1; i < cluster->node_count; i++)
        has_multiple_dcs =
            has_multiple_dcs || strcmp(cluster->nodes[i].dc, cluster->nodes[0].dc) != 0;
    if (!has_multiple_dcs)
        print_progress(job, "''class'': ''SimpleStrategy'', ''replication_factor'': %u",
                       cluster->rf);
    else
        print_progress(job, "''class'': ''NetworkTopologyStrategy''");

    for (size_t i = 0; has_multiple_dcs && i < cluster->node_count; i++) {
        bool first = true;
        unsigned count = 0;
        for (size_t k = 0; k < cluster->node_count; k++) {
            bool same = strcmp(cluster->nodes[i].dc, cluster->nodes[k].dc) == 0;
            first = first && !(same && k < i);
            count += same;
        }
        if (first)
            print_progress(job, ", ''%s'': %u", cluster->nodes[i].dc,
                           count < cluster->rf ? count : cluster->rf);
    }

    if (cluster->is_temporary)
        print_progress(job, "}');\n"
                            "to stop: press Ctrl-C\n");
    else
        print_progress(job,
                       "}');\n"
                       "to stop: ringlet cluster stop --dir %s\n",
                       base_quote_for_shell(cluster->dir).text);
}

/* Returns EXISTS if the existing cluster differs from the requested one in its port, settings, node
 * count or data centres. */
static int check_matches_existing(const struct job *job, const struct cli_cluster *wanted)
{
    const struct cli_cluster *cluster = job->cluster;
    bool same = wanted->node_count == cluster->node_count;
    for (size_t i = 0; same && job->dcs && i < cluster->node_count; i++)
        same = strcmp(wanted->nodes[i].dc, cluster->nodes[i].dc) == 0;

    if (job->options->port != cluster->port && job->options->port != 7000)
        return base_err_set(job->err, BASE_E_EXISTS, "the cluster in %s uses port %u, not %u",
                            cluster->dir, cluster->port, job->options->port);
    if (job->settings[0] && strcmp(job->settings, cluster->settings) != 0)
        return base_err_set(job->err, BASE_E_EXISTS,
                            "the cluster in %s was created with different settings; to change "
                            "them, edit %s/nodeN/ringlet.yaml",
                            cluster->dir, cluster->dir);
    if (!same && (job->count || job->dcs))
        return base_err_set(
            job->err, BASE_E_EXISTS,
            "%s already contains a cluster of %zu nodes; use ringlet cluster start, add or destroy",
            cluster->dir, cluster->node_count);
    return BASE_OK;
}

/* Builds the plan and checks that its options agree. For a new cluster, also chooses or checks the
 * ports. */
static int build_and_check_plan(const struct job *job, struct cli_cluster *cluster)
{
    BASE_ASSERT(job->cluster->lock_fd >= 0);

    BASE_TRY(plan_cluster(job, cluster));
    if (job->any_port && !cli_cluster_exists(cluster))
        return cli_cluster_choose_port(cluster, job->err);
    for (size_t i = 0; !cli_cluster_exists(cluster) && i < cluster->node_count; i++)
        BASE_TRY(cli_cluster_check_port(cluster, &cluster->nodes[i], job->err));
    return BASE_OK;
}

/* Locks the directory, and saves the plan or checks that the existing cluster matches it. */
static int save_or_check_plan(const struct job *job)
{
    struct cli_cluster *cluster = job->cluster;
    BASE_TRY(cli_cluster_make_dir(cluster, job->err));
    BASE_TRY(cli_cluster_lock(cluster, job->err));

    if (cluster->is_temporary && cli_cluster_exists(cluster))
        return base_err_set(job->err, BASE_E_EXISTS,
                            "%s already contains a cluster, which \"run\" would delete on exit; "
                            "specify a new --dir, or omit the option",
                            cluster->dir);

    BASE_ASSERT(cluster->node_count == 0); /* `run` deletes the nodes that it finds here */
    struct cli_cluster wanted = *cluster;
    int rc = build_and_check_plan(job, &wanted);
    if (rc != BASE_OK && !cli_cluster_exists(cluster)) { /* leave nothing behind */
        char leftover[256];
        struct base_err ignored = {0};
        if (cli_cluster_remove(cluster, leftover, &ignored) != BASE_OK)
            fprintf(stderr, "ringlet: %s\n", ignored.text);
    }
    BASE_TRY(rc);

    if ((rc = cli_cluster_load(cluster, job->err)) != BASE_E_NOTFOUND)
        return rc == BASE_OK ? check_matches_existing(job, &wanted) : rc;
    base_err_clear(job->err);
    *cluster = wanted;
    return cli_cluster_save(cluster, job->err);
}

/* Creates the cluster, or checks that an existing one matches the options, and starts its nodes. */
static int run_create(const struct job *job)
{
    BASE_TRY(save_or_check_plan(job));
    BASE_TRY(start_nodes(job));
    print_next_steps(job);
    return BASE_OK;
}

/* Stopping. */

/* Sends the signal `first` to the selected nodes and waits for them to exit. Nodes that do not exit
 * in time get SIGKILL. */
static int stop_nodes(const struct job *job, int first)
{
    struct cli_cluster *cluster = job->cluster;
    bool was_signalled[CLI_CLUSTER_NODES_MAX] = {false};

    for (size_t i = 0; i < cluster->node_count; i++) {
        const struct cli_cluster_node *node = &cluster->nodes[i];
        if (!is_selected(job, node) ||
            cli_cluster_get_node_state(cluster, node, NULL) == CLI_NODE_STOPPED)
            continue;
        was_signalled[i] = true;
        BASE_TRY(cli_cluster_signal(cluster, node, first, job->err));
        if (first != SIGKILL) /* a paused node must resume to handle the signal */
            BASE_TRY(cli_cluster_signal(cluster, node, SIGCONT, job->err));
    }

    for (size_t i = 0; i < cluster->node_count; i++) {
        const struct cli_cluster_node *node = &cluster->nodes[i];
        if (!was_signalled[i])
            continue;

        bool ended = cli_cluster_wait_state(cluster, node, CLI_NODE_STOPPED,
                                            first == SIGKILL ? KILL_TIMEOUT_MS : STOP_TIMEOUT_MS);
        bool forced = !ended && first != SIGKILL;
        if (forced) {
            BASE_TRY(cli_cluster_signal(cluster, node, SIGKILL, job->err));
            ended = cli_cluster_wait_state(cluster, node, CLI_NODE_STOPPED, KILL_TIMEOUT_MS);
        }
        if (!ended)
            return base_err_set(job->err, BASE_E_TIMEOUT, "timed out waiting for %s to exit",
                                node->name);

        /* a killed node cannot remove the authentication token that it published */
        if (forced || first == SIGKILL)
            net_token_unregister_path(node->address, cluster->port);
        print_progress(job, "%s %s\n", node->name,
                       forced             ? "did not exit within 30 s and was killed"
                       : first == SIGKILL ? "killed"
                                          : "stopped");
    }
    return BASE_OK;
}

static int run_stop(const struct job *job)
{
    return stop_nodes(job, SIGTERM);
}

static int run_kill(const struct job *job)
{
    return stop_nodes(job, SIGKILL);
}

static int run_destroy(const struct job *job)
{
    char leftover[256];
    BASE_ASSERT(job->name_count == 0);
    BASE_TRY(stop_nodes(job, SIGKILL)); /* the data will be deleted, so do not flush it */
    BASE_TRY(cli_cluster_remove(job->cluster, leftover, job->err));
    if (leftover[0])
        print_progress(job, "removed the cluster; kept %s because it contains %s\n",
                       job->cluster->dir, leftover);
    else
        print_progress(job, "removed %s\n", job->cluster->dir);
    job->cluster->node_count = 0;
    return BASE_OK;
}

/* Pausing. */

static int set_paused(const struct job *job, bool paused)
{
    struct cli_cluster *cluster = job->cluster;
    for (size_t i = 0; i < cluster->node_count; i++) {
        const struct cli_cluster_node *node = &cluster->nodes[i];
        enum cli_node_state wanted = paused ? CLI_NODE_PAUSED : CLI_NODE_RUNNING;
        if (!is_selected(job, node))
            continue;

        if (cli_cluster_get_node_state(cluster, node, NULL) == CLI_NODE_STOPPED)
            return base_err_set(job->err, BASE_E_INVALID,
                                "%s is not running; to start it, run: ringlet cluster start %s",
                                node->name, node->name);

        BASE_TRY(cli_cluster_signal(cluster, node, paused ? SIGSTOP : SIGCONT, job->err));
        if (!cli_cluster_wait_state(cluster, node, wanted, KILL_TIMEOUT_MS))
            return base_err_set(job->err, BASE_E_TIMEOUT, "%s did not %s", node->name,
                                paused ? "pause" : "resume");
        print_progress(job, "%s %s\n", node->name, paused ? "paused" : "resumed");
    }
    return BASE_OK;
}

static int run_pause(const struct job *job)
{
    return set_paused(job, true);
}

static int run_resume(const struct job *job)
{
    return set_paused(job, false);
}

/* Adding and removing members. */

/* Adds a node with the next number and starts it. Removes it again if it fails to start. */
static int run_add(const struct job *job)
{
    struct cli_cluster *cluster = job->cluster;
    unsigned number = 0, rack = 1;
    const char *dc = job->dcs ? job->dcs : cluster->nodes[0].dc;

    if (!is_valid_dc_name(dc, strlen(dc)))
        return base_err_set(job->err, BASE_E_INVALID,
                            "add --dc requires the name of one data centre, not \"%s\"", dc);

    for (size_t i = 0; i < cluster->node_count; i++) {
        unsigned n = (unsigned)strtoul(cluster->nodes[i].name + 4, NULL, 10);
        number = n > number ? n : number;
        rack += strcmp(cluster->nodes[i].dc, dc) == 0;
    }
    bool has_multiple_racks = false; /* true if the cluster uses more than one rack */
    for (size_t i = 0; i < cluster->node_count; i++)
        has_multiple_racks = has_multiple_racks || strcmp(cluster->nodes[i].rack, "rack1") != 0;

    if (cluster->node_count + 1 >= CLI_CLUSTER_NODES_MAX || number >= CLI_CLUSTER_NODES_MAX)
        return base_err_set(job->err, BASE_E_LIMIT, "too many nodes (limit %d)",
                            CLI_CLUSTER_NODES_MAX - 1);

    add_node(cluster, number + 1, base_slice_str(dc), has_multiple_racks ? rack : 1);
    size_t index = cluster->node_count - 1;
    char *name[] = {cluster->nodes[index].name};
    struct job one = *job;
    one.names = name;
    one.name_count = 1;

    int rc = cli_cluster_save(cluster, job->err);
    if (rc == BASE_OK)
        rc = start_nodes(&one);
    if (rc == BASE_OK || cluster->nodes[index].child != 0)
        return rc; /* a slow node is left running; `start` waits for it again */

    struct base_err ignored = {0};
    if (cli_cluster_remove_node(cluster, index, &ignored) != BASE_OK)
        fprintf(stderr, "ringlet: %s\n", ignored.text);
    if (rc == BASE_E_STOPPED) /* its log was deleted with its directory */
        return base_err_set(
            job->err, rc, "cannot add node%u: it exited; see its last log lines above", number + 1);
    return base_err_wrap(job->err, rc, "cannot add the node");
}

/* Removes a node from the ring. A running node is decommissioned. For a dead node, another node
 * runs removenode once it sees that node as down. */
static int remove_from_ring(const struct job *job, const struct cli_cluster_node *node,
                            enum cli_node_state state)
{
    struct cli_cluster *cluster = job->cluster;
    if (state == CLI_NODE_RUNNING) {
        BASE_TRY(cli_cluster_run_nodetool(cluster, node, "decommission",
                                          job->force ? "--force" : NULL, job->err));
        if (!cli_cluster_wait_state(cluster, node, CLI_NODE_STOPPED, 30000))
            return base_err_set(job->err, BASE_E_TIMEOUT, "%s left the cluster but did not exit",
                                node->name);
        return BASE_OK;
    }

    for (unsigned waited_ms = 0;; waited_ms += POLL_MS) {
        struct cli_cluster_status_report report;
        cli_cluster_status_report(cluster, &report);
        const struct cli_cluster_node *reporter = NULL;
        for (size_t i = 0; i < cluster->node_count; i++)
            reporter = strcmp(cluster->nodes[i].name, report.reporter) == 0 ? &cluster->nodes[i]
                                                                            : reporter;

        const char *ring_status = report.ring_status[node - cluster->nodes];
        if (!reporter)
            return base_err_set(job->err, BASE_E_UNAVAILABLE,
                                "cannot remove %s: it may be a member, and no node is running to "
                                "remove it from the ring; use ringlet cluster start or destroy",
                                node->name);
        if (!ring_status[0])
            return BASE_OK;
        if (ring_status[0] == 'D' || waited_ms > DOWN_TIMEOUT_MS) {
            char arguments[sizeof node->address + sizeof ",--force"];
            snprintf(arguments, sizeof arguments, "%s%s", node->address,
                     job->force ? ",--force" : "");
            return cli_cluster_run_nodetool(cluster, reporter, "removenode", arguments, job->err);
        }

        usleep(POLL_MS * 1000);
    }
}

static int run_remove(const struct job *job)
{
    struct cli_cluster *cluster = job->cluster;
    for (size_t i = cluster->node_count; i-- > 0;) {
        struct cli_cluster_node *node = &cluster->nodes[i];
        if (!is_selected(job, node))
            continue;
        enum cli_node_state state = cli_cluster_get_node_state(cluster, node, NULL);
        if (state == CLI_NODE_PAUSED || state == CLI_NODE_FOREIGN)
            return base_err_set(job->err, BASE_E_BUSY, "%s is %s", node->name,
                                cli_node_state_name(state));
        if (state == CLI_NODE_RUNNING || cli_cluster_has_data(cluster, node))
            BASE_TRY(remove_from_ring(job, node, state));
        print_progress(job, "removed %s\n", node->name);
        BASE_TRY(cli_cluster_remove_node(cluster, i, job->err));
    }
    return BASE_OK;
}

/* Status. */

static int run_status(const struct job *job)
{
    const struct cli_cluster *cluster = job->cluster;
    struct cli_cluster_status_report report;
    if (job->json) {
        cli_cluster_show_json(cluster);
        return BASE_OK;
    }

    cli_cluster_status_report(cluster, &report);
    printf("Cluster: %s, port %u, in %s\n", cluster->name, cluster->port, cluster->dir);
    printf("%-8s %-12s %8s  %-8s %-6s %-14s %s\n", "Node", "Address", "Process", "State", "Status",
           "Data centre", "Rack");

    for (size_t i = 0; i < cluster->node_count; i++) {
        const struct cli_cluster_node *node = &cluster->nodes[i];
        char process[24] = "-";
        pid_t pid;
        enum cli_node_state state = cli_cluster_get_node_state(cluster, node, &pid);
        if (pid > 0)
            snprintf(process, sizeof process, "%ld", (long)pid);
        printf("%-8s %-12s %8s  %-8s %-6s %-14s %s\n", node->name, node->address, process,
               cli_node_state_name(state), report.ring_status[i][0] ? report.ring_status[i] : "-",
               node->dc, node->rack);
    }

    if (report.reporter[0] && cluster->port == 7000)
        printf("Status as seen by %s; for details, run: ringlet status\n", report.reporter);
    else if (report.reporter[0])
        printf("Status as seen by %s; for details, run: ringlet --port %u status\n",
               report.reporter, cluster->port);
    return BASE_OK;
}

/* Implements `run`: creates the cluster, waits until the command should exit, and destroys it. */
static int run_temporary_cluster(const struct job *job)
{
    struct cli_cluster *cluster = job->cluster;

    int rc = cli_cluster_bind_lifetime(cluster, job->err);
    if (rc == BASE_OK)
        rc = run_create(job);
    if (rc == BASE_OK) {
        signal(SIGCHLD, SIG_IGN); /* a node that is killed must not become a zombie */
        if (job->json)
            cli_cluster_show_json(cluster);
        fflush(stdout);
        cli_cluster_unlock(cluster); /* allow kill, start, add and the rest on this cluster */
        while (!cli_cluster_wait_for_shutdown(cluster, POLL_MS) && cli_cluster_exists(cluster))
            ;

        if (!cli_cluster_exists(cluster)) /* destroyed by another command */
            return BASE_OK;
        rc = cli_cluster_lock(cluster, job->err);
        if (rc != BASE_OK || cli_cluster_load(cluster, NULL) != BASE_OK)
            return rc;
    }

    if (cluster->node_count == 0) /* nothing was created */
        return rc;
    struct job ending = *job;
    ending.err = rc == BASE_OK ? job->err : NULL; /* report only the first error */
    int ended = run_destroy(&ending);
    return rc == BASE_OK ? ended : rc;
}

/* Argument parsing and dispatch. */

#define STARTING                                                                                   \
    "the nodes to be ready", "started nodes keep running (see `ringlet cluster status`)"
#define REPEATABLE "run the command again to finish it"

enum names { NO_NODE, NODES_OPTIONAL, NODES_REQUIRED };
static const struct subcommand {
    const char *name;
    enum names names;
    bool creates_cluster;  /* does not require an existing cluster */
    bool modifies_cluster; /* takes the lock, and prints the result with --json */
    int (*run)(const struct job *job);
    /* The arguments of cli_wait_begin(), or NULL if the subcommand handles signals itself. */
    const char *waits_for, *outcome;
} subcommands[] = {
    {"create", NO_NODE, true, true, run_create, STARTING},
    {"run", NO_NODE, true, false, run_temporary_cluster, NULL, NULL},
    {"start", NODES_OPTIONAL, false, true, start_nodes, STARTING},
    {"stop", NODES_OPTIONAL, false, true, run_stop, "the nodes to exit",
     "signalled nodes continue to stop; " REPEATABLE},
    {"status", NO_NODE, false, false, run_status, "the nodes to respond", "nothing was changed"},
    {"add", NO_NODE, false, true, run_add, STARTING},
    {"remove", NODES_REQUIRED, false, true, run_remove, "the nodes to leave the ring",
     "a removal that has begun continues; " REPEATABLE},
    {"kill", NODES_REQUIRED, false, true, run_kill, "the nodes to exit", REPEATABLE},
    {"pause", NODES_REQUIRED, false, true, run_pause, "the nodes to pause", REPEATABLE},
    {"resume", NODES_REQUIRED, false, true, run_resume, "the nodes to resume", REPEATABLE},
    {"destroy", NO_NODE, false, true, run_destroy, "the cluster to be deleted", REPEATABLE},
};

/* Parses NAME=VALUE and appends it to the lines for every node's ringlet.yaml. */
static int parse_setting(struct job *job, const char *text)
{
    const char *equals = strchr(text, '=');
    size_t len = equals ? (size_t)(equals - text) : 0;
    if (len == 0 || strspn(text, "abcdefghijklmnopqrstuvwxyz0123456789_.") < len)
        return cli_usage(job->command, "--set requires a node option as NAME=VALUE, not \"%s\"",
                         text);

    static const char *const managed_options[] = {
        "cluster_name", "cluster_secret_file",   "dc",    "data",        "listen_address", "rack",
        "rpc_address",  "native_transport_port", "seeds", "storage_port"};
    for (size_t i = 0; i < BASE_COUNT(managed_options); i++)
        if (strlen(managed_options[i]) == len && strncmp(text, managed_options[i], len) == 0)
            return cli_usage(job->command, "cannot set %s: it is managed by ringlet cluster",
                             managed_options[i]);

    BASE_AUTO_BUF(all, sizeof job->settings - 1);
    base_buf_addf(&all, "%s%.*s: ", job->settings, (int)len, text);
    /* a JSON string is a YAML string */
    base_buf_record(&all, base_json_put_string(&all, base_slice_str(equals + 1)));
    base_buf_add_u8(&all, '\n');

    const int rc = base_buf_end(&all);
    snprintf(job->settings, sizeof job->settings, "%.*s", BASE_SLICE_ARG(base_buf_view(&all)));
    return rc == BASE_OK
               ? CLI_OK
               : cli_usage(job->command, "--set %.*s: %s", (int)len, text, base_err_describe(rc));
}

/* Parses the options and NODE arguments. argv[0] is the subcommand. */
static int parse_arguments(struct job *job, int argc, char **argv)
{
    static const struct option long_options[] = {
        {"dir", required_argument, NULL, 'd'},
        {"dc", required_argument, NULL, 'c'},
        {"rf", required_argument, NULL, 'r'},
        {"json", no_argument, NULL, 'j'},
        {"nodes", required_argument, NULL, 'n'},
        {"any-port", no_argument, NULL, 'a'},
        {"set", required_argument, NULL, 's'},
        {"force", no_argument, NULL, 'f'},
        {NULL, 0, NULL, 0},
    };

    int option, rc = CLI_OK;
    optind = 0; /* reset getopt, which main() has already used */
    while (rc == CLI_OK && (option = getopt_long(argc, argv, "n:", long_options, NULL)) != -1) {
        switch (option) {
        case 'd':
            job->dir = optarg;
            break;
        case 'c':
            job->dcs = optarg;
            break;
        case 'j':
            job->json = true;
            break;
        case 'f':
            job->force = true;
            break;
        case 'a':
            job->any_port = true;
            break;
        case 's':
            rc = parse_setting(job, optarg);
            break;
        case 'n':
            rc = cli_parse_number(job->command, "-n", optarg, 1, CLI_CLUSTER_NODES_MAX - 1,
                                  &job->count);
            break;
        case 'r':
            rc = cli_parse_number(job->command, "--rf", optarg, 1, CLI_CLUSTER_NODES_MAX - 1,
                                  &job->rf);
            break;
        default:
            return cli_reject_option(job->command, argv);
        }
    }

    job->names = argv + optind;
    job->name_count = argc - optind;
    return rc;
}

/* Returns CLI_USAGE if the job has options or arguments that the subcommand does not accept. */
static int check_arguments(const struct job *job, const struct subcommand *sub)
{
    if (sub->names == NO_NODE && job->name_count)
        return cli_usage(job->command, "cluster %s does not accept a NODE argument%s", sub->name,
                         sub->creates_cluster ? "; for three nodes, write -n 3" : "");
    if (sub->names == NODES_REQUIRED && !job->name_count)
        return cli_usage(job->command, "cluster %s requires a NODE argument, such as node2",
                         sub->name);

    if (!sub->creates_cluster && (job->count || job->rf || job->any_port || job->settings[0]))
        return cli_usage(job->command,
                         "-n, --rf, --any-port and --set are only valid with create and run");
    if (!sub->creates_cluster && sub->run != run_add && job->dcs)
        return cli_usage(job->command, "--dc is only valid with create, run and add");
    if (sub->run != run_remove && job->force)
        return cli_usage(job->command, "--force is only valid with remove");
    return CLI_OK;
}

/* Runs a subcommand, after loading and locking the cluster as it requires. */
static int run_subcommand(struct job *job, const struct subcommand *sub)
{
    if (!sub->creates_cluster) {
        BASE_TRY(cli_cluster_load(job->cluster, job->err));
        if (sub->modifies_cluster) {
            BASE_TRY(cli_cluster_lock(job->cluster, job->err));
            /* reload, since the previous lock holder may have changed it */
            BASE_TRY(cli_cluster_load(job->cluster, job->err));
        }
        BASE_TRY(check_names(job));
    }
    BASE_TRY(sub->run(job));
    if (job->json && sub->modifies_cluster)
        cli_cluster_show_json(job->cluster);
    return BASE_OK;
}

static int make_temporary_dir(char path[CLI_CLUSTER_PATH_MAX], struct base_err *err)
{
    const char *root = getenv("TMPDIR");
    snprintf(path, CLI_CLUSTER_PATH_MAX, "%.3000s/ringlet-cluster-XXXXXX",
             root && *root ? root : "/tmp");
    return mkdtemp(path) ? BASE_OK : base_err_errno(err, "create", path);
}

int cli_cluster(const struct cli_options *options, const struct cli_command *command, int argc,
                char **argv)
{
    struct base_err err = {0};
    struct job job = {.options = options, .command = command, .json = options->json, .err = &err};
    if (argc == 0)
        return cli_usage(command, "missing subcommand");

    const struct subcommand *sub = subcommands, *end = subcommands + BASE_COUNT(subcommands);
    while (sub < end && strcmp(sub->name, argv[0]) != 0)
        sub++;
    if (sub == end)
        return cli_usage(command, "unknown command \"cluster %s\"", argv[0]);
    BASE_TRY(parse_arguments(&job, argc, argv));
    BASE_TRY(check_arguments(&job, sub));

    char dir[CLI_CLUSTER_PATH_MAX] = "ringlet-cluster";
    if (!job.dir && sub->run == run_temporary_cluster && make_temporary_dir(dir, &err) != BASE_OK)
        return cli_fail(&err);

    struct cli_cluster cluster = {
        .ready_timeout_s = options->timeout_s, .lock_fd = -1, .port_fd = -1, .signal_fd = -1};
    snprintf(cluster.dir, sizeof cluster.dir, "%s", job.dir ? job.dir : dir);
    job.cluster = &cluster;

    if (sub->waits_for)
        cli_wait_begin(options, sub->waits_for, sub->outcome);
    const int rc = run_subcommand(&job, sub);
    if (sub->waits_for)
        cli_wait_end();
    cli_cluster_unlock(job.cluster);

    if (rc == BASE_E_SYNTAX && job.dcs) /* --dc is parsed when the cluster is planned */
        return cli_usage(command, "%s", err.text);
    return rc == BASE_OK ? CLI_OK : cli_fail(&err);
}
