/* Cluster membership snapshots: reference counting, lookups, validation and serialization
 * (docs/formats/catalog.md).
 *
 * A move is a pending range, whose replicas change from the set `from` to the set `to`; `lacking`
 * holds those that have yet to stream its data. Keyspaces with identical moves share one group of
 * moves. A voter is a Paxos acceptor of the metadata log.
 *
 * ring_state_decode() verifies these invariants, because its input comes from disk or a peer.
 * ring_state_check() verifies them too, except that it does not detect duplicates within a set.
 *  1. Members are in strictly ascending order of host id, and no id is zero. Members that are not
 *     LEAVING have distinct addresses.
 *  2. A member's tokens are ascending, belong to no other member, and are not INT64_MIN. Only a
 *     LEAVING member has none.
 *  3. `ring` holds exactly the members' tokens in ascending order, and ring_members gives the
 *     primary replica of each.
 *  4. A keyspace is in at most one group of moves. Moves are ascending and disjoint, their sets
 *     contain no member twice, and `lacking` is a subset of `to`.
 *  5. A cluster with members has an id, a name, at least one NORMAL member, and 1 to
 *     RING_VOTERS_MAX voters, each NORMAL or excluded from repair. A cluster without members has
 *     neither id nor name. */
#include "base/checksum.h"
#include "base/container/compare.h"
#include "base/json.h"
#include "model/schema/tombstone_gc.h"
#include "ring/ring_private.h"

enum {
    VERSION = 7, /* the newest encoding; each older one is named after the feature that it lacks */
    VERSION_WITHOUT_SHORT_GRACE = 6,
    VERSION_WITHOUT_LOSSES = 5,
    VERSION_WITHOUT_HISTORY = 4,
    VERSION_WITHOUT_MOVES = 1, /* no release has written 2 or 3 */
    FLAG_VOTER = 1,            /* the member is a Paxos acceptor of the metadata log */
    FLAG_GONE = 2,             /* the member has left, and the cluster does not wait for its data */
    /* the member is excluded from repair and must stream its data again */
    FLAG_EXCLUDED = 4
};

/* Reference counting and lookups. */

struct ring_state *ring_state_new(void)
{
    struct ring_state *state = calloc(1, sizeof *state);
    if (!state)
        return NULL;
    base_arena_init(&state->arena);
    state->refs = 1;
    return state;
}

struct ring_state *ring_state_acquire(struct ring_state *state)
{
    int before = __atomic_fetch_add(&state->refs, 1, __ATOMIC_RELAXED);
    BASE_ASSERT(before > 0);
    return state;
}

void ring_state_release(struct ring_state *state)
{
    if (!state)
        return;
    int before = __atomic_fetch_sub(&state->refs, 1, __ATOMIC_ACQ_REL);
    BASE_ASSERT(before > 0);
    if (before == 1) {
        base_arena_fini(&state->arena);
        free(state);
    }
}

int ring_member_find(const struct ring_state *state, struct base_uuid host_id)
{
    size_t low = 0, high = state->member_count;
    while (low < high) {
        size_t mid = low + (high - low) / 2;
        int c = memcmp(state->members[mid].host_id.bytes, host_id.bytes, sizeof host_id.bytes);
        if (c == 0)
            return (int)mid;
        if (c < 0)
            low = mid + 1;
        else
            high = mid;
    }
    return -1;
}

int ring_member_find_address(const struct ring_state *state, struct base_slice address)
{
    /* A LEAVING member is only the fallback, because the node that replaces it may have the same
     * address. */
    int leaving = -1;
    for (size_t i = 0; i < state->member_count; i++) {
        if (!base_slice_equal(state->members[i].address, address))
            continue;
        if (state->members[i].state != RING_MEMBER_LEAVING)
            return (int)i;
        leaving = (int)i;
    }
    return leaving;
}

int ring_member_find_by_name(const struct ring_state *state, const char *name)
{
    struct base_uuid id;
    size_t len = strlen(name);
    if (base_uuid_parse(base_slice_str(name), &id))
        return ring_member_find(state, id);
    for (size_t i = 0; len && i < state->member_count; i++) {
        struct base_slice address = state->members[i].address;
        if (address.len >= len && memcmp(address.data, name, len) == 0 &&
            (address.len == len || address.data[len] == ':'))
            return (int)i;
    }
    return -1;
}

