/* Cluster membership and replica placement, as recorded in the metadata log (Cassandra's CEP-21:
 * ClusterMetadata and DataPlacement).
 *
 * A `ring_state` is an immutable, reference-counted snapshot. The pure function ring_state_apply()
 * derives a new one from a topology change. Members are identified by host id; an index into
 * `members` is valid for one snapshot only.
 *
 * The replicas of a range follow from the tokens and the replication options. When these change,
 * data must be streamed. Until that is complete the range is a pending range, listed in the
 * snapshot's `moves` with its old and new replicas. A placement therefore has a read set and a
 * write set for each token range, each with the nearest replica on the ring first.
 *
 * A tombstone is purged only after a repair has brought it to all replicas, so a member that stays
 * down blocks purging on the others. An operator can exclude such a member from repair: it keeps
 * its tokens, but the others purge without it. Its old rows could then resurrect deleted data, so
 * it must discard them and stream its ranges again. */
#ifndef RING_MEMBERS_H
#define RING_MEMBERS_H

#include "base/arena.h"

struct model_options;
struct model_schema;
struct model_table;
struct ring_dc_rf;
struct ring_move;
struct ring_moves;
struct ring_token_entry;

#define RING_MEMBERS_MAX 4096
#define RING_VOTERS_MAX 5    /* acceptors of the metadata log */
#define RING_NAME_LEN_MAX 63 /* data centre, rack: UTF-8 without control characters, not empty */
#define RING_CLUSTER_NAME_LEN_MAX 127
#define RING_HISTORY_MAX 4096
#define RING_ADDRESS_LEN_MAX 260 /* HOST:PORT */
/* Below this cluster version, a member's HOST has at most RING_SHORT_HOST_LEN_MAX characters. */
#define RING_LONG_HOSTS_VERSION 11
#define RING_SHORT_HOST_LEN_MAX 63

enum ring_member_state {
    RING_MEMBER_JOINING = 1, /* bootstrapping: has tokens, but not yet all of their data */
    RING_MEMBER_NORMAL = 2,
    RING_MEMBER_LEAVING = 3, /* has no tokens; its data is being streamed to other members */
};

struct ring_member {
    struct base_uuid host_id;
    enum ring_member_state state;
    /* Set on a LEAVING member that was removed or replaced, or that left while still JOINING. The
     * cluster does not wait for the data that it stores for other members. */
    bool gone;
    bool voter; /* an acceptor for the next metadata log entry */
    /* Set on a member that was excluded from repair (RING_CHANGE_EXCLUDE or RING_CHANGE_REBUILD),
     * which also makes it JOINING. Cleared when it reports its first streamed ranges. Until then,
     * its data in the ranges that it still has to stream counts as stale at each start. */
    bool excluded;
    struct base_slice address; /* HOST:PORT of its HTTP listener */
    struct base_slice dc, rack;
    const int64_t *tokens; /* ascending */
    uint32_t token_count;
    /* Start time of the member's last completed repair of all its primary ranges against all their
     * replicas, in wall-clock seconds. 0 if there was none. */
    int64_t repaired_s;
    /* The same for its last repair of the tables with a short grace (struct ring_short_grace). */
    int64_t short_grace_repaired_s;
    /* The highest version of messages and log entries that the member supports (base/message.h), as
     * reported at its last start. */
    uint8_t version;
};

/* The purge horizon of the tables with a short grace (model_gc_has_short_grace()), which members
 * repair more often than the others. It is all zero below cluster version
 * RING_SHORT_GRACE_VERSION. */
#define RING_SHORT_GRACE_VERSION 10
struct ring_short_grace {
    /* The time, in seconds, before which all replicas have all tombstones of those tables. It
     * follows the lowest short_grace_repaired_s of the members, and never decreases. */
    int64_t repaired_s;
    /* The ids, of 16 bytes each, of the tables whose grace ALTER TABLE has made short since
     * `repaired_s` last advanced. The repairs behind that time have left them out. */
    struct base_slice uncovered;
    /* The last epoch that added to `uncovered`. A repair that began earlier is not recorded. */
    uint64_t epoch;
};

