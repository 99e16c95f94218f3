/* GRANT and REVOKE of permissions and of roles, and the grant that the creator of an object gets.
 *
 * A statement runs in rounds. Each round reads the roles and the grant concerned, authorizes the
 * statement against them, and makes one change. That is either a prerequisite that is still
 * missing (the columns for IDs, or the ID of a role or keyspace), or the write that ends the
 * statement.
 *
 * Invariants:
 *  1. Every write is a lightweight transaction on the IDs that the round has read. A statement that
 *     succeeds has therefore taken effect whatever the clocks (docs/design/access.md), and only on
 *     the objects for which it was authorized. A write that is not applied starts another round.
 *  2. A write adds or removes only the elements that the statement names, so it cannot undo a
 *     concurrent statement. */
#include <stdarg.h>
#include <stdio.h>

#include "base/consistency.h"
#include "base/log.h"
#include "cql/auth/requirements.h"
#include "features/auth/auth_private.h"
#include "node/client.h"
#include "node/query/statements.h"
#include "replication/replication.h"
#include "ring/members.h"

/* Five rounds may go to prerequisites, and the others to conflicts with concurrent statements. */
enum { ROUNDS_MAX = 20 };

struct grant_op {
    struct node_client *client;
    struct node *node;
    struct cql_admin *admin;
    enum cql_statement_kind kind;
    bool is_automatic; /* a grant to the creator; admin->statement is the CREATE */
    bool pending;      /* CQL_PENDING was returned */
    struct base_slice grantee;
    /* What is granted: `permissions` on the resource, or the role that it names. */
    struct cql_resource resource;
    unsigned permissions;
    char resource_name[CQL_RESOURCE_TEXT_SIZE]; /* the stored form */
    struct base_uuid created_id;                /* of the new object; zero if a new role got none */
    struct base_err err;
    struct cql_outcome outcome;
    struct auth_role_wait own_role_wait;
    /* The current round. */
    unsigned rounds;
    struct model_schema *schema;
    struct authi_directory_read read;
    struct node_async query;
    bool is_last_write;
    unsigned unchanged;     /* permissions that were already granted, or are revoked but not held */
    struct base_err bypass; /* the warning of a limited GRANT that has no effect on some role */
    struct node_change change;
    struct model_change change_spec;
    struct model_keyspace keyspace;
    bool is_starting_change, has_change_ended;
};

static bool is_about_membership(const struct grant_op *op)
{
    return op->kind == CQL_GRANT_ROLE || op->kind == CQL_REVOKE_ROLE;
}

/* Ending. */

BASE_PRINTF(2, 3) static void warn(struct cql_admin *admin, const char *fmt, ...)
{
    char text[768];
    va_list args;
    va_start(args, fmt);
    vsnprintf(text, sizeof text, fmt, args);
    va_end(args);
    const char *copy = base_arena_strdup(admin->arena, base_slice_str(text));
    if (admin->warning_count == CQL_DDL_WARNINGS_MAX)
        admin->warning_count--;
    if (copy)
        admin->warnings[admin->warning_count++] = copy;
}

void authi_warn_of_isolated_dc(struct node *node, struct cql_admin *admin)
{
    const struct repl *repl = node->cluster->repl;
    const struct ring_state *ring = repl ? repl_ring(repl) : NULL;
    for (size_t i = 0; ring && i < ring->member_count; i++) {
        const struct base_slice dc = ring->members[i].dc;
        bool is_reachable = repl_is_alive(repl, ring->members[i].host_id);
        for (size_t k = 0; k < ring->member_count && !is_reachable; k++)
            is_reachable = base_slice_equal(ring->members[k].dc, dc) &&
                           repl_is_alive(repl, ring->members[k].host_id);
        if (is_reachable)
            continue;

        warn(admin,
             "Data centre %.*s is unreachable. If its nodes are running, they allow the previous "
             "logins and permissions until they reconnect",
             BASE_SLICE_ARG(dc));
        return;
    }
}

