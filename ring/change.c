/* Topology changes: encoding (docs/formats/catalog.md), validation, and application to a snapshot.
 *
 * A voter is a member that acts as a Paxos acceptor of the metadata log. A `gone` member has left
 * and the cluster does not wait for its data. An `excluded` member is excluded from repair: the
 * others purge tombstones without it, so it must stream its data again. A move is a pending range,
 * and a span is a token range of one keyspace. A snapshot's `placement_epoch` is the last epoch at
 * which a read set or write set changed.
 *
 * Invariants:
 *  1. A decoded change is well-formed. ring_state_apply() decides whether it is valid for a given
 *     state.
 *  2. Applying a change depends only on the state and the change, so all nodes that apply the same
 *     log have the same snapshot.
 *  3. A rejected change has no effect: the state is unchanged and no new snapshot is returned. */
#include <limits.h>

#include "model/schema/tombstone_gc.h"
#include "ring/ring_private.h"

enum { FORMAT_VERSION = 2, KIND_COUNT = RING_CHANGE_SHORT_GRACE_REPAIRED + 1 };

/* Flags for the fields that a kind of change carries in addition to the host id. */
enum {
    HAS_LOCATION = 1, /* address, data centre, rack and version */
    HAS_TOKENS = 2,
    HAS_CLUSTER = 4,    /* cluster id and name */
    HAS_OTHER_HOST = 8, /* the id of the replaced member or voter */
    HAS_SPANS = 16,     /* token ranges */
    HAS_REPAIR = 32,    /* the repair's start time and epoch */
    /* the lost hosts and the new epoch of a quorum recovery */
    HAS_LOST_HOSTS = 128
};
static const uint8_t fields_by_kind[KIND_COUNT] = {
    [RING_CHANGE_FORM] = HAS_CLUSTER | HAS_LOCATION | HAS_TOKENS,
    [RING_CHANGE_JOIN] = HAS_LOCATION | HAS_TOKENS,
    [RING_CHANGE_ADDRESS] = HAS_LOCATION,
    [RING_CHANGE_REPLACE] = HAS_LOCATION | HAS_OTHER_HOST,
    [RING_CHANGE_READY] = HAS_SPANS,
    [RING_CHANGE_FINALIZED] = HAS_SPANS,
    [RING_CHANGE_REPAIRED] = HAS_REPAIR,
    [RING_CHANGE_VOTER] = HAS_OTHER_HOST,
    [RING_CHANGE_RECOVER] = HAS_LOST_HOSTS,
    [RING_CHANGE_SHORT_GRACE_REPAIRED] = HAS_REPAIR,
};

static bool is_valid_kind(unsigned kind)
{
    return kind < KIND_COUNT && (fields_by_kind[kind] || kind == RING_CHANGE_LEAVE ||
                                 kind == RING_CHANGE_REMOVE || ringi_is_exclusion(kind));
}

/* Returns true if there are 1 to RING_SPANS_MAX non-empty token ranges, sorted by keyspace and
 * token, without overlaps. */
static bool spans_valid(const struct ring_change *c)
{
    if (c->span_count == 0 || c->span_count > RING_SPANS_MAX)
        return false;
    for (size_t i = 0; i < c->span_count; i++) {
        const struct ring_span *span = &c->spans[i];
        int order = i ? base_slice_compare(span[-1].keyspace, span->keyspace) : -1;
        if (span->keyspace.len == 0 || span->after >= span->upto || order > 0 ||
            (order == 0 && span[-1].upto > span->after))
            return false;
    }
    return true;
}

/* Validates a change in isolation. Returns a message for the user, or NULL if it is well-formed. */
static const char *validate_change(const struct ring_change *c)
{
    unsigned field_mask = fields_by_kind[c->kind];

    if (model_uuid_is_zero(c->host_id))
        return "the host id is zero";
    if (field_mask & HAS_LOCATION && !ring_address_is_valid(c->address))
        return "the address is not HOST:PORT";
    if (field_mask & HAS_LOCATION && (!ringi_name_valid(c->dc) || !ringi_name_valid(c->rack)))
        return "the data centre or rack name is empty or invalid";
    if (field_mask & HAS_TOKENS && !ringi_tokens_valid(c->tokens, c->token_count))
        return "the token list is empty, too long or unsorted";
    if (field_mask & HAS_CLUSTER &&
        (model_uuid_is_zero(c->cluster_id) || !ringi_cluster_name_valid(c->cluster_name)))
        return "the cluster has no id or no name";
    if (field_mask & HAS_OTHER_HOST && model_uuid_is_zero(c->other))
        return "the id of the replaced host is zero";
    if (field_mask & HAS_REPAIR && !ringi_time_valid(c->repaired_s))
        return "invalid repair time";
    if (field_mask & HAS_LOST_HOSTS && !ringi_is_recovery_valid(c))
        return "the list of lost members is empty, unsorted or invalid";
    return field_mask & HAS_SPANS && !spans_valid(c) ? "the range list is empty or unsorted" : NULL;
}

