/* The cluster as its metadata log says it is: members, their tokens, and where a keyspace's rows
 * live.
 *
 * A `ring_state` is an immutable snapshot, shared by reference; a topology change makes a new one
 * (ring_state_apply, a pure function of state and change). Members are known by host id; an index
 * into `members` is good for one snapshot only.
 *
 * Who owns a range follows from tokens and replication. When these change the rows have to follow:
 * until they have, the range is one of the snapshot's `moves`, which name its owners before and
 * after. So a placement is two sets for each range of tokens, who is read and who is written, the
 * nearest owner on the ring first. (Cassandra's CEP-21: DataPlacement.) */
#ifndef RING_MEMBERS_H
#define RING_MEMBERS_H

#include "base/arena.h"

struct base_options;
struct base_schema;
struct ring_dc_rf;
struct ring_move;
struct ring_moves;
struct ring_owner;

#define RING_MEMBERS_MAX 4096
#define RING_VOTERS_MAX 5    /* acceptors of the metadata log */
#define RING_NAME_LEN_MAX 63 /* data centre, rack: UTF-8 without control characters, not empty */
#define RING_CLUSTER_NAME_LEN_MAX 127
#define RING_HISTORY_MAX 4096
#define RING_ADDRESS_LEN_MAX 79 /* "[v6]:port" */

enum ring_member_state {
    RING_MEMBER_JOINING = 1, /* has its tokens, but not yet all rows that belong to them */
    RING_MEMBER_NORMAL = 2,
    RING_MEMBER_LEAVING = 3, /* has no tokens any more; its rows are on their way to others */
};

struct ring_member {
    struct base_uuid host_id;
    enum ring_member_state state;
    bool gone;  /* LEAVING: nobody waits for what it has kept for others */
    bool voter; /* an acceptor of the metadata log's next entry */
    /* JOINING, and a member before: the others went on without it while it was away. What it has of
     * the ranges whose rows it lacks is void, at each of its starts. */
    bool left_out;
    struct base_slice address; /* HOST:PORT of its HTTP listener */
    struct base_slice dc, rack;
    const int64_t *tokens; /* ascending */
    uint32_t token_count;
    /* When it last began to compare all rows of the ranges whose first owner it is with all of
     * their replicas, and ended that: wall clock, seconds; 0: never. */
    int64_t repaired_s;
    /* The greatest version of messages and entries that its program speaks (base/message.h), as it
     * said when it last began. */
    uint8_t version;
};

struct ring_state {
    struct base_arena arena;
    uint64_t epoch;              /* of the log entry that led here; 0: no cluster yet */
    struct base_uuid cluster_id; /* drawn when the cluster was formed */
    struct base_slice cluster_name;
    const struct ring_member *members; /* ascending by host id */
    size_t member_count;
    const struct ring_owner *ring; /* all members' tokens, ascending */
    const uint16_t *ring_members;  /* for each entry of `ring`, its member's index */
    size_t ring_count;
    const struct ring_moves *moves; /* by their first keyspace; see below */
    size_t moves_count;
    /* The last epoch at which somebody began or ceased to be read or written. What was planned
     * before it is refused by replicas, and planned again. */
    uint64_t fence;
    /* The hashes of the last log entries, oldest first; the last one is of entry `epoch`. At most
     * RING_HISTORY_MAX, none of them 0. */
    const uint32_t *history;
    size_t history_count;
    /* Every member has this very history, and it is part of the encoded snapshot. Otherwise it is
     * only what this node knows from its own log. */
    bool history_is_shared;
    int refs; /* atomic */
};

/* epoch 0, no members; one reference; NULL: out of memory */
struct ring_state *ring_state_new(void);
struct ring_state *ring_state_acquire(struct ring_state *state);
void ring_state_release(struct ring_state *state);
/* The member's index, or -1. */
int ring_member_find(const struct ring_state *state, struct base_uuid host_id);
/* By host id, HOST:PORT or HOST, as people name it; -1: there is none. */
int ring_member_named(const struct ring_state *state, const char *name);
int ring_member_find_address(const struct ring_state *state, struct base_slice address);
/* Returns true for HOST:PORT in at most RING_ADDRESS_LEN_MAX printable ASCII characters. */
bool ring_address_is_valid(struct base_slice address);
/* Writes the address of a member whose real one has been taken by another: HOST_ID.invalid:7000,
 * which never resolves (RFC 2606). Returns it as a slice of `text`. */
struct base_slice ring_address_unknown(struct base_uuid host_id,
                                       char text[RING_ADDRESS_LEN_MAX + 1]);
