/* Incremental repair, replica side (see incremental.c). Turns a step (BEGIN, SYNC or END) from a
 * peer or from the local coordinator into a store operation and returns the result. The request
 * format is in docs/formats/messages.md.
 *
 * Invariant: a `replica_step` belongs to the store until its response is built, and is then
 * freed. */
#include "replication/repair/repair_private.h"

#include "ring/members.h"

#define REPLICA_STEPS_MAX 64 /* concurrent steps from peers; each may hold a thread for seconds */
#define BODY_MAX ((size_t)16 << 20)

/* One step that this replica is executing. */
struct replica_step {
    struct repl *repl;
    struct repl_inbound *in;             /* a peer's request, or NULL for a local one */
    struct repli_incremental_member *to; /* the local requester; NULL once detached */
    struct base_arena arena;
    struct repl_store_repair repair;
    struct repl_store_op op;
};

/* Request encoding. */

int repli_incremental_put_header(struct base_buf *out, enum repli_incremental_step step,
                                 int64_t at_s, int64_t since_s, struct model_repair_watermark mark)
{
    base_buf_add_u8(out, (uint8_t)step);
    if (step != REPLI_INCREMENTAL_SYNC)
        base_buf_add_varint(out, base_zigzag(since_s));
    if (step != REPLI_INCREMENTAL_END)
        return base_buf_end(out);
    base_buf_add_varint(out, base_zigzag(at_s));
    base_buf_add_le64(out, mark.store);
    base_buf_add_varint(out, mark.place);
    return base_buf_end(out);
}

int repli_incremental_put_repaired(struct base_buf *out, const struct model_repaired *r)
{
    base_buf_add_varint(out, r->table_count);
    base_buf_add(out, r->tables, r->table_count * sizeof *r->tables);
    base_buf_add_varint(out, r->count);
    for (size_t i = 0; i < 2 * r->count; i++)
        base_buf_add_le64(out, (uint64_t)r->bounds[i]);
    return base_buf_end(out);
}

/* Decodes `count` table IDs into an array in `arena`. */
static int decode_table_ids(struct base_reader *in, struct base_arena *arena, size_t count,
                            const struct base_uuid **out)
{
    struct base_slice ids;
    if (count > base_reader_left(in) / sizeof **out ||
        !base_get_raw(in, count * sizeof **out, &ids))
        return BASE_E_CORRUPT;
    struct base_uuid *tables = base_arena_alloc(arena, (count + 1) * sizeof *tables);
    if (!tables)
        return BASE_E_NOMEM;
    if (count)
        memcpy(tables, ids.data, count * sizeof *tables);
    *out = tables;
    return BASE_OK;
}

/* Decodes what repli_incremental_put_repaired() wrote. The ranges must be non-empty, ascending and
 * disjoint. */
static int decode_repaired_ranges(struct base_reader *in, struct base_arena *arena,
                                  struct model_repaired *out)
{
    uint64_t tables, count, bound;
    if (!base_get_varint(in, &tables) || tables > base_reader_left(in))
        return BASE_E_CORRUPT;
    out->table_count = (size_t)tables;
    BASE_TRY(decode_table_ids(in, arena, out->table_count, &out->tables));
    if (!base_get_varint(in, &count) || count > base_reader_left(in) / 16)
        return BASE_E_CORRUPT;
    int64_t *bounds = base_arena_alloc(arena, 2 * ((size_t)count + 1) * sizeof *bounds);
    if (!bounds)
        return BASE_E_NOMEM;
    for (size_t i = 0; i < 2 * count; i++) {
        if (!base_get_u64le(in, &bound))
            return BASE_E_CORRUPT;
        bounds[i] = (int64_t)bound;
        if (i && (i % 2 ? bounds[i - 1] >= bounds[i] : bounds[i - 1] > bounds[i]))
            return BASE_E_CORRUPT;
    }
    out->bounds = bounds;
    out->count = (size_t)count;
    return BASE_OK;
}

/* Decodes the rest of an END request: the repair's time, the watermark and the repaired ranges. */
static int decode_end_request(struct replica_step *m, struct base_reader *in)
{
    struct repl_store_repair *r = &m->repair;
    uint64_t at;
    if (!base_get_varint(in, &at) || !base_get_u64le(in, &r->mark.store) ||
        !base_get_varint(in, &r->mark.place))
        return BASE_E_CORRUPT;
    r->at_s = base_unzigzag(at);
    struct model_repaired *repaired = NULL;
    size_t cap = 0;
    int rc = BASE_OK;
    while (rc == BASE_OK && base_reader_left(in)) {
        rc = base_array_reserve((void **)&repaired, &cap, r->repaired_count + 1, sizeof *repaired);
        if (rc == BASE_OK)
            rc = decode_repaired_ranges(in, &m->arena, &repaired[r->repaired_count++]);
    }
    struct model_repaired *arena_copy = base_arena_alloc(&m->arena, (cap + 1) * sizeof *arena_copy);
    if (arena_copy && r->repaired_count)
        memcpy(arena_copy, repaired, r->repaired_count * sizeof *arena_copy);
    free(repaired);
    r->repaired = arena_copy;
    return rc != BASE_OK ? rc : arena_copy ? BASE_OK : BASE_E_NOMEM;
}