/* Encoding and decoding. */

/* Encodes the spans. A keyspace name is written only with its first span, and is empty after. */
static void put_spans(const struct ring_change *c, struct base_buf *out)
{
    base_buf_add_varint(out, c->span_count);
    for (size_t i = 0; i < c->span_count; i++) {
        const struct ring_span *span = &c->spans[i];
        bool same_keyspace = i && base_slice_equal(span[-1].keyspace, span->keyspace);
        base_buf_add_bytes(out, same_keyspace ? (struct base_slice){0} : span->keyspace);
        base_buf_add_le64(out, (uint64_t)span->after);
        base_buf_add_le64(out, (uint64_t)span->upto);
    }
}

int ring_change_encode(const struct ring_change *c, struct base_buf *out)
{
    size_t before = out->len;
    BASE_ASSERT(is_valid_kind(c->kind));

    unsigned field_mask = fields_by_kind[c->kind];
    base_buf_add_u8(out, FORMAT_VERSION);
    base_buf_add_u8(out, (uint8_t)c->kind);
    base_buf_add(out, c->host_id.bytes, sizeof c->host_id.bytes);

    if (field_mask & HAS_CLUSTER) {
        base_buf_add(out, c->cluster_id.bytes, sizeof c->cluster_id.bytes);
        base_buf_add_bytes(out, c->cluster_name);
    }
    if (field_mask & HAS_LOCATION) {
        base_buf_add_bytes(out, c->address);
        base_buf_add_bytes(out, c->dc);
        base_buf_add_bytes(out, c->rack);
        base_buf_add_u8(out, c->version);
    }
    if (field_mask & HAS_TOKENS)
        ringi_add_tokens(out, c->tokens, c->token_count);
    if (field_mask & HAS_OTHER_HOST)
        base_buf_add(out, c->other.bytes, sizeof c->other.bytes);
    if (field_mask & HAS_REPAIR) {
        base_buf_add_le64(out, (uint64_t)c->repaired_s);
        base_buf_add_varint(out, c->since);
    }
    if (field_mask & HAS_LOST_HOSTS)
        ringi_add_recovery(c, out);
    if (c->kind == RING_CHANGE_REMOVE && c->since)
        base_buf_add_varint(out, c->since);
    if (field_mask & HAS_SPANS)
        put_spans(c, out);

    return base_buf_end_or_undo(out, before);
}

static int get_spans(struct base_reader *in, struct base_arena *arena, struct ring_change *c)
{
    enum { SIZE_MIN = 1 + 8 + 8 };
    uint64_t count;
    struct base_slice name = {0}, s;

    if (!base_get_varint(in, &count) || count > RING_SPANS_MAX ||
        base_reader_left(in) < count * SIZE_MIN)
        return BASE_E_CORRUPT;

    struct ring_span *spans = base_arena_alloc(arena, (size_t)(count + 1) * sizeof *spans);
    int rc = spans ? BASE_OK : BASE_E_NOMEM;
    for (size_t i = 0; i < count && rc == BASE_OK; i++) {
        int64_t after, upto;
        if (!base_get_bytes(in, &s) || !base_get_i64le(in, &after) || !base_get_i64le(in, &upto))
            return BASE_E_CORRUPT;
        if (s.len)
            rc = base_arena_copy(arena, s, &name);
        spans[i] = (struct ring_span){name, after, upto};
    }

    c->spans = spans;
    c->span_count = (size_t)count;
    return rc;
}

static int get_change(struct base_reader *in, struct base_arena *arena, struct ring_change *c)
{
    uint8_t version, kind;

    if (!base_get_u8(in, &version) || version == 0 || !base_get_u8(in, &kind))
        return BASE_E_CORRUPT;
    if (version != FORMAT_VERSION || kind >= KIND_COUNT)
        return BASE_E_VERSION;
    if (!is_valid_kind(kind) || !base_get_uuid(in, &c->host_id))
        return BASE_E_CORRUPT;

    unsigned field_mask = fields_by_kind[kind];
    c->kind = (enum ring_change_kind)kind;

    if (field_mask & HAS_CLUSTER) {
        if (!base_get_uuid(in, &c->cluster_id))
            return BASE_E_CORRUPT;
        BASE_TRY(ringi_get_text(in, arena, &c->cluster_name));
    }
    if (field_mask & HAS_LOCATION) {
        BASE_TRY(ringi_get_text(in, arena, &c->address));
        BASE_TRY(ringi_get_text(in, arena, &c->dc));
        BASE_TRY(ringi_get_text(in, arena, &c->rack));
        if (!base_get_u8(in, &c->version))
            return BASE_E_CORRUPT;
    }
    if (field_mask & HAS_TOKENS)
        BASE_TRY(ringi_get_tokens(in, arena, &c->tokens, &c->token_count));
    if (field_mask & HAS_OTHER_HOST && !base_get_uuid(in, &c->other))
        return BASE_E_CORRUPT;
    if (field_mask & HAS_REPAIR &&
        (!base_get_i64le(in, &c->repaired_s) || !base_get_varint(in, &c->since)))
        return BASE_E_CORRUPT;
    if (field_mask & HAS_LOST_HOSTS)
        BASE_TRY(ringi_get_recovery(in, arena, c));
    if (field_mask & HAS_SPANS)
        BASE_TRY(get_spans(in, arena, c));

    if (kind == RING_CHANGE_REMOVE && base_reader_left(in) &&
        (!base_get_varint(in, &c->since) || !c->since))
        return BASE_E_CORRUPT;
    return base_reader_left(in) ? BASE_E_CORRUPT : BASE_OK;
}

