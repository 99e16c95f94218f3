/* Clients and their writes. The model records each outcome as base/err.h classifies it: a refused
 * write must never be visible, and a write with an unknown outcome may become visible at any
 * time. */
#include "tests/sim/cluster_load.h"

#include <inttypes.h>
#include <stdio.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/consistency.h"
#include "model/row/condition.h"
#include "model/row/merge.h"
#include "model/row/mutation.h"
#include "model/type/key.h"
#include "replication/core/verbs.h"
#include "replication/paxos/paxos_private.h"
#include "replication/replication.h"
#include "replication/write/write_private.h"
#include "ring/members.h"
#include "tests/sim/workload/workload.h"

#define WATCH_SLACK_NS (1500 * CLUSTER_MS)

void cl_must_(int rc, const char *spec)
{
    if (rc == BASE_OK)
        return;
    fprintf(stderr, "cluster load: %s: %s\n", spec, base_err_describe(rc));
    abort();
}

/* Options. */

void cl_options_draw(struct cl_options *o, struct rng *rng, const struct cluster_options *world)
{
    static const char *const retries[] = {"99p", "NONE", "ALWAYS", "5ms"};
    *o = (struct cl_options){
        .clients = 1 + (unsigned)rng_below(rng, 6),
        .think_max_ns = (1 + rng_below(rng, 400)) * CLUSTER_MS,
        .partitions = 1 + (unsigned)rng_below(rng, CM_PARTITIONS_MAX),
        .rows = 1 + (unsigned)rng_below(rng, CM_ROWS_MAX),
        .keyspaces = 1 + (unsigned)rng_below(rng, CL_KEYSPACES_MAX),
        .reads = 15 + (unsigned)rng_below(rng, 25),
        .range_reads = (unsigned)rng_below(rng, 15),
        .logged = rng_chance(rng, 60) ? (unsigned)rng_below(rng, 20) : 0,
        .tables = 1,
        .unlogged = (unsigned)rng_below(rng, 8),
        .if_absent = (unsigned)rng_below(rng, 6),
        .changes = rng_chance(rng, 30) ? 1 + (unsigned)rng_below(rng, 4) : 0,
        .ttl_percent = rng_chance(rng, 40) ? (unsigned)rng_below(rng, 30) : 0,
        .delete_percent = (unsigned)rng_below(rng, 40),
        .any_percent = rng_chance(rng, 30) ? (unsigned)rng_below(rng, 30) : 0,
        .weak_percent = (unsigned)rng_below(rng, 50),
        .value_len_max = rng_one_in(rng, 4) ? 2000 : 40,
        .speculative_retry = retries[rng_below(rng, BASE_COUNT(retries))],
    };
    if (!o->ttl_percent && rng_one_in(rng, 4))
        o->coarse_us = 1 + rng_below(rng, 200000);
    for (unsigned i = 0; i < o->keyspaces; i++) {
        o->rf[i] = 1 + (unsigned)rng_below(rng, world->nodes < 5 ? world->nodes : 5);
        if (rng_one_in(rng, 2) && world->nodes >= 3)
            o->rf[i] = 3;
        o->per_dc[i] = world->dcs > 1 ? true : rng_chance(rng, 50);
        /* With fewer members than replicas, ALL could never succeed. */
        unsigned members = o->per_dc[i] ? world->nodes / world->dcs : world->nodes;
        if (o->rf[i] > members)
            o->rf[i] = members;
    }
}

void cl_options_print(const struct cl_options *o, FILE *out)
{
    fprintf(
        out,
        "  load: clients %u think %" PRIu64
        " ms partitions %u rows %u keyspaces %u tables %u rf %u%s/%u%s reads %u ranges %u logged %u"
        " unlogged %u if_absent %u changes %u indexes %u ttl %u deletes %u any %u weak %u "
        "coarse %" PRIu64 " values %u retry %s%s\n",
        o->clients, o->think_max_ns / CLUSTER_MS, o->partitions, o->rows, o->keyspaces, o->tables,
        o->rf[0], o->per_dc[0] ? " per dc" : "", o->rf[1], o->per_dc[1] ? " per dc" : "", o->reads,
        o->range_reads, o->logged, o->unlogged, o->if_absent, o->changes, o->indexes,
        o->ttl_percent, o->delete_percent, o->any_percent, o->weak_percent, o->coarse_us,
        o->value_len_max, o->speculative_retry, o->odd_data ? " odd data" : "");
}

/* Keys. */

