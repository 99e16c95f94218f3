/* The assertions of base/assert_locked.h abort if a lock is free, and leave a held lock as it is.
 * Without this, they could accept every caller, or take down a correct one after fork(). */
#include <signal.h>
#include <sys/resource.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/assert_locked.h"
#include "tests/lib/ck.h"

static pthread_mutex_t mutex = PTHREAD_MUTEX_INITIALIZER;
static pthread_rwlock_t rwlock = PTHREAD_RWLOCK_INITIALIZER;

static void assert_mutex(void)
{
    BASE_ASSERT_LOCKED(&mutex);
}

static void assert_read(void)
{
    BASE_ASSERT_READ_LOCKED(&rwlock);
}

static void assert_write(void)
{
    BASE_ASSERT_WRITE_LOCKED(&rwlock);
}

/* Runs the assertion in a child process, and returns whether it aborts. */
static bool aborts(void (*assertion)(void))
{
    const pid_t child = fork();
    ck_assert_int_ge(child, 0);
    if (child == 0) {
        setrlimit(RLIMIT_CORE, &(struct rlimit){0});
        signal(SIGABRT, SIG_DFL);
        assertion();
        _exit(0);
    }

    int status;
    ck_assert_int_eq(waitpid(child, &status, 0), child);
    ck_assert(status == 0 || (WIFSIGNALED(status) && WTERMSIG(status) == SIGABRT));
    return status != 0;
}

TEST(free_locks_abort)
{
    ck_assert(aborts(assert_mutex));
    ck_assert(aborts(assert_read));
    ck_assert(aborts(assert_write));
}

TEST(a_held_mutex_passes_and_stays_held)
{
    pthread_mutex_lock(&mutex);
    assert_mutex();
    ck_assert(!aborts(assert_mutex));
    pthread_mutex_unlock(&mutex);
}

TEST(a_shared_lock_is_not_exclusive)
{
    pthread_rwlock_rdlock(&rwlock);
    assert_read();
    ck_assert(!aborts(assert_read));
    ck_assert(aborts(assert_write));
    pthread_rwlock_unlock(&rwlock);
}

TEST(an_exclusive_lock_passes_both_assertions)
{
    pthread_rwlock_wrlock(&rwlock);
    assert_read();
    assert_write();
    ck_assert(!aborts(assert_write));
    pthread_rwlock_unlock(&rwlock);
}

/* An assertion may accept either of two locks, so the test of a free one must release it. */
TEST(a_free_lock_stays_free)
{
    for (int i = 0; i < 2; i++) {
        ck_assert(!base_mutex_is_locked(&mutex));
        ck_assert(!base_rwlock_is_locked(&rwlock));
        ck_assert(!base_rwlock_is_write_locked(&rwlock));
    }
}
