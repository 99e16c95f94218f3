/* The state of a leader, and the functions that the files of this directory share. README.md has
 * the invariants and the terms: a "turn" is the database's write lock, and a "standing ballot" is
 * that of Multi-Paxos.
 *
 * All of it belongs to the thread that runs the events of `repl`, so there are no locks. All times
 * are from repli_uptime(), unless a comment says otherwise. */
#ifndef REPLICATION_LEADER_LEADER_PRIVATE_H
#define REPLICATION_LEADER_LEADER_PRIVATE_H

#include "model/database/messages.h"
#include "model/database/rows.h"
#include "replication/paxos/standing.h"

#define REPLI_LEADER_MS UINT64_C(1000000) /* in nanoseconds */
/* The most leases, and the most writers, that one leader knows. */
enum { REPLI_LEADER_CLIENTS_MAX = 4096 };
/* The most leases of one role or process, which can have twice as many reads waiting. Each step
 * visits them all, so more would slow the writers. */
enum { REPLI_LEADER_SHARE_MAX = 256 };
/* The most times that a request is sent from one node to another. */
enum { REPLI_LEADER_HOPS_MAX = 3 };

/* calls.c has the table of transitions. */
enum repli_leader_request_state {
    REPLI_LEADER_REQUEST_ROUTING,   /* it is new, or was taken back from an unreachable leader */
    REPLI_LEADER_REQUEST_HELD,      /* it waits at this node's leader */
    REPLI_LEADER_REQUEST_WRITING,   /* that leader's write in progress is for this request */
    REPLI_LEADER_REQUEST_FORWARDED, /* another node has it */
    REPLI_LEADER_REQUEST_EARLY,     /* its reply has come, and waits for this node's own vote */
    REPLI_LEADER_REQUEST_DONE,      /* it is being answered and freed */
};

/* A client's request, from its arrival to its reply. */
struct repli_leader_request {
    TAILQ_ENTRY(repli_leader_request) link;
    enum repli_leader_request_state state;
    /* Has the request in its list while that is HELD or WRITING. Otherwise this is NULL, and the
     * request is in repli_leaders.routed. */
    struct repli_leader *leader;
    struct repl_leader_call *call;
    struct repl_inbound *in;          /* NULL unless it is from a peer */
    struct repl_leader_call own_call; /* what `call` then points to */
    struct repli_call rpc;
    /* If not 0, the reply is valid only once the replica that has sent the request has accepted
     * this ballot. That replica keeps the reply in `early_reply` until then. */
    uint64_t ballot;
    struct base_buf early_reply;
    struct repli_timer timer;
    uint8_t hops; /* how often it has been sent */
    /* The place, from 1, of a replica in the data centre of the client, or 0 if none is known. */
    uint8_t home;
    bool is_in_doubt; /* it is a SWAP that an unreachable leader may have applied */

    struct model_db_request body;
    uint64_t arrived_ns, due_ns; /* an AWAIT or a WATCH is answered when it is due */
    uint64_t round_count;        /* of the standing ballot, on arrival */
};
TAILQ_HEAD(repli_leader_requests, repli_leader_request);

/* Returns true for a READ, a WATCH or a LIST, which neither wait for the turn nor write. */
static inline bool repli_leader_is_read(const struct repli_leader_request *r)
{
    return r->body.kind < MODEL_DB_AWAIT;
}

/* Returns true for a request that asks the leader to change a register. An AWAIT is neither. */
static inline bool repli_leader_is_write(const struct repli_leader_request *r)
{
    return r->body.kind == MODEL_DB_LEAVE || r->body.kind == MODEL_DB_SWAP;
}

/* A connection that has recently asked for the turn or used it. */
struct repli_writer {
    struct model_db_ticket ticket; /* its earlier tickets are over */
    bool waits;                    /* the ticket is yet to enter the state's queue */
    uint64_t since_ns, expires_ns;
};

/* leases.c has the table of transitions. */
enum repli_lease_state {
    REPLI_LEASE_GRANTED,  /* the reader may rely on it, and may have it extended */
    REPLI_LEASE_RECALLED, /* the reader may still rely on it */
    REPLI_LEASE_ENDED,    /* the reader has given it up, or it has expired */
};

/* A reader's lease. Its `id` is a secret of the client, and is never logged. */
struct repli_lease {
    uint64_t id, client, until_ns;
    uint64_t length_ns; /* the most that it has ever had left */
    enum repli_lease_state state;
};

/* What the leader knows of the writer that holds the turn. queue.c has the table of transitions. */
enum repli_holder_state {
    REPLI_HOLDER_ACTIVE,       /* it may be in a transaction, or there is no holder */
    REPLI_HOLDER_UNAWARE,      /* no reply has reported its turn */
    REPLI_HOLDER_IDLE,         /* it has kept its turn after a commit through `idle_connection` */
    REPLI_HOLDER_DISCONNECTED, /* that connection has closed since */
};

