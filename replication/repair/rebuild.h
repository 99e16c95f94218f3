/* Rebuild, the equivalent of Cassandra's `nodetool rebuild`. A rebuild is a repair job (jobs.c)
 * that copies each of this node's ranges from one other replica instead of comparing replicas. */
#ifndef REPLICATION_REPAIR_REBUILD_H
#define REPLICATION_REPAIR_REBUILD_H

struct repl;
struct repl_repair;

/* Starts a rebuild. The request is used as by repl_repair_start(), and the job can be listed and
 * stopped like a repair, with these differences:
 *  - `dcs` names at most one data centre, from which all data is read. A range that has no other
 *    replica there fails, unless it belongs to a system keyspace. Without `dcs`, the local data
 *    centre is preferred, and a range that has no other replica is skipped.
 *  - `bytes_compared` counts the bytes that were received.
 *  - `full` and `bytes_s` are ignored. The sources apply their streaming limit.
 * Nothing is written to other nodes or marked as repaired. Call it on the event loop's thread. */
void repl_rebuild_start(struct repl *repl, struct repl_repair *request);

#endif
