/* Counts and logs failed logins, and passes all logins to the audit log.
 *
 * The first failure opens a window of WINDOW_S seconds. The first LINES_MAX failures of a window
 * are logged, and one line at its end gives the number of the others. */
#include <inttypes.h>
#include <stdio.h>

#include "base/log.h"
#include "features/auth/auth_private.h"

enum { WINDOW_S = 10, LINES_MAX = 10, NAME_BYTES_MAX = 64 };
enum { ESCAPED_SIZE = 4 * NAME_BYTES_MAX + sizeof "..." };

const char *auth_login_method_get_name(enum auth_login_method method)
{
    static const char *const names[AUTH_LOGIN_METHODS] = {[AUTH_LOGIN_NATIVE] = "native",
                                                          [AUTH_LOGIN_DASHBOARD] = "dashboard",
                                                          [AUTH_LOGIN_TOKEN] = "token"};
    return names[method];
}

/* Escapes and truncates a role name for the log. The client chooses the name, so it must not be
 * able to end the quotation or the line. */
static void escape_name(const char *name, char out[ESCAPED_SIZE])
{
    size_t i = 0;
    for (; name[i] && i < NAME_BYTES_MAX; i++) {
        const unsigned char c = (unsigned char)name[i];
        if (c >= ' ' && c <= '~' && c != '"' && c != '\\')
            *out++ = (char)c;
        else
            out += snprintf(out, sizeof "\\x00", "\\x%02x", c);
    }
    snprintf(out, sizeof "...", "%s", name[i] ? "..." : "");
}

void authi_login_failures_flush(struct authi_state *auth)
{
    struct authi_login_failures *failures = &auth->failures;
    if (failures->in_window > LINES_MAX)
        base_log_of(BASE_LOG_OF_node, auth->node->log, BASE_LOG_WARN,
                    "%" PRIu64 " more logins failed within %d s and were not logged",
                    failures->in_window - LINES_MAX, WINDOW_S);
    failures->in_window = 0;
    net_loop_disarm(auth->node->cluster->loop, &failures->window);
}

static void end_window(struct net_timer *timer)
{
    authi_login_failures_flush(BASE_CONTAINER(timer, struct authi_state, failures.window));
}

void authi_login_log_failure(struct node *node, enum auth_login_method method, const char *address,
                             const char *role, const char *cause)
{
    struct authi_state *auth = authi_open_state(node);
    char name[ESCAPED_SIZE];
    if (!auth)
        return;

    struct authi_login_failures *failures = &auth->failures;
    failures->totals[method]++;
    if (auth->closing)
        return;

    /* Only the first failures of each window are logged, so that an attack cannot flood the log. */
    if (failures->in_window++ == 0) {
        failures->window.fired = end_window;
        net_loop_arm(node->cluster->loop, &failures->window, WINDOW_S * UINT64_C(1000000000));
    }
    if (failures->in_window > LINES_MAX)
        return;

    escape_name(role, name);
    base_log_of(BASE_LOG_OF_node, node->log, BASE_LOG_WARN,
                "login failed: method %s, address %s, role \"%s\": %s",
                auth_login_method_get_name(method), address, name, cause);
}

void authi_login_audit(struct node *node, enum auth_login_method method, const char *address,
                       const char *role, bool role_exists, const char *cause)
{
    const struct auth_audit_client client = {.via = method == AUTH_LOGIN_NATIVE ? "native" : "http",
                                             .address = address,
                                             .role = role[0] ? role : NULL};
    authi_audit_record_login(auth_audit_get(node), &client, role_exists, cause);
}

void auth_login_report_failure(struct node *node, enum auth_login_method method,
                               const char *address, const char *role, const char *cause)
{
    authi_login_audit(node, method, address, role, false, cause);
    authi_login_log_failure(node, method, address, role, cause);
}

uint64_t auth_login_count_failures(const struct node *node, enum auth_login_method method)
{
    const struct authi_state *auth = authi_get_state(node->cluster);
    return auth ? auth->failures.totals[method] : 0;
}
