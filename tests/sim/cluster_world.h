/* Deterministic simulation of a whole cluster in one thread, from one seed. Each node is a
 * production `struct repl` over an lsm store on a simulated disk and an in-memory catalog. One
 * event queue drives them all (tests/sim/README.md).
 *
 * A node consists of a machine (disk, catalog and clock) and a process (repl, store and executor).
 * A kill or power loss ends the process, and the machine outlives it. Nodes share nothing: messages
 * are copied as bytes.
 *
 * - cluster_world.c: the queue, machines, processes, clocks and pauses
 * - cluster_ports.c: the store and metadata ports
 * - cluster_leader.c: access to the private state of leaders and acceptors
 * - cluster_net.c: message delay, loss and duplication, and links
 * - cluster_wire.c: the queues and connections of links that have a bandwidth
 * - cluster_threads.c: the threads on which port operations may block
 *
 * Errors in the simulator abort. Errors in the code under test call cluster_fail(). */
#ifndef TESTS_SIM_CLUSTER_WORLD_H
#define TESTS_SIM_CLUSTER_WORLD_H

#include <stdio.h>

#include "base/log.h"
#include "base/timestamp/timestamp.h"
#include "lsm/catalog/catalog.h"
#include "lsm/lsm.h"
#include "replication/replication.h"
#include "tests/lib/mem_catalog.h"
#include "tests/lib/sim_executor.h"
#include "tests/lib/sim_fs.h"
#include "tests/lib/sim_random.h"

struct ch_plan;
struct ct_threads;
struct cw_wires;
struct model_change;
struct model_read;
struct model_schema;
struct lsm_store;
struct mem_catalog;
struct repl;
struct ring_state;
struct rng;
struct sim_clock;
struct sim_executor;
struct sim_fs;
struct sim_random;
struct trace;

#define CLUSTER_MS UINT64_C(1000000)
#define CLUSTER_S (1000 * CLUSTER_MS)

struct cluster_world;
struct cluster_node;

/* Events. */

/* A scheduled event. The caller owns the storage and zeroes it before first use. Events with the
 * same time fire in the order they were posted. The events of a paused node are held until it
 * resumes. */
struct cluster_event {
    uint64_t at_ns, seq;
    size_t place; /* heap position, from 1; 0: not in the heap */
    bool held;
    struct cluster_node *node;  /* NULL: belongs to no node */
    struct cluster_event *next; /* in the node's list of held events */
    void (*fire)(struct cluster_world *w, struct cluster_event *event);
};
void cluster_post(struct cluster_world *w, struct cluster_event *event, struct cluster_node *node,
                  uint64_t after_ns,
                  void (*fire)(struct cluster_world *w, struct cluster_event *event));
/* Cancels the event. Has no effect if it is not posted. */
void cluster_cancel(struct cluster_world *w, struct cluster_event *event);
static inline bool cluster_is_posted(const struct cluster_event *event)
{
    return event->place || event->held;
}

/* Options. */

