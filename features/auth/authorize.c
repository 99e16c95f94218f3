/* Decisions about permissions (rights.h), and the authorizer that applies them to statements.
 * docs/design/access.md has the design. */
#include <stdlib.h>

#include "base/quote.h"
#include "cql/auth/requirements.h"
#include "features/auth/auth_private.h"
#include "node/query/statements.h"

#define ROLE_MANAGER "org.apache.cassandra.auth.CassandraRoleManager"

/* The grants of one role. */

/* Stands for the ID of a role that has not been read yet, and matches every ID. */
static const struct base_uuid unread_id = {
    {255, 255, 255, 255, 255, 255, 255, 255, 255, 255, 255, 255, 255, 255, 255, 255}};

/* Grants are searched by an integer, which is much cheaper than comparing names. It holds the kind
 * of the resource and the start of its ID. */
static uint64_t make_key(enum cql_resource_kind kind, struct base_uuid id)
{
    return (uint64_t)kind << 56 | base_get_le64(id.bytes) >> 8;
}

static uint64_t get_key(const struct authi_stored_grant *grant)
{
    return make_key(grant->resource.kind, grant->resource.id);
}

static int compare_grants(const void *a, const void *b)
{
    return (get_key(a) > get_key(b)) - (get_key(a) < get_key(b));
}

struct authi_grants *authi_grants_new(struct authi_directory *from, const char *role)
{
    struct authi_grants *grants =
        calloc(1, sizeof *grants + from->grant_count * sizeof *grants->keys);
    if (!grants)
        return NULL;

    struct authi_directory *directory = &grants->directory;
    size_t count = 0;
    *directory = *from;
    *from = (struct authi_directory){0};
    grants->is_superuser = authi_directory_mark(directory, base_slice_str(role));

    /* Keep only the grants of the role and of the roles that it inherits from. */
    for (size_t i = 0; i < directory->grant_count; i++) {
        const struct authi_stored_role *holder =
            authi_grant_find_holder(directory, &directory->grants[i]);
        if (holder && holder->level)
            directory->grants[count++] = directory->grants[i];
    }

    directory->grant_count = count;
    if (count)
        qsort(directory->grants, count, sizeof *directory->grants, compare_grants);

    for (size_t i = 0; i < count; i++) {
        const struct cql_resource *resource = &directory->grants[i].resource;
        grants->keys[i] = get_key(&directory->grants[i]);
        if (authi_resource_needs_id(resource))
            grants->kinds_with_id |= 1u << resource->kind;
        else
            grants->kinds_without_id |= 1u << resource->kind;
    }
    return grants;
}

void authi_grants_free(struct authi_grants *grants)
{
    if (grants)
        authi_directory_fini(&grants->directory);
    free(grants);
}

static bool gives(const struct authi_stored_grant *grant, enum cql_permission permission,
                  const struct cql_resource *resource)
{
    return grant->permissions & permission && grant->resource.kind == resource->kind &&
           base_slice_equal(grant->resource.name, resource->name) &&
           base_slice_equal(grant->resource.keyspace, resource->keyspace);
}

static bool is_granted_with_id(const struct authi_grants *grants, enum cql_permission permission,
                               const struct cql_resource *resource, struct base_uuid id)
{
    const struct authi_stored_grant *all = grants->directory.grants;
    const size_t count = grants->directory.grant_count;
    const uint64_t key = make_key(resource->kind, id);
    size_t low = 0;
    for (size_t high = count; low < high;) {
        const size_t middle = low + (high - low) / 2;
        if (grants->keys[middle] < key)
            low = middle + 1;
        else
            high = middle;
    }
    for (; low < count && grants->keys[low] == key; low++)
        if (base_uuid_equal(all[low].resource.id, id) && gives(&all[low], permission, resource))
            return true;
    return false;
}

