/* Consumers of a change feed, which run the production reader (features/cdc/merge.h) over the
 * simulated network.
 *
 * The clients write distinct numbers at QUORUM. A pass of a consumer must either fail, or leave it
 * with every number that was acknowledged before the pass began. The consumers differ in how much
 * happens between their passes, and in most passes some members seem to be down. */
#include "base/clock.h"
#include "base/consistency.h"
#include "features/cdc/merge.h"
#include "model/row/mutation.h"
#include "replication/replication.h"
#include "tests/sim/cluster_members.h"
#include "tests/sim/workload/workload.h"

enum { WRITES_MAX = 4096, FINAL_PASSES_MAX = 20 };
enum consumer_kind {
    FOLLOWER,   /* stores its cursor after every pass */
    SLEEPER,    /* returns to the cursor from before the first write */
    CURSORLESS, /* has no cursor */
    CONSUMER_KINDS
};

struct consumer {
    struct base_buf cursor;
    bool has[WRITES_MAX];
};

struct state {
    struct wl_run *run;
    uint32_t write_count, numbers[WL_CLIENTS_MAX];
    bool is_acknowledged[WRITES_MAX];
    struct consumer consumers[CONSUMER_KINDS];
    /* The current pass: */
    struct cdci_feed_port port;
    struct cluster_node *node; /* relays the calls */
    uint64_t generation;       /* of that node's process */
    const struct cluster_node *hidden[2];
    bool is_answered;
};

/* Writes. */

static void finish_write(struct wl_client *client, enum cm_outcome outcome)
{
    struct state *state = client->run->state;
    state->is_acknowledged[state->numbers[client->index]] = outcome == CM_ACKED;
}

static void ignore_row(struct wl_client *client, struct base_slice row)
{
    (void)client, (void)row;
}

static void start_request(struct wl_client *client)
{
    struct state *state = client->run->state;
    const int k = (int)rng_below(&client->run->w->rng, WL_PARTITIONS);
    uint8_t value[4];
    if (state->write_count == WRITES_MAX) {
        wl_start_read(client, 0, k, 0, BASE_CL_QUORUM, ignore_row);
        return;
    }
    state->numbers[client->index] = state->write_count;
    base_put_be32(value, state->write_count++);
    const struct model_cell cell = {.column = wl_column_id(client->run, 0, "v"),
                                    .ts = cluster_node_timestamp(client->base->node),
                                    .value = base_slice(value, sizeof value)};
    wl_add_row(client, 0, k, 0, &cell, 1);
    wl_start_write(client, BASE_CL_QUORUM, finish_write);
}

/* The reader's port. */

static void note_answer(struct repl_log_call *call)
{
    ((struct state *)call->ctx)->is_answered = true;
}

static bool is_answered(struct cluster_world *w, void *state)
{
    (void)w;
    return ((struct state *)state)->is_answered;
}

static bool is_hidden(const struct state *state, struct base_uuid host_id)
{
    for (size_t i = 0; i < BASE_COUNT(state->hidden); i++)
        if (state->hidden[i] && base_uuid_equal(state->hidden[i]->host_id, host_id))
            return true;
    return false;
}

static int call_members(struct cdci_feed_port *port, struct node_log_call *calls, size_t count,
                        struct base_err *err)
{
    struct state *state = BASE_CONTAINER(port, struct state, port);
    struct cluster_node *node = state->node;
    for (struct node_log_call *c = calls; c < calls + count; c++) {
        struct repl_log_call call = {.host_id = c->host_id,
                                     .request = c->request,
                                     .response = c->response,
                                     .done = note_answer,
                                     .ctx = state};
        if (!cluster_node_is_up(node) || node->paused || node->generation != state->generation)
            return base_err_set(err, BASE_E_UNAVAILABLE, "the consumer's node is gone");
        base_buf_reset(c->response);
        c->rc = BASE_E_UNAVAILABLE;
        if (is_hidden(state, c->host_id))
            continue;
        state->is_answered = false;
        cluster_node_sync_clock(node);
        repl_log_call_start(node->repl, &call);
        if (!cluster_run_until(state->run->w, is_answered, state, 600 * CLUSTER_S))
            cluster_fail(state->run->w, "a request for a change log did not finish");
        if ((c->rc = call.rc) != BASE_OK) {
            base_buf_reset(c->response);
            CL_OK(base_buf_put_str(c->response, call.err.text));
        }
    }
    return BASE_OK;
}

static uint64_t get_wall_ns(struct cdci_feed_port *port)
{
    struct state *state = BASE_CONTAINER(port, struct state, port);
    return (uint64_t)base_clock_wall(&state->node->clock.base).us * 1000;
}

/* Passes. */

static void receive(struct state *state, struct consumer *consumer, struct base_slice mutation)
{
    struct base_reader in = base_reader(mutation);
    struct model_mutation m;
    struct base_slice ckey, row;
    struct model_cell cell;
    if (!model_mutation_decode(&in, &m) || !model_mutation_next_row(&m.rows, &ckey, &row) ||
        !wl_find_cell(row, wl_column_id(state->run, 0, "v"), &cell) ||
        base_get_be32(cell.value.data) >= state->write_count)
        cluster_fail(state->run->w, "the feed has a change that nobody wrote");
    consumer->has[base_get_be32(cell.value.data)] = true;
}

