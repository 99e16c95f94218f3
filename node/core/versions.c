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

int nodei_versions_check(struct node *node, struct base_err *err)
{
    const unsigned own = node_versions().greatest;
    struct ring_state *ring;
    int rc = node_ring_load(node, &ring, err);
    if (rc != BASE_OK && rc != BASE_E_VERSION)
        return rc;

    unsigned version = ring ? ring_cluster_version(ring) : 0; /* supported by all members */
    ring_state_release(ring);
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

int nodei_versions_upgrade_log(struct node *node, struct base_err *err)
{
    BASE_AUTO_BUF(bytes, SIZE_MAX / 2);
    BASE_TRY(nodei_allow_missing(cat_ring_load(node->catalog, &bytes, err), err));
    if (ring_state_has_replayable_log(base_buf_view(&bytes)))
        return BASE_OK;

    struct ring_state *ring;
    BASE_TRY(ring_state_decode(base_buf_view(&bytes), &ring, err));
    base_buf_reset(&bytes);
    const int rc = ring_state_encode(ring, &bytes);
    ring_state_release(ring);
    BASE_TRY(base_err_explain(err, rc, "members"));

    return cat_log_clear(node->catalog, base_buf_view(&bytes), err);
}
