/* A queue that is consumed while it is read, which makes replicas agree on dead ranges and omit
 * them from their pages (replication/read/agreement.c).
 *
 * Clients append jobs, delete the oldest ones singly or in ranges, and insert jobs again among the
 * deleted ones, sometimes with an old timestamp. They write at ONE or QUORUM, and read the first or
 * last jobs at QUORUM or LOCAL_QUORUM. Every write has its own timestamp.
 *
 * The checker keeps a floor for each row, which is the newest write that every later read at QUORUM
 * must reflect. A write raises it when a quorum has acknowledged it, and so does a read at QUORUM
 * that returns the row or shows that it was deleted. Reads at LOCAL_QUORUM are not checked. They
 * only lead to agreements, on which the other reads must not rely. */
#include "base/consistency.h"
#include "model/page/page.h"
#include "model/row/mutation.h"
#include "model/type/key.h"
#include "replication/replication.h"
#include "tests/sim/workload/workload.h"

enum { QUEUES = 2, ROWS = 200, WRITES_MAX = 20000, FIRST_TS = 1000 };

/* A write of the rows from `first` to `last` of one queue. */
struct write {
    int64_t ts;
    int k, first, last;
    bool is_deletion;
};

struct request {
    const struct write *write;
    int k, consistency;
    /* A read covers the rows from `next` to `last` in its order, of which it has not checked
     * any. */
    int next, last, step;
    uint64_t rows_left;
    const struct write *floors[ROWS]; /* when it began */
};

struct state {
    struct write writes[WRITES_MAX];
    size_t write_count;
    const struct write *floors[QUEUES][ROWS]; /* NULL if no write must be reflected */
    int heads[QUEUES], tails[QUEUES];         /* the next jobs to delete and to append */
    struct request requests[WL_CLIENTS_MAX];
};

static struct request *get_request(const struct wl_client *client)
{
    return &((struct state *)client->run->state)->requests[client->index];
}

static int draw_below(struct wl_client *client, int bound)
{
    return (int)rng_below(&client->run->w->rng, (uint64_t)bound);
}

static void raise_floor(struct state *state, int c, const struct write *write)
{
    const struct write **floor = &state->floors[write->k][c];
    if (!*floor || (*floor)->ts < write->ts)
        *floor = write;
}

/* Writes. */

static void finish_write(struct wl_client *client, enum cm_outcome outcome)
{
    const struct request *request = get_request(client);
    const struct write *write = request->write;
    if (outcome != CM_ACKED || request->consistency != BASE_CL_QUORUM)
        return;
    for (int c = write->first; c <= write->last; c++)
        raise_floor(client->run->state, c, write);
}

/* Returns the position on one `side` of row `c`. */
static struct base_slice encode_position(struct wl_client *client, int c, uint8_t side)
{
    struct base_buf position;
    base_buf_init_in_arena(&position, &client->base->arena, 64);
    BASE_ASSERT(model_position_set(&position, wl_encode_ckey(client, c), side));
    return base_buf_view(&position);
}

static void add_deletion(struct wl_client *client, const struct write *write)
{
    struct cl_client *base = client->base;
    const struct base_uuid table_id = client->run->tables[0].id;
    const struct base_slice pkey = wl_encode_pkey(client, write->k), none = {0};
    const struct model_deletion deletion = {write->ts, base_clock_wall_s(&base->node->clock.base)};
    base->write.spec.mutation_count++;

    if (write->first == write->last) {
        struct model_row_builder builder;
        struct base_buf row;
        base_buf_init_in_arena(&row, &base->arena, 4096);
        CL_OK(model_row_begin(&builder, &row, write->ts));
        CL_OK(model_row_put_deletion(&builder, deletion));
        model_row_end(&builder);
        CL_OK(model_mutation_put_row(&base->bytes, table_id, pkey,
                                     wl_encode_ckey(client, write->first), base_buf_view(&row)));
    } else if (write->last - write->first + 1 == ROWS) {
        CL_OK(model_mutation_put(&base->bytes, table_id, pkey, deletion, none, NULL, 0, NULL, 0));
    } else {
        const struct model_range_deletion range = {
            encode_position(client, write->first, MODEL_KEY_BEFORE),
            encode_position(client, write->last, MODEL_KEY_AFTER), deletion};
        CL_OK(model_mutation_put(&base->bytes, table_id, pkey, MODEL_DELETION_NONE, none, &range, 1,
                                 NULL, 0));
    }
}