int ring_change_decode(struct base_arena *arena, struct base_slice bytes, struct ring_change *out,
                       struct base_err *err)
{
    struct base_reader in = base_reader(bytes);
    *out = (struct ring_change){0};
    int rc = get_change(&in, arena, out);
    if (rc == BASE_E_NOMEM)
        base_err_set(err, rc, "topology change: out of memory");
    else if (rc == BASE_E_VERSION)
        base_err_set(err, rc, "topology change: written by a newer release; upgrade this node");
    else if (rc != BASE_OK)
        base_err_set(err, rc, "topology change: malformed data (expected format version %d)",
                     FORMAT_VERSION);
    else if (validate_change(out))
        rc = base_err_set(err, BASE_E_CORRUPT, "topology change: %s", validate_change(out));
    if (rc != BASE_OK)
        *out = (struct ring_change){0};
    return rc;
}

unsigned ring_change_kind(struct base_slice bytes)
{
    return bytes.len > 1 ? bytes.data[1] : 0; /* the kind follows the version byte */
}

/* Preconditions. */

static int check_form(const struct ring_state *state, struct base_err *err)
{
    return state->member_count == 0
               ? BASE_OK
               : base_err_set(err, BASE_E_EXISTS, "cluster \"%.*s\" has already been formed",
                              BASE_SLICE_ARG(state->cluster_name));
}

/* Returns EXISTS if a member other than the one with index `member` has `address`, or INVALID if
 * some member could not parse it. */
static int check_address_free(const struct ring_state *state, struct base_slice address, int member,
                              struct base_err *err)
{
    const uint8_t *colon = memrchr(address.data, ':', address.len);
    if (colon - address.data > RING_SHORT_HOST_LEN_MAX &&
        ring_cluster_version(state) < RING_LONG_HOSTS_VERSION)
        return base_err_set(err, BASE_E_INVALID,
                            "broadcast_address has more than %d characters; upgrade all members "
                            "first, or use a shorter name",
                            RING_SHORT_HOST_LEN_MAX);

    int other = ring_member_find_address(state, address);
    if (other < 0 || other == member)
        return BASE_OK;
    return base_err_set(err, BASE_E_EXISTS, "address %.*s is already used by member %s",
                        BASE_SLICE_ARG(address),
                        base_uuid_text(state->members[other].host_id).text);
}

static int find_member(const struct ring_state *state, struct base_uuid host_id, int *member,
                       struct base_err *err)
{
    *member = ring_member_find(state, host_id);
    if (*member >= 0)
        return BASE_OK;
    return base_err_set(err, BASE_E_NOTFOUND, "host %s is not a member",
                        base_uuid_text(host_id).text);
}

/* Returns the message version of the change's host. A change without one implies version 1. */
static uint8_t host_version(const struct ring_change *c)
{
    return c->version ? c->version : 1;
}

/* Rejects a node whose version is below the cluster's, since the members may already have agreed on
 * entries that need the newer version. */
static int check_cluster_version(const struct ring_state *state, const struct ring_change *c,
                                 struct base_err *err)
{
    unsigned needed = ring_cluster_version(state);
    if (host_version(c) >= needed)
        return BASE_OK;
    return base_err_set(
        err, BASE_E_VERSION,
        "host %s supports message version %u, but the cluster uses version %u; upgrade that host",
        base_uuid_text(c->host_id).text, host_version(c), needed);
}

/* Checks that a NORMAL member other than `member` remains, to serve as a voter. */
static int check_not_last_member(const struct ring_state *state, int member, struct base_err *err)
{
    for (size_t i = 0; i < state->member_count; i++)
        if ((int)i != member && state->members[i].state == RING_MEMBER_NORMAL)
            return BASE_OK;
    return base_err_set(err, BASE_E_INVALID, "cannot remove the last member of the cluster");
}

/* Checks the preconditions of JOIN and REPLACE. */
static int check_join(const struct ring_state *state, const struct ring_change *c,
                      struct base_err *err)
{
    int other = -1;

    if (state->member_count == 0)
        return base_err_set(err, BASE_E_INVALID, "there is no cluster to join");