/* A row that the leader has read or written. It is empty if that is unknown or missing. */
struct repli_leader_row {
    struct base_buf data;
    uint64_t ballot; /* under which it was written, or 0 if it was read */
    int64_t ts_us;
};

/* This node's part in leading one database. It exists on every replica that has had a request for
 * the database, and `standing->phase` says whether the node is the leader now. */
struct repli_leader {
    LIST_ENTRY(repli_leader) link;
    struct repl *repl;
    struct base_uuid table_id;
    struct base_slice pkey; /* of the head */
    struct model_db_key pkey_bytes;
    const struct model_table *table; /* of the present schema; NULL once it is unusable */
    struct repli_standing *standing;
    struct repli_timer timer;
    uint64_t now_ns, wake_ns; /* of the step in progress, and when the next one is due */
    bool is_stepping, needs_step;
    uint64_t used_ns; /* when the latest request arrived */
    struct repli_leader_requests requests;

    /* While this node forwards requests, it checks that it can reach their leader. */
    struct repli_call probe;
    uint64_t next_probe_ns; /* UINT64_MAX while one is in flight */
    /* This member has failed a probe, and gets no requests until that time. */
    struct base_uuid unreachable;
    uint64_t unreachable_until_ns;
    bool has_led; /* it has acquired a ballot at some time */

    /* The latest commits have all come from the data centre of this replica, which is not the
     * leader's. */
    struct base_uuid writers_home;
    unsigned distant_commit_count;
    bool has_ceded; /* it has given its last ballot up in favour of `writers_home` */

    /* The head. These are valid while the leader has a ballot that is not broken. */
    struct repli_leader_row rows[MODEL_DB_SLOT_LOG + MODEL_DB_LOG_COMMITS_MAX];
    struct model_db_state state, next; /* `next` is being drafted or written */
    struct model_db_waitlist waitlist;
    uint8_t encoded[MODEL_DB_REGISTER_BYTES_MAX];
    struct repli_leader_request *writing; /* the one that is WRITING, or NULL */
    uint64_t announced_round; /* the latest in which a turn was announced before its write ended */
    enum repli_holder_state holder;
    uint64_t idle_until_ns; /* from then on, an UNAWARE or DISCONNECTED holder can be removed */
    uintptr_t idle_connection;

    struct repli_writer *writers; /* by `since_ns` */
    size_t writer_count, writer_capacity;

    struct repli_lease *leases;
    size_t lease_count, lease_capacity;
    /* The round trip of the most distant reader, and the time at which it is forgotten. */
    uint64_t reach_ns, reach_until_ns;
    uint64_t quiet_until_ns; /* no lease is granted until then, because a commit is expected */
    uint64_t blocked_ns;     /* since when a write has been waiting for leases, or 0 */
    /* The penalties of the clients whose leases have delayed writes, by the client's hash. Each
     * runs out at `until_ns`. It includes the delay of the write that began to wait at
     * `blocked_ns`, without which it would run out at `earlier_ns`. */
    struct repli_penalty {
        uint64_t until_ns, earlier_ns, blocked_ns;
    } penalties[64];
};

struct repli_leaders {
    LIST_HEAD(, repli_leader) all;
    size_t count, row_bytes;
    struct repli_leader_requests routed; /* those that no leader of this node holds */
    /* After a failed commit, the next ones take no detour until this time of repli_now(). */
    uint64_t direct_until_ns;
};

/* Makes the step in progress schedule another one no later than `at_ns`. */
static inline void repli_leader_wake_at(struct repli_leader *leader, uint64_t at_ns)
{
    leader->wake_ns = at_ns < leader->wake_ns ? at_ns : leader->wake_ns;
}

#define REPLI_LEADER_LOG(leader, ...)                                                              \
    REPLI_DATABASE_LOG((leader)->repl, (leader)->table_id, __VA_ARGS__)

/* calls.c */

/* Returns the table if it is a head that a leader can serve, and otherwise NULL. */
const struct model_table *repli_leader_find_head(const struct repl *repl, struct base_uuid id);
/* Returns the replicas of the head, or NULL if memory is exhausted. */
const struct ring_set *repli_leader_get_replicas(struct repl *repl, const struct model_table *head);
/* Returns this node's leader for the head, or NULL. */
struct repli_leader *repli_leader_get(const struct repl *repl, struct base_uuid head_id);
/* Returns the member that r->home names if it is alive and in another data centre, or else -1. */
int repli_leader_find_distant_home(struct repli_leader *leader,
                                   const struct repli_leader_request *r);
/* Checks and logs a transition. The caller moves the request between the lists. */
void repli_leader_set_request_state(struct repl *repl, struct repli_leader_request *r,
                                    enum repli_leader_request_state to);
/* These take a request away from its leader. The first ends it with a reply or with an error. */
void repli_leader_respond(struct repl *repl, struct repli_leader_request *r, int rc,
                          struct base_slice reply_or_text);
