/* Tests ring snapshots and topology changes. Without these tests, two nodes could derive different
 * clusters from the same log, a member could join twice or take another's token or address, or a
 * corrupt snapshot from a peer could be accepted. */
#include "base/arena.h"
#include "ring/members.h"
#include "ring/ring.h"
#include "tests/lib/ck.h"
#include "tests/unit/ring/cluster_lib.h"

static struct ring_state *state;
static struct base_err err;

static void setup(void)
{
    state = ring_state_new();
    ck_assert_ptr_nonnull(state);
    ck_assert(ring_state_check(state));
}
static void teardown(void)
{
    ring_state_release(state);
}

static const int64_t first[] = {-100, 0, 100}, second[] = {-50, 50}, third[] = {1, 2, 3};

static void refused(const struct ring_change *change, int code)
{
    struct ring_state *next = state;
    ck_fails(ring_state_apply(state, change, state->epoch + 1, NULL, &next, &err), code, err);
    ck_assert_ptr_null(next);
}

TEST_GROUP(.setup = setup, .teardown = teardown);

TEST(a_cluster_forms_and_grows)
{
    char text[24];
    add(&state, 5, "dc1", "r1", first, 3);
    ck_assert_uint_eq(state->member_count, 1);
    ck_assert_uint_eq(state->ring_count, 3);
    ck_assert_uint_eq(ring_voter_count(state), 1);
    struct ring_change change = joins(state, 3, "dc1", "r2", second, 2, text);
    apply(&state, &change);
    ck_assert_int_eq(ring_member_find(state, host(3)), 0);
    ck_assert_int_eq(ring_member_find(state, host(5)), 1);
    ck_assert_int_eq(ring_member_find(state, host(4)), -1);
    ck_assert_uint_eq(state->ring_members[0], 1);                  /* the index moved */
    ck_assert_int_eq(state->members[0].state, RING_MEMBER_NORMAL); /* there is no data to stream */
    static const int64_t want[] = {-100, -50, 0, 50, 100};
    static const uint16_t whose[] = {1, 0, 1, 0, 1};
    ck_assert_uint_eq(state->ring_count, 5);
    for (size_t i = 0; i < 5; i++) {
        ck_assert_int_eq(state->ring[i].token, want[i]);
        ck_assert_uint_eq(state->ring_members[i], whose[i]);
    }
    ck_assert_uint_eq(ring_voter_count(state), 2);
    ck_assert_int_eq(ring_member_find_address(state, BASE_SLICE_LIT("h5:7000")), 1);
    ck_assert_int_eq(ring_member_find_address(state, BASE_SLICE_LIT("h5:7001")), -1);
}

TEST(a_member_leaves)
{
    char text[24];
    add(&state, 1, "dc1", "r1", first, 3);
    add(&state, 9, "dc1", "r1", third + 0, 3);
    struct ring_change change = joins(state, 5, "dc1", "r2", second, 2, text);
    apply(&state, &change);
    change.kind = RING_CHANGE_LEAVE;
    apply(&state, &change);
    ck_assert_uint_eq(state->member_count, 3); /* it remains a member until REMOVE */
    change.kind = RING_CHANGE_REMOVE;
    apply(&state, &change);
    ck_assert_uint_eq(state->member_count, 2);
    ck_assert_uint_eq(state->ring_count, 6);
    ck_assert_int_eq(ring_member_find(state, host(5)), -1);
    add(&state, 6, "dc1", "r2", second, 2); /* its tokens are free again */
}

/* Passes the change and the resulting snapshot through their encodings. */
static void apply_encoded(struct ring_change change)
{
    struct base_arena arena;
    struct base_buf bytes;
    base_arena_init(&arena);
    base_buf_init(&bytes, 1 << 20);
    ck_assert_int_eq(ring_change_encode(&change, &bytes), BASE_OK);
    ck_ok(ring_change_decode(&arena, base_buf_view(&bytes), &change, &err), err);
    struct ring_state *next;
    ck_ok(ring_state_apply(state, &change, state->epoch + 1, NULL, &next, &err), err);
    ck_assert_int_eq(ring_history_extend(state, base_buf_view(&bytes), true, next), BASE_OK);
    base_buf_reset(&bytes);
    ck_assert_int_eq(ring_state_encode(next, &bytes), BASE_OK);
    ring_state_release(next);
    ring_state_release(state);
    ck_ok(ring_state_decode(base_buf_view(&bytes), &state, &err), err);
    base_buf_fini(&bytes);
    base_arena_fini(&arena);
}

