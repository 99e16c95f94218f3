/* Tests how native protocol connections end: clients that send garbage or disconnect during
 * requests, and a node that shuts down while clients wait. Without these tests, a faulty client
 * could crash a node or leak request memory, and a draining node could drop responses. */
#include <math.h>
#include <poll.h>
#include <sys/socket.h>
#include <unistd.h>

#include "base/consistency.h"
#include "model/schema/change.h"
#include "node/cluster/cluster.h"
#include "node/session/session.h"
#include "replication/replication.h"
#include "server/native/native.h"
#include "server/native/native_private.h"
#include "tests/lib/ck.h"
#include "tests/lib/rng.h"
#include "tests/unit/server/native/native_client.h"

static struct client c, d;

TEST_GROUP(.teardown = daemons_teardown, .timeout_s = 60);

/* Protocol versions 1 and 2 have an 8-byte header, and their clients expect the error response in
 * that format. */
TEST(ancient_versions)
{
    daemons_one();
    for (uint8_t version = 1; version <= 2; version++) {
        const uint8_t options[] = {version, 0, 7, CQL_OPCODE_OPTIONS, 0, 0, 0, 0};
        uint8_t answer[256];
        client_connect(&c, 0, 4);
        client_send_raw(&c, options, sizeof options);
        ssize_t len = recv(c.fd, answer, sizeof answer - 1, 0);
        ck_assert_int_gt(len, 14);
        ck_assert(answer[0] == (version | 0x80) && answer[2] == 7 && answer[3] == CQL_OPCODE_ERROR);
        ck_assert_int_eq(len, 8 + (ssize_t)base_get_be32(answer + 4));
        ck_assert_int_eq(base_get_be32(answer + 8), CQL_ERROR_PROTOCOL);
        answer[len] = 0;
        ck_assert_ptr_nonnull(strstr((char *)answer + 14, "supported versions are (3/v3"));
        client_close(&c);
    }
}

/* The node survives arbitrary input and retains no memory for it. */
TEST(garbage)
{
    struct rng rng = rng_seeded(11);
    client_tables(&c);
    for (int round = 0; round < 150; round++) {
        uint8_t bytes[600];
        size_t len = 1 + rng_below(&rng, sizeof bytes);
        for (size_t i = 0; i < len; i++)
            bytes[i] = rng_chance(&rng, 70) ? (uint8_t)rng_below(&rng, 8) : (uint8_t)rng_u64(&rng);
        bytes[0] = (uint8_t)(rng_chance(&rng, 80) ? 3 + rng_below(&rng, 3) : rng_u64(&rng));
        if (rng_chance(&rng, 60)) {
            client_open(&c, 0, (uint8_t)(3 + rng_below(&rng, 3)));
            if (rng_chance(&rng, 50) && c.out.version < 5)
                bytes[0] = c.out.version;
        } else {
            client_connect(&c, 0, 4);
        }
        if (rng_chance(&rng, 50) && len >= 9)
            base_put_be32(bytes + 5, (uint32_t)(rng_chance(&rng, 80) ? len - 9 : rng_u64(&rng)));
        client_send_raw(&c, bytes, len);
        if (rng_chance(&rng, 30)) /* wait briefly for a response, if any */
            poll(&(struct pollfd){.fd = c.fd, .events = POLLIN}, 1, 20);
        client_close(&c);
    }
    client_open(&c, 0, 4);
    client_query(&c, "SELECT key FROM system.local");
    client_close(&c);
    UNTIL(native_bytes_held(0) == 0, "%zu bytes are kept", native_bytes_held(0));
}

/* If a client disconnects with requests in flight, their memory is freed when they complete. */
TEST(disconnect_frees_requests_in_flight)
{
    struct base_buf body;
    base_buf_init(&body, 1024);
    client_tables(&c);
    const struct cql_query q = {.text = S("INSERT INTO lab.t (k, c) VALUES (1, 1)"),
                                .options = {.consistency = BASE_CL_ONE}},
                           r = {.text = S("SELECT * FROM lab.t"),
                                .options = {.consistency = BASE_CL_ONE}};
    for (int round = 0; round < 50; round++) {
        client_open(&c, 0, 4);
        for (int i = 0; i < 200; i++) {
            base_buf_reset(&body);
            ck_assert_int_eq(cql_put_query(&body, 4, i % 2 ? &q : &r), BASE_OK);
            ck_assert_int_eq(cql_wire_begin(&c.out, CQL_OPCODE_QUERY, (int16_t)i, 0), BASE_OK);
            ck_assert_int_eq(base_buf_put_slice(&c.out.bytes, base_buf_view(&body)), BASE_OK);
            ck_assert_int_eq(cql_wire_end(&c.out), BASE_OK);
        }
        client_flush(&c);
        if (round % 2)
            usleep(300);
        client_close(&c);
    }
    UNTIL(native_bytes_held(0) == 0, "%zu bytes are kept", native_bytes_held(0));
    base_buf_fini(&body);
}

/* The node drains with clients connected. It completes the requests in flight and then closes the
 * connections. */
TEST(shutdown_closes_connections)
{
    client_tables(&c);
    client_open(&c, 0, 4);
    client_open(&d, 0, 5);
    client_query(&c, "SELECT key FROM system.local");
    daemon_close(0);
    client_expect_end(&c);
    client_expect_end(&d);
    client_close(&c);
    client_close(&d);
}

/* A response queued in the event loop's last iteration is sent before its connection is closed. */
static void answer_and_close(void *ctx, struct repl *repl)
{
    struct node_cluster *cluster = daemons[0].node->cluster;
    (void)ctx;
    (void)repl;
    ck_assert(serveri_native_get_state(cluster) &&
              LIST_FIRST(&serveri_native_get_state(cluster)->conns));
    cluster->serves_clients = false;
    serveri_conn_respond(LIST_FIRST(&serveri_native_get_state(cluster)->conns), CQL_OPCODE_READY, 7,
                         (struct base_slice){0});
    serveri_native_service.close(cluster);
}

TEST(last_response_is_sent_before_close)
{
    daemons_one();
    client_open(&c, 0, 5);
    OK(node_run_on_loop(daemons[0].node, answer_and_close, NULL, &fixture.err));
    client_receive(&c);
    ck_assert(c.message.opcode == CQL_OPCODE_READY && c.message.stream == 7);
    client_expect_end(&c);
    client_close(&c);
}

/* A schema change that waits for the event loop to reach its expected epoch must complete before
 * the node shuts down. */
static struct node_change waiting;
static struct model_change change_ahead;
static bool has_ended;

static void waiting_done(struct node_change *change)
{
    ck_assert(change == &waiting && !has_ended);
    has_ended = true;
}

static void start_waiting(void *ctx, struct repl *repl)
{
    (void)ctx;
    change_ahead = (struct model_change){.kind = MODEL_CHANGE_KEYSPACE_DROP,
                                         .keyspace = S("nothing"),
                                         .expected_epoch = repl_epoch(repl) + 1000};
    waiting = (struct node_change){.done = waiting_done};
    has_ended = false;
    node_change_start(daemons[0].node, &waiting, &change_ahead);
}

TEST(shutdown_completes_pending_schema_change)
{
    daemons_one();
    OK(node_run_on_loop(daemons[0].node, start_waiting, NULL, &fixture.err));
    ck_assert(!has_ended);
    daemon_close(0);
    ck_assert(has_ended);
    ck_assert_int_eq(waiting.repl.outcome.rc, BASE_E_CLOSED);
}
