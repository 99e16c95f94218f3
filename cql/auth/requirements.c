/* The table of what statements require; see requirements.h. The rules are those of Cassandra 5,
 * except where a comment gives a reason for more. */
#include "cql/auth/requirements.h"

#include "cql/auth/masks.h"

struct request {
    const struct model_schema *schema, *system;
    struct base_slice keyspace;
    cql_requirement_fn *check;
    void *ctx;
    struct base_err *err;
};

/* Checks the requirements of one statement. `permission` comes from the statement's rule. */
typedef int rule_fn(const struct request *r, const struct cql_prepared *p,
                    enum cql_permission permission);

static int check_statement(const struct request *r, const struct cql_prepared *p);

static int require(const struct request *r, enum cql_permission permission,
                   struct cql_resource resource)
{
    const struct cql_requirement requirement = {
        .kind = CQL_REQUIRES_PERMISSION, .permission = permission, .resource = resource};
    return r->check(r->ctx, &requirement, r->err);
}

static int require_login(const struct request *r, const struct cql_prepared *p,
                         enum cql_permission permission)
{
    static const struct cql_requirement login = {.kind = CQL_REQUIRES_LOGIN};
    (void)p, (void)permission;
    return r->check(r->ctx, &login, r->err);
}

static const struct cql_term *find_property(const struct cql_statement *statement, const char *name)
{
    for (const struct cql_property *p = statement->properties; p; p = p->next)
        if (base_slice_equal(p->name, base_slice_str(name)))
            return p->value;
    return NULL;
}

/* Checks uses of the masked columns of `owner`. UNMASK allows all of them. */
static int require_for_masks(const struct request *r, struct cqli_mask_uses uses,
                             const struct model_table *owner)
{
    const struct cql_resource resource = cql_resource_of_table(owner);
    struct request quiet = *r;
    quiet.err = NULL;
    if (!(uses.revealed || uses.tested) ||
        require(&quiet, CQL_PERMISSION_UNMASK, resource) == BASE_OK)
        return BASE_OK;
    const struct model_column *column = uses.revealed ? uses.revealed : uses.tested;
    const int rc =
        require(r, uses.revealed ? CQL_PERMISSION_UNMASK : CQL_PERMISSION_SELECT_MASKED, resource);
    return rc == BASE_OK
               ? rc
               : base_err_wrap(r->err, rc, "the statement %s masked column %.*s",
                               uses.revealed ? "could reveal" : "selects or orders rows by",
                               BASE_SLICE_ARG(column->name));
}

/* Rows. */

static int require_read(const struct request *r, const struct cql_prepared *p,
                        enum cql_permission permission)
{
    const struct model_table *owner = model_mask_get_owner(r->schema, p->table);
    BASE_TRY(require(r, permission, cql_resource_of_table(owner)));
    return owner->has_masks ? require_for_masks(r, cqli_find_mask_uses(p, owner), owner) : BASE_OK;
}

bool cqli_get_selected_trace(const struct cql_exec *exec, struct base_uuid *session_id)
{
    const struct cql_prepared *p = exec->prepared;
    if (p->kind != CQL_SELECT ||
        !base_slice_equal(p->table->keyspace, BASE_SLICE_LIT("system_traces")))
        return false;

    /* The only restriction must be session_id = value, where the value is a literal or a bind
     * marker. */
    const struct cql_relation *only = p->statement->where;
    if (!only || only->next || only->left != CQL_LEFT_COLUMN || only->op != CQL_OP_EQ ||
        !base_slice_equal(only->columns->name, BASE_SLICE_LIT("session_id")))
        return false;

    if (only->value->kind == CQL_TERM_UUID)
        return base_uuid_parse(only->value->text, session_id);

    if (only->value->kind != CQL_TERM_BIND || only->value->number >= exec->value_count)
        return false;
    const struct cql_value *value = &exec->values[only->value->number];
    if (value->state != CQL_VALUE_SET || value->bytes.len != sizeof session_id->bytes)
        return false;
    memcpy(session_id->bytes, value->bytes.data, sizeof session_id->bytes);
    return true;
}

