/* Tests the limits on the resources that native protocol clients can make a node hold. Without
 * these tests, a client that does not read its responses, or sends half a message, could take all
 * the memory or lock out other clients. */
#include <poll.h>
#include <stdio.h>
#include <sys/socket.h>
#include <unistd.h>

#include "base/consistency.h"
#include "base/health/degraded.h"
#include "node/cluster/cluster.h"
#include "replication/replication.h"
#include "server/native/native.h"
#include "server/native/native_private.h"
#include "tests/lib/ck.h"
#include "tests/unit/server/native/native_client.h"

enum { MIB = 1 << 20, WAIT_MS = 60000, STEP_MS = 10 };

static struct client c, d, e;

/* A snapshot of the listener's memory use and counters. */
struct held {
    size_t requests, answers, paused, addresses, cut;
};

static void look(void *ctx, struct repl *repl)
{
    const struct serveri_native *native = serveri_native_get_state(daemons[0].node->cluster);
    (void)repl;
    *(struct held *)ctx =
        (struct held){native->limits.use.held[SERVERI_POOL_REQUESTS],
                      native->limits.use.held[SERVERI_POOL_RESPONSES], (size_t)native->stats.paused,
                      native->limits.addresses.count, (size_t)native->stats.connections_timed_out};
}

static struct held held(void)
{
    struct held h;
    OK(node_run_on_loop(daemons[0].node, look, &h, &fixture.err));
    return h;
}

/* Waits until `condition` holds. The condition refers to the current snapshot as `h`. */
#define HELD_UNTIL(condition)                                                                      \
    do {                                                                                           \
        struct held h = held();                                                                    \
        for (int ms = 0; ms < WAIT_MS && !(condition); ms += STEP_MS) {                            \
            usleep(STEP_MS * 1000);                                                                \
            h = held();                                                                            \
        }                                                                                          \
        ck_assert_msg(condition, "%s: requests %zu, answers %zu", #condition, h.requests,          \
                      h.answers);                                                                  \
    } while (0)

static void open_from(struct client *client, const char *address)
{
    client_connect_from(client, 0, 4, address);
    client_startup(client, NULL);
    ck_assert_int_eq(client->message.opcode, CQL_OPCODE_READY);
}

static void read_little(struct client *client)
{
    int small = 64 << 10;
    ck_assert_int_eq(setsockopt(client->fd, SOL_SOCKET, SO_RCVBUF, &small, sizeof small), 0);
}

/* Creates lab.t with `rows` rows of `size` bytes in one partition. */
static void wide_partition(int rows, int size)
{
    static char text[70000];
    client_open(&d, 0, 4);
    client_query(&d, "CREATE KEYSPACE lab WITH replication = {'class': 'SimpleStrategy', "
                     "'replication_factor': 1}");
    client_query(&d, "CREATE TABLE lab.t (k int, c int, v text, PRIMARY KEY (k, c))");
    for (int i = 0; i < rows; i++) {
        snprintf(text, sizeof text, "INSERT INTO lab.t (k, c, v) VALUES (1, %d, '%0*d')", i, size,
                 i);
        client_query(&d, text);
    }
    client_close(&d);
}

static struct base_buf query_body(const char *text, int page_size)
{
    const struct cql_query q = {.text = S(text),
                                .options = {.consistency = BASE_CL_ONE,
                                            .serial_consistency = CQL_SERIAL_DEFAULT,
                                            .has_page_size = page_size > 0,
                                            .page_size = page_size}};
    struct base_buf body;
    base_buf_init(&body, 8 * MIB);
    ck_assert_int_eq(cql_put_query(&body, 4, &q), BASE_OK);
    return body;
}

TEST_GROUP(.teardown = daemons_teardown, .timeout_s = 300);

/* Unread responses stay within their memory limit. Clients at other addresses do not wait, and
 * clients at the same address do not wait forever. All responses arrive once the client reads. */
