/* Tests read admission (node/cluster/read_admission.h). Without these tests, one client's pages
 * could take all the memory or all the scheduling turns, which would go unnoticed until an attack,
 * or a read could wait forever. */
#include "node/cluster/read_admission.h"

#include <unistd.h>

#include "node/os/os.h"
#include "tests/lib/ck.h"

#define MIB ((size_t)1 << 20)

struct fixture {
    struct net_loop *loop;
    struct base_clock *clock;
    struct nodei_read_admission admission;
    struct net_timer stop;
};
struct read {
    struct nodei_read_ticket place;
    struct fixture *f;
    int called;
    int *order, nth;
};

static void stop_loop(struct net_timer *timer)
{
    net_loop_stop(BASE_CONTAINER(timer, struct fixture, stop)->loop);
}

/* Runs the event loop for 5 ms, so that all due callbacks run. */
static void turn(struct fixture *f)
{
    net_loop_arm(f->loop, &f->stop, 5000000);
    ck_assert_int_eq(net_loop_run(f->loop, NULL), BASE_OK);
}

static void set_up(struct fixture *f, size_t bytes_max)
{
    *f = (struct fixture){.stop = {.fired = stop_loop}, .clock = node_real_clock()};
    ck_assert_int_eq(net_loop_new(&f->loop, NULL), BASE_OK);
    nodei_read_admission_init(&f->admission, f->loop, f->clock, bytes_max);
    turn(f);
}

static void tear_down(struct fixture *f)
{
    nodei_read_admission_fini(&f->admission);
    net_loop_free(f->loop);
}

static void on_resume(struct nodei_read_ticket *place)
{
    struct read *r = BASE_CONTAINER(place, struct read, place);
    r->called++;
    if (r->order)
        r->nth = ++*r->order;
}

static struct read read_of(struct fixture *f, struct node_reader *reader, int *order)
{
    return (struct read){
        .place = {.reader = reader, .on_resume = on_resume}, .f = f, .order = order};
}

TEST(client_is_limited_to_its_share)
{
    struct fixture f;
    struct node_reader a = {0}, b = {0};
    set_up(&f, 8 * MIB);
    struct read a1 = read_of(&f, &a, NULL), a2 = read_of(&f, &a, NULL), b1 = read_of(&f, &b, NULL);
    ck_assert(nodei_read_try_reserve(&f.admission, &a1.place, MIB));
    ck_assert(
        !nodei_read_try_reserve(&f.admission, &a2.place, MIB)); /* a client's share is one eighth */
    ck_assert(nodei_read_try_reserve(&f.admission, &b1.place, MIB));
    turn(&f);
    ck_assert_int_eq(a2.called, 0);
    nodei_read_set_reserved(&f.admission, &a1.place, 1000); /* the page was smaller than expected */
    nodei_read_set_reserved(&f.admission, &b1.place, 3 * MIB);
    ck_assert_uint_eq(f.admission.held, 3 * MIB + 1000);
    turn(&f);
    ck_assert_int_eq(a2.called, 0);
    nodei_read_release(&f.admission, &a1.place);
    turn(&f);
    ck_assert_int_eq(a2.called, 1);
    /* admitted now, regardless of the budget */
    ck_assert(nodei_read_try_reserve(&f.admission, &a2.place, MIB));
    nodei_read_release(&f.admission, &a2.place);
    nodei_read_release(&f.admission, &b1.place);
    ck_assert_uint_eq(f.admission.held, 0);
    tear_down(&f);
}

TEST(small_reads_of_one_client_may_take_half)
{
    struct fixture f;
    struct node_reader a = {0};
    struct read reads[NODEI_SMALL_READS / 2 + 1];
    set_up(&f, NODEI_SMALL_READS * MIB);
    for (size_t i = 0; i < BASE_COUNT(reads); i++) {
        reads[i] = read_of(&f, &a, NULL);
        ck_assert(nodei_read_try_reserve(&f.admission, &reads[i].place, MIB) ==
                  (i < NODEI_SMALL_READS / 2));
    }

    for (size_t i = 0; i < BASE_COUNT(reads); i++)
        nodei_read_release(&f.admission, &reads[i].place);
    tear_down(&f);
}