void cl_put_pkey(const struct cm_table *t, unsigned partition, struct base_buf *out)
{
    static uint8_t key[MODEL_KEY_LEN_MAX]; /* zeros, which double in size when encoded */
    if (t->int_keys) {
        const size_t len = t->has_bigint_keys ? 8 : 4;
        base_put_be64(key, partition);
        CL_OK(model_pkey_put(base_slice(key + 8 - len, len), out));
        return;
    }
    /* All tables of a keyspace use the same keys, as in a schema with one table per query. */
    base_put_be64(key, 1000003u * (uint64_t)(partition + 1) + (uint8_t)t->keyspace[2]);
    size_t len = t->odd_data && partition % 3 == 1 ? t->odd_key_len : 8;
    CL_OK(model_pkey_put(base_slice(key, len), out));
}

struct base_slice cl_row_value(const struct cm_table *t, unsigned row, uint8_t out[4])
{
    base_put_be32(out, 10 * row);
    return base_slice(out, t->odd_data && row == 0 ? 0 : 4);
}

void cl_put_ckey(const struct cm_table *t, unsigned row, enum model_key_byte position,
                 struct base_buf *out)
{
    static const struct model_type type = {.kind = MODEL_TYPE_INT};
    uint8_t value[4];
    bool exact = true;
    CL_OK(model_ckey_put(&type, t->descending, cl_row_value(t, row, value), out, &exact, NULL));
    CL_OK(model_ckey_end(position, out));
}

/* Choices. */

static struct rng *rng_of(struct cl_client *c)
{
    return &c->load->w->rng;
}

static bool serves(const struct cluster_node *node)
{
    if (!cluster_node_is_up(node) || node->paused)
        return false;
    return node->coordinator_only ? repl_epoch(node->repl) > 0
                                  : repl_stage(node->repl) == REPL_MEMBER;
}

static struct cluster_node *draw_node(struct cluster_world *w, bool coordinator_only_count)
{
    size_t start = rng_below(&w->rng, w->node_count);
    for (size_t i = 0; i < w->node_count; i++) {
        struct cluster_node *node = &w->nodes[(start + i) % w->node_count];
        if (!serves(node) || (node->coordinator_only && !coordinator_only_count))
            continue;
        cluster_node_sync_clock(node);
        return node;
    }
    return NULL;
}

bool cl_pick_node(struct cl_client *c)
{
    /* Final reads avoid coordinator-only nodes, whose view of liveness is stale after they were
     * idle. */
    struct cluster_node *node = draw_node(c->load->w, !c->final);
    struct cluster_node *last = &c->load->w->nodes[c->load->w->node_count - 1];
    if (c->load->options.checks_custody && !c->final && serves(last) && rng_one_in(rng_of(c), 2))
        cluster_node_sync_clock(node = last);
    c->node = node ? node : c->node;
    return node;
}

bool cl_pick_table(struct cl_client *c)
{
    const struct model_schema *schema = repl_schema(c->node->repl);
    size_t first = schema->table_count ? rng_below(rng_of(c), schema->table_count) : 0;
    for (size_t i = 0; i < schema->table_count; i++) {
        c->table = schema->tables_by_id[(first + i) % schema->table_count];
        c->of = cm_table_find(&c->load->model, c->table->id);
        if (c->of)
            return true;
    }
    return false;
}

unsigned cl_node_dc(const struct cluster_node *node)
{
    return (unsigned)(node->index % node->world->options.dcs);
}

int cl_pick_consistency(struct cl_client *c, bool is_write)
{
    struct cl_load *load = c->load;
    const struct cm_replication *r = &c->of->replication;
    unsigned local = r->per_dc ? cl_node_dc(c->node) : 0,
             dice = (unsigned)rng_below(rng_of(c), 100);
    bool has_local = r->rf[local] > 0;
    if (load->local && dice < 90)
        return dice < 80 ? BASE_CL_LOCAL_QUORUM : BASE_CL_LOCAL_ONE;
    if (is_write && rng_chance(rng_of(c), load->options.any_percent))
        return BASE_CL_ANY;
    if (rng_chance(rng_of(c), load->options.weak_percent)) {
        if (dice < 20 && has_local)
            return BASE_CL_LOCAL_ONE;
        if (dice < 35 && r->owners[0] >= 2)
            return BASE_CL_TWO;
        return dice < 40 && r->owners[0] >= 3 ? BASE_CL_THREE : BASE_CL_ONE;
    }
    if (dice < 20 && has_local)
        return BASE_CL_LOCAL_QUORUM;
    if (dice < 30 && is_write && r->per_dc)
        return BASE_CL_EACH_QUORUM;
    return dice < 40 ? BASE_CL_ALL : BASE_CL_QUORUM;
}

/* Request lifecycle. */

static void client_next(struct cluster_world *w, struct cluster_event *event);

/* Returns whether the request may be one that waits for its turn beyond its timeout. That takes at
 * most 20 round trips of at most 450 ms (replication/paxos/distance.c). */