TEST(unread_responses_are_bounded)
{
    enum { COUNT = 600 };
    size_t most = 0;
    daemons_setup();
    daemon_open(0, "native_transport_max_response_data_in_flight", "16MiB", NULL);
    daemons_settle(1);
    wide_partition(1, 60000);
    open_from(&c, "127.0.0.1");
    read_little(&c);
    open_from(&d, "127.0.0.1");
    open_from(&e, "127.0.0.9");
    struct base_buf body = query_body("SELECT v FROM lab.t WHERE k = 1", 5000);
    for (int i = 0; i < COUNT; i++) /* 36 MB of responses */
        client_send(&c, CQL_OPCODE_QUERY, (int16_t)i, 0, base_buf_view(&body));
    /* The server resumes reading below 256 KiB, and the kernel may accept some more output after
     * the server has paused. */
    HELD_UNTIL(h.answers > 128 << 10 && h.paused > 0);
    for (int i = 0; i < 50; i++) {
        client_query(&d, "SELECT v FROM lab.t WHERE k = 1");
        client_query(&e, "SELECT v FROM lab.t WHERE k = 1");
        size_t now = held().answers;
        most = now > most ? now : most;
    }
    ck_assert_msg(most <= 16 * MIB / 4 + 300000, "%zu", most); /* half of its address's share */
    for (int i = 0; i < COUNT; i++) {
        client_receive(&c);
        ck_assert((i && client_was_shed(&c)) || client_rows(&c) == 1);
        base_arena_reset(&c.arena);
    }
    client_query(&c, "SELECT key FROM system.local");
    HELD_UNTIL(h.answers == 0 && h.requests == 0);
    base_buf_fini(&body);
    client_close(&c);
    client_close(&d);
    client_close(&e);
    HELD_UNTIL(h.addresses == 0);
}

/* An unpaged result that exceeds the memory budget is rejected with advice to use paging. With
 * paging all rows arrive, in pages shorter than requested. */
TEST(results_that_are_too_large)
{
    enum { ROWS = 100 };
    int next = 0, pages = 0;
    struct base_buf state;
    base_buf_init(&state, 1024);
    daemons_setup();
    daemon_open(0, "native_transport_max_response_data_in_flight", "4MiB", NULL);
    daemons_settle(1);
    wide_partition(ROWS, 60000);
    client_open(&c, 0, 4);
    client_fails(&c, "SELECT c, v FROM lab.t WHERE k = 1", CQL_ERROR_OVERLOADED, "use paging");
    client_fails(&c, "SELECT c, v FROM lab.t", CQL_ERROR_OVERLOADED, "use paging");
    client_query(&c, "SELECT count(*) FROM lab.t"); /* scanned rows do not use the budget */
    do {
        const struct cql_query q = {.text = S("SELECT c, v FROM lab.t"),
                                    .options = {.consistency = BASE_CL_ONE,
                                                .serial_consistency = CQL_SERIAL_DEFAULT,
                                                .has_page_size = true,
                                                .page_size = 5000,
                                                .paging_state = base_buf_view(&state)}};
        struct cql_query first = q;
        if (pages == 0)
            first.options.paging_state = (struct base_slice){0};
        client_query_full(&c, &first);
        struct base_reader rows = base_reader(c.result.rows);
        ck_assert_uint_gt(client_rows(&c), 0);
        for (uint32_t i = 0; i < c.result.row_count; i++) {
            struct cql_value cells[2];
            ck_assert(cql_next_row(&rows, cells, 2));
            ck_assert_int_eq((int32_t)base_get_be32(cells[0].bytes.data), next++);
        }
        pages++;
        base_buf_reset(&state);
        ck_assert_int_eq(base_buf_put_slice(&state, c.result.paging_state), BASE_OK);
    } while (c.result.has_more);
    ck_assert_int_eq(next, ROWS);
    ck_assert_int_gt(pages, 4);
    HELD_UNTIL(h.answers == 0);
    base_buf_fini(&state);
    client_close(&c);
}

static void send_part(struct client *client, struct base_slice frame, size_t from, size_t to)
{
    client_send_raw(client, frame.data + from, to - from);
}

