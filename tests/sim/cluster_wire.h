/* Links with a bandwidth. They follow net/internode/client.c and net/internode/post.c:
 *
 *  1. A node has one queue for each lane of each peer. A full queue refuses further requests, and a
 *     request that expires in it is never sent.
 *  2. A lane has at most eight POSTs in flight. A POST carries one large request or several small
 *     ones, which arrive together with its last byte. It starts after the event that has
 *     queued them.
 *  3. The replies return on the POST's connection, one after another. The POST ends with the last
 *     of them, or at the latest deadline of its requests. Its remaining bytes are then discarded.
 *  4. The connections that have bytes to send share their link equally, as TCP's do. All nodes of
 *     two data centres share one link in each direction.
 *
 * The model has no handshakes, compression, slow start or socket buffers. cluster_net.c adds the
 * latency and the faults once a message has been transmitted. */
#ifndef TESTS_SIM_CLUSTER_WIRE_H
#define TESTS_SIM_CLUSTER_WIRE_H

#include "tests/sim/cluster_world.h"

/* The part of a message that this module uses. The caller zeroes it and sets `message`. */
struct cw_frame {
    struct base_message *message;
    struct cw_frame *next;
    uint64_t deadline_ns;
    size_t unsent_bytes;
    /* The POST that has carried this request. `lane` is NULL if it did not pass through one. */
    struct cw_lane *lane;
    uint64_t post_number;
};

/* Creates w->wires if the options give the links a bandwidth. */
void cw_init(struct cluster_world *w);
/* Frees w->wires. All processes must have ended. */
void cw_fini(struct cluster_world *w);

/* Queues a request, and later passes it to one of the two callbacks below. Returns false if the
 * queue is full, in which case the caller keeps the request. */
bool cw_send(struct cluster_world *w, size_t from, size_t to, enum repl_lane lane,
             struct cw_frame *request);
/* Queues the reply to a request that has passed through a POST. If `reply` is NULL, the request
 * gets none. */
void cw_reply(struct cluster_world *w, const struct cw_frame *request, struct cw_frame *reply);
/* Breaks all connections from and to a node whose process ends. */
void cw_disconnect(struct cluster_node *node);

/* Returns the bytes that all links have transmitted, including those of abandoned messages. */
uint64_t cw_get_sent_bytes(const struct cluster_world *w);

/* cluster_net.c implements these callbacks, which take ownership of the message. */
void cluster_on_transmitted(struct cluster_world *w, struct cw_frame *frame);
void cluster_on_abandoned(struct cluster_world *w, struct cw_frame *frame);

#endif
