/* Turns the changes of a table's feed into events (cdc/events.h). */
#include "cdc/events.h"

#include "cdc/changes.h"
#include "model/schema/schema.h"
#include "node/client.h"

#define CURSOR_LEN_MAX ((size_t)16 << 20)

struct cdc_events {
    struct node_session *session;
    struct cdc_changes *reader;
    /* The snapshots that contain the reader's table, and the table that events are formatted by. */
    struct model_schema *opened_schema, *schema;
    const struct model_table *table;
    struct model_event_origin origin;
    struct model_events rest; /* the events of the current change after `event` */
    struct model_event event;
    uint64_t skip_count; /* the events of the current change that precede the initial cursor */
    struct base_buf cursor;
};

/* Table names. */

/* Removes the double quotes around a name, or else converts it to lower case if `folds` is set. The
 * result may point into `folded`. */
static struct base_slice normalize_name(struct base_slice name, bool folds,
                                        uint8_t folded[MODEL_NAME_LEN_MAX])
{
    if (name.len >= 2 && name.data[0] == '"' && name.data[name.len - 1] == '"')
        return base_slice(name.data + 1, name.len - 2);
    if (!folds || name.len > MODEL_NAME_LEN_MAX)
        return name;
    for (size_t i = 0; i < name.len; i++)
        folded[i] = name.data[i] >= 'A' && name.data[i] <= 'Z' ? name.data[i] | 0x20 : name.data[i];
    return base_slice(folded, name.len);
}

static const struct model_table *look_up_table(const struct model_schema *schema,
                                               struct base_slice name)
{
    struct base_slice keyspace = BASE_SLICE_LIT(NODE_DEFAULT_KEYSPACE);
    const struct model_table *table = NULL;
    const uint8_t *dot = name.len ? memchr(name.data, '.', name.len) : NULL;
    uint8_t folded[2][MODEL_NAME_LEN_MAX];
    if (dot) {
        keyspace = base_slice(name.data, (size_t)(dot - name.data));
        name = base_slice(dot + 1, name.len - keyspace.len - 1);
    }
    for (int folds = 0; folds < 2 && !table; folds++)
        table = model_schema_table(schema, normalize_name(keyspace, folds, folded[0]),
                                   normalize_name(name, folds, folded[1]));
    return table;
}

/* Sets *table, and *schema to a snapshot that contains it. The caller releases the snapshot, which
 * is NULL after a failure. */
static int find_table(struct node_session *session, struct base_slice name,
                      struct model_schema **schema, const struct model_table **table,
                      struct base_err *err)
{
    *schema = NULL;
    /* Another client may have just created the table or enabled its feed. */
    for (int is_forced = 0; is_forced < 2; is_forced++) {
        BASE_TRY(cdc_changes_find_schema(session, is_forced, schema, err));
        *table = look_up_table(*schema, name);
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

int cdc_events_open(struct node_session *session, struct base_slice table, struct base_slice cursor,
                    struct cdc_events **out, struct base_err *err)
{
    struct cdc_events *feed = calloc(1, sizeof *feed);
    *out = NULL;
    if (!feed)
        return base_err_no_memory(err, "open change feed");
    feed->session = session;
    base_buf_init(&feed->cursor, CURSOR_LEN_MAX);
    int rc = find_table(session, table, &feed->opened_schema, &feed->table, err);
    if (rc == BASE_OK) {
        feed->schema = model_schema_acquire(feed->opened_schema);
        rc = cdc_changes_open(session, feed->schema, feed->table, cursor, &feed->reader, err);
    }
    if (rc == BASE_OK)
        *out = feed;
    else
        cdc_events_close(feed);
    return rc;
}

void cdc_events_close(struct cdc_events *feed)
{
    if (!feed)
        return;
    cdc_changes_close(feed->reader);
    if (feed->schema) {
        model_schema_release(feed->schema);
        model_schema_release(feed->opened_schema);
    }
    base_buf_fini(&feed->cursor);
    free(feed);
}

/* Switches to the reader's current schema, which knows all columns of the current change. If the
 * table has been dropped, the old one stays; the reader reports the drop. */
static void update_schema(struct cdc_events *feed)
{
    struct model_schema *schema = cdc_changes_get_schema(feed->reader);
    const struct model_table *table =
        schema == feed->schema ? NULL : model_schema_table_by_id(schema, feed->table->id);
    if (table) {
        model_schema_release(feed->schema);
        feed->schema = model_schema_acquire(schema);
        feed->table = table;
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
            BASE_TRY(cdc_changes_next(feed->reader, &change, err));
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
    const int rc = cdc_changes_put_cursor(feed->reader, count, out);
    return rc == BASE_OK ? rc : base_err_set(err, rc, "format cursor: %s", base_err_describe(rc));
}

int cdc_events_format(struct cdc_events *feed, enum model_event_form form, struct base_buf *out,
                      struct base_err *err)
{
    base_buf_reset(&feed->cursor);
    if (form == MODEL_EVENT_ENVELOPE)
        BASE_TRY(cdc_events_put_cursor(feed, &feed->cursor, err));
    const struct model_event_view view = {&feed->event, &feed->origin, feed->table,
                                          base_buf_view(&feed->cursor)};
    return model_event_format(&view, form, out, err);
}

/* Cursors and retention. */

int cdc_events_put_current_cursor(struct node_session *session, struct base_slice table,
                                  struct base_buf *out, struct base_err *err)
{
    struct cdc_events *feed;
    int rc = cdc_events_open(session, table, (struct base_slice){0}, &feed, err);
    if (rc == BASE_OK)
        rc = cdc_changes_skip_to_end(feed->reader, err);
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
    int rc = cdc_events_open(session, table, cursor, &feed, err);
    if (rc == BASE_OK)
        rc = cdc_events_next(feed, &event, err);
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
    struct model_schema *schema;
    const struct model_table *found;
    if (!cursor.len)
        return base_err_set(err, BASE_E_INVALID,
                            "cannot trim the changes of %.*s: the cursor is empty; pass that of "
                            "the last event that every consumer has processed",
                            BASE_SLICE_ARG(table));
    BASE_TRY(node_prepare_write(session, err));
    BASE_TRY(find_table(session, table, &schema, &found, err));
    int rc = cdc_changes_trim(session, schema, found, cursor, err);
    model_schema_release(schema);
    return rc;
}
