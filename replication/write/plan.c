/* Write planning. Validates a request's mutations and groups them into units. A unit holds
 * mutations that have the same replicas, and is sent to each of them in one message.
 *
 * Invariants:
 *  1. Every mutation is in exactly one unit, and each unit preserves the request's order. All
 *     mutations of a partition have the same write set, so a consistency level that is met for a
 *     unit is met for each of its partitions.
 *  2. Nothing is sent until all mutations are known to be valid and all units to have enough live
 *     replicas.
 *  3. A unit of a logged batch is never split, so each replica applies its part as one group.
 *     That also holds when a hint, a replay or a custodian repeats it. */
#include "replication/write/write_private.h"

#include "base/consistency.h"
#include "model/row/mutation.h"
#include "model/schema/schema.h"
#include "model/type/key.h"
#include "replication/core/space.h"
#include "replication/replication.h"
#include "replication/write/write.h"
#include "ring/members.h"

struct planner {
    struct repl *repl;
    struct repli_write_op *op;
    struct repl_outcome *outcome;
    struct base_hash_table units;  /* by write set, in the arena of `op` */
    struct repli_write_unit *unit; /* unit of the previous mutation */
    bool logged;
    /* The previous mutation's table, cached because most requests write only one. */
    const struct model_table *table;
    const struct ring_placement *placement;
    bool durable;
    /* The request's first partition. */
    struct base_slice first_pkey;
    struct base_uuid first_table_id;
};

static int refuse(struct planner *p, int rc, const char *text)
{
    return base_err_set(&p->outcome->err, rc, "%s", text);
}

/* Makes the table with this ID the planner's current one, and looks up its placement. Returns OK,
 * STALE, INVALID or NOMEM. */
static int find_table(struct planner *p, const struct base_uuid *id)
{
    if (p->table && base_uuid_equal(p->table->id, *id))
        return BASE_OK;

    p->table = model_schema_table_by_id(p->repl->schema, *id);
    if (!p->table)
        return refuse(
            p, BASE_E_STALE,
            "a target table was dropped, or dropped and recreated; prepare the statement again");
    if (model_table_has_counters(p->table) && !p->op->deliver_or_hint &&
        !p->op->is_counter_leader && !p->op->write->spec.keeps_timestamps)
        return refuse(p, BASE_E_INVALID, /* a client's counter delta must not be stored as is */
                      "Counter and non-counter mutations cannot exist in the same batch");

    const struct model_keyspace *keyspace =
        model_schema_keyspace(p->repl->schema, p->table->keyspace);
    BASE_ASSERT(keyspace);
    p->placement = repl_placement(p->repl, keyspace->name);
    p->durable = keyspace->durable_writes;
    p->op->has_soft_limits |=
        repli_has_soft_limits(p->table) && repl_has_feature(p->repl, REPL_FEATURE_OWED_WRITES);

    if (p->placement)
        return BASE_OK;
    return base_err_set(&p->outcome->err, BASE_E_NOMEM,
                        "write: cannot compute the placement of keyspace %.*s: out of memory, or "
                        "invalid replication options",
                        BASE_SLICE_ARG(keyspace->name));
}

/* Units. */

/* Returns whether two range movements, which may be NULL, have the same old and new replicas. */
static bool is_same_move(const struct ring_move *a, const struct ring_move *b)
{
    return a == b ||
           (a && b && ring_set_equal(&a->from, &b->from) && ring_set_equal(&a->to, &b->to));
}

/* Hashes the range's write set, independently of the order of its members. */
static uint64_t hash_write_set(const struct ring_range *range)
{
    uint64_t sum = 0;
    for (uint16_t i = 0; i < range->write.count; i++)
        sum += (range->write.members[i] + 1u) * UINT64_C(0x9e3779b97f4a7c15);
    return sum >> 40;
}

static bool has_capacity(const struct planner *p, const struct repli_write_unit *unit, size_t size)
{
    /* A repeated batch has grown by its epochs, and may follow other hints. */
    const size_t repeated_max = p->repl->config.batch_size_max / 2 * 3;
    return p->logged || unit->size + size <= REPLI_WRITE_MESSAGE_MAX ||
           (p->op->retry && unit->size + size <= repeated_max);
}

static struct repli_write_unit *new_unit(struct planner *p, const struct ring_range *range)
{
    struct repli_write_unit *unit = base_arena_zalloc(&p->op->arena, sizeof *unit);
    if (!unit)
        return NULL;
    unit->op = p->op;
    /* Hold a reference during planning. A request that spans more keyspaces than the placement
     * cache holds would otherwise evict the earlier placements. */
    unit->placement = ring_placement_acquire((struct ring_placement *)p->placement);
    unit->range = range;
    *p->op->units_end = unit;
    p->op->units_end = &unit->next;
    p->op->unit_count++;
    base_hash_insert(&p->units, &unit->by_write_set, hash_write_set(range));
    return unit;
}

