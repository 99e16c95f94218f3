/* Tests overload control (replication/core/overload.h) against a model of a server, in simulated
 * time. Without it, a node could refuse a burst, let a stuck partition stop its table, or serve a
 * heavy client before a light one. The scenario stall_overload tests it with real requests. */
#include "tests/unit/replication/write/write_lib.h"

#include "base/health/degraded.h"
#include "replication/core/core.h"
#include "replication/replication.h"

enum { JOBS_MAX = 400000 };

/* A request. It takes `work_ns` of a server that all requests share, and then `delay_ns` more. */
static struct job {
    struct repl_ticket ticket;
    struct cluster_event end;
    uint64_t work_ns, delay_ns, sent_ns, started_ns, took_ns;
    enum { WAITING, RUNNING, DONE, REFUSED } state;
} * jobs;
static size_t job_count;
static uint64_t server_free_ns;
static uint64_t statement; /* this and the next apply to the jobs that are submitted */
static bool is_scan;
static bool is_remote; /* the server is a peer, so the node measures its delay */

static struct repl *get_repl(void)
{
    cluster_node_sync_clock(&w.nodes[0]);
    return w.nodes[0].repl;
}

static void end_job(struct cluster_world *world, struct cluster_event *event)
{
    struct job *job = BASE_CONTAINER(event, struct job, end);
    job->state = DONE;
    job->took_ns = world->now_ns - job->sent_ns;
    if (is_remote && !job->delay_ns) {
        get_repl()->usual_latency_ns = world->now_ns - job->started_ns;
        get_repl()->usual_latency_at_ns = repli_now(get_repl());
    }
    repl_permit_release(get_repl(), &job->ticket.permit, true);
}

static void start(struct repl_ticket *ticket)
{
    struct job *job = BASE_CONTAINER(ticket, struct job, ticket);
    ck_assert_int_eq(job->state, WAITING);

    job->state = RUNNING;
    job->started_ns = w.now_ns;
    server_free_ns = (server_free_ns > w.now_ns ? server_free_ns : w.now_ns) + job->work_ns;

    /* Scans take turns page by page, so one without work does not wait for the others. */
    const uint64_t queued_ns = ticket->is_scan && !job->work_ns ? 0 : server_free_ns - w.now_ns;
    cluster_post(&w, &job->end, NULL, queued_ns + job->delay_ns, end_job);
}

static void refuse(struct repl_ticket *ticket)
{
    struct job *job = BASE_CONTAINER(ticket, struct job, ticket);
    job->state = REFUSED;
    job->took_ns = w.now_ns - job->sent_ns;
}

static void describe(const struct repl_ticket *ticket, struct repl_shed *out)
{
    ck_assert(!w.nodes[0].repl->closing);
    snprintf(out->client, sizeof out->client, "client %d", (int)ticket->client);
    snprintf(out->table, sizeof out->table, "ks.t%d", (int)ticket->class);
}

static struct job *submit(uint64_t class, uint64_t client, uint64_t connection, uint64_t work_ns,
                          uint64_t delay_ns)
{
    static const struct repl_ticket_ops ops = {start, refuse, describe};
    BASE_ASSERT(job_count < JOBS_MAX);
    struct job *job = &jobs[job_count++];

    *job = (struct job){.ticket = {&ops, class, client, connection, statement, is_scan},
                        .work_ns = work_ns,
                        .delay_ns = delay_ns,
                        .sent_ns = w.now_ns};
    repl_ticket_submit(get_repl(), &job->ticket);
    return job;
}

/* Counts the jobs of a client from the index `first` on that ended in `state` within `max_ns`. */
static size_t count_jobs(size_t first, uint64_t client, unsigned state, uint64_t max_ns)
{
    size_t count = 0;
    for (const struct job *job = jobs + first; job < jobs + job_count; job++)
        count += job->ticket.client == client && job->state == state && job->took_ns <= max_ns;
    return count;
}

static void tune(struct cluster_options *o)
{
    o->has_exact_timers = true;
}

static void setup(void)
{
    jobs = calloc(JOBS_MAX, sizeof *jobs);
    job_count = server_free_ns = statement = 0;
    is_scan = is_remote = false;
    wt_init(&(struct wt_options){.nodes = 1, .rf = 1, .tune = tune, .seed = 1});
    wt_start_all();
}

static void teardown(void)
{
    cluster_run(&w, 60 * CLUSTER_S);
    wt_end();
    free(jobs);
}

TEST_GROUP(.setup = setup, .teardown = teardown);

