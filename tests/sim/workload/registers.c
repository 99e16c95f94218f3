/* Compare-and-set on registers, by lightweight transactions (LWT) and by the transactions of
 * checked commits. The histories must be linearizable (tests/lib/registers.h).
 *
 * Each register is the first row of a partition. The last register is used at LOCAL_SERIAL, and
 * therefore only through nodes of the first data centre; the others are used at SERIAL. Each client
 * also has a row of its own in every partition, which it writes without a condition. */
#include "tests/lib/registers.h"
#include "base/consistency.h"
#include "model/row/transaction.h"
#include "replication/replication.h"
#include "tests/sim/workload/workload.h"

enum { REGISTERS = 3, LOCAL_REGISTER = REGISTERS - 1 };
_Static_assert(1 + WL_CLIENTS_MAX <= WL_ERA_ROWS, "each client has a row in each era");

struct client_era {
    char known[REGISTERS][REGISTER_VALUE_SIZE]; /* the last value that the client has seen */
    /* The values of the client's own rows, which increase. */
    unsigned attempted[REGISTERS], acknowledged[REGISTERS];
};

struct client_state {
    unsigned k;     /* the partition of the current request */
    uint64_t begin; /* its start in the history */
    char from[REGISTER_VALUE_SIZE], to[REGISTER_VALUE_SIZE];
    int64_t last_ts;
    struct client_era eras[WL_ERAS_MAX];
    /* A transaction, and the value that it has found. */
    struct model_transaction spec;
    struct model_transaction_partition partition;
    struct model_transaction_read read;
    struct model_read cmd;
    struct model_range row;
    char found[REGISTER_VALUE_SIZE];
};

struct state {
    struct registers history;
    struct client_state clients[WL_CLIENTS_MAX];
    /* The parameters and the result of a final read. */
    unsigned final_k, final_row;
    int final_consistency;
    char final_value[REGISTER_VALUE_SIZE];
};

static struct client_state *get_client_state(const struct wl_client *client)
{
    struct state *state = client->run->state;
    return &state->clients[client->index];
}

/* Returns the register's number in the history. */
static unsigned get_register(unsigned era, unsigned k)
{
    return era * REGISTERS + k;
}

static void get_value(const struct wl_client *client, struct base_slice row,
                      char out[REGISTER_VALUE_SIZE])
{
    struct model_cell cell;
    out[0] = 0;
    if (wl_find_cell(row, wl_column_id(client->run, 0, "v"), &cell))
        snprintf(out, REGISTER_VALUE_SIZE, "%.*s", BASE_SLICE_ARG(cell.value));
}

static void record_read(struct wl_client *client, const char value[REGISTER_VALUE_SIZE])
{
    struct state *state = client->run->state;
    struct client_state *own = get_client_state(client);
    if (wl_overlaps_truncation(client))
        return;
    registers_read(&state->history, get_register(client->era, own->k), own->begin, value);
    memcpy(own->eras[client->era].known[own->k], value, REGISTER_VALUE_SIZE);
}

static void finish_read(struct wl_client *client, struct base_slice row)
{
    char value[REGISTER_VALUE_SIZE];
    get_value(client, row, value);
    record_read(client, value);
}

static void record_write(struct wl_client *client, enum cm_outcome outcome)
{
    struct state *state = client->run->state;
    struct client_state *own = get_client_state(client);
    if (outcome == CM_REFUSED)
        return;

    registers_wrote(&state->history, get_register(client->era, own->k), own->begin, own->from,
                    own->to, outcome == CM_ACKED && !wl_overlaps_truncation(client));
    if (outcome == CM_ACKED)
        memcpy(own->eras[client->era].known[own->k], own->to, sizeof own->to);
}

static void finish_compare_and_set(struct wl_client *client, enum cm_outcome outcome)
{
    struct client_state *own = get_client_state(client);
    const struct repl_write *write = &client->base->write;
    char found[REGISTER_VALUE_SIZE];
    if (write->outcome.rc == BASE_E_CONDITION) {
        if (!registers_found(write->current, wl_column_id(client->run, 0, "v"), found))
            cluster_fail(client->run->w, "register %u: the returned row is corrupt", own->k);
        if (strcmp(found, own->from) == 0)
            cluster_fail(client->run->w, "register %u: the condition failed although it is \"%s\"",
                         own->k, found);
        record_read(client, found);
    } else {
        record_write(client, outcome);
    }
}

