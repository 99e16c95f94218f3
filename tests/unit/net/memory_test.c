/* Fails each allocation of an internode round trip in turn. Nothing may crash, leak or stall. Each
 * message must be answered, reported as undelivered or left to time out, and the next one must be
 * served. Otherwise a single allocation failure could cut a node off from the cluster until it
 * restarts. */
#include "net/internode/internode_private.h"
#include "tests/lib/alloc_fault.h"
#include "tests/lib/ck.h"
#include "tests/unit/net/internode/peers.h"

static struct peer_node a, b;

static void open_nodes(void)
{
    static const char secret[] = "a secret of the cluster, 32 bytes";
    peers_start();
    peer_prepare(&a, 1, secret);
    peer_prepare(&b, 2, secret);
    b.config.accepts_duplex = true;
    peer_open(&a);
    peer_open(&b);
}

static void close_nodes(void)
{
    peer_close(&a);
    peer_close(&b);
    peers_stop();
}

/* `warm` is the number of round trips before the failure. */
static void sweep(unsigned warm, uint64_t times)
{
    bool hit = true, complete = false;
    uint64_t k = 0, odd = 0;
    unsigned ms = 15; /* time for a round trip; doubled if this machine is too slow */
    while (hit || !complete) {
        open_nodes();
        for (unsigned i = 1; i <= warm; i++) {
            ck_assert_int_eq(peer_send(&a, b.address, 1, 0, 1, 100, PEER_TIMEOUT_MS), BASE_OK);
            ck_assert(peers_run_until(&a.replies, i, PEER_TIMEOUT_MS));
        }
        b.mode = PEER_HOLD;
        alloc_fault_set(k, times);
        for (uint64_t id = 10; id < 13; id++) {
            int rc = peer_send(&a, b.address, id == 12 ? 2 : 1, 0, id, 700, 4 * ms);
            odd += rc != BASE_OK && rc != BASE_E_NOMEM;
        }
        peers_run_for(ms);
        size_t held = b.held_count;
        if (held > 1) { /* reply to one first, then to the rest and any new arrivals */
            struct net_inbound *others[3];
            memcpy(others, b.held + 1, (held - 1) * sizeof others[0]);
            b.held_count = 1;
            peer_answer_held(&b);
            peers_run_for(2);
            for (size_t i = 1; i < held; i++)
                b.held[b.held_count++] = others[i - 1];
        }
        peer_answer_held(&b);
        b.mode = PEER_ECHO;
        peers_run_for(ms);
        hit = alloc_fault_clear();
        ck_assert_uint_eq(odd, 0);
        uint64_t replies = a.replies;
        ck_assert_uint_le(replies - warm + a.undelivered, 3);
        complete = replies - warm == 3;
        ck_assert_msg(hit || complete || ms < PEER_TIMEOUT_MS, "no allocation fails, no answer");
        k += hit;
        ms *= hit || complete ? 1 : 2;
        ck_assert_int_eq(peer_send(&a, b.address, 1, 0, 50, 100, PEER_TIMEOUT_MS), BASE_OK);
        while (a.last_reply != 50)
            ck_assert_msg(peers_run_until(&a.replies, a.replies + 1, PEER_TIMEOUT_MS),
                          "allocation %lu of %u: the next is not served", (unsigned long)k, warm);
        peers_run_for(4 * ms + 10);
        while (a.internode->stats.queued_bytes || b.internode->stats.inbound_bytes)
            peers_run_for(5);
        ck_assert_uint_eq(a.bad + b.bad, 0);
        close_nodes();
    }
    ck_assert_uint_gt(k, warm ? 4 : 15);
}

TEST_GROUP(.timeout_s = 120);

TEST(allocation_fails_in_first_round_trip)
{
    sweep(0, 1);
}

TEST(allocation_fails_in_later_round_trip)
{
    sweep(1, 1);
}

/* The failure hits the opening of a duplex exchange (0), or its use (1). */
TEST_LOOP(allocation_fails_in_duplex_exchange, 0, 2)
{
    sweep(_i ? 2 * NETI_DUPLEX_AFTER_POSTS : NETI_DUPLEX_AFTER_POSTS - 1, 1);
}

TEST(consecutive_allocations_fail)
{
    sweep(0, 3);
}
