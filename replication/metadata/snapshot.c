/* Snapshot transfer, comparable to Raft's InstallSnapshot. A metadata snapshot carries the schema
 * and ring to nodes that need entries which were truncated, and to coordinator-only nodes, which
 * store no log.
 *
 * Invariants:
 *  1. A snapshot consists of the schema and ring of one epoch, which are byte-identical on every
 *     node at that epoch. Its digest covers all of its bytes.
 *  2. The served snapshot stays the same while it is being fetched, unless it is so old that the
 *     entries after it may be truncated too. A receiver detects the replacement by the epoch and
 *     digest, and starts over.
 *  3. A received snapshot is decoded only when it is complete and its digest matches. Until then
 *     the buffer holds no more than was received, and at most REPL_SNAPSHOT_SIZE_MAX bytes. */
#include "base/checksum.h"
#include "replication/metadata/metadata_private.h"

#define EXPIRY_NS UINT64_C(10000000000)

/* Serving. */

/* Frees the cached snapshot. */
static void discard_snapshot(struct repli_snapshot *snapshot)
{
    base_buf_fini(&snapshot->bytes);
    snapshot->epoch = snapshot->digest = 0;
}

static void expiry_fired(struct repl *repl, struct repli_timer *timer)
{
    (void)repl;
    discard_snapshot(BASE_CONTAINER(timer, struct repli_snapshot, expiry));
}

void repli_snapshot_open(struct repli_snapshot *snapshot)
{
    *snapshot = (struct repli_snapshot){0};
    base_buf_init(&snapshot->bytes, REPL_SNAPSHOT_SIZE_MAX);
    snapshot->expiry.fired = expiry_fired;
}

void repli_snapshot_close(struct repl *repl, struct repli_snapshot *snapshot)
{
    repli_timer_disarm(repl, &snapshot->expiry);
    base_buf_fini(&snapshot->bytes);
}

/* Replaces the cached snapshot with one of the current schema and ring. */
static int build_snapshot(struct repl *repl, struct repli_snapshot *snapshot)
{
    struct base_buf part;

    discard_snapshot(snapshot);
    base_buf_init(&part, REPL_SNAPSHOT_SIZE_MAX);

    int rc = model_schema_encode(repl->schema, &part);
    if (rc == BASE_OK)
        rc = base_buf_put_bytes(&snapshot->bytes, base_buf_view(&part));
    base_buf_reset(&part);

    if (rc == BASE_OK)
        rc = ring_state_encode(repl->ring, &part);
    if (rc == BASE_OK)
        rc = base_buf_put_bytes(&snapshot->bytes, base_buf_view(&part));
    base_buf_fini(&part);

    if (rc != BASE_OK) {
        discard_snapshot(snapshot);
        return rc;
    }

    snapshot->epoch = repl_epoch(repl);
    snapshot->digest = base_checksum(snapshot->bytes.data, snapshot->bytes.len);
    return BASE_OK;
}

/* Returns true if the cached snapshot can be served to a requester at epoch `after`. It must be
 * current, or be the one that the requester is fetching (`epoch`), or be ahead of the requester and
 * so recent that the entries after it will still be available. */
static bool can_serve(const struct repl *repl, const struct repli_snapshot *snapshot,
                      uint64_t after, uint64_t epoch)
{
    uint64_t age = repl_epoch(repl) - snapshot->epoch;
    return snapshot->bytes.len &&
           (age == 0 || epoch == snapshot->epoch ||
            (snapshot->epoch > after && age <= repl->config.metadata_log_entries / 2));
}

