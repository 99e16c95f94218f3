/* The set of a store's change logs, and the limit on their total size (lsm/cdc/capture.h). */
#include "lsm/cdc/capture.h"

#include "base/assert_locked.h"
#include "base/health/degraded.h"

enum { OVERDRAFT_MIN = 256 << 10, LOGS_PER_TABLE_MAX = 4096 };
enum { BUFFER_SIZE_MIN = 64 << 10, SEGMENT_SIZE_MIN = 512 };

static uint64_t clamp(uint64_t value, uint64_t min, uint64_t max)
{
    return value < min ? min : value > max ? max : value;
}

int lsmi_changes_open(struct lsmi_changes *changes, const struct lsm_options *store_options,
                      const struct lsm_changes_options *options, struct base_err *err)
{
    if (strlen(options->dir) >= sizeof changes->config.root)
        return base_err_set(err, BASE_E_INVALID, "the path of cdc_raw_directory is too long");

    changes->config = (struct lsmi_change_config){
        .fs = store_options->fs,
        .segment_size = clamp(options->size_max / 16, SEGMENT_SIZE_MIN, LSMI_CHANGE_SEGMENT_MAX),
        .read_only = store_options->read_only,
        .create_directory = options->create_directory,
        .ctx = options->ctx};
    strcpy(changes->config.root, options->dir);

    changes->is_configured = true;
    changes->is_disabled = options->is_disabled;
    changes->blocks_writes = options->blocks_writes;
    changes->clock = options->clock ? options->clock : store_options->clock;
    changes->size_max = clamp(options->size_max, 1, UINT64_MAX / 2);
    changes->buffer_size_max =
        clamp(options->size_max / 4, BUFFER_SIZE_MIN, LSMI_CHANGE_BUFFER_MAX);

    /* Only a store that captures changes needs the directory, so the error is reported then. */
    if (lsmi_change_logs_open(&changes->config, &changes->logs, &changes->open_error) == BASE_OK)
        base_err_clear(&changes->open_error);
    return BASE_OK;
}

struct lsmi_change_log *lsmi_changes_find_log(const struct lsmi_changes *changes,
                                              struct base_uuid table_id, struct base_uuid id)
{
    BASE_ASSERT_LOCKED(&changes->io_lock);

    struct lsmi_change_log *log = changes->logs;
    while (log && !(base_uuid_equal(log->id, id) && base_uuid_equal(log->table_id, table_id)))
        log = log->next;
    return log;
}

struct lsmi_change_log *lsmi_changes_find_own_log(const struct lsmi_changes *changes,
                                                  struct base_uuid table_id)
{
    BASE_ASSERT_LOCKED(&changes->io_lock);

    struct lsmi_change_log *own = NULL;
    for (struct lsmi_change_log *log = changes->logs; log; log = log->next)
        if (base_uuid_equal(log->table_id, table_id) && log->is_durable && !log->state.is_adopted &&
            (!own || log->state.captured_upto > own->state.captured_upto))
            own = log;
    return own;
}

struct lsmi_change_log *lsmi_changes_add_log(struct lsmi_changes *changes,
                                             struct base_uuid table_id, struct base_uuid id)
{
    BASE_ASSERT_LOCKED(&changes->io_lock);

    struct lsmi_change_log *log = lsmi_change_log_new(&changes->config, table_id, id);
    if (log) {
        log->next = changes->logs;
        changes->logs = log;
    }
    return log;
}

int lsmi_changes_adopt_piece(struct lsmi_changes *changes, const struct lsmi_change_piece *piece,
                             struct base_err *err)
{
    BASE_ASSERT_LOCKED(&changes->io_lock);

    size_t count = 0;
    bool is_captured = false;
    struct lsmi_change_log *log;
    for (log = changes->logs; log; log = log->next)
        if (base_uuid_equal(log->table_id, piece->table_id)) {
            is_captured |= log->table != NULL;
            count++;
        }

    if (!is_captured)
        return base_err_set(err, BASE_E_NOTFOUND,
                            "adopt changes: the table captures no changes on this node");

    log = lsmi_changes_find_log(changes, piece->table_id, piece->log_id);
    if (log && log->table)
        return base_err_set(err, BASE_E_INVALID, "adopt changes: the log is this node's own");
    if (!log && count >= LOGS_PER_TABLE_MAX)
        return base_err_set(err, BASE_E_LIMIT,
                            "adopt changes: the table has %zu logs on this node; set its cdc "
                            "option to false and back to true to remove them",
                            count);

    if (!log) {
        if (!(log = lsmi_changes_add_log(changes, piece->table_id, piece->log_id)))
            return base_err_no_memory(err, "adopt changes");
        log->state.is_adopted = true;
        log->state.is_optional = piece->is_optional;
    }

    BASE_TRY(lsmi_change_log_adopt(log, piece, err));
    return lsmi_changes_enforce_limit(changes, err);
}