/* Returns true if one of the grants gives `permission` on exactly this resource. */
static bool is_granted(const struct authi_grants *grants, enum cql_permission permission,
                       const struct cql_resource *resource)
{
    const unsigned kind = 1u << resource->kind;
    if (resource->kind == CQL_RESOURCE_ROLE && base_uuid_equal(resource->id, unread_id)) {
        for (size_t i = 0; i < grants->directory.grant_count; i++)
            if (gives(&grants->directory.grants[i], permission, resource))
                return true;
        return false;
    }
    return (grants->kinds_with_id & kind &&
            is_granted_with_id(grants, permission, resource, resource->id)) ||
           (grants->kinds_without_id & kind &&
            is_granted_with_id(grants, permission, resource, (struct base_uuid){{0}}));
}

/* Decisions. */

/* Returns true if the permission gives access neither to a role nor to system_auth. */
static bool is_ordinary(enum cql_permission permission, const struct cql_resource *resource)
{
    return permission != CQL_PERMISSION_BACKUP && !cql_resource_is_role(resource) &&
           !cql_resource_is_in_auth_keyspace(resource);
}

static bool allows(const struct authi_grants *grants, enum cql_permission permission,
                   const struct cql_resource *resource)
{
    struct cql_resource at = *resource;
    /* This is an unconfirmed superuser, who must not be able to make its rights permanent. */
    if (grants->is_superuser && !grants->is_local && is_ordinary(permission, resource))
        return true;
    /* A role that can change system_auth can become a superuser. */
    if (permission != CQL_PERMISSION_SELECT && cql_resource_is_in_auth_keyspace(resource))
        return false;
    while (!is_granted(grants, permission, &at))
        if (!cql_resource_move_to_parent(&at))
            return false;
    return true;
}

enum verdict { VERDICT_ALLOWED, VERDICT_DENIED, VERDICT_UNKNOWN };

/* Grants that were read in one data centre may have been revoked in another. They must not let a
 * role change roles or grants, which would outlast that revocation. */
static bool can_decide(const struct authi_grants *grants, enum cql_permission permission,
                       const struct cql_resource *resource)
{
    return grants && (!grants->is_local || (permission != CQL_PERMISSION_AUTHORIZE &&
                                            is_ordinary(permission, resource)));
}

static enum verdict consult_grants(const struct auth_principal *principal,
                                   enum cql_permission permission,
                                   const struct cql_resource *resource)
{
    /* Only the loop replaces the grants, so its thread needs no lock to read them. */
    pthread_mutex_t *lock = pthread_equal(pthread_self(), principal->loop_thread)
                                ? NULL
                                : (pthread_mutex_t *)(uintptr_t)&principal->grants_lock;
    if (lock)
        pthread_mutex_lock(lock);
    const struct authi_grants *grants = principal->grants;
    const enum verdict verdict = !can_decide(grants, permission, resource) ? VERDICT_UNKNOWN
                                 : allows(grants, permission, resource)    ? VERDICT_ALLOWED
                                                                           : VERDICT_DENIED;
    if (lock)
        pthread_mutex_unlock(lock);
    return verdict;
}

/* Decides for a principal whose rights are ORDINARY or UNCONFIRMED. */
static enum verdict decide(const struct auth_principal *principal, enum cql_permission permission,
                           const struct cql_resource *resource)
{
    if (!principal->needs_grants)
        return is_ordinary(permission, resource) ? VERDICT_ALLOWED : VERDICT_DENIED;
    const enum verdict verdict = consult_grants(principal, permission, resource);
    return verdict != VERDICT_ALLOWED && permission == CQL_PERMISSION_SELECT &&
                   cql_resource_is_public(resource)
               ? VERDICT_ALLOWED
               : verdict;
}

/* Implements auth_authorize(). `requirement` is NULL, or chooses the words of a denial. */
static int authorize(const struct auth_principal *principal, enum cql_permission permission,
                     const struct cql_resource *resource, const struct cql_requirement *requirement,
                     struct base_err *err)
{
    const enum auth_rights rights = auth_principal_get_rights(principal);
    char text[CQL_RESOURCE_TEXT_SIZE];
    if (rights == AUTH_RIGHTS_SUPERUSER)
        return BASE_OK;

