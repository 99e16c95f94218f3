/* Replica placement by Cassandra's rules, computed on the client (token_map.h).
 *
 * 1. A node owns the range from its predecessor's token (exclusive) to its own (inclusive).
 * 2. SimpleStrategy selects the primary replica and the next distinct nodes on the ring.
 * 3. NetworkTopologyStrategy does the same in each data center, but skips racks that already have a
 *    replica. Racks are repeated only as often as the replication factor exceeds the number of
 *    racks. */
#include "features/driver/client/token_map.h"
#include "base/arena.h"
#include "cql/wire/wire.h"

#include <stdlib.h>

static int by_token(const void *a, const void *b)
{
    const struct driver_ring_token *x = a, *y = b;
    return x->token < y->token ? -1 : x->token > y->token;
}

/* Assigns data center and rack ids in order of first appearance, and counts the nodes and racks
 * with tokens in each data center. */
static void number_dcs_and_racks(struct driver_ring *ring)
{
    uint16_t dcs = 0, racks = 0;
    for (size_t i = 0; i < ring->node_count; i++) {
        struct driver_ring_node *n = &ring->nodes[i];
        size_t dc = 0, rack = 0;
        bool is_new = n->tokens.len > 0;

        while (dc < i && !base_slice_equal(ring->nodes[dc].dc, n->dc))
            dc++;
        n->dc_number = dc < i ? ring->nodes[dc].dc_number : dcs++;

        while (rack < i && (ring->nodes[rack].dc_number != n->dc_number ||
                            !base_slice_equal(ring->nodes[rack].rack, n->rack)))
            rack++;
        n->rack_number = rack < i ? ring->nodes[rack].rack_number : racks++;

        /* A rack counts once, at its first node that has tokens. */
        for (size_t k = rack; k < i && is_new; k++)
            is_new = ring->nodes[k].rack_number != n->rack_number || !ring->nodes[k].tokens.len;
        if (n->tokens.len)
            ring->dcs[n->dc_number].nodes++;
        if (is_new)
            ring->dcs[n->dc_number].racks++;
    }
}

static bool parse_token(struct base_slice text, int64_t *out)
{
    char digits[24], *end;
    if (text.len == 0 || text.len >= sizeof digits)
        return false;
    memcpy(digits, text.data, text.len);
    digits[text.len] = 0;
    *out = strtoll(digits, &end, 10);
    return *end == 0;
}

int driver_ring_build(struct driver_ring *ring, struct base_arena *arena, struct base_err *err)
{
    size_t total = 0;
    int32_t count;
    for (size_t i = 0; i < ring->node_count; i++) {
        struct base_reader r = base_reader(ring->nodes[i].tokens);
        if (ring->nodes[i].tokens.len && cql_wire_get_int(&r, &count) && count > 0)
            total += (size_t)count;
    }

    ring->token_count = 0;
    ring->dcs = base_arena_zalloc(arena, (ring->node_count + 1) * sizeof *ring->dcs);
    if (ring->dcs)
        number_dcs_and_racks(ring);
    if (total > DRIVER_RING_TOKENS_MAX)
        return base_err_set(err, BASE_E_LIMIT, "the ring has too many tokens (%zu)", total);
    ring->tokens = base_arena_alloc(arena, (total + 1) * sizeof *ring->tokens);
    if (!ring->tokens || !ring->dcs)
        return base_err_set(err, BASE_E_NOMEM, "cannot allocate memory for the token ring");

    for (size_t i = 0; i < ring->node_count; i++) {
        struct base_reader r = base_reader(ring->nodes[i].tokens);
        if (!ring->nodes[i].tokens.len || !cql_wire_get_int(&r, &count))
            continue;
        while (count-- > 0) {
            struct driver_ring_token *t = &ring->tokens[ring->token_count];
            struct base_slice text;
            bool is_null;
            if (!cql_wire_get_bytes(&r, &text, &is_null) || is_null ||
                !parse_token(text, &t->token)) {
                ring->token_count = 0;
                return base_err_set(err, BASE_E_INVALID, "node %s has a malformed token list",
                                    ring->nodes[i].host);
            }
            t->node = (uint16_t)i;
            ring->token_count++;
        }
    }

    qsort(ring->tokens, ring->token_count, sizeof *ring->tokens, by_token);
    return BASE_OK;
}

/* Replication settings. */

static enum driver_replication_kind parse_strategy_class(struct base_slice class)
{
    static const struct {
        const char *name;
        enum driver_replication_kind kind;
    } strategies[] = {{"SimpleStrategy", DRIVER_REPLICATION_SIMPLE},
                      {"NetworkTopologyStrategy", DRIVER_REPLICATION_TOPOLOGY},
                      {"LocalStrategy", DRIVER_REPLICATION_LOCAL},
                      {"EverywhereStrategy", DRIVER_REPLICATION_EVERYWHERE}};

    const uint8_t *dot = class.len ? memrchr(class.data, '.', class.len) : NULL;
    if (dot) /* Remove the name of the Java package. */
        class = base_slice(dot + 1, (size_t)(class.data + class.len - dot - 1));

    for (size_t i = 0; i < BASE_COUNT(strategies); i++)
        if (base_slice_equal(class, base_slice_str(strategies[i].name)))
            return strategies[i].kind;
    return DRIVER_REPLICATION_NONE;
}

