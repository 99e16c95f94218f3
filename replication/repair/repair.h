/* Subsystems that keep replicas consistent. `repli_repairs_subsystem` runs anti-entropy repair
 * (jobs.c, auto_repair.c). `repli_heal_subsystem` heals corrupt data. `repli_old_copy_subsystem`
 * detects that the node has started from an outdated copy of its data directory, such as an old
 * backup, and rebuilds its data from the other replicas (old_copy.c). */
#ifndef REPLICATION_REPAIR_REPAIR_H
#define REPLICATION_REPAIR_REPAIR_H

#include "replication/core/subsystem.h"

extern const struct repli_subsystem repli_repairs_subsystem;
/* Refetches from the other replicas the data that this node has lost to corruption (heal.c). */
extern const struct repli_subsystem repli_heal_subsystem;
extern const struct repli_subsystem repli_old_copy_subsystem;

#endif
