/* In-memory implementation of the file system port (base/fs.h), with fault injection.
 * tests/sim/README.md describes the fault model. Absolute and relative paths start at the same
 * root.
 *
 * One seed determines all random choices, such as which sectors survive and the order of a listing.
 * Several threads may use the file system, but scheduling then decides which operation is the
 * k-th. */
#ifndef TESTS_SIM_FS_H
#define TESTS_SIM_FS_H

#include <pthread.h>

#include "base/bytes.h"
#include "base/fs.h"
#include "tests/lib/rng.h"
#include "tests/lib/trace.h"

struct sim_clock;
struct trace;

enum sim_fs_op {
    SIM_FS_OPEN = 1 << 0, /* opening an existing file */
    SIM_FS_CREATE = 1 << 1,
    SIM_FS_READ = 1 << 2,
    SIM_FS_WRITE = 1 << 3,
    SIM_FS_SYNC = 1 << 4,
    SIM_FS_SIZE = 1 << 5,
    SIM_FS_TRUNCATE = 1 << 6,
    SIM_FS_PREALLOCATE = 1 << 7,
    SIM_FS_REMOVE = 1 << 8,
    SIM_FS_RENAME = 1 << 9,
    SIM_FS_LINK = 1 << 10,
    SIM_FS_MKDIR = 1 << 11,
    SIM_FS_RMDIR = 1 << 12,
    SIM_FS_LIST = 1 << 13,
    SIM_FS_SYNC_DIR = 1 << 14,
    /* The kernel's writeback after a write that succeeds. Its failure discards unsynced sectors,
     * and is reported once, by the file's next sync through any handle. It is not in SIM_FS_ANY. */
    SIM_FS_WRITEBACK = 1 << 15,
};
/* The operations that may modify the disk, and so the points at which to cut power. */
#define SIM_FS_CHANGING                                                                            \
    (SIM_FS_CREATE | SIM_FS_WRITE | SIM_FS_SYNC | SIM_FS_TRUNCATE | SIM_FS_PREALLOCATE |           \
     SIM_FS_REMOVE | SIM_FS_RENAME | SIM_FS_LINK | SIM_FS_MKDIR | SIM_FS_RMDIR | SIM_FS_SYNC_DIR)
#define SIM_FS_ANY 0x7fffu

struct sim_fs;

struct sim_fs *sim_fs_new(uint64_t seed);
/* Frees the file system. All files must be closed. */
void sim_fs_free(struct sim_fs *fs);
struct base_fs *sim_fs_port(struct sim_fs *fs);
void sim_fs_set_trace(struct sim_fs *fs, struct trace *trace);
/* Returns a copy of the current contents, fully synced and with no faults set. */
struct sim_fs *sim_fs_clone(struct sim_fs *fs, uint64_t seed);

/* Fault injection. */

/* Makes `times` operations of the kinds in `ops` fail with `code` (BASE_E_IO or BASE_E_NOSPACE),
 * starting with the k-th from now (0 is the next). A failed write may be partial. After a failed
 * sync, the state of the file's unsynced bytes is unknown. Up to 8 faults may be set at a time. */
void sim_fs_fail(struct sim_fs *fs, unsigned ops, uint64_t k, uint64_t times, int code);
/* Cuts power at the k-th operation of the kinds in `ops`. That operation fails and may have a
 * partial effect. All later operations fail. */
void sim_fs_cut_power(struct sim_fs *fs, unsigned ops, uint64_t k);
/* Makes each later read advance `clock` by `delay_ns`. */
void sim_fs_delay_reads(struct sim_fs *fs, struct sim_clock *clock, uint64_t delay_ns);
/* Removes all faults. Returns the number of operations that they hit since they were set. */
uint64_t sim_fs_clear_faults(struct sim_fs *fs);
/* Returns whether a writeback has failed, and no sync has reported that. */
bool sim_fs_has_unreported_error(struct sim_fs *fs);
/* Sets the disk's capacity (UINT64_MAX means unlimited). Files occupy whole sectors. */
void sim_fs_set_capacity(struct sim_fs *fs, uint64_t bytes);
uint64_t sim_fs_used_bytes(struct sim_fs *fs);

/* Simulates killing the process. Operations on open files fail from now on, but the page cache is
 * preserved. */
void sim_fs_kill(struct sim_fs *fs);
/* Cuts power now, unless it is already off. */
void sim_fs_power_off(struct sim_fs *fs);
bool sim_fs_is_off(struct sim_fs *fs);
/* Simulates a reboot after a power loss: discards a random part of the unsynced state and removes
 * all faults. Files that were open become unusable, but must still be closed. */
void sim_fs_crash(struct sim_fs *fs);

/* Flips one bit of a file. Returns false if the file or the offset does not exist. */
BASE_MUST bool sim_fs_flip(struct sim_fs *fs, const char *path, uint64_t offset, unsigned bit);

/* Inspection. */

/* Returns the number of operations of the kinds in `ops` so far, including failed ones. */
uint64_t sim_fs_count(struct sim_fs *fs, unsigned ops);
size_t sim_fs_open_files(struct sim_fs *fs);
/* Calls `each` for every file in path order. Paths have the form "a/b.c". */
void sim_fs_walk(struct sim_fs *fs, void (*each)(void *ctx, const char *path, uint64_t size),
                 void *ctx);
/* Returns a file's contents, valid until the file changes. `data` is NULL if there is no such
 * file. */
struct base_slice sim_fs_bytes(struct sim_fs *fs, const char *path);

#endif
