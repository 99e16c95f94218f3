/* Quorum recovery (RING_CHANGE_RECOVER). After the permanent loss of a majority of the voters (the
 * Paxos acceptors of the metadata log), the survivors continue without them and without any other
 * lost members.
 *
 * The effect is that of removing each lost member in turn, with two differences. The epoch jumps to
 * the change's `since`, which has a higher group number in its high bits (see ring_group()). The
 * snapshot's `placement_epoch` is set to that epoch, so all requests planned at earlier epochs are
 * rejected. */
#include "ring/ring_private.h"

static int compare_uuids(struct base_uuid a, struct base_uuid b)
{
    return memcmp(a.bytes, b.bytes, sizeof a.bytes);
}

bool ringi_is_recovery_valid(const struct ring_change *c)
{
    if (c->host_count == 0 || c->host_count > RING_LOST_MAX || ring_group(c->since) == 0)
        return false;
    for (size_t i = 0; i < c->host_count; i++)
        if (model_uuid_is_zero(c->hosts[i]) || compare_uuids(c->hosts[i], c->host_id) == 0 ||
            (i && compare_uuids(c->hosts[i - 1], c->hosts[i]) >= 0))
            return false;
    return true;
}

void ringi_add_recovery(const struct ring_change *c, struct base_buf *out)
{
    base_buf_add_varint(out, c->since);
    base_buf_add_varint(out, c->host_count);
    for (size_t i = 0; i < c->host_count; i++)
        base_buf_add(out, c->hosts[i].bytes, sizeof c->hosts[i].bytes);
}

int ringi_get_recovery(struct base_reader *in, struct base_arena *arena, struct ring_change *c)
{
    uint64_t count;
    if (!base_get_varint(in, &c->since) || !base_get_varint(in, &count) || count > RING_LOST_MAX ||
        base_reader_left(in) < count * sizeof *c->hosts)
        return BASE_E_CORRUPT;
    struct base_uuid *hosts = base_arena_alloc(arena, (size_t)(count + 1) * sizeof *hosts);
    if (!hosts)
        return BASE_E_NOMEM;
    for (uint64_t i = 0; i < count; i++)
        if (!base_get_uuid(in, &hosts[i]))
            return BASE_E_CORRUPT;
    c->hosts = hosts;
    c->host_count = (size_t)count;
    return BASE_OK;
}

int ringi_check_recovery(const struct ring_state *state, const struct ring_change *c,
                         struct base_err *err)
{
    for (size_t i = 0; i <= c->host_count; i++) {
        struct base_uuid id = i < c->host_count ? c->hosts[i] : c->host_id;
        if (ring_member_find(state, id) < 0)
            return base_err_set(err, BASE_E_NOTFOUND, "host %s is not a member",
                                base_uuid_text(id).text);
    }
    return ring_group(c->since) > ring_group(state->epoch)
               ? BASE_OK
               : base_err_set(err, BASE_E_INVALID,
                              "the epoch of the quorum recovery is not newer than the current one");
}

int ringi_apply_recovery(const struct ring_state *state, const struct ring_change *c,
                         const struct model_schema *schema, struct ring_state **out,
                         struct base_err *err)
{
    struct ring_state *before = ring_state_acquire((struct ring_state *)state), *next = NULL;
    BASE_ASSERT(c->host_count > 0);
    for (size_t i = 0; i < c->host_count; i++) {
        /* Each removal lists all lost members, for can_count_losses(). */
        const struct ring_change removal = {.kind = RING_CHANGE_REMOVE,
                                            .host_id = c->hosts[i],
                                            .hosts = c->hosts,
                                            .host_count = c->host_count};
        int rc = ring_state_apply(before, &removal, c->since, schema, &next, err);
        ring_state_release(before);
        BASE_TRY(rc);
        before = next;
    }
    /* The last removal created this snapshot and no other thread has seen it, so it may still be
     * modified. */
    before->placement_epoch = c->since;
    *out = before;
    return BASE_OK;
}