    if (ring_member_find(state, c->host_id) >= 0)
        return base_err_set(err, BASE_E_EXISTS, "host %s is already a member",
                            base_uuid_text(c->host_id).text);
    BASE_TRY(check_cluster_version(state, c, err));

    if (c->kind == RING_CHANGE_REPLACE)
        BASE_TRY(find_member(state, c->other, &other, err));
    BASE_TRY(check_address_free(state, c->address, other, err));
    if (other >= 0 && state->members[other].state != RING_MEMBER_NORMAL &&
        !state->members[other].excluded)
        return base_err_set(
            err, BASE_E_INVALID,
            "cannot replace a member that is %s; remove it, then join as a new node",
            state->members[other].state == RING_MEMBER_JOINING ? "joining" : "leaving");
    if (other >= 0)
        BASE_TRY(check_not_last_member(state, other, err));

    if (state->member_count >= RING_MEMBERS_MAX)
        return base_err_set(err, BASE_E_LIMIT, "the cluster already has the maximum of %d members",
                            RING_MEMBERS_MAX);

    for (size_t i = 0; i < c->token_count; i++)
        if (state->ring_count &&
            ring_lookup(state->ring, state->ring_count, c->tokens[i])->token == c->tokens[i])
            return base_err_set(err, BASE_E_EXISTS, "token %lld belongs to another member",
                                (long long)c->tokens[i]);
    return BASE_OK;
}

/* Checks the preconditions of LEAVE and REMOVE. */
static int check_leave(const struct ring_state *state, const struct ring_change *c,
                       struct base_err *err)
{
    int member;
    BASE_TRY(find_member(state, c->host_id, &member, err));
    if (c->kind == RING_CHANGE_LEAVE && state->members[member].state == RING_MEMBER_LEAVING)
        return base_err_set(err, BASE_E_EXISTS, "the member is already leaving");
    return check_not_last_member(state, member, err);
}

/* Checks the preconditions of ADDRESS: the new address is free, the version is not below the
 * cluster's, and the data centre and rack are unchanged. */
static int check_address_change(const struct ring_state *state, const struct ring_change *c,
                                struct base_err *err)
{
    int member;
    BASE_TRY(find_member(state, c->host_id, &member, err));
    BASE_TRY(check_cluster_version(state, c, err));
    BASE_TRY(check_address_free(state, c->address, member, err));
    const struct ring_member *m = &state->members[member];
    if (!base_slice_equal(m->dc, c->dc) || !base_slice_equal(m->rack, c->rack))
        return base_err_set(
            err, BASE_E_INVALID,
            "cannot move host %s, which owns data, from data centre %.*s, rack %.*s to data centre "
            "%.*s, rack %.*s; restore the old names, or join as a new node",
            base_uuid_text(c->host_id).text, BASE_SLICE_ARG(m->dc), BASE_SLICE_ARG(m->rack),
            BASE_SLICE_ARG(c->dc), BASE_SLICE_ARG(c->rack));
    return BASE_OK;
}

/* Checks the preconditions of REPAIRED. The record states that all current replicas of the member's
 * primary ranges were repaired. That may be untrue if any replicas changed after the repair began
 * at epoch `since`, or if ranges are still moving, so both cases return BUSY. */
static int check_repair_record(const struct ring_state *state, const struct ring_change *c,
                               struct base_err *err)
{
    int member;
    BASE_TRY(find_member(state, c->host_id, &member, err));
    if (c->since > state->epoch)
        return base_err_set(err, BASE_E_INVALID, "the repair's start epoch is in the future");
    if (c->since < state->placement_epoch || !ring_is_stable(state))
        return base_err_set(err, BASE_E_BUSY, "range ownership has changed since the repair began");
    if (c->kind == RING_CHANGE_SHORT_GRACE_REPAIRED &&
        (c->since < state->short_grace.epoch ||
         ring_cluster_version(state) < RING_SHORT_GRACE_VERSION))
        return base_err_set(err, BASE_E_BUSY, "the repair may have left out a table");
    return BASE_OK;
}

/* Checks the preconditions of EXCLUDE and REBUILD: the member is NORMAL and is not the last such
 * member. EXCLUDE also requires that the other replicas can do without the member's data. REBUILD
 * skips that check, because the member itself has found its data too old to use. */
static int check_exclusion(const struct ring_state *state, const struct ring_change *c,
                           struct base_err *err)
{
    int member;
    BASE_TRY(find_member(state, c->host_id, &member, err));
    BASE_TRY(check_not_last_member(state, member, err));
    if (state->members[member].excluded)
        return base_err_set(err, BASE_E_EXISTS, "the member is already excluded from repair");
    if (state->members[member].state != RING_MEMBER_NORMAL)
        return base_err_set(err, BASE_E_INVALID,
                            "the member is joining or leaving; use removenode");
    const char *blocker = c->kind == RING_CHANGE_REBUILD
                              ? NULL
                              : ringi_find_exclusion_blocker(state, (uint16_t)member);
    return blocker ? base_err_set(err, BASE_E_BUSY, "%s; restart it, or use removenode", blocker)
                   : BASE_OK;
}

