/* The part that all workloads share: dispatching, sending requests, and the final checks. */
#include "tests/sim/workload/workload.h"

#include <inttypes.h>

#include "base/clock.h"
#include "base/consistency.h"
#include "model/page/page.h"
#include "model/row/mutation.h"
#include "tests/sim/cluster_end.h"

#define FINAL_ATTEMPTS_MAX 50

const struct wl_workload *const wl_workloads[WL_KINDS] = {
    [WL_REGISTERS] = &wl_registers, [WL_COUNTERS] = &wl_counters,
    [WL_VIEWS] = &wl_views,         [WL_TRANSACTIONS] = &wl_transactions,
    [WL_ORDERING] = &wl_ordering,   [WL_INDEXES] = &wl_indexes,
    [WL_FEED] = &wl_feed,           [WL_DATABASE] = &wl_database,
    [WL_QUEUE] = &wl_queue,
};

/* Lifecycle. */

static void init_run(struct wl_mix *mix, enum wl_kind kind)
{
    struct cl_load *load = mix->load;
    const struct wl_workload *workload = wl_workloads[kind];
    struct wl_run *run = &mix->runs[kind];
    *run = (struct wl_run){.workload = workload, .mix = mix, .load = load, .w = load->w};
    run->state = cluster_must(calloc(1, workload->state_size));
    const uint64_t home = rng_below(&load->w->rng, load->options.keyspaces);
    for (size_t i = 0; i < WL_TABLES_MAX && workload->tables[i].name; i++) {
        struct cm_table *t = &run->tables[run->table_count++];
        snprintf(t->keyspace, sizeof t->keyspace, "ks%u",
                 (unsigned)(home + workload->tables[i].in_other_keyspace) %
                     load->options.keyspaces);
        snprintf(t->name, sizeof t->name, "%s", workload->tables[i].name);
        t->int_keys = true;
        t->partition_count = WL_PARTITIONS;
    }
}

void wl_init(struct wl_mix *mix, struct cl_load *load, const struct wl_options *options)
{
    BASE_ASSERT(options->clients <= WL_CLIENTS_MAX && options->clients < load->options.clients);
    *mix = (struct wl_mix){.load = load, .options = *options};
    load->workloads = mix;
    for (enum wl_kind kind = 0; kind < WL_KINDS; kind++)
        if (options->enabled[kind])
            init_run(mix, kind);
    for (unsigned i = 0; i < options->clients; i++) {
        struct cl_client *base = &load->clients[load->options.clients - 1 - i];
        mix->clients[i] = (struct wl_client){.base = base, .mix = mix, .index = i};
        base->workload_client = &mix->clients[i];
    }
}

void wl_set_up(struct wl_mix *mix)
{
    const uint64_t think_max_ns = (20 + rng_below(&mix->load->w->rng, 300)) * CLUSTER_MS;
    for (unsigned i = 0; i < mix->options.clients; i++)
        mix->clients[i].base->think_max_ns = think_max_ns;
    for (struct wl_run *run = mix->runs; run < mix->runs + WL_KINDS; run++)
        if (run->workload && run->workload->set_up)
            run->workload->set_up(run);
}

void wl_fini(struct wl_mix *mix)
{
    for (struct wl_run *run = mix->runs; run < mix->runs + WL_KINDS; run++) {
        if (run->workload && run->workload->tear_down)
            run->workload->tear_down(run);
        free(run->state);
    }
}

void wl_print_options(const struct wl_options *options, FILE *out)
{
    if (!options->clients)
        return;
    fprintf(out, "  workloads: clients %u ddl %u%%%s:", options->clients, options->ddl_percent,
            options->truncates ? " with TRUNCATE" : "");
    for (enum wl_kind kind = 0; kind < WL_KINDS; kind++)
        if (options->enabled[kind])
            fprintf(out, " %s", wl_workloads[kind]->name);
    fprintf(out, "\n");
}

void wl_print_outcomes(const struct wl_mix *mix, FILE *out)
{
    for (const struct wl_run *run = mix->runs; run < mix->runs + WL_KINDS; run++)
        if (run->workload)
            fprintf(out,
                    "  %s: %" PRIu64 " acknowledged, %" PRIu64 " unknown, %" PRIu64
                    " refused, %u truncations\n",
                    run->workload->name, run->outcomes[CM_ACKED], run->outcomes[CM_UNKNOWN],
                    run->outcomes[CM_REFUSED], run->era);
}

/* Keys and rows. */

uint32_t wl_column_id(const struct wl_run *run, size_t table, const char *name)
{
    const struct model_table *found =
        model_schema_table_by_id(run->load->log.schema, run->tables[table].id);
    return model_table_column(found, base_slice_str(name))->id;
}