TEST_LOOP(former_members_are_counted, 4, 6)
{
    char text[24];
    for (int64_t n = 1; n <= 4; n++) {
        struct ring_change change = joins(state, (size_t)n, "dc1", "r1", &n, 1, text);
        change.version = (uint8_t)_i;
        apply_encoded(change);
    }
    const unsigned handovers = _i >= 5;
    apply_encoded((struct ring_change){.kind = RING_CHANGE_LEAVE, .host_id = host(2)});
    apply_encoded((struct ring_change){
        .kind = RING_CHANGE_REMOVE, .host_id = host(2), .since = state->epoch});
    ck_assert_uint_eq(state->former_member_count, handovers);
    apply_encoded((struct ring_change){.kind = RING_CHANGE_LEAVE, .host_id = host(3)});
    apply_encoded((struct ring_change){.kind = RING_CHANGE_REMOVE, .host_id = host(3)});
    ck_assert_uint_eq(state->former_member_count,
                      handovers + 1); /* it died during its decommission */
    apply_encoded((struct ring_change){.kind = RING_CHANGE_REMOVE, .host_id = host(4)});
    ck_assert_uint_eq(state->former_member_count, handovers + 2);
}

TEST(voter_can_be_replaced)
{
    for (size_t n = 1; n <= 7; n++)
        add_allocated(&state, n, "dc1", "r1", 4, 3);
    struct ring_change change = {.kind = RING_CHANGE_VOTER, .host_id = host(6), .other = host(7)};
    refused(&change, BASE_E_INVALID); /* host 7 is not a voter */
    change.other = host(2);
    apply(&state, &change);
    ck_assert(!state->members[1].voter && state->members[5].voter);
    ck_assert_uint_eq(ring_voter_count(state), RING_VOTERS_MAX);
    refused(&change, BASE_E_INVALID);
}

TEST(at_most_five_vote)
{
    for (size_t n = 1; n <= 8; n++) {
        add_allocated(&state, n, "dc1", "r1", 4, 3);
        ck_assert_uint_eq(ring_voter_count(state), n < RING_VOTERS_MAX ? n : RING_VOTERS_MAX);
    }
    for (size_t i = 0; i < 8; i++)
        ck_assert_int_eq(state->members[i].voter, i < RING_VOTERS_MAX);
}

TEST(a_member_changes_address)
{
    add(&state, 1, "dc1", "r1", first, 3);
    add(&state, 2, "dc1", "r1", second, 2);
    struct ring_change change = {.kind = RING_CHANGE_ADDRESS,
                                 .host_id = host(2),
                                 .address = BASE_SLICE_LIT("[::1]:7001"),
                                 .dc = BASE_SLICE_LIT("dc1"),
                                 .rack = BASE_SLICE_LIT("r1")};
    apply(&state, &change);
    ck_assert_int_eq(ring_member_find_address(state, change.address), 1);
    ck_assert_uint_eq(state->ring_count, 5);
    change.rack = BASE_SLICE_LIT("r2"); /* rows would have to move */
    refused(&change, BASE_E_INVALID);
    change.rack = BASE_SLICE_LIT("r1");
    change.address = BASE_SLICE_LIT("h1:7000");
    refused(&change, BASE_E_EXISTS);
    change.host_id = host(3);
    refused(&change, BASE_E_NOTFOUND);
}

