/* Private declarations of `ringlet cluster`. A development cluster runs on 127.0.0.1, .2, .3 and so
 * on, belongs to one user, and keeps its files in one directory:
 *
 *   DIR/cluster.json   written by create; without it, nothing in DIR is modified or removed
 *   DIR/lock           held (flock) by a command that changes the cluster
 *   DIR/secret         the cluster secret (0600)
 *   DIR/nodeN/ringlet.yaml, data/, log, pid
 *
 * Only the lock on a node's data directory determines whether the node is running. The pid file is
 * for users and scripts. */
#ifndef CLI_CLUSTER_CLUSTER_PRIVATE_H
#define CLI_CLUSTER_CLUSTER_PRIVATE_H

#include <stdbool.h>
#include <stddef.h>
#include <sys/types.h>

#include "base/assert.h"

struct base_err;

enum {
    CLI_CLUSTER_NODES_MAX = 250,
    CLI_CLUSTER_DC_LEN_MAX = 63,
    CLI_CLUSTER_PATH_MAX = 4096,
    CLI_CLUSTER_SETTINGS_MAX = 4096
};

struct cli_cluster_node {
    char name[16];    /* "node1" */
    char address[20]; /* "127.0.0.1" */
    char dc[CLI_CLUSTER_DC_LEN_MAX + 1], rack[CLI_CLUSTER_DC_LEN_MAX + 1];
    pid_t child;     /* child of this command that is not yet reaped, or 0 */
    off_t log_start; /* log offset at which the current run began */
};
struct cli_cluster {
    char dir[CLI_CLUSTER_PATH_MAX]; /* absolute once it exists */
    char name[128];
    unsigned short port; /* storage port, the same for all nodes */
    unsigned rf;         /* replication factor for the suggested CREATE KEYSPACE */
    char settings[CLI_CLUSTER_SETTINGS_MAX]; /* extra lines for each ringlet.yaml */
    struct cli_cluster_node nodes[CLI_CLUSTER_NODES_MAX];
    size_t node_count;
    unsigned ready_timeout_s; /* the limit of cli_cluster_wait_ready(); 0 selects 120 s */
    int lock_fd;              /* DIR/lock, or -1 if it is not held */
    int port_fd;              /* socket that reserves the port against other commands, or -1 */
    /* State of `ringlet cluster run` (process.c). If `is_temporary` is set, the nodes exit with
     * this process. `stdin_is_pipe` means that standard input is a pipe or socket, whose closing
     * ends the cluster. */
    bool is_temporary, stdin_is_pipe;
    int signal_fd; /* signalfd for SIGINT, SIGTERM and SIGHUP, or -1 */
};

/* Files (files.c). */

/* Reads DIR/cluster.json. Returns NOTFOUND if DIR holds no cluster, and INVALID or CORRUPT if the
 * file is malformed. */
BASE_MUST int cli_cluster_load(struct cli_cluster *cluster, struct base_err *err);
bool cli_cluster_exists(const struct cli_cluster *cluster);
/* Creates DIR (0700) if it is missing and makes cluster->dir absolute. Returns EXISTS if DIR is
 * neither empty nor a cluster. */
BASE_MUST int cli_cluster_make_dir(struct cli_cluster *cluster, struct base_err *err);
/* Locks DIR, waiting for any other command that is changing the cluster. Returns NOTFOUND if DIR
 * was destroyed in the meantime. */
BASE_MUST int cli_cluster_lock(struct cli_cluster *cluster, struct base_err *err);
void cli_cluster_unlock(struct cli_cluster *cluster);
/* Replaces DIR/cluster.json atomically. */
BASE_MUST int cli_cluster_save(const struct cli_cluster *cluster, struct base_err *err);
/* Creates whichever are missing of the cluster secret, the node's directory and its
 * configuration. */
BASE_MUST int cli_cluster_make_node(const struct cli_cluster *cluster,
                                    const struct cli_cluster_node *node, struct base_err *err);
/* Deletes the node's directory and removes the node from cluster.json. Requires the lock. */
BASE_MUST int cli_cluster_remove_node(struct cli_cluster *cluster, size_t index,
                                      struct base_err *err);
/* Deletes everything that create made. Requires the lock. If an unrelated file prevents the removal
 * of DIR, `leftover` receives its name; otherwise `leftover` is "". */
BASE_MUST int cli_cluster_remove(struct cli_cluster *cluster, char leftover[256],
                                 struct base_err *err);
/* Sets `path` to DIR/nodeN/NAME, or to "" if that is too long, which cli_cluster_make_dir() rules
 * out. Returns `path`. */
const char *cli_cluster_node_path(const struct cli_cluster *cluster,
                                  const struct cli_cluster_node *node, const char *name,
                                  char path[CLI_CLUSTER_PATH_MAX]);
/* Returns true if the node has ever opened its data directory. */
bool cli_cluster_has_data(const struct cli_cluster *cluster, const struct cli_cluster_node *node);

