/* The event loop: epoll for descriptors, a pairing heap for timers and an eventfd for wake-ups.
 * A hook is a callback that runs once at the end of an iteration, typically to flush output.
 *
 * Invariants:
 * 1. Callbacks run only on the loop's thread, one at a time.
 * 2. A watch that is removed during an iteration is not called later in that iteration, because its
 *    pending event is cleared.
 * 3. Without timers, tasks or hooks the loop sleeps without a timeout, so an idle process never
 *    wakes up.
 * 4. An iteration runs events, timers, tasks and hooks, in that order. A hook scheduled by another
 *    hook runs in the same iteration, for at most HOOK_ROUNDS_MAX rounds. Remaining hooks run in
 *    the next iteration, which polls the descriptors without sleeping. */
#include "net/net_private.h"

#include <errno.h>
#include <math.h>
#include <pthread.h>
#include <stdatomic.h>
#include <sys/epoll.h>
#include <sys/eventfd.h>
#include <time.h>
#include <unistd.h>

enum { EVENTS_PER_ITERATION = 64, HOOK_ROUNDS_MAX = 4 };
#define ACCEPT_ERROR_RETENTION_NS UINT64_C(10000000000)

struct net_loop {
    int epoll_fd;
    int wake_fd;
    atomic_bool stop;
    struct base_timer_heap timers;
    TAILQ_HEAD(hook_queue, net_hook) hooks;
    struct net_hook *round_last; /* the last queued hook of the running round, or NULL */
    pthread_mutex_t lock;        /* protects the task list */
    struct net_task *tasks, **tasks_end;
    struct epoll_event events[EVENTS_PER_ITERATION];
    int event_count, event_at; /* number of `events`, and the next one to dispatch */
    /* epoll_pwait2 is unavailable, so timeouts have millisecond resolution. */
    bool has_ms_timeouts_only;
    uint64_t now_ns;  /* monotonic time at the start of this iteration */
    int accept_errno; /* the last failure of accept() for lack of resources, and its time */
    uint64_t accept_failed_ns;
};

static uint64_t mono_now(void)
{
    struct timespec ts;
    clock_gettime(CLOCK_MONOTONIC, &ts);
    return (uint64_t)ts.tv_sec * 1000000000u + (uint64_t)ts.tv_nsec;
}

int net_loop_new(struct net_loop **out, struct base_err *err)
{
    *out = NULL;
    struct net_loop *loop = calloc(1, sizeof *loop);
    if (!loop)
        return base_err_no_memory(err, "event loop");
    loop->epoll_fd = epoll_create1(EPOLL_CLOEXEC);
    loop->wake_fd = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
    struct epoll_event event = {.events = EPOLLIN};
    if (loop->epoll_fd < 0 || loop->wake_fd < 0 ||
        epoll_ctl(loop->epoll_fd, EPOLL_CTL_ADD, loop->wake_fd, &event) != 0) {
        int rc = base_err_set(err, BASE_E_IO, "event loop: %s", strerror(errno));
        if (loop->epoll_fd >= 0)
            close(loop->epoll_fd);
        if (loop->wake_fd >= 0)
            close(loop->wake_fd);
        free(loop);
        return rc;
    }
    pthread_mutex_init(&loop->lock, NULL);
    loop->tasks_end = &loop->tasks;
    TAILQ_INIT(&loop->hooks);
    loop->now_ns = mono_now();
    *out = loop;
    return BASE_OK;
}

void net_loop_free(struct net_loop *loop)
{
    if (!loop)
        return;
    BASE_ASSERT(!loop->timers.first);
    BASE_ASSERT(!loop->tasks);
    BASE_ASSERT(TAILQ_EMPTY(&loop->hooks));
    pthread_mutex_destroy(&loop->lock);
    close(loop->epoll_fd);
    close(loop->wake_fd);
    free(loop);
}

static void wake(struct net_loop *loop)
{
    uint64_t one = 1;
    /* If the counter is full, the loop wakes up anyway. */
    ssize_t ignored = write(loop->wake_fd, &one, sizeof one);
    (void)ignored;
}

void net_loop_stop(struct net_loop *loop)
{
    atomic_store(&loop->stop, true);
    wake(loop);
}

void net_loop_post(struct net_loop *loop, struct net_task *task)
{
    task->next = NULL;
    pthread_mutex_lock(&loop->lock);
    *loop->tasks_end = task;
    loop->tasks_end = &task->next;
    pthread_mutex_unlock(&loop->lock);
    wake(loop);
}

struct base_mono_ns net_loop_now(const struct net_loop *loop)
{
    return (struct base_mono_ns){loop->now_ns};
}

void neti_loop_record_accept_error(struct net_loop *loop, int errnum)
{
    loop->accept_errno = errnum;
    loop->accept_failed_ns = loop->now_ns;
}

int net_loop_get_accept_error(const struct net_loop *loop)
{
    return loop->now_ns - loop->accept_failed_ns < ACCEPT_ERROR_RETENTION_NS ? loop->accept_errno
                                                                             : 0;
}

int net_loop_watch(struct net_loop *loop, struct net_watch *watch, int events, struct base_err *err)
{
    BASE_ASSERT(watch->ready);
    struct epoll_event event = {.data.ptr = watch};
    if (events & NET_READABLE)
        event.events |= EPOLLIN;
    if (events & NET_WRITABLE)
        event.events |= EPOLLOUT;
    if (epoll_ctl(loop->epoll_fd, EPOLL_CTL_MOD, watch->fd, &event) == 0)
        return BASE_OK;
    if (errno == ENOENT && epoll_ctl(loop->epoll_fd, EPOLL_CTL_ADD, watch->fd, &event) == 0)
        return BASE_OK;
    return base_err_set(err, BASE_E_IO, "watch descriptor %d: %s", watch->fd, strerror(errno));
}

