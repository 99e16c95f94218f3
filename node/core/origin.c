/* Notices that a member's directory is a copy of the one in which it last ran
 * (docs/design/membership.md#forgotten-votes).
 *
 * The file catalog/origin holds a hash of the birth times of itself and of the catalog, which no
 * copy keeps. Each start creates it again, so that it also reveals a copy that was written over the
 * existing files. A rename within the file system changes nothing. */
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <sys/stat.h>

#include "base/checksum.h"
#include "base/fs.h"
#include "base/log.h"
#include "base/scoped.h"
#include "node/core/core.h"
#include "replication/replication.h"

#define ORIGIN "origin"
#define NEW_ORIGIN "origin.new"
#define RUNNING " running\n"
#define STOPPED " stopped\n"
enum {
    HASH_LEN = 16,
    TEXT_LEN = HASH_LEN + sizeof RUNNING - 1,
    PATH_SIZE = NODE_PATH_LEN_MAX + 32
};

static const char *get_path(const struct node *node, const char *name, char path[PATH_SIZE])
{
    snprintf(path, PATH_SIZE, "%s/catalog/%s", node->dir, name);
    return path;
}

/* Prints the contents that the file `name` must have while the node runs. Inode numbers stand in
 * for birth times only if there are none, because some file systems renumber at each mount. */
static int print_origin(const struct node *node, const char *name, char text[TEXT_LEN + 1],
                        struct base_err *err)
{
    BASE_SCOPED(char, path, PATH_SIZE, err);
    const char *const names[] = {"data.mdb", name};
    uint64_t hash = 0;

    for (size_t i = 0; i < BASE_COUNT(names); i++) {
        struct statx st;
        if (statx(AT_FDCWD, get_path(node, names[i], path), AT_SYMLINK_NOFOLLOW,
                  STATX_INO | STATX_BTIME, &st) != 0)
            return base_err_errno(err, "stat", path);
        const uint64_t birth =
            st.stx_mask & STATX_BTIME
                ? (uint64_t)st.stx_btime.tv_sec * 1000000000 + st.stx_btime.tv_nsec
                : st.stx_ino;
        hash = base_checksum_seeded(&birth, sizeof birth, hash);
    }

    snprintf(text, TEXT_LEN + 1, "%016" PRIx64 RUNNING, hash);
    return BASE_OK;
}

/* Sets *out if the directory is a copy. One without the file counts as the original. */
static int read_origin(const struct node *node, enum repl_origin *out, struct base_err *err)
{
    BASE_SCOPED(char, path, PATH_SIZE, err);
    char stored[TEXT_LEN + 1] = "", expected[TEXT_LEN + 1];
    struct base_file *file;

    int rc = base_fs_open(node->fs, get_path(node, ORIGIN, path), BASE_OPEN_READ, &file, err);
    if (rc != BASE_OK)
        return nodei_allow_missing(rc, err);
    rc = base_file_read(file, 0, stored, TEXT_LEN, &(size_t){0}, err);
    base_file_close(file);
    BASE_TRY(rc);

    BASE_TRY(print_origin(node, ORIGIN, expected, err));
    if (memcmp(stored, expected, HASH_LEN) != 0)
        *out =
            strcmp(stored + HASH_LEN, STOPPED) == 0 ? REPL_COPY_OF_STOPPED : REPL_COPY_OF_RUNNING;
    return BASE_OK;
}

static int write_origin(const struct node *node, struct base_err *err)
{
    BASE_SCOPED(char, path, PATH_SIZE, err);
    BASE_SCOPED(char, new_path, PATH_SIZE, err);
    char text[TEXT_LEN + 1];
    struct base_file *file;
    BASE_TRY(base_fs_open(node->fs, get_path(node, NEW_ORIGIN, new_path),
                          BASE_OPEN_WRITE | BASE_OPEN_CREATE, &file, err));

    int rc = print_origin(node, NEW_ORIGIN, text, err);
    if (rc == BASE_OK)
        rc = base_file_write(file, 0, text, TEXT_LEN, err);
    if (rc == BASE_OK)
        rc = base_file_sync(file, err);
    base_file_close(file);
    BASE_TRY(rc);

    BASE_TRY(base_fs_rename(node->fs, new_path, get_path(node, ORIGIN, path), err));
    return base_fs_sync_dir(node->fs, get_path(node, "", path), err);
}

static int begin_run(struct node *node, enum repl_origin origin, struct base_err *err)
{
    BASE_AUTO_BUF(votes, SIZE_MAX / 2);
    BASE_TRY(nodei_allow_missing(cat_local_get(node->catalog, REPL_VOTES_KEY, &votes, err), err));
    BASE_TRY(
        base_err_explain(err, repl_votes_begin_run(&votes, origin, node->random), "vote counters"));

    /* The evidence of a copy must stay until the catalog has the verdict. */
    BASE_TRY(cat_local_put(node->catalog, REPL_VOTES_KEY, base_buf_view(&votes), err));
    return write_origin(node, err);
}

int nodei_origin_open(struct node *node, struct base_err *err)
{
    enum repl_origin origin = REPL_ORIGINAL;
    BASE_TRY(read_origin(node, &origin, err));
    if (origin != REPL_ORIGINAL)
        base_logf(node->log, BASE_LOG_INFO, "the data directory is a copy of a %s node",
                  origin == REPL_COPY_OF_STOPPED ? "stopped" : "running or crashed");

    /* A full disk must not prevent the start of the original. */
    const int rc = begin_run(node, origin, err);
    if (rc != BASE_E_NOSPACE || origin != REPL_ORIGINAL)
        return rc;
    base_err_clear(err);
    return BASE_OK;
}

int nodei_origin_close(struct node *node, struct base_err *err)
{
    BASE_SCOPED(char, path, PATH_SIZE, err);
    struct base_file *file;
    BASE_TRY(base_fs_open(node->fs, get_path(node, ORIGIN, path), BASE_OPEN_WRITE, &file, err));

    int rc = base_file_write(file, HASH_LEN, STOPPED, TEXT_LEN - HASH_LEN, err);
    if (rc == BASE_OK)
        rc = base_file_sync(file, err);
    base_file_close(file);
    return rc;
}