/* Deliberate bugs that the checkers must detect (cluster_canary.sh). */
enum cluster_canary {
    CLUSTER_CANARY_NONE,
    CLUSTER_CANARY_EARLY_ACK,      /* a replica acknowledges a write without applying it */
    CLUSTER_CANARY_NO_PROMISE,     /* Paxos state is lost at a restart */
    CLUSTER_CANARY_NO_REPAIR,      /* read repairs are acknowledged but not applied */
    CLUSTER_CANARY_HINTS_DROPPED,  /* hints are acknowledged but not stored */
    CLUSTER_CANARY_TOMBSTONE,      /* a replica omits tombstones from its responses */
    CLUSTER_CANARY_BATCHLOG,       /* batchlog entries are not stored */
    CLUSTER_CANARY_INDEX,          /* indexes lack some rows */
    CLUSTER_CANARY_SILENCE,        /* broken connections are not reported */
    CLUSTER_CANARY_ONE_PARTITION,  /* a multi-table batch with one key is not logged */
    CLUSTER_CANARY_REPAIRED_EARLY, /* data is marked repaired before it is compared */
    CLUSTER_CANARY_NOT_ACCEPTED,   /* an acceptor loses accepted proposals at a restart */
    CLUSTER_CANARY_PURGE,          /* tombstones are purged before all replicas have them */
    CLUSTER_CANARY_NO_LOCATE,      /* nodes do not announce their new addresses */
    CLUSTER_CANARY_VOID,           /* a member excluded from repair keeps its stale rows */
    CLUSTER_CANARY_RESERVED_TIME,  /* a start continues at once from the durable timestamp limit */
    CLUSTER_CANARY_LOCAL_SERIAL,   /* two data centres change one register at LOCAL_SERIAL */
    CLUSTER_CANARY_COUNTED_TWICE,  /* a counter increment is sent twice */
    CLUSTER_CANARY_VIEW_UPDATE,    /* replicas of a view acknowledge updates without storing them */
    CLUSTER_CANARY_HALF_COMMIT,    /* a transaction writes only one of its two tables */
    CLUSTER_CANARY_TRUNCATE,       /* the store accepts writes from before a TRUNCATE */
    CLUSTER_CANARY_NO_REFETCH,     /* a fence is cleared without the refetched rows */
    CLUSTER_CANARY_OLD_COPY,       /* an old copy of a node is taken for current */
    CLUSTER_CANARY_UNSYNCED,       /* a store reports a sync without performing it */
    CLUSTER_CANARY_UNSYNCED_PAGES, /* the objects of the replicated database are not synced */
    CLUSTER_CANARY_UNCHECKED_GAP,  /* a replica agrees on a gap whatever it finds there */
    CLUSTER_CANARY_UNLISTED_GAP,   /* a replica does not list what it omits from a page */
    /* These concern the leader of the replicated database (cluster_is_leader_canary()). */
    CLUSTER_CANARY_UNRECALLED,      /* a commit does not wait for the leases of readers */
    CLUSTER_CANARY_UNKEPT,          /* acceptors make promises during the lease of a leader */
    CLUSTER_CANARY_LEASE_FORGOTTEN, /* a restarted acceptor does not wait for unknown leases */
    CLUSTER_CANARY_SHORTENED,       /* acceptors keep a long lease only for the usual time */
    CLUSTER_CANARY_SLOW_CLOCK,      /* the lease clocks of clients run at half speed */
    CLUSTER_CANARY_CLIENT_SLEEP,    /* the lease clock of a client stops during a suspension */
    CLUSTER_CANARY_SLOW_LEADER,     /* the uptime of nodes runs at an eighth of the speed */
    CLUSTER_CANARY_TRUSTED_CLOCK,   /* so does that, and clients without leases trust it */
    CLUSTER_CANARY_UNREPEATED,      /* a CHAIN omits the rows that are not yet durable */
    CLUSTER_CANARY_OUTBID,          /* a standing ballot stays in use after a higher promise */
    /* These three concern pending ranges and must stay last. */
    CLUSTER_CANARY_OLD_EPOCH,  /* writes planned for the previous replicas are accepted */
    CLUSTER_CANARY_PENDING,    /* a streaming node acknowledges but drops writes */
    CLUSTER_CANARY_READ_EARLY, /* streaming completes without any rows */
    CLUSTER_CANARY_COUNT,
};
extern const char *const cluster_canary_names[CLUSTER_CANARY_COUNT];
static inline bool cluster_is_leader_canary(enum cluster_canary canary)
{
    return canary >= CLUSTER_CANARY_UNRECALLED && canary <= CLUSTER_CANARY_OUTBID;
}

