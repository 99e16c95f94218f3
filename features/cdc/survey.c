/* Surveys of change logs (survey.h). */
#include "features/cdc/survey.h"

#include <stdio.h>

#include "features/cdc/cursor.h"

enum { ATTEMPTS_MAX = 4 };

void cdci_survey_init(struct cdci_survey *survey, struct cdci_feed_port *port,
                      struct base_uuid table_id)
{
    *survey = (struct cdci_survey){.port = port, .table_id = table_id};
    base_buf_init(&survey->description, SIZE_MAX / 2);
}

void cdci_survey_fini(struct cdci_survey *survey)
{
    base_buf_fini(&survey->description);
    free(survey->members);
    free(survey->logs);
}

/* Batches of calls. */

void cdci_survey_add_call(const struct cdci_survey *survey, struct cdci_survey_calls *batch,
                          size_t member, struct repl_log_request request, struct base_buf *response)
{
    if (base_array_reserve((void **)&batch->calls, &batch->cap, batch->count + 1,
                           sizeof *batch->calls) != BASE_OK ||
        base_array_reserve((void **)&batch->requests, &batch->request_cap, batch->count + 1,
                           sizeof *batch->requests) != BASE_OK) {
        batch->is_incomplete = true;
        return;
    }

    struct cdci_survey_request *added = &batch->requests[batch->count];
    struct node_log_call *call = &batch->calls[batch->count++];
    *added = (struct cdci_survey_request){.member = member, .log_id = request.log_id};
    base_buf_init(&added->bytes, SIZE_MAX / 2);
    base_buf_init(&added->response, SIZE_MAX / 2);

    request.table_id = survey->table_id;
    batch->is_incomplete |= repl_log_request_put(&added->bytes, &request) != BASE_OK;
    *call = (struct node_log_call){.request = base_buf_view(&added->bytes), .response = response};
    if (request.verb != REPL_LOG_MEMBERS) /* that request goes to no particular member */
        call->host_id = survey->members[member].info.host_id;
}

int cdci_survey_run_calls(const struct cdci_survey *survey, struct cdci_survey_calls *batch,
                          struct base_err *err)
{
    if (batch->is_incomplete)
        return base_err_no_memory(err, NULL);
    for (size_t i = 0; i < batch->count; i++) /* the requests no longer move */
        if (!batch->calls[i].response)
            batch->calls[i].response = &batch->requests[i].response;
    return batch->count ? survey->port->call(survey->port, batch->calls, batch->count, err)
                        : BASE_OK;
}

void cdci_survey_calls_fini(struct cdci_survey_calls *batch)
{
    for (size_t i = 0; i < batch->count; i++) {
        base_buf_fini(&batch->requests[i].bytes);
        base_buf_fini(&batch->requests[i].response);
    }
    free(batch->requests);
    free(batch->calls);
    *batch = (struct cdci_survey_calls){0};
}

/* Members. */

static int fetch_description(const struct cdci_survey *survey, struct base_buf *out,
                             struct base_err *err)
{
    struct cdci_survey_calls batch = {0};
    const struct repl_log_request request = {.verb = REPL_LOG_MEMBERS};
    cdci_survey_add_call(survey, &batch, 0, request, out);
    int rc = cdci_survey_run_calls(survey, &batch, err);
    if (rc == BASE_OK && batch.calls[0].rc != BASE_OK)
        rc = base_err_set(err, batch.calls[0].rc, "%.*s", (int)out->len,
                          out->len ? (const char *)out->data : "");
    cdci_survey_calls_fini(&batch);
    return rc;
}