    const enum verdict verdict =
        rights == AUTH_RIGHTS_NONE ? VERDICT_DENIED : decide(principal, permission, resource);
    if (verdict == VERDICT_ALLOWED)
        return BASE_OK;

    if (rights != AUTH_RIGHTS_ORDINARY)
        return auth_principal_check(principal, AUTH_RIGHTS_SUPERUSER, err);
    if (verdict == VERDICT_UNKNOWN)
        return base_err_set(err, BASE_E_UNAVAILABLE,
                            "Unable to perform authorization of permissions: the permissions of "
                            "role %s cannot be read from system_auth; try again later, and see "
                            "the node's log for the cause",
                            principal->role);
    if (permission == CQL_PERMISSION_BACKUP)
        return base_err_set(err, BASE_E_UNAUTHORIZED,
                            "User %s has no BACKUP permission; a superuser must %srun GRANT BACKUP "
                            "ON ALL KEYSPACES TO %s",
                            principal->role,
                            principal->needs_grants ? "" : "enable CassandraAuthorizer and ",
                            base_quote(base_slice_str(principal->role)).text);
    if (requirement && requirement->denial)
        return base_err_set(err, BASE_E_UNAUTHORIZED, "%s", requirement->denial);
    if (requirement && requirement->is_about_roles)
        return authi_deny_role_statement(principal, err);
    return base_err_set(err, BASE_E_UNAUTHORIZED,
                        "User %s has no %s permission on %s or any of its parents", principal->role,
                        cql_permission_get_name(permission), cql_resource_format(resource, text));
}

int auth_authorize(const struct auth_principal *principal, enum cql_permission permission,
                   const struct cql_resource *resource, struct base_err *err)
{
    return authorize(principal, permission, resource, NULL, err);
}

int authi_deny_role_statement(const struct auth_principal *principal, struct base_err *err)
{
    return base_err_set(
        err, BASE_E_UNAUTHORIZED,
        "User %s does not have sufficient privileges to perform the requested operation",
        principal->role);
}

int authi_require_superuser(const struct auth_principal *principal, const char *denial,
                            struct base_err *err)
{
    return auth_principal_get_rights(principal) == AUTH_RIGHTS_ORDINARY
               ? base_err_set(err, BASE_E_UNAUTHORIZED, "%s", denial)
               : auth_principal_check(principal, AUTH_RIGHTS_SUPERUSER, err);
}

/* Writes. */

static bool has_permission(const struct auth_principal *principal, unsigned permission,
                           const struct cql_resource *resource)
{
    const enum auth_rights rights = auth_principal_get_rights(principal);
    return rights == AUTH_RIGHTS_SUPERUSER ||
           (rights != AUTH_RIGHTS_NONE &&
            decide(principal, (enum cql_permission)permission, resource) == VERDICT_ALLOWED);
}

/* Checks a requirement that a limited permission on r->written can meet too. */
static int authorize_write(const struct auth_principal *principal, const struct cql_requirement *r,
                           struct base_err *err)
{
    if (has_permission(principal, r->permission, &r->resource))
        return BASE_OK;

    const struct model_table *table = r->written;
    const struct cql_resource resource = cql_resource_of_table(table);
    const struct model_column *limit = NULL;
    for (size_t i = 0; i < table->partition_key_count; i++) {
        const unsigned permission = cql_permission_of_column(table, &table->columns[i]);
        if (!permission || !has_permission(principal, permission, &resource))
            continue;

        limit = &table->columns[i];
        const int rc = r->pkey.len ? cql_check_partition_owner(table, limit, r->pkey,
                                                               base_slice_str(principal->role))
                                   : BASE_OK;
        if (rc == BASE_OK && r->is_ahead)
            return base_err_set(
                err, BASE_E_UNAUTHORIZED,
                "User %s is limited to its own partitions, and may not date a write "
                "more than %d seconds ahead of the node's clock; omit the "
                "timestamp, or correct the client's clock",
                principal->role, CQL_WRITE_AHEAD_MAX_S);
        if (rc != BASE_E_UNAUTHORIZED)
            return rc == BASE_OK ? rc : base_err_no_memory(err, NULL);
    }

