/* Connects the merge of change logs (merge.h) to a session's backend, and turns the changes that it
 * returns into events (cdc.h). */
#include "features/cdc/cdc.h"

#include "features/cdc/merge.h"
#include "model/schema/change.h"
#include "node/client.h"
#include "node/core/parts.h"

#define CURSOR_LEN_MAX ((size_t)16 << 20)

struct cdc_events {
    struct node_session *session;
    struct cdci_feed_port port;
    struct cdci_merge *merge;
    struct model_schema *latest_schema; /* at least as new as every response */
    struct model_schema *schema;        /* the snapshot that contains `table` */
    const struct model_table *table;    /* events are formatted by it */
    char name[2 * MODEL_NAME_LEN_MAX + 2];
    struct model_event_origin origin;
    struct model_events rest; /* the events of the current change after `event` */
    struct model_event event;
    uint64_t skip_count; /* the events of the current change that precede the initial cursor */
    struct base_buf cursor;
    cdc_list_types_fn *list_types;       /* or NULL */
    const struct model_type **sql_types; /* of `table`, in `arena`; NULL until they are needed */
    struct base_arena arena;
};

/* The merge's port, and its errors. */

static int call_backend(struct cdci_feed_port *port, struct node_log_call *calls, size_t count,
                        struct base_err *err)
{
    struct cdc_events *feed = BASE_CONTAINER(port, struct cdc_events, port);
    struct node_session *session = feed->session;
    const struct node_backend *backend;
    int rc = node_begin_request(session, err);
    BASE_TRY(rc);
    if (node_interrupted(session))
        return base_err_set(err, BASE_E_INTERRUPTED, "interrupted");
    do {
        backend = node_session_node(session)->backend;
        rc = backend->call_logs(session, calls, count, err);
    } while (rc == BASE_E_CLOSED && backend != node_session_node(session)->backend);
    BASE_TRY(rc);

    /* The responses may need a newer schema, which the node now has. */
    model_schema_release(feed->latest_schema);
    feed->latest_schema = node_schema(node_session_node(session));
    return BASE_OK;
}

static uint64_t get_wall_ns(struct cdci_feed_port *port)
{
    const struct node *node =
        node_session_node(BASE_CONTAINER(port, struct cdc_events, port)->session);
    return (uint64_t)base_clock_wall(node->clock).us * 1000;
}

/* Returns an error unless the table, which is NULL if it was dropped, has a feed. */
static int check_table(const struct model_table *table, struct base_err *err)
{
    if (!table)
        return base_err_set(err, BASE_E_NOTFOUND, "the table was dropped");
    if (table->view)
        return base_err_set(err, BASE_E_INVALID,
                            "a materialized view has no change feed; read that of its base table");
    if (!table->options.cdc)
        return base_err_set(
            err, BASE_E_INVALID,
            "the table does not capture changes; run ALTER TABLE \"%.*s\".\"%.*s\" WITH cdc = true",
            BASE_SLICE_ARG(table->keyspace), BASE_SLICE_ARG(table->name));
    return BASE_OK;
}

/* Adds the operation to the message of `rc`. If the table has lost its feed meanwhile, the members
 * have reported missing logs, and the error is replaced by the real cause. */
static int explain_failure(const struct cdc_events *feed, const char *operation, int rc,
                           struct base_err *err)
{
    if (rc == BASE_E_UNAVAILABLE) {
        const int cause =
            check_table(model_schema_table_by_id(feed->latest_schema, feed->table->id), err);
        rc = cause == BASE_OK ? rc : cause;
    }
    return rc == BASE_OK
               ? rc
               : base_err_wrap(err, rc, "cannot %s the changes of %s", operation, feed->name);
}

/* Table names. */

/* Sets *table, and *schema to a snapshot that contains it. The caller releases the snapshot, which
 * is NULL after a failure. */
static int find_table(struct node_session *session, struct base_slice name,
                      struct model_schema **schema, const struct model_table **table,
                      struct base_err *err)
{
    struct node *node = node_session_node(session);
    const char *keyspace = node_session_keyspace(session);
    *schema = NULL;
    if (node_is_cql_only(node))
        return base_err_set(err, BASE_E_INVALID,
                            "plain CQL has no change feeds; they need a Ringlet cluster");