static void warn_of_unchanged(const struct grant_op *op)
{
    char names[128] = "", text[CQL_RESOURCE_TEXT_SIZE];
    size_t len = 0;
    for (unsigned bit = 1; bit <= op->unchanged; bit <<= 1)
        if (op->unchanged & bit)
            len += (size_t)snprintf(names + len, sizeof names - len, "%s%s", len ? ", " : "",
                                    cql_permission_get_name((enum cql_permission)bit));
    warn(op->admin, "Role '%.*s' was %s granted %s on %s", BASE_SLICE_ARG(op->grantee),
         op->kind == CQL_GRANT ? "already" : "not", names,
         cql_resource_format(&op->resource, text));
}

/* The CREATE has taken effect, so the failure of its grant is only a warning. */
static void warn_creator(struct node *node, struct cql_admin *admin,
                         const struct cql_resource *resource, const char *cause)
{
    char text[CQL_RESOURCE_TEXT_SIZE];
    warn(admin,
         "%s was created, but its creator may have no permissions on it; ask a superuser to grant "
         "them: %s",
         cql_resource_format(resource, text), cause);
    base_log_of(BASE_LOG_OF_node, node->log, BASE_LOG_WARN, "cannot grant %s to its creator: %s",
                text, cause);
}

/* Ends the statement with `rc`, frees `op`, and calls `ready` if the statement was pending. */
static enum cql_progress finish_op(struct grant_op *op, int rc)
{
    struct cql_admin *admin = op->admin;
    const bool pending = op->pending;
    if (!op->is_automatic) {
        admin->rc = rc;
        admin->err = op->err;
        admin->outcome = op->outcome;
        if (rc == BASE_OK && op->unchanged)
            warn_of_unchanged(op);
        if (rc == BASE_OK && op->bypass.text[0])
            warn(admin, "%s", op->bypass.text);
        if (rc == BASE_OK && (op->kind == CQL_REVOKE || op->kind == CQL_REVOKE_ROLE))
            authi_warn_of_isolated_dc(op->node, admin);
    } else if (rc != BASE_OK) {
        warn_creator(op->node, admin, &op->resource, op->err.text);
    }

    model_schema_release(op->schema);
    authi_directory_fini(&op->read.directory);
    authi_get_state(op->node->cluster)->users--;
    free(op);

    if (pending)
        admin->ready(admin);
    return CQL_DONE;
}

BASE_PRINTF(3, 4) static enum cql_progress fail(struct grant_op *op, int rc, const char *fmt, ...)
{
    char text[400];
    va_list args;
    va_start(args, fmt);
    vsnprintf(text, sizeof text, fmt, args);
    va_end(args);
    return finish_op(op, base_err_set(&op->err, rc, "%s", text));
}

static enum cql_progress mark_pending(struct grant_op *op)
{
    op->pending = true;
    return CQL_PENDING;
}

/* Writing. */

static enum cql_progress start_round(struct grant_op *op);

static enum cql_progress handle_write_result(struct grant_op *op)
{
    const int rc = op->query.rc;
    const bool has_ended = op->is_last_write && node_async_was_applied(&op->query);
    node_async_end(&op->query);
    if (op->is_last_write) /* A write that failed may have taken effect too. */
        authi_role_invalidate(op->node, op->grantee);
    if (rc == BASE_E_NOTFOUND)
        return fail(op, BASE_E_OVERLOADED,
                    "the tables of system_auth are still being created; try again");
    if (rc != BASE_OK && rc != BASE_E_STALE) {
        op->outcome = op->query.outcome;
        return fail(op, rc, "%s", op->query.err.text);
    }
    return has_ended ? finish_op(op, BASE_OK) : start_round(op);
}

static void on_write_done(struct node_async *query)
{
    (void)handle_write_result(BASE_CONTAINER(query, struct grant_op, query));
}

static enum cql_progress await_write(struct grant_op *op, enum cql_progress progress)
{
    return progress == CQL_PENDING ? mark_pending(op) : handle_write_result(op);
}

static enum cql_progress start_write(struct grant_op *op, const char *text,
                                     const struct cql_value *values, size_t count)
{
    return await_write(op,
                       node_async_start(&op->query, op->node, text, values, count, BASE_CL_QUORUM));
}

