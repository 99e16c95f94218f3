/* Incremental repair, coordinator side (decision 30). A session records which data a repair has
 * compared, so that later repairs can skip it. It has three steps:
 *
 *  1. BEGIN. Each replica returns its watermark, the current position of its store. The job then
 *     compares the ranges and sends the replicas the data that they lack.
 *  2. SYNC. Each replica makes its data durable.
 *  3. END. Each replica receives the completed ranges, and marks its data in them up to the
 *     watermark as repaired.
 *
 * Only the coordinator holds state for a session. A replica that misses an END or restarts compares
 * more data the next time. END follows only after all replicas have acknowledged SYNC. Otherwise a
 * power failure could remove data from one replica that another no longer includes in comparisons.
 *
 * Invariant: one step runs at a time, and each member has either a pending request or a result
 * (rc). */
#include "replication/repair/repair_private.h"

#include "replication/replication.h"
#include "ring/members.h"

#define STEP_NS UINT64_C(60000000000) /* a step may wait for flushes */
#define BODY_MAX ((size_t)16 << 20)

static void step_end(struct repl *repl, struct repli_timer *timer)
{
    struct repli_incremental *marks = BASE_CONTAINER(timer, struct repli_incremental, timer);
    (void)repl;
    marks->done(marks);
}

/* Counts one response, and schedules `done` after the last one of the step. */
static void count_response(struct repli_incremental *marks)
{
    if (--marks->pending == 0) {
        marks->timer.fired = step_end;
        repli_timer_arm_after(marks->repl, &marks->timer, 0);
    }
}

/* Decodes a response to BEGIN. Returns false if it is malformed. */
static bool decode_begin_response(struct repli_incremental *marks,
                                  struct repli_incremental_member *m, struct base_slice body)
{
    struct base_reader in = base_reader(body);
    bool ok = base_get_u64le(&in, &m->mark.store) && base_get_varint(&in, &m->mark.place);
    for (size_t i = 0; i < marks->table_count && ok; i++) {
        struct repli_incremental_table *t = &marks->tables[i];
        uint64_t total = 0, left = 0;
        ok = base_get_varint(&in, &total) && base_get_varint(&in, &left);
        t->total = total > t->total ? total : t->total;
        t->most = left > t->most ? left : t->most;
        t->least = left < t->least ? left : t->least;
    }
    return ok && !base_reader_left(&in);
}

void repli_incremental_on_response(struct repli_incremental_member *m, int rc,
                                   struct base_slice body)
{
    struct repli_incremental *marks = m->marks;
    m->rc = rc;
    if (rc == BASE_OK && marks->step == REPLI_MARK_BEGIN)
        m->has_mark = decode_begin_response(marks, m, body);
    count_response(marks);
}

static void call_done(struct repl *repl, struct repli_call *call, int rc,
                      const struct base_message *reply)
{
    (void)repl;
    repli_incremental_on_response(BASE_CONTAINER(call, struct repli_incremental_member, call), rc,
                                  rc == BASE_OK ? reply->body : (struct base_slice){0});
}

/* Sends the current step to one member, or runs it locally. A member that is down or has left gets
 * the result UNAVAILABLE at once. */
static void send_step(struct repli_incremental *marks, struct repli_incremental_member *m,
                      struct base_slice body)
{
    struct repl *repl = marks->repl;
    int at = ring_member_find(repl->ring, m->host_id);
    marks->pending++;
    m->rc = BASE_E_UNAVAILABLE;
    if (repli_is_self(repl, m->host_id)) {
        repli_incremental_replica_local(repl, m, body);
    } else if (at < 0 || !repl_is_alive(repl, m->host_id)) {
        count_response(marks);
    } else {
        m->call.done = call_done;
        repli_call_start(repl, &m->call, repli_member_peer(repl, (size_t)at), REPL_LANE_BULK,
                         REPL_VERB_INCREMENTAL_REPAIR, body, STEP_NS);
    }
}

static void step_begin(struct repli_incremental *marks, enum repli_mark_step step)
{
    BASE_ASSERT(marks->pending == 0);
    marks->step = step;
    marks->pending = 1; /* held until all requests are sent */
}

/* Participants. */

