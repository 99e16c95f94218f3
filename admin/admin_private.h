/* Declarations shared by the files of admin. A command consists of a row in the table in
 * commands.c and a function that writes its result as JSON. */
#ifndef ADMIN_ADMIN_PRIVATE_H
#define ADMIN_ADMIN_PRIVATE_H

#include "base/health/degraded.h"
#include "base/json.h"
#include "replication/core/ports.h"

struct base_keyspace;
struct base_schema;
struct base_table;
struct lsm_table;
struct node;
struct node_session;
struct ring_state;

/* The context of one command invocation. The command writes its result to `json`. */
struct nodei_admin {
    struct node *node;
    struct node_session *session;      /* internal session that exists for this command only */
    const struct node_session *caller; /* checked for interrupts; may be NULL */
    struct base_schema *schema;        /* holds a reference for the duration of the command */
    const char *const *args;           /* the words after the command's name */
    size_t arg_count;
    struct base_json_writer json;
    struct base_err *err;
};

/* Each of these functions writes one key and its value to the open JSON object. */
void nodei_admin_put_u64(struct nodei_admin *call, const char *key, uint64_t value);
void nodei_admin_put_str(struct nodei_admin *call, const char *key, const char *value);
void nodei_admin_put_slice(struct nodei_admin *call, const char *key, struct base_slice value);
void nodei_admin_put_bool(struct nodei_admin *call, const char *key, bool value);
void nodei_admin_put_double(struct nodei_admin *call, const char *key, double value);
/* Writes part / whole, or 0 if `whole` is 0. */
void nodei_admin_put_ratio(struct nodei_admin *call, const char *key, uint64_t part,
                           uint64_t whole);
/* Returns the named keyspace. If there is none, sets BASE_E_NOTFOUND in call->err and returns
 * NULL. */
const struct base_keyspace *nodei_admin_find_keyspace(struct nodei_admin *call,
                                                      struct base_slice name);

/* One member of the cluster in a `nodei_snapshot`. */
struct nodei_member {
    struct base_uuid host_id;
    struct base_slice address, dc, rack;
    const int64_t *tokens;
    uint32_t token_count;
    /* `excluded` means excluded from repair (`repair --without`), `voter` means a voter of the
     * metadata log, and `self` means that the member is this node. */
    bool joining, leaving, excluded, voter, self;
    /* highest version of messages and metadata log entries that the member supports */
    unsigned version;
    struct repl_peer_info info; /* gossip state; for this node, load_bytes is the current value */
    size_t ring_index;          /* index in ring->members */
};
/* A snapshot of the cluster as this node sees it, copied on the event loop's thread and read on the
 * caller's. A standalone node appears as the only member, which owns everything and has no
 * tokens. */
struct nodei_snapshot {
    bool clustered;               /* false on a standalone node */
    struct ring_state *ring;      /* holds a reference; NULL if standalone */
    struct nodei_member *members; /* sorted by data centre, then address (natural order) */
    size_t *ring_to_sorted;       /* maps an index in ring->members to one in `members` */
    size_t member_count;
    /* this node's metadata log epoch, and the monotonic time of the snapshot */
    uint64_t epoch, now_ns;
    unsigned version;      /* messaging version that all members support */
    enum repl_stage stage; /* this node's lifecycle state, such as starting, joining or drained */
    char stage_text[256];  /* explains `stage` to the operator */
    struct base_degraded degraded; /* this node's degraded states */
    bool hints_enabled, hints_paused;
    struct repl_stats stats;
    struct repl_streaming_stats streaming;
    struct repl_stream streams[64]; /* any further streams are omitted */
    size_t stream_count;
    char own_address[80]; /* storage for the member's address on a standalone node */
};
/* Takes a snapshot of the cluster. The caller releases it with nodei_snapshot_close(), which is
 * also safe after a failure. */
BASE_MUST int nodei_snapshot_open(struct node *node, struct nodei_snapshot *snapshot,
                                  struct base_err *err);