/* Reads one pass from the consumer's cursor, which it then replaces. */
static int read_pass(struct state *state, struct consumer *consumer, struct base_err *err)
{
    struct cdci_merge *merge;
    struct cdc_change change;
    int rc;
    CL_OK(cdci_merge_open(&state->port, state->run->tables[0].id, base_buf_view(&consumer->cursor),
                          &merge, err));
    while ((rc = cdci_merge_next(merge, &change, err)) == BASE_OK) {
        base_buf_reset(&consumer->cursor);
        CL_OK(cdci_merge_put_cursor(merge, UINT64_MAX, &consumer->cursor));
        if (change.kind == CDC_CHANGE_END)
            break;
        if (change.kind == CDC_CHANGE_MUTATION)
            receive(state, consumer, change.bytes);
    }
    cdci_merge_close(merge);
    return rc;
}

/* Runs and checks a pass. Returns false if it has failed for a reason that may go away. */
static bool check_pass(struct state *state, enum consumer_kind kind, unsigned hidden_count)
{
    static const char *const names[] = {"follower", "sleeper", "cursorless"};
    struct cluster_world *w = state->run->w;
    const bool may_lose_logs = state->run->mix->options.may_lose_logs;
    struct consumer *stored = &state->consumers[kind], copy = *stored;
    struct base_err err = {0};
    bool is_due[WRITES_MAX];
    /* A query without a cursor does not report the losses before it. */
    if (!(state->node = cmb_draw(w)) || state->node->lost || (kind == CURSORLESS && may_lose_logs))
        return state->node && !state->node->lost;
    state->generation = state->node->generation;
    for (size_t i = 0; i < BASE_COUNT(state->hidden); i++)
        state->hidden[i] = i < hidden_count ? cmb_draw(w) : NULL;
    memcpy(is_due, state->is_acknowledged, sizeof is_due);
    base_buf_init(&copy.cursor, 1 << 20);
    CL_OK(base_buf_put_slice(&copy.cursor, base_buf_view(&stored->cursor)));
    const int rc = read_pass(state, &copy, &err);
    for (uint32_t i = 0; rc == BASE_OK && i < WRITES_MAX; i++)
        if (is_due[i] && !copy.has[i])
            cluster_fail(w, "the %s's feed skips write %u without an error", names[kind], i);
    if (rc == BASE_E_STALE && !may_lose_logs)
        cluster_fail(w, "the %s's cursor is refused: %s", names[kind], err.text);
    const bool is_kept = kind == FOLLOWER || (kind == SLEEPER && !stored->cursor.len);
    base_buf_fini(is_kept ? &stored->cursor : &copy.cursor);
    if (is_kept)
        *stored = copy;
    return rc == BASE_OK || rc == BASE_E_STALE;
}

static void check_all_consumers(struct wl_run *run)
{
    for (enum consumer_kind kind = 0; kind < CONSUMER_KINDS; kind++)
        for (int passes = 1; !check_pass(run->state, kind, 0); passes++) {
            if (passes == FINAL_PASSES_MAX * (int)run->w->options.nodes)
                cluster_fail(run->w, "the feed cannot be read although there is no fault");
            cluster_run(run->w, 100 * CLUSTER_MS);
        }
}

void wl_start_feed(struct wl_mix *mix)
{
    struct wl_run *run = &mix->runs[WL_FEED];
    struct state *state = run->state;
    if (!run->workload)
        return;
    state->run = run;
    state->port = (struct cdci_feed_port){call_members, get_wall_ns};
    for (enum consumer_kind kind = 0; kind < CONSUMER_KINDS; kind++)
        base_buf_init(&state->consumers[kind].cursor, 1 << 20);
    check_all_consumers(run);
}

void wl_poll_feed(struct wl_mix *mix)
{
    struct wl_run *run = &mix->runs[WL_FEED];
    if (!run->workload || !rng_one_in(&run->w->rng, 1000))
        return;
    const enum consumer_kind kind = (enum consumer_kind)rng_below(&run->w->rng, CONSUMER_KINDS);
    check_pass(run->state, kind, (unsigned)rng_below(&run->w->rng, 3));
}

static void check(struct wl_run *run)
{
    check_all_consumers(run);
    for (unsigned i = 0; i < 12; i++)
        check_pass(run->state, i % CONSUMER_KINDS, 1 + i % 2);
}

static void tear_down(struct wl_run *run)
{
    struct state *state = run->state;
    for (enum consumer_kind kind = 0; kind < CONSUMER_KINDS; kind++)
        base_buf_fini(&state->consumers[kind].cursor);
}

const struct wl_workload wl_feed = {
    .name = "feed",
    .tables = {{.name = "feed",
                .definition =
                    "CREATE TABLE feed (k int, c int, v int, PRIMARY KEY (k, c)) WITH cdc = true"}},
    .state_size = sizeof(struct state),
    .start_request = start_request,
    .check = check,
    .tear_down = tear_down,
};
