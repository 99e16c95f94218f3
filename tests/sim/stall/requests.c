/* The requests of the stall scenarios, and the bystanders that send small ones all the time. */
#include <inttypes.h>

#include "base/clock.h"
#include "base/consistency.h"
#include "model/page/page.h"
#include "model/row/condition.h"
#include "model/type/key.h"
#include "tests/sim/stall/stall.h"

#define THINK_MAX_NS (100 * CLUSTER_MS)
#define RETRY_NS (20 * CLUSTER_MS)
/* A backlog has fast links, disks and jobs, with which a bystander needs a few milliseconds. */
#define BACKLOG_BOUND_NS (50 * CLUSTER_MS)

enum { BYSTANDER_BYTES = 1024 }; /* of all messages of one request on one link */

bool st_is_healthy(const struct cluster_node *node)
{
    return cluster_node_is_up(node) && !node->is_disk_full &&
           (node->coordinator_only || repl_stage(node->repl) == REPL_MEMBER);
}

/* Keys and rows. */

const struct model_table *st_get_table(const struct st_run *run, enum st_table table)
{
    return model_schema_table(run->schema, BASE_SLICE_LIT("ks"),
                              base_slice_str(st_table_names[table]));
}

static uint32_t get_column(const struct model_table *table, const char *name)
{
    return model_table_column(table, base_slice_str(name))->id;
}

struct base_slice st_encode_pkey(struct base_arena *arena, int key)
{
    struct base_buf out;
    uint8_t value[4];
    base_put_be32(value, (uint32_t)key);
    base_buf_init_in_arena(&out, arena, 64);
    CL_OK(model_pkey_put(base_slice(value, sizeof value), &out));
    return base_buf_view(&out);
}

static struct base_slice encode_ckey(struct base_arena *arena, unsigned row)
{
    struct base_buf out;
    uint8_t value[4];
    bool is_exact = true;
    base_put_be32(value, row);
    base_buf_init_in_arena(&out, arena, 64);
    CL_OK(model_ckey_put(model_type_scalar(MODEL_TYPE_INT), false, base_slice(value, sizeof value),
                         &out, &is_exact, NULL));
    CL_OK(model_ckey_end(MODEL_KEY_AT, &out));
    return base_buf_view(&out);
}

int st_get_state(const struct model_table *table, struct base_slice row)
{
    struct model_cell cell;
    return wl_find_cell(row, get_column(table, "state"), &cell)
               ? (int)base_get_be32(cell.value.data)
               : 0;
}

/* Returns the row that the request writes. Its body is random, so that no delta can replace it. */
static struct base_slice encode_row(struct st_request *r, const struct model_table *table,
                                    int64_t ts)
{
    const size_t body_len = r->has_bodies ? r->partition->body_bytes : 0;
    uint8_t state[4], *body = cluster_must(malloc(body_len + 1));
    base_put_be32(state, (uint32_t)r->state);
    rng_fill(&r->run->rng, body, body_len);
    const struct model_cell cells[] = {
        {.column = get_column(table, "state"), .ts = ts, .value = base_slice(state, sizeof state)},
        {.column = get_column(table, "body"), .ts = ts, .value = base_slice(body, body_len)}};
    const size_t first = body_len && cells[1].column < cells[0].column;

    struct model_row_builder builder;
    struct base_buf row;
    base_buf_init_in_arena(&row, &r->arena, body_len + 256);
    CL_OK(model_row_begin(&builder, &row, ts));
    CL_OK(model_row_put_liveness(&builder, 0, 0));
    CL_OK(model_row_put_cell(&builder, &cells[first]));
    if (body_len)
        CL_OK(model_row_put_cell(&builder, &cells[!first]));
    model_row_end(&builder);
    free(body);
    return base_buf_view(&row);
}