static const char placeholder_suffix[] = ".invalid:7000";
enum { UUID_TEXT_LEN = 36 };

struct base_slice ring_address_make_placeholder(struct base_uuid host_id,
                                                char text[RING_ADDRESS_LEN_MAX + 1])
{
    base_uuid_print(host_id, text);
    memcpy(text + UUID_TEXT_LEN, placeholder_suffix, sizeof placeholder_suffix);
    return base_slice_str(text);
}

bool ring_address_is_placeholder(struct base_slice address)
{
    return address.len == UUID_TEXT_LEN + strlen(placeholder_suffix) &&
           memcmp(address.data + UUID_TEXT_LEN, placeholder_suffix, strlen(placeholder_suffix)) ==
               0;
}

uint32_t ring_hash_entry(struct base_slice entry)
{
    uint32_t hash = (uint32_t)base_checksum(entry.data, entry.len);
    return hash ? hash : 1;
}

int ring_history_extend(const struct ring_state *before, struct base_slice entry, bool shared,
                        struct ring_state *after)
{
    bool continues = after->epoch == before->epoch + 1 && before->history_is_shared == shared;
    size_t kept = continues ? before->history_count : 0;
    kept -= kept == RING_HISTORY_MAX;
    uint32_t *history = base_arena_alloc(&after->arena, (kept + 1) * sizeof *history);
    if (!history)
        return BASE_E_NOMEM;
    if (kept)
        memcpy(history, before->history + before->history_count - kept, kept * sizeof *history);
    history[kept] = ring_hash_entry(entry);
    after->history = history;
    after->history_count = kept + 1;
    after->history_is_shared = shared;
    return BASE_OK;
}

size_t ring_voter_count(const struct ring_state *state)
{
    size_t count = 0;
    for (size_t i = 0; i < state->member_count; i++)
        count += state->members[i].voter;
    return count;
}

unsigned ring_cluster_version(const struct ring_state *state)
{
    unsigned least = state->member_count ? UINT8_MAX : 0;
    for (size_t i = 0; i < state->member_count; i++)
        if (!state->members[i].gone && state->members[i].version < least)
            least = state->members[i].version;
    return least;
}

int64_t ring_repaired_s(const struct ring_state *state)
{
    int64_t least = INT64_MAX;
    for (size_t i = 0; i < state->member_count; i++)
        if (state->members[i].token_count && !state->members[i].excluded &&
            state->members[i].repaired_s < least)
            least = state->members[i].repaired_s;
    return state->member_count ? least : 0;
}

bool ringi_is_uncovered(const struct ring_state *state, struct base_uuid table_id)
{
    const struct base_slice ids = state->short_grace.uncovered;
    return base_uuids_contain((const struct base_uuid *)ids.data, ids.len / sizeof table_id,
                              table_id);
}

int64_t ring_get_table_repaired_s(const struct ring_state *state, const struct model_table *table,
                                  int64_t repaired_s)
{
    const bool applies = state->short_grace.repaired_s > repaired_s &&
                         model_gc_has_short_grace(&table->options) &&
                         !ringi_is_uncovered(state, table->id);
    return applies ? state->short_grace.repaired_s : repaired_s;
}

/* Validation of members. */

/* Returns true for 1 to `len_max` bytes of UTF-8 without ASCII control characters. */
static bool text_valid(struct base_slice text, size_t len_max)
{
    if (text.len == 0 || text.len > len_max)
        return false;
    for (size_t i = 0; i < text.len; i++)
        if (text.data[i] < ' ' || text.data[i] == 0x7f)
            return false;
    return base_utf8_valid(text);
}

bool ringi_name_valid(struct base_slice name)
{
    return text_valid(name, RING_NAME_LEN_MAX);
}

bool ringi_cluster_name_valid(struct base_slice name)
{
    return text_valid(name, RING_CLUSTER_NAME_LEN_MAX);
}

