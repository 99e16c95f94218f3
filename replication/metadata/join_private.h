/* Cluster discovery and bootstrap: declarations shared by join.c (the membership state machine),
 * discovery.c (finding or forming the cluster through the seeds) and membership_monitor.c (removal
 * of dead joining nodes, voter placement). See README.md, "Forming and joining". */
#ifndef REPLICATION_METADATA_JOIN_PRIVATE_H
#define REPLICATION_METADATA_JOIN_PRIVATE_H

#include "replication/metadata/metadata_private.h"

#define REPLI_SEEDS_MAX 64
#define REPLI_CATCH_UP_CALLS_MAX 8

enum repli_join_phase {
    REPLI_JOIN_DISCOVERING, /* in no cluster; querying the seeds */
    REPLI_JOIN_FORMING,     /* the first log entry (FORM) is being committed */
    REPLI_JOIN_FETCHING,    /* a cluster was found; its members are not known yet */
    REPLI_JOIN_PROPOSING,   /* not among the known members; proposing JOIN or REPLACE */
    REPLI_JOIN_COPYING,     /* JOINING: streaming in rows (replication/streaming/) */
    /* A restarted member that does not serve yet. It checks that no other process uses its host ID
     * at its old address, catches up on the log, or waits for a divergence to be resolved. */
    REPLI_JOIN_CHECKING,
    REPLI_JOIN_MEMBER,  /* a NORMAL member that serves requests */
    REPLI_JOIN_LEAVING, /* streaming rows out to other members */
    REPLI_JOIN_LEFT,    /* decommissioned and no longer in the ring; final */
    REPLI_JOIN_REFUSED, /* this node must not serve; final */
};

/* A node's description of itself: the body of a META_SEED request or response. */
struct repli_seed_card {
    struct base_uuid cluster_id; /* zero if the node is in no cluster */
    struct base_slice cluster_name, address;
    bool may_form; /* in no cluster, and first in its own seed list */
};
/* Appends the encoding of `card` to `out`. */
BASE_MUST int repli_seed_card_put(struct base_buf *out, const struct repli_seed_card *card);
/* Decodes a card, whose slices point into `body`. Returns false if `body` is malformed. */
BASE_MUST bool repli_seed_card_get(struct base_slice body, struct repli_seed_card *card);

/* Return the number of seeds and the address of one. The list holds the configured seeds (at most
 * REPLI_SEEDS_MAX), followed by the resolved addresses of their host names. */
size_t repli_seed_count(const struct repl *repl);
struct base_slice repli_seed_address(const struct repl *repl, size_t index);
/* Sends META_SEED to whichever node listens at `address`. Returns NOMEM if the call was not
 * started. */
BASE_MUST int repli_seed_query(struct repl *repl, struct repli_call *call,
                               struct base_slice address, uint64_t timeout_ns);
/* Does the same for a peer whose host ID may be known. */
int repli_seed_query_peer(struct repl *repl, struct repli_call *call, struct repli_peer peer,
                          uint64_t timeout_ns);

/* What is known about a seed: it has not responded (SILENT), is in no cluster (EMPTY), is this node
 * (SELF), or rejects this node's credentials (REJECTS). */