static void put_mutation(struct st_request *r, const struct model_table *table, int key,
                         unsigned count)
{
    const int64_t ts = cluster_node_timestamp(r->node);
    struct model_mutation_row_part *rows =
        cluster_must(base_arena_alloc(&r->arena, count * sizeof *rows));
    for (unsigned i = 0; i < count; i++) {
        rows[i].ckey = encode_ckey(&r->arena, r->first_row + i);
        rows[i].row = encode_row(r, table, ts);
    }
    CL_OK(model_mutation_put(&r->mutations, table->id, st_encode_pkey(&r->arena, key),
                             MODEL_DELETION_NONE, (struct base_slice){0}, NULL, 0, rows, count));
}

/* Requests. */

static void finish(struct st_request *r, const struct repl_outcome *outcome)
{
    r->outcome = *outcome;
    r->is_pending = false;
    base_buf_fini(&r->mutations);
    base_arena_fini(&r->arena);
    model_schema_release(r->schema);
    if (r->done)
        r->done(r);
}

static void finish_write(struct repl_write *write)
{
    finish(write->ctx, &write->outcome);
}

static void finish_commit(struct repl_transaction *transaction)
{
    finish(transaction->ctx, &transaction->outcome);
}

static int decide(struct model_transaction *spec, struct base_err *err)
{
    (void)err;
    spec->mutations = spec->footprint;
    spec->mutation_count = 1;
    return BASE_OK;
}

static void start_commit(struct st_request *r, const struct model_table *table)
{
    r->cmd.slices.count = 1;
    r->spec_read = (struct model_transaction_read){.table = table, .cmd = &r->cmd};
    r->spec_partition = (struct model_transaction_partition){table->id, r->cmd.pkey};
    r->spec = (struct model_transaction){.reads = &r->spec_read,
                                         .read_count = 1,
                                         .partitions = &r->spec_partition,
                                         .partition_count = 1,
                                         .footprint = base_buf_view(&r->mutations),
                                         .consistency = r->consistency,
                                         .decide = decide};
    r->transaction = (struct repl_transaction){.spec = &r->spec, .done = finish_commit, .ctx = r};
    repl_transaction_start(r->node->repl, &r->transaction);
}

/* The condition of an LWT is that a row which nobody writes does not exist. */
static void start_write(struct st_request *r, const struct model_table *table)
{
    struct base_buf condition;
    base_buf_init_in_arena(&condition, &r->arena, 256);
    if (r->kind == ST_LWT) {
        CL_OK(base_buf_put_varint(&condition, 1));
        CL_OK(model_condition_put_row(&condition, MODEL_CONDITION_NOT_EXISTS,
                                      encode_ckey(&r->arena, INT32_MAX)));
    }
    if (r->kind == ST_BATCH)
        put_mutation(r, table, -r->partition->key, 1);

    r->write = (struct repl_write){.spec = {.mutations = base_buf_view(&r->mutations),
                                            .mutation_count = r->kind == ST_BATCH ? 2 : 1,
                                            .condition = base_buf_view(&condition),
                                            .consistency = r->consistency,
                                            .logged = r->kind == ST_BATCH},
                                   .done = finish_write,
                                   .ctx = r};
    repl_write_start(r->node->repl, &r->write);
}

static void note_rows(struct st_request *r)
{
    const struct model_merge_options live_only = {
        .purge = {.now_s = r->cmd.now_s, .purgeable_ts = INT64_MAX, .live_only = true}};
    const struct base_slice pkey = st_encode_pkey(&r->arena, r->partition->key);
    struct model_source *stored, *live;
    struct model_rows rows = {0};
    struct model_live_row row;
    struct base_err err;
    CL_OK(model_page_open_source(r->read.page, false, NULL, &stored, &err));
    CL_OK(model_merge_open(&stored, 1, &live_only, &live, &err));

    model_rows_open(&rows, &r->cmd, r->read.table, live);
    for (;;) {
        CL_OK(model_rows_next(&rows, &row, &err));
        if (!row.pkey.len)
            break;
        for (size_t i = 0; i < BASE_COUNT(r->found); i++)
            if (base_slice_equal(row.pkey, pkey) && base_slice_equal(row.ckey, r->ranges[i].lo))
                r->found[i] = st_get_state(r->read.table, row.row);
    }
    model_rows_close(&rows);
}