/* Checks that `other` is a voter, and that the member to replace it is NORMAL and not yet a
 * voter. */
static int check_voter_change(const struct ring_state *state, const struct ring_change *c,
                              struct base_err *err)
{
    int member, other;
    BASE_TRY(find_member(state, c->host_id, &member, err));
    BASE_TRY(find_member(state, c->other, &other, err));
    if (!state->members[other].voter || state->members[member].voter ||
        state->members[member].state != RING_MEMBER_NORMAL)
        return base_err_set(err, BASE_E_INVALID,
                            "cannot replace the voter: the old member is not a voter, or the new "
                            "member is not eligible");
    return BASE_OK;
}

/* Checks that the change is well-formed and that its preconditions hold in `state`. */
static int check_preconditions(const struct ring_state *state, const struct ring_change *c,
                               struct base_err *err)
{
    int member;
    const char *problem = is_valid_kind(c->kind) ? validate_change(c) : "unknown change type";
    if (problem)
        return base_err_set(err, BASE_E_INVALID, "topology change: %s", problem);

    switch (c->kind) {
    case RING_CHANGE_FORM:
        return check_form(state, err);
    case RING_CHANGE_JOIN:
    case RING_CHANGE_REPLACE:
        return check_join(state, c, err);
    case RING_CHANGE_LEAVE:
    case RING_CHANGE_REMOVE:
        return check_leave(state, c, err);
    case RING_CHANGE_ADDRESS:
        return check_address_change(state, c, err);
    case RING_CHANGE_READY:
    case RING_CHANGE_FINALIZED:
        return find_member(state, c->host_id, &member, err);
    case RING_CHANGE_REPAIRED:
    case RING_CHANGE_SHORT_GRACE_REPAIRED:
        return check_repair_record(state, c, err);
    case RING_CHANGE_VOTER:
        return check_voter_change(state, c, err);
    case RING_CHANGE_RECOVER:
        return ringi_check_recovery(state, c, err);
    case RING_CHANGE_EXCLUDE:
    case RING_CHANGE_REBUILD:
        return check_exclusion(state, c, err);
    }
    return base_err_set(err, BASE_E_INVALID, "topology change: unknown change type");
}

/* Building the new snapshot. */

/* Returns the index at which the host id is, or would be inserted, among the members. */
static size_t find_insert_position(const struct ring_state *state, struct base_uuid host_id)
{
    size_t at = 0;
    while (at < state->member_count &&
           memcmp(state->members[at].host_id.bytes, host_id.bytes, sizeof host_id.bytes) < 0)
        at++;
    return at;
}

/* Copies the members into `next`, inserting `new_member` in order unless it is NULL. Fills `map`
 * with the new index of each old member. */
static int copy_members(const struct ring_state *state, const struct ring_member *new_member,
                        struct ring_state *next, uint16_t *map)
{
    size_t count = state->member_count + (new_member != NULL),
           at = new_member ? find_insert_position(state, new_member->host_id) : count;
    struct ring_member *members = base_arena_alloc(&next->arena, (count + 1) * sizeof *members);
    int rc = members ? BASE_OK : BASE_E_NOMEM;
    for (size_t i = 0, from = 0; i < count && rc == BASE_OK; i++) {
        const struct ring_member *m = i == at ? new_member : &state->members[from];
        rc = ringi_member_copy(&next->arena, m, &members[i]);
        if (i != at)
            map[from++] = (uint16_t)i;
    }
    next->members = members;
    next->member_count = count;
    return rc;
}

/* Returns the members as a mutable array. This is safe because `next` is not shared yet. */
static struct ring_member *mutable_members(struct ring_state *next)
{
    BASE_ASSERT(next->refs == 1);
    return (struct ring_member *)next->members;
}

/* Makes the member NORMAL. A member that was excluded from repair takes part in repair again, so
 * its repaired_s counts towards the cluster's minimum once more. It has replaced its old data with
 * data streamed from the others, so it adopts their minimum instead of lowering it to the time of
 * its own last repair. */
static void set_member_normal(struct ring_state *next, struct ring_member *m)
{
    if (m->excluded) {
        m->repaired_s = ring_repaired_s(next);
        m->short_grace_repaired_s = next->short_grace.repaired_s;
    }
    m->state = RING_MEMBER_NORMAL;
    m->excluded = false;
}

/* Applies the change to the existing member that it concerns, which for REPLACE is the replaced
 * one. */
