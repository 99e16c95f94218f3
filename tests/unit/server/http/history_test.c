/* Tests the request history. Without these tests, the dashboard's charts could be wrong once the
 * buffer or a counter has wrapped around. */
#include "server/http/history.h"

#include "base/json.h"
#include "replication/replication.h"
#include "tests/lib/ck.h"

static uint64_t get_number(struct base_slice object, const char *key)
{
    return strtoull((const char *)base_json_member(object, key).data, NULL, 10);
}

TEST(the_newest_intervals_are_reported_in_order)
{
    struct serveri_history history = {0};
    struct repl_stats stats = {0};
    struct base_buf json;
    base_buf_init(&json, 1 << 20);
    base_histogram_add_many(&stats.read_latency, 1, UINT32_MAX - 100);
    for (uint64_t second = 0; second < 130; second++) {
        const struct base_mono_ns now = {second * 1000000000};
        base_histogram_add_many(&stats.read_latency, 1, second);
        base_histogram_add(&stats.conditional_latency, 1);
        serveri_history_add(&history, &stats, &(struct repl_stats){0}, now);
        base_buf_reset(&json);
        ck_assert_int_eq(serveri_history_write(&history, NULL, NULL, now, &json), BASE_OK);

        struct base_json_walk walk;
        bool more;
        uint64_t left = second < 120 ? second : 120;
        base_json_walk_begin(&walk, base_buf_view(&json));
        while (base_json_walk_next(&walk, &more, NULL) == BASE_OK && more) {
            left--;
            ck_assert_uint_eq(get_number(walk.value, "age_ms"), 1000 * left);
            ck_assert_uint_eq(get_number(walk.value, "reads"), second - left);
            ck_assert_uint_eq(get_number(walk.value, "writes"), 1);
        }
        ck_assert_uint_eq(left, 0);
    }
    base_buf_fini(&json);
}

TEST(requests_since_the_newest_sample_are_reported)
{
    struct serveri_history history = {0};
    struct repl_stats stats = {0};
    struct base_buf json;
    base_buf_init(&json, 1 << 20);
    serveri_history_add(&history, &stats, &(struct repl_stats){0},
                        (struct base_mono_ns){1000000000});
    base_histogram_add_many(&stats.write_latency, 1, 7);
    ck_assert_int_eq(serveri_history_write(&history, &stats, &(struct repl_stats){0},
                                           (struct base_mono_ns){1300000000}, &json),
                     BASE_OK);

    struct base_json_walk walk;
    bool more;
    base_json_walk_begin(&walk, base_buf_view(&json));
    ck_assert(base_json_walk_next(&walk, &more, NULL) == BASE_OK && more);
    ck_assert_uint_eq(get_number(walk.value, "duration_ms"), 300);
    ck_assert_uint_eq(get_number(walk.value, "writes"), 7);
    base_buf_fini(&json);
}