static void on_page(struct repl_read *read)
{
    struct st_request *r = read->ctx;
    const struct repl_outcome outcome = read->outcome;
    if (outcome.rc == BASE_OK)
        note_rows(r);
    if (outcome.rc == BASE_OK && read->more) {
        repl_read_next(r->node->repl, read);
        return;
    }

    repl_read_close(r->node->repl, read);
    finish(r, &outcome);
}

static void start_read(struct st_request *r, const struct model_table *table)
{
    if (r->kind == ST_SCAN)
        r->cmd.pkey = (struct base_slice){0};
    r->found[0] = r->found[1] = 0;
    r->read = (struct repl_read){.cmd = &r->cmd,
                                 .table = table,
                                 .consistency = r->consistency,
                                 .page_rows_max = 100,
                                 .done = on_page,
                                 .ctx = r};
    repl_read_start(r->node->repl, &r->read);
}

void st_start(struct st_request *r)
{
    const struct st_partition *p = r->partition;
    BASE_ASSERT(!r->is_pending);
    cluster_node_sync_clock(r->node);
    r->is_pending = true;
    r->schema = model_schema_acquire(repl_schema(r->node->repl));
    base_arena_init(&r->arena);
    base_buf_init(&r->mutations, 64u << 20);

    const struct model_table *table =
        model_schema_table_by_id(r->schema, st_get_table(r->run, p->table)->id);
    const struct base_slice first = encode_ckey(&r->arena, 0),
                            last = encode_ckey(&r->arena, p->rows - 1);
    r->ranges[0] = (struct model_range){first, first};
    r->ranges[1] = (struct model_range){last, last};
    r->cmd = MODEL_READ_INIT;
    r->cmd.table_id = table->id;
    r->cmd.pkey = st_encode_pkey(&r->arena, p->key);
    r->cmd.slices = (struct model_slices){r->ranges, p->rows > 1 ? 2 : 1};
    r->cmd.epoch = r->schema->epoch;
    r->cmd.now_s = base_clock_wall_s(&r->node->clock.base);

    if (r->kind >= ST_READ) {
        start_read(r, table);
        return;
    }

    put_mutation(r, table, p->key, r->rows);
    if (r->kind == ST_COMMIT)
        start_commit(r, table);
    else
        start_write(r, table);
}

bool st_asks_for_retry(const struct repl_outcome *outcome)
{
    return outcome->rc == BASE_E_STALE || outcome->rc == BASE_E_BUSY;
}

const char *st_describe(const struct st_request *r)
{
    static char text[ST_TEXT_SIZE];
    char rows[64] = "";
    if (r->kind < ST_READ)
        snprintf(rows, sizeof rows, " of %u rows (%" PRIu64 " bytes)", r->rows,
                 st_get_rows_bytes(r->rows, r->has_bodies ? r->partition->body_bytes : 0));
    snprintf(text, sizeof text, "the %s%s of partition %d of %s through %s (%s%s%.600s)",
             st_kind_names[r->kind], rows, r->partition->key, st_table_names[r->partition->table],
             r->node->address, r->is_pending ? "still pending" : base_err_describe(r->outcome.rc),
             r->is_pending || r->outcome.rc == BASE_OK ? "" : ": ",
             r->is_pending || r->outcome.rc == BASE_OK ? "" : r->outcome.err.text);
    return text;
}

/* Bystanders. */

static bool is_excused(const struct st_bystander *b)
{
    return b->began_ns < b->request.run->excused_until_ns;
}

static void miss_deadline(struct cluster_world *w, struct cluster_event *event)
{
    const struct st_bystander *b = BASE_CONTAINER(event, struct st_bystander, deadline);
    if (!is_excused(b))
        cluster_fail(w, "a bystander has waited for %" PRIu64 " ms: %s",
                     (w->now_ns - b->began_ns) / CLUSTER_MS, st_describe(&b->request));
}

