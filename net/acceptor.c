/* Accepts connections for the HTTP server and the stream server.
 *
 * When the process has run out of descriptors or memory, the listening socket stays readable. The
 * acceptor then stops watching it for ACCEPT_PAUSE_NS, so that the loop does not spin, and resumes
 * by a timer. Clients wait in the socket's backlog meanwhile. */
#include <errno.h>

#include "net/fork.h"
#include "net/net_private.h"

enum { ACCEPTS_PER_ITERATION = 64 };
#define ACCEPT_PAUSE_NS UINT64_C(100000000)

static void pause_accepting(struct neti_acceptor *acceptor)
{
    net_loop_unwatch(acceptor->loop, &acceptor->watch);
    net_loop_arm(acceptor->loop, &acceptor->resume, ACCEPT_PAUSE_NS);
}

static void resume_accepting(struct net_timer *timer)
{
    struct neti_acceptor *acceptor = BASE_CONTAINER(timer, struct neti_acceptor, resume);
    if (net_loop_watch(acceptor->loop, &acceptor->watch, NET_READABLE, NULL) != BASE_OK)
        net_loop_arm(acceptor->loop, timer, ACCEPT_PAUSE_NS);
}

bool neti_acceptor_accept(struct neti_acceptor *acceptor)
{
    union neti_address from;
    socklen_t len = sizeof from;
    if (acceptor->is_full && acceptor->is_full(acceptor)) {
        pause_accepting(acceptor);
        return false;
    }
    int fd = net_accept(acceptor->watch.fd, &from.any, &len, SOCK_NONBLOCK);
    if (fd >= 0) {
        acceptor->accepted(acceptor, fd, &from, len);
        return true;
    }
    const int errnum = errno;
    if (errnum == EMFILE || errnum == ENFILE || errnum == ENOBUFS || errnum == ENOMEM) {
        neti_loop_record_accept_error(acceptor->loop, errnum);
        pause_accepting(acceptor);
    }
    return errnum == ECONNABORTED || errnum == EINTR;
}

static void on_readable(struct net_watch *watch, int events)
{
    struct neti_acceptor *acceptor = BASE_CONTAINER(watch, struct neti_acceptor, watch);
    (void)events;
    for (int i = 0; i < ACCEPTS_PER_ITERATION && acceptor->loop; i++)
        if (!neti_acceptor_accept(acceptor))
            return;
}

int neti_acceptor_start(struct neti_acceptor *acceptor, struct net_loop *loop, int fd,
                        struct base_err *err)
{
    acceptor->loop = loop;
    acceptor->watch = (struct net_watch){.fd = fd, .ready = on_readable};
    acceptor->resume.fired = resume_accepting;
    return net_loop_watch(loop, &acceptor->watch, NET_READABLE, err);
}

void neti_acceptor_stop(struct neti_acceptor *acceptor)
{
    if (!acceptor->loop)
        return;
    net_loop_disarm(acceptor->loop, &acceptor->resume);
    net_loop_unwatch(acceptor->loop, &acceptor->watch);
    close(acceptor->watch.fd);
    acceptor->loop = NULL;
}