/* Checks only the syntax. Whether the host exists is left to the resolver. */
bool ring_address_is_valid(struct base_slice address)
{
    if (address.len > RING_ADDRESS_LEN_MAX)
        return false;
    size_t at = address.len;
    unsigned port = 0, scale = 1;
    for (; at > 0 && address.data[at - 1] >= '0' && address.data[at - 1] <= '9' && scale <= 10000;
         at--, scale *= 10)
        port += (unsigned)(address.data[at - 1] - '0') * scale;
    if (port == 0 || port > 65535 || at < 2 || address.data[at - 1] != ':')
        return false;
    for (size_t i = 0; i < at; i++)
        if (address.data[i] <= ' ' || address.data[i] >= 0x7f)
            return false;
    return true;
}

bool ringi_tokens_valid(const int64_t *tokens, size_t count)
{
    if (count == 0 || count > RING_TOKENS_MAX || tokens[0] == INT64_MIN)
        return false;
    for (size_t i = 1; i < count; i++)
        if (tokens[i - 1] >= tokens[i])
            return false;
    return true;
}

/* Validates one member in isolation. Returns a message for the user, or NULL if it is valid. */
static const char *validate_member(const struct ring_member *m)
{
    if (model_uuid_is_zero(m->host_id))
        return "host id is zero";
    if (m->state < RING_MEMBER_JOINING || m->state > RING_MEMBER_LEAVING)
        return "invalid state";
    if (m->gone && m->state != RING_MEMBER_LEAVING)
        return "marked as gone but not leaving";
    if (m->excluded && m->state != RING_MEMBER_JOINING)
        return "excluded from repair but not joining";
    if (m->version == 0)
        return "message version is zero";
    if (!ringi_time_valid(m->repaired_s))
        return "invalid repair time";
    if (m->voter && m->state != RING_MEMBER_NORMAL && !m->excluded)
        return "marked as a voter while joining or leaving";
    if (!ring_address_is_valid(m->address))
        return "address is not HOST:PORT";
    if (!ringi_name_valid(m->dc) || !ringi_name_valid(m->rack))
        return "data centre or rack name is empty or invalid";
    if (m->state == RING_MEMBER_LEAVING)
        return m->token_count ? "leaving but still has tokens" : NULL;
    return ringi_tokens_valid(m->tokens, m->token_count)
               ? NULL
               : "token list is empty, too long or unsorted";
}

/* Checks the invariants that span members. Sets *problem to an error message, or to NULL if they
 * hold. Returns NOMEM on failure. */
static int validate_membership(const struct ring_state *state, const char **problem)
{
    size_t count = state->member_count, address_count = 0, normal = 0,
           voters = ring_voter_count(state);
    struct base_slice *addresses = malloc((count + 1) * sizeof *addresses);

    *problem = NULL;
    if (!addresses)
        return BASE_E_NOMEM;

    for (size_t i = 0; i < count; i++) {
        const struct ring_member *m = &state->members[i];
        if (m->state != RING_MEMBER_LEAVING)
            addresses[address_count++] = m->address;
        normal += m->state == RING_MEMBER_NORMAL;
        if (i && memcmp(m[-1].host_id.bytes, m->host_id.bytes, sizeof m->host_id.bytes) >= 0)
            *problem = "members are not sorted by host id";
    }

    qsort(addresses, address_count, sizeof *addresses, base_compare_slices);
    for (size_t i = 1; i < address_count; i++)
        if (base_slice_equal(addresses[i - 1], addresses[i]))
            *problem = "two members have the same address";
    free(addresses);

    if (count && (normal == 0 || voters == 0))
        *problem = "the cluster has no voters";
    else if (voters > RING_VOTERS_MAX)
        *problem = "the cluster has too many voters";
    else if (count && (model_uuid_is_zero(state->cluster_id) ||
                       !ringi_cluster_name_valid(state->cluster_name)))
        *problem = "the cluster has no id or no name";
    else if (!count && (!model_uuid_is_zero(state->cluster_id) || state->cluster_name.len))
        *problem = "the cluster has an id or name but no members";
    return BASE_OK;
}

/* Building snapshots. */