TEST(a_burst_of_less_than_a_second_is_served)
{
    for (int i = 0; i < 9000; i++)
        submit(1, 1, 1, CLUSTER_MS / 10, CLUSTER_MS);
    cluster_run(&w, CLUSTER_S);

    ck_assert_uint_eq(count_jobs(0, 1, DONE, CLUSTER_S), 9000);
}

/* The server takes 1,000 jobs a second. The heavy client has 100 connections. A light client uses
 * the same class, and another one a class whose jobs take half a second anyway. */
TEST(an_overload_keeps_its_throughput_and_spares_light_clients)
{
    size_t first = 0;
    for (unsigned ms = 0; ms < 20000; ms++) {
        first = ms == 10000 ? job_count : first;
        for (unsigned i = 0; i < 5; i++)
            submit(1, 1, (5 * ms + i) % 100, CLUSTER_MS, 0);
        if (ms % 50 == 0) {
            submit(1, 2, 0, CLUSTER_MS, 0);
            submit(2, 3, 0, CLUSTER_MS, 300 * CLUSTER_MS);
        }
        cluster_run(&w, CLUSTER_MS);
    }
    cluster_run(&w, 2 * CLUSTER_S);

    ck_assert_uint_gt(count_jobs(first, 1, DONE, 600 * CLUSTER_MS), 9000);
    ck_assert_uint_gt(count_jobs(first, 1, REFUSED, 200 * CLUSTER_MS), 39000);
    ck_assert_uint_eq(count_jobs(0, 2, DONE, CLUSTER_S), 400);
    ck_assert_uint_eq(count_jobs(0, 3, DONE, CLUSTER_S), 400);
}

TEST(a_light_statement_passes_a_heavy_one_on_its_connection)
{
    for (unsigned ms = 0; ms < 10000; ms++) {
        for (unsigned i = 0; i < 5; i++)
            submit(1, 1, 1, CLUSTER_MS, 0);
        if (ms % 50 == 0) {
            statement = 1;
            submit(1, 1, 1, 0, 0);
            statement = 0;
        }
        cluster_run(&w, CLUSTER_MS);
    }
    cluster_run(&w, 2 * CLUSTER_S);

    for (const struct job *job = jobs; job < jobs + job_count; job++)
        ck_assert(!job->ticket.statement || (job->state == DONE && job->took_ns < CLUSTER_S));
}

/* The server takes 250 jobs a second, and is offered 1,000 of 100 or 1,000 classes. A light client
 * needs more than the share of one class, and uses either its own class or one of those. */
TEST_LOOP(many_classes_share_the_limit_of_the_node, 0, 4)
{
    size_t first = 0;
    is_remote = true;
    for (unsigned ms = 0; ms < 20000; ms++) {
        first = ms == 10000 ? job_count : first;
        submit(1 + ms % (_i & 1 ? 1000 : 100), 1, 1, 4 * CLUSTER_MS, 0);
        if (ms % 100 == 0)
            submit(_i & 2 ? 1 : 0, 2, 0, 4 * CLUSTER_MS, 0);
        cluster_run(&w, CLUSTER_MS);
    }
    cluster_run(&w, 2 * CLUSTER_S);

    ck_assert_uint_gt(count_jobs(first, 1, DONE, 1500 * CLUSTER_MS), 2200);
    ck_assert_uint_eq(count_jobs(0, 2, DONE, CLUSTER_S), 200);
}

/* The jobs of 100 classes wait five seconds for a dead replica. Those of the same connection in
 * another class take 20 ms, which the node counts as load. */
TEST(stuck_classes_do_not_use_up_the_limit_of_the_node)
{
    size_t served = 0;
    is_remote = true;
    for (unsigned step = 0; step < 2000; step++) {
        submit(1 + step % 100, 1, 1, 0, 5 * CLUSTER_S);
        if (step % 20 == 0)
            submit(0, 1, 1, 20 * CLUSTER_MS, 0);
        cluster_run(&w, 10 * CLUSTER_MS);
    }
    cluster_run(&w, 2 * CLUSTER_S);

    for (const struct job *job = jobs; job < jobs + job_count; job++)
        served += !job->ticket.class && job->state == DONE;
    ck_assert_uint_eq(served, 100);
}

/* The server takes ten scans a second, and is offered fifty, of ten tables. */
TEST(scans_of_many_tables_share_their_limits)
{
    size_t first = 0;
    is_scan = true;
    for (unsigned i = 0; i < 1500; i++) {
        first = i == 500 ? job_count : first;
        submit(1 + i % 10, 1, 1, 100 * CLUSTER_MS, 0);
        cluster_run(&w, 20 * CLUSTER_MS);
    }
    cluster_run(&w, 6 * CLUSTER_S);

    ck_assert_uint_gt(count_jobs(first, 1, DONE, 5 * CLUSTER_S), 190);
}

