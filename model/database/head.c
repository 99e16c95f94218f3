/* The registers of a replicated database (head.h). All input is untrusted, even if its checksum is
 * right. */
#include "model/database/head.h"

#include "base/checksum.h"

#define WORD sizeof(uint64_t)

/* Registers. The struct follows a checksum and the version of the format. */

static const struct {
    size_t fixed_size; /* if it has a queue, this ends with the count */
    bool has_queue;
} layouts[MODEL_DB_SLOT_LOG] = {
    [MODEL_DB_SLOT_STATE] = {offsetof(struct model_db_state, queue.tickets), true},
    [MODEL_DB_SLOT_WAITLIST] = {offsetof(struct model_db_waitlist, queue.tickets), true},
    [MODEL_DB_SLOT_HISTORY] = {sizeof(struct model_db_history), false},
};

/* Returns the number of bytes that the struct has in use, or 0 if its queue is too long. */
static size_t measure(enum model_db_slot slot, const uint8_t *value)
{
    const size_t fixed_size = layouts[slot].fixed_size;
    const uint64_t count = layouts[slot].has_queue ? base_get_le64(value + fixed_size - WORD) : 0;
    return count <= MODEL_DB_QUEUE_MAX ? fixed_size + count * sizeof(struct model_db_ticket) : 0;
}

struct base_slice model_db_register_encode(enum model_db_slot slot, const void *value,
                                           uint8_t out[MODEL_DB_REGISTER_BYTES_MAX])
{
    const size_t len = measure(slot, value);
    BASE_ASSERT(len > 0);
    if (base_get_le64(value) == 0)
        return base_slice(out, 0);

    base_put_le64(out + WORD, MODEL_DB_FORMAT_VERSION);
    memcpy(out + 2 * WORD, value, len);
    base_put_le64(out, base_checksum_seeded(out + WORD, WORD + len, slot));
    return base_slice(out, 2 * WORD + len);
}

static bool is_valid_state(const struct model_db_state *state)
{
    const struct model_db_tip *tip = &state->tip;
    return state->database_id && state->last_chunk < MODEL_DB_COUNTER_MAX &&
           tip->sequence < MODEL_DB_COUNTER_MAX && tip->base.sequence <= tip->sequence &&
           tip->base.record.chunk <= state->last_chunk &&
           tip->sequence - tip->base.sequence <= MODEL_DB_LOG_COMMITS_MAX;
}

static bool is_valid_history(const struct model_db_history *history)
{
    return history->retention_s <= UINT32_MAX && history->seen_ms < MODEL_DB_COUNTER_MAX &&
           history->sweep_from <= history->sweep_to && (history->sweep_from || !history->sweep_to);
}

int model_db_register_decode(enum model_db_slot slot, struct base_slice in, void *value)
{
    if (in.len < 2 * WORD ||
        base_get_le64(in.data) != base_checksum_seeded(in.data + WORD, in.len - WORD, slot))
        return BASE_E_CORRUPT;
    if (base_get_le64(in.data + WORD) != MODEL_DB_FORMAT_VERSION)
        return BASE_E_VERSION;

    const size_t len = in.len - 2 * WORD;
    if (len < layouts[slot].fixed_size || len != measure(slot, in.data + 2 * WORD))
        return BASE_E_CORRUPT;
    memcpy(value, in.data + 2 * WORD, len);

    const uint64_t version = base_get_le64(value);
    const bool is_valid = version > 0 && version < MODEL_DB_COUNTER_MAX &&
                          (slot != MODEL_DB_SLOT_STATE || is_valid_state(value)) &&
                          (slot != MODEL_DB_SLOT_HISTORY || is_valid_history(value));
    return is_valid ? BASE_OK : BASE_E_CORRUPT;
}

/* The queue of writers. */

bool model_db_queues_agree(const struct model_db_state *state,
                           const struct model_db_waitlist *waitlist)
{
    const uint64_t waiting = waitlist->version - state->admitted;
    return waiting <= waitlist->queue.count && state->queue.count + waiting <= MODEL_DB_QUEUE_MAX;
}

void model_db_draft_state(const struct model_db_state *state,
                          const struct model_db_waitlist *waitlist, struct model_db_ticket ticket,
                          struct model_db_state *next)
{
    struct model_db_queue *queue = &next->queue;
    *next = *state;
    for (; next->admitted < waitlist->version; next->admitted++)
        queue->tickets[queue->count++] =
            waitlist->queue.tickets[waitlist->queue.count - (waitlist->version - next->admitted)];

    size_t kept = 0;
    for (size_t i = 0; i < queue->count; i++) {
        const struct model_db_ticket other = queue->tickets[i];
        if (other.connection != ticket.connection || other.serial >= ticket.serial)
            queue->tickets[kept++] = other;
        else if (i == 0)
            next->renewed_ms = 0;
    }
    queue->count = kept;
}