static struct cql_value slice_value(struct base_slice bytes)
{
    return node_value(bytes.data, bytes.len);
}

static struct base_slice id_bytes(const struct base_uuid *id)
{
    return base_slice(id->bytes, sizeof id->bytes);
}

/* Prerequisites. */

static enum cql_progress identify_role(struct grant_op *op, const struct authi_stored_role *role)
{
    const struct base_uuid id = node_uuid_v4(node_get_random(op->node));
    const struct cql_value values[] = {slice_value(id_bytes(&id)), slice_value(role->name)};
    const char *text =
        role->login_since_us == AUTHI_LOGIN_SINCE_NO_ROW
            ? "INSERT INTO system_auth.roles (id, role, can_login, is_superuser, salted_hash) "
              "VALUES (?, ?, true, true, '" AUTHI_DEFAULT_HASH "') IF NOT EXISTS"
            : "UPDATE system_auth.roles SET id = ? WHERE role = ? IF id = null AND can_login != "
              "null";
    return start_write(op, text, values, BASE_COUNT(values));
}

static enum cql_progress handle_change_result(struct grant_op *op)
{
    const struct repl_outcome *outcome = &op->change.repl.outcome;
    if (outcome->rc == BASE_OK || outcome->rc == BASE_E_STALE)
        return start_round(op);
    return fail(op, outcome->rc, "cannot give keyspace %.*s an ID for its grants: %s",
                BASE_SLICE_ARG(op->resource.keyspace), outcome->err.text);
}

static void on_change_done(struct node_change *change)
{
    struct grant_op *op = BASE_CONTAINER(change, struct grant_op, change);
    op->has_change_ended = true;
    if (!op->is_starting_change)
        (void)handle_change_result(op);
}

static enum cql_progress identify_keyspace(struct grant_op *op)
{
    op->change_spec = authi_make_keyspace_id_change(
        op->node, op->schema, model_schema_keyspace(op->schema, op->resource.keyspace),
        &op->keyspace);
    op->change.done = on_change_done;
    op->has_change_ended = false;
    op->is_starting_change = true;
    node_change_start(op->node, &op->change, &op->change_spec);
    op->is_starting_change = false;
    return op->has_change_ended ? handle_change_result(op) : mark_pending(op);
}

/* Memberships. */

static enum cql_progress write_membership(struct grant_op *op,
                                          const struct authi_stored_role *grantee,
                                          const struct authi_stored_role *role)
{
    struct base_buf name, id;
    base_buf_init_in_arena(&name, op->admin->arena, 1024);
    base_buf_init_in_arena(&id, op->admin->arena, 1024);
    if (authi_set_add(&name, role->name) != BASE_OK ||
        authi_set_add(&id, id_bytes(&role->id)) != BASE_OK)
        return finish_op(op, base_err_no_memory(&op->err, NULL));

    const struct cql_value values[] = {slice_value(base_buf_view(&name)),
                                       slice_value(base_buf_view(&id)), slice_value(grantee->name),
                                       slice_value(id_bytes(&grantee->id))};
    const char *text =
        op->kind == CQL_GRANT_ROLE
            ? "UPDATE system_auth.roles SET member_of = member_of + ?, member_of_ids "
              "= member_of_ids + ? WHERE role = ? IF id = ?"
            : "UPDATE system_auth.roles SET member_of = member_of - ?, member_of_ids "
              "= member_of_ids - ? WHERE role = ? IF id = ?";
    op->is_last_write = true;
    return start_write(op, text, values, BASE_COUNT(values));
}

static enum cql_progress revoke_role(struct grant_op *op, const struct authi_stored_role *grantee,
                                     const struct authi_stored_role *role)
{
    if (!authi_directory_find_granted(&op->read.directory, grantee, role->name))
        return fail(op, BASE_E_INVALID, "%.*s is not a member of %.*s",
                    BASE_SLICE_ARG(grantee->name), BASE_SLICE_ARG(role->name));
    return write_membership(op, grantee, role);
}