static void repeat_request(struct cluster_world *w, struct cluster_event *event)
{
    (void)w;
    st_start(&BASE_CONTAINER(event, struct st_bystander, next)->request);
}

static void begin_request(struct cluster_world *w, struct cluster_event *event)
{
    struct st_bystander *b = BASE_CONTAINER(event, struct st_bystander, next);
    struct st_request *r = &b->request;
    struct st_run *run = r->run;
    if (run->are_bystanders_stopping || !st_is_healthy(r->node))
        return;

    r->kind = (enum st_kind)rng_below(&run->rng, ST_SCAN);
    if (r->kind != ST_READ) {
        r->state = ++b->partition.attempted;
        run->written_bytes += st_get_rows_bytes(2, 0);
    }

    b->began_ns = w->now_ns;
    run->bystander_requests++;
    cluster_post(w, &b->deadline, NULL,
                 run->options.has_backlog ? BACKLOG_BOUND_NS
                                          : st_get_bound_ns(r->node, r->kind, BYSTANDER_BYTES),
                 miss_deadline);
    st_start(r);
}

static void end_request(struct st_request *r)
{
    struct st_bystander *b = BASE_CONTAINER(r, struct st_bystander, request);
    struct st_run *run = r->run;
    struct cluster_world *w = &run->w;
    const bool is_alive = cluster_node_is_up(r->node);
    if (is_alive && st_asks_for_retry(&r->outcome)) {
        cluster_post(w, &b->next, NULL, RETRY_NS, repeat_request);
        return;
    }

    run->bystander_failures += r->outcome.rc != BASE_OK || !cluster_is_posted(&b->deadline);
    cluster_cancel(w, &b->deadline);
    if (r->outcome.rc != BASE_OK && is_alive && !is_excused(b))
        cluster_fail(w, "a bystander fails after %" PRIu64 " ms: %s",
                     (w->now_ns - b->began_ns) / CLUSTER_MS, st_describe(r));
    if (r->outcome.rc == BASE_OK && r->kind != ST_READ)
        b->partition.acknowledged = r->state;
    else if (r->outcome.rc == BASE_OK && r->found[0] < b->partition.acknowledged)
        cluster_fail(w, "a bystander misses its own write: %s", st_describe(r));

    if (!is_excused(b) && w->now_ns - b->began_ns > run->bystander_slowest_ns)
        run->bystander_slowest_ns = w->now_ns - b->began_ns;
    if (is_alive)
        cluster_post(w, &b->next, NULL, rng_below(&run->rng, THINK_MAX_NS), begin_request);
}

/* The last member and the last client are those that the faults strike. */
void st_start_bystanders(struct st_run *run)
{
    struct cluster_world *w = &run->w;
    const bool spares_last_member = !run->options.fault && !run->options.has_outage;
    for (size_t i = 0; i + 1 < w->node_count; i++) {
        if (i + 1 == w->options.nodes && !spares_last_member)
            continue;

        BASE_ASSERT(run->bystander_count < ST_BYSTANDERS_MAX);
        struct st_bystander *b = &run->bystanders[run->bystander_count++];
        b->partition = (struct st_partition){.table = ST_BYSTANDER, .key = (int)i + 1, .rows = 1};
        b->request = (struct st_request){.run = run,
                                         .node = &w->nodes[i],
                                         .partition = &b->partition,
                                         .rows = 1,
                                         .consistency = BASE_CL_QUORUM,
                                         .done = end_request};
        cluster_post(w, &b->next, NULL, 0, begin_request);
    }
}

static bool have_stopped(struct cluster_world *w, void *ctx)
{
    const struct st_run *run = ctx;
    (void)w;
    for (size_t i = 0; i < run->bystander_count; i++)
        if (run->bystanders[i].request.is_pending || cluster_is_posted(&run->bystanders[i].next))
            return false;
    return true;
}

void st_stop_bystanders(struct st_run *run)
{
    run->are_bystanders_stopping = true;
    if (!cluster_run_until(&run->w, have_stopped, run, 60 * CLUSTER_S))
        cluster_fail(&run->w, "the last request of a bystander never ends");
}
