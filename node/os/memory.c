/* Finds out how much memory the process may use, and controls the allocator (node/os/os.h). */
#include <inttypes.h>
#include <malloc.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "node/os/os.h"

#define ALLOCATOR_DEFAULTS_FROM (UINT64_C(2) << 30)
enum { BYTES_PER_ARENA = 64 << 20, MMAP_THRESHOLD = 3 << 20 };

/* Lowers *limit to the number in the file `name` of the cgroup and of each of its ancestors. A
 * container may see its own cgroup at `mount`, and the longer paths then do not exist. */
static void apply_limits(const char *mount, const char *hierarchy, const char *cgroup,
                         const char *name, uint64_t *limit)
{
    for (int len = (int)strlen(cgroup); len >= 0; len--) {
        char path[NODE_PATH_LEN_MAX];
        uint64_t bytes;
        if ((cgroup[len] && cgroup[len] != '/') ||
            snprintf(path, sizeof path, "%s/%s%.*s/%s", mount, hierarchy, len, cgroup, name) >=
                (int)sizeof path)
            continue;
        FILE *file = fopen(path, "re");
        if (!file)
            continue;
        if (fscanf(file, "%" SCNu64, &bytes) == 1 && bytes < *limit) /* "max" is no limit */
            *limit = bytes;
        fclose(file);
    }
}

uint64_t nodei_read_cgroup_memory_limit(const char *membership, const char *mount)
{
    uint64_t limit = UINT64_MAX;
    char line[NODE_PATH_LEN_MAX];
    FILE *file = fopen(membership, "re");
    if (!file)
        return limit;

    while (fgets(line, sizeof line, file)) { /* ID:CONTROLLERS:PATH */
        char *rest = line;
        strsep(&rest, ":");
        const char *controllers = strsep(&rest, ":");
        const char *cgroup = strsep(&rest, "\n");
        if (cgroup && !controllers[0]) {
            apply_limits(mount, "", cgroup, "memory.max", &limit);
            apply_limits(mount, "", cgroup, "memory.high", &limit);
        } else if (cgroup && strstr(controllers, "memory")) {
            apply_limits(mount, controllers, cgroup, "memory.limit_in_bytes", &limit);
        }
    }

    fclose(file);
    return limit;
}

uint64_t nodei_get_available_memory(void)
{
    static _Atomic uint64_t known; /* an application may open a store for every request */
    if (!known) {
        const long pages = sysconf(_SC_PHYS_PAGES);
        const uint64_t physical =
            pages > 0 ? (uint64_t)pages * (uint64_t)sysconf(_SC_PAGESIZE) : UINT64_C(1) << 30;
        const uint64_t limit =
            nodei_read_cgroup_memory_limit("/proc/self/cgroup", "/sys/fs/cgroup");
        known = limit < physical ? limit : physical;
    }
    return known;
}

/* Memory that is freed into one arena serves only the threads of that arena. By default, glibc also
 * raises its thresholds until each arena may keep 64 MiB at its top, where malloc_trim() does not
 * reach. */
void nodei_configure_allocator(uint64_t memory_limit)
{
    if (memory_limit >= ALLOCATOR_DEFAULTS_FROM)
        return;
    mallopt(M_ARENA_MAX, (int)(memory_limit / BYTES_PER_ARENA));
    mallopt(M_MMAP_THRESHOLD, MMAP_THRESHOLD);
    mallopt(M_TRIM_THRESHOLD, 2 * MMAP_THRESHOLD);
}

void nodei_release_free_memory(void)
{
    malloc_trim(0);
}
