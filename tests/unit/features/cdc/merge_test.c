/* Tests the reader of change feeds against a model of a cluster's change logs. Without these tests,
 * a consumer could miss a change without an error, receive it once for each replica or in the wrong
 * order, or crash on a forged cursor. */
#include "features/cdc/merge.h"

#include <stdio.h>

#include "features/cdc/cursor.h"
#include "lsm/cdc/changes.h"
#include "model/row/mutation.h"
#include "tests/lib/ck.h"
#include "tests/lib/rng.h"

/* Range i has the replicas i, i + 1 and i + 2. */
enum { MEMBERS = 4, FACTOR = 3, LOGS_MAX = 16, CHANGES_MAX = 2048, NO_MEMBER = -1 };
enum { A = 1, B = 2, C = 4, D = 8, EVERYONE = 15 };
#define SECOND_NS UINT64_C(1000000000)

/* Changes are numbered from 1, whatever their kind. */
struct change {
    enum lsm_change_kind kind;
    uint64_t number, position, truncated_epoch, epoch;
};
struct log {
    int holder;
    bool is_adopted;
    uint64_t floor;
    struct change changes[CHANGES_MAX];
    size_t count;
};
static struct {
    struct log logs[LOGS_MAX];
    size_t log_count;
    struct log *own[MEMBERS];
    unsigned down, garbling, full; /* sets of members */
    bool keeps_apart;              /* the first two members share no range */
    uint64_t now_ns, former_member_count, truncated_epoch, raised_epoch, last_number;
} world;

static const struct base_uuid table_id = {{7}};
static struct base_err err;
static struct cdci_merge *reader;
static struct base_buf cursor, scratch;

/* The model of the cluster. */

static void start_log(int member)
{
    ck_assert(world.log_count < LOGS_MAX);
    world.own[member] = &world.logs[world.log_count++];
    world.own[member]->holder = member;
}

static uint64_t get_end(const struct log *log)
{
    return log->count ? log->changes[log->count - 1].position : log->floor;
}

static void capture(struct change change, unsigned members)
{
    for (int i = 0; i < MEMBERS; i++) {
        if (!(members >> i & 1))
            continue;
        ck_assert(world.own[i]->count < CHANGES_MAX);
        change.position = world.now_ns += 1000;
        world.own[i]->changes[world.own[i]->count++] = change;
    }
}

static struct change apply(enum lsm_change_kind kind, unsigned members)
{
    const uint64_t number = ++world.last_number;
    if (kind == LSM_CHANGE_TRUNCATE)
        world.truncated_epoch = number;
    const struct change change = {kind, number, 0, world.truncated_epoch,
                                  kind == LSM_CHANGE_MUTATION ? 0 : number};
    capture(change, members);
    return change;
}

static struct change write_to(unsigned members)
{
    return apply(LSM_CHANGE_MUTATION, members);
}

static void drop_logs(int member)
{
    for (size_t i = 0; i < world.log_count; i++)
        if (world.logs[i].holder == member)
            world.logs[i].holder = NO_MEMBER;
}

static void replace_member(int member)
{
    drop_logs(member);
    world.former_member_count++;
    start_log(member);
}

/* Restarts a member that has flushed rows without its log. */
static void lose_log(int member)
{
    world.own[member]->holder = NO_MEMBER;
    start_log(member);
    world.own[member]->floor = world.now_ns += 1000;
}

static void hand_over_logs(int member, int receiver)
{
    for (size_t i = 0; i < world.log_count; i++)
        if (world.logs[i].holder == member) {
            world.logs[i].holder = receiver;
            world.logs[i].is_adopted = true;
        }
    world.former_member_count++;
    start_log(member);
}

