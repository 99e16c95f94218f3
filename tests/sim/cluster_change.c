/* Schema changes by clients, and checks of the metadata log.
 *
 * The reference log consists of the entries as first appended by any node. Every other node must
 * append the same bytes at the same epoch. Each entry must apply to the previous state, which the
 * checker maintains with base/ and ring/ in its own snapshots. The placement of every keyspace must
 * cover all tokens exactly once. At the end, each acknowledged change must be in the log at the
 * reported epoch, and no refused change may be in it. */
#include "tests/sim/cluster_load.h"

#include <inttypes.h>
#include <math.h>
#include <stdio.h>

#include "tests/lib/make_table.h"

#include "model/type/type.h"
#include "replication/replication.h"
#include "ring/members.h"
#include "tests/sim/workload/workload.h"

static struct rng *rng_of(struct cl_client *c)
{
    return &c->load->w->rng;
}

/* Placements. */

static unsigned number_of(const struct model_options *options, const char *key)
{
    struct base_slice value = model_options_get(options, key);
    return value.len == 1 ? (unsigned)(value.data[0] - '0') : 0;
}

/* Returns the number of members with tokens in `dc`, or in all data centres if it is NULL. */
static unsigned owners_in(const struct ring_state *ring, const char *dc)
{
    unsigned n = 0;
    for (size_t i = 0; i < ring->member_count; i++)
        n += ring->members[i].token_count &&
             (!dc || base_slice_equal(ring->members[i].dc, base_slice_str(dc)));
    return n;
}

void cl_read_replication(const struct cl_load *load, const struct model_keyspace *keyspace,
                         struct cm_replication *out)
{
    const struct cluster_options *o = &load->w->options;
    *out = (struct cm_replication){.dc_count = 1};
    out->per_dc = base_slice_equal(model_options_get(&keyspace->replication, "class"),
                                   BASE_SLICE_LIT("NetworkTopologyStrategy"));
    if (!out->per_dc) {
        unsigned members = owners_in(load->log.ring, NULL);
        out->rf[0] = number_of(&keyspace->replication, "replication_factor");
        out->owners[0] = out->rf[0] < members ? out->rf[0] : members;
        return;
    }
    out->dc_count = o->dcs;
    for (unsigned dc = 0; dc < o->dcs; dc++) {
        char name[16];
        snprintf(name, sizeof name, "dc%u", dc + 1);
        unsigned members = owners_in(load->log.ring, name);
        out->rf[dc] = number_of(&keyspace->replication, name);
        out->owners[dc] = out->rf[dc] < members ? out->rf[dc] : members;
    }
}

void cl_init_replication(const struct cl_load *load, const struct model_keyspace *keyspace,
                         struct cm_replication *out)
{
    cl_read_replication(load, keyspace, out);
    /* A former replica that has not learned of the change may answer a read at ONE by itself. */
    out->altered = load->options.alters || load->options.leaves_out || load->w->options.late;
}

/* Checks that the replica set has `expected` distinct members. */
static void check_set(struct cluster_world *w, const struct ring_state *ring,
                      const struct ring_set *set, unsigned expected)
{
    if (set->count != expected)
        cluster_fail(w, "a range has %u owners, not %u (epoch %" PRIu64 ")", set->count, expected,
                     ring->epoch);
    for (size_t i = 0; i < set->count; i++) {
        if (set->members[i] >= ring->member_count)
            cluster_fail(w, "a range has an owner that is not a member");
        for (size_t k = 0; k < i; k++)
            if (set->members[k] == set->members[i])
                cluster_fail(w, "a range has an owner twice");
    }
}

