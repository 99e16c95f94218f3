/* The dates of pushed rows, for a simulated device whose clock steps and which reboots. Without
 * these cases, an older write could win in the cluster, a row could be dated in the future or
 * arrive expired, or a restored device could overwrite what it wrote later. */
#include "features/push/dating.h"
#include "tests/lib/ck.h"
#include "tests/lib/rng.h"

#define SECOND PUSHI_SECOND_US
#define DAY (86400 * SECOND)
#define YEAR (365 * DAY)
#define TTL_S 3600

struct device {
    int64_t true_us, error_us, boot, booted_us; /* the wall clock shows true_us + error_us */
    int64_t last_ts_us;
    struct pushi_calendar calendar;
    int64_t recorded_ts_us; /* Only the latest record is kept. */
    struct pushi_date recorded;
};
/* A write of one cell with a TTL. */
struct change {
    struct node_clocks clocks;
    int64_t ts_us, true_us;
};
struct dates {
    int64_t ts_us, expires_s;
};

static struct device make_device(int64_t error_us)
{
    const int64_t now_us = PUSHI_EARLIEST_US + YEAR;
    return (struct device){now_us, error_us, 1, now_us - DAY, 0, .calendar.floor_us = 0};
}

static struct node_clocks read_clocks(const struct device *d)
{
    return (struct node_clocks){d->true_us + d->error_us, d->boot, d->true_us - d->booted_us};
}

static void reboot(struct device *d, int64_t error_us)
{
    d->boot++;
    d->booted_us = d->true_us += 60 * SECOND;
    d->error_us = error_us;
}

/* Timestamps ascend whatever the clock does, as those of a store do. */
static struct change write_cell(struct device *d)
{
    const struct node_clocks clocks = read_clocks(d);
    d->last_ts_us = clocks.wall_us > d->last_ts_us ? clocks.wall_us : d->last_ts_us + 1;
    return (struct change){clocks, d->last_ts_us, d->true_us++};
}

static void begin_round(struct device *d)
{
    d->calendar.previous = d->calendar.current;
    d->calendar.current = (struct pushi_reading){d->true_us, read_clocks(d), d->true_us};
}

static void record_date(void *device, int64_t ts_us, struct pushi_date date)
{
    struct device *d = device;
    d->recorded_ts_us = ts_us;
    d->recorded = date;
}

static int find_date(void *device, int64_t ts_us, struct pushi_date *date)
{
    const struct device *d = device;
    if (ts_us == d->recorded_ts_us)
        *date = d->recorded;
    return BASE_OK;
}

static struct dates date_as_of(struct device *d, struct change change, struct node_clocks clocks,
                               enum pushi_origin origin)
{
    static const struct model_table table;
    uint8_t bytes[2][128];
    struct base_buf row = base_buf_fixed(bytes[0], 128), dated = base_buf_fixed(bytes[1], 128);
    struct model_cell cell = {.column = 3,
                              .flags = MODEL_CELL_EXPIRING,
                              .ts = change.ts_us,
                              .ttl = TTL_S,
                              .local_s = change.clocks.wall_us / SECOND + TTL_S};
    struct model_row_builder builder;
    ck_assert_int_eq(model_row_begin(&builder, &row, change.ts_us), BASE_OK);
    ck_assert_int_eq(model_row_put_cell(&builder, &cell), BASE_OK);
    model_row_end(&builder);

    const struct pushi_dating dating = {&d->calendar, &table,    clocks, origin,
                                        record_date,  find_date, d};
    struct model_row header;
    int64_t expires_s;
    ck_assert_int_eq(pushi_date_row(&dating, base_buf_view(&row), &dated, &expires_s), BASE_OK);
    ck_assert(model_row_decode(base_buf_view(&dated), &header));

    struct model_cells cells = model_cells_begin(&header);
    ck_assert_int_eq(model_cells_next(&cells, &cell), 1);
    ck_assert_int_eq(cell.local_s, expires_s);
    return (struct dates){cell.ts, expires_s};
}

static struct dates date(struct device *d, struct change change, enum pushi_origin origin)
{
    return date_as_of(d, change, change.clocks, origin);
}

static void check_true_dates(struct dates dates, struct change change)
{
    ck_assert_int_le(llabs(dates.ts_us - change.true_us), SECOND);
    ck_assert_int_le(llabs(dates.expires_s - change.true_us / SECOND - TTL_S), 1);
}

TEST(a_right_clock_keeps_its_dates_across_reboots)
{
    struct device d = make_device(SECOND / 2);
    begin_round(&d);
    reboot(&d, d.error_us);
    const struct change change = write_cell(&d);
    struct change given = write_cell(&d);
    given.ts_us = 1000;

    d.true_us += 30 * DAY;
    reboot(&d, d.error_us);
    begin_round(&d);
    const struct dates dates = date(&d, change, PUSHI_ENTRY);
    ck_assert_int_eq(dates.ts_us, change.ts_us);
    ck_assert_int_eq(dates.expires_s, change.clocks.wall_us / SECOND + TTL_S);
    ck_assert_int_eq(date(&d, given, PUSHI_ENTRY).ts_us, 1000);
}
END_TEST