/* The result is valid until the next call. Some mutations are larger than a first page. */
static struct repl_log_change encode_change(const struct change *c)
{
    static const uint8_t key[40000] = {[sizeof key - 1] = 1};
    const size_t key_len = c->number % 97 == 0 ? sizeof key : 300;
    base_buf_reset(&scratch);
    if (c->kind == LSM_CHANGE_MUTATION)
        ck_ok(model_mutation_put(&scratch, table_id,
                                 base_slice(key + sizeof key - key_len, key_len),
                                 (struct model_deletion){(int64_t)c->number, 1},
                                 (struct base_slice){0}, NULL, 0, NULL, 0),
              err);
    else if (c->kind == LSM_CHANGE_SCHEMA)
        ck_ok(base_buf_put_le64(&scratch, c->number), err);
    const struct lsm_change stored = {c->kind, c->position, c->truncated_epoch, c->epoch,
                                      base_buf_view(&scratch)};
    return (struct repl_log_change){.kind = c->kind == LSM_CHANGE_MUTATION ? REPL_LOG_MUTATION
                                            : c->kind == LSM_CHANGE_SCHEMA ? REPL_LOG_SCHEMA
                                                                           : REPL_LOG_TRUNCATE,
                                    .id = lsm_change_get_id(&stored),
                                    .position = c->position,
                                    .truncated_epoch = c->truncated_epoch,
                                    .epoch = c->epoch,
                                    .bytes = stored.bytes};
}

static void put_members(struct base_buf *out)
{
    static const char *const names[MEMBERS] = {"node-a", "node-b", "node-c", "node-d"};
    const struct repl_log_cluster cluster = {world.former_member_count, MEMBERS};
    ck_assert(repl_log_cluster_put(out, &cluster) == BASE_OK);
    for (uint8_t i = 0; i < MEMBERS; i++) {
        const struct repl_log_member member = {{{i}}, .address = base_slice_str(names[i])};
        ck_assert(repl_log_member_put(out, &member) == BASE_OK);
    }
    for (uint8_t i = 0; i < MEMBERS; i++) {
        const uint8_t set[] = {FACTOR, i, (uint8_t)((i + 1) % MEMBERS),
                               (uint8_t)((i + 2) % MEMBERS)};
        if (!world.keeps_apart || i == 1 || i == 2)
            ck_assert(base_buf_put(out, set, sizeof set) == BASE_OK);
    }
}

static void put_logs(int member, struct base_buf *out)
{
    for (uint8_t i = 0; i < world.log_count; i++) {
        const struct log *log = &world.logs[i];
        const struct repl_log_info info = {
            .id = {{i}},
            .floor = log->floor,
            .end = get_end(log),
            .truncated_epoch = log->count ? log->changes[log->count - 1].truncated_epoch : 0,
            .raised_epoch = world.raised_epoch,
            .is_adopted = log->is_adopted,
            .is_incomplete = world.full >> member & 1};
        ck_assert(log->holder != member || repl_log_info_put(out, &info) == BASE_OK);
    }
}

static void put_page(const struct log *log, const struct repl_log_request *r, struct base_buf *out)
{
    for (size_t i = 0, size = 0; i < log->count && size <= r->size_max; i++) {
        if (log->changes[i].position <= r->position)
            continue;
        struct repl_log_change change = encode_change(&log->changes[i]);
        change.is_omitted =
            change.bytes.len > r->size_max && (out->len || !(r->flags & REPL_LOG_READ_LARGE));
        size += change.bytes.len;
        ck_assert(repl_log_change_put(out, &change) == BASE_OK);
    }
}

static void put_recent_ids(const struct log *log, const struct repl_log_request *r,
                           struct base_buf *out)
{
    for (const struct change *c = log->changes; c < log->changes + log->count; c++)
        if (c->position <= r->position && c->position + r->window_ns > r->position) {
            const struct repl_log_recent_id recent = {c->position, encode_change(c).id};
            ck_assert(repl_log_recent_id_put(out, &recent) == BASE_OK);
        }
}