/* The server takes 1.5 costly scans a second, and is offered seven or fourteen. A light client's
 * scans of the same table use none of its time, and have preceded the overload. */
TEST_LOOP(cheap_scans_neither_admit_costly_ones_nor_wait_for_them, 1, 3)
{
    is_scan = true;
    for (unsigned step = 0; step < 5000; step++) {
        if (step >= 1000 && step % (14 / (unsigned)_i) == 0)
            submit(1, 1, 1, 667 * CLUSTER_MS, 0);
        if (step % 50 == 0)
            submit(1, 2, 0, 0, 10 * CLUSTER_MS);
        cluster_run(&w, 10 * CLUSTER_MS);
    }
    cluster_run(&w, 6 * CLUSTER_S);

    const size_t done = count_jobs(0, 1, DONE, 7 * CLUSTER_S);
    ck_assert_uint_ge(done, 60);
    ck_assert_uint_eq(done + count_jobs(0, 1, REFUSED, 4 * CLUSTER_S), job_count - 100);
    ck_assert_uint_eq(count_jobs(0, 2, DONE, 250 * CLUSTER_MS), 100);
}

/* Many cheap scans at once raise the limit. Costly ones then arrive ten times a second. */
TEST(late_scans_stop_their_class_before_any_has_ended)
{
    is_scan = true;
    for (int i = 0; i < 300; i++)
        submit(1, 1, 1, 0, 10 * CLUSTER_MS);
    cluster_run(&w, CLUSTER_S);
    ck_assert_uint_eq(count_jobs(0, 1, DONE, CLUSTER_S), 300);

    for (int i = 0; i < 50; i++) {
        submit(1, 1, 1, 0, 10 * CLUSTER_S);
        cluster_run(&w, 100 * CLUSTER_MS);
    }
    ck_assert_uint_le(count_jobs(0, 1, RUNNING, UINT64_MAX), 8);
}

TEST(a_few_slow_scans_are_all_served)
{
    is_scan = true;
    for (int i = 0; i < 32; i++)
        submit(1, 1, 1, 100 * CLUSTER_MS, 0);
    cluster_run(&w, 4 * CLUSTER_S);

    ck_assert_uint_eq(count_jobs(0, 1, DONE, 4 * CLUSTER_S), 32);
}

/* One connection's jobs each wait five seconds for a stalled partition. */
TEST(stuck_requests_do_not_stop_their_class)
{
    for (unsigned ms = 0; ms < 20000; ms += 10) {
        if (ms % 100 == 0)
            submit(1, 1, 0, 0, 5 * CLUSTER_S);
        if (ms >= 2000)
            submit(1, 2, 0, 0, CLUSTER_MS);
        cluster_run(&w, 10 * CLUSTER_MS);
    }
    cluster_run(&w, CLUSTER_S);

    ck_assert_uint_eq(count_jobs(0, 2, DONE, CLUSTER_S), 1800);
}

/* The stuck requests come from one connection, from 30 of the bystander's own address, or from new
 * connections of another address. The bystander reads once a second. */
TEST_LOOP(stuck_requests_spare_an_occasional_client, 0, 3)
{
    size_t first = 0, served = 0;
    for (unsigned step = 0; step < 9000; step++) {
        first = step == 6000 ? job_count : first;
        submit(1, _i == 2 ? 2 : 1,
               _i == 0   ? 1
               : _i == 1 ? 1 + step % 30
                         : 1 + step,
               0, 5 * CLUSTER_S);
        if (step >= 6000 && step % 100 == 0)
            submit(1, 1, 0, 0, CLUSTER_MS);
        cluster_run(&w, 10 * CLUSTER_MS);
    }

    for (const struct job *job = jobs + first; job < jobs + job_count; job++)
        served += !job->ticket.connection && job->state == DONE && job->took_ns < 250 * CLUSTER_MS;
    ck_assert_uint_eq(served, 30);
}

