/* Injected interfaces (ports) for the clock and the random number generator. Monotonic time and
 * wall-clock time are distinct types. Thread-safe. */
#ifndef BASE_CLOCK_H
#define BASE_CLOCK_H

#include <stdint.h>

struct base_mono_ns {
    uint64_t ns;
}; /* since an arbitrary origin; never decreases */
struct base_wall_us {
    int64_t us;
}; /* since 1970-01-01 UTC; may jump */

struct base_clock {
    const struct base_clock_ops *ops;
};
struct base_clock_ops {
    struct base_mono_ns (*mono)(struct base_clock *clock);
    struct base_wall_us (*wall)(struct base_clock *clock);
};
static inline struct base_mono_ns base_clock_mono(struct base_clock *c)
{
    return c->ops->mono(c);
}
static inline struct base_wall_us base_clock_wall(struct base_clock *c)
{
    return c->ops->wall(c);
}
/* Returns the wall-clock time in seconds since 1970, rounded down. */
static inline int64_t base_clock_wall_s(struct base_clock *c)
{
    int64_t us = c->ops->wall(c).us;
    return us >= 0 ? us / 1000000 : -((-us + 999999) / 1000000);
}

struct base_random {
    const struct base_random_ops *ops;
};
struct base_random_ops {
    /* Fills `buf` with random bytes. The production implementation is cryptographically secure. */
    void (*fill)(struct base_random *random, void *buf, unsigned len);
};
static inline uint64_t base_random_u64(struct base_random *r)
{
    uint64_t v;
    r->ops->fill(r, &v, sizeof v);
    return v;
}

#endif
