/* Lightweight transactions (LWT), which are CQL's conditional writes (README.md). */
#ifndef REPLICATION_LWT_LWT_H
#define REPLICATION_LWT_LWT_H

#include "replication/core/subsystem.h"

struct repl_write;

/* Coordinates a client's conditional write. Passes it to Paxos unless a single replica decides.
 * Calls write->done, possibly before it returns. */
void repli_lwt_start(struct repl *repl, struct repl_write *write);

/* Handles WRITE_IF requests. */
extern const struct repli_subsystem repli_lwt_subsystem;

#endif
