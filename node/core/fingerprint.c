/* Fingerprints of data directories (fingerprint.h). */
#include "node/core/fingerprint.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>

#include "base/checksum.h"
#include "base/fs.h"
#include "node/client.h"
#include "node/os/os.h"

#define PATHS_SIZE_MAX (32u << 10)
/* A file's times advance with the kernel's tick, or on some file systems in whole seconds. */
#define TICK_US 20000
#define COARSE_TICK_US 2000000

/* Adds the status of `path` to *digest, and stores it in *st. A missing file has a zeroed one. */
static bool add_status(const char *path, struct stat *st, uint64_t *digest)
{
    *st = (struct stat){0};
    if (lstat(path, st) != 0 && errno != ENOENT)
        return false;

    const int64_t status[] = {(int64_t)st->st_ino, st->st_size, st->st_ctim.tv_sec,
                              st->st_ctim.tv_nsec};
    *digest = base_checksum_seeded(status, sizeof status, *digest);
    return true;
}

struct walk {
    struct base_buf *paths;
    char dir[NODE_PATH_LEN_MAX]; /* whose entries are being added */
};

static int add_path(void *arg, const char *name)
{
    struct walk *walk = arg;
    base_buf_addf(walk->paths, "%s/%s%c", walk->dir, name, 0);
    return walk->paths->failure;
}

bool nodei_fingerprint_take(const char *dir, struct nodei_fingerprint *out)
{
    static const char *const roots[] = {"ringlet.yaml", "catalog",     "store",
                                        "data",         "checkpoints", "cdc_raw"};
    const int64_t now_us = node_wall_us();
    struct walk walk = {.paths = &out->paths};
    struct stat st;

    out->digest = 0;
    base_buf_init(&out->paths, PATHS_SIZE_MAX);
    snprintf(walk.dir, sizeof walk.dir, "%s", dir);
    for (size_t i = 0; i < BASE_COUNT(roots); i++)
        (void)add_path(&walk, roots[i]);

    /* The list is also the queue of the walk. A directory's status covers its names. */
    for (size_t at = 0; !out->paths.failure && at < out->paths.len; at += strlen(walk.dir) + 1) {
        if (snprintf(walk.dir, sizeof walk.dir, "%s", out->paths.data + at) >= NODE_PATH_LEN_MAX ||
            !add_status(walk.dir, &st, &out->digest))
            return false;

        const int64_t changed_us = st.st_ctim.tv_sec * INT64_C(1000000) + st.st_ctim.tv_nsec / 1000;
        if (now_us - changed_us < (st.st_ctim.tv_nsec ? TICK_US : COARSE_TICK_US))
            return false;
        if (S_ISDIR(st.st_mode) && base_fs_list(node_posix_fs(), walk.dir, add_path, &walk, NULL))
            return false;
    }
    return !out->paths.failure;
}

bool nodei_fingerprint_matches(const struct nodei_fingerprint *fingerprint)
{
    const char *path = (const char *)fingerprint->paths.data, *end = path + fingerprint->paths.len;
    uint64_t digest = 0;
    struct stat st;

    while (path < end && add_status(path, &st, &digest))
        path += strlen(path) + 1;
    return path == end && digest == fingerprint->digest;
}
