/* Connects the merge of change logs (merge.h) to a session's backend. */
#include "cdc/changes.h"

#include <stdio.h>

#include "cdc/merge.h"
#include "node/client.h"
#include "node/core/core.h"

struct cdc_changes {
    struct cdci_feed_port port;
    struct node_session *session;
    struct model_schema *schema; /* at least as new as every response */
    struct base_uuid table_id;
    char name[2 * MODEL_NAME_LEN_MAX + 2];
    struct cdci_merge *merge;
};

/* Replaces reader->schema if the responses to the calls may need a newer one. */
static int update_schema(struct cdc_changes *reader, const struct nodei_log_call *calls,
                         size_t count, struct base_err *err)
{
    struct node *node = reader->session->node;
    const struct nodei_backend *backend = node->backend;
    struct model_schema *schema = NULL;
    uint64_t epoch = 0;
    int rc = BASE_OK;
    for (size_t i = 0; backend->fetch_log_schema && i < count; i++)
        epoch = calls[i].epoch > epoch ? calls[i].epoch : epoch;
    if (!backend->fetch_log_schema)
        schema = node_schema(node);
    else if (epoch > reader->schema->epoch)
        rc = backend->fetch_log_schema(reader->session, epoch, &schema, err);
    if (schema) {
        model_schema_release(reader->schema);
        reader->schema = schema;
    }
    return rc;
}

static int call_backend(struct cdci_feed_port *port, struct nodei_log_call *calls, size_t count,
                        struct base_err *err)
{
    struct cdc_changes *reader = BASE_CONTAINER(port, struct cdc_changes, port);
    struct node_session *session = reader->session;
    const struct nodei_backend *backend;
    int rc = nodei_begin_request(session, err);
    if (rc != BASE_OK)
        return rc;
    if (nodei_interrupted(session))
        return base_err_set(err, BASE_E_INTERRUPTED, "interrupted");
    do {
        backend = session->node->backend;
        rc = backend->call_logs(session, calls, count, err);
    } while (rc == BASE_E_CLOSED && backend != session->node->backend);
    return rc == BASE_OK ? update_schema(reader, calls, count, err) : rc;
}

static uint64_t get_wall_ns(struct cdci_feed_port *port)
{
    const struct node *node = BASE_CONTAINER(port, struct cdc_changes, port)->session->node;
    return (uint64_t)base_clock_wall(node->clock).us * 1000;
}

/* Returns an error unless the table, which is NULL if it was dropped, has a feed. */
static int check_table(const struct cdc_changes *reader, const struct model_table *table,
                       struct base_err *err)
{
    if (!table)
        return base_err_set(err, BASE_E_NOTFOUND, "the table was dropped");
    if (table->view)
        return base_err_set(err, BASE_E_INVALID,
                            "a materialized view has no change feed; read that of its base table");
    if (!table->options.cdc)
        return base_err_set(
            err, BASE_E_INVALID,
            "the table does not capture changes; run ALTER TABLE %s WITH cdc = true", reader->name);
    return BASE_OK;
}

/* The caller releases reader->schema, even after a failure. */
static int init_reader(struct cdc_changes *reader, struct node_session *session,
                       struct model_schema *schema, const struct model_table *table,
                       struct base_err *err)
{
    *reader = (struct cdc_changes){.port = {call_backend, get_wall_ns},
                                   .session = session,
                                   .schema = model_schema_acquire(schema),
                                   .table_id = table->id};
    snprintf(reader->name, sizeof reader->name, "%.*s.%.*s", BASE_SLICE_ARG(table->keyspace),
             BASE_SLICE_ARG(table->name));
    return check_table(reader, table, err);
}

/* Adds the operation to the message of `rc`. If the table has lost its feed meanwhile, the members
 * have reported missing logs, and the error is replaced by the real cause. */
static int explain_failure(const struct cdc_changes *reader, const char *operation, int rc,
                           struct base_err *err)
{
    if (rc == BASE_E_UNAVAILABLE) {
        const int cause =
            check_table(reader, model_schema_table_by_id(reader->schema, reader->table_id), err);
        rc = cause == BASE_OK ? rc : cause;
    }
    return rc == BASE_OK
               ? rc
               : base_err_wrap(err, rc, "cannot %s the changes of %s", operation, reader->name);
}

int cdc_changes_find_schema(struct node_session *session, bool is_forced, struct model_schema **out,
                            struct base_err *err)
{
    const struct nodei_backend *backend = session->node->backend;
    if (backend && backend->fetch_log_schema)
        return backend->fetch_log_schema(session, 0, out, err);
    const int rc = node_refresh_schema(session, is_forced, err);
    *out = rc == BASE_OK ? node_schema(session->node) : NULL;
    return rc;
}

int cdc_changes_open(struct node_session *session, struct model_schema *schema,
                     const struct model_table *table, struct base_slice cursor,
                     struct cdc_changes **out, struct base_err *err)
{
    struct cdc_changes *reader = malloc(sizeof *reader);
    *out = NULL;
    if (!reader)
        return base_err_no_memory(err, "change feed");
    int rc = init_reader(reader, session, schema, table, err);
    if (rc == BASE_OK)
        rc = cdci_merge_open(&reader->port, table->id, cursor, &reader->merge, err);
    rc = explain_failure(reader, "read", rc, err);
    if (rc == BASE_OK)
        *out = reader;
    else
        cdc_changes_close(reader);
    return rc;
}

int cdc_changes_next(struct cdc_changes *reader, struct cdc_change *change, struct base_err *err)
{
    return explain_failure(reader, "read", cdci_merge_next(reader->merge, change, err), err);
}

struct model_schema *cdc_changes_get_schema(const struct cdc_changes *reader)
{
    return reader->schema;
}

int cdc_changes_skip_to_end(struct cdc_changes *reader, struct base_err *err)
{
    const uint64_t epoch = reader->schema->epoch;
    return explain_failure(reader, "read", cdci_merge_skip_to_end(reader->merge, epoch, err), err);
}

int cdc_changes_put_cursor(struct cdc_changes *reader, uint64_t events_delivered,
                           struct base_buf *out)
{
    return cdci_merge_put_cursor(reader->merge, events_delivered, out);
}

void cdc_changes_close(struct cdc_changes *reader)
{
    if (!reader)
        return;
    cdci_merge_close(reader->merge);
    model_schema_release(reader->schema);
    free(reader);
}

int cdc_changes_trim(struct node_session *session, struct model_schema *schema,
                     const struct model_table *table, struct base_slice cursor,
                     struct base_err *err)
{
    struct cdc_changes reader;
    int rc = init_reader(&reader, session, schema, table, err);
    if (rc == BASE_OK)
        rc = cdci_trim_logs(&reader.port, table->id, cursor, err);
    rc = explain_failure(&reader, "trim", rc, err);
    model_schema_release(reader.schema);
    return rc;
}