struct cluster_options {
    uint64_t seed;
    unsigned nodes, coordinator_only_count, dcs, racks, seeds; /* node i is in dc 1 + i % dcs */
    unsigned late; /* the last `late` nodes are not members initially */
    /* If false, nodes store no rows. This allows thousands of nodes that run only gossip and the
     * metadata log. */
    bool stores;
    /* Nodes believe that rows are large and are sometimes congested, so reads wait for memory. */
    bool lacks_read_memory;
    bool upgrades;         /* each restart raises the node's version, up to the next release's */
    unsigned done_percent; /* percentage of port calls that complete synchronously */
    /* messages */
    uint64_t delay_min_ns, delay_max_ns;
    uint64_t dc_delay_ns; /* additional delay between two data centres */
    /* The bandwidth in each direction between two nodes of a data centre, and between two data
     * centres (cluster_wire.h). Both are 0 if messages never wait for each other. */
    uint64_t link_bytes_s, dc_link_bytes_s;
    unsigned loss_permille, repeat_permille, late_permille;
    unsigned write_loss_permille; /* additional loss of the writes that are sent to replicas */
    uint8_t lost_verb;            /* all messages with this verb are lost; 0: none */
    uint64_t late_max_ns;
    /* Percentage of requests whose sender is notified when a dead process does not receive them or
     * does not respond. */
    unsigned refused_percent;
    /* disk */
    uint64_t disk_max_ns; /* maximum duration of a store operation; most are far shorter */
    uint64_t job_max_ns;  /* maximum pause between the steps of background jobs; likewise */
    /* An operation that waits for a background job blocks its thread (cluster_threads.h). Otherwise
     * the node's clock jumps to the end of the wait, and nothing else is delayed. */
    bool has_threads;
    /* The tables' `caching`. If they use the row cache, the caches are also emptied now and
     * then. */
    struct lsm_table_caching caching;
    bool varies_compaction;    /* tables get random strategies and a flush period */
    bool captures_changes;     /* the stores have change logs */
    uint64_t changes_size_max; /* the capacity of a node's change logs */
    bool changes_block_writes; /* full change logs refuse writes instead of discarding changes */
    struct lsm_options lsm;    /* the simulator sets the ports */
    /* clocks */
    uint64_t skew_max_us; /* maximum wall clock offset in either direction */
    unsigned drift_ppm;
    unsigned rate_ppm;         /* the monotonic clocks alone are this much fast or slow, in turn */
    bool suspends;             /* the monotonic clock of a paused node stops, but not its uptime */
    bool has_slow_uptime;      /* the uptime of nodes is so slow that leases are unsafe */
    bool has_exact_timers;     /* no alarm is late */
    bool exact_clocks;         /* timestamps come from the time of the world */
    struct repl_config config; /* timeouts and limits; the simulator sets the identity */
    enum cluster_canary canary;
    /* Deliberate bug: a node keeps its counter id after a crash. */
    bool keeps_counter_host;
    /* If nonzero, messages and writes that contain these 8 bytes (big-endian) are logged to
     * stderr. */
    uint64_t needle;
};
/* Sets the defaults: three nodes, a reliable network, no faults and small stores. */
void cluster_options_init(struct cluster_options *o);

/* Nodes. */

enum cluster_node_state { CLUSTER_NODE_DOWN, CLUSTER_NODE_UP, CLUSTER_NODE_DYING };

struct cluster_message;
struct cluster_op;

struct cluster_node {
    struct cluster_world *world;
    size_t index;
    bool coordinator_only;
    bool outside; /* has not joined yet, or has left */
    /* The node reaches only other nodes with this flag, even after the links heal. */
    bool apart;
    bool lost;           /* quorum recovery is to remove it, dead or alive */
    bool unreachable;    /* it can connect to others, but they cannot connect to it */
    const char *replace; /* the member that it is to replace, or NULL */
    char address[32], dc[16], rack[16];
    const char *cluster_name;           /* NULL: "simulated" */
    const struct base_slice *own_seeds; /* NULL: the world's */
    size_t own_seed_count;
    struct base_slice addresses; /* `address` as a slice */
    struct base_uuid host_id;
    /* the machine */
    struct sim_fs *fs; /* NULL: stores nothing */
    struct mem_catalog *disk_catalog;
    struct sim_clock clock;
    uint64_t clock_at_ns; /* the world's time when the clock was last moved */
    struct base_clock uptime;
    uint64_t suspended_ns;        /* by which the uptime is ahead of the monotonic clock */
    _Atomic int64_t timestamp_us; /* the last timestamp issued */
    struct base_timestamp_limits timestamp_limits;
    uint32_t generation;
    struct base_uuid initial_counter_id; /* of the last clean stop, as node/ownership.c keeps it */
    struct base_versions versions;       /* of the program that the next start runs */
    uint64_t slow_disk;                  /* latency multiplier for store operations; normally 1 */
    bool is_disk_full;                   /* only the reserve of its disk is free */
    bool power_off;                      /* down by power loss: senders get no error */
    uint64_t ended_ns;                   /* when its last process ended */
    /* the process */
    enum cluster_node_state state;
    struct repl *repl;
    struct base_log log; /* logs every decision if there is a trace file */
    struct lsm_store *store;
    struct cat_catalog *catalog;
    struct sim_executor executor;
    struct ct_threads *threads; /* NULL without options.has_threads */
    struct sim_random random;
    bool paused;
    uint64_t resumed_ns; /* when it last resumed */
    struct cluster_event *held, **held_end;
    struct cluster_event alarm_event, work_event, fences_event;
    uint64_t alarm_at_ns;             /* by the node's own clock */
    struct cluster_op *ops;           /* pending port operations */
    struct cluster_message *inbounds; /* requests received, not yet answered or dropped */
    size_t inbound_count;
    struct repl_alarm alarm;
    struct repl_transport transport;
    struct repl_store store_port;
    struct repl_meta meta_port;
};