struct ring_state {
    struct base_arena arena; /* owns all arrays and strings of the snapshot */
    uint64_t epoch;          /* epoch of the last applied log entry; 0 if there is no cluster yet */
    struct base_uuid cluster_id; /* chosen at random when the cluster is formed */
    struct base_slice cluster_name;
    const struct ring_member *members; /* ascending by host id */
    size_t member_count;
    const struct ring_token_entry *ring; /* all members' tokens, ascending */
    const uint16_t *ring_members;        /* for each entry of `ring`, its member's index */
    size_t ring_count;
    /* The pending ranges. Each element serves the keyspaces whose pending ranges are identical, and
     * the elements are sorted by their first keyspace. */
    const struct ring_moves *moves;
    size_t moves_count;
    /* The last epoch at which any read set, write set or target of a move changed. Replicas reject
     * requests planned at an earlier epoch, and the coordinator plans them again. */
    uint64_t placement_epoch;
    /* The number of members that have left change logs behind (docs/design/feeds.md). It counts
     * those that were removed or replaced from cluster version 4 on, and those that have handed
     * over their logs from version 5 on. */
    uint64_t former_member_count;
    struct ring_short_grace short_grace;
    /* The hashes of the last log entries, oldest first; the last one is of entry `epoch`. Nodes
     * compare them to detect logs that have diverged. There are at most RING_HISTORY_MAX, none of
     * them 0. */
    const uint32_t *history;
    size_t history_count;
    /* True once the cluster version is high enough that all members record this same history, which
     * is then part of the encoded snapshot. Otherwise the history covers only the entries that this
     * process has applied. */
    bool history_is_shared;
    int refs; /* atomic */
};

/* Returns an empty snapshot at epoch 0 with one reference, or NULL if out of memory. */
struct ring_state *ring_state_new(void);
/* Adds a reference and returns `state`. Thread-safe. */
struct ring_state *ring_state_acquire(struct ring_state *state);
/* Drops a reference and frees the snapshot with the last one. Thread-safe; accepts NULL. */
void ring_state_release(struct ring_state *state);
/* Returns the index of the member with this host id, or -1. */
int ring_member_find(const struct ring_state *state, struct base_uuid host_id);
/* Returns the index of the member that a user names by host id, HOST:PORT or HOST, or -1. */
int ring_member_find_by_name(const struct ring_state *state, const char *name);
/* Returns the index of the member at `address`, preferring one that is not LEAVING, or -1. */
int ring_member_find_address(const struct ring_state *state, struct base_slice address);
/* Returns true for HOST:PORT in at most RING_ADDRESS_LEN_MAX printable ASCII characters. */
bool ring_address_is_valid(struct base_slice address);
/* Formats the placeholder address for a member whose real address another member has taken:
 * HOST_ID.invalid:7000, which never resolves (RFC 2606). Returns it as a slice of `text`. */
struct base_slice ring_address_make_placeholder(struct base_uuid host_id,
                                                char text[RING_ADDRESS_LEN_MAX + 1]);
/* Returns true for a placeholder from ring_address_make_placeholder(). */
bool ring_address_is_placeholder(struct base_slice address);
/* Returns the hash of log entry `epoch`, or 0 if the history does not include it. */
static inline uint32_t ring_history_get_hash(const struct ring_state *state, uint64_t epoch)
{
    return epoch <= state->epoch && state->epoch - epoch < state->history_count
               ? state->history[state->history_count - 1 - (state->epoch - epoch)]
               : 0;
}
/* Returns the hash, never 0, of an encoded log entry. */
uint32_t ring_hash_entry(struct base_slice entry);
/* Gives `after`, a new snapshot with a single reference, the history of `before` followed by the
 * hash of `entry`. `shared` becomes its `history_is_shared`. The earlier hashes are dropped if that
 * flag changes, or if the two epochs are not consecutive, as after a quorum recovery. Returns NOMEM
 * on failure. */
BASE_MUST int ring_history_extend(const struct ring_state *before, struct base_slice entry,
                                  bool shared, struct ring_state *after);
/* Returns the number of members that are acceptors of the metadata log. */
size_t ring_voter_count(const struct ring_state *state);
/* Returns the cluster version: the lowest version of any member that is not `gone`, or 0 if there
 * are no members. It never decreases, because nodes with a lower version are not admitted. */
unsigned ring_cluster_version(const struct ring_state *state);
/* Returns the time, in seconds, before which all replicas have all tombstones, so that replicated
 * keyspaces may purge them. This is the lowest repaired_s of the members that own tokens and are
 * not excluded from repair. 0 means that no tombstone may be purged. */
int64_t ring_repaired_s(const struct ring_state *state);
/* Returns the time, in seconds, before which all replicas have all tombstones of `table`. This is
 * `repaired_s`, which comes from the placement of its keyspace, or the horizon of struct
 * ring_short_grace if that applies to the table and is later. `table` must be of the same epoch as
 * `state`. */
