/* Paxos for lightweight transactions (LWT, CQL's conditional writes) and multi-partition
 * transactions. */
#ifndef REPLICATION_PAXOS_PAXOS_H
#define REPLICATION_PAXOS_PAXOS_H

#include "replication/core/subsystem.h"

extern const struct repli_subsystem repli_paxos_subsystem;

#endif