struct base_slice wl_encode_pkey(struct wl_client *client, int k)
{
    struct base_buf key;
    base_buf_init_in_arena(&key, &client->base->arena, 64);
    cl_put_pkey(&client->run->tables[0], (unsigned)k, &key);
    return base_buf_view(&key);
}

struct base_slice wl_encode_ckey(struct wl_client *client, int c)
{
    struct base_buf key;
    uint8_t value[4];
    bool exact = true;
    base_put_be32(value, (uint32_t)c);
    base_buf_init_in_arena(&key, &client->base->arena, 64);
    CL_OK(model_ckey_put(model_type_scalar(MODEL_TYPE_INT), false, base_slice(value, sizeof value),
                         &key, &exact, NULL));
    CL_OK(model_ckey_end(MODEL_KEY_AT, &key));
    return base_buf_view(&key);
}

bool wl_find_cell(struct base_slice encoded, uint32_t column, struct model_cell *out)
{
    struct model_row row;
    if (!encoded.len)
        return false;
    BASE_ASSERT(model_row_decode(encoded, &row));
    struct model_cells cells = model_cells_begin(&row);
    while (model_cells_next(&cells, out) > 0)
        if (out->column == column)
            return !(out->flags & MODEL_CELL_DEAD);
    return false;
}

void wl_add_row(struct wl_client *client, size_t table, int k, int c,
                const struct model_cell *cells, size_t cell_count)
{
    struct cl_client *base = client->base;
    struct model_row_builder builder;
    struct base_buf row;
    const struct base_slice pkey = wl_encode_pkey(client, k), ckey = wl_encode_ckey(client, c);
    base_buf_init_in_arena(&row, &base->arena, 4096);
    CL_OK(model_row_begin(&builder, &row, cells[0].ts));
    if (!(cells[0].flags & MODEL_CELL_COUNTER))
        CL_OK(model_row_put_liveness(&builder, 0, 0));
    for (size_t i = 0; i < cell_count; i++)
        CL_OK(model_row_put_cell(&builder, &cells[i]));
    model_row_end(&builder);
    CL_OK(model_mutation_put_row(&base->bytes, client->run->tables[table].id, pkey, ckey,
                                 base_buf_view(&row)));
    base->write.spec.mutation_count++;
}

/* Requests. */

bool wl_may_lose_minority_writes(const struct wl_run *run)
{
    return run->tables[0].replication.altered;
}

static void prepare_request(struct wl_client *client, struct wl_run *run)
{
    struct cl_client *base = client->base;
    client->run = run;
    client->era = run->era;
    while (run->era_epochs[client->era] > base->schema->epoch)
        client->era--;
    base->of = &run->tables[0];
    base->write = (struct repl_write){0};
}

bool wl_start_request(struct wl_client *client)
{
    struct wl_mix *mix = client->mix;
    struct wl_run *run;
    /* Regression seeds that predate the last workloads must keep their random numbers. */
    const unsigned kinds = mix->options.enabled[WL_QUEUE]     ? WL_KINDS
                           : mix->options.enabled[WL_FEED]    ? WL_DATABASE
                           : mix->options.enabled[WL_INDEXES] ? WL_FEED
                                                              : WL_INDEXES;
    do
        run = &mix->runs[rng_below(&mix->load->w->rng, kinds)];
    while (!run->workload);
    prepare_request(client, run);
    if (wl_start_schema_change(client))
        return true;
    if (!wl_has_tables(run, client->base->schema))
        return false;
    run->workload->start_request(client);
    return true;
}

/* Fails the run if a request may not end with this error. */
static void check_error(struct wl_client *client, const struct repl_outcome *outcome)
{
    const struct cl_client *base = client->base;
    const struct cl_load *load = base->load;
    const int rc = outcome->rc;
    if (rc == BASE_OK || rc == BASE_E_CONDITION || base->node->state == CLUSTER_NODE_DYING)
        return;
    const bool is_timeout = rc == BASE_E_TIMEOUT || rc == BASE_E_UNKNOWN;
    const bool is_temporary = is_timeout || rc == BASE_E_UNAVAILABLE || rc == BASE_E_OVERLOADED ||
                              rc == BASE_E_CLOSED || rc == BASE_E_IO || rc == BASE_E_STOPPED ||
                              rc == BASE_E_NOSPACE || rc == BASE_E_BUSY || rc == BASE_E_STALE ||
                              (rc == BASE_E_CORRUPT && load->may_be_fenced);
    const bool has_cause = !load->calm || load->log.schema->epoch > base->schema->epoch ||
                           (is_timeout && client->run->workload->uses_paxos) ||
                           cl_is_rightly_refused(base->node, outcome);
    if (!is_temporary || !has_cause)
        cluster_fail(load->w, "%s: a request at level %d through %s ends with %s%s: %s",
                     client->run->workload->name, outcome->consistency, base->node->address,
                     base_err_describe(rc), is_temporary ? " although there is no fault" : "",
                     outcome->err.text);
}

