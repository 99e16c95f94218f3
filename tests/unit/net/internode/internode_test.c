/* Tests internode messaging over HTTP between nodes on one event loop. Messages must not be lost,
 * duplicated or modified in transit, must not block each other, and must not be accepted from a
 * sender without the cluster secret. */
#include <stdio.h>
#include <time.h>

#include "net/internode/internode_private.h"
#include "tests/lib/ck.h"
#include "tests/unit/net/internode/peers.h"

static struct peer_node a, b;

static void start(void)
{
    peers_start();
    peer_prepare(&a, 1, "a secret of the cluster, 32 bytes");
    peer_prepare(&b, 2, "a secret of the cluster, 32 bytes");
    peer_open(&a);
    peer_open(&b);
}

static void stop(void)
{
    peer_close(&a);
    peer_close(&b);
    peers_stop();
}

static struct net_internode_stats stats_of(const struct peer_node *node)
{
    struct net_internode_stats stats;
    net_internode_get_stats(node->internode, &stats);
    return stats;
}

TEST_GROUP(.setup = start, .teardown = stop, .timeout_s = 60);

TEST(request_and_reply)
{
    ck_assert_int_eq(peer_send(&a, b.address, 1, 0, 7, 200, PEER_TIMEOUT_MS), BASE_OK);
    ck_assert(peers_run_until(&a.replies, 1, PEER_TIMEOUT_MS));
    ck_assert_uint_eq(a.last_reply, 7);
    ck_assert_uint_eq(a.reply_bytes, 200);
    ck_assert_uint_eq(a.bad + b.bad, 0);
    /* The other direction, with an empty body. */
    ck_assert_int_eq(peer_send(&b, a.address, 0, 0, 8, 0, PEER_TIMEOUT_MS), BASE_OK);
    ck_assert(peers_run_until(&b.replies, 1, PEER_TIMEOUT_MS));
    ck_assert_uint_eq(stats_of(&b).inbound_bytes, 0);
    ck_assert_uint_eq(stats_of(&a).hellos, 2); /* one sent, one received */
}

TEST(one_way_has_no_reply)
{
    for (uint64_t id = 1; id <= 10; id++)
        ck_assert_int_eq(peer_send(&a, b.address, 0, BASE_MESSAGE_ONE_WAY, id, 50, PEER_TIMEOUT_MS),
                         BASE_OK);
    ck_assert(peers_run_until(&b.one_ways, 10, PEER_TIMEOUT_MS));
    peers_run_for(50);
    ck_assert_uint_eq(a.replies + a.undelivered, 0);
    ck_assert_uint_eq(stats_of(&a).posts_sent, 1); /* batched into one POST */
}

TEST(many_messages)
{
    enum { MANY = 5000 };
    for (uint64_t id = 1; id <= MANY; id++)
        ck_assert_int_eq(
            peer_send(&a, b.address, (int)(id % 3), 0, id, (size_t)(id % 500), PEER_TIMEOUT_MS),
            BASE_OK);
    ck_assert(peers_run_until(&a.replies, MANY, PEER_TIMEOUT_MS));
    ck_assert_uint_eq(b.requests, MANY);
    ck_assert_uint_eq(a.bad + b.bad + a.undelivered, 0);
    ck_assert_uint_lt(stats_of(&a).posts_sent, MANY / 20);
    ck_assert_uint_eq(stats_of(&a).queued_bytes, 0);
}

TEST(big_messages)
{
    static const size_t sizes[] = {16u << 20, 1, 5u << 20, 300000, 65536};
    for (size_t i = 0; i < BASE_COUNT(sizes); i++) {
        ck_assert_int_eq(peer_send(&a, b.address, 2, 0, i + 1, sizes[i], PEER_TIMEOUT_MS), BASE_OK);
        ck_assert(peers_run_until(&a.replies, i + 1, PEER_TIMEOUT_MS));
    }
    ck_assert_uint_eq(a.bad + b.bad, 0);
    ck_assert_uint_eq(a.reply_bytes, (16u << 20) + 1 + (5u << 20) + 300000 + 65536);
    ck_assert_int_eq(peer_send(&a, b.address, 2, 0, 9, (17u << 20), PEER_TIMEOUT_MS), BASE_E_LIMIT);
}

