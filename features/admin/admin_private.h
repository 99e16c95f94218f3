/* Declarations shared by the files of admin. A command consists of a row in the table in
 * commands.c and a function that writes its result as JSON. */
#ifndef FEATURES_ADMIN_ADMIN_PRIVATE_H
#define FEATURES_ADMIN_ADMIN_PRIVATE_H

#include "base/arena.h"
#include "base/health/degraded.h"
#include "base/json.h"
#include "net/internode/internode.h"
#include "replication/core/ports.h"

struct node_client;
struct model_keyspace;
struct model_schema;
struct model_table;
struct lsm_table;
struct node;
struct node_session;
struct ring_state;

/* One member of the cluster in a `admini_snapshot`. */
struct admini_member {
    struct base_uuid host_id;
    struct base_slice address, dc, rack;
    const int64_t *tokens;
    uint32_t token_count;
    /* `excluded` means excluded from repair (`repair --without`), `voter` means a voter of the
     * metadata log, and `self` means that the member is this node. */
    bool joining, leaving, excluded, voter, self;
    /* highest version of messages and metadata log entries that the member supports */
    unsigned version;
    /* The gossip state. This node's own load also comes from there, so that all are equally old. */
    struct repl_peer_info info;
    uint64_t down_ns; /* how long it has been down, or 0 */
    /* For how many seconds writes have been waiting for its data centre, and whether that has
     * missed writes which only a repair can bring. */
    uint64_t dc_lag_s;
    bool dc_needs_repair;
    size_t ring_index; /* index in ring->members */
};
/* A snapshot of the cluster as this node sees it, copied on the event loop's thread and read on the
 * caller's. A standalone node appears as the only member, which owns everything and has no
 * tokens. */
struct admini_snapshot {
    bool clustered;                /* false on a standalone node */
    struct ring_state *ring;       /* holds a reference; NULL if standalone */
    struct admini_member *members; /* sorted by data centre, then address (natural order) */
    size_t *ring_to_sorted;        /* maps an index in ring->members to one in `members` */
    size_t member_count;
    uint64_t epoch;        /* this node's metadata log epoch */
    unsigned version;      /* messaging version that all members support */
    enum repl_stage stage; /* this node's lifecycle state, such as starting, joining or drained */
    char stage_text[256];  /* explains `stage` to the operator */
    struct base_degraded degraded; /* this node's degraded states */
    struct repl_shed *shed;        /* its recent refusals for overload */
    size_t shed_count;
    bool hints_enabled, hints_paused;
    struct repl_stats stats, client_stats; /* the second is the part that clients have reported */
    struct net_internode_stats internode;
    struct repl_streaming_stats streaming;
    struct repl_stream streams[64]; /* any further streams are omitted */
    size_t stream_count;
    char local_dc[64]; /* also of a coordinator-only node; empty if standalone */
    char own_address[NET_ADDRESS_SIZE +
                     2]; /* storage for the member's address on a standalone node */
};
/* Takes a snapshot of the cluster. The caller releases it with admini_snapshot_close(), also
 * after a failure. */
BASE_MUST int admini_snapshot_open(struct node *node, struct admini_snapshot *snapshot,
                                   struct base_err *err);
/* Returns whether the member at this index is in another data centre than its predecessor. */
bool admini_begins_dc(const struct admini_snapshot *snapshot, size_t member);
void admini_snapshot_close(struct admini_snapshot *snapshot); /* also accepts a zeroed snapshot */
struct backup_topology;
/* Sets *out to the snapshot's data centres, without `local_dc`. They are allocated in `arena`, and
 * outlive the snapshot. Returns OK or NOMEM. */
BASE_MUST int admini_snapshot_get_topology(const struct admini_snapshot *snapshot,
                                           struct base_arena *arena, struct backup_topology *out);

/* The context of one command invocation. The command writes the members of its result to `json`, in
 * which the dispatcher has opened an object. The dispatcher discards that output if the command
 * fails, and releases `cluster` and `arena` in either case, so a command may return at any
 * point. */
struct admini_call {
    struct node *node;
    struct node_session *session;      /* internal session that exists for this command only */
    const struct node_session *caller; /* checked for interrupts; may be NULL */
    /* NULL if the caller has all rights. Otherwise it may see the keys that the client's principal
     * may read, and none if that is NULL. */
    struct node_client *limited_client;
    struct model_schema *schema; /* holds a reference for the duration of the command */
    const char *const *args;     /* the words after the command's name */
    size_t arg_count;
    struct admini_snapshot cluster; /* empty until admini_read_cluster() */
    struct base_arena arena;
    struct base_json_writer json;
    struct base_err *err;
};

