/* A survey is the list of the change logs that the members hold for one table, together with the
 * members that do not respond. The reader compares it with the logs in a consumer's cursor, to find
 * out whether changes may be missing (gaps.h). It uses only the port below. */
#ifndef FEATURES_CDC_SURVEY_H
#define FEATURES_CDC_SURVEY_H

#include "node/backend/backend.h"
#include "replication/cdc/messages.h"

/* The reader's only access to its surroundings. */
struct cdci_feed_port {
    /* Has the contract of node_backend.call_logs. */
    int (*call)(struct cdci_feed_port *port, struct node_log_call *calls, size_t count,
                struct base_err *err);
    uint64_t (*get_wall_ns)(struct cdci_feed_port *port); /* nanoseconds since 1970 */
};

struct cdci_survey_member {
    struct repl_log_member info;
    int rc;             /* not OK if the member counts as unreachable */
    char cause[512];    /* the reason for `rc` */
    bool is_incomplete; /* in some listing of this survey, one of its logs was incomplete */
};
struct cdci_survey_log {
    struct repl_log_info info;
    size_t member; /* index of the member that holds this copy */
};
struct cdci_survey {
    struct cdci_feed_port *port;
    struct base_uuid table_id;
    struct base_buf description; /* the MEMBERS response, from which the next fields borrow */
    struct repl_log_cluster cluster;
    struct cdci_survey_member *members;
    struct base_slice replica_sets;
    uint64_t quorum; /* the smallest majority of any range's replicas; at least 1 */
    size_t unreachable_count;
    /* Ascending by cdci_cursor_get_key(). A log that is being handed over, or was handed over
     * twice, has several copies. The most complete one comes first. */
    struct cdci_survey_log *logs;
    size_t log_count, log_cap;
};

void cdci_survey_init(struct cdci_survey *survey, struct cdci_feed_port *port,
                      struct base_uuid table_id);
void cdci_survey_fini(struct cdci_survey *survey);
/* Obtains the members and then their logs. A member that fails is recorded as unreachable. The
 * errors are those of the port, NOTFOUND if the table was dropped, CORRUPT and NOMEM. */
BASE_MUST int cdci_survey_take(struct cdci_survey *survey, struct base_err *err);
/* Lists the logs of the members that are still reachable again. */
BASE_MUST int cdci_survey_list_logs(struct cdci_survey *survey, struct base_err *err);

/* A batch of requests to members. Zero it before use. */
struct cdci_survey_calls {
    struct node_log_call *calls;
    size_t count, cap;
    struct cdci_survey_request {
        size_t member;
        struct base_uuid log_id;
        struct base_buf bytes, response;
    } * requests; /* one for each call */
    size_t request_cap;
    bool is_incomplete; /* a request could not be added for lack of memory */
};

/* Adds a request for the survey's table. If `response` is NULL, the batch provides the buffer. */
void cdci_survey_add_call(const struct cdci_survey *survey, struct cdci_survey_calls *batch,
                          size_t member, struct repl_log_request request,
                          struct base_buf *response);
/* Executes the batch, which may be empty, through the port. Returns NOMEM if it is incomplete. */
BASE_MUST int cdci_survey_run_calls(const struct cdci_survey *survey,
                                    struct cdci_survey_calls *batch, struct base_err *err);
/* Frees the batch and the buffers that it has provided, and zeroes it. */
void cdci_survey_calls_fini(struct cdci_survey_calls *batch);

/* Returns whether logs[index] is a further copy of the log before it. */
bool cdci_survey_is_copy(const struct cdci_survey *survey, size_t index);
/* Records that the member has failed with `rc`, which is not OK. */
void cdci_survey_mark_unreachable(struct cdci_survey *survey, size_t member, int rc,
                                  struct base_slice cause);
/* Returns the greatest number of unreachable members that may have captured the same write. */
size_t cdci_survey_count_unreachable_replicas(const struct cdci_survey *survey);
/* Sets `err` to `summary`, followed by the unreachable members and their causes. Returns CORRUPT if
 * a member has reported that, and otherwise UNAVAILABLE. */
int cdci_survey_report_unreachable(const struct cdci_survey *survey, const char *summary,
                                   struct base_err *err);

#endif
