/* The leaders of replicated databases. repl_leader_call_start() is their entry point. */
#ifndef REPLICATION_LEADER_LEADER_H
#define REPLICATION_LEADER_LEADER_H

#include "replication/core/subsystem.h"

/* It must be closed before Paxos. */
extern const struct repli_subsystem repli_leaders_subsystem;

#endif
