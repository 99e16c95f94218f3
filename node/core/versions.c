/* Version compatibility: the versions of messages, log entries and file formats that this build
 * supports, and whether it may open a data directory.
 *
 * A member's directory may contain the features of a version only once all members support that
 * version (replication/core/features.c). Until then an older release can still open it. A
 * standalone node has no peers to wait for, so its directory has the version of the release that
 * opened it last. */
#include <stdio.h>
#include <stdlib.h>

#include "catalog/catalog.h"
#include "config.h"
#include "node/core/core.h"
#include "ring/members.h"

struct base_versions nodei_versions(void)
{
    struct base_versions versions = BASE_VERSIONS;
    const char *test = getenv("RINGLET_TEST_VERSIONS");
    unsigned least, greatest;
    if (test && sscanf(test, "%u-%u", &least, &greatest) == 2 && least >= 1 && least <= greatest &&
        greatest <= UINT8_MAX)
        versions = (struct base_versions){(uint8_t)least, (uint8_t)greatest};
    return versions;
}

int nodei_versions_check(struct node *node, struct base_err *err)
{
    const unsigned own = nodei_versions().greatest;
    struct ring_state *ring;
    int rc = nodei_ring_load(node, &ring, err);
    if (rc != BASE_OK && rc != BASE_E_VERSION)
        return rc;
    unsigned version = ring ? ring_cluster_version(ring) : 0; /* supported by all members */
    ring_state_release(ring);
    if (node->identity.format_version > version)
        version = node->identity.format_version;
    if (rc == BASE_OK && version <= own) {
        if (!node->settings.is_cluster_member)
            node->identity.format_version = own;
        return BASE_OK;
    }
    return base_err_set(
        err, BASE_E_VERSION,
        "this data directory requires a newer Ringlet release (format version %u; ringlet %s "
        "supports up to %u); nothing was changed; start the newer release again",
        version > own ? version : own + 1, PACKAGE_VERSION, own);
}
