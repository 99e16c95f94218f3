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
 *    the next iteration, which polls the descriptors without sleeping. So do those that a borrower
 *    has deferred. A loan runs timers, tasks and hooks once before its first iteration.
 * 5. The runner is the thread in net_loop_run(). It may lend the loop, between two iterations, to a
 *    thread in net_loop_await(), which saves two context switches per wait. `holder` says who may
 *    run the loop, and `lock` orders each transfer.
 * 6. The runner takes the loop back when it is recalled, or when no borrower has run an iteration
 *    for LOAN_NS. An ordinary task recalls it, and so does a second waiting thread.
 * 7. A runner that may lend the loop sleeps on `idle_fd`, which only tells it that there are
 *    events. A thread that has not waited recently can therefore take the loop and give it back
 *    without waking the runner. It mutes the events meanwhile, and sets the runner's alarm. */
#include "base/assert_locked.h"
#include "base/c_locale.h"
#include "net/net_private.h"

#include <errno.h>
#include <math.h>
#include <pthread.h>
#include <stdatomic.h>
#include <sys/epoll.h>
#include <sys/eventfd.h>
#include <sys/timerfd.h>
#include <time.h>
#include <unistd.h>

enum { EVENTS_PER_ITERATION = 64, HOOK_ROUNDS_MAX = 4 };
#define ACCEPT_ERROR_RETENTION_NS UINT64_C(10000000000)
#define LOAN_NS UINT64_C(1000000)
#define SHARED_NS UINT64_C(20000000) /* no loans for so long after two threads waited at once */

enum holder {
    HOLDER_RUNNER,
    HOLDER_BORROWER,
    HOLDER_NOBODY, /* between two loans */
};

/* The state of lending (invariants 5 and 6), protected by the loop's lock. */
struct loan {
    bool is_allowed;
    bool has_runner; /* a thread is in net_loop_run() */
    enum holder holder;
    pthread_t runner, borrower;
    bool is_requested; /* `borrower` waits for the end of the runner's iteration */
    bool is_recalled;
    bool is_runner_asleep; /* the runner waits without a timeout for a long loan to end */
    bool is_runner_idle;   /* the runner sleeps on `idle_fd` */
    unsigned waiter_count; /* threads in net_loop_await() */
    uint64_t return_count; /* loans that have ended */
    uint64_t last_wait_ns; /* when a thread last left net_loop_await() */
    uint64_t shared_until_ns;
    pthread_cond_t changed;
    int idle_fd, alarm_fd; /* an epoll set of the loop's own and of the timerfd; or both -1 */
};

struct net_loop {
    int epoll_fd;
    int wake_fd;
    atomic_bool stop;
    struct base_timer_heap timers;
    TAILQ_HEAD(hook_queue, net_hook) hooks;
    struct net_hook *round_last; /* the last queued hook of the running round, or NULL */
    bool defers_hooks;           /* net_loop_defer_hooks() was called in this iteration */
    pthread_mutex_t lock;        /* protects the task list and `loan` */
    struct net_task *tasks, **tasks_end;
    struct loan loan;
    struct epoll_event events[EVENTS_PER_ITERATION];
    int event_count, event_at; /* number of `events`, and the next one to dispatch */
    uint64_t now_ns;           /* monotonic time at the start of this iteration */
    int accept_errno; /* the last failure of accept() for lack of resources, and its time */
    uint64_t accept_failed_ns;
};

static uint64_t mono_now(void)
{
    struct timespec ts;
    clock_gettime(CLOCK_MONOTONIC, &ts);
    return (uint64_t)ts.tv_sec * 1000000000u + (uint64_t)ts.tv_nsec;
}

static struct timespec to_timespec(uint64_t ns)
{
    return (struct timespec){.tv_sec = (time_t)(ns / 1000000000u),
                             .tv_nsec = (long)(ns % 1000000000u)};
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
        int rc = base_err_set(err, BASE_E_IO, "event loop: %s", base_strerror(errno));
        if (loop->epoll_fd >= 0)
            close(loop->epoll_fd);
        if (loop->wake_fd >= 0)
            close(loop->wake_fd);
        free(loop);
        return rc;
    }

    pthread_condattr_t attr;
    pthread_condattr_init(&attr);
    pthread_condattr_setclock(&attr, CLOCK_MONOTONIC);
    pthread_cond_init(&loop->loan.changed, &attr);
    pthread_condattr_destroy(&attr);
    pthread_mutex_init(&loop->lock, NULL);

    loop->loan.idle_fd = loop->loan.alarm_fd = -1;
    loop->tasks_end = &loop->tasks;
    TAILQ_INIT(&loop->hooks);
    loop->now_ns = mono_now();

    *out = loop;
    return BASE_OK;
}