/* Returns the wire bytes of a QUERY whose text is `len` bytes long. */
static struct base_buf long_frame(size_t len, int16_t stream)
{
    static char text[MIB];
    memset(text, ' ', sizeof text);
    snprintf(text + len - 40, 41, "%-40s", "SELECT key FROM system.local");
    struct base_buf body = query_body(text, 0), frame;
    base_buf_init(&frame, 8 * MIB);
    uint8_t header[CQL_WIRE_HEADER_LEN] = {4, 0, 0, 0, CQL_OPCODE_QUERY};
    base_put_be16(header + 2, (uint16_t)stream);
    base_put_be32(header + 5, (uint32_t)body.len);
    ck_assert_int_eq(base_buf_put(&frame, header, sizeof header), BASE_OK);
    ck_assert_int_eq(base_buf_put_slice(&frame, base_buf_view(&body)), BASE_OK);
    base_buf_fini(&body);
    return frame;
}

/* A partly received message is charged at its full size. Messages that exceed the budget wait, also
 * behind each other, and all get a response. Clients at other addresses do not wait. A client that
 * set THROW_ON_OVERLOAD gets an error instead of waiting. */
TEST(partial_messages_are_charged_in_full)
{
    enum { COUNT = 6, LEN = 300000 };
    struct client many[COUNT];
    struct base_buf frame = long_frame(LEN, 1), shorter = long_frame(60000, 2);
    struct base_slice all = base_buf_view(&frame);
    daemons_setup();
    daemon_open(0, "native_transport_max_request_data_in_flight", "1MiB", NULL);
    daemons_settle(1);
    for (int i = 0; i < COUNT; i++)
        open_from(&many[i], "127.0.0.1");
    /* This client requests an error on overload. */
    const struct cql_wire_pair pairs[] = {{S("CQL_VERSION"), S("3.0.0")},
                                          {S("THROW_ON_OVERLOAD"), S("1")}};
    struct base_buf startup;
    base_buf_init(&startup, 1024);
    ck_assert_int_eq(cql_wire_put_string_map(&startup, pairs, 2), BASE_OK);
    client_connect(&d, 0, 4);
    client_call(&d, CQL_OPCODE_STARTUP, base_buf_view(&startup));

    send_part(&many[0], all, 0, LEN / 2);
    HELD_UNTIL(h.requests >= LEN);
    for (int i = 1; i < COUNT; i++)
        send_part(&many[i], all, 0, all.len);
    HELD_UNTIL(h.paused >= COUNT - 1);
    ck_assert_uint_le(held().requests, MIB);
    ck_assert(client_is_quiet(&many[1], 50));
    open_from(&e, "127.0.0.9");
    client_query(&e, "SELECT key FROM system.local");

    for (int i = 0; i < 4; i++) {
        client_send_raw(&d, shorter.data, shorter.len);
        client_receive(&d);
        client_expect_error(&d, CQL_ERROR_OVERLOADED, "overloaded");
    }

    send_part(&many[0], all, LEN / 2, all.len);
    for (int i = 0; i < COUNT; i++) {
        client_receive(&many[i]);
        ck_assert_uint_eq(client_rows(&many[i]), 1);
    }
    client_send_raw(&d, shorter.data, shorter.len);
    client_receive(&d);
    ck_assert_uint_eq(client_rows(&d), 1);
    HELD_UNTIL(h.requests == 0);
    send_part(&many[0], all, 0, LEN / 2); /* and then disconnects */
    HELD_UNTIL(h.requests >= LEN);
    for (int i = 0; i < COUNT; i++)
        client_close(&many[i]);
    HELD_UNTIL(h.requests == 0);
    client_close(&d);
    client_close(&e);
    base_buf_fini(&startup);
    base_buf_fini(&frame);
    base_buf_fini(&shorter);
}

