/* What a run of the copy knows of other runs on this machine (README.md, Other runs). */
#include <stdio.h>
#include <unistd.h>

#include "base/checksum.h"
#include "features/backup/copy/copy_private.h"
#include "model/schema/schema.h"
#include "node/client.h"

static int identify(const struct backup_copy_side *side, const struct model_table *table,
                    struct base_uuid *id, struct base_err *err)
{
    char query[2 * MODEL_NAME_LEN_MAX + 128];
    BASE_AUTO_BUF(result, SIZE_MAX / 2);
    snprintf(
        query, sizeof query,
        "SELECT id FROM system_schema.tables WHERE keyspace_name = '%.*s' AND table_name = '%.*s'",
        BASE_SLICE_ARG(table->keyspace), BASE_SLICE_ARG(table->name));

    BASE_TRY(node_cql(side->session, base_slice_str(query), &result, err));
    base_digest(result.data, result.len, id->bytes);
    return BASE_OK;
}

int backupi_copy_identify(struct backup_table_copy *copy, struct base_err *err)
{
    int rc;
    int64_t since_us = 0;
    do
        rc = identify(&copy->job->from, copy->source, &copy->source_id, err);
    while (backupi_copy_should_retry(copy->job, rc, &since_us, err));
    BASE_TRY(rc);

    return identify(&copy->job->to, copy->target, &copy->target_id, err);
}

static unsigned long long shorten(struct base_uuid id)
{
    return base_get_le64(id.bytes);
}

int backupi_copy_lock(const struct backup_table_copy *copy, int *fd, struct base_err *err)
{
    char name[64];
    snprintf(name, sizeof name, "ringlet-copy-%llx-%llx", shorten(copy->source_id),
             shorten(copy->target_id));
    const int rc = copy->job->lock(name, fd, err);
    if (rc != BASE_E_BUSY)
        return rc;
    return base_err_set(err, BASE_E_BUSY,
                        "another `ringlet copy` is copying this table, and two would double its "
                        "counters and list elements; repeat the command when that has ended");
}

/* The offsets of the bytes in the state file of a target table. */
enum { HISTORY_AT, DEFERRAL_AT };

static int open_state(const struct backup_copy_job *job, struct base_uuid target_id)
{
    char name[32];
    snprintf(name, sizeof name, "copies/%llx", shorten(target_id));
    return job->open_state_file(name);
}

/* Returns 0 if the byte has not been written or cannot be read. */
static uint8_t read_state(const struct backup_copy_job *job, struct base_uuid target_id, off_t at)
{
    uint8_t value = 0;
    const int fd = open_state(job, target_id);
    if (fd >= 0) {
        (void)!pread(fd, &value, 1, at);
        close(fd);
    }
    return value;
}

/* A file that cannot be opened tells later runs nothing, but one with an outdated byte would
 * mislead them. */
static int write_state(const struct backup_copy_job *job, struct base_uuid target_id, off_t at,
                       uint8_t value, struct base_err *err)
{
    const int fd = open_state(job, target_id);
    if (fd < 0)
        return BASE_OK;

    const int rc = pwrite(fd, &value, 1, at) == 1 && fsync(fd) == 0
                       ? BASE_OK
                       : base_err_errno(err, "write to", "$XDG_STATE_HOME/ringlet/copies");
    close(fd);
    return rc;
}

enum backupi_history backupi_copy_get_history(const struct backup_table_copy *copy)
{
    return read_state(copy->job, copy->target_id, HISTORY_AT);
}

int backupi_copy_set_history(const struct backup_table_copy *copy, enum backupi_history history,
                             struct base_err *err)
{
    return write_state(copy->job, copy->target_id, HISTORY_AT, (uint8_t)history, err);
}

bool backupi_copy_defers_constraints(const struct backup_copy_job *job,
                                     const struct model_table *source)
{
    struct base_uuid id;
    if (!source->has_checks || !job->found || !node_is_foreign(job->to.node))
        return false;
    return !model_schema_table(job->found, source->keyspace, source->name) ||
           (identify(&job->to, source, &id, NULL) == BASE_OK && read_state(job, id, DEFERRAL_AT));
}

int backupi_copy_set_deferral(const struct backup_copy_job *job, const struct model_table *source,
                              bool is_deferred, struct base_err *err)
{
    struct base_uuid id;
    BASE_TRY(identify(&job->to, source, &id, err));
    return write_state(job, id, DEFERRAL_AT, is_deferred, err);
}
