/* Incremental repair, coordinator side (docs/design/repair.md). A session records which data a
 * repair has compared, so that later repairs can skip it. It has three steps:
 *
 *  1. BEGIN. Each replica returns its watermark, the current position of its store. The job then
 *     compares the ranges and sends the replicas the data that they lack.
 *  2. SYNC. Each replica makes its data durable. The ranges of one that does not, or that has
 *     restarted and may have lost what it received, have failed.
 *  3. END. Each replica receives the completed ranges, and marks its data in them up to the
 *     watermark as repaired.
 *
 * Only the coordinator holds state for a session. A replica that misses an END or restarts compares
 * more data the next time. END follows only after all replicas have acknowledged SYNC. Otherwise a
 * power failure could remove data from one replica that another no longer includes in comparisons.
 *
 * Invariant: one step runs at a time, and each member has at most one pending request. */
#include "replication/repair/repair_private.h"

#include "replication/replication.h"
#include "ring/members.h"

#define STEP_TIMEOUT_NS UINT64_C(60000000000) /* a step may wait for flushes */
#define BODY_MAX ((size_t)16 << 20)

static void step_end(struct repl *repl, struct repli_timer *timer)
{
    struct repli_incremental *session = BASE_CONTAINER(timer, struct repli_incremental, timer);
    (void)repl;
    session->done(session);
}

/* Counts one response, and schedules `done` after the last one of the step. */
static void count_response(struct repli_incremental *session)
{
    BASE_ASSERT(session->pending > 0);
    if (--session->pending == 0)
        repli_timer_start(session->repl, &session->timer, step_end, 0);
}

/* Decodes a response to BEGIN. Returns false if it is malformed. */
static bool decode_begin_response(struct repli_incremental *session,
                                  struct repli_incremental_member *m, struct base_slice body)
{
    struct base_reader in = base_reader(body);
    bool ok = base_get_u64le(&in, &m->mark.store) && base_get_varint(&in, &m->mark.place);
    for (size_t i = 0; i < session->table_count && ok; i++) {
        struct repli_incremental_table *t = &session->tables[i];
        uint64_t total = 0, left = 0;
        ok = base_get_varint(&in, &total) && base_get_varint(&in, &left);
        t->total = total > t->total ? total : t->total;
        t->unrepaired_max = left > t->unrepaired_max ? left : t->unrepaired_max;
        t->unrepaired_min = left < t->unrepaired_min ? left : t->unrepaired_min;
    }
    return ok && !base_reader_left(&in);
}

void repli_incremental_on_response(struct repli_incremental_member *m, int rc, uint32_t generation,
                                   struct base_slice body)
{
    struct repli_incremental *session = m->session;
    if (rc == BASE_OK && session->step == REPLI_INCREMENTAL_BEGIN)
        m->has_watermark = decode_begin_response(session, m, body);
    if (rc == BASE_OK && session->step == REPLI_INCREMENTAL_SYNC)
        m->is_durable = generation == m->generation;

    if (generation)
        m->generation = generation;
    count_response(session);
}

static void call_done(struct repl *repl, struct repli_call *call, int rc,
                      const struct base_message *reply)
{
    (void)repl;
    repli_incremental_on_response(BASE_CONTAINER(call, struct repli_incremental_member, call), rc,
                                  reply ? reply->generation : 0,
                                  rc == BASE_OK ? reply->body : (struct base_slice){0});
}

/* Sends the current step to one member, or runs it locally. A member that is down or has left is
 * skipped. */
static void send_step(struct repli_incremental *session, struct repli_incremental_member *m,
                      struct base_slice body)
{
    struct repl *repl = session->repl;
    int at = ring_member_find(repl->ring, m->host_id);
    session->pending++;
    if (repli_is_self(repl, m->host_id)) {
        repli_incremental_replica_run_local(repl, m, body);
    } else if (at < 0 || !repl_is_alive(repl, m->host_id)) {
        count_response(session);
    } else {
        m->call.done = call_done;
        repli_call_start(repl, &m->call, repli_member_peer(repl, (size_t)at), REPL_LANE_BULK,
                         REPL_VERB_INCREMENTAL_REPAIR, body, STEP_TIMEOUT_NS);
    }
}

static void step_begin(struct repli_incremental *session, enum repli_incremental_step step)
{
    BASE_ASSERT(session->pending == 0);
    session->step = step;
    session->pending = 1; /* held until all requests are sent */
}

/* Participants. */