/* Sets *ctx to the readiness of the node as if that many seconds had passed without progress. */
static void check_ready_after(void *ctx, struct repl *repl)
{
    struct serveri_native_limits *limits =
        &serveri_native_get_state(daemons[0].node->cluster)->limits;
    struct base_degraded report;
    const uint64_t progress_ns = limits->progress_ns;

    limits->progress_ns =
        net_loop_now(daemons[0].node->cluster->loop).ns - (uint64_t) * (int *)ctx * 1000000000u;
    repl_get_degraded(repl, &report);
    limits->progress_ns = progress_ns;
    *(int *)ctx = base_degraded_check_ready(&report, NULL);
}

static bool is_ready_after(int seconds)
{
    OK(node_run_on_loop(daemons[0].node, check_ready_after, &seconds, &fixture.err));
    return seconds == BASE_OK;
}

/* A node is not ready if requests have waited for 30 s without progress. An idle one is. */
TEST(waiting_without_progress_is_not_ready)
{
    enum { LEN = 300000 };
    struct base_buf frame = long_frame(LEN, 1);
    daemons_setup();
    daemon_open(0, "native_transport_max_request_data_in_flight", "1MiB", NULL);
    daemons_settle(1);
    open_from(&c, "127.0.0.1");
    open_from(&d, "127.0.0.1");

    send_part(&c, base_buf_view(&frame), 0, 1000);
    HELD_UNTIL(h.requests >= LEN);
    ck_assert(is_ready_after(31));

    send_part(&d, base_buf_view(&frame), 0, 1000);
    HELD_UNTIL(h.paused > 0);
    ck_assert(is_ready_after(29));
    ck_assert(!is_ready_after(31));

    client_close(&c);
    client_close(&d);
    HELD_UNTIL(h.requests == 0);
    ck_assert(is_ready_after(31));
    base_buf_fini(&frame);
}

/* An unauthenticated client may not even send the header of a long message. */
TEST(long_message_before_startup_is_refused)
{
    struct base_buf frame = long_frame(200000, 1);
    daemons_one();
    client_connect(&c, 0, 4);
    send_part(&c, base_buf_view(&frame), 0, 1000);
    client_receive(&c);
    client_expect_error(&c, CQL_ERROR_PROTOCOL, "Request is too big");
    client_expect_end(&c);
    client_close(&c);
    base_buf_fini(&frame);
}

static void set_wait_limit(void *ctx, struct repl *repl)
{
    (void)repl;
    serveri_native_get_state(daemons[0].node->cluster)->wait_limit_ns = *(uint64_t *)ctx;
}

/* A client cannot keep its connection forever by reading very slowly. */
TEST(a_trickling_reader)
{
    enum { COUNT = 120 };
    uint64_t wait_limit_ns = 2000000000;
    uint8_t byte;
    daemons_one();
    wide_partition(1, 60000);
    OK(node_run_on_loop(daemons[0].node, set_wait_limit, &wait_limit_ns, &fixture.err));
    open_from(&c, "127.0.0.1");
    read_little(&c);
    struct base_buf body = query_body("SELECT v FROM lab.t WHERE k = 1", 5000);
    for (int i = 0; i < COUNT; i++)
        client_send(&c, CQL_OPCODE_QUERY, (int16_t)i, 0, base_buf_view(&body));
    HELD_UNTIL(h.answers > 128 << 10 || h.cut > 0);
    for (int ms = 0; ms < WAIT_MS && held().cut == 0; ms += STEP_MS) {
        ck_assert_int_eq(recv(c.fd, &byte, 1, 0), 1);
        usleep(STEP_MS * 1000);
    }
    ck_assert_uint_eq(held().cut, 1);
    HELD_UNTIL(h.answers == 0 && h.requests == 0);
    base_buf_fini(&body);
    client_close(&c);
}

static void push_events(void *ctx, struct repl *repl)
{
    struct serveri_native *native = serveri_native_get_state(daemons[0].node->cluster);
    static const uint8_t event[1000];
    (void)repl;
    for (int i = 0; i < 64 && LIST_FIRST(&native->conns); i++)
        serveri_conn_push_event(LIST_FIRST(&native->conns), base_slice(event, sizeof event));
    *(bool *)ctx = !LIST_FIRST(&native->conns) || LIST_FIRST(&native->conns)->closing;
}