/* Every job has a client and a connection of its own, and takes 1 ms or 200 ms of the server. */
TEST_LOOP(many_connections_do_not_escape_the_limit, 0, 2)
{
    const uint64_t work_ns = (_i ? 200 : 1) * CLUSTER_MS;
    size_t running_max = 0;
    for (unsigned ms = 0; ms < 30000; ms++) {
        for (unsigned i = 0; i < 2; i++)
            submit(1, job_count, job_count, work_ns, 0);
        cluster_run(&w, CLUSTER_MS);
        if (ms > 10000 && server_free_ns > w.now_ns + running_max * work_ns)
            running_max = (server_free_ns - w.now_ns) / work_ns;
    }

    ck_assert_uint_le(running_max, _i ? 16 : 300);
}

TEST(closing_refuses_the_waiting_tickets)
{
    static const struct repl_ticket_ops ops = {start, refuse, describe};
    jobs->ticket.ops = &ops;
    repl_ticket_enqueue(get_repl(), &jobs->ticket);
    cluster_node_stop(&w.nodes[0]);

    ck_assert_int_eq(jobs->state, REFUSED);
}

TEST(the_usual_latency_fades_on_a_quiet_node)
{
    struct repl *repl = get_repl();
    repl->usual_latency_ns = CLUSTER_S;
    repl->usual_latency_at_ns = repli_now(repl);
    ck_assert_uint_eq(repli_stretch_for_load(repl, 1, CLUSTER_S), CLUSTER_S);

    cluster_run(&w, 4 * CLUSTER_S);
    repli_event_begin(get_repl());
    ck_assert_uint_eq(repli_stretch_for_load(repl, 1, CLUSTER_S), 1);
    repli_event_end(repl);
}

TEST(round_trips_to_another_region_are_no_load)
{
    for (unsigned ms = 0; ms < 10000; ms++) {
        get_repl()->round_trip_ns = 300 * CLUSTER_MS;
        submit(1, 1, 0, 0, 600 * CLUSTER_MS);
        if (ms < 5000 && ms % 10) /* The load rises tenfold after five seconds. */
            repl_ticket_cancel(get_repl(), &jobs[job_count - 1].ticket);
        cluster_run(&w, CLUSTER_MS);
    }
    cluster_run(&w, 3 * CLUSTER_S);

    ck_assert_uint_eq(count_jobs(5000, 1, DONE, 2 * CLUSTER_S), 5000);
}

/* Each job takes three seconds, of which twelve are in flight at any time. */
TEST(a_few_slow_requests_wait_for_each_other)
{
    struct job *running[12] = {0};
    for (unsigned step = 0; step < 600; step++) {
        for (size_t i = 0; i < BASE_COUNT(running); i++)
            if (!running[i] || running[i]->state >= DONE)
                running[i] = submit(1, 1, i, 0, 3 * CLUSTER_S);
        cluster_run(&w, 100 * CLUSTER_MS);
    }

    ck_assert_uint_eq(count_jobs(0, 1, REFUSED, UINT64_MAX), 0);
}

TEST(refusals_are_reported_for_a_while)
{
    struct repl_shed shed[REPL_SHED_MAX];
    struct base_degraded report;
    for (uint64_t client = 1; client <= 20; client++)
        for (uint64_t i = 0; i < (client == 7 ? 1000 : 50); i++)
            submit(4, client, 0, 0, 10 * CLUSTER_S);
    cluster_run(&w, 3 * CLUSTER_S);

    ck_assert_uint_eq(repl_list_shed(get_repl(), shed), REPL_SHED_MAX);
    ck_assert_uint_eq(shed->count, count_jobs(0, 7, REFUSED, UINT64_MAX));
    repl_get_degraded(get_repl(), &report);
    ck_assert(strstr(report.causes[BASE_DEGRADED_SHEDDING_LOAD], " of client 7 for ks.t4, "));

    cluster_run(&w, 31 * CLUSTER_S);
    repl_get_degraded(get_repl(), &report);
    ck_assert(!base_degraded_has(report.states, BASE_DEGRADED_SHEDDING_LOAD));
}

/* Far more classes than the node remembers come and go, and their tickets are cancelled. */
TEST(cancelled_tickets_get_no_callback)
{
    for (uint64_t class = 0; class < 1000; class ++) {
        for (uint64_t i = 0; i < 24; i++)
            submit(class, 1, i % 3, 0, CLUSTER_MS);
        for (size_t i = job_count - 8; i < job_count; i++)
            repl_ticket_cancel(get_repl(), &jobs[i].ticket);
        cluster_run(&w, 2 * CLUSTER_MS);
    }
    cluster_run(&w, 5 * CLUSTER_S);

    ck_assert_uint_eq(count_jobs(0, 1, DONE, UINT64_MAX), 16000);
    ck_assert_uint_eq(count_jobs(0, 1, WAITING, UINT64_MAX), 8000);
}