/* Space. */

static bool may_discard(const struct lsmi_changes *changes, const struct lsmi_change_log *log)
{
    return !changes->blocks_writes || log->state.is_optional;
}

/* A log that is still being adopted does not count, because no consumer could trim it. */
void lsmi_changes_count_space(struct lsmi_changes *changes)
{
    BASE_ASSERT_LOCKED(&changes->io_lock);

    uint64_t total = 0, kept = 0;
    for (const struct lsmi_change_log *log = changes->logs; log; log = log->next) {
        const uint64_t size = log->is_durable ? lsmi_change_log_get_size(log) : 0;
        total += size;
        kept += may_discard(changes, log) ? 0 : size;
    }
    atomic_store(&changes->disk_bytes, total);
    atomic_store(&changes->kept_bytes, kept);
}

uint64_t lsmi_changes_count_discardable(struct lsmi_changes *changes)
{
    BASE_ASSERT_LOCKED(&changes->io_lock);
    lsmi_changes_count_space(changes);
    return atomic_load(&changes->disk_bytes) - atomic_load(&changes->kept_bytes);
}

int lsmi_changes_discard_oldest(struct lsmi_changes *changes, struct base_err *err)
{
    BASE_ASSERT_LOCKED(&changes->io_lock);

    struct lsmi_change_log *oldest = NULL;
    for (struct lsmi_change_log *log = changes->logs; log; log = log->next)
        if (log->is_durable && log->segment_count && may_discard(changes, log) &&
            (!oldest ||
             lsmi_change_segment_get_end(log, 0) < lsmi_change_segment_get_end(oldest, 0)))
            oldest = log;
    if (!oldest)
        return BASE_E_NOTFOUND;
    const uint64_t size = oldest->segments[0].size_bytes;
    lsmi_change_log_raise_floor(oldest, lsmi_change_segment_get_end(oldest, 0));
    oldest->is_unsaved = true;
    const int rc = lsmi_change_log_save(oldest, err);
    if (rc == BASE_OK)
        atomic_fetch_add(&changes->discarded_bytes, size);
    lsmi_changes_count_space(changes);
    return rc == BASE_E_NOTFOUND ? BASE_E_IO : rc;
}

int lsmi_changes_enforce_limit(struct lsmi_changes *changes, struct base_err *err)
{
    BASE_ASSERT_LOCKED(&changes->io_lock);

    int rc = BASE_OK;
    lsmi_changes_count_space(changes);
    while (rc == BASE_OK && atomic_load(&changes->disk_bytes) > changes->size_max)
        rc = lsmi_changes_discard_oldest(changes, err);
    return rc == BASE_E_NOTFOUND ? BASE_OK : rc;
}

/* The write that fills the space may exceed it a little, so that "full" does not depend on the size
 * of the next write. */
bool lsmi_changes_has_space(struct lsmi_changes *changes, uint64_t size_bytes, bool is_decided)
{
    const uint64_t max = changes->size_max;
    const uint64_t overdraft = max / 4 > OVERDRAFT_MIN ? max / 4 : OVERDRAFT_MIN;
    const uint64_t used = atomic_load(&changes->buffered_bytes) + atomic_load(&changes->kept_bytes);
    return is_decided ? used < max + overdraft : used < max && used + size_bytes <= max + max / 8;
}

int lsmi_changes_refuse_write(struct lsmi_changes *changes, const char *table_name,
                              uint64_t size_bytes, struct base_err *err)
{
    atomic_fetch_add(&changes->refused_writes, 1);
    return base_err_set(
        err, BASE_E_NOSPACE,
        "cannot write to %s: the change logs would exceed cdc_total_space (%llu bytes); %s",
        table_name, (unsigned long long)changes->size_max,
        size_bytes > changes->size_max
            ? "write less in one transaction, or raise that option"
            : "release consumed changes with `ringlet cdc trim`, or raise that option");
}

bool lsmi_changes_get_failure(struct lsmi_changes *changes, struct base_err *err)
{
    if (!atomic_load(&changes->is_failing))
        return false;
    pthread_mutex_lock(&changes->status_lock);
    base_err_copy(err, &changes->failure);
    pthread_mutex_unlock(&changes->status_lock);
    return true;
}

void lsmi_changes_report_degraded(struct lsmi_changes *changes, struct base_degraded *report)
{
    struct base_err err = {0};
    if (lsmi_changes_get_failure(changes, &err))
        base_degraded_add(report, BASE_DEGRADED_MAINTENANCE_FAILING, "%s", err.text);
    if (atomic_load(&changes->kept_bytes) && !lsmi_changes_has_space(changes, 0, false))
        base_degraded_add(report, BASE_DEGRADED_CDC_FULL,
                          "retained changes fill cdc_total_space (%llu bytes), so tables with "
                          "cdc = true reject writes",
                          (unsigned long long)changes->size_max);
}
