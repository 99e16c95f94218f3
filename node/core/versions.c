/* Version compatibility: the versions of messages, log entries and file formats that this build
 * supports, and whether it may open a data directory.
 *
 * A member's directory may contain the features of a version only once all members support that
 * version (replication/core/features.c). Until then an older release can still open it. A
 * standalone node has no peers to wait for, so its directory has the version of the release that
 * opened it last. */
#include <stdio.h>
#include <stdlib.h>

#include "config.h"
#include "node/core/core.h"
#include "ring/members.h"

struct base_versions node_versions(void)
{
    struct base_versions versions = BASE_VERSIONS;
    const char *test = getenv("RINGLET_TEST_VERSIONS");
    unsigned least, greatest;
    if (test && sscanf(test, "%u-%u", &least, &greatest) == 2 && least >= 1 && least <= greatest &&
        greatest <= UINT8_MAX)
        versions = (struct base_versions){(uint8_t)least, (uint8_t)greatest};
    return versions;
}

/* Returns whether `ring`, which may be NULL, lists the node among several members that have not all
 * reached the oldest supported version. A sole member can upgrade itself. A node that is not listed
 * yet may have stopped while it replayed old entries; it checks the members before it joins. */
static bool is_in_old_cluster(const struct node *node, const struct ring_state *ring)
{
    return ring && ring->member_count > 1 && ring_member_find(ring, node->identity.host_id) >= 0 &&
           ring_cluster_version(ring) < node_versions().least;
}

int nodei_versions_check(struct node *node, struct base_err *err)
{
    const unsigned own = node_versions().greatest;
    struct ring_state *ring;
    int rc = node_ring_load(node, &ring, err);
    if (rc != BASE_OK && rc != BASE_E_VERSION)
        return rc;

    unsigned version = ring ? ring_cluster_version(ring) : 0; /* supported by all members */
    const bool is_too_old = is_in_old_cluster(node, ring);
    ring_state_release(ring);
    if (is_too_old)
        return base_err_set(err, BASE_E_VERSION,
                            "this data directory's cluster is too old for this release (message "
                            "version %u); nothing was changed; " BASE_UPGRADE_REMEDY,
                            version);

    if (node->identity.format_version > version)
        version = node->identity.format_version;
    if (rc == BASE_OK && version <= own) {
        unsigned written = BASE_VERSION_OF_FORMATS; /* its formats have no gate */
        if (!node->settings.is_cluster_member && own != BASE_VERSION_GREATEST)
            written = own;
        if (node->identity.format_version < written)
            node->identity.format_version = written;
        return BASE_OK;
    }

    return base_err_set(
        err, BASE_E_VERSION,
        "this data directory requires a newer Ringlet release (format version %u; ringlet %s "
        "supports up to %u); nothing was changed; start the newer release again",
        version > own ? version : own + 1, PACKAGE_VERSION, own);
}