static void add_row(struct wl_client *client, unsigned row, const char *value, int64_t ts)
{
    const struct model_cell cell = {
        .column = wl_column_id(client->run, 0, "v"), .ts = ts, .value = base_slice_str(value)};
    wl_add_row(client, 0, (int)get_client_state(client)->k, wl_era_row(client->era, row), &cell, 1);
}

static int compare_in_transaction(struct model_transaction *spec, struct base_err *err)
{
    struct wl_client *client = spec->ctx;
    struct client_state *own = get_client_state(client);
    struct model_rows rows = {0};
    struct model_live_row live;

    model_rows_open(&rows, &own->cmd, own->read.table, own->read.rows);
    own->read.rows = NULL;
    const int rc = model_rows_next(&rows, &live, err);
    get_value(client, rc == BASE_OK && live.pkey.len ? live.row : (struct base_slice){0},
              own->found);
    model_rows_close(&rows);

    spec->mutations = spec->footprint;
    spec->mutation_count = strcmp(own->found, own->from) == 0;
    return rc;
}

static void finish_transaction(struct wl_client *client, const struct repl_outcome *outcome)
{
    struct client_state *own = get_client_state(client);
    const enum cm_outcome result = wl_classify_write(client, outcome);
    if (result == CM_ACKED && own->spec.mutation_count == 0)
        record_read(client, own->found);
    else
        record_write(client, result);
    wl_end_request(client, outcome);
}

/* Writes client->base->bytes in a transaction, if the register has the expected value. */
static void start_transaction(struct wl_client *client, bool local)
{
    struct client_state *own = get_client_state(client);
    struct cl_client *base = client->base;
    own->row.lo = own->row.hi = wl_encode_ckey(client, wl_era_row(client->era, 0));
    own->cmd = MODEL_READ_INIT;
    own->cmd.table_id = client->run->tables[0].id;
    own->cmd.pkey = wl_encode_pkey(client, (int)own->k);
    own->cmd.slices = (struct model_slices){&own->row, 1};
    own->cmd.epoch = base->schema->epoch;
    own->cmd.now_s = base_clock_wall_s(&base->node->clock.base);

    own->read = (struct model_transaction_read){
        .table = model_schema_table_by_id(base->schema, own->cmd.table_id), .cmd = &own->cmd};
    own->partition = (struct model_transaction_partition){own->cmd.table_id, own->cmd.pkey};
    own->spec =
        (struct model_transaction){.reads = &own->read,
                                   .read_count = 1,
                                   .partitions = &own->partition,
                                   .partition_count = 1,
                                   .footprint = base_buf_view(&base->bytes),
                                   .consistency = local ? BASE_CL_LOCAL_QUORUM : BASE_CL_QUORUM,
                                   .local_serial = local,
                                   .decide = compare_in_transaction,
                                   .ctx = client};
    wl_start_transaction(client, &own->spec, finish_transaction);
}

static void start_compare_and_set(struct wl_client *client, bool local)
{
    struct state *state = client->run->state;
    struct client_state *own = get_client_state(client);
    struct cl_client *base = client->base;
    memcpy(own->from, own->eras[client->era].known[own->k], sizeof own->from);
    registers_next_value(&state->history, own->to);
    add_row(client, 0, own->to, cluster_node_timestamp(base->node));
    if (rng_one_in(&client->run->w->rng, 3)) {
        start_transaction(client, local);
        return;
    }

    CL_OK(registers_put_condition(&base->condition,
                                  wl_encode_ckey(client, wl_era_row(client->era, 0)),
                                  wl_column_id(client->run, 0, "v"), own->from));
    base->write.spec.local_serial = local;
    const int quorum = local ? BASE_CL_LOCAL_QUORUM : BASE_CL_QUORUM;
    wl_start_write(client, rng_one_in(&client->run->w->rng, 2) ? BASE_CL_ONE : quorum,
                   finish_compare_and_set);
}

static void finish_plain_write(struct wl_client *client, enum cm_outcome outcome)
{
    struct client_state *own = get_client_state(client);
    struct client_era *era = &own->eras[client->era];
    if (outcome == CM_ACKED && !client->mix->options.may_lose_plain_writes)
        era->acknowledged[own->k] = era->attempted[own->k];
}