/* Checks a write to the partition `pkey`, or to some partition if that is empty.
 *
 * A table with views is read and its views are written. A limited permission needs no more, because
 * the key of a view includes the table's, and SELECT would reveal the partitions of others. */
static int check_write_requirements(const struct request *r, const struct model_table *table,
                                    struct base_slice pkey, bool is_ahead)
{
    struct cql_requirement requirement = {.kind = CQL_REQUIRES_PERMISSION,
                                          .permission = CQL_PERMISSION_MODIFY,
                                          .resource = cql_resource_of_table(table),
                                          .written = table,
                                          .pkey = pkey,
                                          .is_ahead = is_ahead};
    BASE_TRY(r->check(r->ctx, &requirement, r->err));
    requirement.permission = CQL_PERMISSION_SELECT;
    if (table->view_count)
        BASE_TRY(r->check(r->ctx, &requirement, r->err));

    requirement.permission = CQL_PERMISSION_MODIFY;
    for (size_t i = 0; i < table->view_count; i++) {
        requirement.resource = cql_resource_of_table(table->views[i]);
        BASE_TRY(r->check(r->ctx, &requirement, r->err));
    }
    return BASE_OK;
}

/* A condition reveals the row, and so does a sum with a stored value, because it fails for some
 * values and not for others. */
static int require_write(const struct request *r, const struct cql_prepared *p,
                         enum cql_permission permission)
{
    const struct cql_modify *m = &p->statement->modify;
    const struct model_table *table = p->table;
    (void)permission;
    BASE_TRY(check_write_requirements(r, table, (struct base_slice){0}, false));
    if (m->if_exists || m->if_not_exists || m->conditions || p->computes_from_row)
        BASE_TRY(require(r, CQL_PERMISSION_SELECT, cql_resource_of_table(table)));
    return table->has_masks ? require_for_masks(r, cqli_find_mask_uses(p, table), table) : BASE_OK;
}

/* Direct accesses. */

/* Checks an access by the rules for the statement of the same name. */
static int check_access(const struct request *r, const struct cql_access *a)
{
    if (a->permission == CQL_PERMISSION_MODIFY)
        return check_write_requirements(r, a->table, a->pkey, a->is_ahead);
    if (a->permission == CQL_PERMISSION_DROP && a->table->view)
        return require(r, CQL_PERMISSION_ALTER, cql_resource_for_reading(r->schema, a->table));

    const struct model_table *owner = a->table;
    if (a->permission == CQL_PERMISSION_SELECT)
        owner = model_mask_get_owner(r->schema, a->table);
    else
        BASE_TRY(cqli_check_system_schema(a->permission == CQL_PERMISSION_DROP ? CQL_DROP_TABLE
                                                                               : CQL_ALTER_TABLE,
                                          owner->keyspace, owner->name, r->err));

    BASE_TRY(require(r, a->permission, cql_resource_of_table(owner)));
    return require_for_masks(r, cqli_find_access_mask_uses(a, owner), owner);
}

int cqli_authorize(const struct cql_exec *exec, const struct cql_access *access,
                   struct base_err *err)
{
    struct cql_ports *ports = (exec->enclosing ? exec->enclosing : exec)->ports;
    const struct cql_action action = {.access = access};
    return ports->ops->authorize ? ports->ops->authorize(ports, &action, err) : BASE_OK;
}

int cqli_authorize_partition(struct cql_exec *exec, const struct model_table *table,
                             struct base_slice pkey, bool is_ahead)
{
    const struct cql_access write = {CQL_PERMISSION_MODIFY, table, pkey, .is_ahead = is_ahead};
    BASE_ASSERT(pkey.len);
    return cqli_authorize(exec, &write, &exec->err);
}

static int require_parts(const struct request *r, const struct cql_prepared *p,
                         enum cql_permission permission)
{
    BASE_TRY(require_login(r, p, permission));
    for (const struct cql_access *access = p->accesses; access; access = access->next)
        BASE_TRY(check_access(r, access));
    for (const struct cql_prepared *part = p->parts; part; part = part->next_part)
        BASE_TRY(check_statement(r, part));
    return BASE_OK;
}

/* The schema. A statement without a keyspace requires only a login, because its analysis fails. */

