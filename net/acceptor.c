/* Accepts connections for the HTTP server and the stream server.
 *
 * When the process has run out of descriptors or memory, the listening socket stays readable. The
 * acceptor then stops watching it for ACCEPT_PAUSE_NS, so that the loop does not spin, and resumes
 * by a timer. Clients wait in the socket's backlog meanwhile.
 *
 * No client gets one of the last descriptors, because storage and outgoing connections need
 * them. */
#include <arpa/inet.h>
#include <errno.h>
#include <sys/resource.h>

#include "base/c_locale.h"
#include "net/fork.h"
#include "net/net_private.h"

/* An evicted connection may keep its descriptor until the next iteration, so this is small. */
enum { ACCEPTS_PER_ITERATION = 16 };
#define ACCEPT_PAUSE_NS UINT64_C(100000000)

uint16_t neti_address_print(const struct sockaddr *address, char host[64])
{
    const union neti_address *a = (const void *)address;
    const bool is_v4 = address->sa_family == AF_INET;
    inet_ntop(address->sa_family, is_v4 ? (const void *)&a->v4.sin_addr : &a->v6.sin6_addr, host,
              64);
    return ntohs(is_v4 ? a->v4.sin_port : a->v6.sin6_port);
}

int neti_listen(const char *host, uint16_t *port, int backlog, const char *port_hint, int *out,
                struct base_err *err)
{
    union neti_address address = {.v4 = {.sin_family = AF_INET, .sin_port = htons(*port)}};
    socklen_t len = sizeof address.v4;

    *out = -1;
    if (inet_pton(AF_INET, host, &address.v4.sin_addr) != 1) {
        address.v6 = (struct sockaddr_in6){.sin6_family = AF_INET6, .sin6_port = htons(*port)};
        len = sizeof address.v6;
        if (inet_pton(AF_INET6, host, &address.v6.sin6_addr) != 1)
            return base_err_set(err, BASE_E_CONFIG, "listen on %s: not a numeric address", host);
    }

    int fd = net_socket(address.any.sa_family, SOCK_STREAM | SOCK_NONBLOCK), on = 1;
    if (fd < 0)
        return base_err_set(err, BASE_E_IO, "listen on %s:%u: %s", host, *port,
                            base_strerror(errno));
    setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &on, sizeof on);

    if (bind(fd, &address.any, len) != 0 || listen(fd, backlog) != 0 ||
        getsockname(fd, &address.any, &len) != 0) {
        bool taken = errno == EADDRINUSE, hint = taken && port_hint;
        int rc = errno == EADDRNOTAVAIL ? BASE_E_CONFIG : BASE_E_IO;
        rc = base_err_set(err, taken ? BASE_E_BUSY : rc, "listen on %s:%u: %s%s%s%s", host, *port,
                          base_strerror(errno), hint ? " (" : "", hint ? port_hint : "",
                          hint ? ")" : "");
        close(fd);
        return rc;
    }

    *out = fd;
    *port = ntohs(address.any.sa_family == AF_INET ? address.v4.sin_port : address.v6.sin6_port);
    return BASE_OK;
}

uint64_t neti_get_descriptor_limit(void)
{
    struct rlimit limit = {.rlim_cur = RLIM_INFINITY};
    (void)getrlimit(RLIMIT_NOFILE, &limit);
    return limit.rlim_cur;
}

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
        /* The kernel assigns the lowest free number, so all lower ones are in use. */
        if ((uint64_t)fd < neti_get_descriptor_limit() / 8 * acceptor->descriptor_eighths) {
            acceptor->accepted(acceptor, fd, &from, len);
        } else {
            close(fd);
            neti_loop_record_accept_error(acceptor->loop, EMFILE);
        }
        return true;
    }

    /* A lack of descriptors or memory would persist, and the loop would spin on the readable
     * socket. */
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
    BASE_ASSERT(!acceptor->loop);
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