int ringi_member_copy(struct base_arena *arena, const struct ring_member *from,
                      struct ring_member *out)
{
    *out = *from;
    int64_t *tokens = base_arena_alloc(arena, from->token_count * sizeof *tokens);
    if (!tokens || base_arena_copy(arena, from->address, &out->address) != BASE_OK ||
        base_arena_copy(arena, from->dc, &out->dc) != BASE_OK ||
        base_arena_copy(arena, from->rack, &out->rack) != BASE_OK)
        return BASE_E_NOMEM;
    memcpy(tokens, from->tokens, from->token_count * sizeof *tokens);
    out->tokens = tokens;
    return BASE_OK;
}

struct member_token {
    int64_t token;
    uint16_t member;
};

static int compare_tokens(const void *a, const void *b)
{
    const struct member_token *x = a, *y = b;
    return (x->token > y->token) - (x->token < y->token);
}

int ringi_build_ring(struct ring_state *state, bool *distinct)
{
    size_t count = 0, at = 0;

    for (size_t i = 0; i < state->member_count; i++)
        count += state->members[i].token_count;

    struct ring_token_entry *ring = base_arena_alloc(&state->arena, (count + 1) * sizeof *ring);
    uint16_t *members = base_arena_alloc(&state->arena, (count + 1) * sizeof *members);
    struct member_token *all = ring && members ? malloc((count + 1) * sizeof *all) : NULL;
    *distinct = true;
    if (!all)
        return BASE_E_NOMEM;

    for (size_t i = 0; i < state->member_count; i++)
        for (size_t k = 0; k < state->members[i].token_count; k++)
            all[at++] = (struct member_token){state->members[i].tokens[k], (uint16_t)i};
    qsort(all, count, sizeof *all, compare_tokens);

    for (size_t i = 0; i < count; i++) {
        *distinct &= i == 0 || all[i].token != all[i - 1].token;
        ring[i] = (struct ring_token_entry){all[i].token, state->members[all[i].member].host_id};
        members[i] = all[i].member;
    }

    state->ring = ring;
    state->ring_members = members;
    state->ring_count = count;
    free(all);
    return BASE_OK;
}

/* Encoding and decoding. */

int ringi_get_text(struct base_reader *in, struct base_arena *arena, struct base_slice *out)
{
    struct base_slice s;
    return base_get_bytes(in, &s) ? base_arena_copy(arena, s, out) : BASE_E_CORRUPT;
}

void ringi_add_tokens(struct base_buf *out, const int64_t *tokens, size_t count)
{
    base_buf_add_varint(out, count);
    for (size_t i = 0; i < count; i++)
        base_buf_add_le64(out, (uint64_t)tokens[i]);
}

int ringi_get_tokens(struct base_reader *in, struct base_arena *arena, const int64_t **tokens,
                     size_t *count)
{
    uint64_t wanted;
    struct base_slice bytes;
    *tokens = NULL;
    *count = 0;
    if (!base_get_varint(in, &wanted) || wanted > RING_TOKENS_MAX ||
        !base_get_raw(in, wanted * sizeof **tokens, &bytes))
        return BASE_E_CORRUPT;
    int64_t *copy = base_arena_alloc(arena, (size_t)(wanted ? wanted : 1) * sizeof *copy);
    if (!copy)
        return BASE_E_NOMEM;
    for (uint64_t i = 0; i < wanted; i++)
        copy[i] = (int64_t)base_get_le64(bytes.data + i * sizeof *copy);
    *tokens = copy;
    *count = (size_t)wanted;
    return BASE_OK;
}

static void put_member(struct base_buf *out, const struct ring_member *m)
{
    base_buf_add(out, m->host_id.bytes, sizeof m->host_id.bytes);
    base_buf_add_u8(out, (uint8_t)m->state);
    base_buf_add_u8(out, (uint8_t)((m->voter ? FLAG_VOTER : 0) | (m->gone ? FLAG_GONE : 0) |
                                   (m->excluded ? FLAG_EXCLUDED : 0)));
    base_buf_add_bytes(out, m->address);
    base_buf_add_bytes(out, m->dc);
    base_buf_add_bytes(out, m->rack);
    ringi_add_tokens(out, m->tokens, m->token_count);
    base_buf_add_le64(out, (uint64_t)m->repaired_s);
    base_buf_add_u8(out, m->version);
}