static void apply_member_change(struct ring_state *next, const struct ring_change *c)
{
    int at = ring_member_find(next, c->kind == RING_CHANGE_REPLACE ? c->other : c->host_id);
    struct ring_member *m = &mutable_members(next)[at];
    BASE_ASSERT(at >= 0);

    if (c->kind == RING_CHANGE_LEAVE || c->kind == RING_CHANGE_REMOVE ||
        c->kind == RING_CHANGE_REPLACE) {
        m->gone = c->kind != RING_CHANGE_LEAVE || m->state == RING_MEMBER_JOINING;
        m->state = RING_MEMBER_LEAVING;
        m->voter = false;
        m->token_count = 0;
        m->excluded = false;
    } else if (ringi_is_exclusion(c->kind)) {
        m->state = RING_MEMBER_JOINING;
        m->excluded = true;
        /* EXCLUDE concerns a member that is down, so it stops being a voter. REBUILD is proposed by
         * a running member, which remains a voter because the metadata log may need its vote for a
         * majority. */
        m->voter = m->voter && c->kind == RING_CHANGE_REBUILD;
    } else if (c->kind == RING_CHANGE_READY && m->excluded) {
        set_member_normal(next, m);
    } else if (c->kind == RING_CHANGE_ADDRESS) {
        m->address = c->address;
        m->version = host_version(c);
    } else if (c->kind == RING_CHANGE_REPAIRED && m->repaired_s < c->repaired_s) {
        m->repaired_s = c->repaired_s;
    } else if (c->kind == RING_CHANGE_SHORT_GRACE_REPAIRED &&
               m->short_grace_repaired_s < c->repaired_s) {
        m->short_grace_repaired_s = c->repaired_s;
    } else if (c->kind == RING_CHANGE_VOTER) {
        m->voter = true;
        mutable_members(next)[ring_member_find(next, c->other)].voter = false;
    }
}

/* Copies an unchanged ring, translating the member indexes through `map`. */
static int copy_ring(const struct ring_state *state, const uint16_t *map, struct ring_state *next)
{
    struct ring_token_entry *ring =
        base_arena_alloc(&next->arena, (state->ring_count + 1) * sizeof *ring);
    uint16_t *members = base_arena_alloc(&next->arena, (state->ring_count + 1) * sizeof *members);
    if (!ring || !members)
        return BASE_E_NOMEM;
    for (size_t i = 0; i < state->ring_count; i++) {
        ring[i] = state->ring[i];
        members[i] = map[state->ring_members[i]];
    }
    next->ring = ring;
    next->ring_members = members;
    next->ring_count = state->ring_count;
    return BASE_OK;
}

/* Updating member states from the pending ranges. */

static void mark_members(const struct ring_set *set, bool *marks)
{
    for (uint16_t i = 0; i < set->count; i++)
        marks[set->members[i]] = true;
}

/* Renumbers the members of `set` in place: index i becomes map[i]. */
static void remap_set(const struct ring_set *set, const uint16_t *map)
{
    uint16_t *members = (uint16_t *)set->members;
    for (uint16_t i = 0; i < set->count; i++)
        members[i] = map[members[i]];
}

/* Resets every member's repaired_s to the cluster's minimum if the transition may have changed
 * range ownership. A member's repaired_s covers the primary ranges that it had when it repaired. It
 * may now be the primary replica of a range that another member repaired longer ago, and only the
 * minimum is certain to hold for every range. */
static void reset_repair_times(const struct ringi_transition *step)
{
    struct ring_state *next = step->next;
    int64_t least = ring_repaired_s(step->before);
    for (size_t i = 0; i < next->member_count; i++)
        if (step->may_change_placement || next->placement_epoch == next->epoch)
            mutable_members(next)[i].repaired_s = least;
}

/* Lists the tables that the short-grace horizon does not cover after a change of the schema. A new
 * table is covered, because it has no tombstone that is older than the horizon. */
static int list_uncovered_tables(const struct ringi_transition *step)
{
    struct ring_state *next = step->next;
    struct base_buf ids;
    base_buf_init_in_arena(&ids, &next->arena, SIZE_MAX / 2);

    for (size_t i = 0; i < step->schema_after->table_count; i++) {
        const struct model_table *table = step->schema_after->tables_by_id[i],
                                 *old =
                                     model_gc_has_short_grace(&table->options)
                                         ? model_schema_table_by_id(step->schema_before, table->id)
                                         : NULL;
        if (!old)
            continue;
        if (!model_gc_has_short_grace(&old->options))
            next->short_grace.epoch = next->epoch;
        else if (!ringi_is_uncovered(step->before, table->id))
            continue;
        BASE_TRY(base_buf_put_slice(&ids, base_slice(table->id.bytes, sizeof table->id.bytes)));
    }

    next->short_grace.uncovered = base_buf_view(&ids);
    return BASE_OK;
}

/* Brings step->next->short_grace up to date. The members' times fall back to the horizon if they no
 * longer prove anything beyond it: ranges may have other primary replicas, as for
 * reset_repair_times(), or another table must be repaired. The horizon thus advances only after
 * every member has repaired every uncovered table. */
