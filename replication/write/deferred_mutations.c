/* Deferred mutations, the payload of hints and batchlog entries: their stored format, and the
 * checks for whether they may still be written. */
#include "model/row/mutation.h"
#include "model/schema/tombstone_gc.h"
#include "replication/gossip/gossip.h"
#include "replication/replication.h"
#include "replication/write/write.h"
#include "replication/write/write_private.h"
#include "ring/members.h"

#define CONFIRMATION_NS UINT64_C(1000000000) /* how long is_confirmed_current reuses a result */

bool repli_mutations_check(struct base_slice bytes, size_t *count)
{
    struct base_reader in = base_reader(bytes);
    struct model_mutation m;
    *count = 0;
    while (base_reader_left(&in) > 0) {
        if (!model_mutation_decode(&in, &m) || !model_mutation_check(&m))
            return false;
        ++*count;
    }
    return *count > 0;
}

struct base_shared *repli_retain_bytes(struct base_shared *shared, struct base_slice *bytes)
{
    struct base_buf copy;
    if (shared)
        return base_shared_acquire(shared);
    base_buf_init_shared(&copy, SIZE_MAX / 2);
    if (base_buf_put_slice(&copy, *bytes) != BASE_OK)
        return NULL;
    *bytes = base_buf_view(&copy);
    return base_buf_share(&copy);
}

int repli_stamp_epoch(struct base_buf *mutations, uint64_t epoch)
{
    struct base_buf stamped;
    base_buf_init(&stamped, SIZE_MAX);
    int rc = model_mutations_put_with_epoch(&stamped, base_buf_view(mutations), epoch);
    if (rc == BASE_OK) {
        rc = base_buf_set(mutations, base_buf_view(&stamped));
    }
    base_buf_fini(&stamped);
    return rc;
}

bool repli_is_truncated(const struct model_table *table, const struct model_mutation *m)
{
    if (m->epoch)
        return model_mutation_is_truncated(m, table->truncated_epoch);
    /* A TRUNCATE records its epoch only after all members have been upgraded to record epochs in
     * mutations. This mutation has none, so it is older than the upgrade and the TRUNCATE. */
    if (table->truncated_epoch)
        return true;
    /* If both are older than that upgrade, the timestamps of the cells are the only evidence. */
    int64_t oldest, newest;
    return table->truncated_us != INT64_MIN &&
           model_mutation_get_timestamp_range(m, &oldest, &newest) &&
           /* a corrupt mutation is left for its receiver to report */
           newest <= table->truncated_us;
}

bool repli_deferred_is_valid(const struct model_table *table, const struct model_mutation *m,
                             int64_t created_us, int64_t now_s, int64_t gc_before_s)
{
    /* If tombstones are purged immediately, no deferred mutation would ever qualify, so
     * gc_grace_seconds is the limit instead. */
    bool purges_immediately = model_tombstone_gc(&table->options) == MODEL_TOMBSTONE_GC_IMMEDIATE;
    if (created_us / 1000000 <=
        (purges_immediately ? now_s - table->options.gc_grace_s : gc_before_s))
        return false;
    return !repli_is_truncated(table, m);
}

bool repli_deferred_next(struct repl *repl, struct base_reader *in, int64_t created_us,
                         int64_t now_s, struct model_mutation *m, struct base_slice *out)
{
    while (base_reader_left(in) > 0) {
        const uint8_t *start = in->next;
        if (!model_mutation_decode(in, m))
            return false;
        *out = base_slice(start, (size_t)(in->next - start));
        const struct model_table *table = model_schema_table_by_id(repl->schema, m->table_id);
        if (table && repli_deferred_is_valid(table, m, created_us, now_s,
                                             repli_gc_before(repl, table, now_s)))
            return true;
    }
    return false;
}

bool repli_may_replay(struct repl *repl, const struct repl_write *write, int64_t deferred_us)
{
    struct base_reader in = base_reader(write->spec.mutations);
    struct model_mutation m;
    struct base_slice bytes;
    size_t count = 0;
    while (repli_deferred_next(repl, &in, deferred_us, repli_now_s(repl), &m, &bytes))
        count++;
    return count == write->spec.mutation_count && !repl->is_too_old;
}

/* Returns whether a majority of the members are up and at an epoch no newer than this node's. The
 * metadata log determines which tombstones may be purged. If it had allowed a purge that this node
 * does not know of, a member of that majority would be at a newer epoch. */
static bool is_confirmed_current(struct repl *repl)
{
    const struct ring_state *ring = repl->ring;
    size_t agreeing = 0;
    if (repli_now(repl) < repl->writes->confirmed_until_ns)
        return true;
    for (size_t i = 0; i < ring->member_count; i++) {
        const struct repl_peer_info peer = repli_gossip_get(repl, ring->members[i].host_id);
        agreeing += peer.alive && peer.epoch <= repl_epoch(repl);
    }
    if (agreeing <= ring->member_count / 2)
        return false;
    repl->writes->confirmed_until_ns = repli_now(repl) + CONFIRMATION_NS;
    return true;
}

int64_t repli_get_view_updates_time(struct repl *repl, struct base_slice updates)
{
    struct base_reader in = base_reader(updates);
    struct model_mutation m;
    if (is_confirmed_current(repl))
        return 0;
    /* This node may be running on an old backup without knowing it, so the updates are dated at
     * current_s, when its data was last known to be current (see write.h). The exception is a view
     * whose purging is not held back by repair to before that time, such as one that purges by
     * elapsed time alone. It would discard backdated updates needlessly. */
    while (base_reader_left(&in) > 0 && model_mutation_decode(&in, &m)) {
        const struct model_table *view = model_schema_table_by_id(repl->schema, m.table_id);
        if (view && repli_gc_before(repl, view, INT64_MAX) > repl->current_s)
            return 0;
    }
    return (repl->current_s + 1) * 1000000;
}

int32_t repli_min_gc_grace(const struct repl *repl, struct base_slice mutations,
                           size_t mutation_count)
{
    struct base_reader in = base_reader(mutations);
    struct model_mutation m;
    int32_t least = INT32_MAX;
    for (size_t i = 0; i < mutation_count; i++) {
        if (!model_mutation_decode(&in, &m))
            return -1;
        const struct model_table *table = model_schema_table_by_id(repl->schema, m.table_id);
        if (table && table->options.gc_grace_s < least)
            least = table->options.gc_grace_s;
    }
    return least < INT32_MAX ? least : -1;
}

bool repli_deferred_value_get(struct base_slice value, int64_t *created_us,
                              struct base_slice *mutations)
{
    struct base_reader in = base_reader(value);
    uint64_t created, count;
    *created_us = 0;
    *mutations = (struct base_slice){0};
    if (!base_get_u64le(&in, &created) || !base_get_varint(&in, &count) || !base_reader_left(&in))
        return false;
    size_t valid_count;
    struct base_slice rest = {in.next, base_reader_left(&in)};
    if (!repli_mutations_check(rest, &valid_count) || valid_count != count)
        return false;
    *created_us = (int64_t)created;
    *mutations = rest;
    return true;
}

int repli_deferred_value_put(struct base_buf *out, int64_t created_us, size_t mutation_count,
                             struct base_slice mutations)
{
    base_buf_add_le64(out, (uint64_t)created_us);
    base_buf_add_varint(out, mutation_count);
    base_buf_add_slice(out, mutations);
    return base_buf_end(out);
}