/* A client that never reads its events is disconnected, so they do not accumulate without bound. */
TEST(events_that_are_not_read)
{
    bool ended = false;
    daemons_one();
    open_from(&c, "127.0.0.1");
    read_little(&c);
    for (int i = 0; i < 2000 && !ended; i++)
        OK(node_run_on_loop(daemons[0].node, push_events, &ended, &fixture.err));
    ck_assert(ended);
    ck_assert_uint_le(held().answers, 4 * MIB);
    client_close(&c);
    HELD_UNTIL(h.answers == 0);
}

/* A batch of many statements is processed on a worker thread while the event loop continues. */

static void look_at_batch(void *ctx, struct repl *repl)
{
    bool *seen = ctx;
    (void)repl;
    *seen = *seen || daemons[0].node->cluster->offload.pending > 0;
}

static void put_batch(struct base_buf *body, size_t count, int32_t k)
{
    struct cql_batch_statement *statements = calloc(count, sizeof *statements);
    static char text[100];
    ck_assert_ptr_nonnull(statements);
    snprintf(text, sizeof text, "UPDATE lab.t SET v = 'x' WHERE k = %d AND c = 2", k);
    for (size_t i = 0; i < count; i++)
        statements[i].text = S(text);
    const struct cql_batch_request batch = {
        .kind = CQL_BATCH_UNLOGGED,
        .statements = statements,
        .statement_count = count,
        .options = {.consistency = BASE_CL_ONE, .serial_consistency = CQL_SERIAL_DEFAULT}};
    base_buf_init(body, 16 * MIB);
    ck_assert_int_eq(cql_put_batch(body, 4, &batch), BASE_OK);
    free(statements);
}

TEST(a_long_batch)
{
    bool seen = false;
    struct base_buf body;
    daemons_setup();
    daemon_open(0, "native_transport_max_request_data_in_flight", "256MiB", NULL);
    daemons_settle(1);
    wide_partition(1, 1);
    put_batch(&body, 5000, 7);
    for (int tries = 0; tries < 20 && !seen; tries++) {
        client_open(&c, 0, 4);
        client_send(&c, CQL_OPCODE_BATCH, 1, 0, base_buf_view(&body));
        struct pollfd answer = {.fd = c.fd, .events = POLLIN};
        while (!seen && poll(&answer, 1, 0) == 0)
            OK(node_run_on_loop(daemons[0].node, look_at_batch, &seen, &fixture.err));
        if (tries % 2) /* otherwise disconnect before the batch is bound */
            client_receive(&c);
        client_close(&c);
        HELD_UNTIL(h.requests == 0);
    }
    ck_assert(seen);
    client_open(&c, 0, 4);
    client_call(&c, CQL_OPCODE_BATCH, base_buf_view(&body));
    ck_assert_msg(c.message.opcode == CQL_OPCODE_RESULT, "0x%x %.*s", c.error.code,
                  BASE_SLICE_ARG(c.error.message));
    client_query(&c, "SELECT c FROM lab.t WHERE k = 7");
    ck_assert_int_eq(client_int(&c, 0), 2);
    base_buf_fini(&body);
    client_close(&c);
}

static pthread_t loop_thread;
static const struct cql_port_ops *loop_ops;
static _Atomic int transactions_on_loop;

static enum cql_progress count_transaction(struct cql_ports *ports, struct cql_transaction *what)
{
    transactions_on_loop += pthread_equal(pthread_self(), loop_thread) != 0;
    return loop_ops->transact(ports, what);
}

static void watch_transactions(void *ctx, struct repl *repl)
{
    static struct cql_port_ops ops;
    struct serveri_native_conn *conn =
        LIST_FIRST(&serveri_native_get_state(daemons[0].node->cluster)->conns);
    (void)ctx;
    (void)repl;
    loop_thread = pthread_self();
    loop_ops = conn->client.ports.ops;
    ops = *loop_ops;
    ops.transact = count_transaction;
    conn->client.ports.ops = &ops;
}