int64_t ring_get_table_repaired_s(const struct ring_state *state, const struct model_table *table,
                                  int64_t repaired_s);
/* Encode and decode a whole snapshot (docs/formats/catalog.md). Encoding appends to `out`. Decoding
 * validates the snapshot and gives the caller one reference, or returns CORRUPT, VERSION, LIMIT or
 * NOMEM. */
BASE_MUST int ring_state_encode(const struct ring_state *state, struct base_buf *out);
BASE_MUST int ring_state_decode(struct base_slice bytes, struct ring_state **out,
                                struct base_err *err);
/* Returns false if the log entries that led to an encoded snapshot follow rules that this release
 * does not have. */
bool ring_state_has_replayable_log(struct base_slice bytes);
/* Returns true if the snapshot satisfies all invariants. Used by tests and the simulator. */
bool ring_state_check(const struct ring_state *state);

/* Pending ranges. */

struct ring_set { /* member indexes, in ring order */
    const uint16_t *members;
    uint16_t count;
    /* The number of former members that were removed or excluded without handing over their data,
     * at most RING_MEMBERS_MAX. It is 0 except in a move's `from` and `to`, and in the read set
     * that equals one of them. */
    uint16_t lost;
};
/* Returns how many of `count` members may lack a write that a majority acknowledged before the set
 * lost any. They are all members of the set, or those of one data centre, to which all losses are
 * then attributed. The result may exceed `count`. */
static inline unsigned ring_set_max_stale(const struct ring_set *set, unsigned count)
{
    return count ? (count + set->lost - 1) / 2 : 0;
}
/* Returns how many of those members must respond to find every such write that any of them still
 * has.
 *
 * Safeguard NO_LARGER_QUORUM: A majority may not suffice if the set has lost several members,
 * because those may have been most of the members that had the write. */
static inline unsigned ring_set_quorum(const struct ring_set *set, unsigned count)
{
    const unsigned stale = set->lost ? ring_set_max_stale(set, count) : count / 2;
    return stale && stale >= count ? count : stale + 1;
}
static inline bool ring_set_has(const struct ring_set *set, int member)
{
    for (uint16_t i = 0; i < set->count; i++)
        if (set->members[i] == member)
            return true;
    return false;
}
/* Returns true if every member of `a` is in `b`. */
static inline bool ring_set_is_subset(const struct ring_set *a, const struct ring_set *b)
{
    for (uint16_t i = 0; i < a->count; i++)
        if (!ring_set_has(b, a->members[i]))
            return false;
    return true;
}
/* Returns true if both sets have the same members, in any order. */
static inline bool ring_set_equal(const struct ring_set *a, const struct ring_set *b)
{
    return a->count == b->count && ring_set_is_subset(a, b);
}
/* A pending range: a token range whose replicas change from `from` to `to`. The two sets are equal
 * while no member is available to take the range over.
 *
 * Writes go to both sets and must meet the consistency level in each. Reads go to `from` while any
 * member of `to` lacks data, and then to `to`. A coordinator that has not learned of that switch
 * still reads from `from`, so writes must keep going there for a while. The move ends
 * (RING_CHANGE_FINALIZED) once a quorum of `from` is known to have learned of the switch, because
 * those replicas reject such outdated reads. */
struct ring_move {
    int64_t after, upto; /* (after, upto] */
    struct ring_set from, to;
    struct ring_set lacking; /* members of `to` that have not streamed the data yet */
    uint64_t since;          /* epoch at which the read set, write set or `to` last changed */
};
struct ring_moves {                     /* the moves shared by a group of keyspaces */
    const struct base_slice *keyspaces; /* ascending */
    size_t keyspace_count;
    const struct ring_move *moves; /* ascending and disjoint; equal neighbours are merged */
    size_t count;
};
/* Returns the pending ranges of the keyspace, or NULL if it has none. */
const struct ring_moves *ring_find_keyspace_moves(const struct ring_state *state,
                                                  struct base_slice keyspace);
/* Returns the index of the single replica from which `member` can stream the range: the only old
 * replica, or the one that `member` replaces in its data centre while all others stay. Returns -1
 * if `member` must stream from a quorum of `from` in each data centre, as after the loss of one.
 *
 * A single source is not enough when several replicas change. Suppose that {A, B, C} becomes {A, D,
 * E} and that a QUORUM write reached only A and C. If D and E both streamed from B, they would form
 * a majority that lacks the write. */