static enum cql_progress grant_role(struct grant_op *op, const struct authi_stored_role *grantee,
                                    const struct authi_stored_role *role)
{
    struct authi_directory *directory = &op->read.directory;
    (void)authi_directory_mark(directory, grantee->name);
    if (role->level)
        return fail(op, BASE_E_INVALID, "%.*s is a member of %.*s", BASE_SLICE_ARG(grantee->name),
                    BASE_SLICE_ARG(role->name));

    if (authi_directory_mark(directory, role->name)) {
        const int rc = authi_require_superuser(
            op->client->principal, "Only superusers can grant a role with superuser status",
            &op->err);
        if (rc != BASE_OK)
            return finish_op(op, rc);
    }

    /* The grant must create neither a cycle nor too long a chain of memberships. */
    if (grantee->level)
        return fail(op, BASE_E_INVALID, "%.*s is a member of %.*s", BASE_SLICE_ARG(role->name),
                    BASE_SLICE_ARG(grantee->name));
    for (size_t i = 0; i < directory->role_count; i++)
        if (directory->roles[i].level > AUTHI_INHERITANCE_DEPTH_MAX)
            return fail(op, BASE_E_INVALID, "role %.*s would inherit through more than %d levels",
                        BASE_SLICE_ARG(grantee->name), AUTHI_INHERITANCE_DEPTH_MAX);

    if (model_uuid_is_zero(grantee->id) || model_uuid_is_zero(role->id))
        return identify_role(op, model_uuid_is_zero(grantee->id) ? grantee : role);
    return write_membership(op, grantee, role);
}

/* Permissions. */

#define UPDATE_GRANT(permissions)                                                                  \
    "UPDATE system_auth.role_permissions SET permissions = " permissions ", role_id = ?, "         \
    "resource_id = ?, schema_epoch = ? WHERE role = ? AND resource = ? IF role_id = ? AND "        \
    "resource_id = ?"

/* Runs an UPDATE_GRANT on condition that the row still has the IDs of `old`. */
static enum cql_progress update_grant(struct grant_op *op, const char *text,
                                      const struct authi_stored_role *grantee,
                                      const struct authi_stored_grant *old)
{
    const struct base_uuid none = {{0}};
    struct base_buf set;
    uint8_t epoch[8];

    base_buf_init_in_arena(&set, op->admin->arena, 1024);
    for (unsigned bit = 1; bit <= op->permissions; bit <<= 1)
        if (op->permissions & bit && authi_set_add(&set, base_slice_str(cql_permission_get_name(
                                                             (enum cql_permission)bit))) != BASE_OK)
            return finish_op(op, base_err_no_memory(&op->err, NULL));

    base_put_be64(epoch, op->schema->epoch);
    const struct cql_value values[] = {
        slice_value(base_buf_view(&set)),
        slice_value(id_bytes(&grantee->id)),
        slice_value(id_bytes(authi_resource_needs_id(&op->resource) ? &op->resource.id : &none)),
        node_value(epoch, sizeof epoch),
        slice_value(grantee->name),
        node_value_text(op->resource_name),
        authi_value_or_null(old->role_id),
        authi_value_or_null(old->resource_id)};
    return start_write(op, text, values, BASE_COUNT(values));
}

/* Writes even if the row seems to need no change, because that settles the outcome of an earlier
 * statement that timed out. */
static enum cql_progress write_grant(struct grant_op *op, const struct authi_stored_role *grantee)
{
    const struct authi_directory *directory = &op->read.directory;
    const struct authi_stored_grant absent = {.role = grantee->name,
                                              .resource_name = base_slice_str(op->resource_name)};
    const struct authi_stored_grant *old = &absent;
    for (size_t i = 0; i < directory->grant_count; i++)
        if (base_slice_equal(directory->grants[i].role, absent.role) &&
            base_slice_equal(directory->grants[i].resource_name, absent.resource_name))
            old = &directory->grants[i];