int repli_snapshot_put(struct repl *repl, struct repli_snapshot *snapshot, uint64_t after,
                       uint64_t epoch, uint64_t offset, uint64_t bytes_max, struct base_buf *body)
{
    if (!can_serve(repl, snapshot, after, epoch))
        BASE_TRY(build_snapshot(repl, snapshot));

    size_t total = snapshot->bytes.len, from = 0;
    if (epoch == snapshot->epoch && offset < total)
        from = (size_t)offset;
    size_t len = total - from;
    if (len > REPLI_PIECE_BYTES)
        len = REPLI_PIECE_BYTES;
    if (len > bytes_max)
        len = bytes_max ? (size_t)bytes_max : 1;
    repli_timer_arm_after(repl, &snapshot->expiry, EXPIRY_NS);

    base_buf_add_varint(body, snapshot->epoch);
    base_buf_add_varint(body, total);
    base_buf_add_le64(body, snapshot->digest);
    base_buf_add_varint(body, from);
    base_buf_add_bytes(body, base_slice(snapshot->bytes.data + from, len));
    return base_buf_end(body);
}

/* Receiving. */

void repli_incoming_init(struct repli_incoming_snapshot *incoming)
{
    *incoming = (struct repli_incoming_snapshot){0};
    base_buf_init(&incoming->bytes, REPL_SNAPSHOT_SIZE_MAX);
}

void repli_incoming_reset(struct repli_incoming_snapshot *incoming)
{
    base_buf_fini(&incoming->bytes);
    repli_incoming_init(incoming);
}

enum repli_piece_result repli_incoming_add_piece(struct repli_incoming_snapshot *incoming,
                                                 struct base_reader *in)
{
    uint64_t epoch, total, digest, offset;
    struct base_slice bytes;

    if (!base_get_varint(in, &epoch) || !base_get_varint(in, &total) ||
        !base_get_u64le(in, &digest) || !base_get_varint(in, &offset) ||
        !base_get_bytes(in, &bytes) || base_reader_left(in) || epoch == 0 || !bytes.len ||
        total > REPL_SNAPSHOT_SIZE_MAX || offset > total || bytes.len > total - offset)
        goto bad;

    /* A piece of a different snapshot discards the pieces received so far. */
    if (epoch != incoming->epoch || total != incoming->total || digest != incoming->digest) {
        repli_incoming_reset(incoming);
        incoming->epoch = epoch;
        incoming->total = total;
        incoming->digest = digest;
    }

    if (offset != incoming->bytes.len || base_buf_put_slice(&incoming->bytes, bytes) != BASE_OK)
        goto bad;
    if (incoming->bytes.len < total)
        return REPLI_PIECE_MORE;
    if (base_checksum(incoming->bytes.data, incoming->bytes.len) == digest)
        return REPLI_PIECE_COMPLETE;

bad:
    repli_incoming_reset(incoming);
    return REPLI_PIECE_BAD;
}

int repli_incoming_decode(const struct repli_incoming_snapshot *incoming,
                          struct base_uuid cluster_id, struct model_schema **schema,
                          struct ring_state **ring, struct base_err *err)
{
    struct base_reader in = base_reader(base_buf_view(&incoming->bytes));
    struct base_slice schema_bytes, ring_bytes;

    *schema = NULL;
    *ring = NULL;

    int rc = base_get_bytes(&in, &schema_bytes) && base_get_bytes(&in, &ring_bytes) &&
                     !base_reader_left(&in)
                 ? model_schema_decode(schema_bytes, schema, err)
                 : base_err_set(err, BASE_E_CORRUPT, "malformed checkpoint");
    if (rc == BASE_OK)
        rc = ring_state_decode(ring_bytes, ring, err);

    if (rc == BASE_OK && ((*schema)->epoch != incoming->epoch ||
                          (*ring)->epoch != incoming->epoch || (*ring)->member_count == 0))
        rc = base_err_set(err, BASE_E_CORRUPT, "checkpoint has an inconsistent schema or ring");
    if (rc == BASE_OK && !model_uuid_is_zero(cluster_id) &&
        !base_uuid_equal((*ring)->cluster_id, cluster_id))
        rc = base_err_set(err, BASE_E_INVALID, "checkpoint belongs to another cluster");
    if (rc == BASE_OK)
        return BASE_OK;

    model_schema_release(*schema);
    ring_state_release(*ring);
    *schema = NULL;
    *ring = NULL;
    return rc;
}
