/* Detection of gaps in a change feed (gaps.h).
 *
 * A write that was acknowledged at QUORUM is in at least cursor->quorum logs. It is lost to the
 * consumer only if all of them have disappeared before the consumer has read it. A disappearance
 * shows in four ways: a log of the cursor is not listed, a log ends before the cursor's position,
 * the cluster's count of former members has grown by more than the adopted logs, or a new log
 * begins after the consumer's first pass. The last two also cover logs that the cursor has never
 * seen. */
#include "features/cdc/gaps.h"

#include "base/checksum.h"

static uint64_t get_greater(uint64_t a, uint64_t b)
{
    return a > b ? a : b;
}

int cdci_gaps_report(const char *cause, struct base_err *err)
{
    return base_err_set(err, BASE_E_STALE,
                        "changes after the cursor are no longer retained: %s; obtain a current "
                        "cursor, copy the table again, and continue from that cursor",
                        cause);
}

static const struct repl_log_info *find_listed(const struct cdci_survey *survey, size_t *at,
                                               uint64_t key)
{
    while (*at < survey->log_count && cdci_cursor_get_key(survey->logs[*at].info.id) < key)
        ++*at;
    return *at < survey->log_count && cdci_cursor_get_key(survey->logs[*at].info.id) == key
               ? &survey->logs[*at].info
               : NULL;
}

/* An adopted log may lack the last schema changes that its first writer logged before it left. */
static bool is_rewound(const struct cdci_cursor_log *entry, const struct repl_log_info *log)
{
    return !log->is_adopted && log->end < entry->position;
}

/* Returns how many former members have no log that the pass can read, modulo 2^64. A log counts as
 * adopted once its first writer has left, and need not be readable if `cursor` has finished it. */
static uint64_t count_unlisted(const struct cdci_cursor *cursor, const struct cdci_survey *survey)
{
    uint64_t count = survey->cluster.former_member_count;
    for (size_t i = 0, end; i < survey->log_count; i = end) {
        const struct cdci_survey_log *log = &survey->logs[i];
        const struct cdci_cursor_log *entry =
            cdci_cursor_find(cursor, cdci_cursor_get_key(log->info.id));
        bool is_adopted = log->info.is_adopted;
        for (end = i + 1; end < survey->log_count && cdci_survey_is_copy(survey, end); end++)
            is_adopted &= survey->logs[end].info.is_adopted;
        count -= is_adopted &&
                 (survey->members[log->member].rc == BASE_OK || (entry && entry->is_finished));
    }
    return count;
}

/* Converts a difference modulo 2^64 to a count. */
static uint64_t clamp_difference(uint64_t difference)
{
    return difference > INT64_MAX ? 0 : difference < UINT32_MAX ? difference : UINT32_MAX;
}

struct losses {
    uint64_t missing_logs; /* unfinished logs of the cursor that were not listed */
    uint64_t rewound_logs;
    uint64_t late_logs; /* unknown to the cursor, and with a floor after its first pass */
    uint64_t members;   /* more former members than before have no readable log */
};

static struct losses count_losses(const struct cdci_cursor *cursor,
                                  const struct cdci_survey *survey)
{
    struct losses losses = {0};
    uint64_t unlisted = count_unlisted(cursor, survey);
    size_t at = 0;

    for (size_t i = 0; i < cursor->log_count; i++) {
        const struct cdci_cursor_log *entry = &cursor->logs[i];
        const struct repl_log_info *log = find_listed(survey, &at, entry->key);
        losses.missing_logs += !log && !entry->is_finished;
        unlisted -= !log && entry->is_finished;
        losses.rewound_logs += log && is_rewound(entry, log);
    }

    for (size_t i = 0; i < survey->log_count; i++) {
        const struct repl_log_info *log = &survey->logs[i].info;
        losses.late_logs += !cdci_survey_is_copy(survey, i) && log->floor > cursor->first_read_ns &&
                            !cdci_cursor_find(cursor, cdci_cursor_get_key(log->id));
    }

    losses.members = clamp_difference(unlisted - cursor->unlisted_count);
    return losses;
}

