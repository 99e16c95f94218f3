/* Custody: a member takes over the copies that a coordinator-only node owes to other data centres
 * (docs/design/regions.md). Such a node is a client's process, which may exit as soon as it
 * has its response.
 *
 * If the consistency level needs no other data centre, the coordinator sends nothing there, and the
 * custodian writes at once. Otherwise the coordinator sends the write itself, and the custodian
 * stands by. It writes only if the coordinator has not released it in time. A custody is
 * named by a hash of its mutations, so a write and its twin (repl_write.has_twin) share one.
 *
 * Invariants:
 *  1. The custodian's reply counts towards no consistency level and no sync barrier.
 *  2. After that reply, every replica outside the custodian's data centre gets the write or a hint,
 *     or is recorded as having missed it (lag.c). Only a crash of the custodian can prevent that.
 *  3. Custody never takes more than half of the memory for requests, so a slow link to another data
 *     centre does not keep local requests out. The coordinator then stores hints instead. */
#include <stdlib.h>

#include "base/checksum.h"
#include "model/row/mutation.h"
#include "model/schema/schema.h"
#include "replication/replication.h"
#include "replication/write/write_private.h"
#include "ring/members.h"

#define ID_LEN REPLI_BATCH_ID_LEN /* also of a host ID */
#define TRIES_MAX 5u
#define RETRY_NS UINT64_C(500000000)
#define STANDBY_NS UINT64_C(2000000000)
/* A silent custodian delays the response by this part of the write timeout, and by the time
 * for the bytes. */
#define TIMEOUT_DIVISOR 16u
#define LOCAL_NS_PER_BYTE UINT64_C(250)

enum custody_kind {
    CUSTODY_WRITE,
    CUSTODY_STAND_BY,
    CUSTODY_RELEASE,
    CUSTODY_REPLAY,
    CUSTODY_MISS,
    CUSTODY_PROGRESS, /* as CUSTODY_REPLAY, but it may postpone a replay any number of times */
    CUSTODY_RENEW
};

/* The coordinator. */

/* Returns the index of the live member in this data centre that has replied to a write most
 * recently, or -1. Before any reply that is a replica, to which a connection is needed anyway. */
static int find_custodian(const struct repl *repl, const struct repli_write_unit *unit)
{
    uint64_t best = 0;
    int found = -1;

    for (size_t i = 0; i < repl->ring->member_count; i++) {
        const struct ring_member *m = &repl->ring->members[i];
        uint64_t score = 1 + 2 * repl->writes->replied_ns[i % REPLI_REPLY_TIMES];
        for (uint16_t k = 0; k < unit->slot_count; k++)
            score += unit->slots[k].member == i;

        if (score > best && m->state == RING_MEMBER_NORMAL && !repli_is_remote(repl, m) &&
            repl_is_alive(repl, m->host_id)) {
            best = score;
            found = (int)i;
        }
    }
    return found;
}

bool repli_custody_request(struct repl *repl, struct repli_write_unit *unit,
                           struct repli_custody_call *custody)
{
    const int member = find_custodian(repl, unit);
    struct base_buf body;

    custody->number = base_checksum_seeded(unit->body.data, unit->body.len, repl_epoch(repl));
    base_buf_init(&body, SIZE_MAX);
    base_buf_add_u8(&body, custody->stands_by ? CUSTODY_STAND_BY : CUSTODY_WRITE);
    base_buf_add_varint(&body, custody->number);
    base_buf_add_slice(&body, unit->body);

    const bool is_sent = base_buf_end(&body) == BASE_OK && member >= 0;
    if (is_sent)
        repli_call_start(repl, &custody->call, repli_member_peer(repl, (size_t)member),
                         REPL_LANE_POINT, REPL_VERB_CUSTODY, base_buf_view(&body),
                         repl->config.write_timeout_ns / TIMEOUT_DIVISOR +
                             body.len * LOCAL_NS_PER_BYTE);
    base_buf_fini(&body);
    return is_sent;
}

static void notify_custodian(struct repl *repl, const struct repli_custody_call *custody,
                             enum custody_kind kind)
{
    const int member = ring_member_find(repl->ring, custody->call.to);
    uint8_t body[1 + BASE_VARINT_LEN_MAX] = {(uint8_t)kind};
    const uint8_t *end = base_put_varint(body + 1, custody->number);
    if (member >= 0)
        repli_send_one_way(repl, repli_member_peer(repl, (size_t)member), REPL_LANE_POINT,
                           REPL_VERB_CUSTODY, base_slice(body, (size_t)(end - body)));
}

void repli_custody_renew(struct repl *repl, const struct repli_custody_call *custody)
{
    if (repl_has_feature(repl, REPL_FEATURE_SLOW_LINKS))
        notify_custodian(repl, custody, CUSTODY_RENEW);
}

void repli_custody_release(struct repl *repl, const struct repli_write_unit *unit)
{
    bool is_owed = false;
    for (const struct repli_slot *slot = unit->slots; slot < unit->slots + unit->slot_count; slot++)
        is_owed |= slot->is_remote && slot->state != REPLI_SLOT_ACKED &&
                   slot->hint != REPLI_HINT_STORED && !slot->failed_permanently;

    /* The op that replaces a dropped one has its own custodian, but a twin relies on this one. */
    if (!is_owed || (unit->op->dropped && !unit->op->is_committed))
        notify_custodian(repl, unit->custody, CUSTODY_RELEASE);
}

