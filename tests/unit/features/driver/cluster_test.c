/* Tests the driver's load balancing and retry policies without a running node. A client must not
 * use a remote data center when a local replica is available, wait for nodes that are down, or
 * apply a write twice. */
#include <stdio.h>
#include <sys/socket.h>
#include <unistd.h>

#include "cql/wire/wire.h"
#include "features/driver/client/cluster.h"
#include "features/driver/client/probes.h"
#include "features/driver/client/server_error.h"
#include "features/driver/driver_private.h"
#include "tests/lib/ck.h"

static struct driver_cluster cluster;
static struct base_err err;

struct place {
    const char *host, *dc, *token;
};
/* Each node owns the range up to its token. The keyspace has RF 2 in "eu" and RF 1 in "us". */
static const struct place six[] = {{"10.0.0.1", "eu", "100"}, {"10.0.0.2", "eu", "200"},
                                   {"10.0.0.3", "eu", "300"}, {"10.1.0.1", "us", "150"},
                                   {"10.1.0.2", "us", "250"}, {"10.1.0.3", "us", "350"}};

static struct base_slice one_text(struct base_arena *arena, const char *text)
{
    struct base_buf buf;
    struct base_slice item = base_slice_str(text);
    base_buf_init_in_arena(&buf, arena, 256);
    cql_wire_add_int(&buf, 1);
    ck_assert_int_eq(cql_wire_put_bytes(&buf, &item), BASE_OK);
    return base_buf_view(&buf);
}

static struct driver_metadata *make_metadata(const struct place *places, size_t count)
{
    struct driver_metadata *metadata = driver_metadata_new();
    struct driver_replication *replication;
    ck_assert_ptr_nonnull(metadata);
    metadata->ring.node_count = count;
    metadata->ring.nodes =
        base_arena_zalloc(&metadata->arena, count * sizeof *metadata->ring.nodes);
    for (size_t i = 0; i < count; i++) {
        struct driver_ring_node *node = &metadata->ring.nodes[i];
        snprintf(node->host, sizeof node->host, "%s", places[i].host);
        node->port = 9042;
        node->dc = base_slice_str(places[i].dc);
        node->rack = base_slice_str(places[i].host);
        node->tokens = one_text(&metadata->arena, places[i].token);
    }
    ck_ok(driver_ring_build(&metadata->ring, &metadata->arena, &err), err);
    metadata->keyspaces = base_arena_zalloc(&metadata->arena, sizeof *metadata->keyspaces);
    metadata->keyspace_count = 1;
    replication = base_arena_zalloc(&metadata->arena, sizeof *replication);
    *replication =
        (struct driver_replication){.kind = DRIVER_REPLICATION_TOPOLOGY,
                                    .dcs = {{BASE_SLICE_LIT("us"), 1}, {BASE_SLICE_LIT("eu"), 2}},
                                    .dc_count = 2};
    *metadata->keyspaces = (struct driver_keyspace){BASE_SLICE_LIT("k"), replication};
    return metadata;
}

/* Sets up six nodes that are all up. The first is the contact point. */
static void begin(void)
{
    driver_cluster_init(&cluster);
    ck_ok(driver_cluster_add_host(&cluster, "seed.example", 9042, &err), err);
    driver_host_on_connected(&cluster.hosts[0]);
    ck_ok(driver_cluster_set_metadata(&cluster, 0, make_metadata(six, 6), &err), err);
    for (size_t i = 0; i < cluster.host_count; i++)
        driver_host_on_connected(&cluster.hosts[i]);
}
static void end(void)
{
    driver_cluster_fini(&cluster);
}

/* Returns the indexes of the hosts that a request would try, as text: the first `replicas` hosts, a
 * comma, and the rest. Each group is sorted. */