int repli_incremental_add_member(struct repli_incremental *session, struct base_uuid host_id,
                                 size_t *at)
{
    for (*at = 0; *at < session->member_count; ++*at)
        if (base_uuid_equal(session->members[*at]->host_id, host_id))
            return BASE_OK;
    int rc = base_array_reserve((void **)&session->members, &session->member_cap,
                                session->member_count + 1, sizeof(void *));
    struct repli_incremental_member *m = rc == BASE_OK ? calloc(1, sizeof *m) : NULL;
    if (!m)
        return BASE_E_NOMEM;
    m->session = session;
    m->host_id = host_id;
    session->members[session->member_count++] = m;
    return BASE_OK;
}

int repli_incremental_add_table(struct repli_incremental *session, struct base_uuid id)
{
    BASE_TRY(base_array_reserve((void **)&session->tables, &session->table_cap,
                                session->table_count + 1, sizeof *session->tables));
    session->tables[session->table_count++] = (struct repli_incremental_table){.id = id};
    return BASE_OK;
}

bool repli_incremental_needs_full_comparison(const struct repli_incremental *session,
                                             struct base_uuid table)
{
    size_t i = 0;
    while (i < session->table_count && !base_uuid_equal(session->tables[i].id, table))
        i++;
    if (i == session->table_count)
        return true;
    /* An incremental comparison reads only each replica's unrepaired data. If one replica has much
     * more of it than another, it has probably failed to mark rows as repaired (it missed an END,
     * for example) that the others have too. Each of those rows would look like a mismatch, so
     * comparing everything once is cheaper. The whole table is also compared if no replica reported
     * its sizes, or if at least half of it is unrepaired on every replica. */
    const struct repli_incremental_table *t = &session->tables[i];
    return t->unrepaired_min == UINT64_MAX ||
           (t->unrepaired_min && t->unrepaired_min >= t->total / 2) ||
           (t->unrepaired_max - t->unrepaired_min) > t->total / 8 + ((uint64_t)1 << 16);
}

/* The steps. Their requests are specified in docs/formats/messages.md. */

void repli_incremental_begin(struct repli_incremental *session)
{
    struct base_buf body;
    base_buf_init(&body, BODY_MAX);
    step_begin(session, REPLI_INCREMENTAL_BEGIN);
    base_buf_add_u8(&body, REPLI_INCREMENTAL_BEGIN);
    base_buf_add_varint(&body, base_zigzag(session->since_s));
    for (size_t i = 0; i < session->table_count; i++) {
        struct repli_incremental_table *t = &session->tables[i];
        *t = (struct repli_incremental_table){.id = t->id, .unrepaired_min = UINT64_MAX};
        base_buf_add(&body, t->id.bytes, sizeof t->id.bytes);
    }
    const int rc = base_buf_end(&body);
    for (size_t i = 0; i < session->member_count && rc == BASE_OK; i++)
        send_step(session, session->members[i], base_buf_view(&body));
    base_buf_fini(&body);
    count_response(session);
}

void repli_incremental_sync(struct repli_incremental *session)
{
    static const uint8_t step = REPLI_INCREMENTAL_SYNC;
    step_begin(session, REPLI_INCREMENTAL_SYNC);
    for (size_t i = 0; i < session->member_count; i++) {
        session->members[i]->is_durable = false;
        send_step(session, session->members[i], base_slice(&step, 1));
    }
    count_response(session);
}

void repli_incremental_end(struct repli_incremental *session, repli_incremental_put put, void *ctx)
{
    struct base_buf body;

    base_buf_init(&body, BODY_MAX);
    step_begin(session, REPLI_INCREMENTAL_END);

    for (size_t i = 0; i < session->member_count; i++) {
        struct repli_incremental_member *m = session->members[i];
        base_buf_reset(&body);
        base_buf_add_u8(&body, REPLI_INCREMENTAL_END);
        base_buf_add_varint(&body, base_zigzag(session->since_s));
        base_buf_add_varint(&body, base_zigzag(session->at_s));
        base_buf_add_le64(&body, m->mark.store);
        base_buf_add_varint(&body, m->mark.place);
        if (base_buf_end(&body) != BASE_OK || !m->has_watermark)
            continue;

        size_t head = body.len;
        if (put(ctx, i, &body) == BASE_OK && body.len > head)
            send_step(session, m, base_buf_view(&body));
    }

    base_buf_fini(&body);
    count_response(session);
}

void repli_incremental_close(struct repli_incremental *session)
{
    for (size_t i = 0; i < session->member_count; i++) {
        struct repli_incremental_member *m = session->members[i];
        repli_call_cancel(session->repl, &m->call);
        if (m->local)
            repli_incremental_replica_detach(m->local);
        free(m);
    }
    repli_timer_disarm(session->repl, &session->timer);
    free(session->members);
    free(session->tables);
}
