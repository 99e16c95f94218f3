/* Fixture for coordinated read tests. See read_world.h. */
#include "tests/unit/replication/read/read_world.h"

#include <stdio.h>
#include <unistd.h>

#include "base/clock.h"
#include "model/page/page.h"
#include "model/row/mutation.h"
#include "model/row/read.h"
#include "model/type/key.h"
#include "replication/gossip/gossip_private.h"
#include "replication/replication.h"
#include "ring/members.h"
#include "tests/lib/ck.h"
#include "tests/lib/make_table.h"
#include "tests/unit/ring/cluster_lib.h"

#define MESSAGE_NS UINT64_C(500000)

enum rw_kind { RW_REQUEST, RW_REPLY, RW_UNDELIVERED, RW_STORE };

struct rw_event {
    struct rw_event *next;
    uint64_t due_ns, seq;
    enum rw_kind kind;
    struct rw_node *from, *to;
    struct base_message message;
    uint8_t *body;
    struct repl_inbound in;
    struct repl_store_op *op;
};

/* Reports entry to or exit from fixture code. Only calls wrapped in INSIDE are code under test. */
static void outside(struct rw_world *w, bool is)
{
    if (w->outside)
        w->outside(is);
}
#define INSIDE(w, call)                                                                            \
    do {                                                                                           \
        outside(w, false);                                                                         \
        call;                                                                                      \
        outside(w, true);                                                                          \
    } while (0)

/* Event queue. */

static uint64_t now(struct rw_world *w)
{
    return base_clock_mono(&w->clock.base).ns;
}

static void post(struct rw_world *w, struct rw_event *e, uint64_t after_ns)
{
    struct rw_event **at = &w->events;
    e->due_ns = now(w) + after_ns;
    e->seq = w->seq++;
    while (*at && (*at)->due_ns <= e->due_ns)
        at = &(*at)->next;
    e->next = *at;
    *at = e;
}

static struct rw_event *event_of(enum rw_kind kind, struct rw_node *from, struct rw_node *to,
                                 const struct base_message *message)
{
    struct rw_event *e = calloc(1, sizeof *e);
    *e = (struct rw_event){.kind = kind, .from = from, .to = to};
    if (message) {
        e->message = *message;
        e->body = malloc(message->body.len + 1); /* trimmed to the exact size below, for ASan */
        if (message->body.len)
            memcpy(e->body, message->body.data, message->body.len);
        e->body = realloc(e->body, message->body.len ? message->body.len : 1);
        e->message.body = base_slice(e->body, message->body.len);
    }
    return e;
}

static void event_free(struct rw_event *e)
{
    free(e->body);
    free(e);
}

static struct rw_node *node_at(struct rw_world *w, struct base_slice address)
{
    for (size_t i = 0; i < w->count; i++) {
        if (base_slice_equal(w->ring->members[i].address, address))
            return &w->nodes[i];
    }
    ck_abort_msg("nobody listens at %.*s", BASE_SLICE_ARG(address));
}

/* Ports. */

static int port_send(struct repl_transport *t, struct base_slice address, struct base_uuid to,
                     enum repl_lane lane, const struct base_message *message)
{
    struct rw_node *from = BASE_CONTAINER(t, struct rw_node, transport);
    struct rw_world *w = from->world;
    (void)to;
    (void)lane;
    outside(w, true);
    struct rw_node *node = node_at(w, address);
    ck_assert_msg(node != from, "a node sent a message to itself");
    post(w, event_of(node->refuses ? RW_UNDELIVERED : RW_REQUEST, from, node, message), MESSAGE_NS);
    outside(w, false);
    return BASE_OK;
}

