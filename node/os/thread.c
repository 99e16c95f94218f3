/* Thread creation and priorities for a library that runs inside a host process (node/os/os.h). */
#include <errno.h>
#include <pthread.h>
#include <sched.h>
#include <signal.h>
#include <string.h>
#include <sys/resource.h>
#include <unistd.h>

#include "base/c_locale.h"
#include "base/err.h"
#include "node/client.h"

int node_thread_start(pthread_t *thread, const char *name, size_t stack_size,
                      void *(*run)(void *ctx), void *ctx, struct base_err *err)
{
    pthread_attr_t attr;
    sigset_t all, before;
    int errnum = pthread_attr_init(&attr);
    if (errnum != 0)
        return node_report_thread_failure(name, errnum, err);
    pthread_attr_setstacksize(&attr, stack_size);
    sigfillset(&all);
    pthread_sigmask(SIG_SETMASK, &all, &before);
    errnum = pthread_create(thread, &attr, run, ctx);
    if (errnum == 0)
        pthread_setname_np(*thread, name);
    pthread_sigmask(SIG_SETMASK, &before, NULL);
    pthread_attr_destroy(&attr);
    return errnum == 0 ? BASE_OK : node_report_thread_failure(name, errnum, err);
}

int node_report_thread_failure(const char *name, int errnum, struct base_err *err)
{
    return base_err_set(err, BASE_E_LIMIT,
                        "cannot start thread %s: %s; raise the limit on threads (ulimit -u, "
                        "TasksMax, pids.max) or on memory (ulimit -v)",
                        name, base_strerror(errnum));
}

uint64_t node_thread_get_cpu_ns(void)
{
    struct timespec now = {0};
    clock_gettime(CLOCK_THREAD_CPUTIME_ID, &now);
    return (uint64_t)now.tv_sec * 1000000000 + (uint64_t)now.tv_nsec;
}

unsigned node_count_cpus(void)
{
    cpu_set_t allowed;
    const long count = sched_getaffinity(0, sizeof allowed, &allowed) == 0
                           ? CPU_COUNT(&allowed)
                           : sysconf(_SC_NPROCESSORS_ONLN);
    return count > 1 ? (unsigned)count : 1;
}

/* The increment is relative to the main thread, because the calling thread inherited its creator's
 * nice value, which may already be raised. */
void node_thread_lower_priority(int by)
{
    errno = 0;
    const int host = getpriority(PRIO_PROCESS, (id_t)getpid());
    if (errno == 0)
        (void)setpriority(PRIO_PROCESS, 0, host + by);
}
