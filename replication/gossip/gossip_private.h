/* Gossip state and message encoding, shared by the files of this directory.
 * docs/formats/messages.md specifies the message bodies. */
#ifndef REPLICATION_GOSSIP_GOSSIP_PRIVATE_H
#define REPLICATION_GOSSIP_GOSSIP_PRIVATE_H

#include <sys/queue.h>

#include "replication/core/core.h"
#include "replication/gossip/failure_detector.h"
#include "replication/gossip/gossip.h"
#include "ring/members.h"

/* The state that a member publishes about itself. A higher generation supersedes a lower one, and
 * within a generation a higher version does. */
struct repli_gossip_state {
    uint32_t generation; /* 0 if no state has been received */
    uint32_t version;    /* the heartbeat, incremented in each round */
    /* The value of `version` when the details (the fields from `epoch` on) last changed. They are
     * not sent to a node that already knows this version or a later one. */
    uint32_t detail_version;
    bool shutdown; /* the member has announced its shutdown */
    uint64_t epoch, load_bytes;
    uint64_t degraded; /* mask of degraded states (base/health/degraded.h) */
    struct repl_native native;
    struct repli_gossip_progress progress;
};
/* What this node knows about one member. */
struct repli_gossip_peer {
    struct base_uuid host_id;
    struct repli_gossip_state state;
    uint64_t reported_epoch; /* latest epoch in its messages, which may be ahead of `state` */
    struct repli_phi phi;    /* its failure detector */
    struct repli_clock_sample clock; /* the measurement of its wall clock */
    /* The pending syn (the first message of a gossip exchange) or ECHO, at most one. A reply to
     * either proves that the peer is alive. */
    struct repli_call call;
    bool call_is_echo;
    bool self, seed;
    bool alive; /* it is marked UP */
    /* Until this time the peer is presumed alive, because it has just joined or this node has just
     * started, and it has not had time to respond. */
    uint64_t presumed_alive_until_ns;
    uint32_t alive_generation; /* generation of the reply that marked it alive */
    /* A message could not be delivered. An ECHO in the next round decides whether the peer is
     * down. */
    bool suspect;
    /* After a start, this node waits briefly for every peer to mark it UP
     * (repl_is_seen_by_peers()). This flag ends the wait for this peer. It is set when this node
     * answers a SYN or ECHO from the peer, which marks this node UP on receiving the answer, or
     * when the peer proves unreachable. */
    bool is_startup_wait_over;
    bool by_id;            /* its member list differs, so messages to it name members by host ID */
    bool push_state;       /* send it the local state without waiting for a round */
    bool queued;           /* in the ECHO queue */
    uint8_t echo_attempts; /* number of unanswered ECHOs */
    uint64_t syn_ns;       /* when the last syn was sent */
    uint64_t suspect_ns, down_since_ns;
    TAILQ_ENTRY(repli_gossip_peer) queue_link; /* link in the ECHO queue */
};
struct repli_gossip {
    /* this node has just started, and may not have reached its peers' epoch yet */
    bool is_catching_up;
    /* One entry per member of the ring, including this node, sorted by host ID. */
    struct repli_gossip_peer **peers;
    size_t count;
    /* Hash of their host IDs. Nodes with the same hash refer to members by index. */
    uint64_t list_hash;
    struct repli_gossip_state own;   /* the state that this node publishes */
    uint64_t heartbeat_ns;           /* time of the last heartbeat */
    struct repli_timer round;        /* starts the next gossip round */
    uint64_t round_ns;               /* time of the last round; 0 if none */
    uint64_t no_conviction_until_ns; /* after a local pause, no peer is convicted before this */
    uint64_t started_ns;
    uint64_t startup_end_ns; /* end of the startup period in which peers are presumed alive */
    /* Remaining fast rounds, which contact the members that have not been heard from. */
    unsigned fast_rounds_left;
    size_t echo_count;                     /* ECHOs in flight */
    TAILQ_HEAD(, repli_gossip_peer) queue; /* peers that wait for an ECHO to be sent */
    /* The peer whose ack is being processed, or NULL. The ack proves that it is alive, so it needs
     * no ECHO. */
    const struct repli_gossip_peer *ack_sender;
    struct base_buf body;  /* scratch buffer for outgoing messages */
    uint64_t common_epoch; /* an epoch that all peers are known to have reached */
    /* The membership has changed, but `peers` could not be rebuilt for lack of memory. */
    bool stale;
    int64_t offsets[RING_MEMBERS_MAX + 1]; /* scratch space for the median of the clocks */
};

/* Message encoding (codec.c). */

enum repli_gossip_format {
    REPLI_GOSSIP_BY_INDEX = 0, /* members are identified by index in the list with the given hash */
    REPLI_GOSSIP_BY_ID = 1,    /* members are identified by host ID */
    REPLI_GOSSIP_MISMATCH = 2, /* an empty ack that requests a retry by host ID */
};
enum repli_gossip_flag {
    REPLI_GOSSIP_DETAIL = 0x01, /* epoch and load follow */
    REPLI_GOSSIP_SHUTDOWN = 0x02,
    REPLI_GOSSIP_NATIVE = 0x08,   /* with DETAIL: the native protocol endpoint follows */
    REPLI_GOSSIP_DEGRADED = 0x10, /* with DETAIL: the mask of degraded states follows */
    REPLI_GOSSIP_PROGRESS = 0x20, /* with DETAIL: the repairs and the lags follow */
    REPLI_GOSSIP_WANTED = 0x04,   /* requests any state newer than the given version */
};
/* A decoded entry of a message: a member's state or, if `wanted` is set, a request for a state
 * newer than `state`. `has_detail` is set if the state includes its details. */