static void port_reply(struct repl_transport *t, struct repl_inbound *in,
                       const struct base_message *message)
{
    struct rw_node *node = BASE_CONTAINER(t, struct rw_node, transport);
    struct rw_event *request = BASE_CONTAINER(in, struct rw_event, in);
    outside(node->world, true);
    struct rw_event *e = event_of(RW_REPLY, node, request->from, message);
    if (node->corrupt && e->message.body.len)
        e->body[below(&node->world->rng, (uint32_t)e->message.body.len)] ^=
            (uint8_t)(1 + below(&node->world->rng, 255));
    post(node->world, e, MESSAGE_NS + node->delay_ns);
    event_free(request);
    outside(node->world, false);
}

static void port_drop(struct repl_transport *t, struct repl_inbound *in)
{
    (void)t;
    event_free(BASE_CONTAINER(in, struct rw_event, in));
}
static const struct repl_transport_ops transport_ops = {port_send, port_reply, port_drop};

static void port_alarm(struct repl_alarm *alarm, uint64_t at_ns)
{
    BASE_CONTAINER(alarm, struct rw_node, alarm)->alarm_at_ns = at_ns;
}
static const struct repl_alarm_ops alarm_ops = {port_alarm};

static struct model_source *live_of(struct model_source **sources, size_t n,
                                    const struct model_read *cmd)
{
    struct model_source *merge;
    struct model_merge_options options = {.reversed = cmd->reversed,
                                          .purge = {.now_s = cmd->now_s, .live_only = true}};
    ck_assert_int_eq(model_merge_open(sources, n, &options, &merge, NULL), BASE_OK);
    return merge;
}

/* A source that returns only the rows named in the command's `row_keys`, like a store that reads
 * nothing else. */
struct picked {
    struct model_source source;
    struct model_source *inner;
    struct base_slice places, pkey;
};

static bool is_named(const struct picked *p, struct base_slice pkey, const struct base_slice *ckey)
{
    struct base_reader in = base_reader(p->places);
    struct base_slice a, b;
    while (base_reader_left(&in)) {
        ck_assert(base_get_bytes(&in, &a) && base_get_bytes(&in, &b));
        if (base_slice_equal(a, pkey) && (!ckey || !b.len || base_slice_equal(b, *ckey)))
            return true;
    }
    return false;
}

static int picked_partition(struct model_source *src, struct model_partition *out,
                            struct base_err *err)
{
    struct picked *p = BASE_CONTAINER(src, struct picked, source);
    int rc;
    do
        rc = p->inner->ops->partition(p->inner, out, err);
    while (rc == BASE_OK && out->pkey.len && !is_named(p, out->pkey, NULL));
    p->pkey = out->pkey;
    return rc;
}

static int picked_next(struct model_source *src, struct model_item *out, struct base_err *err)
{
    struct picked *p = BASE_CONTAINER(src, struct picked, source);
    int rc;
    do
        rc = p->inner->ops->next(p->inner, out, err);
    while (rc == BASE_OK && out->kind == MODEL_ITEM_ROW && !is_named(p, p->pkey, &out->ckey));
    return rc;
}

static void picked_close(struct model_source *src)
{
    struct picked *p = BASE_CONTAINER(src, struct picked, source);
    p->inner->ops->close(p->inner);
}
static const struct model_source_ops picked_ops = {
    .partition = picked_partition, .next = picked_next, .close = picked_close};

