/* Tests a node against hostile clients. It must not act on a replayed, modified, truncated or
 * forged body. A slow or endless sender must not block other peers, and a flood of hellos must not
 * evict active sessions. */
#include <stdio.h>
#include <sys/socket.h>
#include <unistd.h>

#include "base/checksum.h"
#include "tests/unit/net/raw.h"

#include "net/internode/internode_private.h"
#include "tests/lib/ck.h"

static const char messages[] = "/internode/v1/messages", hello[] = "/internode/v1/hello";
static const char secret[] = "a secret of the cluster, 32 bytes";
static struct peer_node a, b; /* b is attacked; a is a legitimate peer */
static struct net_internode_config client;
static struct neti_session *session;
static struct base_buf body, response_body;

static void start(void)
{
    peers_start();
    peer_prepare(&a, 1, secret);
    peer_prepare(&b, 2, secret);
    b.http.idle_timeout_s = PEER_TIMEOUT_MS / 1000;
    b.config.body_size_max = 1 << 20;
    b.config.frame_size_max = 1 << 16;
    peer_open(&a);
    peer_open(&b);
    client = a.config;
    client.host_id = (struct base_uuid){{7}};
    base_buf_init(&body, 16 << 20);
    base_buf_init(&response_body, 1 << 20);
    raw_hello(&b, &client, &session);
}

static void stop(void)
{
    /* After every attack, legitimate peers must still be served. */
    uint64_t replies = a.replies;
    ck_assert_int_eq(peer_send(&a, b.address, 1, 0, 99, 100, PEER_TIMEOUT_MS), BASE_OK);
    ck_assert(peers_run_until(&a.replies, replies + 1, PEER_TIMEOUT_MS));
    ck_assert_uint_eq(b.bad, 0);
    neti_session_release(session);
    base_buf_fini(&body);
    base_buf_fini(&response_body);
    peer_close(&a);
    peer_close(&b);
    peers_stop();
}

/* Restarts b with the current `b.config` and `b.http`, and establishes a new session. */
static void reopen(void)
{
    peer_close(&b);
    peer_open(&b);
    neti_session_release(session);
    raw_hello(&b, &client, &session);
}

static unsigned post_body(void)
{
    return raw_post(b.port, messages, base_buf_view(&body), &response_body);
}

static uint64_t refused(void)
{
    struct net_internode_stats stats;
    net_internode_get_stats(b.internode, &stats);
    return stats.refused;
}

TEST_GROUP(.setup = start, .teardown = stop, .timeout_s = 60);

TEST(a_good_body)
{
    struct neti_chunk chunk;
    struct base_err err = {0};
    raw_body(&body, &client, session, 1, 1, 10, 3, 1000);
    ck_assert_uint_eq(post_body(), 200);
    ck_assert_uint_eq(b.requests, 3);
    struct base_reader in = base_reader(base_buf_view(&response_body));
    ck_ok(neti_chunk_decode(&in, session, 1, 1, 0, 1 << 20, &chunk, &err), err);
    ck_assert_uint_eq(chunk.flags, NETI_CHUNK_END);
    ck_assert_uint_eq(chunk.payload.len, 3 * NETI_FRAME_HEADER);
    in = base_reader(base_buf_view(&response_body));
    /* The response is not valid for any other POST. */
    ck_fails(neti_chunk_decode(&in, session, 1, 2, 0, 1 << 20, &chunk, &err), BASE_E_CORRUPT, err);
    ck_fails(neti_chunk_decode(&in, session, 0, 1, 0, 1 << 20, &chunk, &err), BASE_E_CORRUPT, err);
    raw_body(&body, &client, session, 1, 2, 0, 0, 0); /* without messages */
    ck_assert_uint_eq(post_body(), 200);
    ck_assert_uint_eq(b.requests, 3);
}

