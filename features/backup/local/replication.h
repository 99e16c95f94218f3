/* The replication of keyspaces that arrive in a cluster through a copy or a restore, and the advice
 * that users get about it (docs/design/membership.md#the-default-replication). */
#ifndef FEATURES_BACKUP_LOCAL_REPLICATION_H
#define FEATURES_BACKUP_LOCAL_REPLICATION_H

#include "cql/core/context.h"
#include "model/schema/table.h"

/* The data centres of a cluster, without the members that are leaving. A standalone store has
 * none. */
struct backup_topology {
    struct cql_datacenter *dcs;
    size_t dc_count;
    struct base_slice local_dc; /* the client's data centre, or empty if there is no client */
};

struct node_session;
/* Sets *out to the topology of the session's cluster, allocated in `arena`. */
typedef int backup_topology_fn(struct node_session *session, struct base_arena *arena,
                               struct backup_topology *out, struct base_err *err);

/* Counts a member of the data centre `dc`, which is borrowed. The array must have room for another
 * data centre. */
void backup_topology_add(struct backup_topology *topology, struct base_slice dc, bool is_down);
/* Returns the data centre with this name, or NULL. */
struct cql_datacenter *backup_topology_find(const struct backup_topology *topology,
                                            struct base_slice dc);
/* Returns the number of members, which is 1 for a standalone store. */
unsigned backup_topology_count_members(const struct backup_topology *topology);

/* Sets *out to options in `arena` that give the client's data centre one replica for each member,
 * up to three. Without a client, they do so for every data centre. Returns OK or NOMEM. */
BASE_MUST int backup_replication_get_default(const struct backup_topology *topology,
                                             struct base_arena *arena, struct model_options *out);
/* Returns true if no user has chosen the replication of `keyspace`, whose store or cluster has
 * `member_count` members. Release 0.3.0 did not record that, so `public` also qualifies if it has
 * one replica on a single node. */
bool backup_replication_is_default(const struct model_keyspace *keyspace, size_t member_count);
/* Appends a warning, with the statement that remedies it, if the keyspace has too few members for
 * a quorum, or is a user's and has one replica although `topology` has several members. Otherwise
 * appends nothing. May fail with NOMEM or LIMIT. */
BASE_MUST int backup_replication_put_warning(const struct model_keyspace *keyspace,
                                             const struct backup_topology *topology,
                                             struct base_buf *out);
/* Appends a warning, with a better layout, if the keyspace has SimpleStrategy among several data
 * centres, or has a replicated database (`has_database`) and the same factor in exactly two.
 * Otherwise appends nothing. May fail with NOMEM or LIMIT. */
BASE_MUST int backup_replication_put_dc_warning(const struct model_keyspace *keyspace,
                                                bool has_database,
                                                const struct backup_topology *topology,
                                                struct base_buf *out);

/* Ends a message that reports the replication of a new keyspace. */
#define BACKUP_REPLICATION_ADVICE                                                                  \
    "; to choose another, run ALTER KEYSPACE, or create the keyspace beforehand"

#endif
