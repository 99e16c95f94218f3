/* Assertions that a lock is held, like LevelDB's port::Mutex::AssertHeld(). They are enabled in
 * every build.
 *
 * POSIX cannot name the owner of a lock, so each assertion tries to take the lock and expects to
 * fail. It therefore proves only that SOME thread holds the lock. A caller that has forgotten the
 * lock passes while another thread holds it, and aborts at its first call without contention. A
 * caller that holds the lock always passes, also in a fork handler of the child.
 *
 * A mutex must not be recursive, because its owner could take it again. An assertion never blocks,
 * but costs a call and up to one atomic operation, so keep it out of loops over rows and cells.
 * tests/lint/locks checks that functions have the assertions that their comments imply. */
#ifndef BASE_ASSERT_LOCKED_H
#define BASE_ASSERT_LOCKED_H

#include <pthread.h>
#include <stdbool.h>
#include <stdint.h>

#include "base/assert.h"

/* Asserts that a thread holds the pthread_mutex_t at `mutex`. */
#define BASE_ASSERT_LOCKED(mutex) BASE_ASSERT(base_mutex_is_locked(mutex))
/* Asserts that a thread holds the pthread_rwlock_t at `lock`, shared or exclusively. */
#define BASE_ASSERT_READ_LOCKED(lock) BASE_ASSERT(base_rwlock_is_locked(lock))
/* Asserts that a thread holds the pthread_rwlock_t at `lock` exclusively. If the lock prefers
 * writers, the assertion also passes while a writer is waiting for it. */
#define BASE_ASSERT_WRITE_LOCKED(lock) BASE_ASSERT(base_rwlock_is_write_locked(lock))

/* Use these functions only in assertions. They take a free lock for a moment. They accept pointers
 * to const, so that a function can assert the lock of a structure that it only reads. */

static inline bool base_mutex_is_locked(const pthread_mutex_t *mutex)
{
    pthread_mutex_t *probed = (pthread_mutex_t *)(uintptr_t)mutex;
    if (pthread_mutex_trylock(probed) != 0)
        return true;
    pthread_mutex_unlock(probed);
    return false;
}

static inline bool base_rwlock_is_locked(const pthread_rwlock_t *lock)
{
    pthread_rwlock_t *probed = (pthread_rwlock_t *)(uintptr_t)lock;
    if (pthread_rwlock_trywrlock(probed) != 0)
        return true;
    pthread_rwlock_unlock(probed);
    return false;
}

static inline bool base_rwlock_is_write_locked(const pthread_rwlock_t *lock)
{
    pthread_rwlock_t *probed = (pthread_rwlock_t *)(uintptr_t)lock;
    if (pthread_rwlock_tryrdlock(probed) != 0)
        return true;
    pthread_rwlock_unlock(probed);
    return false;
}

#endif
