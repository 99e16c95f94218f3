/* The slow-query log, like Cassandra's MonitoringTask. The coordinator writes a SELECT that exceeds
 * slow_query_log_timeout to the node's log, with the text that the audit log would record.
 *
 * Overload makes every query slow, so the number of lines is limited, as in Cassandra. */
#include <inttypes.h>

#include "base/clock.h"
#include "base/json.h"
#include "base/log.h"
#include "base/redact/redact.h"
#include "cql/core/ast.h"
#include "features/auth/audit/audit_private.h"

enum { TEXT_MAX = 600 };

uint64_t auth_get_slow_query_time(const struct node *node, const struct cql_statement *tree,
                                  uint64_t began_ns)
{
    const uint64_t timeout_ns = node->settings.slow_query_log_timeout_ns;
    if (!timeout_ns || !tree || tree->kind != CQL_SELECT)
        return 0;

    const uint64_t now_ns = base_clock_mono(node->clock).ns;
    return now_ns > began_ns + timeout_ns ? now_ns - began_ns : 0;
}

void auth_log_slow_query(struct node *node, const struct auth_audit_request *request,
                         uint64_t elapsed_ns, int rc)
{
    uint64_t omitted;
    if (!node_admit_slow_line(node, NODE_SLOW_CQL, &omitted))
        return;

    if (omitted)
        base_log_of(BASE_LOG_OF_node, node->log, BASE_LOG_INFO,
                    "%" PRIu64 " slow queries were not logged", omitted);

    /* The text is quoted, so that a client cannot forge a line of the log. */
    struct authi_audit_record record = {0};
    BASE_AUTO_BUF(text, SIZE_MAX);
    authi_audit_record_set_text(&record, request->statement.text, TEXT_MAX, false);
    if (base_json_put_string(&text, record.text) == BASE_OK)
        base_log_of(BASE_LOG_OF_node, node->log, BASE_LOG_INFO,
                    "slow query: %" PRIu64 " ms (slow_query_log_timeout %" PRIu64
                    " ms), from %s, %s: %.*s%s",
                    elapsed_ns / 1000000, node->settings.slow_query_log_timeout_ns / 1000000,
                    request->client.address, rc == BASE_OK ? "ok" : base_err_describe(rc),
                    BASE_SLICE_ARG(base_buf_view(&text)),
                    record.is_redacted    ? " " BASE_REDACTED
                    : record.is_truncated ? " ..."
                                          : "");
}