/* Each of these functions writes one key and its value to the open JSON object. */
void admini_put_u64(struct admini_call *call, const char *key, uint64_t value);
void admini_put_str(struct admini_call *call, const char *key, const char *value);
void admini_put_slice(struct admini_call *call, const char *key, struct base_slice value);
void admini_put_bool(struct admini_call *call, const char *key, bool value);
void admini_put_double(struct admini_call *call, const char *key, double value);
void admini_put_uuid(struct admini_call *call, const char *key, struct base_uuid value);
/* Writes part / whole, or 0 if `whole` is 0. */
void admini_put_ratio(struct admini_call *call, const char *key, uint64_t part, uint64_t whole);
/* Returns the named keyspace. If there is none, sets BASE_E_NOTFOUND in call->err and returns
 * NULL. */
const struct model_keyspace *admini_find_keyspace(struct admini_call *call, struct base_slice name);
/* Does the same for a table. */
const struct model_table *admini_find_table(struct admini_call *call, struct base_slice keyspace,
                                            struct base_slice name);
/* Replaces call->cluster with a current snapshot. Pointers into the old one become invalid. */
BASE_MUST int admini_read_cluster(struct admini_call *call);
/* Does the same, but returns INVALID on a standalone node. */
BASE_MUST int admini_read_ring(struct admini_call *call);

static inline bool admini_is_option(const char *arg, const char *short_name, const char *long_name)
{
    return strcmp(arg, short_name) == 0 || strcmp(arg, long_name) == 0;
}

/* data_loss.c. An admini_loss is the data that one keyspace loses when some members are permanently
 * lost. */
struct admini_loss {
    double share; /* fraction of the keyspace's rows whose replicas are all lost */
    /* True if, in a range that still has a replica, a write at this consistency level may have
     * reached only the lost members. The quorum levels also allow for members that the range has
     * already lost, and for those that report a rollback or corruption. */
    bool one, two, three, quorum, local_quorum;
    /* True if a survivor may have a quorum write that new quorums miss until a full repair. Either
     * it is a pending replica, or the cluster is too old to count the range's losses. */
    bool needs_repair;
};
/* The text that follows a keyspace's loss in a report if `needs_repair` is set. */
#define ADMINI_REPAIR_ADVICE                                                                       \
    "; also quorum writes that only some survivors have, because a range movement or an "          \
    "upgrade is unfinished (to keep those, stop the clients first, and once the ranges have "      \
    "moved, run `ringlet repair -full` on every node before any other step)"
/* Appends a line, which begins with a newline, for each keyspace whose replication factor follows
 * the size of the cluster and falls without the `lost` members. system_auth counts only if the node
 * requires authentication. call->cluster must have a ring. */
void admini_put_lowered_factors(struct admini_call *call, const struct base_uuid *lost,
                                size_t lost_count, struct base_buf *text);
/* Returns what `keyspace` loses if the members in `lost` never return. The result is all zeros for
 * LocalStrategy, and if the placement cannot be computed. */
struct admini_loss admini_estimate_loss(const struct admini_snapshot *cluster,
                                        const struct model_keyspace *keyspace,
                                        const struct base_uuid *lost, size_t lost_count);
/* Writes the names of those consistency levels, separated by commas, and returns `text`. */
const char *admini_format_levels(struct admini_loss loss, char text[64]);
/* checkpoint.c */
int admini_checkpoint(struct admini_call *call);
int admini_unfollow(struct admini_call *call);

/* scrub.c */
int admini_scrub(struct admini_call *call);
int admini_verify(struct admini_call *call);
/* tables.c. Here and below, a function that is named after a nodetool command runs that command. It
 * writes the result to call->json and returns BASE_OK, or sets call->err and returns its code. */
/* A list of tables in the call's arena. `stored` is the table's handle in the local store. Only a
 * command whose flags in commands.c make DROP wait for it may use that handle. */
struct admini_tables {
    struct admini_table {
        const struct model_table *table;
        struct lsm_table *stored;
    } * items;
    size_t count, cap;
};
/* Lists the tables that `names` select: none (all tables), KEYSPACE [TABLE …] or KEYSPACE.TABLE.
 * Returns NOMEM, or NOTFOUND for an unknown name, so a misspelt name fails before anything
 * changes. */
BASE_MUST int admini_select_tables(struct admini_call *call, const char *const *names,
                                   size_t name_count, struct admini_tables *out);
