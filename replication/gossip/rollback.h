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

/* Returns the ring index of a member that this node must ask before it hands over a range, or -1 if
 * there is none. Such a member has not told this node since its start what it remembers.
 *
 * A previous replica of a moving range counts if this node could have formed a majority, global or
 * local, with such members alone. For example, one counts among three replicas, but not among five.
 * If this node is leaving, all members count, because nobody can detect its rollback afterwards.
 * Members that were removed or excluded from repair never count. */
int repli_rollback_find_unchecked(const struct repl *repl);

/* Returns OK if there is no such member, and BUSY if it is alive and about to respond. If it is
 * down, returns UNAVAILABLE with a message that names it and the remedy. */
BASE_MUST int repli_rollback_check_source(struct repl *repl, struct base_err *err);

/* Returns a number that identifies the latest detection, or 0 if no rollback needs repair. */
uint64_t repli_rollback_get_detection(const struct repl *repl);

/* Reports that the node's data is no longer outdated. `detection` is the number from before the
 * repair began. The call has no effect if there has been another detection since. */
void repli_rollback_clear(struct repl *repl, uint64_t detection);

extern const struct repli_subsystem repli_rollback_subsystem;

#endif