bool ring_address_is_unknown(struct base_slice address);
/* Returns the hash of log entry `epoch`, or 0 if the history does not include it. */
static inline uint32_t ring_entry_hash(const struct ring_state *state, uint64_t epoch)
{
    return epoch <= state->epoch && state->epoch - epoch < state->history_count
               ? state->history[state->history_count - 1 - (state->epoch - epoch)]
               : 0;
}
/* Returns the hash, never 0, of an encoded log entry. */
uint32_t ring_hash_entry(struct base_slice entry);
/* Gives `after`, a new snapshot with a single reference, the history of `before` followed by
 * `entry`. A new history begins with a new group, and when it becomes `shared`. Returns NOMEM on
 * failure. */
BASE_MUST int ring_history_extend(const struct ring_state *before, struct base_slice entry,
                                  bool shared, struct ring_state *after);
size_t ring_voter_count(const struct ring_state *state);
/* What all members speak: the least of their versions; 0: there are none. It never goes down: who
 * speaks less is not let in. */
unsigned ring_version(const struct ring_state *state);
/* All replicas have had all deletions that are older than this, so that these may be forgotten
 * where there are several replicas: the least repaired_s of who owns tokens, and was not left out.
 * 0: none may be. */
int64_t ring_repaired_s(const struct ring_state *state);
/* Whole snapshot as bytes, and back. CORRUPT, LIMIT, NOMEM. docs/formats/catalog.md */
BASE_MUST int ring_state_encode(const struct ring_state *state, struct base_buf *out);
BASE_MUST int ring_state_decode(struct base_slice bytes, struct ring_state **out,
                                struct base_err *err);
/* Every invariant of the struct (for tests and the simulator). */
bool ring_state_check(const struct ring_state *state);

/* Ranges on their way. */

struct ring_set { /* member indexes, in ring order */
    const uint16_t *members;
    uint16_t count;
};
static inline bool ring_set_has(const struct ring_set *set, int member)
{
    for (uint16_t i = 0; i < set->count; i++)
        if (set->members[i] == member)
            return true;
    return false;
}
/* A range whose owners change (`from` and `to` are the same while there is nobody to go to).
 * Written are both sets, with the level met in each of them. Read are those of `from` while
 * somebody of `to` lacks rows; then those of `to`, until a quorum of `from` is known to have heard
 * of that (RING_CHANGE_SETTLED). */
struct ring_move {
    int64_t after, upto; /* (after, upto] */
    struct ring_set from, to;
    struct ring_set lacking; /* of `to`: who has not got the rows yet */
    uint64_t since;          /* the epoch at which those who are read or written last changed */
};
struct ring_moves {                     /* of keyspaces whose ranges move alike */
    const struct base_slice *keyspaces; /* ascending */
    size_t keyspace_count;
    const struct ring_move *moves; /* ascending; they do not overlap; not adjacent and equal */
    size_t count;
};
/* NULL: nothing of the keyspace is on its way. */
const struct ring_moves *ring_moves_of(const struct ring_state *state, struct base_slice keyspace);
/* Of whom `member`, which lacks the rows, needs no more than what he has: it takes his place, and
 * everybody else stays; or he is the only owner. -1: it needs what a quorum of `from` has, in each
 * data centre. (With two newcomers who both took one member's rows, those that only the other one
 * had would be lost.) */
int ring_move_source(const struct ring_state *state, const struct ring_move *move, uint16_t member);
/* Nothing is on its way, but to who was left out: so repairs count. */
bool ring_is_still(const struct ring_state *state);
/* Is what the member has of the keyspace's rows void? After a change that it applies, what it had
 * before is, if it was left out just then, or others forgot deletions without it (`before`; NULL:
 * it has been away, and has missed who knows what); or if it joins with that change: it may have
 * rows of an earlier try. */
bool ring_is_void(const struct ring_state *before, const struct ring_state *after,
                  struct base_uuid host_id, struct base_slice keyspace);

/* Changes: the payload of a log entry of kind BASE_CHANGE_TOPOLOGY. */