static void put_set(struct base_buf *out, const struct ring_set *set)
{
    base_buf_add_varint(out, set->count | (uint64_t)set->lost << 16);
    for (uint16_t i = 0; i < set->count; i++)
        base_buf_add_varint(out, set->members[i]);
}

static void put_move_group(struct base_buf *out, const struct ring_moves *moves)
{
    base_buf_add_varint(out, moves->keyspace_count);
    for (size_t i = 0; i < moves->keyspace_count; i++)
        base_buf_add_bytes(out, moves->keyspaces[i]);
    base_buf_add_varint(out, moves->count);
    for (size_t i = 0; i < moves->count; i++) {
        const struct ring_move *move = &moves->moves[i];
        const struct ring_set *sets[] = {&move->from, &move->to, &move->lacking};
        base_buf_add_le64(out, (uint64_t)move->after);
        base_buf_add_le64(out, (uint64_t)move->upto);
        base_buf_add_varint(out, move->since);
        for (size_t k = 0; k < BASE_COUNT(sets); k++)
            put_set(out, sets[k]);
    }
}

static void put_history(struct base_buf *out, const struct ring_state *state)
{
    base_buf_add_varint(out, state->history_count);
    for (size_t i = 0; i < state->history_count; i++)
        base_buf_add_le32(out, state->history[i]);
}

static void put_short_grace(struct base_buf *out, const struct ring_state *state)
{
    base_buf_add_le64(out, (uint64_t)state->short_grace.repaired_s);
    base_buf_add_varint(out, state->short_grace.epoch);
    base_buf_add_bytes(out, state->short_grace.uncovered);
    for (size_t i = 0; i < state->member_count; i++)
        base_buf_add_le64(out, (uint64_t)state->members[i].short_grace_repaired_s);
}

int ring_state_encode(const struct ring_state *state, struct base_buf *out)
{
    size_t before = out->len;

    /* Use the oldest format that can represent the state. */
    const uint8_t version = !state->history_is_shared ? VERSION_WITHOUT_HISTORY
                            : ring_cluster_version(state) >= RING_SHORT_GRACE_VERSION ? VERSION
                            : state->former_member_count ? VERSION_WITHOUT_SHORT_GRACE
                                                         : VERSION_WITHOUT_LOSSES;

    base_buf_add_u8(out, version);
    base_buf_add_varint(out, state->epoch);
    base_buf_add(out, state->cluster_id.bytes, sizeof state->cluster_id.bytes);
    base_buf_add_bytes(out, state->cluster_name);

    base_buf_add_varint(out, state->member_count);
    for (size_t i = 0; i < state->member_count; i++)
        put_member(out, &state->members[i]);

    base_buf_add_varint(out, state->placement_epoch);
    base_buf_add_varint(out, state->moves_count);
    for (size_t i = 0; i < state->moves_count; i++)
        put_move_group(out, &state->moves[i]);

    if (state->history_is_shared)
        put_history(out, state);
    if (version > VERSION_WITHOUT_LOSSES)
        base_buf_add_varint(out, state->former_member_count);
    if (version > VERSION_WITHOUT_SHORT_GRACE)
        put_short_grace(out, state);
    return base_buf_end_or_undo(out, before);
}

static int get_member(struct base_reader *in, uint8_t version, struct base_arena *arena,
                      struct ring_member *out)
{
    uint8_t member_state, flags;
    size_t token_count;

    if (!base_get_uuid(in, &out->host_id) || !base_get_u8(in, &member_state) ||
        !base_get_u8(in, &flags) || (flags & ~(FLAG_VOTER | FLAG_GONE | FLAG_EXCLUDED)))
        return BASE_E_CORRUPT;
    out->state = (enum ring_member_state)member_state;
    out->voter = flags & FLAG_VOTER;
    out->gone = flags & FLAG_GONE;
    out->excluded = flags & FLAG_EXCLUDED;

    BASE_TRY(ringi_get_text(in, arena, &out->address));
    BASE_TRY(ringi_get_text(in, arena, &out->dc));
    BASE_TRY(ringi_get_text(in, arena, &out->rack));
    BASE_TRY(ringi_get_tokens(in, arena, &out->tokens, &token_count));
    out->token_count = (uint32_t)token_count;

