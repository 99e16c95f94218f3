/* Commands and reads on the members of a source, and the parts of a follower. */
#ifndef FEATURES_BACKUP_SOURCE_SOURCE_PRIVATE_H
#define FEATURES_BACKUP_SOURCE_SOURCE_PRIVATE_H

#include "features/backup/source/source.h"
#include "lsm/core/shipping.h"
#include "node/client.h"
#include "node/os/host.h"

/* A follower waits this long for a node, so that one that hangs costs a point no more than that. */
enum { BACKUPI_MARK_TIMEOUT_MS = 2000 };

/* members.c. */

struct backupi_command {
    const char *name, *args[3]; /* unused arguments are NULL; none needs escaping in a URL */
    uint32_t timeout_ms;        /* does not apply to a directory */
    bool ignores_cancellation;
    bool is_for_left_out; /* it goes only to the left-out members that have begun a checkpoint */
};
/* Runs a nodetool command, by default on all members that are not left out, in parallel, and sets
 * their outcomes. Connections stay open between commands. Returns INTERRUPTED or a local error. */
BASE_MUST int backupi_source_run(struct backup_source *source,
                                 const struct backupi_command *command, struct base_err *err);
/* Implements backup_copy.read for the checkpoints of source->backup. Calls with different values of
 * `worker` may overlap with each other and with backupi_source_run(). */
BASE_MUST int backupi_source_read(void *source, size_t worker, const struct backup_node *node,
                                  const struct backup_file *file, uint64_t offset, void *buf,
                                  size_t len, struct base_err *err);
/* Requests backup_checkpoint_read_log() with these four numbers. *out is valid until the worker's
 * next read. */
BASE_MUST int backupi_source_read_log(struct backup_source *source, size_t worker,
                                      const struct backup_node *node, const uint64_t args[4],
                                      uint32_t timeout_ms, struct base_slice *out,
                                      struct base_err *err);
/* Returns the member with this name, or NULL. */
struct backup_member *backupi_source_find(const struct backup_source *source, const char *name);
/* Gets new credentials for the members that have refused the last command, and leaves out those for
 * which that fails. Returns whether the command is worth repeating. */
bool backupi_source_authenticate(struct backup_source *source);
/* Opens a second source with connections of its own, which borrows the logins of `from`. Its
 * members are those that the last checkpoints have shown. Close it even after a failure. */
BASE_MUST int backupi_source_clone(const struct backup_source *from, struct backup_source *to,
                                   struct base_err *err);
/* Opens a cluster's source or updates its members, and gives those that were left out another
 * try. */
BASE_MUST int backupi_source_refresh(struct backup_source *source, struct base_err *err);

/* steps.c. */

/* Marks the members' commit logs at one instant, and sets source->backup to their descriptions. */
BASE_MUST int backupi_source_mark(struct backup_source *source, struct base_err *err);
/* Records on the members that a backup was taken at `taken_us`. The time is sent because their own
 * clocks might be wrong. Unless `interval_s` is 0, they expect the next backup after so many
 * seconds. If `taken_us` is 0, they record no backup, but still expect one. Failures are
 * ignored. */
void backupi_source_record(struct backup_source *source, int64_t taken_us, unsigned interval_s);

/* streams.c. */

/* The stored part of one node's commit log. */
struct backupi_stream {
    struct base_uuid host_id;
    struct backup_log *logs;
    size_t log_count, log_capacity;
    struct lsm_log_cursor end, mark; /* where the logs end, and the node's latest mark */
    uint64_t cpu_ns;                 /* that shipping it took in the last round */
    bool continues_base;             /* the current base and `logs` leave no gap up to `end` */
    /* The last mark before the follower began its latest base, or zero if the stream is younger.
     * Unless it is zero, the stream will continue that base once it is adopted. */
    struct lsm_log_cursor before_base;
};
struct backupi_streams {
    struct backupi_stream *items;
    size_t count, capacity;
    unsigned timeout_count; /* of consecutive rounds that have failed for a slow node */
};

/* Sets the streams of a loaded point's nodes to their state at that point. */
BASE_MUST int backupi_streams_resume(struct backupi_streams *streams,
                                     const struct backup_set *point, struct base_err *err);
/* Stores the logs up to the marks in source->backup, and turns that into a point, which borrows
 * from the streams. It spreads the work over about `paced_ns`. A member that fails is left out, and
 * its outcome is STALE if it needs a new base. The function itself fails only with an error of
 * `dest`, a cancellation or NOMEM. */
BASE_MUST int backupi_streams_ship(struct backupi_streams *streams, struct backup_source *source,
                                   struct backup_objects *dest, uint64_t paced_ns,
                                   struct base_err *err);
/* Makes the streams continue `base`, which is the one that was last begun. Removes the streams of
 * the nodes that it lacks, and returns true if it has removed none. */
bool backupi_streams_adopt(struct backupi_streams *streams, const struct backup_set *base);
void backupi_streams_clear(struct backupi_streams *streams);

#endif
