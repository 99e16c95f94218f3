/* Options, names and keys for `ringlet push` and the SQL functions (request.h). */
#include "features/push/request.h"

#include <stdio.h>
#include <time.h>

#include "base/consistency.h"
#include "model/change/event.h"
#include "node/config/values.h"
#include "node/query/keyspace.h"

struct push_request push_request_get_default(void)
{
    return (struct push_request){.target.consistency = BASE_CL_LOCAL_QUORUM};
}

bool push_parse_duration(const char *text, int64_t *us)
{
    uint64_t ns;
    return text && node_parse_duration(text, &ns) && (*us = (int64_t)(ns / 1000)) > 0;
}

static int expect(bool is_valid, const char *message, struct base_err *err)
{
    return is_valid ? BASE_OK : base_err_set(err, BASE_E_INVALID, "%s", message);
}

int push_request_set_option(struct push_request *request, struct base_slice name, const char *value,
                            struct base_err *err)
{
    struct push_options *options = &request->options;
    struct push_target_config *target = &request->target;
    const struct {
        const char *name;
        bool *flag;
        const char **path;
    } others[] = {
        {"retry_rejected", &options->retries_rejected, NULL},
        {"discard_rejected", &options->discards_rejected, NULL},
        {"resend", &options->resends, NULL},
        {"adopt", &options->adopts, NULL},
        {"yes", &options->is_confirmed, NULL},
        {"secret_file", NULL, &target->password_file},
        {"cacert", NULL, &target->ca},
        {"cert", NULL, &target->certificate},
        {"key", NULL, &target->key},
    };

    if (base_slice_equal(name, BASE_SLICE_LIT("keep")))
        return expect(push_parse_duration(value, &options->keep_us),
                      "keep must be a positive duration with a unit, such as 12h or 7d", err);
    if (base_slice_equal(name, BASE_SLICE_LIT("backlog_limit")))
        return expect(value && node_parse_size(value, &options->backlog_limit_bytes) &&
                          options->backlog_limit_bytes > 0,
                      "the backlog limit must be a positive size with a unit, such as 500MiB", err);
    if (base_slice_equal(name, BASE_SLICE_LIT("consistency"))) {
        /* ANY acknowledges a hint, which may never be delivered. */
        const int level = target->consistency =
            value ? base_consistency_parse(base_slice_str(value)) : -1;
        return expect(level > BASE_CL_ANY && level != BASE_CL_SERIAL &&
                          level != BASE_CL_LOCAL_SERIAL,
                      "consistency must be ONE, TWO, THREE, QUORUM, ALL, LOCAL_ONE, LOCAL_QUORUM "
                      "or EACH_QUORUM",
                      err);
    }

    for (size_t i = 0; i < BASE_COUNT(others); i++) {
        if (!base_slice_equal(name, base_slice_str(others[i].name)) || !value != !others[i].path)
            continue;
        if (value)
            *others[i].path = value;
        else
            *others[i].flag = true;
        return expect(!options->retries_rejected || !options->discards_rejected,
                      "rejected rows can be either retried or discarded", err);
    }
    return expect(false,
                  "unknown option; expected keep=, consistency=, backlog_limit=, retry_rejected, "
                  "discard_rejected, resend, adopt, yes, secret_file=, cacert=, cert= or key=",
                  err);
}

struct base_slice push_get_sql_name(const struct model_table *table)
{
    const struct base_slice name = model_options_get(&table->options.extensions, NODE_SQL_NAME_KEY);
    char text[BASE_ERR_TEXT_SIZE];
    snprintf(text, sizeof text, "%.*s", BASE_SLICE_ARG(name));

    /* A recorded name does not count once a restore has given the table another. */
    return name.len && node_may_be_named_after(table->name, text) ? name : table->name;
}

struct node_cql_name push_get_target_name(const struct model_table *table)
{
    const struct base_slice name = push_get_sql_name(table);
    struct node_cql_name text;
    char sql_name[BASE_ERR_TEXT_SIZE];
    snprintf(text.text, sizeof text.text, "%.*s", BASE_SLICE_ARG(table->name));
    snprintf(sql_name, sizeof sql_name, "%.*s", BASE_SLICE_ARG(name));
    return name.data == table->name.data ? text : node_make_shared_name(sql_name);
}

struct base_slice push_format_time(int64_t time_us, char text[PUSH_TIME_SIZE])
{
    const time_t seconds = time_us / 1000000;
    struct tm fields;
    return base_slice(text, time_us > 0 && gmtime_r(&seconds, &fields)
                                ? strftime(text, PUSH_TIME_SIZE, "%Y-%m-%d %H:%M:%S", &fields)
                                : 0);
}

int push_put_reject_key(const struct push_reject *reject, struct base_buf *out)
{
    const struct model_event event = {
        .op = MODEL_EVENT_UPDATE, .pkey = reject->pkey, .ckey = reject->ckey};
    const struct model_event_view view = {.event = &event, .table = reject->table};
    return model_event_format(&view, MODEL_EVENT_KEY, out, NULL);
}