    if (version == VERSION_WITHOUT_MOVES)
        out->version = 1;
    else if (!base_get_i64le(in, &out->repaired_s) || !base_get_u8(in, &out->version))
        return BASE_E_CORRUPT;
    return BASE_OK;
}

/* Decodes the members and validates each one in isolation. */
static int get_members(struct base_reader *in, uint8_t version, struct ring_state *state,
                       struct base_err *err)
{
    uint64_t count;

    if (!base_get_varint(in, &count))
        return base_err_set(err, BASE_E_CORRUPT, "ring: truncated data");
    if (count > RING_MEMBERS_MAX)
        return base_err_set(err, BASE_E_LIMIT, "ring: %llu members exceed the limit of %d",
                            (unsigned long long)count, RING_MEMBERS_MAX);

    struct ring_member *members =
        base_arena_zalloc(&state->arena, (size_t)(count + 1) * sizeof *members);
    if (!members)
        return base_err_no_memory(err, "ring");

    for (size_t i = 0; i < count; i++) {
        int rc = get_member(in, version, &state->arena, &members[i]);
        const char *problem = rc == BASE_OK ? validate_member(&members[i]) : "malformed record";
        if (rc == BASE_E_NOMEM)
            return base_err_set(err, rc, "ring: out of memory");
        if (problem)
            return base_err_set(err, BASE_E_CORRUPT, "ring: member %zu: %s", i, problem);
    }

    state->members = members;
    state->member_count = (size_t)count;
    return BASE_OK;
}

/* Decodes a replica set, rejecting unknown and duplicate member indexes. */
static int get_set(struct base_reader *in, struct ring_state *state, struct ring_set *out)
{
    uint64_t sizes, member;
    if (!base_get_varint(in, &sizes) || (uint16_t)sizes > state->member_count ||
        sizes >> 16 > RING_MEMBERS_MAX)
        return BASE_E_CORRUPT;

    const uint16_t count = (uint16_t)sizes;
    uint16_t *members = base_arena_alloc(&state->arena, (size_t)(count + 1) * sizeof *members);
    if (!members)
        return BASE_E_NOMEM;
    *out = (struct ring_set){members, 0, (uint16_t)(sizes >> 16)};
    for (; out->count < count; out->count++) {
        if (!base_get_varint(in, &member) || member >= state->member_count ||
            ring_set_has(out, (uint16_t)member))
            return BASE_E_CORRUPT;
        members[out->count] = (uint16_t)member;
    }
    return BASE_OK;
}

static int get_move(struct base_reader *in, struct ring_state *state, struct ring_move *out)
{
    if (!base_get_i64le(in, &out->after) || !base_get_i64le(in, &out->upto) ||
        !base_get_varint(in, &out->since) || out->since > state->epoch)
        return BASE_E_CORRUPT;
    BASE_TRY(get_set(in, state, &out->from));
    BASE_TRY(get_set(in, state, &out->to));
    return get_set(in, state, &out->lacking);
}

/* Decodes one group of moves: the pending ranges that a set of keyspaces share. */
static int get_move_group(struct base_reader *in, struct ring_state *state, struct ring_moves *out)
{
    enum { MOVE_SIZE_MIN = 2 * 8 + 4 };
    uint64_t names, count;

    if (!base_get_varint(in, &names) || names > base_reader_left(in))
        return BASE_E_CORRUPT;
    struct base_slice *keyspaces =
        base_arena_alloc(&state->arena, (size_t)(names + 1) * sizeof *keyspaces);
    if (!keyspaces)
        return BASE_E_NOMEM;
    for (size_t i = 0; i < names; i++)
        BASE_TRY(ringi_get_text(in, &state->arena, &keyspaces[i]));

    if (!base_get_varint(in, &count) || count > base_reader_left(in) / MOVE_SIZE_MIN)
        return BASE_E_CORRUPT;
    struct ring_move *moves = base_arena_zalloc(&state->arena, (size_t)(count + 1) * sizeof *moves);
    if (!moves)
        return BASE_E_NOMEM;
    for (size_t i = 0; i < count; i++)
        BASE_TRY(get_move(in, state, &moves[i]));

    *out = (struct ring_moves){keyspaces, (size_t)names, moves, (size_t)count};
    return BASE_OK;
}