TEST(conflicting_changes_are_rejected)
{
    char text[24];
    struct ring_change join = joins(state, 1, "dc1", "r1", first, 3, text);
    join.kind = RING_CHANGE_JOIN;
    refused(&join, BASE_E_INVALID); /* no cluster */
    add(&state, 1, "dc1", "r1", first, 3);
    struct ring_change form = joins(state, 2, "dc1", "r1", second, 2, text);
    form.kind = RING_CHANGE_FORM;
    refused(&form, BASE_E_EXISTS);
    join = joins(state, 2, "dc1", "r1", second, 2, text);
    join.host_id = host(1);
    refused(&join, BASE_E_EXISTS);
    join.host_id = host(2);
    join.address = BASE_SLICE_LIT("h1:7000");
    refused(&join, BASE_E_EXISTS);
    join.address = BASE_SLICE_LIT("h2:7000");
    join.tokens = (const int64_t[]){-7, 100};
    refused(&join, BASE_E_EXISTS);
    struct ring_change end = {.kind = RING_CHANGE_LEAVE, .host_id = host(2)};
    refused(&end, BASE_E_NOTFOUND);
    end.host_id = host(1);
    refused(&end, BASE_E_INVALID); /* the last member */
    end.kind = RING_CHANGE_REMOVE;
    refused(&end, BASE_E_INVALID);
    struct ring_change replace = joins(state, 2, "dc1", "r1", NULL, 0, text);
    replace.kind = RING_CHANGE_REPLACE;
    refused(&replace, BASE_E_INVALID); /* no member to replace is given */
    replace.other = host(3);
    refused(&replace, BASE_E_NOTFOUND);
    replace.other = host(1);
    replace.address = BASE_SLICE_LIT("h1:7000"); /* the same machine */
    refused(&replace, BASE_E_INVALID);           /* the last member */
    add(&state, 5, "dc1", "r1", second, 2);
    apply(&state, &replace);
    ck_assert_uint_eq(state->member_count, 2);
    ck_assert(base_uuid_equal(state->members[0].host_id, host(2)));
    ck_assert_uint_eq(state->ring_count, 5);
}

/* A change with any one invalid field is rejected, by ring_state_apply() with BASE_E_INVALID and by
 * ring_change_decode() with BASE_E_CORRUPT. */
TEST(invalid_changes_are_rejected)
{
    static uint8_t longer[RING_CLUSTER_NAME_LEN_MAX + 1];
    static int64_t many[RING_TOKENS_MAX + 1];
    memset(longer, 'x', sizeof longer);
    for (size_t i = 0; i < BASE_COUNT(many); i++)
        many[i] = (int64_t)i;
    char text[24];
    struct ring_change good = joins(state, 1, "dc1", "r1", first, 3, text), bad[24];
    size_t count = 0;
#define BAD(field, ...) (bad[count] = good, bad[count].field = __VA_ARGS__, count++)
    BAD(host_id, host(0));
    BAD(cluster_id, host(0));
    BAD(cluster_name, base_slice(longer, sizeof longer));
    BAD(cluster_name, base_slice("", 0));
    BAD(address, base_slice("h", 1));
    BAD(address, base_slice_str(":7000"));
    BAD(address, base_slice_str("h:0"));
    BAD(address, base_slice_str("h:65536"));
    BAD(address, base_slice_str("h:123456"));
    BAD(address, base_slice_str("h h:7000"));
    BAD(address, base_slice_str("7000"));
    BAD(address, base_slice("", 0));
    BAD(dc, base_slice("", 0));
    BAD(dc, base_slice_str("a\nb"));
    BAD(dc, base_slice_str("\xff"));
    BAD(rack, base_slice(longer, RING_NAME_LEN_MAX + 1));
    BAD(token_count, 0);
    BAD(tokens, (const int64_t[]){1, 1, 2});
    BAD(tokens, (const int64_t[]){3, 2, 4});
    BAD(tokens, (const int64_t[]){INT64_MIN, 2, 4});
    bad[count] = good;
    bad[count].tokens = many;
    bad[count++].token_count = BASE_COUNT(many);
#undef BAD
    for (size_t i = 0; i < count; i++) {
        struct base_buf buf;
        struct base_arena arena;
        struct ring_change out;
        refused(&bad[i], BASE_E_INVALID);
        base_buf_init(&buf, 1 << 20);
        base_arena_init(&arena);
        ck_assert_int_eq(ring_change_encode(&bad[i], &buf), BASE_OK);
        ck_fails(ring_change_decode(&arena, base_buf_view(&buf), &out, &err), BASE_E_CORRUPT, err);
        base_arena_fini(&arena);
        base_buf_fini(&buf);
    }
    good.kind = (enum ring_change_kind)3;
    refused(&good, BASE_E_INVALID);
    good.kind = RING_CHANGE_FORM;
    good.address = base_slice_str("[fe80::1]:65535");
    apply(&state, &good);
}