void wl_end_request(struct wl_client *client, const struct repl_outcome *outcome)
{
    check_error(client, outcome);
    client->rc = outcome->rc;
    cl_request_ends(client->base, outcome);
}

enum cm_outcome wl_classify_write(struct wl_client *client, const struct repl_outcome *outcome)
{
    struct wl_run *run = client->run;
    enum cm_outcome result = CM_REFUSED;
    if (outcome->rc == BASE_OK)
        result = CM_ACKED;
    else if (client->base->node->state == CLUSTER_NODE_DYING ||
             base_err_outcome(outcome->rc) == BASE_OUTCOME_MAYBE)
        result = CM_UNKNOWN;
    run->outcomes[result]++;
    run->has_late_writes[client->era] |=
        result == CM_UNKNOWN || (result == CM_ACKED && wl_overlaps_truncation(client));
    return result;
}

static void finish_write(struct repl_write *write)
{
    struct wl_client *client = write->ctx;
    const enum cm_outcome outcome = wl_classify_write(client, &write->outcome);
    cm_end(&client->run->load->model, client->base->op, outcome, write->outcome.rc);
    client->on_written(client, outcome);
    wl_end_request(client, &write->outcome);
}

void wl_start_write(struct wl_client *client, int consistency,
                    void (*on_written)(struct wl_client *client, enum cm_outcome outcome))
{
    struct cl_client *base = client->base;
    const struct repl_config *config = &base->load->w->options.config;
    client->on_written = on_written;
    base->op = cm_begin(&base->load->model, client->run->workload->name);
    base->op->strength =
        cm_strength_of(&base->of->replication, consistency, cl_node_dc(base->node));
    base->write.spec.mutations = base_buf_view(&base->bytes);
    base->write.spec.condition = base_buf_view(&base->condition);
    base->write.spec.consistency = consistency;
    base->write.timeout_ns = config->write_timeout_ns;
    base->write.done = finish_write;
    base->write.ctx = client;
    cl_request_begins(base, CL_WRITE, config->write_timeout_ns * cl_write_timeouts(base));
    repl_write_start(base->node->repl, &base->write);
}

/* Passes the only row of a page to the client's callback. */
static void deliver_row(struct wl_client *client, struct base_slice page)
{
    struct cl_client *base = client->base;
    const struct model_merge_options live_only = {
        .purge = {.now_s = base->cmd.now_s, .purgeable_ts = INT64_MAX, .live_only = true}};
    struct model_source *stored, *live;
    struct model_rows rows = {0};
    struct model_live_row row;
    struct base_err err;
    CL_OK(model_page_open_source(page, false, NULL, &stored, &err));
    CL_OK(model_merge_open(&stored, 1, &live_only, &live, &err));
    model_rows_open(&rows, &base->cmd, base->table, live);
    CL_OK(model_rows_next(&rows, &row, &err));
    client->on_row(client, row.pkey.len ? row.row : (struct base_slice){0});
    model_rows_close(&rows);
}

static void finish_read(struct repl_read *read)
{
    struct wl_client *client = read->ctx;
    const struct repl_outcome outcome = read->outcome;
    if (outcome.rc == BASE_OK)
        deliver_row(client, read->page);
    repl_read_close(client->base->node->repl, read);
    wl_end_request(client, &outcome);
}

void wl_start_read(struct wl_client *client, size_t table, int k, int c, int consistency,
                   void (*on_row)(struct wl_client *client, struct base_slice row))
{
    struct cl_client *base = client->base;
    const struct base_slice ckey = wl_encode_ckey(client, c);
    client->on_row = on_row;
    base->of = &client->run->tables[table];
    base->table = model_schema_table_by_id(base->schema, base->of->id);
    base->range = (struct model_range){ckey, ckey};
    base->cmd = MODEL_READ_INIT;
    base->cmd.table_id = base->of->id;
    base->cmd.pkey = wl_encode_pkey(client, k);
    base->cmd.slices = (struct model_slices){&base->range, 1};
    base->cmd.epoch = base->schema->epoch;
    base->cmd.now_s = base_clock_wall_s(&base->node->clock.base);
    base->checked_read = (struct cm_read){
        .begin = ++base->load->model.tick,
        .strength = cm_strength_of(&base->of->replication, consistency, cl_node_dc(base->node))};
    base->read = (struct repl_read){.cmd = &base->cmd,
                                    .table = base->table,
                                    .consistency = consistency,
                                    .page_rows_max = 10,
                                    .done = finish_read,
                                    .ctx = client};
    cl_request_begins(base, CL_READ, base->load->w->options.config.read_timeout_ns);
    repl_read_start(base->node->repl, &base->read);
}

