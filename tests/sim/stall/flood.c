/* The scenario stall_overload: a client offers several times what the links can carry.
 *
 * Every request of the flood has a partition of its own and takes a ticket, as one of a driver
 * does. A light client sends the same kind of request beside it. */
#include <inttypes.h>

#include "base/clock.h"
#include "base/consistency.h"
#include "tests/sim/stall/stall.h"

#define PEAK_NS (3 * CLUSTER_S)
#define FLOOD_NS (10 * CLUSTER_S)
#define RECOVERY_NS (5 * CLUSTER_S)
#define IN_TIME_NS (2 * CLUSTER_S) /* the timeout of the Java driver */
#define LIGHT_INTERVAL_NS (100 * CLUSTER_MS)
#define STEP_NS (10 * CLUSTER_MS)

enum { FIRST_KEY = 1000, PEAK_IN_FLIGHT = 24, BODY_BYTES = 2000 };
enum client { HEAVY, LIGHT };

struct flood {
    struct st_run *run;
    STAILQ_HEAD(, offer) offers;
    size_t count, pending;
};

struct offer {
    struct repl_ticket ticket;
    struct flood *flood;
    struct cluster_node *node;
    struct st_partition partition;
    struct st_request *request; /* while it runs */
    uint64_t sent_ns, ended_ns;
    int rc;
    STAILQ_ENTRY(offer) link;
};

static void end_offer(struct offer *o, int rc)
{
    o->rc = rc;
    o->ended_ns = o->flood->run->w.now_ns;
    o->flood->pending--;
}

static void on_done(struct st_request *r)
{
    struct offer *o = BASE_CONTAINER(r->partition, struct offer, partition);
    repl_permit_release(o->node->repl, &o->ticket.permit, true);
    end_offer(o, r->outcome.rc);
}

static void start(struct repl_ticket *ticket)
{
    struct offer *o = BASE_CONTAINER(ticket, struct offer, ticket);
    struct st_run *run = o->flood->run;

    /* The coordinator may still use a request after its callback, so it lives until the end. */
    o->request = cluster_must(malloc(sizeof *o->request));
    *o->request = (struct st_request){.run = run,
                                      .node = o->node,
                                      .kind = run->options.flood.kind,
                                      .partition = &o->partition,
                                      .rows = 1,
                                      .state = o->partition.key,
                                      .has_bodies = true,
                                      .consistency = BASE_CL_QUORUM,
                                      .done = on_done};
    run->written_bytes += st_get_rows_bytes(o->partition.table == ST_VIEWED ? 4 : 2, BODY_BYTES);
    st_start(o->request);
}

static void refuse(struct repl_ticket *ticket)
{
    end_offer(BASE_CONTAINER(ticket, struct offer, ticket), BASE_E_OVERLOADED);
}

static void describe(const struct repl_ticket *ticket, struct repl_shed *out)
{
    snprintf(out->client, sizeof out->client, "%s", ticket->client == HEAVY ? "heavy" : "light");
}

static void send_offer(struct flood *f, enum client client)
{
    static const struct repl_ticket_ops ops = {start, refuse, describe};
    struct cluster_world *w = &f->run->w;
    struct offer *o = cluster_must(malloc(sizeof *o));

    *o = (struct offer){
        .ticket = {.ops = &ops, .class = 1, .client = client},
        .flood = f,
        .node = &w->nodes[rng_below(&f->run->rng, w->options.nodes)],
        .partition = {f->run->options.flood.table, FIRST_KEY + (int)f->count++, 1, BODY_BYTES},
        .sent_ns = w->now_ns};
    STAILQ_INSERT_TAIL(&f->offers, o, link);
    f->pending++;

    cluster_node_sync_clock(o->node);
    repl_ticket_submit(o->node->repl, &o->ticket);
}

/* Offers `rate` requests a second, or keeps PEAK_IN_FLIGHT of them pending if that is 0. */
static void offer_load(struct flood *f, uint64_t for_ns, double rate)
{
    size_t sent = 0;

    for (uint64_t ns = 0; ns < for_ns; ns += STEP_NS) {
        for (; rate > 0 ? (double)sent < rate * (double)ns / 1e9 : f->pending < PEAK_IN_FLIGHT;
             sent++)
            send_offer(f, HEAVY);
        if (ns % LIGHT_INTERVAL_NS == 0)
            send_offer(f, LIGHT);
        cluster_run(&f->run->w, STEP_NS);
    }
}