static void execute_store_op(struct rw_node *node, struct repl_store_op *op)
{
    op->rc = BASE_OK;
    if (op->kind == REPL_STORE_WRITE && node->write_rc) {
        op->rc = base_err_set(&op->err, node->write_rc, "commit log: no space left");
        return;
    }
    if (op->kind == REPL_STORE_WRITE) {
        lib_store_apply(&node->store, op->group);
        node->repairs++;
        return;
    }
    if (op->kind == REPL_STORE_COUNT) {
        for (size_t i = 0; i < op->cmd->filter_count; i++)
            op->counts[i] = node->counts[i] ? node->counts[i] : below(&node->world->rng, 10);
        node->count_ops++;
        if (node->count_rc)
            op->rc = base_err_set(&op->err, node->count_rc, "index 17: checksum mismatch");
        return;
    }
    ck_assert_int_eq(op->kind, REPL_STORE_READ);
    node->store_reads++;
    if (node->store_rc) {
        op->rc = base_err_set(&op->err, node->store_rc, "sstable 17: checksum mismatch");
        return;
    }
    const struct lib_store *store = &node->store;
    struct model_source *source =
        lib_store_read(&store, 1, op->cmd, op->cmd->now_s - node->world->table->options.gc_grace_s);
    if (op->cmd->filter_count) { /* live rows only */
        node->filtered_reads++;
        node->filters_seen = op->cmd->filter_count;
        node->filter_first = op->cmd->filters[0].column;
        source = live_of(&source, 1, op->cmd);
    }
    struct picked picked = {{&picked_ops}, source, op->cmd->row_keys, {0}};
    if (op->cmd->row_keys.len) {
        node->places_reads++;
        source = &picked.source;
    }
    INSIDE(node->world, op->rc = op->consume(op, source, &op->err));
    source->ops->close(source);
}

static enum repl_progress port_submit(struct repl_store *store, struct repl_store_op *op)
{
    struct rw_node *node = BASE_CONTAINER(store, struct rw_node, store_port);
    struct rw_world *w = node->world;
    enum repl_progress answer =
        below(&w->rng, 100) >= w->pending_percent ? REPL_DONE : REPL_PENDING;
    outside(w, true);
    if (answer == REPL_DONE) {
        execute_store_op(node, op);
    } else {
        struct rw_event *e = event_of(RW_STORE, node, node, NULL);
        e->op = op;
        post(w, e, 1 + below(&w->rng, 1000000));
    }
    outside(w, false);
    return answer;
}
static const struct repl_store_ops store_ops = {.submit = port_submit};

static enum repl_progress port_meta(struct repl_meta *meta, struct repl_meta_op *op)
{
    (void)meta;
    ck_assert_msg(op->kind == REPL_META_PUT && strcmp(op->key, REPL_CURRENT_KEY) == 0,
                  "nothing is agreed upon here");
    op->rc = BASE_OK;
    return REPL_DONE;
}
static const struct repl_meta_ops meta_ops = {port_meta};

/* Running. */

static void deliver(struct rw_world *w, struct rw_event *e)
{
    struct rw_node *to = e->to;
    switch (e->kind) {
    case RW_STORE:
        execute_store_op(to, e->op);
        INSIDE(w, e->op->done(e->op));
        break;
    case RW_UNDELIVERED:
        INSIDE(w, repl_on_undelivered(e->from->repl, e->message.id));
        break;
    case RW_REPLY:
        w->in_flight -= e->message.verb == REPL_VERB_READ;
        INSIDE(w, repl_on_reply(to->repl, &e->message));
        break;
    case RW_REQUEST:
        if (to->silent || (to->repairs_silent && e->message.verb == REPL_VERB_REPAIR))
            break;
        if (e->message.verb == REPL_VERB_REPAIR) { /* writes have their own tests */
            /* FAILED: code, no detail, text */
            uint8_t failure[] = {(uint8_t)to->write_rc,
                                 0,
                                 13,
                                 'n',
                                 'o',
                                 ' ',
                                 's',
                                 'p',
                                 'a',
                                 'c',
                                 'e',
                                 ' ',
                                 'l',
                                 'e',
                                 'f',
                                 't'};
            if (!to->write_rc) {
                lib_store_apply(&to->store, e->message.body);
                to->repairs++;
            }
            struct base_message reply = {
                .verb = e->message.verb,
                .flags = (uint8_t)(BASE_MESSAGE_REPLY | (to->write_rc ? BASE_MESSAGE_FAILED : 0)),
                .body = to->write_rc ? base_slice(failure, sizeof failure) : (struct base_slice){0},
                .id = e->message.id,
                .sender = w->ring->members[to->index].host_id,
                .epoch = w->ring->epoch};
            post(w, event_of(RW_REPLY, to, e->from, &reply), MESSAGE_NS + to->delay_ns);
            if (to->refusals && --to->refusals == 0)
                to->write_rc = BASE_OK;
            break;
        }
        if (e->message.verb != REPL_VERB_READ) { /* metadata log requests are ignored */
            ck_assert_uint_lt(e->message.verb, REPL_VERB_WRITE);
            break;
        }
        *(e->message.body.data[0] & 1 ? &to->digests : &to->reads) += 1;
        if (++w->in_flight > w->in_flight_max)
            w->in_flight_max = w->in_flight;
        e->in.message = e->message;
        e->in.deadline_ns = now(w) + e->message.timeout_ms * UINT64_C(1000000);
        INSIDE(w, repl_on_request(to->repl, &e->in));
        return; /* the node now owns the event */
    }
    event_free(e);
}

