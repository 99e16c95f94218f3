/* Incremental repair, replica side (see incremental.c). Turns a step (BEGIN, SYNC or END) from a
 * peer or from the local coordinator into a store operation and returns the result. The request
 * format is in docs/formats/messages.md.
 *
 * Invariant: a `replica_step` belongs to the store until its response is built, and is then
 * freed. */
#include "replication/repair/repair_private.h"

#include "base/container/arena_array.h"
#include "ring/members.h"

#define REPLICA_STEPS_MAX 64 /* concurrent steps from peers; each may hold a thread for seconds */
#define BODY_MAX ((size_t)16 << 20)

/* One step that this replica is executing. */
struct replica_step {
    struct repl_inbound *in;             /* a peer's request, or NULL for a local one */
    struct repli_incremental_member *to; /* the local requester; NULL once detached */
    struct base_arena arena;
    struct repl_store_repair repair;
    struct repl_store_op op;
};

/* Request encoding. */

int repli_incremental_put_repaired(struct base_buf *out, const struct model_repaired *r)
{
    base_buf_add_varint(out, r->table_count);
    base_buf_add(out, r->tables, r->table_count * sizeof *r->tables);
    base_buf_add_varint(out, r->count);
    for (size_t i = 0; i < 2 * r->count; i++)
        base_buf_add_le64(out, (uint64_t)r->bounds[i]);
    return base_buf_end(out);
}

/* Decodes `count` table IDs. The array borrows from the input. */
static bool decode_table_ids(struct base_reader *in, uint64_t count, const struct base_uuid **out)
{
    struct base_slice ids;
    *out = (const struct base_uuid *)in->next;
    return count <= base_reader_left(in) / sizeof **out &&
           base_get_raw(in, count * sizeof **out, &ids);
}

/* Decodes what repli_incremental_put_repaired() wrote. The ranges must be non-empty, ascending and
 * disjoint. */
static int decode_repaired_ranges(struct base_reader *in, struct base_arena *arena,
                                  struct model_repaired *out)
{
    uint64_t tables, count;

    if (!base_get_varint(in, &tables) || !decode_table_ids(in, tables, &out->tables))
        return BASE_E_CORRUPT;
    out->table_count = (size_t)tables;

    if (!base_get_varint(in, &count) || count > base_reader_left(in) / 16)
        return BASE_E_CORRUPT;
    int64_t *bounds = base_arena_alloc(arena, 2 * ((size_t)count + 1) * sizeof *bounds);
    if (!bounds)
        return BASE_E_NOMEM;

    /* The bounds alternate between start and end. Ranges may touch, but none may be empty. */
    for (size_t i = 0; i < 2 * count; i++) {
        if (!base_get_i64le(in, &bounds[i]))
            return BASE_E_CORRUPT;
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
    if (!base_get_zigzag(in, &r->at_s) || !base_get_u64le(in, &r->mark.store) ||
        !base_get_varint(in, &r->mark.place))
        return BASE_E_CORRUPT;
    struct model_repaired *repaired = NULL;
    size_t cap = 0;
    while (base_reader_left(in)) {
        BASE_TRY(base_arena_array_reserve(&m->arena, (void **)&repaired, &cap,
                                          r->repaired_count + 1, sizeof *repaired));
        BASE_TRY(decode_repaired_ranges(in, &m->arena, &repaired[r->repaired_count++]));
    }
    r->repaired = repaired;
    return BASE_OK;
}

/* Decodes a request and prepares the store operation for it. Returns OK, CORRUPT or NOMEM. */
static int decode_request(struct replica_step *m, struct base_slice body)
{
    struct repl_store_repair *r = &m->repair;
    struct base_slice own;
    uint8_t step;

    BASE_TRY(base_arena_copy(&m->arena, body, &own));
    struct base_reader in = base_reader(own);
    if (!base_get_u8(&in, &step))
        return BASE_E_CORRUPT;

    if (step == REPLI_INCREMENTAL_SYNC) {
        m->op.kind = REPL_STORE_SYNC;
        return base_reader_left(&in) ? BASE_E_CORRUPT : BASE_OK;
    }

    if ((step != REPLI_INCREMENTAL_BEGIN && step != REPLI_INCREMENTAL_END) ||
        !base_get_zigzag(&in, &r->since_s))
        return BASE_E_CORRUPT;
    m->op.kind = step == REPLI_INCREMENTAL_END ? REPL_STORE_REPAIR_END : REPL_STORE_REPAIR_BEGIN;
    if (step == REPLI_INCREMENTAL_END)
        return decode_end_request(m, &in);

    r->table_count = base_reader_left(&in) / sizeof *r->tables;
    if (!decode_table_ids(&in, r->table_count, &r->tables) || base_reader_left(&in))
        return BASE_E_CORRUPT;
    r->bytes = base_arena_zalloc(&m->arena, (r->table_count + 1) * sizeof *r->bytes);
    return r->bytes ? BASE_OK : BASE_E_NOMEM;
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

/* Passes the result to the requester and frees the step. */
static void send_response(struct repl_store_op *op)
{
    struct replica_step *m = op->ctx;
    struct repl *repl = op->repl;
    struct base_buf body;
    base_buf_init(&body, BODY_MAX);
    const int rc = op->rc == BASE_OK ? put_response(m, &body) : op->rc;
    if (m->in) {
        repl->repairs->replica_step_count--;
        repli_respond(repl, m->in, rc, base_buf_view(&body), op->err.text);
    } else if (m->to) {
        m->to->local = NULL;
        repli_incremental_on_response(m->to, rc, repl->config.generation, base_buf_view(&body));
    }
    base_buf_fini(&body);
    base_arena_fini(&m->arena);
    free(m);
}

static void replica_step_start(struct repl *repl, struct replica_step *m, struct base_slice body)
{
    base_arena_init(&m->arena);
    m->op = (struct repl_store_op){.done = send_response, .repair = &m->repair, .ctx = m};
    const int rc = decode_request(m, body);
    if (rc != BASE_OK)
        m->op.rc = base_err_set(&m->op.err, rc, "malformed incremental repair request");
    repli_store_run(repl, &m->op);
}

void repli_incremental_replica_run_local(struct repl *repl, struct repli_incremental_member *to,
                                         struct base_slice body)
{
    struct replica_step *m = calloc(1, sizeof *m);
    if (!m) {
        repli_incremental_on_response(to, BASE_E_NOMEM, 0, (struct base_slice){0});
        return;
    }
    m->to = to;
    to->local = m;
    replica_step_start(repl, m, body);
}

void repli_incremental_replica_detach(struct replica_step *m)
{
    m->to = NULL;
}

void repli_incremental_replica_handle(struct repl *repl, struct repl_inbound *in)
{
    struct replica_step *m;
    if (!repl->repairs || in->message.epoch < repl->ring->placement_epoch)
        repli_refuse(repl, in, BASE_E_STALE, "range ownership changed during the request");
    else if (repl->repairs->replica_step_count >= REPLICA_STEPS_MAX)
        repli_refuse(repl, in, BASE_E_OVERLOADED, "too many repairs are in progress");
    else if (!(m = calloc(1, sizeof *m)))
        repli_refuse(repl, in, BASE_E_NOMEM, "repair: out of memory");
    else {
        m->in = in;
        repl->repairs->replica_step_count++;
        replica_step_start(repl, m, in->message.body);
    }
}