int cqli_check_system_schema(enum cql_statement_kind kind, struct base_slice keyspace,
                             struct base_slice name, struct base_err *err)
{
    if (!cql_keyspace_is_system(keyspace))
        return BASE_OK;
    if (!cql_keyspace_is_replicated_system(keyspace) || kind == CQL_CREATE_KEYSPACE ||
        kind == CQL_COMMENT || kind == CQL_SECURITY_LABEL)
        return base_err_set(err, BASE_E_UNAUTHORIZED, "%.*s keyspace is not user-modifiable.",
                            BASE_SLICE_ARG(keyspace));

    switch (kind) {
    case CQL_ALTER_KEYSPACE:
    case CQL_TRUNCATE:
        return BASE_OK;
    case CQL_DROP_KEYSPACE:
        return base_err_set(err, BASE_E_UNAUTHORIZED, "Cannot DROP <keyspace %.*s>",
                            BASE_SLICE_ARG(keyspace));
    case CQL_DROP_TABLE:
    case CQL_ALTER_TABLE:
        return base_err_set(err, BASE_E_UNAUTHORIZED, "Cannot %s <table %.*s.%.*s>",
                            kind == CQL_DROP_TABLE ? "DROP" : "ALTER", BASE_SLICE_ARG(keyspace),
                            BASE_SLICE_ARG(name));
    default:
        return base_err_set(err, BASE_E_UNAUTHORIZED, "Cannot CREATE <all tables in %.*s>",
                            BASE_SLICE_ARG(keyspace));
    }
}

static struct base_slice get_keyspace(const struct request *r, const struct cql_name *name)
{
    return name->keyspace.data ? name->keyspace : r->keyspace;
}

static int require_by_name(const struct request *r, const struct cql_prepared *p,
                           enum cql_permission permission, struct cql_resource resource)
{
    if (!resource.keyspace.len)
        return require_login(r, p, permission);
    (void)cql_resource_identify(&resource, r->schema, r->system);
    BASE_TRY(cqli_check_system_schema(p->statement->kind, resource.keyspace,
                                      p->statement->target.name, r->err));
    BASE_TRY(require(r, permission, resource));
    const struct model_table *table =
        p->kind == CQL_ALTER_TABLE || p->kind == CQL_CREATE_VIEW
            ? model_schema_table(r->schema, resource.keyspace, resource.name)
            : NULL;
    /* Adding a dropped column again brings back the cells that are newer than the drop. */
    for (const struct cql_column_def *def = p->statement->columns; table && def; def = def->next)
        if (!model_table_column(table, def->name) && model_mask_was_dropped(table, &def->name))
            BASE_TRY(require(r, CQL_PERMISSION_UNMASK, resource));
    return table && table->has_masks ? require_for_masks(r, cqli_find_mask_uses(p, table), table)
                                     : BASE_OK;
}

static int require_on_all_keyspaces(const struct request *r, const struct cql_prepared *p,
                                    enum cql_permission permission)
{
    (void)p;
    return require(r, permission, (struct cql_resource){.kind = CQL_RESOURCE_ALL_KEYSPACES});
}

static int require_on_keyspace(const struct request *r, const struct cql_prepared *p,
                               enum cql_permission permission)
{
    return require_by_name(r, p, permission,
                           (struct cql_resource){.kind = CQL_RESOURCE_KEYSPACE,
                                                 .keyspace = p->statement->target.name});
}

static int require_on_all_tables(const struct request *r, const struct cql_prepared *p,
                                 enum cql_permission permission)
{
    return require_by_name(
        r, p, permission,
        (struct cql_resource){.kind = CQL_RESOURCE_ALL_TABLES,
                              .keyspace = get_keyspace(r, &p->statement->target)});
}

static int require_on_table(const struct request *r, const struct cql_prepared *p,
                            enum cql_permission permission)
{
    const struct cql_name *target = &p->statement->target;
    return require_by_name(r, p, permission,
                           (struct cql_resource){.kind = CQL_RESOURCE_TABLE,
                                                 .keyspace = get_keyspace(r, target),
                                                 .name = target->name});
}

