/* The requests of an episode (clients.h).
 *
 * Most requests name only some rows of a partition, so that a later write does not hide the loss of
 * an earlier one. Each attempt to write has its own value. A refused or repeated attempt is left
 * out of the history, which therefore cannot explain a read of its value. */
#include "tests/sim/swarm/clients.h"

#include "base/clock.h"
#include "base/consistency.h"
#include "model/page/page.h"
#include "model/row/mutation.h"
#include "model/row/transaction.h"
#include "tests/sim/workload/workload.h"

#define PROGRESS_MAX_NS (20 * CLUSTER_S)
#define REQUESTS_MAX_NS (120 * CLUSTER_S)
/* A stored value is this plus the value in the history, so that it can be found in a message. */
#define VALUE_MARK UINT64_C(0x737761726d210000)

enum { PADDING = 34, FIRST_PADDING_KEY = 1 << 30, IMPOSSIBLE_VALUE = UINT16_MAX };

static const char *const kind_names[SW_KINDS] = {"LWT",
                                                 "transaction",
                                                 "paused transaction",
                                                 "large transaction",
                                                 "failing LWT",
                                                 "read-only transaction",
                                                 "aborted transaction",
                                                 "SERIAL read",
                                                 "QUORUM read",
                                                 "range read"};

struct sw_request {
    struct sw_request *next;
    struct sw_episode *episode;
    struct cluster_event event; /* starts or continues the request */
    struct cluster_node *node;  /* NULL before the start */
    struct model_schema *schema;
    enum sw_kind kind;
    struct sw_step step;
    bool may_have_written;
    struct base_arena arena;

    struct repl_write write;
    struct repl_read read;
    struct repl_transaction transaction;
    struct model_transaction spec;
    struct model_transaction_read reads[SW_KEYS];
    struct model_transaction_partition partitions[SW_KEYS + PADDING];
    struct model_read commands[SW_KEYS];
    struct model_range ranges[SW_KEYS][SW_ROWS];
};

static void post_random_request(struct sw_episode *e, unsigned kinds, unsigned cells,
                                uint64_t after_ns);

/* Keys and rows. */

static struct base_buf make_buffer(struct sw_request *r)
{
    struct base_buf buf;
    base_buf_init_in_arena(&buf, &r->arena, 4096);
    return buf;
}

static struct base_slice encode_pkey(struct sw_request *r, uint32_t key)
{
    struct base_buf out = make_buffer(r);
    cl_put_pkey(&(struct cm_table){.int_keys = true}, r->episode->first_key + key, &out);
    return base_buf_view(&out);
}

static struct base_slice encode_ckey(struct sw_request *r, unsigned cell)
{
    struct base_buf out = make_buffer(r);
    cl_put_ckey(&(struct cm_table){0}, cell % SW_ROWS, MODEL_KEY_AT, &out);
    return base_buf_view(&out);
}

static struct base_slice encode_value(uint16_t value, uint8_t out[8])
{
    base_put_be64(out, VALUE_MARK + value);
    return base_slice(out, 8);
}

static const struct model_table *get_table(const struct sw_request *r, unsigned key)
{
    return model_schema_table_by_id(r->schema, r->episode->tables[key]->id);
}

static uint32_t get_column(const struct sw_request *r)
{
    return model_table_column(r->episode->tables[0], BASE_SLICE_LIT("v"))->id;
}

/* Returns the key of a request that reads one partition. */
static unsigned get_key(const struct sw_request *r)
{
    return r->step.reads & sw_get_cells(0) ? 0 : 1;
}

/* Draws a new value, and returns the mutations that write it. */
static struct base_slice encode_mutations(struct sw_request *r, size_t *count)
{
    struct sw_episode *e = r->episode;
    struct base_buf out = make_buffer(r), row = make_buffer(r);
    struct model_cell written = {.column = get_column(r), .ts = cluster_node_timestamp(r->node)};
    uint8_t bytes[8];
    r->step.value = e->deletes && rng_one_in(&e->w->rng, 3) ? 0 : ++e->last_value;
    if (r->step.value) {
        written.value = encode_value(r->step.value, bytes);
    } else {
        written.flags = MODEL_CELL_DEAD;
        written.local_s = base_clock_wall_s(&r->node->clock.base);
    }