struct cluster_link {
    bool blocked;
    bool drops_requests;  /* replies pass, as through a firewall that admits no connections */
    uint32_t ns_per_byte; /* a message takes this much longer for each byte of its body */
    uint32_t slow;        /* delay multiplier; 0 and 1: normal */
};

struct cluster_net_stats {
    uint64_t messages, bytes, lost, late, repeated, refused, unanswered;
    uint64_t by_verb[256], bytes_by_verb[256];
    uint64_t bytes_between_dcs; /* of the bodies that have set out */
    size_t data_len_max;        /* the longest body, excluding gossip and the metadata log */
    uint64_t in_transit;        /* requests in transit, excluding gossip */
};

struct cluster_world {
    uint64_t store_reads, cache_hits[LSM_CACHE_COUNT]; /* hits: of the stores that were closed */
    struct cluster_options options;
    struct rng rng;
    struct trace trace;
    uint64_t now_ns;
    struct cluster_event **heap;
    size_t heap_count, heap_cap;
    uint64_t next_seq, events, installs; /* installs: metadata snapshots installed */
    struct cluster_node *nodes;          /* members first, then coordinator-only nodes */
    size_t node_count;                   /* including coordinator-only nodes */
    struct cluster_link *links;          /* [from * node_count + to]; NULL: all are open */
    struct cw_wires *wires;              /* NULL if links have no bandwidth */
    bool quiet_net;                      /* no lost, duplicated or late messages */
    struct cluster_net_stats net;
    struct base_slice seeds[8];
    /* Hooks for the test program. */
    /* Called when the node's snapshots or its view of liveness have changed. */
    void (*on_changed)(struct cluster_node *node);
    /* Called when a node has appended an entry to its metadata log. */
    void (*on_append)(struct cluster_node *node, uint64_t epoch, struct base_slice entry);
    /* Called when a node reaches `epoch` through an entry or a metadata snapshot. `digest` is the
     * hash of its encoded state. */
    void (*on_state)(struct cluster_node *node, uint64_t epoch, uint64_t digest);
    void (*on_fail)(struct cluster_world *w); /* prints more details before a failure exits */
    void *ctx;
    const struct ch_plan *holds; /* cluster_hold.h; NULL: nothing is held back */
};

/* Creates the nodes with empty disks and starts none of them. `trace_out`, which may be NULL,
 * receives a line for each event. */
void cluster_world_init(struct cluster_world *w, const struct cluster_options *options,
                        FILE *trace_out);
/* Kills all processes and frees the world. */
void cluster_world_fini(struct cluster_world *w);
/* Prints the message, the seed and the time, and exits with status 1. */
_Noreturn void cluster_fail(struct cluster_world *w, const char *what, ...) BASE_PRINTF(2, 3);

/* Appends a change to every member's metadata log as if it had been agreed. Call it before any node
 * starts. */
void cluster_world_change(struct cluster_world *w, const struct model_change *change);
/* Does the same for a CQL statement, whose default keyspace is `ks`. Draws the id of a new table
 * from `rng`, and replaces *schema with the result. */
void cluster_world_apply_ddl(struct cluster_world *w, struct rng *rng, struct model_schema **schema,
                             const char *text);
/* Forms the cluster with all members in state NORMAL. Call it before any node starts. */
void cluster_world_form(struct cluster_world *w);

/* Starts the process. If a disk fault prevents that, returns false with the cause in `err`, and the
 * node stays down. */
bool cluster_node_start(struct cluster_node *node, struct base_err *err);
/* Simulates kill -9, or a power loss if `power` is set. */
void cluster_node_kill(struct cluster_node *node, bool power);
/* Stops the process as SIGTERM does: completes pending port operations, calls repl_close() and
 * closes the store. */
void cluster_node_stop(struct cluster_node *node);
/* Gives a node that is down another address. The name nodeN:7000 always leads to node N. */
void cluster_node_move(struct cluster_node *node, const char *address);
void cluster_node_pause(struct cluster_node *node);
void cluster_node_resume(struct cluster_node *node);
static inline bool cluster_node_is_up(const struct cluster_node *node)
{
    return node->state == CLUSTER_NODE_UP;
}
/* Advances the node's clocks to the world's time. Call it before calling into the node's repl from
 * outside an event. */