    /* Another client may have just created the table or enabled its feed. Over cassandra://, the
     * cached schema may also have a table that has been replaced. */
    for (int is_forced = node_is_foreign(node); is_forced < 2; is_forced++) {
        BASE_TRY(node_refresh_schema(session, is_forced, err));
        *schema = node_schema(node);
        *table = model_schema_resolve_table(*schema, name,
                                            keyspace[0] ? keyspace : NODE_DEFAULT_KEYSPACE, NULL);
        if (*table && ((*table)->options.cdc || is_forced))
            return BASE_OK;
        model_schema_release(*schema);
        *schema = NULL;
    }
    return base_err_set(err, BASE_E_NOTFOUND,
                        "cannot find the change feed of '%.*s': the table does not exist; name it "
                        "as KEYSPACE.TABLE",
                        BASE_SLICE_ARG(name));
}

/* Reading. */

/* Creates a feed without its merge. *out is NULL after a failure. */
static int new_feed(struct node_session *session, struct base_slice name, struct cdc_events **out,
                    struct base_err *err)
{
    struct model_schema *schema;
    const struct model_table *table;
    *out = NULL;
    BASE_TRY(find_table(session, name, &schema, &table, err));

    struct cdc_events *feed = malloc(sizeof *feed);
    if (!feed) {
        model_schema_release(schema);
        return base_err_no_memory(err, "open change feed");
    }

    *feed = (struct cdc_events){.session = session,
                                .port = {call_backend, get_wall_ns},
                                .latest_schema = model_schema_acquire(schema),
                                .schema = schema,
                                .table = table};
    base_arena_init(&feed->arena);
    snprintf(feed->name, sizeof feed->name, "%.*s.%.*s", BASE_SLICE_ARG(table->keyspace),
             BASE_SLICE_ARG(table->name));
    base_buf_init(&feed->cursor, CURSOR_LEN_MAX);
    *out = feed;
    return BASE_OK;
}

int cdc_events_open(struct node_session *session, struct base_slice table, struct base_slice cursor,
                    struct cdc_events **out, struct base_err *err)
{
    BASE_TRY(new_feed(session, table, out, err));
    struct cdc_events *feed = *out;
    int rc = check_table(feed->table, err);
    if (rc == BASE_OK)
        rc = cdci_merge_open(&feed->port, feed->table->id, cursor, &feed->merge, err);
    rc = explain_failure(feed, "read", rc, err);
    if (rc != BASE_OK) {
        cdc_events_close(feed);
        *out = NULL;
    }
    return rc;
}

void cdc_events_close(struct cdc_events *feed)
{
    if (!feed)
        return;
    cdci_merge_close(feed->merge);
    model_schema_release(feed->latest_schema);
    model_schema_release(feed->schema);
    base_buf_fini(&feed->cursor);
    base_arena_fini(&feed->arena);
    free(feed);
}

/* Switches to the feed's latest schema, which knows all columns of the current change. If the
 * table has been dropped, the old one stays; the merge reports the drop. */
static void update_schema(struct cdc_events *feed)
{
    struct model_schema *schema = feed->latest_schema;
    const struct model_table *table =
        schema == feed->schema ? NULL : model_schema_table_by_id(schema, feed->table->id);
    if (table) {
        model_schema_release(feed->schema);
        feed->schema = model_schema_acquire(schema);
        feed->table = table;
        feed->sql_types = NULL;
        base_arena_reset(&feed->arena);
    }
}

static int begin_change(struct cdc_events *feed, const struct cdc_change *change,
                        struct base_err *err)
{
    update_schema(feed);
    feed->origin = (struct model_event_origin){.id = change->id,
                                               .captured_us = change->captured_us,
                                               .truncated_epoch = change->truncated_epoch,
                                               .epoch = change->epoch};
    feed->skip_count = change->events_delivered;
    if (change->kind == CDC_CHANGE_MUTATION)
        return model_events_begin(&feed->rest, change->bytes, err);
    feed->origin.definition = change->bytes;
    feed->event = (struct model_event){
        .op = change->kind == CDC_CHANGE_TRUNCATE ? MODEL_EVENT_TRUNCATE : MODEL_EVENT_SCHEMA};
    return BASE_OK;
}