int cdci_gaps_check_reachable(const struct cdci_cursor *cursor, const struct cdci_survey *survey,
                              struct base_err *err)
{
    if (!survey->unreachable_count)
        return BASE_OK;
    /* Each unreachable member accounts for one missing log. Any others are lost or adopted. */
    const struct losses losses = count_losses(cursor, survey);
    const uint64_t unexplained =
        get_greater(losses.missing_logs, survey->unreachable_count) - survey->unreachable_count;
    /* Any members may have shared a range before a move. */
    const uint64_t replicas = cursor->has_moved ? survey->unreachable_count
                                                : cdci_survey_count_unreachable_replicas(survey);
    const uint64_t unreadable =
        cursor->lost_log_count + get_greater(unexplained, losses.members) + replicas;
    return unreadable < cursor->quorum
               ? BASE_OK
               : cdci_survey_report_unreachable(survey, "too many nodes are unreachable", err);
}

static int check_floors(const struct cdci_cursor *cursor, const struct cdci_survey *survey,
                        struct base_err *err)
{
    for (size_t i = 0; i < survey->log_count; i++) {
        const struct repl_log_info *log = &survey->logs[i].info;
        const struct cdci_cursor_log *entry =
            cdci_cursor_find(cursor, cdci_cursor_get_key(log->id));
        if (entry && !cdci_survey_is_copy(survey, i) && log->floor > entry->position)
            return cdci_gaps_report(CDCI_GAP_TRIMMED, err);
    }
    return BASE_OK;
}

/* Adds the losses that are certain to the cursor, and removes the entries of their logs. A missing
 * log is certainly lost only if all members have responded. */
static int record_losses(struct cdci_cursor *cursor, const struct cdci_survey *survey,
                         struct base_err *err)
{
    const struct losses losses = count_losses(cursor, survey);
    const bool is_complete = !survey->unreachable_count;

    /* A late log that may have replaced a missing one is a loss. Any other is a gap. */
    if (losses.late_logs > losses.missing_logs)
        return cdci_gaps_report(
            "a node has trimmed, discarded or lost them, or ran with cdc_enabled set to false",
            err);

    const uint64_t gone = is_complete
                              ? get_greater(losses.missing_logs, losses.members + losses.late_logs)
                              : losses.late_logs;
    if (cursor->lost_log_count + losses.rewound_logs + gone >= cursor->quorum)
        return cdci_gaps_report(
            losses.rewound_logs ? "a change log was restored from an older copy"
            : losses.members
                ? "nodes were removed or replaced together with their change logs, or the logs of "
                  "decommissioned nodes were lost"
                : "change logs are missing, as happens when cdc is turned off, a node loses its "
                  "files, or a data directory that uses cdc_raw_directory is moved",
            err);

    const uint64_t added = losses.rewound_logs + gone;
    cursor->lost_log_count += added;
    if (added)
        cursor->recovery_position = 0;
    if (is_complete)
        cursor->unlisted_count = count_unlisted(cursor, survey);

    size_t at = 0, kept = 0;
    for (size_t i = 0; i < cursor->log_count; i++) {
        struct cdci_cursor_log entry = cursor->logs[i];
        const struct repl_log_info *log = find_listed(survey, &at, entry.key);
        if (log && is_rewound(&entry, log))
            entry.position = log->end;
        if (log || !is_complete)
            cursor->logs[kept++] = entry;
    }
    cursor->log_count = kept;
    return BASE_OK;
}

static int add_new_logs(struct cdci_cursor *cursor, const struct cdci_survey *survey,
                        struct base_err *err)
{
    for (size_t i = 0; i < survey->log_count; i++) {
        const struct repl_log_info *log = &survey->logs[i].info;
        const struct cdci_cursor_log entry = {cdci_cursor_get_key(log->id), log->floor, false};
        const int rc =
            cdci_cursor_find(cursor, entry.key) ? BASE_OK : cdci_cursor_add(cursor, entry);
        if (rc != BASE_OK)
            return base_err_explain(err, rc, "cannot track another log");
    }
    return BASE_OK;
}

