/* Process management for a development cluster.
 *
 * Invariants:
 *  1. A process is signalled only if the node's data directory is locked, the lock file contains
 *     the process's id, and its executable is called ringlet. Process ids are reused, and another
 *     program may have the directory open.
 *  2. A node outlives the command that started it, unless that command is `run`. It has its own
 *     session and no terminal, and inherits none of the command's descriptors. */
#include <ctype.h>
#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/signalfd.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/err.h"
#include "cli/cluster/cluster_private.h"

enum { LOG_LINES = 12, LOG_TAIL = 4096 };

const char *cli_node_state_name(enum cli_node_state state)
{
    static const char *const names[] = {[CLI_NODE_STOPPED] = "stopped",
                                        [CLI_NODE_RUNNING] = "running",
                                        [CLI_NODE_PAUSED] = "paused",
                                        [CLI_NODE_FOREIGN] = "in-use"};
    return names[state];
}

/* Identifying processes. */

/* Returns the id of the process that has locked the node's data directory, or 0 if there is
 * none. */
static pid_t find_lock_holder(const struct cli_cluster *cluster,
                              const struct cli_cluster_node *node)
{
    char path[CLI_CLUSTER_PATH_MAX], text[24] = "";
    struct flock lock = {.l_type = F_WRLCK, .l_whence = SEEK_SET};
    pid_t pid = 0;
    cli_cluster_node_path(cluster, node, "data/LOCK", path);
    int fd = open(path, O_RDWR | O_CLOEXEC | O_NOFOLLOW);
    if (fd < 0)
        return 0;
    if (fcntl(fd, F_OFD_GETLK, &lock) == 0 && lock.l_type != F_UNLCK &&
        pread(fd, text, sizeof text - 1, 0) > 0)
        pid = (pid_t)strtol(text, NULL, 10);
    close(fd);
    return pid > 0 ? pid : 0;
}

static bool is_ringlet(pid_t pid)
{
    char path[64], exe[CLI_CLUSTER_PATH_MAX];
    snprintf(path, sizeof path, "/proc/%ld/exe", (long)pid);
    ssize_t n = readlink(path, exe, sizeof exe - 1);
    exe[n > 0 ? n : 0] = 0;
    const char *name = strrchr(exe, '/');
    name = name ? name + 1 : exe;
    /* Also accept "ringlet (deleted)", after a rebuild, and versioned names such as
     * "ringlet-0.3". */
    return strncmp(name, "ringlet", 7) == 0 && !isalpha((unsigned char)name[7]);
}

/* Returns the state letter from /proc/PID/stat, or '?' if it cannot be read. */
static char read_process_state(pid_t pid)
{
    char path[64], text[512];
    snprintf(path, sizeof path, "/proc/%ld/stat", (long)pid);
    int fd = open(path, O_RDONLY | O_CLOEXEC);
    ssize_t n = fd >= 0 ? read(fd, text, sizeof text - 1) : 0;
    if (fd >= 0)
        close(fd);
    text[n > 0 ? n : 0] = 0;
    const char *end = strrchr(text, ')');
    return end && end[1] == ' ' ? end[2] : '?';
}

enum cli_node_state cli_cluster_get_node_state(const struct cli_cluster *cluster,
                                               const struct cli_cluster_node *node, pid_t *pid)
{
    const pid_t holder = find_lock_holder(cluster, node);
    if (pid)
        *pid = holder;
    if (holder == 0)
        return CLI_NODE_STOPPED;
    if (!is_ringlet(holder))
        return CLI_NODE_FOREIGN;
    return read_process_state(holder) == 'T' ? CLI_NODE_PAUSED : CLI_NODE_RUNNING;
}

/* Starting. */

static int write_pid(const struct cli_cluster *cluster, const struct cli_cluster_node *node,
                     pid_t pid)
{
    char path[CLI_CLUSTER_PATH_MAX];
    cli_cluster_node_path(cluster, node, "pid", path);
    int fd = open(path, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC | O_NOFOLLOW, 0600);
    if (fd < 0)
        return -1;
    int written = dprintf(fd, "%ld\n", (long)pid);
    return close(fd) == 0 && written > 0 ? 0 : -1;
}