TEST(clients_alternate_and_small_reads_bypass)
{
    struct fixture f;
    struct node_reader big = {0}, a = {0}, b = {0};
    int order = 0;
    set_up(&f, 8 * MIB);
    struct read all = read_of(&f, &big, NULL), small = read_of(&f, &b, NULL);
    struct read a1 = read_of(&f, &a, &order), a2 = read_of(&f, &a, &order),
                b1 = read_of(&f, &b, &order);
    /* exceeds the budget, but is the only read */
    ck_assert(nodei_read_try_reserve(&f.admission, &all.place, 9 * MIB));
    ck_assert(nodei_read_try_reserve(&f.admission, &small.place, 1000));
    nodei_read_release(&f.admission, &small.place);
    ck_assert(!nodei_read_try_reserve(&f.admission, &a1.place, MIB / 4));
    ck_assert(!nodei_read_try_reserve(&f.admission, &a2.place, MIB / 4));
    ck_assert(!nodei_read_try_reserve(&f.admission, &b1.place, MIB / 4));
    ck_assert_uint_eq(f.admission.waiting_count, 3);
    nodei_read_release(&f.admission, &all.place);
    turn(&f);
    ck_assert_int_eq(a1.nth, 1);
    ck_assert_int_eq(b1.nth, 2);
    ck_assert_int_eq(a2.nth, 3);
    tear_down(&f);
}

static bool reads_answers;
static bool may_read(struct node_reader *reader, size_t bytes)
{
    (void)reader, (void)bytes;
    return reads_answers;
}

TEST(client_with_unread_responses_waits)
{
    struct fixture f;
    struct node_reader a = {.may_read = may_read};
    set_up(&f, 8 * MIB);
    struct read a1 = read_of(&f, &a, NULL), a2 = read_of(&f, &a, NULL);
    reads_answers = false;
    ck_assert(!nodei_read_try_reserve(&f.admission, &a1.place, 100));
    ck_assert(!nodei_read_try_reserve(&f.admission, &a2.place, 100));
    nodei_read_release(&f.admission, &a2.place); /* its client disconnected */
    node_read_schedule_resume(&f.admission);
    turn(&f);
    ck_assert_int_eq(a1.called, 0);
    reads_answers = true;
    node_read_schedule_resume(&f.admission);
    turn(&f);
    ck_assert_int_eq(a1.called, 1);
    ck_assert_int_eq(a2.called, 0);
    tear_down(&f);
}

TEST(client_with_unread_responses_does_not_overtake)
{
    struct fixture f;
    struct node_reader a = {.may_read = may_read};
    set_up(&f, 8 * MIB);
    struct read large = read_of(&f, &a, NULL), first = large, second = large;
    first.place.may_overtake = second.place.may_overtake = true;

    reads_answers = false;
    ck_assert(!nodei_read_try_reserve(&f.admission, &large.place, MIB));
    ck_assert(!nodei_read_try_reserve(&f.admission, &first.place, 100));
    reads_answers = true;
    ck_assert(nodei_read_try_reserve(&f.admission, &second.place, 100));

    nodei_read_release(&f.admission, &large.place);
    nodei_read_release(&f.admission, &first.place);
    nodei_read_release(&f.admission, &second.place);
    tear_down(&f);
}

TEST(long_work_takes_turns)
{
    struct fixture f;
    struct node_reader a = {0};
    int steps = 0;
    set_up(&f, 8 * MIB);
    struct read a1 = read_of(&f, &a, NULL), later = read_of(&f, &a, NULL);
    ck_assert(nodei_read_try_reserve(&f.admission, &a1.place, MIB));
    /* the next read of the same statement */
    ck_assert(!nodei_read_try_reserve(&f.admission, &later.place, MIB));
    while (nodei_read_try_next_row(&f.admission,
                                   &a1.place)) /* the loop's cached time does not advance */
        ck_assert_int_lt(steps++, 1 << 30);
    turn(&f);
    ck_assert_int_eq(a1.called, 1); /* although `later` was queued first */
    ck_assert_int_eq(later.called, 0);
    nodei_read_release(&f.admission, &a1.place);
    turn(&f);
    ck_assert_int_eq(later.called, 1);
    tear_down(&f);
}