static bool may_await_distant_turn(const struct cl_client *c)
{
    const struct cluster_world *w = c->load->w;
    const struct repli_paxos *paxos = c->node->repl->paxos;
    return c->request == CL_WRITE && w->options.dcs > 1 &&
           (paxos->proposal_count || !LIST_EMPTY(&paxos->transactions)) &&
           w->now_ns - c->began_ns < 2 * c->timeout_ns + 9 * CLUSTER_S;
}

static void barks(struct cluster_world *w, struct cluster_event *event)
{
    struct cl_client *c = BASE_CONTAINER(event, struct cl_client, watchdog);
    static const char *const names[] = {"", "write", "read", "change"};
    /* The timeout starts again after a pause of the node, and with each piece of a message. */
    if (c->node->resumed_ns > c->began_ns || c->pieces != w->net.by_verb[REPL_VERB_PIECE]) {
        cl_request_begins(c, c->request, c->timeout_ns);
        return;
    }
    /* A request that uses the caller's buffer and only the local disk does not complete until the
     * disk operation does. */
    c->watched += !may_await_distant_turn(c);
    if (c->watched > 1 && (!c->node->ops || c->watched > 20))
        cluster_fail(w, "client %zu: its %s through %s never ends (operation %" PRIu64 ")",
                     c->index, names[c->request], c->node->address, c->op ? c->op->number : 0);
    cluster_post(w, event, c->node, WATCH_SLACK_NS, barks);
}

void cl_request_begins(struct cl_client *c, enum cl_request request, uint64_t timeout_ns)
{
    struct cluster_world *w = c->load->w;
    c->request = request;
    c->watched = 0;
    c->pieces = w->net.by_verb[REPL_VERB_PIECE];
    c->began_ns = w->now_ns;
    c->timeout_ns = timeout_ns;
    cluster_cancel(w, &c->watchdog);
    cluster_post(w, &c->watchdog, c->node, timeout_ns + timeout_ns / 20, barks);
}

void cl_request_ends(struct cl_client *c, const struct repl_outcome *outcome)
{
    struct cl_load *load = c->load;
    struct cluster_world *w = load->w;
    BASE_ASSERT(c->request != CL_NONE);
    trace_add(&w->trace, "client", c->node->address, c->index, (uint64_t)outcome->rc,
              base_slice_str(outcome->err.text));
    load->outcomes[outcome->rc < 31 ? outcome->rc : 31]++;
    c->request = CL_NONE;
    c->between_pages = false;
    cluster_cancel(w, &c->watchdog);
    cluster_post(w, &c->event, NULL, cluster_draw_ns(w, c->think_max_ns), client_next);
}

static void forget_request(struct cl_client *c)
{
    if (c->schema)
        model_schema_release(c->schema);
    c->schema = NULL;
    base_arena_reset(&c->arena);
    base_buf_reset(&c->bytes);
    base_buf_reset(&c->condition);
    c->op = NULL;
}

/* Writes. */

static int64_t draw_timestamp(struct cl_client *c)
{
    int64_t ts = cluster_node_timestamp(c->node);
    if (c->load->options.coarse_us)
        ts -= ts % (int64_t)c->load->options.coarse_us;
    return ts;
}

struct base_slice cl_value_bytes(struct cl_client *c, uint64_t value)
{
    size_t len = 8 + (size_t)(value * 2654435761u % (c->load->options.value_len_max + 1));
    uint8_t *bytes = cluster_must(base_arena_zalloc(&c->arena, len));
    base_put_be64(bytes, value);
    return base_slice(bytes, len);
}

static void put_cell(struct cl_client *c, struct model_row_builder *b, uint32_t column,
                     const struct cm_write *w, uint64_t value)
{
    struct model_cell cell = {.column = column, .ts = w->ts};
    if (w->kind == CM_DELETE_CELL) {
        cell.flags = MODEL_CELL_DEAD;
        cell.local_s = base_clock_wall_s(&c->node->clock.base);
    } else {
        cell.value = cl_value_bytes(c, value);
        cell.flags = w->ttl ? MODEL_CELL_EXPIRING : 0;
        cell.ttl = w->ttl;
        cell.local_s = w->ttl ? w->expires_s : 0;
    }
    CL_OK(model_row_put_cell(b, &cell));
}