    struct model_row_builder builder;
    CL_OK(model_row_begin(&builder, &row, written.ts));
    CL_OK(model_row_put_cell(&builder, &written));
    model_row_end(&builder);

    *count = 0;
    for (unsigned cell = 0; cell < SW_CELLS; cell++) {
        if (!(r->step.writes >> cell & 1))
            continue;
        CL_OK(model_mutation_put_row(&out, e->tables[cell / SW_ROWS]->id,
                                     encode_pkey(r, cell / SW_ROWS), encode_ckey(r, cell),
                                     base_buf_view(&row)));
        ++*count;
    }
    return base_buf_view(&out);
}

static struct model_read *build_command(struct sw_request *r, unsigned key)
{
    struct model_read *cmd = &r->commands[key];
    *cmd = MODEL_READ_INIT;
    cmd->table_id = get_table(r, key)->id;
    cmd->pkey = encode_pkey(r, key);
    cmd->epoch = r->schema->epoch;
    cmd->now_s = base_clock_wall_s(&r->node->clock.base);

    size_t count = 0;
    for (unsigned cell = key * SW_ROWS; cell < (key + 1) * SW_ROWS; cell++)
        if (r->step.reads >> cell & 1)
            r->ranges[key][count++] =
                (struct model_range){encode_ckey(r, cell), encode_ckey(r, cell)};
    cmd->slices = count < SW_ROWS ? (struct model_slices){r->ranges[key], count} : model_slices_all;
    return cmd;
}

static void see_row(struct sw_request *r, unsigned key, struct base_slice ckey,
                    struct base_slice row)
{
    struct model_cell found;
    for (unsigned cell = key * SW_ROWS; cell < (key + 1) * SW_ROWS; cell++)
        if (base_slice_equal(ckey, encode_ckey(r, cell)) &&
            wl_find_cell(row, get_column(r), &found))
            r->step.seen[cell] = (uint16_t)base_get_be64(found.value.data);
}

/* Notes the rows of one partition, and closes their source. */
static void see_rows(struct sw_request *r, unsigned key, struct model_source *live)
{
    const struct base_slice pkey = encode_pkey(r, key);
    struct model_rows rows = {0};
    struct model_live_row row;
    struct base_err err;

    model_rows_open(&rows, &r->commands[key], get_table(r, key), live);
    do {
        CL_OK(model_rows_next(&rows, &row, &err));
        if (base_slice_equal(row.pkey, pkey))
            see_row(r, key, row.ckey, row.row);
    } while (row.pkey.len);
    model_rows_close(&rows);
}

/* Outcomes. */

static void free_request(struct cluster_world *w, struct cluster_event *event)
{
    struct sw_request *r = BASE_CONTAINER(event, struct sw_request, event);
    struct sw_request **at = &r->episode->requests;
    (void)w;
    while (*at != r)
        at = &(*at)->next;
    *at = r->next;

    model_schema_release(r->schema);
    base_arena_fini(&r->arena);
    free(r);
}

static void record_success(struct sw_request *r)
{
    struct sw_episode *e = r->episode;
    const bool is_atomic = r->kind != SW_QUORUM_READ && r->kind != SW_RANGE_READ;
    r->step.end_ns = e->w->now_ns;
    e->successes[r->kind]++;
    if (is_atomic)
        sw_history_add(&e->history, &r->step);

    for (unsigned cell = 0; cell < SW_CELLS; cell++) {
        struct sw_step part = r->step;
        part.reads &= 1u << cell;
        if (part.reads && !is_atomic)
            sw_history_add(&e->history, &part);
        if (part.reads)
            e->known[cell] = part.seen[cell];
        if (part.writes >> cell & 1)
            e->known[cell] = part.value;
    }

    /* A write is most easily missed just after its acknowledgement. */
    for (unsigned n = 0; n < 3 && r->step.writes && e->read_kinds; n++)
        post_random_request(e, e->read_kinds, r->step.writes,
                            1 + cluster_draw_ns(e->w, e->unit_ns));
}