static int serve(int member, const struct repl_log_request *r, struct base_buf *out)
{
    struct log *log = &world.logs[r->log_id.bytes[0]];
    if (r->verb == REPL_LOG_MEMBERS)
        put_members(out);
    else if (world.down >> member & 1)
        return BASE_E_UNAVAILABLE;
    else if (r->verb == REPL_LOG_LIST)
        put_logs(member, out);
    else if (log->holder != member)
        return BASE_E_NOTFOUND;
    else if (r->verb == REPL_LOG_RECENT_IDS)
        put_recent_ids(log, r, out);
    else if (r->verb == REPL_LOG_TRIM)
        log->floor = r->position;
    else if (r->position < log->floor)
        return BASE_E_STALE;
    else {
        put_page(log, r, out);
        out->len -= world.garbling >> member & 1;
    }
    return BASE_OK;
}

static int call_members(struct cdci_feed_port *port, struct node_log_call *calls, size_t count,
                        struct base_err *call_err)
{
    (void)port, (void)call_err;
    for (size_t i = 0; i < count; i++) {
        struct repl_log_request request;
        ck_assert(repl_log_request_get(calls[i].request, &request));
        base_buf_reset(calls[i].response);
        calls[i].rc = serve(calls[i].host_id.bytes[0], &request, calls[i].response);
    }
    return BASE_OK;
}

static uint64_t get_wall_ns(struct cdci_feed_port *port)
{
    (void)port;
    return world.now_ns;
}

static struct cdci_feed_port port = {call_members, get_wall_ns};

/* The consumer. */

static void save_cursor(uint64_t events_delivered)
{
    base_buf_reset(&cursor);
    ck_ok(cdci_merge_put_cursor(reader, events_delivered, &cursor), err);
}

static void reopen(void)
{
    cdci_merge_close(reader);
    ck_ok(cdci_merge_open(&port, table_id, base_buf_view(&cursor), &reader, &err), err);
}

/* Returns the number of the next change, or 0 at the end of the pass. */
static uint64_t read_change(struct cdc_change *change)
{
    struct model_mutation mutation;
    ck_ok(cdci_merge_next(reader, change, &err), err);
    if (change->kind == CDC_CHANGE_SCHEMA)
        return base_get_le64(change->bytes.data);
    if (change->kind != CDC_CHANGE_MUTATION)
        return change->epoch;
    struct base_reader in = base_reader(change->bytes);
    ck_assert(model_mutation_decode(&in, &mutation));
    return (uint64_t)mutation.deletion.ts;
}

/* Resumes at the saved cursor and checks the numbers of one pass. Like a consumer in SQL, it saves
 * a cursor only with a change. */
static void expect_changes(const char *expected)
{
    char found[256] = "";
    struct cdc_change change;
    reopen();
    for (uint64_t number; (number = read_change(&change)) != 0; save_cursor(UINT64_MAX)) {
        const size_t len = strlen(found);
        snprintf(found + len, sizeof found - len, "%s%u", len ? " " : "", (unsigned)number);
    }
    ck_assert_str_eq(found, expected);
}

static void expect_error(int rc, const char *text)
{
    struct cdc_change change;
    reopen();
    for (int i = 0; i < 2; i++) { /* a repeated call must not step over the gap */
        ck_fails(cdci_merge_next(reader, &change, &err), rc, err);
        ck_assert_msg(strstr(err.text, text), "%s", err.text);
    }
}

static void skip_to_end(void)
{
    ck_ok(cdci_merge_skip_to_end(reader, world.last_number, &err), err);
    save_cursor(UINT64_MAX);
}

static int trim(void)
{
    return cdci_trim_logs(&port, table_id, base_buf_view(&cursor), &err);
}

static void set_up(void)
{
    memset(&world, 0, sizeof world);
    world.now_ns = 1000 * SECOND_NS;
    for (int i = 0; i < MEMBERS; i++)
        start_log(i);
    base_buf_init(&cursor, 1 << 20);
    base_buf_init(&scratch, 1 << 20);
    reader = NULL;
    reopen();
}

static void tear_down(void)
{
    cdci_merge_close(reader);
    base_buf_fini(&cursor);
    base_buf_fini(&scratch);
}

/* Random histories. */

struct history {
    struct rng rng;
    bool has_faults;
    uint64_t next_number; /* the first change that has not been delivered */
    struct {
        struct change change;
        unsigned members;
    } late[CHANGES_MAX]; /* copies that have not arrived */
    size_t late_count;
};

