/* A member's record of the schema leases that it has granted (docs/decisions/0054). A lease lets
 * another node rely on the schema of the current epoch for `schema_lease_ns`, so a schema change is
 * not confirmed until the leases for earlier epochs have expired. */
#include "replication/core/core.h"
#include "replication/replication.h"

void repli_lease_grant(struct repl *repl)
{
    repl->leases.older_end_ns = repli_lease_get_outdated_end(repl);
    repl->leases.epoch = repl_epoch(repl);
    repl->leases.end_ns = repli_now(repl) + repl->config.schema_lease_ns;
}

/* Returns the time, possibly past, at which the last lease for an epoch before the current one
 * expires. */
uint64_t repli_lease_get_outdated_end(const struct repl *repl)
{
    return repl->leases.epoch < repl_epoch(repl) ? repl->leases.end_ns : repl->leases.older_end_ns;
}
