/* Decoded internode message. net/ transports it as a frame and replication/ handles it. Verbs and
 * body formats are defined in replication/core/verbs.h and are opaque to net/.
 *
 * Slices are borrowed. The code that delivers a message defines the lifetime of its body. */
#ifndef BASE_MESSAGE_H
#define BASE_MESSAGE_H

#include "base/bytes.h"

struct base_shared;

/* A range of supported protocol versions. One version number covers message bodies, metadata log
 * entries and features, and a release that adds to them increments it. A build supports every
 * version from `least` to `greatest`. replication/core/features.c lists what each introduced. */
struct base_versions {
    uint8_t least, greatest;
};
#define BASE_VERSION_LEAST 8
#define BASE_VERSION_GREATEST 11
/* The latest version that changed a file format. Later ones changed only messages. A member's
 * directory records this version, so that it can be downgraded during a rolling upgrade. */
#define BASE_VERSION_OF_FORMATS 7
/* The remedy in errors about a version below BASE_VERSION_LEAST, which is that of release 0.7.0. */
#define BASE_UPGRADE_REMEDY "stop all members of the cluster, and then start them with this release"
#define BASE_VERSIONS ((struct base_versions){BASE_VERSION_LEAST, BASE_VERSION_GREATEST})

enum base_message_flag {
    BASE_MESSAGE_REPLY = 0x01,   /* the response to the request with the same id */
    BASE_MESSAGE_FAILED = 0x02,  /* error reply; body: code u8, detail bytes, text bytes */
    BASE_MESSAGE_ONE_WAY = 0x04, /* a request that gets no response */
};

struct base_message {
    uint8_t verb;
    uint8_t flags; /* enum base_message_flag */
    /* Request id, unique within the sender's generation. A reply carries the id of its request. */
    uint64_t id;
    /* host id; for a coordinator-only node, a random id that lasts for its lifetime */
    struct base_uuid sender;
    uint32_t generation; /* number of times that the sender has started */
    uint64_t epoch;      /* the last metadata log entry that the sender has applied */
    /* The hash of that entry (ring_history_get_hash), which identifies the sender's log; 0: not
     * known. */
    uint32_t entry_hash;
    /* Time remaining at sending, after which the sender stops waiting. 0 in a reply. */
    uint32_t timeout_ms;
    uint64_t trace_id; /* 0: not traced */
    /* Optional in a reply: when the request was received and when the reply was sent, by the
     * responder's wall clock, in microseconds since 1970. 0 if absent. */
    int64_t received_us, sent_us;
    /* If nonzero, the number of a mandatory item that this node does not understand. Such a message
     * is rejected. */
    uint8_t unknown;
    /* Optional in a reply to READ: the tombstones that the replica read but left out of the
     * page. */
    uint32_t skipped_tombstones;
    /* Optional in a reply to READ: a repair may have written a part of a Paxos value meanwhile. */
    bool overlaps_repair;
    struct base_slice body;
    /* For an incoming reply, the heap buffer that contains `body` and no other message, or NULL.
     * The receiver may take the body with base_buf_hand_over() while the reply is being
     * delivered. */
    struct base_buf *buffer;
    /* For an outgoing message, the shared bytes that contain `body`, so that they can be retained.
     * If NULL, the body is copied instead. */
    struct base_shared *shared;
    /* The reply to this outgoing request may be held back, which must delay no other message. */
    bool is_held;
};

#endif