TEST(replayed_bodies_are_rejected)
{
    raw_body(&body, &client, session, 1, 5, 10, 1, 1000);
    ck_assert_uint_eq(post_body(), 200);
    ck_assert_uint_eq(post_body(), 403); /* replay */
    ck_assert_uint_eq(b.requests, 1);
    raw_body(&body, &client, session, 1, 4, 11, 1, 1000); /* POSTs may be reordered */
    ck_assert_uint_eq(post_body(), 200);
    ck_assert_uint_eq(post_body(), 403);
    raw_body(&body, &client, session, 0, 5, 12, 1, 1000); /* each lane has its own sequence */
    ck_assert_uint_eq(post_body(), 200);
    raw_body(&body, &client, session, 1, 5 + NETI_REPLAY_WINDOW_SIZE, 13, 1, 1000);
    ck_assert_uint_eq(post_body(), 200);
    raw_body(&body, &client, session, 1, 5, 14, 1, 1000); /* older than the replay window */
    ck_assert_uint_eq(post_body(), 403);
    raw_body(&body, &client, session, 1, 6, 14, 1, 1000); /* the oldest in the window */
    ck_assert_uint_eq(post_body(), 200);
    raw_body(&body, &client, session, 1, 0, 15, 1, 1000);
    ck_assert_uint_eq(post_body(), 403);
    ck_assert_uint_eq(b.requests, 5);
    ck_assert_uint_eq(refused(), 4);
}

TEST(modified_bodies_are_rejected)
{
    for (size_t at = 0; at < NETI_BODY_HEADER + NETI_FRAME_HEADER; at += at < 8 ? 1 : 5) {
        raw_body(&body, &client, session, 1, 100 + at, 10, 1, 1000);
        body.data[at] ^= 0x10;
        unsigned status = post_body();
        ck_assert_msg(status == 400 || status == 401 || status == 403 || status == 413,
                      "byte %zu: %u", at, status);
        body.data[at] ^= 0x10;
        /* a rejected body does not consume its sequence number */
        ck_assert_uint_eq(post_body(), 200);
        b.requests--;
    }
    ck_assert_uint_eq(b.requests, 0);
}

TEST(truncated_bodies_are_rejected)
{
    raw_body(&body, &client, session, 1, 1, 10, 2, 1000);
    size_t whole = body.len;
    for (size_t len = 0; len < whole; len += 9) {
        body.len = len;
        unsigned status = post_body();
        ck_assert_msg(status == 400 || status == 403, "%zu bytes: %u", len, status);
    }
    ck_assert_uint_eq(b.requests, 0);
}

TEST(another_sessions_body)
{
    struct neti_session *other;
    uint8_t id[NETI_SESSION_ID_LEN];
    raw_hello(&b, &client, &other);
    raw_body(&body, &client, session, 1, 1, 10, 1, 1000);
    memcpy(body.data + 8, other->id, NETI_SESSION_ID_LEN);
    ck_assert_uint_eq(post_body(), 403);
    memcpy(id, other->id, sizeof id);
    memset(other->id, 0x55, sizeof other->id); /* unknown session */
    raw_body(&body, &client, other, 1, 1, 10, 1, 1000);
    ck_assert_uint_eq(post_body(), 401);
    memcpy(other->id, id, sizeof id);
    raw_body(&body, &client, other, 1, 1, 10, 1, 1000);
    ck_assert_uint_eq(post_body(), 200);
    neti_session_release(other);
    ck_assert_uint_eq(b.requests, 1);
}

/* Signs and posts the body, as a faulty or incompatible peer that has the key would. */
static unsigned post_signed(uint64_t sequence)
{
    ck_assert_int_eq(neti_body_seal(&body, session, 1, sequence, false), BASE_OK);
    return post_body();
}