    char text[CQL_RESOURCE_TEXT_SIZE];
    return limit
               ? base_err_set(err, BASE_E_UNAUTHORIZED,
                              "User %s has no MODIFY permission on this partition of %s, but only "
                              "on those whose %.*s is %s",
                              principal->role, cql_resource_format(&resource, text),
                              BASE_SLICE_ARG(limit->name), principal->role)
               : authorize(principal, r->permission, &r->resource, r, err);
}

/* Statements. */

struct checker {
    const struct auth_principal *principal;
    const struct authi_directory *roles; /* the IDs of roles, or NULL if they have not been read */
};

static int check_requirement(void *ctx, const struct cql_requirement *r, struct base_err *err)
{
    const struct checker *checker = ctx;
    const struct auth_principal *principal = checker->principal;
    if (r->kind == CQL_REQUIRES_LOGIN ||
        (r->exempts_own_role &&
         base_slice_equal(r->resource.name, base_slice_str(principal->role))))
        return auth_principal_check(principal, AUTH_RIGHTS_ORDINARY, err);
    if (r->kind == CQL_REQUIRES_SUPERUSER)
        return authi_require_superuser(principal, r->denial, err);
    if (r->written)
        return authorize_write(principal, r, err);
    if (r->resource.kind != CQL_RESOURCE_ROLE)
        return authorize(principal, r->permission, &r->resource, r, err);

    struct cql_resource resource = r->resource;
    const struct authi_stored_role *role =
        checker->roles ? authi_directory_find(checker->roles, resource.name) : NULL;
    if (role || !checker->roles)
        resource.id = role ? role->id : unread_id;
    return authorize(principal, r->permission, &resource, r, err);
}

/* Roles that a statement names are compared by name alone here. Its executor reads their IDs and
 * calls authi_authorize_again(). */
static int authorize_execution(const struct node_client *client, const struct cql_action *action,
                               struct base_err *err)
{
    struct checker checker = {client->principal, NULL};
    return cql_check_requirements(action, check_requirement, &checker, err);
}

int authi_authorize_again(const struct auth_principal *principal,
                          const struct cql_statement *statement, const struct cql_context *context,
                          const struct authi_directory *roles, struct base_err *err)
{
    struct checker checker = {principal, roles};
    const struct cql_prepared prepared = {.kind = statement->kind,
                                          .statement = statement,
                                          .schema = context->schema,
                                          .system = context->system};
    const struct cql_action action = {&prepared, .keyspace = context->keyspace};
    return principal ? cql_check_requirements(&action, check_requirement, &checker, err) : BASE_OK;
}

struct refresh_wait {
    struct auth_role_wait wait;
    struct cql_refresh *refresh;
};

static void on_refreshed(struct auth_role_wait *wait)
{
    struct cql_refresh *refresh = BASE_CONTAINER(wait, struct refresh_wait, wait)->refresh;
    refresh->ready(refresh);
}

static enum cql_progress refresh_permissions(struct node_client *client,
                                             struct cql_refresh *refresh)
{
    struct refresh_wait *w = base_arena_alloc(refresh->arena, sizeof *w);
    if (!w)
        return CQL_DONE;
    *w = (struct refresh_wait){.wait.done = on_refreshed, .refresh = refresh};
    return authi_principal_refresh_after_denial(client->principal, &w->wait);
}