/* The test times out if the buffer is kept. */
TEST(buffer_of_a_large_message_is_freed_after_a_while)
{
    enum { LARGE = 100000 };
    const struct neti_post *post = NULL;
    for (uint64_t id = 1; id <= 3 || !post || post->body.cap >= LARGE; id++) {
        ck_assert_int_eq(peer_send(&a, b.address, 0, 0, id, id <= 2 ? LARGE : 1, PEER_TIMEOUT_MS),
                         BASE_OK);
        ck_assert(peers_run_until(&a.replies, id, PEER_TIMEOUT_MS));
        peers_run_for(50);
        post = a.internode->peers->lanes[0].idle;
    }
}

TEST(replies_stream_as_they_come)
{
    b.mode = PEER_HOLD;
    for (uint64_t id = 1; id <= 3; id++)
        ck_assert_int_eq(peer_send(&a, b.address, 1, 0, id, 100, PEER_TIMEOUT_MS), BASE_OK);
    ck_assert(peers_run_until(&b.requests, 3, PEER_TIMEOUT_MS));
    ck_assert_uint_eq(stats_of(&a).posts_sent, 1);
    ck_assert_uint_gt(stats_of(&b).inbound_bytes, 300);
    struct net_inbound *first = b.held[0];
    b.held[0] = b.held[2];
    b.held_count = 2;
    struct base_message message = first->message;
    message.flags = BASE_MESSAGE_REPLY;
    message.sender = b.config.host_id;
    net_internode_reply(b.internode, first, &message);
    ck_assert(
        peers_run_until(&a.replies, 1, PEER_TIMEOUT_MS)); /* while the others are still pending */
    ck_assert_uint_eq(a.last_reply, 1);
    peers_run_for(20);
    ck_assert_uint_eq(a.replies, 1);
    net_internode_drop(b.internode, b.held[0]); /* no reply for id 3 */
    b.held[0] = b.held[1];
    b.held_count = 1;
    peer_answer_held(&b);
    ck_assert(peers_run_until(&a.replies, 2, PEER_TIMEOUT_MS));
    ck_assert_uint_eq(a.last_reply, 2);
    while (stats_of(&b).inbound_bytes)
        peers_run_for(5);
    ck_assert_uint_eq(a.undelivered, 0);
}

/* Replies in quick succession are batched, but do not wait for the last one. */
TEST(replies_in_a_row)
{
    enum { ROW = 300 };
    b.mode = PEER_HOLD;
    for (uint64_t id = 1; id <= ROW; id++)
        ck_assert_int_eq(peer_send(&a, b.address, 1, 0, id, 20, PEER_TIMEOUT_MS), BASE_OK);
    ck_assert(peers_run_until(&b.requests, ROW, PEER_TIMEOUT_MS));
    struct net_internode_stats before = stats_of(&b);
    for (size_t i = 0; i + 1 < ROW; i++) {
        struct base_message message = b.held[i]->message;
        message.flags = BASE_MESSAGE_REPLY;
        message.sender = b.config.host_id;
        net_internode_reply(b.internode, b.held[i], &message);
        peers_run_for(0); /* one or two loop iterations */
    }
    b.held[0] = b.held[ROW - 1];
    b.held_count = 1;
    ck_assert(peers_run_until(&a.replies, ROW - 1, PEER_TIMEOUT_MS));
    ck_assert_uint_eq(a.bad, 0);
    size_t one_by_one = (ROW - 1) * (NETI_FRAME_HEADER + 20 + NETI_CHUNK_HEADER);
    ck_assert_uint_lt(stats_of(&b).bytes_sent - before.bytes_sent, one_by_one);
    peer_answer_held(&b);
    ck_assert(peers_run_until(&a.replies, ROW, PEER_TIMEOUT_MS));
}

TEST(slow_reply_does_not_block_others)
{
    b.mode = PEER_HOLD;
    ck_assert_int_eq(peer_send(&a, b.address, 1, 0, 1, 100, PEER_TIMEOUT_MS), BASE_OK);
    ck_assert(peers_run_until(&b.requests, 1, PEER_TIMEOUT_MS));
    b.mode = PEER_ECHO;
    for (uint64_t id = 2; id < 50; id++) {
        ck_assert_int_eq(peer_send(&a, b.address, 1, 0, id, 100, PEER_TIMEOUT_MS), BASE_OK);
        ck_assert(peers_run_until(&a.replies, id - 1, PEER_TIMEOUT_MS));
    }
    peer_answer_held(&b);
    ck_assert(peers_run_until(&a.replies, 49, PEER_TIMEOUT_MS));
    ck_assert_uint_eq(a.last_reply, 1);
}