static bool is_in_time(const struct offer *o)
{
    return o->ended_ns && o->rc == BASE_OK && o->ended_ns - o->sent_ns <= IN_TIME_NS;
}

/* Returns the requests a second that have succeeded in time during the last `ns`. */
static double get_goodput(const struct flood *f, uint64_t ns)
{
    const struct offer *o;
    size_t count = 0;

    STAILQ_FOREACH(o, &f->offers, link)
    count += is_in_time(o) && o->ended_ns + ns >= f->run->w.now_ns;
    return (double)count * 1e9 / (double)ns;
}

/* Checks that a refused write is on no replica, and a successful one on a majority. All requests
 * from `calm_ns` on must have succeeded in time. */
static void check_offer(const struct offer *o, uint64_t calm_ns)
{
    struct st_run *run = o->flood->run;
    if (!is_in_time(o) && o->sent_ns >= calm_ns)
        cluster_fail(&run->w, "a request after the flood ends after %" PRIu64 " ms: %s",
                     (o->ended_ns - o->sent_ns) / CLUSTER_MS, base_err_describe(o->rc));

    unsigned lacking = 0;
    for (size_t i = 0; i < run->w.options.nodes; i++)
        lacking += st_lacks_rows(run, &run->w.nodes[i], o->partition.table, o->partition.key, 1, 1);
    if (o->rc == BASE_OK ? lacking > 0 : o->rc == BASE_E_OVERLOADED && lacking < run->options.rf)
        cluster_fail(&run->w, "%u replicas lack partition %d, whose write has returned: %s",
                     lacking, o->partition.key, base_err_describe(o->rc));
}

/* Checks that at most 2 % of the requests that the light client and the bystanders have sent since
 * `began_ns` have failed or were late. The latter had sent `earlier_count` before. */
static void check_others(const struct flood *f, uint64_t began_ns, uint64_t earlier_count)
{
    uint64_t count = f->run->bystander_requests - earlier_count, bad = f->run->bystander_failures;
    const struct offer *o;

    STAILQ_FOREACH(o, &f->offers, link)
    {
        const bool counts = o->ticket.client == LIGHT && o->sent_ns >= began_ns && o->ended_ns;
        count += counts;
        bad += counts && !is_in_time(o);
    }
    if (bad * 50 > count)
        cluster_fail(&f->run->w, "%" PRIu64 " of the others' %" PRIu64 " requests have failed", bad,
                     count);
}

void st_flood(struct st_run *run)
{
    struct flood f = {.run = run, .offers = STAILQ_HEAD_INITIALIZER(f.offers)};
    struct repl_shed shed[REPL_SHED_MAX];
    const uint64_t began_ns = run->w.now_ns, earlier_count = run->bystander_requests,
                   calm_ns = began_ns + PEAK_NS + FLOOD_NS + RECOVERY_NS;

    run->excused_until_ns = calm_ns;
    offer_load(&f, PEAK_NS, 0);
    const double peak = get_goodput(&f, PEAK_NS / 2);
    offer_load(&f, FLOOD_NS, run->options.flood_factor * peak);
    const double goodput = get_goodput(&f, FLOOD_NS / 2);
    if (goodput < 0.6 * peak)
        cluster_fail(&run->w, "%.0f requests a second succeed in time, but the peak is %.0f",
                     goodput, peak);
    if (repl_list_shed(run->w.nodes[0].repl, shed) != 1 || strcmp(shed->client, "heavy") != 0)
        cluster_fail(&run->w, "the node does not report the heavy client alone");

    offer_load(&f, RECOVERY_NS, peak / 3);
    check_others(&f, began_ns, earlier_count);
    offer_load(&f, RECOVERY_NS, peak / 3);
    st_stop_bystanders(run);
    st_await_idle(run);

    for (struct offer *o; (o = STAILQ_FIRST(&f.offers));) {
        check_offer(o, calm_ns);
        STAILQ_REMOVE_HEAD(&f.offers, link);
        free(o->request);
        free(o);
    }
}