/* A comment or a label requires the same permission as an ALTER of its object. */
static int require_on_annotated(const struct request *r, const struct cql_prepared *p,
                                enum cql_permission permission)
{
    const enum cql_object_kind object = p->statement->annotation.object;
    if (object == CQL_OBJECT_KEYSPACE)
        return require_on_keyspace(r, p, permission);
    if (object == CQL_OBJECT_TYPE || object == CQL_OBJECT_FIELD)
        return require_on_all_tables(r, p, permission);
    return require_on_table(r, p, permission);
}

static int require_on_view_source(const struct request *r, const struct cql_prepared *p,
                                  enum cql_permission permission)
{
    return require_by_name(r, p, permission,
                           (struct cql_resource){.kind = CQL_RESOURCE_TABLE,
                                                 .keyspace = get_keyspace(r, &p->statement->target),
                                                 .name = p->statement->from.name});
}

/* A table with the ID of a dropped table can receive that table's hints and commit log records. */
static int require_create_table(const struct request *r, const struct cql_prepared *p,
                                enum cql_permission permission)
{
    static const struct cql_requirement with_id = {
        .kind = CQL_REQUIRES_PERMISSION,
        .permission = CQL_PERMISSION_SELECT,
        .resource.kind = CQL_RESOURCE_ALL_KEYSPACES,
        .denial = "WITH ID requires the SELECT permission on <all keyspaces>, because the ID may "
                  "be that of a dropped table; omit the ID"};
    BASE_TRY(p->kind == CQL_CREATE_TABLE ? require_on_all_tables(r, p, permission)
                                         : require_on_view_source(r, p, permission));
    const struct cql_name *source = &p->statement->from;
    if (p->kind == CQL_CREATE_TABLE && source->name.data)
        BASE_TRY(require_by_name(r, p, CQL_PERMISSION_SELECT,
                                 (struct cql_resource){.kind = CQL_RESOURCE_TABLE,
                                                       .keyspace = get_keyspace(r, source),
                                                       .name = source->name}));
    return find_property(p->statement, "id") ? r->check(r->ctx, &with_id, r->err) : BASE_OK;
}

/* The size of a view is public, so a view that compares a column with a value answers a query. */
static int require_create_view(const struct request *r, const struct cql_prepared *p,
                               enum cql_permission permission)
{
    const struct cql_relation *filter = p->statement->where;
    while (filter && filter->op == CQL_OP_IS_NOT_NULL)
        filter = filter->next;
    BASE_TRY(require_create_table(r, p, permission));
    return filter ? require_on_view_source(r, p, CQL_PERMISSION_SELECT) : BASE_OK;
}

/* For an index or a view, which has no permissions of its own. If it does not exist, the statement
 * changes nothing. */
static int require_on_base_table(const struct request *r, const struct cql_prepared *p,
                                 enum cql_permission permission)
{
    const struct cql_name *target = &p->statement->target;
    const struct model_keyspace *keyspace =
        model_schema_keyspace(r->schema, get_keyspace(r, target));
    const struct model_table *table = NULL;
    if (keyspace && p->kind != CQL_DROP_INDEX)
        table = model_schema_table(r->schema, keyspace->name, target->name);
    else if (keyspace && !model_keyspace_find_index(keyspace, target->name, &table))
        table = NULL;
    return table ? require(r, permission, cql_resource_for_reading(r->schema, table))
                 : require_login(r, p, permission);
}

/* Roles and permissions. The executor adds the rules that depend on the stored roles. */

static int require_on_role(const struct request *r, const struct cql_prepared *p,
                           enum cql_permission permission)
{
    const struct cql_term *superuser = find_property(p->statement, "superuser");
    struct cql_requirement requirement = {
        .kind = CQL_REQUIRES_PERMISSION,
        .permission = permission,
        .resource = {.kind = CQL_RESOURCE_ROLE, .name = p->statement->target.name},
        .exempts_own_role = p->kind == CQL_ALTER_ROLE,
        .is_about_roles = true};
    if (superuser && p->kind == CQL_ALTER_ROLE) {
        requirement.kind = CQL_REQUIRES_SUPERUSER;
        requirement.denial = "Only superusers are allowed to alter superuser status";
    }
    return r->check(r->ctx, &requirement, r->err);
}