TEST(signed_malformed_frames_are_rejected)
{
    static const int offsets[] = {0 /* version */, 1 /* flags */,   3 /* zero */,
                                  4 /* length */,  20 /* sender */, 60 /* checksum */};
    for (size_t i = 0; i < BASE_COUNT(offsets); i++) {
        raw_body(&body, &client, session, 1, 1, 10, 2, 1000);
        /* Corrupt the second frame. The first must not be delivered either. */
        body.data[NETI_BODY_HEADER + NETI_FRAME_HEADER + offsets[i]] ^= 0x82;
        ck_assert_msg(post_signed(1 + i) == 400, "byte %d", offsets[i]);
    }
    raw_body(&body, &client, session, 1, 1, 10, 1, 1000);
    ck_assert_int_eq(base_buf_put(&body, "tail", 4), BASE_OK);
    ck_assert_uint_eq(post_signed(20), 400);

    struct base_message message = {
        .verb = 1, .flags = BASE_MESSAGE_REPLY, .id = 5, .sender = client.host_id};
    raw_body(&body, &client, session, 1, 1, 0, 0, 0);
    ck_assert_int_eq(net_frame_put(&message, &body), BASE_OK);
    ck_assert_uint_eq(post_signed(21), 400);
    message.flags = 0;
    message.sender = a.config.host_id; /* impersonate another node */
    body.len = NETI_BODY_HEADER;
    ck_assert_int_eq(net_frame_put(&message, &body), BASE_OK);
    ck_assert_uint_eq(post_signed(22), 400);
    static uint8_t big[(1 << 16) + 1];
    message.sender = client.host_id;
    message.body = base_slice(big, sizeof big);
    body.len = NETI_BODY_HEADER;
    ck_assert_int_eq(net_frame_put(&message, &body), BASE_OK);
    ck_assert_uint_eq(post_signed(23), 400);
    ck_assert_uint_eq(b.requests, 0);
}

TEST(oversized_bodies_are_rejected)
{
    static uint8_t zeros[900000];
    raw_body(&body, &client, session, 1, 1, 0, 0, 0);
    for (int i = 0; i < 2; i++)
        ck_assert_int_eq(base_buf_put(&body, zeros, sizeof zeros), BASE_OK);
    ck_assert_int_eq(neti_body_seal(&body, session, 1, 1, true), BASE_OK);
    ck_assert_uint_lt(body.len, 20000); /* 1.8 MB uncompressed; the limit is 1 MiB */
    ck_assert_uint_eq(post_body(), 413);
    raw_body(&body, &client, session, 1, 1, 0, 0, 0);
    ck_assert_int_eq(base_buf_put(&body, zeros, sizeof zeros), BASE_OK);
    ck_assert_int_eq(neti_body_seal(&body, session, 1, 2, true), BASE_OK);
    ck_assert_uint_eq(post_body(), 400); /* zeros are not valid frames */
    static uint8_t huge[2 << 20];
    ck_assert_uint_eq(raw_post(b.port, hello, base_slice(huge, sizeof huge), &response_body), 413);
    huge[0] = NETI_VERSION; /* large bodies of unknown sessions are not buffered */
    ck_assert_uint_eq(
        raw_post(b.port, messages, base_slice(huge, NET_HTTP_PROBE_SIZE + 1), &response_body), 413);
    ck_assert_uint_eq(
        raw_post(b.port, messages, base_slice(huge, NET_HTTP_PROBE_SIZE), &response_body), 401);
    /* a valid session may send a large body */
    raw_body(&body, &client, session, 1, 3, 10, 2000, 1000);
    ck_assert_uint_gt(body.len, 2 * NET_HTTP_PROBE_SIZE - 10000);
    ck_assert_uint_eq(post_body(), 200);
    ck_assert_uint_eq(b.requests, 2000);
}

TEST(a_slow_body)
{
    char head[300];
    static uint8_t in[4000];
    raw_body(&body, &client, session, 1, 1, 10, 2, 100);
    int fd = raw_connect(b.port);
    raw_head(head, sizeof head, b.port, messages, body.len);
    raw_send(fd, head, strlen(head));
    raw_send(fd, body.data, 100);
    peers_run_for(200);
    raw_send(fd, body.data + 100, body.len - 100);
    size_t len = raw_read(fd, in, sizeof in, sizeof in - 1, PEER_TIMEOUT_MS);
    ck_assert_uint_gt(len, 12);
    ck_assert_mem_eq(in, "HTTP/1.1 200", 12);
    ck_assert_uint_eq(b.requests, 0); /* the requests have expired */
    struct net_internode_stats stats;
    net_internode_get_stats(b.internode, &stats);
    ck_assert_uint_eq(stats.expired, 2);
    close(fd);
}

