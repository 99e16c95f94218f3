/* Publishes this node's progress in building a materialized view as a row of
 * system_distributed.view_build_status. The write runs in the background, and the status is written
 * again at the next start. */
#include "base/consistency.h"
#include "base/log.h"
#include "model/schema/schema.h"
#include "node/client.h"
#include "node/cluster/cluster.h"
#include "node/core/core.h"
#include "node/query/internal.h"
#include "replication/replication.h"

struct status_write {
    struct node *node;
    struct nodei_query write;
};

static void finish_write(struct status_write *s)
{
    if (s->write.rc != BASE_OK && s->write.rc != BASE_E_NOTFOUND)
        base_logf(s->node->log, BASE_LOG_INFO,
                  "cannot record a view's status in view_build_status: %s", s->write.err.text);
    nodei_query_end(&s->write);
    nodei_system_keyspaces_get_state(s->node->cluster)->history_writes_in_flight--;
    free(s);
}

static void done(struct nodei_query *query)
{
    finish_write(BASE_CONTAINER(query, struct status_write, write));
}

void nodei_record_view_status(struct node *node, struct base_uuid view_id, bool built)
{
    static const char insert[] = "INSERT INTO system_distributed.view_build_status (keyspace_name, "
                                 "view_name, host_id, status) VALUES (?, ?, ?, ?)";
    const struct model_table *view =
        model_schema_table_by_id(repl_schema(node->cluster->repl), view_id);
    struct status_write *s = view ? calloc(1, sizeof *s) : NULL;
    if (!s)
        return;
    const struct cql_value values[] = {
        nodei_value(view->keyspace.data, view->keyspace.len),
        nodei_value(view->name.data, view->name.len),
        nodei_value(node->identity.host_id.b, sizeof node->identity.host_id.b),
        nodei_value_text(built ? "SUCCESS" : "STARTED")};
    nodei_system_keyspaces_get_state(node->cluster)->history_writes_in_flight++;
    s->node = node;
    s->write.done = done;
    if (nodei_query_start(&s->write, node, insert, values, BASE_COUNT(values), BASE_CL_ONE) ==
        CQL_DONE)
        finish_write(s);
}