    const enum authi_grant_state state = authi_grant_get_state(directory, old, op->schema);
    const unsigned held = state == AUTHI_GRANT_LIVE ? old->permissions : 0;
    if (state == AUTHI_GRANT_AHEAD)
        return fail(op, BASE_E_OVERLOADED, "the schema of this node is out of date; try again");
    op->unchanged = op->permissions & (op->kind == CQL_GRANT ? held : ~held);
    if (op->permissions != CQL_PERMISSION_BACKUP) /* REVOKE ALL warns as in Cassandra. */
        op->unchanged &= ~(unsigned)CQL_PERMISSION_BACKUP;
    if (op->kind == CQL_REVOKE && op->permissions & CQL_PERMISSION_MODIFY) {
        /* This also revokes the limited forms of MODIFY. */
        op->permissions |= CQL_PERMISSIONS_LIMITED;
        op->unchanged &= ~(CQL_PERMISSIONS_LIMITED |
                           (held & CQL_PERMISSIONS_LIMITED ? CQL_PERMISSION_MODIFY : 0u));
    }

    op->is_last_write = true;
    if (op->kind == CQL_GRANT)
        return update_grant(
            op, state == AUTHI_GRANT_LIVE ? UPDATE_GRANT("permissions + ?") : UPDATE_GRANT("?"),
            grantee, old);
    if (held & ~op->permissions)
        return update_grant(op, UPDATE_GRANT("permissions - ?"), grantee, old);
    return await_write(op, authi_grant_start_delete(&op->query, op->node, old));
}

/* Grants add up, so a limited permission does not restrain a role that has wider ones, as the
 * creator of the table does. Sets op->bypass if the grantee, a role that it inherits or one of its
 * members has such a permission. The directory must have all roles and grants. */
static void find_bypass(struct grant_op *op)
{
    const unsigned wider = CQL_PERMISSION_MODIFY | CQL_PERMISSION_ALTER | CQL_PERMISSION_DROP;
    struct authi_directory *directory = &op->read.directory;
    char text[CQL_RESOURCE_TEXT_SIZE];
    base_err_clear(&op->bypass);

    for (size_t i = 0; i < directory->grant_count; i++) {
        const struct authi_stored_grant *grant = &directory->grants[i];
        if (!(grant->permissions & wider) || !authi_grant_covers(grant, op->resource, true) ||
            authi_grant_get_state(directory, grant, op->schema) != AUTHI_GRANT_LIVE)
            continue;

        (void)authi_directory_mark(directory, grant->role);
        const bool is_member = authi_directory_get_level(directory, op->grantee) > 0;
        (void)authi_directory_mark(directory, op->grantee);
        if (is_member || authi_directory_get_level(directory, grant->role)) {
            (void)base_err_set(
                &op->bypass, BASE_E_INVALID,
                "Role '%.*s' is not limited to its own partitions, because it has "
                "MODIFY, ALTER or DROP on %s; revoke those and repeat this statement",
                BASE_SLICE_ARG(grant->role), cql_resource_format(&grant->resource, text));
            return;
        }
    }
}

/* Sets op->permissions to the limited permission that the WHERE clause of the statement names. */
static int resolve_limit(struct grant_op *op, struct base_slice name)
{
    const struct model_table *table = model_schema_table_by_id(op->schema, op->resource.id);
    const struct model_column *column = table ? model_table_column(table, name) : NULL;
    op->permissions = column ? cql_permission_of_column(table, column) : 0;
    if (!op->permissions)
        return base_err_set(&op->err, BASE_E_INVALID,
                            "cannot limit MODIFY by %.*s: name a column of type text, ascii, uuid, "
                            "timeuuid, tinyint, smallint, int or bigint in the partition key of a "
                            "table, which may have at most %d columns",
                            BASE_SLICE_ARG(name), CQL_LIMITED_KEY_COLUMNS_MAX);

    /* The warning reveals the permissions of other roles. */
    const struct cql_resource all_roles = {.kind = CQL_RESOURCE_ALL_ROLES};
    if (op->kind == CQL_GRANT &&
        auth_authorize(op->client->principal, CQL_PERMISSION_DESCRIBE, &all_roles, NULL) == BASE_OK)
        find_bypass(op);
    return BASE_OK;
}