/* Sends a notice to the other live members. Two local ones are enough to record a miss. */
static void announce(struct repl *repl, enum custody_kind kind, const uint8_t id[ID_LEN])
{
    uint8_t body[2 + ID_LEN] = {(uint8_t)kind};
    if (kind == CUSTODY_PROGRESS
            ? !repl_has_feature(repl, REPL_FEATURE_SLOW_LINKS)
            : !repl->has_several_dcs || !repl_has_feature(repl, REPL_FEATURE_FORWARDING))
        return;

    memcpy(body + 2, id, ID_LEN);
    for (size_t i = 0, left = kind == CUSTODY_MISS ? 2 : SIZE_MAX;
         left && i < repl->ring->member_count; i++) {
        const struct ring_member *m = &repl->ring->members[i];
        if (repli_is_self(repl, m->host_id) || !repl_is_alive(repl, m->host_id) ||
            (kind == CUSTODY_MISS && repli_is_remote(repl, m)))
            continue;
        left--;
        repli_send_one_way(repl, repli_member_peer(repl, i), REPL_LANE_GOSSIP, REPL_VERB_CUSTODY,
                           base_slice(body, sizeof body));
    }
}

void repli_custody_announce_replay(struct repl *repl, const uint8_t id[REPLI_BATCH_ID_LEN])
{
    announce(repl, CUSTODY_REPLAY, id);
}

void repli_custody_announce_progress(struct repl *repl, const uint8_t id[REPLI_BATCH_ID_LEN])
{
    if (repl->batchlog)
        repli_batchlog_postpone_replay(repl, id, true);
    announce(repl, CUSTODY_PROGRESS, id);
}

void repli_custody_announce_miss(struct repl *repl, struct base_uuid host_id)
{
    announce(repl, CUSTODY_MISS, host_id.bytes);
}

/* The custodian. */

/* Mutations in custody. They stand by or await a retry while `timer` is armed, and are otherwise
 * being written. */
struct repli_custody {
    struct repl *repl;
    struct base_hash_entry by_number; /* in repl->writes->custodies */
    struct base_uuid coordinator;
    uint64_t number;
    struct repli_timer timer;
    struct base_buf mutations; /* stamped with the coordinator's epoch */
    size_t admitted;           /* the admission cost until the write takes it over, or 0 */
    unsigned tries;
    struct repli_retry retry;
    struct repl_write write;
};

static uint64_t hash_custody(struct base_uuid coordinator, uint64_t number)
{
    return base_get_le64(coordinator.bytes) ^ number;
}

/* Returns how long a custody stands by. The coordinator renews that time after each piece of a
 * large write, but one piece may take up to two timeouts. A second copy of a small write costs
 * little, so it waits less. */
static uint64_t get_standby_ns(const struct repl *repl, size_t len)
{
    const uint64_t ns = len * REPLI_REMOTE_NS_PER_BYTE, max_ns = 2 * repl->config.write_timeout_ns;
    return STANDBY_NS + (ns < max_ns ? ns : max_ns);
}

static void release_admission(struct repl *repl, struct repli_custody *c)
{
    if (c->admitted)
        repli_release_admission(repl, c->admitted);
    c->admitted = 0;
}

static void custody_free(struct repl *repl, struct repli_custody *c)
{
    base_hash_remove(&repl->writes->custodies, &c->by_number);
    repli_timer_disarm(repl, &c->timer);
    release_admission(repl, c);
    base_buf_fini(&c->mutations);
    free(c);
}

/* A write fails if one of its tables is dropped, and is then repeated without that table. It also
 * fails if the store is too busy for its hints. */
static void on_written(struct repl_write *write)
{
    struct repli_custody *c = BASE_CONTAINER(write, struct repli_custody, write);
    struct repl *repl = c->repl;
    const bool has_failed = write->outcome.rc != BASE_OK && !repl->closing;

    if (has_failed && ++c->tries < TRIES_MAX && !repl->draining) {
        c->admitted = c->mutations.len + REPLI_WRITE_OP_COST;
        repli_admit_unconditionally(repl, c->admitted);
        repli_timer_arm_after(repl, &c->timer, RETRY_NS);
        return;
    }

    for (size_t i = 0; has_failed && i < repl->ring->member_count; i++)
        if (repli_is_remote(repl, &repl->ring->members[i]))
            repli_lag_note_missed(repl, repl->ring->members[i].host_id);
    custody_free(repl, c);
}

/* Removes the mutations of dropped tables, and returns the number of the others. */
static size_t remove_dropped(const struct repl *repl, struct base_buf *mutations)
{
    struct base_reader in = base_reader(base_buf_view(mutations));
    struct model_mutation m;
    size_t count = 0;

    mutations->len = 0;
    for (const uint8_t *start = in.next; base_reader_left(&in) && model_mutation_decode(&in, &m);
         start = in.next) {
        if (!model_schema_table_by_id(repl->schema, m.table_id))
            continue;
        memmove(mutations->data + mutations->len, start, (size_t)(in.next - start));
        mutations->len += (size_t)(in.next - start);
        count++;
    }
    return count;
}