static bool changes_equal(const struct ring_change *a, const struct ring_change *b)
{
    for (size_t i = 0; i < a->span_count && a->span_count == b->span_count; i++)
        if (!base_slice_equal(a->spans[i].keyspace, b->spans[i].keyspace) ||
            a->spans[i].after != b->spans[i].after || a->spans[i].upto != b->spans[i].upto)
            return false;
    return a->kind == b->kind && a->span_count == b->span_count && a->repaired_s == b->repaired_s &&
           a->since == b->since && base_uuid_equal(a->other, b->other) &&
           base_uuid_equal(a->host_id, b->host_id) &&
           base_uuid_equal(a->cluster_id, b->cluster_id) &&
           base_slice_equal(a->cluster_name, b->cluster_name) &&
           base_slice_equal(a->address, b->address) && base_slice_equal(a->dc, b->dc) &&
           base_slice_equal(a->rack, b->rack) && a->token_count == b->token_count &&
           (a->token_count == 0 ||
            memcmp(a->tokens, b->tokens, a->token_count * sizeof *a->tokens) == 0);
}

TEST(changes_as_bytes)
{
    char text[24];
    static const struct ring_span spans[] = {{{(const uint8_t *)"a", 1}, INT64_MIN, 5},
                                             {{(const uint8_t *)"a", 1}, 5, 6},
                                             {{(const uint8_t *)"b", 1}, -9, INT64_MAX}};
    struct ring_change form = joins(state, 1, "dc1", "r1", first, 3, text), join = form, address,
                       leave, remove_, replace, ready, settled, repaired, votes;
    join.kind = RING_CHANGE_JOIN;
    join.cluster_id = host(0);
    join.cluster_name = (struct base_slice){0};
    address = join;
    address.kind = RING_CHANGE_ADDRESS;
    address.token_count = 0;
    leave = (struct ring_change){.kind = RING_CHANGE_LEAVE, .host_id = host(9)};
    remove_ = leave;
    remove_.kind = RING_CHANGE_REMOVE;
    replace = address;
    replace.kind = RING_CHANGE_REPLACE;
    replace.other = host(4);
    ready = leave;
    ready.kind = RING_CHANGE_READY;
    ready.spans = spans;
    ready.span_count = BASE_COUNT(spans);
    settled = ready;
    settled.kind = RING_CHANGE_FINALIZED;
    repaired = leave;
    repaired.kind = RING_CHANGE_REPAIRED;
    repaired.repaired_s = 1798000000;
    repaired.since = 7;
    votes = leave;
    votes.kind = RING_CHANGE_VOTER;
    votes.other = host(4);
    const struct ring_change *all[] = {&form,    &join,  &address, &leave,    &remove_,
                                       &replace, &ready, &settled, &repaired, &votes};
    for (size_t i = 0; i < BASE_COUNT(all); i++) {
        struct base_buf buf;
        struct base_arena arena;
        struct ring_change out;
        base_buf_init(&buf, 1 << 16);
        base_arena_init(&arena);
        ck_assert_int_eq(ring_change_encode(all[i], &buf), BASE_OK);
        ck_ok(ring_change_decode(&arena, base_buf_view(&buf), &out, &err), err);
        ck_assert(changes_equal(all[i], &out));
        for (size_t len = 0; len < buf.len; len++) {
            ck_fails(ring_change_decode(&arena, base_slice(buf.data, len), &out, &err),
                     BASE_E_CORRUPT, err);
            ck_assert(changes_equal(&out, &(struct ring_change){0}));
        }
        ck_assert_int_eq(base_buf_put_u8(&buf, 0), BASE_OK);
        ck_fails(ring_change_decode(&arena, base_buf_view(&buf), &out, &err), BASE_E_CORRUPT, err);
        base_arena_fini(&arena);
        base_buf_fini(&buf);
    }
}