enum repli_seed_state { REPLI_SEED_SILENT, REPLI_SEED_EMPTY, REPLI_SEED_SELF, REPLI_SEED_REJECTS };
/* The request to one seed, and what its responses have shown. */
struct repli_seed {
    struct repli_call call;
    enum repli_seed_state state;
    uint64_t responded_ns; /* time of its last response */
};
/* The state of cluster discovery. */
struct repli_discovery {
    /* indexed like repli_seed_address(); the last slot is for `founder_address` */
    struct repli_seed seeds[REPLI_SEEDS_MAX + REPL_RESOLVED_SEEDS_MAX + 1];
    size_t count;             /* number of configured seeds */
    struct repli_timer timer; /* starts the next round of META_SEED requests */
    uint64_t began_ns;
    unsigned rounds; /* rounds of requests so far, for the backoff */
    /* A first seed is a node that is first in its own seed list, and may therefore form the
     * cluster. If another first seed has a smaller host ID, this node yields to it: it forms no
     * cluster before this time. */
    uint64_t yield_until_ns;                        /* UINT64_MAX while that node intends to form */
    char founder_address[RING_ADDRESS_LEN_MAX + 1]; /* address of that node, or empty */
    /* The address of a member of a rival, that is, of another cluster with the same name, and when
     * that observation expires (0: none seen). */
    char rival_address[RING_ADDRESS_LEN_MAX + 1];
    uint64_t rival_until_ns;
    struct repli_peer peer;                         /* the node through which a cluster was found */
    uint8_t peer_address[RING_ADDRESS_LEN_MAX + 1]; /* storage for the address in `peer` */
    uint64_t peer_epoch; /* the epoch of `peer` when the cluster was found */
    bool following;      /* the ID of that cluster is being made durable */
};
/* The state of this node's membership state machine. */
struct repli_join {
    struct repli_call seed_poll_call; /* polls a seed for its epoch during the reachability check */
    size_t unconfirmed_attempts;      /* consecutive steps that waited for the reachability check */
    enum repli_join_phase phase;
    char text[600]; /* status text for repl_stage_text() */
    struct repli_discovery discovery;
    struct repli_timer timer;                /* runs the next step */
    struct repli_topology_proposal topology; /* the topology change that this node is proposing */
    bool is_for_other_member; /* that change concerns another member, such as a dead joining node */
    int64_t *tokens;          /* buffer for the `num_tokens` tokens to propose */
    unsigned joins;           /* number of join attempts started */
    /* in COPYING: this is the node's first join, not a renewed streaming of an existing member's
     * rows */
    bool is_bootstrapping;
    /* When this node began to wait for the member that it replaces to be marked down, or 0. */
    uint64_t replace_since_ns;
    struct repli_call check_call;      /* probes the previous address */
    struct repli_call epoch_poll_call; /* polls a member for its epoch while the join is blocked */
    /* Requests for the other members' epochs, sent after a restart and before serving. */
    struct repli_call catch_up_calls[REPLI_CATCH_UP_CALLS_MAX];
    uint64_t catch_up_until_ns; /* deadline of that catch-up; 0 before it starts */
    bool has_caught_up;         /* the catch-up has ended, possibly at its deadline */
    /* the recorded address at which no other process has this node's host ID, or empty */
    char verified_address[RING_ADDRESS_LEN_MAX + 1];
    char checking_address[RING_ADDRESS_LEN_MAX + 1]; /* destination of `check_call` */
    unsigned checks;                                 /* failed attempts of `check_call` */
    /* One META_SEED request per seed. A cluster's only member sends them to find out whether
     * another process has its host ID, which would mean that its data directory is a copy. */
    struct repli_call seed_calls[REPLI_SEEDS_MAX];
    bool seeds_queried; /* `seed_calls` have been sent */
    /* State of membership_monitor.c. */
    struct repli_timer monitor_timer;
    struct base_uuid dead_joining_id; /* the first dead joining node, or zero */
    uint64_t dead_since_ns;           /* when that node was first seen dead */
};
/* Cluster discovery (discovery.c). */
void repli_discovery_open(struct repl *repl);
/* Starts querying the seeds. May form the cluster before it returns. */
void repli_discovery_begin(struct repl *repl);
/* Cancels the timer and the pending requests of discovery. */
void repli_discovery_stop(struct repl *repl);
/* Handles META_SEED by replying with this node's card. */
void repli_seed_handle(struct repl *repl, struct repl_inbound *in);
/* Returns this node's card. Its slices are borrowed from `repl`. */
struct repli_seed_card repli_seed_card_get_own(const struct repl *repl);
/* Handles a message from a member of a cluster that this node is not in. That member is searching
 * for its own peers. If this node is still in no cluster, and would either form one or is to
 * replace a member, it starts to join the sender's cluster. If this node may already have formed a
 * cluster of the same name, it records the sender's as a rival. */
void repli_discovery_on_foreign_contact(struct repl *repl, const struct base_message *message,
                                        const struct repli_seed_card *card);
/* Records a rival if `card` describes another cluster with the same name as this node's. */
void repli_discovery_note_rival(struct repl *repl, const struct repli_seed_card *card);
/* Reports the degraded state `second_cluster` if a rival has been recorded recently. */
void repli_discovery_report_degraded(const struct repl *repl, struct base_degraded *report);
/* Returns an error with the cause and remedy of `second_cluster` while that state holds. */
BASE_MUST int repli_discovery_check_no_rival(const struct repl *repl, struct base_err *err);
/* Refuses this node, and returns true, if the reply came from another address with this host ID. */
bool repli_join_refuse_if_copy(struct repl *repl, int rc, const struct base_message *reply);
/* If this node would be the first of its data centre, proposes to keep one keyspace out of it and
 * returns true. Another step follows the proposal. Also returns true after refusing the node,
 * and false if it may join. */
bool repli_join_confine_keyspace(struct repl *repl);
/* Like repli_topology_propose(), but alters a keyspace. `keyspace` is borrowed during the call. */
void repli_topology_alter_keyspace(struct repl *repl, struct repli_topology_proposal *topology,
                                   const struct model_keyspace *keyspace);
/* Returns true if this node is a member and is not suspected of being a copy of a running one. */
bool repli_join_owns_host_id(const struct repl *repl);
/* Arms or disarms the timer of membership_monitor.c. Call when the ring has changed. */
void repli_join_schedule_monitor(struct repl *repl);
/* Proposes a topology change for the state machine in join.c. No other may be pending. */
void repli_join_propose(struct repl *repl, const struct ring_change *what);
/* Ends discovery and proposes FORM, the first entry of a new cluster. */
void repli_join_form_cluster(struct repl *repl);
/* Sets the phase and the status text. If the phase changes, logs the text and calls the `changed`
 * port. Neither the old nor the new phase may be REFUSED. */
void repli_join_set_phase(struct repl *repl, enum repli_join_phase phase, const char *fmt, ...)
    BASE_PRINTF(3, 4);
/* Schedules a step of the state machine in at most `after_ns`. Never runs it synchronously. */
void repli_join_step_after(struct repl *repl, uint64_t after_ns);

#endif