/* Chooses the rows of a write. The jobs wrap around, so new ones also arrive among deleted ones. */
static void draw_rows(struct wl_client *client, struct write *write)
{
    struct state *state = client->run->state;
    int *head = &state->heads[write->k], *tail = &state->tails[write->k];
    const int dice = draw_below(client, 100), recent = *head - 1 - draw_below(client, 8);
    const bool is_extra = dice < 40 && recent >= 0;

    write->is_deletion = is_extra ? dice < 22 : *head < *tail && dice % 2;
    write->first = (is_extra ? recent : write->is_deletion ? (*head)++ : (*tail)++) % ROWS;
    write->last = write->first;
    if (write->is_deletion && draw_below(client, 8) == 0)
        write->first -= draw_below(client, write->first < 6 ? write->first + 1 : 6);
    if (write->is_deletion && draw_below(client, 200) == 0)
        write->first = 0, write->last = ROWS - 1;
}

static void start_write(struct wl_client *client, struct request *request)
{
    struct state *state = client->run->state;
    struct write *write = &state->writes[state->write_count++];

    /* The low digits make a timestamp unique, and the high ones are sometimes those of the past. */
    const int64_t number = (int64_t)state->write_count,
                  age = draw_below(client, 8) ? 0 : draw_below(client, 60);
    *write = (struct write){.ts = (FIRST_TS + number - age) * WRITES_MAX + number, .k = request->k};
    draw_rows(client, write);

    const struct model_cell cell = {.column = wl_column_id(client->run, 0, "v"),
                                    .ts = write->ts,
                                    .value = BASE_SLICE_LIT("\0\0\0\1")};
    if (write->is_deletion)
        add_deletion(client, write);
    else
        wl_add_row(client, 0, write->k, write->first, &cell, 1);

    request->write = write;
    request->consistency = draw_below(client, 3) ? BASE_CL_QUORUM : BASE_CL_ONE;
    wl_start_write(client, request->consistency, finish_write);
}

/* Reads. */

/* Checks the next row of a read. It has the timestamp `ts`, or is absent if that is 0. */
static void check_next_row(struct wl_client *client, int64_t ts)
{
    struct state *state = client->run->state;
    struct request *request = get_request(client);
    const int c = request->next;
    const struct write *floor = request->floors[c], *reflected = NULL;
    request->next += request->step;
    if (request->consistency != BASE_CL_QUORUM || (!ts && (!floor || floor->is_deletion)))
        return;

    /* An absent row reflects at least the oldest deletion that explains it. */
    for (const struct write *w = state->writes; w < state->writes + state->write_count; w++)
        if (w->k == request->k && w->first <= c && c <= w->last && (!floor || w->ts >= floor->ts) &&
            (ts ? w->ts == ts : w->is_deletion && (!reflected || w->ts < reflected->ts)))
            reflected = w;

    if (!reflected)
        cluster_fail(client->run->w,
                     "queue: a read through %s shows job %d of queue %d with timestamp %lld, after "
                     "its %s at %lld",
                     client->base->node->address, c, request->k, (long long)ts,
                     floor && floor->is_deletion ? "deletion" : "insertion",
                     floor ? (long long)floor->ts : 0);
    else
        raise_floor(state, c, reflected);
}