int ring_move_find_source(const struct ring_state *state, const struct ring_move *move,
                          uint16_t member);
/* Returns true if all pending ranges, if any, only wait for members that are excluded from repair.
 * A completed repair is recorded only in this state. */
bool ring_is_stable(const struct ring_state *state);
/* Like ring_is_stable(), but considers only the pending ranges of one keyspace. */
bool ring_is_keyspace_stable(const struct ring_state *state, struct base_slice keyspace);
/* Returns true if the member must discard its local data in the keyspace after the transition from
 * `before` to `after`, because the data may include rows that the other replicas have deleted and
 * whose tombstones they have purged. `before` is NULL if the member was down and may have missed
 * any change. The data is stale in two cases:
 *  - The member joins an existing cluster with this change. It may have rows from an earlier
 *    attempt.
 *  - It is excluded from repair and still has to stream ranges of the keyspace, and either the
 *    exclusion is new, `before` is NULL, or the others have advanced the tombstone purge threshold
 *    (ring_repaired_s(), or that of struct ring_short_grace) without it. */
bool ring_is_data_stale(const struct ring_state *before, const struct ring_state *after,
                        struct base_uuid host_id, struct base_slice keyspace);

/* Topology changes: the payload of a log entry of kind MODEL_CHANGE_TOPOLOGY. */

enum ring_change_kind {
    /* The first log entry. Sets the cluster id and name, and adds the first member as a NORMAL
     * voter. */
    RING_CHANGE_FORM = 1,
    RING_CHANGE_JOIN = 2, /* adds a member with its tokens */
    /* Kind 3 is retired. It completed a join when only empty clusters could be joined. */
    /* Starts a decommission by removing the member's tokens. The member stays until its data has
     * been streamed and it proposes REMOVE itself. A member that leaves while still JOINING is
     * marked `gone` at once, so the cluster does not wait for its data. */
    RING_CHANGE_LEAVE = 4,
    /* Updates a member's address or version. Rejected if the data centre or rack differs, because
     * data would have to move. */
    RING_CHANGE_ADDRESS = 5,
    RING_CHANGE_REPLACE = 6,   /* a new member takes the tokens of the dead member `other` */
    RING_CHANGE_READY = 7,     /* the member has streamed all data of `spans` */
    RING_CHANGE_FINALIZED = 8, /* finalizes `spans`: their old replicas get no more writes */
    /* Removes the member permanently, without waiting for its data. What only it has is lost. */
    RING_CHANGE_REMOVE = 9,
    /* Records a completed repair in the member's repaired_s. Rejected with BUSY if ownership has
     * changed since the repair began. Each member repairs only its primary ranges, and an ownership
     * change may give it ranges that its last repair did not cover. Such a change therefore resets
     * every member's repaired_s to the minimum, ring_repaired_s(). */
    RING_CHANGE_REPAIRED = 10,
    RING_CHANGE_VOTER = 11, /* the member replaces `other` as a voter */
    /* Quorum recovery. `hosts`, which include a majority of the voters, are permanently lost. The
     * survivors continue as a new group whose first epoch is `since` (see ring_group()). */
    RING_CHANGE_RECOVER = 13,
    /* Excludes a down member from repair, so that the others can purge tombstones without it. It
     * keeps its tokens and streams all its data again when it returns. Rejected with BUSY if it
     * shares ranges with another excluded member, or is the only source of a pending range. */
    RING_CHANGE_EXCLUDE = 14,
    /* Like RING_CHANGE_EXCLUDE, but proposed by the member itself because its data is too old to be
     * served. It is accepted even if another replica of the same ranges is already excluded: the
     * member's data is unusable either way, so a rejection would preserve nothing. */
    RING_CHANGE_REBUILD = 15,
    /* Like RING_CHANGE_REPAIRED, with the same fields, for a repair of the tables with a short
     * grace. It is also rejected with BUSY if a table's grace has become short since the repair
     * began. */
    RING_CHANGE_SHORT_GRACE_REPAIRED = 16,
};
#define RING_LOST_MAX (RING_MEMBERS_MAX - 1)
struct ring_span { /* the token range (after, upto] of a keyspace */
    struct base_slice keyspace;
    int64_t after, upto;
};
struct ring_change {
    enum ring_change_kind kind;
    struct base_uuid host_id;            /* all kinds */
    struct base_uuid cluster_id;         /* FORM */
    struct base_slice cluster_name;      /* FORM */
    struct base_slice address, dc, rack; /* FORM, JOIN, ADDRESS, REPLACE */
    uint8_t version;                     /* FORM, JOIN, ADDRESS, REPLACE; 0 counts as 1 */
    const int64_t *tokens;               /* FORM, JOIN: ascending, not yet in use */
    size_t token_count;
    struct base_uuid other;        /* REPLACE, VOTER */
    const struct ring_span *spans; /* READY, FINALIZED: by keyspace, then ascending, no overlaps */
    size_t span_count;
    int64_t repaired_s; /* REPAIRED */
    /* REPAIRED: the epoch at which the repair began. RECOVER: the epoch of the new snapshot.
     * REMOVE: the epoch in which the member handed over its change logs, or 0 if it did not. */
    uint64_t since;
    const struct base_uuid *hosts; /* RECOVER: ascending */
    size_t host_count;
};
/* Each quorum recovery starts a new group, that is, a new incarnation of the metadata log. An epoch
 * consists of the group number (from bit RING_GROUP_SHIFT up), a random branch number (from bit
 * RING_BRANCH_SHIFT up) and a counter. All epochs of the new group are higher than any that the old
 * group can reach, so a node that remains in the old group is behind every node of the new one. The
 * branch number keeps apart the epochs of two groups that were recovered from the same one by
 * mistake. */
