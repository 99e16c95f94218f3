/* Feature gating for rolling upgrades: the protocol versions that the members support, and the
 * version that introduced each feature.
 *
 * Invariants:
 *  1. Nothing that needs a feature is proposed, sent or written until all members support it, so an
 *     older program never meets data that it cannot interpret.
 *  2. The cluster version (ring_cluster_version()) never decreases, so an enabled feature stays
 *     enabled. A program that supports only earlier versions refuses to start. Any member may be
 *     downgraded until the last one has been upgraded.
 *  3. The features up to BASE_VERSION_LEAST have no gate, because the transport refuses an older
 *     peer. After a full stop of an older cluster, the ring still records the old version for each
 *     member until that has started again, and no node joins meanwhile. The rules for applying
 *     entries of the metadata log therefore keep their version tests.
 *  4. A downgraded member is still recorded with the newer version until it has committed its own.
 *     If an entry raises the cluster version meanwhile, that member must not obtain it, because it
 *     would store a ring that follows the older rules. Such an entry is therefore neither announced
 *     to it nor accepted from it, and the transport refuses its requests afterwards.
 *
 * To add a feature, add a name to enum repl_feature and a row below with the version that
 * introduces it. BASE_VERSION_GREATEST is incremented once per release that adds features. Call
 * repl_has_feature() or repl_require_feature() wherever use of the feature begins. If a metadata
 * log change needs the feature, add it to required_feature(). */
#include "model/schema/change.h"
#include "replication/core/core.h"
#include "replication/replication.h"
#include "ring/members.h"

#include <stdio.h>

const struct repl_feature_info repl_features[REPL_FEATURE_COUNT] = {
    [REPL_FEATURE_AGREED_GAPS] = {"agreed dead ranges", 10},
    [REPL_FEATURE_WIDE_STATES] = {"reports of stalled hints", 10},
    [REPL_FEATURE_SLOW_LINKS] = {"heartbeats of proposers", 10},
    [REPL_FEATURE_LOSS_COUNTS] = {"copies after the loss of replicas", 9},
    [REPL_FEATURE_PAGE_DELTAS] = {"page deltas", 9},
    [REPL_FEATURE_FORWARDING] = {"forwarded writes", 9},
    [REPL_FEATURE_SHORT_GRACE] = {"repairs of tables with a short grace", RING_SHORT_GRACE_VERSION},
    [REPL_FEATURE_OWED_WRITES] = {"checks before logged batches", 10},
    /* Always belongs to the next version, so that tests can upgrade to it (tests/upgrade). */
    [REPL_FEATURE_TEST_ONLY] = {"made-up tables", BASE_VERSION_GREATEST + 1},
};

unsigned repl_version(const struct repl *repl)
{
    return repl->version;
}

bool repl_has_feature(const struct repl *repl, enum repl_feature feature)
{
    return repl->version >= repl_features[feature].version;
}

size_t repl_list_members_below_version(const struct ring_state *ring, unsigned version, char *text,
                                       size_t size)
{
    size_t count = 0, len = 0;
    BASE_ASSERT(size);
    text[0] = 0;
    for (size_t i = 0; i < ring->member_count; i++) {
        const struct ring_member *m = &ring->members[i];
        if (m->gone || m->version >= version)
            continue;
        int n = len < size ? snprintf(text + len, size - len, "%s%.*s", count ? ", " : "",
                                      BASE_SLICE_ARG(m->address))
                           : 0;
        len += n > 0 ? (size_t)n : 0;
        count++;
    }
    return count;
}

int repl_require_feature(const struct repl *repl, enum repl_feature feature, struct base_err *err)
{
    const struct repl_feature_info *info = &repl_features[feature];
    char lacking[512];
    if (repl_has_feature(repl, feature))
        return BASE_OK;
    size_t count =
        repl_list_members_below_version(repl->ring, info->version, lacking, sizeof lacking);
    return base_err_set(err, BASE_E_INVALID,
                        "%s require message version %u on all members, but %zu of %zu do not "
                        "support it yet; upgrade %s",
                        info->name, info->version, count, repl->ring->member_count, lacking);
}

/* Returns the feature needed to apply the change, or REPL_FEATURE_COUNT if it needs none. */
static enum repl_feature required_feature(const struct model_change *change)
{
    const struct model_options *extensions =
        change->table_new ? &change->table_new->options.extensions : NULL;
    for (size_t i = 0; extensions && i < extensions->count; i++)
        if (base_slice_equal(extensions->items[i].key, BASE_SLICE_LIT("made_up")))
            return REPL_FEATURE_TEST_ONLY;
    return REPL_FEATURE_COUNT;
}

int repli_check_change_supported(const struct repl *repl, const struct model_change *change,
                                 struct base_err *err)
{
    enum repl_feature feature = required_feature(change);
    /* A feature of a later version than this program supports means nothing to it, so the change is
     * treated as an ordinary one. REPL_FEATURE_TEST_ONLY is such a feature. */
    if (feature == REPL_FEATURE_COUNT ||
        repl_features[feature].version > repl->config.versions.greatest)
        return BASE_OK;
    return repl_require_feature(repl, feature, err);
}

int repli_check_cluster_version(const struct repl *repl, struct base_err *err)
{
    if (repl->version <= repl->config.versions.greatest)
        return BASE_OK;
    return base_err_set(err, BASE_E_VERSION,
                        "cluster \"%.*s\" uses message version %u, but this program supports only "
                        "up to %u; upgrade it",
                        BASE_SLICE_ARG(repl->ring->cluster_name), repl->version,
                        repl->config.versions.greatest);
}

int repli_check_oldest_member(const struct repl *repl, struct base_err *err)
{
    char old[128];
    if (!repl_list_members_below_version(repl->ring, repl->config.versions.least, old, sizeof old))
        return BASE_OK;
    return base_err_set(err, BASE_E_VERSION,
                        "start these members with this release, or remove them: %s", old);
}