static unsigned expected_owners(const struct ring_state *ring,
                                const struct model_keyspace *keyspace,
                                const struct cluster_options *o)
{
    unsigned all = 0, expected = 0;
    bool per_dc = base_slice_equal(model_options_get(&keyspace->replication, "class"),
                                   BASE_SLICE_LIT("NetworkTopologyStrategy"));
    for (unsigned dc = 0; dc < o->dcs; dc++) {
        char name[16];
        snprintf(name, sizeof name, "dc%u", dc + 1);
        unsigned members = owners_in(ring, name), rf = number_of(&keyspace->replication, name);
        expected += rf < members ? rf : members;
        all += members;
    }
    unsigned rf = number_of(&keyspace->replication, "replication_factor");
    return per_dc ? expected : rf < all ? rf : all;
}

static void check_placement(struct cl_load *load, struct ring_state *ring,
                            const struct model_keyspace *keyspace)
{
    struct cluster_world *w = load->w;
    struct ring_placement *placement;
    struct base_err err = {0};
    if (ring_placement_new(ring, keyspace->name, &keyspace->replication, w->nodes[0].host_id,
                           &placement, &err) != BASE_OK)
        cluster_fail(w, "placement: %s", err.text);
    unsigned expected = expected_owners(ring, keyspace, &w->options);
    int64_t upto = INT64_MIN;
    for (size_t i = 0; i < placement->range_count; i++) {
        const struct ring_range *range = &placement->ranges[i];
        if (range->upto <= upto)
            cluster_fail(w, "ranges overlap");
        upto = range->upto;
        check_set(w, ring, &range->read, range->move ? range->read.count : expected);
        check_set(w, ring, &range->write, range->move ? range->write.count : expected);
    }
    if (upto != INT64_MAX)
        cluster_fail(w, "ranges do not cover all tokens");
    ring_placement_release(placement);
}

/* The log. */

static struct base_slice copy_bytes(struct base_slice s)
{
    uint8_t *bytes = cluster_must(malloc(s.len ? s.len : 1));
    if (s.len)
        memcpy(bytes, s.data, s.len);
    return base_slice(bytes, s.len);
}

static void table_made(struct cl_load *load, const struct model_schema *schema,
                       const struct model_change *change)
{
    const struct model_table *table = model_schema_table(schema, change->keyspace, change->name);
    const struct model_keyspace *keyspace = model_schema_keyspace(schema, change->keyspace);
    BASE_ASSERT(table && keyspace);
    struct cm_table *t = cm_table_add(&load->model, table->id);
    snprintf(t->keyspace, sizeof t->keyspace, "%.*s", BASE_SLICE_ARG(table->keyspace));
    snprintf(t->name, sizeof t->name, "%.*s", BASE_SLICE_ARG(table->name));
    t->partition_count = load->options.partitions;
    t->row_count = load->options.rows;
    t->descending = table->columns[1].descending;
    t->odd_data = load->options.odd_data;
    t->odd_key_len = load->options.odd_key_len;
    cl_init_replication(load, keyspace, &t->replication);
}

static void replication_altered(struct cl_load *load, const struct model_change *change)
{
    for (struct cm_table *t = load->model.tables; t; t = t->next) {
        if (!base_slice_equal(change->keyspace, base_slice_str(t->keyspace)))
            continue;
        cl_read_replication(load, change->keyspace_new, &t->replication);
        t->replication.altered = true;
    }
}