/* `role` is the role that the resource names, if any. */
static enum cql_progress change_permissions(struct grant_op *op,
                                            const struct authi_stored_role *grantee,
                                            const struct authi_stored_role *role)
{
    const struct cql_name_item *limit = op->is_automatic ? NULL : op->admin->statement->names;
    if (limit && resolve_limit(op, limit->name) != BASE_OK)
        return finish_op(op, BASE_E_INVALID);

    if (op->kind == CQL_REVOKE)
        return write_grant(op, grantee);
    if (cql_keyspace_is_system(op->resource.keyspace) &&
        !cql_keyspace_is_virtual(op->resource.keyspace) &&
        op->permissions & ~(unsigned)(CQL_PERMISSION_SELECT | CQL_PERMISSION_ALTER))
        return fail(op, BASE_E_UNAUTHORIZED,
                    "Granting permissions on system keyspaces is strictly limited, this operation "
                    "is not permitted");
    if (cql_resource_is_in_auth_keyspace(&op->resource) && op->permissions != CQL_PERMISSION_SELECT)
        return fail(op, BASE_E_UNAUTHORIZED,
                    "only SELECT can be granted on system_auth, because a role that can change it "
                    "can become a superuser; grant permissions ON ALL ROLES instead");
    if (model_uuid_is_zero(grantee->id))
        return identify_role(op, grantee);
    if (authi_resource_needs_id(&op->resource) && model_uuid_is_zero(op->resource.id))
        return role ? identify_role(op, role) : identify_keyspace(op);
    return write_grant(op, grantee);
}

/* Rounds. */

/* Returns true if `grantee` is still the creator's role and the resource still what it created. */
static bool is_same_creation(const struct grant_op *op, const struct authi_stored_role *grantee)
{
    const int64_t login_since_us = op->client->principal->login_since_us;
    return auth_principal_get_rights(op->client->principal) != AUTH_RIGHTS_NONE &&
           (login_since_us == grantee->login_since_us ||
            login_since_us == AUTHI_LOGIN_SINCE_NO_ROW) &&
           (model_uuid_is_zero(op->created_id) || base_uuid_equal(op->created_id, op->resource.id));
}

static enum cql_progress handle_read_result(struct grant_op *op)
{
    const struct authi_directory *directory = &op->read.directory;
    char text[CQL_RESOURCE_TEXT_SIZE];
    if (op->read.rc != BASE_OK) {
        op->outcome = op->read.outcome;
        return fail(op, op->read.rc, "%s", op->read.err.text);
    }

    model_schema_release(op->schema);
    op->schema = node_schema(op->node);
    struct cql_context context = node_cql_context(op->node, "", op->schema);
    context.keyspace = op->admin->keyspace;
    const int rc = op->is_automatic
                       ? BASE_OK
                       : authi_authorize_again(op->client->principal, op->admin->statement,
                                               &context, directory, &op->err);
    if (rc != BASE_OK)
        return finish_op(op, rc);

    const struct authi_stored_role *grantee = authi_directory_find(directory, op->grantee);
    const struct authi_stored_role *role = NULL;
    bool exists = cql_resource_identify(&op->resource, context.schema, context.system);
    if (op->resource.kind == CQL_RESOURCE_ROLE) {
        exists = (role = authi_directory_find(directory, op->resource.name)) != NULL;
        op->resource.id = role ? role->id : op->resource.id;
    }

    if (op->is_automatic && !(grantee && exists && is_same_creation(op, grantee)))
        return finish_op(op, BASE_OK);
    if (is_about_membership(op) && (!role || !grantee))
        return fail(op, BASE_E_INVALID, "%.*s doesn't exist",
                    BASE_SLICE_ARG(role ? op->grantee : op->resource.name));
    if (!grantee)
        return fail(op, BASE_E_INVALID, "Role %.*s doesn't exist", BASE_SLICE_ARG(op->grantee));
    if (!exists)
        return fail(op, BASE_E_INVALID, "Resource %s doesn't exist",
                    cql_resource_format(&op->resource, text));

    return op->kind == CQL_GRANT_ROLE    ? grant_role(op, grantee, role)
           : op->kind == CQL_REVOKE_ROLE ? revoke_role(op, grantee, role)
                                         : change_permissions(op, grantee, role);
}

static void on_read_done(struct authi_directory_read *read)
{
    (void)handle_read_result(BASE_CONTAINER(read, struct grant_op, read));
}

