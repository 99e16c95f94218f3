/* Lifetime of `ringlet cluster run`, whose cluster lasts only as long as the command.
 *
 * A test that is killed must leave no nodes behind. The parent process therefore holds a pipe to
 * the command's standard input, which the kernel closes however the parent exits. If the command
 * itself is killed, its nodes die with it (process.c). */
#include <errno.h>
#include <poll.h>
#include <signal.h>
#include <string.h>
#include <sys/signalfd.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/err.h"
#include "cli/cluster/cluster_private.h"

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
        {.fd = cluster->is_temporary ? cluster->signal_fd : -1, .events = POLLIN},
        {.fd = cluster->is_temporary && cluster->stdin_is_pipe ? STDIN_FILENO : -1,
         .events = POLLIN},
    };
    if (poll(watched, BASE_COUNT(watched), ms) <= 0)
        return false;
    return watched[0].revents || (watched[1].revents && is_closed(STDIN_FILENO));
}