enum ring_change_kind {
    /* the first entry of all: cluster id and name, and the first member, NORMAL, voter */
    RING_CHANGE_FORM = 1,
    RING_CHANGE_JOIN = 2, /* a new member with its tokens */
    /* 3: ended a join while joins were of empty clusters alone */
    /* Its tokens go. It stays until its rows have arrived and it says itself that it is gone
     * (REMOVE); who is still JOINING is not waited for. */
    RING_CHANGE_LEAVE = 4,
    /* a member listens elsewhere, speaks another version, or calls its data centre or rack
     * otherwise (refused while it owns tokens and dc or rack differ: rows would have to move) */
    RING_CHANGE_ADDRESS = 5,
    RING_CHANGE_REPLACE = 6, /* a new member takes the tokens of `other`, which is gone for good */
    RING_CHANGE_READY = 7,   /* the member has all rows of `spans` */
    RING_CHANGE_SETTLED = 8, /* of `spans` the owners before are written no more */
    /* The member is gone for good with all that it had: nobody waits for its rows. What nobody else
     * has is lost. */
    RING_CHANGE_REMOVE = 9,
    /* The member's repaired_s. Refused (BUSY) if owners have changed since that began; and when
     * they change, all members fall back to ring_repaired_s: who is a range's first owner may be
     * another one then. */
    RING_CHANGE_REPAIRED = 10,
    RING_CHANGE_VOTER = 11, /* the member votes instead of `other` */
    /* `hosts` are gone for good, and with them a majority of the voters: the others go on, in a new
     * group whose first epoch is `since` (ring_group) */
    RING_CHANGE_RECOVER = 13,
    /* The member is away, and the others forget deletions without it: it keeps its tokens, and gets
     * all rows anew when it is back. Refused (BUSY) where another one that was left out has the
     * same ranges, or rows are on their way that it alone has. */
    RING_CHANGE_LEAVE_OUT = 14,
    /* As LEAVE_OUT, but proposed by the member itself because its data is too old to be served. It
     * is not refused when another member of the same ranges is left out: their rows are useless. */
    RING_CHANGE_REBUILD = 15,
};
#define RING_LOST_MAX (RING_MEMBERS_MAX - 1)
struct ring_span { /* a keyspace's tokens (after, upto] */
    struct base_slice keyspace;
    int64_t after, upto;
};
struct ring_change {
    enum ring_change_kind kind;
    struct base_uuid host_id;            /* all kinds */
    struct base_uuid cluster_id;         /* FORM */
    struct base_slice cluster_name;      /* FORM */
    struct base_slice address, dc, rack; /* FORM, JOIN, ADDRESS, REPLACE */
    uint8_t version;                     /* likewise; 0 counts as 1 */
    const int64_t *tokens;               /* FORM, JOIN: ascending, not taken */
    size_t token_count;
    struct base_uuid other;        /* REPLACE, VOTER */
    const struct ring_span *spans; /* READY, SETTLED: by keyspace, then ascending, no overlaps */
    size_t span_count;
    int64_t repaired_s; /* REPAIRED */
    /* REPAIRED: the epoch when the repair began; RECOVER: that of the snapshot after the change */
    uint64_t since;
    const struct base_uuid *hosts; /* RECOVER: ascending */
    size_t host_count;
};
/* Epochs tell groups apart: those of a group that was formed by RECOVER are above all that the one
 * before it can reach, so that who is left in the old one is behind whomever he meets, and two that
 * were formed from one by mistake are never at the same epoch. `chance`: any number. */
enum { RING_GROUP_SHIFT = 40, RING_BRANCH_SHIFT = 20 };
static inline uint64_t ring_group(uint64_t epoch)
{
    return epoch >> RING_GROUP_SHIFT;
}
static inline uint64_t ring_group_next(uint64_t epoch, uint64_t chance)
{
    const uint64_t branches = (UINT64_C(1) << (RING_GROUP_SHIFT - RING_BRANCH_SHIFT)) - 1;
    return ((ring_group(epoch) + 1) << RING_GROUP_SHIFT) |
           ((chance % branches + 1) << RING_BRANCH_SHIFT);
}
#define RING_SPANS_MAX (1u << 20)
BASE_MUST int ring_change_encode(const struct ring_change *change, struct base_buf *out);
/* Of encoded bytes, which may be damaged: 0, or a kind that is none. */
unsigned ring_change_kind(struct base_slice bytes);
/* Slices and tokens live in the arena. CORRUPT; VERSION: of a kind or form that this program does
 * not know. */
BASE_MUST int ring_change_decode(struct base_arena *arena, struct base_slice bytes,
                                 struct ring_change *out, struct base_err *err);
/* The state after the change, with epoch `epoch`. `schema`: the keyspaces whose rows have to follow
 * (NULL: there are none). JOINING members that lack nothing become NORMAL, LEAVING ones that are
 * gone and own nothing any more are dropped, and voters are chosen, up to RING_VOTERS_MAX, over
 * data centres and racks. RECOVER leads to its own `since` instead of `epoch`. EXISTS, NOTFOUND,
 * BUSY, INVALID, VERSION (the member speaks less than the cluster uses), LIMIT, NOMEM; the text is
 * for people. */
