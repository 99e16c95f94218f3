/* Fixture for the metadata log tests: a simulated cluster that fails if two nodes append different
 * entries at the same epoch, and helpers that submit changes and record their outcomes. */
#ifndef TESTS_LOG_LIB_H
#define TESTS_LOG_LIB_H

#include "tests/lib/ck.h"
#include "tests/lib/make_table.h"
#include "tests/sim/cluster_world.h"

#include "replication/core/ports.h"

struct cluster_options;
struct cluster_world;

#define LOG_GROUP_EPOCHS_MAX 4096
#define LOG_GROUPS_MAX 4
/* first slot for lost nodes' entries */
#define LOG_FORK_PLACE (LOG_GROUPS_MAX * LOG_GROUP_EPOCHS_MAX)
#define LOG_EPOCHS_MAX (LOG_FORK_PLACE + LOG_GROUP_EPOCHS_MAX)
#define LOG_CHANGES_MAX 512

struct log_change {
    struct repl_change change;
    struct model_change spec;
    char name[48];
    bool creates; /* creates the keyspace `name` */
    bool done;
    size_t node;
    uint64_t asked_ns, ended_ns;
};
struct log_world {
    struct cluster_world w;
    struct base_arena arena;
    struct base_buf entries[LOG_EPOCHS_MAX]; /* by epoch: the first entry appended */
    uint64_t digests[LOG_EPOCHS_MAX];        /* by epoch: the first state digest, or 0 */
    uint64_t groups[LOG_GROUPS_MAX];         /* first epoch of each group, or 0 */
    uint64_t greatest;
    const bool *lost;    /* by node; NULL until log_allow_fork() */
    uint64_t fork_epoch; /* last epoch that the lost nodes must share with the others */
    struct log_change changes[LOG_CHANGES_MAX];
    size_t change_count;
};
extern struct log_world lw;

void log_world_begin(const struct cluster_options *options, bool formed);
void log_world_end(void);
/* From now on, the first group's entries after `epoch` are compared among the `lost` nodes and
 * among the others, but not between the two. The others must not have applied any of them yet.
 * `lost` is indexed by node and must stay valid until log_world_end(). */
void log_allow_fork(const bool *lost, uint64_t epoch);
void log_start(size_t node);
void log_start_all(void);
/* Submits CREATE KEYSPACE `name` at `node`, against the node's current snapshot. */
struct log_change *log_create(size_t node, const char *name);
struct log_change *log_change(size_t node, const struct model_change *spec);
void log_run_until_done(const struct log_change *change);
void log_run_until_all_serve(uint64_t max_ns);
/* Runs until all running nodes have the same epoch. Fails the test after `max_ns`. */
void log_run_until_even(uint64_t max_ns);
bool log_has_keyspace(size_t node, const char *name);
uint64_t log_epoch(size_t node);
void log_isolate(size_t node, bool isolated); /* blocks its links in both directions */
void log_copy_catalog(struct mem_catalog *from, struct mem_catalog *to);
/* Runs until the node is REFUSED, and requires `text` in the reason. */
void log_expect_refused(size_t node, const char *text);

#endif
