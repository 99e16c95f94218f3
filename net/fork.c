/* Close-on-fork descriptors (fork.h). The mark is the signal that fcntl(F_SETSIG) stores for
 * signal-driven I/O. It is never sent, because these descriptors have no O_ASYNC. */
#include "net/fork.h"

#include <fcntl.h>
#include <pthread.h>
#include <unistd.h>

/* The C library reserves this signal for itself, so no descriptor of the host has it. */
enum { MARK = 32 };

static pthread_mutex_t mutex = PTHREAD_MUTEX_INITIALIZER;
static int highest_marked_fd = -1; /* protected by `mutex` */

void net_block_forks(void)
{
    pthread_mutex_lock(&mutex);
}

void net_unblock_forks(void)
{
    pthread_mutex_unlock(&mutex);
}

int net_close_on_fork(int fd)
{
    if (fd >= 0 && fcntl(fd, F_SETSIG, MARK) == 0 && fd > highest_marked_fd)
        highest_marked_fd = fd;
    return fd;
}

void net_close_inherited(void)
{
    for (; highest_marked_fd >= 0; highest_marked_fd--)
        if (fcntl(highest_marked_fd, F_GETSIG) == MARK)
            close(highest_marked_fd);
}

int net_socket(int domain, int type)
{
    net_block_forks();
    const int fd = net_close_on_fork(socket(domain, type | SOCK_CLOEXEC, 0));
    net_unblock_forks();
    return fd;
}

int net_accept(int listener, struct sockaddr *from, socklen_t *len, int flags)
{
    net_block_forks();
    const int fd = net_close_on_fork(accept4(listener, from, len, flags | SOCK_CLOEXEC));
    net_unblock_forks();
    return fd;
}
