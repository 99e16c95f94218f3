/* The keepers of replicated databases. repl_keeper_call_start() is their entry point. */
#ifndef REPLICATION_KEEPER_KEEPER_H
#define REPLICATION_KEEPER_KEEPER_H

#include "replication/core/subsystem.h"

/* It must be closed before Paxos. */
extern const struct repli_subsystem repli_keepers_subsystem;

#endif