static const char *route(struct driver_query_plan route, size_t replicas)
{
    static char plan_text[64];
    size_t host, parts[2][16], counts[2] = {0}, n = 0;
    while ((host = driver_cluster_next_host(&cluster, &route)) != DRIVER_NO_HOST) {
        size_t part = n++ >= replicas, at = counts[part]++;
        for (; at && parts[part][at - 1] > host; at--)
            parts[part][at] = parts[part][at - 1];
        parts[part][at] = host;
    }
    plan_text[0] = 0;
    for (size_t part = 0; part < 2; part++)
        for (size_t i = 0; i < counts[part]; i++)
            snprintf(plan_text + strlen(plan_text), sizeof plan_text - strlen(plan_text), "%s%zu",
                     i      ? " "
                     : part ? ", "
                            : "",
                     parts[part][i]);
    return plan_text;
}

static const struct driver_query_plan of_150 = {
    .keyspace = BASE_SLICE_LIT("k"), .token = 150, .has_token = true};

TEST_GROUP(.setup = begin, .teardown = end);

TEST(a_request_goes_to_a_near_replica_then_to_its_neighbours)
{
    ck_assert_str_eq(cluster.dc, "eu");
    for (int i = 0; i < 5; i++)
        ck_assert_str_eq(route(of_150, 2), "1 2, 0");
    struct driver_query_plan other = of_150;
    other.keyspace = BASE_SLICE_LIT("unknown");
    ck_assert_str_eq(route(other, 3), "0 1 2");
    driver_host_mark_down(&cluster.hosts[1], 0);
    ck_assert_str_eq(route(of_150, 1), "2, 0");
    /* An explicitly chosen host comes first. */
    other = of_150;
    other.has_first = true;
    ck_assert_str_eq(route(other, 1), "0, 2");
}

TEST(the_host_that_has_failed_last_is_asked_last)
{
    struct driver_query_plan plan = of_150;
    driver_cluster_avoid_host(&cluster, 1, 0);
    driver_host_on_probe_success(&cluster.hosts[1]);
    for (plan.replica = 0; plan.replica <= 2; plan.replica++) {
        ck_assert_str_eq(route(plan, 1), "2, 0 1");
        ck_assert_str_eq(route(plan, 2), "0 2, 1");
    }

    /* A paused transaction must return to its coordinator. */
    ck_assert_str_eq(route((struct driver_query_plan){.has_first = true, .first = 1}, 1), "1, 0 2");

    plan.now_ms = DRIVER_AVOIDED_MS;
    ck_assert_str_eq(route(plan, 2), "1 2, 0");
}

TEST(the_two_hosts_that_have_failed_last_are_avoided)
{
    driver_cluster_avoid_host(&cluster, 0, 0);
    driver_cluster_avoid_host(&cluster, 2, 0);
    driver_cluster_avoid_host(&cluster, 1, 0);
    driver_cluster_avoid_host(&cluster, 1, 0);
    ck_assert_str_eq(route(of_150, 1), "0, 1 2");
}

TEST(replicas_are_used_round_robin)
{
    unsigned asked[6] = {0};
    for (int i = 0; i < 100; i++) {
        struct driver_query_plan one = of_150;
        asked[driver_cluster_next_host(&cluster, &one)]++;
    }
    ck_assert_uint_eq(asked[1], 50);
    ck_assert_uint_eq(asked[2], 50);
}

TEST(another_centre_is_asked_only_when_that_is_allowed)
{
    struct driver_query_plan local = of_150;
    uint16_t down[8];
    local.is_local = true;
    cluster.remote_max = 2;
    ck_assert_str_eq(route(of_150, 3), "0 1 2, 3 4");
    ck_assert_str_eq(route(local, 3), "0 1 2");
    for (size_t i = 0; i < 3; i++)
        driver_host_mark_down(&cluster.hosts[i], 0);
    ck_assert_str_eq(route(local, 0), "");
    ck_assert_uint_eq(driver_cluster_list_fallback_hosts(&cluster, &local, down, 8), 3);
    cluster.remote_max = 0;
    ck_assert_str_eq(route(of_150, 0), "");
}

