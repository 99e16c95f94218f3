/* The checker of the replicated database's history. It knows nothing of the protocol or its format.
 *
 * Each turn of a writer creates a version, whose parent is the writer's snapshot. The writer stores
 * the version's ID in the file, so that a reader can identify its snapshot. The history is strictly
 * serializable if all versions that were acknowledged or read form one chain, and each snapshot
 * includes the versions that were acknowledged or read before its transaction started.
 *
 * A violation fails the run. */
#ifndef TESTS_SIM_DATABASE_HISTORY_H
#define TESTS_SIM_DATABASE_HISTORY_H

#include "tests/sim/database/coroutine.h"
#include "tests/sim/database/image.h"

struct dbs_version {
    uint64_t id;       /* 0 is the empty database */
    uint64_t sequence; /* the number of its ancestors */
    struct dbs_version *parent;
    struct dbs_version *older; /* the version with the previous ID */
    struct dbs_image image;
    uint64_t replaced_ns; /* when the commit of a child first started, or 0 */
    uint64_t sent_ns;     /* when its own commit started */
    const char *client;   /* the name of its writer */
    bool may_commit;      /* its commit has started, and has not been refused */
    bool has_lost_turn;   /* a later writer has had its turn without this version */
};

struct dbs_history {
    struct cluster_world *w;
    struct dbs_version *newest; /* by ID */
    struct dbs_version *latest; /* the end of the chain */
    unsigned restores;
};

/* The state of the history when a transaction started. Of a transaction that spans a restore, only
 * the bytes are checked. */
struct dbs_start {
    const struct dbs_version *latest;
    uint64_t newest_id;
    unsigned restores;
};

void dbs_history_init(struct dbs_history *history, struct cluster_world *w);
void dbs_history_fini(struct dbs_history *history);
/* Returns true if `ancestor` is `version` or one of its ancestors. */
bool dbs_version_includes(const struct dbs_version *version, const struct dbs_version *ancestor);

struct dbs_start dbs_history_start(const struct dbs_history *history);
/* Records that a version was read or acknowledged, and returns it. */
struct dbs_version *dbs_history_observe(struct dbs_history *history, const struct dbs_start *start,
                                        uint64_t id);
/* Records that a writer has got its turn. Returns its version, which is a copy of the snapshot. */
struct dbs_version *dbs_history_add_turn(struct dbs_history *history, const struct dbs_start *start,
                                         struct dbs_version *snapshot);
void dbs_history_start_commit(struct dbs_history *history, struct dbs_version *version);
/* Records that a version was rolled back, or that its commit has definitely failed. */
void dbs_history_abort(struct dbs_history *history, const struct dbs_start *start,
                       struct dbs_version *version);
/* Records the restore of a backup that was taken when `latest` was the end of the chain. */
void dbs_history_restore(struct dbs_history *history, struct dbs_version *latest);
/* Returns the earliest time at which a snapshot of `sequence` commits can have been replaced, or
 * the current time if it has not been. */
uint64_t dbs_history_get_replaced_ns(const struct dbs_history *history, uint64_t sequence);

#endif
