/* Tests the data directory lock. Without the lock, two processes could write to one commit log. */
#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <sys/wait.h>
#include <unistd.h>

#include "node/core/core.h"
#include "node/os/os.h"
#include "tests/lib/ck.h"

static char dir[64], lock_path[80];
static struct base_err err;

static void setup(void)
{
    snprintf(dir, sizeof dir, "/tmp/ringlet-lock-XXXXXX");
    ck_assert_ptr_nonnull(mkdtemp(dir));
    snprintf(lock_path, sizeof lock_path, "%s/LOCK", dir);
}

static void teardown(void)
{
    unlink(lock_path);
    rmdir(dir);
}

TEST_GROUP(.setup = setup, .teardown = teardown, .timeout_s = 60);

TEST(busy_error_names_the_owner)
{
    int fd, second;
    char text[64];
    ck_assert_int_eq(nodei_dirlock_acquire(dir, false, &fd, &err), 0);
    /* Unlike with process-owned locks, a second descriptor in the same process is a different
     * owner. */
    ck_assert_int_eq(nodei_dirlock_acquire(dir, false, &second, &err), BASE_E_BUSY);
    ck_assert_int_eq(second, -1);
    pid_t child = fork();
    if (child == 0) {
        struct base_err e = {0};
        int rc = nodei_dirlock_acquire(dir, false, &second, &e);
        snprintf(text, sizeof text, "process %ld", (long)getppid());
        _exit(rc == BASE_E_BUSY && strstr(e.text, text) && strstr(e.text, dir) ? 0 : 1);
    }
    int status;
    waitpid(child, &status, 0);
    ck_assert_int_eq(status, 0);
    /* Closing another descriptor of the file must not release the lock, as it would a process-owned
     * lock. */
    int other = open(lock_path, O_RDONLY);
    close(other);
    ck_assert_int_eq(nodei_dirlock_acquire(dir, false, &second, &err), BASE_E_BUSY);
    nodei_dirlock_release(fd);
    ck_assert_int_eq(nodei_dirlock_acquire(dir, false, &fd, &err), 0);
    nodei_dirlock_release(fd);
}

/* If locks do not reach every kernel that can see the files, an owner on another kernel is detected
 * by its heartbeat counter. */
TEST(remote_owner_is_detected_by_heartbeat)
{
    int fd;
    FILE *f = fopen(lock_path, "w");
    fputs("77\nanother-kernel\n5\n", f);
    fclose(f);
    pid_t child = fork();
    if (child == 0) {
        /* Like a real owner, the child overwrites the file without truncating it first. An empty
         * file would mean that the owner has exited. */
        for (int i = 6;; i++) {
            usleep(300000);
            f = fopen(lock_path, "r+");
            fprintf(f, "77\nanother-kernel\n%d\n", i);
            fclose(f);
        }
    }
    ck_assert_int_eq(nodei_dirlock_acquire(dir, true, &fd, &err), BASE_E_CONFIG);
    ck_assert_ptr_nonnull(strstr(err.text, "process 77 on another machine"));
    kill(child, SIGKILL);
    waitpid(child, NULL, 0);
    /* the heartbeat has stopped */
    ck_assert_int_eq(nodei_dirlock_acquire(dir, true, &fd, &err), 0);
    ck_assert(nodei_dirlock_heartbeat(fd));
    f = fopen(lock_path, "r+");
    fputs("78\nanother-kernel\n1\n", f);
    fclose(f);
    ck_assert(!nodei_dirlock_heartbeat(fd));
    nodei_dirlock_release(fd);
}

/* After a reboot, the file names the old kernel until the new owner, which already holds the lock,
 * has rewritten it. A process that arrives in between must get an error on which it retries. */
TEST(text_from_before_a_reboot_means_busy)
{
    int fd, second;
    ck_assert_int_eq(nodei_dirlock_acquire(dir, false, &fd, &err), 0);
    FILE *f = fopen(lock_path, "w");
    fputs("77\nearlier-boot\n0\n", f);
    fclose(f);
    ck_assert_int_eq(nodei_dirlock_acquire(dir, false, &second, &err), BASE_E_BUSY);
    nodei_dirlock_release(fd);
}

TEST(a_stale_text_is_harmless)
{
    FILE *f = fopen(lock_path, "w");
    fputs("1\nand something else that is longer than any process id", f);
    fclose(f);
    int fd;
    ck_assert_int_eq(nodei_dirlock_acquire(dir, false, &fd, &err), 0);
    char text[32] = "", own[32];
    ck_assert_int_gt(pread(fd, text, sizeof text - 1, 0), 0);
    snprintf(own, sizeof own, "%ld\n", (long)getpid());
    text[strlen(own)] = 0;
    ck_assert_str_eq(text, own);
    nodei_dirlock_release(fd);
}

TEST(the_lock_ends_with_the_process)
{
    int pipe_fd[2], fd;
    ck_assert_int_eq(pipe(pipe_fd), 0);
    pid_t child = fork();
    if (child == 0) {
        int rc = nodei_dirlock_acquire(dir, false, &fd, NULL);
        if (write(pipe_fd[1], rc == 0 ? "y" : "n", 1) == 1)
            pause();
        _exit(1);
    }
    char answer;
    ck_assert_int_eq(read(pipe_fd[0], &answer, 1), 1);
    ck_assert_int_eq(answer, 'y');
    ck_assert_int_eq(nodei_dirlock_acquire(dir, false, &fd, &err), BASE_E_BUSY);
    kill(child, SIGKILL);
    waitpid(child, NULL, 0);
    ck_assert_int_eq(nodei_dirlock_acquire(dir, false, &fd, &err), 0);
    nodei_dirlock_release(fd);
    close(pipe_fd[0]);
    close(pipe_fd[1]);
}

TEST(copies_of_the_descriptor)
{
    int fd, second;
    ck_assert_int_eq(nodei_dirlock_acquire(dir, false, &fd, &err), 0);
    int copy = dup(fd); /* like the copy that a forked child inherits */
    close(dup(fd));
    ck_assert_int_eq(nodei_dirlock_acquire(dir, false, &second, &err), BASE_E_BUSY);
    nodei_dirlock_release(fd); /* although the copy is open */
    ck_assert_int_eq(nodei_dirlock_acquire(dir, false, &second, &err), 0);
    nodei_dirlock_release(second);
    close(copy);
}

TEST(links_are_not_followed)
{
    ck_assert_int_eq(symlink("/tmp/ringlet-lock-elsewhere", lock_path), 0);
    int fd;
    ck_assert_int_ne(nodei_dirlock_acquire(dir, false, &fd, &err), 0);
    ck_assert_int_ne(access("/tmp/ringlet-lock-elsewhere", F_OK), 0);
}