static void close_idle_set(struct loan *loan)
{
    if (loan->idle_fd >= 0)
        close(loan->idle_fd);
    if (loan->alarm_fd >= 0)
        close(loan->alarm_fd);
    loan->idle_fd = loan->alarm_fd = -1;
}

void net_loop_free(struct net_loop *loop)
{
    if (!loop)
        return;
    BASE_ASSERT(!loop->timers.first);
    BASE_ASSERT(!loop->tasks);
    BASE_ASSERT(TAILQ_EMPTY(&loop->hooks));
    pthread_cond_destroy(&loop->loan.changed);
    pthread_mutex_destroy(&loop->lock);
    close_idle_set(&loop->loan);
    close(loop->epoll_fd);
    close(loop->wake_fd);
    free(loop);
}

static void wake(struct net_loop *loop)
{
    uint64_t one = 1;
    /* If the counter is full, the loop wakes up anyway. */
    (void)!write(loop->wake_fd, &one, sizeof one);
}

void net_loop_stop(struct net_loop *loop)
{
    atomic_store(&loop->stop, true);
    wake(loop);
}

/* Wakes an idle runner at the monotonic time `at_ns`, which is not 0, or never if that is
 * UINT64_MAX. */
static void set_alarm(const struct loan *loan, uint64_t at_ns)
{
    const struct itimerspec alarm = {.it_value = to_timespec(at_ns == UINT64_MAX ? 0 : at_ns)};
    timerfd_settime(loan->alarm_fd, TFD_TIMER_ABSTIME, &alarm, NULL);
}

/* Decides whether the loop's events wake an idle runner. Changing an entry needs no memory. */
static void set_muted(const struct net_loop *loop, bool is_muted)
{
    struct epoll_event event = {.events = is_muted ? 0 : EPOLLIN};
    epoll_ctl(loop->loan.idle_fd, EPOLL_CTL_MOD, loop->epoll_fd, &event);
}

/* Takes the loop from an idle runner for a thread that will soon wait, unless that is in a series
 * of waits or not alone (invariant 7). */
static void take_if_idle(struct net_loop *loop)
{
    BASE_ASSERT_LOCKED(&loop->lock);

    struct loan *loan = &loop->loan;
    if (!loan->is_runner_idle || loan->holder != HOLDER_RUNNER || loan->waiter_count)
        return;
    const uint64_t now_ns = mono_now();
    if (now_ns <= loan->last_wait_ns + LOAN_NS)
        return;

    loan->holder = HOLDER_NOBODY;
    set_muted(loop, true);
    set_alarm(loan, now_ns + LOAN_NS);
}

/* Makes the runner take the loop back, if it is lent or about to be. */
static void recall(struct loan *loan)
{
    BASE_ASSERT_LOCKED(&BASE_CONTAINER(loan, struct net_loop, loan)->lock);

    if (loan->holder != HOLDER_RUNNER || loan->is_requested)
        loan->is_recalled = true;
    if (loan->holder == HOLDER_NOBODY && loan->is_runner_idle)
        set_alarm(loan, 1);
    else if (loan->holder == HOLDER_NOBODY)
        pthread_cond_broadcast(&loan->changed);
}

static void post(struct net_loop *loop, struct net_task *task, bool is_awaited)
{
    task->next = NULL;
    pthread_mutex_lock(&loop->lock);
    *loop->tasks_end = task;
    loop->tasks_end = &task->next;
    if (is_awaited)
        take_if_idle(loop);
    else
        recall(&loop->loan);
    const bool is_held = loop->loan.holder != HOLDER_NOBODY;
    pthread_mutex_unlock(&loop->lock);
    if (is_held)
        wake(loop);
}

void net_loop_post(struct net_loop *loop, struct net_task *task)
{
    post(loop, task, false);
}

