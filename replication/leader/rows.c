/* The leader's copy of the head: the registers, and the commits that it has written. Each write
 * repeats the rows that are not yet durable in the table (repli_standing_propose()). */
#include "model/row/mutation.h"
#include "model/row/row.h"
#include "replication/core/delta.h"
#include "replication/leader/leader_private.h"

/* Beyond this, the leaders of a node drop the commits that readers can fetch from the table. */
#define CACHED_BYTES_MAX ((size_t)32 << 20)
/* Beyond this, it is cheaper to acquire a new ballot than to repeat the rows. */
#define REPEATED_BYTES_MAX ((size_t)1 << 20)

static int set_row(struct repli_leader *leader, size_t slot, struct base_slice data,
                   uint64_t ballot)
{
    struct repli_leader_row *row = &leader->rows[slot];
    leader->repl->leaders->row_bytes -= row->data.len;
    base_buf_fini(&row->data);

    *row = (struct repli_leader_row){.ballot = ballot, .ts_us = leader->standing->newest_us};
    base_buf_init(&row->data, SIZE_MAX / 2);
    const int rc = base_buf_put_slice(&row->data, data);
    leader->repl->leaders->row_bytes += row->data.len;
    return rc;
}

void repli_leader_drop_rows(struct repli_leader *leader, unsigned slot, bool keeps_pending)
{
    const uint64_t durable =
        keeps_pending ? repli_standing_get_durable(leader->standing) : UINT64_MAX;
    for (; slot < BASE_COUNT(leader->rows); slot++)
        if (leader->rows[slot].data.len && leader->rows[slot].ballot <= durable)
            (void)set_row(leader, slot, (struct base_slice){0}, 0);
}

/* Reading. */

void repli_leader_acquire(struct repli_leader *leader)
{
    struct model_db_key keys[MODEL_DB_SLOT_LOG];
    struct base_slice ckeys[MODEL_DB_SLOT_LOG];
    for (unsigned slot = 0; slot < MODEL_DB_SLOT_LOG; slot++)
        ckeys[slot] = model_db_encode_key(leader->table, slot, MODEL_KEY_AT, &keys[slot]);

    BASE_ASSERT(!repli_leader_has_readers(leader)); /* invariant 2 */
    repli_leader_drop_rows(leader, 0, false);
    repli_standing_acquire(leader->repl, leader->standing, ckeys, BASE_COUNT(ckeys));
}

static bool decode_register(const struct repli_leader *leader, enum model_db_slot slot, void *value,
                            size_t size)
{
    memset(value, 0, size);
    return !leader->rows[slot].data.len ||
           model_db_register_decode(slot, base_buf_view(&leader->rows[slot].data), value) ==
               BASE_OK;
}

bool repli_leader_load(struct repli_leader *leader, struct base_slice rows)
{
    struct base_reader in = base_reader(rows);
    struct base_slice ckey, row, data;
    uint64_t count, slot;
    if (!leader->table || !base_get_varint(&in, &count))
        return false;

    while (base_get_bytes(&in, &ckey) && base_get_bytes(&in, &row))
        if (!model_db_decode_row(leader->table, ckey, row, &slot, &data) ||
            slot >= MODEL_DB_SLOT_LOG || !data.len || data.len > MODEL_DB_REGISTER_BYTES_MAX ||
            set_row(leader, slot, data, 0) != BASE_OK)
            return false;

    const uint64_t known_version = leader->state.version;
    const bool is_valid =
        leader->standing->newest_us < (int64_t)MODEL_DB_COUNTER_MAX &&
        decode_register(leader, MODEL_DB_SLOT_STATE, &leader->state, sizeof leader->state) &&
        decode_register(leader, MODEL_DB_SLOT_WAITLIST, &leader->waitlist,
                        sizeof leader->waitlist) &&
        model_db_queues_agree(&leader->state, &leader->waitlist);

    /* Another leader may have reported the turn to its holder without changing the state. */
    if (!is_valid || leader->state.version != known_version || !leader->state.queue.count ||
        leader->holder == REPLI_HOLDER_UNAWARE)
        repli_leader_set_holder_state(leader, REPLI_HOLDER_ACTIVE);
    repli_leader_confirm_waiters(leader);
    return is_valid;
}

void repli_leader_put_rows(const struct repli_leader *leader, const struct model_db_tip *tip,
                           uint64_t after, struct base_buf *out)
{
    for (unsigned slot = 0; slot < MODEL_DB_SLOT_LOG + model_db_count_logged(tip); slot++) {
        const bool is_wanted = slot < MODEL_DB_SLOT_LOG ||
                               (after && tip->base.sequence + (slot - MODEL_DB_SLOT_LOG) >= after);
        if (is_wanted && leader->rows[slot].data.len) {
            base_buf_add_varint(out, slot);
            base_buf_add_bytes(out, base_buf_view(&leader->rows[slot].data));
        }
    }
}

