/* The state transition function of the metadata log. It computes the next schema and ring as a pure
 * function of the previous snapshots and one entry. */
#include "replication/metadata/metadata_private.h"

/* The cluster versions that changed the effect of entries. A joining node replays entries from
 * before them, and must compute the same state as the members did at the time. */
enum { TRUNCATE_EPOCH_VERSION = 3, LOG_HISTORY_VERSION = 3 };

void repl_change_set_features(struct model_change *change, const struct ring_state *ring)
{
    change->records_epoch = ring_cluster_version(ring) >= TRUNCATE_EPOCH_VERSION;
}

/* Sets the history of `after`, that is, the hashes of the latest entries by which nodes compare
 * their logs, to the history of `before` followed by `entry`. */
int repl_entry_record(const struct ring_state *before, struct base_slice entry,
                      struct ring_state *after)
{
    bool shared = ring_cluster_version(after) >= LOG_HISTORY_VERSION;
    return ring_history_extend(before, entry, shared, after);
}

static int apply_topology(const struct model_schema *schema, const struct ring_state *ring,
                          struct repli_applied *out, uint64_t epoch, struct base_err *err)
{
    struct ring_change change;
    BASE_TRY(ring_change_decode(&out->arena, out->change.topology, &change, err));
    BASE_TRY(ring_state_apply(ring, &change, epoch, schema, &out->ring, err));
    /* A quorum recovery skips epochs, so the schema must take its epoch from the ring. It may still
     * be modified, because it is not shared yet. */
    out->schema->epoch = out->ring->epoch;
    return BASE_OK;
}

int repli_entry_apply(const struct model_schema *schema, const struct ring_state *ring,
                      struct base_slice entry, struct repli_applied *out, struct base_err *err)
{
    BASE_ASSERT(schema->epoch == ring->epoch);

    *out = (struct repli_applied){0};
    base_arena_init(&out->arena);

    uint64_t epoch = ring->epoch + 1;
    int rc = model_change_decode(&out->arena, entry, &out->change, err);
    repl_change_set_features(&out->change, ring);
    if (rc == BASE_OK) /* returns STALE if the entry was built for another epoch */
        rc = model_schema_apply(schema, &out->change, &out->schema, err);

    if (rc == BASE_OK && out->change.kind == MODEL_CHANGE_TOPOLOGY)
        rc = apply_topology(schema, ring, out, epoch, err);
    else if (rc == BASE_OK)
        rc = ring_state_advance(ring, epoch, schema, out->schema, &out->ring, err);
    if (rc == BASE_OK && repl_entry_record(ring, entry, out->ring) != BASE_OK)
        rc = base_err_no_memory(err, "metadata");

    if (rc != BASE_OK)
        repli_applied_fini(out);
    else
        BASE_ASSERT(out->schema->epoch == out->ring->epoch && out->ring->epoch >= epoch);
    return rc;
}

void repli_applied_fini(struct repli_applied *applied)
{
    model_schema_release(applied->schema);
    ring_state_release(applied->ring);
    base_arena_fini(&applied->arena);
    *applied = (struct repli_applied){0};
}