bool rw_step(struct rw_world *w)
{
    uint64_t next = w->events ? w->events->due_ns : UINT64_MAX;
    struct rw_node *ringing = NULL;
    for (size_t i = 0; i < w->count; i++) {
        if (w->nodes[i].alarm_at_ns < next) {
            ringing = &w->nodes[i];
            next = ringing->alarm_at_ns;
        }
    }
    if (next == UINT64_MAX)
        return false;
    if (next > now(w))
        sim_clock_advance(&w->clock, next - now(w));
    if (ringing) {
        ringing->alarm_at_ns = UINT64_MAX;
        INSIDE(w, repl_tick(ringing->repl));
        return true;
    }
    struct rw_event *e = w->events;
    w->events = e->next;
    deliver(w, e);
    return true;
}

void rw_run(struct rw_world *w, const bool *stop)
{
    for (unsigned steps = 0; !(stop && *stop) && rw_step(w); steps++)
        ck_assert_msg(steps < 1000000, "the simulation did not finish");
}

/* Setup and teardown. */

static int64_t timestamp(void *ctx)
{
    (void)ctx;
    return 1;
}

static void make_snapshots(struct rw_world *w, const struct rw_options *o)
{
    static char rf[8];
    snprintf(rf, sizeof rf, "%u", o->rf);
    w->ring = ring_state_new();
    for (size_t i = 0; i < o->nodes; i++)
        add_allocated(&w->ring, i + 1, o->dcs > 1 && i % 2 ? "dc2" : "dc1", "r1",
                      o->tokens ? o->tokens : 4, o->rf);
    struct model_table *table =
        make_table(&w->arena, o->keyspace ? o->keyspace : "ks", "t",
                   o->lacks_static ? "p k blob; c c text; r s blob; r a blob; r b blob"
                                   : "p k blob; c c text; s s blob; r a blob; r b blob; "
                                     "r m map<text, text>; r n map<text, text>");
    table->id = lib_table_id;
    static const struct model_index indexes[] = {
        {1, {(const uint8_t *)"ia", 2}, 4, MODEL_INDEX_VALUE, {0}, 0, 0, 0, 0, {0}},
        {4, {(const uint8_t *)"ib", 2}, 5, MODEL_INDEX_VALUE, {0}, 0, 0, 0, 0, {0}},
        {2, {(const uint8_t *)"ic", 2}, 2, MODEL_INDEX_VALUE, {0}, 0, 0, 0, 0, {0}},
        {3, {(const uint8_t *)"is", 2}, 3, MODEL_INDEX_VALUE, {0}, 0, 0, 0, 0, {0}}};
    if (o->indexed) {
        table->indexes = indexes;
        table->index_count = BASE_COUNT(indexes);
        table->next_index_id = 5;
    }
    if (o->speculative_retry)
        table->options.speculative_retry = base_slice_str(o->speculative_retry);
    if (o->read_repair)
        table->options.read_repair = base_slice_str(o->read_repair);
    struct model_schema *schema = model_schema_new();
    struct model_change change =
        make_create_keyspace(&w->arena, schema, o->keyspace ? o->keyspace : "ks");
    struct model_keyspace keyspace = *change.keyspace_new;
    struct model_option options[2] = {{BASE_SLICE_LIT("class"), BASE_SLICE_LIT("SimpleStrategy")},
                                      {BASE_SLICE_LIT("replication_factor"), base_slice_str(rf)}};
    keyspace.replication = (struct model_options){options, 2};
    change.keyspace_new = &keyspace;
    schema = make_applied(schema, &change);
    change = make_create_table(schema, table);
    schema = make_applied(schema, &change);
    schema->epoch = w->ring->epoch;
    w->schema = schema;
    w->table = model_schema_table_by_id(schema, lib_table_id);
    ck_assert_ptr_nonnull(w->table);
}

