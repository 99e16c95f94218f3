/* Tests POSTs that travel on a duplex exchange (net/duplex.h). They must have the same outcomes as
 * ordinary ones: no request is executed twice or wrongly reported as undelivered, and neither a
 * slow reply nor a hostile client affects other requests. */
#include <sys/socket.h>

#include "tests/lib/ck.h"
#include "tests/unit/net/raw.h"

enum { LANE = 1, WAIT_MS = PEER_TIMEOUT_MS };

static struct peer_node a, b;
static uint64_t last_id;
static struct neti_post *first_post;

static void start(void)
{
    peers_start();
    peer_prepare(&a, 1, "a secret of the cluster, 32 bytes");
    peer_prepare(&b, 2, "a secret of the cluster, 32 bytes");
    b.http.idle_timeout_s = 300;
    b.config.accepts_duplex = true;
    peer_open(&a);
    peer_open(&b);
}

static void stop(void)
{
    ck_assert_uint_eq(a.bad + b.bad, 0);
    peer_close(&a);
    peer_close(&b);
    peers_stop();
}

static uint64_t count_duplex_posts(void)
{
    return a.internode->stats.duplex_posts_sent;
}

/* Returns the exchange that the first POSTs have opened. */
static struct neti_duplex_client *get_exchange(void)
{
    return &first_post->duplex;
}

static void send_request(size_t len, uint32_t timeout_ms)
{
    ck_assert_int_eq(peer_send(&a, b.address, LANE, 0, ++last_id, len, timeout_ms), BASE_OK);
}

static void wait_for_one_more(const uint64_t *counter)
{
    ck_assert(peers_run_until(counter, *counter + 1, WAIT_MS));
}

static void round_trip(size_t len)
{
    send_request(len, WAIT_MS);
    wait_for_one_more(&a.replies);
}

static void open_exchange(void)
{
    for (int i = 0; i < 10000 && count_duplex_posts() == 0; i++)
        round_trip(10);
    ck_assert_uint_eq(count_duplex_posts(), 1);
    first_post = a.internode->peers->lanes[LANE].idle;
    a.replies = b.requests = 0;
}

/* Sends a request on the exchange, which the receiver holds. */
static void hold_request(uint32_t timeout_ms)
{
    const uint64_t before = count_duplex_posts();
    b.mode = PEER_HOLD;
    send_request(10, timeout_ms);
    wait_for_one_more(&b.requests);
    b.mode = PEER_ECHO;
    ck_assert_uint_eq(count_duplex_posts(), before + 1);
}

/* Breaks the exchange's connection at the sender. */
static void break_connection(void)
{
    ck_assert_int_eq(shutdown(get_exchange()->watch.fd, SHUT_RDWR), 0);
}

TEST_GROUP(.setup = start, .teardown = stop, .timeout_s = 120);

TEST(small_posts_use_the_exchange)
{
    const size_t largest = NETI_DUPLEX_BODY_SIZE_MAX - NETI_BODY_HEADER - NETI_FRAME_HEADER;
    const size_t sizes[] = {0, 1, 16384, largest, 7};
    open_exchange();
    for (size_t i = 0; i < BASE_COUNT(sizes); i++)
        round_trip(sizes[i]);
    ck_assert_uint_eq(count_duplex_posts(), 1 + BASE_COUNT(sizes));
    round_trip(largest + 1);
    ck_assert_uint_eq(count_duplex_posts(), 1 + BASE_COUNT(sizes));
    ck_assert_uint_eq(a.undelivered + a.unanswered, 0);
}

TEST(server_without_duplex_gets_ordinary_posts)
{
    b.internode->config.accepts_duplex = false;
    for (int i = 0; i < 4 * NETI_DUPLEX_AFTER_POSTS; i++)
        round_trip(10);
    ck_assert_ptr_null(a.internode->peers->lanes[LANE].idle->duplex.transfer.easy);
}

/* The replies exceed the socket's buffers, and the first is sent before the second is ready. */
TEST(large_replies_are_streamed)
{
    enum { SIZE = 12 << 20 };
    uint8_t *body = malloc(SIZE);
    open_exchange();
    b.mode = PEER_HOLD;
    send_request(10, WAIT_MS);
    send_request(10, WAIT_MS);
    ck_assert(peers_run_until(&b.requests, 2, WAIT_MS));
    while (b.held_count > 0) {
        struct net_inbound *in = b.held[--b.held_count];
        const struct base_message reply = {.flags = BASE_MESSAGE_REPLY,
                                           .id = in->message.id,
                                           .sender = b.config.host_id,
                                           .body = base_slice(body, SIZE)};
        for (size_t i = 0; i < SIZE; i++)
            body[i] = peer_byte(reply.id, i);
        net_internode_reply(b.internode, in, &reply);
        wait_for_one_more(&a.replies);
    }
    b.mode = PEER_ECHO;
    round_trip(10);
    ck_assert_uint_eq(count_duplex_posts(), 3);
    free(body);
}