void nodei_snapshot_close(struct nodei_snapshot *snapshot); /* also accepts a zeroed snapshot */
/* The meaning of the values that nodei_snapshot_get_ownership() returns. */
enum nodei_ownership {
    NODEI_OWNS_TOKENS,    /* share of the token ring; there is no user keyspace */
    NODEI_OWNS_EFFECTIVE, /* effective ownership, which includes replication */
    NODEI_OWNS_UNKNOWN,   /* keyspaces differ in replication, and none was named */
};
/* Sets owns[i] to the share of the data, from 0 to 1, that member i of the snapshot owns in
 * `keyspace`, and sets *kind to the meaning of these values. If `keyspace` is NULL, uses the
 * replication that all user keyspaces have in common; if they differ, every share is NaN. */
BASE_MUST int nodei_snapshot_get_ownership(const struct nodei_snapshot *snapshot,
                                           const struct base_schema *schema,
                                           const struct base_keyspace *keyspace, double *owns,
                                           enum nodei_ownership *kind, struct base_err *err);

/* data_loss.c. A nodei_loss is the data that one keyspace loses when some members are permanently
 * lost. */
struct nodei_loss {
    double share; /* fraction of the keyspace's rows whose replicas are all lost */
    /* True if, in a range that still has a replica, a write at this consistency level may have
     * reached only the lost members. */
    bool one, two, three, quorum;
};
/* Returns true if `host_id` is one of the `count` ids in `hosts`. */
bool nodei_hosts_contain(const struct base_uuid *hosts, size_t count, struct base_uuid host_id);
/* Returns what `keyspace` loses if the members in `lost` never return. The result is all zeros for
 * LocalStrategy, and if the placement cannot be computed. */
struct nodei_loss nodei_estimate_loss(struct ring_state *ring, const struct base_keyspace *keyspace,
                                      const struct base_uuid *lost, size_t lost_count);
/* checkpoint.c */
int nodei_admin_checkpoint(struct nodei_admin *call);

/* scrub.c */
int nodei_admin_scrub(struct nodei_admin *call);
int nodei_admin_verify(struct nodei_admin *call);
/* tables.c. Here and below, a function that is named after a nodetool command runs that command. It
 * writes the result to call->json and returns BASE_OK, or sets call->err and returns its code. */
/* Callback of nodei_admin_each_table(). `stored` is the table's handle in the local store. Only a
 * command whose flags in commands.c make DROP wait for it may use that handle. */
typedef int (*nodei_table_fn)(struct nodei_admin *call, const struct base_table *table,
                              struct lsm_table *stored, void *ctx);
/* Calls `fn` for each table that the arguments name: none (all tables), KEYSPACE [TABLE …] or
 * KEYSPACE.TABLE. Returns the first error, or NOTFOUND for an unknown name. */
BASE_MUST int nodei_admin_each_table(struct nodei_admin *call, nodei_table_fn fn, void *ctx);
int nodei_admin_cleanup(struct nodei_admin *call);
int nodei_admin_compact(struct nodei_admin *call);
int nodei_admin_disableautocompaction(struct nodei_admin *call);
int nodei_admin_enableautocompaction(struct nodei_admin *call);
int nodei_admin_flush(struct nodei_admin *call);
int nodei_admin_garbagecollect(struct nodei_admin *call);
int nodei_admin_getcompactionthroughput(struct nodei_admin *call);
int nodei_admin_rebuild_index(struct nodei_admin *call);
int nodei_admin_setcompactionthroughput(struct nodei_admin *call);
int nodei_admin_statusautocompaction(struct nodei_admin *call);
int nodei_admin_stop(struct nodei_admin *call);
int nodei_admin_upgradesstables(struct nodei_admin *call);
int nodei_admin_tablestats(struct nodei_admin *call);
int nodei_admin_compactionstats(struct nodei_admin *call);
int nodei_admin_flush_all(struct nodei_admin *call); /* flushes all tables; writes no JSON */
/* cluster.c */
int nodei_admin_describecluster(struct nodei_admin *call);
int nodei_admin_getendpoints(struct nodei_admin *call);
int nodei_admin_gossipinfo(struct nodei_admin *call);
int nodei_admin_ring(struct nodei_admin *call);
int nodei_admin_status(struct nodei_admin *call);
/* info.c */
int nodei_admin_info(struct nodei_admin *call);
int nodei_admin_invalidatecountercache(struct nodei_admin *call);
int nodei_admin_invalidatekeycache(struct nodei_admin *call);
int nodei_admin_invalidaterowcache(struct nodei_admin *call);
int nodei_admin_setcachecapacity(struct nodei_admin *call);
int nodei_admin_version(struct nodei_admin *call);
/* members.c */
int nodei_admin_assassinate(struct nodei_admin *call);
int nodei_admin_decommission(struct nodei_admin *call);
/* Excludes the named member, which must be down, from repair, so that the other members can repair
 * and purge tombstones without it. Blocks until the change is committed. */