void net_loop_post_awaited(struct net_loop *loop, struct net_task *task)
{
    post(loop, task, true);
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
    return base_err_set(err, BASE_E_IO, "watch descriptor %d: %s", watch->fd, base_strerror(errno));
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

/* Returns the monotonic time at which a timer or a hook is due, or `until_ns` if that is
 * earlier. */
static uint64_t get_due_ns(const struct net_loop *loop, uint64_t until_ns)
{
    const struct base_timer_entry *first = loop->timers.first;
    if (!TAILQ_EMPTY(&loop->hooks))
        return 0;
    return first && first->due_ns < until_ns ? first->due_ns : until_ns;
}

/* Waits for up to `count` events of an epoll set until the monotonic time `until_ns`, with
 * microsecond precision on Linux 5.11 and later. */
static int wait_for_events(int epoll_fd, struct epoll_event *events, int count, uint64_t until_ns)
{
    static atomic_bool has_ms_timeouts_only;
    const uint64_t now = mono_now(), wait_ns = until_ns > now ? until_ns - now : 0;
    const bool has_no_timeout = until_ns == UINT64_MAX;

    /* Fall back on epoll_wait() permanently if the kernel lacks or forbids epoll_pwait2(). */
    if (!atomic_load_explicit(&has_ms_timeouts_only, memory_order_relaxed)) {
        struct timespec ts = to_timespec(wait_ns);
        int n = epoll_pwait2(epoll_fd, events, count, has_no_timeout ? NULL : &ts, NULL);
        if (n >= 0 || (errno != ENOSYS && errno != EPERM))
            return n;
        atomic_store_explicit(&has_ms_timeouts_only, true, memory_order_relaxed);
    }

    uint64_t ms = wait_ns / 1000000 + (wait_ns % 1000000 != 0);
    return epoll_wait(epoll_fd, events, count,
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

/* Runs one iteration, which sleeps no longer than until the monotonic time `until_ns`. */
static int iterate(struct net_loop *loop, uint64_t until_ns, struct base_err *err)
{
    int n = wait_for_events(loop->epoll_fd, loop->events, EVENTS_PER_ITERATION,
                            get_due_ns(loop, until_ns));
    if (n < 0 && errno != EINTR)
        return base_err_set(err, BASE_E_IO, "event loop: %s", base_strerror(errno));
    loop->now_ns = mono_now();
    loop->event_count = n < 0 ? 0 : n;
    for (loop->event_at = 0; loop->event_at < loop->event_count;) {
        struct epoll_event event = loop->events[loop->event_at++];
        run_event(loop, &event);
    }
    loop->event_count = loop->event_at = 0;
    run_timers(loop);
    run_tasks(loop);
    if (!loop->defers_hooks)
        run_hooks(loop);
    loop->defers_hooks = false;
    return BASE_OK;
}

/* The runner. */

/* Sleeps while the loop is lent, and takes it back (invariant 6). */
static void wait_for_return(struct net_loop *loop)
{
    BASE_ASSERT_LOCKED(&loop->lock);

    struct loan *loan = &loop->loan;
    for (;;) {
        const uint64_t return_count = loan->return_count;
        const struct timespec until = to_timespec(mono_now() + LOAN_NS);
        int rc = 0;
        while (rc == 0 && !(loan->is_recalled && loan->holder == HOLDER_NOBODY))
            rc = pthread_cond_timedwait(&loan->changed, &loop->lock, &until);
        const bool is_unchanged = loan->return_count == return_count;
        if (loan->holder == HOLDER_NOBODY && (loan->is_recalled || is_unchanged))
            break;
        loan->is_runner_asleep = is_unchanged;
        while (loan->is_runner_asleep)
            pthread_cond_wait(&loan->changed, &loop->lock);
    }

    loan->holder = HOLDER_RUNNER;
    loan->is_recalled = false;
}

/* Lends the loop if a thread has asked for it, and returns true once the runner has it again. Tasks
 * may then be queued for which no wake-up is pending. */
static bool lend_if_requested(struct net_loop *loop)
{
    struct loan *loan = &loop->loan;
    pthread_mutex_lock(&loop->lock);
    const bool is_requested = loan->is_requested;
    if (is_requested) {
        loan->is_requested = false;
        loan->holder = HOLDER_BORROWER;
        pthread_cond_broadcast(&loan->changed);
        wait_for_return(loop);
    }
    pthread_mutex_unlock(&loop->lock);
    return is_requested;
}

/* Sleeps until the loop has work, in a way that lets a thread take it meanwhile (invariant 7), and
 * returns true once the runner has it. Returns false at once if no thread would take it. */
static bool sleep_while_idle(struct net_loop *loop)
{
    struct loan *loan = &loop->loan;
    const uint64_t due_ns = get_due_ns(loop, UINT64_MAX);
    pthread_mutex_lock(&loop->lock);
    const bool is_idle = loan->is_runner_idle = loan->idle_fd >= 0 && due_ns &&
                                                !loan->is_requested && !loan->waiter_count &&
                                                loop->now_ns >= loan->shared_until_ns;
    pthread_mutex_unlock(&loop->lock);
    if (!is_idle)
        return false;

    (void)wait_for_events(loan->idle_fd, &(struct epoll_event){0}, 1, due_ns);

    pthread_mutex_lock(&loop->lock);
    loan->is_runner_idle = false;
    if (loan->holder != HOLDER_RUNNER) {
        set_muted(loop, false);
        wait_for_return(loop);
    }
    pthread_mutex_unlock(&loop->lock);
    return true;
}

/* Records that the calling thread has become the runner, or that it no longer is. */
static void set_runner(struct net_loop *loop, bool has_runner)
{
    struct loan *loan = &loop->loan;
    pthread_mutex_lock(&loop->lock);
    loan->has_runner = has_runner;
    loan->runner = pthread_self();
    loan->is_requested = loan->is_recalled = false;
    pthread_cond_broadcast(&loan->changed);
    pthread_mutex_unlock(&loop->lock);
}

int net_loop_run(struct net_loop *loop, struct base_err *err)
{
    int rc = BASE_OK;
    set_runner(loop, true);
    while (rc == BASE_OK && !atomic_load(&loop->stop)) {
        const bool has_slept =
            loop->loan.is_allowed && (lend_if_requested(loop) || sleep_while_idle(loop));
        rc = iterate(loop, has_slept ? 0 : UINT64_MAX, err);
    }
    if (rc == BASE_OK) {
        run_tasks(loop); /* tasks posted before the stop */
        run_hooks(loop);
        atomic_store(&loop->stop, false);
    }
    set_runner(loop, false);
    return rc;
}

/* Waiting threads. */

void net_loop_allow_loans(struct net_loop *loop)
{
    struct loan *loan = &loop->loan;
    struct epoll_event events = {.events = EPOLLIN}, alarm = {.events = EPOLLIN | EPOLLET};
    loan->is_allowed = true;

    /* Without these descriptors, a thread gets the loop only from a runner that is awake. */
    loan->idle_fd = epoll_create1(EPOLL_CLOEXEC);
    loan->alarm_fd = timerfd_create(CLOCK_MONOTONIC, TFD_CLOEXEC);
    if (epoll_ctl(loan->idle_fd, EPOLL_CTL_ADD, loop->epoll_fd, &events) != 0 ||
        epoll_ctl(loan->idle_fd, EPOLL_CTL_ADD, loan->alarm_fd, &alarm) != 0)
        close_idle_set(loan);
}

void net_loop_defer_hooks(struct net_loop *loop)
{
    pthread_mutex_lock(&loop->lock);
    loop->defers_hooks = loop->loan.holder == HOLDER_BORROWER;
    pthread_mutex_unlock(&loop->lock);
}

bool net_loop_is_current(struct net_loop *loop)
{
    const struct loan *loan = &loop->loan;
    pthread_mutex_lock(&loop->lock);
    const bool is_current =
        loan->has_runner && loan->holder != HOLDER_NOBODY &&
        pthread_equal(pthread_self(),
                      loan->holder == HOLDER_RUNNER ? loan->runner : loan->borrower);
    pthread_mutex_unlock(&loop->lock);
    return is_current;
}

/* Returns true if the calling thread has borrowed the loop. Taking it from the runner costs as much
 * as a loan saves, so a thread does that only if it has just waited before. */
static bool borrow(struct net_loop *loop, uint64_t now_ns)
{
    BASE_ASSERT_LOCKED(&loop->lock);

    struct loan *loan = &loop->loan;

    if (loan->waiter_count > 1)
        loan->shared_until_ns = now_ns + SHARED_NS;
    if (now_ns < loan->shared_until_ns)
        recall(loan);

    if (now_ns < loan->shared_until_ns || loan->is_recalled || !loan->has_runner ||
        (loan->holder == HOLDER_RUNNER && now_ns > loan->last_wait_ns + LOAN_NS))
        return false;

    loan->borrower = pthread_self();
    if (loan->holder == HOLDER_NOBODY) {
        loan->holder = HOLDER_BORROWER;
        if (loan->is_runner_idle)
            set_alarm(loan, UINT64_MAX);
        return true;
    }

    loan->is_requested = true;
    wake(loop);
    while (loan->is_requested)
        pthread_cond_wait(&loan->changed, &loop->lock);
    return loan->holder == HOLDER_BORROWER;
}

/* Ends a loan. A runner that has slept through it gets the loop back at once, with an alarm for the
 * work that the borrower has left. */
static void give_back(struct net_loop *loop)
{
    BASE_ASSERT_LOCKED(&loop->lock);

    struct loan *loan = &loop->loan;
    loan->holder = loan->is_runner_idle ? HOLDER_RUNNER : HOLDER_NOBODY;
    loan->return_count++;

    if (loan->is_runner_idle) {
        const uint64_t due_ns = get_due_ns(loop, UINT64_MAX);
        set_muted(loop, false);
        set_alarm(loan, loan->is_recalled ? 1 : due_ns ? due_ns : loop->now_ns + LOAN_NS);
        loan->is_recalled = false;
    } else if (loan->is_recalled || loan->is_runner_asleep) {
        pthread_cond_broadcast(&loan->changed);
    }
    loan->is_runner_asleep = false;
}

/* Runs the borrowed loop until `done` is posted, `until_ns` passes or the loop is recalled, and
 * then gives it up. Returns true if it has decremented `done`. It releases the lock meanwhile. */
static bool run_borrowed(struct net_loop *loop, sem_t *done, uint64_t until_ns)
{
    BASE_ASSERT_LOCKED(&loop->lock);

    struct loan *loan = &loop->loan;
    bool is_done, is_late;

    /* The borrower's request is sent before the first poll, which can then wait for its reply. */
    pthread_mutex_unlock(&loop->lock);
    loop->now_ns = mono_now();
    run_timers(loop);
    run_tasks(loop);
    run_hooks(loop);
    pthread_mutex_lock(&loop->lock);

    do {
        /* A task may have been posted between two loans, with no wake-up. `done` may have been
         * posted already. */
        int posted = 0;
        sem_getvalue(done, &posted);
        const bool may_sleep = !loop->tasks && posted <= 0 && !loan->is_recalled;
        pthread_mutex_unlock(&loop->lock);
        const int rc = iterate(loop, may_sleep ? until_ns : 0, NULL);
        is_done = sem_trywait(done) == 0;
        is_late = loop->now_ns >= until_ns;
        pthread_mutex_lock(&loop->lock);
        loan->is_recalled |= rc != BASE_OK || atomic_load(&loop->stop);
    } while (!is_done && !is_late && !loan->is_recalled);

    give_back(loop);
    return is_done;
}

/* Sleeps until `done` is posted, or returns false at the monotonic time `until_ns`. */
static bool sleep_until(sem_t *done, uint64_t until_ns)
{
    for (;;) {
        const uint64_t now_ns = mono_now();
        struct timespec wall;
        if (now_ns >= until_ns)
            return sem_trywait(done) == 0;
        if (until_ns != UINT64_MAX) {
            clock_gettime(CLOCK_REALTIME, &wall);
            wall = to_timespec((uint64_t)wall.tv_sec * 1000000000u + (uint64_t)wall.tv_nsec +
                               (until_ns - now_ns));
        }
        if ((until_ns == UINT64_MAX ? sem_wait(done) : sem_timedwait(done, &wall)) == 0)
            return true;
        BASE_ASSERT(errno == EINTR || errno == ETIMEDOUT);
    }
}

bool net_loop_await(struct net_loop *loop, sem_t *done, uint64_t timeout_ns)
{
    struct loan *loan = &loop->loan;

    if (sem_trywait(done) == 0)
        return true;

    const uint64_t now_ns = mono_now(),
                   until_ns = timeout_ns == UINT64_MAX ? UINT64_MAX : now_ns + timeout_ns;
    if (!loan->is_allowed)
        return sleep_until(done, until_ns);

    pthread_mutex_lock(&loop->lock);
    loan->waiter_count++;
    bool is_done = borrow(loop, now_ns) && run_borrowed(loop, done, until_ns);
    if (!is_done) {
        pthread_mutex_unlock(&loop->lock);
        is_done = sleep_until(done, until_ns);
        pthread_mutex_lock(&loop->lock);
    }

    loan->waiter_count--;
    loan->last_wait_ns = mono_now();
    pthread_mutex_unlock(&loop->lock);
    return is_done;
}