/* Applies the entry to the checker's snapshots and validates the result. */
static void apply(struct cl_load *load, struct cl_log *log, uint64_t epoch, struct base_slice entry)
{
    struct base_arena arena;
    struct model_change change;
    struct base_err err = {0};
    struct model_schema *schema = NULL;
    struct ring_state *ring = NULL;
    base_arena_init(&arena);
    int rc = model_change_decode(&arena, entry, &change, &err);
    repl_change_set_features(&change, log->ring);
    if (epoch > load->model.epoch)
        load->model.epoch = epoch;
    if (rc == BASE_OK)
        rc = model_schema_apply(log->schema, &change, &schema, &err);
    if (rc == BASE_OK && change.kind == MODEL_CHANGE_TOPOLOGY) {
        struct ring_change topology;
        rc = ring_change_decode(&arena, change.topology, &topology, &err);
        if (rc == BASE_OK)
            rc = ring_state_apply(log->ring, &topology, schema->epoch, log->schema, &ring, &err);
        if (rc == BASE_OK)
            schema->epoch = ring->epoch; /* a quorum recovery starts at its own epoch */
    } else if (rc == BASE_OK) {
        rc = ring_state_advance(log->ring, schema->epoch, log->schema, schema, &ring, &err);
    }
    if (rc == BASE_OK)
        rc = repl_entry_record(log->ring, entry, ring);
    if (rc != BASE_OK || ring->epoch != epoch)
        cluster_fail(load->w, "entry %" PRIu64 " does not follow from what is before it: %s", epoch,
                     err.text);
    model_schema_release(log->schema);
    ring_state_release(log->ring);
    log->schema = schema;
    log->ring = ring;
    if (!ring_state_check(ring))
        cluster_fail(load->w, "the ring is invalid after entry %" PRIu64, epoch);
    if (change.kind < BASE_COUNT(load->applied_changes))
        load->applied_changes[change.kind]++;
    if (!wl_record_change(load->workloads, &change) && change.kind == MODEL_CHANGE_TABLE_CREATE)
        table_made(load, log->schema, &change);
    if (change.kind == MODEL_CHANGE_KEYSPACE_ALTER)
        replication_altered(load, &change);
    for (size_t i = 0; i < schema->keyspace_count; i++)
        check_placement(load, ring, &schema->keyspaces[i]);
    base_arena_fini(&arena);
}

static void put_entry(struct cl_log *log, const struct cl_entry *entry)
{
    if (log->count == log->cap) {
        log->cap = log->cap ? 2 * log->cap : 16;
        log->entries = cluster_must(realloc(log->entries, log->cap * sizeof *log->entries));
    }
    struct cl_entry *own = &log->entries[log->count++];
    *own = *entry;
    own->bytes = copy_bytes(entry->bytes);
    model_schema_acquire(own->schema);
    ring_state_acquire(own->ring);
}

static const struct cl_entry *entry_at(const struct cl_log *log, uint64_t epoch)
{
    size_t i = log->count;
    while (i > 0 && log->entries[i - 1].epoch > epoch)
        i--;
    return i > 0 && log->entries[i - 1].epoch == epoch ? &log->entries[i - 1] : NULL;
}

/* Forks the reference log after epoch `upto`. load->log becomes the survivors' log. */
static void part(struct cl_load *load, uint64_t upto)
{
    struct cl_log all = load->log;
    load->log = (struct cl_log){0};
    for (size_t i = 0; i < all.count && all.entries[i].epoch <= upto; i++)
        put_entry(&load->log, &all.entries[i]);
    if (!load->log.count)
        cluster_fail(load->w, "quorum recovery formed an empty group");
    const struct cl_entry *last = &load->log.entries[load->log.count - 1];
    load->log.schema = model_schema_acquire(last->schema);
    load->log.ring = ring_state_acquire(last->ring);
    if (load->given_up.count)
        cl_log_fini(&all);
    else
        load->given_up = all;
}

/* Returns the reference log to which this entry belongs. A survivor may receive an entry of the
 * removed members late. */
static struct cl_log *log_of(struct cl_load *load, const struct cluster_node *node, uint64_t epoch)
{
    bool old = ring_group(epoch) < ring_group(load->log.schema->epoch);
    return load->given_up.count && (node->lost || (old && !entry_at(&load->log, epoch)))
               ? &load->given_up
               : &load->log;
}

/* Forks the log for a quorum recovery, whose first entry follows those that the survivors have
 * applied. */
static void begin_group(struct cl_load *load, struct base_slice entry)
{
    struct base_arena arena;
    struct model_change change;
    struct base_err err = {0};
    base_arena_init(&arena);
    CL_OK(model_change_decode(&arena, entry, &change, &err));
    if (load->model.group_tick)
        cluster_fail(load->w, "quorum recovery formed a second group");
    part(load, change.expected_epoch);
    base_arena_fini(&arena);
}