/* Returns true if all member indexes in the set are in range. */
static bool set_valid(const struct ring_state *state, const struct ring_set *set)
{
    for (uint16_t i = 0; i < set->count; i++)
        if (set->members[i] >= state->member_count)
            return false;
    return true;
}

/* Returns true if invariant 4 holds. */
static bool moves_valid(const struct ring_state *state)
{
    for (size_t g = 0; g < state->moves_count; g++) {
        const struct ring_moves *group = &state->moves[g];
        if (group->keyspace_count == 0 || group->count == 0)
            return false;

        for (size_t i = 0; i < group->keyspace_count; i++)
            if (group->keyspaces[i].len == 0 ||
                ring_find_keyspace_moves(state, group->keyspaces[i]) != group ||
                (i && base_slice_compare(group->keyspaces[i - 1], group->keyspaces[i]) >= 0))
                return false;

        for (size_t i = 0; i < group->count; i++) {
            const struct ring_move *move = &group->moves[i];
            if (move->after >= move->upto || (i && move[-1].upto > move->after) ||
                move->from.count == 0 || !set_valid(state, &move->from) ||
                !set_valid(state, &move->to))
                return false;
            for (uint16_t k = 0; k < move->lacking.count; k++)
                if (!ring_set_has(&move->to, move->lacking.members[k]))
                    return false;
        }
    }
    return true;
}

/* Decodes and validates the pending ranges and `placement_epoch`, the last epoch at which a read
 * set or write set changed. */
static int get_all_moves(struct base_reader *in, struct ring_state *state)
{
    uint64_t count;
    if (!base_get_varint(in, &state->placement_epoch) || !base_get_varint(in, &count) ||
        count > base_reader_left(in))
        return BASE_E_CORRUPT;
    struct ring_moves *moves =
        base_arena_zalloc(&state->arena, (size_t)(count + 1) * sizeof *moves);
    if (!moves)
        return BASE_E_NOMEM;
    state->moves = moves;
    for (; state->moves_count < count; state->moves_count++)
        BASE_TRY(get_move_group(in, state, &moves[state->moves_count]));
    return moves_valid(state) && state->placement_epoch <= state->epoch ? BASE_OK : BASE_E_CORRUPT;
}

/* Decodes the hashes of the last metadata log entries. */
static int get_history(struct base_reader *in, struct ring_state *state, struct base_err *err)
{
    uint64_t count;
    if (!base_get_varint(in, &count) || count == 0 || count > RING_HISTORY_MAX ||
        count > state->epoch)
        return base_err_set(err, BASE_E_CORRUPT, "ring: the history has an invalid length");
    uint32_t *history = base_arena_alloc(&state->arena, (size_t)count * sizeof *history);
    if (!history)
        return base_err_no_memory(err, "ring");
    for (size_t i = 0; i < count; i++)
        if (!base_get_u32le(in, &history[i]) || history[i] == 0)
            return base_err_set(err, BASE_E_CORRUPT, "ring: the history is malformed");
    state->history = history;
    state->history_count = (size_t)count;
    state->history_is_shared = true;
    return BASE_OK;
}

static int get_short_grace(struct base_reader *in, struct ring_state *state)
{
    struct ring_short_grace *grace = &state->short_grace;
    struct base_slice ids;
    if (!base_get_i64le(in, &grace->repaired_s) || !ringi_time_valid(grace->repaired_s) ||
        !base_get_varint(in, &grace->epoch) || grace->epoch > state->epoch ||
        !base_get_bytes(in, &ids) || ids.len % sizeof(struct base_uuid))
        return BASE_E_CORRUPT;

    for (size_t i = 0; i < state->member_count; i++) {
        int64_t *repaired_s = &((struct ring_member *)state->members)[i].short_grace_repaired_s;
        if (!base_get_i64le(in, repaired_s) || !ringi_time_valid(*repaired_s))
            return BASE_E_CORRUPT;
    }
    return base_arena_copy(&state->arena, ids, &grace->uncovered);
}