/* Returns a unit for the range's replicas that has capacity for `size` more bytes, creating one if
 * necessary. Returns NULL if memory runs out. */
static struct repli_write_unit *find_unit(struct planner *p, const struct ring_range *range,
                                          size_t size)
{
    if (p->unit && p->unit->range == range && has_capacity(p, p->unit, size))
        return p->unit;
    /* The first match is the newest unit of this write set. The older ones are full. */
    BASE_HASH_FOREACH_MATCH (struct repli_write_unit, unit, &p->units, hash_write_set(range),
                             by_write_set)
        if (unit->placement == p->placement && ring_set_equal(&unit->range->write, &range->write) &&
            is_same_move(unit->range->move, range->move))
            return has_capacity(p, unit, size) ? unit : new_unit(p, range);
    return new_unit(p, range);
}

static int unit_append(struct planner *p, struct repli_write_unit *unit, struct base_slice bytes)
{
    struct repli_segment *last = unit->last_segment;

    /* A mutation that directly follows the last segment in memory extends it. */
    if (last && last->bytes.data + last->bytes.len == bytes.data) {
        last->bytes.len += bytes.len;
    } else {
        struct repli_segment *segment = base_arena_alloc(&p->op->arena, sizeof *segment);
        if (!segment)
            return BASE_E_NOMEM;
        *segment = (struct repli_segment){bytes, NULL};
        if (last)
            last->next = segment;
        else
            unit->segments = segment;
        unit->last_segment = segment;
    }

    unit->size += bytes.len;
    unit->mutation_count++;
    unit->durable |= p->durable;
    p->unit = unit;
    return BASE_OK;
}

/* Counts distinct partitions, stopping at two because choose_batchlog_location() needs no more. The
 * same key in two tables counts as two partitions, as a reader would see it. */
static void count_partition(struct planner *p, const struct model_mutation *m)
{
    if (p->op->partition_count == 0) {
        p->first_pkey = m->pkey;
        p->first_table_id = m->table_id;
        p->op->partition_count = 1;
    } else if (p->op->partition_count == 1 && (!base_slice_equal(m->pkey, p->first_pkey) ||
                                               !base_uuid_equal(m->table_id, p->first_table_id))) {
        p->op->partition_count = 2;
    }
}

/* Validates the mutations and appends each to the unit of its replicas. */
static int group_mutations(struct planner *p, struct base_slice mutations, size_t mutation_count)
{
    struct base_reader in = base_reader(mutations);
    size_t n = 0;

    for (; base_reader_left(&in) > 0; n++) {
        const uint8_t *start = in.next;
        struct model_mutation m;
        if (!model_mutation_decode(&in, &m) || !model_mutation_check(&m))
            return refuse(p, BASE_E_INVALID, "write: malformed mutations");
        BASE_TRY(find_table(p, &m.table_id));

        const struct ring_range *range =
            ring_placement_find(p->placement, model_token_get(m.pkey.data));
        struct base_slice bytes = {start, (size_t)(in.next - start)};
        struct repli_write_unit *unit = find_unit(p, range, bytes.len);
        if (!unit || unit_append(p, unit, bytes) != BASE_OK)
            return refuse(p, BASE_E_NOMEM, "write: out of memory");
        count_partition(p, &m);
    }

    if (n == 0 || n != mutation_count)
        return refuse(p, BASE_E_INVALID,
                      "write: the number of mutations does not match the declared count");
    p->op->mutation_count = n;
    return BASE_OK;
}

/* Replicas. */

/* Sets `sides` to the replica sets in which the consistency level must be met, and returns their
 * number. That is the write set, or both the old and the new replicas while the range moves. The
 * move may either finish or be aborted, so each set must have the write, even at ANY.
 *
 * Safeguard NO_JOINT_QUORUM: A write is acknowledged only once both sets have met its level. */
static unsigned get_replica_sets(const struct repli_write_unit *unit,
                                 const struct ring_set *sides[2])
{
    const struct ring_move *move = unit->range->move;
    sides[0] = move ? &move->from : &unit->range->write;
    sides[1] = move ? &move->to : NULL;
    return move ? 2 : 1;
}

/* Creates the unit's scopes, the sets of replicas whose acknowledgments are counted together. Each
 * set from get_replica_sets() has one, or one per data centre if the level counts them
 * separately. */
