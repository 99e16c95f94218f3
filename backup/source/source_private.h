/* Commands and reads on the members of a source (members.c). */
#ifndef BACKUP_SOURCE_SOURCE_PRIVATE_H
#define BACKUP_SOURCE_SOURCE_PRIVATE_H

#include "backup/source/source.h"
#include "node/client.h"
#include "node/os/host.h"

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

#endif