TEST(a_body_that_stops)
{
    char head[300];
    uint8_t in[1];
    b.http.idle_timeout_s = 1;
    reopen();
    raw_body(&body, &client, session, 1, 1, 10, 2, 100);
    int fd = raw_connect(b.port);
    raw_head(head, sizeof head, b.port, messages, body.len);
    raw_send(fd, head, strlen(head));
    raw_send(fd, body.data, 70); /* the rest is never sent */
    ck_assert_uint_eq(raw_read(fd, in, 1, sizeof in, PEER_TIMEOUT_MS), 0);
    ck_assert_int_eq((int)recv(fd, in, sizeof in, 0), 0); /* closed after idle_timeout_s */
    close(fd);
}

/* A client requests a lot of data and reads none. Its buffers are released after the timeout. */
TEST(a_reader_that_does_not_read)
{
    static uint8_t much[60000];
    struct base_message message = {
        .verb = 20, .sender = client.host_id, .generation = 1, .timeout_ms = PEER_TIMEOUT_MS};
    char head[300];
    enum { MANY = 160 }; /* 9.6 MB, more than the kernel's socket buffers */
    b.config.body_size_max = 16 << 20;
    b.http.idle_timeout_s = 1;
    reopen();
    b.mode = PEER_HOLD;
    raw_body(&body, &client, session, 1, 1, 0, 0, 0);
    for (size_t i = 0; i < sizeof much; i++)
        much[i] = peer_byte(0, i);
    message.body = base_slice(much, sizeof much);
    for (int i = 0; i < MANY; i++)
        ck_assert_int_eq(net_frame_put(&message, &body), BASE_OK);
    ck_assert_int_eq(neti_body_seal(&body, session, 1, 1, false), BASE_OK);
    int fd = raw_connect(b.port);
    raw_head(head, sizeof head, b.port, messages, body.len);
    raw_send(fd, head, strlen(head));
    raw_send(fd, body.data, body.len);
    ck_assert(peers_run_until(&b.requests, MANY, PEER_TIMEOUT_MS));
    struct net_inbound *last = b.held[MANY - 1];
    b.held_count = MANY - 1;
    peer_answer_held(&b); /* one reply remains outstanding */
    b.mode = PEER_ECHO;
    for (uint64_t id = 1; id <= 30; id++) { /* other peers are still served */
        ck_assert_int_eq(peer_send(&a, b.address, 1, 0, id, 100, PEER_TIMEOUT_MS), BASE_OK);
        ck_assert(peers_run_until(&a.replies, id, PEER_TIMEOUT_MS));
        peers_run_for(100);
    }
    ck_assert_uint_gt(b.internode->stats.inbound_bytes, 9 << 20);
    b.held[b.held_count++] = last;
    peer_answer_held(&b);
    while (b.internode->stats.inbound_bytes)
        peers_run_for(5);
    close(fd);
}

TEST(forged_and_replayed_hellos_are_harmless)
{
    struct neti_hello h = {0};
    struct base_err err = {0};
    uint8_t bytes[300];
    h.credential = (struct neti_credential){.kind = NETI_KIND_SECRET, .len = sizeof secret - 1};
    memcpy(h.credential.bytes, secret, sizeof secret - 1);
    ck_ok(neti_hello_begin(&h, &client, &err), err);
    for (size_t len = 0; len < h.request_len; len += 7)
        ck_assert_uint_eq(raw_post(b.port, hello, base_slice(h.request, len), NULL), 400);
    for (size_t at = 0; at < h.request_len; at += 3) {
        memcpy(bytes, h.request, h.request_len);
        bytes[at] ^= 1;
        unsigned status = raw_post(b.port, hello, base_slice(bytes, h.request_len), NULL);
        ck_assert_msg(status == 400 || status == 403, "byte %zu: %u", at, status);
    }
    ck_assert_uint_eq(raw_post(b.port, "/internode/v1/other", base_slice(bytes, 10), NULL), 404);
    /* Replayed hellos create unusable sessions, which must not evict active ones. */
    raw_body(&body, &client, session, 1, 1, 10, 1, 1000);
    ck_assert_uint_eq(post_body(), 200);
    for (int i = 0; i < NETI_SESSIONS_UNPROVEN_MAX + 50; i++)
        ck_assert_uint_eq(raw_post(b.port, hello, base_slice(h.request, h.request_len), NULL), 200);
    raw_body(&body, &client, session, 1, 2, 10, 1, 1000);
    ck_assert_uint_eq(post_body(), 200);
    ck_assert_uint_eq(b.requests, 2);
}