static void record_failure(struct sw_request *r, const struct repl_outcome *outcome)
{
    const int rc = outcome->rc;
    const bool is_dying = r->node->state == CLUSTER_NODE_DYING;
    const bool is_temporary = rc == BASE_E_TIMEOUT || rc == BASE_E_UNKNOWN ||
                              rc == BASE_E_UNAVAILABLE || rc == BASE_E_OVERLOADED ||
                              rc == BASE_E_BUSY || rc == BASE_E_STALE || rc == BASE_E_CLOSED;
    if (!is_dying && !is_temporary && !(r->kind == SW_ABORTED && rc == BASE_E_INVALID))
        cluster_fail(r->episode->w, "%s through %s ends with %s: %s", r->step.name,
                     r->node->address, base_err_describe(rc), outcome->err.text);

    r->episode->last_error = outcome->err;
    if (r->may_have_written && (is_dying || base_err_outcome(rc) == BASE_OUTCOME_MAYBE))
        sw_history_add(&r->episode->history, &r->step);
}

static void end_request(struct sw_request *r, const struct repl_outcome *outcome)
{
    struct cluster_world *w = r->episode->w;
    if (w->trace.out)
        fprintf(w->trace.out, "    %s ends %s of value %u: %s: %s\n", r->node->address,
                r->step.name, r->step.value, base_err_describe(outcome->rc), outcome->err.text);

    if (outcome->rc == BASE_OK || outcome->rc == BASE_E_CONDITION)
        record_success(r);
    else
        record_failure(r, outcome);
    cluster_post(w, &r->event, NULL, 0, free_request);
}

static int get_quorum(const struct sw_request *r)
{
    return r->episode->is_local ? BASE_CL_LOCAL_QUORUM : BASE_CL_QUORUM;
}

/* Lightweight transactions. */

/* Turns the step of a failed condition into a read of the returned rows. */
static void see_current_rows(struct sw_request *r)
{
    const struct sw_step expected = r->step;
    struct base_reader in = base_reader(r->write.current);
    struct base_slice ckey, row;
    uint64_t count = 0;
    r->step.writes = 0;
    memset(r->step.seen, 0, sizeof r->step.seen);

    BASE_ASSERT(base_get_varint(&in, &count));
    while (base_get_bytes(&in, &ckey) && base_get_bytes(&in, &row))
        see_row(r, get_key(r), ckey, row);
    if (memcmp(expected.seen, r->step.seen, sizeof expected.seen) == 0)
        cluster_fail(r->episode->w, "a condition fails although the returned rows meet it");
}

static void finish_lwt(struct repl_write *write)
{
    if (write->outcome.rc == BASE_E_CONDITION)
        see_current_rows(write->ctx);
    end_request(write->ctx, &write->outcome);
}

static void put_condition(struct sw_request *r, unsigned cell, struct base_buf *out)
{
    uint8_t bytes[8];
    r->step.seen[cell] = r->kind == SW_LWT ? r->episode->known[cell] : IMPOSSIBLE_VALUE;
    const struct model_condition_operand operand = {.value =
                                                        encode_value(r->step.seen[cell], bytes)};
    if (r->step.seen[cell])
        CL_OK(model_condition_put_column(out, encode_ckey(r, cell), get_column(r),
                                         MODEL_CONDITION_EQ, MODEL_CONDITION_WHOLE,
                                         (struct base_slice){0}, 0, &operand, 1));
    else
        CL_OK(model_condition_put_row(out, MODEL_CONDITION_NOT_EXISTS, encode_ckey(r, cell)));
}

static void start_lwt(struct sw_request *r)
{
    struct base_buf conditions = make_buffer(r);
    CL_OK(base_buf_put_varint(&conditions, (uint64_t)__builtin_popcount(r->step.reads)));
    for (unsigned cell = 0; cell < SW_CELLS; cell++)
        if (r->step.reads >> cell & 1)
            put_condition(r, cell, &conditions);

    r->may_have_written = r->kind == SW_LWT;
    r->write = (struct repl_write){.done = finish_lwt, .ctx = r};
    r->write.spec.mutations = encode_mutations(r, &r->write.spec.mutation_count);
    r->write.spec.condition = base_buf_view(&conditions);
    r->write.spec.consistency = rng_one_in(&r->episode->w->rng, 2) ? BASE_CL_ONE : get_quorum(r);
    r->write.spec.local_serial = r->episode->is_local;
    repl_write_start(r->node->repl, &r->write);
}