/* Final checks. */

/* Paxos may still be recovering an earlier request, and a coordinator with a wrong clock refuses
 * writes even after healing. */
static bool is_worth_retrying(const struct wl_client *client)
{
    const struct wl_run *run = client->run;
    return (client->rc == BASE_E_TIMEOUT && run->workload->uses_paxos) ||
           (client->rc == BASE_E_UNAVAILABLE && run->w->options.config.clock_fail_ns);
}

void wl_run_request(struct wl_run *run, void (*start)(struct wl_client *client, void *ctx),
                    void *ctx)
{
    struct wl_client *client = &run->mix->clients[0];
    struct cl_client *base = client->base;
    base->final = true;
    base->think_max_ns = 0;
    for (int attempt = 0; attempt < FINAL_ATTEMPTS_MAX; attempt++) {
        if (!cl_pick_node(base))
            cluster_fail(run->w, "after healing no node serves");
        base->schema = model_schema_acquire(repl_schema(base->node->repl));
        prepare_request(client, run);
        start(client, ctx);
        if (!cluster_run_until(run->w, cl_is_idle, run->load, 60 * CLUSTER_S))
            cluster_fail(run->w, "%s: a final request did not finish", run->workload->name);
        if (!is_worth_retrying(client))
            break;
    }
    if (client->rc != BASE_OK)
        cluster_fail(run->w, "%s: a request fails after healing: %s", run->workload->name,
                     base_err_describe(client->rc));
}

/* Fails the run if the node stores a live row of an era that ended before the table's last
 * truncation. */
static void check_truncated_rows(struct wl_run *run, size_t index, struct cluster_node *node)
{
    const struct cm_table *t = &run->tables[index];
    const struct model_merge_options live_only = {
        .purge = {.purgeable_ts = INT64_MAX, .live_only = true}};
    for (unsigned era = 0; era < run->table_eras[index]; era++) {
        struct wl_client *client = &run->mix->clients[0];
        const struct model_range range = {wl_encode_ckey(client, wl_era_row(era, 0)),
                                          wl_encode_ckey(client, wl_era_row(era + 1, 0) - 1)};
        struct model_read cmd = MODEL_READ_INIT;
        struct model_source *stored, *live;
        struct model_rows rows = {0};
        struct model_live_row row;
        struct base_err err;
        cmd.table_id = t->id;
        cmd.slices = (struct model_slices){&range, 1};
        CL_OK(cluster_store_read(node, &cmd, &stored, &err));
        CL_OK(model_merge_open(&stored, 1, &live_only, &live, &err));
        model_rows_open(&rows, &cmd, model_schema_table_by_id(run->load->log.schema, t->id), live);
        CL_OK(model_rows_next(&rows, &row, &err));
        if (row.pkey.len && !run->has_late_writes[era])
            cluster_fail(run->w, "%s has a row of %s.%s from before the TRUNCATE at epoch %" PRIu64,
                         node->address, t->keyspace, t->name,
                         run->era_epochs[run->table_eras[index]]);
        model_rows_close(&rows);
    }
}

static void check_stores(struct wl_run *run)
{
    for (size_t i = 0; i < run->table_count; i++) {
        ce_compare_table(run->w, run->load, &run->tables[i]);
        for (size_t n = 0; run->workload->uses_era_rows && n < run->w->options.nodes; n++)
            if (!run->w->nodes[n].outside)
                check_truncated_rows(run, i, &run->w->nodes[n]);
    }
    wl_compare_views(run);
}

void wl_check(struct wl_mix *mix)
{
    struct cl_load *load = mix->load;
    if (!mix->options.clients && !mix->options.enabled[WL_DATABASE])
        return;
    for (struct wl_run *run = mix->runs; run < mix->runs + WL_KINDS; run++)
        if (run->workload && wl_has_tables(run, load->log.schema))
            run->workload->check(run);
    wl_await_view_builds(mix);
    ce_repair_and_settle(load->w, load);
    for (struct wl_run *run = mix->runs; run < mix->runs + WL_KINDS; run++)
        if (run->workload)
            check_stores(run);
}