void cl_on_append(struct cluster_node *node, uint64_t epoch, struct base_slice entry)
{
    struct cl_load *load = node->world->ctx;
    bool begins = ring_group(epoch) > ring_group(load->log.schema->epoch);
    if (begins)
        begin_group(load, entry);
    struct cl_log *log = log_of(load, node, epoch);
    const struct cl_entry *known = entry_at(log, epoch);
    if (known && !base_slice_equal(known->bytes, entry)) {
        /* Recovery completes a value that a survivor had accepted, while the lost members, which
         * have a majority, may have agreed on another. */
        if (node->lost || !load->some_are_lost || load->given_up.count)
            cluster_fail(load->w, "%s has another entry %" PRIu64 " than the others", node->address,
                         epoch);
        part(load, epoch - 1);
        log = &load->log;
        known = NULL;
    }
    if (known)
        return;
    if (!begins && epoch != log->schema->epoch + 1)
        cluster_fail(load->w, "%s appends entry %" PRIu64 ", and nobody has %" PRIu64,
                     node->address, epoch, log->schema->epoch + 1);
    apply(load, log, epoch, entry);
    put_entry(log, &(struct cl_entry){epoch, entry, log->schema, log->ring,
                                      cluster_state_digest(log->schema, log->ring)});
    if (begins)
        cl_count_losses(load);
    if (load->on_new_entry)
        load->on_new_entry(load->hooks_ctx, node);
}

/* Checks that a node's state at `epoch`, however it got there, equals the result of replaying the
 * whole log. */
void cl_on_state(struct cluster_node *node, uint64_t epoch, uint64_t digest)
{
    struct cl_load *load = node->world->ctx;
    const struct cl_entry *entry = entry_at(log_of(load, node, epoch), epoch);
    if (!entry)
        cluster_fail(load->w, "%s has a state at epoch %" PRIu64 ", which is not in the log",
                     node->address, epoch);
    if (entry->digest != digest)
        cluster_fail(load->w, "%s: the state at epoch %" PRIu64 " does not match the log",
                     node->address, epoch);
}

void cl_log_fini(struct cl_log *log)
{
    for (size_t i = 0; i < log->count; i++) {
        free((void *)log->entries[i].bytes.data);
        model_schema_release(log->entries[i].schema);
        ring_state_release(log->entries[i].ring);
    }
    free(log->entries);
    if (log->schema)
        model_schema_release(log->schema);
    if (log->ring)
        ring_state_release(log->ring);
}

void cl_asked_fini(struct cl_load *load)
{
    for (struct cl_asked *a = load->asked, *next; a; a = next) {
        next = a->next;
        free((void *)a->bytes.data);
        free(a);
    }
}

/* Returns whether the entry is the requested change. It compares fields, not bytes, because the
 * proposer may add to the change. */
static bool is_change(struct base_slice entry, const struct cl_asked *asked)
{
    struct base_arena arena;
    struct model_change a, b;
    struct base_err err;
    base_arena_init(&arena);
    CL_OK(model_change_decode(&arena, entry, &a, &err));
    CL_OK(model_change_decode(&arena, asked->bytes, &b, &err));
    bool same = a.kind == b.kind && a.expected_epoch == b.expected_epoch &&
                base_slice_equal(a.keyspace, b.keyspace) && base_slice_equal(a.name, b.name) &&
                base_uuid_equal(a.table_id, b.table_id) && a.time_us == b.time_us &&
                (a.kind != MODEL_CHANGE_TABLE_ALTER ||
                 base_slice_equal(a.table_new->options.comment, b.table_new->options.comment));
    base_arena_fini(&arena);
    return same;
}

/* Returns whether another client requested the same change at the same epoch, such as a DROP TABLE.
 * One of the two may then be refused. */