/* Transactions. */

static int decide(struct model_transaction *spec, struct base_err *err)
{
    struct sw_request *r = spec->ctx;
    memset(r->step.seen, 0, sizeof r->step.seen);
    for (size_t n = 0; n < spec->read_count; n++) {
        see_rows(r, (unsigned)(r->reads[n].cmd - r->commands), r->reads[n].rows);
        r->reads[n].rows = NULL;
    }
    if (r->kind == SW_ABORTED)
        return base_err_set(err, BASE_E_INVALID, "the client aborts the transaction");

    r->may_have_written = r->step.writes && !spec->pauses;
    if (r->may_have_written)
        spec->mutations = encode_mutations(r, &spec->mutation_count);
    return BASE_OK;
}

static void finish_transaction(struct repl_transaction *transaction);

static void submit_transaction(struct sw_request *r, bool pauses)
{
    size_t count;
    r->spec.pauses = pauses;
    if (r->step.writes && !pauses)
        r->spec.footprint = encode_mutations(r, &count);
    r->transaction =
        (struct repl_transaction){.spec = &r->spec, .done = finish_transaction, .ctx = r};
    repl_transaction_start(r->node->repl, &r->transaction);
}

/* Continues a paused transaction, or reads the next page. */
static void continue_request(struct cluster_world *w, struct cluster_event *event)
{
    struct sw_request *r = BASE_CONTAINER(event, struct sw_request, event);
    (void)w;
    if (r->kind == SW_PAUSED)
        submit_transaction(r, false);
    else
        repl_read_next(r->node->repl, &r->read);
}

static void finish_transaction(struct repl_transaction *transaction)
{
    struct sw_request *r = transaction->ctx;
    struct cluster_world *w = r->episode->w;
    if (!r->spec.pauses || transaction->outcome.rc != BASE_OK)
        end_request(r, &transaction->outcome);
    else if (cluster_node_is_up(r->node))
        cluster_post(w, &r->event, r->node, cluster_draw_ns(w, 8 * r->episode->unit_ns),
                     continue_request);
    else
        cluster_post(w, &r->event, NULL, 0, free_request);
}

static void start_transaction(struct sw_request *r)
{
    struct model_transaction *spec = &r->spec;
    *spec = (struct model_transaction){.reads = r->reads,
                                       .partitions = r->partitions,
                                       .consistency = get_quorum(r),
                                       .local_serial = r->episode->is_local,
                                       .decide = decide,
                                       .ctx = r};

    for (unsigned key = 0; key < r->episode->key_count; key++) {
        if (r->step.reads & sw_get_cells(key))
            r->reads[spec->read_count++] = (struct model_transaction_read){
                .table = get_table(r, key), .cmd = build_command(r, key)};
        if ((r->step.reads | r->step.writes) & sw_get_cells(key))
            r->partitions[spec->partition_count++] =
                (struct model_transaction_partition){get_table(r, key)->id, encode_pkey(r, key)};
    }
    for (uint32_t n = 0; r->kind == SW_LARGE && n < PADDING; n++)
        r->partitions[spec->partition_count++] = (struct model_transaction_partition){
            get_table(r, 0)->id, encode_pkey(r, FIRST_PADDING_KEY + (n << 20))};

    submit_transaction(r, r->kind == SW_PAUSED);
}

/* Reads. */