/* Processes (process.c). */

enum cli_node_state {
    CLI_NODE_STOPPED,
    CLI_NODE_RUNNING,
    CLI_NODE_PAUSED, /* stopped by SIGSTOP */
    /* Its data directory is open in a program other than `ringlet`, which must not be signalled. */
    CLI_NODE_FOREIGN,
};
const char *cli_node_state_name(enum cli_node_state state);
/* Returns the node's state. Unless `pid` is NULL, sets *pid to the process that holds its data
 * directory, or 0 if none does. */
enum cli_node_state cli_cluster_get_node_state(const struct cli_cluster *cluster,
                                               const struct cli_cluster_node *node, pid_t *pid);
/* Starts `ringlet node` in the background and sets node->child. Does not wait for it to be
 * ready. */
BASE_MUST int cli_cluster_spawn(const struct cli_cluster *cluster, struct cli_cluster_node *node,
                                struct base_err *err);
/* Reaps node->child without blocking. If it has exited, returns true and describes its exit status
 * in `how`. */
bool cli_cluster_reap_child(struct cli_cluster_node *node, char *how, size_t size);
/* Sends `signal` to the node. Does nothing if the node is stopped, and returns BUSY if it is
 * CLI_NODE_FOREIGN. */
BASE_MUST int cli_cluster_signal(const struct cli_cluster *cluster,
                                 const struct cli_cluster_node *node, int signal,
                                 struct base_err *err);
/* Waits until the node is in the state `wanted`. Returns false on timeout. */
bool cli_cluster_wait_state(const struct cli_cluster *cluster, const struct cli_cluster_node *node,
                            enum cli_node_state wanted, unsigned timeout_ms);
/* Prints the last lines that the node has logged since its start on stderr, prefixed with its
 * name. */
void cli_cluster_show_log(const struct cli_cluster *cluster, const struct cli_cluster_node *node);

/* Clusters that last only as long as the command (process.c). */

/* Ties the cluster's lifetime to this process, so that nodes started afterwards die with it. From
 * then on, only cli_cluster_wait_for_shutdown() observes SIGINT, SIGTERM, SIGHUP and, if standard
 * input is a pipe, its closing. */
BASE_MUST int cli_cluster_bind_lifetime(struct cli_cluster *cluster, struct base_err *err);
/* Sleeps for at most `ms` milliseconds. Returns true as soon as a cluster that is tied to this
 * process should shut down, and false otherwise. */
bool cli_cluster_wait_for_shutdown(const struct cli_cluster *cluster, int ms);

/* HTTP requests to the nodes, and port selection (status.c). */

/* Runs a nodetool command on `node`. `argument` may be NULL. Returns INVALID or SYNTAX if the node
 * rejects the command. */
BASE_MUST int cli_cluster_run_nodetool(const struct cli_cluster *cluster,
                                       const struct cli_cluster_node *node, const char *command,
                                       const char *argument, struct base_err *err);

/* Returns the nodes' CQL port, which is offset from 9042 as the storage port is from 7000. If that
 * would exceed 65535, it lies 2042 below the storage port instead. */
unsigned short cli_cluster_cql_port(const struct cli_cluster *cluster);
/* Sets cluster->port to a port that is free, together with its CQL port, on every node's address.
 * Other `ringlet cluster` commands will not choose it while this process lives. */
BASE_MUST int cli_cluster_choose_port(struct cli_cluster *cluster, struct base_err *err);
/* Checks that the node's ports are free. Returns BUSY otherwise, with a message that helps to
 * identify the listener and suggests a remedy. */
BASE_MUST int cli_cluster_check_port(const struct cli_cluster *cluster,
                                     const struct cli_cluster_node *node, struct base_err *err);
/* The nodetool status code of every node ("UN", "DN", "UJ", or "" for a non-member), as reported by
 * the first running node that responds. */
struct cli_cluster_status_report {
    char ring_status[CLI_CLUSTER_NODES_MAX][3];
    char reporter[20]; /* name of the reporting node, or "" if none responded */
};
void cli_cluster_status_report(const struct cli_cluster *cluster,
                               struct cli_cluster_status_report *report);
/* Fetches that report, and prints one line of JSON on stdout with the cluster's ports and nodes. */
void cli_cluster_show_json(const struct cli_cluster *cluster);
/* Returns true if the node is draining or does not respond, which may also mean that it is still
 * starting. */
bool cli_cluster_is_stopping(const struct cli_cluster *cluster,
                             const struct cli_cluster_node *node);
/* Waits until all running nodes are ready and see each other as UN. If a node that this command
 * started exits, prints the end of its log and returns STOPPED. Returns TIMEOUT after
 * cluster->ready_timeout_s. */
BASE_MUST int cli_cluster_wait_ready(struct cli_cluster *cluster, struct base_err *err);

#endif