/* Validates the replica sets and computes the quorum. A keyspace may have no replicas at all. */
static bool get_replica_sets(struct cdci_survey *survey, struct base_reader *in)
{
    uint64_t smallest = 0;
    survey->replica_sets = base_slice(in->next, base_reader_left(in));
    while (base_reader_left(in)) {
        uint64_t count, index;
        if (!base_get_varint(in, &count) || !count || count > survey->cluster.member_count)
            return false;
        smallest = smallest && smallest < count ? smallest : count;
        while (count--)
            if (!base_get_varint(in, &index) || index >= survey->cluster.member_count)
                return false;
    }
    survey->quorum = smallest / 2 + 1;
    return true;
}

static int decode_description(struct cdci_survey *survey, struct base_err *err)
{
    struct base_reader in = base_reader(base_buf_view(&survey->description));
    bool is_valid = repl_log_cluster_get(&in, &survey->cluster);
    free(survey->members);
    survey->members = NULL;
    survey->unreachable_count = 0;
    if (is_valid &&
        !(survey->members = calloc(survey->cluster.member_count, sizeof *survey->members)))
        return base_err_no_memory(err, NULL);
    for (size_t i = 0; is_valid && i < survey->cluster.member_count; i++)
        is_valid = repl_log_member_get(&in, &survey->members[i].info);
    return is_valid && get_replica_sets(survey, &in)
               ? BASE_OK
               : base_err_set(err, BASE_E_CORRUPT, "the list of members is malformed");
}

/* Logs. */

static int compare_logs(const void *left, const void *right)
{
    const struct cdci_survey_log *a = left, *b = right;
    const uint64_t a_key = cdci_cursor_get_key(a->info.id), b_key = cdci_cursor_get_key(b->info.id);
    if (a_key != b_key)
        return a_key < b_key ? -1 : 1;
    if (a->info.end != b->info.end)
        return a->info.end > b->info.end ? -1 : 1;
    if (a->info.is_adopted != b->info.is_adopted)
        return a->info.is_adopted ? -1 : 1;
    return (a->member > b->member) - (a->member < b->member);
}

bool cdci_survey_is_copy(const struct cdci_survey *survey, size_t index)
{
    return index > 0 && cdci_cursor_get_key(survey->logs[index].info.id) ==
                            cdci_cursor_get_key(survey->logs[index - 1].info.id);
}

static int add_logs(struct cdci_survey *survey, size_t member, const struct node_log_call *call,
                    struct base_err *err)
{
    const size_t count_before = survey->log_count;
    if (call->rc != BASE_OK) {
        cdci_survey_mark_unreachable(survey, member, call->rc, base_buf_view(call->response));
        return BASE_OK;
    }

    struct base_reader in = {0};
    if (call->response->len)
        in = base_reader(base_buf_view(call->response));
    do {
        struct cdci_survey_log log = {.member = member};
        if (!repl_log_info_get(&in, &log.info) || survey->log_count == CDCI_CURSOR_LOGS_MAX) {
            survey->log_count = count_before;
            cdci_survey_mark_unreachable(survey, member, BASE_E_UNAVAILABLE,
                                         BASE_SLICE_LIT("its list of change logs is invalid"));
            break;
        }

        if (base_array_reserve((void **)&survey->logs, &survey->log_cap, survey->log_count + 1,
                               sizeof log) != BASE_OK)
            return base_err_no_memory(err, NULL);
        survey->logs[survey->log_count++] = log;
        survey->members[member].is_incomplete |= log.info.is_incomplete;
    } while (base_reader_left(&in));
    return BASE_OK;
}

int cdci_survey_list_logs(struct cdci_survey *survey, struct base_err *err)
{
    const struct repl_log_request request = {.verb = REPL_LOG_LIST};
    struct cdci_survey_calls batch = {0};
    for (size_t i = 0; i < survey->cluster.member_count; i++) {
        const struct cdci_survey_member *member = &survey->members[i];
        if (member->rc == BASE_OK && member->info.state != REPL_LOG_MEMBER_GONE)
            cdci_survey_add_call(survey, &batch, i, request, NULL);
    }
    int rc = cdci_survey_run_calls(survey, &batch, err);
    survey->log_count = 0;
    for (size_t i = 0; rc == BASE_OK && i < batch.count; i++)
        rc = add_logs(survey, batch.requests[i].member, &batch.calls[i], err);
    if (survey->log_count)
        qsort(survey->logs, survey->log_count, sizeof *survey->logs, compare_logs);
    cdci_survey_calls_fini(&batch);
    return rc;
}