static void finish_page(struct repl_read *read)
{
    struct sw_request *r = read->ctx;
    struct repl_outcome outcome = read->outcome;
    if (!cluster_node_is_up(r->node))
        outcome.rc = BASE_E_CLOSED;

    if (outcome.rc == BASE_OK) {
        const struct model_merge_options live_only = {
            .purge = {.now_s = read->cmd->now_s, .purgeable_ts = INT64_MAX, .live_only = true}};
        struct model_source *stored, *live;
        CL_OK(model_page_open_source(read->page, false, NULL, &stored, &outcome.err));
        CL_OK(model_merge_open(&stored, 1, &live_only, &live, &outcome.err));
        see_rows(r, get_key(r), live);
    }

    if (outcome.rc == BASE_OK && read->more) {
        cluster_post(r->episode->w, &r->event, r->node, 0, continue_request);
    } else {
        repl_read_close(r->node->repl, read);
        end_request(r, &outcome);
    }
}

static void start_read(struct sw_request *r)
{
    struct model_read *cmd = build_command(r, get_key(r));
    if (r->kind == SW_RANGE_READ) {
        if (!rng_one_in(&r->episode->w->rng, 8)) {
            cmd->token_after = model_token_get(cmd->pkey.data) - 1;
            cmd->token_upto = cmd->token_after + 2;
        }
        cmd->pkey = (struct base_slice){0};
    }

    const int serial = r->episode->is_local ? BASE_CL_LOCAL_SERIAL : BASE_CL_SERIAL;
    r->read = (struct repl_read){.cmd = cmd,
                                 .table = get_table(r, get_key(r)),
                                 .consistency = r->kind == SW_SERIAL_READ ? serial : BASE_CL_QUORUM,
                                 .page_rows_max = 1000,
                                 .done = finish_page,
                                 .ctx = r};
    repl_read_start(r->node->repl, &r->read);
}

/* Scheduling. */

static bool can_coordinate(const struct sw_episode *e, const struct cluster_node *node)
{
    if (!cluster_node_is_up(node) || (e->is_local && cl_node_dc(node) != 0))
        return false;

    for (unsigned key = 0; key < e->key_count; key++)
        if (!model_schema_table_by_id(repl_schema(node->repl), e->tables[key]->id))
            return false;
    return repl_stage(node->repl) == REPL_MEMBER;
}

static void start_request(struct cluster_world *w, struct cluster_event *event)
{
    struct sw_request *r = BASE_CONTAINER(event, struct sw_request, event);
    for (unsigned attempt = 0; !r->node || !can_coordinate(r->episode, r->node); attempt++) {
        if (attempt == 10) {
            free_request(w, event);
            return;
        }
        r->node = &w->nodes[rng_below(&w->rng, w->node_count)];
    }

    cluster_node_sync_clock(r->node);
    r->schema = model_schema_acquire(repl_schema(r->node->repl));
    r->step.node = r->node->index;
    r->step.begin_ns = w->now_ns;
    if (w->trace.out)
        fprintf(w->trace.out, "    %s starts %s\n", r->node->address, r->step.name);

    if (r->kind == SW_LWT || r->kind == SW_FAILING_LWT)
        start_lwt(r);
    else if (r->kind >= SW_SERIAL_READ)
        start_read(r);
    else
        start_transaction(r);
}

static void post_request(struct sw_episode *e, enum sw_kind kind, unsigned reads, unsigned writes,
                         uint64_t after_ns)
{
    struct sw_request *r = cluster_must(calloc(1, sizeof *r));
    r->next = e->requests;
    e->requests = r;
    r->episode = e;
    r->kind = kind;
    r->step = (struct sw_step){
        .name = kind_names[kind], .end_ns = SW_NEVER, .reads = reads, .writes = writes};
    base_arena_init(&r->arena);
    cluster_post(e->w, &r->event, NULL, after_ns, start_request);
}

static unsigned draw_cell(struct rng *rng, unsigned key)
{
    return 1u << (key * SW_ROWS + rng_below(rng, SW_ROWS));
}

static unsigned draw_cells(struct rng *rng, unsigned key)
{
    return rng_one_in(rng, 3) ? sw_get_cells(key) : draw_cell(rng, key);
}

