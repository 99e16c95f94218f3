/* An LD_PRELOAD library for bench/slowdisk. It delays every pread() of an SSTable by
 * $SLOWDISK_US microseconds, like a disk with that latency and an unlimited queue depth. */
#define _GNU_SOURCE
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/syscall.h>
#include <unistd.h>

static useconds_t delay_us;

__attribute__((constructor)) static void read_delay(void)
{
    const char *text = getenv("SLOWDISK_US");
    delay_us = text ? (useconds_t)atoi(text) : 0;
}

ssize_t pread(int fd, void *buf, size_t count, off_t offset)
{
    char link[32], path[4096];
    snprintf(link, sizeof link, "/proc/self/fd/%d", fd);
    const ssize_t len = delay_us ? readlink(link, path, sizeof path) : 0;
    if (len > 4 && memcmp(path + len - 4, ".sst", 4) == 0)
        usleep(delay_us);
    return syscall(SYS_pread64, fd, buf, count, offset);
}

ssize_t pread64(int fd, void *buf, size_t count, off64_t offset)
{
    return pread(fd, buf, count, offset);
}
