/* Resolution of host names (lookup.h). The thread and the caller share the lookup, and whichever
 * releases it last frees it. */
#include "net/lookup.h"

#include <pthread.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdio.h>

#include "net/net.h"

struct net_lookup {
    atomic_int refs;
    sem_t done;
    bool has_ended; /* the caller has seen `done` */
    char host[NET_HOST_SIZE], service[8];
    int error;
    struct addrinfo *addresses;
};

static void *resolve(void *ctx)
{
    struct net_lookup *lookup = ctx;
    const struct addrinfo hints = {.ai_socktype = SOCK_STREAM, .ai_flags = AI_NUMERICSERV};
    lookup->error = getaddrinfo(lookup->host, lookup->service, &hints, &lookup->addresses);
    sem_post(&lookup->done);
    net_lookup_end(lookup);
    return NULL;
}

/* The thread blocks all signals, which belong to the host process. */
static bool start_thread(struct net_lookup *lookup)
{
    pthread_t thread;
    sigset_t all, before;
    sigfillset(&all);
    pthread_sigmask(SIG_SETMASK, &all, &before);
    const bool has_started = pthread_create(&thread, NULL, resolve, lookup) == 0;
    pthread_sigmask(SIG_SETMASK, &before, NULL);
    return has_started && pthread_detach(thread) == 0;
}

struct net_lookup *net_lookup_begin(const char *host, uint16_t port)
{
    struct net_lookup *lookup = calloc(1, sizeof *lookup);
    if (!lookup)
        return NULL;

    atomic_init(&lookup->refs, 2);
    sem_init(&lookup->done, 0, 0);
    snprintf(lookup->host, sizeof lookup->host, "%s", host);
    snprintf(lookup->service, sizeof lookup->service, "%u", port);
    if (net_address_is_numeric(host) || net_address_is_loopback(host) || !start_thread(lookup))
        resolve(lookup);
    return lookup; // NOLINT(clang-analyzer-unix.Malloc): the caller still has its reference
}

bool net_lookup_wait(struct net_lookup *lookup, int wait_ms)
{
    struct timespec until;
    clock_gettime(CLOCK_MONOTONIC, &until);
    const int64_t ns = until.tv_nsec + wait_ms * INT64_C(1000000);
    until = (struct timespec){until.tv_sec + ns / 1000000000, ns % 1000000000};

    if (!lookup->has_ended)
        lookup->has_ended = sem_clockwait(&lookup->done, CLOCK_MONOTONIC, &until) == 0;
    return lookup->has_ended;
}

const struct addrinfo *net_lookup_get_addresses(const struct net_lookup *lookup, int *error)
{
    BASE_ASSERT(lookup->has_ended);
    if (error)
        *error = lookup->error;
    return lookup->error ? NULL : lookup->addresses;
}

void net_lookup_end(struct net_lookup *lookup)
{
    if (atomic_fetch_sub(&lookup->refs, 1) > 1)
        return;
    if (!lookup->error)
        freeaddrinfo(lookup->addresses);
    sem_destroy(&lookup->done);
    free(lookup);
}