int repli_incremental_member(struct repli_incremental *marks, struct base_uuid host_id, size_t *at)
{
    for (*at = 0; *at < marks->member_count; ++*at)
        if (base_uuid_equal(marks->members[*at]->host_id, host_id))
            return BASE_OK;
    int rc = base_array_reserve((void **)&marks->members, &marks->member_cap,
                                marks->member_count + 1, sizeof(void *));
    struct repli_incremental_member *m = rc == BASE_OK ? calloc(1, sizeof *m) : NULL;
    if (!m)
        return BASE_E_NOMEM;
    m->marks = marks;
    m->host_id = host_id;
    marks->members[marks->member_count++] = m;
    return BASE_OK;
}

int repli_incremental_table(struct repli_incremental *marks, struct base_uuid id)
{
    int rc = base_array_reserve((void **)&marks->tables, &marks->table_cap, marks->table_count + 1,
                                sizeof *marks->tables);
    if (rc == BASE_OK)
        marks->tables[marks->table_count++] =
            (struct repli_incremental_table){.id = id, .least = UINT64_MAX};
    return rc;
}

bool repli_incremental_is_whole(const struct repli_incremental *marks, struct base_uuid table)
{
    size_t i = 0;
    while (i < marks->table_count && !base_uuid_equal(marks->tables[i].id, table))
        i++;
    if (i == marks->table_count)
        return true;
    /* A replica with much more unrepaired data than another lacks repaired state rather than rows.
     * Comparing everything once is then cheaper than resolving a mismatch for each row. */
    const struct repli_incremental_table *t = &marks->tables[i];
    return t->least == UINT64_MAX || (t->least && t->least >= t->total / 2) ||
           (t->most - t->least) > t->total / 8 + ((uint64_t)1 << 16);
}

/* The steps. */

void repli_incremental_begin(struct repli_incremental *marks)
{
    struct base_buf body;
    static const struct base_repair_watermark none;
    base_buf_init(&body, BODY_MAX);
    step_begin(marks, REPLI_MARK_BEGIN);
    int rc = repli_mark_put(&body, REPLI_MARK_BEGIN, 0, marks->since_s, none);
    for (size_t i = 0; i < marks->table_count && rc == BASE_OK; i++)
        rc = base_buf_put(&body, marks->tables[i].id.b, sizeof marks->tables[i].id.b);
    for (size_t i = 0; i < marks->member_count && rc == BASE_OK; i++)
        send_step(marks, marks->members[i], base_buf_view(&body));
    base_buf_fini(&body);
    count_response(marks);
}

void repli_incremental_sync(struct repli_incremental *marks)
{
    static const uint8_t step = REPLI_MARK_SYNC;
    step_begin(marks, REPLI_MARK_SYNC);
    for (size_t i = 0; i < marks->member_count; i++)
        if (marks->members[i]->has_mark)
            send_step(marks, marks->members[i], base_slice(&step, 1));
    count_response(marks);
}

void repli_incremental_end(struct repli_incremental *marks, repli_incremental_put put, void *ctx)
{
    struct base_buf body;
    base_buf_init(&body, BODY_MAX);
    for (size_t i = 0; i < marks->member_count; i++)
        marks->members[i]->is_durable =
            marks->members[i]->has_mark && marks->members[i]->rc == BASE_OK;
    step_begin(marks, REPLI_MARK_END);
    for (size_t i = 0; i < marks->member_count; i++) {
        struct repli_incremental_member *m = marks->members[i];
        base_buf_reset(&body);
        if (!m->is_durable ||
            repli_mark_put(&body, REPLI_MARK_END, marks->at_s, marks->since_s, m->mark) != BASE_OK)
            continue;
        size_t head = body.len;
        if (put(ctx, i, &body) == BASE_OK && body.len > head)
            send_step(marks, m, base_buf_view(&body));
    }
    base_buf_fini(&body);
    count_response(marks);
}

void repli_incremental_close(struct repli_incremental *marks)
{
    for (size_t i = 0; i < marks->member_count; i++) {
        struct repli_incremental_member *m = marks->members[i];
        repli_call_cancel(marks->repl, &m->call);
        if (m->local)
            repli_incremental_replica_detach(m->local);
        free(m);
    }
    if (marks->repl)
        repli_timer_disarm(marks->repl, &marks->timer);
    free(marks->members);
    free(marks->tables);
    marks->members = NULL;
    marks->tables = NULL;
    marks->member_count = marks->table_count = 0;
}
