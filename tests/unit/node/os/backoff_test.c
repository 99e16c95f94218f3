/* Tests the waits of node/os/host.h. Without these tests, threads that wait for an overloaded
 * cluster could spend their process's time on waking up, or send a request after an interrupt. */
#include "node/os/host.h"
#include "tests/lib/ck.h"

#define SECOND_NS UINT64_C(1000000000)

static unsigned check_count, interrupt_at;

static bool is_interrupted(void *ctx)
{
    (void)ctx;
    return ++check_count == interrupt_at;
}

TEST(a_long_wait_wakes_up_rarely_but_notices_an_interrupt)
{
    uint64_t poll_ns = 0, waited_ns = 0;
    ck_assert_uint_le(node_get_next_poll_ns(0), SECOND_NS / 50);

    for (int i = 0; i < 50; i++) {
        waited_ns += poll_ns = node_get_next_poll_ns(poll_ns);
        ck_assert_uint_le(poll_ns, SECOND_NS / 4);
    }
    ck_assert_uint_ge(waited_ns, 10 * SECOND_NS);
}

/* The delay is 250 to 750 ms. A slow machine only lowers the count. */
TEST(a_backoff_wakes_up_rarely)
{
    struct node_backoff backoff = {.delay_ns = SECOND_NS / 2};
    check_count = interrupt_at = 0;

    ck_assert(node_back_off(&backoff, 60 * SECOND_NS, is_interrupted, NULL));
    ck_assert_uint_le(check_count, 4);
}

TEST(an_interrupt_during_the_last_sleep_prevents_the_attempt)
{
    check_count = 0;
    interrupt_at = 2;
    ck_assert(!node_back_off(&(struct node_backoff){0}, 60 * SECOND_NS, is_interrupted, NULL));
}