TEST(slow_reply_does_not_block_others)
{
    open_exchange();
    hold_request(WAIT_MS);
    round_trip(10);
    ck_assert_uint_eq(a.last_reply, last_id);
    peer_answer_held(&b);
    wait_for_one_more(&a.replies);
}

TEST(overlapping_posts_get_a_second_exchange)
{
    open_exchange();
    hold_request(WAIT_MS);
    for (int i = 0; i < 10000 && count_duplex_posts() == 2; i++)
        round_trip(10);
    ck_assert_uint_eq(count_duplex_posts(), 3);

    peer_answer_held(&b);
    wait_for_one_more(&a.replies);
}

/* The socket accepts only a part of each request. */
TEST(blocked_request_is_completed)
{
    const int size = 1;
    open_exchange();
    setsockopt(get_exchange()->watch.fd, SOL_SOCKET, SO_SNDBUF, &size, sizeof size);
    for (int i = 0; i < 5; i++)
        round_trip(30000);
    ck_assert_uint_eq(count_duplex_posts(), 6);
    ck_assert_int_eq(get_exchange()->state, NETI_DUPLEX_READY);
}

TEST(timeout_closes_the_exchange)
{
    open_exchange();
    b.mode = PEER_HOLD;
    send_request(10, 300);
    wait_for_one_more(&a.unanswered);
    ck_assert_int_eq(get_exchange()->state, NETI_DUPLEX_CLOSED);
    b.mode = PEER_ECHO;
    round_trip(10);
    peer_answer_held(&b); /* the receiver has seen the connection end */
    round_trip(10);
    ck_assert_uint_eq(a.replies, 2);
}

TEST(unsent_post_survives_a_broken_exchange)
{
    open_exchange();
    break_connection();
    send_request(10, WAIT_MS);
    neti_peers_flush(a.internode); /* before the loop notices the break */
    wait_for_one_more(&a.replies);
    ck_assert_uint_eq(count_duplex_posts(), 2);
    ck_assert_uint_eq(b.requests, 1);
}

/* The resent POST is rejected as a replay (0), for lack of a session (1), or because nothing
 * listens (2). None of these shows that the first copy was not executed. */
TEST_LOOP(executed_post_is_not_repeated, 0, 3)
{
    open_exchange();
    hold_request(WAIT_MS);
    if (_i == 1)
        net_internode_end_sessions(b.internode);
    if (_i == 2)
        net_http_server_drain(b.server);
    break_connection();
    wait_for_one_more(&a.unanswered);
    ck_assert_uint_eq(b.requests, 1);
    ck_assert_uint_eq(a.undelivered + a.replies, 0);
}

TEST(lost_session_is_renewed)
{
    open_exchange();
    net_internode_end_sessions(b.internode);
    round_trip(10);
    ck_assert_uint_eq(count_duplex_posts(), 3);
    ck_assert_uint_eq(b.requests, 1);
}

TEST(draining_node_ends_the_exchange)
{
    open_exchange();
    hold_request(WAIT_MS);
    net_internode_reject_inbound(b.internode);
    ck_assert(net_http_server_drain(b.server));
    peer_answer_held(&b);
    wait_for_one_more(&a.replies);
    ck_assert_int_ne(get_exchange()->state, NETI_DUPLEX_READY);
    for (int i = 0; net_http_server_drain(b.server); i++) {
        ck_assert_int_lt(i, WAIT_MS / 10);
        peers_run_for(10);
    }
    /* libcurl 8 may first send the request on a connection that the server has closed. */
    send_request(10, WAIT_MS);
    for (int i = 0; a.undelivered + a.unanswered == 0; i++) {
        ck_assert_int_lt(i, WAIT_MS / 20);
        peers_run_for(10);
    }
    ck_assert_uint_eq(count_duplex_posts(), 2);
}

TEST(refusal_is_undelivered)
{
    open_exchange();
    net_internode_reject_inbound(b.internode);
    send_request(10, WAIT_MS);
    wait_for_one_more(&a.undelivered);
    ck_assert_uint_eq(count_duplex_posts(), 2);
}