static int add_scopes(struct planner *p, struct repli_write_unit *unit,
                      const struct repli_requirement *need)
{
    const struct ring_set *sides[2];
    const struct ring_placement *placement = unit->placement;
    bool each = need->each_dc && placement->dc_count > 0;
    unsigned side_count = get_replica_sets(unit, sides);
    unit->scopes_per_replica_set = (uint16_t)(each ? placement->dc_count : 1);
    unit->scope_count = (uint16_t)(side_count * unit->scopes_per_replica_set);
    unit->scopes = base_arena_zalloc(&p->op->arena, unit->scope_count * sizeof *unit->scopes);
    if (!unit->scopes)
        return refuse(p, BASE_E_NOMEM, "write: out of memory");
    for (uint16_t i = 0; i < unit->scope_count; i++)
        unit->scopes[i].required = repli_count_required(
            p->repl, need, placement, unit->range, sides[i / unit->scopes_per_replica_set],
            each ? &placement->dcs[i % unit->scopes_per_replica_set].dc : NULL);
    return BASE_OK;
}

/* Returns the index, among the scopes of `side`, of the one that the member's acknowledgment counts
 * towards, or REPLI_SCOPE_NONE. */
static uint16_t find_scope(const struct planner *p, const struct repli_write_unit *unit,
                           const struct repli_requirement *need, const struct ring_set *side,
                           uint16_t member)
{
    const struct ring_placement *placement = unit->placement;
    if (!ring_set_has(side, member) ||
        !repli_counts_toward_level(p->repl, need, placement, unit->range, side, member))
        return REPLI_SCOPE_NONE;
    if (!need->each_dc || placement->dc_count == 0)
        return 0;
    for (uint16_t i = 0; i < unit->scopes_per_replica_set; i++)
        if (base_slice_equal(placement->state->members[member].dc, placement->dcs[i].dc))
            return i;
    return REPLI_SCOPE_NONE;
}

/* Creates a slot, the state of the write to one replica, for each member of the write set. */
static int add_slots(struct planner *p, struct repli_write_unit *unit,
                     const struct repli_requirement *need)
{
    const struct ring_set *set = &unit->range->write, *sides[2];
    unsigned side_count = get_replica_sets(unit, sides);

    unit->slot_count = set->count;
    unit->slots = base_arena_zalloc(&p->op->arena, set->count * sizeof *unit->slots);
    if (!unit->slots && set->count)
        return refuse(p, BASE_E_NOMEM, "write: out of memory");

    for (uint16_t i = 0; i < set->count; i++) {
        const struct ring_member *member = &p->repl->ring->members[set->members[i]];
        struct repli_slot *slot = &unit->slots[i];
        slot->unit = unit;
        slot->host_id = member->host_id;
        slot->member = set->members[i];
        slot->self = repli_is_self(p->repl, member->host_id);
        slot->state = slot->self || repl_is_alive(p->repl, member->host_id) ? REPLI_SLOT_IDLE
                                                                            : REPLI_SLOT_DEAD;
        slot->is_remote = repli_is_remote(p->repl, member);
        if (p->op->is_in_custody && !slot->is_remote)
            slot->state = REPLI_SLOT_CEDED;

        for (unsigned side = 0; side < 2; side++) {
            uint16_t scope = side < side_count
                                 ? find_scope(p, unit, need, sides[side], set->members[i])
                                 : REPLI_SCOPE_NONE;
            slot->scopes[side] = scope == REPLI_SCOPE_NONE
                                     ? scope
                                     : (uint16_t)(side * unit->scopes_per_replica_set + scope);
            if (scope != REPLI_SCOPE_NONE && slot->state == REPLI_SLOT_IDLE)
                unit->scopes[slot->scopes[side]].open++;
        }
    }
    return BASE_OK;
}

/* Checks that consistency level ANY can be met, either by live replicas or by a hint for a dead
 * one. */
static int check_consistency_any(struct planner *p, const struct repli_write_unit *unit)
{
    bool is_possible = true;
    for (uint16_t i = 0; i < unit->scope_count; i++)
        is_possible &= unit->scopes[i].open > 0;
    for (uint16_t i = 0; !is_possible && i < unit->slot_count; i++)
        is_possible = unit->slots[i].state == REPLI_SLOT_DEAD &&
                      repli_hints_allowed(p->repl, unit->slots[i].member);
    if (is_possible)
        return BASE_OK;
    p->outcome->required = 1;
    p->outcome->alive = 0;
    return refuse(p, BASE_E_UNAVAILABLE,
                  "Cannot achieve consistency level ANY: no replica is alive and no hint can be "
                  "stored (hinted handoff is disabled, all replicas have been down longer than "
                  "max_hint_window, or hint storage is full)");
}

/* Creates the unit's scopes and slots, and checks that enough replicas are alive for a client's
 * write. */