/* This node may learn of a later epoch from the responses. The survey is then repeated if the
 * members or their ranges have changed, because it could have missed a log. */
int cdci_survey_take(struct cdci_survey *survey, struct base_err *err)
{
    BASE_AUTO_BUF(latest, SIZE_MAX / 2);
    int rc = fetch_description(survey, &latest, err);
    for (int attempt = 0; rc == BASE_OK; attempt++) {
        const struct base_buf previous = survey->description;
        survey->description = latest;
        latest = previous;
        rc = decode_description(survey, err);
        if (rc == BASE_OK)
            rc = cdci_survey_list_logs(survey, err);
        if (rc != BASE_OK || !survey->members[0].info.address.len) /* a standalone store */
            break;

        rc = fetch_description(survey, &latest, err);
        if (rc == BASE_OK &&
            base_slice_equal(base_buf_view(&survey->description), base_buf_view(&latest)))
            break;
        if (rc == BASE_OK && attempt == ATTEMPTS_MAX)
            rc =
                base_err_set(err, BASE_E_UNAVAILABLE, "the cluster's members keep changing; retry");
    }

    return rc;
}

/* Unreachable members. */

void cdci_survey_mark_unreachable(struct cdci_survey *survey, size_t member, int rc,
                                  struct base_slice cause)
{
    struct cdci_survey_member *m = &survey->members[member];
    BASE_ASSERT(rc != BASE_OK);
    survey->unreachable_count += m->rc == BASE_OK;
    m->rc = rc;
    if (!cause.len)
        cause = base_slice_str(base_err_describe(rc));
    snprintf(m->cause, sizeof m->cause, "%.*s", BASE_SLICE_ARG(cause));
}

size_t cdci_survey_count_unreachable_replicas(const struct cdci_survey *survey)
{
    size_t leaving = 0, most = 0;
    if (!survey->unreachable_count)
        return 0;
    for (size_t i = 0; i < survey->cluster.member_count; i++)
        leaving += survey->members[i].rc != BASE_OK &&
                   survey->members[i].info.state == REPL_LOG_MEMBER_LEAVING;
    struct base_reader in = base_reader(survey->replica_sets);
    for (uint64_t count, index; base_get_varint(&in, &count);) {
        size_t found = 0;
        while (count-- && base_get_varint(&in, &index))
            found += survey->members[index].rc != BASE_OK &&
                     survey->members[index].info.state == REPL_LOG_MEMBER_ACTIVE;
        most = found > most ? found : most;
    }
    return leaving + most;
}

int cdci_survey_report_unreachable(const struct cdci_survey *survey, const char *summary,
                                   struct base_err *err)
{
    char text[BASE_ERR_TEXT_SIZE] = "";
    size_t len = 0;
    int rc = BASE_E_UNAVAILABLE;
    for (size_t i = 0; i < survey->cluster.member_count; i++) {
        const struct cdci_survey_member *m = &survey->members[i];
        if (m->rc == BASE_E_CORRUPT)
            rc = m->rc;
        if (m->rc != BASE_OK && !m->info.address.len) /* a standalone store */
            return base_err_set(err, m->rc == BASE_E_NOTFOUND ? rc : m->rc, "%s", m->cause);
        if (m->rc != BASE_OK && len < sizeof text)
            len += (size_t)snprintf(text + len, sizeof text - len, "%s%.*s (%s)", len ? ", " : "",
                                    BASE_SLICE_ARG(m->info.address), m->cause);
    }
    return base_err_set(err, rc, "%s: %s", summary, text);
}