void rw_init(struct rw_world *w, const struct rw_options *o, uint64_t seed)
{
    memset(w, 0, sizeof *w);
    w->rng = rng_seeded(seed);
    w->count = o->nodes;
    ck_assert_uint_le(o->nodes, RW_NODES_MAX);
    sim_clock_init(&w->clock, 0);
    base_arena_init(&w->arena);
    make_snapshots(w, o);
    for (size_t i = 0; i < w->count; i++) {
        struct rw_node *n = &w->nodes[i];
        const struct ring_member *m = &w->ring->members[i];
        *n = (struct rw_node){.world = w,
                              .index = i,
                              .alarm = {&alarm_ops},
                              .transport = {&transport_ops},
                              .store_port = {&store_ops},
                              .meta_port = {&meta_ops},
                              .alarm_at_ns = UINT64_MAX};
        lib_store_init(&n->store);
        sim_random_init(&n->random, seed + i);
        struct repl_config config;
        repl_config_init(&config);
        config.host_id = m->host_id;
        config.generation = 1;
        config.cluster_name = BASE_SLICE_LIT("Test Cluster");
        config.address = m->address;
        config.dc = m->dc;
        config.rack = m->rack;
        if (o->page_size_bytes)
            config.page_size_bytes = o->page_size_bytes;
        struct repl_ports ports = {.clock = &w->clock.base,
                                   .random = &n->random.base,
                                   .alarm = &n->alarm,
                                   .transport = &n->transport,
                                   .store = &n->store_port,
                                   .meta = &n->meta_port,
                                   .timestamp = timestamp};
        struct repl_initial initial = {.schema = w->schema, .ring = w->ring};
        struct base_err err;
        ck_ok(repl_open(&config, &ports, &initial, &n->repl, &err), err);
    }
    for (size_t i = 0; i < w->count; i++)
        rw_alive(w, i, true);
}

void rw_fini(struct rw_world *w)
{
    for (size_t i = 0; i < w->count; i++) {
        repl_close(w->nodes[i].repl);
        lib_store_fini(&w->nodes[i].store);
        sim_random_fini(&w->nodes[i].random);
    }
    while (w->events) {
        struct rw_event *e = w->events;
        w->events = e->next;
        event_free(e);
    }
    model_schema_release(w->schema);
    ring_state_release(w->ring);
    base_arena_fini(&w->arena);
}

void rw_truncate(struct rw_world *w, size_t node, int64_t time_us)
{
    struct repl *repl = w->nodes[node].repl;
    struct model_change change = {.kind = MODEL_CHANGE_TABLE_TRUNCATE,
                                  .expected_epoch = w->schema->epoch,
                                  .keyspace = w->table->keyspace,
                                  .name = w->table->name,
                                  .table_id = w->table->id,
                                  .time_us = time_us};
    struct model_schema *schema;
    struct ring_state *ring;
    struct base_err err;
    ck_ok(model_schema_apply(w->schema, &change, &schema, &err), err);
    ck_ok(ring_state_advance(w->ring, w->ring->epoch + 1, NULL, NULL, &ring, &err), err);
    repli_event_begin(repl);
    repli_publish_snapshots(repl, schema, ring);
    repli_event_end(repl);
}

