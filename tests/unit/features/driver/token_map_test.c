/* Tests the driver's token map without a running node. If it were wrong, `ringlet stress` would
 * send requests to nodes that must forward them, and SHOW REPLICAS would list the wrong nodes. */
#include <stdio.h>

#include "base/arena.h"
#include "cql/wire/wire.h"
#include "features/driver/client/token_map.h"
#include "tests/lib/ck.h"

static struct base_arena arena;
static struct base_err err;

static struct base_slice text_list(const char *const *items, size_t count)
{
    struct base_buf buf;
    base_buf_init_in_arena(&buf, &arena, 65536);
    cql_wire_add_int(&buf, (int32_t)count);
    for (size_t i = 0; i < count; i++) {
        struct base_slice item = base_slice_str(items[i]);
        ck_assert_int_eq(cql_wire_put_bytes(&buf, &item), BASE_OK);
    }
    return base_buf_view(&buf);
}

/* Parses replication options from `items`, which alternate between keys and values. */
static struct driver_replication replication(const char *const *items, size_t count)
{
    struct driver_replication out;
    struct base_slice map = text_list(items, count);
    base_put_be32((uint8_t *)(uintptr_t)map.data, (uint32_t)(count / 2));
    ck_ok(driver_replication_parse(map, &out, &err), err);
    return out;
}
#define REPLICATION(...)                                                                           \
    replication((const char *const[]){__VA_ARGS__},                                                \
                sizeof((const char *const[]){__VA_ARGS__}) / sizeof(char *))

struct place {
    const char *dc, *rack, *tokens[3];
};

static struct driver_ring make(const struct place *places, size_t count)
{
    struct driver_ring ring = {.node_count = count};
    ring.nodes = base_arena_zalloc(&arena, count * sizeof *ring.nodes);
    for (size_t i = 0; i < count; i++) {
        size_t tokens = 0;
        while (tokens < 3 && places[i].tokens[tokens])
            tokens++;
        ring.nodes[i].dc = base_slice_str(places[i].dc);
        ring.nodes[i].rack = base_slice_str(places[i].rack);
        if (tokens)
            ring.nodes[i].tokens = text_list(places[i].tokens, tokens);
    }
    ck_ok(driver_ring_build(&ring, &arena, &err), err);
    return ring;
}

static void expect(const struct driver_ring *ring, struct driver_replication replication,
                   int64_t token, const char *nodes)
{
    uint16_t out[16];
    char actual[64] = "";
    size_t n = driver_ring_replicas(ring, &replication, token, out, 16);
    for (size_t i = 0; i < n; i++)
        snprintf(actual + strlen(actual), sizeof actual - strlen(actual), "%s%u", i ? " " : "",
                 out[i]);
    ck_assert_msg(strcmp(actual, nodes) == 0, "token %lld: %s, not %s", (long long)token, actual,
                  nodes);
}

static void begin(void)
{
    base_arena_init(&arena);
}
static void end(void)
{
    base_arena_fini(&arena);
}

TEST_GROUP(.setup = begin, .teardown = end);

TEST(a_node_owns_up_to_its_token_and_the_next_ones_follow)
{
    static const struct place places[] = {{"a", "r", {"-100", "100"}},
                                          {"a", "r", {"0", "-9223372036854775808"}},
                                          {"a", "r", {"50", "9223372036854775807"}},
                                          {"a", "r", {NULL}}};
    struct driver_ring ring = make(places, 4);
    struct driver_replication simple = REPLICATION(
        "class", "org.apache.cassandra.locator.SimpleStrategy", "replication_factor", "2");
    expect(&ring, simple, INT64_MIN, "1 0");
    expect(&ring, simple, INT64_MIN + 1, "0 1");
    expect(&ring, simple, -100, "0 1");
    expect(&ring, simple, -99, "1 2");
    expect(&ring, simple, 51, "0 2");
    expect(&ring, simple, 100, "0 2");
    expect(&ring, simple, 101, "2 1");
    expect(&ring, simple, INT64_MAX, "2 1");
    expect(&ring, REPLICATION("class", "SimpleStrategy", "replication_factor", "9"), 0, "1 2 0");
    expect(&ring, REPLICATION("class", "LocalStrategy"), 0, "1");
    expect(&ring, REPLICATION("class", "EverywhereStrategy"), 0, "1 2 0");
    expect(&ring, REPLICATION("class", "example.MyStrategy", "x", "1"), 0, "");
    struct driver_ring none = make(&places[3], 1);
    expect(&none, simple, 0, "");
}

TEST(a_data_centre_spreads_its_replicas_over_its_racks)
{
    static const struct place places[] = {
        {"a", "r1", {"10"}}, {"a", "r1", {"20"}}, {"a", "r2", {"30"}}, {"b", "r1", {"15"}},
        {"a", "r1", {"40"}}, {"b", "r1", {"25"}}, {"a", "r3", {NULL}},
    };
    struct driver_ring ring = make(places, 7);
    /* Node 1 is next on the ring, but is skipped because it shares a rack with node 0. */
    expect(&ring, REPLICATION("class", "NetworkTopologyStrategy", "a", "2"), 5, "0 2");
    /* With three replicas on two racks, one rack repeats, at its first occurrence in ring order. */
    expect(&ring, REPLICATION("class", "NetworkTopologyStrategy", "a", "3"), 5, "0 1 2");
    expect(&ring, REPLICATION("class", "NetworkTopologyStrategy", "b", "2", "a", "2"), 16,
           "5 3 1 2");
    expect(&ring, REPLICATION("class", "NetworkTopologyStrategy", "b", "9", "c", "3", "a", "0"), 16,
           "5 3");
    expect(&ring, REPLICATION("class", "NetworkTopologyStrategy", "a", "3/1"), 35, "4 0 2");
}

TEST(malformed_metadata_is_rejected)
{
    struct driver_ring ring = {.node_count = 1};
    struct driver_ring_node node = {.host = "h"};
    struct driver_replication replication;
    static const char *const bad[] = {"12", "x"};
    ring.nodes = &node;
    node.tokens = text_list(bad, 2);
    ck_fails(driver_ring_build(&ring, &arena, &err), BASE_E_INVALID, err);
    ck_assert_uint_eq(ring.token_count, 0);
    node.tokens = text_list(bad, 1);
    node.tokens.len--; /* the last byte is missing */
    ck_fails(driver_ring_build(&ring, &arena, &err), BASE_E_INVALID, err);
    ck_fails(driver_replication_parse(base_slice("\0\0\0\1\0\0", 6), &replication, &err),
             BASE_E_INVALID, err);
}