int cdc_events_next(struct cdc_events *feed, const struct model_event **event, struct base_err *err)
{
    *event = NULL;
    for (;;) {
        struct cdc_change change;
        if (model_events_has_next(&feed->rest)) {
            BASE_TRY(model_events_next(&feed->rest, &feed->event, err));
        } else {
            BASE_TRY(
                explain_failure(feed, "read", cdci_merge_next(feed->merge, &change, err), err));
            if (change.kind == CDC_CHANGE_END)
                return BASE_OK;
            BASE_TRY(begin_change(feed, &change, err));
            if (change.kind == CDC_CHANGE_MUTATION)
                continue;
        }

        if (feed->event.number >= feed->skip_count && !model_event_is_hidden(&feed->event)) {
            *event = &feed->event;
            return BASE_OK;
        }
    }
}

int cdc_events_put_cursor(struct cdc_events *feed, struct base_buf *out, struct base_err *err)
{
    const uint64_t count = model_events_has_next(&feed->rest) ? feed->rest.count : UINT64_MAX;
    const int rc = cdci_merge_put_cursor(feed->merge, count, out);
    return base_err_explain(err, rc, "format cursor");
}

void cdc_events_use_sql_types(struct cdc_events *feed, cdc_list_types_fn *list_types)
{
    feed->list_types = list_types;
}

int cdc_events_format(struct cdc_events *feed, enum model_event_form form, struct base_buf *out,
                      struct base_err *err)
{
    base_buf_reset(&feed->cursor);
    if (form == MODEL_EVENT_ENVELOPE)
        BASE_TRY(cdc_events_put_cursor(feed, &feed->cursor, err));
    if (feed->list_types && !feed->sql_types &&
        feed->list_types(&feed->arena, feed->schema, feed->table, &feed->sql_types) != BASE_OK) {
        feed->sql_types = NULL;
        return base_err_no_memory(err, NULL);
    }

    const struct model_event_view view = {&feed->event, &feed->origin, feed->table,
                                          base_buf_view(&feed->cursor), feed->sql_types};
    return model_event_format(&view, form, out, err);
}

/* Cursors and retention. */

int cdc_events_put_current_cursor(struct node_session *session, struct base_slice table,
                                  struct base_buf *out, struct base_err *err)
{
    struct cdc_events *feed;
    BASE_TRY(cdc_events_open(session, table, (struct base_slice){0}, &feed, err));
    int rc = cdci_merge_skip_to_end(feed->merge, feed->latest_schema->epoch, err);
    rc = explain_failure(feed, "read", rc, err);
    if (rc == BASE_OK)
        rc = cdc_events_put_cursor(feed, out, err);
    cdc_events_close(feed);
    return rc;
}

int cdc_events_put_renewed_cursor(struct node_session *session, struct base_slice table,
                                  struct base_slice cursor, struct base_buf *out,
                                  struct base_err *err)
{
    struct cdc_events *feed;
    const struct model_event *event = NULL;
    BASE_TRY(cdc_events_open(session, table, cursor, &feed, err));
    int rc = cdc_events_next(feed, &event, err);
    if (rc == BASE_OK && !event)
        rc = cdc_events_put_cursor(feed, out, err);
    else if (rc == BASE_OK && base_buf_put_slice(out, cursor) != BASE_OK)
        rc = base_err_no_memory(err, "renew cursor");
    cdc_events_close(feed);
    return rc;
}

int cdc_events_trim(struct node_session *session, struct base_slice table, struct base_slice cursor,
                    struct base_err *err)
{
    struct cdc_events *feed;
    if (!cursor.len)
        return base_err_set(err, BASE_E_INVALID,
                            "cannot trim the changes of %.*s: the cursor is empty; pass that of "
                            "the last event that every consumer has processed",
                            BASE_SLICE_ARG(table));
    BASE_TRY(node_prepare_write(session, err));
    BASE_TRY(new_feed(session, table, &feed, err));
    int rc = check_table(feed->table, err);
    if (rc == BASE_OK)
        rc = cdci_trim_logs(&feed->port, feed->table->id, cursor, err);
    rc = explain_failure(feed, "trim", rc, err);
    cdc_events_close(feed);
    return rc;
}