/* A replica discards a late write that a TRUNCATE has removed. */
static void deliver_late_copies(struct history *h)
{
    size_t kept = 0;
    for (size_t i = 0; i < h->late_count; i++) {
        const struct change c = h->late[i].change;
        if (h->late[i].members & world.down)
            h->late[kept++] = h->late[i];
        else if (c.kind != LSM_CHANGE_MUTATION || c.truncated_epoch == world.truncated_epoch)
            capture(c, h->late[i].members);
    }
    h->late_count = kept;
}

static void apply_random_change(struct history *h)
{
    const bool is_write = !rng_one_in(&h->rng, 30);
    const unsigned replicas = is_write ? EVERYONE & ~(1u << rng_below(&h->rng, MEMBERS)) : EVERYONE;
    unsigned late = replicas & world.down;
    if (!late && is_write)
        late = replicas & 1u << rng_below(&h->rng, MEMBERS);
    const enum lsm_change_kind kind = is_write                 ? LSM_CHANGE_MUTATION
                                      : rng_one_in(&h->rng, 2) ? LSM_CHANGE_TRUNCATE
                                                               : LSM_CHANGE_SCHEMA;
    h->late[h->late_count].change = apply(kind, replicas & ~late);
    h->late[h->late_count++].members = late;
}

/* Reads until the end of a pass, or `count` changes. Only a write may repeat, after a fault. */
static void consume(struct history *h, uint64_t count)
{
    struct cdc_change change;
    for (uint64_t number; count-- && (number = read_change(&change)) != 0;) {
        if (number == h->next_number)
            h->next_number++;
        else
            ck_assert_msg(h->has_faults && number < h->next_number &&
                              change.kind == CDC_CHANGE_MUTATION,
                          "change %u instead of %u", (unsigned)number, (unsigned)h->next_number);
        if (rng_one_in(&h->rng, 20)) { /* resume within the change */
            const struct base_uuid id = change.id;
            save_cursor(3);
            reopen();
            ck_assert_uint_eq(read_change(&change), number);
            ck_assert(base_uuid_equal(change.id, id) && change.events_delivered == 3);
        }
        save_cursor(UINT64_MAX);
    }
}

static void inject_fault(struct history *h)
{
    const int member = (int)rng_below(&h->rng, MEMBERS);
    world.down = 0;
    deliver_late_copies(h);
    /* Finish the current pass first, so that no pass meets two different faults. */
    consume(h, UINT64_MAX);
    if (world.log_count < LOGS_MAX && rng_one_in(&h->rng, 4))
        hand_over_logs(member, (member + 1) % MEMBERS);
    else if (rng_one_in(&h->rng, 2) && world.log_count == MEMBERS)
        world.down = 1u << member;
}

TEST_GROUP(.setup = set_up, .teardown = tear_down, .timeout_s = 120);

TEST_LOOP(random_histories_are_delivered_in_order, 0, 60)
{
    static struct history h;
    h = (struct history){.rng = rng_seeded((uint64_t)_i), .has_faults = _i % 2, .next_number = 1};
    while (world.last_number < 400) {
        const uint64_t choice = rng_below(&h.rng, 100);
        if (choice < 70) {
            apply_random_change(&h);
        } else if (choice < 80) {
            deliver_late_copies(&h);
            world.now_ns += rng_below(&h.rng, 3 * SECOND_NS);
        } else if (choice < 90) {
            consume(&h, rng_below(&h.rng, 20));
        } else if (choice < 95) {
            reopen();
        } else if (choice < 97) {
            ck_assert_int_eq(trim(), world.down ? BASE_E_UNAVAILABLE : BASE_OK);
        } else if (h.has_faults) {
            inject_fault(&h);
        }
    }
    consume(&h, UINT64_MAX);
    consume(&h, UINT64_MAX);
    ck_assert_uint_eq(h.next_number, world.last_number + 1);
}

/* Duplicates and order. */

