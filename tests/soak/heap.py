"""Divides a node's memory into what the node has allocated and what the allocator keeps."""
import os
import subprocess

MIB = 1 << 20
# Each of these has a configured limit.
CACHES = {"memtables MiB": "ringlet_memtable_bytes", "blocks MiB": "ringlet_block_cache_bytes",
          "prepared MiB": "ringlet_prepared_statements_bytes"}

# A preloaded thread writes the totals of glibc's allocator to the file REPORT.
SOURCE = r"""
#include <fcntl.h>
#include <malloc.h>
#include <pthread.h>
#include <signal.h>
#include <stdio.h>
#include <unistd.h>

static void *report(void *unused)
{
    for (const int fd = open(REPORT, O_WRONLY | O_CREAT | O_CLOEXEC, 0600);; usleep(250000)) {
        const struct mallinfo2 heap = mallinfo2();
        char text[64];
        pwrite(fd, text, sprintf(text, "%20zu %20zu", heap.arena + heap.hblkhd, heap.uordblks + heap.hblkhd), 0);
    }
}

__attribute__((constructor)) static void start(void)
{
    sigset_t all, old;
    sigfillset(&all);
    pthread_sigmask(SIG_SETMASK, &all, &old);
    pthread_create(&(pthread_t){0}, NULL, report, NULL);
    pthread_sigmask(SIG_SETMASK, &old, NULL);
}
"""


class HeapProbe:
    """Measures a node that has yet to start. It needs a C compiler and glibc 2.33."""

    def __init__(self, node):
        self.node, self.path = node, node.cluster.directory + "/heap"
        subprocess.run(["cc", "-w", "-shared", "-fPIC", "-pthread", f'-DREPORT="{self.path}"', "-o", self.path + ".so",
                        "-xc", "-"], input=SOURCE, text=True, check=True)
        node.prefix = ["env", f"LD_PRELOAD={self.path}.so {os.environ.get('LD_PRELOAD', '')}",
                       f"ASAN_OPTIONS=verify_asan_link_order=0:{os.environ.get('ASAN_OPTIONS', '')}"]

    def measure(self):
        metrics = dict(line.rpartition(" ")[::2] for line in self.node.request("GET", "/metrics").splitlines())
        caches = {resource: float(metrics[name]) / MIB for resource, name in CACHES.items()}
        with open(self.path) as file:
            size, used = (int(number) / MIB for number in file.read().split())
        return caches | {"heap size MiB": size, "heap used MiB": used, "heap rest MiB": used - sum(caches.values())}