static uint64_t get_raised_epoch(const struct cdci_survey *survey)
{
    uint64_t epoch = 0;
    for (size_t i = 0; i < survey->log_count; i++)
        epoch = get_greater(epoch, survey->logs[i].info.raised_epoch);
    return epoch;
}

/* Lowers the cursor's quorum to what its unread writes may have had. If the replication was raised
 * since the cursor's last pass, they may be in a single log. */
static void lower_quorum(struct cdci_cursor *cursor, const struct cdci_survey *survey)
{
    const uint64_t raised_epoch = get_raised_epoch(survey);
    if (raised_epoch > cursor->raised_epoch) {
        cursor->raised_epoch = raised_epoch;
        cursor->quorum = 1;
        cursor->recovery_position = 0;
    } else if (survey->quorum < cursor->quorum) {
        cursor->quorum = survey->quorum;
        cursor->recovery_position = 0;
    }
}

static void note_placement(struct cdci_cursor *cursor, const struct cdci_survey *survey)
{
    const uint64_t hash =
        (uint32_t)base_checksum(survey->description.data, survey->description.len);
    if (hash != cursor->placement_hash) {
        cursor->placement_hash = hash;
        cursor->has_moved = true;
        cursor->recovery_position = 0;
    }
}

int cdci_gaps_start(struct cdci_cursor *cursor, const struct cdci_survey *survey,
                    bool skips_history, uint64_t now_ns, struct base_err *err)
{
    cdci_cursor_fini(cursor);
    cursor->quorum = survey->quorum;
    cursor->unlisted_count = count_unlisted(cursor, survey);
    note_placement(cursor, survey);
    if (skips_history) {
        cursor->raised_epoch = get_raised_epoch(survey);
        cursor->has_moved = false;
    }
    lower_quorum(cursor, survey);
    /* Earlier losses are no gap, but the writes that they affect are in fewer logs. */
    const uint64_t lost = skips_history ? 0 : clamp_difference(cursor->unlisted_count);
    cursor->lost_log_count = lost < cursor->quorum ? lost : cursor->quorum - 1;
    BASE_TRY(cdci_gaps_check_reachable(cursor, survey, err));
    BASE_TRY(add_new_logs(cursor, survey, err));
    cursor->first_read_ns = get_greater(now_ns, 1);
    return BASE_OK;
}

int cdci_gaps_reconcile(struct cdci_cursor *cursor, const struct cdci_survey *survey,
                        uint64_t now_ns, struct base_err *err)
{
    if (!cursor->first_read_ns)
        return cdci_gaps_start(cursor, survey, false, now_ns, err);
    note_placement(cursor, survey);
    lower_quorum(cursor, survey);
    BASE_TRY(check_floors(cursor, survey, err));
    BASE_TRY(record_losses(cursor, survey, err));
    BASE_TRY(add_new_logs(cursor, survey, err));
    return cdci_gaps_check_reachable(cursor, survey, err);
}

void cdci_gaps_note_progress(struct cdci_cursor *cursor, const struct cdci_survey *survey)
{
    if (survey->unreachable_count ||
        (!cursor->lost_log_count && !cursor->has_moved && cursor->quorum == survey->quorum))
        return;
    if (!cursor->recovery_position)
        for (size_t i = 0; i < survey->log_count; i++)
            cursor->recovery_position =
                get_greater(cursor->recovery_position, survey->logs[i].info.end);
    for (size_t i = 0; i < survey->log_count; i++) {
        const struct repl_log_info *log = &survey->logs[i].info;
        const uint64_t position = cdci_cursor_find(cursor, cdci_cursor_get_key(log->id))->position;
        if (position < cursor->recovery_position && position < log->end)
            return;
    }
    cursor->quorum = survey->quorum;
    cursor->has_moved = false;
    cursor->lost_log_count = cursor->recovery_position = 0;
}
