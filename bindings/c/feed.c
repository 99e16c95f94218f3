/* Returns the events of a change feed as JSON objects. */
#include <stdlib.h>

#include "bindings/c/store.h"
#include "features/cdc/cdc.h"
#include "model/sql/text/times.h"

#define EVENT_BYTES_MAX ((size_t)1 << 30)

struct ringlet_feed {
    struct capi_operation op;
    struct cdc_events *events;
    const struct model_event *pending; /* has been read, but not yet returned */
    struct base_buf json;
};

int ringlet_feed_open(struct ringlet_store *store, const char *table, const char *cursor,
                      struct ringlet_feed **out, struct ringlet_error *error)
{
    struct base_err err = {0};
    char name[RINGLET_NAME_SIZE];
    *out = NULL;
    BASE_TRY(ringlet_find_table(store, table, name, error));

    struct ringlet_feed *feed = calloc(1, sizeof *feed);
    if (!feed)
        return capi_report(BASE_E_NOMEM, NULL, error);
    base_buf_init(&feed->json, EVENT_BYTES_MAX);

    int rc = capi_begin(store, &feed->op, &err);
    if (rc == BASE_OK)
        rc = cdc_events_open(feed->op.session, base_slice_str(name),
                             base_slice_str(cursor ? cursor : ""), &feed->events, &err);
    if (rc == BASE_OK) {
        cdc_events_use_sql_types(feed->events, sql_list_types);
        *out = feed;
    } else {
        ringlet_feed_close(feed);
    }
    return capi_report(rc, &err, error);
}

/* Appends `prefix` and a form of the pending event. */
static int put_form(struct ringlet_feed *feed, const char *prefix, enum model_event_form form,
                    struct base_err *err)
{
    base_buf_add_str(&feed->json, prefix);
    return cdc_events_format(feed->events, form, &feed->json, err);
}

static int format_event(struct ringlet_feed *feed, struct base_err *err)
{
    const struct model_event *event = feed->pending;
    struct base_buf *out = &feed->json;

    base_buf_reset(out);
    base_buf_addf(out, "{\"op\": \"%s\", \"cursor\": \"", model_event_get_op_name(event->op));
    BASE_TRY(cdc_events_put_cursor(feed->events, out, err));
    BASE_TRY(put_form(feed, "\", \"id\": \"", MODEL_EVENT_ID, err));
    BASE_TRY(put_form(feed, "\", \"event\": ", MODEL_EVENT_ENVELOPE, err));

    if (model_event_has_key(event)) {
        BASE_TRY(put_form(feed, ", \"key\": ", MODEL_EVENT_LOSSLESS_KEY, err));
        base_buf_addf(out, ", \"writetime\": %lld", (long long)event->writetime_us);
    }
    if (model_event_has_cells(event))
        BASE_TRY(put_form(feed, ", \"cells\": ", MODEL_EVENT_LOSSLESS_CELLS, err));
    if (event->ttl_s)
        base_buf_addf(out, ", \"ttl\": %d", event->ttl_s);

    base_buf_addf(out, "}%c", 0);
    return base_err_explain(err, base_buf_end(out), "cannot format the event");
}

int ringlet_feed_next(struct ringlet_feed *feed, const char **event, struct ringlet_error *error)
{
    struct base_err err = {0};
    *event = NULL;
    int rc = capi_check(&feed->op, &err);
    if (rc == BASE_OK && !feed->pending) {
        const struct model_event *next;
        rc = cdc_events_next(feed->events, &next, &err);
        feed->pending = rc == BASE_OK ? next : NULL;
    }
    if (rc == BASE_OK && feed->pending && (rc = format_event(feed, &err)) == BASE_OK) {
        *event = (const char *)feed->json.data;
        feed->pending = NULL;
    }
    return capi_report(rc, &err, error);
}

void ringlet_feed_close(struct ringlet_feed *feed)
{
    if (!feed)
        return;
    if (!capi_is_inherited(&feed->op)) {
        cdc_events_close(feed->events);
        base_buf_fini(&feed->json);
    }
    capi_end(&feed->op);
    free(feed);
}
