/* The nodes that `ringlet backup create` copies: the members of a cluster, which it reaches over
 * HTTP, or the owner of one data directory. */
#ifndef CLI_BACKUP_SOURCE_H
#define CLI_BACKUP_SOURCE_H

#include "cli/backup/backup_private.h"

struct cli_source;

struct cli_member {
    const char *name; /* HOST:PORT, or the data directory */
    bool is_left_out; /* it receives no more ordinary commands, and `err` keeps the reason */
    bool has_begun;   /* it has been asked to begin a checkpoint */
    unsigned timeout_count;
    /* The outcome of the last command. */
    int rc;
    struct base_err err;
    struct base_buf response;
};

/* Opens the data directory, or asks the cluster for its members. A member for which there is no
 * credential is left out. `store` and `options` must outlive the source. Returns INVALID for the
 * directory of a member of a larger cluster. */
BASE_MUST int cli_source_open(const struct cli_store *store, const struct cli_options *options,
                              struct cli_source **out, struct base_err *err);
void cli_source_close(struct cli_source *source); /* accepts NULL */
/* Returns the cluster's URL or the directory's absolute path. */
const char *cli_source_get_name(const struct cli_source *source);
/* Returns the members, at least one, which the source owns. */
struct cli_member *cli_source_get_members(struct cli_source *source, size_t *count);

struct cli_source_command {
    const char *name, *args[3]; /* unused arguments are NULL; none needs escaping in a URL */
    uint32_t timeout_ms;        /* does not apply to a directory */
    bool ignores_cancellation;
    bool is_for_left_out; /* it goes only to the left-out members that have begun a checkpoint */
};
/* Runs a nodetool command, by default on all members that are not left out, in parallel, and sets
 * their outcomes. Connections stay open between commands. Returns INTERRUPTED or a local error. */
BASE_MUST int cli_source_run(struct cli_source *source, const struct cli_source_command *command,
                             struct base_err *err);
/* Reads part of a file of a member's checkpoint `id`, as backup_copy.read does. Calls with
 * different values of `worker` may overlap with each other and with cli_source_run(). */
BASE_MUST int cli_source_read(struct cli_source *source, size_t worker, const char *member_name,
                              const char *id, const struct backup_file *file, uint64_t offset,
                              void *buf, size_t len, struct base_err *err);

#endif