int admini_cleanup(struct admini_call *call);
int admini_compact(struct admini_call *call);
int admini_disableautocompaction(struct admini_call *call);
int admini_enableautocompaction(struct admini_call *call);
int admini_flush(struct admini_call *call);
int admini_garbagecollect(struct admini_call *call);
int admini_getcompactionthroughput(struct admini_call *call);
int admini_rebuild_index(struct admini_call *call);
int admini_refreshsizeestimates(struct admini_call *call);
int admini_setcompactionthroughput(struct admini_call *call);
int admini_statusautocompaction(struct admini_call *call);
int admini_stop(struct admini_call *call);
int admini_upgradesstables(struct admini_call *call);
int admini_tablestats(struct admini_call *call);
int admini_compactionstats(struct admini_call *call);
int admini_flush_all(struct admini_call *call); /* flushes all tables; writes no JSON */
/* cluster.c */
/* Formats the schema version of `epoch`, a UUID. Requires admini_read_cluster(). */
void admini_format_schema_version(const struct admini_call *call, uint64_t epoch, char text[37]);
int admini_describecluster(struct admini_call *call);
int admini_getendpoints(struct admini_call *call);
int admini_gossipinfo(struct admini_call *call);
int admini_ring(struct admini_call *call);
int admini_status(struct admini_call *call);
/* info.c */
int admini_info(struct admini_call *call);
int admini_invalidatecountercache(struct admini_call *call);
int admini_invalidatekeycache(struct admini_call *call);
int admini_invalidaterowcache(struct admini_call *call);
int admini_setcachecapacity(struct admini_call *call);
int admini_version(struct admini_call *call);
/* listings.c */
int admini_clientstats(struct admini_call *call);
int admini_compactionhistory(struct admini_call *call);
int admini_describering(struct admini_call *call);
/* members.c */
int admini_assassinate(struct admini_call *call);
int admini_decommission(struct admini_call *call);
/* Excludes the named member, which must be down, from repair, so that the other members can repair
 * and purge tombstones without it. Blocks until the change is committed. Without `force`, returns
 * INVALID if the member may have the only copy of a write that a quorum acknowledged. */
int admini_exclude_from_repair(struct admini_call *call, const char *name, bool force);
int admini_removenode(struct admini_call *call);
/* recover.c */
int admini_recover(struct admini_call *call);
/* repair.c */
int admini_rebuild(struct admini_call *call);
int admini_repair(struct admini_call *call);
int admini_repair_admin(struct admini_call *call);
/* services.c */
int admini_disableauditlog(struct admini_call *call);
int admini_enableauditlog(struct admini_call *call);
int admini_getauditlog(struct admini_call *call);
int admini_getlogginglevels(struct admini_call *call);
int admini_setlogginglevel(struct admini_call *call);
int admini_disablebinary(struct admini_call *call);
int admini_enablebinary(struct admini_call *call);
int admini_gettraceprobability(struct admini_call *call);
int admini_settraceprobability(struct admini_call *call);
int admini_statusbinary(struct admini_call *call);
int admini_statusgossip(struct admini_call *call);
int admini_stopdaemon(struct admini_call *call);
/* snapshots.c */
int admini_clearsnapshot(struct admini_call *call);
int admini_import(struct admini_call *call);
int admini_listsnapshots(struct admini_call *call);
int admini_refresh(struct admini_call *call);
int admini_snapshot(struct admini_call *call);
/* table_activity.c */
int admini_tablehistograms(struct admini_call *call);
int admini_toppartitions(struct admini_call *call);
/* views.c */
int admini_viewbuildstatus(struct admini_call *call);
/* work.c */
/* Parses a whole number of MiB/s into bytes per second. Returns SYNTAX if it is malformed. */
BASE_MUST int admini_parse_throughput(struct admini_call *call, const char *text,
                                      uint64_t *bytes_s);
int admini_disablehandoff(struct admini_call *call);
int admini_drain(struct admini_call *call);
int admini_enablehandoff(struct admini_call *call);
int admini_getstreamthroughput(struct admini_call *call);
int admini_listpendinghints(struct admini_call *call);
int admini_netstats(struct admini_call *call);
int admini_pausehandoff(struct admini_call *call);
int admini_proxyhistograms(struct admini_call *call);
int admini_resumehandoff(struct admini_call *call);
int admini_setstreamthroughput(struct admini_call *call);
int admini_statushandoff(struct admini_call *call);
int admini_tpstats(struct admini_call *call);
int admini_truncatehints(struct admini_call *call);

/* The state of one pass over the metrics. After `each` returns nonzero, `rc` holds that result and
 * no more samples are reported. */
struct admini_metrics {
    int (*each)(void *ctx, const char *name, const char *labels, double value);
    void *ctx;
    int rc;
};
/* Reports one sample to m->each, unless an earlier call has failed. */
void admini_metric_emit(struct admini_metrics *m, const char *name, const char *labels,
                        double value);
/* Writes label="value" to `out` and returns its length. The value is escaped as Prometheus requires
 * and truncated to fit. */
size_t admini_metric_format_label(char *out, size_t size, const char *label,
                                  struct base_slice value);
/* Reports the cluster metrics. Reports nothing on a standalone node. */
BASE_MUST int admini_metrics_emit_cluster(struct admini_metrics *m, struct node *node);

#endif