static int update_short_grace(const struct ringi_transition *step)
{
    struct ring_state *next = step->next;
    struct ring_short_grace *grace = &next->short_grace;
    int64_t least_s = INT64_MAX;

    BASE_TRY(base_arena_copy(&next->arena, grace->uncovered, &grace->uncovered));
    if (!step->change && step->schema_before && step->schema_after &&
        ring_cluster_version(next) >= RING_SHORT_GRACE_VERSION)
        BASE_TRY(list_uncovered_tables(step));

    for (size_t i = 0; i < next->member_count; i++) {
        struct ring_member *m = &mutable_members(next)[i];
        if (step->may_change_placement || next->placement_epoch == next->epoch ||
            grace->epoch == next->epoch)
            m->short_grace_repaired_s = grace->repaired_s;
        if (m->token_count && !m->excluded && m->short_grace_repaired_s < least_s)
            least_s = m->short_grace_repaired_s;
    }

    if (least_s != INT64_MAX && least_s > grace->repaired_s)
        *grace = (struct ring_short_grace){.repaired_s = least_s, .epoch = grace->epoch};
    return BASE_OK;
}

/* Drops the `gone` members that are not part of any pending range, and renumbers the others.
 * `involved[i]` is true if member i is part of one. `map` is scratch space with an element per
 * member. */
static void drop_members(struct ring_state *next, const bool *involved, uint16_t *map)
{
    struct ring_member *members = mutable_members(next);
    size_t count = 0;

    for (size_t i = 0; i < next->member_count; i++) {
        map[i] = (uint16_t)count;
        if (!members[i].gone || involved[i])
            members[count++] = members[i];
    }

    if (count == next->member_count)
        return;

    next->member_count = count;
    uint16_t *primaries = (uint16_t *)next->ring_members;
    for (size_t i = 0; i < next->ring_count; i++)
        primaries[i] = map[primaries[i]];

    for (size_t g = 0; g < next->moves_count; g++)
        for (size_t i = 0; i < next->moves[g].count; i++) {
            const struct ring_move *move = &next->moves[g].moves[i];
            remap_set(&move->from, map);
            remap_set(&move->to, map);
            remap_set(&move->lacking, map);
        }
}

/* Adds voters up to RING_VOTERS_MAX. Prefers the data centre with the fewest voters, then the rack
 * with the fewest, then the lowest host id. */
static void choose_voters(struct ring_state *next)
{
    struct ring_member *members = mutable_members(next);

    for (size_t voters = ring_voter_count(next); voters < RING_VOTERS_MAX; voters++) {
        struct ring_member *best = NULL;
        unsigned best_score = UINT_MAX;
        for (size_t i = 0; i < next->member_count; i++) {
            unsigned score = 0;
            if (members[i].voter || members[i].state != RING_MEMBER_NORMAL)
                continue;
            for (size_t k = 0; k < next->member_count; k++)
                if (members[k].voter && base_slice_equal(members[k].dc, members[i].dc))
                    score += base_slice_equal(members[k].rack, members[i].rack)
                                 ? RING_VOTERS_MAX + 1
                                 : RING_VOTERS_MAX;
            if (score < best_score) {
                best_score = score;
                best = &members[i];
            }
        }

        if (!best)
            return;
        best->voter = true;
    }
}

/* Promotes JOINING members that lack no data, drops departed members, and adds voters. */
static int update_member_states(struct ring_state *next, struct base_arena *scratch)
{
    struct ring_member *members = mutable_members(next);
    size_t count = next->member_count;
    bool *involved = base_arena_zalloc(scratch, count * sizeof *involved);
    bool *lacks = base_arena_zalloc(scratch, count * sizeof *lacks);
    uint16_t *map = base_arena_alloc(scratch, count * sizeof *map);

    if (!involved || !lacks || !map)
        return BASE_E_NOMEM;

    for (size_t g = 0; g < next->moves_count; g++)
        for (size_t i = 0; i < next->moves[g].count; i++) {
            const struct ring_move *move = &next->moves[g].moves[i];
            mark_members(&move->from, involved);
            mark_members(&move->to, involved);
            mark_members(&move->lacking, lacks);
        }

    for (size_t i = 0; i < count; i++)
        if (members[i].state == RING_MEMBER_JOINING && !lacks[i])
            set_member_normal(next, &members[i]);

    drop_members(next, involved, map);
    choose_voters(next);
    return BASE_OK;
}

/* Builds the members, ring and pending ranges of step->next. `new_member` is added unless it is
 * NULL. Fills step->map with the new index of each old member. */