static bool is_asked_again(const struct cl_load *load, const struct cl_asked *asked)
{
    for (const struct cl_asked *a = load->asked; a; a = a->next)
        if (a != asked && is_change(asked->bytes, a))
            return true;
    return false;
}

void cl_check_log(struct cl_load *load)
{
    const struct cl_log *log = &load->log;
    for (const struct cl_asked *a = load->asked; a; a = a->next) {
        size_t times = 0;
        for (size_t e = 0; e < log->count; e++)
            times += is_change(log->entries[e].bytes, a);
        if (times > 1)
            cluster_fail(load->w, "a change is in the log %zu times", times);
        if (a->outcome == CM_REFUSED && times && !is_asked_again(load, a))
            cluster_fail(load->w, "a change that was refused (%s) is in the log",
                         base_err_describe(a->rc));
        if (a->outcome != CM_ACKED || (cl_is_given_up(load, a->by) && !load->all_is_known))
            continue;
        const struct cl_entry *entry = entry_at(log, a->epoch);
        if (!entry || !is_change(entry->bytes, a))
            cluster_fail(load->w, "a change that was acknowledged at epoch %" PRIu64 " is missing",
                         a->epoch);
    }
}

/* Changes. */

static const struct model_keyspace *
make_keyspace(struct base_arena *arena, const struct cl_options *o, unsigned index, unsigned dcs)
{
    struct model_keyspace *ks = cluster_must(base_arena_zalloc(arena, sizeof *ks));
    struct model_option *options =
        cluster_must(base_arena_zalloc(arena, (CM_DCS_MAX + 2) * sizeof *options));
    char text[32];
    size_t n = 0;
    snprintf(text, sizeof text, "ks%u", index);
    ks->name = base_slice_str(cluster_must(base_arena_strdup(arena, base_slice_str(text))));
    ks->durable_writes = true;
    options[n++] = (struct model_option){
        BASE_SLICE_LIT("class"), o->per_dc[index] ? BASE_SLICE_LIT("NetworkTopologyStrategy")
                                                  : BASE_SLICE_LIT("SimpleStrategy")};
    for (unsigned dc = 0; o->per_dc[index] && dc < dcs; dc++) {
        snprintf(text, sizeof text, "dc%u", dc + 1);
        options[n].key =
            base_slice_str(cluster_must(base_arena_strdup(arena, base_slice_str(text))));
        snprintf(text, sizeof text, "%u", o->rf[index]);
        options[n++].value =
            base_slice_str(cluster_must(base_arena_strdup(arena, base_slice_str(text))));
    }
    if (!o->per_dc[index]) {
        snprintf(text, sizeof text, "%u", o->rf[index]);
        options[n++] = (struct model_option){
            BASE_SLICE_LIT("replication_factor"),
            base_slice_str(cluster_must(base_arena_strdup(arena, base_slice_str(text))))};
    }
    ks->replication = (struct model_options){options, n};
    return ks;
}

/* Creates or drops the index on a random one of the columns a, b and c. */
static void toggle_index(struct cl_load *load, struct base_arena *arena, struct model_table *table)
{
    static const uint32_t columns[] = {CM_COLUMN_A, CM_COLUMN_B, CM_COLUMN_ROW};
    static const char *const names[] = {"a", "b", "c"}; /* in order, as a table's indexes are */
    struct rng *rng = &load->w->rng;
    size_t toggled = rng_below(rng, BASE_COUNT(columns)), n = 0;
    struct model_index *indexes =
        cluster_must(base_arena_zalloc(arena, BASE_COUNT(columns) * sizeof *indexes));
    if (!table->next_index_id)
        table->next_index_id = 1;
    for (size_t i = 0; i < BASE_COUNT(columns); i++) {
        const struct model_index *had = NULL;
        for (size_t k = 0; k < table->index_count; k++)
            if (table->indexes[k].column == columns[i])
                had = &table->indexes[k];
        if (i == toggled ? had != NULL : had == NULL)
            continue;
        char name[32];
        snprintf(name, sizeof name, "%.*s_%s", BASE_SLICE_ARG(table->name), names[i]);
        indexes[n++] =
            had ? *had
                : (struct model_index){.id = table->next_index_id++,
                                       .name = base_slice_str(cluster_must(
                                           base_arena_strdup(arena, base_slice_str(name)))),
                                       .column = columns[i],
                                       .target = MODEL_INDEX_VALUE};
    }
    table->indexes = indexes;
    table->index_count = n;
    load->index_changes++;
}

