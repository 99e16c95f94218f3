/* Exemption from guardrails, and the guardrails on schema changes. */
#include "node/query/guardrails.h"

#include <stdio.h>

#include "cql/auth/permission.h"
#include "cql/cql.h"
#include "node/core/core.h"
#include "node/query/statements.h"

/* Without authentication, Cassandra regards every client as a superuser, so that its guardrails
 * have no effect. Here they then apply to every client. */
static bool is_exempt(const struct node_client *client)
{
    const struct node *node = client->node;
    if (client->internal)
        return true;
    if (!node_auth_is_required(node))
        return false;
    return !client->principal || node->cluster->authorizer->is_superuser(client);
}

bool nodei_report_violation(struct cql_ports *ports, const struct model_violation *violation)
{
    const struct node_client *client = BASE_CONTAINER(ports, struct node_client, ports);
    if (is_exempt(client))
        return false;
    nodei_guardrails_record(client->node, violation);
    return true;
}

/* Schema changes. */

struct change_check {
    struct node_client *client;
    const struct model_schema *schema;
    struct cql_admin *admin;
    struct base_err *err;
};

static int guard(const struct change_check *c, enum model_guardrail id, size_t value,
                 struct base_slice subject)
{
    struct cql_admin *admin = c->admin;
    struct model_violation violation;
    if (!model_guardrail_find_violation(c->client->ports.limits->guardrails, id, value, subject,
                                        &violation) ||
        !nodei_report_violation(&c->client->ports, &violation))
        return BASE_OK;
    if (violation.level == MODEL_GUARD_FAILS)
        return base_err_set(c->err, BASE_E_INVALID, "%s", violation.text);
    const char *text = base_arena_strdup(admin->arena, base_slice_str(violation.text));
    if (text && admin->warning_count < CQL_DDL_WARNINGS_MAX)
        admin->warnings[admin->warning_count++] = text;
    return BASE_OK;
}

/* Like guard(), for an index or a view called `name` that is added to `table`. */
static int guard_on_table(const struct change_check *c, enum model_guardrail id, size_t value,
                          struct base_slice name, const struct model_table *table)
{
    char subject[320];
    snprintf(subject, sizeof subject, "%.*s on table %.*s", BASE_SLICE_ARG(name),
             BASE_SLICE_ARG(table->name));
    return guard(c, id, value, base_slice_str(subject));
}

/* Returns the number of keyspaces, or of their tables and views, without the system keyspaces. */
static size_t count_user_objects(const struct model_schema *schema, bool counts_tables)
{
    size_t count = 0;
    for (size_t i = 0; i < schema->keyspace_count; i++)
        if (!cql_keyspace_is_system(schema->keyspaces[i].name))
            count += counts_tables ? schema->keyspaces[i].table_count : 1;
    return count;
}

static int guard_new_table(const struct change_check *c, const struct model_table *table)
{
    if (table->view) {
        const struct model_table *base = model_schema_table_by_id(c->schema, table->view->table_id);
        return guard_on_table(c, MODEL_GUARD_VIEWS_PER_TABLE, base->view_count + 1, table->name,
                              base);
    }
    BASE_TRY(guard(c, MODEL_GUARD_COLUMNS_PER_TABLE, table->column_count, table->name));
    if (table->index_count)
        BASE_TRY(guard_on_table(c, MODEL_GUARD_INDEXES_PER_TABLE, table->index_count,
                                table->indexes[table->index_count - 1].name, table));
    return guard(c, MODEL_GUARD_TABLES, count_user_objects(c->schema, true) + 1, table->name);
}

/* Only growth is checked, so a table that is above a threshold can still be altered otherwise. */
static int guard_altered_table(const struct change_check *c, const struct model_table *table)
{
    const struct model_table *before = model_schema_table_by_id(c->schema, table->id);
    if (table->column_count > before->column_count)
        return guard(c, MODEL_GUARD_COLUMNS_PER_TABLE, table->column_count, table->name);
    for (size_t i = 0; i < table->index_count; i++)
        if (table->indexes[i].id >= before->next_index_id)
            return guard_on_table(c, MODEL_GUARD_INDEXES_PER_TABLE, table->index_count,
                                  table->indexes[i].name, table);
    return BASE_OK;
}

int nodei_guard_change(struct node_client *client, const struct model_schema *schema,
                       const struct cql_ddl *ddl, struct cql_admin *admin, struct base_err *err)
{
    const struct change_check c = {client, schema, admin, err};
    const struct model_change *change = &ddl->change;
    if (!ddl->nothing && !client->is_copying)
        BASE_TRY(nodei_check_masks(client->node, schema, change->table_new, err));
    if (!client->ports.limits->guardrails || ddl->nothing)
        return BASE_OK;
    switch (change->kind) {
    case MODEL_CHANGE_KEYSPACE_CREATE:
        return guard(&c, MODEL_GUARD_KEYSPACES, count_user_objects(schema, false) + 1,
                     change->keyspace);
    case MODEL_CHANGE_TABLE_CREATE:
        return guard_new_table(&c, change->table_new);
    case MODEL_CHANGE_TABLE_ALTER:
        return guard_altered_table(&c, change->table_new);
    default:
        return BASE_OK;
    }
}
