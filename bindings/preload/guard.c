/* Keeps a program from copying a link in the belief that it is saving its database.
 *
 * A program that opens a link for reading gets a descriptor that cannot read. Every way to copy it
 * therefore fails, including those that this file does not know. Only read(), pread() and stdio
 * then serve the bytes of SQLite's header, with which programs merely recognize a file. */
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <stdarg.h>
#include <stdatomic.h>
#include <stdint.h>
#include <sys/stat.h>
#include <sys/syscall.h>

#include "vtab/pages/link.h"
#include "vtab/pages/wrapper.h"

#define EXPORT __attribute__((visibility("default")))

enum { HEADER_SIZE = 100 };

/* Sets `next` to the function that this one hides. musl has no names that end in 64. */
#define FIND_NEXT(name, plain)                                                                     \
    static __typeof__(name) *_Atomic found;                                                        \
    __typeof__(name) *next = atomic_load(&found);                                                  \
    if (!next && !(next = dlsym(RTLD_NEXT, #name)))                                                \
        next = dlsym(RTLD_NEXT, #plain);                                                           \
    if (!atomic_load(&found))                                                                      \
    atomic_store(&found, next)

/* Opens the file of `fd` again, without passing through this library. */
static int reopen(int fd, int flags)
{
    char path[32];
    snprintf(path, sizeof path, "/proc/self/fd/%d", fd);
    return (int)syscall(SYS_openat, AT_FDCWD, path, flags | O_CLOEXEC | O_NONBLOCK);
}

/* Returns true if the readable `fd` is a link. */
static bool load_header(int fd, char header[HEADER_SIZE + 1])
{
    header[HEADER_SIZE] = '\0';
    return syscall(SYS_pread64, fd, header, HEADER_SIZE, 0L) == HEADER_SIZE &&
           vtab_link_has_magic(header);
}

/* Returns a descriptor that cannot read. It is that of the link itself if possible, so that locks
 * keep working, and otherwise that of a file in memory with the same header and size. */
static int open_unreadable(int fd, const char *header)
{
    struct stat st;
    int result = reopen(fd, O_WRONLY);
    const int copy = result < 0 ? (int)syscall(SYS_memfd_create, "link", 0) : -1;
    if (copy >= 0 && syscall(SYS_fstat, fd, &st) == 0 && write(copy, header, HEADER_SIZE) > 0 &&
        ftruncate(copy, st.st_size) == 0)
        result = reopen(copy, O_WRONLY);

    if (copy >= 0)
        close(copy);
    return result;
}

/* Makes `fd` unreadable, and returns true, if the program has opened a link for reading. */
static bool guard(int fd, int directory, const char *path, int flags)
{
    char mark[PATH_MAX], header[HEADER_SIZE + 1];
    const int saved_errno = errno;
    const bool is_link = fd >= 0 &&
                         !(flags & (O_ACCMODE | O_PATH | O_DIRECTORY | VTAB_LINK_READS_ALL)) &&
                         !vtabi_is_opening_file && vtab_link_get_mark(path, mark) &&
                         faccessat(directory, mark, F_OK, 0) == 0 && load_header(fd, header);

    const int unreadable = is_link ? open_unreadable(fd, header) : -1;
    if (unreadable >= 0) {
        dup3(unreadable, fd, flags & O_CLOEXEC);
        close(unreadable);
    }
    errno = saved_errno;
    return unreadable >= 0;
}

/* Serves a read that has failed with EBADF. `offset` is negative for the descriptor's own. */
static ssize_t read_header(int fd, void *out, size_t len, off_t offset)
{
    char header[HEADER_SIZE + 1];
    const off_t at = offset < 0 ? lseek(fd, 0, SEEK_CUR) : offset;
    const int readable = at >= 0 ? reopen(fd, O_RDONLY) : -1;
    const bool is_link = readable >= 0 && load_header(readable, header);
    if (readable >= 0)
        close(readable);

    if (is_link && at == HEADER_SIZE)
        dprintf(STDERR_FILENO, "ringlet: a copy of a link would not have the database, so only its "
                               "header can be read; use `ringlet db export`\n");
    if (!is_link || at >= HEADER_SIZE) {
        errno = is_link ? EIO : EBADF;
        return -1;
    }

    len = len < (size_t)(HEADER_SIZE - at) ? len : (size_t)(HEADER_SIZE - at);
    memcpy(out, header + at, len);
    if (offset < 0)
        lseek(fd, (off_t)len, SEEK_CUR);
    return (ssize_t)len;
}

/* Streams. The C library reads these without calling read(), so they get methods. */

static ssize_t read_stream(void *file, char *out, size_t len)
{
    return read_header(fileno(file), out, len, -1);
}

static int seek_stream(void *file, off64_t *offset, int whence)
{
    return (*offset = lseek(fileno(file), *offset, whence)) < 0 ? -1 : 0;
}

static int close_stream(void *file)
{
    return fclose(file);
}

static FILE *guard_stream(FILE *file, const char *path, const char *mode)
{
    if (!file || mode[0] != 'r' || strchr(mode, '+') ||
        !guard(fileno(file), AT_FDCWD, path, strchr(mode, 'e') ? O_CLOEXEC : 0))
        return file;

    FILE *stream = fopencookie(
        file, "r", (cookie_io_functions_t){read_stream, NULL, seek_stream, close_stream});
#ifdef __GLIBC__
    if (stream && dlsym(RTLD_NEXT, "gnu_get_libc_version")) /* the process may have musl instead */
        stream->_fileno = fileno(file);
#endif
    return stream ? stream : file;
}

/* The functions of the C library. */

static mode_t get_mode(int flags, va_list arguments)
{
    return (flags & O_CREAT) || (flags & O_TMPFILE) == O_TMPFILE ? va_arg(arguments, mode_t) : 0;
}

#define UNPACK(...) __VA_ARGS__
#define DEFINE_OPEN(name, plain, directory, parameters, arguments)                                 \
    EXPORT int name(UNPACK parameters, int flags, ...)                                             \
    {                                                                                              \
        FIND_NEXT(name, plain);                                                                    \
        va_list rest;                                                                              \
        va_start(rest, flags);                                                                     \
        const int fd = next(UNPACK arguments, flags, get_mode(flags, rest));                       \
        va_end(rest);                                                                              \
        guard(fd, directory, path, flags);                                                         \
        return fd;                                                                                 \
    }
DEFINE_OPEN(open, open, AT_FDCWD, (const char *path), (path))
DEFINE_OPEN(open64, open, AT_FDCWD, (const char *path), (path))
DEFINE_OPEN(openat, openat, at, (int at, const char *path), (at, path))
DEFINE_OPEN(openat64, openat, at, (int at, const char *path), (at, path))

/* A program that was built with _FORTIFY_SOURCE calls these if its flags are not constant. */
#define DEFINE_FORTIFIED(name, plain, parameters, arguments)                                       \
    EXPORT int name(UNPACK parameters, int flags);                                                 \
    int name(UNPACK parameters, int flags)                                                         \
    {                                                                                              \
        return plain(UNPACK arguments, flags, 0);                                                  \
    }
DEFINE_FORTIFIED(__open_2, open, (const char *path), (path))
DEFINE_FORTIFIED(__open64_2, open64, (const char *path), (path))
DEFINE_FORTIFIED(__openat_2, openat, (int at, const char *path), (at, path))
DEFINE_FORTIFIED(__openat64_2, openat64, (int at, const char *path), (at, path))

#define DEFINE_FOPEN(name)                                                                         \
    EXPORT FILE *name(const char *path, const char *mode)                                          \
    {                                                                                              \
        FIND_NEXT(name, fopen);                                                                    \
        return guard_stream(next(path, mode), path, mode);                                         \
    }
DEFINE_FOPEN(fopen)
DEFINE_FOPEN(fopen64)

#define DEFINE_READ(name, plain, offset, parameters, arguments)                                    \
    EXPORT ssize_t name(int fd, void *out, UNPACK parameters)                                      \
    {                                                                                              \
        FIND_NEXT(name, plain);                                                                    \
        const ssize_t n = next(fd, out, UNPACK arguments);                                         \
        return n < 0 && errno == EBADF ? read_header(fd, out, len, offset) : n;                    \
    }
DEFINE_READ(read, read, -1, (size_t len), (len))
DEFINE_READ(pread, pread, at, (size_t len, off_t at), (len, at))
DEFINE_READ(pread64, pread, at, (size_t len, off64_t at), (len, at))

/* A signal handler may be the first to read, and must not call dlsym(). */
__attribute__((constructor)) static void find_read(void)
{
    const int saved_errno = errno;
    (void)!read(-1, &(char){0}, 0);
    errno = saved_errno;
}