/* Decodes a request and prepares the store operation for it. Returns OK, CORRUPT or NOMEM. */
static int decode_request(struct replica_step *m, struct base_slice body)
{
    struct repl_store_repair *r = &m->repair;
    struct base_slice own;
    uint64_t since;
    uint8_t step;
    int rc = base_arena_copy(&m->arena, body, &own);
    struct base_reader in = base_reader(own);
    if (rc != BASE_OK || !base_get_u8(&in, &step))
        return rc == BASE_OK ? BASE_E_CORRUPT : rc;
    if (step == REPLI_INCREMENTAL_SYNC) {
        m->op.kind = REPL_STORE_SYNC;
        return base_reader_left(&in) ? BASE_E_CORRUPT : BASE_OK;
    }
    if ((step != REPLI_INCREMENTAL_BEGIN && step != REPLI_INCREMENTAL_END) ||
        !base_get_varint(&in, &since))
        return BASE_E_CORRUPT;
    r->since_s = base_unzigzag(since);
    m->op.kind = step == REPLI_INCREMENTAL_END ? REPL_STORE_REPAIR_END : REPL_STORE_REPAIR_BEGIN;
    if (step == REPLI_INCREMENTAL_END)
        return decode_end_request(m, &in);
    r->table_count = base_reader_left(&in) / sizeof *r->tables;
    rc = decode_table_ids(&in, &m->arena, r->table_count, &r->tables);
    r->bytes = base_arena_zalloc(&m->arena, (r->table_count + 1) * sizeof *r->bytes);
    return rc != BASE_OK           ? rc
           : !r->bytes             ? BASE_E_NOMEM
           : base_reader_left(&in) ? BASE_E_CORRUPT
                                   : BASE_OK;
}

/* Responses. */

/* Encodes the response body. Only BEGIN has one: the watermark, and each table's total and
 * unrepaired bytes. */
static int put_response(const struct replica_step *m, struct base_buf *out)
{
    const struct repl_store_repair *r = &m->repair;
    if (m->op.kind != REPL_STORE_REPAIR_BEGIN)
        return BASE_OK;
    base_buf_add_le64(out, r->mark.store);
    base_buf_add_varint(out, r->mark.place);
    for (size_t i = 0; i < r->table_count; i++) {
        base_buf_add_varint(out, r->bytes[i].total);
        base_buf_add_varint(out, r->bytes[i].left);
    }
    return base_buf_end(out);
}

/* Passes the result to the requester and frees `m`. */
static void send_response(struct replica_step *m, int rc, const char *text)
{
    struct repl *repl = m->repl;
    struct base_buf body;
    base_buf_init(&body, BODY_MAX);
    if (rc == BASE_OK)
        rc = put_response(m, &body);
    if (m->in) {
        repl->repairs->replica_step_count--;
        if (rc == BASE_OK)
            repli_reply(repl, m->in, base_buf_view(&body));
        else
            repli_reply_failure(repl, m->in, rc, (struct base_slice){0}, text);
    } else if (m->to) {
        m->to->local = NULL;
        repli_incremental_on_response(m->to, rc, base_buf_view(&body));
    }
    base_buf_fini(&body);
    base_arena_fini(&m->arena);
    free(m);
}

static void store_done(struct repl_store_op *op)
{
    struct replica_step *m = op->ctx;
    send_response(m, op->rc, op->err.text);
}

static struct replica_step *replica_step_new(struct repl *repl)
{
    struct replica_step *m = calloc(1, sizeof *m);
    if (!m)
        return NULL;
    m->repl = repl;
    base_arena_init(&m->arena);
    m->op = (struct repl_store_op){.done = store_done, .repair = &m->repair, .ctx = m};
    return m;
}

static void replica_step_start(struct replica_step *m, struct base_slice body)
{
    int rc = decode_request(m, body);
    if (rc != BASE_OK)
        send_response(m, rc, "malformed incremental repair request");
    else if (repli_store_submit(m->repl, &m->op) == REPL_DONE)
        store_done(&m->op);
}

void repli_incremental_replica_run_local(struct repl *repl, struct repli_incremental_member *to,
                                         struct base_slice body)
{
    struct replica_step *m = replica_step_new(repl);
    if (!m) {
        repli_incremental_on_response(to, BASE_E_NOMEM, (struct base_slice){0});
        return;
    }
    m->to = to;
    to->local = m;
    replica_step_start(m, body);
}

void repli_incremental_replica_detach(struct replica_step *m)
{
    m->to = NULL;
}

void repli_incremental_replica_handle(struct repl *repl, struct repl_inbound *in)
{
    static const struct base_slice none;
    struct replica_step *m;
    if (!repl->repairs || in->message.epoch < repl->ring->placement_epoch)
        repli_reply_failure(repl, in, BASE_E_STALE, none,
                            "range ownership changed during the request");
    else if (repl->repairs->replica_step_count >= REPLICA_STEPS_MAX)
        repli_reply_failure(repl, in, BASE_E_OVERLOADED, none, "too many repairs are in progress");
    else if (!(m = replica_step_new(repl)))
        repli_reply_failure(repl, in, BASE_E_NOMEM, none, "repair: out of memory");
    else {
        m->in = in;
        repl->repairs->replica_step_count++;
        replica_step_start(m, in->message.body);
    }
}