TEST(expired_in_the_queue)
{
    ck_assert_int_eq(peer_send(&a, b.address, 1, 0, 1, 10, PEER_TIMEOUT_MS), BASE_OK);
    ck_assert(peers_run_until(&a.replies, 1, PEER_TIMEOUT_MS));
    b.mode = PEER_HOLD; /* `posts_max` pending POSTs block the queue */
    for (uint64_t id = 2; id < 10; id++) {
        ck_assert_int_eq(peer_send(&a, b.address, 1, 0, id, 10, PEER_TIMEOUT_MS), BASE_OK);
        ck_assert(peers_run_until(&b.requests, id, PEER_TIMEOUT_MS));
    }
    ck_assert_uint_eq(stats_of(&a).posts_sent, 9);
    for (uint64_t id = 10; id < 15; id++)
        ck_assert_int_eq(peer_send(&a, b.address, 1, 0, id, 10, 50), BASE_OK);
    peers_run_for(60);
    peer_drop_held(&b); /* the queued requests expire before a POST is available */
    while (stats_of(&a).expired < 5)
        peers_run_for(10);
    ck_assert_uint_eq(b.requests, 9);
    ck_assert_uint_eq(stats_of(&a).expired, 5);
    ck_assert_uint_eq(a.undelivered, 0); /* the caller handles its own timeouts */
    ck_assert_uint_eq(stats_of(&a).queued_bytes, 0);
}

/* A client waits for its notices whenever it closes a connection, but not for a silent peer. */
TEST(old_notice_marks_a_peer_as_silent)
{
    b.mode = PEER_HOLD; /* `posts_max` pending POSTs block the queue */
    for (uint64_t id = 1; id <= 8; id++) {
        ck_assert_int_eq(peer_send(&a, b.address, 1, 0, id, 10, PEER_TIMEOUT_MS), BASE_OK);
        ck_assert(peers_run_until(&b.requests, id, PEER_TIMEOUT_MS));
    }
    ck_assert(!net_internode_is_sending_notices(a.internode, UINT64_MAX));

    ck_assert_int_eq(peer_send(&a, b.address, 1, BASE_MESSAGE_ONE_WAY, 9, 10, PEER_TIMEOUT_MS),
                     BASE_OK);
    peers_run_for(60);
    ck_assert_int_eq(peer_send(&a, b.address, 0, BASE_MESSAGE_ONE_WAY, 10, 10, PEER_TIMEOUT_MS),
                     BASE_OK);
    ck_assert(net_internode_is_sending_notices(a.internode, UINT64_MAX));
    ck_assert(!net_internode_is_sending_notices(a.internode, 20000000));
}

TEST(unreachable_peer_is_reported)
{
    ck_assert_int_eq(peer_send(&a, "127.0.0.1:1", 1, 0, 5, 10, PEER_TIMEOUT_MS), BASE_OK);
    ck_assert_int_eq(peer_send(&a, "127.0.0.1:1", 0, BASE_MESSAGE_ONE_WAY, 6, 10, PEER_TIMEOUT_MS),
                     BASE_OK);
    ck_assert(peers_run_until(&a.undelivered, 1, PEER_TIMEOUT_MS));
    ck_assert_uint_eq(a.last_undelivered, 5);
    ck_assert_uint_eq(stats_of(&a).undelivered, 2);
    ck_assert_int_eq(peer_send(&a, "nonsense:x", 1, 0, 7, 10, PEER_TIMEOUT_MS), BASE_E_INVALID);
}

TEST(a_peer_restarts)
{
    ck_assert_int_eq(peer_send(&a, b.address, 1, 0, 1, 10, PEER_TIMEOUT_MS), BASE_OK);
    ck_assert(peers_run_until(&a.replies, 1, PEER_TIMEOUT_MS));
    peer_close(&b);
    ck_assert_int_eq(peer_send(&a, b.address, 1, 0, 2, 10, PEER_TIMEOUT_MS), BASE_OK);
    ck_assert(peers_run_until(&a.undelivered, 1, PEER_TIMEOUT_MS));
    b.config.generation++;
    peer_open(&b); /* the same port, no session */
    for (uint64_t id = 3; id < 6; id++)
        ck_assert_int_eq(peer_send(&a, b.address, 1, 0, id, 10, PEER_TIMEOUT_MS), BASE_OK);
    ck_assert(peers_run_until(&a.replies, 4, PEER_TIMEOUT_MS));
    ck_assert_uint_eq(stats_of(&a).hellos, 2);
    ck_assert_uint_eq(stats_of(&b).refused, 1); /* "no session", once */
    ck_assert_uint_eq(b.requests, 4);
    ck_assert_uint_eq(a.undelivered, 1);
}