/* The client supplies increasing timestamps, whichever coordinator it uses. */
static void start_plain_write(struct wl_client *client)
{
    struct client_state *own = get_client_state(client);
    char value[REGISTER_VALUE_SIZE];
    const int64_t ts = cluster_node_timestamp(client->base->node);
    own->last_ts = ts > own->last_ts ? ts : own->last_ts + 1;
    snprintf(value, sizeof value, "%u", ++own->eras[client->era].attempted[own->k]);
    add_row(client, 1 + client->index, value, own->last_ts);
    wl_start_write(client, BASE_CL_QUORUM, finish_plain_write);
}

static void start_request(struct wl_client *client)
{
    struct state *state = client->run->state;
    struct client_state *own = get_client_state(client);
    struct cluster_world *w = client->run->w;
    const bool may_be_local =
        cl_node_dc(client->base->node) == 0 || w->options.canary == CLUSTER_CANARY_LOCAL_SERIAL;
    const uint64_t dice = rng_below(&w->rng, 100);
    own->k = (unsigned)rng_below(&w->rng, may_be_local ? REGISTERS : LOCAL_REGISTER);
    own->begin = registers_begin(&state->history);
    const bool local = own->k == LOCAL_REGISTER;
    const int k = (int)own->k, row = wl_era_row(client->era, 0);
    if (dice < 15)
        wl_start_read(client, 0, k, row, local ? BASE_CL_LOCAL_SERIAL : BASE_CL_SERIAL,
                      finish_read);
    else if (dice < 25)
        wl_start_read(client, 0, k, row, local ? BASE_CL_LOCAL_QUORUM : BASE_CL_QUORUM,
                      finish_read);
    else if (dice < 85)
        start_compare_and_set(client, local);
    else
        start_plain_write(client);
}

/* Final check. */

static void finish_final_read(struct wl_client *client, struct base_slice row)
{
    struct state *state = client->run->state;
    get_value(client, row, state->final_value);
}

static void start_final_read(struct wl_client *client, void *ctx)
{
    const struct state *state = ctx;
    wl_start_read(client, 0, (int)state->final_k, wl_era_row(client->era, state->final_row),
                  state->final_consistency, finish_final_read);
}

static const char *read_final_value(struct wl_run *run, unsigned k, unsigned row, int consistency)
{
    struct state *state = run->state;
    state->final_k = k;
    state->final_row = row;
    state->final_consistency = consistency;
    wl_run_request(run, start_final_read, state);
    return state->final_value;
}

static void check_history(struct wl_run *run, unsigned which, const char *last)
{
    struct state *state = run->state;
    char complaint[256];
    if (!registers_check(&state->history, which, last, complaint))
        cluster_fail(run->w, "%s", complaint);
}

static void check(struct wl_run *run)
{
    struct state *state = run->state;
    for (unsigned which = 0; which < get_register(run->era, 0); which++)
        check_history(run, which, registers_find_latest(&state->history, which));
    for (unsigned k = 0; k < REGISTERS; k++) {
        const unsigned which = get_register(run->era, k);
        if (k != LOCAL_REGISTER)
            check_history(run, which, read_final_value(run, k, 0, BASE_CL_SERIAL));
        check_history(run, which, read_final_value(run, k, 0, BASE_CL_ALL));
        for (unsigned i = 0; i < run->mix->options.clients; i++) {
            const struct client_era *era = &state->clients[i].eras[run->era];
            if (!era->attempted[k])
                continue;
            const unsigned long value =
                strtoul(read_final_value(run, k, 1 + i, BASE_CL_ALL), NULL, 10);
            if (value < era->acknowledged[k] || value > era->attempted[k])
                cluster_fail(run->w, "a row beside register %u is %lu, but %u was acknowledged", k,
                             value, era->acknowledged[k]);
        }
    }
}

static void tear_down(struct wl_run *run)
{
    struct state *state = run->state;
    registers_fini(&state->history);
}

const struct wl_workload wl_registers = {
    .name = "registers",
    .tables = {{.name = "registers",
                .definition = "CREATE TABLE registers (k int, c int, v text, PRIMARY KEY (k, c))",
                .indexes = {"(v)"}}},
    .state_size = sizeof(struct state),
    .uses_paxos = true,
    .uses_era_rows = true,
    .start_request = start_request,
    .check = check,
    .tear_down = tear_down,
};