TEST(down_host_is_probed_with_backoff)
{
    struct driver_host *host = &cluster.hosts[4];
    uint64_t now = 5000, waits = 0;
    cluster.remote_max = 1;
    ck_assert_uint_eq(driver_cluster_next_host_to_probe(&cluster, now), DRIVER_NO_HOST);
    driver_host_mark_down(host, now);
    ck_assert_uint_eq(driver_cluster_next_host_to_probe(&cluster, now), 4);
    ck_assert_uint_eq(driver_cluster_next_host_to_probe(&cluster, now),
                      DRIVER_NO_HOST); /* already being probed */
    for (uint64_t wait = 1000; waits < 10; waits++, wait = wait < 30000 ? wait * 2 : 60000) {
        driver_host_on_failure(host, now);
        ck_assert_uint_eq(host->next_ms - now, wait);
        ck_assert_uint_eq(driver_cluster_next_host_to_probe(&cluster, now + wait - 1),
                          DRIVER_NO_HOST);
        now += wait;
        ck_assert_uint_eq(driver_cluster_next_host_to_probe(&cluster, now), 4);
    }
    driver_host_on_connected(host);
    driver_host_mark_down(host, now);
    ck_assert_uint_eq(driver_cluster_next_host_to_probe(&cluster, now), 4);
    /* Hosts in an unused data center are not probed. */
    driver_host_on_failure(host, 0);
    cluster.remote_max = 0;
    ck_assert_uint_eq(driver_cluster_next_host_to_probe(&cluster, now), DRIVER_NO_HOST);
}

TEST(removed_host_keeps_its_index_and_is_unused)
{
    static const struct place after[] = {
        {"10.0.0.2", "eu", "200"}, {"10.0.0.1", "eu", "100"}, {"10.0.0.9", "eu", "300"}};
    ck_ok(driver_cluster_set_metadata(&cluster, 1, make_metadata(after, 3), &err), err);
    /* the contact point's name differs from its address */
    ck_assert_uint_eq(cluster.host_count, 8);
    ck_assert_uint_eq(driver_cluster_find_host(&cluster, "10.0.0.9", 9042), 7);
    ck_assert_str_eq(route(of_150, 1), "1"); /* new hosts are unused until probed */
    ck_assert_uint_eq(driver_cluster_next_host_to_probe(&cluster, 0), 6);
    ck_assert_uint_eq(driver_cluster_next_host_to_probe(&cluster, 0), 7);
    driver_host_on_connected(&cluster.hosts[7]);
    ck_assert_str_eq(route(of_150, 2), "1 7");
}

TEST(a_data_centre_that_is_not_there_is_refused_with_those_that_are)
{
    struct driver_cluster other;
    driver_cluster_init(&other);
    snprintf(other.dc, sizeof other.dc, "EU");
    ck_ok(driver_cluster_add_host(&other, "10.0.0.1", 9042, &err), err);
    ck_fails(driver_cluster_set_metadata(&other, 0, make_metadata(six, 6), &err), BASE_E_CONFIG,
             err);
    ck_assert_msg(strstr(err.text, "eu, us") != NULL, "%s", err.text);
    driver_cluster_fini(&other);
}

static enum driver_retry after(int32_t code, struct cql_outcome outcome, bool is_idempotent,
                               unsigned retries)
{
    const struct cql_error error = {.code = code, .outcome = outcome};
    return driver_retry(&error, is_idempotent, retries);
}

TEST(a_refusal_after_a_lost_response_promises_nothing)
{
    ck_assert_int_eq(driveri_write_outcome(BASE_E_OVERLOADED, false, &err), BASE_E_OVERLOADED);
    ck_assert_int_eq(driveri_write_outcome(BASE_E_OVERLOADED, true, &err), BASE_E_UNKNOWN);
}