/* If the peer shuts down or drops a request, the sender is notified immediately that no reply will
 * come. The request may have been executed. */
TEST_LOOP(dropped_request_is_reported, 0, 2)
{
    b.mode = PEER_HOLD;
    for (uint64_t id = 1; id < 4; id++)
        ck_assert_int_eq(peer_send(&a, b.address, 1, 0, id, 10, 10 * PEER_TIMEOUT_MS), BASE_OK);
    ck_assert_int_eq(peer_send(&a, b.address, 1, BASE_MESSAGE_ONE_WAY, 4, 10, 10 * PEER_TIMEOUT_MS),
                     BASE_OK);
    ck_assert(peers_run_until(&b.requests, 3, PEER_TIMEOUT_MS));
    ck_assert_uint_eq(a.unanswered, 0);
    if (_i)
        peer_drop_held(&b);
    else
        peer_close(&b);
    ck_assert(peers_run_until(&a.unanswered, 3, PEER_TIMEOUT_MS));
    ck_assert_uint_eq(a.undelivered + a.replies, 0);
    if (!_i)
        peer_open(&b);
    b.mode = PEER_ECHO;
    ck_assert_int_eq(peer_send(&a, b.address, 1, 0, 5, 10, PEER_TIMEOUT_MS), BASE_OK);
    ck_assert(peers_run_until(&a.replies, 1, PEER_TIMEOUT_MS));
    ck_assert_uint_eq(a.unanswered, 3); /* the answered request is not reported */
}

TEST(wrong_credentials)
{
    snprintf(a.secret, sizeof a.secret, "another secret, that is not theirs");
    ck_assert_int_eq(peer_send(&a, b.address, 1, 0, 1, 10, PEER_TIMEOUT_MS), BASE_OK);
    ck_assert(peers_run_until(&a.undelivered, 1, PEER_TIMEOUT_MS));
    ck_assert_ptr_nonnull(strstr(a.logged, "the cluster secret does not match this node's"));
    ck_assert_ptr_nonnull(strstr(b.logged, "rejected a request from 127."));
    a.secret[0] = 0;
    ck_assert_int_eq(peer_send(&a, b.address, 1, 0, 2, 10, PEER_TIMEOUT_MS), BASE_OK);
    ck_assert(peers_run_until(&a.undelivered, 2, PEER_TIMEOUT_MS));
    ck_assert_uint_eq(b.requests, 0);
    ck_assert_uint_eq(stats_of(&b).refused, 1);
}

TEST(another_cluster)
{
    peer_close(&b);
    b.config.cluster_name = "Other";
    peer_open(&b);
    ck_assert_int_eq(peer_send(&a, b.address, 1, 0, 1, 10, PEER_TIMEOUT_MS), BASE_OK);
    ck_assert(peers_run_until(&a.undelivered, 1, PEER_TIMEOUT_MS));
    ck_assert_ptr_nonnull(strstr(a.logged, "this node belongs to \\\"Other\\\""));
    ck_assert_uint_eq(b.requests, 0);
}

TEST(over_ipv6)
{
    struct net_http_server_config http = b.http;
    struct net_http_server *probe;
    http.host = "::1";
    http.port = 0;
    if (net_http_server_open(peers_loop, &http, &probe, NULL) != BASE_OK)
        return; /* IPv6 is not available */
    net_http_server_close(probe);
    peer_close(&b);
    b.http.host = "::1";
    peer_open(&b);
    snprintf(b.address, sizeof b.address, "[::1]:%u", b.port);
    ck_assert_int_eq(peer_send(&a, b.address, 1, 0, 1, 10, PEER_TIMEOUT_MS), BASE_OK);
    ck_assert(peers_run_until(&a.replies, 1, PEER_TIMEOUT_MS));
    ck_assert_int_eq(peer_send(&b, a.address, 1, 0, 2, 10, PEER_TIMEOUT_MS), BASE_OK);
    ck_assert(peers_run_until(&b.replies, 1, PEER_TIMEOUT_MS));
}

