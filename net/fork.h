/* Descriptors that a child of fork() must not keep: the close-on-fork flag that Linux lacks.
 *
 * A child's copy of a socket keeps a port bound and a connection open after the parent has closed
 * it or died, and its copy of a lock file keeps the lock held. Every socket of the library is
 * therefore created here. The mark is stored in the kernel's open file description, so any code may
 * close the descriptor with close(). All functions are thread-safe. */
#ifndef NET_FORK_H
#define NET_FORK_H

#include <sys/socket.h>

/* Like socket() and accept4(), but the descriptor is closed on exec and on fork. `listener` must be
 * non-blocking. */
int net_socket(int domain, int type);
int net_accept(int listener, struct sockaddr *from, socklen_t *len, int flags);

/* A fork() waits between these two calls, provided that its handlers make them too, the second one
 * in both processes. The section must be short, must take no other lock, and cannot be nested. */
void net_block_forks(void);
void net_unblock_forks(void);
/* Marks `fd` to be closed on fork, and returns it. A negative `fd` leaves errno unchanged. Forks
 * must have been blocked since before the descriptor was opened. */
int net_close_on_fork(int fd);
/* Closes the marked descriptors. Only a child's fork handler calls it, while forks are blocked. */
void net_close_inherited(void);

#endif