static int fill_snapshot(struct ringi_transition *step, const struct ring_member *new_member)
{
    const struct ring_state *state = step->before;
    const struct ring_change *c = step->change;
    struct ring_state *next = step->next;
    struct base_slice name =
        c && c->kind == RING_CHANGE_FORM ? c->cluster_name : state->cluster_name;
    bool distinct = true;

    BASE_TRY(copy_members(state, new_member, next, step->map));
    if (c && (!new_member || c->kind == RING_CHANGE_REPLACE))
        apply_member_change(next, c);
    if (c && c->kind == RING_CHANGE_ADDRESS)
        BASE_TRY(
            base_arena_copy(&next->arena, c->address,
                            &mutable_members(next)[ring_member_find(next, c->host_id)].address));

    BASE_TRY(step->may_change_placement ? ringi_build_ring(next, &distinct)
                                        : copy_ring(state, step->map, next));
    if (name.len)
        BASE_TRY(base_arena_copy(&next->arena, name, &next->cluster_name));

    BASE_ASSERT(distinct); /* checked by check_join() */

    BASE_TRY(ringi_compute_moves(step));
    reset_repair_times(step);
    BASE_TRY(update_short_grace(step));
    return update_member_states(next, &step->scratch);
}

/* Returns whether the change, which may be NULL, removes a member whose change logs a feed needs.
 * One that is still joining for the first time counts only if it has handed them over, because the
 * previous replicas of its ranges have captured its writes. */
static bool loses_member(const struct ring_state *state, const struct ring_change *c)
{
    enum { COUNTS_LOSSES_VERSION = 4, COUNTS_HANDOVERS_VERSION = 5 };
    if (!c || (c->kind != RING_CHANGE_REMOVE && c->kind != RING_CHANGE_REPLACE))
        return false;
    const struct ring_member *m = &state->members[ring_member_find(
        state, c->kind == RING_CHANGE_REPLACE ? c->other : c->host_id)];
    if (c->kind == RING_CHANGE_REMOVE && c->since)
        return ring_cluster_version(state) >= COUNTS_HANDOVERS_VERSION;
    return !m->gone && (m->state != RING_MEMBER_JOINING || m->excluded) &&
           ring_cluster_version(state) >= COUNTS_LOSSES_VERSION;
}

/* Sets *out to the snapshot at `epoch` that results from `step`, with one reference. */
static int make_snapshot(struct ringi_transition *step, const struct ring_member *new_member,
                         uint64_t epoch, struct ring_state **out, struct base_err *err)
{
    const struct ring_change *c = step->change;
    struct ring_state *next = ring_state_new();

    base_arena_init(&step->scratch);
    step->map = base_arena_alloc(&step->scratch, step->before->member_count * sizeof *step->map);
    int rc = next && step->map ? BASE_OK : BASE_E_NOMEM;

    if (rc == BASE_OK) {
        next->epoch = epoch;
        next->cluster_id =
            c && c->kind == RING_CHANGE_FORM ? c->cluster_id : step->before->cluster_id;
        next->former_member_count =
            step->before->former_member_count + loses_member(step->before, c);
        next->short_grace = step->before->short_grace;
        step->next = next;
        rc = fill_snapshot(step, new_member);
    }

    base_arena_fini(&step->scratch);
    if (rc != BASE_OK) {
        ring_state_release(next);
        return base_err_explain(err, rc, "topology change");
    }

    *out = next;
    return BASE_OK;
}

int ring_state_apply(const struct ring_state *state, const struct ring_change *c, uint64_t epoch,
                     const struct model_schema *schema, struct ring_state **out,
                     struct base_err *err)
{
    *out = NULL;
    BASE_TRY(check_preconditions(state, c, err));

    if (c->kind == RING_CHANGE_RECOVER)
        return ringi_apply_recovery(state, c, schema, out, err);

    unsigned field_mask = fields_by_kind[c->kind];
    bool adds_member = field_mask & HAS_LOCATION && c->kind != RING_CHANGE_ADDRESS;
    struct ring_member new_member = {
        .host_id = c->host_id,
        .state = c->kind == RING_CHANGE_FORM ? RING_MEMBER_NORMAL : RING_MEMBER_JOINING,
        .address = c->address,
        .dc = c->dc,
        .rack = c->rack,
        .tokens = c->tokens,
        .token_count = (uint32_t)c->token_count,
        .version = host_version(c),
    };

    if (c->kind == RING_CHANGE_REPLACE) {
        const struct ring_member *other = &state->members[ring_member_find(state, c->other)];
        new_member.tokens = other->tokens;
        new_member.token_count = other->token_count;
    }

    struct ringi_transition step = {
        .before = state,
        .change = c,
        .schema_before = schema,
        .schema_after = schema,
        .may_change_placement = !(field_mask & (HAS_SPANS | HAS_REPAIR)) &&
                                c->kind != RING_CHANGE_ADDRESS && c->kind != RING_CHANGE_VOTER,
    };
    return make_snapshot(&step, adds_member ? &new_member : NULL, epoch, out, err);
}

int ring_state_advance(const struct ring_state *state, uint64_t epoch,
                       const struct model_schema *before, const struct model_schema *after,
                       struct ring_state **out, struct base_err *err)
{
    struct ringi_transition step = {
        .before = state, .schema_before = before, .schema_after = after};
    *out = NULL;
    return make_snapshot(&step, NULL, epoch, out, err);
}