void rw_alive(struct rw_world *w, size_t node, bool alive)
{
    for (size_t i = 0; i < w->count; i++) {
        struct repli_gossip *gossip = w->nodes[i].repl->gossip;
        size_t at = repli_gossip_find(gossip, w->ring->members[node].host_id);
        ck_assert_uint_lt(at, gossip->count);
        gossip->peers[at]->alive = alive;
    }
}

bool rw_is_replica(struct rw_world *w, size_t node, struct base_slice pkey)
{
    const struct ring_placement *placement = repl_placement(w->nodes[0].repl, w->table->keyspace);
    ck_assert_ptr_nonnull(placement);
    return set_has(ring_placement_find(placement, model_token_get(pkey.data))->read,
                   (uint16_t)node);
}

void rw_put(struct rw_world *w, unsigned nodes, struct base_slice mutation)
{
    for (size_t i = 0; i < w->count; i++) {
        if (nodes & 1u << i)
            lib_store_apply(&w->nodes[i].store, mutation);
    }
}

void rw_put_row(struct rw_world *w, unsigned nodes, uint32_t p, uint32_t k, const char *text)
{
    struct base_buf row, m;
    base_buf_init(&row, 1 << 16);
    base_buf_init(&m, 1 << 16);
    row_parse(text, &row);
    ck_assert_int_eq(
        model_mutation_put_row(&m, lib_table_id, lib_pkey(p), lib_ckey(k), base_buf_view(&row)),
        BASE_OK);
    rw_put(w, nodes, base_buf_view(&m));
    base_buf_fini(&row);
    base_buf_fini(&m);
}

/* Reads. */

static void print_rows(struct rw_world *w, struct model_source *live, const struct model_read *cmd,
                       struct base_buf *text, uint64_t *rows)
{
    struct model_rows it;
    struct model_live_row row;
    struct base_buf words;
    base_buf_init(&words, 1 << 20);
    model_rows_open(&it, cmd, w->table, live);
    for (;;) {
        ck_assert_int_eq(model_rows_next(&it, &row, NULL), BASE_OK);
        if (!row.pkey.len)
            break;
        uint32_t p = 0;
        while (p < LIB_PARTITIONS &&
               !base_slice_equal(lib_pkey(p), row.pkey)) /* a corrupt key matches none */
            p++;
        const char *key = row.ckey.len ? (const char *)row.ckey.data + 1 : "-";
        base_buf_reset(&words);
        row_print(row.static_row, &words);
        ck_assert_int_eq(base_buf_printf(text, "%u/%.*s [%s]", p,
                                         row.ckey.len ? (int)row.ckey.len - 2 : 1, key, words.data),
                         BASE_OK);
        base_buf_reset(&words);
        row_print(row.row, &words);
        ck_assert_int_eq(base_buf_printf(text, " %s\n", words.data), BASE_OK);
        if (rows)
            ++*rows;
    }
    ck_assert_int_eq(base_buf_put_u8(text, 0), BASE_OK);
    model_rows_close(&it);
    base_buf_fini(&words);
}

struct client {
    struct repl_read read;
    bool done;
};

static void read_done(struct repl_read *read)
{
    struct client *c = BASE_CONTAINER(read, struct client, read);
    BASE_ASSERT(!c->done); /* Check's macros must not run inside the code under test */
    c->done = true;
}

#define PAGES_MAX 1000