/* Peers negotiate the highest common version. If there is none, the error asks for an upgrade. */
TEST(hellos_of_other_versions)
{
    static const struct {
        struct base_versions versions;
        unsigned status, agreed;
    } hellos[] = {{{7, 8}, 200, 8}, {{1, 11}, 200, 9},  {{9, 10}, 200, 9},
                  {{6, 7}, 400, 0}, {{10, 11}, 400, 0}, {{0, 0}, 400, 0}};
    struct net_internode_config other = client;
    struct base_err err = {0};
    b.config.versions = (struct base_versions){8, 9};
    reopen();
    for (size_t i = 0; i < BASE_COUNT(hellos); i++) {
        struct neti_hello h = {0};
        struct neti_session *made = NULL;
        h.credential = (struct neti_credential){.kind = NETI_KIND_SECRET, .len = sizeof secret - 1};
        memcpy(h.credential.bytes, secret, sizeof secret - 1);
        other.versions = hellos[i].versions;
        ck_ok(neti_hello_begin(&h, &other, &err), err);
        ck_assert_uint_eq(
            raw_post(b.port, hello, base_slice(h.request, h.request_len), &response_body),
            hellos[i].status);
        if (hellos[i].status == 200) {
            ck_ok(neti_hello_end(&h, &other, base_buf_view(&response_body), &made, &err), err);
            ck_assert_uint_eq(made->version, hellos[i].agreed);
            neti_session_release(made);
        } else {
            ck_assert_int_eq(base_buf_put_u8(&response_body, 0), BASE_OK);
            ck_assert_msg(strstr((char *)response_body.data, "upgrade"), "%s",
                          (char *)response_body.data);
            ck_assert_int_eq(strstr((char *)response_body.data, BASE_UPGRADE_REMEDY) != NULL,
                             other.versions.greatest < BASE_VERSION_LEAST);
        }
    }
}

/* Tests the extension items that a later version may add to a frame. */
TEST(items_of_a_frame)
{
    static const uint8_t skipped[] = {7, 2, 'a', 'b'}, must[] = {0x81, 1, 'c'}, cut[] = {7, 9, 'a'};
    const struct {
        const uint8_t *items;
        uint8_t len, unknown;
        int rc;
    } frames[] = {{skipped, sizeof skipped, 0, BASE_OK},
                  {must, sizeof must, 0x81, BASE_OK},
                  {cut, sizeof cut, 0, BASE_E_CORRUPT}};
    struct base_message message = {.verb = 3, .id = 9, .body = BASE_SLICE_LIT("body")}, got;
    struct base_err err = {0};
    message.received_us = 12;
    message.sent_us = 15;
    message.overlaps_repair = true;
    base_buf_reset(&body);
    ck_assert_int_eq(net_frame_put(&message, &body), BASE_OK);
    struct base_reader in = base_reader(base_buf_view(&body));
    ck_ok(net_frame_get(&in, 100, &got, &err), err);
    ck_assert_int_eq(got.received_us, 12);
    ck_assert_int_eq(got.sent_us, 15);
    ck_assert(got.overlaps_repair);
    ck_assert(base_slice_equal(got.body, message.body) && !base_reader_left(&in));
    message.received_us = message.sent_us = 0;
    message.overlaps_repair = false;
    for (size_t i = 0; i < BASE_COUNT(frames); i++) {
        base_buf_reset(&body);
        ck_assert_int_eq(net_frame_put(&message, &body), BASE_OK);
        body.data[3] = frames[i].len;
        memcpy(body.data + NETI_FRAME_HEADER, frames[i].items, frames[i].len);
        body.len = NETI_FRAME_HEADER + frames[i].len;
        ck_assert_int_eq(base_buf_put(&body, "body", 4), BASE_OK);
        base_put_le64(body.data + 56,
                      base_checksum_seeded(body.data + NETI_FRAME_HEADER,
                                           body.len - NETI_FRAME_HEADER,
                                           base_checksum(body.data, NETI_FRAME_HEADER - 8)));
        in = base_reader(base_buf_view(&body));
        ck_assert_int_eq(net_frame_get(&in, 100, &got, &err), frames[i].rc);
        ck_assert_uint_eq(got.unknown, frames[i].unknown);
        if (frames[i].rc == BASE_OK)
            ck_assert(base_slice_equal(got.body, message.body) && !base_reader_left(&in));
    }
}