static void put_row(struct cl_client *c, const struct cm_write *w, bool whole_row,
                    struct base_buf *out)
{
    struct model_row_builder b;
    CL_OK(model_row_begin(&b, out, w->ts));
    if (w->liveness)
        CL_OK(model_row_put_liveness(&b, w->ttl, w->expires_s));
    if (whole_row)
        CL_OK(model_row_put_deletion(
            &b, (struct model_deletion){w->ts, base_clock_wall_s(&c->node->clock.base)}));
    if (w->kind == CM_STATIC_ROW)
        put_cell(c, &b, CM_COLUMN_STATIC, w, w->value[0]);
    for (unsigned i = 0; i < 2 && (w->kind == CM_ROW || w->kind == CM_DELETE_CELL); i++)
        if (w->value[i])
            put_cell(c, &b, i ? CM_COLUMN_B : CM_COLUMN_A, w, w->value[i]);
    const struct model_cell gone = {
        .column = CM_COLUMN_GONE, .ts = w->ts, .value = BASE_SLICE_LIT("nobody sees it")};
    if (c->of->odd_data && (w->kind == CM_ROW || w->kind == CM_DELETE_CELL))
        CL_OK(model_row_put_cell(&b, &gone));
    model_row_end(&b);
}

static void draw_values(struct cl_client *c, struct cm_write *w)
{
    unsigned which = 1 + (unsigned)rng_below(rng_of(c), 3);
    for (unsigned i = 0; i < 2; i++)
        if (which & (1u << i))
            w->value[i] = ++c->load->next_value;
}

/* Generates a mutation of one partition, with one or more rows or a deletion, and adds it to
 * c->bytes and to the model. */
static void put_mutation(struct cl_client *c, struct cm_table *t, unsigned partition, int64_t ts,
                         bool data_only)
{
    struct rng *rng = rng_of(c);
    const struct cl_options *o = &c->load->options;
    struct base_buf pkey, lo, hi, rows[CM_ROWS_MAX], ckeys[CM_ROWS_MAX], fixed;
    struct base_buf *const all[] = {&pkey, &lo, &hi, &fixed};
    for (size_t i = 0; i < BASE_COUNT(all); i++)
        base_buf_init(all[i], 2 * MODEL_PKEY_LEN_MAX);
    cl_put_pkey(t, partition, &pkey);
    int64_t now_s = base_clock_wall_s(&c->node->clock.base);
    struct model_deletion deletion = MODEL_DELETION_NONE;
    struct model_range_deletion range;
    size_t range_count = 0, row_count = 0;
    struct model_mutation_row_part parts[CM_ROWS_MAX];
    bool deletes = !data_only && rng_chance(rng, o->delete_percent);
    unsigned lowest = (unsigned)rng_below(rng, t->row_count), dice = (unsigned)rng_below(rng, 10);
    if (deletes && dice < 2) {
        cm_add(t, partition, c->op, CM_DELETE_PARTITION, ts);
        deletion = (struct model_deletion){ts, now_s};
    } else if (deletes && dice < 4) {
        struct cm_write *w = cm_add(t, partition, c->op, CM_DELETE_ROWS, ts);
        w->row_lo = lowest;
        w->row_hi = lowest + (unsigned)rng_below(rng, t->row_count - lowest);
        unsigned first = t->descending ? w->row_hi : w->row_lo,
                 last = t->descending ? w->row_lo : w->row_hi;
        cl_put_ckey(t, first, MODEL_KEY_BEFORE, &lo);
        cl_put_ckey(t, last, MODEL_KEY_AFTER, &hi);
        range = (struct model_range_deletion){base_buf_view(&lo), base_buf_view(&hi), {ts, now_s}};
        range_count = 1;
    } else if (!deletes && dice == 0) {
        struct cm_write *w = cm_add(t, partition, c->op, CM_STATIC_ROW, ts);
        w->value[0] = ++c->load->next_value;
        put_row(c, w, false, &fixed);
    } else {
        unsigned n = dice < 3 ? 1 + (unsigned)rng_below(rng, t->row_count) : 1;
        int32_t ttl =
            !deletes && rng_chance(rng, o->ttl_percent) ? 1 + (int32_t)rng_below(rng, 30) : 0;
        for (unsigned k = 0; k < n && lowest + k < t->row_count; k++, row_count++) {
            unsigned row = t->descending ? t->row_count - 1 - (lowest + k) : lowest + k;
            enum cm_kind kind = !deletes ? CM_ROW : dice < 7 ? CM_DELETE_ROWS : CM_DELETE_CELL;
            struct cm_write *w = cm_add(t, partition, c->op, kind, ts);
            w->row_lo = w->row_hi = row;
            w->ttl = ttl;
            w->expires_s = ttl ? now_s + ttl : 0;
            w->liveness = kind == CM_ROW && rng_chance(rng, 70);
            if (kind != CM_DELETE_ROWS)
                draw_values(c, w);
            base_buf_init(&rows[row_count], 65536);
            base_buf_init(&ckeys[row_count], 1024);
            put_row(c, w, kind == CM_DELETE_ROWS, &rows[row_count]);
            cl_put_ckey(t, row, MODEL_KEY_AT, &ckeys[row_count]);
            parts[row_count] = (struct model_mutation_row_part){base_buf_view(&ckeys[row_count]),
                                                                base_buf_view(&rows[row_count])};
        }
    }
    CL_OK(model_mutation_put(&c->bytes, t->id, base_buf_view(&pkey), deletion,
                             base_buf_view(&fixed), &range, range_count, parts, row_count));
    c->write.spec.mutation_count++;
    for (size_t i = 0; i < BASE_COUNT(all); i++)
        base_buf_fini(all[i]);
    for (size_t i = 0; i < row_count; i++) {
        base_buf_fini(&rows[i]);
        base_buf_fini(&ckeys[i]);
    }
}