int cql_check_role_option(const struct cql_property *option, struct base_err *err)
{
    if (base_slice_equal(option->name, BASE_SLICE_LIT("options")))
        return base_err_set(err, BASE_E_INVALID, "CassandraRoleManager doesn't support OPTIONS");
    const bool is_to = base_slice_equal(option->name, BASE_SLICE_LIT("access"));
    const bool is_from = base_slice_equal(option->name, BASE_SLICE_LIT("access from"));
    if (!(is_to || is_from) || option->value->kind == CQL_TERM_WORD) /* ALL is always the case */
        return BASE_OK;
    return base_err_set(err, BASE_E_INVALID,
                        "ACCESS %s is not supported: every role can access all data centres from "
                        "any address",
                        is_to ? "TO DATACENTERS" : "FROM CIDRS");
}

bool cql_statement_makes_superuser(const struct cql_statement *statement)
{
    if (statement->kind != CQL_CREATE_ROLE && statement->kind != CQL_ALTER_ROLE)
        return false;
    const struct cql_term *superuser = find_property(statement, "superuser");
    return superuser && base_slice_equal_nocase(superuser->text, BASE_SLICE_LIT("true"));
}

static int require_create_role(const struct request *r, const struct cql_prepared *p,
                               enum cql_permission permission)
{
    static const struct cql_requirement as_superuser = {
        .kind = CQL_REQUIRES_SUPERUSER,
        .denial = "Only superusers can create a role with superuser status"};
    const struct cql_requirement create = {.kind = CQL_REQUIRES_PERMISSION,
                                           .permission = permission,
                                           .resource.kind = CQL_RESOURCE_ALL_ROLES,
                                           .is_about_roles = true};
    BASE_TRY(r->check(r->ctx, &create, r->err));
    return cql_statement_makes_superuser(p->statement) ? r->check(r->ctx, &as_superuser, r->err)
                                                       : BASE_OK;
}

int cql_get_statement_resource(const struct cql_statement *statement, struct base_slice keyspace,
                               struct cql_resource *out, struct base_err *err)
{
    *out = (struct cql_resource){.kind = (enum cql_resource_kind)statement->role.resource_kind,
                                 .keyspace = statement->target.keyspace,
                                 .name = statement->target.name};
    if (out->kind != CQL_RESOURCE_TABLE || out->keyspace.data)
        return BASE_OK;
    out->keyspace = keyspace;
    return keyspace.len ? BASE_OK
                        : base_err_set(err, BASE_E_INVALID,
                                       "No keyspace has been specified. USE a keyspace, or "
                                       "explicitly specify keyspace.tablename");
}

/* A role can pass on, or take away, only the permissions that it has itself. BACKUP is
 * exempt, so that REVOKE ALL needs no more than in Cassandra, but only a superuser grants it. */
static int require_grant(const struct request *r, const struct cql_prepared *p,
                         enum cql_permission permission)
{
    static const struct cql_requirement as_superuser = {
        .kind = CQL_REQUIRES_SUPERUSER,
        .denial = "Only superusers can grant BACKUP, because a backup has all password hashes"};
    if (p->kind == CQL_GRANT && p->statement->role.permissions & CQL_PERMISSION_BACKUP)
        return r->check(r->ctx, &as_superuser, r->err);

    struct cql_resource resource;
    BASE_TRY(cql_get_statement_resource(p->statement, r->keyspace, &resource, r->err));
    (void)cql_resource_identify(&resource, r->schema, r->system);
    BASE_TRY(require(r, permission, resource));
    for (unsigned bit = 1; bit <= CQL_PERMISSIONS_ALL; bit <<= 1)
        if (p->statement->role.permissions & bit && bit != CQL_PERMISSION_BACKUP)
            BASE_TRY(require(r, (enum cql_permission)bit, resource));
    return BASE_OK;
}

/* The table. */