/* Refuses a role statement of an anonymous client with the error that Cassandra has for it. */
static int refuse_anonymous(const struct cql_statement *s, struct base_err *err)
{
    const char *problem = "You have to be logged in and not anonymous to perform this request";
    int rc = BASE_E_UNAUTHORIZED;
    for (const struct cql_property *p = s->properties; p; p = p->next) {
        const bool is_hashed = base_slice_equal(p->name, BASE_SLICE_LIT("hashed password"));
        if (is_hashed || base_slice_equal(p->name, BASE_SLICE_LIT("password"))) {
            rc = BASE_E_INVALID;
            problem = is_hashed ? ROLE_MANAGER " doesn't support HASHED_PASSWORD"
                                : ROLE_MANAGER " doesn't support PASSWORD";
        } else if (base_slice_equal(p->name, BASE_SLICE_LIT("superuser")) &&
                   (s->kind == CQL_ALTER_ROLE ||
                    base_slice_equal_nocase(p->value->text, BASE_SLICE_LIT("true")))) {
            rc = BASE_E_UNAUTHORIZED;
            problem = s->kind == CQL_ALTER_ROLE
                          ? "Only superusers are allowed to alter superuser status"
                          : "Only superusers can create a role with superuser status";
            break;
        }
    }
    return base_err_set(err, rc,
                        "%s; roles and permissions have no effect on this node: set authenticator: "
                        "PasswordAuthenticator and authorizer: CassandraAuthorizer, and log in",
                        problem);
}

static enum cql_progress administer(struct node_client *client, struct cql_admin *admin)
{
    if (client->is_anonymous) {
        admin->rc = refuse_anonymous(admin->statement, &admin->err);
        return CQL_DONE;
    }
    if (!authi_open_state(client->node)) {
        admin->rc = base_err_no_memory(&admin->err, NULL);
        return CQL_DONE;
    }

    const enum cql_statement_kind kind = admin->statement->kind;
    if (kind == CQL_CREATE_ROLE || kind == CQL_ALTER_ROLE || kind == CQL_DROP_ROLE)
        return authi_roles_change(client, admin);
    if (kind != CQL_LIST_ROLES && node_ignores_permissions(client->node)) {
        admin->rc = base_err_set(&admin->err, BASE_E_INVALID,
                                 "permissions and role memberships have no effect on this node, "
                                 "because its authorizer is AllowAllAuthorizer; set authorizer: "
                                 "CassandraAuthorizer on all nodes");
        return CQL_DONE;
    }

    return kind == CQL_LIST_ROLES || kind == CQL_LIST_PERMISSIONS
               ? authi_roles_list(client, admin)
               : authi_grants_change(client, admin);
}

/* Schema changes. */

bool authi_grants_to_creator(const struct node_client *client)
{
    return client->principal && node_auth_has_permissions(client->node);
}

static int begin_change(const struct node_client *client, const struct cql_statement *statement,
                        struct cql_context *context, struct base_err *err)
{
    context->gives_keyspace_id = authi_grants_to_creator(client);
    return authi_authorize_again(client->principal, statement, context, NULL, err);
}

static enum cql_progress end_change(struct node_client *client, struct cql_admin *admin,
                                    const struct model_change *change)
{
    struct cql_resource created;
    if (change->kind == MODEL_CHANGE_KEYSPACE_DROP || change->kind == MODEL_CHANGE_TABLE_DROP)
        return authi_sweep_start(client->node, admin);
    if (change->kind == MODEL_CHANGE_KEYSPACE_CREATE)
        created = cql_resource_of_keyspace(change->keyspace_new);
    else if (change->kind == MODEL_CHANGE_TABLE_CREATE && !change->table_new->view)
        created = cql_resource_of_table(change->table_new);
    else
        return CQL_DONE;
    return authi_grant_to_creator(client, admin, &created);
}

static const char *get_role(const struct node_client *client, int64_t *lifetime)
{
    const struct auth_principal *principal = client->principal;
    if (!principal || auth_principal_get_rights(principal) == AUTH_RIGHTS_NONE)
        return NULL;
    *lifetime = principal->login_since_us;
    return principal->role;
}

static bool is_superuser(const struct node_client *client)
{
    return auth_principal_get_rights(client->principal) == AUTH_RIGHTS_SUPERUSER;
}

const struct node_authorizer authi_roles_authorizer = {
    get_role,     authorize_execution, refresh_permissions, administer,
    begin_change, end_change,          is_superuser};