void rw_read(struct rw_world *w, size_t node, const struct model_read *cmd, int consistency,
             uint64_t page_rows_max, struct rw_result *out)
{
    static struct base_buf pages[PAGES_MAX];
    static struct model_source *sources[PAGES_MAX];
    struct client c = {.read = {.cmd = cmd,
                                .table = w->table,
                                .consistency = consistency,
                                .page_rows_max = page_rows_max,
                                .is_repair = w->is_repair,
                                .expects_mismatch = w->expects_mismatch,
                                .done = read_done}};
    struct repl *repl = w->nodes[node].repl;
    struct model_page_end end;
    size_t n = 0;
    memset(out, 0, sizeof *out);
    base_buf_init(&out->text, 1 << 20);
    INSIDE(w, repl_read_start(repl, &c.read));
    for (;;) {
        rw_run(w, &c.done);
        ck_assert_msg(c.done, "a read waits for ever");
        out->outcome = c.read.outcome;
        if (c.read.outcome.rc != BASE_OK)
            break;
        ck_assert_uint_lt(n, PAGES_MAX);
        base_buf_init(&pages[n], 16 << 20);
        ck_assert_int_eq(base_buf_put_slice(&pages[n], c.read.page), BASE_OK);
        ck_assert_msg(model_page_check(base_buf_view(&pages[n]), cmd->reversed, &end),
                      "page %zu is damaged", n);
        ck_assert(end.more == c.read.more || !c.read.more);
        out->empty_pages += end.rows == 0 && c.read.more;
        ck_assert_int_eq(model_page_open_source(base_buf_view(&pages[n]), cmd->reversed, NULL,
                                                &sources[n], NULL),
                         BASE_OK);
        n++;
        if (!c.read.more)
            break;
        c.done = false;
        if (w->between_pages)
            w->between_pages();
        INSIDE(w, repl_read_next(repl, &c.read));
    }
    INSIDE(w, repl_read_close(repl, &c.read));
    out->pages = (unsigned)n;
    print_rows(w, live_of(sources, n, cmd), cmd, &out->text, &out->rows);
    for (size_t i = 0; i < n; i++)
        base_buf_fini(&pages[i]);
}

void rw_result_fini(struct rw_result *result)
{
    base_buf_fini(&result->text);
}

void rw_expect_text(struct rw_result *result, const char *text)
{
    ck_assert_msg(result->outcome.rc == BASE_OK, "%s", result->outcome.err.text);
    ck_assert_str_eq((char *)result->text.data, text);
    rw_result_fini(result);
}

void rw_expect_failure(struct rw_result *result, int rc, const char *part)
{
    ck_assert_msg(result->outcome.rc == rc, "%s: %s", base_err_describe(result->outcome.rc),
                  result->outcome.err.text);
    ck_assert_msg(strstr(result->outcome.err.text, part), "%s", result->outcome.err.text);
    rw_result_fini(result);
}

void rw_expect(struct rw_world *w, unsigned nodes, const struct model_read *cmd,
               struct base_buf *text)
{
    const struct lib_store *stores[RW_NODES_MAX];
    size_t n = 0;
    for (size_t i = 0; i < w->count; i++) {
        if (nodes & 1u << i)
            stores[n++] = &w->nodes[i].store;
    }
    struct model_source *source =
        lib_store_read(stores, n, cmd, cmd->now_s - w->table->options.gc_grace_s);
    base_buf_reset(text);
    print_rows(w, live_of(&source, 1, cmd), cmd, text, NULL);
}

struct model_read rw_command(const struct rw_world *w, uint32_t p)
{
    struct model_read cmd = MODEL_READ_INIT;
    cmd.table_id = lib_table_id;
    cmd.epoch = w->ring->epoch;
    cmd.slices = model_slices_all;
    cmd.now_s = 25;
    if (p < LIB_PARTITIONS)
        cmd.pkey = lib_pkey(p);
    return cmd;
}

unsigned rw_replicas_of(struct rw_world *w, struct base_slice pkey)
{
    unsigned set = 0;
    for (size_t i = 0; i < w->count; i++)
        set |= rw_is_replica(w, i, pkey) ? 1u << i : 0;
    return set;
}