static void assert_same(const struct ring_state *a, const struct ring_state *b)
{
    ck_assert_uint_eq(a->epoch, b->epoch);
    ck_assert(base_uuid_equal(a->cluster_id, b->cluster_id) &&
              a->placement_epoch == b->placement_epoch);
    ck_assert(base_slice_equal(a->cluster_name, b->cluster_name));
    ck_assert_uint_eq(a->member_count, b->member_count);
    ck_assert_uint_eq(a->ring_count, b->ring_count);
    for (size_t i = 0; i < a->member_count; i++) {
        const struct ring_member *m = &a->members[i], *n = &b->members[i];
        ck_assert(base_uuid_equal(m->host_id, n->host_id) && m->state == n->state &&
                  m->voter == n->voter);
        ck_assert(m->repaired_s == n->repaired_s);
        ck_assert(base_slice_equal(m->address, n->address) && base_slice_equal(m->dc, n->dc) &&
                  base_slice_equal(m->rack, n->rack));
        ck_assert(m->token_count == n->token_count &&
                  memcmp(m->tokens, n->tokens, m->token_count * sizeof *m->tokens) == 0);
    }
    for (size_t i = 0; i < a->ring_count; i++)
        ck_assert(a->ring[i].token == b->ring[i].token &&
                  base_uuid_equal(a->ring[i].host, b->ring[i].host) &&
                  a->ring_members[i] == b->ring_members[i]);
}

/* Snapshots of each cluster size survive a round trip, including one taken after a join. Every
 * truncation is rejected, as is a trailing byte. */
TEST(snapshots_as_bytes)
{
    char text[24];
    struct ring_state *out;
    struct base_buf buf;
    base_buf_init(&buf, 1 << 20);
    for (size_t n = 0; n < 9; n++) {
        if (n == 8) {
            struct ring_change change = joins(state, 100, "dc1", "r1", third, 3, text);
            apply(&state, &change);
        } else if (n > 0) {
            add_allocated(&state, 1 + (n * 5) % 9, n % 2 ? "dc1" : "dc2", n % 3 ? "r1" : "r2", n,
                          3);
        }
        base_buf_reset(&buf);
        ck_assert_int_eq(ring_state_encode(state, &buf), BASE_OK);
        ck_ok(ring_state_decode(base_buf_view(&buf), &out, &err), err);
        ck_assert(ring_state_check(out));
        assert_same(state, out);
        ring_state_release(out);
        for (size_t len = 0; len < buf.len; len++) {
            ck_fails(ring_state_decode(base_slice(buf.data, len), &out, &err), BASE_E_CORRUPT, err);
            ck_assert_ptr_null(out);
        }
        ck_assert_int_eq(base_buf_put_u8(&buf, 0), BASE_OK);
        ck_fails(ring_state_decode(base_buf_view(&buf), &out, &err), BASE_E_CORRUPT, err);
    }
    base_buf_fini(&buf);
}

/* Decoding rejects invalid snapshots. Each is encoded from a struct that violates one invariant. */
TEST(invalid_snapshots_are_rejected)
{
    add(&state, 1, "dc1", "r1", first, 3);
    add(&state, 2, "dc1", "r1", second, 2);
    add(&state, 3, "dc1", "r1", third, 3);
    for (int what = 0; what < 13; what++) {
        struct ring_member members[3];
        struct ring_state odd = *state, *out;
        int code = BASE_E_CORRUPT;
        memcpy(members, state->members, sizeof members);
        odd.members = members;
        switch (what) {
        case 0:
            members[1].host_id = host(1);
            break;
        case 1:
            members[0].host_id = host(8);
            break;
        case 2:
            members[0].host_id = host(0);
            break;
        case 3:
            members[2].address = members[0].address;
            break;
        case 4:
            members[2].tokens = second, members[2].token_count = 2;
            break;
        case 5:
            odd.placement_epoch = odd.epoch + 1;
            break;
        case 6:
            members[0].state = RING_MEMBER_JOINING;
            break; /* joining, but a voter */
        case 7:
            members[0].voter = members[1].voter = members[2].voter = false;
            break;
        case 8:
            members[1].token_count = 0;
            break;
        case 9:
            odd.cluster_id = host(0);
            break;
        case 10:
            odd.cluster_name.len = 0;
            break;
        case 11:
            odd.member_count = 0;
            break; /* a name without members */
        case 12:
            members[1].state = RING_MEMBER_LEAVING; /* leaving, but with tokens */
            break;
        }
        struct base_buf buf;
        base_buf_init(&buf, 1 << 16);
        ck_assert_int_eq(ring_state_encode(&odd, &buf), BASE_OK);
        ck_fails(ring_state_decode(base_buf_view(&buf), &out, &err), code, err);
        ck_assert_ptr_null(out);
        base_buf_fini(&buf);
    }
}