/* Raw clients. */

/* Reads until the stream of bytes ends with `end`. */
static void read_through(int fd, struct base_slice end)
{
    uint8_t text[4096];
    for (size_t len = 0; len < end.len || memcmp(text + len - end.len, end.data, end.len); len++) {
        ck_assert_uint_lt(len, sizeof text);
        ck_assert_uint_eq(raw_read(fd, text + len, 1, 1, WAIT_MS), 1);
    }
}

static int open_raw_exchange(void)
{
    static const char head[] = "POST " NET_INTERNODE_DUPLEX_PATH " HTTP/1.1\r\nHost: 127.0.0.1\r\n"
                               "Transfer-Encoding: chunked\r\n\r\n";
    const int fd = raw_connect(b.port);
    raw_send(fd, head, sizeof head - 1);
    read_through(fd, BASE_SLICE_LIT("\r\n\r\n8\r\n\0\0\0\0\xc8\0\1\0\r\n"));
    return fd;
}

/* Sends a record in chunks of one byte. */
static void send_raw_record(int fd, struct base_slice body)
{
    uint8_t header[4];
    base_put_le32(header, (uint32_t)body.len);
    for (size_t i = 0; i < sizeof header + body.len; i++) {
        const uint8_t byte = i < sizeof header ? header[i] : body.data[i - sizeof header];
        raw_send(fd, (uint8_t[]){'0', '1', '\r', '\n', byte, '\r', '\n'}, 7);
    }
}

TEST(replay_is_rejected)
{
    struct neti_session *session;
    struct base_buf body;
    base_buf_init(&body, 4096);
    raw_hello(&b, &a.config, &session);
    raw_body(&body, &a.config, session, LANE, 1, 1, 1, WAIT_MS);
    const int fd = open_raw_exchange();
    send_raw_record(fd, base_buf_view(&body));
    read_through(fd, BASE_SLICE_LIT("\0\0\xc8\0\1\0"));
    send_raw_record(fd, base_buf_view(&body));
    read_through(fd, BASE_SLICE_LIT("\x93\1\1\0invalid MAC or replayed request"));
    ck_assert_uint_eq(b.requests, 1);
    close(fd);
    base_buf_fini(&body);
    neti_session_release(session);
}

TEST(malformed_input_ends_the_exchange)
{
    const struct base_slice inputs[] = {
        BASE_SLICE_LIT("0\r\n\r\n"),
        BASE_SLICE_LIT("\r\n"),
        BASE_SLICE_LIT("x\r\n"),
        BASE_SLICE_LIT("1;a=b\r\n"),
        BASE_SLICE_LIT("1\rx"),
        BASE_SLICE_LIT("000000001"),
        BASE_SLICE_LIT("1\r\nab"),
        BASE_SLICE_LIT("1\r\na\rb"),
        BASE_SLICE_LIT("4\r\n\1\x80\0\0"),                /* too large */
        BASE_SLICE_LIT("6\r\n\1\0\0\0ab"),                /* bytes after the record */
        BASE_SLICE_LIT("4\r\n\0\0\0\0\r\n4\r\n\0\0\0\0"), /* two requests at once */
    };
    for (size_t i = 0; i < BASE_COUNT(inputs); i++) {
        uint8_t byte;
        const int fd = open_raw_exchange();
        raw_send(fd, inputs[i].data, inputs[i].len);
        ck_assert_uint_eq(raw_read(fd, &byte, 1, 1, WAIT_MS), 0);
        ck_assert_int_eq(recv(fd, &byte, 1, MSG_DONTWAIT), 0);
        close(fd);
    }
    round_trip(10);
}

TEST_LOOP(silent_client_is_disconnected, 0, 2)
{
    uint8_t byte;
    peer_close(&b);
    *(_i ? &b.http.idle_timeout_s : &b.http.unauthenticated_timeout_s) = 1;
    peer_open(&b);
    const int fd = open_raw_exchange();
    ck_assert_uint_eq(raw_read(fd, &byte, 1, 1, WAIT_MS), 0);
    ck_assert_int_eq(recv(fd, &byte, 1, MSG_DONTWAIT), 0);
    close(fd);
}

TEST(server_closes_with_an_open_exchange)
{
    open_exchange();
    peer_close(&b);
    peer_open(&b);
    for (int i = 0; get_exchange()->state != NETI_DUPLEX_CLOSED; i++) {
        ck_assert_int_lt(i, 100); /* each iteration can see the end, long before the idle timeout */
        peers_run_for(10);
    }
    round_trip(10);
}
