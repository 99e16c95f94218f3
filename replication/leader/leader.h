/* The keepers of replicated databases. repl_keeper_call_start() is their entry point. */
#ifndef REPLICATION_LEADER_LEADER_H
#define REPLICATION_LEADER_LEADER_H

#include "replication/core/subsystem.h"

/* It must be closed before Paxos. */
extern const struct repli_subsystem repli_keepers_subsystem;

#endif