TEST(errors_are_retried_as_the_drivers_do)
{
    const struct cql_outcome none = {0}, digests = {.required = 2, .received = 2},
                             data = {.required = 2, .received = 2, .data_present = true},
                             few = {.required = 2, .received = 1}, log = {.write_type = 4},
                             simple = {.write_type = 0};
    ck_assert_int_eq(after(CQL_ERROR_READ_TIMEOUT, digests, true, 0), DRIVER_RETRY_SAME);
    ck_assert_int_eq(after(CQL_ERROR_READ_TIMEOUT, digests, true, 1), DRIVER_RETRY_NONE);
    ck_assert_int_eq(after(CQL_ERROR_READ_TIMEOUT, data, true, 0), DRIVER_RETRY_NONE);
    ck_assert_int_eq(after(CQL_ERROR_READ_TIMEOUT, few, true, 0), DRIVER_RETRY_NONE);
    ck_assert_int_eq(after(CQL_ERROR_WRITE_TIMEOUT, log, true, 0), DRIVER_RETRY_SAME);
    ck_assert_int_eq(after(CQL_ERROR_WRITE_TIMEOUT, log, false, 0), DRIVER_RETRY_NONE);
    ck_assert_int_eq(after(CQL_ERROR_WRITE_TIMEOUT, simple, true, 0), DRIVER_RETRY_NONE);
    ck_assert_int_eq(after(CQL_ERROR_UNAVAILABLE, none, false, 0), DRIVER_RETRY_NEXT);
    ck_assert_int_eq(after(CQL_ERROR_UNAVAILABLE, none, true, 1), DRIVER_RETRY_NONE);
    ck_assert_int_eq(after(CQL_ERROR_BOOTSTRAPPING, none, false, 3), DRIVER_RETRY_NEXT);
    ck_assert_int_eq(after(CQL_ERROR_OVERLOADED, none, true, 3), DRIVER_RETRY_NEXT);
    ck_assert_int_eq(after(CQL_ERROR_OVERLOADED, none, false, 0), DRIVER_RETRY_NONE);
    ck_assert_int_eq(after(CQL_ERROR_READ_FAILURE, none, true, 0), DRIVER_RETRY_NONE);
    ck_assert_int_eq(after(CQL_ERROR_INVALID, none, true, 0), DRIVER_RETRY_NONE);
    ck_assert_int_eq(after(0x7777, none, true, 0), DRIVER_RETRY_NONE);
}

/* The kernel of a paused server accepts connections, with or without TLS. */
TEST_LOOP(a_host_is_reachable_only_once_it_responds, 0, 2)
{
    struct driver_probes probes = {.count = 1, .is_tls = _i};
    int fds[2], error;
    uint16_t host;
    char byte;
    ck_assert_int_eq(socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK, 0, fds), 0);
    probes.items[0] = (struct driver_probe){.fd = fds[0], .until_ms = 100};

    ck_assert(!driver_probes_next(&probes, 0, 0, &host, &error));
    ck_assert(!driver_probes_next(&probes, 0, 0, &host, &error));
    ck_assert_int_eq(read(fds[1], &byte, 1), 1);
    ck_assert_int_eq(write(fds[1], "x", 1), 1);
    ck_assert(driver_probes_next(&probes, 0, 0, &host, &error) && error == 0);
    close(fds[1]);
}

/* A host has two addresses, and only one responds. The other must not report the host as down when
 * its deadline passes. */
TEST_LOOP(one_responding_address_makes_a_host_reachable, 0, 2)
{
    struct driver_probes probes = {.count = 2};
    int servers[2], error;
    uint16_t host;
    for (size_t i = 0; i < 2; i++) {
        int fds[2];
        ck_assert_int_eq(socketpair(AF_UNIX, SOCK_STREAM, 0, fds), 0);
        probes.items[i] = (struct driver_probe){
            .fd = fds[0], .host = 7, .is_request_sent = true, .until_ms = 100};
        servers[i] = fds[1];
    }
    ck_assert_int_eq(write(servers[_i], "x", 1), 1);
    ck_assert(driver_probes_next(&probes, 0, 0, &host, &error));
    ck_assert(host == 7 && error == 0);
    ck_assert(!driver_probes_next(&probes, 200, 0, &host, &error));
    close(servers[0]);
    close(servers[1]);
}
