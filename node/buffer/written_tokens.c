/* The tokens of the partitions in a transaction's buffer (buffer.h), as a hash set with linear
 * probing. A read of any other partition needs no overlay.
 *
 * Invariants:
 *  1. The set has the token of each mutation in the first `upto` bytes of the buffer. It may have
 *     others, whose writes were rolled back.
 *  2. At most half of the slots are used. A used slot has its lowest bit set.
 *  3. The set grows only for the mutations that are in the buffer, which therefore limits it. */
#include "model/row/mutation.h"
#include "node/buffer/buffer.h"
#include "node/core/core.h"

enum { SLOTS_MIN = 16 };

static uint64_t get_entry(struct base_slice pkey)
{
    return pkey.len >= 8 ? base_get_be64(pkey.data) | 1 : 1;
}

/* Returns the slot that has `entry`, or the free one in which it belongs. */
static uint64_t *find_slot(const struct nodei_written_tokens *set, uint64_t entry)
{
    for (uint64_t i = entry >> 1;; i++) {
        uint64_t *slot = &set->slots[i & (set->cap - 1)];
        if (*slot == entry || *slot == 0)
            return slot;
    }
}

/* Makes room in a full set for twice the tokens of `mutation_count` mutations. If it has more
 * tokens than that, some were rolled back, and it starts again empty. */
static bool grow(struct nodei_written_tokens *set, size_t mutation_count)
{
    const struct nodei_written_tokens old = *set;
    const size_t count = old.count < mutation_count ? old.count : mutation_count;
    size_t cap = SLOTS_MIN;
    while (cap < 4 * count)
        cap *= 2;
    uint64_t *slots = calloc(cap, sizeof *slots);
    if (!slots)
        return false;

    *set = (struct nodei_written_tokens){.slots = slots, .cap = cap};
    if (old.count <= mutation_count) {
        set->count = old.count;
        set->upto = old.upto;
        for (size_t i = 0; i < old.cap; i++)
            if (old.slots[i])
                *find_slot(set, old.slots[i]) = old.slots[i];
    }
    free(old.slots);
    return true;
}

bool nodei_may_have_written(struct node_session *session, struct base_slice pkey)
{
    struct nodei_written_tokens *set = &session->written_tokens;
    const struct base_slice buffer = nodei_txn_get_buffer(&session->txn);
    const size_t mutation_count = session->txn.count;
    if (session->txn.spill)
        return true;

    /* The set is brought up to date with the mutations that were buffered since the last call. */
    while (set->upto < buffer.len) {
        if (2 * set->count == set->cap && !grow(set, mutation_count))
            return true;
        struct base_reader in = {buffer.data + set->upto, buffer.data + buffer.len};
        struct model_mutation m;
        model_mutation_decode_valid(&in, &m); /* this process encoded it */

        uint64_t *slot = find_slot(set, get_entry(m.pkey));
        set->count += *slot == 0;
        *slot = get_entry(m.pkey);
        set->upto = (size_t)(in.next - buffer.data);
    }

    return set->count && *find_slot(set, get_entry(pkey)) != 0;
}

void nodei_truncate_written_tokens(struct node_session *session, size_t len)
{
    struct nodei_written_tokens *set = &session->written_tokens;
    if (len == 0 && set->slots) {
        free(set->slots);
        *set = (struct nodei_written_tokens){0};
    } else if (len < set->upto) {
        set->upto = len;
    }
}