static enum cql_progress start_round(struct grant_op *op)
{
    int rc = authi_check_running(op->node, &op->err);
    if (rc != BASE_OK)
        return finish_op(op, rc);
    if (++op->rounds > ROUNDS_MAX)
        return fail(op, BASE_E_INVALID,
                    "cannot change the grants of role %.*s: other clients keep changing them, or a "
                    "role has no LOGIN option; try again, or set that option with ALTER ROLE",
                    BASE_SLICE_ARG(op->grantee));
    model_schema_release(op->schema);
    op->schema = node_schema(op->node);
    op->is_last_write = false;
    const char *upgrade = authi_directory_get_upgrade(op->schema);
    if (upgrade)
        return start_write(op, upgrade, NULL, 0);
    return authi_directory_read_start(&op->read, op->node) == CQL_PENDING ? mark_pending(op)
                                                                          : handle_read_result(op);
}

/* Starting. */

/* Returns a new operation, which borrows from `grantee` and `resource`, or NULL. */
static struct grant_op *new_op(struct node_client *client, struct cql_admin *admin,
                               enum cql_statement_kind kind, struct base_slice grantee,
                               const struct cql_resource *resource)
{
    struct grant_op *op = calloc(1, sizeof *op);
    if (!op)
        return NULL;

    authi_get_state(client->node->cluster)->users++;
    op->client = client;
    op->node = client->node;
    op->admin = admin;
    op->kind = kind;
    op->grantee = op->read.names[0] = grantee;
    op->resource = *resource;

    op->query.done = on_write_done;
    op->read.done = on_read_done;

    op->read.names[1] = resource->name;
    op->read.name_count = resource->kind == CQL_RESOURCE_ROLE ? 2 : 1;
    op->read.follows_memberships = kind == CQL_GRANT_ROLE;
    op->read.reads_grants = !is_about_membership(op);
    op->read.resource = cql_resource_encode(resource, op->resource_name);
    return op;
}

static void on_own_role_read(struct auth_role_wait *wait)
{
    (void)start_round(BASE_CONTAINER(wait, struct grant_op, own_role_wait));
}

enum cql_progress authi_grants_change(struct node_client *client, struct cql_admin *admin)
{
    const struct cql_statement *statement = admin->statement;
    struct cql_resource resource = {.kind = CQL_RESOURCE_ROLE, .name = statement->target.name};
    if (statement->role.has_resource)
        admin->rc = cql_get_statement_resource(statement, admin->keyspace, &resource, &admin->err);
    if (admin->rc != BASE_OK)
        return CQL_DONE;

    struct grant_op *op = new_op(client, admin, statement->kind, statement->role.of, &resource);
    if (!op) {
        admin->rc = base_err_no_memory(&admin->err, NULL);
        return CQL_DONE;
    }

    op->permissions = statement->role.permissions;
    if (statement->names && op->kind == CQL_GRANT) { /* find_bypass() needs all roles and grants. */
        op->read.name_count = 0;
        op->read.resource = NULL;
    }

    op->own_role_wait.done = on_own_role_read;
    return authi_principal_refresh(client->principal, &op->own_role_wait) == CQL_PENDING
               ? mark_pending(op)
               : start_round(op);
}

enum cql_progress authi_grant_to_creator(struct node_client *client, struct cql_admin *admin,
                                         const struct cql_resource *created)
{
    struct cql_resource resource = *created;
    struct grant_op *op = NULL;
    if (!authi_grants_to_creator(client))
        return CQL_DONE;
    if (base_arena_copy(admin->arena, created->keyspace, &resource.keyspace) == BASE_OK &&
        base_arena_copy(admin->arena, created->name, &resource.name) == BASE_OK)
        op = new_op(client, admin, CQL_GRANT, base_slice_str(client->principal->role), &resource);
    if (!op) {
        warn_creator(client->node, admin, created, base_err_describe(BASE_E_NOMEM));
        return CQL_DONE;
    }
    op->is_automatic = true;
    op->created_id = created->id;
    op->permissions = cql_resource_get_applicable(created->kind);
    return start_round(op);
}