static const struct {
    rule_fn *rule;
    enum cql_permission permission;
} rules[CQL_STATEMENT_KIND_COUNT] = {
    [CQL_SELECT] = {require_read, CQL_PERMISSION_SELECT},
    [CQL_INSERT] = {.rule = require_write},
    [CQL_UPDATE] = {.rule = require_write},
    [CQL_DELETE] = {.rule = require_write},
    [CQL_BATCH] = {.rule = require_parts},
    [CQL_TRANSACTION] = {.rule = require_parts},
    [CQL_TRUNCATE] = {require_on_table, CQL_PERMISSION_MODIFY},
    [CQL_CREATE_KEYSPACE] = {require_on_all_keyspaces, CQL_PERMISSION_CREATE},
    [CQL_ALTER_KEYSPACE] = {require_on_keyspace, CQL_PERMISSION_ALTER},
    [CQL_DROP_KEYSPACE] = {require_on_keyspace, CQL_PERMISSION_DROP},
    [CQL_CREATE_TABLE] = {require_create_table, CQL_PERMISSION_CREATE},
    [CQL_ALTER_TABLE] = {require_on_table, CQL_PERMISSION_ALTER},
    [CQL_DROP_TABLE] = {require_on_table, CQL_PERMISSION_DROP},
    [CQL_CREATE_TYPE] = {require_on_all_tables, CQL_PERMISSION_CREATE},
    [CQL_ALTER_TYPE] = {require_on_all_tables, CQL_PERMISSION_ALTER},
    [CQL_DROP_TYPE] = {require_on_all_tables, CQL_PERMISSION_DROP},
    [CQL_CREATE_INDEX] = {require_on_table, CQL_PERMISSION_ALTER},
    [CQL_DROP_INDEX] = {require_on_base_table, CQL_PERMISSION_ALTER},
    [CQL_CREATE_VIEW] = {require_create_view, CQL_PERMISSION_ALTER},
    [CQL_ALTER_VIEW] = {require_on_base_table, CQL_PERMISSION_ALTER},
    [CQL_DROP_VIEW] = {require_on_base_table, CQL_PERMISSION_ALTER},
    [CQL_COMMENT] = {require_on_annotated, CQL_PERMISSION_ALTER},
    [CQL_SECURITY_LABEL] = {require_on_annotated, CQL_PERMISSION_ALTER},
    [CQL_CREATE_ROLE] = {require_create_role, CQL_PERMISSION_CREATE},
    [CQL_ALTER_ROLE] = {require_on_role, CQL_PERMISSION_ALTER},
    [CQL_DROP_ROLE] = {require_on_role, CQL_PERMISSION_DROP},
    [CQL_GRANT_ROLE] = {require_on_role, CQL_PERMISSION_AUTHORIZE},
    [CQL_REVOKE_ROLE] = {require_on_role, CQL_PERMISSION_AUTHORIZE},
    [CQL_GRANT] = {require_grant, CQL_PERMISSION_AUTHORIZE},
    [CQL_REVOKE] = {require_grant, CQL_PERMISSION_AUTHORIZE},
    /* These list only what the client may see. */
    [CQL_LIST_ROLES] = {.rule = require_login},
    [CQL_LIST_PERMISSIONS] = {.rule = require_login},
    /* The schema is public, because drivers read it. */
    [CQL_USE] = {.rule = require_login},
    [CQL_DESCRIBE] = {.rule = require_login},
    /* Only the DROP of an object that cannot exist gets as far as execution. */
    [CQL_UNSUPPORTED] = {.rule = require_login},
};

static int check_statement(const struct request *r, const struct cql_prepared *p)
{
    if ((size_t)p->kind >= BASE_COUNT(rules) || !rules[p->kind].rule)
        return base_err_set(r->err, BASE_E_UNAUTHORIZED,
                            "cannot authorize the statement: its kind (%d) declares no permission",
                            (int)p->kind);
    return rules[p->kind].rule(r, p, rules[p->kind].permission);
}

int cql_check_requirements(const struct cql_action *action, cql_requirement_fn *check, void *ctx,
                           struct base_err *err)
{
    const struct cql_prepared *p = action->prepared;
    const struct request r = {
        p ? p->schema : NULL, p ? p->system : NULL, action->keyspace, check, ctx, err};
    return p ? check_statement(&r, p) : check_access(&r, action->access);
}