struct repli_gossip_entry {
    struct repli_gossip_peer *peer; /* NULL for an unknown member */
    struct repli_gossip_state state;
    bool wanted, has_detail;
};
/* Position in the member list while a message is encoded or decoded. */
struct repli_gossip_cursor {
    enum repli_gossip_format form;
    bool same_list; /* decoding: the sender has the same member list */
    /* An index is encoded as its distance from this one, which is the previous entry's index plus
     * 1. */
    size_t next;
};
/* Empties gossip->body, appends the header (the format and the hash of the member list) and
 * initializes `cursor`. */
BASE_MUST int repli_gossip_put_header(struct repli_gossip *gossip, enum repli_gossip_format form,
                                      struct repli_gossip_cursor *cursor);
/* Decodes the header. Returns false if it is malformed or has an unknown format. Sets *is_decodable
 * if the entries can be decoded: they are by host ID, or by index into the same member list. */
BASE_MUST bool repli_gossip_get_header(const struct repli_gossip *gossip, struct base_reader *in,
                                       struct repli_gossip_cursor *cursor, bool *is_decodable);
/* Appends the state of peers[at] for a recipient that already has `known`. `at` must increase from
 * call to call. */
BASE_MUST int repli_gossip_put_state(struct repli_gossip *gossip, struct base_buf *body,
                                     struct repli_gossip_cursor *cursor, size_t at,
                                     const struct repli_gossip_state *known);
/* Appends a request for a newer state of peers[at]. */
BASE_MUST int repli_gossip_put_request(struct repli_gossip *gossip, struct base_buf *body,
                                       struct repli_gossip_cursor *cursor, size_t at);
/* Decodes a state or a request for one. Returns false if it is malformed. */
BASE_MUST bool repli_gossip_get_entry(struct repli_gossip *gossip, struct base_reader *in,
                                      struct repli_gossip_cursor *cursor,
                                      struct repli_gossip_entry *out);
/* Appends a digest (generation and version) for every member. */
BASE_MUST int repli_gossip_put_digests(struct repli_gossip *gossip, struct base_buf *body,
                                       const struct repli_gossip_cursor *cursor);
/* Decodes one digest and sets *at to the member's index, or to `gossip->count` if it is unknown.
 * Returns false if the digest is malformed. */
BASE_MUST bool repli_gossip_get_digest(const struct repli_gossip *gossip, struct base_reader *in,
                                       struct repli_gossip_cursor *cursor, size_t *at,
                                       struct repli_gossip_state *out);
/* Returns the host's index in `peers`, or `gossip->count` if it is not there. */
size_t repli_gossip_find(const struct repli_gossip *gossip, struct base_uuid host_id);
/* Returns the state of peers[at], which is `own` for this node. */
const struct repli_gossip_state *repli_gossip_state_at(const struct repli_gossip *gossip,
                                                       size_t at);
static inline bool repli_gossip_is_newer(const struct repli_gossip_state *a,
                                         const struct repli_gossip_state *b)
{
    return a->generation != b->generation ? a->generation > b->generation : a->version > b->version;
}

/* Increments the local version after a change of this node's state (info.c). */
void repli_gossip_bump_own_version(struct repl *repl);
/* Copies this node's current degraded states into its gossip state (info.c). */
void repli_gossip_refresh_degraded(struct repl *repl);

/* Peer selection (pick.c). repli_gossip_count() returns the number of peers of a kind. Given that
 * number, repli_gossip_pick_random() returns one of them, or NULL if there is none. A peer that is
 * down is STOPPED if it has announced its shutdown, and otherwise DEAD. */
#define REPLI_SMALL_CLUSTER_MAX 16 /* up to this many members, every node contacts every other */
enum repli_gossip_peer_kind {
    REPLI_GOSSIP_LIVE,
    REPLI_GOSSIP_DEAD,
    REPLI_GOSSIP_STOPPED,
    REPLI_GOSSIP_SEED
};
size_t repli_gossip_count(const struct repli_gossip *gossip, enum repli_gossip_peer_kind kind);
struct repli_gossip_peer *repli_gossip_pick_random(struct repl *repl,
                                                   enum repli_gossip_peer_kind kind, size_t count);
/* Returns a live peer from which no reply is awaited, or NULL. In a large cluster the choice is
 * random. In a small one it is the least recently contacted peer, so that one that refuses
 * connections is detected soon. */
struct repli_gossip_peer *repli_gossip_pick_live(struct repl *repl);
/* Returns whether a call to the peer is pending and recent enough to expect a reply (info.c). */
bool repli_gossip_is_reply_awaited(const struct repl *repl, const struct repli_gossip_peer *peer);

/* Sends this node's state to all live peers at once if the cluster is small (gossip.c). */
void repli_gossip_announce(struct repl *repl);

/* Handles a LIVENESS request (codec.c). */
void repli_liveness_handle(struct repl *repl, struct repl_inbound *in);

#endif