void repli_leader_forward(struct repl *repl, struct repli_leader_request *r, size_t member);
/* Checks that the member responds, unless that has just been done. If it does not, the leader gets
 * back the requests that were forwarded there. */
void repli_leader_probe(struct repli_leader *leader, size_t member);

/* leader.c */

/* Returns this node's leader for the head, which may be new, or NULL if it cannot have one. */
struct repli_leader *repli_leader_find(struct repl *repl, const struct model_table *head);
/* Takes a request, and may end it before returning. */
void repli_leader_serve(struct repli_leader *leader, struct repli_leader_request *r);
/* Breaks the ballot after a change of the schema or the ring, or to shut down. */
void repli_leader_reset(struct repli_leader *leader);
void repli_leader_free(struct repli_leader *leader);

/* move.c */

/* Returns true if the leader would move to another data centre after a commit of `r`. */
bool repli_leader_would_move(struct repli_leader *leader, const struct repli_leader_request *r);
/* Records that `r` has committed, and may give up the ballot in favour of its data centre. */
void repli_leader_note_commit(struct repli_leader *leader, const struct repli_leader_request *r);
/* Returns the member that should get the request although it holds no lease, or -1. */
int repli_leader_find_preferred(struct repli_leader *leader, const struct repli_leader_request *r);

/* rows.c */

/* Starts to acquire the ballot and to read the registers. */
void repli_leader_acquire(struct repli_leader *leader);
/* Takes the rows of the acquisition. Returns false if they are unusable. */
bool repli_leader_load(struct repli_leader *leader, struct base_slice rows);
/* Starts to write a register for `r`, or for the queue if that is NULL. It also writes the commit
 * of a SWAP as the next row of the log, and the waitlist if leader->next has admitted more tickets
 * than that has had. If the write cannot start, it breaks the ballot and leaves `r` HELD. */
void repli_leader_write(struct repli_leader *leader, struct repli_leader_request *r,
                        enum model_db_slot slot, struct base_slice data);
/* Frees the rows from `slot` on, except those that are not durable if `keeps_pending` is set. */
void repli_leader_drop_rows(struct repli_leader *leader, unsigned slot, bool keeps_pending);
/* Adds the registers to a reply, and unless `after` is 0 the commits from there to `tip`. */
void repli_leader_put_rows(const struct repli_leader *leader, const struct model_db_tip *tip,
                           uint64_t after, struct base_buf *out);

/* queue.c */

/* Checks and logs a transition, unless the holder is in that state already. */
void repli_leader_set_holder_state(struct repli_leader *leader, enum repli_holder_state to);
/* Records what a new request says of its writer. */
void repli_leader_note_writer(struct repli_leader *leader, const struct repli_leader_request *r);
/* Keeps only those writers waiting whose AWAIT the leader holds. The others may have had their turn
 * while it had no ballot. */
void repli_leader_confirm_waiters(struct repli_leader *leader);
/* Sets leader->next to the state that `r` asks for, or that the queue needs if `r` is NULL. Returns
 * false if the request's state is invalid. */
bool repli_leader_draft(struct repli_leader *leader, const struct repli_leader_request *r);
/* Replaces leader->state by leader->next, which has been written for `r`. That may be NULL. */
void repli_leader_adopt_state(struct repli_leader *leader, const struct repli_leader_request *r);
bool repli_leader_is_holder(const struct repli_leader *leader,
                            const struct model_db_ticket *ticket);
size_t repli_leader_count_waiters(const struct repli_leader *leader);
/* Returns model_db_reply.position. */
uint64_t repli_leader_get_position(const struct repli_leader *leader,
                                   const struct model_db_ticket *ticket);
/* Adds the row MODEL_DB_SLOT_NAMES to a reply. */
void repli_leader_put_names(const struct repli_leader *leader, struct base_buf *out);

/* leases.c */

/* Sets the length of the lease for which the next round asks. */
void repli_leader_choose_lease(struct repli_leader *leader);
/* Records what a new request says of its reader's distance. */
void repli_leader_note_reader(struct repli_leader *leader, struct repli_leader_request *r);
/* Returns the lease with this ID, or NULL. The pointer is valid until the next of these calls. */
struct repli_lease *repli_leader_find_lease(struct repli_leader *leader, uint64_t id);
/* Grants or extends the lease that `r` asks for, if it may. Returns model_db_reply.lease_ns. */
uint64_t repli_leader_grant(struct repli_leader *leader, const struct repli_leader_request *r);
void repli_leader_end_lease(struct repli_leader *leader, uint64_t id);
void repli_leader_expire_leases(struct repli_leader *leader);
/* Returns true if a lease has not ended. */
bool repli_leader_has_readers(const struct repli_leader *leader);
/* Recalls all leases, and grants no new ones for a while. Returns true if none is left. Otherwise,
 * if `blocks` is set, their clients are charged for the time until they end. */
bool repli_leader_recall(struct repli_leader *leader, bool blocks);

#endif