/* Writing. */

/* Appends a mutation of all rows that are not durable.
 *
 * Safeguard NO_REPEATED_ROWS: Each CHAIN repeats those rows, because it replaces the previous
 * value, which may not have been written yet. */
static int put_pending_rows(const struct repli_leader *leader, struct base_arena *arena,
                            struct base_buf *out)
{
    const uint64_t durable = repli_standing_get_durable(leader->standing);
    size_t count = 0;
    for (size_t slot = 0; slot < BASE_COUNT(leader->rows); slot++)
        count += leader->rows[slot].ballot > durable;

    struct model_mutation_row_part *parts = base_arena_alloc(arena, count * sizeof *parts);
    struct model_db_key *keys = base_arena_alloc(arena, count * sizeof *keys);
    if (!parts || !keys)
        return BASE_E_NOMEM;

    for (size_t slot = 0, i = 0; i < count; slot++) {
        const struct repli_leader_row *row = &leader->rows[slot];
        struct model_row_builder builder;
        struct base_buf bytes;
        if (row->ballot <= durable)
            continue;

        base_buf_init_in_arena(&bytes, arena, SIZE_MAX / 2);
        BASE_TRY(model_row_begin(&builder, &bytes, row->ts_us));
        BASE_TRY(model_row_put_value(&builder, leader->table->columns[MODEL_DB_COLUMN_DATA].id,
                                     base_buf_view(&row->data)));
        model_row_end(&builder);
        parts[i].ckey = model_db_encode_key(leader->table, slot, MODEL_KEY_AT, keys++);
        parts[i++].row = base_buf_view(&bytes);
    }

    return model_mutation_put(out, leader->table_id, leader->pkey, MODEL_DELETION_NONE,
                              (struct base_slice){0}, NULL, 0, parts, count);
}

void repli_leader_write(struct repli_leader *leader, struct repli_leader_request *r,
                        enum model_db_slot slot, struct base_slice data)
{
    struct repli_standing *standing = leader->standing;
    const struct base_slice commit =
        r && r->body.kind == MODEL_DB_SWAP ? r->body.commit : (struct base_slice){0};
    BASE_ASSERT(leader->table && !leader->writing);
    BASE_ASSERT(!commit.len ||
                model_db_count_logged(&leader->state.tip) < MODEL_DB_LOG_COMMITS_MAX);

    const int64_t now_us = repli_now_us(leader->repl);
    standing->newest_us = now_us > standing->newest_us ? now_us : standing->newest_us + 1;
    if (leader->repl->leaders->row_bytes > CACHED_BYTES_MAX)
        repli_leader_drop_rows(leader, MODEL_DB_SLOT_LOG, true);

    struct base_arena arena;
    struct base_buf mutation;
    base_arena_init(&arena);
    base_buf_init(&mutation, REPEATED_BYTES_MAX);
    int rc = set_row(leader, slot, data, standing->ballot);
    if (rc == BASE_OK && leader->next.admitted > leader->waitlist.version) {
        leader->waitlist.version = leader->next.admitted;
        leader->waitlist.queue.count = 0;
        data = model_db_register_encode(MODEL_DB_SLOT_WAITLIST, &leader->waitlist, leader->encoded);
        rc = set_row(leader, MODEL_DB_SLOT_WAITLIST, data, standing->ballot);
    }
    if (rc == BASE_OK && commit.len)
        rc = set_row(leader, MODEL_DB_SLOT_LOG + model_db_count_logged(&leader->state.tip), commit,
                     standing->ballot);
    if (rc == BASE_OK)
        rc = put_pending_rows(leader, &arena, &mutation);

    /* The replica that has forwarded the commit has kept it. */
    const struct base_uuid *sender = commit.len && r->in ? &r->in->message.sender : NULL;
    const bool has_crossed = sender && repli_standing_is_distant(leader->repl, *sender);
    repli_delta_set_base(leader->repl, leader->table_id, REPLI_BASE_COMMIT,
                         has_crossed ? commit : (struct base_slice){0},
                         has_crossed ? sender : NULL);

    /* After a failure, the request is tried again under the next ballot. */
    if (rc == BASE_OK) {
        leader->writing = r;
        if (r)
            repli_leader_set_request_state(leader->repl, r, REPLI_LEADER_REQUEST_WRITING);
        repli_standing_propose(leader->repl, standing, base_buf_view(&mutation));
    } else {
        repli_standing_break(standing, "the rows to repeat are too large, or memory is exhausted");
        leader->needs_step = true;
    }
    base_buf_fini(&mutation);
    base_arena_fini(&arena);
}