/* Checks the rows of a page, up to the read's limit. */
static void check_page(struct wl_client *client, struct base_slice page)
{
    struct cl_client *base = client->base;
    struct request *request = get_request(client);
    const struct model_merge_options live_only = {
        .reversed = base->cmd.reversed,
        .purge = {.now_s = base->cmd.now_s, .purgeable_ts = INT64_MAX, .live_only = true}};
    struct model_source *stored, *live;
    struct model_partition partition;
    struct model_item item;
    struct model_cell cell;
    CL_OK(model_page_open_source(page, base->cmd.reversed, NULL, &stored, NULL));
    CL_OK(model_merge_open(&stored, 1, &live_only, &live, NULL));
    CL_OK(live->ops->partition(live, &partition, NULL));

    for (; partition.pkey.len && request->rows_left; request->rows_left--) {
        CL_OK(live->ops->next(live, &item, NULL));
        if (item.kind == MODEL_ITEM_END)
            break;

        while (!base_slice_equal(item.ckey, wl_encode_ckey(client, request->next))) {
            BASE_ASSERT(request->next != request->last);
            check_next_row(client, 0);
        }
        BASE_ASSERT(wl_find_cell(item.row, wl_column_id(client->run, 0, "v"), &cell));
        check_next_row(client, cell.ts);
    }
    model_source_close(live);
}

/* A read that has further pages ends here, so each read checks what one page covers. */
static void finish_read(struct repl_read *read)
{
    struct wl_client *client = read->ctx;
    struct request *request = get_request(client);
    const struct repl_outcome outcome = read->outcome;
    if (outcome.rc == BASE_OK)
        check_page(client, read->page);
    while (outcome.rc == BASE_OK && !read->more && request->rows_left &&
           request->next != request->last + request->step)
        check_next_row(client, 0);

    repl_read_close(client->base->node->repl, read);
    wl_end_request(client, &outcome);
}

static void start_read(struct wl_client *client, struct request *request, int consistency)
{
    struct cl_client *base = client->base;
    struct state *state = client->run->state;
    const bool reversed = draw_below(client, 4) == 0;
    const int first = draw_below(client, 4) ? 0 : draw_below(client, ROWS),
              last = draw_below(client, 4) ? ROWS - 1 : first + draw_below(client, ROWS - first);
    request->consistency = consistency;
    request->next = reversed ? last : first;
    request->last = reversed ? first : last;
    request->step = reversed ? -1 : 1;
    request->rows_left = draw_below(client, 4) ? 1 + (uint64_t)draw_below(client, 4) : ROWS;
    memcpy(request->floors, state->floors[request->k], sizeof request->floors);

    base->table = model_schema_table_by_id(base->schema, base->of->id);
    base->range = (struct model_range){
        first ? wl_encode_ckey(client, first) : (struct base_slice){0},
        last < ROWS - 1 ? wl_encode_ckey(client, last) : (struct base_slice){0}};
    base->cmd = MODEL_READ_INIT;
    base->cmd.table_id = base->of->id;
    base->cmd.pkey = wl_encode_pkey(client, request->k);
    base->cmd.slices = (struct model_slices){&base->range, 1};
    base->cmd.reversed = reversed;
    base->cmd.live_only = true;
    base->cmd.row_limit = request->rows_left;
    base->cmd.epoch = base->schema->epoch;
    base->cmd.now_s = base_clock_wall_s(&base->node->clock.base);
    base->read = (struct repl_read){.cmd = &base->cmd,
                                    .table = base->table,
                                    .consistency = consistency,
                                    .done = finish_read,
                                    .ctx = client};
    cl_request_begins(base, CL_READ, base->load->w->options.config.read_timeout_ns);
    repl_read_start(base->node->repl, &base->read);
}

static void start_request(struct wl_client *client)
{
    const struct state *state = client->run->state;
    struct request *request = get_request(client);
    const int dice = draw_below(client, 100);
    request->k = draw_below(client, QUEUES);

    if (dice < 40 && state->write_count < WRITES_MAX)
        start_write(client, request);
    else
        start_read(client, request, dice < 85 ? BASE_CL_QUORUM : BASE_CL_LOCAL_QUORUM);
}

static void start_final_read(struct wl_client *client, void *k)
{
    get_request(client)->k = *(int *)k;
    start_read(client, get_request(client), BASE_CL_QUORUM);
}

static void check(struct wl_run *run)
{
    for (int k = 0; k < QUEUES; k++)
        wl_run_request(run, start_final_read, &k);
}

const struct wl_workload wl_queue = {
    .name = "queue",
    .tables = {{.name = "queue",
                .definition = "CREATE TABLE queue (k int, c int, v int, PRIMARY KEY (k, c))"}},
    .state_size = sizeof(struct state),
    .start_request = start_request,
    .check = check,
};