/* Parses a replication factor: "3", or "3/1" with transient replicas. */
static unsigned parse_replication_factor(struct base_slice text)
{
    unsigned n = 0;
    for (size_t i = 0; i < text.len && text.data[i] >= '0' && text.data[i] <= '9' && n < 10000; i++)
        n = n * 10 + (unsigned)(text.data[i] - '0');
    return n;
}

int driver_replication_parse(struct base_slice map, struct driver_replication *out,
                             struct base_err *err)
{
    struct base_reader r = base_reader(map);
    int32_t count = 0;
    memset(out, 0, sizeof *out);
    if (!cql_wire_get_int(&r, &count))
        return base_err_set(err, BASE_E_INVALID, "malformed replication settings");

    while (count-- > 0) {
        struct base_slice key, value;
        bool no_key, no_value;
        if (!cql_wire_get_bytes(&r, &key, &no_key) || !cql_wire_get_bytes(&r, &value, &no_value))
            return base_err_set(err, BASE_E_INVALID, "malformed replication settings");

        if (base_slice_equal(key, BASE_SLICE_LIT("class"))) {
            out->kind = parse_strategy_class(value);
        } else if (base_slice_equal(key, BASE_SLICE_LIT("replication_factor"))) {
            out->factor = parse_replication_factor(value);
        } else if (out->dc_count < DRIVER_RING_DCS_MAX) {
            out->dcs[out->dc_count].dc = key;
            out->dcs[out->dc_count++].factor = parse_replication_factor(value);
        }
    }
    return BASE_OK;
}

/* Ring traversal. */

size_t driver_ring_find_token(const struct driver_ring *ring, int64_t token)
{
    size_t low = 0, high = ring->token_count;
    while (low < high) {
        size_t middle = low + (high - low) / 2;
        if (ring->tokens[middle].token < token)
            low = middle + 1;
        else
            high = middle;
    }
    return low == ring->token_count ? 0 : low;
}

struct replica_list {
    uint16_t *nodes;
    size_t count, max;
};

static bool has_node(const struct replica_list *list, uint16_t node)
{
    for (size_t i = 0; i < list->count; i++)
        if (list->nodes[i] == node)
            return true;
    return false;
}

static bool has_rack(const struct driver_ring *ring, const struct replica_list *list, uint16_t rack)
{
    for (size_t i = 0; i < list->count; i++)
        if (ring->nodes[list->nodes[i]].rack_number == rack)
            return true;
    return false;
}

/* Adds distinct nodes, going clockwise from token index `from`, until the list has `factor`
 * nodes. */
static void add_simple_replicas(const struct driver_ring *ring, size_t from, size_t factor,
                                struct replica_list *list)
{
    for (size_t i = 0; i < ring->token_count && list->count < factor && list->count < list->max;
         i++) {
        uint16_t node = ring->tokens[(from + i) % ring->token_count].node;
        if (!has_node(list, node))
            list->nodes[list->count++] = node;
    }
}

/* Adds up to `factor` nodes of data center `dc`, going clockwise from token index `from` and
 * following rule 3 above. */
static void add_dc_replicas(const struct driver_ring *ring, size_t from, uint16_t dc, size_t factor,
                            struct replica_list *list)
{
    size_t first = list->count, nodes = ring->dcs[dc].nodes, racks = ring->dcs[dc].racks;
    factor = factor < nodes ? factor : nodes;
    size_t repeats = factor > racks ? factor - racks : 0;
    for (size_t i = 0;
         i < ring->token_count && list->count - first < factor && list->count < list->max; i++) {
        uint16_t node = ring->tokens[(from + i) % ring->token_count].node;
        if (ring->nodes[node].dc_number != dc || has_node(list, node))
            continue;
        if (has_rack(ring, list, ring->nodes[node].rack_number)) {
            if (repeats == 0)
                continue;
            repeats--;
        }
        list->nodes[list->count++] = node;
    }
}

size_t driver_ring_replicas(const struct driver_ring *ring,
                            const struct driver_replication *replication, int64_t token,
                            uint16_t *out, size_t max)
{
    struct replica_list list = {.nodes = out, .max = max};
    if (ring->token_count == 0)
        return 0;

    size_t from = driver_ring_find_token(ring, token);
    switch (replication->kind) {
    case DRIVER_REPLICATION_NONE:
        break;
    case DRIVER_REPLICATION_LOCAL:
        add_simple_replicas(ring, from, 1, &list);
        break;
    case DRIVER_REPLICATION_EVERYWHERE:
        add_simple_replicas(ring, from, ring->node_count, &list);
        break;
    case DRIVER_REPLICATION_SIMPLE:
        add_simple_replicas(ring, from, replication->factor, &list);
        break;
    case DRIVER_REPLICATION_TOPOLOGY:
        for (size_t d = 0; d < replication->dc_count; d++)
            for (size_t i = 0; i < ring->node_count; i++)
                if (base_slice_equal(ring->nodes[i].dc, replication->dcs[d].dc)) {
                    add_dc_replicas(ring, from, ring->nodes[i].dc_number,
                                    replication->dcs[d].factor, &list);
                    break;
                }
        break;
    }

    BASE_ASSERT(list.count <= max);
    return list.count;
}