/* Executes `ringlet node` in the forked child, or logs why it could not. If `parent_pid` is not 0,
 * the node is killed when that parent process exits. */
_Noreturn static void exec_node(const char *config, const char *data, int log_fd, pid_t parent_pid)
{
    char exe[CLI_CLUSTER_PATH_MAX];
    struct sigaction default_action = {.sa_handler = SIG_DFL};
    sigset_t none;
    int null = open("/dev/null", O_RDWR);

    sigemptyset(&none);
    sigprocmask(SIG_SETMASK, &none, NULL);
    sigaction(SIGPIPE, &default_action, NULL);
    sigaction(SIGINT, &default_action, NULL);

    setsid();
    if (parent_pid != 0 && (prctl(PR_SET_PDEATHSIG, SIGKILL) != 0 || getppid() != parent_pid))
        _exit(127); /* the parent has already exited */

    dup2(null, STDIN_FILENO);
    dup2(log_fd, STDOUT_FILENO);
    dup2(log_fd, STDERR_FILENO);

    /* Close inherited descriptors, such as a pipe whose reader is waiting for end of file. This
     * uses syscall() because glibc has a wrapper only since 2.34. Linux before 5.9 leaves them
     * open. */
    syscall(SYS_close_range, STDERR_FILENO + 1, ~0U, 0);

    /* Execute the real path so that ps and top show the program's name. If the file has been
     * replaced on disk, the program is still available as /proc/self/exe. */
    ssize_t n = readlink("/proc/self/exe", exe, sizeof exe - 1);
    exe[n > 0 ? n : 0] = 0;
    char *const args[] = {
        "ringlet", "node", "--config", (char *)(uintptr_t)config, "--data", (char *)(uintptr_t)data,
        NULL};

    if (access(exe, X_OK) == 0)
        execv(exe, args);
    execv("/proc/self/exe", args);
    dprintf(STDERR_FILENO, "ERROR start %s: %s\n", exe, strerror(errno));
    _exit(127);
}

int cli_cluster_spawn(const struct cli_cluster *cluster, struct cli_cluster_node *node,
                      struct base_err *err)
{
    char config[CLI_CLUSTER_PATH_MAX], data[CLI_CLUSTER_PATH_MAX], log[CLI_CLUSTER_PATH_MAX];
    struct stat st;
    cli_cluster_node_path(cluster, node, "ringlet.yaml", config);
    cli_cluster_node_path(cluster, node, "data", data);
    cli_cluster_node_path(cluster, node, "log", log);

    int log_fd = open(log, O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC | O_NOFOLLOW, 0600);
    if (log_fd < 0)
        return base_err_set(err, base_err_from_errno(errno), "open %s: %s", log, strerror(errno));
    node->log_start = fstat(log_fd, &st) == 0 ? st.st_size : 0;

    fflush(NULL);
    pid_t self = getpid(), pid = fork();
    if (pid == 0)
        exec_node(config, data, log_fd, cluster->is_temporary ? self : 0);

    int rc = BASE_OK;
    if (pid < 0)
        rc = base_err_set(err, BASE_E_NOMEM, "start %s: %s", node->name, strerror(errno));
    else if (write_pid(cluster, node, pid) != 0)
        rc = base_err_set(err, base_err_from_errno(errno), "write the process id of %s: %s",
                          node->name, strerror(errno));

    node->child = pid > 0 ? pid : 0;
    close(log_fd);
    return rc;
}

bool cli_cluster_reap_child(struct cli_cluster_node *node, char *how, size_t size)
{
    int status;
    if (node->child == 0 || waitpid(node->child, &status, WNOHANG) != node->child)
        return false;
    node->child = 0;
    if (WIFSIGNALED(status))
        snprintf(how, size, "was terminated by signal %d (%s)", WTERMSIG(status),
                 strsignal(WTERMSIG(status)));
    else
        snprintf(how, size, "exited with status %d", WEXITSTATUS(status));
    return true;
}

