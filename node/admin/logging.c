/* nodetool getlogginglevels and setlogginglevel, which read and set the log level of each logger
 * (base/log.h) at run time. */
#include "base/log.h"
#include "node/admin/admin_private.h"
#include "node/admin/render.h"
#include "node/core/core.h"

static int report_missing_log(struct nodei_admin *call)
{
    return base_err_set(
        call->err, BASE_E_INVALID,
        "this node has no log: it is embedded in an application, not run by `ringlet node`");
}

int nodei_admin_getlogginglevels(struct nodei_admin *call)
{
    if (!call->node->log)
        return report_missing_log(call);
    base_json_open_object(&call->json);
    for (size_t i = 0; i < BASE_LOGGER_COUNT; i++) {
        char name[32];
        const char *level = base_log_explicit_level(call->node->log, i, name);
        if (level)
            nodei_admin_put_str(call, name, level);
    }
    base_json_close_object(&call->json);
    return BASE_OK;
}

/* Sets the level of one logger. Without arguments, restores the levels configured at startup. */
int nodei_admin_setlogginglevel(struct nodei_admin *call)
{
    struct base_log *log = call->node->log;
    int rc = BASE_OK;
    if (!log)
        return report_missing_log(call);
    if (call->arg_count == 0) {
        base_log_reset(log);
        rc = base_log_set_all(log, call->node->settings.logging_levels, call->err);
    } else {
        rc = base_log_set(log, base_slice_str(call->args[0]),
                          base_slice_str(call->arg_count > 1 ? call->args[1] : ""), call->err);
        if (rc == BASE_E_INVALID) /* the level is malformed */
            rc = base_err_wrap(call->err, BASE_E_SYNTAX, "logger %s", call->args[0]);
    }
    return rc == BASE_OK ? nodei_admin_getlogginglevels(call) : rc;
}

/* Prints the levels with the same columns as nodetool. */
void nodei_show_logginglevels(struct nodei_renderer *l, struct base_slice json)
{
    struct base_json_walk logger;
    nodei_put(l, "\n%-50s%10s\n", "Logger Name", "Log Level");
    base_json_walk_begin(&logger, json);
    while (nodei_next_member(l, &logger))
        nodei_put(l, "%-50.*s%10.*s\n", BASE_SLICE_ARG(logger.key.text), (int)logger.value.len - 2,
                  (const char *)logger.value.data + 1);
}

void nodei_show_nothing(struct nodei_renderer *l, struct base_slice json)
{
    (void)l, (void)json;
}