TEST(another_host_id)
{
    struct base_message message = {
        .id = 1, .sender = a.config.host_id, .timeout_ms = PEER_TIMEOUT_MS};
    struct base_uuid to = {{9}};
    ck_assert_int_eq(
        net_internode_send(a.internode, base_slice_str(b.address), to, 1, false, &message),
        BASE_OK);
    ck_assert(peers_run_until(&a.undelivered, 1, PEER_TIMEOUT_MS));
    message.id = 2;
    ck_assert_int_eq(net_internode_send(a.internode, base_slice_str(b.address), b.config.host_id, 1,
                                        false, &message),
                     BASE_OK);
    ck_assert(peers_run_until(&a.replies, 1, PEER_TIMEOUT_MS));
    ck_assert_uint_eq(b.requests, 1);
}

TEST(empty_cluster_name_is_accepted)
{
    peer_close(&a);
    a.config.cluster_name = "";
    peer_open(&a);
    ck_assert_int_eq(peer_send(&a, b.address, 1, 0, 1, 10, 0), BASE_OK); /* no timeout either */
    ck_assert(peers_run_until(&a.replies, 1, PEER_TIMEOUT_MS));
    ck_assert_uint_gt(b.last_timeout_ms, 5000);
    peer_close(&b);
    b.config.cluster_name = "\x1b[2J";
    peer_open(&b);
    ck_assert_int_eq(peer_send(&b, a.address, 1, 0, 1, 10, PEER_TIMEOUT_MS), BASE_OK);
    ck_assert(peers_run_until(&b.undelivered, 1, PEER_TIMEOUT_MS));
    ck_assert_ptr_nonnull(strstr(a.logged, "belongs to cluster \"?[2J\""));
    ck_assert_ptr_null(strchr(b.logged, 0x1b));
}

TEST(overloaded_queue)
{
    peer_close(&a);
    a.config.queue_bytes_max = 10000;
    peer_open(&a);
    int rc = BASE_OK;
    uint64_t sent = 0;
    while (rc == BASE_OK && sent < 1000)
        rc = peer_send(&a, b.address, 1, 0, ++sent, 500, PEER_TIMEOUT_MS);
    ck_assert_int_eq(rc, BASE_E_OVERLOADED);
    ck_assert_uint_lt(sent, 21);
    ck_assert(peers_run_until(&a.replies, sent - 1, PEER_TIMEOUT_MS));
    ck_assert_int_eq(peer_send(&a, b.address, 1, 0, sent, 500, PEER_TIMEOUT_MS), BASE_OK);
    ck_assert(peers_run_until(&a.replies, sent, PEER_TIMEOUT_MS));
}

TEST(overloaded_receiver)
{
    peer_close(&b);
    b.config.inbound_bytes_max = 1500; /* less than one request */
    peer_open(&b);
    b.mode = PEER_HOLD;
    ck_assert_int_eq(peer_send(&a, b.address, 1, 0, 1, 2000, PEER_TIMEOUT_MS), BASE_OK);
    ck_assert(peers_run_until(&b.requests, 1, PEER_TIMEOUT_MS));
    ck_assert_int_eq(peer_send(&a, b.address, 1, 0, 2, 2000, PEER_TIMEOUT_MS), BASE_OK);
    ck_assert(peers_run_until(&a.undelivered, 1, PEER_TIMEOUT_MS));
    ck_assert_uint_eq(a.last_undelivered, 2);
    ck_assert_uint_eq(stats_of(&b).overloaded, 1);
    peer_answer_held(&b);
    ck_assert(peers_run_until(&a.replies, 1, PEER_TIMEOUT_MS));
}

TEST(leaving_node_rejects_new_requests)
{
    b.mode = PEER_HOLD;
    ck_assert_int_eq(peer_send(&a, b.address, 1, 0, 1, 2000, PEER_TIMEOUT_MS), BASE_OK);
    ck_assert(peers_run_until(&b.requests, 1, PEER_TIMEOUT_MS));
    net_internode_reject_inbound(b.internode);
    for (uint64_t id = 2; id < 5; id++) {
        ck_assert_int_eq(peer_send(&a, b.address, 1, 0, id, 2000, PEER_TIMEOUT_MS), BASE_OK);
        ck_assert(peers_run_until(&a.undelivered, id - 1, PEER_TIMEOUT_MS));
        ck_assert_uint_eq(a.last_undelivered, id);
        ck_assert(net_http_server_drain(b.server)); /* later requests cannot connect */
    }
    peer_answer_held(&b);
    ck_assert(peers_run_until(&a.replies, 1, PEER_TIMEOUT_MS));
    while (net_http_server_drain(b.server))
        peers_run_for(1);
    ck_assert_uint_eq(a.unanswered + b.requests, 1);
}