enum { RING_GROUP_SHIFT = 40, RING_BRANCH_SHIFT = 20 };
/* Returns the group number of an epoch. */
static inline uint64_t ring_group(uint64_t epoch)
{
    return epoch >> RING_GROUP_SHIFT;
}
/* Returns the first epoch of the group after that of `epoch`. The second argument is any random
 * number and selects the branch. */
static inline uint64_t ring_next_group_epoch(uint64_t epoch, uint64_t random_value)
{
    const uint64_t branches = (UINT64_C(1) << (RING_GROUP_SHIFT - RING_BRANCH_SHIFT)) - 1;
    return ((ring_group(epoch) + 1) << RING_GROUP_SHIFT) |
           ((random_value % branches + 1) << RING_BRANCH_SHIFT);
}
#define RING_SPANS_MAX (1u << 20)
/* Appends the encoded change to `out`, which keeps its length on failure. */
BASE_MUST int ring_change_encode(const struct ring_change *change, struct base_buf *out);
/* Returns the kind byte of an encoded change without validating it. For corrupt input the result
 * may be 0 or an unknown kind. */
unsigned ring_change_kind(struct base_slice bytes);
/* Decodes a change, allocating its slices and arrays in `arena`. Returns CORRUPT, NOMEM, or VERSION
 * for a kind or format that this program does not know. */
BASE_MUST int ring_change_decode(struct base_arena *arena, struct base_slice bytes,
                                 struct ring_change *out, struct base_err *err);
/* Sets *out to a new snapshot at `epoch` with the change applied; RECOVER uses its own `since` as
 * the epoch instead. `schema` lists the keyspaces whose data must move, and may be NULL.
 *
 * JOINING members that lack no data become NORMAL. LEAVING members that are `gone` and no longer
 * replicate anything are dropped. Voters are added up to RING_VOTERS_MAX, spread over data centres
 * and racks.
 *
 * Returns EXISTS, NOTFOUND, BUSY, INVALID, VERSION (the member's version is below the cluster's),
 * LIMIT or NOMEM, with a message for the user. */
BASE_MUST int ring_state_apply(const struct ring_state *state, const struct ring_change *change,
                               uint64_t epoch, const struct model_schema *schema,
                               struct ring_state **out, struct base_err *err);
/* Sets *out to a new snapshot with the same members at `epoch`, after the schema changed from
 * `before` to `after` (either may be NULL). Starts range movements for keyspaces whose replication
 * changed. */
BASE_MUST int ring_state_advance(const struct ring_state *state, uint64_t epoch,
                                 const struct model_schema *before,
                                 const struct model_schema *after, struct ring_state **out,
                                 struct base_err *err);

/* Token allocation. */