TEST(not_http)
{
    static const char *const garbage[] = {
        "\r\n\r\n",
        "POST",
        "POST /internode/v1/messages HTTP/1.1\r\nHost: evil\r\nContent-Length: 4\r\n\r\nabcd",
        "POST /internode/v1/messages HTTP/1.1\r\nContent-Length: 99999999999\r\n\r\n",
        ("POST /internode/v1/messages HTTP/1.1\r\nTransfer-Encoding: "
         "chunked\r\n\r\nffffffffffffffff\r\n"),
        "\x16\x03\x01\x02\x00",
        "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"};
    static uint8_t in[4000];
    for (size_t i = 0; i < BASE_COUNT(garbage); i++) {
        int fd = raw_connect(b.port);
        raw_send(fd, garbage[i], strlen(garbage[i]));
        size_t len = raw_read(fd, in, 12, sizeof in, 300);
        ck_assert_msg(len < 12 || memcmp(in, "HTTP/1.1 200", 12) != 0, "%zu", i);
        close(fd);
    }
    ck_assert_uint_eq(b.requests, 0);
}

TEST(replay_window_accepts_each_number_once)
{
    static struct neti_replay_window window;
    ck_assert(neti_replay_window_accept(&window, 1));
    ck_assert(!neti_replay_window_accept(&window, 1));
    /* the window moves past all old entries */
    ck_assert(neti_replay_window_accept(&window, 3 * NETI_REPLAY_WINDOW_SIZE + 5));
    ck_assert(!neti_replay_window_accept(&window, 2 * NETI_REPLAY_WINDOW_SIZE + 5));
    ck_assert(neti_replay_window_accept(&window, 2 * NETI_REPLAY_WINDOW_SIZE + 6));
    for (uint64_t s = 2 * NETI_REPLAY_WINDOW_SIZE + 7; s < 3 * NETI_REPLAY_WINDOW_SIZE + 5; s++)
        ck_assert(neti_replay_window_accept(&window, s));
    for (uint64_t s = 2 * NETI_REPLAY_WINDOW_SIZE; s <= 3 * NETI_REPLAY_WINDOW_SIZE + 5; s++)
        ck_assert(!neti_replay_window_accept(&window, s));
    /* the skipped numbers are still unused */
    ck_assert(neti_replay_window_accept(&window, 3 * NETI_REPLAY_WINDOW_SIZE + 70));
    for (uint64_t s = 3 * NETI_REPLAY_WINDOW_SIZE + 69; s > 3 * NETI_REPLAY_WINDOW_SIZE + 5; s--)
        ck_assert(neti_replay_window_accept(&window, s));
    ck_assert(!neti_replay_window_accept(&window, 3 * NETI_REPLAY_WINDOW_SIZE + 5));
    ck_assert(neti_replay_window_accept(&window, UINT64_MAX));
    ck_assert(!neti_replay_window_accept(&window, UINT64_MAX));
}