TEST(compressed)
{
    struct base_message message = {
        .id = 3, .sender = a.config.host_id, .timeout_ms = PEER_TIMEOUT_MS};
    static uint8_t body[100000];
    for (size_t i = 0; i < sizeof body; i++)
        body[i] = peer_byte(3, i);
    message.body = base_slice(body, sizeof body);
    ck_assert_int_eq(net_internode_send(a.internode, base_slice_str(b.address), b.config.host_id, 2,
                                        true, &message),
                     BASE_OK);
    ck_assert(peers_run_until(&a.replies, 1, PEER_TIMEOUT_MS));
    ck_assert_uint_eq(a.bad + b.bad, 0);
    ck_assert_uint_eq(a.reply_bytes, sizeof body);
    ck_assert_uint_lt(stats_of(&a).bytes_sent, sizeof body / 10);
    ck_assert_uint_lt(stats_of(&b).bytes_sent, sizeof body / 10);
}

/* Sends two requests that b holds, and delivers the reply to the first within `ms`. Returns false,
 * with no request held, if this machine was too slow. */
static bool one_of_two_answered(uint32_t ms)
{
    uint64_t requests = b.requests, replies = a.replies;
    ck_assert_int_eq(peer_send(&a, b.address, 1, 0, 1, 100, ms), BASE_OK);
    ck_assert_int_eq(peer_send(&a, b.address, 1, 0, 2, 100, ms), BASE_OK);
    peers_run_until(&b.requests, requests + 2, ms);
    if (b.requests == requests + 2) {
        struct net_inbound *other = b.held[1];
        b.held_count = 1;
        peer_answer_held(&b);
        b.held[b.held_count++] = other;
        if (peers_run_until(&a.replies, replies + 1, ms))
            return true;
    }
    peer_drop_held(&b);
    peers_run_for(ms);
    return false;
}

TEST(sender_disconnects_before_last_reply)
{
    uint32_t ms = 300;
    b.mode = PEER_HOLD;
    while (!one_of_two_answered(ms))
        ms *= 2;
    struct net_inbound *other = b.held[0];
    b.held_count = 0;
    uint64_t replies = a.replies;
    peers_run_for(ms + 200); /* the POST times out and the sender disconnects */
    b.held[b.held_count++] = other;
    peer_answer_held(&b);
    while (stats_of(&b).inbound_bytes)
        peers_run_for(5);
    peers_run_for(50);
    ck_assert_uint_eq(a.replies, replies);
    ck_assert_uint_eq(a.undelivered, 0);
}

/* Returns true if running the loop for `ms` uses under 30 ms of CPU time. In 500 ms, a sleeping
 * loop uses far less than that and a spinning loop far more. */
static bool sleeps_for(unsigned ms)
{
    clock_t before = clock();
    peers_run_for(ms);
    return (double)(clock() - before) / CLOCKS_PER_SEC < 0.03;
}

TEST(idle_loop_uses_no_cpu)
{
    ck_assert(sleeps_for(500));
    b.mode = PEER_HOLD;
    ck_assert_int_eq(peer_send(&a, b.address, 1, 0, 1, 100, PEER_TIMEOUT_MS), BASE_OK);
    ck_assert_int_eq(peer_send(&a, b.address, 1, 0, 2, 100, PEER_TIMEOUT_MS), BASE_OK);
    ck_assert(peers_run_until(&b.requests, 2, PEER_TIMEOUT_MS));
    ck_assert(sleeps_for(500)); /* two replies pending */
    b.held_count--;
    struct net_inbound *other = b.held[1];
    peer_answer_held(&b);
    ck_assert(peers_run_until(&a.replies, 1, PEER_TIMEOUT_MS));
    ck_assert(sleeps_for(500)); /* one reply pending */
    b.held[b.held_count++] = other;
    peer_answer_held(&b);
    ck_assert(peers_run_until(&a.replies, 2, PEER_TIMEOUT_MS));
    ck_assert(sleeps_for(500)); /* idle keep-alive connections */
}