/* A long transaction is evaluated on another thread, but only the loop may use replication. */
TEST(a_long_transaction)
{
    static char text[SERVERI_LONG_REQUEST + 100];
    daemons_setup();
    daemon_open(0, NULL);
    daemons_settle(1);
    wide_partition(0, 0);
    client_open(&c, 0, 4);
    client_query(&c,
                 "CREATE TABLE lab.x (k int PRIMARY KEY, v int) WITH transactional_mode = 'full'");
    OK(node_run_on_loop(daemons[0].node, watch_transactions, NULL, &fixture.err));
    snprintf(text, sizeof text,
             "BEGIN TRANSACTION UPDATE lab.x SET v = 2 WHERE k = 1; %*s COMMIT TRANSACTION",
             (int)SERVERI_LONG_REQUEST, "");
    client_query(&c, text);
    ck_assert_int_eq(transactions_on_loop, 1);
    client_query(&c, "SELECT v FROM lab.x WHERE k = 1");
    ck_assert_int_eq(client_int(&c, 0), 2);
    client_close(&c);
}

/* A batch that would need more memory than its address's share is rejected as invalid, so the
 * client does not retry it. */
TEST(a_batch_that_is_too_large)
{
    struct base_buf body;
    daemons_setup();
    daemon_open(0, "native_transport_max_request_data_in_flight", "16MiB", NULL);
    daemons_settle(1);
    wide_partition(1, 1);
    put_batch(&body, 7000, 7);
    client_open(&c, 0, 4);
    client_call(&c, CQL_OPCODE_BATCH, base_buf_view(&body));
    client_expect_error(&c, CQL_ERROR_INVALID, "Batch too large");
    client_query(&c, "SELECT c FROM lab.t WHERE k = 7");
    ck_assert_uint_eq(client_rows(&c), 0);
    HELD_UNTIL(h.requests == 0);
    base_buf_fini(&body);
    client_close(&c);
}

static const char password[] = "pass-word-that-must-go";

static bool has(const uint8_t *bytes, size_t len, const char *text)
{
    return bytes && memmem(bytes, len, text, strlen(text));
}

static void look_for_password(void *ctx, struct repl *repl)
{
    const struct serveri_native *native = serveri_native_get_state(daemons[0].node->cluster);
    const struct base_buf *bufs[] = {&native->receive, &native->spare_assembly,
                                     &native->spare_plain};
    (void)repl;
    for (size_t i = 0; i < BASE_COUNT(bufs); i++)
        *(bool *)ctx |= has(bufs[i]->data, bufs[i]->cap, password);
}

/* The buffers that held a login are wiped, whether it arrived uncompressed, compressed or in
 * segments, and in one piece or two. */