/* Checks the current value returned by a failed condition on `a`. It must differ from the expected
 * value and must come from some write. */
static void check_found(struct cl_client *c)
{
    struct base_reader in = base_reader(c->write.current);
    struct base_slice ckey, encoded;
    struct model_row row;
    struct model_cell cell;
    uint64_t count = 0, found = 0;
    if (!model_conditions_check_current_rows(c->write.current) || !base_get_varint(&in, &count))
        cluster_fail(c->load->w,
                     "condition: cannot decode the current values (operation %" PRIu64 ")",
                     c->op->number);
    while (count-- > 0 && base_get_bytes(&in, &ckey) && base_get_bytes(&in, &encoded)) {
        if (ckey.len == 0 || !model_row_decode(encoded, &row))
            continue;
        struct model_cells it = model_cells_begin(&row);
        while (model_cells_next(&it, &cell) > 0)
            if (cell.column == CM_COLUMN_A)
                found = base_get_be64(cell.value.data);
    }
    if (found == c->expected)
        cluster_fail(c->load->w,
                     "condition: a = %" PRIu64 " was found, and asked for (operation %" PRIu64 ")",
                     found, c->op->number);
    for (unsigned p = 0; p < c->of->partition_count; p++)
        for (const struct cm_write *w = c->of->partitions[p].writes; w; w = w->next)
            if (w->kind == CM_ROW && w->value[0] == found &&
                /* a duplicate may see its own first delivery */
                (w->op != c->op || c->load->w->options.repeat_permille))
                return;
    if (found)
        cluster_fail(c->load->w,
                     "condition: a = %" PRIu64 " was found, which nobody wrote (operation %" PRIu64
                     ")",
                     found, c->op->number);
}

/* Checks a failed condition. For IF NOT EXISTS, another operation must have written a row, or may
 * have. */
static void check_condition(struct cl_client *c)
{
    if (c->expected) {
        check_found(c);
        return;
    }
    for (unsigned p = 0; p < c->of->partition_count; p++)
        for (const struct cm_write *w = c->of->partitions[p].writes; w; w = w->next)
            if (w->op != c->op && w->kind == CM_ROW && w->op->outcome != CM_REFUSED)
                return;
    cluster_fail(c->load->w, "if absent: refused (operation %" PRIu64 "), and nobody wrote any row",
                 c->op->number);
}

/* Returns whether the request was refused for its coordinator's clock, and that clock really
 * differs by more than the threshold from those of at least half of the members. */
static bool is_refused_for_clock(struct cluster_node *node, const struct repl_outcome *o)
{
    struct cluster_world *w = node->world;
    const struct ring_state *ring = repl_ring(node->repl);
    size_t differing = 0;

    /* Two members cannot outvote each other, so a client sees a jump when it changes contacts. */
    const bool has_jumped = node->coordinator_only && ring->member_count == 2 &&
                            strstr(o->err.text, "clocks were just adjusted");
    if (o->rc != BASE_E_UNAVAILABLE ||
        !(has_jumped || strstr(o->err.text, "clock_offset_fail_threshold")))
        return false;

    cluster_node_sync_clock(node);
    for (size_t i = 0; i < w->options.nodes; i++) {
        cluster_node_sync_clock(&w->nodes[i]);
        const int64_t offset_us =
            base_clock_wall(&node->clock.base).us - base_clock_wall(&w->nodes[i].clock.base).us;
        /* A measurement errs by less than the delay of a message. */
        differing += ring_member_find(ring, w->nodes[i].host_id) >= 0 &&
                     (uint64_t)llabs(offset_us) * 1000 + w->options.delay_max_ns >
                         w->options.config.clock_fail_ns;
    }
    return 2 * differing >= ring->member_count;
}

bool cl_is_rightly_refused(struct cluster_node *node, const struct repl_outcome *o)
{
    if (o->rc != BASE_E_UNAVAILABLE || !strstr(o->err.text, "about to leave the cluster"))
        return is_refused_for_clock(node, o);

    const struct ring_state *ring = repl_ring(node->repl);
    const int self = ring_member_find(ring, node->host_id);
    return self < 0 || ring->members[self].gone || ring->members[self].state == RING_MEMBER_LEAVING;
}