void net_loop_unwatch(struct net_loop *loop, struct net_watch *watch)
{
    epoll_ctl(loop->epoll_fd, EPOLL_CTL_DEL, watch->fd, NULL);
    for (int i = loop->event_at; i < loop->event_count; i++)
        if (loop->events[i].data.ptr == watch)
            loop->events[i].data.ptr = NULL, loop->events[i].events = 0;
}

/* Timers. */

void net_loop_disarm(struct net_loop *loop, struct net_timer *timer)
{
    if (timer->armed)
        base_timer_cancel(&loop->timers, &timer->entry);
    timer->armed = false;
}

void net_loop_arm(struct net_loop *loop, struct net_timer *timer, uint64_t after_ns)
{
    BASE_ASSERT(timer->fired);
    base_timer_schedule(&loop->timers, &timer->entry, mono_now() + after_ns);
    timer->armed = true;
}

/* Hooks. */

void net_loop_schedule_hook(struct net_loop *loop, struct net_hook *hook)
{
    BASE_ASSERT(hook->run);
    if (hook->armed)
        return;
    hook->armed = true;
    TAILQ_INSERT_TAIL(&loop->hooks, hook, link);
}

void net_loop_cancel_hook(struct net_loop *loop, struct net_hook *hook)
{
    if (!hook->armed)
        return;
    if (hook == loop->round_last)
        loop->round_last = TAILQ_PREV(hook, hook_queue, link);
    TAILQ_REMOVE(&loop->hooks, hook, link);
    hook->armed = false;
}

static void run_hooks(struct net_loop *loop)
{
    for (int round = 0; !TAILQ_EMPTY(&loop->hooks) && round < HOOK_ROUNDS_MAX; round++) {
        loop->round_last = TAILQ_LAST(&loop->hooks, hook_queue);
        while (loop->round_last) {
            struct net_hook *hook = TAILQ_FIRST(&loop->hooks);
            net_loop_cancel_hook(loop, hook);
            hook->run(hook);
        }
    }
}

/* Iterations. */

/* Waits for events until the first timer is due, with microsecond precision on Linux 5.11 and
 * later. */
static int wait_for_events(struct net_loop *loop)
{
    uint64_t wait_ns = 0, now = mono_now();
    const struct base_timer_entry *first = loop->timers.first;
    bool has_no_timeout = TAILQ_EMPTY(&loop->hooks) && !first;
    if (TAILQ_EMPTY(&loop->hooks) && first && first->due_ns > now)
        wait_ns = first->due_ns - now;
    if (!loop->has_ms_timeouts_only) {
        struct timespec ts = {.tv_sec = (time_t)(wait_ns / 1000000000u),
                              .tv_nsec = (long)(wait_ns % 1000000000u)};
        int n = epoll_pwait2(loop->epoll_fd, loop->events, EVENTS_PER_ITERATION,
                             has_no_timeout ? NULL : &ts, NULL);
        if (n >= 0 || (errno != ENOSYS && errno != EPERM))
            return n;
        loop->has_ms_timeouts_only = true;
    }
    uint64_t ms = (wait_ns + 999999) / 1000000;
    return epoll_wait(loop->epoll_fd, loop->events, EVENTS_PER_ITERATION,
                      has_no_timeout  ? -1
                      : ms > 86400000 ? 86400000
                                      : (int)ms);
}

static void run_timers(struct net_loop *loop)
{
    while (loop->timers.first && loop->timers.first->due_ns <= loop->now_ns) {
        struct net_timer *timer = BASE_CONTAINER(loop->timers.first, struct net_timer, entry);
        net_loop_disarm(loop, timer);
        timer->fired(timer);
    }
}

static void run_tasks(struct net_loop *loop)
{
    pthread_mutex_lock(&loop->lock);
    struct net_task *tasks = loop->tasks;
    loop->tasks = NULL;
    loop->tasks_end = &loop->tasks;
    pthread_mutex_unlock(&loop->lock);
    for (struct net_task *next; tasks; tasks = next) {
        next = tasks->next;
        tasks->run(tasks);
    }
}

/* Calls the event's watch. An event without a watch is the wake-up descriptor, or belonged to a
 * watch that has been removed. */
static void run_event(struct net_loop *loop, const struct epoll_event *event)
{
    if (!event->data.ptr) {
        uint64_t count;
        if (event->events && read(loop->wake_fd, &count, sizeof count) < 0)
            return; /* spurious wake-up */
        return;
    }
    struct net_watch *watch = event->data.ptr;
    int ready = 0;
    if (event->events & (EPOLLIN | EPOLLERR | EPOLLHUP | EPOLLRDHUP))
        ready |= NET_READABLE;
    if (event->events & (EPOLLOUT | EPOLLERR | EPOLLHUP))
        ready |= NET_WRITABLE;
    watch->ready(watch, ready);
}

int net_loop_run(struct net_loop *loop, struct base_err *err)
{
    while (!atomic_load(&loop->stop)) {
        int n = wait_for_events(loop);
        if (n < 0 && errno != EINTR)
            return base_err_set(err, BASE_E_IO, "event loop: %s", strerror(errno));
        loop->now_ns = mono_now();
        loop->event_count = n < 0 ? 0 : n;
        for (loop->event_at = 0; loop->event_at < loop->event_count;) {
            struct epoll_event event = loop->events[loop->event_at++];
            run_event(loop, &event);
        }
        loop->event_count = loop->event_at = 0;
        run_timers(loop);
        run_tasks(loop);
        run_hooks(loop);
    }
    run_tasks(loop); /* tasks posted before the stop */
    run_hooks(loop);
    atomic_store(&loop->stop, false);
    return BASE_OK;
}