/* Allocates `count` unused tokens, in ascending order, for a new member in `dc` and `rack`. The
 * tokens minimize the highest load of any member, relative to its number of tokens, both at
 * replication factor `rf` (Cassandra: allocate_tokens_for_local_replication_factor = 3) and at
 * factor 1. The first member of a data centre gets the tokens of ring_allocate_evenly_spaced(),
 * shifted to avoid those in use.
 *
 * The result is deterministic: all nodes compute the same tokens from the same state. It takes
 * about 5 ms with 1,000 members of 16 tokens. Returns INVALID if `count` is 0 or too large, `rf` is
 * 0 or a name is invalid; LIMIT if the cluster is full; or NOMEM. */
BASE_MUST int ring_allocate(const struct ring_state *state, struct base_slice dc,
                            struct base_slice rack, size_t count, unsigned rf, int64_t *tokens,
                            struct base_err *err);

/* Placements. */

struct ring_range {
    /* The range is (previous upto, upto]. The first range starts after INT64_MIN, and the last ends
     * at INT64_MAX. */
    int64_t upto;
    struct ring_set read, write;  /* share one array unless the range is pending */
    const struct ring_move *move; /* NULL unless the range is pending */
};
/* The replicas of all ranges for one replication setting and one snapshot, to which it holds a
 * reference. Immutable and thread-safe. */
struct ring_placement {
    struct ring_state *state;
    struct base_arena arena;         /* owns `ranges` and `dcs` */
    const struct ring_range *ranges; /* ascending, adjacent, covering all tokens */
    size_t range_count;
    unsigned rf_total;  /* configured factor, summed over all data centres */
    struct ring_dc_rf { /* NetworkTopologyStrategy only: factor per data centre */
        struct base_slice dc;
        unsigned rf;
    } * dcs;
    size_t dc_count;
    bool per_dc; /* NetworkTopologyStrategy */
    /* The time, in seconds, before which all replicas have all tombstones. This is
     * ring_repaired_s(), or INT64_MAX with one replica and no pending ranges, when there is nothing
     * to repair. */
    int64_t repaired_s;
    int refs; /* atomic */
};
/* Sets *out to a new placement with one reference. It includes the pending ranges of `keyspace`;
 * with an empty name it is the placement after all movements have finished.
 *
 * `replication` is as in model_keyspace, validated by cql/. Its class is SimpleStrategy,
 * NetworkTopologyStrategy, LocalStrategy (only the member `local`) or EverywhereStrategy. As in
 * Cassandra, NetworkTopologyStrategy uses every rack of a data centre before it repeats one. A data
 * centre with fewer members than its factor has one replica per member.
 *
 * Returns INVALID for an unknown class or an invalid factor, or NOMEM. */
BASE_MUST int ring_placement_new(struct ring_state *state, struct base_slice keyspace,
                                 const struct model_options *replication, struct base_uuid local,
                                 struct ring_placement **out, struct base_err *err);
/* Add and drop a reference. Both are thread-safe. Dropping the last reference frees the placement;
 * NULL is ignored. */
struct ring_placement *ring_placement_acquire(struct ring_placement *placement);
void ring_placement_release(struct ring_placement *placement);
/* Returns the range that contains `token`, in O(log n). */
const struct ring_range *ring_placement_find(const struct ring_placement *placement, int64_t token);
/* Returns the replication factor of a data centre, or the total factor unless the strategy is
 * NetworkTopologyStrategy. */
unsigned ring_placement_rf(const struct ring_placement *placement, struct base_slice dc);
/* Returns the time before which tombstones may be purged: gc_grace_seconds have passed, and all
 * replicas have them. `repaired_s` comes from a placement. */
static inline int64_t ring_gc_before(int64_t repaired_s, int32_t gc_grace_s, int64_t now_s)
{
    return now_s - gc_grace_s < repaired_s ? now_s - gc_grace_s : repaired_s;
}
/* Fills `bounds` with the token ranges for which the member receives writes, as ascending (after,
 * upto] pairs with neighbours merged. `bounds` must hold 2 * range_count values. Returns the number
 * of pairs. */
size_t ring_placement_get_write_ranges(const struct ring_placement *placement,
                                       struct base_uuid host_id, int64_t *bounds);
/* Like ring_placement_get_write_ranges(), for the ranges that the member serves reads for. These
 * exclude pending ranges whose data is still being streamed to it. */
size_t ring_placement_get_read_ranges(const struct ring_placement *placement,
                                      struct base_uuid host_id, int64_t *bounds);
/* Returns the fraction of the ring, from 0 to 1, for which the member is a read replica (nodetool's
 * "Owns (effective)"). The sum over all members is the number of replicas. */
double ring_placement_get_ownership(const struct ring_placement *placement,
                                    struct base_uuid host_id);

#endif