static const struct model_table *make(struct cl_load *load, struct base_arena *arena,
                                      const char *keyspace, const char *name)
{
    struct rng *rng = &load->w->rng;
    struct model_table *table =
        make_table(arena, keyspace, name, rng_chance(rng, 50) ? CM_COLUMNS : CM_COLUMNS_DESC);
    rng_fill(rng, table->id.bytes, sizeof table->id.bytes);
    table->options.speculative_retry = base_slice_str(load->options.speculative_retry);
    table->options.additional_write_policy = BASE_SLICE_LIT("99p");
    table->options.read_repair = BASE_SLICE_LIT("BLOCKING");
    if (load->options.gc_grace_s)
        table->options.gc_grace_s = load->options.gc_grace_s;
    if (load->options.odd_data) {
        struct model_dropped_column *gone = cluster_must(base_arena_zalloc(arena, sizeof *gone));
        *gone = (struct model_dropped_column){.id = table->next_column_id++,
                                              .name = BASE_SLICE_LIT("gone"),
                                              .type = model_type_scalar(MODEL_TYPE_BLOB),
                                              .dropped_us = INT64_MAX};
        table->dropped = gone;
        table->dropped_count = 1;
    }
    if (load->options.indexes)
        toggle_index(load, arena, table);
    return table;
}

void cl_schema_before_start(struct cl_load *load)
{
    struct base_arena arena;
    base_arena_init(&arena);
    for (unsigned i = 0; i < load->options.keyspaces; i++) {
        const struct model_keyspace *ks =
            make_keyspace(&arena, &load->options, i, load->w->options.dcs);
        char name[32];
        snprintf(name, sizeof name, "ks%u", i);
        cluster_world_change(load->w, &(struct model_change){.kind = MODEL_CHANGE_KEYSPACE_CREATE,
                                                             .keyspace = ks->name,
                                                             .keyspace_new = ks});
        for (unsigned k = 0; k < load->options.tables; k++) {
            const char *const names[] = {"t0", "t1", "t2"};
            const struct model_table *table = make(load, &arena, name, names[k]);
            cluster_world_change(load->w, &(struct model_change){.kind = MODEL_CHANGE_TABLE_CREATE,
                                                                 .keyspace = table->keyspace,
                                                                 .name = table->name,
                                                                 .table_new = table,
                                                                 .table_id = table->id});
        }
    }
    base_arena_fini(&arena);
}

static void change_done(struct repl_change *change)
{
    struct cl_client *c = BASE_CONTAINER(change, struct cl_client, change);
    struct cl_load *load = c->load;
    const struct repl_outcome *o = &change->outcome;
    bool dying = c->node->state == CLUSTER_NODE_DYING;
    enum cm_outcome outcome = o->rc == BASE_OK                                         ? CM_ACKED
                              : dying || base_err_outcome(o->rc) == BASE_OUTCOME_MAYBE ? CM_UNKNOWN
                                                                                       : CM_REFUSED;
    switch ((enum base_error)o->rc) {
    case BASE_OK:
    case BASE_E_UNAVAILABLE:
    case BASE_E_UNKNOWN:
    case BASE_E_TIMEOUT:
    case BASE_E_STALE:
    case BASE_E_OVERLOADED:
    case BASE_E_CLOSED:
    case BASE_E_BUSY:
    case BASE_E_STOPPED: /* its disk failed */
        break;
    default:
        if (!dying)
            cluster_fail(load->w, "a change through %s ends with %s: %s", c->node->address,
                         base_err_describe(o->rc), o->err.text);
    }
    if (load->calm && o->rc != BASE_OK && o->rc != BASE_E_STALE)
        cluster_fail(load->w, "a change through %s ends with %s although nothing is wrong: %s",
                     c->node->address, base_err_describe(o->rc), o->err.text);
    struct cl_asked *asked = cluster_must(calloc(1, sizeof *asked));
    *asked = (struct cl_asked){
        load->asked, copy_bytes(base_buf_view(&c->bytes)), outcome, change->epoch, o->rc, c->node};
    load->asked = asked;
    if (outcome == CM_ACKED && !dying && repl_epoch(c->node->repl) < change->epoch)
        cluster_fail(load->w,
                     "a change is acknowledged at epoch %" PRIu64 " and its node is at %" PRIu64,
                     change->epoch, repl_epoch(c->node->repl));
    if (c->op)
        cm_end(&load->model, c->op, outcome, o->rc);
    cl_request_ends(c, o);
}

