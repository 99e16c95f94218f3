/* Subsystems that keep replicas consistent: anti-entropy repair, healing of corrupt data, and
 * detection of an outdated data directory. */
#ifndef REPLICATION_REPAIR_REPAIR_H
#define REPLICATION_REPAIR_REPAIR_H

#include "replication/core/subsystem.h"

extern const struct repli_subsystem repli_repairs_subsystem;
/* refetches data lost to corruption (heal.c) */
extern const struct repli_subsystem repli_heal_subsystem;
extern const struct repli_subsystem repli_old_copy_subsystem;

#endif
