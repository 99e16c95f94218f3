/* A message between nodes, decoded: what net/ carries as a frame and replication/ acts upon. The
 * verb's meaning and the body's form are replication's (replication/core/verbs.h); net/ looks at
 * neither.
 *
 * Slices borrow: a received message's body lives as long as who handed it out says. */
#ifndef BASE_MESSAGE_H
#define BASE_MESSAGE_H

#include "base/bytes.h"

struct base_shared;

/* What nodes say to each other and agree upon (bodies of messages, entries of the metadata log,
 * features) goes by one number, which goes up with a release that adds to it. A program speaks all
 * from the least to the greatest; replication/core/features.c says what came with which. */
struct base_versions {
    uint8_t least, greatest;
};
#define BASE_VERSION_LEAST 1
#define BASE_VERSION_GREATEST 3
#define BASE_VERSIONS ((struct base_versions){BASE_VERSION_LEAST, BASE_VERSION_GREATEST})

enum base_message_flag {
    BASE_MESSAGE_REPLY = 0x01, /* answers the request of the same id */
    BASE_MESSAGE_FAILED =
        0x02, /* a reply whose body is an error: code u8, detail bytes, text bytes */
    BASE_MESSAGE_ONE_WAY = 0x04, /* a request that nobody answers */
};

struct base_message {
    uint8_t verb;
    uint8_t flags;
    /* of a request, unique for its sender's generation; a reply carries its request's */
    uint64_t id;
    struct base_uuid sender; /* host id; of a guest coordinator: one drawn for its life */
    uint32_t generation;     /* of the sender: counts its starts */
    uint64_t epoch;          /* the sender's: the last entry of the metadata log it has applied */
    /* The hash of that entry (ring_entry_hash), which identifies the sender's log; 0: not known. */
    uint32_t entry_hash;
    /* left when it was sent; 0 in a reply. Past it nobody waits any more */
    uint32_t timeout_ms;
    uint64_t trace_id; /* 0: not traced */
    /* A reply may tell the time, by the wall clock of who answers, µs since 1970: when the request
     * came, and when this was sent. 0: it does not. */
    int64_t heard_us, sent_us;
    /* Not 0: the message holds an item of this number that must be understood and is not: it is
     * refused. */
    uint8_t unknown;
    struct base_slice body;
    /* of one to be sent: what body lies in, for who must keep it. NULL: it is copied */
    struct base_shared *shared;
};

#endif