static enum cm_outcome outcome_of(struct cl_client *c, const struct repl_outcome *o,
                                  const char *spec)
{
    struct cl_load *load = c->load;
    struct cluster_node *node = c->node;
    if (node->state == CLUSTER_NODE_DYING)
        return o->rc == BASE_OK
                   ? CM_ACKED
                   : CM_UNKNOWN; /* the client gets no response, but the effects remain */
    bool table_gone = !model_schema_table_by_id(load->log.schema, c->table->id) ||
                      load->log.schema->epoch > c->schema->epoch;
    switch ((enum base_error)o->rc) {
    case BASE_OK:
        return CM_ACKED;
    case BASE_E_TIMEOUT:
    case BASE_E_UNKNOWN:
        break;
    case BASE_E_UNAVAILABLE:
    case BASE_E_OVERLOADED:
    case BASE_E_CONDITION:
    case BASE_E_CLOSED:
        break;
    case BASE_E_STALE:
    case BASE_E_NOTFOUND:
    case BASE_E_INVALID:
        if (table_gone)
            break;
        /* fall through */
    default:
        if (o->write_type == REPL_WRITE_CAS && (o->rc == BASE_E_NOSPACE || o->rc == BASE_E_STOPPED))
            break; /* the store of the only replica refused a conditional write */
        cluster_fail(load->w, "%s at level %d through %s ends with %s: %s", spec, o->consistency,
                     node->address, base_err_describe(o->rc), o->err.text);
    }
    if (load->calm && o->rc != BASE_E_CONDITION && !table_gone && !cl_is_rightly_refused(node, o))
        cluster_fail(load->w,
                     "%s at level %d through %s ends with %s although nothing is wrong: %s", spec,
                     o->consistency, node->address, base_err_describe(o->rc), o->err.text);
    return base_err_outcome(o->rc) == BASE_OUTCOME_MAYBE ? CM_UNKNOWN : CM_REFUSED;
}

/* A coordinator that is catching up after its start sends nothing, so it cannot yet learn which
 * replicas need a hint. The deadline for the hints of such a write is set when it is answered. */
#define DUTY_DELAYED UINT64_MAX

static bool is_write_delayed(const struct cl_client *c, const struct repl *repl)
{
    const struct repli_write_op *newest = LIST_FIRST(&repl->writes->ops);
    return newest && newest->write == &c->write && newest->is_delayed;
}

static void write_done(struct repl_write *write)
{
    struct cl_client *c = BASE_CONTAINER(write, struct cl_client, write);
    enum cm_outcome outcome = outcome_of(c, &write->outcome, c->op->spec);
    if (write->outcome.rc == BASE_E_CONDITION)
        check_condition(c);
    c->op->given_up = cl_is_given_up(c->load, c->node);
    if (c->op->duty_ns == DUTY_DELAYED)
        c->op->duty_ns = c->load->w->now_ns + c->load->duty_ns;
    c->op->end_ns = c->load->w->now_ns;
    cm_end(&c->load->model, c->op, outcome, write->outcome.rc);
    cl_request_ends(c, &write->outcome);
}

/* Generates a batch that writes the same partition key in all tables of the keyspace. */
static void put_batch_of_tables(struct cl_client *c, int64_t ts)
{
    unsigned partition = (unsigned)rng_below(rng_of(c), c->of->partition_count);
    put_mutation(c, c->of, partition, ts, true);
    for (struct cm_table *t = c->load->model.tables; t; t = t->next)
        if (t != c->of && strcmp(t->keyspace, c->of->keyspace) == 0 &&
            model_schema_table_by_id(c->schema, t->id))
            put_mutation(c, t, partition, ts, true);
}

/* Generates a batch over several partitions of the table and of the keyspace's other tables. */
static void put_batch(struct cl_client *c, int64_t ts)
{
    if (rng_chance(rng_of(c), 50)) {
        put_batch_of_tables(c, ts);
        c->one_key = true;
        return;
    }
    unsigned n = 2 + (unsigned)rng_below(rng_of(c), 3),
             first = (unsigned)rng_below(rng_of(c), c->of->partition_count);
    for (unsigned i = 0; i < n && i < c->of->partition_count; i++)
        put_mutation(c, c->of, (first + i) % c->of->partition_count, ts, rng_chance(rng_of(c), 80));
    for (struct cm_table *t = c->load->model.tables; t; t = t->next)
        if (t != c->of && strcmp(t->keyspace, c->of->keyspace) == 0 &&
            model_schema_table_by_id(c->schema, t->id) && rng_chance(rng_of(c), 50))
            put_mutation(c, t, (unsigned)rng_below(rng_of(c), t->partition_count), ts, true);
}

/* Returns the latest value that another write, successful or not, gave to `a` in the same row, or 0
 * if there is none. */
