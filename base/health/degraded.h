/* Degraded states: named conditions in which a node runs but cannot do all of its work.
 *
 * Nothing is stored, so nothing has to be cleared. Each subsystem has a report function that
 * examines its own state and calls base_degraded_add: lsm_report_degraded for the store, and
 * `report_degraded` of struct repli_subsystem in replication/. The report feeds /readyz, `status`,
 * the ringlet_degraded metric, the dashboard and the alert rules. Members exchange the set of their
 * states by gossip.
 *
 * To add a state, append it to the enum, add a row to base/health/degraded.c and to the table in
 * docs/reference/cluster.md, and report it. */
#ifndef BASE_DEGRADED_H
#define BASE_DEGRADED_H

#include "base/bytes.h"

/* The values are bit numbers in gossip messages. Never renumber a released state. A state above 31
 * is gossiped only once all members have message version 10. */
enum base_degraded_state {
    /* The store stopped writing after a failed write and needs a restart. */
    BASE_DEGRADED_STORE_STOPPED,
    BASE_DEGRADED_DISK_FULL,    /* The disk is full. Writes are rejected and reads continue. */
    BASE_DEGRADED_DISK_STALLED, /* A disk operation has not returned for a long time. */
    /* A flush, compaction or index build is failing and being retried. */
    BASE_DEGRADED_MAINTENANCE_FAILING,
    BASE_DEGRADED_ISOLATED,       /* No other member has responded since this node started. */
    BASE_DEGRADED_METADATA_STALE, /* This node's schema and ring are behind the cluster's. */
    /* A listener cannot accept connections for lack of file descriptors or memory. */
    BASE_DEGRADED_CONNECTIONS_REFUSED,
    /* A range in which this replica may have lost data cannot be fetched again from the other
     * replicas. */
    BASE_DEGRADED_HEALING_BLOCKED,
    /* The node has lost Paxos state, so it does not vote in the lightweight transactions of some
     * partitions. */
    BASE_DEGRADED_PAXOS_ABSTAINING,
    /* Some token ranges are fenced, that is, marked as possibly incomplete on this replica, because
     * files are corrupt or missing. */
    BASE_DEGRADED_DATA_FENCED,
    /* The node started from an old copy of its data directory and must rebuild its data from the
     * other members. */
    BASE_DEGRADED_DATA_TOO_OLD,
    /* Outdated or corrupt files were moved to the store's set_aside directory, where they remain
     * until the operator deletes them. */
    BASE_DEGRADED_DATA_SET_ASIDE,
    /* This node's metadata log (the history of schema and membership changes) conflicts with
     * another member's. */
    BASE_DEGRADED_DIVERGED,
    /* Another member cannot open a connection to this node, so this node does not take over any
     * ranges. */
    BASE_DEGRADED_UNREACHABLE,
    /* The node has probably formed a new cluster instead of joining the existing one of the same
     * name. */
    BASE_DEGRADED_SECOND_CLUSTER,
    /* A certificate, key or CA file cannot be reloaded. The previous certificates remain in use. */
    BASE_DEGRADED_CERTIFICATE_RELOAD_FAILING,
    /* A TLS certificate has expired, is not yet valid or is not from the cluster's CA. */
    BASE_DEGRADED_CERTIFICATE_INVALID,
    BASE_DEGRADED_CERTIFICATE_EXPIRING, /* A TLS certificate expires within 30 days. */
    /* The change logs fill cdc_total_space, so tables that capture changes reject writes. */
    BASE_DEGRADED_CDC_FULL,
    /* The audit log cannot be written or its queue is full. */
    BASE_DEGRADED_AUDIT_LOG_FAILING,
    /* The node's authorizer allows everything, although the cluster has grants. */
    BASE_DEGRADED_PERMISSIONS_IGNORED,
    /* The data exceeds the warning threshold of the disk usage guardrail, but not its failure
     * threshold. */
    BASE_DEGRADED_DISK_USAGE_HIGH,
    /* The data exceeds the failure threshold, so coordinators refuse writes to this replica. */
    BASE_DEGRADED_DISK_USAGE_EXCEEDED,
    BASE_DEGRADED_TIMESTAMPS_AHEAD, /* A table was written under a clock that was far ahead. */
    /* Requests wait for a listener or for memory, and none has advanced for BASE_STALLED_NS. */
    BASE_DEGRADED_REQUESTS_STALLED,
    /* The monitor (features/admin/monitor.h) reports the next five. */
    BASE_DEGRADED_DISK_NEARLY_FULL,
    BASE_DEGRADED_WRITER_STUCK,
    BASE_DEGRADED_WRITERS_QUEUED,
    BASE_DEGRADED_COLLECTION_STOPPED,
    BASE_DEGRADED_BACKUP_STALLED,
    /* A peer remembers Paxos votes of this node that its data directory lacks. */
    BASE_DEGRADED_ROLLED_BACK,
    /* A partition stays undecided, or its decided value cannot be applied. */
    BASE_DEGRADED_PARTITION_STALLED,
    /* The hints of a table make no progress, although their target is reachable. */
    BASE_DEGRADED_HINTS_STALLED,
    /* The node has recently refused requests that it could not start in time. */
    BASE_DEGRADED_SHEDDING_LOAD,
    BASE_DEGRADED_COUNT
};

