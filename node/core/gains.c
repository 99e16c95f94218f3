/* The token ranges that a node has gained while it ships its commit log (gains.h). */
#include "node/core/gains.h"

#include "base/checksum.h"
#include "lsm/core/shipping.h"
#include "model/schema/schema.h"
#include "node/core/core.h"
#include "ring/members.h"

/* Below this cluster version, the node may return to a release that does not report its gains. */
#define VERSION_WITH_GAINS 9u
#define ALL_KEYSPACES 0
enum { KEYSPACE_OFFSET = 8, AFTER_OFFSET = 16, UPTO_OFFSET = 24 }; /* the epoch comes first */

int node_gains_load(struct cat_catalog *catalog, struct base_buf *out, struct base_err *err)
{
    const int rc = cat_local_get(catalog, NODE_GAINS_KEY, out, NULL);
    return base_err_explain(err,
                            out->len % NODE_GAIN_SIZE ? BASE_E_CORRUPT
                            : rc == BASE_E_NOTFOUND   ? BASE_OK
                                                      : rc,
                            "read the gained ranges from the catalog");
}

struct base_slice node_gains_since(struct base_slice gains, uint64_t epoch)
{
    while (gains.len > 0 && base_get_le64(gains.data) <= epoch)
        gains = base_slice(gains.data + NODE_GAIN_SIZE, gains.len - NODE_GAIN_SIZE);
    return gains;
}

bool node_gains_contain(struct base_slice gains, struct base_slice keyspace, int64_t after,
                        int64_t *upto)
{
    const uint64_t wanted = base_checksum(keyspace.data, keyspace.len);
    for (size_t at = 0; at < gains.len; at += NODE_GAIN_SIZE) {
        const uint64_t hash = base_get_le64(gains.data + at + KEYSPACE_OFFSET);
        const int64_t start = (int64_t)base_get_le64(gains.data + at + AFTER_OFFSET),
                      end = (int64_t)base_get_le64(gains.data + at + UPTO_OFFSET);
        if ((hash != wanted && hash != ALL_KEYSPACES) || end <= after || start >= *upto)
            continue;

        if (start <= after) {
            *upto = end < *upto ? end : *upto;
            return true;
        }
        *upto = start;
    }
    return false;
}

static int append_keyspace(const struct nodei_ring_change *change, const struct model_keyspace *was,
                           const struct model_keyspace *is, struct base_buf *gains)
{
    struct ring_placement *old = NULL, *now = NULL;
    const int old_index = ring_member_find(change->ring_before, change->host_id),
              self = ring_member_find(change->ring_after, change->host_id);
    int rc = ring_placement_new(change->ring_before, is->name, &was->replication, change->host_id,
                                &old, NULL);
    if (rc == BASE_OK)
        rc = ring_placement_new(change->ring_after, is->name, &is->replication, change->host_id,
                                &now, NULL);

    /* A metadata snapshot skips epochs, in which the node may have lost a range and regained it. */
    const bool skips_epochs = change->ring_after->epoch > change->ring_before->epoch + 1;
    for (int64_t after = INT64_MIN, upto; rc == BASE_OK && after < INT64_MAX; after = upto) {
        const struct ring_range *before = ring_placement_find(old, after + 1),
                                *range = ring_placement_find(now, after + 1);
        upto = before->upto < range->upto ? before->upto : range->upto;
        if (ring_set_has(&range->read, self) &&
            (skips_epochs || !ring_set_has(&before->read, old_index))) {
            base_buf_add_le64(gains, change->ring_after->epoch);
            base_buf_add_le64(gains, base_checksum(is->name.data, is->name.len));
            base_buf_add_le64(gains, (uint64_t)after);
            base_buf_add_le64(gains, (uint64_t)upto);
        }
    }

    ring_placement_release(old);
    ring_placement_release(now);
    /* A keyspace with invalid options has no replicas, and therefore no rows. */
    return rc == BASE_E_NOMEM ? rc : base_buf_end(gains);
}

int nodei_gains_append(const struct nodei_ring_change *change, struct base_buf *gains)
{
    for (size_t i = 0; i < change->schema_before->keyspace_count; i++) {
        const struct model_keyspace *was = &change->schema_before->keyspaces[i],
                                    *is = model_schema_keyspace(change->schema_after, was->name);
        if (is)
            BASE_TRY(append_keyspace(change, was, is, gains));
    }

    const size_t len_max = NODE_GAINS_MAX * NODE_GAIN_SIZE;
    if (gains->len > len_max) {
        memmove(gains->data, gains->data + gains->len - len_max, len_max);
        gains->len = len_max;
        base_put_le64(gains->data + KEYSPACE_OFFSET, ALL_KEYSPACES);
        base_put_le64(gains->data + AFTER_OFFSET, (uint64_t)INT64_MIN);
        base_put_le64(gains->data + UPTO_OFFSET, INT64_MAX);
    }
    return BASE_OK;
}

int nodei_gains_record(struct cat_catalog *catalog, const struct nodei_ring_change *change,
                       struct base_err *err)
{
    if (!lsm_is_shipping(change->store) || !change->ring_before ||
        change->ring_after->placement_epoch <= change->ring_before->epoch)
        return BASE_OK;

    struct base_buf gains = {.len_max = SIZE_MAX};
    const bool is_recorded =
        node_gains_load(catalog, &gains, NULL) == BASE_OK &&
        nodei_gains_append(change, &gains) == BASE_OK &&
        (node_gains_since(base_buf_view(&gains), change->ring_before->epoch).len == 0 ||
         (ring_cluster_version(change->ring_before) >= VERSION_WITH_GAINS &&
          cat_local_put(catalog, NODE_GAINS_KEY, base_buf_view(&gains), NULL) == BASE_OK));
    base_buf_fini(&gains);

    /* Stopping needs no disk space, and makes the followers take a new base. */
    return is_recorded ? BASE_OK : lsm_shipping_stop(change->store, err);
}