TEST(copy_from_much_later_hint_is_delivered_again)
{
    const struct change first = write_to(A | B), second = write_to(A | B);
    expect_changes("1 2");
    capture(first, C);
    write_to(A | B | C);
    expect_changes("3");
    world.now_ns += 60 * SECOND_NS;
    capture(second, C);
    expect_changes("2");
}

TEST(truncate_is_ordered_by_epoch_despite_a_slow_clock)
{
    write_to(A | B);
    const struct change removed = write_to(A | B);
    const struct change truncate = apply(LSM_CHANGE_TRUNCATE, A | B | D);
    write_to(A | B);
    world.now_ns -= 100 * SECOND_NS;
    capture(truncate, C);
    expect_changes("1 2 3 4");
    world.now_ns += 200 * SECOND_NS;
    capture(removed, D);
    expect_changes("");
}

TEST(schema_change_logged_with_a_later_epoch_appears_once)
{
    struct change change = apply(LSM_CHANGE_SCHEMA, A | B | C);
    expect_changes("1");
    change.epoch++;
    capture(change, D);
    expect_changes("");
}

TEST(current_cursor_skips_only_what_a_quorum_has)
{
    const struct change truncate = apply(LSM_CHANGE_TRUNCATE, A | B | D);
    const struct change schema = apply(LSM_CHANGE_SCHEMA, A | B | D);
    const struct change acknowledged = write_to(A | B), in_flight = write_to(A);
    skip_to_end();
    expect_changes("");
    capture(truncate, C);
    capture(schema, C);
    capture(acknowledged, C);
    capture(in_flight, B | C);
    write_to(A | B | C);
    expect_changes("4 5");
}

/* Gaps. */

TEST(trimmed_changes_are_a_gap)
{
    struct base_buf old;
    base_buf_init(&old, 1 << 20);
    write_to(A | B | C);
    expect_changes("1");
    ck_ok(base_buf_put_slice(&old, base_buf_view(&cursor)), err);
    write_to(A | B | C);
    expect_changes("2");
    ck_ok(trim(), err);
    write_to(B | C | D);
    expect_changes("3");
    base_buf_fini(&cursor);
    cursor = old;
    expect_error(BASE_E_STALE, "trimmed");
    base_buf_reset(&cursor);
    expect_changes("3");
}

TEST(discarded_changes_of_an_unknown_log_are_a_gap)
{
    skip_to_end();
    hand_over_logs(0, 1);
    write_to(A | B);
    world.own[0]->floor = get_end(world.own[0]);
    expect_error(BASE_E_STALE, "discarded");
}

TEST(unreachable_quorum_fails_until_it_returns)
{
    skip_to_end();
    write_to(A | B);
    world.down = A | B;
    expect_error(BASE_E_UNAVAILABLE, "node-b");
    ck_fails(trim(), BASE_E_UNAVAILABLE, err);
    world.down = A;
    expect_changes("1");
}

TEST(full_disks_count_as_unreachable_once_they_are_read)
{
    struct cdc_change change;
    skip_to_end();
    write_to(A | B);
    world.full = A;
    expect_changes("1");
    write_to(A | B);
    world.full = A | B;
    reopen();
    ck_assert_uint_eq(read_change(&change), 2);
    save_cursor(UINT64_MAX);
    ck_fails(cdci_merge_next(reader, &change, &err), BASE_E_UNAVAILABLE, err);
    expect_error(BASE_E_UNAVAILABLE, "cdc_raw_directory is full");
    ck_ok(trim(), err);
    world.full = 0;
    write_to(A | B);
    expect_changes("3");
}

TEST(malformed_pages_count_as_unreachable)
{
    write_to(A | B);
    world.garbling = A | B;
    expect_error(BASE_E_CORRUPT, "malformed changes");
    world.garbling = A;
    expect_changes("1");
}

