/* Substitutes for link(2) (link_fallback.h). */
#include "node/os/link_fallback.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <sys/sendfile.h>
#include <sys/stat.h>
#include <unistd.h>

#include "node/os/os.h"

enum { COPY_STEP_BYTES = 64 << 20 };

bool node_lacks_hard_links(int errnum)
{
    return errnum == EPERM || errnum == EOPNOTSUPP || errnum == ENOSYS || errnum == EXDEV ||
           errnum == EMLINK;
}

int node_rename_new(int from_dir, const char *from, int to_dir, const char *to)
{
    if (renameat2(from_dir, from, to_dir, to, RENAME_NOREPLACE) == 0)
        return 0;
    if (errno != EINVAL) /* which means that the file system lacks the flag */
        return -1;
    if (fstatat(to_dir, to, &(struct stat){0}, AT_SYMLINK_NOFOLLOW) != 0)
        return renameat(from_dir, from, to_dir, to);
    errno = EEXIST;
    return -1;
}

int node_copy_new(int source, int dir, const char *name)
{
    char temporary[NODE_PATH_LEN_MAX];
    snprintf(temporary, sizeof temporary, "%s.partial", name);
    (void)unlinkat(dir, temporary, 0); /* left by a crash */
    const int fd = nodei_create_file(dir, temporary, O_EXCL);
    if (fd < 0)
        return -1;

    off_t offset = 0;
    ssize_t n;
    do
        n = sendfile(fd, source, &offset, COPY_STEP_BYTES);
    while (n > 0 || (n < 0 && errno == EINTR));

    const int result = n == 0 && fsync(fd) == 0 ? node_rename_new(dir, temporary, dir, name) : -1;
    const int errnum = errno;
    if (result != 0)
        (void)unlinkat(dir, temporary, 0);
    close(fd);
    errno = errnum;
    return result;
}