int nodei_admin_exclude_from_repair(struct nodei_admin *call, const char *name);
int nodei_admin_removenode(struct nodei_admin *call);
/* recover.c */
int nodei_admin_recover(struct nodei_admin *call);
/* repair.c */
int nodei_admin_rebuild(struct nodei_admin *call);
int nodei_admin_repair(struct nodei_admin *call);
int nodei_admin_repair_admin(struct nodei_admin *call);
/* services.c */
int nodei_admin_disableauditlog(struct nodei_admin *call);
int nodei_admin_enableauditlog(struct nodei_admin *call);
int nodei_admin_getauditlog(struct nodei_admin *call);
int nodei_admin_getlogginglevels(struct nodei_admin *call);
int nodei_admin_setlogginglevel(struct nodei_admin *call);
int nodei_admin_disablebinary(struct nodei_admin *call);
int nodei_admin_enablebinary(struct nodei_admin *call);
int nodei_admin_gettraceprobability(struct nodei_admin *call);
int nodei_admin_settraceprobability(struct nodei_admin *call);
int nodei_admin_statusbinary(struct nodei_admin *call);
int nodei_admin_statusgossip(struct nodei_admin *call);
int nodei_admin_stopdaemon(struct nodei_admin *call);
/* snapshots.c */
int nodei_admin_clearsnapshot(struct nodei_admin *call);
int nodei_admin_import(struct nodei_admin *call);
int nodei_admin_listsnapshots(struct nodei_admin *call);
int nodei_admin_refresh(struct nodei_admin *call);
int nodei_admin_snapshot(struct nodei_admin *call);
/* table_activity.c */
int nodei_admin_tablehistograms(struct nodei_admin *call);
int nodei_admin_toppartitions(struct nodei_admin *call);
/* views.c */
int nodei_admin_viewbuildstatus(struct nodei_admin *call);
/* work.c */
/* Parses a whole number of MiB/s into bytes per second. Returns SYNTAX if it is malformed. */
BASE_MUST int nodei_admin_parse_throughput(struct nodei_admin *call, const char *text,
                                           uint64_t *bytes_s);
int nodei_admin_drain(struct nodei_admin *call);
int nodei_admin_getstreamthroughput(struct nodei_admin *call);
int nodei_admin_listpendinghints(struct nodei_admin *call);
int nodei_admin_netstats(struct nodei_admin *call);
int nodei_admin_pausehandoff(struct nodei_admin *call);
int nodei_admin_proxyhistograms(struct nodei_admin *call);
int nodei_admin_resumehandoff(struct nodei_admin *call);
int nodei_admin_setstreamthroughput(struct nodei_admin *call);
int nodei_admin_statushandoff(struct nodei_admin *call);
int nodei_admin_tpstats(struct nodei_admin *call);
int nodei_admin_truncatehints(struct nodei_admin *call);

#endif
