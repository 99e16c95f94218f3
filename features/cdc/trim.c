/* Trimming of change logs up to a cursor (merge.h). */
#include "features/cdc/cursor.h"
#include "features/cdc/id_window.h"
#include "features/cdc/merge.h"

/* Trims the listed logs, and marks the members that fail as unreachable. */
static int trim_listed(struct cdci_survey *survey, const struct cdci_cursor *cursor,
                       struct base_err *err)
{
    struct cdci_survey_calls batch = {0};
    for (size_t i = 0; i < survey->log_count; i++) {
        const struct cdci_survey_log *log = &survey->logs[i];
        const struct cdci_cursor_log *entry =
            cdci_cursor_find(cursor, cdci_cursor_get_key(log->info.id));
        if (!entry || entry->position <= log->info.floor)
            continue;

        const struct repl_log_request request = {.verb = REPL_LOG_TRIM,
                                                 .log_id = log->info.id,
                                                 .position = entry->position,
                                                 .window_ns = CDCI_RECENT_IDS_NS};
        cdci_survey_add_call(survey, &batch, log->member, request, NULL);
    }

    const int rc = cdci_survey_run_calls(survey, &batch, err);
    for (size_t i = 0; rc == BASE_OK && i < batch.count; i++) {
        const struct node_log_call *call = &batch.calls[i];
        if (call->rc != BASE_OK)
            cdci_survey_mark_unreachable(survey, batch.requests[i].member, call->rc,
                                         base_buf_view(call->response));
    }

    cdci_survey_calls_fini(&batch);
    return rc;
}

/* Returns whether a member may still retain the changes. One that captures none retains none. */
static bool has_failed_member(const struct cdci_survey *survey)
{
    for (size_t i = 0; i < survey->cluster.member_count; i++) {
        const int rc = survey->members[i].rc;
        if (rc != BASE_OK && rc != BASE_E_NOTFOUND && rc != BASE_E_CONFIG)
            return true;
    }
    return false;
}

/* Fails if a member was too busy to list its logs. It has then not synced its commit log, which may
 * hold what the consumer has made of the changes. */
static int check_synced(const struct cdci_survey *survey, struct base_err *err)
{
    for (size_t i = 0; i < survey->cluster.member_count; i++)
        if (survey->members[i].rc == BASE_E_OVERLOADED)
            return base_err_set(err, BASE_E_OVERLOADED,
                                "a node is overloaded, so nothing was trimmed; retry later");
    return BASE_OK;
}

/* Returns whether the cursor has positions, all of which are in logs that do not exist. */
static bool is_of_other_logs(const struct cdci_survey *survey, const struct cdci_cursor *cursor)
{
    for (size_t i = 0; i < survey->log_count; i++)
        if (cdci_cursor_find(cursor, cdci_cursor_get_key(survey->logs[i].info.id)))
            return false;
    return cursor->log_count > 0;
}

int cdci_trim_logs(struct cdci_feed_port *port, struct base_uuid table_id, struct base_slice text,
                   struct base_err *err)
{
    struct cdci_cursor cursor;
    struct cdci_survey survey;
    BASE_TRY(cdci_cursor_decode(text, table_id, &cursor, err));
    cdci_survey_init(&survey, port, table_id);

    int rc = cdci_survey_take(&survey, err);
    if (rc == BASE_OK)
        rc = check_synced(&survey, err);
    if (rc == BASE_OK)
        rc = trim_listed(&survey, &cursor, err);

    if (rc == BASE_OK && has_failed_member(&survey))
        rc = cdci_survey_report_unreachable(
            &survey, "some nodes have not released their changes; repeat this when they are back",
            err);
    if (rc == BASE_OK && is_of_other_logs(&survey, &cursor))
        rc = base_err_set(err, BASE_E_INVALID,
                          "the cursor belongs to change logs that no longer exist, or to another "
                          "copy of the store; trim at a cursor that this feed has returned");

    cdci_survey_fini(&survey);
    cdci_cursor_fini(&cursor);
    return rc;
}