/* Decoding rejects a sixth voter and an undefined flag. */
TEST(invalid_voter_flags_are_rejected)
{
    struct ring_member members[6];
    struct ring_state odd, *out;
    struct base_buf buf;
    for (size_t n = 1; n <= 6; n++)
        add_allocated(&state, n, "dc1", "r1", 2, 3);
    memcpy(members, state->members, sizeof members);
    members[5].voter = true;
    odd = *state;
    odd.members = members;
    ck_assert(!ring_state_check(&odd));
    base_buf_init(&buf, 1 << 16);
    ck_assert_int_eq(ring_state_encode(&odd, &buf), BASE_OK);
    ck_fails(ring_state_decode(base_buf_view(&buf), &out, &err), BASE_E_CORRUPT, err);
    base_buf_reset(&buf);
    ck_assert_int_eq(ring_state_encode(state, &buf), BASE_OK);
    uint8_t *flags = memmem(buf.data, buf.len, host(6).bytes, 16);
    ck_assert_ptr_nonnull(flags);
    flags += 17;
    ck_assert_uint_eq(*flags, 0);
    *flags = 2;
    ck_fails(ring_state_decode(base_buf_view(&buf), &out, &err), BASE_E_CORRUPT, err);
    *flags = 0;
    ck_ok(ring_state_decode(base_buf_view(&buf), &out, &err), err);
    ring_state_release(out);
    base_buf_fini(&buf);
}

TEST(too_many_members)
{
    struct base_buf buf;
    struct ring_state *out;
    base_buf_init(&buf, 1 << 16);
    ck_assert_int_eq(base_buf_put_u8(&buf, 4) | base_buf_put_varint(&buf, 1) |
                         base_buf_put(&buf, host(1).bytes, 16) |
                         base_buf_put_bytes(&buf, BASE_SLICE_LIT("c")) |
                         base_buf_put_varint(&buf, RING_MEMBERS_MAX + 1),
                     BASE_OK);
    ck_fails(ring_state_decode(base_buf_view(&buf), &out, &err), BASE_E_LIMIT, err);
    base_buf_fini(&buf);
}

TEST(encoding_that_does_not_fit_leaves_nothing)
{
    struct base_buf buf;
    add(&state, 1, "dc1", "r1", first, 3);
    base_buf_init(&buf, 50);
    ck_assert_int_eq(base_buf_put_u8(&buf, 9), BASE_OK);
    ck_assert_int_eq(ring_state_encode(state, &buf), BASE_E_LIMIT);
    ck_assert_uint_eq(buf.len, 1);
    base_buf_fini(&buf);
}

TEST(advance_changes_only_the_epoch)
{
    struct ring_state *next;
    ck_ok(ring_state_advance(state, 3, NULL, NULL, &next, &err),
          err); /* before there is a cluster */
    ck_assert(ring_state_check(next) && next->epoch == 3 && next->member_count == 0);
    ring_state_release(next);
    add(&state, 1, "dc1", "r1", first, 3);
    add(&state, 2, "dc2", "r1", second, 2);
    ck_ok(ring_state_advance(state, 77, NULL, NULL, &next, &err), err);
    ck_assert(ring_state_check(next));
    ck_assert_uint_eq(next->epoch, 77);
    next->epoch = state->epoch;
    assert_same(state, next);
    ring_state_release(next);
}

/* ring_state_check() detects violated invariants. */
TEST(check_detects_invalid_state)
{
    add(&state, 1, "dc1", "r1", first, 3);
    add(&state, 2, "dc1", "r1", second, 2);
    add(&state, 3, "dc1", "r1", third + 1, 2);
    struct ring_state odd = *state;
    odd.placement_epoch = odd.epoch + 1;
    ck_assert(!ring_state_check(&odd));
    odd = *state;
    odd.ring_count--;
    ck_assert(!ring_state_check(&odd));
    uint16_t whose[7] = {0};
    odd = *state;
    odd.ring_members = whose;
    ck_assert(!ring_state_check(&odd));
    odd = *state;
    odd.refs = 0;
    ck_assert(!ring_state_check(&odd));
    struct ring_member members[3];
    memcpy(members, state->members, sizeof members);
    members[2].tokens = first; /* another member's tokens */
    odd = *state;
    odd.members = members;
    ck_assert(!ring_state_check(&odd));
}