void cluster_node_sync_clock(struct cluster_node *node);
int64_t cluster_node_timestamp(struct cluster_node *node);
/* Returns how long a start of the node would now wait for reserved timestamps. */
uint64_t cluster_timestamps_get_wait_ns(struct cluster_node *node);
/* Called at a start, and at a clean stop. */
void cluster_timestamps_open(struct cluster_node *node);
void cluster_timestamps_close(struct cluster_node *node);

/* Processes one event. Returns false if the queue is empty. */
bool cluster_step(struct cluster_world *w);
/* Processes the events of the next `for_ns`, and advances the time by that amount. */
void cluster_run(struct cluster_world *w, uint64_t for_ns);
/* Runs until `is_so`, evaluated after every event, returns true. Returns false if `max_ns` passes
 * first. */
bool cluster_run_until(struct cluster_world *w, bool (*is_so)(struct cluster_world *w, void *ctx),
                       void *ctx, uint64_t max_ns);
bool cluster_all_members_serve(struct cluster_world *w, void *unused); /* for cluster_run_until */

/* Returns the directed link between two nodes. */
struct cluster_link *cluster_link(struct cluster_world *w, size_t from, size_t to);
void cluster_heal_links(struct cluster_world *w);

/* Shared by the implementation files. */

extern const struct repl_store_ops cluster_store_ops;
extern const struct repl_meta_ops cluster_meta_ops;
/* Returns true if the commit log has stopped after an I/O error. That is the only fault for which a
 * node is restarted: it must recover by itself from a full disk or a failed catalog write. */
bool cluster_node_is_stopped(const struct cluster_node *node);
extern const struct repl_transport_ops cluster_transport_ops;

/* Opens the store and the tables of `schema`, and replays the commit log. */
BASE_MUST int cluster_store_open(struct cluster_node *node, const struct model_schema *schema,
                                 struct base_err *err);
struct base_log *cluster_node_log(struct cluster_node *node); /* NULL without a trace file */
/* Sets the store's owned ranges and discards stale rows. `entry` and `before` are NULL at
 * startup. */
BASE_MUST int cluster_follow_ring(struct cluster_node *node, const struct model_schema *schema,
                                  const struct model_change *entry, struct ring_state *before,
                                  struct ring_state *after, struct base_err *err);
void cluster_store_close(struct cluster_node *node, bool crash);
/* Completes every pending port operation of a dying process. After a crash they fail with STOPPED,
 * although they may have taken effect. Otherwise they are executed first. */
void cluster_ops_end(struct cluster_node *node, bool crash);
/* Cuts the power in the middle of a pending write, in half of the cases where there is one. */
void cluster_ops_tear(struct cluster_node *node);
/* Drops some of the in-flight messages of a dying process, as if they were still in its send
 * queues. */
void cluster_messages_cut(struct cluster_node *node);
void cluster_inbounds_free(struct cluster_node *node);
/* Opens a source for `cmd` directly on the node's store, for the checkers. */
BASE_MUST int cluster_store_read(struct cluster_node *node, const struct model_read *cmd,
                                 struct model_source **out, struct base_err *err);
/* Returns a running node that has the standing ballot of a leader, or NULL. */
struct cluster_node *cluster_find_leader(struct cluster_world *w);
/* Returns true if a running node makes no promises for a head, because it has skipped epochs in
 * which a data centre may have left, and with it a leader that has a long lease. */
bool cluster_awaits_skipped_lease(struct cluster_world *w);
/* Applies a canary of the leader before the running node handles an event, or `in` unless that is
 * NULL. */
void cluster_spoil_leader(struct cluster_node *node, const struct repl_inbound *in);
/* Returns a hash of the encoded schema and ring. */
uint64_t cluster_state_digest(const struct model_schema *schema, const struct ring_state *ring);
/* Returns the retention limits of the metadata log, with the configured number of entries. */
struct cat_log_retention cluster_log_keep(const struct cluster_world *w);
/* Schedules the node's pending background jobs. */
void cluster_work_post(struct cluster_node *node);
uint64_t cluster_draw_ns(struct cluster_world *w, uint64_t max_ns); /* favours small values */
void *cluster_must(void *p);
void cluster_log_if_needle(struct cluster_node *node, const char *what, size_t peer, unsigned verb,
                           struct base_slice bytes);

#endif