static uint64_t value_of_row(struct cl_client *c, unsigned partition, const struct cm_write *mine)
{
    uint64_t latest = 0;
    for (const struct cm_write *w = c->of->partitions[partition].writes; w; w = w->next)
        if (w != mine && w->kind == CM_ROW && w->row_lo == mine->row_lo && w->value[0] > latest)
            latest = w->value[0];
    return latest;
}

static void put_if_absent(struct cl_client *c, int64_t ts)
{
    struct base_buf pkey, ckey, row;
    struct base_buf *const all[] = {&pkey, &ckey, &row};
    for (size_t i = 0; i < BASE_COUNT(all); i++)
        base_buf_init(all[i], 2 * MODEL_PKEY_LEN_MAX);
    unsigned partition = (unsigned)rng_below(rng_of(c), c->of->partition_count);
    struct cm_write *w = cm_add(c->of, partition, c->op, CM_ROW, ts);
    w->row_lo = w->row_hi = (unsigned)rng_below(rng_of(c), c->of->row_count);
    w->liveness = true;
    w->ts_open = true;
    draw_values(c, w);
    cl_put_pkey(c->of, partition, &pkey);
    cl_put_ckey(c->of, w->row_lo, MODEL_KEY_AT, &ckey);
    put_row(c, w, false, &row);
    CL_OK(model_mutation_put_row(&c->bytes, c->of->id, base_buf_view(&pkey), base_buf_view(&ckey),
                                 base_buf_view(&row)));
    c->expected = w->value[0] && w->value[0] % 2 ? value_of_row(c, partition, w) : 0;
    CL_OK(base_buf_put_varint(&c->condition, 1));
    if (c->expected) {
        const struct model_condition_operand operand = {.value = cl_value_bytes(c, c->expected)};
        CL_OK(model_condition_put_column(&c->condition, base_buf_view(&ckey), CM_COLUMN_A,
                                         MODEL_CONDITION_EQ, MODEL_CONDITION_WHOLE,
                                         (struct base_slice){0}, 0, &operand, 1));
    } else {
        CL_OK(model_condition_put_row(&c->condition, MODEL_CONDITION_NOT_EXISTS,
                                      base_buf_view(&ckey)));
    }
    c->write.spec.mutation_count = 1;
    c->write.spec.condition = base_buf_view(&c->condition);
    c->op->if_absent = true;
    for (size_t i = 0; i < BASE_COUNT(all); i++)
        base_buf_fini(all[i]);
}

unsigned cl_write_timeouts(const struct cl_client *c)
{
    /* A write at ANY or through a coordinator-only node also waits for hints to be stored when
     * replicas do not respond. A coordinator-only node tries up to three members for that. */
    return 1u + (c->node->coordinator_only ? 3 : c->write.spec.consistency == BASE_CL_ANY);
}

static void start_write(struct cl_client *c, const char *spec)
{
    struct cl_load *load = c->load;
    bool logged = spec[0] == 'l', unlogged = spec[0] == 'u', if_absent = spec[0] == 'i';
    c->op = cm_begin(&load->model, spec);
    c->op->begin_s = base_clock_wall_s(&c->node->clock.base);
    c->op->node = c->node->index;
    c->op->epoch = repl_epoch(c->node->repl);
    c->op->generation = c->node->generation;
    c->op->duty_ns = load->w->now_ns + load->duty_ns;
    c->op->abandoned = c->node->coordinator_only;
    c->op->is_in_custody = c->op->abandoned && load->options.checks_custody && !if_absent;
    c->one_key = false;
    c->write = (struct repl_write){.spec.logged = logged, .done = write_done};
    c->write.spec.consistency = cl_pick_consistency(c, true);
    if (if_absent && c->write.spec.consistency == BASE_CL_ANY)
        c->write.spec.consistency = BASE_CL_ONE;
    int64_t ts = draw_timestamp(c);
    if (if_absent)
        put_if_absent(c, ts);
    else if (logged || unlogged)
        put_batch(c, ts);
    else
        put_mutation(c, c->of, (unsigned)rng_below(rng_of(c), c->of->partition_count), ts, false);
    c->op->logged = logged && c->write.spec.mutation_count > 1;
    c->write.spec.logged =
        c->op->logged && !(c->one_key && load->w->options.canary == CLUSTER_CANARY_ONE_PARTITION);
    c->op->strength =
        cm_strength_of(&c->of->replication, c->write.spec.consistency, cl_node_dc(c->node));
    c->write.spec.mutations = base_buf_view(&c->bytes);
    const struct repl_config *config = &load->w->options.config;
    unsigned times = cl_write_timeouts(c) + logged; /* A batch writes its log first. */
    cl_request_begins(
        c, CL_WRITE, if_absent ? config->conditional_timeout_ns : config->write_timeout_ns * times);
    if (c->op->logged && load->on_batch)
        load->on_batch(load->hooks_ctx, c->node);
    struct repl *repl = c->node->repl;
    repl_write_start(repl, &c->write);
    if (is_write_delayed(c, repl))
        c->op->duty_ns = DUTY_DELAYED;
}

