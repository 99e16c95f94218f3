/* Tests that the real file system port passes on a failed writeback. Linux reports it only to the
 * first call that waits for the data, so a store that missed it would trust a damaged file. */
#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <unistd.h>

#include "base/err.h"
#include "base/fs.h"
#include "node/os/os.h"
#include "tests/lib/ck.h"

enum { PIECE_SIZE = 1 << 20, PIECE_COUNT = 16 };

static struct base_err err;
static struct base_file *file;
static int next_wait_errno;

/* Replaces the C library's function. */
int sync_file_range(int fd, off64_t offset, off64_t count, unsigned flags)
{
    (void)fd, (void)offset, (void)count;
    if (!next_wait_errno || !(flags & (SYNC_FILE_RANGE_WAIT_BEFORE | SYNC_FILE_RANGE_WAIT_AFTER)))
        return 0;

    errno = next_wait_errno;
    next_wait_errno = 0;
    return -1;
}

static void open_file(void)
{
    char path[] = "/tmp/ringlet-writeback-XXXXXX";
    ck_assert_int_eq(close(mkstemp(path)), 0);
    ck_ok(base_fs_open(node_posix_fs(), path, BASE_OPEN_WRITE | BASE_OPEN_STREAM, &file, &err),
          err);
    ck_assert_int_eq(unlink(path), 0);
}

static void close_file(void)
{
    base_file_close(file);
}

/* Returns the number of writes that failed. */
static int write_pieces(void)
{
    static const uint8_t piece[PIECE_SIZE];
    int failures = 0;
    for (uint64_t i = 0; i < PIECE_COUNT; i++)
        failures += base_file_write(file, i * PIECE_SIZE, piece, PIECE_SIZE, &err) != BASE_OK;
    return failures;
}

TEST_GROUP(.setup = open_file, .teardown = close_file);

TEST(a_failed_writeback_fails_its_write_and_every_later_sync)
{
    next_wait_errno = EIO;
    ck_assert_int_eq(write_pieces(), 1);
    ck_fails(base_file_sync(file, &err), BASE_E_IO, err);
    ck_fails(base_file_sync(file, &err), BASE_E_IO, err);
}

TEST(a_failed_writeback_fails_a_preallocation)
{
    next_wait_errno = ENOSPC;
    ck_fails(base_file_preallocate(file, PIECE_SIZE, &err), BASE_E_NOSPACE, err);
    ck_fails(base_file_sync(file, &err), BASE_E_NOSPACE, err);
}

TEST(a_system_without_early_writeback_still_writes)
{
    next_wait_errno = ENOSYS;
    ck_assert_int_eq(write_pieces(), 0);
    ck_ok(base_file_sync(file, &err), err);
}
