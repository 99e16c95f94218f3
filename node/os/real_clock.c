/* The clock port implemented with clock_gettime(), which the vDSO serves without a system call. */
#include <stdatomic.h>
#include <time.h>

#include "base/checksum.h"
#include "base/clock.h"
#include "node/client.h"
#include "node/os/os.h"

uint64_t node_get_monotonic_ns(bool is_coarse)
{
    struct timespec ts;
    int rc = clock_gettime(is_coarse ? CLOCK_MONOTONIC_COARSE : CLOCK_MONOTONIC, &ts);
    BASE_ASSERT(rc == 0);
    return (uint64_t)ts.tv_sec * 1000000000u + (uint64_t)ts.tv_nsec;
}

static struct base_mono_ns real_mono(struct base_clock *clock)
{
    (void)clock;
    return (struct base_mono_ns){node_get_monotonic_ns(false)};
}

static struct base_wall_us real_wall(struct base_clock *clock)
{
    (void)clock;
    struct timespec ts;
    int rc = clock_gettime(CLOCK_REALTIME, &ts);
    BASE_ASSERT(rc == 0);
    return (struct base_wall_us){(int64_t)ts.tv_sec * 1000000 + ts.tv_nsec / 1000};
}

static const struct base_clock_ops real_clock_ops = {.mono = real_mono, .wall = real_wall};

struct base_clock *node_real_clock(void)
{
    static struct base_clock clock = {.ops = &real_clock_ops}; /* never modified */
    return &clock;
}

static struct base_mono_ns read_uptime(struct base_clock *clock)
{
    (void)clock;
    return (struct base_mono_ns){(uint64_t)node_get_uptime_us() * 1000};
}

struct base_clock *node_uptime_clock(void)
{
    static const struct base_clock_ops ops = {.mono = read_uptime, .wall = real_wall};
    static struct base_clock clock = {.ops = &ops}; /* never modified */
    return &clock;
}

int64_t node_wall_us(void)
{
    return real_wall(NULL).us;
}

uint64_t nodei_get_boot_hash(void)
{
    static _Atomic uint64_t known;
    char text[NODE_BOOT_ID_SIZE];
    if (!known && node_read_boot_id(text))
        known = base_checksum(text, strlen(text));
    return known;
}

int64_t node_get_uptime_us(void)
{
    struct timespec ts = {0};
    clock_gettime(CLOCK_BOOTTIME, &ts);
    return (int64_t)ts.tv_sec * 1000000 + ts.tv_nsec / 1000;
}
