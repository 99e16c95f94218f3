/* A member's record of the schema leases that it has granted
 * (docs/design/membership.md#schema-leases). A lease lets another node rely on the schema of the
 * current epoch for `schema_lease_ns`, so a schema change is not confirmed until the leases for
 * earlier epochs have expired. */
#include "replication/core/core.h"
#include "replication/replication.h"

/* Returns the time, possibly past, at which the last lease for an epoch before the current one
 * expires. */
static uint64_t get_outdated_end(const struct repl *repl)
{
    return repl->leases.epoch < repl_epoch(repl) ? repl->leases.end_ns : repl->leases.older_end_ns;
}

void repli_lease_grant(struct repl *repl)
{
    repl->leases.older_end_ns = get_outdated_end(repl);
    repl->leases.epoch = repl_epoch(repl);
    repl->leases.end_ns = repli_now(repl) + repl->config.schema_lease_ns;
}

bool repli_has_outdated_leases(const struct repl *repl)
{
    return repli_now(repl) < get_outdated_end(repl) ||
           (repl->paxos_hooks && repli_now(repl) < repl->paxos_hooks->get_outdated_lease_end(repl));
}