/* The write is from a time when the replication factor was 1. */
TEST_LOOP(raised_replication_needs_all_logs_until_they_are_read, 0, 2)
{
    if (_i)
        skip_to_end();
    write_to(A);
    world.raised_epoch = 1;
    world.down = A;
    expect_error(BASE_E_UNAVAILABLE, "node-a");
    world.down = 0;
    expect_changes("1");
    write_to(A | B);
    world.down = A;
    expect_changes("2");

    world.raised_epoch = 2;
    reopen();
    skip_to_end();
    expect_changes("");
    world.down = 0;
    world.raised_epoch = 3;
    replace_member(1);
    expect_error(BASE_E_STALE, "removed or replaced");
}

TEST(losing_a_quorum_of_logs_is_a_gap)
{
    skip_to_end();
    write_to(A | B);
    replace_member(0);
    world.down = B;
    expect_error(BASE_E_UNAVAILABLE, "node-b");
    world.down = 0;
    replace_member(1);
    expect_error(BASE_E_STALE, "removed or replaced");
}

TEST(losing_logs_that_the_cursor_has_never_seen_is_a_gap)
{
    skip_to_end();
    hand_over_logs(0, 2);
    hand_over_logs(1, 2);
    write_to(A | B);
    replace_member(0);
    replace_member(1);
    expect_error(BASE_E_STALE, "removed or replaced");
}

/* _i selects no other loss, a member that the cursor has never seen, or such a log. */
TEST_LOOP(restart_without_a_log_is_one_loss, 0, 3)
{
    skip_to_end();
    hand_over_logs(1, 2);
    write_to(A | B);
    lose_log(0);
    if (_i == 0) {
        expect_changes("1");
        return;
    }
    (_i == 1 ? replace_member : lose_log)(1);
    expect_error(BASE_E_STALE, _i == 1 ? "removed or replaced" : "lost them");
}

/* Leaves a write in two logs, both on the second member. The cursor has seen only one of them. */
static void write_and_hand_over(int handover_count)
{
    skip_to_end();
    hand_over_logs(0, 3);
    write_to(A | B);
    if (handover_count > 1)
        hand_over_logs(0, 2);
    hand_over_logs(handover_count > 1 ? 2 : 0, 1);
}

TEST_LOOP(member_counts_with_the_logs_that_it_has_adopted, 1, 3)
{
    write_and_hand_over(_i);
    world.down = B;
    expect_error(BASE_E_UNAVAILABLE, "node-b");
    world.down = 0;
    replace_member(1);
    expect_error(BASE_E_STALE, "removed or replaced");
    base_buf_reset(&cursor);
    world.down = C;
    expect_error(BASE_E_UNAVAILABLE, "node-c");
}

/* A member without flushed rows begins its new log without a floor. */
TEST(adopted_log_that_is_lost_with_a_directory_is_a_loss)
{
    skip_to_end();
    hand_over_logs(0, 3);
    hand_over_logs(1, 3);
    write_to(A | B);
    for (int i = 0; i < 2; i++)
        hand_over_logs(i, 2);
    world.logs[MEMBERS].holder = world.logs[MEMBERS + 1].holder = NO_MEMBER;
    expect_error(BASE_E_STALE, "change logs");
}

TEST(adopted_logs_that_were_read_are_not_needed)
{
    write_and_hand_over(2);
    expect_changes("1");
    world.down = B;
    write_to(A | C);
    expect_changes("2");
    world.down = 0;
    replace_member(1);
    write_to(A | C);
    expect_changes("3");
}

TEST(members_that_shared_a_range_count_together_until_their_logs_are_read)
{
    skip_to_end();
    write_to(A | B);
    world.keeps_apart = true;
    world.down = A | B;
    expect_error(BASE_E_UNAVAILABLE, "node-a");
    world.down = 0;
    expect_changes("1");
    write_to(C | D);
    world.down = A | B;
    expect_changes("2");
}

TEST(consumer_that_keeps_up_survives_every_replacement)
{
    skip_to_end();
    for (int i = 0; i < MEMBERS; i++) {
        char expected[8];
        snprintf(expected, sizeof expected, "%u", (unsigned)write_to(A | B | C).number);
        replace_member(i);
        expect_changes(expected);
    }
}

