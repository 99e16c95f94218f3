/* Locks on a repository, made of empty objects (docs/formats/backup.md). They are empty so that a
 * full destination can still be pruned. */
#include <errno.h>
#include <inttypes.h>
#include <signal.h>
#include <stdio.h>
#include <time.h>
#include <unistd.h>

#include "base/checksum.h"
#include "base/clock.h"
#include "features/backup/repository/backup_private.h"
#include "node/os/host.h"
#include "node/os/latch.h"

/* Other processes remove a lock that has not been written for LEASE_S. Its holder writes it every
 * RENEW_S, and stops relying on it after TRUSTED_S without success. */
enum { LEASE_S = 600, TRUSTED_S = LEASE_S / 2, RENEW_S = 60 };

static const char *const kind_names[] = {
    [BACKUP_LOCK_CREATE] = "create", [BACKUP_LOCK_READ] = "read", [BACKUP_LOCK_PRUNE] = "prune"};

/* A lease, which the thread `renewer` extends until the lock is released. Once that thread runs, it
 * alone writes `renewed_s`, and the members above that are constant. */
struct backup_lock {
    struct backup_objects *store;
    enum backup_lock_kind kind;
    uint64_t machine;
    char key[96];
    int64_t acquired_s;        /* by the store's clock */
    _Atomic int64_t renewed_s; /* when the last successful write began, by read_clock_s() */
    pthread_t renewer;
    struct node_latch released;
};

/* Reads a monotonic clock that also runs while the machine is suspended. */
static int64_t read_clock_s(void)
{
    struct timespec now;
    clock_gettime(CLOCK_BOOTTIME, &now);
    return now.tv_sec;
}

/* Returns a number that two processes share only if a process ID means the same to both. */
static uint64_t identify_machine(void)
{
    char boot_id[NODE_BOOT_ID_SIZE];
    struct stat st;
    if (!node_read_boot_id(boot_id) || stat("/proc/self/ns/pid", &st) != 0)
        return base_random_u64(node_real_random());
    return base_checksum_seeded(boot_id, strlen(boot_id), st.st_ino);
}

static int write_lock(struct backup_lock *lock, struct base_err *err)
{
    const int64_t now_s = read_clock_s();
    int rc = backup_objects_put_bytes(lock->store, lock->key, BASE_SLICE_LIT(""), err);
    if (rc == BASE_E_NOTFOUND) /* a prune has removed the partial object */
        rc = backup_objects_put_bytes(lock->store, lock->key, BASE_SLICE_LIT(""), err);
    if (rc == BASE_OK && backupi_lock_check(lock, NULL) == BASE_OK)
        lock->renewed_s = now_s;
    return rc;
}

int backupi_lock_check(struct backup_lock *lock, struct base_err *err)
{
    if (read_clock_s() - lock->renewed_s <= TRUSTED_S)
        return BASE_OK;
    return base_err_set(err, BASE_E_TIMEOUT,
                        "the lock on the destination could not be renewed for %d minutes; repeat "
                        "the command",
                        TRUSTED_S / 60);
}

int64_t backupi_lock_get_time_s(const struct backup_lock *lock)
{
    return lock->acquired_s;
}

static void *renew_lock(void *ctx)
{
    struct backup_lock *lock = ctx;
    while (!node_latch_wait(&lock->released, RENEW_S * UINT64_C(1000000000)))
        (void)write_lock(lock, NULL); /* backupi_lock_check() reports lasting failures */
    return NULL;
}