TEST(logins_are_wiped)
{
    static const struct {
        uint8_t version;
        const char *compression;
    } modes[] = {{4, NULL}, {4, "lz4"}, {4, "snappy"}, {5, NULL}, {5, "lz4"}};
    char token[100];
    int len = snprintf(token, sizeof token, "%ccassandra%c%s", 0, 0, password);
    struct base_slice s = base_slice(token, (size_t)len);
    daemons_setup();
    daemon_open(0, "authenticator", "PasswordAuthenticator", NULL);
    daemons_settle(1);
    for (size_t i = 0; i < 2 * BASE_COUNT(modes); i++) {
        struct base_buf body;
        bool found = false;
        base_buf_init(&body, 1024);
        ck_assert_int_eq(cql_wire_put_bytes(&body, &s), BASE_OK);
        client_connect(&c, 0, modes[i / 2].version);
        client_startup(&c, modes[i / 2].compression);
        ck_assert_int_eq(c.message.opcode, CQL_OPCODE_AUTHENTICATE);
        ck_assert_int_eq(cql_wire_begin(&c.out, CQL_OPCODE_AUTH_RESPONSE, 3, 0), BASE_OK);
        ck_assert_int_eq(base_buf_put_slice(&c.out.bytes, base_buf_view(&body)), BASE_OK);
        ck_assert_int_eq(cql_wire_end(&c.out), BASE_OK);
        ck_assert_int_eq(cql_wire_flush(&c.out), BASE_OK);
        if (i % 2) { /* send the second piece once the first is buffered */
            client_send_raw(&c, c.out.bytes.data, c.out.bytes.len - 3);
            HELD_UNTIL(h.requests > 0);
            client_send_raw(&c, c.out.bytes.data + c.out.bytes.len - 3, 3);
        } else {
            client_send_raw(&c, c.out.bytes.data, c.out.bytes.len);
        }
        client_receive(&c);
        client_expect_error(&c, CQL_ERROR_CREDENTIALS, "incorrect");
        OK(node_run_on_loop(daemons[0].node, look_for_password, &found, &fixture.err));
        ck_assert_msg(!found, "version %u, %s", modes[i / 2].version, modes[i / 2].compression);
        base_buf_fini(&body);
        client_close(&c);
    }
}

/* Limits on connection counts and message lengths. */

static void count_conns(void *ctx, struct repl *repl)
{
    (void)repl;
    *(size_t *)ctx = serveri_native_get_state(daemons[0].node->cluster)->conn_count;
}

static size_t conn_count(void)
{
    size_t count;
    OK(node_run_on_loop(daemons[0].node, count_conns, &count, &fixture.err));
    return count;
}

TEST(connections_are_limited)
{
    struct client many[4], more;
    daemons_setup();
    daemon_open(0, "native_transport_max_concurrent_connections_per_ip", "4", NULL);
    daemons_settle(1);
    for (int i = 0; i < 4; i++)
        client_open(&many[i], 0, 4);
    client_connect(&more, 0, 4);
    client_expect_end(&more);
    client_close(&more);
    client_close(&many[0]);
    UNTIL(conn_count() == 3, "%zu connections", conn_count());
    client_open(&many[0], 0, 4);
    client_query(&many[3], "SELECT key FROM system.local");
    for (int i = 0; i < 4; i++)
        client_close(&many[i]);
}

/* An oversized message is rejected, and the connection remains usable for other requests. */
TEST(messages_are_limited)
{
    static char text[300000];
    memset(text, ' ', sizeof text - 1);
    daemons_setup();
    daemon_open(0, "native_transport_max_frame_size", "128KiB", NULL);
    daemons_settle(1);
    for (int lz4 = 0; lz4 < 2; lz4++) {
        client_open_with(&c, 0, 4, lz4 ? "lz4" : NULL);
        client_fails(&c, text, CQL_ERROR_INVALID, "Request is too big");
        client_query(&c, "SELECT key FROM system.local");
        client_close(&c);
    }
    for (int lz4 = 0; lz4 < 2; lz4++) {
        client_open_with(&c, 0, 5, lz4 ? "lz4" : NULL);
        client_fails(&c, text, CQL_ERROR_INVALID, "Request is too big");
        client_query(&c, "SELECT key FROM system.local");
        client_close(&c);
    }
    client_connect(&c, 0, 4); /* before STARTUP, the server does not wait for the body */
    client_fails(&c, text, CQL_ERROR_PROTOCOL, "Request is too big");
    client_expect_end(&c);
    client_close(&c);
}

/* A request that exceeds the limit on bytes in flight is rejected immediately, and the connection
 * remains usable. */
TEST(overload_is_answered)
{
    static char text[1200000];
    memset(text, ' ', sizeof text - 1);
    daemons_setup();
    daemon_open(0, "native_transport_max_request_data_in_flight", "1MiB", NULL);
    daemons_settle(1);
    client_open(&c, 0, 4);
    client_fails(&c, text, CQL_ERROR_OVERLOADED, "overloaded");
    client_query(&c, "SELECT key FROM system.local");
    client_close(&c);
}