static int add_replicas(struct planner *p, struct repli_write_unit *unit)
{
    struct repli_requirement need;
    BASE_TRY(repli_get_requirement(p->repl, unit->placement, p->op->consistency, true, &need,
                                   &p->outcome->err));
    if (!p->op->deliver_or_hint && !p->op->is_counter_leader)
        BASE_TRY(repli_check_alive(p->repl, &need, unit->placement, unit->range, true, p->outcome));
    BASE_TRY(add_scopes(p, unit, &need));
    BASE_TRY(add_slots(p, unit, &need));
    if (p->op->consistency == BASE_CL_ANY && !p->op->deliver_or_hint)
        BASE_TRY(check_consistency_any(p, unit));
    return BASE_OK;
}

/* Makes the unit's mutations contiguous in a reference-counted buffer, from which messages and
 * hints are made. The buffer outlives the caller's, because the request may time out while the
 * store is still reading it. */
static int build_unit_message(struct planner *p, struct repli_write_unit *unit)
{
    struct base_shared *bytes = p->op->write->spec.bytes;
    size_t head = p->op->log == REPLI_LOG_REPLICAS ? REPLI_BATCH_HEADER_LEN : 0;
    struct base_buf message;

    /* A single segment of a shared buffer needs no copy. */
    if (bytes && !head && !unit->segments->next) {
        unit->body = unit->message = unit->segments->bytes;
        unit->bytes = base_shared_acquire(bytes);
        return BASE_OK;
    }

    base_buf_init_shared(&message, SIZE_MAX / 2);
    if (base_buf_reserve(&message, head + unit->size) != BASE_OK)
        return refuse(p, BASE_E_NOMEM, "write: out of memory");
    if (head)
        repli_batch_put_header(p->repl, message.data);
    message.len = head;

    for (const struct repli_segment *s = unit->segments; s; s = s->next) {
        int rc = base_buf_put_slice(&message, s->bytes);
        BASE_ASSERT(rc == BASE_OK); /* the space was reserved */
    }

    unit->message = base_buf_view(&message);
    unit->body = base_slice(message.data + head, unit->size);
    BASE_ASSERT(unit->message.len == head + unit->size);
    unit->bytes = base_buf_share(&message);
    return BASE_OK;
}

/* Returns where the write's batchlog entry is stored. A single group on a single replica is atomic
 * and needs none. If all mutations have the same replicas and two of them are alive, the replicas
 * store the entry, except at ANY, which hints alone may satisfy. */
static enum repli_batchlog_location choose_batchlog_location(const struct repli_write_op *op)
{
    const struct repli_write_unit *first = op->units;
    unsigned live_count = 0;
    if (!op->write->spec.logged || op->partition_count < 2 ||
        (op->unit_count == 1 && first->slot_count == 1))
        return REPLI_LOG_NONE;
    for (uint16_t i = 0; i < first->slot_count; i++)
        live_count += first->slots[i].state == REPLI_SLOT_IDLE;
    return op->unit_count == 1 && live_count >= REPLI_BATCH_ENDPOINTS &&
                   op->consistency != BASE_CL_ANY
               ? REPLI_LOG_REPLICAS
               : REPLI_LOG_ENDPOINTS;
}

static int check_batch_size(const struct planner *p)
{
    const size_t len = p->op->write->spec.mutations.len, max = p->repl->config.batch_size_max;
    if (!p->logged || p->op->is_local || len <= max)
        return BASE_OK;
    return base_err_set(&p->outcome->err, BASE_E_INVALID,
                        "batch: %zu bytes exceed the limit for a logged batch (batch_size_max: "
                        "%zu); nothing was written; use a smaller or unlogged batch",
                        len, max);
}

int repli_write_plan(struct repl *repl, struct repli_write_op *op, struct repl_outcome *outcome)
{
    BASE_ASSERT(op->unit_count == 0 && op->write);
    struct planner p = {
        .repl = repl, .op = op, .outcome = outcome, .logged = op->write->spec.logged};

    op->epoch = repl_epoch(repl);
    p.units.arena = &op->arena;
    int rc = group_mutations(&p, op->write->spec.mutations, op->write->spec.mutation_count);
    for (struct repli_write_unit *unit = op->units; rc == BASE_OK && unit; unit = unit->next)
        rc = add_replicas(&p, unit);

    /* The placements are needed only for planning, whether or not it succeeded. */
    for (struct repli_write_unit *unit = op->units; unit; unit = unit->next) {
        ring_placement_release(unit->placement);
        unit->placement = NULL;
        unit->range = NULL;
    }
    BASE_TRY(rc);

    struct repli_write_unit *first = op->units;
    op->is_local = op->unit_count == 1 && first->slot_count == 1 && first->slots[0].self;
    op->log = choose_batchlog_location(op);
    op->unmet = op->unit_count;

    BASE_TRY(check_batch_size(&p));
    for (struct repli_write_unit *unit = first; unit; unit = unit->next)
        BASE_TRY(build_unit_message(&p, unit));
    return BASE_OK;
}