static unsigned rf_sum(const struct cm_replication *r)
{
    unsigned n = 0;
    for (unsigned i = 0; i < CM_DCS_MAX; i++)
        n += r->rf[i];
    return n;
}

static void client_next(struct cluster_world *w, struct cluster_event *event)
{
    struct cl_client *c = BASE_CONTAINER(event, struct cl_client, event);
    struct cl_load *load = c->load;
    const struct cl_options *o = &load->options;
    forget_request(c);
    if (load->stopping)
        return;
    if (!cl_pick_node(c)) {
        cluster_post(w, event, NULL, 100 * CLUSTER_MS, client_next);
        return;
    }
    c->schema = model_schema_acquire(repl_schema(c->node->repl));
    if (c->workload_client) {
        if (!wl_start_request(c->workload_client))
            cluster_post(w, event, NULL, 100 * CLUSTER_MS, client_next);
        return;
    }
    unsigned dice = (unsigned)rng_below(&w->rng, 100), upto = o->changes;
    if (dice < upto && !c->node->coordinator_only) {
        cl_start_change(c);
        return;
    }
    if (!cl_pick_table(c)) {
        cluster_post(w, event, NULL, 100 * CLUSTER_MS, client_next);
        return;
    }
    if (dice < (upto += o->reads + o->range_reads)) {
        cl_start_read(c);
        return;
    }
    bool can_condition = o->decided || rf_sum(&c->of->replication) == 1;
    start_write(c, dice < (upto += o->logged)                       ? "logged batch"
                   : dice < (upto += o->unlogged)                   ? "unlogged batch"
                   : dice < (upto += o->if_absent) && can_condition ? "if absent"
                                                                    : "write");
}

/* Setup and teardown. */

void cl_init(struct cl_load *load, struct cluster_world *w, const struct cl_options *options)
{
    *load = (struct cl_load){.w = w, .options = *options};
    cm_init(&load->model);
    load->model.gc_grace_s = load->options.gc_grace_s;
    load->log.schema = cluster_must(model_schema_new());
    load->log.ring = cluster_must(ring_state_new());
    load->clients = cluster_must(calloc(options->clients, sizeof *load->clients));
    for (size_t i = 0; i < options->clients; i++) {
        struct cl_client *c = &load->clients[i];
        c->load = load;
        c->index = i;
        c->think_max_ns = options->think_max_ns;
        base_arena_init(&c->arena);
        base_buf_init(&c->bytes, 1u << 24);
        base_buf_init(&c->condition, 1u << 16);
        struct base_buf *const all[] = {&c->last_pkey, &c->last_ckey, &c->end_pkey, &c->end_ckey};
        for (size_t k = 0; k < BASE_COUNT(all); k++)
            base_buf_init(all[k], MODEL_PKEY_LEN_MAX);
    }
    w->ctx = load;
    w->on_append = cl_on_append;
    w->on_state = cl_on_state;
}

void cl_begin(struct cl_load *load)
{
    load->stopping = false;
    for (size_t i = 0; i < load->options.clients; i++)
        cluster_post(load->w, &load->clients[i].event, NULL,
                     cluster_draw_ns(load->w, load->options.think_max_ns), client_next);
}

void cl_stop(struct cl_load *load)
{
    load->stopping = true;
}

bool cl_is_idle(struct cluster_world *w, void *ctx)
{
    const struct cl_load *load = ctx;
    (void)w;
    for (size_t i = 0; i < load->options.clients; i++)
        if (load->clients[i].request != CL_NONE || cluster_is_posted(&load->clients[i].event))
            return false;
    return true;
}

void cl_fini(struct cl_load *load)
{
    for (size_t i = 0; i < load->options.clients; i++) {
        struct cl_client *c = &load->clients[i];
        cluster_cancel(load->w, &c->event);
        cluster_cancel(load->w, &c->watchdog);
        forget_request(c);
        base_arena_fini(&c->arena);
        base_buf_fini(&c->bytes);
        base_buf_fini(&c->condition);
        struct base_buf *const all[] = {&c->last_pkey, &c->last_ckey, &c->end_pkey, &c->end_ckey};
        for (size_t k = 0; k < BASE_COUNT(all); k++)
            base_buf_fini(all[k]);
    }
    free(load->clients);
    cl_log_fini(&load->log);
    cl_log_fini(&load->given_up);
    cl_asked_fini(load);
    cm_fini(&load->model);
}