TEST(the_uptime_corrects_a_clock_that_has_stepped)
{
    static const int64_t errors_us[] = {-50 * YEAR, -DAY, DAY, 20 * YEAR};
    for (size_t i = 0; i < BASE_COUNT(errors_us); i++) {
        struct device d = make_device(0);
        begin_round(&d);
        d.true_us += 10 * DAY;
        reboot(&d, errors_us[i]);
        const struct change change = write_cell(&d);

        d.true_us += 600 * SECOND;
        d.error_us = 0;
        begin_round(&d);
        check_true_dates(date(&d, change, PUSHI_ENTRY), change);
    }
}
END_TEST

TEST(a_constant_error_is_corrected_across_reboots)
{
    for (int64_t error_us = -3 * YEAR; error_us <= 3 * YEAR; error_us += 6 * YEAR) {
        struct device d = make_device(error_us);
        const struct change existing = write_cell(&d);
        begin_round(&d);
        check_true_dates(date(&d, existing, PUSHI_FIRST_COPY), existing);

        reboot(&d, error_us);
        const struct change change = write_cell(&d);
        reboot(&d, error_us);
        begin_round(&d);
        check_true_dates(date(&d, change, PUSHI_ENTRY), change);
    }
}
END_TEST

TEST(an_existing_row_from_the_future_gets_the_present)
{
    struct device d = make_device(3 * YEAR);
    const struct change existing = write_cell(&d);
    reboot(&d, 0);
    begin_round(&d);

    const struct dates dates = date_as_of(&d, existing, read_clocks(&d), PUSHI_FIRST_COPY);
    ck_assert_int_eq(dates.ts_us, d.true_us);
    ck_assert_int_eq(dates.expires_s, d.true_us / SECOND + TTL_S);
}
END_TEST

TEST(an_unknown_time_is_early_for_the_write_and_late_for_the_ttl)
{
    struct device d = make_device(0);
    begin_round(&d);
    const int64_t contact_us = d.true_us;
    d.true_us += DAY;
    reboot(&d, -50 * YEAR);
    const struct change change = write_cell(&d);

    d.true_us += DAY;
    reboot(&d, 0);
    begin_round(&d);
    const struct dates dates = date(&d, change, PUSHI_ENTRY);
    ck_assert_int_eq(dates.ts_us, contact_us);
    ck_assert_int_le(llabs(dates.expires_s - d.true_us / SECOND - TTL_S), 1);
    ck_assert(d.calendar.was_slow);
}
END_TEST

TEST(a_restored_device_does_not_overtake_its_later_writes)
{
    struct device d = make_device(3 * YEAR);
    begin_round(&d);
    d.true_us += DAY;
    reboot(&d, 5 * YEAR);
    const struct change unsent = write_cell(&d);
    struct device restored = d;

    d.true_us += SECOND;
    const struct change later = write_cell(&d);
    begin_round(&d);
    (void)date(&d, unsent, PUSHI_ENTRY);
    const int64_t later_us = date(&d, later, PUSHI_ENTRY).ts_us;

    restored.true_us += 7 * DAY;
    reboot(&restored, 0);
    begin_round(&restored);
    ck_assert_int_lt(date(&restored, unsent, PUSHI_ENTRY).ts_us, later_us);
    const struct change newest = write_cell(&restored);
    begin_round(&restored);
    ck_assert_int_gt(date(&restored, newest, PUSHI_ENTRY).ts_us, later_us);
}
END_TEST

static void disturb_clock(struct device *d, struct rng *rng)
{
    static const int64_t errors_us[] = {0,           0,   3 * SECOND, -4 * SECOND, 7 * SECOND,
                                        -7 * SECOND, DAY, -DAY,       9 * YEAR,    -50 * YEAR};
    const int64_t error_us = errors_us[rng_below(rng, BASE_COUNT(errors_us))];
    d->true_us += (int64_t)rng_below(rng, rng_one_in(rng, 4) ? DAY : 1000);
    if (rng_one_in(rng, 5))
        d->error_us = error_us;
    else if (rng_one_in(rng, 5))
        reboot(d, rng_one_in(rng, 2) ? error_us : d->error_us);
}

TEST(dates_ascend_and_are_never_far_ahead)
{
    for (uint64_t seed = 0; seed < 2000; seed++) {
        struct rng rng = rng_seeded(seed);
        struct device d = make_device(0);
        disturb_clock(&d, &rng);
        const struct change existing = write_cell(&d);
        disturb_clock(&d, &rng);
        begin_round(&d);
        int64_t last_us = date(&d, existing, PUSHI_FIRST_COPY).ts_us;
        ck_assert_int_le(last_us, d.true_us + 10 * SECOND);

        for (int round = 0; round < 6; round++) {
            struct change changes[5];
            for (size_t i = 0; i < BASE_COUNT(changes); i++) {
                changes[i] = write_cell(&d);
                disturb_clock(&d, &rng);
            }

            begin_round(&d);
            for (size_t i = 0; i < BASE_COUNT(changes); i++) {
                const int64_t date_us = date(&d, changes[i], PUSHI_ENTRY).ts_us;
                ck_assert_msg(date_us > last_us && date_us <= d.true_us + 10 * SECOND,
                              "seed %d, round %d, change %zu", (int)seed, round, i);
                last_us = date_us;
                ck_assert_int_eq(date(&d, changes[i], PUSHI_RESEND).ts_us, date_us);
            }
        }
    }
}
END_TEST
