/* The services that every node in a cluster runs (node/cluster/service.h), in the order in which
 * they are opened. */
#include "auth/audit/audit.h"
#include "auth/auth.h"
#include "node/node_private.h"
#include "node/query/guardrails.h"
#include "node/query/query.h"

const struct nodei_service *const nodei_services[] = {
    &nodei_audit_service,
    &nodei_reads_service,
    &nodei_system_keyspaces_service,
    &nodei_spans_service,
    &nodei_disk_usage_service,
    &nodei_auth_service,
    NULL,
};