TEST(kept_connections_that_were_closed)
{
    peer_close(&b);
    b.http.idle_timeout_s = 1;
    peer_open(&b);
    for (uint64_t id = 1; id <= 3; id++) {
        ck_assert_int_eq(peer_send(&a, b.address, 1, 0, id, 100, PEER_TIMEOUT_MS), BASE_OK);
        ck_assert(peers_run_until(&a.replies, id, PEER_TIMEOUT_MS));
        /* The later waits end at about the time when the server closes the idle connection. */
        peers_run_for(id == 1 ? 2500 : 900 + 50 * (unsigned)id);
    }
    ck_assert_uint_eq(a.undelivered, 0);
    ck_assert_uint_eq(b.requests, 3);
}

/* Idle peers are evicted, and recently used peers are retained. */
TEST(many_peers)
{
    char address[40];
    for (unsigned i = 0; i < 200; i++) {
        snprintf(address, sizeof address, "127.0.1.%u:1", i + 1);
        ck_assert_int_eq(peer_send(&a, address, (int)(i % 3), 0, i + 1, 10, PEER_TIMEOUT_MS),
                         BASE_OK);
    }
    ck_assert_int_eq(peer_send(&a, b.address, 1, 0, 1000, 10, PEER_TIMEOUT_MS), BASE_OK);
    ck_assert(peers_run_until(&a.undelivered, 200, PEER_TIMEOUT_MS));
    ck_assert(peers_run_until(&a.replies, 1, PEER_TIMEOUT_MS));
    ck_assert_uint_eq(a.internode->peers_by_address.count, 201);
    neti_peers_evict_idle(a.internode, neti_now(a.internode));
    ck_assert_uint_eq(a.internode->peers_by_address.count, 201);
    for (struct neti_peer *peer = a.internode->peers; peer; peer = peer->next)
        if (peer->port == 1)
            peer->used_ns -= NETI_PEER_IDLE_NS;
    neti_peers_evict_idle(a.internode, neti_now(a.internode));
    ck_assert_uint_eq(a.internode->peers_by_address.count, 1);
    ck_assert_int_eq(peer_send(&a, b.address, 1, 0, 1001, 10, PEER_TIMEOUT_MS), BASE_OK);
    ck_assert_int_eq(peer_send(&a, "127.0.1.1:1", 1, 0, 1002, 10, PEER_TIMEOUT_MS), BASE_OK);
    ck_assert(peers_run_until(&a.replies, 2, PEER_TIMEOUT_MS));
    ck_assert(peers_run_until(&a.undelivered, 201, PEER_TIMEOUT_MS));
    ck_assert_uint_eq(stats_of(&a).hellos, 202);
}

/* Resends every undelivered request. This must not stall the loop or other peers. */
static void send_again(void *ctx, uint64_t id)
{
    struct peer_node *node = ctx;
    node->undelivered++;
    ck_assert_int_eq(peer_send(node, "127.0.0.1:1", 1, 0, id, 10, PEER_TIMEOUT_MS), BASE_OK);
    ck_assert_int_eq(peer_send(node, b.address, 1, 0, id, 10, PEER_TIMEOUT_MS), BASE_OK);
}

TEST(undelivered_is_sent_again)
{
    peer_close(&a);
    a.config.on_undelivered = send_again;
    peer_open(&a);
    ck_assert_int_eq(peer_send(&a, "127.0.0.1:1", 1, 0, 1, 10, PEER_TIMEOUT_MS), BASE_OK);
    ck_assert(peers_run_until(&a.replies, 50, PEER_TIMEOUT_MS));
    ck_assert_uint_eq(a.bad, 0);
}

TEST(rejection_log_is_rate_limited)
{
    snprintf(a.secret, sizeof a.secret, "another secret, that is not theirs");
    for (uint64_t id = 1; id <= 20; id++) {
        ck_assert_int_eq(peer_send(&a, b.address, 1, 0, id, 10, PEER_TIMEOUT_MS), BASE_OK);
        ck_assert(peers_run_until(&a.undelivered, id, PEER_TIMEOUT_MS));
    }
    unsigned lines = 0;
    for (const char *at = b.logged; (at = strchr(at, '\n')); at++)
        lines++;
    ck_assert_uint_ge(lines, 1);
    ck_assert_uint_le(lines, 2);
    ck_assert_uint_eq(b.internode->suppressed_warnings + lines, 20);
}