TEST(turning_capture_off_and_on_is_a_gap)
{
    skip_to_end();
    for (int i = 0; i < MEMBERS; i++)
        replace_member(i);
    world.former_member_count = 0;
    expect_error(BASE_E_STALE, "cdc is turned off");
}

TEST(logs_restored_from_older_copies_are_a_gap)
{
    write_to(A | B);
    write_to(A | B);
    expect_changes("1 2");
    world.own[0]->count = world.own[1]->count = 1;
    expect_error(BASE_E_STALE, "older copy");
}

/* Untrusted cursors. */

TEST(damaged_cursors_are_refused)
{
    struct cdci_cursor decoded;
    write_to(A | B);
    expect_changes("1");
    const struct base_slice text = base_buf_view(&cursor);
    ck_fails(cdci_cursor_decode(text, (struct base_uuid){{8}}, &decoded, &err), BASE_E_INVALID,
             err);
    ck_assert(strstr(err.text, "another table"));
    for (size_t i = 0; i < text.len; i++) {
        ck_assert(i == 0 || cdci_cursor_decode(base_slice(text.data, i), table_id, &decoded,
                                               NULL) == BASE_E_INVALID);
        for (int bit = 0; bit < 8; bit++) {
            cursor.data[i] ^= (uint8_t)(1 << bit);
            ck_fails(cdci_cursor_decode(text, table_id, &decoded, &err), BASE_E_INVALID, err);
            cursor.data[i] ^= (uint8_t)(1 << bit);
        }
    }
}

TEST(cursor_of_version_1_needs_all_logs)
{
    struct cdci_cursor decoded;
    ck_ok(cdci_cursor_decode(
              BASE_SLICE_LIT("AQG-26hYoOK5gtPU1voYAAICAAAAAAAAAJGk-r3q31EpAAAAAAAAAACv0IGx"),
              table_id, &decoded, &err),
          err);
    ck_assert(decoded.quorum == 1 && decoded.log_count == 1 && decoded.has_delivered);
    cdci_cursor_fini(&decoded);
}

/* The checksum is not a signature, so any value can reach any field. */
TEST(forged_cursors_end_in_an_error_or_a_pass)
{
    struct rng rng = rng_seeded(1);
    for (int i = 0; i < 20; i++)
        apply(i % 7 ? LSM_CHANGE_MUTATION : LSM_CHANGE_TRUNCATE, EVERYONE);
    for (int round = 0; round < 3000; round++) {
        const uint64_t values[] = {0, 1, 2, world.now_ns - 5000, INT64_MAX, UINT64_MAX};
        struct cdci_cursor c = {.has_delivered = round % 2};
        uint64_t *const fields[] = {&c.first_read_ns,     &c.truncated_epoch, &c.schema_epoch,
                                    &c.skipped_position,  &c.lost_log_count,  &c.quorum,
                                    &c.recovery_position, &c.unlisted_count,  &c.partial_events};
        struct cdc_change change;
        for (size_t i = 0; i < BASE_COUNT(fields); i++)
            *fields[i] = rng_one_in(&rng, 2) ? values[rng_below(&rng, BASE_COUNT(values))] : 0;
        for (uint64_t key = 0; key < 6; key += 1 + rng_below(&rng, 2)) {
            const struct cdci_cursor_log log = {key, values[rng_below(&rng, BASE_COUNT(values))],
                                                rng_one_in(&rng, 2)};
            ck_ok(cdci_cursor_add(&c, log), err);
        }
        base_buf_reset(&cursor);
        ck_ok(cdci_cursor_encode(&c, table_id, &cursor), err);
        cdci_cursor_fini(&c);
        cdci_merge_close(reader);
        int rc = cdci_merge_open(&port, table_id, base_buf_view(&cursor), &reader, NULL);
        for (int count = 0; rc == BASE_OK; count++) {
            rc = cdci_merge_next(reader, &change, NULL);
            ck_assert_int_le(count, 20 * MEMBERS);
            if (change.kind == CDC_CHANGE_END)
                break;
        }
        ck_assert(rc == BASE_OK || rc == BASE_E_INVALID || rc == BASE_E_STALE);
    }
}