static bool draw_table_change(struct cl_client *c, const struct model_keyspace *ks,
                              const char *keyspace, const char *name)
{
    struct cl_load *load = c->load;
    const struct model_table *table = model_schema_table(c->schema, ks->name, base_slice_str(name));
    c->body = (struct model_change){
        .keyspace = ks->name,
        .name = base_slice_str(cluster_must(base_arena_strdup(&c->arena, base_slice_str(name))))};
    if (!table) {
        size_t tables = 0;
        for (const struct cm_table *t = load->model.tables; t; t = t->next)
            tables++;
        if (tables >= 2 * CL_KEYSPACES_MAX * CL_NAMES)
            return false;
        c->body.kind = MODEL_CHANGE_TABLE_CREATE;
        c->body.table_new = make(load, &c->arena, keyspace, name);
        c->body.table_id = c->body.table_new->id;
        load->creates++;
        return true;
    }
    const bool truncates = load->options.truncates && rng_chance(rng_of(c), 80);
    if (!truncates &&
        rng_chance(rng_of(c), 50)) { /* only the comment changes, and maybe an index */
        struct model_table *altered = cluster_must(base_arena_zalloc(&c->arena, sizeof *altered));
        char comment[32];
        snprintf(comment, sizeof comment, "change %" PRIu64, ++load->next_value);
        *altered = *table;
        altered->columns_by_id = NULL;
        altered->options.comment =
            base_slice_str(cluster_must(base_arena_strdup(&c->arena, base_slice_str(comment))));
        if (load->options.indexes && rng_chance(rng_of(c), 70))
            toggle_index(load, &c->arena, altered);
        c->body.kind = MODEL_CHANGE_TABLE_ALTER;
        c->body.table_new = altered;
        return true;
    }
    c->body.table_id = table->id;
    struct cm_table *t = cm_table_find(&load->model, table->id);
    if (!truncates && rng_chance(rng_of(c), 25)) {
        c->body.kind = MODEL_CHANGE_TABLE_DROP;
        load->drops++;
        return true;
    }
    if (t->truncation_count == BASE_COUNT(t->truncations))
        return false;
    c->body.kind = MODEL_CHANGE_TABLE_TRUNCATE;
    c->body.time_us = cluster_node_timestamp(c->node);
    if (c->body.time_us <= table->truncated_us)
        c->body.time_us = table->truncated_us + 1;
    c->op = cm_begin(&load->model, "truncation");
    c->op->epoch = c->schema->epoch;
    t->truncations[t->truncation_count++] = c->op;
    load->truncations++;
    return true;
}

