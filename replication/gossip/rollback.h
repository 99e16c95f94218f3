/* Detects that this member's data directory was rolled back to a copy that lacks some of its Paxos
 * votes (docs/design/membership.md#forgotten-votes). Only members call these functions, on the
 * event loop's thread. */
#ifndef REPLICATION_GOSSIP_ROLLBACK_H
#define REPLICATION_GOSSIP_ROLLBACK_H

#include "replication/core/subsystem.h"

/* Reports that the acceptor has accepted a value. The peers learn of it within about a second. */
void repli_rollback_note_vote(struct repl *repl);

/* Returns true while a node that has just started waits for its peers' replies, which is for at
 * most a second. No event announces the end. */
bool repli_rollback_is_checking(const struct repl *repl);

/* Returns true during that check, and while a rollback has not been repaired. */
bool repli_rollback_is_suspected(const struct repl *repl);

/* Returns the ring index of a member that has not told this node since its start what it remembers,
 * or -1 if there is none. Members that were removed or excluded from repair do not count. */
int repli_rollback_find_unchecked(const struct repl *repl);

/* Returns a number that identifies the latest detection, or 0 if no rollback needs repair. */
uint64_t repli_rollback_get_detection(const struct repl *repl);

/* Reports that the node's data is no longer outdated. `detection` is the number from before the
 * repair began. The call has no effect if there has been another detection since. */
void repli_rollback_clear(struct repl *repl, uint64_t detection);

extern const struct repli_subsystem repli_rollback_subsystem;

#endif