BASE_MUST int ring_state_apply(const struct ring_state *state, const struct ring_change *change,
                               uint64_t epoch, const struct base_schema *schema,
                               struct ring_state **out, struct base_err *err);
/* After a change of the schema (both may be NULL): the same members at a later epoch. Where a
 * keyspace's replication is another one now its ranges begin to move. */
BASE_MUST int ring_state_advance(const struct ring_state *state, uint64_t epoch,
                                 const struct base_schema *before, const struct base_schema *after,
                                 struct ring_state **out, struct base_err *err);

/* Tokens. */

/* Tokens for one more member of data centre `dc`, rack `rack`: `count` of them, ascending, none
 * taken, chosen so that the greatest load of any member under replication `rf` (Cassandra:
 * allocate_tokens_for_local_replication_factor = 3) is least, in proportion to its number of
 * tokens, and so is what a member owns alone (factor 1). A pure function of the state: two nodes
 * that ask of the same state get the same. With no member in that data centre:
 * ring_allocate_first's, shifted off what is taken. Costs some 5 ms with 1,000 members of 16
 * tokens. INVALID: no tokens, too many, factor 0, a name that is none; LIMIT: the cluster is full;
 * NOMEM. */
BASE_MUST int ring_allocate(const struct ring_state *state, struct base_slice dc,
                            struct base_slice rack, size_t count, unsigned rf, int64_t *tokens,
                            struct base_err *err);

/* Placements. */

struct ring_range {
    /* the range is (the upto before, this]; the first begins behind INT64_MIN, the last ends at
     * INT64_MAX */
    int64_t upto;
    struct ring_set read, write;  /* the same array where nothing is on its way */
    const struct ring_move *move; /* NULL: nothing is */
};
/* All ranges of one replication over one state. Keeps a reference to the state. Immutable;
 * thread-safe. */
struct ring_placement {
    struct ring_state *state;
    struct base_arena arena;
    const struct ring_range *ranges; /* ascending, adjacent, they cover all tokens */
    size_t range_count;
    unsigned rf_total;  /* what the options ask for, over all data centres */
    struct ring_dc_rf { /* NetworkTopologyStrategy: by data centre; SimpleStrategy: none */
        struct base_slice dc;
        unsigned rf;
    } * dcs;
    size_t dc_count;
    bool per_dc;        /* NetworkTopologyStrategy */
    int64_t repaired_s; /* ring_repaired_s; INT64_MAX where there is one replica and no move */
    int refs;
};
/* Of the keyspace of that name: with its moves (empty: as if all had arrived).
 * `replication` as base_keyspace has it: class SimpleStrategy, NetworkTopologyStrategy,
 * LocalStrategy (the member `local` alone) or EverywhereStrategy, checked by cql/. Racks: a data
 * centre's replicas are spread over its racks before one gets a second (Cassandra's
 * NetworkTopologyStrategy). A data centre with fewer members than its factor has as many replicas
 * as members. INVALID: a class or factor that is none. */
BASE_MUST int ring_placement_new(struct ring_state *state, struct base_slice keyspace,
                                 const struct base_options *replication, struct base_uuid local,
                                 struct ring_placement **out, struct base_err *err);
struct ring_placement *ring_placement_acquire(struct ring_placement *placement);
void ring_placement_release(struct ring_placement *placement);
/* The range of a token. O(log n). */
const struct ring_range *ring_placement_find(const struct ring_placement *placement, int64_t token);
/* The replication factor of a data centre (SimpleStrategy: the whole factor). */
unsigned ring_placement_rf(const struct ring_placement *placement, struct base_slice dc);
/* Deletions may be forgotten that are older: gc_grace_seconds are over, and all replicas have them
 * (a placement's repaired_s). */
static inline int64_t ring_gc_before(int64_t repaired_s, int32_t gc_grace_s, int64_t now_s)
{
    return now_s - gc_grace_s < repaired_s ? now_s - gc_grace_s : repaired_s;
}
/* The tokens that are written at the member, as (after, upto] pairs in `bounds`, which has room for
 * 2 * range_count numbers: ascending, neighbours joined. How many pairs. */
size_t ring_placement_written(const struct ring_placement *placement, struct base_uuid host_id,
                              int64_t *bounds);
/* Likewise those that are read there: who only begins to own tokens has not got their rows yet. */
size_t ring_placement_read(const struct ring_placement *placement, struct base_uuid host_id,
                           int64_t *bounds);
/* The share of all tokens of which the member is a replica (nodetool's "Owns (effective)"): 0 to 1.
 * All members' together: the number of replicas. */
double ring_placement_owns(const struct ring_placement *placement, struct base_uuid host_id);

#endif