void cl_start_change(struct cl_client *c)
{
    struct cl_load *load = c->load;
    unsigned index = (unsigned)rng_below(rng_of(c), load->options.keyspaces);
    char keyspace[16], name[16];
    snprintf(keyspace, sizeof keyspace, "ks%u", index);
    snprintf(name, sizeof name, "t%u", (unsigned)rng_below(rng_of(c), CL_NAMES));
    const struct model_keyspace *ks = model_schema_keyspace(c->schema, base_slice_str(keyspace));
    bool drawn = true;
    if (!ks) {
        ks = make_keyspace(&c->arena, &load->options, index, load->w->options.dcs);
        c->body = (struct model_change){
            .kind = MODEL_CHANGE_KEYSPACE_CREATE, .keyspace = ks->name, .keyspace_new = ks};
    } else if (load->options.alters && rng_chance(rng_of(c), 40)) {
        struct cl_options other = load->options;
        other.rf[index] =
            other.alter_rf ? other.alter_rf : 1 + (unsigned)rng_below(rng_of(c), other.rf[index]);
        ks = make_keyspace(&c->arena, &other, index, load->w->options.dcs);
        c->body = (struct model_change){
            .kind = MODEL_CHANGE_KEYSPACE_ALTER, .keyspace = ks->name, .keyspace_new = ks};
        load->alters++;
    } else {
        drawn = draw_table_change(c, ks, keyspace, name);
    }
    if (!drawn) {
        c->request = CL_CHANGE;
        cl_request_ends(c, &(struct repl_outcome){.rc = BASE_OK});
        return;
    }
    cl_propose_change(c);
}

void cl_propose_change(struct cl_client *c)
{
    c->body.expected_epoch = c->schema->epoch;
    CL_OK(model_change_encode(&c->body, &c->bytes));
    c->change = (struct repl_change){.change = &c->body, .done = change_done};
    cl_request_begins(c, CL_CHANGE, c->load->w->options.config.metadata_timeout_ns);
    repl_change_start(c->node->repl, &c->change);
}

static void drop_done(struct repl_change *change)
{
    *(bool *)change->ctx = true;
}

static bool is_drop_done(struct cluster_world *w, void *ctx)
{
    (void)w;
    return *(bool *)ctx;
}

/* Proposes, through the first node, that the keyspace has replicas only in dc2. */
static void propose_drop(struct cl_load *load, unsigned index)
{
    struct cluster_node *node = &load->w->nodes[0];
    while (node->lost)
        node++;
    struct base_arena arena;
    bool done = false;
    base_arena_init(&arena);
    struct model_keyspace keyspace = *make_keyspace(&arena, &load->options, index, 2);
    const struct model_option options[] = {keyspace.replication.items[0],
                                           keyspace.replication.items[2]};
    keyspace.replication = (struct model_options){options, BASE_COUNT(options)};
    struct model_change body = {.kind = MODEL_CHANGE_KEYSPACE_ALTER,
                                .keyspace = keyspace.name,
                                .keyspace_new = &keyspace,
                                .expected_epoch = repl_epoch(node->repl)};
    struct repl_change change = {.change = &body, .done = drop_done, .ctx = &done};
    cluster_node_sync_clock(node);
    repl_change_start(node->repl, &change);
    if (!cluster_run_until(load->w, is_drop_done, &done, 600 * CLUSTER_S))
        cluster_fail(load->w, "ALTER KEYSPACE did not finish");
    base_arena_fini(&arena);
}

void cl_drop_first_dc(struct cl_load *load)
{
    enum { TRIES = 20 };
    for (unsigned i = 0; i < load->options.keyspaces; i++) {
        char name[16];
        snprintf(name, sizeof name, "ks%u", i);
        for (unsigned tries = 0;; tries++) {
            const struct model_keyspace *keyspace =
                model_schema_keyspace(load->log.schema, base_slice_str(name));
            if (!keyspace || number_of(&keyspace->replication, "dc1") == 0)
                break;
            if (tries == TRIES)
                cluster_fail(load->w, "dc1 cannot be removed from %s", name);
            propose_drop(load, i);
            cluster_run(load->w, CLUSTER_S);
        }
    }
    for (struct cm_table *t = load->model.tables; t; t = t->next)
        t->replication.handed_over = true;
}