static int decode_state(struct base_slice bytes, struct ring_state *state, struct base_err *err)
{
    struct base_reader in = base_reader(bytes);
    struct base_slice name;
    uint8_t version = 0;
    const char *problem = NULL;
    bool distinct;

    if (!base_get_u8(&in, &version) || version > VERSION ||
        (version < VERSION_WITHOUT_HISTORY && version != VERSION_WITHOUT_MOVES))
        return base_err_set(err, version ? BASE_E_VERSION : BASE_E_CORRUPT,
                            "ring: unsupported version %u (this program supports %d to %d)",
                            version, VERSION_WITHOUT_HISTORY, VERSION);
    if (!base_get_varint(&in, &state->epoch) || !base_get_uuid(&in, &state->cluster_id) ||
        !base_get_bytes(&in, &name))
        return base_err_set(err, BASE_E_CORRUPT, "ring: truncated data");

    BASE_TRY(get_members(&in, version, state, err));
    if (version > VERSION_WITHOUT_MOVES)
        BASE_TRY(base_err_explain(err, get_all_moves(&in, state), "ring: pending ranges"));
    if (version > VERSION_WITHOUT_HISTORY)
        BASE_TRY(get_history(&in, state, err));
    if (version > VERSION_WITHOUT_LOSSES &&
        (!base_get_varint(&in, &state->former_member_count) ||
         (!state->former_member_count && version == VERSION_WITHOUT_SHORT_GRACE)))
        return base_err_set(err, BASE_E_CORRUPT, "ring: the number of former members is malformed");
    if (version > VERSION_WITHOUT_SHORT_GRACE)
        BASE_TRY(base_err_explain(err, get_short_grace(&in, state), "ring: repair times"));

    if ((name.len && base_arena_copy(&state->arena, name, &state->cluster_name) != BASE_OK) ||
        validate_membership(state, &problem) != BASE_OK ||
        ringi_build_ring(state, &distinct) != BASE_OK)
        return base_err_no_memory(err, "ring");

    if (!problem && !distinct)
        problem = "two members have the same token";
    if (!problem && base_reader_left(&in))
        problem = "unexpected trailing data";
    return problem ? base_err_set(err, BASE_E_CORRUPT, "ring: %s", problem) : BASE_OK;
}

int ring_state_decode(struct base_slice bytes, struct ring_state **out, struct base_err *err)
{
    *out = NULL;
    struct ring_state *state = ring_state_new();
    int rc = state ? decode_state(bytes, state, err) : base_err_no_memory(err, "ring");
    if (rc == BASE_OK)
        *out = state;
    else
        ring_state_release(state);
    return rc;
}

bool ring_state_has_replayable_log(struct base_slice bytes)
{
    return !bytes.len || bytes.data[0] != VERSION_WITHOUT_MOVES;
}

/* Invariant check. */

/* Returns true if the ring holds exactly the members' tokens, each with the right primary
 * replica. */
static bool ring_matches_members(const struct ring_state *state)
{
    size_t count = 0;
    for (size_t i = 0; i < state->member_count; i++)
        count += state->members[i].token_count;
    if (count != state->ring_count || (count && !ring_check(state->ring, count)))
        return false;
    for (size_t i = 0; i < state->member_count; i++) {
        const struct ring_member *m = &state->members[i];
        for (size_t k = 0; k < m->token_count; k++) {
            const struct ring_token_entry *entry = ring_lookup(state->ring, count, m->tokens[k]);
            if (entry->token != m->tokens[k] || !base_uuid_equal(entry->host, m->host_id) ||
                state->ring_members[entry - state->ring] != i)
                return false;
        }
    }
    return true;
}

bool ring_state_check(const struct ring_state *state)
{
    const char *problem;
    for (size_t i = 0; i < state->member_count; i++)
        if (validate_member(&state->members[i]))
            return false;
    return __atomic_load_n(&state->refs, __ATOMIC_RELAXED) > 0 &&
           validate_membership(state, &problem) == BASE_OK && !problem && moves_valid(state) &&
           state->placement_epoch <= state->epoch && ring_matches_members(state);
}
