/* Multi-Paxos for one partition (Lamport, "Paxos Made Simple", section 3). A proposer runs the
 * first phase once, and keeps the result as its "standing ballot". It then writes the partition in
 * a single round trip, and knows its rows without any. Only the leaders of replicated databases use
 * one, for the database's head. docs/consensus/README.md has the whole protocol.
 *
 * An acceptor that accepts such a ballot promises the next one in the same step. It also grants a
 * lease, during which it promises nothing to anyone else. While a majority has granted the lease,
 * no other value can be chosen. The safety of a write does not depend on the lease.
 *
 * Everything here belongs to the thread that runs the events of `repl`, so there are no locks. */
#ifndef REPLICATION_PAXOS_STANDING_H
#define REPLICATION_PAXOS_STANDING_H

#include "base/log.h"
#include "replication/core/core.h"

/* A leader gives up its ballot when it has had no request for this long. */
#define REPLI_STANDING_IDLE_NS UINT64_C(30000000000)

/* Logs a message about the database that has this head. `format` must be a literal. A change of
 * leadership and its cause are logged at DEBUG, and the steps of each round or request at TRACE. */
#define REPLI_DATABASE_LOG(repl, head_id, level, format, ...)                                      \
    base_log_of(BASE_LOG_OF_replication_paxos, (repl)->ports.log, level, "database %.*s: " format, \
                BASE_SLICE_ARG(repli_standing_get_database(repl, head_id)), __VA_ARGS__)

/* A row of a state machine's table, which is indexed by the state. */
struct repli_state_rule {
    const char *name;
    unsigned next; /* has the bit 1 << s for each state s that may follow */
};

/* standing.c has the table of transitions. */
enum repli_standing_phase {
    REPLI_STANDING_NONE,      /* this node has no ballot */
    REPLI_STANDING_ACQUIRING, /* a PREPARE is in flight */
    REPLI_STANDING_READY,     /* it has a ballot, which may be broken, and no round is in flight */
    REPLI_STANDING_RENEWING,  /* a RENEW is in flight; a write or a release may abandon it */
    REPLI_STANDING_WRITING,   /* a CHAIN is in flight, which is an ACCEPT and the next PREPARE */
};

static inline bool repli_standing_has_ballot(enum repli_standing_phase phase)
{
    return phase != REPLI_STANDING_NONE && phase != REPLI_STANDING_ACQUIRING;
}

/* The owner sets the first four members and reads the others. Times are from repli_uptime(). */
struct repli_standing {
    /* Reports the end of a phase, possibly before the function that began it has returned. After
     * an acquisition, `rows` has the rows, as `current` in model/row/condition.h. A write
     * that has failed may still take effect. */
    void (*done)(struct repl *repl, void *ctx, enum repli_standing_phase phase,
                 const struct base_err *result, struct base_slice rows);
    void *ctx;
    struct repli_timer *wake; /* is armed by each vote, and when another proposer appears */
    /* The length of the lease for which the next round asks, in whole milliseconds from
     * MODEL_DB_LEASE_NS to model_db_get_longest_lease_ns(). More than the former needs
     * REPL_FEATURE_FORWARDING. */
    uint64_t lease_ns;

    enum repli_standing_phase phase;
    /* The ballot or the rows are outdated, or another proposer waits. The owner must release the
     * ballot as soon as nobody relies on its lease. */
    bool is_broken;
    /* The rounds that have begun, and the number of the latest that has succeeded. That one proves
     * that the owner's rows were current at some instant after it began. */
    uint64_t round_count, confirmed;
    uint64_t began_ns, lease_until_ns; /* the start of the latest round, and the end of the lease */
    uint64_t round_ns;                 /* the duration of the latest round that has succeeded */
    uint64_t ballot;                   /* of the next write */
    struct base_uuid fastest_peer;     /* the one peer that completed the latest write, or zeros */
    int64_t newest_us;                 /* no timestamp in the partition exceeds this */
    uint64_t contended_until_ns;       /* another proposer is likely to come back until then */
    uint64_t backoff_until_ns;         /* the owner should not acquire a ballot until then */
    uint64_t full_until_ns;            /* full disks are likely to refuse writes until then */
    /* The member that seems to have had the ballot since this one, or zeros, and when there was
     * last a sign of that. These only route requests, and the owner may update them. */
    struct base_uuid successor;
    uint64_t successor_seen_ns;
};

/* Returns a struct without a ballot, or NULL if memory or the limit on instances is exhausted. This
 * node must have no other for the partition. */
struct repli_standing *repli_standing_new(struct repl *repl, struct base_uuid table_id,
                                          struct base_slice pkey);
/* The phase must be NONE, unless the module is closing. Does not release a lease. */
void repli_standing_free(struct repl *repl, struct repli_standing *s);

/* Obtains a ballot and reads the rows with the `count` (at least 1) clustering keys, after
 * completing any open value. It writes nothing else. The keys are copied. The phase must be
 * NONE. */
void repli_standing_acquire(struct repl *repl, struct repli_standing *s,
                            const struct base_slice *ckeys, size_t count);
/* Proposes a mutation, or only confirms the ballot if that is empty. Both renew the lease. The
 * ballot must not be broken, and the phase must be READY or, for a mutation, RENEWING. The
 * acceptors replace their previous value, so the mutation must repeat all rows that were written
 * under a ballot above repli_standing_get_durable(). */
void repli_standing_propose(struct repl *repl, struct repli_standing *s,
                            struct base_slice mutation);
/* Returns the latest ballot whose rows are known to be durable in the table on a majority. */
uint64_t repli_standing_get_durable(const struct repli_standing *s);
/* Returns true if the write in progress is chosen as soon as this member has accepted it. */
bool repli_standing_lacks_only(const struct repli_standing *s, struct base_uuid host_id);
/* Sets `is_broken`, and logs the cause if that ends the use of a ballot. */
void repli_standing_break(struct repli_standing *s, const char *cause);
/* Gives up the ballot and the lease. The phase must be READY or RENEWING. */
void repli_standing_release(struct repl *repl, struct repli_standing *s);

/* Returns the name of the database that has this head, for the log. It borrows from the schema. */
struct base_slice repli_standing_get_database(const struct repl *repl, struct base_uuid head_id);

/* The acceptor's side. */

/* Returns true if the host is a member in another data centre than this node. */
bool repli_standing_is_distant(const struct repl *repl, struct base_uuid host_id);

/* Returns true if this acceptor has durably accepted the standing ballot, and none since. */
bool repli_standing_has_accepted(const struct repl *repl, struct base_uuid table_id,
                                 struct base_slice pkey, uint64_t ballot);
/* Has `on_accepted` called whenever that may have become true. */
void repli_standing_observe(struct repl *repl, void (*on_accepted)(struct repl *repl));
/* Returns the other member that has just used a standing ballot for the partition, or -1. */
int repli_standing_find_other(const struct repl *repl, struct base_uuid table_id,
                              struct base_slice pkey);

#endif