static void begin_write(struct repl *repl, struct repli_timer *timer)
{
    struct repli_custody *c = BASE_CONTAINER(timer, struct repli_custody, timer);
    const size_t count = remove_dropped(repl, &c->mutations);
    if (count == 0) {
        custody_free(repl, c);
        return;
    }

    release_admission(repl, c);
    c->write.done = on_written;
    c->write.spec = (struct model_write){.mutations = base_buf_view(&c->mutations),
                                         .mutation_count = count,
                                         .consistency = BASE_CL_ONE};
    repli_write_to_remote(repl, &c->write, &c->retry);
}

static struct repli_custody *find_custody(struct repl *repl, struct base_uuid coordinator,
                                          uint64_t number)
{
    BASE_HASH_FOREACH_MATCH (struct repli_custody, c, &repl->writes->custodies,
                             hash_custody(coordinator, number), by_number)
        if (c->number == number && base_uuid_equal(c->coordinator, coordinator))
            return c;
    return NULL;
}

static int take_custody(struct repl *repl, const struct repl_inbound *in, bool stands_by,
                        uint64_t number, struct base_slice mutations, struct base_err *err)
{
    const size_t cost = mutations.len + REPLI_WRITE_OP_COST;
    size_t count;

    BASE_TRY(repli_write_check_allowed(repl, false, err));
    BASE_TRY(repli_check_purge_horizon(repl, in->message.epoch, err));
    if (!repli_mutations_check(mutations, &count))
        return base_err_set(err, BASE_E_CORRUPT, "the message contains malformed mutations");
    if (repl->draining || repli_writes_are_crowded(repl))
        return base_err_set(err, BASE_E_OVERLOADED, "this node cannot take over more writes");

    struct repli_custody *c = calloc(1, sizeof *c);
    if (!c)
        return base_err_no_memory(err, "custody");
    *c = (struct repli_custody){
        .repl = repl, .coordinator = in->message.sender, .number = number, .admitted = cost};
    base_hash_insert(&repl->writes->custodies, &c->by_number, hash_custody(c->coordinator, number));
    repli_admit_unconditionally(repl, cost);
    repli_timer_start(repl, &c->timer, begin_write,
                      stands_by ? get_standby_ns(repl, mutations.len) : 0);

    base_buf_init(&c->mutations, SIZE_MAX);
    const int rc = model_mutations_put_with_epoch(&c->mutations, mutations, in->message.epoch);
    if (rc != BASE_OK)
        custody_free(repl, c);
    return rc;
}

void repli_custody_handle(struct repl *repl, struct repl_inbound *in)
{
    struct base_reader reader = base_reader(in->message.body);
    struct base_err err;
    struct base_uuid host_id;
    uint64_t number;
    uint8_t kind;
    int rc = BASE_OK;

    base_err_clear(&err);
    const bool is_valid =
        base_get_u8(&reader, &kind) && base_get_varint(&reader, &number) && kind <= CUSTODY_RENEW;
    struct repli_custody *c = is_valid ? find_custody(repl, in->message.sender, number) : NULL;

    if (!is_valid ||
        (kind >= CUSTODY_REPLAY && kind != CUSTODY_RENEW && base_reader_left(&reader) != ID_LEN))
        rc = base_err_set(&err, BASE_E_CORRUPT, "the CUSTODY request is malformed");
    else if (kind == CUSTODY_REPLAY || kind == CUSTODY_PROGRESS)
        repli_batchlog_postpone_replay(repl, reader.next, kind == CUSTODY_PROGRESS);
    else if (kind == CUSTODY_MISS && base_get_uuid(&reader, &host_id))
        repli_lag_note_missed(repl, host_id);
    else if (!c && kind < CUSTODY_RELEASE)
        rc = take_custody(repl, in, kind == CUSTODY_STAND_BY, number,
                          base_slice(reader.next, base_reader_left(&reader)), &err);
    else if (c && kind == CUSTODY_RELEASE && repli_timer_is_armed(&c->timer))
        custody_free(repl, c);
    else if (c && kind == CUSTODY_RENEW && repli_timer_is_armed(&c->timer) && !repl->draining)
        repli_timer_arm_after(repl, &c->timer, get_standby_ns(repl, c->mutations.len));
    repli_respond(repl, in, rc, (struct base_slice){0}, err.text);
}

void repli_custody_drain(struct repl *repl)
{
    BASE_HASH_FOREACH (struct repli_custody, c, &repl->writes->custodies, by_number)
        if (repli_timer_is_armed(&c->timer))
            repli_timer_arm_after(repl, &c->timer, 0);
}

void repli_custody_close(struct repl *repl)
{
    BASE_HASH_FOREACH (struct repli_custody, c, &repl->writes->custodies, by_number)
        custody_free(repl, c);
    base_hash_fini(&repl->writes->custodies);
}