/* Schedules a request of one of the `kinds`. It probably reads one of `cells`, if there are any. */
static void post_random_request(struct sw_episode *e, unsigned kinds, unsigned cells,
                                uint64_t after_ns)
{
    struct rng *rng = &e->w->rng;
    enum sw_kind kind;
    do
        kind = (enum sw_kind)rng_below(rng, SW_KINDS);
    while (!(kinds >> kind & 1));

    const unsigned key = (unsigned)rng_below(rng, e->key_count);
    unsigned writes = draw_cell(rng, key);
    unsigned reads = rng_one_in(rng, 3) ? writes : draw_cells(rng, key);
    if (cells & sw_get_cells(key) && rng_chance(rng, 70))
        reads = cells & sw_get_cells(key);

    const bool is_transaction = kind != SW_LWT && kind != SW_FAILING_LWT && kind < SW_SERIAL_READ;
    if (is_transaction && e->key_count > 1 && rng_chance(rng, 70)) {
        reads |= rng_chance(rng, 80) ? draw_cells(rng, !key) : 0;
        writes |= rng_chance(rng, 70) ? draw_cell(rng, !key) : 0;
    }
    post_request(e, kind, reads, kind == SW_READ_ONLY || kind >= SW_SERIAL_READ ? 0 : writes,
                 after_ns);
}

/* Returns a set of the kinds from `first` to `last` that is not empty. */
static unsigned draw_kinds(struct rng *rng, enum sw_kind first, enum sw_kind last)
{
    static const unsigned percents[SW_KINDS] = {
        [SW_LWT] = 60,         [SW_TRANSACTION] = 50, [SW_PAUSED] = 20, [SW_LARGE] = 1,
        [SW_FAILING_LWT] = 20, [SW_READ_ONLY] = 20,   [SW_ABORTED] = 5, [SW_SERIAL_READ] = 50,
        [SW_QUORUM_READ] = 50, [SW_RANGE_READ] = 20};
    unsigned kinds = 0;
    while (!kinds)
        for (enum sw_kind kind = first; kind <= last; kind++)
            kinds |= (unsigned)rng_chance(rng, percents[kind]) << kind;
    return kinds;
}

uint64_t sw_start_burst(struct sw_episode *e)
{
    struct rng *rng = &e->w->rng;
    const unsigned write_kinds = draw_kinds(rng, SW_LWT, SW_LARGE);
    const uint64_t count = 3 + rng_below(rng, 5), span_ns = count * e->unit_ns;
    e->read_kinds = draw_kinds(rng, SW_FAILING_LWT, e->is_local ? SW_SERIAL_READ : SW_RANGE_READ);

    for (uint64_t n = 0; n < count; n++) {
        post_random_request(e, write_kinds, 0, rng_below(rng, span_ns));
        post_random_request(e, e->read_kinds, 0, rng_below(rng, 2 * span_ns));
    }
    return span_ns;
}

static bool is_idle(struct cluster_world *w, void *episode)
{
    (void)w;
    return !((struct sw_episode *)episode)->requests;
}

void sw_await_requests(struct sw_episode *e)
{
    if (!cluster_run_until(e->w, is_idle, e, REQUESTS_MAX_NS))
        cluster_fail(e->w, "a request does not end: %s", e->requests->step.name);
    e->read_kinds = 0;
}

void sw_require_success(struct sw_episode *e, enum sw_kind kind, unsigned reads, unsigned writes)
{
    const uint64_t before = e->successes[kind], deadline_ns = e->w->now_ns + PROGRESS_MAX_NS;
    for (uint64_t after_ns = 1; e->successes[kind] == before; after_ns = 300 * CLUSTER_MS) {
        if (e->w->now_ns > deadline_ns)
            cluster_fail(e->w, "no %s succeeds after healing: %s", kind_names[kind],
                         e->last_error.text);
        post_request(e, kind, reads, writes, after_ns);
        sw_await_requests(e);
    }
}

void sw_kill(struct sw_episode *e, struct cluster_node *node, bool cuts_power)
{
    for (struct sw_request *r = e->requests; r; r = r->next) {
        if (r->event.node != node || !cluster_is_posted(&r->event))
            continue;
        repl_read_close(node->repl, &r->read);
        cluster_cancel(e->w, &r->event);
        cluster_post(e->w, &r->event, NULL, 0, free_request);
    }
    cluster_node_kill(node, cuts_power);
}