/* The fixed description of one state. */
struct base_degraded_info {
    const char *name; /* the metric's label and the name in `status` */
    int ready_code;   /* the BASE_E_* with which /readyz fails; BASE_OK: the node stays ready */
    /* a generic cause, shown by other members, which receive only the state's bit */
    const char *cause;
    const char *remedy; /* a full sentence for the operator */
};
extern const struct base_degraded_info base_degraded_states[BASE_DEGRADED_COUNT];

/* A table that a state concerns. The metric ringlet_table_stalled has these members as labels. */
struct base_stall {
    enum base_degraded_state state;
    char keyspace[49], table[223];
    const char *reason; /* a static phrase of a few words, such as base_err_describe() returns */
};
enum { BASE_STALLS_PER_STATE_MAX = 4 };

/* A report. A zeroed struct is the report of a healthy node. */
struct base_degraded {
    uint64_t states; /* bit i is set while state i holds */
    /* the specific cause of each state that holds; truncated to fit */
    char causes[BASE_DEGRADED_COUNT][320];
    struct base_stall stalls[2 * BASE_STALLS_PER_STATE_MAX];
    size_t stall_count;
};

/* The mask of the states in which a node may lack writes that it has acknowledged. */
#define BASE_DEGRADED_INCOMPLETE                                                                   \
    (1u << BASE_DEGRADED_ROLLED_BACK | 1u << BASE_DEGRADED_DATA_TOO_OLD |                          \
     1u << BASE_DEGRADED_DATA_FENCED | 1u << BASE_DEGRADED_PAXOS_ABSTAINING)

static inline bool base_degraded_has(uint64_t states, enum base_degraded_state state)
{
    return states >> state & 1;
}

/* Adds a state with its specific cause: a clause without a final period. If the state is in the
 * report already, the first cause is kept. */
void base_degraded_add(struct base_degraded *report, enum base_degraded_state state,
                       const char *fmt, ...) BASE_PRINTF(3, 4);

/* Records that `state`, which the caller also adds, concerns a table for `reason` (see struct
 * base_stall). Ignores a duplicate, and the tables of a state beyond BASE_STALLS_PER_STATE_MAX. */
void base_degraded_name_table(struct base_degraded *report, enum base_degraded_state state,
                              struct base_slice keyspace, struct base_slice table,
                              const char *reason);

#define BASE_STALLED_NS UINT64_C(30000000000)
/* Adds BASE_DEGRADED_REQUESTS_STALLED if `idle_ns` reaches BASE_STALLED_NS. That is the time for
 * which `waiters`, a plural noun, have been waiting without any progress. */
void base_degraded_check_progress(struct base_degraded *report, const char *waiters,
                                  uint64_t idle_ns);

/* Returns BASE_OK if none of the reported states makes a node unready. Otherwise returns the
 * ready_code of the first one that does, with its name, cause and remedy in `err`. */
BASE_MUST int base_degraded_check_ready(const struct base_degraded *report, struct base_err *err);

#endif