/* Returns BUSY if `other` conflicts with the lock, and removes it if it is no longer live. */
static int check_other_lock(const struct backup_lock *lock, const struct backup_object_info *other,
                            int64_t store_now_s, struct base_err *err)
{
    char kind[8], machine[17], pid_text[10];
    if (sscanf(other->key, BACKUPI_LOCKS_PREFIX "%7[a-z].%16[0-9a-f].%9[0-9]", kind, machine,
               pid_text) != 3)
        return BASE_OK; /* not a lock */

    /* A lock is stale if its lease has expired, or if its process on this machine has exited. */
    const pid_t pid = (pid_t)strtol(pid_text, NULL, 10);
    const bool is_local = strtoull(machine, NULL, 16) == lock->machine;
    if (other->modified_s < store_now_s - LEASE_S ||
        (is_local && kill(pid, 0) != 0 && errno == ESRCH)) {
        (void)lock->store->ops->remove(lock->store, other->key, NULL);
        return BASE_OK;
    }

    /* Creating and reading backups conflict only with pruning. */
    const bool is_read = strcmp(kind, kind_names[BACKUP_LOCK_READ]) == 0;
    if (lock->kind != BACKUP_LOCK_PRUNE &&
        (is_read || strcmp(kind, kind_names[BACKUP_LOCK_CREATE]) == 0))
        return BASE_OK;

    const char *command = is_read ? "verify` or `ringlet restore" : kind;
    if (is_local)
        return base_err_set(err, BASE_E_BUSY,
                            "the destination is in use by `ringlet backup %s` (process %d)",
                            command, (int)pid);
    return base_err_set(err, BASE_E_BUSY,
                        "the destination is in use by `ringlet backup %s` on another machine; if "
                        "that was killed, its lock %s expires within %d minutes",
                        command, other->key, LEASE_S / 60);
}

static int check_other_locks(struct backup_lock *lock, struct base_err *err)
{
    struct backupi_listing locks;
    int rc = backupi_listing_read(&locks, lock->store, BACKUPI_LOCKS_PREFIX, err);
    const struct backup_object_info *own = backupi_listing_find(&locks, lock->key);
    if (rc == BASE_OK && !own)
        rc = base_err_set(err, BASE_E_IO,
                          "the destination does not list the new object %s; backups require "
                          "consistent listings",
                          lock->key);
    for (size_t i = 0; own && rc == BASE_OK && i < locks.count; i++)
        if (&locks.objects[i] != own)
            rc = check_other_lock(lock, &locks.objects[i], own->modified_s, err);
    lock->acquired_s = own ? own->modified_s : 0;
    backupi_listing_fini(&locks);
    return rc;
}

static void free_lock(struct backup_lock *lock)
{
    (void)lock->store->ops->remove(lock->store, lock->key, NULL); /* otherwise it expires */
    node_latch_fini(&lock->released);
    free(lock);
}

int backup_lock_acquire(struct backup_objects *store, enum backup_lock_kind kind,
                        struct backup_lock **out, struct base_err *err)
{
    struct backup_lock *lock = calloc(1, sizeof *lock);
    *out = NULL;
    if (!lock)
        return base_err_no_memory(err, "lock the destination");

    lock->store = store;
    lock->kind = kind;
    lock->machine = identify_machine();
    lock->renewed_s = read_clock_s();
    snprintf(lock->key, sizeof lock->key, BACKUPI_LOCKS_PREFIX "%s.%016" PRIx64 ".%d.%016" PRIx64,
             kind_names[kind], lock->machine, (int)getpid(), base_random_u64(node_real_random()));
    node_latch_init(&lock->released, 1);

    /* The lock is written before the others are checked, so that of two conflicting processes at
     * least one sees the other. */
    int rc = write_lock(lock, err);
    if (rc == BASE_OK)
        rc = check_other_locks(lock, err);
    if (rc == BASE_OK)
        rc = node_thread_start(&lock->renewer, "ringlet-backup", BACKUPI_STACK_SIZE, renew_lock,
                               lock, err);

    if (rc == BASE_OK)
        *out = lock;
    else
        free_lock(lock);
    return rc;
}

void backup_lock_release(struct backup_lock *lock)
{
    if (!lock)
        return;
    node_latch_count_down(&lock->released, 1);
    pthread_join(lock->renewer, NULL);
    free_lock(lock);
}

/* Threads. */

void backupi_run_workers(const char *name, void *(*run)(void *ctx), void *ctx)
{
    pthread_t threads[BACKUP_WORKERS - 1];
    size_t count = 0;
    while (count < BASE_COUNT(threads) &&
           node_thread_start(&threads[count], name, BACKUPI_STACK_SIZE, run, ctx, NULL) == BASE_OK)
        count++;

    run(ctx);
    while (count > 0)
        pthread_join(threads[--count], NULL);
}