void cli_cluster_show_log(const struct cli_cluster *cluster, const struct cli_cluster_node *node)
{
    char path[CLI_CLUSTER_PATH_MAX], text[LOG_TAIL + 1];
    struct stat st;
    cli_cluster_node_path(cluster, node, "log", path);
    int fd = open(path, O_RDONLY | O_CLOEXEC | O_NOFOLLOW);
    if (fd < 0)
        return;

    off_t from = fstat(fd, &st) == 0 && st.st_size - node->log_start > LOG_TAIL
                     ? st.st_size - LOG_TAIL
                     : node->log_start;
    ssize_t n = pread(fd, text, LOG_TAIL, from);
    close(fd);
    text[n > 0 ? n : 0] = 0;

    char *lines[LOG_LINES] = {NULL}, *rest = text, *line;
    size_t count = 0;
    while ((line = strsep(&rest, "\n")))
        if (*line)
            lines[count++ % LOG_LINES] = line;

    for (size_t i = count > LOG_LINES ? count - LOG_LINES : 0; i < count; i++)
        fprintf(stderr, "%s: %s\n", node->name, lines[i % LOG_LINES]);
}

/* Signals. */

int cli_cluster_signal(const struct cli_cluster *cluster, const struct cli_cluster_node *node,
                       int signal, struct base_err *err)
{
    pid_t pid;
    if (cli_cluster_get_node_state(cluster, node, &pid) == CLI_NODE_FOREIGN)
        return base_err_set(err, BASE_E_BUSY,
                            "the data directory of %s is in use by process %ld, which is not a "
                            "ringlet node; stop that process manually",
                            node->name, (long)pid);
    if (pid > 0 && kill(pid, signal) != 0 && errno != ESRCH)
        return base_err_set(err, base_err_from_errno(errno), "signal %s (process %ld): %s",
                            node->name, (long)pid, strerror(errno));
    return BASE_OK;
}

bool cli_cluster_wait_state(const struct cli_cluster *cluster, const struct cli_cluster_node *node,
                            enum cli_node_state wanted, unsigned timeout_ms)
{
    for (unsigned waited = 0; cli_cluster_get_node_state(cluster, node, NULL) != wanted;
         waited += 5) {
        if (waited >= timeout_ms)
            return false;
        usleep(5000);
    }
    return true;
}

/* Lifetime of `ringlet cluster run`, whose cluster lasts only as long as the command.
 *
 * A test that is killed must leave no nodes behind. The parent process therefore holds a pipe to
 * the command's standard input, which the kernel closes however the parent exits. If the command
 * itself is killed, its nodes die with it. */

int cli_cluster_bind_lifetime(struct cli_cluster *cluster, struct base_err *err)
{
    BASE_ASSERT(!cluster->is_temporary);
    sigset_t shutdown_signals;
    struct stat st;

    sigemptyset(&shutdown_signals);
    sigaddset(&shutdown_signals, SIGINT);
    sigaddset(&shutdown_signals, SIGTERM);
    sigaddset(&shutdown_signals, SIGHUP);
    if (sigprocmask(SIG_BLOCK, &shutdown_signals, NULL) != 0 ||
        (cluster->signal_fd = signalfd(-1, &shutdown_signals, SFD_CLOEXEC)) < 0)
        return base_err_set(err, base_err_from_errno(errno), "wait for signals: %s",
                            strerror(errno));

    signal(SIGPIPE, SIG_IGN); /* cleanup must finish even if stdout has no reader */
    /* A terminal, a file or /dev/null does not indicate whether the parent is alive. */
    cluster->stdin_is_pipe =
        fstat(STDIN_FILENO, &st) == 0 && (S_ISFIFO(st.st_mode) || S_ISSOCK(st.st_mode));
    cluster->is_temporary = true;
    return BASE_OK;
}

/* Discards pending input. Returns true at end of file or on a permanent error. */
static bool is_closed(int fd)
{
    char ignored[256];
    ssize_t n = read(fd, ignored, sizeof ignored);
    return n == 0 || (n < 0 && errno != EINTR && errno != EAGAIN);
}

bool cli_cluster_wait_for_shutdown(const struct cli_cluster *cluster, int ms)
{
    struct pollfd watched[] = {
        {.fd = cluster->signal_fd, .events = POLLIN},
        {.fd = cluster->stdin_is_pipe ? STDIN_FILENO : -1, .events = POLLIN},
    };
    if (poll(watched, BASE_COUNT(watched), ms) <= 0)
        return false;
    return watched[0].revents || (watched[1].revents && is_closed(STDIN_FILENO));
}
